//! Tests commands for the servers of an ensemble.

use crate::test_server::{TestServer, directory, finish, finish_with, grevy};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Lines};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

fn objects(text: &str) -> Vec<Value> {
    let lines = text.lines().map(serde_json::from_str);
    lines.collect::<Result<_, _>>().expect("lines of JSON")
}

#[test]
fn status_shows_mode_and_load_of_servers() {
    let server = TestServer::new("status");
    server.ok(&["create", "/a"]);
    let text = server.ok(&["status"]);
    let rows: Vec<&str> = text.lines().collect();
    assert_eq!(rows.len(), 2, "{text}");
    assert!(rows[0].starts_with("ID  SERVER"), "{text}");
    let words: Vec<&str> = rows[1].split_whitespace().collect();
    assert_eq!(words[..3], ["-", server.address.as_str(), "standalone"]);
    let json = objects(&server.ok(&["status", "--output", "json"]));
    assert_eq!(json[0]["mode"], "standalone");
    assert_eq!(json[0]["lag"], 0);
    assert!(json[0]["watches"].is_u64() && json[0]["sessions"].is_u64());
}

#[test]
fn sync_whoami_and_members_answer() {
    let server = TestServer::new("session");
    assert_eq!(server.ok(&["sync"]), "");
    let synced = objects(&server.ok(&["sync", "/", "--output", "json"]));
    assert_eq!(synced, [json!({"path": "/", "synced": true})]);
    let who = server.ok(&["whoami", "--auth", "digest:bob:secret"]);
    let who: Vec<&str> = who.lines().collect();
    assert!(
        who.contains(&"ip:127.0.0.1") && who.contains(&"digest:bob"),
        "{who:?}"
    );
    let who = objects(&server.ok(&["whoami", "--output", "json"]));
    assert_eq!(who, [json!({"scheme": "ip", "id": "127.0.0.1"})]);
    let members = objects(&server.ok(&["members", "--output", "json"]));
    assert_eq!(members[0]["servers"], json!([]));
}

/// Makes a directory for server 1 of an ensemble.
fn member_directory(name: &str) -> PathBuf {
    let directory = directory(name);
    fs::create_dir_all(directory.join("data")).expect("a directory for the test");
    fs::write(directory.join("data/myid"), "1\n").expect("a file for the test");
    directory
}

/// Returns a free quorum port and a free election port, different for each test.
pub fn free_ports() -> [u16; 2] {
    /// Number of ports that were given out already.
    static GIVEN: AtomicU16 = AtomicU16::new(0);
    // Below the range from which systems choose free ports.
    let first = 12_000 + u16::try_from(std::process::id() % 8_000).expect("it is small");
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    [(); 2].map(|()| {
        let mut further = (0..1000).map(|_| first + GIVEN.fetch_add(1, Relaxed));
        further.find(is_free).expect("some are free")
    })
}

#[test]
fn members_are_added_and_removed() {
    let directory = member_directory("reconfig");
    let [quorum, election] = free_ports();
    let lines = format!(
        "standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\n\
         initLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:{quorum}:{election}\n"
    );
    let server = TestServer::start(directory, &lines);
    let observer = "server.2=127.0.0.1:1:2:observer;127.0.0.1:3";
    let (code, _, err) = server.run(&["reconfig", "--add", observer, "--if-version", "0x77"]);
    assert_eq!(code, 4, "{err}");
    let changed = objects(&server.ok(&["reconfig", "--add", observer, "--output", "json"]));
    assert_eq!(
        changed,
        objects(&server.ok(&["members", "--output", "json"]))
    );
    let expected = json!({
        "id": 2, "addresses": ["127.0.0.1:1:2"], "role": "observer", "clients": "127.0.0.1:3",
    });
    assert_eq!(changed[0]["servers"][1], expected);
    let stranger = "server.3=127.0.0.1:4:5;127.0.0.1:6";
    for (change, says) in [
        (["--remove", "1"], "the new configuration is not valid"),
        (["--add", stranger], "up to date"),
    ] {
        let (code, _, err) = server.run(&[&["reconfig"][..], &change].concat());
        assert_eq!(code, 8, "{err}");
        assert!(err.contains(says) && err.lines().count() == 1, "{err}");
    }
    let text = server.ok(&["reconfig", "--remove", "2"]);
    assert!(!text.contains("server.2"), "{text}");
    assert_eq!(server.run(&["reconfig"]).0, 2, "nothing to change");
}

