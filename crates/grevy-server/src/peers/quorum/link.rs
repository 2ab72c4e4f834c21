//! One connection of the quorum port: packets both ways, and snapshots between them.
//!
//! Threads that hold the node's lock encode packets into the link's output. They also send for one
//! turn, and the link's task sends the rest. The task reads incoming packets, and
//! hands them to the node in one batch per read.

use super::queue::{Front, Queue};
use super::snapshot_out;
use crate::budget::Budget;
use crate::peers::Events;
use crate::peers::connect::SHORTEST_SILENCE;
use crate::wire::Writer;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;
use grevy_storage::Store;
use grevy_zab::LinkId;
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Time for a closed link to send its queue, and for the other end to close.
const LINGER: Duration = Duration::from_secs(1);
/// Time after which Linux gives up undelivered bytes by itself.
const USUAL_DELIVERY: Duration = Duration::from_secs(15 * 60);
/// Least time between two reports that a join makes progress.
const PROGRESS: Duration = Duration::from_millis(100);

/// A connection, which all threads share.
#[derive(Debug)]
pub struct Link {
    id: LinkId,
    address: SocketAddr,
    /// Whether this server dialled, as learners do.
    dialled: bool,
    out: Mutex<Out>,
    socket: Writer,
    /// Tells the task that it has something to send or to end.
    woken: Notify,
    hung_up: Notify,
    overflowed: Notify,
    silence: Mutex<Silence>,
    ear_changed: Notify,
}

/// The output of a link.
#[derive(Debug, Default)]
struct Out {
    queue: Queue,
    /// Whether the task is sending a snapshot, which nothing may interrupt.
    is_streaming: bool,
    /// Whether that snapshot waits for its file, and not for the other end.
    awaits_file: bool,
    /// Whether the link ends once the queue is sent.
    is_ending: bool,
    /// The bytes that were dropped because the queue was too long, or the connection is closed. The link then ends.
    dropped: Option<usize>,
    /// The last time at which the node was told that the join lags.
    told: Option<Instant>,
}

impl Out {
    fn has_lag_to_tell(&self) -> bool {
        self.queue.join_lags() && self.told.is_none_or(|at| at.elapsed() >= PROGRESS)
    }

    /// Drops the queue, and all later packets.
    fn give_up(&mut self) {
        self.dropped = Some(self.queue.len());
        std::mem::take(&mut self.queue).discard();
    }

    /// Fails if the queue was too long.
    fn check(&self) -> io::Result<()> {
        let Some(mib) = self.dropped.map(|bytes| bytes >> 20) else {
            return Ok(());
        };
        Err(io::Error::other(match self.is_streaming {
            true => format!(
                "more than {mib} MiB were written while the other end took a snapshot; pause bulk writes until that server has joined"
            ),
            false => format!("the other end does not read, and more than {mib} MiB wait for it"),
        }))
    }
}

/// When the other end was last heard, and how long it may be silent.
#[derive(Debug)]
struct Silence {
    heard: Instant,
    patience: Duration,
}

/// The result of an attempt to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    All,
    /// The socket takes no more for now, or the turn is over.
    Some,
    /// A snapshot comes next, which the caller must send.
    UpTo(Zxid),
}

impl Link {
    pub(super) fn new(
        id: LinkId,
        socket: Writer,
        queue: Queue,
        address: SocketAddr,
        dialled: bool,
        patience: Duration,
    ) -> Self {
        Self {
            id,
            address,
            dialled,
            out: Mutex::new(Out {
                queue,
                ..Out::default()
            }),
            socket,
            woken: Notify::new(),
            hung_up: Notify::new(),
            overflowed: Notify::new(),
            silence: Mutex::new(Silence {
                heard: Instant::now(),
                patience,
            }),
            ear_changed: Notify::new(),
        }
    }

    /// The link's id.
    pub fn id(&self) -> LinkId {
        self.id
    }

    /// The address of the other end.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether this server dialled, as learners do.
    pub fn is_dialled(&self) -> bool {
        self.dialled
    }

    /// Number of bytes that wait to be sent.
    pub fn queued(&self) -> usize {
        self.out.lock().queue.len()
    }

    pub(super) fn copied_and_shared(&self) -> (usize, usize) {
        self.out.lock().queue.copied_and_shared()
    }

