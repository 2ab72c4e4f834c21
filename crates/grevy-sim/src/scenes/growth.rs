//! Scenes of empty servers. A server that ran alone becomes one of three, with the servers started
//! in every order, or members of an ensemble lose their disks.

use super::{options, restart, step_until, stop};
use crate::options::Options;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::{Event, World};
use grevy_node::Time;
use std::time::Duration;

/// Longest time until there must be a leader.
const PATIENCE: Duration = Duration::from_secs(20);

/// Order in which the servers start. Only the first server has data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The new servers form an ensemble, then the old one starts.
    NewFirst,
    /// The old server starts, then the new ones.
    OldFirst,
    /// All servers start together.
    Together,
    /// One new server starts long after the others.
    OneLate,
}

impl Order {
    /// All orders.
    pub const ALL: [Self; 4] = [
        Self::NewFirst,
        Self::OldFirst,
        Self::Together,
        Self::OneLate,
    ];
}

pub(super) fn growing(seed: u64) -> Options {
    let mut options = options(seed, None);
    options.first_zxid = 40;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.grows = true;
        ensemble.reconfig = seed.is_multiple_of(2);
    }
    options
}

/// A server with data becomes one of three, and the other two are new. The ensemble must have the
/// server's data and accept writes.
pub fn one_becomes_three(seed: u64, order: Order) -> Outcome {
    play(growing(seed), |world| {
        // Clients start once there are data. Before that they could only get a session.
        let clients = std::mem::take(&mut world.clients);
        let (old, late) = (0, 2);
        let comes_later = match order {
            Order::NewFirst => vec![old],
            Order::OldFirst => vec![1, 2],
            Order::Together => vec![],
            Order::OneLate => vec![late],
        };
        for server in &comes_later {
            world.servers[*server].stays_down = true;
        }
        world.run_for(Duration::from_secs(3));
        if order == Order::NewFirst && leader(world).is_none() {
            return world
                .ctx
                .history
                .violate("L1", "the new servers have no leader".into());
        }
        if order != Order::OneLate {
            comes_later
                .iter()
                .for_each(|server| restart(world, *server));
        }
        await_service(world, old);
        world.clients = clients;
        wake_clients(world);
        world.run_for(Duration::from_secs(3));
        if order == Order::OneLate {
            restart(world, late);
            world.run_for(Duration::from_secs(2));
        }
        world.end();
    })
}

/// Stops all three servers, and starts two of them with empty disks. The third has all that is
/// left, and the ensemble must go on with its data. If the third `comes_late`, the two have begun anew
/// before.
pub fn two_emptied(seed: u64, comes_late: bool) -> Outcome {
    play(options(seed, None), |world| {
        world.run_for(Duration::from_secs(3));
        // Wait until the leader, which keeps its disk, has all acknowledged writes.
        let whole = leader(world).unwrap_or(0);
        world
            .clients
            .iter_mut()
            .for_each(|client| client.quiet = true);
        world.run_for(Duration::from_secs(2));
        for server in 0..3 {
            stop(world, server);
            if server != whole {
                world.servers[server].empty_disk(&mut world.ctx);
            }
        }
        world.run_for(Duration::from_secs(1));
        // Their clients would be told that their sessions have ended.
        let clients = std::mem::take(&mut world.clients);
        let (late, first): (Vec<usize>, _) = (0..3).partition(|s| comes_late && *s == whole);
        world.ctx.history.ledger.may_begin_anew = comes_late;
        first.iter().for_each(|server| restart(world, *server));
        if comes_late {
            world.run_for(Duration::from_secs(2));
            if leader(world).is_none() {
                let what = "the emptied servers have no leader".into();
                return world.ctx.history.violate("L1", what);
            }
        }
        world.ctx.history.ledger.may_begin_anew = false;
        late.iter().for_each(|server| restart(world, *server));
        await_service(world, whole);
        world.clients = clients;
        wake_clients(world);
        world
            .clients
            .iter_mut()
            .for_each(|client| client.quiet = false);
        world.run_for(Duration::from_secs(2));
        world.end();
    })
}

/// One server lags, a second comes back with an empty disk, and the third is down. Only the last
/// two had the newest writes, so the first two must wait for the third. With the planted bug, they
/// do not.
pub fn emptied_and_down(seed: u64, bug: Option<Bug>) -> Outcome {
    play(options(seed, bug), |world| {
        let (whole, emptied, lagging) = (0, 1, 2);
        world.run_for(Duration::from_secs(2));
        stop(world, lagging);
        world.run_for(Duration::from_secs(2));
        end_with_lost_disk(world, [whole, emptied, lagging]);
    })
}

/// A server that ran alone crashes as soon as a new one has its data, and the two new ones go on. Then one of
/// these loses its disk, and the other stops. The old server must not pass for the only voter.
pub fn emptied_after_growth(seed: u64, bug: Option<Bug>) -> Outcome {
    let options = Options {
        bug,
        ..growing(seed)
    };
    play(options, |world| {
        let (old, whole, emptied) = (0, 1, 2);
        let clients = std::mem::take(&mut world.clients);
        let has_entered = |world: &World| {
            let new = &world.ctx.history.ledger.servers[whole..];
            new.iter().any(|it| it.current > 0 && it.durable > 0)
        };
        step_until(world, PATIENCE, has_entered);
        stop(world, old);
        // A new server that has promised nothing yet waits for the old one.
        if step_until(world, PATIENCE, |world| leader(world).is_some()).is_none() {
            restart(world, old);
            return await_service(world, old);
        }
        world.clients = clients;
        wake_clients(world);
        world.run_for(Duration::from_secs(2));
        end_with_lost_disk(world, [whole, emptied, old]);
    })
}

/// Leaves only an emptied server and a lagging one, which must wait for the whole one. Then ends the run.
fn end_with_lost_disk(world: &mut World, [whole, emptied, lagging]: [usize; 3]) {
    stop(world, whole);
    stop(world, emptied);
    world.servers[emptied].empty_disk(&mut world.ctx);
    end_without_third(world, [emptied, lagging]);
}

/// Starts two servers that may lack something, and checks that they elect nobody. Then ends the run.
pub(super) fn end_without_third(world: &mut World, servers: [usize; 2]) {
    for server in servers {
        restart(world, server);
    }
    world.run_for(Duration::from_secs(6));
    if leader(world).is_some() && world.ctx.history.violations.is_empty() {
        let what = "two servers that may lack something go on without the third".into();
        return world.ctx.history.violate("P30", what);
    }
    world.end();
}

pub(super) fn wake_clients(world: &mut World) {
    for number in 0..world.clients.len() {
        let at = world.ctx.schedule.now();
        world.ctx.schedule.at(at, Event::Wake(number));
    }
}

pub(super) fn leader(world: &World) -> Option<usize> {
    let mut servers = world.servers.iter();
    servers.position(|server| server.serves() && server.node().is_some_and(|n| n.peer().leads()))
}

/// Waits until the server with the data serves.
pub(super) fn await_service(world: &mut World, server: usize) {
    let end: Time = world.ctx.schedule.now() + PATIENCE;
    let waits = |world: &World| {
        let is_well = world.ctx.history.violations.is_empty();
        !world.servers[server].serves() && is_well
    };
    while waits(world) && world.ctx.schedule.now() < end {
        world.run_for(Duration::from_millis(50));
    }
    if waits(world) {
        let what = format!("s{server} does not serve, although it has all data");
        world.ctx.history.violate("L1", what);
    }
}
