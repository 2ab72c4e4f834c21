//! A client: connects, opens a session, sends requests, sets watches, and reconnects after
//! failures. Written from the description of the protocol, without the client library.

mod frames;
mod watches;

pub use frames::{read_frame, take_frame};

use crate::history::{Conversation, Frame, Handshake, Sent};
use crate::keeper::KeeperOp;
use crate::net::{End, LinkId, Received};
use crate::operation::{Operation, Watched};
use crate::random::Random;
use crate::workload;
use crate::world::{Context, Event};
use frames::handshake;
use grevy_node::Time;
use grevy_proto::{ErrorCode, SessionId, Xid};
use std::collections::VecDeque;
use watches::ClientWatches;

/// State of a client.
pub struct Client {
    /// Number of the client.
    pub number: usize,
    /// Last byte of its IP address.
    address: u8,
    session: i64,
    password: Vec<u8>,
    timeout_ms: i32,
    /// Longest time between two turns, in µs. A fifth of the session's timeout is always a limit.
    pub(crate) longest_rest: u64,
    last_zxid: i64,
    next_xid: i32,
    /// First request number on each connection, if this client restarts its count like some
    /// libraries.
    first_xid: Option<i32>,
    connection: Option<Live>,
    users: Vec<String>,
    watches: ClientWatches,
    random: Random,
    /// The client does nothing until this time.
    asleep_until: Time,
    /// Whether the client does not read what servers send.
    deaf: bool,
    /// Whether the client sends no new requests, because the run is ending.
    pub quiet: bool,
    /// The server that the client mostly tries.
    pub(crate) favourite: Option<usize>,
    /// Whether the client only changes the ensemble.
    is_operator: bool,
    /// Whether the client accepts a server without a leader.
    can_be_read_only: bool,
    /// Whether its current or last session belongs to a server without a leader.
    is_read_only: bool,
    /// Failed attempts to get a session since the last success.
    failures: u32,
    /// Whether the client asks what its persistent watches have missed.
    asks: bool,
    /// Decides when the client also asks for the past of other znodes.
    curiosity: Random,
}

/// The current connection.
struct Live {
    link: LinkId,
    /// Index of the connection in the history.
    conversation: usize,
    unread: Vec<u8>,
    unsent: Vec<u8>,
    connected: bool,
    /// Whether the server speaks the dialect of ClickHouse Keeper here.
    speaks_keeper: bool,
    /// Ordinary requests without a reply, by number.
    outstanding: VecDeque<(i32, Operation)>,
    last_sent: Time,
    last_heard: Time,
}

impl Client {
    /// Makes a client that has not connected yet.
    pub fn new(number: usize, mut random: Random) -> Self {
        let next_xid = 1 + random.below(1000) as i32;
        let mut dice = random.clone();
        Self {
            number,
            can_be_read_only: dice.one_in(2),
            is_read_only: false,
            failures: 0,
            address: 1 + (number % 200) as u8,
            session: 0,
            password: vec![0; 16],
            timeout_ms: 0,
            longest_rest: u64::MAX,
            last_zxid: 0,
            next_xid,
            first_xid: dice.one_in(2).then_some(next_xid),
            asks: dice.one_in(2),
            curiosity: dice,
            connection: None,
            users: Vec::new(),
            watches: ClientWatches::default(),
            random,
            asleep_until: Time(0),
            deaf: false,
            quiet: false,
            favourite: None,
            is_operator: false,
        }
    }

    /// Makes a client that only changes the ensemble.
    pub fn operator(number: usize, random: Random) -> Self {
        Self {
            is_operator: true,
            can_be_read_only: false,
            users: vec![workload::OPERATOR.to_owned()],
            ..Self::new(number, random)
        }
    }

