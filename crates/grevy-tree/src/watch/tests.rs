use super::*;
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::request::{SetWatches, SetWatches2};

mod model;

const A: WatcherId = WatcherId(1);
const B: WatcherId = WatcherId(2);

/// Parses watches from `1 data /a, 2 recursive /`: watcher, kind and path of each.
fn table(watches: &str) -> WatchTable {
    let mut table = WatchTable::new(7);
    for watch in watches.split(", ").filter(|watch| !watch.is_empty()) {
        let mut words = watch.split(' ');
        let watcher = WatcherId(words.next().unwrap().parse().unwrap());
        let mode = match words.next().unwrap() {
            "data" => WatchMode::Data,
            "child" => WatchMode::Child,
            "persistent" => WatchMode::Persistent,
            "recursive" => WatchMode::PersistentRecursive,
            other => panic!("{other}"),
        };
        assert!(table.add(watcher, words.next().unwrap(), mode));
    }
    table
}

/// Writes the table in the format of [`table`], sorted by path, watcher and kind.
fn content(table: &WatchTable) -> String {
    let mut paths: Vec<_> = table.paths.iter().collect();
    paths.sort_unstable_by_key(|(path, _)| *path);
    let mut content = Vec::new();
    for (path, watches) in paths {
        for watcher in watches.watchers(ALL) {
            for (bit, name) in [
                (DATA, "data"),
                (CHILD, "child"),
                (PERSISTENT, "persistent"),
                (RECURSIVE, "recursive"),
            ] {
                if watches.get(watcher) & bit != 0 {
                    content.push(format!("{} {name} {path}", watcher.0));
                }
            }
        }
    }
    content.join(", ")
}

/// All parts of the report: paths with their watchers, in ascending order.
fn report(table: &WatchTable) -> Vec<(&str, u32)> {
    let parts = (0..).map_while(|part| table.report(part)).flatten();
    let pairs = parts.flat_map(|(path, watchers)| {
        let watchers = watchers.into_iter();
        watchers.map(move |watcher| (path, watcher.0))
    });
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort_unstable();
    pairs
}

fn event(watcher: WatcherId, event: EventType, path: &str) -> String {
    let event = match event {
        EventType::NodeCreated => "created",
        EventType::NodeDeleted => "deleted",
        EventType::NodeDataChanged => "changed",
        EventType::NodeChildrenChanged => "children",
    };
    format!("{} {event} {path}", watcher.0)
}

fn trigger(table: &mut WatchTable, kind: ChangeKind, path: &str) -> String {
    let mut events = Vec::new();
    table.trigger(kind, path, &mut |watcher, kind, path| {
        events.push(event(watcher, kind, path));
    });
    events.join(", ")
}

