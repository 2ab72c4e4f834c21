//! Groups and services.

use crate::victim::{Fate, Victim};
use grevy_client::OpCode;
use grevy_recipes::{Change, Discovery, Group, Instance};
use grevy_testing::{Relay, TestServer};
use std::time::Duration;

#[tokio::test]
async fn members_are_known_while_their_sessions_last() {
    for fate in Fate::ALL {
        let server = TestServer::new(&format!("group-{fate:?}"));
        let client = server.client().await;
        let group = Group::new(&client, "/deep/group");
        assert!(group.members().await.unwrap().is_empty());
        let mine = group.join("a", b"1").await.unwrap();
        let victim = Victim::new(&server).await;
        let theirs = Group::new(&victim.client, "/deep/group");
        let old = theirs.join("b", b"2").await.unwrap();
        mine.set_data(b"3").await.unwrap();
        let members = group.members().await.unwrap();
        let members: Vec<_> = members
            .iter()
            .map(|(name, data)| (&name[..], &data[..]))
            .collect();
        assert_eq!(members, [("a", &b"3"[..]), ("b", b"2")]);
        // A new session of the same member waits until the old one is over.
        let again = tokio::spawn(async move { group.join("b", b"4").await.unwrap() });
        victim.meet(fate, &server).await;
        let new = again.await.unwrap();
        assert!(new.token() > old.token());
        new.leave().await.unwrap();
        victim.recover().await;
        assert!(old.set_data(b"").await.unwrap_err().ends_session());
    }
}

#[tokio::test]
async fn members_join_and_change_their_data_once_even_if_answers_are_lost() {
    let server = TestServer::new("group-lost");
    let relay = Relay::to(&server).await;
    let client = relay.connector().connect().await.unwrap();
    let other = server.client().await;
    let group = Group::new(&client, "/group");
    group
        .join("first", b"")
        .await
        .unwrap()
        .leave()
        .await
        .unwrap();
    let path = "/group/a";
    let (_, joined) = other.exists_and_watch(path).await.unwrap();
    relay.mute_at(OpCode::Create2);
    let breaking = async {
        joined.changed().await.unwrap();
        relay.cut();
    };
    let (member, ()) = tokio::join!(group.join("a", b"1"), breaking);
    let member = member.unwrap();
    let (_, stat, changed) = other.get_data_and_watch(path).await.unwrap();
    assert_eq!(member.token(), stat.czxid);
    relay.mute_at(OpCode::SetData);
    let breaking = async {
        changed.changed().await.unwrap();
        relay.cut();
    };
    let (set, ()) = tokio::join!(member.set_data(b"2"), breaking);
    set.unwrap();
    let (data, stat) = other.get_data(path).await.unwrap();
    assert_eq!((&data[..], stat.version), (&b"2"[..], 1));
}

#[tokio::test]
async fn joining_and_leaving_members_are_reported() {
    let server = TestServer::new("group-watch");
    let client = server.client().await;
    let group = Group::new(&client, "/group");
    let mut watch = group.watch().await.unwrap();
    let member = group.join("a", b"1").await.unwrap();
    assert_eq!(
        watch.next().await.unwrap(),
        Change::Added("/group".to_owned())
    );
    assert_eq!(
        watch.next().await.unwrap(),
        Change::Added("/group/a".to_owned())
    );
    drop(member);
    let change = watch.next().await.unwrap();
    assert!(
        matches!(change, Change::Removed(path, last) if path == "/group/a" && last.data == b"1")
    );
}

#[tokio::test]
async fn services_are_found_with_their_health() {
    let server = TestServer::new("discovery");
    let client = server.client().await;
    let discovery = Discovery::new(&client, "/services");
    let mut view = discovery.watch("search").await.unwrap();
    assert_eq!(view.instances().count(), 0);
    let victim = Victim::new(&server).await;
    let here = Instance::new("search", "1", "10.0.0.1", 8080);
    let mut registration = Discovery::new(&victim.client, "/services")
        .register(here.clone())
        .await
        .unwrap();
    view.next().await.unwrap();
    assert_eq!(view.instances().collect::<Vec<_>>(), [&here]);
    registration.set_enabled(false).await.unwrap();
    view.next().await.unwrap();
    assert!(view.instances().all(|instance| !instance.is_enabled));
    assert_eq!(discovery.services().await.unwrap(), ["search"]);
    victim.meet(Fate::CutOff, &server).await;
    view.next().await.unwrap();
    assert_eq!(view.instances().count(), 0);
    let registration = discovery.register(here).await.unwrap();
    assert!(registration.membership().verify().await.unwrap());
    registration.unregister().await.unwrap();
}

#[tokio::test]
async fn a_deleted_member_that_leaves_does_not_remove_its_successor() {
    let server = TestServer::new("group-successor");
    let (client, other) = (server.client().await, server.client().await);
    let old = Group::new(&client, "/group").join("a", b"").await.unwrap();
    other.delete(old.path(), None).await.unwrap();
    let new = Group::new(&other, "/group").join("a", b"").await.unwrap();
    old.leave().await.unwrap();
    assert!(new.verify().await.unwrap());
}

#[tokio::test]
async fn a_dropped_membership_ends_before_the_next_request_also_after_new_data() {
    let server = TestServer::new("member-dropped");
    let group = Group::new(&server.client().await, "/workers");
    let membership = group.join("a", b"idle").await.unwrap();
    membership.set_data(b"busy").await.unwrap();
    drop(membership);
    assert!(group.members().await.unwrap().is_empty());
}

#[tokio::test]
async fn data_that_no_server_takes_is_given_up_and_the_session_goes_on() {
    let server = TestServer::new("group-too-long");
    let client = server.client().await;
    let (group, long) = (Group::new(&client, "/group"), vec![0; 2 << 20]);
    let member = group.join("a", b"1").await.unwrap();
    let attempts = async {
        let joined = group.join("b", &long).await.map(drop);
        [joined, member.set_data(&long).await]
    };
    let results = tokio::time::timeout(Duration::from_secs(60), attempts).await;
    for result in results.expect("both attempts end") {
        let text = result.unwrap_err().to_string();
        assert!(text.contains("jute.maxbuffer"), "{text}");
    }
    assert_eq!(group.members().await.unwrap()["a"], b"1");
}
