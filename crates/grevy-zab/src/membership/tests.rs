use super::*;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

const THREE: &str = "server.1=a:2888:3888:participant;0.0.0.0:2181\n\
                     server.2=b:2888:3888:participant;0.0.0.0:2181\n\
                     server.3=c:2888:3888:observer\n\
                     version=100000005";

fn parse(text: &str) -> EnsembleMembers {
    EnsembleMembers::parse(text).unwrap()
}

#[test]
fn proposed_memberships_missing_from_the_history_are_forgotten() {
    let with_version = |version: i64| parse(THREE).with_version(version);
    let (own, epochs) = (0x1_0000_0006, 0x2_0000_0000);
    for (proposed, newest, kept) in [
        (own, own, true),
        (own, -1, false),
        (own, 0x1_0000_0002, false),
        (own, 0x2_0000_0003, false),
        // The version of an epoch has no transaction.
        (epochs, -1, true),
    ] {
        let mut pair = Memberships::new(with_version(1));
        pair.propose(with_version(proposed));
        pair.keep_proposed_if_brought(newest);
        assert_eq!(pair.proposed().is_some(), kept, "{proposed:x}, {newest:x}");
    }
}

#[test]
fn memberships_in_the_history_count_though_the_files_are_older() {
    let with_version = |version: i64| parse(THREE).with_version(version);
    let (epochs, one, two) = (0x1_0000_0000, 0x1_0000_0006, 0x1_0000_0009);
    for (files, before, newest, expected) in [
        (epochs, None, Some(one), (epochs, Some(one))),
        (epochs, Some(epochs), Some(one), (epochs, Some(one))),
        // A second one was proposed, so the first is committed.
        (epochs, Some(one), Some(two), (one, Some(two))),
        (one, Some(epochs), Some(two), (one, Some(two))),
        // The files are as new, or newer.
        (two, Some(one), Some(two), (two, None)),
        (two, None, Some(one), (two, None)),
        (epochs, None, None, (epochs, None)),
        // The snapshot of a Java server may contain what the log repeats.
        (epochs, Some(one), Some(one), (epochs, Some(one))),
        // The files were written anew.
        (0, Some(one), Some(two), (0, None)),
        // No transaction brings the version of an epoch.
        (one, None, Some(0x2_0000_0000), (one, None)),
    ] {
        let mut pair = Memberships::new(with_version(files));
        let unchanged = pair.clone();
        let changed = pair.catch_up(before.map(with_version), newest.map(with_version));
        let proposed = pair.proposed().map(|proposed| proposed.version);
        assert_eq!((pair.committed().version, proposed), expected);
        assert_eq!(changed, pair != unchanged);
    }
}

