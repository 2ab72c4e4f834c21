//! Adapts the room of the [intake](super::intake) to the time that writes take.
//!
//! A fixed room cannot suit all ensembles. Each write waits behind the rooms of all servers, which takes long on busy
//! processors. Yet far servers and slow disks need much under way. The room therefore shrinks while writes take longer than
//! an aim, and grows again while they are quicker. The aim allows for the time that a write takes without any queue.
//! A slow write alone proves no queue. The room shrinks only if processors or the disk are busy, or if packets wait between the servers.

use grevy_node::Time;
use grevy_proto::Epoch;
use std::time::Duration;

/// The smallest share of the full room.
const LEAST: f32 = 1.0 / 16.0;
/// The most by which the room grows in one round.
const LARGEST_STEP: f32 = 1.5;
/// The aim for the time of a write, if disk and network are quick.
const AIM: Duration = Duration::from_millis(12);
/// The aim is at least this multiple of a sync, and of a write without a queue. Under load, a write also waits for the
/// sync before its own.
const TIMES_OWN: u32 = 3;
/// While the server's [`Usage`] is lower, writes wait for the network or for the fixed time of syncs. A smaller room
/// would only waste that time, unless a link is narrow.
const BUSY: f32 = 0.3;
/// Shortest time over which the use of processors is measured.
const MEASURED: Duration = Duration::from_millis(20);
/// Busy writers get a full room through in this time, whatever the aim, unless a link is narrow.
const SLOWEST: Duration = Duration::from_millis(500);
/// Time after a long write in which the room only grows, and after a long read in which the aim is higher. Writes wait
/// for such a request, however few they are.
const AFTER_LONG: Duration = Duration::from_millis(250);

/// The way of one write through the server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trip {
    pub accepted: Time,
    pub answered: Time,
    /// The epoch of the leader that has committed the write.
    pub epoch: Epoch,
    /// Whether the write has had no other one of its client and no busy writer of this server beside it.
    pub is_alone: bool,
}

/// The share of the full room that busy writers get.
#[derive(Debug)]
pub(super) struct Room {
    share: f32,
    /// The start of the present round. Only later writes show the effect of the present share.
    since: Time,
    /// Writes that were accepted before this time may have waited for a long write.
    calm_from: Time,
    /// The time that the longest of the recent reads took, and the time until which that counts.
    long_read: (Duration, Time),
    /// The time for which writes wait behind other packets between servers.
    pub link_delay: Duration,
    aim: Aim,
    usage: Usage,
}

impl Default for Room {
    fn default() -> Self {
        Self {
            share: 1.0,
            since: Time(0),
            calm_from: Time(0),
            long_read: (Duration::ZERO, Time(0)),
            link_delay: Duration::ZERO,
            aim: Aim::default(),
            usage: Usage::default(),
        }
    }
}

impl Room {
    pub fn share(&self) -> f32 {
        self.share
    }

    /// Makes the room full again, because the load has ended.
    pub fn refill(&mut self) {
        self.share = 1.0;
    }

    /// Notes that a long write has come, at this server or from the leader.
    pub fn note_long(&mut self, now: Time) {
        self.calm_from = now + AFTER_LONG;
    }

    /// Notes that a long read has kept writes from being applied.
    pub fn note_long_read(&mut self, now: Time, took: Duration) {
        if took >= self.wait_for_read(now) {
            self.long_read = (took, now + AFTER_LONG);
        }
    }

    /// The time for which a write that was accepted then may have waited for one long read.
    fn wait_for_read(&self, accepted: Time) -> Duration {
        let (took, until) = self.long_read;
        if accepted < until {
            took
        } else {
            Duration::ZERO
        }
    }

    /// Notes the time of a sync of this server's log. Returns the quicker one of the last two.
    pub fn note_sync(&mut self, took: Duration) -> Duration {
        self.aim.syncs = [self.aim.syncs[1], took];
        self.aim.sync()
    }

    /// Notes that this server's disk has been busy with the data of its log.
    pub fn note_disk_work(&mut self, time: Duration) {
        self.usage.disk += time;
    }

