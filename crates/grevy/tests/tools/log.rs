//! Tests that output which cannot be written, or is not read, neither stops nor delays a server.

use crate::ensemble::free_ports;
use crate::test_server::{TestServer, directory, finish, grevy};
use std::fs::File;
use std::io::{Read, Write, pipe};
use std::net::TcpStream;
use std::process::Stdio;

/// Checks that the server serves clients and stops properly.
fn check(server: TestServer) {
    for name in ["/a", "/b", "/c"] {
        server.ok(&["create", name]);
    }
    server.stop();
}

#[test]
#[cfg(target_os = "linux")]
fn server_survives_a_full_log_disk() {
    let full = || File::options().write(true).open("/dev/full");
    let (stdout, stderr) = (full().unwrap(), full().unwrap());
    let directory = directory("log-full");
    check(TestServer::logging_to(
        directory,
        "",
        stdout.into(),
        stderr.into(),
    ));
}

#[test]
fn server_survives_the_signal_for_files_that_are_too_large() {
    let server = TestServer::new("log-limit");
    server.signal("XFSZ");
    check(server);
}

#[test]
fn server_survives_the_end_of_its_log_reader() {
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    let stdout = writer.try_clone().unwrap();
    let directory = directory("log-unread");
    check(TestServer::logging_to(
        directory,
        "",
        stdout.into(),
        writer.into(),
    ));
}

#[test]
#[cfg(target_os = "linux")]
fn slow_log_reader_delays_no_server_and_learns_of_dropped_lines() {
    let (mut reader, mut writer) = pipe().unwrap();
    // Fills the pipe.
    writer.write_all(&[b'\n'; 64 << 10]).unwrap();
    let directory = directory("log-slow");
    let server = TestServer::logging_to(directory, "", Stdio::null(), writer.into());
    server.ok(&["create", "/a"]);
    let mut before = vec![0; 64 << 10];
    reader.read_exact(&mut before).unwrap();
    server.stop();
    let mut log = String::new();
    reader.read_to_string(&mut log).unwrap();
    let first = log.lines().next().unwrap_or_default();
    assert!(first.contains(" log lines were dropped here"), "{log}");
    assert!(log.contains("stopping"), "{log}");
}

#[test]
fn repeated_lines_are_summed_up_but_the_audit_log_stays_whole() {
    let (mut reader, writer) = pipe().unwrap();
    let [port, _] = free_ports();
    let lines = format!(
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={port}\naudit.enable=true\n"
    );
    let directory = directory("log-repeats");
    let server = TestServer::logging_to(directory, &lines, Stdio::null(), writer.into());
    server.ok(&["create", "/a"]);
    for _ in 0..30 {
        server.ok(&["set", "/a", "x"]);
        let mut admin = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let head =
            "POST /commands/shed HTTP/1.0\r\nAuthorization: digest root:pw\r\nContent-Length: 16";
        write!(admin, "{head}\r\n\r\n{{\"percentage\":0}}").unwrap();
        let answer = std::io::read_to_string(admin).unwrap();
        assert!(answer.contains("connections_shed"), "{answer}");
    }
    server.stop();
    let mut log = String::new();
    reader.read_to_string(&mut log).unwrap();
    let count = |text| log.matches(text).count();
    assert_eq!(count("operation=setData"), 30, "{log}");
    // A slow machine may begin a second period.
    assert!(count("shed_connections") < 30, "{log}");
    assert!(count("more lines like this one in the last") > 0, "{log}");
}

#[test]
fn tool_ends_silently_when_its_output_is_closed() {
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    let mut command = grevy(&["get", "no-path"]);
    command.stdout(writer.try_clone().unwrap()).stderr(writer);
    assert_eq!(command.status().unwrap().code(), Some(141));
    let (code, _, error) = finish(grevy(&["get", "no-path"]));
    assert_eq!((code, error.lines().count()), (2, 1), "{error}");
}
