//! The task that reads a link, and manages it until it ends.

use super::link::Link;
use super::links::Links;
use super::snapshot_in::{Incoming, ReceiveError, SnapshotSettings};
use crate::peers::secure::explain_end;
use crate::peers::{Events, LearnerPort};
use crate::wire::Reader;
use bytes::Buf as _;
use grevy_proto::Zxid;
use grevy_proto::quorum::{Packet, PacketError, Parser};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// Least room for one read, in bytes.
const READ: usize = 64 << 10;
/// Most bytes of room that the buffer keeps after a long packet, such as a restore.
const KEPT: usize = 8 << 20;
/// Interval in which the node is told that a long packet is still arriving.
const FLOW: Duration = Duration::from_millis(20);
/// Time of work after which the other links of the thread are read first.
const TURN: Duration = Duration::from_millis(2);

/// The task of one link.
pub(super) struct Task {
    pub(super) link: Arc<Link>,
    pub(super) links: Arc<Links>,
    pub(super) events: Arc<dyn Events>,
    pub(super) snapshots: SnapshotSettings,
    /// The time for which a server that has joined may be silent.
    pub(super) silence: Duration,
    /// Bytes that were received and are not handled yet.
    pub(super) received: Vec<u8>,
    /// The port at which the link was accepted, until the node knows of the link. `None` if this
    /// server dialled.
    pub(super) accepted: Option<LearnerPort>,
}

/// The packets at the start of what was received.
struct Batch {
    packets: Vec<Packet>,
    /// Number of bytes that they take.
    used: usize,
    /// The snapshot that comes next, if one does.
    snapshot: Option<Zxid>,
    /// The error, if the next bytes are not a packet.
    error: Option<PacketError>,
}

impl Task {
    /// Serves the link until it ends.
    pub(super) async fn run(mut self, mut reader: Reader) {
        let link = self.link.clone();
        let store = self.snapshots.store.clone();
        // The longest item has two fields and some bytes around them.
        let max_item = self
            .snapshots
            .field_limit
            .saturating_mul(2)
            .saturating_add(4096);
        let (events, silence) = (self.events.clone(), self.silence);
        let ended = tokio::select! {
            error = self.receive(&mut reader) => error,
            error = link.keep_sending(&store, max_item, &*events) => error,
            error = link.overflow(silence) => error,
            () = link.linger() => io::ErrorKind::TimedOut.into(),
        };
        self.links.remove(link.id());
        link.close();
        // If the node hung up, it has forgotten the link already.
        if !link.is_hung_up() {
            let insecure = explain_end(&ended);
            let is_refused = insecure.is_some();
            let why = insecure.unwrap_or_else(|| ended.to_string());
            let cause = crate::peers::own_pause(&*self.events);
            let address = link.address();
            info!("quorum connection with {address} ended: {why}{cause}");
            match is_refused {
                true => self.events.link_refused(link.id()),
                false => self.events.link_lost(link.id()),
            }
        }
    }

    async fn receive(&mut self, reader: &mut Reader) -> io::Error {
        let mut incomplete_since = None;
        let mut worked = Duration::ZERO;
        loop {
            let (before, began) = (self.received.len(), Instant::now());
            if let Err(error) = self.handle(reader).await {
                return error;
            }
            worked += began.elapsed();
            if worked >= TURN {
                worked = Duration::ZERO;
                tokio::task::yield_now().await;
            }
            let is_incomplete = before > 0 && self.received.len() == before;
            if !is_incomplete || self.accepted.is_some() {
                incomplete_since = None;
            } else if incomplete_since.get_or_insert_with(Instant::now).elapsed() >= FLOW {
                incomplete_since = Some(Instant::now());
                self.events.link_flows(self.link.id());
            }
            if let Err(error) = self.read(reader).await {
                return error;
            }
        }
    }

    /// Reads more bytes, within the time for which the other end may be silent.
    async fn read(&mut self, reader: &mut Reader) -> io::Result<()> {
        self.received.reserve(READ);
        let read = tokio::select! {
            // Bytes that have waited for this thread are no silence.
            biased;
            read = reader.read_buf(&mut self.received) => read?,
            late = self.link.silence() => return Err(late),
        };
        self.link.hear();
        match read {
            0 => Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the other end closed it",
            )),
            _ => Ok(()),
        }
    }

    /// Hands complete packets to the node, and receives the snapshots between them.
    async fn handle(&mut self, reader: &mut Reader) -> io::Result<()> {
        // After a hang-up, the received bytes may begin in the middle of a packet.
        while !self.link.is_hung_up() {
            let batch = self.batch();
            self.received.drain(..batch.used);
            if batch.used > KEPT {
                self.received.shrink_to(KEPT);
            }
            if !batch.packets.is_empty() && !self.link.is_hung_up() {
                let accepted = self.accepted.take();
                self.events
                    .link_packets(self.link.id(), accepted, batch.packets);
            }
            if let Some(error) = batch.error {
                warn!("from {}: {error}", self.link.address());
                return Err(io::Error::new(io::ErrorKind::InvalidData, error));
            }
            match batch.snapshot {
                Some(zxid) if !self.link.is_hung_up() => self.take_up(zxid, reader).await?,
                _ => break,
            }
        }
        if self.link.is_hung_up() {
            self.received.clear();
        }
        Ok(())
    }

    fn batch(&self) -> Batch {
        let mut batch = Batch {
            packets: Vec::new(),
            used: 0,
            snapshot: None,
            error: None,
        };
        let mut bytes = self.received.as_slice();
        let mut parser = Parser::default();
        while batch.snapshot.is_none() {
            match parser.parse(bytes, self.snapshots.field_limit) {
                Ok(Some((packet, used))) => {
                    if let Packet::Snap(zxid) = packet {
                        batch.snapshot = Some(zxid);
                    }
                    batch.packets.push(packet);
                    batch.used += used;
                    bytes.advance(used);
                }
                Ok(None) => break,
                Err(error) => {
                    batch.error = Some(error);
                    break;
                }
            }
        }
        batch
    }

    /// Receives the snapshot that comes next.
    async fn take_up(&mut self, zxid: Zxid, reader: &mut Reader) -> io::Result<()> {
        if !self.link.is_dialled() {
            return Err(io::Error::other("a learner sent a snapshot"));
        }
        info!(
            "receiving the leader's snapshot {zxid} from {}",
            self.link.address()
        );
        let (settings, large) = (self.snapshots.clone(), self.events.large_tree());
        let incoming = Incoming::begin(settings, large, zxid, self.link.id().0)?;
        loop {
            let chunk = std::mem::take(&mut self.received);
            if !chunk.is_empty()
                && let Err(beyond) = incoming.feed(chunk).await
            {
                self.received = beyond;
                break;
            }
            // A wait for this server's own disk is no silence of the leader.
            self.link.hear();
            tokio::select! {
                read = self.read(reader) => read?,
                () = incoming.is_full() => break,
            }
        }
        let (arrived, mut rest) = incoming.finish().await.map_err(|error| {
            if !matches!(error, ReceiveError::CutShort) {
                warn!("{error}; asking for it again");
            }
            match error {
                ReceiveError::Full(_) => {
                    let why = error.to_string();
                    self.events.snapshot_without_room(self.link.id(), why);
                    io::Error::new(io::ErrorKind::StorageFull, error)
                }
                error => io::Error::other(error),
            }
        })?;
        rest.append(&mut self.received);
        self.received = rest;
        self.link.hear();
        self.events.snapshot_arrived(self.link.id(), arrived);
        Ok(())
    }
}
