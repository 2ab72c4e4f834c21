//! Barriers of both kinds.

use crate::steps::step;
use crate::victim::{Fate, Victim};
use grevy_client::OpCode;
use grevy_recipes::{Barrier, DoubleBarrier};
use grevy_testing::{Relay, TestServer};
use std::pin::pin;
use std::task::Poll;

#[tokio::test]
async fn a_barrier_stands_until_it_is_lifted() {
    let server = TestServer::new("barrier");
    let client = server.client().await;
    let barrier = Barrier::new(&client, "/deep/barrier");
    barrier.wait().await.unwrap();
    assert!(barrier.raise().await.unwrap());
    assert!(!barrier.raise().await.unwrap());
    let waiting = barrier.clone();
    let waiting = tokio::spawn(async move { waiting.wait().await });
    // Another session may lift the barrier.
    let other = Barrier::new(&server.client().await, "/deep/barrier");
    assert!(!waiting.is_finished());
    assert!(other.lift().await.unwrap());
    assert!(!other.lift().await.unwrap());
    waiting.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_lift_ends_the_wait_although_the_barrier_is_raised_again_at_once() {
    let server = TestServer::new("barrier-again");
    let client = server.client().await;
    let barrier = Barrier::new(&client, "/barrier");
    barrier.raise().await.unwrap();
    let mut waiting = pin!(barrier.wait());
    assert!(step(&client, waiting.as_mut()).await.is_pending());
    // New data is no lift.
    client.set_data("/barrier", b"new", None).await.unwrap();
    for _ in 0..2 {
        assert!(step(&client, waiting.as_mut()).await.is_pending());
    }
    barrier.lift().await.unwrap();
    barrier.raise().await.unwrap();
    assert!(step(&client, waiting.as_mut()).await.is_pending());
    let waited = step(&client, waiting).await;
    assert!(matches!(waited, Poll::Ready(Ok(()))), "{waited:?}");
}

#[tokio::test]
async fn a_barrier_that_somebody_else_raised_again_is_not_lifted() {
    let server = TestServer::new("barrier-lost");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let other = server.client().await;
    let theirs = Barrier::new(&other, "/barrier");
    theirs.raise().await.unwrap();
    relay.mute_at(OpCode::Delete);
    let breaking = async {
        theirs.wait().await.unwrap();
        theirs.raise().await.unwrap();
        relay.cut();
    };
    let ours = Barrier::new(&client, "/barrier");
    let (lifted, ()) = tokio::join!(ours.lift(), breaking);
    assert!(lifted.unwrap());
    assert!(other.exists("/barrier").await.unwrap().is_some());
}

#[tokio::test]
async fn members_enter_and_leave_together() {
    let server = TestServer::new("double-barrier");
    let mut tasks = Vec::new();
    for _ in 0..3 {
        let client = server.client().await;
        tasks.push(tokio::spawn(async move {
            let barrier = DoubleBarrier::new(&client, "/barrier", 3);
            for _ in 0..3 {
                let inside = barrier.enter().await.unwrap();
                let (names, _) = client.get_children("/barrier").await.unwrap();
                assert!(names.iter().any(|name| name == "ready"), "{names:?}");
                inside.leave().await.unwrap();
            }
        }));
        if tasks.len() == 2 {
            tokio::task::yield_now().await;
            assert!(tasks.iter().all(|task| !task.is_finished()));
        }
    }
    for task in tasks {
        task.await.unwrap();
    }
}

#[tokio::test]
async fn a_double_barrier_closes_in_the_transaction_that_lets_its_members_out() {
    let server = TestServer::new("double-barrier-closes");
    let client = server.client().await;
    let barrier = DoubleBarrier::new(&client, "/barrier", 2);
    let (first, second) = tokio::try_join!(barrier.enter(), barrier.enter()).unwrap();
    let before = client.set_data("/", b"", None).await.unwrap().mzxid;
    tokio::try_join!(first.leave(), second.leave()).unwrap();
    let after = client.set_data("/", b"", None).await.unwrap().mzxid;
    assert_eq!(after.0 - before.0, 3, "each member writes once");
    assert!(client.exists("/barrier/ready").await.unwrap().is_none());
}

#[tokio::test]
async fn the_last_member_leaves_although_its_answer_is_lost() {
    let server = TestServer::new("double-barrier-lost");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let other = server.client().await;
    let ours = DoubleBarrier::new(&client, "/barrier", 1);
    let inside = ours.enter().await.unwrap();
    relay.mute_at(OpCode::Multi);
    let next_time = async {
        Barrier::new(&other, "/barrier/ready").wait().await.unwrap();
        let theirs = DoubleBarrier::new(&other, "/barrier", 1);
        let inside = theirs.enter().await.unwrap();
        relay.cut();
        inside
    };
    let (left, _inside) = tokio::join!(inside.leave(), next_time);
    left.unwrap();
    assert!(other.exists("/barrier/ready").await.unwrap().is_some());
}

#[tokio::test]
async fn nobody_waits_for_a_member_that_is_gone() {
    for fate in Fate::ALL {
        let server = TestServer::new(&format!("double-barrier-{fate:?}"));
        let victim = Victim::new(&server).await;
        let theirs = DoubleBarrier::new(&victim.client, "/barrier", 2);
        let client = server.client().await;
        let ours = DoubleBarrier::new(&client, "/barrier", 2);
        let (theirs, ours) = tokio::join!(theirs.enter(), ours.enter());
        let (theirs, ours) = (theirs.unwrap(), ours.unwrap());
        victim.meet(fate, &server).await;
        ours.leave().await.unwrap();
        victim.recover().await;
        assert!(theirs.leave().await.unwrap_err().ends_session());
    }
}

#[tokio::test]
async fn a_member_that_came_late_waits_for_those_of_its_round_and_not_of_the_next() {
    let server = TestServer::new("double-barrier-late");
    let client = server.client().await;
    let options = grevy_client::CreateOptions::ephemeral();
    let ready = Barrier::new(&client, "/barrier/ready");
    Barrier::new(&client, "/barrier").raise().await.unwrap();
    client.create("/barrier/busy", b"", &options).await.unwrap();
    ready.raise().await.unwrap();
    let late = DoubleBarrier::new(&client, "/barrier", 3).enter().await;
    // A member of kazoo does this as soon as it begins to leave.
    ready.lift().await.unwrap();
    client.create("/barrier/next", b"", &options).await.unwrap();
    let mut leaving = pin!(late.unwrap().leave());
    for _ in 0..20 {
        assert!(step(&client, leaving.as_mut()).await.is_pending());
    }
    client.delete("/barrier/busy", None).await.unwrap();
    for _ in 0..20 {
        if let Poll::Ready(left) = step(&client, leaving.as_mut()).await {
            return left.unwrap();
        }
    }
    panic!("the member waits");
}
