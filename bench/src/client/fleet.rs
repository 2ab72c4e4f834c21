//! Thousands of clients that all do the same at the same time, like the processes of a large service.

use super::wire::{self, Session, op};
use super::{Client, Connection, DATA_BYTES, Pool};
use crate::clock::{self, SECOND};
use crate::failure::{Failure, Result};
use rustix::net::sockopt::set_socket_linger;
use std::net::SocketAddr;
use std::time::Duration;

/// The znode that all watch, and the parent of their own znodes.
const PATH: &str = "/fleet";
/// Most handshakes under way.
const WINDOW: usize = 4000;
/// Requests of each client in [`Fleet::read_on`] and [`Fleet::write_on`].
const REPEATS: usize = 10;
/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(60);

pub struct Fleet {
    server: SocketAddr,
    size: usize,
    pool: Pool,
    /// The sessions whose connections are lost.
    lost: Vec<Session>,
}

impl Fleet {
    /// Prepares the server for clients that are not connected yet.
    pub fn new(server: SocketAddr, size: usize) -> Result<Self> {
        Client::connect(server, PATIENCE)?.ensure(PATH, &[0; DATA_BYTES])?;
        Ok(Self {
            server,
            size,
            pool: Pool::empty()?,
            lost: Vec::new(),
        })
    }

    /// Opens new sessions.
    pub fn connect(&mut self) -> Result<()> {
        self.open(&vec![Session::NEW; self.size])
    }

    /// Sets a watch on the same znode for each client.
    pub fn watch(&mut self) -> Result<()> {
        self.ask_all(|_, it| it.get_and_watch(PATH.as_bytes(), clock::now()))
    }

    /// Changes the watched znode, and waits for the events.
    pub fn notify(&mut self) -> Result<()> {
        Client::connect(self.server, PATIENCE)?.set(PATH, &[1; DATA_BYTES])?;
        self.await_all("an event", |pool, index| {
            pool.receive(index, |_, _| {}).map(|()| true)
        })
    }

    /// Creates an ephemeral znode for each client.
    pub fn register(&mut self) -> Result<()> {
        self.ask_all(|index, it| it.create_ephemeral(format!("{PATH}/{index}").as_bytes()))
    }

    /// Lets each client send some gets, one after another.
    pub fn read_on(&mut self) -> Result<()> {
        self.repeat(|it| it.get(PATH.as_bytes(), clock::now()))
    }

    /// Lets each client send some sets, one after another.
    pub fn write_on(&mut self) -> Result<()> {
        self.repeat(|it| it.set(PATH.as_bytes(), &[2; DATA_BYTES], clock::now()))
    }

    /// Connects and registers.
    pub fn start(&mut self) -> Result<()> {
        self.connect()?;
        self.register()
    }

    /// Resets all connections, like a proxy that fails.
    pub fn disconnect(&mut self) -> Result<()> {
        self.lost.clear();
        for connection in self.pool.connections.drain(..) {
            self.lost.push(connection.session());
            set_socket_linger(connection.socket(), Some(Duration::ZERO))?;
        }
        Ok(())
    }

    /// Resumes the sessions after [`Fleet::disconnect`].
    pub fn come_back(&mut self) -> Result<()> {
        let lost = std::mem::take(&mut self.lost);
        self.open(&lost)
    }

    /// Closes all sessions, and then their connections.
    pub fn close(&mut self) -> Result<()> {
        self.send_all(|_, it| it.close())?;
        self.expire()?;
        self.disconnect()
    }

    /// Stays silent until the server has ended all sessions.
    pub fn expire(&mut self) -> Result<()> {
        self.await_all("the end of its session", |pool, index| {
            pool.forget(index);
            Ok(true)
        })?;
        let mut client = Client::connect(self.server, PATIENCE)?;
        client.ask("getAllChildrenNumber", |out, xid| {
            wire::frame(out, |out| {
                wire::header(out, xid, op::COUNT_CHILDREN);
                wire::buffer(out, PATH.as_bytes());
            });
        })?;
        match wire::i32_at(client.answer(), 0) {
            Some(0) => Ok(()),
            _ => Err(Failure::new(
                "the server has closed connections, but their ephemeral znodes remain",
            )),
        }
    }

    fn open(&mut self, sessions: &[Session]) -> Result<()> {
        self.disconnect()?;
        self.pool = Pool::open_each(self.server, sessions, WINDOW, PATIENCE)?.whole()?;
        Ok(())
    }

    fn repeat(&mut self, ask: fn(&mut Connection)) -> Result<()> {
        self.send_all(|_, it| ask(it))?;
        let mut answers = vec![0; self.size];
        self.await_all("its answers", |pool, index| {
            pool.receive(index, |_, _| answers[index] += 1)?;
            let is_done = answers[index] == REPEATS;
            if !is_done && pool.connections[index].in_flight() == 0 {
                ask(&mut pool.connections[index]);
                pool.flush(index)?;
            }
            Ok(is_done)
        })
    }

    fn ask_all(&mut self, ask: impl Fn(usize, &mut Connection)) -> Result<()> {
        self.send_all(ask)?;
        self.pool.drain(PATIENCE)
    }

    fn send_all(&mut self, ask: impl Fn(usize, &mut Connection)) -> Result<()> {
        (0..self.size).try_for_each(|index| {
            ask(index, &mut self.pool.connections[index]);
            self.pool.flush(index)
        })
    }

    /// Calls `take` whenever something arrives at a connection, until `take` has returned `true` for each.
    fn await_all(
        &mut self,
        what: &str,
        mut take: impl FnMut(&mut Pool, usize) -> Result<bool>,
    ) -> Result<()> {
        let deadline = clock::now() + PATIENCE.as_nanos() as u64;
        let (mut taken, mut ready) = (0, Vec::new());
        while taken < self.size {
            if clock::now() > deadline {
                return Err(Failure::new(format!(
                    "not every client got {what} in {PATIENCE:?}"
                )));
            }
            self.pool
                .wait(Some(SECOND), &mut ready)
                .map_err(|(_, error)| error)?;
            for &index in &ready {
                taken += usize::from(take(&mut self.pool, index)?);
            }
        }
        Ok(())
    }
}
