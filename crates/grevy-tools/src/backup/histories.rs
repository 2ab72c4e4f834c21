//! Keeps apart the histories in one place. An ensemble that was wiped or set back counts the same zxids again.
//!
//! The first history needs no files for that. Each backup of a later one has a label: the name
//! `histories/100000c35-20261223T033000.001Z` says that the backup at 0x100000c35 is of the history that
//! has the pieces of the log from that time on. Older versions write no labels, also in later histories.

use super::history::{self, History, Moment, Piece, Span, TIME, Way};
use super::place::Place;
use crate::exit::Failure;
use crate::replace::Replacement;
use grevy_proto::Zxid;
use jiff::{SignedDuration, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;

/// The folder of the labels.
const FOLDER: &str = "histories";

/// Names the history of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Label {
    /// The time from which on pieces are of that history.
    since: Timestamp,
    backup: Zxid,
}

impl Label {
    fn parse(name: &str) -> Option<Self> {
        let (backup, since) = name.split_once('-')?;
        Some(Self {
            since: since.parse().ok()?,
            backup: Zxid(u64::from_str_radix(backup, 16).ok()?.cast_signed()),
        })
    }

    fn path(&self) -> String {
        format!("{FOLDER}/{:x}-{}", self.backup.0, self.since.strftime(TIME))
    }

    /// Adds the label to a place. This comes first, so that its backup is never seen without it.
    pub fn write(&self, place: &Place) -> Result<(), Failure> {
        let path = place.desk().join(self.path());
        let write = || {
            fs::create_dir_all(place.desk().join(FOLDER))?;
            let mut file = Replacement::of(&path)?;
            file.write_all(b"The name of this file tells grevy which log goes with a backup.\n")?;
            file.finish()
        };
        write().map_err(|error| Failure::file(&path, "write", &error))?;
        place.publish(&self.path())
    }
}

/// All histories in a place.
#[derive(Debug)]
pub struct Histories {
    /// The histories by the time from which on they have the pieces. The first one has [`Timestamp::MIN`].
    all: BTreeMap<Timestamp, History>,
    labels: BTreeSet<Label>,
    /// The backups without a label.
    unlabelled: Vec<Zxid>,
    /// The latest time in the name of a piece or a label.
    last_time: Timestamp,
}

impl Histories {
    /// Lists the log and the labels of a place that has these backups.
    pub fn read(place: &Place, backups: impl IntoIterator<Item = Zxid>) -> Result<Self, Failure> {
        let pieces = place.list(history::FOLDER)?.into_iter();
        let pieces = pieces.filter_map(|item| Piece::parse(&item.name));
        let labels = place.list(FOLDER)?.into_iter();
        let labels: BTreeSet<Label> = labels.filter_map(|item| Label::parse(&item.name)).collect();
        let mut all = BTreeMap::from([(Timestamp::MIN, (Vec::new(), Vec::new()))]);
        all.extend(labels.iter().map(|it| (it.since, Default::default())));
        // The latest label counts: an earlier one may have lost its backup.
        let since: BTreeMap<_, _> = labels.iter().map(|it| (it.backup, it.since)).collect();
        let mut unlabelled = Vec::new();
        for backup in backups {
            match since.get(&backup) {
                Some(&since) => all.entry(since).or_default().0.push(backup),
                None => unlabelled.push(backup),
            }
        }
        let mut last_time = labels.last().map_or(Timestamp::UNIX_EPOCH, |it| it.since);
        for piece in pieces {
            last_time = last_time.max(piece.until);
            if let Some((_, (_, pieces))) = all.range_mut(..=piece.until).next_back() {
                pieces.push(piece);
            }
        }
        let all = all.into_iter();
        let all = all.map(|(since, (backups, pieces))| (since, History::new(backups, pieces)));
        let mut all: BTreeMap<_, _> = all.collect();
        for &backup in &unlabelled {
            // The first history counts if its log has the backup, or if no log has it.
            let mut having = all.iter().filter(|(_, it)| it.has_log_at(backup));
            let since = match having.next() {
                Some(earliest) if *earliest.0 > Timestamp::MIN => {
                    *having.next_back().unwrap_or(earliest).0
                }
                _ => Timestamp::MIN,
            };
            all.entry(since).and_modify(|it| it.add([backup]));
        }
        Ok(Self {
            all,
            labels,
            unlabelled,
            last_time,
        })
    }

    /// The history that new pieces are added to.
    pub fn latest(&self) -> Option<&History> {
        self.all.values().next_back()
    }

    /// The earliest time that the first piece of a chain may have, so that it sorts behind all others.
    pub fn next_time(&self) -> Timestamp {
        let next = self.last_time.checked_add(SignedDuration::from_millis(1));
        next.unwrap_or(self.last_time)
    }

    /// Returns a time by which this zxid was decided, if the newest chain has got that far.
    pub fn copied_by(&self, zxid: Zxid) -> Option<Timestamp> {
        let chain = self.latest()?.chain()?;
        (chain.end() >= zxid).then(|| chain.until())
    }

    /// Returns the time of a backup whose file was `written` then. The backup has no later write.
    /// A slow backup gets its file long after its moment, so the log may show an earlier time.
    pub fn time_of(&self, backup: Zxid, written: Timestamp) -> Timestamp {
        let history = self.all.values().find(|it| it.has_backup(backup));
        let left = history.and_then(|history| history.left_by(backup));
        left.map_or(written, |left| left.min(written))
    }

    /// Whether the latest history has only labels, so that its log cannot begin.
    pub fn lacks_beginning(&self) -> bool {
        !self.labels.is_empty() && self.latest().is_some_and(History::is_empty)
    }

    /// Returns the label that a new backup needs. `is_apart`: it begins a history of its own.
    pub fn label(&self, backup: Zxid, is_apart: bool) -> Option<Label> {
        let since = match is_apart {
            true => self.next_time(),
            false => self.labels.last()?.since,
        };
        Some(Label { since, backup })
    }

    /// Returns the spans of which every moment can be brought back, the newest last.
    pub fn spans(&self) -> Vec<Span> {
        self.all.values().flat_map(History::spans).collect()
    }

    /// Returns a way to a moment for each history that has it. Only a zxid can be in several.
    pub fn ways_to(&self, moment: Moment) -> Vec<Way> {
        let all = self.all.values();
        all.filter_map(|history| history.way_to(moment)).collect()
    }

    /// Returns the paths of the files that no backup needs, in the order in which they can be deleted.
    pub fn useless(&self) -> Vec<String> {
        // A backup without a label may be of any history.
        let mut all = self.all.clone();
        for history in all.values_mut() {
            history.add(self.unlabelled.iter().copied());
        }
        let has_backup = |label: &Label| {
            let history = self.all.get(&label.since);
            history.is_some_and(|history| history.has_backup(label.backup))
        };
        // Pieces that stay need a label, or they would join the history before them.
        let is_needed = |label: &Label| {
            let mut others = self.labels.iter().filter(|it| it.since == label.since);
            let has_log = all
                .get(&label.since)
                .is_some_and(|it| !it.spans().is_empty());
            has_backup(label) || (has_log && !others.any(has_backup))
        };
        // The backups of the latest labels may still be on their way.
        let settled = self.labels.iter().rev().skip_while(|it| !has_backup(it));
        let labels = settled.filter(|it| !is_needed(it)).map(Label::path);
        let pieces = all.values().flat_map(History::useless);
        pieces.map(|piece| piece.path()).chain(labels).collect()
    }
}
