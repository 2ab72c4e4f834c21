//! Opening or resuming the session on a new connection. Source: `ClientCnxn.SendThread`.

use super::action::{Action, Failure, SessionState};
use super::options::Ticket;
use super::session::{Phase, Serving, Session, write};
use super::time::Time;
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::jute::frame;
use grevy_proto::{Decode, Encode, OpCode, Reader, SessionId, Xid, Zxid};
use std::time::Duration;

impl<T> Session<T> {
    /// Handles that the requested connection is open: sends the handshake.
    pub fn handle_opened(&mut self) {
        let limit = self.attempt_limit();
        let Phase::Opening {
            is_open,
            began,
            deadline,
            ..
        } = &mut self.phase
        else {
            return;
        };
        (*is_open, *deadline) = (true, *began + limit);
        self.was_turned_away = false;
        #[cfg(feature = "sasl")]
        self.login.reset();
        let timeout = self.options.session_timeout.as_millis();
        // Other servers do not know a session that only a read-only server has opened.
        let session = match self.is_global {
            true => self.ticket.id,
            false => SessionId::NONE,
        };
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: match self.is_question {
                true => Zxid::ZERO,
                false => self.last_zxid,
            },
            timeout: i32::try_from(timeout).unwrap_or(i32::MAX),
            session,
            password: Some(&self.ticket.password),
            read_only: Some(self.options.can_be_read_only && !self.is_question),
        };
        frame(&mut self.output, |out| request.encode(out));
    }

    /// Handles a message on a connection that does not serve requests yet. The error says what is
    /// wrong with the message.
    pub(super) fn prepare(&mut self, bytes: &[u8], now: Time) -> Result<(), String> {
        #[cfg(feature = "sasl")]
        if self.login.is_under_way() {
            return self.handle_token(bytes, now);
        }
        self.handshake(bytes, now)
    }

    /// Reads the answer to the handshake.
    fn handshake(&mut self, bytes: &[u8], now: Time) -> Result<(), String> {
        let foreign = |error| format!("the server does not speak ZooKeeper's protocol: {error}");
        let mut reader = Reader::new(bytes);
        let response = ConnectResponse::decode(&mut reader).map_err(foreign)?;
        // Servers before 3.4 leave the last byte out.
        let is_read_only = !reader.is_empty() && reader.bool().map_err(foreign)?;
        let granted = u64::try_from(response.timeout).unwrap_or(0);
        if granted == 0 {
            if !self.is_global {
                return Err("the server refused to open a session".to_owned());
            }
            self.end(SessionState::Expired, &Failure::SessionExpired);
            return Ok(());
        }
        if self.is_question {
            // The session still exists, but this server might show it an older state than before.
            self.input.clear();
            self.actions.push_back(Action::Disconnect);
            self.servers.step_back();
            self.note_found_by_question(now);
            self.try_next(now);
            return Ok(());
        }
        self.ticket = Ticket {
            id: response.session,
            password: response.password.unwrap_or_default().into_vec(),
        };
        self.timeout = Duration::from_millis(granted);
        self.is_global |= !is_read_only;
        #[cfg(feature = "sasl")]
        if self.begin_login(is_read_only)? {
            return Ok(());
        }
        self.serve(is_read_only, now);
        Ok(())
    }

    /// Begins to make requests on the new connection.
    pub(super) fn serve(&mut self, is_read_only: bool, now: Time) {
        let Phase::Opening { server, .. } = &self.phase else {
            return;
        };
        self.phase = Phase::Serving(Serving::new(server.clone(), is_read_only, now));
        self.servers.found();
        self.failures.clear();
        self.failed_rounds = 0;
        self.late_attempts = 0;
        self.opens_quickly = false;
        self.patience.unreachable = None;
        self.backoff.reset();
        self.restore(now);
        self.tell_state(match is_read_only {
            true => SessionState::ConnectedReadOnly,
            false => SessionState::Connected,
        });
    }

    /// Sends identities and watches first, then the requests that have been waiting.
    fn restore(&mut self, now: Time) {
        for auth in self.identities.tell_all() {
            write(&mut self.output, Xid::AUTH, OpCode::Auth, |out| {
                auth.encode(out)
            });
        }
        for (op, record) in self.watches.set_again(self.last_zxid) {
            write(&mut self.output, Xid::SET_WATCHES, op, |out| {
                out.extend_from_slice(&record);
            });
        }
        self.ask_for_missed(now);
        // Reported now, so that a watcher that looks for missed changes reads after its watch is
        // set.
        let resumed = self.watches.persistent().map(Action::Resumed);
        self.actions.extend(resumed);
        for asked in std::mem::take(&mut self.waiting) {
            self.send(asked, now);
        }
    }
}
