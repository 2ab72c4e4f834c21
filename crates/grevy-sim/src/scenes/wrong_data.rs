//! Scenes in which faulty memory changes a znode at one server. The digests show the difference, and
//! a leader's snapshot replaces the data of each learner that differs. No client reads the znode.

use super::aside::copies;
use super::growth::{leader, wake_clients};
use super::passing::{create, order_until};
use super::turmoil::shake;
use super::{options, stop};
use crate::checkers::liveness;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::{SPOILED, Server, is_spoiled};
use crate::world::World;
use grevy_tree::Tree;
use std::time::Duration;

/// The parent of the znodes that clients create after the faults.
const LATER: &str = "/later";

/// The server whose memory fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spoiled {
    /// A follower or an observer. The leader's data must replace the wrong data.
    Learner,
    /// The leader. Its followers must elect another one, and their data must replace the wrong data.
    Leader,
    /// The leader of a bare quorum. The wrong data may win, but a copy of the right data must be left.
    NeededLeader,
    /// Any server, amid kills, pauses and partitions. The wrong data may win, too.
    AmidFaults,
}

impl Spoiled {
    /// All cases.
    pub const ALL: [Self; 4] = [
        Self::Learner,
        Self::Leader,
        Self::NeededLeader,
        Self::AmidFaults,
    ];
}

/// Runs the scene with three or five voters, and sometimes an observer. Clients write all the time.
pub fn wrong_data(seed: u64, spoiled: Spoiled, bug: Option<Bug>) -> Outcome {
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut options = options(seed, bug);
    (options.digest, options.speaks_keeper, options.requests) = (true, false, 10_000);
    if seed.is_multiple_of(5) {
        // Further writes are under way when the learners meet the first wrong digest.
        (options.think, options.sync_time) = (10_000, 5_000);
    }
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.voters, ensemble.observers) = (voters, usize::from(seed % 4 > 1));
        ensemble.masters = seed % 4 > 2;
    }
    play(options, |world| {
        // Random requests may forbid new children of the root.
        world.clients.iter_mut().for_each(|it| it.quiet = true);
        for path in [SPOILED, LATER] {
            write_everywhere(world, |_| path.to_owned());
        }
        world.clients.iter_mut().for_each(|it| it.quiet = false);
        wake_clients(world);
        world.run_for(Duration::from_secs(1));
        let Some(leader) = leader(world) else {
            return world.ctx.history.violate("L1", "no leader".into());
        };
        let count = world.servers.len();
        let at = match spoiled {
            Spoiled::Learner => (leader + 1 + world.random.index(count - 1)) % count,
            Spoiled::AmidFaults if world.random.one_in(2) => world.random.index(count),
            _ => leader,
        };
        if spoiled == Spoiled::NeededLeader {
            (1..=voters / 2).for_each(|next| stop(world, (leader + next) % voters));
        }
        world.servers[at].spoil(&mut world.ctx);
        if spoiled == Spoiled::AmidFaults {
            shake(world);
        }
        world.run_for(Duration::from_secs(5));
        world.heal();
        liveness::await_recovery(world, world.patience());
        // Only a transaction shows a difference, and a repair can bring another leader.
        for round in 0..3 {
            write_everywhere(world, |client| format!("{LATER}/{round}-{client}"));
        }
        judge(world, spoiled);
        liveness::await_recovery(world, world.patience());
        world.finish();
    })
}

/// Has the clients create znodes, and waits until all servers have these.
fn write_everywhere(world: &mut World, path: impl Fn(usize) -> String) {
    let is_written = order_until(world, true, path, |path| create(&path, 0));
    if !is_written && world.ctx.history.violations.is_empty() {
        let what = "a write does not reach all servers".into();
        world.ctx.history.violate("L2", what);
    }
}

fn judge(world: &mut World, spoiled: Spoiled) {
    let trees = world.servers.iter().filter_map(Server::tree);
    let wrong = trees.filter(|tree| is_spoiled(tree)).count();
    if wrong == 0 || !world.ctx.history.violations.is_empty() {
        return;
    }
    if wrong < world.servers.len() || matches!(spoiled, Spoiled::Learner | Spoiled::Leader) {
        let what = format!("{wrong} servers go on with wrong data");
        return world.ctx.history.violate("P29", what);
    }
    world.ctx.counts.did("wins of wrong data");
    let is_right = |copy: Tree| copy.get(SPOILED).is_some() && !is_spoiled(&copy);
    let has_right_copy = |server: &Server| copies(world, server).any(is_right);
    if !world.servers.iter().any(has_right_copy) {
        let what = "wrong data has replaced the right data, and no server has a copy".into();
        world.ctx.history.violate("P33", what);
    }
}
