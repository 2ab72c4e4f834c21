//! A connection's part in the limits on [received requests](crate::clients::received), and on
//! [long ones that are being received](crate::clients::uploads).

use super::frames::unfinished;
use super::{Client, Serve, Wire};
use crate::clients::backlog::LARGE_OUTPUT;
use crate::clients::uploads::{Kind, Upload};
use grevy_node::Time;
use std::io;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

/// Bytes at once from which on the system may begin to enlarge a socket's buffer.
const BULK: usize = 16 << 10;

impl Serve {
    /// Counts the buffer of the unhandled bytes among those of all connections.
    #[inline]
    pub(super) fn count_received(&self) {
        // A buffer keeps its count while the thread for long requests has it.
        if !self.is_away {
            let buffer = self.unhandled.as_ref();
            self.client
                .count_buffer(buffer.map_or(0, |it| it.capacity()));
        }
    }

    /// The most bytes that may be received at once.
    #[inline]
    pub(super) fn most_to_receive(&self) -> usize {
        let missing = || self.unfinished().map_or(0, |(_, it)| it.len - it.received);
        self.client.shared.backlog.received.most(missing)
    }

    /// Limits the socket's buffer for input if the client sends much. So many bytes have just been `received`.
    #[inline]
    pub(super) fn limit_input(&self, received: usize) {
        let client = &*self.client;
        // The thread for long requests may hold the connection's lock.
        if received + client.buffered.load(Ordering::Relaxed) >= BULK
            && let Some(mut wire) = client.wire.try_lock()
        {
            wire.buffers
                .limit_input(&client.shared.backlog.sockets, &client.socket);
        }
    }

    fn unfinished(&self) -> Option<(Kind, Upload)> {
        unfinished(self.unhandled.as_ref()?)
    }

    /// Waits until more bytes may be received. A connection asks for a pass only once bytes have come.
    pub(super) fn poll_pass(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let client = &*self.client;
        let backlog = &client.shared.backlog;
        let needs_pass = |&(kind, upload): &_| backlog.received.needs_pass(kind, upload);
        let Some((kind, upload)) = self.unfinished().filter(needs_pass) else {
            return Poll::Ready(Ok(()));
        };
        // The next turn parks the connection.
        if client.waits_for_answers_first(kind) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(client.poll_readable(cx))?;
        let now = client.shared.clock.time();
        client.wire().upload.get_or_insert((kind, now));
        if backlog
            .uploads(kind)
            .ask(client.id, upload, cx.waker(), now)
        {
            return Poll::Ready(Ok(()));
        }
        backlog.ask_for_care();
        if self.shrink() {
            self.account();
        }
        Poll::Pending
    }
}

impl Client {
    /// Whether a request that needs a pass must wait until the earlier ones are answered. If so, makes it wait.
    ///
    /// A read must hold no pass while it waits for its client's writes. A write loses its pass when long answers fill the socket,
    /// and its received part would then stay beside those of the next senders.
    fn waits_for_answers_first(&self, kind: Kind) -> bool {
        let mut wire = self.wire();
        let may_lose_pass = wire.upload.is_none()
            && wire.conn.bytes_expected() > LARGE_OUTPUT
            && self.shared.backlog.is_short();
        (kind == Kind::Read || may_lose_pass) && wire.conn.wait_for_answers()
    }

    /// Notes the size of the task's buffer, in bytes. Only the task calls this.
    #[inline]
    pub(super) fn count_buffer(&self, size: usize) {
        let before = self.buffered.load(Ordering::Relaxed);
        if size != before {
            self.buffered.store(size, Ordering::Relaxed);
            self.shared.backlog.received.resize(before, size);
        }
    }

    /// Notes that the connection holds so many bytes that it cannot handle yet.
    pub(super) fn note_upload(&self, wire: &Wire, bytes: usize, now: Time) {
        if let Some((kind, _)) = wire.upload {
            self.shared
                .backlog
                .uploads(kind)
                .received(self.id, bytes, now);
        }
    }

    /// Gives up the connection's pass, or its place in the line for one.
    #[inline]
    pub(super) fn end_upload(&self, wire: &mut Wire) {
        if let Some((kind, _)) = wire.upload.take() {
            let now = self.shared.clock.time();
            self.shared.backlog.uploads(kind).end(self.id, now);
        }
    }
}
