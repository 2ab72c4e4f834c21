//! Flags and reads, and clients that do not use the dialect.

use super::*;

#[test]
fn the_server_tells_what_it_can_do_without_any_znode() {
    let (mut world, client) = world();
    for (path, expected) in [
        (FEATURE_FLAGS, Some(&b"\xf7\xfe"[..])),
        (API_VERSION, Some(b"2")),
        (MAX_REQUEST_SIZE, Some(b"1048575")),
        (AVAILABILITY_ZONE, None),
    ] {
        let frame = ask(&mut world, client, OpCode::GetData, &read(path));
        let Some(expected) = expected else {
            assert_eq!(frame.err, ErrorCode::NoNode, "{path}");
            continue;
        };
        let mut bytes = (expected.len() as i32).to_be_bytes().to_vec();
        bytes.extend_from_slice(expected);
        let stat = Stat {
            data_length: expected.len() as i32,
            ..Stat::default()
        };
        stat.encode(&mut bytes);
        assert_eq!(frame.body, bytes, "{path}");
        let exists = outcome(&mut world, client, OpCode::Exists, &read(path));
        assert_eq!(exists, ErrorCode::NoNode, "{path}");
    }
    let root = ask(&mut world, client, OpCode::GetChildren, &read("/"));
    assert_eq!(names(&root.body), ["zookeeper"]);
}

#[test]
fn flags_win_over_those_that_a_keeper_has_left() {
    let (mut world, client) = world();
    create(&mut world, &["/keeper", FEATURE_FLAGS, AVAILABILITY_ZONE]);
    let frame = ask(&mut world, client, OpCode::GetData, &read(FEATURE_FLAGS));
    assert_eq!(frame.body[..6], *b"\0\0\0\x02\xf7\xfe");
    let zone = outcome(
        &mut world,
        client,
        OpCode::GetData,
        &read(AVAILABILITY_ZONE),
    );
    assert_eq!(zone, ErrorCode::NoNode);
}

#[test]
fn older_versions_of_clickhouse_read_the_api_version_alone() {
    let (mut world, _) = world();
    let (client, _) = world.connect();
    world.read(client, OpCode::GetData, API_VERSION, false);
    world.frames(client);
    let frame = ask(
        &mut world,
        client,
        OpCode::FilteredList,
        &list("/", Kind::All),
    );
    assert_eq!(names(&frame.body), ["zookeeper"]);
}

#[test]
fn clients_that_have_not_read_the_flags_see_a_zookeeper() {
    let (mut world, _) = world();
    for op in [
        OpCode::FilteredList,
        OpCode::CheckNotExists,
        OpCode::CreateIfNotExists,
        OpCode::RemoveRecursive,
        OpCode::CheckStat,
        OpCode::TryRemove,
        OpCode::ListWithStatAndData,
        OpCode::ListRecursive,
        OpCode::Check,
        OpCode::DialectMulti,
    ] {
        let (client, _) = world.connect();
        let frame = ask(&mut world, client, op, &list("/", Kind::All));
        assert_eq!(frame.short().split(' ').nth(1), Some("Unimplemented"));
        let closing = world.closing(client);
        assert_eq!(closing, Some(CloseReason::UnknownOperation(op.wire())));
    }
    let (client, _) = world.connect();
    let reads = Parts::default().and(OpCode::GetData, &read("/none"));
    let frame = ask(&mut world, client, OpCode::MultiRead, &reads);
    let expected = b"\xff\xff\xff\xff\0\xff\xff\xff\x9b\xff\xff\xff\x9b\
                     \xff\xff\xff\xff\x01\xff\xff\xff\xff";
    assert_eq!(frame.body, expected);
}

#[test]
fn reading_flags_that_are_znodes_changes_nothing() {
    let mut world = World::new();
    create(&mut world, &["/keeper", FEATURE_FLAGS]);
    let client = clickhouse(&mut world);
    let list = list("/", Kind::All);
    assert_eq!(
        outcome(&mut world, client, OpCode::FilteredList, &list),
        ErrorCode::Unimplemented
    );
}

#[test]
fn a_client_that_asks_for_the_flags_is_known_to_resume_no_session() {
    let mut world = World::new();
    for (path, expected) in [
        ("/keeper", true),
        (FEATURE_FLAGS, false),
        (API_VERSION, false),
        ("/root/keeper/feature_flags", false),
    ] {
        let (client, _) = world.connect();
        world.read(client, OpCode::GetData, path, false);
        assert_eq!(world.would_resume(client), expected, "{path}");
    }
}

