//! Tests the hard limits of quotas.

use super::*;

fn enforcing() -> Leader {
    let config = PrepareConfig {
        enforce_quota: true,
        ..PrepareConfig::default()
    };
    Leader::with(config, true)
}

/// Returns a leader with `/a` under this quota. Applying the usage znode counts its usage.
pub(super) fn limited(limits: &str) -> Leader {
    let mut leader = enforcing();
    for request in [
        "create /a data=12345",
        "create /zookeeper/quota/a",
        &format!("create /zookeeper/quota/a/zookeeper_limits data={limits}"),
        "create /zookeeper/quota/a/zookeeper_stats data=count=0,bytes=0",
    ] {
        let txn = leader.propose(request);
        assert!(!txn.contains("error"), "{request}: {txn}");
    }
    leader.apply_all();
    leader
}

#[test]
fn limits() {
    const COUNT: &str = "count=-1,bytes=-1=;countHardLimit=3";
    const BYTES: &str = "count=-1,bytes=-1=;byteHardLimit=10";
    const SOFT: &str = "count=1,bytes=1";
    const BOTH: &str = "count=1,bytes=1=;byteHardLimit=10;countHardLimit=3";
    for (limits, before, request, expected) in [
        (COUNT, "create /a/b", "create /a/c", "create /a/c 2"),
        (
            COUNT,
            "create /a/b; create /a/c",
            "create /a/d",
            "error QuotaExceeded",
        ),
        (
            COUNT,
            "create /a/b; create /a/b/c",
            "create /a/b/c/d",
            "error QuotaExceeded",
        ),
        (
            COUNT,
            "create /a/b; create /a/c",
            "create /b",
            "create /b 2",
        ),
        (
            COUNT,
            "create /a/b; create /a/c",
            "create /ab",
            "create /ab 2",
        ),
        (
            COUNT,
            "create /a/b; create /a/c; delete /a/b",
            "create /a/d",
            "create /a/d 3",
        ),
        (
            COUNT,
            "create /a/b flags=1; create /a/c; closeSession",
            "create /a/d",
            "create /a/d 3",
        ),
        (
            COUNT,
            "create /a/b; create /a/c",
            "setData /a data=1234567890123",
            "set /a 1",
        ),
        (
            COUNT,
            "create /a/b",
            "multi create /a/c + create /a/d",
            "[create /a/c 2, error QuotaExceeded]",
        ),
        (BYTES, "", "create /a/b data=12345", "create /a/b 1"),
        (BYTES, "", "create /a/b data=123456", "error QuotaExceeded"),
        (
            BYTES,
            "create /a/b data=12345",
            "create /a/c",
            "create /a/c 2",
        ),
        (
            BYTES,
            "create /a/b data=12345",
            "setData /a/b data=123456",
            "error QuotaExceeded",
        ),
        (
            BYTES,
            "create /a/b data=12345",
            "setData /a/b data=54321",
            "set /a/b 1",
        ),
        (
            BYTES,
            "create /a/b data=12345; setData /a",
            "setData /a/b data=1234567890",
            "set /a/b 1",
        ),
        // The order of checks: permission, quota, version.
        (
            BYTES,
            "",
            "setData /a v=5 data=12345678901",
            "error QuotaExceeded",
        ),
        (
            BYTES,
            "setACL /a acl=1:world:anyone",
            "setData /a data=12345678901",
            "error NoAuth",
        ),
        (
            BYTES,
            "create /a/b",
            "create /a/b data=12345678901",
            "error NodeExists",
        ),
        (
            SOFT,
            "create /a/b",
            "create /a/c data=12345678901",
            "create /a/c 2",
        ),
        (
            BOTH,
            "create /a/b; create /a/c",
            "create /a/d",
            "error QuotaExceeded",
        ),
        (
            BOTH,
            "",
            "setData /a data=12345678901",
            "error QuotaExceeded",
        ),
        // Proposed changes of limits and usage count, too.
        (
            COUNT,
            "setData /zookeeper/quota/a/zookeeper_limits data=count=-1,bytes=-1=;countHardLimit=1",
            "create /a/b",
            "error QuotaExceeded",
        ),
        (
            COUNT,
            "setData /zookeeper/quota/a/zookeeper_stats data=count=3,bytes=0",
            "create /a/b",
            "error QuotaExceeded",
        ),
        (
            COUNT,
            "create /a/b; create /a/c; delete /zookeeper/quota/a/zookeeper_limits",
            "create /a/d",
            "create /a/d 3",
        ),
        (
            COUNT,
            "create /a/b; create /a/c; delete /zookeeper/quota/a/zookeeper_stats",
            "create /a/d",
            "create /a/d 3",
        ),
        (
            COUNT,
            "setData /zookeeper/quota/a/zookeeper_limits data=x",
            "create /a/b",
            "create /a/b 1",
        ),
    ] {
        Leader::check(|| limited(limits), before, request, expected);
    }
}

