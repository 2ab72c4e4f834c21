//! Accepts connections from other servers.

use super::complaints::Complaints;
use crate::open_files::{self, OpenFiles};
use crate::sockets;
use std::collections::VecDeque;
use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tracing::warn;

/// Accepts connections until the task is dropped. `serve` handles each until the other end is
/// known. These tasks end with this one. Too many unknown connections end the oldest one, because
/// real servers identify themselves long before.
pub async fn accept<F>(
    listener: TcpListener,
    complaints: Arc<Complaints>,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = match tokio::net::TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => {
            warn!("cannot accept connections of other servers: {error}");
            return;
        }
    };
    let most = OpenFiles::allowed().at_each_port();
    let mut serving = JoinSet::new();
    let mut newcomers: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let peer = sockets::canonical(peer);
                    newcomers.retain(|newcomer| !newcomer.is_finished());
                    if newcomers.len() >= most
                        && let Some(oldest) = newcomers.pop_front()
                    {
                        oldest.abort();
                        complaints.warn(format_args!(
                            "closing the oldest of {most} connections that do not say \
                             which server they are from; the newest is from {peer}"
                        ));
                    }
                    newcomers.push_back(serving.spawn(serve(stream, peer)));
                }
                Err(error) if sockets::is_about_one_connection(&error) => {}
                Err(error) => {
                    complaints.warn(format_args!(
                        "cannot accept connections of other servers: {error}; {}",
                        open_files::ADVICE
                    ));
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            },
            Some(_) = serving.join_next() => {}
        }
    }
}
