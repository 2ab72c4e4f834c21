//! A connection as the cause of watch events: the weight of these events, and the wait for
//! [slow watchers](crate::slow_watchers).

use super::{Connection, View};
use crate::dialect::SpokenDialect;
use crate::effort::{self, Weighing};
use crate::watches::Watches;
use grevy_proto::OpCode;
use grevy_tree::Tree;

/// Number of single writes behind unanswered ones that do not lock the watches after a write has found few.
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
    pub(super) fn is_held(&self) -> bool {
        self.allowed == Some(0)
    }
}

impl Connection {
    /// Notes a request that goes to the node. Returns its [unnamed weight](Connection::unnamed_weight).
    #[inline]
    pub(super) fn note_write<W: Watches>(
        &mut self,
        op: OpCode,
        record: &[u8],
        view: View<'_, W>,
    ) -> usize {
        if !op.is_change() {
            return self.weigh_unnamed(op, record, view, Weighing::Accepted);
        }
        let others = self.weight_besides_events(op, record, view.tree);
        let writing = &mut self.writing;
        if let Some(allowed) = &mut writing.allowed {
            *allowed = allowed.saturating_sub(1);
        }
        // Watches may have come since a write that is answered already.
        if writing.skips > 0 && op != OpCode::Multi && !self.unanswered.is_empty() {
            writing.skips -= 1;
            return others;
        }
        let weight = events_weight(op, record, view, Weighing::Accepted);
        writing.skips = weight.map_or(SKIPPED, |_| 0);
        writing.last_weight = weight.unwrap_or(0);
        writing.last_weight as usize + others
    }

    /// The [weight](effort::weight) of what a request causes at this server without naming it: events, entries
    /// for logins, freed data, and the deletions of subtrees and at the end of a session.
    pub fn unnamed_weight<W: Watches>(
        &self,
        op: OpCode,
        record: &[u8],
        view: View<'_, W>,
    ) -> usize {
        self.weigh_unnamed(op, record, view, Weighing::Ahead)
    }

    fn weigh_unnamed<W: Watches>(
        &self,
        op: OpCode,
        record: &[u8],
        view: View<'_, W>,
        weighing: Weighing,
    ) -> usize {
        match op {
            OpCode::CloseSession => {
                let of_end =
                    |table: &mut _| effort::of_end(self.session, view.tree, table, weighing);
                view.watches.with(of_end)
            }
            _ if op.is_change() => {
                let events = events_weight(op, record, view, weighing).unwrap_or(0);
                events as usize + self.weight_besides_events(op, record, view.tree)
            }
            _ => 0,
        }
    }

    #[inline]
    fn weight_besides_events(&self, op: OpCode, record: &[u8], tree: &Tree) -> usize {
        let subtrees = match self.speaks {
            SpokenDialect::Keeper => effort::of_subtrees(op, record, tree),
            _ => 0,
        };
        subtrees
            + effort::of_freed(op, record, tree)
            + effort::weight_of_logins(op, record, &self.ids)
    }

    /// The [weight](effort::weight) of the events that the client's last write causes at this server. Its next write
    /// is likely to cause as many.
    pub fn last_events_weight(&self) -> usize {
        self.writing.last_weight as usize
    }

    /// Whether the connection accepts no frame because watchers are too slow for its writes.
    pub fn waits_for_watchers(&self) -> bool {
        self.writing.is_held()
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

/// Returns the weight of a write's events; `None` if the weight is 0 and the server has few lasting watches.
fn events_weight(
    op: OpCode,
    record: &[u8],
    view: View<'_, impl Watches>,
    weighing: Weighing,
) -> Option<u32> {
    view.watches.with(|table| {
        let weight = effort::of_events(op, record, view.tree, table, weighing);
        (weight > 0 || table.lasting_count() >= effort::FEW_WATCHES).then_some(weight)
    })
}
