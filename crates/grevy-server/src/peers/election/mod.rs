//! The election port. This server has one connection with each other server, on which they exchange
//! votes. Source: `QuorumCnxManager`.

mod flag;
mod hello;
mod outbox;
mod pauses;
mod peer;
mod rivals;
mod stream;
#[cfg(test)]
mod tests;

use super::complaints::Complaints;
use super::connect;
use super::listen;
use super::roster::{Roster, RosterEntry};
use super::secure::Security;
use super::{Events, Settings};
use crate::stranger::Stranger;
use grevy_proto::HostPort;
use grevy_proto::ServerId;
use grevy_proto::election::{Hello, Notification};
use grevy_proto::quorum::Packet;
use parking_lot::{Mutex, RwLock};
use peer::Peer;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use stream::Connection;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tracing::debug;

/// Most connections with servers that are not in the configuration, because they are about to join.
const MAX_STRANGERS: usize = 16;
/// Largest number of a server that is about to join. Greater ones do not fit into session ids.
const MAX_STRANGER: ServerId = ServerId(255);

/// All connections of the election port.
#[derive(Clone)]
pub struct Election {
    context: Arc<Context>,
}

/// The data that all connections need.
struct Context {
    settings: Arc<Settings>,
    security: Arc<Security>,
    events: Arc<dyn Events>,
    complaints: Arc<Complaints>,
    newcomers: Arc<listen::Newcomers>,
    roster: RwLock<Roster>,
    /// Addresses at which others can call back, also when no configuration has this server any
    /// more.
    own_addresses: RwLock<Vec<HostPort>>,
    peers: Mutex<HashMap<ServerId, PeerTask>>,
}

struct PeerTask {
    peer: Arc<Peer>,
    task: AbortHandle,
}

impl Election {
    /// Starts without connections.
    pub fn new(settings: Arc<Settings>, security: Arc<Security>, events: Arc<dyn Events>) -> Self {
        Self {
            context: Arc::new(Context {
                settings,
                security,
                events,
                complaints: Arc::default(),
                newcomers: Arc::default(),
                roster: RwLock::default(),
                own_addresses: RwLock::default(),
                peers: Mutex::default(),
            }),
        }
    }

    /// Follows a new configuration. Connects to its voters, and keeps these connections.
    /// Connections with other servers end when those end them.
    pub fn configure(&self, roster: &Roster) {
        *self.context.roster.write() = roster.clone();
        if let Some(me) = roster.get(self.context.settings.me) {
            *self.context.own_addresses.write() = me.election.clone();
        }
        for (server, member) in roster.iter() {
            if member.votes && server != self.context.settings.me {
                self.context.peer(server);
            }
        }
        let peers: Vec<_> = {
            let peers = self.context.peers.lock();
            let peers = peers.iter();
            peers.map(|(id, entry)| (*id, entry.peer.clone())).collect()
        };
        for (server, peer) in peers {
            self.context.tell_address(server, &peer);
        }
    }

    /// Sends a message to a server, unless a newer one replaces it first. Drops it if there is no
    /// connection with that server, and none is wanted.
    pub fn notify(&self, to: ServerId, message: &Notification) {
        match self.context.peers.lock().get(&to) {
            Some(entry) => entry.peer.outbox.put(message.to_message()),
            None => debug!(
                "no election connection with server {} to notify it on",
                to.0
            ),
        }
    }

    /// The address from which a server last called, or at which it last answered.
    pub fn seen(&self, server: ServerId) -> Option<IpAddr> {
        let peers = self.context.peers.lock();
        peers.get(&server).and_then(|entry| entry.peer.seen())
    }

    /// Connects at once to every server with which there is no connection.
    pub fn hurry(&self) {
        for entry in self.context.peers.lock().values() {
            entry.peer.hurry();
        }
    }

    /// Accepts connections until the task is dropped.
    pub async fn accept(self, listener: TcpListener) {
        let complaints = self.context.complaints.clone();
        let serve = |stream, address| self.context.clone().admit(stream, address);
        let newcomers = self.context.newcomers.clone();
        listen::accept_among(listener, newcomers, complaints, serve).await;
    }

    /// Ends all connections.
    pub fn stop(&self) {
        for (_, entry) in self.context.peers.lock().drain() {
            entry.task.abort();
        }
    }
}

