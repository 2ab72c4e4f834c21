//! P1: the writes of a session take effect in the order sent. If the outcome of several writes is
//! unknown, those that took effect are the first ones. No read shows a later write of its connection, or lacks a write of an earlier one.

use super::{Case, is_empty, local, screened};
use crate::history::{Conversation, Frame};
use grevy_node::Time;
use std::collections::BTreeMap;

/// Checks the order of each session's writes.
pub fn check(case: &mut Case<'_>) {
    let mut last_of: BTreeMap<i64, i64> = BTreeMap::new();
    let mut found = Vec::new();
    let mut doubts = Vec::new();
    let mut compared = 0;
    for conversation in &case.history.connections {
        let Some(session) = conversation.session() else {
            continue;
        };
        let refused = local::refused(conversation);
        let answered = screened::answered(conversation);
        let mut missing = None;
        let mut open = Vec::new();
        let sent = conversation.sent.iter().enumerate();
        for (place, sent) in sent.filter(|(_, sent)| sent.operation.is_write()) {
            let Some(&at) = case.txns.get(&(session, sent.xid)) else {
                let answer = answered.get(&sent.xid);
                let is_refused = refused.contains(&sent.xid)
                    || answer.is_some_and(|err| screened::is_refused(case, *err))
                    || local::is_refused(case.history, session, &sent.operation);
                if is_refused {
                    continue;
                }
                let after = last_of.get(&session).copied().unwrap_or(i64::MIN);
                let doubt = screened::doubt(case, conversation, place, after);
                match doubt.filter(|_| answer.is_none()) {
                    Some(doubt) => open.push((sent.xid, doubt)),
                    None => drop(missing.get_or_insert(sent.xid)),
                }
                continue;
            };
            if is_empty(&case.entries[at]) {
                // A failed request has a zxid but no effect.
                continue;
            }
            compared += 1;
            let zxid = case.entries[at].zxid;
            let lost = |earlier: i32| {
                format!(
                    "session {session:x}: request {} became {zxid:x}, but the earlier request \
                     {earlier} of the same connection is lost",
                    sent.xid
                )
            };
            found.extend(missing.map(lost));
            let until = |(xid, doubt): (i32, screened::Doubt)| doubt.until(zxid, lost(xid));
            doubts.extend(open.drain(..).map(until));
            let last = last_of.insert(session, zxid).unwrap_or(-1);
            if zxid <= last {
                found.push(format!(
                    "session {session:x}: request {} became {zxid:x}, but an earlier request \
                     became {last:x}",
                    sent.xid
                ));
            }
        }
    }
    case.doubts = doubts;
    for _ in 0..compared {
        case.counts.check("P1");
    }
    found.extend(reads_that_saw_later_writes(case));
    found.extend(reads_that_missed_earlier_writes(case));
    found.into_iter().for_each(|what| case.violate("P1", what));
}

/// Returns the reads whose state has a write that the same connection sent after them.
fn reads_that_saw_later_writes(case: &Case<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for conversation in &case.history.connections {
        let Some(session) = conversation.session() else {
            continue;
        };
        let states = conversation
            .received
            .iter()
            .filter_map(|(_, frame)| match frame {
                Frame::Reply { xid, zxid, .. } if *xid > 0 => Some((*xid, *zxid)),
                _ => None,
            });
        let states: BTreeMap<_, _> = states.collect();
        // The newest state that a read has shown, with the number of that read.
        let mut shown = None;
        for sent in &conversation.sent {
            if sent.operation.code().shows_znodes() {
                shown = shown.max(states.get(&sent.xid).map(|zxid| (*zxid, sent.xid)));
            } else if let Some((state, read)) = shown
                && let Some(&at) = case.txns.get(&(session, sent.xid))
                && sent.operation.is_write()
                && !is_empty(&case.entries[at])
                && case.entries[at].zxid <= state
            {
                found.push(format!(
                    "session {session:x}: request {read} read {state:x}, which has the later request {}",
                    sent.xid
                ));
            }
        }
    }
    found
}

/// Returns the first reads of connections whose state lacks a write that the session sent on an earlier connection.
/// A later leader may not know of the move, so only writes up to the epoch of that move count (P20).
fn reads_that_missed_earlier_writes(case: &Case<'_>) -> Vec<String> {
    let moves = case.history.attached.iter();
    let epochs: BTreeMap<_, _> = moves.map(|it| (it.link, it.epoch)).collect();
    // The writes of each session that took effect, with the times at which they were sent.
    let mut writes: BTreeMap<i64, Vec<(Time, i64)>> = BTreeMap::new();
    let mut found = Vec::new();
    for conversation in &case.history.connections {
        let Some(session) = conversation.session() else {
            continue;
        };
        let earlier = writes.entry(session).or_default();
        if let Some((read, state)) = first_read(conversation)
            && let Some(&epoch) = epochs.get(&conversation.link)
            && !conversation.is_read_only()
        {
            let is_due = |at: Time, zxid: i64| at < conversation.opened && zxid >> 32 <= epoch;
            let missed = earlier
                .iter()
                .find(|&&(at, zxid)| is_due(at, zxid) && zxid > state);
            found.extend(missed.map(|(_, zxid)| {
                format!(
                    "session {session:x}: request {read} read {state:x}, which lacks the write {zxid:x} of an earlier connection"
                )
            }));
        }
        for sent in conversation
            .sent
            .iter()
            .filter(|it| it.operation.is_write())
        {
            let entry = case
                .txns
                .get(&(session, sent.xid))
                .map(|at| &case.entries[*at]);
            earlier.extend(
                entry
                    .filter(|it| !is_empty(it))
                    .map(|it| (sent.at, it.zxid)),
            );
        }
    }
    found
}

/// Returns the number of the connection's first read, and the zxid of the answer.
fn first_read(conversation: &Conversation) -> Option<(i32, i64)> {
    let mut sent = conversation.sent.iter();
    let read = sent.find(|it| it.operation.code().shows_znodes())?.xid;
    conversation
        .received
        .iter()
        .find_map(|(_, frame)| match frame {
            Frame::Reply { xid, zxid, .. } if *xid == read => Some((read, *zxid)),
            _ => None,
        })
}
