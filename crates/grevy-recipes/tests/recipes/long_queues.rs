//! Long queues with priorities, whose consumers remember their last list.

use crate::steps::step;
use grevy_client::{Client, CreateOptions, Transaction};
use grevy_recipes::{Priority, PriorityQueue, WorkQueue};
use grevy_testing::TestServer;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Number of elements in a long queue. One list of them has 24,000 bytes.
const LONG: usize = 1000;
const URGENT: Priority = Priority::MOST_URGENT;
const NORMAL: Priority = Priority::NORMAL;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Priority,
    Work,
}

const KINDS: [Kind; 2] = [Kind::Priority, Kind::Work];

/// A handle for a queue of either kind, whose elements are numbers.
#[derive(Clone)]
enum Handle {
    Priority(PriorityQueue),
    Work(WorkQueue),
}

impl Handle {
    async fn put(&self, number: usize, priority: Priority) {
        let data = number.to_be_bytes();
        match self {
            Self::Priority(queue) => queue.put(&data, priority).await.unwrap(),
            Self::Work(queue) => queue.put(&data, priority).await.unwrap(),
        }
    }

    /// Takes an element for good.
    async fn take(&self) -> usize {
        match self {
            Self::Priority(queue) => number(&queue.take().await.unwrap()),
            Self::Work(queue) => {
                let job = queue.take().await.unwrap();
                let number = number(job.data());
                job.done().await.unwrap();
                number
            }
        }
    }
}

fn number(data: &[u8]) -> usize {
    usize::from_be_bytes(data.try_into().unwrap())
}

/// A server with one queue.
struct Scene {
    kind: Kind,
    server: TestServer,
    client: Client,
    /// The parent of the elements.
    parent: &'static str,
    /// The bytes that the server has sent to consumers.
    sent: Arc<AtomicUsize>,
}

impl Scene {
    /// Starts a server whose queue has `LONG` elements of normal priority.
    async fn new(kind: Kind) -> Self {
        let server = TestServer::new("long-queue");
        let scene = Self {
            kind,
            client: server.client().await,
            server,
            parent: match kind {
                Kind::Priority => "/queue",
                Kind::Work => "/queue/entries",
            },
            sent: Arc::default(),
        };
        scene.fill(0..LONG, "entry-100-").await;
        scene
    }

    /// Puts elements in one transaction, as kazoo's `put_all` does.
    async fn fill(&self, numbers: Range<usize>, name: &str) {
        self.client.put(self.parent, b"").await.unwrap();
        let path = format!("{}/{name}", self.parent);
        let options = CreateOptions::persistent().sequential();
        let mut all = Transaction::new();
        for number in numbers {
            all.create(&path, &number.to_be_bytes(), &options);
        }
        self.client.multi(all).await.unwrap();
    }

    fn handle(&self, client: &Client) -> Handle {
        match self.kind {
            Kind::Priority => Handle::Priority(PriorityQueue::new(client, "/queue")),
            Kind::Work => Handle::Work(WorkQueue::new(client, "/queue")),
        }
    }

    fn producer(&self) -> Handle {
        self.handle(&self.client)
    }

    /// Returns a handle in a new session, whose bytes are counted.
    async fn consumer(&self) -> Handle {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (server, sent) = (self.server.address, self.sent.clone());
        tokio::spawn(async move {
            let (client, server) = (
                listener.accept().await?.0,
                TcpStream::connect(server).await?,
            );
            client.set_nodelay(true)?;
            server.set_nodelay(true)?;
            let (mut requests, mut to_client) = client.into_split();
            let (mut answers, mut to_server) = server.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_server).await });
            let mut buffer = vec![0; 64 << 10];
            while let len @ 1.. = answers.read(&mut buffer).await? {
                sent.fetch_add(len, Ordering::Relaxed);
                to_client.write_all(&buffer[..len]).await?;
            }
            std::io::Result::Ok(())
        });
        self.handle(&Client::connect(&address).await.unwrap())
    }

    /// Returns the mean number of bytes for each of `LONG` takes. A list for each take needs 12,000 or more.
    fn bytes_per_take(&self) -> usize {
        let bytes = self.sent.load(Ordering::Relaxed) / LONG;
        println!("{:?}: {bytes} bytes for each take", self.kind);
        bytes
    }
}

