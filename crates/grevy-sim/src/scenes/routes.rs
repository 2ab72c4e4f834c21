//! Observers change their masters while requests are held up on the old route to the leader.

use super::options;
use crate::net::{End, LinkId};
use crate::options::Options;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::{Route, World};
use std::time::Duration;

const OBSERVERS: [usize; 2] = [3, 4];

/// The kind of sessions in a scene.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sessions {
    /// The whole ensemble knows each session.
    Global,
    /// Only the server of its client knows a session.
    Local,
    /// Local sessions become global with their first ephemeral znode.
    Upgraded,
}

impl Sessions {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Global, Self::Local, Self::Upgraded];
}

/// A connection between two servers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hop {
    pub link: LinkId,
    learner: usize,
    master: usize,
}

/// Runs the scene with three voters and two observers. With every third seed, the leader takes all learners for Java servers.
pub fn changing_masters(seed: u64, sessions: Sessions, bug: Option<Bug>) -> Outcome {
    run(draw(seed, sessions, bug))
}

pub(super) fn draw(seed: u64, sessions: Sessions, bug: Option<Bug>) -> Options {
    let mut options = options(seed, bug);
    (options.clients, options.requests, options.timeout_ticks) = (6, 4800, 20);
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.observers, ensemble.masters) = (2, true);
        ensemble.local_sessions = sessions != Sessions::Global;
        ensemble.upgrades = sessions == Sessions::Upgraded;
    }
    options
}

pub(super) fn run(options: Options) -> Outcome {
    let seed = options.seed;
    play(options, |world| {
        for server in &mut world.servers {
            server.has_java_learners = seed.is_multiple_of(3);
        }
        for (at, client) in world.clients.iter_mut().enumerate() {
            client.favourite = Some(OBSERVERS[at % 2]);
        }
        for _ in 0..80 {
            run_briefly(world);
            let observer = *world.random.pick(&OBSERVERS);
            change_route(world, observer);
        }
        world.end();
    })
}

/// Holds up the last hop of an observer's route, and then breaks the first one.
fn change_route(world: &mut World, observer: usize) {
    let Some(first) = hop_from(world, observer) else {
        return;
    };
    let last = hop_from(world, first.master).unwrap_or(first);
    let block = Block {
        quorum: [(last.learner, last.master)].into(),
        ..Block::default()
    };
    let micros = world.random.between(200_000, 900_000);
    partition::begin(&mut world.ctx, block, micros);
    run_briefly(world);
    // Only the observer notices, so its last packets still arrive.
    world.ctx.network.close(first.link, End::Client);
    world.ctx.reset_later(first.link);
    world.ctx.counts.did("changes of masters");
}

fn run_briefly(world: &mut World) {
    let millis = world.random.between(10, 300);
    world.run_for(Duration::from_millis(millis));
}

/// Returns the open connection that the server has dialled.
pub(super) fn hop_from(world: &World, server: usize) -> Option<Hop> {
    let mut hops = world
        .ctx
        .routes
        .iter()
        .filter_map(|(link, route)| match route {
            Route::Servers {
                learner, leader, ..
            } => Some(Hop {
                link: *link,
                learner: learner.0,
                master: leader.0,
            }),
            Route::Client { .. } => None,
        });
    hops.find(|hop| hop.learner == server && !world.ctx.network.is_closed(hop.link, End::Client))
}
