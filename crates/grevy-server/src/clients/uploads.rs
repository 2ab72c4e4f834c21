//! Limits the long writes that are being received, or wait to be handled.
//!
//! A write must be whole before it frees any memory. A thousand clients that send one at the same time would all be
//! half done. A connection therefore needs a pass to go on with a long write. Without one, the rest stays in the socket.
//!
//! A client that sends too slowly loses its pass to the next in line, and asks again when more bytes come. If it
//! had made progress, it then goes first: its part takes up memory, and a busy network stops every sender at times.
//! Senders that are steady but slow take turns, as long as their parts take up little memory.
//!
//! While [many requests wait](super::received), shorter writes need a pass, too. Long reads then follow the same rules.

use super::backlog;
use super::fair_line::FairLine;
use grevy_node::{ClientId, Time};
use hashbrown::{HashMap, HashSet};
use std::task::Waker;
use std::time::Duration;

/// Writes need a pass from this length on, in bytes.
pub const LONG: usize = 64 << 10;
/// Room for the writes with a pass on a machine with much memory, in bytes.
const ROOM: usize = 64 << 20;
const STEP: usize = backlog::STEP as usize;
/// Time without progress after which a pass goes to the next in line.
const PATIENCE: Duration = backlog::SHORT_PATIENCE;
/// Replaces [`PATIENCE`] while other writes become whole. The network is busy then, and more senders would not help.
const LONG_PATIENCE: Duration = Duration::from_secs(3);
/// Replaces [`PATIENCE`] while no write makes progress, unless a sender has lately come back after such a rest.
const SHORT_PATIENCE: Duration = Duration::from_millis(30);
/// Time after which even a steady sender gives way to those who wait.
const TURN: Duration = Duration::from_secs(1);

/// Each kind of request has passes of its own. Reads must not wait for a stalled disk, nor writes for slow readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A request that the connection answers itself.
    Read,
    /// A request for the node.
    Write,
}

impl Kind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Read, Self::Write];
}

/// A request that has begun to arrive.
#[derive(Debug, Clone, Copy)]
pub struct Upload {
    /// Bytes of the whole request.
    pub len: usize,
    /// Bytes that have arrived.
    pub received: usize,
}

/// A write that may be received.
#[derive(Debug)]
struct Pass {
    /// The write as it was at the time `since`.
    upload: Upload,
    /// The time of the last progress, or the begin of the pass.
    since: Time,
    begun: Time,
    has_progressed: bool,
}

/// The passes, and the connections that wait for one.
#[derive(Debug)]
pub struct Uploads {
    /// No further pass is given while the writes that have one are this long together, in bytes. No turn ends while the
    /// parts of those who wait have half as many.
    room: usize,
    passes: HashMap<ClientId, Pass>,
    /// Length of all writes with a pass, in bytes.
    bytes: usize,
    /// The time of the last progress of any write.
    last_progress: Time,
    /// The time at which an interrupted sender last came back. A distant sender rests for each round trip.
    last_return: Option<Time>,
    /// The time at which a write last became whole.
    last_whole: Option<Time>,
    /// Connections that have lost a pass with which they had made progress.
    interrupted: HashSet<ClientId>,
    /// The parts of steady senders whose turns have ended, in bytes, until they ask again.
    resting: HashMap<ClientId, usize>,
    /// The order of those who wait. May name connections that have left.
    line: FairLine<ClientId>,
    waiting: HashMap<ClientId, (Upload, Waker)>,
}

impl Default for Uploads {
    fn default() -> Self {
        Self::within(ROOM)
    }
}

impl Uploads {
    /// Begins without passes, and with so many bytes of `room` for them.
    pub(super) fn within(room: usize) -> Self {
        Self {
            room,
            passes: HashMap::new(),
            bytes: 0,
            last_progress: Time(0),
            last_return: None,
            last_whole: None,
            interrupted: HashSet::new(),
            resting: HashMap::new(),
            line: FairLine::default(),
            waiting: HashMap::new(),
        }
    }

    /// Number of connections that wait for a pass.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns whether the connection may receive more of its write. If not, it waits in line until it is woken.
    pub fn ask(&mut self, id: ClientId, upload: Upload, waker: &Waker, now: Time) -> bool {
        let has_pass = self.passes.contains_key(&id);
        if has_pass || self.waiting.contains_key(&id) {
            return has_pass;
        }
        self.resting.remove(&id);
        let goes_first = self.interrupted.remove(&id);
        if goes_first {
            self.last_return = Some(now);
        }
        if self.bytes < self.room {
            self.give(id, upload, now);
            return true;
        }
        match goes_first {
            true => self.line.push_ahead(id),
            false => self.line.push(id, upload.len),
        }
        self.waiting.insert(id, (upload, waker.clone()));
        false
    }

