//! Finds signs of life of a client whose requests the server has not handled yet.
//!
//! Pings may wait behind the client's other requests. New bytes in the socket therefore count as well. A full socket
//! takes no pings at all. Its client counts as alive, unless the socket is full because the client does not read.
//! A client may also be silent because a [long answer](super::download) is still arriving.

use super::{Client, Wire};
use crate::clients::unsent::{has_window, since_arrival, since_delivery, unsent};
use grevy_node::Time;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A socket in which this many bytes wait may take no more.
const CLOGGED: usize = 16 << 10;
/// Largest error in the system's time of arrival: two of its slowest ticks.
const COARSE: Duration = Duration::from_millis(20);

impl Client {
    /// The time at which the client's last frame was received or handled. A long one may be handled right now.
    pub(in crate::clients) fn last_frame(&self) -> Time {
        let wire = self.wire_soon();
        wire.map_or_else(|| self.shared.clock.time(), |wire| self.last_bytes(&wire))
    }

    /// A frame has the time at which it was received, but may then wait for the tree.
    fn last_bytes(&self, wire: &Wire) -> Time {
        let received = Time(self.received.load(Ordering::Relaxed));
        wire.conn.heard().max(received)
    }

    /// When the client was last heard. Does not wait for requests to be handled: bytes count
    /// that have arrived in the socket since the last call.
    pub fn heard(&self) -> Time {
        let unreceived = self.unreceived();
        let Some(mut wire) = self.wire_soon() else {
            return self.shared.clock.time();
        };
        let (before, unreceived_before) = wire.unreceived;
        let mut heard = self.last_bytes(&wire).max(before);
        if unreceived > 0 && (heard > before || unreceived > unreceived_before) {
            let arrived = self.arrival_unless_served(&mut wire);
            heard = heard.max(arrived.unwrap_or_else(|| self.shared.clock.time()));
        }
        if unreceived >= CLOGGED {
            heard = heard.max(self.alive_without_pings(&mut wire));
        }
        heard = heard.max(self.alive_by_download(&wire).unwrap_or(wire.download.moved));
        wire.unreceived = (heard, unreceived);
        heard
    }

    /// The last time at which the client took a part of a long answer. Events prove nothing:
    /// the system of a frozen client takes them for a long time.
    fn alive_by_download(&self, wire: &Wire) -> Option<Time> {
        if !wire.download.is_last_delivered(|| unsent(&self.socket)) {
            return None;
        }
        self.time_before(since_delivery(&self.socket)?)
    }

    /// The time at which the last bytes came from a client that takes no output. Bytes of other clients wait for the server,
    /// and count as new when they are found.
    fn arrival_unless_served(&self, wire: &mut Wire) -> Option<Time> {
        if !wire.has_output() || self.takes_more() || has_window(&self.socket) {
            return None;
        }
        // A slow reader's window is mostly closed, too.
        let ago = since_arrival(&self.socket)?.min(since_delivery(&self.socket)?);
        self.time_before(ago.saturating_sub(COARSE))
    }

    fn time_before(&self, ago: Duration) -> Option<Time> {
        let ago = u64::try_from(ago.as_micros()).ok()?;
        self.shared.clock.time().0.checked_sub(ago).map(Time)
    }

    /// The last time at which a client with a full socket counted as alive.
    fn alive_without_pings(&self, wire: &mut Wire) -> Time {
        if !wire.has_output() || self.takes_more() {
            return self.shared.clock.time();
        }
        self.look_at_socket(wire);
        wire.held.last_progress()
    }
}
