//! Tells whether one state has come of another. A server asks that before the state of a leader replaces
//! its own: if not, something would be lost.

use crate::restore::is_ahead;
use crate::tree::Tree;
use alloc::vec::Vec;
use grevy_proto::{Epoch, StatPersisted, Zxid};

/// The zxid and the time that a transaction leaves at a znode. Transactions of two histories may have the
/// same zxid, but not the same time as well.
type Stamp = (Zxid, i64);

/// The relation of a leader's state to a server's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kinship {
    /// See [`Tree::descends_from`].
    pub descends: bool,
    /// See [`Tree::may_replace`].
    pub may_replace: bool,
}

impl Tree {
    /// Whether this is a later state of the same history as `before`. If the znodes do not prove it, the
    /// answer is no.
    pub fn descends_from(&self, before: &Self) -> bool {
        self.kinship(before).descends
    }

    /// Whether this state of a leader may replace `own`, the state of a server that ran alone. If
    /// nobody can tell, that server keeps its own.
    ///
    /// Epoch 0 is that of servers which have always run alone. Their data is often what an ensemble
    /// began with, and clients may have changed the znodes that would prove it. There, one znode that
    /// both have is enough.
    pub fn may_replace(&self, own: &Self) -> bool {
        self.kinship(own).may_replace
    }

    /// Compares this state of a leader with a server's `own`.
    pub fn kinship(&self, own: &Self) -> Kinship {
        let mut descent = Descent::new(own, self.last_zxid());
        if descent.newest.is_some() {
            let mut path = Vec::new();
            for znode in self.znodes() {
                path.clear();
                znode.write_path(&mut path);
                descent.look_at(own, &path, &znode.persisted());
            }
        }
        descent.kinship()
    }
}

/// A comparison that gets the leader's znodes one by one, in any order.
pub(crate) struct Descent {
    /// The newest stamp in the server's own state; `None` if there is nothing to lose.
    newest: Option<Stamp>,
    /// The last transaction of the own state.
    last: Zxid,
    /// Whether the leader's state shows that transaction, or a later one of its epoch.
    has_all: bool,
    /// Whether a znode proves another history.
    differs: bool,
    /// Whether one transaction has created a znode of both states, or no client has created one in the own state.
    is_akin: bool,
}

impl Descent {
    /// Begins to compare `own` with the leader's state at `zxid`.
    pub fn new(own: &Tree, zxid: Zxid) -> Self {
        let stats = || own.znodes().map(|znode| znode.persisted());
        Self {
            newest: stats().flat_map(|stat| stamps(&stat)).flatten().max(),
            last: own.last_zxid(),
            has_all: implies(zxid, own.last_zxid()),
            differs: false,
            is_akin: stats().all(|stat| stat.czxid <= Zxid::ZERO),
        }
    }

    /// Compares one of the leader's znodes.
    pub fn look_at(&mut self, own: &Tree, path: &[u8], now: &StatPersisted) {
        let then = str::from_utf8(path).ok().and_then(|path| own.get(path));
        let then = then.map(|znode| znode.persisted());
        if let Some(then) = &then
            && (now.czxid, now.ctime) == (then.czxid, then.ctime)
        {
            self.is_akin |= then.czxid > Zxid::ZERO;
            // Changes of access control lists and deletions of children leave no other trace.
            self.differs |=
                is_ahead(then.aversion, now.aversion) || is_ahead(then.cversion, now.cversion);
        }
        let known = then.as_ref().map_or([None; 2], stamps);
        for stamp in stamps(now).into_iter().flatten() {
            // A transaction up to `last` has left the same stamp there.
            self.differs |= stamp.0 <= self.last && !known.contains(&Some(stamp));
            self.has_all |= Some(stamp) == self.newest || implies(stamp.0, self.last);
        }
    }

    /// The result, after the leader's last znode.
    pub fn kinship(&self) -> Kinship {
        let descends = self.newest.is_none() || self.has_all && !self.differs;
        Kinship {
            descends,
            may_replace: descends || self.last.epoch() == Epoch(0) && self.is_akin,
        }
    }
}

/// Whether a history with the transaction `later` also has `earlier`, because an epoch has one leader.
fn implies(later: Zxid, earlier: Zxid) -> bool {
    later >= earlier && later.epoch() == earlier.epoch()
}

/// The transactions that have created a znode, and that wrote its data last.
fn stamps(stat: &StatPersisted) -> [Option<Stamp>; 2] {
    // Each server writes the configuration by itself, at a time of its own, and without a version.
    let counts = |(zxid, _): &Stamp| stat.version != -1 && *zxid > Zxid::ZERO;
    [(stat.czxid, stat.ctime), (stat.mzxid, stat.mtime)].map(|stamp| Some(stamp).filter(counts))
}

#[cfg(test)]
mod tests {
    use crate::loader::Preview;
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
    fn a_preview_of_a_snapshot_judges_like_its_tree() {
        let own = tree(0, &[(0, 1, "+/a"), (0, 2, "+/b")]);
        for (time, second, expected) in [
            (0, (0, 2, "+/b"), (true, true)),
            (0, (0, 2, "=/a"), (false, true)),
            (5, (0, 2, "+/b"), (false, false)),
        ] {
            let mut leader = tree(time, &[(0, 1, "+/a"), second, (1, 1, "+/ä")]);
            let mut preview = Preview::new(&own, leader.start_snapshot().zxid, usize::MAX);
            let mut body = vec![];
            while leader.snapshot_slice(1, &mut body) {}
            for chunk in body.chunks(200) {
                preview.feed(&own, chunk).unwrap();
            }
            let kinship = preview.kinship();
            assert_eq!((kinship.descends, kinship.may_replace), expected);
            assert_eq!(kinship, leader.kinship(&own));
            assert_eq!(preview.digest(), leader.digest());
        }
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
