//! Passes the reports of the threads that read and write files on to the node.

use super::Driver;
use crate::clients::map::ClientAccess;
use crate::storage::Reports;
use grevy_node::missed::Found;
use grevy_node::{ClientId, CloseReason, View};
use grevy_proto::{Epoch, Zxid};
use grevy_zab::{LinkId, LogEntry, Origin};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::error;

impl Reports for Driver {
    fn log_synced(&self, last: Zxid) {
        let now = self.clock.now();
        self.with_node(|node, _| {
            node.set_room_for_long_writes(self.clients.intake.room_for_long_writes());
            node.log_synced(now, last);
        });
    }

    fn sync_took(&self, time: Duration) {
        self.clients.intake.synced(time);
    }

    fn bytes_took(&self, time: Duration) {
        self.clients.intake.disk_worked(time);
    }

    fn epochs_saved(&self, accepted: Epoch, current: Epoch) {
        let now = self.clock.now();
        self.with_node(|node, _| node.epochs_saved(now, accepted, current));
    }

    fn load_advanced(&self) {
        let now = self.clock.now();
        self.with_node(|node, _| node.load_advanced(now));
    }

    fn truncated(&self, to: Zxid) {
        let now = self.clock.now();
        self.with_node(|node, _| node.truncated(now, to));
    }

    fn truncation_refused(&self, last: Zxid, why: &str) {
        let now = self.clock.now();
        self.with_node(|node, _| {
            // Entries queued until now assume the truncation; later ones take the refusal into
            // account.
            self.log.forget_entries();
            node.truncation_refused(now, last, why);
        });
    }

    fn snapshot_installed(&self) {
        let now = self.clock.now();
        self.with_node(|node, _| node.snapshot_installed(now, &self.tree.read()));
    }

    fn observers_with_survivor(&self, link: LinkId) -> Option<usize> {
        self.look_at_node(|node| node.peer().observers_with_survivor(link))
    }

    fn may_hold_clients(&self, link: LinkId) -> bool {
        self.look_at_node(|node| node.peer().is_survivor(link))
    }

    fn serves_clients(&self) -> bool {
        self.serving.load(Ordering::SeqCst)
    }

    fn log_read(&self, link: LinkId, entries: Option<Vec<LogEntry>>) {
        let now = self.clock.now();
        self.with_node(|node, _| node.log_read(now, link, entries));
    }

    fn has_room_for(&self, client: ClientId, bytes: usize) -> bool {
        self.clients
            .get(client)
            .is_none_or(|it| it.has_room_for(bytes))
    }

    fn looked_back(&self, found: Found) {
        // Nobody waits for the map of connections with the tree locked.
        let Some(client) = self.clients.get(found.client) else {
            return;
        };
        let audit = self.audit.as_deref();
        let clients = ClientAccess::new(&self.clients, &self.stats, &self.load, audit);
        {
            let (tree, _long) = self.tree.read_long();
            let view = View {
                now: self.clock.time(),
                tree: &tree,
                watches: &*self.watches,
                config: &self.node_config,
            };
            let serves = self.serving.load(Ordering::SeqCst);
            clients.call(&client, |client| match serves {
                true => client.looked_back(found, view),
                // The answer may be out of date by now.
                false => client.close(CloseReason::NotServing),
            });
        }
        clients.deliver();
    }

    fn snapshot_done(&self, written: bool) {
        let now = self.clock.now();
        self.with_node(|node, _| node.snapshot_done(now, written));
    }

    fn has_just_stood_still(&self) -> bool {
        self.pulse.has_just_stood_still(self.clock.time())
    }

    fn files_lost(&self) {
        self.with_node(|node, _| node.files_lost(&mut self.tree.write()));
    }

    fn set_lacks_files(&self, lacks_files: bool) {
        self.with_node(|node, _| node.set_lacks_files(lacks_files));
    }

    fn snapshot_readable(&self) {
        let now = self.clock.now();
        self.with_node(|node, _| node.snapshot_readable(now));
    }

    fn is_snapshot_urgent(&self) -> bool {
        let links = self.peers.as_ref().map(|peers| peers.links());
        let has_long_queue = links.is_some_and(|links| links.have_long_queue());
        self.node.try_lock().is_some_and(|node| {
            node.is_snapshot_urgent() || has_long_queue && node.learners_wait_for_snapshot()
        })
    }

    fn is_snapshot_superseded(&self) -> bool {
        let node = self.node.try_lock_for(Duration::from_micros(500));
        node.is_some_and(|node| node.is_snapshot_superseded())
    }

    fn storage_failed(&self, why: String) {
        error!("stopped serving: {why}. Acknowledged writes are safe");
        self.metrics.unrecoverable_errors.add(1);
        let now = self.clock.now();
        self.with_node(|node, _| node.storage_failed(now, why));
        for client in self.clients.all() {
            client.abort();
        }
    }

    fn origin(&self) -> Origin {
        self.with_node(|node, _| node.peer().origin())
    }

    fn makes_way(&self) -> bool {
        self.with_node(|node, _| node.peer().makes_way())
    }

    fn differs_from_leader(&self) -> bool {
        self.with_node(|node, _| node.differs_from_leader())
    }
}
