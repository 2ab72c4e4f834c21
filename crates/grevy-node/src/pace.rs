//! The pace of busy writers while a follower lags behind the quorum.
//!
//! A quorum needs only its quickest members. Busy writers would leave a slower follower further and further behind,
//! until it is disconnected with all its clients. So the leader and its learners slow these writers down for a moment.
//! A voter that stands still or is far too slow is waited for only when it is close to being disconnected.
//! A voter that joins would have to start again and again, so it is waited for once its queue is long.
//!
//! Followers report what they have applied. Their acknowledgements alone would not do: a follower whose syncs take
//! long acknowledges late, and still keeps up. Java followers do not report, so the shell asks them.
//! These are waited for as long as they make any progress.
//!
//! The pace only delays requests that no node has yet. No guarantee depends on it.

use crate::effort;
use crate::node::Node;
use crate::time::{Now, Time};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::txn::TxnHeader;
use grevy_proto::{ServerId, SessionId, Zxid};
use grevy_zab::{LinkId, Part, who_heals};

/// A follower lags if it has not applied committed transactions of this [cost](effort::cost): 8 MiB of data, or
/// 16,000 short writes.
const WINDOW: u64 = 128 << 20;
/// A follower also lags if its disk lacks this many bytes of committed transactions.
const UNSYNCED: u64 = 24 << 20;
/// Nobody waits for a voter that is close to leaving if it lacks an older transaction.
const LAST_CHANCE: Duration = Duration::from_secs(10);
/// Cost of the transactions between two marks.
const STEP: u64 = WINDOW / 32;
/// Nobody waits for a follower that lacks an older transaction, or for a Java follower without progress for so long.
const PATIENCE: Duration = Duration::from_secs(4);
/// Nobody waits for a follower whose last report is older.
const SILENCE: Duration = Duration::from_millis(500);
/// Interval in which the leader looks at its followers while one lags, and in which waiting writers may go on.
const BEAT: Duration = Duration::from_millis(10);
/// Time for which a server slows down after the leader has last asked for it.
const LEASE: Duration = Duration::from_millis(25);
/// Time of slowing down after which the log first tells of it.
const NOTICED: Duration = Duration::from_secs(1);
/// Time of slowing down between two further lines in the log.
const REMINDER: Duration = Duration::from_secs(60);
/// The session in the REVALIDATE with which a leader asks to slow down. Earlier versions ignore that packet.
const SLOW_DOWN: SessionId = SessionId(-1);
/// The session in the REVALIDATE with which a follower reports. Earlier versions answer that it is not open.
pub(crate) const REPORT: SessionId = SessionId(-2);

/// The pace at one server.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// Cost of all transactions that this server has applied.
    total: u64,
    /// Bytes of these transactions.
    bytes: u64,
    /// The total at the newest mark.
    marked: u64,
    /// Some of the recent transactions, oldest first.
    marks: VecDeque<Mark>,
    /// Whether there is a mark since the leader last looked at its followers, or the follower last reported.
    has_new_mark: bool,
    /// The newest mark that is too old.
    given_up: Zxid,
    /// Whether this follower's leader is of an earlier version, which knows no reports.
    is_unheard: bool,
    /// The last report of each follower of this leader: its last applied transaction, and the time of arrival.
    reports: BTreeMap<LinkId, (Zxid, Time)>,
    java: BTreeMap<LinkId, JavaProgress>,
    /// The last time at which each joining server with a long queue made progress. A server that lacks data needs two links.
    joining: BTreeMap<ServerId, Time>,
    /// The next beat, while this server slows down.
    beat: Option<Time>,
    /// The end of slowing down, unless the leader asks again.
    until: Time,
    /// Time for which this leader has slowed its ensemble down.
    spent: Duration,
    /// The next line in the log is due when `spent` exceeds this by [`NOTICED`].
    told: Duration,
}

/// The last answer of a Java follower.
#[derive(Debug, Clone, Copy)]
struct JavaProgress {
    applied: Zxid,
    /// The last time at which the follower made progress, or began to lag.
    at: Time,
    /// Whether the follower lagged at its latest answer. Later transactions do not count, because it may have these by now.
    lags: bool,
}

/// A transaction, with the time when it was applied and the sums up to it.
#[derive(Debug, Clone, Copy)]
struct Mark {
    zxid: Zxid,
    at: Time,
    total: u64,
    bytes: u64,
}

impl Pace {
    /// The time of the next beat.
    pub fn next_beat(&self) -> Option<Time> {
        self.beat
    }

    /// Handles the leader's answer about a session that no client has asked for.
    pub fn answered(&mut self, now: Time, session: SessionId) {
        match session {
            SLOW_DOWN => self.slow_down(now),
            REPORT => self.is_unheard = true,
            _ => {}
        }
    }

