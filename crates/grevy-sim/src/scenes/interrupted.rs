//! Faults of all kinds hit single steps of elections, and a minority then stays away. `initLimit` is an hour, so any
//! wait for that limit shows.

use super::bare::{await_service, dial_again, with_init_limit};
use super::{kill, restart, step_until};
use crate::partition::{self, Block};
use crate::run::{Outcome, play};
use crate::server::{Server, Threads};
use crate::world::World;
use grevy_zab::{Part, Peer, Phase};
use std::time::Duration;

/// `initLimit`, in ticks of 200 ms.
const INIT_TICKS: u32 = 18_000;
/// Longest time until the others serve: some waits for silent servers, of five seconds or more each.
const BOUND: Duration = Duration::from_secs(40);
/// Longest wait for the next steps of an election.
pub(super) const STEPS: Duration = Duration::from_millis(400);

/// The way in which a server fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The process ends, and so do its connections.
    Killed,
    /// The process stands still.
    Frozen,
    /// The process runs, and the network drops the packets that it sends. Those to the process may be dropped, too.
    CutOff,
    /// The process runs and answers, and its disk finishes nothing.
    DiskHangs,
}

impl Outage {
    /// All ways.
    pub const ALL: [Self; 4] = [Self::Killed, Self::Frozen, Self::CutOff, Self::DiskHangs];
}

/// Runs the scene with three or five voters, and sometimes an observer. `outage` hits those that stay away.
pub fn interrupted_elections(seed: u64, outage: Outage) -> Outcome {
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut options = with_init_limit(seed, voters, INIT_TICKS);
    (options.clients, options.think, options.requests) = (2, 100_000, 10_000);
    // A leader whose disk hangs does not make way for an observer.
    if let Some(ensemble) = &mut options.ensemble
        && outage != Outage::DiskHangs
    {
        (ensemble.observers, ensemble.masters) = (usize::from(seed % 5 > 1), seed % 5 > 2);
    }
    play(options, |world| {
        world.run_for(Duration::from_secs(1));
        // Some servers miss writes and elections, and return only when the others have begun without them.
        let mut late = Vec::new();
        for _ in 0..world.random.below(voters as u64 / 2 + 1) {
            late.push(strike(world, &late, Outage::Killed, BOUND));
            world.run_for(Duration::from_millis(300));
        }
        for _ in 0..world.random.between(1, 4) {
            await_changes(world);
            late.push(strike(world, &late, Outage::Killed, BOUND));
            let back = late.swap_remove(world.random.index(late.len()));
            await_changes(world);
            restart(world, back);
        }
        match world.random.percent(60) {
            true => await_transfer(world),
            false => await_changes(world),
        }
        let mut away = Vec::new();
        for _ in 0..voters / 2 {
            let spared = [away.as_slice(), &late].concat();
            away.push(strike(world, &spared, outage, BOUND + BOUND / 8));
            await_changes(world);
        }
        late.into_iter().for_each(|at| restart(world, at));
        let over = world.ctx.schedule.now() + BOUND + BOUND / 8;
        await_service(world, &away, BOUND);
        world.heal();
        dial_again(world, &away);
        if matches!(outage, Outage::Frozen | Outage::DiskHangs) {
            world.run_for(over - world.ctx.schedule.now());
        }
        await_service(world, &[], BOUND);
        world.run_for(Duration::from_secs(1));
        world.finish();
    })
}

/// Lets a voter fail that is not `spared`, mostly one that leads or is about to. Returns the server.
fn strike(world: &mut World, spared: &[usize], outage: Outage, time: Duration) -> usize {
    let count = world.servers.len();
    let voters = world
        .ctx
        .options
        .ensemble
        .as_ref()
        .map_or(count, |it| it.voters);
    let others: Vec<usize> = (0..voters).filter(|at| !spared.contains(at)).collect();
    let leads = |at: &usize| {
        let part = world.servers[*at].node().map(|node| node.peer().part());
        matches!(part, Some(Part::PreparingToLead | Part::Leading { .. }))
    };
    let leader = others.iter().copied().find(leads);
    let at = leader.filter(|_| world.random.percent(50));
    let at = at.unwrap_or_else(|| *world.random.pick(&others));
    let (server, ctx) = (&mut world.servers[at], &mut world.ctx);
    let micros = time.as_micros() as u64;
    crate::trace!(ctx.trace, ctx.schedule.now(), "s{at} fails: {outage:?}");
    match outage {
        Outage::Killed => kill(world, at),
        Outage::Frozen => server.pause(ctx, micros),
        Outage::DiskHangs => server.starved = Some((Threads::Storage, ctx.schedule.now() + time)),
        Outage::CutOff => {
            let mut block = Block::around(at, count);
            if world.random.one_in(2) {
                block.quorum.retain(|(from, _)| *from == at);
                block.election.clone_from(&block.quorum);
            }
            partition::begin(ctx, block, micros);
        }
    }
    at
}

/// Runs until the servers have made a few steps towards a leader.
fn await_changes(world: &mut World) {
    await_steps(world, |_| ());
}

/// Like [`await_changes`], and each change of `more` is a step, too. Returns the server that made the last step.
pub(super) fn await_steps<T: PartialEq>(world: &mut World, more: fn(&Peer) -> T) -> Option<usize> {
    let progress = |server: &Server| {
        let peer = server.node()?.peer();
        Some((peer.phase(), peer.epochs(), peer.link_count(), more(peer)))
    };
    let end = world.ctx.schedule.now() + STEPS;
    let mut last = None;
    for _ in 0..world.random.below(5 * world.servers.len() as u64) {
        let before: Vec<_> = world.servers.iter().map(progress).collect();
        last = None;
        while world.ctx.schedule.now() < end && last.is_none() {
            world.step();
            let mut servers = world.servers.iter();
            last = servers.position(|it| progress(it) != before[it.index]);
        }
    }
    last
}

/// Runs until a server sends or receives the history, and a few events further.
fn await_transfer(world: &mut World) {
    let transfers = |server: &Server| {
        server.node().map(|node| node.peer().phase()) == Some(Phase::Synchronisation)
    };
    step_until(world, STEPS, |it| it.servers.iter().any(transfers));
    for _ in 0..world.random.below(10) {
        world.step();
    }
}
