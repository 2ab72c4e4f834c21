//! Rebuilds the state of any moment, from a backup and the log behind it, as a snapshot.

use super::history::{Moment, Piece, Way};
use super::place::Place;
use super::scratch::Scratch;
use crate::exit::{Exit, Failure};
use crate::files::replay::Replay;
use grevy_proto::txn::{DIGEST_VERSION, TxnDigest, TxnEntry};
use grevy_proto::{Decode, Zxid};
use grevy_storage::log::{LogReader, Step, follows};
use grevy_storage::snapshot::{self, Trailers};
use grevy_storage::{Compression, RealDisk, Recover, SnapshotWriter};
use grevy_tree::Tree;
use jiff::Timestamp;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Znodes to write at a time.
const AT_ONCE: usize = 10_000;

/// A state that was rebuilt.
#[derive(Debug)]
pub struct Rebuilt {
    /// The snapshot.
    pub file: PathBuf,
    /// The last transaction in it.
    pub zxid: Zxid,
    /// When that was decided. `None`: it is in the backup already.
    pub time: Option<Timestamp>,
    /// The number of transactions behind the backup.
    pub count: u64,
}

/// Follows the way to a moment. `backup`: the name of the backup.
pub fn rebuild(
    place: &Place,
    backup: &str,
    way: &Way,
    moment: Moment,
    scratch: &Scratch,
) -> Result<Rebuilt, Failure> {
    if was_taken_back(place, way) {
        let text = format!(
            "{} has a write that the ensemble has taken back: a server in read-only mode may have handed it out. \
             Nothing has changed; move that backup elsewhere, and try again",
            place.show(backup)
        );
        return Err(Failure::new(Exit::Finding, text));
    }
    let file = place.local(backup)?;
    let damaged = |name: &str, why: String| {
        let text = format!(
            "{} is damaged: {why}. Nothing has changed; restore a backup by its name, or another moment",
            place.show(name)
        );
        Failure::new(Exit::Finding, text)
    };
    let mut replay = Replay::default();
    replay.begin(Some(way.backup));
    let open = File::open(&file).map_err(|error| Failure::file(&file, "read", &error))?;
    let read = snapshot::read_from(open, &mut |chunk| replay.snapshot_chunk(chunk));
    read.map_err(|error| damaged(backup, error.to_string()))?;
    place.release(&file);
    let mut walk = Walk {
        replay,
        moment,
        last: way.backup,
        time: None,
        count: 0,
    };
    for piece in &way.pieces {
        let file = place.local(&piece.path())?;
        let goes_on = walk.follow(piece, &file);
        place.release(&file);
        if !goes_on.map_err(|why| damaged(&piece.path(), why))? {
            break;
        }
    }
    let mut differs_since = walk.replay.differs_in_all_charsets_since();
    // Without a later transaction, no digest has shown yet that the backup is of this log's history. A Java leader's
    // digests of other paths than ASCII depend on its locale.
    if walk.count == 0
        && let Some(piece) = &way.witness
        && let Some(tree) = walk.replay.tree()
        && !tree.has_strange_paths()
        && let Ok(file) = place.local(&piece.path())
    {
        differs_since = contradicts(&file, way.backup, tree.digest()).then_some(way.backup);
        place.release(&file);
    }
    if let Some(since) = differs_since {
        let text = format!(
            "{} and the log behind it do not fit together from {since} on: they may be of two ensembles. \
             Nothing has changed; restore a backup by its name, or another moment",
            place.show(backup)
        );
        return Err(Failure::new(Exit::Finding, text));
    }
    let Some(tree) = walk.replay.tree() else {
        return Err(damaged(backup, "it has no znodes".to_owned()));
    };
    tree.finish_recovery();
    Ok(Rebuilt {
        file: write(tree, scratch.path())?,
        zxid: walk.last,
        time: walk
            .time
            .and_then(|ms| Timestamp::from_millisecond(ms).ok()),
        count: walk.count,
    })
}

