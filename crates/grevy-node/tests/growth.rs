//! The work for a request grows no faster than the request or its result.
//!
//! Each request is made in two sizes, one sixteen times the other. This thread's processor time may
//! grow by 32 times, which leaves room for caches and noise. Quadratic work would grow by 256
//! times.

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "node/cluster/mod.rs"]
mod cluster;
#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "node/world.rs"]
mod world;

use cluster::{Cluster, create_record};
use grevy_node::{ClientId, NodeConfig};
use grevy_proto::acl::perms;
use grevy_proto::membership::EnsembleMembers;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{
    Check, Create, Delete, PathOnly, Read, SetData, SetWatches, SetWatches2, WatchOf,
};
use grevy_proto::{Acl, Encode, ErrorCode, Id, OpCode, Zxid};
use std::time::{Duration, Instant};
use world::World;

const SMALL: usize = 250;
const TIMES: usize = 16;
const PATIENCE: Duration = Duration::from_secs(30);
/// Shorter times are noise.
const LEAST: Duration = Duration::from_micros(50);

/// Processor time of this thread; elapsed time, if the system does not tell.
fn processor_time(start: Instant) -> Duration {
    // The system updates its account when a thread yields.
    std::thread::yield_now();
    let told = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let nanos = told.and_then(|text| text.split(' ').next()?.parse().ok());
    nanos.map_or_else(|| start.elapsed(), Duration::from_nanos)
}

/// Compares both sizes: `prepare` makes a world for a request of a size, `ask` makes the request.
#[track_caller]
fn check<W, T>(prepare: impl Fn(usize) -> (W, T), ask: impl Fn(&mut W, T)) {
    let start = Instant::now();
    let least_of_three = |size| {
        let one = |_| {
            let (mut world, state) = prepare(size);
            let before = processor_time(start);
            ask(&mut world, state);
            processor_time(start).saturating_sub(before)
        };
        (0..3).map(one).min().unwrap_or_default()
    };
    let measure = || {
        (
            least_of_three(SMALL).max(LEAST),
            least_of_three(SMALL * TIMES),
        )
    };
    let is_linear = |(small, large): &(Duration, Duration)| *large <= *small * 2 * TIMES as u32;
    // A machine may become twice as slow between two measurements. Quadratic work fails each time.
    let first = measure();
    let holds = is_linear(&first) || (0..2).any(|_| is_linear(&measure()));
    assert!(holds, "{:?} became {:?}", first.0, first.1);
}

struct Multi<'a>(Vec<MultiOp<'a>>);

impl Encode for Multi<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_multi(&self.0, out);
    }
}

fn create(path: String, flags: i32) -> MultiOp<'static> {
    let create = Create {
        path: path.into(),
        data: Some(b"x"),
        acl: vec![Acl::OPEN],
        flags,
    };
    MultiOp::Create(OpCode::Create, create)
}

/// Makes a request that must succeed, and returns the record of its reply.
fn finish(world: &mut World, client: ClientId, op: OpCode, record: &impl Encode) -> Vec<u8> {
    world.send(client, op, record);
    world.sync();
    let mut frames = world.frames(client);
    let last = frames.pop().expect("a reply");
    assert_eq!(last.err, ErrorCode::Ok);
    last.body
}

fn config() -> NodeConfig {
    let mut config = NodeConfig::default();
    config.prepare.enforce_quota = true;
    config
}

/// Creates a client, and `count` children of `/a` with `flags`.
fn with_children(count: usize, flags: i32) -> (World, ClientId) {
    let mut world = World::with(config());
    let (client, _) = world.connect();
    let children = (0..count).map(|n| create(format!("/a/{n}"), flags));
    let parts = std::iter::once(create("/a".into(), 0)).chain(children);
    finish(&mut world, client, OpCode::Multi, &Multi(parts.collect()));
    (world, client)
}

fn multi_over_children(part: fn(String) -> MultiOp<'static>) {
    check(
        |size| {
            let (world, client) = with_children(size, 0);
            let parts = (0..size).map(|n| part(format!("/a/{n}"))).collect();
            (world, (client, Multi(parts)))
        },
        |world, (client, multi)| {
            finish(world, client, OpCode::Multi, &multi);
        },
    );
}

