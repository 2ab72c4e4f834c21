//! Transaction logs. Source: `FileTxnLog`.
//!
//! A file is a header, then records, then zeros. [`Log`] appends to the newest file;
//! [`LogReader`] reads one file and says how it ends; what an ending means is decided in
//! [`recovery`](crate::recovery), which knows the other files and the [`mark`](crate::mark).

mod ahead;
mod blocks;
mod bookmarks;
mod chain;
mod files;
mod need;
mod options;
mod range;
mod reader;
mod record;
mod repeats;
mod take_over;
mod truncate;
mod witnesses;
mod writer;

pub use ahead::Upkeep;
pub use options::LogOptions;
pub use range::{Entries, Part};
pub use reader::{Ending, Flaw, LogReader, LogRecord, Step};
pub use record::{MAX_ENTRY, checksum};
pub use truncate::TruncateError;
pub use writer::{Committed, Log, LogError, follows};

pub(crate) use ahead::NEXT;
pub(crate) use bookmarks::Bookmarks;
pub(crate) use files::is_named_right;
pub(crate) use range::{
    Range, copy as copy_range, last_until, read as read_range, visit as visit_range,
};
pub(crate) use record::time;
pub(crate) use take_over::{COPY, open_own};
pub(crate) use witnesses::Witnesses;
pub(crate) use writer::Resume;
