//! Serves HTTP/1 connections, also with TLS. Limits their number, the size of requests and idle time.

use super::tls::{Encryption, Protocol};
use super::write_timeout::WriteTimeout;
use crate::open_files::{self, OpenFiles};
use crate::parts::Parts;
use crate::sockets::canonical;
use crate::stranger::http_answer;
use crate::wire::Wire;
use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tracing::{debug, warn};

/// Most bytes of an answer that wait in each socket.
const IN_SOCKET: u32 = 256 << 10;
/// Time for which a new connection keeps its place in any case.
const FIRST_REQUEST: Duration = Duration::from_secs(1);
/// Largest size of a request's line and headers in bytes.
const HEAD_LIMIT: usize = 16 << 10;

/// The address of the client.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peer(pub SocketAddr);

/// An open port.
#[derive(Debug)]
pub(super) struct Port {
    pub listener: std::net::TcpListener,
    /// The socket for the name's [other address](crate::sockets::Named).
    pub other: Option<std::net::TcpListener>,
    /// `None`: the port takes plain HTTP alone.
    pub encryption: Option<Arc<Encryption>>,
}

/// Accepts connections until the task is dropped, which closes them. Returns at once without a
/// port. Idle connections are closed if more come than the port has places.
pub(super) async fn run(port: Option<Port>, router: Router, idle: Duration, parts: &Arc<Parts>) {
    let Some(Port {
        listener,
        other,
        encryption,
    }) = port
    else {
        return;
    };
    let other = other.map(TcpListener::from_std).transpose();
    let (listener, other) = match (TcpListener::from_std(listener), other) {
        (Ok(listener), Ok(other)) => (listener, other),
        (Err(error), _) | (_, Err(error)) => {
            return warn!("the admin server cannot start: {error}");
        }
    };
    let places = Arc::new(Semaphore::new(OpenFiles::allowed().at_each_port()));
    let crowded = watch::Sender::new(false);
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(accepted) = async { Some(other.as_ref()?.accept().await) } => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                let peer = canonical(peer);
                crowded.send_replace(places.available_permits() == 0);
                let Ok(place) = places.clone().acquire_owned().await else {
                    return;
                };
                crowded.send_replace(false);
                crate::sockets::limit_output(&stream, IN_SOCKET);
                let mut connection = Connection {
                    wire: Wire::from(stream),
                    peer,
                    router: router.clone().layer(Extension(Peer(peer))),
                    idle,
                    crowded: crowded.subscribe(),
                };
                let (encryption, parts) = (encryption.clone(), parts.clone());
                connections.spawn(async move {
                    if connection.prepare(encryption, &parts).await {
                        connection.serve().await;
                    }
                    drop(place);
                });
            }
            Err(error) => {
                let line = format!(
                    "the admin server cannot accept connections: {error}; {}",
                    open_files::ADVICE
                );
                let refusals = &parts.serving.refusals;
                refusals.remind("the admin server cannot accept", line);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Returns when a new connection waits for a place, but not before [`FIRST_REQUEST`] is over.
async fn must_make_way(crowded: &mut watch::Receiver<bool>) {
    tokio::time::sleep(FIRST_REQUEST).await;
    drop(crowded.wait_for(|is_crowded| *is_crowded).await);
}

struct Connection {
    wire: Wire,
    peer: SocketAddr,
    router: Router,
    idle: Duration,
    /// Whether a new connection waits for a place.
    crowded: watch::Receiver<bool>,
}

impl Connection {
    /// Sets up TLS if necessary. Returns whether requests may follow.
    async fn prepare(&mut self, encryption: Option<Arc<Encryption>>, parts: &Parts) -> bool {
        let Some(encryption) = encryption else {
            return true;
        };
        let peer = self.peer;
        let accepted = tokio::select! {
            biased;
            accepted = tokio::time::timeout(self.idle, encryption.accept(&mut self.wire)) => accepted,
            () = must_make_way(&mut self.crowded) => return false,
        };
        match accepted {
            Ok(Ok(Protocol::Tls(shown))) => {
                self.router = self.router.clone().layer(Extension(shown));
                true
            }
            Ok(Ok(Protocol::Plain)) => {
                parts.metrics.insecure_admin.add(1);
                true
            }
            Ok(Ok(Protocol::Refused)) => {
                let answer = http_answer("this port takes HTTPS alone; write https:// instead");
                // The other end may have gone away.
                let _ = self.wire.write_all(answer.as_bytes()).await;
                let _ = self.wire.shutdown().await;
                false
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                let line = format_args!("TLS with {peer} failed at the admin server: {error}");
                let refusals = &parts.serving.refusals;
                refusals.tell(Some(peer.ip()), "TLS failed at the admin server", line);
                false
            }
            Ok(Err(error)) => {
                debug!(%peer, "connection of the admin server ended: {error}");
                false
            }
            Err(_) => false,
        }
    }

    async fn serve(mut self) {
        let io = TokioIo::new(WriteTimeout::new(
            self.wire,
            self.idle,
            self.crowded.clone(),
        ));
        let serving = http1::Builder::new()
            .timer(TokioTimer::new())
            // The time also counts from the end of the previous request.
            .header_read_timeout(self.idle)
            .max_buf_size(HEAD_LIMIT)
            .serve_connection(io, TowerToHyperService::new(self.router));
        let mut serving = pin!(serving);
        let served = tokio::select! {
            biased;
            served = serving.as_mut() => served,
            () = must_make_way(&mut self.crowded) => {
                // A request that is under way gets its answer first.
                serving.as_mut().graceful_shutdown();
                serving.await
            }
        };
        if let Err(error) = served {
            let peer = self.peer;
            debug!(%peer, "connection of the admin server ended: {error}");
        }
    }
}
