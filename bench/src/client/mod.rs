//! A small ZooKeeper client for the load generator.

mod asker;
pub mod audience;
mod blocking;
mod connection;
mod crowd;
mod fleet;
pub mod further;
mod heavy;
mod pool;
mod probe;
pub mod tls;
pub mod wire;

pub use asker::{Asker, Large};
pub use blocking::Client;
pub use connection::{Connection, DATA_BYTES, MULTI_SETS, Operation};
pub use crowd::Crowd;
pub use fleet::Fleet;
pub use heavy::{Heavy, LARGEST, prepare, prepare_children};
pub use pool::Pool;
pub use probe::first_read;

/// Session timeout of every connection, in milliseconds.
pub const SESSION_TIMEOUT_MS: i32 = 40_000;
