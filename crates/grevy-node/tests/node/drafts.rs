//! Very long writes of learners, which the leader holds until their drafts are made.

use crate::cluster::Cluster;
use crate::turns::{OBSERVER, crowd, open, send_very_long_write, started};
use grevy_node::{ClientId, Request, effort};
use grevy_proto::ErrorCode;
use grevy_tree::prepare::Draft;
use std::sync::Arc;

/// An ensemble whose leader holds a write to `/`, with a draft that is made already.
struct Holding {
    cluster: Cluster,
    leader: usize,
    follower: usize,
    /// Clients of the follower.
    writer: ClientId,
    other: ClientId,
    request: Arc<Request<'static>>,
    draft: Draft,
}

impl Holding {
    fn new() -> Self {
        Self::after(|_, _| ())
    }

    /// Calls `first` with the follower, before the leader holds anything.
    fn after(first: impl FnOnce(&mut Cluster, usize)) -> Self {
        let (mut cluster, [leader, follower, _]) = started(|_| {});
        first(&mut cluster, follower);
        let [writer, other] = [(); 2].map(|()| open(&mut cluster, follower));
        cluster.create(follower, other, "/a");
        cluster.call(leader, |node, _, _, _| {
            node.hold_for_drafts(effort::VERY_LONG)
        });
        cluster.finish_all();
        cluster.replies(follower, other);
        send_very_long_write(&mut cluster, follower, writer);
        cluster.finish_all();
        let mut held = None;
        cluster.call(leader, |node, _, tree, _| {
            let (request, mut draft) = node.take_held().unwrap();
            request.draft(&mut draft, tree, node.config());
            held = Some((request, draft));
        });
        let (request, draft) = held.unwrap();
        Self {
            cluster,
            leader,
            follower,
            writer,
            other,
            request,
            draft,
        }
    }

    /// Hands the draft in. Returns whether it was adopted.
    fn finish(&mut self) -> bool {
        self.cluster.call(self.leader, |node, now, tree, _| {
            node.finish_held(now, tree, &self.request, &mut self.draft);
        });
        self.cluster.finish_all();
        self.cluster.check_agreement();
        self.draft.is_adopted()
    }

    /// Delivers everything. Returns the number of new replies to a client, which must tell success.
    fn answers(&mut self, client: ClientId) -> usize {
        self.cluster.finish_all();
        let replies = self.cluster.replies(self.follower, client);
        assert!(replies.iter().all(|(_, code)| *code == ErrorCode::Ok));
        replies.len()
    }
}

#[test]
fn other_sessions_pass_and_void_the_draft_only_at_its_znodes() {
    for (path, is_adopted) in [("/a/b", true), ("/b", false)] {
        let mut it = Holding::new();
        it.cluster.create(it.follower, it.other, path);
        assert_eq!([it.answers(it.other), it.answers(it.writer)], [1, 0]);
        assert_eq!(it.finish(), is_adopted, "{path}");
        assert_eq!(it.answers(it.writer), 1);
        assert_eq!(it.cluster.node(it.follower).digest_mismatches(), 0);
    }
}

#[test]
fn a_write_of_the_same_session_ends_the_wait_and_comes_second() {
    let mut it = Holding::new();
    it.cluster.create(it.follower, it.writer, "/a/b");
    assert_eq!(it.answers(it.writer), 2);
    let logged = it.cluster.logged(it.leader);
    assert!(!it.finish());
    assert_eq!(it.cluster.logged(it.leader), logged);
}

#[test]
fn a_sync_on_the_same_link_ends_the_wait() {
    let mut it = Holding::new();
    it.cluster.sync(it.follower, it.other);
    assert_eq!([it.answers(it.other), it.answers(it.writer)], [1, 1]);
}

#[test]
fn a_held_write_is_lost_with_its_link() {
    let mut it = Holding::new();
    it.cluster.kill(it.follower);
    it.cluster.finish_all();
    let logged = it.cluster.logged(it.leader);
    assert!(!it.finish());
    assert_eq!(it.cluster.logged(it.leader), logged);
    assert_eq!(it.cluster.long_writes(it.leader), 0);
}

#[test]
fn the_next_server_gets_its_turn_when_a_held_write_is_lost() {
    let mut it = Holding::after(|cluster, follower| _ = crowd(cluster, follower));
    let third = 3 - it.leader - it.follower;
    it.cluster.take_turn(third);
    it.cluster.kill(it.follower);
    it.cluster.finish_all();
    assert!(!it.cluster.take_turn(third));
    it.finish();
    assert!(it.cluster.take_turn(third));
}

#[test]
fn nothing_is_held_if_an_observer_may_be_behind_a_follower() {
    for has_masters in [true, false] {
        let (mut cluster, [leader, follower, _]) =
            started(|it| it.limits.observer_masters = has_masters);
        if !has_masters {
            cluster.kill(OBSERVER);
        }
        let writer = open(&mut cluster, follower);
        cluster.call(leader, |node, _, _, _| node.hold_for_drafts(0));
        cluster.finish_all();
        send_very_long_write(&mut cluster, follower, writer);
        cluster.finish_all();
        assert_eq!(cluster.replies(follower, writer).len(), 1);
    }
}

#[test]
fn a_held_write_counts_as_a_long_one_under_way() {
    let mut it = Holding::new();
    assert!(it.cluster.long_writes(it.leader) >= effort::VERY_LONG);
    assert!(it.finish());
    assert_eq!(it.cluster.long_writes(it.leader), 0);
}
