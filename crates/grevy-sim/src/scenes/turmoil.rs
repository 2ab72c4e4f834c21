//! Faults follow each other within single steps of elections, in any kind of ensemble. Random runs choose the time of a fault
//! by the clock, and so hardly ever hit two steps of one election. Here a fault follows a step, and often hits the server that took it.

use super::growth::wake_clients;
use super::interrupted::{STEPS, await_steps};
use super::reigns::reign;
use super::{kill, restart, step_until, stop};
use crate::checkers::liveness;
use crate::client::Client;
use crate::faults::{self, Kind};
use crate::options::{Faults, Options, Quotas};
use crate::partition;
use crate::planted::Bug;
use crate::random::Random;
use crate::rot::{self, DiskCopy};
use crate::run::{Outcome, play};
use crate::server::{Server, Threads};
use crate::world::World;
use grevy_proto::ServerId;
use grevy_zab::Part;
use std::collections::BTreeMap;
use std::time::Duration;

/// Longest time until a bare quorum has a leader: the last blows end, and some waits for silent servers run out.
const BOUND: Duration = Duration::from_secs(40);

/// One change of a server's circumstances.
#[derive(Debug, Clone, Copy)]
enum Blow {
    /// The process ends, and stays down.
    Kill,
    /// The machine loses power, and stays down.
    PowerCut,
    Restart,
    /// A fault of the random runs.
    Fault(Kind),
    /// The disk is copied, or replaced by its last copy.
    Copy,
    Emptied,
    Partition,
    /// Some directions of the election port lag, until the next such blow.
    SlowVotes,
    Pause,
    DiskHangs,
    /// Clients stop or resume their requests. Epochs without writes leave no trace in the logs.
    Silence,
    /// The servers that are up get time to commit something.
    Respite,
}

impl Blow {
    const ALL: [Self; 22] = [
        Self::Kill,
        Self::PowerCut,
        Self::Restart,
        Self::Fault(Kind::Rot),
        Self::Fault(Kind::CrashSoon),
        Self::Fault(Kind::DiskFails),
        Self::Fault(Kind::DiskFull),
        Self::Fault(Kind::KillAll),
        Self::Copy,
        Self::Emptied,
        Self::Partition,
        Self::SlowVotes,
        Self::Pause,
        Self::DiskHangs,
        Self::Fault(Kind::PeerLink),
        Self::Fault(Kind::OrderlyStop),
        Self::Fault(Kind::PowerCutEverywhere),
        Self::Fault(Kind::Clock),
        Self::Fault(Kind::Misbehaviour),
        Self::Fault(Kind::ReconnectStorm),
        Self::Silence,
        Self::Respite,
    ];
}

/// Runs the scene. `print`: whether to print the trace.
pub fn turmoil(seed: u64, bug: Option<Bug>, print: bool) -> Outcome {
    let options = Options {
        bug,
        print,
        ..draw(seed)
    };
    run(options, false)
}

/// Like [`turmoil`], and most blows follow a [short reign](reign) of another bare quorum.
pub fn short_reigns_in_turmoil(seed: u64) -> Outcome {
    run(draw(seed), true)
}

pub(super) fn run(mut options: Options, has_reigns: bool) -> Outcome {
    let seed = options.seed;
    if let Some(it) = &mut options.ensemble {
        it.changes |= has_reigns && it.reconfig && !it.grouped && seed.is_multiple_of(2);
    }
    let changes = options.ensemble.as_ref().is_some_and(|it| it.changes);
    let grows = options.ensemble.as_ref().is_some_and(|it| it.grows);
    let init_limit = options.tick * options.ensemble.as_ref().map_or(0, |it| it.init_ticks);
    play(options, |world| {
        // Each run has few kinds of blows, so that these meet each other often.
        let weights = Blow::ALL.map(|blow| match blow {
            Blow::Kill | Blow::Restart => 1,
            Blow::Respite => 3,
            Blow::SlowVotes => 3 * world.random.below(2),
            // Damage may stay unnoticed until a change has made its server the only voter.
            Blow::Fault(Kind::Rot) if changes => 0,
            _ => *world.random.pick(&[0, 0, 0, 1, 4]),
        });
        // Some servers then miss the first writes, and have a blank history.
        let is_quiet = world.random.one_in(3);
        world.clients.iter_mut().for_each(|it| it.quiet = is_quiet);
        // A leader waits `initLimit` for a silent Java learner, which may be writing a snapshot.
        let are_java = world.random.one_in(4) && init_limit < BOUND;
        for server in &mut world.servers {
            server.has_java_learners = are_java;
        }
        // New servers may begin a history of their own, in which no client must write.
        let mut waiting = grows.then(|| std::mem::take(&mut world.clients));
        let mut copies = BTreeMap::new();
        for _ in 0..world.random.between(3, if has_reigns { 10 } else { 60 }) {
            if has_reigns {
                (0..world.random.below(4)).for_each(|_| reign(world));
            }
            let any = world.random.index(world.servers.len());
            let last = await_changes(world).filter(|_| world.random.percent(60));
            let blow = Blow::ALL[world.random.weighted(&weights)];
            let at = last.unwrap_or(any);
            deal(world, blow, at, &mut copies);
            let has_lost = rot::is_struck(&world.servers[at], &world.ctx);
            if world.random.percent(if has_lost { 50 } else { 5 }) {
                exchange(world, at);
            }
            bring_back_some(world);
            admit(world, &mut waiting);
            if !world.ctx.history.violations.is_empty() {
                return;
            }
        }
        leave_bare_quorum(world);
        world.heal();
        // Without an election, nothing else would make a lost connection anew.
        world.ctx.wires.redials = true;
        if waiting.is_some() {
            (0..world.servers.len()).for_each(|at| restart(world, at));
            step_until(world, 3 * BOUND, has_grown);
            admit(world, &mut waiting);
        }
        if waiting.is_some() {
            let what = "the server that ran alone has no leader".into();
            return world.ctx.history.violate("L1", what);
        }
        liveness::await_recovery(world, 3 * BOUND);
        world.finish();
    })
}

