//! Unanswered requests of a connection, in the order in which they came.

use super::dialect;
use super::notebook::LONGEST_PATH;
use super::own_writes::OwnWrites;
use crate::read_ahead::ReadAhead;
use crate::time::Time;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use grevy_proto::{ErrorCode, OpCode, Xid};
use grevy_tree::Tree;

/// Most requests for which an idle connection keeps room.
const IDLE_ROOM: usize = 32;
/// Bytes of answered frames that may be kept in any case.
const SLACK: usize = 4096;

/// A request that the node will complete.
#[derive(Debug)]
pub(super) struct Submitted {
    pub(super) xid: Xid,
    pub(super) op: OpCode,
    pub(super) received: Time,
    /// Length of its frame, in bytes.
    pub(super) len: usize,
    /// Bytes of its frame and of the client's identities, which other servers get with it.
    pub(super) bytes: usize,
    /// Its [weight](crate::effort::weight).
    pub(super) weight: usize,
    /// Most bytes that it adds to lists of znodes.
    pub(super) names: u32,
    /// Length of its path among the kept ones, in bytes.
    pub(super) path: u16,
    /// More about it, if it is in the dialect of ClickHouse Keeper.
    pub(super) dialect: Option<Box<dialect::Request>>,
    /// Whether it only holds up the reads behind it, and gets no reply. Mostly it has the leader confirmed.
    pub(super) confirms: bool,
}

/// A read that waits for the requests before it, or for room in the output.
#[derive(Debug)]
pub(super) struct WaitingRead {
    /// The whole request.
    pub(super) frame: Box<[u8]>,
    pub(super) received: Time,
}

/// A sync or a confirmation that the node has completed while reads before it waited for room.
#[derive(Debug)]
pub(super) struct Overtaking {
    pub(super) request: Submitted,
    pub(super) code: ErrorCode,
    /// The record of its reply.
    pub(super) record: Vec<u8>,
}

#[derive(Debug)]
enum Request {
    Submitted(Submitted),
    Overtaking(Box<Overtaking>),
    /// A [`WaitingRead`] whose frame is among the kept ones.
    Read {
        len: usize,
        received: Time,
        expected: usize,
    },
}

/// The unanswered requests.
#[derive(Debug, Default)]
pub(super) struct Unanswered {
    requests: VecDeque<Request>,
    /// How many of them the node has.
    submitted: usize,
    /// How many of those get no reply.
    confirmations: usize,
    /// How many of those are syncs or confirmations, which change nothing.
    syncs: usize,
    /// When the newest request that the node has came, if that has the leader confirmed.
    confirms_from: Option<Time>,
    /// Bytes of their frames, and of the identities that other servers get with them.
    bytes: usize,
    /// Bytes of those that the node has, and of the identities.
    submitted_bytes: usize,
    /// Memory of the [`Overtaking`] ones, in bytes.
    overtaking_bytes: usize,
    /// Weight of those that the node has.
    weight: usize,
    /// Most bytes that those add to lists of znodes.
    names: usize,
    /// Bytes of the reads among them, and expected bytes of their answers.
    expected: usize,
    /// The part of these bytes that came behind the last submitted request.
    expected_behind_last: usize,
    /// The writes since the queue was last empty.
    pub(super) writes: OwnWrites,
    /// Paths of the requests that the node has, one after the other: its answers do not name them.
    paths: VecDeque<u8>,
    /// Frames of the reads, one after the other. Blocks of their own would mostly be freed by another thread, which is slow.
    frames: Vec<u8>,
    /// Bytes at the start of these that are answered.
    answered: usize,
    ahead: ReadAhead,
}

