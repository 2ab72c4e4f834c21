//! `grevy verify`: checks a server's files, and whether the server could start from them.

use super::replay::Replay;
use super::single::{self, Kind};
use crate::exit::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use grevy_proto::txn::TxnEntry;
use grevy_proto::{Decode, Zxid};
use grevy_storage::epochs;
use grevy_storage::log::{LogReader, MAX_ENTRY, Step, follows};
use grevy_storage::mark::{self, MarkFound};
use grevy_storage::names::Name;
use grevy_storage::recovery::{Note, Start};
use grevy_storage::snapshot::{self, DigestValue, SnapshotError};
use grevy_storage::{
    Compression, Dirs, Disk, OpenOptions, RealDisk, Recover, Recovered, RecoveryError, inherited,
};
use serde_json::json;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Files that a member of an ensemble has in its `dataDir`.
const MY_ID: &str = "myid";

/// Options of `grevy verify`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy verify /var/lib/zookeeper
  grevy verify /var/lib/zookeeper /var/log/zookeeper
  grevy verify /backups/snapshot.100000c35    a single snapshot or log
  grevy verify /etc/zookeeper/zoo.cfg         the same as: grevy server --check zoo.cfg

Reads every snapshot and log to its end, and checks checksums, structure, the order of zxids and the
digests of the tree. Then recovers the data as a server would, without changing the files. A server
may use the directories at the same time.

Exit codes: 0 if all files are sound, 1 if something is damaged, 2 if the directories cannot be
read.")]
pub struct Arguments {
    /// The dataDir in zoo.cfg, or its version-2, or a single snapshot or log. For a zoo.cfg itself, says
    /// whether a server would start with it, and what clients and other servers would see.
    #[arg(value_name = "DATADIR")]
    data: PathBuf,
    /// The dataLogDir in zoo.cfg, if it is set.
    #[arg(value_name = "LOGDIR")]
    log: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

impl Arguments {
    /// The configuration file that was given instead of a directory.
    pub fn configuration(&self) -> Option<&Path> {
        let is_alone = self.log.is_none() && !self.output.is_json();
        let is_configuration = self.data.is_file() && single::kind(&self.data).is_none();
        (is_alone && is_configuration).then_some(&*self.data)
    }
}

/// A result about a file.
struct Finding {
    level: Level,
    file: PathBuf,
    offset: Option<u64>,
    what: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Sound,
    Note,
    Damaged,
}

/// Checks all files and prints the findings.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    if let Some(kind) = single::kind(&arguments.data) {
        return check_single(arguments, kind, out);
    }
    let dirs = Dirs {
        data: configured(&arguments.data),
        log: configured(arguments.log.as_ref().unwrap_or(&arguments.data)),
    };
    // Reports a wrong path as a wrong argument, not as missing data.
    let names = RealDisk.list(&dirs.snapshots())?;
    RealDisk.list(&dirs.logs())?;
    let (recovered, mut replay) = examine(&dirs);
    let mut findings = Vec::new();
    judge_start(&dirs, &recovered, &mut replay, &mut findings)?;
    drop(replay);
    for candidate in snapshot::candidates(&names) {
        let mut longest = 0;
        let file = dirs.snapshots().join(&candidate.name);
        let zxid = Some(candidate.zxid);
        let checked = check_snapshot(file.clone(), zxid, candidate.compression, &mut longest);
        let Some(finding) = unless_purged(&file, checked)? else {
            continue;
        };
        add(&mut findings, finding);
        findings.extend(judge_length(&file, None, "data", longest));
    }
    check_logs(&dirs, recovered.as_ref().ok(), &mut findings)?;
    let sound = findings
        .iter()
        .all(|finding| finding.level != Level::Damaged);
    for finding in &findings {
        finding.write(arguments.output.is_json(), out)?;
    }
    write_verdict(arguments, sound, recovered.as_ref().ok(), out)?;
    Ok(if sound { Exit::Done } else { Exit::Finding })
}

/// Recovers the data as a server would. A running server may begin or purge files meanwhile, so a failure must repeat then.
fn examine(dirs: &Dirs) -> (Result<Recovered, RecoveryError>, Replay) {
    // Accepts entries of any length, because the server's settings are not known here.
    let mut options = OpenOptions::default();
    options.log.max_entry = usize::MAX;
    options.member = dirs.data.join(MY_ID).exists();
    let is_used = matches!(RealDisk.holder(&dirs.logs()), Ok(Some(_)));
    let mut repeats = if is_used { 2 } else { 0 };
    loop {
        let mut replay = Replay::default();
        let recovered = grevy_storage::examine(Arc::new(RealDisk), dirs, &options, &mut replay);
        if recovered.is_ok() || repeats == 0 {
            return (recovered, replay);
        }
        repeats -= 1;
    }
}

