//! Tests commands that run other commands, with several processes and server failures.

use crate::test_server::{TestServer, exit_code, finish, grevy, signal, terminate};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

/// A command that holds something while it runs a script. The script ends when its input is closed.
struct Held {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
}

impl Held {
    fn start(server: &TestServer, arguments: &[&str]) -> Self {
        let script = "echo $GREVY_NODE $GREVY_FENCE; exec cat";
        let mut child = server
            .command(&[arguments, &["--", "sh", "-c", script]].concat())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the command can be run");
        let stdout = child.stdout.take().expect("it is piped");
        Self {
            stdin: child.stdin.take(),
            stdout: BufReader::new(stdout),
            child,
        }
    }

    /// Waits until the script runs. Returns its znode and its fencing token.
    fn held(&mut self) -> (String, i64) {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("it prints text");
        let (node, fence) = line.trim_end().split_once(' ').expect("two words");
        (node.to_owned(), fence.parse().expect("a number"))
    }

    /// Ends the script.
    fn release(mut self) -> (i32, String) {
        drop(self.stdin.take());
        self.end()
    }

    /// Waits for the end. Returns the exit code and stderr.
    fn end(mut self) -> (i32, String) {
        let mut said = String::new();
        let mut stderr = self.child.stderr.take().expect("it is piped");
        stderr.read_to_string(&mut said).expect("it says text");
        let status = self.child.wait().expect("it ends");
        (status.code().unwrap_or(-1), said)
    }
}

