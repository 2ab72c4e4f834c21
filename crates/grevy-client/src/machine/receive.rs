//! Messages from servers: the answer to the handshake, then replies and events.

use super::action::{Action, Failure, NodeEvent, SessionState};
use super::patience::Asked;
use super::request::{Effect, Request};
use super::session::{Phase, Session};
use super::time::Time;
use super::watches::WatcherId;
use grevy_proto::event::EventType;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::{Decode, DecodeError, ErrorCode, OpCode, Reader, Xid, Zxid};

/// The longest frame before the session is served, in bytes. The first bytes of other protocols read as greater lengths.
const LONGEST_OPENING: usize = 64 << 20;

impl<T> Session<T> {
    /// Handles bytes from the connection, which may be split anywhere.
    pub fn handle_received(&mut self, bytes: &[u8], now: Time) {
        self.input.push(bytes);
        if let Phase::Serving(serving) = &mut self.phase {
            serving.last_heard = now;
        }
        loop {
            let longest = match self.phase {
                Phase::Opening { .. } => self.options.max_frame.min(LONGEST_OPENING),
                _ => self.options.max_frame,
            };
            let result = match (&self.phase, self.input.next(longest)) {
                (Phase::Opening { .. }, Ok(Some(frame))) => self.prepare(&frame, now),
                (Phase::Serving(_), Ok(Some(frame))) => self.message(&frame, now),
                (Phase::Opening { .. } | Phase::Serving(_), Err(error)) => Err(error.to_string()),
                _ => break,
            };
            if let Err(reason) = result {
                self.actions.push_back(Action::Disconnect);
                return self.handle_lost(&reason, now);
            }
        }
        if !self.input.is_empty() {
            self.note_part(now);
        }
    }

    /// Notes the progress of a long answer. An event does not show that the server hears this client.
    fn note_part(&mut self, now: Time) {
        let xid = Xid::decode(&mut Reader::new(self.input.begun()));
        if xid != Ok(Xid::NOTIFICATION) {
            self.patience.answered(now);
            if xid.is_ok() {
                self.note_answer(now);
            }
        }
    }

    fn note_answer(&mut self, now: Time) {
        if let Phase::Serving(serving) = &mut self.phase {
            serving.last_answer = now;
        }
    }

    /// Handles a message of the server that serves the session. The error says how the server broke
    /// the protocol.
    fn message(&mut self, bytes: &[u8], now: Time) -> Result<(), String> {
        let unreadable = |error| format!("the server sent a message that cannot be read: {error}");
        let mut reader = Reader::new(bytes);
        let header = ReplyHeader::decode(&mut reader).map_err(unreadable)?;
        if header.xid != Xid::NOTIFICATION {
            self.note_answer(now);
        }
        match header.xid {
            Xid::PING => self.heard.ping(header.zxid),
            Xid::SET_WATCHES => check_watches_restored(header)?,
            Xid::AUTH if header.err == ErrorCode::Ok.wire() => {
                let token = self.identities.taken();
                let reply = token.map(|token| Action::Reply(token, Ok(Vec::new())));
                self.actions.extend(reply);
            }
            Xid::AUTH => self.end(SessionState::AuthFailed, &Failure::AuthFailed),
            Xid::NOTIFICATION => {
                self.event(header.zxid, &mut reader).map_err(unreadable)?;
            }
            _ => self.reply(header, reader.rest(), now)?,
        }
        Ok(())
    }