#[test]
fn watches_fire_and_standard_ones_are_removed() {
    use ChangeKind::{Created, DataChanged, Deleted};
    for (watches, kind, path, events, after) in [
        ("", Created, "/a", "", ""),
        ("1 data /b", Created, "/a", "", "1 data /b"),
        // Standard watches fire once.
        ("1 data /a", Created, "/a", "1 created /a", ""),
        ("1 data /a", DataChanged, "/a", "1 changed /a", ""),
        ("1 data /a", Deleted, "/a", "1 deleted /a", ""),
        ("1 data /a", Created, "/a/b", "", "1 data /a"),
        ("1 child /a", Created, "/a", "", "1 child /a"),
        ("1 child /a", DataChanged, "/a", "", "1 child /a"),
        ("1 child /a", Deleted, "/a", "1 deleted /a", ""),
        ("1 child /a", Created, "/a/b", "1 children /a", ""),
        ("1 child /a", Deleted, "/a/b", "1 children /a", ""),
        ("1 child /a", DataChanged, "/a/b", "", "1 child /a"),
        ("1 child /a", Created, "/a/b/c", "", "1 child /a"),
        ("1 child /", Created, "/a", "1 children /", ""),
        ("1 child /", Deleted, "/a", "1 children /", ""),
        // A deletion causes one event per watcher.
        ("1 data /a, 1 child /a", Deleted, "/a", "1 deleted /a", ""),
        (
            "1 data /a, 1 child /a",
            DataChanged,
            "/a",
            "1 changed /a",
            "1 child /a",
        ),
        (
            "1 data /a, 2 child /a",
            Deleted,
            "/a",
            "1 deleted /a, 2 deleted /a",
            "",
        ),
        (
            "1 data /a/b, 1 child /a",
            Deleted,
            "/a/b",
            "1 deleted /a/b, 1 children /a",
            "",
        ),
        (
            "1 data /a/b, 1 child /a",
            Created,
            "/a/b",
            "1 created /a/b, 1 children /a",
            "",
        ),
        // Events of the znode come first, then those of the parent; each in order of watchers.
        (
            "3 data /a/b, 1 child /a, 2 data /a/b",
            Created,
            "/a/b",
            "2 created /a/b, 3 created /a/b, 1 children /a",
            "",
        ),
        // Persistent watches stay.
        (
            "1 persistent /a",
            Created,
            "/a",
            "1 created /a",
            "1 persistent /a",
        ),
        (
            "1 persistent /a",
            DataChanged,
            "/a",
            "1 changed /a",
            "1 persistent /a",
        ),
        (
            "1 persistent /a",
            Deleted,
            "/a",
            "1 deleted /a",
            "1 persistent /a",
        ),
        (
            "1 persistent /a",
            Created,
            "/a/b",
            "1 children /a",
            "1 persistent /a",
        ),
        (
            "1 persistent /a",
            DataChanged,
            "/a/b",
            "",
            "1 persistent /a",
        ),
        (
            "1 data /a, 1 persistent /a",
            DataChanged,
            "/a",
            "1 changed /a",
            "1 persistent /a",
        ),
        (
            "1 child /a, 1 persistent /a",
            Created,
            "/a/b",
            "1 children /a",
            "1 persistent /a",
        ),
        // Recursive watches fire for everything below, but not for changes of children.
        (
            "1 recursive /a",
            Created,
            "/a",
            "1 created /a",
            "1 recursive /a",
        ),
        (
            "1 recursive /a",
            Created,
            "/a/b/c",
            "1 created /a/b/c",
            "1 recursive /a",
        ),
        (
            "1 recursive /a",
            DataChanged,
            "/a/b",
            "1 changed /a/b",
            "1 recursive /a",
        ),
        (
            "1 recursive /",
            Deleted,
            "/a/b",
            "1 deleted /a/b",
            "1 recursive /",
        ),
        ("1 recursive /a", Created, "/ab", "", "1 recursive /a"),
        ("1 recursive /a", Created, "/", "", "1 recursive /a"),
        (
            "1 recursive /, 1 recursive /a, 1 persistent /a/b",
            Deleted,
            "/a/b",
            "1 deleted /a/b",
            "1 recursive /, 1 recursive /a, 1 persistent /a/b",
        ),
        // One event serves a recursive watch and a child watch; the child watch is removed.
        (
            "1 recursive /a, 1 child /a/b",
            Deleted,
            "/a/b",
            "1 deleted /a/b",
            "1 recursive /a",
        ),
        (
            "2 recursive /a, 1 data /a/b, 3 data /a/b",
            DataChanged,
            "/a/b",
            "1 changed /a/b, 2 changed /a/b, 3 changed /a/b",
            "2 recursive /a",
        ),
        (
            "1 recursive /a, 1 child /a, 2 persistent /a",
            Created,
            "/a/b",
            "1 created /a/b, 1 children /a, 2 children /a",
            "1 recursive /a, 2 persistent /a",
        ),
    ] {
        let mut table = table(watches);
        assert_eq!(
            trigger(&mut table, kind, path),
            events,
            "{watches:?} {kind:?} {path}"
        );
        assert_eq!(content(&table), after, "{watches:?} {kind:?} {path}");
    }
}

