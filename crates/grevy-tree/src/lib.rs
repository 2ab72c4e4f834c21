#![no_std]
#![doc = include_str!("../README.md")]

extern crate alloc;

mod acl_table;
mod arena;
mod blobs;
mod charset;
mod children;
mod descent;
mod digest;
mod ephemerals;
mod index;
mod lengths;
mod listing;
mod long_data;
mod long_lists;
mod prefetch;
mod warm;

pub mod apply;
pub mod change;
mod change_counts;
pub mod ephemeral_type;
pub mod hindsight;
pub mod loader;
pub mod permission;
pub mod prepare;
pub mod quota;
pub mod replay;
pub mod restore;
pub mod sessions;
mod short;
mod shrink;
pub mod snapshot;
pub mod tree;
pub mod watch;
pub mod znode;

pub use apply::{Applied, AppliedOp, OrphanEphemeral, Progress};
pub use change::{Change, ChangeKind};
pub use change_counts::{Reach, Witness};
pub use charset::{Charset, Encoding};
pub use descent::Kinship;
pub use ephemeral_type::EphemeralType;
pub use hindsight::Hindsight;
pub use listing::{
    Columns, Details, EphemeralListing, ListPiece, ListRefusal, ListSlice, Listing, ListingStock,
    MayRead, RecursiveListing, RecursiveRules, RecursiveTally,
};
pub use loader::{Fed, LoadError, Loader};
pub use long_data::LongData;
pub use long_lists::LongLists;
pub use permission::Schemes;
pub use prefetch::prefetch;
pub use prepare::{Context, Pending, PrepareConfig, Prepared, WriteRequest};
pub use quota::{Quota, QuotaLimits, QuotaUsage, StatsTrack};
pub use replay::Replay;
pub use restore::{Backup, Comparison};
pub use sessions::Sessions;
pub use snapshot::{SnapshotBacklog, SnapshotInfo};
pub use tree::{TURNS, Tree, TreeConfig};
pub use watch::{WatchMode, WatchTable, WatcherId, WatcherType};
pub use znode::{AclId, PathMaker, Znode};
