//! Tests requests, output and exit codes of commands with a scripted server.

use crate::console::Console;
use crate::console::tests::Recorder;
use crate::options::Options;
use crate::shell::Shell;
use crate::testing::{PATIENCE, Peer, buffer, int, long, text};
use std::net::TcpListener;
use std::sync::Arc;

const NO_NODE: i32 = -101;

/// An expected request without its xid, and the answer: an error code and a record.
type Exchange = (Vec<Vec<u8>>, i32, Vec<u8>);

/// Runs a line. Returns stdout, stderr and the exit code.
fn run(line: &str, exchanges: Vec<Exchange>) -> (String, String, u8) {
    run_rounds(line, exchanges.into_iter().map(|one| vec![one]).collect())
}

/// Like [`run`]. The server answers the requests of a round only when it has all of them.
fn run_rounds(line: &str, rounds: Vec<Vec<Exchange>>) -> (String, String, u8) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let mut peer = Peer::accept(&listener);
        peer.frame();
        peer.accept_session();
        let mut xids = 1..;
        for round in rounds {
            let round: Vec<_> = round.into_iter().zip(&mut xids).collect();
            for ((request, ..), xid) in &round {
                peer.expect(&[&int(*xid), &request.concat()]);
            }
            for ((_, err, record), xid) in &round {
                peer.reply(*xid, 1, *err, record);
            }
        }
        peer
    });
    let recorder = Arc::new(Recorder::default());
    let options = Options::parse(std::iter::empty());
    let mut shell = Shell::new(Arc::clone(&recorder) as Arc<dyn Console>, options);
    shell.run_line("printwatches off");
    shell.connect(&address.to_string()).unwrap();
    let client = shell.current().get().unwrap().client;
    client.wait(client.connected_within(PATIENCE)).unwrap();
    recorder.take();
    shell.run_line(line);
    // The connection is kept until here.
    drop(server.join().unwrap());
    let (out, err) = recorder.take();
    (out, err, shell.exit_code)
}

fn path(op: i32, path: &str) -> Vec<Vec<u8>> {
    vec![int(op), text(path)]
}

fn read(op: i32, path: &str) -> Vec<Vec<u8>> {
    vec![int(op), text(path), vec![0]]
}

fn data(data: &[u8]) -> Vec<u8> {
    [&buffer(data)[..], &[0; 68]].concat()
}

fn names(names: &[&str]) -> Vec<u8> {
    let mut record = int(i32::try_from(names.len()).unwrap());
    for name in names {
        record.extend(text(name));
    }
    record.extend([0; 68]);
    record
}

fn create(path: &str, data: &[u8], flags: i32) -> Vec<Vec<u8>> {
    let op = if flags == 4 { 19 } else { 1 };
    let acl = [int(1), int(31), text("world"), text("anyone")].concat();
    vec![int(op), text(path), buffer(data), acl, int(flags)]
}

fn delete(path: &str, version: i32) -> Vec<Vec<u8>> {
    vec![int(2), text(path), int(version)]
}

