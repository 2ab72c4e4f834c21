//! Tests reconfigurations that move the ports of a server.

use crate::client::Client;
use crate::ports::ports;
use crate::test_server::TestServer;
use grevy_proto::ErrorCode;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

const LINES: &str = "initLimit=10\nsyncLimit=5\nstandaloneEnabled=false\nreconfigEnabled=true\n\
                     skipACL=yes\n";

fn free<const N: usize>() -> [SocketAddr; N] {
    ports().map(|port| (Ipv4Addr::LOCALHOST, port).into())
}

fn is_open(address: SocketAddr) -> bool {
    TcpStream::connect(address).is_ok()
}

fn is_closed(address: SocketAddr) -> bool {
    let refused = |error: std::io::Error| error.kind() == ErrorKind::ConnectionRefused;
    TcpStream::connect(address).is_err_and(refused)
}

fn line(quorum: SocketAddr, election: SocketAddr, client: SocketAddr) -> String {
    format!(
        "server.1=127.0.0.1:{}:{}:participant;{client}",
        quorum.port(),
        election.port()
    )
}

#[test]
fn ports_move_and_connections_stay() {
    let [q1, e1, q2, e2, c2] = free();
    let server = format!("server.1=127.0.0.1:{}:{}\n", q1.port(), e1.port());
    let server = TestServer::member("moving", &format!("{LINES}{server}"));
    server.wait_until(|| server.parts.driver.not_serving().is_none(), "it leads");
    let c1 = server.address;
    let mut client = Client::connect(c1);
    // The port does not move if the new one is taken.
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let c3 = taken.local_addr().expect("it is bound");
    assert_eq!(client.reconfigure(&line(q1, e1, c3)), ErrorCode::Ok);
    let wanted = || server.parts.serving.client_port.wanted();
    server.wait_until(|| wanted().is_some_and(|w| w.port == c3.port()), "it knows");
    assert_eq!(client.reconfigure(&line(q2, e2, c2)), ErrorCode::Ok);
    for address in [c2, q2, e2] {
        server.wait_until(|| is_open(address), "it listens at the new port");
    }
    for address in [c1, q1, e1] {
        server.wait_until(|| is_closed(address), "the old port is closed");
    }
    client.create("/on-the-old-connection", b"", 0);
    let mut other = Client::connect(c2);
    assert_eq!(other.get("/on-the-old-connection"), ErrorCode::Ok);
    assert_eq!(client.reconfigure(&line(q2, e2, c3)), ErrorCode::Ok);
    server.wait_until(|| wanted().is_some_and(|w| w.port == c3.port()), "it knows");
    client.create("/behind", b"", 0);
    assert!(is_open(c2), "the new port is taken, and the old one stays");
    drop(taken);
    assert_eq!(client.reconfigure(&line(q2, e2, c3)), ErrorCode::Ok);
    server.wait_until(
        || is_open(c3),
        "the same configuration tries the port again",
    );
}

#[test]
fn without_an_address_for_clients_none_are_served() {
    let [quorum, election, client] = free();
    let name = "moving-away";
    let line = line(quorum, election, client);
    let server = TestServer::unnamed(name, &format!("{LINES}{line}\n"));
    server.wait_until(|| server.parts.driver.not_serving().is_none(), "it leads");
    let mut client = Client::connect(server.address);
    let (without, _) = line.split_once(';').expect("there is an address");
    assert_eq!(client.reconfigure(without), ErrorCode::Ok);
    client.wait_for_end();
    server.wait_until(|| is_closed(server.address), "the port is closed");
}

#[test]
fn the_clients_of_other_ports_stay_when_the_client_port_goes() {
    let [quorum, election, plain, other] = free();
    let line = line(quorum, election, plain);
    let port = other.port();
    let lines = format!("{LINES}{line}\ngrevy.linearizableClientPort={port}\n");
    let server = TestServer::unnamed("moving-one-away", &lines);
    server.wait_until(|| server.parts.driver.not_serving().is_none(), "it leads");
    let (mut leaving, mut staying) = (Client::connect(plain), Client::connect(other));
    let (without, _) = line.split_once(';').expect("there is an address");
    assert_eq!(leaving.reconfigure(without), ErrorCode::Ok);
    leaving.wait_for_end();
    staying.create("/a", b"", 0);
}

#[test]
fn a_change_takes_effect_although_the_files_are_newer_than_the_data() {
    let [quorum, election, moved] = free();
    let (q, e) = (quorum.port(), election.port());
    let lines = format!("{LINES}server.1=127.0.0.1:{q}:{e}\nversion=400000002\n");
    let server = TestServer::member("newer-files", &lines);
    server.wait_until(|| server.parts.driver.not_serving().is_none(), "it leads");
    let mut client = Client::connect(server.address);
    assert_eq!(
        client.reconfigure(&line(quorum, election, moved)),
        ErrorCode::Ok
    );
    server.wait_until(|| is_open(moved), "it listens at the new port");
}
