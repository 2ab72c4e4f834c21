#![doc = include_str!("../README.md")]

pub mod aside;
pub mod disk;
mod entered;
pub mod epochs;
pub mod inherited;
pub mod log;
pub mod mark;
pub mod names;
mod origin;
pub mod pace;
pub mod purge;
pub mod recovery;
pub mod room;
pub mod snapshot;
pub mod store;
pub mod testing;
mod waived;

mod apart;
mod departure;
mod header;
mod held;
mod incomplete;
mod own_logs;
mod readers;

pub use apart::replaced;
pub use disk::{Disk, DiskError, DiskOp, File, FileId, RealDisk};
pub use epochs::{EpochFile, Epochs};
pub use log::{Log, LogError, LogOptions};
pub use pace::Pace;
pub use recovery::{Recover, Recovered, RecoveryError, Rejected};
pub use snapshot::{Compression, SnapshotWriter};
pub use store::{Dirs, OpenOptions, Opened, Replaced, Store, examine};
