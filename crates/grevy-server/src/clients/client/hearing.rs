//! Finds signs of life of a client whose requests the server has not handled yet.
//!
//! Pings may wait behind the client's other requests. New bytes in the socket therefore count as well. A full socket
//! takes no pings at all. Its client counts as alive, unless the socket is full because the client does not read.
//! A client may also be silent because a [long answer](super::download) is still arriving.

use super::{Client, Wire};
use crate::clients::unsent::{since_delivery, unsent};
use grevy_node::Time;
use std::sync::atomic::Ordering;

/// A socket in which this many bytes wait may take no more.
const CLOGGED: usize = 16 << 10;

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

    /// When the client was last heard. Does not wait for requests to be handled: if bytes have
    /// arrived in the socket since the last call, the client is heard now.
    pub fn heard(&self) -> Time {
        let unreceived = self.unreceived();
        let Some(mut wire) = self.wire_soon() else {
            return self.shared.clock.time();
        };
        let (before, unreceived_before) = wire.unreceived;
        let mut heard = self.last_bytes(&wire).max(before);
        if unreceived > 0 && (heard > before || unreceived > unreceived_before) {
            heard = self.shared.clock.time();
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
        let ago = u64::try_from(since_delivery(&self.socket)?.as_micros()).ok()?;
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
