//! Deadlines of sessions: the leader's own clock, apart from the replicated table of sessions.
//! Source: `SessionTrackerImpl`, `ExpiryQueue`.
//!
//! A session's deadline is rounded up to the next tick, and all sessions of one tick are checked
//! together. Hearing from a client costs nothing here: only when a deadline comes is its connection
//! asked when it last heard something, and the deadline moved.
//!
//! A learner has such a clock too, to know which connection serves which session. Its deadlines
//! mean nothing; it reports the sessions that it heard to the leader.

mod deadlines;
mod sparing;

use crate::clients::Clients;
use crate::connection::ClientId;
use crate::signs::Sign;
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use deadlines::Deadlines;
use grevy_proto::{ServerId, SessionId};
use grevy_zab::LinkId;
use sparing::Sparing;

/// Tells when a connection has last heard its client.
pub(crate) type Hearing<'a> = &'a dyn Fn(ClientId) -> Option<Time>;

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
    /// The longest timeout that learners have reported since the session moved. Half-open connections may have older ones.
    reported_ms: u32,
    /// Where it came in last. `None`: not known yet; the sender of its next request becomes the
    /// owner.
    owner: Option<Owner>,
    deadline: Time,
    /// The learner that reported it last, if no connection of this server has taken it since.
    reporter: Option<LinkId>,
    /// Another learner that has reported it since it moved. Reports do not tell which of the two has the client.
    other_reporter: Option<LinkId>,
    /// Whether its connection here is older than this server's service. The client may have moved under another leader.
    is_inherited: bool,
    /// Whether its end has been proposed.
    closing: bool,
    /// Whether its newest request that took effect came in through another server than the
    /// connection that serves it here.
    asked_elsewhere: bool,
    /// Whether its deadline was put off for a pause of this server, and not for a sign of life since.
    is_excused: bool,
    /// Whether it got its full timeout for a time without service, and has shown no sign of life since.
    is_restarted: bool,
    /// The time by which unread handshakes have put its deadline off since its last sign of life.
    spared_ms: u32,
}

impl Session {
    fn new(timeout: Duration, deadline: Time) -> Self {
        Self {
            timeout_ms: millis(timeout),
            reported_ms: 0,
            owner: None,
            deadline,
            reporter: None,
            other_reporter: None,
            is_inherited: false,
            closing: false,
            asked_elsewhere: false,
            is_excused: false,
            is_restarted: false,
            spared_ms: 0,
        }
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.into())
    }

    /// The longest timeout that the client may have.
    fn longest_timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.max(self.reported_ms).into())
    }

    /// The connection of this server that serves the session.
    fn client(&self) -> Option<ClientId> {
        match self.owner {
            Some(Owner::Client(client)) => Some(client),
            _ => None,
        }
    }

    /// Whether the learner behind `link` may have the client.
    fn may_be_at(&self, link: LinkId) -> bool {
        [self.reporter, self.other_reporter].contains(&Some(link))
    }

    /// Moves the deadline on for a sign of life.
    fn renew(&mut self, id: SessionId, deadline: Time, deadlines: &mut Deadlines) {
        if deadline > self.deadline {
            (self.is_excused, self.is_restarted) = (false, false);
        }
        self.put_off(id, deadline, deadlines);
    }

    /// Moves the deadline on, and never back. `id` names this session among the `deadlines`.
    fn put_off(&mut self, id: SessionId, deadline: Time, deadlines: &mut Deadlines) {
        if !self.closing && deadline > self.deadline {
            deadlines.remove(id, core::mem::replace(&mut self.deadline, deadline));
            deadlines.insert(id, deadline);
        }
    }
}

/// A new leader's wait for [stragglers](crate::stragglers) to name sessions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unnamed {
    pub since: Time,
    /// The length of the wait. No session waits for more than twice its timeout, or three ticks.
    pub longest: Duration,
}

