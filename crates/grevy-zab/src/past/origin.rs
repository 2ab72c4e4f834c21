//! The facts that identify a history, and their text in files and packets.

use super::{NoVoters, Voters};
use crate::membership::EnsembleMembers;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;
use grevy_proto::{Epoch, ServerId, Zxid};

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

    /// Puts together what a server's files say. An unreadable `text` counts as missing.
    pub fn from_files(text: Option<&str>, departure: Option<Zxid>) -> Self {
        let origin: Option<Self> = text.and_then(|text| text.parse().ok());
        origin.unwrap_or_default().with_departure(departure)
    }

    /// The [`departure`](Self::departure) of a server that now runs alone on this history, which is in the `current` epoch and ends at `last`.
    pub fn departure_if_alone(&self, current: Epoch, last: Zxid) -> Option<Zxid> {
        match self.voters.as_ref().is_some_and(Voters::is_one) {
            true => self.departure(),
            false => (current > Epoch(0)).then_some(last),
        }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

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
}
