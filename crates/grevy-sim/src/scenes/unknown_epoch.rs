//! Three leaders fail in a row. Two servers are left: one has transactions that it has not applied, and the other has
//! proposals of an epoch without any commit. A snapshot could lose the former, so the leader must send TRUNC.
//! A learner that has restarted gets no such TRUNC, and the leader must first load all that it has.

use super::bare::{await_service, with_init_limit};
use super::removal::leader;
use super::{kill, restart, step_until};
use crate::partition::{self, Block};
use crate::run::{Outcome, play};
use crate::world::World;
use grevy_node::{Node, Peer};
use std::time::Duration;

/// Longest time for each part of the story.
const BOUND: Duration = Duration::from_secs(15);

/// Runs the scene. Not every seed meets the right moments; those that do count `unknown epochs`.
pub fn unknown_epoch(seed: u64) -> Outcome {
    run(seed, false)
}

/// Like [`unknown_epoch`], but the server with the proposals restarts before it meets the other one.
pub fn unknown_epoch_after_restart(seed: u64) -> Outcome {
    run(seed, true)
}

fn run(seed: u64, restarts: bool) -> Outcome {
    play(with_init_limit(seed, 3, 50), |world| {
        world.run_for(Duration::from_secs(1));
        if let Some((dead, proposer)) = fail_three_times(world) {
            world.ctx.counts.did("unknown epochs");
            if restarts {
                kill(world, proposer);
                restart(world, proposer);
            }
            partition::mend_all(&mut world.ctx);
            if world.random.one_in(3) {
                let before = peer(world, proposer).map(Peer::last);
                step_until(world, BOUND, |it| {
                    peer(it, proposer).map(Peer::last) != before
                });
                (0..world.random.below(10)).for_each(|_| _ = world.step());
                world.servers[proposer].cut_power(&mut world.ctx);
            } else {
                await_service(world, &[dead], BOUND);
            }
        }
        world.end();
    })
}

/// Returns the first leader, which is dead, and the second one, which is cut off.
fn fail_three_times(world: &mut World) -> Option<(usize, usize)> {
    let has_unapplied =
        |world: &World, at| peer(world, at).is_some_and(|it| it.last() > it.committed());
    step_until(world, BOUND, |it| (0..3).all(|at| has_unapplied(it, at)))?;
    let first = leader(world)?;
    kill(world, first);

    step_until(world, BOUND, |it| leader(it).is_some())?;
    let second = leader(world)?;
    let third = 3 - first - second;
    let epoch = peer(world, second)?.epoch();
    // The third server gets no UPTODATE.
    partition::begin(
        &mut world.ctx,
        Block::around(second, 3),
        BOUND.as_micros() as u64,
    );
    world.run_for(Duration::from_millis(1500));
    let has_proposed = peer(world, second)?.last().epoch() == epoch;

    restart(world, first);
    step_until(world, BOUND, |it| {
        peer(it, third).is_some_and(|it| it.epochs().current > epoch)
    })?;
    kill(world, first);
    (has_proposed && has_unapplied(world, third)).then_some((first, second))
}

fn peer(world: &World, at: usize) -> Option<&Peer> {
    world.servers[at].node().map(Node::peer)
}
