//! Sessions that only one server knows, until they need more.

use crate::cluster::{Cluster, create_record};
use grevy_node::{ClientId, CloseReason, Part};
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{Create, CreateTtl};
use grevy_proto::{Acl, ErrorCode, OpCode, SessionId, Xid};
use std::collections::BTreeSet;
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);
const EPHEMERAL: i32 = 1;
const OBSERVER: usize = 3;

fn started(seed: u64, upgrade: bool) -> Cluster {
    start(Cluster::new(3, 1, seed), upgrade)
}

/// Starts a cluster that upgrades sessions, and sends each learner a snapshot.
fn started_with_snapshots(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(3, 1, seed);
    cluster.always_snapshot = true;
    start(cluster, true)
}

fn start(mut cluster: Cluster, upgrade: bool) -> Cluster {
    cluster.configure(|config| {
        config.local_sessions = true;
        config.upgrade_local_sessions = upgrade;
    });
    cluster.start_all();
    cluster.all_serve(SECONDS);
    cluster
}

fn connect(cluster: &mut Cluster, at: usize) -> (ClientId, SessionId) {
    let client = cluster.connect(at);
    let session = cluster.session(at, client).expect("it is opened at once");
    (client, session)
}

fn create_ephemeral(cluster: &mut Cluster, at: usize, client: ClientId, path: &str) -> Xid {
    let record = create_record(path, EPHEMERAL);
    cluster.request(at, client, OpCode::Create, &record)
}

#[track_caller]
fn assert_refused(cluster: &mut Cluster, at: usize, session: SessionId) {
    let again = cluster.resume(at, session);
    cluster.run_for(Duration::from_millis(100));
    let refused = Some(CloseReason::SessionRefused(session));
    assert_eq!(cluster.closing(at, again), refused);
}

fn multi_with_ephemeral(path: &str) -> Vec<u8> {
    let create = |path: String, flags| {
        let acl = vec![Acl::OPEN];
        let create = Create {
            path: path.into(),
            data: None,
            acl,
            flags,
        };
        MultiOp::Create(OpCode::Create, create)
    };
    let mut record = Vec::new();
    let ops = [
        create(path.to_owned(), 0),
        create(format!("{path}/e"), EPHEMERAL),
    ];
    encode_multi(&ops, &mut record);
    record
}

#[test]
fn a_local_session_costs_the_ensemble_nothing() {
    let mut cluster = started(1, false);
    for at in 0..4 {
        let before = cluster.last_zxid(at);
        let (client, session) = connect(&mut cluster, at);
        let closing = cluster.request(at, client, OpCode::CloseSession, &[]);
        cluster.run_for(Duration::from_millis(100));
        assert_eq!(cluster.replies(at, client), [(closing, ErrorCode::Ok)]);
        let reason = Some(CloseReason::SessionClosed(session));
        assert_eq!(cluster.closing(at, client), reason);
        assert_eq!(cluster.last_zxid(at), before);
        assert!((0..4).all(|at| !cluster.knows_session(at, session)));
    }
}

#[test]
fn requests_before_the_end_are_answered_first() {
    let mut cluster = started(1, true);
    for at in 0..4 {
        let (client, _) = connect(&mut cluster, at);
        let writes = [
            cluster.create(at, client, &format!("/{at}")),
            cluster.sync(at, client),
        ];
        let closing = cluster.request(at, client, OpCode::CloseSession, &[]);
        cluster.run_for(Duration::from_secs(1));
        let expected = [writes[0], writes[1], closing].map(|xid| (xid, ErrorCode::Ok));
        assert_eq!(cluster.replies(at, client), expected);
    }
}

#[test]
fn requests_behind_the_end_take_no_effect() {
    for seed in 1..10 {
        let mut cluster = started(seed, true);
        for at in 0..4 {
            let (client, _) = connect(&mut cluster, at);
            let before = cluster.create(at, client, &format!("/before-{at}"));
            let closing = cluster.request(at, client, OpCode::CloseSession, &[]);
            cluster.create(at, client, &format!("/behind-{at}"));
            cluster.run_for(Duration::from_secs(1));
            let expected = [before, closing].map(|xid| (xid, ErrorCode::Ok));
            assert_eq!(cluster.replies(at, client), expected);
            for server in 0..4 {
                assert!(cluster.exists(server, &format!("/before-{at}")));
                assert!(!cluster.exists(server, &format!("/behind-{at}")), "{at}");
            }
        }
    }
}

