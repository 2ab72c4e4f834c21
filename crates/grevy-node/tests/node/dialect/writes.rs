//! Writes, alone and in transactions.

use super::*;
use grevy_node::audit::Answered;
use grevy_proto::request::WatchOf;

fn creation(path: &str, flags: i32) -> Create<'_> {
    Create {
        path: path.into(),
        data: Some(b"new"),
        acl: vec![Acl::OPEN],
        flags,
    }
}

fn deletion(path: &str, version: i32) -> Delete<'_> {
    let path = path.into();
    Delete { path, version }
}

fn all_of(path: &str, limit: i32) -> Recursive<'_> {
    let path = path.into();
    Recursive { path, limit }
}

/// Checks that ZooKeeper's own servers know every transaction in the log.
fn assert_log_is_zookeepers(world: &World) {
    for entry in &world.log {
        let entry = TxnEntry::from_bytes(entry).expect("a transaction");
        assert!((-11..=21).contains(&entry.header.op), "{entry:?}");
        if let Txn::Multi(parts) = &entry.txn {
            let known = [
                OpCode::Create,
                OpCode::Delete,
                OpCode::SetData,
                OpCode::Check,
            ];
            let is_known =
                |part: &Txn<'_>| known.contains(&part.op()) || part.op() == OpCode::Error;
            assert!(parts.iter().all(is_known), "{entry:?}");
        }
    }
}

#[test]
fn creating_a_znode_that_exists_leaves_it_alone() {
    let (mut world, client) = world();
    let op = OpCode::CreateIfNotExists;
    for (path, flags, expected) in [
        ("/a", 0, ErrorCode::Ok),
        ("/a", 0, ErrorCode::Ok),
        ("/a/b~", 1, ErrorCode::Ok),
        ("/none/b", 0, ErrorCode::NoNode),
        ("/a/b~/c", 0, ErrorCode::NoChildrenForEphemerals),
        ("/a/", 2, ErrorCode::BadArguments),
    ] {
        let frame = ask(&mut world, client, op, &creation(path, flags));
        assert_eq!(frame.err, expected, "{path}");
        let told = if expected == ErrorCode::Ok {
            path.to_bytes()
        } else {
            Vec::new()
        };
        assert_eq!(frame.body, told, "{path}");
        assert_eq!(frame.zxid, world.tree.last_zxid());
    }
    let stat = world.tree.get("/a").unwrap().stat();
    assert_eq!((stat.version, stat.num_children), (0, 1));
    assert!(stat.czxid < world.tree.last_zxid());
    assert_log_is_zookeepers(&world);
}

#[test]
fn deletions_that_are_tried_succeed_whether_they_delete_or_not() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b", "/c"]);
    for (path, version, expected) in [
        ("/none/b", -1, ErrorCode::Ok),
        ("/none", -1, ErrorCode::Ok),
        ("/a", -1, ErrorCode::Ok),
        ("/c", 7, ErrorCode::Ok),
        ("/", -1, ErrorCode::BadArguments),
    ] {
        let frame = ask(
            &mut world,
            client,
            OpCode::TryRemove,
            &deletion(path, version),
        );
        assert_eq!((frame.err, frame.body.len()), (expected, 0), "{path}");
    }
    assert!(world.tree.get("/a").is_some() && world.tree.get("/c").is_some());
    let request = deletion("/c", 0);
    assert_eq!(
        outcome(&mut world, client, OpCode::TryRemove, &request),
        ErrorCode::Ok
    );
    assert!(world.tree.get("/c").is_none());
    assert_log_is_zookeepers(&world);
}

#[test]
fn malformed_writes_are_refused() {
    let (mut world, client) = world();
    let one = deletion("/a", -1).to_bytes();
    let more = Parts::default().and(OpCode::CreateIfNotExists, &creation("/a", 0));
    for record in [&one[..5], &[one.clone(), more.to_bytes()].concat()] {
        let record = Raw(record.to_vec());
        assert_eq!(
            outcome(&mut world, client, OpCode::TryRemove, &record),
            ErrorCode::MarshallingError
        );
    }
    assert!(world.tree.get("/a").is_none());
    assert_eq!(
        outcome(&mut world, client, OpCode::TryRemove, &Raw(one)),
        ErrorCode::Ok
    );
}

