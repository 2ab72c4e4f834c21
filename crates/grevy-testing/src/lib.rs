#![doc = include_str!("../README.md")]

mod example;
mod read_only;
mod relay;
mod test_server;

pub use example::{run, run_at};
pub use read_only::read_only_server;
pub use relay::{Network, Relay};
pub use test_server::TestServer;

/// Compiles the program on the page for programmers.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/programming.md")]
struct Programming;

/// The name of [`TestServer`] in version 0.1.0.
pub type Place = TestServer;