    /// Runs the client's turn: connects, sends requests, or keeps the session alive.
    pub fn wake(&mut self, ctx: &mut Context) {
        let now = ctx.schedule.now();
        let timeout = ctx.options.tick * ctx.options.timeout_ticks as u32;
        let pace = match self.quiet {
            true => timeout.as_micros() as u64 / 8,
            false => ctx.options.think,
        };
        let next = self
            .random
            .around(pace)
            .clamp(50, timeout.as_micros() as u64 / 5)
            .min(self.longest_rest);
        ctx.schedule.after_micros(next, Event::Wake(self.number));
        if now < self.asleep_until {
            return;
        }
        self.flush(ctx);
        let Some(live) = &self.connection else {
            return self.connect(ctx);
        };
        let patience = match live.connected {
            true => self.timeout_ms.max(1) as u64 * 1000 * 2 / 3,
            false => timeout.as_micros() as u64 + 1_000_000,
        };
        if now.0.saturating_sub(live.last_heard.0) > patience && !self.deaf {
            trace!(
                ctx.trace,
                now, "client {} gives up link {}", self.number, live.link.0
            );
            self.drop_link(ctx, self.random.clone().one_in(2));
            return;
        }
        if !live.connected {
            return;
        }
        if self.is_read_only && self.random.one_in(20) {
            // Leave to look for a server with a leader. Libraries check first whether a server has
            // one.
            return self.drop_link(ctx, false);
        }
        let idle = now.0.saturating_sub(live.last_sent.0);
        if idle > self.timeout_ms.max(1) as u64 * 1000 / 4 {
            self.send(ctx, Operation::Ping);
        }
        let enough = ctx.counts.of("requests sent") >= ctx.options.requests;
        if !self.quiet && !enough && self.live_outstanding() < 2 * ctx.options.depth as usize {
            let live = self.connection.as_ref();
            let speaks_keeper = live.is_some_and(|live| live.speaks_keeper);
            let burst = self.random.between(1, ctx.options.depth);
            if self.is_operator {
                if self.live_outstanding() == 0 && self.random.one_in(4) {
                    let operation = workload::reconfigure(&mut self.random, &ctx.options);
                    self.send(ctx, operation);
                }
                return;
            }
            for _ in 0..burst {
                let operation = match ctx.options.only_registers {
                    true if self.is_at_linearizable_port(ctx) => {
                        workload::read_register(&mut self.random)
                    }
                    _ if speaks_keeper && self.random.one_in(2) => {
                        workload::draw_keeper(&mut self.random, &ctx.options)
                    }
                    _ => workload::draw(&mut self.random, &ctx.options, &self.users),
                };
                // The answer depends on whether the server has begun to speak the dialect.
                if self.asks_for_keeper(ctx) && matches!(operation, Operation::MultiRead(_)) {
                    continue;
                }
                let last = operation == Operation::CloseSession;
                // Read registers behind a sync, so that the answer must be up to date. At one port, it
                // must be without that.
                if let Operation::Read { path, .. } = &operation
                    && workload::is_register(path)
                    && !self.is_at_linearizable_port(ctx)
                {
                    self.send(ctx, Operation::Sync(path.clone()));
                }
                self.send(ctx, operation);
                if last {
                    return;
                }
            }
            if self.asks && self.curiosity.one_in(8) {
                let watched = self.watch_from_the_past();
                self.send(ctx, Operation::SetWatches(watched));
            }
            if ctx.options.restless > 0 && self.random.one_in(ctx.options.restless) {
                self.move_on(ctx);
            }
        }
    }

    /// Leaves the connection or the session, while the last requests are still under way.
    fn move_on(&mut self, ctx: &mut Context) {
        ctx.counts.did("restless moves");
        if self.random.one_in(3) {
            return self.send(ctx, Operation::CloseSession);
        }
        let silently = self.random.one_in(4);
        self.drop_link(ctx, silently);
        if self.random.one_in(3) {
            self.start_anew(ctx);
        }
    }

    /// Draws a new persistent watch that asks for earlier changes, too.
    fn watch_from_the_past(&mut self) -> Watched {
        let r = &mut self.curiosity;
        let path = vec![(*r.pick(&["/", "/a", "/b", "/a/x"])).to_owned()];
        let (persistent, recursive) = match r.one_in(2) {
            true => (path, Vec::new()),
            false => (Vec::new(), path),
        };
        Watched {
            since: (self.last_zxid - r.below(30) as i64).max(0),
            persistent,
            recursive,
            asks: true,
            ..Watched::default()
        }
    }

    /// Sends a request if the client has a session now.
    pub fn order(&mut self, ctx: &mut Context, operation: Operation) {
        if self.connection.as_ref().is_some_and(|live| live.connected) {
            self.send(ctx, operation);
        }
    }

    /// Whether the client speaks the dialect of ClickHouse Keeper with servers that do.
    fn asks_for_keeper(&self, ctx: &Context) -> bool {
        ctx.options.speaks_keeper && self.number.is_multiple_of(2)
    }

    pub(crate) fn is_at_linearizable_port(&self, ctx: &Context) -> bool {
        let live = self.connection.as_ref();
        live.is_some_and(|live| ctx.history.connections[live.conversation].is_linearizable)
    }

    fn live_outstanding(&self) -> usize {
        self.connection
            .as_ref()
            .map_or(0, |live| live.outstanding.len())
    }

