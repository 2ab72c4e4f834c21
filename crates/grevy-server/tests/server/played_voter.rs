//! Tests a member beside a voter that the test plays packet by packet. The third voter is down.

use crate::client::{Client, connect_frame, receive};
use crate::ports::ports;
use crate::test_server::{PATIENCE, TestServer};
use grevy_proto::election::{Hello, Notification, PeerState};
use grevy_proto::quorum::{LearnerInfo, Packet};
use grevy_proto::txn::{Txn, TxnEntry, TxnHeader};
use grevy_proto::{Encode, Epoch, OpCode, ServerId, SessionId, Xid, Zxid};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::Ordering;

const TESTED: ServerId = ServerId(1);
const PLAYED: ServerId = ServerId(2);

/// A connection of the quorum port.
struct Link(TcpStream);

impl Link {
    fn new(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(PATIENCE)).expect("a socket");
        Self(stream)
    }

    fn send(&mut self, packet: &Packet) {
        self.send_together(std::slice::from_ref(packet));
    }

    fn send_together(&mut self, packets: &[Packet]) {
        let mut bytes = Vec::new();
        packets.iter().for_each(|packet| packet.encode(&mut bytes));
        self.0.write_all(&bytes).expect("the server reads");
    }

    /// Returns the next packet that is `wanted`; `None` if the server hangs up before.
    fn wait_for(&mut self, wanted: impl Fn(&Packet) -> bool) -> Option<Packet> {
        let (mut bytes, mut byte) = (Vec::new(), [0]);
        while self.0.read(&mut byte).expect("the server goes on") == 1 {
            bytes.push(byte[0]);
            match Packet::parse(&bytes, 1 << 20).expect("a packet") {
                Some((packet, _)) if wanted(&packet) => return Some(packet),
                Some(_) => bytes.clear(),
                None => {}
            }
        }
        None
    }

    fn wait_for_ack(&mut self, zxid: Zxid) {
        let ack = self.wait_for(|packet| *packet == Packet::Ack(zxid));
        assert!(ack.is_some(), "the server acknowledges {zxid}");
    }
}

/// Server 2.
struct Voter {
    election: TcpStream,
    round: i64,
    own_port: TcpListener,
    quorum_port_of_tested: u16,
}

impl Voter {
    fn beside_new_server(name: &str) -> (Self, TestServer) {
        let [a, b, c, d, e, f] = ports();
        let own_port = TcpListener::bind(("127.0.0.1", c)).expect("a free port");
        let lines = format!(
            "tickTime=2000\ninitLimit=100\nsyncLimit=30\nserver.1=127.0.0.1:{a}:{b}\n\
             server.2=127.0.0.1:{c}:{d}\nserver.3=127.0.0.1:{e}:{f}\n"
        );
        let server = TestServer::member(name, &lines);
        let mut election = TcpStream::connect(("127.0.0.1", b)).expect("the election port");
        election.set_read_timeout(Some(PATIENCE)).expect("a socket");
        let hello = Hello {
            server: PLAYED,
            addresses: vec![format!("127.0.0.1:{d}").parse().expect("an address")],
        };
        election.write_all(&hello.encode_v1()).expect("a hello");
        let voter = Self {
            election,
            round: 0,
            own_port,
            quorum_port_of_tested: a,
        };
        (voter, server)
    }

    /// Waits for the server's next election, and votes for `leader` with the server's own history.
    fn elect(&mut self, leader: ServerId) {
        let mut vote = loop {
            let message = Notification::decode(&receive(&mut self.election)).expect("a message");
            if message.state == PeerState::Looking && message.round > self.round {
                break message;
            }
        };
        (self.round, vote.leader, vote.config) = (vote.round, leader, None);
        self.election.write_all(&vote.to_message()).expect("a vote");
    }

    /// Leads in `epoch` with the server's own history, up to the acknowledgement of NEWLEADER.
    fn lead(&mut self, epoch: Epoch) -> Link {
        self.elect(PLAYED);
        let mut link = Link::new(self.own_port.accept().expect("the server joins").0);
        link.wait_for(|packet| matches!(packet, Packet::LearnerInfo(_)));
        link.send(&Packet::LeaderInfo {
            epoch,
            history: 0,
            dialect: false,
            confirms: false,
        });
        let Some(Packet::AckEpoch { last_zxid, .. }) = link.wait_for(|_| true) else {
            panic!("the server accepts epoch {}", epoch.0);
        };
        let (zxid, config) = (Zxid::new(epoch, 0), "".into());
        link.send(&Packet::Diff(last_zxid));
        link.send(&Packet::NewLeader { zxid, config });
        link.wait_for_ack(zxid);
        link
    }

