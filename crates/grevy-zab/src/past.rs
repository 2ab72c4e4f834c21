//! Summary of a server's history, which it tells along with its vote: whether it holds anything,
//! and who had to agree on it. From that, an empty server finds out whether it can have lost
//! anything. And an ensemble that began empty makes way for a server with data.
//!
//! The summary travels as a comment in the text of a notification's configuration, which
//! ZooKeeper's servers ignore.

mod origin;
mod voters;

pub use origin::{Lost, Origin};
pub(crate) use origin::{lost_in, with_lost};
pub use voters::{NoVoters, Voters};

use alloc::format;
use alloc::string::String;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{Epoch, ServerId, Zxid};

/// Beginning of the line with the summary.
const PREFIX: &str = "#history ";
/// Beginning of another line, if nothing is left of what clients have written. Earlier versions ignore it.
const CLEARED: &str = "#cleared ";
/// Beginning of another such line, if the process has served.
const SERVED: &str = "#served ";
/// Beginning of another such line, if the server has left an ensemble to run alone.
const ALONE: &str = "#alone ";
/// Another such line, if a history that may lack something has znodes of clients.
const RESTORED: &str = "#restored";

/// Rest of what clients have written into a history, at the end of its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// No client has written anything.
    Nothing,
    /// Nothing is left.
    Traces {
        /// How many children the root has had. Sequential znodes there may have had numbers up to that.
        created: i32,
    },
    /// Something is left, or that is not known yet.
    Data,
}

/// Stands for an untold end in the line.
const NO_END: Zxid = Zxid(-1);

/// Contents of a history, as far as they matter in elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Holds {
    /// There is no transaction, and no leader's history was ever taken over.
    #[default]
    Nothing,
    /// No client has written anything; there may be sessions.
    Sessions,
    /// Clients have written, and nothing of that is left.
    Traces,
    /// Clients have written.
    Data,
    /// Something may be missing, so the rest does not show what there was.
    Remains,
}

impl Holds {
    /// The first one with a name is what the name means.
    const ALL: [(Self, &str); 5] = [
        (Self::Nothing, "nothing"),
        (Self::Sessions, "sessions"),
        (Self::Data, "data"),
        (Self::Traces, "data"),
        (Self::Remains, "remains"),
    ];

    fn name(self) -> &'static str {
        let mut all = Self::ALL.iter();
        all.find(|(holds, _)| *holds == self)
            .map_or("", |(_, name)| name)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut all = Self::ALL.iter();
        all.find(|(_, name)| *name == text).map(|(holds, _)| *holds)
    }
}

/// Summary of a server's history.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Past {
    pub holds: Holds,
    /// The epoch of the last leader whose history was taken over; if something may be missing, that
    /// of the last transaction.
    pub epoch: i64,
    /// The last transaction; `None` if it is not told, or the server takes no part.
    pub end: Option<Zxid>,
    /// How many children the root has had, if nothing is left of them.
    pub created: i32,
    /// The number and the voters of the history.
    pub origin: Origin,
    /// A number that identifies the teller's process; 0 if it tells none.
    pub run: u64,
    /// The number of the process that it is told to, as far as the teller knew it. It distinguishes
    /// an answer from an old message that is sent again.
    pub to: u64,
    /// The last epoch in which the teller's process has served; 0 if there is none.
    pub served_in: Epoch,
    /// Whether the history may lack something, and has znodes of clients.
    pub is_restored: bool,
}

impl Past {
    /// Whether only sessions would be lost with this history.
    pub fn is_blank(&self) -> bool {
        matches!(self.holds, Holds::Nothing | Holds::Sessions)
    }

    /// Whether a Grevy server tells of a transaction or an epoch.
    pub(crate) fn has_begun(&self) -> bool {
        self.end
            .is_some_and(|end| end > Zxid::ZERO || self.epoch > 0)
    }

    /// Whether clients have written into this history.
    pub fn is_written(&self) -> bool {
        matches!(self.holds, Holds::Traces | Holds::Data)
    }

    /// Whether both summaries are of one ensemble's numbered history.
    pub fn shares_number(&self, other: &Self) -> bool {
        self.origin.number > Origin::BEGUN_ALONE && self.origin.number == other.origin.number
    }

    /// Whether the teller's process has last served in this epoch.
    pub fn has_served_in(&self, epoch: Epoch) -> bool {
        self.served_in == epoch && epoch > Epoch(0)
    }

