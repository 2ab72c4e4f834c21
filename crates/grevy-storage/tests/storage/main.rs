//! Tests of logs, snapshots and recovery. One program for all builds sooner than many.

mod apart;
mod arbitrary;
mod aside;
mod copies;
mod crash;
mod deleted;
mod document;
mod examine;
mod full;
mod notes;
mod prepared;
mod range;
mod reach;
mod real;
mod restore;
mod rot;
mod strays;
mod support;
mod takeover;
mod thinned;
mod truncate;
