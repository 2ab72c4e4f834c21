//! Tests of the quorum port over real sockets. The other server is played by the tests.

use super::*;
use crate::config::Config;
use crate::peers::secure;
use crate::storage::log_queue::Received;
use crate::storage::options;
use grevy_proto::HostPort;
use grevy_proto::quorum::{LearnerInfo, SNAPSHOT_SIGNATURE};
use grevy_proto::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
use grevy_proto::{Acl, Encode, Epoch, OpCode, SessionId, Xid, Zxid};
use grevy_storage::snapshot::Trailers;
use grevy_storage::testing::MemDisk;
use grevy_storage::{Compression, Dirs, OpenOptions, Recover, Rejected, Store};
use grevy_tree::Tree;
use grevy_zab::LinkId;
use std::path::Path;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

const LONG: Duration = Duration::from_secs(20);

#[derive(Debug, PartialEq)]
enum Event {
    Dialled(u64, LinkId),
    Failed(u64),
    Packets(LinkId, bool, Vec<Packet>),
    /// The last field is the number of znodes.
    Snapshot(LinkId, Zxid, usize),
    NoRoom(String),
    Lost(LinkId),
}

struct Heard(UnboundedSender<Event>);

impl Heard {
    fn say(&self, event: Event) {
        let _ = self.0.send(event);
    }
}

impl Events for Heard {
    fn election_message(&self, _: ServerId, _: grevy_proto::election::Notification) {}
    fn election_peer(&self, _: ServerId, _: bool) {}

    fn link_dialled(&self, dial: Dial, link: LinkId) {
        self.say(Event::Dialled(dial.number, link));
    }

    fn dial_failed(&self, dial: Dial) {
        self.say(Event::Failed(dial.number));
    }

    fn link_packets(&self, link: LinkId, accepted: Option<LearnerPort>, packets: Vec<Packet>) {
        self.say(Event::Packets(link, accepted.is_some(), packets));
    }

    fn snapshot_received(&self, link: LinkId, received: Received) {
        let znodes = received.tree.znode_count();
        self.say(Event::Snapshot(link, received.zxid, znodes));
        received.file.install().unwrap();
    }

    fn snapshot_without_room(&self, _: LinkId, why: String) {
        self.say(Event::NoRoom(why));
    }

    fn link_lost(&self, link: LinkId) {
        self.say(Event::Lost(link));
    }
}

/// A server under test.
struct Subject {
    quorum: QuorumPort,
    events: UnboundedReceiver<Event>,
    address: SocketAddr,
    disk: MemDisk,
    config: Config,
}

struct Nothing;

impl Recover for Nothing {
    fn begin(&mut self, _: Option<Zxid>) {}
    fn snapshot_chunk(&mut self, _: &[u8]) -> Result<grevy_storage::snapshot::Fed, Rejected> {
        Err(Rejected("none is expected".to_owned()))
    }
    fn txn(&mut self, _: Zxid, _: &[u8]) -> Result<(), Rejected> {
        Err(Rejected("none is expected".to_owned()))
    }
}

impl Subject {
    fn new() -> Self {
        Self::edited(|_| ())
    }

    fn with(init_limit: Duration) -> Self {
        Self::edited(|settings| settings.init_limit = init_limit)
    }

    fn edited(edit: impl FnOnce(&mut Settings)) -> Self {
        let arguments = ["2181".to_owned(), "/zk".to_owned()];
        let arguments = crate::config::Arguments::parse(arguments);
        let config = crate::config::load(&arguments, &crate::config::OnDisk);
        let config = config.unwrap().config;
        let disk = MemDisk::new();
        let dirs = Dirs::both("/zk");
        let opened = Store::open(disk.shared(), dirs, OpenOptions::default(), &mut Nothing);
        let snapshots = SnapshotSettings {
            store: opened.unwrap().store,
            compression: Compression::Gzip,
            storage: config.storage.clone(),
            tree: options::tree_config(&config, 1),
            field_limit: options::field_limit(&config),
        };
        let mut settings = Settings {
            me: ServerId(1),
            connect_timeout: LONG,
            hello_timeout: LONG,
            listen_everywhere: false,
            silence: LONG,
            several_addresses: false,
            init_limit: LONG,
            connect_pause: Duration::ZERO,
            observer_port: None,
        };
        edit(&mut settings);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let (sender, events) = unbounded_channel();
        let events_to = Arc::new(Heard(sender));
        let quorum = QuorumPort::new(
            Arc::new(settings),
            Arc::default(),
            events_to,
            Arc::default(),
            snapshots,
        );
        tokio::spawn(quorum.clone().accept(listener, LearnerPort::Quorum));
        Self {
            quorum,
            events,
            address,
            disk,
            config,
        }
    }

