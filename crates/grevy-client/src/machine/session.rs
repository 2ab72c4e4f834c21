//! The machine itself: requests, phases of a connection, timers. Source: `ClientCnxn`.

use super::action::{Action, Failure, SessionState};
use super::backoff::Backoff;
use super::chance::Chance;
use super::gapless::{Heard, Reached};
use super::identities::Identities;
use super::in_flight::InFlight;
use super::options::{Options, Ticket};
use super::patience::{Asked, Patience};
use super::servers::Servers;
use super::time::Time;
use super::watches::{WatcherId, Watches};
use crate::address::HostPort;
use grevy_proto::frames::Frames;
use grevy_proto::jute::frame;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Encode, OpCode, SessionId, Xid, Zxid};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Longest session timeout that a client can ask for.
const LONGEST_TIMEOUT: Duration = Duration::from_millis(i32::MAX as u64);

/// Longest time without a ping, whatever the session timeout.
const MAX_PING_INTERVAL: Duration = Duration::from_secs(10);

/// Longest pause before the next server is tried, when one is lost. The pause is random, so that
/// the clients of a lost server spread out.
const BREATH: Duration = Duration::from_millis(100);

/// Number of attempts for which a session timeout leaves time, however few servers there are. A
/// server may accept a connection and forget it, as Java servers do while they start. That must not
/// cost the session.
const LEAST_SHARES: u32 = 3;

/// Number of pauses between rounds for which a session timeout leaves time. The session survives if
/// a server comes back in time.
const PAUSES_IN_A_TIMEOUT: u32 = 4;

/// One round of so many gives slow servers more time in any case. The only quick server may be cut off for good.
const PATIENT_ROUND: u32 = 16;

/// Shortest time that a server has to answer an attempt.
const LEAST_ATTEMPT: Duration = Duration::from_millis(500);

/// First and longest pause between searches for a server that accepts writes.
const PROBE_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(60));

/// A session over any server that answers. `T` is a token that comes with each request, and goes
/// back with its answer.
///
/// - Requests are sent in the order of [`handle_request`](Self::handle_request), and answered in
///   that order. Without a server, they wait for one round of attempts.
/// - Requests without an answer fail when their connection ends, and are never sent again. Writes
///   fail as [`Failure::OutcomeUnknown`], everything else as [`Failure::ConnectionLoss`].
/// - An event comes before any reply that shows its change.
/// - Only a server decides that the session has expired: servers grant sessions their whole timeout
///   again when the leader changes.
///
/// ```
/// use grevy_client::machine::{Action, Effect, Options, Request, Session, Time};
/// use grevy_client::OpCode;
///
/// let options = Options::new(vec!["a:2181".parse()?]);
/// let mut session = Session::new(options, 7, Time(0));
/// // The token, here a word, comes back with the answer.
/// let request = Request {
///     op: OpCode::WhoAmI,
///     body: Vec::new(),
///     effect: Effect::None,
/// };
/// session.handle_request(request, "who?", Time(0));
/// assert!(matches!(session.poll_action(), Some(Action::Connect(_))));
/// session.handle_opened();
/// assert!(session.poll_transmit().is_some());
/// session.handle_lost("the network is down", Time(1000));
/// // The only server failed, so the request has failed, and nothing of it was sent.
/// assert!(matches!(session.poll_action(), Some(Action::Unreachable(_))));
/// assert!(matches!(session.poll_action(), Some(Action::Reply("who?", Err(_)))));
/// # Ok::<(), grevy_client::AddressError>(())
/// ```
#[derive(Debug)]
pub struct Session<T> {
    pub(super) options: Options,
    pub(super) chance: Chance,
    pub(super) servers: Servers,
    pub(super) backoff: Backoff,
    pub(super) phase: Phase,
    pub(super) state: SessionState,
    /// Ticket that resumes the session; its number is [`SessionId::NONE`] before there is a
    /// session.
    pub(super) ticket: Ticket,
    /// Whether the ensemble knows the session, and not only one read-only server.
    pub(super) is_global: bool,
    /// Newest transaction seen. Servers that lag behind it refuse the connection.
    pub(super) last_zxid: Zxid,
    /// Negotiated session timeout; before that, the one to ask for.
    pub(super) timeout: Duration,
    pub(super) is_closing: bool,
    /// Time when a server last served the session.
    served_at: Time,
    /// Number of rounds that failed since a server last served the session.
    pub(super) failed_rounds: u32,
    /// Number of attempts that ran out of time after a whole session timeout without a server.
    pub(super) late_attempts: u32,
    /// Whether a connection has opened and ended within its share of the timeout, since a server last served the session.
    pub(super) opens_quickly: bool,
    /// Whether the last connection that opened has ended without an answer.
    pub(super) was_turned_away: bool,
    /// Number of questions that have found the session since the last pause between questions.
    found_by_questions: u32,
    /// The beginning of that pause.
    renewed_at: Time,
    /// Whether this attempt only asks if the session is over.
    pub(super) is_question: bool,
    pub(super) next_xid: i32,
    /// Requests that wait for a connection.
    pub(super) waiting: VecDeque<Asked<T>>,
    pub(super) in_flight: InFlight<T>,
    /// Time limit for requests.
    pub(super) patience: Patience,
    pub(super) identities: Identities<T>,
    #[cfg(feature = "sasl")]
    pub(super) login: super::login::Login,
    pub(super) watches: Watches,
    pub(super) heard: Heard,
    /// Watchers whose requests wait or are in flight.
    pub(super) registering: HashSet<WatcherId>,
    /// Watchers that were dropped before the server answered the request that registers them.
    pub(super) abandoned: HashSet<WatcherId>,
    /// Reasons why the attempts of this round failed.
    pub(super) failures: Vec<String>,
    /// Whether a sync of this session's own is in the output.
    pub(super) sends_sync: bool,
    /// The code with which the last sync of this session's own failed.
    pub(super) failed_sync: Option<i32>,
    pub(super) input: Frames,
    pub(super) output: Vec<u8>,
    pub(super) actions: VecDeque<Action<T>>,
    /// Number of actions that the driver has taken.
    pub(super) taken: usize,
    /// Progress of watchers without gaps, for this crate's own driver.
    pub(super) reached: VecDeque<Reached>,
}

