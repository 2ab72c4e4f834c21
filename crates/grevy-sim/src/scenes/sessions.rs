//! Scenes in which servers cannot hear live clients for longer than a session's timeout. No session
//! of a live client may expire, and that of a dead client must.

use super::options;
use super::removal::leader;
use crate::checkers::punctual;
use crate::net::End;
use crate::operation::Operation;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::Threads;
use crate::world::{Route, World};
use std::time::Duration;

/// Why servers cannot hear clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deafness {
    /// The leader pauses, but not long enough to be replaced.
    FrozenLeader,
    /// The threads that serve clients get no processor, on all servers.
    StarvedWorkers,
    /// A follower serves its clients, but does not report them to the leader.
    SlowLearner,
    /// The leader's packets take longer than twice the timeout to reach the followers.
    NarrowLinks,
    /// The followers' disks hang behind a write, and clients wait there to resume their sessions.
    HangingDisks,
    /// All clients lose their connections, and come back to a server whose workers get no processor.
    UnreadHandshakes,
    /// A follower acknowledges a stream of writes, but its reports take longer than twice the timeout. The leader's timer waits for the node.
    BusyLearner,
}

/// Session timeout in ticks, 2 s in all. Clients leave a silent connection after two thirds of
/// that, and send something at least every 750 ms.
const TIMEOUT_TICKS: u64 = 10;
/// Longer than a session's timeout.
const DEAF: Duration = Duration::from_millis(2400);
/// Longer than a timeout and a tick, but shorter than a client waits for the answer to its handshake.
const HANGING: Duration = Duration::from_millis(2800);

/// Runs the scene, with one client that falls silent.
pub fn deaf_servers(seed: u64, deafness: Deafness, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    options.timeout_ticks = TIMEOUT_TICKS;
    options.is_loaded |= deafness == Deafness::BusyLearner;
    if let Some(ensemble) = &mut options.ensemble {
        // A leader that hears no quorum ends no session anyway, so some runs have only one voter.
        (ensemble.voters, ensemble.observers) = match (deafness, seed % 2) {
            (Deafness::FrozenLeader, 0) => (1, 0),
            (Deafness::NarrowLinks, 0) => (1, 2),
            (Deafness::UnreadHandshakes, _) => (3, 1),
            _ => (3, 0),
        };
        ensemble.masters = deafness == Deafness::UnreadHandshakes && seed.is_multiple_of(3);
        ensemble.sync_ticks = match deafness {
            Deafness::NarrowLinks | Deafness::BusyLearner => 40,
            _ => 20,
        };
    }
    play(options, |world| {
        // A packet that is a whole timeout late would end a session, whatever servers do.
        world.ctx.network.calm_down();
        world.run_for(Duration::from_secs(2));
        // Clients that wait for a write would leave a server that cannot commit it.
        world.clients.iter_mut().for_each(|c| c.quiet = true);
        world.run_for(Duration::from_secs(1));
        let Some(leader) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let dead = world.clients[0].session();
        world.clients[0].fall_silent();
        let until = world.ctx.schedule.now() + DEAF;
        match deafness {
            Deafness::FrozenLeader => {
                world.servers[leader].pause(&mut world.ctx, DEAF.as_micros() as u64);
            }
            Deafness::StarvedWorkers => {
                for server in &mut world.servers {
                    server.starved = Some((Threads::Workers, until));
                }
            }
            Deafness::SlowLearner => {
                let busiest = busiest_follower(world, leader);
                world.servers[busiest].starved = Some((Threads::Peers, until));
            }
            Deafness::BusyLearner => write_beside_late_reports(world, leader),
            Deafness::HangingDisks => resume_behind_hanging_disks(world, leader),
            Deafness::UnreadHandshakes => resume_at_starved_server(world, seed as usize % 4),
            Deafness::NarrowLinks => {
                for (link, route) in &world.ctx.routes {
                    if matches!(route, Route::Servers { .. }) {
                        world
                            .ctx
                            .network
                            .narrow(*link, End::Client, until + 2 * DEAF);
                    }
                }
                let before = world.ctx.counts.of("connections accepted");
                world.run_for(2 * DEAF);
                // A learner that takes itself for cut off saves the sessions, but sends their clients away.
                if world.ctx.counts.of("connections accepted") > before {
                    world
                        .ctx
                        .history
                        .violate("L2", "a live client has lost its connection".into());
                }
            }
        }
        world.run_for(DEAF + Duration::from_secs(4));
        punctual::none_ends_early(&mut world.ctx, &[]);
        punctual::ends_on_time(&mut world.ctx, dead.unwrap_or_default(), 2 * DEAF);
        world.end();
    })
}

/// Returns the follower with the most clients.
fn busiest_follower(world: &World, leader: usize) -> usize {
    let followers = world.servers.iter().filter(|s| s.index != leader);
    let busiest = followers.max_by_key(|server| server.sizes().1);
    busiest.map_or(leader, |server| server.index)
}

/// Holds up a follower's reports, while the second client keeps writing.
fn write_beside_late_reports(world: &mut World, leader: usize) {
    let until = world.ctx.schedule.now() + 2 * DEAF;
    world.servers[leader].late_reporter = Some((busiest_follower(world, leader), until));
    while world.ctx.schedule.now() < until {
        let path = "/missing".to_owned();
        world.clients[1].order(&mut world.ctx, Operation::Delete { path, version: -1 });
        world.run_for(Duration::from_millis(10));
    }
}

/// Stops the followers' disks behind a write of the second client. All later clients then move to a follower.
fn resume_behind_hanging_disks(world: &mut World, leader: usize) {
    let until = world.ctx.schedule.now() + HANGING;
    let followers = [1, 2].map(|step| (leader + step) % 3);
    for follower in followers {
        world.servers[follower].starved = Some((Threads::Storage, until));
    }
    let path = "/missing".to_owned();
    world.clients[1].order(&mut world.ctx, Operation::Delete { path, version: -1 });
    world.run_for(Duration::from_millis(50));
    for (number, client) in world.clients.iter_mut().enumerate().skip(2) {
        client.favourite = Some(followers[number % 2]);
        client.drop_link(&mut world.ctx, false);
    }
    world.run_for(HANGING);
    punctual::none_ends_while_resuming(&mut world.ctx);
}

/// Starves the workers of one server. All live clients then move there.
fn resume_at_starved_server(world: &mut World, server: usize) {
    let until = world.ctx.schedule.now() + HANGING;
    world.servers[server].starved = Some((Threads::Workers, until));
    for client in &mut world.clients[1..] {
        client.favourite = Some(server);
        client.drop_link(&mut world.ctx, false);
    }
    world.run_for(HANGING);
    punctual::none_ends_while_resuming(&mut world.ctx);
}
