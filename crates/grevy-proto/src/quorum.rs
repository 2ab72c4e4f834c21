//! Packets on the quorum port of an ensemble's servers. Source: `QuorumPacket`, `Leader` (the
//! types), `LearnerHandler`, `Learner`.
//!
//! A packet has no length in front: [`Packet::parse`] finds its end. The meaning of its fields
//! depends on its type. [`Packet`] has a variant for each type, so that no other code needs to know
//! the fields.

mod parser;

pub use parser::Parser;

use crate::acl::Id;
use crate::ids::{Epoch, ServerId, SessionId, Xid, Zxid};
use crate::jute::{DecodeError, Encode};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

/// The protocol version that servers since 3.4 send.
pub const PROTOCOL_VERSION: i32 = 0x10000;
/// The protocol version of learners that acknowledge proposals even as observers. Java leaders
/// accept every version from [`PROTOCOL_VERSION`] on.
const ACKNOWLEDGING_VERSION: i32 = 0x10001;
/// The last number in the introduction of a learner that takes restores.
const TAKES_RESTORES: i32 = 1;
/// Number with which a leader says that it decides writes in the dialect of ClickHouse Keeper.
const DECIDES_DIALECT: i32 = 1;
/// The text that follows a snapshot on the wire.
pub const SNAPSHOT_SIGNATURE: &str = "BenWasHere";

/// The zxid in a learner's [`Packet::Ping`] that reports sessions without answering a ping. Such a report has a type of its
/// own on the wire. Earlier versions ignore that type, but would take a PING for an answer that confirms their syncs.
pub const UNASKED: Zxid = Zxid(i64::MIN);

/// The session in a learner's [`Packet::Ping`] whose timeout is an age in ms. All sessions behind that entry were heard at least
/// so long ago. Earlier versions pass over the entry, as over any unknown session.
pub const AGE: SessionId = SessionId(-5);

/// The session in a learner's [`Packet::Ping`] that stands for all clients whose handshakes wait unread. Leaders of
/// earlier versions and Java leaders pass over the entry, as over any unknown session.
pub const UNREAD: SessionId = SessionId(-6);

/// The session in the last entries of a learner's [`Packet::Ping`], each with a server's number as its timeout. That server may
/// still hold clients for the last leader. Leaders of earlier versions pass over these entries.
pub const STRAGGLER: SessionId = SessionId(-7);

/// The session in a [`Packet::Revalidate`] that asks whether the leader is one of ZooKeeper's servers. The question has a mark in
/// place of a zxid. Only these servers send that field back, which makes their answer `valid`.
pub const ECHO: SessionId = SessionId(-4);
/// The mark of that question.
const ECHOED: Zxid = Zxid(-4);

