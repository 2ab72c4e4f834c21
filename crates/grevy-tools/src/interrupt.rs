//! Ends this process in order when a signal asks for that: closes its sessions, and lets work stop
//! that should not stop halfway.
//!
//! Signals go to the whole process, so the state here is global.

use crate::events::{self, Event, Events};
use crate::exit::{Exit, Failure};
use grevy_client::blocking::Client;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// The signal that has asked this process to end.
static SIGNAL: OnceLock<i32> = OnceLock::new();

static STATE: Mutex<State> = Mutex::new(State {
    is_listening: false,
    sessions: Vec::new(),
    give_up: None,
});

struct State {
    /// True if a thread waits for signals.
    is_listening: bool,
    /// Sessions to close.
    sessions: Vec<Client>,
    /// Explains how to go on with work that was stopped. `None`: the command has no such work.
    give_up: Option<Box<dyn FnOnce() + Send>>,
}

/// Time for the work to stop by itself. It may hang while it waits for a server or for input.
const GRACE: Duration = Duration::from_secs(2);

/// Time to close a session. After that, the session ends with its timeout.
const CLOSING: Duration = Duration::from_secs(1);

/// Starts to handle signals: the first one makes [`check`] fail. After some time, or at a second
/// signal, `give_up` is called and the process ends.
pub fn listen(give_up: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    state().give_up = Some(Box::new(give_up));
    start()
}

/// Like [`listen`], for a command whose exit code is 128 plus the signal's number.
pub fn listen_with_number() -> Result<(), Failure> {
    listen(|| std::process::exit(128 + SIGNAL.get().unwrap_or(&0)))
}

/// Closes a session when a signal ends this process.
pub fn close_at_end(client: &Client) -> Result<(), Failure> {
    state().sessions.push(client.clone());
    start()
}

/// Closes a session.
pub fn close(client: &Client) {
    let id = client.session_id();
    state().sessions.retain(|other| other.session_id() != id);
    // A server that left requests unanswered will hardly answer this one. Without an answer, the session
    // ends with its timeout.
    let wait = match client.metrics().failures {
        0 => CLOSING,
        _ => CLOSING / 10,
    };
    if client
        .wait_until(Instant::now() + wait, client.close())
        .is_none()
    {
        // Otherwise the client would wait again when it is dropped.
        client.leave();
    }
}

/// Starts the thread that waits for signals, if there is none yet.
fn start() -> Result<(), Failure> {
    if std::mem::replace(&mut state().is_listening, true) {
        return Ok(());
    }
    let events = Events::in_background()?;
    let wait = move || {
        let signal = loop {
            // Commands that handle signals themselves close their sessions, too.
            if let Some(Event::Signal(signal)) = events.next(None)
                && !events::are_handled()
            {
                break signal;
            }
        };
        SIGNAL.get_or_init(|| signal);
        let give_up = state().give_up.take();
        if give_up.is_some() {
            let _ = events.next(Some(Instant::now() + GRACE));
        }
        let sessions = std::mem::take(&mut state().sessions);
        let end = Instant::now() + CLOSING;
        for client in &sessions {
            let _ = client.wait_until(end, client.close());
        }
        match give_up {
            Some(give_up) => give_up(),
            // Ends the process by the signal itself, so that a shell stops its loop at Ctrl-C.
            None => drop(signal_hook::low_level::emulate_default_handler(signal)),
        }
        std::process::exit(i32::from(Exit::Interrupted as u8));
    };
    std::thread::Builder::new()
        .name("interrupt".to_owned())
        .spawn(wait)
        .map_err(|error| Failure::usage(format!("cannot start a thread: {error}")))?;
    Ok(())
}

/// Ignores poisoning: no panic can leave the state half changed.
fn state() -> MutexGuard<'static, State> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Fails if a signal has asked this process to end.
pub fn check() -> Result<(), Failure> {
    match SIGNAL.get().is_some() {
        true => Err(Failure::new(Exit::Interrupted, "interrupted")),
        false => Ok(()),
    }
}

/// Adds to an interruption that nothing was changed yet.
pub fn before_changes(failure: Failure) -> Failure {
    match failure.exit {
        Exit::Interrupted => Failure::new(failure.exit, "interrupted; nothing was changed"),
        _ => failure,
    }
}

/// Like [`listen`], and prints `hint` at the end. For work that can be continued later.
pub fn listen_for(hint: &'static str) -> Result<(), Failure> {
    listen(move || eprintln!("grevy: interrupted; {hint}"))
}

/// Adds the progress and a hint to an interruption. For work that can be continued later.
pub fn with_count(failure: Failure, done: u64, what: &str, hint: &str) -> Failure {
    match failure.exit {
        Exit::Interrupted => Failure::new(
            Exit::Interrupted,
            format!("interrupted; {done} {what}, {hint}"),
        ),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_interruptions_report_progress() {
        for (exit, expected) in [
            (Exit::Interrupted, "interrupted; 7 deleted, run it again"),
            (Exit::Denied, "why"),
        ] {
            let failure = Failure::new(exit, "why");
            let told = with_count(failure, 7, "deleted", "run it again");
            assert_eq!((told.exit, told.message.as_str()), (exit, expected));
        }
    }
}
