#![no_std]
#![doc = include_str!("../README.md")]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod audit;
pub mod auth;
pub mod clients;
pub mod config;
pub mod connection;
pub mod dialect;
pub mod effort;
pub mod node;
pub mod read_ahead;
mod read_only;
pub mod reads;
pub mod session_clock;
pub mod time;
mod turns;
pub mod unread_handshakes;
pub mod watches;

mod apply;
mod cut_off;
mod digest_check;
pub mod digest_log;
mod drafts;
mod due;
mod events;
mod exclusive;
mod expiry;
mod follow_up;
mod forwarding;
mod java_requests;
mod link_delay;
mod links;
mod local_sessions;
mod memory;
pub mod missed;
pub mod noted;
mod outcome;
mod output;
mod pace;
mod reaper;
mod relaying;
mod reply;
mod reports;
mod request;
mod resending;
mod restoring;
mod resuming;
mod routes;
mod service;
mod sessions;
mod shell;
mod signs;
mod slow_watchers;
mod snapshots;
mod stopping;
mod storage;
mod stragglers;
pub mod tally;
mod waiting_resumes;
mod writes;

pub use clients::Clients;
pub use config::NodeConfig;
pub use connection::{Action, ClientId, CloseReason, Connection, View};
pub use exclusive::Exclusive;
pub use grevy_zab::Output as PeerOutput;
pub use grevy_zab::{
    EnsembleMembers, HistoryReport, Known, LearnerReport, LinkId, Part, Peer, Phase, StillNeeded,
    VoterReport,
};
pub use node::{Node, Status};
pub use output::{Broken, Output, Service};
pub use request::Request;
pub use restoring::{DryRun, RestoreError, Restored};
pub use shell::Shell;
pub use tally::Tally;
pub use time::{Now, Time};
pub use watches::Watches;
