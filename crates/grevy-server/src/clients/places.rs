//! Frees the places of dead connections when a limit on connections is reached.
//!
//! A firewall may forget connections, whose clients then come back. The old connections would fill the limit until
//! their sessions have expired.

use super::map::ClientMap;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::net::IpAddr;
use tracing::info;

/// The addresses whose limits have refused connections lately; `None` for the limits on all.
#[derive(Debug, Default)]
pub(super) struct Wanted(Mutex<HashSet<Option<IpAddr>>>);

impl ClientMap {
    /// Notes that a connection was refused, by the limit for this address or by one for all.
    pub(super) fn want_place(&self, limited: Option<IpAddr>) {
        self.wanted.0.lock().insert(limited);
    }

    /// Ends the dead connections whose places are wanted. Their sessions go on.
    pub(crate) fn make_room(&self) {
        let wanted = std::mem::take(&mut *self.wanted.0.lock());
        if wanted.is_empty() {
            return;
        }
        for client in self.all() {
            let peer = client.peer();
            let is_wanted = wanted.contains(&None) || wanted.contains(&Some(peer.ip()));
            if is_wanted && !client.drops_stale_hello() && client.is_given_up() {
                info!(%peer, "closing connection: its client has been silent for two thirds of its timeout, and another needs the place");
                client.abort();
            }
        }
    }
}
