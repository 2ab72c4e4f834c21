//! Answers that are drafted in slices: to multiReads in both dialects, to getEphemerals and to recursive lists.

use super::long_lists::{with_details, with_long_list};
use super::*;
use grevy_proto::request::PathOnly;
use proptest::collection::vec as several;
use proptest::prelude::*;
use proptest::sample::select;

const PATHS: [&str; 9] = [
    "/", "/a", "/a/x", "/a/y~", "/a/x/1", "/b", "/b/x", "/c/d/e", "bad",
];
/// An expected length that gets every multiRead a draft.
const FORCED: Option<usize> = Some(usize::MAX);

/// Returns a world with this limit for answers, and a client that speaks the dialect or not.
fn world_with(output_limit: usize, is_clickhouse: bool) -> (World, ClientId) {
    let mut world = World::with(NodeConfig {
        dialect: Some(Dialect::new(true, 1_048_575)),
        output_limit,
        ..NodeConfig::default()
    });
    let client = match is_clickhouse {
        true => clickhouse(&mut world),
        false => world.connect().0,
    };
    (world, client)
}

fn add_part(parts: Parts, (kind, path): (u8, &str), is_clickhouse: bool) -> Parts {
    match if is_clickhouse { kind } else { kind % 2 } {
        0 => parts.and(OpCode::GetData, &read(path)),
        1 => parts.and(OpCode::GetChildren, &read(path)),
        2 => parts.and(OpCode::Exists, &read(path)),
        3 => parts.and(OpCode::FilteredList, &list(path, Kind::Lasting)),
        4 => parts.and(OpCode::ListWithStatAndData, &with_details(path, Kind::All)),
        _ => {
            let (path, limit) = (path.into(), -1);
            parts.and(OpCode::ListRecursive, &Recursive { path, limit })
        }
    }
}

/// Tries a write, which may fail.
fn change(world: &mut World, writer: ClientId, (kind, path): (u8, &str)) {
    let mut allow = |perms| {
        let (path, acl, version) = (path.into(), vec![Acl { perms, ..Acl::OPEN }], -1);
        world.send(writer, OpCode::SetAcl, &SetAcl { path, acl, version });
    };
    match kind {
        0 => allow(30),
        1 => allow(31),
        2 => _ = world.delete(writer, path),
        3 => _ = world.set(writer, path, b"short"),
        4 => _ = world.set(writer, path, &[4; 70_000]),
        _ => _ = world.create(writer, path, i32::from(path.ends_with('~'))),
    }
    world.sync();
    world.frames(writer);
}

proptest! {
    #[test]
    fn a_drafted_answer_equals_one_from_the_last_state(
        is_clickhouse in any::<bool>(),
        limit in select(vec![200_000, 32 << 20]),
        before in several((0..9u8, select(&PATHS[..8])), 0..30),
        parts in several((0..6u8, select(&PATHS[..])), 0..50),
        slices in several(several((0..7u8, select(&PATHS[..8])), 0..3), 0..6),
    ) {
        let (mut world, client) = world_with(limit, is_clickhouse);
        let (writer, _) = world.connect();
        before.into_iter().for_each(|it| change(&mut world, writer, it));
        let add = |parts, part| add_part(parts, part, is_clickhouse);
        let (op, request) = (OpCode::MultiRead, parts.into_iter().fold(Parts::default(), add));
        let mut draft = world.begin_draft(client, op, &request, FORCED).unwrap();
        for changes in slices {
            world.draft_slice(&mut draft);
            changes.into_iter().for_each(|it| change(&mut world, writer, it));
        }
        let expected = ask(&mut world, client, op, &request);
        world.lend_draft(client, draft);
        let found = ask(&mut world, client, op, &request);
        prop_assert_eq!(found.err, expected.err);
        prop_assert!(found.body == expected.body);
    }
}

fn gets(path: &str, count: usize) -> Parts {
    let and = |parts: Parts, _| parts.and(OpCode::GetData, &read(path));
    (0..count).fold(Parts::default(), and)
}

#[test]
fn only_very_long_answers_are_drafted_and_take_many_slices() {
    let (mut world, client) = world_with(32 << 20, false);
    create(&mut world, &["/a"]);
    world.set(client, "/a", &[7; 100_000]);
    world.sync();
    let op = OpCode::MultiRead;
    assert!(
        world
            .begin_draft(client, op, &gets("/a", 19), None)
            .is_none()
    );
    // A slice has about twelve long values. The second round is one slice, because nothing is outdated.
    assert_eq!(world.draft(client, op, &gets("/a", 120)), 10 + 1);
}

