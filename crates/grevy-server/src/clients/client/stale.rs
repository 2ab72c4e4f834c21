//! Long requests and handshakes whose clients have given up.
//!
//! Clients that give up and ask again would make the lines grow without end, until all work is for clients that are gone.
//! ZooKeeper drops the requests of closed connections, too. A dropped request stays the first of its connection, so that no later one takes effect.

use super::{Client, Wire};
use crate::clients::uploads::Kind;
use grevy_node::Time;
use rustix::event::{PollFd, PollFlags, Timespec};
use std::time::Duration;

/// Requests that have waited less are never dropped. Scripts may end their stream right behind a request.
const STALE: Duration = Duration::from_secs(1);
/// The sign that a client has ended its stream, also behind bytes that are not received yet.
#[cfg(target_os = "linux")]
const END: PollFlags = PollFlags::RDHUP;
/// The sign that a connection is broken.
#[cfg(not(target_os = "linux"))]
const END: PollFlags = PollFlags::HUP;

impl Client {
    /// The time at which the next request first waited for room, or needed a pass while others wait, too. On a calm server, a slow upload is no wait.
    #[inline]
    pub(super) fn in_crowd_since(&self, wire: &Wire) -> Option<Time> {
        let Some((kind, since)) = wire.upload else {
            return wire.room_wanted;
        };
        let is_crowded = kind == Kind::Write && self.shared.clients.intake.waiting() > 0
            || self.shared.backlog.uploads(kind).waiting() > 0;
        is_crowded.then_some(since).or(wire.room_wanted)
    }

    /// Like [`Client::drops_stale`] for a handshake, which may have waited in the socket while this server stood still.
    pub(in crate::clients) fn drops_stale_handshake(&self) -> bool {
        // The end of a TLS stream arrives as data, and hides the time at which the handshake came.
        let tls = self.wire_soon().and_then(|it| Some(it.tls.as_ref()?.begun));
        let earlier = [self.last_arrival(), tls].into_iter().flatten();
        self.drops_stale(earlier.fold(self.last_frame(), Time::min))
    }

    /// Ends the connection if its next request has waited long, and its client has hung up. Returns whether that is so.
    pub(super) fn drops_stale(&self, since: Time) -> bool {
        let mut socket = [PollFd::new(&self.socket, END)];
        let is_stale = self.shared.clock.time() - since >= STALE
            && rustix::event::poll(&mut socket, Some(&Timespec::default())) == Ok(1);
        if is_stale {
            self.shared.metrics.connections_dropped.add(1);
            self.shared.metrics.stale_requests_dropped.add(1);
            self.abort();
        }
        is_stale
    }
}
