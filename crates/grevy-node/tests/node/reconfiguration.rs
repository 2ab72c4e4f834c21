//! Reconfigurations: the roles that they give to servers, and the changes that are refused.

use crate::cluster::{Cluster, create_record};
use grevy_node::ClientId;
use grevy_proto::request::{Nullable, Reconfig};
use grevy_proto::txn::{SetDataTxn, Txn};
use grevy_proto::{Encode, ErrorCode, OpCode, Xid};
use grevy_zab::{EnsembleMembers, Part};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

/// Starts three voters and an observer. Returns the leader and a client of it.
fn serving(seed: u64, several_addresses: bool) -> (Cluster, usize, ClientId) {
    let mut cluster = Cluster::new(3, 1, seed);
    cluster.reconfig = true;
    cluster.configure(|config| {
        config.prepare.reconfig = true;
        config.prepare.skip_acl = true;
        config.several_addresses = several_addresses;
    });
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| (0..4).all(|at| c.serves(at)));
    let leader = cluster.leader().unwrap();
    let client = cluster.connect(leader);
    cluster.run_until("a session", SECONDS, |c| {
        c.session(leader, client).is_some()
    });
    (cluster, leader, client)
}

/// Starts three voters and some observers. Returns the leader and a client of it, with nothing under way.
fn growing(observers: usize, seed: u64) -> (Cluster, usize, ClientId) {
    let mut cluster = Cluster::new(3, observers, seed);
    let (leader, client) = start_changeable(&mut cluster);
    (cluster, leader, client)
}

/// Lets all clients change the members.
pub fn allow(cluster: &mut Cluster) {
    cluster.reconfig = true;
    cluster.configure(|config| {
        config.prepare.reconfig = true;
        config.prepare.skip_acl = true;
    });
}

fn start_changeable(cluster: &mut Cluster) -> (usize, ClientId) {
    allow(cluster);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let leader = cluster.leader().unwrap();
    let client = cluster.connect(leader);
    cluster.finish_all();
    (leader, client)
}

/// The lines that give these servers a vote.
pub fn voters(servers: &[usize]) -> String {
    let line = |at| format!("server.{0}=host{0}:2888:3888:participant;2181", at + 1);
    servers.iter().map(line).collect::<Vec<_>>().join(",")
}

pub fn join(cluster: &mut Cluster, leader: usize, client: ClientId, joining: &str) -> Xid {
    change(cluster, leader, client, Some(joining), None)
}

pub fn leave(cluster: &mut Cluster, leader: usize, client: ClientId, leaving: &str) -> Xid {
    change(cluster, leader, client, None, Some(leaving))
}

fn change(
    cluster: &mut Cluster,
    leader: usize,
    client: ClientId,
    joining: Option<&str>,
    leaving: Option<&str>,
) -> Xid {
    let reconfig = Reconfig {
        joining: Nullable(joining.map(Into::into)),
        leaving: Nullable(leaving.map(Into::into)),
        members: Nullable(None),
        config_id: -1,
    };
    cluster.request(leader, client, OpCode::Reconfig, &reconfig.to_bytes())
}

#[test]
fn an_observer_takes_up_the_role_that_a_configuration_gives_it() {
    for seed in 1..20 {
        let (mut cluster, leader, client) = serving(seed, false);
        for role in ["participant", "observer"] {
            let joining = format!("server.4=host4:2888:3888:{role};2181");
            join(&mut cluster, leader, client, &joining);
            cluster.run_until("it has another role", SECONDS, |c| {
                match (role, c.part(3)) {
                    ("participant", Some(Part::Following { .. }))
                    | ("observer", Some(Part::Observing { .. })) => c.serves(3),
                    _ => false,
                }
            });
            assert_eq!(cluster.leader(), Some(leader));
        }
        cluster.check_agreement();
    }
}