    /// Slows this server down for a moment.
    fn slow_down(&mut self, now: Time) {
        self.until = now + LEASE;
        self.beat.get_or_insert(now + BEAT);
    }

    /// Counts a transaction that is applied.
    pub fn count(&mut self, at: Time, header: &TxnHeader, entry: &[u8]) {
        self.total += effort::cost(header, entry) as u64;
        self.bytes += entry.len() as u64;
        if self.total - self.marked < STEP {
            return;
        }
        self.marked = self.total;
        self.has_new_mark = true;
        self.forget_old(at);
        self.marks.push_back(Mark {
            zxid: header.zxid,
            at,
            total: self.total,
            bytes: self.bytes,
        });
    }

    /// Forgets the marks and reports that nobody waits for any more.
    fn forget_old(&mut self, now: Time) {
        while let Some(old) = self
            .marks
            .front()
            .filter(|mark| now - mark.at > LAST_CHANCE)
        {
            self.given_up = old.zxid;
            self.marks.pop_front();
        }
        self.reports.retain(|_, (_, at)| now - *at <= SILENCE);
        self.joining.retain(|_, at| now - *at <= PATIENCE);
    }

    /// Returns the oldest mark behind `zxid`.
    fn first_behind(&self, zxid: Zxid) -> Option<&Mark> {
        self.marks
            .get(self.marks.partition_point(|mark| mark.zxid <= zxid))
    }

    /// Like [`Pace::first_behind`]; `None` if a mark behind `zxid` is forgotten.
    fn first_lacking(&self, zxid: Zxid) -> Option<&Mark> {
        self.first_behind(zxid).filter(|_| zxid >= self.given_up)
    }

    /// Whether the follower at this link lags, and can catch up soon. Its disk has all up to `synced`.
    fn waits_for(&self, now: Time, link: LinkId, synced: Zxid) -> bool {
        let Some(&(applied, _)) = self.reports.get(&link) else {
            return false;
        };
        let recent = |zxid| {
            self.first_lacking(zxid)
                .filter(|it| now - it.at <= PATIENCE)
        };
        recent(applied).is_some_and(|mark| self.total - mark.total >= WINDOW)
            || recent(synced).is_some_and(|mark| self.bytes - mark.bytes >= UNSYNCED)
    }

    /// Whether the Java follower at this link lags and makes progress. Nothing disconnects such a follower, however far behind.
    fn waits_for_java(&self, now: Time, link: LinkId) -> bool {
        let told = self.java.get(&link);
        told.is_some_and(|it| it.lags && now - it.at <= PATIENCE)
    }

    /// The cost of the recent transactions behind `applied`.
    fn cost_behind(&self, applied: Zxid) -> u64 {
        self.first_behind(applied)
            .map_or(0, |mark| self.total - mark.total)
    }

    /// Whether a voter whose disk has all up to `synced` is close to leaving the ensemble, which happens at `most_lag` bytes.
    fn is_critical(&self, synced: Zxid, most_lag: usize) -> bool {
        self.first_lacking(synced)
            .is_some_and(|mark| self.bytes - mark.bytes >= most_lag as u64 / 2)
    }
}

impl Node {
    /// Whether the [Java follower](crate::Peer::java_followers) at this link should be asked what it has applied.
    pub fn java_follower_may_lag(&self, now: Time, link: LinkId) -> bool {
        let is_busy = self
            .pace
            .marks
            .back()
            .is_some_and(|it| now - it.at <= PATIENCE);
        let applied = self
            .pace
            .java
            .get(&link)
            .map_or(Zxid::ZERO, |it| it.applied);
        is_busy && self.pace.cost_behind(applied) >= WINDOW / 2
    }

    /// Handles the answer of the Java follower at this link. Ignores a zxid that is not from this leader.
    pub fn java_follower_applied(&mut self, now: Now, link: LinkId, applied: Zxid) {
        if applied.epoch() != self.peer.epoch() || applied > self.queued {
            return;
        }
        let lags = self.pace.cost_behind(applied) >= WINDOW;
        let java = &mut self.pace.java;
        java.retain(|link, _| self.peer.serves_java(*link));
        let same = java
            .get(&link)
            .filter(|last| last.lags && applied <= last.applied);
        let at = same.map_or(now.time, |last| last.at);
        java.insert(link, JavaProgress { applied, at, lags });
        if !self.slows_writers() {
            self.wait_for_followers(now);
        }
    }

