//! Deletes old backups, as far as the newest one continues them. An ensemble that has lost its data goes on
//! being backed up, and its old backups are then the last ones worth anything.

use super::histories::Histories;
use super::place::Place;
use super::trail::{self, Doubt};
use crate::exit::Failure;
use grevy_proto::Zxid;
use grevy_storage::names::Name;
use jiff::Timestamp;
use std::collections::BTreeSet;

/// A backup in a place. Zxids do not tell the age: a new ensemble begins with low ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Backup {
    /// When it was written.
    pub written: Timestamp,
    /// The last transaction in it.
    pub zxid: Zxid,
    /// The name of its file.
    pub name: String,
}

/// Lists the backups in a place.
pub fn backups(place: &Place) -> Result<Vec<Backup>, Failure> {
    let items = place.list("")?.into_iter();
    let backups = items.filter_map(|item| match Name::parse(&item.name) {
        Name::Snapshot(zxid, _) => Some(Backup {
            written: item.written,
            zxid,
            name: item.name,
        }),
        _ => None,
    });
    Ok(backups.collect())
}

/// The outcome of deleting old backups.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The names of the deleted backups, the oldest first.
    pub deleted: Vec<String>,
    /// The reason why other old backups are still there, and the way out.
    pub warning: Option<String>,
}

/// Deletes all but the `keep` newest backups, and the log that leads nowhere without them. `newest` has
/// just been written. From the first backup that it does not continue, all older ones stay, too.
pub fn delete_old(place: &Place, keep: usize, newest: &str) -> Result<Pruned, Failure> {
    let backups = backups(place)?.into_iter();
    let (mut old, mut kept): (Vec<_>, Vec<_>) = backups.partition(|backup| backup.name != newest);
    let mut pruned = Pruned::default();
    // Another process may have deleted it.
    let Some(newest) = kept.first().cloned() else {
        return Ok(pruned);
    };
    old.sort_unstable();
    kept.extend(old.split_off((old.len() + 1).saturating_sub(keep)));
    let since = kept.iter().map(|backup| backup.written).min();
    let since = since.unwrap_or(newest.written);
    let first_kept = kept.iter().min().unwrap_or(&newest).clone();
    // A backup goes only after the one before it was compared with it.
    let mut goes: Option<Backup> = None;
    loop {
        let next = goes.as_ref().unwrap_or(&first_kept);
        let doubt = old.last().and_then(|backup| {
            let doubt = trail::doubt(place, [backup, next, &newest], since);
            // The new backup is done. An error here must not look as if it had failed.
            Some((backup, doubt.unwrap_or_else(|it| Some(it.into()))?))
        });
        match goes {
            Some(next) if doubt.as_ref().is_some_and(|(_, it)| it.needs_next) => kept.push(next),
            Some(Backup { name, .. }) => {
                place.delete(&name)?;
                pruned.deleted.insert(0, name);
            }
            None => {}
        }
        if let Some((backup, Doubt { why, .. })) = doubt {
            pruned.warning = Some(format!(
                "{} and older backups were not deleted: {why}. If the ensemble has lost data, restore one \
                 of them. If not, delete them by hand when nobody needs them any more",
                place.show(&backup.name)
            ));
            break;
        }
        goes = old.pop();
        if goes.is_none() {
            break;
        }
    }
    kept.append(&mut old);
    delete_useless_log(place, &kept.iter().map(|backup| backup.zxid).collect())?;
    Ok(pruned)
}

/// Deletes the log that none of the `kept` backups needs, unless another process has added a backup meanwhile.
fn delete_useless_log(place: &Place, kept: &BTreeSet<Zxid>) -> Result<(), Failure> {
    let histories = Histories::read(place, kept.iter().copied())?;
    // A backup comes before its log, so this list has the backups of all pieces that were seen.
    if backups(place)?.iter().any(|it| !kept.contains(&it.zxid)) {
        return Ok(());
    }
    histories
        .useless()
        .iter()
        .try_for_each(|path| place.delete(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::scratch::Scratch;
    use std::fs;

    #[test]
    fn the_log_behind_the_backup_of_another_process_stays() {
        let folder = Scratch::new().expect("a directory for the test");
        let piece = folder.path().join("log/7-9-20270101T000000.000Z");
        fs::create_dir(folder.path().join("log")).expect("it is new");
        let backup = folder.path().join("snapshot.7");
        for file in [&piece, &backup] {
            fs::write(file, "").expect("there is room");
        }
        let (place, known) = (Place::Folder(folder.path().to_owned()), [Zxid(3)].into());
        assert_eq!(delete_useless_log(&place, &known), Ok(()));
        assert!(piece.exists());
        fs::remove_file(backup).expect("it is there");
        assert_eq!(delete_useless_log(&place, &known), Ok(()));
        assert!(!piece.exists());
    }
}
