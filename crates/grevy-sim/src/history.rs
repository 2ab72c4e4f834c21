//! The evidence of a run: what clients sent and received, and what servers reported. The checkers
//! use nothing else.

use crate::checkers::read_only::ReadOnlyPeriod;
use crate::ensemble::Ensemble;
use crate::evidence::Ledger;
use crate::model::Model;
use crate::net::LinkId;
use crate::operation::Operation;
use crate::options::{Options, Quotas};
use grevy_node::Time;
use grevy_zab::EnsembleMembers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The whole evidence of a run.
#[derive(Debug)]
pub struct History {
    /// All connections of clients, in the order of opening.
    pub connections: Vec<Conversation>,
    /// The committed history: the transactions that servers applied or recovered, in order.
    pub committed: Vec<Committed>,
    /// The zxid before the first committed transaction.
    pub base: i64,
    /// The state with which the run began.
    pub state: Model,
    /// The history of each server.
    pub ledger: Ledger,
    /// The current members by the committed history, if there is an ensemble.
    pub membership: Option<EnsembleMembers>,
    /// Reports about live sessions to the server that watches their timeouts.
    pub reported: Vec<Reported>,
    /// Whether servers refuse forbidden requests before they pass them on, so that these become no
    /// transaction (`enableEagerACLCheck`).
    pub screens: bool,
    /// Whether leaders answer syncs without asking a quorum.
    pub asks_nobody: bool,
    /// Sessions that began as local ones, with the server run that opened each.
    pub homes: BTreeMap<i64, u32>,
    /// Sessions whose createSession was proposed.
    pub opening: BTreeSet<i64>,
    /// Number of events so far that reached connections.
    pub reached: u64,
    /// States of servers, as text.
    pub dumps: Vec<Dump>,
    /// Connections that got a session, in the order in which servers attached them.
    pub attached: Vec<Attached>,
    /// For a server and a session, the value of `reached` when the leader last let the session
    /// resume there.
    pub granted: BTreeMap<(usize, i64), u64>,
    /// Requests that reached a server, with their place among all events on connections.
    pub heard: Vec<Heard>,
    /// Sessions that a server expired.
    pub expired: Vec<Expired>,
    /// Periods in which a server served without a leader.
    pub read_only: Vec<ReadOnlyPeriod>,
    /// Restores that were proposed, by their zxids.
    pub restores: BTreeMap<i64, Restore>,
    /// Connections that a server ended because it had no leader when it had searched the log for what
    /// their clients had missed.
    pub searched_in_vain: BTreeSet<LinkId>,
    /// Whether the servers have two histories. Most checkers know only one.
    pub is_split: bool,
    /// The zxid at which a server's memory failed. Later transactions may have wrong digests.
    pub spoiled_after: Option<i64>,
    /// Violations that were found during the run.
    pub violations: Vec<Violation>,
}

/// Guarantees that are checked although there are two histories.
const OF_SPLIT: [&str; 9] = ["L1", "L2", "P17", "P19", "P21", "P25", "P30", "P32", "P33"];

/// A broken guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// Number of the guarantee, such as `P10`.
    pub property: &'static str,
    /// Description of the violation.
    pub what: String,
}

/// A connection as its client saw it.
#[derive(Debug)]
pub struct Conversation {
    /// Link of the connection.
    pub link: LinkId,
    /// Number of the client.
    pub client: usize,
    /// The client's address, as in the scheme `ip`.
    pub address: String,
    /// Whether it leads to the port where all reads are linearizable.
    pub is_linearizable: bool,
    /// Time of opening.
    pub opened: Time,
    /// Content of the handshake.
    pub asked: Handshake,
    /// Requests sent after the handshake.
    pub sent: Vec<Sent>,
    /// Received frames, in order.
    pub received: Vec<(Time, Frame)>,
    /// Time when the client closed or left the connection.
    pub closed: Option<Time>,
}

/// Content of a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Handshake {
    /// The session to resume; 0 for a new one.
    pub session: i64,
    /// The last zxid that the client has seen.
    pub last_zxid: i64,
    /// The requested timeout, in ms.
    pub timeout: i32,
    /// Whether the password is right.
    pub password_right: bool,
    /// Whether the client accepts a server without a leader.
    pub read_only: bool,
}

/// A request that was sent.
#[derive(Debug, Clone)]
pub struct Sent {
    /// Time when the request was handed to the socket.
    pub at: Time,
    /// Number of the request.
    pub xid: i32,
    /// The requested operation.
    pub operation: Operation,
}

/// A frame from the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// The answer to the handshake. Session 0 means that it was refused.
    Connected {
        /// The opened or resumed session.
        session: i64,
        /// The negotiated timeout in ms.
        timeout: i32,
        /// Whether the server says that it has no leader.
        read_only: bool,
    },
    /// A reply to a request.
    Reply {
        /// Number of the request.
        xid: i32,
        /// The zxid in the header.
        zxid: i64,
        /// The error code in the header.
        err: i32,
        /// The record behind the header.
        body: Vec<u8>,
    },
    /// A watch event.
    Event {
        /// The transaction's zxid; -1 for an event that was missed.
        zxid: i64,
        /// Type of the event.
        kind: i32,
        /// Path of the znode.
        path: String,
    },
    /// A frame that no client can decode.
    Unreadable(Vec<u8>),
}

