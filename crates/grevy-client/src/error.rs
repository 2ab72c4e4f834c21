//! Errors of operations.

use crate::machine::{Failure, SessionState};
use grevy_proto::path::PathError;
use grevy_proto::{DecodeError, ErrorCode, OpCode};
use std::fmt;
use std::sync::Arc;

/// Bytes of a value from which on a lost write is given up, each with the number of attempts. Only the first length is near
/// the usual limit of servers. Each attempt beyond a limit costs all users of the client their connection.
const LONG_VALUES: [(usize, u32); 2] = [(1_000_000, 3), (64 << 10, 20)];

/// Reason why an operation has no result.
///
/// Three kinds of errors need different reactions:
///
/// - [`ConnectionLoss`](Self::ConnectionLoss): nothing was changed, and trying again is safe;
/// - [`OutcomeUnknown`](Self::OutcomeUnknown): a write may have taken effect, so check before
///   trying again;
/// - [`SessionExpired`](Self::SessionExpired): ephemeral znodes are gone, and locks with them.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_client::{CreateOptions, Error, ErrorCode};
///
/// match client.create("/a", b"", &CreateOptions::persistent()).await {
///     Ok(created) => println!("created {}", created.path),
///     Err(error) if error.is(ErrorCode::NodeExists) => println!("/a exists already"),
///     Err(error) if error.is_safe_to_retry() => println!("nothing was changed, try again: {error}"),
///     Err(Error::OutcomeUnknown { .. }) => println!("check whether /a exists"),
///     Err(error) if error.ends_session() => println!("connect again: {error}"),
///     Err(error) => println!("{error}"),
/// }
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// No server could be reached, or the connection or the server's leader was lost before the answer to a read.
    /// Nothing was changed. Try again when the session is [connected](crate::Client::connected).
    ConnectionLoss {
        /// Operation that failed.
        operation: Operation,
        /// Servers that were tried, and what happened there.
        reason: Arc<str>,
    },
    /// The connection or the server's leader was lost before the answer to a write, which may have taken effect
    /// or not. Read the znode before trying again.
    OutcomeUnknown {
        /// Operation that failed.
        operation: Operation,
        /// Servers that were tried, and what happened there.
        reason: Arc<str>,
    },
    /// The servers have ended the session: none heard from it for its timeout, or it was closed
    /// through another connection. Connect again.
    SessionExpired {
        /// Operation that failed.
        operation: Operation,
    },
    /// A server refused an identity, which ended the session. Check the credentials.
    AuthFailed {
        /// Operation that failed.
        operation: Operation,
    },
    /// This client closed the session.
    Closed {
        /// Operation that failed.
        operation: Operation,
    },
    /// The server refused the operation. Nothing was changed.
    Server {
        /// Operation that failed.
        operation: Operation,
        /// Error code of the server.
        code: ErrorCode,
    },
    /// The server refused the operation with a code that this version of the client does not know.
    UnknownCode {
        /// Operation that failed.
        operation: Operation,
        /// Error code of the server.
        code: i32,
    },
    /// An operation of a transaction failed, and none took effect.
    Transaction {
        /// Index of the operation that failed, from 0.
        index: usize,
        /// Error code of the server.
        code: ErrorCode,
    },
    /// The path is malformed. Nothing was sent.
    BadPath {
        /// The path.
        path: String,
        /// Problem with the path.
        reason: PathError,
    },
    /// The server's answer cannot be read. A write has taken effect.
    BadReply {
        /// Operation that failed.
        operation: Operation,
        /// Problem with the answer.
        reason: DecodeError,
    },
    /// Each attempt to write a long value has ended the connection. Servers do this to requests beyond
    /// their `jute.maxbuffer`. Nothing was changed.
    TooLong {
        /// Operation that failed.
        operation: Operation,
        /// Length of the value.
        bytes: usize,
    },
}

/// An operation: the kind of request, and the path of its znode.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_client::{Error, OpCode, Operation};
///
/// let missing = client.get_data("/missing").await;
/// let Err(Error::Server { operation, .. }) = missing else { panic!("it is missing") };
/// assert_eq!(operation, Operation::new(OpCode::GetData, "/missing"));
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// Kind of the request.
    pub op: OpCode,
    /// Path of the znode, as the caller named it; empty for requests without a znode.
    pub path: String,
}

impl Operation {
    /// Describes an operation on a znode.
    pub fn new(op: OpCode, path: &str) -> Self {
        Self {
            op,
            path: path.to_owned(),
        }
    }
}

impl Error {
    /// Returns the server's error code, if the server refused the operation.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server { code, .. } | Self::Transaction { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Whether the server answered with `code`.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }

    /// Whether the session is over, so that no further operation can succeed.
    pub fn ends_session(&self) -> bool {
        matches!(
            self,
            Self::SessionExpired { .. } | Self::AuthFailed { .. } | Self::Closed { .. }
        )
    }

    /// Whether nothing was changed, so that the same operation may be tried again.
    pub fn is_safe_to_retry(&self) -> bool {
        matches!(self, Self::ConnectionLoss { .. }) || self.is(ErrorCode::ThrottledOp)
    }

