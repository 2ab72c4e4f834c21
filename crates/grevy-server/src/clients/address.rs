//! The address at which clients are to be served. The ensemble's configuration may have one, which a
//! reconfiguration may change.

use crate::config::Listen;
use grevy_proto::{HostPort, ServerId};
use grevy_zab::EnsembleMembers;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The address at which clients are to be served.
#[derive(Debug)]
pub struct ClientPort {
    /// The address in the ensemble's configuration, if that has one.
    configured: Mutex<Option<HostPort>>,
    /// Whether only `clientPort` sets the address.
    is_static: bool,
    wanted: watch::Sender<Option<Listen>>,
}

impl ClientPort {
    /// Starts with `listen`; `configured` is the address in the ensemble's configuration.
    pub fn new(listen: Option<Listen>, configured: Option<HostPort>) -> Self {
        Self {
            is_static: listen.is_some() && configured.is_none(),
            configured: Mutex::new(configured),
            wanted: watch::Sender::new(listen),
        }
    }

    /// The address at which clients are to be served; `None` if they are not to be.
    pub fn wanted(&self) -> Option<Listen> {
        self.wanted.borrow().clone()
    }

    /// Follows a new configuration of the ensemble, in which this server is `me`.
    pub fn configure(&self, me: ServerId, membership: &EnsembleMembers) {
        let Some(member) = membership.members.get(&me) else {
            return;
        };
        let mut configured = self.configured.lock();
        if *configured == member.client {
            // The listener tries again if the address was taken before.
            return self.wanted.send_modify(|_| ());
        }
        configured.clone_from(&member.client);
        if member.client.is_none() && self.is_static {
            return;
        }
        let listen = member.client.as_ref().map(|address| Listen {
            host: Some(address.host.to_string()),
            port: address.port,
        });
        self.wanted.send_replace(listen);
    }

    /// Subscribes to changes of the address.
    pub fn subscribe(&self) -> watch::Receiver<Option<Listen>> {
        self.wanted.subscribe()
    }
}
