//! The voters of a history, from which an empty server tells whether it can have lost anything.

use crate::membership::{Memberships, Quorum};
use alloc::collections::BTreeSet;
use core::fmt;
use core::str::FromStr;
use grevy_proto::{ServerId, Zxid};

/// The voters that had to agree on a history, and how many of them were enough. A server that ran
/// alone was its only voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voters {
    servers: BTreeSet<ServerId>,
    /// The least number of them that could agree on something; 0 if other servers may have gone on without them.
    enough: usize,
    /// See [`Origin::departure`](super::Origin::departure).
    pub(super) departure: Option<Zxid>,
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

    /// Whether other servers may have gone on without any of them.
    pub(crate) fn have_handed_over(&self) -> bool {
        self.enough == 0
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
            && (self.have_handed_over() || old.any(|server| tell(*server) != Some(self)))
    }

    /// Allows for servers whose files named one voter less than the `in_force` ones.
    pub(crate) fn amid_change(mut self, in_force: &BTreeSet<ServerId>) -> Self {
        self.enough = self.enough.min(in_force.len().div_ceil(2));
        self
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

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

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
