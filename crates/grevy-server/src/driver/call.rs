//! One call of the node: how the server does each step that follows from it.

use super::peers::Peers;
use super::traffic::Traffic;
use super::{Deferred, Driver};
use crate::clients::map::ClientAccess;
use crate::peers::quorum::Link;
use crate::storage::log_queue::LogItem;
use crate::tree_lock::Applying;
use grevy_node::effort;
use grevy_node::noted::Noted;
use grevy_node::{
    CloseReason, Exclusive, Node, Now, Output, Part, PeerOutput, Service, Shell, Status, Tally,
};
use grevy_tree::Tree;
use parking_lot::MutexGuard;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tracing::{error, info, warn};

/// One call of the node, which stays locked until its tasks are carried out.
pub struct Call<'a> {
    pub driver: &'a Driver,
    pub node: MutexGuard<'a, Node>,
    pub clients: ClientAccess<'a>,
    /// The node's counters before the call.
    pub before: Tally,
    pub now: Now,
    /// Tasks that wait to be carried out together.
    pub traffic: Traffic,
    pub after: Deferred,
}

/// The node's access to the tree while transactions are applied.
struct Access<'a, 'c> {
    applying: Applying<'a>,
    clients: &'a ClientAccess<'c>,
    /// Packets for other servers, until the first pause.
    unsent: Option<Unsent<'a>>,
}

/// Packets that the node has asked for before it applies transactions.
struct Unsent<'a> {
    peers: &'a Peers,
    traffic: &'a mut Traffic,
    links: &'a mut Vec<Arc<Link>>,
}

impl Unsent<'_> {
    fn send(self) {
        self.traffic.queue_packets(self.peers, self.links);
        self.links.iter().for_each(|link| link.send_now());
    }
}

impl Exclusive for Access<'_, '_> {
    fn tree(&mut self) -> &mut Tree {
        self.applying.tree()
    }

    /// Also sends what earlier transactions have caused, and lets connections come and go. Learners get their
    /// COMMIT at the first pause, and so apply long transactions at the same time as the leader.
    fn apart<R>(&mut self, work: impl FnOnce() -> R) -> R {
        let (clients, unsent) = (self.clients, self.unsent.take());
        self.applying.apart(|| {
            if let Some(unsent) = unsent {
                unsent.send();
            }
            clients.deliver_in_pause();
            work()
        })
    }
}

impl Shell for Call<'_> {
    fn node(&mut self) -> Option<&mut Node> {
        Some(&mut self.node)
    }

    fn apply_committed(&mut self) {
        self.clients.release();
        while let Some(output) = self.node.poll_ahead() {
            self.carry_out(output);
        }
        let clients = &self.clients;
        let mut access = Access {
            applying: self.driver.tree.apply(),
            clients,
            unsent: self.driver.peers.as_ref().map(|peers| Unsent {
                peers,
                traffic: &mut self.traffic,
                links: &mut self.after.links,
            }),
        };
        if self.node.is_starting() {
            self.now = self.driver.clock.now();
        }
        let watches = &*self.driver.watches;
        self.node
            .apply_committed(self.now, &mut access, watches, clients);
        let mut exceeded = access.tree().take_exceeded_quotas();
        self.after.exceeded_quotas.append(&mut exceeded);
        let waited = access.applying.take_waiting();
        self.after.need_whole_tree.extend(waited);
    }

    #[inline]
    fn carry_out(&mut self, output: Output) {
        let other = match output {
            Output::Peer(output) => self.traffic.add(output).map(Output::Peer),
            other => Some(other),
        };
        if other.is_some() || self.traffic.is_full() {
            self.carry_out_traffic();
        }
        if let Some(output) = other {
            self.carry_out_alone(output);
        }
    }

    fn finish(&mut self) {
        if self.has_only_last_commit() {
            self.after.last_commit = Some(self.driver.last_commit.queued());
        }
        self.carry_out_traffic();
        let (driver, node, now) = (self.driver, &mut self.node, self.now);
        if *node.tally() != self.before {
            let leads = node.peer().leads();
            driver
                .metrics
                .count(&self.before, node.tally(), leads, now.wall_ms);
        }
        // Refusals without a transaction are quicker than any write.
        if node.tally().applied != self.before.applied {
            self.clients.time_writes();
        }
        // A read-only server keeps its open proposals, and takes no further ones.
        let is_idle = node.outstanding() == 0 || node.status() == Status::ReadOnly;
        let intake = &driver.clients.intake;
        if is_idle || node.tally().applied != self.before.applied {
            intake.has_moved();
        }
        intake.applied(node.decided(), node.applied(), is_idle);
        let noted = node.take_noted();
        if noted != Noted::default() {
            driver.metrics.note(&noted);
        }
        if driver.peers.is_some() {
            if node.slows_writers() {
                intake.share_pace(node.busy_servers());
            }
            intake.set_link_delay(node.link_delay());
            intake.pace(now.time, node.slows_writers());
            driver.alarm.set(node.next_timeout());
            driver.ensemble.settled(node, now.time, &driver.metrics);
        } else if node.has_slow_watchers() {
            driver.alarm.set(node.next_timeout());
        }
    }
}

