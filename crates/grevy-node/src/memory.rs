//! The node's part in the limits on a server's memory.

use crate::node::Node;
use grevy_zab::Surplus;

impl Node {
    /// Limits the transactions that wait for a server or a disk; see [`Peer::limit_lag`](crate::Peer::limit_lag).
    pub fn limit_lag(&mut self, bytes: usize, behind_files: usize) {
        self.peer.limit_lag(bytes, behind_files);
    }

    /// Returns the memory that queues have needed for a backlog. Call this every second or so.
    pub fn take_surplus(&mut self) -> Surplus {
        let mut surplus = self.peer.take_surplus();
        surplus.take_from(&mut self.queue);
        surplus.take_from(&mut self.outputs);
        surplus.append(&mut self.java_requests.discarded);
        surplus
    }

    /// Limits the bytes of [past access control lists](grevy_tree::hindsight) in every tree that this node changes.
    pub fn limit_past_lists(&mut self, bytes: usize) {
        self.past_lists = Some(bytes);
    }

    /// Limits the bytes of events that connections share. Further events are copied, and count for each connection.
    pub fn limit_shared_events(&mut self, bytes: usize) {
        self.shared_events.limit = bytes;
    }

    /// Returns a function that tells the bytes of all events which connections share. Any thread may call that function.
    pub fn gauge_of_shared_events(&self) -> impl Fn() -> usize + Send + use<> {
        let pool = self.shared_events.clone();
        move || pool.bytes()
    }
}
