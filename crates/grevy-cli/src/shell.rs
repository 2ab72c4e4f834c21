//! Runs commands one after another on one connection. Source: `ZooKeeperMain`.

use crate::address::ConnectString;
use crate::command::usage_of_all;
use crate::console::Console;
use crate::error::CliError;
use crate::exec::{self, At};
use crate::keeper::{self, Watcher};
use crate::options::Options;
use crate::parse::parse;
use crate::words;
use grevy_client::Tls;
use grevy_client::blocking::Client;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Time that the first prompt waits for a connection, whose state it shows.
const SETTLE: Duration = Duration::from_secs(1);

/// First and longest pause after all servers were tried without success.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// Number of earlier commands that `history` shows.
const HISTORY_SHOWN: usize = 10;

/// The present session, if there is one. Shared with the completion of paths.
#[derive(Clone, Default)]
pub struct Current(Arc<Mutex<Option<Session>>>);

/// A session, and the watcher that prints its events.
#[derive(Clone)]
pub struct Session {
    /// The client that makes requests.
    pub client: Client,
    /// Prints events.
    pub watcher: Arc<Watcher>,
    /// Path that is put before all others; empty for the root.
    pub chroot: Arc<str>,
}

impl Current {
    /// Returns the present session.
    pub fn get(&self) -> Option<Session> {
        self.lock().clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Session>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Session {
    /// Converts a path to the server's, by adding the chroot.
    pub fn server_path(&self, path: &str) -> String {
        match (&*self.chroot, path) {
            ("", _) => path.to_owned(),
            (chroot, "/") => chroot.to_owned(),
            (chroot, _) => format!("{chroot}{path}"),
        }
    }

    /// Ends the session. If no server answers in time, the session ends with its timeout.
    pub fn close(&self) {
        let client = &self.client;
        if client.state().is_over() {
            return;
        }
        let end = Instant::now() + client.session_timeout();
        if client.wait_until(end, client.close()).is_none() {
            client.leave();
            client.wait(client.ended());
        }
    }
}

/// Tells the caller whether to read another line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flow {
    /// Read the next line.
    Next,
    /// Stop, because the command was `quit`.
    Quit,
}

/// Runs commands.
pub struct Shell {
    console: Arc<dyn Console>,
    options: Options,
    current: Current,
    host: String,
    history: Vec<String>,
    print_watches: Arc<AtomicBool>,
    /// Whether the last `connect` has failed. Java's program ends then, so scripts rely on the exit code.
    has_failed_to_connect: bool,
    /// Encrypts all connections, if it is set.
    pub tls: Option<Tls>,
    /// Exit code of the last command.
    pub exit_code: u8,
}

impl Shell {
    /// Makes a shell without a connection.
    pub fn new(console: Arc<dyn Console>, options: Options) -> Self {
        Self {
            console,
            host: options.server.clone(),
            options,
            current: Current::default(),
            history: Vec::new(),
            print_watches: Arc::new(AtomicBool::new(true)),
            has_failed_to_connect: false,
            tls: None,
            exit_code: 0,
        }
    }

    /// Returns a handle that always has the latest connection.
    pub fn current(&self) -> Current {
        self.current.clone()
    }

    /// Ends the present session and starts a new one on `host`.
    pub fn connect(&mut self, host: &str) -> Result<(), CliError> {
        if let Some(session) = self.current.get() {
            session.close();
        }
        self.host = host.to_owned();
        let timeout = self.options.timeout()?;
        let connect = ConnectString::parse(host).map_err(CliError::new)?;
        let watcher = Arc::new(Watcher::new(
            Arc::clone(&self.console),
            Arc::clone(&self.print_watches),
            &connect.chroot,
        ));
        let listener = Arc::clone(&watcher);
        let mut connector = connect
            .connector()
            .map_err(|error| CliError::new(error.to_string()))?
            .session_timeout(timeout)
            .can_be_read_only(self.options.read_only)
            .pauses(PAUSES.0, PAUSES.1)
            .listener(move |event| listener.hear(event));
        let login = self.options.login.load();
        if let Some(login) = login.map_err(CliError::invalid_invocation)? {
            connector = login.apply(connector);
        }
        if let Some(tls) = &self.tls {
            connector = connector.tls(tls.clone());
        }
        let client = Client::start(connector)
            .map_err(|error| CliError::new(format!("cannot start a thread: {error}")))?;
        let session = Session {
            client,
            watcher,
            chroot: connect.chroot.into(),
        };
        *self.current.lock() = Some(session.clone());
        if !self.options.wait_for_connection {
            return Ok(());
        }
        let connected = session.client.connected_within(timeout);
        session.client.wait(connected).at("").inspect_err(|_| {
            session.close();
        })
    }

