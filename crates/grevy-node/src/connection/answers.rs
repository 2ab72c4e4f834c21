//! Answers in the order of the requests: to reads from the tree, and to requests that the node has completed.

use super::notebook::Answered;
use super::unanswered::{Overtaking, Submitted};
use super::{CloseReason, Connection, View};
use crate::auth;
use crate::dialect::SpokenDialect;
use crate::reads;
use crate::reply::failure_of_multi;
use crate::request::named_path;
use crate::time::Time;
use crate::watches::Watches;
use alloc::vec::Vec;
use grevy_proto::dialect::{API_VERSION, FEATURE_FLAGS};
use grevy_proto::reply::{ReplyHeader, encode_reply};
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, SessionId, Xid, Zxid};
use grevy_tree::watch::{LONG_PATH, WatcherId};

/// Most bytes of long paths that one client may watch.
const MAX_LONG_PATHS: usize = 16 << 20;
/// Answers are deferred from this part of `output_high_water` on: 16 KiB by default, or a list of 330 children.
const DEFERRED_PART: usize = 64;

impl Connection {
    /// Lets [`Connection::complete`] leave long answers behind the client's last write to [`Connection::answer_waiting`], because
    /// others' writes would wait for these. The caller must then look for waiting reads also if there is no new output.
    pub fn defer_long_answers(&mut self) {
        self.defers = true;
    }

    /// Answers reads that wait for no other request, as long as the output has room. Like frames, these must wait while there is no leader.
    pub fn answer_waiting<W: Watches>(&mut self, view: View<'_, W>) {
        while self.has_waiting_reads() && self.unsent_answers() < view.config.output_high_water {
            self.answer_first(view);
        }
    }

    /// Answers the oldest request, if it is a read, and the syncs that have waited only for that read.
    pub(super) fn answer_first<W: Watches>(&mut self, view: View<'_, W>) {
        self.unanswered.read_ahead(view.tree);
        let Some(read) = self.unanswered.pop_read() else {
            return;
        };
        let mut reader = Reader::new(&read.frame);
        if let Ok(header) = RequestHeader::decode(&mut reader) {
            self.answer(header, reader, read.received, view);
        }
        while let Some(sync) = self.unanswered.pop_overtaking() {
            let Overtaking {
                request,
                code,
                record,
            } = *sync;
            self.conclude(request, code, |out| out.extend(record), view);
        }
    }

    /// Estimates the length of a read's answer in bytes, rather too high than too low.
    pub fn expected_len<W>(&self, op: OpCode, reader: Reader<'_>, view: View<'_, W>) -> usize {
        // Another estimate would look up all znodes again, while writes wait.
        if let Some(expected) =
            (self.drafted.as_ref()).and_then(|it| it.expected(op, reader.rest()))
        {
            return expected;
        }
        let own = self.unanswered.writes.shown_by(op, reader.rest());
        let known = match self.speaks {
            _ if op == OpCode::WhoAmI => {
                auth::len(&self.ids) + reads::expected_len(op, reader, self.session, own, view)
            }
            SpokenDialect::Keeper if op == OpCode::MultiRead || reads::dialect::is_read(op) => {
                reads::dialect::expected_len(op, reader, own, view)
            }
            _ => reads::expected_len(op, reader, self.session, own, view),
        };
        known + self.unanswered.names_in(op)
    }

    /// Answers a request from the state in `view`.
    pub(super) fn answer<W: Watches>(
        &mut self,
        header: RequestHeader,
        reader: Reader<'_>,
        received: Time,
        view: View<'_, W>,
    ) {
        let Some(op) = self.known(header.op).filter(|op| self.is_read(*op)) else {
            // The Java server answers unknown operations with the zxid -1.
            self.reply(header.xid, Zxid(-1), ErrorCode::Unimplemented);
            self.close(CloseReason::UnknownOperation(header.op));
            return;
        };
        self.answer_read(op, header.xid, reader, received, view);
    }

    pub(super) fn answer_read<W: Watches>(
        &mut self,
        op: OpCode,
        xid: Xid,
        reader: Reader<'_>,
        received: Time,
        view: View<'_, W>,
    ) {
        let zxid = view.tree.last_zxid();
        let xid = match op {
            OpCode::Ping => Xid::PING,
            _ => xid,
        };
        let record = reader.rest();
        self.is_clickhouse |= op == OpCode::GetData && asks_for_flags(record);
        let reader = match op {
            OpCode::SetWatches | OpCode::SetWatches2 => self.finish_restoring(reader, view),
            _ => reader,
        };
        let before = self.output.len();
        let mut caller = reads::Caller {
            id: self.id,
            session: self.session().unwrap_or(SessionId::NONE),
            ids: &self.ids,
            output: self.output.tail(),
            stats: &mut self.stats,
            speaks: &mut self.speaks,
            looked_at: 0,
        };
        let drafted = self.drafted.as_deref_mut();
        let (code, gap) = reads::answer_with_gap(&mut caller, drafted, op, xid, reader, view);
        if let Some(gap) = gap {
            self.output.fill(gap);
        }
        self.count_answer(before);
        self.limit_long_paths(record.len(), view);
        self.stats.count_reply(op, xid, zxid, received, view.now);
        if let Some(notebook) = &mut self.notebook {
            let answered = Answered {
                op,
                xid,
                code,
                zxid,
                received,
                answered: view.now,
                request: record.len(),
                answer: self.output.len() - before,
            };
            if notebook.wants(&answered) {
                notebook.note(answered, named_path(op, record));
            }
        }
    }

