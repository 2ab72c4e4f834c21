//! Tells from the znodes of two backups whether the newer one continues the older one.

use super::place::Place;
use super::prune::Backup;
use super::steady::SteadyReader;
use crate::exit::{Exit, Failure};
use crate::files::MAX_ITEM;
use grevy_proto::path::above;
use grevy_proto::{StatPersisted, Zxid};
use grevy_storage::snapshot::{self, BodyParser, Item};
use jiff::Timestamp;
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// A reason to keep a backup.
#[derive(Debug, PartialEq, Eq)]
pub struct Doubt {
    pub why: String,
    /// Whether the next backup has to stay, too: it alone shows the loss, or was not compared yet.
    pub needs_next: bool,
}

impl From<Failure> for Doubt {
    fn from(failure: Failure) -> Self {
        Self {
            why: failure.message,
            needs_next: true,
        }
    }
}

/// Returns why something of the backup `older` may be lost in the `newest` one. After a restore, nothing
/// is: somebody has chosen that state. A restore of a part of `older` does not count. All kept backups have to be later than the restore. The
/// oldest of them was written at `since`. `next` is the backup right after `older`: later writes may hide a loss that it shows.
pub fn doubt(
    place: &Place,
    [older, next, newest]: [&Backup; 3],
    since: Timestamp,
) -> Result<Option<Doubt>, Failure> {
    if newest.zxid < older.zxid {
        return Ok(Some(Doubt {
            why: format!("the newest backup ends earlier, at {}", newest.zxid),
            needs_next: false,
        }));
    }
    let mut known = HashMap::new();
    // Paths of the root's children that the newest backup has not shown yet.
    let mut tops = HashSet::new();
    let read = each_znode(place, &older.name, &mut |path, stat| {
        // Tools and servers keep their own znodes there, which outlive those of the clients.
        if !path.starts_with("/zookeeper/") {
            known.insert(hash(path), Age::of(stat));
        }
        if above(path).is_empty() {
            tops.insert(hash(path));
        }
    });
    // It may be damaged, in a store's archive, or deleted by another process.
    if let Err(failure) = read {
        return Ok(Some(failure.into()));
    }
    if known.is_empty() {
        return Ok(None);
    }
    let (mut is_akin, mut is_behind, mut is_restored) = (false, false, false);
    // Backups from between a loss and the restore have none of the restored znodes.
    let (mut is_source, mut missing) = (false, known.len());
    each_znode(place, &newest.name, &mut |path, stat| {
        // A restore creates znodes that have changed several times already. Clients hardly do that.
        let is_back = stat.version > 1
            && stat.mzxid == stat.czxid
            && stat.czxid > older.zxid
            && stat.ctime <= since.as_millisecond();
        is_restored |= is_back;
        let (path, age) = (hash(path), Age::of(stat));
        if let Some(before) = known.get(&path) {
            tops.remove(&path);
            missing = missing.saturating_sub(1);
            is_source |= is_back;
            is_akin |= age.creation == before.creation;
            is_behind |= age.is_behind(before);
        }
    })?;
    let is_next_behind = || {
        let mut is_behind = false;
        let read = each_znode(place, &next.name, &mut |path, stat| {
            is_behind |= known
                .get(&hash(path))
                .is_some_and(|it| Age::of(stat).is_behind(it));
        });
        read.map(|()| is_behind)
    };
    let is_whole = tops.is_empty() && missing <= known.len() / 10;
    let why = match (is_akin, is_behind) {
        _ if is_restored && (is_whole || !is_source) => return Ok(None),
        (true, false) if next != newest && is_next_behind()? => {
            "the next backup has older states of its znodes"
        }
        (true, false) => return Ok(None),
        (true, true) => "the newest backup has older states of its znodes",
        (false, _) => "the newest backup has none of its znodes",
    };
    Ok(Some(Doubt {
        why: why.to_owned(),
        needs_next: is_akin && !is_behind,
    }))
}

