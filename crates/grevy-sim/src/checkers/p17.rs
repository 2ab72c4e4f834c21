//! P17: no session expires before it was silent for its whole timeout. The silence begins when the
//! server last handled a frame of the session, was told of it, or took charge of it. All times are
//! on the clock of the server that proposes the expiry.

use super::Case;
use crate::history::Frame;
use crate::model::txn::Change;
use grevy_proto::quorum::{AGE, Packet};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Returns the sessions that a packet reports to the leader as alive.
pub fn reports(packet: &Packet) -> Vec<i64> {
    signs(packet)
        .into_iter()
        .map(|(session, _)| session)
        .collect()
}

/// Like [`reports`], with the time since each session was heard.
pub(crate) fn signs(packet: &Packet) -> Vec<(i64, Duration)> {
    let (mut age, mut signs) = (Duration::ZERO, Vec::new());
    match packet {
        Packet::Ping { heard, .. } => {
            for (session, ms) in heard.iter().flatten() {
                match *session {
                    AGE => age = Duration::from_millis(ms.unsigned_abs().into()),
                    _ => signs.push((session.0, age)),
                }
            }
        }
        Packet::Revalidate { session, .. } => signs.push((session.0, age)),
        _ => {}
    }
    signs
}

/// Checks how long each expired session was silent.
pub fn check(case: &mut Case<'_>) {
    let mut timeouts: BTreeMap<i64, i64> = BTreeMap::new();
    for entry in &case.entries {
        if let Change::CreateSession(timeout) = entry.change {
            timeouts.insert(entry.session, i64::from(timeout));
        }
    }
    let global: BTreeSet<i64> = timeouts.keys().copied().collect();
    // The history has no transactions for local sessions, nor those of a history that was given up. So
    // take the timeouts from the replies.
    for conversation in &case.history.connections {
        for (_, frame) in &conversation.received {
            if let Frame::Connected {
                session, timeout, ..
            } = frame
                && (case.history.homes.contains_key(session) || !timeouts.contains_key(session))
            {
                timeouts.insert(*session, i64::from(*timeout));
            }
        }
    }
    let mut found = Vec::new();
    for expired in &case.history.expired {
        case.counts.check("P17");
        let Some(&timeout) = timeouts.get(&expired.session) else {
            continue;
        };
        let wanted = (expired.session, expired.incarnation);
        let heard = case.history.heard[..expired.known.0].iter();
        let heard = heard.filter(|heard| (heard.session, heard.incarnation) == wanted);
        // A leader does not know other servers' local sessions, so reports of them do not count.
        let reported = match case.history.homes.contains_key(&expired.session) {
            true => &[][..],
            false => &case.history.reported[..expired.known.1],
        };
        let reported = reported.iter();
        let reported = reported.filter(|told| (told.session, told.incarnation) == wanted);
        let known = heard.map(|heard| heard.at).chain(reported.map(|r| r.at));
        // A server is in charge of its local sessions from their beginning, whoever leads.
        let is_local =
            case.history.homes.contains_key(&expired.session) && !global.contains(&expired.session);
        let started = (!is_local).then_some(expired.started);
        let last = known.chain(started).max().unwrap_or_default();
        let silent = expired.at.0.saturating_sub(last.0) as i64;
        if silent < timeout * 1000 {
            found.push(format!(
                "session {:x} with a timeout of {timeout} ms expired after {silent} µs",
                expired.session
            ));
        }
    }
    found.into_iter().for_each(|what| case.violate("P17", what));
}