/// All sessions' deadlines.
#[derive(Debug)]
pub struct SessionClock {
    tick: Duration,
    sessions: BTreeMap<SessionId, Session>,
    deadlines: Deadlines,
    /// Due sessions that have left the `deadlines` to let others pass, each with its deadline. Some may be heard or closed by now.
    aside: VecDeque<(Time, SessionId)>,
    pub(crate) sparing: Sparing,
    pub(crate) unnamed: Option<Unnamed>,
    /// The latest time at which a busy learner's report was dated as only just late.
    pub(crate) busy_at: Time,
}

impl SessionClock {
    /// Creates a clock whose deadlines fall on multiples of `tick` (`tickTime`).
    pub fn new(tick: Duration) -> Self {
        Self {
            tick: tick.max(Duration::from_millis(1)),
            sessions: BTreeMap::new(),
            deadlines: Deadlines::default(),
            aside: VecDeque::new(),
            sparing: Sparing::default(),
            unnamed: None,
            busy_at: Time(0),
        }
    }

    /// Adds a session, with its full timeout from `now`.
    pub fn open(&mut self, session: SessionId, timeout: Duration, now: Time) {
        let deadline = self.deadline(now, timeout);
        self.remove(session);
        self.sessions
            .insert(session, Session::new(timeout, deadline));
        self.deadlines.insert(session, deadline);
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
        (entry.reporter, entry.other_reporter, entry.reported_ms) = (None, None, 0);
        (entry.asked_elsewhere, entry.is_inherited) = (false, false);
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
        (entry.other_reporter, entry.reported_ms) = (None, 0);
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
            if entry.timeout() < self.tick {
                entry.put_off(session, entry.deadline + self.tick, &mut self.deadlines);
            }
        }
    }

    /// Notes that the learner behind `link` heard the session, which has this timeout.
    pub fn touch(&mut self, session: SessionId, timeout: Duration, link: LinkId, now: Time) {
        if let Some(entry) = self.sessions.get_mut(&session).filter(|e| !e.closing) {
            entry.timeout_ms = millis(timeout);
            entry.reporter = Some(link);
            self.heard(session, now);
            self.put_off(session, self.deadline_for_reports(now, timeout));
        }
    }

    /// Notes that the learner behind `link` reports the session, which had this timeout there. The session
    /// may have moved away and got another timeout. Then the report only puts its end off.
    pub(crate) fn reported(
        &mut self,
        session: SessionId,
        timeout: Duration,
        link: LinkId,
        heard: Time,
        reports: &BTreeMap<LinkId, Time>,
    ) {
        let deadline = self.deadline_for_reports(heard, timeout);
        // A report names thousands of sessions, so each is looked up only once.
        let Some(entry) = self.sessions.get_mut(&session).filter(|e| !e.closing) else {
            return;
        };
        let is_elsewhere = |home: LinkId| home != link && reports.contains_key(&home);
        let is_here = entry.client().is_some();
        if is_here && !entry.is_inherited {
            entry.other_reporter = None;
        } else if entry.reporter.is_some_and(is_elsewhere) {
            entry.other_reporter = Some(link);
            entry.reported_ms = entry.reported_ms.max(millis(timeout));
        } else if is_here {
            entry.reporter = Some(link);
            entry.reported_ms = entry.reported_ms.max(millis(timeout));
        } else {
            (entry.timeout_ms, entry.reporter) = (millis(timeout), Some(link));
        }
        self.sparing.hear(entry, heard, deadline);
        entry.renew(session, deadline, &mut self.deadlines);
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
        let fresh = |timeout| Session::new(timeout, now + timeout);
        let open: BTreeMap<_, _> = sessions.collect();
        let mut open = open.into_iter().peekable();
        let (mut added, mut gone) = (Vec::new(), Vec::new());
        // All clients wait meanwhile. Few sessions have come or gone, so one pass in the order of ids renews the others in place.
        self.sessions.retain(|session, entry| {
            added.extend(core::iter::from_fn(|| open.next_if(|(id, _)| id < session)));
            let client = entry.client();
            let Some((_, timeout)) = open.next_if(|(id, _)| id == session) else {
                gone.extend(client.map(|client| (*session, client)));
                return false;
            };
            *entry = fresh(client.map_or(timeout, |_| entry.timeout()));
            (entry.owner, entry.is_inherited) = (client.map(Owner::Client), client.is_some());
            true
        });
        let added = added
            .into_iter()
            .chain(open)
            .map(|(id, timeout)| (id, fresh(timeout)));
        match self.sessions.is_empty() {
            true => self.sessions = added.collect(),
            false => self.sessions.extend(added),
        }
        self.index_deadlines();
        gone
    }

    /// The sessions that connections of this server serve, with their timeouts in ms.
    pub fn served(&self) -> impl Iterator<Item = (SessionId, ClientId, u32)> {
        let all = self.sessions.iter();
        all.filter_map(|(session, entry)| Some((*session, entry.client()?, entry.timeout_ms)))
    }

    /// All sessions from `first` on, each with its connection here and its timeout.
    pub(crate) fn all_from(
        &self,
        first: SessionId,
    ) -> impl Iterator<Item = (SessionId, Option<ClientId>, Duration)> {
        let later = self.sessions.range(first..);
        later.map(|(session, entry)| (*session, entry.client(), entry.timeout()))
    }

    /// The sessions whose connections here have ended, and that may have been heard from `since` on.
    pub(crate) fn gone_since(&self, since: Time) -> impl Iterator<Item = Sign> {
        let all = self.sessions.iter();
        let gone = all.filter(|(_, it)| it.owner == Some(Owner::Gone));
        gone.map(|(id, it)| Sign::new(*id, it.timeout(), it.deadline.before(it.timeout())))
            .filter(move |sign| sign.at >= since)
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
        left.filter_map(|(session, entry)| Some((*session, entry.client()?)))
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
        let all = self.sessions.iter();
        all.map(|(session, entry)| (*session, entry.timeout()))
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
        if let Some(entry) = self.sessions.get_mut(&session) {
            let deadline = next_tick(heard + entry.timeout(), self.tick);
            self.sparing.hear(entry, heard, deadline);
            entry.renew(session, deadline, &mut self.deadlines);
        }
    }

    /// Moves the session's deadline on, and never back.
    fn put_off(&mut self, session: SessionId, deadline: Time) {
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.put_off(session, deadline, &mut self.deadlines);
        }
    }

    /// Moves all earlier deadlines to `deadline`.
    pub(crate) fn put_off_all(&mut self, deadline: Time) {
        for (id, entry) in &mut self.sessions {
            entry.put_off(*id, deadline, &mut self.deadlines);
        }
    }

    /// Adds `time` to all deadlines.
    pub(crate) fn put_off_all_by(&mut self, time: Duration) {
        for entry in self.sessions.values_mut() {
            entry.deadline = entry.deadline + time;
        }
        self.index_deadlines();
    }

    /// Adds `time` to the deadlines of the sessions that may be at the learner behind `link`.
    pub(crate) fn put_off_reported_by(&mut self, link: LinkId, time: Duration) {
        for (id, entry) in &mut self.sessions {
            if entry.may_be_at(link) {
                entry.put_off(*id, entry.deadline + time, &mut self.deadlines);
            }
        }
    }

    /// Counts the sessions of the learner behind `link` as heard half a tick after its `last` report. That learner may have answered
    /// their pings until then. Leaves out sessions whose deadlines show that they had missed a ping before.
    pub(crate) fn allow_for_lost_report(&mut self, link: LinkId, last: Time) {
        let tick = self.tick;
        for (id, entry) in &mut self.sessions {
            let timeout = entry.longest_timeout();
            let earned = entry
                .deadline
                .before(Duration::from_millis(entry.spared_ms.into()));
            if entry.may_be_at(link) && earned + tick >= last + timeout * 2 / 3 {
                entry.put_off(*id, last + tick / 2 + timeout, &mut self.deadlines);
            }
        }
    }

    /// Notes that the session's end has been proposed: it writes nothing more and has no deadline.
    pub fn start_closing(&mut self, session: SessionId) {
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.closing = true;
            self.deadlines.remove(session, entry.deadline);
        }
    }

    /// Removes a session that has ended. Returns the connection that served it.
    pub fn remove(&mut self, session: SessionId) -> Option<ClientId> {
        let entry = self.sessions.remove(&session)?;
        self.deadlines.remove(session, entry.deadline);
        entry.client()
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

    /// The owner, unless the client has left this server so long ago that it must have been at another one since.
    pub(crate) fn recent_owner(&self, session: SessionId, now: Time) -> Option<Owner> {
        let entry = self.sessions.get(&session)?;
        let is_recent = now < entry.deadline + entry.timeout() + self.tick;
        entry
            .owner
            .filter(|owner| *owner != Owner::Gone || is_recent)
    }

    pub(crate) fn tick(&self) -> Duration {
        self.tick
    }

    /// The link of the learner that has reported the session last.
    pub(crate) fn reporter(&self, session: SessionId) -> Option<LinkId> {
        self.sessions.get(&session)?.reporter
    }

    /// The connection that serves the session.
    pub fn client(&self, session: SessionId) -> Option<ClientId> {
        self.sessions.get(&session)?.client()
    }

    /// The next time at which [`SessionClock::due`] returns something.
    pub fn next_deadline(&self) -> Option<Time> {
        self.deadlines().next().map(|(time, _)| time)
    }

    /// The first sessions whose deadline has come, at most `most`, with the connections that may have
    /// heard them since. They stay due until the caller reports what was heard, or proposes the
    /// session's end.
    pub fn due(&self, now: Time, most: usize) -> Vec<(SessionId, Option<ClientId>)> {
        let due = self.deadlines.up_to(now).take(most);
        due.map(|session| (session, self.client(session))).collect()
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
        due.retain(|(session, _)| self.stays_due(*session, now, clients, reports));
        due
    }

    /// Lets later sessions pass a due one, until [`SessionClock::take_aside`] returns it or its client is heard.
    pub(crate) fn set_aside(&mut self, session: SessionId) {
        if let Some(entry) = self.sessions.get(&session) {
            self.deadlines.remove(session, entry.deadline);
            self.aside.push_back((entry.deadline, session));
        }
    }

    /// The deadline that the first session had when it was set aside.
    pub(crate) fn oldest_aside(&self) -> Option<Time> {
        self.aside.front().map(|(deadline, _)| *deadline)
    }

    /// Takes the first session that was set aside and is still unheard. The caller must propose its end.
    pub(crate) fn take_aside(
        &mut self,
        now: Time,
        clients: &impl Clients,
        reports: &BTreeMap<LinkId, Time>,
    ) -> Option<SessionId> {
        loop {
            let (_, session) = self.aside.pop_front()?;
            if self.stays_due(session, now, clients, reports) {
                return Some(session);
            }
        }
    }

    /// Moves the session's deadline by what was heard or may still be reported. Returns whether the session is due all the same.
    fn stays_due(
        &mut self,
        session: SessionId,
        now: Time,
        clients: &impl Clients,
        reports: &BTreeMap<LinkId, Time>,
    ) -> bool {
        if let Some(heard) = self
            .client(session)
            .and_then(|client| clients.heard(client))
        {
            self.heard(session, heard);
        }
        self.await_report(session, now, reports);
        if let Some(entry) = self.sessions.get_mut(&session) {
            let deadline = self.sparing.spare(entry, now);
            entry.put_off(session, deadline, &mut self.deadlines);
        }
        self.is_due(session, now)
    }

    pub(crate) fn is_due(&self, session: SessionId, now: Time) -> bool {
        let entry = self.sessions.get(&session);
        entry.is_some_and(|entry| !entry.closing && entry.deadline <= now)
    }

    /// Returns the time by which to judge whether a report is late. The shell's threads read the clock before they wait for
    /// the node. A busy learner's report would look punctual to a call that a later one has overtaken.
    pub(crate) fn time_for_reports(&self, now: Time) -> Time {
        now.max(self.busy_at)
    }

    /// Puts off the end of a due session whose learner is late with its report, since it may have heard
    /// the session. `reports`: time of each learner's last report. After twice the session's timeout
    /// without a report, and three ticks at least, the session ends anyway.
    fn await_report(&mut self, session: SessionId, now: Time, reports: &BTreeMap<LinkId, Time>) {
        let latest = self.time_for_reports(now);
        let Some(entry) = self
            .sessions
            .get_mut(&session)
            .filter(|e| e.deadline <= now)
        else {
            return;
        };
        // A learner that is cut off holds its clients for up to two ticks, however short their timeouts are.
        let longest = (entry.longest_timeout() * 2).max(self.tick * 3);
        if let (None, None, Some(wait)) = (entry.owner, entry.reporter, self.unnamed) {
            let end = wait.since + wait.longest.min(longest);
            return self.put_off(session, end.min(now + self.tick / 2));
        }
        let is_late = |last: &Time| latest - *last > self.tick && now - *last < longest;
        let is_awaited = |link: &LinkId| reports.get(link).is_some_and(is_late);
        // Two learners that are late in turns would keep the session for ever.
        entry.other_reporter = entry.other_reporter.filter(is_awaited);
        if entry.other_reporter.is_some() || entry.reporter.as_ref().is_some_and(is_awaited) {
            self.put_off(session, now + self.tick / 2);
        }
    }

    /// Gives all sessions time to be heard after a `pause` in which this server could hear nobody. Each gets at least a
    /// tick from `now`. Pings may have been lost meanwhile, so a session also gets the time until its next one. That
    /// is a third of its timeout, but no more than the pause has taken from the session.
    ///
    /// Further pauses in the same silence add only their length. Otherwise a server that keeps pausing would end no session.
    /// A `pause` of zero has an unknown length.
    pub(crate) fn make_up_for(&mut self, pause: Duration, now: Time, heard: Hearing<'_>) {
        let tick = self.tick;
        for (id, entry) in &mut self.sessions {
            let most = pause.min(entry.timeout() / 3);
            if entry.deadline > now + tick + most {
                continue;
            }
            let heard = entry.client().and_then(heard);
            let end = heard.map_or(entry.deadline, |heard| heard + entry.timeout());
            let lost = most.min(end + pause - now);
            let mut deadline = next_tick(now + tick + lost, tick);
            if entry.is_excused && end <= entry.deadline && !pause.is_zero() {
                deadline = deadline.min(entry.deadline + pause);
            }
            entry.is_excused = true;
            entry.put_off(*id, deadline, &mut self.deadlines);
        }
    }

    /// Gives all sessions their full timeout after an `absence` of the service. Further absences in the same silence
    /// add only their length. Otherwise a server that keeps losing its leader would end no session of its own.
    pub(crate) fn go_on_after(&mut self, absence: Duration, now: Time, heard: Hearing<'_>) {
        for entry in self.sessions.values_mut() {
            let heard = entry.client().and_then(heard);
            let is_silent = heard.is_none_or(|at| at + entry.timeout() < entry.deadline);
            let full = now + entry.timeout();
            entry.deadline = match entry.is_restarted && is_silent {
                true => full.min(entry.deadline + absence),
                false => full,
            };
            entry.is_restarted = true;
        }
        self.index_deadlines();
    }

    fn index_deadlines(&mut self) {
        self.deadlines = Deadlines::of(self.sessions.iter().map(|(id, it)| (*id, it.deadline)));
        self.aside.clear();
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
            clients.expired(
                *session,
                self.timeout(*session),
                self.owner(*session).unwrap_or(Owner::Gone),
            );
            self.remove(*session);
        }
        ended
    }

    /// Deadlines, each with the sessions that end then unless they are heard, for operators.
    pub fn deadlines(&self) -> impl Iterator<Item = (Time, &BTreeSet<SessionId>)> {
        self.deadlines.iter()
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
        next_tick(heard + timeout, self.tick)
    }

    /// The deadline of a session at a learner. Reports come twice a tick, which is too seldom for a shorter timeout than a tick.
    fn deadline_for_reports(&self, heard: Time, timeout: Duration) -> Time {
        self.deadline(heard, timeout.max(self.tick))
    }
}

/// The first multiple of `tick` after `time`.
fn next_tick(time: Time, tick: Duration) -> Time {
    let tick = u64::try_from(tick.as_micros()).unwrap_or(u64::MAX);
    Time((time.0 / tick + 1).saturating_mul(tick))
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
