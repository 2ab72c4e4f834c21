//! A learner that is cut off from its leader sends its clients away before their sessions end.
//!
//! Such a learner still answers pings, so its clients see no reason to move. But a silent leader may also be frozen. Then no
//! session ends, and clients are best off where they are. Followers therefore tell the other servers while they miss their
//! leader. A learner counts as cut off if those that tell nothing are a quorum together with the leader.
//!
//! A quorum may also have left the leader, whose end a follower has missed. That follower leaves, too, so that its clients can stay.
//! A follower also leaves a silent leader whose server takes part in an election again, for example on another machine.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::node::Node;
use crate::output::Service;
use crate::reports::PlainLeader;
use crate::time::{Now, Time};
use alloc::collections::BTreeSet;
use alloc::format;
use core::time::Duration;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

/// Number of looks in one interval of the leader's pings.
const LOOKS: u32 = 4;
/// Number of looks that other followers get to tell of the silence. Looks stop during a pause of this server, unlike the clock.
const GRACE: u32 = 5;

/// A time in which this learner has heard nothing from its leader.
#[derive(Debug)]
pub(crate) struct Silence {
    next_look: Time,
    looks: u32,
    /// The leader, and the voters that may still hear the leader.
    with_leader: BTreeSet<ServerId>,
    /// Whether this learner has counted as cut off at any look.
    was_cut_off: bool,
    /// The time up to which a Java leader has been told of sessions.
    reported: Time,
}

impl Node {
    /// The time at which [`Node::look_at_silence`] has something to do.
    pub(crate) fn silence_due(&self) -> Option<Time> {
        let next = self.silence.as_ref().map(|it| it.next_look);
        match self.service {
            Service::Open => self
                .peer
                .direct_leader()
                .map(|_| next.unwrap_or(self.ping_overdue)),
            Service::Paused => next,
            _ => None,
        }
    }

    /// How long clients wait for the next leader. A server that was cut off for a while is unlikely to find one.
    pub(crate) fn hold_time(&self, now: Time) -> Duration {
        let was_alone = self
            .expiry
            .alone_since
            .is_some_and(|since| now - since > self.config.tick);
        match was_alone || self.silence.as_ref().is_some_and(|it| it.was_cut_off) {
            true => self.config.tick / 2,
            false => self.patience(),
        }
    }

    /// Whether the last leader fell silent. That one and its learners may be cut off, and still hold their clients.
    pub(crate) fn has_missed_leader(&self) -> bool {
        self.silence.as_ref().is_some_and(|it| it.looks > GRACE)
    }

    /// Notes a message on the election port. A voter that hears its leader sends none unasked.
    pub(crate) fn note_election_message(&mut self, from: ServerId, message: &Notification) {
        // A later message does not take this back, because the same server may be elected for a new epoch.
        let has_left = |leader| message.state == PeerState::Looking || message.leader != leader;
        if self.peer.direct_leader().is_some_and(has_left) {
            self.left_leader.insert(from);
        }
        // A straggler that looks later has clients whose sessions must last until its report.
        if message.state == PeerState::Looking && self.service != Service::Open {
            self.stragglers.has_looked(from);
        }
        if let (Some(silence), Service::Open) = (&mut self.silence, self.service) {
            silence.with_leader.remove(&from);
        }
    }

    /// Leaves a silent leader that has ended, or judges the silence.
    pub(crate) fn look_at_silence(&mut self, now: Now, clients: &impl Clients) {
        if self.silence_due().is_none_or(|due| now.time < due) {
            return;
        }
        let has_left = |it| self.left_leader.contains(&it);
        let why = match self.peer.direct_leader() {
            Some(_) if self.peer.members().is_quorum(has_left) => {
                Some("the leader is silent, and a quorum has left that leader")
            }
            Some(leader) if has_left(leader) => {
                Some("the leader is silent, and its server says that it no longer leads")
            }
            _ => None,
        };
        if let Some(why) = why {
            self.peer.step_down(now.time, why);
            return self.follow_up(now);
        }
        self.judge_silence(now.time, clients);
    }

    /// Tells others of the leader's silence, and closes the connections whose sessions are in danger.
    fn judge_silence(&mut self, now: Time, clients: &impl Clients) {
        let lasted = now - self.ping_overdue.before(self.ping_patience());
        let silence = self.silence.get_or_insert_with(|| Silence {
            next_look: now,
            looks: 0,
            with_leader: self
                .peer
                .grevy_neighbours()
                .chain(self.peer.direct_leader())
                .collect(),
            was_cut_off: false,
            reported: self.reported,
        });
        silence.next_look = now + (self.peer.ping_interval() / LOOKS).max(Duration::from_millis(1));
        // The leader's pings may wait behind watch events here. The leader knows that, and keeps the sessions.
        if self.service == Service::Open && !self.slow_watchers.had_overload() {
            silence.looks += 1;
            silence.with_leader.extend(self.peer.lost_with_leader());
            self.peer.tell_of_silence();
            if silence.looks % LOOKS == 1 && self.plain_leader == PlainLeader::Java {
                let since = core::mem::replace(&mut silence.reported, now);
                self.report_to_silent_leader(since, now, clients);
            }
        }
        let Some(silence) = &mut self.silence else {
            return;
        };
        let goes_on = self
            .peer
            .members()
            .is_quorum(|it| silence.with_leader.contains(&it));
        if silence.looks <= GRACE || !goes_on || lasted < self.config.tick * 3 / 2 {
            return;
        }
        if !core::mem::replace(&mut silence.was_cut_off, true) {
            self.note(format!(
                "the leader has been silent for {} ms, and may go on without this server. Clients are disconnected before \
                 their sessions can expire, so that they try other servers. Check this server's network",
                lasted.as_millis()
            ));
        }
        self.send_away(lasted, clients);
    }

    /// Disconnects observers, clients that want to resume a session, and those that need the remaining time to move.
    fn send_away(&mut self, lasted: Duration, clients: &impl Clients) {
        self.peer
            .dismiss_observers("this follower is cut off from its leader");
        let asks = self.resuming.values().flatten().map(|it| it.ask);
        // A local session has no other server.
        let resuming =
            asks.filter_map(|it| (!self.local.clock.knows(it.session)).then_some(it.client));
        let in_danger = self.clock.served().filter_map(|(_, client, millis)| {
            let kept = self.kept_without_reports(Duration::from_millis(millis.into()));
            (lasted + self.patience() >= kept).then_some(client)
        });
        for client in resuming.chain(in_danger) {
            clients.with(client, |it| it.close(CloseReason::NotServing));
        }
    }

    /// The time for which a leader awaits the report of a silent learner. No session waits for more than twice its timeout, or three ticks.
    pub(crate) fn wait_for_reports(&self) -> Duration {
        let silence = self.peer.longest_silence();
        silence.max(self.wait_for_lost_learner())
    }

    /// The least time after this learner's last report for which the leader keeps a session. Clients ping after a third of their `timeout`.
    fn kept_without_reports(&self, timeout: Duration) -> Duration {
        // The leader awaits reports only for the sessions that it has heard of on the present link.
        let last_report = self.ping_overdue.before(self.ping_patience());
        let is_named = self
            .named_since
            .is_none_or(|since| last_report - since >= timeout / 3);
        let awaited = match self.peer.confirms_syncs() && is_named {
            true => self.wait_for_reports(),
            false => Duration::ZERO,
        };
        awaited.clamp(timeout * 2 / 3, timeout * 2)
    }
}