#[test]
fn ids_do_not_come_again() {
    let mut cluster = started(1, false);
    let mut ids = BTreeSet::new();
    for _ in 0..3 {
        for at in 0..4 {
            for _ in 0..20 {
                let (_, session) = connect(&mut cluster, at);
                assert!(ids.insert(session), "{session} came again");
            }
            cluster.kill(at);
            cluster.start(at);
            cluster.all_serve(SECONDS);
        }
    }
}

#[test]
fn a_local_session_is_resumed_and_expires_at_its_own_server() {
    let mut cluster = started(1, false);
    let (client, session) = connect(&mut cluster, 1);
    cluster.disconnect(1, client);
    let elsewhere = cluster.resume(2, session);
    cluster.run_for(Duration::from_millis(500));
    let refused = Some(CloseReason::SessionRefused(session));
    assert_eq!(cluster.closing(2, elsewhere), refused);
    let back = cluster.resume(1, session);
    cluster.run_until("it goes on", SECONDS, |c| {
        c.session(1, back) == Some(session)
    });
    cluster.run_until("its end", SECONDS, |c| {
        c.closing(1, back) == Some(CloseReason::SessionExpired(session))
    });
    let late = cluster.resume(1, session);
    cluster.run_until("a refusal", SECONDS, |c| {
        c.closing(1, late) == Some(CloseReason::SessionRefused(session))
    });
}

/// The connections of one session may use the same request numbers.
#[test]
fn replies_to_an_earlier_connection_answer_no_later_request() {
    for seed in 1..10 {
        let mut cluster = started(seed, false);
        for at in 0..4 {
            let (client, session) = connect(&mut cluster, at);
            cluster.restart_xids();
            cluster.create(at, client, &format!("/{at}"));
            cluster.disconnect(at, client);
            let back = cluster.resume(at, session);
            cluster.run_until("it goes on", SECONDS, |c| {
                c.session(at, back) == Some(session)
            });
            cluster.restart_xids();
            let xid = cluster.create(at, back, "/none/below");
            cluster.run_for(Duration::from_secs(1));
            let expected = [(xid, ErrorCode::NoNode)];
            assert_eq!(cluster.replies(at, back), expected, "seed {seed}, {at}");
        }
    }
}

#[test]
fn a_session_resumed_before_its_end_goes_on() {
    for seed in 1..10 {
        let mut cluster = started(seed, false);
        for at in 0..4 {
            let (client, session) = connect(&mut cluster, at);
            cluster.create(at, client, &format!("/{at}"));
            cluster.request(at, client, OpCode::CloseSession, &[]);
            let back = cluster.resume(at, session);
            cluster.run_for(Duration::from_secs(1));
            if cluster.closing(at, back).is_none() {
                let xid = cluster.create(at, back, &format!("/{at}-back"));
                cluster.run_for(Duration::from_secs(1));
                let expected = [(xid, ErrorCode::Ok)];
                assert_eq!(cluster.replies(at, back), expected, "seed {seed}, {at}");
            }
        }
    }
}

#[test]
fn without_upgrading_a_local_session_has_no_ephemeral_znodes() {
    let mut cluster = started(1, false);
    for at in 0..4 {
        let (client, _) = connect(&mut cluster, at);
        let path = format!("/{at}");
        let multi = multi_with_ephemeral(&path);
        let xids = [
            create_ephemeral(&mut cluster, at, client, "/e"),
            cluster.create(at, client, &path),
            cluster.request(at, client, OpCode::Multi, &multi),
            cluster.create(at, client, &format!("/{at}/x")),
        ];
        cluster.run_for(Duration::from_secs(1));
        let refused = ErrorCode::EphemeralOnLocalSession;
        let codes = [refused, ErrorCode::Ok, refused, ErrorCode::Ok];
        let expected: Vec<_> = xids.into_iter().zip(codes).collect();
        assert_eq!(cluster.replies(at, client), expected);
    }
}

#[test]
fn an_ephemeral_znode_in_the_form_for_a_time_to_live_makes_a_local_session_global() {
    let mut cluster = started(1, true);
    let (client, session) = connect(&mut cluster, OBSERVER);
    let create = Create {
        path: "/e".into(),
        data: None,
        acl: vec![Acl::OPEN],
        flags: EPHEMERAL,
    };
    let mut multi = Vec::new();
    encode_multi(
        &[MultiOp::CreateTtl(CreateTtl { create, ttl: -1 })],
        &mut multi,
    );
    cluster.request(OBSERVER, client, OpCode::Multi, &multi);
    cluster.run_for(Duration::from_secs(1));
    assert!(cluster.exists(0, "/e") && cluster.knows_session(0, session));
}