/// Checks all logs, and that each one continues the one before.
fn check_logs(
    dirs: &Dirs,
    recovered: Option<&Recovered>,
    findings: &mut Vec<Finding>,
) -> Result<(), Failure> {
    let inherited = inherited::read(&RealDisk, &dirs.snapshots())?;
    let snapshots = snapshot::candidates(&RealDisk.list(&dirs.snapshots())?);
    let own = snapshots
        .iter()
        .map(|it| it.zxid)
        .filter(|zxid| Some(*zxid) > inherited);
    let oldest_own = own.min();
    let states: Vec<_> = snapshots.iter().map(|it| it.zxid).collect();
    let marked = match mark::read(&RealDisk, &dirs.logs())? {
        MarkFound::Whole(mark, _) => mark.file.max(Some(mark.zxid)),
        MarkFound::Missing if !epochs::is_by_grevy(&RealDisk, &dirs.snapshots()) => None,
        MarkFound::Missing | MarkFound::Damaged => Some(Zxid(i64::MAX)),
    };
    let (mut before, mut was_inherited) = (None, false);
    for (first, path) in super::logs(&dirs.logs())? {
        // A server that starts leaves it alone, and what follows it has no connection with it.
        if recovered.is_some_and(|found| is_left_alone(found, &path)) {
            continue;
        }
        let is_inherited = Some(first) <= inherited;
        // A server keeps the logs that it took over, and purges its own once none of its snapshots needs them.
        let may_be_purged = was_inherited && !is_inherited && oldest_own >= Some(first);
        let last = before
            .take()
            .filter(|last| !may_be_purged || *last >= first);
        was_inherited = is_inherited;
        let may_be_by_java = is_inherited || Some(first) > marked;
        let states = if may_be_by_java { &states[..] } else { &[] };
        let Some(log) = unless_purged(&path, check_growing_log(&path, last, states))? else {
            continue;
        };
        before = log.last.filter(|_| log.finding.level == Level::Sound);
        add(findings, log.finding);
        let (offset, len) = log.longest;
        findings.extend(judge_length(&path, Some(offset), "a transaction", len));
    }
    Ok(())
}

/// Drops the failure to read a file that a server has deleted meanwhile.
fn unless_purged<T>(file: &Path, checked: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match file.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        _ => checked.map(Some),
    }
}

/// Checks one file, wherever it lies.
fn check_single(arguments: &Arguments, kind: Kind, out: &mut dyn Write) -> Result<Exit, Failure> {
    let file = arguments.data.clone();
    let name = file.file_name().and_then(|name| name.to_str());
    let zxid = match name.map(Name::parse) {
        Some(Name::Snapshot(zxid, _)) => Some(zxid),
        _ => None,
    };
    let mut finding = match kind {
        Kind::Snapshot(compression) => check_snapshot(file, zxid, compression, &mut 0)?,
        Kind::Log => check_growing_log(&file, None, &[])?.finding,
    };
    // A server has others, but nothing takes the place of this file.
    if finding.level == Level::Note && matches!(kind, Kind::Snapshot(_)) {
        finding.level = Level::Damaged;
    }
    finding.write(arguments.output.is_json(), out)?;
    Ok(match finding.level {
        Level::Sound | Level::Note => Exit::Done,
        Level::Damaged => Exit::Finding,
    })
}

/// Returns whether a server leaves the log out of its history.
fn is_left_alone(recovered: &Recovered, log: &Path) -> bool {
    recovered.notes.iter().any(|note| match note {
        Note::Ignored { path }
        | Note::SetAside { path }
        | Note::Displaced { path }
        | Note::LeftOut { path, .. } => path == log,
        _ => false,
    })
}

/// Returns the directory as it is written in `zoo.cfg`.
fn configured(dir: &Path) -> PathBuf {
    match (dir.file_name(), dir.parent()) {
        (Some(name), Some(parent)) if name == super::VERSION => parent.to_owned(),
        _ => dir.to_owned(),
    }
}

/// Adds a finding, unless recovery has already reported a problem with the file.
fn add(findings: &mut Vec<Finding>, finding: Finding) {
    let known = |old: &Finding| old.level != Level::Sound && old.file == finding.file;
    if finding.level == Level::Sound || !findings.iter().any(known) {
        findings.push(finding);
    }
}

