//! A learner's search for the sessions that it has heard.
//!
//! A look at 20,000 connections takes 10 ms, and five times as long if their clients are silent. Writes must go on meanwhile.
//!
//! The search also closes half-open connections. Nobody tells a learner that a session has moved, and such connections would fill `maxClientCnxns`.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::session_clock::SessionClock;
use crate::signs::Sign;
use crate::time::Time;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::SessionId;

/// Work in one slice. Passing a session of another server counts as 1. Small in builds with assertions, for tests.
const SLICE: usize = if cfg!(debug_assertions) {
    512
} else {
    16 << 10
};
/// Further work for a look at a connection, and for one at its socket.
const CONNECTION: usize = 8;
const SOCKET: usize = 32;
/// Ticks after its timeout within which the end of a dead session usually arrives here.
const EXPIRY_TICKS: u32 = 2;

/// A search that is under way.
#[derive(Debug)]
pub(super) struct Search {
    /// The beginning of the last search. Earlier signs are reported.
    since: Time,
    pub began: Time,
    /// The first session to look at in the next slice; `None` at the end.
    next: Option<SessionId>,
    found: Vec<Sign>,
}

impl Search {
    pub fn new(since: Time, now: Time) -> Self {
        Self {
            since,
            began: now,
            next: Some(SessionId(i64::MIN)),
            found: Vec::new(),
        }
    }

    /// Does one slice. Returns whether more follow.
    pub fn advance(&mut self, now: Time, clock: &SessionClock, clients: &impl Clients) -> bool {
        let Some(first) = self.next.take() else {
            return false;
        };
        let mut work = 0;
        for (session, client, timeout) in clock.all_from(first) {
            if work >= SLICE {
                self.next = Some(session);
                break;
            }
            work += 1;
            let Some(client) = client else { continue };
            work += CONNECTION;
            let last = clients.last_frame(client).unwrap_or_default();
            let mut at = last;
            if may_be_unread(now - last, timeout) {
                work += SOCKET;
                at = at.max(clients.heard(client).unwrap_or_default());
            }
            // Silence counts only up to the last search, so that clients can speak after a pause of their whole machine.
            if self.since - at > timeout + clock.tick() * EXPIRY_TICKS {
                clients.with(client, |it| it.close(CloseReason::Silent(session)));
            }
            let is_first_look = !may_be_unread(self.since - last, timeout);
            if at >= self.since || is_first_look && at > last {
                self.found.push(Sign::new(session, timeout, at));
            }
        }
        clients.release();
        self.next.is_some()
    }

    /// Does all slices that are left, and returns the signs of life.
    pub fn finish(mut self, now: Time, clock: &SessionClock, clients: &impl Clients) -> Vec<Sign> {
        while self.advance(now, clock, clients) {}
        self.found
    }
}

/// Whether frames may wait in the socket after such a silence. Clients send something three times per timeout.
fn may_be_unread(silence: Duration, timeout: Duration) -> bool {
    silence > timeout / 2
}
