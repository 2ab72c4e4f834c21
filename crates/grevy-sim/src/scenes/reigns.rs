//! Many leaders follow each other, each with another bare quorum, and most fail before their first commit. The logs then end in
//! different epochs, and have transactions that their servers have not applied. The last bare quorum must serve.

use super::bare::{await_service, dial_again, with_init_limit};
use super::turmoil::may_do_without;
use super::{kill, restart, shuffled, step_until, stop};
use crate::checkers::liveness;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::Server;
use crate::workload::reconfigure;
use crate::world::World;
use grevy_node::{Node, Peer};
use grevy_proto::{Epoch, Zxid};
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
    /// A server cuts its log, or installs a snapshot.
    Rewriting,
    /// This number of servers has entered the new epoch.
    Entered(usize),
    /// The leader has proposed transactions that no other server has got.
    ProposedAlone,
    /// A follower has logged a transaction of the new epoch.
    Proposed,
    Committed,
    /// This number of servers has logged a reconfiguration of the new epoch.
    ChangeProposed(usize),
    /// This number of servers has put the reconfiguration in force.
    ChangeInForce(usize),
}

impl Moment {
    /// Whether an epoch after `before` has got so far.
    fn has_come(self, world: &World, before: Epoch) -> bool {
        let is_new = |zxid: Zxid| zxid.epoch() > before && zxid.counter() > 0;
        let has_got_there = |peer: &&Peer| match self {
            Self::Promised => peer.epochs().accepted > before,
            Self::Rewriting => peer.is_rewriting(),
            Self::Entered(_) => peer.epochs().current > before,
            Self::ProposedAlone => leads(peer, before),
            Self::Proposed => is_new(peer.last()) && !peer.leads(),
            Self::Committed => is_new(peer.committed()),
            Self::ChangeProposed(_) => is_new(Zxid(peer.members().last_seen().version)),
            Self::ChangeInForce(_) => is_new(Zxid(peer.members().committed().version)),
        };
        let least = match self {
            Self::Entered(count) | Self::ChangeProposed(count) | Self::ChangeInForce(count) => {
                count
            }
            _ => 1,
        };
        peers(world).filter(has_got_there).count() >= least
    }
}

/// Runs the scene with three or five voters. Half of the ensembles have had no leader before.
pub fn short_reigns(seed: u64, bug: Option<Bug>) -> Outcome {
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    // Any wait for an `initLimit` of an hour shows.
    let mut options = with_init_limit(seed, voters, 18_000);
    (options.requests, options.bug) = (10_000, bug);
    // Slow clients leave a history blank for several epochs.
    options.think = [20_000, 100_000, 100_000, 400_000, 1_000_000][seed as usize % 5];
    play(options, |world| {
        world.ctx.wires.redials = true;
        if world.random.one_in(2) {
            step_until(world, BOUND, |it| it.servers.iter().all(Server::serves));
            world.run_for(Duration::from_secs(1));
        }
        (0..world.random.between(2, 9)).for_each(|_| reign(world));
        let away = change_quorum(world);
        await_service(world, &away, BOUND);
        world.heal();
        away.iter().for_each(|at| restart(world, *at));
        dial_again(world, &away);
        liveness::await_recovery(world, BOUND);
        world.finish();
    })
}

/// Lets another bare quorum begin an epoch, and returns at a random moment of that.
pub(super) fn reign(world: &mut World) {
    let epoch = peers(world).map(|it| it.epochs().accepted).max();
    let here = world.servers.len() - change_quorum(world).len();
    let some = 1 + world.random.index(here);
    let changes = u64::from(
        world
            .ctx
            .options
            .ensemble
            .as_ref()
            .is_some_and(|it| it.changes),
    );
    let moments = [
        (Moment::Promised, 1),
        (Moment::Rewriting, 2),
        (Moment::Entered(some), 6),
        (Moment::ProposedAlone, 4),
        (Moment::Proposed, 2),
        (Moment::Committed, 1),
        (Moment::ChangeProposed(some), 8 * changes),
        (Moment::ChangeInForce(some), 5 * changes),
    ];
    let (moment, _) = moments[world.random.weighted(&moments.map(|(_, weight)| weight))];
    run_until(world, moment, epoch.unwrap_or_default());
}

/// Lets another bare quorum meet. Returns the other servers.
fn change_quorum(world: &mut World) -> Vec<usize> {
    let count = world.servers.len();
    // Packets that a partition has held back arrive on the connections that stay.
    if !world.random.one_in(4) {
        partition::reset_quorum_links(&mut world.ctx);
    }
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
            2 if world.servers[at].is_up() => {
                let micros = world.random.between(100_000, 3_000_000);
                world.servers[at].pause(&mut world.ctx, micros);
                partition::begin(&mut world.ctx, Block::around(at, count), LASTING);
            }
            _ => partition::begin(&mut world.ctx, Block::around(at, count), LASTING),
        }
    }
    for at in here {
        match world.random.below(12) {
            0 => kill(world, at),
            1 => stop(world, at),
            _ => {}
        }
        restart(world, at);
    }
    away
}

/// Runs until an epoch after `before` has reached the `moment`, and a few events further.
fn run_until(world: &mut World, moment: Moment, before: Epoch) {
    let end = world.ctx.schedule.now() + REIGN;
    while world.ctx.schedule.now() < end {
        if matches!(moment, Moment::ChangeProposed(_) | Moment::ChangeInForce(_)) {
            let change = reconfigure(&mut world.random, &world.ctx.options);
            if let Some(operator) = world.clients.last_mut() {
                operator.order(&mut world.ctx, change);
            }
        }
        if step_until(world, REIGN / 100, |it| moment.has_come(it, before)).is_some() {
            world.ctx.counts.did("short reigns");
            break;
        }
        // No server may need a snapshot or a truncation.
        if matches!(moment, Moment::Rewriting) && Moment::Committed.has_come(world, before) {
            break;
        }
    }
    let has_lead = |server: &Server| server.node().is_some_and(|it| leads(it.peer(), before));
    if let (Moment::ProposedAlone, Some(at)) = (moment, world.servers.iter().position(has_lead)) {
        let block = Block::around(at, world.servers.len());
        partition::begin(&mut world.ctx, block, LASTING);
        let millis = world.random.between(50, 600);
        world.run_for(Duration::from_millis(millis));
    }
    (0..world.random.below(6)).for_each(|_| _ = world.step());
}

fn leads(peer: &Peer, before: Epoch) -> bool {
    peer.leads() && peer.epoch() > before
}

fn peers(world: &World) -> impl Iterator<Item = &Peer> {
    let nodes = world.servers.iter().filter_map(Server::node);
    nodes.map(Node::peer)
}