#[test]
fn the_first_ephemeral_znode_makes_a_local_session_global() {
    for (seed, in_multi) in [(1, false), (2, true)] {
        let mut cluster = started(seed, true);
        for at in 0..4 {
            let (client, session) = connect(&mut cluster, at);
            let path = format!("/{at}");
            let mut xids = match in_multi {
                true => {
                    let multi = multi_with_ephemeral(&path);
                    vec![cluster.request(at, client, OpCode::Multi, &multi)]
                }
                false => vec![
                    cluster.create(at, client, &path),
                    create_ephemeral(&mut cluster, at, client, &format!("{path}/e")),
                ],
            };
            xids.push(create_ephemeral(
                &mut cluster,
                at,
                client,
                &format!("{path}/f"),
            ));
            cluster.run_for(Duration::from_secs(1));
            let expected: Vec<_> = xids.into_iter().map(|xid| (xid, ErrorCode::Ok)).collect();
            assert_eq!(cluster.replies(at, client), expected);
            let known = |c: &Cluster| (0..4).all(|at| c.knows_session(at, session));
            cluster.run_until("all know it", SECONDS, known);
            // The session moves like any other.
            cluster.disconnect(at, client);
            let elsewhere = (at + 1) % 4;
            let client = cluster.resume(elsewhere, session);
            cluster.run_until("it is back", SECONDS, |c| {
                c.session(elsewhere, client) == Some(session)
            });
            cluster.request(elsewhere, client, OpCode::CloseSession, &[]);
            let (e, f) = (format!("{path}/e"), format!("{path}/f"));
            cluster.run_until("its end", SECONDS, |c| {
                (0..4).all(|at| {
                    !c.knows_session(at, session) && !c.exists(at, &e) && !c.exists(at, &f)
                })
            });
        }
        cluster.check_agreement();
    }
}

#[test]
fn upgrades_outlive_leaders() {
    for seed in 1..60 {
        let mut cluster = started(seed, true);
        let leader = cluster.leader().unwrap();
        let askers: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
        let mut asked: Vec<_> = askers
            .iter()
            .map(|at| {
                let (client, session) = connect(&mut cluster, *at);
                let path = format!("/{at}");
                let mut xids = vec![create_ephemeral(&mut cluster, *at, client, &path)];
                xids.push(cluster.create(*at, client, &format!("/{at}-")));
                (*at, client, session, xids, Vec::new())
            })
            .collect();
        for _ in 0..cluster.below(80) {
            cluster.step();
        }
        cluster.kill(leader);
        let end = cluster.now.time + SECONDS;
        while asked.iter().any(|(.., xids, got)| got.len() < xids.len()) {
            assert!(cluster.now.time < end, "{}", cluster.notes().join("\n"));
            cluster.step();
            for (at, client, _, _, got) in &mut asked {
                got.extend(cluster.replies(*at, *client));
            }
        }
        for (at, _, session, xids, got) in asked {
            let expected: Vec<_> = xids.into_iter().map(|xid| (xid, ErrorCode::Ok)).collect();
            assert_eq!(got, expected, "seed {seed}");
            assert!(cluster.knows_session(at, session));
        }
        cluster.start(leader);
        cluster.all_serve(SECONDS);
    }
}

#[test]
fn the_leader_s_own_local_sessions_outlive_its_leading() {
    for seed in 1..20 {
        let mut cluster = started(seed, true);
        let leader = cluster.leader().unwrap();
        let (client, session) = connect(&mut cluster, leader);
        cluster.isolate(leader, true);
        let lost = create_ephemeral(&mut cluster, leader, client, "/lost");
        cluster.run_until("another leader", SECONDS, |c| {
            c.leader().is_some_and(|other| other != leader)
        });
        cluster.isolate(leader, false);
        cluster.run_until("it follows", SECONDS, |c| {
            c.serves(leader) && matches!(c.part(leader), Some(Part::Following { .. }))
        });
        // Its connection did not outlive the pause, or what was proposed has gone.
        let replies = cluster.replies(leader, client);
        assert!(!replies.contains(&(lost, ErrorCode::Ok)));
        let back = cluster.resume(leader, session);
        cluster.run_until("it is back", SECONDS, |c| {
            c.session(leader, back) == Some(session)
        });
        let again = create_ephemeral(&mut cluster, leader, back, "/again");
        cluster.run_until("it is there", SECONDS, |c| c.exists(leader, "/again"));
        assert_eq!(cluster.replies(leader, back), [(again, ErrorCode::Ok)]);
    }
}

