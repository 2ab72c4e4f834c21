//! The pace of busy writers while a follower lags behind the quorum.

use crate::cluster::{Cluster, create_record};
use crate::reconfiguration::leave;
use crate::turns::{OBSERVER, crowd, open, started};
use grevy_node::ClientId;
use grevy_proto::request::SetData;
use grevy_proto::{Encode as _, OpCode, Zxid};
use grevy_zab::who_heals;
use std::time::Duration;

/// Returns the record of a setData with a megabyte.
pub fn megabyte() -> Vec<u8> {
    let set = SetData {
        path: "/".into(),
        data: Some(&vec![7; 1_000_000]),
        version: -1,
    };
    set.to_bytes()
}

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
        let set = megabyte();
        let cluster = &mut self.cluster;
        for _ in 0..megabytes {
            cluster.request(self.leader, self.writer, OpCode::SetData, &set);
            cluster.finish_all();
        }
    }

    /// Tells the leader what a Java follower has applied. Returns whether the leader has wanted to know.
    fn tell_applied(&mut self, applied: Zxid) -> bool {
        let node = self.cluster.node(self.leader);
        let (link, _) = node.peer().java_followers()[0];
        let is_wanted = node.java_follower_may_lag(self.cluster.now.time, link);
        self.cluster.call(self.leader, |node, now, _, _| {
            node.java_follower_applied(now, link, applied)
        });
        is_wanted
    }

    fn last(&self) -> Zxid {
        self.cluster.last_zxid(self.leader)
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
fn containers_are_deleted_slowly_while_a_follower_lags() {
    for (lags, expected) in [(false, 0..=0), (true, 16..=18)] {
        let mut busy = Busy::new(|cluster| {
            cluster.configure(|config| {
                config.reap_interval = Duration::from_millis(100);
                config.reap_never_used = Duration::from_millis(1);
                config.reap_per_minute = u32::MAX;
            });
        });
        let paths: Vec<_> = (0..20).map(|number| format!("/{number}")).collect();
        for path in &paths {
            let (op, record) = (OpCode::CreateContainer, create_record(path, 4));
            busy.cluster.request(busy.leader, busy.writer, op, &record);
        }
        busy.cluster.behind.extend(lags.then_some(busy.follower));
        busy.write(11);
        busy.slowed_after(450);
        let exists = |path: &&String| busy.cluster.exists(busy.leader, path);
        let left = paths.iter().filter(exists).count();
        assert!(expected.contains(&left), "{left} are left");
    }
}

#[test]
fn nobody_waits_for_a_server_that_was_removed() {
    let mut busy = Busy::new(crate::reconfiguration::allow);
    let removed = (busy.follower + 1).to_string();
    leave(&mut busy.cluster, busy.leader, busy.writer, &removed);
    busy.slowed_after(1000);
    busy.write(1);
    assert_eq!(busy.cluster.last_zxid(busy.follower), busy.last());
    busy.cluster.behind.insert(busy.follower);
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 0);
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

#[test]
fn a_follower_that_stands_still_gets_ten_seconds_once_it_is_close_to_being_cut() {
    let mut busy = Busy::new(|cluster| cluster.sync_limit = 40);
    busy.cluster.behind.insert(busy.follower);
    busy.write(134);
    assert_eq!(busy.slowed_after(600), 0);
    busy.write(3);
    assert_eq!([9000, 500].map(|ms| busy.slowed_after(ms)), [3, 0]);
}

#[test]
fn servers_slow_down_until_the_disk_of_the_leader_has_caught_up() {
    let mut busy = Busy::new(|_| {});
    busy.cluster.stuck.insert(busy.leader);
    busy.write(137);
    assert_eq!(busy.slowed_after(100), 4);
    busy.cluster.stuck.clear();
    assert_eq!(busy.slowed_after(50), 0);
}

#[test]
fn a_java_follower_is_asked_after_many_writes_and_waited_for_until_it_has_caught_up() {
    let mut busy = Busy::new(|cluster| cluster.learners_are_java = true);
    let first = busy.last();
    assert!(!busy.tell_applied(first));
    busy.write(11);
    assert_eq!(busy.slowed_after(0), 0);
    assert!(busy.tell_applied(first));
    assert_eq!(busy.slowed_after(1000), 1);
    assert!(busy.tell_applied(busy.last()));
    assert_eq!(busy.slowed_after(50), 0);
}

#[test]
fn a_java_follower_is_waited_for_only_while_it_makes_progress() {
    let mut busy = Busy::new(|cluster| cluster.learners_are_java = true);
    let first = busy.last();
    busy.tell_applied(first);
    busy.write(12);
    let slowed = [first, first.next(), first.next()].map(|applied| {
        busy.tell_applied(applied);
        busy.slowed_after(3000)
    });
    assert_eq!(slowed, [1, 1, 0]);
}

#[test]
fn an_answer_from_another_epoch_slows_nobody_down() {
    let mut busy = Busy::new(|cluster| cluster.learners_are_java = true);
    busy.write(11);
    busy.tell_applied(Zxid(7));
    assert_eq!(busy.slowed_after(0), 0);
}

#[test]
fn writers_wait_for_a_join_that_lags_as_long_as_it_makes_progress() {
    let mut busy = Busy::new(|cluster| cluster.sync_limit = 120);
    let make_progress = |busy: &mut Busy| {
        busy.cluster.call(busy.leader, |node, now, _, _| {
            for learner in node.peer().learner_reports() {
                node.join_lags(now, learner.link);
            }
        });
        busy.write(10);
    };
    busy.cluster.behind.insert(OBSERVER);
    make_progress(&mut busy);
    assert_eq!(busy.slowed_after(0), 0, "all voters have caught up");
    busy.cluster.behind.insert(busy.follower);
    for _ in 0..4 {
        make_progress(&mut busy);
        assert_eq!(busy.slowed_after(3900), 2);
    }
    assert_eq!(busy.slowed_after(200), 0);
}

#[test]
fn writers_wait_for_an_emptied_voter_also_between_its_two_links() {
    let mut busy = Busy::new(|_| {});
    let (leader, emptied) = (busy.leader, busy.follower);
    busy.cluster.kill(emptied);
    busy.cluster.wipe(emptied);
    busy.cluster.start(emptied);
    let healing_link = |cluster: &Cluster| {
        let mut learners = cluster.node(leader).peer().learner_reports().into_iter();
        Some(
            learners
                .find(|it| it.server.and_then(who_heals).is_some())?
                .link,
        )
    };
    let has_come = |cluster: &Cluster| healing_link(cluster).is_some();
    busy.cluster.run_until(
        "the emptied voter's link",
        Duration::from_secs(30),
        has_come,
    );
    let link = healing_link(&busy.cluster).unwrap();
    busy.cluster.behind.insert(emptied);
    busy.cluster
        .call(leader, |node, now, _, _| node.join_lags(now, link));
    busy.write(10);
    assert!(busy.cluster.slows_writers(leader));
    busy.cluster.kill(emptied);
    assert_eq!(busy.slowed_after(3900), 3);
    assert_eq!(busy.slowed_after(200), 0);
    let notes = busy.cluster.notes();
    assert!(notes.iter().any(|it| it.contains("is joining, so clients")));
}
