//! Drafts of writes. The server makes them only for very long writes; here any write can have one.

use super::{Server, Task};
use crate::planted::Bug;
use crate::world::Context;
use grevy_node::{ClientId, Request};
use grevy_tree::prepare::Draft;
use std::sync::Arc;

/// A learner's request with its draft.
pub(super) type Held = (Arc<Request<'static>>, Drafting);

/// A draft under way.
pub(super) struct Drafting {
    draft: Draft,
    is_decided: bool,
}

impl Server {
    /// Begins to work on the draft for a learner's request, if the node has just held one.
    pub(super) fn take_held(&mut self, ctx: &mut Context) {
        let Some(run) = &mut self.run else { return };
        if let Some((request, draft)) = run.node.take_held() {
            let is_decided = false;
            run.held
                .push_back((request, Drafting { draft, is_decided }));
            if run.held.len() == 1 {
                self.schedule_draft(ctx, Task::Draft);
            }
        }
    }

    /// Takes the next step with the oldest of these drafts. The node may have released its request meanwhile.
    pub(super) fn advance_held(&mut self, ctx: &mut Context) {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else { return };
        let Some((request, mut drafting)) = run.held.pop_front() else {
            return;
        };
        if drafting.is_decided {
            self.with_node(ctx, |node, tree, _| {
                node.finish_held(now, tree, &request, &mut drafting.draft);
            });
            ctx.counts.did(match drafting.draft.is_adopted() {
                true => "drafts for learners adopted",
                false => "drafts for learners void",
            });
        } else {
            request.draft(&mut drafting.draft, &run.tree, &self.node_config);
            drafting.is_decided = true;
            run.held.push_front((request, drafting));
        }
        if self.run.as_ref().is_some_and(|run| !run.held.is_empty()) {
            self.schedule_draft(ctx, Task::Draft);
        }
    }

    fn schedule_draft(&mut self, ctx: &mut Context, step: Task) {
        let delay = self.random.below(ctx.options.draft_time);
        self.schedule(ctx, delay, step);
    }

    /// Takes the next step with a draft for the client's first request. Returns whether its requests must wait for another step.
    pub(super) fn advance_draft(&mut self, ctx: &mut Context, client: ClientId) -> bool {
        let Some(run) = self.run.as_mut().filter(|_| ctx.options.draft_time > 0) else {
            return false;
        };
        // Two drafts at once are rare, because the later one makes the earlier one void.
        let is_free = run.sockets.values().all(|it| it.drafting.is_none());
        let Some(socket) = run.sockets.get_mut(&client) else {
            return false;
        };
        let Some(request) = socket.requests.first() else {
            return false;
        };
        match &mut socket.drafting {
            None if is_free || self.random.one_in(20) => {
                let Some(draft) = run.node.begin_draft(&run.tree, client, request) else {
                    return false;
                };
                let is_decided = false;
                socket.drafting = Some(Box::new(Drafting { draft, is_decided }));
            }
            None => return false,
            Some(drafting) if drafting.is_decided => {
                if ctx.options.bug == Some(Bug::TrustsOldDrafts) {
                    // The node forgets the writes that were applied since the draft began.
                    run.node.begin_draft(&run.tree, client, request);
                }
                return false;
            }
            Some(drafting) => {
                request.draft(&mut drafting.draft, &run.tree, &self.node_config);
                drafting.is_decided = true;
            }
        }
        self.schedule_draft(ctx, Task::Submit(client));
        true
    }

    /// Hands the client's first request to the node, if that has a draft.
    pub(super) fn submit_draft(&mut self, ctx: &mut Context, client: ClientId) {
        let now = self.now_of(ctx);
        let socket = self.run.as_mut().and_then(|it| it.sockets.get_mut(&client));
        let Some((mut drafting, request)) =
            socket.and_then(|it| Some((it.drafting.take()?, it.requests.remove(0))))
        else {
            return;
        };
        self.with_node(ctx, |node, tree, _| {
            node.submit_drafted(now, tree, client, request, &mut drafting.draft);
        });
        ctx.counts.did(match drafting.draft.is_adopted() {
            true => "drafts adopted",
            false => "drafts void",
        });
    }
}