#[test]
fn refused_change_names_the_missing_setting() {
    for (name, lines, code, says) in [
        ("off", "", 8, "reconfigEnabled=true"),
        ("nobody", "reconfigEnabled=true\n", 5, "superDigest"),
    ] {
        let directory = member_directory(&format!("reconfig-{name}"));
        let [quorum, election] = free_ports();
        let lines = format!(
            "standaloneEnabled=false\n{lines}\
             initLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:{quorum}:{election}\n"
        );
        let server = TestServer::start(directory, &lines);
        let (exit, _, err) = server.run(&["reconfig", "--remove", "2"]);
        assert_eq!(exit, code, "{err}");
        assert!(err.contains(says) && err.lines().count() == 1, "{err}");
    }
}

#[test]
fn unreachable_servers_are_shown_as_down() {
    let server = TestServer::new("status-down");
    let both = format!("{},127.0.0.1:1", server.address);
    let (code, out, err) = finish(grevy(&["status", "--server", &both, "--listed"]));
    assert_eq!((code, err.as_str()), (1, ""));
    assert!(
        out.contains("127.0.0.1:1") && out.contains("down: connection refused"),
        "{out}"
    );
    let (code, _, err) = finish(grevy(&["status", "--server", "127.0.0.1:1"]));
    assert_eq!(code, 6);
    assert!(err.contains("no server serves"), "{err}");
}

#[test]
fn status_says_that_it_cannot_find_members_without_a_client_port() {
    let ([quorum, election], [absent, absent_election]) = (free_ports(), free_ports());
    let lines = format!(
        "standaloneEnabled=false\ninitLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:{quorum}:{election}\n\
         server.2=127.0.0.1:{absent}:{absent_election}:observer\n"
    );
    let server = TestServer::start(member_directory("status-hidden"), &lines);
    server.ok(&["sync"]);
    let (code, _, err) = server.run(&["status"]);
    assert!(code == 0 && err.contains("showing 1 of 2 servers"), "{err}");
    assert_eq!(server.run(&["status", "--listed"]).2, "");
}

#[test]
fn status_says_that_a_server_answers_but_opens_no_session() {
    let server = TestServer::start(crate::test_server::directory("status-full"), "maxCnxns=1\n");
    let mut holder = server.command(&["watch", "/"]).spawn().expect("it runs");
    let end = std::time::Instant::now() + crate::test_server::PATIENCE;
    let mut told = String::new();
    while !told.contains("no session could be opened") && std::time::Instant::now() < end {
        told = server.run(&["status"]).2;
    }
    holder.kill().and_then(|()| holder.wait()).expect("it ends");
    assert!(told.contains("no session could be opened"), "{told}");
}

/// Starts one of two members in read-only mode, with further `lines` in its configuration.
pub fn start_read_only(name: &str, lines: &str) -> TestServer {
    let ([quorum, election], [absent, absent_election]) = (free_ports(), free_ports());
    let lines = format!(
        "readonlymode.enabled=true\ninitLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:{quorum}:{election}\n\
         server.2=127.0.0.1:{absent}:{absent_election}\n{lines}"
    );
    let server = TestServer::start(member_directory(name), &lines);
    crate::lost::wait_until_says(&server, "read-only");
    server
}

#[test]
fn watch_accepts_a_read_only_server_if_it_is_asked_to() {
    let server = start_read_only("watch-read-only", "");
    let told = server.ok(&["watch", "/", "--once", "--read-only"]);
    assert_eq!(told, "created /\n");
}

#[test]
fn a_server_that_listens_at_every_address_is_asked_by_the_name_that_the_others_have() {
    // A short form of 127.0.0.1, which counts as a name.
    const NAME: &str = "127.1";
    let ports = [(); 2].map(|()| (free_ports(), free_ports()[0]));
    let servers = [0, 1].map(|own| {
        let line = |at: usize| {
            let (([quorum, election], clients), id) = (ports[at], at + 1);
            let host = if at == own { "0.0.0.0" } else { NAME };
            format!("server.{id}={host}:{quorum}:{election};{clients}\n")
        };
        let directory = member_directory(&format!("every-address-{own}"));
        fs::write(directory.join("data/myid"), format!("{}", own + 1)).expect("a file");
        let (first, second, port) = (line(0), line(1), ports[own].1);
        let clients = format!("clientPort={port}\nclientPortAddress=0.0.0.0\n");
        let lines = format!("initLimit=10\nsyncLimit=5\n{clients}{first}{second}");
        TestServer::start(directory, &lines)
    });
    for server in &servers {
        crate::lost::wait_until_says(server, "0x");
    }
    let first = format!("{NAME}:{}", ports[0].1);
    let shown = servers[0].ok(&["status", "--server", &first]);
    assert!(
        shown.contains(&first) && !shown.contains("0.0.0.0"),
        "{shown}"
    );
}

