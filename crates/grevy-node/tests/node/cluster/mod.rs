//! An ensemble under test: nodes with disks that remember, and messages in any order that streams
//! allow. Random choices come from a seed.

use grevy_node::{
    Action, ClientId, Clients, CloseReason, Connection, Node, NodeConfig, Now, Output, Part,
    PeerOutput, Shell, Status, Time, View,
};
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::election::Notification;
use grevy_proto::jute::{Decode, Encode, Reader};
use grevy_proto::quorum::Packet;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{Create, RequestHeader};
use grevy_proto::txn::{CreateKind, CreateTxn, Txn, TxnEntry, TxnHeader, encode_entry};
use grevy_proto::{Acl, Epoch, ErrorCode, OpCode, ServerId, SessionId, Xid, Zxid};
use grevy_tree::watch::WatchTable;
use grevy_tree::{Fed, Loader, Tree, TreeConfig};
use grevy_zab::{
    ElectionConfig, EnsembleMembers, Epochs, Limits, LinkId, LogEntry, Memberships, Origin,
    PeerConfig, Recovered, Timing, VoterStatus,
};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

mod clients;
mod faults;
mod shell;

pub const TICK: Duration = Duration::from_millis(500);

/// The part of a server that survives a crash.
#[derive(Default, Clone)]
pub struct Disk {
    epochs: Epochs,
    origin: Origin,
    log: Vec<(Zxid, Arc<[u8]>)>,
    snapshots: BTreeMap<Zxid, Vec<u8>>,
}

/// The connections of one server.
#[derive(Default)]
pub struct Connections {
    all: RefCell<BTreeMap<ClientId, Connection>>,
    /// The clients that read more slowly than their events come.
    lagging: Vec<ClientId>,
    /// Number of looks whether a waiting client has hung up. Each costs a real server calls of the system.
    looks_for_hangups: Cell<usize>,
}

impl Clients for Connections {
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.all.with(client, f)
    }

    fn drops_stale(&self, client: ClientId) -> bool {
        self.looks_for_hangups.update(|looks| looks + 1);
        self.all.drops_stale(client)
    }

    fn lags(&self, client: ClientId) -> bool {
        self.lagging.contains(&client)
    }
}

struct Running {
    node: Node,
    tree: Tree,
    watches: RefCell<WatchTable>,
    clients: Connections,
    /// Unread output of connections that were closed.
    dropped: BTreeMap<ClientId, Vec<u8>>,
    /// Tasks for the disk that are ordered and not done.
    orders: VecDeque<Output>,
    links: BTreeMap<LinkId, (usize, LinkId)>,
    received: Option<(Zxid, Vec<u8>, Tree)>,
    notes: Vec<String>,
    /// Version of the newest configuration that files would have.
    last_seen: i64,
    /// How often the test changed the state without a transaction.
    corrupted: u32,
}

