//! The wait of a resumed session's reads for the writes of its earlier connections.
//!
//! The wait is a first request that gets no reply. Reads stay behind that request, and writes go to the node as usual.

use super::unanswered::Submitted;
use super::{Connection, View};
use crate::watches::Watches;
use grevy_proto::{ErrorCode, OpCode, Xid};

impl Connection {
    /// Begins the wait. Call this right after the session is opened.
    pub(crate) fn await_earlier_writes(&mut self) {
        self.awaits_earlier = true;
        self.unanswered.submit_unconfirming(Submitted {
            xid: Xid(0),
            op: OpCode::Sync,
            received: self.heard,
            len: 0,
            bytes: 0,
            weight: 0,
            names: 0,
            path: 0,
            dialect: None,
            confirms: true,
        });
    }

    /// Whether reads wait for the writes of the session's earlier connections. The end of this wait may add no output.
    #[inline]
    pub fn awaits_earlier_writes(&self) -> bool {
        self.awaits_earlier
    }

    /// Ends the wait, if there is one, and answers the reads behind it.
    pub fn earlier_writes_applied<W: Watches>(&mut self, view: View<'_, W>) {
        if core::mem::take(&mut self.awaits_earlier) {
            self.complete(ErrorCode::Ok, |_| {}, view);
        }
    }
}
