//! Parents that the servers remove when they are empty, and parents that stay.

use grevy_client::{Client, CreateOptions};
use grevy_recipes::{Layout, LeaderSelector, Lock, Priority, ReadWriteLock, WorkQueue};
use grevy_testing::TestServer;

/// Starts a server that looks for empty containers often.
pub fn sweeping_server(name: &str) -> TestServer {
    TestServer::with_settings(name, "znode.container.checkIntervalMs=20\n")
}

/// Waits until the server has removed all containers that are empty now.
pub async fn sweep(client: &Client) {
    // The first sign may go before other containers of its round.
    for _ in 0..2 {
        let container = CreateOptions::container();
        client.create("/sign", b"", &container).await.unwrap();
        client.create("/sign/a", b"", &container).await.unwrap();
        let (_, removal) = client.exists_and_watch("/sign").await.unwrap();
        client.delete("/sign/a", None).await.unwrap();
        removal.changed().await.unwrap();
    }
}

async fn children(client: &Client, path: &str) -> Vec<String> {
    let (mut names, _) = client.get_children(path).await.unwrap();
    names.sort();
    names
}

/// A handle of kazoo creates its parents once, and fails if they are gone later.
#[tokio::test]
async fn an_empty_work_queue_keeps_both_parents() {
    let server = sweeping_server("work-parents");
    let client = server.client().await;
    let queue = WorkQueue::new(&client, "/jobs");
    queue.put(b"", Priority::NORMAL).await.unwrap();
    queue.take().await.unwrap().done().await.unwrap();
    sweep(&client).await;
    assert_eq!(children(&client, "/jobs").await, ["entries", "taken"]);
}

#[tokio::test]
async fn a_free_lock_keeps_its_znode_only_in_the_layout_of_kazoo() {
    let server = sweeping_server("lock-parents");
    let client = server.client().await;
    client.put("/all", b"").await.unwrap();
    for layout in [Layout::Curator, Layout::Kazoo] {
        let path = |name| format!("/all/{layout:?}-{name}");
        let lock = Lock::new(&client, &path("lock")).with_layout(layout);
        lock.acquire().await.unwrap().release().await.unwrap();
        let lock = ReadWriteLock::new(&client, &path("read")).with_layout(layout);
        lock.read().await.unwrap().release().await.unwrap();
        let selector = LeaderSelector::new(&client, &path("lead"), "me").with_layout(layout);
        selector.lead(async |_| ()).await.unwrap();
    }
    sweep(&client).await;
    let kept = children(&client, "/all").await;
    assert_eq!(kept, ["Kazoo-lead", "Kazoo-lock", "Kazoo-read"]);
}
