//! A client with as many features as these tests need.

use crate::test_server::PATIENCE;
use grevy_proto::acl::perms;
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::jute::frame;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{
    Create, Delete, Nullable, PathOnly, Read as ReadRequest, Reconfig, RequestHeader, SetAcl,
    SetData, WatchOf,
};
use grevy_proto::{Acl, Decode, Encode, ErrorCode, Id, OpCode, Reader, SessionId, Xid, Zxid};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A connection with a session.
pub struct Client {
    pub stream: TcpStream,
    pub session: SessionId,
    xid: i32,
}

impl Client {
    pub fn connect(address: SocketAddr) -> Self {
        Self::connect_for(address, Duration::from_secs(20))
    }

    /// Connects, and asks for a session timeout.
    pub fn connect_for(address: SocketAddr, timeout: Duration) -> Self {
        let mut stream = TcpStream::connect(address).expect("the port is open");
        stream
            .write_all(&connect_frame(timeout))
            .expect("the server takes it");
        Self::connected(stream)
    }

    /// Makes a client from a stream on which a session was requested.
    pub fn connected(stream: TcpStream) -> Self {
        let mut client = Self {
            stream,
            session: SessionId::NONE,
            xid: 0,
        };
        client
            .stream
            .set_read_timeout(Some(PATIENCE))
            .expect("a time limit");
        let patience = client.stream.set_write_timeout(Some(PATIENCE));
        patience.expect("a time limit");
        let answer = client.receive();
        let response = ConnectResponse::decode(&mut Reader::new(&answer)).expect("a response");
        client.session = response.session;
        client
    }

    /// Whether the end of the stream has come already.
    pub fn has_ended(&mut self) -> bool {
        let waits = |waits: bool| self.stream.set_nonblocking(!waits).expect("a socket");
        waits(false);
        let ended = matches!(self.stream.peek(&mut [0]), Ok(0));
        waits(true);
        ended
    }

    pub fn local_address(&self) -> SocketAddr {
        self.stream.local_addr().expect("it is connected")
    }

    /// Creates a znode; ephemeral with 1 for `flags`.
    pub fn create(&mut self, path: &str, data: &[u8], flags: i32) {
        self.request_create(OpCode::Create, path, data, flags);
    }

    /// Creates children in one go, without waiting for each.
    pub fn create_all(&mut self, parent: &str, names: impl Iterator<Item = String>) {
        self.create_all_with(parent, names, 0);
    }

    /// Like [`Client::create_all`]; ephemeral with 1 for `flags`.
    pub fn create_all_with(
        &mut self,
        parent: &str,
        names: impl Iterator<Item = String>,
        flags: i32,
    ) {
        let mut frames = Vec::new();
        let mut last = self.xid;
        for name in names {
            let create = Create {
                path: format!("{parent}/{name}").into(),
                data: Some(b""),
                acl: vec![everybody()],
                flags,
            };
            last += 1;
            let frame = request_frame(Xid(last), OpCode::Create, |out| create.encode(out));
            frames.extend(frame);
        }
        self.stream
            .write_all(&frames)
            .expect("the server takes them");
        self.xid = last;
        // Answers come in order, so this one is the last.
        self.sync();
    }

    /// Creates a container.
    pub fn create_container(&mut self, path: &str) {
        self.request_create(OpCode::CreateContainer, path, b"", 4);
    }

    fn request_create(&mut self, op: OpCode, path: &str, data: &[u8], flags: i32) {
        let create = Create {
            path: path.into(),
            data: Some(data),
            acl: vec![everybody()],
            flags,
        };
        self.request(op, |out| create.encode(out));
    }

    /// Replaces the ensemble by these `server.N=` lines.
    pub fn reconfigure(&mut self, members: &str) -> ErrorCode {
        self.request_change(None, Some(members))
    }

    /// Adds these `server.N=` lines to the ensemble, or replaces lines with the same numbers.
    pub fn join(&mut self, joining: &str) -> ErrorCode {
        self.request_change(Some(joining), None)
    }

    fn request_change(&mut self, joining: Option<&str>, members: Option<&str>) -> ErrorCode {
        let reconfig = Reconfig {
            joining: Nullable(joining.map(Into::into)),
            leaving: Nullable(None),
            members: Nullable(members.map(Into::into)),
            config_id: -1,
        };
        self.request(OpCode::Reconfig, |out| reconfig.encode(out))
    }

    /// Sets a watch.
    pub fn watch(&mut self, op: OpCode, path: &str) {
        let read = ReadRequest {
            path: path.into(),
            watch: true,
        };
        self.request(op, |out| read.encode(out));
    }

    /// Sets a persistent watch.
    pub fn watch_on(&mut self, path: &str) {
        let watch = WatchOf {
            path: path.into(),
            kind: 0,
        };
        self.request(OpCode::AddWatch, |out| watch.encode(out));
    }

    /// Reads data, and returns the error code.
    pub fn get(&mut self, path: &str) -> ErrorCode {
        let read = ReadRequest {
            path: path.into(),
            watch: false,
        };
        self.request(OpCode::GetData, |out| read.encode(out))
    }

    pub fn delete(&mut self, path: &str) {
        let delete = Delete {
            path: path.into(),
            version: -1,
        };
        let code = self.request(OpCode::Delete, |out| delete.encode(out));
        assert_eq!(code, ErrorCode::Ok);
    }

