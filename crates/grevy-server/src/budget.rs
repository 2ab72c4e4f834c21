//! Divides the memory of the process among its uses.
//!
//! The shares follow the size of the machine or container. Clients have [one bound](Budget::clients)
//! for everything, and a share of their own for each use. Transactions that wait for other servers shrink that bound.

use crate::metrics::process;
use std::sync::LazyLock;

const MIB: usize = 1 << 20;

/// The shares of a server's memory, all in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// All memory; `None` if the system does not tell.
    memory: Option<usize>,
}

impl Default for Budget {
    /// The budget of this process, as of the first call.
    fn default() -> Self {
        static OWN: LazyLock<Budget> = LazyLock::new(|| Budget::of(process::memory_limit()));
        *OWN
    }
}

impl Budget {
    /// The budget for so many bytes of memory; 0 if that is unknown.
    pub(crate) fn of(memory: u64) -> Self {
        let memory = (memory > 0).then(|| usize::try_from(memory).unwrap_or(usize::MAX));
        Self { memory }
    }

    /// One of so many equal parts; without a limit if the memory is unknown.
    fn part(self, parts: usize) -> usize {
        self.memory.map_or(usize::MAX, |memory| memory / parts)
    }

    /// Everything that clients occupy, their sockets included: half of the memory that is not `taken`, and an eighth at least.
    /// The tree and the queues for learners come first.
    pub(crate) fn clients(self, taken: usize) -> Option<usize> {
        Some((self.memory?.saturating_sub(taken) / 2).max(self.part(8)))
    }

    /// Whether another tree may be built beside a `tree` of so many bytes. Transactions that come meanwhile need room, too.
    pub(crate) fn has_room_beside(self, tree: usize) -> bool {
        let others = self.lag_behind_snapshot().clamp(self.part(4), self.part(2));
        self.memory
            .is_none_or(|memory| tree <= (memory - others) / 2)
    }

    /// The budget for transactions that wait beside a `tree` of so many bytes. Their shares assume a tree of a quarter at most.
    pub(crate) fn beside(self, tree: usize) -> Self {
        let scaled =
            |memory: usize| memory.min((memory.saturating_sub(tree) / 3).saturating_mul(4));
        Self {
            memory: self.memory.map(scaled),
        }
    }

    /// The tree of a backup that is restored: all that the server's `tree` leaves, except for a sixteenth of the memory.
    pub(crate) fn backup(self, tree: usize) -> usize {
        self.part(16).saturating_mul(15).saturating_sub(tree)
    }

    /// Answers and events that are not sent yet. The process can take half as much again: when many buffers double together,
    /// those they leave are free but not yet returned.
    pub(crate) fn output(self) -> usize {
        self.part(4).clamp(16 * MIB, 128 * MIB)
    }

    /// Like [`Budget::output`], with room for 32 answers of `max_buffer` bytes if there is much memory.
    pub(crate) fn output_with(self, max_buffer: usize) -> usize {
        let most = self.waiting() / 4 * 3;
        max_buffer.saturating_mul(32).min(most).max(self.output())
    }

    /// Output and requests together, while their clients wait for the server.
    pub(crate) fn waiting(self) -> usize {
        (self.memory.unwrap_or(0) / 8).clamp(self.output(), 512 * MIB)
    }

    /// Output that sockets may take beyond their own room. Linux runs short at twice this share.
    pub(crate) fn socket_loans(self) -> usize {
        (self.memory.unwrap_or(0) / 32).clamp(4 * MIB, 512 * MIB)
    }

    /// Requests that are taken from sockets only to unblock their clients.
    pub(crate) fn spills(self) -> usize {
        self.part(32).min(64 * MIB)
    }

    /// Events that are stored once for many watchers. No watcher's disconnection alone frees these.
    pub(crate) fn shared_events(self) -> usize {
        self.part(8).min(64 * MIB)
    }

    /// All watches. A report on these may take as much again.
    pub(crate) fn watches(self) -> usize {
        self.part(4)
    }

    /// Like [`Budget::watches`], and within the bound that a `tree` of so many bytes leaves for clients.
    pub(crate) fn watches_beside(self, tree: usize) -> usize {
        self.watches().min(self.clients(tree).unwrap_or(usize::MAX))
    }

    /// Access control lists that are kept for clients which ask what they have missed.
    pub(crate) fn past_lists(self) -> usize {
        self.part(32).min(64 * MIB)
    }

    /// Events that one search for missed ones keeps.
    pub(crate) fn missed_events(self) -> usize {
        self.part(32).min(32 * MIB)
    }

