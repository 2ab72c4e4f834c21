//! Settings of a session.

use crate::address::HostPort;
use grevy_proto::SessionId;
use std::fmt;
use std::time::Duration;

/// A session's settings.
#[derive(Debug, Clone)]
pub struct Options {
    /// Servers to choose from.
    pub servers: Vec<HostPort>,
    /// The session timeout to ask for; the server may grant another.
    pub session_timeout: Duration,
    /// Whether a read-only server is accepted while no other can be reached (`canBeReadOnly`).
    pub can_be_read_only: bool,
    /// A session to resume instead of opening a new one.
    pub resume: Option<Ticket>,
    /// The first pause after a round in which no server accepted the session. Later pauses double.
    pub first_pause: Duration,
    /// The longest pause between rounds.
    pub longest_pause: Duration,
    /// The longest frame to accept from a server, in bytes. Memory is taken only for the bytes that arrive.
    pub max_frame: usize,
}

impl Options {
    /// Default settings: 30 s of session timeout, pauses of 100 ms to 10 s, frames of 1 GiB. The
    /// timeout is in the middle of what a server with ZooKeeper's defaults grants.
    pub fn new(servers: Vec<HostPort>) -> Self {
        Self {
            servers,
            session_timeout: Duration::from_secs(30),
            can_be_read_only: false,
            resume: None,
            first_pause: Duration::from_millis(100),
            longest_pause: Duration::from_secs(10),
            max_frame: 1 << 30,
        }
    }
}

/// Number and password of a session, which resume it here or in another process. Whoever has the
/// ticket can also end the session.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The session's number.
    pub id: SessionId,
    /// Its password.
    pub password: Vec<u8>,
}

/// Keeps the password out of logs.
impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}