#[test]
fn drafting_stops_at_the_limit_also_if_values_grow_between_rounds() {
    let (mut world, client) = world_with(1 << 20, false);
    create(&mut world, &["/a"]);
    let (op, request) = (OpCode::MultiRead, gets("/a", 2000));
    let mut draft = world.begin_draft(client, op, &request, FORCED).unwrap();
    assert!((0..3).all(|_| world.draft_slice(&mut draft)));
    world.set(client, "/a", &[7; 50_000]);
    world.sync();
    let slices = (0..).take_while(|_| world.draft_slice(&mut draft)).count();
    assert!(slices <= 2, "{slices} slices");
    world.lend_draft(client, draft);
    let code = outcome(&mut world, client, op, &request);
    assert_eq!(code, ErrorCode::MarshallingError);
}

#[test]
fn parts_of_a_drafted_answer_set_their_watches_only_with_the_answer() {
    for (is_outdated, is_asked) in [(false, true), (true, true), (false, false)] {
        let (mut world, client) = world_with(32 << 20, true);
        let (writer, _) = world.connect();
        create(&mut world, &["/a", "/b"]);
        let (path, watch) = ("/b".into(), true);
        let request = gets("/a", 3).and(OpCode::GetData, &Read { path, watch });
        let op = OpCode::MultiRead;
        let mut draft = world.begin_draft(client, op, &request, FORCED).unwrap();
        while world.draft_slice(&mut draft) {}
        if is_outdated {
            change(&mut world, writer, (3, "/b"));
        }
        world.lend_draft(client, draft);
        if is_asked {
            assert_eq!(outcome(&mut world, client, op, &request), ErrorCode::Ok);
        }
        change(&mut world, writer, (3, "/b"));
        assert_eq!(world.frames(client).len(), usize::from(is_asked));
    }
}

#[test]
fn a_draft_serves_neither_another_request_nor_another_client() {
    let (mut world, client) = world_with(32 << 20, false);
    let (other, op) = (clickhouse(&mut world), OpCode::MultiRead);
    create(&mut world, &["/a", "/b"]);
    for (asker, path) in [(client, "/b"), (other, "/missing")] {
        let expected = ask(&mut world, asker, op, &gets(path, 3)).body;
        let drafted = if asker == client { "/a" } else { path };
        let mut draft = world
            .begin_draft(client, op, &gets(drafted, 3), FORCED)
            .unwrap();
        while world.draft_slice(&mut draft) {}
        world.lend_draft(asker, draft);
        assert_eq!(ask(&mut world, asker, op, &gets(path, 3)).body, expected);
    }
}

#[test]
fn parts_that_the_dialect_lacks_are_not_drafted() {
    let (mut world, _, _) = with_long_list();
    let (client, op) = (world.connect().0, OpCode::MultiRead);
    let request = gets("/", 1).and(OpCode::ListWithStatAndData, &with_details("/a", Kind::All));
    let mut draft = world.begin_draft(client, op, &request, FORCED).unwrap();
    assert!(!world.draft_slice(&mut draft));
    world.lend_draft(client, draft);
    let code = outcome(&mut world, client, op, &request);
    assert_eq!(code, ErrorCode::MarshallingError);
}

#[test]
fn parts_about_the_server_are_passed_over_in_slices() {
    let (world, client) = world_with(32 << 20, true);
    let request = gets(API_VERSION, 30_720);
    assert_eq!(world.draft(client, OpCode::MultiRead, &request), 30 + 1);
}

#[test]
fn a_long_list_with_an_unreadable_last_child_refuses_only_its_own_part() {
    let (mut world, client) = world_with(200_000, true);
    create(&mut world, &["/a"]);
    for number in 0..100 {
        create(&mut world, &[&format!("/a/{number}")]);
        world.set(client, &format!("/a/{number}"), &[1; 5_000]);
    }
    hide(&mut world, "/a/99");
    let list = Parts::default().and(OpCode::ListWithStatAndData, &with_details("/a", Kind::All));
    let (op, request) = (OpCode::MultiRead, list.and(OpCode::Exists, &read("/a")));
    let mut draft = world.begin_draft(client, op, &request, FORCED).unwrap();
    while world.draft_slice(&mut draft) {}
    world.lend_draft(client, draft);
    let body = ask(&mut world, client, op, &request).body;
    let mut reader = Reader::new(&body);
    let codes = [(); 2].map(|()| MultiHeader::decode(&mut reader).unwrap().err);
    assert_eq!(codes, [ErrorCode::NoAuth.wire(), 0]);
}

