//! Some pairs of voters lose each other for good, while a quorum stays fully connected. Votes are passed on, so servers hear of
//! candidates that they cannot reach.

use super::growth::leader;
use super::turmoil::shake;
use super::{kill, options, restart, shuffled};
use crate::checkers::liveness;
use crate::partition::{self, Block};
use crate::run::{Outcome, play};
use crate::world::World;
use std::time::Duration;

/// A leader that has served this long has a quorum.
const STEADY: Duration = Duration::from_secs(25);
/// Longest time for which the ensemble is watched.
const WATCHED: Duration = Duration::from_secs(300);
/// Time between two looks at the ensemble.
const LOOK: Duration = Duration::from_millis(100);

/// The ports on which servers lose each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ports {
    /// A route has failed.
    Both,
    /// A firewall blocks the quorum port.
    Quorum,
    /// A firewall blocks the election port.
    Election,
}

/// Runs the scene with ZooKeeper's usual tick and `syncLimit`. The ensemble may be without a leader for `bound` after the
/// partition, and again after the loss of its leader. Further faults follow.
pub fn partial_partition(seed: u64, ports: Ports, bound: Duration) -> Outcome {
    let mut options = options(seed, None);
    options.tick = Duration::from_secs(2);
    (options.requests, options.clients, options.think) = (u64::MAX, 2, 2_000_000);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = [3, 5, 5, 7, 4][seed as usize % 5];
        ensemble.init_ticks = [10, 1_800][seed as usize % 2];
    }
    play(options, |world| {
        world.ctx.wires.redials = true;
        world.run_for(Duration::from_secs(10));
        // Without writes, servers outside the quorum stay good candidates.
        let is_quiet = !world.random.one_in(3);
        world.clients.iter_mut().for_each(|it| it.quiet = is_quiet);
        let order = shuffled(world);
        let outsiders = &order[order.len() / 2 + 1..];
        let block = draw(world, outsiders, ports);
        partition::begin(&mut world.ctx, block, 10 * WATCHED.as_micros() as u64);
        await_steady_leader(world, bound);
        if let Some(at) = leader(world) {
            kill(world, at);
            if !outsiders.contains(&at) || world.random.one_in(2) {
                restart(world, at);
            }
            await_steady_leader(world, bound);
        }
        shake(world);
        order.iter().for_each(|at| restart(world, *at));
        await_steady_leader(world, WATCHED / 2);
        world.heal();
        liveness::await_recovery(world, WATCHED);
        world.finish();
    })
}

/// Cuts some of the pairs that include one of the `outsiders`.
fn draw(world: &mut World, outsiders: &[usize], ports: Ports) -> Block {
    let mut block = Block::default();
    for &outsider in outsiders {
        let share = *world.random.pick(&[30, 60, 80]);
        for other in (0..world.servers.len()).filter(|it| *it != outsider) {
            if world.random.percent(share) {
                block.quorum.extend([(outsider, other), (other, outsider)]);
            }
        }
    }
    match ports {
        Ports::Both => block.election = block.quorum.clone(),
        Ports::Election => block.election = std::mem::take(&mut block.quorum),
        Ports::Quorum => {}
    }
    block
}

/// Reports a violation if the times without a leader add up to more than `bound`.
fn await_steady_leader(world: &mut World, bound: Duration) {
    let end = world.ctx.schedule.now() + WATCHED;
    let mut without = Duration::ZERO;
    let mut steady_at = world.ctx.schedule.now() + STEADY;
    while world.ctx.schedule.now() < end.min(steady_at) && world.ctx.history.violations.is_empty() {
        let before = world.ctx.schedule.now();
        world.run_for(LOOK);
        if leader(world).is_none() {
            without += world.ctx.schedule.now() - before;
            steady_at = world.ctx.schedule.now() + STEADY;
        }
    }
    if without > bound {
        let what = format!("{without:?} without a leader, although a quorum is connected");
        world.ctx.history.violate("L1", what);
    }
}
