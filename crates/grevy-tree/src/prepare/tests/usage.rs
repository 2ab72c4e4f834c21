//! Tests that decisions know the usage of quotas that the tree will count.

use super::*;
use crate::prepare::usage::Amount;
use proptest::prelude::*;

const PATHS: [&str; 3] = ["/a", "/a/x", "/a/x/y"];

/// Parts of multis that change usage, limits and what they apply to.
const PARTS: [&str; 22] = [
    "create /a",
    "create /a/x data=1",
    "create /a/x flags=1",
    "create /a/y data=22",
    "create /a/y flags=1",
    "create /a/x/y data=333",
    "delete /a/x",
    "delete /a/y",
    "delete /a/x/y",
    "setData /a data=4444",
    "setData /a/x",
    "check /none",
    "create /zookeeper/quota/a/x",
    "create /zookeeper/quota/a/zookeeper_limits data=countHardLimit=4",
    "create /zookeeper/quota/a/x/zookeeper_limits data=byteHardLimit=6",
    "create /zookeeper/quota/a/zookeeper_stats",
    "create /zookeeper/quota/a/x/zookeeper_stats data=count=9",
    "create /zookeeper/quota/a/zookeeper_stats/child",
    "delete /zookeeper/quota/a/zookeeper_stats",
    "delete /zookeeper/quota/a/x/zookeeper_limits",
    "setData /zookeeper/quota/a/zookeeper_stats data=count=1,bytes=-5",
    "setData /zookeeper/quota/a/x/zookeeper_stats",
];

fn request() -> impl Strategy<Value = String> {
    let part = || proptest::sample::select(&PARTS[..]);
    let multi = proptest::collection::vec(part(), 2..5);
    prop_oneof![
        12 => part().prop_map(String::from),
        4 => multi.prop_map(|parts| format!("multi {}", parts.join(" + "))),
        1 => Just("closeSession ".to_string()),
        1 => Just("setACL /zookeeper/quota/a/zookeeper_stats".to_string()),
    ]
}

/// The usage that decisions know of, for the quota at a path.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Known {
    NoUsage,
    Uncounted,
    Counted(Amount),
}

fn known(leader: &Leader, path: &str) -> Known {
    let (pending, tree) = (&leader.pending, &leader.tree);
    let subject = pending.nearest_quota(tree, path);
    match subject.and_then(|it| crate::prepare::quota::Quota::of(pending, tree, it)) {
        None => Known::NoUsage,
        Some(quota) => match quota.used(pending) {
            None => Known::Uncounted,
            Some(used) => Known::Counted(used),
        },
    }
}

/// Returns what should have been known when the tree had applied only the transactions up to
/// `applied`.
fn counted(tree: &Tree, path: &str, applied: Zxid) -> Known {
    let Some(quota) = tree.quota(path) else {
        return Known::NoUsage;
    };
    let Some(usage) = quota.usage else {
        return Known::NoUsage;
    };
    let znode = tree.get(&format!("/zookeeper/quota{}/zookeeper_stats", quota.path));
    let stat = znode.unwrap().persisted();
    // A client's numbers are known at once.
    match stat.czxid > applied && stat.version == 0 {
        true => Known::Uncounted,
        false => Known::Counted(Amount {
            count: usage.count,
            bytes: usage.bytes,
        }),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn known_usage_is_what_the_tree_will_count(
        steps in proptest::collection::vec((request(), 0..3usize), 0..60),
    ) {
        let config = PrepareConfig { enforce_quota: true, ..PrepareConfig::default() };
        let mut leader = Leader::with(config, true);
        leader.propose("create /a");
        leader.propose("create /zookeeper/quota/a");
        leader.apply_all();
        let mut applied = leader.zxid;
        let mut expected = VecDeque::new();
        for (request, applies) in &steps {
            leader.propose(request);
            expected.push_back((applied, PATHS.map(|path| known(&leader, path))));
            for _ in 0..(*applies).min(leader.proposed.len()) {
                applied = leader.proposed[0].0.zxid;
                leader.apply_one();
                let (then, known) = expected.pop_front().unwrap();
                let counted = PATHS.map(|path| counted(&leader.tree, path, then));
                prop_assert_eq!(known, counted, "{:x}", applied.0);
            }
        }
        leader.apply_all();
    }

    #[test]
    fn a_multi_is_decided_and_counted_like_its_single_parts(
        parts in proptest::collection::vec(proptest::sample::select(&PARTS[..]), 0..40),
    ) {
        let limited = || quota::limited("count=-1,bytes=-1=;byteHardLimit=8;countHardLimit=3");
        let (mut single, mut together) = (limited(), limited());
        let mut accepted = String::from("multi ");
        for part in parts {
            let txn = single.propose(&format!("multi {part}"));
            if txn.contains("error") {
                let multi = together.propose(&format!("{accepted}{part}"));
                prop_assert!(multi.contains(txn.trim_matches(['[', ']'])), "{multi} lacks {txn}");
            } else {
                accepted += &format!("{part} + ");
            }
        }
        prop_assert!(!together.propose(&accepted).contains("error"));
        single.apply_all();
        together.apply_all();
        prop_assert!(single.tree.quotas().eq(together.tree.quotas()));
        prop_assert_eq!(single.tree.take_exceeded_quotas(), together.tree.take_exceeded_quotas());
    }
}
