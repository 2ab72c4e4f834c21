//! Deadlines of sessions: the leader's own clock, apart from the replicated table of sessions.
//! Source: `SessionTrackerImpl`, `ExpiryQueue`.
//!
//! A session's deadline is rounded up to the next tick, and all sessions of one tick are checked
//! together. Hearing from a client costs nothing here: only when a deadline comes is its connection
//! asked when it last heard something, and the deadline moved.
//!
//! A learner has such a clock too, to know which connection serves which session. Its deadlines
//! mean nothing; it reports the sessions that it heard to the leader.

use crate::clients::Clients;
use crate::connection::ClientId;
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::{ServerId, SessionId};
use grevy_zab::LinkId;

/// Owner of a session: requests that come in elsewhere are refused (P20).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// A connection of this server.
    Client(ClientId),
    /// No connection any more, but the last one was at this server. Requests through other servers
    /// were sent before that.
    Gone,
    /// A learner, whether it is connected to this leader or comes back.
    Learner(ServerId),
}

/// One session, as this server knows it beside the replicated table.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Session {
    timeout_ms: u32,
    /// Where it came in last. `None`: not known yet; the sender of its next request becomes the
    /// owner.
    owner: Option<Owner>,
    deadline: Time,
    /// The learner that reported it last, if no connection of this server has served it since.
    reporter: Option<LinkId>,
    /// Another learner that has reported it since it moved. Reports do not tell which of the two has the client.
    other_reporter: Option<LinkId>,
    /// Whether its end has been proposed.
    closing: bool,
    /// Whether its newest request that took effect came in through another server than the
    /// connection that serves it here.
    asked_elsewhere: bool,
}

/// All sessions' deadlines.
#[derive(Debug)]
pub struct SessionClock {
    tick: Duration,
    sessions: BTreeMap<SessionId, Session>,
    deadlines: BTreeMap<Time, BTreeSet<SessionId>>,
}

impl SessionClock {
    /// Creates a clock whose deadlines fall on multiples of `tick` (`tickTime`).
    pub fn new(tick: Duration) -> Self {
        Self {
            tick: tick.max(Duration::from_millis(1)),
            sessions: BTreeMap::new(),
            deadlines: BTreeMap::new(),
        }
    }

    /// Adds a session, with its full timeout from `now`.
    pub fn open(&mut self, session: SessionId, timeout: Duration, now: Time) {
        self.open_until(session, timeout, self.deadline(now, timeout));
    }

    fn open_until(&mut self, session: SessionId, timeout: Duration, deadline: Time) {
        self.remove(session);
        self.sessions.insert(
            session,
            Session {
                timeout_ms: millis(timeout),
                owner: None,
                deadline,
                reporter: None,
                other_reporter: None,
                closing: false,
                asked_elsewhere: false,
            },
        );
        self.deadlines.entry(deadline).or_default().insert(session);
    }

    /// Gives the session to the connection `client`, with its negotiated timeout. Returns the
    /// connection that served it before; `None` if the session is not open.
    pub fn attach(
        &mut self,
        session: SessionId,
        client: ClientId,
        timeout: Duration,
        now: Time,
    ) -> Option<Option<ClientId>> {
        let entry = self.sessions.get_mut(&session).filter(|e| !e.closing)?;
        entry.timeout_ms = millis(timeout);
        (entry.reporter, entry.other_reporter) = (None, None);
        entry.asked_elsewhere = false;
        let previous = entry.owner.replace(Owner::Client(client));
        self.heard(session, now);
        Some(match previous {
            Some(Owner::Client(client)) => Some(client),
            _ => None,
        })
    }

    /// Gives the session to the learner behind `link`, with its negotiated timeout. Returns the
    /// connection of this server that served it before; `None` if the session is not open.
    pub fn move_to(
        &mut self,
        session: SessionId,
        learner: ServerId,
        link: LinkId,
        timeout: Duration,
        now: Time,
    ) -> Option<Option<ClientId>> {
        let previous = self.client(session);
        let entry = self.sessions.get_mut(&session).filter(|e| !e.closing)?;
        entry.owner = Some(Owner::Learner(learner));
        entry.other_reporter = None;
        self.touch(session, timeout, link, now);
        Some(previous)
    }