#[test]
fn multi_of_deletes() {
    multi_over_children(|path| {
        MultiOp::Delete(Delete {
            path: path.into(),
            version: -1,
        })
    });
}

#[test]
fn multi_of_sets() {
    multi_over_children(|path| {
        MultiOp::SetData(SetData {
            path: path.into(),
            data: Some(b"longer"),
            version: -1,
        })
    });
}

#[test]
fn multi_of_checks() {
    multi_over_children(|path| {
        MultiOp::Check(Check {
            path: path.into(),
            version: -1,
        })
    });
}

/// Creates a client and `/a`, whose list has `count` entries. The last one lets the client do everything.
fn with_long_list(count: usize) -> (World, ClientId) {
    let mut world = World::with(config());
    let (client, _) = world.connect();
    let others = (1..count).map(|n| match n % 2 {
        0 => Id::new("ip", format!("10.{}.{}.0/24", n >> 8, n & 255)),
        _ => Id::new("digest", format!("user{n}:x")),
    });
    let create = Create {
        path: "/a".into(),
        data: None,
        acl: others
            .chain([Id::new("ip", "127.0.0.1")])
            .map(|id| Acl {
                perms: perms::ALL,
                id,
            })
            .collect(),
        flags: 0,
    };
    finish(&mut world, client, OpCode::Create, &create);
    (world, client)
}

/// Checks `/a` so many times in one multi.
fn check_often(world: &mut World, (client, times): (ClientId, usize)) {
    let check = |_| {
        MultiOp::Check(Check {
            path: "/a".into(),
            version: -1,
        })
    };
    let multi = Multi((0..times).map(check).collect());
    finish(world, client, OpCode::Multi, &multi);
}

#[test]
fn multi_of_checks_of_a_znode_with_a_long_access_list() {
    let prepare = |size| {
        let (world, client) = with_long_list(size);
        (world, (client, size))
    };
    check(prepare, check_often);
}

#[test]
fn loading_a_snapshot_with_a_long_access_list_in_pieces() {
    let prepare = |size| {
        let (mut world, mut body) = (with_long_list(size).0, Vec::new());
        world.tree.start_snapshot();
        while world.tree.snapshot_slice(100, &mut body) {}
        (world, body)
    };
    check(prepare, |world, body| {
        let mut loader = grevy_tree::Loader::new(world.tree.config().clone(), Zxid(1));
        for piece in body.chunks(200) {
            loader.feed(piece).unwrap();
        }
        assert_eq!(loader.finish().unwrap().digest(), world.tree.digest());
    });
}

#[test]
fn multi_of_checks_of_a_znode_with_one_long_entry_in_its_access_list() {
    let prepare = |size| {
        let mut world = World::with(config());
        let (client, _) = world.connect();
        let id = Id::new("ip", "0".repeat(size) + "127.0.0.1");
        let perms = perms::ALL;
        let create = Create {
            path: "/a".into(),
            data: None,
            acl: vec![Acl { perms, id }],
            flags: 0,
        };
        finish(&mut world, client, OpCode::Create, &create);
        (world, (client, size))
    };
    check(prepare, check_often);
}

#[test]
fn reconfiguration_with_many_joining_servers() {
    let members = EnsembleMembers::parse("server.1=a:1:2;3").unwrap();
    let joiner = |id| format!("server.{id}=host{id}:1:2;host{id}:3,");
    check(
        |size| ((), (2..size).map(joiner).collect::<String>()),
        |(), joining| assert!(members.reconfigure(Some(&joining), None, None, 1).is_ok()),
    );
}

#[test]
fn reconfiguration_with_many_groups() {
    let members = EnsembleMembers::parse("server.1=a:1:2;3").unwrap();
    let group = |id| format!("group.{id}={id},");
    check(
        |size| ((), (0..size).map(group).collect::<String>()),
        |(), groups| assert!(members.reconfigure(None, None, Some(&groups), 1).is_err()),
    );
}

