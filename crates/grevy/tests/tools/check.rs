//! Tests `grevy server --check`.

use crate::test_server::{TestServer, directory, finish, grevy};
use grevy_tls::testing::{Authority, pem};
use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Script of a shell that looks like a server of ZooKeeper. Tells that it runs, and waits for the end of its input.
const STAND_IN: &str = "echo; read line";

/// Returns the output of `grevy migrate check` while `java` runs [`STAND_IN`].
fn check_migration(file: &Path, mut java: Command) -> String {
    let mut java = java
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("a shell");
    // `spawn` may return before the system shows the arguments of the process.
    let mut output = java.stdout.take().expect("a pipe");
    output.read_exact(&mut [0]).expect("the shell runs");
    let (_, out, _) = finish(grevy(&["migrate", "check", &file.to_string_lossy()]));
    drop(java.stdin.take());
    java.wait().expect("it ends");
    out
}

/// Checks a configuration. Returns the exit code and the output.
fn check(directory: &Path, arguments: &[&str]) -> (i32, String) {
    let file = directory.join("zoo.cfg");
    let mut command = grevy(&["server", "--check"]);
    command.arg(file).args(arguments);
    let (code, out, err) = finish(command);
    assert_eq!(err, "", "{out}");
    let verdict = match code {
        0 => "The server would start.",
        _ => "The server would not start.",
    };
    assert_eq!(out.lines().last(), Some(verdict), "{out}");
    (code, out)
}

/// Writes a `zoo.cfg`. The port is one that is free now.
fn configure(directory: &Path, lines: &str) {
    let text = format!(
        "dataDir={}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n{lines}",
        directory.join("data").display()
    );
    fs::write(directory.join("zoo.cfg"), text).expect("a file for the test");
}

#[test]
fn a_check_of_a_new_server_changes_nothing() {
    let directory = directory("check-new");
    configure(&directory, "clientPort=0\nsnapCont=5\n");
    let (code, out) = check(&directory, &[]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("did you mean snapCount?"), "{out}");
    assert!(out.contains("the server begins without any"), "{out}");
    assert_eq!(fs::read_dir(&directory).expect("it exists").count(), 1);
    // The option also counts behind the file.
    let file = directory.join("zoo.cfg");
    let (code, after, _) = finish(grevy(&["server", &file.to_string_lossy(), "--check"]));
    assert_eq!((code, after), (0, out));
    assert_eq!(fs::read_dir(&directory).expect("it exists").count(), 1);
}

#[test]
fn a_check_names_the_users_of_sasl() {
    let directory = directory("check-sasl");
    let jaas = directory.join("jaas.conf");
    let accounts = "Server { M required user_bob=\"secret\" user_ann=\"hidden\"; };";
    fs::write(&jaas, accounts).expect("a file for the test");
    let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
    let lines =
        format!("clientPort=0\nauthProvider.1={provider}\nsessionRequireClientSASLAuth=true\n");
    configure(&directory, &lines);
    let login = format!("-Djava.security.auth.login.config={}", jaas.display());
    let (code, out) = check(&directory, &[&login]);
    assert_eq!(code, 0, "{out}");
    let fact = "\nsasl     clients can log in as ann, bob; other clients are refused\n";
    assert!(out.contains(fact), "{out}");
    assert!(!out.contains("secret"), "{out}");
}

#[test]
fn a_check_tells_what_a_server_has_and_whether_one_runs() {
    let server = TestServer::new("check-data");
    server.ok(&["create", "/a"]);
    let (code, out) = check(&server.directory, &[]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("is using the data"), "{out}");
    let directory = server.stop();
    let (code, out) = check(&directory, &[]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("up to zxid 0x"), "{out}");
    // Damage is found and left as it is.
    let logs = fs::read_dir(directory.join("data/version-2")).expect("the data");
    let mut logs = logs.map(|entry| entry.expect("a file").path());
    let log = logs.find(|path| path.to_string_lossy().contains("/log."));
    let log = log.expect("the server has written");
    fs::write(&log, b"not a log").expect("a file for the test");
    let (code, out) = check(&directory, &[]);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains("\nrefusal  "), "{out}");
    assert_eq!(fs::read(&log).expect("it exists"), b"not a log");
}