/// Phase of the session's connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Phase {
    /// The session waits for the next attempt.
    Resting {
        until: Time,
    },
    /// A connection is being opened, or is open and the server has not answered the handshake.
    Opening {
        server: HostPort,
        began: Time,
        deadline: Time,
        /// Whether the connection is open.
        is_open: bool,
    },
    Serving(Serving),
    Over(Failure),
}

/// A connection on which requests are answered.
#[derive(Debug, PartialEq, Eq)]
pub struct Serving {
    pub server: HostPort,
    pub last_heard: Time,
    /// The last time at which something else than whole events came.
    pub last_answer: Time,
    pub last_sent: Time,
    pub last_ping: Time,
    /// On a read-only server: time of the next search for another one, and the pause after that.
    pub probe: Option<(Time, Duration)>,
}

impl<T> Session<T> {
    /// Creates a session, which starts to look for a server at once. `seed` determines everything
    /// that is left to chance.
    pub fn new(options: Options, seed: u64, now: Time) -> Self {
        let mut chance = Chance::new(seed);
        let servers = Servers::new(options.servers.clone(), &mut chance);
        let mut session = Self {
            backoff: Backoff::new(options.first_pause, options.longest_pause),
            servers,
            chance,
            phase: Phase::Resting { until: now },
            state: SessionState::Disconnected,
            is_global: options.resume.is_some(),
            ticket: options.resume.clone().unwrap_or(Ticket {
                id: SessionId::NONE,
                password: vec![0; 16],
            }),
            last_zxid: Zxid::ZERO,
            timeout: options.session_timeout.min(LONGEST_TIMEOUT),
            options,
            is_closing: false,
            served_at: now,
            failed_rounds: 0,
            late_attempts: 0,
            opens_quickly: false,
            was_turned_away: false,
            found_by_questions: 0,
            renewed_at: now,
            is_question: false,
            next_xid: 1,
            waiting: VecDeque::new(),
            in_flight: InFlight::new(),
            patience: Patience::new(now),
            identities: Identities::new(),
            #[cfg(feature = "sasl")]
            login: super::login::Login::default(),
            watches: Watches::default(),
            heard: Heard::default(),
            registering: HashSet::new(),
            abandoned: HashSet::new(),
            failures: Vec::new(),
            sends_sync: false,
            failed_sync: None,
            input: Frames::default(),
            output: Vec::new(),
            actions: VecDeque::new(),
            taken: 0,
            reached: VecDeque::new(),
        };
        session.try_next(now);
        session
    }