    async fn heard(&mut self) -> Event {
        let event = tokio::time::timeout(LONG, self.events.recv()).await;
        event.unwrap().unwrap()
    }

    async fn connect(&self) -> Stream {
        Stream {
            stream: TcpStream::connect(self.address).await.unwrap(),
            received: Vec::new(),
        }
    }

    /// Connects a learner that has introduced itself.
    async fn learner(&mut self) -> (Stream, Arc<Link>) {
        let mut stream = self.connect().await;
        stream.send(&[info()]).await;
        let Event::Packets(id, true, packets) = self.heard().await else {
            panic!("no new link");
        };
        assert_eq!(packets, [info()]);
        (stream, self.quorum.links.get(id).unwrap())
    }

    /// Makes a link to a leader that the test plays.
    async fn leader(&mut self) -> (Stream, Arc<Link>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        self.quorum.dial(dial(1), vec![address.parse().unwrap()]);
        let stream = Stream {
            stream: listener.accept().await.unwrap().0,
            received: Vec::new(),
        };
        let Event::Dialled(1, id) = self.heard().await else {
            panic!("not dialled");
        };
        (stream, self.quorum.links.get(id).unwrap())
    }
}

/// The other end of a connection.
struct Stream {
    stream: TcpStream,
    received: Vec<u8>,
}

impl Stream {
    async fn send(&mut self, packets: &[Packet]) {
        let bytes: Vec<u8> = packets.iter().flat_map(Encode::to_bytes).collect();
        self.stream.write_all(&bytes).await.unwrap();
    }

    async fn receive(&mut self) -> Packet {
        loop {
            let parsed = Packet::parse(&self.received, 1 << 20).unwrap();
            if let Some((packet, used)) = parsed {
                self.received.drain(..used);
                return packet;
            }
            let read = self.stream.read_buf(&mut self.received);
            let read = tokio::time::timeout(LONG, read).await;
            assert_ne!(read.unwrap().unwrap(), 0);
        }
    }

    async fn ends(mut self) {
        let rest = self.stream.read_to_end(&mut self.received);
        match tokio::time::timeout(LONG, rest).await.unwrap() {
            Ok(_) => assert!(self.received.is_empty(), "{:?}", self.received),
            Err(error) => assert_eq!(error.kind(), io::ErrorKind::ConnectionReset),
        }
    }
}

fn info() -> Packet {
    Packet::LearnerInfo(LearnerInfo {
        observer: false,
        accepted_epoch: Epoch(3),
        server: Some(ServerId(2)),
        config_version: 0,
        acknowledges: false,
        restores: false,
        least_epoch: Epoch(0),
    })
}

fn dial(number: u64) -> Dial {
    Dial {
        number,
        leader: ServerId(2),
        timeout: LONG,
        port: LearnerPort::Quorum,
    }
}

fn proposal(counter: u32, size: usize) -> Packet {
    Packet::Proposal {
        zxid: Zxid::new(Epoch(3), counter),
        entry: vec![counter as u8; size].into(),
    }
}

