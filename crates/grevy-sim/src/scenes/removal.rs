//! Scenes in which an ensemble changes: the leader is removed and comes back, or a change is
//! interrupted.

use super::bare::await_service;
use super::{kill, options, restart, step_until, stop};
use crate::client::Client;
use crate::ensemble::Ensemble;
use crate::operation::Operation;
use crate::options::Options;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::random::Random;
use crate::run::{Outcome, play};
use crate::server::Server;
use crate::world::{Event, World};
use grevy_node::Time;
use grevy_proto::membership::Role;
use std::time::Duration;

/// Longest time that a change or an election may take.
const PATIENCE: Duration = Duration::from_secs(20);

fn changing(seed: u64, voters: usize) -> Options {
    let mut options = options(seed, None);
    options.timeout_ticks = 10;
    options.requests = 2_000;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = voters;
    }
    options
}

/// Removes the leader. Another server must lead, and the removed one follows without a vote. Then
/// the removed server gets its vote back, with an empty disk if the seed is odd.
pub fn leader_removed(seed: u64, bug: Option<Bug>) -> Outcome {
    let options = Options {
        bug,
        ..changing(seed, 4)
    };
    play(options, |world| {
        let operator = add_operator(world, seed);
        world.run_for(Duration::from_secs(3));
        let Some(removed) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let leaves = Operation::Reconfig {
            joining: None,
            leaving: Some((removed + 1).to_string()),
        };
        change(world, operator, &leaves, |world| !votes(world, removed));
        await_or(world, "L1", "no other server leads", |world| {
            leader(world).is_some_and(|at| at != removed)
        });
        world.run_for(Duration::from_secs(2));
        if leader(world) == Some(removed) {
            let what = format!("s{removed} leads, although it was removed");
            return world.ctx.history.violate("P31", what);
        }
        if seed % 2 == 1 {
            stop(world, removed);
            world.servers[removed].empty_disk(&mut world.ctx);
            world.run_for(Duration::from_secs(1));
            restart(world, removed);
        }
        let joins = Operation::Reconfig {
            joining: Some(Ensemble::line(removed, false)),
            leaving: None,
        };
        change(world, operator, &joins, |world| votes(world, removed));
        await_or(world, "L1", "the returned server does not serve", |world| {
            world.servers[removed].serves()
        });
        world.end();
    })
}

/// How a server loses its vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WithoutVote {
    /// The server is removed from the configuration.
    Removed,
    /// The server becomes an observer.
    Observes,
}

/// Takes the vote from one of two voters, and gives it back, which needs that server's
/// acknowledgement. One of the servers crashes before that, and again during it.
pub fn vote_given_back(seed: u64, way: WithoutVote) -> Outcome {
    play(changing(seed, 2), |world| {
        let operator = add_operator(world, seed);
        let mut random = Random::new(seed);
        world.run_for(Duration::from_secs(3));
        let Some(at) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let other = 1 - at;
        let loses = match way {
            WithoutVote::Removed => Operation::Reconfig {
                joining: None,
                leaving: Some((other + 1).to_string()),
            },
            WithoutVote::Observes => Operation::Reconfig {
                joining: Some(Ensemble::line(other, true)),
                leaving: None,
            },
        };
        change(world, operator, &loses, |world| !votes(world, other));
        crash(world, &mut random);
        world.run_for(Duration::from_micros(random.below(3_000_000)));
        let returns = Operation::Reconfig {
            joining: Some(Ensemble::line(other, false)),
            leaving: None,
        };
        ask(world, operator, &returns);
        world.run_for(Duration::from_micros(random.below(8_000)));
        crash(world, &mut random);
        change(world, operator, &returns, |world| votes(world, other));
        await_or(world, "L1", "one of the servers does not serve", |world| {
            world.servers.iter().all(|server| server.serves())
        });
        world.end();
    })
}

/// Crashes one of the first two servers. It restarts by itself.
fn crash(world: &mut World, random: &mut Random) {
    let at = random.index(2);
    match random.one_in(2) {
        true => world.servers[at].cut_power(&mut world.ctx),
        false => world.servers[at].kill(&mut world.ctx),
    }
}

/// Removes or adds servers, and crashes the leader before or during the commit. Afterwards all
/// servers must have the same configuration.
pub fn change_interrupted(seed: u64) -> Outcome {
    play(changing(seed, 3), |world| {
        let operator = add_operator(world, seed);
        let mut random = Random::new(seed);
        for round in 0..6 {
            world.run_for(Duration::from_secs(2));
            let server = random.index(3);
            let order = match votes(world, server) {
                true => Operation::Reconfig {
                    joining: None,
                    leaving: Some((server + 1).to_string()),
                },
                false => Operation::Reconfig {
                    joining: Some(Ensemble::line(server, false)),
                    leaving: None,
                },
            };
            ask(world, operator, &order);
            if round % 2 == 0 {
                // Send a second change while the first is under way.
                ask(world, operator, &order);
            }
            world.run_for(Duration::from_micros(random.below(8_000)));
            let at = leader(world).unwrap_or(server);
            match random.one_in(2) {
                true => world.servers[at].cut_power(&mut world.ctx),
                false => world.servers[at].kill(&mut world.ctx),
            }
        }
        world.end();
    })
}

