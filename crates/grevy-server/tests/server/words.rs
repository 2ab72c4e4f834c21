//! Tests the texts of the four-letter words, which are those of the Java server 3.9.5.

use crate::client::Client;
use crate::template::assert_fits;
use crate::test_server::{PATIENCE, TestServer};
use grevy_node::Watches as _;
use grevy_proto::{ErrorCode, OpCode};
use grevy_server::config::FourLetterWords;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const ALL: &str = "4lw.commands.whitelist=*\n";
const VERSION: &str = "3.9.5-grevy-*, built on @-@-@ @:@ UTC";
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// A client with a session, an ephemeral znode and watches.
fn busy_client(server: &TestServer) -> Client {
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    client.create("/a/e", b"x", 1);
    client.watch(OpCode::GetData, "/a");
    client.watch(OpCode::GetChildren, "/a");
    client.watch(OpCode::Exists, "/nope");
    client
}

#[test]
fn each_word_has_zookeepers_text() {
    let server = TestServer::new("texts", ALL);
    let client = busy_client(&server);
    let (session, address) = (client.session, client.local_address());
    let data = server.parts.storage.store.dirs().snapshots();
    let data = data.display();
    for (word, expected) in [
        ("ruok", "imok".to_owned()),
        ("isro", "rw".to_owned()),
        ("gtmk", "306".to_owned()),
        (
            "srvr",
            format!(
                "Zookeeper version: {VERSION}\nLatency min/avg/max: @/@.@/@\nReceived: 6\nSent: 6\n\
                 Connections: 2\nOutstanding: 0\nZxid: 0x3\nMode: standalone\nNode count: 7\n"
            ),
        ),
        (
            "stat",
            format!(
                "Zookeeper version: {VERSION}\nClients:\n /{address}[1](queued=0,recved=6,sent=6)\n \
                 /127.0.0.1:@[0](queued=0,recved=1,sent=0)\n\nLatency min/avg/max: @/@.@/@\n\
                 Received: 6\nSent: 6\nConnections: 2\nOutstanding: 0\nZxid: 0x3\n\
                 Mode: standalone\nNode count: 7\n"
            ),
        ),
        (
            "cons",
            format!(
                " /{address}[1](queued=0,recved=6,sent=6,sid={session},lop=EXIS,est=@,to=20000,\
                 lcxid=0x5,lzxid=0x3,lresp=@,llat=@,minlat=@,avglat=@,maxlat=@)\n \
                 /127.0.0.1:@[0](queued=0,recved=1,sent=0)\n\n"
            ),
        ),
        (
            "conf",
            format!(
                "clientPort=0\nsecureClientPort=-1\ndataDir={data}\ndataDirSize=@\n\
                 dataLogDir={data}\ndataLogSize=@\ntickTime=2000\nmaxClientCnxns=60\n\
                 minSessionTimeout=4000\nmaxSessionTimeout=40000\nclientPortListenBacklog=4096\n\
                 serverId=0\n"
            ),
        ),
        ("dirs", "datadir_size: @\nlogdir_size: @\n".to_owned()),
        (
            "dump",
            format!(
                "SessionTracker dump:\nSession Sets (1)/(1):\n1 expire at * UTC @:\n\t{session}\n\
                 ephemeral nodes dump:\nSessions with Ephemerals (1):\n{session}:\n\t/a/e\n\
                 Connections dump:\nConnections Sets (2)/(2):\n1 expire at * UTC @:\n\t\
                 ip: /127.0.0.1:@ sessionId: 0x0\n1 expire at * UTC @:\n\t\
                 ip: /{address} sessionId: {session}\n"
            ),
        ),
        ("hash", String::new()),
        (
            "wchs",
            "1 connections watching 2 paths\nTotal watches:2\n".to_owned(),
        ),
        ("wchc", format!("{session}\n\t/a\n\t/nope\n\n")),
        ("wchp", format!("/a\n\t{session}\n/nope\n\t{session}\n\n")),
        ("crst", "Connection stats reset.\n".to_owned()),
        (
            "cons",
            format!(
                " /{address}[1](queued=0,recved=0,sent=0,sid={session},lop=NA,est=@,to=20000,\
                 lzxid=0xffffffffffffffff,lresp=0,llat=0,minlat=0,avglat=0,maxlat=0)\n \
                 /127.0.0.1:@[0](queued=0,recved=1,sent=0)\n\n"
            ),
        ),
        ("srst", "Server stats reset.\n".to_owned()),
    ] {
        assert_fits(&server.word(word.as_bytes()), &expected);
    }
    let srvr = server.word(b"srvr");
    assert!(
        srvr.contains("Latency min/avg/max: 0/0.0/0\nReceived: 0\nSent: 0\n"),
        "{srvr}"
    );
    let envi = server.word(b"envi");
    let mut lines = envi.lines();
    assert_eq!(lines.next(), Some("Environment:"));
    assert_fits(
        lines.next().unwrap_or_default(),
        &format!("zookeeper.version={VERSION}"),
    );
    assert!(lines.all(|line| line.contains('=')), "{envi}");
    let icfg = server.word(b"icfg");
    assert!(
        icfg.starts_with("dataDir=") && icfg.ends_with(ALL),
        "{icfg}"
    );
    assert_eq!(server.word(b"stmk\0\0\0\0\0\0\0\x07"), "7");
    assert_eq!(server.word(b"gtmk"), "7");
    assert_eq!(server.word(b"\xff\xf4\xff\xfd"), "");
}