/// Others may not read the parent, so its list is needed for each event, and kept with each change.
#[test]
fn multi_of_creates_below_a_watched_parent_with_a_long_access_list() {
    check(
        |size| {
            let (mut world, client) = with_long_list(size);
            let watch = WatchOf {
                path: "/a".into(),
                kind: 0,
            };
            finish(&mut world, client, OpCode::AddWatch, &watch);
            let parts = (0..size).map(|n| create(format!("/a/{n}"), 0)).collect();
            (world, (client, Multi(parts)))
        },
        |world, (client, multi)| {
            finish(world, client, OpCode::Multi, &multi);
        },
    );
}

#[test]
fn multi_of_creates_below_one_parent_that_is_watched() {
    check(
        |size| {
            let (mut world, client) = with_children(0, 0);
            let watch = WatchOf {
                path: "/".into(),
                kind: 1,
            };
            finish(&mut world, client, OpCode::AddWatch, &watch);
            let parts = (0..size).map(|n| create(format!("/a/{n}"), 0)).collect();
            (world, (client, Multi(parts)))
        },
        |world, (client, multi)| {
            finish(world, client, OpCode::Multi, &multi);
        },
    );
}

#[test]
fn multi_that_fails_at_its_end() {
    check(
        |size| {
            let (world, client) = with_children(0, 0);
            let mut parts: Vec<_> = (0..size).map(|n| create(format!("/a/{n}"), 0)).collect();
            parts.push(create("/a/0".into(), 0));
            (world, (client, Multi(parts)))
        },
        |world, (client, multi)| {
            finish(world, client, OpCode::Multi, &multi);
        },
    );
}

#[test]
fn multi_read() {
    check(
        |size| {
            let (world, client) = with_children(size, 0);
            let read = |n| Read {
                path: format!("/a/{n}").into(),
                watch: false,
            };
            let parts = (0..size).map(|n| MultiOp::Read(OpCode::GetData, read(n)));
            (world, (client, Multi(parts.collect())))
        },
        |world, (client, multi)| {
            finish(world, client, OpCode::MultiRead, &multi);
        },
    );
}

#[test]
fn end_of_a_session_with_ephemeral_znodes() {
    check(
        |size| with_children(size, 1),
        |world, client| {
            finish(world, client, OpCode::CloseSession, &());
        },
    );
}

#[test]
fn sessions_that_expire_together() {
    check(
        |size| {
            let mut world = World::new();
            for _ in 0..size {
                world.connect();
            }
            (world, size)
        },
        |world, size| {
            world.advance(Duration::from_secs(20));
            assert_eq!(world.expired.len(), size);
        },
    );
}

/// The leader dies while so many clients of each follower create ephemeral znodes, ten each.
fn check_change_of_leader(local_sessions: bool) {
    check(
        |size| {
            let mut cluster = Cluster::new(3, 0, 1);
            cluster.configure(|config| {
                config.local_sessions = local_sessions;
                config.upgrade_local_sessions = true;
            });
            cluster.start_all();
            cluster.all_serve(PATIENCE);
            let leader = cluster.leader().unwrap();
            let mut clients = Vec::new();
            for at in (0..size).map(|number| (leader + 1 + number % 2) % 3) {
                clients.push((at, cluster.connect(at)));
                cluster.finish_all();
            }
            cluster.kill(leader);
            for (at, client) in clients.repeat(10) {
                cluster.request(at, client, OpCode::Create, &create_record("/a", 3));
            }
            (cluster, ())
        },
        |cluster, ()| cluster.run_within("a leader", PATIENCE, |it| it.leader().is_some()),
    );
}

#[test]
fn writes_that_wait_for_a_new_leader() {
    check_change_of_leader(false);
}

#[test]
fn local_sessions_that_become_global_under_a_new_leader() {
    check_change_of_leader(true);
}

