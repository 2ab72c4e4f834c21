//! A separate server for each test.

use crate::stuck_disk::{Gate, Gated};
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::parts::Parts;
use grevy_server::server::Server;
use grevy_storage::Disk;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Time limit for events that must come.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// Settings under which short sessions end on time, and do not wait for a slow disk.
pub const SHORT_TICKS: &str = "tickTime=50\nmaxSessionTimeout=60000\nforceSync=no\n";
/// Settings for [`TestServer::neighbours`], which opens hundreds of sessions on a machine with many processors.
/// None of them expires meanwhile.
pub const NEIGHBOURS: &str =
    "maxClientCnxns=0\nminSessionTimeout=600000\nmaxSessionTimeout=600000\n";

/// Lets the system choose a client port.
const CLIENT_PORT: &str = "clientPort=0\nclientPortAddress=127.0.0.1\n";

/// A running server.
pub struct TestServer {
    pub parts: Arc<Parts>,
    /// The client port; the port for TLS alone if there is no other.
    pub address: SocketAddr,
    /// The port for TLS alone.
    pub secure: Option<SocketAddr>,
    /// The port where all reads are linearizable.
    pub linearizable: Option<SocketAddr>,
    pub admin: Option<SocketAddr>,
    /// The port for Prometheus.
    pub metrics: Option<SocketAddr>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl TestServer {
    /// Starts a server in a new directory, with more lines for its configuration.
    pub fn new(name: &str, lines: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("server-{name}"));
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(&directory).expect("a directory for the test");
        Self::configured(&directory, &format!("{CLIENT_PORT}{lines}"))
    }

