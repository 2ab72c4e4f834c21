//! Requests of a learner's clients that are on their way to the leader, or wait for one. Source:
//! `FollowerRequestProcessor`, `CommitProcessor`.
//!
//! A request is over when its transaction is applied here. Requests of one session are over in the
//! order in which they came. If the leader is lost, they wait for the next one. Once that leader is
//! established and its history taken over, a request outside this history has not taken effect and
//! never will. It can be sent again without taking effect twice.
//!
//! With `enableEagerACLCheck`, a request without permission is held back, and with it the session's
//! later requests. Its permission is checked again when its turn comes: earlier requests may have
//! granted it, and the answer must not overtake theirs.

use crate::connection::ClientId;
use crate::effort;
use crate::outcome;
use crate::request::Request;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::multi::MultiHeader;
use grevy_proto::quorum::{Forwarded, Packet};
use grevy_proto::txn::Txn;
use grevy_proto::{Encode, ErrorCode, OpCode, SessionId, Xid, Zxid};
use grevy_zab::LinkId;

/// A request that is not over.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub client: ClientId,
    /// The request. Only a write still has its record.
    pub request: Request<'static>,
    pub kind: Kind,
    /// First zxid of the epoch in which it was sent to the present or last leader.
    pub sent: Option<Zxid>,
    /// Whether it has outlasted a connection to the leader. Its session may have moved meanwhile.
    pub was_kept: bool,
    /// The number under which it was last sent, if it is a sync.
    number: u64,
}

/// The event that completes a request.
#[derive(Debug)]
pub(crate) enum Kind {
    /// Its transaction.
    Write,
    /// The leader's answer that everything before it is committed.
    Sync { path: Box<str> },
    /// Its turn: the request is then refused with this code.
    Refusal(ErrorCode),
    /// Its turn: the local session then ends.
    LocalClose,
}

impl Waiting {
    /// Creates a request that has not been sent.
    pub fn new(client: ClientId, request: Request<'_>, kind: Kind) -> Self {
        let request = match kind {
            Kind::Write => request.into_owned(),
            _ => request.with_record(Vec::new()),
        };
        Self {
            client,
            request,
            kind,
            sent: None,
            was_kept: false,
            number: 0,
        }
    }

    /// Prepares a request that has the leader confirmed. If its syncs prove nothing, an empty multi
    /// takes their place: no transaction is committed without a quorum, whatever leads.
    pub fn suit_leader(&mut self, confirms_syncs: bool) {
        if !self.request.confirms {
            return;
        }
        let (op, record, kind) = match confirms_syncs {
            true => (OpCode::Sync, Vec::new(), Kind::Sync { path: "/".into() }),
            false => (OpCode::Multi, MultiHeader::END.to_bytes(), Kind::Write),
        };
        self.request.op = op;
        self.request.record = record.into();
        self.kind = kind;
    }

    /// Whether the request is a write with this number that a leader may have received.
    pub fn is_sent_as(&self, cxid: Xid) -> bool {
        matches!(self.kind, Kind::Write) && self.sent.is_some() && self.request.xid == cxid
    }

    fn waits_for_nothing(&self) -> bool {
        matches!(self.kind, Kind::Refusal(_) | Kind::LocalClose)
    }

    /// Whether the request is for the leader and has not been sent.
    fn is_held(&self) -> bool {
        self.sent.is_none() && !self.waits_for_nothing()
    }

    /// Gives the next number to a sync that is sent. Returns its owner, because the leader's answer names none.
    fn number_sync(&mut self, last: &mut u64) -> Option<SyncOf> {
        let Kind::Sync { .. } = self.kind else {
            return None;
        };
        *last += 1;
        self.number = *last;
        Some(SyncOf::Client(self.request.session, self.client, *last))
    }

    /// Returns the packet for the leader; `None` if the request only waits for its turn.
    pub fn packet(&self) -> Option<Packet> {
        match &self.kind {
            Kind::Write => Some(Packet::Request(Box::new(self.request.forwarded()))),
            Kind::Sync { .. } => Some(sync_request(self.request.session)),
            Kind::Refusal(_) | Kind::LocalClose => None,
        }
    }
}

/// Creates a request that the leader answers when everything before it is committed. A client's path stays here: no leader needs the path,
/// which may be too long for a packet once it is decoded.
pub(crate) fn sync_request(session: SessionId) -> Packet {
    numbered_sync(session, Xid(0), "/")
}