/// A lone voter, and two observers that only their own files know. These wait in a way that lets a
/// reconfiguration count on their votes, as Java servers do. They go on to do so after the leader
/// was away.
#[test]
fn an_unlisted_server_can_be_given_a_vote_that_is_needed() {
    for seed in 1..20 {
        let mut cluster = Cluster::new(1, 2, seed);
        cluster.reconfig = true;
        cluster.configure(|config| {
            config.prepare.reconfig = true;
            config.prepare.skip_acl = true;
        });
        let line = |id: usize, role: &str| format!("server.{id}=host{id}:2888:3888:{role};2181");
        for at in 0..3 {
            let mut own = line(1, "participant");
            if at > 0 {
                own = format!("{own}\n{}", line(at + 1, "observer"));
            }
            let own = EnsembleMembers::parse(&own).unwrap();
            cluster.own_members.insert(at, own);
        }
        cluster.start_all();
        let wait = |c: &Cluster| {
            (0..3).all(|at| c.serves(at))
                && (1..3).all(|at| matches!(c.part(at), Some(Part::Following { .. })))
        };
        cluster.run_until("two wait", SECONDS, wait);
        cluster.kill(0);
        cluster.run_for(Duration::from_secs(1));
        cluster.start(0);
        cluster.run_until("they wait again", SECONDS, wait);
        let client = cluster.connect(0);
        cluster.run_until("a session", SECONDS, |c| c.session(0, client).is_some());
        let joining = format!("{},{}", line(2, "participant"), line(3, "participant"));
        let asked = join(&mut cluster, 0, client, &joining);
        cluster.run_for(Duration::from_secs(2));
        assert_eq!(cluster.replies(0, client), [(asked, ErrorCode::Ok)]);
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        cluster.check_agreement();
    }
}

/// Two voters, of which one loses its vote in some way and gets it back, at once or later. Its
/// acknowledgement is needed for that.
#[test]
fn a_vote_that_was_lost_can_be_given_back() {
    for seed in 1..20 {
        for (is_removed, waits) in [(true, false), (true, true), (false, false), (false, true)] {
            let mut cluster = Cluster::new(2, 0, seed);
            cluster.reconfig = true;
            cluster.configure(|config| {
                config.prepare.reconfig = true;
                config.prepare.skip_acl = true;
                config.may_shrink_to_one = true;
            });
            cluster.start_all();
            cluster.run_until("both serve", SECONDS, |c| (0..2).all(|at| c.serves(at)));
            let leader = cluster.leader().unwrap();
            let other = 1 - leader;
            let id = other + 1;
            let line = |role: &str| format!("server.{id}=host{id}:2888:3888:{role};2181");
            let votes = |told: Option<String>| {
                let voter = format!("server.{id}=host{id}:2888:3888:participant");
                told.map(|told| told.contains(&voter))
            };
            let client = cluster.connect(leader);
            cluster.run_until("a session", SECONDS, |c| {
                c.session(leader, client).is_some()
            });
            let gone = match is_removed {
                true => leave(&mut cluster, leader, client, &id.to_string()),
                false => join(&mut cluster, leader, client, &line("observer")),
            };
            cluster.run_until("that is committed", SECONDS, |c| {
                votes(c.told_members(leader)) == Some(false)
            });
            if waits {
                cluster.run_until("it has another role", SECONDS, |c| match c.part(other) {
                    Some(Part::Observing { .. }) => c.serves(other) && !is_removed,
                    Some(Part::Following { .. }) => c.serves(other) && is_removed,
                    _ => false,
                });
            }
            let back = join(&mut cluster, leader, client, &line("participant"));
            cluster.run_until("it votes", SECONDS, |c| {
                c.serves(other)
                    && votes(c.told_members(leader)) == Some(true)
                    && c.last_zxid(other) == c.last_zxid(leader)
                    && matches!(c.part(other), Some(Part::Following { .. }))
            });
            assert_eq!(
                cluster.replies(leader, client),
                [(gone, ErrorCode::Ok), (back, ErrorCode::Ok)],
                "seed {seed}, removed: {is_removed}, later: {waits}"
            );
            cluster.check_agreement();
        }
    }
}