/// Has so many consumers empty a long queue of each kind in turns. Returns the bytes for each take.
async fn empty_in_turns(count: usize) -> Vec<usize> {
    let mut bytes = Vec::new();
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let mut consumers = Vec::new();
        for _ in 0..count {
            consumers.push(scene.consumer().await);
        }
        for (n, consumer) in (0..LONG).zip(consumers.iter().cycle()) {
            assert_eq!(consumer.take().await, n, "{kind:?}");
        }
        bytes.push(scene.bytes_per_take());
    }
    bytes
}

#[tokio::test]
async fn one_consumer_empties_a_long_queue_with_few_bytes() {
    let bytes = empty_in_turns(1).await;
    assert!(bytes.iter().all(|bytes| *bytes < 1500), "{bytes:?}");
}

#[tokio::test]
async fn eight_consumers_in_turn_empty_a_long_queue_with_few_bytes() {
    let bytes = empty_in_turns(8).await;
    assert!(bytes.iter().all(|bytes| *bytes < 4000), "{bytes:?}");
}

#[tokio::test]
async fn puts_between_takes_keep_the_order_and_cost_few_bytes() {
    let mut bytes = Vec::new();
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let (producer, consumer) = (scene.producer(), scene.consumer().await);
        for n in 0..LONG / 2 {
            producer.put(LONG + n, NORMAL).await;
            assert_eq!(consumer.take().await, n, "{kind:?}");
            producer.put(9 * LONG + n, URGENT).await;
            assert_eq!(consumer.take().await, 9 * LONG + n, "{kind:?}");
        }
        bytes.push(scene.bytes_per_take());
        for n in LONG / 2..LONG + LONG / 2 {
            assert_eq!(consumer.take().await, n, "{kind:?}");
        }
    }
    assert!(bytes.iter().all(|bytes| *bytes < 1500), "{bytes:?}");
}

#[tokio::test]
async fn a_new_priority_among_known_ones_comes_first() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let (producer, consumer) = (scene.producer(), scene.consumer().await);
        assert_eq!(consumer.take().await, 0);
        producer.put(5000, NORMAL).await;
        producer.put(5001, Priority::new(7).unwrap()).await;
        producer.put(5002, NORMAL).await;
        assert_eq!(consumer.take().await, 5001, "{kind:?}");
        assert_eq!(consumer.take().await, 1, "{kind:?}");
    }
}

#[tokio::test]
async fn an_urgent_element_comes_first_after_another_consumer_took_the_one_before() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let (other, consumer) = (scene.producer(), scene.consumer().await);
        assert_eq!(consumer.take().await, 0);
        for n in 5000..5002 {
            other.put(n, URGENT).await;
        }
        assert_eq!(other.take().await, 5000);
        assert_eq!(consumer.take().await, 5001, "{kind:?}");
        assert_eq!(consumer.take().await, 1, "{kind:?}");
    }
}

#[tokio::test]
async fn clones_that_take_at_once_get_all_urgent_elements() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let (producer, one) = (scene.producer(), scene.consumer().await);
        let other = one.clone();
        for n in (5000..5040).step_by(2) {
            producer.put(n, URGENT).await;
            producer.put(n + 1, URGENT).await;
            let (a, b) = tokio::join!(one.take(), other.take());
            assert_eq!((a.min(b), a.max(b)), (n, n + 1), "{kind:?}");
        }
    }
}

/// The new parent has had as many children as the old one, and most of their names are the same.
#[tokio::test]
async fn a_parent_that_was_made_anew_gives_its_urgent_element_first() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let consumer = scene.consumer().await;
        assert_eq!(consumer.take().await, 0);
        scene.client.delete_subtree(scene.parent).await.unwrap();
        scene.fill(5001..5000 + LONG, "entry-100-").await;
        scene.fill(5000..5001, "entry-000-").await;
        for n in 5000..5003 {
            assert_eq!(consumer.take().await, n, "{kind:?}");
        }
    }
}

