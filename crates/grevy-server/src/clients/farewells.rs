//! Log lines about closed connections and expired sessions.
//!
//! In trouble, thousands of such lines would hide those that name the cause. The first few of a
//! kind are written. The others are counted and summed up once a minute.

use crate::pulse::ADMISSION;
use grevy_node::CloseReason;
use grevy_proto::{ServerId, SessionId};
use hashbrown::HashMap;
use parking_lot::Mutex;
use std::fmt::Display;
use std::mem::{Discriminant, discriminant};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tracing::info;

/// How many lines of a kind are written in each period.
const LINES: u64 = 10;
const PERIOD: Duration = Duration::from_secs(60);
/// Number of the latest addresses that are certainly remembered for sessions without a connection. Up to twice as many are kept.
const MAX_ADDRESSES: usize = 25_000;

/// Writes or counts the lines about clients that go.
#[derive(Debug, Default)]
pub struct Farewells {
    kinds: Mutex<HashMap<Kind, Count>>,
    /// Last address of each client whose session has no connection now: the newer ones, and the older ones.
    addresses: Mutex<[HashMap<SessionId, Left>; 2]>,
}

/// The end of a session's last connection.
#[derive(Debug, Clone, Copy)]
struct Left {
    peer: SocketAddr,
    /// Whether this server has refused the client's login.
    is_refused: bool,
}

/// A session that has expired.
#[derive(Debug)]
pub(crate) struct Expired {
    pub session: SessionId,
    pub timeout: Duration,
    /// The address of its client, if that is still connected here.
    pub address: Option<SocketAddr>,
    /// The other server at which its client was last.
    pub server: Option<ServerId>,
}

/// Lines that are counted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Closed(Discriminant<CloseReason>),
    Expired,
    /// Each failed login leaves a session behind. These must not hide the sessions that held something.
    ExpiredAfterRefusal,
}

#[derive(Debug)]
struct Count {
    since: Instant,
    lines: u64,
    /// The last line that was not written.
    last: String,
}

impl Farewells {
    /// Writes the line, unless there were many for such a reason lately.
    pub fn tell(&self, reason: &CloseReason, line: impl Display) {
        self.write(Kind::Closed(discriminant(reason)), &line.to_string());
    }

    /// Writes or counts the line for an expired session, with its timeout and its client's last address.
    /// `has_stood_still`: whether this server has paused within that timeout.
    pub(crate) fn tell_expired(&self, expired: &Expired, has_stood_still: bool) {
        let (session, ms) = (expired.session, expired.timeout.as_millis());
        let left = self.take(session);
        let remembered = left.map(|it| it.peer);
        let place = match (expired.server, expired.address.or(remembered)) {
            (Some(server), _) => format!(" at server {}", server.0),
            (None, Some(address)) => format!(" at {address}"),
            (None, None) => String::new(),
        };
        let is_refused = left.is_some_and(|it| it.is_refused);
        let (kind, remark) =
            match is_refused && expired.server.is_none() && expired.address.is_none() {
                true => (
                    Kind::ExpiredAfterRefusal,
                    "; this server had refused its login",
                ),
                false if has_stood_still => (Kind::Expired, ADMISSION),
                false => (Kind::Expired, ""),
            };
        let line = format!(
            "session {session} expired: nothing was heard of its client{place} for {ms} ms{remark}"
        );
        self.write(kind, &line);
    }

    /// Logs all counts, because the server stops.
    pub(crate) fn sum_up_all(&self) {
        self.sum_up(Instant::now() + PERIOD);
    }

    fn write(&self, kind: Kind, line: &str) {
        if self.is_news(kind, line, Instant::now()) {
            info!("{line}");
        }
    }

    /// Logs how many clients had no line of their own, once their minute is over.
    pub fn sum_up(&self, now: Instant) {
        for line in self.sums(now) {
            info!("{line}");
        }
    }

    /// Notes the client's address when a connection ends but its session may go on.
    pub fn remember(&self, session: SessionId, peer: SocketAddr) {
        self.remember_end(session, peer, false);
    }

    /// Like [`Farewells::remember`]. `is_refused`: whether the connection has ended because a login failed or was missing.
    pub(super) fn remember_end(&self, session: SessionId, peer: SocketAddr, is_refused: bool) {
        let [newer, older] = &mut *self.addresses.lock();
        if newer.len() >= MAX_ADDRESSES {
            // Most of the older sessions have gone on elsewhere.
            *older = std::mem::take(newer);
        }
        newer.insert(session, Left { peer, is_refused });
    }

    /// The last address of the session's client, if it has no connection now.
    pub fn take_address(&self, session: SessionId) -> Option<SocketAddr> {
        self.take(session).map(|it| it.peer)
    }

    fn take(&self, session: SessionId) -> Option<Left> {
        let [newer, older] = &mut *self.addresses.lock();
        newer.remove(&session).or(older.remove(&session))
    }

    fn is_news(&self, kind: Kind, line: &str, now: Instant) -> bool {
        let mut kinds = self.kinds.lock();
        let count = kinds.entry(kind).or_insert_with(|| Count {
            since: now,
            lines: 0,
            last: String::new(),
        });
        count.lines += 1;
        if count.lines > LINES {
            line.clone_into(&mut count.last);
        }
        count.lines <= LINES
    }

    fn sums(&self, now: Instant) -> Vec<String> {
        let mut lines = Vec::new();
        self.kinds.lock().retain(|_, count| {
            let is_over = now.saturating_duration_since(count.since) >= PERIOD;
            if is_over && count.lines > LINES {
                lines.push(format!(
                    "{} more clients like these in the last {} s, the last one: {}",
                    count.lines - LINES,
                    PERIOD.as_secs(),
                    count.last
                ));
            }
            !is_over
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_lines_of_a_kind_become_a_few_and_a_count() {
        let farewells = Farewells::default();
        let start = Instant::now();
        let expires = |port, now| farewells.is_news(Kind::Expired, &format!("at port {port}"), now);
        assert_eq!((1..=1700).filter(|port| expires(*port, start)).count(), 10);
        let closed = Kind::Closed(discriminant(&CloseReason::NotServing));
        assert!(farewells.is_news(closed, "closed", start));
        assert_eq!(farewells.sums(start + PERIOD / 2), [""; 0]);
        assert_eq!(
            farewells.sums(start + PERIOD),
            ["1690 more clients like these in the last 60 s, the last one: at port 1700"]
        );
        assert!(expires(1, start + PERIOD));
    }

    #[test]
    fn addresses_are_remembered_for_a_bounded_number_of_sessions() {
        let farewells = Farewells::default();
        let peer = SocketAddr::from(([10, 0, 0, 1], 4711));
        let most = MAX_ADDRESSES as i64;
        for number in 0..=2 * most {
            farewells.remember(SessionId(number), peer);
        }
        let taken =
            [0, most, most, 2 * most, 2 * most].map(|it| farewells.take_address(SessionId(it)));
        assert_eq!(taken, [None, Some(peer), None, Some(peer), None]);
    }
}
