//! Finds signs of life of a client whose requests the server has not handled yet.
//!
//! Pings may wait behind the client's other requests. New bytes in the socket therefore count as well. A full socket
//! takes no pings at all. Its client counts as alive, unless the socket is full because the client does not read.
//! A client may also be silent because a [long answer](super::download) is still arriving.

use super::{Client, Wire};
use crate::clients::unsent::{since_arrival, since_delivery, unsent};
use grevy_node::{CloseReason, Time};
use parking_lot::MutexGuard;
use socket2::{SockRef, TcpKeepalive};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A socket in which this many bytes wait may take no more.
pub(super) const CLOGGED: usize = 16 << 10;
/// Largest error in the system's time of arrival: two of its slowest ticks.
const COARSE: Duration = Duration::from_millis(20);
/// Number of the system's probes that may go unanswered, and the shortest possible time between two.
const PROBES: u32 = 2;
const PROBE_PAUSE: Duration = Duration::from_secs(1);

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
        // Bytes go from the socket to the task, and only then get their time. Looking in this order misses none.
        let is_receiving = self.is_receiving.load(Ordering::Acquire);
        let Some(mut wire) = self.wire_soon() else {
            return self.shared.clock.time();
        };
        let (before, unreceived_before) = wire.unreceived;
        let mut heard = self.last_bytes(&wire).max(before);
        // The task may have taken the bytes of the last look before that look had the lock.
        let is_new = unreceived > 0 && (heard > before || unreceived != unreceived_before);
        if is_new || unreceived >= CLOGGED {
            heard = heard.max(self.alive_behind_unreceived(&mut wire, is_new));
        }
        if is_receiving && self.may_have_sent_after(heard) {
            heard = self.shared.clock.time();
        }
        self.note_download(&mut wire);
        heard = heard.max(wire.download.last_sign());
        wire.unreceived = (heard, unreceived);
        heard
    }

    /// The time since which a new connection's handshake has waited for this server; `None` if it is the client's turn.
    /// Does not wait for the connection's lock, which a stuck thread may hold.
    pub(in crate::clients) fn unread_since(&self) -> Option<Time> {
        let is_idle = |wire: MutexGuard<'_, Wire>| {
            wire.conn.awaits_handshake() && wire.tls.as_ref().is_none_or(|it| it.step.is_none())
        };
        // Bytes go from the socket to the task, then to a thread for TLS, and at last to the node.
        let waits = self.unreceived() > 0
            || self.is_receiving.load(Ordering::Acquire)
            || self.is_paused()
            || !self.wire.try_lock().is_some_and(is_idle);
        let received = Time(self.received.load(Ordering::Relaxed));
        waits.then(|| self.last_arrival().unwrap_or(received))
    }

    /// Returns two thirds of the session's timeout, if the client has been silent for longer. Most clients then try another connection.
    pub(in crate::clients) fn long_silence(&self) -> Option<Duration> {
        let wire = self.wire.try_lock()?;
        wire.conn.session()?;
        let (last_bytes, patience) = (self.last_bytes(&wire), wire.conn.timeout() * 2 / 3);
        drop(wire);
        let now = self.shared.clock.time();
        // The first look needs no call of the system.
        (now - last_bytes > patience && now - self.heard() > patience).then_some(patience)
    }

    /// Has the system probe the client's machine after each such `silence`. Without an answer, the connection ends.
    pub(in crate::clients) fn probe_after(&self, silence: Duration) {
        let socket = SockRef::from(&self.socket);
        let time = Duration::from_secs(silence.as_secs()).max(PROBE_PAUSE);
        // Setting the time sends a probe at once. Repeating that would leave the client no time to answer.
        if socket.tcp_keepalive_time().is_ok_and(|set| set == time) {
            return;
        }
        let pace = TcpKeepalive::new()
            .with_interval(PROBE_PAUSE)
            .with_retries(PROBES);
        // After a refusal, the connection ends with its session.
        let _ = socket
            .set_tcp_keepalive(&pace)
            .and_then(|()| socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(time)));
    }

    fn may_have_sent_after(&self, time: Time) -> bool {
        self.last_arrival().is_none_or(|at| at > time + COARSE)
    }

    /// The time at which data last came from the client. `None` if the system does not tell.
    pub(super) fn last_arrival(&self) -> Option<Time> {
        self.time_before(since_arrival(&self.socket)?)
    }

    /// Notes when the client last took a part of a long answer. The system tells that only until later bytes are delivered.
    /// Events prove nothing: the system of a frozen client takes them for a long time.
    pub(super) fn note_download(&self, wire: &mut Wire) {
        // Bytes count as sent once they are encrypted.
        let encrypted = wire.tls.as_ref().map_or(0, |tls| tls.held() as u32);
        if wire
            .download
            .is_last_delivered(|| Some(unsent(&self.socket)? + encrypted))
            && let Some(time) = since_delivery(&self.socket).and_then(|ago| self.time_before(ago))
        {
            wire.download.delivered = time;
        }
    }

    /// The last time at which a client counted as alive whose bytes wait in the socket. That is now if the server is to blame.
    /// If the client takes no output, only traffic counts. `is_new`: some of the bytes have come since the last look.
    fn alive_behind_unreceived(&self, wire: &mut Wire, is_new: bool) -> Time {
        let now = self.shared.clock.time();
        // The output of a client that is cut off has been dropped, and not taken.
        let is_cut_off = matches!(wire.conn.closing(), Some(CloseReason::OutputLimit(_)));
        if !is_cut_off && (!wire.has_output() || !wire.buffers.is_full || self.takes_more()) {
            return now;
        }
        self.last_traffic().unwrap_or(match is_new {
            true => now,
            false => wire.held.last_progress(),
        })
    }

    /// The time at which data last came from the client, or reached it. `None` if the system does not tell.
    fn last_traffic(&self) -> Option<Time> {
        let ago = since_arrival(&self.socket)?.min(since_delivery(&self.socket)?);
        self.time_before(ago.saturating_sub(COARSE))
    }

    fn time_before(&self, ago: Duration) -> Option<Time> {
        let ago = u64::try_from(ago.as_micros()).ok()?;
        self.shared.clock.time().0.checked_sub(ago).map(Time)
    }
}