impl Context {
    /// Finds out who calls, and what to do with the connection.
    async fn admit(self: Arc<Self>, stream: TcpStream, address: SocketAddr) {
        let read = match self.set_options(&stream) {
            Ok(()) => hello::read(&self.security, stream, self.settings.hello_timeout).await,
            Err(error) => Err(error),
        };
        let refused = match read {
            Ok(Some((hello, connection))) => self.keep_or_call_back(hello, connection, address),
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        if let Err(why) = refused {
            let why = format!("{why}{}", super::own_pause(&*self.events));
            self.complaints.refused(address, "election port", why);
        }
    }

    fn keep_or_call_back(
        self: &Arc<Self>,
        hello: Hello,
        connection: Connection,
        address: SocketAddr,
    ) -> io::Result<()> {
        let Hello { server, addresses } = hello;
        let me = self.settings.me;
        if server == me {
            return Err(io::Error::other(self.why_not_from_me()));
        }
        if server == Hello::ANONYMOUS {
            return Err(io::Error::other("it is from an observer without a number"));
        }
        // Bytes that are no hello usually read as a very large number.
        if server > MAX_STRANGER && self.roster.read().get(server).is_none() {
            if Packet::begins_introduction(server.0) {
                return Err(io::Error::other(
                    "it is a quorum connection; are the quorum port and the election port of a \
                     server.N line swapped?",
                ));
            }
            let [a, b, c, d, ..] = server.0.to_be_bytes();
            if let Some(stranger) = Stranger::recognise([a, b, c, d]) {
                return Err(io::Error::other(stranger.advice_at_peer_port()));
            }
            return Err(io::Error::other(format!(
                "server {} is not in the configuration",
                server.0
            )));
        }
        let Some(peer) = self.peer(server) else {
            return Err(io::Error::other(format!(
                "server {} is not in the configuration, and {MAX_STRANGERS} such servers are \
                 connected already",
                server.0
            )));
        };
        match server > me {
            true => peer.arrive(address, connection),
            false => {
                debug!("server {} at {address} wants to be called", server.0);
                peer.knock(address, addresses);
            }
        }
        Ok(())
    }

    /// Describes the likely mistake when a caller has this server's number.
    fn why_not_from_me(&self) -> String {
        let me = self.settings.me;
        let roster = self.roster.read();
        let mine = roster.get(me).map_or(&[][..], |member| &member.election);
        let shares = |member: &RosterEntry| member.election.iter().any(|one| mine.contains(one));
        let mut others = roster.iter().filter(|(server, _)| *server != me);
        match others.find(|(_, member)| shares(member)) {
            Some((other, _)) => format!(
                "it is from this server itself, which called server {}: both have the same \
                 election address in the configuration; give each its own",
                other.0
            ),
            None => format!(
                "it is from another server with the number {}; give each server its own myid",
                me.0
            ),
        }
    }

    /// The peer with that number. `None` if too many peers are not in the configuration.
    fn peer(self: &Arc<Self>, server: ServerId) -> Option<Arc<Peer>> {
        let mut peers = self.peers.lock();
        if let Some(entry) = peers.get(&server) {
            return Some(entry.peer.clone());
        }
        let is_member = self.roster.read().get(server).is_some();
        let strangers = peers.values().filter(|entry| !entry.peer.is_member());
        if !is_member && strangers.count() >= MAX_STRANGERS {
            return None;
        }
        let peer = Arc::new(Peer::new(server));
        self.tell_address(server, &peer);
        let context = self.clone();
        let running = peer.clone();
        let task = tokio::spawn(async move {
            running.run(&context).await;
            context.peers.lock().remove(&server);
        });
        let task = task.abort_handle();
        peers.insert(
            server,
            PeerTask {
                peer: peer.clone(),
                task,
            },
        );
        Some(peer)
    }

    /// Whether another peer than `server` would answer at this election address.
    fn has_other_at(&self, server: ServerId, address: &HostPort) -> bool {
        let is_other =
            |(id, entry): (&ServerId, &PeerTask)| *id != server && entry.peer.is_at(address);
        self.peers.lock().iter().any(is_other)
    }

    fn tell_address(&self, server: ServerId, peer: &Peer) {
        let roster = self.roster.read();
        let member = roster.get(server);
        let wanted = member.is_some_and(|member| member.votes);
        peer.configure(member.map(|member| member.election.clone()), wanted);
    }

    /// Sets the options of a connection, which may be silent for days. The system's probes, and
    /// missing acknowledgements, show when the other machine is gone.
    fn set_options(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        connect::probe(stream, self.settings.silence).map(drop)
    }
}
