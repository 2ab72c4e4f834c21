//! Requests that Java servers have forwarded, while they wait at the leader.
//!
//! A Grevy server forwards only some milliseconds of work at a time. A Java server forwards up to a thousand requests of any
//! size, and all other writes would wait for these. The leader cannot leave them in the socket, because acknowledgements come
//! the same way. So it keeps a line for each such server, and takes [turns](crate::turns) in that server's place.
//!
//! Requests keep their order, and are lost with their link, as in a slow network. Learners of Grevy's first release get a line, too.
//! A REVALIDATE never waits, or it could take a session back from its next server. The requests that it passes are refused
//! if the session was elsewhere meanwhile. Otherwise they stay valid: more of the same connection may come behind the REVALIDATE.

use crate::effort::{self, LONG, VERY_LONG};
use crate::node::Node;
use crate::request::{Asker, Request};
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::Forwarded;
use grevy_proto::{OpCode, SessionId, Zxid};
use grevy_tree::Tree;
use grevy_zab::{LinkId, Surplus};

/// [Cost](effort::cost) of one server's writes under way from which on further ones wait: 2 MiB of data, or 512 KiB of multis.
pub(crate) const ROOM: usize = 32 << 20;
/// Most bytes in one line. Beyond that, the oldest request goes on without room.
const MOST_BYTES: usize = 256 << 20;
/// Most requests in one line, with the same effect.
const MOST_REQUESTS: usize = 4096;
/// Time after which a long write goes on without its turn. All clients of its server wait behind that write.
const PATIENCE: Duration = Duration::from_millis(500);
/// Time in line after which a long write asks for no turn. The waits would add up until the server's clients give up.
const OVERDUE: Duration = Duration::from_secs(2);

/// A request in line.
#[derive(Debug)]
struct Waiting {
    request: Box<Forwarded>,
    /// The time of its arrival.
    since: Time,
    /// Whether its session was at another server since. The request must not take effect behind later ones (P1, P20).
    is_left: bool,
}

impl Waiting {
    fn is(&self, op: OpCode) -> bool {
        self.request.op == op.wire()
    }

    /// The length in bytes, and the [effort](effort::of_record).
    fn size(&self) -> (usize, usize) {
        let request = &self.request;
        let effort = OpCode::from_wire(request.op).map(|op| effort::of_record(op, &request.record));
        let bytes = request.record.len() + crate::auth::len(&request.ids);
        (bytes, effort.unwrap_or(0))
    }
}

/// The lines of all Java servers that have forwarded something to this leader.
#[derive(Debug, Default)]
pub(crate) struct JavaRequests {
    lines: BTreeMap<LinkId, Line>,
    /// Requests of links that have ended, until they are freed.
    pub discarded: Surplus,
}

#[derive(Debug, Default)]
struct Line {
    waiting: VecDeque<Waiting>,
    /// Bytes of the waiting requests.
    bytes: usize,
    /// The server's writes that are not applied yet, each with its cost.
    under_way: VecDeque<(Zxid, usize)>,
    /// The sum of these costs.
    cost: usize,
    /// The time at which a turn was asked for the first waiting request.
    asked: Option<Time>,
}

impl Line {
    fn push(&mut self, request: Box<Forwarded>, since: Time) {
        let waiting = Waiting {
            request,
            since,
            is_left: false,
        };
        self.bytes += waiting.size().0;
        self.waiting.push_back(waiting);
    }

    fn is_too_long(&self) -> bool {
        self.bytes > MOST_BYTES || self.waiting.len() > MOST_REQUESTS
    }
}

impl JavaRequests {
    /// Frees the room of the writes up to `applied`.
    pub fn applied(&mut self, applied: Zxid) {
        for line in self.lines.values_mut() {
            let done = line.under_way.partition_point(|(zxid, _)| *zxid <= applied);
            let costs = line.under_way.drain(..done).map(|(_, cost)| cost);
            line.cost -= costs.sum::<usize>();
        }
    }

    /// Notes that a session comes back from another server to the one behind `link`.
    pub fn came_back(&mut self, link: LinkId, session: SessionId) {
        let line = self.lines.get_mut(&link);
        let waiting = line.into_iter().flat_map(|line| &mut line.waiting);
        for it in waiting.filter(|it| it.request.session == session) {
            it.is_left = !it.is(OpCode::CreateSession) && !it.is(OpCode::Sync);
        }
    }

    /// Whether the opening of a session waits in line, as after the upgrade of a local session.
    pub fn opens(&self, link: LinkId, session: SessionId) -> bool {
        let mut waiting = self
            .lines
            .get(&link)
            .into_iter()
            .flat_map(|line| &line.waiting);
        waiting.any(|it| it.request.session == session && it.is(OpCode::CreateSession))
    }