#[test]
fn clients_may_watch_malformed_paths() {
    let mut table = WatchTable::new(7);
    for path in ["", "//", "a", "a/b/"] {
        assert!(table.add(A, path, WatchMode::PersistentRecursive));
    }
    assert_eq!(trigger(&mut table, ChangeKind::Created, "/a"), "");
    assert_eq!(report(&table).len(), 4);
}

#[test]
fn a_watch_is_set_once() {
    let mut table = table("1 data /a");
    assert!(!table.add(A, "/a", WatchMode::Data));
    assert!(table.add(A, "/a", WatchMode::Child));
    assert!(table.add(A, "/a", WatchMode::Persistent));
    assert!(!table.add(A, "/a", WatchMode::Persistent));
    assert!(table.add(B, "/a", WatchMode::Data));
    assert_eq!(
        content(&table),
        "1 data /a, 1 child /a, 1 persistent /a, 2 data /a"
    );
}

#[test]
fn watches_are_found_and_removed_by_kind() {
    use WatcherType::{Any, Children, Data, Persistent, PersistentRecursive};
    for (watches, kind, after) in [
        ("1 data /a", Data, Some("")),
        ("1 data /a", Any, Some("")),
        ("1 data /a", Children, None),
        ("1 data /a", Persistent, None),
        ("1 data /a", PersistentRecursive, None),
        ("1 child /a", Children, Some("")),
        ("1 child /a", Any, Some("")),
        ("1 child /a", Data, None),
        ("1 persistent /a", Persistent, Some("")),
        ("1 persistent /a", Any, Some("")),
        ("1 persistent /a", Data, None),
        ("1 persistent /a", Children, None),
        ("1 persistent /a", PersistentRecursive, None),
        ("1 recursive /a", PersistentRecursive, Some("")),
        ("1 recursive /a", Any, Some("")),
        ("1 recursive /a", Persistent, None),
        ("1 recursive /", PersistentRecursive, None),
        ("2 data /a", Data, None),
        ("1 data /b", Any, None),
        ("1 data /a, 1 child /a", Data, Some("1 child /a")),
        ("1 data /a, 1 child /a", Any, Some("")),
        (
            "1 data /a, 1 persistent /a, 2 data /a",
            Persistent,
            Some("1 data /a, 2 data /a"),
        ),
        ("1 persistent /a, 1 recursive /a", Any, Some("")),
    ] {
        let mut table = table(watches);
        let found = after.is_some();
        assert_eq!(table.contains(A, "/a", kind), found, "{watches:?} {kind:?}");
        assert_eq!(table.remove(A, "/a", kind), found, "{watches:?} {kind:?}");
        assert!(!table.contains(A, "/a", kind), "{watches:?} {kind:?}");
        assert_eq!(content(&table), after.unwrap_or(watches), "{kind:?}");
    }
}

#[test]
fn a_closed_connection_leaves_nothing() {
    let mut table = table("1 data /a, 1 recursive /, 2 data /a, 1 persistent /b, 2 child /b");
    table.remove_watcher(A);
    assert_eq!(content(&table), "2 data /a, 2 child /b");
    assert_eq!((table.paths.recursive_count(), table.count()), (0, 2));
    table.remove_watcher(B);
    table.remove_watcher(B);
    assert_eq!(content(&table), "");
    assert_eq!(table.count(), 0);
    assert!(table.watchers.is_empty());
}

#[test]
fn long_paths_are_counted_while_they_are_watched() {
    let mut table = WatchTable::new(1);
    let long = "/x".repeat(LONG_PATH);
    table.add(A, &long, WatchMode::Data);
    table.add(A, &long, WatchMode::Child);
    table.add(A, "/short", WatchMode::Data);
    table.add(B, &long, WatchMode::Persistent);
    assert_eq!([A, B].map(|id| table.long_paths(id)), [long.len(); 2]);
    table.trigger(ChangeKind::Deleted, &long, &mut |_, _, _| {});
    assert_eq!([A, B].map(|id| table.long_paths(id)), [0, long.len()]);
    table.remove(B, &long, WatcherType::Any);
    assert_eq!(table.long_paths(B), 0);
}