/// Repeats a four-letter word until the answer contains `part`. Only these words show that a watch
/// is set, or that a client waits in the queue.
pub fn wait_for(server: &TestServer, word: &str, part: &str) {
    let end = Instant::now() + crate::test_server::PATIENCE;
    loop {
        let mut stream = TcpStream::connect(&server.address).expect("the server listens");
        stream
            .write_all(word.as_bytes())
            .expect("it takes the word");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        if answer.contains(part) {
            return;
        }
        assert!(Instant::now() < end, "{word} never had {part}: {answer}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn is_curators(node: &str, parent: &str, name: &str) -> bool {
    let rest = node
        .strip_prefix(parent)
        .and_then(|rest| rest.strip_prefix("/_c_"));
    let (uuid, rest) = rest.expect("it is protected").split_at(36);
    let number = rest.strip_prefix(name).expect("the name of the recipe");
    uuid.matches('-').count() == 4 && number.len() == 10
}

#[test]
fn lock_has_one_holder_at_a_time() {
    let server = TestServer::new("lock");
    let mut first = Held::start(&server, &["lock", "/locks/l"]);
    let (node, fence) = first.held();
    assert!(is_curators(&node, "/locks/l", "-lock-"), "{node}");
    let (code, _, err) = server.run(&["lock", "/locks/l", "--wait", "0", "--", "true"]);
    assert_eq!(code, 124);
    assert_eq!(err, "grevy: timed out: another process holds it\n");
    assert_eq!(
        server.ok(&["ls", "/locks/l"]).lines().count(),
        1,
        "the command has left the queue"
    );
    let mut second = Held::start(&server, &["lock", "/locks/l"]);
    assert_eq!(first.release(), (0, String::new()));
    let (next, higher) = second.held();
    assert!(higher > fence && next != node);
    assert_eq!(server.ok(&["ls", "/locks/l"]).lines().count(), 1);
    assert_eq!(second.release().0, 0);
    assert_eq!(server.ok(&["ls", "/locks/l"]), "");
}

#[test]
fn locks_of_kazoo_are_respected() {
    let server = TestServer::new("lock-kazoo");
    server.ok(&["create", "/k/f4bd3a__lock__0000000000", "--parents"]);
    let (code, out, _) = server.run(&["lock", "/k", "--wait", "0", "--", "echo", "got"]);
    assert_eq!((code, out.as_str()), (124, ""));
}

#[test]
fn lock_returns_the_exit_code_of_its_command() {
    let server = TestServer::new("codes");
    for (command, code) in [
        (&["true"][..], 0),
        (&["sh", "-c", "exit 7"], 7),
        (&["sh", "-c", "kill -KILL $$"], 137),
        (&["/no/such/command"], 127),
        (&["/etc/passwd"], 126),
    ] {
        let seen = server.run(&[&["lock", "/l", "--"], command].concat());
        assert_eq!(seen.0, code, "{command:?}: {}", seen.2);
        assert_eq!(server.ok(&["ls", "/l"]), "", "{command:?}");
    }
    let (code, _, err) = server.run(&[
        "lock",
        "/l",
        "--server",
        "127.0.0.1:1",
        "--timeout",
        "500",
        "--",
        "true",
    ]);
    assert_eq!(code, 125);
    assert!(err.contains("is a server running there?"), "{err}");
}

#[test]
fn sigterm_ends_the_command_and_releases_the_lock() {
    let server = TestServer::new("signal");
    let mut holder = Held::start(&server, &["lock", "/l"]);
    holder.held();
    let waiting = Held::start(&server, &["lock", "/l"]);
    wait_for(&server, "wchs", "Total watches:2");
    terminate(&waiting.child);
    assert_eq!(waiting.end(), (143, String::new()));
    terminate(&holder.child);
    assert_eq!(holder.end(), (143, String::new()));
    assert_eq!(server.ok(&["ls", "/l"]), "");
}

#[test]
fn other_signals_are_passed_on_to_the_command() {
    let server = TestServer::new("signals");
    for (name, code) in [("USR1", 31), ("USR2", 32), ("QUIT", 33), ("INT", 34)] {
        let script = format!("trap 'exit {code}' {name}; echo ready; while :; do sleep 0.05; done");
        let mut child = server
            .command(&["lock", "/l", "--", "sh", "-c", &script])
            .stdout(Stdio::piped())
            // With a terminal, these signals would seem to come from its keys.
            .stderr(Stdio::null())
            .spawn()
            .expect("the command can be run");
        let mut line = String::new();
        let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
        stdout.read_line(&mut line).expect("it prints text");
        signal(&child, name);
        assert_eq!(child.wait().expect("it ends").code(), Some(code), "{name}");
    }
}

#[test]
fn command_ends_when_lock_is_killed() {
    let server = TestServer::new("killed");
    let mut holder = Held::start(&server, &["lock", "/l"]);
    holder.held();
    holder.child.kill().expect("it can be killed");
    // The command's input is still open, so only a signal can end the command and close its output.
    let mut rest = String::new();
    let read = holder.stdout.read_to_string(&mut rest);
    assert_eq!(
        (read.expect("it is text"), holder.stdin.is_some()),
        (0, true)
    );
    holder.child.wait().expect("it has ended");
}

#[test]
fn lost_session_ends_the_command() {
    let mut server = TestServer::new("lost");
    let mut holder = Held::start(&server, &["lock", "/l", "--timeout", "4000"]);
    holder.held();
    server.kill();
    let (code, said) = holder.end();
    assert_eq!(code, 123);
    assert!(said.contains("ending the command"), "{said}");
}

#[test]
fn deleted_znode_ends_the_command() {
    let server = TestServer::new("deleted");
    let mut holder = Held::start(&server, &["lock", "/l"]);
    let (node, _) = holder.held();
    server.ok(&["rm", &node]);
    let said = format!("grevy: {node} was deleted by another client; ending the command\n");
    assert_eq!(holder.end(), (123, said));
}

#[test]
fn command_that_ignores_sigterm_is_killed() {
    let server = TestServer::new("grace");
    let script = "trap '' TERM; echo $GREVY_NODE; while read -r line; do :; done";
    let mut child = server
        .command(&["lock", "/l", "--grace", "100", "--", "sh", "-c", script])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let stdin = child.stdin.take();
    let mut node = String::new();
    let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    stdout.read_line(&mut node).expect("it prints text");
    server.ok(&["rm", node.trim_end()]);
    assert_eq!(child.wait().expect("it ends").code(), Some(123));
    drop(stdin);
}

/// Runs a command under `lock /l` that prints its parent's process id. The command has a child in
/// another process group, and both run until they are killed. Both keep the output open.
fn stubborn(server: &TestServer, options: &[&str]) -> (Child, BufReader<ChildStdout>, String) {
    let script = "trap '' TERM; setsid sh -c 'while :; do sleep 0.05; done' & echo $PPID; wait";
    let mut child = server
        .command(&[&["lock", "/l"], options, &["--", "sh", "-c", script]].concat())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the command can be run");
    let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    let mut parent = String::new();
    stdout.read_line(&mut parent).expect("it prints text");
    (child, stdout, parent.trim_end().to_owned())
}

/// Waits until all processes with this output have ended.
fn wait_for_end_of(mut stdout: BufReader<ChildStdout>) {
    let mut rest = String::new();
    stdout.read_to_string(&mut rest).expect("it is text");
    assert_eq!(rest, "");
}

#[test]
fn lost_lock_ends_all_processes_of_the_command() {
    let server = TestServer::new("whole-job");
    let (mut child, stdout, _) = stubborn(&server, &["--grace", "100"]);
    let node = server.ok(&["ls", "/l"]);
    server.ok(&["rm", &format!("/l/{}", node.trim_end())]);
    wait_for_end_of(stdout);
    assert_eq!(child.wait().expect("it ends").code(), Some(123));
}

#[test]
#[cfg(target_os = "linux")]
fn lost_lock_ends_the_command_although_no_message_can_be_printed() {
    let server = TestServer::new("full-stderr");
    let full = std::fs::File::create("/dev/full").expect("Linux has this device");
    let script = "trap '' TERM; echo; sleep 20; echo survived";
    let mut child = server
        .command(&["lock", "/l", "--grace", "100", "--", "sh", "-c", script])
        .stdout(Stdio::piped())
        .stderr(full)
        .spawn()
        .expect("the command can be run");
    let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    stdout.read_line(&mut String::new()).expect("it prints");
    let node = server.ok(&["ls", "/l"]);
    server.ok(&["rm", &format!("/l/{}", node.trim_end())]);
    wait_for_end_of(stdout);
    assert_eq!(child.wait().expect("it ends").code(), Some(123));
}

/// Returns the ends of a stream that takes no more.
fn full_stream() -> (Stdio, UnixStream) {
    let (mut writer, reader) = UnixStream::pair().expect("two sockets");
    writer.set_nonblocking(true).expect("a socket");
    while writer.write(&[0; 4096]).is_ok() {}
    writer.set_nonblocking(false).expect("a socket");
    (OwnedFd::from(writer).into(), reader)
}

#[test]
fn a_lost_lock_is_given_up_although_the_reader_of_messages_hangs() {
    let server = TestServer::new("stuck-stderr");
    let (full, _reader) = full_stream();
    let mut child = server
        .command(&["lock", "/l", "--", "sh", "-c", "echo; exec sleep 60"])
        .stdout(Stdio::piped())
        .stderr(full)
        .spawn()
        .expect("the command can be run");
    let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    stdout.read_line(&mut String::new()).expect("it prints");
    let node = server.ok(&["ls", "/l"]);
    server.ok(&["rm", &format!("/l/{}", node.trim_end())]);
    assert_eq!(exit_code(&mut child), Some(123));
}

#[test]
fn a_signal_ends_a_watch_whose_reader_hangs() {
    let server = TestServer::new("stuck-watch");
    let (full, _reader) = full_stream();
    let watch = server.command(&["watch", "/w"]).stdout(full).spawn();
    let mut child = watch.expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    terminate(&child);
    assert_eq!(exit_code(&mut child), Some(143));
}

#[test]
fn watch_goes_on_after_a_failed_command_although_the_reader_of_messages_hangs() {
    let server = TestServer::new("stuck-failure");
    let (full, _reader) = full_stream();
    let mut command = server.command(&["watch", "/w", "--", "sh", "-c", "echo ran; exit 1"]);
    let watch = command.stdout(Stdio::piped()).stderr(full).spawn();
    let mut child = watch.expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    server.ok(&["delete", "/w"]);
    let (sender, lines) = std::sync::mpsc::channel();
    let stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    std::thread::spawn(move || stdout.lines().try_for_each(|line| sender.send(line)));
    let second = (0..2).all(|_| lines.recv_timeout(crate::test_server::PATIENCE).is_ok());
    terminate(&child);
    assert_eq!((second, exit_code(&mut child)), (true, Some(143)));
}

#[test]
fn a_watch_without_a_server_has_its_exit_code_although_the_reader_of_messages_hangs() {
    let (full, _reader) = full_stream();
    let mut watch = grevy(&["watch", "/w", "--server=127.0.0.1:1", "--timeout=100"]);
    let mut child = watch.stderr(full).spawn().expect("the command can be run");
    assert_eq!(exit_code(&mut child), Some(6));
}

#[test]
fn a_taken_lock_has_its_exit_code_although_the_message_cannot_be_printed() {
    let server = TestServer::new("stuck-timeout");
    let mut first = Held::start(&server, &["lock", "/l"]);
    first.held();
    let [(broken, _), (full, _reader)] = [full_stream(), full_stream()];
    for stderr in [broken, full] {
        let mut command = server.command(&["lock", "/l", "--wait", "0", "--", "true"]);
        let mut child = command.stderr(stderr).spawn().expect("it can be run");
        assert_eq!(exit_code(&mut child), Some(124));
    }
    assert_eq!(first.release().0, 0);
}

#[test]
fn a_warning_that_cannot_be_printed_does_not_use_up_a_short_session() {
    let server = TestServer::new("stuck-warning");
    let words = ["lock", "/l", "--timeout", "4000", "--grace", "7000"];
    assert!(succeeds_in_time(|_| {
        let (full, _reader) = full_stream();
        let mut command = server.command(&[&words[..], &["--", "true"]].concat());
        let mut child = command.stderr(full).spawn().expect("it can be run");
        exit_code(&mut child) == Some(0)
    }));
}

#[test]
fn watch_returns_the_exit_code_of_its_command_although_the_parent_ignores_sigchld() {
    let server = TestServer::new("watch-no-sigchld");
    let script = "trap '' CHLD; exec \"$0\" watch / --once --server \"$1\" -- sh -c 'exit 7'";
    let mut child = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_grevy"), &server.address])
        .spawn()
        .expect("bash can be run");
    assert_eq!(exit_code(&mut child), Some(7));
}

#[test]
fn watch_syncs_first_if_it_is_asked_to() {
    let server = TestServer::new("watch-sync");
    assert_eq!(
        server.ok(&["watch", "/", "--once", "--sync"]),
        "created /\n"
    );
    wait_for(&server, "mntr", "zk_op_count_sync\t1\n");
}

#[test]
fn lock_ends_with_its_command_although_the_parent_ignores_sigchld() {
    let server = TestServer::new("no-sigchld");
    let script = "trap '' CHLD; exec \"$0\" lock /l --server \"$1\" -- sh -c 'exit 7'";
    let mut child = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_grevy"), &server.address])
        .spawn()
        .expect("bash can be run");
    assert_eq!(exit_code(&mut child), Some(7));
}

/// Makes an attempt, and a second one if a very busy machine has used up the two seconds that a command gives it.
fn succeeds_in_time(attempt: impl Fn(u8) -> bool) -> bool {
    let start = Instant::now();
    attempt(1) || start.elapsed() >= Duration::from_secs(2) && attempt(2)
}

#[test]
fn a_free_lock_is_taken_however_short_the_wait_is() {
    let server = TestServer::new("short-wait");
    for wait in 1..=12 {
        let words = ["lock", "/l", "--wait", &wait.to_string(), "--", "true"];
        assert!(succeeds_in_time(|_| server.run(&words).0 == 0), "{wait}");
    }
}

#[test]
fn single_attempts_at_the_same_time_get_all_free_leases() {
    let server = TestServer::new("free-leases");
    let all_get_one = |attempt| {
        let path = &format!("/s{attempt}");
        let start = |_| Held::start(&server, &["semaphore", path, "6", "--wait", "0"]);
        let mut all: Vec<_> = (0..6).map(start).collect();
        for holder in &mut all {
            let line = holder.stdout.read_line(&mut String::new());
            line.expect("it prints or ends");
        }
        let codes: Vec<_> = all.into_iter().map(|it| it.release().0).collect();
        codes == [0; 6]
    };
    assert!(succeeds_in_time(all_get_one));
}

#[test]
fn a_command_that_a_signal_ends_leaves_no_process_behind() {
    let server = TestServer::new("hung-up-job");
    let (mut child, stdout, _) = stubborn(&server, &["--grace", "100"]);
    let front = child.id().to_string();
    let sent = Command::new("kill").args(["-USR1", &front]).status();
    assert!(sent.is_ok_and(|status| status.success()));
    wait_for_end_of(stdout);
    assert!(!child.wait().expect("it ends").success());
}

#[test]
fn killing_either_process_of_lock_ends_the_command() {
    let server = TestServer::new("killed-job");
    for is_keeper in [false, true] {
        let (mut child, stdout, keeper) = stubborn(&server, &["--grace", "100"]);
        match is_keeper {
            true => {
                let killed = Command::new("kill").args(["-KILL", &keeper]).status();
                assert!(killed.is_ok_and(|status| status.success()));
            }
            false => child.kill().expect("it can be killed"),
        }
        wait_for_end_of(stdout);
        let code = child.wait().expect("it ends").code();
        assert_eq!(code, is_keeper.then_some(137));
        // The lock is released, at the latest when the session expires.
        server.ok(&["lock", "/l", "--wait", "30000", "--", "true"]);
    }
}

#[test]
fn lock_of_a_stopped_process_stays_held() {
    let server = TestServer::new("stopped");
    let mut holder = Held::start(&server, &["lock", "/l", "--timeout", "4000"]);
    holder.held();
    signal(&holder.child, "STOP");
    let (code, ..) = server.run(&["lock", "/l", "--wait", "8000", "--", "true"]);
    assert_eq!(code, 124);
    signal(&holder.child, "CONT");
    assert_eq!(holder.release(), (0, String::new()));
}

#[test]
fn wait_continues_through_a_server_restart() {
    let mut server = TestServer::new("wait-restart");
    server.kill();
    let child = server
        .command(&["lock", "/l", "--wait", "50000", "--", "echo", "held"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    // By now, the first attempts to connect have failed.
    std::thread::sleep(Duration::from_millis(300));
    server.restart();
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(output.stdout, b"held\n");
}

#[test]
fn silent_server_does_not_prolong_the_wait() {
    // The system accepts connections, but no program answers.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = silent.local_addr().expect("its address").to_string();
    let start = Instant::now();
    let words = ["lock", "/l", "--wait", "100", "--server", &server];
    let (code, _, err) = finish(grevy(&[&words[..], &["--", "true"]].concat()));
    assert_eq!(code, 125, "{err}");
    assert!(err.contains("--server"), "{err}");
    // Two session timeouts would take 20 seconds.
    assert!(start.elapsed() < Duration::from_secs(8));
}

#[test]
fn a_silent_server_does_not_use_up_a_short_wait() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = TestServer::new("beside-silent");
    let servers = format!(
        "{},{}",
        silent.local_addr().expect("its address"),
        server.address
    );
    // Each command begins with the silent server by an even chance.
    std::thread::scope(|scope| {
        for (number, wait) in ["0", "5000"].repeat(6).into_iter().enumerate() {
            let (path, servers) = (format!("/{number}"), &servers);
            scope.spawn(move || {
                let words = ["lock", &path, "--wait", wait, "--timeout", "30000"];
                let rest = ["--server", servers, "--", "true"];
                let (code, _, err) = finish(grevy(&[&words[..], &rest].concat()));
                assert_eq!(code, 0, "{err}");
            });
        }
    });
}

#[test]
fn grace_longer_than_the_session_allows_is_reported() {
    let server = TestServer::new("long-grace");
    let words = ["lock", "/l", "--timeout", "2000", "--grace", "7000"];
    let (code, _, err) = server.run(&[&words[..], &["--", "true"]].concat());
    assert_eq!(code, 0);
    assert!(err.contains("1000 ms to end instead of 7000"), "{err}");
    let usual = server.run(&["lock", "/l", "--timeout", "2000", "--", "true"]);
    assert_eq!(usual, (0, String::new(), String::new()));
}

#[test]
fn candidates_lead_one_after_another() {
    let server = TestServer::new("elect");
    let mut first = Held::start(&server, &["elect", "/leader", "--id", "one"]);
    let (node, _) = first.held();
    assert!(is_curators(&node, "/leader", "-latch-"), "{node}");
    assert_eq!(server.ok(&["get", &node]), "one");
    let mut second = Held::start(&server, &["elect", "/leader", "--id", "two"]);
    wait_for(&server, "wchs", "Total watches:2");
    assert_eq!(server.ok(&["ls", "/leader"]).lines().count(), 2);
    assert_eq!(first.release().0, 0);
    let (node, _) = second.held();
    assert_eq!(server.ok(&["get", &node]), "two");
    assert_eq!(second.release().0, 0);
}

#[test]
fn semaphore_allows_its_number_of_holders() {
    let server = TestServer::new("semaphore");
    let mut first = Held::start(&server, &["semaphore", "/s", "2"]);
    let (node, _) = first.held();
    assert!(is_curators(&node, "/s/leases", "-lease-"), "{node}");
    let mut second = Held::start(&server, &["semaphore", "/s", "2"]);
    second.held();
    let (code, ..) = server.run(&["semaphore", "/s", "2", "--wait", "0", "--", "true"]);
    assert_eq!(code, 124);
    let mut third = Held::start(&server, &["semaphore", "/s", "2"]);
    assert_eq!(first.release().0, 0);
    third.held();
    assert_eq!(second.release().0, 0);
    assert_eq!(third.release().0, 0);
    assert_eq!(server.ok(&["ls", "/s/leases"]), "");
    assert_eq!(server.ok(&["ls", "/s/locks"]), "");
}

#[test]
fn watch_runs_the_command_for_each_change_in_order() {
    let server = TestServer::new("watch");
    let script = "echo $GREVY_EVENT $GREVY_PATH; test $GREVY_EVENT != changed || exit 9; \
                  test $GREVY_EVENT != deleted || kill -TERM $PPID";
    let child = server
        .command(&["watch", "-r", "/w", "--", "sh", "-c", script])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w/a", "--parents"]);
    server.ok(&["set", "/w/a", "x"]);
    server.ok(&["rm", "/w/a"]);
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(143));
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "grevy: sh ended with 9 for changed /w/a\n",
        "a failure is reported, and the next change runs the command again"
    );
    let told = String::from_utf8(output.stdout).expect("it prints text");
    assert_eq!(
        told,
        "created /w\ncreated /w/a\nchanged /w/a\ndeleted /w/a\n"
    );
}

#[test]
fn watch_once_prints_one_change() {
    let server = TestServer::new("watch-once");
    let child = server
        .command(&["watch", "/w", "--once", "--output", "json"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success());
    let told: serde_json::Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    assert_eq!(
        (told["event"].as_str(), told["path"].as_str()),
        (Some("created"), Some("/w"))
    );
    let zxid = told["zxid"].as_str().expect("it is a string");
    assert!(zxid.starts_with("0x"), "{zxid}");
}

#[test]
fn watch_once_returns_the_exit_code_of_its_command() {
    let server = TestServer::new("watch-code");
    let child = server
        .command(&["watch", "/w", "--once", "--", "sh", "-c", "exit 9"])
        .spawn()
        .expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(9));
}

#[test]
fn watch_ends_at_once_if_the_state_is_reached() {
    let server = TestServer::new("watch-already");
    server.ok(&["create", "/w", "1"]);
    let once = ["watch", "/w", "--once"];
    assert_eq!(server.ok(&once), "created /w\n");
    let command = [&once[..], &["--", "sh", "-c", "exit 9"]].concat();
    assert_eq!(server.run(&command).0, 9);
    let until = |path, state, since: &[&str]| {
        let all = [&["watch", path, "--until", state][..], since].concat();
        server.ok(&all)
    };
    assert_eq!(until("/w", "created", &[]), "created /w\n");
    assert_eq!(until("/none", "deleted", &[]), "deleted /none\n");
    let stat = server.ok(&["stat", "/w", "--output", "json"]);
    let stat: serde_json::Value = serde_json::from_str(&stat).expect("it is JSON");
    let since = ["--since", stat["mzxid"].as_str().expect("it is a string")];
    server.ok(&["set", "/w", "2"]);
    assert_eq!(until("/w", "changed", &since), "changed /w\n");
    server.ok(&["create", "/w/child"]);
    assert_eq!(until("/w", "children", &since), "children /w\n");
}

#[test]
fn watch_until_ignores_other_changes() {
    let server = TestServer::new("watch-until");
    server.ok(&["create", "/w", "1"]);
    let child = server
        .command(&["watch", "/w", "--until", "deleted"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["set", "/w", "2"]);
    server.ok(&["rm", "/w"]);
    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success());
    assert_eq!(String::from_utf8_lossy(&output.stdout), "deleted /w\n");
}

/// Waits until `grevy watch /w` knows that it has its watch. Returns a function that reads its next line.
fn lines_of_watch(server: &TestServer, child: &mut Child) -> impl FnMut() -> String + use<> {
    let mut told = BufReader::new(child.stdout.take().expect("it is piped"));
    let mut next = move || {
        let mut line = String::new();
        told.read_line(&mut line).expect("it prints text");
        line
    };
    wait_for(server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    assert_eq!(next(), "created /w\n");
    server.ok(&["rm", "/w"]);
    assert_eq!(next(), "deleted /w\n");
    next
}

#[test]
fn watch_continues_with_a_new_session() {
    let mut server = TestServer::new("watch-again");
    let mut child = server
        .command(&["watch", "/w", "--timeout", "2000"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let mut next = lines_of_watch(&server, &mut child);
    let start = Instant::now();
    server.kill();
    // After the session is lost, each failed attempt to open a new one is reported, once a second.
    let mut said = BufReader::new(child.stderr.take().expect("it is piped"));
    for _ in 0..3 {
        let mut line = String::new();
        said.read_line(&mut line).expect("it says text");
        assert!(line.contains("is a server running there?"), "{line}");
    }
    assert!(start.elapsed() >= Duration::from_secs(2));
    server.restart();
    assert_eq!(next(), "reconnected /w\n");
    server.ok(&["create", "/w"]);
    assert_eq!(next(), "created /w\n");
    terminate(&child);
    assert_eq!(child.wait().expect("it ends").code(), Some(143));
}

#[test]
fn watch_reports_a_restored_connection() {
    let mut server = TestServer::new("watch-absence");
    let mut child = server
        .command(&["watch", "/w", "--timeout", "30000"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let mut next = lines_of_watch(&server, &mut child);
    server.kill();
    server.restart();
    assert_eq!(next(), "reconnected /w\n");
    terminate(&child);
    assert_eq!(child.wait().expect("it ends").code(), Some(143));
}

#[test]
fn watch_once_goes_on_waiting_for_a_missing_znode_after_a_restart() {
    let mut server = TestServer::new("watch-once-again");
    let child = server
        .command(&["watch", "/w", "--once", "--timeout", "30000"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    wait_for(&server, "wchs", "Total watches:1");
    server.kill();
    server.restart();
    wait_for(&server, "wchs", "Total watches:1");
    server.ok(&["create", "/w"]);
    let ended = child.wait_with_output().expect("it ends");
    assert_eq!(String::from_utf8_lossy(&ended.stdout), "created /w\n");
}

#[test]
fn lock_survives_a_server_restart() {
    let mut server = TestServer::new("absence");
    let mut holder = Held::start(&server, &["lock", "/l", "--timeout", "30000"]);
    let (node, _) = holder.held();
    server.kill();
    server.restart();
    assert_eq!(
        server.ok(&["ls", "/l"]).trim_end(),
        node.trim_start_matches("/l/")
    );
    assert_eq!(holder.release(), (0, String::new()));
    assert_eq!(server.ok(&["ls", "/l"]), "");
}
