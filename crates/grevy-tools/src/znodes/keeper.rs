//! `/keeper`, where ClickHouse Keeper tells its clients what it can do. A copy of it would mislead
//! ClickHouse at another server.

use super::connection::join;
use super::walk::users_own;
use crate::exit::{At, Failure};
use grevy_client::blocking::Client;

/// Znodes that only a Keeper makes.
const SIGNS: [&str; 2] = ["feature_flags", "api_version"];

/// The znode that ZooKeeper's servers make.
const OWN: &str = "/zookeeper";

/// The znodes that do not belong into a copy, because servers have their own.
pub struct ServersOwn {
    /// The znode `keeper` at the top of the copied subtree, if a Keeper has made it.
    keeper: Option<String>,
    /// Whether the subtree has a `/zookeeper` that a client has made, below a chroot.
    has_namesake: bool,
}

impl ServersOwn {
    /// Looks for them below `top`.
    pub fn below(client: &Client, top: &str) -> Result<Self, Failure> {
        let keeper = join(top, "keeper");
        let signs = SIGNS.map(|name| join(&keeper, name));
        let mut is_keepers = false;
        for sign in signs {
            is_keepers |= client.exists(&sign).wait().at(&sign)?.is_some();
        }
        let namesake = match top {
            // The znode may be protected, and only a hint depends on it.
            "/" => client.exists(OWN).wait().ok().flatten(),
            _ => None,
        };
        Ok(Self {
            // No transaction has made the servers' own znode.
            has_namesake: namesake.is_some_and(|stat| stat.czxid.0 > 0),
            keeper: is_keepers.then_some(keeper),
        })
    }

    /// Names on stderr the left-out znodes that users may expect in the copy.
    pub fn tell(&self) {
        if self.has_namesake {
            eprintln!(
                "grevy: {OWN}: left out, because servers have a znode with this path; to copy this \
                 znode, name {OWN} as the subtree"
            );
        }
        if let Some(path) = &self.keeper {
            eprintln!(
                "grevy: {path}: left out, because ClickHouse Keeper tells there what it can do, and \
                 ClickHouse would believe it at other servers, too; to copy it all the same, name it \
                 as the subtree"
            );
        }
    }

    /// For [`walk`](super::walk::walk): visits all other znodes.
    pub fn leaves(&self, path: &str) -> bool {
        users_own(path) && self.keeper.as_deref() != Some(path)
    }
}
