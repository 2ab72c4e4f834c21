//! `grevy lock`.

use super::child::Ran;
use super::holder::{Office, Terms, run_with};
use crate::znodes::connection::znode_path;
use clap::Args;
use grevy_client::{Client, Error};
use grevy_recipes::{Hold, Lock};

/// Options of `grevy lock`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy lock /locks/backup -- ./backup.sh
  grevy lock /locks/backup --wait 0 -- ./backup.sh      give up if another process holds it

The lock is released when the command ends. The command gets these environment variables:
GREVY_LOCK, the path; GREVY_NODE, its own znode; and GREVY_FENCE, a number that grows with each
holder. Signals are passed on to the command. The znodes are compatible with Curator's
InterProcessMutex: _c_<uuid>-lock-NNNNNNNNNN. Clients of kazoo wait in the same queue if they use
Lock(..., extra_lock_patterns=['-lock-']). Create the path beforehand for them: the servers remove
an empty one that this command has created.

If another process may get the lock soon, the command and all processes that it started get SIGTERM,
and SIGKILL if they do not end in time.

Exit codes: the command's own, or 128 + N if signal N ended it; 123 the session was lost, 124 timed
out while waiting, 125 grevy itself failed, 126 the command cannot be run, 127 the command was not
found.")]
pub struct Arguments {
    /// The lock's znode; created if it is missing.
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    terms: Terms,
}

/// Takes the lock and runs the command.
pub fn run(arguments: &Arguments) -> Ran {
    let variables = [("GREVY_LOCK", arguments.path.clone())];
    run_with(&arguments.terms, arguments, &variables)
}

impl Office for Arguments {
    async fn acquire(&self, client: &Client) -> Result<Hold, Error> {
        Lock::new(client, &self.path).acquire().await
    }

    async fn try_acquire(&self, client: &Client) -> Result<Option<Hold>, Error> {
        Lock::new(client, &self.path).try_acquire().await
    }
}