    /// Reports that the learner at this link takes its history, while so much waits behind that the join may fail.
    pub fn join_lags(&mut self, now: Now, link: LinkId) {
        let mut learners = self.peer.learner_reports().into_iter();
        if let Some(number) = learners.find(|it| it.link == link).and_then(|it| it.server) {
            let server = who_heals(number).unwrap_or(number);
            self.pace.joining.insert(server, now.time);
        }
    }

    /// Whether busy writers should get little done for the moment, so that a follower catches up. Meanwhile,
    /// [`Node::handle_timeout`] is due every few milliseconds.
    pub fn slows_writers(&self) -> bool {
        self.pace.beat.is_some()
    }

    /// Reports or looks at the followers after much was applied. Ends slowing down when its time is over.
    pub(crate) fn keep_pace(&mut self, now: Now) {
        let pace = &mut self.pace;
        let is_beat = pace.beat.is_some_and(|beat| now.time >= beat);
        if is_beat {
            pace.beat = (now.time < pace.until).then_some(now.time + BEAT);
        }
        let has_new_mark = core::mem::take(&mut pace.has_new_mark);
        if is_beat || has_new_mark && pace.beat.is_none() {
            self.wait_for_followers(now);
        }
        if has_new_mark {
            self.report_progress(now);
        }
    }

    /// Tells a Grevy leader how far this follower is. The timeout of a REVALIDATE has room for half of the counter.
    fn report_progress(&mut self, now: Now) {
        let follows = matches!(self.peer.part(), Part::Following { .. });
        if let Some(link) = self.peer.leader_link()
            && follows
            && !self.pace.is_unheard
            && self.peer.confirms_syncs()
        {
            let timeout = !(self.applied().counter() / 2).cast_signed();
            let session = REPORT;
            self.peer
                .send(link, Packet::Revalidate { session, timeout });
            self.follow_up(now);
        }
    }

    /// Handles a follower's report: a REVALIDATE for [`REPORT`] with a negative timeout.
    pub(crate) fn progress_reported(&mut self, now: Now, link: LinkId, timeout: i32) {
        let applied = Zxid::new(self.peer.epoch(), (!timeout).cast_unsigned() * 2 + 1);
        self.pace.reports.insert(link, (applied, now.time));
    }

    /// Slows this leader and its Grevy learners down if a follower lags.
    fn wait_for_followers(&mut self, now: Now) {
        self.pace.forget_old(now.time);
        let joining = self.joining_voter();
        let Some(follower) = joining.or_else(|| self.lagging(now.time)) else {
            return;
        };
        self.pace.slow_down(now.time);
        for link in self.peer.grevy_learners() {
            let (session, valid) = (SLOW_DOWN, false);
            self.peer.send(link, Packet::Revalidated { session, valid });
        }
        self.pace.spent += BEAT;
        if self.pace.spent >= self.pace.told + NOTICED {
            self.pace.told += REMINDER;
            let (cause, advice) = match joining {
                Some(_) => ("is joining", "that ends when it has caught up"),
                None => (
                    "lags behind the quorum",
                    "if that goes on, check its disk, processors and network",
                ),
            };
            self.note(format!(
                "server {} {cause}, so clients with many or large writes are slowed down \
                 (for {} s so far); {advice}",
                follower.0,
                self.pace.spent.as_secs()
            ));
        }
        self.follow_up(now);
    }

    /// Returns a voter that works off the long queue of its join, and still lacks much.
    fn joining_voter(&self) -> Option<ServerId> {
        let lacks_much = |server| {
            let acked = self.peer.acked().find(|(other, _)| *other == server);
            let synced = acked.map_or(Zxid::ZERO, |(_, zxid)| zxid);
            self.pace.cost_behind(synced) >= WINDOW
        };
        let mut joining = self.pace.joining.keys().copied();
        joining.find(|it| self.peer.leads() && self.peer.members().is_voter(*it) && lacks_much(*it))
    }

    /// Returns a voter that lags and is waited for.
    fn lagging(&self, now: Time) -> Option<ServerId> {
        let (pace, me) = (&self.pace, self.config.server_id);
        let most_lag = self.peer.most_lag();
        let is_own_disk = |(server, synced)| server == me && pace.is_critical(synced, most_lag);
        if self.peer.leads() && self.peer.acked().any(is_own_disk) {
            return Some(me);
        }
        // A server that was removed, or is not added yet, follows without a vote.
        let is_voter = |server| self.peer.members().is_voter(server);
        let learners = self.peer.learner_reports().into_iter();
        let mut learners = learners.filter(|it| it.server.is_some_and(is_voter));
        let lagging = learners.find(|it| {
            pace.waits_for(now, it.link, it.acked)
                || pace.waits_for_java(now, it.link)
                || !it.observer && pace.is_critical(it.acked, most_lag)
        });
        lagging?.server
    }
}