    /// Whether so much waits behind a snapshot that the snapshot should be finished soon. That would not help a slow learner.
    pub(super) fn has_long_queue(&self) -> bool {
        let out = self.out.lock();
        out.awaits_file && out.queue.len() > out.queue.limit() / 16
    }

    pub(super) fn set_budget(&self, budget: Budget) {
        self.out.lock().queue.budget = budget;
    }

    /// Queues a packet.
    pub fn push(&self, packet: &Packet) {
        self.push_all(std::slice::from_ref(packet));
    }

    /// Queues packets.
    pub fn push_all(&self, packets: &[Packet]) {
        let mut out = self.out.lock();
        if out.is_ending || out.dropped.is_some() {
            return;
        }
        for packet in packets {
            out.queue.push(packet);
            if out.queue.is_too_long() {
                out.give_up();
                self.overflowed.notify_one();
                return self.woken.notify_one();
            }
        }
    }

    /// Queues the body of a snapshot, and the signature that follows it.
    pub fn push_snapshot(&self, zxid: Zxid) {
        let mut out = self.out.lock();
        if !out.is_ending && out.dropped.is_none() {
            out.queue.push_snapshot(zxid);
        }
    }

    /// Accepts no more packets, and ends the link once the queue is sent.
    pub fn hang_up(&self) {
        self.out.lock().is_ending = true;
        self.hung_up.notify_one();
        self.woken.notify_one();
    }

    /// Whether the link was hung up.
    pub fn is_hung_up(&self) -> bool {
        self.out.lock().is_ending
    }

    /// Sets how long the other end may be silent, counted from now. A leader renews this time for a learner
    /// that waits for others. If the learner's machine is gone, the undelivered pings end the link all the same.
    pub fn set_patience(&self, patience: Duration) {
        if let Some(time) = delivery_limit(self.dialled, patience) {
            self.socket.limit_delivery(time);
        }
        let heard = Instant::now();
        *self.silence.lock() = Silence { heard, patience };
        self.ear_changed.notify_one();
    }

    /// Sends as much as the socket takes in one turn, from any thread. The task sends the rest.
    pub fn send_now(&self) {
        let mut out = self.out.lock();
        if out.is_streaming {
            return;
        }
        match self.send(&mut out) {
            Ok(Sent::All) if !out.is_ending && !out.has_lag_to_tell() => {}
            _ => self.woken.notify_one(),
        }
    }

