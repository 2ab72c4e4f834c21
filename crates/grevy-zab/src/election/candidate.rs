//! A server as a candidate in an election.

use super::Vote;
use grevy_proto::{ServerId, Zxid};

/// A server's own data, as far as an election needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    /// The server's number.
    pub id: ServerId,
    /// The last zxid in its durable log.
    pub zxid: Zxid,
    /// Its currentEpoch.
    pub epoch: i64,
    /// Whether its history can be relied on.
    pub voter_status: VoterStatus,
}

/// Whether a voter may vote (P30: honest recovery).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoterStatus {
    /// It has everything that it ever acknowledged.
    Normal,
    /// It has no transaction and never promised an epoch (no acceptedEpoch above 0). Perhaps the
    /// ensemble is new; perhaps the disk is, and everything acknowledged is gone. It votes until it
    /// hears a voter tell of any history; from then on it abstains.
    Empty,
    /// Like [`VoterStatus::Empty`], but the operator has said that it is new. So it cannot have lost
    /// anything, and votes whatever it hears. This lets a server that has run alone become one of
    /// several.
    New,
    /// It may have lost what it acknowledged, so its vote must not count. It names nobody: zxid -1,
    /// which others do not count, and no leader, which even servers before 3.6 ignore. It joins a
    /// leader only if a quorum of the others has it.
    Abstaining,
    /// Its data is of an epoch that this ensemble never had, as the others have shown: it must be
    /// another ensemble's. The server names nobody, as above, and follows nobody.
    Refuted,
}

impl VoterStatus {
    /// Whether its vote counts.
    pub fn votes(self) -> bool {
        matches!(self, Self::Normal | Self::Empty | Self::New)
    }
}

impl Candidate {
    /// Returns its vote for itself in a round; for nobody if it abstains, or does not vote.
    pub(super) fn vote(&self, votes: bool, round: i64) -> Vote {
        let nobody = Vote::for_nobody(round);
        match self.voter_status {
            VoterStatus::Abstaining | VoterStatus::Refuted => Vote {
                zxid: Zxid(-1),
                ..nobody
            },
            VoterStatus::Normal | VoterStatus::Empty | VoterStatus::New if votes => Vote {
                leader: self.id,
                zxid: self.zxid,
                round,
                epoch: self.epoch,
            },
            VoterStatus::Normal | VoterStatus::Empty | VoterStatus::New => nobody,
        }
    }
}