struct Server {
    id: ServerId,
    config: NodeConfig,
    disk: Disk,
    /// Number of starts.
    starts: u32,
    run: Option<Running>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Channel {
    Election(usize, usize),
    /// Messages to this end of a link.
    Link(usize, LinkId),
}

enum Message {
    Notification(Notification),
    Bytes(Vec<u8>),
    Snapshot(Zxid, Vec<u8>),
    Closed,
}

pub struct Cluster {
    servers: Vec<Server>,
    members: EnsembleMembers,
    /// Configurations in the files of single servers, where they differ from `members`.
    pub own_members: BTreeMap<usize, EnsembleMembers>,
    pub now: Now,
    channels: BTreeMap<Channel, VecDeque<Message>>,
    /// Directed pairs between which nothing gets through.
    cut: BTreeSet<(usize, usize)>,
    random: u64,
    next_client: u32,
    next_link: u32,
    next_xid: i32,
    /// Entries that any server applied, by zxid.
    applied: BTreeMap<Zxid, Vec<u8>>,
    pub commit_log: usize,
    pub limits: Limits,
    /// `syncLimit`, in ticks.
    pub sync_limit: u32,
    /// Whether reconfigurations are enabled.
    pub reconfig: bool,
    /// Whether learners are always sent a snapshot.
    pub always_snapshot: bool,
    /// Servers whose quorum ports nobody can reach.
    pub deaf: BTreeSet<usize>,
    /// Servers whose disks get nothing done.
    pub stuck: BTreeSet<usize>,
    /// Servers whose disks have room for the log, but for no snapshot.
    pub full: BTreeSet<usize>,
    /// Servers that read no messages.
    pub behind: BTreeSet<usize>,
    /// Pairs of a sender and a receiver whose packets wait on their way.
    pub held_up: BTreeSet<(usize, usize)>,
    /// Servers that do not say that they know the dialect of ClickHouse Keeper, as Java servers.
    pub lacks_dialect: BTreeSet<usize>,
    /// Whether reads of new connections wait until the leader is confirmed.
    pub confirm_reads: bool,
    /// Whether leaders say nothing about their syncs, as ZooKeeper's do.
    pub leaders_are_java: bool,
    /// Whether learners introduce themselves as ZooKeeper's do.
    pub learners_are_java: bool,
    /// Whether a leader's state was changed. Each server then finds a mismatch for each transaction of that leader.
    has_wrong_digests: bool,
    /// Servers that refuse each connection to their quorum ports once it is up.
    pub refusing: BTreeSet<usize>,
}

fn tree_config() -> TreeConfig {
    TreeConfig {
        hash_seed: 1,
        extended_types: true,
        emulate_353_ttl: false,
        digest: true,
    }
}

impl Cluster {
    /// Creates servers: 1 to `voters` vote, `observers` more do not.
    pub fn new(voters: usize, observers: usize, seed: u64) -> Self {
        let count = voters + observers;
        let text: String = (1..=count)
            .map(|id| {
                let role = if id <= voters {
                    "participant"
                } else {
                    "observer"
                };
                format!("server.{id}=host{id}:2888:3888:{role};2181\n")
            })
            .collect();
        let members = EnsembleMembers::parse(&text).unwrap();
        let servers = (1..=count)
            .map(|id| Server {
                id: ServerId(id as i64),
                config: NodeConfig {
                    server_id: ServerId(id as i64),
                    tick: TICK,
                    min_session_timeout: TICK * 2,
                    seed: seed + id as u64,
                    ..NodeConfig::default()
                },
                disk: Disk::default(),
                starts: 0,
                run: None,
            })
            .collect();
        Self {
            servers,
            members,
            own_members: BTreeMap::new(),
            now: Now {
                time: Time(1_000_000),
                wall_ms: 1_700_000_000_000,
            },
            channels: BTreeMap::new(),
            cut: BTreeSet::new(),
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            next_client: 0,
            next_link: 0,
            next_xid: 1,
            applied: BTreeMap::new(),
            commit_log: 5,
            limits: Limits {
                seed,
                ..Limits::default()
            },
            sync_limit: 5,
            reconfig: false,
            always_snapshot: false,
            deaf: BTreeSet::new(),
            stuck: BTreeSet::new(),
            full: BTreeSet::new(),
            behind: BTreeSet::new(),
            held_up: BTreeSet::new(),
            lacks_dialect: BTreeSet::new(),
            confirm_reads: false,
            leaders_are_java: false,
            learners_are_java: false,
            has_wrong_digests: false,
            refusing: BTreeSet::new(),
        }
    }

    pub fn below(&mut self, n: usize) -> usize {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random % n as u64) as usize
    }

    pub fn len(&self) -> usize {
        self.servers.len()
    }

    /// Changes the settings of all servers, before they start.
    pub fn configure(&mut self, f: impl Fn(&mut NodeConfig)) {
        self.servers.iter_mut().for_each(|s| f(&mut s.config));
    }

    pub fn start_all(&mut self) {
        (0..self.len()).for_each(|at| self.start(at));
    }

