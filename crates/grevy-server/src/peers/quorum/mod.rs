//! The quorum port. Learners connect to it if this server leads; otherwise, this server connects to
//! its leader's. Source: `Leader.LearnerCnxAcceptor`, `LearnerHandler`, `Learner.connectToLeader`.

mod link;
mod links;
pub mod outbox;
mod queue;
mod snapshot_in;
mod snapshot_out;
mod task;
#[cfg(test)]
mod tests;

pub use link::Link;
pub use links::Links;
pub use snapshot_in::{ReceiveError, SnapshotSettings};

use super::complaints::Complaints;
use super::connect;
use super::listen;
use super::reach::Addresses;
use super::secure::Security;
use super::{Events, LearnerPort, Settings};
use crate::stranger::Stranger;
use crate::wire::Wire;
use grevy_proto::ServerId;
use grevy_proto::election::Hello;
use grevy_proto::quorum::Packet;
use parking_lot::Mutex;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use task::Task;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Attempts to connect to a leader. A Java server listens for learners only when it knows that it
/// leads. That takes it some hundred ms longer than this server. If it then misses a supporter, it
/// waits for `initLimit`. If it is gone, its election connection ends.
const TRIES: u32 = 20;
/// Longest field in a learner's first packet, in bytes.
const FIRST_LIMIT: usize = 1024;
/// Most bytes that one read of the first packet takes.
const FIRST_READ: usize = 4096;
/// Most connections with learners, or with others that claim to be learners.
const MAX_LINKS: usize = 512;

/// The quorum port of a server.
#[derive(Clone)]
pub struct QuorumPort {
    settings: Arc<Settings>,
    security: Arc<Security>,
    events: Arc<dyn Events>,
    links: Arc<Links>,
    snapshots: SnapshotSettings,
    complaints: Arc<Complaints>,
    newcomers: Arc<listen::Newcomers>,
    /// The latest attempt to connect to a leader.
    dialling: Arc<Mutex<Option<AbortHandle>>>,
}

/// An order to connect to a leader. A later order ends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dial {
    /// The number of the order.
    pub number: u64,
    /// The server to connect to: a leader, or a follower that serves observers.
    pub leader: ServerId,
    /// Time limit for all attempts together.
    pub timeout: Duration,
    /// The port to connect to.
    pub port: LearnerPort,
}

impl QuorumPort {
    /// Starts without connections.
    pub fn new(
        settings: Arc<Settings>,
        security: Arc<Security>,
        events: Arc<dyn Events>,
        links: Arc<Links>,
        snapshots: SnapshotSettings,
    ) -> Self {
        Self {
            settings,
            security,
            events,
            links,
            snapshots,
            complaints: Arc::default(),
            newcomers: Arc::default(),
            dialling: Arc::default(),
        }
    }

    /// Accepts connections until the task is dropped.
    pub async fn accept(self, listener: TcpListener, port: LearnerPort) {
        let complaints = self.complaints.clone();
        let serve = |stream, address| self.clone().admit(stream, address, port);
        let newcomers = self.newcomers.clone();
        listen::accept_among(listener, newcomers, complaints, serve).await;
    }

    /// Reports a connection only after a learner has introduced itself on it.
    async fn admit(self, stream: TcpStream, address: SocketAddr, port: LearnerPort) {
        let first = self.settings.init_limit;
        let introduced =
            match tokio::time::timeout(first, introduction(&self.security, stream)).await {
                Ok(introduced) => introduced,
                Err(_) => Err(self.security.too_late("initLimit")),
            };
        match introduced {
            Ok(None) => {}
            Ok(Some(_)) if self.links.len() >= MAX_LINKS => {
                let why = format_args!("{MAX_LINKS} learners are connected already");
                self.complaints.refused(address, port.name(), why);
            }
            Ok(Some((wire, received))) => {
                let (link, reader) = self.links.add(wire, address, false, first);
                tokio::spawn(self.task(link, Some(port), received).run(reader));
            }
            Err(why) => {
                let why = format!("{why}{}", super::own_pause(&*self.events));
                self.complaints.refused(address, port.name(), why);
            }
        }
    }

