//! Tests ensembles over real sockets and files. Their servers stop, come back, fall behind, lose
//! their data or have too much of it.

use crate::client::Client;
use crate::ports::ports;
use crate::stuck_disk::{Gate, Gated};
use crate::test_server::TestServer;
use grevy_node::Watches as _;
use grevy_proto::txn::{SetDataTxn, Txn, TxnEntry, TxnHeader};
use grevy_proto::{Encode, ErrorCode, OpCode, SessionId, Xid, Zxid};
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::storage::{options, recovery};
use grevy_storage::snapshot::Fed;
use grevy_storage::{Compression, Dirs, Disk, OpenOptions, RealDisk, Recover, Rejected, Store};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Three servers that know each other, numbered from 1.
pub struct Ensemble {
    directory: PathBuf,
    servers: [Option<TestServer>; 3],
}

impl Ensemble {
    /// Starts all servers in new directories, with more lines in their configurations.
    pub fn new(name: &str, lines: &str) -> Self {
        let mut ensemble = Self::prepare(name, lines);
        (1..=3).for_each(|id| ensemble.start(id));
        (1..=3).for_each(|id| ensemble.wait(id));
        ensemble
    }

    /// Prepares the servers without starting them.
    pub fn prepare(name: &str, lines: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("ensemble-{name}"));
        let _ = fs::remove_dir_all(&directory);
        let ports = ports::<6>();
        let members: String = (0..3)
            .map(|n| {
                let (quorum, election) = (ports[2 * n], ports[2 * n + 1]);
                format!("server.{}=127.0.0.1:{quorum}:{election}\n", n + 1)
            })
            .collect();
        for id in 1..=3 {
            let data = directory.join(id.to_string());
            fs::create_dir_all(&data).expect("a directory for the test");
            fs::write(data.join("myid"), id.to_string()).expect("a file for the test");
            let text = format!(
                "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=2000\n\
                 initLimit=5\nsyncLimit=3\nadmin.enableServer=false\n{members}{lines}",
                data.display()
            );
            fs::write(directory.join(format!("{id}.cfg")), text).expect("a file for the test");
        }
        Self {
            directory,
            servers: [None, None, None],
        }
    }

    /// Starts a server with a configuration that has no other servers.
    pub fn start_alone(&mut self, id: usize) {
        let file = self.directory.join(format!("{id}.cfg"));
        let text = fs::read_to_string(&file).expect("its configuration");
        let lines = text.lines().filter(|line| !line.starts_with("server."));
        let alone = self.directory.join(format!("{id}-alone.cfg"));
        fs::write(&alone, lines.collect::<Vec<_>>().join("\n")).expect("a file for the test");
        self.servers[id - 1] = Some(TestServer::start(&alone));
    }

    /// The files of a server, with their content.
    pub fn files(&self, id: usize) -> Vec<(String, Vec<u8>)> {
        let files = fs::read_dir(self.data(id)).expect("a directory");
        let files = files.map(|file| file.expect("a file"));
        let content = |file: &fs::DirEntry| fs::read(file.path()).expect("a file");
        files
            .map(|file| (file.file_name().display().to_string(), content(&file)))
            .collect()
    }

    pub fn start(&mut self, id: usize) {
        let file = self.directory.join(format!("{id}.cfg"));
        self.servers[id - 1] = Some(TestServer::start(&file));
    }

    /// Starts a server with this disk.
    pub fn start_on(&mut self, id: usize, disk: Arc<dyn Disk>) {
        let file = self.directory.join(format!("{id}.cfg"));
        self.servers[id - 1] = Some(TestServer::start_on(&file, disk));
    }

    /// Stops a server in order.
    pub fn stop(&mut self, id: usize) {
        self.servers[id - 1] = None;
    }

    pub fn get(&self, id: usize) -> &TestServer {
        self.servers[id - 1].as_ref().expect("it runs")
    }

    /// Waits until a server serves.
    pub fn wait(&self, id: usize) {
        let server = self.get(id);
        let serves = || server.parts.driver.not_serving().is_none();
        server.wait_until(serves, "the server serves");
    }

    pub fn client(&self, id: usize) -> Client {
        Client::connect(self.get(id).address)
    }

    /// The leader, and another server.
    pub fn roles(&self) -> (usize, usize) {
        let leads = |id: &usize| {
            let parts = &self.get(*id).parts;
            parts.driver.look_at_node(|node| node.peer().leads())
        };
        let leader = (1..=3).find(leads).expect("one leads");
        (leader, leader % 3 + 1)
    }

    /// Waits until a server has applied everything that another one has, and compares them.
    pub fn compare(&self, id: usize, with: usize) {
        let last = |id: usize| self.get(id).parts.tree.read().last_zxid();
        let goal = last(with);
        self.get(id)
            .wait_until(|| last(id) >= goal, "the server catches up");
        let digest = |id: usize| self.get(id).parts.tree.read().digest();
        assert_eq!(digest(id), digest(with));
    }

    pub fn data(&self, id: usize) -> PathBuf {
        self.directory.join(id.to_string()).join("version-2")
    }

    /// The snapshots of a server.
    fn snapshots(&self, id: usize) -> Vec<String> {
        let files = fs::read_dir(self.data(id)).expect("a directory");
        let names = files.map(|file| file.expect("a file").file_name().into_string());
        let mut names: Vec<String> = names.map(|name| name.expect("a name")).collect();
        names.retain(|name| name.starts_with("snapshot."));
        names.sort();
        names
    }
}

