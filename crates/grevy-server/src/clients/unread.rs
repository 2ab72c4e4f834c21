//! Finds [handshakes that wait unread](grevy_node::unread_handshakes), because a worker or the threads for TLS are behind.

use super::map::ClientMap;
use grevy_node::{ClientId, Time};
use hashbrown::{HashMap, HashSet};
use parking_lot::Mutex;
use std::net::TcpStream;
use std::os::fd::{AsRawFd as _, RawFd};
use tokio::sync::Notify;

/// Number of connections after which the thread's other tasks have their turn. A look may need calls of the system.
const AT_ONCE: usize = 256;

/// The connections whose handshakes have not reached the node.
#[derive(Debug, Default)]
pub(crate) struct Unread {
    /// Sockets on their way to a worker, each with the time at which it was let in.
    admitted: Mutex<HashMap<RawFd, Time>>,
    /// Connections that workers have taken over.
    served: Mutex<HashSet<ClientId>>,
    /// Tells that a step of TLS has waited long. Its client still needs a round trip, in which no look finds the handshake.
    pub late_step: Notify,
}

impl Unread {
    /// Notes a socket that is sent to a worker.
    pub(super) fn admit(&self, socket: &TcpStream, now: Time) {
        self.admitted.lock().insert(socket.as_raw_fd(), now);
    }

    /// Notes that a worker has the socket.
    pub(super) fn take_over(&self, socket: &TcpStream) {
        self.admitted.lock().remove(&socket.as_raw_fd());
    }

    /// Adds a new connection.
    pub(super) fn watch(&self, id: ClientId) {
        self.served.lock().insert(id);
    }

    /// Forgets a connection whose handshake has reached the node, or that will send none.
    pub fn forget(&self, id: ClientId) {
        self.served.lock().remove(&id);
    }
}

impl ClientMap {
    /// Returns the time since which a handshake has waited longest for this server. A silent connection counts only until a worker has it.
    pub(crate) async fn oldest_unread(&self) -> Option<Time> {
        let Unread {
            admitted, served, ..
        } = &self.unread;
        let mut oldest = admitted.lock().values().copied().min();
        let ids: Vec<ClientId> = served.lock().iter().copied().collect();
        for some in ids.chunks(AT_ONCE) {
            let waits = some.iter().filter_map(|id| {
                let since = self.get(*id)?.unread_since()?;
                // The connection may have got its session since the list was made.
                served.lock().contains(id).then_some(since)
            });
            oldest = waits.chain(oldest).min();
            tokio::task::yield_now().await;
        }
        admitted.lock().shrink_to(AT_ONCE);
        served.lock().shrink_to(AT_ONCE);
        oldest
    }
}
