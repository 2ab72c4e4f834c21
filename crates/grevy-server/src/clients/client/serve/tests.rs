//! Tests that a client which sends is not taken for one that stands still.

use super::*;
use crate::config::{self, Arguments, OnDisk};
use crate::server::Server;
use std::io::Write as _;
use std::path::PathBuf;
use std::{fs, net, thread};
use tokio::runtime::{Builder, Runtime};

/// The length field of a handshake, which is no whole frame yet.
const PART: [u8; 4] = 44_i32.to_be_bytes();

/// A server that is started, but not run. No timer looks at its clients, therefore.
struct Quiet {
    server: Server,
    runtime: Runtime,
    directory: PathBuf,
}

impl Quiet {
    fn new(name: &str) -> Self {
        let directory = std::env::temp_dir().join(format!("grevy-{name}-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let file = directory.join("zoo.cfg");
        let lines = "clientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false";
        let data = directory.join("data");
        fs::write(&file, format!("dataDir={}\n{lines}\n", data.display())).unwrap();
        let arguments = Arguments::parse([file.display().to_string()]);
        Self {
            server: Server::start(config::load(&arguments, &OnDisk).unwrap()).unwrap(),
            runtime: Builder::new_current_thread().enable_all().build().unwrap(),
            directory,
        }
    }

    /// Returns the task of a new connection, and the client's socket.
    fn connect(&self) -> (Serve, net::TcpStream) {
        let shared = &self.server.parts().serving;
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (stream, peer) = listener.accept().unwrap();
        stream.set_nonblocking(true).unwrap();
        let accepted = Accepted {
            stream,
            peer,
            ids: shared.clients.arrive(peer.ip()),
            protocol: Protocol::Plain,
            is_linearizable: false,
        };
        let _inside = self.runtime.enter();
        (Serve::new(shared.clone(), 0, accepted).unwrap(), socket)
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

#[test]
fn bytes_between_the_socket_and_their_handling_count_as_waiting() {
    let quiet = Quiet::new("receiving");
    let (serve, mut socket) = quiet.connect();
    let (client, runtime) = (serve.client.clone(), &quiet.runtime);
    assert!(!client.has_unreceived());
    client.received.store(0, Ordering::Relaxed);
    socket.write_all(&PART).unwrap();
    let waits = thread::scope(|scope| {
        // The task empties the socket, and then waits for the tree.
        let _tree = client.shared.tree.write();
        let task = scope.spawn(|| runtime.block_on(serve));
        while client.received.load(Ordering::Relaxed) == 0 && !task.is_finished() {
            thread::yield_now();
        }
        let waits = client.has_unreceived();
        client.abort();
        waits
    });
    assert!(waits);
}

#[test]
fn a_few_bytes_for_a_large_buffer_count_as_progress() {
    let quiet = Quiet::new("progress");
    let (mut serve, _socket) = quiet.connect();
    let client = serve.client.clone();
    let (backlog, clock) = (&client.shared.backlog, &client.shared.clock);
    // Long requests leave a large buffer. This one makes memory short, too.
    serve.unhandled = Some(Box::new(Vec::with_capacity(65 << 20)));
    serve.account();
    client.wire().held.progress(Time(0));
    let now = clock.time();
    let stands_still = || {
        let later = now + Duration::from_secs(1);
        client.wire().held.is_too_much(backlog, later, || false)
    };
    assert!(stands_still());
    serve.take(&PART, now).unwrap();
    assert!(!stands_still());
}