    /// Returns the ticket that resumes the session; `None` before a server has opened it.
    pub fn ticket(&self) -> Option<&Ticket> {
        (self.ticket.id != SessionId::NONE).then_some(&self.ticket)
    }

    /// Returns the server that serves the session now.
    pub fn server(&self) -> Option<&HostPort> {
        match &self.phase {
            Phase::Serving(serving) => Some(&serving.server),
            _ => None,
        }
    }

    /// Returns all servers that the session may use.
    pub(crate) fn servers(&self) -> &[HostPort] {
        self.servers.all()
    }

    /// Returns the negotiated session timeout; before that, the one to ask for.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Handles the present servers of the [DNS service](HostPort::service) in the options. The session
    /// keeps its connection, and tries these servers from its next attempt on.
    pub fn handle_servers(&mut self, servers: Vec<HostPort>, now: Time) {
        if self.servers.replace(servers, &mut self.chance) && self.needs_servers() {
            self.try_next(now);
        }
    }

    /// Whether the session waits for the servers of a DNS service.
    pub fn needs_servers(&self) -> bool {
        matches!(&self.phase, Phase::Opening { server, .. } if server.service().is_some())
    }

    /// Handles the end of the connection, or of the attempt to open it.
    pub fn handle_lost(&mut self, reason: &str, now: Time) {
        match &self.phase {
            Phase::Opening {
                server, is_open, ..
            } => {
                let reason = match is_open {
                    _ if server.service().is_some() => {
                        format!("cannot find the servers of {server}: {reason}")
                    }
                    true => format!("{server}: {reason}"),
                    // The reason says already what to do.
                    false if reason.contains("; ") => {
                        format!("cannot connect to {server}: {reason}")
                    }
                    false => {
                        format!("cannot connect to {server}: {reason}; is a server running there?")
                    }
                };
                self.leave(&reason, now);
            }
            Phase::Serving(serving) => {
                let reason = format!("the connection to {} ended: {reason}", serving.server);
                self.leave(&reason, now);
            }
            Phase::Resting { .. } | Phase::Over(_) => {}
        }
    }

    /// Leaves the server, or the attempt to reach it, for the next one. Does nothing without another server.
    pub fn handle_change_server(&mut self, now: Time) {
        let has_server = matches!(self.phase, Phase::Serving(_) | Phase::Opening { .. });
        if has_server && self.servers.len() > 1 && !self.is_closing {
            self.actions.push_back(Action::Disconnect);
            self.handle_lost("the program has asked for another server", now);
        }
    }

    /// Handles the result of [`Action::Probe`]: whether the server accepts writes. A server that
    /// does not answer does not.
    pub fn handle_probed(&mut self, takes_writes: bool, now: Time) {
        let is_seeking = matches!(&self.phase, Phase::Serving(serving) if serving.probe.is_some());
        if is_seeking && takes_writes && !self.is_closing {
            self.actions.push_back(Action::Disconnect);
            self.disconnected("moving to a server that takes writes", now);
            self.servers.step_back();
            self.servers.found();
            self.try_next(now);
        }
    }

    /// Does everything that is due.
    pub fn handle_timeout(&mut self, now: Time) {
        self.give_up(now);
        match &mut self.phase {
            Phase::Resting { until } if now >= *until => self.try_next(now),
            Phase::Opening { deadline, .. } if now >= *deadline => {
                if now.since(self.served_at) > self.timeout {
                    self.late_attempts = self.late_attempts.saturating_add(1);
                }
                self.actions.push_back(Action::Disconnect);
                self.handle_lost("no answer in time", now);
            }
            Phase::Serving(serving) => {
                if now >= serving.dead_at(self.timeout) {
                    let silence = now.since(serving.last_heard);
                    let reason =
                        format!("the server has been silent for {} ms", silence.as_millis());
                    self.actions.push_back(Action::Disconnect);
                    return self.handle_lost(&reason, now);
                }
                if let Some((at, pause)) = &mut serving.probe
                    && now >= *at
                {
                    *pause = pause.saturating_mul(2).min(PROBE_PAUSE.1);
                    *at = now + *pause;
                    self.actions.extend(self.servers.next().map(Action::Probe));
                }
                self.ping_if_due(now);
            }
            _ => {}
        }
    }