/// The files may be older: they could not be written, or not before a crash. Removed servers have
/// acknowledged the change and must not go on as before, because the others may serve without them.
#[test]
fn a_configuration_in_the_log_counts_though_the_files_are_older() {
    for seed in 1..20 {
        let mut cluster = Cluster::new(5, 0, seed);
        cluster.reconfig = true;
        cluster.configure(|config| {
            config.prepare.reconfig = true;
            config.prepare.skip_acl = true;
        });
        let line = |id: usize| format!("server.{id}=host{id}:2888:3888:participant;2181");
        let lines = |ids: &[usize]| ids.iter().map(|id| line(*id)).collect::<Vec<_>>();
        let old = lines(&[1, 2, 3]).join("\n");
        let old = EnsembleMembers::parse(&old).unwrap();
        let old = old.with_version(0x1_0000_0000);
        for at in 0..5 {
            let own = match at {
                0..3 => old.clone(),
                // To be added.
                _ => EnsembleMembers::parse(&lines(&[1, 2, 3, at + 1]).join("\n")).unwrap(),
            };
            cluster.own_members.insert(at, own);
        }
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..5).all(|at| c.serves(at)));
        let leader = cluster.leader().unwrap();
        let client = cluster.connect(leader);
        cluster.run_until("a session", SECONDS, |c| {
            c.session(leader, client).is_some()
        });
        let reconfig = Reconfig {
            joining: Nullable(None),
            leaving: Nullable(None),
            members: Nullable(Some(lines(&[3, 4, 5]).join(",").into())),
            config_id: -1,
        };
        cluster.request(leader, client, OpCode::Reconfig, &reconfig.to_bytes());
        let is_new = |told: Option<String>| told.is_some_and(|told| !told.contains("server.1="));
        cluster.run_until("all have it", SECONDS, |c| {
            (0..5).all(|at| is_new(c.told_members(at)))
        });
        for at in 0..5 {
            cluster.kill(at);
            cluster.own_members.insert(at, old.clone());
        }
        cluster.start(0);
        cluster.start(1);
        cluster.run_for(SECONDS);
        assert_eq!(cluster.leader(), None, "seed {seed}");
        (2..5).for_each(|at| cluster.start(at));
        cluster.run_until("all serve again", SECONDS, |c| {
            (0..5).all(|at| c.serves(at) && is_new(c.told_members(at)))
        });
        assert!(cluster.leader() >= Some(2));
        cluster.check_agreement();
    }
}

/// A server that skipped it would go on counting the servers of the configuration before.
#[test]
fn an_unreadable_configuration_is_not_skipped() {
    let (mut cluster, leader, _) = serving(1, false);
    let follower = (leader + 1) % 3;
    cluster.run_until("it has all", SECONDS, |c| {
        c.last_zxid(follower) == c.last_zxid(leader)
    });
    let zxid = cluster.last_zxid(follower).next();
    let txn = Txn::SetData(SetDataTxn {
        path: "/zookeeper/config".into(),
        data: Some(b"server.one=here".into()),
        version: -1,
        reconfig: true,
    });
    cluster.forge_proposal(leader, follower, zxid, &txn);
    cluster.run_until("it gives up", SECONDS, |c| !c.serves(follower));
    cluster.run_until("it serves again", SECONDS, |c| c.serves(follower));
    let notes = cluster.notes().join("\n");
    let why =
        format!("transaction {zxid} of the leader cannot be accepted: server.one: has no number");
    assert!(notes.contains(&why), "{notes}");
    cluster.check_agreement();
}