/// Whether the log goes on into a later epoch without the backup's last transaction. A damaged piece shows nothing.
fn was_taken_back(place: &Place, way: &Way) -> bool {
    // A Java server's backup may have the zxid with which an epoch begins, which no transaction has.
    let may_lack =
        |piece: &&Piece| piece.last.epoch() > way.backup.epoch() && way.backup.counter() > 0;
    let piece = way.witness.as_ref().filter(may_lack);
    let Some(file) = piece.and_then(|piece| place.local(&piece.path()).ok()) else {
        return false;
    };
    let found = first_from(&file, way.backup);
    place.release(&file);
    found.is_some_and(|(zxid, _)| zxid != way.backup)
}

/// Whether a piece shows that its history had no state with `digest` at `zxid`. A damaged one shows nothing.
fn contradicts(piece: &Path, zxid: Zxid, digest: i64) -> bool {
    let told = first_from(piece, zxid).filter(|(found, _)| *found == zxid);
    let told = told.and_then(|(_, told)| told);
    told.is_some_and(|it| it.version == DIGEST_VERSION && it.digest != digest)
}

/// Returns the first transaction of a piece from `zxid` on, with its digest.
fn first_from(piece: &Path, zxid: Zxid) -> Option<(Zxid, Option<TxnDigest>)> {
    let mut reader = LogReader::open(&RealDisk, piece).ok()?;
    while let Ok(Step::Record(record)) = reader.read() {
        if record.zxid >= zxid {
            let entry = TxnEntry::from_bytes(record.entry).ok();
            return Some((record.zxid, entry.and_then(|entry| entry.digest)));
        }
    }
    None
}

/// A replay on its way to a moment.
struct Walk {
    replay: Replay,
    moment: Moment,
    last: Zxid,
    /// When the last transaction was decided, in ms since 1970.
    time: Option<i64>,
    count: u64,
}

impl Walk {
    /// Applies a piece up to the moment. Returns whether the next piece may belong to it, too.
    fn follow(&mut self, piece: &Piece, file: &Path) -> Result<bool, String> {
        let mut reader = LogReader::open(&RealDisk, file).map_err(|error| error.to_string())?;
        loop {
            let record = match reader.read().map_err(|error| error.to_string())? {
                Step::Record(record) => record,
                Step::End(ending) => {
                    return match ending.flaw {
                        None if self.last >= piece.last => Ok(true),
                        None => Err("its end is missing".to_owned()),
                        Some(flaw) => Err(flaw.to_string()),
                    };
                }
            };
            if record.zxid <= self.last {
                continue;
            }
            let is_behind = match self.moment {
                Moment::After(zxid) => record.zxid > zxid,
                // Clocks may differ a little. What the place had before that time, it had.
                Moment::At(time) => {
                    piece.until >= time && record.time().is_none_or(|ms| ms > time.as_millisecond())
                }
            };
            if is_behind {
                return Ok(false);
            }
            if !follows(self.last, record.zxid) {
                return Err(format!("{} does not follow {}", record.zxid, self.last));
            }
            self.time = record.time();
            self.last = record.zxid;
            self.count += 1;
            let applied = self.replay.txn(record.zxid, record.entry);
            applied.map_err(|error| error.to_string())?;
        }
    }
}

/// Writes a tree as a snapshot.
pub fn write(tree: &mut Tree, directory: &Path) -> Result<PathBuf, Failure> {
    let info = tree.start_snapshot();
    let disk = Arc::new(RealDisk);
    let mut writer = SnapshotWriter::begin(disk, directory, info.zxid, Compression::None)?;
    let mut body = Vec::new();
    loop {
        let more = tree.snapshot_slice(AT_ONCE, &mut body);
        writer.write(&body)?;
        body.clear();
        if !more {
            break;
        }
    }
    let trailers = Trailers::All {
        zxid: info.zxid,
        digest: info.digest,
        last_zxid: info.zxid,
    };
    Ok(writer.finish(trailers)?.path)
}

#[cfg(test)]
mod tests;
