//! Runs a separate server for each test, and the `grevy` command.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Time after which a test fails.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Makes an empty directory for a test.
pub fn directory(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("tools-{name}"));
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).expect("a directory for the test");
    directory
}

/// A running server and its directory.
pub struct TestServer {
    pub directory: PathBuf,
    pub address: String,
    child: Child,
}

impl TestServer {
    /// Starts a server on an empty directory.
    pub fn new(name: &str) -> Self {
        Self::start(directory(name), "")
    }

    /// Starts a server on the data in a directory, with more lines in its configuration.
    pub fn start(directory: PathBuf, lines: &str) -> Self {
        let log = log_file(&directory);
        Self::logging_to(directory, lines, Stdio::null(), log.into())
    }

    /// Like [`start`](Self::start), with other files for its output.
    pub fn logging_to(directory: PathBuf, lines: &str, stdout: Stdio, stderr: Stdio) -> Self {
        let file = directory.join("zoo.cfg");
        let text = format!(
            "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=200\n\
             maxSessionTimeout=60000\nadmin.enableServer=false\nextendedTypesEnabled=true\n4lw.commands.whitelist=*\n{lines}",
            directory.join("data").display()
        );
        fs::write(&file, text).expect("a file for the test");
        let mut server = Self {
            address: String::new(),
            child: spawn(&directory, stdout, stderr),
            directory,
        };
        server.address = format!("127.0.0.1:{}", server.wait_for_port());
        server
    }

    fn wait_for_port(&mut self) -> String {
        let file = self.data().join("client.port");
        let end = Instant::now() + PATIENCE;
        loop {
            match fs::read_to_string(&file) {
                Ok(port) if port.trim_end().parse::<u16>().is_ok() => {
                    return port.trim_end().to_owned();
                }
                Err(error) if error.kind() != ErrorKind::NotFound => panic!("{error}"),
                _ => {}
            }
            let ended = self.child.try_wait().expect("a child's state");
            assert_eq!(ended, None, "the server ended");
            assert!(Instant::now() < end, "no port within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Waits until the server's log has this text.
    pub fn await_log(&self, text: &str) {
        let end = Instant::now() + PATIENCE;
        let log = self.directory.join("server.log");
        while !fs::read_to_string(&log).is_ok_and(|log| log.contains(text)) {
            assert!(Instant::now() < end, "no {text:?} in {}", log.display());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Returns the data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Sends the named signal to the server.
    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Stops the server with SIGTERM, and keeps its files.
    pub fn stop(mut self) -> PathBuf {
        let directory = self.directory.clone();
        // The port is known a moment before the server handles signals, and the first answer comes after that.
        let mut asking = TcpStream::connect(&self.address).expect("the server listens");
        asking.write_all(b"ruok").expect("the server takes it");
        asking.read_exact(&mut [0]).expect("the server answers");
        terminate(&self.child);
        let ended = self.child.wait().expect("the server ends");
        assert!(ended.success(), "{ended}");
        directory
    }

    /// Kills the server.
    pub fn kill(&mut self) {
        self.child.kill().expect("the server can be killed");
        self.child.wait().expect("the server ends");
    }

    /// Starts the server again on the same port, after it was killed.
    pub fn restart(&mut self) {
        let port = self
            .address
            .rsplit(':')
            .next()
            .unwrap_or_default()
            .to_owned();
        let file = self.directory.join("zoo.cfg");
        let text = fs::read_to_string(&file).expect("its configuration");
        let text = text.replace("clientPort=0\n", &format!("clientPort={port}\n"));
        fs::write(&file, text).expect("a file for the test");
        let _ = fs::remove_file(self.data().join("client.port"));
        let log = log_file(&self.directory);
        self.child = spawn(&self.directory, Stdio::null(), log.into());
        assert_eq!(self.wait_for_port(), port);
    }

    /// Returns a `grevy` command that connects to this server.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = grevy(arguments);
        command.env("GREVY_SERVER", &self.address);
        command
    }

    /// Runs a command. Returns its exit code, stdout and stderr.
    pub fn run(&self, arguments: &[&str]) -> (i32, String, String) {
        finish(self.command(arguments))
    }

    /// Runs a command that must succeed. Returns its stdout.
    pub fn ok(&self, arguments: &[&str]) -> String {
        let (code, out, err) = self.run(arguments);
        assert_eq!((code, err.as_str()), (0, ""), "{arguments:?}: {out}");
        out
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        // Fails if the server was stopped already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn log_file(directory: &Path) -> fs::File {
    fs::File::create(directory.join("server.log")).expect("a file for the test")
}

/// Starts a server with the configuration in a directory.
fn spawn(directory: &Path, stdout: Stdio, stderr: Stdio) -> Child {
    Command::new(env!("CARGO_BIN_EXE_grevy"))
        .arg("server")
        .arg(directory.join("zoo.cfg"))
        .stdout(stdout)
        .stderr(stderr)
        .spawn()
        .expect("the server can be run")
}

/// Returns a `grevy` command without the settings in the environment of the test run.
pub fn grevy(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_grevy"));
    command
        .args(arguments)
        .env_remove("GREVY_SERVER")
        .env_remove("GREVY_AUTH")
        .stdin(Stdio::null());
    command
}

/// Runs a command and waits for its end.
pub fn finish(mut command: Command) -> (i32, String, String) {
    texts(command.output().expect("the command can be run"))
}

/// Runs a command with `input` on its standard input.
pub fn finish_with(mut command: Command, input: &str) -> (i32, String, String) {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let mut stdin = child.stdin.take().expect("it is piped");
    stdin.write_all(input.as_bytes()).expect("it reads");
    drop(stdin);
    texts(child.wait_with_output().expect("the command ends"))
}

/// Asks a process to end.
pub fn terminate(child: &Child) {
    signal(child, "TERM");
}

/// Waits for the end of a process. Returns `None` if that takes too long, and kills the process then.
pub fn exit_code(child: &mut Child) -> Option<i32> {
    let end = Instant::now() + PATIENCE;
    while child.try_wait().expect("it is a child").is_none() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(10));
    }
    child.kill().expect("it has ended or can be killed");
    child.wait().expect("it ends").code()
}

/// Sends the named signal.
pub fn signal(child: &Child, name: &str) {
    let id = child.id().to_string();
    let killed = Command::new("kill").args(["-s", name, &id]).status();
    assert!(killed.is_ok_and(|status| status.success()));
}

fn texts(output: Output) -> (i32, String, String) {
    let text = |bytes| String::from_utf8(bytes).expect("the output is text");
    (
        output.status.code().unwrap_or(-1),
        text(output.stdout),
        text(output.stderr),
    )
}
