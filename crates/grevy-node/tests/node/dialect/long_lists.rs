//! Very long lists, which are made in pieces.

use super::*;

/// Returns a world in which `/a` has a very long list of several pieces, and the names in it.
pub(super) fn with_long_list() -> (World, ClientId, Vec<String>) {
    let mut world = World::with(NodeConfig {
        dialect: Some(Dialect::new(true, 1_048_575)),
        ..NodeConfig::default()
    });
    let client = clickhouse(&mut world);
    let names: Vec<_> = (0..2100).map(|number| format!("{number:01000}")).collect();
    create(&mut world, &["/a"]);
    for name in &names {
        create(&mut world, &[&format!("/a/{name}")]);
    }
    (world, client, names)
}

#[test]
fn each_kind_of_list_has_all_names_and_its_own_ending() {
    let (mut world, client, names) = with_long_list();
    let names: Vec<Box<str>> = names.into_iter().map(Box::from).collect();
    let (names, stat) = (names.to_bytes(), world.tree.get("/a").unwrap().stat());
    let with_stat = [&names[..], &stat.to_bytes()].concat();
    let all = || list("/a", Kind::All);
    assert!(ask(&mut world, client, OpCode::GetChildren, &read("/a")).body == names);
    assert!(ask(&mut world, client, OpCode::GetChildren2, &read("/a")).body == with_stat);
    assert!(ask(&mut world, client, OpCode::FilteredList, &all()).body == with_stat);

    let (list, stat, data) = (all(), false, false);
    let request = ListWithStatAndData { list, stat, data };
    let frame = ask(&mut world, client, OpCode::ListWithStatAndData, &request);
    assert!(frame.body == [&with_stat[..], &[0; 8]].concat());

    let request = Parts::default().and(OpCode::FilteredList, &all());
    let frame = ask(&mut world, client, OpCode::MultiRead, &request);
    let header = MultiHeader::result(OpCode::GetChildren2).to_bytes();
    assert!(frame.body == [header, with_stat, MultiHeader::END.to_bytes()].concat());
}

#[test]
fn names_are_copied_ahead_only_for_clients_that_will_get_all() {
    let (mut world, client, _) = with_long_list();
    let (other, _) = world.connect();
    let (all, some) = (list("/a", Kind::All), list("/a", Kind::Lasting));
    let found = [
        world.parents_to_list(other, OpCode::GetChildren, &read("/a")),
        world.parents_to_list(client, OpCode::FilteredList, &all),
    ];
    assert_eq!(found, [["/a"], ["/a"]]);
    let found = [
        world.parents_to_list(other, OpCode::GetChildren, &read("/")),
        world.parents_to_list(other, OpCode::GetData, &read("/a")),
        world.parents_to_list(other, OpCode::FilteredList, &all),
        world.parents_to_list(client, OpCode::FilteredList, &some),
    ];
    assert!(found.concat().is_empty(), "{found:?}");
    hide(&mut world, "/a");
    let hidden = world.parents_to_list(other, OpCode::GetChildren, &read("/a"));
    assert!(hidden.is_empty());
}

#[test]
fn lists_in_a_multi_read_are_copied_ahead_and_show_later_changes() {
    let (mut world, clickhouse, names) = with_long_list();
    let [other, single] = [(); 2].map(|()| world.connect().0);
    create(&mut world, &["/b", "/c"]);
    for name in &names {
        create(&mut world, &[&format!("/b/b{name}")]);
    }
    world.set(other, "/c", &[7; 100_000]);
    let parts = [
        (OpCode::GetChildren, "/b"),
        (OpCode::GetData, "/c"),
        (OpCode::GetChildren, "/a"),
        (OpCode::GetChildren, "/"),
        (OpCode::GetChildren, "/b"),
    ];
    let and = |parts: Parts, &(op, path)| parts.and(op, &read(path));
    let request = parts.iter().fold(Parts::default(), and);
    for (client, deleted) in [(clickhouse, &names[1500]), (other, &names[1600])] {
        let parents = world.parents_to_list(client, OpCode::MultiRead, &request);
        assert_eq!(parents, ["/b", "/a", "/b"]);
        world.lend_listings(client, &parents);
        world.delete(other, &format!("/a/{deleted}"));
        world.sync();
        let alone = parts.map(|(op, path)| {
            let body = ask(&mut world, single, op, &read(path)).body;
            [MultiHeader::result(op).to_bytes(), body].concat()
        });
        let expected = [alone.concat(), MultiHeader::END.to_bytes()].concat();
        assert!(ask(&mut world, client, OpCode::MultiRead, &request).body == expected);
    }
}