#[test]
fn lines_become_requests_and_answers_become_text() {
    let empty_stat = crate::format::stat(&grevy_proto::Stat::default());
    let cases: Vec<(&str, Vec<Exchange>, &str, &str, u8)> = vec![
        (
            "ls /a",
            vec![(read(12, "/a"), 0, names(&["y", "x"]))],
            "[x, y]\n",
            "",
            0,
        ),
        (
            "ls /a",
            vec![(read(12, "/a"), NO_NODE, vec![])],
            "",
            "Node does not exist: /a\n",
            3,
        ),
        ("ls a", vec![], "", "Path must start with / character\n", 1),
        (
            "ls -R /",
            vec![
                (read(4, "/"), 0, data(b"")),
                (read(12, "/"), 0, names(&["b", "a"])),
                (read(12, "/a"), 0, names(&["c"])),
                (read(12, "/b"), 0, names(&["d"])),
                (read(12, "/a/c"), NO_NODE, vec![]),
                (read(12, "/b/d"), 0, names(&[])),
            ],
            "/\n/a\n/b\n/a/c\n/b/d\n",
            "",
            0,
        ),
        (
            "get /a",
            vec![(read(4, "/a"), 0, data(b"hi"))],
            "hi\n",
            "",
            0,
        ),
        (
            "get -b /a",
            vec![(read(4, "/a"), 0, data(b"hi"))],
            "aGk=\n",
            "",
            0,
        ),
        (
            "get /a",
            vec![(read(4, "/a"), 0, [&int(-1)[..], &[0; 68]].concat())],
            "null\n",
            "",
            0,
        ),
        (
            "stat /a",
            vec![(read(3, "/a"), 0, vec![0; 68])],
            &empty_stat,
            "",
            0,
        ),
        (
            "stat /a",
            vec![(read(3, "/a"), NO_NODE, vec![])],
            "",
            "Node does not exist: /a\n",
            3,
        ),
        (
            "create -s /a x",
            vec![(create("/a", b"x", 2), 0, text("/a0000000003"))],
            "",
            "Created /a0000000003\n",
            0,
        ),
        (
            "create -c /a x",
            vec![(create("/a", b"x", 4), 0, [text("/a"), vec![0; 68]].concat())],
            "",
            "Created /a\n",
            0,
        ),
        (
            "create /a x bogus",
            vec![],
            "",
            "bogus does not have the form scheme:id:perm\nKeeperErrorCode = InvalidACL\nAcl is \
             not valid : null\n",
            1,
        ),
        (
            "create -e /a x",
            vec![(create("/a", b"x", 1), -120, vec![])],
            "",
            "Unable to create ephemeral node on a local session\nKeeperErrorCode = Ephemeral \
             node on local session for /a\n",
            1,
        ),
        (
            "delete -v 3 /a",
            vec![(delete("/a", 3), -103, vec![])],
            "",
            "version No is not valid : /a\n",
            4,
        ),
        (
            "deleteall -b 0 /a",
            vec![
                (read(12, "/a"), 0, names(&["b"])),
                (read(12, "/a/b"), 0, names(&[])),
                (delete("/a/b", -1), 0, vec![]),
                (delete("/a", -1), 0, vec![]),
            ],
            "",
            "",
            0,
        ),
        (
            "deleteall /a",
            vec![
                (read(12, "/a"), 0, names(&[])),
                (
                    vec![
                        int(14),
                        int(2),
                        vec![0],
                        int(-1),
                        text("/a"),
                        int(-1),
                        int(-1),
                        vec![1],
                        int(-1),
                    ],
                    0,
                    [
                        int(-1),
                        vec![0],
                        int(-102),
                        int(-102),
                        int(-1),
                        vec![1],
                        int(-1),
                    ]
                    .concat(),
                ),
            ],
            "",
            "Failed to delete some node(s) in the subtree!\n",
            1,
        ),
        (
            "setAcl -R /a world:anyone:r",
            vec![
                (read(4, "/a"), 0, data(b"")),
                (
                    vec![
                        int(7),
                        text("/a"),
                        int(1),
                        int(1),
                        text("world"),
                        text("anyone"),
                        int(-1),
                    ],
                    -102,
                    vec![],
                ),
                (read(12, "/a"), 0, names(&[])),
            ],
            "KeeperErrorCode = NoAuth for /a",
            "Failed to set the ACL of some node(s) in the subtree!\n",
            1,
        ),
        (
            "getAcl /a",
            vec![(
                path(6, "/a"),
                0,
                [int(1), int(31), text("world"), text("anyone"), vec![0; 68]].concat(),
            )],
            "'world,'anyone\n: cdrwa\n",
            "",
            0,
        ),
        (
            "sync /a",
            vec![(path(9, "/a"), 0, text("/a"))],
            "Sync is OK\n",
            "",
            0,
        ),
        (
            "sync /a",
            vec![(path(9, "/a"), -119, vec![])],
            "Sync has failed. rc=-119\n",
            "",
            0,
        ),
        (
            "getAllChildrenNumber /a",
            vec![(path(104, "/a"), 0, int(7))],
            "7\n",
            "",
            0,
        ),
        (
            "getEphemerals",
            vec![(path(103, "/"), 0, [int(2), text("/b"), text("/a")].concat())],
            "[/b, /a]\n",
            "",
            0,
        ),
        (
            "whoami",
            vec![(
                vec![int(107)],
                0,
                [int(1), text("ip"), text("127.0.0.1")].concat(),
            )],
            "Auth scheme: User\nip: 127.0.0.1\n",
            "",
            0,
        ),
        (
            "config -c",
            vec![(
                read(4, "/zookeeper/config"),
                0,
                data(b"server.1=h:1:2:participant;h:3\nversion=1f"),
            )],
            "1f h:3\n",
            "",
            0,
        ),
        (
            "reconfig -remove 3",
            vec![(
                vec![
                    int(16),
                    int(-1),
                    text("3"),
                    int(-1),
                    (-1i64).to_be_bytes().to_vec(),
                ],
                0,
                data(b"version=2"),
            )],
            "Committed new configuration:\nversion=2\n",
            "",
            0,
        ),
        (
            "listquota /a",
            vec![
                (
                    read(4, "/zookeeper/quota/a/zookeeper_limits"),
                    0,
                    data(b"count=5,bytes=-1"),
                ),
                (
                    read(4, "/zookeeper/quota/a/zookeeper_stats"),
                    0,
                    data(b"count=1,bytes=9"),
                ),
            ],
            "Output quota for /a count=5,bytes=-1\nOutput stat for /a count=1,bytes=9\n",
            "absolute path is /zookeeper/quota/a/zookeeper_limits\n",
            0,
        ),
        (
            "setquota -n 1 /",
            vec![(read(3, "/"), 0, vec![0; 68])],
            "",
            "Path must not end with / character\n",
            1,
        ),
        (
            "setquota -n 1 /a/b",
            vec![
                (read(3, "/a/b"), 0, vec![0; 68]),
                (read(3, "/zookeeper/quota/a/b"), NO_NODE, vec![]),
                (
                    read(12, "/zookeeper/quota/a"),
                    0,
                    names(&["zookeeper_limits"]),
                ),
            ],
            "",
            "/a/b has a parent /a which has a quota\n",
            1,
        ),
    ];
    for (line, exchanges, out, err, exit_code) in cases {
        let seen = run(line, exchanges);
        assert_eq!(seen, (out.to_owned(), err.to_owned(), exit_code), "{line}");
    }
}

