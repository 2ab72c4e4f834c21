//! Removes the watches of closed connections. A client may leave a million of them, so each call takes
//! only a few, and others can use the table in between.

use super::pages::PathId;
use super::{WatchTable, Watched, WatcherId};
use alloc::boxed::Box;

/// Watches to remove in one call.
const AT_ONCE: usize = 256;
/// Bytes of paths after which a call ends. Each recursive watch's path is hashed name by name.
const TEXT_AT_ONCE: usize = 64 << 10;

/// The watches that a closed connection still has.
pub struct Leaving {
    watcher: WatcherId,
    /// Some of these paths may have other watchers by now, or be other paths.
    ids: Box<dyn Iterator<Item = PathId> + Send>,
    /// The number of these paths.
    left: usize,
    /// Bytes of the watcher's share.
    bytes: usize,
}

impl Leaving {
    /// Whether removing all of them takes so long that others notice, if many clients leave at the same time.
    pub fn takes_long(&self) -> bool {
        self.left > AT_ONCE / 8 || self.bytes > TEXT_AT_ONCE
    }
}

impl WatchTable {
    /// Begins to remove all watches of a closed connection. `None`: there are none. Call
    /// [`WatchTable::forget_some`] until all are gone. Until then, no other connection may have the id.
    pub fn leave(&mut self, watcher: WatcherId) -> Option<Leaving> {
        let Watched { paths, share, .. } = self.watchers.remove(&watcher)?;
        self.leaving += share.bytes();
        Some(Leaving {
            watcher,
            ids: paths.into_iter(),
            left: share.paths,
            bytes: share.bytes(),
        })
    }

    /// Removes some watches of a closed connection. Returns whether there are more.
    pub fn forget_some(&mut self, leaving: &mut Leaving) -> bool {
        let mut text = 0;
        for id in leaving.ids.by_ref().take(AT_ONCE) {
            leaving.left -= 1;
            // A watch may have fired meanwhile, and its path be gone.
            let watches = self.paths.watches_if_any(id);
            let old = watches.map_or(0, |watches| watches.get(leaving.watcher));
            if old != 0 {
                text += self.paths.path(id).len();
                self.paths.watches_mut(id).set(leaving.watcher, 0);
                self.account(id, old, 0);
                self.paths.free_if_unwatched(id);
            }
            if text >= TEXT_AT_ONCE {
                break;
            }
        }
        if leaving.left == 0 {
            self.leaving -= core::mem::take(&mut leaving.bytes);
        }
        leaving.left > 0
    }

    /// Removes all watches of a closed connection at once.
    pub fn remove_watcher(&mut self, watcher: WatcherId) {
        if let Some(mut leaving) = self.leave(watcher) {
            while self.forget_some(&mut leaving) {}
        }
    }
}
