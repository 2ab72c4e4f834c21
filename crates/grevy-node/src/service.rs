//! Changes of the server's role, and whether clients are served in it.

use crate::forwarding::Forwarding;
use crate::node::{ForLearners, Node, Queued};
use crate::output::{Output, Service};
use crate::pace::Pace;
use crate::time::Now;
use crate::turns::Turns;
use core::sync::atomic::Ordering;
use grevy_proto::{ErrorCode, OpCode};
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
            self.starting = true;
            return;
        }
        self.starting = false;
        if self.service == Service::Open {
            self.service = Service::Paused;
            self.paused_since = now.time;
            self.outputs.push_back(Output::Service(Service::Paused));
        }
        if let Part::Looking { .. } = part {
            self.lose_leader();
        }
    }

    /// Forgets everything that was asked of the last leader, or of this one.
    fn lose_leader(&mut self) {
        self.answered_syncs.clear();
        self.revalidations.clear();
        self.turns = Turns::default();
        self.pace = Pace::default();
        self.snapshot_for_learners = ForLearners::No;
        self.syncs = 0;
        for queued in &mut self.queue {
            if let Queued::Sync { client, .. } = queued {
                *queued = Queued::Refused {
                    client: *client,
                    code: ErrorCode::ConnectionLoss,
                };
            }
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

    /// Begins to serve clients.
    pub(crate) fn open_service(&mut self) {
        self.service = Service::Open;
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