    /// Waits a moment for a new connection, so that the prompt shows its state.
    pub fn settle(&self) {
        if let Some(Session { client, .. }) = self.current.get() {
            // The prompt also shows that there is no connection yet.
            drop(client.wait_until(Instant::now() + SETTLE, client.reached()));
        }
    }

    /// Leaves the session to its timeout, as Java's program does when it ends without `quit`.
    pub fn leave(&self) {
        if let Some(Session { client, .. }) = self.current.get() {
            self.print_watches.store(false, Ordering::Relaxed);
            client.leave();
        }
    }

    /// Returns the prompt: `[zk: host(STATE) n] `
    pub fn prompt(&self) -> String {
        let state = self.current.get().map(|session| session.client.state());
        let state = state.map_or("NOT_CONNECTED", keeper::state);
        format!("[zk: {}({state}) {}] ", self.host, self.history.len())
    }

    /// Runs a line. Ignores empty lines.
    pub fn run_line(&mut self, line: &str) -> Flow {
        let words = words::split(line);
        if words.is_empty() {
            return Flow::Next;
        }
        self.history.push(line.to_owned());
        self.run(&words)
    }

    /// Runs a command.
    pub fn run(&mut self, words: &[String]) -> Flow {
        match self.process(words) {
            Ok(Flow::Quit) => Flow::Quit,
            Ok(Flow::Next) => {
                self.exit_code = 0;
                Flow::Next
            }
            Err(error) => {
                self.exit_code = error.exit_code;
                self.console.err(&format!("{}\n", error.message));
                Flow::Next
            }
        }
    }

    fn process(&mut self, words: &[String]) -> Result<Flow, CliError> {
        let Some((name, args)) = words.split_first() else {
            return Ok(Flow::Next);
        };
        let arg = args.first().map(String::as_str);
        match (name.as_str(), arg) {
            ("quit" | "exit", _) => {
                if let Some(session) = self.current.get() {
                    session.close();
                }
                return Ok(Flow::Quit);
            }
            ("help", _) => {
                self.console.err(&usage_of_all());
                return Ok(Flow::Next);
            }
            ("redo", Some(number)) => {
                if self.redo(number)? == Flow::Quit {
                    return Ok(Flow::Quit);
                }
            }
            ("redo", None) => {}
            ("history", _) => self.show_history(),
            ("printwatches", None) => {
                let state = match self.print_watches.load(Ordering::Relaxed) {
                    true => "on",
                    false => "off",
                };
                self.console.out(&format!("printwatches is {state}\n"));
            }
            ("printwatches", Some(state)) => {
                self.print_watches.store(state == "on", Ordering::Relaxed);
            }
            ("connect", host) => {
                let host = host.unwrap_or(&self.host).to_owned();
                let connected = self.connect(&host);
                self.has_failed_to_connect = connected.is_err();
                connected?;
                self.settle();
            }
            _ => return self.ask_server(words).map(|()| Flow::Next),
        }
        self.alive_session();
        Ok(Flow::Next)
    }

    fn ask_server(&self, words: &[String]) -> Result<(), CliError> {
        let Some(parse) = parse(words) else {
            self.console.err(&usage_of_all());
            return Err(CliError::not_found(
                words.first().map_or("", String::as_str),
            ));
        };
        if self.has_failed_to_connect {
            let host = &self.host;
            return Err(CliError::new(format!(
                "Not connected, because connect {host} has failed"
            )));
        }
        let Some(session) = self.alive_session() else {
            return Ok(());
        };
        self.console.out(&parse.out);
        self.console.err(&parse.err);
        exec::run(&parse.command?, &session, &*self.console)
    }

    /// Returns the session. If it is over, prints that and returns `None`.
    fn alive_session(&self) -> Option<Session> {
        let session = self.current.get();
        let session = session.filter(|session| !session.client.state().is_over());
        if session.is_none() {
            self.console.out("Not connected\n");
        }
        session
    }

