//! `grevy watch`.

mod backlog;
mod goal;

use super::child::{Child, FAILED, Ran};
use crate::events::{Event, Events};
use crate::exit::{At, Failure};
use crate::znodes::connection::{SERVER, Target, no_server, znode_path};
use crate::{interrupt, output};
use backlog::Backlog;
use clap::Args;
use goal::Goal;
use grevy_client::blocking::Client;
use grevy_client::{AddWatchMode, Error, EventType, Notice, SessionEvent, Zxid};
use serde_json::json;
use std::collections::VecDeque;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Options of `grevy watch`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy watch /app/config -- systemctl reload app
  grevy watch -r /services -- sh -c 'echo $GREVY_EVENT $GREVY_PATH'
  grevy watch -r /services --output json
  grevy watch /app/ready --once                       wait until it exists
  grevy watch /app/maintenance --until deleted
  grevy watch /app/config --until changed --since 0x100000007

The command runs once for each change, one at a time. It gets these environment variables:
GREVY_EVENT (created, changed, deleted, children or reconnected), GREVY_PATH, and GREVY_ZXID, the
transaction, or -1 if the server does not report it. Without a command, the changes are printed. The
event `reconnected` means that the connection was lost for a while: read the znodes again, because
servers do not report changes from that time. That event also stands for further changes while 256 MiB
of them wait. If the session is lost, a new one is opened. If the command fails, a message is printed,
and the next change runs it again. Ctrl-C ends the watch.

Exit codes: with --once or --until, the command's own, or 0 without a command; 128 + N if signal N
ended the watch.")]
pub struct Arguments {
    /// The znode; it may be missing.
    #[arg(value_parser = znode_path)]
    path: String,
    /// Watch everything below it too.
    #[arg(long, short)]
    recursive: bool,
    #[command(flatten)]
    goal: Goal,
    #[command(flatten)]
    target: Target,
    /// The command to run, with its arguments.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Shortest time between two messages that no server can be reached.
const PAUSE: Duration = Duration::from_secs(1);

/// Event name: the connection was lost for a while, and changes may have been missed.
const RECONNECTED: &str = "reconnected";

/// A change to report.
#[derive(Debug, PartialEq, Eq)]
struct Change {
    kind: &'static str,
    path: String,
    zxid: i64,
}

/// Changes that are not reported yet.
struct Changes<'a> {
    /// The znode that is watched.
    path: &'a str,
    queue: VecDeque<Notice>,
    backlog: Backlog,
    /// True if the watch has ended, so that another session is needed.
    has_ended: bool,
}

/// Watches until the goal is reached or a signal arrives.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Ran, Failure> {
    let events = match arguments.command.is_empty() {
        // Signals must also end a watch whose reader hangs.
        true => interrupt::listen_with_number().and_then(|()| Events::in_background())?,
        false => Events::new()?,
    };
    let mut first = true;
    let mut goal = arguments.goal;
    loop {
        if let Some(ran) = watch(arguments, &mut goal, &events, first, out)? {
            return Ok(ran);
        }
        first = false;
    }
}

/// Watches with one session. Returns `None` when the session is lost.
fn watch(
    arguments: &Arguments,
    goal: &mut Goal,
    events: &Events,
    first: bool,
    out: &mut dyn Write,
) -> Result<Option<Ran>, Failure> {
    let Arguments { path, target, .. } = arguments;
    // Drops the remaining events of the previous session.
    if let Some(number) = signal_until(events, Instant::now()) {
        return Ok(Some(signalled(number)));
    }
    let had_server = Arc::new(AtomicBool::new(!first));
    let connection = target.start(tell_of_failures(Arc::clone(&had_server)))?;
    let client = &connection.client;
    if let Some(number) = connect(client, target, events, first)? {
        return Ok(Some(signalled(number)));
    }
    had_server.store(true, Ordering::Relaxed);
    let mode = match arguments.recursive {
        true => AddWatchMode::PersistentRecursive,
        false => AddWatchMode::Persistent,
    };
    let added = target
        .catch_up(client)
        .and_then(|()| client.add_watch(path, mode).wait());
    let mut watch = match added {
        // The servers may be restarting one after another.
        Err(Error::ConnectionLoss { .. } | Error::SessionExpired { .. }) if !first => {
            return Ok(None);
        }
        watch => watch.at(path)?,
    };
    let mut changes = Changes::new(path);
    let (sender, backlog) = (events.sender(), changes.backlog.clone());
    client.spawn(async move {
        // Sending fails only when this process is about to end.
        while let Ok(notice) = watch.next().await {
            if let Some(notice) = backlog.admit(notice) {
                let _ = sender.send(Event::Watched(notice));
            }
        }
        let _ = sender.send(Event::Unwatched);
    });
    let mut beginning = match first {
        true => goal.begin(client, path, arguments.recursive)?,
        false => Some(changes.reconnected()),
    };
    loop {
        if let Some(mut change) = beginning.take().or_else(|| changes.next()) {
            if change.kind == RECONNECTED && goal.ends() && !arguments.recursive {
                // Reads the znode after the watch is set again, so that no later change can be
                // missed. If this fails, another `reconnected` follows.
                let Ok(Some(reached)) = goal.look(client, path) else {
                    continue;
                };
                change = reached;
            }
            if !goal.takes(&change) {
                continue;
            }
            let ran = tell(arguments, &change, events, &mut changes, out)?;
            if ran.is_some() {
                return Ok(ran);
            }
            continue;
        }
        if changes.has_ended {
            return Ok(None);
        }
        match events.next(None) {
            Some(Event::Signal(number)) => return Ok(Some(signalled(number))),
            Some(Event::Watched(notice)) => changes.queue.push_back(notice),
            Some(Event::Unwatched) => changes.has_ended = true,
            Some(Event::Connected | Event::Ended | Event::Key(_)) | None => {}
        }
    }
}

