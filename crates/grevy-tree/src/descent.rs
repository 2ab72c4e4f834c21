//! Tells whether one state has come of another. A server asks that before the state of a leader replaces
//! its own: if not, something would be lost.

use crate::restore::is_ahead;
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::vec::Vec;
use grevy_proto::{Epoch, Zxid};

/// The zxid and the time that a transaction leaves at a znode. Transactions of two histories may have the
/// same zxid, but not the same time as well.
type Stamp = (Zxid, i64);

impl Tree {
    /// Whether this is a later state of the same history as `before`. If the znodes do not prove it, the
    /// answer is no.
    pub fn descends_from(&self, before: &Self) -> bool {
        let Some(newest) = before.znodes().flat_map(stamps).flatten().max() else {
            return true;
        };
        let last = before.last_zxid();
        // An epoch has one leader: if its later transactions are here, so is the last one there.
        let is_behind = |zxid: Zxid| zxid >= last && zxid.epoch() == last.epoch();
        let mut has_all = is_behind(self.last_zxid());
        let mut path = Vec::new();
        for now in self.znodes() {
            path.clear();
            now.write_path(&mut path);
            let then = str::from_utf8(&path).ok().and_then(|path| before.get(path));
            if then.is_some_and(|then| has_lower_versions(now, then)) {
                return false;
            }
            let known = then.map_or([None; 2], stamps);
            for stamp in stamps(now).into_iter().flatten() {
                // A transaction up to `last` has left the same stamp there.
                if stamp.0 <= last && !known.contains(&Some(stamp)) {
                    return false;
                }
                has_all |= stamp == newest || is_behind(stamp.0);
            }
        }
        has_all
    }

    /// Whether this state of a leader may replace `own`, the state of a server that ran alone. If
    /// nobody can tell, that server keeps its own.
    ///
    /// Epoch 0 is that of servers which have always run alone. Their data is often what an ensemble
    /// began with, and clients may have changed the znodes that would prove it. There, one znode that
    /// both have is enough.
    pub fn may_replace(&self, own: &Self) -> bool {
        self.descends_from(own) || own.last_zxid().epoch() == Epoch(0) && own.is_akin(self)
    }

    /// Whether both states have a znode that one and the same transaction has created, or there is
    /// none here that a client has created.
    fn is_akin(&self, other: &Self) -> bool {
        let mut created = self
            .znodes()
            .filter(|znode| znode.persisted().czxid > Zxid::ZERO)
            .peekable();
        created.peek().is_none()
            || created.any(|znode| {
                let there = other.get(&znode.path()).map(|znode| znode.persisted());
                let here = znode.persisted();
                there.is_some_and(|there| (there.czxid, there.ctime) == (here.czxid, here.ctime))
            })
    }
}

/// Whether both are the same znode, and its versions have gone down. Changes of access control lists and
/// deletions of children leave no other trace.
fn has_lower_versions(now: Znode<'_>, then: Znode<'_>) -> bool {
    let (now, then) = (now.persisted(), then.persisted());
    (now.czxid, now.ctime) == (then.czxid, then.ctime)
        && (is_ahead(then.aversion, now.aversion) || is_ahead(then.cversion, now.cversion))
}

/// The transactions that have created the znode, and that wrote its data last.
fn stamps(znode: Znode<'_>) -> [Option<Stamp>; 2] {
    let stat = znode.persisted();
    // Each server writes the configuration by itself, at a time of its own, and without a version.
    let counts = |(zxid, _): &Stamp| stat.version != -1 && *zxid > Zxid::ZERO;
    [(stat.czxid, stat.ctime), (stat.mzxid, stat.mtime)].map(|stamp| Some(stamp).filter(counts))
}

#[cfg(test)]
mod tests {
    use crate::tree::{Tree, TreeConfig};
    use alloc::vec;
    use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, SetDataTxn, Txn, TxnHeader};
    use grevy_proto::{Acl, Epoch, SessionId, Xid, Zxid};

    /// An epoch, a counter, and what the transaction does: `+` creates, `-` deletes, `=` writes, and `~` writes
    /// with a version that has wrapped around.
    type Step = (u32, u32, &'static str);

    /// The tree that `steps` lead to, in an ensemble whose clock began at `time`.
    fn tree(time: i64, steps: &[Step]) -> Tree {
        let mut tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        });
        for (epoch, counter, step) in steps {
            let (action, path) = step.split_at(1);
            let txn = match action {
                "+" => Txn::Create(CreateTxn {
                    path: path.into(),
                    data: None,
                    acl: vec![Acl::OPEN],
                    kind: CreateKind::Plain { ephemeral: false },
                    parent_cversion: -1,
                }),
                "-" => Txn::Delete(DeleteTxn {
                    path: path.into(),
                    container: false,
                }),
                _ => Txn::SetData(SetDataTxn {
                    path: path.into(),
                    data: None,
                    version: if action == "~" { i32::MIN } else { 1 },
                    reconfig: false,
                }),
            };
            let header = TxnHeader {
                session: SessionId(1),
                cxid: Xid(1),
                zxid: Zxid::new(Epoch(*epoch), *counter),
                time: time + i64::from(*epoch * 1000 + *counter),
                op: txn.op().wire(),
            };
            tree.apply(&header, &txn, &mut |_| {});
        }
        tree
    }

    const BEFORE: [Step; 3] = [(1, 1, "+/a"), (1, 2, "+/a/b"), (1, 3, "=/a")];

    #[test]
    fn a_state_descends_from_those_of_its_own_history() {
        for later in [
            &[][..],
            &[(1, 4, "=/a"), (2, 1, "+/c")],
            &[(2, 1, "-/a/b"), (2, 2, "+/a/b")],
            &[(1, 4, "-/a/b"), (1, 5, "-/a")],
        ] {
            let mut after = tree(0, &[&BEFORE, later].concat());
            after.set_config(b"version=0", Zxid::new(Epoch(1), 0), 77);
            assert!(after.descends_from(&tree(0, &BEFORE)), "{later:?}");
        }
        assert!(tree(0, &BEFORE).descends_from(&tree(0, &[])));
    }

    #[test]
    fn a_known_stamp_proves_nothing_at_another_znode() {
        let other = tree(0, &[(1, 1, "+/a"), (1, 2, "+/a/c"), (1, 3, "=/a")]);
        assert!(!other.descends_from(&tree(0, &BEFORE)));
    }

    #[test]
    fn a_lost_write_is_seen_after_versions_have_wrapped_around() {
        let before = tree(0, &[(1, 1, "+/a"), (1, 2, "~/a"), (1, 3, "~/a")]);
        let other = tree(0, &[(1, 1, "+/a"), (1, 2, "~/a"), (2, 1, "+/b")]);
        assert!(!other.descends_from(&before));
    }

    #[test]
    fn a_state_does_not_descend_from_those_of_other_histories() {
        for (what, time, other) in [
            ("nothing", 0, &[][..]),
            ("an older state", 0, &BEFORE[..2]),
            ("another ensemble, far ahead", 5, &[(5, 7, "+/y")]),
            ("another ensemble, with the same zxids", 5, &BEFORE),
            (
                "a backup that was restored, and written to",
                0,
                &[(1, 1, "+/a"), (2, 1, "=/a"), (2, 2, "+/a/c")],
            ),
            (
                "the same, where a write was lost",
                0,
                &[(1, 1, "+/a"), (1, 2, "+/a/b"), (2, 1, "+/c")],
            ),
        ] {
            let other = tree(time, other);
            assert!(!other.descends_from(&tree(0, &BEFORE)), "{what}");
        }
    }
}