#[test]
fn a_session_that_became_global_and_expired_stays_ended_after_a_snapshot() {
    let mut cluster = started_with_snapshots(1);
    let (leader, observer) = (cluster.leader().unwrap(), 3);
    let (client, session) = connect(&mut cluster, observer);
    create_ephemeral(&mut cluster, observer, client, "/e");
    cluster.run_until("the upgrade", SECONDS, |c| c.knows_session(leader, session));
    assert!(!cluster.knows_session(observer, session));
    cluster.isolate(observer, true);
    cluster.run_until("its end", SECONDS, |c| !c.knows_session(leader, session));
    cluster.isolate(observer, false);
    cluster.all_serve(SECONDS);
    assert_refused(&mut cluster, observer, session);
}

#[test]
fn a_session_that_became_global_and_was_closed_stays_ended_in_a_replaced_tree() {
    let mut unapplied = 0;
    for seed in 1..40 {
        let mut cluster = started_with_snapshots(seed);
        let at = (cluster.leader().unwrap() + 1) % 3;
        let (client, session) = connect(&mut cluster, at);
        let (logged, applied) = (cluster.logged(at), cluster.last_zxid(at));
        create_ephemeral(&mut cluster, at, client, "/e");
        cluster.request(at, client, OpCode::CloseSession, &[]);
        cluster.run_until("its end", SECONDS, |c| c.logged(at) == logged + 3);
        unapplied += usize::from(cluster.last_zxid(at) == applied);
        cluster.isolate(at, true);
        cluster.run_for(Duration::from_millis(10));
        if seed.is_multiple_of(2) {
            cluster.refuse_truncation(at);
        }
        cluster.isolate(at, false);
        cluster.all_serve(SECONDS);
        let again = cluster.resume(at, session);
        cluster.run_for(Duration::from_millis(100));
        let refused = Some(CloseReason::SessionRefused(session));
        assert_eq!(cluster.closing(at, again), refused, "seed {seed}");
    }
    assert!(unapplied > 0);
}

/// Has the observer take an upgrade for lost, which the leader cannot commit while the followers' disks are stuck.
fn with_doubted_upgrade() -> (Cluster, SessionId) {
    let mut cluster = Cluster::new(3, 1, 1);
    (cluster.always_snapshot, cluster.sync_limit) = (true, 60);
    let mut cluster = start(cluster, true);
    let leader = cluster.leader().unwrap();
    let (client, session) = connect(&mut cluster, OBSERVER);
    let logged = cluster.logged(leader);
    cluster.stuck.extend([(leader + 1) % 3, (leader + 2) % 3]);
    create_ephemeral(&mut cluster, OBSERVER, client, "/e");
    cluster.run_until("the proposal", SECONDS, |c| c.logged(leader) == logged + 2);
    cluster.isolate(OBSERVER, true);
    cluster.run_until("the pause", SECONDS, |c| !c.serves(OBSERVER));
    cluster.isolate(OBSERVER, false);
    cluster.run_until("its return", SECONDS, |c| c.serves(OBSERVER));
    assert!(!cluster.knows_session(leader, session));
    (cluster, session)
}

/// Like [`with_doubted_upgrade`], and cuts the observer off before the leader commits the upgrade.
fn upgraded_behind_the_observer() -> (Cluster, SessionId) {
    let (mut cluster, session) = with_doubted_upgrade();
    let leader = cluster.leader().unwrap();
    cluster.isolate(OBSERVER, true);
    cluster.stuck.clear();
    cluster.run_until("the upgrade", SECONDS, |c| c.knows_session(leader, session));
    (cluster, session)
}

#[test]
fn an_upgrade_that_seemed_lost_and_comes_in_a_snapshot_makes_the_session_global() {
    let (mut cluster, session) = upgraded_behind_the_observer();
    cluster.isolate(OBSERVER, false);
    cluster.all_serve(SECONDS);
    let client = cluster.resume(OBSERVER, session);
    cluster.finish_all();
    for _ in 0..10 {
        cluster.request(OBSERVER, client, OpCode::Ping, &[]);
        cluster.run_for(Duration::from_secs(3));
    }
    assert_eq!(cluster.closing(OBSERVER, client), None);
    assert!(cluster.exists(OBSERVER, "/e"));
}

