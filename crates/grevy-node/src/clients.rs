//! The node's access to a server's connections.

use crate::connection::{ClientId, Connection};
use crate::session_clock::Owner;
use crate::time::Time;
use alloc::collections::BTreeMap;
use core::cell::RefCell;
use core::time::Duration;
use grevy_proto::SessionId;

/// Access to connections by id. The server puts a lock around each, the simulator a cell. After `f`
/// has run, the implementation makes sure that the connection's output is sent.
pub trait Clients {
    /// Calls `f` with the connection; `None` if it has ended.
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R>;

    /// When the client was last heard; `None` if the connection has ended. Called before a session
    /// ends. Data that has arrived counts even if nobody has handled it yet: if any came since the
    /// last call, the client was heard when that data came, or later.
    fn heard(&self, client: ClientId) -> Option<Time> {
        self.with(client, |c| c.heard())
    }

    /// The time at which the client's last frame was handled; `None` once the node was told of the connection's end. A learner
    /// asks this of all its connections for each report, so the answer must be quick.
    fn last_frame(&self, client: ClientId) -> Option<Time> {
        self.with(client, |c| c.heard())
    }

    /// Ends the connection if its handshake has waited long, and the client has hung up. Returns whether the connection is over.
    fn drops_stale(&self, client: ClientId) -> bool {
        self.with(client, |c| c.closing().is_some()) != Some(false)
    }

    /// Whether much output piles up although the client reads. Writers that cause events for such a client are
    /// slowed down.
    fn lags(&self, _client: ClientId) -> bool {
        false
    }

    /// Sends the connection's output now, because the rest of the node's call takes long. Also makes the
    /// connection go on if it accepts frames again.
    fn hurry(&self, _client: ClientId) {}

    /// Notes for the log that a session has expired, whose client was last at `home`. A learner tells of its own clients, because
    /// the leader does not know their addresses.
    fn expired(&self, _session: SessionId, _timeout: Duration, _home: Owner) {}

    /// Lets connections come and go, because the node needs none of them for a while.
    fn release(&self) {}
}

impl Clients for RefCell<BTreeMap<ClientId, Connection>> {
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.borrow_mut().get_mut(&client).map(f)
    }
}