#[test]
fn status_reports_a_read_only_server_as_a_finding() {
    let server = start_read_only("status-read-only", "");
    server.ok(&["status", "--listed"]);
    let (code, out, _) = status_soon(&server, &[]);
    assert!(code == 1 && out.contains("read-only"), "{code}: {out}");
}

#[test]
fn invalid_identities_are_reported() {
    let server = TestServer::new("status-auth");
    let with_variable = |verb: &str, auth: &str| {
        let mut command = server.command(&[verb]);
        command.env("GREVY_AUTH", auth);
        finish(command)
    };
    for (code, _, err) in [
        server.run(&["status", "--auth", "nonsense"]),
        with_variable("status", "nonsense"),
    ] {
        assert_eq!(code, 2, "{err}");
        assert!(err.contains("--auth takes scheme:id"), "{err}");
    }
    let (code, _, err) = server.run(&["status", "--auth", "nonsense:x"]);
    assert_eq!(code, 5, "{err}");
    assert!(err.contains("check --auth"), "{err}");
    for verb in ["status", "ls"] {
        let (code, _, err) = with_variable(verb, "");
        assert_eq!(
            (code, err.as_str()),
            (0, ""),
            "{verb}: a variable that is not set"
        );
    }
}

#[test]
fn server_without_a_leader_names_the_missing_servers() {
    let directory = member_directory("status-looking");
    let [quorum, election] = free_ports();
    let lines = format!(
        "initLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:{quorum}:{election}\n\
         server.2=127.0.0.1:1:2\n"
    );
    let server = TestServer::start(directory, &lines);
    crate::lost::wait_until_says(&server, "it waits for server 2");
    let (code, out, err) = status_soon(&server, &[]);
    assert_eq!(code, 6, "{err}");
    let row = out.lines().nth(1).unwrap_or_default();
    let row = row.split_once("not serving: ").expect("it is not down").1;
    assert!(row.ends_with("it waits for server 2"), "{row}");
    let (_, out, _) = status_soon(&server, &["--output", "json"]);
    assert_eq!(objects(&out)[0]["error"], format!("not serving: {row}"));
}

#[test]
fn top_prints_tables_without_a_terminal() {
    let server = TestServer::new("top");
    let looks = server.ok(&[
        "top",
        "--count",
        "2",
        "--interval",
        "100",
        "--output",
        "json",
    ]);
    let looks = objects(&looks);
    assert_eq!(looks.len(), 2);
    assert!(looks[0]["requestsPerSecond"].is_null());
    assert!(looks[1]["requestsPerSecond"].is_number());
}

#[test]
fn top_shows_the_heaviest_paths_and_clients() {
    let server = TestServer::new("top-paths");
    server.ok(&["create", "/a"]);
    // A single write may wait less for the disk than the end of its session.
    let shell = grevy(&["zkcli", "-server", &server.address]);
    assert_eq!(finish_with(shell, &"set /a x\n".repeat(200)).0, 0);
    let paths = ["top", "--paths", "--count", "1", "--output", "json"];
    let paths = objects(&server.ok(&paths));
    assert!(paths.iter().any(|row| row["path"] == "/a"), "{paths:#?}");
    let clients = server.ok(&["top", "--clients", "--count", "1"]);
    assert!(clients.starts_with("ADDRESS"), "{clients}");
    assert!(clients.contains("setData /a"), "{clients}");
    let slow = server.ok(&["top", "--slow", "--count", "1"]);
    assert!(slow.starts_with("TIME"), "{slow}");
    assert_eq!(server.run(&["top", "--slow", "--paths"]).0, 2);
}

#[test]
fn top_asks_the_admin_server_if_a_word_is_refused() {
    let [port, _] = free_ports();
    let lines = format!(
        "4lw.commands.whitelist=srvr\nadmin.enableServer=true\nadmin.serverAddress=127.0.0.1\n\
         admin.serverPort={port}\n"
    );
    let server = TestServer::start(directory("top-admin"), &lines);
    server.ok(&["create", "/a"]);
    let by_port = ["--admin-port".to_owned(), port.to_string()];
    let by_address = ["--admin".to_owned(), format!("127.0.0.1:{port}")];
    for [option, value] in [by_port, by_address] {
        let top = |view| server.ok(&["top", view, "--count", "1", &option, &value]);
        assert!(top("--paths").contains("/a "), "{option}");
        assert!(top("--slow").starts_with("TIME"), "{option}");
    }
    // The answer of the host's admin server counts only once.
    let second = TestServer::start(directory("top-admin-2"), "4lw.commands.whitelist=srvr\n");
    let (both, port) = (
        format!("{},{}", server.address, second.address),
        port.to_string(),
    );
    let top = ["top", "--paths", "--count", "1", "--output", "json"];
    let (code, _, err) = finish(grevy(
        &[&top[..], &["-s", &both, "--admin-port", &port]].concat(),
    ));
    let lacks = format!("the statistics lack {} ", second.address);
    assert!(code == 0 && err.contains(&lacks), "{err}");
}