#[test]
fn the_number_of_the_last_request_is_not_that_of_a_ping() {
    let server = TestServer::new("cxid", ALL);
    let mut client = busy_client(&server);
    client.ping();
    let cons = server.word(b"cons");
    assert!(
        cons.contains(",lop=PING,") && cons.contains(",lcxid=0x5,"),
        "{cons}"
    );
    server.word(b"crst");
    client.ping();
    let cons = server.word(b"cons");
    assert!(
        cons.contains(",lop=PING,") && !cons.contains(",lcxid="),
        "{cons}"
    );
}

#[test]
fn mntr_reports_the_counters() {
    let server = TestServer::new("mntr", ALL);
    let _client = busy_client(&server);
    let text = server.word(b"mntr");
    let value = |name: &str| {
        let found = text
            .lines()
            .find_map(|l| l.strip_prefix(&format!("zk_{name}\t")));
        found.unwrap_or_else(|| panic!("no {name} in\n{text}"))
    };
    for (name, expected) in [
        ("server_state", "standalone"),
        ("znode_count", "7"),
        ("watch_count", "3"),
        ("ephemerals_count", "1"),
        ("global_sessions", "1"),
        ("num_alive_connections", "2"),
        ("connection_request_count", "1"),
        ("commit_count", "3"),
        ("proposal_count", "3"),
        ("cnt_fsynctime", "3"),
        ("sum_sync_processor_batch_size", "3"),
        ("cnt_readlatency", "3"),
        ("cnt_updatelatency", "3"),
        ("cnt_dbinittime", "1"),
        ("looking_count", "0"),
        ("p99_quorum_ack_latency", "0"),
    ] {
        assert_eq!(value(name), expected, "{name}");
    }
    assert!(value("version").starts_with("3.9.5-grevy-"));
    for line in text.lines() {
        assert!(
            line.split_once('\t')
                .is_some_and(|(k, v)| !k.is_empty() && !v.is_empty()),
            "{line}"
        );
    }
    server.word(b"srst");
    let text = server.word(b"mntr");
    assert!(
        text.contains("zk_commit_count\t0\n") && text.contains("zk_znode_count\t7\n"),
        "{text}"
    );
}

#[test]
fn mntr_reports_watches_and_exceeded_quotas() {
    let server = TestServer::new("watching", &format!("{ALL}enforceQuota=true\n"));
    let mut client = busy_client(&server);
    let mut other = Client::connect(server.address);
    other.watch(OpCode::GetData, "/a");
    for (path, data) in [
        ("/zookeeper/quota/a", ""),
        (
            "/zookeeper/quota/a/zookeeper_limits",
            "count=-1,bytes=-1=;byteHardLimit=3;countHardLimit=-1",
        ),
        ("/zookeeper/quota/a/zookeeper_stats", "count=0,bytes=0"),
    ] {
        client.create(path, data.as_bytes(), 0);
    }
    for _ in 0..2 {
        assert_eq!(other.set("/a", b"long"), ErrorCode::QuotaExceeded);
    }
    assert_eq!(client.set("/a/e", b"y"), ErrorCode::Ok);
    other.create("/nope", b"", 0);
    assert_eq!(client.event(), "/nope");
    let text = server.word(b"mntr");
    for line in [
        "zk_cnt_node_created_watch_count\t1",
        "zk_max_node_created_watch_count\t1",
        "zk_cnt_node_changed_watch_count\t0",
        "zk_a_quota_exceeded_error_per_namespace\t2",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}: {text}");
    }
    // The event has a header, its kind and state, and its path.
    let bytes = 16 + 4 + 4 + 4 + "/nope".len();
    let line = format!("zk_watch_bytes\t{bytes}\n");
    assert!(text.contains(&line), "{text}");
}

