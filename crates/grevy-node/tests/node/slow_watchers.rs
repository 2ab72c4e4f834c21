//! Writers whose events pile up for watchers that read too slowly.

use crate::cluster::{Cluster, create_record};
use crate::cut_off;
use crate::looking_back::Returning;
use crate::turns::{OBSERVER, open, started};
use grevy_node::ClientId;
use grevy_proto::acl::perms;
use grevy_proto::event::{EventType, encode_notification};
use grevy_proto::request::{SetAcl, SetData, WatchOf};
use grevy_proto::{Acl, Encode as _, OpCode, Zxid};
use std::time::Duration;

/// Length of the watched path. Each event for a lagging watcher costs its writer 20 ms.
const PATH: usize = 20_000;

/// A connection, with the index of its server.
type Place = (usize, ClientId);

/// An ensemble with one znode, its watcher and its writer.
struct Scene {
    cluster: Cluster,
    watcher: Place,
    writer: Place,
}

impl Scene {
    /// The servers 0, 1 and 2 stand for the leader and its followers.
    fn new(watcher: usize, writer: usize) -> Self {
        Self::prepared(|_| {}, watcher, writer)
    }

    fn prepared(prepare: impl FnOnce(&mut Cluster), watcher: usize, writer: usize) -> Self {
        let (mut cluster, voters) = started(prepare);
        let server = |number: usize| voters.get(number).copied().unwrap_or(OBSERVER);
        let writer = (server(writer), open(&mut cluster, server(writer)));
        let create = create_record(&path(), 0);
        cluster.request(writer.0, writer.1, OpCode::Create, &create);
        cluster.finish_all();
        let at = server(watcher);
        let watcher = open(&mut cluster, at);
        let path = path().into();
        let watch = WatchOf { path, kind: 0 }.to_bytes();
        cluster.request(at, watcher, OpCode::AddWatch, &watch);
        cluster.set_lagging(at, &[watcher]);
        let watcher = (at, watcher);
        Self {
            cluster,
            watcher,
            writer,
        }
    }

    fn set(&mut self, (at, client): Place, path: &str) {
        let set = SetData {
            path: path.into(),
            data: None,
            version: -1,
        };
        self.cluster
            .request(at, client, OpCode::SetData, &set.to_bytes());
    }

    /// Sends so many writes at once, and a further one if the connection accepts it after a beat.
    fn flood(&mut self, writes: usize) {
        (0..writes).for_each(|_| self.set(self.writer, &path()));
        self.cluster.finish_all();
        self.write_after(10);
    }

    /// Lets time pass. Then sends a write if the writer's connection accepts it, and returns whether that is so.
    fn write_after(&mut self, millis: u64) -> bool {
        let time = Duration::from_millis(millis);
        let end = self.cluster.now.time + time;
        let cluster = &mut self.cluster;
        cluster.run_within("time", time, |cluster| cluster.now.time >= end);
        cluster.finish_all();
        let is_receptive = cluster.is_receptive(self.writer.0, self.writer.1);
        if is_receptive {
            self.set(self.writer, &path());
            self.cluster.finish_all();
        }
        is_receptive
    }

    /// Adds a second watcher of the znode. Both watchers lag.
    fn add_watcher(&mut self) -> ClientId {
        let (at, first) = self.watcher;
        let (second, path) = (open(&mut self.cluster, at), path().into());
        let watch = WatchOf { path, kind: 0 }.to_bytes();
        self.cluster.request(at, second, OpCode::AddWatch, &watch);
        self.cluster.set_lagging(at, &[first, second]);
        second
    }

    fn catch_up(&mut self) {
        (0..self.cluster.len()).for_each(|at| self.cluster.set_lagging(at, &[]));
    }
}

#[test]
fn a_slow_watcher_keeps_no_client_at_a_follower_that_is_cut_off() {
    let mut scene = Scene::prepared(|it| it.sync_limit = 60, 1, 0);
    let ((at, _), (leader, _)) = (scene.watcher, scene.writer);
    let (client, session) = cut_off::open(&mut scene.cluster, at, 2);
    scene.flood(250);
    let cluster = &mut scene.cluster;
    cluster.held_up.extend([(leader, at), (at, leader)]);
    assert!(!cut_off::lasts(cluster, at, client, 3));
    let moved = cluster.resume(leader, session);
    assert_eq!(cluster.session(leader, moved), Some(session));
}

