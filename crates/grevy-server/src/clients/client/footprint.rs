//! A connection's part in the [bound](crate::clients::bound) on all memory of clients.

use super::Client;
use crate::clients::backlog::PATIENCE;
use crate::clients::bound::Footprint;
use crate::clients::unsent::{has_window, since_delivery};
use grevy_node::CloseReason;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Bytes of an idle connection with its session, as measured.
pub(crate) const IDLE: usize = 1500;
/// Bytes that Linux needs for an idle socket, as measured. These count for a container's memory.
const SOCKET: usize = 3700;
/// Further bytes of an idle connection with TLS, as measured.
const TLS: usize = 6000;

impl Client {
    /// Measures the connection and its socket. An idle one costs no call of the system.
    /// `waives`: long values of a stalled client stop counting while the tree has them anyway.
    pub(in crate::clients) fn footprint(&self, waives: bool) -> Footprint {
        let received = self.buffered.load(Ordering::Relaxed);
        let mut footprint = Footprint {
            bytes: IDLE + SOCKET + received,
            stall: None,
        };
        let Some(wire) = &mut self.wire.try_lock().filter(|wire| !wire.is_over) else {
            return footprint;
        };
        let in_socket = wire.buffers.measure_output(&self.socket);
        if in_socket > 0 || received > 0 || wire.parked || self.spilled.len() > 0 {
            footprint.bytes += in_socket + self.unreceived();
        }
        if in_socket > 0 {
            footprint.stall = self.stall();
        }
        if footprint.stall.is_some() && waives && wire.conn.buffer().has_data() {
            wire.conn.buffer().waive_data();
            self.account(wire);
        }
        if wire.tls.as_ref().is_some_and(|tls| tls.is_bloated()) {
            footprint.stall = Some(PATIENCE);
        }
        let tls = wire.tls.as_ref().map(|tls| TLS + tls.held() + tls.input());
        footprint.bytes += wire.conn.memory() + tls.unwrap_or(0);
        footprint
    }

    /// Ends a connection that occupies so many `bytes`, unless its client has gone on. The session stays.
    pub(in crate::clients) fn end_if_stalled(&self, bytes: usize, bound: usize) {
        let wire = self.wire.try_lock();
        let is_bloated = wire.is_some_and(|it| it.tls.as_ref().is_some_and(|tls| tls.is_bloated()));
        let fault = match () {
            () if self.aborted.load(Ordering::Relaxed) => return,
            () if is_bloated => "has not finished its TLS handshake",
            () if self.stall().is_some() => "does not read",
            () => return,
        };
        let line = format_args!(
            "closing connection: all clients together occupy more than {} MiB, and this client with {} KiB {fault}; \
             check the client, or give the server more memory peer={}",
            bound >> 20,
            bytes >> 10,
            self.peer
        );
        let reason = CloseReason::OutputLimit(bytes);
        self.shared.farewells.tell(&reason, line);
        self.end_with_reset();
        self.abort();
    }

    /// The time for which the client's system has had no room for output, if that is long. A slow network does not look like this.
    fn stall(&self) -> Option<Duration> {
        since_delivery(&self.socket).filter(|time| *time > PATIENCE && !has_window(&self.socket))
    }
}