    /// Whether a request of the session may come in through `owner`. A session without an owner
    /// gets this one.
    pub fn admit(&mut self, session: SessionId, owner: Owner) -> bool {
        match self.sessions.get_mut(&session) {
            Some(entry) => *entry.owner.get_or_insert(owner) == owner,
            None => true,
        }
    }

    /// Notes that a session was opened through the learner behind `link`. That learner may be late with its first report.
    pub(crate) fn expect_reports(&mut self, session: SessionId, link: LinkId) {
        let entry = self.sessions.get_mut(&session);
        if let Some(entry) = entry.filter(|entry| entry.owner.is_none()) {
            entry.reporter.get_or_insert(link);
        }
    }

    /// Notes that the learner behind `link` heard the session, which has this timeout.
    pub fn touch(&mut self, session: SessionId, timeout: Duration, link: LinkId, now: Time) {
        if let Some(entry) = self.sessions.get_mut(&session).filter(|e| !e.closing) {
            entry.timeout_ms = millis(timeout);
            entry.reporter = Some(link);
            self.heard(session, now);
        }
    }

    /// Notes that the learner behind `link` reports the session, which had this timeout there. The session
    /// may have moved away and got another timeout. Then the report only puts its end off.
    pub(crate) fn reported(
        &mut self,
        session: SessionId,
        timeout: Duration,
        link: LinkId,
        now: Time,
        reports: &BTreeMap<LinkId, Time>,
    ) {
        let Some(entry) = self.sessions.get_mut(&session) else {
            return;
        };
        let is_served_here = matches!(entry.owner, Some(Owner::Client(_)));
        let is_elsewhere = |home: LinkId| home != link && reports.contains_key(&home);
        if !is_served_here && !entry.reporter.is_some_and(is_elsewhere) {
            return self.touch(session, timeout, link, now);
        }
        entry.other_reporter = Some(link).filter(|_| !is_served_here);
        self.put_off(session, self.deadline(now, timeout));
    }

    /// Replaces all sessions, as this server begins to serve. Each has its full timeout from `now`,
    /// and no extra tick: after a restart, clients often wait just that long for the ephemeral
    /// znodes of their old session to go. Connections of this server keep their sessions, with the
    /// timeouts that they were told. Returns the connections whose sessions no longer exist.
    pub fn restart(
        &mut self,
        sessions: impl Iterator<Item = (SessionId, Duration)>,
        now: Time,
    ) -> Vec<(SessionId, ClientId)> {
        let mut before = core::mem::take(&mut self.sessions);
        self.deadlines.clear();
        for (session, timeout) in sessions {
            let (client, timeout) = match before.remove(&session) {
                Some(Session {
                    owner: Some(Owner::Client(client)),
                    timeout_ms,
                    ..
                }) => (Some(client), Duration::from_millis(timeout_ms.into())),
                _ => (None, timeout),
            };
            self.open_until(session, timeout, now + timeout);
            if let (Some(client), Some(entry)) = (client, self.sessions.get_mut(&session)) {
                entry.owner = Some(Owner::Client(client));
            }
        }
        before
            .into_iter()
            .filter_map(|(session, entry)| match entry.owner {
                Some(Owner::Client(client)) => Some((session, client)),
                _ => None,
            })
            .collect()
    }

    /// The sessions that connections of this server serve, with their timeouts in ms.
    pub fn served(&self) -> impl Iterator<Item = (SessionId, ClientId, u32)> {
        self.sessions
            .iter()
            .filter_map(|(session, entry)| match entry.owner {
                Some(Owner::Client(client)) => Some((*session, client, entry.timeout_ms)),
                _ => None,
            })
    }

    /// The sessions whose connections here have ended, and that may have been heard from `since` on. Each has its timeout in ms.
    pub(crate) fn gone_since(&self, since: Time) -> impl Iterator<Item = (SessionId, i32)> {
        self.sessions.iter().filter_map(move |(session, entry)| {
            let timeout = Duration::from_millis(entry.timeout_ms.into());
            let is_recent = entry.owner == Some(Owner::Gone) && entry.deadline >= since + timeout;
            is_recent.then_some((
                *session,
                i32::try_from(entry.timeout_ms).unwrap_or(i32::MAX),
            ))
        })
    }

