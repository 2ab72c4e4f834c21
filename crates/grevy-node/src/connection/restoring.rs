//! A very long setWatches, whose watches the shell may have set in slices before it hands the request in.
//!
//! Transactions are applied between the slices. Their events are kept back until all older missed events are sent, and come before the reply.
//! A client that took the zxid of such an event and lost its connection would otherwise never hear of the rest.

use super::{Connection, OutputBuffer, View, looking_back};
use crate::reads::set_watches;
use crate::watches::Watches;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use grevy_proto::event::EventType;
use grevy_proto::path::above;
use grevy_proto::request::{RequestHeader, SetWatches2};
use grevy_proto::{Decode as _, DecodeError, OpCode, Reader, Zxid};
use grevy_tree::Tree;
use set_watches::LISTS;

/// Bytes of the request from which on a slice ends: about 2,000 short paths. Few in builds with assertions, so
/// that tests meet slices.
const SLICE: usize = if cfg!(debug_assertions) { 32 } else { 32 << 10 };
/// The record of a setWatches or a setWatches2 without paths.
const NO_WATCHES: &[u8] = &[0; size_of::<Zxid>() + LISTS * size_of::<i32>()];

/// The place in a well-formed record up to which the watches are set.
#[derive(Debug)]
pub(super) struct Restoring {
    since: Zxid,
    /// Bytes of the record behind that place.
    rest: usize,
    /// Number of paths behind that place in each list.
    left: [usize; LISTS],
    /// Number of lists whose own length lies before that place.
    begun: usize,
    /// Frames of the events that have come since the first slice, and of missed ones that are newer than those.
    pub held: OutputBuffer,
}

impl Restoring {
    /// Returns the place before the first path; `None` for a malformed record.
    fn begin(op: OpCode, mut reader: Reader<'_>) -> Option<Self> {
        let rest = reader.rest().len().checked_sub(size_of::<Zxid>())?;
        let request = set_watches::decode(op, &mut reader).ok()?;
        Some(Self {
            since: request.standard.relative_zxid,
            rest,
            left: set_watches::lists(&request).map(<[_]>::len),
            begun: 0,
            held: OutputBuffer::default(),
        })
    }

    /// Decodes the next paths, until these have `most` bytes.
    fn next<'r>(&mut self, record: &'r [u8], most: usize) -> Result<SetWatches2<'r>, DecodeError> {
        let mut reader = Reader::new(&record[record.len().saturating_sub(self.rest)..]);
        let (mut lists, end) = (<[Vec<_>; LISTS]>::default(), self.rest.saturating_sub(most));
        while reader.rest().len() > end
            && let Some(list) = self.left.iter().position(|left| *left > 0)
        {
            for _ in core::mem::replace(&mut self.begun, list + 1)..=list {
                reader.vector_len()?;
            }
            lists[list].push(Cow::decode(&mut reader)?);
            self.left[list] -= 1;
        }
        self.rest = reader.rest().len();
        Ok(set_watches::of_lists(self.since, lists))
    }
}

impl Connection {
    /// Sets a slice of the watches if the frame is a very long setWatches, and sends the events that these have missed.
    /// Returns whether it has done so. The same frame must then come next, here or in [`Connection::handle_frame`].
    pub fn restore_watches_ahead<W: Watches>(&mut self, frame: &[u8], view: View<'_, W>) -> bool {
        let mut reader = Reader::new(frame);
        let op = RequestHeader::decode(&mut reader).map(|it| OpCode::from_wire(it.op));
        let Ok(Some(op @ (OpCode::SetWatches | OpCode::SetWatches2))) = op else {
            return false;
        };
        let record = reader.rest();
        let may_answer = self.session().is_some()
            && self.unanswered.is_empty()
            && !view.tree.is_half_applied()
            && self.is_authenticated(&view.config.auth);
        if !may_answer || record.len() <= SLICE {
            return false;
        }
        // The search for missed events needs one zxid at which all watches were set.
        let looks_back =
            || op == OpCode::SetWatches2 && looking_back::parse(record, view.config).is_some();
        if self.restoring.is_none() && !looks_back() {
            self.restoring = Restoring::begin(op, reader).map(Box::new);
        }
        let is_unfinished = |it: &Restoring| it.rest > SLICE && it.left != [0; LISTS];
        self.restoring.as_deref().is_some_and(is_unfinished) && self.restore(record, SLICE, view)
    }

    /// Sets the rest of a request's watches if some were set ahead. Returns the record that is left to answer.
    #[cold]
    pub(super) fn finish_restoring<'r, W: Watches>(
        &mut self,
        reader: Reader<'r>,
        view: View<'_, W>,
    ) -> Reader<'r> {
        let is_done = self.restore(reader.rest(), usize::MAX, view);
        if let Some(Restoring { held, .. }) = self.restoring.take().map(|it| *it) {
            self.events = self.events.min(self.output.len()) + held.len();
            self.answers.add_events(held.len());
            self.output.append(held);
        }
        match is_done {
            true => Reader::new(NO_WATCHES),
            false => reader,
        }
    }

    /// Sets the watches in the next `most` bytes. Returns `false` if this record has not been begun.
    fn restore<W: Watches>(&mut self, record: &[u8], most: usize, view: View<'_, W>) -> bool {
        let Some(Ok(request)) = self.restoring.as_mut().map(|it| it.next(record, most)) else {
            return false;
        };
        let (before, ids) = (self.output.len(), self.ids.clone());
        set_watches::restore(self.id, &ids, &request, view, &mut |kind, path| {
            let held = self.restoring.as_mut().map(|it| &mut it.held);
            let is_newer = || latest_cause(kind, path, view.tree) > self.told;
            let out = held.filter(|held| !held.is_empty() && is_newer());
            let out = out.unwrap_or(&mut self.output).tail();
            set_watches::append_missed(Zxid(-1), kind, path, out, &mut self.stats);
        });
        self.count_answer(before);
        true
    }
}

/// Returns the last transaction that can have caused a missed event.
fn latest_cause(kind: EventType, path: &str, tree: &Tree) -> Zxid {
    let stat = |path| tree.get(path).map(|znode| znode.persisted());
    let zxid = match kind {
        EventType::NodeCreated => stat(path).map(|it| it.czxid),
        EventType::NodeDataChanged => stat(path).map(|it| it.mzxid),
        EventType::NodeChildrenChanged => stat(path).map(|it| it.pzxid),
        _ => stat(above(path)).map(|it| it.pzxid),
    };
    zxid.unwrap_or(tree.last_zxid())
}