#[tokio::test]
async fn packets_both_ways() {
    let mut subject = Subject::new();
    let (mut stream, link) = subject.learner().await;
    for counter in 1..4 {
        link.push(&proposal(counter, 100_000));
        link.push(&Packet::Commit(Zxid::new(Epoch(3), counter)));
        link.send_now();
    }
    for counter in 1..4 {
        assert_eq!(stream.receive().await, proposal(counter, 100_000));
        let commit = Packet::Commit(Zxid::new(Epoch(3), counter));
        assert_eq!(stream.receive().await, commit);
    }
    // Each read gives one batch. An incomplete packet waits for its end.
    let acks = [Packet::Ack(Zxid(1)), Packet::Ack(Zxid(2)), proposal(9, 10)];
    let bytes: Vec<u8> = acks.iter().flat_map(Encode::to_bytes).collect();
    let (most, last) = bytes.split_at(bytes.len() - 1);
    stream.stream.write_all(most).await.unwrap();
    let expected = Event::Packets(link.id(), false, acks[..2].to_vec());
    assert_eq!(subject.heard().await, expected);
    stream.stream.write_all(last).await.unwrap();
    let expected = Event::Packets(link.id(), false, acks[2..].to_vec());
    assert_eq!(subject.heard().await, expected);
    for byte in proposal(5, 50).to_bytes() {
        stream.stream.write_all(&[byte]).await.unwrap();
    }
    let expected = Event::Packets(link.id(), false, vec![proposal(5, 50)]);
    assert_eq!(subject.heard().await, expected);
    drop(stream);
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
    assert!(subject.quorum.links.is_empty());
}

#[tokio::test]
async fn a_link_that_is_hung_up_sends_what_is_queued() {
    let mut subject = Subject::new();
    let (mut stream, link) = subject.learner().await;
    link.push(&proposal(1, 3_000_000));
    link.push(&Packet::UpToDate);
    link.hang_up();
    link.push(&Packet::Sync);
    // Packets that still come in do not reach the node any more.
    stream.send(&[Packet::Ack(Zxid(1))]).await;
    // A packet that takes several reads is no reason to end the link early.
    stream.send(&vec![proposal(99, 900_000); 20]).await;
    let large = stream.receive_large().await;
    assert_eq!(large, proposal(1, 3_000_000));
    assert_eq!(stream.receive().await, Packet::UpToDate);
    stream.ends().await;
    drop(link);
    let (stream, link) = subject.learner().await;
    drop(stream);
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
}

impl Stream {
    async fn receive_large(&mut self) -> Packet {
        loop {
            let parsed = Packet::parse(&self.received, 1 << 30).unwrap();
            if let Some((packet, used)) = parsed {
                self.received.drain(..used);
                return packet;
            }
            assert_ne!(self.stream.read_buf(&mut self.received).await.unwrap(), 0);
        }
    }
}

#[tokio::test]
async fn connections_that_are_not_from_learners_are_closed() {
    let mut subject = Subject::new();
    let long = [&11i32.to_be_bytes()[..], &[0; 8], &4096i32.to_be_bytes()].concat();
    for (what, bytes) in [
        ("garbage", b"GET / HTTP/1.1\r\n\r\n....".to_vec()),
        ("no introduction", Packet::Ack(Zxid(1)).to_bytes()),
        ("too long an introduction", long),
    ] {
        eprintln!("{what}");
        let mut stream = subject.connect().await;
        stream.stream.write_all(&bytes).await.unwrap();
        stream.ends().await;
    }
    // A learner must not send packets of a leader either, or bytes that are not a packet.
    let snap = Packet::Snap(Zxid(5)).to_bytes();
    let junk = [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 0xff, 0xff, 0xff];
    for (bytes, heard) in [(snap, true), (junk.to_vec(), false)] {
        let (mut stream, link) = subject.learner().await;
        stream.stream.write_all(&bytes).await.unwrap();
        stream.ends().await;
        if heard {
            let packets = vec![Packet::Snap(Zxid(5))];
            let expected = Event::Packets(link.id(), false, packets);
            assert_eq!(subject.heard().await, expected);
        }
        assert_eq!(subject.heard().await, Event::Lost(link.id()));
    }
}

#[tokio::test]
async fn an_election_connection_is_recognised() {
    let hello = Hello {
        server: ServerId(2),
        addresses: Vec::new(),
    };
    for bytes in [hello.encode_v1(), hello.encode_v2()] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut caller = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        caller.write_all(&bytes).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let error = introduction(&Security::default(), stream)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains("it is an election connection"), "{error}");
    }
}

#[tokio::test]
async fn silence_ends_a_link() {
    let mut subject = Subject::new();
    let (stream, link) = subject.learner().await;
    link.set_patience(Duration::from_millis(20));
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
    stream.ends().await;
    // Silence before the introduction ends the connection, too.
    let subject = Subject::with(Duration::from_millis(20));
    subject.connect().await.ends().await;
}