fn judge_start(
    dirs: &Dirs,
    recovered: &Result<Recovered, RecoveryError>,
    replay: &mut Replay,
    findings: &mut Vec<Finding>,
) -> Result<(), Failure> {
    let recovered = match recovered {
        Ok(recovered) => recovered,
        Err(error) => {
            let (file, offset, what) = match error {
                RecoveryError::Log { path, offset, what } => {
                    (path.clone(), Some(*offset), what.to_string())
                }
                error => (dirs.snapshots(), None, error.to_string()),
            };
            findings.push(damaged(file, offset, what));
            return Ok(());
        }
    };
    for note in &recovered.notes {
        let (file, offset) = match note.place() {
            Some((path, offset)) => (path.to_path_buf(), offset),
            None => (dirs.snapshots(), None),
        };
        findings.push(Finding {
            level: match note {
                Note::SnapshotSkipped { path, .. } if is_finished(path)? => Level::Damaged,
                _ => Level::Note,
            },
            file,
            offset,
            what: format!("when a server starts: {note}"),
        });
    }
    if let Some(zxid) = replay.differs_in_all_charsets_since() {
        let what = format!(
            "the data rebuilt from these files does not match the digests in the log from \
             transaction {zxid} on; compare with another server"
        );
        findings.push(damaged(dirs.logs(), None, what));
    }
    for path in replay
        .tree()
        .map(|tree| tree.finish_recovery())
        .into_iter()
        .flatten()
    {
        let what = format!("the access control list of {path} is missing");
        findings.push(damaged(dirs.snapshots(), None, what));
    }
    Ok(())
}

/// Returns false for a snapshot whose writing was interrupted by a crash. Servers ignore such a
/// file, and no data is lost.
fn is_finished(snapshot: &Path) -> Result<bool, Failure> {
    let compression = super::compression(snapshot);
    Ok(snapshot::looks_whole(&RealDisk, snapshot, compression)?)
}

/// Checks a snapshot. `zxid`: the one in its name. Sets `longest` to the size of the largest data of a
/// znode.
fn check_snapshot(
    file: PathBuf,
    zxid: Option<Zxid>,
    compression: Compression,
    longest: &mut usize,
) -> Result<Finding, Failure> {
    if !snapshot::looks_whole(&RealDisk, &file, compression)? {
        return Ok(Finding {
            level: Level::Note,
            file,
            offset: None,
            what: "incomplete, because its writing was interrupted; servers ignore it".to_owned(),
        });
    }
    let mut replay = Replay::default();
    replay.begin(Some(zxid.unwrap_or(Zxid::ZERO)));
    let sink = &mut |chunk: &[u8]| replay.snapshot_chunk(chunk);
    let info = match snapshot::read(&RealDisk, &file, compression, sink) {
        Ok(info) => info,
        Err(SnapshotError::Disk(error)) => return Err(error.into()),
        Err(error) => return Ok(damaged(file, None, error.to_string())),
    };
    let (znodes, digest) = replay.tree().map_or((0, 0), |tree| {
        let lengths = tree
            .znodes()
            .map(|znode| znode.data().map_or(0, <[u8]>::len));
        *longest = lengths.max().unwrap_or(0);
        (tree.znodes().count(), tree.digest())
    });
    // Compares the digest only if it belongs to the zxid in the name. Otherwise the snapshot is
    // fuzzy, and only the log completes it. The first snapshot of an empty server has no digest.
    let told = info
        .digest
        .filter(|digest| zxid.is_none_or(|zxid| digest.zxid == zxid));
    if let Some(DigestValue::Number(told)) = told.map(|digest| digest.value)
        && zxid != Some(Zxid::ZERO)
        && told != digest
    {
        if zxid.is_none() {
            let what = format!(
                "{znodes} znodes; the digest is another one, as in snapshots that a ZooKeeper server \
                 took during writes"
            );
            return Ok(Finding {
                level: Level::Sound,
                file,
                offset: None,
                what,
            });
        }
        let what = format!("the znodes have the digest {digest}, but the file names {told}");
        return Ok(damaged(file, None, what));
    }
    Ok(Finding {
        level: Level::Sound,
        file,
        offset: None,
        what: format!("{znodes} znodes"),
    })
}

/// Returns a note if the longest item of a file, of `len` bytes, is too long for a server's default
/// settings.
fn judge_length(file: &Path, offset: Option<u64>, what: &str, len: usize) -> Option<Finding> {
    (len > MAX_ENTRY).then(|| Finding {
        level: Level::Note,
        file: file.to_owned(),
        offset,
        what: format!(
            "contains {what} of {len} bytes; a server starts only if jute.maxbuffer plus \
             jute.maxbuffer.extrasize is at least that (default: {MAX_ENTRY})"
        ),
    })
}

/// The result of reading a log.
struct CheckedLog {
    finding: Finding,
    /// The last transaction, in this log or before it.
    last: Option<Zxid>,
    /// The offset and length of the longest transaction.
    longest: (u64, usize),
}