/// The last element has the name that the next urgent put would have had below the old parent.
#[tokio::test]
async fn a_parent_that_was_made_anew_with_one_more_put_keeps_its_order() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let consumer = scene.consumer().await;
        scene.producer().put(LONG, URGENT).await;
        assert_eq!(consumer.take().await, LONG);
        scene.client.delete_subtree(scene.parent).await.unwrap();
        scene.fill(0..LONG + 2, "entry-000-").await;
        assert_eq!(consumer.take().await, 0, "{kind:?}");
    }
}

#[tokio::test]
async fn a_deleted_parent_makes_a_consumer_wait_for_the_next_put() {
    for kind in KINDS {
        let scene = Scene::new(kind).await;
        let (producer, consumer) = (scene.producer(), scene.consumer().await);
        assert_eq!(consumer.take().await, 0);
        scene.client.delete_subtree("/queue").await.unwrap();
        let (taken, ()) = tokio::join!(consumer.take(), producer.put(5000, NORMAL));
        assert_eq!(taken, 5000, "{kind:?}");
    }
}

#[tokio::test]
async fn jobs_that_come_back_pass_the_listed_ones_in_their_order() {
    let scene = Scene::new(Kind::Work).await;
    let victim = scene.server.client().await;
    let (lost, consumer) = (WorkQueue::new(&victim, "/queue"), scene.consumer().await);
    assert_eq!(consumer.take().await, 0);
    let first = lost.take().await.unwrap();
    assert_eq!(consumer.take().await, 2);
    let second = lost.take().await.unwrap();
    scene.producer().put(5000, URGENT).await;
    let urgent = lost.take().await.unwrap();
    assert_eq!(consumer.take().await, 4);
    let held = [&first, &second, &urgent].map(|job| number(job.data()));
    assert_eq!(held, [1, 3, 5000]);
    victim.close().await;
    for n in [5000, 1, 3, 5] {
        assert_eq!(consumer.take().await, n);
    }
}

#[tokio::test]
async fn clones_that_take_jobs_at_once_need_few_requests_each() {
    const CLONES: u64 = 64;
    let scene = Scene::new(Kind::Work).await;
    let queue = WorkQueue::new(&scene.client, "/queue");
    let before = scene.client.metrics().requests;
    let mut takes = JoinSet::new();
    for _ in 0..CLONES {
        let queue = queue.clone();
        takes.spawn(async move { queue.take().await.unwrap() });
    }
    let jobs = takes.join_all().await;
    let requests = (scene.client.metrics().requests - before) / CLONES;
    assert!(requests < 12, "{requests} requests for each take");
    let mut numbers: Vec<_> = jobs.iter().map(|job| number(job.data())).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..jobs.len()));
}

#[tokio::test]
async fn a_take_that_is_dropped_at_any_point_leaves_its_job_to_the_next_one() {
    let scene = Scene::new(Kind::Work).await;
    let queue = WorkQueue::new(&scene.client, "/queue");
    for steps in 0..12 {
        let mut dropped = Box::pin(queue.take());
        for _ in 0..steps {
            if step(&scene.client, dropped.as_mut()).await.is_ready() {
                break;
            }
        }
        drop(dropped);
        let job = queue.take().await.unwrap();
        assert_eq!(number(job.data()), steps);
        job.done().await.unwrap();
    }
}

#[tokio::test]
async fn a_take_that_nobody_polls_does_not_stop_the_next_one() {
    let scene = Scene::new(Kind::Work).await;
    let queue = WorkQueue::new(&scene.client, "/queue");
    let mut resting = Box::pin(queue.take());
    assert!(step(&scene.client, resting.as_mut()).await.is_pending());
    let next = queue.take().await.unwrap();
    assert_ne!(resting.await.unwrap().data(), next.data());
}