    pub fn start(&mut self, at: usize) {
        let server = &mut self.servers[at];
        assert!(server.run.is_none());
        server.starts += 1;
        server.config.run = server.starts;
        let disk = &server.disk;
        let (mut tree, base) = match disk.snapshots.last_key_value() {
            Some((zxid, body)) => (load(*zxid, body), *zxid),
            None => (Tree::new(tree_config()), Zxid(0)),
        };
        let mut recent = Vec::new();
        for (zxid, entry) in disk.log.iter().filter(|(zxid, _)| *zxid > base) {
            let decoded = TxnEntry::from_bytes(entry).unwrap();
            tree.apply(&decoded.header, &decoded.txn, &mut |_| {});
            recent.push(LogEntry {
                zxid: *zxid,
                bytes: entry.clone(),
            });
        }
        let is_empty = tree.last_zxid() == Zxid(0) && disk.epochs.accepted == Epoch(0);
        let recovered = Recovered {
            last: tree.last_zxid(),
            epochs: disk.epochs,
            recent: recent.split_off(recent.len().saturating_sub(self.commit_log)),
            voter_status: match is_empty {
                true => VoterStatus::Empty,
                false => VoterStatus::Normal,
            },
        };
        let peer = PeerConfig {
            id: server.id,
            timing: Timing {
                tick: TICK,
                init: TICK * 10,
                sync: TICK * self.sync_limit,
                connect: TICK * 10,
            },
            election: ElectionConfig {
                min_interval: Duration::from_millis(200),
                max_interval: Duration::from_millis(1000),
                finalize_wait: Duration::from_millis(200),
                begin_wait: Duration::from_millis(200),
                reconfig: self.reconfig,
            },
            limits: self.limits,
            commit_log: self.commit_log,
            always_snapshot: self.always_snapshot,
            read_log: true,
            reconfig: self.reconfig,
        };
        let members = self.own_members.get(&at).unwrap_or(&self.members);
        let members = Memberships::new(members.clone());
        let node = Node::member_with(
            server.config.clone(),
            peer,
            members,
            recovered,
            disk.origin.clone(),
            &tree,
            self.now,
        );
        server.run = Some(Running {
            node,
            tree,
            watches: RefCell::new(WatchTable::new(1)),
            clients: Connections::default(),
            dropped: BTreeMap::new(),
            orders: VecDeque::new(),
            links: BTreeMap::new(),
            received: None,
            notes: Vec::new(),
            last_seen: 0,
            corrupted: 0,
        });
        for other in 0..self.len() {
            if other != at && self.is_up(other) {
                self.channels.remove(&Channel::Election(at, other));
                self.call(at, |node, now, _, _| {
                    node.election_peer(now, ServerId(other as i64 + 1), true);
                });
                self.call(other, |node, now, _, _| {
                    node.election_peer(now, ServerId(at as i64 + 1), true);
                });
            }
        }
        self.settle(at);
    }

    pub fn is_up(&self, at: usize) -> bool {
        self.servers[at].run.is_some()
    }

    fn run(&mut self, at: usize) -> &mut Running {
        self.servers[at].run.as_mut().expect("the server runs")
    }

    pub fn part(&self, at: usize) -> Option<Part> {
        Some(self.servers[at].run.as_ref()?.node.part().clone())
    }

    pub fn status(&self, at: usize) -> Option<Status> {
        Some(self.servers[at].run.as_ref()?.node.status())
    }

    pub fn serves(&self, at: usize) -> bool {
        self.servers[at]
            .run
            .as_ref()
            .is_some_and(|run| run.node.status() == Status::Serving)
    }

    pub fn leader(&self) -> Option<usize> {
        (0..self.len())
            .find(|at| self.serves(*at) && matches!(self.part(*at), Some(Part::Leading { .. })))
    }

    pub fn last_zxid(&self, at: usize) -> Zxid {
        self.servers[at].run.as_ref().unwrap().tree.last_zxid()
    }

    pub fn node(&self, at: usize) -> &Node {
        &self.servers[at].run.as_ref().unwrap().node
    }

    pub fn long_writes(&self, at: usize) -> usize {
        self.servers[at].run.as_ref().unwrap().node.long_writes()
    }

    pub fn long_ends(&self, at: usize) -> usize {
        let run = self.servers[at].run.as_ref().unwrap();
        run.node.long_ends(&run.tree)
    }

    pub fn slows_writers(&self, at: usize) -> bool {
        let run = self.servers[at].run.as_ref();
        run.is_some_and(|run| run.node.slows_writers())
    }

    pub fn take_turn(&mut self, at: usize) -> bool {
        let mut has_turn = false;
        self.call(at, |node, now, tree, _| {
            has_turn = node.take_turn(now, tree)
        });
        has_turn
    }

    pub fn end_turn(&mut self, at: usize) {
        self.call(at, |node, now, tree, _| node.end_turn(now, tree));
    }

