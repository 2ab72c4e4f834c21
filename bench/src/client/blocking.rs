//! A simple blocking client, for the steps before and between measurements.

use super::wire;
use crate::failure::{Failure, Result};
use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// One session on one blocking socket.
pub struct Client {
    socket: BufReader<TcpStream>,
    next_xid: i32,
    /// The transaction in the last reply.
    zxid: i64,
    out: Vec<u8>,
    frame: Vec<u8>,
}

impl Client {
    /// Connects and opens a session. `patience` is the time limit for each answer.
    pub fn connect(server: SocketAddr, patience: Duration) -> Result<Client> {
        let socket = TcpStream::connect(server)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(patience))?;
        let mut client = Client {
            socket: BufReader::with_capacity(64 << 10, socket),
            next_xid: 1,
            zxid: 0,
            out: Vec::new(),
            frame: Vec::new(),
        };
        wire::connect(
            &mut client.out,
            super::SESSION_TIMEOUT_MS,
            wire::Session::NEW,
        );
        client.send()?;
        client.receive()?;
        if wire::granted_timeout(&client.frame)? <= 0 {
            return Err(Failure::new("the server refused a new session"));
        }
        Ok(client)
    }

    /// Creates a persistent znode, unless it exists.
    pub fn ensure(&mut self, path: &str, data: &[u8]) -> Result<()> {
        let xid = self.xid();
        wire::create(&mut self.out, xid, path.as_bytes(), data);
        match self.call(xid)? {
            0 | wire::ERR_NODE_EXISTS => Ok(()),
            err => Err(Failure::new(format!(
                "create {path} failed with error {err}"
            ))),
        }
    }

    /// Writes a znode's data. Returns the time at which the request was sent, as in
    /// [`crate::clock::now`].
    pub fn set(&mut self, path: &str, data: &[u8]) -> Result<u64> {
        let xid = self.xid();
        wire::set(&mut self.out, xid, path.as_bytes(), data);
        let sent = crate::clock::now();
        match self.call(xid)? {
            0 => Ok(sent),
            err => Err(Failure::new(format!(
                "setData {path} failed with error {err}"
            ))),
        }
    }

    /// Sends the request that `fill` writes for a given xid, and waits for the whole answer.
    /// `what` names the request in errors.
    pub fn ask(&mut self, what: &str, fill: impl FnOnce(&mut Vec<u8>, i32)) -> Result<()> {
        self.expect(0, what, fill)
    }

    /// Like [`Client::ask`], for an answer with the error code `result`.
    pub fn expect(
        &mut self,
        result: i32,
        what: &str,
        fill: impl FnOnce(&mut Vec<u8>, i32),
    ) -> Result<()> {
        let xid = self.xid();
        fill(&mut self.out, xid);
        match self.call(xid)? {
            err if err == result => Ok(()),
            0 => Err(Failure::new(format!(
                "{what} did not fail with error {result}"
            ))),
            err => Err(Failure::new(format!("{what} failed with error {err}"))),
        }
    }

    /// Sends `count` requests at once, and waits for all answers. `fill` writes the request with a
    /// given xid and number. Znodes that exist already are no failure.
    pub fn ask_all(
        &mut self,
        what: &str,
        count: usize,
        fill: impl Fn(&mut Vec<u8>, i32, usize),
    ) -> Result<()> {
        self.send_all(count, fill)?;
        self.receive_all(what, count)
    }

    /// Does the first half of [`Client::ask_all`].
    pub fn send_all(
        &mut self,
        count: usize,
        fill: impl Fn(&mut Vec<u8>, i32, usize),
    ) -> Result<()> {
        for number in 0..count {
            let xid = self.xid();
            fill(&mut self.out, xid, number);
        }
        self.send()
    }

    /// Does the second half of [`Client::ask_all`].
    pub fn receive_all(&mut self, what: &str, count: usize) -> Result<()> {
        for _ in 0..count {
            self.receive()?;
            match wire::Reply::decode(&self.frame)?.err {
                0 | wire::ERR_NODE_EXISTS => {}
                err => return Err(Failure::new(format!("{what} failed with error {err}"))),
            }
        }
        Ok(())
    }

    /// Returns the last transaction that the server had applied when it last answered.
    pub fn zxid(&self) -> i64 {
        self.zxid
    }

    /// Returns the record of the last answer.
    pub fn answer(&self) -> &[u8] {
        self.frame.get(wire::REPLY_HEADER..).unwrap_or_default()
    }

    fn xid(&mut self) -> i32 {
        self.next_xid += 1;
        self.next_xid
    }

    fn call(&mut self, xid: i32) -> Result<i32> {
        self.send()?;
        loop {
            self.receive()?;
            let reply = wire::Reply::decode(&self.frame)?;
            if reply.xid == xid {
                self.zxid = reply.zxid;
                return Ok(reply.err);
            }
        }
    }

    fn send(&mut self) -> Result<()> {
        self.socket.get_mut().write_all(&self.out)?;
        self.out.clear();
        Ok(())
    }

    fn receive(&mut self) -> Result<()> {
        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        self.frame
            .resize(wire::frame_length(i32::from_be_bytes(length))?, 0);
        self.socket.read_exact(&mut self.frame)?;
        Ok(())
    }
}
