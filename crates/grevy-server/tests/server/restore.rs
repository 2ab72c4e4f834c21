//! Tests restores of backups over the admin server.

use crate::client::Client;
use crate::ensemble::Ensemble;
use crate::test_server::{TestServer, exchange};
use grevy_proto::{ErrorCode, OpCode};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::SystemTime;

const EVERYBODY: &str = "Authorization: ip\r\n";

impl TestServer {
    /// Takes a snapshot, and returns the file's content.
    fn snapshot(&self) -> Vec<u8> {
        let (status, ..) = self.http("GET /commands/snapshot?streaming=false", EVERYBODY, "");
        assert_eq!(status, 200);
        let newest = self.parts.storage.snapshots.outcome().newest;
        std::fs::read(newest.expect("there is one").path).expect("it can be read")
    }

    /// Restores a snapshot. Returns status, head and facts.
    fn restore(&self, query: &str, snapshot: &[u8]) -> (u16, String, Value) {
        let mut request = format!(
            "POST /commands/restore{query} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\
             Content-Length: {}\r\n{EVERYBODY}\r\n",
            snapshot.len()
        )
        .into_bytes();
        request.extend_from_slice(snapshot);
        let answer = exchange(self.admin.expect("an admin server"), &request);
        let (head, body) = answer.split_once("\r\n\r\n").expect("a whole answer");
        let status = head
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok());
        let facts = serde_json::from_str(body).expect("JSON");
        (status.expect("a status"), head.to_owned(), facts)
    }
}

#[test]
fn a_snapshot_brings_the_data_back() {
    let place = TestServer::new("restore", "admin.rateLimiterIntervalInMS=600000\n");
    let mut client = Client::connect(place.address);
    client.create("/a", b"old", 0);
    client.create("/a/live", b"", 1);
    let snapshot = place.snapshot();
    client.set("/a", b"new");
    client.create("/b", b"", 0);
    client.watch(OpCode::GetData, "/a");
    let changes = |facts: &Value| {
        ["created", "deleted", "data", "acl", "kept"].map(|kind| facts[kind]["count"].clone())
    };
    let expected = [0, 1, 1, 0, 0].map(|count| json!(count));
    let (status, _, facts) = place.restore("?dryRun=true", &snapshot);
    assert_eq!(
        (status, changes(&facts)),
        (200, expected.clone()),
        "{facts}"
    );
    assert_eq!(facts["zxid"], Value::Null);
    assert_eq!(client.get("/b"), ErrorCode::Ok, "nothing has changed");
    let (status, _, facts) = place.restore("", &snapshot);
    assert_eq!((status, changes(&facts)), (200, expected), "{facts}");
    assert_eq!(facts["deleted"]["first"], json!(["/b"]));
    assert!(client.event().contains("/a"));
    assert_eq!(client.get("/b"), ErrorCode::NoNode);
    assert_eq!(client.get("/a/live"), ErrorCode::Ok);
    // The next whole restore is too early, but a part and a question are welcome.
    assert_eq!(place.restore("", &snapshot).0, 429);
    assert_eq!(place.restore("?subtree=%2Fa", &snapshot).0, 200);
    assert_eq!(place.restore("?dryRun=true", &snapshot).0, 200);
}

#[test]
fn a_mistyped_dry_run_or_subtree_changes_nothing() {
    let place = TestServer::new("restore-typo", "admin.rateLimiterIntervalInMS=0\n");
    let mut client = Client::connect(place.address);
    client.create("/a", b"", 0);
    let snapshot = place.snapshot();
    client.create("/b", b"", 0);
    for (query, advice) in [
        ("?dryRun=1", "dryRun must be true or false"),
        ("?dryrun=true", "write dryRun"),
        ("?subtree=/a&dry-run", "write dryRun"),
        ("?subTree=/a", "write subtree"),
        ("?path=/a", "write subtree"),
        ("?subtree=", "subtree is empty"),
    ] {
        let (status, _, facts) = place.restore(query, &snapshot);
        assert_eq!(status, 400, "{query}: {facts}");
        assert!(facts.to_string().contains(advice), "{query}: {facts}");
    }
    assert_eq!(client.get("/b"), ErrorCode::Ok);
}