    /// Decides whether to repeat a write of so many `bytes`. All its `attempts` were lost, the last one with
    /// this error, and none has taken effect.
    ///
    /// # Errors
    ///
    /// [`TooLong`](Self::TooLong) after three attempts with 1 MB or more, or twenty with 64 KiB.
    ///
    /// ```
    /// use grevy_client::{Error, OpCode, Operation};
    ///
    /// let operation = Operation::new(OpCode::SetData, "/a");
    /// let lost = Error::OutcomeUnknown { operation, reason: "the connection ended".into() };
    /// assert!(lost.may_repeat_write(100_000, 3).is_ok());
    /// assert!(matches!(lost.may_repeat_write(2 << 20, 3), Err(Error::TooLong { .. })));
    /// ```
    pub fn may_repeat_write(&self, bytes: usize, attempts: u32) -> Result<(), Self> {
        let is_reached = |(len, most): (usize, u32)| bytes >= len && attempts >= most;
        match self {
            Self::OutcomeUnknown { operation, .. } if LONG_VALUES.into_iter().any(is_reached) => {
                let operation = operation.clone();
                Err(Self::TooLong { operation, bytes })
            }
            _ => Ok(()),
        }
    }

    /// Returns the error of an operation on a session that is over.
    pub(crate) fn over(state: SessionState, operation: Operation) -> Self {
        match state {
            SessionState::Expired => Self::SessionExpired { operation },
            SessionState::AuthFailed => Self::AuthFailed { operation },
            _ => Self::Closed { operation },
        }
    }

    pub(crate) fn from_failure(failure: Failure, operation: Operation) -> Self {
        match failure {
            Failure::ConnectionLoss(reason) => Self::ConnectionLoss { operation, reason },
            Failure::OutcomeUnknown(reason) => Self::OutcomeUnknown { operation, reason },
            Failure::SessionExpired => Self::SessionExpired { operation },
            Failure::AuthFailed => Self::AuthFailed { operation },
            Failure::Closed => Self::Closed { operation },
            Failure::Server(code) => match ErrorCode::from_wire(code) {
                Some(ErrorCode::ConnectionLoss) => {
                    let reason = "the server lost its leader before the answer".into();
                    match operation.op.is_change() {
                        true => Self::OutcomeUnknown { operation, reason },
                        false => Self::ConnectionLoss { operation, reason },
                    }
                }
                Some(code) => Self::Server { operation, code },
                None => Self::UnknownCode { operation, code },
            },
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.as_str() {
            "" => f.write_str(self.op.name()),
            path => write!(f, "{} {path}", self.op.name()),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ConnectionLoss { operation, reason } => {
                write!(
                    f,
                    "{operation}: no connection, nothing was changed: {reason}"
                )
            }
            Self::OutcomeUnknown { operation, reason } => write!(
                f,
                "{operation}: it may have taken effect; check before trying again: {reason}"
            ),
            Self::SessionExpired { operation } => {
                write!(f, "{operation}: the session has expired; connect again")
            }
            Self::AuthFailed { operation } => {
                write!(f, "{operation}: the server refused the credentials")
            }
            Self::Closed { operation } => write!(f, "{operation}: the client is closed"),
            Self::Server { operation, code } => write!(f, "{operation}: {code}"),
            Self::UnknownCode { operation, code } => {
                write!(
                    f,
                    "{operation}: the server answered with the unknown code {code}"
                )
            }
            Self::Transaction { index, code } => {
                write!(
                    f,
                    "operation {index} of the transaction failed, none took effect: {code}"
                )
            }
            Self::BadPath { path, reason } => write!(f, "{path:?} is not a valid path: {reason}"),
            Self::BadReply { operation, reason } => {
                write!(
                    f,
                    "{operation}: the server's answer cannot be read: {reason}"
                )
            }
            Self::TooLong { operation, bytes } => write!(
                f,
                "{operation}: each attempt to write {bytes} bytes ended the connection, nothing was changed; \
                 write less, or check jute.maxbuffer at the servers"
            ),
        }
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_the_operation_and_its_outcome() {
        let operation = || Operation::new(OpCode::Create2, "/a");
        let reason: Arc<str> = Arc::from("h:1: refused");
        for (failure, expected) in [
            (
                Failure::ConnectionLoss(reason.clone()),
                "create2 /a: no connection, nothing was changed: h:1: refused",
            ),
            (
                Failure::OutcomeUnknown(reason),
                "create2 /a: it may have taken effect; check before trying again: \
                 h:1: refused",
            ),
            (
                Failure::SessionExpired,
                "create2 /a: the session has expired; connect again",
            ),
            (Failure::Server(-110), "create2 /a: NodeExists (-110)"),
            (
                Failure::Server(-7777),
                "create2 /a: the server answered with the unknown code -7777",
            ),
        ] {
            let error = Error::from_failure(failure, operation());
            assert_eq!(error.to_string(), expected);
        }
    }

    /// Recipes would otherwise give up, and leave their znodes behind.
    #[test]
    fn connection_loss_from_a_server_counts_as_a_lost_connection() {
        let lost = Failure::Server(ErrorCode::ConnectionLoss.wire());
        let error = |op| Error::from_failure(lost.clone(), Operation::new(op, "/a"));
        for op in [OpCode::Sync, OpCode::GetData] {
            assert!(error(op).is_safe_to_retry(), "{op:?}");
        }
        for op in [OpCode::Create2, OpCode::Delete, OpCode::Multi] {
            assert!(matches!(error(op), Error::OutcomeUnknown { .. }), "{op:?}");
        }
    }
}
