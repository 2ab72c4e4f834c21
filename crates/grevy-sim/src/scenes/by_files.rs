//! The operator changes the voters in `zoo.cfg`, and restarts server after server.

use super::turmoil::shake;
use super::{empty, kill, options, restart, shuffled, step_until};
use crate::checkers::liveness;
use crate::ensemble::Ensemble;
use crate::options::Options;
use crate::planted::Bug;
use crate::rot;
use crate::run::{Outcome, play};
use crate::server::Server;
use crate::world::World;
use grevy_zab::{EnsembleMembers, Memberships};
use std::time::Duration;

/// Longest time until all serve with the new files.
const BOUND: Duration = Duration::from_secs(60);

/// Five servers, of which the first three vote.
fn five_servers(seed: u64, bug: Option<Bug>) -> Options {
    let mut options = options(seed, bug);
    (options.requests, options.clients, options.think) = (u64::MAX, 2, 300_000);
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.observers, ensemble.reconfig) = (2, false);
        // Any wait for an `initLimit` of an hour shows.
        ensemble.init_ticks = 18_000;
    }
    options
}

/// Changes one voter at a time, with faults in between.
pub fn voters_changed_by_files(seed: u64, bug: Option<Bug>) -> Outcome {
    play(five_servers(seed, bug), |world| {
        let mut votes = [true, true, true, false, false];
        world.run_for(Duration::from_secs(2));
        for _ in 0..3 {
            let voters = votes.iter().filter(|it| **it).count();
            let mut order = shuffled(world).into_iter();
            let changed = order.find(|at| voters > 3 || !votes[*at]).unwrap_or(0);
            votes[changed] = !votes[changed];
            if !roll_out(world, &members(&votes)) {
                return;
            }
        }
        liveness::await_recovery(world, BOUND);
        world.finish();
    })
}

/// Goes from three voters to five, and to any three. Old and new quorums need not overlap.
pub fn two_voters_changed_at_once(seed: u64, bug: Option<Bug>) -> Outcome {
    play(five_servers(seed, bug), |world| {
        world.run_for(Duration::from_secs(2));
        let mut three = [true; 5];
        shuffled(world)[..2]
            .iter()
            .for_each(|at| three[*at] = false);
        for votes in [[true; 5], three] {
            // Checkers cannot count quorums meanwhile. They still compare histories and answers.
            world.ctx.history.membership = None;
            world.clients.iter_mut().for_each(|it| it.quiet = false);
            // A quick restart falls into the election that it has caused. Both sides may then wait for the next restart.
            let is_quick = seed.is_multiple_of(7);
            let mut must_serve = !is_quick;
            for at in shuffled(world) {
                kill(world, at);
                world.servers[at].members = Some(Memberships::new(members(&votes)));
                let down = world.random.between(0, 1000) / if is_quick { 50 } else { 1 };
                world.run_for(Duration::from_millis(down));
                restart(world, at);
                world.run_for(Duration::from_secs(2));
                // Without a removed server, the old voters may have no quorum, but newer writes than the others.
                must_serve &= votes[at];
                if must_serve
                    && step_until(world, BOUND, |it| it.servers.iter().any(serves)).is_none()
                {
                    let what = "the old and the new voters wait for each other";
                    return world.ctx.history.violate("L1", what.to_owned());
                }
            }
            if !all_serve(world) {
                return;
            }
        }
        world.ctx.history.membership = Some(members(&three));
        liveness::await_recovery(world, BOUND);
        world.finish();
    })
}

fn members(votes: &[bool]) -> EnsembleMembers {
    let lines = votes.iter().enumerate();
    let text: String = lines
        .map(|(at, votes)| Ensemble::line(at, !votes) + "\n")
        .collect();
    EnsembleMembers::parse(&text).expect("a text of our own")
}

/// Restarts each server with the `next` members. Returns whether all serve afterwards.
fn roll_out(world: &mut World, next: &EnsembleMembers) -> bool {
    // Checkers count with the odd number of voters. Each quorum of the even number is one there, too.
    if next.quorum.voters().len() % 2 == 1 {
        world.ctx.history.membership = Some(next.clone());
    }
    world.clients.iter_mut().for_each(|it| it.quiet = false);
    for at in shuffled(world) {
        let any = world.random.index(world.servers.len());
        let are_whole = !world
            .servers
            .iter()
            .any(|it| rot::is_struck(it, &world.ctx));
        if are_whole
            && rot::may_lose_disk(&world.servers, any, &world.ctx)
            && world.random.one_in(2)
        {
            empty(world, any);
            restart(world, any);
        }
        kill(world, at);
        world.servers[at].members = Some(Memberships::new(next.clone()));
        restart(world, at);
        shake(world);
    }
    all_serve(world)
}

/// Ends all faults. Returns whether all servers serve in time, and nothing is violated.
fn all_serve(world: &mut World) -> bool {
    world.heal();
    let served = step_until(world, BOUND, |it| it.servers.iter().all(serves));
    if served.is_none() {
        let what = format!("not all servers serve {BOUND:?} after a change of their files");
        world.ctx.history.violate("L1", what);
    }
    world.ctx.history.violations.is_empty()
}

fn serves(server: &Server) -> bool {
    server.serves() && server.node().is_some_and(|it| it.peer().part().serves())
}
