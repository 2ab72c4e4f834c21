#![doc = include_str!("../README.md")]

pub mod acl;
pub mod address;
pub mod format;
pub mod keeper;
pub mod login;
pub mod membership;
pub mod path;
pub mod quota;
pub mod text;
pub mod tls;

/// Former place of these items. Sessions are now those of `grevy_client::blocking`.
#[deprecated(note = "use the modules `address` and `path`")]
pub mod client {
    pub use crate::address::{self, ConnectString};
    pub use crate::path;
}

mod command;
mod console;
mod date;
mod error;
mod exec;
mod flags;
mod options;
mod parse;
mod shell;
mod spool;
mod terminal;
#[cfg(test)]
mod testing;
mod words;

pub use error::CliError;

use command::usage_of_all;
use console::{Console, Standard};
use options::Options;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Editor};
use shell::{Flow, Shell};
use std::io::{self, BufRead, IsTerminal};
use std::process::ExitCode;
use std::sync::Arc;
use terminal::Completion;

/// Runs the command line client. `args` are options, then a command to run once. Without a command,
/// commands are read: with a line editor from a terminal, else line by line from stdin.
///
/// Returns the last command's exit code: 0 for success, 1 for a failure, 3 to 7 for a failed
/// request, 127 for an unknown command, or 2 for an invalid configuration.
///
/// As in Java's program, only `quit` closes the session. After a single command, or at the end of
/// piped input, it stays open until its timeout.
pub fn run(args: impl Iterator<Item = String>) -> ExitCode {
    let console = Arc::new(Standard::default());
    let options = Options::parse(args);
    if options.help {
        console.err(&usage_of_all());
        console.err(options::HELP);
        return ExitCode::SUCCESS;
    }
    if let Some(complaint) = &options.complaint {
        console.err(&format!("{complaint}\n"));
    }
    console.out(&format!("Connecting to {}\n", options.server));
    let command = options.command.clone();
    let server = options.server.clone();
    let tls = options.tls();
    let mut shell = Shell::new(Arc::clone(&console) as _, options);
    let connected = tls.and_then(|tls| {
        shell.tls = tls;
        shell.connect(&server)
    });
    if let Err(error) = connected {
        console.err(&format!("{}\n", error.message));
        return ExitCode::from(error.exit_code);
    }
    if !command.is_empty() {
        shell.run(&command);
    } else {
        // Prints the same two lines as Java's program, because scripts count lines.
        console.out("Welcome to ZooKeeper!\nJLine support is enabled\n");
        shell.settle();
        let read = match io::stdin().is_terminal() && io::stdout().is_terminal() {
            true => read_terminal(&mut shell, &console),
            false => read_pipe(&mut shell, &*console),
        };
        if let Err(why) = read {
            console.err(&format!("{why}\n"));
            shell.leave();
            console.drain();
            return ExitCode::FAILURE;
        }
    }
    shell.leave();
    console.drain();
    ExitCode::from(shell.exit_code)
}

fn read_terminal(shell: &mut Shell, console: &Standard) -> Result<(), String> {
    let broken = |error: ReadlineError| format!("cannot use the terminal: {error}");
    let config = rustyline::Config::builder()
        .completion_type(CompletionType::List)
        .auto_add_history(true)
        .build();
    let mut editor: Editor<Completion, DefaultHistory> =
        Editor::with_config(config).map_err(broken)?;
    editor.set_helper(Some(Completion::new(shell.current())));
    let printer = editor.create_external_printer().map_err(broken)?;
    console.print_events_with(Box::new(printer));
    loop {
        // The events of a command come before the next prompt.
        console.flush();
        match editor.readline(&shell.prompt()) {
            // Pasted lines come as one text.
            Ok(text) => {
                for line in text.lines() {
                    if shell.run_line(line) == Flow::Quit {
                        return Ok(());
                    }
                }
            }
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => {
                shell.run(&["quit".to_owned()]);
                return Ok(());
            }
            Err(error) => return Err(broken(error)),
        }
    }
}

/// Runs the commands that come on standard input. Each runs as soon as its line is there, except in UTF-16.
fn read_pipe(shell: &mut Shell, console: &dyn Console) -> Result<(), String> {
    let failed = |error: io::Error| format!("cannot read stdin: {error}");
    let mut line = Vec::new();
    let mut input: Box<dyn BufRead> = Box::new(io::stdin().lock());
    let mut is_first = true;
    loop {
        console.out(&shell.prompt());
        line.clear();
        // No text in UTF-8 has these bytes, with which the marks of UTF-16 begin.
        if is_first && matches!(input.fill_buf().map_err(failed)?, [0xfe | 0xff, ..]) {
            let mut bytes = Vec::new();
            input.read_to_end(&mut bytes).map_err(failed)?;
            let text = text::decode(bytes).map_err(|why| format!("cannot read stdin: {why}"))?;
            input = Box::new(io::Cursor::new(text));
        }
        if input.read_until(b'\n', &mut line).map_err(failed)? == 0 {
            // Java's program prints this at the end of its input.
            console.out("JLine support is disabled\n");
            return Ok(());
        }
        let text = String::from_utf8_lossy(&line);
        // Editors on Windows begin a file of commands with a byte-order mark.
        let text = match std::mem::take(&mut is_first) {
            true => text.trim_start_matches('\u{feff}'),
            false => &text,
        };
        let text = text.trim_end_matches(['\n', '\r']);
        if shell.run_line(text) == Flow::Quit {
            return Ok(());
        }
    }
}