/// A transaction that deletes znodes. It fails at the first one, unless `code` is 0.
fn deletions(paths: &[&str], code: i32) -> Exchange {
    let header = |op: i32, err: i32| [int(op), vec![0], int(err)].concat();
    let end = [int(-1), vec![1], int(-1)].concat();
    let (mut request, mut results) = (vec![int(14)], Vec::new());
    for (at, path) in paths.iter().enumerate() {
        request.extend([header(2, -1), text(path), int(-1)]);
        results.extend(match (code, at) {
            (0, _) => header(2, 0),
            (_, 0) => [header(-1, code), int(code)].concat(),
            _ => [header(-1, -2), int(-2)].concat(),
        });
    }
    request.push(end.clone());
    (request, 0, [results, end].concat())
}

#[test]
fn recursive_ls_asks_for_siblings_together() {
    let rounds = vec![
        vec![(read(4, "/a"), 0, data(b""))],
        vec![(read(12, "/a"), 0, names(&["c", "b"]))],
        vec![
            (read(12, "/a/b"), 0, names(&[])),
            (read(12, "/a/c"), 0, names(&[])),
        ],
    ];
    let expected = ("/a\n/a/b\n/a/c\n".to_owned(), String::new(), 0);
    assert_eq!(run_rounds("ls -R /a", rounds), expected);
}

