//! The membership that a reconfig request asks for. Source: `PrepRequestProcessor`, case
//! reconfig.

use super::parse::{server_id, voters};
use super::{EnsembleMembers, Member, MembershipError, Quorum};
use crate::{ErrorCode, HostPort, ServerId};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

/// Reason why a reconfiguration is impossible.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReconfigError {
    /// Servers join or leave although voters are in groups. Only a whole new membership can name
    /// the groups.
    NotMajority,
    /// The new membership has a mistake.
    Members(MembershipError),
    /// A leaving server is not given by its number.
    Leaving(Box<str>),
    /// A joining server is not given as `server.N=…` with a client address.
    Joining(Box<str>),
    /// A joining server has an address of another one.
    AddressInUse {
        /// The joining server.
        server: ServerId,
        /// The address.
        address: HostPort,
        /// The server that has the address already.
        by: ServerId,
    },
    /// Too few voters would be left.
    TooFewParticipants {
        /// Number of voters that would be left.
        left: usize,
        /// Least number of voters.
        least: usize,
    },
}

impl ReconfigError {
    /// Returns the error code for the client.
    pub fn code(&self) -> ErrorCode {
        ErrorCode::BadArguments
    }
}

impl fmt::Display for ReconfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotMajority => f.write_str(
                "servers cannot join or leave one by one where voters are in groups; name all \
                 members",
            ),
            Self::Members(error) => write!(f, "{error}"),
            Self::Leaving(text) => write!(f, "{text:?} is not the number of a server to leave"),
            Self::Joining(text) => write!(
                f,
                "{text:?} is not server.N=host:quorumPort:electionPort[:role];[clientHost:]\
                 clientPort"
            ),
            Self::AddressInUse {
                server,
                address,
                by,
            } => write!(
                f,
                "server {} cannot have {address}, which server {} has",
                server.0, by.0
            ),
            Self::TooFewParticipants { left, least } => write!(
                f,
                "{left} participants would be left; there must be at least {least}"
            ),
        }
    }
}

impl core::error::Error for ReconfigError {}

impl EnsembleMembers {
    /// Returns the membership after a reconfiguration, still with this one's version.
    ///
    /// With `new_members`, those are the whole membership (lines, or joined by commas). Otherwise
    /// the result is this membership without `leaving` (numbers joined by commas) and with
    /// `joining` (`server.N=…` joined by commas). A leaving server that is no member is ignored. A
    /// server in both lists leaves and joins again.
    ///
    /// `least_participants` is 2, or 1 with `standaloneEnabled=false`.
    ///
    /// The caller checks the rest: that reconfiguration is enabled and none is pending, the
    /// expected version, permission, and that a quorum of the new members is in sync.
    pub fn reconfigure(
        &self,
        joining: Option<&str>,
        leaving: Option<&str>,
        new_members: Option<&str>,
        least_participants: usize,
    ) -> Result<Self, ReconfigError> {
        let next = match new_members {
            Some(text) => {
                let text = text.replace(',', "\n");
                Self::parse(&text).map_err(ReconfigError::Members)?
            }
            None => self.incremental(joining.unwrap_or(""), leaving.unwrap_or(""))?,
        };
        let left = next.quorum.voters().len();
        if left < least_participants {
            return Err(ReconfigError::TooFewParticipants {
                left,
                least: least_participants,
            });
        }
        // Otherwise, the members would refuse their own configuration files after a restart.
        if let Some(mistake) = next.mistakes().into_iter().next() {
            return Err(ReconfigError::Members(mistake));
        }
        Ok(next.with_version(self.version))
    }

    fn incremental(&self, joining: &str, leaving: &str) -> Result<Self, ReconfigError> {
        if !matches!(self.quorum, Quorum::Majority { .. }) {
            return Err(ReconfigError::NotMajority);
        }
        let mut members = self.members.clone();
        for text in list(leaving) {
            let id = server_id(text).ok_or_else(|| ReconfigError::Leaving(text.into()))?;
            members.remove(&id);
        }
        let mut used = UsedAddresses::default();
        for (id, member) in &members {
            // Whole memberships may share addresses.
            let _ = used.add(*id, member);
        }
        for text in list(joining) {
            let (id, member) = joiner(text).ok_or_else(|| ReconfigError::Joining(text.into()))?;
            if let Some(before) = members.get(&id) {
                used.remove(id, before);
            }
            used.add(id, &member)?;
            members.insert(id, member);
        }
        Ok(Self {
            version: self.version,
            quorum: Quorum::majority(voters(&members)),
            members,
        })
    }
}

/// The ports in use on each host, with their servers. A request may name thousands of servers.
#[derive(Default)]
struct UsedAddresses(BTreeMap<Box<str>, BTreeSet<(u16, ServerId)>>);

impl UsedAddresses {
    /// Adds all addresses of a server. Returns an error for the first one that another server has, too.
    fn add(&mut self, server: ServerId, member: &Member) -> Result<(), ReconfigError> {
        let mut result = Ok(());
        for of_host in member.own_addresses().chunk_by(|a, b| a.0 == b.0) {
            let ports = self.0.entry(of_host[0].0.into()).or_default();
            for &(host, port) in of_host {
                let mut users =
                    ports.range((port, ServerId(i64::MIN))..=(port, ServerId(i64::MAX)));
                if result.is_ok()
                    && let Some(&(_, by)) = users.find(|(_, user)| *user != server)
                {
                    let host = host.into();
                    result = Err(ReconfigError::AddressInUse {
                        server,
                        address: HostPort { host, port },
                        by,
                    });
                }
                ports.insert((port, server));
            }
        }
        result
    }

    fn remove(&mut self, server: ServerId, member: &Member) {
        for (host, port) in member.own_addresses() {
            if let Some(ports) = self.0.get_mut(host) {
                ports.remove(&(port, server));
            }
        }
    }
}

/// Splits at commas; drops blanks around the parts, and empty parts.
fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
}

fn joiner(text: &str) -> Option<(ServerId, Member)> {
    let (key, value) = text.split_once('=')?;
    // Java only looks at the text after the last dot, so a number alone is enough.
    let id = server_id(key.trim().rsplit('.').next()?)?;
    let member = Member::parse(value.trim()).ok()?;
    let serves = member.client.is_some() || member.secure_client.is_some();
    serves.then_some((id, member))
}

impl Member {
    /// Addresses that no other server can have. Loopback and wildcard addresses are left out,
    /// because every machine has them.
    fn own_addresses(&self) -> Vec<(&str, u16)> {
        let peers = self.addresses.iter().flat_map(|address| {
            [address.quorum_port, address.election_port].map(|port| (&*address.host, port))
        });
        let clients = [&self.client, &self.secure_client].into_iter().flatten();
        peers
            .chain(clients.map(|address| (&*address.host, address.port)))
            .filter(|(host, _)| !is_everywhere(host))
            .collect()
    }
}

fn is_everywhere(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}