    pub fn digest(&self, at: usize) -> i64 {
        self.servers[at].run.as_ref().unwrap().tree.digest()
    }

    /// Whether the ensemble knows the session, by this server's state.
    pub fn knows_session(&self, at: usize, session: SessionId) -> bool {
        let run = self.servers[at].run.as_ref().unwrap();
        run.tree.sessions().contains(session)
    }

    pub fn exists(&self, at: usize, path: &str) -> bool {
        let run = self.servers[at].run.as_ref().unwrap();
        run.tree.get(path).is_some()
    }

    /// The members of the ensemble, by this server's state.
    pub fn told_members(&self, at: usize) -> Option<String> {
        let run = self.servers[at].run.as_ref().unwrap();
        let data = run.tree.get("/zookeeper/config")?.data()?.to_vec();
        String::from_utf8(data).ok()
    }

    pub fn members(&self) -> String {
        self.members.to_string()
    }

    pub fn notes(&self) -> Vec<String> {
        let runs = self.servers.iter().filter_map(|server| {
            let run = server.run.as_ref()?;
            Some(
                run.notes
                    .iter()
                    .map(|note| format!("{}: {note}", server.id.0)),
            )
        });
        runs.flatten().collect()
    }

    pub fn call(&mut self, at: usize, f: impl FnOnce(&mut Node, Now, &Tree, &Connections)) {
        let now = self.now;
        if let Some(run) = &mut self.servers[at].run {
            f(&mut run.node, now, &run.tree, &run.clients);
        }
        self.settle(at);
    }

    /// The server that a learner says it is connected to.
    pub fn master(&self, at: usize) -> Option<i64> {
        let run = self.servers[at].run.as_ref().unwrap();
        run.node.peer().master().map(|master| master.0)
    }

    /// The servers that this one is connected to.
    pub fn linked(&self, at: usize) -> BTreeSet<usize> {
        let run = self.servers[at].run.as_ref().unwrap();
        run.links.values().map(|(far, _)| *far).collect()
    }

    /// Lets one thing happen somewhere, or time pass.
    pub fn step(&mut self) {
        if self.below(20) == 0 || !self.step_at_once() {
            let micros = 1 + self.below(20_000) as u64;
            self.pass(Duration::from_micros(micros));
        }
    }

    /// Runs until `done`, for `limit` at most. Time passes only while nothing is under way.
    pub fn run_within(&mut self, what: &str, limit: Duration, done: impl Fn(&Self) -> bool) {
        let end = self.now.time + limit;
        while !done(self) {
            if !self.step_at_once() {
                self.pass(Duration::from_millis(1));
                let notes = self.notes();
                assert!(self.now.time <= end, "{what}: waits\n{}", notes.join("\n"));
            }
        }
    }

    /// Does a random number of the things that are under way, fewer than `most`, while no time passes.
    pub fn take_some_steps(&mut self, most: usize) {
        for _ in 0..self.below(most) {
            self.step_at_once();
        }
    }

    /// Does everything that is under way, while no time passes.
    pub fn finish_all(&mut self) {
        while self.step_at_once() {}
    }

    /// Like [`Cluster::finish_all`], with the timers that are due already.
    pub fn finish_all_due(&mut self) {
        self.finish_all();
        while (0..self.len()).any(|at| self.is_due(at)) {
            self.pass(Duration::ZERO);
            self.finish_all();
        }
    }

    /// Whether the server's timer is due.
    pub fn is_due(&self, at: usize) -> bool {
        let run = self.servers[at].run.as_ref();
        let next = run.and_then(|run| run.node.next_timeout());
        next.is_some_and(|next| next <= self.now.time)
    }

    /// Does one of the things that are under way; `false`: there is none.
    fn step_at_once(&mut self) -> bool {
        let channels: Vec<Channel> = self
            .channels
            .keys()
            .filter(|channel| match channel {
                Channel::Election(_, to) | Channel::Link(to, _) => {
                    self.is_up(*to) && !self.behind.contains(to) && !self.is_held_up(channel)
                }
            })
            .cloned()
            .collect();
        let disks: Vec<usize> = (0..self.len())
            .filter(|at| {
                let run = self.servers[*at].run.as_ref();
                run.is_some_and(|run| !run.orders.is_empty()) && !self.stuck.contains(at)
            })
            .collect();
        let count = channels.len() + disks.len();
        if count == 0 {
            return false;
        }
        let which = self.below(count);
        match channels.get(which) {
            Some(channel) => self.deliver(channel),
            None => self.disk_step(disks[which - channels.len()]),
        }
        self.note_applied();
        true
    }

