//! Clients that use TLS.

use crate::client::{Client, connect_frame, receive, request_frame, wait_for_end};
use crate::test_server::{NEIGHBOURS, PATIENCE, TestServer};
use grevy_proto::{OpCode, Xid};
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::server::Server;
use grevy_tls::rustls::pki_types::ServerName;
use grevy_tls::rustls::{ClientConfig, ClientConnection, StreamOwned};
use grevy_tls::testing::{Authority, Folder, Kind, Pair};
use grevy_tls::{Role, Settings, Tls};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

type Stream = StreamOwned<ClientConnection, TcpStream>;

/// Certificates for a server and its clients.
pub struct Scene {
    folder: Folder,
    pub authority: Authority,
    server: Settings,
}

impl Scene {
    pub fn new() -> Self {
        let (folder, authority) = (Folder::new(), Authority::new("authority"));
        let own = authority.issue("server", Kind::Usual);
        let server = folder.settings(Role::Server, &own, &[&authority.certificate()]);
        Self {
            folder,
            authority,
            server,
        }
    }

    /// Lines for `zoo.cfg`: both protocols at the client port, and a port for TLS alone.
    pub fn lines(&self) -> String {
        self.stores()
            + "secureClientPort=0\nsecureClientPortAddress=127.0.0.1\nclient.portUnification=true\n"
    }

    /// Lines with the stores of the client port.
    pub fn stores(&self) -> String {
        let path = |store: &Option<grevy_tls::Store>| {
            let path = store.as_ref().map(|store| store.path.display().to_string());
            path.unwrap_or_default()
        };
        format!(
            "ssl.keyStore.location={}\nssl.trustStore.location={}\n",
            path(&self.server.key_store),
            path(&self.server.trust_store)
        )
    }

    fn client(&self, own: &Pair) -> Arc<ClientConfig> {
        let trusted = [&self.authority.certificate()];
        let settings = self.folder.settings(Role::Client, own, &trusted);
        Tls::load(settings).expect("good settings").client()
    }

    pub fn connect(&self, name: &str, address: SocketAddr) -> Stream {
        self.connect_as(&self.authority.issue(name, Kind::Usual), address)
    }

    pub fn connect_as(&self, own: &Pair, address: SocketAddr) -> Stream {
        let config = self.client(own);
        let host = ServerName::try_from("server.example").expect("a name");
        let session = ClientConnection::new(config, host).expect("a session");
        let stream = TcpStream::connect(address).expect("the port is open");
        stream
            .set_read_timeout(Some(PATIENCE))
            .expect("a time limit");
        StreamOwned::new(session, stream)
    }

    /// Connects and opens a session of ZooKeeper.
    fn session(&self, name: &str, address: SocketAddr) -> Stream {
        let mut stream = self.connect(name, address);
        let frame = connect_frame(Duration::from_secs(20));
        stream.write_all(&frame).expect("the server takes it");
        receive(&mut stream);
        stream
    }
}

/// The client's identities as the server tells them.
fn identities(stream: &mut Stream) -> String {
    let frame = request_frame(Xid(1), OpCode::WhoAmI, |_| {});
    stream.write_all(&frame).expect("the server takes it");
    String::from_utf8_lossy(&receive(stream)).into_owned()
}

#[test]
fn clients_are_identified_by_their_certificates() {
    let scene = Scene::new();
    let lines = scene.lines() + "X509AuthenticationProvider.superUser=CN=root\n";
    let server = TestServer::new("tls", &lines);
    for address in [server.address, server.secure.expect("a port for TLS")] {
        let ids = identities(&mut scene.session("alice", address));
        assert!(ids.contains("x509") && ids.contains("CN=alice"), "{ids:?}");
        assert!(!ids.contains("super"), "{ids:?}");
        let ids = identities(&mut scene.session("root", address));
        assert!(ids.contains("super"), "{ids:?}");
    }
}

