#![doc = include_str!("../README.md")]

mod certificate;
mod der;
mod error;
mod files;
mod hosts;
mod identity;
mod issuers;
mod objection;
mod revocation;
mod settings;
pub mod store;
mod subject;
mod suites;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tls;
mod trust;
mod verifiers;
mod watch;

pub use certificate::Certificate;
pub use error::{Error, Problem};
pub use objection::Objection;
pub use revocation::ListNews;
pub use settings::{ClientAuth, Password, Role, Settings, Store};
pub use tls::{CertificateInfo, Renewal, Tls};

#[cfg(test)]
mod tests;

pub use rustls;