#[test]
fn only_names_of_znodes_become_names_of_metrics() {
    let server = TestServer::new("forged", ALL);
    let mut client = Client::connect(server.address);
    client.watch_on("/x\nzk_server_state\tforged\n");
    client.get("/missing");
    client.get("/zookeeper");
    let has_real_name = || {
        server
            .word(b"mntr")
            .contains("_zookeeper_read_per_namespace")
    };
    server.wait_until(has_real_name, "the last read is counted");
    let text = server.word(b"mntr");
    assert!(
        !text.contains("forged") && !text.contains("_missing_read"),
        "{text}"
    );
}

#[test]
fn mntr_adds_up_every_quota_once() {
    let server = TestServer::new("quotas", ALL);
    let mut client = Client::connect(server.address);
    client.create("/zookeeper/quota/a", b"", 0);
    for (name, count) in [("x", 1), ("y", 20), ("z", 300)] {
        let path = format!("/zookeeper/quota/a/{name}");
        client.create(&path, b"", 0);
        let limits = format!("count={count},bytes=-1");
        client.create(&format!("{path}/zookeeper_limits"), limits.as_bytes(), 0);
    }
    let text = server.word(b"mntr");
    let line = "zk_a_quota_count_limit_per_namespace\t321\n";
    assert!(text.contains(line), "{text}");
}

#[test]
fn a_long_answer_comes_whole() {
    let filler = format!("# {}\n", "x".repeat(8 << 20));
    let server = TestServer::new("long", &format!("{ALL}{filler}"));
    let answer = server.word(b"icfg");
    assert_eq!(answer.len(), server.parts.initial_text.len());
    assert!(answer.ends_with(&filler));
}

/// Opens connections, and waits until the workers have them. A server whose node is locked may accept none.
fn connect(server: &TestServer, count: usize) -> Vec<TcpStream> {
    let clients = &server.parts.serving.clients;
    let all = clients.len() + count;
    let connect = |_| TcpStream::connect(server.address).expect("a connection");
    let streams = (0..count).map(connect).collect();
    server.wait_until(|| clients.len() == all, "the workers have the connections");
    streams
}

/// Sends a word, and waits until the server has `waiting` words without an answer.
fn ask(server: &TestServer, mut stream: &TcpStream, word: &str, waiting: usize) {
    stream.write_all(word.as_bytes()).expect("it is sent");
    let clients = &server.parts.serving.clients;
    let paused = || clients.all().iter().filter(|it| it.is_paused()).count();
    server.wait_until(|| paused() == waiting, "the word waits");
}

fn answer(mut stream: &TcpStream) -> String {
    stream.set_read_timeout(Some(PATIENCE)).expect("a socket");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("an answer");
    text
}

#[test]
fn words_that_wait_for_the_node_hold_up_no_reads() {
    let server = TestServer::new("words-beside-reads", ALL);
    // Each worker gets clients and words.
    let count = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    let mut clients: Vec<_> = (0..count)
        .map(|_| Client::connect(server.address))
        .collect();
    let streams = connect(&server, count);
    server.parts.driver.look_at_node(|_| {
        for (stream, waiting) in streams.iter().zip(1..) {
            ask(&server, stream, "srvr", waiting);
        }
        for client in &mut clients {
            assert_eq!(client.get("/"), ErrorCode::Ok);
        }
    });
    for stream in &streams {
        assert!(answer(stream).contains("Mode: standalone"));
    }
}

#[test]
fn a_health_check_does_not_wait_for_a_report_on_watches() {
    let server = TestServer::new("words-beside-words", ALL);
    let streams = connect(&server, 2);
    let (report, mut check) = (&streams[0], &streams[1]);
    server.parts.serving.watches.with(|_| {
        ask(&server, report, "wchs", 1);
        check.write_all(b"ruok").expect("it is sent");
        assert_eq!(answer(check), "imok");
    });
    assert!(answer(report).starts_with("0 connections watching 0 paths"));
}

#[test]
fn a_word_that_waits_behind_another_loses_its_socket_when_its_connection_ends() {
    let server = TestServer::new("words-given-up", ALL);
    let streams = connect(&server, 2);
    let (first, second) = (&streams[0], &streams[1]);
    // The first report waits for the node, and keeps the thread of both.
    server.parts.driver.look_at_node(|_| {
        ask(&server, first, "wchs", 1);
        ask(&server, second, "wchp", 2);
        let address = second.local_addr().expect("an address");
        let clients = server.parts.serving.clients.all().into_iter();
        let ended = clients.filter(|client| client.peer() == address);
        ended.for_each(|client| client.abort());
        assert_eq!(answer(second), "");
    });
    assert!(answer(first).starts_with("0 connections watching 0 paths"));
}