#[tokio::test]
async fn failed_connections_to_a_leader_are_reported() {
    let mut subject = Subject::new();
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let nobody: HostPort = nobody.unwrap().to_string().parse().unwrap();
    subject.quorum.dial(dial(1), vec![nobody]);
    assert_eq!(subject.heard().await, Event::Failed(1));
    subject.quorum.dial(dial(2), Vec::new());
    assert_eq!(subject.heard().await, Event::Failed(2));
    // A later order ends an earlier one.
    let somebody: HostPort = subject.address.to_string().parse().unwrap();
    subject.quorum.dial(dial(3), Vec::new());
    subject.quorum.dial(dial(4), vec![somebody]);
    assert!(matches!(subject.heard().await, Event::Dialled(4, _)));
}

/// A tree of some size.
fn tree(config: &Config) -> Tree {
    let mut tree = Tree::new(options::tree_config(config, 7));
    for n in 0..2000u32 {
        let header = TxnHeader {
            session: SessionId(5),
            cxid: Xid(1),
            zxid: Zxid::new(Epoch(2), n + 1),
            time: 0,
            op: OpCode::Create.wire(),
        };
        let txn = Txn::Create(CreateTxn {
            kind: CreateKind::Plain { ephemeral: false },
            path: format!("/node-{n}").into(),
            data: Some(vec![n as u8; 2000].into()),
            acl: vec![Acl::OPEN],
            parent_cversion: n.cast_signed() + 1,
        });
        tree.apply(&header, &txn, &mut |_| {});
    }
    tree
}

#[tokio::test]
async fn snapshots_between_two_servers() {
    let mut leader = Subject::new();
    let mut learner = Subject::new();
    let mut tree = tree(&leader.config);
    let taken = tree.start_snapshot();
    let store = &leader.quorum.snapshots.store;
    let mut writer = store.snapshot(taken.zxid, Compression::Snappy).unwrap();
    let mut body = Vec::new();
    while tree.snapshot_slice(usize::MAX, &mut body) {}
    writer.write(&body).unwrap();
    writer.finish(Trailers::None).unwrap();

    let to_leader: HostPort = leader.address.to_string().parse().unwrap();
    learner.quorum.dial(dial(1), vec![to_leader]);
    let Event::Dialled(1, id) = learner.heard().await else {
        panic!("not dialled");
    };
    let link = learner.quorum.links.get(id).unwrap();
    link.push(&info());
    link.send_now();
    let Event::Packets(learner_id, true, _) = leader.heard().await else {
        panic!("no learner");
    };
    let to_learner = leader.quorum.links.get(learner_id).unwrap();
    to_learner.push(&Packet::Snap(taken.zxid));
    to_learner.push_snapshot(taken.zxid);
    to_learner.send_now();
    let snap = vec![Packet::Snap(taken.zxid)];
    assert_eq!(learner.heard().await, Event::Packets(id, false, snap));
    // The snapshot need not be followed by anything.
    let expected = Event::Snapshot(id, taken.zxid, tree.znode_count());
    assert_eq!(learner.heard().await, expected);
    // Packets may also follow at once.
    to_learner.push(&Packet::Snap(taken.zxid));
    to_learner.push_snapshot(taken.zxid);
    let behind = [proposal(7, 10), Packet::UpToDate];
    behind.iter().for_each(|packet| to_learner.push(packet));
    to_learner.send_now();
    let snap = vec![Packet::Snap(taken.zxid)];
    assert_eq!(learner.heard().await, Event::Packets(id, false, snap));
    assert_eq!(learner.heard().await, expected);
    let mut came = Vec::new();
    while came.len() < 2 {
        let Event::Packets(_, false, packets) = learner.heard().await else {
            panic!("no packets");
        };
        came.extend(packets);
    }
    assert_eq!(came, behind);
    let name = format!("/zk/version-2/snapshot.{:x}.gz", taken.zxid.0);
    assert!(learner.disk.content(Path::new(&name)).is_some());
    assert!(leftovers(&learner).is_empty());
    // Without room for it, the learner keeps what it has.
    learner.disk.set_capacity(Some(0));
    to_learner.push(&Packet::Snap(taken.zxid));
    to_learner.push_snapshot(taken.zxid);
    to_learner.send_now();
    assert!(matches!(learner.heard().await, Event::Packets(..)));
    let Event::NoRoom(why) = learner.heard().await else {
        panic!("it is not told");
    };
    assert!(why.contains("no room for the leader's snapshot"), "{why}");
    assert!(learner.disk.content(Path::new(&name)).is_some());
    assert!(leftovers(&learner).is_empty());
}

