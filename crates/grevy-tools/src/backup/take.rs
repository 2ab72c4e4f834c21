//! `grevy backup`: takes backups of a running ensemble, and follows its log.

use super::admin::{self, Admin};
use super::admin_server::{AdminServer, silent_last};
use super::histories::Histories;
use super::history::FOLDER;
use super::log::{self, Gap, Sources};
use super::place::{self, Place};
use super::prune::{self, Pruned, delete_old};
use super::receive::Received;
use super::schedule::Schedule;
use super::steady::SteadyReader;
use crate::events::{Event, Events};
use crate::exit::{Exit, Failure};
use crate::files::filter;
use crate::files::replay::{self, Replay};
use crate::{interrupt, output};
use clap::Args;
use grevy_proto::Zxid;
use grevy_storage::names;
use grevy_storage::snapshot::{self, DigestValue, Fed};
use grevy_storage::{Compression, Recover, Rejected};
use grevy_tree::loader::Tally;
use serde_json::{Map, Value, json};
use std::fs;
use std::io::{Read as _, Write};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// Options of `grevy backup`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy backup /backups --server zk1:2181
  grevy backup s3://bucket/zookeeper --keep 48 --every 1h --auth digest:super:password

A backup is the whole state at one moment, in ZooKeeper's format. Each is read back before it gets its
name, snapshot.ZXID. Beside the backups, the folder log gets the servers' log, so that `grevy restore
--at` can go back to any moment. With --every, the log is copied each minute; a single run copies what
is missing since the last one. Grevy servers go on serving meanwhile. A server hands out one snapshot
in five minutes (admin.rateLimiterIntervalInMS); the others are asked then.

If the ensemble has lost its data, its old backups stay, whatever --keep says, and a warning tells so
each time. They are deleted on schedule again once all newer ones are from after a restore.

Stores with the protocol of S3 are found as by the command `aws`: AWS_ENDPOINT_URL, AWS_REGION,
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the files in ~/.aws.")]
pub struct Arguments {
    /// The directory for the backups, or s3://BUCKET/PREFIX.
    #[arg(value_name = "PLACE")]
    place: String,
    /// Keep this many backups, and delete older ones that the newest one continues. Without it, none is
    /// deleted.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Go on, and take a backup each time after this long, such as 30m, 1h or 1d.
    #[arg(long, value_name = "TIME", value_parser = interval)]
    every: Option<Duration>,
    /// With --every, copy the log each time after this long.
    #[arg(long, value_name = "TIME", value_parser = interval, default_value = "1m")]
    log_every: Duration,
    /// Do not copy the log. Then only the moments of the backups can be brought back.
    #[arg(long)]
    no_log: bool,
    #[command(flatten)]
    admin: Admin,
}

impl Arguments {
    /// The time between two copies of the log, if these are regular.
    fn log_pause(&self) -> Option<Duration> {
        let every = self.every.filter(|_| !self.no_log)?;
        Some(every.min(self.log_every))
    }
}

/// Takes a backup, or one after the other.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Some(every) = arguments.every else {
        return back_up(arguments, out).map(|()| Exit::Done);
    };
    // Signals must also end an attempt whose server hangs.
    interrupt::listen(place::tidy)?;
    let events = Events::in_background()?;
    // A failure that lasts is told once between two backups.
    let mut told = None;
    let mut schedule = Schedule::new(every, Instant::now());
    loop {
        let done = match schedule.begins(Instant::now()) {
            true => {
                told = None;
                back_up(arguments, out).inspect_err(|_| schedule.retry(Instant::now()))
            }
            false => follow(arguments).and_then(|gap| gap.map_or(Ok(()), |gap| Err(gap.why))),
        };
        // The next attempt may succeed.
        if let Err(failure) = done {
            if matches!(failure.exit, Exit::ClosedPipe | Exit::Interrupted) {
                return Err(failure);
            }
            tell_once(failure, &mut told);
        }
        out.flush()?;
        let pause = match arguments.no_log {
            true => schedule.next(),
            false => schedule.next().min(Instant::now() + arguments.log_every),
        };
        while let Some(event) = events.next(Some(pause)) {
            if let Event::Signal(_) = event {
                return Ok(Exit::Interrupted);
            }
        }
    }
}

/// Prints a failure, unless it was the last one `told`.
fn tell_once(failure: Failure, told: &mut Option<Failure>) {
    if told.as_ref() != Some(&failure) {
        eprintln!("grevy: {failure}; another attempt follows");
    }
    *told = Some(failure);
}

const READ_ONLY: &str = "this backup is from a server in read-only mode, so it may lack writes, or have some that may be taken back. \
                         No older backup was deleted. Take another one when the ensemble has a leader";

fn back_up(arguments: &Arguments, out: &mut dyn Write) -> Result<(), Failure> {
    let place = Place::open(&arguments.place)?;
    // Finds a wrong bucket or wrong credentials before a server takes a snapshot for nothing.
    place.list("")?;
    let servers = arguments.admin.quietest()?;
    // The servers may delete old logs once they have a new snapshot.
    let before = add_log(arguments, &place, &servers, None)?;
    let is_continued = before.is_none() && !arguments.no_log;
    let taken = while_following(arguments, &servers, || take(&place, &servers, is_continued));
    let missing = match &taken {
        Ok(taken) => {
            let after = add_log(arguments, &place, &servers, Some(&taken.name));
            let before = before.filter(|gap| gap.is_final || taken.is_apart);
            match after {
                Ok(after) => after.or(before).map(|gap| gap.why),
                // The next run copies the rest of the log.
                Err(failure) if failure.exit == Exit::Interrupted => return Err(failure),
                Err(failure) => Some(failure),
            }
        }
        Err(_) => before.map(|gap| gap.why),
    };
    let is_whole = missing.is_none();
    if let Some(why) = &missing {
        eprintln!(
            "grevy: warning: a part of the log is missing, so that only backups can bring its time back: \
             {why}. To take backups without the log, add --no-log"
        );
    }
    let Taken { name, znodes, is_read_only, .. } = taken.inspect_err(|_| {
        // Somebody who wants the last minutes back needs no new backup.
        if is_whole && !arguments.no_log && place.list(FOLDER).is_ok_and(|pieces| !pieces.is_empty()) {
            eprintln!("grevy: the log was copied, so `grevy restore --at` can go back to any moment until now");
        }
    })?;
    let Pruned { deleted, warning } = match arguments.keep {
        _ if is_read_only => Pruned {
            deleted: Vec::new(),
            warning: Some(READ_ONLY.to_owned()),
        },
        Some(keep) => while_following(arguments, &[], || delete_old(&place, keep as usize, &name))?,
        None => Pruned::default(),
    };
    if let Some(warning) = &warning {
        eprintln!("grevy: warning: {warning}");
    }
    let bytes = place.list("")?.into_iter().find(|item| item.name == name);
    let bytes = bytes.map_or(0, |item| item.bytes);
    let file = place.show(&name);
    if arguments.admin.target.is_json() {
        let deleted: Vec<String> = deleted.iter().map(|name| place.show(name)).collect();
        let line = json!({
            "file": file, "znodes": znodes, "bytes": bytes, "deleted": deleted, "warning": warning,
            "missingLog": missing.map(|why| why.message),
        });
        output::line(out, &line)?;
        return Ok(());
    }
    writeln!(out, "{file}: {znodes} znodes, {bytes} bytes")?;
    for name in deleted {
        writeln!(out, "deleted {}", place.show(&name))?;
    }
    Ok(())
}

/// Copies the log that the place lacks. Returns why a part of it is missing.
fn add_log(
    arguments: &Arguments,
    place: &Place,
    servers: &[AdminServer],
    taken: Option<&str>,
) -> Result<Option<Gap>, Failure> {
    match arguments.no_log {
        true => Ok(None),
        false => {
            let again = arguments.log_pause();
            log::follow(place, Sources { servers, again }, taken)
        }
    }
}

/// Does a part of a backup that may take long, while another thread goes on with the regular copies of the log.
///
/// The `holders` keep their log from the beginning of the work on. A first backup needs that, because its log
/// can only be copied afterwards. So does a copy whose server fails.
fn while_following<T>(
    arguments: &Arguments,
    holders: &[AdminServer],
    work: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let Some(pause) = arguments.log_pause() else {
        return work();
    };
    let (working, end) = channel::<()>();
    let copy = move || {
        let (begin, mut told) = (Instant::now(), None);
        loop {
            log::hold(holders, begin.elapsed() + pause);
            if end.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            match follow(arguments) {
                Err(failure) if failure.exit == Exit::Interrupted => return,
                Ok(Some(Gap {
                    why,
                    is_final: false,
                }))
                | Err(why) => tell_once(why, &mut told),
                // The backup that is under way closes a final gap, or tells of it.
                Ok(_) => {}
            }
        }
    };
    thread::scope(|scope| {
        // Dropping the sender ends the thread.
        let _working = working;
        let started = thread::Builder::new()
            .name("log".to_owned())
            .spawn_scoped(scope, copy);
        started.map_err(|error| Failure::usage(format!("cannot start a thread: {error}")))?;
        work()
    })
}

/// Copies the log once.
fn follow(arguments: &Arguments) -> Result<Option<Gap>, Failure> {
    let place = Place::open(&arguments.place)?;
    let servers = arguments.admin.quietest()?;
    add_log(arguments, &place, &servers, None)
}

/// A new backup.
struct Taken {
    name: String,
    znodes: usize,
    /// Whether it begins a history of its own.
    is_apart: bool,
    /// Whether its server has no leader.
    is_read_only: bool,
}

/// Takes a backup from the first server that hands one out. `is_continued`: the servers have just continued
/// the log in the place.
fn take(place: &Place, servers: &[AdminServer], is_continued: bool) -> Result<Taken, Failure> {
    let mut first = None;
    for server in silent_last(servers) {
        if server.is_late && !admin::takes_part(server) {
            continue;
        }
        match take_from(server, place, is_continued) {
            Ok(taken) => {
                place.publish(&taken.name)?;
                return Ok(taken);
            }
            // Trouble with the place is no better with another server.
            Err(failure) if failure.exit == Exit::Usage => return Err(failure),
            Err(failure) => drop(first.get_or_insert(failure)),
        }
    }
    Err(first.unwrap_or_else(|| Failure::usage("there is no server in --admin")))
}

fn take_from(server: &AdminServer, place: &Place, is_continued: bool) -> Result<Taken, Failure> {
    let mut received = Received::new(server, "snapshot", place, place.desk())?;
    if received.head.status != 200 {
        return Err(refusal(server, received.head.status, &received.facts()));
    }
    let zxid = received.head.get("last_zxid").map(filter::zxid);
    let Some(Ok(zxid)) = zxid else {
        let text = format!("{} does not tell the zxid of its snapshot", server.address);
        return Err(Failure::new(Exit::Refused, text));
    };
    let file = received.written()?;
    let is_read_only = admin::may_be_read_only(server);
    let content = check(&file, zxid)?;
    let name = names::snapshot(zxid, content.compression);
    let backups = prune::backups(place)?;
    let is_apart = match backups.iter().find(|backup| backup.zxid == zxid) {
        // A backup of a known state stays in its history.
        Some(same) => protect(place, &same.name, zxid, &content).map(|()| false)?,
        None => {
            let histories = Histories::read(place, backups.iter().map(|backup| backup.zxid))?;
            // A backup at a higher zxid needs no history of its own: no earlier piece leads there.
            let copied = histories.copied_by(zxid).filter(|_| !is_continued);
            // A log that was not continued proves nothing: the server may be busy, or behind.
            // An emptied ensemble has no transaction whose time would tell.
            let is_emptied = zxid == Zxid::ZERO && !is_read_only;
            let is_apart =
                copied.is_some_and(|time| is_emptied || log::is_decided_after(server, zxid, time));
            if let Some(label) = histories.label(zxid, is_apart) {
                label.write(place)?;
            }
            is_apart
        }
    };
    received.keep_as(&place.desk().join(&name))?;
    Ok(Taken {
        name,
        znodes: content.znodes,
        is_apart,
        is_read_only,
    })
}

/// Refuses to replace the backup `name` if it is whole, and has other znodes than the `new` one. Two histories may
/// reach the same zxid.
fn protect(place: &Place, name: &str, zxid: Zxid, new: &Content) -> Result<(), Failure> {
    // A store may have archived the old one, or only allow writing. Backups must go on then.
    let Ok(path) = place.local(name) else {
        return Ok(());
    };
    let old = check(&path, zxid);
    place.release(&path);
    match old {
        Ok(old) if old.digest != new.digest => Err(Failure::usage(format!(
            "{} has other data than the ensemble has at the same zxid, so no backup was added. Give each \
             ensemble its own folder or prefix. If this one has lost its data, restore that backup",
            place.show(name)
        ))),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn refusal(server: &AdminServer, status: u16, facts: &Map<String, Value>) -> Failure {
    let mut failure = admin::refusal(server, status, facts);
    if status == 429 {
        failure.message += "; wait, ask another server with --admin, or lower that setting";
    }
    failure
}

/// The content of a backup that is whole.
struct Content {
    compression: Compression,
    znodes: usize,
    digest: i64,
}

/// Reads a backup back.
fn check(path: &Path, zxid: Zxid) -> Result<Content, Failure> {
    let damaged = |why: String| {
        let text = format!("the backup is damaged, and was deleted: {why}; try again");
        Failure::new(Exit::Finding, text)
    };
    let open = || fs::File::open(path).map_err(|error| Failure::file(path, "read", &error));
    let mut start = Vec::new();
    // A file that cannot be read is no snapshot, as the next step finds.
    let _ = open()?.take(16).read_to_end(&mut start);
    let compression = Compression::of_start(&start).unwrap_or_default();
    let mut tally = Tally::new(&replay::config());
    let info = snapshot::read_from(SteadyReader::new(open()?), &mut |chunk| {
        let fed = tally.feed(chunk);
        fed.map_err(|error| Rejected(error.to_string()))
            .map(|fed| match fed {
                grevy_tree::Fed::More => Fed::More,
                grevy_tree::Fed::Done(used) => Fed::Done(used),
            })
    });
    let info = info.map_err(|error| damaged(error.to_string()))?;
    let told = info.digest.as_ref().filter(|digest| digest.zxid == zxid);
    if tally.digest() != 0
        && told.is_some_and(|digest| digest.value == DigestValue::Number(tally.digest()))
    {
        return Ok(Content {
            compression,
            znodes: tally.znode_count(),
            digest: tally.digest(),
        });
    }
    // Only a tree shows whether a snapshot without its server's digest makes sense.
    let mut replay = Replay::default();
    replay.begin(Some(zxid));
    let info = snapshot::read_from(open()?, &mut |chunk| replay.snapshot_chunk(chunk));
    let info = info.map_err(|error| damaged(error.to_string()))?;
    let Some(tree) = replay.tree() else {
        return Err(damaged("it has no znodes".to_owned()));
    };
    if let Some(digest) = info.digest.filter(|digest| digest.zxid == zxid)
        && let DigestValue::Number(told) = digest.value
        && told != 0
        && told != tree.digest()
    {
        return Err(damaged(
            "its znodes do not have the digest in it".to_owned(),
        ));
    }
    Ok(Content {
        compression,
        znodes: tree.znode_count(),
        digest: tree.digest(),
    })
}

/// Parses a time such as 90s, 30m, 1h or 1d.
fn interval(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text} is no time; write it like 30m, 1h or 1d");
    let (number, unit) = text.split_at(text.len().saturating_sub(1));
    let seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3600,
        "d" => 86_400,
        _ => return Err(wrong()),
    };
    let number: u32 = number.parse().map_err(|_| wrong())?;
    match number {
        0 => Err(wrong()),
        number => Ok(Duration::from_secs(u64::from(number) * seconds)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_have_a_number_and_a_unit() {
        for (text, expected) in [
            ("90s", Some(90)),
            ("30m", Some(1800)),
            ("1h", Some(3600)),
            ("2d", Some(172_800)),
            ("0h", None),
            ("5", None),
            ("h", None),
            ("", None),
            ("1.5h", None),
        ] {
            let parsed = interval(text).ok().map(|time| time.as_secs());
            assert_eq!(parsed, expected, "{text}");
        }
    }
}