/// Deals some blows that damage no disk.
pub(super) fn shake(world: &mut World) {
    let blows = [
        Blow::Kill,
        Blow::Restart,
        Blow::Partition,
        Blow::SlowVotes,
        Blow::Pause,
        Blow::Respite,
    ];
    for _ in 0..world.random.below(12) {
        await_changes(world);
        let (blow, at) = (
            *world.random.pick(&blows),
            world.random.index(world.servers.len()),
        );
        deal(world, blow, at, &mut BTreeMap::new());
        bring_back_some(world);
    }
}

/// Draws an ensemble with few requests, so that a run is cheap.
pub(super) fn draw(seed: u64) -> Options {
    let mut random = Random::new(seed ^ 0x7043_011e);
    let mut options = Options {
        clients: *random.pick(&[2, 2, 5]),
        depth: 3,
        think: *random.pick(&[10_000, 50_000, 200_000]),
        requests: 1_000,
        faults: Faults::NONE,
        quotas: Quotas::None,
        compression: grevy_storage::Compression::None,
        ..Options::ensemble(seed)
    };
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = ensemble.voters.clamp(2, 5);
        ensemble.observers = ensemble.observers.min(2);
        if !ensemble.grouped && random.one_in(5) {
            (ensemble.grows, ensemble.create_db) = (true, true);
            options.first_zxid = 40;
        }
        if random.one_in(2) {
            // Any wait for an `initLimit` of an hour shows.
            ensemble.init_ticks = (3_600_000 / options.tick.as_millis()) as u32;
        }
    }
    options
}

/// Whether the server that ran alone leads or follows.
fn has_grown(world: &World) -> bool {
    let part = world.servers[0].node().map(|node| node.peer().part());
    matches!(part, Some(Part::Leading { .. } | Part::Following { .. }))
}

/// Lets the `waiting` clients begin, if the ensemble has the data by now.
fn admit(world: &mut World, waiting: &mut Option<Vec<Client>>) {
    if let Some(clients) = waiting.take_if(|_| has_grown(world)) {
        world.clients = clients;
        wake_clients(world);
    }
}

fn deal(world: &mut World, blow: Blow, at: usize, copies: &mut BTreeMap<usize, DiskCopy>) {
    let World {
        ctx,
        servers,
        clients,
        random,
    } = world;
    crate::trace!(ctx.trace, ctx.schedule.now(), "s{at} is hit: {blow:?}");
    ctx.counts.did("blows");
    let mean = *random.pick(&[10_000, 300_000, 2_000_000]);
    let micros = random.around(mean).min(10_000_000);
    let time = Duration::from_micros(micros);
    match blow {
        Blow::Fault(Kind::Misbehaviour) if clients.is_empty() => {}
        Blow::Fault(kind) => faults::hit(world, kind, at, None),
        Blow::Copy => match copies.remove(&at) {
            Some(copy) if rot::may_lose_disk(servers, at, ctx) => {
                copy.put_back(&mut servers[at], ctx);
            }
            _ => copies.extend(DiskCopy::of(&servers[at], ctx).map(|copy| (at, copy))),
        },
        Blow::Emptied => {
            if rot::may_lose_disk(servers, at, ctx) {
                servers[at].kill(ctx);
                servers[at].empty_disk(ctx);
            }
        }
        Blow::Partition => {
            let (block, _) = partition::draw(random, servers.len(), Some(at), clients.len());
            partition::begin(ctx, block, micros);
        }
        Blow::SlowVotes => {
            let most = ctx.options.tick.as_micros() as u64;
            ctx.wires.draw_lags(servers.len(), most);
        }
        Blow::Silence => clients.iter_mut().for_each(|it| it.quiet = !it.quiet),
        Blow::Respite => {
            let last = ctx.history.last();
            step_until(world, 10 * STEPS, |it| it.ctx.history.last() > last);
            world.run_for(time.min(STEPS));
        }
        Blow::Kill => kill(world, at),
        Blow::PowerCut => stop(world, at),
        Blow::Restart => {
            kill(world, at);
            restart(world, at);
        }
        Blow::Pause if servers[at].is_up() => servers[at].pause(ctx, micros),
        Blow::Pause => {}
        Blow::DiskHangs => {
            servers[at].starved = Some((Threads::Storage, ctx.schedule.now() + time));
        }
    }
}