    /// Connects to a leader at one of these addresses, and reports the result.
    pub fn dial(&self, dial: Dial, addresses: impl Into<Addresses>) {
        let addresses = addresses.into();
        let quorum = self.clone();
        let task = tokio::spawn(async move {
            match quorum.connect(dial, &addresses).await {
                Ok((wire, address)) => {
                    let patience = quorum.settings.init_limit;
                    let (link, reader) = quorum.links.add(wire, address, true, patience);
                    quorum.events.link_dialled(dial, link.id());
                    tokio::spawn(quorum.task(link, None, Vec::new()).run(reader));
                }
                Err(error) => {
                    let server = dial.leader.0;
                    let guess = format!("is that address right in its server.{server} line here?");
                    let advice = super::advice_after_dialling(&error, &*quorum.events, &guess);
                    tracing::warn!(
                        "cannot reach the {} of server {server}: {error}{advice}",
                        dial.port.name()
                    );
                    quorum.events.dial_failed(dial);
                }
            }
        });
        let before = self.dialling.lock().replace(task.abort_handle());
        if let Some(before) = before {
            before.abort();
        }
    }

    async fn connect(&self, dial: Dial, addresses: &Addresses) -> io::Result<(Wire, SocketAddr)> {
        let deadline = Instant::now() + dial.timeout;
        let host = addresses.first.first().map_or("", |address| &address.host);
        let mut tries = 1;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let attempt = async {
                self.security.prepare(host).await?;
                // An address that is silent must not delay the next attempt at one that has refused.
                let limit = left.min(self.settings.connect_timeout);
                let stream = connect::connect_to_any(addresses, limit).await?;
                // A silent leader may be busy for `initLimit`, or its machine may be gone.
                connect::probe(&stream, self.settings.silence)?;
                let address = stream.peer_addr()?;
                let mut wire = self.security.dialled(stream).await?;
                self.security.log_in(&mut wire, host).await?;
                Ok((wire, address))
            };
            let attempt = tokio::time::timeout_at(deadline, attempt).await;
            match attempt.unwrap_or_else(|_| Err(self.security.timed_out(host))) {
                Ok(connected) => return Ok(connected),
                Err(error) if tries == TRIES || Instant::now() >= deadline => return Err(error),
                Err(_) => tokio::time::sleep(self.settings.connect_pause).await,
            }
            tries += 1;
        }
    }

    fn task(&self, link: Arc<Link>, accepted: Option<LearnerPort>, received: Vec<u8>) -> Task {
        Task {
            link,
            links: self.links.clone(),
            events: self.events.clone(),
            snapshots: self.snapshots.clone(),
            silence: self.settings.silence,
            received,
            accepted,
        }
    }
}

/// Waits for the packet with which a learner introduces itself. Returns all received bytes. `None`:
/// the other end only checked whether the port is open.
async fn introduction(
    security: &Security,
    stream: TcpStream,
) -> io::Result<Option<(Wire, Vec<u8>)>> {
    stream.set_nodelay(true)?;
    let mut wire = security.accepted(stream).await?;
    if wire.peek(1).await?.is_empty() {
        return Ok(None);
    }
    security.accept_login(&mut wire).await?;
    let mut received = Vec::new();
    loop {
        if Hello::is_begun_by(&received) {
            return Err(io::Error::other(
                "it is an election connection; are the quorum port and the election port of a \
                 server.N line swapped?",
            ));
        }
        let stranger = received
            .first_chunk()
            .copied()
            .and_then(Stranger::recognise);
        if let Some(stranger) =
            stranger.filter(|it| !matches!(it, Stranger::Learner | Stranger::Voter))
        {
            return Err(io::Error::other(stranger.advice_at_peer_port()));
        }
        let first = Packet::parse(&received, FIRST_LIMIT)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        match first {
            Some((Packet::LearnerInfo(_), _)) => return Ok(Some((wire, received))),
            Some((packet, _)) => {
                return Err(io::Error::other(format!(
                    "it begins with {}, not with an introduction",
                    packet.name()
                )));
            }
            None => {}
        }
        received.reserve(FIRST_READ);
        if wire.reader.read_buf(&mut received).await? == 0 {
            return Err(io::Error::other(
                "it ended before the server identified itself",
            ));
        }
    }
}
