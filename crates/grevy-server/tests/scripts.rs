//! Tests the scripts in `bin/`, with a stand-in for `grevy` that prints its arguments.

#![cfg(unix)]

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::thread;

/// A directory for one test, with a configuration and a stand-in program.
struct Installation(PathBuf);

impl Installation {
    fn new(name: &str, configuration: &str) -> Self {
        let installation = Installation(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name));
        let _ = fs::remove_dir_all(&installation.0);
        fs::create_dir_all(installation.0.join("conf")).expect("a directory for the test");
        let configuration = configuration.replace("DIR", &installation.0.display().to_string());
        fs::write(installation.0.join("conf/zoo.cfg"), configuration).expect("a file for the test");
        let program = "#!/bin/sh\n\
            [ \"$1\" = server ] && [ -n \"$FAKE_RUNS\" ] && exec sleep 60\n\
            for argument in \"$@\"; do printf '<%s>' \"$argument\"; done; echo\n";
        installation.set_program(program);
        installation
    }

    /// Has another process write the stand-in. A child of another test could inherit a file that is open here,
    /// and nobody can run a file while it is open for writing.
    fn set_program(&self, text: &str) {
        let path = self.path("grevy");
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"printf %s "$1" >"$0""#]).arg(&path);
        assert!(shell.arg(text).status().expect("sh runs").success());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it can be run");
    }

    fn run(&self, script: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Output {
        let bin = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../bin");
        let mut command = Command::new("bash");
        command.arg(bin.join(script)).args(arguments).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("USER", "me").env("HOSTNAME", "here");
        command
            .env("GREVY", self.path("grevy"))
            .env("ZOOCFGDIR", self.path("conf"));
        command.env("ZOO_LOG_DIR", self.path("logs"));
        command
            .envs(variables.iter().copied())
            .output()
            .expect("bash runs")
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn a_server_in_the_foreground() {
    let installation = Installation::new("foreground", "dataDir=DIR/data\nclientPort=1\n");
    let flags = [("SERVER_JVMFLAGS", "-Da=1 -Xmx1g"), ("JVMFLAGS", "-Db=2")];
    for no_exec in ["", "yes"] {
        let variables = [flags[0], flags[1], ("ZOO_NOEXEC", no_exec)];
        let output = installation.run("zkServer.sh", &["start-foreground"], &variables);
        let config = installation.path("conf/zoo.cfg");
        assert_eq!(
            stdout(&output),
            format!("<server><{config}><-Da=1><-Xmx1g><-Db=2>\n")
        );
        assert_eq!(
            output.stderr,
            format!("Using config: {config}\n").into_bytes()
        );
    }
    let output = installation.run(
        "zkServer.sh",
        &["--config", "/x", "start-foreground", "y.cfg"],
        &[],
    );
    assert_eq!(stdout(&output), "<server></x/y.cfg>\n");
    let output = installation.run("zkServer.sh", &["start-foreground", "/a/b.cfg"], &[]);
    assert_eq!(stdout(&output), "<server></a/b.cfg>\n");
    let output = installation.run("zkServer.sh", &["version"], &[]);
    assert_eq!(stdout(&output), "<--version>\n");
    let output = installation.run("zkServer.sh", &["print-cmd"], &flags);
    let out = installation.path("logs/zookeeper-me-server-here.out");
    assert_eq!(
        stdout(&output),
        format!(
            "\"{}\" server \"{}\" -Da=1 -Xmx1g -Db=2 > \"{out}\" 2>&1 < /dev/null\n",
            installation.path("grevy"),
            installation.path("conf/zoo.cfg")
        )
    );
    let tools = [
        ("JAVA_TOOL_OPTIONS", "-XX:OnError=\"kill -9 %p\" -Dc=3"),
        ("JDK_JAVA_OPTIONS", "'-Dd=4'"),
        flags[1],
    ];
    let output = installation.run("zkServer.sh", &["start-foreground"], &tools);
    assert!(stdout(&output).ends_with("><-Dc=3><-Dd=4><-Db=2>\n"));
    let output = installation.run("zkServer.sh", &["dance"], &[]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).starts_with("Usage: "));
}

#[test]
fn directories_that_must_be_there() {
    let installation = Installation::new("autocreate", "dataDir = DIR/data \n");
    let variables = [("ZOO_DATADIR_AUTOCREATE_DISABLE", "1")];
    let run = || installation.run("zkServer.sh", &["start-foreground"], &variables);
    let output = run();
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).starts_with("ZooKeeper data directory is missing at "));
    fs::create_dir_all(installation.path("data/version-2")).expect("a directory for the test");
    assert!(stdout(&run()).ends_with("<-Dzookeeper.datadir.autocreate=false>\n"));
}

