//! Tests the reports of members of an ensemble. One leads because it is the only one, and one waits
//! for the others. Reports of followers and observers are tested together with Java servers.

use crate::client::Client;
use crate::ports::ports;
use crate::template::assert_fits;
use crate::test_server::TestServer;
use serde_json::{Value, json};
use std::net::{TcpListener, TcpStream};

const ALL: &str = "4lw.commands.whitelist=*\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\n";
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

#[test]
fn a_leader_tells_of_itself() {
    let [quorum, election] = ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let server = TestServer::member("leader", &format!("{ALL}{line}\n"));
    server.wait_until(|| server.word(b"isro") == "rw", "it leads");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);

    let srvr = server.word(b"srvr");
    let tail = srvr.split_once("Zxid: ").expect("there is a zxid").1;
    assert_fits(
        tail,
        "0x100000002\nMode: leader\nNode count: 6\nProposal sizes last/min/max: @/@/@\n",
    );
    let conf = server.word(b"conf");
    let tail = conf.split_once("serverId=").expect("there is an id").1;
    assert_eq!(
        tail,
        format!(
            "1\ninitLimit=10\nsyncLimit=5\nelectionAlg=3\nelectionPort={election}\n\
             quorumPort={quorum}\npeerType=0\nmembership: \n{line}:participant\nversion=0"
        )
    );
    let mntr = server.word(b"mntr");
    for line in [
        "zk_server_state\tleader",
        "zk_peer_state\tleading - broadcast",
        "zk_quorum_size\t1",
        "zk_learners\t0",
        "zk_proposal_count\t2",
        "zk_commit_count\t2",
        "zk_looking_count\t1",
        "zk_cnt_election_time\t1",
        "zk_cnt_leader_unavailable_time\t1",
        "zk_cnt_quorum_ack_latency\t2",
        "zk_cnt_1_ack_latency\t2",
        "zk_sync_is_linearizable\t1",
    ] {
        assert!(mntr.lines().any(|told| told == line), "{line} in {mntr}");
    }
    for (command, expected) in [
        (
            "leader",
            json!({ "is_leader": true, "leader_id": 1, "leader_ip": "127.0.0.1" }),
        ),
        (
            "observers",
            json!({ "synced_observers": 0, "observers": [] }),
        ),
        (
            "zabstate",
            json!({
                "myid": 1, "is_leader": true, "voting": true, "last_zxid": "0x100000002",
                "zab_epoch": 1, "zab_counter": 2, "zabstate": "broadcast",
                "quorum_address": { "one": format!("127.0.0.1:{quorum}") },
                "client_address": "127.0.0.1:0",
            }),
        ),
        (
            "voting_view",
            json!({ "current_config": { "1": {
                "server_addresses": [format!("127.0.0.1:{quorum}")],
                "election_addresses": [format!("127.0.0.1:{election}")],
                "client_address": "127.0.0.1:0",
                "learner_type": "participant",
            } } }),
        ),
        (
            "ensemble",
            json!({
                "member": true, "leader_id": 1, "epoch": 1, "waits": null, "voters": [],
                "learners": [], "state": "leading - broadcast",
            }),
        ),
    ] {
        assert_holds(&server.command(command), &expected, command);
    }
}

#[test]
fn a_member_begins_with_one_of_its_addresses() {
    let [quorum, election, other_quorum, other_election, observers] = ports();
    let in_use = TcpListener::bind(("127.0.0.2", other_election)).expect("an address in use");
    let for_observers = TcpListener::bind(("127.0.0.1", observers)).expect("an address in use");
    let server = TestServer::member(
        "addresses",
        &format!(
            "{ALL}multiAddress.enabled=true\nobserverMasterPort={observers}\nserver.1=\
             127.0.0.1:{quorum}:{election}|127.0.0.2:{other_quorum}:{other_election}\n"
        ),
    );
    server.wait_until(|| server.word(b"isro") == "rw", "it leads");
    drop((in_use, for_observers));
    let later = [("127.0.0.2", other_election), ("127.0.0.1", observers)];
    let is_open = |address| TcpStream::connect(address).is_ok();
    server.wait_until(|| later.into_iter().all(is_open), "the others are open");
}

/// Asserts that all expected values are there. There may be more.
fn assert_holds(told: &Value, expected: &Value, what: &str) {
    match expected {
        Value::Object(expected) => {
            for (key, value) in expected {
                assert_holds(&told[key], value, &format!("{what}, {key}"));
            }
        }
        _ => assert_eq!(told, expected, "{what}"),
    }
}

