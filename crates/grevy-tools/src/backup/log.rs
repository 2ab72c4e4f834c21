//! Adds to a place what its log lacks, so that any moment can be brought back.

use super::admin;
use super::admin_server::{AdminServer, silent_last};
use super::histories::Histories;
use super::history::{Chain, FOLDER, History, Piece};
use super::http::{Head, Output};
use super::place::Place;
use super::prune::{self, Backup};
use super::receive::Received;
use super::trail;
use crate::exit::{Exit, Failure};
use crate::files::filter;
use grevy_proto::Zxid;
use grevy_storage::RealDisk;
use grevy_storage::log::{LogReader, Step, follows};
use jiff::Timestamp;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

/// The reason why a part of the log is missing.
pub struct Gap {
    /// The message.
    pub why: Failure,
    /// Whether it is certain that no later copy closes the gap.
    pub is_final: bool,
}

/// The servers to copy from.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    pub servers: &'a [AdminServer],
    /// The time until the next copy, if one is planned. A server keeps its log for that copy.
    pub again: Option<Duration>,
}

/// The reason why the log was not copied from a server.
enum Why {
    /// The server does not have it.
    Missing(Failure),
    /// The server has another history.
    Apart(Failure),
    /// The place fails, so that another server is no better.
    Place(Failure),
}

/// The point at which a copy begins.
#[derive(Clone, Copy)]
struct Start<'a> {
    /// The last transaction that the place has.
    after: Zxid,
    /// It was decided by then. A server that has decided it later has another history.
    decided_by: Timestamp,
    /// The backup whose file has given that time. The place's clock may be behind, so its content has to agree.
    dated_by: Option<&'a Backup>,
    /// The earliest time that the first piece may have.
    until: Timestamp,
    /// The chain that ends there.
    chain: Option<&'a Chain>,
}

/// Copies the log from the end of what the place has. If no server has that any more, begins anew behind
/// the newest backup, and returns the reason. `taken`: the name of a backup that the servers have just handed out.
pub fn follow(
    place: &Place,
    sources: Sources<'_>,
    taken: Option<&str>,
) -> Result<Option<Gap>, Failure> {
    let backups = prune::backups(place)?;
    let histories = Histories::read(place, backups.iter().map(|backup| backup.zxid))?;
    let history = histories.latest();
    let chain = history.and_then(History::chain);
    let mut missing = None;
    if let Some(chain) = chain {
        // A chain without transactions may have a time before its backup's last one.
        let is_empty = chain.begin() == chain.end();
        let start = Start {
            after: chain.end(),
            decided_by: chain.until(),
            dated_by: backups.iter().find(|it| is_empty && it.zxid == chain.end()),
            until: chain.until(),
            chain: Some(chain),
        };
        match copy(place, sources, start)? {
            None => return Ok(None),
            why => missing = why,
        }
    }
    if histories.lacks_beginning() {
        let text = "the backup that begins the latest history is not there. The log begins anew with the next backup";
        return Ok(Some(Gap {
            why: Failure::new(Exit::Refused, text),
            is_final: true,
        }));
    }
    let is_own = |backup: &&Backup| history.is_some_and(|it| it.has_backup(backup.zxid));
    let is_behind = |backup: &&Backup| chain.is_none_or(|chain| !chain.contains(backup.zxid));
    // The times of files may be wrong.
    let is_taken = |backup: &Backup| taken == Some(&backup.name);
    let newest = backups
        .iter()
        .filter(is_own)
        .max_by_key(|it| (is_taken(it), *it));
    let Some(newest) = newest.filter(is_behind) else {
        return Ok(missing);
    };
    let start = Start {
        after: newest.zxid,
        decided_by: match is_taken(newest) {
            true => Timestamp::MAX,
            false => newest.written,
        },
        dated_by: Some(newest),
        until: histories.next_time(),
        chain: None,
    };
    Ok(copy(place, sources, start)?.or(missing))
}

/// Asks the servers to keep their old logs for a copy that follows after `again`.
pub fn hold(servers: &[AdminServer], again: Duration) {
    // A server notes the time, and then refuses this zxid without reading its log.
    let command = format!(
        "transactions?after={}&again={}",
        Zxid(i64::MAX),
        again.as_secs()
    );
    for server in servers.iter().filter(|server| server.answers()) {
        // Ignores errors: the next copy tells if a part of the log is missing.
        let _ = server.facts(&command);
    }
}

/// Whether a server has decided `zxid` later than `time`. A server that does not tell it shows nothing.
pub fn is_decided_after(server: &AdminServer, zxid: Zxid, time: Timestamp) -> bool {
    let command = format!("transactions?after={zxid}");
    let head = server.get(&command, &mut Output::new(io::sink()));
    head.is_ok_and(|head| time_in(&head, "after_time").is_some_and(|decided| decided > time))
}

