//! The reports in which learners tell their leader which sessions they have heard. Source: `Learner.ping`.
//!
//! A report answers the leader's ping. On a narrow link, that ping can wait behind transactions for longer than sessions
//! last. A learner that gets data but no pings therefore reports unasked.

use crate::clients::Clients;
use crate::connection::ClientId;
use crate::node::Node;
use crate::output::Service;
use crate::time::{Now, Time};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::{ECHO, Packet, UNASKED};
use grevy_proto::{SessionId, Zxid};
use grevy_zab::{LinkId, Part};

/// Least time between two searches for the sessions that a learner has heard, for each session. A search takes a tenth of it.
const REPORT_REST: Duration = Duration::from_micros(2);

/// A leader that says nothing about itself. A Java server takes any PING as a report. The first release of Grevy would take an
/// unasked one for an answer that confirms its syncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlainLeader {
    Unasked,
    Unknown,
    Java,
}

impl Node {
    /// Asks a leader that says nothing about itself whether it is a Java server, once.
    pub(crate) fn ask_plain_leader(&mut self, link: LinkId) {
        if self.plain_leader == PlainLeader::Unasked
            && !self.peer.confirms_syncs()
            && let Part::Following { leader, .. } | Part::Observing { leader, .. } =
                *self.peer.part()
            && self.peer.master() == Some(leader)
        {
            self.plain_leader = PlainLeader::Unknown;
            let (session, timeout) = (ECHO, 0);
            self.peer
                .send(link, Packet::Revalidate { session, timeout });
        }
    }

    /// Answers the leader's ping. Repeats the sessions of unasked reports that an earlier version may have ignored.
    pub(crate) fn answer_ping(&mut self, now: Now, clients: &impl Clients, zxid: Zxid) {
        let mut heard = self.report(now, clients);
        if !self.reported_unasked.is_empty() {
            let mut all = core::mem::take(&mut self.reported_unasked);
            all.extend(heard);
            heard = all.into_iter().collect();
        }
        let heard = Some(heard);
        self.peer.answer_ping(Packet::Ping { zxid, heard });
    }

    /// Reports to a leader whose ping is overdue. Call this only when data has arrived: the report tells that the link works.
    pub(crate) fn report_if_overdue(&mut self, now: Now, clients: &impl Clients, leader: LinkId) {
        if now.time < self.ping_overdue || self.service != Service::Open {
            return;
        }
        let zxid = match self.plain_leader {
            PlainLeader::Java => self.applied,
            _ if self.peer.confirms_syncs() => UNASKED,
            _ => return,
        };
        let heard = self.report(now, clients);
        if zxid == UNASKED && !self.link_delay.is_understood() {
            self.reported_unasked.extend(heard.iter().copied());
        }
        let heard = Some(heard);
        self.peer.send(leader, Packet::Ping { zxid, heard });
    }

    /// Starts the wait for the leader's next ping.
    pub(crate) fn expect_ping(&mut self, now: Time) {
        self.ping_overdue = now + self.peer.ping_interval() * 3 / 2;
    }

    /// Returns the sessions for a report. Each sync may cause a ping, so a learner that has just looked
    /// through many sessions leaves that to a later answer.
    fn report(&mut self, now: Now, clients: &impl Clients) -> Vec<(SessionId, i32)> {
        self.expect_ping(now.time);
        let sessions = u32::try_from(self.clock.len()).unwrap_or(u32::MAX);
        let rest = REPORT_REST
            .saturating_mul(sessions)
            .min(self.config.tick / 8);
        let is_recent = self.reported > Time(0) && now.time - self.reported < rest;
        if is_recent && !self.has_newly_late_observer(now) {
            return core::mem::take(&mut self.also_heard);
        }
        let mut heard = self.heard_sessions(now, clients);
        heard.extend(self.heard_by_late(now));
        heard
    }

    /// Takes the sessions that this learner heard since its last search.
    fn heard_sessions(&mut self, now: Now, clients: &impl Clients) -> Vec<(SessionId, i32)> {
        let mut heard = core::mem::take(&mut self.also_heard);
        let since = self.reported;
        let is_heard = |client: ClientId, timeout: u32| {
            let last = clients.last_frame(client).unwrap_or_default();
            // Clients send something three times per timeout. After a longer silence, frames may
            // wait unread.
            let half = Duration::from_millis(u64::from(timeout / 2));
            let is_first_look = since - last <= half;
            let is_new = |heard: Time| heard >= since || is_first_look && heard > last;
            last >= since || now.time - last > half && clients.heard(client).is_some_and(is_new)
        };
        heard.extend(
            self.clock
                .served()
                .filter(|(_, client, timeout)| is_heard(*client, *timeout))
                .map(|(session, _, timeout)| (session, i32::try_from(timeout).unwrap_or(i32::MAX))),
        );
        self.reported = now.time;
        heard
    }

    /// Handles a learner's report of the sessions that it heard.
    pub(crate) fn sessions_heard(&mut self, now: Now, link: LinkId, heard: &[(SessionId, i32)]) {
        self.reports.insert(link, now.time);
        self.hear_waiting_syncs(now.time, link);
        for (session, timeout) in heard {
            let timeout = Duration::from_millis(u64::try_from(*timeout).unwrap_or(0));
            self.clock
                .reported(*session, timeout, link, now.time, &self.reports);
        }
    }

    /// Gives more time to the sessions of a working learner that this leader disconnects. The end of the stream may wait
    /// behind data. The learner then answers its clients' pings for up to two ticks after its last report that counts.
    pub(crate) fn learner_dropped(&mut self, now: Now, link: LinkId) {
        let unnoticed = self.config.tick * 2;
        let last = self.reports.get(&link).filter(|_| self.peer.leads());
        if last.is_some_and(|last| now.time - *last < unnoticed) {
            self.clock.put_off_reported_by(link, unnoticed);
        }
    }

    /// Notes that a learner is busy, and that pings or reports wait behind its work or data. The learner's report counts as
    /// only just late, so its sessions go on waiting for the report.
    pub(crate) fn learner_is_busy(&mut self, now: Now, link: LinkId) {
        let just_late = self.config.tick + Duration::from_millis(1);
        if let Some(last) = self.reports.get_mut(&link) {
            *last = *last + (now.time - *last).saturating_sub(just_late);
        }
    }
}
