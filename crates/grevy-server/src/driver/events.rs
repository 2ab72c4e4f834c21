//! Passes events from the connections with other servers on to the node.

use super::Driver;
use crate::budget::Budget;
use crate::peers::quorum::{Dial, Link};
use crate::peers::{Events, LearnerPort};
use crate::storage::arrived::Arrived;
use crate::storage::log_queue::Received;
use crate::tree_lock::TreeLock;
use grevy_proto::ServerId;
use grevy_proto::election::Notification;
use grevy_proto::quorum::Packet;
use grevy_zab::LinkId;
use std::sync::Arc;

impl Events for Driver {
    fn election_message(&self, from: ServerId, message: Notification) {
        let now = self.clock.now();
        self.with_node(|node, _| node.election_message(now, from, &message));
    }

    fn election_peer(&self, server: ServerId, connected: bool) {
        let now = self.clock.now();
        self.with_node(|node, _| node.election_peer(now, server, connected));
    }

    fn link_dialled(&self, dial: Dial, link: LinkId) {
        let now = self.clock.now();
        self.with_peers(|peers| {
            self.with_node(|node, _| match peers.is_current(dial) {
                true => node.link_dialled(now, link),
                // The node has given a later order meanwhile.
                false => peers.with(link, &mut Vec::new(), Link::hang_up),
            });
        });
    }

    fn dial_failed(&self, dial: Dial) {
        let now = self.clock.now();
        self.with_peers(|peers| {
            self.with_node(|node, _| {
                if peers.is_current(dial) {
                    node.dial_failed(now, dial.leader);
                }
            });
        });
    }

    fn link_packets(&self, link: LinkId, accepted: Option<LearnerPort>, packets: Vec<Packet>) {
        let arrived = self.clock.time();
        let has_paused = self.pulse.has_just_stood_still(arrived);
        self.with_node(|node, clients| {
            // Times in znodes follow the order of the transactions.
            let now = self.clock.now_at(arrived);
            if has_paused {
                node.spoil_probe();
            }
            match accepted {
                Some(LearnerPort::Quorum) => node.link_accepted(now, link),
                Some(LearnerPort::Observers) => node.observer_accepted(now, link),
                None => {}
            }
            let (tree, _long) = self.tree.read_long();
            node.link_packets(now, &tree, clients, link, packets);
            if let Some(held) = node.take_held() {
                self.long_requests.push_held(held);
            }
        });
    }

    fn link_flows(&self, link: LinkId) {
        let now = self.clock.now();
        self.with_node(|node, clients| node.link_flows(now, clients, link));
    }

    fn join_lags(&self, link: LinkId) {
        let now = self.clock.now();
        self.with_node(|node, _| node.join_lags(now, link));
    }

    fn snapshot_received(&self, link: LinkId, received: Received) {
        self.snapshot_arrived(link, received.into());
    }

    fn large_tree(&self) -> Option<Arc<TreeLock>> {
        let has_room = Budget::default().has_room_beside(self.tree.read().memory());
        (!has_room).then(|| self.tree.clone())
    }

    fn snapshot_arrived(&self, link: LinkId, arrived: Arrived) {
        let now = self.clock.now();
        self.with_peers(|peers| {
            let zxid = arrived.zxid;
            let keeps = self.with_node(|node, _| node.peer().keeps_own_data());
            let is_strange = keeps && !arrived.kinship(&self.tree.read()).may_replace;
            let unused = self.with_node(|node, _| {
                // The node may have hung up while the snapshot was synced.
                if !node.peer().learns_over(link) {
                    return Some(arrived);
                }
                if is_strange {
                    node.strange_snapshot_received(now);
                    return Some(arrived);
                }
                let before = peers.received.lock().replace(arrived);
                node.snapshot_received(now, link, zxid);
                before
            });
            unused.into_iter().for_each(Arrived::discard);
        });
    }

    fn snapshot_without_room(&self, link: LinkId, why: String) {
        *self.lacks_room.lock() = Some(why);
        let now = self.clock.now();
        self.with_node(|node, _| node.snapshot_without_room(now, link));
    }

    fn has_just_stood_still(&self) -> bool {
        self.pulse.has_just_stood_still(self.clock.time())
    }

    fn link_refused(&self, link: LinkId) {
        let now = self.clock.now();
        self.with_node(|node, _| node.link_refused(now, link));
    }

    fn link_lost(&self, link: LinkId) {
        let now = self.clock.now();
        self.with_node(|node, _| node.link_lost(now, link));
    }
}
