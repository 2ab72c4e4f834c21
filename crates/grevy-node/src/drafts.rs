//! Long writes that are decided without the node, so that short ones can go first.
//!
//! A short write would otherwise wait twice for a long one: while that is decided, and while it is applied.
//! A draft is only work done ahead. The node handles the request afterwards, like one that has just arrived.
//!
//! A client of this server sends nothing more meanwhile. A learner does, so its request is [held](Held) at the leader.

use crate::config::NodeConfig;
use crate::connection::ClientId;
use crate::effort;
use crate::node::Node;
use crate::request::{Asker, Request};
use crate::time::Now;
use alloc::sync::Arc;
use grevy_proto::quorum::Packet;
use grevy_proto::{Encode, OpCode};
use grevy_tree::Tree;
use grevy_tree::prepare::{Context, Draft};
use grevy_zab::LinkId;

/// Number of long writes that get no draft after a void one. Their client probably shares its znodes with others.
/// Small in builds with assertions, so that simulations make many drafts.
const SKIPPED: u8 = if cfg!(debug_assertions) { 1 } else { 8 };

/// The state of drafts at one server.
#[derive(Default)]
pub(crate) struct Drafts {
    /// The effort from which on learners' requests are held. `None`: the shell makes no drafts for them.
    least_held: Option<usize>,
    held: Option<Held>,
    /// Number of further long writes that get no draft.
    to_skip: u8,
}

/// A learner's request that waits for its draft. Only writes of other sessions pass the request on its link.
struct Held {
    link: LinkId,
    request: Arc<Request<'static>>,
    effort: usize,
    /// The draft, until the shell takes it.
    draft: Option<Draft>,
}

impl Drafts {
    /// The effort for the request that is held, or 0.
    pub fn held_effort(&self) -> usize {
        self.held.as_ref().map_or(0, |held| held.effort)
    }
}

impl Held {
    /// Whether a later packet on the same link may be handled before the request.
    fn lets_pass(&self, packet: &Packet) -> bool {
        let own = self.request.session;
        match packet {
            Packet::Request(it) => it.session != own && it.op != OpCode::Sync.wire(),
            Packet::Revalidate { session, .. } => *session != own,
            _ => true,
        }
    }
}

impl Request<'_> {
    /// The [effort] for deciding this request, with the znodes that it deletes without naming them.
    pub fn effort(&self, tree: &Tree) -> usize {
        match effort::of_record(self.op, &self.record) {
            named @ effort::VERY_LONG.. => named,
            named => named.saturating_add(effort::of_unnamed(self, tree)),
        }
    }

    /// Counts the znodes that this request may change without naming them. Each ephemeral znode may have a parent of its own.
    pub fn unnamed_znodes(&self, tree: &Tree) -> usize {
        match self.op {
            OpCode::CloseSession => 2 * tree.ephemerals_count_of(self.session),
            OpCode::DialectMulti => effort::removed_below(&self.record, tree),
            _ => 0,
        }
    }

    /// Gets the memory for this request's draft ahead, and with that shortens [`Request::draft`]. Needs neither the node nor the tree.
    pub fn make_room(&self, draft: &mut Draft, unnamed_znodes: usize) {
        draft.make_room(&self.write(), unnamed_znodes);
    }

    /// Decides this request in the draft that was begun for it. Does not need the node.
    pub fn draft(&self, draft: &mut Draft, tree: &Tree, config: &NodeConfig) {
        draft.decide(tree, &self.write(), &config.prepare, &self.ids);
    }
}

// Requests of this server's clients.
impl Node {
    /// Begins a draft for a client's write. Returns `None` if the draft would probably be void.
    /// Call [`Request::draft`] next, and then [`Node::submit_drafted`].
    pub fn begin_draft(
        &mut self,
        tree: &Tree,
        client: ClientId,
        request: &Request<'_>,
    ) -> Option<Draft> {
        self.begin_draft_for(tree, Asker::Client(client), request)
    }

    /// Like [`Node::submit`], but takes the result of the request's draft if that still holds. Drop the draft
    /// only when the node is free again, because that takes long.
    pub fn submit_drafted(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        request: Request<'_>,
        draft: &mut Draft,
    ) {
        let asked = (request.session, request.xid);
        self.submit_with(now, tree, client, request, Some(draft));
        self.pending.end_draft(asked);
    }
}

// Requests of learners.
impl Node {
    /// Sets the effort from which on a leader holds requests of Grevy learners. [`Node::take_held`] must then follow each call with packets.
    pub fn hold_for_drafts(&mut self, effort: usize) {
        self.drafts.least_held = Some(effort);
    }

    /// Takes the work for the held request, once. Call [`Request::draft`] next, and then [`Node::finish_held`].
    pub fn take_held(&mut self) -> Option<(Arc<Request<'static>>, Draft)> {
        let held = self.drafts.held.as_mut()?;
        Some((held.request.clone(), held.draft.take()?))
    }

    /// Whether the request still waits for its draft.
    pub fn holds(&self, request: &Arc<Request<'static>>) -> bool {
        let held = self.drafts.held.as_ref();
        held.is_some_and(|held| Arc::ptr_eq(&held.request, request))
    }

