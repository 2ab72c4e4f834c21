//! Raises the counter from which sequential znodes get their numbers. No request can do that. A child is
//! created with a greater number than the counter, and deleted at once.

use super::{Context, Pending, Prepared, Preparer};
use crate::ephemeral_type::EphemeralType;
use crate::restore::is_ahead;
use crate::tree::Tree;
use alloc::borrow::Cow;
use alloc::format;
use alloc::vec::Vec;
use grevy_proto::Acl;
use grevy_proto::txn::{CreateKind, DeleteTxn, Txn};

/// Name of the child.
const PLACEHOLDER: &str = "restored-counter";

impl Pending {
    /// Decides a transaction after which sequential znodes below `/` get numbers from `count` on. `None`:
    /// they do already.
    pub fn raise_root(
        &mut self,
        tree: &Tree,
        context: &Context<'_>,
        count: i32,
    ) -> Option<Prepared<'static>> {
        self.begin(tree);
        let mut preparer = Preparer::new(self, tree, context, 0);
        let txn = Txn::Multi(preparer.raise("", count)?.into());
        let digest = self.txn_digest(tree);
        Some(Prepared { txn, digest })
    }
}

impl Preparer<'_> {
    /// Raises the counter of the znode at `path` to `count`, if it is lower.
    pub(super) fn raise(&mut self, path: &str, count: i32) -> Option<[Txn<'static>; 2]> {
        let znode = self.look(self.at(path))?;
        let kind = znode.kind(self.tree.config());
        let is_low =
            !matches!(kind, EphemeralType::Ephemeral(_)) && is_ahead(count, znode.stat().cversion);
        let child = format!("{path}/{PLACEHOLDER}");
        if !is_low || self.look(self.at(&child)).is_some() {
            return None;
        }
        let (acl, kind) = (
            Vec::from([Acl::OPEN]),
            CreateKind::Plain { ephemeral: false },
        );
        let path: Cow<'static, str> = Cow::Owned(child);
        let create = self.add(path.clone(), None, acl, kind, count);
        self.remove(&path);
        let container = false;
        Some([create, Txn::Delete(DeleteTxn { path, container })])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TreeConfig;
    use crate::prepare::PrepareConfig;
    use grevy_proto::{SessionId, Xid, Zxid};

    #[test]
    fn the_next_number_below_the_root_rises_and_never_falls() {
        let mut tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        });
        let (config, mut pending) = (PrepareConfig::default(), Pending::default());
        for (zxid, count, expected) in
            [(1, 7, Some(7)), (2, 7, None), (2, 3, None), (2, 9, Some(9))]
        {
            let context = Context {
                config: &config,
                session: SessionId::NONE,
                cxid: Xid(0),
                zxid: Zxid(zxid),
                time: 1,
                ids: &[],
                session_state: Ok(()),
                ephemeral_state: Ok(()),
                reconfigure: None,
            };
            let prepared = pending.raise_root(&tree, &context, count);
            assert_eq!(prepared.is_some(), expected.is_some(), "{count}");
            let Some(Prepared { txn, digest }) = prepared else {
                continue;
            };
            tree.apply(&context.header(&txn), &txn, &mut |_| {});
            assert_eq!(Some(tree.root_count()), expected);
            assert_eq!(digest.map(|digest| digest.digest), Some(tree.digest()));
            assert_eq!(tree.znode_count(), 5, "the child is gone");
        }
    }
}