impl Call<'_> {
    /// Whether other servers are to hear only that the last write is committed, whose client has its reply from here.
    fn has_only_last_commit(&self) -> bool {
        self.traffic.is_one_commit()
            // An earlier write of a run may have its client at a follower.
            && self.node.tally().applied == self.before.applied + 1
            && self.after.links.is_empty()
            && self.node.outstanding() == 0
            && self.node.applied_for_own_client()
    }

    /// Carries out the tasks that were collected.
    fn carry_out_traffic(&mut self) {
        if self.traffic.is_empty() {
            return;
        }
        let (driver, mut traffic) = (self.driver, std::mem::take(&mut self.traffic));
        let (watch, metrics) = (&driver.ensemble, &*driver.metrics);
        if let Some(peers) = &driver.peers {
            traffic.queue_packets(peers, &mut self.after.links);
        }
        if !traffic.entries.is_empty() {
            let entries = traffic.entries.iter().map(|it| (it.zxid, &*it.bytes));
            watch.appended(&self.node, entries, self.now, metrics);
            let mut entries = traffic.entries.iter();
            if entries.any(|entry| effort::of_long_entry(&entry.bytes) > 0) {
                driver.clients.intake.long_write(self.now.time);
            }
            metrics.log_entries.add(traffic.entries.len() as u64);
            driver.log.append(traffic.entries);
            driver.last_commit.proposed();
        }
        if let Some(zxid) = traffic.acknowledged {
            watch.acknowledged(zxid, self.now, metrics);
        }
    }

    /// Carries out a task that is not collected.
    fn carry_out_alone(&mut self, output: Output) {
        let driver = self.driver;
        match output {
            Output::Peer(output) => self.carry_out_for_peer(output),
            Output::Truncate { to, rebuild } => driver.log.push(LogItem::Truncate { to, rebuild }),
            Output::Roll => driver.log.push(LogItem::Roll),
            Output::Snapshot(info) => driver.log.push(LogItem::Snapshot(info)),
            Output::Expired(_) => driver.metrics.sessions_expired.add(1),
            Output::Service(service) => {
                let open = matches!(service, Service::Open | Service::ReadOnly);
                driver.serving.store(open, Ordering::SeqCst);
                self.after.wakes_clients |= open;
                if open {
                    *driver.lacks_room.lock() = None;
                }
            }
            Output::Audited(change) => self.after.audited.push(change),
            Output::DropClients => {
                // The next outputs may open the service or replace the tree. No read of these connections must follow.
                self.clients.release();
                for client in driver.clients.all() {
                    let heard = client.heard();
                    let session = self.clients.call(&client, |conn| {
                        conn.close(CloseReason::NotServing);
                        conn.last_session()
                    });
                    // Another thread may still hold a request, which must not take effect without the earlier ones (P1).
                    self.node.client_closed(client.id(), session, heard);
                }
                self.after.drops_clients = true;
            }
            Output::Restored(zxid) => {
                driver.restored.send_replace(zxid);
            }
            Output::Stopped => driver.stopped.notify_one(),
            Output::Broken(broken) => {
                error!("stopping at once, because going on would spread the damage: {broken}");
                std::process::exit(12);
            }
        }
    }

    /// Carries out a task of the ensemble protocol. Entries for the log never come here: see [`Traffic`].
    fn carry_out_for_peer(&mut self, output: PeerOutput) {
        let Self {
            driver, node, now, ..
        } = self;
        // Whether the server's log has a line about the task already.
        let is_told = driver.ensemble.output(node, &output, *now, &driver.metrics);
        match &output {
            PeerOutput::Became(Part::Looking { .. }) => {
                // Data received from the last leader is of no use now. The log thread is told
                // elsewhere.
                self.after.forgotten = driver.peers.as_ref().and_then(Peers::take_arrived);
            }
            PeerOutput::Configured { committed, .. } => {
                let own = driver.node_config.server_id;
                driver.client_port.configure(own, committed);
            }
            _ => {}
        }
        match output {
            PeerOutput::Note(note) => info!("{note}"),
            PeerOutput::Warning(warning) => warn!("{warning}"),
            output => {
                if let Some(peers) = &driver.peers {
                    peers.carry_out(output, is_told, &driver.log, &mut self.after.links);
                }
            }
        }
    }
}