#[test]
fn refusals_have_the_exit_codes_of_a_server() {
    let directory = directory("check-refusals");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("it is bound").port();
    let members = format!(
        "clientPort=0\ninitLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:{port}:1\n\
         server.2=127.0.0.1:2:3\nserver.3=127.0.0.1:4:5\n"
    );
    fs::create_dir_all(directory.join("data")).expect("a directory for the test");
    fs::write(directory.join("data/myid"), "1").expect("a file for the test");
    fs::write(directory.join("file"), "").expect("a file for the test");
    let below_a_file = format!("-DdataLogDir={}", directory.join("file/x").display());
    for (lines, argument, expected, refusals) in [
        (
            "clientPort=0\ntickTime=x\nsyncLimit=y\n",
            "-DsnapCount=5",
            2,
            2,
        ),
        (&*format!("clientPort={port}\n"), "-DsnapCount=5", 1, 1),
        (&members, "-DsnapCount=5", 14, 1),
        ("clientPort=0\n", &below_a_file, 3, 1),
        (
            "clientPort=0\naudit.enable=true\n",
            "-Dgrevy.auditFile=/missing/audit.log",
            1,
            1,
        ),
        // Without data, a server may not start.
        ("clientPort=0\n", "-Dzookeeper.db.autocreate=false", 1, 1),
    ] {
        configure(&directory, lines);
        let (code, out) = check(&directory, &[argument]);
        assert_eq!(code, expected, "{out}");
        let found = out
            .lines()
            .filter(|line| line.starts_with("refusal"))
            .count();
        assert_eq!(found, refusals, "{out}");
    }
    let (code, out) = check(&directory, &["-Dzookeeper.datadir.autocreate=false"]);
    let missing = directory.join("data/version-2");
    let expected = format!("cannot list {}: ", missing.display());
    assert!(
        code == 3 && out.contains(&expected) && out.contains("; datadir.autocreate=false keeps"),
        "{out}"
    );
}

#[test]
fn a_check_tells_what_clients_and_servers_will_see() {
    let directory = directory("check-tls");
    let authority = Authority::new("authority");
    let write = |name: &str, text: String| {
        let path = directory.join(name);
        fs::write(&path, text).expect("a file for the test");
        path.display().to_string()
    };
    let own = write("own.pem", authority.issue_for_host("localhost").pem());
    let trusted = write("trusted.pem", pem(&authority.certificate()));
    let held = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let [quorum, election] = held.map(|socket| socket.local_addr().expect("it is bound").port());
    let stores = format!("ssl.keyStore.location={own}\nssl.trustStore.location={trusted}\n");
    let lines = format!(
        "clientPort=0\nsecureClientPort=0\nsecureClientPortAddress=127.0.0.1\n{stores}\
         ssl.enabledProtocols=TLSv1.3\ninitLimit=5\nsyncLimit=5\nsslQuorum=true\n{}\
         server.1=127.0.0.1:{quorum}:{election}\nserver.2=zk2:2:3\nserver.3=zk3:4:5\n",
        stores.replace("ssl.", "ssl.quorum.")
    );
    fs::create_dir_all(directory.join("data")).expect("a directory for the test");
    fs::write(directory.join("data/myid"), "1").expect("a file for the test");
    configure(&directory, &lines);
    let (code, out) = check(&directory, &[]);
    assert_eq!(code, 0, "{out}");
    for expected in [
        "clients  connect to port 0 with TLS 1.3\n",
        "which is for localhost and expires on ",
        "clients  need a certificate of CN=authority for TLS\n",
        "java     clients up to 3.8 cannot connect with TLS: they have only TLS 1.2\n",
        "servers  connect to this one with TLS 1.3 or 1.2\n",
        "servers  need a certificate of CN=authority for 127.0.0.1, zk2, zk3\n",
        "is for localhost, but the line server.1 has the host 127.0.0.1",
    ] {
        assert!(out.contains(expected), "{expected}\n{out}");
    }
    let file = directory.join("zoo.cfg");
    let (code, same, _) = finish(grevy(&["verify", &file.to_string_lossy()]));
    assert_eq!((code, same), (0, out));
}