/// An ensemble in which 500 quick clients of one server watch the root. A writer has set it 600 times at once.
fn crowded(watchers: usize, writer: usize) -> (Scene, Vec<Place>) {
    let mut scene = Scene::new(watchers, writer);
    let at = scene.watcher.0;
    let path = "/".into();
    let watch = WatchOf { path, kind: 0 }.to_bytes();
    let mut join = |_| {
        let client = open(&mut scene.cluster, at);
        scene.cluster.request(at, client, OpCode::AddWatch, &watch);
        scene.cluster.output(at, client);
        (at, client)
    };
    let crowd = (0..500).map(&mut join).collect();
    scene.catch_up();
    // The leader commits all writes together, when its own disk and one follower have them.
    let leader = scene.cluster.leader().unwrap();
    scene.cluster.stuck.extend([leader, (leader + 2) % 3]);
    (0..600).for_each(|_| scene.set(scene.writer, "/"));
    scene.cluster.finish_all();
    scene.cluster.stuck.remove(&leader);
    scene.cluster.finish_all();
    (scene, crowd)
}

fn path() -> String {
    format!("/{}", "p".repeat(PATH))
}

#[test]
fn a_writer_at_any_server_waits_until_its_watcher_has_caught_up() {
    for (watcher, writer) in [(0, 0), (1, 1), (0, 1), (1, 0), (1, 2), (3, 1), (1, 3)] {
        let mut scene = Scene::new(watcher, writer);
        scene.flood(40);
        assert!(!scene.write_after(300), "{watcher} and {writer}");
        scene.catch_up();
        let writes = [50, 0, 0].map(|millis| scene.write_after(millis));
        assert_eq!(writes, [true; 3], "{watcher} and {writer}");
    }
}

#[test]
fn a_writer_waits_for_the_slowest_watcher_when_a_quicker_one_has_caught_up() {
    let mut scene = Scene::new(0, 0);
    scene.write_after(0);
    scene.add_watcher();
    scene.flood(40);
    let (at, slowest) = scene.watcher;
    scene.cluster.set_lagging(at, &[slowest]);
    assert!(!scene.write_after(300));
}

#[test]
fn a_writer_does_not_wait_for_a_watcher_that_may_not_read_its_znode() {
    let mut scene = Scene::new(0, 0);
    scene.write_after(0);
    let only_writable = Acl {
        perms: perms::WRITE,
        ..Acl::OPEN
    };
    let set = SetAcl {
        path: path().into(),
        acl: vec![only_writable],
        version: -1,
    };
    let (at, writer) = scene.writer;
    let cluster = &mut scene.cluster;
    cluster.request(at, writer, OpCode::SetAcl, &set.to_bytes());
    scene.flood(40);
    assert!((0..5).all(|_| scene.write_after(10)));
}

#[test]
fn a_writer_waits_for_a_watcher_whose_events_are_kept_back() {
    let mut scene = Scene::new(0, 0);
    let (at, watcher) = scene.watcher;
    let since = Zxid(scene.cluster.last_zxid(at).0 - 2);
    let question = Returning::asking(since).to_bytes();
    let cluster = &mut scene.cluster;
    cluster.request(at, watcher, OpCode::SetWatches2, &question);
    cluster.output(at, watcher);
    scene.flood(40);
    assert_eq!(scene.cluster.output(at, watcher), []);
    assert!(!scene.write_after(300));
}

#[test]
fn a_writer_goes_on_when_its_debt_is_paid() {
    let mut scene = Scene::new(1, 2);
    scene.flood(20);
    assert_eq!([300, 150].map(|ms| scene.write_after(ms)), [false, true]);
}

#[test]
fn a_writer_with_few_events_never_waits() {
    let mut scene = Scene::new(0, 0);
    assert!((0..100).all(|_| scene.write_after(25)));
}

#[test]
fn other_writers_do_not_wait() {
    let mut scene = Scene::new(1, 2);
    let at = scene.writer.0;
    let other = open(&mut scene.cluster, at);
    scene.flood(40);
    for path in ["/", "/", &path()] {
        scene.set((at, other), path);
        assert!(!scene.write_after(20));
        assert!(scene.cluster.is_receptive(at, other));
    }
}

