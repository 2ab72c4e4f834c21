//! Serving reads without a leader (`readonlymode.enabled`), to clients that accept this. Source:
//! `ReadOnlyZooKeeperServer`, `ReadOnlyRequestProcessor`.
//!
//! The data may be old, and may never have been agreed on. This mode does not touch zxids, the log
//! or the table of sessions. Its own sessions are known to no other server and end with it. Of all
//! other sessions, only this server's local ones can be resumed in it.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, Connect};
use crate::expiry::AT_ONCE;
use crate::node::Node;
use crate::output::{Output, Service};
use crate::session_clock::SessionClock;
use crate::time::{Now, Time};
use crate::watches::Watches;
use alloc::collections::VecDeque;
use core::time::Duration;
use grevy_proto::{ErrorCode, OpCode, SessionId};
use grevy_tree::Tree;
use grevy_zab::Part;

/// Least time that a server looks for a leader before it serves without one. Source:
/// `QuorumPeer.run`.
const GRACE: Duration = Duration::from_secs(2);

/// State of the read-only mode.
#[derive(Debug)]
pub(crate) struct ReadOnly {
    pub clock: SessionClock,
    /// When the server began to look for a leader, if it is looking.
    looking: Option<Time>,
    /// The time until which clients of the usual mode are held for the next leader.
    held_until: Time,
    /// Whether the start has passed over missing transactions, and this server has not served with a leader since.
    pub has_hole: bool,
    /// Requests other than reads, oldest first.
    asked: VecDeque<(ClientId, SessionId, OpCode)>,
}

impl ReadOnly {
    pub fn new(tick: Duration, now: Time) -> Self {
        Self {
            clock: SessionClock::new(tick),
            looking: Some(now),
            held_until: now,
            has_hole: false,
            asked: VecDeque::new(),
        }
    }

    pub fn has_asked(&self) -> bool {
        !self.asked.is_empty()
    }
}

impl Node {
    /// Notes that the start has passed over missing transactions. No server ever had the resulting state,
    /// so it is not served without a leader.
    pub fn note_hole(&mut self) {
        self.read_only.has_hole = true;
    }

    /// When the read-only mode is to begin, if it is.
    pub(crate) fn read_only_due(&self) -> Option<Time> {
        let is_torn = self.read_only.has_hole || self.peer.is_fuzzy_at(self.applied);
        let is_whole = !self.peer.is_rewriting() && !is_torn;
        let waits = matches!(self.service, Service::Paused | Service::Closed) && is_whole;
        let may = self.config.read_only && self.peer.is_member() && !self.is_stopping();
        let looking = self.read_only.looking.filter(|_| waits && may)?;
        let due = looking + GRACE.max(self.config.tick);
        Some(due.max(self.read_only.held_until))
    }

    /// Keeps the mode from disconnecting the clients that wait for the next leader, if there are any.
    pub(crate) fn put_off_read_only(&mut self) {
        let mut served = self.clock.served().chain(self.local.clock.served());
        if self.config.read_only && served.next().is_some() {
            self.read_only.held_until = self.held_until;
        }
    }

    /// Notes the server's new role.
    pub(crate) fn note_part(&mut self, now: Time, part: &Part) {
        match part {
            Part::Looking { .. } => {
                self.read_only.looking.get_or_insert(now);
            }
            _ => {
                self.read_only.looking = None;
                self.end_read_only(now);
            }
        }
    }

    pub(crate) fn begin_read_only(&mut self) {
        self.drop_clients();
        self.note(
            "no leader found; serving reads to clients that accept a read-only server".into(),
        );
        self.service = Service::ReadOnly;
        self.note_dialect();
        self.outputs.push_back(Output::Service(Service::ReadOnly));
    }

    fn end_read_only(&mut self, now: Time) {
        if self.service == Service::ReadOnly {
            self.read_only = ReadOnly::new(self.config.tick, now);
            self.read_only.looking = None;
            self.note("read-only mode ended".into());
            self.service = Service::Paused;
            self.held_until = now + self.patience();
            self.outputs.push_back(Output::Service(Service::Paused));
            self.drop_clients();
        }
    }

    pub(crate) fn open_read_only(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        ask: Connect,
    ) {
        let session = match ask.session {
            _ if !ask.read_only => None,
            SessionId::NONE => self.new_local_id(),
            _ if !ask.password_matches => None,
            it if self.read_only.clock.knows(it) || self.is_surely_local(it) => Some(it),
            it if self.has_ended_here(it, tree) => {
                clients.with(ask.client, |c| c.session_refused(it));
                return;
            }
            _ => None,
        };
        // Other sessions are not refused as expired: only the ensemble knows whether they are open.
        let Some(session) = session else {
            clients.with(ask.client, |c| c.close(CloseReason::ReadOnly));
            return;
        };
        if let Some(previous) = self.read_only.clock.client(session) {
            clients.with(previous, |c| c.close(CloseReason::SessionMoved(session)));
        }
        let opened = clients.with(ask.client, |c| {
            c.session_opened_read_only(session, now.time)
        });
        if opened == Some(true) {
            let clock = &mut self.read_only.clock;
            clock.open(session, ask.timeout, now.time);
            clock.attach(session, ask.client, ask.timeout, now.time);
        }
    }

    pub(crate) fn submit_read_only(&mut self, client: ClientId, session: SessionId, op: OpCode) {
        if self.read_only.clock.client(session) == Some(client) {
            self.read_only.asked.push_back((client, session, op));
        }
    }

    /// Refuses requests other than reads, and ends sessions.
    pub(crate) fn answer_read_only(
        &mut self,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        while let Some((client, session, op)) = self.read_only.asked.pop_front() {
            let closes = op == OpCode::CloseSession;
            if closes {
                self.read_only.clock.remove(session);
                self.end_local(session);
            }
            let view = self.view(now, tree, watches);
            clients.with(client, |c| match closes {
                true => {
                    c.complete(ErrorCode::Ok, |_| {}, view);
                    c.close(CloseReason::SessionClosed(session));
                }
                false => c.complete(ErrorCode::NotReadOnly, |_| {}, view),
            });
        }
    }

    pub(crate) fn expire_read_only(&mut self, now: Now, clients: &impl Clients) {
        let clock = &mut self.read_only.clock;
        for (session, client) in clock.end_unheard(now.time, AT_ONCE, clients) {
            self.end_local(session);
            if let Some(client) = client {
                let reason = CloseReason::SessionExpired(session);
                clients.with(client, |c| c.close(reason));
            }
        }
    }
}