#[test]
fn several_addresses_are_for_those_who_have_enabled_them() {
    let joining = "server.4=host4:2888:3888:observer|other4:2888:3888:observer;2181";
    for (enabled, expected) in [(false, ErrorCode::BadArguments), (true, ErrorCode::Ok)] {
        let (mut cluster, leader, client) = serving(1, enabled);
        let asked = join(&mut cluster, leader, client, joining);
        cluster.run_for(Duration::from_secs(1));
        assert_eq!(cluster.replies(leader, client), [(asked, expected)]);
        let told = cluster.told_members(3).unwrap_or_default();
        assert_eq!(told.contains("other4"), enabled, "{told}");
    }
}

#[test]
fn a_configuration_that_does_not_fit_into_a_vote_is_refused() {
    for (len, expected) in [(600_000, ErrorCode::BadArguments), (60, ErrorCode::Ok)] {
        let (mut cluster, leader, client) = serving(1, false);
        let joining = format!("server.9={}:2888:3888:observer;2181", "h".repeat(len));
        let asked = join(&mut cluster, leader, client, &joining);
        cluster.run_for(Duration::from_secs(1));
        assert_eq!(cluster.replies(leader, client), [(asked, expected)]);
    }
}

#[test]
fn a_configuration_with_which_servers_would_not_start_is_refused() {
    for (joining, expected) in [
        (
            "server.255=h:2888:3888:observer;2181",
            ErrorCode::BadArguments,
        ),
        (
            "server.254=h:2888:3888:observer;3888",
            ErrorCode::BadArguments,
        ),
        (
            "server.254=h:2888:3888:observer;h:2888",
            ErrorCode::BadArguments,
        ),
        ("server.254=h:2888:3888:observer;other:2888", ErrorCode::Ok),
    ] {
        let (mut cluster, leader, client) = serving(1, false);
        let asked = join(&mut cluster, leader, client, joining);
        cluster.run_for(Duration::from_secs(1));
        assert_eq!(
            cluster.replies(leader, client),
            [(asked, expected)],
            "{joining}"
        );
    }
}

/// One old follower has only the reconfiguration, and the other has nothing. The leader dies before anybody hears of a commit.
#[test]
fn a_write_behind_a_reconfiguration_outlives_the_leader_if_it_was_acknowledged() {
    for seed in 1..10 {
        let (mut cluster, leader, client) = growing(2, seed);
        cluster.stuck.extend([3, 4]);
        cluster.behind.insert((leader + 1) % 3);
        join(&mut cluster, leader, client, &voters(&[3, 4]));
        cluster.finish_all();
        cluster.behind.insert((leader + 2) % 3);
        let write = cluster.create(leader, client, "/behind");
        cluster.finish_all();
        cluster.behind.extend([3, 4]);
        cluster.stuck.clear();
        cluster.finish_all();
        let replies = cluster.replies(leader, client);
        cluster.isolate(leader, true);
        cluster.kill(leader);
        cluster.behind.clear();
        cluster.run_until("another leader", SECONDS, |c| c.leader().is_some());
        let exists = cluster.exists(cluster.leader().unwrap(), "/behind");
        assert!(
            exists || !replies.contains(&(write, ErrorCode::Ok)),
            "{seed}"
        );
    }
}

/// Has a server leave its leader, find it again, and read no further message.
fn begin_to_rejoin(cluster: &mut Cluster, at: usize) {
    cluster.isolate(at, true);
    cluster.isolate(at, false);
    let joins = |c: &Cluster| matches!(c.part(at), Some(Part::Joining { .. }));
    cluster.run_within("it joins", SECONDS, joins);
    cluster.behind.insert(at);
}

/// Lets a joining server get all packets before UPTODATE, and kills its leader.
fn lose_leader_before_uptodate(cluster: &mut Cluster, at: usize, leader: usize) {
    cluster.behind.remove(&at);
    cluster.stuck.insert(at);
    cluster.finish_all();
    cluster.isolate(leader, true);
    cluster.kill(leader);
    cluster.stuck.clear();
}

