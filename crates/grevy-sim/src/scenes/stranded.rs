//! Clients are stranded at a learner that answers their pings, while its reports reach no leader. No session may end.

use super::removal::leader;
use super::{kill, options, restart};
use crate::checkers::punctual;
use crate::election;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::World;
use std::time::Duration;

const TICK: Duration = Duration::from_secs(2);
/// Length of the trouble, in µs.
const TROUBLE: u64 = 25_000_000;
/// Mean wait of the Java client before it tries the next server, in µs.
pub(super) const REST: u64 = 500_000;

/// Runs the scene with three voters and two observers. A follower `freezes`, or is cut off from all other servers.
pub fn stranded_clients(seed: u64, freezes: bool) -> Outcome {
    stranded_clients_with(seed, freezes, None)
}

/// Like [`stranded_clients`], with a planted bug.
pub fn stranded_clients_with(seed: u64, freezes: bool, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    (options.tick, options.timeout_ticks) = (TICK, 3 + seed % 6);
    options.clients = 10;
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.observers, ensemble.masters) = (2, true);
    }
    play(options, |world| {
        let Some(leader) = settle(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let follower = (leader + 1) % 3;
        // A frozen server's own clients must move by themselves, and may try that server again.
        let mut unheard = Vec::new();
        if freezes {
            let sessions = world.clients.iter().filter_map(|it| it.session());
            let id = world.servers[follower].id().0;
            unheard.extend(sessions.filter(|session| session >> 56 == id));
            world.servers[follower].pause(&mut world.ctx, TROUBLE);
        } else {
            let block = Block::around(follower, world.servers.len());
            partition::begin(&mut world.ctx, block, TROUBLE);
        }
        world.run_for(Duration::from_micros(TROUBLE));
        punctual::none_ends_early(&mut world.ctx, &unheard);
        world.end();
    })
}

/// Cuts a learner off, and then kills the leader. The learner misses the change, and goes on answering its clients.
/// The leader starts again if a quorum needs it, and in half of the other runs.
pub fn missed_change(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    (options.tick, options.timeout_ticks) = (TICK, 3 + seed % 5);
    options.clients = 10;
    let voters = [3, 5][seed as usize % 2];
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.voters, ensemble.observers) = (voters, 1);
        ensemble.sync_ticks = [5, 12, 30][seed as usize % 3];
    }
    play(options, |world| {
        let Some(leader) = settle(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        world.ctx.blocks.are_tight = true;
        let count = world.servers.len();
        // The shell keeps a connection with each voter, also with one that has started after the election.
        for voter in 0..voters {
            (voter + 1..count).for_each(|other| election::dial(&mut world.ctx, other, voter));
        }
        world.run_for(TICK);
        let learner = (leader + 1 + world.random.index(count - 1)) % count;
        partition::begin(&mut world.ctx, Block::around(learner, count), 2 * TROUBLE);
        let millis = world.random.between(1, 3000);
        world.run_for(Duration::from_millis(millis));
        kill(world, leader);
        if voters == 3 && learner < voters || world.random.one_in(2) {
            restart(world, leader);
        }
        world.run_for(Duration::from_micros(2 * TROUBLE));
        punctual::none_ends_early(&mut world.ctx, &[]);
        world.end();
    })
}

/// Runs until the clients only ping. Returns the leader.
fn settle(world: &mut World) -> Option<usize> {
    world.ctx.network.calm_down();
    world.run_for(TICK);
    for client in &mut world.clients {
        (client.quiet, client.longest_rest) = (true, REST);
    }
    // Sessions that clients have given up end before the trouble.
    let millis = world.random.between(20_000, 22_000);
    world.run_for(Duration::from_millis(millis));
    leader(world)
}