#[test]
fn a_write_anywhere_is_read_everywhere() {
    let ensemble = Ensemble::new("everywhere", "");
    for id in 1..=3 {
        let path = format!("/from-{id}");
        ensemble.client(id).create(&path, b"x", 0);
        for other in 1..=3 {
            let mut client = ensemble.client(other);
            client.sync();
            assert_eq!(client.get(&path), ErrorCode::Ok, "{path} at {other}");
        }
    }
}

/// Writes often enough that the leader tries to send a COMMIT with the next proposal. No ping comes to take it along.
#[test]
fn each_commit_reaches_the_followers_although_no_write_follows() {
    let ensemble = Ensemble::new("last-commit", "tickTime=600000\nforceSync=no\n");
    let (leader, other) = ensemble.roles();
    let (mut writer, mut watcher) = (ensemble.client(leader), ensemble.client(other));
    writer.create("/counter", b"", 0);
    watcher.sync();
    for _ in 0..1500 {
        watcher.watch(OpCode::GetData, "/counter");
        assert_eq!(writer.set("/counter", b"x"), ErrorCode::Ok);
        assert_eq!(watcher.event(), "/counter");
    }
}

/// The leader cannot apply a change while the test has its watches.
#[test]
fn a_follower_applies_a_long_transaction_before_the_leader_has_done_so() {
    let ensemble = Ensemble::new("early-commit", "");
    let (leader, follower) = ensemble.roles();
    let mut client = ensemble.client(follower);
    client.create("/a", b"", 0);
    ensemble.compare(leader, follower);
    let watches = &ensemble.get(leader).parts.watches;
    let result = watches.with(|_| client.set("/a", &[7; 100_000]));
    assert_eq!(result, ErrorCode::Ok);
    ensemble.compare(leader, follower);
}

#[test]
fn sessions_get_their_full_timeout_although_the_new_leader_waits_for_its_tree() {
    let mut ensemble = Ensemble::new("late-service", "");
    let (leader, _) = ensemble.roles();
    let timeout = Duration::from_secs(10);
    let _client = Client::connect_for(ensemble.get(leader).address, timeout);
    let others: Vec<_> = (1..=3).filter(|id| *id != leader).collect();
    others.iter().for_each(|id| ensemble.compare(*id, leader));
    let parts = others.iter().map(|id| ensemble.get(*id).parts.clone());
    let parts: Vec<_> = parts.collect();
    let reading: Vec<_> = parts.iter().map(|it| it.tree.read_long()).collect();
    ensemble.stop(leader);
    // Time has to pass while the new leader waits with its node locked.
    std::thread::sleep(Duration::from_millis(300));
    let released: Vec<_> = parts.iter().map(|it| it.driver.clock.time()).collect();
    drop(reading);
    others.iter().for_each(|id| ensemble.wait(*id));
    for (parts, released) in parts.iter().zip(released) {
        let deadline = parts.driver.look_at_node(|it| it.clock().next_deadline());
        assert!(deadline >= Some(released + timeout));
    }
}

