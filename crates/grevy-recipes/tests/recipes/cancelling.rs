//! Calls that are cancelled more often than a server answers, as in a busy `select!`.

use crate::steps::step;
use grevy_client::{Client, CreateOptions};
use grevy_recipes::{Change, Doubt, LeaderLatch, LeaderObserver, Lock, NodeCache, TreeCache};
use grevy_testing::{Relay, TestServer};
use std::pin::pin;
use std::task::Poll;
use std::time::{Duration, Instant};

/// Makes a call anew after each round trip, until the call has a result.
async fn impatiently<T>(client: &Client, mut call: impl AsyncFnMut() -> T) -> T {
    for _ in 0..50 {
        if let Poll::Ready(result) = step(client, pin!(call())).await {
            return result;
        }
    }
    panic!("the call makes no progress");
}

async fn create(client: &Client, path: &str) {
    let options = CreateOptions::persistent();
    client.create(path, b"", &options).await.unwrap();
}

#[tokio::test]
async fn a_tree_cache_reads_each_changed_znode_once() {
    let server = TestServer::new("cancel-tree");
    let client = server.client().await;
    let mut tree = TreeCache::start(&client, "/").await.unwrap();
    let paths: Vec<_> = (0..20).map(|number| format!("/{number}")).collect();
    for path in &paths {
        create(&client, path).await;
    }
    let before = client.metrics().requests;
    for path in paths {
        let change = impatiently(&client, async || tree.next().await).await;
        assert_eq!(change.unwrap(), Change::Added(path));
    }
    // Each of 21 steps has a sync.
    assert_eq!(client.metrics().requests - before, 20 + 21);
}

#[tokio::test]
async fn a_tree_cache_shows_a_change_behind_a_cancelled_read() {
    let server = TestServer::new("cancel-read");
    let client = server.client().await;
    let mut tree = TreeCache::start(&client, "/a").await.unwrap();
    create(&client, "/a").await;
    assert!(step(&client, pin!(tree.next())).await.is_pending());
    client.set_data("/a", b"new", None).await.unwrap();
    while !tree.is_settled() {
        tree.next().await.unwrap();
    }
    assert_eq!(tree.get("/a").unwrap().data, b"new");
}

#[tokio::test]
async fn a_tree_cache_goes_on_in_another_session_with_the_reads_of_a_cancelled_call() {
    let server = TestServer::new("cancel-go-on");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let mut tree = TreeCache::start(&client, "/a").await.unwrap();
    create(&client, "/a").await;
    relay.set(grevy_testing::Network::Frozen);
    let other = server.client().await;
    assert!(step(&other, pin!(tree.next())).await.is_pending());
    tree.go_on(&other).await.unwrap();
    assert_eq!(tree.next().await.unwrap(), Change::Added("/a".to_owned()));
}

#[tokio::test]
async fn a_tree_cache_finishes_reading_everything_again() {
    let server = TestServer::new("cancel-all");
    let client = server.client().await;
    let mut tree = TreeCache::start(&client, "/a").await.unwrap();
    client.close().await;
    // The server tells no more than a megabyte of missed events.
    let (client, long) = (server.client().await, format!("/a/{}", "b".repeat(600_000)));
    for path in ["/a", &long, "/a/c"] {
        create(&client, path).await;
    }
    client.delete(&long, None).await.unwrap();
    tree.go_on(&client).await.unwrap();
    let change = impatiently(&client, async || tree.next().await).await;
    assert_eq!(change.unwrap(), Change::Added("/a".to_owned()));
    assert!(tree.get("/a/c").is_some());
}

#[tokio::test]
async fn a_node_cache_sees_a_change() {
    let server = TestServer::new("cancel-node");
    let client = server.client().await;
    let mut cache = NodeCache::start(&client, "/a").await.unwrap();
    create(&client, "/a").await;
    assert!(impatiently(&client, async || cache.next().await.unwrap().is_some()).await);
}

#[tokio::test]
async fn an_observer_sees_the_leader() {
    let server = TestServer::new("cancel-observer");
    let client = server.client().await;
    let _office = LeaderLatch::new(&client, "/e", "me").lead().await.unwrap();
    let mut observer = LeaderObserver::new(&client, "/e");
    let leader = impatiently(&client, async || observer.next().await).await;
    assert_eq!(leader.unwrap().unwrap().id, "me");
}

#[tokio::test]
async fn an_observer_names_no_leader_that_has_left_since_a_cancelled_call() {
    let server = TestServer::new("cancel-old-leader");
    let client = server.client().await;
    let office = LeaderLatch::new(&client, "/e", "old").lead().await.unwrap();
    let mut observer = LeaderObserver::new(&client, "/e");
    for _ in 0..2 {
        assert!(step(&client, pin!(observer.next())).await.is_pending());
    }
    office.release().await.unwrap();
    assert_eq!(observer.next().await.unwrap(), None);
}

#[tokio::test]
async fn a_tenure_is_renewed_and_sees_its_end() {
    let server = TestServer::new("cancel-tenure");
    let connector = server.connector().session_timeout(Duration::from_secs(4));
    let client = connector.connect().await.unwrap();
    let held = Lock::new(&client, "/l").acquire().await.unwrap();
    let mut tenure = held.tenure(Duration::ZERO).await.unwrap().unwrap();
    let (first, start) = (tenure.until(), Instant::now());
    while tenure.until() == first {
        let ending = step(&client, pin!(tenure.ending())).await;
        assert!(ending.is_pending(), "after {:?}", start.elapsed());
    }
    client.delete(held.path(), None).await.unwrap();
    let ending = impatiently(&client, async || tenure.ending().await).await;
    assert_eq!(ending.doubt, Doubt::Deleted);
}
