//! Tests changes near the size limit of requests, and beside other clients and lost connections.

use crate::test_server::{TestServer, finish, finish_with, grevy};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

/// Imports znodes without data.
fn create(server: &TestServer, paths: impl IntoIterator<Item = String>) {
    let line = |path| format!("{{\"path\":\"{path}\"}}\n");
    let file: String = paths.into_iter().map(line).collect();
    let (code, _, err) = finish_with(server.command(&["import"]), &file);
    assert_eq!(code, 0, "{err}");
}

/// Lists a znode and so many children, in the order of their names.
fn family(top: &str, children: usize) -> Vec<String> {
    let children = (0..children).map(|n| format!("{top}/{n:04}"));
    [top.to_owned()].into_iter().chain(children).collect()
}

#[test]
fn long_chroot_counts_towards_the_size_of_a_transaction() {
    let server = TestServer::new("trials-chroot");
    let chroot = format!("/{}", "c".repeat(10_000));
    server.ok(&["create", &chroot]);
    create(&server, family(&format!("{chroot}/a"), 120));
    let inside = format!("{}{chroot}", server.address);
    let run = |words: &[&str]| server.run(&[words, &["--server", &inside]].concat());
    let folder = server.directory.join("folder");
    std::fs::create_dir(&folder).unwrap();
    for n in 0..120 {
        std::fs::write(folder.join(n.to_string()), "x").unwrap();
    }
    let from = format!("{chroot}/a");
    let codes = [
        run(&["cp", "-r", "/a", "/copy"]).0,
        server
            .run(&["mirror", &from, "/mirror", "--to-server", &inside])
            .0,
        run(&["mv", "/a", "/moved"]).0,
        run(&["config", "apply", "/applied", folder.to_str().unwrap()]).0,
        run(&["rm", "-r", "/a"]).0,
    ];
    assert_eq!(codes, [0, 0, 4, 4, 0]);
    assert_eq!(run(&["ls"]).1, "copy\nmirror\n");
}

#[test]
fn deep_chain_is_imported_completely_or_not_at_all() {
    let server = TestServer::new("trials-deep");
    // The paths of these levels have 2.5 MB together.
    let level = |n: usize| format!("/e{}", format!("/{}", "a".repeat(2000)).repeat(n));
    let line = |path: String, perms: &str| {
        format!("{{\"path\":\"{path}\",\"acl\":[\"world:anyone:{perms}\"]}}\n")
    };
    for closed in 44..=50 {
        let perms = |n| if n == closed { "r" } else { "cdrwa" };
        let mut file: String = (0..=50).map(|n| line(level(n), perms(n))).collect();
        file.extend((0..50).map(|n| line(format!("{}/leaf", level(n)), "r")));
        let (code, _, err) = finish_with(server.command(&["import"]), &file);
        let expected = match closed {
            50 => (0, "e\nzookeeper\n"),
            _ => (5, "zookeeper\n"),
        };
        let end = &err[err.len().saturating_sub(200)..];
        assert_eq!((code, &*server.ok(&["ls"])), expected, "{closed}: {end}");
    }
    assert_eq!(server.ok(&["ls", &level(49)]).lines().count(), 2);
}

#[test]
fn largest_data_is_imported_and_one_more_byte_changes_nothing() {
    let server = TestServer::new("trials-large");
    // The transaction that creates this znode has 83 bytes besides the data.
    let most = 0xf_ffff - 83;
    for (bytes, expected) in [
        (most + 1, (8, "zookeeper\n")),
        (most, (0, "v\nzookeeper\n")),
    ] {
        let data = "x".repeat(bytes);
        let file = format!(
            "{{\"path\":\"/v\"}}\n{{\"path\":\"/v/app\"}}\n{{\"path\":\"/v/app/config\"}}\n\
             {{\"path\":\"/v/app/config/blob\",\"data\":\"{data}\"}}\n"
        );
        let (code, _, err) = finish_with(server.command(&["import"]), &file);
        assert_eq!((code, &*server.ok(&["ls"])), expected, "{err}");
    }
    assert_eq!(server.ok(&["get", "/v/app/config/blob"]).len(), most);
}

