//! Leave to stop, which only one server has at a time.
//!
//! A znode says whose turn it is. The leader orders all writes of this znode, and every later leader has
//! them, so a change of the leader gives nobody a second leave. [`Asker`] decides, and does no IO.

use crate::ensemble::server::Report;
use grevy_proto::{ServerId, Zxid};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The znode.
pub const PATH: &str = grevy_tree::TURNS;
/// Time after a yes in which the server has to begin to stop.
const TO_STOP: Duration = Duration::from_secs(20);
/// Longest time between the write and the yes.
const TO_ANSWER: Duration = Duration::from_secs(10);
/// A leave ends by itself after this time.
const LENGTH: Duration = TO_STOP.saturating_add(TO_ANSWER);
/// A leave of this age has ended, even if the clocks of two leaders differ by minutes.
const LONG_AGO: Duration = Duration::from_secs(600);

/// A transaction's time, by the clock of the leader that ordered it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Milliseconds since 1970.
    pub ms: i64,
    /// The transaction.
    pub zxid: Zxid,
}

/// The data of the znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    /// Data. Empty if it is nobody's turn.
    pub text: String,
    /// Version of the data.
    pub version: i32,
    /// Time of the last write.
    pub written: Moment,
}

/// The answers of all servers.
#[derive(Debug, Clone, Default)]
pub struct Look {
    /// The reason why the others cannot do without the server.
    pub obstacle: Option<String>,
    /// Reports of the servers that answer.
    pub reports: BTreeMap<ServerId, Report>,
}

/// The next thing to do for an [`Asker`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Read the znode, then call [`Asker::read`].
    Read,
    /// Write anything to learn the leader's time, then call [`Asker::timed`].
    Time,
    /// Ask all servers, then call [`Asker::looked`].
    Look,
    /// Set the data if the znode has this version still, or create it, then call [`Asker::written`].
    Write {
        /// The data.
        text: String,
        /// `None`: the znode does not exist.
        version: Option<i32>,
    },
    /// Tell the answer: yes, or the reason against it.
    Tell(Result<(), String>),
}

/// Asks for one server's leave to stop.
#[derive(Debug)]
pub struct Asker {
    server: ServerId,
    /// Whether the znode had this server's leave already. An earlier yes may rest on that.
    had_leave: bool,
    state: State,
}

#[derive(Debug, Clone)]
enum State {
    Reading,
    Timing(Seen),
    Looking(Option<Seen>, Option<Moment>),
    /// Writes the server's own leave, since the given time.
    Taking(Leave, Option<i32>, Duration),
    /// The leave is written. Looks again, because another server may have stopped before.
    Checking(i32, Duration),
    /// Writes data that gives this server no leave, then tells the reason.
    Refusing(String, i32, String),
    Done(Result<(), String>),
}

impl Asker {
    /// Begins to ask for a server.
    pub fn new(server: ServerId) -> Self {
        Self {
            server,
            had_leave: false,
            state: State::Reading,
        }
    }

    /// Returns what to do next.
    pub fn next(&self) -> Action {
        match &self.state {
            State::Reading => Action::Read,
            State::Timing(_) => Action::Time,
            State::Looking(..) | State::Checking(..) => Action::Look,
            State::Taking(leave, version, _) => Action::Write {
                text: leave.text(),
                version: *version,
            },
            State::Refusing(text, version, _) => Action::Write {
                text: text.clone(),
                version: Some(*version),
            },
            State::Done(answer) => Action::Tell(answer.clone()),
        }
    }

    /// Takes what the znode has, or `None` if it does not exist.
    pub fn read(&mut self, seen: Option<Seen>) {
        let other = seen.as_ref().and_then(|seen| Leave::read(&seen.text));
        self.had_leave = other.as_ref().is_some_and(|it| it.server == self.server);
        self.state = match (other, seen) {
            (Some(leave), Some(seen)) if leave.server != self.server => State::Timing(seen),
            (_, seen) => State::Looking(seen, None),
        };
    }

    /// Takes the leader's time.
    pub fn timed(&mut self, now: Moment) {
        if let State::Timing(seen) = &self.state {
            self.state = State::Looking(Some(seen.clone()), Some(now));
        }
    }

