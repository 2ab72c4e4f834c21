//! The pace of busy writers while a follower lags behind the quorum.

use crate::cluster::Cluster;
use crate::turns::{OBSERVER, crowd, open, started};
use grevy_node::ClientId;
use grevy_proto::request::SetData;
use grevy_proto::{Encode as _, OpCode};
use std::time::Duration;

/// An ensemble with a writer at its leader.
struct Busy {
    cluster: Cluster,
    leader: usize,
    follower: usize,
    writer: ClientId,
}

impl Busy {
    /// Starts the ensemble, and writes enough for each follower to report.
    fn new(prepare: impl FnOnce(&mut Cluster)) -> Self {
        let (mut cluster, [leader, follower, _]) = started(prepare);
        let writer = open(&mut cluster, leader);
        let mut busy = Self {
            cluster,
            leader,
            follower,
            writer,
        };
        busy.write(1);
        busy
    }

    /// Commits so many megabytes, while no time passes.
    fn write(&mut self, megabytes: usize) {
        let set = SetData {
            path: "/".into(),
            data: Some(&vec![7; 1_000_000]),
            version: -1,
        }
        .to_bytes();
        let cluster = &mut self.cluster;
        for _ in 0..megabytes {
            cluster.request(self.leader, self.writer, OpCode::SetData, &set);
            cluster.finish_all();
        }
    }

    /// Lets time pass, and returns the number of servers that slow their writers down then.
    fn slowed_after(&mut self, millis: u64) -> usize {
        let time = Duration::from_millis(millis);
        let cluster = &mut self.cluster;
        let end = cluster.now.time + time;
        cluster.run_within("time", time, |cluster| cluster.now.time >= end);
        cluster.finish_all();
        (0..4).filter(|at| cluster.slows_writers(*at)).count()
    }
}

#[test]
fn servers_slow_down_until_a_follower_has_caught_up() {
    let mut busy = Busy::new(|_| {});
    busy.cluster.behind.insert(busy.follower);
    busy.write(8);
    assert_eq!(busy.slowed_after(0), 0);
    busy.write(3);
    assert_eq!([0, 300].map(|ms| busy.slowed_after(ms)), [3, 3]);
    busy.cluster.behind.clear();
    assert_eq!(busy.slowed_after(50), 0);
}

#[test]
fn nobody_waits_long_for_a_follower_that_stands_still() {
    let mut busy = Busy::new(|_| {});
    busy.cluster.behind.insert(busy.follower);
    busy.write(11);
    assert_eq!([490, 60].map(|ms| busy.slowed_after(ms)), [3, 0]);
    busy.write(1);
    assert_eq!(busy.slowed_after(0), 0);
}

#[test]
fn a_slow_disk_may_lack_more_and_is_waited_for_four_seconds() {
    let mut busy = Busy::new(|cluster| cluster.sync_limit = 20);
    busy.cluster.stuck.insert(busy.follower);
    busy.write(24);
    assert_eq!(busy.slowed_after(0), 0);
    busy.write(3);
    let slowed = [(); 12].map(|()| {
        busy.write(1);
        busy.slowed_after(350)
    });
    assert_eq!((&slowed[..11], slowed[11]), (&[4; 11][..], 0));
    let line = format!("server {} lags behind the quorum", busy.follower + 1);
    let notes = busy.cluster.notes();
    assert_eq!(notes.iter().filter(|it| it.contains(&line)).count(), 1);
}

#[test]
fn a_follower_reports_during_its_turn() {
    let mut busy = Busy::new(|_| {});
    crowd(&mut busy.cluster, busy.leader);
    busy.cluster.take_turn(busy.follower);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 0);
    busy.cluster.behind.insert(busy.follower);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 3);
}

#[test]
fn nobody_waits_for_an_observer() {
    let mut busy = Busy::new(|_| {});
    busy.cluster.behind.insert(OBSERVER);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 0);
}

#[test]
fn followers_of_a_java_leader_report_nothing() {
    let mut busy = Busy::new(|cluster| cluster.leaders_are_java = true);
    busy.cluster.behind.insert(busy.follower);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 0);
}

#[test]
fn learners_stop_slowing_down_when_their_leader_falls_silent() {
    let mut busy = Busy::new(|_| {});
    busy.cluster.behind.insert(busy.follower);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 3);
    busy.cluster.hang(busy.leader);
    assert_eq!(busy.slowed_after(50), 0);
}