/// A packet between a leader and a learner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet {
    /// Learner to leader: a client's request.
    Request(Box<Forwarded>),
    /// Leader to follower: a transaction to write to disk and acknowledge.
    Proposal {
        /// The transaction's zxid.
        zxid: Zxid,
        /// The transaction as encoded in the log.
        entry: Arc<[u8]>,
    },
    /// Learner to leader: everything up to this zxid is durable. With the counter 0, the learner
    /// acknowledges NEWLEADER.
    Ack(Zxid),
    /// Leader to follower: everything up to this zxid is committed.
    Commit(Zxid),
    /// Leader to learner: a ping with the leader's newest proposal. The learner answers with the
    /// sessions that it heard from.
    Ping {
        /// The zxid of the leader's newest proposal, or [`UNASKED`].
        zxid: Zxid,
        /// In an answer: the sessions heard from since the last ping, with their timeouts in ms.
        heard: Option<Vec<(SessionId, i32)>>,
    },
    /// Learner to leader: a client wants to resume a session.
    Revalidate {
        /// The session to resume.
        session: SessionId,
        /// The negotiated timeout in ms.
        timeout: i32,
    },
    /// Leader to learner: the answer to REVALIDATE.
    Revalidated {
        /// The session to resume.
        session: SessionId,
        /// Whether the session is open.
        valid: bool,
    },
    /// Leader to learner: all proposals from before the learner's oldest unanswered sync are
    /// committed.
    Sync,
    /// Leader to observer: a committed transaction.
    Inform {
        /// The transaction's zxid.
        zxid: Zxid,
        /// The transaction as encoded in the log.
        entry: Arc<[u8]>,
    },
    /// Leader to follower: a reconfiguration is committed.
    CommitAndActivate {
        /// The transaction's zxid.
        zxid: Zxid,
        /// The leader from now on.
        leader: ServerId,
    },
    /// Leader to observer: a committed reconfiguration.
    InformAndActivate {
        /// The transaction's zxid.
        zxid: Zxid,
        /// The leader from now on.
        leader: ServerId,
        /// The transaction as encoded in the log.
        entry: Arc<[u8]>,
    },
    /// Leader to learner: the history sent so far is that of the new epoch.
    NewLeader {
        /// The first zxid of the epoch, with the counter 0.
        zxid: Zxid,
        /// The leader's last seen configuration.
        config: Box<str>,
    },
    /// Learner to leader: the first packet.
    LearnerInfo(LearnerInfo),
    /// Leader to learner: start to serve clients.
    UpToDate,
    /// Leader to learner: the missing transactions follow.
    Diff(Zxid),
    /// Leader to learner: remove all transactions above this zxid.
    Trunc(Zxid),
    /// Leader to learner: a snapshot follows, outside of any packet.
    Snap(Zxid),
    /// Leader to learner: the new epoch.
    LeaderInfo {
        /// The epoch that it wants to lead in.
        epoch: Epoch,
        /// The number of its history; 0 if the leader tells none, as ZooKeeper's servers do.
        history: u64,
        /// Whether the leader decides writes in the dialect of ClickHouse Keeper.
        dialect: bool,
        /// Whether a quorum confirms the leader before a sync is answered. ZooKeeper's leaders ask
        /// nobody.
        confirms: bool,
    },
    /// Learner to leader: the learner accepts the epoch.
    AckEpoch {
        /// The last zxid in the learner's durable history.
        last_zxid: Zxid,
        /// The epoch of the last leader that the learner followed. `None`: the learner had already
        /// accepted this epoch, and does not count again.
        current_epoch: Option<Epoch>,
    },
    /// A packet of another type, such as [`Packet::TAKES_RUNS`].
    Unknown(i32),
}

/// The introduction of a learner (FOLLOWERINFO, OBSERVERINFO).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LearnerInfo {
    /// Whether the learner is an observer.
    pub observer: bool,
    /// The newest epoch that the learner has accepted.
    pub accepted_epoch: Epoch,
    /// The learner's id. `None`: it sent none, and takes no part in votes.
    pub server: Option<ServerId>,
    /// The version of the learner's committed configuration.
    pub config_version: i64,
    /// Whether the learner acknowledges proposals even as an observer. Java observers ignore
    /// proposals.
    pub acknowledges: bool,
    /// Whether the learner takes [restores](crate::restore). Java servers do not.
    pub restores: bool,
    /// The least epoch that the learner wants the leader to begin; 0 if any will do. Only learners
    /// that take restores tell one.
    pub least_epoch: Epoch,
}

/// A client's request that a learner forwards to the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarded {
    /// The client's session.
    pub session: SessionId,
    /// The client's xid of the request.
    pub cxid: Xid,
    /// The operation code.
    pub op: i32,
    /// The encoded record.
    pub record: Box<[u8]>,
    /// The client's identities.
    pub ids: Arc<[Id]>,
}

/// The reason why received bytes are not a packet. The connection must be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PacketError {
    /// A field is longer than the limit (`jute.maxbuffer` plus `jute.maxbuffer.extrasize`).
    TooLong {
        /// The packet's type.
        kind: i32,
        /// The length of the field in bytes.
        len: i32,
        /// The limit in bytes.
        limit: usize,
    },
    /// The packet has more identities than any client.
    TooManyIds {
        /// The packet's type.
        kind: i32,
        /// The number of identities.
        count: usize,
    },
    /// A field of the packet is malformed.
    Field {
        /// The packet's type.
        kind: i32,
        /// The decoder's error.
        error: DecodeError,
    },
}

