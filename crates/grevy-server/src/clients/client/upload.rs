//! A connection's part in the limit on [long writes that are being received](crate::clients::uploads).

use super::frames::long_write;
use super::{Client, Serve, Wire};
use grevy_node::Time;
use std::io;
use std::task::{Context, Poll, ready};

impl Serve {
    /// Waits until more bytes may be received. A connection asks for a pass only once bytes have come.
    pub(super) fn poll_pass(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(upload) = self.unhandled.as_ref().and_then(|bytes| long_write(bytes)) else {
            return Poll::Ready(Ok(()));
        };
        let client = &*self.client;
        ready!(client.socket.poll_read_ready(cx))?;
        let now = client.shared.clock.time();
        client.wire().upload_since.get_or_insert(now);
        let backlog = &client.shared.backlog;
        if backlog.uploads().ask(client.id, upload, cx.waker(), now) {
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
    /// Notes that the connection holds so many bytes that it cannot handle yet.
    pub(super) fn note_upload(&self, wire: &Wire, bytes: usize, now: Time) {
        if wire.upload_since.is_some() {
            self.shared.backlog.uploads().received(self.id, bytes, now);
        }
    }

    /// Gives up the connection's pass, or its place in the line for one.
    #[inline]
    pub(super) fn end_upload(&self, wire: &mut Wire) {
        if wire.upload_since.take().is_some() {
            let now = self.shared.clock.time();
            self.shared.backlog.uploads().end(self.id, now);
        }
    }
}