#[test]
fn a_report_that_is_longer_than_the_sockets_take_arrives_whole() {
    const PATHS: usize = 150;
    let server = TestServer::new("long-report", ALL);
    let mut client = Client::connect(server.address);
    (0..PATHS).for_each(|number| client.watch_on(&format!("/{}{number}", "p".repeat(100_000))));
    let report = server.word(b"wchc");
    assert_eq!(report.matches("\t/p").count(), PATHS);
}

#[test]
fn a_report_arrives_whole_although_its_reader_takes_longer_than_new_connections_may() {
    const PATHS: usize = 150;
    let lines = format!("{ALL}nio.sessionlessCnxnTimeout=2000\n");
    let server = TestServer::new("slow-report", &lines);
    let mut client = Client::connect(server.address);
    (0..PATHS).for_each(|number| client.watch_on(&format!("/{}{number}", "p".repeat(100_000))));
    let mut stream = TcpStream::connect(server.address).expect("a connection");
    stream.write_all(b"wchc").expect("it is sent");
    let mut report = String::new();
    let mut read_some = || (&stream).take(100_000).read_to_string(&mut report);
    while read_some().expect("a part of the report") > 0 {
        std::thread::sleep(Duration::from_millis(25));
    }
    assert_eq!(report.matches("\t/p").count(), PATHS);
}

#[test]
fn a_health_check_does_not_wait_for_a_report_on_connections() {
    let server = TestServer::new("words-beside-connections", ALL);
    let _client = Client::connect(server.address);
    let listed = server.parts.serving.clients.all().remove(0);
    let streams = connect(&server, 2);
    let (report, mut check) = (&streams[0], &streams[1]);
    let locked = listed.wire();
    ask(&server, report, "cons", 1);
    check.write_all(b"ruok").expect("it is sent");
    assert_eq!(answer(check), "imok");
    drop(locked);
    assert!(answer(report).contains("sid=0x"));
}

#[test]
fn hash_tells_digests_of_some_zxids() {
    let server = TestServer::new("hash", ALL);
    let mut client = Client::connect(server.address);
    for n in 0..260 {
        client.create(&format!("/{n}"), b"", 0);
    }
    let digests = server.word(b"hash");
    assert_fits(&digests, "80: *\n100: *\n");
    let command = server.command("hash");
    let first = &command["digests"][0];
    assert_eq!(
        (&first["zxid"], &first["digest_version"]),
        (&128.into(), &2.into())
    );
    assert!(
        digests.contains(&format!("80: {}\n", first["digest"])),
        "{digests} {first}"
    );
}

#[test]
fn words_that_are_not_listed_are_refused() {
    let server = TestServer::new("refused", "4lw.commands.whitelist=ruok\n");
    for word in FourLetterWords::ALL {
        let answer = server.word(word.as_bytes());
        let refusal = format!("{word} is not executed because it is not in the whitelist.\n");
        match word {
            "ruok" => assert_eq!(answer, "imok"),
            "srvr" => assert!(answer.starts_with("Zookeeper version: "), "{answer}"),
            _ => assert_eq!(answer, refusal),
        }
    }
}

#[test]
fn every_word_reports_failed_storage() {
    let server = TestServer::new("no-storage", ALL);
    server.parts.storage.failed("the disk is full".to_owned());
    for word in FourLetterWords::ALL {
        let bytes = [word.as_bytes(), &[0; 8]].concat();
        let answer = server.word(&bytes);
        match word {
            "ruok" => {
                assert!(
                    !answer.contains("imok") && answer.contains("the disk is full"),
                    "{answer}"
                );
            }
            "isro" => assert_eq!(answer, "null"),
            "envi" => assert!(answer.starts_with("Environment:\n"), "{answer}"),
            "gtmk" => assert_eq!(answer, "306"),
            "stmk" => assert_eq!(answer, "0"),
            "load" | "slow" => assert!(serde_json::from_str::<Value>(&answer).is_ok(), "{answer}"),
            _ => assert_eq!(answer, format!("{NOT_SERVING}\nthe disk is full\n")),
        }
        if word == "stmk" {
            server.word(b"stmk\0\0\0\0\0\0\x01\x32");
        }
    }
}
