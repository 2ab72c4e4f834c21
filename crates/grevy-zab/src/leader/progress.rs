//! The leader's view of one learner.

use crate::history::LogEntry;
use crate::peer::report::Traffic;
use crate::time::Time;
use alloc::collections::VecDeque;
use core::ops::Range;
use core::time::Duration;
use grevy_proto::quorum::LearnerInfo;
use grevy_proto::{ServerId, Zxid};

/// Bytes of missed transactions that may take as long as a snapshot.
const MUCH: usize = 1 << 20;

/// Progress of a learner, in the order of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub(crate) enum Stage {
    /// It has not introduced itself.
    Connected,
    /// It waits to hear the epoch.
    Introduced,
    /// LEADERINFO is sent.
    Informed,
    /// ACKEPOCH came, with the end of its history.
    Accepted { last: Zxid },
    /// It needs a snapshot of the state at `least` or later.
    WaitsForSnapshot { least: Zxid },
    /// It needs transactions after `after`, which are in the log's files up to `until`.
    WaitsForLog { after: Zxid, until: Zxid },
    /// DIFF is sent. The transactions up to `until` are sent too, or wait in its backlog.
    CatchesUp { until: Zxid },
    /// NEWLEADER is sent, and everything that belongs before and after it.
    Synchronising,
    /// It has acknowledged NEWLEADER.
    Synchronised,
    /// UPTODATE is sent.
    Serving,
}

/// Kind of data that brings a learner up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transfer {
    Snapshot,
    Diff,
}

/// The leader's view of one learner.
#[derive(Debug)]
pub(crate) struct Progress {
    /// Its number; `None`: it does not tell, and takes no part in any vote.
    pub server: Option<ServerId>,
    /// Whether it gets committed transactions only.
    pub observer: bool,
    /// Whether it acknowledges proposals that it is sent, even if it came as an observer.
    pub acknowledges: bool,
    /// Whether it takes restores.
    pub restores: bool,
    /// Whether one COMMIT is enough for a run of transactions. Never true for an observer.
    pub takes_runs: bool,
    pub stage: Stage,
    /// Committed transactions that are still to be sent, while it catches up.
    pub backlog: VecDeque<LogEntry>,
    /// End of its own log, when the leader began to bring it up to date.
    pub came_with: Zxid,
    /// End of the history that comes before NEWLEADER.
    pub synced_to: Zxid,
    /// The last transaction that it says is durable.
    pub acked: Zxid,
    /// Kind of data that it is being sent to be brought up to date.
    pub transfer: Option<Transfer>,
    /// Bytes of the transactions that the learner has missed.
    missed_bytes: usize,
    /// Until when it counts as alive.
    pub deadline: Time,
    /// The last sign of life.
    pub heard_at: Time,
    /// The time at which it connected.
    pub came: Time,
    /// The last sign that a long transfer or the learner's load advances.
    pub advanced: Option<Time>,
    /// A transaction that it has not acknowledged, and the start of the time limit for that.
    oldest: Option<(Zxid, Time)>,
    /// Time that the next acknowledgement may take, if that is above `syncLimit`. Proposals gather behind a snapshot. A
    /// learner gains on them if it is quicker each time. `None`: UPTODATE has yet to arrive behind them.
    lag: Option<Duration>,
    /// Rounds of the pings that it has not answered. Before UPTODATE, not every learner answers
    /// pings.
    pings: VecDeque<u64>,
    /// Number of pings before these.
    answers: u64,
    /// The round of the last ping that it answered.
    pub answered: u64,
    /// Traffic, for operators.
    pub traffic: Traffic,
}

impl Progress {
    /// Begins with a learner that counts as alive for `grace`, although it may be silent while it joins.
    pub fn new(now: Time, grace: Duration) -> Self {
        Self {
            server: None,
            observer: false,
            acknowledges: false,
            restores: false,
            takes_runs: false,
            stage: Stage::Connected,
            backlog: VecDeque::new(),
            came_with: Zxid::ZERO,
            synced_to: Zxid(-1),
            acked: Zxid(-1),
            transfer: None,
            missed_bytes: 0,
            deadline: now + grace,
            heard_at: now,
            came: now,
            advanced: None,
            oldest: None,
            lag: Some(Duration::ZERO),
            pings: VecDeque::new(),
            answers: 0,
            answered: 0,
            traffic: Traffic::since(now),
        }
    }

    pub fn introduce(&mut self, info: &LearnerInfo) {
        self.server = info.server;
        self.observer = info.observer;
        self.acknowledges = info.acknowledges;
        self.restores = info.restores;
        self.stage = Stage::Introduced;
    }

    /// Has an observer sent proposals from here on, if it acknowledges them. Returns whether that
    /// changes anything.
    pub fn ask_to_acknowledge(&mut self) -> bool {
        let changes = self.observer && self.acknowledges;
        self.observer &= !changes;
        changes
    }

    /// Whether it will get all later transactions one by one, and no snapshot of them.
    pub fn gets_transactions(&self) -> bool {
        self.is_registered() || matches!(self.stage, Stage::CatchesUp { .. })
    }

    /// Whether it is sent new transactions.
    pub fn is_registered(&self) -> bool {
        self.stage >= Stage::Synchronising
    }