/// Like [`sync_request`], with a request number and a path.
pub(crate) fn numbered_sync(session: SessionId, cxid: Xid, path: &str) -> Packet {
    Packet::Request(Box::new(Forwarded {
        session,
        cxid,
        op: OpCode::Sync.wire(),
        record: path.to_bytes().into(),
        ids: Arc::from([]),
    }))
}

/// The owner of a sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncOf {
    /// A client of this server, and the sync's number. A later write may complete a sync ahead of its answer.
    Client(SessionId, ClientId, u64),
    /// This server, for a client that resumes a session.
    Resuming(SessionId, ClientId),
    /// An observer that this follower serves.
    Observer(LinkId),
    /// This server, which announces its [route](crate::routes).
    Announcement,
}

/// All requests that are not over.
#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    sessions: BTreeMap<SessionId, VecDeque<Waiting>>,
    /// Owners of the syncs that the leader has not answered, oldest first: its answers name none.
    syncs: VecDeque<SyncOf>,
    /// The number of the last sync that was sent for a client.
    last_sync: u64,
    count: usize,
    /// Sessions whose oldest request may wait only for its turn, or be held back.
    due: Vec<SessionId>,
}

impl Forwarding {
    /// Number of requests.
    pub fn len(&self) -> usize {
        self.count
    }

    /// The [effort] for all requests that take long.
    pub fn long_writes(&self) -> usize {
        let each = self
            .requests()
            .map(|request| effort::of_record(request.op, &request.record));
        each.filter(|effort| *effort >= effort::LONG).sum()
    }

    /// The sessions whose closeSession is among the requests.
    pub fn ending(&self) -> impl Iterator<Item = SessionId> {
        let ends = self.requests().filter(|it| it.op == OpCode::CloseSession);
        ends.map(|request| request.session)
    }

