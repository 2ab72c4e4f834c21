//! Changes of the server's role, and whether clients are served in it.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::forwarding::Forwarding;
use crate::link_delay::LinkDelay;
use crate::node::{ForLearners, Node, Queued, timeouts, written};
use crate::output::{Output, Service};
use crate::pace::Pace;
use crate::reports::PlainLeader;
use crate::time::{Now, Time};
use crate::turns::Turns;
use core::sync::atomic::Ordering;
use grevy_proto::quorum::UNREAD;
use grevy_proto::{ErrorCode, OpCode, Zxid};
use grevy_tree::Tree;
use grevy_zab::Part;

impl Node {
    /// The server's role, as operators call it: `leader`, `follower`, `observer`, `standalone`,
    /// `read-only`, or `looking`.
    pub fn role(&self) -> &'static str {
        match self.peer.part() {
            _ if !self.peer.is_member() => "standalone",
            _ if self.service == Service::ReadOnly => "read-only",
            Part::Leading { .. } => "leader",
            Part::Following { .. } => "follower",
            Part::Observing { .. } => "observer",
            _ => "looking",
        }
    }

    pub(crate) fn became(&mut self, now: Now, part: &Part) {
        self.note_part(now.time, part);
        if part.serves() {
            if self.served_in != Some(self.peer.epoch()) {
                self.revalidations.forget_homes();
            }
            self.starting = true;
            return;
        }
        self.starting = false;
        // The next leader would count these answers for its own pings.
        self.unanswered = None;
        self.early_pings.clear();
        if self.service == Service::Open {
            self.service = Service::Paused;
            self.held_until = now.time + self.hold_time(now.time);
            self.local.unserved_since = now.time;
            self.suspect_stragglers(now.time);
            self.put_off_read_only();
            self.put_off_look_at_resumes(now.time);
            self.outputs.push_back(Output::Service(Service::Paused));
        }
        if let Part::Looking { .. } = part {
            self.lose_leader();
        }
    }

    /// Forgets everything that was asked of the last leader, or of this one.
    fn lose_leader(&mut self) {
        self.answered_syncs.clear();
        self.expiry.alone_since = None;
        self.revalidations.forget_links();
        self.routes.forget_announced();
        self.turns = Turns::default();
        self.forget_held();
        self.java_requests.forget_all();
        self.plain_leader = PlainLeader::Unasked;
        self.pace = Pace::default();
        self.link_delay = LinkDelay::default();
        self.reported_unasked.clear();
        self.also_heard.retain(|sign| sign.session != UNREAD);
        self.snapshot_for_learners = ForLearners::No;
        self.syncs = 0;
        for queued in &mut self.queue {
            *queued = match *queued {
                Queued::Sync { client, .. } => Queued::Refused {
                    client,
                    code: ErrorCode::ConnectionLoss,
                },
                Queued::Ended {
                    client, session, ..
                } => Queued::Lost { session, client },
                _ => continue,
            };
        }
    }

    /// Whether the leader does not know the operation. ClickHouse has asked under an earlier leader
    /// what it may send. Without its connection, it asks again.
    pub(crate) fn lacks_dialect(&self, op: OpCode) -> bool {
        op == OpCode::DialectMulti && self.service == Service::Open && !self.peer.has_dialect()
    }

    /// Notes for ClickHouse's next questions whether there is a leader that decides its writes.
    pub(crate) fn note_dialect(&self) {
        if let Some(dialect) = &self.config.dialect {
            let writes = self.service == Service::Open && self.peer.has_dialect();
            dialect.writes.store(writes, Ordering::Relaxed);
        }
    }

    /// Begins to serve clients, after everything committed has been applied.
    pub(crate) fn start_service(&mut self, now: Now, tree: &mut Tree, clients: &impl Clients) {
        self.starting = false;
        self.close_left_behind(clients);
        if self.queue.is_empty() {
            self.peer.set_written(written(tree));
        }
        if self.peer.is_member() {
            let members = self.peer.members().committed();
            let text = alloc::string::ToString::to_string(members);
            tree.set_config(text.as_bytes(), Zxid(members.version), now.wall_ms);
        }
        self.rewind_reports();
        let upgrading = self.upgrading(tree);
        let open = timeouts(tree).chain(upgrading);
        let gone = self.clock.restart(open, now.time);
        self.adopt_upgrades(now.time);
        self.stragglers.begin(now.time);
        if self.peer.leads() && self.has_missed_leader() {
            self.clock
                .put_off_all(now.time + self.wait_for_lost_learner());
        } else if self.peer.leads() && self.peer.has_observer_masters() {
            // The first news of a session behind a follower waits for two pings, half a tick for each.
            self.clock.put_off_all(now.time + self.config.tick * 3 / 2);
        }
        self.expect_ping(now.time);
        for (session, client) in gone {
            let reason = CloseReason::SessionExpired(session);
            clients.with(client, |c| c.close(reason));
        }
        self.pending.clear();
        self.open_service();
        // Waiting requests come after this transaction, or sequential znodes get old numbers again.
        if self.decides_writes()
            && let Some(count) = self.peer.seen_elsewhere()
        {
            self.surpass(now, tree, count);
        }
        self.settle_upgrades(tree, now);
        // Requests that waited meanwhile are not in the history that was taken over.
        self.submit_all_again(now, tree, clients);
        // An upgrade that the same leader may still receive is not requested again.
        self.settle_upgrades(tree, now);
        self.leave_old_route(clients);
        self.restart_local(now, tree, clients);
        self.resume_again(now, clients);
        self.report_kept_clients(now, clients);
        for zxid in core::mem::take(&mut self.early_pings) {
            self.answer_ping(now, clients, zxid);
        }
        self.follow_up(now);
    }

    /// The highest zxid that stands for this server's state. Until the first write of an epoch, Java servers may
    /// tell their clients the beginning of that epoch. These clients must be able to move here.
    pub(crate) fn reached(&self, tree: &Tree) -> Zxid {
        let epoch = self.served_in.filter(|_| self.service == Service::Open);
        let beginning = epoch.map_or(Zxid::ZERO, |epoch| Zxid::new(epoch, 0));
        tree.last_zxid().max(beginning)
    }

    /// Decides from when on the next report names sessions, as the service begins.
    fn rewind_reports(&mut self) {
        // The first report to a new leader names all sessions of this server. The leader keeps them if a later report is late.
        let epoch = self.peer.epoch();
        let is_new = self.served_in.replace(epoch) != Some(epoch);
        // The last report to the same leader may have been lost with the connection.
        self.reported = match is_new {
            true => Time(0),
            false => self.reported.before(self.config.tick),
        };
        self.named_since = (!is_new).then_some(self.reported);
        if !is_new && !self.peer.leads() {
            self.also_heard.extend(self.clock.gone_since(self.reported));
        }
    }

    /// Closes connections whose sessions have moved to other servers. The history that was taken
    /// over shows this: it has requests of these sessions that did not come in here. A new leader
    /// does not know where a session belongs, and requests of these connections came before those
    /// in the history (P1).
    fn close_left_behind(&mut self, clients: &impl Clients) {
        for (session, client) in self.clock.left_behind() {
            let heard = clients.with(client, |c| {
                c.close(CloseReason::SessionMoved(session));
                c.heard()
            });
            self.client_closed(client, Some(session), heard.unwrap_or_default());
        }
    }

    /// Begins to serve clients.
    pub(crate) fn open_service(&mut self) {
        self.service = Service::Open;
        self.read_only.has_hole = false;
        self.note_dialect();
        if self.refuses_clients() {
            self.outputs.push_back(Output::Service(Service::Closed));
            return self.drop_clients();
        }
        self.outputs.push_back(Output::Service(Service::Open));
    }

    /// Whether this server leads and leaves all clients to others (`leaderServes`).
    pub(crate) fn refuses_clients(&self) -> bool {
        !self.config.leader_serves && self.peer.is_member() && self.peer.leads()
    }

    /// Stops serving clients: they should try other servers.
    pub(crate) fn close_service(&mut self) {
        self.service = Service::Closed;
        self.outputs.push_back(Output::Service(Service::Closed));
        self.drop_clients();
    }

    pub(crate) fn drop_clients(&mut self) {
        self.forwarding = Forwarding::default();
        self.resuming.clear();
        self.drop_local_waiting();
        self.outputs.push_back(Output::DropClients);
    }
}
