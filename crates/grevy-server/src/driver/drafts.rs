//! Decides a very long write like a long read: with the tree, and without the node. Writes that come meanwhile go first.
//!
//! All of this runs on the thread for long requests.

use super::{Driver, long_requests};
use grevy_node::{ClientId, Request, effort};
use grevy_tree::prepare::Draft;
use std::sync::Arc;
use std::time::Duration;

/// The effort from which on a write gets a draft. Others gain a few milliseconds at most from a smaller one.
pub(super) const LEAST: usize = effort::VERY_LONG;
/// Longest wait for the writes that came during a draft. They need only be decided before the long one.
const MOST_REST: Duration = Duration::from_millis(4);

/// A request that the node holds for a learner, and its empty draft.
pub(super) type Job = (Arc<Request<'static>>, Draft);

impl Driver {
    /// Makes a draft of a client's request, if others gain from one.
    pub(super) fn draft(&self, client: ClientId, request: &Request<'_>) -> Option<Draft> {
        if request.effort(&self.tree.read_long().0) < LEAST {
            return None;
        }
        let mut draft = self
            .node
            .lock()
            .begin_draft(&self.tree.read(), client, request)?;
        self.decide_apart(request, &mut draft);
        Some(draft)
    }

    /// Passes a client's request on with its draft, which is freed when the node is unlocked again.
    pub(super) fn submit_drafted(&self, client: ClientId, request: Request<'_>, mut draft: Draft) {
        self.with_node(|node, clients| {
            clients.release();
            // A void draft leaves all the work to this call.
            let (tree, _long) = self.tree.read_long();
            node.submit_drafted(self.clock.now(), &tree, client, request, &mut draft);
        });
    }

    /// Makes the draft for a learner's request, and has the node handle that request.
    pub(super) fn draft_held(&self, (request, mut draft): Job) {
        if !self.look_at_node(|node| node.holds(&request)) {
            return;
        }
        self.decide_apart(&request, &mut draft);
        self.with_node(|node, _| {
            let (tree, _long) = self.tree.read_long();
            node.finish_held(self.clock.now(), &tree, &request, &mut draft);
        });
    }

    fn decide_apart(&self, request: &Request<'_>, draft: &mut Draft) {
        let unnamed = request.unnamed_znodes(&self.tree.read_long().0);
        request.make_room(draft, unnamed);
        let decide = || {
            let (tree, _long) = self.tree.read_long();
            request.draft(draft, &tree, &self.node_config);
        };
        long_requests::read(decide, self, MOST_REST);
    }
}