    /// Notes an answered write, and takes a step if a round is over. `used` returns the server's processor time so far.
    pub fn note(&mut self, trip: Trip, used: impl FnOnce() -> Duration) {
        let took = (trip.answered - trip.accepted).max(Duration::from_micros(1));
        self.aim.note(took, trip.is_alone.then_some(trip.epoch));
        if trip.accepted < self.since {
            return;
        }
        self.since = trip.answered;
        let busy = self.usage.measure(trip.answered, used);
        let aim = self.aim.time() + self.wait_for_read(trip.accepted);
        let for_aim = aim.div_duration_f32(took);
        let for_rate = took.div_duration_f32(SLOWEST) / self.share;
        let for_work = if busy < BUSY { BUSY / busy } else { 0.0 };
        // A quarter of the time in its queue keeps a link busy. Writes of followers pass that queue twice.
        let for_link = took.div_duration_f32(self.link_delay) / 4.0;
        // The root damps the steps, because all servers take theirs at the same time.
        let step = for_aim.max(for_rate.max(for_work).min(for_link)).sqrt();
        let step = match trip.accepted < self.calm_from {
            true => LARGEST_STEP,
            false => step.clamp(0.5, LARGEST_STEP),
        };
        self.share = (self.share * step).clamp(LEAST, 1.0);
    }
}

/// The facts from which the aim for the time of a write follows.
#[derive(Debug, Default)]
struct Aim {
    /// The times of the last two syncs. A single slow one changes nothing.
    syncs: [Duration; 2],
    /// The time of the quickest write since the first lone one of an epoch. Each leader may be at another distance.
    own: Duration,
    epoch: Option<Epoch>,
}

impl Aim {
    fn sync(&self) -> Duration {
        self.syncs[0].min(self.syncs[1])
    }

    fn time(&self) -> Duration {
        AIM.max(self.own.max(self.sync()) * TIMES_OWN)
    }

    /// Notes the time of a write. `lone`: its epoch, if the write was alone.
    fn note(&mut self, took: Duration, lone: Option<Epoch>) {
        if lone.is_some() && lone != self.epoch {
            (self.own, self.epoch) = (took, lone);
        }
        self.own = self.own.min(took);
    }
}

/// The server's use of processors, and of its disk as one more.
#[derive(Debug, Default)]
struct Usage {
    /// The disk's time for data so far. The fixed time of each sync does not count, because a smaller room would not shorten it.
    disk: Duration,
    /// The end of the last measurement, and the time that was used until then.
    last: (Time, Duration),
    /// The number of processors and disks that were busy in that measurement.
    busy: f32,
}

