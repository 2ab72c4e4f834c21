//! Threads that get no processor for a while, although the rest of the server runs.

use super::connections::Socket;
use super::{Server, Task};
use crate::net::LinkId;
use crate::planted::Bug;
use crate::world::Context;
use grevy_node::unread_handshakes::LONG_WAIT;
use grevy_node::{ClientId, Clients, Connection, Time};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

/// The wait after which [`Bug::ForgetsHandshakes`] takes a client for gone.
const FORGOTTEN: Duration = Duration::from_millis(100);

/// Groups of threads in the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threads {
    /// Threads that serve clients.
    Workers,
    /// The thread for connections with other servers.
    Peers,
    /// The threads for the log and for snapshots, as with a disk that hangs.
    Storage,
}

impl Server {
    /// Puts a task off if its thread gets no processor. Returns whether it did.
    pub(super) fn starves(&mut self, ctx: &mut Context, task: Task) -> bool {
        let now = ctx.schedule.now();
        let Some((threads, until)) = self.starved.filter(|(_, until)| *until > now) else {
            return false;
        };
        let starves = match task {
            Task::Socket(_) | Task::Submit(_) => threads == Threads::Workers,
            Task::Quorum(_) => threads == Threads::Peers,
            Task::LogWake | Task::LogDone | Task::Snapshot => threads == Threads::Storage,
            _ => false,
        };
        if !starves {
            return false;
        }
        if let Task::Socket(link) = task
            && let Some(run) = &mut self.run
            && let Some(client) = run.by_link.get(&link)
            && let Some(socket) = run.sockets.get_mut(client)
        {
            socket.unread.has_more.set(true);
            if !std::mem::replace(&mut socket.unread.is_watched, true) {
                self.schedule(ctx, LONG_WAIT.as_micros() as u64, Task::Unread(link));
            }
        }
        self.schedule(ctx, until.0 - now.0, task);
        true
    }

    /// Tells the node for as long as the connection's handshake is not read, like `Unread` in the server.
    pub(super) fn look_for_handshake(&mut self, ctx: &mut Context, link: LinkId) {
        let now = self.now_of(ctx);
        let waits = self.run.as_ref().and_then(|run| {
            let client = run.by_link.get(&link)?;
            run.connections.with(*client, |it| it.awaits_handshake())
        });
        if waits == Some(true) && ctx.options.bug != Some(Bug::OverlooksNewcomers) {
            self.with_node(ctx, |node, _, _| node.handshakes_wait(now));
            self.schedule(ctx, LONG_WAIT.as_micros() as u64, Task::Unread(link));
        }
    }
}

/// Notes about bytes that wait in a socket because no worker had time to read them.
#[derive(Debug, Default)]
pub struct Unread {
    /// Whether something arrived since the last look.
    has_more: Cell<bool>,
    /// Time of the last look that found something, on the server's clock.
    noticed: Cell<Time>,
    /// Whether a [`Task::Unread`] was scheduled.
    is_watched: bool,
}

/// The clients' connections as the node uses them, like `ClientAccess` in the server.
pub struct ClientAccess<'r> {
    pub(super) connections: &'r RefCell<BTreeMap<ClientId, Connection>>,
    pub(super) sockets: &'r BTreeMap<ClientId, Socket>,
    pub(super) now: Time,
    pub(super) bug: Option<Bug>,
}

impl Clients for ClientAccess<'_> {
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.connections.with(client, f)
    }

    fn heard(&self, client: ClientId) -> Option<Time> {
        let handled = self.connections.heard(client)?;
        let unread = &self.sockets.get(&client)?.unread;
        if unread.has_more.take() && self.bug != Some(Bug::OverlooksUnread) {
            unread.noticed.set(self.now);
        }
        Some(handled.max(unread.noticed.get()))
    }

    fn drops_stale(&self, client: ClientId) -> bool {
        let has_waited = |heard| self.now - heard > FORGOTTEN;
        self.connections.drops_stale(client)
            || self.bug == Some(Bug::ForgetsHandshakes)
                && self.connections.heard(client).is_some_and(has_waited)
    }
}