    fn pass(&mut self, time: Duration) {
        self.now.time = self.now.time + time;
        self.now.wall_ms += time.as_millis() as i64;
        for at in 0..self.len() {
            if self.is_due(at) {
                self.call(at, |node, now, tree, clients| {
                    node.handle_timeout(now, tree, clients);
                });
            }
        }
    }

    /// Runs until `done`, or panics after `limit` of simulated time.
    pub fn run_until(&mut self, what: &str, limit: Duration, done: impl Fn(&Self) -> bool) {
        let end = self.now.time + limit;
        while !done(self) {
            assert!(
                self.now.time < end,
                "{what}: not within {limit:?}\n{}",
                self.notes().join("\n")
            );
            self.step();
        }
    }

    /// Runs until every server serves, or panics after `limit` of simulated time.
    pub fn all_serve(&mut self, limit: Duration) {
        self.run_until("all serve", limit, |c| (0..c.len()).all(|at| c.serves(at)));
    }

    pub fn run_for(&mut self, time: Duration) {
        let end = self.now.time + time;
        while self.now.time < end {
            self.step();
        }
    }

    /// Checks P23: all servers apply the same bytes for a zxid.
    fn note_applied(&mut self) {
        for server in &self.servers {
            let Some(run) = &server.run else { continue };
            let last = run.tree.last_zxid();
            if !self.serves(server.id.0 as usize - 1) {
                continue;
            }
            for (zxid, entry) in server.disk.log.iter().rev() {
                if *zxid > last {
                    continue;
                }
                match self.applied.get(zxid) {
                    None => {
                        self.applied.insert(*zxid, entry.to_vec());
                    }
                    Some(known) => {
                        assert_eq!(known[..], entry[..], "P23: {zxid} differs");
                        break;
                    }
                }
            }
        }
    }

    /// Checks that all running servers have everything that any served.
    pub fn check_agreement(&self) {
        let newest = self.applied.keys().next_back().copied();
        let mut digests = BTreeSet::new();
        for at in (0..self.len()).filter(|at| self.is_up(*at)) {
            assert!(
                Some(self.last_zxid(at)) >= newest,
                "P10: server {} lost",
                at + 1
            );
            digests.insert((self.last_zxid(at), self.digest(at)));
        }
        assert!(digests.len() <= 1, "P29: {digests:?}");
    }
}

/// Encodes a transaction that no client asked for, as in a proposal.
pub fn forged_entry(zxid: Zxid, txn: &Txn<'_>) -> Vec<u8> {
    let header = TxnHeader {
        session: SessionId::NONE,
        cxid: Xid(0),
        zxid,
        time: 0,
        op: txn.op().wire(),
    };
    let mut entry = Vec::new();
    encode_entry(&header, txn, None, &mut entry);
    entry
}

/// Encodes a create request; `flags` say the kind of znode.
pub fn create_record(path: &str, flags: i32) -> Vec<u8> {
    Create {
        path: path.into(),
        data: None,
        acl: vec![Acl::OPEN],
        flags,
    }
    .to_bytes()
}

fn load(zxid: Zxid, body: &[u8]) -> Tree {
    let mut loader = Loader::new(tree_config(), zxid);
    assert!(matches!(loader.feed(body), Ok(Fed::Done(_))));
    loader.finish().unwrap()
}

fn rebuild_tree(disk: &Disk) -> Tree {
    let (mut tree, base) = match disk.snapshots.last_key_value() {
        Some((zxid, body)) => (load(*zxid, body), *zxid),
        None => (Tree::new(tree_config()), Zxid(0)),
    };
    for (_, entry) in disk.log.iter().filter(|(zxid, _)| *zxid > base) {
        let decoded = TxnEntry::from_bytes(entry).unwrap();
        tree.apply(&decoded.header, &decoded.txn, &mut |_| {});
    }
    tree
}