    /// The frame of a setData request. The caller does not wait for the reply.
    pub fn set_frame(path: &str, data: &[u8]) -> Vec<u8> {
        let set = SetData {
            path: path.into(),
            data: Some(data),
            version: -1,
        };
        request_frame(Xid(1_000), OpCode::SetData, |out| set.encode(out))
    }

    /// The frame of a getData request. The caller does not wait for the reply.
    pub fn get_frame(path: &str) -> Vec<u8> {
        let read = ReadRequest {
            path: path.into(),
            watch: false,
        };
        request_frame(Xid(1_001), OpCode::GetData, |out| read.encode(out))
    }

    /// Writes data, and returns the error code.
    pub fn set(&mut self, path: &str, data: &[u8]) -> ErrorCode {
        let set = SetData {
            path: path.into(),
            data: Some(data),
            version: -1,
        };
        self.request(OpCode::SetData, |out| set.encode(out))
    }

    pub fn sync(&mut self) {
        let path = PathOnly { path: "/".into() };
        self.request(OpCode::Sync, |out| path.encode(out));
    }

    /// Sends a ping without waiting for the answer.
    pub fn send_ping(&mut self) {
        self.stream
            .write_all(&request_frame(Xid::PING, OpCode::Ping, |_| {}))
            .expect("the server takes it");
    }

    pub fn ping(&mut self) {
        self.send_ping();
        let answer = self.receive();
        let reply = ReplyHeader::decode(&mut Reader::new(&answer)).expect("a reply");
        assert_eq!(reply.xid, Xid::PING);
    }

    /// Lets only one identity change the root, which everybody may still read.
    pub fn protect_root(&mut self, id: Id) {
        let set_acl = SetAcl {
            path: "/".into(),
            acl: vec![
                Acl {
                    perms: perms::ALL,
                    id,
                },
                Acl {
                    perms: perms::READ,
                    id: Id::ANYONE,
                },
            ],
            version: -1,
        };
        self.request(OpCode::SetAcl, |out| set_acl.encode(out));
    }

    /// Gives a znode to one identity alone.
    pub fn restrict(&mut self, path: &str, id: Id) {
        let set_acl = SetAcl {
            path: path.into(),
            acl: vec![Acl {
                perms: perms::ALL,
                id,
            }],
            version: -1,
        };
        self.request(OpCode::SetAcl, |out| set_acl.encode(out));
    }

    /// Waits for the next event and returns its path.
    pub fn event(&mut self) -> String {
        loop {
            let answer = self.receive();
            let mut reader = Reader::new(&answer);
            let reply = ReplyHeader::decode(&mut reader).expect("a reply");
            if reply.xid == Xid::NOTIFICATION {
                let (_kind, _state) = (reader.int(), reader.int());
                let path = reader.string().ok().flatten();
                return path.expect("an event has a path").into_owned();
            }
        }
    }

    fn request(&mut self, op: OpCode, record: impl FnOnce(&mut Vec<u8>)) -> ErrorCode {
        self.xid += 1;
        let xid = Xid(self.xid);
        self.stream
            .write_all(&request_frame(xid, op, record))
            .expect("the server takes it");
        loop {
            let answer = self.receive();
            let reply = ReplyHeader::decode(&mut Reader::new(&answer)).expect("a reply");
            // Skip events, and replies to requests that were sent as frames.
            if reply.xid == xid {
                return ErrorCode::from_wire(reply.err).expect("a known code");
            }
        }
    }

    /// The next frame, without its length.
    pub fn receive(&mut self) -> Vec<u8> {
        receive(&mut self.stream)
    }

    /// Reads until the server ends the connection.
    pub fn wait_for_end(self) {
        wait_for_end(self.stream);
    }
}

/// Reads until the server ends the connection.
pub fn wait_for_end(mut stream: TcpStream) {
    let mut rest = Vec::new();
    let patience = stream.set_read_timeout(Some(PATIENCE));
    patience.expect("a time limit");
    if let Err(error) = stream.read_to_end(&mut rest) {
        // The server may reset the connection, or close it in order.
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
    }
}

/// A request for a new session.
pub fn connect_frame(timeout: Duration) -> Vec<u8> {
    handshake(SessionId::NONE, &[0; 16], timeout)
}

/// A request to resume a session.
pub fn resume_frame(session: SessionId, timeout: Duration) -> Vec<u8> {
    handshake(session, &session.password(), timeout)
}

fn handshake(session: SessionId, password: &[u8], timeout: Duration) -> Vec<u8> {
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: Zxid::ZERO,
        timeout: timeout.as_millis() as i32,
        session,
        password: Some(password),
        read_only: Some(false),
    };
    let mut bytes = Vec::new();
    frame(&mut bytes, |out| request.encode(out));
    bytes
}

/// A request with its header.
pub fn request_frame(xid: Xid, op: OpCode, record: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let header = RequestHeader { xid, op: op.wire() };
    let mut bytes = Vec::new();
    frame(&mut bytes, |out| {
        header.encode(out);
        record(out);
    });
    bytes
}

fn everybody() -> Acl {
    Acl {
        perms: perms::ALL,
        id: Id::ANYONE,
    }
}

/// The next frame, without its length.
pub fn receive(stream: &mut impl std::io::Read) -> Vec<u8> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).expect("a frame comes");
    let mut answer = vec![0; i32::from_be_bytes(len) as usize];
    stream.read_exact(&mut answer).expect("a whole frame");
    answer
}
