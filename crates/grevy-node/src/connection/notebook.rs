//! Notes about answered requests, for the shell's statistics.
//!
//! Writing a note takes longer than answering a small request. A connection therefore only counts its
//! work, and notes a request when the count reaches a limit that the shell has set. Slow and large
//! requests are always noted.

use crate::request::named_path;
use crate::time::Time;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, Xid, Zxid};

/// Longest part of a path that a note has, in bytes.
pub const LONGEST_PATH: usize = 256;
/// Work for a request without any data, in bytes of data that take as long.
const REQUEST: u64 = 256;

/// An answered request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answered {
    /// The operation.
    pub op: OpCode,
    /// The client's number for the request.
    pub xid: Xid,
    /// The result. For a multi, that of the part that has failed.
    pub code: ErrorCode,
    /// The zxid of the state in the answer. For a write, this is its own.
    pub zxid: Zxid,
    /// When the request came.
    pub received: Time,
    /// When the answer was made.
    pub answered: Time,
    /// Length of the request, in bytes.
    pub request: usize,
    /// Length of the answer, in bytes.
    pub answer: usize,
}

impl Answered {
    /// Time from the request to the answer, in µs.
    pub fn micros(&self) -> u64 {
        self.answered.0.saturating_sub(self.received.0)
    }

    /// A rough measure of the server's work: the length of the data, and the time.
    pub fn work(&self) -> u64 {
        REQUEST + (self.request + self.answer) as u64 + self.micros()
    }
}

/// A note about an answered request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The request.
    pub answered: Answered,
    /// The path that it names, or that its first part names; at most [`LONGEST_PATH`] bytes of it.
    pub path: Option<String>,
}

impl Note {
    /// Makes a note about a read, given as a whole frame. `None` if the frame is not a request.
    pub fn of_frame(frame: &[u8], received: Time, answered: Time, zxid: Zxid) -> Option<Self> {
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader).ok()?;
        let op = OpCode::from_wire(header.op)?;
        Some(Self {
            answered: Answered {
                op,
                xid: header.xid,
                code: ErrorCode::Ok,
                zxid,
                received,
                answered,
                request: frame.len(),
                answer: 0,
            },
            path: text(named_path(op, reader.rest())),
        })
    }
}

/// The notes of one thread, and the requests that belong into them.
#[derive(Debug, Default)]
pub struct Notebook {
    /// Work until the next request is noted.
    pub left: u64,
    /// Requests that took this long are noted, in µs.
    pub slow: u64,
    /// Requests and answers of this length are noted, in bytes.
    pub large: usize,
    /// A number for the shell's own use.
    pub mark: u32,
    /// The notes. The work for these requests is not subtracted from `left`.
    pub notes: Vec<Note>,
}

impl Notebook {
    /// Counts a request. Returns whether it has to be noted instead.
    pub(super) fn wants(&mut self, answered: &Answered) -> bool {
        let work = answered.work();
        let is_large = answered.request.max(answered.answer) >= self.large;
        if work >= self.left || answered.micros() >= self.slow || is_large {
            return true;
        }
        self.left -= work;
        false
    }

    pub(super) fn note(&mut self, answered: Answered, path: Option<&[u8]>) {
        let path = text(path);
        self.notes.push(Note { answered, path });
    }
}

/// Decodes the first part of a path.
fn text(path: Option<&[u8]>) -> Option<String> {
    let path = path?;
    let path = &path[..path.len().min(LONGEST_PATH)];
    Some(String::from_utf8_lossy(path).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(request: usize, micros: u64) -> Answered {
        Answered {
            op: OpCode::GetData,
            xid: Xid(1),
            code: ErrorCode::Ok,
            zxid: Zxid(1),
            received: Time(1000),
            answered: Time(1000 + micros),
            request,
            answer: 0,
        }
    }

    #[test]
    fn ordinary_requests_are_counted_until_the_next_is_due() {
        let mut notebook = Notebook {
            left: 1000,
            slow: 500,
            large: 5000,
            ..Notebook::default()
        };
        let wanted = [(100, 0), (100, 500), (100, 0), (5000, 0), (100, 0)]
            .map(|(request, micros)| notebook.wants(&answered(request, micros)));
        assert_eq!(wanted, [false, true, false, true, true]);
        assert_eq!(notebook.left, 1000 - 2 * 356);
    }
}