#[test]
fn certificates_for_other_hosts_are_noticed_beside_a_running_server() {
    let server = TestServer::new("check-running");
    let directory = &server.directory;
    let authority = Authority::new("authority");
    let write = |name: &str, text: String| {
        let path = directory.join(name);
        fs::write(&path, text).expect("a file for the test");
        path.display().to_string()
    };
    let own = write("own.pem", authority.issue_for_host("elsewhere").pem());
    let trusted = write("trusted.pem", pem(&authority.certificate()));
    write("data/myid", "1".to_owned());
    // Closes each connection, as a server that answers no questions.
    let socket = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = socket.local_addr().expect("it is bound").port();
    std::thread::spawn(move || socket.incoming().for_each(drop));
    configure(
        directory,
        &format!(
            "clientPort={port}\ninitLimit=5\nsyncLimit=5\nsslQuorum=true\n\
             ssl.quorum.keyStore.location={own}\nssl.quorum.trustStore.location={trusted}\n\
             server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n"
        ),
    );
    let doubt = "is for elsewhere, but the line server.1 has the host 127.0.0.1";
    let (code, out) = check(directory, &[]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("is using the data"), "{out}");
    assert!(out.contains(doubt), "{out}");

    let file = directory.join("zoo.cfg");
    let mut java = Command::new("sh");
    java.arg(write("org.apache.QuorumPeerMain", STAND_IN.to_owned()))
        .arg(&file);
    let out = check_migration(&file, java);
    for expected in [
        "running  ZooKeeper as process ",
        doubt,
        "differs  a server is refused if its certificate is for none of the hosts in the server lines",
    ] {
        assert!(out.contains(expected), "{expected}\n{out}");
    }
}

#[test]
fn flags_in_variables_and_files_of_a_java_server_are_to_be_carried_over() {
    let directory = &directory("migrate-flags");
    configure(directory, "clientPort=0\n");
    let write = |name: &str, text: &str| {
        fs::write(directory.join(name), text).expect("a file for the test")
    };
    write("options", "# limits\n-Djute.maxbuffer=4194304\n");
    write("@options", STAND_IN);
    let mut java = Command::new("sh");
    java.arg0("java")
        .args(["@options", "org.apache.QuorumPeerMain", "zoo.cfg"])
        .current_dir(directory)
        .env("JAVA_TOOL_OPTIONS", "-Dzookeeper.extendedTypesEnabled=true")
        .env("JDK_JAVA_OPTIONS", "-Dzookeeper.snapCount=5000")
        .env("_JAVA_OPTIONS", "-Dzookeeper.skipACL=yes");
    let file = directory.join("zoo.cfg");
    let out = check_migration(&file, java);
    let carried = out.lines().filter_map(|line| line.strip_prefix("carry"));
    let expected = [
        "-Dzookeeper.extendedTypesEnabled=true",
        "-Dzookeeper.snapCount=5000",
        "-Djute.maxbuffer=4194304",
        "-Dzookeeper.skipACL=yes",
    ];
    assert!(carried.map(str::trim).eq(expected), "{out}");
}

#[test]
fn a_flag_that_overrides_the_file_or_has_no_effect_is_named_before_a_migration() {
    let directory = &directory("migrate-overrides");
    configure(directory, "clientPort=0\nskipACL=no\n");
    let (_, out, _) = finish(grevy(&[
        "migrate",
        "check",
        &directory.join("zoo.cfg").to_string_lossy(),
        "-Dzookeeper.skipACL=yes",
        "-Dzookeeper.connection_throttle_tokens=100",
        "-Dzookeeper.log.dir=/logs",
        "-Xmx1g",
    ]));
    let warnings = out.lines().filter_map(|line| line.strip_prefix("warning"));
    let warnings: String = warnings.collect();
    for expected in ["the file would win", "has no effect"] {
        assert!(warnings.contains(expected), "{expected}\n{out}");
    }
    for unwanted in ["log.dir", "-Xmx"] {
        assert!(!warnings.contains(unwanted), "{unwanted}\n{out}");
    }
}
