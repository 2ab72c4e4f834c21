//! The routes on which writes of local sessions reach the leader.
//!
//! An observer may change its master while a write is still on the old route. That write must not take effect behind later
//! ones (P1). The leader knows the owner of each global session, but no local session. A learner therefore announces each new route,
//! and the leader drops the writes that come another way.
//!
//! The announcement is a sync, which every master passes on in order and every leader answers. Its session names the learner's
//! run, and its request number counts the routes.

use crate::clients::Clients;
use crate::forwarding::numbered_sync;
use crate::local_sessions::run_of;
use crate::node::Node;
use crate::request::Request;
use alloc::collections::BTreeMap;
use grevy_proto::{Epoch, OpCode, ServerId, SessionId, Xid};

/// This server's own route, and at a leader those of all others.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    /// The epoch and the master of the last own route.
    own: Option<(Epoch, ServerId)>,
    /// The number of that route.
    number: i32,
    /// The newest route of each [run](run_of): its number, and the learner through which it reaches this leader.
    announced: BTreeMap<SessionId, (i32, ServerId)>,
}

impl Routes {
    /// Forgets the routes to this server, which no longer leads.
    pub fn forget_announced(&mut self) {
        self.announced.clear();
    }

    /// Notes the route that a sync announces, unless a later announcement has overtaken this one.
    pub fn note_sync(&mut self, sync: &Request<'_>, learner: ServerId) {
        if sync.session == run_of(sync.session) {
            let route = (sync.xid.0, learner);
            let newest = self.announced.entry(sync.session).or_insert(route);
            *newest = route.max(*newest);
        }
    }
}

impl Node {
    /// Tells the leader of this learner's route. Must come before all requests on that route.
    pub(crate) fn announce_route(&mut self) {
        if self.has_local_sessions()
            && self.peer.has_observer_masters()
            && let Some(link) = self.peer.leader_link()
        {
            self.routes.number = self.routes.number.saturating_add(1);
            let sync = numbered_sync(run_of(self.first_local_id()), Xid(self.routes.number), "/");
            self.forwarding.push_announcement();
            self.peer.send(link, sync);
        }
    }

    /// Ends the local sessions that may have a write on the old route to a Java leader, which ignores announcements.
    /// Each of these has lost its connection by now. ZooKeeper's observers end all their local sessions.
    pub(crate) fn leave_old_route(&mut self, clients: &impl Clients) {
        let route = self.peer.master().map(|master| (self.peer.epoch(), master));
        let before = core::mem::replace(&mut self.routes.own, route);
        if let (Some((old_epoch, old_master)), Some((epoch, master))) = (before, route)
            && old_epoch == epoch
            && old_master != master
            && !self.peer.confirms_syncs()
        {
            self.end_unconnected_local(clients);
        }
    }

    /// Whether a local session's write or upgrade has come through another learner than its server uses now.
    pub(crate) fn is_on_old_route(&self, request: &Request<'_>, learner: ServerId) -> bool {
        let route = self.routes.announced.get(&run_of(request.session));
        route.is_some_and(|(_, newest)| *newest != learner)
            && (request.op == OpCode::CreateSession || self.is_foreign(request.session))
    }
}
