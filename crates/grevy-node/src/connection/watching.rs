//! A connection as the receiver of watch events.

use super::{Connection, State};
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

impl Connection {
    /// Sends a watch event of the transaction `zxid`, given as a whole frame. Closes the connection if
    /// more than `limit` bytes of events wait; answers do not count, because the client has asked for
    /// them.
    pub(crate) fn send_event(&mut self, zxid: Zxid, frame: &[u8], limit: usize) {
        if !matches!(self.state, State::Open(_)) {
            self.lag = Lag::No;
            return;
        }
        self.told = zxid;
        if self.hold_event(frame, limit) {
            return;
        }
        let before = self.events.min(self.output.len());
        if before > limit {
            return self.cut_off(before);
        }
        let after = before + frame.len();
        if after < STEP {
            self.lag = Lag::No;
        } else if after / STEP > before / STEP {
            self.lag = Lag::Unknown;
        }
        self.events = after;
        self.output.extend_from_slice(frame);
        self.stats.count_event(frame.len());
    }

    pub(crate) fn lag(&self) -> Lag {
        self.lag
    }

    /// Keeps the shell's answer whether the client lags.
    pub(crate) fn set_lag(&mut self, lags: bool) {
        self.lag = if lags { Lag::Yes } else { Lag::No };
    }
}
