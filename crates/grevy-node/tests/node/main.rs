//! Tests of single nodes (`world`) and of ensembles (`cluster`). One program for all builds sooner than many.

mod auth;
mod cluster;
mod confirmed;
mod dialect;
mod dialect_of_ensembles;
mod digest;
mod effort;
mod elections;
mod ensemble;
mod everything;
mod limits;
mod limits_of_ensembles;
mod local_sessions;
mod looking_back;
mod moved;
mod observer_master;
mod order;
mod read_only;
mod reaping;
mod reconfiguration;
mod sasl;
mod screening;
mod sessions;
mod stopping;
mod successor;
mod world;
