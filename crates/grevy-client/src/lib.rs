#![doc = include_str!("../README.md")]

pub mod blocking;
pub mod machine;

mod address;
mod answer;
mod client;
mod connector;
mod dns;
mod driver;
mod error;
#[cfg(feature = "kerberos")]
mod kerberos;
mod link;
mod metrics;
mod names;
mod pending;
mod protected;
mod retry;
mod security;
mod seeds;
mod sessions;
#[cfg(feature = "tls")]
mod tls;
mod transaction;
mod transport;
mod watch;

pub use address::{AddressError, ConnectString, HostPort};
pub use answer::Answer;
pub use client::{Client, ConnectError, CreateOptions, Created, Identity, Task};
pub use connector::Connector;
pub use driver::SessionEvent;
pub use error::{Error, Operation};
#[cfg(feature = "kerberos")]
pub use kerberos::Kerberos;
pub use machine::{NodeEvent, SessionState, Ticket};
pub use metrics::Metrics;
pub use retry::RetryPolicy;
pub use sessions::Sessions;
#[cfg(feature = "tls")]
pub use tls::{Tls, TlsError};
pub use transaction::{OpResult, ReadResult, Reads, Transaction};
pub use transport::{Finding, Opening, Stream, Tcp, Transport, Turn};
pub use watch::{Notice, OneshotWatch, Watch};

pub use bytes::Bytes;
pub use grevy_proto::acl::perms;
pub use grevy_proto::event::EventType;
pub use grevy_proto::path::PathError;
pub use grevy_proto::watch::{AddWatchMode, WatcherType};
pub use grevy_proto::{Acl, ErrorCode, Id, OpCode, SessionId, Stat, Zxid};
