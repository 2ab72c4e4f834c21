//! The reports in which learners tell their leader which sessions they have heard. Source: `Learner.ping`.
//!
//! A report answers the leader's ping. On a narrow link, that ping can wait behind transactions for longer than sessions
//! last. A learner that gets data but no pings therefore reports unasked.

mod search;

use crate::clients::Clients;
use crate::node::Node;
use crate::output::Service;
use crate::signs::{self, Entry, Sign};
use crate::time::{Now, Time};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::{ECHO, Packet, UNASKED, UNREAD};
use grevy_proto::{SessionId, Zxid};
use grevy_zab::LinkId;
use search::Search;

/// Least time between two searches for the sessions that a learner has heard, for each session. A search takes a tenth of it.
const REPORT_REST: Duration = Duration::from_micros(5);
/// Number of signs from which on repeats are left out. A leader takes 174,000 in one report.
const MANY_SIGNS: usize = 50_000;
/// Longest wait of a Java client between two attempts at the same server.
pub(crate) const RETRY: Duration = Duration::from_secs(2);

/// A leader that says nothing about itself. A Java server takes any PING as a report. The first release of Grevy would take an
/// unasked one for an answer that confirms its syncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlainLeader {
    Unasked,
    Unknown,
    Java,
}

/// Pings that wait for the end of a search.
#[derive(Debug)]
pub(crate) struct Unanswered {
    pings: Vec<Zxid>,
    search: Search,
}

impl Unanswered {
    /// The time from which on the next slice is due.
    pub fn due(&self) -> Time {
        self.search.began
    }
}

impl Node {
    /// Asks a leader that says nothing about itself whether it is a Java server, once.
    pub(crate) fn ask_plain_leader(&mut self, link: LinkId) {
        if self.plain_leader == PlainLeader::Unasked
            && !self.peer.confirms_syncs()
            && self.peer.direct_leader().is_some()
        {
            self.plain_leader = PlainLeader::Unknown;
            let (session, timeout) = (ECHO, 0);
            self.peer
                .send(link, Packet::Revalidate { session, timeout });
        }
    }

    /// Answers the leader's ping: now, when the service begins, or at the end of a long search.
    pub(crate) fn answer_ping(&mut self, now: Now, clients: &impl Clients, zxid: Zxid) {
        // Only the start of the service decides from when on the report names sessions.
        if self.starting {
            return self.early_pings.push(zxid);
        }
        if let Some(unanswered) = &mut self.unanswered {
            return unanswered.pings.push(zxid);
        }
        let Some(search) = self.search_if_rested(now) else {
            return self.send_answers(now, clients, &[zxid], None);
        };
        self.expect_ping(now.time);
        let pings = Vec::from([zxid]);
        self.unanswered = Some(Unanswered { pings, search });
        self.search_on(now, clients);
    }

    /// Does a slice of the search for which pings wait, and answers them after the last one.
    pub(crate) fn search_on(&mut self, now: Now, clients: &impl Clients) {
        self.redo_outdated_search(now, clients);
        let is_done = |it: &mut Unanswered| !it.search.advance(now.time, &self.clock, clients);
        if let Some(Unanswered { pings, search }) = self.unanswered.take_if(is_done) {
            self.send_answers(now, clients, &pings, Some(search));
        }
    }

    /// Replaces a search for heard sessions that has taken too long by one without slices. The leader would end sessions that
    /// were heard since their slice. Call this before [`Node::handle_timeout`] if the time for that call may be old.
    pub fn redo_outdated_search(&mut self, now: Now, clients: &impl Clients) {
        let is_outdated =
            |it: &mut Unanswered| now.time - it.search.began > self.peer.ping_interval() / 4;
        if let Some(Unanswered { pings, .. }) = self.unanswered.take_if(is_outdated) {
            let search = Search::new(self.reported, now.time);
            self.send_answers(now, clients, &pings, Some(search));
            self.follow_up(now);
        }
    }

