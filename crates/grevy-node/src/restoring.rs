//! Restores of backups. A leader compares the tree with the backup while writes go on, and then
//! proposes one transaction that makes the tree that of the backup. Everything else follows from
//! that: learners, watches, logs and snapshots take it like any other write, as a whole or not at
//! all.

use crate::NodeConfig;
use crate::node::Node;
use crate::time::Now;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Deref;
use grevy_proto::restore::MAX_RESTORE;
use grevy_proto::txn::{Txn, TxnHeader, encode_entry};
use grevy_proto::{Epoch, SessionId, Xid, Zxid};
use grevy_tree::prepare::{Changes, Context, Interrupted, PrepareConfig, Prepared};
use grevy_tree::{Backup, Comparison, Tree};

/// Elections that an ensemble may have had between its last backup and its loss. Each began an epoch.
const ELECTIONS: u32 = 1000;
/// Highest epoch that a file may ask for. Epochs must not run out because of a damaged number.
pub(crate) const LAST_CHOSEN_EPOCH: Epoch = Epoch(Epoch::MAX.0 / 2);

/// The reason why a restore is refused. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreError {
    /// This server does not lead, or not any more.
    NotLeading,
    /// The backup has later zxids than the ensemble, which begins a later epoch now.
    NewEpoch,
    /// Another restore has begun, or this server has lost its leadership for a moment.
    Interrupted,
    /// The transaction would be longer than [`MAX_RESTORE`], or than its [room](Node::restore_within).
    TooLong,
    /// ZooKeeper's own servers follow, which cannot take such a restore.
    ForOthers,
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeading => f.write_str("this server does not lead"),
            Self::NewEpoch => f.write_str(
                "the backup is of a later epoch than this ensemble, which begins a new one now, so \
                 that clients of before are served; send the backup again",
            ),
            Self::Interrupted => f.write_str(
                "another restore began, or the leader changed, while this one was prepared; try \
                 again",
            ),
            Self::TooLong => write!(
                f,
                "the changes take more than {} MiB, the limit for one step; restore one subtree \
                 after the other",
                MAX_RESTORE >> 20
            ),
            Self::ForOthers => f.write_str(
                "the ensemble has servers of ZooKeeper or of an older Grevy, which cannot take \
                 this restore: it changes access control lists, or is longer than jute.maxbuffer \
                 allows. Restore smaller subtrees, or replace or stop these servers first",
            ),
        }
    }
}

impl core::error::Error for RestoreError {}

/// The outcome of a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// Everything that changes.
    pub changes: Changes,
    /// The transaction. `None`: nothing has to change, or the caller only asked.
    pub zxid: Option<Zxid>,
}

/// Tells what a restore would change, without the node. Begins with [`Node::begin_dry_run`].
pub struct DryRun {
    config: Arc<NodeConfig>,
    limits: Limits,
    now: Now,
    zxid: Zxid,
}

/// The restores that all servers of the ensemble can take.
#[derive(Clone, Copy)]
struct Limits {
    /// Whether all servers know restores.
    may_be_long: bool,
    /// The longest entry that other servers take, in bytes.
    usual: usize,
    /// The longest entry that is accepted at all.
    most: usize,
}

impl DryRun {
    /// Says what would change, after a whole comparison. `tree` is called for every few znodes, and
    /// writes may go on between two calls.
    ///
    /// # Errors
    /// The restore would be refused.
    pub fn run<T: Deref<Target = Tree>>(
        self,
        backup: &Backup,
        comparison: Comparison,
        tree: impl FnMut() -> T,
    ) -> Result<Restored, RestoreError> {
        let context = context(&self.config.prepare, self.now, self.zxid);
        let (prepared, changes) = comparison.rehearse(backup, &context, tree);
        self.limits.encode(&context, &prepared)?;
        Ok(Restored {
            changes,
            zxid: None,
        })
    }
}