/// A committed transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The transaction's zxid.
    pub zxid: i64,
    /// The transaction as the node gave it to the log.
    pub entry: Arc<[u8]>,
}

/// A server's whole state, as text.
#[derive(Debug, Clone)]
pub struct Dump {
    /// Index of the server.
    pub server: usize,
    /// The last transaction in the state.
    pub zxid: i64,
    /// Time of the dump.
    pub at: Time,
    /// Reason for the dump.
    pub occasion: &'static str,
    /// A line for each session and znode.
    pub text: String,
    /// The server's own digest of its tree.
    pub digest: i64,
}

/// A restore that was proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restore {
    /// The zxid of the backup.
    pub of: i64,
}

/// A connection got a session.
#[derive(Debug, Clone, Copy)]
pub struct Attached {
    /// Place among all events on connections. If a leader let the session resume, this is the place
    /// of that decision, which the server may learn late.
    pub number: u64,
    /// The attached session.
    pub session: i64,
    /// Link of the connection.
    pub link: LinkId,
    /// Epoch of the leader that allowed it. A deposed one may not know yet that a later epoch has begun.
    pub epoch: i64,
}

/// A request that reached a server.
#[derive(Debug, Clone, Copy)]
pub struct Heard {
    /// Place among all events on connections.
    pub number: u64,
    /// Time, on the server's clock.
    pub at: Time,
    /// Link of the connection.
    pub link: LinkId,
    /// Session of the connection; 0 during the handshake.
    pub session: i64,
    /// Number of the request.
    pub xid: i32,
    /// Run of the server.
    pub incarnation: u32,
}

/// A report that a session is alive, from a learner or because the session opened.
#[derive(Debug, Clone, Copy)]
pub struct Reported {
    /// Time, on the clock of the server that got the report.
    pub at: Time,
    /// The reported session.
    pub session: i64,
    /// Run of the server that got the report.
    pub incarnation: u32,
}

/// A session that a server expired.
#[derive(Debug, Clone, Copy)]
pub struct Expired {
    /// Time, on the server's clock.
    pub at: Time,
    /// The expired session.
    pub session: i64,
    /// Run of the server.
    pub incarnation: u32,
    /// Time since when this run watched the timeouts of sessions.
    pub started: Time,
    /// Lengths of [`History::heard`] and [`History::reported`] at that time.
    pub known: (usize, usize),
}

impl History {
    /// Makes the history of empty servers before anything has happened.
    pub fn new(options: &Options) -> Self {
        let mut state = Model::new(options.extended_types);
        state.enforces_quotas = options.quotas == Quotas::Enforced;
        Self {
            ledger: Ledger::new(options.servers(), 0),
            membership: options.ensemble.as_ref().map(Ensemble::membership),
            reported: Vec::new(),
            screens: options.ensemble.as_ref().is_some_and(|e| e.eager_acl_check),
            asks_nobody: options.ensemble.as_ref().is_some_and(|e| e.asks_nobody),
            homes: BTreeMap::new(),
            opening: BTreeSet::new(),
            reached: 0,
            connections: Vec::new(),
            committed: Vec::new(),
            base: 0,
            state,
            dumps: Vec::new(),
            attached: Vec::new(),
            granted: BTreeMap::new(),
            heard: Vec::new(),
            expired: Vec::new(),
            read_only: Vec::new(),
            restores: BTreeMap::new(),
            searched_in_vain: BTreeSet::new(),
            is_split: false,
            spoiled_after: None,
            violations: Vec::new(),
        }
    }

    /// Reports a violation.
    pub fn violate(&mut self, property: &'static str, what: String) {
        if !self.is_split || OF_SPLIT.contains(&property) {
            self.violations.push(Violation { property, what });
        }
    }

    /// Returns the committed transaction with this zxid.
    pub fn entry(&self, zxid: i64) -> Option<&Arc<[u8]>> {
        let at = self.committed.binary_search_by_key(&zxid, |c| c.zxid);
        Some(&self.committed[at.ok()?].entry)
    }

    /// Whether a link leads to the port where all reads are linearizable.
    pub fn is_linearizable(&self, link: LinkId) -> bool {
        let mut newest = self.connections.iter().rev();
        newest
            .find(|conversation| conversation.link == link)
            .is_some_and(|conversation| conversation.is_linearizable)
    }

    /// Returns the zxid of the last committed transaction.
    pub fn last(&self) -> i64 {
        self.committed.last().map_or(self.base, |last| last.zxid)
    }
}

impl Conversation {
    /// Returns the session that this connection opened or resumed.
    pub fn session(&self) -> Option<i64> {
        self.received.iter().find_map(|(_, frame)| match frame {
            Frame::Connected { session, .. } if *session != 0 => Some(*session),
            _ => None,
        })
    }

    /// Whether the server said that it had no leader.
    pub fn is_read_only(&self) -> bool {
        let mut frames = self.received.iter().map(|(_, frame)| frame);
        frames.any(|frame| {
            matches!(
                frame,
                Frame::Connected {
                    read_only: true,
                    ..
                }
            )
        })
    }
}
