//! The scenes that take any seed, by name. Long simulations run them with more seeds than the tests do.

use super::*;
use crate::random::Random;
use crate::run::with_trace;

/// Longest time without a leader in a partial partition.
const PARTITION_BOUND: Duration = Duration::from_secs(40);

/// A scene without a planted bug.
#[derive(Debug, Clone, Copy)]
pub struct Scene {
    /// The scene's function, and behind a slash its variant.
    pub name: &'static str,
    play: fn(u64) -> Outcome,
}

impl Scene {
    /// Returns all scenes whose name begins with `prefix`.
    pub fn named(prefix: &str) -> Vec<Self> {
        let all = ALL.iter().map(|&(name, play)| Self { name, play });
        all.filter(|it| it.name.starts_with(prefix)).collect()
    }

    /// Runs the one of `scenes` that the seed draws, and returns its name, too. `print`: all events go to standard error.
    pub fn run_one_of(scenes: &[Self], seed: u64, print: bool) -> (&'static str, Outcome) {
        let scene = Random::new(seed).pick(scenes);
        (scene.name, with_trace(print, || (scene.play)(seed)))
    }
}

/// Returns the variant that the seed draws.
fn any<T: Copy>(variants: &[T], seed: u64) -> T {
    *Random::new(!seed).pick(variants)
}

type Entry = (&'static str, fn(u64) -> Outcome);

#[rustfmt::skip]
const ALL: &[Entry] = &[
    ("all_restored", all_restored),
    ("backup_and_down", |seed| backup_and_down(seed, None)),
    ("bare_quorum/dead", |seed| bare_quorum(seed, Absence::Dead)),
    ("bare_quorum/frozen", |seed| bare_quorum(seed, Absence::Frozen)),
    ("change_half_heard", change_half_heard),
    ("change_interrupted", change_interrupted),
    ("changing_masters", |seed| changing_masters(seed, any(&Sessions::ALL, seed), None)),
    ("counter_runs_out", counter_runs_out),
    ("deaf_servers/busy_learner", |seed| deaf_servers(seed, Deafness::BusyLearner, None)),
    ("deaf_servers/frozen_leader", |seed| deaf_servers(seed, Deafness::FrozenLeader, None)),
    ("deaf_servers/hanging_disks", |seed| deaf_servers(seed, Deafness::HangingDisks, None)),
    ("deaf_servers/narrow_links", |seed| deaf_servers(seed, Deafness::NarrowLinks, None)),
    ("deaf_servers/slow_learner", |seed| deaf_servers(seed, Deafness::SlowLearner, None)),
    ("deaf_servers/starved_workers", |seed| deaf_servers(seed, Deafness::StarvedWorkers, None)),
    ("deaf_servers/unread_handshakes", |seed| deaf_servers(seed, Deafness::UnreadHandshakes, None)),
    ("doubtful_voter", |seed| doubtful_voter(seed, None)),
    ("dying_clients/absent", |seed| dying_clients(seed, Trouble::Absent, None)),
    ("dying_clients/flapping", |seed| dying_clients(seed, Trouble::Flapping, None)),
    ("dying_clients/leader_lost", |seed| dying_clients(seed, Trouble::LeaderLost, None)),
    ("dying_clients/local_sessions", |seed| dying_clients(seed, Trouble::FlappingWithLocalSessions, None)),
    ("dying_clients/no_trouble", |seed| dying_clients(seed, Trouble::None, None)),
    ("dying_clients/restarted", |seed| dying_clients(seed, Trouble::Restarted, None)),
    ("emptied_after_growth", |seed| emptied_after_growth(seed, None)),
    ("emptied_and_down", |seed| emptied_and_down(seed, None)),
    ("frozen_before_newleader", frozen_before_newleader),
    ("full_together", |seed| full_together(seed, None)),
    ("heavy_server_restored", |seed| heavy_server_restored(seed, None)),
    ("heir_that_stands_still", heir_that_stands_still),
    ("held_lock", held_lock),
    ("interrupted_elections/cut_off", |seed| interrupted_elections(seed, Outage::CutOff)),
    ("interrupted_elections/disk_hangs", |seed| interrupted_elections(seed, Outage::DiskHangs)),
    ("interrupted_elections/frozen", |seed| interrupted_elections(seed, Outage::Frozen)),
    ("interrupted_elections/killed", |seed| interrupted_elections(seed, Outage::Killed)),
    ("java_learners", java_learners),
    ("lagging_and_damaged", |seed| lagging_and_damaged(seed, any(&Loss::ALL, seed), None)),
    ("leader_cut_off", |seed| leader_cut_off(seed, false, None)),
    ("leader_removed", |seed| leader_removed(seed, None)),
    ("lost_for_good", |seed| lost_for_good(seed, None)),
    ("lost_server_returns", |seed| lost_server_returns(seed, None)),
    ("member_ran_alone", |seed| member_ran_alone(seed, None)),
    ("missed_change", |seed| missed_change(seed, None)),
    ("one_becomes_three", |seed| one_becomes_three(seed, any(&Order::ALL, seed))),
    ("partial_partition/both", |seed| partial_partition(seed, Ports::Both, PARTITION_BOUND)),
    ("partial_partition/election", |seed| partial_partition(seed, Ports::Election, PARTITION_BOUND)),
    ("partial_partition/quorum", |seed| partial_partition(seed, Ports::Quorum, PARTITION_BOUND)),
    ("promoted_behind_follower", promoted_behind_follower),
    ("restless_clients/changing_masters", |seed| restless_clients(seed, Unrest::ChangingMasters)),
    ("restless_clients/faults", |seed| restless_clients(seed, Unrest::Faults)),
    ("restless_clients/turmoil", |seed| restless_clients(seed, Unrest::Turmoil)),
    ("restored_amid_faults", |seed| restored_amid_faults(seed, None)),
    ("restored_heir", |seed| restored_heir(seed, None)),
    ("rolling_restart", |seed| rolling_restart(seed, None)),
    ("short_reigns/alone", |seed| short_reigns(seed, None)),
    ("short_reigns/in_turmoil", short_reigns_in_turmoil),
    ("stranded_clients/cut_off", |seed| stranded_clients(seed, false)),
    ("stranded_clients/frozen", |seed| stranded_clients(seed, true)),
    ("two_emptied", |seed| two_emptied(seed, seed.is_multiple_of(2))),
    ("two_voters_changed_at_once", |seed| two_voters_changed_at_once(seed, None)),
    ("unknown_epoch/survivor", unknown_epoch),
    ("unknown_epoch/restarted", unknown_epoch_after_restart),
    ("unreachable_heir", unreachable_heir),
    ("vote_given_back/observes", |seed| vote_given_back(seed, WithoutVote::Observes)),
    ("vote_given_back/removed", |seed| vote_given_back(seed, WithoutVote::Removed)),
    ("voters_changed_by_files", |seed| voters_changed_by_files(seed, None)),
    ("wrong_data", |seed| wrong_data(seed, any(&Spoiled::ALL, seed), None)),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_selects_only_its_own_scene() {
        for (name, _) in ALL {
            assert_eq!(Scene::named(name).len(), 1, "{name}");
        }
        assert_eq!(Scene::named("").len(), ALL.len());
    }
}