#[test]
fn while_two_are_in_force_both_must_agree() {
    let mut pair = Memberships::new(parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2"));
    assert!(!pair.propose(parse("server.1=a:1:2")));
    assert!(pair.propose(parse(
        "server.3=c:1:2\nserver.4=d:1:2\nserver.5=e:1:2\nversion=5"
    )));
    assert_eq!(pair.last_seen().version, 5);
    assert_eq!(pair.voters(), (1..=5).map(ServerId).collect());
    assert!(pair.is_voter(ServerId(1)) && pair.is_voter(ServerId(5)));
    for (agreeing, expected) in [
        (&[1, 2][..], false),
        (&[4, 5], false),
        (&[1, 3], false),
        (&[1, 3, 4], true),
        (&[1, 2, 4, 5], true),
    ] {
        assert_eq!(pair.is_quorum(|id| agreeing.contains(&id.0)), expected);
        let acked = agreeing.iter().map(|id| (ServerId(*id), Zxid(7))).collect();
        let zxid = Zxid(if expected { 7 } else { -1 });
        assert_eq!(pair.committed_zxid(&acked), zxid);
    }
    assert!(!pair.adopt(parse("server.1=a:1:2")));
    assert!(pair.adopt(parse("server.1=a:1:2\nversion=4")));
    assert_eq!(pair.proposed().unwrap().version, 5);
    let proposed = pair.last_seen().clone();
    assert!(pair.adopt(proposed));
    assert_eq!((pair.committed().version, pair.proposed()), (5, None));
    assert!(pair.is_quorum(|id| id.0 >= 4));
}

const KNOWN: &str = "server.1=zoo1:2888:3888\nserver.2=0.0.0.0:2888:3888\n\
                     server.3=127.0.0.1:2889:3889";

/// Takes over what another server says, in each possible way. Returns the names of the ways and the
/// results.
fn taken_over(said: &str) -> Vec<(&'static str, EnsembleMembers)> {
    let said = parse(said).with_version(7);
    let mut ways = Vec::new();
    let mut members = Memberships::new(parse(KNOWN));
    assert!(members.adopt(said.clone()));
    ways.push(("adopt", (**members.committed()).clone()));
    let mut members = Memberships::new(parse(KNOWN));
    assert!(members.propose(said.clone()));
    ways.push(("propose", (**members.last_seen()).clone()));
    let mut members = Memberships::new(parse(KNOWN));
    assert!(members.replace_proposed(Some(said.clone().into())));
    ways.push(("replace", (**members.last_seen()).clone()));
    let mut members = Memberships::new(parse(KNOWN).with_version(1));
    assert!(members.catch_up(None, Some(said.with_version(1 << 32 | 7))));
    ways.push(("catch up", (**members.last_seen()).clone()));
    ways
}

#[test]
fn an_address_that_leads_nowhere_is_not_taken_over() {
    for (said, expected) in [
        // Ports are taken over.
        ("server.1=0.0.0.0:2:3", "server.1=zoo1:2:3:participant"),
        ("server.1=[::]:2:3", "server.1=zoo1:2:3:participant"),
        ("server.1=127.0.0.1:2:3", "server.1=zoo1:2:3:participant"),
        ("server.1=other:2:3", "server.1=other:2:3:participant"),
        ("server.2=zoo2:2:3", "server.2=zoo2:2:3:participant"),
        ("server.2=0.0.0.0:2:3", "server.2=0.0.0.0:2:3:participant"),
        // Perhaps all members run on one machine.
        (
            "server.3=127.0.0.2:2:3",
            "server.3=127.0.0.2:2:3:participant",
        ),
        // Nothing else is known.
        ("server.9=0.0.0.0:2:3", "server.9=0.0.0.0:2:3:participant"),
    ] {
        for (way, taken) in taken_over(said) {
            let text = taken.to_string();
            assert_eq!(text.lines().next(), Some(expected), "{way} {said}");
        }
    }
}

#[test]
fn hosts_are_learnt_for_members_that_have_none() {
    let mut members = Memberships::new(parse(KNOWN));
    assert!(members.has_unreachable());
    let said = parse("server.1=a:1:2\nserver.2=zoo2:1:2\nserver.3=c:1:2");
    assert!(members.learn_hosts(&said));
    assert_eq!(
        members.committed().to_string(),
        "server.1=zoo1:2888:3888:participant\nserver.2=zoo2:2888:3888:participant\n\
         server.3=127.0.0.1:2889:3889:participant\nversion=0"
    );
    assert!(!members.has_unreachable() && !members.learn_hosts(&said));
}

/// A leader's file may have a name for the leader that only its own machine knows.
#[test]
fn hosts_in_the_own_file_count_until_the_ensemble_is_changed() {
    let own = "server.1=zoo1:2888:3888\nserver.2=zoo2:2888:3888";
    let said = "server.1=f1f2f3:2889:3889\nserver.2=zoo2:2888:3888\nserver.3=zoo3:2888:3888";
    for (version, host) in [(1 << 32, "zoo1"), (1 << 32 | 7, "f1f2f3")] {
        let mut members = Memberships::new(parse(own));
        assert!(members.adopt(parse(said).with_version(version)));
        let text = members.committed().to_string();
        let expected = format!("server.1={host}:2889:3889:participant");
        assert_eq!(text.lines().next(), Some(&*expected));
        assert!(text.contains("server.3=zoo3:"), "{text}");
    }
}

#[test]
fn memberships_of_other_machines_share_no_address() {
    let pair = Memberships::new(parse(KNOWN));
    for (other, expected) in [
        ("server.1=zoo1:2888:3888\nserver.2=x:2888:3888", true),
        ("server.1=zoo1:1:2\nserver.2=0.0.0.0:2888:3888", false),
    ] {
        assert_eq!(pair.shares_an_address(&parse(other)), expected, "{other}");
    }
}