    /// Notes how many bytes of a connection's write have arrived by now.
    pub fn received(&mut self, id: ClientId, bytes: usize, now: Time) {
        if let Some(pass) = self.passes.get_mut(&id)
            && bytes >= pass.upload.len.min(pass.upload.received + STEP)
        {
            pass.upload.received = bytes;
            pass.since = now;
            pass.has_progressed = true;
            self.last_progress = now;
            if bytes >= pass.upload.len {
                self.last_whole = Some(now);
            }
        }
    }

    /// Ends a connection's pass, or its wait for one.
    pub fn end(&mut self, id: ClientId, now: Time) {
        self.waiting.remove(&id);
        self.resting.remove(&id);
        self.interrupted.remove(&id);
        if let Some(pass) = self.passes.remove(&id) {
            self.bytes -= pass.upload.len;
            self.let_in(now);
        }
    }

    /// Gives the passes of slow senders to those who wait.
    pub fn pass_over_slow(&mut self, now: Time) {
        if self.waiting.is_empty() {
            return;
        }
        // Every connection has its first bytes without a pass.
        let part = |upload: &Upload| upload.received.saturating_sub(LONG);
        let mut parts: usize = self.waiting.values().map(|(it, _)| part(it)).sum();
        parts += self.resting.values().sum::<usize>();
        let patience = self.patience(now);
        self.passes.retain(|id, pass| {
            let has_stalled = now - pass.since > patience.min(PATIENCE);
            let gives_way = match has_stalled {
                true => now - pass.since > patience,
                false => now - pass.begun > TURN && parts < self.room / 2,
            };
            if !gives_way || pass.upload.received >= pass.upload.len {
                return true;
            }
            if !has_stalled {
                self.resting.insert(*id, part(&pass.upload));
            } else if pass.has_progressed {
                self.interrupted.insert(*id);
            }
            parts += part(&pass.upload);
            self.bytes -= pass.upload.len;
            false
        });
        self.let_in(now);
    }

    /// Wakes the connections in line that no longer need a pass. They keep their places, because the need may return.
    pub fn wake_unless(&self, needs_pass: impl Fn(Upload) -> bool) {
        let free = self.waiting.values().filter(|(it, _)| !needs_pass(*it));
        free.for_each(|(_, waker)| waker.wake_by_ref());
    }

    /// The time without progress after which a pass is lost, as things stand.
    fn patience(&self, now: Time) -> Duration {
        let is_within = |time: Option<Time>, span| time.is_some_and(|time| now - time <= span);
        let is_idle = now - self.last_progress > SHORT_PATIENCE;
        if is_idle && !is_within(self.last_return, LONG_PATIENCE) {
            SHORT_PATIENCE
        } else if is_within(self.last_whole, PATIENCE) {
            LONG_PATIENCE
        } else {
            PATIENCE
        }
    }

    fn let_in(&mut self, now: Time) {
        while self.bytes < self.room
            && let Some(id) = self.line.pop()
        {
            if let Some((upload, waker)) = self.waiting.remove(&id) {
                self.give(id, upload, now);
                waker.wake();
            }
        }
    }

    fn give(&mut self, id: ClientId, upload: Upload, now: Time) {
        self.bytes += upload.len;
        let pass = Pass {
            upload,
            since: now,
            begun: now,
            has_progressed: false,
        };
        self.passes.insert(id, pass);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time(millis * 1000)
    }

    fn ask(uploads: &mut Uploads, id: u32, len: usize) -> bool {
        let upload = Upload { len, received: 0 };
        uploads.ask(ClientId(id), upload, Waker::noop(), at(0))
    }

    fn holders(uploads: &Uploads) -> Vec<u32> {
        let mut ids: Vec<_> = uploads.passes.keys().map(|id| id.0).collect();
        ids.sort_unstable();
        ids
    }

    #[test]
    fn writes_wait_for_room_and_shorter_ones_go_first() {
        let mut uploads = Uploads::default();
        let writes = [(1, 2 * ROOM), (2, ROOM), (3, ROOM), (4, ROOM), (5, LONG)];
        let admitted = writes.map(|(id, len)| ask(&mut uploads, id, len));
        assert_eq!(admitted, [true, false, false, false, false]);
        // A connection that asks again keeps its one place, and one that leaves keeps none.
        assert!(!ask(&mut uploads, 2, ROOM));
        uploads.end(ClientId(3), at(0));
        assert_eq!(uploads.waiting(), 3);
        for (ends, expected) in [(1, &[2, 5][..]), (2, &[4, 5]), (5, &[4]), (4, &[])] {
            uploads.end(ClientId(ends), at(0));
            assert_eq!(holders(&uploads), expected);
        }
        assert_eq!((uploads.bytes, uploads.line.len()), (0, 0));
    }