impl Limits {
    /// Returns the entry for the log. `None`: nothing has to change.
    fn encode(
        self,
        context: &Context<'_>,
        Prepared { txn, digest }: &Prepared<'_>,
    ) -> Result<Option<Vec<u8>>, RestoreError> {
        let parts = match txn {
            Txn::Multi(parts) if !parts.is_empty() => parts,
            _ => return Ok(None),
        };
        let mut entry = Vec::new();
        encode_entry(&context.header(txn), txn, *digest, &mut entry);
        let has_acl = || parts.iter().any(|part| matches!(part, Txn::SetAcl(_)));
        match entry.len() {
            len if len > self.most => Err(RestoreError::TooLong),
            len if !self.may_be_long && (len > self.usual || has_acl()) => {
                Err(RestoreError::ForOthers)
            }
            _ => Ok(Some(entry)),
        }
    }
}

impl Node {
    /// Begins to compare the tree with a backup. Only a leader can do that.
    ///
    /// # Errors
    /// This server does not lead.
    pub fn begin_restore(&mut self) -> Result<Comparison, RestoreError> {
        self.begin_restore_of("/")
    }

    /// Like [`Node::begin_restore`], for a [backup](Backup::new) of the subtree at `top`.
    ///
    /// # Errors
    /// This server does not lead.
    pub fn begin_restore_of(&mut self, top: &str) -> Result<Comparison, RestoreError> {
        match self.decides_writes() && !self.is_stopping() {
            true => Ok(self.pending.compare_subtree(top)),
            false => Err(RestoreError::NotLeading),
        }
    }

    /// Sees to it that a restore of a backup that ends at `last` gets a later zxid than all that
    /// clients have seen, also those of an ensemble that was lost.
    ///
    /// # Errors
    /// This server does not lead, or steps down for a later epoch. Try again with the next leader.
    pub fn get_ahead_of(&mut self, now: Now, last: Zxid) -> Result<(), RestoreError> {
        if !self.decides_writes() || self.is_stopping() {
            return Err(RestoreError::NotLeading);
        }
        if last < self.peer.next_zxid() || last.epoch() > LAST_CHOSEN_EPOCH {
            return Ok(());
        }
        let why = "a backup of a later epoch is to be restored";
        let epoch = Epoch(last.epoch().0 + ELECTIONS);
        self.peer.begin_epoch(now.time, epoch, why);
        self.follow_up(now);
        match self.decides_writes() {
            true => Ok(()),
            false => Err(RestoreError::NewEpoch),
        }
    }

    /// Begins a dry run, for which no write has to wait.
    ///
    /// # Errors
    /// This server does not lead.
    pub fn begin_dry_run(&self, now: Now) -> Result<DryRun, RestoreError> {
        if !self.decides_writes() || self.is_stopping() {
            return Err(RestoreError::NotLeading);
        }
        Ok(DryRun {
            config: self.config.clone(),
            limits: self.restore_limits(),
            now,
            zxid: self.peer.next_zxid(),
        })
    }

    fn restore_limits(&self) -> Limits {
        Limits {
            may_be_long: self.peer.may_restore(),
            usual: self.config.max_entry,
            most: MAX_RESTORE,
        }
    }

    /// Proposes the restore of a backup, after a whole comparison. The restore has happened once the tree is at its zxid.
    ///
    /// `only_asks`: says what would change, and changes nothing. [`Node::begin_dry_run`] does so without holding up writes.
    ///
    /// # Errors
    /// The restore is refused.
    pub fn restore(
        &mut self,
        now: Now,
        tree: &Tree,
        backup: &Backup,
        comparison: Comparison,
        only_asks: bool,
    ) -> Result<Restored, RestoreError> {
        let room = (!only_asks).then_some(MAX_RESTORE);
        self.decide_restore(now, tree, backup, comparison, room)
    }

    /// Like [`Node::restore`], for a log with `room` for so many bytes.
    ///
    /// # Errors
    /// The restore is refused.
    pub fn restore_within(
        &mut self,
        now: Now,
        tree: &Tree,
        backup: &Backup,
        comparison: Comparison,
        room: usize,
    ) -> Result<Restored, RestoreError> {
        self.decide_restore(now, tree, backup, comparison, Some(room))
    }

