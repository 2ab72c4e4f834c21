//! Summary of a server's history, which it tells along with its vote: whether it holds anything,
//! and who had to agree on it. From that, an empty server finds out whether it can have lost
//! anything. And an ensemble that began empty makes way for a server with data.
//!
//! The summary travels as a comment in the text of a notification's configuration, which
//! ZooKeeper's servers ignore.

use crate::membership::{EnsembleMembers, Memberships, Quorum};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;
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

/// The voters that had to agree on a history, and how many of them were enough. A server that ran
/// alone was its only voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voters {
    servers: BTreeSet<ServerId>,
    /// The least number of them that could agree on something; 0 if other servers may have gone on without them.
    enough: usize,
    /// See [`Origin::departure`].
    departure: Option<Zxid>,
}

impl Voters {
    fn new(servers: BTreeSet<ServerId>, enough: usize) -> Self {
        Self {
            servers,
            enough,
            departure: None,
        }
    }

    /// Creates the voters of a server that ran alone.
    pub fn alone(server: ServerId) -> Self {
        Self::new(BTreeSet::from([server]), 1)
    }

    /// Returns the voters of an ensemble.
    pub(crate) fn of(members: &Memberships) -> Self {
        let servers = members.voters();
        let quorum = &members.committed().quorum;
        let changes = members
            .proposed()
            .is_some_and(|next| next.quorum != *quorum);
        match changes {
            // Each voter of both configurations may be decisive.
            true => Self::new(servers, 1),
            false => Self::from_quorum(quorum),
        }
    }

    /// Returns the voters of a quorum.
    pub fn from_quorum(quorum: &Quorum) -> Self {
        let enough = match quorum {
            Quorum::Majority { voters } => voters.len() / 2 + 1,
            // Groups have no such number.
            Quorum::Hierarchical { .. } => 1,
        };
        Self::new(quorum.voters().clone(), enough)
    }

    /// The servers.
    pub fn servers(&self) -> &BTreeSet<ServerId> {
        &self.servers
    }

    /// Whether `server` is one of them.
    pub fn contains(&self, server: ServerId) -> bool {
        self.servers.contains(&server)
    }

    /// Whether there is only one.
    pub fn is_one(&self) -> bool {
        self.servers.len() == 1
    }

    /// Removes `server`, which has never agreed to anything.
    pub(crate) fn without(mut self, server: ServerId) -> Self {
        self.servers.remove(&server);
        self
    }

    /// Notes that the voters of `quorum` are about to get the history. New ones may be enough to go on by themselves.
    pub(crate) fn hand_over(&mut self, quorum: &Quorum) {
        self.departure = None;
        if quorum.is_quorum(|server| !self.contains(server)) {
            self.enough = 0;
        }
    }

    /// Whether further voters that are `in_force` may have had a say since. The history can reach them only
    /// through one of these voters, so each must be heard, and must still `tell` the same voters.
    pub(crate) fn may_have_grown<'a>(
        &self,
        in_force: &BTreeSet<ServerId>,
        tell: impl Fn(ServerId) -> Option<&'a Self>,
    ) -> bool {
        let mut old = self.servers.intersection(in_force);
        !in_force.is_subset(&self.servers)
            && (self.enough == 0 || old.any(|server| tell(*server) != Some(self)))
    }

    /// Whether everything that they have agreed on is known, once those that `bring` their
    /// histories and those that are `empty` are heard. The other voters that are `in_force` might
    /// have agreed on more together with the empty ones, which have forgotten it.
    pub(crate) fn are_complete(
        &self,
        in_force: &BTreeSet<ServerId>,
        brings: impl Fn(ServerId) -> bool,
        empty: impl Fn(ServerId) -> bool,
    ) -> bool {
        let missing = self.servers.intersection(in_force).copied();
        let missing: BTreeSet<ServerId> = missing.filter(|server| !brings(*server)).collect();
        // Operators may have removed voters from the files while the server that tells this was down.
        let enough = self.enough.min(in_force.len() / 2 + 1);
        missing.len() < enough || missing.into_iter().all(empty)
    }
}