    /// Closes the connection if the client watches too many long paths after a request of `len` bytes.
    /// Returns whether that is so.
    pub(super) fn limit_long_paths<W: Watches>(&mut self, len: usize, view: View<'_, W>) -> bool {
        // Each malformed byte of a path becomes three.
        if len <= LONG_PATH / 3 {
            return false;
        }
        let watcher = WatcherId(self.id.0);
        let long = view.watches.with(|table| table.long_paths(watcher));
        if long > MAX_LONG_PATHS {
            self.close(CloseReason::LongWatches);
        }
        long > MAX_LONG_PATHS
    }

    /// Completes the oldest request that was submitted to the node. Sends the reply with the record
    /// that `record` writes, then answers the reads that waited behind it, from the state that it
    /// left. Deferred reads and those without room go on waiting, unless a submitted write
    /// follows them. `ConnectionLoss` ends the connection, except for a sync with no read behind it.
    pub fn complete<W: Watches>(
        &mut self,
        code: ErrorCode,
        record: impl FnOnce(&mut Vec<u8>),
        view: View<'_, W>,
    ) {
        if self.has_waiting_reads() {
            let mut bytes = Vec::new();
            if code == ErrorCode::Ok {
                record(&mut bytes);
            }
            return self.unanswered.overtake(code, bytes);
        }
        // Only a closing connection forgets its requests.
        if let Some(request) = self.unanswered.pop_submitted() {
            self.conclude(request, code, record, view);
            self.answer_behind(view);
        }
    }

    /// Sends the reply to a completed request, which has no other one before it.
    #[inline]
    fn conclude<W: Watches>(
        &mut self,
        request: Submitted,
        code: ErrorCode,
        record: impl FnOnce(&mut Vec<u8>),
        view: View<'_, W>,
    ) {
        if request.confirms {
            return self.confirmed(code, view);
        }
        // Reads behind a failed sync would get an old state, and many clients never look at a sync's result.
        let is_lone_sync = request.op == OpCode::Sync && !self.unanswered.begins_with_read();
        if code == ErrorCode::ConnectionLoss && !is_lone_sync {
            return self.close(CloseReason::RequestLost);
        }
        let zxid = view.tree.last_zxid();
        let header = ReplyHeader {
            xid: request.xid,
            zxid,
            err: code.wire(),
        };
        let Submitted { xid, op, .. } = request;
        let (before, mut outcome) = (self.output.len(), code);
        encode_reply(header, self.output.tail(), |out| {
            let start = out.len();
            if code == ErrorCode::Ok {
                record(out);
            }
            if op == OpCode::Multi {
                outcome = failure_of_multi(&out[start..]).unwrap_or(code);
            }
            if let Some(audit) = &mut self.audit {
                audit.answer(op, code, &out[start..]);
            }
        });
        self.count_answer(before);
        self.stats
            .count_reply(op, xid, zxid, request.received, view.now);
        self.note(
            Answered {
                op,
                xid,
                code: outcome,
                zxid,
                received: request.received,
                answered: view.now,
                request: request.len,
                answer: self.output.len() - before,
            },
            request.path,
        );
    }

    /// Answers the reads behind a request that is over.
    fn answer_behind<W: Watches>(&mut self, view: View<'_, W>) {
        let is_long = self.unanswered.expected() >= view.config.output_high_water / DEFERRED_PART;
        if self.defers && is_long && !self.unanswered.is_any_submitted() {
            return;
        }
        self.answer_waiting(view);
        let limit = view
            .config
            .output_limit
            .saturating_add(self.widest_window as usize);
        // These reads cannot wait, or the client's next write would overtake them. No more reads
        // were accepted than had room. They exceed it by much only if others have made the data
        // much longer since. Long data stay in the tree, and the shell counts them once they are outdated.
        while self.unanswered.is_any_write_submitted() && self.unanswered.begins_with_read() {
            let waiting = self.unsent_answers();
            if waiting.saturating_sub(self.output.data_len()) > limit {
                return self.cut_off(waiting);
            }
            self.answer_first(view);
        }
    }

    /// Counts or notes a request that the node has completed. `path`: length of its kept path.
    pub(super) fn note(&mut self, answered: Answered, path: u16) {
        let mut notebook = self.notebook.as_deref_mut();
        let is_wanted = notebook.as_mut().is_some_and(|it| it.wants(&answered));
        let path = self.unanswered.take_path(path, is_wanted);
        if let Some(notebook) = notebook.filter(|_| is_wanted) {
            notebook.note(answered, path.as_deref());
        }
    }
}

/// Whether the record of a getData names the features of a ClickHouse Keeper, maybe below the client's root.
fn asks_for_flags(record: &[u8]) -> bool {
    let without_watch = record.split_last().map_or(record, |(_, rest)| rest);
    let names = |path: &str| without_watch.ends_with(path.as_bytes());
    names(FEATURE_FLAGS) || names(API_VERSION)
}