#[test]
fn subtrees_are_deleted_as_a_whole_or_not_at_all() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b", "/a/b/c~", "/a-b", "/x", "/x/y"]);
    hide(&mut world, "/x/y");
    for (path, limit, expected) in [
        ("/", -1, ErrorCode::BadArguments),
        ("/zookeeper", -1, ErrorCode::BadArguments),
        ("/none/a", 1, ErrorCode::Ok),
        ("/none", 1, ErrorCode::Ok),
        ("/a", 2, ErrorCode::NotEmpty),
        ("/x", -1, ErrorCode::NoAuth),
    ] {
        let count = world.tree.znode_count();
        let frame = ask(
            &mut world,
            client,
            OpCode::RemoveRecursive,
            &all_of(path, limit),
        );
        assert_eq!((frame.err, frame.body.len()), (expected, 0), "{path}");
        assert_eq!(world.tree.znode_count(), count, "{path}");
    }
    let request = all_of("/a", 3);
    assert_eq!(
        outcome(&mut world, client, OpCode::RemoveRecursive, &request),
        ErrorCode::Ok
    );
    let root = ask(&mut world, client, OpCode::GetChildren, &read("/"));
    let mut left = names(&root.body);
    left.sort();
    assert_eq!(left, ["a-b", "x", "zookeeper"]);
    assert_log_is_zookeepers(&world);
}

#[test]
fn a_subtree_is_deleted_as_earlier_requests_will_leave_it() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/old", "/a/old/x"]);
    // Nothing of this is applied when the subtree is to be deleted.
    world.delete(client, "/a/old/x");
    world.delete(client, "/a/old");
    world.create(client, "/a/new", 0);
    world.create(client, "/a/new/y", 0);
    world.send(client, OpCode::RemoveRecursive, &all_of("/a", 3));
    world.create(client, "/a", 0);
    world.sync();
    let frames = world.frames(client);
    let failed = frames.iter().filter(|frame| frame.err != ErrorCode::Ok);
    assert_eq!((frames.len(), failed.count()), (6, 0));
    assert_eq!(world.tree.get("/a").unwrap().child_count(), 0);
}

#[test]
fn a_deletion_weighs_as_much_as_the_subtree_that_it_may_search() {
    let (mut world, client) = world();
    let paths: Vec<_> = (0..1000).map(|number| format!("/a/{number}")).collect();
    create(&mut world, &["/a"]);
    create(
        &mut world,
        &paths.iter().map(String::as_str).collect::<Vec<_>>(),
    );
    let refused = all_of("/a", 999);
    world.send(client, OpCode::RemoveRecursive, &refused);
    let alone = world.weight_under_way(client);
    let multi = Parts::default().and(OpCode::RemoveRecursive, &refused);
    world.send(client, OpCode::Multi, &multi);
    let in_multi = world.weight_under_way(client) - alone;
    assert!(alone.min(in_multi) > 2 << 20, "{alone}, {in_multi}");
}

#[test]
fn a_subtree_must_fit_into_a_transaction() {
    let mut config = NodeConfig {
        dialect: Some(Dialect::new(true, 8 << 20)),
        ..NodeConfig::default()
    };
    (config.prepare.request_bytes, config.prepare.expansion_bytes) = (2000, 1000);
    let mut world = World::with(config);
    let (client, _) = world.connect();
    let flags = ask(&mut world, client, OpCode::GetData, &read(FEATURE_FLAGS));
    assert_eq!(flags.body[..6], *b"\0\0\0\x02\xff\xfe");
    create(&mut world, &["/a"]);
    let paths: Vec<_> = (0..10).map(|n| format!("/a/{n:0250}")).collect();
    create(
        &mut world,
        &paths.iter().map(String::as_str).collect::<Vec<_>>(),
    );
    let everything = all_of("/a", -1);
    let code = outcome(&mut world, client, OpCode::RemoveRecursive, &everything);
    assert_eq!(code, ErrorCode::Ok);
    create(&mut world, &["/a"]);
    let paths: Vec<_> = (0..12).map(|n| format!("/a/{n:0250}")).collect();
    create(
        &mut world,
        &paths.iter().map(String::as_str).collect::<Vec<_>>(),
    );
    let code = outcome(&mut world, client, OpCode::RemoveRecursive, &everything);
    assert_eq!(code, ErrorCode::NotEmpty);
    let longest = world.log.iter().map(|entry| entry.len()).max();
    assert!(longest < Some(2000 + 1000 + 512));
}

