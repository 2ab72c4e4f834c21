//! One connection's part of the [`Backlog`], and the time for which its client may pause.

use super::{Backlog, LONG_PATIENCE, MOMENT, PATIENCE, SHORT_PATIENCE, SMALL, STEP};
use grevy_node::Time;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Memory that one connection takes up.
#[derive(Debug, Default)]
pub struct Held {
    output: usize,
    /// Answers to accepted reads that are not made yet.
    expected: usize,
    /// Output that waits to be sent, and is shared with other connections.
    shared: usize,
    input: usize,
    /// When the client last took or sent something while memory was taken up for it.
    progress: Time,
    /// Bytes that waited in the socket when it became full, or at the last progress since.
    unsent: u32,
    /// Whether the socket has ever been full.
    was_full: bool,
    /// When the client last made room in its full socket. Filling a socket takes no reader.
    has_read: Option<Time>,
    /// Whether the client has long taken nothing, so that its shared output costs no time either.
    is_dormant: bool,
}

impl Held {
    /// The bytes that count against the client. Expected answers count only if earlier ones are unread.
    pub fn bytes(&self) -> usize {
        match self.output {
            0 => self.input,
            _ => self.output + self.expected + self.input,
        }
    }

    /// Whether output is counted.
    pub fn has_output(&self) -> bool {
        self.output > 0
    }

    /// Whether received bytes are counted.
    pub fn has_input(&self) -> bool {
        self.input > 0
    }

    /// Records how many bytes wait to be sent, and how many the answers to accepted reads will take.
    pub fn output(&mut self, backlog: &Backlog, bytes: usize, expected: usize) {
        // An estimate may be far too high.
        let new = (counted(bytes), counted(expected).min(backlog.limit / 4));
        if new == (self.output, self.expected) {
            return;
        }
        let before = self.bytes();
        let output = (self.output + self.expected, new.0 + new.1);
        recount(&backlog.output, &backlog.with_output, output);
        let [old, excess] = [self.output, new.0].map(|bytes| backlog.excess_of(bytes));
        if excess != old {
            let more = excess.wrapping_sub(old);
            backlog.excess.fetch_add(more, Ordering::Relaxed);
        }
        (self.output, self.expected) = new;
        self.count(backlog, before);
    }

    /// Records how many bytes of shared output wait to be sent.
    pub(crate) fn shared(&mut self, backlog: &Backlog, bytes: usize) {
        let bytes = if self.is_dormant { 0 } else { counted(bytes) };
        let before = std::mem::replace(&mut self.shared, bytes);
        if self.shared != before {
            let more = self.shared.wrapping_sub(before);
            backlog.shared.fetch_add(more, Ordering::Relaxed);
        }
    }

    /// Stops counting shared output if the full socket has made no progress for a while.
    pub(in crate::clients) fn note_dormancy(&mut self, backlog: &Backlog, now: Time) {
        self.is_dormant = now - self.progress > PATIENCE;
        self.shared(backlog, self.shared);
    }

    /// Records how many received bytes wait to be handled.
    pub fn input(&mut self, backlog: &Backlog, bytes: usize) {
        let before = self.bytes();
        self.input = counted(bytes);
        self.count(backlog, before);
    }

    fn count(&self, backlog: &Backlog, before: usize) {
        recount(&backlog.bytes, &backlog.connections, (before, self.bytes()));
    }

    /// Records that the client has taken or sent something.
    pub fn progress(&mut self, now: Time) {
        (self.progress, self.is_dormant) = (now, false);
    }

    /// Records that the socket takes no more. `has_sent`: it has just taken something.
    pub(crate) fn socket_is_full(&mut self, has_sent: bool, now: Time) {
        if has_sent {
            self.has_read = self.was_full.then_some(now);
            self.progress(now);
        }
        self.was_full = true;
    }

    /// Whether the client has made room in its full socket a moment ago.
    pub(crate) fn reads(&self, now: Time) -> bool {
        self.has_read.is_some_and(|at| now - at <= PATIENCE)
    }

    /// The time of the client's last progress.
    pub fn last_progress(&self) -> Time {
        self.progress
    }

    /// Records how many bytes wait in the full socket. Returns whether so many have left that this is
    /// progress.
    pub fn unsent(&mut self, bytes: u32, now: Time) -> bool {
        self.unsent = self.unsent.max(bytes);
        let has_drained = self.unsent - bytes >= STEP;
        if has_drained {
            self.unsent = bytes;
            self.has_read = Some(now);
            self.progress(now);
        }
        has_drained
    }

    /// Whether the client's output may wait for a busy network, even if memory is short.
    pub fn may_lag(&self, backlog: &Backlog, now: Time) -> bool {
        now - self.progress <= LONG_PATIENCE && !backlog.has_too_much_output()
    }

    /// Whether this connection must go so that others have memory. `is_served_late` tells whether the
    /// client waits for the server, and not the server for the client.
    pub fn is_too_much(
        &self,
        backlog: &Backlog,
        now: Time,
        is_served_late: impl FnOnce() -> bool,
    ) -> bool {
        let is_exhausted = backlog.is_exhausted();
        let is_full = || backlog.usual_output() > backlog.full();
        let patience = match self.output {
            _ if is_exhausted => MOMENT,
            // A request on its way over a network may pause for longer than a moment.
            0 if backlog.exceeds(backlog.most) => SHORT_PATIENCE,
            0 if backlog.is_nearly_exhausted() => PATIENCE,
            0 => LONG_PATIENCE,
            _ if backlog.has_too_much_output() => MOMENT,
            _ if backlog.exceeds(backlog.most) => SHORT_PATIENCE,
            // The client may first have to get memory for a very long answer.
            output if backlog.has_line() && backlog.excess_of(output) > 0 => PATIENCE,
            _ if backlog.has_line() => SHORT_PATIENCE,
            _ if is_full() || backlog.is_nearly_exhausted() => PATIENCE,
            _ => LONG_PATIENCE,
        };
        backlog.is_short()
            && self.bytes() > backlog.share()
            && now - self.progress > patience
            && (is_exhausted || !is_served_late())
    }
}

/// Updates a sum of bytes, and the number of connections that have a part of the sum.
fn recount(sum: &AtomicUsize, connections: &AtomicUsize, (before, after): (usize, usize)) {
    if after == before {
        return;
    }
    sum.fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
    match (before, after) {
        (0, _) => connections.fetch_add(1, Ordering::Relaxed),
        (_, 0) => connections.fetch_sub(1, Ordering::Relaxed),
        _ => 0,
    };
}

fn counted(bytes: usize) -> usize {
    if bytes > SMALL { bytes } else { 0 }
}
