//! Tests with a disk that hangs while the server stops, and with one that was full.

use crate::client::{Client, connect_frame, wait_for_end};
use crate::test_server::{PATIENCE, TestServer};
use grevy_node::CloseReason;
use grevy_proto::ErrorCode;
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::server::{Server, StartError};
use grevy_server::storage::deleted;
use grevy_server::storage::log_queue::LogItem;
use grevy_server::storage::shared::Shared;
use grevy_storage::disk::{DirWatch, Lock, OpenMode};
use grevy_storage::{Disk, DiskError, DiskOp, File, RealDisk};
use std::fs;
use std::io;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Whether a disk is too full to write to a file.
type IsFull = Box<dyn Fn(&Path) -> bool + Send>;

/// Whether a sync of a file or directory is held up.
type IsShut = fn(&Path) -> bool;

/// Lets syncs through, or holds them up.
#[derive(Default)]
pub struct Gate {
    is_full: Mutex<Option<IsFull>>,
    is_shut: Mutex<Option<IsShut>>,
    opened: Condvar,
    has_held: AtomicBool,
    omits_syncs: AtomicBool,
    snapshot_delay: Mutex<Duration>,
}

impl Gate {
    /// Holds up all syncs, or lets them through.
    pub fn set(&self, is_shut: bool) {
        *self.is_shut.lock().expect("nobody panics") = is_shut.then_some(|_| true);
        self.opened.notify_all();
    }

    /// Holds up the syncs of transaction logs, and no others.
    pub fn shut_for_logs(&self) {
        let is_log = |path: &Path| path.file_stem().is_some_and(|stem| stem == "log");
        *self.is_shut.lock().expect("nobody panics") = Some(is_log);
    }

    /// Holds up the syncs of snapshots, and no others.
    pub fn shut_for_snapshots(&self) {
        *self.is_shut.lock().expect("nobody panics") = Some(is_unfinished_snapshot);
    }

    /// Lets each write to a snapshot take this much longer.
    pub fn slow_down_snapshots(&self, delay: Duration) {
        *self.snapshot_delay.lock().expect("nobody panics") = delay;
    }

    /// Keeps syncs from the real disk, which can take seconds for one while other programs write.
    pub fn omit_syncs(&self) {
        self.omits_syncs.store(true, Ordering::Relaxed);
    }

    /// Whether a sync has been held up.
    pub fn has_held(&self) -> bool {
        self.has_held.load(Ordering::Relaxed)
    }

    /// Lets writes to some files find the disk full.
    pub fn fill(&self, is_full: impl Fn(&Path) -> bool + Send + 'static) {
        *self.is_full.lock().expect("nobody panics") = Some(Box::new(is_full));
    }

    fn check_room(&self, path: &Path) -> Result<(), DiskError> {
        let is_full = self.is_full.lock().expect("nobody panics");
        let cause = io::ErrorKind::StorageFull.into();
        match is_full.as_ref().is_some_and(|is_full| is_full(path)) {
            true => Err(DiskError::new(DiskOp::Write, path, cause)),
            false => Ok(()),
        }
    }

    /// Does the `sync` of this path once the gate is open.
    fn pass(
        &self,
        path: &Path,
        sync: impl FnOnce() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let mut is_shut = self.is_shut.lock().expect("nobody panics");
        while is_shut.is_some_and(|is_shut| is_shut(path)) {
            self.has_held.store(true, Ordering::Relaxed);
            is_shut = self.opened.wait(is_shut).expect("nobody panics");
        }
        drop(is_shut);
        match self.omits_syncs.load(Ordering::Relaxed) {
            true => Ok(()),
            false => sync(),
        }
    }
}

fn is_unfinished_snapshot(path: &Path) -> bool {
    path.to_string_lossy().contains("grevy.snapshot.")
}

/// The real disk behind a gate.
pub struct Gated(pub Arc<Gate>);

struct GatedFile(Box<dyn File>, Arc<Gate>, PathBuf);

impl Disk for Gated {
    fn list(&self, dir: &Path) -> Result<Vec<String>, DiskError> {
        RealDisk.list(dir)
    }