    #[test]
    fn only_a_slow_sender_loses_its_pass_and_only_if_others_wait() {
        let mut uploads = Uploads::default();
        let len = ROOM / 4;
        assert!((1..=4).all(|id| ask(&mut uploads, id, len)));
        for (id, bytes, millis) in [(1, len, 0), (2, STEP, 990), (3, STEP - 1, 990)] {
            uploads.received(ClientId(id), bytes, at(millis));
        }
        uploads.pass_over_slow(at(1000));
        assert_eq!(holders(&uploads), [1, 2, 3, 4]);
        assert!(!ask(&mut uploads, 5, ROOM));
        uploads.pass_over_slow(at(1000));
        assert_eq!(holders(&uploads), [1, 2, 5]);
        assert!(!ask(&mut uploads, 3, len));
    }

    #[test]
    fn a_stalled_sender_gets_more_time_while_other_writes_become_whole() {
        let mut uploads = Uploads::default();
        let admitted = [1, 2, 3].map(|id| ask(&mut uploads, id, ROOM / 2));
        assert_eq!(admitted, [true, true, false]);
        uploads.received(ClientId(1), ROOM / 2, at(2990));
        for (millis, expected) in [(3000, [1, 2]), (3001, [1, 3])] {
            uploads.pass_over_slow(at(millis));
            assert_eq!(holders(&uploads), expected);
        }
    }

    #[test]
    fn stalled_senders_give_way_after_a_moment_if_nobody_makes_progress() {
        let mut uploads = Uploads::default();
        let admitted = [1, 2, 3].map(|id| ask(&mut uploads, id, ROOM));
        assert_eq!(admitted, [true, false, false]);
        for (millis, holder) in [(30, 1), (31, 2), (61, 2), (62, 3)] {
            uploads.pass_over_slow(at(millis));
            assert_eq!(holders(&uploads), [holder]);
        }
    }

    #[test]
    fn a_round_trip_is_no_stop_once_an_interrupted_sender_has_come_back() {
        let mut uploads = Uploads::default();
        let admitted = [1, 2].map(|id| ask(&mut uploads, id, ROOM));
        assert_eq!(admitted, [true, false]);
        uploads.received(ClientId(1), STEP, at(0));
        uploads.pass_over_slow(at(50));
        assert!(!ask(&mut uploads, 1, ROOM));
        for (millis, holder) in [(350, 2), (351, 1)] {
            uploads.pass_over_slow(at(millis));
            assert_eq!(holders(&uploads), [holder]);
        }
    }

    #[test]
    fn steady_senders_take_turns_while_the_waiting_parts_are_small() {
        for (received, next) in [(0, 2), (ROOM / 2 + LONG, 1)] {
            let mut uploads = Uploads::default();
            assert!(ask(&mut uploads, 1, ROOM));
            let len = ROOM;
            let upload = Upload { len, received };
            assert!(!uploads.ask(ClientId(2), upload, Waker::noop(), at(0)));
            for (millis, holder) in [(1000, 1), (1001, next)] {
                uploads.received(ClientId(1), millis * STEP, at(millis as u64));
                uploads.pass_over_slow(at(millis as u64));
                assert_eq!(holders(&uploads), [holder]);
            }
        }
    }

    #[test]
    fn an_interrupted_sender_goes_first_only_after_progress() {
        for (bytes, next) in [(STEP, 1), (STEP - 1, 3)] {
            let mut uploads = Uploads::default();
            let admitted = [1, 2, 3].map(|id| ask(&mut uploads, id, ROOM));
            assert_eq!(admitted, [true, false, false]);
            uploads.received(ClientId(1), bytes, at(0));
            uploads.pass_over_slow(at(1000));
            assert!(!ask(&mut uploads, 1, ROOM));
            uploads.end(ClientId(2), at(1000));
            assert_eq!(holders(&uploads), [next]);
        }
    }

    #[test]
    fn the_part_of_a_sender_whose_turn_has_ended_counts_until_it_leaves() {
        let mut uploads = Uploads::default();
        let admitted = [1, 2, 3].map(|id| ask(&mut uploads, id, ROOM));
        assert_eq!(admitted, [true, false, false]);
        for (id, millis) in [(1, 1001), (2, 2002)] {
            uploads.received(ClientId(id), ROOM / 2 + LONG, at(millis));
            uploads.pass_over_slow(at(millis));
            assert_eq!(holders(&uploads), [2]);
        }
        uploads.end(ClientId(1), at(2002));
        uploads.pass_over_slow(at(2002));
        assert_eq!(holders(&uploads), [3]);
    }
}