impl fmt::Display for PacketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong { kind, len, limit } => write!(
                f,
                "a packet of type {kind} announces a field of {len} bytes, but jute.maxbuffer plus \
                 jute.maxbuffer.extrasize allow only {limit}; if the other end is a server of \
                 this ensemble, set both as on that server"
            ),
            Self::TooManyIds { kind, count } => write!(
                f,
                "a packet of type {kind} announces {count} identities; is the other end a \
                 ZooKeeper server?"
            ),
            Self::Field { kind, error } => {
                write!(f, "a packet of type {kind} is malformed: {error}")
            }
        }
    }
}

impl core::error::Error for PacketError {}

mod kind {
    pub const REQUEST: i32 = 1;
    pub const PROPOSAL: i32 = 2;
    pub const ACK: i32 = 3;
    pub const COMMIT: i32 = 4;
    pub const PING: i32 = 5;
    pub const REVALIDATE: i32 = 6;
    pub const SYNC: i32 = 7;
    pub const INFORM: i32 = 8;
    pub const COMMIT_AND_ACTIVATE: i32 = 9;
    pub const NEW_LEADER: i32 = 10;
    pub const FOLLOWER_INFO: i32 = 11;
    pub const UP_TO_DATE: i32 = 12;
    pub const DIFF: i32 = 13;
    pub const TRUNC: i32 = 14;
    pub const SNAP: i32 = 15;
    pub const OBSERVER_INFO: i32 = 16;
    pub const LEADER_INFO: i32 = 17;
    pub const ACK_EPOCH: i32 = 18;
    pub const INFORM_AND_ACTIVATE: i32 = 19;
    pub const UNASKED_REPORT: i32 = 1005;
    pub const TAKES_RUNS: i32 = 1006;
}

impl Packet {
    /// Learner to Grevy leader: one COMMIT is enough for a run of transactions. Earlier versions ignore this packet.
    pub const TAKES_RUNS: Self = Self::Unknown(kind::TAKES_RUNS);

    /// Whether a connection begins with a learner's introduction. `first`: its first eight bytes as
    /// a number.
    pub fn begins_introduction(first: i64) -> bool {
        let kinds = [kind::FOLLOWER_INFO, kind::OBSERVER_INFO];
        kinds.map(i64::from).contains(&(first >> 32))
    }

    /// Parses the packet at the start of `bytes`, and returns it with its length. `None`: the
    /// packet is not complete yet. No field may be longer than `limit` bytes.
    pub fn parse(bytes: &[u8], limit: usize) -> Result<Option<(Self, usize)>, PacketError> {
        Parser::default().parse(bytes, limit)
    }

    /// The packet's name for log lines.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Request(_) => "REQUEST",
            Self::Proposal { .. } => "PROPOSAL",
            Self::Ack(_) => "ACK",
            Self::Commit(_) => "COMMIT",
            Self::Ping { .. } => "PING",
            Self::Revalidate { .. } | Self::Revalidated { .. } => "REVALIDATE",
            Self::Sync => "SYNC",
            Self::Inform { .. } => "INFORM",
            Self::CommitAndActivate { .. } => "COMMITANDACTIVATE",
            Self::InformAndActivate { .. } => "INFORMANDACTIVATE",
            Self::NewLeader { .. } => "NEWLEADER",
            Self::LearnerInfo(info) if info.observer => "OBSERVERINFO",
            Self::LearnerInfo(_) => "FOLLOWERINFO",
            Self::UpToDate => "UPTODATE",
            Self::Diff(_) => "DIFF",
            Self::Trunc(_) => "TRUNC",
            Self::Snap(_) => "SNAP",
            Self::LeaderInfo { .. } => "LEADERINFO",
            Self::AckEpoch { .. } => "ACKEPOCH",
            Self::Unknown(_) => "a packet of unknown type",
        }
    }
}

