//! Tests the statistics about who loads the server.

use crate::client::{Client, request_frame};
use crate::test_server::TestServer;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::Delete;
use grevy_proto::{OpCode, Xid};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

#[test]
fn heaviest_paths_and_clients_are_told() {
    let server = TestServer::new("load", "4lw.commands.whitelist=load,slow\n");
    let mut client = Client::connect(server.address);
    client.create("/queue", b"", 0);
    for n in 0..100 {
        client.create(&format!("/queue/n-{n}"), b"", 0);
    }
    (0..50).for_each(|_| client.watch(OpCode::GetData, "/queue"));
    let told = server.command("load");
    let row = |list: &str, key: &str, value: Value| {
        let rows = told[list].as_array().expect("a list").iter();
        let mut rows = rows.filter(|row| row[key] == value);
        rows.next()
            .cloned()
            .unwrap_or_else(|| panic!("no {value} in {told:#}"))
    };
    let queue = |below: bool| {
        let rows = told["paths"].as_array().expect("a list").iter();
        let mut rows = rows.filter(|row| row["path"] == "/queue" && row["below"] == below);
        rows.next().unwrap_or_else(|| panic!("{told:#}"))
    };
    assert_eq!(queue(true)["operation"], json!("create"));
    let queue = queue(false);
    let (all, reads) = (
        told["total"]["requests_per_second"].as_f64(),
        &queue["requests_per_second"],
    );
    let share = reads.as_f64().zip(all).map(|(reads, all)| reads / all);
    assert!(
        share.is_some_and(|share| (0.3..0.4).contains(&share)),
        "{told:#}"
    );
    assert_eq!(queue["operation"], json!("getData"));
    let session = json!(client.session.to_string());
    assert_eq!(
        row("sessions", "session", session)["address"],
        json!("127.0.0.1")
    );
    row("operations", "operation", json!("create"));
    let word: Value = serde_json::from_str(&server.word(b"load")).expect("JSON");
    assert!(
        word["paths"].is_array() && word["addresses"].is_array(),
        "{word:#}"
    );
    let slow: Value = serde_json::from_str(&server.word(b"slow")).expect("JSON");
    assert!(slow.is_array(), "{slow:#}");
}

#[test]
fn slow_requests_are_told_with_the_reason() {
    let (server, gate) = TestServer::gated("slow", "grevy.slowRequestMs=20\n");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    gate.shut_for_logs();
    let write = Client::set_frame("/a", b"x");
    client
        .stream
        .write_all(&write)
        .expect("the server takes it");
    server.wait_until(|| gate.has_held(), "the write waits for the disk");
    let start = server.parts.clock.time();
    let is_late = || server.parts.clock.time() - start > Duration::from_millis(30);
    server.wait_until(is_late, "time passes");
    gate.set(false);
    client.receive();
    let told = server.command("slow");
    // The disk may be slow by itself, too.
    let all = told["slow_requests"].as_array().expect("a list").iter();
    let mut all = all.filter(|request| request["operation"] == "setData");
    let slowest = all.next().unwrap_or_else(|| panic!("{told:#}"));
    let expected = [
        json!("setData"),
        json!("/a"),
        json!(client.local_address().to_string()),
    ];
    let names = ["operation", "path", "client"].map(|name| slowest[name].clone());
    assert_eq!(names, expected);
    let ms = |name: &str| slowest[name].as_f64().expect("a number");
    let stages = ["queue_ms", "disk_ms", "quorum_ms", "reply_ms"].map(ms);
    assert!(
        (stages.iter().sum::<f64>() - ms("ms")).abs() < 0.01,
        "{slowest:#}"
    );
    assert!(ms("disk_ms") >= 30.0, "{slowest:#}");
    assert!(server.parts.metrics.slow_requests.get() >= 1);
}

/// Begins a trace of two requests below `/a`.
fn begin_trace(server: &TestServer) -> TcpStream {
    let mut socket = TcpStream::connect(server.admin.expect("there is one")).expect("it listens");
    let request = "GET /commands/trace?path=/a&lines=2&seconds=60 HTTP/1.1\r\nHost: x\r\n\
                   Connection: close\r\n\r\n";
    socket.write_all(request.as_bytes()).expect("it reads");
    server.wait_until(|| server.parts.load.traces.are_any(), "the trace begins");
    socket
}