#[test]
fn a_client_whose_certificate_expires_within_its_timeout_is_not_moved() {
    const HOUR: Duration = Duration::from_secs(3600);
    let scene = Scene::new();
    let server = TestServer::new(
        "tls-moving",
        &(scene.lines() + "maxSessionTimeout=7200000\n"),
    );
    let _streams = [HOUR, 3 * HOUR].map(|valid| {
        let mut stream =
            scene.connect_as(&scene.authority.issue_for("alice", valid), server.address);
        let frame = connect_frame(2 * HOUR);
        stream.write_all(&frame).expect("the server takes it");
        receive(&mut stream);
        stream
    });
    let clients = server.parts.serving.clients.all();
    // A connection that is in use at that moment tells nothing.
    let is_movable = |at: usize| (0..1000).any(|_| clients[at].movable_session().is_some());
    assert_eq!([0, 1].map(is_movable), [false, true]);
}

#[test]
fn a_unified_port_serves_both_protocols() {
    let scene = Scene::new();
    let lines = scene.lines() + "4lw.commands.whitelist=ruok\n";
    let server = TestServer::new("unified", &lines);
    Client::connect(server.address).create("/a", b"", 0);
    assert_eq!(server.word(b"ruok"), "imok");
    for address in [server.address, server.secure.expect("a port for TLS")] {
        let mut stream = scene.connect("alice", address);
        stream.write_all(b"ruok").expect("the server takes it");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an orderly end");
        assert_eq!(answer, "imok");
    }
}

#[test]
fn a_word_is_answered_though_the_client_ends_at_once() {
    let scene = Scene::new();
    let lines = scene.lines() + "4lw.commands.whitelist=ruok\n";
    let server = TestServer::new("tls-word", &lines);
    let mut stream = scene.connect("alice", server.address);
    while stream.conn.is_handshaking() {
        let (session, socket) = (&mut stream.conn, &mut stream.sock);
        session.complete_io(socket).expect("a handshake");
    }
    // The word and the end arrive together.
    let mut records = Vec::new();
    let mut writer = stream.conn.writer();
    writer.write_all(b"ruok").expect("the session takes it");
    stream.conn.send_close_notify();
    while stream.conn.wants_write() {
        stream.conn.write_tls(&mut records).expect("records");
    }
    stream
        .sock
        .write_all(&records)
        .expect("the server is there");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an orderly end");
    assert_eq!(answer, "imok");
}

#[test]
fn last_requests_take_effect_though_many_clients_send_them_with_their_end() {
    let scene = Scene::new();
    let server = TestServer::new("tls-last", &(scene.lines() + NEIGHBOURS));
    let own = scene.authority.issue("alice", Kind::Usual);
    let mut streams = server.neighbours(12, || {
        let mut stream = scene.connect_as(&own, server.address);
        stream.sock.set_nodelay(true).expect("an option");
        let frame = connect_frame(Duration::from_secs(20));
        stream.write_all(&frame).expect("the server takes it");
        receive(&mut stream);
        (stream.sock.local_addr().expect("it is connected"), stream)
    });
    let sets = Client::set_frame("/", b"").repeat(50);
    // The worker waits here, and then finds all requests.
    let tree = server.parts.serving.tree.write();
    let last = tree.last_zxid().0 + 12 * 50;
    for stream in &mut streams {
        let mut records = Vec::new();
        stream.conn.writer().write_all(&sets).expect("it is taken");
        stream.conn.send_close_notify();
        while stream.conn.wants_write() {
            stream.conn.write_tls(&mut records).expect("records");
        }
        stream.sock.write_all(&records).expect("it is taken");
    }
    drop(tree);
    let are_applied = || server.parts.serving.tree.read().last_zxid().0 == last;
    server.wait_until(are_applied, "all sets are applied");
}

#[test]
fn the_end_of_tls_inside_a_long_write_ends_the_connection() {
    let scene = Scene::new();
    let server = TestServer::new("tls-cut", &(scene.lines() + NEIGHBOURS));
    let mut stream = scene.session("alice", server.address);
    let set = Client::set_frame("/", &vec![0; 100_000]);
    stream.write_all(&set[..1000]).expect("it is taken");
    stream.conn.send_close_notify();
    stream.flush().expect("it is taken");
    wait_for_end(stream.sock);
}

