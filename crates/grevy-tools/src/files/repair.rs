//! `grevy repair`: makes a damaged transaction log readable again. Source: `TxnLogToolkit`.
//!
//! A record whose only fault is a wrong checksum gets a new one. At the first record that cannot be
//! read, the log is cut. Nothing else is changed, so all other records keep their offsets.

use crate::exit::{Exit, Failure};
use crate::files::transaction;
use crate::prompt;
use clap::Args;
use grevy_proto::txn::TxnEntry;
use grevy_proto::{Decode, Zxid};
use grevy_storage::disk::{Disk as _, Lock, RealDisk, pass_on};
use grevy_storage::log::{Flaw, LogReader, Step, checksum};
use grevy_storage::mark::{self, MarkFound};
use grevy_storage::names::Name;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Options of `grevy repair`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy repair data/version-2/log.1 --dry-run
  grevy repair data/version-2/log.1              writes log.1.repaired beside it
  grevy repair data/version-2/log.1 --in-place   and keeps the old one as log.1.damaged

A record whose only fault is a wrong checksum is shown to you, keeps its content and gets a new
checksum. At the first record that cannot be read, the log is cut, and this server loses the
transactions after it. If other servers have a quorum, it is safer to move this server's data away
and let it copy everything from them.

Exit codes: 0 if the log is sound or was repaired, 1 if it is damaged and was not repaired.")]
pub struct Arguments {
    /// The log.
    #[arg(value_name = "LOGFILE")]
    file: PathBuf,
    /// Show the repairs without making them.
    #[arg(long)]
    dry_run: bool,
    /// Replace the log by the repaired one, and keep the old one as LOGFILE.damaged.
    #[arg(long, conflicts_with = "to")]
    in_place: bool,
    /// File for the repaired log; LOGFILE.repaired if not given.
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

/// The repairs that a log needs.
#[derive(Debug, Default, PartialEq, Eq)]
struct Plan {
    /// Offsets of wrong checksums, with the right ones.
    checksums: Vec<(u64, u64)>,
    /// Offset at which to cut the log, and the reason.
    cut: Option<(u64, Flaw)>,
    last: Option<Zxid>,
}

/// Finds the damage, asks for confirmation, and repairs the log.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let _lock = keep_servers_out(arguments)?;
    let changed = last_change(arguments);
    let mut reader = LogReader::open(&RealDisk, &arguments.file)?;
    let plan = plan(&mut reader, out)?;
    if plan
        == (Plan {
            last: plan.last,
            ..Plan::default()
        })
    {
        writeln!(out, "{} is sound", arguments.file.display())?;
        return Ok(Exit::Done);
    }
    if let Some((offset, flaw)) = plan.cut {
        let bytes = reader.file_len() - offset;
        writeln!(
            out,
            "at offset {offset}: {flaw}; cut the remaining {bytes} bytes"
        )?;
        warn_of_loss(arguments, &mut reader, &plan, offset, out)?;
    }
    if arguments.dry_run {
        return Ok(Exit::Finding);
    }
    out.flush()?;
    if !arguments.yes && !prompt::confirm("Make these repairs?")? {
        return Ok(Exit::Finding);
    }
    let repaired = apply(arguments, &plan, changed)?;
    writeln!(out, "wrote {}", repaired.display())?;
    Ok(Exit::Done)
}

/// Keeps servers away from a log that is to be repaired in place. The cut would remove all that a server appends.
fn keep_servers_out(arguments: &Arguments) -> Result<Option<Lock>, Failure> {
    let log = fs::canonicalize(&arguments.file).ok();
    let Some(log) = log.filter(|_| arguments.in_place && !arguments.dry_run) else {
        return Ok(None);
    };
    let dir = log.parent().unwrap_or(&log);
    RealDisk.keep_servers_out(dir)?.map(Some).map_err(|_| {
        Failure::usage(format!(
            "a server is using {}; stop the server before you repair its log in place",
            dir.display()
        ))
    })
}

/// Returns when a log that is to be repaired in place has last changed. Java servers take no lock.
fn last_change(arguments: &Arguments) -> Option<SystemTime> {
    let changed = fs::metadata(&arguments.file).and_then(|it| it.modified());
    changed.ok().filter(|_| arguments.in_place)
}

