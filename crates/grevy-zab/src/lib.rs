#![no_std]
#![doc = include_str!("../README.md")]

extern crate alloc;

pub mod election;
pub mod history;
pub mod membership;
pub mod peer;
pub mod time;

mod common;
mod leader;
mod learner;
mod limits;
mod output;
mod past;
mod stall;
mod surplus;
#[cfg(test)]
mod testing;
mod unwritten;

pub use common::{Epochs, Timing};
pub use election::{ElectionConfig, Vote, VoterStatus};
pub use history::{LogEntry, MAX_HISTORY_BYTES};
pub use leader::ProposeError;
pub use learner::who_heals;
pub use limits::{Limits, MOST_LAG};
pub use membership::{EnsembleMembers, MembershipError, Memberships, Quorum};
pub use output::{LinkId, Output, Part};
pub use past::{Lost, NoVoters, Origin, Voters, Written};
pub use peer::past::{HistoryReport, Known, StillNeeded};
pub use peer::report::{LearnerReport, Phase, Traffic, VoterReport};
pub use peer::{Peer, PeerConfig, Recovered};
pub use stall::Stall;
pub use surplus::Surplus;
pub use time::Time;
