//! Backups of running ensembles. They go through the admin servers, which hand out and take snapshots,
//! and hand out their log.

pub mod admin;
pub mod admin_server;
pub mod restore;
pub mod take;

mod histories;
mod history;
mod http;
mod leftovers;
mod log;
mod moment;
mod place;
mod prune;
mod rebuild;
mod receive;
mod schedule;
mod scratch;
mod settings;
mod source;
mod steady;
mod store;
mod trail;
