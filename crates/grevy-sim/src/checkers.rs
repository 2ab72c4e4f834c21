//! Checkers of the guarantees, mostly one per file, named with the number in `docs/internals/guarantees.md`.
//!
//! Checkers that need the state at every zxid run in one [`replay`] of the committed history
//! through the model. The others look at the evidence directly.

pub mod acks;
pub mod l04;
pub mod linearizable;
pub mod liveness;
pub mod local;
pub mod numbering;
pub mod p01;
pub mod p02;
pub mod p03;
pub mod p04;
pub mod p07;
pub mod p09;
pub mod p12;
pub mod p16;
pub mod p17;
pub mod p18;
pub mod p20;
pub mod p22;
pub mod p23;
pub mod p24;
pub mod p25;
pub mod p26;
pub mod p27;
pub mod p28;
pub mod p29;
pub mod p31;
pub mod p35;
pub(crate) mod punctual;
pub mod read_only;
pub mod replay;
pub mod restored;
pub mod screened;

use crate::counts::Counts;
use crate::history::{Conversation, History, Violation};
use crate::model::Trigger;
use crate::model::acl::Identity;
use crate::model::txn::{Change, LoggedTxn};
use crate::operation::Operation;
use std::collections::BTreeMap;

/// Input and output of the checkers.
pub struct Case<'a> {
    /// The evidence of the run.
    pub history: &'a History,
    /// The committed transactions, decoded.
    pub entries: Vec<LoggedTxn>,
    /// Places in `entries`, by session and request number.
    pub txns: BTreeMap<(i64, i32), usize>,
    /// Requests by session and number: index of the connection, and index of the request on it.
    pub requests: BTreeMap<(i64, i32), (usize, usize)>,
    /// The changes so far that may fire watches, during the replay.
    pub triggers: Vec<(i64, Trigger)>,
    /// Whether servers compute digests.
    pub digest: bool,
    /// Requests without an answer that became no transaction, and must have been refused.
    pub doubts: Vec<screened::Doubt>,
    /// Counters of comparisons.
    pub counts: &'a mut Counts,
    /// Violations found so far.
    pub violations: Vec<Violation>,
}

impl Case<'_> {
    /// Reports a violation.
    pub fn violate(&mut self, property: &'static str, what: String) {
        self.violations.push(Violation { property, what });
    }
}

/// A checker.
type Check = fn(&mut Case<'_>);

/// Judges a run. Renumbers its requests first: see [`numbering`].
pub fn check(history: &mut History, digest: bool, counts: &mut Counts) -> Vec<Violation> {
    let checks: [Check; 11] = [
        read_only::check,
        p22::check,
        p18::check,
        p12::check,
        p01::check,
        p02::check,
        p03::check,
        p07::check,
        p17::check,
        p20::check,
        replay::check,
    ];
    check_by(&checks, history, digest, counts)
}

/// Judges a run by some checkers, until one finds something.
pub fn check_by(
    checks: &[Check],
    history: &mut History,
    digest: bool,
    counts: &mut Counts,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut entries = Vec::new();
    for committed in &history.committed {
        match LoggedTxn::decode(&committed.entry) {
            Some(entry) => entries.push(entry),
            None => violations.push(Violation {
                property: "P23",
                what: format!("the entry of {:x} cannot be read", committed.zxid),
            }),
        }
    }
    if !violations.is_empty() {
        return violations;
    }
    numbering::tell_apart(history, &mut entries);
    let history = &*history;
    let own = |entry: &LoggedTxn| entry.cxid != 0;
    let txns = entries.iter().enumerate().filter(|(_, entry)| own(entry));
    let mut requests = BTreeMap::new();
    for (number, conversation) in history.connections.iter().enumerate() {
        let Some(session) = conversation.session() else {
            continue;
        };
        for (place, sent) in conversation.sent.iter().enumerate() {
            if sent.operation.special_xid().is_none() {
                requests.insert((session, sent.xid), (number, place));
            }
        }
    }
    let mut case = Case {
        history,
        txns: txns
            .map(|(at, entry)| ((entry.session, entry.cxid), at))
            .collect(),
        entries,
        requests,
        triggers: Vec::new(),
        digest,
        doubts: Vec::new(),
        counts,
        violations,
    };
    for check in checks {
        check(&mut case);
        if !case.violations.is_empty() {
            break;
        }
    }
    case.violations
}

/// Returns the identities of a connection after its first `sent` requests were handled.
pub fn identities(conversation: &Conversation, sent: usize) -> Vec<Identity> {
    let mut ids = vec![("ip".to_owned(), conversation.address.clone())];
    for request in conversation.sent.iter().take(sent) {
        if let Operation::Auth(user) = &request.operation {
            add_user(&mut ids, user);
        }
    }
    ids
}

/// Adds the identity that an auth packet proves.
pub fn add_user(ids: &mut Vec<Identity>, user: &str) {
    let id = ("digest".to_owned(), grevy_node::auth::digest(user));
    if !ids.contains(&id) {
        ids.push(id);
    }
}

/// Describes a transaction in one line.
pub fn describe(entry: &LoggedTxn) -> String {
    format!(
        "{:x} (session {:x}, request {}): {:?}",
        entry.zxid, entry.session, entry.cxid, entry.change
    )
}

/// Whether the transaction changes nothing: a failed request or an empty multi.
pub fn is_empty(entry: &LoggedTxn) -> bool {
    match &entry.change {
        Change::Error(_) => true,
        Change::Multi(parts) => {
            parts.is_empty() || parts.iter().any(|part| matches!(part, Change::Error(_)))
        }
        _ => false,
    }
}
