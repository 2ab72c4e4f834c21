//! Serves clients: from the port where they connect to the thread that answers them.

mod active_herd;
pub mod address;
pub mod answering;
pub mod backlog;
pub(crate) mod bound;
mod busy;
pub mod client;
pub mod deadlines;
pub mod dispatch;
mod entrance;
mod equal_output;
pub(crate) mod fair_line;
pub mod farewells;
mod handshakes;
pub(crate) mod hasty_line;
mod herd;
pub mod intake;
pub mod left_flags;
pub mod listener;
mod logins;
pub mod map;
pub mod parting;
mod places;
pub mod port;
mod received;
pub mod refusals;
mod room;
mod rush;
pub mod shared;
mod socket_memory;
mod spill;
mod throng;
mod trickle;
pub(crate) mod unread;
mod unsent;
pub(crate) mod upkeep;
mod uploads;
pub mod watch_limit;
pub mod word;
pub mod workers;

use grevy_node::connection::Connect;
use grevy_node::missed::Ask;
use grevy_node::{ClientId, Now, Request, Time};
use grevy_proto::SessionId;
use std::net::SocketAddr;
use word::Word;

/// Takes what connections ask of the node.
pub trait Requests: Send + Sync {
    /// A client begins or resumes a session.
    fn open_session(&self, now: Now, ask: Connect);
    /// Requests of one client came, in this order. Returns whether the node has them already. If not,
    /// the connection hands in nothing more until it is [resumed](client::Client::resume).
    fn submit(&self, now: Now, client: ClientId, requests: Vec<Request<'_>>) -> bool;
    /// Like `submit`, but waits for the node.
    fn submit_patiently(&self, now: Now, client: ClientId, requests: Vec<Request<'_>>);
    /// A client that was away asks what it has missed.
    fn look_back(&self, ask: Ask);
    /// Does work that takes long, on another thread. Long works are done one after another, and a smaller `size` goes first.
    fn do_apart(&self, work: Box<dyn FnOnce() + Send>, is_write: bool, size: usize);
    /// A connection has ended. `heard`: when its client was last heard.
    fn client_closed(&self, client: ClientId, session: Option<SessionId>, heard: Time);
}

/// Answers four-letter words.
pub trait Answers: Send + Sync {
    /// Returns the answer to a word from `peer`. The connection is closed afterwards.
    fn answer(&self, word: Word, peer: SocketAddr) -> String;
}