    /// Notes where a request of the session that took effect came in. `here`: at a connection of
    /// this server.
    pub fn asked(&mut self, session: SessionId, here: bool) {
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.asked_elsewhere = !here;
        }
    }

    /// Connections of this server whose sessions have moved, as the sessions' newest requests show.
    pub fn left_behind(&self) -> Vec<(SessionId, ClientId)> {
        let left = self.sessions.iter().filter(|(_, e)| e.asked_elsewhere);
        left.filter_map(|(session, entry)| match entry.owner {
            Some(Owner::Client(client)) => Some((*session, client)),
            _ => None,
        })
        .collect()
    }

    /// The session's timeout in ms.
    pub fn timeout_ms(&self, session: SessionId) -> Option<u32> {
        Some(self.sessions.get(&session)?.timeout_ms)
    }

    /// The session's timeout; zero if it is not known.
    pub fn timeout(&self, session: SessionId) -> Duration {
        Duration::from_millis(u64::from(self.timeout_ms(session).unwrap_or(0)))
    }

    /// All sessions, with their timeouts.
    pub fn timeouts(&self) -> impl Iterator<Item = (SessionId, Duration)> {
        let timeout = |entry: &Session| Duration::from_millis(u64::from(entry.timeout_ms));
        let all = self.sessions.iter();
        all.map(move |(session, entry)| (*session, timeout(entry)))
    }

    /// Notes the end of the connection `client`, which last heard the session at `heard`.
    pub fn detach(&mut self, session: SessionId, client: ClientId, heard: Time) {
        if let Some(entry) = self.sessions.get_mut(&session)
            && entry.owner == Some(Owner::Client(client))
        {
            entry.owner = Some(Owner::Gone);
            self.heard(session, heard);
        }
    }

    /// Moves the session's deadline to its timeout after `heard`, never back.
    pub fn heard(&mut self, session: SessionId, heard: Time) {
        if let Some(entry) = self.sessions.get(&session) {
            let timeout = Duration::from_millis(u64::from(entry.timeout_ms));
            self.put_off(session, self.deadline(heard, timeout));
        }
    }

    /// Moves the session's deadline on, and never back.
    fn put_off(&mut self, session: SessionId, deadline: Time) {
        let Some(entry) = self.sessions.get(&session).filter(|e| !e.closing) else {
            return;
        };
        if deadline <= entry.deadline {
            return;
        }
        self.unlist(session, entry.deadline);
        self.deadlines.entry(deadline).or_default().insert(session);
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.deadline = deadline;
        }
    }

    /// Notes that the session's end has been proposed: it writes nothing more and has no deadline.
    pub fn start_closing(&mut self, session: SessionId) {
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.closing = true;
            let deadline = entry.deadline;
            self.unlist(session, deadline);
        }
    }

    /// Removes a session that has ended. Returns the connection that served it.
    pub fn remove(&mut self, session: SessionId) -> Option<ClientId> {
        let entry = self.sessions.remove(&session)?;
        self.unlist(session, entry.deadline);
        match entry.owner {
            Some(Owner::Client(client)) => Some(client),
            _ => None,
        }
    }

    /// Whether the session is open and its end has not been proposed.
    pub fn is_open(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|e| !e.closing)
    }

    /// Whether the session exists, open or closing.
    pub fn knows(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Where the session is at home, as far as that is known.
    pub fn owner(&self, session: SessionId) -> Option<Owner> {
        self.sessions.get(&session)?.owner
    }

    /// The connection that serves the session.
    pub fn client(&self, session: SessionId) -> Option<ClientId> {
        match self.sessions.get(&session)?.owner {
            Some(Owner::Client(client)) => Some(client),
            _ => None,
        }
    }

    /// The next time at which [`SessionClock::due`] returns something.
    pub fn next_deadline(&self) -> Option<Time> {
        self.deadlines.keys().next().copied()
    }

    /// The first sessions whose deadline has come, at most `most`, with the connections that may have
    /// heard them since. They stay due until the caller reports what was heard, or proposes the
    /// session's end.
    pub fn due(&self, now: Time, most: usize) -> Vec<(SessionId, Option<ClientId>)> {
        self.deadlines
            .range(..=now)
            .flat_map(|(_, sessions)| sessions)
            .take(most)
            .map(|session| (*session, self.client(*session)))
            .collect()
    }

    /// Looks at the first sessions whose deadline has come, at most `most`. Returns those that nobody
    /// has heard, and moves the deadlines of the others. Later sessions are not looked at: that would
    /// take too long if many are due and the caller ends a few at a time.
    pub(crate) fn unheard(
        &mut self,
        now: Time,
        most: usize,
        clients: &impl Clients,
        reports: &BTreeMap<LinkId, Time>,
    ) -> Vec<(SessionId, Option<ClientId>)> {
        let mut due = self.due(now, most);
        due.retain(|(session, client)| {
            if let Some(heard) = client.and_then(|client| clients.heard(client)) {
                self.heard(*session, heard);
            }
            self.await_report(*session, now, reports);
            self.is_due(*session, now)
        });
        due
    }

    fn is_due(&self, session: SessionId, now: Time) -> bool {
        let entry = self.sessions.get(&session);
        entry.is_some_and(|entry| !entry.closing && entry.deadline <= now)
    }

    /// Puts off the end of a due session whose learner is late with its report, since it may have heard
    /// the session. `reports`: time of each learner's last report. After twice the session's timeout
    /// without a report, the session ends anyway.
    fn await_report(&mut self, session: SessionId, now: Time, reports: &BTreeMap<LinkId, Time>) {
        let Some(entry) = self.sessions.get(&session).filter(|e| e.deadline <= now) else {
            return;
        };
        let timeout = Duration::from_millis(u64::from(entry.timeout_ms));
        let is_late = |last: &Time| now - *last > self.tick && now - *last < timeout * 2;
        let links = [entry.reporter, entry.other_reporter].into_iter().flatten();
        if links.filter_map(|link| reports.get(&link)).any(is_late) {
            self.put_off(session, now + self.tick / 2);
        }
    }

    /// Gives all sessions at least a tick from `now`, because this server could hear nobody for a
    /// while.
    pub(crate) fn grant_tick(&mut self, now: Time) {
        let until = self.deadline(now, self.tick);
        let early = self.deadlines.range(..until);
        let early: Vec<_> = early.flat_map(|(_, sessions)| sessions).copied().collect();
        for session in early {
            self.put_off(session, until);
        }
    }

    /// Looks at the first sessions whose deadline has come, at most `most`. Ends those that nobody has heard,
    /// and returns them. Only for sessions that no other server knows.
    pub(crate) fn end_unheard(
        &mut self,
        now: Time,
        most: usize,
        clients: &impl Clients,
    ) -> Vec<(SessionId, Option<ClientId>)> {
        let ended = self.unheard(now, most, clients, &BTreeMap::new());
        for (session, _) in &ended {
            self.remove(*session);
        }
        ended
    }

    /// Deadlines, each with the sessions that end then unless they are heard, for operators.
    pub fn deadlines(&self) -> impl Iterator<Item = (Time, &BTreeSet<SessionId>)> {
        self.deadlines.iter().map(|(time, ids)| (*time, ids))
    }

    /// Number of sessions.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    fn deadline(&self, heard: Time, timeout: Duration) -> Time {
        let tick = u64::try_from(self.tick.as_micros()).unwrap_or(u64::MAX);
        let at = (heard + timeout).0;
        Time((at / tick + 1).saturating_mul(tick))
    }

    fn unlist(&mut self, session: SessionId, deadline: Time) {
        if let Some(sessions) = self.deadlines.get_mut(&deadline) {
            sessions.remove(&session);
            if sessions.is_empty() {
                self.deadlines.remove(&deadline);
            }
        }
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::Connection;
    use alloc::vec;
    use core::cell::RefCell;

    const S: SessionId = SessionId(1);
    const C: ClientId = ClientId(7);
    const LINK: LinkId = LinkId(5);

    fn ms(millis: u64) -> Time {
        Time(millis * 1000)
    }

    fn clock() -> SessionClock {
        let mut clock = SessionClock::new(Duration::from_millis(100));
        clock.open(S, Duration::from_millis(250), ms(1000));
        clock
    }

    #[test]
    fn deadlines_are_rounded_up_to_ticks() {
        let clock = clock();
        assert_eq!(clock.next_deadline(), Some(ms(1300)));
        assert_eq!(clock.due(ms(1299), 9), vec![]);
        assert_eq!(clock.due(ms(1300), 9), vec![(S, None)]);
    }

    #[test]
    fn unheard_sessions_end_a_few_at_a_time() {
        let mut clock = clock();
        clock.open(SessionId(2), Duration::from_millis(250), ms(1000));
        let clients = RefCell::new(BTreeMap::<ClientId, Connection>::new());
        assert_eq!(clock.end_unheard(ms(1300), 1, &clients), [(S, None)]);
        assert_eq!(clock.next_deadline(), Some(ms(1300)));
        assert_eq!(clock.end_unheard(ms(1300), 1, &clients).len(), 1);
        assert_eq!(clock.next_deadline(), None);
    }

    #[test]
    fn hearing_moves_the_deadline_on_and_never_back() {
        let mut clock = clock();
        clock.heard(S, ms(1200));
        assert_eq!(clock.next_deadline(), Some(ms(1500)));
        clock.heard(S, ms(1100));
        assert_eq!(clock.next_deadline(), Some(ms(1500)));
    }

    #[test]
    fn sessions_of_before_a_restart_last_for_their_timeout_and_no_longer() {
        let mut clock = clock();
        clock.restart([(S, Duration::from_millis(300))].into_iter(), ms(2001));
        assert_eq!(clock.next_deadline(), Some(ms(2301)));
    }

    #[test]
    fn a_learner_that_is_late_with_its_report_is_waited_for() {
        let mut clock = clock();
        clock.touch(S, Duration::from_millis(250), LINK, ms(1000));
        let mut reports = BTreeMap::from([(LINK, ms(1000))]);
        clock.await_report(S, ms(1300), &reports);
        assert_eq!(clock.next_deadline(), Some(ms(1350)));
        reports.insert(LINK, ms(1340));
        clock.await_report(S, ms(1350), &reports);
        assert_eq!(clock.due(ms(1350), 9), vec![(S, None)], "it was not heard");
    }

    #[test]
    fn a_learner_is_waited_for_no_longer_than_twice_the_timeout() {
        let mut clock = clock();
        clock.touch(S, Duration::from_millis(250), LINK, ms(1000));
        let reports = BTreeMap::from([(LINK, ms(1000))]);
        clock.await_report(S, ms(1500), &reports);
        assert_eq!(clock.due(ms(1500), 9), vec![(S, None)]);
        clock.await_report(S, ms(1499), &BTreeMap::new());
        assert_eq!(clock.due(ms(1499), 9), vec![(S, None)], "its link is gone");
    }

    /// Connections with the time at which each was heard. Notes which ones are asked.
    struct Heard<'a>(&'a [(ClientId, Time)], RefCell<Vec<ClientId>>);

    impl Clients for Heard<'_> {
        fn with<R>(&self, _: ClientId, _: impl FnOnce(&mut Connection) -> R) -> Option<R> {
            None
        }

        fn heard(&self, client: ClientId) -> Option<Time> {
            self.1.borrow_mut().push(client);
            let heard = self.0.iter().find(|(id, _)| *id == client);
            heard.map(|(_, time)| *time)
        }
    }

    #[test]
    fn of_many_due_sessions_only_the_first_are_asked_for() {
        let mut clock = SessionClock::new(Duration::from_millis(100));
        let timeout = Duration::from_millis(250);
        for id in 1..=5 {
            clock.open(SessionId(id.into()), timeout, ms(1000));
            clock.attach(SessionId(id.into()), ClientId(id), timeout, ms(1000));
        }
        let times = [1000, 1290, 1000, 1290, 1000];
        let times: Vec<_> = (1..).map(ClientId).zip(times.map(ms)).collect();
        for (asked, silent) in [(vec![1, 2, 3], vec![1, 3]), (vec![4, 5], vec![5])] {
            let clients = Heard(&times, RefCell::default());
            let unheard = clock.unheard(ms(1300), 3, &clients, &BTreeMap::new());
            let ids = |ids: Vec<u32>| ids.into_iter().map(ClientId).collect::<Vec<_>>();
            assert_eq!(clients.1.into_inner(), ids(asked));
            let ended: Vec<_> = unheard.iter().filter_map(|(_, client)| *client).collect();
            assert_eq!(ended, ids(silent));
            unheard.iter().for_each(|(id, _)| clock.start_closing(*id));
        }
        assert_eq!(clock.next_deadline(), Some(ms(1600)), "two live on");
    }

    #[test]
    fn a_late_report_does_not_restore_the_timeout_of_a_session_that_has_moved() {
        let mut clock = clock();
        let (old, new) = (Duration::from_millis(250), Duration::from_secs(1));
        let home = LinkId(6);
        let reports = BTreeMap::from([(LINK, ms(1000)), (home, ms(1000))]);
        clock.reported(S, old, LINK, ms(1000), &reports);
        assert_eq!(clock.timeout(S), old);
        clock.move_to(S, ServerId(2), home, new, ms(1000));
        clock.reported(S, old, LINK, ms(1100), &reports);
        assert_eq!(clock.timeout(S), new);
        clock.attach(S, C, new, ms(1200));
        clock.reported(S, old, LINK, ms(2900), &reports);
        assert_eq!(clock.timeout(S), new);
        assert_eq!(clock.next_deadline(), Some(ms(3200)), "it is put off");
    }

    #[test]
    fn a_session_that_two_learners_report_waits_for_either() {
        let (timeout, late) = (Duration::from_millis(250), LinkId(6));
        let reports = BTreeMap::from([(LINK, ms(1400)), (late, ms(1000))]);
        for links in [[LINK, late, LINK], [late, LINK, LINK]] {
            let mut clock = clock();
            for link in links {
                clock.reported(S, timeout, link, ms(1000), &reports);
            }
            clock.await_report(S, ms(1400), &reports);
            assert!(!clock.is_due(S, ms(1400)));
        }
    }

    #[test]
    fn after_a_pause_of_the_server_sessions_have_another_tick() {
        let mut clock = clock();
        clock.open(SessionId(2), Duration::from_secs(10), ms(1000));
        clock.grant_tick(ms(9050));
        assert_eq!(clock.due(ms(9199), 9), vec![]);
        assert_eq!(clock.due(ms(9200), 9), vec![(S, None)]);
        assert_eq!(
            clock.due(ms(11_100), 9).len(),
            2,
            "this one had time enough"
        );
    }

    #[test]
    fn a_closing_session_has_no_deadline_and_cannot_be_resumed() {
        let mut clock = clock();
        clock.start_closing(S);
        assert_eq!(clock.next_deadline(), None);
        assert!(!clock.is_open(S));
        assert_eq!(clock.attach(S, C, Duration::from_secs(1), ms(1100)), None);
    }

    #[test]
    fn a_session_has_one_connection() {
        let mut clock = clock();
        let second = Duration::from_secs(1);
        assert_eq!(clock.attach(S, C, second, ms(1000)), Some(None));
        assert_eq!(
            clock.attach(S, ClientId(8), second, ms(1000)),
            Some(Some(C))
        );
        clock.detach(S, C, ms(5000));
        assert_eq!(clock.client(S), Some(ClientId(8)));
        assert_eq!(clock.next_deadline(), Some(ms(2100)));
        assert_eq!(clock.remove(S), Some(ClientId(8)));
        assert!(clock.is_empty());
        assert_eq!(clock.next_deadline(), None);
    }

    #[test]
    fn a_session_stays_at_home_until_it_moves() {
        let mut clock = clock();
        let second = Duration::from_secs(1);
        let (two, three) = (Owner::Learner(ServerId(2)), Owner::Learner(ServerId(3)));
        clock.attach(S, C, second, ms(1000));
        clock.detach(S, C, ms(1000));
        assert!(
            !clock.admit(S, two),
            "it was sent before the session came here"
        );
        assert_eq!(
            clock.move_to(S, ServerId(2), LINK, second, ms(1000)),
            Some(None)
        );
        assert!(clock.admit(S, two));
        assert!(!clock.admit(S, three));
        // A new leader does not know where the session belongs.
        clock.restart([(S, second)].into_iter(), ms(2000));
        assert!(clock.admit(S, three));
        assert!(!clock.admit(S, two));
    }
}