    /// Starts a server in a new directory, on a disk behind the returned gate.
    pub fn gated(name: &str, lines: &str) -> (Self, Arc<Gate>) {
        drop(Self::new(name, lines));
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("server-{name}/zoo.cfg"));
        let gate = Arc::new(Gate::default());
        (Self::start_on(&file, Arc::new(Gated(gate.clone()))), gate)
    }

    /// Starts a server in a new directory, with more lines and with `-D` arguments.
    pub fn with_arguments(name: &str, lines: &str, arguments: &[&str]) -> Self {
        Self::without_client_port(name, &format!("{CLIENT_PORT}{lines}"), arguments)
    }

    /// Starts a server without a client port, unless the lines have one, and with `-D` arguments.
    pub fn without_client_port(name: &str, lines: &str, arguments: &[&str]) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("server-{name}"));
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(&directory).expect("a directory for the test");
        Self::start_with(&configuration(&directory, lines), arguments)
    }

    /// Starts server 1 of an ensemble, with more lines for its configuration.
    pub fn member(name: &str, lines: &str) -> Self {
        Self::unnamed(name, &format!("{CLIENT_PORT}{lines}"))
    }

    /// Starts server 1 of an ensemble without a client port, unless the lines have one.
    pub fn unnamed(name: &str, lines: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("member-{name}"));
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(directory.join("data")).expect("a directory for the test");
        fs::write(directory.join("data/myid"), "1\n").expect("a file for the test");
        Self::configured(&directory, lines)
    }

    fn configured(directory: &Path, lines: &str) -> Self {
        Self::start(&configuration(directory, lines))
    }

    /// Starts a server with an existing configuration file.
    pub fn start(file: &Path) -> Self {
        Self::start_with(file, &[])
    }

    /// Starts a server with an existing configuration file and this disk.
    pub fn start_on(file: &Path, disk: Arc<dyn Disk>) -> Self {
        let arguments = Arguments::parse([file.display().to_string()]);
        let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
        Self::run(Server::start_on(loaded, disk).expect("the server starts"))
    }

    fn start_with(file: &Path, arguments: &[&str]) -> Self {
        Self::run(Self::recover(file, arguments))
    }

    /// Returns a server that has its data, and does not [run](Self::run) yet.
    pub fn recover(file: &Path, arguments: &[&str]) -> Server {
        let file = file.display().to_string();
        let arguments = Arguments::parse([&*file].iter().chain(arguments).copied());
        let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
        Server::start(loaded).expect("the server starts")
    }

    /// Lets a server serve.
    pub fn run(server: Server) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self {
            parts: server.parts().clone(),
            address: server
                .address()
                .or(server.secure_address())
                .expect("it has a port for clients"),
            secure: server.secure_address(),
            linearizable: server.linearizable_address(),
            admin: server.admin_address(),
            metrics: server.metrics_address(),
            stop: Some(stop),
            thread: Some(std::thread::spawn(move || run(server, stopped))),
        }
    }

    /// Waits until no connection is left.
    pub fn wait_for_the_last_connection_to_end(&self) {
        self.wait_until(
            || self.parts.serving.clients.is_empty(),
            "all connections end",
        );
    }

    /// Returns so many connections that the same worker serves. `connect` opens a session, and tells its local address.
    pub fn neighbours<C>(&self, count: usize, connect: impl FnMut() -> (SocketAddr, C)) -> Vec<C> {
        let is_at_first = |(address, _): &(SocketAddr, C)| {
            let all = self.parts.serving.clients.all();
            all.iter()
                .any(|it| it.peer() == *address && it.worker() == 0)
        };
        let found = std::iter::repeat_with(connect).filter(is_at_first);
        found.take(count).map(|(_, client)| client).collect()
    }

    /// Waits for a change that causes no event, such as the end of a connection whose client does
    /// not read.
    pub fn wait_until(&self, done: impl Fn() -> bool, what: &str) {
        let end = Instant::now() + PATIENCE;
        while !done() {
            assert!(Instant::now() < end, "{what}: not within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Sends bytes, and reads until the server has closed and forgotten the connection.
    pub fn word(&self, bytes: &[u8]) -> String {
        let before = self.parts.serving.clients.len();
        let answer = exchange(self.address, bytes);
        let is_gone = || self.parts.serving.clients.len() <= before;
        self.wait_until(is_gone, "the connection is forgotten");
        answer
    }

    /// Asks the admin server; returns the status, the headers and the body.
    pub fn http(&self, request: &str, headers: &str, body: &str) -> (u16, String, String) {
        let admin = self.admin.expect("there is an admin server");
        let len = body.len();
        let answer = exchange(
            admin,
            format!(
                "{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {len}\r\n\
                 {headers}\r\n{body}"
            )
            .as_bytes(),
        );
        let (head, body) = answer.split_once("\r\n\r\n").expect("a whole answer");
        let status = head
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok());
        (status.expect("a status"), head.to_owned(), body.to_owned())
    }

    /// Runs a command of the admin server, and returns its answer.
    pub fn command(&self, name: &str) -> serde_json::Value {
        let (_, _, body) = self.http(&format!("GET /commands/{name}"), "", "");
        serde_json::from_str(&body).expect("the answer is JSON")
    }
}

fn run(server: Server, stopped: oneshot::Receiver<()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let durable = runtime.block_on(server.run(async { drop(stopped.await) }));
    assert!(durable.is_ok());
}

impl Drop for TestServer {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let ended = thread.join();
            assert!(std::thread::panicking() || ended.is_ok());
        }
    }
}

/// Writes a configuration file into a directory.
fn configuration(directory: &Path, lines: &str) -> PathBuf {
    let file = directory.join("zoo.cfg");
    let text = format!(
        "dataDir={}\ntickTime=2000\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=0\n{lines}",
        directory.join("data").display()
    );
    fs::write(&file, text).expect("a file for the test");
    file
}

/// Sends bytes and reads until the other side ends the connection.
pub fn exchange(address: SocketAddr, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).expect("the port is open");
    stream
        .set_read_timeout(Some(PATIENCE))
        .expect("a time limit");
    stream.write_all(bytes).expect("the request is taken");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("the answer ends");
    String::from_utf8_lossy(&answer).into_owned()
}