#[test]
fn lists_that_are_copied_ahead_count_for_the_limit_of_a_multi_read() {
    let (mut world, clickhouse, _) = with_long_list();
    let (other, _) = world.connect();
    let and = |parts: Parts, _| parts.and(OpCode::GetChildren, &read("/a"));
    let request = (0..1000).fold(Parts::default(), and);
    let most = NodeConfig::default().output_limit / 2_000_000;
    for (client, refusal) in [
        (clickhouse, ErrorCode::BadArguments),
        (other, ErrorCode::MarshallingError),
    ] {
        let parents = world.parents_to_list(client, OpCode::MultiRead, &request);
        assert_eq!(parents.len(), most);
        let code = outcome(&mut world, client, OpCode::MultiRead, &request);
        assert_eq!(code, refusal);
    }
}

pub(super) fn with_details(path: &str, kind: Kind) -> ListWithStatAndData<'_> {
    let (list, stat, data) = (list(path, kind), true, true);
    ListWithStatAndData { list, stat, data }
}

/// Returns the body of a list with all details, made from the answers to single requests.
fn details_one_by_one(world: &mut World, client: ClientId, parent: &str) -> Vec<u8> {
    let head = ask(world, client, OpCode::GetChildren2, &read(parent)).body;
    let (mut stats, mut data) = (head[..4].to_vec(), head[..4].to_vec());
    for name in names(&head) {
        let path = format!("{parent}/{name}");
        let body = ask(world, client, OpCode::GetData, &read(&path)).body;
        let (value, stat) = body.split_at(body.len() - Stat::default().to_bytes().len());
        data.extend_from_slice(value);
        stats.extend_from_slice(stat);
    }
    [head, stats, data].concat()
}

#[test]
fn details_that_are_copied_ahead_show_later_changes() {
    let (mut world, client, names) = with_long_list();
    let (other, _) = world.connect();
    let path = |number: usize| format!("/a/{}", names[number]);
    world.set(other, &path(7), &[7; 100_000]);
    world.set(other, &path(900), &[9; 100_000]);
    world.sync();
    let (op, request) = (OpCode::ListWithStatAndData, with_details("/a", Kind::All));
    assert!(world.draft(client, op, &request) > 1);
    world.set(other, &path(900), b"short");
    world.set(other, &path(1200), &[1; 50_000]);
    world.delete(other, &path(1500));
    create(&mut world, &[&format!("{}/below", path(300)), "/a/new~"]);
    let expected = details_one_by_one(&mut world, other, "/a");
    assert!(ask(&mut world, client, op, &request).body == expected);

    let (op, request) = (OpCode::FilteredList, list("/a", Kind::Ephemeral));
    world.draft(client, op, &request);
    create(&mut world, &["/a/newer~"]);
    let found = super::names(&ask(&mut world, client, op, &request).body);
    assert_eq!(found, ["new~", "newer~"]);
}

#[test]
fn a_child_that_is_hidden_before_or_after_its_copy_refuses_the_list() {
    let (mut world, client, names) = with_long_list();
    let (op, request) = (OpCode::ListWithStatAndData, with_details("/a", Kind::All));
    world.draft(client, op, &request);
    hide(&mut world, &format!("/a/{}", names[1000]));
    assert_eq!(outcome(&mut world, client, op, &request), ErrorCode::NoAuth);
    world.draft(client, op, &request);
    assert_eq!(outcome(&mut world, client, op, &request), ErrorCode::NoAuth);
}

#[test]
fn a_list_that_is_refused_as_too_long_sets_no_watch() {
    let (mut world, client) = world();
    create(&mut world, &["/a", "/a/large"]);
    world.set(client, "/a/large", &vec![0; 500_000]);
    let mut request = with_details("/a", Kind::All);
    request.list.watch = true;
    let code = outcome(&mut world, client, OpCode::ListWithStatAndData, &request);
    assert_eq!(code, ErrorCode::BadArguments);
    create(&mut world, &["/a/new"]);
    assert!(world.frames(client).is_empty());
}