    /// Follows the server with a log that ends at `last_zxid`. Returns the first packet of its history, if one comes.
    fn follow(&mut self, accepted_epoch: Epoch, last_zxid: Zxid) -> Option<Packet> {
        self.elect(TESTED);
        let stream = TcpStream::connect(("127.0.0.1", self.quorum_port_of_tested));
        let mut link = Link::new(stream.expect("the quorum port"));
        link.send(&Packet::LearnerInfo(LearnerInfo {
            observer: false,
            accepted_epoch,
            server: Some(PLAYED),
            config_version: 0,
            acknowledges: false,
            restores: false,
            least_epoch: Epoch(0),
        }));
        link.wait_for(|packet| matches!(packet, Packet::LeaderInfo { .. }));
        link.send(&Packet::AckEpoch {
            last_zxid,
            current_epoch: Some(last_zxid.epoch()),
        });
        link.wait_for(|it| matches!(it, Packet::Diff(_) | Packet::Trunc(_) | Packet::Snap(_)))
    }
}

fn new_session(zxid: Zxid) -> Packet {
    opening_of(SessionId(zxid.0), zxid)
}

fn opening_of(session: SessionId, zxid: Zxid) -> Packet {
    let header = TxnHeader {
        session,
        cxid: Xid(0),
        zxid,
        time: 1,
        op: OpCode::CreateSession.wire(),
    };
    let (txn, digest) = (Txn::CreateSession(60_000), None);
    let mut entry = Vec::new();
    TxnEntry {
        header,
        txn,
        digest,
    }
    .encode(&mut entry);
    let entry = entry.into();
    Packet::Proposal { zxid, entry }
}

#[test]
fn a_leader_loads_unapplied_transactions_for_the_snapshot_of_a_needed_voter() {
    let (mut voter, _server) = Voter::beside_new_server("reload");
    let mut link = voter.lead(Epoch(1));
    link.send(&Packet::UpToDate);
    let unapplied = Zxid::new(Epoch(1), 1);
    link.send(&new_session(unapplied));
    link.wait_for_ack(unapplied);
    drop(link);
    // The server misses epoch 2, and never serves in epoch 3.
    drop(voter.lead(Epoch(3)));
    let further = Zxid::new(Epoch(2), 1);
    assert_eq!(voter.follow(Epoch(3), further), None);
    assert_eq!(
        voter.follow(Epoch(4), further),
        Some(Packet::Snap(unapplied))
    );
}

#[test]
fn a_ping_right_behind_the_end_of_a_join_is_answered_with_all_sessions() {
    let (mut voter, server) = Voter::beside_new_server("early-ping");
    let mut link = voter.lead(Epoch(1));
    link.send(&Packet::UpToDate);
    let serves = || server.parts.driver.serving.load(Ordering::SeqCst);
    server.wait_until(serves, "the server serves");
    let mut stream = TcpStream::connect(server.address).expect("the port is open");
    stream
        .write_all(&connect_frame(PATIENCE))
        .expect("it is sent");
    let Some(Packet::Request(opening)) = link.wait_for(|it| matches!(it, Packet::Request(_)))
    else {
        panic!("the server asks for a session");
    };
    let zxid = Zxid::new(Epoch(1), 1);
    link.send(&opening_of(opening.session, zxid));
    link.wait_for_ack(zxid);
    link.send(&Packet::Commit(zxid));
    let _client = Client::connected(stream);
    let ping = Packet::Ping { zxid, heard: None };
    let is_named = |link: &mut Link| match link.wait_for(|it| matches!(it, Packet::Ping { .. })) {
        Some(Packet::Ping { heard, .. }) => {
            heard.iter().flatten().any(|it| it.0 == opening.session)
        }
        _ => panic!("the server answers"),
    };
    while {
        link.send(&ping);
        is_named(&mut link)
    } {}
    drop(link);
    let mut link = voter.lead(Epoch(2));
    link.send_together(&[Packet::UpToDate, ping]);
    assert!(is_named(&mut link));
}
