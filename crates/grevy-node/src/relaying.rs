//! Packets that a follower passes on between the leader and the observers that it serves. Source:
//! `ObserverMaster`.
//!
//! Requests go to the leader unchanged; observers learn from the transactions that these are done.
//! Answers to syncs and session checks come in the order of the questions and do not name who
//! asked, so the follower keeps that.

use crate::clients::Clients;
use crate::link_delay::PROBE;
use crate::node::{Node, millis};
use crate::reports::PlainLeader;
use crate::signs::Sign;
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::{ECHO, Forwarded, Packet};
use grevy_proto::{Decode as _, OpCode, ServerId, SessionId};
use grevy_zab::LinkId;

/// The timeout in a REVALIDATE with which a follower tells its observer that a session has moved away.
pub(crate) const MOVED: i32 = -1;

/// Session checks at the leader, and where sessions came in last.
#[derive(Debug, Default)]
pub(crate) struct Revalidations {
    /// Checks that the leader has not answered, oldest first.
    asked: VecDeque<SessionCheck>,
    /// The link of the newest check and the number of checks, for each session that observers have asked about.
    relayed: BTreeMap<SessionId, (LinkId, usize)>,
    /// Where each session came in last: at an observer, or (`None`) at this server itself. To the leader all of
    /// these are one learner. An observer keeps its sessions when it connects again.
    homes: BTreeMap<SessionId, Option<ServerId>>,
    /// Sessions of which a request was dropped. Their homes must stay, so that later requests are dropped as well (P1).
    dropped: BTreeSet<SessionId>,
    /// Reports of the observers.
    reports: BTreeMap<LinkId, Reported>,
}

/// The reports of one observer.
#[derive(Debug, Default)]
struct Reported {
    /// Time of the last one.
    at: Time,
    /// The live sessions, each with its timeout and the time of the report that named it last.
    heard: BTreeMap<SessionId, (i32, Time)>,
}

#[derive(Debug)]
struct SessionCheck {
    session: SessionId,
    timeout: i32,
    /// The observer that asks; `None`: a client of this server.
    observer: Option<LinkId>,
}

impl Revalidations {
    /// Forgets what belongs to the connections with the leader and the observers. The same leader may come back, and
    /// still knows that the sessions are behind this server.
    pub fn forget_links(&mut self) {
        self.asked.clear();
        self.relayed.clear();
        self.reports.clear();
    }

    /// Forgets where the sessions came in.
    pub fn forget_homes(&mut self) {
        self.homes.clear();
        self.dropped.clear();
    }

    pub fn forget(&mut self, session: SessionId) {
        self.homes.remove(&session);
        self.dropped.remove(&session);
        self.forget_reports(session);
    }

    /// Notes where the session comes in now. A late observer that the session has left no longer keeps it open.
    fn move_home(&mut self, session: SessionId, home: Option<ServerId>) {
        self.homes.insert(session, home);
        self.forget_reports(session);
    }

    fn forget_reports(&mut self, session: SessionId) {
        for reported in self.reports.values_mut() {
            reported.heard.remove(&session);
        }
    }

    /// Whether the session came in at this server last, or nowhere yet.
    pub fn is_here(&self, session: SessionId) -> bool {
        !matches!(self.homes.get(&session), Some(Some(_)))
    }

    /// Takes the oldest check of the session. Forgets a session that is not `valid`, because no transaction may follow that ends it.
    fn take_check(&mut self, session: SessionId, valid: bool) -> Option<SessionCheck> {
        let at = self.asked.iter().position(|it| it.session == session)?;
        if !valid && !self.dropped.contains(&session) {
            self.forget(session);
        }
        let check = self.asked.remove(at)?;
        if let (Some(_), Entry::Occupied(mut open)) = (check.observer, self.relayed.entry(session))
        {
            match open.get_mut() {
                (_, 1) => drop(open.remove()),
                (_, count) => *count -= 1,
            }
        }
        Some(check)
    }

    /// Notes a check for the observer behind `link`.
    fn push_relayed(&mut self, link: LinkId, session: SessionId, timeout: i32) {
        let open = self.relayed.entry(session).or_insert((link, 0));
        *open = (link, open.1 + 1);
        self.asked.push_back(SessionCheck {
            session,
            timeout,
            observer: Some(link),
        });
    }