    /// Decides a restore, and proposes it if it has `room`. `None`: only says what would change.
    fn decide_restore(
        &mut self,
        now: Now,
        tree: &Tree,
        backup: &Backup,
        comparison: Comparison,
        room: Option<usize>,
    ) -> Result<Restored, RestoreError> {
        let only_asks = room.is_none();
        if self.peer.is_exhausted() {
            self.peer
                .step_down(now.time, "the zxids of this epoch are used up");
            self.follow_up(now);
        }
        if !self.decides_writes() || self.is_stopping() {
            return Err(RestoreError::NotLeading);
        }
        let zxid = self.peer.next_zxid();
        let context = context(&self.config.prepare, now, zxid);
        let (mut limits, mut entry) = (self.restore_limits(), Ok(None));
        limits.most = limits.most.min(room.unwrap_or(usize::MAX));
        let keeps = |prepared: &Prepared<'_>, _: &Changes| {
            entry = limits.encode(&context, prepared);
            matches!(entry, Ok(Some(_))) && !only_asks
        };
        let restored = self
            .pending
            .restore(tree, backup, comparison, &context, keeps);
        let (prepared, changes) = restored.map_err(|Interrupted| RestoreError::Interrupted)?;
        let Some(entry) = entry?.filter(|_| !only_asks) else {
            return Ok(Restored {
                changes,
                zxid: None,
            });
        };
        let header = context.header(&prepared.txn);
        self.propose_entry(now, header, entry.into(), None, None);
        // Logs begin a new file with it. So a Java server that starts from the snapshot behind the
        // restore never reads the file with the restore.
        self.propose_nothing(now);
        self.follow_up(now);
        Ok(Restored {
            changes,
            zxid: Some(zxid),
        })
    }

    /// Proposes a transaction ahead of all others, because clients have seen more of a history that was
    /// given up: later zxids, with which servers refuse them, and sequential znodes below `/` with numbers
    /// up to `count`.
    pub(crate) fn surpass(&mut self, now: Now, tree: &Tree, count: i32) {
        if self.peer.is_exhausted() {
            return;
        }
        let context = context(&self.config.prepare, now, self.peer.next_zxid());
        match self.pending.raise_root(tree, &context, count) {
            Some(Prepared { txn, digest }) => {
                self.propose(now, context.header(&txn), &txn, digest, None);
            }
            None => self.propose_nothing(now),
        }
    }

    /// Proposes a transaction that does nothing.
    pub(crate) fn propose_nothing(&mut self, now: Now) {
        if self.peer.is_exhausted() {
            return;
        }
        let txn = Txn::Error(0);
        let header = TxnHeader {
            session: SessionId::NONE,
            cxid: Xid(0),
            zxid: self.peer.next_zxid(),
            time: now.wall_ms,
            op: txn.op().wire(),
        };
        self.propose(now, header, &txn, None, None);
    }
}

/// The context of a transaction that no client has requested.
fn context(config: &PrepareConfig, now: Now, zxid: Zxid) -> Context<'_> {
    Context {
        config,
        session: SessionId::NONE,
        cxid: Xid(0),
        zxid,
        time: now.wall_ms,
        ids: &[],
        session_state: Ok(()),
        ephemeral_state: Ok(()),
        reconfigure: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use grevy_proto::txn::{SetAclTxn, SetDataTxn};

    #[test]
    fn restores_that_some_server_cannot_take_are_refused() {
        let set = |len| {
            Txn::SetData(SetDataTxn {
                path: "/a".into(),
                data: Some(vec![0; len].into()),
                version: 1,
                reconfig: false,
            })
        };
        let set_acl = || {
            Txn::SetAcl(SetAclTxn {
                path: "/a".into(),
                acl: Vec::new(),
                version: 1,
            })
        };
        let config = PrepareConfig::default();
        let (time, wall_ms) = (crate::Time(0), 0);
        let context = context(&config, Now { time, wall_ms }, Zxid(1));
        for (may_be_long, parts, has_entry) in [
            (false, vec![], Ok(false)),
            (false, vec![set(900)], Ok(true)),
            (false, vec![set(1000)], Err(RestoreError::ForOthers)),
            (false, vec![set_acl()], Err(RestoreError::ForOthers)),
            (true, vec![set(1000), set_acl()], Ok(true)),
            (true, vec![set(MAX_RESTORE)], Err(RestoreError::TooLong)),
        ] {
            let (usual, txn) = (1000, Txn::Multi(parts));
            let prepared = Prepared { txn, digest: None };
            let most = MAX_RESTORE;
            let entry = Limits {
                may_be_long,
                usual,
                most,
            }
            .encode(&context, &prepared);
            assert_eq!(entry.map(|entry| entry.is_some()), has_entry);
        }
    }
}
