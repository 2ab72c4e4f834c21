//! Reads that were accepted behind a write, and are still unanswered when the write is done. The connection's task answers them.
//!
//! Their answers have room in the [backlog](crate::clients::backlog) from the start. Behind a full socket, the reads give
//! that room up, and ask again once the client reads. Otherwise, clients that pause would keep all long answers waiting.

use super::{Client, Serve, Wire, replies};
use crate::stats::Batch;
use grevy_node::Time;
use std::sync::atomic::Ordering;

impl Wire {
    /// Returns two sizes of the waiting reads: bytes that count like unread output, and bytes that only take room.
    #[inline]
    pub(super) fn weigh_reads(&mut self) -> (usize, usize) {
        let is_full = self.buffers.is_full;
        self.has_yielded = (self.has_yielded || is_full) && self.conn.has_waiting_reads();
        match self.has_yielded {
            false => (0, self.conn.bytes_expected()),
            true if is_full => (self.conn.bytes_of_reads(), 0),
            // Reads in line must not take the room for which they wait.
            true => (0, 0),
        }
    }
}

impl Client {
    /// Whether reads wait for nothing but the task.
    pub(super) fn has_due_reads(&self, wire: &Wire) -> bool {
        wire.conn.has_waiting_reads() && !self.reads_await_room(wire)
    }

    /// Whether reads that have given up their room are in line for it again.
    #[inline]
    pub(super) fn reads_await_room(&self, wire: &Wire) -> bool {
        wire.has_yielded && self.waits_for_room.load(Ordering::Acquire)
    }

    /// Whether the waiting reads have room for their answers. If not, the connection is in line.
    fn regains_room(&self, wire: &mut Wire) -> bool {
        if wire.has_yielded && self.has_due_reads(wire) && !self.awaits_room(wire, || 0) {
            (wire.has_yielded, wire.room) = (false, 0);
        }
        !wire.has_yielded
    }

    /// Answers reads that were deferred, or had to wait because too much output was unsent. Returns their expected bytes.
    fn answer_waiting(&self, now: Time) -> usize {
        let shared = &*self.shared;
        let tree = shared.tree.glance();
        if tree.is_half_applied() {
            self.pause();
            shared.tree.wait_for_whole(self.id);
            return 0;
        }
        let mut wire = self.wire();
        if !self.regains_room(&mut wire) {
            return 0;
        }
        replies::lend(wire.conn.buffer().tail());
        let before = *wire.conn.stats();
        let output_before = wire.conn.buffer().len();
        wire.conn.lend_notebook(shared.load.lend());
        let expected_before = wire.conn.bytes_expected();
        wire.conn.answer_waiting(self.view(now, &tree));
        let notebook = wire.conn.take_notebook();
        shared.load.take_back(notebook, self.asker(&wire.conn));
        self.account_long(&mut wire);
        let output = wire.conn.buffer().len() - output_before;
        shared
            .stats
            .count(Batch::Applied, &before, wire.conn.stats(), output);
        expected_before.saturating_sub(wire.conn.bytes_expected())
    }
}

impl Serve {
    /// Whether waiting reads may be answered: with a leader, or while the server stops. If not, the next leader wakes this task.
    pub(super) fn may_answer(&self) -> bool {
        let (shared, mut wire) = (&self.client.shared, self.client.wire());
        let may_answer = shared.is_serving() || shared.is_parting();
        wire.parked |= !may_answer;
        may_answer
    }

    /// Answers waiting reads. Returns whether any got an answer.
    pub(super) fn answer_reads(&mut self) -> bool {
        let expected = self.client.answer_waiting(self.client.shared.clock.time());
        self.busyness.transferred(expected);
        expected > 0
    }

    /// Like [`Serve::answer_reads`], while the next request waits for the thread for long requests. Its turn may be seconds away.
    pub(super) fn answer_reads_away(&mut self) -> bool {
        let client = self.client.clone();
        let Some(_at_work) = client.at_work.try_lock() else {
            return false;
        };
        let mut wire = client.wire();
        let are_due = !wire.has_output() && client.has_due_reads(&wire);
        drop(wire);
        are_due && self.may_answer() && self.answer_reads()
    }
}
