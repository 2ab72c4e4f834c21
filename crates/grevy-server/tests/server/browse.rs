//! Tests the API behind the admin server's page: what it shows to whom, and whom it refuses.

use crate::client::Client;
use crate::test_server::{TestServer, exchange};
use grevy_node::auth;
use grevy_proto::Id;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

/// `alice:secret`, as browsers send it.
pub const ALICE: &str = "Authorization: Basic YWxpY2U6c2VjcmV0\r\n";

fn api(server: &TestServer, request: &str, headers: &str) -> (u16, Value) {
    let (status, _, body) = server.http(&format!("GET /api/{request}"), headers, "");
    (status, serde_json::from_str(&body).expect("JSON"))
}

fn names(answer: &Value) -> Vec<&str> {
    let children = answer["children"].as_array().expect("a list").iter();
    children
        .map(|child| child["name"].as_str().expect("a name"))
        .collect()
}

#[test]
fn znodes_are_shown_with_data_owner_and_permissions() {
    let server = TestServer::new("browse-znode", "");
    let mut client = Client::connect(server.address);
    client.create("/a b", b"\xff", 0);
    client.create("/a b/e", b"x", 1);
    let (status, znode) = api(&server, "znode?path=/a%20b", "");
    assert_eq!(status, 200);
    for (key, expected) in [
        ("path", json!("/a b")),
        ("kind", json!("persistent")),
        ("dataBase64", json!("/w==")),
        ("isComplete", json!(true)),
        ("numChildren", json!(1)),
        ("acl", json!(["world:anyone:cdrwa"])),
        ("may", json!("cdrwa")),
    ] {
        assert_eq!(znode[key], expected, "{key}");
    }
    let session = client.session.to_string();
    let (_, ephemeral) = api(&server, "znode?path=/a%20b/e", "");
    assert_eq!(ephemeral["ephemeralOwner"], json!(session));
    let (_, owners) = api(&server, &format!("owners?sessions={session},0x1"), "");
    let expected = json!({
        session: { "address": client.local_address().to_string() },
        "0x1": { "address": null },
    });
    assert_eq!(owners, expected);
    for (request, status) in [
        ("znode?path=/none", 404),
        ("znode?path=none", 400),
        ("znode", 400),
        ("children?path=/&most=1001", 400),
        ("children?path=/&order=age", 400),
        ("owners?sessions=1", 400),
    ] {
        assert_eq!(api(&server, request, "").0, status, "{request}");
    }
}

#[test]
fn children_come_in_order_a_page_at_a_time() {
    let server = TestServer::new("browse-children", "");
    let mut client = Client::connect(server.address);
    client.create("/p", b"", 0);
    // Numbers fall while names of the same prefix rise, and there are several slices.
    let name = |n: u32| format!("{}-{:010}", ["b", "a"][n as usize % 2], 2499 - n);
    client.create_all("/p", (0..2500).map(name));
    let mut expected: Vec<String> = (0..2500).map(name).collect();
    expected.sort();
    let (mut seen, mut after) = (Vec::new(), String::new());
    loop {
        let query = format!("children?path=/p&most=900{after}");
        let (_, page) = api(&server, &query, "");
        assert_eq!(
            (&page["total"], &page["sequential"]),
            (&json!(2500), &json!(2500))
        );
        seen.extend(names(&page).into_iter().map(str::to_owned));
        if page["hasMore"] == json!(false) {
            break;
        }
        after = format!("&after={}", seen.last().expect("a page has names"));
    }
    assert_eq!(seen, expected);
    let (_, queue) = api(&server, "children?path=/p&most=3&order=sequence", "");
    let first = ["a-0000000000", "b-0000000001", "a-0000000002"];
    assert_eq!(names(&queue), first);
    let (_, filtered) = api(&server, "children?path=/p&filter=A-000000249", "");
    assert_eq!(
        (&filtered["matching"], names(&filtered).len()),
        (&json!(5), 5)
    );
}

