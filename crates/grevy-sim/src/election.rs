//! The election ports. Any two servers share one connection, and only the newest message in each
//! direction matters. The last message is sent again on the next connection.

use crate::planted::{Bug, without_doubtful_end, without_origin, without_servers};
use crate::random::Random;
use crate::server::Server;
use crate::world::{Context, Event as WorldEvent};
use grevy_node::Time;
use grevy_proto::election::{Notification, split_message};
use std::collections::{BTreeMap, VecDeque};

/// An event on the election ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The first server dials the second.
    Dial(usize, usize),
    /// The sender sends its waiting message.
    Send(Way),
    /// A message arrives.
    Arrive(Way),
    /// A connection breaks.
    Break(usize, usize, u32),
}

/// Direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Way {
    from: usize,
    to: usize,
    connection: u32,
}

/// All election connections.
#[derive(Debug)]
pub struct Wires {
    random: Random,
    /// Open connections, by the two servers.
    connections: BTreeMap<(usize, usize), u32>,
    made: u32,
    /// The next message to send, by sender and receiver.
    waiting: BTreeMap<(usize, usize), Vec<u8>>,
    /// The last message sent, by sender and receiver.
    last: BTreeMap<(usize, usize), Vec<u8>>,
    in_flight: BTreeMap<Way, VecDeque<Vec<u8>>>,
    last_at: BTreeMap<Way, Time>,
    held: BTreeMap<Way, usize>,
    /// Whether the first server is dialling the second.
    dialling: BTreeMap<(usize, usize), bool>,
    /// Further delays of all messages in µs, by sender and receiver.
    lags: BTreeMap<(usize, usize), u64>,
    /// Whether a broken connection is dialled again without a message to send, as the shell does.
    pub(crate) redials: bool,
}

impl Wires {
    /// Makes a network without connections.
    pub fn new(random: Random) -> Self {
        Self {
            random,
            connections: BTreeMap::new(),
            made: 0,
            waiting: BTreeMap::new(),
            last: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            last_at: BTreeMap::new(),
            held: BTreeMap::new(),
            dialling: BTreeMap::new(),
            lags: BTreeMap::new(),
            redials: false,
        }
    }

    /// Draws anew which directions between so many servers lag by up to `most` µs. The quorum port then overtakes their votes.
    pub(crate) fn draw_lags(&mut self, servers: usize, most: u64) {
        self.lags.clear();
        for _ in 0..self.random.index(servers * servers) {
            let way = (self.random.index(servers), self.random.index(servers));
            self.lags.insert(way, self.random.below(most));
        }
    }

    fn between(&self, a: usize, b: usize) -> Option<u32> {
        self.connections.get(&(a.min(b), a.max(b))).copied()
    }

    fn forget(&mut self, a: usize, b: usize) {
        self.connections.remove(&(a.min(b), a.max(b)));
        for pair in [(a, b), (b, a)] {
            self.waiting.remove(&pair);
        }
        let is_between =
            |way: &Way| (way.from.min(way.to), way.from.max(way.to)) == (a.min(b), a.max(b));
        self.in_flight.retain(|way, _| !is_between(way));
        self.last_at.retain(|way, _| !is_between(way));
        self.held.retain(|way, _| !is_between(way));
    }
}

fn after(ctx: &mut Context, micros: u64, event: Event) {
    ctx.schedule
        .after_micros(micros, WorldEvent::Election(event));
}

/// Sends a message to another server, and dials if there is no connection.
pub fn notify(ctx: &mut Context, from: usize, to: usize, message: &Notification) {
    let bytes = message.to_message();
    ctx.wires.last.insert((from, to), bytes.clone());
    match ctx.wires.between(from, to) {
        Some(connection) => put(
            ctx,
            Way {
                from,
                to,
                connection,
            },
            bytes,
        ),
        None => dial(ctx, from, to),
    }
}

fn put(ctx: &mut Context, way: Way, bytes: Vec<u8>) {
    let idle = ctx
        .wires
        .waiting
        .insert((way.from, way.to), bytes)
        .is_none();
    if idle {
        let delay = ctx.wires.random.around(100);
        after(ctx, delay, Event::Send(way));
    }
}

/// Dials another server unless there is a connection.
pub fn dial(ctx: &mut Context, from: usize, to: usize) {
    if ctx.wires.between(from, to).is_some() {
        return;
    }
    let dialling = ctx.wires.dialling.entry((from, to)).or_default();
    if !std::mem::replace(dialling, true) {
        let delay = 100 + ctx.wires.random.around(1_000);
        after(ctx, delay, Event::Dial(from, to));
    }
}

/// Breaks the connections of a server that has stopped. `silently`: the others notice late, because
/// the machine lost power.
pub fn stopped(ctx: &mut Context, server: usize, silently: bool) {
    ctx.wires.last.retain(|(from, _), _| *from != server);
    ctx.wires.waiting.retain(|(from, _), _| *from != server);
    for other in 0..ctx.up.len() {
        ctx.wires.dialling.remove(&(server, other));
        if let Some(connection) = ctx.wires.between(server, other) {
            let delay = match silently {
                _ if ctx.blocks.are_tight && ctx.blocks.election(server, other) => sync_limit(ctx),
                true => ctx.wires.random.between(300_000, 3_000_000),
                false => ctx.wires.random.around(1_000),
            };
            after(ctx, delay, Event::Break(server, other, connection));
        }
    }
}

