//! Scenes of servers that are restored from copies, which may lack what the originals acknowledged.

use super::growth::{await_service, end_without_third, leader};
use super::{options, restart, shuffled, stop};
use crate::ensemble::Ensemble;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::World;
use grevy_storage::testing::MemDisk;
use grevy_zab::{EnsembleMembers, Memberships};
use std::time::Duration;

const WHOLE: usize = 0;
const RESTORED: usize = 1;
const LAGGING: usize = 2;

/// The note beside the snapshots that says that transactions may be missing.
pub(super) const INCOMPLETE: &str = "/data/version-2/grevy.incomplete";

/// One server lags behind, then all stop and come back with a copy of what they had. None of them is
/// sure to have everything: they go on with the longest history.
pub fn all_restored(seed: u64) -> Outcome {
    play(options(seed, None), |world| {
        world.run_for(Duration::from_secs(2));
        stop(world, LAGGING);
        world.run_for(Duration::from_secs(2));
        let clients = world.clients.iter_mut();
        clients.for_each(|client| client.quiet = true);
        world.run_for(Duration::from_secs(1));
        for server in 0..3 {
            stop(world, server);
            world.servers[server].disk.put(INCOMPLETE, b"");
        }
        world.run_for(Duration::from_secs(1));
        (0..3).for_each(|server| restart(world, server));
        await_service(world, 0);
        let clients = world.clients.iter_mut();
        clients.for_each(|client| client.quiet = false);
        world.run_for(Duration::from_secs(2));
        world.end();
    })
}

/// The copy from which a server is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoredFrom {
    /// A copy that has been found incomplete before.
    Incomplete,
    /// A copy of each file, made some time ago while the server wrote. All files fit together.
    Running,
}

/// One server lags behind, the next is restored, and the third, which may have more than either, is
/// down: the two wait for it. With the bug, they do not.
pub fn restored_and_down(seed: u64, from: RestoredFrom, bug: Option<Bug>) -> Outcome {
    restore_beside_lagging(seed, bug, |world, copy| match from {
        RestoredFrom::Incomplete => {
            for server in [RESTORED, LAGGING] {
                world.servers[server].disk.put(INCOMPLETE, b"");
            }
        }
        RestoredFrom::Running => world.servers[RESTORED].disk = copy,
    })
}

/// Like [`restored_and_down`], from a backup that has only snapshots and logs.
pub fn backup_and_down(seed: u64, bug: Option<Bug>) -> Outcome {
    restore_beside_lagging(seed, bug, |world, copy| {
        for (path, _) in copy.files() {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if !name.starts_with("snapshot.") && !name.starts_with("log.") {
                copy.lose(&path);
            }
        }
        world.servers[RESTORED].disk = copy;
    })
}

/// A server that is a quorum by its weight is restored from an old copy, and starts first. It waits for
/// the others, which have all writes. With the bug, it leads.
pub fn heavy_server_restored(seed: u64, bug: Option<Bug>) -> Outcome {
    play(options(seed, bug), |world| {
        let lines: String = (0..3).map(|at| Ensemble::line(at, false) + "\n").collect();
        let text = format!("{lines}group.1=1:2:3\nweight.{}=3", RESTORED + 1);
        let members = EnsembleMembers::parse(&text).expect("a text of our own");
        world.ctx.history.membership = Some(members.clone());
        (0..3).for_each(|server| stop(world, server));
        for server in shuffled(world) {
            world.servers[server].members = Some(Memberships::new(members.clone()));
            restart(world, server);
        }
        await_service(world, RESTORED);
        world.run_for(Duration::from_secs(2));
        let copy = world.servers[RESTORED].disk.copied();
        world.run_for(Duration::from_secs(2));
        world.clients.iter_mut().for_each(|it| it.quiet = true);
        world.run_for(Duration::from_secs(2));
        (0..3).for_each(|server| stop(world, server));
        world.servers[RESTORED].disk = copy;
        restart(world, RESTORED);
        world.run_for(Duration::from_secs(6));
        if leader(world).is_some() {
            let what = "a server that may lack something goes on alone".into();
            return world.ctx.history.violate("P30", what);
        }
        world.clients.iter_mut().for_each(|it| it.quiet = false);
        world.end();
    })
}

/// Copies a disk, lets two servers go on, and stops these. `restore` gets the copy, and then the whole server stays down.
fn restore_beside_lagging(
    seed: u64,
    bug: Option<Bug>,
    restore: impl FnOnce(&mut World, MemDisk),
) -> Outcome {
    play(options(seed, bug), |world| {
        world.run_for(Duration::from_secs(2));
        stop(world, LAGGING);
        let copy = world.servers[RESTORED].disk.copied();
        world.run_for(Duration::from_secs(2));
        stop(world, WHOLE);
        stop(world, RESTORED);
        restore(world, copy);
        end_without_third(world, [RESTORED, LAGGING]);
    })
}