    /// Forgets the line of a link that has ended.
    pub fn forget(&mut self, link: LinkId) {
        if let Some(line) = self.lines.remove(&link) {
            self.discarded
                .discard(line.waiting, |it| it.request.record.len());
        }
    }

    /// Forgets all lines, because this server no longer leads.
    pub fn forget_all(&mut self) {
        while let Some(&link) = self.lines.keys().next() {
            self.forget(link);
        }
    }
}

impl Node {
    /// Sets the cost of one Java server's writes under way from which on further ones wait. Simulations have short writes,
    /// and need little room to get lines.
    pub fn set_room_for_java_requests(&mut self, cost: usize) {
        self.room_for_java_requests = cost.max(1);
    }

    /// Handles a request that a Java server forwards, at once if there is room.
    pub(crate) fn java_request(
        &mut self,
        now: Now,
        tree: &Tree,
        link: LinkId,
        request: Box<Forwarded>,
    ) {
        // The line would only grow until the successor leads.
        if self.peer.hands_over() {
            return;
        }
        let line = self.java_requests.lines.entry(link).or_default();
        line.push(request, now.time);
        self.advance_line(now, tree, link);
    }

    /// Counts the sessions as heard whose syncs wait in line. Grevy's first release resumes and reports a session only after a sync.
    pub(crate) fn hear_waiting_syncs(&mut self, now: Time, link: LinkId) {
        let line = self.java_requests.lines.get(&link);
        let waiting = line.into_iter().flat_map(|line| &line.waiting);
        for sync in waiting.filter(|it| it.is(OpCode::Sync)) {
            self.clock.heard(sync.request.session, now);
        }
    }

    /// The time at which a waiting request may go on, unless all wait for writes under way.
    pub(crate) fn java_requests_due(&self) -> Option<Time> {
        let links = self.java_requests.lines.keys();
        links.filter_map(|link| self.line_due(*link)).min()
    }

    /// Handles the waiting requests that may go on.
    pub(crate) fn advance_java_requests(&mut self, now: Now, tree: &Tree) {
        for link in self.java_requests.lines.keys().copied().collect::<Vec<_>>() {
            self.advance_line(now, tree, link);
        }
    }

    fn line_due(&self, link: LinkId) -> Option<Time> {
        let line = self.java_requests.lines.get(&link)?;
        let room = self
            .room_for_java_requests
            .saturating_mul(self.room_for_long_writes / VERY_LONG);
        // A leader that stops or hands over accepts nothing from learners.
        if line.waiting.is_empty() || self.is_stopping() || self.peer.hands_over() {
            return None;
        }
        match line.asked {
            _ if line.is_too_long() => Some(Time(0)),
            Some(asked) if !self.turns.is_held_for(link) => Some(asked + PATIENCE),
            _ => (line.cost < room).then_some(Time(0)),
        }
    }

    fn advance_line(&mut self, now: Now, tree: &Tree, link: LinkId) {
        while self.line_due(link).is_some_and(|due| due <= now.time)
            && let Some(line) = self.java_requests.lines.get_mut(&link)
            && let Some(waiting) = line.waiting.pop_front()
        {
            let (bytes, effort) = waiting.size();
            let has_asked = line.asked.take().is_some();
            let may_wait = !has_asked && now.time - waiting.since < OVERDUE;
            if effort >= LONG && may_wait && self.turns.are_taken(now.time) {
                line.asked = Some(now.time);
                line.waiting.push_front(waiting);
                self.ask_turn_for(now, tree, link);
                continue;
            }
            line.bytes -= bytes;
            self.pass_request(now, tree, link, waiting);
            if has_asked {
                self.end_turn_for(now, tree, link);
            }
            self.follow_up(now);
        }
    }

    /// Handles a request as if it had just arrived. A write then takes up room.
    fn pass_request(&mut self, now: Now, tree: &Tree, link: LinkId, waiting: Waiting) {
        let (before, (bytes, effort)) = (self.queued, waiting.size());
        if !self.peer.serves_learner(link) {
            self.java_requests.forget(link);
        } else if waiting.is_left {
            let asker = Asker::Learner { has_session: false };
            self.decide(now, tree, asker, &Request::from(*waiting.request));
        } else {
            self.handle_request(now, tree, link, &Request::from(*waiting.request), None);
        }
        if self.queued > before
            && let Some(line) = self.java_requests.lines.get_mut(&link)
        {
            let cost = effort::by_time(bytes, effort);
            line.under_way.push_back((self.queued, cost));
            line.cost += cost;
        }
    }
}
