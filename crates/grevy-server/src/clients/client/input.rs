//! A connection's input: the bytes in its socket, and before these any that were [spilled](crate::clients::spill).

use super::hearing::CLOGGED;
use super::{Client, pings};
use crate::clients::map::Alarm;
use crate::clients::spill::{PORTION, Spill};
use grevy_node::Time;
use parking_lot::Mutex;
use socket2::SockRef;
use std::io::{self, Read as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::Interest;

/// Time without progress of the output, after which a client that sends much may be blocked.
const STANDSTILL: Duration = Duration::from_millis(50);

/// The spill of a connection. Most never have one.
#[derive(Debug, Default)]
pub(super) struct Spilled {
    len: AtomicUsize,
    /// Only the connection's task takes this lock.
    spill: Mutex<Option<Box<Spill>>>,
}

impl Spilled {
    #[inline]
    pub fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }
}

impl Client {
    /// Bytes that wait to be received.
    pub(super) fn unreceived(&self) -> usize {
        self.in_socket().saturating_add(self.spilled.len())
    }

    fn in_socket(&self) -> usize {
        let bytes = rustix::io::ioctl_fionread(&self.socket).unwrap_or(0);
        bytes.try_into().unwrap_or(usize::MAX)
    }

    /// Waits until there is something to receive.
    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.spilled.len() {
            0 => self.socket.poll_read_ready(cx),
            _ => Poll::Ready(Ok(())),
        }
    }

    /// Receives the next bytes; none at the end of the stream.
    #[inline]
    pub(super) fn poll_receive(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        match self.spilled.len() {
            0 => self.poll_socket(cx, buffer),
            _ => Poll::Ready(Ok(self.receive_spilled(buffer))),
        }
    }

    fn poll_socket(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.socket.poll_read_ready(cx))?;
            let mut received = None;
            let tried = self.socket.try_io(Interest::READABLE, || {
                let n = (&*SockRef::from(&self.socket)).read(buffer)?;
                received = Some(n);
                // A read that does not fill the buffer has emptied the socket, which then signals
                // new bytes.
                match n > 0 && n < buffer.len() {
                    true => Err(io::ErrorKind::WouldBlock.into()),
                    false => Ok(()),
                }
            });
            match (received, tried) {
                (Some(n), _) => return Poll::Ready(Ok(n)),
                (None, Err(error)) if error.kind() != io::ErrorKind::WouldBlock => {
                    return Poll::Ready(Err(error));
                }
                (None, _) => {}
            }
        }
    }

    #[cold]
    fn receive_spilled(&self, buffer: &mut [u8]) -> usize {
        let pop = |spill: &mut Box<Spill>| spill.pop(&self.shared.backlog.spills, buffer);
        let len = self.spilled.spill.lock().as_mut().map_or(0, pop);
        if self.spilled.len.fetch_sub(len, Ordering::Relaxed) == len {
            self.end_spill();
        }
        len
    }

    /// Spills some bytes if the client may be blocked in a write, and returns their number. Call this while the socket takes no output.
    pub(super) fn poll_spill(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        // Most slow readers send nothing, and need no alarm.
        ready!(self.socket.poll_read_ready(cx))?;
        let shared = &*self.shared;
        let mut spill = self.spilled.spill.lock();
        if let Some(progress) = self.watch_for_standstill() {
            // A portion is not put off: late bytes from a frozen client's system would count as a sign of life.
            let portion = match shared.backlog.is_short() {
                true => 0,
                false => PORTION + shared.config.limits.max_buffer as usize,
            };
            spill.get_or_insert_default().allow(portion, progress);
        }
        let Some(spill) = &mut *spill else {
            return Poll::Pending;
        };
        let most = spill.reserve(&shared.backlog.spills).min(buffer.len());
        let len = match most {
            0 => 0,
            _ => ready!(self.poll_socket(cx, &mut buffer[..most]))?,
        };
        // The socket tells the end of the stream again, behind the spilled bytes.
        if len == 0 {
            return Poll::Pending;
        }
        spill.push(&buffer[..len]);
        self.spilled.len.fetch_add(len, Ordering::Relaxed);
        Poll::Ready(Ok(len))
    }

    /// Returns the last progress of the output if both directions stand still. Plans the next look, because further bytes wake nobody.
    fn watch_for_standstill(&self) -> Option<Time> {
        let wire = self.wire();
        let (progress, timeout) = (wire.held.last_progress(), wire.conn.timeout());
        drop(wire);
        let (clients, now) = (&self.shared.clients, self.shared.clock.time());
        let pause = (now - progress)
            .min(pings::interval(timeout))
            .max(STANDSTILL);
        clients.wake_at(self.id, Alarm::Standstill, now + pause);
        (now - progress >= STANDSTILL && self.in_socket() >= CLOGGED).then_some(progress)
    }

    /// Gives back the room of the spill.
    pub(super) fn end_spill(&self) {
        if let Some(spill) = self.spilled.spill.lock().take() {
            spill.end(&self.shared.backlog.spills);
        }
    }
}
