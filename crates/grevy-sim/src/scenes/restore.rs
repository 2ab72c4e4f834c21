//! Scenes of an ensemble that goes back to a backup while clients write.

use super::growth::leader;
use super::turmoil::shake;
use super::{options, step_until};
use crate::options::Options;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::World;
use grevy_tree::Tree;
use std::time::Duration;

/// The party that fails while a backup is being restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failing {
    /// Nobody.
    None,
    /// The leader.
    Leader,
    /// A follower.
    Follower,
    /// All servers at once.
    All,
}

impl Failing {
    /// All cases.
    pub const ALL: [Self; 4] = [Self::None, Self::Leader, Self::Follower, Self::All];
}

/// Restores a backup that is some seconds old. The failing servers lose their power `after` so many
/// µs from the moment when the restore is proposed, or before, if that is negative.
pub fn restored_while_running(
    seed: u64,
    failing: Failing,
    after: i64,
    bug: Option<Bug>,
) -> Outcome {
    let mut options = options(seed, bug);
    options.think = 20_000;
    options.requests = 1_000;
    play(options, |world| {
        world.run_for(Duration::from_secs(2));
        let backup = back_up(world);
        world.run_for(Duration::from_secs(2));
        let Some((backup, leader)) = backup.zip(leader(world)) else {
            let what = "there is no leader, although nothing has failed".into();
            return world.ctx.history.violate("L1", what);
        };
        let World { ctx, servers, .. } = world;
        let restoring = match bug {
            Some(Bug::RestoresAlone) => (leader + 1) % servers.len(),
            _ => leader,
        };
        servers[restoring].begin_restore(ctx, backup);
        let failed = match failing {
            Failing::None => vec![],
            Failing::Leader => vec![leader],
            Failing::Follower => vec![(leader + 1) % servers.len()],
            Failing::All => (0..servers.len()).collect(),
        };
        let mut steps = after;
        loop {
            let World { ctx, servers, .. } = &mut *world;
            if !servers[leader].go_on_restoring(ctx) {
                break;
            }
            steps += 1;
            if steps == 0 {
                fail(world, &failed);
            }
            world.run_for(Duration::from_millis(5));
        }
        if let Ok(after) = u64::try_from(after) {
            world.run_for(Duration::from_micros(after));
            fail(world, &failed);
        }
        world.run_for(Duration::from_secs(2));
        world.end();
    })
}

/// Restores several backups in any kind of ensemble. Faults come during the comparison and right after the proposal.
pub fn restored_amid_faults(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    (options.think, options.requests) = (100_000, u64::MAX);
    options.ensemble = Options::ensemble(seed).ensemble;
    play(options, |world| {
        for _ in 0..5 {
            world.run_for(Duration::from_secs(1));
            let backup = back_up(world);
            world.run_for(Duration::from_secs(1));
            shake(world);
            step_until(world, Duration::from_secs(10), |it| leader(it).is_some());
            let Some((backup, leader)) = backup.zip(leader(world)) else {
                continue;
            };
            world.servers[leader].begin_restore(&world.ctx, backup);
            while world.servers[leader].go_on_restoring(&mut world.ctx) {
                world.run_for(Duration::from_millis(20));
                if world.random.one_in(10) {
                    shake(world);
                }
            }
            shake(world);
        }
        world.end();
    })
}

fn back_up(world: &mut World) -> Option<Tree> {
    (0..100).find_map(|_| {
        world.run_for(Duration::from_millis(10));
        world.servers[0].back_up()
    })
}

fn fail(world: &mut World, servers: &[usize]) {
    for server in servers {
        world.servers[*server].cut_power(&mut world.ctx);
    }
}
