//! Watch events. Source: `WatcherEvent`, `Watcher.Event`.

use crate::ids::{Xid, Zxid};
use crate::jute::{Encode, frame};
use alloc::vec::Vec;

/// Kind of a watch event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum EventType {
    /// The znode was created.
    NodeCreated = 1,
    /// The znode was deleted.
    NodeDeleted = 2,
    /// The znode's data was set.
    NodeDataChanged = 3,
    /// A child was created or deleted.
    NodeChildrenChanged = 4,
}

impl EventType {
    /// The type with this wire value; `None` for types that do not concern a znode.
    pub fn from_wire(value: i32) -> Option<Self> {
        Some(match value {
            1 => Self::NodeCreated,
            2 => Self::NodeDeleted,
            3 => Self::NodeDataChanged,
            4 => Self::NodeChildrenChanged,
            _ => return None,
        })
    }
}

/// The only connection state that servers send: connected.
const SYNC_CONNECTED: i32 = 3;

/// Appends the frame of a notification: header, type, state, path. `zxid`: the event's transaction
/// (since 3.9), or -1 for an event that the client missed while disconnected.
pub fn encode_notification(zxid: Zxid, kind: EventType, path: &str, out: &mut Vec<u8>) {
    /// Bytes of the frame without the path. An empty buffer would grow four times to hold them.
    const FIXED: usize = 32;
    out.reserve(FIXED + path.len());
    frame(out, |out| {
        Xid::NOTIFICATION.encode(out);
        zxid.encode(out);
        0i32.encode(out);
        (kind as i32).encode(out);
        SYNC_CONNECTED.encode(out);
        path.encode(out);
    });
}
