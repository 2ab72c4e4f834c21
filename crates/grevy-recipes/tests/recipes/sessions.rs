//! Recipes that outlive the session in which they began.

use crate::victim::expire;
use grevy_client::{CreateOptions, Sessions};
use grevy_recipes::{Instance, Instances, Live, Presence};
use grevy_testing::{Relay, TestServer};
use std::collections::VecDeque;
use std::time::Duration;

#[tokio::test]
async fn an_entry_and_its_view_outlive_their_session() {
    let server = TestServer::new("outlive");
    let relay = Relay::to(&server).await;
    let sessions = Sessions::connect(relay.connector()).await.unwrap();
    let other = Sessions::connect(server.connector()).await.unwrap();
    let here = Presence::member(&sessions, "/workers", "w", b"idle")
        .await
        .unwrap();
    let mut own = Live::tree(&sessions, "/workers").await.unwrap();
    let mut seen = Live::node(&other, "/workers/w").await.unwrap();
    let owner = |node: &Option<grevy_recipes::NodeData>| {
        let node = node.as_ref();
        node.map(|node| node.stat.ephemeral_owner)
    };
    let first = sessions.client();
    assert_eq!(owner(&seen.get()), Some(first.session_id()));
    expire(&first, &relay, &server).await;
    first.ended().await;
    here.update(|data| *data = b"busy".to_vec());
    let renewed = loop {
        let node = seen.changed().await.unwrap();
        if let Some(node) = node.as_ref()
            && node.data == b"busy"
        {
            break node.stat.ephemeral_owner;
        }
    };
    assert_ne!(renewed, first.session_id());
    assert_eq!(renewed, sessions.client().session_id());
    // The view of the lost session goes on, too.
    let is_busy = |tree: &std::collections::BTreeMap<_, std::sync::Arc<_>>| {
        let node: Option<&std::sync::Arc<grevy_recipes::NodeData>> = tree.get("/workers/w");
        node.is_some_and(|node| node.data == b"busy")
    };
    while !is_busy(&own.get()) {
        own.changed().await.unwrap();
    }
    drop(here);
    while seen.get().is_some() {
        seen.changed().await.unwrap();
    }
    sessions.close().await;
    while own.ended().is_none() {
        let _ = own.changed().await;
    }
}

#[tokio::test]
async fn healthy_instances_are_chosen_in_turn() {
    let server = TestServer::new("instances");
    let sessions = Sessions::connect(server.connector()).await.unwrap();
    let mut all = Vec::new();
    for id in ["a", "b", "c"] {
        let instance = Instance::new("search", id, "127.0.0.1", 80);
        let here = Presence::instance(&sessions, "/services", instance);
        all.push(here.await.unwrap());
    }
    let search = Instances::follow(&sessions, "/services", "search");
    let search = search.await.unwrap();
    let picks = |count: usize| {
        let picks = (0..count).filter_map(|_| search.pick());
        let mut ids: Vec<_> = picks.map(|instance| instance.id).collect();
        ids.sort();
        ids
    };
    assert_eq!(picks(3), ["a", "b", "c"]);
    let chosen = search.pick_for("alice").unwrap();
    search.avoid(&chosen, Duration::from_secs(3600));
    assert!(!picks(6).contains(&chosen.id));
    let mut view = search.all().clone();
    for here in &all {
        here.update(|instance| instance.is_enabled = instance.id == chosen.id);
    }
    while view.get().iter().filter(|one| one.is_enabled).count() != 1 {
        view.changed().await.unwrap();
    }
    // No other instance is healthy.
    assert_eq!(search.pick().unwrap().id, chosen.id);
    drop(all);
    while !view.get().is_empty() {
        view.changed().await.unwrap();
    }
    assert_eq!(search.pick(), None);
}

#[tokio::test]
async fn a_view_that_is_refused_says_so() {
    let server = TestServer::new("refused-view");
    let sessions = Sessions::connect(server.connector()).await.unwrap();
    let nobody = CreateOptions::persistent().with_acl(vec![grevy_client::Acl {
        perms: grevy_client::perms::ALL,
        id: grevy_client::Id::new("digest", "nobody:x"),
    }]);
    let client = sessions.client();
    client.create("/secret", b"", &nobody).await.unwrap();
    let error = Live::node(&sessions, "/secret").await.unwrap_err();
    assert!(error.is(grevy_client::ErrorCode::NoAuth), "{error}");
}

#[tokio::test]
async fn a_tree_that_never_rests_still_gets_new_values() {
    let server = TestServer::new("restless-tree");
    let sessions = Sessions::connect(server.connector()).await.unwrap();
    let client = sessions.client();
    let options = CreateOptions::persistent();
    client.create("/hot", b"", &options).await.unwrap();
    let mut tree = Live::tree(&sessions, "/hot").await.unwrap();
    // Each read of the tree waits behind writes of the same session, so it ends with new events.
    let writing = async {
        let write = || client.set_data("/hot", b"", None);
        let mut writes: VecDeque<_> = (0..500).map(|_| write()).collect();
        while let Some(oldest) = writes.pop_front() {
            oldest.await.unwrap();
            writes.push_back(write());
        }
    };
    let reading = async {
        let first = tree.changed().await.unwrap()["/hot"].stat.version;
        assert!(tree.changed().await.unwrap()["/hot"].stat.version > first);
    };
    tokio::select! {
        () = writing => {}
        read = tokio::time::timeout(Duration::from_secs(20), reading) => read.expect("new values"),
    }
}
