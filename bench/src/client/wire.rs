//! The parts of ZooKeeper's client protocol that the load needs. Requests are encoded directly into
//! a connection's buffer.
//!
//! Does not use `grevy-proto` on purpose: a measuring tool must not depend on the code that it
//! measures.

use std::fmt;

/// Operation codes of requests (ZooKeeper's `ZooDefs.OpCode`).
pub mod op {
    pub const CREATE: i32 = 1;
    pub const DELETE: i32 = 2;
    pub const EXISTS: i32 = 3;
    pub const GET_DATA: i32 = 4;
    pub const SET_DATA: i32 = 5;
    pub const GET_ACL: i32 = 6;
    pub const SET_ACL: i32 = 7;
    pub const GET_CHILDREN: i32 = 8;
    pub const SYNC: i32 = 9;
    pub const PING: i32 = 11;
    pub const GET_CHILDREN2: i32 = 12;
    pub const CHECK: i32 = 13;
    pub const MULTI: i32 = 14;
    pub const CREATE2: i32 = 15;
    pub const CHECK_WATCHES: i32 = 17;
    pub const REMOVE_WATCHES: i32 = 18;
    pub const CREATE_CONTAINER: i32 = 19;
    pub const CREATE_TTL: i32 = 21;
    pub const MULTI_READ: i32 = 22;
    pub const AUTH: i32 = 100;
    pub const SET_WATCHES: i32 = 101;
    pub const GET_EPHEMERALS: i32 = 103;
    pub const COUNT_CHILDREN: i32 = 104;
    pub const SET_WATCHES_2: i32 = 105;
    pub const ADD_WATCH: i32 = 106;
    pub const WHO_AM_I: i32 = 107;
    pub const CLOSE: i32 = -11;

    // Operations of ClickHouse Keeper.
    pub const FILTERED_LIST: i32 = 500;
    pub const CHECK_NOT_EXISTS: i32 = 501;
    pub const CREATE_IF_NOT_EXISTS: i32 = 502;
    pub const REMOVE_RECURSIVE: i32 = 503;
    pub const CHECK_STAT: i32 = 504;
    pub const TRY_REMOVE: i32 = 505;
    pub const LIST_WITH_STAT_AND_DATA: i32 = 506;
    pub const LIST_RECURSIVE: i32 = 507;
}

/// The xid of a watch event.
pub const XID_EVENT: i32 = -1;
/// The xid of a ping and of its answer.
pub const XID_PING: i32 = -2;
/// `NONODE`.
pub const ERR_NO_NODE: i32 = -101;
/// `NODEEXISTS`.
pub const ERR_NODE_EXISTS: i32 = -110;

/// Longest frame accepted from a server, in bytes.
const MAX_FRAME: usize = 128 << 20;
/// Bytes of a reply's header: xid, zxid, error.
pub const REPLY_HEADER: usize = 16;

/// Bytes from a server that violate the protocol.
#[derive(Debug)]
pub enum WireError {
    /// The length of a frame is not between 0 and 8 MiB.
    FrameLength(i32),
    /// A frame is too short for its content.
    Short { what: &'static str, bytes: usize },
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WireError::FrameLength(length) => {
                write!(f, "the server sent an invalid frame length: {length} bytes")
            }
            WireError::Short { what, bytes } => write!(f, "{bytes} bytes are too few for {what}"),
        }
    }
}

impl std::error::Error for WireError {}

/// A reply, or a watch event, with its body still encoded.
pub struct Reply<'a> {
    pub xid: i32,
    pub zxid: i64,
    pub err: i32,
    pub body: &'a [u8],
}

