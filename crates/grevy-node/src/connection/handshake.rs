//! The first frame of a connection, which asks for a session, and its answer.

use super::notebook::Answered;
use super::{Action, ClientId, CloseReason, Connection, State, View};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::jute::frame;
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, SessionId, Xid, Zxid};

/// A client's request for a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connect {
    /// The connection that asks.
    pub client: ClientId,
    /// The session to resume, or [`SessionId::NONE`].
    pub session: SessionId,
    /// Whether the password belongs to that session.
    pub password_matches: bool,
    /// The negotiated timeout.
    pub timeout: Duration,
    /// Whether the client accepts a server without a leader.
    pub read_only: bool,
}

impl Connection {
    pub(super) fn handle_connect<W>(&mut self, frame: &[u8], view: View<'_, W>) -> Action<'static> {
        let mut reader = Reader::new(frame);
        let request = match ConnectRequest::decode(&mut reader) {
            Ok(request) => request,
            Err(error) => return Action::Close(CloseReason::BadConnectRequest(error)),
        };
        if request.is_for_keeper() {
            return Action::Close(CloseReason::WideXids);
        }
        let (seen, last) = (request.last_zxid_seen, view.tree.last_zxid());
        // Only the node knows whether the tree has reached the beginning of an epoch.
        if seen > last && seen.counter() > 0 {
            return Action::Close(CloseReason::ZxidAhead { seen, last });
        }
        let asked = Duration::from_millis(u64::try_from(request.timeout).unwrap_or(0));
        let timeout = asked
            .max(view.config.min_session_timeout)
            .min(view.config.max_session_timeout);
        self.timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        self.read_only_byte = request.read_only.is_some();
        self.state = State::Opening { seen };
        Action::Connect(Connect {
            client: self.id,
            session: request.session,
            password_matches: request.password == Some(&request.session.password()),
            timeout,
            // Without a leader, nothing can be confirmed.
            read_only: request.read_only == Some(true) && !self.confirms,
        })
    }

    /// Closes the connection if its client has seen a later state than `last`. Returns whether that is so.
    pub(crate) fn refuse_if_ahead(&mut self, last: Zxid) -> bool {
        match self.state {
            State::Opening { seen } if seen > last => {
                self.close(CloseReason::ZxidAhead { seen, last });
                true
            }
            _ => false,
        }
    }

    /// Tells the client that its session is open. Returns whether the connection accepts the
    /// session; a closing one does not.
    pub fn session_opened(&mut self, session: SessionId, now: Time) -> bool {
        self.open(session, now, false)
    }

    /// Like [`Connection::session_opened`], at a server without a leader.
    pub fn session_opened_read_only(&mut self, session: SessionId, now: Time) -> bool {
        self.open(session, now, true)
    }

    fn open(&mut self, session: SessionId, now: Time, read_only: bool) -> bool {
        if !matches!(self.state, State::Opening { .. }) {
            return false;
        }
        let timeout = i32::try_from(self.timeout_ms).unwrap_or(i32::MAX);
        self.send_connect_response(&ConnectResponse::accept(session, timeout), read_only);
        let op = OpCode::CreateSession;
        self.stats
            .count_reply(op, Xid(0), Zxid::ZERO, self.heard, now);
        let answered = Answered {
            op,
            xid: Xid(0),
            code: ErrorCode::Ok,
            zxid: Zxid::ZERO,
            received: self.heard,
            answered: now,
            request: 0,
            answer: 0,
        };
        self.note(answered, 0);
        self.heard = now;
        self.session = session;
        self.state = State::Open(session);
        true
    }

    /// Closes a connection whose session cannot be opened now.
    pub(crate) fn close_newcomer(&mut self) {
        if matches!(self.state, State::Opening { .. }) {
            self.close(CloseReason::NotServing);
        }
    }

    /// Refuses a session that the node does not know, or whose password was wrong.
    pub fn session_refused(&mut self, session: SessionId) {
        if !matches!(self.state, State::Opening { .. }) {
            return;
        }
        self.send_connect_response(&ConnectResponse::refuse(), false);
        self.stats.sent += 1;
        self.close(CloseReason::SessionRefused(session));
    }

    fn send_connect_response(&mut self, response: &ConnectResponse, read_only: bool) {
        frame(self.output.tail(), |out| {
            response.encode(out);
            if self.read_only_byte {
                read_only.encode(out);
            }
        });
    }
}
