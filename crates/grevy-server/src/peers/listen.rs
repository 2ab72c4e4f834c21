//! Accepts connections from other servers.

use super::complaints::Complaints;
use crate::open_files::{self, OpenFiles};
use crate::sockets;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tracing::warn;

/// The connections whose server has not identified itself yet, at all addresses of a port.
#[derive(Debug)]
pub(super) struct Newcomers {
    tasks: Mutex<VecDeque<AbortHandle>>,
    most: usize,
}

impl Default for Newcomers {
    fn default() -> Self {
        Self {
            tasks: Mutex::default(),
            most: OpenFiles::allowed().at_each_port(),
        }
    }
}

impl Newcomers {
    /// Adds a connection's task. One too many ends the oldest, because real servers identify themselves long before.
    fn add(&self, task: AbortHandle, peer: SocketAddr, complaints: &Complaints) {
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| !task.is_finished());
        if tasks.len() >= self.most
            && let Some(oldest) = tasks.pop_front()
        {
            oldest.abort();
            complaints.warn(format_args!(
                "closing the oldest of {} connections that do not say which server they are from; \
                 the newest is from {peer}",
                self.most
            ));
        }
        tasks.push_back(task);
    }
}

/// Accepts connections until the task is dropped. `serve` handles each until the other end is
/// known. These tasks end with this one.
pub async fn accept<F>(
    listener: TcpListener,
    complaints: Arc<Complaints>,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    accept_among(listener, Arc::default(), complaints, serve).await;
}

/// Like [`accept`], for a listener that shares its limit on `newcomers` with others.
pub(super) async fn accept_among<F>(
    listener: TcpListener,
    newcomers: Arc<Newcomers>,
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
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let peer = sockets::canonical(peer);
                    newcomers.add(serving.spawn(serve(stream, peer)), peer, &complaints);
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
