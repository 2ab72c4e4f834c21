//! Queues with and without priorities.

use crate::parents::{sweep, sweeping_server};
use crate::steps::step;
use grevy_client::{Acl, Error, OpCode, WatcherType, perms};
use grevy_recipes::{Priority, PriorityQueue, Queue, WorkQueue};
use grevy_testing::{Network, Relay, TestServer};
use std::collections::BTreeSet;
use std::pin::pin;

#[tokio::test]
async fn elements_come_out_once_and_in_order() {
    let server = TestServer::new("queue");
    let client = server.client().await;
    let queue = Queue::new(&client, "/deep/queue");
    assert_eq!(queue.try_take().await.unwrap(), None);
    for n in 0..10 {
        queue.put(&[n]).await.unwrap();
    }
    assert_eq!(queue.count().await.unwrap(), 10);
    assert_eq!(queue.peek().await.unwrap(), Some(vec![0]));
    assert_eq!(queue.take().await.unwrap(), [0]);
    let mut consumers = Vec::new();
    for _ in 0..3 {
        let queue = Queue::new(&server.client().await, "/deep/queue");
        consumers.push(tokio::spawn(async move {
            [
                queue.take().await.unwrap(),
                queue.take().await.unwrap(),
                queue.take().await.unwrap(),
            ]
        }));
    }
    let mut taken = BTreeSet::new();
    for consumer in consumers {
        let three = consumer.await.unwrap();
        assert!(three.is_sorted());
        taken.extend(three);
    }
    assert_eq!(taken, (1..10).map(|n| vec![n]).collect());
    let waiting = queue.clone();
    let waiting = tokio::spawn(async move { waiting.take().await });
    queue.put(b"last").await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap(), b"last");
}

/// A consumer that has read the earlier element would otherwise delete the later one, and deliver the earlier one again.
#[tokio::test]
async fn a_name_is_not_used_again_after_the_queue_was_empty() {
    let server = sweeping_server("names");
    let client = server.client().await;
    let queue = Queue::new(&client, "/queue");
    let mut names = BTreeSet::new();
    for _ in 0..2 {
        queue.put(b"").await.unwrap();
        names.extend(client.get_children("/queue").await.unwrap().0);
        queue.take().await.unwrap();
        sweep(&client).await;
    }
    assert_eq!(names.len(), 2, "{names:?}");
}

#[tokio::test]
async fn a_long_queue_is_listed_once_while_it_is_emptied() {
    let server = TestServer::new("queue-long");
    let client = server.client().await;
    let queue = Queue::new(&client, "/queue");
    for n in 0..100 {
        queue.put(&[n]).await.unwrap();
    }
    let before = client.metrics().requests;
    for n in (0..100).step_by(2) {
        assert_eq!(queue.take().await.unwrap(), [n]);
        assert_eq!(queue.try_take().await.unwrap(), Some(vec![n + 1]));
    }
    let requests = client.metrics().requests - before;
    assert!(requests < 210, "{requests} requests");
}

#[tokio::test]
async fn elements_that_others_have_taken_cost_few_reads() {
    let server = TestServer::new("queue-passed");
    let client = server.client().await;
    let queue = Queue::new(&client, "/queue");
    let other = Queue::new(&server.client().await, "/queue");
    for n in 0..100 {
        other.put(&[n]).await.unwrap();
    }
    assert_eq!(queue.take().await.unwrap(), [0]);
    for _ in 1..99 {
        other.take().await.unwrap();
    }
    let before = client.metrics().requests;
    assert_eq!(queue.take().await.unwrap(), [99]);
    let requests = client.metrics().requests - before;
    assert!(requests < 10, "{requests} requests");
}

#[tokio::test]
async fn elements_that_others_take_right_after_a_list_cost_few_reads() {
    for waits in [true, false] {
        let server = TestServer::new(&format!("queue-overtaken-{waits}"));
        let client = server.client().await;
        let queue = Queue::new(&client, "/queue");
        let other = Queue::new(&server.client().await, "/queue");
        for n in 0..100 {
            other.put(&[n]).await.unwrap();
        }
        let mut taking = pin!(async {
            match waits {
                true => queue.take().await.map(Some),
                false => queue.try_take().await,
            }
        });
        assert!(step(&client, taking.as_mut()).await.is_pending());
        for _ in 0..99 {
            other.take().await.unwrap();
        }
        let before = client.metrics().requests;
        assert_eq!(taking.await.unwrap(), Some(vec![99]));
        let requests = client.metrics().requests - before;
        assert!(requests < 12, "{requests} requests");
    }
}