    fn create_dir(&self, dir: &Path) -> Result<(), DiskError> {
        RealDisk.create_dir(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> Result<Box<dyn File>, DiskError> {
        let file = RealDisk.open(path, mode)?;
        Ok(Box::new(GatedFile(file, self.0.clone(), path.into())))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> Result<(), DiskError> {
        RealDisk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), DiskError> {
        self.0.pass(dir, || RealDisk.sync_dir(dir))
    }

    fn lock(&self, dir: &Path) -> Result<Lock, DiskError> {
        self.0.check_room(dir)?;
        RealDisk.lock(dir)
    }

    fn watch_dir(&self, dir: &Path) -> Result<DirWatch, DiskError> {
        RealDisk.watch_dir(dir)
    }
}

impl File for GatedFile {
    fn len(&self) -> Result<u64, DiskError> {
        self.0.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), DiskError> {
        self.1.check_room(&self.2)?;
        if is_unfinished_snapshot(&self.2) {
            let delay = *self.1.snapshot_delay.lock().expect("nobody panics");
            sleep(delay);
        }
        self.0.write_at(data, offset)
    }

    fn set_len(&self, len: u64) -> Result<(), DiskError> {
        self.0.set_len(len)
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.1.pass(&self.2, || self.0.sync())
    }
}

fn start(file: &Path, disk: impl Disk + 'static) -> Result<Server, StartError> {
    let arguments = Arguments::parse([file.display().to_string()]);
    let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
    Server::start_on(loaded, Arc::new(disk))
}

/// Starts a server on the files of one that is about to let go of them.
fn start_again(file: &Path) -> Server {
    start_again_on(file, || RealDisk)
}

fn start_again_on<D: Disk + 'static>(file: &Path, disk: impl Fn() -> D) -> Server {
    let end = Instant::now() + PATIENCE;
    loop {
        match start(file, disk()) {
            Ok(server) => return server,
            Err(error) => assert!(Instant::now() < end, "{error}"),
        }
        sleep(Duration::from_millis(10));
    }
}

/// A server in its own thread, with the means to stop it.
struct Running {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    /// Whether everything is durable.
    thread: JoinHandle<bool>,
}

impl Running {
    fn new(server: Server) -> Self {
        let address = server.address().expect("it has a client port");
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime");
            let durable = runtime.block_on(server.run(async { drop(stopped.await) }));
            durable.expect("it runs")
        });
        Self {
            address,
            stop,
            thread,
        }
    }

    /// Stops the server. Returns whether everything is durable.
    fn end(self) -> bool {
        drop(self.stop);
        self.thread.join().expect("it ends in order")
    }
}

/// Writes the configuration of a server to a new directory of this name. Returns its file.
fn configure(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).expect("a directory for the test");
    let file = directory.join("zoo.cfg");
    let text = format!(
        "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=500\n\
         admin.enableServer=false\n",
        directory.join("data").display()
    );
    fs::write(&file, text).expect("a file for the test");
    file
}

/// Runs a server on a disk behind a gate.
fn run_gated(file: &Path) -> (Running, Arc<Gate>, Arc<Shared>) {
    let gate = Arc::new(Gate::default());
    let server = start(file, Gated(gate.clone())).expect("the server starts");
    let storage = server.parts().storage.clone();
    (Running::new(server), gate, storage)
}

/// Sends a write that the disk refuses, and waits until the server ends the connection.
fn write_in_vain(mut client: Client, path: &str) {
    let write = Client::set_frame(path, b"y");
    client.stream.write_all(&write).expect("it is sent");
    client.wait_for_end();
}

/// Checks that a server starts on the files, has these znodes, and stops in order.
fn check_next_start(file: &Path, paths: &[&str]) {
    let running = Running::new(start_again(file));
    let mut client = Client::connect(running.address);
    for path in paths {
        assert_eq!(client.get(path), ErrorCode::Ok, "{path}");
    }
    assert!(running.end());
}

#[test]
fn server_stops_even_if_the_disk_hangs() {
    let file = configure("server-stuck-disk");
    let gate = Arc::new(Gate::default());
    let server = start(&file, Gated(gate.clone())).expect("the server starts");
    let running = Running::new(server);
    let mut client = Client::connect(running.address);
    client.create("/acknowledged", b"x", 0);
    gate.set(true);
    let write = Client::set_frame("/acknowledged", b"y");
    client
        .stream
        .write_all(&write)
        .expect("the server takes it");
    assert!(!running.end(), "what was written is not durable");
    client.wait_for_end();
    // The process would end here. In this test, the pending writes must end first.
    gate.set(false);
    check_next_start(&file, &["/acknowledged"]);
}

