//! Tests of removals with everything below, in the dialect of ClickHouse Keeper.

use super::*;
use grevy_proto::dialect::{Recursive, alone};
use grevy_proto::multi::MultiHeader;

/// Encodes parts as those of a multi, and `remove path`.
pub(super) fn record(parts: &[String]) -> Vec<u8> {
    let end = MultiHeader::END.to_bytes();
    let mut record = Vec::new();
    for text in parts {
        match text.strip_prefix("remove ") {
            Some(path) => {
                let path = path.into();
                let request = Recursive { path, limit: -1 };
                record.extend(alone(OpCode::RemoveRecursive, &request.to_bytes()));
            }
            None => encode_multi(&[part(text)], &mut record),
        }
        record.truncate(record.len() - end.len());
    }
    record.extend(end);
    record
}

impl Leader {
    fn propose_dialect(&mut self, parts: &[String]) -> String {
        self.propose_bytes(OpCode::DialectMulti, &record(parts), 1, &[]);
        describe(&self.proposed.back().unwrap().1.txn)
    }
}

#[test]
fn removals_include_what_is_proposed() {
    for (request, expected) in [
        ("remove /a", "[delete /a/b/c, delete /a/b, delete /a]"),
        (
            "remove /a/b + remove /a",
            "[delete /a/b/c, delete /a/b, delete /a]",
        ),
        (
            "remove /a + create /a + create /a/d + remove /a + remove /a-b",
            "[delete /a/b/c, delete /a/b, delete /a, create /a 3, create /a/d 1, delete /a/d, \
             delete /a, delete /a-b]",
        ),
    ] {
        for applied in 0..=4 {
            let mut leader = Leader::new();
            for path in ["/a", "/a-b", "/a/b", "/a/b/c"] {
                leader.propose(&format!("create {path}"));
            }
            (0..applied).for_each(|_| leader.apply_one());
            let parts: Vec<_> = request.split(" + ").map(String::from).collect();
            let txn = leader.propose_dialect(&parts);
            assert_eq!(txn, expected, "{applied} applied, {request}");
            leader.apply_all();
        }
    }
}

/// The number of records that a multi with `count` removals examines, while `count` znodes are to be
/// created, and the first removal finds `count` children.
fn work(count: usize) -> usize {
    let mut leader = Leader::new();
    leader.propose("create /a");
    for n in 0..count {
        leader.propose(&format!("create /a/{n}"));
    }
    leader.apply_all();
    for n in 0..count {
        leader.propose(&format!("create /b{n}"));
    }
    let round = ["remove /a", "create /a", "create /a/b"].map(String::from);
    let before = leader.pending.examined();
    let txn = leader.propose_dialect(&vec![round; count].concat());
    assert!(!txn.contains("error"), "{txn}");
    leader.pending.examined() - before
}

#[test]
fn work_of_many_removals_grows_with_their_number_only() {
    let (few, many) = (work(100), work(400));
    assert!(many < 5 * few, "{few} records, then {many}");
}

/// The number of records that `count` removals examine, each in a request of its own, while none is applied.
fn work_of_pipelined(count: usize) -> usize {
    let mut leader = Leader::new();
    for n in 0..count {
        leader.propose(&format!("create /a{n}"));
        leader.propose(&format!("create /a{n}/b"));
    }
    leader.apply_all();
    let before = leader.pending.examined();
    for n in 0..count {
        let txn = leader.propose_dialect(&[format!("remove /a{n}")]);
        assert_eq!(txn, format!("[delete /a{n}/b, delete /a{n}]"));
    }
    leader.pending.examined() - before
}

#[test]
fn removals_of_applied_znodes_do_not_search_other_writes() {
    let (few, many) = (work_of_pipelined(100), work_of_pipelined(400));
    assert!(many < 5 * few, "{few} records, then {many}");
}

#[test]
fn a_removal_finds_a_proposed_child_that_takes_the_place_of_a_deleted_one() {
    let mut leader = Leader::new();
    for path in ["/a", "/a/b", "/a/b/old", "/a/c"] {
        leader.propose(&format!("create {path}"));
    }
    leader.apply_all();
    for write in ["delete /a/b/old", "create /a/b/new", "create /a/b/new/d"] {
        leader.propose(write);
    }
    assert_eq!(
        leader.propose_dialect(&["remove /a".into()]),
        "[delete /a/c, delete /a/b/new/d, delete /a/b/new, delete /a/b, delete /a]"
    );
}

/// Proposes `/a` with 70 children, which are removed in three groups. Some of them have 40 children.
fn with_families(children: &str, applied: bool) -> Leader {
    let mut leader = Leader::new();
    leader.propose("create /a");
    for n in 0..70 {
        if n % 30 > 0 {
            leader.propose(&format!("create /a/{n} {children}"));
            continue;
        }
        leader.propose(&format!("create /a/{n}"));
        for m in 0..40 {
            leader.propose(&format!("create /a/{n}/{m} {children}"));
        }
    }
    if applied {
        leader.apply_all();
    }
    leader
}

#[test]
fn a_removal_of_large_families_leaves_nothing_and_can_be_undone() {
    for applied in [false, true] {
        let mut leader = with_families("flags=0", applied);
        let failed = leader.propose_dialect(&["remove /a", "check /a"].map(String::from));
        assert!(failed.contains("error"), "{failed}");
        let txn = leader.propose_dialect(&["remove /a".into()]);
        assert_eq!(txn.matches("delete").count(), 1 + 70 + 3 * 40);
        assert_eq!(leader.propose("create /a"), "create /a 2");
        leader.apply_all();
    }
}

#[test]
fn parents_can_be_deleted_once_the_end_of_their_childrens_session_is_proposed() {
    for applied in [false, true] {
        let mut leader = with_families("flags=1", applied);
        leader.propose("closeSession");
        for path in ["/a/0", "/a/30", "/a/60"] {
            let early = leader.propose("delete /a s=2");
            assert!(early.starts_with("error"), "{early}");
            let delete = format!("delete {path}");
            assert_eq!(leader.propose(&format!("{delete} s=2")), delete);
        }
        assert_eq!(leader.propose("delete /a s=2"), "delete /a");
        leader.apply_all();
    }
}