#[tokio::test]
async fn a_queue_that_was_made_anew_keeps_its_order() {
    let server = TestServer::new("queue-anew");
    let client = server.client().await;
    let queue = Queue::new(&client, "/queue");
    for data in [b"a", b"b"] {
        queue.put(data).await.unwrap();
    }
    assert_eq!(queue.take().await.unwrap(), b"a");
    client.delete("/queue/qn-0000000001", None).await.unwrap();
    client.delete("/queue", None).await.unwrap();
    for data in [b"c", b"d"] {
        queue.put(data).await.unwrap();
    }
    assert_eq!(queue.take().await.unwrap(), b"c");
}

#[tokio::test]
async fn urgent_elements_come_first() {
    let server = TestServer::new("priorities");
    let client = server.client().await;
    let queue = PriorityQueue::new(&client, "/queue");
    assert_eq!(Priority::new(1000), None);
    let soon = Priority::new(7).unwrap();
    for (data, priority) in [
        ("c", Priority::NORMAL),
        ("e", Priority::LEAST_URGENT),
        ("a", Priority::MOST_URGENT),
        ("d", Priority::NORMAL),
        ("b", soon),
    ] {
        queue.put(data.as_bytes(), priority).await.unwrap();
    }
    assert_eq!(queue.count().await.unwrap(), 5);
    for expected in ["a", "b", "c", "d"] {
        assert_eq!(queue.take().await.unwrap(), expected.as_bytes());
    }
    assert_eq!(queue.try_take().await.unwrap(), Some(b"e".to_vec()));
}

#[tokio::test]
async fn waiting_for_the_first_element_creates_nothing() {
    let server = TestServer::new("queue-missing");
    let client = server.client().await;
    let queue = Queue::new(&client, "/queue");
    let waiting = queue.clone();
    let waiting = tokio::spawn(async move { waiting.take().await });
    while !client
        .check_watches("/queue", WatcherType::Any)
        .await
        .unwrap()
    {}
    assert_eq!(client.exists("/queue").await.unwrap(), None);
    queue.put(b"1").await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap(), b"1");
}

#[tokio::test]
async fn an_element_is_taken_at_most_once() {
    let server = TestServer::new("queue-taken");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let queue = Queue::new(&client, "/queue");
    queue.put(b"1").await.unwrap();
    let other = server.client().await;
    let (_, _, changed) = other.get_children_and_watch("/queue").await.unwrap();
    relay.mute_at(OpCode::Delete);
    let breaking = async {
        changed.changed().await.unwrap();
        relay.cut();
    };
    let (taken, ()) = tokio::join!(queue.take(), breaking);
    let error = taken.unwrap_err();
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    assert_eq!(queue.try_take().await.unwrap(), None);
}

#[tokio::test]
async fn an_element_whose_outcome_is_unknown_is_not_put_twice() {
    let server = TestServer::new("queue-unknown");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let queue = Queue::new(&client, "/queue");
    queue.put(b"1").await.unwrap();
    let other = server.client().await;
    let (_, _, changed) = other.get_children_and_watch("/queue").await.unwrap();
    relay.set(Network::Mute);
    let breaking = async {
        changed.changed().await.unwrap();
        relay.cut();
    };
    let (put, ()) = tokio::join!(queue.put(b"2"), breaking);
    let error = put.unwrap_err();
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    assert_eq!(queue.count().await.unwrap(), 2);
}

#[tokio::test]
async fn work_comes_back_when_its_consumer_is_lost() {
    let server = TestServer::new("work-queue");
    let victim = server.client().await;
    let lost = WorkQueue::new(&victim, "/work");
    for data in [b"a", b"b", b"c"] {
        lost.put(data, Priority::NORMAL).await.unwrap();
    }
    // One session takes two elements at the same time.
    let (one, other) = tokio::join!(lost.take(), lost.take());
    let mut taken = [one.unwrap(), other.unwrap()];
    taken.sort_by(|one, other| one.data().cmp(other.data()));
    assert_eq!([taken[0].data(), taken[1].data()], [b"a", b"b"]);
    let queue = WorkQueue::new(&server.client().await, "/work");
    let third = queue.take().await.unwrap();
    assert_eq!(third.data(), b"c");
    third.done().await.unwrap();
    let waiting = queue.clone();
    let waiting = tokio::spawn(async move { waiting.take().await });
    victim.close().await;
    let first = waiting.await.unwrap().unwrap();
    let second = queue.take().await.unwrap();
    let mut back = [first.data().to_vec(), second.data().to_vec()];
    back.sort();
    assert_eq!(back, [b"a", b"b"]);
    first.done().await.unwrap();
    second.done().await.unwrap();
    assert_eq!(queue.count().await.unwrap(), 0);
}