    /// Causes one of several faults of the client or its network.
    pub fn misbehave(&mut self, ctx: &mut Context) {
        let now = ctx.schedule.now();
        let timeout = self.timeout_ms.max(1) as u64 * 1000;
        match self.random.weighted(&[4, 2, 2, 3, 2, 2]) {
            0 => {
                ctx.counts.fault("link reset");
                if let Some(live) = &self.connection {
                    ctx.reset(live.link);
                }
            }
            1 => {
                ctx.counts.fault("closed in mid-message");
                if let Some(live) = &mut self.connection {
                    let half = Operation::Ping.frame(Xid::PING);
                    let cut = self.random.index(half.len());
                    live.unsent.extend_from_slice(&half[..cut]);
                }
                self.flush(ctx);
                self.drop_link(ctx, false);
            }
            2 => {
                ctx.counts.fault("half-open link");
                if let Some(live) = &self.connection {
                    ctx.network.kill(live.link);
                }
            }
            3 => {
                ctx.counts.fault("client asleep");
                self.asleep_until = Time(now.0 + self.random.below(3 * timeout));
            }
            4 => {
                ctx.counts.fault("session from two places");
                // The old connection stays open, and its requests may still arrive.
                if self.connection.as_ref().is_some_and(|live| live.connected) {
                    if let Some(live) = self.connection.take() {
                        ctx.history.connections[live.conversation].closed = Some(now);
                        ctx.forget_owner(live.link);
                    }
                    self.connect(ctx);
                }
            }
            _ => {
                ctx.counts.fault("client that does not read");
                self.deaf = !self.deaf;
                if let Some(link) = self.connection.as_ref().map(|live| live.link) {
                    ctx.schedule.after_micros(1, Event::Client(link));
                }
            }
        }
    }

    /// Tries to resume another client's session with a wrong password.
    pub fn intrude(&mut self, ctx: &mut Context, session: i64) {
        ctx.counts.fault("wrong password");
        let server = self.random.index(ctx.up.len());
        let link = ctx.dial(None, self.address, server);
        let asked = Handshake {
            session,
            last_zxid: 0,
            timeout: 1000,
            password_right: false,
            read_only: self.can_be_read_only,
        };
        let conversation = self.converse(ctx, link, asked);
        ctx.strangers.insert(link, (conversation, Vec::new()));
        let bytes = handshake(asked, &[7; 16]);
        let now = ctx.schedule.now();
        let (_, due) = ctx.network.send(link, End::Client, &bytes, now);
        for at in due {
            ctx.schedule.at(at, Event::Arrive(link, End::Server));
        }
    }

    /// Returns the client's session.
    pub fn session(&self) -> Option<i64> {
        (self.session != 0).then_some(self.session)
    }

    /// Returns the link of the current connection.
    pub fn link(&self) -> Option<LinkId> {
        self.connection.as_ref().map(|live| live.link)
    }

    /// Whether the client has a session and waits for nothing but pings. The error says why not.
    pub fn contentment(&self) -> Result<(), String> {
        let Some(live) = &self.connection else {
            return Err("it has no connection".into());
        };
        if !live.connected {
            return Err(format!("it waits for a session on link {}", live.link.0));
        }
        let waiting = live
            .outstanding
            .iter()
            .find(|(_, op)| *op != Operation::Ping);
        match waiting {
            None => Ok(()),
            Some((xid, operation)) => Err(format!(
                "it waits for the reply to {xid} {operation:?} on link {}",
                live.link.0
            )),
        }
    }

    /// Stops the client until [`Client::calm_down`].
    pub fn fall_silent(&mut self) {
        self.asleep_until = Time(u64::MAX);
    }

    /// Wakes the client and lets it read again, but send nothing new.
    pub fn calm_down(&mut self) {
        self.quiet = true;
        self.deaf = false;
        self.asleep_until = Time(0);
    }