#[test]
fn a_session_whose_upgrade_seemed_lost_and_that_expired_stays_ended_after_a_snapshot() {
    let (mut cluster, session) = upgraded_behind_the_observer();
    let leader = cluster.leader().unwrap();
    cluster.run_until("its end", SECONDS, |c| !c.knows_session(leader, session));
    cluster.isolate(OBSERVER, false);
    cluster.all_serve(SECONDS);
    assert_refused(&mut cluster, OBSERVER, session);
}

#[test]
fn a_session_that_is_upgraded_and_closed_within_a_snapshot_stays_ended() {
    let mut cluster = started_with_snapshots(1);
    let leader = cluster.leader().unwrap();
    let (client, session) = connect(&mut cluster, OBSERVER);
    cluster.held_up.insert((leader, OBSERVER));
    create_ephemeral(&mut cluster, OBSERVER, client, "/e");
    cluster.request(OBSERVER, client, OpCode::CloseSession, &[]);
    cluster.finish_all();
    cluster.isolate(OBSERVER, true);
    cluster.held_up.clear();
    cluster.isolate(OBSERVER, false);
    cluster.all_serve(SECONDS);
    assert_refused(&mut cluster, OBSERVER, session);
}

#[test]
fn a_session_whose_upgrade_seemed_lost_lasts_at_the_leader_while_its_handshake_waits() {
    let (mut cluster, session) = with_doubted_upgrade();
    cluster.run_for(Duration::from_secs(8));
    let client = cluster.resume(OBSERVER, session);
    cluster.run_for(Duration::from_secs(14));
    cluster.stuck.clear();
    cluster.finish_all();
    assert_eq!(cluster.session(OBSERVER, client), Some(session));
    assert!(cluster.exists(OBSERVER, "/e"));
}

#[test]
fn a_session_whose_upgrade_seemed_lost_leaves_the_leader_when_it_is_resumed() {
    let (mut cluster, session) = with_doubted_upgrade();
    let leader = cluster.leader().unwrap();
    let old = cluster.resume(leader, session);
    let client = cluster.resume(OBSERVER, session);
    cluster.stuck.clear();
    cluster.finish_all();
    let moved = Some(CloseReason::SessionMoved(session));
    assert_eq!(cluster.closing(leader, old), moved);
    let xid = cluster.create(OBSERVER, client, "/a");
    cluster.finish_all();
    assert_eq!(cluster.replies(OBSERVER, client), [(xid, ErrorCode::Ok)]);
}

#[test]
fn a_local_session_that_is_resumed_in_time_survives_the_wait_for_its_leader() {
    let mut cluster = started(1, false);
    let at = (cluster.leader().unwrap() + 1) % 3;
    let (client, session) = connect(&mut cluster, at);
    cluster.disconnect(at, client);
    cluster.run_for(Duration::from_secs(9));
    cluster.behind.insert(at);
    let client = cluster.resume(at, session);
    cluster.run_for(Duration::from_millis(1800));
    cluster.behind.clear();
    cluster.finish_all();
    assert_eq!(cluster.session(at, client), Some(session));
}

#[test]
fn a_session_stays_local_if_its_connection_ends_before_the_upgrade_is_sent() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.configure(|config| {
        config.local_sessions = true;
        config.upgrade_local_sessions = true;
        config.eager_acl_check = true;
    });
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let at = (cluster.leader().unwrap() + 1) % 3;
    let (client, session) = connect(&mut cluster, at);
    cluster.behind.insert(at);
    cluster.create(at, client, "/a");
    // Nobody may create this znode, so all further requests are held back.
    cluster.create(at, client, "/zookeeper/config/a");
    create_ephemeral(&mut cluster, at, client, "/b");
    cluster.disconnect(at, client);
    cluster.behind.clear();
    let client = cluster.resume(at, session);
    cluster.finish_all();
    assert_eq!(cluster.session(at, client), Some(session));
    let xid = create_ephemeral(&mut cluster, at, client, "/b");
    cluster.finish_all();
    assert_eq!(cluster.replies(at, client), [(xid, ErrorCode::Ok)]);
}