/// Passes requests on to a server, and returns its own address. Calls `before` with the type of each
/// request, and closes the connection instead if that returns false.
fn relay(server: &TestServer, mut before: impl FnMut(u8) -> bool + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let target = server.address.clone();
    let mut serve = move |mut client: TcpStream| -> io::Result<()> {
        let mut server = TcpStream::connect(&target)?;
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to));
        for number in 0.. {
            let mut length = [0; 4];
            client.read_exact(&mut length)?;
            let mut frame = vec![0; u32::from_be_bytes(length) as usize];
            client.read_exact(&mut frame)?;
            // The first frame opens the session, and has no type.
            if number > 0 && !before(frame[7]) {
                break;
            }
            server.write_all(&[&length[..], &frame].concat())?;
        }
        client.shutdown(Shutdown::Both)
    };
    thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(serve(it))));
    address
}

/// Type of the request for a transaction.
const MULTI: u8 = 14;

/// Creates a queue, and returns a relay that deletes the next element before each transaction.
fn consumed_queue(server: &TestServer, top: &str, elements: usize) -> String {
    let paths = family(top, elements);
    create(server, paths.clone());
    let (mut paths, address) = (paths.into_iter().skip(1), server.address.clone());
    relay(server, move |request| {
        if request == MULTI
            && let Some(path) = paths.next()
        {
            finish(grevy(&["rm", &path, "--server", &address]));
        }
        true
    })
}

#[test]
fn rm_beside_a_consumer_deletes_most_elements_itself() {
    let server = TestServer::new("trials-consumer-rm");
    let relay = consumed_queue(&server, "/q", 600);
    let out = server.ok(&["rm", "-r", "/q", "--server", &relay, "--output", "json"]);
    let out: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert!(out["deleted"].as_u64() > Some(300), "{out}");
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
}

#[test]
fn mirror_beside_a_consumer_deletes_everything_or_nothing() {
    let server = TestServer::new("trials-consumer-mirror");
    server.ok(&["create", "/from/new", "--parents"]);
    server.ok(&["create", "/to"]);
    // The long paths need several transactions.
    let queue = format!("/to/{}", "q".repeat(2000));
    let relay = consumed_queue(&server, &queue, 600);
    let mirror = ["mirror", "/from", "/to", "--delete", "--to-server", &relay];
    // The last change is refused.
    server.ok(&["set", "/from", "other"]);
    server.ok(&["setAcl", "/to", "world:anyone:cdra"]);
    let (code, _, err) = server.run(&mirror);
    assert_eq!(code, 5, "{err}");
    server.ok(&["stat", &format!("{queue}/0599")]);
    server.ok(&["setAcl", "/to", "world:anyone:cdrwa"]);
    server.ok(&mirror);
    assert_eq!(server.ok(&["ls", "/to"]), "new\n");
}

#[test]
fn a_small_mirror_beside_a_consumer_stays_one_transaction() {
    let server = TestServer::new("trials-consumer-small");
    server.ok(&["create", "/from/new", "--parents"]);
    server.ok(&["create", "/to"]);
    let relay = consumed_queue(&server, "/to/q", 200);
    let (code, _, err) = server.run(&["mirror", "/from", "/to", "--delete", "--to-server", &relay]);
    assert_eq!(code, 4, "{err}");
    assert_eq!(server.ok(&["ls", "/to/q"]).lines().count(), 100);
}

/// Type of the request that replaces an access control list.
const SET_ACL: u8 = 7;

#[test]
fn trial_is_sent_again_after_a_lost_connection() {
    let server = TestServer::new("trials-again");
    server.ok(&["create", "/a"]);
    for (cut, words) in [
        (MULTI, ["cp", "/a", "/b"]),
        (SET_ACL, ["setAcl", "/a", "world:anyone:r"]),
    ] {
        let mut is_first = true;
        let relay = relay(&server, move |request| {
            request != cut || !std::mem::take(&mut is_first)
        });
        server.ok(&[&words[..], &["--dry-run", "--server", &relay]].concat());
    }
}

#[test]
fn trial_without_an_answer_says_that_nothing_was_changed() {
    let server = TestServer::new("trials-unanswered");
    server.ok(&["create", "/a"]);
    let relay = relay(&server, |request| request != MULTI);
    let more = ["--dry-run", "--timeout", "2000", "--server", &relay];
    let (code, _, err) = server.run(&[&["cp", "/a", "/b"][..], &more].concat());
    assert!(code == 6 && err.contains("nothing was changed"), "{err}");
}