    fn connect(&mut self, ctx: &mut Context) {
        let now = ctx.schedule.now();
        let timeout = ctx.options.tick * ctx.options.timeout_ticks as u32;
        if self.is_read_only && !self.random.one_in(4) {
            // Libraries do not resume a session of a server without a leader.
            self.session = 0;
        }
        // Only a leader can resume the session. The transactions that the client has seen may be
        // undone.
        if self.failures > 1 && self.knows_read_only(ctx) && self.random.one_in(2) {
            self.start_anew(ctx);
        }
        let asked = Handshake {
            session: self.session,
            last_zxid: self.last_zxid,
            timeout: timeout.as_millis() as i32,
            password_right: true,
            read_only: self.can_be_read_only,
        };
        // If the server is down, the next attempt picks one at random again.
        let favourite = self.favourite.filter(|_| !self.random.one_in(5));
        let server = favourite.unwrap_or_else(|| self.random.index(ctx.up.len()));
        let link = ctx.dial(Some(self.number), self.address, server);
        let conversation = self.converse(ctx, link, asked);
        // The checkers could not tell the refusals of many brief connections apart, if these had equal numbers.
        if ctx.options.restless == 0 {
            self.next_xid = self.first_xid.unwrap_or(self.next_xid);
        }
        self.connection = Some(Live {
            link,
            conversation,
            unread: Vec::new(),
            unsent: handshake(asked, &self.password),
            connected: false,
            speaks_keeper: false,
            outstanding: VecDeque::new(),
            last_sent: now,
            last_heard: now,
        });
        self.flush(ctx);
    }

    /// Whether a server without a leader may serve this client.
    fn knows_read_only(&self, ctx: &Context) -> bool {
        let ensemble = ctx.options.ensemble.as_ref();
        self.can_be_read_only && ensemble.is_some_and(|e| e.read_only != 0)
    }

    /// Replaces the client's process by a new one, which knows no session.
    fn start_anew(&mut self, ctx: &mut Context) {
        ctx.counts.did("clients begun anew");
        (self.session, self.last_zxid) = (0, 0);
        self.users.clear();
        self.watches = ClientWatches::default();
        self.failures = 0;
        self.is_read_only = false;
    }

    fn converse(&self, ctx: &mut Context, link: LinkId, asked: Handshake) -> usize {
        let conversation = ctx.history.connections.len();
        let ensemble = ctx.options.ensemble.as_ref();
        let has_port = ensemble.is_some_and(|ensemble| ensemble.linearizable_port);
        ctx.history.connections.push(Conversation {
            link,
            client: self.number,
            address: format!("10.0.0.{}", self.address),
            is_linearizable: has_port && self.number.is_multiple_of(2),
            opened: ctx.schedule.now(),
            asked,
            sent: Vec::new(),
            received: Vec::new(),
            closed: None,
        });
        conversation
    }

    fn send(&mut self, ctx: &mut Context, operation: Operation) {
        let now = ctx.schedule.now();
        let Some(live) = &mut self.connection else {
            return;
        };
        let xid = match operation.special_xid() {
            Some(Xid(xid)) => xid,
            None => {
                self.next_xid += 1;
                self.next_xid
            }
        };
        live.unsent.extend(operation.frame(Xid(xid)));
        live.last_sent = now;
        live.outstanding.push_back((xid, operation.clone()));
        ctx.counts.did("requests sent");
        trace!(
            ctx.trace,
            now, "client {} link {} sends {xid} {operation:?}", self.number, live.link.0
        );
        ctx.history.connections[live.conversation].sent.push(Sent {
            at: now,
            xid,
            operation,
        });
        self.flush(ctx);
    }

    fn flush(&mut self, ctx: &mut Context) {
        let now = ctx.schedule.now();
        let Some(live) = &mut self.connection else {
            return;
        };
        let (sent, due) = ctx.network.send(live.link, End::Client, &live.unsent, now);
        live.unsent.drain(..sent);
        for at in due {
            ctx.schedule.at(at, Event::Arrive(live.link, End::Server));
        }
    }

    /// Reads from a link that may have something new.
    pub fn readable(&mut self, ctx: &mut Context, link: LinkId) {
        let now = ctx.schedule.now();
        if self.deaf || now < self.asleep_until {
            return;
        }
        self.flush(ctx);
        loop {
            let max = *self.random.pick(&[1 << 16, 1 << 16, 50, 1]);
            let Some(live) = self.connection.as_mut().filter(|live| live.link == link) else {
                return;
            };
            match ctx.network.receive(link, End::Client, max) {
                Received::Nothing => return,
                Received::End | Received::Reset => return self.drop_link(ctx, false),
                Received::Bytes(bytes) => {
                    live.unread.extend(bytes);
                    live.last_heard = now;
                    ctx.wake(link, End::Server, 100);
                    while let Some(frame) = self.next_frame() {
                        self.receive(ctx, &frame);
                    }
                }
            }
        }
    }

    fn next_frame(&mut self) -> Option<Vec<u8>> {
        take_frame(&mut self.connection.as_mut()?.unread)
    }