#[test]
fn many_watches_of_a_closed_connection_go_in_parts() {
    let mut table = WatchTable::new(1);
    for n in 0..600 {
        table.add(A, &alloc::format!("/{n}"), WatchMode::Data);
    }
    table.add(B, "/1", WatchMode::Data);
    let mut leaving = table.leave(A).expect("there are watches");
    assert!(table.forget_some(&mut leaving));
    assert_eq!(table.count(), 601 - 256);
    // The others fire, and new paths take their places.
    for n in 2..600 {
        table.trigger(
            ChangeKind::DataChanged,
            &alloc::format!("/{n}"),
            &mut |_, _, _| {},
        );
        table.add(B, &alloc::format!("/new{n}"), WatchMode::Child);
    }
    assert!(table.forget_some(&mut leaving));
    assert!(!table.forget_some(&mut leaving));
    assert_eq!(table.count(), 599);
    assert!(table.leave(A).is_none());
}

#[test]
fn reports_cover_only_data_watches() {
    let table =
        table("2 data /a, 1 child /a, 1 persistent /b, 3 child /c, 2 recursive /, 1 data /b");
    assert_eq!(table.count(), 6);
    assert_eq!(report(&table), [("/", 2), ("/a", 2), ("/b", 1)]);
}

#[test]
fn wire_values() {
    for value in -1..7 {
        let kind = WatcherType::from_wire(value);
        assert_eq!(
            kind.map(|kind| kind as i32),
            (1..=5).contains(&value).then_some(value)
        );
    }
    assert_eq!(WatchMode::from_wire(0), Some(WatchMode::Persistent));
    assert_eq!(
        WatchMode::from_wire(1),
        Some(WatchMode::PersistentRecursive)
    );
    assert_eq!(WatchMode::from_wire(2), None);
    assert_eq!(WatchMode::from_wire(-1), None);
}

/// Returns the state of a znode that its path describes.
fn look(path: &str) -> Option<CatchUp> {
    let (mzxid, pzxid) = match path.trim_end_matches("_hidden") {
        "/old" => (5, 5),
        "/set" => (6, 5),
        "/grown" => (5, 6),
        _ => return None,
    };
    Some(CatchUp {
        mzxid: Zxid(mzxid),
        pzxid: Zxid(pzxid),
        readable: !path.ends_with("_hidden"),
    })
}

#[test]
fn reconnected_clients_get_missed_events_and_their_watches() {
    for (list, path, events, set) in [
        ("data", "/gone", "1 deleted /gone", ""),
        ("data", "/set", "1 changed /set", ""),
        ("data", "/set_hidden", "", ""),
        ("data", "/grown", "", "1 data /grown"),
        ("data", "/old", "", "1 data /old"),
        ("exist", "/gone", "", "1 data /gone"),
        ("exist", "/old", "1 created /old", ""),
        ("exist", "/old_hidden", "", ""),
        ("child", "/gone", "1 deleted /gone", ""),
        ("child", "/grown", "1 children /grown", ""),
        ("child", "/grown_hidden", "", ""),
        ("child", "/set", "", "1 child /set"),
        ("persistent", "/set", "", "1 persistent /set"),
        ("persistent", "/gone", "", "1 persistent /gone"),
        ("recursive", "/set", "", "1 recursive /set"),
    ] {
        let when = |name| match name == list {
            true => Vec::from([Cow::Borrowed(path)]),
            false => Vec::new(),
        };
        let watches = SetWatches2 {
            standard: SetWatches {
                relative_zxid: Zxid(5),
                data: when("data"),
                exist: when("exist"),
                child: when("child"),
            },
            persistent: when("persistent"),
            persistent_recursive: when("recursive"),
        };
        let mut table = table("");
        let mut told = Vec::new();
        table.set_again(A, &watches, &mut look, &mut |kind, path| {
            told.push(event(A, kind, path));
        });
        assert_eq!(told.join(", "), events, "{list} {path}");
        assert_eq!(content(&table), set, "{list} {path}");
    }
}