/// Checks a log to which a server may append. A record that is being written looks damaged only once.
fn check_growing_log(
    file: &Path,
    before: Option<Zxid>,
    snapshots: &[Zxid],
) -> Result<CheckedLog, Failure> {
    let mut earlier = None;
    loop {
        let (mut last, mut longest) = (before, (0, 0));
        let finding = check_log(file, snapshots, &mut last, &mut longest)?;
        let finding = match (earlier, finding.offset) {
            (None, Some(offset)) => {
                earlier = Some(offset);
                continue;
            }
            (Some(earlier), Some(offset)) if offset > earlier => Finding {
                level: Level::Note,
                what: "sound up to here, where a server is writing".to_owned(),
                ..finding
            },
            _ => finding,
        };
        return Ok(CheckedLog {
            finding,
            last,
            longest,
        });
    }
}

/// Checks a log. `last` is the last transaction of the earlier logs, which this log must continue.
/// The log may also continue one of the `snapshots`, because a Java learner keeps its logs when it gets a leader's snapshot.
/// Sets `longest` to the offset and length of the longest transaction.
fn check_log(
    file: &Path,
    snapshots: &[Zxid],
    last: &mut Option<Zxid>,
    longest: &mut (u64, usize),
) -> Result<Finding, Failure> {
    let mut reader = LogReader::without_repeats(&RealDisk, file)?;
    let (mut txns, mut gap) = (0_u64, String::new());
    let path = file.to_owned();
    loop {
        let record = match reader.read()? {
            Step::Record(record) => record,
            Step::End(ending) => {
                return Ok(match ending.flaw {
                    Some(flaw) => damaged(path, Some(ending.offset), flaw.to_string()),
                    None => Finding {
                        level: Level::Sound,
                        file: path,
                        offset: None,
                        what: format!("{txns} transactions{gap}"),
                    },
                });
            }
        };
        let next = record.zxid;
        if record.entry.len() > longest.1 {
            *longest = (record.offset, record.entry.len());
        }
        if let Some(last) = *last
            && !follows(last, next)
        {
            let what = match next > last {
                true => format!("transactions are missing between {last} and {next}"),
                false => format!("transaction {next} comes after {last}"),
            };
            if !snapshots.iter().any(|it| *it > last && follows(*it, next)) {
                return Ok(damaged(path, Some(record.offset), what));
            }
            gap = format!("; those between {last} and {next} are only in a snapshot");
        }
        if let Err(error) = TxnEntry::from_bytes(record.entry) {
            let what = format!("transaction {next} cannot be decoded: {error}");
            return Ok(damaged(path, Some(record.offset), what));
        }
        *last = Some(next);
        txns += 1;
    }
}

fn damaged(file: PathBuf, offset: Option<u64>, what: String) -> Finding {
    Finding {
        level: Level::Damaged,
        file,
        offset,
        what,
    }
}

impl Finding {
    fn write(&self, is_json: bool, out: &mut dyn Write) -> Result<(), Failure> {
        let level = match self.level {
            Level::Sound => "sound",
            Level::Note => "note",
            Level::Damaged => "damaged",
        };
        let file = self.file.display();
        if is_json {
            let object = json!({
                "type": level, "file": file.to_string(), "offset": self.offset, "what": self.what,
            });
            output::line(out, &object)?;
            return Ok(());
        }
        let offset = match self.offset {
            Some(offset) => format!(" at offset {offset}"),
            None => String::new(),
        };
        writeln!(out, "{level:<8} {file}{offset}: {}", self.what)?;
        Ok(())
    }
}

fn write_verdict(
    arguments: &Arguments,
    sound: bool,
    recovered: Option<&Recovered>,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    if arguments.output.is_json() {
        let start = recovered.map(|recovered| {
            json!({
                "zxid": recovered.start.zxid().to_string(), "transactions": recovered.txns,
                "snapshot": snapshot_of(recovered),
            })
        });
        output::line(
            out,
            &json!({"type": "verdict", "sound": sound, "start": start}),
        )?;
        return Ok(());
    }
    match recovered {
        None => writeln!(out, "A server would refuse to start.")?,
        Some(recovered) => match (&recovered.start, snapshot_of(recovered)) {
            (Start::Unknown, _) => writeln!(out, "There is no data.")?,
            (Start::Empty, _) => writeln!(out, "There is no data; a server would start empty.")?,
            (start, snapshot) => writeln!(
                out,
                "A server would start at zxid {}, from {} and {} later transactions.",
                start.zxid(),
                snapshot.as_deref().unwrap_or("nothing"),
                recovered.txns
            )?,
        },
    }
    Ok(())
}

fn snapshot_of(recovered: &Recovered) -> Option<String> {
    match &recovered.start {
        Start::History { snapshot, .. } => snapshot
            .as_ref()
            .map(|(path, ..)| path.display().to_string()),
        Start::Empty | Start::Unknown => None,
    }
}