    fn receive(&mut self, ctx: &mut Context, bytes: &[u8]) {
        let now = ctx.schedule.now();
        let Some(live) = &mut self.connection else {
            return;
        };
        let frame = read_frame(bytes, live.connected);
        trace!(
            ctx.trace,
            now, "client {} link {} gets {frame:?}", self.number, live.link.0
        );
        ctx.history.connections[live.conversation]
            .received
            .push((now, frame.clone()));
        match frame {
            Frame::Connected { session: 0, .. } => {
                ctx.counts.did("sessions refused");
                self.session = 0;
                self.watches = ClientWatches::default();
                self.drop_link(ctx, false);
            }
            Frame::Connected {
                session,
                timeout,
                read_only,
            } => {
                live.connected = true;
                self.connected(ctx, session, timeout, read_only);
            }
            Frame::Reply { xid, zxid, err, .. } => {
                ctx.counts
                    .did(if err == 0 { "replies" } else { "error replies" });
                if err == ErrorCode::NotReadOnly.wire() {
                    ctx.counts.did("requests refused read-only");
                }
                self.last_zxid = self.last_zxid.max(zxid);
                let at = live.outstanding.iter().position(|(sent, _)| *sent == xid);
                if let Some((_, operation)) = at.and_then(|at| live.outstanding.remove(at)) {
                    self.replied(ctx, &operation, err);
                }
            }
            Frame::Event { zxid, kind, path } => {
                ctx.counts.did("events");
                self.last_zxid = self.last_zxid.max(zxid);
                self.watches.fired(kind, &path);
            }
            Frame::Unreadable(_) => {}
        }
    }

    /// Notes that a server opened or resumed the session, and sets identities and watches again.
    fn connected(&mut self, ctx: &mut Context, session: i64, timeout: i32, read_only: bool) {
        self.failures = 0;
        if self.is_read_only && !read_only {
            ctx.counts.did("read-only clients back");
        }
        self.is_read_only = read_only;
        ctx.counts.did(match self.session {
            0 => "sessions opened",
            _ => "sessions resumed",
        });
        if self.session != session {
            self.password = SessionId(session).password().to_vec();
        }
        self.session = session;
        self.timeout_ms = timeout;
        for user in self.users.clone() {
            self.send(ctx, Operation::Auth(user));
        }
        let old = self.random.one_in(2);
        let watched = self.watches.to_set(self.last_zxid, old, self.asks);
        if !watched.is_empty() {
            self.send(ctx, Operation::SetWatches(watched));
        }
        if self.asks_for_keeper(ctx) {
            self.send(ctx, Operation::Keeper(KeeperOp::Features));
        }
    }

    fn replied(&mut self, ctx: &mut Context, operation: &Operation, err: i32) {
        match operation {
            Operation::Read {
                kind,
                path,
                watch: true,
            } => self.watches.read(*kind, path, err),
            Operation::AddWatch { path, mode } if err == 0 => {
                self.watches.added(path, *mode);
            }
            Operation::SetWatches(watched) if err == 0 => {
                let modes = [(&watched.persistent, 0), (&watched.recursive, 1)];
                for (path, mode) in modes
                    .iter()
                    .flat_map(|(paths, mode)| paths.iter().map(move |path| (path, *mode)))
                {
                    self.watches.added(path, mode);
                }
            }
            Operation::WatchOf {
                remove: true,
                path,
                kind,
            } if err == 0 => self.watches.removed(path, *kind),
            Operation::Auth(user) if err == 0 && !self.users.contains(user) => {
                self.users.push(user.clone());
            }
            Operation::Keeper(KeeperOp::Features) if err == 0 => {
                if let Some(live) = &mut self.connection {
                    live.speaks_keeper = true;
                }
            }
            Operation::Keeper(_) if err == 0 => ctx.counts.did("replies in Keeper's dialect"),
            Operation::CloseSession => {
                ctx.counts.did("sessions closed");
                self.session = 0;
                self.users.retain(|user| user == workload::OPERATOR);
                self.watches = ClientWatches::default();
                self.drop_link(ctx, false);
            }
            _ => {}
        }
    }

    /// Closes the current link. `silently`: the server is not told.
    pub(crate) fn drop_link(&mut self, ctx: &mut Context, silently: bool) {
        let now = ctx.schedule.now();
        let Some(live) = self.connection.take() else {
            return;
        };
        self.failures += u32::from(!live.connected);
        ctx.history.connections[live.conversation].closed = Some(now);
        match silently {
            true => ctx.network.kill(live.link),
            false => {
                if let Some(at) = ctx.network.finish(live.link, End::Client, now) {
                    ctx.schedule.at(at, Event::Arrive(live.link, End::Server));
                }
                ctx.network.close(live.link, End::Client);
            }
        }
    }
}
