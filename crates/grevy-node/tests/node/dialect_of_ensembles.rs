//! Writes in the dialect of ClickHouse Keeper in an ensemble, whose leader may not know the dialect.

use crate::cluster::{Cluster, create_record};
use grevy_node::dialect::Dialect;
use grevy_node::{ClientId, CloseReason};
use grevy_proto::dialect::FEATURE_FLAGS;
use grevy_proto::{Encode, ErrorCode, OpCode};
use std::collections::BTreeMap;
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);
const SOON: Duration = Duration::from_millis(200);

/// Three voters and an observer, of which some do not know the dialect.
fn started(seed: u64, lacking: &[usize]) -> Cluster {
    let mut cluster = Cluster::new(3, 1, seed);
    cluster.lacks_dialect.extend(lacking);
    cluster.configure(|config| config.dialect = Some(Dialect::new(false, 8 << 20)));
    cluster.start_all();
    cluster.all_serve(SECONDS);
    cluster
}

/// Connects a ClickHouse. Returns it with the first byte of the flags that it has read.
fn clickhouse(cluster: &mut Cluster, at: usize) -> (ClientId, u8) {
    let client = cluster.connect(at);
    cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
    cluster.replies(at, client);
    let record = [FEATURE_FLAGS.to_bytes(), vec![0]].concat();
    cluster.request(at, client, OpCode::GetData, &record);
    let answer = cluster.output(at, client);
    (client, answer[24])
}

#[test]
fn every_member_passes_the_dialect_on_to_its_leader() {
    for seed in 0..3 {
        let mut cluster = started(seed, &[]);
        for at in 0..4 {
            let (client, flags) = clickhouse(&mut cluster, at);
            assert_eq!(flags, 0xff);
            let path = format!("/{at}");
            let created = create_record(&path, 0);
            for _ in 0..2 {
                cluster.request(at, client, OpCode::CreateIfNotExists, &created);
            }
            cluster.create(at, client, &format!("{path}/a"));
            let all = [path.to_bytes(), (-1).to_bytes()].concat();
            cluster.request(at, client, OpCode::RemoveRecursive, &all);
            cluster.create(at, client, &path);
            cluster.run_for(SOON);
            let codes: Vec<_> = cluster
                .replies(at, client)
                .into_iter()
                .map(|(_, code)| code)
                .collect();
            assert_eq!(codes, [ErrorCode::Ok; 5], "server {at}");
        }
        cluster.run_for(SOON);
        cluster.check_agreement();
    }
}

#[test]
fn writes_are_not_offered_under_a_leader_that_does_not_know_them() {
    let mut cluster = started(1, &[0, 1, 2]);
    let leader = cluster.leader().expect("a leader");
    for at in 0..4 {
        let (_, flags) = clickhouse(&mut cluster, at);
        assert_eq!(flags, if at == leader { 0xff } else { 0xc5 });
    }
}

#[test]
fn clickhouse_asks_again_once_the_new_leader_does_not_know_its_writes() {
    let mut cluster = started(2, &[]);
    let leader = cluster.leader().expect("a leader");
    let at = 3;
    let (client, _) = clickhouse(&mut cluster, at);
    cluster.lacks_dialect.extend(0..3);
    cluster.kill(leader);
    // One request waits for the next leader.
    let record = create_record("/a", 0);
    cluster.run_until("no leader", SECONDS, |c| !c.serves(at));
    cluster.request(at, client, OpCode::CreateIfNotExists, &record);
    cluster.run_until("another leader", SECONDS, |c| {
        c.leader().is_some() && c.serves(at)
    });
    cluster.run_for(SOON);
    assert_eq!(cluster.closing(at, client), Some(CloseReason::RequestLost));
    assert!(!cluster.exists(at, "/a"));
    let (client, flags) = clickhouse(&mut cluster, at);
    assert_eq!(flags, 0xc5);
    // It would have to know better.
    cluster.request(at, client, OpCode::CreateIfNotExists, &record);
    cluster.run_for(SOON);
    assert_eq!(cluster.closing(at, client), Some(CloseReason::RequestLost));
    assert!(!cluster.exists(at, "/a"));
}

