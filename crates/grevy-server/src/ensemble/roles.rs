//! The part that a server plays in its ensemble, with times and reasons. Each change makes one log
//! line, and counts in the metrics. Source: `QuorumPeer.setZabState`, `Leader.lead`,
//! `Follower.followLeader`.

use super::learners::Learners;
use super::outlook::{members, names, without_leader};
use crate::metrics::{ServerMetrics, Times};
use crate::pulse::{ADMISSION, Pulse};
use grevy_node::{Node, Part, Peer, PeerOutput as Output, Status, Time};
use grevy_proto::ServerId;
use grevy_proto::quorum::Packet;
use std::time::Duration;

/// Time without a leader after which the log has a reminder. The next ones follow after twice as
/// long.
const FIRST_REMINDER: Duration = Duration::from_secs(5);
/// Longest time between two reminders.
const LONGEST_SILENCE: Duration = Duration::from_secs(60);

/// The parts that a server has played.
#[derive(Debug)]
pub(super) struct Roles {
    /// When the server took its present part.
    pub since: Time,
    /// When it began to lead, if it leads.
    pub leading_since: Option<Time>,
    /// When it stopped serving, if it does not serve.
    pub unavailable_since: Option<Time>,
    /// The reason why it last looked for a leader.
    pub why: String,
    /// When it began to look for a leader, until it has found one.
    looking_since: Option<Time>,
    /// When it began to take over its leader's history.
    syncing_since: Option<Time>,
    /// Time of the next reminder that there is no leader.
    reminder: Time,
    pub learners: Learners,
    pub pauses: OwnPauses,
    /// Whether servers check each other's certificates or passwords.
    pub may_be_refused: bool,
}

/// Pauses of this process, which make other servers seem silent.
#[derive(Debug, Default)]
pub(super) struct OwnPauses {
    pub pulse: Pulse,
    /// The time until a leader has checked its quorum.
    pub tick: Duration,
}

impl OwnPauses {
    /// Adds a recent pause to the text about a lost server.
    pub fn admit(&self, text: &mut String, now: Time) {
        if self.pulse.has_stood_still(now, self.tick) {
            text.push_str(ADMISSION);
        }
    }
}

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// Whether the line is a warning.
    pub is_warning: bool,
    pub text: String,
}

impl Line {
    pub fn info(text: String) -> Self {
        let is_warning = false;
        Self { is_warning, text }
    }

    pub fn warn(text: String) -> Self {
        let is_warning = true;
        Self { is_warning, text }
    }
}

impl Roles {
    /// Starts with a server that begins to look for a leader.
    pub fn new(now: Time) -> Self {
        Self {
            since: now,
            leading_since: None,
            unavailable_since: Some(now),
            why: "the server starts".to_owned(),
            looking_since: Some(now),
            syncing_since: None,
            reminder: now + FIRST_REMINDER,
            learners: Learners::default(),
            pauses: OwnPauses::default(),
            may_be_refused: false,
        }
    }

    /// Notes an output of the node. Returns a log line if the output is worth one.
    pub fn output(
        &mut self,
        peer: &Peer,
        output: &Output,
        now: Time,
        metrics: &ServerMetrics,
    ) -> Option<Line> {
        match output {
            Output::Became(part) => Some(self.became(peer, part, now, metrics)),
            Output::Send {
                packet: Packet::AckEpoch { .. },
                ..
            } => {
                self.syncing_since = Some(now);
                None
            }
            Output::Send { link, packet } => self.learners.sent(peer, *link, packet, metrics),
            Output::Hangup { link, why } => {
                let mut line = self.learners.hung_up(peer, *link, why)?;
                self.pauses.admit(&mut line.text, now);
                Some(line)
            }
            Output::Configured {
                committed,
                proposed,
            } => {
                let (version, servers) = (committed.version, members(committed));
                let mut text = format!("the configuration in force is {version:x}: {servers}");
                if let Some(proposed) = proposed {
                    let (version, servers) = (proposed.version, members(proposed));
                    text.push_str(&format!("; {version:x} is proposed: {servers}"));
                }
                Some(Line::info(text))
            }
            _ => None,
        }
    }

