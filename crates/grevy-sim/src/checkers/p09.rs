//! P6, P9, P19, P21, S1: every transaction is what its request must become in the state before it.
//! This covers versions, permissions, sequence names, all or nothing, and the ephemerals of a
//! closed session.

use super::{Case, describe, identities, local};
use crate::model::Model;
use crate::model::decide::Caller;
use crate::model::txn::{Change, Kind, LoggedTxn};
use crate::operation::Operation;
use grevy_proto::ErrorCode;

/// Checks a transaction against the state before it.
pub fn check(case: &mut Case<'_>, entry: &LoggedTxn, before: &Model) {
    if is_moved(&entry.change) && case.history.membership.is_some() {
        // Only the leader knew on which server the session was.
        case.counts.check("P9 moved");
        return;
    }
    let expected = match case.requests.get(&(entry.session, entry.cxid)) {
        Some(&(number, place)) if entry.cxid != 0 => {
            let conversation = &case.history.connections[number];
            if let Operation::Reconfig { .. } = conversation.sent[place].operation {
                // Only the leader knew which servers were in sync.
                return;
            }
            if before.is_local(entry.session)
                && local::makes_ephemerals(&conversation.sent[place].operation)
            {
                let what = format!("{}: the session is local", describe(entry));
                return case.violate("P19", what);
            }
            let ids = identities(conversation, place);
            let caller = Caller {
                session: entry.session,
                ids: &ids,
                zxid: entry.zxid,
                time: entry.time,
                applied: entry.zxid - 1,
            };
            let operation = &conversation.sent[place].operation;
            let expected = before.decide(operation, caller);
            if expected != entry.change
                && is_right_uncounted(case, entry, before, operation, caller)
            {
                case.counts.check("P9 uncounted");
                return;
            }
            expected
        }
        _ => match internal(entry, before) {
            Ok(change) => change,
            Err(what) => return case.violate("P12", format!("{}: {what}", describe(entry))),
        },
    };
    if is_over(&entry.change) {
        case.counts.check("P9 quotas");
    }
    case.counts.check("P9");
    if sorted(&entry.change) != sorted(&expected) {
        let property = match &expected {
            Change::Multi(_) => "P6",
            Change::CloseSession(_) => "P19",
            Change::Create { path, .. } if path.ends_with(|c: char| c.is_ascii_digit()) => "P21",
            _ => "P9",
        };
        let what = format!("{}, but must be {expected:?}", describe(entry));
        case.violate(property, what);
    }
}

/// Whether the request failed because its session had moved to another server.
pub(super) fn is_moved(change: &Change) -> bool {
    let moved = Change::Error(ErrorCode::SessionMoved.wire());
    match change {
        Change::Multi(parts) => parts.contains(&moved),
        other => *other == moved,
    }
}

/// Whether the request failed because it exceeds a quota.
fn is_over(change: &Change) -> bool {
    let over = Change::Error(ErrorCode::QuotaExceeded.wire());
    match change {
        Change::Multi(parts) => parts.contains(&over),
        other => *other == over,
    }
}

/// Whether the change is right for a leader that had yet to count the usage of new quotas. The
/// ledger has only the least that the leader had applied, so try later states, too.
fn is_right_uncounted(
    case: &Case<'_>,
    entry: &LoggedTxn,
    before: &Model,
    operation: &Operation,
    caller: Caller<'_>,
) -> bool {
    let applied = case.history.ledger.applied.get(&entry.zxid);
    let least = applied.copied().unwrap_or(i64::MIN);
    let later = before.usage_created().filter(|created| *created > least);
    let mut possible = std::iter::once(least).chain(later);
    possible.any(|applied| before.decide(operation, Caller { applied, ..caller }) == entry.change)
}

/// Returns what a transaction without a request must be.
fn internal(entry: &LoggedTxn, before: &Model) -> Result<Change, &'static str> {
    match &entry.change {
        Change::CreateSession(timeout) => match before.sessions.contains_key(&entry.session) {
            false => Ok(Change::CreateSession(*timeout)),
            true => Err("the session is open"),
        },
        Change::CloseSession(_) => match before.sessions.contains_key(&entry.session) {
            true => Ok(Change::CloseSession(Some(before.ephemerals(entry.session)))),
            false => Err("there is no such session"),
        },
        Change::Delete {
            path,
            container: true,
        } if entry.session == 0 => {
            let Some(znode) = before.get(path) else {
                return Err("there is no such znode");
            };
            let due = match znode.kind {
                Kind::Container => true,
                Kind::Ttl(ttl) => entry.time.saturating_sub(znode.mtime) > ttl,
                _ => false,
            };
            match due && znode.children.is_empty() {
                true => Ok(entry.change.clone()),
                false => Err("the znode is not due for deletion"),
            }
        }
        // `restored` judges it.
        Change::Multi(_) if entry.session == 0 => Ok(entry.change.clone()),
        // The znode was gone or in use when the reaper's request was decided.
        Change::Error(_) if entry.session == 0 => Ok(entry.change.clone()),
        _ => Err("no client requested this change"),
    }
}

/// Sorts the ephemerals of a closed session: their order is free.
fn sorted(change: &Change) -> Change {
    match change {
        Change::CloseSession(Some(paths)) => {
            let mut paths = paths.clone();
            paths.sort();
            Change::CloseSession(Some(paths))
        }
        other => other.clone(),
    }
}

/// Whether a request had to be refused with this error, without a zxid.
pub fn is_refused(operation: &Operation, caller: Caller<'_>, state: &Model, code: i32) -> bool {
    state.decide(operation, caller) == Change::Error(code)
}
