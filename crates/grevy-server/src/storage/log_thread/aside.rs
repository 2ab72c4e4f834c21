//! Keeps this server's data before its leader's history replaces it: as a copy, or the files
//! themselves under other names if there is no room for a copy.

use crate::storage::arrived::Arrived;
use crate::storage::shared::Shared;
use grevy_proto::Zxid;
use grevy_storage::aside::CopyOutcome;
use grevy_storage::{DiskError, Log, Replaced};
use tracing::{info, warn};

/// Keeps a copy before the transactions above `to` are removed. Returns what becomes of the files.
pub(super) fn before_truncation(
    shared: &Shared,
    log: &Log,
    to: Zxid,
) -> Result<Replaced, DiskError> {
    if shared.store.looks_acknowledged(log, to) {
        return set_aside(shared, log);
    }
    let limit = shared.config.storage.set_aside_bytes;
    if limit == 0 {
        return Ok(Replaced::Deleted);
    }
    let now = shared.clock.now().wall_ms;
    match shared.store.set_cut_aside(now, limit) {
        Ok(CopyOutcome::Kept(dir)) => info!(
            "a copy of the data with the transactions above {to} is in {}",
            dir.display()
        ),
        Ok(CopyOutcome::Nothing) => {}
        // The transactions alone need little room.
        Ok(CopyOutcome::TooLarge(bytes)) => {
            info!(
                "the transactions above {to} stay in a file whose name begins with grevy.apart, instead of a copy of all {bytes} bytes"
            );
            return Ok(Replaced::Renamed);
        }
        Err(error) if error.is_full() => return Ok(Replaced::Renamed),
        Err(error) => return Err(error),
    }
    Ok(Replaced::Deleted)
}

/// Whether this server has only lagged behind, and loses nothing by the leader's state `next`.
pub(super) fn is_included(shared: &Shared, log: &Log, next: &Arrived) -> bool {
    // The leader's state may be the wrong one.
    if shared.node.differs_from_leader() {
        return false;
    }
    // The node's lock comes before the tree's.
    let makes_way = shared.node.makes_way();
    let (goes_on, applied) = {
        let tree = shared.tree.read();
        // Deleted znodes leave no trace that could be compared.
        let is_given_up = makes_way && !tree.is_untouched();
        (
            next.kinship(&tree).descends && !is_given_up,
            tree.last_zxid(),
        )
    };
    // The log may have more than the tree.
    goes_on && !shared.store.looks_acknowledged(log, applied)
}

/// Keeps a copy of a history that the leader may lack. Returns what becomes of the files.
pub(super) fn set_aside(shared: &Shared, log: &Log) -> Result<Replaced, DiskError> {
    let limit = shared.config.storage.set_aside_bytes;
    let what = format!(
        "the leader's data replaces this server's, which ended at {} and had changes that the \
         leader may lack",
        log.last_zxid()
    );
    if limit == 0 {
        warn!("{what}; no copy is kept, because grevy.setAsideLimitKb is 0");
        return Ok(Replaced::Deleted);
    }
    let why = match shared.store.set_aside(shared.clock.now().wall_ms, limit) {
        Ok(CopyOutcome::Kept(dir)) => {
            warn!(
                "{what}. A copy is kept. To look at it or export from it, run: grevy server 2182 {}",
                dir.display()
            );
            return Ok(Replaced::Deleted);
        }
        Ok(CopyOutcome::Nothing) => return Ok(Replaced::Deleted),
        Ok(CopyOutcome::TooLarge(bytes)) => {
            format!("a copy of {bytes} bytes is more than grevy.setAsideLimitKb allows")
        }
        Err(error) if error.is_full() => format!("there is no room for a copy: {error}"),
        Err(error) => return Err(error),
    };
    warn!("{what}. Its files stay under names that begin with grevy.apart, because {why}");
    Ok(Replaced::Renamed)
}