    /// Handles the request that has waited for this draft, unless a later packet has ended that wait.
    pub fn finish_held(
        &mut self,
        now: Now,
        tree: &Tree,
        request: &Arc<Request<'static>>,
        draft: &mut Draft,
    ) {
        if self.holds(request)
            && let Some(held) = self.drafts.held.take()
        {
            self.handle_held(now, tree, &held, Some(draft));
            // A write that is lost or refused leaves room, although nothing is applied.
            self.give_turn(now, tree);
            self.follow_up(now);
        }
    }

    /// Handles a Grevy learner's request, now or after its draft.
    pub(crate) fn hold_or_handle(
        &mut self,
        now: Now,
        tree: &Tree,
        link: LinkId,
        request: Request<'static>,
    ) {
        if let Some(least) = self.drafts.least_held
            && let effort = request.effort(tree)
            && effort >= least
            && self.may_hold()
            && let Some(draft) =
                self.begin_draft_for(tree, Asker::Learner { has_session: true }, &request)
        {
            let (request, draft) = (Arc::new(request), Some(draft));
            self.drafts.held = Some(Held {
                link,
                request,
                effort,
                draft,
            });
        } else {
            self.handle_request(now, tree, link, &request, None);
        }
    }

    /// Whether no other draft is under way, and no follower may relay for a Java observer. That observer would stop answering
    /// writes if one of them passed another.
    fn may_hold(&self) -> bool {
        if self.drafts.held.is_some()
            || self.pending.has_draft()
            || self.peer.has_observer_masters()
        {
            return false;
        }
        // The settings of other servers may differ.
        let (members, learners) = (self.peer.members().committed(), self.peer.learners());
        let is_here = |server| learners.iter().any(|(_, learner, _)| learner == server);
        let mut servers = members.members.keys();
        servers.all(|it| members.quorum.voters().contains(it) || is_here(it))
    }

    /// Handles the held request without its draft if this packet must not pass it.
    pub(crate) fn release_before(&mut self, now: Now, tree: &Tree, link: LinkId, packet: &Packet) {
        let is_due = |held: &mut Held| held.link == link && !held.lets_pass(packet);
        if let Some(held) = self.drafts.held.take_if(is_due) {
            self.drafts.to_skip = SKIPPED;
            self.handle_held(now, tree, &held, None);
        }
    }

    /// Handles a request as if it arrived now. A learner whose link is gone treats the request as lost on its way.
    fn handle_held(&mut self, now: Now, tree: &Tree, held: &Held, draft: Option<&mut Draft>) {
        if self.failure.is_none() && self.takes_requests_from(held.link) {
            self.handle_request(now, tree, held.link, &held.request, draft);
        }
        self.pending
            .end_draft((held.request.session, held.request.xid));
    }

    /// Forgets the held request, because this server leads no more.
    pub(crate) fn forget_held(&mut self) {
        self.drafts.held = None;
    }
}

impl Node {
    fn begin_draft_for(
        &mut self,
        tree: &Tree,
        asker: Asker,
        request: &Request<'_>,
    ) -> Option<Draft> {
        if matches!(request.op, OpCode::Sync | OpCode::CreateSession) {
            return None;
        }
        if let Some(left) = self.drafts.to_skip.checked_sub(1) {
            self.drafts.to_skip = left;
            return None;
        }
        let (session_state, ephemeral_state) = self.session_states(asker, request);
        // Long writes under way often come from the same client, and change the same parents.
        if !self.decides_writes() || session_state.is_err() || self.long_writes() > 0 {
            return None;
        }
        let asked = (request.session, request.xid);
        self.pending.begin_draft(tree, asked, ephemeral_state)
    }

    /// Proposes the transaction of a draft if that still holds. Otherwise does the same as [`Node::decide`].
    pub(crate) fn decide_by(
        &mut self,
        now: Now,
        tree: &Tree,
        asker: Asker,
        request: &Request<'_>,
        draft: Option<&mut Draft>,
    ) {
        let Some(draft) = draft.filter(|_| self.peer.leads() && !self.peer.is_exhausted()) else {
            return self.decide(now, tree, asker, request);
        };
        let (session_state, ephemeral_state) = self.session_states(asker, request);
        let context = Context {
            config: &self.config.prepare,
            session: request.session,
            cxid: request.xid,
            zxid: self.peer.next_zxid(),
            time: now.wall_ms,
            ids: &request.ids,
            session_state,
            ephemeral_state,
            reconfigure: None,
        };
        let Some(adopted) = self.pending.adopt(tree, draft, &context) else {
            self.drafts.to_skip = SKIPPED;
            return self.decide(now, tree, asker, request);
        };
        // No refusal by a quota needs to be noted, because quotas make drafts void.
        if adopted.header.op == OpCode::CloseSession.wire() {
            self.clock.start_closing(request.session);
        }
        let entry = self.entry_of(|out| adopted.encode(out));
        self.propose_entry(now, adopted.header, entry, None, asker.origin(request.op));
    }
}