impl Usage {
    /// Returns the number of processors and disks that were busy lately. Seldom calls `used`, which asks the system.
    fn measure(&mut self, now: Time, used: impl FnOnce() -> Duration) -> f32 {
        let (since, before) = self.last;
        if now - since >= MEASURED {
            self.last = (now, used() + self.disk);
            let used = self.last.1.saturating_sub(before);
            self.busy = used.div_duration_f32(now - since);
        }
        self.busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server whose busy writers always fill their room.
    #[derive(Default)]
    struct Server {
        room: Room,
        now: Time,
        epoch: u32,
        /// Processor time so far.
        used: Duration,
        /// Whether the processors have nothing but the writes to do.
        only_writes: bool,
    }

    impl Server {
        /// Returns a server that has answered a quick write.
        fn near() -> Self {
            let mut server = Self::default();
            server.run(1, 0.5, 0.0);
            server
        }

        /// Answers one write after another, which each take `own` ms, and `full` ms more behind a full room. Returns the
        /// time of the last one in ms.
        fn run(&mut self, rounds: usize, own: f32, full: f32) -> f32 {
            let mut took = 0.0;
            for _ in 0..rounds {
                took = own + full * self.room.share;
                let accepted = self.now;
                self.now = accepted + Duration::from_secs_f32(took / 1000.0);
                let busy = if self.only_writes { took - own } else { took };
                self.used += Duration::from_secs_f32(busy / 1000.0);
                self.answer(accepted, full == 0.0);
            }
            took
        }

        fn answer(&mut self, accepted: Time, is_alone: bool) -> f32 {
            let trip = Trip {
                accepted,
                answered: self.now,
                epoch: Epoch(self.epoch),
                is_alone,
            };
            self.room.note(trip, || self.used);
            self.room.share
        }
    }

    #[test]
    fn a_long_queue_shrinks_to_the_aim_and_the_room_returns_afterwards() {
        let mut server = Server::near();
        let took = server.run(10, 0.5, 100.0);
        assert!((11.0..13.0).contains(&took), "{took}");
        server.run(6, 0.5, 0.0);
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn a_server_that_begins_under_load_takes_no_queue_for_distance() {
        let took = Server::default().run(10, 0.5, 100.0);
        assert!(took < 13.0, "{took}");
    }

    #[test]
    fn a_short_queue_leaves_the_full_room() {
        let mut server = Server::near();
        server.run(100, 0.5, 10.0);
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn a_new_leader_that_is_far_away_leaves_the_full_room() {
        let mut server = Server::near();
        server.epoch += 1;
        server.run(1, 50.0, 0.0);
        server.run(10, 50.0, 90.0);
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn a_slow_disk_of_this_server_leaves_the_full_room() {
        let mut server = Server::near();
        for _ in 0..2 {
            server.room.note_sync(Duration::from_millis(7));
        }
        server.run(10, 14.0, 6.0);
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn waits_for_long_writes_leave_the_full_room() {
        let mut server = Server::near();
        for _ in 0..20 {
            server.room.note_long(server.now);
            server.run(2, 50.0, 10.0);
        }
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn a_quorum_that_moves_away_leaves_the_full_room_to_a_server_that_only_waits() {
        let mut server = Server::near();
        server.only_writes = true;
        server.run(100, 50.0, 15.0);
        assert_eq!(server.room.share, 1.0);
    }

    #[test]
    fn a_queue_at_a_disk_that_is_busy_with_data_shrinks_although_processors_are_idle() {
        let mut server = Server::near();
        server.only_writes = true;
        let mut took = 0.0;
        for _ in 0..40 {
            took = 2.0 + 60.0 * server.room.share;
            let for_data = Duration::from_secs_f32((took - 2.0) / 1000.0);
            server.room.note_disk_work(for_data);
            server.run(1, took, 0.0);
        }
        assert!((11.0..13.0).contains(&took), "{took}");
    }

    #[test]
    fn a_quorum_that_moves_away_leaves_a_least_rate_to_a_server_that_is_busy_with_reads() {
        let mut server = Server::near();
        let took = server.run(30, 50.0, 15.0);
        let rooms_per_second = server.room.share * 1000.0 / took;
        assert!((1.9..2.1).contains(&rooms_per_second), "{rooms_per_second}");
    }

    #[test]
    fn a_queue_at_a_narrow_link_shrinks_to_a_quarter_of_the_time_although_processors_are_idle() {
        let mut server = Server::near();
        let mut took = 0.0;
        for _ in 0..40 {
            server.room.link_delay = Duration::from_secs_f32(server.room.share);
            took = 300.0 + 1000.0 * server.room.share;
            server.only_writes = true;
            server.run(1, took, 0.0);
        }
        assert!((395.0..405.0).contains(&took), "{took}");
    }

    #[test]
    fn writes_from_before_a_step_cause_no_further_one() {
        let mut server = Server::near();
        (server.now, server.used) = (Time(101_000), Duration::from_millis(100));
        let shares = [(); 2].map(|()| server.answer(Time(1000), false));
        assert_eq!(shares, [0.5, 0.5]);
    }

    #[test]
    fn long_reads_raise_the_aim_by_their_time_until_they_end() {
        let mut server = Server::near();
        let mut took = 0.0;
        for _ in 0..40 {
            let read = Duration::from_millis(30);
            server.room.note_long_read(server.now, read);
            took = server.run(1, 15.0, 100.0);
        }
        assert!((41.0..43.0).contains(&took), "{took}");
        assert!(server.run(40, 0.5, 100.0) < 13.0);
    }
}