#[test]
fn deleteall_skips_znodes_that_others_have_deleted() {
    const NOT_EMPTY: i32 = -111;
    let listings = vec![
        vec![(read(12, "/a"), 0, names(&["b", "c", "d"]))],
        vec![
            (read(12, "/a/b"), NO_NODE, vec![]),
            (read(12, "/a/c"), 0, names(&[])),
            (read(12, "/a/d"), 0, names(&[])),
        ],
    ];
    let batches = vec![
        deletions(&["/a/d", "/a/c"], NO_NODE),
        deletions(&["/a"], NOT_EMPTY),
    ];
    let singles = |last: i32| {
        vec![
            (delete("/a/d", -1), NO_NODE, vec![]),
            (delete("/a/c", -1), 0, vec![]),
            (delete("/a", -1), last, vec![]),
        ]
    };
    for (line, deleting, exit_code) in [
        ("deleteall -b 2 /a", vec![batches.clone(), singles(0)], 0),
        ("deleteall -b 2 /a", vec![batches, singles(NOT_EMPTY)], 1),
        (
            "deleteall -b 0 /a",
            singles(0).chunks(1).map(Vec::from).collect(),
            0,
        ),
    ] {
        let (_, err, code) = run_rounds(line, [listings.clone(), deleting].concat());
        assert_eq!(code, exit_code, "{line}: {err}");
    }
    let missing = run("deleteall /a", vec![(read(12, "/a"), NO_NODE, vec![])]);
    assert_eq!(missing.2, 3);
}

#[test]
fn events_are_printed_until_the_session_ends() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let mut peer = Peer::accept(&listener);
        peer.frame();
        peer.accept_session();
        let watched = |op: i32, path: &str| [int(op), text(path), vec![1]].concat();
        peer.expect(&[&int(1), &watched(4, "/app/a")]);
        peer.reply(1, 1, 0, &data(b"hi"));
        peer.expect(&[&int(2), &watched(12, "/app/a")]);
        // An event of another znode has no watcher. This one comes before the next answer.
        for path in ["/app/b", "/app/a"] {
            let event = [int(3), int(3), text(path)].concat();
            peer.send(&[&int(-1), &long(10), &int(0), &event]);
        }
        peer.reply(2, 1, 0, &names(&[]));
        // The server does not know the watch, but the client forgets it.
        peer.expect(&[&int(3), &int(18), &text("/app/a"), &int(1)]);
        peer.reply(3, 1, -121, &[]);
        peer.expect(&[&int(4), &int(-11)]);
        peer.reply(4, 1, 0, &[]);
    });
    let recorder = Arc::new(Recorder::default());
    let options = Options::parse(std::iter::empty());
    let mut shell = Shell::new(Arc::clone(&recorder) as Arc<dyn Console>, options);
    shell.connect(&format!("{address}/app")).unwrap();
    shell.settle();
    for line in ["get -w /a", "ls -w /a", "removewatches -c -l /a", "quit"] {
        shell.run_line(line);
    }
    server.join().unwrap();
    let event = |state: &str, rest: &str| {
        format!("\nWATCHER::\n\nWatchedEvent state:{state} type:{rest}\n")
    };
    let expected = [
        event("SyncConnected", "None path:null zxid: -1"),
        "hi\n".to_owned(),
        event("SyncConnected", "NodeDataChanged path:/a zxid: 10"),
        "[]\n".to_owned(),
        event("SyncConnected", "ChildWatchRemoved path:/a zxid: -1"),
        event("Closed", "None path:null zxid: -1"),
    ];
    assert_eq!(recorder.take(), (expected.concat(), String::new()));
}
