//! Finds the backup to restore: a file, a backup in a place, or the state of any moment.

use super::histories::Histories;
use super::history::Moment;
use super::moment;
use super::place::{Item, Place, SCHEME};
use super::rebuild;
use super::scratch::Scratch;
use crate::exit::{Exit, Failure};
use crate::output;
use clap::Args;
use grevy_proto::Zxid;
use grevy_storage::names::Name;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Options that name a backup.
#[derive(Debug, Args)]
pub struct Source {
    /// The backup: a file, or s3://BUCKET/PREFIX/snapshot.ZXID. With --at or --list: the place given to
    /// `grevy backup`.
    #[arg(value_name = "BACKUP")]
    backup: String,
    /// Restore the state of this moment, such as 03:12, 2026-12-23T03:12:05 or 0x100000c35: with
    /// everything that was decided up to then.
    #[arg(long, value_name = "TIME|ZXID", value_parser = moment::parse)]
    at: Option<Moment>,
    /// List the backups in the place and the moments that its log covers, and restore nothing.
    #[arg(long, conflicts_with = "at")]
    pub list: bool,
}

/// A snapshot that can be read.
pub struct Found {
    /// The file.
    pub file: PathBuf,
    /// A line that says which moment it is, if one was asked for.
    pub moment: Option<String>,
    /// The directories with files that are removed at the end.
    _kept: (Option<Place>, Option<Scratch>),
}

impl Source {
    /// Finds the backup, and rebuilds the state of the wanted moment.
    pub fn find(&self) -> Result<Found, Failure> {
        match self.at {
            Some(moment) => self.find_moment(moment),
            None => self.find_backup(),
        }
    }

    fn find_backup(&self) -> Result<Found, Failure> {
        let Some(address) = self.backup.strip_prefix(SCHEME) else {
            let file = PathBuf::from(&self.backup);
            let metadata = fs::metadata(&file);
            let metadata = metadata.map_err(|error| Failure::file(&file, "read", &error))?;
            return match metadata.is_file() {
                true => Ok(Found {
                    file,
                    moment: None,
                    _kept: (None, None),
                }),
                false => Err(self.no_file()),
            };
        };
        let (place, name) = address.rsplit_once('/').unwrap_or((address, ""));
        if !matches!(Name::parse(name), Name::Snapshot(..)) {
            return Err(self.no_file());
        }
        let place = Place::open(&format!("{SCHEME}{place}"))?;
        place.tidy_at_end(None)?;
        Ok(Found {
            file: place.local(name)?,
            moment: None,
            _kept: (Some(place), None),
        })
    }

    fn no_file(&self) -> Failure {
        Failure::usage(format!(
            "{} is no file; name one snapshot in it, or a moment with --at. --list shows what there is",
            self.backup
        ))
    }

    fn find_moment(&self, moment: Moment) -> Result<Found, Failure> {
        let (place, backups, histories) = self.open()?;
        let mut ways = histories.ways_to(moment);
        if ways.len() > 1 {
            return Err(Failure::usage(format!(
                "{} has several histories with that zxid; name a time, or a backup by its file. \
                 --list shows what there is",
                self.backup
            )));
        }
        let way = ways.pop();
        let way = way.and_then(|way| Some((backups.get(&way.backup)?, way)));
        let Some((backup, way)) = way else {
            let text = moment::not_covered(&self.backup, &histories.spans());
            return Err(Failure::usage(text));
        };
        let scratch = Scratch::new()?;
        place.tidy_at_end(Some(scratch.path().to_owned()))?;
        let rebuilt = rebuild::rebuild(&place, &backup.name, &way, moment, &scratch)?;
        let decided = match rebuilt.time {
            Some(time) => format!(", decided at {}", moment::show(time)),
            None => String::new(),
        };
        Ok(Found {
            file: rebuilt.file,
            moment: Some(format!(
                "the state after {}{decided}: {} and {} later transactions",
                rebuilt.zxid, backup.name, rebuilt.count
            )),
            _kept: (Some(place), Some(scratch)),
        })
    }

    fn open(&self) -> Result<(Place, BTreeMap<Zxid, Item>, Histories), Failure> {
        if Path::new(&self.backup).is_file() {
            let text = format!("{} is a file; name the place that it is in", self.backup);
            return Err(Failure::usage(text));
        }
        let place = Place::open(&self.backup)?;
        let items = place.list("")?.into_iter();
        let backups = items.filter_map(|item| match Name::parse(&item.name) {
            Name::Snapshot(zxid, _) => Some((zxid, item)),
            _ => None,
        });
        let backups: BTreeMap<Zxid, Item> = backups.collect();
        let histories = Histories::read(&place, backups.keys().copied())?;
        Ok((place, backups, histories))
    }

    /// Shows the backups, the oldest first, and the moments that the log covers.
    pub fn show(&self, is_json: bool, out: &mut dyn Write) -> Result<Exit, Failure> {
        let (place, backups, histories) = self.open()?;
        let dated = |(zxid, item): (Zxid, Item)| (histories.time_of(zxid, item.written), item);
        let mut backups: Vec<_> = backups.into_iter().map(dated).collect();
        backups.sort_by_key(|(time, _)| *time);
        let spans = histories.spans();
        if is_json {
            for (
                time,
                Item {
                    name,
                    bytes,
                    written,
                },
            ) in backups
            {
                let file = place.show(&name);
                let line = json!({
                    "file": file, "bytes": bytes, "written": written.to_string(), "time": time.to_string(),
                });
                output::line(out, &line)?;
            }
            for span in spans {
                let ((first, last), (begin, end)) = (span.zxids, span.times);
                let line = json!({
                    "firstZxid": first.to_string(), "lastZxid": last.to_string(),
                    "begin": begin.to_string(), "end": end.to_string(),
                });
                output::line(out, &line)?;
            }
            return Ok(Exit::Done);
        }
        if backups.is_empty() {
            writeln!(out, "there are no backups in {}", self.backup)?;
        }
        for (time, Item { name, bytes, .. }) in backups {
            let time = moment::show(time);
            writeln!(out, "{time}  {bytes:>12} bytes  {}", place.show(&name))?;
        }
        for span in spans {
            writeln!(out, "every moment from {}", moment::show_span(&span))?;
        }
        Ok(Exit::Done)
    }
}
