//! Signs of life, and their form in a learner's [report](crate::reports).
//!
//! ZooKeeper's reports have no times, so a leader takes each sign for new. A learner that comes back would give a
//! dead session a second timeout. Reports to a Grevy leader therefore tell the age of old signs.

use crate::node::millis;
use crate::time::Time;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::SessionId;
use grevy_proto::quorum::AGE;

/// An entry of a report: a session, and its timeout in ms.
pub(crate) type Entry = (SessionId, i32);

/// A sign that a session's client was alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sign {
    pub session: SessionId,
    pub timeout: Duration,
    /// The time of the sign, or a later one.
    pub at: Time,
}

impl Sign {
    pub fn new(session: SessionId, timeout: Duration, at: Time) -> Self {
        Self {
            session,
            timeout,
            at,
        }
    }

    pub fn entry(&self) -> Entry {
        entry(self.session, self.timeout)
    }
}

fn entry(session: SessionId, time: Duration) -> Entry {
    (session, i32::try_from(time.as_millis()).unwrap_or(i32::MAX))
}

/// Returns a report with ages. Each is too low by up to a tick, so that usual reports need none.
pub(crate) fn with_ages(signs: &[Sign], now: Time, tick: Duration) -> Vec<Entry> {
    let is_old = |sign: &&Sign| now - sign.at > tick;
    let mut entries: Vec<Entry> = signs
        .iter()
        .filter(|it| !is_old(it))
        .map(Sign::entry)
        .collect();
    let mut old: Vec<&Sign> = signs.iter().filter(is_old).collect();
    old.sort_by_key(|sign| core::cmp::Reverse(sign.at));
    let mut told = Duration::ZERO;
    for sign in old {
        if now - sign.at > told + tick {
            told = now - sign.at;
            entries.push(entry(AGE, told));
        }
        entries.push(sign.entry());
    }
    entries
}

/// Reads a report. No sign counts as so old that less than `least` of its timeout is left: its client may be coming back.
pub(crate) fn read(entries: &[Entry], now: Time, least: Duration) -> impl Iterator<Item = Sign> {
    let mut age = Duration::ZERO;
    entries.iter().filter_map(move |&(session, ms)| {
        if session == AGE {
            age = millis(ms);
            return None;
        }
        let age = age.min(millis(ms).saturating_sub(least));
        Some(Sign::new(session, millis(ms), now.before(age)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_secs(1);
    const NOW: Time = Time(60_000_000);

    fn sign(age: i32) -> Sign {
        Sign::new(SessionId(age.into()), 10 * TICK, NOW.before(millis(age)))
    }

    #[test]
    fn recent_signs_are_reported_as_by_zookeeper() {
        let entries = with_ages(&[sign(900), sign(1)], NOW, TICK);
        assert_eq!(entries, [(SessionId(900), 10_000), (SessionId(1), 10_000)]);
    }

    #[test]
    fn no_sign_arrives_older_than_it_is_or_without_time_left() {
        let entries = with_ages(&[3900, 500, 30_000, 3000, 4100].map(sign), NOW, TICK);
        let signs = read(&entries, NOW, 2 * TICK);
        let ages: Vec<_> = signs
            .map(|it| (it.session.0, (NOW - it.at).as_millis()))
            .collect();
        assert_eq!(
            ages,
            [
                (500, 0),
                (3000, 3000),
                (3900, 3000),
                (4100, 4100),
                (30_000, 8000)
            ]
        );
    }
}
