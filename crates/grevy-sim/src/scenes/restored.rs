//! Scenes of servers that are restored from copies, which may lack what the originals acknowledged.

use super::growth::{await_service, end_without_third};
use super::{options, restart, stop};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use std::time::Duration;

/// The note beside the snapshots that says that transactions may be missing.
const INCOMPLETE: &str = "/data/version-2/grevy.incomplete";

/// One server lags behind, then all stop and come back with a copy of what they had. None of them is
/// sure to have everything: they go on with the longest history.
pub fn all_restored(seed: u64) -> Outcome {
    play(options(seed, None), |world| {
        let lagging = 2;
        world.run_for(Duration::from_secs(2));
        stop(world, lagging);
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
    play(options(seed, bug), |world| {
        let (whole, restored, lagging) = (0, 1, 2);
        world.run_for(Duration::from_secs(2));
        stop(world, lagging);
        let copy = world.servers[restored].disk.copied();
        world.run_for(Duration::from_secs(2));
        stop(world, whole);
        stop(world, restored);
        match from {
            RestoredFrom::Incomplete => {
                for server in [restored, lagging] {
                    world.servers[server].disk.put(INCOMPLETE, b"");
                }
            }
            RestoredFrom::Running => world.servers[restored].disk = copy,
        }
        end_without_third(world, [restored, lagging]);
    })
}
