//! Clients die while servers are in trouble. Their sessions must end on time, and all others must last.

use super::options;
use super::removal::leader;
use super::routes::hop_from;
use super::stranded::REST;
use crate::checkers::punctual;
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::World;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(500);
const TIMEOUT_TICKS: u32 = 20;
const TIMEOUT: Duration = TICK.saturating_mul(TIMEOUT_TICKS);
/// Number of clients that die. Two more stay alive.
const DYING: usize = 6;

/// The trouble of the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// All servers are healthy.
    None,
    /// A learner's connection breaks again and again.
    Flapping,
    /// Like [`Trouble::Flapping`], with local sessions.
    FlappingWithLocalSessions,
    /// A learner is cut off for most of a timeout.
    Absent,
    /// A learner is killed, and starts again.
    Restarted,
    /// The leader is killed.
    LeaderLost,
}

impl Trouble {
    /// All kinds.
    pub const ALL: [Self; 6] = [
        Self::None,
        Self::Flapping,
        Self::FlappingWithLocalSessions,
        Self::Absent,
        Self::Restarted,
        Self::LeaderLost,
    ];

    /// The most by which a session may outlast its timeout.
    fn slack(self) -> Duration {
        match self {
            Self::None | Self::Restarted | Self::LeaderLost => 2 * TICK,
            Self::Flapping | Self::Absent => 7 * TICK,
            Self::FlappingWithLocalSessions => 2 * TIMEOUT,
        }
    }
}

/// Runs the scene with three voters and an observer.
pub fn dying_clients(seed: u64, trouble: Trouble, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    (options.tick, options.timeout_ticks) = (TICK, TIMEOUT_TICKS.into());
    options.clients = DYING + 2;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.observers = 1;
        ensemble.local_sessions = trouble == Trouble::FlappingWithLocalSessions;
    }
    play(options, |world| {
        world.ctx.network.calm_down();
        world.run_for(Duration::from_secs(2));
        for client in &mut world.clients {
            (client.quiet, client.longest_rest) = (true, REST);
        }
        world.run_for(Duration::from_secs(1));
        let Some(leader) = leader(world) else {
            return world.ctx.history.violate("L1", "no server leads".into());
        };
        let learners = world.servers.iter().filter(|it| it.index != leader);
        let busiest = learners.max_by_key(|it| it.sizes().1);
        let learner = busiest.map_or(leader, |it| it.index);
        let mut dead = Vec::new();
        let end = world.ctx.schedule.now() + 4 * TIMEOUT;
        let mut step = 0;
        while world.ctx.schedule.now() < end {
            if step < DYING {
                dead.extend(world.clients[step].session());
                world.clients[step].fall_silent();
            }
            match trouble {
                Trouble::Flapping | Trouble::FlappingWithLocalSessions => unplug(world, learner),
                _ if step != 2 => {}
                Trouble::Absent => cut_off(world, learner),
                Trouble::Restarted => world.servers[learner].kill(&mut world.ctx),
                Trouble::LeaderLost => world.servers[leader].kill(&mut world.ctx),
                Trouble::None => {}
            }
            let millis = world.random.between(10, 1000);
            world.run_for(Duration::from_millis(millis));
            step += 1;
        }
        let loses_words = matches!(
            trouble,
            Trouble::Absent | Trouble::Restarted | Trouble::LeaderLost
        );
        punctual::none_ends_early(&mut world.ctx, if loses_words { &dead } else { &[] });
        for session in dead {
            punctual::ends_on_time(&mut world.ctx, session, trouble.slack());
        }
        world.end();
    })
}

fn unplug(world: &mut World, learner: usize) {
    if let Some(hop) = hop_from(world, learner) {
        world.ctx.reset(hop.link);
    }
}

fn cut_off(world: &mut World, learner: usize) {
    let timeout = TIMEOUT.as_micros() as u64;
    let micros = world.random.between(timeout / 8, timeout);
    let block = Block::around(learner, world.servers.len());
    partition::begin(&mut world.ctx, block, micros);
}