    /// Sends a ping if the session has sent nothing for a while, or has got no answer.
    pub(crate) fn ping_if_due(&mut self, now: Time) {
        if let Phase::Serving(serving) = &mut self.phase
            && now >= serving.ping_at(self.timeout)
        {
            (serving.last_sent, serving.last_ping) = (now, now);
            write(&mut self.output, Xid::PING, OpCode::Ping, |_| ());
        }
    }

    /// Returns the time by which to call [`handle_timeout`](Self::handle_timeout); `None` if there
    /// is no need.
    pub fn next_timeout(&self) -> Option<Time> {
        let phase = match &self.phase {
            Phase::Resting { until } => Some(*until),
            Phase::Opening { deadline, .. } => Some(*deadline),
            Phase::Serving(serving) => {
                let dead = serving.dead_at(self.timeout);
                let ping = serving.ping_at(self.timeout);
                let probe = serving.probe.map_or(dead, |(at, _)| at);
                Some(dead.min(ping).min(probe))
            }
            Phase::Over(_) => None,
        };
        phase.into_iter().chain(self.end_of_patience()).min()
    }

    /// Returns the next action.
    pub fn poll_action(&mut self) -> Option<Action<T>> {
        // Other drivers do not ask for these.
        while self.poll_reached().is_some() {}
        let action = self.actions.pop_front()?;
        self.taken = self.taken.wrapping_add(1);
        Some(action)
    }

    /// Returns bytes to send on the connection.
    pub fn poll_transmit(&mut self) -> Option<Vec<u8>> {
        self.sends_sync = false;
        (!self.output.is_empty()).then(|| std::mem::take(&mut self.output))
    }

    pub(super) fn tell_state(&mut self, state: SessionState) {
        if self.state != state {
            self.state = state;
            self.actions.push_back(Action::State(state));
        }
    }

    /// Asks for a connection to the next server.
    ///
    /// Servers that have lost their data may close the connection without an answer. They are
    /// behind what this client has seen, and do not look whether they know the session. When the
    /// session has probably expired, the client asks them as if it had seen nothing. If a server
    /// then knows the session after all, the client asks it again in the usual way.
    pub(super) fn try_next(&mut self, now: Time) {
        let is_overdue = now.since(self.served_at.max(self.renewed_at)) > self.timeout * 2;
        // A read-only server turns questions away, but might serve this client.
        let is_usual_round = self.options.can_be_read_only && self.failed_rounds % 2 == 1;
        self.is_question = self.was_turned_away && is_overdue && self.is_global && !is_usual_round;
        // Hosts that do not even open a connection are dead, if others do so quickly. The others may only lack a leader, and
        // the next leader gives the session just one timeout.
        let is_patient_round = self.failed_rounds % PATIENT_ROUND == PATIENT_ROUND - 1;
        let limit = match self.opens_quickly && self.is_global && !is_patient_round {
            true => self.share(),
            false => self.attempt_limit(),
        };
        if let Some(server) = self.servers.next() {
            self.actions.push_back(Action::Connect(server.clone()));
            self.phase = Phase::Opening {
                server,
                began: now,
                deadline: now + limit,
                is_open: false,
            };
        }
    }

    /// Notes that a question has found the session, and thereby renewed it. Questions pause after a round,
    /// or a client that no server serves would keep its locks for ever.
    pub(super) fn note_found_by_question(&mut self, now: Time) {
        self.found_by_questions += 1;
        if self.found_by_questions > self.server_count() {
            (self.found_by_questions, self.renewed_at) = (0, now);
        }
    }

    fn server_count(&self) -> u32 {
        u32::try_from(self.servers.len()).unwrap_or(u32::MAX).max(1)
    }

    /// Returns the part of the session's timeout that each server gets at first.
    fn share(&self) -> Duration {
        (self.timeout / self.server_count().max(LEAST_SHARES)).max(LEAST_ATTEMPT)
    }

    /// Returns the time for one attempt. Slow servers get more before the first session, and after a session's timeout has
    /// passed. Refused attempts do not count then, because servers that restart keep their sessions.
    pub(super) fn attempt_limit(&self) -> Duration {
        let doublings = match self.is_global {
            true => self.late_attempts / self.server_count(),
            false => self.failed_rounds,
        };
        let limit = self.share().saturating_mul(2_u32.saturating_pow(doublings));
        limit.min(self.timeout).max(LEAST_ATTEMPT)
    }