#[test]
fn a_new_voter_that_was_still_joining_helps_to_elect_the_next_leader() {
    let (mut cluster, leader, client) = growing(1, 1);
    begin_to_rejoin(&mut cluster, 3);
    cluster.stuck.insert(leader);
    join(&mut cluster, leader, client, &voters(&[3]));
    cluster.finish_all();
    cluster.behind.extend([1, 2].map(|it| (leader + it) % 3));
    cluster.stuck.clear();
    cluster.finish_all();
    cluster.create(leader, client, "/behind");
    lose_leader_before_uptodate(&mut cluster, 3, leader);
    cluster.behind.clear();
    cluster.run_until("another leader", SECONDS, |c| c.leader().is_some());
}

/// Two followers are replaced by the observers, and come back with the next change. One of the followers joins meanwhile.
#[test]
fn a_joining_server_skips_no_configuration() {
    let (mut cluster, leader, client) = growing(2, 1);
    let [slow, other] = [1, 2].map(|it| (leader + it) % 3);
    begin_to_rejoin(&mut cluster, slow);
    cluster.stuck.extend([3, 4]);
    let old = format!("{},{}", slow + 1, other + 1);
    change(
        &mut cluster,
        leader,
        client,
        Some(&voters(&[3, 4])),
        Some(&old),
    );
    cluster.finish_all();
    cluster.behind.insert(other);
    cluster.stuck.clear();
    cluster.finish_all();
    cluster.behind.extend([3, 4]);
    let back = voters(&[slow, other]);
    change(&mut cluster, leader, client, Some(&back), Some("4,5"));
    lose_leader_before_uptodate(&mut cluster, slow, leader);
    cluster.behind = [3, 4].into();
    cluster.run_for(SECONDS);
    assert_eq!(cluster.leader(), None, "servers 4 and 5 may have a leader");
    cluster.behind.clear();
    cluster.run_until("another leader", SECONDS, |c| c.leader().is_some());
}

#[test]
fn a_voter_that_is_about_to_get_a_weight_votes_for_another() {
    let line = |id| format!("server.{id}=host{id}:2888:3888:participant;2181");
    let with = |weight| {
        let rest = ["group.1=1:2:3:4".into(), format!("weight.4={weight}")];
        [&[1, 2, 3, 4].map(line)[..], &rest].concat()
    };
    let mut cluster = Cluster::new(4, 0, 1);
    let first = EnsembleMembers::parse(&with(0).join("\n")).unwrap();
    cluster
        .own_members
        .extend((0..4).map(|at| (at, first.clone())));
    let (leader, client) = start_changeable(&mut cluster);
    cluster.stuck.extend((0..4).filter(|at| *at != leader));
    let reconfig = Reconfig {
        joining: Nullable(None),
        leaving: Nullable(None),
        members: Nullable(Some(with(1).join(",").into())),
        config_id: -1,
    };
    cluster.request(leader, client, OpCode::Reconfig, &reconfig.to_bytes());
    cluster.finish_all();
    cluster.isolate(leader, true);
    cluster.kill(leader);
    cluster.stuck.clear();
    cluster.run_until("another leader", SECONDS, |c| c.leader().is_some());
}

#[test]
fn clients_of_a_leader_that_loses_its_vote_get_all_answers_in_order() {
    for seed in 1..10 {
        let (mut cluster, leader, operator) = growing(0, seed);
        let client = cluster.connect(leader);
        cluster.finish_all();
        let before = ["/a", "/b"].map(|path| cluster.create(leader, client, path));
        let line = voters(&[leader]).replace("participant", "observer");
        join(&mut cluster, leader, operator, &line);
        let malformed = cluster.request(leader, client, OpCode::Sync, &[]);
        let behind = [
            cluster.create(leader, client, "/c"),
            cluster.sync(leader, client),
        ];
        let newcomer = cluster.connect(leader);
        cluster.run_until("the leader observes", SECONDS, |c| {
            matches!(c.part(leader), Some(Part::Observing { .. }))
        });
        cluster.finish_all();
        let [before, behind] = [before, behind].map(|all| all.map(|xid| (xid, ErrorCode::Ok)));
        let refused = [(malformed, ErrorCode::MarshallingError)];
        let expected = [&before[..], &refused, &behind].concat();
        assert_eq!(cluster.replies(leader, client), expected);
        assert!(cluster.session(leader, newcomer).is_some());
    }
}

