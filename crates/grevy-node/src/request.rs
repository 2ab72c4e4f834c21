//! A client's request, in one type from the socket to the log.

use crate::connection::ClientId;
use alloc::borrow::Cow;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::multi::MultiHeader;
use grevy_proto::quorum::Forwarded;
use grevy_proto::{Decode, Encode, Id, OpCode, Reader, SessionId, Xid};
use grevy_tree::prepare::WriteRequest;

/// A request that has to go through the node: a write, or something that must wait for writes.
#[derive(Debug, Clone)]
pub struct Request<'f> {
    /// The session that asks, or that the node's own request is about.
    pub session: SessionId,
    /// The client's number for the request.
    pub xid: Xid,
    /// The operation.
    pub op: OpCode,
    /// The record behind the header, not decoded yet.
    pub record: Cow<'f, [u8]>,
    /// The client's identities.
    pub ids: Arc<[Id]>,
    /// Whether the request is a connection's own: a quorum confirms the leader, and no reply is sent.
    pub confirms: bool,
}

/// Returns the path that a request names, or that its first part names. `None` if there is none, or if
/// the record is malformed.
pub(crate) fn named_path(op: OpCode, record: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader::new(record);
    match op {
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::Delete
        | OpCode::DeleteContainer
        | OpCode::SetData
        | OpCode::SetAcl
        | OpCode::Check
        | OpCode::Sync
        | OpCode::Exists
        | OpCode::GetData
        | OpCode::GetAcl
        | OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::GetEphemerals
        | OpCode::GetAllChildrenNumber
        | OpCode::FilteredList
        | OpCode::CheckNotExists
        | OpCode::CreateIfNotExists
        | OpCode::RemoveRecursive
        | OpCode::CheckStat
        | OpCode::TryRemove
        | OpCode::ListWithStatAndData
        | OpCode::ListRecursive
        | OpCode::AddWatch
        | OpCode::CheckWatches
        | OpCode::RemoveWatches => {}
        OpCode::Multi | OpCode::MultiRead | OpCode::DialectMulti => {
            MultiHeader::decode(&mut reader).ok()?;
        }
        _ => return None,
    }
    reader.buffer().ok()?
}

/// The party that waits for the outcome of a request at the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asker {
    /// A client of this server.
    Client(ClientId),
    /// A learner, for one of its clients.
    Learner {
        /// Whether the session belongs to this learner.
        has_session: bool,
    },
    /// This server itself.
    Node,
}

impl Asker {
    /// The connection of this server that waits for the transaction of `op`, with that operation.
    pub(crate) fn origin(self, op: OpCode) -> Option<(ClientId, OpCode)> {
        match self {
            Self::Client(client) => Some((client, op)),
            Self::Learner { .. } | Self::Node => None,
        }
    }
}

impl Request<'_> {
    /// Creates a request that no client has sent in this form.
    pub(crate) fn own(session: SessionId, op: OpCode, record: Vec<u8>) -> Self {
        Self {
            session,
            xid: Xid(0),
            op,
            record: record.into(),
            ids: Arc::default(),
            confirms: false,
        }
    }

    /// Creates the request that has the leader confirmed for the read with this number, and for
    /// reads behind it.
    pub(crate) fn confirmation(session: SessionId, xid: Xid, ids: Arc<[Id]>) -> Self {
        Self {
            xid,
            ids,
            confirms: true,
            ..Self::own(session, OpCode::Sync, "/".to_bytes())
        }
    }

    /// Creates the request that opens a session.
    pub(crate) fn open_session(session: SessionId, timeout: Duration) -> Self {
        let timeout = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        Self::own(session, OpCode::CreateSession, timeout.to_bytes())
    }

    /// Returns the path that the request names, or that its first part names.
    pub(crate) fn path(&self) -> Option<&[u8]> {
        named_path(self.op, &self.record)
    }

    /// Returns the request's record with its operation, as the tree takes it.
    pub(crate) fn write(&self) -> WriteRequest<'_> {
        WriteRequest {
            op: self.op,
            record: &self.record,
        }
    }

    /// Returns the form in which a learner sends the request to its leader.
    pub(crate) fn forwarded(&self) -> Forwarded {
        Forwarded {
            session: self.session,
            cxid: self.xid,
            op: self.op.wire(),
            record: (&*self.record).into(),
            ids: self.ids.clone(),
        }
    }

    /// Copies the record, so that the request can outlive its frame.
    pub fn into_owned(mut self) -> Request<'static> {
        let record = core::mem::take(&mut self.record);
        self.with_record(record.into_owned())
    }

    /// Replaces the record.
    pub(crate) fn with_record(self, record: Vec<u8>) -> Request<'static> {
        Request {
            session: self.session,
            xid: self.xid,
            op: self.op,
            record: record.into(),
            ids: self.ids,
            confirms: self.confirms,
        }
    }
}

impl From<Forwarded> for Request<'static> {
    /// Takes an unknown operation as [`OpCode::Error`], which is always refused.
    fn from(forwarded: Forwarded) -> Self {
        Self {
            session: forwarded.session,
            xid: forwarded.cxid,
            op: OpCode::from_wire(forwarded.op).unwrap_or(OpCode::Error),
            record: forwarded.record.into_vec().into(),
            ids: forwarded.ids,
            confirms: false,
        }
    }
}
