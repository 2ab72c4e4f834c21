//! Scenes of ensembles, with chosen events instead of random faults. In some of these scenes,
//! ZooKeeper loses acknowledged writes.

mod aside;
mod bare;
mod by_files;
mod catalogue;
mod cut_off;
mod doubtful;
mod dying;
mod growth;
mod interrupted;
mod java;
mod lost;
mod parted;
mod partial;
mod passing;
mod pauses;
mod reigns;
mod removal;
mod restless;
mod restore;
mod restored;
mod room;
mod routes;
mod sessions;
mod stranded;
mod strange;
mod turmoil;
mod unknown_epoch;
mod wrong_data;

pub use aside::{lagging, with_other_data};
pub use bare::{Absence, bare_quorum, frozen_before_newleader};
pub use by_files::{two_voters_changed_at_once, voters_changed_by_files};
pub use catalogue::Scene;
pub use cut_off::leader_cut_off;
pub use doubtful::doubtful_voter;
pub use dying::{Trouble, dying_clients};
pub use growth::{Order, emptied_after_growth, emptied_and_down, one_becomes_three, two_emptied};
pub use interrupted::{Outage, interrupted_elections};
pub use java::java_learners;
pub use lost::lost_for_good;
pub use parted::{lost_server_returns, member_ran_alone};
pub use partial::{Ports, partial_partition};
pub use passing::{
    Crash, change_broken_off, heir_that_stands_still, held_lock, passing_data, restored_heir,
    unreachable_heir,
};
pub use pauses::{counter_runs_out, rolling_restart};
pub use reigns::short_reigns;
pub use removal::{
    WithoutVote, change_half_heard, change_interrupted, leader_removed, promoted_behind_follower,
    vote_given_back,
};
pub use restless::{Unrest, restless_clients};
pub use restore::{Failing, restored_amid_faults, restored_while_running};
pub use restored::{
    RestoredFrom, all_restored, backup_and_down, heavy_server_restored, restored_and_down,
};
pub use room::full_together;
pub use routes::{Sessions, changing_masters};
pub use sessions::{Deafness, deaf_servers};
pub use stranded::{missed_change, stranded_clients, stranded_clients_with};
pub use strange::emptied_beside_strange_data;
pub use turmoil::{short_reigns_in_turmoil, turmoil};
pub use unknown_epoch::{unknown_epoch, unknown_epoch_after_restart};
pub use wrong_data::{Spoiled, wrong_data};

use crate::ensemble::Ensemble;
use crate::model::log_file;
use crate::options::{Faults, Options, Quotas};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::log_name;
use crate::world::World;
use grevy_storage::DiskOp;
use grevy_storage::testing::Fault;
use std::path::PathBuf;
use std::time::Duration;

/// Damage to the disk of a server that was part of every quorum so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The disk is empty.
    Emptied,
    /// The disk is empty, and servers with an empty disk do not count as new.
    EmptiedAndKnown,
    /// The length of an acknowledged record is zero.
    ZeroedLength,
    /// The newest log is missing.
    LogMissing,
    /// A sync of the log fails, and its data are lost without further notice.
    FailedSync,
}

impl Loss {
    /// All kinds of damage.
    pub const ALL: [Self; 5] = [
        Self::Emptied,
        Self::EmptiedAndKnown,
        Self::ZeroedLength,
        Self::LogMissing,
        Self::FailedSync,
    ];
}

/// Returns options for three servers without random faults.
fn options(seed: u64, bug: Option<Bug>) -> Options {
    let drawn = Options::ensemble(seed);
    Options {
        ensemble: Some(Ensemble {
            voters: 3,
            observers: 0,
            grouped: false,
            init_ticks: 10,
            sync_ticks: 5,
            commit_log: 500,
            always_snapshot: false,
            read_log: true,
            reconfig: true,
            changes: false,
            grows: false,
            create_db: true,
            last_counter: u32::MAX - 1,
            local_sessions: false,
            upgrades: false,
            masters: false,
            read_only: 0,
            eager_acl_check: false,
            linearizable_port: false,
            asks_nobody: false,
        }),
        tick: Duration::from_millis(200),
        clients: 4,
        think: 60_000,
        depth: 3,
        requests: 600,
        sync_time: 500,
        first_zxid: 0,
        first_sequence: 0,
        faults: Faults::NONE,
        quotas: Quotas::None,
        bug,
        ..drawn
    }
}