#[test]
fn a_change_does_not_look_at_watches_of_the_other_kind() {
    let mut table = table("0 data /a");
    for watcher in (1..=1000).map(WatcherId) {
        table.add(watcher, "/a", WatchMode::Child);
    }
    table.remove(WatcherId(0), "/a", WatcherType::Data);
    for _ in 0..10 {
        table.trigger(ChangeKind::DataChanged, "/a", &mut |_, _, _| {
            panic!("no event")
        });
    }
    assert_eq!(table.examined(), 0);
    table.add(A, "/a", WatchMode::Data);
    let mut told = Vec::new();
    table.trigger(ChangeKind::DataChanged, "/a", &mut |watcher, _, _| {
        told.push(watcher)
    });
    assert_eq!(told, [A]);
}

#[test]
fn a_watcher_of_several_ancestors_is_examined_for_each() {
    let mut table = table("1 recursive /, 1 recursive /a, 2 data /a, 1 recursive /a/b");
    table.trigger(ChangeKind::DataChanged, "/a/b/c", &mut |watcher, _, _| {
        assert_eq!(watcher, A)
    });
    assert_eq!(table.examined(), 4);
}

#[test]
fn siblings_share_the_search_above_them_until_a_recursive_watch_changes() {
    let mut table = table("1 recursive /, 1 recursive /a, 1 recursive /a/b");
    let change = |table: &mut WatchTable, path| {
        let (before, mut told) = (table.examined(), Vec::new());
        table.trigger(ChangeKind::DataChanged, path, &mut |it, _, _| {
            told.push(it.0)
        });
        (told, table.examined() - before)
    };
    assert_eq!(change(&mut table, "/a/b/c"), (vec![1], 3));
    assert_eq!(change(&mut table, "/a/b/d"), (vec![1], 1));
    table.add(WatcherId(2), "/a", WatchMode::PersistentRecursive);
    assert_eq!(change(&mut table, "/a/b/e"), (vec![1, 2], 4));
    table.remove_watcher(A);
    assert_eq!(change(&mut table, "/a/b/f"), (vec![2], 1));
}

#[test]
fn one_watcher_among_a_crowd_of_another_kind_is_examined_alone() {
    for (one, changed) in [
        ("1 recursive /a", "/a/b"),
        ("1 persistent /a", "/a"),
        ("1 data /a", "/a"),
    ] {
        let mut table = table(one);
        for watcher in (2..1000).map(WatcherId) {
            table.add(watcher, "/a", WatchMode::Child);
        }
        let mut told = Vec::new();
        table.trigger(ChangeKind::DataChanged, changed, &mut |watcher, _, _| {
            told.push(watcher)
        });
        assert_eq!((&told[..], table.examined()), (&[A][..], 1), "{one}");
    }
}

#[test]
fn a_few_very_long_paths_are_forgotten_one_by_one() {
    let mut table = WatchTable::new(7);
    for number in 0..3 {
        let path = format!("/{number}").repeat(50_000);
        table.add(A, &path, WatchMode::PersistentRecursive);
    }
    let mut leaving = table.leave(A).expect("there are watches");
    assert!(leaving.takes_long());
    let has_more = [(); 3].map(|()| table.forget_some(&mut leaving));
    assert_eq!((has_more, table.count()), ([true, true, false], 0));
}

#[test]
fn small_watchers_keep_no_memory_of_a_large_one_that_has_left() {
    let mut table = WatchTable::new(7);
    for number in 0..100_000 {
        table.add(A, &format!("/large/{number}"), WatchMode::Data);
        if number % 2000 == 0 {
            let small = WatcherId(10 + number);
            table.add(small, &format!("/small/{number}"), WatchMode::Data);
        }
    }
    table.remove_watcher(A);
    let allocated = table.paths.allocated();
    assert!(allocated < 500_000, "{allocated}");
}