#[test]
fn a_server_in_the_background() {
    let installation = Installation::new("background", "dataDir=DIR/data\nclientPort=1\n");
    let runs = [("FAKE_RUNS", "1")];
    let pid_file = installation.path("data/zookeeper_server.pid");
    let output = installation.run("zkServer.sh", &["stop"], &runs);
    assert_eq!(
        stdout(&output),
        format!("Stopping zookeeper ... no zookeeper to stop (could not find file {pid_file})\n")
    );
    assert_eq!(output.status.code(), Some(0));

    let output = installation.run("zkServer.sh", &["start"], &runs);
    assert_eq!(stdout(&output), "Starting zookeeper ... STARTED\n");
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        format!("Using config: {}\n", installation.path("conf/zoo.cfg"))
    );
    let pid = fs::read_to_string(&pid_file).expect("start wrote it");
    let output = installation.run("zkServer.sh", &["start"], &runs);
    assert_eq!(
        stdout(&output),
        format!("Starting zookeeper ... already running as process {pid}.\n")
    );
    assert_eq!(output.status.code(), Some(1));
    let output = installation.run("zkServer.sh", &["restart"], &runs);
    assert_eq!(
        stdout(&output),
        "Stopping zookeeper ... STOPPED\nStarting zookeeper ... STARTED\n"
    );
    assert_ne!(fs::read_to_string(&pid_file).expect("start wrote it"), pid);
    let output = installation.run("zkServer.sh", &["stop"], &runs);
    assert_eq!(stdout(&output), "Stopping zookeeper ... STOPPED\n");
    assert!(!Path::new(&pid_file).exists());

    // The stand-in ends at once without FAKE_RUNS, as a server with a bad configuration does.
    let output = installation.run(
        "zkServer.sh",
        &["start"],
        &[("ZOOPIDFILE", &installation.path("run/pid"))],
    );
    assert_eq!(stdout(&output), "Starting zookeeper ... FAILED TO START\n");
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn a_pid_file_that_holds_no_pid_stops_nothing() {
    let installation = Installation::new("pid", "dataDir=DIR/data\n");
    for text in ["", "abc", "-1", "1", "0", "x 12"] {
        fs::write(installation.path("pid"), text).expect("a file for the test");
        let output = installation.run(
            "zkServer.sh",
            &["stop"],
            &[("ZOOPIDFILE", &installation.path("pid"))],
        );
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(stdout(&output).contains("holds no process id"), "{text}");
    }
}

/// After a reboot, or in a new container on an old volume, the number belongs to another program.
#[test]
fn a_pid_file_of_another_program_is_stale() {
    let installation = Installation::new("stranger", "dataDir=DIR/data\r\nclientPort=1\r\n");
    let runs = [("FAKE_RUNS", "1")];
    let pid_file = installation.path("data/zookeeper_server.pid");
    fs::create_dir_all(installation.path("data")).expect("a directory for the test");
    let mut stranger = Command::new("sleep").arg("60").spawn().expect("it runs");
    let write = || fs::write(&pid_file, stranger.id().to_string()).expect("a file for the test");

    write();
    let output = installation.run("zkServer.sh", &["stop"], &runs);
    assert!(
        stdout(&output).contains("is another program now"),
        "{}",
        stdout(&output)
    );
    assert_eq!(output.status.code(), Some(0));
    write();
    let output = installation.run("zkServer.sh", &["start"], &runs);
    assert_eq!(stdout(&output), "Starting zookeeper ... STARTED\n");
    let output = installation.run("zkServer.sh", &["stop"], &runs);
    assert_eq!(stdout(&output), "Stopping zookeeper ... STOPPED\n");
    // A file that a power cut emptied keeps nothing from starting.
    fs::write(&pid_file, "").expect("a file for the test");
    let output = installation.run("zkServer.sh", &["restart"], &runs);
    assert!(stdout(&output).ends_with("Starting zookeeper ... STARTED\n"));
    installation.run("zkServer.sh", &["stop"], &runs);

    assert!(
        stranger
            .try_wait()
            .expect("it can be asked after")
            .is_none(),
        "it still runs"
    );
    stranger.kill().expect("it can be ended");
    stranger.wait().expect("it has ended");
}