/// `1:2:3/2`: two of the servers 1 to 3.
impl fmt::Display for Voters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, ServerId(server)) in self.servers.iter().enumerate() {
            let colon = if i > 0 { ":" } else { "" };
            write!(f, "{colon}{server}")?;
        }
        write!(f, "/{}", self.enough)
    }
}

/// Servers that an ensemble has gone on without, because they were lost for good. Each has the number
/// of that decision. A server that comes back with data from before does not know the number.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lost(pub BTreeMap<ServerId, u64>);

impl Lost {
    /// Whether the history with these servers goes on without `server`, whose own history has `its`.
    pub(crate) fn leaves_out(&self, server: ServerId, its: &Self) -> bool {
        let decided = self.0.get(&server);
        decided.is_some() && decided != its.0.get(&server)
    }
}

/// `3@77,4@78`: servers 3 and 4; `-`: none.
impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("-");
        }
        for (i, (ServerId(server), number)) in self.0.iter().enumerate() {
            let comma = if i > 0 { "," } else { "" };
            write!(f, "{comma}{server}@{number}")?;
        }
        Ok(())
    }
}

impl FromStr for Lost {
    type Err = NoVoters;

    fn from_str(text: &str) -> Result<Self, NoVoters> {
        let one = |text: &str| {
            let (server, number) = text.split_once('@')?;
            Some((ServerId(server.parse().ok()?), number.parse().ok()?))
        };
        match text {
            "-" => Ok(Self::default()),
            _ => text
                .split(',')
                .map(|text| one(text).ok_or(NoVoters))
                .collect::<Result<_, _>>()
                .map(Self),
        }
    }
}

/// Beginning of the line with the lost servers in the configuration of NEWLEADER. For ZooKeeper's
/// servers, the line is a comment.
const LOST: &str = "#lost ";

/// Returns the text of `members` for NEWLEADER, with the servers that the history goes on without.
pub(crate) fn with_lost(members: &EnsembleMembers, lost: &Lost) -> String {
    match lost.0.is_empty() {
        true => format!("{members}"),
        false => format!("{members}\n{LOST}{lost}"),
    }
}

/// Returns the lost servers that NEWLEADER tells; `None` if it tells none.
pub(crate) fn lost_in(config: &str) -> Option<Lost> {
    let told = config.lines().find_map(|line| line.strip_prefix(LOST))?;
    told.parse().ok()
}

/// Identifies a history. A server keeps it beside its epochs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Origin {
    /// Number of the process that began the history as the leader of an empty ensemble; 0 if nobody
    /// knows it, and 1 if a single server began the history.
    pub number: u64,
    /// The voters that had to agree on the history; `None`: perhaps the present ones.
    pub voters: Option<Voters>,
    /// Servers without which the history goes on.
    pub lost: Lost,
}

impl Origin {
    /// The number of every history that a single server began. Copies of its files may begin
    /// several ensembles, so that a number of their own would set the same data apart.
    pub const BEGUN_ALONE: u64 = 1;

    /// The last transaction that a server shared with an ensemble, before it ran alone. The origin's text leaves this out.
    pub fn departure(&self) -> Option<Zxid> {
        self.voters.as_ref()?.departure
    }

    /// Sets the [`departure`](Self::departure), if the history has only one voter.
    #[must_use]
    pub fn with_departure(mut self, last: Option<Zxid>) -> Self {
        if let Some(voters) = self.voters.as_mut().filter(|it| it.is_one()) {
            voters.departure = last;
        }
        self
    }
}

/// `77 1:2:3/2`: history 77, on which two of the servers 1 to 3 had to agree. `77 1:2:3/2 3@99`: it
/// goes on without server 3.
impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.voters {
            Some(voters) => write!(f, "{} {voters}", self.number)?,
            None => write!(f, "{} -", self.number)?,
        }
        match self.lost.0.is_empty() {
            true => Ok(()),
            false => write!(f, " {}", self.lost),
        }
    }
}

impl FromStr for Origin {
    type Err = NoVoters;