    /// Runs an earlier line again, and stores it in the history in place of `redo`.
    fn redo(&mut self, number: &str) -> Result<Flow, CliError> {
        let number: i32 = number
            .parse()
            .map_err(|_| CliError::new(format!("{number} is not the number of a command")))?;
        let present = self.history.len().checked_sub(1);
        let earlier = usize::try_from(number)
            .ok()
            .filter(|number| present.is_some_and(|present| *number < present))
            .and_then(|number| self.history.get(number))
            .ok_or_else(|| CliError::new("Command index out of range"))?
            .clone();
        let words = words::split(&earlier);
        if words.first().is_some_and(|name| name == "redo") {
            return Err(CliError::new("No redoing redos"));
        }
        if let Some(last) = self.history.last_mut() {
            *last = earlier;
        }
        Ok(self.run(&words))
    }

    fn show_history(&self) {
        // Prints the same line as Java's program for a single command, which has no history.
        if self.history.is_empty() {
            self.console.out("0 - null\n");
        }
        let skipped = self.history.len().saturating_sub(HISTORY_SHOWN + 1);
        for (number, line) in self.history.iter().enumerate().skip(skipped) {
            self.console.out(&format!("{number} - {line}\n"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::console::tests::Recorder;

    fn shell() -> (Arc<Recorder>, Shell) {
        let recorder = Arc::new(Recorder::default());
        let console: Arc<dyn Console> = Arc::clone(&recorder) as _;
        let options = Options::parse(std::iter::empty());
        (recorder, Shell::new(console, options))
    }

    #[test]
    fn commands_fail_after_a_failed_connect() {
        let (_, mut shell) = shell();
        for line in ["connect host:x", "set /a b", "quit"] {
            shell.run_line(line);
            assert_eq!(shell.exit_code, 1, "{line}");
        }
    }

    #[test]
    fn commands_work_or_fail_without_a_server() {
        let (recorder, mut shell) = shell();
        for (line, flow, exit_code, out, err) in [
            ("", Flow::Next, 0, "", ""),
            ("ls /", Flow::Next, 0, "Not connected\n", ""),
            (
                "printwatches",
                Flow::Next,
                0,
                "printwatches is on\nNot connected\n",
                "",
            ),
            ("printwatches off", Flow::Next, 0, "Not connected\n", ""),
            (
                "printwatches",
                Flow::Next,
                0,
                "printwatches is off\nNot connected\n",
                "",
            ),
            ("redo 9", Flow::Next, 1, "", "Command index out of range\n"),
            ("redo -1", Flow::Next, 1, "", "Command index out of range\n"),
            ("redo 6", Flow::Next, 1, "", "Command index out of range\n"),
            (
                "redo x",
                Flow::Next,
                1,
                "",
                "x is not the number of a command\n",
            ),
            ("redo 4", Flow::Next, 1, "", "No redoing redos\n"),
            (
                "redo 0",
                Flow::Next,
                0,
                "Not connected\nNot connected\n",
                "",
            ),
            ("redo", Flow::Next, 0, "Not connected\n", ""),
            (
                "connect host:x",
                Flow::Next,
                1,
                "",
                "x is not a port, in host:x\n",
            ),
            ("quit", Flow::Quit, 1, "", ""),
        ] {
            assert_eq!(shell.run_line(line), flow, "{line}");
            assert_eq!(shell.exit_code, exit_code, "{line}");
            assert_eq!(recorder.take(), (out.to_owned(), err.to_owned()), "{line}");
        }
    }

    #[test]
    fn unknown_commands_get_the_usage_text() {
        let (recorder, mut shell) = shell();
        shell.run_line("bogus /");
        assert_eq!(shell.exit_code, 127);
        let text = usage_of_all() + "Command not found: Command not found bogus\n";
        assert_eq!(recorder.take(), (String::new(), text));
        shell.run_line("help");
        assert_eq!(shell.exit_code, 0);
        assert_eq!(recorder.take(), (String::new(), usage_of_all()));
    }

    #[test]
    fn history_shows_the_last_eleven_commands() {
        let (recorder, mut shell) = shell();
        for number in 0..12 {
            shell.run_line(&format!("ls /{number}"));
        }
        recorder.take();
        shell.run_line("history");
        let mut expected: String = (2..12).map(|n| format!("{n} - ls /{n}\n")).collect();
        expected.push_str("12 - history\nNot connected\n");
        assert_eq!(recorder.take().0, expected);
        assert_eq!(shell.prompt(), "[zk: localhost:2181(NOT_CONNECTED) 13] ");
    }
}
