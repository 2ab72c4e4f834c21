//! Learners with so many sessions that a report needs several slices. The sessions' timeout is ten seconds.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, started};
use grevy_node::ClientId;
use grevy_proto::{ErrorCode, OpCode, SessionId};
use std::time::Duration;

type Member = (ClientId, SessionId);

fn crowd(cluster: &mut Cluster, at: usize) -> Vec<Member> {
    let clients: Vec<_> = (0..200).map(|_| cluster.connect(at)).collect();
    cluster.finish_all();
    let with_session = |client| (client, cluster.session(at, client).unwrap());
    clients.into_iter().map(with_session).collect()
}

fn ping(cluster: &mut Cluster, at: usize, members: &[Member]) {
    for (client, _) in members {
        cluster.request(at, *client, OpCode::Ping, &[]);
    }
}

fn count_open(cluster: &Cluster, members: &[Member]) -> usize {
    let leader = cluster.leader().unwrap();
    members
        .iter()
        .filter(|(_, session)| cluster.knows_session(leader, *session))
        .count()
}

/// Only a search leaves a timer that is due at once.
fn await_first_slice(cluster: &mut Cluster, at: usize) {
    cluster.run_within("a rest", TICK, |it| !it.is_due(at));
    cluster.run_within("a search", TICK, |it| it.is_due(at));
}

#[test]
fn only_the_silent_sessions_of_a_crowd_end() {
    for is_observer in [false, true] {
        let (mut cluster, [_, follower, _]) = started(|it| it.limits.observer_masters = true);
        let at = if is_observer { OBSERVER } else { follower };
        let (silent, live): (Vec<_>, Vec<_>) = crowd(&mut cluster, at)
            .iter()
            .partition(|(id, _)| id.0 % 5 == 0);
        for _ in 0..2 {
            ping(&mut cluster, at, &live);
            cluster.run_for(Duration::from_secs(6));
        }
        assert_eq!([silent, live].map(|it| count_open(&cluster, &it)), [0, 160]);
    }
}

#[test]
fn a_write_passes_a_search_and_a_sync_is_confirmed_at_its_end() {
    let (mut cluster, [_, follower, other]) = started(|_| {});
    cluster.kill(other);
    let (client, _) = crowd(&mut cluster, follower)[0];
    cluster.output(follower, client);
    await_first_slice(&mut cluster, follower);
    let write = cluster.create(follower, client, "/a");
    cluster.finish_all();
    let sync = cluster.sync(follower, client);
    cluster.finish_all();
    assert_eq!(cluster.replies(follower, client), [(write, ErrorCode::Ok)]);
    cluster.finish_all_due();
    assert_eq!(cluster.replies(follower, client), [(sync, ErrorCode::Ok)]);
}

#[test]
fn a_pause_in_a_search_ends_no_session_that_was_passed_already() {
    let (mut cluster, [leader, follower, _]) = started(|it| it.sync_limit = 60);
    let all = crowd(&mut cluster, follower);
    cluster.run_for(Duration::from_secs(3));
    await_first_slice(&mut cluster, follower);
    cluster.held_up.insert((leader, follower));
    cluster.now.time = cluster.now.time + Duration::from_secs(8);
    ping(&mut cluster, follower, &all);
    cluster.run_for(2 * TICK);
    assert_eq!(count_open(&cluster, &all), all.len());
}