#[test]
fn lists_have_the_wanted_kind_of_children() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/x~", "/a/y", "/a/z~"]);
    for (kind, expected) in [
        (Kind::All, &["x~", "y", "z~"][..]),
        (Kind::Lasting, &["y"]),
        (Kind::Ephemeral, &["x~", "z~"]),
    ] {
        let frame = ask(&mut world, client, OpCode::FilteredList, &list("/a", kind));
        assert_eq!(names(&frame.body), expected, "{kind:?}");
        let stat = &frame.body[frame.body.len() - 68..];
        assert_eq!(stat, world.tree.get("/a").unwrap().stat().to_bytes());
    }
    let missing = list("/b", Kind::Lasting);
    assert_eq!(
        outcome(&mut world, client, OpCode::FilteredList, &missing),
        ErrorCode::NoNode
    );
}

#[test]
fn lists_bring_stats_and_data_in_the_order_of_the_names() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/x", "/a/y~"]);
    for (kind, stat, data, children) in [
        (Kind::All, true, true, &["/a/x", "/a/y~"][..]),
        (Kind::Ephemeral, false, true, &["/a/y~"]),
        (Kind::All, true, false, &["/a/x", "/a/y~"]),
        (Kind::All, false, false, &["/a/x", "/a/y~"]),
    ] {
        let list = list("/a", kind);
        let request = ListWithStatAndData { list, stat, data };
        let frame = ask(&mut world, client, OpCode::ListWithStatAndData, &request);
        let znode = |path: &&str| world.tree.get(path).unwrap();
        let mut expected = Vec::new();
        let names: Vec<_> = children.iter().map(|path| znode(path).name()).collect();
        let names: Vec<Box<str>> = names.into_iter().map(Box::from).collect();
        names.encode(&mut expected);
        znode(&"/a").stat().encode(&mut expected);
        let chosen = |wanted: bool| if wanted { children } else { &[] }.iter();
        let stats: Vec<_> = chosen(stat).map(|path| znode(path).stat()).collect();
        stats.encode(&mut expected);
        let data: Vec<_> = chosen(data).map(|path| znode(path).data()).collect();
        data.encode(&mut expected);
        assert_eq!(frame.body, expected, "{request:?}");
    }
}

#[test]
fn more_than_names_is_told_only_of_children_that_may_be_read() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/x", "/a/y", "/a/y/z"]);
    hide(&mut world, "/a/y");
    for (kind, stat, expected) in [
        (Kind::All, false, ErrorCode::Ok),
        (Kind::Lasting, false, ErrorCode::NoAuth),
        (Kind::Ephemeral, false, ErrorCode::NoAuth),
        (Kind::All, true, ErrorCode::NoAuth),
    ] {
        let list = list("/a", kind);
        let data = false;
        let request = ListWithStatAndData { list, stat, data };
        let code = outcome(&mut world, client, OpCode::ListWithStatAndData, &request);
        assert_eq!(code, expected, "{kind:?} {stat}");
        if !stat {
            let code = outcome(&mut world, client, OpCode::FilteredList, &request.list);
            assert_eq!(code, expected, "{kind:?}");
        }
    }
    let all = Recursive {
        path: "/a".into(),
        limit: -1,
    };
    let frame = ask(&mut world, client, OpCode::ListRecursive, &all);
    assert_eq!(names(&frame.body), ["/a/x"]);
    let check = Check {
        path: "/a/y".into(),
        version: 7,
    };
    for op in [OpCode::Check, OpCode::CheckNotExists] {
        assert_eq!(
            outcome(&mut world, client, op, &check),
            ErrorCode::NoAuth,
            "{op:?}"
        );
    }
}

#[test]
fn recursive_lists_go_level_by_level_up_to_their_limit() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b", "/a/b/c", "/a/b/c/d", "/a/e"]);
    for (path, limit, expected) in [
        ("/a", 100, &["/a/b", "/a/e", "/a/b/c", "/a/b/c/d"][..]),
        ("/a", 3, &["/a/b", "/a/e", "/a/b/c"]),
        ("/a", 0, &[]),
        ("/a/e", 100, &[]),
        ("/", 3, &["/zookeeper", "/a", "/zookeeper/config"]),
    ] {
        let path = path.into();
        let request = Recursive { path, limit };
        let frame = ask(&mut world, client, OpCode::ListRecursive, &request);
        assert_eq!(names(&frame.body), expected, "{request:?}");
    }
}

#[test]
fn recursive_lists_behind_a_write_count_with_hidden_znodes_and_long_paths() {
    let long = format!("/{}", "x".repeat(500));
    for (top, limit, least) in [("/a", 1, 5000), (&*long, 100, 50_000)] {
        let (mut world, client) = world();
        create(&mut world, &[top]);
        for number in 0..100 {
            create(&mut world, &[&format!("{top}/{number}")]);
        }
        world.set(client, "/", b"");
        let path = top.into();
        world.send(client, OpCode::ListRecursive, &Recursive { path, limit });
        let expected = world.bytes_expected(client);
        assert!(expected >= least, "{expected} bytes with the limit {limit}");
    }
}