    /// Takes the session from an observer whose check on an earlier connection is still unanswered. The observer may have had another
    /// master meanwhile. The late check would bring the session back here, and the write behind it could follow newer ones (P1).
    fn disown_after_late_check(
        &mut self,
        link: LinkId,
        session: SessionId,
        observer: Option<ServerId>,
    ) {
        let is_late = self
            .relayed
            .get(&session)
            .is_some_and(|(by, _)| *by != link);
        if is_late && self.homes.get(&session) == Some(&observer) {
            self.homes.insert(session, None);
        }
    }

    /// Notes a session that comes in at an observer, as if a report had named it.
    fn expect_reports(&mut self, now: Time, link: LinkId, session: SessionId, timeout: i32) {
        let reported = self.reports.entry(link).or_insert_with(|| Reported {
            at: now,
            ..Reported::default()
        });
        reported.heard.insert(session, (timeout, now));
    }

    /// Notes a check for a client of this server.
    pub fn push_own(&mut self, session: SessionId, timeout: i32) {
        self.move_home(session, None);
        self.asked.push_back(SessionCheck {
            session,
            timeout,
            observer: None,
        });
    }
}

impl Node {
    /// Handles a new connection to the port for observers.
    pub fn observer_accepted(&mut self, now: Now, link: LinkId) {
        self.peer.observer_accepted(now.time, link);
        self.follow_up(now);
    }

    /// Whether packets from this observer are passed on. A stopping follower passes nothing on,
    /// because the observer is about to look for another.
    pub(crate) fn relays_for(&self, link: LinkId) -> bool {
        self.peer.serves_observer(link) && !self.is_stopping()
    }

    pub(crate) fn relay_request(&mut self, now: Now, link: LinkId, request: Box<Forwarded>) {
        let Some(leader) = self.peer.leader_link() else {
            return;
        };
        // Syncs always pass: they do not change the session, and their answers are matched by
        // order.
        if OpCode::from_wire(request.op) == Some(OpCode::Sync) {
            self.forwarding.push_relayed_sync(link);
            return self.peer.send(leader, Packet::Request(request));
        }
        self.assume_home(link, request.session);
        let observer = self.peer.observer(link);
        self.revalidations
            .disown_after_late_check(link, request.session, observer);
        // The session has moved back here, or to another observer. This request was sent before,
        // and the leader cannot tell these servers apart (P20).
        let home = self.revalidations.homes.get(&request.session);
        let has_moved = home.is_some_and(|home| *home != observer);
        // A dropped upgrade would end a local session. The leader refuses one that comes on an old route.
        let is_opening = request.op == OpCode::CreateSession.wire();
        if has_moved && (!is_opening || self.clock.knows(request.session)) {
            self.revalidations.dropped.insert(request.session);
            return self.tell_of_move(link, request.session);
        }
        if is_opening && let Ok(timeout) = i32::from_bytes(&request.record) {
            self.revalidations
                .expect_reports(now.time, link, request.session, timeout);
        }
        self.peer.send(leader, Packet::Request(request));
    }

    /// Gives a home to a global session that has none, as under a new leader. A connection of this server comes first,
    /// because it may have written already. Otherwise the observer behind `link` gets the session.
    fn assume_home(&mut self, link: LinkId, session: SessionId) {
        if !self.revalidations.homes.contains_key(&session) && self.clock.knows(session) {
            let observer = self.peer.observer(link);
            let home = observer.filter(|_| self.clock.owner(session).is_none());
            self.revalidations.homes.insert(session, home);
        }
    }

    /// Tells an observer to close the session's connection. That would wait for ever for its dropped request, and might
    /// keep the session alive. A Java server knows no such packet, and expects a transaction for each request.
    fn tell_of_move(&mut self, link: LinkId, session: SessionId) {
        if self.peer.serves_grevy_observer(link) {
            let timeout = MOVED;
            self.peer
                .send(link, Packet::Revalidate { session, timeout });
        } else {
            let why = format!(
                "the observer wrote for session {session}, which has moved; it will connect again"
            );
            self.peer.dismiss_observer(link, &why);
        }
    }

    pub(crate) fn relay_revalidation(
        &mut self,
        clients: &impl Clients,
        link: LinkId,
        session: SessionId,
        timeout: i32,
    ) {
        let Some(leader) = self.peer.leader_link() else {
            return;
        };
        // Cuts off a connection of this server, as the leader would at another server.
        self.cut_off_present(clients, session);
        let home = self.peer.observer(link);
        self.revalidations.move_home(session, home);
        self.revalidations.push_relayed(link, session, timeout);
        let packet = Packet::Revalidate { session, timeout };
        self.peer.send(leader, packet);
    }

