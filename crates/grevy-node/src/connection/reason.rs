//! Reasons for closing a connection, and their texts in the log.

use crate::auth::SaslRefusal;
use core::fmt;
use grevy_proto::{SessionId, Zxid};

/// Reason for closing a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloseReason {
    /// The first frame is not a connect request.
    BadConnectRequest(grevy_proto::DecodeError),
    /// ClickHouse is set to a way of numbering requests that only its own Keeper knows.
    WideXids,
    /// A frame is too short for a request header.
    BadHeader(grevy_proto::DecodeError),
    /// The client has seen a newer state than this server has.
    ZxidAhead {
        /// The newest zxid that the client has seen.
        seen: Zxid,
        /// The newest zxid of this server.
        last: Zxid,
    },
    /// The session has ended, or its password was wrong.
    SessionRefused(SessionId),
    /// The client closed its session.
    SessionClosed(SessionId),
    /// The session expired.
    SessionExpired(SessionId),
    /// The session moved to another connection.
    SessionMoved(SessionId),
    /// An auth packet failed.
    AuthFailed,
    /// The client's identities are more or longer than servers can pass on with each write.
    TooManyIds,
    /// The client has unusually many or long identities, and the server's memory for such ones is used up.
    NoRoomForIds,
    /// An exchange of SASL tokens failed.
    SaslFailed(SaslRefusal),
    /// A SASL packet has no token.
    NoSaslToken,
    /// The client must authenticate before it does anything else.
    AuthRequired,
    /// The client expected an ensemble with another name.
    WrongEnsemble,
    /// The operation does not exist.
    UnknownOperation(i32),
    /// The length of a frame is negative or above the limit.
    FrameLength {
        /// The length in its first four bytes.
        len: i32,
        /// The longest that is accepted, in bytes.
        limit: usize,
    },
    /// The client does not read its output, of which so many bytes wait.
    OutputLimit(usize),
    /// The client watches too many long paths.
    LongWatches,
    /// The server has no leader, and the client or its session needs one.
    ReadOnly,
    /// The server does not serve: it has no leader, is stopping, or cannot write to its storage.
    NotServing,
    /// Another server has fewer clients, and nothing was under way here.
    Balanced,
    /// A request was lost with its leader, and nobody knows whether it took effect. No later
    /// request of this connection may take effect.
    RequestLost,
    /// The client has sent nothing for longer than its timeout. Its session may live at another server.
    Silent(SessionId),
}

impl CloseReason {
    /// Whether the session may end, or go on elsewhere, while the client still takes this connection for a sign that all is well.
    pub fn leaves_session_unserved(&self) -> bool {
        matches!(
            self,
            Self::NotServing | Self::SessionExpired(_) | Self::SessionMoved(_) | Self::RequestLost
        )
    }

    /// Whether a login has failed, was not accepted, or is missing.
    pub fn is_refused_login(&self) -> bool {
        matches!(
            self,
            Self::AuthFailed
                | Self::TooManyIds
                | Self::NoRoomForIds
                | Self::AuthRequired
                | Self::SaslFailed(_)
        )
    }
}

impl fmt::Display for CloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadConnectRequest(error) => write!(
                f,
                "the first frame is not a ZooKeeper connect request ({error}); \
                 is something else talking to this port?"
            ),
            Self::WideXids => f.write_str(
                "this ClickHouse has use_xid_64 or pass_opentelemetry_tracing_context on, which only \
                 ClickHouse Keeper understands; turn both off in its <zookeeper> section",
            ),
            Self::BadHeader(error) => write!(f, "a request is too short for its header ({error})"),
            Self::ZxidAhead { seen, last } => write!(
                f,
                "the client has seen zxid {seen} and this server is at {last}; \
                 it must try another server"
            ),
            Self::SessionRefused(session) => write!(
                f,
                "session {session} has expired, or its password does not match"
            ),
            Self::SessionClosed(session) => write!(f, "session {session} was closed"),
            Self::SessionExpired(session) => write!(f, "session {session} expired"),
            Self::SessionMoved(session) => {
                write!(f, "session {session} moved to another connection")
            }
            Self::Silent(session) => write!(
                f,
                "session {session} has been silent here for longer than its timeout; \
                 its client is gone, or has moved to another server"
            ),
            Self::AuthFailed => f.write_str("authentication failed"),
            Self::NoRoomForIds => f.write_str(
                "memory for logins is used up, and this client's logins take more than 4 KiB; \
                 clients must use fewer or shorter names on each connection",
            ),
            Self::TooManyIds => f.write_str(
                "the client has authenticated as more than 256 users, or their names exceed 64 KiB; \
                 it must use fewer or shorter names on one connection",
            ),
            Self::SaslFailed(refusal) => write!(f, "SASL authentication failed: {refusal}"),
            Self::NoSaslToken => f.write_str("a SASL packet has no token"),
            Self::AuthRequired => {
                f.write_str("the client must authenticate with a scheme that this server requires")
            }
            Self::WrongEnsemble => f.write_str("the client expected an ensemble of another name"),
            Self::UnknownOperation(op) => write!(f, "operation {op} does not exist"),
            Self::FrameLength { len, .. } if *len < 0 => {
                write!(f, "Len error {len}: a request cannot be that long")
            }
            // The first words are those of the Java server, which people search for.
            Self::FrameLength { len, limit } => write!(
                f,
                "Len error {len}: a request has that many bytes, and jute.maxbuffer allows {limit}; \
                 if the data is meant to be that large, raise it on all servers and clients"
            ),
            Self::OutputLimit(bytes) => {
                write!(f, "the client does not read: {bytes} bytes wait for it")
            }
            Self::LongWatches => f.write_str(
                "the client watches more than 16 MiB of paths that are longer than 1 KiB each; \
                 it must watch fewer or shorter ones",
            ),
            Self::ReadOnly => {
                f.write_str("this server has no leader and accepts only new read-only sessions")
            }
            Self::NotServing => f.write_str("this server is not serving"),
            Self::Balanced => {
                f.write_str("another server has fewer clients, so this one is to connect anew")
            }
            Self::RequestLost => f.write_str(
                "the leader was lost before it answered; the client must check which of its \
                 requests took effect",
            ),
        }
    }
}
