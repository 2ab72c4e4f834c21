//! Exchanges messages on one connection of the election port.

use super::outbox::Outbox;
use crate::wire::{Reader, Wire, Writer};
use bytes::Buf as _;
use grevy_proto::election::{Notification, split_message};
use std::io;

/// Most bytes that one read takes. A connection holds no more than it has received.
const READ: usize = 4096;

/// A connection on which the hello is over.
#[derive(Debug)]
pub(super) struct Connection {
    /// The connection itself.
    pub(super) wire: Wire,
    /// Bytes that came after the hello.
    pub(super) received: Vec<u8>,
}

/// Exchanges messages until the connection ends, and returns the reason.
pub(super) async fn exchange(
    connection: &mut Connection,
    outbox: &Outbox,
    mut take: impl FnMut(Incoming),
) -> io::Error {
    let Wire { reader, writer, .. } = &mut connection.wire;
    let ended = tokio::select! {
        ended = receive(reader, &mut connection.received, &mut take) => ended,
        ended = send(writer, outbox) => ended,
    };
    match ended {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

/// A message, or the error of one that can be ignored.
pub(super) type Incoming = Result<Notification, grevy_proto::election::NotificationError>;

enum Never {}

async fn receive(
    reader: &mut Reader,
    received: &mut Vec<u8>,
    take: &mut impl FnMut(Incoming),
) -> io::Result<Never> {
    loop {
        let mut bytes = received.as_slice();
        while let Some((message, used)) = split_message(bytes)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?
        {
            take(Notification::decode(message));
            bytes.advance(used);
            // One read may bring thousands of messages. Their answers and the quorum port need this thread, too.
            tokio::task::coop::consume_budget().await;
        }
        let rest = bytes.len();
        received.drain(..received.len() - rest);
        if received.is_empty() {
            // An idle connection holds no more memory than it needs.
            received.shrink_to(READ);
        }
        received.reserve(READ);
        if reader.read_buf(received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

async fn send(writer: &Writer, outbox: &Outbox) -> io::Result<Never> {
    if let Some(message) = outbox.first() {
        writer.write_all(&message).await?;
    }
    loop {
        let message = outbox.next().await;
        writer.write_all(&message).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn other_tasks_run_between_messages_that_came_together() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await;
        drop(listener.accept().await);
        let mut connection = Connection {
            wire: Wire::from(near.unwrap()),
            received: [0, 0, 0, 1, 7].repeat(1000),
        };
        let (other, mut seen) = (tokio::spawn(async {}), Vec::new());
        let take = |_| seen.push(other.is_finished());
        exchange(&mut connection, &Outbox::default(), take).await;
        assert_eq!((seen.len(), seen.last()), (1000, Some(&true)));
    }
}