impl<'a> Reply<'a> {
    /// Splits a frame (without its length prefix) into header and body.
    #[inline]
    pub fn decode(frame: &'a [u8]) -> Result<Reply<'a>, WireError> {
        let short = WireError::Short {
            what: "a reply",
            bytes: frame.len(),
        };
        match (
            i32_at(frame, 0),
            frame.get(4..).and_then(<[u8]>::first_chunk),
            i32_at(frame, 12),
            frame.get(REPLY_HEADER..),
        ) {
            (Some(xid), Some(zxid), Some(err), Some(body)) => Ok(Reply {
                xid,
                zxid: i64::from_be_bytes(*zxid),
                err,
                body,
            }),
            _ => Err(short),
        }
    }
}

/// Returns the first complete frame in `bytes` without its length prefix, or `None` if bytes are
/// missing.
#[inline]
pub fn next_frame(bytes: &[u8]) -> Result<Option<&[u8]>, WireError> {
    let Some(length) = i32_at(bytes, 0) else {
        return Ok(None);
    };
    Ok(bytes.get(4..4 + frame_length(length)?))
}

/// Checks the length that a frame claims to have.
#[inline]
pub fn frame_length(claimed: i32) -> Result<usize, WireError> {
    let length = usize::try_from(claimed).ok();
    let length = length.filter(|length| *length <= MAX_FRAME);
    length.ok_or(WireError::FrameLength(claimed))
}

/// Returns the session timeout in a connect response, in milliseconds. 0 or less means that the
/// session was refused.
pub fn granted_timeout(frame: &[u8]) -> Result<i32, WireError> {
    i32_at(frame, 4).ok_or(WireError::Short {
        what: "a connect response",
        bytes: frame.len(),
    })
}

/// The id and the password of a session, as in a connect request and its response.
#[derive(Clone, Copy)]
pub struct Session([u8; 28]);

impl Session {
    /// Asks for a new session.
    pub const NEW: Self = {
        let mut bytes = [0; 28];
        // The length of the password.
        bytes[11] = 16;
        Self(bytes)
    };