#[test]
fn server_without_a_leader_is_healthy_and_names_missing_servers() {
    let [a, b, c, d, e, f] = ports();
    let servers = format!(
        "server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\nserver.3=127.0.0.1:{e}:{f}\n"
    );
    let server = TestServer::member("waiting", &format!("{ALL}{servers}"));
    let why = "it has no leader: too few servers for a quorum can be reached; it waits for servers \
               2 and 3";
    server.wait_until(
        || server.word(b"srvr") == format!("{NOT_SERVING}\n{why}\n"),
        "it knows that nobody is there",
    );
    assert_eq!(server.word(b"ruok"), "imok");
    assert_eq!(server.word(b"isro"), "null");
    assert_eq!(server.http("GET /health", "", "").0, 200);
    let (status, _, body) = server.http("GET /ready", "", "");
    assert!(status == 503 && body.contains(why), "{status} {body}");
    let error = &server.command("leader")["error"];
    assert_eq!(*error, format!("{NOT_SERVING}: {why}"));
    assert_holds(
        &server.command("ensemble"),
        &json!({ "state": "looking", "leader_id": null, "waits": why }),
        "ensemble",
    );
    assert_holds(
        &server.command("monitor"),
        &json!({ "server_state": "looking", "peer_state": "looking", "looking_count": 1 }),
        "monitor",
    );
    assert_eq!(server.command("zabstate")["zabstate"], "election");
}

#[test]
fn read_only_server_reports_its_mode() {
    let [a, b, c, d, e, f] = ports();
    let servers = format!(
        "server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\nserver.3=127.0.0.1:{e}:{f}\n"
    );
    let lines = format!("{ALL}readonlymode.enabled=true\ntickTime=200\n{servers}");
    let server = TestServer::member("read-only", &lines);
    server.wait_until(|| server.word(b"isro") == "ro", "it serves readers");
    let srvr = server.word(b"srvr");
    let second = srvr.lines().nth(1);
    assert_eq!(
        second,
        Some("READ-ONLY mode; serving only read-only clients")
    );
    assert!(srvr.contains("\nMode: read-only\n"), "{srvr}");
    let states = json!({ "server_state": "read-only" });
    assert_holds(&server.command("monitor"), &states, "monitor");
    let told = json!({ "read_only": true });
    for command in ["is_read_only", "server_stats", "ensemble"] {
        assert_holds(&server.command(command), &told, command);
    }
    // A backup would take its log for complete.
    let everybody = "Authorization: ip\r\n";
    let (status, _, body) = server.http("GET /commands/transactions?after=0x0", everybody, "");
    assert!(status == 503 && body.contains("has no leader"), "{body}");
}

/// The only voter is a quorum, so reads are answered. Clients that accept a server without a leader
/// are told that this one has a leader.
#[test]
fn the_port_for_linearizable_reads_serves_clients() {
    let [quorum, election] = ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let lines = format!("{ALL}grevy.linearizableClientPort=0\n{line}\n");
    let server = TestServer::member("linearizable", &lines);
    server.wait_until(|| server.word(b"isro") == "rw", "it leads");
    let port = server.linearizable.expect("there is a port");
    assert_eq!(port.ip(), server.address.ip(), "clientPortAddress counts");
    let mut client = Client::connect(port);
    client.create("/a", b"1", 0);
    let (mut one, mut other) = (Client::connect(port), Client::connect(server.address));
    assert_eq!(one.get("/a"), other.get("/a"));
}

#[test]
fn shedding_spares_local_sessions() {
    let [quorum, election] = ports();
    let lines = format!(
        "{ALL}localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true\n\
         server.1=127.0.0.1:{quorum}:{election}\n"
    );
    let server = TestServer::member("shed-local", &lines);
    server.wait_until(|| server.word(b"isro") == "rw", "it leads");
    server.wait_for_the_last_connection_to_end();
    let mut local = Client::connect(server.address);
    let mut upgraded = Client::connect(server.address);
    upgraded.create("/e", b"", 1);
    let (_, _, answer) = server.http(
        "POST /commands/shed_connections",
        "Authorization: ip\r\n",
        "{\"percentage\":100}",
    );
    let answer: Value = serde_json::from_str(&answer).expect("JSON");
    assert_eq!(answer["connections_shed"], json!(1));
    upgraded.wait_for_end();
    local.ping();
}

/// A request that another thread still holds must not take effect without the earlier ones of its connection (P1).
#[test]
fn a_dropped_connection_loses_its_session_before_its_client_hangs_up() {
    let [quorum, election] = ports();
    let lines = format!("{ALL}server.1=127.0.0.1:{quorum}:{election}\n");
    let server = TestServer::member("dropped", &lines);
    server.wait_until(|| server.word(b"isro") == "rw", "it leads");
    let client = Client::connect(server.address);
    let (driver, session) = (&server.parts.driver, client.session);
    let owner = || driver.look_at_node(|node| node.clock().client(session));
    assert!(owner().is_some());
    let now = driver.clock.now();
    driver.with_node(|node, _| node.begin_stop(now));
    assert_eq!(owner(), None);
}