/// A server in the foreground, or a Java server, was started without the mark of `start`.
#[test]
fn a_server_is_known_by_its_arguments() {
    let installation = Installation::new("arguments", "dataDir=DIR/data\n");
    let (pid_file, config) = (installation.path("pid"), installation.path("conf/zoo.cfg"));
    let (elsewhere, before) = (
        installation.path("conf/other.cfg"),
        installation.path("java.cfg"),
    );
    let data = installation.path("data");
    fs::write(&elsewhere, "dataDir=/other\n").expect("a file for the test");
    fs::write(&before, format!("dataDir={data}\n")).expect("a file for the test");
    fs::create_dir_all(&data).expect("a directory for the test");
    for (arguments, stopped) in [
        (["server", config.as_str()], true),
        (
            [
                "org.apache.zookeeper.server.quorum.QuorumPeerMain",
                config.as_str(),
            ],
            true,
        ),
        (["server", before.as_str()], true),
        (["server", data.as_str()], true),
        (["server", elsewhere.as_str()], false),
        (["less", config.as_str()], false),
    ] {
        let mut server = Command::new("bash");
        server
            .args(["-c", "while :; do sleep 0.1; done", "grevy"])
            .args(arguments);
        let mut server = server.spawn().expect("it runs");
        fs::write(&pid_file, server.id().to_string()).expect("a file for the test");
        let variables = [("ZOOPIDFILE", pid_file.as_str())];
        let output = installation.run("zkServer.sh", &["stop"], &variables);
        let ended = server.try_wait().expect("it can be asked after").is_some();
        // An error means that it has ended.
        let _ = server.kill();
        server.wait().expect("it has ended");
        let said = stdout(&output).ends_with("STOPPED\n");
        assert_eq!((said, ended), (stopped, stopped), "{arguments:?}");
    }
}

/// Answers one four-letter word.
fn answer_once(text: &'static str) -> (u16, thread::JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("it is bound").port();
    let answering = thread::spawn(move || {
        let (mut connection, _) = listener.accept().expect("a connection");
        let mut word = [0; 4];
        connection.read_exact(&mut word).expect("a word");
        connection.write_all(text.as_bytes()).expect("an answer");
        String::from_utf8_lossy(&word).into_owned()
    });
    (port, answering)
}

#[test]
fn the_status_of_a_server() {
    const SRVR: &str = "Zookeeper version: 3.9.5\nZxid: 0x0\nMode: standalone\nNode count: 5\n";
    // The client port can be in the configuration, in the server's line, or in the dynamic file.
    let cases = [
        ("clientPort=PORT\nclientPortAddress=127.0.0.1", ""),
        ("clientPort = PORT\nclientPortAddress : 127.0.0.1", ""),
        (
            "server.1=a:1:2;127.0.0.1:9\nserver.2=b:1:2:participant;127.0.0.1:PORT",
            "",
        ),
        (
            "dynamicConfigFile=DIR/dynamic",
            "server.2=b:1:2;127.0.0.1:PORT\n",
        ),
    ];
    for (index, (text, dynamic)) in cases.into_iter().enumerate() {
        let (port, answering) = answer_once(SRVR);
        let with_port = |text: &str| text.replace("PORT", &port.to_string());
        let text = format!("dataDir=DIR/data\n{}\n", with_port(text));
        let installation = Installation::new(&format!("status{index}"), &text);
        fs::create_dir_all(installation.path("data")).expect("a directory for the test");
        fs::write(installation.path("data/myid"), "2\n").expect("a file for the test");
        fs::write(installation.path("dynamic"), with_port(dynamic)).expect("a file for the test");
        let output = installation.run("zkServer.sh", &["status"], &[]);
        let expected = format!(
            "Client port found: {port}. Client address: 127.0.0.1. Client SSL: false.\n\
             Mode: standalone\n"
        );
        assert!(
            stdout(&output).ends_with(&expected),
            "{text}\n{}",
            stdout(&output)
        );
        assert_eq!(output.status.code(), Some(0));
        assert_eq!(answering.join().expect("it was asked"), "srvr");
    }
}