/// Has the leader of three voters propose another port for itself. The next server's disk holds that change up, and the third one is down.
fn begin_hand_over(cluster: &mut Cluster, leader: usize, operator: ClientId) {
    cluster.kill((leader + 2) % 3);
    cluster.finish_all();
    cluster.stuck.insert((leader + 1) % 3);
    let line = voters(&[leader]).replace("2888", "2889");
    join(cluster, leader, operator, &line);
    cluster.finish_all();
}

/// The successor would lack such a write. The old leader could not follow it, although the quorum needs both.
#[test]
fn a_leader_that_hands_over_logs_no_write_of_a_learner() {
    for seed in 1..10 {
        let (mut cluster, leader, operator) = growing(0, seed);
        let follower = (leader + 1) % 3;
        let client = cluster.connect(follower);
        begin_hand_over(&mut cluster, leader, operator);
        let logged = cluster.logged(leader);
        let asked = [
            cluster.create(follower, client, "/a"),
            cluster.sync(follower, client),
        ];
        cluster.finish_all();
        assert_eq!(cluster.logged(leader), logged);
        cluster.stuck.clear();
        cluster.run_for(Duration::from_millis(300));
        let expected = asked.map(|xid| (xid, ErrorCode::Ok));
        assert_eq!(cluster.replies(follower, client), expected, "{seed}");
        cluster.check_agreement();
    }
}

#[test]
fn a_session_whose_upgrade_a_leader_drops_during_its_hand_over_can_be_resumed() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.configure(|it| (it.local_sessions, it.upgrade_local_sessions) = (true, true));
    let (leader, operator) = start_changeable(&mut cluster);
    let follower = (leader + 1) % 3;
    let client = cluster.connect(follower);
    let session = cluster.session(follower, client).unwrap();
    begin_hand_over(&mut cluster, leader, operator);
    cluster.request(follower, client, OpCode::Create, &create_record("/e", 1));
    cluster.disconnect(follower, client);
    let client = cluster.resume(follower, session);
    cluster.finish_all();
    cluster.stuck.clear();
    cluster.run_for(Duration::from_millis(300));
    assert_eq!(cluster.session(follower, client), Some(session));
}

#[test]
fn a_change_that_needs_a_silent_voter_is_refused() {
    let (mut cluster, leader, client) = growing(0, 1);
    let [silent, healthy] = [1, 2].map(|it| (leader + it) % 3);
    cluster.behind.insert(silent);
    cluster.run_for(Duration::from_secs(4));
    let asked = leave(&mut cluster, leader, client, &(healthy + 1).to_string());
    cluster.finish_all();
    let expected = [(asked, ErrorCode::NewConfigNoQuorum)];
    assert_eq!(cluster.replies(leader, client), expected);
}

/// The removed leader looks for the next one if its own disk is late.
#[test]
fn a_successor_does_not_give_up_for_a_server_without_a_vote() {
    for seed in 1..30 {
        let (mut cluster, leader, operator) = growing(0, seed);
        cluster.stuck.insert(leader);
        leave(&mut cluster, leader, operator, &(leader + 1).to_string());
        cluster.take_some_steps(30);
        cluster.stuck.clear();
        cluster.finish_all();
        let notes = cluster.notes().join("\n");
        let blamed = format!("among them server {}", leader + 1);
        assert!(!notes.contains(&blamed), "{seed}: {notes}");
        let is_replaced = |c: &Cluster| c.leader().is_some_and(|it| it != leader);
        cluster.run_within("the successor", Duration::from_millis(300), is_replaced);
    }
}
