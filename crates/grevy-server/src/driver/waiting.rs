//! Messages of clients that come while the node is busy.
//!
//! A long transaction keeps the node locked for milliseconds. Workers do not wait for that. They leave
//! their messages here, and serve other connections. A thread passes the messages on in order.

use super::Driver;
use crate::clients::map::ClientAccess;
use crate::storage::log_queue::LogItem;
use grevy_node::connection::Connect;
use grevy_node::missed::Ask;
use grevy_node::{ClientId, Node, Now, Request, Time};
use grevy_proto::{OpCode, SessionId};
use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// Deciding a request that is longer takes long, in bytes.
const LONG: usize = 64 << 10;
/// Number of requests after which no further message is passed on in the same call of the node.
const AT_ONCE: usize = 1024;

/// A connection's message for the node.
pub enum Message<'f> {
    /// A client begins or resumes a session.
    Open(Now, Connect),
    /// Requests of one client.
    Submit(Now, ClientId, Vec<Request<'f>>),
    /// A client asks what it has missed.
    LookBack(Ask),
    /// A connection has ended.
    Closed(ClientId, Option<SessionId>, Time),
}

impl Message<'_> {
    /// Passes the message on to the locked node.
    pub fn pass_on(self, driver: &Driver, node: &mut Node, clients: &ClientAccess<'_>) {
        clients.release();
        match self {
            Self::Open(now, ask) => {
                driver.clients.unread.forget(ask.client);
                node.open_session(now, &driver.tree.read(), clients, ask);
            }
            Self::Submit(now, client, requests) => {
                let tree = driver.tree.read();
                // These operations may delete many znodes that they do not name.
                let is_long = requests.iter().any(|request| {
                    request.record.len() >= LONG
                        || matches!(request.op, OpCode::CloseSession | OpCode::DialectMulti)
                });
                let _long = is_long.then(|| driver.tree.keep_long());
                // Times in znodes follow the order of the transactions, and others may have overtaken this message.
                let now = driver.clock.now_at(now.time);
                node.submit_all(now, &tree, client, requests);
            }
            Self::LookBack(ask) => {
                let client = ask.client;
                driver.questions.add(ask);
                // While others have the node, an applied transaction may not be in the log's queue yet.
                driver.log.push(LogItem::LookBack(client));
                driver.log.wake();
            }
            Self::Closed(client, session, heard) => {
                node.client_closed(client, session, heard);
                driver.clients.forget(client);
                driver.questions.forget(client);
            }
        }
    }

    fn into_owned(self) -> Message<'static> {
        match self {
            Self::Open(now, ask) => Message::Open(now, ask),
            Self::Submit(now, client, requests) => {
                let requests = requests.into_iter().map(Request::into_owned);
                Message::Submit(now, client, requests.collect())
            }
            Self::LookBack(ask) => Message::LookBack(ask),
            Self::Closed(client, session, heard) => Message::Closed(client, session, heard),
        }
    }

    fn requests(&self) -> usize {
        match self {
            Self::Submit(_, _, requests) => requests.len(),
            Self::Open(..) | Self::LookBack(_) | Self::Closed(..) => 1,
        }
    }

    /// The connection that may send more once the node has this message.
    fn sender(&self) -> Option<ClientId> {
        match self {
            Self::Submit(_, client, _) => Some(*client),
            Self::Open(..) | Self::LookBack(_) | Self::Closed(..) => None,
        }
    }
}

/// The messages that wait for the node.
#[derive(Default)]
pub struct Waiting(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Messages that the node does not have yet.
    count: AtomicUsize,
}

#[derive(Default)]
struct Queue {
    messages: VecDeque<Message<'static>>,
    is_over: bool,
}

impl Queue {
    /// Takes the oldest messages. Their writes can go to the log before the others are decided.
    fn take_some(&mut self) -> Vec<Message<'static>> {
        let (mut some, mut requests) = (Vec::new(), 0);
        while requests < AT_ONCE
            && let Some(message) = self.messages.pop_front()
        {
            requests += message.requests();
            some.push(message);
        }
        if self.messages.is_empty() {
            self.messages.shrink_to(AT_ONCE);
        }
        some
    }
}

impl Waiting {
    /// Starts the thread, which ends with the driver.
    ///
    /// # Errors
    /// If the system refuses a thread.
    pub fn start(&self, driver: Weak<Driver>) -> io::Result<()> {
        let shared = self.0.clone();
        let thread = std::thread::Builder::new().name("busy-node".to_owned());
        let work = move || {
            crate::time_slice::shorten();
            run(&shared, &driver);
        };
        thread.spawn(work).map(drop)
    }

    /// Whether no message waits, so that the next one overtakes none.
    pub fn is_empty(&self) -> bool {
        self.0.count.load(Ordering::Acquire) == 0
    }

    /// Adds a message.
    pub fn push(&self, message: Message<'_>) {
        self.0.count.fetch_add(1, Ordering::Relaxed);
        self.0.queue.lock().messages.push_back(message.into_owned());
        self.0.changed.notify_one();
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.queue.lock().is_over = true;
        self.0.changed.notify_one();
    }
}

fn run(shared: &Shared, driver: &Weak<Driver>) {
    loop {
        let messages = {
            let mut queue = shared.queue.lock();
            while queue.messages.is_empty() && !queue.is_over {
                shared.changed.wait(&mut queue);
            }
            if queue.is_over {
                return;
            }
            queue.take_some()
        };
        let Some(driver) = driver.upgrade() else {
            return;
        };
        let count = messages.len();
        let senders: Vec<_> = messages.iter().filter_map(Message::sender).collect();
        driver.with_node(|node, clients| {
            for message in messages {
                message.pass_on(&driver, node, clients);
            }
        });
        shared.count.fetch_sub(count, Ordering::Release);
        driver.clients.resume(senders);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_is_passed_on_in_parts_and_in_order() {
        let closed = |id| Message::Closed(ClientId(id), None, Time(0));
        let mut queue = Queue::default();
        queue.messages.extend((0..2500).map(closed));
        let parts = [(); 4].map(|()| queue.take_some());
        assert_eq!(parts.each_ref().map(Vec::len), [1024, 1024, 452, 0]);
        let is_own = |(message, id): (&Message<'_>, u32)| matches!(message, Message::Closed(own, ..) if own.0 == id);
        assert!(parts.iter().flatten().zip(0..).all(is_own));
    }
}