#[test]
fn clients_outlive_the_leader() {
    let mut ensemble = Ensemble::new("outlive", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(other);
    client.create("/before", b"x", 0);
    ensemble.stop(leader);
    // The client keeps its connection, and waits for the next leader.
    client.create("/after", b"x", 1);
    assert_eq!(client.get("/after"), ErrorCode::Ok);
    ensemble.start(leader);
    ensemble.wait(leader);
    ensemble.compare(leader, other);
    let mut back = ensemble.client(leader);
    back.sync();
    assert_eq!(back.get("/after"), ErrorCode::Ok);
    // The leader answers its clients before it closes their connections.
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/last", b"x", 0);
    ensemble.stop(leader);
    client.wait_for_end();
    ensemble.wait(other);
    let mut client = ensemble.client(other);
    client.sync();
    assert_eq!(client.get("/last"), ErrorCode::Ok);
}

/// Clients that repeat nothing need this in a rolling restart.
#[test]
fn busy_clients_lose_no_request_when_their_server_stops() {
    let mut ensemble = Ensemble::new("parting", "");
    let (leader, follower) = ensemble.roles();
    for server in [follower, leader] {
        let writers: Vec<_> = (0..8)
            .map(|number| {
                let (path, mut client) = (format!("/{server}-{number}"), ensemble.client(server));
                client.create(&path, b"", 0);
                std::thread::spawn(move || {
                    while !client.has_ended() {
                        assert_eq!(client.set(&path, b"x"), ErrorCode::Ok);
                    }
                })
            })
            .collect();
        ensemble.stop(server);
        for writer in writers {
            writer.join().expect("each request is answered");
        }
        ensemble.start(server);
        ensemble.wait(server);
    }
}

/// Members pass on everything that the limit allows: forwarded, proposed, from the log, in a
/// snapshot.
#[test]
fn long_transactions_reach_all_servers() {
    let mut ensemble = Ensemble::new("long", "jute.maxbuffer=4000000\n");
    let (leader, other) = ensemble.roles();
    let third = 6 - leader - other;
    let mut client = ensemble.client(other);
    client.create("/a", b"", 0);
    ensemble.stop(third);
    assert_eq!(client.set("/a", &vec![1; 3_900_000]), ErrorCode::Ok);
    client.create("/b", b"", 0);
    ensemble.start(third);
    ensemble.wait(third);
    ensemble.compare(third, other);
    ensemble.stop(third);
    fs::remove_dir_all(ensemble.data(third)).expect("it is removed");
    ensemble.start(third);
    ensemble.wait(third);
    ensemble.compare(third, other);
    // Each server reads its own files.
    for id in 1..=3 {
        ensemble.stop(id);
        ensemble.start(id);
        ensemble.wait(id);
    }
    (1..=3).for_each(|id| ensemble.compare(id, other));
    assert_eq!(ensemble.client(third).get("/b"), ErrorCode::Ok);
}

/// Starts an ensemble whose servers have a gate each, and takes the data of one that does not lead.
/// Also returns the leader, its gate, and the stopped server.
fn with_an_emptied_server(name: &str, lines: &str) -> (Ensemble, usize, Arc<Gate>, usize) {
    let mut ensemble = Ensemble::prepare(name, lines);
    let gates: [Arc<Gate>; 3] = Default::default();
    (1..=3).for_each(|id| ensemble.start_on(id, Arc::new(Gated(gates[id - 1].clone()))));
    (1..=3).for_each(|id| ensemble.wait(id));
    let (leader, other) = ensemble.roles();
    ensemble.stop(other);
    fs::remove_dir_all(ensemble.data(other)).expect("it is removed");
    (ensemble, leader, gates[leader - 1].clone(), other)
}

/// A large snapshot may take longer than `initLimit`. Under load, a learner that comes again needs a
/// newer one each time.
#[test]
fn a_server_joins_before_the_leader_has_finished_its_snapshot() {
    let (mut ensemble, leader, gate, other) = with_an_emptied_server("unfinished", "");
    ensemble.client(leader).create("/node", b"x", 0);
    gate.shut_for_snapshots();
    ensemble.start(other);
    ensemble.wait(other);
    ensemble.compare(other, leader);
    let server = ensemble.get(leader);
    server.wait_until(|| gate.has_held(), "the snapshot is held up");
    gate.set(false);
}

#[test]
fn a_learner_gets_the_first_piece_of_a_snapshot_before_the_second_is_written() {
    let (mut ensemble, leader, gate, other) = with_an_emptied_server("first-piece", "");
    let mut client = ensemble.client(leader);
    for n in 0..5 {
        client.create(&format!("/large-{n}"), &vec![7; 500_000], 0);
    }
    gate.shut_for_snapshots();
    ensemble.start(other);
    let has_a_piece = || {
        let files = fs::read_dir(ensemble.data(other)).expect("a directory");
        files.flatten().any(|file| {
            file.file_name().to_string_lossy().contains(".received.")
                && file.metadata().is_ok_and(|found| found.len() > 0)
        })
    };
    ensemble.get(other).wait_until(has_a_piece, "a piece comes");
    client.create("/meanwhile", b"x", 0);
    gate.set(false);
    ensemble.wait(other);
    ensemble.compare(other, leader);
}

#[test]
fn a_quorum_forms_although_its_snapshot_takes_longer_than_init_limit() {
    let mut ensemble = Ensemble::prepare("slow-snapshot", "tickTime=400\n");
    ensemble.start_alone(1);
    let mut client = ensemble.client(1);
    // Each of these znodes is a piece of the snapshot. Twelve take 3.6 s, and `initLimit` is 2 s.
    for n in 0..12 {
        client.create(&format!("/large-{n}"), &vec![7; 1_000_000], 0);
    }
    ensemble.stop(1);
    // A single sync that takes longer than `initLimit` would rightly end the transfer.
    let gates: [Arc<Gate>; 2] = Default::default();
    gates.iter().for_each(|gate| gate.omit_syncs());
    ensemble.start_on(1, Arc::new(Gated(gates[0].clone())));
    gates[0].slow_down_snapshots(Duration::from_millis(300));
    ensemble.start_on(2, Arc::new(Gated(gates[1].clone())));
    ensemble.wait(2);
    ensemble.compare(2, 1);
    let driver = &ensemble.get(1).parts.driver;
    let epoch = driver.look_at_node(|node| node.peer().epoch());
    assert_eq!(epoch.0, 1, "the first leader has its quorum");
}

#[test]
fn a_snapshot_that_nobody_has_asked_for_makes_way_for_a_learner() {
    let lines = "snapCount=40\n";
    let (mut ensemble, leader, gate, other) = with_an_emptied_server("superseded", lines);
    let mut client = ensemble.client(leader);
    gate.shut_for_snapshots();
    // Each of these znodes is a piece of the snapshot, and the disk holds up the first one.
    for n in 0..5 {
        client.create(&format!("/large-{n}"), &vec![7; 500_000], 0);
    }
    for _ in 0..40 {
        client.set("/large-0", &vec![8; 500_000]);
    }
    let is_held = || gate.has_held();
    ensemble
        .get(leader)
        .wait_until(is_held, "a snapshot is held up");
    ensemble.start(other);
    let server = ensemble.get(leader);
    let driver = &server.parts.driver;
    let is_superseded = || driver.look_at_node(|node| node.is_snapshot_superseded());
    server.wait_until(is_superseded, "the learner waits");
    let tries = || server.parts.storage.snapshots.outcome().tries;
    let before = tries();
    gate.set(false);
    ensemble.wait(other);
    ensemble.compare(other, leader);
    server.wait_until(|| tries() > before, "the learner's snapshot is written");
    assert_eq!(tries(), before + 1);
    assert_eq!(server.parts.storage.snapshots.outcome().error, None);
}

#[test]
fn lost_data_comes_back_as_a_snapshot() {
    let mut ensemble = Ensemble::new("lost", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    let data = vec![7; 500_000];
    for n in 0..20 {
        client.create(&format!("/large-{n}"), &data, 0);
    }
    ensemble.stop(other);
    fs::remove_dir_all(ensemble.data(other)).expect("it is removed");
    ensemble.start(other);
    ensemble.wait(other);
    ensemble.compare(other, leader);
    // The leader's snapshot replaces the empty one.
    let snapshots = ensemble.snapshots(other);
    assert_eq!(snapshots.len(), 1, "{snapshots:?}");
    assert_ne!(snapshots[0], "snapshot.0");
    client.create("/behind", b"x", 0);
    // The leader's data are still there after a restart.
    ensemble.stop(other);
    ensemble.start(other);
    ensemble.wait(other);
    ensemble.compare(other, leader);
}

#[test]
fn server_that_lags_behind_gets_the_log() {
    let mut ensemble = Ensemble::new("behind", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/node", b"", 0);
    ensemble.compare(other, leader);
    ensemble.stop(other);
    let before = ensemble.snapshots(other);
    // More than the leader keeps in memory (`commitLogCount`).
    for _ in 0..1200 {
        client.set("/node", b"x");
    }
    ensemble.start(other);
    ensemble.wait(other);
    ensemble.compare(other, leader);
    assert_eq!(ensemble.snapshots(other), before, "no snapshot was needed");
}

/// Ignores all recovered data.
struct Nothing {
    body: grevy_storage::snapshot::BodyParser,
}

impl Recover for Nothing {
    fn begin(&mut self, _: Option<Zxid>) {
        self.body = grevy_storage::snapshot::BodyParser::default();
    }

    fn snapshot_chunk(&mut self, chunk: &[u8]) -> Result<Fed, Rejected> {
        self.body.feed(chunk, &mut |_| Ok(()))
    }

    fn txn(&mut self, _: Zxid, _: &[u8]) -> Result<(), Rejected> {
        Ok(())
    }
}

/// Appends a transaction that no other server has to the log of one that is stopped.
fn append(ensemble: &Ensemble, id: usize) {
    let directory = ensemble.directory.join(id.to_string());
    let mut nothing = Nothing {
        body: grevy_storage::snapshot::BodyParser::default(),
    };
    let opened = Store::open(
        Arc::new(RealDisk),
        Dirs::both(directory),
        OpenOptions::default(),
        &mut nothing,
    );
    let mut opened = opened.expect("its directory is in order");
    let zxid = opened.log.last_zxid().next();
    let header = TxnHeader {
        session: SessionId(1),
        cxid: Xid(1),
        zxid,
        time: 1,
        op: OpCode::SetData.wire(),
    };
    let txn = Txn::SetData(SetDataTxn {
        path: "/node".into(),
        data: Some(b"never committed".to_vec().into()),
        version: 1,
        reconfig: false,
    });
    let entry = TxnEntry {
        header,
        txn,
        digest: None,
    };
    opened.log.append(zxid, &entry.to_bytes()).expect("room");
    opened.log.close().expect("a disk that works");
}

fn assert_kept(ensemble: &Ensemble, id: usize) {
    let tree = ensemble.get(id).parts.tree.read();
    let data = tree.get("/node").expect("it exists").data();
    assert_eq!(data.map(<[u8]>::to_vec).as_deref(), Some(&b"kept"[..]));
}

#[test]
fn uncommitted_transactions_are_removed() {
    let mut ensemble = Ensemble::new("taken-back", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/node", b"kept", 0);
    ensemble.compare(other, leader);
    ensemble.stop(other);
    append(&ensemble, other);
    ensemble.start(other);
    ensemble.wait(other);
    client.create("/next", b"x", 0);
    ensemble.compare(other, leader);
    assert_kept(&ensemble, other);
}

/// Leaves a server nothing but a snapshot of all its data.
fn keep_only_a_snapshot(ensemble: &Ensemble, id: usize) {
    keep_only_a_changed_snapshot(ensemble, id, |_| {});
}

fn keep_only_a_changed_snapshot(ensemble: &Ensemble, id: usize, change: fn(&mut [u8])) {
    let file = ensemble.directory.join(format!("{id}.cfg"));
    let arguments = Arguments::parse([file.display().to_string()]);
    let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
    let recovered = recovery::recover(&loaded.config, Arc::new(RealDisk), 1);
    let mut recovered = recovered.expect("its directory is in order");
    let info = recovered.tree.start_snapshot();
    let mut body = Vec::new();
    while recovered.tree.snapshot_slice(1000, &mut body) {}
    change(&mut body);
    for file in fs::read_dir(ensemble.data(id)).expect("a directory") {
        let file = file.expect("a file");
        let name = file.file_name().into_string().expect("a name");
        if name.starts_with("snapshot.") || name.starts_with("log.") {
            fs::remove_file(file.path()).expect("it is removed");
        }
    }
    let writer = recovered.store.snapshot(info.zxid, Compression::None);
    let mut writer = writer.expect("room");
    writer.write(&body).expect("room");
    let (zxid, digest) = (info.zxid, info.digest);
    let trailers = options::trailers(&loaded.config.storage, zxid, digest);
    writer.finish(trailers).expect("room");
}

#[test]
fn data_is_replaced_if_transactions_cannot_be_removed() {
    let mut ensemble = Ensemble::new("replaced", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/node", b"kept", 0);
    ensemble.compare(other, leader);
    ensemble.stop(other);
    append(&ensemble, other);
    keep_only_a_snapshot(&ensemble, other);
    ensemble.start(other);
    ensemble.wait(other);
    client.create("/next", b"x", 0);
    ensemble.compare(other, leader);
    assert_kept(&ensemble, other);
    let aside = ensemble.directory.join(format!("{other}/set-aside"));
    let copies = fs::read_dir(aside).expect("what it gave up is set aside");
    assert_eq!(copies.count(), 1);
    // The leader's data are still there after a restart.
    ensemble.stop(other);
    ensemble.start(other);
    ensemble.wait(other);
    ensemble.compare(other, leader);
}

/// A learner cannot know whether its own data is wrong, or the leader's.
#[test]
fn data_with_another_digest_is_set_aside_before_it_is_replaced() {
    let mut ensemble = Ensemble::new("other-digest", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/node", b"kept", 0);
    client.create("/later", b"", 0);
    ensemble.compare(other, leader);
    ensemble.stop(other);
    keep_only_a_changed_snapshot(&ensemble, other, |body| {
        let at = body.windows(4).position(|part| part == b"kept");
        body[at.expect("the value")] = b'w';
    });
    ensemble.start(other);
    ensemble.wait(other);
    client.create("/next", b"x", 0);
    let digest = |id: usize| ensemble.get(id).parts.tree.read().digest();
    let is_replaced = || digest(other) == digest(leader);
    ensemble.get(other).wait_until(is_replaced, "the repair");
    assert_kept(&ensemble, other);
    let aside = ensemble.directory.join(format!("{other}/set-aside"));
    let copies = fs::read_dir(aside).expect("what it gave up is set aside");
    assert_eq!(copies.count(), 1);
}

#[test]
fn data_stays_under_other_names_if_the_disk_has_no_room_for_a_copy() {
    let mut ensemble = Ensemble::new("no-room-aside", "");
    let (leader, other) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/node", b"kept", 0);
    ensemble.compare(other, leader);
    ensemble.stop(other);
    append(&ensemble, other);
    keep_only_a_snapshot(&ensemble, other);
    let copies = ensemble.directory.join(format!("{other}/set-aside"));
    let gate = Arc::new(Gate::default());
    gate.fill(move |file| file.starts_with(&copies));
    ensemble.start_on(other, Arc::new(Gated(gate)));
    ensemble.wait(other);
    client.create("/next", b"x", 0);
    ensemble.compare(other, leader);
    assert_kept(&ensemble, other);
    let copies = ensemble
        .directory
        .join(format!("{other}/set-aside/1/version-2"));
    let files = fs::read_dir(copies).expect("the server tried to keep a copy");
    assert_eq!(files.count(), 0, "nothing is left of the copy");
    let files = ensemble.files(other).into_iter();
    let mut kept = files.filter(|(name, _)| name.starts_with("grevy.apart."));
    let text = b"never committed";
    assert!(kept.any(|(_, content)| content.windows(text.len()).any(|part| part == text)));
}

#[test]
fn members_move_one_after_the_other() {
    let lines = "reconfigEnabled=true\nskipACL=yes\n";
    let ensemble = Ensemble::new("moving", lines);
    let ports = ports::<9>();
    let new = |id: usize| {
        let first = 3 * (id - 1);
        let (quorum, election, client) = (ports[first], ports[first + 1], ports[first + 2]);
        format!("server.{id}=127.0.0.1:{quorum}:{election};127.0.0.1:{client}")
    };
    let new: Vec<String> = (1..=3).map(new).collect();
    let clients: Vec<SocketAddr> = (0..3)
        .map(|n| (Ipv4Addr::LOCALHOST, ports[3 * n + 2]).into())
        .collect();
    // The leader comes last, because another server has to replace it.
    let (leader, _) = ensemble.roles();
    for id in (1..=3).filter(|id| *id != leader).chain([leader]) {
        let mut client = ensemble.client(id);
        assert_eq!(client.join(&new[id - 1]), ErrorCode::Ok);
        let moved = || TcpStream::connect(clients[id - 1]).is_ok();
        ensemble.get(id).wait_until(moved, "its client port moves");
        (1..=3).for_each(|id| ensemble.wait(id));
    }
    for (n, address) in clients.iter().enumerate() {
        let path = format!("/{n}");
        Client::connect(*address).create(&path, b"x", 0);
        for other in &clients {
            let mut client = Client::connect(*other);
            client.sync();
            assert_eq!(client.get(&path), ErrorCode::Ok);
        }
    }
}
