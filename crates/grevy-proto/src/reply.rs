//! Replies: a header, and for successful requests a record.

use crate::code::ErrorCode;
use crate::ids::{Xid, Zxid};
use crate::jute::{Encode, frame};
use crate::stat::Stat;
use alloc::borrow::Cow;
use alloc::vec::Vec;

fixed_record! {
    /// The header of every reply and notification.
    pub struct ReplyHeader {
        /// The request's xid.
        pub xid: Xid,
        /// The last transaction that the server had applied.
        pub zxid: Zxid,
        /// 0 for success, otherwise an [`ErrorCode`]; then there is no record.
        pub err: i32,
    }
}

impl ReplyHeader {
    /// The header of a successful reply.
    pub fn ok(xid: Xid, zxid: Zxid) -> Self {
        Self { xid, zxid, err: 0 }
    }

    /// The header of a failed reply.
    pub fn error(xid: Xid, zxid: Zxid, code: ErrorCode) -> Self {
        Self {
            xid,
            zxid,
            err: code.wire(),
        }
    }
}

/// Appends a framed reply; `body` writes the record.
pub fn encode_reply(header: ReplyHeader, out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    frame(out, |out| {
        header.encode(out);
        body(out);
    });
}

record! {
    /// Reply to create2, createContainer and createTTL.
    pub struct Create2Response<'a> {
        /// The path; a sequential znode's has its number at the end.
        pub path: Cow<'a, str>,
        /// The new znode's metadata.
        pub stat: Stat,
    }
}

record! {
    /// Reply to getData, and to reconfig.
    pub struct GetDataResponse<'a> {
        /// The data; `None` is null, which differs from empty.
        pub data: Option<&'a [u8]>,
        /// The metadata.
        pub stat: Stat,
    }
}