#[test]
fn parts_of_a_multi_have_their_own_results() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b", "/a/b/c", "/d"]);
    let stat = world.tree.get("/a").unwrap().stat();
    let check = CheckStat {
        path: "/a".into(),
        version: -1,
        stat,
    };
    let (path, version) = ("/none".into(), -1);
    let parts = Parts::default()
        .and(OpCode::CheckNotExists, &Check { path, version })
        .and(OpCode::CheckStat, &check)
        .and(OpCode::RemoveRecursive, &all_of("/a", -1))
        .and(OpCode::Delete, &deletion("/d", -1))
        .and(OpCode::Create, &creation("/n-", 2))
        .and(OpCode::CreateIfNotExists, &creation("/a", 0))
        .and(OpCode::CreateIfNotExists, &creation("/a", 0))
        .and(OpCode::TryRemove, &deletion("/none", -1))
        .and(OpCode::RemoveRecursive, &all_of("/none", -1));
    let frame = ask(&mut world, client, OpCode::Multi, &parts);
    let expected = [
        &b"\0\0\x01\xf5\0\0\0\0\0"[..],
        b"\0\0\x01\xf8\0\0\0\0\0",
        b"\0\0\x01\xf7\0\0\0\0\0",
        b"\0\0\0\x02\0\0\0\0\0",
        b"\0\0\0\x01\0\0\0\0\0\0\0\0\x0d/n-0000000002",
        b"\0\0\x01\xf6\0\0\0\0\0\0\0\0\x02/a",
        b"\0\0\x01\xf6\0\0\0\0\0\0\0\0\x02/a",
        b"\0\0\x01\xf9\0\0\0\0\0",
        b"\0\0\x01\xf7\0\0\0\0\0",
        b"\xff\xff\xff\xff\x01\xff\xff\xff\xff",
    ];
    assert_eq!((frame.err, frame.body), (ErrorCode::Ok, expected.concat()));
    assert_eq!(world.tree.get("/a").unwrap().child_count(), 0);
    assert_log_is_zookeepers(&world);
}

#[test]
fn a_failed_multi_changes_nothing_and_has_the_reply_of_zookeeper() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b"]);
    let digest = world.tree.digest();
    let (path, version) = ("/a".into(), -1);
    let parts = Parts::default()
        .and(OpCode::RemoveRecursive, &all_of("/a", -1))
        .and(OpCode::CreateIfNotExists, &creation("/a", 0))
        .and(OpCode::CheckNotExists, &Check { path, version })
        .and(OpCode::TryRemove, &deletion("/a", -1));
    let frame = ask(&mut world, client, OpCode::Multi, &parts);
    let failure = |code: i32| [&[0xff; 4][..], &[0], &code.to_bytes(), &code.to_bytes()].concat();
    let end = MultiHeader::END.to_bytes();
    let expected = [failure(0), failure(0), failure(-110), failure(-2), end];
    assert_eq!((frame.err, frame.body), (ErrorCode::Ok, expected.concat()));
    assert_eq!(world.tree.digest(), digest);
    assert!(world.tree.get("/a/b").is_some());
    assert_log_is_zookeepers(&world);
}

fn audited_world() -> (World, ClientId) {
    let mut world = World::with(NodeConfig {
        dialect: Some(Dialect::new(true, 8 << 20)),
        audit: true,
        ..NodeConfig::default()
    });
    let client = clickhouse(&mut world);
    (world, client)
}

#[test]
fn the_audit_log_has_what_was_changed() {
    let (mut world, client) = audited_world();
    for _ in 0..2 {
        ask(
            &mut world,
            client,
            OpCode::CreateIfNotExists,
            &creation("/a", 0),
        );
    }
    ask(
        &mut world,
        client,
        OpCode::CreateIfNotExists,
        &creation("/a/b", 0),
    );
    let parts = Parts::default().and(OpCode::RemoveRecursive, &all_of("/a", -1));
    ask(&mut world, client, OpCode::Multi, &parts);
    ask(
        &mut world,
        client,
        OpCode::RemoveRecursive,
        &all_of("/", -1),
    );
    let audited: Vec<_> = world
        .audited(client)
        .into_iter()
        .map(|it| {
            format!(
                "{} {:?} {:?}",
                it.change.operation, it.change.path, it.outcome
            )
        })
        .collect();
    let expected = [
        "create Some(\"/a\") Success",
        "create Some(\"/a/b\") Success",
        "delete Some(\"/a/b\") Success",
        "delete Some(\"/a\") Success",
        "delete Some(\"/\") Failure",
    ];
    assert_eq!(audited, expected);
}