/// Files of unfinished snapshots.
fn leftovers(subject: &Subject) -> Vec<String> {
    let names = subject.disk.shared().list(Path::new("/zk/version-2"));
    let mut names = names.unwrap();
    names.retain(|name| name.starts_with("grevy.snapshot"));
    names
}

#[tokio::test]
async fn incomplete_or_damaged_snapshots_are_refused() {
    let mut tree = tree(&Subject::new().config);
    tree.start_snapshot();
    let mut body = Vec::new();
    while tree.snapshot_slice(usize::MAX, &mut body) {}
    let signature = SNAPSHOT_SIGNATURE.to_bytes();
    let whole = [&body[..], &signature].concat();
    let mut unsigned = whole.clone();
    unsigned[body.len() + 5] ^= 1;
    let mut damaged = whole.clone();
    damaged[body.len() / 2..][..2000].fill(0xff);
    for (what, bytes) in [
        ("cut short", &whole[..whole.len() - 1]),
        ("unsigned", &unsigned),
        ("damaged", &damaged),
    ] {
        eprintln!("{what}");
        let mut subject = Subject::new();
        let (mut stream, link) = subject.leader().await;
        stream.send(&[Packet::Snap(Zxid(5))]).await;
        let snap = vec![Packet::Snap(Zxid(5))];
        let expected = Event::Packets(link.id(), false, snap);
        assert_eq!(subject.heard().await, expected);
        // The other end may have closed the connection already.
        let _ = stream.stream.write_all(bytes).await;
        let _ = stream.stream.shutdown().await;
        assert_eq!(subject.heard().await, Event::Lost(link.id()));
        while !leftovers(&subject).is_empty() {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn a_whole_snapshot_is_removed_if_its_link_ends_before_the_node_has_it() {
    let subject = Subject::new();
    let mut tree = tree(&subject.config);
    let zxid = tree.start_snapshot().zxid;
    let mut body = Vec::new();
    while tree.snapshot_slice(usize::MAX, &mut body) {}
    SNAPSHOT_SIGNATURE.encode(&mut body);
    let settings = subject.quorum.snapshots.clone();
    let incoming = snapshot_in::Incoming::begin(settings, None, zxid, 1).unwrap();
    incoming.feed(body).await.unwrap();
    incoming.is_full().await;
    assert_eq!(leftovers(&subject).len(), 1);
    drop(incoming);
    let removed = async {
        while !leftovers(&subject).is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LONG, removed).await.unwrap();
}

#[tokio::test]
async fn a_frozen_joiner_whose_queue_has_overflowed_is_not_kept_for_init_limit() {
    let silence = Duration::from_millis(200);
    let mut subject = Subject::edited(|it| (it.silence, it.init_limit) = (silence, 100 * LONG));
    let (_stream, link) = subject.learner().await;
    let long = vec![proposal(1, 1_000_000); 20];
    link.push_all(&long);
    link.send_now();
    let mut queued = usize::MAX;
    while std::mem::replace(&mut queued, link.queued()) != queued {
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
    }
    let full = Instant::now();
    while link.queued() > 0 {
        link.push_all(&long);
    }
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
    assert!(
        full.elapsed() >= silence,
        "a learner that serves has as long"
    );
}

#[tokio::test]
async fn a_silent_address_does_not_keep_a_late_leader_from_being_dialled_again() {
    let mut subject = Subject::edited(|it| it.connect_timeout = Duration::from_millis(200));
    let [silent, late] = [(); 2].map(|()| {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket
    });
    let addresses = [&silent, &late].map(|it| it.local_addr().unwrap());
    // A port whose queue is full answers nothing, like a machine that is gone.
    let _silent = silent.listen(0).unwrap();
    let _queued = TcpStream::connect(addresses[0]).await.unwrap();
    let addresses = addresses.map(|it| it.to_string().parse::<HostPort>().unwrap());
    let timeout = 100 * LONG;
    subject
        .quorum
        .dial(Dial { timeout, ..dial(1) }, addresses.to_vec());
    // No event tells that the first attempt was refused.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let _late = late.listen(1).unwrap();
    assert!(matches!(subject.heard().await, Event::Dialled(1, _)));
}

#[tokio::test]
async fn a_long_queue_makes_a_snapshot_urgent_only_while_the_learner_has_read_all_of_it() {
    for (len, expected) in [(0, true), (40_000_000, false)] {
        let mut subject = Subject::new();
        let (_stream, link) = subject.learner().await;
        let mut tree = tree(&subject.config);
        let zxid = tree.start_snapshot().zxid;
        let store = &subject.quorum.snapshots.store;
        let mut writer = store.snapshot(zxid, Compression::None).unwrap();
        writer.write(&vec![0; len]).unwrap();
        link.push_snapshot(zxid);
        link.push_all(&vec![proposal(1, 1_000_000); 70]);
        link.send_now();
        // No event tells that the socket is full.
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(link.has_long_queue(), expected, "{len}");
    }
}

#[tokio::test]
async fn missing_snapshot_ends_the_link() {
    let mut subject = Subject::new();
    let (mut stream, link) = subject.learner().await;
    link.push(&Packet::Snap(Zxid(5)));
    link.push_snapshot(Zxid(5));
    link.send_now();
    assert_eq!(stream.receive().await, Packet::Snap(Zxid(5)));
    stream.ends().await;
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
}

#[tokio::test]
async fn a_new_packet_takes_only_a_little_of_a_long_queue_along() {
    let mut subject = Subject::new();
    let (stream, link) = subject.learner().await;
    let mut stream = stream.stream.into_std().unwrap();
    link.push_all(&vec![proposal(1, 1_000_000); 100]);
    link.send_now();
    let mut turns = Vec::new();
    for _ in 0..20 {
        let _ = io::copy(&mut stream, &mut io::sink());
        tokio::task::yield_now().await;
        link.push(&proposal(2, 50_000));
        let before = link.queued();
        link.send_now();
        turns.push(before - link.queued());
    }
    let longest = turns.iter().max().unwrap();
    assert!((1..200_000).contains(longest), "{turns:?}");
}

#[tokio::test]
async fn a_lost_link_leaves_no_queue_for_its_last_holder_to_free() {
    let mut subject = Subject::new();
    let (stream, link) = subject.learner().await;
    link.push_all(&vec![proposal(1, 1_000_000); 20]);
    drop(stream);
    assert_eq!(subject.heard().await, Event::Lost(link.id()));
    link.push(&Packet::Sync);
    assert_eq!(link.queued(), 0);
}

#[tokio::test]
async fn batches_stay_short_after_a_long_packet() {
    const COUNT: usize = 30_000;
    let mut subject = Subject::new();
    let (mut stream, _link) = subject.leader().await;
    for _ in 0..8 {
        stream.send(&[proposal(1, 1_000_000)]).await;
        subject.heard().await;
    }
    stream.send(&vec![proposal(2, 100); COUNT]).await;
    let mut count = 0;
    while count < COUNT {
        let Event::Packets(_, _, packets) = subject.heard().await else {
            panic!("the link has ended");
        };
        assert!(packets.len() < 2500, "{}", packets.len());
        count += packets.len();
    }
}

#[tokio::test]
async fn a_silent_kdc_is_named_when_dialling_times_out() {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let kdc = silent.local_addr().unwrap();
    let (security, _folder) = secure::tests::with_kdc(kdc);
    let mut subject = Subject::new();
    subject.quorum.security = Arc::new(security);
    let dial = Dial {
        timeout: Duration::ZERO,
        ..dial(1)
    };
    let leader: HostPort = subject.address.to_string().parse().unwrap();
    let error = subject
        .quorum
        .connect(dial, &vec![leader].into())
        .await
        .unwrap_err();
    assert!(secure::is_insecure(&error), "{error}");
    assert!(error.to_string().contains(&kdc.to_string()), "{error}");
}