#[test]
fn recursive_lists_count_with_long_names_below_their_top() {
    let (mut world, client) = world();
    let long = format!("/a/{}", "x".repeat(4000));
    create(&mut world, &["/a", &long]);
    for number in 0..20 {
        create(&mut world, &[&format!("{long}/{number}")]);
    }
    world.set(client, "/", b"");
    let (path, limit) = ("/a".into(), -1);
    world.send(client, OpCode::ListRecursive, &Recursive { path, limit });
    let expected = world.bytes_expected(client);
    world.sync();
    let len = world.frames(client).pop().expect("an answer").body.len();
    assert!(
        len > 80_000 && expected >= len,
        "{expected} for {len} bytes"
    );
}

#[test]
fn checks_outside_of_a_multi_are_reads() {
    let (mut world, client) = world();
    create(&mut world, &["/a"]);
    let last = world.tree.last_zxid();
    for (op, path, version, expected) in [
        (OpCode::Check, "/a", 0, ErrorCode::Ok),
        (OpCode::Check, "/a", 1, ErrorCode::BadVersion),
        (OpCode::Check, "/b", -1, ErrorCode::NoNode),
        (OpCode::CheckNotExists, "/a", -1, ErrorCode::NodeExists),
        (OpCode::CheckNotExists, "/a", 0, ErrorCode::NodeExists),
        (OpCode::CheckNotExists, "/a", 1, ErrorCode::Ok),
        (OpCode::CheckNotExists, "/b", -1, ErrorCode::Ok),
    ] {
        let path = path.into();
        let check = Check { path, version };
        let frame = ask(&mut world, client, op, &check);
        assert_eq!(frame.err, expected, "{op:?} {check:?}");
        assert!(frame.body.is_empty());
    }
    let stat = world.tree.get("/a").unwrap().stat();
    for (version, stat, expected) in [
        (-1, stat, ErrorCode::Ok),
        (5, stat, ErrorCode::BadVersion),
        (-1, Stat { mtime: 5, ..stat }, ErrorCode::BadVersion),
    ] {
        let path = "/a".into();
        let check = CheckStat {
            path,
            version,
            stat,
        };
        assert_eq!(
            outcome(&mut world, client, OpCode::CheckStat, &check),
            expected
        );
    }
    assert_eq!(world.tree.last_zxid(), last);
}

#[test]
fn failed_parts_of_a_multi_read_have_their_own_operation_and_no_body() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/b"]);
    let reads = Parts::default()
        .and(OpCode::GetData, &read("/none"))
        .and(OpCode::Exists, &read("/a"))
        .and(OpCode::GetChildren, &read("/a"))
        .and(OpCode::FilteredList, &list("/none", Kind::All))
        .and(OpCode::FilteredList, &list("/a", Kind::All));
    let frame = ask(&mut world, client, OpCode::MultiRead, &reads);
    let stat = world.tree.get("/a").unwrap().stat().to_bytes();
    let names = b"\0\0\0\x01\0\0\0\x01b";
    let expected = [
        b"\0\0\0\x04\0\xff\xff\xff\x9b",
        &b"\0\0\0\x03\0\0\0\0\0"[..],
        &stat,
        b"\0\0\0\x08\0\0\0\0\0",
        names,
        b"\0\0\0\x0c\0\xff\xff\xff\x9b",
        b"\0\0\0\x0c\0\0\0\0\0",
        names,
        &stat,
        b"\xff\xff\xff\xff\x01\xff\xff\xff\xff",
    ];
    assert_eq!(frame.body, expected.concat());
}

#[test]
fn parts_of_a_multi_read_set_their_watches() {
    let (mut world, client) = world();
    create(&mut world, &["/a"]);
    let watch = true;
    let watched = |path: &'static str| Read {
        path: path.into(),
        watch,
    };
    let children = FilteredList {
        watch,
        ..list("/a", Kind::All)
    };
    let reads = Parts::default()
        .and(OpCode::Exists, &watched("/a/new"))
        .and(OpCode::FilteredList, &children);
    ask(&mut world, client, OpCode::MultiRead, &reads);
    create(&mut world, &["/a/new"]);
    let zxid = world.tree.last_zxid();
    let expected = [
        format!("event 1 /a/new @{zxid}"),
        format!("event 4 /a @{zxid}"),
    ];
    assert_eq!(world.received(client), expected);
}

