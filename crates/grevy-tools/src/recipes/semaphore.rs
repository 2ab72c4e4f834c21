//! `grevy semaphore`.

use super::child::Ran;
use super::holder::{Office, Terms, run_with};
use crate::znodes::connection::znode_path;
use clap::Args;
use grevy_client::{Client, Error};
use grevy_recipes::{Hold, Semaphore};
use std::time::Duration;
use tokio::time::timeout;

/// Time for which a single attempt queues behind others, before it counts the leases again.
const BEHIND_OTHERS: Duration = Duration::from_millis(500);

/// Options of `grevy semaphore`.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  grevy semaphore /limits/encoders 4 -- ./encode.sh film.mkv

At most N commands run at a time, if all users of the semaphore give the same N. The command gets
these environment variables: GREVY_SEMAPHORE, the path; GREVY_NODE, its lease; and GREVY_FENCE, a
number that grows with each lease. The znodes are compatible with Curator's InterProcessSemaphoreV2:
PATH/leases/_c_<uuid>-lease-NNNNNNNNNN, and a lock at PATH/locks. If another process may get the
lease soon, the command and all processes that it started get SIGTERM, and SIGKILL if they do not
end in time.

Exit codes: the command's own, or 128 + N if signal N ended it; 123 the session was lost, 124 timed
out while waiting, 125 grevy itself failed, 126 the command cannot be run, 127 the command was not
found.")]
pub struct Arguments {
    /// The semaphore's znode; created if it is missing.
    #[arg(value_parser = znode_path)]
    path: String,
    /// Number of commands that may run at a time.
    #[arg(value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    leases: u32,
    #[command(flatten)]
    terms: Terms,
}

/// Takes a lease and runs the command.
pub fn run(arguments: &Arguments) -> Ran {
    let variables = [("GREVY_SEMAPHORE", arguments.path.clone())];
    run_with(&arguments.terms, arguments, &variables)
}

impl Arguments {
    fn semaphore(&self, client: &Client) -> Semaphore {
        let leases = usize::try_from(self.leases).unwrap_or(usize::MAX);
        Semaphore::new(client, &self.path, leases)
    }
}

impl Office for Arguments {
    async fn acquire(&self, client: &Client) -> Result<Hold, Error> {
        self.semaphore(client).acquire().await
    }

    async fn try_acquire(&self, client: &Client) -> Result<Option<Hold>, Error> {
        let semaphore = self.semaphore(client);
        loop {
            let lease = semaphore.try_acquire().await?;
            // An attempt also fails while somebody else is taking one of several free leases.
            if lease.is_some() || semaphore.leases().await?.len() >= self.leases as usize {
                return Ok(lease);
            }
            if let Ok(lease) = timeout(BEHIND_OTHERS, semaphore.acquire()).await {
                return lease.map(Some);
            }
        }
    }
}