    fn became(&mut self, peer: &Peer, part: &Part, now: Time, metrics: &ServerMetrics) -> Line {
        self.since = now;
        match part {
            Part::Looking { why } => {
                metrics.looking.add(1);
                self.learners.clear();
                self.leading_since = None;
                self.syncing_since = None;
                self.looking_since = Some(now);
                self.unavailable_since.get_or_insert(now);
                self.why.clone_from(why);
                self.pauses.admit(&mut self.why, now);
                self.reminder = now + FIRST_REMINDER;
                Line::warn(format!("looking for a leader: {}", self.why))
            }
            Part::PreparingToLead => {
                let took = self.elected(now, metrics);
                Line::info(format!(
                    "elected to lead, after {took} ms; waiting for a quorum to accept that"
                ))
            }
            Part::Joining {
                leader: ServerId(leader),
            } => {
                let took = self.elected(now, metrics);
                Line::info(format!(
                    "server {leader} is elected, after {took} ms; joining it"
                ))
            }
            Part::Leading { epoch } => {
                self.leading_since = Some(now);
                let without = self.available(now, metrics);
                metrics.leader_unavailable_time.add(without);
                let supporters: Vec<ServerId> = peer
                    .learners()
                    .into_iter()
                    .map(|(_, server, _)| server)
                    .collect();
                Line::info(format!(
                    "leading in epoch {}; in sync: {}; {} ms without a leader",
                    epoch.0,
                    names(&supporters),
                    without.as_millis()
                ))
            }
            Part::Following { leader, epoch } => {
                self.synchronised(now, &metrics.follower_sync_time);
                let without = self.available(now, metrics).as_millis();
                let (leader, epoch) = (leader.0, epoch.0);
                Line::info(format!(
                    "following server {leader} in epoch {epoch}; {without} ms without a leader"
                ))
            }
            Part::Observing { leader, epoch } => {
                self.synchronised(now, &metrics.observer_sync_time);
                let without = self.available(now, metrics).as_millis();
                let (leader, epoch) = (leader.0, epoch.0);
                Line::info(format!(
                    "observing server {leader} in epoch {epoch}; {without} ms without a leader"
                ))
            }
        }
    }

    /// Notes that an election has ended. Returns its duration in ms.
    fn elected(&mut self, now: Time, metrics: &ServerMetrics) -> u128 {
        let since = self.looking_since.take().unwrap_or(now);
        metrics.election_time.add(now - since);
        (now - since).as_millis()
    }

    fn synchronised(&mut self, now: Time, metric: &Times) {
        if let Some(since) = self.syncing_since.take() {
            metric.add(now - since);
        }
    }

    /// Notes that clients are served again. Returns how long they were not.
    fn available(&mut self, now: Time, metrics: &ServerMetrics) -> Duration {
        let without = now - self.unavailable_since.take().unwrap_or(now);
        metrics.unavailable_time.add(without);
        without
    }

    /// A reminder that there is no leader, if one is due. A server that cannot serve until it is
    /// restarted has logged that already, and needs none.
    pub fn remind(&mut self, node: &Node, now: Time) -> Option<Line> {
        let since = self.unavailable_since?;
        if now < self.reminder || matches!(node.status(), Status::StorageFailed(_)) {
            return None;
        }
        let without = now - since;
        self.reminder = now + without.clamp(FIRST_REMINDER, LONGEST_SILENCE);
        let why = without_leader(node.peer(), self.may_be_refused);
        let mut text = format!("{} s without a leader: {why}", without.as_secs());
        self.pauses.admit(&mut text, now);
        Some(Line::warn(text))
    }
}