#[test]
fn visitors_see_only_what_their_users_may() {
    let server = TestServer::new("browse-users", "");
    let mut client = Client::connect(server.address);
    client.create("/open", b"", 0);
    client.create("/secret", b"", 0);
    client.create("/secret/deep", b"", 0);
    let alice = Id::new("digest", auth::digest("alice:secret"));
    client.restrict("/secret", alice);
    let other = "Authorization: digest alice:wrong\r\n";
    for (header, status) in [("", 403), (other, 403), (ALICE, 200)] {
        for request in ["znode", "data", "children", "export"] {
            let (got, ..) = server.http(&format!("GET /api/{request}?path=/secret"), header, "");
            assert_eq!(got, status, "{request} {header}");
        }
        // A download with a gap would pass for a whole one.
        let (got, ..) = server.http("GET /api/export?path=/", header, "");
        assert_eq!(got, status, "{header}");
    }
    let (_, root) = api(&server, "children?path=/", "");
    assert_eq!(names(&root), ["open", "secret", "zookeeper"]);
    assert_eq!(root["children"][1], json!({ "name": "secret" }));
    let (_, visitor) = api(&server, "visitor", ALICE);
    let identities = ["ip:127.0.0.1", "digest:alice"];
    let expected = json!({ "identities": identities, "edits": false, "data": true });
    assert_eq!(visitor, expected);
    let (_, _, export) = server.http("GET /api/export?path=/secret", ALICE, "");
    assert!(
        export.contains(r#"{"path":"/secret","data":"","acl":["digest:alice:"#),
        "{export}"
    );
    assert!(export.contains(r#"{"path":"/secret/deep","data":"","acl":["world:anyone:cdrwa"]}"#));
}

/// Makes alice a user of SASL. Returns the argument that names the file.
pub fn jaas(name: &str) -> String {
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = directory.join(format!("{name}-jaas.conf"));
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let text = format!("Server {{ {module} required user_alice=\"secret\"; }};");
    std::fs::write(&file, text).expect("a file for the test");
    format!("-Djava.security.auth.login.config={}", file.display())
}

#[test]
fn sasl_users_sign_in_with_their_passwords() {
    let provider = "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
                    sessionRequireClientSASLAuth=true\n";
    let server = TestServer::with_arguments("browse-sasl", provider, &[&jaas("browse")]);
    assert_eq!(api(&server, "znode?path=/", "").0, 401);
    let (status, visitor) = api(&server, "visitor", ALICE);
    assert_eq!(status, 200);
    let expected = json!(["ip:127.0.0.1", "digest:alice", "sasl:alice"]);
    assert_eq!(visitor["identities"], expected);
    assert_eq!(
        api(
            &server,
            "znode?path=/",
            "Authorization: digest alice:secret\r\n"
        )
        .0,
        401
    );
}

#[test]
fn other_web_sites_are_refused() {
    let server = TestServer::new("browse-sites", "grevy.pageHosts=zk.example.com\n");
    let admin = server.admin.expect("there is an admin server");
    let status = |request: &str, headers: &str| {
        let request = format!("{request} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n");
        let answer = exchange(admin, request.as_bytes());
        let status = answer
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok());
        status.unwrap_or(0)
    };
    let browser = "Accept-Language: en\r\n";
    let here = "Host: 127.0.0.1:8080\r\n";
    let strange = "Host: evil.example\r\n";
    let foreign = format!("{here}Origin: http://evil.example\r\n");
    let embedded = format!("{here}Sec-Fetch-Site: cross-site\r\n");
    let own = format!("{here}Origin: http://127.0.0.1:8080\r\n");
    // A page can set the language, but not the mode.
    let any_language = format!("{here}Accept-Language: *\r\n");
    let node = format!("{strange}Accept-Language: *\r\nSec-Fetch-Mode: cors\r\n");
    for reset in ["srst", "crst", "orst", "stmk?traceMask=1"] {
        let (get, post) = (
            format!("GET /commands/{reset}"),
            format!("POST /commands/{reset}"),
        );
        for (request, headers, expected) in [
            // Programs go on as before, whatever name they use.
            (&get, here, 200),
            (&get, strange, 200),
            (&get, &node, 200),
            (&get, &any_language, 405),
            (&post, here, 200),
            (&get, &format!("{here}{browser}"), 405),
            (&post, &format!("{here}{browser}"), 200),
            (&post, &own, 200),
            (&post, &foreign, 403),
            (&get, &embedded, 403),
            (&post, &format!("{strange}{browser}"), 421),
        ] {
            assert_eq!(status(request, headers), expected, "{request} {headers}");
        }
    }
    for request in ["restore", "shed_connections", "snapshot"] {
        let headers = format!("{strange}{browser}Authorization: ip\r\n");
        assert_eq!(
            status(&format!("POST /commands/{request}"), &headers),
            421,
            "{request}"
        );
    }
    for (headers, expected) in [
        (here, 200),
        ("Host: zk.example.com:8080\r\n", 200),
        (strange, 421),
        (&foreign, 403),
        (&embedded, 403),
    ] {
        assert_eq!(
            status("GET /api/znode?path=/", headers),
            expected,
            "{headers}"
        );
    }
    // The state of the server is shown under any name, as before.
    assert_eq!(
        status("GET /commands/monitor", &format!("{strange}{browser}")),
        200
    );
}

#[test]
fn hidden_data_is_neither_shown_nor_downloaded() {
    let server = TestServer::new("browse-hidden", "grevy.pageData=false\n");
    let mut client = Client::connect(server.address);
    client.create("/a", b"treasure", 0);
    let (status, znode) = api(&server, "znode?path=/a", "");
    assert_eq!((status, &znode["dataBase64"]), (200, &Value::Null));
    assert_eq!(znode["dataLength"], json!(8));
    for request in ["data", "export"] {
        let (status, text) = api(&server, &format!("{request}?path=/a"), "");
        assert_eq!(status, 403, "{request}");
        assert!(text.to_string().contains("grevy.pageData=false"), "{text}");
    }
    assert_eq!(api(&server, "visitor", "").1["data"], json!(false));
}

#[test]
fn load_names_only_paths_that_the_visitor_could_list() {
    let server = TestServer::new("browse-load", "");
    let mut client = Client::connect(server.address);
    client.create("/open", b"", 0);
    client.create("/secret", b"", 0);
    for n in 0..20 {
        client.create(&format!("/secret/{n}"), b"", 0);
    }
    client.restrict("/secret", Id::new("digest", auth::digest("alice:secret")));
    let told = |headers: &str| {
        let (status, load) = api(&server, "load", headers);
        assert_eq!(status, 200);
        let paths = load["paths"].as_array().expect("a list").clone();
        let requests = load["total"]["requests_per_second"].as_f64();
        assert!(requests > Some(0.0), "{load:#}");
        assert_eq!(load["servers"], json!([{ "id": 0 }]));
        paths
            .iter()
            .map(|row| row["path"].as_str().expect("a path").to_owned())
            .collect::<Vec<_>>()
    };
    let (strangers, alices) = (told(""), told(ALICE));
    assert!(
        alices.iter().any(|path| path.starts_with("/secret/")),
        "{alices:?}"
    );
    assert!(
        !strangers.iter().any(|path| path.starts_with("/secret/")),
        "{strangers:?}"
    );
    for paths in [&strangers, &alices] {
        assert!(paths.iter().any(|path| path == "/open"), "{paths:?}");
        assert!(paths.iter().any(|path| path == "/secret"), "{paths:?}");
    }
}

#[test]
fn edits_need_the_setting_and_the_seen_version() {
    let edit = |server: &TestServer, operation: &str, path: &str, version: i32| {
        let body = json!({ "operation": operation, "path": path, "dataBase64": "eA==", "version": version });
        let (status, _, body) = server.http("POST /api/edit", "", &body.to_string());
        (status, body)
    };
    let server = TestServer::new("browse-read-only", "");
    let (status, text) = edit(&server, "create", "/a", 0);
    assert!(
        status == 403 && text.contains("grevy.pageEdits=true"),
        "{text}"
    );

    let server = TestServer::new("browse-edits", "grevy.pageEdits=true\n");
    assert_eq!(server.http("GET /api/edit", "", "").0, 405);
    for (operation, path, version, expected) in [
        ("create", "/a", 0, 200),
        ("create", "/a", 0, 409),
        ("create", "/none/a", 0, 404),
        ("create", "/a/.", 0, 400),
        ("set", "/a", 0, 200),
        ("set", "/a", 0, 409),
        ("set", "/a", 1, 200),
        ("create", "/a/b", 0, 200),
        ("delete", "/a", 2, 409),
        ("delete", "/a/b", 1, 409),
        ("delete", "/a/b", 0, 200),
        ("delete", "/a", 2, 200),
        ("delete", "/a", 2, 404),
    ] {
        let (status, text) = edit(&server, operation, path, version);
        assert_eq!(status, expected, "{operation} {path} {version}: {text}");
    }
    let mut client = Client::connect(server.address);
    client.protect_root(Id::new("digest", auth::digest("alice:secret")));
    assert_eq!(edit(&server, "create", "/b", 0).0, 403);
    let body = json!({ "operation": "create", "path": "/b", "dataBase64": "" }).to_string();
    assert_eq!(server.http("POST /api/edit", ALICE, &body).0, 200);
    // The new znode is as protected as its parent.
    let (_, znode) = api(&server, "znode?path=/b", "");
    assert_eq!(znode["may"], json!("r"));
    drop(client);
    server.wait_for_the_last_connection_to_end();
}

#[test]
fn an_edit_beyond_the_limit_for_requests_is_refused_clearly() {
    let server = TestServer::new("browse-long", "grevy.pageEdits=true\njute.maxbuffer=4096\n");
    let body = json!({ "operation": "create", "path": "/a", "dataBase64": "eHh4".repeat(1700) });
    let (status, _, text) = server.http("POST /api/edit", "", &body.to_string());
    assert_eq!(status, 413, "{text}");
}

/// Returns the lines about changes below `/a`.
fn changes(server: &TestServer) -> impl Iterator<Item = String> + use<> {
    let mut stream = TcpStream::connect(server.admin.expect("a port")).expect("it is open");
    stream
        .write_all(b"GET /api/changes?path=/a HTTP/1.1\r\nHost: x\r\n\r\n")
        .expect("the request is taken");
    let mut lines = BufReader::new(stream)
        .lines()
        .map(|line| line.expect("a line"));
    assert!(lines.any(|line| line.is_empty()), "the answer has a head");
    lines
}

#[test]
fn a_line_of_changes_names_few_long_paths() {
    let server = TestServer::new("browse-long-changes", "");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let lines = changes(&server);
    let names = (0..20).map(|number| format!("{number}{}", "n".repeat(100_000)));
    client.create_all("/a", names);
    let mut count = 0;
    for line in lines.filter(|line| line.contains("changes")) {
        assert!(line.len() < 500_000, "{}", line.len());
        let line: Value = serde_json::from_str(&line).expect("JSON");
        count += line["count"].as_u64().expect("a number");
        if count == 20 {
            return;
        }
    }
    panic!("the stream has ended after {count} changes");
}

#[test]
fn a_download_has_long_names_and_deep_paths_in_their_order() {
    let server = TestServer::new("browse-long-export", "");
    let mut client = Client::connect(server.address);
    let mut paths = vec!["/a".to_owned()];
    for number in 0..5 {
        let top = format!("/a/{number}{}", "n".repeat(40_000));
        paths.extend(["", "/x", "/x/y", "/z"].map(|below| format!("{top}{below}")));
    }
    paths.iter().for_each(|path| client.create(path, b"", 0));
    let mut stream = TcpStream::connect(server.admin.expect("a port")).expect("it is open");
    let request = b"GET /api/export?path=/a HTTP/1.0\r\nHost: x\r\n\r\n";
    stream.write_all(request).expect("the request is taken");
    let lines = BufReader::new(stream).lines().map(|it| it.expect("a line"));
    let znodes = lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    assert!(znodes.map(|znode| znode["path"].clone()).eq(paths));
}

#[test]
fn changes_are_sent_as_they_happen() {
    let server = TestServer::new("browse-changes", "");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let mut lines = changes(&server);
    client.create("/b", b"", 0);
    client.create("/a/b", b"", 0);
    let change = lines.find(|line| line.contains("changes"));
    let change = change.expect("the stream goes on");
    assert!(
        change.contains(r#"[{"change":"created","path":"/a/b"}]"#),
        "{change}"
    );
    // The server's own client goes when the visitor does.
    drop((lines, client));
    server.wait_for_the_last_connection_to_end();
}