    fn event(&mut self, zxid: Zxid, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let kind = reader.int()?;
        // The state: always "connected".
        reader.int()?;
        let path = reader.string()?.unwrap_or_default();
        let kind = EventType::from_wire(kind).ok_or(DecodeError::UnknownValue(kind))?;
        let mut fired = self.watches.fire(kind, &path);
        if self.heard.is_behind() {
            // The server's answer will have this event, or says that some are missing.
            fired.retain(|(watcher, _)| !self.watches.is_gapless(*watcher));
        }
        if zxid > Zxid::ZERO && self.watches.has_gapless() {
            self.heard.event(zxid, kind, &path);
        } else if fired.iter().any(|(it, _)| self.watches.is_gapless(*it)) {
            self.heard.event_without_zxid();
        }
        // Several watches of the listener may match, but it hears of the event once.
        let mut has_listener = false;
        fired.retain(|(watcher, _)| {
            let is_listener = *watcher == WatcherId::LISTENER;
            !(is_listener && std::mem::replace(&mut has_listener, true))
        });
        for (watcher, is_used_up) in fired {
            let event = NodeEvent {
                kind,
                path: path.clone().into_owned(),
                zxid: (zxid > Zxid::ZERO).then_some(zxid),
            };
            self.actions.push_back(Action::Event(watcher, event));
            if is_used_up {
                self.actions.push_back(Action::Unwatched(watcher, None));
            }
        }
        Ok(())
    }

    fn reply(&mut self, header: ReplyHeader, record: &[u8], now: Time) -> Result<(), String> {
        let Asked {
            request,
            token,
            is_latest,
            ..
        } = self.in_flight.answer(header.xid).ok_or_else(|| {
            let xid = header.xid.0;
            format!("the server answered request {xid} before older ones")
        })?;
        if request.op == OpCode::SetWatches2 && token.is_none() {
            check_watches_restored(header)?;
        }
        self.patience.answered(now);
        if token.is_some() {
            self.patience.served(now);
        }
        if header.zxid > Zxid::ZERO {
            self.last_zxid = header.zxid;
            self.heard.reply(header.zxid);
        }
        if request.op == OpCode::CloseSession {
            self.end(SessionState::Closed, &Failure::Closed);
            return Ok(());
        }
        if request.op == OpCode::Sync && token.is_none() {
            self.failed_sync = (header.err != ErrorCode::Ok.wire()).then_some(header.err);
        }
        // The answer to the read itself may be stale then.
        let failed = self.failed_sync.filter(|_| is_latest);
        let err = failed.unwrap_or(header.err);
        self.apply_effect(&request, err, now);
        if request.op == OpCode::SetWatches2 {
            self.told_missed(&request, err, header.zxid, record);
        }
        let result = match err {
            0 => Ok(record.to_vec()),
            code if code == ErrorCode::SessionExpired.wire() => Err(Failure::SessionExpired),
            code => Err(Failure::Server(code)),
        };
        let has_expired = matches!(result, Err(Failure::SessionExpired));
        if has_expired {
            // The new state is reported before the answer that reports the expiry.
            self.tell_state(SessionState::Expired);
        }
        let reply = token.map(|token| Action::Reply(token, result));
        self.actions.extend(reply);
        if has_expired {
            // Servers also refuse all later requests.
            for asked in self.in_flight.take_all() {
                self.fail(asked, Failure::SessionExpired);
            }
            self.end(SessionState::Expired, &Failure::SessionExpired);
        }
        Ok(())
    }

    fn apply_effect(&mut self, request: &Request, code: i32, now: Time) {
        match &request.effect {
            Effect::None => {}
            Effect::Watch {
                kind,
                path,
                watcher,
            } => {
                self.registering.remove(watcher);
                if !self.watches.register(*watcher, *kind, path, code) {
                    self.actions.push_back(Action::Unwatched(*watcher, None));
                } else if request.op == OpCode::SetWatches2 {
                    self.watches.without_gaps(*watcher);
                }
                if self.abandoned.remove(watcher) {
                    self.handle_unwatch(*watcher, now);
                }
            }
            Effect::Unwatch { which, path } => {
                if code == ErrorCode::Ok.wire() {
                    let removed = self.watches.remove_all(*which, path);
                    let ends = removed.into_iter().map(|id| Action::Unwatched(id, None));
                    self.actions.extend(ends);
                }
            }
        }
    }
}

/// Refuses the connection to a server that has passed over the watches. These would never fire.
fn check_watches_restored(header: ReplyHeader) -> Result<(), String> {
    match header.err == ErrorCode::ThrottledOp.wire() {
        true => Err("the server is too busy to restore the watches".to_owned()),
        false => Ok(()),
    }
}
