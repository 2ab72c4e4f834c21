//! Copies of short entries, one behind the other.
//!
//! Sharing an entry with the log's thread moves its memory to another processor and back, entry by entry. That takes
//! several times as long as a copy, which the thread reads in one go.

use grevy_proto::Zxid;
use grevy_zab::LogEntry;

/// The longest entry to copy, in bytes.
const SHORT: usize = 2048;

/// Entries in the order of the log.
#[derive(Debug)]
pub struct Entries {
    bytes: Vec<u8>,
    /// The zxid and the length of each entry.
    each: Vec<(Zxid, usize)>,
}

impl Entries {
    /// Copies the entries; `None` unless there are several, and all are short.
    pub fn copy(entries: &[LogEntry]) -> Option<Self> {
        let lengths = || entries.iter().map(|entry| entry.bytes.len());
        if entries.len() < 2 || lengths().any(|len| len > SHORT) {
            return None;
        }
        let mut bytes = Vec::with_capacity(lengths().sum());
        for entry in entries {
            bytes.extend_from_slice(&entry.bytes);
        }
        let zxids = entries.iter().map(|entry| entry.zxid);
        let each = zxids.zip(lengths()).collect();
        Some(Self { bytes, each })
    }

    /// The entries, each with its zxid.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (Zxid, &[u8])> {
        let mut rest = self.bytes.as_slice();
        self.each.iter().map(move |&(zxid, len)| {
            let entry;
            (entry, rest) = rest.split_at(len);
            (zxid, entry)
        })
    }
}
