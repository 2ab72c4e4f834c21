//! A leader is cut off with its observers, and has not noticed that the other voters elected another
//! one. Clients that ask for linearizable reads must not see its old state.

use super::growth::wake_clients;
use super::removal::leader;
use super::{options, restart, stop};
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::World;
use std::time::Duration;

/// `syncLimit`: a leader may lead without a quorum for so many ticks.
const SYNC_TICKS: u32 = 3;
const TICK: Duration = Duration::from_secs(1);

/// Runs the scene. `asks_nobody`: leaders answer syncs as ZooKeeper's do. Only the search without
/// zxids judges the answers.
pub fn leader_cut_off(seed: u64, asks_nobody: bool, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    options.tick = TICK;
    options.timeout_ticks = 20;
    options.clients = 10;
    options.think = 30_000;
    options.depth = 1;
    options.requests = 4_000;
    options.only_registers = true;
    options.believes_zxids = false;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.observers = 2;
        ensemble.sync_ticks = SYNC_TICKS;
        ensemble.linearizable_port = true;
        ensemble.asks_nobody = asks_nobody;
    }
    play(options, |world| {
        world.ctx.network.calm_down();
        world.run_for(Duration::from_secs(2));
        let Some(leader) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        be_quiet(world, true);
        world.run_for(TICK);
        partition::begin(&mut world.ctx, around(leader), 10_000_000);
        // After a power cut, the others elect at once. The old leader goes on until `syncLimit` is over.
        for voter in (0..3).filter(|voter| *voter != leader) {
            stop(world, voter);
            restart(world, voter);
        }
        world.run_for(TICK / 2);
        // A write at the old leader would hold up all syncs there, so writers on that side begin later.
        for client in &mut world.clients {
            let home = client.session().map(|session| (session >> 56) as usize - 1);
            client.favourite = home.filter(|home| *home < 3 && *home != leader);
            if client.favourite.is_some() {
                client.drop_link(&mut world.ctx, true);
            }
            client.quiet =
                client.favourite.is_none() && !client.is_at_linearizable_port(&world.ctx);
        }
        wake_clients(world);
        world.run_for(TICK);
        be_quiet(world, false);
        world.run_for(TICK * SYNC_TICKS);
        be_quiet(world, true);
        world.run_for(Duration::from_secs(6));
        world.end();
    })
}

fn be_quiet(world: &mut World, quiet: bool) {
    world.clients.iter_mut().for_each(|c| c.quiet = quiet);
}

/// Cuts off the leader and the observers from the other voters. Clients reach all servers.
fn around(leader: usize) -> Block {
    let mut block = Block::default();
    for voter in (0..3).filter(|voter| *voter != leader) {
        for server in [leader, 3, 4] {
            for way in [(voter, server), (server, voter)] {
                block.quorum.insert(way);
                block.election.insert(way);
            }
        }
    }
    block
}
