//! The threads that serve connections. Each has its own reactor, so that a connection lives on one
//! thread from its first byte to its last.

use super::handshakes;
use crate::clients::client::{Protocol, Serve};
use crate::clients::dispatch::{send_all, send_replies};
use crate::clients::shared::Shared;
use crate::clients::{busy, rush};
use crate::peers::quorum::outbox;
use crate::time_slice;
use grevy_proto::Id;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tracing::info;

/// After this many new connections, a worker serves its others.
const TURN: usize = 16;
/// One of so many tasks is one that another thread has woken. With tokio's 31, replies and writers would wait long in a busy worker.
const WOKEN_FROM_OUTSIDE: u32 = 2;

/// A connection that has been let in.
#[derive(Debug)]
pub struct Accepted {
    /// Its socket.
    pub stream: TcpStream,
    /// The client's address.
    pub peer: SocketAddr,
    /// The identity that its address gives it.
    pub ids: Arc<[Id]>,
    /// The protocol that its port expects.
    pub protocol: Protocol,
    /// Whether its port promises linearizable reads.
    pub is_linearizable: bool,
}

/// The threads; mostly one for each processor.
#[derive(Debug)]
pub struct Workers {
    queues: Vec<UnboundedSender<Accepted>>,
    threads: Vec<(oneshot::Sender<()>, JoinHandle<()>)>,
    handshakes: handshakes::Threads,
}

impl Workers {
    /// Starts `count` threads, and those for TLS handshakes.
    pub fn start(count: usize, shared: &Arc<Shared>) -> io::Result<Self> {
        // Handshakes leave one processor to the clients that have their sessions.
        let for_handshakes = shared.tls.as_ref().map_or(0, |_| count.max(2) - 1);
        let handshakes = shared.clients.handshakes.clone();
        let mut workers = Self {
            queues: Vec::new(),
            threads: Vec::new(),
            handshakes: handshakes::Threads::start(for_handshakes, handshakes)?,
        };
        let count = u16::try_from(count.max(1)).unwrap_or(u16::MAX);
        for number in 0..count {
            let runtime = Builder::new_current_thread()
                .enable_io()
                .global_queue_interval(WOKEN_FROM_OUTSIDE)
                .on_thread_park(rush::offer_processor)
                .build()?;
            let (queue, accepted) = unbounded_channel();
            let (stop, stopped) = oneshot::channel();
            let replies = shared.clients.replies.add_worker();
            let events = shared.clients.events.add_worker();
            let shared = shared.clone();
            let thread = std::thread::Builder::new()
                .name(format!("worker-{number}"))
                .spawn(move || {
                    time_slice::shorten();
                    runtime.spawn(outbox::keep_sending());
                    runtime.spawn(busy::keep_serving());
                    runtime.spawn(take_over(shared, number, accepted));
                    runtime.spawn(send_replies(replies));
                    runtime.spawn(send_all(events));
                    // An error means that the sender is gone, and that ends the thread, too.
                    drop(runtime.block_on(stopped));
                })?;
            workers.queues.push(queue);
            workers.threads.push((stop, thread));
        }
        Ok(workers)
    }

    /// Queues for new connections, one for each thread.
    pub fn queues(&self) -> &[UnboundedSender<Accepted>] {
        &self.queues
    }

    /// Drops all connections and ends the threads.
    pub fn stop(self) {
        drop(self.handshakes);
        for (stop, thread) in self.threads {
            // A thread that has already ended needs no signal.
            let _ = stop.send(());
            let _ = thread.join();
        }
    }
}

/// Serves the connections that the listener accepts. Their registration with the reactor happens
/// here, so that the listener can go on.
async fn take_over(shared: Arc<Shared>, worker: u16, mut accepted: UnboundedReceiver<Accepted>) {
    let mut turn = 0;
    while let Some(accepted) = accepted.recv().await {
        turn = (turn + 1) % TURN;
        if turn == 0 {
            tokio::task::yield_now().await;
        }
        let peer = accepted.peer;
        match Serve::new(shared.clone(), worker, accepted) {
            Ok(serve) => {
                tokio::spawn(serve);
            }
            Err(error) => {
                shared.clients.depart(peer.ip());
                info!(%peer, "connection refused: {error}");
            }
        }
    }
}
