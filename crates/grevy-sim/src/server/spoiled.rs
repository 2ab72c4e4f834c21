//! Faulty memory, which changes a znode without a transaction.

use super::Server;
use crate::world::Context;
use grevy_proto::txn::{SetDataTxn, Txn, TxnHeader};
use grevy_proto::{SessionId, Xid};
use grevy_tree::Tree;

/// The znode that changes. Its right value is no data at all.
pub(crate) const SPOILED: &str = "/spoiled";

/// Whether the tree has the wrong value.
pub(crate) fn is_spoiled(tree: &Tree) -> bool {
    tree.get(SPOILED).is_some_and(|it| it.data().is_some())
}

impl Server {
    /// Gives [`SPOILED`] a wrong value, and leaves its zxids and its version as they are.
    pub(crate) fn spoil(&mut self, ctx: &mut Context) {
        let Some(run) = &mut self.run else { return };
        let Some(stat) = run.tree.get(SPOILED).map(|it| it.stat()) else {
            return;
        };
        let header = TxnHeader {
            session: SessionId(0),
            cxid: Xid(0),
            zxid: stat.mzxid,
            time: stat.mtime,
            op: 0,
        };
        let txn = Txn::SetData(SetDataTxn {
            path: SPOILED.into(),
            data: Some(b"wrong".to_vec().into()),
            version: stat.version,
            reconfig: false,
        });
        run.tree.apply(&header, &txn, &mut |_| {});
        ctx.counts.did("states spoiled");
        ctx.history.spoiled_after = Some(run.tree.last_zxid().0);
    }
}
