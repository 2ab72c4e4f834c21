//! Runs a Grevy server in this process.

use grevy_client::{Client, Connector};
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::server::Server;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// The number of the next directory in this process.
static NEXT: AtomicU32 = AtomicU32::new(0);

/// A running server on a free port, with a new directory. Dropping it stops the server and deletes
/// the directory.
///
/// Its ticks are short, so that sessions expire quickly. It does not sync to disk, because its data
/// need not survive a crash of the machine.
///
/// ```
/// use grevy_client::Client;
/// use grevy_testing::TestServer;
///
/// # let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # runtime.block_on(async {
/// let server = TestServer::new("orders");
/// let client = Client::connect(&server.address.to_string()).await?;
/// assert!(client.state().is_connected());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct TestServer {
    /// The address for clients.
    pub address: SocketAddr,
    directory: PathBuf,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl TestServer {
    /// Starts a server. The directory's name contains `name`, in case it is left behind.
    ///
    /// # Panics
    ///
    /// If the server does not start.
    pub fn new(name: &str) -> Self {
        Self::with_settings(name, "")
    }

    /// Starts a server with more lines in its `zoo.cfg`.
    ///
    /// # Panics
    ///
    /// If the server does not start.
    pub fn with_settings(name: &str, lines: &str) -> Self {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let directory = format!("grevy-{name}-{}-{number}", std::process::id());
        let directory = std::env::temp_dir().join(directory);
        // A killed test process with the same pid may have left the directory.
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(&directory).expect("a directory for the test");
        let file = directory.join("zoo.cfg");
        let text = format!(
            "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=100\n\
             minSessionTimeout=200\nmaxSessionTimeout=60000\nadmin.enableServer=false\n\
             4lw.commands.whitelist=isro\n\
             extendedTypesEnabled=true\n{lines}",
            directory.join("data").display()
        );
        fs::write(&file, text).expect("a file for the test");
        let file = file.display().to_string();
        let arguments = Arguments::parse([file, "-Dzookeeper.forceSync=no".to_owned()]);
        let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
        let server = Server::start(loaded).expect("the server starts");
        let (stop, stopped) = oneshot::channel();
        Self {
            address: server.address().expect("it has a client port"),
            directory,
            stop: Some(stop),
            thread: Some(std::thread::spawn(move || serve(server, stopped))),
        }
    }

    /// Returns a connector for this server.
    pub fn connector(&self) -> Connector {
        connector(self.address)
    }

    /// Connects a new client to this server.
    ///
    /// # Panics
    ///
    /// If the server does not accept the session.
    pub async fn client(&self) -> Client {
        self.connector()
            .connect()
            .await
            .expect("the server takes a session")
    }
}

/// Returns a connector for an address. Tests of expiry set a shorter session timeout.
pub(crate) fn connector(address: SocketAddr) -> Connector {
    Connector::new(&address.to_string())
        .expect("an address is a connection string")
        .session_timeout(Duration::from_secs(30))
        .pauses(Duration::from_millis(10), Duration::from_millis(100))
}

fn serve(server: Server, stopped: oneshot::Receiver<()>) {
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
        let ended = self.thread.take().map(JoinHandle::join);
        // Ignore errors: the directory is small.
        let _ = fs::remove_dir_all(&self.directory);
        assert!(std::thread::panicking() || !matches!(ended, Some(Err(_))));
    }
}
