//! Very long lists, which are made in pieces.

use super::*;

/// Returns a world in which `/a` has a very long list of several pieces, and the names in it.
fn with_long_list() -> (World, ClientId, Vec<String>) {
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
        world.parent_to_list(other, OpCode::GetChildren, &read("/a")),
        world.parent_to_list(client, OpCode::FilteredList, &all),
    ];
    assert_eq!(found, [Some("/a".into()), Some("/a".into())]);
    let found = [
        world.parent_to_list(other, OpCode::GetChildren, &read("/")),
        world.parent_to_list(other, OpCode::GetData, &read("/a")),
        world.parent_to_list(other, OpCode::FilteredList, &all),
        world.parent_to_list(client, OpCode::FilteredList, &some),
    ];
    assert_eq!(found, [None, None, None, None]);
    hide(&mut world, "/a");
    let hidden = world.parent_to_list(other, OpCode::GetChildren, &read("/a"));
    assert_eq!(hidden, None);
}