/// Closes a port. Waits for the children of other tests, which hold it for a moment when they start.
fn close(listener: TcpListener) {
    let address = listener.local_addr().expect("it is bound");
    drop(listener);
    while TcpStream::connect(address).is_ok() {
        thread::yield_now();
    }
}

#[test]
fn the_status_of_no_server() {
    // A port that was free a moment ago.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("it is bound").port();
    close(listener);
    let text = format!("dataDir=DIR\nclientPort={port}\nclientPortAddress=127.0.0.1\n");
    let output = Installation::new("nostatus", &text).run("zkServer.sh", &["status"], &[]);
    assert!(stdout(&output).ends_with("\nError contacting service. It is probably not running.\n"));
    assert_eq!(output.status.code(), Some(1));
    let output = Installation::new("noport", "dataDir=DIR\n").run("zkServer.sh", &["status"], &[]);
    assert!(stdout(&output).ends_with("client port in any configs. Terminating.\n"));
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn the_status_of_a_server_with_only_a_tls_port() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("it is bound").port();
    let text = format!("dataDir=DIR\nsecureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n");
    let installation = Installation::new("tlsstatus", &text);
    let output = installation.run("zkServer.sh", &["status"], &[]);
    let found =
        format!("Client port found: {port}. Client address: 127.0.0.1. Client SSL: true.\n");
    let expected = format!("{found}The server accepts connections. Its mode is unknown here");
    assert!(stdout(&output).contains(&expected), "{}", stdout(&output));
    assert_eq!(output.status.code(), Some(0));
    close(listener);
    let output = installation.run("zkServer.sh", &["status"], &[]);
    let expected = format!("{found}Error contacting service. It is probably not running.\n");
    assert!(stdout(&output).ends_with(&expected), "{}", stdout(&output));
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn the_flags_of_java_turn_tls_on_in_the_client() {
    let installation = Installation::new("tlsclient", "dataDir=DIR/data\n");
    let program = "#!/bin/sh\n[ \"$2\" = -client-configuration ] && cat \"$3\"\n";
    installation.set_program(program);
    let secure = "-Dx=y\n-Dzookeeper.client.secure=true -Dzookeeper.ssl.keyStore.password=\"a\"";
    let settings = "zookeeper.client.secure=true\nzookeeper.ssl.keyStore.password=a\n";
    for (client, all, expected) in [
        (secure, "", settings),
        ("", secure, settings),
        // The last value counts, as in Java.
        (secure, "-Dzookeeper.client.secure=false", ""),
    ] {
        let variables = [("CLIENT_JVMFLAGS", client), ("JVMFLAGS", all)];
        let output = installation.run("zkCli.sh", &["ls", "/"], &variables);
        assert_eq!(stdout(&output), expected, "{variables:?}");
    }
}

#[test]
fn the_other_scripts_pass_on_what_they_are_given() {
    let installation = Installation::new("others", "dataDir=DIR/data\n");
    let data = installation.path("data");
    let output = installation.run("zkCli.sh", &["-server", "a:1", "get", "/a b"], &[]);
    assert_eq!(stdout(&output), "<zkcli><-server><a:1><get></a b>\n");
    let output = installation.run("zkCleanup.sh", &["-n", "5"], &[]);
    assert_eq!(stdout(&output), format!("<purge><{data}><-n><5>\n"));
    let installation = Installation::new("others", "dataDir=DIR/data\ndataLogDir=DIR/log\n");
    let output = installation.run("zkCleanup.sh", &["-n", "5"], &[]);
    assert_eq!(
        stdout(&output),
        format!("<purge><{}><{data}><-n><5>\n", installation.path("log"))
    );
}

#[test]
fn an_emptied_member_does_not_count_as_new_and_empty_words_empty_nothing() {
    let installation = Installation::new("emptied", "dataDir=DIR/data\nserver.1=a:1:2\n");
    let run = |arguments: &[&str]| installation.run("zkServer-initialize.sh", arguments, &[]);
    let exists = |name| Path::new(&installation.path(name)).exists();
    run(&["--myid=1"]);
    fs::remove_file(installation.path("data/initialize")).expect("a new member has it");
    fs::write(installation.path("data/version-2/log.1"), "x").expect("a file for the test");
    for wrong in [
        ["--force", "", "--configfile=/none"],
        ["--config", "", "--force"],
    ] {
        assert_eq!(run(&wrong).status.code(), Some(1), "{wrong:?}");
        assert!(exists("data/version-2/log.1"), "{wrong:?}");
    }
    for arguments in [&["--force"][..], &["--force", "--myid=1"]] {
        assert_eq!(run(arguments).status.code(), Some(0));
        assert!(!exists("data/version-2/log.1") && !exists("data/initialize"));
    }
}

#[test]
fn a_member_with_only_its_logs_left_does_not_count_as_new() {
    let configuration = "dataDir=DIR/data\ndataLogDir=DIR/log\nserver.1=a:1:2\n";
    let installation = Installation::new("logs-left", configuration);
    fs::create_dir_all(installation.path("log/version-2")).expect("a directory for the test");
    let output = installation.run("zkServer-initialize.sh", &["--force", "--myid=1"], &[]);
    assert_eq!(output.status.code(), Some(0));
    assert!(!Path::new(&installation.path("log/initialize")).exists());
}

#[test]
fn data_directories_are_prepared() {
    let installation = Installation::new("initialize", "dataDir=DIR/data\ndataLogDir=DIR/log\n");
    let run = |arguments: &[&str]| installation.run("zkServer-initialize.sh", arguments, &[]);
    let output = run(&["--myid=7"]);
    assert_eq!(
        (stdout(&output).as_str(), output.status.code()),
        ("Using myid of 7\n", Some(0))
    );
    assert_eq!(
        fs::read_to_string(installation.path("data/myid")).expect("it wrote it"),
        "7\n"
    );
    assert!(
        Path::new(&installation.path("log/initialize")).exists(),
        "where a server looks for it"
    );

    fs::write(installation.path("data/version-2/snapshot.0"), "x").expect("a file for the test");
    let output = run(&["--myid", "8"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).starts_with("ZooKeeper data directory already exists at "));
    assert!(Path::new(&installation.path("data/version-2/snapshot.0")).exists());
    let output = run(&["--force"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(!Path::new(&installation.path("data/version-2/snapshot.0")).exists());
    assert!(!Path::new(&installation.path("data/myid")).exists());

    for wrong in [
        &["--myid=x"][..],
        &["--what"],
        &["--configfile=/none"],
        &["--myid"],
    ] {
        assert_eq!(run(wrong).status.code(), Some(1), "{wrong:?}");
    }
}

#[test]
fn a_server_that_gives_up_its_port_after_two_seconds_has_not_started() {
    let installation = Installation::new("gives-up", "dataDir=DIR/data\nclientPort=1\n");
    installation.set_program(
        "#!/bin/sh\n\
         echo 'WARN cannot listen on zk1:3888 for other servers yet: Address already in use'\n\
         sleep 2\n",
    );
    let output = installation.run("zkServer.sh", &["start"], &[]);
    assert_eq!(stdout(&output), "Starting zookeeper ... FAILED TO START\n");
    assert_eq!(output.status.code(), Some(1));
}
