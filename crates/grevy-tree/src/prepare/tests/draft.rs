//! Tests that an adopted draft equals the usual decision, and that drafts are void in doubt.

use super::dialect::record;
use super::random::steps;
use super::*;
use grevy_proto::dialect::{CheckStat, alone};
use grevy_proto::txn::{TxnEntry, encode_entry};
use grevy_proto::{Decode, Stat};
use proptest::prelude::*;

impl Leader {
    fn begin(&mut self, request: &Parsed) -> Option<Draft> {
        let asked = (SessionId(request.session), Xid(1));
        self.pending.begin_draft(&self.tree, asked, Ok(()))
    }

    fn draft(&self, draft: &mut Draft, request: &Parsed) {
        let (op, record) = (request.op, &request.record);
        let write = WriteRequest { op, record };
        draft.make_room(&write, 1);
        draft.decide(&self.tree, &write, &self.config, &request.ids);
    }

    /// Proposes a request, by its draft if possible. Returns whether the draft was adopted.
    fn propose_drafted(&mut self, request: &Parsed, draft: Option<Draft>) -> bool {
        let context = Context {
            config: &self.config,
            session: SessionId(request.session),
            cxid: Xid(1),
            zxid: self.zxid.next(),
            time: self.time,
            ids: &request.ids,
            session_state: self.session_state,
            ephemeral_state: self.ephemeral_state,
            reconfigure: None,
        };
        let adopt = |mut it| {
            Some(
                self.pending
                    .adopt(&self.tree, &mut it, &context)?
                    .to_bytes(),
            )
        };
        let Some(entry) = draft.and_then(adopt) else {
            self.propose_parsed(request);
            return false;
        };
        let TxnEntry {
            header,
            txn,
            digest,
        } = TxnEntry::from_bytes(&entry).unwrap().into_owned();
        self.zxid = header.zxid;
        self.proposed.push_back((header, Prepared { txn, digest }));
        true
    }

    fn propose_parsed(&mut self, request: &Parsed) {
        self.propose_bytes(request.op, &request.record, request.session, &request.ids);
    }

    fn last_entry(&self) -> Vec<u8> {
        let (header, prepared) = self.proposed.back().unwrap();
        let mut entry = Vec::new();
        encode_entry(header, &prepared.txn, prepared.digest, &mut entry);
        entry
    }
}

/// Gives two leaders the same requests. One drafts the last request of each group beside the others of that group.
/// Returns the number of drafts that were adopted.
fn compare(make: fn() -> Leader, steps: &[(Parsed, usize)], group: usize) -> usize {
    let (mut usual, mut drafting) = (make(), make());
    let mut adopted = 0;
    for group in steps.chunks(group) {
        let (last, decided_at) = group.last().unwrap();
        let mut draft = drafting.begin(last);
        for (at, (request, applies)) in group.iter().enumerate() {
            if let Some(draft) = draft.as_mut().filter(|_| at == decided_at % group.len()) {
                drafting.draft(draft, last);
            }
            usual.time += 7;
            drafting.time += 7;
            usual.propose_parsed(request);
            let own = draft.take_if(|_| at + 1 == group.len());
            adopted += usize::from(drafting.propose_drafted(request, own));
            assert_eq!(drafting.last_entry(), usual.last_entry());
            drafting.pending.check(&drafting.tree);
            for _ in 0..(*applies).min(drafting.proposed.len()) {
                drafting.apply_one();
                drafting.pending.check(&drafting.tree);
            }
        }
    }
    drafting.apply_all();
    drafting.pending.check(&drafting.tree);
    adopted
}

/// Parses a request, or `dialect` with the parts of a multi in the dialect.
fn any(text: &str) -> Parsed {
    match text.strip_prefix("dialect ") {
        Some(parts) => in_dialect(record(
            &parts.split(" + ").map(String::from).collect::<Vec<_>>(),
        )),
        None => parse(text),
    }
}

fn in_dialect(record: Vec<u8>) -> Parsed {
    Parsed {
        op: OpCode::DialectMulti,
        record,
        ..parse("multi")
    }
}

fn filled() -> Leader {
    let mut leader = Leader::new();
    for path in ["/a", "/a/x", "/b", "/b/x", "/c", "/c/own flags=1"] {
        leader.propose(&format!("create {path}"));
    }
    leader.apply_all();
    leader
}

/// Whether a draft is adopted that was made before `other`. The answer must not depend on whether `other` is applied.
fn is_adopted(make: fn() -> Leader, request: &str, other: &str) -> bool {
    let [proposed, applied] =
        [0, 1].map(|applies| compare(make, &[(any(other), applies), (any(request), 0)], 2));
    assert_eq!(proposed, applied, "{request} beside {other}");
    applied == 1
}

