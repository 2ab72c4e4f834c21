//! Requests that Java servers have forwarded, while they wait at the leader.
//!
//! A Grevy server forwards only some milliseconds of work at a time. A Java server forwards up to a thousand requests of any
//! size, and all other writes would wait for these. The leader cannot leave them in the socket, because acknowledgements come
//! the same way. So it keeps a line for each such server, and takes [turns](crate::turns) in that server's place.
//!
//! Requests keep their order, and are lost with their link, as in a slow network. Learners of Grevy's first release get a line, too.

use crate::clients::Clients;
use crate::effort::{self, LONG, VERY_LONG};
use crate::node::{Node, millis};
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::Forwarded;
use grevy_proto::{OpCode, SessionId, Zxid};
use grevy_tree::Tree;
use grevy_zab::LinkId;

/// [Cost](effort::cost) of one server's writes under way from which on further ones wait: 2 MiB of data, or 512 KiB of multis.
pub(crate) const ROOM: usize = 32 << 20;
/// Most bytes in one line. Beyond that, the oldest request goes on without room.
const MOST_BYTES: usize = 256 << 20;
/// Most requests in one line, with the same effect.
const MOST_REQUESTS: usize = 4096;
/// Time after which a long write goes on without its turn. All clients of its server wait behind that write.
const PATIENCE: Duration = Duration::from_millis(500);

/// A learner's message that must not pass earlier requests of the same session.
#[derive(Debug)]
enum Message {
    Request(Box<Forwarded>),
    Revalidate { session: SessionId, timeout: i32 },
}

impl Message {
    /// Whether a later REVALIDATE for this session must not pass the message.
    fn precedes(&self, session: SessionId) -> bool {
        match self {
            Self::Request(request) => request.session == session,
            Self::Revalidate { .. } => true,
        }
    }

    /// The length in bytes, and the [effort](effort::of_record).
    fn size(&self) -> (usize, usize) {
        let Self::Request(request) = self else {
            return (0, 0);
        };
        let effort = OpCode::from_wire(request.op).map(|op| effort::of_record(op, &request.record));
        let bytes = request.record.len() + crate::auth::len(&request.ids);
        (bytes, effort.unwrap_or(0))
    }
}

/// The lines of all Java servers that have forwarded something to this leader.
#[derive(Debug, Default)]
pub(crate) struct JavaRequests(BTreeMap<LinkId, Line>);

#[derive(Debug, Default)]
struct Line {
    waiting: VecDeque<Message>,
    /// Bytes of the waiting messages.
    bytes: usize,
    /// The server's writes that are not applied yet, each with its cost.
    under_way: VecDeque<(Zxid, usize)>,
    /// The sum of these costs.
    cost: usize,
    /// The time at which a turn was asked for the first waiting message.
    asked: Option<Time>,
}

impl Line {
    fn push(&mut self, message: Message) {
        self.bytes += message.size().0;
        self.waiting.push_back(message);
    }

    fn is_too_long(&self) -> bool {
        self.bytes > MOST_BYTES || self.waiting.len() > MOST_REQUESTS
    }
}

impl JavaRequests {
    /// Frees the room of the writes up to `applied`.
    pub fn applied(&mut self, applied: Zxid) {
        for line in self.0.values_mut() {
            let done = line.under_way.partition_point(|(zxid, _)| *zxid <= applied);
            let costs = line.under_way.drain(..done).map(|(_, cost)| cost);
            line.cost -= costs.sum::<usize>();
        }
    }

    /// Forgets the line of a link that has ended.
    pub fn forget(&mut self, link: LinkId) {
        self.0.remove(&link);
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
        clients: &impl Clients,
        link: LinkId,
        request: Box<Forwarded>,
    ) {
        let line = self.java_requests.0.entry(link).or_default();
        line.push(Message::Request(request));
        self.advance_line(now, tree, clients, link);
    }

