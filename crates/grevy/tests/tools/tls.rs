//! Tests commands that connect with TLS.

use crate::test_server::{TestServer, directory, exit_code, finish};
use grevy_tls::testing::{Authority, pem};
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A server whose port takes both plain connections and TLS, and files for clients.
struct Secure {
    server: TestServer,
    /// The server's authority.
    ca: PathBuf,
    /// A client's certificate and key.
    cert: PathBuf,
}

fn write(directory: &Path, name: &str, text: &str) -> PathBuf {
    let path = directory.join(name);
    fs::write(&path, text).expect("a file for the test");
    path
}

impl Secure {
    fn new(name: &str) -> Self {
        let directory = directory(name);
        let authority = Authority::new("authority");
        let server = authority.issue_for_host("localhost");
        let key = write(&directory, "server.pem", &server.pem());
        let ca = write(&directory, "ca.pem", &pem(&authority.certificate()));
        let client = authority.issue_for_host("client").pem();
        let cert = write(&directory, "client.pem", &client);
        let lines = format!(
            "client.portUnification=true\nssl.keyStore.location={}\nssl.trustStore.location={}\n",
            key.display(),
            ca.display()
        );
        let mut server = TestServer::start(directory, &lines);
        server.address = server.address.replace("127.0.0.1", "localhost");
        Self { server, ca, cert }
    }

    /// Runs a command with variables for TLS.
    fn run(&self, arguments: &[&str], variables: &[(&str, &Path)]) -> (i32, String, String) {
        let mut command = self.server.command(arguments);
        command.envs(variables.iter().copied());
        finish(command)
    }
}

#[test]
fn a_lock_is_held_through_restarts_although_the_file_with_authorities_hangs() {
    let mut secure = Secure::new("tls-hanging-file");
    let (server, ca) = (&mut secure.server, secure.ca.with_extension("own"));
    fs::copy(&secure.ca, &ca).expect("a file for the test");
    let mut lock = server.command(&[
        "lock",
        "/l",
        "--timeout=30000",
        "--",
        "sh",
        "-c",
        "echo; exec cat",
    ]);
    lock.env("GREVY_CA", &ca).env("GREVY_CERT", &secure.cert);
    lock.stdin(Stdio::piped()).stdout(Stdio::piped());
    lock.stderr(Stdio::null());
    let mut child = lock.spawn().expect("the command can be run");
    let mut stdout = child.stdout.take().expect("it is piped");
    stdout.read_exact(&mut [0]).expect("the command runs");
    // A pipe without a writer cannot be opened, like a file on a mount that hangs.
    fs::remove_file(&ca).expect("it is there");
    let made = Command::new("mkfifo").arg(&ca).status();
    assert!(made.expect("mkfifo can be run").success());
    // Files are read when two connections in a row have found the same change.
    for _ in 0..2 {
        server.kill();
        server.restart();
        crate::recipes::wait_for(server, "cons", "sid=");
    }
    drop(child.stdin.take());
    assert_eq!(exit_code(&mut child), Some(0));
}

#[test]
fn commands_connect_with_tls() {
    let secure = Secure::new("tls-commands");
    let (ca, cert) = (&*secure.ca, &*secure.cert);
    let options = [
        "--ca",
        &ca.to_string_lossy(),
        "--cert",
        &cert.to_string_lossy(),
    ];
    let create = [&["create", "/a", "x", "--acl", "auth::cdrwa"], &options[..]].concat();
    secure.server.ok(&create);
    // Only the owner of the certificate may read the znode.
    assert_eq!(secure.server.run(&["get", "/a"]).0, 5);
    let variables = [("GREVY_CA", ca), ("GREVY_CERT", cert)];
    let (code, table, err) = secure.run(&["status"], &variables);
    assert!(code == 0 && table.contains("standalone"), "{table}{err}");
    let server = &secure.server.address;
    for arguments in [
        &["get", "/a"][..],
        &[
            "lock",
            "/lock",
            "--",
            env!("CARGO_BIN_EXE_grevy"),
            "get",
            "/a",
        ],
        &["zkcli", "-server", server, "get", "/a"],
    ] {
        let (code, out, err) = secure.run(arguments, &variables);
        let last = out.lines().last();
        assert_eq!((code, last), (0, Some("x")), "{arguments:?}: {err}");
    }
}

#[test]
fn failures_of_tls_name_the_step_that_helps() {
    let secure = Secure::new("tls-failures");
    let plain = TestServer::new("tls-plain");
    let (ca, cert) = (&*secure.ca, &*secure.cert);
    let foreign = pem(&Authority::new("foreign").certificate());
    let foreign = write(&secure.server.directory, "foreign.pem", &foreign);
    let address = secure.server.address.replace("localhost", "127.0.0.1");
    for (server, variables, expected) in [
        (
            &secure.server.address,
            &[("GREVY_CA", ca)][..],
            "the server asks for a certificate",
        ),
        (
            &secure.server.address,
            &[("GREVY_CA", &foreign), ("GREVY_CERT", cert)],
            "let this client trust that authority",
        ),
        (
            &address,
            &[("GREVY_CA", ca), ("GREVY_CERT", cert)],
            "connect to a name in that certificate",
        ),
        (
            &plain.address,
            &[("GREVY_CA", ca)],
            "turn TLS off in this client",
        ),
    ] {
        let arguments = ["get", "/", "--server", server, "--timeout", "2000"];
        let (code, _, err) = secure.run(&arguments, variables);
        assert!(code == 6 && err.contains(expected), "{err}");
        assert!(err.contains("see --tls, --ca and --cert)"), "{err}");
        let (code, table, _) = secure.run(&["status", "--server", server], variables);
        assert!(code == 6 && table.contains(expected), "{table}");
    }
    let missing = secure.run(&["get", "/"], &[("GREVY_CA", Path::new("/no/such/file"))]);
    assert!(
        missing.0 == 2 && missing.2.contains("/no/such/file"),
        "{missing:?}"
    );
}