#[test]
fn drafting_stops_at_the_limit_also_if_recursive_lists_tell_nothing() {
    let (mut world, client) = world_with(1 << 20, true);
    create(&mut world, &["/a"]);
    (0..900).for_each(|number| create(&mut world, &[&format!("/a/{number}")]));
    let (path, limit) = ("/a".into(), 0);
    let list = Recursive { path, limit };
    let and = |parts: Parts, _| parts.and(OpCode::ListRecursive, &list);
    let (op, request) = (OpCode::MultiRead, (0..10_000).fold(Parts::default(), and));
    // A run of six parts fills a slice, because their witness looks at each child.
    let slices = world.draft(client, op, &request);
    assert!((4..=6).contains(&slices), "{slices} slices");
    assert_eq!(outcome(&mut world, client, op, &request), ErrorCode::Ok);
}

/// Returns a world in which a ClickHouse owns 6,000 ephemeral znodes below `/a/0` to `/a/9`, and has read its replies.
fn with_large_subtree(output_limit: usize) -> (World, ClientId) {
    let (mut world, client) = world_with(output_limit, true);
    create(&mut world, &["/a"]);
    for parent in 0..10 {
        create(&mut world, &[&format!("/a/{parent}")]);
        (0..600).for_each(|it| _ = world.create(client, &format!("/a/{parent}/{it:050}"), 1));
        world.sync();
        world.frames(client);
    }
    (world, client)
}

/// Drafts an answer while znodes come, go and are hidden, and compares it with a fresh one. Returns the answer's code.
fn compare_draft(output_limit: usize, op: OpCode, request: &impl Encode) -> ErrorCode {
    let (mut world, client) = with_large_subtree(output_limit);
    let (writer, _) = world.connect();
    let mut draft = world.begin_draft(client, op, request, FORCED).unwrap();
    for slice in 0..4 {
        let goes_on = world.draft_slice(&mut draft);
        assert!(goes_on || slice > 0, "one slice has made the whole draft");
        let path = |number: usize| format!("/a/{slice}/{number:050}");
        change(&mut world, writer, (2, &path(7)));
        change(&mut world, writer, (0, &path(300)));
        change(&mut world, client, (5, &format!("/a/{slice}/new~")));
    }
    let expected = ask(&mut world, client, op, request);
    world.lend_draft(client, draft);
    let found = ask(&mut world, client, op, request);
    assert!(found.err == expected.err && found.body == expected.body);
    found.err
}

#[test]
fn a_drafted_list_of_ephemeral_znodes_equals_one_from_the_last_state() {
    for prefix in ["/", "/a/2"] {
        let request = PathOnly {
            path: prefix.into(),
        };
        let code = compare_draft(32 << 20, OpCode::GetEphemerals, &request);
        assert_eq!(code, ErrorCode::Ok);
    }
}

#[test]
fn a_drafted_recursive_list_equals_one_from_the_last_state_also_at_its_limits() {
    for (output_limit, limit, expected) in [
        (32 << 20, -1, ErrorCode::Ok),
        (500_000, 4000, ErrorCode::Ok),
        (500_000, -1, ErrorCode::BadArguments),
    ] {
        let (op, path) = (OpCode::ListRecursive, "/a".into());
        let list = Recursive { path, limit };
        assert_eq!(compare_draft(output_limit, op, &list), expected);
        let parts = gets("/a", 1).and(op, &list).and(op, &list);
        compare_draft(2 * output_limit, OpCode::MultiRead, &parts);
    }
}

#[test]
fn a_drafted_list_of_ephemeral_znodes_serves_no_other_prefix() {
    let (mut world, client) = with_large_subtree(32 << 20);
    let op = OpCode::GetEphemerals;
    let [all, none] = ["/a", "/b"].map(|path| PathOnly { path: path.into() });
    let mut draft = world.begin_draft(client, op, &all, FORCED).unwrap();
    while world.draft_slice(&mut draft) {}
    world.lend_draft(client, draft);
    assert_eq!(ask(&mut world, client, op, &none).body, [0; 4]);
}