#[test]
fn nothing_is_enforced_unless_configured() {
    let make = || {
        let mut leader = limited("count=-1,bytes=-1=;countHardLimit=1");
        leader.config.enforce_quota = false;
        leader
    };
    Leader::check(make, "create /a/b", "create /a/c", "create /a/c 2");
}

#[test]
fn the_nearest_quota_counts() {
    let make = || {
        let mut leader = limited("count=-1,bytes=-1=;countHardLimit=2");
        for request in [
            "create /a/b",
            "create /zookeeper/quota/a/b",
            "create /zookeeper/quota/a/b/zookeeper_limits data=count=9,bytes=9",
            "create /zookeeper/quota/a/b/zookeeper_stats",
        ] {
            leader.propose(request);
        }
        leader.apply_all();
        leader
    };
    Leader::check(make, "create /a/b/c", "create /a/b/d", "create /a/b/d 2");
    Leader::check(make, "create /a/b/c", "create /a/d", "error QuotaExceeded");
}

#[test]
fn creates_pass_until_usage_is_counted() {
    let mut leader = enforcing();
    for request in [
        "create /a",
        "create /zookeeper/quota/a",
        "create /zookeeper/quota/a/zookeeper_limits data=count=1,bytes=1=;countHardLimit=1",
        "create /zookeeper/quota/a/zookeeper_stats",
    ] {
        leader.propose(request);
    }
    assert_eq!(leader.propose("create /a/b"), "create /a/b 1");
    leader.apply_all();
    assert_eq!(leader.propose("create /a/c"), "error QuotaExceeded");
    assert_eq!(leader.tree.quota("/a").unwrap().usage.unwrap().count, 2);
}

#[test]
fn creates_before_usage_is_counted_count_later() {
    let mut leader = enforcing();
    for request in [
        "create /a",
        "create /zookeeper/quota/a",
        "create /zookeeper/quota/a/zookeeper_limits data=count=1,bytes=1=;countHardLimit=3",
        "create /zookeeper/quota/a/zookeeper_stats",
        "create /a/b",
    ] {
        leader.propose(request);
    }
    for _ in 0..4 {
        leader.apply_one();
    }
    // The tree has counted only `/a`. `/a/b` is still proposed.
    assert_eq!(leader.propose("create /a/c"), "create /a/c 2");
    assert_eq!(leader.propose("create /a/d"), "error QuotaExceeded");
    leader.apply_one();
    assert_eq!(leader.propose("create /a/d"), "error QuotaExceeded");
}

/// The number of records that a multi examines which deletes the limits of so many nested quotas, and then writes below them.
fn work_below_deleted_limits(depth: usize) -> usize {
    let mut leader = limited("count=-1,bytes=-1=;byteHardLimit=9");
    let (mut parts, mut path) = (Vec::new(), String::from("/a"));
    for _ in 0..depth {
        path.push_str("/b");
        let quota = format!("/zookeeper/quota{path}");
        let (limits, usage) = (quota.clone() + "/zookeeper_limits", "/zookeeper_stats");
        for created in [&path, &quota, &limits, &(quota.clone() + usage)] {
            leader.propose(&format!("create {created}"));
        }
        parts.push(format!("delete {limits}"));
    }
    leader.apply_all();
    parts.extend((0..depth).map(|number| format!("create {path}/{number}")));
    parts.push(format!("setData {path} data=12345"));
    let before = leader.pending.examined();
    let txn = leader.propose(&format!("multi {}", parts.join(" + ")));
    assert!(
        txn.contains("QuotaExceeded"),
        "the limit of /a holds: {txn}"
    );
    leader.pending.examined() - before
}

#[test]
fn deleted_limits_of_nested_quotas_are_passed_over_in_one_walk() {
    let [few, many] = [20, 80].map(work_below_deleted_limits);
    assert!(many < 5 * few, "{few} records, then {many}");
}
