//! Has connections send, each on the thread that it lives on. Waking a thread costs as much as
//! sending. Connections are therefore handed over in batches, and their tasks need not run.

use crate::clients::client::Client;
use parking_lot::RwLock;
use std::sync::Arc;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// After this many connections, the thread serves its others.
const TURN: usize = 16;
/// Most connections in a turn that catches up with replies.
const LONGEST_TURN: usize = 6 * TURN;
/// Sending so many bytes takes as long as one more connection.
const BYTES: usize = 16 << 10;

/// Connections with something to send.
pub type Batch = Vec<Arc<Client>>;

/// Queues to the worker threads.
#[derive(Debug, Default)]
pub struct Dispatch {
    workers: RwLock<Vec<UnboundedSender<Batch>>>,
}

impl Dispatch {
    /// Adds the thread with the next number. [`send_all`] handles its batches.
    pub fn add_worker(&self) -> UnboundedReceiver<Batch> {
        let (worker, batches) = unbounded_channel();
        self.workers.write().push(worker);
        batches
    }

    /// Hands connections to their threads, which send the output.
    pub fn hand_over(&self, clients: Batch) {
        if clients.is_empty() {
            return;
        }
        let workers = self.workers.read();
        let mut shares = vec![Batch::new(); workers.len()];
        for client in clients {
            shares[client.worker()].push(client);
        }
        for (worker, share) in workers.iter().zip(shares) {
            if !share.is_empty() {
                // A thread that has ended has no connections left.
                let _ = worker.send(share);
            }
        }
    }
}

/// Sends for the connections of one thread, until there are no more batches.
pub async fn send_all(batches: UnboundedReceiver<Batch>) {
    send_in_turns(batches, TURN).await;
}

/// Like [`send_all`], with longer turns while batches pile up. Else the thread could accept writes faster than it sends their replies.
pub(super) async fn send_replies(batches: UnboundedReceiver<Batch>) {
    send_in_turns(batches, LONGEST_TURN).await;
}

async fn send_in_turns(mut batches: UnboundedReceiver<Batch>, longest: usize) {
    let mut turn = 0;
    while let Some(batch) = batches.recv().await {
        for client in batch {
            turn += 1 + client.send_counted() / BYTES;
            if turn >= TURN && turn >= longest.min(TURN / 2 * batches.len()) {
                turn = 0;
                tokio::task::yield_now().await;
            }
        }
    }
}
