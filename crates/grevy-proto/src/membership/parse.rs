//! Parsing the text of a membership, as a whole or line by line. Programs that name the place of
//! each mistake add the lines one by one.

use super::{Cause, EnsembleMembers, Member, MembershipError, Quorum, Role};
use crate::ServerId;
use crate::properties::pairs;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

/// A line about the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    /// `server.N=…`
    Server(ServerId, Member),
    /// `group.N=…`, with the servers in the group.
    Group(i64, BTreeSet<ServerId>),
    /// `weight.N=…`
    Weight(ServerId, u32),
}

impl Line {
    /// Parses a line that has been split into key and value. As in ZooKeeper, the number follows
    /// the first dot: `groups.1` is a group, too.
    pub fn parse(key: &str, value: &str) -> Result<Self, Cause> {
        let number = || key.split_once('.')?.1.parse::<i64>().ok();
        if key.starts_with("server.") {
            let id = number().filter(|id| *id >= 0);
            let id = id.ok_or(Cause::Number("server.N"))?;
            Ok(Self::Server(ServerId(id), Member::parse(value)?))
        } else if key.starts_with("group") {
            let id = number().ok_or(Cause::Number("group.N"))?;
            let mut group = BTreeSet::new();
            for text in value.split(':') {
                let server = server_id(text.trim());
                let server = server.ok_or_else(|| Cause::GroupMember(text.into()))?;
                if !group.insert(server) {
                    return Err(Cause::InManyGroups(server));
                }
            }
            Ok(Self::Group(id, group))
        } else if key.starts_with("weight") {
            let id = number().ok_or(Cause::Number("weight.N"))?;
            let weight = value.parse().map_err(|_| Cause::Weight(value.into()))?;
            Ok(Self::Weight(ServerId(id), weight))
        } else {
            Err(Cause::Key)
        }
    }
}

/// The lines about the members, while they are read.
#[derive(Debug, Default)]
pub struct Lines {
    members: BTreeMap<ServerId, Member>,
    groups: BTreeMap<i64, BTreeSet<ServerId>>,
    /// The servers of all groups.
    grouped: BTreeSet<ServerId>,
    weights: BTreeMap<ServerId, u32>,
}

impl Lines {
    /// Adds a line, unless it contradicts an earlier one.
    pub fn add(&mut self, line: Line) -> Result<(), Cause> {
        match line {
            Line::Server(id, member) => match self.members.insert(id, member) {
                Some(_) => Err(Cause::SecondServer(id)),
                None => Ok(()),
            },
            Line::Group(id, group) => {
                if let Some(both) = group.iter().find(|server| self.grouped.contains(server)) {
                    return Err(Cause::InManyGroups(*both));
                }
                self.grouped.extend(&group);
                match self.groups.insert(id, group) {
                    Some(_) => Err(Cause::SecondGroup(id)),
                    None => Ok(()),
                }
            }
            Line::Weight(id, weight) => match self.weights.insert(id, weight) {
                Some(_) => Err(Cause::SecondWeight(id)),
                None => Ok(()),
            },
        }
    }

    /// Returns the membership of these lines. [`EnsembleMembers::mistakes`] finds contradictions.
    pub fn into_membership(self, version: i64) -> EnsembleMembers {
        let Self {
            members,
            groups,
            mut weights,
            ..
        } = self;
        let voters: BTreeSet<ServerId> = voters(&members).collect();
        let quorum = if groups.is_empty() && weights.is_empty() {
            Quorum::Majority { voters }
        } else {
            for voter in &voters {
                weights.entry(*voter).or_insert(1);
            }
            Quorum::Hierarchical {
                voters,
                groups,
                weights,
            }
        };
        EnsembleMembers {
            version,
            members,
            quorum,
        }
    }
}

impl EnsembleMembers {
    /// Parses the text: a Java properties file without escapes, which no such text has. Of two
    /// lines with the same key, the later one counts.
    ///
    /// Some [mistakes](Self::mistakes) are let through, because other servers may have agreed on
    /// such a membership.
    pub fn parse(text: &str) -> Result<Self, MembershipError> {
        let mut version = 0;
        let mut lines = Lines::default();
        let each_key_once: BTreeMap<&str, &str> = pairs(text).collect();
        for (key, value) in each_key_once {
            let added = match key {
                "version" => parse_version(value).map(|read| version = read),
                _ => Line::parse(key, value).and_then(|line| lines.add(line)),
            };
            added.map_err(|cause| MembershipError {
                key: key.into(),
                cause,
            })?;
        }
        let membership = lines.into_membership(version);
        let mut mistakes = membership.mistakes().into_iter();
        let has_no_sense =
            |cause: &Cause| matches!(cause, Cause::NoParticipants | Cause::InNoGroup(_));
        match mistakes.find(|mistake| has_no_sense(&mistake.cause)) {
            Some(mistake) => Err(mistake),
            None => Ok(membership),
        }
    }

    /// Finds mistakes with which no server should start, nor any change be accepted.
    pub fn mistakes(&self) -> Vec<MembershipError> {
        let mut found = Vec::new();
        let mut add = |key: Box<str>, cause| found.push(MembershipError { key, cause });
        let server = |id: &ServerId| format!("server.{}", id.0).into();
        if self.quorum.voters().is_empty() {
            add("server.N".into(), Cause::NoParticipants);
        }
        for (id, member) in &self.members {
            if let Err(cause) = member.check() {
                add(server(id), cause);
            }
        }
        let Quorum::Hierarchical {
            voters,
            groups,
            weights,
        } = &self.quorum
        else {
            return found;
        };
        let grouped: BTreeSet<&ServerId> = groups.values().flatten().collect();
        for id in voters.iter().filter(|id| !grouped.contains(id)) {
            add(server(id), Cause::InNoGroup(*id));
        }
        for (group, servers) in groups {
            for id in servers.iter().filter(|id| !self.members.contains_key(id)) {
                add(format!("group.{group}").into(), Cause::Stranger(*id));
            }
        }
        for id in self.members.keys().filter(|id| !voters.contains(id)) {
            if grouped.contains(id) && weights.get(id) != Some(&0) {
                add(server(id), Cause::WeighsWithoutVote(*id));
            }
        }
        found
    }
}

/// The voters among `members`.
pub(super) fn voters(
    members: &BTreeMap<ServerId, Member>,
) -> impl Iterator<Item = ServerId> + use<'_> {
    members
        .iter()
        .filter(|(_, member)| member.role == Role::Participant)
        .map(|(id, _)| *id)
}

/// Parses a version, which is a hexadecimal number.
pub fn parse_version(text: &str) -> Result<i64, Cause> {
    let version = i64::from_str_radix(text, 16).ok();
    let version = version.filter(|version| *version >= 0);
    version.ok_or_else(|| Cause::Version(text.into()))
}

/// Parses a server's number; none is negative.
pub(super) fn server_id(text: &str) -> Option<ServerId> {
    let id = text.parse().ok().filter(|id| *id >= 0)?;
    Some(ServerId(id))
}
