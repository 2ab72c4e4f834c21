//! Drives many connections with one epoll instance on one thread.

use super::connection::{Connection, Operation, Pending};
use super::wire::Session;
use crate::clock::{self, MILLISECOND, SECOND};
use crate::failure::{Failure, Result};
use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

/// Largest number of bytes to read from a connection at a time.
const SCRATCH_BYTES: usize = 256 << 10;
/// Pause before another attempt after a connection was refused or lost.
const RETRY_PAUSE: u64 = 20 * MILLISECOND;

/// Interval of pings on open sessions while others are still being opened.
const PING_INTERVAL: u64 = 10 * SECOND;

/// Open connections, numbered from 0.
pub struct Pool {
    pub connections: Vec<Connection>,
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    scratch: Vec<u8>,
    /// True if a single connection uses blocking reads, which saves a system call per request.
    blocking: bool,
}

/// The result of opening sessions.
pub struct Opened {
    pub pool: Pool,
    /// Nanoseconds from the first attempt to the last open session.
    pub elapsed: u64,
    /// Number of failed attempts to connect that were repeated.
    pub retries: u64,
    /// Number of sessions that did not open in time.
    pub missing: usize,
}

impl Opened {
    /// Returns the pool if no session is missing.
    pub fn whole(self) -> Result<Pool> {
        let seconds = self.elapsed / SECOND;
        match self.missing {
            0 => Ok(self.pool),
            missing => Err(Failure::new(format!(
                "{missing} sessions did not open in {seconds} s"
            ))),
        }
    }
}

impl Pool {
    pub(super) fn empty() -> Result<Pool> {
        Ok(Pool {
            connections: Vec::new(),
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            events: Vec::with_capacity(1024),
            scratch: vec![0; SCRATCH_BYTES],
            blocking: false,
        })
    }

    /// Opens `count` sessions within `patience`, with at most `window` handshakes at a time.
    pub fn open(
        server: SocketAddr,
        count: usize,
        window: usize,
        patience: Duration,
    ) -> Result<Opened> {
        Pool::open_each(server, &vec![Session::NEW; count], window, patience)
    }

    /// Like [`Pool::open`], for sessions that may exist already.
    pub(super) fn open_each(
        server: SocketAddr,
        sessions: &[Session],
        window: usize,
        patience: Duration,
    ) -> Result<Opened> {
        let start = clock::now();
        let deadline = start + patience.as_nanos() as u64;
        let (mut pool, count) = (Pool::empty()?, sessions.len());
        let (mut open, mut retries) = (0, 0);
        let mut again: VecDeque<(u64, usize)> = VecDeque::new();
        let mut ready = Vec::new();
        let mut next_ping = start + PING_INTERVAL;
        while open < count {
            let handshakes = pool.connections.len() - open - again.len();
            for _ in handshakes..window.min(count - pool.connections.len() + handshakes) {
                let connection = Connection::start(server, sessions[pool.connections.len()])?;
                pool.register(&connection, pool.connections.len())?;
                pool.connections.push(connection);
            }
            let now = clock::now();
            if now > deadline {
                break;
            }
            if now > next_ping {
                next_ping = now + PING_INTERVAL;
                pool.ping_idle();
            }
            while let Some(&(due, index)) = again.front() {
                if due > now {
                    break;
                }
                again.pop_front();
                let connection = Connection::start(server, sessions[index])?;
                pool.register(&connection, index)?;
                pool.connections[index] = connection;
            }
            let mut broken = Vec::new();
            if let Err((index, _)) = pool.wait(Some(10 * MILLISECOND), &mut ready) {
                broken.push(index);
                ready.clear();
            }
            for &index in &ready {
                let granted = |_, pending: Pending| {
                    open += usize::from(pending.operation == Operation::Connect);
                };
                if pool.receive(index, granted).is_err() {
                    broken.push(index);
                }
            }
            for index in broken {
                // An open session that the server has closed counts as missing again.
                open -= usize::from(pool.connections[index].in_flight() == 0);
                retries += 1;
                again.push_back((clock::now() + RETRY_PAUSE, index));
                pool.forget(index);
            }
        }
        Ok(Opened {
            pool,
            elapsed: clock::now() - start,
            retries,
            missing: count - open,
        })
    }