#[test]
fn deleted_data_is_written_as_soon_as_it_has_room() {
    let file = configure("server-full-and-deleted");
    let (running, gate, storage) = run_gated(&file);
    let mut client = Client::connect(running.address);
    client.create("/acknowledged", b"x", 0);
    let is_snapshot = |name: &str| name.starts_with("grevy.snapshot.");
    gate.fill(move |path| {
        let name = path.file_name().and_then(|name| name.to_str());
        name.is_some_and(is_snapshot)
    });
    let data = file.with_file_name("data").join("version-2");
    let names = || {
        let files = fs::read_dir(&data).expect("its files");
        files.map(|file| {
            file.expect("a file")
                .file_name()
                .into_string()
                .expect("a name")
        })
    };
    for name in names().filter(|name| name.starts_with("log.")) {
        fs::remove_file(data.join(name)).expect("it is there");
    }
    assert!(!running.end(), "the data is in memory only");
    assert!(!deleted::save(&storage), "there is no room yet");
    assert!(!names().any(|name| is_snapshot(&name)), "it leaves no file");
    gate.fill(|_| false);
    assert!(deleted::save(&storage));
    drop(storage);
    check_next_start(&file, &["/acknowledged"]);
}

#[test]
fn an_older_log_that_is_deleted_after_a_failure_is_written_anew() {
    let file = configure("server-failed-and-deleted");
    let (running, gate, storage) = run_gated(&file);
    let mut client = Client::connect(running.address);
    client.create("/older", b"x", 0);
    storage.log.push(LogItem::Roll);
    client.create("/newer", b"x", 0);
    gate.fill(|_| true);
    write_in_vain(client, "/newer");
    fs::remove_file(file.with_file_name("data/version-2/log.1")).expect("it is there");
    gate.fill(|_| false);
    running.end();
    drop(storage);
    check_next_start(&file, &["/older", "/newer"]);
}

#[test]
fn a_directory_that_is_deleted_after_a_failure_is_written_anew_before_the_restart() {
    let file = configure("server-failed-without-directory");
    let (running, gate, storage) = run_gated(&file);
    let mut client = Client::connect(running.address);
    client.create("/acknowledged", b"x", 0);
    gate.fill(|_| true);
    write_in_vain(client, "/acknowledged");
    let data = file.with_file_name("data/version-2");
    fs::remove_dir_all(&data).expect("it is there");
    // The disk stays full until the server has begun to restore the directory.
    let (dir, has_tried) = (data.clone(), AtomicBool::new(false));
    gate.fill(move |path| path == dir && !has_tried.swap(true, Ordering::Relaxed));
    assert!(has_returned(&storage));
    assert!(data.exists());
    running.end();
    drop(storage);
    check_next_start(&file, &["/acknowledged"]);
}

#[test]
fn a_server_starts_again_although_its_directory_of_logs_was_emptied_after_a_failure() {
    let file = configure("server-failed-without-logs");
    let logs = file.with_file_name("logs");
    let text = fs::read_to_string(&file).expect("its configuration");
    let text = format!("{text}dataLogDir={}\n", logs.display());
    fs::write(&file, text).expect("a file for the test");
    let (running, gate, storage) = run_gated(&file);
    let mut client = Client::connect(running.address);
    client.create("/acknowledged", b"x", 0);
    storage.log.push(LogItem::Roll);
    let end = Instant::now() + PATIENCE;
    while storage.needed.lock().has_open_log() {
        assert!(Instant::now() < end, "the log is not completed");
        std::thread::yield_now();
    }
    gate.fill(|_| true);
    write_in_vain(client, "/acknowledged");
    for file in fs::read_dir(logs.join("version-2")).expect("its files") {
        // The server may delete its prepared log meanwhile.
        let _ = fs::remove_file(file.expect("a file").path());
    }
    gate.fill(|_| false);
    running.end();
    drop(storage);
    check_next_start(&file, &["/acknowledged"]);
}

#[test]
fn a_log_that_is_deleted_after_the_first_write_of_a_run_has_failed_is_written_anew() {
    let file = configure("server-failed-at-once");
    let running = Running::new(start(&file, RealDisk).expect("the server starts"));
    let mut client = Client::connect(running.address);
    client.create("/acknowledged", b"x", 0);
    assert!(running.end());
    let gate = Arc::new(Gate::default());
    let server = start_again_on(&file, || Gated(gate.clone()));
    let storage = server.parts().storage.clone();
    gate.fill(|_| true);
    let running = Running::new(server);
    let mut stream = TcpStream::connect(running.address).expect("the port is open");
    stream
        .write_all(&connect_frame(PATIENCE))
        .expect("it is sent");
    wait_for_end(stream);
    fs::remove_file(file.with_file_name("data/version-2/log.1")).expect("it is there");
    gate.fill(|_| false);
    running.end();
    drop(storage);
    check_next_start(&file, &["/acknowledged"]);
}