    /// Whether this history gives way to `other`, another one: nothing is left of what clients have
    /// written here, and something is there. If either has no number, the two may be the same.
    ///
    /// No acknowledged write is lost if each server decides that by the end of its own log. Each quorum
    /// has a server whose log has everything that was agreed on.
    pub fn gives_way_to(&self, other: &Self) -> bool {
        self.holds == Holds::Traces
            && (other.holds == Holds::Data || other.is_restored)
            // A server of an earlier version could not pass its data on.
            && other.run != 0
            && differ(self.origin.number, other.origin.number)
    }

    /// Whether `other`, the history of `server`, makes way for this one, which is another: clients have
    /// written here and not there, and `server` had no say in this one, or its own has another number.
    pub fn outdoes(&self, server: ServerId, other: &Self) -> bool {
        let had_a_say = |voters: &Voters| voters.contains(server);
        let never_had_a_say = !self.origin.voters.as_ref().is_none_or(had_a_say);
        let number = other.origin.number;
        let is_another = number != 0 && number != self.origin.number;
        let is_strange =
            self.is_written() && (never_had_a_say || is_another) || self.is_restored && is_another;
        is_strange && other.is_blank() || other.gives_way_to(self)
    }

    /// Whether clients have written into both histories, and the two do not belong together. `self` is
    /// that of `server`, and `other` that of `its`. They are different ones, of which both have data, or
    /// one of them goes on without the other's server.
    pub fn excludes(&self, server: ServerId, other: &Self, its: ServerId) -> bool {
        let have_data = [self, other].iter().all(|past| past.holds == Holds::Data);
        let are_written = self.is_written() && other.is_written();
        let (own, others) = (&self.origin.lost, &other.origin.lost);
        let leaves_out = own.leaves_out(its, others) || others.leaves_out(server, own);
        are_written && leaves_out || have_data && differ(self.origin.number, other.origin.number)
    }

    /// Whether this is an ensemble's history that went on after the server with `other` had left to run alone.
    /// That server lacks transactions, however high its zxids are.
    pub fn went_on_without(&self, other: &Self) -> bool {
        let Origin { number, voters, .. } = &self.origin;
        let is_shared = voters.as_ref().map_or(*number != 0, |it| !it.is_one());
        let departure = other.origin.departure();
        let was_member = is_shared || self.origin.departure().is_some();
        let has_remains = self.holds == Holds::Remains && self.end.is_some();
        (self.holds == Holds::Data || has_remains)
            && was_member
            && departure.is_some()
            && self.shared_end() > departure
    }

    /// The last transaction that can be an ensemble's.
    pub fn shared_end(&self) -> Option<Zxid> {
        self.origin.departure().or(self.end)
    }

    /// Whether this history has data behind the end of `blank`, into which no client has written. Up
    /// to there, the two may have different transactions with the same zxids.
    pub fn outgrows(&self, blank: &Self) -> bool {
        let has_data = self.is_written() || self.holds == Holds::Remains;
        let goes_further = blank.end.is_some() && self.end > blank.end && self.epoch >= blank.epoch;
        blank.is_blank() && has_data && goes_further
    }

    /// Returns the text with the summary.
    pub fn line(&self) -> String {
        let (holds, epoch, run, to) = (self.holds.name(), self.epoch, self.run, self.to);
        let end = self.end.unwrap_or(NO_END).0;
        let mut line = format!("{PREFIX}{holds} {epoch} {run} {to} {end} {}", self.origin);
        if self.holds == Holds::Traces {
            line += &format!("\n{CLEARED}{}", self.created);
        }
        if self.served_in > Epoch(0) {
            line += &format!("\n{SERVED}{}", self.served_in.0);
        }
        if let Some(Zxid(last)) = self.origin.departure() {
            line += &format!("\n{ALONE}{last}");
        }
        if self.is_restored {
            line += &format!("\n{RESTORED}");
        }
        line
    }

    fn parse(config: &str) -> Option<Self> {
        let mut lines = config.lines();
        let told = lines.find_map(|line| line.strip_prefix(PREFIX))?;
        let mut fields = told.splitn(6, ' ');
        let mut field = || fields.next();
        let mut lines = config.lines();
        let cleared = lines.find_map(|line| line.strip_prefix(CLEARED)?.parse().ok());
        let mut lines = config.lines();
        let served = lines.find_map(|line| line.strip_prefix(SERVED)?.parse().ok());
        let mut lines = config.lines();
        let departure = lines.find_map(|line| line.strip_prefix(ALONE)?.parse().ok().map(Zxid));
        Some(Self {
            is_restored: config.lines().any(|line| line == RESTORED),
            served_in: Epoch(served.unwrap_or_default()),
            holds: match Holds::parse(field()?)? {
                Holds::Data if cleared.is_some() => Holds::Traces,
                holds => holds,
            },
            created: cleared.unwrap_or_default(),
            epoch: field()?.parse().ok()?,
            run: field()?.parse().ok()?,
            to: field()?.parse().ok()?,
            end: field()?.parse().ok().map(Zxid).filter(|end| *end != NO_END),
            origin: field()?.parse::<Origin>().ok()?.with_departure(departure),
        })
    }