#[test]
fn drafts_are_adopted_beside_changes_of_other_znodes() {
    for (request, other) in [
        (
            "multi setData /a/x + create /a/y + delete /a/x",
            "setData /b",
        ),
        (
            "multi create /a/s flags=3 + check /a/x",
            "create /b/s flags=3",
        ),
        ("multi setData /a/x", "setData /a"),
        ("multi setData /a/x + delete /none", "delete /b/x"),
        (
            "setACL /a acl=1:world:anyone",
            "setACL /b acl=1:world:anyone",
        ),
        ("closeSession", "create /b/y flags=1 s=2"),
        ("dialect remove /a", "setData /b/x"),
    ] {
        assert!(
            is_adopted(filled, request, other),
            "{request} beside {other}"
        );
    }
}

#[test]
fn drafts_are_void_if_znodes_change_after_they_were_read() {
    for (request, other) in [
        ("multi check /a/x v=0", "setData /a/x"),
        ("multi check /a/y", "create /a/y"),
        ("multi create /a/s flags=2", "create /a/y"),
        ("multi create /a/y", "setACL /a acl=1:world:anyone"),
        ("closeSession", "create /b/y flags=1"),
        ("closeSession", "delete /c/own s=2"),
        ("dialect remove /a", "create /a/x/y"),
    ] {
        assert!(
            !is_adopted(filled, request, other),
            "{request} beside {other}"
        );
        // These drafts begin before the other write, and read the tree after that is proposed or applied.
        let later = |applies| compare(filled, &[(any(other), applies), (any(request), 1)], 2);
        assert_eq!([0, 1].map(later), [0, 1], "{request} after {other}");
    }
}

#[test]
fn a_draft_that_is_decided_twice_keeps_nothing_of_the_first_time() {
    let (mut usual, mut leader, request) = (filled(), filled(), parse("multi create /a/y"));
    let mut draft = leader.begin(&request).unwrap();
    (0..2).for_each(|_| leader.draft(&mut draft, &request));
    assert!(leader.propose_drafted(&request, Some(draft)));
    usual.propose_parsed(&request);
    assert_eq!(leader.last_entry(), usual.last_entry());
}

#[test]
fn drafts_are_void_near_quotas() {
    let limited = || quota::limited("count=-1,bytes=-1=;countHardLimit=3");
    assert!(is_adopted(
        limited,
        "multi create /b",
        "setData /a data=12345"
    ));
    assert!(!is_adopted(limited, "multi create /a/b", "create /b"));
    assert!(!is_adopted(
        limited,
        "multi create /b",
        "create /zookeeper/quota/b"
    ));
    assert!(!is_adopted(
        filled,
        "multi check /zookeeper/config",
        "setData /b"
    ));
}

#[test]
fn a_draft_is_void_if_it_checks_its_own_zxid() {
    let any_stat = Stat::from_bytes(&[0xff; 68]).unwrap();
    for (mzxid, expected) in [(Zxid(-1), 1), (filled().zxid.next(), 0)] {
        let mut parts = record(&["setData /a".into()]);
        parts.truncate(parts.len() - grevy_proto::multi::MultiHeader::END.to_bytes().len());
        let (path, stat) = ("/a".into(), Stat { mzxid, ..any_stat });
        let check = CheckStat {
            path,
            version: -1,
            stat,
        };
        parts.extend(alone(OpCode::CheckStat, &check.to_bytes()));
        assert_eq!(compare(filled, &[(in_dialect(parts), 0)], 1), expected);
    }
}

#[test]
fn a_draft_is_void_after_other_events_at_the_leader() {
    let events: [fn(&mut Leader); 5] = [
        |it| it.pending.clear(),
        |it| drop(it.begin(&parse("closeSession  s=2"))),
        |it| it.session_state = Err(ErrorCode::SessionExpired),
        |it| it.ephemeral_state = Err(ErrorCode::EphemeralOnLocalSession),
        |it| (0..9).for_each(|n| drop(it.propose(&format!("create /b/{n}")))),
    ];
    for event in events {
        let (mut leader, request) = (filled(), parse("multi setData /a"));
        let mut draft = leader.begin(&request).unwrap();
        leader.draft(&mut draft, &request);
        event(&mut leader);
        assert!(!leader.propose_drafted(&request, Some(draft)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn drafts_change_no_transaction(steps in steps(), group in 1..4usize) {
        let steps: Vec<_> = steps.iter().map(|(text, applies)| (parse(text), *applies)).collect();
        compare(filled, &steps, group);
        compare(|| quota::limited("count=-1,bytes=-1=;byteHardLimit=8;countHardLimit=3"), &steps, group);
    }
}
