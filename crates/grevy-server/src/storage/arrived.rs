//! A leader's snapshot between its arrival and its installation.

use super::log_queue::Received;
use grevy_proto::Zxid;
use grevy_storage::snapshot::SealedSnapshot;
use grevy_tree::{Kinship, Tree};
use std::fmt;

/// A leader's snapshot, which is durable under a temporary name.
pub struct Arrived {
    /// The last transaction that is completely in the snapshot.
    pub zxid: Zxid,
    pub(crate) file: SealedSnapshot,
    pub(crate) state: State,
}

/// The state in a leader's snapshot.
pub(crate) enum State {
    Loaded(Box<Tree>),
    /// Only compared with this server's tree, which leaves no room for another. A learner's tree does not change before it serves.
    InFile(Kinship),
}

impl Arrived {
    /// The relation of the snapshot to this server's `own` state.
    pub(crate) fn kinship(&self, own: &Tree) -> Kinship {
        match &self.state {
            State::Loaded(tree) => tree.kinship(own),
            State::InFile(kinship) => *kinship,
        }
    }

    /// Returns the snapshot with its tree. Removes a snapshot that has none.
    pub fn into_loaded(self) -> Option<Received> {
        let State::Loaded(tree) = self.state else {
            self.discard();
            return None;
        };
        Some(Received {
            zxid: self.zxid,
            tree: *tree,
            file: self.file,
        })
    }

    /// Removes a snapshot that will not be installed, and frees its tree, in another thread. An election may need the caller's thread.
    pub fn discard(self) {
        let Self { file, state, .. } = self;
        let thread = std::thread::Builder::new().name("free-snapshot".to_owned());
        // Best effort: the next start removes the file, too.
        let _ = thread.spawn(move || drop((file.discard(), state)));
    }
}

impl From<Received> for Arrived {
    fn from(Received { zxid, tree, file }: Received) -> Self {
        let state = State::Loaded(Box::new(tree));
        Self { zxid, file, state }
    }
}

impl fmt::Debug for Arrived {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Arrived({})", self.zxid)
    }
}