#[test]
fn unusable_snapshots_change_nothing() {
    let lines = "admin.rateLimiterIntervalInMS=0\n";
    let place = TestServer::new("restore-damaged", lines);
    let mut client = Client::connect(place.address);
    client.create("/a", b"old", 0);
    let snapshot = place.snapshot();
    client.set("/a", b"new");
    let mut flipped = snapshot.clone();
    let at = flipped.windows(3).position(|bytes| bytes == b"old");
    flipped[at.expect("the data")] ^= 1;
    for (what, query, body, status) in [
        ("no snapshot", "", &b"hello"[..], 500),
        ("half of one", "", &snapshot[..snapshot.len() / 2], 500),
        ("other data", "", &flipped, 500),
        ("another subtree", "?subtree=/x", &snapshot, 404),
    ] {
        let (found, _, facts) = place.restore(query, body);
        assert_eq!(found, status, "{what}: {facts}");
        let text = facts["error"].as_str().unwrap_or_default();
        assert!(text.contains("Nothing has changed"), "{what}: {text}");
    }
    let (_, _, facts) = place.restore("?dryRun=true", &snapshot);
    assert_eq!(facts["data"]["count"], json!(1), "/a has its new data");
    let off = TestServer::new("restore-off", "admin.restore.enabled=false\n");
    assert_eq!(off.restore("", &snapshot).0, 503);
}

/// Single servers have no names that could differ.
#[test]
fn a_backup_with_none_of_the_older_znodes_is_refused() {
    let lines = "admin.rateLimiterIntervalInMS=0\n";
    let [production, staging] = ["production", "staging"].map(|name| TestServer::new(name, lines));
    let [mut here, mut there] = [&production, &staging].map(|one| Client::connect(one.address));
    there.create("/a", b"", 0);
    let own = staging.snapshot();
    here.create("/b", b"", 0);
    here.create("/a", b"", 0);
    let foreign = production.snapshot();
    let (status, _, facts) = staging.restore("", &foreign);
    assert_eq!(status, 409, "{facts}");
    let text = facts["error"].as_str().unwrap_or_default();
    assert!(text.contains("another ensemble"), "{text}");
    assert_eq!(there.get("/b"), ErrorCode::NoNode);
    assert_eq!(staging.restore("?otherEnsemble=true", &foreign).0, 200);
    assert_eq!(there.get("/b"), ErrorCode::Ok);
    // A znode that is newer than a backup is no reason to refuse it.
    assert_eq!(staging.restore("", &own).0, 200);
}

#[test]
fn all_servers_restore_what_the_leader_is_sent() {
    let lines = "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=0\n";
    let ensemble = Ensemble::new("restore", lines);
    let (leader, follower) = ensemble.roles();
    let mut client = ensemble.client(follower);
    client.create("/a", b"x", 0);
    let snapshot = ensemble.get(leader).snapshot();
    client.create("/b", b"", 0);
    let (status, head, facts) = ensemble.get(follower).restore("?subtree=/", &snapshot);
    assert_eq!(status, 307, "{facts}");
    assert!(head.contains("/commands/restore?subtree=/"), "{head}");
    let (status, _, facts) = ensemble.get(leader).restore("", &snapshot);
    assert_eq!(status, 200, "{facts}");
    for id in 1..=3 {
        let mut client = ensemble.client(id);
        client.sync();
        let found = (client.get("/a"), client.get("/b"));
        assert_eq!(found, (ErrorCode::Ok, ErrorCode::NoNode), "server {id}");
    }
}

/// Clients remember the last zxid that they have seen, and no server with an earlier one serves them.
#[test]
fn a_new_ensemble_gets_ahead_of_the_lost_one() {
    let epoch = |facts: &Value| {
        let zxid = facts["zxid"]
            .as_str()
            .and_then(|zxid| zxid.strip_prefix("0x"));
        i64::from_str_radix(zxid.expect("a zxid"), 16).expect("a number") >> 32
    };
    let lines = "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=0\n\
                 admin.rateLimiterIntervalInMS=0\n";
    let ensemble = Ensemble::new("restore-epoch", lines);
    let (leader, _) = ensemble.roles();
    ensemble.client(leader).create("/a", b"x", 0);
    let lost = ensemble.get(leader).snapshot();
    let alone = TestServer::new("restore-epoch", lines);
    let (status, _, facts) = alone.restore("", &lost);
    assert_eq!(status, 200, "{facts}");
    let ahead = epoch(&facts);
    assert!(ahead > 1000, "{facts}");
    let mut client = Client::connect(alone.address);
    assert_eq!(client.get("/a"), ErrorCode::Ok);
    client.create("/b", b"", 0);
    // The ensemble has to elect a leader for a later epoch first, perhaps more than once.
    let lost = alone.snapshot();
    let restored = (0..100).find_map(|_| {
        (1..=3).for_each(|id| ensemble.wait(id));
        let (leader, _) = ensemble.roles();
        let (status, _, facts) = ensemble.get(leader).restore("?otherEnsemble=true", &lost);
        (status == 200).then_some(facts)
    });
    let facts = restored.expect("it is restored in the end");
    assert!(epoch(&facts) > ahead, "{facts}");
    ensemble.wait(1);
    let mut client = ensemble.client(1);
    client.sync();
    assert_eq!(client.get("/b"), ErrorCode::Ok);
}