#[test]
fn the_deletions_of_a_large_subtree_wait_for_the_audit_log_in_little_memory() {
    let (mut world, client) = audited_world();
    let mut paths = vec!["/a".to_owned()];
    paths.extend((0..2000).map(|number| format!("/a/{number:04}")));
    let names: Vec<_> = paths.iter().map(String::as_str).collect();
    create(&mut world, &names);
    let all = all_of("/a", -1);
    ask(&mut world, client, OpCode::RemoveRecursive, &all);
    let Some(Answered::Multi(multi)) = world.answered_changes(client).pop() else {
        panic!("the deletions were listed under the lock");
    };
    assert_eq!(multi.count(), paths.len());
    assert!(multi.memory() < 30 * paths.len(), "{}", multi.memory());
    let changes = multi.changes().into_iter();
    let mut deleted: Vec<_> = changes.filter_map(|it| it.change.path).collect();
    deleted.sort();
    assert_eq!(deleted, paths);
}

/// The znodes that a client's writes should leave, with the versions of their data.
#[derive(Clone, Default)]
struct Model(BTreeMap<String, i32>);

impl Model {
    fn has(&self, path: &str) -> bool {
        path.is_empty() || self.0.contains_key(path)
    }

    fn below(&self, path: &str) -> Vec<String> {
        let (from, to) = (format!("{path}/"), format!("{path}0"));
        let below = self.0.range(from..to);
        below.map(|(path, _)| path.clone()).collect()
    }

    /// Makes the write, and returns the code that the server should answer.
    fn write(&mut self, op: OpCode, path: &str, number: i32) -> ErrorCode {
        let parent = path.rsplit_once('/').expect("a parent").0;
        let version = self.0.get(path).copied();
        let fits = version.is_some_and(|version| number == -1 || number == version);
        match op {
            OpCode::Create | OpCode::CreateIfNotExists if !self.has(parent) => ErrorCode::NoNode,
            OpCode::Create if version.is_some() => ErrorCode::NodeExists,
            OpCode::Create | OpCode::CreateIfNotExists => {
                self.0.entry(path.into()).or_insert(0);
                ErrorCode::Ok
            }
            OpCode::CheckNotExists if fits => ErrorCode::NodeExists,
            OpCode::CheckNotExists => ErrorCode::Ok,
            OpCode::TryRemove => {
                if fits && self.below(path).is_empty() {
                    self.0.remove(path);
                }
                ErrorCode::Ok
            }
            OpCode::RemoveRecursive if version.is_none() => ErrorCode::Ok,
            OpCode::RemoveRecursive => {
                let below = self.below(path);
                // The lowest numbers are small limits.
                if number >= 0 && below.len() >= number as usize {
                    return ErrorCode::NotEmpty;
                }
                self.0.remove(path);
                self.0.retain(|path, _| !below.contains(path));
                ErrorCode::Ok
            }
            OpCode::SetData | OpCode::Check if version.is_none() => ErrorCode::NoNode,
            OpCode::SetData | OpCode::Check if !fits => ErrorCode::BadVersion,
            OpCode::SetData => {
                self.0
                    .entry(path.into())
                    .and_modify(|version| *version += 1);
                ErrorCode::Ok
            }
            _ => ErrorCode::Ok,
        }
    }
}

fn record(op: OpCode, path: &str, number: i32) -> Vec<u8> {
    match op {
        OpCode::Create | OpCode::CreateIfNotExists => creation(path, 0).to_bytes(),
        OpCode::SetData => [path.to_bytes(), (-1).to_bytes(), number.to_bytes()].concat(),
        _ => deletion(path, number).to_bytes(),
    }
}

/// An encoded record.
struct Raw(Vec<u8>);