#[test]
fn a_write_behind_one_that_the_leader_does_not_know_takes_no_effect() {
    let mut cluster = started(1, &[0, 1, 2]);
    let at = (cluster.leader().unwrap() + 1) % 3;
    let (client, _) = clickhouse(&mut cluster, at);
    // The connection is closed only behind this proposal.
    cluster.stuck.extend(0..3);
    cluster.create(at, client, "/first");
    cluster.finish_all();
    cluster.request(
        at,
        client,
        OpCode::CreateIfNotExists,
        &create_record("/lost", 0),
    );
    cluster.create(at, client, "/behind");
    cluster.stuck.clear();
    cluster.finish_all();
    assert_eq!(cluster.closing(at, client), Some(CloseReason::RequestLost));
    assert!(cluster.exists(at, "/first") && !cluster.exists(at, "/behind"));
}

/// A znode of the next test, and what became of the requests about it.
#[derive(Default)]
struct Fate {
    created: bool,
    removal_sent: bool,
    removed: bool,
}

#[test]
fn acknowledged_writes_survive_lost_leaders_of_both_kinds() {
    let (mut created, mut removed) = (0, 0);
    for seed in 1..25 {
        let mut cluster = started(seed, &[]);
        let mut fates: BTreeMap<String, Fate> = BTreeMap::new();
        let mut asked = BTreeMap::new();
        let mut clients = Vec::new();
        for round in 0..40 {
            let at = cluster.below(4);
            if cluster.below(8) == 0 && cluster.is_up(at) && cluster.leader().is_some() {
                cluster.kill(at);
            } else if !cluster.is_up(at) {
                // It may come back as a server that does not know the dialect.
                match cluster.below(2) {
                    0 => cluster.lacks_dialect.insert(at),
                    _ => cluster.lacks_dialect.remove(&at),
                };
                cluster.start(at);
            } else if cluster.serves(at) {
                let client = cluster.connect(at);
                clients.push((at, client, false));
            }
            for _ in 0..cluster.below(150) {
                cluster.step();
            }
            for (at, client, may_write) in &mut clients {
                let (at, client) = (*at, *client);
                if !cluster.serves(at) || cluster.session(at, client).is_none() {
                    continue;
                }
                if !*may_write {
                    cluster.replies(at, client);
                    let record = [FEATURE_FLAGS.to_bytes(), vec![0]].concat();
                    cluster.request(at, client, OpCode::GetData, &record);
                    *may_write = cluster.output(at, client).get(24) == Some(&0xff);
                    continue;
                }
                for (xid, code) in cluster.replies(at, client) {
                    let Some((path, removes)) = asked.remove(&xid) else {
                        continue;
                    };
                    let fate = fates.entry(path).or_default();
                    // A request whose outcome is unknown proves nothing.
                    match (code, removes) {
                        (ErrorCode::Ok, false) => fate.created = true,
                        (ErrorCode::Ok, true) => fate.removed = true,
                        _ => {}
                    }
                }
                let path = format!("/{round}-{}", client.0);
                let record = create_record(&path, 0);
                let xid = cluster.request(at, client, OpCode::CreateIfNotExists, &record);
                asked.insert(xid, (path, false));
                let earlier = format!("/{}-{}", round - 3, client.0);
                if cluster.below(3) == 0
                    && let Some(fate) = fates.get_mut(&earlier)
                {
                    fate.removal_sent = true;
                    let record = [earlier.to_bytes(), (-1).to_bytes()].concat();
                    let xid = cluster.request(at, client, OpCode::RemoveRecursive, &record);
                    asked.insert(xid, (earlier, true));
                }
            }
        }
        for at in 0..4 {
            if !cluster.is_up(at) {
                cluster.start(at);
            }
        }
        cluster.all_serve(SECONDS);
        cluster.run_for(SOON * 5);
        cluster.check_agreement();
        for (path, fate) in &fates {
            if fate.removed {
                removed += 1;
                assert!(!cluster.exists(0, path), "seed {seed}: {path} is back");
            } else if fate.created && !fate.removal_sent {
                created += 1;
                assert!(cluster.exists(0, path), "seed {seed}: {path} is lost");
            }
        }
    }
    // Too little would prove nothing.
    assert!(created > 200 && removed > 20, "{created} {removed}");
}