impl Unanswered {
    /// Number of requests, without the confirmations that the node has.
    pub(super) fn len(&self) -> usize {
        self.requests.len() - self.confirmations
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Like [`Unanswered::bytes`], with the entries of the requests and all spare room. An entry is longer than most reads.
    pub(super) fn memory(&self) -> usize {
        let entries = self.requests.capacity() * size_of::<Request>();
        let kept = self.frames.capacity() + self.paths.capacity() + self.overtaking_bytes;
        entries + self.submitted_bytes + kept
    }

    /// Bytes of the requests that the node has, and of the identities that other servers get with them.
    pub(super) fn submitted_bytes(&self) -> usize {
        self.submitted_bytes
    }

    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    /// Returns the most bytes that the names of znodes under way add to the answer of such a read.
    pub(super) fn names_in(&self, op: OpCode) -> usize {
        match op {
            OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::GetEphemerals
            | OpCode::MultiRead
            | OpCode::FilteredList
            | OpCode::ListWithStatAndData
            | OpCode::ListRecursive => self.names,
            _ => 0,
        }
    }

    pub(super) fn expected(&self) -> usize {
        self.expected
    }

    pub(super) fn expected_behind_last(&self) -> usize {
        self.expected_behind_last
    }

    /// Number of those that the node has and that get a reply.
    pub(super) fn submitted(&self) -> usize {
        self.submitted - self.confirmations
    }

    /// Whether the node has any of them.
    pub(super) fn is_any_submitted(&self) -> bool {
        self.submitted > 0
    }

    /// Whether the node has any that may change the answers to the reads before it.
    pub(super) fn is_any_write_submitted(&self) -> bool {
        self.submitted > self.syncs
    }

    /// Whether the oldest request is a read, which waits only for room in the output or for its connection's turn.
    pub(super) fn begins_with_read(&self) -> bool {
        matches!(self.requests.front(), Some(Request::Read { .. }))
    }

    /// The time at which the oldest request came, if that is a write.
    #[inline]
    pub(super) fn first_write(&self) -> Option<Time> {
        match self.requests.front()? {
            Request::Submitted(request) if request.op.is_change() => Some(request.received),
            _ => None,
        }
    }

    /// Whether the leader is being confirmed for reads that come at `now`, behind all others.
    pub(super) fn confirms(&self, now: Time) -> bool {
        self.confirms_from == Some(now)
    }

    #[inline]
    pub(super) fn submit(&mut self, request: Submitted) {
        self.submitted += 1;
        self.expected_behind_last = 0;
        self.confirmations += usize::from(request.confirms);
        self.syncs += usize::from(request.op == OpCode::Sync);
        self.confirms_from = request.confirms.then_some(request.received);
        self.bytes += request.bytes;
        self.submitted_bytes += request.bytes;
        self.weight += request.weight;
        self.names += request.names as usize;
        self.requests.push_back(Request::Submitted(request));
    }

    /// Like [`Unanswered::submit`], for a request without a reply that does not have the leader confirmed.
    pub(super) fn submit_unconfirming(&mut self, request: Submitted) {
        self.submit(request);
        self.confirms_from = None;
    }

    /// Takes what is noted about the oldest request, if that is a write in the dialect.
    pub(super) fn take_dialect(&mut self) -> Option<Box<dialect::Request>> {
        match self.requests.front_mut() {
            Some(Request::Submitted(request)) => request.dialect.take(),
            _ => None,
        }
    }

    /// Keeps the first part of a path for the next request that is submitted. Returns its length.
    pub(super) fn keep_path(&mut self, path: Option<&[u8]>) -> u16 {
        let path = path.unwrap_or_default();
        let path = &path[..path.len().min(LONGEST_PATH)];
        self.paths.extend(path);
        path.len() as u16
    }

    /// Removes the path of the oldest submitted request, and returns it if `is_wanted`.
    pub(super) fn take_path(&mut self, len: u16, is_wanted: bool) -> Option<Vec<u8>> {
        let path = self.paths.drain(..usize::from(len));
        let path = (is_wanted && len > 0).then(|| path.collect());
        if self.paths.is_empty() {
            // An idle connection holds no memory for paths.
            self.paths = VecDeque::new();
        }
        path
    }

    /// Adds a read whose answer will take about `expected` bytes.
    #[inline]
    pub(super) fn wait(&mut self, frame: &[u8], received: Time, expected: usize) {
        self.bytes += frame.len();
        self.expected += frame.len() + expected;
        self.expected_behind_last += frame.len() + expected;
        self.frames.extend_from_slice(frame);
        self.requests.push_back(Request::Read {
            len: frame.len(),
            received,
            expected,
        });
    }

    /// Prepares for the answer to the oldest read.
    #[inline]
    pub(super) fn read_ahead(&mut self, tree: &Tree) {
        let mut rest = &self.frames[self.answered..];
        // The limit bounds the search if few requests are reads.
        let near = self.requests.iter().take(64);
        let frames = near.filter_map(|request| match request {
            Request::Read { len, .. } => rest.split_off(..*len),
            Request::Submitted(_) | Request::Overtaking(_) => None,
        });
        self.ahead.next(tree, frames);
    }

    /// Takes the oldest request, if the node has it.
    #[inline]
    pub(super) fn pop_submitted(&mut self) -> Option<Submitted> {
        let is_submitted = |request: &mut Request| matches!(request, Request::Submitted(_));
        let Request::Submitted(request) = self.requests.pop_front_if(is_submitted)? else {
            return None;
        };
        self.count_out(&request);
        self.note_end();
        Some(request)
    }

    /// Keeps the outcome of the oldest request that the node has, until the reads before it are answered.
    pub(super) fn overtake(&mut self, code: ErrorCode, record: Vec<u8>) {
        let is_submitted = |request: &Request| matches!(request, Request::Submitted(_));
        let Some(at) = self.requests.iter().position(is_submitted) else {
            return;
        };
        if let Some(Request::Submitted(request)) = self.requests.remove(at) {
            debug_assert_eq!(request.op, OpCode::Sync);
            self.count_out(&request);
            self.expected += record.len();
            self.bytes += record.len();
            self.overtaking_bytes += size_of::<Overtaking>() + record.len();
            let overtaking = Overtaking {
                request,
                code,
                record,
            };
            self.requests
                .insert(at, Request::Overtaking(Box::new(overtaking)));
        }
    }

    /// Takes the oldest request, if the node has completed it already.
    #[inline]
    pub(super) fn pop_overtaking(&mut self) -> Option<Box<Overtaking>> {
        let is_overtaking = |request: &mut Request| matches!(request, Request::Overtaking(_));
        let Request::Overtaking(overtaking) = self.requests.pop_front_if(is_overtaking)? else {
            return None;
        };
        let len = overtaking.record.len();
        self.expected -= len;
        self.bytes -= len;
        self.overtaking_bytes -= size_of::<Overtaking>() + len;
        self.note_end();
        Some(overtaking)
    }

    /// Notes that the node no longer has the request.
    #[inline]
    fn count_out(&mut self, request: &Submitted) {
        self.submitted -= 1;
        self.bytes -= request.bytes;
        self.submitted_bytes -= request.bytes;
        self.weight -= request.weight;
        self.names -= request.names as usize;
        self.confirmations -= usize::from(request.confirms);
        self.syncs -= usize::from(request.op == OpCode::Sync);
        if self.submitted == 0 {
            self.confirms_from = None;
        }
    }

    /// Takes the oldest request, if it is a read.
    #[inline]
    pub(super) fn pop_read(&mut self) -> Option<WaitingRead> {
        let Some(&Request::Read {
            len,
            received,
            expected,
        }) = self.requests.front()
        else {
            return None;
        };
        self.requests.pop_front();
        self.bytes -= len;
        self.expected -= len + expected;
        self.note_end();
        let frame = self.take_frame(len);
        Some(WaitingRead { frame, received })
    }

    fn take_frame(&mut self, len: usize) -> Box<[u8]> {
        let frame = self.frames[self.answered..][..len].into();
        self.answered += len;
        let left = self.frames.len() - self.answered;
        if left == 0 || self.answered > left.max(SLACK) {
            // An idle connection holds no memory for frames.
            self.frames = self.frames[self.answered..].to_vec();
            self.answered = 0;
        }
        frame
    }

    #[inline]
    fn note_end(&mut self) {
        if self.requests.is_empty() {
            self.writes = OwnWrites::default();
            if self.requests.capacity() > IDLE_ROOM {
                self.requests = VecDeque::new();
            }
        }
    }
}