    /// Lines of the audit log that wait to be written.
    pub(crate) fn audit(self) -> usize {
        self.part(32).min(32 * MIB)
    }

    /// Unsent reports of the admin server, for each kind.
    pub(crate) fn reports(self) -> usize {
        self.part(32).min(32 * MIB)
    }

    /// Free blocks that the allocator keeps for a moment.
    pub fn spares(self) -> usize {
        self.part(16).min(32 * MIB)
    }

    /// Committed transactions that wait for a server or a disk that lags.
    pub(crate) fn lag(self) -> usize {
        self.part(4).clamp(64 * MIB, grevy_zab::MOST_LAG)
    }

    /// Transactions that wait behind a snapshot, or in and behind a DIFF. The learner has to start again if there are more.
    pub(crate) fn lag_behind_snapshot(self) -> usize {
        self.part(2).clamp(self.lag(), 1024 * MIB)
    }

    /// Copies of short transactions for all learners that lag. Longer ones are stored once.
    pub(crate) fn lag_of_all(self) -> usize {
        self.part(4)
    }

    /// Transactions that are read from the log for a learner, or kept for learners at the start.
    pub(crate) fn read_back(self) -> usize {
        self.lag() / 4
    }

    /// Like [`Budget::read_back`], for a voter that would lose its clients by a snapshot. More would keep all clients waiting for too long.
    pub(crate) fn read_back_for_survivor(self) -> usize {
        (self.lag_behind_snapshot() / 8 * 3).min(64 * MIB)
    }

    /// Transactions that share a sync. The log copies them, and would need as much again for a whole backlog.
    /// The writes [under way](Budget::under_way) at three servers fit.
    pub(crate) fn sync(self) -> usize {
        3 * self.under_way()
    }

    /// Data of the writes under way from this server's clients, on the slowest disk. Each server holds those of all others, too.
    pub(crate) fn under_way(self) -> usize {
        self.lag() / 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_and_a_lagging_server_leave_a_quarter_of_the_memory() {
        for memory in [256, 384, 512, 1024, 65_536].map(|mib| mib * MIB) {
            let budget = Budget::of(memory as u64);
            let clients = budget.clients(0).unwrap();
            assert!(budget.waiting() + budget.watches() <= clients);
            assert!(budget.shared_events() <= clients / 4);
            assert!(clients + budget.lag() <= memory / 4 * 3);
        }
    }

    #[test]
    fn a_tree_a_joining_server_and_all_clients_fit_together() {
        let memory = 1024 * MIB;
        let budget = Budget::of(memory as u64);
        for tree in [0, 256, 512, 600].map(|mib| mib * MIB) {
            let taken = tree + budget.beside(tree).lag_behind_snapshot();
            assert!(taken + budget.clients(taken).unwrap() < memory, "{tree}");
        }
    }

    #[test]
    fn watches_get_less_once_the_tree_takes_half_of_the_memory() {
        let watches = |tree| Budget::of(1 << 30).watches_beside(tree * MIB) / MIB;
        assert_eq!([0, 512, 640, 800].map(watches), [256, 256, 192, 128]);
    }

    #[test]
    fn a_growing_tree_takes_room_from_clients_but_not_all() {
        let clients = [0, 512, 2048].map(|tree| Budget::of(1 << 30).clients(tree * MIB));
        assert_eq!(clients, [512, 256, 128].map(|mib| Some(mib * MIB)));
    }

    #[test]
    fn transactions_get_two_thirds_of_what_a_large_tree_leaves() {
        let waiting = |tree| Budget::of(1 << 30).beside(tree * MIB).lag_behind_snapshot() / MIB;
        assert_eq!([0, 256, 724, 2048].map(waiting), [512, 512, 200, 64]);
    }

    #[test]
    fn two_trees_may_take_half_of_a_small_memory_and_three_quarters_of_a_large_one() {
        for (memory, most) in [(32, 8), (2048, 512), (4096, 1536), (65_536, 24_576)] {
            let has_room = |tree| Budget::of(memory << 20).has_room_beside(tree * MIB);
            assert_eq!([most, most + 1].map(has_room), [true, false]);
        }
    }

    #[test]
    fn unknown_memory_shortens_no_queue() {
        let budget = Budget::of(0);
        assert_eq!(budget.clients(0), None);
        let queues = [budget.output(), budget.lag(), budget.lag_behind_snapshot()];
        assert_eq!(queues, [128, 256, 1024].map(|mib| mib * MIB));
    }
}