    /// Handles the leader's answer whether a session is open. An answer that no client has asked for concerns a probe or the pace.
    pub(crate) fn session_judged(
        &mut self,
        now: Now,
        clients: &impl Clients,
        session: SessionId,
        valid: bool,
    ) {
        let Some(asked) = self.revalidations.take_check(session, valid) else {
            return match session {
                ECHO if valid => self.plain_leader = PlainLeader::Java,
                PROBE => self.probe_answered(now.time, valid),
                _ => self.pace.answered(now.time, session),
            };
        };
        let Some(observer) = asked.observer else {
            return self.revalidated(now, clients, session, valid);
        };
        if valid {
            self.also_heard
                .push(Sign::new(session, millis(asked.timeout), now.time));
            self.revalidations
                .expect_reports(now.time, observer, session, asked.timeout);
        }
        let packet = Packet::Revalidated { session, valid };
        self.peer.send(observer, packet);
    }

    /// Notes sessions that an observer heard; the next ping reports them to the leader.
    pub(crate) fn relay_heard(&mut self, now: Now, link: LinkId, heard: &[(SessionId, i32)]) {
        let tick = self.config.tick;
        let reported = self.revalidations.reports.entry(link).or_default();
        reported.at = now.time;
        // Most answers to the pings for syncs name nobody.
        if heard.is_empty() {
            return;
        }
        for (session, timeout) in heard {
            // No session has a timeout of zero or less.
            if !millis(*timeout).is_zero() {
                self.also_heard
                    .push(Sign::new(*session, millis(*timeout), now.time));
                reported.heard.insert(*session, (*timeout, now.time));
            }
        }
        let is_live =
            |(timeout, at): &mut (i32, Time)| now.time - *at < vouched_for(*timeout, tick);
        reported.heard.retain(|_, heard| is_live(heard));
    }

    /// Whether an observer has become late with its report since this follower's last search for heard sessions.
    pub(crate) fn has_newly_late_observer(&self, now: Now) -> bool {
        let mut reports = self.revalidations.reports.values();
        reports.any(|it| (self.reported..now.time).contains(&(it.at + self.config.tick)))
    }

    /// Live sessions of observers that are late with their reports, which may have heard them. To the
    /// leader this follower is punctual, so it would not wait for them. Each session is returned for
    /// its timeout, and two ticks at least, after the last report that named it. The session ends about a timeout later.
    /// `searched`: the time up to which the last report has looked.
    pub(crate) fn heard_by_late(&mut self, now: Now, searched: Time) -> Vec<Sign> {
        let held = self.wait_for_lost_learner();
        let reports = &mut self.revalidations.reports;
        reports.retain(|link, it| self.peer.serves_observer(*link) || now.time - it.at < held);
        let mut all = Vec::new();
        for reported in reports.values() {
            let due = reported.at + self.config.tick;
            if now.time <= due {
                continue;
            }
            // A short timeout may run out before the first call that finds the observer late.
            let judged = if searched <= due { due } else { now.time };
            for (session, (timeout, at)) in &reported.heard {
                if judged - *at < vouched_for(*timeout, self.config.tick) {
                    all.push(Sign::new(*session, millis(*timeout), now.time));
                }
            }
        }
        all
    }
}

/// Returns how long a follower repeats a session of a late observer. One that is cut off holds its clients for up to two ticks.
fn vouched_for(timeout_ms: i32, tick: Duration) -> Duration {
    millis(timeout_ms).max(tick * 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_kept_of_a_session_that_the_leader_refuses() {
        let (mut checks, open, ended) = (Revalidations::default(), SessionId(1), SessionId(2));
        for session in [open, ended] {
            checks.push_own(session, 1000);
            assert!(checks.take_check(session, session == open).is_some());
        }
        assert!(checks.homes.keys().eq([&open]));
    }

    #[test]
    fn an_observer_loses_its_session_until_the_last_check_of_its_earlier_link_is_answered() {
        let (session, observer) = (SessionId(1), Some(ServerId(4)));
        for (answers, is_lost) in [(0, true), (1, true), (2, false)] {
            let mut checks = Revalidations::default();
            checks.move_home(session, observer);
            (0..2).for_each(|_| checks.push_relayed(LinkId(1), session, 1000));
            (0..answers).for_each(|_| _ = checks.take_check(session, true));
            checks.disown_after_late_check(LinkId(2), session, observer);
            assert_eq!(checks.is_here(session), is_lost, "{answers}");
        }
    }
}