/// Returns a listener that prints why no server can be reached, if there was one before.
fn tell_of_failures(had_server: Arc<AtomicBool>) -> impl Fn(&SessionEvent) + Send + Sync + 'static {
    let last = Mutex::new(None::<Instant>);
    move |event| {
        let SessionEvent::Unreachable(why) = event else {
            return;
        };
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if had_server.load(Ordering::Relaxed) && last.is_none_or(|last| last.elapsed() >= PAUSE) {
            *last = Some(Instant::now());
            output::say_apart(no_server(why, SERVER).to_string());
        }
    }
}

/// Waits for a server, or for a signal, whose number is returned. The first session fails if no server
/// answers in time. Later ones keep trying, because the servers may be restarting.
fn connect(
    client: &Client,
    target: &Target,
    events: &Events,
    first: bool,
) -> Result<Option<i32>, Failure> {
    let (own, sender) = (grevy_client::Client::clone(client), events.sender());
    client.spawn(async move {
        // The watch fails if the session is over.
        drop(own.connected().await);
        let _ = sender.send(Event::Connected);
    });
    let limit = target.session.patience();
    let mut end = Instant::now() + limit;
    loop {
        match events.next(Some(end)) {
            Some(Event::Signal(number)) => return Ok(Some(number)),
            Some(Event::Connected) => return Ok(None),
            Some(_) => {}
            None => {
                let connected = client.wait(client.connected_within(Duration::ZERO));
                if let Err(Error::ConnectionLoss { reason, .. }) = connected
                    && first
                {
                    return Err(no_server(&reason, SERVER));
                }
                end = Instant::now() + limit;
            }
        }
    }
}

/// Waits for a signal. Returns `None` at `end`. Ignores all other events, such as those of failed
/// attempts to open a session.
fn signal_until(events: &Events, end: Instant) -> Option<i32> {
    while let Some(event) = events.next(Some(end)) {
        if let Event::Signal(number) = event {
            return Some(number);
        }
    }
    None
}

/// Prints a change, or runs the command for it. Collects the changes that happen meanwhile. Returns
/// a result if the watch is to end.
fn tell(
    arguments: &Arguments,
    change: &Change,
    events: &Events,
    changes: &mut Changes<'_>,
    out: &mut dyn Write,
) -> Result<Option<Ran>, Failure> {
    let Change { kind, path, zxid } = change;
    let once = |exit_code| {
        let message = None;
        arguments.goal.ends().then_some(Ran { exit_code, message })
    };
    if arguments.command.is_empty() {
        match arguments.target.is_json() {
            true => {
                let zxid = (*zxid >= 0).then(|| Zxid(*zxid).to_string());
                output::line(out, &json!({"event": kind, "path": path, "zxid": zxid}))?;
            }
            false => writeln!(out, "{kind} {path}")?,
        }
        out.flush()?;
        return Ok(once(0));
    }
    let variables = [
        ("GREVY_EVENT", (*kind).to_owned()),
        ("GREVY_PATH", path.clone()),
        ("GREVY_ZXID", zxid.to_string()),
    ];
    let child = match Child::run(&arguments.command, &variables, events.sender()) {
        Ok(child) => child,
        Err(not_run) if arguments.goal.ends() => return Ok(Some(not_run.into())),
        Err(not_run) => {
            output::say(not_run.message);
            return Ok(None);
        }
    };
    let mut signal = None;
    loop {
        match events.next(None) {
            Some(Event::Ended) => {
                let ran = child.ended();
                if let Some(number) = signal {
                    return Ok(Some(signalled(number)));
                }
                if ran.exit_code != 0 && !arguments.goal.ends() {
                    let (command, code) = (&arguments.command[0], ran.exit_code);
                    output::say(format!("{command} ended with {code} for {kind} {path}"));
                }
                return Ok(arguments.goal.ends().then_some(ran));
            }
            Some(Event::Signal(number)) => {
                signal = Some(number);
                child.pass_on(number);
            }
            Some(Event::Watched(notice)) => changes.queue.push_back(notice),
            Some(Event::Unwatched) => changes.has_ended = true,
            Some(Event::Connected | Event::Key(_)) | None => {}
        }
    }
}

impl<'a> Changes<'a> {
    /// Starts without changes.
    fn new(path: &'a str) -> Self {
        Self {
            path,
            queue: VecDeque::new(),
            backlog: Backlog::default(),
            has_ended: false,
        }
    }

    /// Returns the event that tells of changes that may have been missed.
    fn reconnected(&self) -> Change {
        Change {
            kind: RECONNECTED,
            path: self.path.to_owned(),
            zxid: -1,
        }
    }

    /// Takes the oldest change. After a lost connection, servers do not report the changes in
    /// between (`DataTree.setWatches`).
    fn next(&mut self) -> Option<Change> {
        let notice = self.queue.pop_front()?;
        self.backlog.release(&notice);
        let Notice::Event(event) = notice else {
            return Some(self.reconnected());
        };
        let kind = match event.kind {
            EventType::NodeCreated => "created",
            EventType::NodeDeleted => "deleted",
            EventType::NodeDataChanged => "changed",
            EventType::NodeChildrenChanged => "children",
        };
        Some(Change {
            kind,
            path: event.path,
            zxid: event.zxid.map_or(-1, |zxid| zxid.0),
        })
    }
}

fn signalled(number: i32) -> Ran {
    Ran {
        exit_code: u8::try_from(128 + number).unwrap_or(FAILED),
        message: None,
    }
}
