//! The routes on which writes of local sessions reach the leader.
//!
//! An observer may change its master while a write is still on the old route. That write must not take effect behind later
//! ones (P1). The leader knows the owner of each global session, but no local session. A learner therefore announces each new route,
//! and the leader refuses the writes that come another way.
//!
//! The announcement is a sync, which every master passes on in order and every leader answers. Its session names the learner's
//! run, and its request number counts the routes. Its path names the process, because two processes can have the same ids of
//! sessions. Causes are a disk that was emptied within a minute, or server numbers above 255.

use crate::clients::Clients;
use crate::forwarding::numbered_sync;
use crate::local_sessions::run_of;
use crate::node::Node;
use crate::request::Request;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::cmp::max_by_key;
use grevy_proto::{Epoch, OpCode, ServerId, SessionId, Xid};

/// This server's own route, and at a leader those of all others.
#[derive(Debug)]
pub(crate) struct Routes {
    /// The path in this process's announcements.
    name: String,
    /// The epoch and the master of the last own route.
    own: Option<(Epoch, ServerId)>,
    /// The number of that route.
    number: i32,
    /// The newest route of each [run](run_of); `None` if several processes claim the run.
    announced: BTreeMap<SessionId, Option<Route>>,
}

#[derive(Debug, Clone)]
struct Route {
    /// The record with the name of the process.
    sender: Box<[u8]>,
    number: i32,
    /// The learner through which the route reaches this leader.
    learner: ServerId,
}

impl Routes {
    /// Begins without routes. `random` differs between the starts of a server.
    pub fn new(server: ServerId, random: u64) -> Self {
        Self {
            name: format!("/{}-{random:x}", server.0),
            own: None,
            number: 0,
            announced: BTreeMap::new(),
        }
    }

    /// Forgets the routes to this server, which no longer leads.
    pub fn forget_announced(&mut self) {
        self.announced.clear();
    }

    /// Notes the route that a sync announces, unless a later announcement has overtaken this one.
    pub fn note_sync(&mut self, sync: &Request<'_>, learner: ServerId) {
        // A client may name any session in its handshake, but the sync for that has no number.
        if sync.session != run_of(sync.session) || sync.xid.0 <= 0 {
            return;
        }
        let route = Route {
            sender: sync.record[..].into(),
            number: sync.xid.0,
            learner,
        };
        let newest = self
            .announced
            .entry(sync.session)
            .or_insert(Some(route.clone()));
        let same_sender = newest.take().filter(|it| it.sender == route.sender);
        *newest = same_sender.map(|it| max_by_key(it, route, |it| it.number));
    }

    /// Returns the learner through which a local session must write, if that is known.
    pub fn learner_of(&self, session: SessionId) -> Option<ServerId> {
        Some(self.announced.get(&run_of(session))?.as_ref()?.learner)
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
            let run = run_of(self.first_local_id());
            let sync = numbered_sync(run, Xid(self.routes.number), &self.routes.name);
            self.forwarding.push_announcement();
            self.peer.send(link, sync);
        }
    }

    /// Ends the local sessions that may have a write on the old route to a Java leader, which ignores announcements.
    /// A Java master does not tell what leads. Each such session has lost its connection by now. ZooKeeper's observers end all their local sessions.
    pub(crate) fn leave_old_route(&mut self, clients: &impl Clients) {
        let route = self.peer.master().map(|master| (self.peer.epoch(), master));
        let before = core::mem::replace(&mut self.routes.own, route);
        if let (Some((old_epoch, old_master)), Some((epoch, master))) = (before, route)
            && old_epoch == epoch
            && old_master != master
            && !self.peer.confirms_syncs()
        {
            let ended = self.end_unconnected_local(clients);
            if ended > 0 {
                self.note(alloc::format!(
                    "this observer has another master, so its local sessions without a connection have ended ({ended}); \
                     their clients must open new ones"
                ));
            }
        }
    }

    /// Whether a local session's write or upgrade has come through another learner than its server uses now.
    pub(crate) fn is_on_old_route(&self, request: &Request<'_>, learner: ServerId) -> bool {
        let newest = self.routes.learner_of(request.session);
        newest.is_some_and(|newest| newest != learner)
            && (request.op == OpCode::CreateSession || self.is_foreign(request.session))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the learner after announcements, each with its sender, number and learner.
    fn learner_after(announcements: &[(u8, i32, i64)]) -> Option<i64> {
        let (mut routes, session) = (Routes::new(ServerId(9), 0), SessionId(4 << 56));
        for &(sender, number, learner) in announcements {
            let mut sync = Request::own(run_of(session), OpCode::Sync, [sender].into());
            sync.xid = Xid(number);
            routes.note_sync(&sync, ServerId(learner));
        }
        routes.learner_of(session).map(|learner| learner.0)
    }

    #[test]
    fn a_late_announcement_does_not_reopen_its_route() {
        assert_eq!(learner_after(&[(7, 1, 1), (7, 3, 2), (7, 2, 3)]), Some(2));
    }

    #[test]
    fn processes_with_the_same_ids_do_not_lock_each_other_out() {
        assert_eq!(learner_after(&[(7, 5, 1), (8, 1, 2), (7, 6, 3)]), None);
    }
}