    /// Takes the servers' answers. `now` is the time of any clock that is never set.
    pub fn looked(&mut self, look: &Look, now: Duration) {
        self.state = match &self.state {
            State::Looking(seen, time) => match &look.obstacle {
                Some(obstacle) => State::Done(Err(obstacle.clone())),
                None => self.decide(seen.as_ref(), *time, look, now),
            },
            State::Checking(version, since) => {
                let is_late = now.saturating_sub(*since) > TO_ANSWER;
                let late = is_late.then(|| "the servers answer too slowly".to_owned());
                match look.obstacle.clone().or(late) {
                    None => State::Done(Ok(())),
                    Some(why) if self.had_leave => State::Done(Err(why)),
                    Some(why) => State::Refusing(String::new(), *version, why),
                }
            }
            other => other.clone(),
        };
    }

    /// Takes the new version, or `None` if somebody else has written before.
    pub fn written(&mut self, version: Option<i32>) {
        self.state = match (&self.state, version) {
            (State::Taking(_, _, since), Some(version)) => State::Checking(version, *since),
            (State::Taking(..), None) => {
                State::Done(Err("another server asked at the same time".to_owned()))
            }
            (State::Refusing(_, _, why), _) => State::Done(Err(why.clone())),
            (other, _) => other.clone(),
        };
    }

    fn decide(
        &self,
        seen: Option<&Seen>,
        time: Option<Moment>,
        look: &Look,
        now: Duration,
    ) -> State {
        let version = seen.map(|seen| seen.version);
        let own = Leave::of(self.server, look.reports.get(&self.server));
        let (Some(seen), Some(time)) = (seen, time) else {
            return State::Taking(own, version, now);
        };
        let Some(other) = Leave::read(&seen.text) else {
            return State::Taking(own, version, now);
        };
        let turn = |rest: Duration| {
            let (server, rest) = (other.server.0, rest.as_secs() + 1);
            format!("it is the turn of server {server}, until that server is back, or for {rest} s")
        };
        match other.rest(seen.written, time, look.reports.get(&other.server)) {
            Rest::Over => State::Taking(own, version, now),
            Rest::Time(rest) => State::Done(Err(turn(rest))),
            // From now on, the present leader's clock counts.
            Rest::Unclear => State::Refusing(seen.text.clone(), seen.version, turn(LENGTH)),
        }
    }
}

/// A server's leave, with what tells its present process from the next one.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Leave {
    server: ServerId,
    version: String,
    uptime: Option<Duration>,
}

/// How long a leave lasts.
#[derive(Debug, PartialEq, Eq)]
enum Rest {
    Over,
    Time(Duration),
    /// Another leader's clock, or one that was set back, told the time of the leave.
    Unclear,
}

impl Leave {
    fn of(server: ServerId, report: Option<&Report>) -> Self {
        Self {
            server,
            version: report.map(|r| r.version.clone()).unwrap_or_default(),
            uptime: report.and_then(uptime),
        }
    }

    fn text(&self) -> String {
        let uptime = self.uptime.map(|uptime| uptime.as_millis());
        json!({ "server": self.server.0, "version": self.version, "uptime": uptime }).to_string()
    }

    /// Returns `None` if the text gives nobody leave.
    fn read(text: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(text).ok()?;
        Some(Self {
            server: ServerId(value["server"].as_i64()?),
            version: value["version"].as_str().unwrap_or_default().to_owned(),
            uptime: value["uptime"].as_u64().map(Duration::from_millis),
        })
    }

    fn rest(&self, written: Moment, now: Moment, report: Option<&Report>) -> Rest {
        let age = u64::try_from(now.ms - written.ms)
            .ok()
            .map(Duration::from_millis);
        let age = age.filter(|age| written.zxid.epoch() == now.zxid.epoch() || *age > LONG_AGO);
        let is_back = report.is_some_and(|report| {
            report.zxid >= Some(written.zxid) && self.has_restarted(age, report)
        });
        match age {
            _ if is_back => Rest::Over,
            None => Rest::Unclear,
            Some(age) if age < LENGTH => Rest::Time(LENGTH - age),
            Some(_) => Rest::Over,
        }
    }

    fn has_restarted(&self, age: Option<Duration>, report: &Report) -> bool {
        let is_other = !self.version.is_empty() && self.version != report.version;
        let is_younger = uptime(report).is_some_and(|uptime| {
            self.uptime.is_some_and(|before| uptime < before) || age.is_some_and(|age| uptime < age)
        });
        is_other || is_younger
    }
}

/// Returns for how long the server's process runs. ZooKeeper's own servers count from their last
/// change of role, so their answer says nothing.
fn uptime(report: &Report) -> Option<Duration> {
    report.uptime.filter(|_| report.version.contains("-grevy-"))
}

#[cfg(test)]
mod tests;