    /// Answers pings, the first one with the result of the search. Repeats the sessions of unasked reports that an earlier version
    /// may have ignored.
    fn send_answers(
        &mut self,
        now: Now,
        clients: &impl Clients,
        pings: &[Zxid],
        mut search: Option<Search>,
    ) {
        for &zxid in pings {
            let mut heard = self.report(now, clients, search.take());
            if !self.reported_unasked.is_empty() {
                let mut all = core::mem::take(&mut self.reported_unasked);
                keep_latest(&mut all, &heard);
                heard = all.into_values().collect();
            }
            let heard = Some(self.entries(now, &heard));
            self.peer.answer_ping(Packet::Ping { zxid, heard });
        }
    }

    /// Reports to a leader whose ping is overdue. Call this only when data has arrived: the report tells that the link works.
    pub(crate) fn report_if_overdue(&mut self, now: Now, clients: &impl Clients, leader: LinkId) {
        if now.time < self.ping_overdue || self.service != Service::Open {
            return;
        }
        if self.unanswered.is_some() {
            return self.search_on(now, clients);
        }
        let zxid = match self.plain_leader {
            PlainLeader::Java => self.applied,
            _ if self.peer.confirms_syncs() => UNASKED,
            _ => return,
        };
        let heard = self.report(now, clients, self.search_if_rested(now));
        if zxid == UNASKED && !self.link_delay.is_understood() {
            keep_latest(&mut self.reported_unasked, &heard);
        }
        let heard = Some(self.entries(now, &heard));
        self.peer.send(leader, Packet::Ping { zxid, heard });
    }

    /// Tells a silent Java leader of the sessions that were heard `since` then. After a pause, such a leader ends sessions
    /// without asking first. The next regular report names these sessions again, because this one may be lost.
    pub(crate) fn report_to_silent_leader(
        &mut self,
        since: Time,
        now: Time,
        clients: &impl Clients,
    ) {
        let heard = Search::new(since, now).finish(now, &self.clock, clients);
        if let Some(leader) = self.peer.leader_link().filter(|_| !heard.is_empty()) {
            let (zxid, heard) = (self.applied, Some(heard.iter().map(Sign::entry).collect()));
            self.peer.send(leader, Packet::Ping { zxid, heard });
        }
    }

    /// Names the clients that have stayed through an election, without waiting for a ping. The leader awaits late reports only for sessions that one has named.
    pub(crate) fn report_kept_clients(&mut self, now: Now, clients: &impl Clients) {
        if let Some(leader) = self.peer.leader_link()
            && self.has_grevy_leader()
            && self.clock.served().next().is_some()
        {
            self.ping_overdue = now.time;
            self.report_if_overdue(now, clients, leader);
        }
    }

    /// Returns the entries of a report. A follower gets no ages, because it may pass entries on in another order.
    fn entries(&mut self, now: Now, heard: &[Sign]) -> Vec<Entry> {
        if !self.has_grevy_leader() {
            return heard.iter().map(Sign::entry).collect();
        }
        let mut entries = signs::with_ages(heard, now.time, self.config.tick);
        self.list_stragglers(now.time, &mut entries);
        entries
    }

    /// Starts the wait for the leader's next ping.
    pub(crate) fn expect_ping(&mut self, now: Time) {
        self.ping_overdue = now + self.ping_patience();
        self.silence = None;
        self.left_leader.clear();
    }

    /// The time after a report from which on the next ping is overdue.
    pub(crate) fn ping_patience(&self) -> Duration {
        self.peer.ping_interval() * 3 / 2
    }

    /// Begins a search. Each sync may cause a ping, so a learner that has just looked
    /// through many sessions leaves that to a later answer.
    fn search_if_rested(&self, now: Now) -> Option<Search> {
        let sessions = u32::try_from(self.clock.len()).unwrap_or(u32::MAX);
        let rest = REPORT_REST
            .saturating_mul(sessions)
            .min(self.config.tick / 8);
        let is_recent = self.reported > Time(0) && now.time - self.reported < rest;
        (!is_recent || self.has_newly_late_observer(now))
            .then(|| Search::new(self.reported, now.time))
    }