    /// Returns the session in a connect response.
    pub fn granted(frame: &[u8]) -> Option<Self> {
        frame.get(8..)?.first_chunk().copied().map(Self)
    }
}

/// Opens or resumes a session. `timeout` is in milliseconds.
pub fn connect(out: &mut Vec<u8>, timeout: i32, session: Session) {
    frame(out, |out| {
        out.extend_from_slice(&0i32.to_be_bytes());
        out.extend_from_slice(&0i64.to_be_bytes());
        out.extend_from_slice(&timeout.to_be_bytes());
        out.extend_from_slice(&session.0);
        out.push(0);
    });
}

#[inline]
pub fn get(out: &mut Vec<u8>, xid: i32, path: &[u8], watch: bool) {
    frame(out, |out| {
        header(out, xid, op::GET_DATA);
        buffer(out, path);
        out.push(watch.into());
    });
}

/// Sets data of any version.
#[inline]
pub fn set(out: &mut Vec<u8>, xid: i32, path: &[u8], data: &[u8]) {
    frame(out, |out| {
        header(out, xid, op::SET_DATA);
        set_record(out, path, data);
    });
}

/// Begins a multi, to be ended with [`end_multi`]. Returns its start in `out`.
#[inline]
pub fn begin_multi(out: &mut Vec<u8>, xid: i32) -> usize {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    header(out, xid, op::MULTI);
    start
}

/// Adds a write of data of any version to a multi.
#[inline]
pub fn set_in_multi(out: &mut Vec<u8>, path: &[u8], data: &[u8]) {
    multi_header(out, op::SET_DATA, false);
    set_record(out, path, data);
}

/// Ends the multi that starts at `start`.
#[inline]
pub fn end_multi(out: &mut Vec<u8>, start: usize) {
    multi_header(out, -1, true);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// Creates a persistent znode that is open to everybody.
#[inline]
pub fn create(out: &mut Vec<u8>, xid: i32, path: &[u8], data: &[u8]) {
    frame(out, |out| {
        header(out, xid, op::CREATE);
        create_record(out, path, data, false);
    });
}

/// The body of a request to create a znode that is open to everybody.
#[inline]
pub fn create_record(out: &mut Vec<u8>, path: &[u8], data: &[u8], is_ephemeral: bool) {
    const ALL_PERMISSIONS: i32 = 31;
    buffer(out, path);
    buffer(out, data);
    out.extend_from_slice(&1i32.to_be_bytes());
    out.extend_from_slice(&ALL_PERMISSIONS.to_be_bytes());
    buffer(out, b"world");
    buffer(out, b"anyone");
    out.extend_from_slice(&i32::from(is_ephemeral).to_be_bytes());
}

/// Sets a recursive watch on the root, and asks what it has missed since a transaction.
pub fn question(out: &mut Vec<u8>, xid: i32, since: i64) {
    frame(out, |out| {
        header(out, xid, op::SET_WATCHES_2);
        out.extend_from_slice(&since.to_be_bytes());
        // No watches that fire once, and no persistent ones for a single znode.
        out.extend_from_slice(&[0; 16]);
        out.extend_from_slice(&1i32.to_be_bytes());
        buffer(out, b"/");
        out.extend_from_slice(b"missed?1");
    });
}

pub fn ping(out: &mut Vec<u8>) {
    frame(out, |out| header(out, XID_PING, op::PING));
}

pub fn close(out: &mut Vec<u8>, xid: i32) {
    frame(out, |out| header(out, xid, op::CLOSE));
}

/// Appends a frame: a length prefix and the bytes that `fill` writes.
#[inline]
pub fn frame(out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    fill(out);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

pub fn int(out: &mut Vec<u8>, value: i32) {
    out.extend_from_slice(&value.to_be_bytes());
}

#[inline]
pub fn buffer(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

#[inline]
pub fn i32_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes
        .get(at..)?
        .first_chunk()
        .map(|chunk| i32::from_be_bytes(*chunk))
}

/// The body of a request to set data of any version.
#[inline]
pub fn set_record(out: &mut Vec<u8>, path: &[u8], data: &[u8]) {
    buffer(out, path);
    buffer(out, data);
    out.extend_from_slice(&(-1i32).to_be_bytes());
}

/// The header before each part of a multi, and at its end.
#[inline]
pub fn multi_header(out: &mut Vec<u8>, op: i32, done: bool) {
    out.extend_from_slice(&op.to_be_bytes());
    out.push(done.into());
    out.extend_from_slice(&(-1i32).to_be_bytes());
}

/// The header of a request.
#[inline]
pub fn header(out: &mut Vec<u8>, xid: i32, op: i32) {
    out.extend_from_slice(&xid.to_be_bytes());
    out.extend_from_slice(&op.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_frames_are_not_returned() {
        let mut bytes = Vec::new();
        ping(&mut bytes);
        get(&mut bytes, 7, b"/a", true);
        for end in 0..12 {
            assert!(
                next_frame(&bytes[..end]).unwrap().is_none(),
                "{end} bytes hold no frame"
            );
        }
        assert_eq!(
            next_frame(&bytes).unwrap(),
            Some(&[255, 255, 255, 254, 0, 0, 0, 11][..])
        );
        let second = [0, 0, 0, 7, 0, 0, 0, 4, 0, 0, 0, 2, b'/', b'a', 1];
        assert_eq!(next_frame(&bytes[12..]).unwrap(), Some(&second[..]));
    }

    #[test]
    fn absurd_lengths_are_refused() {
        for length in [-1, i32::MIN, (MAX_FRAME + 1) as i32, i32::MAX] {
            assert!(next_frame(&length.to_be_bytes()).is_err(), "{length}");
        }
    }

    #[test]
    fn short_answers_are_errors() {
        assert!(Reply::decode(&[0; 15]).is_err());
        assert!(Reply::decode(&[0; 16]).is_ok());
        assert!(granted_timeout(&[0; 7]).is_err());
    }
}