impl Encode for Packet {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Request(request) => {
                head(kind::REQUEST, Zxid(-1), out);
                crate::jute::frame(out, |out| {
                    request.session.encode(out);
                    request.cxid.encode(out);
                    request.op.encode(out);
                    out.extend_from_slice(&request.record);
                });
                request.ids.encode(out);
            }
            Self::Proposal { zxid, entry } => with_data(kind::PROPOSAL, *zxid, entry, out),
            Self::Ack(zxid) => bare(kind::ACK, *zxid, out),
            Self::Commit(zxid) => bare(kind::COMMIT, *zxid, out),
            Self::Ping { zxid, heard: None } => bare(kind::PING, *zxid, out),
            Self::Ping {
                zxid,
                heard: Some(heard),
            } => framed(kind_of_report(*zxid), *zxid, out, |out| {
                for (session, timeout) in heard {
                    session.encode(out);
                    timeout.encode(out);
                }
            }),
            Self::Revalidate { session, timeout } => {
                let zxid = if *session == ECHO { ECHOED } else { Zxid(-1) };
                framed(kind::REVALIDATE, zxid, out, |out| {
                    session.encode(out);
                    timeout.encode(out);
                });
            }
            Self::Revalidated { session, valid } => {
                framed(kind::REVALIDATE, Zxid(-1), out, |out| {
                    session.encode(out);
                    valid.encode(out);
                });
            }
            Self::Sync => bare(kind::SYNC, Zxid::ZERO, out),
            Self::Inform { zxid, entry } => with_data(kind::INFORM, *zxid, entry, out),
            Self::CommitAndActivate { zxid, leader } => {
                framed(kind::COMMIT_AND_ACTIVATE, *zxid, out, |out| {
                    leader.encode(out);
                });
            }
            Self::InformAndActivate {
                zxid,
                leader,
                entry,
            } => framed(kind::INFORM_AND_ACTIVATE, *zxid, out, |out| {
                leader.encode(out);
                out.extend_from_slice(entry);
            }),
            Self::NewLeader { zxid, config } => {
                with_data(kind::NEW_LEADER, *zxid, config.as_bytes(), out);
            }
            Self::LearnerInfo(info) => info.encode(out),
            Self::UpToDate => bare(kind::UP_TO_DATE, Zxid(-1), out),
            Self::Diff(zxid) => bare(kind::DIFF, *zxid, out),
            Self::Trunc(zxid) => bare(kind::TRUNC, *zxid, out),
            Self::Snap(zxid) => bare(kind::SNAP, *zxid, out),
            Self::LeaderInfo {
                epoch,
                history,
                dialect,
                confirms,
            } => {
                let zxid = Zxid::new(*epoch, 0);
                framed(kind::LEADER_INFO, zxid, out, |out| {
                    PROTOCOL_VERSION.encode(out);
                    // ZooKeeper's servers read no further than the version.
                    let tells_more = *dialect || *confirms;
                    if *history != 0 || tells_more {
                        history.cast_signed().encode(out);
                    }
                    if tells_more {
                        (DECIDES_DIALECT * i32::from(*dialect)).encode(out);
                        confirms.encode(out);
                    }
                });
            }
            Self::AckEpoch {
                last_zxid,
                current_epoch,
            } => framed(kind::ACK_EPOCH, *last_zxid, out, |out| {
                let epoch = current_epoch.map_or(-1, |epoch| epoch.0.cast_signed());
                epoch.encode(out);
            }),
            Self::Unknown(kind) => bare(*kind, Zxid::ZERO, out),
        }
    }
}

impl Encode for LearnerInfo {
    fn encode(&self, out: &mut Vec<u8>) {
        let kind = match self.observer {
            true => kind::OBSERVER_INFO,
            false => kind::FOLLOWER_INFO,
        };
        let zxid = Zxid::new(self.accepted_epoch, 0);
        match self.server {
            Some(server) => framed(kind, zxid, out, |out| {
                server.encode(out);
                match self.acknowledges {
                    true => ACKNOWLEDGING_VERSION.encode(out),
                    false => PROTOCOL_VERSION.encode(out),
                }
                self.config_version.encode(out);
                // ZooKeeper's servers read no further than the version.
                if self.restores {
                    TAKES_RESTORES.encode(out);
                    if self.least_epoch > Epoch(0) {
                        self.least_epoch.0.cast_signed().encode(out);
                    }
                }
            }),
            None => bare(kind, zxid, out),
        }
    }
}

fn kind_of_report(zxid: Zxid) -> i32 {
    match zxid {
        UNASKED => kind::UNASKED_REPORT,
        _ => kind::PING,
    }
}

fn head(kind: i32, zxid: Zxid, out: &mut Vec<u8>) {
    kind.encode(out);
    zxid.encode(out);
}

/// Appends a packet without data or identities.
fn bare(kind: i32, zxid: Zxid, out: &mut Vec<u8>) {
    head(kind, zxid, out);
    (-1i32).encode(out);
    (-1i32).encode(out);
}

