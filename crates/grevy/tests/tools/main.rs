//! Tests the `grevy` command as users run it, with real servers.

mod backups;
mod check;
mod config;
mod copies;
mod counters;
mod deleted;
mod ensemble;
mod files;
mod log;
mod lost;
mod mistakes;
mod pages;
mod patience;
mod quotas;
mod readers;
mod recipes;
mod slow_backups;
mod test_server;
mod tls;
mod trials;
mod znodes;
