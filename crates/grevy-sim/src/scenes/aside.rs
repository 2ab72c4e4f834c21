//! Scenes in which a leader's snapshot replaces a server's data. The server must keep a copy
//! unless the snapshot includes all its data.

use super::{options, restart};
use crate::builder::Builder;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::{SET_ASIDE, Server};
use crate::world::World;
use grevy_proto::{Epoch, Zxid};
use grevy_storage::{Dirs, Store};
use grevy_tree::Tree;
use std::time::Duration;

/// Index of the server that starts late.
pub(super) const LATE: usize = 2;
/// Counter at which the other ensemble's history ends. The history of this ensemble stays shorter.
const OTHER: u32 = 1 << 20;

/// A member starts with the data of another ensemble. It gets the data of its own ensemble, and
/// must keep a copy of the other data.
pub fn with_other_data(seed: u64, bug: Option<Bug>) -> Outcome {
    play(options(seed, bug), |world| {
        world.servers[LATE].stays_down = true;
        world.run_for(Duration::from_secs(3));
        let last = Zxid::new(Epoch(1), OTHER);
        fill(world, last);
        restart(world, LATE);
        world.run_for(Duration::from_secs(5));
        let server = &world.servers[LATE];
        if server.serves() && !copies(world, server).any(|copy| copy.last_zxid() == last) {
            let what = format!("s{LATE} has given up its data without a copy");
            return world.ctx.history.violate("P33", what);
        }
        world.end();
    })
}

/// A member comes back after a while, and gets a snapshot that includes all its data.
pub fn lagging(seed: u64) -> Outcome {
    let mut options = options(seed, None);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.always_snapshot = true;
    }
    play(options, |world| {
        world.run_for(Duration::from_secs(2));
        super::stop(world, LATE);
        world.run_for(Duration::from_secs(3));
        restart(world, LATE);
        world.run_for(Duration::from_secs(2));
        world.end();
    })
}

/// Puts another ensemble's history, which ends at `last`, on the late server's disk.
pub(super) fn fill(world: &mut World, last: Zxid) {
    let World { ctx, servers, .. } = world;
    let base = ctx.history.base;
    ctx.options.first_zxid = last.0;
    servers[LATE].prepare_disk(ctx);
    ctx.options.first_zxid = 0;
    ctx.history.base = base;
}

/// Returns the states in the server's valid copies.
pub(super) fn copies(world: &World, server: &Server) -> impl Iterator<Item = Tree> {
    (1..=3).filter_map(|folder: u8| {
        let mut tree = Builder::new(server.tree_config.clone());
        let opened = Store::open(
            server.disk.fork().shared(),
            Dirs::both(format!("{SET_ASIDE}/{folder}")),
            Server::open_options(&world.ctx.options),
            &mut tree,
        );
        opened.is_ok().then(|| tree.finish())
    })
}