/// Gives a vote to an observer that is behind a follower. One voter dies before the commit and stays down, so the
/// others need the observer. Even seeds kill the leader.
pub fn promoted_behind_follower(seed: u64) -> Outcome {
    let mut options = changing(seed, 3);
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.observers, ensemble.masters) = (1, true);
    }
    play(options, |world| {
        world.ctx.network.calm_down();
        let operator = add_operator(world, seed);
        world.run_for(Duration::from_secs(3));
        let Some(at) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let order = Operation::Reconfig {
            joining: Some(Ensemble::line(3, false)),
            leaving: None,
        };
        ask(world, operator, &order);
        let dies = (at + seed as usize % 2) % 3;
        let is_heard = |server: &Server| {
            let peer = server.node().map(|node| node.peer());
            server.index != dies && peer.is_some_and(|it| it.members().proposed().is_some())
        };
        if step_until(world, PATIENCE, |it| it.servers.iter().any(is_heard)).is_none() {
            return world
                .ctx
                .history
                .violate("L1", "no change is proposed".into());
        }
        kill(world, dies);
        world.run_for(Duration::from_secs(2));
        await_service(world, &[dies], Duration::from_secs(1));
        restart(world, dies);
        world.end();
    })
}

/// Gives two observers a vote or takes it, under many writes. One server after the other stops hearing the leader, which
/// then dies and stays down for a while. No acknowledged write may be lost, whoever has heard of the change.
pub fn change_half_heard(seed: u64) -> Outcome {
    let mut options = changing(seed, 3);
    (options.think, options.requests) = (1_000, 20_000);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.observers = 2;
    }
    play(options, |world| {
        let operator = add_operator(world, seed);
        let mut random = Random::new(seed);
        let set_quiet = |world: &mut World, quiet| {
            let clients = world.clients[..operator].iter_mut();
            clients.for_each(|client| client.quiet = quiet);
        };
        for _ in 0..6 {
            set_quiet(world, true);
            await_or(world, "L1", "some servers do not serve", |world| {
                world.servers.iter().all(|server| server.serves())
            });
            world.run_for(Duration::from_secs(1));
            set_quiet(world, false);
            world.run_for(Duration::from_millis(100));
            let Some(at) = leader(world) else { continue };
            let lines = [3, 4].map(|server| Ensemble::line(server, votes(world, server)));
            let order = Operation::Reconfig {
                joining: Some(lines.join(",")),
                leaving: None,
            };
            ask(world, operator, &order);
            deafen_in_turn(world, at, &mut random);
            set_quiet(world, true);
            world.servers[at].stays_down = true;
            world.servers[at].kill(&mut world.ctx);
            partition::mend_all(&mut world.ctx);
            world.run_for(Duration::from_secs(4));
            restart(world, at);
        }
        world.end();
    })
}

/// Cuts the way from the leader to each other server, once that has some transactions of a change. Mostly the first
/// gets nothing, the second only the change, and the rest a write behind it.
fn deafen_in_turn(world: &mut World, leader: usize, random: &mut Random) {
    let others = (0..world.servers.len()).filter(|server| *server != leader);
    let mut count = |usual| match random.one_in(8) {
        true => random.below(4) as i64,
        false => usual,
    };
    let mut hearing: Vec<_> = others.zip([0, 1, 2, 2].map(&mut count)).collect();
    let end = world.ctx.schedule.now() + Duration::from_millis(100);
    while goes_on(world, end) {
        hearing.retain(|&(server, count)| {
            let peer = world.servers[server].node().map(|node| node.peer());
            let has = peer.and_then(|it| Some(it.last().0 - it.members().proposed()?.version + 1));
            let hears_on = has.unwrap_or(0) < count;
            if !hears_on {
                let mut block = Block::default();
                block.quorum.insert((leader, server));
                partition::begin(&mut world.ctx, block, 1_000_000);
            }
            hears_on
        });
        world.step();
    }
}

/// Adds a client that changes the ensemble when a scene tells it to.
fn add_operator(world: &mut World, seed: u64) -> usize {
    let number = world.clients.len();
    let mut operator = Client::operator(number, Random::new(seed));
    operator.quiet = true;
    world.clients.push(operator);
    let at = world.ctx.schedule.now();
    world.ctx.schedule.at(at, Event::Wake(number));
    number
}

pub(super) fn leader(world: &World) -> Option<usize> {
    let mut servers = world.servers.iter();
    servers.position(|server| server.serves() && server.node().is_some_and(|n| n.peer().leads()))
}

/// Whether a server votes in the current configuration.
fn votes(world: &World, server: usize) -> bool {
    let id = world.servers[server].id();
    let membership = world.ctx.history.membership.as_ref();
    let member = membership.and_then(|membership| membership.members.get(&id));
    member.is_some_and(|member| member.role == Role::Participant)
}

fn ask(world: &mut World, operator: usize, operation: &Operation) {
    let World { ctx, clients, .. } = world;
    clients[operator].order(ctx, operation.clone());
}

/// Asks for a change until it is done.
fn change(
    world: &mut World,
    operator: usize,
    operation: &Operation,
    is_done: impl Fn(&World) -> bool,
) {
    let end = world.ctx.schedule.now() + PATIENCE;
    while !is_done(world) && goes_on(world, end) {
        ask(world, operator, operation);
        world.run_for(Duration::from_millis(500));
    }
    if !is_done(world) {
        let what = format!("{operation:?} has no effect");
        world.ctx.history.violate("L1", what);
    }
}

/// Whether to keep waiting. A world stops after the first violation.
fn goes_on(world: &World, end: Time) -> bool {
    world.ctx.history.violations.is_empty() && world.ctx.schedule.now() < end
}

fn await_or(world: &mut World, property: &'static str, what: &str, is_so: impl Fn(&World) -> bool) {
    let end = world.ctx.schedule.now() + PATIENCE;
    while !is_so(world) && goes_on(world, end) {
        world.run_for(Duration::from_millis(50));
    }
    if !is_so(world) {
        world.ctx.history.violate(property, what.into());
    }
}
