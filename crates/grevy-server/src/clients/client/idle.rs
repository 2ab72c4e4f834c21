//! Tells whether a connection has been idle, and may be part of a [herd](crate::clients::herd).

use super::serve::State;
use super::{Client, Serve, pings};
use crate::clients::busy::REST;
use crate::clients::herd::Idle;
use grevy_node::Time;
use std::sync::atomic::Ordering;
use std::task::Context;
use std::time::Duration;

/// A connection that begins or ends. All these share one idle time.
const WITHOUT_SESSION: Idle = Idle {
    time: Duration::MAX,
    patience: pings::RAREST,
};

impl Serve {
    /// Describes the connection if it is new, or has had a [`REST`].
    pub(super) fn idle(&self, cx: &mut Context<'_>) -> Option<Idle> {
        let client = &*self.client;
        if self.unhandled.is_some() || self.is_away {
            return None;
        }
        if self.state == State::Fresh && client.wire().tls.is_none() {
            // The first turn only asks the reactor for bytes.
            let has_bytes = client.socket.poll_read_ready(cx).is_ready();
            return has_bytes.then_some(WITHOUT_SESSION);
        }
        client.idle()
    }
}

impl Client {
    /// Returns the time since the last received bytes, or since the last reply has left.
    pub(super) fn silence(&self) -> Duration {
        let [received, dispatched] =
            [&self.received, &self.dispatched].map(|at| Time(at.load(Ordering::Relaxed)));
        self.shared.clock.time() - received.max(dispatched)
    }

    /// Counts from the last received bytes or the last answer. A client that waits for the server is not idle.
    fn idle(&self) -> Option<Idle> {
        let now = self.shared.clock.time();
        let received = Time(self.received.load(Ordering::Relaxed));
        if now - received < REST || self.is_paused() {
            return None;
        }
        let mut wire = self.wire();
        let time = now - received.max(wire.conn.stats().last_response);
        if time < REST || wire.has_output() || wire.conn.outstanding() > 0 {
            return None;
        }
        let patience = pings::interval(wire.conn.timeout());
        Some(match wire.conn.session() {
            Some(_) => Idle { time, patience },
            None => WITHOUT_SESSION,
        })
    }
}