#[test]
fn nobody_waits_for_a_watcher_that_does_not_read() {
    let mut scene = Scene::new(0, 0);
    scene.catch_up();
    scene.flood(40);
    assert!((0..5).all(|_| scene.write_after(10)));
}

#[test]
fn a_writer_with_a_large_debt_gets_one_write_through_each_second() {
    let mut scene = Scene::new(1, 0);
    scene.flood(200);
    let writes = [900, 120, 0, 900, 120].map(|millis| scene.write_after(millis));
    assert_eq!(writes, [false, true, false, false, true]);
}

#[test]
fn a_writer_goes_on_when_the_server_of_its_watcher_dies() {
    let mut scene = Scene::new(1, 2);
    scene.flood(200);
    let leader = scene.cluster.leader().unwrap();
    scene.cluster.kill((leader + 1) % 3);
    assert_eq!([50, 0].map(|millis| scene.write_after(millis)), [true; 2]);
}

#[test]
fn a_java_leader_is_not_asked_to_hold_writers_back() {
    for (writer, waits) in [(1, true), (2, false)] {
        let mut scene = Scene::prepared(|it| it.leaders_are_java = true, 1, writer);
        scene.flood(40);
        assert_eq!(scene.write_after(100), !waits);
    }
}

#[test]
fn the_log_names_watcher_and_writer_once() {
    let mut scene = Scene::new(1, 2);
    scene.flood(200);
    scene.write_after(3000);
    let writer = scene.cluster.session(scene.writer.0, scene.writer.1);
    let words = format!("the writes of session {} are slowed down", writer.unwrap());
    let notes = scene.cluster.notes();
    assert_eq!(notes.iter().filter(|it| it.contains(&words)).count(), 1);
}

#[test]
fn a_writer_waits_until_another_server_has_sent_its_very_many_events() {
    for (watchers, writer) in [(0, 1), (1, 0), (1, 2), (3, 1)] {
        let (mut scene, _) = crowded(watchers, writer);
        // A hold lets one write pass.
        let writes = [0, 30, 50].map(|millis| scene.write_after(millis));
        assert_eq!(writes, [true, false, true], "{watchers} and {writer}");
        let notes = scene.cluster.notes();
        assert!(notes.iter().any(|it| it.contains("spread the watchers")));
    }
}

#[test]
fn a_writer_waits_a_second_at_most_for_an_overloaded_server_that_dies() {
    let (mut scene, _) = crowded(1, 2);
    scene.cluster.stuck.clear();
    scene.cluster.kill(scene.watcher.0);
    let writes = [0, 900, 150, 0].map(|millis| scene.write_after(millis));
    assert_eq!(writes, [true, false, true, true]);
}

/// The server counts these events among its writes under way instead.
#[test]
fn a_writer_at_the_server_of_many_quick_watchers_is_not_held_back() {
    let (mut scene, _) = crowded(1, 1);
    assert_eq!([0, 20].map(|millis| scene.write_after(millis)), [true; 2]);
}

#[test]
fn a_leader_that_asks_to_hold_a_writer_back_still_sends_all_events_at_once() {
    let (mut scene, crowd) = crowded(0, 1);
    let mut event = Vec::new();
    encode_notification(Zxid(0), EventType::NodeDataChanged, "/", &mut event);
    for (at, client) in crowd {
        assert_eq!(scene.cluster.output(at, client).len(), 600 * event.len());
    }
}

#[test]
fn a_hold_ends_step_by_step() {
    let mut scene = Scene::new(0, 0);
    scene.flood(40);
    scene.catch_up();
    let (at, client) = scene.writer;
    let cluster = &mut scene.cluster;
    let mut steps = Vec::new();
    for _ in 0..7 {
        let goes_on = |cluster: &Cluster| cluster.is_receptive(at, client);
        cluster.run_within("the next step", Duration::from_millis(50), goes_on);
        let mut writes = 0;
        while goes_on(cluster) && writes < 100 {
            cluster.create(at, client, "/a");
            cluster.finish_all();
            writes += 1;
        }
        steps.push(writes);
    }
    assert_eq!(steps, [4, 5, 6, 7, 8, 10, 12]);
}