#[tokio::test]
async fn work_is_done_once_even_if_the_answer_to_its_end_is_lost() {
    let server = TestServer::new("work-done");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let queue = WorkQueue::new(&client, "/work");
    queue.put(b"a", Priority::NORMAL).await.unwrap();
    let job = queue.take().await.unwrap();
    let other = server.client().await;
    let (_, _, gone) = other.get_data_and_watch(job.path()).await.unwrap();
    relay.mute_at(OpCode::Multi);
    let breaking = async {
        gone.changed().await.unwrap();
        relay.cut();
    };
    let (done, ()) = tokio::join!(job.done(), breaking);
    done.unwrap();
    assert_eq!(queue.count().await.unwrap(), 0);
}

#[tokio::test]
async fn a_lost_answer_to_the_end_of_work_ends_no_later_job_of_the_same_name() {
    let server = TestServer::new("work-again");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let queue = WorkQueue::new(&client, "/jobs");
    queue.put(b"a", Priority::NORMAL).await.unwrap();
    let job = queue.take().await.unwrap();
    let (other, path) = (server.client().await, job.path().to_owned());
    let (_, _, gone) = other.get_data_and_watch(&path).await.unwrap();
    relay.mute_at(OpCode::Multi);
    let later = async {
        gone.changed().await.unwrap();
        // Lets the numbers begin anew.
        other.delete("/jobs/entries", None).await.unwrap();
        let queue = WorkQueue::new(&other, "/jobs");
        queue.put(b"b", Priority::NORMAL).await.unwrap();
        let job = queue.take().await.unwrap();
        relay.cut();
        job
    };
    let (done, later) = tokio::join!(job.done(), later);
    done.unwrap();
    assert_eq!((later.path(), queue.count().await.unwrap()), (&*path, 1));
}

#[tokio::test]
async fn a_job_whose_znode_was_deleted_leaves_its_successor_alone() {
    for is_done in [true, false] {
        let server = TestServer::new(&format!("job-successor-{is_done}"));
        let (client, other) = (server.client().await, server.client().await);
        let queue = WorkQueue::new(&client, "/jobs");
        queue.put(b"", Priority::NORMAL).await.unwrap();
        let old = queue.take().await.unwrap();
        other.delete(old.path(), None).await.unwrap();
        let new = WorkQueue::new(&other, "/jobs").take().await.unwrap();
        if is_done {
            let error = old.done().await.unwrap_err();
            assert!(error.is(grevy_client::ErrorCode::NoNode), "{error}");
        } else {
            client.sync("/").await.unwrap();
            drop(old);
        }
        // A deletion in the background needs up to two round trips.
        for _ in 0..3 {
            client.sync("/").await.unwrap();
        }
        assert!(new.verify().await.unwrap());
        new.done().await.unwrap();
    }
}

#[tokio::test]
async fn a_dropped_job_is_the_next_one_to_take() {
    let server = TestServer::new("job-dropped");
    let queue = WorkQueue::new(&server.client().await, "/jobs");
    for data in [b"first", b"later"] {
        queue.put(data, Priority::NORMAL).await.unwrap();
    }
    for _ in 0..3 {
        assert_eq!(queue.take().await.unwrap().data(), b"first");
    }
}

#[tokio::test]
async fn a_job_that_may_not_be_read_gives_an_error_instead_of_a_wait() {
    let server = TestServer::new("job-unreadable");
    let client = server.client().await;
    let queue = WorkQueue::new(&client, "/jobs");
    queue.put(b"", Priority::NORMAL).await.unwrap();
    let entry = "/jobs/entries/entry-100-0000000000";
    let mut unreadable = Acl::READ;
    unreadable.perms = perms::WRITE;
    client.set_acl(entry, &[unreadable], None).await.unwrap();
    let error = queue.take().await.unwrap_err();
    assert!(error.is(grevy_client::ErrorCode::NoAuth), "{error}");
}