    /// Whether it may be sent pings. A Java learner ends its process at a ping that comes before the history.
    pub fn takes_pings(&self) -> bool {
        // Only Grevy's learners say that they acknowledge.
        self.is_registered() || self.acknowledges && self.stage >= Stage::Informed
    }

    /// Notes that it was heard, and may be silent for `silence` again.
    pub fn heard(&mut self, now: Time, silence: Duration) {
        self.traffic.received += 1;
        self.keep_alive(now, silence);
    }

    /// Lets the learner be silent for `silence` from now on.
    pub fn keep_alive(&mut self, now: Time, silence: Duration) {
        self.heard_at = now;
        self.deadline = self.deadline.max(now + silence);
    }

    /// Notes transactions that the learner has missed. A later call may name some of them again.
    pub fn missed<'a>(&mut self, entries: impl Iterator<Item = &'a LogEntry>) {
        let bytes = entries.map(|entry| entry.bytes.len()).sum();
        self.missed_bytes = self.missed_bytes.max(bytes);
    }

    pub fn pinged(&mut self, round: u64) {
        if self.stage == Stage::Serving {
            self.pings.push_back(round);
        }
    }

    pub fn ping_answered(&mut self) {
        if let Some(round) = self.pings.pop_front() {
            self.answered = round;
            self.answers += 1;
        }
    }

    /// The numbers of the pings without an answer. `None` before UPTODATE.
    pub fn open_pings(&self) -> Option<Range<u64>> {
        let sent = self.answers + self.pings.len() as u64;
        (self.stage == Stage::Serving).then_some(self.answers..sent)
    }

    pub fn proposed(&mut self, zxid: Zxid, now: Time) {
        self.oldest.get_or_insert((zxid, now));
    }

    /// Notes that it has acknowledged NEWLEADER. It need not acknowledge proposals before it has UPTODATE.
    pub fn took_history(&mut self, now: Time) {
        if let Some((_, since)) = &mut self.oldest {
            *since = now;
            self.lag = None;
        }
    }

    /// Notes that UPTODATE has arrived, and starts the time limit for the proposals up to `last`.
    pub fn began_to_serve(&mut self, last: Zxid, now: Time) {
        if let (None, Some((_, since))) = (self.lag, self.oldest) {
            self.lag = Some(now - since);
            self.oldest = (self.acked < last).then_some((last, now));
        }
    }

    /// Notes that its log is durable up to `zxid`; `last` is the newest proposal.
    pub fn acknowledged(&mut self, zxid: Zxid, last: Zxid, now: Time) {
        self.acked = self.acked.max(zxid);
        if let (Some(lag), Some((oldest, since))) = (self.lag, self.oldest)
            && oldest <= zxid
        {
            self.lag = Some(lag.min(now - since));
            self.oldest = (zxid < last).then_some((last, now));
        }
    }

    /// Restarts the time limit for an acknowledgement, because data is still on its way. Does nothing if the proposal is
    /// `committed`: the learner then serves old data, and its clients are better off at another server.
    pub fn excuse_while_needed(&mut self, committed: Zxid, now: Time) {
        if let (Some(_), Some((zxid, since))) = (self.lag, &mut self.oldest)
            && *zxid > committed
        {
            *since = now;
        }
    }

    /// Whether the learner is being sent so much history that a narrow link may need longer than `initLimit`.
    pub fn gets_much(&self) -> bool {
        self.transfer
            .is_some_and(|kind| kind == Transfer::Snapshot || self.missed_bytes >= MUCH)
    }

    /// Whether the learner has told of loading its state within the last `silence`.
    pub fn loads(&self, now: Time, silence: Duration) -> bool {
        self.stage == Stage::Synchronising && self.advanced.is_some_and(|at| now - at < silence)
    }

    /// Whether a Grevy learner has been silent for too long about a few transactions. A Java learner may be writing a snapshot.
    pub fn is_mute(&self, now: Time) -> bool {
        self.acknowledges && !self.gets_much() && now > self.deadline
    }

    /// Whether the learner waits for a snapshot to begin, or for transactions from the log's files.
    pub fn waits_for_files(&self) -> bool {
        matches!(
            self.stage,
            Stage::WaitsForLog { .. } | Stage::WaitsForSnapshot { .. }
        )
    }

    /// Whether the learner needs a snapshot that has not begun, or has not advanced for `limit`.
    pub fn lacks_snapshot(&self, now: Time, limit: Duration) -> bool {
        matches!(self.stage, Stage::WaitsForSnapshot { .. })
            || self.transfer == Some(Transfer::Snapshot) && self.is_stuck(now, limit)
    }

    /// Whether the join of a Grevy learner has not advanced for `limit`. A Java learner is also silent while it loads a snapshot.
    pub fn is_stuck(&self, now: Time, limit: Duration) -> bool {
        self.acknowledges && now - self.advanced.unwrap_or(self.came) >= limit
    }

    /// Returns a proposal whose acknowledgement takes too long. `limit` is `syncLimit`.
    pub fn overdue(&self, now: Time, limit: Duration) -> Option<Zxid> {
        let (zxid, since) = self.oldest?;
        (now - since > self.lag?.max(limit)).then_some(zxid)
    }
}
