//! Facts about a running server, as data. The four-letter words and the admin server present the
//! same facts, each in its own way.
//!
//! Each lock is held only for as long as copying takes. The [driver](crate::driver) has the order
//! of locks.

pub mod config_text;
pub mod connections;
pub mod directories;
mod disk_looks;
pub mod ensemble;
pub mod environment;
pub mod limits;
pub mod load;
pub mod metrics;
pub mod server;
pub mod sessions;
pub mod settings;
pub mod watches;
