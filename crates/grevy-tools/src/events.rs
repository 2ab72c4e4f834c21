//! One queue for all events that a waiting command handles.

use crate::exit::Failure;
use grevy_client::Notice;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// An event for a waiting command.
#[derive(Debug)]
pub enum Event {
    /// A watched znode changed, or may have changed while there was no connection.
    Watched(Notice),
    /// A server serves the session, or the session is over.
    Connected,
    /// The watch has ended, for example because the session has expired.
    Unwatched,
    /// This process received the signal with this number.
    Signal(i32),
    /// The command that this process runs has ended.
    Ended,
    /// A key was pressed. With the byte that the terminal sent.
    Key(u8),
}

/// True if a command handles signals itself.
static ARE_HANDLED: AtomicBool = AtomicBool::new(false);

/// Returns true if a command handles signals itself.
pub fn are_handled() -> bool {
    ARE_HANDLED.load(Ordering::Relaxed)
}

/// The receiving end of the queue.
pub struct Events {
    sender: Sender<Event>,
    receiver: Receiver<Event>,
}

impl Events {
    /// Starts to handle signals as events. From now on, termination and user-defined signals no
    /// longer end this process.
    pub fn new() -> Result<Self, Failure> {
        ARE_HANDLED.store(true, Ordering::Relaxed);
        Self::in_background()
    }

    /// As [`new`](Self::new), for a thread that handles signals as long as no command does.
    pub fn in_background() -> Result<Self, Failure> {
        let (sender, receiver) = channel();
        let signals = sender.clone();
        let failed = |error| Failure::usage(format!("cannot wait for signals: {error}"));
        // Waits for signals in a small runtime on its own thread.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .map_err(failed)?;
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
            SignalKind::quit(),
            SignalKind::user_defined1(),
            SignalKind::user_defined2(),
        ];
        let streams = {
            let _inside = runtime.enter();
            keep_exit_statuses().map_err(failed)?;
            kinds
                .into_iter()
                // nohup(1) wants them to be ignored.
                .filter(|kind| *kind != SignalKind::hangup() || !is_ignored(kind.as_raw_value()))
                .map(|kind| signal(kind).map(|stream| (kind.as_raw_value(), stream)))
                .collect::<Result<Vec<_>, _>>()
                .map_err(failed)?
        };
        std::thread::Builder::new()
            .name("signals".to_owned())
            .spawn(move || {
                runtime.block_on(async {
                    let mut tasks = tokio::task::JoinSet::new();
                    for (number, mut stream) in streams {
                        let signals = signals.clone();
                        tasks.spawn(async move {
                            while stream.recv().await.is_some() {
                                if signals.send(Event::Signal(number)).is_err() {
                                    return;
                                }
                            }
                        });
                    }
                    while tasks.join_next().await.is_some() {}
                });
            })
            .map_err(failed)?;
        Ok(Self { sender, receiver })
    }

    /// Returns a sender for this queue.
    pub fn sender(&self) -> Sender<Event> {
        self.sender.clone()
    }

    /// Waits for the next event. Returns `None` at `deadline`.
    pub fn next(&self, deadline: Option<Instant>) -> Option<Event> {
        /// Length of one wait without a deadline. The queue never closes, because `self` holds a
        /// sender.
        const LONG: Duration = Duration::from_secs(3600);
        loop {
            let wait = deadline.map_or(LONG, |end| end.saturating_duration_since(Instant::now()));
            match self.receiver.recv_timeout(wait) {
                Ok(event) => return Some(event),
                Err(RecvTimeoutError::Timeout) if deadline.is_none() => {}
                Err(_) => return None,
            }
        }
    }
}

/// Lets this process wait for its commands. A parent may have left SIGCHLD ignored, and the system would drop their
/// statuses. Must be called in a tokio runtime; the handler stays for good.
pub(crate) fn keep_exit_statuses() -> std::io::Result<()> {
    signal(SignalKind::child()).map(drop)
}

/// Returns true if this process was started with the signal ignored, as by nohup(1). Only Linux tells.
pub fn is_ignored(signal: i32) -> bool {
    fs::read_to_string("/proc/self/status").is_ok_and(|status| ignores(&status, signal))
}

/// Reads the set of ignored signals, in which signal 1 is the lowest bit.
fn ignores(status: &str, signal: i32) -> bool {
    let mut lines = status.lines();
    let set = lines.find_map(|line| line.strip_prefix("SigIgn:"));
    let set = set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok());
    set.is_some_and(|set| set >> (signal - 1) & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_found() {
        let status = "SigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\n";
        let ignored: Vec<_> = (1..=64).filter(|signal| ignores(status, *signal)).collect();
        assert_eq!(ignored, [1, 13]);
        assert!(!ignores("", 1));
    }
}
