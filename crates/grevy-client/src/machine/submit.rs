//! Calls from the user of a session: requests, identities, dropped watches, the end.

use super::action::{Action, Failure, SessionState};
use super::patience::Asked;
use super::request::{Effect, Request};
use super::session::{Phase, Session, write};
use super::time::Time;
use super::watches::WatcherId;
use grevy_proto::request::WatchOf;
use grevy_proto::watch::{WatchKind, WatcherType};
use grevy_proto::{Encode, OpCode, Xid};

impl<T> Session<T> {
    /// Sends a request, or keeps it until a server serves the session.
    pub fn handle_request(&mut self, request: Request, token: T, now: Time) {
        self.handle_asked(Asked {
            request,
            token: Some(token),
            at: now,
            is_latest: false,
            first_lost: None,
        });
    }

    /// As [`handle_request`](Self::handle_request), for a read that must show all that was
    /// acknowledged before. A sync goes ahead of the read. If that fails, so does the read.
    pub fn handle_latest(&mut self, request: Request, token: T, now: Time) {
        self.handle_asked(Asked {
            request,
            token: Some(token),
            at: now,
            is_latest: true,
            first_lost: None,
        });
    }

    fn handle_asked(&mut self, asked: Asked<T>) {
        let now = asked.at;
        if let Effect::Watch { watcher, .. } = asked.request.effect {
            self.registering.insert(watcher);
        }
        match &self.phase {
            Phase::Over(failure) => {
                let failure = failure.clone();
                self.fail(asked, failure);
            }
            _ if self.is_closing => self.fail(asked, Failure::Closed),
            Phase::Serving(_) => self.send(asked, now),
            Phase::Resting { .. } | Phase::Opening { .. } => self.waiting.push_back(asked),
        }
    }

    /// Adds an identity, for this connection and all later ones. Its answer comes when the first
    /// server has accepted it. A refusal ends the session.
    pub fn handle_auth(&mut self, scheme: String, secret: Vec<u8>, token: T, now: Time) {
        self.add_identity(scheme, Some(secret), token, now);
    }

    fn add_identity(&mut self, scheme: String, secret: Option<Vec<u8>>, token: T, now: Time) {
        if let Phase::Over(failure) = &self.phase {
            let reply = Action::Reply(token, Err(failure.clone()));
            return self.actions.push_back(reply);
        }
        self.identities.add(scheme, secret, token);
        if let Phase::Serving(serving) = &mut self.phase
            && let Some(auth) = self.identities.tell_newest()
        {
            serving.last_sent = now;
            write(&mut self.output, Xid::AUTH, OpCode::Auth, |out| {
                auth.encode(out)
            });
        }
    }

    /// As [`handle_auth`](Self::handle_auth), for an identity without a secret.
    pub fn handle_auth_without_secret(&mut self, scheme: String, token: T, now: Time) {
        self.add_identity(scheme, None, token, now);
    }

    /// Forgets the listener's watches at a path, and returns their kinds. The server is not told.
    pub fn handle_forget(&mut self, which: WatcherType, path: &str) -> Vec<WatchKind> {
        self.watches.forget(which, path)
    }

    /// Leaves the session without ending it.
    pub fn handle_leave(&mut self) {
        if !matches!(self.phase, Phase::Over(_)) {
            self.end(SessionState::Closed, &Failure::Closed);
        }
    }

    /// Removes a watcher whose events nobody waits for any more.
    pub fn handle_unwatch(&mut self, watcher: WatcherId, now: Time) {
        let Some((kind, path)) = self.watches.remove(watcher) else {
            if self.registering.contains(&watcher) {
                self.abandoned.insert(watcher);
            }
            return;
        };
        if !matches!(self.phase, Phase::Serving(_)) || self.is_closing {
            return;
        }
        // A request under way counts as a watch, because removing all watches after it would remove
        // its watch, too.
        let is_watched = |which| {
            self.watches.is_watched(&path, which) || self.in_flight.is_watched(&path, which)
        };
        let which = kind.watcher_type();
        if is_watched(which) {
            return;
        }
        // All servers can remove `Any`, but only new ones can remove just persistent watches.
        let which = match is_watched(WatcherType::Any) {
            true => which,
            false => WatcherType::Any,
        };
        let watch = WatchOf {
            path: path.as_str().into(),
            kind: which as i32,
        };
        let request = Request {
            op: OpCode::RemoveWatches,
            body: watch.to_bytes(),
            effect: Effect::None,
        };
        self.send_own(request, now);
    }

    /// Ends the session, after the requests made before. Without a server, the session lives until
    /// its timeout.
    pub fn handle_close(&mut self, now: Time) {
        if matches!(self.phase, Phase::Over(_)) || self.is_closing {
            return;
        }
        self.is_closing = true;
        match self.phase {
            Phase::Serving(_) => {
                let request = Request {
                    op: OpCode::CloseSession,
                    body: Vec::new(),
                    effect: Effect::None,
                };
                self.send_own(request, now);
            }
            _ => self.end(SessionState::Closed, &Failure::Closed),
        }
    }

    pub(super) fn send(&mut self, asked: Asked<T>, now: Time) {
        // Reads that are sent together share a sync.
        if asked.is_latest && !std::mem::replace(&mut self.sends_sync, true) {
            let request = Request {
                op: OpCode::Sync,
                body: "/".to_bytes(),
                effect: Effect::None,
            };
            self.send_own(request, now);
        }
        let Phase::Serving(serving) = &mut self.phase else {
            return;
        };
        serving.last_sent = now;
        let xid = Xid(self.next_xid);
        self.next_xid = self.next_xid.checked_add(1).unwrap_or(1);
        write(&mut self.output, xid, asked.request.op, |out| {
            out.extend_from_slice(&asked.request.body);
        });
        self.in_flight.push(xid, asked);
    }

    /// Sends a request for whose answer nobody waits.
    pub(super) fn send_own(&mut self, request: Request, now: Time) {
        let asked = Asked {
            request,
            token: None,
            at: now,
            is_latest: false,
            first_lost: None,
        };
        self.send(asked, now);
    }

    pub(super) fn fail(&mut self, asked: Asked<T>, failure: Failure) {
        if let Effect::Watch { watcher, .. } = asked.request.effect {
            self.registering.remove(&watcher);
            self.abandoned.remove(&watcher);
            let unwatched = Action::Unwatched(watcher, Some(failure.clone()));
            self.actions.push_back(unwatched);
        }
        if let Some(token) = asked.token {
            self.actions.push_back(Action::Reply(token, Err(failure)));
        }
    }
}