    fn from_str(text: &str) -> Result<Self, NoVoters> {
        let (number, rest) = text.split_once(' ').ok_or(NoVoters)?;
        let (voters, lost) = rest.split_once(' ').unwrap_or((rest, "-"));
        Ok(Self {
            lost: lost.parse()?,
            number: number.parse().map_err(|_| NoVoters)?,
            voters: match voters {
                "-" => None,
                voters => Some(voters.parse()?),
            },
        })
    }
}

/// A text that names no voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoVoters;

impl fmt::Display for NoVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it is not a list of servers like 1:2:3/2")
    }
}

impl core::error::Error for NoVoters {}

impl FromStr for Voters {
    type Err = NoVoters;

    fn from_str(text: &str) -> Result<Self, NoVoters> {
        let (servers, enough) = text.split_once('/').ok_or(NoVoters)?;
        let server = |id: &str| id.parse().map(ServerId).map_err(|_| NoVoters);
        let listed = servers.split(':').filter(|id| !id.is_empty());
        let servers = listed.map(server).collect::<Result<_, _>>()?;
        Ok(Self::new(servers, enough.parse().map_err(|_| NoVoters)?))
    }
}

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
            && other.holds == Holds::Data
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
        let outdoes_blank =
            self.is_written() && other.is_blank() && (never_had_a_say || is_another);
        outdoes_blank || other.gives_way_to(self)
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
        self.holds == Holds::Data && is_shared && departure.is_some() && self.end > departure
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

    fn voters(text: &str) -> Voters {
        text.parse().unwrap()
    }

    #[test]
    fn voters_are_read_as_they_are_written() {
        for text in ["1/1", "1:2:3/2", "0:7/1", "/1"] {
            assert_eq!(format!("{}", voters(text)), text);
        }
        for text in ["", "1", "1:x/1", "1/", "1/-1", "1:2"] {
            assert_eq!(text.parse::<Voters>(), Err(NoVoters), "{text}");
        }
    }

    #[test]
    fn origins_are_read_as_they_are_written() {
        for text in ["0 -", "77 1:2:3/2", "77 1:2:3/2 3@99", "0 - 3@99,5@1"] {
            let origin: Origin = text.parse().unwrap();
            assert_eq!(format!("{origin}"), text);
        }
        for text in ["", "0", "0 - 3", "0 - 3@x", "0 - 3@1,"] {
            assert_eq!(text.parse::<Origin>(), Err(NoVoters), "{text}");
        }
    }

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
    fn an_absent_voter_may_have_agreed_on_more_with_an_empty_one() {
        let in_force = BTreeSet::from([1, 2, 3, 4, 5].map(ServerId));
        for (of, bring, empty, expected) in [
            // The server ran alone.
            ("1/1", &[1][..], &[2][..], true),
            // The third may have agreed on something with the empty second.
            ("1:2:3/2", &[1], &[2], false),
            ("1:2:3/2", &[1], &[2, 3], true),
            ("1:2:3/2", &[1, 3], &[], true),
            // Two of four can stop the others.
            ("1:2:3:4/3", &[1, 2], &[3], true),
            // With groups, everybody has to be heard.
            ("1:2:3/1", &[1, 3], &[], false),
            ("1:2:3/1", &[1, 3], &[2], true),
            // Servers that are no members any more cannot be waited for.
            ("1:8:9/2", &[1], &[], true),
        ] {
            let has = |of: &[i64], server: ServerId| of.contains(&server.0);
            let complete = voters(of).are_complete(&in_force, |s| has(bring, s), |s| has(empty, s));
            assert_eq!(complete, expected, "{of} {bring:?} {empty:?}");
        }
    }

    /// Server 3 was down while the files of the others went from five voters to three.
    #[test]
    fn fewer_voters_may_have_agreed_on_more_than_a_stale_server_knows() {
        let in_force = BTreeSet::from([1, 2, 3].map(ServerId));
        let stale = voters("1:2:3:4:5/3");
        assert!(!stale.are_complete(&in_force, |s| s.0 == 3, |s| s.0 == 2));
        assert!(stale.are_complete(&in_force, |s| s.0 != 2, |s| s.0 == 2));
    }
}
