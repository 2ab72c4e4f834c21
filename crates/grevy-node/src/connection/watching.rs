//! A connection as the receiver of watch events.

use super::{Connection, State};
use crate::events::SharedFrames;
use alloc::sync::Arc;
use grevy_proto::Zxid;

/// Bytes of waiting events from which on a watcher may lag. After each as many, the shell is asked anew.
const STEP: usize = 16 << 10;

/// Whether a watcher [lags](crate::Clients::lags), as far as is known.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lag {
    #[default]
    No,
    Yes,
    /// The shell must be asked.
    Unknown,
}

impl Lag {
    /// Notes that the waiting events have grown from `before` to `after` bytes.
    fn update(&mut self, before: usize, after: usize) {
        if after < STEP {
            *self = Self::No;
        } else if after / STEP > before / STEP {
            *self = Self::Unknown;
        }
    }
}

/// Watch events as whole frames.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Frames<'a> {
    pub bytes: &'a [u8],
    /// A shared copy of the bytes, if there is one.
    pub shared: Option<&'a Arc<SharedFrames>>,
    /// Number of events.
    pub count: usize,
    /// The transaction of the last event.
    pub zxid: Zxid,
}

impl Connection {
    /// Sends watch events. Closes the connection if more than `limit` bytes of events wait; answers do
    /// not count, because the client has asked for them.
    pub(crate) fn send_events(&mut self, frames: Frames<'_>, limit: usize) {
        if !matches!(self.state, State::Open(_)) {
            self.lag = Lag::No;
            return;
        }
        self.told = frames.zxid;
        if self.hold_events(frames, limit) {
            return;
        }
        let before = self
            .events
            .min(self.answers.events_among(self.output.len()));
        if before > limit {
            return self.cut_off(before);
        }
        let after = before + frames.bytes.len();
        self.lag.update(before, after);
        self.events = after;
        self.answers.add_events(frames.bytes.len());
        self.output.add_events(frames);
        self.stats.count_events(frames.count, frames.bytes.len());
    }

    /// Notes an answer that was added behind so many bytes of output.
    #[inline]
    pub(super) fn count_answer(&mut self, before: usize) {
        self.events = self.events.min(self.answers.events_among(before));
        self.answers.add(before, self.output.len());
    }

    /// Keeps events back while the client has yet to get those that it has missed. Returns whether that is so.
    fn hold_events(&mut self, frames: Frames<'_>, limit: usize) -> bool {
        let held = match (&mut self.looking_back, &mut self.restoring) {
            (Some(back), _) => &mut back.held,
            (None, Some(restoring)) => &mut restoring.held,
            (None, None) => return false,
        };
        let waiting = held.len();
        if waiting > limit {
            self.cut_off(waiting);
            return true;
        }
        held.add_events(frames);
        self.lag.update(waiting, held.len());
        self.stats.count_events(frames.count, frames.bytes.len());
        true
    }

    /// Bytes of memory for a question for missed events, and for the events that are kept back.
    pub(super) fn held_memory(&self) -> usize {
        let asking = self.looking_back.as_ref().map_or(0, |it| it.memory());
        asking + self.restoring.as_ref().map_or(0, |it| it.held.memory())
    }

    /// Bytes of the events that are kept back.
    pub fn held_events(&self) -> usize {
        let asking = self.looking_back.as_ref().map_or(0, |it| it.held.len());
        asking + self.restoring.as_ref().map_or(0, |it| it.held.len())
    }

    /// Bytes of the events that waited when the last one came, and of those that are kept back.
    pub(crate) fn waiting_events(&self) -> usize {
        self.events + self.held_events()
    }

    pub(crate) fn lag(&self) -> Lag {
        self.lag
    }

    /// Keeps the shell's answer whether the client lags.
    pub(crate) fn set_lag(&mut self, lags: bool) {
        self.lag = if lags { Lag::Yes } else { Lag::No };
    }
}