#[test]
fn files_that_are_deleted_right_before_a_reload_are_written_anew() {
    let deletions: [&[&str]; 4] = [
        &["log."],
        &["log.", "grevy.durable"],
        &["snapshot."],
        &["log.", "snapshot.", "grevy.durable"],
    ];
    for prefixes in deletions {
        let file = configure("server-reload-of-deleted");
        let server = start(&file, RealDisk).expect("the server starts");
        let storage = server.parts().storage.clone();
        let running = Running::new(server);
        Client::connect(running.address).create("/acknowledged", b"x", 0);
        let data = fs::read_dir(file.with_file_name("data/version-2")).expect("its files");
        for file in data.map(|file| file.expect("a file")) {
            let name = file.file_name().into_string().expect("a name");
            if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
                fs::remove_file(file.path()).expect("it is there");
            }
        }
        let to = storage.tree.read().last_zxid();
        storage.log.push(LogItem::Truncate { to, rebuild: true });
        running.end();
        drop(storage);
        let running = Running::new(start_again(&file));
        let found = Client::connect(running.address).get("/acknowledged");
        assert_eq!(found, ErrorCode::Ok, "{prefixes:?}");
        assert!(running.end());
    }
}

/// Makes three copies of replaced data. Returns their logs: those of the newest, the oldest and the middle one.
fn set_three_aside(file: &Path) -> [PathBuf; 3] {
    [("1", "since.7"), ("2", "since.5"), ("3", "since.6")].map(|(copy, since)| {
        let copy = file.with_file_name("data/set-aside").join(copy);
        let log = copy.join("version-2/log.1");
        fs::create_dir_all(copy.join("version-2")).expect("a folder for a copy");
        fs::write(&log, "a log").expect("a file in the copy");
        fs::write(copy.join(since), "").expect("the time of the copy");
        log
    })
}

#[test]
fn a_log_that_has_failed_for_good_deletes_no_copies_in_vain() {
    let file = configure("server-failed-beside-copies");
    let logs = set_three_aside(&file);
    let gate = Arc::new(Gate::default());
    let server = start(&file, Gated(gate.clone())).expect("the server starts");
    let running = Running::new(server);
    let client = Client::connect(running.address);
    gate.fill(|path| path.ends_with("grevy.durable"));
    write_in_vain(client, "/");
    assert_eq!(logs.map(|log| log.exists()), [true; 3]);
    running.end();
}

#[test]
fn copies_of_replaced_data_make_room_on_a_full_disk() {
    let file = configure("server-full-of-copies");
    let logs = set_three_aside(&file);
    let gate = Arc::new(Gate::default());
    let server = start(&file, Gated(gate.clone())).expect("the server starts");
    let running = Running::new(server);
    let mut client = Client::connect(running.address);
    let ballast = logs[2].clone();
    gate.fill(move |_| ballast.exists());
    client.create("/acknowledged", b"x", 0);
    assert_eq!(client.get("/acknowledged"), ErrorCode::Ok);
    let left = logs.map(|log| log.exists());
    assert_eq!(left, [true, false, false], "the oldest copies go first");
    assert!(running.end());
}

#[test]
fn a_disk_that_takes_writes_again_is_noticed() {
    let server = TestServer::new("full-disk", "");
    server.parts.storage.filled("the disk was full".to_owned());
    assert!(has_returned(&server.parts.storage));
}

/// Waits until a server whose storage has failed could start again. Returns whether that came in time.
fn has_returned(storage: &Arc<Shared>) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let returned =
        runtime.block_on(async { tokio::time::timeout(PATIENCE, storage.returned()).await });
    returned.is_ok()
}

/// Such a client sends its next request at once, and would lose it with the connection.
#[test]
fn a_client_is_not_idle_right_after_a_late_answer() {
    let gate = Arc::new(Gate::default());
    let file = configure("server-late-answer");
    let server = TestServer::start_on(&file, Arc::new(Gated(gate.clone())));
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let serving = &server.parts.serving;
    let connection = serving.clients.all().remove(0);
    gate.set(true);
    let write = Client::set_frame("/a", b"x");
    client.stream.write_all(&write).expect("it is taken");
    let waits = || connection.wire().conn.outstanding() == 1;
    server.wait_until(waits, "the write waits for the disk");
    let received = serving.clock.time();
    server.wait_until(|| serving.clock.time() > received, "the clock goes on");
    gate.set(false);
    client.receive();
    let quiet = Duration::from_secs(1);
    let close = |now| connection.close_if_idle(now, quiet, CloseReason::NotServing, |_| true);
    assert_eq!(close(received + quiet), None);
    assert!(close(serving.clock.time() + quiet).is_some());
}