#[test]
fn a_multi_read_takes_nothing_but_reads() {
    let (mut world, client) = world();
    for op in [OpCode::Delete, OpCode::MultiRead, OpCode::Check] {
        let reads = Parts::default().and(op, &read("/"));
        assert_eq!(
            outcome(&mut world, client, OpCode::MultiRead, &reads),
            ErrorCode::MarshallingError,
            "{op:?}"
        );
    }
}

#[test]
fn one_request_cannot_make_the_server_look_at_znodes_without_end() {
    let (mut world, client) = world();
    let paths: Vec<_> = (0..500).map(|number| format!("/a/{number}")).collect();
    create(&mut world, &["/a"]);
    let paths: Vec<_> = paths.iter().map(String::as_str).collect();
    create(&mut world, &paths);
    // Each part looks at 500 znodes, and finds none to tell of.
    for (parts, expected) in [(4, ErrorCode::Ok), (6, ErrorCode::BadArguments)] {
        let mut reads = Parts::default();
        for _ in 0..parts {
            reads = reads.and(OpCode::FilteredList, &list("/a", Kind::Ephemeral));
        }
        let code = outcome(&mut world, client, OpCode::MultiRead, &reads);
        assert_eq!(code, expected, "{parts}");
    }
    let deep = format!("/a/{:x>900}", "");
    create(&mut world, &[&deep]);
    let paths: Vec<_> = (0..200).map(|number| format!("{deep}/{number}")).collect();
    create(
        &mut world,
        &paths.iter().map(String::as_str).collect::<Vec<_>>(),
    );
    for (path, limit, expected) in [
        (&*deep, -1, ErrorCode::BadArguments),
        (&deep, 50, ErrorCode::Ok),
        ("/zookeeper", -1, ErrorCode::Ok),
    ] {
        let path = path.into();
        let request = Recursive { path, limit };
        let code = outcome(&mut world, client, OpCode::ListRecursive, &request);
        assert_eq!(code, expected, "{limit}");
    }
}

#[test]
fn parts_that_are_refused_as_too_long_count_for_their_multi_read() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/large"]);
    world.set(client, "/a/large", &vec![0; 500_000]);
    let too_long = ListWithStatAndData {
        list: list("/a", Kind::All),
        stat: false,
        data: true,
    };
    let part = |reads: Parts, _| reads.and(OpCode::ListWithStatAndData, &too_long);
    let codes = [1, 2].map(|parts| {
        let reads = (0..parts).fold(Parts::default(), part);
        outcome(&mut world, client, OpCode::MultiRead, &reads)
    });
    assert_eq!(codes, [ErrorCode::Ok, ErrorCode::BadArguments]);
}

#[test]
fn reads_of_the_dialect_wait_for_earlier_writes() {
    let (mut world, client) = world();
    world.create(client, "/a", 0);
    let reads = Parts::default().and(OpCode::FilteredList, &list("/", Kind::Lasting));
    world.send(client, OpCode::MultiRead, &reads);
    world.send(client, OpCode::FilteredList, &list("/", Kind::All));
    assert!(world.frames(client).is_empty());
    world.sync();
    let frames = world.frames(client);
    assert_eq!(frames.len(), 3);
    assert_eq!(names(&frames[1].body[9..]), ["zookeeper", "a"]);
    assert_eq!(names(&frames[2].body), ["zookeeper", "a"]);
}

#[test]
fn handshakes_for_a_keeper_alone_are_named() {
    for (version, more) in [(11, &[0][..]), (11, &[1]), (12, &[1, 0])] {
        let mut world = World::new();
        let client = world.accept();
        let mut frame = i32::to_be_bytes(version).to_vec();
        frame.extend_from_slice(more);
        // The last zxid, the timeout of 30 s, the session and its password, and a byte.
        frame.extend_from_slice(&[
            0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x75, 0x30, 0, 0, 0, 0, 0, 0, 0, 0,
        ]);
        frame.extend_from_slice(&[0, 0, 0, 16]);
        frame.resize(45, 0);
        world.frame(client, &frame);
        assert_eq!(
            world.closing(client),
            Some(CloseReason::WideXids),
            "{version}"
        );
    }
}

#[test]
fn a_large_value_elsewhere_does_not_make_a_list_with_data_look_long() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/small", "/b", "/b/large"]);
    world.set(client, "/b/large", &vec![0; 50_000]);
    for (path, expected) in [("/a", 1..1000), ("/b", 50_000..51_000)] {
        world.sync();
        world.set(client, "/", b"");
        let request = ListWithStatAndData {
            list: list(path, Kind::All),
            stat: true,
            data: true,
        };
        world.send(client, OpCode::ListWithStatAndData, &request);
        let bytes = world.bytes_expected(client);
        assert!(expected.contains(&bytes), "{path}: {bytes}");
    }
}
