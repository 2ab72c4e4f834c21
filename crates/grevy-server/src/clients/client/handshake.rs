//! A connection's TLS handshake, whose steps [another thread](crate::clients::handshakes) does.

use super::serve::State;
use super::tls::Session;
use super::{Client, Serve, Wire};
use grevy_node::unread_handshakes::LONG_WAIT;
use grevy_proto::Id;
use parking_lot::MutexGuard;
use std::io;
use std::sync::atomic::Ordering;

/// A step on its way to the other thread, or back.
#[derive(Debug)]
pub(super) enum Step {
    /// Received records.
    Due(Vec<u8>),
    /// The requests that came behind the client's last message, if any.
    Done(Vec<u8>),
    /// The client is not served, and the log has the reason.
    Refused,
}

impl Step {
    /// Bytes that the step takes up.
    pub fn memory(&self) -> usize {
        match self {
            Self::Due(bytes) | Self::Done(bytes) => bytes.capacity(),
            Self::Refused => 0,
        }
    }
}

impl Serve {
    /// Pauses the connection until its [due](Step::Due) step is done.
    pub(super) fn begin_step(&mut self, has_begun: bool) {
        self.state = State::Shaking;
        self.client.pause();
        let handshakes = &self.client.shared.clients.handshakes;
        handshakes.push(&self.client, has_begun);
    }

    /// Goes on with the outcome of a step.
    pub(super) fn end_step(&mut self) -> io::Result<()> {
        let mut wire = self.client.wire();
        let step = wire.tls.as_mut().and_then(|session| session.step.take());
        drop(wire);
        let Some(Step::Done(plain)) = step.map(|step| *step) else {
            // An alert may be sent to the client, and nothing after it.
            self.state = State::Answered;
            return Ok(());
        };
        self.state = State::Fresh;
        self.take_decrypted(&plain, self.client.shared.clock.time())
    }
}

impl Client {
    /// Does the step that is due. The session leaves the connection meanwhile, so that nobody waits for its lock.
    pub(in crate::clients) fn shake_hands(&self) {
        let session = self.wire().tls.take();
        if let Some(mut session) = session {
            // The client's last message may come together with a request and the end of the stream.
            let is_gone = self.aborted.load(Ordering::Relaxed)
                || !session.has_begun() && self.drops_stale_handshake();
            if !is_gone && let Some(Step::Due(records)) = session.step.take().map(|step| *step) {
                self.note_wait_of_step();
                session.step = Some(Box::new(self.step(&mut session, &records)));
            }
            self.wire().tls = Some(session);
        }
        self.resume();
    }

    fn note_wait_of_step(&self) {
        let now = self.shared.clock.time();
        if self.last_arrival().is_some_and(|at| now - at >= LONG_WAIT) {
            self.shared.clients.unread.late_step.notify_one();
        }
    }

    /// Ends the connection if its first step has waited long, and its client has hung up. Returns whether the connection ends.
    pub(in crate::clients) fn drops_stale_hello(&self) -> bool {
        let waits =
            |wire: MutexGuard<'_, Wire>| wire.tls.as_ref().is_some_and(|it| !it.has_begun());
        self.is_paused() && self.wire.try_lock().is_some_and(waits) && self.drops_stale_handshake()
    }

    fn step(&self, session: &mut Session, records: &[u8]) -> Step {
        let mut plain = Vec::new();
        if let Err(error) = session.receive(records, &mut plain) {
            self.tell_tls_failure(&error);
            return Step::Refused;
        }
        if !session.is_handshaking() {
            let Some(ids) = self.admit(session) else {
                self.tell_wrong_address();
                return Step::Refused;
            };
            self.wire().conn.identify(ids);
        }
        Step::Done(plain)
    }

    /// Returns the identities of a client that has completed its handshake; `None` if its certificate is for another address.
    fn admit(&self, session: &Session) -> Option<Vec<Id>> {
        let secure = self.shared.config.clients.secure.as_ref();
        let is_checked = secure.is_some_and(|it| it.checks_clients);
        let super_user = secure.and_then(|it| it.super_user.as_deref());
        (!is_checked || session.is_from(self.peer.ip())).then(|| session.ids(super_user))
    }
}