/// Brings back the servers that are down, and takes away as many others. The quorums before and after may share only `spared`.
fn exchange(world: &mut World, spared: usize) {
    let others = (0..world.servers.len()).filter(|at| *at != spared);
    let (down, up): (Vec<_>, Vec<_>) = others.partition(|at| world.servers[*at].stays_down);
    for (comes, goes) in down.into_iter().zip(up) {
        kill(world, goes);
        restart(world, comes);
    }
    restart(world, spared);
}

/// Restarts a server unless most are up, so that elections go on among changing servers.
fn bring_back_some(world: &mut World) {
    let down = world.servers.iter().filter(|it| it.stays_down);
    let down: Vec<usize> = down.map(|it| it.index).collect();
    if 2 * down.len() >= world.servers.len() {
        let at = *world.random.pick(&down);
        restart(world, at);
    }
}

/// Takes away as many servers as the others can do without, and checks that the others serve.
fn leave_bare_quorum(world: &mut World) {
    world.heal();
    let count = world.servers.len();
    let first = await_changes(world).unwrap_or(0);
    let mut away = Vec::new();
    for at in (first..count).chain(0..first) {
        away.push(at);
        if !may_do_without(world, &away) {
            away.pop();
            restart(world, at);
        } else if world.servers[at].is_up() && world.random.one_in(2) {
            let micros = BOUND.as_micros() as u64;
            world.servers[at].pause(&mut world.ctx, micros);
        } else {
            kill(world, at);
        }
    }
    crate::trace!(world.ctx.trace, world.ctx.schedule.now(), "away: {away:?}");
    let end = world.ctx.schedule.now() + BOUND;
    // Clients may have ordered further changes, and damage may show only at a start.
    while may_do_without(world, &away) && world.ctx.history.violations.is_empty() {
        let here = world.servers.iter().filter(|it| !away.contains(&it.index));
        let parts = here.filter_map(Server::node).map(|node| node.peer().part());
        let parts: Vec<Part> = parts.cloned().collect();
        if parts.iter().any(|it| matches!(it, Part::Leading { .. })) {
            return world.ctx.counts.did("bare quorums");
        }
        if world.ctx.schedule.now() >= end {
            let what = format!("without {away:?}, the others are {parts:?} after {BOUND:?}");
            return world.ctx.history.violate("L1", what);
        }
        world.run_for(Duration::from_millis(100));
    }
}

/// Whether the other servers with whole disks are a quorum in each configuration that any server knows.
pub(super) fn may_do_without(world: &World, away: &[usize]) -> bool {
    let counts = |id: ServerId| {
        let at = id.0 as usize - 1;
        let server = &world.servers[at];
        let abstains = server.node().is_some_and(|it| it.peer().abstains());
        !away.contains(&at) && !abstains && !rot::is_struck(server, &world.ctx)
    };
    let mut known = world.servers.iter().filter_map(|it| it.members.as_ref());
    // A new server that has heard of transactions elects nobody without any.
    let has_some = |at: usize| world.ctx.history.ledger.servers[at].durable > 0;
    let holders = world.servers.iter().filter(|it| has_some(it.index));
    let may_lead = |it: &Server| {
        counts(it.id())
            && it
                .members
                .as_ref()
                .is_some_and(|members| members.is_voter(it.id()))
    };
    known.all(|members| members.is_quorum(counts)) && holders.map(may_lead).max() != Some(false)
}

/// Runs until the servers have made a few steps towards a leader or a configuration. Returns the server that made the last one.
fn await_changes(world: &mut World) -> Option<usize> {
    await_steps(world, |peer| {
        let members = peer.members();
        (members.committed().version, members.last_seen().version)
    })
}
