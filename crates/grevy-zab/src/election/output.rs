//! Tasks of an election.

use super::Vote;
use crate::membership::EnsembleMembers;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use grevy_proto::ServerId;

/// A task of an election, or its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionOutput {
    /// Tell `to` this vote, with the state LOOKING and the committed configuration. Only the newest
    /// vote for each server matters. Without a connection, dial instead: the vote is sent again
    /// when the connection comes up.
    Send {
        /// The receiver.
        to: ServerId,
        /// The vote.
        vote: Vote,
    },
    /// Connect to all voters: none is connected.
    DialAll,
    /// A newer configuration was heard, to be put in force.
    NewConfiguration {
        /// The configuration.
        membership: Arc<EnsembleMembers>,
        /// Whether its members differ from those before. Then this election is over: close the
        /// connections and start a new one.
        restart: bool,
    },
    /// The end: the leader is known. It is this server if the vote names it.
    Elected {
        /// The vote of those that agree. Its round is this server's round from now on.
        vote: Vote,
        /// The voters that are known to agree. They are a quorum if this server is the leader.
        supporters: BTreeSet<ServerId>,
        /// Whether the leader was found by asking servers that had it before this round,
        /// rather than elected in it.
        established_elsewhere: bool,
    },
}