/// Returns the zxid and the time of the last write to a persistent znode in a backup, if it can be read.
pub fn last_write(place: &Place, name: &str) -> Option<(Zxid, Timestamp)> {
    let mut last = None;
    let read = each_znode(place, name, &mut |_, stat| {
        last = last.max(Some((stat.mzxid, stat.mtime)));
    });
    let (zxid, ms) = read.ok().and(last)?;
    Some((zxid, Timestamp::from_millisecond(ms).ok()?))
}

/// The numbers of a znode that never fall.
struct Age {
    /// Creations in two histories may have the same zxid, but not the same time, too.
    creation: (Zxid, i64),
    zxids: [Zxid; 2],
    versions: [i32; 3],
}

impl Age {
    fn of(stat: &StatPersisted) -> Self {
        Self {
            creation: (stat.czxid, stat.ctime),
            zxids: [stat.mzxid, stat.pzxid],
            versions: [stat.version, stat.cversion, stat.aversion],
        }
    }

    /// Whether this is the same znode as `before`, and a number is lower. Versions wrap around.
    fn is_behind(&self, before: &Self) -> bool {
        let mut zxids = self.zxids.iter().zip(before.zxids);
        let mut versions = self.versions.iter().zip(before.versions);
        self.creation == before.creation
            && (zxids.any(|(now, was)| *now < was)
                || versions.any(|(now, was)| now.wrapping_sub(was) < 0))
    }
}

/// Returns a number that stands for a path, and takes less memory.
fn hash(path: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(path)
}