fn plan(reader: &mut LogReader, out: &mut dyn Write) -> Result<Plan, Failure> {
    let mut plan = Plan::default();
    loop {
        let ending = match reader.read()? {
            Step::Record(record) => {
                plan.last = Some(record.zxid);
                continue;
            }
            Step::End(ending) => ending,
        };
        let Some(flaw) = ending.flaw else {
            return Ok(plan);
        };
        if flaw == Flaw::Header {
            return Err(Failure::new(
                Exit::Finding,
                format!(
                    "{}: {flaw}; check that this is a transaction log",
                    reader.path().display()
                ),
            ));
        }
        // A right checksum does not help if the entry cannot be decoded: the server would stop at
        // it.
        let understood = match flaw {
            Flaw::Checksum => reader.read_flawed()?.and_then(|record| {
                let entry = TxnEntry::from_bytes(record.entry).ok()?;
                let follows = plan.last.is_none_or(|last| record.zxid > last);
                follows.then(|| (record.zxid, checksum(record.entry), entry))
            }),
            _ => None,
        };
        let Some((zxid, sum, entry)) = understood else {
            plan.cut = Some((ending.offset, flaw));
            return Ok(plan);
        };
        let text = transaction::text(&entry, true);
        writeln!(
            out,
            "at offset {}: {flaw}; write a new checksum for: {text}",
            ending.offset
        )?;
        plan.checksums.push((ending.offset, sum));
        plan.last = Some(zxid);
    }
}

/// Warns if a cut would remove transactions that were acknowledged.
fn warn_of_loss(
    arguments: &Arguments,
    reader: &mut LogReader,
    plan: &Plan,
    offset: u64,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    if let Some(at) = reader.intact_behind(plan.last.unwrap_or(Zxid(-1)))? {
        writeln!(
            out,
            "warning: there is an intact record after the damage, at offset {at}, which would be \
             lost"
        )?;
    }
    let name = arguments.file.file_name().and_then(|name| name.to_str());
    let (Some(Name::Log(zxid)), Some(dir)) = (name.map(Name::parse), arguments.file.parent())
    else {
        return Ok(());
    };
    if let MarkFound::Whole(mark, ends) = mark::read(&RealDisk, dir)? {
        let closed = ends.iter().find(|end| end.file == zxid);
        let durable = closed.map(|end| end.offset);
        let durable = durable.or((mark.file == Some(zxid)).then_some(mark.offset));
        if let Some(durable) = durable.filter(|&durable| durable > offset) {
            writeln!(
                out,
                "warning: this log was durable up to offset {durable}, so acknowledged \
                 transactions would be lost, and a Grevy server starts from the repaired log only \
                 with grevy.cutUnmarkedTail=true"
            )?;
            if !arguments.in_place {
                writeln!(
                    out,
                    "warning: a repaired copy lacks them too, and a server may start from the copy without \
                     that setting; prefer --in-place"
                )?;
            }
        }
    }
    Ok(())
}

/// Writes the repaired log and returns its path. `changed`: the log's last change before the plan was made.
fn apply(
    arguments: &Arguments,
    plan: &Plan,
    changed: Option<SystemTime>,
) -> Result<PathBuf, Failure> {
    let source = &arguments.file;
    let (copy, repaired) = match (&arguments.to, arguments.in_place) {
        // The file stays the same one, because servers tell it from a copy.
        (_, true) => (with_suffix(source, ".damaged"), source.clone()),
        (Some(to), false) => (to.clone(), to.clone()),
        (None, false) => {
            let copy = with_suffix(source, ".repaired");
            (copy.clone(), copy)
        }
    };
    if copy.exists() {
        let copy = copy.display();
        return Err(Failure::usage(match arguments.in_place {
            true => format!("{copy} exists already; move it away"),
            false => {
                format!("{copy} exists already; move it away, or name another file with --to")
            }
        }));
    }
    write_copy(source, &copy).map_err(|error| Failure::file(&copy, "write", &error))?;
    let dir = copy.parent().filter(|dir| *dir != Path::new(""));
    RealDisk.sync_dir(dir.unwrap_or(Path::new(".")))?;
    if last_change(arguments) != changed {
        // Best effort: the copy would be in the way of the next attempt.
        let _ = fs::remove_file(&copy);
        return Err(Failure::usage(format!(
            "{} has changed meanwhile, so nothing was repaired; stop the server, and run this again",
            source.display()
        )));
    }
    mend(&repaired, plan).map_err(|error| Failure::file(&repaired, "write", &error))?;
    Ok(repaired)
}

fn write_copy(source: &Path, copy: &Path) -> io::Result<()> {
    let mut from = File::open(source)?;
    let mut to = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(copy)?;
    // Some file systems have no permissions.
    let _ = pass_on(&from.metadata()?, &to);
    let copied = io::copy(&mut from, &mut to).and_then(|_| to.sync_all());
    if copied.is_err() {
        // Best effort: a full disk needs the room.
        let _ = fs::remove_file(copy);
    }
    copied
}

/// Makes the repairs in the file.
fn mend(file: &Path, plan: &Plan) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(file)?;
    if let Some((offset, _)) = plan.cut {
        file.set_len(offset)?;
    }
    for (offset, sum) in &plan.checksums {
        file.seek(SeekFrom::Start(*offset))?;
        file.write_all(&sum.to_be_bytes())?;
    }
    file.sync_all()
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut text = OsString::from(path);
    text.push(suffix);
    text.into()
}
