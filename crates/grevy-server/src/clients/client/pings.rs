//! Answers pings ahead of requests that the server holds back.
//!
//! A client leaves its server if a ping has no answer for a third of the session's timeout. A line or a
//! slow watcher may hold its requests back for longer. The client would lose them, and begin again at the end of the line.
//! Therefore a connection that is held back looks for pings among its waiting requests now and then.

use super::frames::{PREFIX, whole_frames};
use super::serve::{Left, State};
use super::{Client, Serve, Wire};
use crate::clients::map::Alarm;
use crate::stats::Batch;
use grevy_node::Time;
use grevy_node::connection::is_ping;
use grevy_proto::OpCode;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

/// Most pings that one look answers. Clients have only one or two under way.
const MOST: usize = 8;
/// Bytes that each look may receive, however short memory is.
const SPARE: usize = 256;
/// Longest time between two looks. A Java client may send a ping only two seconds before it gives up.
pub(super) const RAREST: Duration = Duration::from_millis(1500);
/// The time of the next look for a connection that is not behind with its requests.
pub(super) const NO_LOOK: u64 = 0;

impl Serve {
    /// Waits while the connection accepts no frames. Returns after a look for pings, whose answers must then be sent.
    pub(super) fn poll_pings(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.client.begins_look() {
            return Poll::Pending;
        }
        let client = self.client.clone();
        let Some(_at_work) = client.at_work.try_lock() else {
            return Poll::Pending;
        };
        // With a buffer, new bytes are only appended.
        self.unhandled.get_or_insert_default().reserve_exact(SPARE);
        while self.may_receive_ahead() && self.poll_receive(cx, Left::default())?.is_ready() {}
        self.answer_pings();
        self.unhandled.take_if(|bytes| bytes.is_empty());
        self.account();
        Poll::Ready(Ok(()))
    }

    /// Answers the pings among the received bytes.
    fn answer_pings(&mut self) {
        let (Some(own), Some(mut wire)) = (&mut self.unhandled, self.client.wire_soon()) else {
            return;
        };
        if !self.is_away {
            self.client.answer_pings_in(own, &mut wire);
        } else if let Some(mut bytes) = wire.handed.take() {
            bytes.reserve_exact(own.len());
            bytes.append(own);
            self.client.answer_pings_in(&mut bytes, &mut wire);
            wire.handed = Some(bytes).filter(|bytes| !bytes.is_empty());
        }
    }

    /// Whether bytes wait in the socket, and have room. The end of the stream must stay behind the waiting requests.
    fn may_receive_ahead(&self) -> bool {
        self.count_received();
        let (client, more) = (&*self.client, self.client.unreceived());
        let received = &client.shared.backlog.received;
        let has_room = |buffer: &Vec<u8>| match self.is_away {
            // The memory of further bytes would not be counted.
            true => buffer.len() + more <= SPARE,
            false => received.has_room_ahead(buffer.len() + more, buffer.capacity()),
        };
        more > 0
            && self.state == State::Serving
            && !client.has_ended_tls()
            && self.unhandled.as_deref().is_some_and(has_room)
    }
}

impl Client {
    /// Whether a look for pings is due. Plans the next one, if the connection is held back.
    fn begins_look(&self) -> bool {
        let now = self.shared.clock.time();
        let planned = self.next_look.load(Ordering::Relaxed);
        if now < Time(planned) {
            return false;
        }
        let Some(wire) = self.wire_soon() else {
            // The lock may be taken for another reason than the long request.
            self.plan_look(now);
            return false;
        };
        if !self.is_held_back() && wire.handed.is_none() && !wire.conn.waits_for_watchers() {
            return false;
        }
        let interval = interval(wire.conn.timeout());
        // Clients should try another server if the lines for writes stand still.
        let is_stuck = wire.is_stuck(self.shared.clients.intake.last_answer(), now);
        let lets_pass = wire.has_yielded || wire.conn.lets_pings_pass(now, interval);
        let may_pass = self.shared.is_serving() && !is_stuck && lets_pass;
        drop(wire);
        self.plan_look(now + interval);
        may_pass && planned != NO_LOOK
    }

    /// Makes sure that the task is woken for a look, while its request waits for the thread for long requests.
    pub(super) fn expect_look(&self) {
        match self.next_look.load(Ordering::Relaxed) {
            NO_LOOK => {
                let interval = interval(self.wire().conn.timeout());
                self.plan_look(self.shared.clock.time() + interval);
            }
            planned => self.plan_look(Time(planned)),
        }
    }

    fn plan_look(&self, time: Time) {
        self.next_look.store(time.0, Ordering::Relaxed);
        self.shared.clients.wake_at(self.id, Alarm::Pings, time);
    }

    /// Notes that no request waits any longer. Pings then keep their order until the next wait has lasted a while.
    pub(super) fn end_looks(&self) {
        self.next_look.store(NO_LOOK, Ordering::Relaxed);
    }

    /// Answers the pings among received bytes, and removes them there.
    fn answer_pings_in(&self, bytes: &mut Vec<u8>, wire: &mut Wire) {
        let shared = &*self.shared;
        let pings = places_of_pings(bytes, shared.config.limits.max_buffer as usize);
        let now = shared.clock.time();
        let (stats, input, output) = (*wire.conn.stats(), bytes.len(), wire.conn.buffer().len());
        for place in pings.into_iter().rev() {
            if wire.conn.answer_ping_ahead(now, &shared.node_config) {
                shared.stats.operations().count(OpCode::Ping.wire());
                bytes.drain(place);
            }
        }
        wire.is_incomplete = !bytes.is_empty();
        let batch = Batch::Received {
            bytes: input - bytes.len(),
        };
        let answered = wire.conn.buffer().len() - output;
        shared
            .stats
            .count(batch, &stats, wire.conn.stats(), answered);
    }
}

/// The time between two looks, by the session's timeout. Leaves room for a late timer, and for kazoo's early time-outs.
pub(super) fn interval(timeout: Duration) -> Duration {
    (timeout / 8).clamp(Duration::from_millis(10), RAREST)
}

/// Finds the first pings among the whole frames. A frame above `limit` ends the search.
fn places_of_pings(bytes: &[u8], limit: usize) -> Vec<Range<usize>> {
    let mut end = 0;
    let places = whole_frames(bytes, limit).filter_map(|frame| {
        let start = end;
        end += PREFIX + frame.len();
        is_ping(frame).then_some(start..end)
    });
    places.take(MOST).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PING: [u8; 12] = [0, 0, 0, 8, 0xff, 0xff, 0xff, 0xfe, 0, 0, 0, 11];

    #[test]
    fn only_whole_frames_are_taken_for_pings() {
        let around_ping = [&[0, 0, 0, 12], &PING[..]].concat();
        let bytes = [&PING[..], &around_ping, &PING, &PING[..11]].concat();
        assert_eq!(places_of_pings(&bytes, 100), [0..12, 28..40]);
        assert_eq!(places_of_pings(&bytes, 11).len(), 1);
    }

    #[test]
    fn a_flood_of_pings_gets_few_early_answers() {
        assert_eq!(places_of_pings(&PING.repeat(1000), 100).len(), MOST);
    }
}