/// Each sync makes the leader ping its followers.
#[test]
fn syncs_beside_many_sessions_at_a_follower() {
    check(
        |size| {
            let mut cluster = Cluster::new(3, 0, 1);
            cluster.start_all();
            cluster.all_serve(PATIENCE);
            let leader = cluster.leader().unwrap();
            let client = cluster.connect(leader);
            for _ in 0..size {
                cluster.connect((leader + 1) % 3);
                cluster.finish_all();
            }
            (cluster, (leader, client, size))
        },
        |cluster, (leader, client, size)| {
            for _ in 0..size / 10 {
                cluster.sync(leader, client);
                cluster.finish_all_due();
            }
            assert_eq!(cluster.replies(leader, client).len(), size / 10);
        },
    );
}

#[test]
fn watches_set_again_and_removed() {
    let path = |n: usize| format!("/a/{n}");
    check(
        |size| {
            let (world, client) = with_children(size, 0);
            let paths: Vec<_> = (0..size).map(|n| path(n).into()).collect();
            let watches = SetWatches2 {
                standard: SetWatches {
                    relative_zxid: Zxid(i64::MAX),
                    data: paths.clone(),
                    exist: Vec::new(),
                    child: paths.clone(),
                },
                persistent: paths.clone(),
                persistent_recursive: paths,
            };
            (world, (client, watches, size))
        },
        |world, (client, watches, size)| {
            finish(world, client, OpCode::SetWatches2, &watches);
            for n in 0..size {
                let watch = WatchOf {
                    path: path(n).into(),
                    kind: 3,
                };
                finish(world, client, OpCode::RemoveWatches, &watch);
            }
        },
    );
}

#[test]
fn reads_of_many_children_and_ephemeral_znodes() {
    for op in [OpCode::GetChildren2, OpCode::GetEphemerals] {
        check(
            |size| with_children(size, 1),
            |world, client| {
                let read = Read {
                    path: "/a".into(),
                    watch: false,
                };
                finish(world, client, op, &read);
            },
        );
    }
}

/// The request has a few bytes, so its cost must not depend on the number of znodes.
#[test]
fn number_of_all_znodes_below_one() {
    let (mut world, client) = with_children(SMALL * TIMES, 0);
    let path = PathOnly { path: "/a".into() };
    let start = Instant::now();
    let before = processor_time(start);
    for _ in 0..100 {
        let count = finish(&mut world, client, OpCode::GetAllChildrenNumber, &path);
        assert_eq!(count, (SMALL as i32 * TIMES as i32).to_bytes());
    }
    let took = processor_time(start).saturating_sub(before);
    assert!(took < Duration::from_millis(100), "{took:?}");
}

/// The znode is below a quota and a recursive watch.
#[test]
fn change_of_a_deep_znode() {
    check(
        |size| {
            let (mut world, client) = with_children(0, 0);
            for path in [
                "/zookeeper/quota/a",
                "/zookeeper/quota/a/zookeeper_limits",
                "/zookeeper/quota/a/zookeeper_stats",
            ] {
                world.create(client, path, 0);
            }
            let mut path = String::from("/a");
            for _ in 0..size / 4 {
                path.push_str("/b");
                world.create(client, &path, 0);
            }
            world.sync();
            world.take_output(client);
            for path in ["/", "/a/b/b"] {
                let watch = WatchOf {
                    path: path.into(),
                    kind: 1,
                };
                finish(&mut world, client, OpCode::AddWatch, &watch);
            }
            (world, (client, path))
        },
        |world, (client, path)| {
            for data in [&b"1"[..], b"22", b"333", b"", b"4444"] {
                let set = SetData {
                    path: path.as_str().into(),
                    data: Some(data),
                    version: -1,
                };
                finish(world, client, OpCode::SetData, &set);
            }
        },
    );
}

/// The hash of the tree's other tables gives these addresses the same value, whatever its seed.
#[test]
fn create_with_many_ipv6_addresses_that_end_alike() {
    check(
        |size| {
            let entry = |n| Acl {
                perms: perms::ALL,
                id: Id::new("ip", format!("{n:x}::dd50:7cc9:b729:acc0")),
            };
            let create = Create {
                path: "/b".into(),
                data: None,
                acl: (0..size).map(entry).collect(),
                flags: 0,
            };
            let (world, client) = with_children(0, 0);
            (world, (client, create))
        },
        |world, (client, create)| {
            finish(world, client, OpCode::Create, &create);
        },
    );
}
