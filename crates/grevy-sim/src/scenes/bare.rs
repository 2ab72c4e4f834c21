//! Servers crash in the middle of elections, and the last ones stay away. The bare quorum that is left must find a leader
//! long before `initLimit`. Random runs cannot show that, because they bring all servers back.

use super::removal::leader;
use super::{options, restart};
use crate::election;
use crate::options::Options;
use crate::run::{Outcome, play};
use crate::server::Server;
use crate::world::World;
use grevy_node::Node;
use grevy_zab::{Epochs, Part};
use std::time::Duration;

/// Longest time until the quorum serves: some waits for frozen servers of five seconds each.
const BOUND: Duration = Duration::from_secs(15);
/// `initLimit`, in ticks of 200 ms.
const INIT_TICKS: u32 = 150;
/// Most elections that a scene starts to meet the moment that it needs.
const ELECTIONS: usize = 50;

/// The fate of the servers that stay away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Their connections end.
    Dead,
    /// Their connections stay, and nothing is answered.
    Frozen,
}

/// Runs the scene with three or five voters.
pub fn bare_quorum(seed: u64, absence: Absence) -> Outcome {
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    play(with_init_limit(seed, voters, INIT_TICKS), |world| {
        world.run_for(Duration::from_secs(2));
        for _ in 0..world.random.between(1, 6) {
            let away = take_away(world, Absence::Dead);
            away.into_iter().for_each(|at| restart(world, at));
        }
        let away = take_away(world, absence);
        await_service(world, &away, BOUND);
        world.end();
    })
}

/// Freezes an elected server when both others have accepted its epoch. Neither of them then looks for a leader.
pub fn frozen_before_newleader(seed: u64) -> Outcome {
    play(with_init_limit(seed, 3, INIT_TICKS), |world| {
        world.run_for(Duration::from_secs(2));
        for _ in 0..ELECTIONS {
            if let Some(at) = elect_until_all_accept(world) {
                world.servers[at].pause(&mut world.ctx, 2 * BOUND.as_micros() as u64);
                world.ctx.counts.did("frozen before NEWLEADER");
                await_service(world, &[at], BOUND);
                break;
            }
        }
        world.end();
    })
}

pub(super) fn with_init_limit(seed: u64, voters: usize, ticks: u32) -> Options {
    let mut options = options(seed, None);
    (options.clients, options.requests) = (3, 200);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = voters;
        ensemble.init_ticks = ticks;
        ensemble.commit_log = if seed.is_multiple_of(2) { 3 } else { 500 };
    }
    options
}

/// Restarts all servers. Returns the elected one as soon as all others have accepted its epoch, if it has not entered that yet.
fn elect_until_all_accept(world: &mut World) -> Option<usize> {
    for at in 0..world.servers.len() {
        world.servers[at].kill(&mut world.ctx);
    }
    let end = world.ctx.schedule.now() + BOUND;
    while leader(world).is_none() && world.ctx.schedule.now() < end {
        world.step();
        let is_between_epochs = |server: &Server| {
            let epochs = server.node().map(|node| node.peer().epochs());
            epochs.is_some_and(|Epochs { accepted, current }| accepted > current)
        };
        if world.servers.iter().all(is_between_epochs) {
            let is_elected = |node: &Node| *node.peer().part() == Part::PreparingToLead;
            let mut servers = world.servers.iter();
            return servers.position(|server| server.node().is_some_and(is_elected));
        }
    }
    None
}

/// Takes away as many servers as the others can do without, mostly leaders. Returns these servers.
fn take_away(world: &mut World, absence: Absence) -> Vec<usize> {
    // Without writes, epochs leave no trace in the logs.
    let is_quiet = world.random.one_in(3);
    world.clients.iter_mut().for_each(|it| it.quiet = is_quiet);
    let mut away = Vec::new();
    while away.len() < world.servers.len() / 2 {
        take_steps(world);
        let any = world.random.index(world.servers.len());
        let at = leader(world).filter(|_| world.random.percent(60));
        let at = at.unwrap_or(any);
        if away.contains(&at) {
            continue;
        }
        away.push(at);
        let server = &mut world.servers[at];
        match absence {
            Absence::Frozen => server.pause(&mut world.ctx, 2 * BOUND.as_micros() as u64),
            Absence::Dead => {
                server.stays_down = true;
                server.kill(&mut world.ctx);
            }
        }
    }
    take_steps(world);
    away
}

/// Lets some events happen. Counting these instead of time makes the next fault hit a handshake.
fn take_steps(world: &mut World) {
    let most = *world.random.pick(&[10, 100, 1000]);
    for _ in 0..world.random.below(most) {
        world.step();
    }
}

/// Checks that all other servers than those `away` serve in time, unless they have a reason to wait.
pub(super) fn await_service(world: &mut World, away: &[usize], bound: Duration) {
    let end = world.ctx.schedule.now() + bound;
    let is_here = |server: &&Server| !away.contains(&server.index);
    while world.ctx.schedule.now() < end && world.ctx.history.violations.is_empty() {
        let mut here = world.servers.iter().filter(is_here);
        let leads = |server: &Server| server.node().is_some_and(|it| it.peer().leads());
        // Followers commit without their leader's disk.
        let without_disk = |server: &Server| server.starved.is_some() && leads(server);
        if here.clone().all(Server::serves)
            && (here.any(leads) || world.servers.iter().any(without_disk))
        {
            return world.ctx.counts.check("L1");
        }
        world.run_for(Duration::from_millis(100));
    }
    let nodes = world
        .servers
        .iter()
        .filter(is_here)
        .filter_map(Server::node);
    let peers: Vec<_> = nodes.map(|node| node.peer()).collect();
    // A server that was interrupted while it took over a snapshot has no vote.
    if !peers.iter().any(|peer| peer.abstains()) {
        let parts: Vec<_> = peers.iter().map(|peer| peer.part()).collect();
        let what = format!("without {away:?}, the others are {parts:?} after {bound:?}");
        world.ctx.history.violate("L1", what);
    }
}

/// Connects servers that were `away` with all others. Real servers keep dialling each other's election ports.
pub(super) fn dial_again(world: &mut World, away: &[usize]) {
    for &from in away {
        let others = (0..world.servers.len()).filter(|to| *to != from);
        others.for_each(|to| election::dial(&mut world.ctx, from, to));
    }
}
