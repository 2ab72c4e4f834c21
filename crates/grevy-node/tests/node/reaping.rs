//! Containers that have lost their last child are deleted, some at a time.

use crate::world::World;
use grevy_node::{ClientId, NodeConfig};
use grevy_proto::request::{Create, CreateTtl};
use grevy_proto::{Acl, OpCode};
use std::time::Duration;

const CONTAINERS: usize = 100;

fn containers(world: &World) -> usize {
    world.tree.containers(0).count()
}

/// A server with containers, all but the first of which have lost a child.
fn with_containers(config: NodeConfig) -> World {
    let mut world = World::with(config);
    let (client, _) = world.connect_for(Duration::from_secs(40));
    for number in 0..CONTAINERS {
        let path = format!("/{number:03}");
        create_container(&mut world, client, &path);
        let child = format!("{path}/child");
        world.create(client, &child, 0);
        if number > 0 {
            world.delete(client, &child);
        }
    }
    world.sync();
    assert_eq!(containers(&world), CONTAINERS);
    world
}

fn create_container(world: &mut World, client: ClientId, path: &str) {
    let container = Create {
        path: path.into(),
        data: None,
        acl: vec![Acl::OPEN],
        flags: 4,
    };
    world.send(client, OpCode::CreateContainer, &container);
}

fn create_brief(world: &mut World, client: ClientId, path: &str) {
    let create = Create {
        path: path.into(),
        data: None,
        acl: vec![Acl::OPEN],
        flags: 5,
    };
    world.send(client, OpCode::CreateTtl, &CreateTtl { create, ttl: 1 });
}

#[test]
fn abandoned_containers_are_deleted_in_several_calls() {
    let mut world = with_containers(NodeConfig::default());
    world.expire(Duration::from_secs(60));
    world.sync();
    assert!((2..CONTAINERS).contains(&containers(&world)));
    world.advance(Duration::from_secs(1));
    assert_eq!(containers(&world), 1, "one has a child");
}

#[test]
fn a_container_that_is_being_created_anew_stays() {
    let mut world = with_containers(NodeConfig::default());
    world.advance(Duration::from_secs(59));
    let (client, _) = world.connect();
    world.delete(client, "/001");
    create_container(&mut world, client, "/001");
    world.expire(Duration::from_secs(1));
    world.advance(Duration::from_secs(1));
    assert!(world.tree.get("/001").is_some());
    assert_eq!(containers(&world), 2);
}

#[test]
fn containers_with_very_long_paths_are_deleted_one_at_a_time() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for name in ["a", "b"] {
        let path = format!("/{}", name.repeat(100_000));
        let child = format!("{path}/child");
        create_container(&mut world, client, &path);
        world.create(client, &child, 0);
        world.delete(client, &child);
        world.sync();
    }
    world.expire(Duration::from_secs(60));
    world.sync();
    assert_eq!(containers(&world), 1);
    world.advance(Duration::from_secs(1));
    assert_eq!(containers(&world), 0);
}

#[test]
fn containers_with_many_watchers_or_much_data_are_deleted_one_at_a_time() {
    for (watchers, len) in [(800, 0), (0, 500_000)] {
        let mut world = with_containers(NodeConfig::default());
        let (client, _) = world.connect();
        for path in ["/001", "/002"] {
            world.set(client, path, &vec![7; len]);
            world.sync();
            for _ in 0..watchers {
                let (watcher, _) = world.connect_for(Duration::from_secs(40));
                world.read(watcher, OpCode::GetChildren, path, true);
            }
        }
        world.expire(Duration::from_secs(60));
        world.sync();
        assert_eq!(containers(&world), CONTAINERS - 1, "{watchers} watchers");
        world.advance(Duration::from_secs(1));
        assert_eq!(containers(&world), 1);
    }
}

#[test]
fn no_more_containers_are_deleted_in_a_minute_than_allowed() {
    let config = NodeConfig {
        reap_per_minute: 15,
        ..NodeConfig::default()
    };
    let mut world = with_containers(config);
    for deleted in [15, 30, 45] {
        world.advance(Duration::from_secs(61));
        assert_eq!(containers(&world), CONTAINERS - deleted);
    }
}

#[test]
fn the_limit_for_a_minute_holds_with_a_longer_interval() {
    let mut world = with_containers(NodeConfig {
        reap_per_minute: 40,
        reap_interval: Duration::from_secs(3600),
        ..NodeConfig::default()
    });
    world.advance(Duration::from_secs(3540));
    for left in [CONTAINERS - 40, CONTAINERS - 80, 1] {
        world.advance(Duration::from_secs(61));
        assert_eq!(containers(&world), left);
    }
}

#[test]
fn no_further_containers_are_deleted_while_the_last_deletions_wait_for_the_disk() {
    let mut world = with_containers(NodeConfig::default());
    world.advance(Duration::from_secs(59));
    world.expire(Duration::from_secs(1));
    let proposed = world.unsynced().len();
    assert!(proposed > 0);
    (0..20).for_each(|_| world.expire(Duration::from_millis(10)));
    assert_eq!(world.unsynced().len(), proposed);
    world.advance(Duration::from_secs(1));
    assert_eq!(containers(&world), 1);
}

#[test]
fn a_ttl_znode_expires_although_more_containers_wait_than_may_be_deleted() {
    let config = NodeConfig {
        reap_per_minute: 15,
        ..NodeConfig::default()
    };
    let mut world = with_containers(config);
    let (client, _) = world.connect();
    create_brief(&mut world, client, "/brief");
    world.sync();
    assert!(world.tree.get("/brief").is_some());
    (0..2).for_each(|_| world.advance(Duration::from_secs(61)));
    assert!(world.tree.get("/brief").is_none());
}

#[test]
fn a_ttl_znode_expires_although_more_of_both_kinds_keep_coming_than_may_be_deleted() {
    let mut world = with_containers(NodeConfig {
        reap_per_minute: 5,
        ..NodeConfig::default()
    });
    let refill = |world: &mut World| {
        let (client, _) = world.connect();
        (0..20).for_each(|number| create_brief(world, client, &format!("/t{number}")));
        world.sync();
        client
    };
    let client = refill(&mut world);
    create_brief(&mut world, client, "/brief");
    world.sync();
    for _ in 0..16 {
        world.advance(Duration::from_secs(61));
        refill(&mut world);
    }
    assert!(world.tree.get("/brief").is_none());
}