    fn send(&self, out: &mut Out) -> io::Result<Sent> {
        let mut left = out.queue.begin_turn();
        while left > 0 {
            let bytes = match out.queue.front() {
                None => {
                    return match self.socket.try_flush() {
                        Ok(()) => Ok(Sent::All),
                        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Sent::Some),
                        Err(error) => Err(error),
                    };
                }
                Some(Front::Snapshot(zxid)) => return Ok(Sent::UpTo(zxid)),
                Some(Front::Bytes(bytes)) => bytes,
            };
            match self.socket.try_write(&bytes[..bytes.len().min(left)]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    out.queue.advance(n);
                    left -= n;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Some),
                Err(error) => return Err(error),
            }
        }
        Ok(Sent::Some)
    }

    /// Sends the output that other threads have left, until the connection breaks.
    pub(super) async fn keep_sending(
        &self,
        store: &Store,
        max_item: usize,
        events: &dyn Events,
    ) -> io::Error {
        loop {
            if let Err(error) = self.send_all(store, max_item, events).await {
                return error;
            }
        }
    }

    async fn send_all(
        &self,
        store: &Store,
        max_item: usize,
        events: &dyn Events,
    ) -> io::Result<()> {
        let (sent, is_ending) = {
            let mut out = self.out.lock();
            out.check()?;
            let sent = self.send(&mut out)?;
            if let Sent::UpTo(_) = sent {
                out.queue.pop();
                out.is_streaming = true;
            }
            let is_ending = out.is_ending;
            // A thread that waits here may hold the node, and must not wait for another turn.
            MutexGuard::unlock_fair(out);
            (sent, is_ending)
        };
        match sent {
            Sent::All if is_ending => {
                self.socket.end()?;
                // The other end closes now, or the time limit ends the link.
                std::future::pending().await
            }
            Sent::All => {
                self.tell_of_lag(events);
                self.woken.notified().await;
            }
            Sent::Some => {
                tokio::task::yield_now().await;
                self.socket.writable().await?;
                // A learner is silent until UPTODATE has arrived behind a long queue. Only a reader empties a full socket.
                if !self.dialled {
                    self.hear();
                    self.tell_of_lag(events);
                }
            }
            Sent::UpTo(zxid) => {
                self.send_snapshot(store, zxid, max_item, events).await?;
                let mut out = self.out.lock();
                out.is_streaming = false;
                // Everything behind the snapshot would count as new in the next turn.
                out.queue.begin_turn();
            }
        }
        Ok(())
    }

    async fn send_snapshot(
        &self,
        store: &Store,
        zxid: Zxid,
        max_item: usize,
        events: &dyn Events,
    ) -> io::Result<()> {
        let mut chunks = snapshot_out::read(store.clone(), zxid, max_item)?;
        let mut told = Instant::now();
        loop {
            self.out.lock().awaits_file = chunks.is_empty();
            let chunk = chunks.recv().await;
            self.out.lock().awaits_file = false;
            let Some(chunk) = chunk else { break };
            // A snapshot is useless without the packets behind it.
            self.out.lock().check()?;
            let chunk = chunk?;
            let mut rest = chunk.as_slice();
            while !rest.is_empty() {
                self.socket.writable().await?;
                match self.socket.try_write(rest) {
                    Ok(n) => {
                        rest = &rest[n..];
                        // An end that reads is alive, even if it is silent.
                        self.hear();
                        if told.elapsed() >= PROGRESS {
                            told = Instant::now();
                            events.link_flows(self.id);
                            self.tell_of_lag(events);
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
            // A quick learner would keep this thread from the acknowledgements of others.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Tells the node if the learner's join lags. Call this only when the learner has taken bytes.
    fn tell_of_lag(&self, events: &dyn Events) {
        let mut out = self.out.lock();
        if out.has_lag_to_tell() {
            out.told = Some(Instant::now());
            drop(out);
            events.join_lags(self.id);
        }
    }

    /// Notes that something came from the other end.
    pub(super) fn hear(&self) {
        self.silence.lock().heard = Instant::now();
    }

    /// Waits until the other end has been silent for too long.
    pub(super) async fn silence(&self) -> io::Error {
        loop {
            let (deadline, patience) = {
                let silence = self.silence.lock();
                (silence.heard + silence.patience, silence.patience)
            };
            if deadline <= Instant::now() {
                // After SIGCONT, timers fire before the runtime has looked at its sockets.
                tokio::time::sleep(Duration::from_millis(1)).await;
                let text = format!("nothing was heard for {} ms", patience.as_millis());
                return io::Error::new(io::ErrorKind::TimedOut, text);
            }
            tokio::select! {
                () = tokio::time::sleep_until(deadline) => {}
                () = self.ear_changed.notified() => {}
            }
        }
    }

    /// Waits until the queue has been too long, and then for `silence`. A frozen joiner would otherwise stay for `initLimit`.
    /// The wait keeps a serving learner connected for as long as its sessions may wait for its reports.
    pub(super) async fn overflow(&self, silence: Duration) -> io::Error {
        loop {
            self.overflowed.notified().await;
            tokio::time::sleep(silence).await;
            if let Err(error) = self.out.lock().check() {
                return error;
            }
        }
    }

    /// Closes the connection, even if other threads still hold the link.
    pub(super) fn close(&self) {
        self.socket.close();
        self.out.lock().give_up();
    }

    /// Waits until the time limit of a closed link is over.
    pub(super) async fn linger(&self) {
        self.hung_up.notified().await;
        tokio::time::sleep(LINGER).await;
    }
}

/// Returns the time after which undelivered bytes end a link. `None` leaves that to the system.
fn delivery_limit(dialled: bool, patience: Duration) -> Option<Duration> {
    // A dialled link keeps the limit that came with its probes. The learner would wait `initLimit` for a leader that is gone.
    (!dialled && patience < USUAL_DELIVERY).then(|| patience.max(SHORTEST_SILENCE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_for_delivery_never_makes_a_server_wait_longer() {
        for (dialled, patience, expected) in [
            (false, 10, Some(10)),
            (false, 1, Some(6)),
            (false, 60_000, None),
            (true, 20, None),
        ] {
            let limit = delivery_limit(dialled, Duration::from_secs(patience));
            assert_eq!(limit, expected.map(Duration::from_secs));
        }
    }
}