    /// Puts a REVALIDATE in line if a request of its session or another REVALIDATE waits there. Returns whether that is so.
    /// A Java follower that serves observers needs the answers in order.
    pub(crate) fn holds_revalidation(
        &mut self,
        now: Time,
        link: LinkId,
        session: SessionId,
        timeout: i32,
    ) -> bool {
        let must_wait = |line: &&mut Line| line.waiting.iter().any(|it| it.precedes(session));
        let Some(line) = self.java_requests.0.get_mut(&link).filter(must_wait) else {
            return false;
        };
        line.push(Message::Revalidate { session, timeout });
        self.clock
            .reported(session, millis(timeout), link, now, &self.reports);
        true
    }

    /// Counts the clients as heard that wait in a line to resume their sessions. Their server does not report them yet.
    pub(crate) fn hear_held_revalidations(&mut self, now: Time, link: LinkId) {
        let line = self.java_requests.0.get(&link);
        for message in line.into_iter().flat_map(|line| &line.waiting) {
            if let Message::Revalidate { session, timeout } = *message {
                self.clock
                    .reported(session, millis(timeout), link, now, &self.reports);
            }
        }
    }

    /// The time at which a waiting message may go on, unless all wait for writes under way.
    pub(crate) fn java_requests_due(&self) -> Option<Time> {
        let links = self.java_requests.0.keys();
        links.filter_map(|link| self.line_due(*link)).min()
    }

    /// Handles the waiting messages that may go on.
    pub(crate) fn advance_java_requests(&mut self, now: Now, tree: &Tree, clients: &impl Clients) {
        for link in self.java_requests.0.keys().copied().collect::<Vec<_>>() {
            self.advance_line(now, tree, clients, link);
        }
    }

    fn line_due(&self, link: LinkId) -> Option<Time> {
        let line = self.java_requests.0.get(&link)?;
        let room = self
            .room_for_java_requests
            .saturating_mul(self.room_for_long_writes / VERY_LONG);
        // A stopping leader accepts nothing from learners.
        if line.waiting.is_empty() || self.is_stopping() {
            return None;
        }
        match line.asked {
            _ if line.is_too_long() => Some(Time(0)),
            Some(asked) if !self.turns.is_held_for(link) => Some(asked + PATIENCE),
            _ => (line.cost < room).then_some(Time(0)),
        }
    }

    fn advance_line(&mut self, now: Now, tree: &Tree, clients: &impl Clients, link: LinkId) {
        while self.line_due(link).is_some_and(|due| due <= now.time)
            && let Some(line) = self.java_requests.0.get_mut(&link)
            && let Some(message) = line.waiting.pop_front()
        {
            let (bytes, effort) = message.size();
            let has_asked = line.asked.take().is_some();
            if effort >= LONG && !has_asked && self.turns.are_taken(now.time) {
                line.asked = Some(now.time);
                line.waiting.push_front(message);
                self.ask_turn_for(now, tree, link);
                continue;
            }
            line.bytes -= bytes;
            self.pass_message(now, tree, clients, link, message);
            if has_asked {
                self.end_turn_for(now, tree, link);
            }
            self.follow_up(now);
        }
    }

    /// Handles a message as if it had just arrived. A write then takes up room.
    fn pass_message(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        link: LinkId,
        message: Message,
    ) {
        let (before, (bytes, effort)) = (self.queued, message.size());
        match message {
            _ if !self.peer.serves_learner(link) => self.java_requests.forget(link),
            Message::Request(request) => self.handle_request(now, tree, link, *request),
            Message::Revalidate { session, timeout } => {
                self.revalidate(now, clients, link, session, timeout);
            }
        }
        if self.queued > before
            && let Some(line) = self.java_requests.0.get_mut(&link)
        {
            let cost = effort::by_time(bytes, effort);
            line.under_way.push_back((self.queued, cost));
            line.cost += cost;
        }
    }
}