#[test]
fn top_fails_with_the_reasons_if_no_server_shows_statistics() {
    let lines = "4lw.commands.whitelist=srvr\n";
    let server = TestServer::start(directory("top-refused"), lines);
    let (_, port) = server.address.split_once(':').expect("a port");
    for (view, word) in [
        ("--paths", "load"),
        ("--clients", "load"),
        ("--slow", "slow"),
    ] {
        // The client port is no admin port.
        let top = ["top", view, "--count", "1", "--admin-port", port];
        let (code, out, err) = server.run(&[&top[..], &["--output", "json"]].concat());
        let reason = format!(
            "grevy: no server shows its statistics: {at} (refused: add {word} to \
             4lw.commands.whitelist in its zoo.cfg, or name its admin server with --admin-port or \
             --admin (unclear: {at} answers with HTTP status 400))\n",
            at = server.address
        );
        assert_eq!((code, out.as_str(), err), (8, "", reason));
    }
}

#[test]
fn ensemble_does_not_start_on_used_ports() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("it has one").port();
    let folder = directory("ensemble-taken").join("ensemble");
    let arguments = [
        "ensemble",
        "--servers",
        "1",
        "--port",
        &port.to_string(),
        "--dir",
        folder.to_str().expect("it is text"),
    ];
    let (code, out, err) = finish(grevy(&arguments));
    assert_eq!((code, out.as_str()), (1, ""));
    let said = format!("grevy: server 1 needs port {port}: ");
    assert!(err.starts_with(&said) && err.lines().count() == 1, "{err}");
    assert!(!folder.exists());
}

/// Starts an ensemble of one server. Returns its process, its output and the server's process id,
/// or `None` if a port is in use.
fn one_server(folder: &Path, port: u16) -> Option<(Child, Lines<BufReader<ChildStdout>>, String)> {
    let mut child = grevy(&["ensemble", "--servers", "1", "--port"])
        .arg(port.to_string())
        .arg("--dir")
        .arg(folder)
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let pid = lines.find_map(|line| {
        let line = line.expect("it is text");
        let mut words = line.split_whitespace().skip_while(|word| *word != "pid");
        words.nth(1).map(str::to_owned)
    });
    if pid.is_none() {
        child.wait().expect("it ends");
    }
    Some((child, lines, pid?))
}

#[test]
fn ensemble_stops_when_its_output_is_closed() {
    let folder = directory("ensemble-pipe");
    let first = 20_000 + u16::try_from(std::process::id() % 10_000).expect("it is small");
    let mut ports = (first..).step_by(10).take(50);
    let begun = ports.find_map(|port| one_server(&folder, port));
    let (mut child, lines, pid) = begun.expect("ports that nobody has");
    drop(lines);
    // Causes a line of output, unless the ensemble has already noticed and stopped its servers.
    let killed = Command::new("kill").args(["-KILL", &pid]).output();
    assert!(killed.is_ok(), "{killed:?}");
    assert_eq!(child.wait().expect("it ends").code(), Some(141));
}

#[test]
fn bench_reports_latencies_and_deletes_its_znodes() {
    let server = TestServer::new("bench");
    for mix in ["get", "set", "create", "mixed"] {
        let load = [
            "bench",
            "--mix",
            mix,
            "--seconds",
            "1",
            "--connections",
            "2",
        ];
        let text = server.ok(&[&load[..], &["--output", "json"]].concat());
        let object: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert!(object["requests"].as_u64() > Some(0), "{mix}: {text}");
        let (p50, max) = (object["p50ms"].as_f64(), object["maxMs"].as_f64());
        assert!(p50 > Some(0.0) && p50 <= max, "{mix}: {text}");
    }
    assert_eq!(server.ok(&["ls", "/"]), "zookeeper\n");
}

/// Runs `status` with a short time limit, and with a long one if a very busy machine has used that up.
fn status_soon(server: &TestServer, more: &[&str]) -> (i32, String, String) {
    let ask = |limit| server.run(&[&["status", "--timeout", limit][..], more].concat());
    match ask("1000") {
        (_, out, _) if out.contains("no answer in time") => ask("20000"),
        answer => answer,
    }
}