#[test]
fn a_log_without_news_is_complete_until_its_last_transaction() {
    let lines = "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=0\n";
    let ensemble = Ensemble::new("idle-log", lines);
    let (leader, _) = ensemble.roles();
    let before = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    ensemble.client(leader).create("/a", b"x", 0);
    let server = ensemble.get(leader);
    let last = server.parts.tree.read().last_zxid();
    let question = format!("GET /commands/transactions?after={last}");
    let (status, head, _) = server.http(&question, EVERYBODY, "");
    assert_eq!(status, 200, "{head}");
    let until = head
        .lines()
        .find_map(|line| line.strip_prefix("complete_until: "));
    let until: u128 = until.expect("it is told").trim().parse().expect("a number");
    // A backup of this state does not show the state before.
    assert!(until >= before.as_millis(), "{until} {before:?}");
}

#[test]
fn the_log_is_handed_out_behind_any_transaction() {
    let place = TestServer::new("transactions", "");
    let mut client = Client::connect(place.address);
    for path in ["/a", "/b", "/c"] {
        client.create(path, b"x", 0);
    }
    let last = place.parts.tree.read().last_zxid();
    let ask =
        |query: &str| place.http(&format!("GET /commands/transactions{query}"), EVERYBODY, "");
    for (after, count) in [
        ("0x0", last.0),
        ("0x2", last.0 - 2),
        (&*last.to_string(), 0),
    ] {
        let (status, head, log) = ask(&format!("?after={after}"));
        assert_eq!(status, 200, "{after}: {head}");
        assert!(head.contains(&format!("last_zxid: {last}")), "{head}");
        assert!(head.contains("complete_until: 1"), "{head}");
        // Each record has its end mark, and the data of znodes has none.
        assert!(log.starts_with("ZKLG"), "{after}");
        let records =
            log.matches("/a").count() + log.matches("/b").count() + log.matches("/c").count();
        assert!(records as i64 <= count, "{after}: {records}");
        assert_eq!(records == 0, count == 0, "{after}");
    }
    for (query, status) in [("", 400), ("?after=5", 400), ("?after=0x77", 409)] {
        assert_eq!(ask(query).0, status, "{query}");
    }
    let (status, ..) = place.http("GET /commands/transactions?after=0x0", "", "");
    assert_eq!(status, 401);
    let off = TestServer::new("transactions-off", "admin.snapshot.enabled=false\n");
    let (status, ..) = off.http("GET /commands/transactions?after=0x0", EVERYBODY, "");
    assert_eq!(status, 503);
}

#[test]
fn no_log_is_copied_while_unsent_copies_fill_the_room() {
    let server = TestServer::new("transactions-unread", "");
    let mut client = Client::connect(server.address);
    for number in 0..24 {
        client.create(&format!("/{number}"), &vec![1; 1_000_000], 0);
    }
    // Reads only the status of the answer.
    let ask = || {
        let admin = server.admin.expect("an admin server");
        let mut stream = TcpStream::connect(admin).expect("it listens");
        let request =
            format!("GET /commands/transactions?after=0x0 HTTP/1.1\r\nHost: x\r\n{EVERYBODY}\r\n");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut start = [0; 12];
        stream.read_exact(&mut start).expect("it answers");
        (String::from_utf8_lossy(&start[9..]).into_owned(), stream)
    };
    let unread = [ask(), ask(), ask()];
    let statuses = unread.each_ref().map(|(status, _)| status.as_str());
    assert_eq!(statuses, ["200", "200", "503"]);
    drop(unread);
    assert_eq!(ask().0, "200");
}
