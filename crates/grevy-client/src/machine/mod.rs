//! A session as a deterministic machine, for drivers and simulations. Bytes, requests and the
//! current time go in by method calls. Bytes to send, connections to open, replies and events come
//! out as values. The machine has no socket, clock, task or source of randomness, so the same code
//! runs behind real connections and in a simulated world.
//!
//! The driver calls a `handle_…` method for everything that happens. Then it takes actions with
//! [`poll_action`](Session::poll_action) and bytes to send with
//! [`poll_transmit`](Session::poll_transmit), until both are empty. When
//! [`next_timeout`](Session::next_timeout) has come, it calls
//! [`handle_timeout`](Session::handle_timeout).

mod action;
mod backoff;
mod chance;
mod gapless;
mod handshake;
mod identities;
mod in_flight;
#[cfg(feature = "sasl")]
mod login;
mod options;
mod patience;
mod receive;
mod request;
mod servers;
mod session;
mod submit;
#[cfg(test)]
mod tests;
mod time;
mod watches;

pub use action::{Action, Failure, NodeEvent, SessionState};
pub use backoff::Backoff;
pub use chance::Chance;
#[cfg(feature = "sasl")]
pub use login::Credentials;
#[cfg(feature = "kerberos")]
pub use login::Tickets;
pub use options::{Options, Ticket};
pub use request::{Effect, Request};
pub use session::Session;
pub use time::Time;
pub use watches::WatcherId;

pub(crate) use gapless::question;
pub use grevy_proto::watch::{WatchKind, WatcherType};