    /// Leaves a lost connection, and goes on to the next server after a pause.
    fn leave(&mut self, reason: &str, now: Time) {
        match self.phase {
            Phase::Serving(_) => self.served_at = now,
            Phase::Opening { is_open, began, .. } => {
                self.was_turned_away |= is_open;
                self.opens_quickly |= is_open && now.since(began) < self.share();
            }
            Phase::Resting { .. } | Phase::Over(_) => {}
        }
        self.disconnected(reason, now);
        if self.is_closing {
            return self.end(SessionState::Closed, &Failure::Closed);
        }
        self.failures.push(reason.to_owned());
        let pause = if self.servers.round_ends() {
            self.failed_rounds = self.failed_rounds.saturating_add(1);
            let reasons: Arc<str> = Arc::from(self.failures.join("; "));
            self.failures.clear();
            self.actions.push_back(Action::Unreachable(reasons.clone()));
            self.patience.unreachable = Some(reasons.clone());
            if !self.patience.is_limited() {
                let failure = Failure::ConnectionLoss(reasons);
                for asked in std::mem::take(&mut self.waiting) {
                    self.fail(asked, failure.clone());
                }
            }
            let longest = self.timeout / PAUSES_IN_A_TIMEOUT;
            self.backoff.pause(&mut self.chance).min(longest)
        } else {
            self.chance.up_to(BREATH)
        };
        self.phase = Phase::Resting { until: now + pause };
    }

    /// Forgets the connection, and fails the requests under way on it.
    fn disconnected(&mut self, reason: &str, now: Time) {
        self.input.clear();
        self.output.clear();
        self.sends_sync = false;
        self.tell_state(SessionState::Disconnected);
        let reason: Arc<str> = Arc::from(reason);
        for mut asked in self.in_flight.take_all() {
            if self.can_ask_again(&mut asked, now) {
                self.waiting.push_back(asked);
                continue;
            }
            let failure = match asked.request.is_write() {
                true => Failure::OutcomeUnknown(reason.clone()),
                false => Failure::ConnectionLoss(reason.clone()),
            };
            self.fail(asked, failure);
        }
    }

    /// Ends the session, and tells everybody who waits.
    pub(super) fn end(&mut self, state: SessionState, failure: &Failure) {
        self.tell_state(state);
        for asked in self.in_flight.take_all() {
            let failure = match asked.request.is_write() {
                true => Failure::OutcomeUnknown(Arc::from(format!(
                    "the session ended before the answer: {state}"
                ))),
                false => failure.clone(),
            };
            self.fail(asked, failure);
        }
        for asked in std::mem::take(&mut self.waiting) {
            self.fail(asked, failure.clone());
        }
        for token in self.identities.clear() {
            self.actions
                .push_back(Action::Reply(token, Err(failure.clone())));
        }
        for watcher in self.watches.clear() {
            let unwatched = Action::Unwatched(watcher, Some(failure.clone()));
            self.actions.push_back(unwatched);
        }
        self.actions.push_back(Action::Disconnect);
        self.phase = Phase::Over(failure.clone());
    }
}

impl Serving {
    pub fn new(server: HostPort, is_read_only: bool, now: Time) -> Self {
        Self {
            server,
            last_heard: now,
            last_answer: now,
            last_sent: now,
            last_ping: now,
            probe: is_read_only.then(|| (now + PROBE_PAUSE.0, PROBE_PAUSE.0)),
        }
    }

    /// Returns when the next ping is due. Further requests do not put it off while no answer comes,
    /// because a server that holds requests back still answers pings.
    fn ping_at(&self, timeout: Duration) -> Time {
        self.last_sent.min(self.last_answer.max(self.last_ping)) + ping_interval(timeout)
    }

    /// Returns when the connection counts as dead. The last third of the timeout after an answer is for finding another server.
    /// Events do not show that the server has heard the client. They only give an answer time, which may wait behind them.
    fn dead_at(&self, timeout: Duration) -> Time {
        (self.last_answer + timeout * 2 / 3).max(self.last_heard + timeout / 3)
    }
}

fn ping_interval(timeout: Duration) -> Duration {
    (timeout / 3).min(MAX_PING_INTERVAL)
}

/// Appends a request to the output.
pub fn write(out: &mut Vec<u8>, xid: Xid, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
    frame(out, |out| {
        RequestHeader { xid, op: op.wire() }.encode(out);
        body(out);
    });
}
