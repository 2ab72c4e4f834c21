//! Small trees for unit tests.

use grevy_proto::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
use grevy_proto::{Acl, SessionId, Xid};
use grevy_tree::{Tree, TreeConfig};

/// Returns a tree with these znodes and their data.
pub fn tree_of(znodes: &[(&str, &[u8])]) -> Tree {
    let mut tree = Tree::new(TreeConfig {
        hash_seed: 1,
        extended_types: false,
        emulate_353_ttl: false,
        digest: false,
    });
    for (path, data) in znodes {
        create(&mut tree, path, data, false);
    }
    tree
}

/// Adds a znode. An `ephemeral` one belongs to session 1.
pub fn create(tree: &mut Tree, path: &str, data: &[u8], ephemeral: bool) {
    let create = Txn::Create(CreateTxn {
        path: path.into(),
        data: Some(data.into()),
        acl: vec![Acl::OPEN],
        kind: CreateKind::Plain { ephemeral },
        parent_cversion: -1,
    });
    let header = TxnHeader {
        session: SessionId(1),
        cxid: Xid(1),
        zxid: tree.last_zxid().next(),
        time: 1,
        op: create.op().wire(),
    };
    tree.apply(&header, &create, &mut |_| {});
}
