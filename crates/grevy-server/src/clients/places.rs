//! Frees the places of dead connections when a limit on connections is reached.
//!
//! A firewall may forget connections, whose clients then come back. The old connections would fill the limit until
//! their sessions have expired. A client that only stands still must keep its place, so its machine is asked first.

use super::client::Client;
use super::map::ClientMap;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::net::IpAddr;

/// Number of connections between two turns of the thread's other tasks. A probe takes several system calls.
const AT_ONCE: usize = 256;

/// The addresses whose limits have refused connections lately; `None` for the limits on all.
#[derive(Debug, Default)]
pub(super) struct Wanted(Mutex<HashSet<Option<IpAddr>>>);

impl ClientMap {
    /// Notes that a connection was refused, by the limit for this address or by one for all.
    pub(super) fn want_place(&self, limited: Option<IpAddr>) {
        self.wanted.0.lock().insert(limited);
    }

    /// Starts probes on silent connections whose places are wanted. Their sessions go on in any case.
    pub(crate) async fn make_room(&self) {
        let wanted = std::mem::take(&mut *self.wanted.0.lock());
        if wanted.is_empty() {
            return;
        }
        let look = |client: &Client| {
            if (wanted.contains(&None) || wanted.contains(&Some(client.peer().ip())))
                && !client.drops_stale_hello()
                && let Some(silence) = client.long_silence()
            {
                client.probe_after(silence);
            }
        };
        self.visit(AT_ONCE, look).await;
    }
}
