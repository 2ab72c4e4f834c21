//! Planted bugs that change a server's state.

use super::{Run, Server};
use crate::planted::Bug;
use crate::world::Context;
use grevy_node::Now;
use grevy_proto::quorum::Packet;
use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, Txn, TxnHeader};
use grevy_proto::{Acl, ServerId, SessionId, Xid, Zxid};

impl Server {
    /// Sometimes deletes an ephemeral znode of an open session, or creates one for an ended
    /// session.
    pub(super) fn plant_in_tree(&mut self, ctx: &mut Context) {
        let Some(bug @ (Bug::LosesEphemeral | Bug::KeepsEphemeral)) = ctx.options.bug else {
            return;
        };
        if !self.random.one_in(10) {
            return;
        }
        let Some(run) = &mut self.run else {
            return;
        };
        let header = |session| TxnHeader {
            session,
            cxid: Xid(0),
            zxid: run.tree.last_zxid(),
            time: 0,
            op: 0,
        };
        let owner = run.tree.ephemeral_owners().next();
        match bug {
            Bug::LosesEphemeral => {
                let Some(owner) = owner else { return };
                let Some(path) = run.tree.ephemerals(owner).next() else {
                    return;
                };
                let txn = Txn::Delete(DeleteTxn {
                    path: path.into(),
                    container: false,
                });
                let header = header(owner);
                run.tree.apply(&header, &txn, &mut |_| {});
            }
            _ => {
                let gone = ctx.history.expired.last().map(|e| SessionId(e.session));
                let Some(gone) = gone.filter(|s| !run.tree.sessions().contains(*s)) else {
                    return;
                };
                let txn = Txn::Create(CreateTxn {
                    path: "/left-behind".into(),
                    data: None,
                    acl: vec![Acl::OPEN],
                    kind: CreateKind::Plain { ephemeral: true },
                    parent_cversion: 0,
                });
                let header = header(gone);
                run.tree.apply(&header, &txn, &mut |_| {});
            }
        }
    }

    /// Plants [`Bug::EndsUnasked`]: makes the leader believe that every learner has just reported
    /// no live session.
    pub(super) fn report_for_learners(&mut self, ctx: &Context) {
        let now = self.now_of(ctx);
        let Some(run) = self.run.as_mut().filter(|run| run.node.peer().leads()) else {
            return;
        };
        for (link, ..) in run.node.peer().learners() {
            let report = Packet::Ping {
                zxid: Zxid(0),
                heard: Some(Vec::new()),
            };
            run.node
                .link_packet(now, &run.tree, &run.connections, link, report);
        }
    }

    /// Plants [`Bug::KeepsStranded`].
    pub(super) fn imagine_leader(&mut self, ctx: &Context) {
        let now = self.now_of(ctx);
        if let Some(run) = &mut self.run
            && let Some(link) = run.node.peer().leader_link()
        {
            run.node.link_flows(now, &run.connections, link);
        }
    }

    /// Plants [`Bug::OverlooksStragglers`].
    pub(super) fn give_up_unreachable(&mut self, ctx: &mut Context) {
        let neighbours = self.node().map(|it| it.peer().grevy_neighbours().collect());
        let neighbours: Vec<ServerId> = neighbours.unwrap_or_default();
        for other in neighbours.into_iter().map(|it| it.0 as usize - 1) {
            if ctx.blocks.election(other, self.index) {
                self.election_peer(ctx, other, false);
            }
        }
    }

    /// Plants [`Bug::ExpiresEarly`].
    pub(super) fn expire_early(&mut self, ctx: &mut Context) {
        // Tell the node a time that is far ahead.
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else {
            return;
        };
        let ahead = Now {
            time: now.time + ctx.options.tick * 10,
            ..now
        };
        let Run {
            node,
            tree,
            connections,
            ..
        } = run;
        node.handle_timeout(ahead, tree, &*connections);
        self.with_node(ctx, |_, _, _| {});
    }
}
