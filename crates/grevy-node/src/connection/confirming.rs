//! Linearizable reads, which wait until a quorum has confirmed the leader.
//!
//! A read mostly waits in the connection, and is answered as soon as its confirmation comes. Nobody else may use the
//! tree meanwhile. A long answer may therefore be [deferred](Connection::defer_long_answers). A very long read stays with
//! the shell, and is [confirmed ahead](Connection::confirm_ahead).

use super::unanswered::Submitted;
use super::{Connection, View};
use crate::auth;
use crate::request::Request;
use crate::watches::Watches;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, SessionId, Xid};

/// The confirmation for a read that the shell has not handed in yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Ahead {
    #[default]
    None,
    Asked,
    Answered(ErrorCode),
}

impl Connection {
    /// Makes reads linearizable: each waits until a quorum has confirmed the leader, after the read
    /// came. Needless at a server that runs alone.
    pub fn confirm_reads(&mut self) {
        self.confirms = true;
    }

    /// Returns the request that has the leader confirmed for the next frame, if that frame still needs one. The caller
    /// submits the request, and hands the same frame in once the connection [is receptive](Connection::is_receptive).
    pub fn confirm_ahead<W: Watches>(
        &mut self,
        frame: &[u8],
        view: View<'_, W>,
    ) -> Option<Request<'static>> {
        let is_next = self.ahead == Ahead::None && self.unanswered.is_empty();
        if !is_next || !self.is_authenticated(&view.config.auth) {
            return None;
        }
        let header = RequestHeader::decode(&mut Reader::new(frame)).ok()?;
        let request = self.confirm_for(self.session()?, header.xid, self.known(header.op), view)?;
        self.ahead = Ahead::Asked;
        self.is_patient = true;
        Some(request)
    }

    /// Whether the next frame waits for its [confirmation](Connection::confirm_ahead). The end of this wait adds no output.
    #[inline]
    pub fn awaits_confirmation(&self) -> bool {
        self.ahead == Ahead::Asked
    }

    /// Makes the request that has the leader confirmed, if the read needs one. Reads that came at the
    /// same time share it: it is submitted only after all of them.
    pub(super) fn confirm_for<W: Watches>(
        &mut self,
        session: SessionId,
        xid: Xid,
        op: Option<OpCode>,
        view: View<'_, W>,
    ) -> Option<Request<'static>> {
        let is_needed = self.confirms && op.is_some_and(OpCode::shows_znodes);
        if !is_needed || self.unanswered.confirms(view.now) {
            return None;
        }
        while self.has_waiting_reads() {
            self.answer_first(view);
        }
        self.unanswered.submit(Submitted {
            xid,
            op: OpCode::Sync,
            received: view.now,
            len: 0,
            bytes: auth::len(&self.ids),
            weight: auth::len(&self.ids),
            names: 0,
            path: 0,
            dialect: None,
            confirms: true,
        });
        Some(Request::confirmation(session, xid, self.ids.clone()))
    }

    /// Takes the outcome of a confirmation. If the leader was lost before it, refuses the reads that waited.
    pub(super) fn confirmed<W: Watches>(&mut self, code: ErrorCode, view: View<'_, W>) {
        if self.awaits_confirmation() {
            self.ahead = Ahead::Answered(code);
        }
        while code != ErrorCode::Ok
            && let Some(read) = self.unanswered.pop_read()
        {
            let mut reader = Reader::new(&read.frame);
            let Ok(header) = RequestHeader::decode(&mut reader) else {
                continue;
            };
            match OpCode::from_wire(header.op) {
                Some(op) if op.shows_znodes() => {
                    let zxid = view.tree.last_zxid();
                    self.reply(header.xid, zxid, code);
                }
                _ => self.answer(header, reader, read.received, view),
            }
        }
    }
}