fn traced(socket: TcpStream) -> Vec<Value> {
    let lines = BufReader::new(socket)
        .lines()
        .map(|line| line.expect("text"));
    let objects = lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    objects.filter(Value::is_object).collect()
}

#[test]
fn a_failed_multi_is_traced_with_its_error() {
    let server = TestServer::new("trace-multi", "");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let trace = begin_trace(&server);
    for paths in [&["/a", "/missing", "/a"][..], &["/a"]] {
        let delete = |path: &&'static str| {
            MultiOp::Delete(Delete {
                path: (*path).into(),
                version: -1,
            })
        };
        let parts: Vec<_> = paths.iter().map(delete).collect();
        let frame = request_frame(Xid(9), OpCode::Multi, |out| encode_multi(&parts, out));
        client.stream.write_all(&frame).expect("it is taken");
        client.receive();
    }
    let results: Vec<_> = traced(trace)
        .iter()
        .map(|it| it["result"].clone())
        .collect();
    assert_eq!(results, ["NoNode", "ok"]);
}

#[test]
fn trace_shows_requests_and_ends_by_itself() {
    let server = TestServer::new("trace", "");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    client.create("/b", b"", 0);
    let trace = begin_trace(&server);
    client.watch(OpCode::GetData, "/b");
    client.watch(OpCode::GetData, "/a");
    client.create("/a/b", b"", 0);
    let objects = traced(trace);
    let told: Vec<_> = objects
        .iter()
        .map(|it| (&it["operation"], &it["path"]))
        .collect();
    let expected = [
        (json!("getData"), json!("/a")),
        (json!("create"), json!("/a/b")),
    ];
    assert_eq!(
        told,
        expected
            .each_ref()
            .map(|(operation, path)| (operation, path))
    );
    assert!(!server.parts.load.traces.are_any());
    for (query, status) in [("", 400), ("?path=a", 400)] {
        let got = server
            .http(&format!("GET /commands/trace{query}"), "", "")
            .0;
        assert_eq!(got, status, "{query}");
    }
}

#[test]
fn statistics_can_be_turned_off() {
    let server = TestServer::new("load-off", "grevy.loadStatistics=false\n");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    assert_eq!(server.command("load")["paths"], json!([]));
    assert_eq!(server.http("GET /commands/trace?path=/", "", "").0, 503);
}

#[test]
fn only_the_busiest_connections_are_listed_if_wanted() {
    let server = TestServer::new("connections-most", "");
    let mut clients: Vec<Client> = (0..3).map(|_| Client::connect(server.address)).collect();
    clients[1].create("/a", b"", 0);
    let told = server.command("connections?most=1");
    let listed = told["connections"].as_array().expect("a list");
    assert_eq!((&told["total"], listed.len()), (&json!(3), 1), "{told:#}");
    assert_eq!(listed[0]["session_id"], json!(clients[1].session.0));
    let all = server.command("connections");
    assert_eq!(all["connections"].as_array().map(Vec::len), Some(3));
    assert_eq!(all.get("total"), None);
}

#[test]
fn limits_are_listed_with_their_use() {
    let server = TestServer::new("limits-near", "maxCnxns=5\njute.maxbuffer=100000\n");
    let mut clients: Vec<Client> = (0..4).map(|_| Client::connect(server.address)).collect();
    clients[0].create("/a", &[0; 90_000], 0);
    let told = server.command("limits");
    let limit = |name: &str| {
        let limits = told["limits"].as_array().expect("a list").iter();
        let mut limits = limits.filter(|limit| limit["limit"] == json!(name));
        limits
            .next()
            .unwrap_or_else(|| panic!("no {name} in {told:#}"))
    };
    for (name, percent) in [("connections", json!(80)), ("request_length", json!(90))] {
        let limit = limit(name);
        assert_eq!(
            (&limit["percent"], &limit["near"]),
            (&percent, &json!(true)),
            "{name}"
        );
    }
    assert!(
        limit("request_length")["where"]
            .as_str()
            .is_some_and(|it| it.contains("/a"))
    );
    for name in [
        "open_files",
        "memory",
        "data_disk",
        "log_disk",
        "sequence_numbers",
        "zxids",
    ] {
        assert!(limit(name)["most"].as_u64() > Some(0), "{name}");
    }
    let monitor = server.command("monitor");
    assert_eq!(monitor["connections_limit_used_percent"], json!(80));
    assert!(monitor["tree_memory_used_bytes"].as_u64() > Some(90_000));
}