#[test]
fn a_part_of_a_record_is_progress_of_a_long_write() {
    let scene = Scene::new();
    let server = TestServer::new("tls-progress", &scene.lines());
    let mut stream = scene.session("alice", server.address);
    let served = server.parts.serving.clients.all().pop().expect("a client");
    let set = Client::set_frame("/", &vec![0; 200_000]);
    stream.write_all(&set[..100_000]).expect("it is taken");
    stream.flush().expect("it is taken");
    let held = || served.wire().held.bytes();
    server.wait_until(|| held() >= 100_000, "the first part is counted");
    let mut record = Vec::new();
    let mut writer = stream.conn.writer();
    writer.write_all(&set[100_000..110_000]).expect("room");
    stream.conn.write_tls(&mut record).expect("a record");
    // The last whole record may still count during the first round.
    for part in record.chunks(100).take(3) {
        let progress = || served.wire().held.last_progress();
        let before = progress();
        stream.sock.write_all(part).expect("it is taken");
        server.wait_until(|| progress() > before, "the bytes count as progress");
    }
}

#[test]
fn handshakes_count_until_they_are_complete() {
    let scene = Scene::new();
    let server = TestServer::new("tls-handshakes", &scene.lines());
    let under_way = || server.parts.serving.handshakes.load(Ordering::Relaxed);
    let mut stream = scene.connect("alice", server.address);
    let (session, socket) = (&mut stream.conn, &mut stream.sock);
    session.write_tls(socket).expect("the first message");
    socket.peek(&mut [0]).expect("the server answers");
    assert_eq!(under_way(), 1);
    let frame = connect_frame(Duration::from_secs(20));
    stream.write_all(&frame).expect("the server takes it");
    receive(&mut stream);
    assert_eq!(under_way(), 0);
}

#[test]
fn large_answers_arrive_whole() {
    let scene = Scene::new();
    let server = TestServer::new("tls-large", &scene.lines());
    let mut plain = Client::connect(server.address);
    let data: Vec<u8> = (0..900_000u32).map(|i| (i * 7 / 3) as u8).collect();
    plain.create("/large", &data, 0);
    let mut stream = scene.session("alice", server.address);
    // More than the buffers of both sockets take, so that the server has to wait.
    for _ in 0..20 {
        stream
            .write_all(&Client::get_frame("/large"))
            .expect("the server takes it");
    }
    for _ in 0..20 {
        let answer = receive(&mut stream);
        assert!(answer.windows(data.len()).any(|part| part == data));
    }
}

#[test]
fn shared_events_arrive_whole_and_in_order() {
    let scene = Scene::new();
    let server = TestServer::new("tls-events", &(scene.lines() + "forceSync=no\n"));
    let mut watchers = [(); 16].map(|()| scene.session("alice", server.address));
    crate::watchers::check_shared_events(&server, &mut watchers);
}

#[test]
fn requests_without_tls_are_refused_at_the_secure_port() {
    let scene = Scene::new();
    let server = TestServer::new("tls-alone", &scene.lines());
    let secure = server.secure.expect("a port for TLS");
    for bytes in [&b"ruok"[..], &connect_frame(Duration::from_secs(20))] {
        assert_eq!(crate::test_server::exchange(secure, bytes), "");
    }
}

#[test]
fn failed_handshakes_are_told_and_counted() {
    let scene = Scene::new();
    let server = TestServer::new("tls-stranger", &scene.lines());
    let stranger = Authority::new("stranger").issue("mallory", Kind::Usual);
    let host = ServerName::try_from("server.example").expect("a name");
    let session = ClientConnection::new(scene.client(&stranger), host).expect("a session");
    let socket = TcpStream::connect(server.address).expect("the port is open");
    let mut stream = StreamOwned::new(session, socket);
    let error = stream
        .read(&mut [0])
        .expect_err("the server refuses the certificate");
    assert!(error.to_string().contains("UnknownCA"), "{error}");
    assert_eq!(server.parts.metrics.failed_handshakes.get(), 1);
}

#[test]
fn a_thousand_unfinished_handshakes_leave_others_alone() {
    let scene = Scene::new();
    let server = TestServer::new("tls-unfinished", &(scene.lines() + "maxClientCnxns=0\n"));
    let config = scene.client(&scene.authority.issue("slow", Kind::Usual));
    let host = ServerName::try_from("server.example").expect("a name");
    let mut hello = Vec::new();
    let mut session = ClientConnection::new(config, host).expect("a session");
    session.write_tls(&mut hello).expect("a first message");
    let unfinished: Vec<TcpStream> = (0..1000)
        .map(|i| {
            let mut socket = TcpStream::connect(server.address).expect("the port is open");
            // Half of them stop in the middle of their first message.
            let len = if i % 2 == 0 {
                hello.len()
            } else {
                hello.len() / 2
            };
            socket
                .write_all(&hello[..len])
                .expect("the server takes it");
            socket
        })
        .collect();
    assert!(identities(&mut scene.session("alice", server.address)).contains("CN=alice"));
    Client::connect(server.address).create("/a", b"", 0);
    unfinished.into_iter().take(2).for_each(wait_for_end);
}