/// Breaks the connection some time after messages stopped getting through.
pub fn blocked(ctx: &mut Context, from: usize, to: usize) {
    if let Some(connection) = ctx.wires.between(from, to) {
        let delay = match ctx.blocks.are_tight {
            true => sync_limit(ctx),
            false => ctx.wires.random.between(100_000, 5_000_000),
        };
        after(ctx, delay, Event::Break(from, to, connection));
    }
}

/// The time after which the system gives up a connection that delivers nothing, in µs.
fn sync_limit(ctx: &Context) -> u64 {
    let ticks = ctx.options.ensemble.as_ref().map_or(0, |it| it.sync_ticks);
    (ctx.options.tick * ticks).as_micros() as u64
}

/// Delivers the messages that were held back.
pub fn mended(ctx: &mut Context, from: usize, to: usize) {
    if let Some(connection) = ctx.wires.between(from, to) {
        let way = Way {
            from,
            to,
            connection,
        };
        for _ in 0..ctx.wires.held.remove(&way).unwrap_or(0) {
            after(ctx, 500, Event::Arrive(way));
        }
    }
}

/// Handles an event.
pub fn handle(ctx: &mut Context, servers: &mut [Server], event: Event) {
    match event {
        Event::Dial(from, to) => dialled(ctx, servers, from, to),
        // A frozen server does not repeat its last message for a new connection.
        Event::Send(way) => match servers[way.from].paused_until {
            Some(until) if until > ctx.schedule.now() && ctx.is_up(way.from) => {
                ctx.schedule.at(until, WorldEvent::Election(event));
            }
            _ => send(ctx, way),
        },
        Event::Arrive(way) => arrive(ctx, servers, way),
        Event::Break(a, b, connection) => {
            if ctx.wires.between(a, b) == Some(connection) {
                ctx.wires.forget(a, b);
                tell(ctx, servers, a, b, false);
                if ctx.wires.redials {
                    dial(ctx, a, b);
                }
            }
        }
    }
}

fn dialled(ctx: &mut Context, servers: &mut [Server], from: usize, to: usize) {
    ctx.wires.dialling.remove(&(from, to));
    if !ctx.is_up(from) {
        return;
    }
    let cut = ctx.blocks.election(from, to) || ctx.blocks.election(to, from);
    if cut || !ctx.is_up(to) {
        servers[from].election_peer(ctx, to, false);
        return;
    }
    // An old connection is one that its other end has forgotten, or both servers dialled.
    ctx.wires.forget(from, to);
    ctx.wires.made += 1;
    let connection = ctx.wires.made;
    let pair = (from.min(to), from.max(to));
    ctx.wires.connections.insert(pair, connection);
    ctx.counts.did("election connections");
    for (from, to) in [(from, to), (to, from)] {
        if let Some(bytes) = ctx.wires.last.get(&(from, to)).cloned() {
            put(
                ctx,
                Way {
                    from,
                    to,
                    connection,
                },
                bytes,
            );
        }
    }
    tell(ctx, servers, from, to, true);
}

fn tell(ctx: &mut Context, servers: &mut [Server], a: usize, b: usize, up: bool) {
    servers[a].election_peer(ctx, b, up);
    servers[b].election_peer(ctx, a, up);
}

fn send(ctx: &mut Context, way: Way) {
    if ctx.wires.between(way.from, way.to) != Some(way.connection) {
        return;
    }
    let Some(bytes) = ctx.wires.waiting.remove(&(way.from, way.to)) else {
        return;
    };
    let mean = *ctx.wires.random.pick(&[100, 100, 1_000, 20_000]);
    let lag = ctx.wires.lags.get(&(way.from, way.to)).unwrap_or(&0);
    let delay = 10 + lag + ctx.wires.random.around(mean);
    let now = ctx.schedule.now();
    let last = ctx.wires.last_at.get(&way).copied().unwrap_or(now);
    let at = Time(now.0 + delay).max(last);
    ctx.wires.last_at.insert(way, at);
    ctx.wires.in_flight.entry(way).or_default().push_back(bytes);
    ctx.schedule
        .at(at, WorldEvent::Election(Event::Arrive(way)));
}

fn arrive(ctx: &mut Context, servers: &mut [Server], way: Way) {
    if ctx.wires.between(way.from, way.to) != Some(way.connection) {
        return;
    }
    if ctx.blocks.election(way.from, way.to) {
        *ctx.wires.held.entry(way).or_default() += 1;
        blocked(ctx, way.from, way.to);
        return;
    }
    if let Some(until) = servers[way.to].paused_until
        && until > ctx.schedule.now()
    {
        let event = WorldEvent::Election(Event::Arrive(way));
        return ctx.schedule.at(until, event);
    }
    let queue = ctx.wires.in_flight.get_mut(&way);
    let Some(bytes) = queue.and_then(VecDeque::pop_front) else {
        return;
    };
    if !ctx.is_up(way.to) {
        return;
    }
    ctx.counts.did("notifications");
    let read = split_message(&bytes).ok().flatten();
    let read = read.and_then(|(message, _)| Notification::decode(message).ok());
    match read {
        Some(mut message) => {
            message.config = message.config.map(|config| match ctx.options.bug {
                Some(Bug::MistakesHistories) => without_origin(&config).into(),
                Some(Bug::OverlooksRivals) => without_servers(&config).into(),
                Some(Bug::ForgetsDoubtfulLogs) => without_doubtful_end(&config).into(),
                _ => config,
            });
            servers[way.to].election_message(ctx, way.from, &message);
        }
        None => {
            let what = format!("a notification that cannot be read: {bytes:x?}");
            ctx.history.violate("P24", what);
        }
    }
}