    /// Returns the summary that `from` sends with a notification; `before` is the last known one.
    /// ZooKeeper's servers send none. But an ensemble has no transaction of epoch 0, so a ZooKeeper
    /// server that votes for itself with such a history has run alone.
    pub fn heard(from: ServerId, said: &Notification, before: Option<Self>) -> Option<Self> {
        if let Some(told) = said.config.as_deref().and_then(Self::parse) {
            return Some(told);
        }
        let before = before.filter(|before| before.run == 0);
        if said.state != PeerState::Looking || said.leader != from {
            return before.filter(|_| said.state == PeerState::Looking);
        }
        let ran_alone = said.epoch == 0 && said.zxid > Zxid::ZERO && said.zxid.epoch().0 == 0;
        ran_alone.then(|| Self {
            holds: Holds::Data,
            origin: Origin {
                number: Origin::BEGUN_ALONE,
                voters: Some(Voters::alone(from)),
                lost: Lost::default(),
            },
            ..Self::default()
        })
    }
}

/// Whether two numbers are known and belong to different histories.
pub(crate) fn differ(one: u64, other: u64) -> bool {
    one != 0 && other != 0 && one != other
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::EnsembleMembers;

    #[test]
    fn a_history_leaves_out_what_a_lost_server_had() {
        let past = |origin: &str| Past {
            holds: Holds::Data,
            origin: origin.parse().unwrap(),
            ..Past::default()
        };
        let goes_on = past("5 1:2:3/2 3@99");
        let (me, lost) = (ServerId(1), ServerId(3));
        for (other, server, expected) in [
            ("5 1:2:3/2", lost, true),
            ("5 1:2:3/2 3@98", lost, true),
            // It was empty, and has taken the history over.
            ("5 1:2:3/2 3@99", lost, false),
            ("5 1:2:3/2", ServerId(2), false),
        ] {
            let other = past(other);
            assert_eq!(goes_on.excludes(me, &other, server), expected, "{other:?}");
            assert_eq!(other.excludes(server, &goes_on, me), expected, "{other:?}");
        }
    }

    #[test]
    fn a_cleared_history_gives_way_to_data_that_is_surely_another() {
        let past = |holds, number| Past {
            holds,
            origin: Origin {
                number,
                ..Origin::default()
            },
            run: 5,
            ..Past::default()
        };
        let mut cleared = past(Holds::Traces, 98);
        cleared.created = 7;
        assert_eq!(Past::parse(&cleared.line()), Some(cleared.clone()));
        for (holds, number, expected) in [
            (Holds::Data, 1, true),
            (Holds::Data, 98, false),
            (Holds::Data, 0, false),
            (Holds::Traces, 1, false),
            (Holds::Sessions, 1, false),
            (Holds::Remains, 1, false),
        ] {
            let other = past(holds, number);
            let (me, its) = (ServerId(1), ServerId(2));
            assert_eq!(cleared.gives_way_to(&other), expected, "{other:?}");
            assert_eq!(other.outdoes(me, &cleared), expected, "{other:?}");
            assert!(!other.gives_way_to(&cleared), "{other:?}");
            assert!(!cleared.excludes(me, &other, its), "{other:?}");
        }
    }

    #[test]
    fn a_configuration_with_the_line_is_the_same_configuration() {
        let past = Past {
            holds: Holds::Data,
            epoch: 5,
            created: 0,
            origin: "9 1:2:3/2".parse().unwrap(),
            run: 77,
            to: 88,
            served_in: Epoch(4),
            is_restored: true,
            end: Some(Zxid(99)),
        };
        let plain = "server.1=a:1:2:participant\nversion=0";
        let text = format!("{plain}\n{}", past.line());
        assert_eq!(Past::parse(&text), Some(past));
        assert_eq!(EnsembleMembers::parse(&text), EnsembleMembers::parse(plain));
        for text in [
            plain,
            "#history",
            "#history data",
            "#history much 1 1 1 -1 0 -",
        ] {
            assert_eq!(Past::parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_member_that_left_later_went_on_without_the_other() {
        let origin: Origin = "0 1/1".parse().unwrap();
        let [early, late] = [(5, 9), (6, 7)].map(|(departure, end)| Past {
            holds: Holds::Data,
            end: Some(Zxid(end)),
            origin: origin.clone().with_departure(Some(Zxid(departure))),
            ..Past::default()
        });
        assert!(late.went_on_without(&early) && !early.went_on_without(&late));
    }
}