    fn requests(&self) -> impl Iterator<Item = &Request<'static>> {
        self.sessions.values().flatten().map(|it| &it.request)
    }

    /// Adds a request, to be sent with [`Waiting::packet`].
    pub fn push(&mut self, mut waiting: Waiting) {
        let session = waiting.request.session;
        if waiting.sent.is_some() {
            self.syncs.extend(waiting.number_sync(&mut self.last_sync));
        }
        self.sessions.entry(session).or_default().push_back(waiting);
        self.count += 1;
        self.note_due(session);
    }

    fn note_due(&mut self, session: SessionId) {
        let first = self.sessions.get(&session).and_then(VecDeque::front);
        if first.is_some_and(|first| first.waits_for_nothing() || first.is_held()) {
            self.due.push(session);
        }
    }

    /// Whether the session's next request must be held back, too.
    pub fn holds(&self, session: SessionId) -> bool {
        let queue = self.sessions.get(&session);
        let mut newest = queue.into_iter().flat_map(|queue| queue.iter().rev());
        let last = newest.find(|waiting| !waiting.waits_for_nothing());
        last.is_some_and(Waiting::is_held)
    }

    /// Checks a held-back request again when its turn has come. If its client may make it now,
    /// sends it and the requests held back behind it, up to the next one without permission.
    /// Otherwise refuses it. Returns the packets to send, in the epoch that begins with `epoch`.
    pub fn release(
        &mut self,
        session: SessionId,
        epoch: Zxid,
        screen: impl Fn(&Request<'_>) -> Result<(), ErrorCode>,
    ) -> Vec<Packet> {
        let mut packets = Vec::new();
        let Some(queue) = self.sessions.get_mut(&session) else {
            return packets;
        };
        if !queue.front().is_some_and(Waiting::is_held) {
            return packets;
        }
        for (at, waiting) in queue.iter_mut().enumerate() {
            if matches!(waiting.kind, Kind::Write)
                && let Err(code) = screen(&waiting.request)
            {
                if at == 0 {
                    waiting.kind = Kind::Refusal(code);
                }
                break;
            }
            if let Some(packet) = waiting.packet() {
                waiting.sent = Some(epoch);
                self.syncs.extend(waiting.number_sync(&mut self.last_sync));
                packets.push(packet);
            }
        }
        packets
    }

    /// Whether [`Forwarding::take_due`] would return any session.
    pub fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Takes the sessions to try [`Forwarding::take_refusal`] and [`Forwarding::release`] for.
    pub fn take_due(&mut self) -> Vec<SessionId> {
        core::mem::take(&mut self.due)
    }

    /// Takes the request that the transaction `cxid` of `session` answers, and the session's
    /// requests before it. Those are over, too: a lost leader left them unanswered.
    pub fn take_write(
        &mut self,
        session: SessionId,
        cxid: Xid,
        txn: &Txn<'_>,
    ) -> Option<(Vec<Waiting>, Waiting)> {
        let queue = self.sessions.get(&session)?;
        let answers = |w: &Waiting| w.is_sent_as(cxid) && outcome::is_possible(txn, &w.request);
        let before = queue.iter().position(answers)?;
        let before = (0..before)
            .filter_map(|_| self.take_first(session))
            .collect();
        Some((before, self.take_first(session)?))
    }

    /// Takes the session's oldest request, if it waits only for its turn.
    pub fn take_refusal(&mut self, session: SessionId) -> Option<Waiting> {
        match self.sessions.get(&session)?.front()?.waits_for_nothing() {
            true => self.take_first(session),
            false => None,
        }
    }

    /// Handles the leader's answer to the oldest sync. Returns the sync's owner.
    pub fn sync_answered(&mut self) -> Option<SyncOf> {
        self.syncs.pop_front()
    }

    /// Notes a sync that was sent for a client that resumes the session.
    pub fn push_resuming(&mut self, session: SessionId, client: ClientId) {
        self.syncs.push_back(SyncOf::Resuming(session, client));
    }

    /// Notes a sync that announces this server's route.
    pub fn push_announcement(&mut self) {
        self.syncs.push_back(SyncOf::Announcement);
    }

    /// Notes a sync that was passed on for an observer.
    pub fn push_relayed_sync(&mut self, observer: LinkId) {
        self.syncs.push_back(SyncOf::Observer(observer));
    }

    /// Takes the session's oldest request, if it is this connection's sync with this number.
    pub fn take_sync(
        &mut self,
        session: SessionId,
        client: ClientId,
        number: u64,
    ) -> Option<Box<str>> {
        let first = self.sessions.get(&session)?.front()?;
        let is_meant = first.client == client && first.number == number;
        if !is_meant || !matches!(first.kind, Kind::Sync { .. }) {
            return None;
        }
        match self.take_first(session)?.kind {
            Kind::Sync { path } => Some(path),
            _ => None,
        }
    }

    fn take_first(&mut self, session: SessionId) -> Option<Waiting> {
        let queue = self.sessions.get_mut(&session)?;
        let first = queue.pop_front();
        if queue.is_empty() {
            self.sessions.remove(&session);
        }
        self.count -= usize::from(first.is_some());
        first
    }

    /// Whether the session's createSession is among the requests.
    pub fn opens(&self, session: SessionId) -> bool {
        self.openings(session).next().is_some()
    }

    /// Whether the connection's createSession is among the requests, and no leader has it.
    pub fn holds_opening(&self, session: SessionId, client: ClientId) -> bool {
        let mut openings = self.openings(session);
        openings.any(|waiting| waiting.client == client && waiting.is_held())
    }

    fn openings(&self, session: SessionId) -> impl Iterator<Item = &Waiting> {
        let queue = self.sessions.get(&session).into_iter().flatten();
        queue.filter(|it| it.request.op == OpCode::CreateSession && matches!(it.kind, Kind::Write))
    }

    /// Forgets the requests of a connection that has ended.
    pub fn forget(&mut self, session: SessionId, client: ClientId) {
        if let Some(queue) = self.sessions.get_mut(&session) {
            let before = queue.len();
            queue.retain(|waiting| waiting.client != client);
            self.count -= before - queue.len();
            if queue.is_empty() {
                self.sessions.remove(&session);
            }
            self.note_due(session);
        }
    }

    /// Takes out all requests, in the order of each session, for another leader.
    pub fn take_all(&mut self) -> Vec<Waiting> {
        self.syncs.clear();
        self.due.clear();
        self.count = 0;
        let sessions = core::mem::take(&mut self.sessions);
        sessions.into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: SessionId = SessionId(1);
    /// A transaction that fits each request.
    const ANY: &Txn<'_> = &Txn::Error(-101);

    fn write(cxid: i32) -> Waiting {
        let request = Request {
            xid: Xid(cxid),
            ..Request::own(S, OpCode::SetData, Vec::new())
        };
        Waiting {
            sent: Some(Zxid(0)),
            ..Waiting::new(ClientId(1), request, Kind::Write)
        }
    }

    fn sync() -> Waiting {
        let request = Request::own(S, OpCode::Sync, Vec::new());
        let path = "/".into();
        Waiting::new(ClientId(1), request, Kind::Sync { path })
    }

    #[test]
    fn requests_are_over_in_their_order() {
        let mut forwarding = Forwarding::default();
        forwarding.push(write(1));
        forwarding.push(Waiting {
            sent: Some(Zxid(0)),
            ..sync()
        });
        forwarding.push(write(2));
        assert!(forwarding.take_write(S, Xid(3), ANY).is_none());
        let expected = SyncOf::Client(S, ClientId(1), 1);
        assert_eq!(forwarding.sync_answered(), Some(expected));
        assert!(forwarding.take_sync(S, ClientId(1), 1).is_none());
        assert!(forwarding.take_write(S, Xid(1), ANY).is_some());
        assert_eq!(forwarding.take_sync(S, ClientId(1), 1), Some("/".into()));
        assert!(forwarding.take_write(S, Xid(2), ANY).is_some());
        assert_eq!(forwarding.len(), 0);
    }

    #[test]
    fn the_answer_to_a_passed_sync_completes_no_later_one() {
        let sent_sync = || Waiting {
            sent: Some(Zxid(0)),
            ..sync()
        };
        let mut forwarding = Forwarding::default();
        forwarding.push(sent_sync());
        forwarding.push(write(1));
        let (passed, _) = forwarding.take_write(S, Xid(1), ANY).unwrap();
        assert_eq!(passed.len(), 1);
        forwarding.push(sent_sync());
        let completed = [(); 2].map(|()| match forwarding.sync_answered() {
            Some(SyncOf::Client(session, client, number)) => {
                forwarding.take_sync(session, client, number).is_some()
            }
            other => panic!("{other:?}"),
        });
        assert_eq!(completed, [false, true]);
    }

    #[test]
    fn answering_a_request_completes_earlier_ones() {
        let mut forwarding = Forwarding::default();
        (1..=3).for_each(|cxid| forwarding.push(write(cxid)));
        let (before, _) = forwarding.take_write(S, Xid(2), ANY).unwrap();
        assert_eq!((before.len(), forwarding.len()), (1, 1));
    }

    fn held(cxid: i32) -> Waiting {
        Waiting {
            sent: None,
            ..write(cxid)
        }
    }

    fn sent(packets: &[Packet]) -> Vec<i32> {
        let cxid = |packet: &Packet| match packet {
            Packet::Request(request) => request.cxid.0,
            other => panic!("{other:?}"),
        };
        packets.iter().map(cxid).collect()
    }

    #[test]
    fn held_requests_wait_for_their_turn() {
        let may = |_: &Request<'_>| Ok(());
        let mut forwarding = Forwarding::default();
        forwarding.push(write(1));
        assert!(!forwarding.holds(S));
        forwarding.push(held(2));
        let refusal = Waiting {
            kind: Kind::Refusal(ErrorCode::MarshallingError),
            ..held(3)
        };
        forwarding.push(refusal);
        assert!(forwarding.holds(S));
        forwarding.push(held(4));
        assert!(forwarding.release(S, Zxid(0), may).is_empty());
        forwarding.take_write(S, Xid(1), ANY).unwrap();
        assert_eq!(sent(&forwarding.release(S, Zxid(0), may)), [2, 4]);
        assert!(!forwarding.holds(S));
        assert!(forwarding.release(S, Zxid(0), may).is_empty());
    }

    #[test]
    fn held_request_is_refused_if_still_not_permitted() {
        let may_not = |_: &Request<'_>| Err(ErrorCode::NoAuth);
        let mut forwarding = Forwarding::default();
        forwarding.push(held(1));
        forwarding.push(sync());
        forwarding.push(held(2));
        assert_eq!(forwarding.take_due().first(), Some(&S));
        assert!(forwarding.release(S, Zxid(0), may_not).is_empty());
        let refused = forwarding.take_refusal(S).map(|waiting| waiting.kind);
        assert!(matches!(refused, Some(Kind::Refusal(ErrorCode::NoAuth))));
        assert_eq!(sent(&forwarding.release(S, Zxid(0), may_not)), [0]);
        let expected = SyncOf::Client(S, ClientId(1), 1);
        assert_eq!(forwarding.sync_answered(), Some(expected));
        assert!(forwarding.take_refusal(S).is_none());
    }

    #[test]
    fn a_connection_that_ended_waits_for_nothing() {
        let mut forwarding = Forwarding::default();
        forwarding.push(write(1));
        forwarding.forget(S, ClientId(1));
        assert_eq!(forwarding.len(), 0);
        assert!(forwarding.take_all().is_empty());
    }
}