/// One server lags, a second has everything and stops, and the third comes back damaged. The third
/// was part of every quorum in the meantime. The damaged and the lagging server must not go on
/// without the second.
pub fn lagging_and_damaged(seed: u64, loss: Loss, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.create_db = loss != Loss::EmptiedAndKnown;
    }
    play(options, |world| {
        let (whole, damaged, lagging) = (0, 1, 2);
        world.run_for(Duration::from_secs(2));
        stop(world, lagging);
        world.run_for(Duration::from_secs(2));
        if loss == Loss::FailedSync {
            fail_sync(world, damaged);
        }
        world.run_for(Duration::from_secs(1));
        stop(world, whole);
        world.servers[damaged].stays_down = true;
        world.servers[damaged].kill(&mut world.ctx);
        damage(world, damaged, loss);
        for server in [damaged, lagging] {
            restart(world, server);
        }
        world.run_for(Duration::from_secs(8));
        world.end();
    })
}

fn stop(world: &mut World, server: usize) {
    world.servers[server].stays_down = true;
    world.servers[server].cut_power(&mut world.ctx);
}

fn kill(world: &mut World, at: usize) {
    world.servers[at].stays_down = true;
    world.servers[at].kill(&mut world.ctx);
}

/// Handles events until the condition holds; `None` if that takes too long.
fn step_until(world: &mut World, limit: Duration, holds: impl Fn(&World) -> bool) -> Option<()> {
    let end = world.ctx.schedule.now() + limit;
    while !holds(world) && world.ctx.schedule.now() < end {
        world.step();
    }
    holds(world).then_some(())
}

fn empty(world: &mut World, server: usize) {
    stop(world, server);
    world.servers[server].empty_disk(&mut world.ctx);
}

/// Returns all servers in a random order.
fn shuffled(world: &mut World) -> Vec<usize> {
    let mut servers: Vec<usize> = (0..world.servers.len()).collect();
    servers.sort_by_cached_key(|_| world.random.any());
    servers
}

fn restart(world: &mut World, server: usize) {
    world.servers[server].stays_down = false;
    world.servers[server].start(&mut world.ctx);
}

fn fail_sync(world: &mut World, server: usize) {
    let server = &mut world.servers[server];
    server.faulted = true;
    if let Some(log) = newest_log(server) {
        server.disk.fail(DiskOp::Sync, log, 0, Fault::Dropped);
    }
}

fn newest_log(server: &crate::server::Server) -> Option<PathBuf> {
    let files = server.disk.files();
    let logs = files.into_iter().map(|(path, _)| path);
    let logs = logs.filter(|path| log_name(path).is_some());
    logs.max_by_key(|path| log_name(path))
}

fn damage(world: &mut World, server: usize, loss: Loss) {
    let World { ctx, servers, .. } = world;
    let server = &mut servers[server];
    match loss {
        Loss::Emptied | Loss::EmptiedAndKnown => server.empty_disk(ctx),
        Loss::FailedSync => {}
        Loss::ZeroedLength | Loss::LogMissing => {
            let Some(path) = newest_log(server) else {
                return;
            };
            let kind = match loss {
                Loss::LogMissing => {
                    server.disk.lose(&path);
                    "file missing"
                }
                _ => {
                    server.disk.rot(&path, |bytes| {
                        let (records, _) = log_file::records(bytes);
                        if let Some(record) = records.get(records.len() / 2) {
                            let length = record.offset + 8;
                            bytes[length..length + 4].fill(0);
                        }
                    });
                    "zeroed length"
                }
            };
            server.mark_rotten(kind, path);
        }
    }
}
