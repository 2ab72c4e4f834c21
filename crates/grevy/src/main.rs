//! The `grevy` command.

mod check;
mod ensemble;
mod go_on;
#[cfg_attr(
    not(all(target_os = "linux", any(target_env = "gnu", target_env = "musl"))),
    path = "memory/elsewhere.rs"
)]
mod memory;
mod migrate;
mod output;
mod pages;
mod purge;
mod repeats;
mod server;
mod supervisor;

use clap::{CommandFactory, Parser, Subcommand};
use std::process::ExitCode;

/// A coordination service that is compatible with Apache ZooKeeper.
#[derive(Debug, Parser)]
#[command(name = "grevy", version, about, after_help = grevy_tools::exit::TABLE)]
struct Command {
    #[command(subcommand)]
    command: Option<Verb>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Run a server (the default).
    Server(server::Arguments),
    /// Run a local ensemble of several servers for experiments.
    Ensemble(ensemble::Arguments),
    /// Go on without servers that are lost for good, after another one has lost its data.
    Continue(go_on::Arguments),
    /// Delete old snapshots and logs, as ZooKeeper's PurgeTxnLog does.
    Purge(purge::Arguments),
    /// Find out what changes when Grevy takes the place of a ZooKeeper server.
    Migrate(migrate::Arguments),
    /// Run a client with the commands of ZooKeeper's zkCli.sh.
    #[command(disable_help_flag = true)]
    Zkcli {
        /// Options: -server host:port[/chroot], -timeout ms, -r, -waitforconnection,
        /// -sasl FILE, -tls, -ca FILE, -cert FILE, -client-configuration FILE, -help. Then a command
        /// to run once; without it, commands are read from the input.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    #[command(flatten)]
    Tool(Box<grevy_tools::Tool>),
    /// Print the completion script for a shell.
    Completions(pages::Completions),
    /// Print the manual page, or write all manual pages to a directory.
    Man(pages::Man),
}

fn main() -> ExitCode {
    output::install_panic_hook();
    if let Some(exit) = grevy_tools::become_command(std::env::args_os().skip(1)) {
        return exit;
    }
    let command = match Command::try_parse() {
        Ok(command) => command,
        Err(error) => return refuse(&error),
    };
    match command.command {
        None => server::run(&server::Arguments::default()),
        Some(Verb::Server(arguments)) => server::run(&arguments),
        Some(Verb::Ensemble(arguments)) => ensemble::run(&arguments),
        Some(Verb::Continue(arguments)) => go_on::run(&arguments),
        Some(Verb::Purge(arguments)) => purge::run(&arguments),
        Some(Verb::Migrate(arguments)) => migrate::run(&arguments),
        Some(Verb::Zkcli { arguments }) => grevy_cli::run(arguments.into_iter()),
        Some(Verb::Tool(tool)) => match tool.configuration() {
            Some(file) => server::run(&server::Arguments::check(file)),
            None => grevy_tools::run(&tool),
        },
        Some(Verb::Completions(arguments)) => pages::completions(&arguments, Command::command()),
        Some(Verb::Man(arguments)) => pages::man(&arguments, Command::command()),
    }
}

/// Exit code for wrong arguments.
const WRONG_ARGUMENTS: u8 = 2;

/// Prints the requested help, or one line about the wrong arguments.
fn refuse(error: &clap::Error) -> ExitCode {
    use clap::error::ErrorKind;
    if matches!(
        error.kind(),
        ErrorKind::DisplayHelp
            | ErrorKind::DisplayVersion
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    ) {
        // Ignores errors: the reader may have closed the output.
        let _ = error.print();
        return match error.exit_code() {
            0 => ExitCode::SUCCESS,
            _ => ExitCode::from(WRONG_ARGUMENTS),
        };
    }
    let what = one_line(&error.render().to_string());
    eprintln!(
        "grevy: {what}; see {} --help",
        verb(std::env::args().skip(1))
    );
    ExitCode::from(WRONG_ARGUMENTS)
}

/// Shortens clap's error text to one line, without the usage at its end.
fn one_line(text: &str) -> String {
    let learners = ["\n\nUsage:", "\n\nFor more information"];
    let end = learners.iter().filter_map(|part| text.find(part)).min();
    let what = text.get(..end.unwrap_or(text.len())).unwrap_or(text);
    let what = what.strip_prefix("error: ").unwrap_or(what);
    let squeezed = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    what.split("\n\n")
        .map(squeezed)
        .collect::<Vec<_>>()
        .join("; ")
}

/// Returns `grevy` with the subcommands that `arguments` begin with.
fn verb(arguments: impl Iterator<Item = String>) -> String {
    let mut name = "grevy".to_owned();
    let all = Command::command();
    let mut command = &all;
    for argument in arguments {
        let Some(found) = command.find_subcommand(&argument) else {
            break;
        };
        command = found;
        name = format!("{name} {}", found.get_name());
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_about_arguments_fit_on_one_line() {
        for (line, expected) in [
            (
                "ls a",
                "invalid value 'a' for '[PATH]': Path must start with / character",
            ),
            (
                "get",
                "the following required arguments were not provided: <PATH>",
            ),
            (
                "ls --output xml",
                "invalid value 'xml' for '--output <FORMAT>' [possible values: text, json]",
            ),
        ] {
            let words = std::iter::once("grevy").chain(line.split_whitespace());
            let error = Command::try_parse_from(words).expect_err("it is wrong");
            assert_eq!(one_line(&error.render().to_string()), expected);
        }
    }

    #[test]
    fn verbs_are_found_in_arguments() {
        for (line, expected) in [
            ("", "grevy"),
            ("--bogus", "grevy"),
            ("get-acl a", "grevy getAcl"),
            ("delete a", "grevy rm"),
            ("config get a", "grevy config get"),
        ] {
            let words = line.split_whitespace().map(str::to_owned);
            assert_eq!(verb(words), expected, "{line}");
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        Command::command().debug_assert();
    }
}
