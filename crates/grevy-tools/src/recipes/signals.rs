//! Signals that this process handles instead of ending or stopping.

use crate::events::{is_ignored, keep_exit_statuses};
use rustix::process::Signal;
use std::io;
use std::task::Poll;
use tokio::signal::unix::{self, SignalKind};

/// Signals that ask a process to end, and user-defined signals.
pub const FOR_PROGRAMS: &[Signal] = &[
    Signal::INT,
    Signal::TERM,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
];

/// Signals with which a terminal stops the processes of a job.
pub const FROM_TERMINALS: &[Signal] = &[Signal::TSTP, Signal::TTIN, Signal::TTOU];

/// A set of signals to wait for. From its creation on, they no longer end or stop this process.
pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Starts to handle these signals. Must be called in a tokio runtime.
    pub fn new(signals: &[Signal]) -> io::Result<Self> {
        keep_exit_statuses()?;
        let handle = |signal: &Signal| {
            let stream = unix::signal(SignalKind::from_raw(signal.as_raw()))?;
            Ok((*signal, stream))
        };
        signals
            .iter()
            // nohup(1) wants this signal to be ignored.
            .filter(|signal| **signal != Signal::HUP || !is_ignored(signal.as_raw()))
            .map(handle)
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Waits for the next signal. Cancelling the wait loses no signal.
    pub async fn next(&mut self) -> Signal {
        std::future::poll_fn(|context| {
            for (signal, stream) in &mut self.0 {
                if stream.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}
