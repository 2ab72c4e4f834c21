//! Many leaders follow each other, each with another bare quorum, and most fail before their first commit. The logs then end in
//! different epochs, and have transactions that their servers have not applied. The last bare quorum must serve.

use super::bare::{await_service, with_init_limit};
use super::turmoil::may_do_without;
use super::{kill, restart, shuffled, step_until, stop};
use crate::checkers::liveness;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::Server;
use crate::world::World;
use grevy_node::{Node, Peer};
use grevy_proto::Epoch;
use std::time::Duration;

/// Longest time until a bare quorum serves.
const BOUND: Duration = Duration::from_secs(40);
/// Longest wait for the moment at which a leader fails.
const REIGN: Duration = Duration::from_secs(8);
/// Duration of partitions that last until they are mended.
const LASTING: u64 = 3_600_000_000;

/// The moment at which a quorum breaks up.
#[derive(Debug, Clone, Copy)]
enum Moment {
    /// A server has promised the new epoch.
    Promised,
    /// So many servers have entered the new epoch.
    Entered(usize),
    /// The leader has proposed transactions that no other server has got.
    ProposedAlone,
    /// A follower has logged a transaction of the new epoch.
    Proposed,
    Committed,
}

/// Runs the scene with three or five voters.
pub fn short_reigns(seed: u64, bug: Option<Bug>) -> Outcome {
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    // Any wait for an `initLimit` of an hour shows.
    let mut options = with_init_limit(seed, voters, 18_000);
    (options.think, options.requests, options.bug) = (100_000, 10_000, bug);
    play(options, |world| {
        world.ctx.wires.redials = true;
        step_until(world, BOUND, |it| it.servers.iter().all(Server::serves));
        world.run_for(Duration::from_secs(1));
        (0..world.random.between(2, 9)).for_each(|_| reign(world));
        let away = change_quorum(world);
        await_service(world, &away, BOUND);
        world.heal();
        away.into_iter().for_each(|at| restart(world, at));
        liveness::await_recovery(world, BOUND);
        world.finish();
    })
}

/// Lets another bare quorum begin an epoch, and returns at a random moment of that.
pub(super) fn reign(world: &mut World) {
    let epoch = peers(world).map(|it| it.epochs().accepted).max();
    let here = world.servers.len() - change_quorum(world).len();
    let moments = [
        (Moment::Promised, 1),
        (Moment::Entered(1 + world.random.index(here)), 6),
        (Moment::ProposedAlone, 4),
        (Moment::Proposed, 2),
        (Moment::Committed, 1),
    ];
    let (moment, _) = moments[world.random.weighted(&moments.map(|(_, weight)| weight))];
    run_until(world, moment, epoch.unwrap_or_default());
}

/// Breaks all connections between servers, and lets another bare quorum meet. Returns the other servers.
fn change_quorum(world: &mut World) -> Vec<usize> {
    let count = world.servers.len();
    partition::reset_quorum_links(&mut world.ctx);
    partition::mend_all(&mut world.ctx);
    let (mut here, mut away) = (Vec::new(), Vec::new());
    for at in shuffled(world) {
        away.push(at);
        if !may_do_without(world, &away) {
            here.extend(away.pop());
        }
    }
    crate::trace!(world.ctx.trace, world.ctx.schedule.now(), "away: {away:?}");
    for &at in &away {
        match world.random.below(6) {
            0 => kill(world, at),
            1 => stop(world, at),
            _ => partition::begin(&mut world.ctx, Block::around(at, count), LASTING),
        }
    }
    for at in here {
        if world.random.one_in(6) {
            kill(world, at);
        }
        restart(world, at);
    }
    away
}

/// Runs until an epoch after `before` has reached the `moment`, and a few events further.
fn run_until(world: &mut World, moment: Moment, before: Epoch) {
    let leads = |peer: &Peer| peer.leads() && peer.epoch() > before;
    let has_logged = |peer: &Peer| peer.last().epoch() > before;
    let reached = step_until(world, REIGN, |it| match moment {
        Moment::Promised => peers(it).any(|peer| peer.epochs().accepted > before),
        Moment::Entered(count) => {
            let entered = peers(it).filter(|peer| peer.epochs().current > before);
            entered.count() >= count
        }
        Moment::ProposedAlone => peers(it).any(leads),
        Moment::Proposed => peers(it).any(|peer| has_logged(peer) && !peer.leads()),
        Moment::Committed => peers(it).any(|peer| peer.committed().epoch() > before),
    });
    if reached.is_some() {
        world.ctx.counts.did("short reigns");
    }
    let has_lead = |server: &Server| server.node().is_some_and(|node| leads(node.peer()));
    if let (Moment::ProposedAlone, Some(at)) = (moment, world.servers.iter().position(has_lead)) {
        let block = Block::around(at, world.servers.len());
        partition::begin(&mut world.ctx, block, LASTING);
        let millis = world.random.between(50, 600);
        world.run_for(Duration::from_millis(millis));
    }
    (0..world.random.below(6)).for_each(|_| _ = world.step());
}

fn peers(world: &World) -> impl Iterator<Item = &Peer> {
    let nodes = world.servers.iter().filter_map(Server::node);
    nodes.map(Node::peer)
}