fn with_data(kind: i32, zxid: Zxid, data: &[u8], out: &mut Vec<u8>) {
    head(kind, zxid, out);
    data.encode(out);
    (-1i32).encode(out);
}

fn framed(kind: i32, zxid: Zxid, out: &mut Vec<u8>, data: impl FnOnce(&mut Vec<u8>)) {
    head(kind, zxid, out);
    crate::jute::frame(out, data);
    (-1i32).encode(out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const LIMIT: usize = 1 << 20;

    fn all() -> Vec<Packet> {
        let entry: Arc<[u8]> = Arc::from(&b"entry"[..]);
        let zxid = Zxid(0x2_0000_0003);
        let leader = ServerId(3);
        let session = SessionId(7);
        let info = LearnerInfo {
            observer: false,
            accepted_epoch: Epoch(4),
            server: Some(leader),
            config_version: 0x1_0000_0000,
            acknowledges: true,
            restores: true,
            least_epoch: Epoch(9),
        };
        vec![
            Packet::Request(Box::new(Forwarded {
                session,
                cxid: Xid(5),
                op: 1,
                record: Box::from(&b"record"[..]),
                ids: [Id::new("ip", "127.0.0.1")].into(),
            })),
            Packet::Proposal {
                zxid,
                entry: entry.clone(),
            },
            Packet::Ack(zxid),
            Packet::Commit(zxid),
            Packet::Ping { zxid, heard: None },
            Packet::Ping {
                zxid,
                heard: Some(vec![]),
            },
            Packet::Ping {
                zxid,
                heard: Some(vec![(session, 4000)]),
            },
            Packet::Revalidate {
                session,
                timeout: 4000,
            },
            Packet::Revalidated {
                session,
                valid: true,
            },
            Packet::Sync,
            Packet::Inform {
                zxid,
                entry: entry.clone(),
            },
            Packet::CommitAndActivate { zxid, leader },
            Packet::InformAndActivate {
                zxid,
                leader,
                entry,
            },
            Packet::NewLeader {
                zxid: Zxid(0x2_0000_0000),
                config: "version=0".into(),
            },
            Packet::LearnerInfo(info),
            Packet::LearnerInfo(LearnerInfo {
                observer: true,
                server: None,
                config_version: 0,
                acknowledges: false,
                restores: false,
                least_epoch: Epoch(0),
                ..info
            }),
            Packet::UpToDate,
            Packet::Diff(zxid),
            Packet::Trunc(zxid),
            Packet::Snap(zxid),
            Packet::LeaderInfo {
                epoch: Epoch(5),
                history: 0,
                dialect: false,
                confirms: false,
            },
            Packet::LeaderInfo {
                epoch: Epoch(5),
                history: u64::MAX,
                dialect: true,
                confirms: false,
            },
            Packet::LeaderInfo {
                epoch: Epoch(5),
                history: 0,
                dialect: true,
                confirms: true,
            },
            Packet::AckEpoch {
                last_zxid: zxid,
                current_epoch: Some(Epoch(4)),
            },
            Packet::AckEpoch {
                last_zxid: zxid,
                current_epoch: None,
            },
            Packet::Unknown(99),
        ]
    }

    #[test]
    fn packets_round_trip_once_complete() {
        for packet in all() {
            let mut bytes = packet.to_bytes();
            let len = bytes.len();
            for end in 0..len {
                assert_eq!(Packet::parse(&bytes[..end], LIMIT), Ok(None), "{packet:?}");
            }
            bytes.extend_from_slice(b"more");
            assert_eq!(Packet::parse(&bytes, LIMIT), Ok(Some((packet, len))));
        }
    }

    #[test]
    fn packets_have_the_bytes_that_java_servers_send() {
        let packet = Packet::LeaderInfo {
            epoch: Epoch(1),
            history: 0,
            dialect: false,
            confirms: false,
        };
        let expected = b"\0\0\0\x11\0\0\0\x01\0\0\0\0\0\0\0\x04\0\x01\0\0\xff\xff\xff\xff";
        assert_eq!(packet.to_bytes(), expected);
        let packet = Packet::Ack(Zxid(0x1_0000_0000));
        let expected = b"\0\0\0\x03\0\0\0\x01\0\0\0\0\xff\xff\xff\xff\xff\xff\xff\xff";
        assert_eq!(packet.to_bytes(), expected);
    }

    #[test]
    fn introductions_are_recognised_by_their_first_bytes() {
        for packet in all() {
            let first = packet.to_bytes()[..8].try_into().expect("eight bytes");
            let is_introduction = matches!(packet, Packet::LearnerInfo(_));
            let first = i64::from_be_bytes(first);
            assert_eq!(
                Packet::begins_introduction(first),
                is_introduction,
                "{packet:?}"
            );
        }
        assert!(!Packet::begins_introduction(11) && !Packet::begins_introduction(-65536));
    }

    #[test]
    fn long_fields_are_refused_at_once() {
        let mut bytes = vec![0, 0, 0, 2];
        bytes.extend_from_slice(&[0; 8]);
        bytes.extend_from_slice(&[0x7f, 0xff, 0xff, 0xff]);
        assert_eq!(
            Packet::parse(&bytes, LIMIT),
            Err(PacketError::TooLong {
                kind: 2,
                len: i32::MAX,
                limit: LIMIT,
            })
        );
    }

    #[test]
    fn a_report_of_many_sessions_is_read_although_requests_must_be_short() {
        let report = Packet::Ping {
            zxid: Zxid(1),
            heard: Some(vec![(SessionId(1), 4000); 10_000]),
        };
        let bytes = report.to_bytes();
        assert_eq!(Packet::parse(&bytes, 8192), Ok(Some((report, bytes.len()))));
    }

    #[test]
    fn an_echo_is_valid_only_if_its_mark_comes_back() {
        let (session, timeout) = (ECHO, 0);
        let answer = |valid| Packet::Revalidated { session, valid };
        let parse = |bytes: &[u8]| Packet::parse(bytes, 99).unwrap().unwrap().0;
        let mut bytes = answer(false).to_bytes();
        assert_eq!(parse(&bytes), answer(false));
        let question = Packet::Revalidate { session, timeout }.to_bytes();
        bytes[..12].copy_from_slice(&question[..12]);
        assert_eq!(parse(&bytes), answer(true));
    }

    #[test]
    fn an_unasked_report_is_no_ping_on_the_wire() {
        let report = Packet::Ping {
            zxid: UNASKED,
            heard: Some(vec![(SessionId(1), 4000); 10_000]),
        };
        let bytes = report.to_bytes();
        assert_eq!(bytes[..4], 1005i32.to_be_bytes());
        assert_eq!(Packet::parse(&bytes, 8192), Ok(Some((report, bytes.len()))));
    }

    #[test]
    fn only_restores_may_be_longer_than_the_limit() {
        for (session, is_read) in [(SessionId::NONE, true), (SessionId(1), false)] {
            let mut entry = session.to_bytes();
            entry.extend_from_slice(&[0; 20]);
            entry.extend_from_slice(&14i32.to_be_bytes());
            entry.resize(100, 0);
            let packet = Packet::Proposal {
                zxid: Zxid(1),
                entry: entry.into(),
            };
            let bytes = packet.to_bytes();
            assert_eq!(Packet::parse(&bytes[..40], 99), Ok(None));
            let parsed = Packet::parse(&bytes, 99);
            assert_eq!(parsed.is_ok_and(|packet| packet.is_some()), is_read);
        }
    }

    #[test]
    fn short_fields_are_refused_at_once() {
        let mut bytes = Vec::new();
        with_data(kind::ACK_EPOCH, Zxid(0), b"\0\0", &mut bytes);
        assert!(matches!(
            Packet::parse(&bytes, LIMIT),
            Err(PacketError::Field { kind: 18, .. })
        ));
    }

    #[test]
    fn an_accepted_epoch_of_minus_one_reads_as_zero() {
        let mut bytes = Vec::new();
        // Epoch -1.
        let zxid = Zxid(-1 << 32);
        with_data(kind::FOLLOWER_INFO, zxid, &[0; 20], &mut bytes);
        let (packet, _) = Packet::parse(&bytes, LIMIT).unwrap().unwrap();
        let Packet::LearnerInfo(info) = packet else {
            panic!("{packet:?}");
        };
        assert_eq!(info.accepted_epoch, Epoch(0));
    }
}
