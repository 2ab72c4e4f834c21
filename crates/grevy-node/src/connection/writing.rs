//! A connection as the cause of watch events: the weight of these events, and the wait for
//! [slow watchers](crate::slow_watchers).

use super::Connection;
use crate::effort;
use crate::watches::Watches;
use grevy_proto::OpCode;

/// With fewer persistent and recursive watches at a server, events add little to the time of a write.
const FEW_WATCHES: usize = 8;
/// Number of single writes that do not lock the watches after a write has found few.
const SKIPPED: u8 = 15;

/// The state of a writer.
#[derive(Debug, Default)]
pub(super) struct Writing {
    /// Weight of the events that the last write causes.
    last_weight: u32,
    /// Number of further writes that need not look at the watches.
    skips: u8,
    /// Number of writes after which the connection waits for watchers, if it has to.
    allowed: Option<u16>,
}

impl Writing {
    /// Notes a request that goes to the node. Returns the weight of the events that the request will cause here.
    #[inline]
    pub(super) fn submit(&mut self, op: OpCode, record: &[u8], watches: &impl Watches) -> usize {
        if !op.is_change() {
            return 0;
        }
        if let Some(allowed) = &mut self.allowed {
            *allowed = allowed.saturating_sub(1);
        }
        if self.skips > 0 && op != OpCode::Multi {
            self.skips -= 1;
            return 0;
        }
        let weight = watches.with(|table| {
            (table.lasting_count() >= FEW_WATCHES).then(|| effort::of_events(op, record, table))
        });
        self.skips = weight.map_or(SKIPPED, |_| 0);
        self.last_weight = weight.unwrap_or(0);
        self.last_weight as usize
    }

    pub(super) fn is_held(&self) -> bool {
        self.allowed == Some(0)
    }
}

impl Connection {
    /// The [weight](effort::weight) of the events that the client's last write causes at this server. Its next write
    /// is likely to cause as many.
    pub fn last_events_weight(&self) -> usize {
        self.writing.last_weight as usize
    }

    /// Accepts so many more writes, and then no frame until this function or [`Connection::release`] is called.
    pub(crate) fn hold_after(&mut self, writes: u16) {
        self.writing.allowed = Some(writes);
    }

    /// Ends the wait for slow watchers.
    pub(crate) fn release(&mut self) {
        self.writing.allowed = None;
    }
}