/// Whether a server has decided the last write in a backup later than the backup says.
fn contradicts(place: &Place, server: &AdminServer, backup: &Backup) -> bool {
    let last = trail::last_write(place, &backup.name);
    last.is_some_and(|(zxid, time)| is_decided_after(server, zxid, time))
}

/// Parses a header with a time in ms since 1970.
fn time_in(head: &Head, name: &str) -> Option<Timestamp> {
    Timestamp::from_millisecond(head.get(name)?.parse().ok()?).ok()
}

/// Copies the log from the first server that has it. Returns why no server did.
fn copy(place: &Place, sources: Sources<'_>, start: Start<'_>) -> Result<Option<Gap>, Failure> {
    let (mut first, mut apart) = (None, None);
    for server in silent_last(sources.servers) {
        match copy_from(place, server, start, sources.again) {
            Ok(()) => return Ok(None),
            Err(Why::Place(failure)) => return Err(failure),
            Err(Why::Missing(failure)) => drop(first.get_or_insert(failure)),
            Err(Why::Apart(failure)) => drop(apart.get_or_insert(failure)),
        }
    }
    let is_final = apart.is_some();
    Ok(apart.or(first).map(|why| Gap { why, is_final }))
}

fn copy_from(
    place: &Place,
    server: &AdminServer,
    start: Start<'_>,
    again: Option<Duration>,
) -> Result<(), Why> {
    let Start {
        mut after,
        mut decided_by,
        mut dated_by,
        mut until,
        chain,
    } = start;
    let folder = place.desk().join(FOLDER);
    let created = fs::create_dir_all(&folder);
    created.map_err(|error| Why::Place(Failure::file(&folder, "create", &error)))?;
    let refused = |text: String| {
        let text = format!("{} {text}", server.address);
        Why::Missing(Failure::new(Exit::Refused, text))
    };
    let again = again.map_or(String::new(), |it| format!("&again={}", it.as_secs()));
    loop {
        let command = format!("transactions?after={after}{again}");
        let received = Received::new(server, &command, place, &folder);
        let mut received = received.map_err(|failure| match failure.exit {
            Exit::Usage | Exit::Interrupted => Why::Place(failure),
            _ => Why::Missing(failure),
        })?;
        if received.head.status != 200 {
            let refusal = admin::refusal(server, received.head.status, &received.facts());
            return Err(Why::Missing(refusal));
        }
        let last = received.head.get("last_zxid").map(filter::zxid);
        let Some(Ok(last)) = last else {
            return Err(refused(
                "does not hand out its log; newer Grevy servers do".to_owned(),
            ));
        };
        let time = |name| time_in(&received.head, name);
        if time("after_time").is_some_and(|decided| decided > decided_by)
            && dated_by.is_none_or(|backup| contradicts(place, server, backup))
        {
            let text = format!(
                "{} has another history: its transaction {after} is younger than the one that was backed up. \
                 The log begins anew with the next backup",
                server.address
            );
            return Err(Why::Apart(Failure::new(Exit::Refused, text)));
        }
        let complete = time("complete_until");
        let file = received.written().map_err(Why::Place)?;
        let newest = check(&file, after, last).map_err(|why| refused(format!("sent {why}")))?;
        let Some(seen) = complete.or(newest) else {
            return Err(refused(format!(
                "has no transactions after {after} in its files yet"
            )));
        };
        let piece = Piece {
            after,
            last,
            // Another server's clock may be behind.
            until: until.max(seen),
        };
        if last > after || piece.until > until || chain.is_none() {
            let kept = received.keep_as(&folder.join(piece.name()));
            let published = kept.and_then(|()| place.publish(&piece.path()));
            published.map_err(Why::Place)?;
            let before = chain.filter(|chain| chain.end() == after);
            if let Some(idle) = before.and_then(Chain::replaceable) {
                // Ignores errors: some credentials may not delete, and the piece harms nobody.
                let _ = place.delete(&idle.path());
            }
        }
        if complete.is_some() {
            return Ok(());
        }
        (after, decided_by, until) = (last, piece.until, piece.until);
        dated_by = None;
    }
}

/// Reads a piece back. Returns when its last transaction was decided.
fn check(file: &Path, after: Zxid, last: Zxid) -> Result<Option<Timestamp>, String> {
    let failed = |error: grevy_storage::DiskError| error.to_string();
    let mut reader = LogReader::open(&RealDisk, file).map_err(failed)?;
    let (mut end, mut time) = (after, None);
    loop {
        match reader.read().map_err(failed)? {
            Step::Record(record) if follows(end, record.zxid) => {
                end = record.zxid;
                time = record.time();
            }
            Step::End(ending) if ending.flaw.is_none() && end == last => {
                return Ok(time.and_then(|ms| Timestamp::from_millisecond(ms).ok()));
            }
            _ => return Err("a damaged part of its log".to_owned()),
        }
    }
}