#[test]
fn unusable_stores_stop_the_start() {
    let scene = Scene::new();
    let directory = scene.folder.path("server");
    let start = |lines: &str| {
        let file = scene.folder.path("zoo.cfg");
        let data = directory.display();
        let text = format!("dataDir={data}\nclientPort=0\nadmin.enableServer=false\n{lines}");
        std::fs::write(&file, text).expect("a file for the test");
        let arguments = Arguments::parse([file.display().to_string()]);
        let loaded = config::load(&arguments, &OnDisk).map_err(|error| error.to_string())?;
        Server::start(loaded)
            .map(drop)
            .map_err(|error| error.to_string())
    };
    let lines = scene.lines();
    for (wrong, expected) in [
        ("ssl.keyStore.location=/missing.pem", "/missing.pem"),
        ("ssl.trustStore.location=/missing.p12", "/missing.p12"),
        ("ssl.keyStore.passwordPath=/missing", "/missing"),
        ("ssl.enabledProtocols=SSLv3", "SSLv3"),
        ("ssl.ocsp=true", "ssl.crl=true"),
    ] {
        let error = start(&format!("{lines}{wrong}\n")).expect_err(wrong);
        assert!(error.contains(expected), "{error}");
    }
    for (alone, expected) in [
        ("secureClientPort=0", "ssl.keyStore.location"),
        (
            "client.portUnification=true\nssl.keyStore.location=/zk.pem",
            "ssl.trustStore.location",
        ),
    ] {
        let error = start(&format!("{alone}\n")).expect_err(alone);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn revoked_clients_are_refused() {
    let scene = Scene::new();
    let publisher = TcpListener::bind("127.0.0.1:0").expect("a port");
    let at = publisher.local_addr().expect("an address");
    let [alice, bob] = ["alice", "bob"].map(|name| {
        let list = format!("http://{at}/list");
        scene.authority.issue_with_list(name, &list)
    });
    let list = scene.authority.revocation_list(&[&bob], 2199);
    let server = TestServer::new("tls-revoked", &(scene.lines() + "ssl.crl=true\n"));
    let ask = |own: &Pair| {
        let mut stream = scene.connect_as(own, server.address);
        let sent = stream.write_all(b"srvr");
        let mut answer = String::new();
        sent.and_then(|()| stream.read_to_string(&mut answer))
            .map(|_| answer)
    };
    ask(&alice).expect_err("the list is not known yet");
    let (mut asked, _) = publisher.accept().expect("the server asks for the list");
    // Closing a socket with unread bytes would take back the answer.
    let read = asked.read(&mut [0; 512]).expect("a request");
    assert!(read > 0);
    let answer = [b"HTTP/1.0 200 OK\r\n\r\n", &*list].concat();
    asked.write_all(&answer).expect("the server takes the list");
    drop(asked);
    server.wait_until(|| ask(&alice).is_ok(), "the list is in use");
    let error = ask(&bob).expect_err("the certificate is revoked");
    assert!(error.to_string().contains("CertificateRevoked"), "{error}");
}

#[test]
fn clients_need_certificates_for_their_addresses_if_asked_for() {
    let scene = Scene::new();
    let lines = scene.lines() + "ssl.clientHostnameVerification=true\n";
    let server = TestServer::new("tls-addresses", &lines);
    for (host, expected) in [("127.0.0.1", 1), ("127.0.0.2", 0)] {
        let own = scene.authority.issue_for_host(host);
        let mut stream = scene.connect_as(&own, server.address);
        stream.write_all(b"srvr").expect("the server takes it");
        let mut answer = String::new();
        let _ = stream.read_to_string(&mut answer);
        assert_eq!(
            answer.matches("Mode: standalone").count(),
            expected,
            "{host}"
        );
    }
}