    /// Switches a single connection to blocking reads, which replace [`wait`](Pool::wait). Does
    /// nothing if there are more.
    pub fn prefer_blocking(&mut self) -> Result<()> {
        if let [only] = self.connections.as_slice() {
            only.socket().set_nonblocking(false)?;
            only.socket()
                .set_read_timeout(Some(Duration::from_secs(30)))?;
            self.blocking = true;
        }
        Ok(())
    }

    /// Waits until connections can be read, for at most `timeout` nanoseconds. Also sends bytes
    /// that did not fit before. An error has the number of the broken connection.
    #[inline]
    pub fn wait(
        &mut self,
        timeout: Option<u64>,
        ready: &mut Vec<usize>,
    ) -> std::result::Result<(), (usize, Failure)> {
        ready.clear();
        if self.blocking {
            ready.push(0);
            return Ok(());
        }
        let timeout = timeout.map(|ns| Timespec {
            tv_sec: (ns / SECOND) as i64,
            tv_nsec: (ns % SECOND) as _,
        });
        self.events.clear();
        match epoll::wait(
            &self.epoll,
            rustix::buffer::spare_capacity(&mut self.events),
            timeout.as_ref(),
        ) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err((0, error.into())),
        }
        for at in 0..self.events.len() {
            let event = self.events[at];
            // Copies the fields, because the kernel's record is packed.
            let (index, flags) = (event.data.u64() as usize, event.flags);
            if flags.contains(EventFlags::OUT) {
                self.flush(index).map_err(|error| (index, error))?;
            }
            if flags.intersects(EventFlags::IN | EventFlags::HUP | EventFlags::ERR) {
                ready.push(index);
            }
        }
        Ok(())
    }

    /// See [`Connection::receive`].
    #[inline]
    pub fn receive(&mut self, index: usize, report: impl FnMut(u64, Pending)) -> Result<()> {
        self.connections[index].receive(&mut self.scratch, report)
    }

    /// Sends a connection's queued requests, now or as soon as the socket has room.
    #[inline]
    pub fn flush(&mut self, index: usize) -> Result<()> {
        let connection = &mut self.connections[index];
        let left = connection.flush()?;
        if left != connection.watches_room {
            connection.watches_room = left;
            let flags = if left {
                EventFlags::IN | EventFlags::OUT
            } else {
                EventFlags::IN
            };
            epoll::modify(
                &self.epoll,
                connection.socket(),
                EventData::new_u64(index as u64),
                flags,
            )?;
        }
        Ok(())
    }

    /// Waits until all requests are answered, for at most `patience`.
    pub fn drain(&mut self, patience: Duration) -> Result<()> {
        let deadline = clock::now() + patience.as_nanos() as u64;
        let mut ready = Vec::new();
        while self
            .connections
            .iter()
            .any(|connection| connection.in_flight() > 0)
        {
            let now = clock::now();
            if now > deadline {
                return Err(Failure::new(format!(
                    "requests unanswered after {patience:?}"
                )));
            }
            self.wait(Some(deadline - now), &mut ready)
                .map_err(|(_, error)| error)?;
            for &index in &ready {
                self.receive(index, |_, _| {})?;
            }
        }
        Ok(())
    }

    /// Closes all sessions, and ignores failures.
    pub fn close(mut self) {
        for index in 0..self.connections.len() {
            self.connections[index].close();
            // A connection that fails here is closed too.
            let _ = self.flush(index);
        }
        let _ = self.drain(Duration::from_secs(2));
    }

    /// Sends a ping on every connection without a request in flight.
    pub fn ping_idle(&mut self) {
        for index in 0..self.connections.len() {
            if self.connections[index].in_flight() == 0 {
                self.connections[index].ping();
                // The next read reports a broken connection.
                let _ = self.flush(index);
            }
        }
    }

    fn register(&self, connection: &Connection, index: usize) -> Result<()> {
        let flags = EventFlags::IN | EventFlags::OUT;
        Ok(epoll::add(
            &self.epoll,
            connection.socket(),
            EventData::new_u64(index as u64),
            flags,
        )?)
    }

    /// Stops waiting for a connection.
    pub(super) fn forget(&self, index: usize) {
        // Fails only for a socket that epoll has already removed.
        let _ = epoll::delete(&self.epoll, self.connections[index].socket());
    }
}