impl Encode for Raw {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

#[test]
fn random_writes_agree_with_a_simple_model() {
    const OPS: [OpCode; 8] = [
        OpCode::CreateIfNotExists,
        OpCode::Create,
        OpCode::CreateIfNotExists,
        OpCode::TryRemove,
        OpCode::RemoveRecursive,
        OpCode::CheckNotExists,
        OpCode::SetData,
        OpCode::Check,
    ];
    for seed in 1..=60u64 {
        let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut below = |limit: usize| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            (random >> 20) as usize % limit
        };
        let (mut world, client) = world();
        let mut model = Model::default();
        let mut expected = Vec::new();
        for step in 0..150 {
            let count = [1, 1, 2, 4][below(4)];
            let mut draw = || {
                let depth = 1 + below(3);
                let path: String = (0..depth).map(|_| ["/a", "/b"][below(2)]).collect();
                let number = [-1, -1, 0, 1, 3][below(5)];
                (OPS[below(OPS.len())], path, number)
            };
            let writes: Vec<_> = (0..count).map(|_| draw()).collect();
            let before = model.clone();
            let mut results = Vec::new();
            for (op, path, number) in &writes {
                let code = match results.iter().any(|code| *code != ErrorCode::Ok) {
                    true => ErrorCode::RuntimeInconsistency,
                    false => model.write(*op, path, *number),
                };
                results.push(code);
            }
            let failed = results.iter().any(|code| *code != ErrorCode::Ok);
            if failed {
                model = before;
            }
            let (op, path, number) = &writes[0];
            let is_check = matches!(op, OpCode::Check | OpCode::CheckNotExists);
            if count == 1 && !is_check {
                world.send(client, *op, &Raw(record(*op, path, *number)));
                expected.push((step, results[0], None));
            } else {
                let parts = writes
                    .iter()
                    .fold(Parts::default(), |parts, (op, path, number)| {
                        parts.and(*op, &Raw(record(*op, path, *number)))
                    });
                world.send(client, OpCode::Multi, &parts);
                let failure = failed.then(|| {
                    let parts = results.iter().flat_map(|code| {
                        let code = code.wire().to_bytes();
                        [&[0xff; 4][..], &[0], &code, &code].concat()
                    });
                    parts
                        .chain(MultiHeader::END.to_bytes())
                        .collect::<Vec<u8>>()
                });
                expected.push((step, ErrorCode::Ok, failure));
            }
            if below(4) > 0 && step < 149 {
                continue;
            }
            world.sync();
            let frames = world.frames(client);
            assert_eq!(frames.len(), expected.len(), "seed {seed}");
            for (frame, (step, code, failure)) in frames.iter().zip(expected.drain(..)) {
                assert_eq!(frame.err, code, "seed {seed} step {step}");
                if let Some(failure) = failure {
                    assert_eq!(frame.body, failure, "seed {seed} step {step}");
                }
            }
            let versions = world
                .tree
                .znodes()
                .map(|znode| (znode.path(), znode.stat().version));
            let own = versions.filter(|(path, _)| path != "/" && !path.starts_with("/zookeeper"));
            assert_eq!(
                own.collect::<BTreeMap<_, _>>(),
                model.0,
                "seed {seed} step {step}"
            );
        }
        assert_log_is_zookeepers(&world);
    }
}

/// Returns the weight of a write that is sent alone, or in a multi behind a check of the dialect.
fn weight_of(
    (world, client): (&mut World, ClientId),
    is_in_multi: bool,
    op: OpCode,
    record: &impl Encode,
) -> usize {
    let check = Parts::default().and(OpCode::CheckNotExists, &deletion("/none", -1));
    match is_in_multi {
        true => world.send(client, OpCode::Multi, &check.and(op, record)),
        false => world.send(client, op, record),
    };
    let weight = world.weight_under_way(client);
    world.sync();
    weight
}

#[test]
fn deletions_weigh_as_much_as_the_data_that_they_free() {
    for is_in_multi in [false, true] {
        let (mut world, client) = world();
        let paths = ["/a", "/b", "/c", "/c/1", "/c/2"];
        create(&mut world, &paths);
        for path in paths {
            world.set(client, path, &vec![7; 500_000]);
            world.sync();
            world.frames(client);
        }
        let mut weigh = |op, record: Delete<'_>| {
            weight_of((&mut world, client), is_in_multi, op, &record) / 500_000
        };
        assert_eq!(weigh(OpCode::TryRemove, deletion("/a", -1)), 1);
        assert_eq!(weigh(OpCode::Delete, deletion("/b", -1)), 1);
        let (op, all) = (OpCode::RemoveRecursive, all_of("/c", 10));
        let weight = weight_of((&mut world, client), is_in_multi, op, &all);
        assert_eq!(weight / 500_000, 3);
    }
}

#[test]
fn writes_weigh_as_much_as_their_events() {
    for is_in_multi in [false, true] {
        let (mut world, client) = world();
        create(&mut world, &["/c", "/c/1", "/c/2"]);
        for _ in 0..500 {
            let (watcher, path) = (world.connect().0, "/".into());
            world.send(watcher, OpCode::AddWatch, &WatchOf { path, kind: 1 });
        }
        let (at, op) = ((&mut world, client), OpCode::CreateIfNotExists);
        let created = weight_of(at, is_in_multi, op, &creation("/a", 0));
        let (at, op) = ((&mut world, client), OpCode::TryRemove);
        let removed = weight_of(at, is_in_multi, op, &deletion("/a", -1));
        let (at, op) = ((&mut world, client), OpCode::RemoveRecursive);
        let all = weight_of(at, is_in_multi, op, &all_of("/c", 10));
        assert_eq!([created, removed, all].map(|it| it / 500_000), [1, 1, 3]);
    }
}
