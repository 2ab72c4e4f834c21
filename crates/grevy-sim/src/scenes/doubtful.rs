//! Two followers commit transactions that their leader's disk never gets. One of them comes back without its epoch files, and so
//! reports zxid 0. The other one leads next, and has not applied these transactions. Its snapshot must not replace their second copy.

use super::bare::{await_service, with_init_limit};
use super::removal::leader;
use super::{kill, restart, step_until, stop};
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::{Server, Threads};
use crate::world::World;
use std::time::Duration;

/// Longest time for each part of the story.
const BOUND: Duration = Duration::from_secs(30);

/// Runs the scene. Not every seed meets the right moment; those that do count `doubtful voters`.
pub fn doubtful_voter(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut options = with_init_limit(seed, 3, 50);
    (options.requests, options.bug) = (2000, bug);
    if let Some(ensemble) = &mut options.ensemble {
        // A learner keeps the transactions behind a snapshot anyway, as long as its memory has them all.
        ensemble.commit_log = 1;
    }
    play(options, |world| {
        world.run_for(Duration::from_secs(2));
        if let Some([first, next, doubtful]) = commit_without_leader(world) {
            world.ctx.counts.did("doubtful voters");
            stop(world, first);
            world.servers[first].starved = None;
            partition::reset_quorum_links(&mut world.ctx);
            kill(world, doubtful);
            lose_epochs(&mut world.servers[doubtful]);
            // The doubtful server votes only while all voters look for a leader. Without the block, the two others would be quicker.
            let block = Block {
                quorum: [(first, next), (next, first)].into(),
                election: [(next, first)].into(),
                ..Block::default()
            };
            let micros = world.random.between(10_000, 10_000_000);
            partition::begin(&mut world.ctx, block, micros);
            [first, doubtful]
                .into_iter()
                .for_each(|at| restart(world, at));
            await_service(world, &[], BOUND);
        }
        world.end();
    })
}

/// Stops the leader's disk, and runs until a follower lags behind a commit that only the followers have logged. Returns
/// the leader, that follower and the other one.
fn commit_without_leader(world: &mut World) -> Option<[usize; 3]> {
    let first = leader(world)?;
    let step = 1 + world.random.index(2);
    let roles = [first, (first + step) % 3, (first + 2 * step) % 3];
    let until = world.ctx.schedule.now() + BOUND;
    world.servers[first].starved = Some((Threads::Storage, until));
    let has_come = |world: &World| {
        let committed = |at: usize| world.servers[at].node().map(|it| it.peer().committed().0);
        let durable = world.ctx.history.ledger.servers[first].durable;
        committed(first) > committed(roles[1]).max(Some(durable))
    };
    step_until(world, BOUND, has_come).map(|()| roles)
}

fn lose_epochs(server: &mut Server) {
    let is_epoch = |path: &std::path::PathBuf| path.to_string_lossy().ends_with("Epoch");
    let files = server.disk.files().into_iter().map(|(path, _)| path);
    for path in files.filter(is_epoch) {
        server.disk.lose(&path);
        server.mark_rotten("file missing", path);
    }
}