    /// Returns the sessions for a report, and finishes the search for that.
    fn report(&mut self, now: Now, clients: &impl Clients, search: Option<Search>) -> Vec<Sign> {
        self.expect_ping(now.time);
        let mut heard = without_many_repeats(core::mem::take(&mut self.also_heard));
        if let Some(search) = search {
            let searched = core::mem::replace(&mut self.reported, search.began);
            heard.extend(search.finish(now.time, &self.clock, clients));
            heard.extend(self.heard_by_late(now, searched));
            heard.extend(self.still_resuming(now.time, clients));
        }
        heard
    }

    /// Handles a learner's report of the sessions that it heard.
    pub(crate) fn sessions_heard(&mut self, now: Now, link: LinkId, heard: &[Entry]) {
        self.reports.insert(link, now.time);
        self.hear_waiting_syncs(now.time, link);
        self.stragglers.hear(link, heard);
        for sign in signs::read(heard, now.time, self.patience().max(RETRY)) {
            if sign.session == UNREAD {
                self.handshakes_wait_at_learner(now.time);
                continue;
            }
            self.clock
                .reported(sign.session, sign.timeout, link, sign.at, &self.reports);
        }
    }

    /// Gives more time to the sessions of a working learner that this leader disconnects. The end of the stream may wait
    /// behind data. The learner then answers its clients' pings for up to two ticks after its last report that counts.
    pub(crate) fn learner_dropped(&mut self, now: Now, link: LinkId) {
        let unnoticed = self.config.tick * 2;
        let last = self.reports.get(&link).filter(|_| self.peer.leads());
        if last.is_some_and(|last| now.time - *last < unnoticed) {
            self.clock.put_off_reported_by(link, unnoticed);
        } else {
            self.learner_lost(now, link);
        }
    }

    /// Gives more time to the sessions of a learner that was silent before its link ended. Its clients notice that
    /// only two thirds of a timeout after their last answer, which no report may have told of.
    pub(crate) fn learner_lost(&mut self, now: Now, link: LinkId) {
        let last = self.reports.get(&link).filter(|_| self.peer.leads());
        // The link may end sooner than after a tick, by `grevy.peerTimeoutMs`.
        let silence = self.peer.ping_interval() * 2;
        let latest = self.clock.time_for_reports(now.time);
        if let Some(last) = last.filter(|last| latest - **last > silence) {
            self.clock.allow_for_lost_report(link, *last);
        }
    }

    /// Notes that a learner is busy, and that pings or reports wait behind its work or data. The learner's report counts as
    /// only just late, so its sessions go on waiting for the report.
    pub(crate) fn learner_is_busy(&mut self, now: Now, link: LinkId) {
        let just_late = self.config.tick + Duration::from_millis(1);
        if let Some(last) = self.reports.get_mut(&link) {
            *last = *last + (now.time - *last).saturating_sub(just_late);
            self.clock.busy_at = self.clock.time_for_reports(now.time);
        }
    }
}

/// Keeps only the latest sign of each session if there are many. Observers go on reporting while the link to the leader stands still,
/// and the leader refuses a very long report.
fn without_many_repeats(signs: Vec<Sign>) -> Vec<Sign> {
    if signs.len() < MANY_SIGNS {
        return signs;
    }
    let mut latest = BTreeMap::new();
    keep_latest(&mut latest, &signs);
    latest.into_values().collect()
}

/// Adds signs, and keeps the latest one of each session.
fn keep_latest(all: &mut BTreeMap<SessionId, Sign>, more: &[Sign]) {
    for sign in more {
        if all
            .get(&sign.session)
            .is_none_or(|known| known.at <= sign.at)
        {
            all.insert(sign.session, *sign);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_reports_of_observers_name_each_session_once_with_its_last_sign() {
        let sign = |at| move |id| Sign::new(SessionId(id), RETRY, Time(at));
        let signs = (1..=9).flat_map(|at| (0..20_000).map(sign(at)));
        let left = without_many_repeats(signs.collect());
        assert_eq!(left.len(), 20_000);
        assert!(left.iter().all(|it| it.at == Time(9)));
    }
}