/// Calls `take` for each persistent znode that a client has created.
fn each_znode(
    place: &Place,
    name: &str,
    take: &mut dyn FnMut(&str, &StatPersisted),
) -> Result<(), Failure> {
    let path = place.local(name)?;
    let file = File::open(&path).map_err(|error| Failure::file(&path, "read", &error))?;
    let mut parser = BodyParser::new(MAX_ITEM);
    let read = snapshot::read_from(SteadyReader::new(file), &mut |chunk| {
        parser.feed(chunk, &mut |item| {
            if let Item::Node { path, stat, .. } = item
                && stat.czxid.0 > 0
                && stat.ephemeral_owner == 0
            {
                take(&path, &stat);
            }
            Ok(())
        })
    });
    place.release(&path);
    let damaged = |error| format!("{} is damaged: {error}", place.show(name));
    read.map_err(|error| Failure::new(Exit::Finding, damaged(error)))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::prune::delete_old;
    use crate::backup::rebuild::write;
    use crate::backup::scratch::Scratch;
    use crate::files::replay::config;
    use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, SetDataTxn, Txn, TxnHeader};
    use grevy_proto::{Acl, Epoch, SessionId, Xid};
    use grevy_tree::Tree;

    /// An epoch, a counter, and what the transaction does: `+` creates, `-` deletes, `=` writes.
    type Step = (u32, u32, &'static str);

    /// Backs up the state that `steps` lead to, in an ensemble whose clock began at `time`.
    fn backup(place: &Place, time: i64, steps: &[Step]) -> Backup {
        let mut tree = Tree::new(config());
        for &(epoch, counter, step) in steps {
            let (action, path) = step.split_at(1);
            let txn = match action {
                "+" => Txn::Create(CreateTxn {
                    path: path.into(),
                    data: None,
                    acl: vec![Acl::OPEN],
                    kind: CreateKind::Plain { ephemeral: false },
                    parent_cversion: -1,
                }),
                "-" => Txn::Delete(DeleteTxn {
                    path: path.into(),
                    container: false,
                }),
                _ => Txn::SetData(SetDataTxn {
                    path: path.into(),
                    data: None,
                    version: 5,
                    reconfig: false,
                }),
            };
            let header = TxnHeader {
                session: SessionId(1),
                cxid: Xid(1),
                zxid: Zxid::new(Epoch(epoch), counter),
                time: time + i64::from(epoch * 1000 + counter),
                op: txn.op().wire(),
            };
            tree.apply(&header, &txn, &mut |_| {});
        }
        let file = write(&mut tree, place.desk()).expect("a backup for the test");
        let name = file.file_name().and_then(|name| name.to_str());
        Backup {
            written: Timestamp::UNIX_EPOCH,
            zxid: tree.last_zxid(),
            name: name.expect("it is text").to_owned(),
        }
    }

    #[test]
    fn lost_data_is_noticed() {
        let before = [(1, 1, "+/a"), (1, 2, "+/a/b"), (1, 3, "=/a")];
        let goes_on = |steps: &[Step]| [&before, steps].concat();
        for (time, after, expected) in [
            (0, goes_on(&[(1, 4, "=/a")]), None),
            (0, goes_on(&[(1, 4, "-/a/b"), (2, 1, "=/a")]), None),
            (9, vec![(1, 1, "+/a")], Some("ends earlier, at 0x100000001")),
            (9, vec![(2, 1, "+/a")], Some("none of its znodes")),
            (
                0,
                goes_on(&[(1, 4, "-/a/b"), (1, 5, "-/a")]),
                Some("none of its"),
            ),
            // The servers came back with an older state, and a new epoch.
            (
                0,
                [&before[..2], &[(2, 1, "+/c")]].concat(),
                Some("older states"),
            ),
            (0, vec![before[0], (2, 1, "+/c")], Some("older states")),
        ] {
            let scratch = Scratch::new().expect("a directory for the test");
            let place = Place::Folder(scratch.path().to_owned());
            let older = backup(&place, 0, &before);
            let newest = backup(&place, time, &after);
            let why =
                doubt(&place, [&older, &newest, &newest], newest.written).expect("it can be read");
            match expected {
                Some(expected) => {
                    assert!(why.is_some_and(|it| it.why.contains(expected)), "{after:?}")
                }
                None => assert_eq!(why, None, "{after:?}"),
            }
            let nothing = backup(&place, 0, &[]);
            let why = doubt(&place, [&nothing, &newest, &newest], newest.written)
                .expect("it can be read");
            assert_eq!(why, None);
        }
    }

    #[test]
    fn a_znode_of_the_tools_hides_no_loss() {
        let scratch = Scratch::new().expect("a directory for the test");
        let place = Place::Folder(scratch.path().to_owned());
        let steps = [(1, 1, "+/zookeeper/may-stop"), (1, 2, "+/a"), (1, 3, "-/a")];
        let [older, newest] = [2, 3].map(|count| backup(&place, 0, &steps[..count]));
        let why = doubt(&place, [&older, &newest, &newest], newest.written);
        assert!(why.expect("it can be read").is_some());
    }

    #[test]
    fn a_loss_that_later_writes_have_covered_keeps_the_last_good_backup() {
        let scratch = Scratch::new().expect("a directory for the test");
        let place = Place::Folder(scratch.path().to_owned());
        let good = backup(
            &place,
            0,
            &[(1, 1, "+/a"), (1, 2, "+/a/b"), (1, 3, "+/a/c")],
        );
        // The servers come back without the children. From the second new one on, nothing shows that.
        let mut steps = vec![(1, 1, "+/a")];
        for (counter, step) in (1..).zip(["+/a/d", "+/a/e", "+/a/f", "+/a/g", "+/a/h"]) {
            steps.push((2, counter, step));
            let newest = backup(&place, 0, &steps);
            let pruned = delete_old(&place, 2, &newest.name).expect("it can be read");
            assert_eq!(pruned.warning.is_some(), counter > 1, "{counter}");
        }
        let left = place.list("").expect("it can be listed");
        assert!(left.iter().any(|item| item.name == good.name));
        assert_eq!(
            left.len(),
            4,
            "the good one, the next one, and two new ones"
        );
    }
}
