//! A client that repeats one kind of large work.

use super::further::{self, Further};
use super::{Client, Heavy, wire};
use crate::failure::Result;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Longest wait for an answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// A kind of large work.
#[derive(Clone, Copy, Debug)]
pub enum Large {
    /// One that all servers are compared by.
    Compared(Heavy),
    /// One that needs Grevy with [`further::SETTINGS`].
    Further(&'static Further),
}

impl Large {
    /// The kinds that all servers are compared by, and the further ones if `is_grevy`.
    pub fn all(is_grevy: bool) -> impl Iterator<Item = Large> {
        let further = further::ALL.iter().filter(move |_| is_grevy);
        let compared = Heavy::ALL.into_iter().map(Large::Compared);
        compared.chain(further.map(Large::Further))
    }

    /// The name in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Large::Compared(heavy) => heavy.name(),
            Large::Further(further) => further.name,
        }
    }
}

/// A session, and its work. The znodes of [`prepare`](super::prepare) must exist.
pub struct Asker {
    server: SocketAddr,
    work: Large,
    pub(super) client: Client,
    pub(super) size: usize,
    /// A znode that no other client uses.
    pub(super) own: String,
}

impl Asker {
    /// Opens a session, and creates what only this session can have.
    pub fn connect(server: SocketAddr, work: Large, size: usize) -> Result<Asker> {
        static ASKERS: AtomicUsize = AtomicUsize::new(0);
        let number = ASKERS.fetch_add(1, Ordering::Relaxed);
        let mut asker = Asker {
            server,
            work,
            client: Client::connect(server, PATIENCE)?,
            size,
            // A running server may still have the znodes of an earlier run.
            own: format!("/o{}-{number}", std::process::id()),
        };
        asker.client.ensure(&asker.own, b"")?;
        match work {
            Large::Compared(heavy) => heavy.prepare_session(&mut asker.client, &asker.own, size)?,
            Large::Further(further) => (further.prepare)(&mut asker)?,
        }
        Ok(asker)
    }

    /// Does the work once.
    pub fn repeat(&mut self) -> Result<()> {
        match self.work {
            Large::Compared(heavy) => heavy.ask(&mut self.client, self.size),
            Large::Further(further) => (further.repeat)(self),
        }
    }

    /// Sends a request with the record that `record` writes, which must succeed.
    pub(super) fn ask(&mut self, op: i32, record: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        self.expect(0, op, record)
    }

    /// Like [`Asker::ask`], for a request that must fail because a znode does not exist.
    pub(super) fn ask_for_missing(
        &mut self,
        op: i32,
        record: impl FnOnce(&mut Vec<u8>),
    ) -> Result<()> {
        self.expect(wire::ERR_NO_NODE, op, record)
    }

    fn expect(&mut self, result: i32, op: i32, record: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        self.client.expect(result, self.work.name(), |out, xid| {
            wire::frame(out, |out| {
                wire::header(out, xid, op);
                record(out);
            });
        })
    }

    /// Goes on with a new session.
    pub(super) fn reconnect(&mut self) -> Result<()> {
        self.client = Client::connect(self.server, PATIENCE)?;
        Ok(())
    }
}
