//! `grevy top`.

use super::load::{self, Page, Source, View};
use super::members;
use super::screen::Screen;
use super::server::{Server, lag};
use super::table;
use super::words::Words;
use crate::backup::admin::Admin;
use crate::events::{Event, Events};
use crate::exit::{Exit, Failure};
use crate::output;
use clap::Args;
use std::io::{self, IsTerminal, Write};
use std::thread;
use std::time::{Duration, Instant};

/// The byte of Ctrl-C, which arrives as a key during the live display.
const CTRL_C: u8 = 3;

/// Options of `grevy top`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy top --server zk1:2181
  grevy top --interval 5000
  grevy top --count 3 --output json
  grevy top --paths --server zk1:2181

Press q to quit, or Ctrl-C to quit with exit code 130. With --count, or if the output is not a
terminal, the tables are printed one after another. The columns are those of `grevy status`, plus
requests per second.

--paths, --clients and --slow show the statistics of all servers together. A server tells them on its
client port if 4lw.commands.whitelist allows the words load and slow, and otherwise on its admin port
(--admin-port). With --admin, only the admin servers are asked. /a/* means all znodes below /a that have no
row of their own. MS/S is the time that the server worked on reads, and that writes took, in each
second.")]
pub struct Arguments {
    /// Time between two updates.
    #[arg(long, value_name = "MS", default_value_t = 1000)]
    #[arg(value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    interval: u64,
    /// Print this many tables, then end.
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// Show the heaviest paths and operations of the last minute.
    #[arg(long, group = "view")]
    paths: bool,
    /// Show the clients that make the most requests, by address and by session.
    #[arg(long, group = "view")]
    clients: bool,
    /// Show the slowest requests of the last ten minutes, and where their time went.
    #[arg(long, group = "view")]
    slow: bool,
    /// Ask only the servers in --server.
    #[arg(long)]
    listed: bool,
    #[command(flatten)]
    admin: Admin,
}

impl Arguments {
    /// The statistics to show instead of the servers.
    fn view(&self) -> Option<View> {
        match (self.paths, self.clients, self.slow) {
            (true, ..) => Some(View::Paths),
            (_, true, _) => Some(View::Clients),
            (.., true) => Some(View::Slow),
            _ => None,
        }
    }
}

/// Shows the servers, or statistics about them, repeatedly.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let target = &arguments.admin.target;
    let view = arguments.view();
    let admins = arguments.admin.listed()?.filter(|_| view.is_some());
    let members = match &admins {
        Some(admins) => admins.clone(),
        None => members::find_to_show(target, arguments.listed)?,
    };
    let interval = Duration::from_millis(arguments.interval);
    let session = &target.session;
    let patience = match arguments.count {
        Some(1) => session.patience(),
        // A silent server must not delay the next table.
        _ => session.patience().min(interval),
    };
    let words = Words::new(session, patience)?;
    let source = Source {
        words: admins.is_none().then_some(&words),
        admin_port: arguments.admin.port,
        tls: session.tls()?,
        patience,
    };
    let look = || Server::ask_all(&members, &words);
    let mut watcher = Watcher {
        before: None,
        look: &look,
    };
    let mut next = || match view {
        Some(view) => load::ask(&members, &source, view),
        None => watcher.page(),
    };
    let live = arguments.count.is_none()
        && !target.is_json()
        && io::stdout().is_terminal()
        && io::stdin().is_terminal();
    if live {
        return show_live(&mut next, members.len(), interval);
    }
    let mut left = arguments.count.unwrap_or(u64::MAX);
    let mut has_answers = false;
    while left > 0 {
        let page = next();
        has_answers |= page.answers > 0;
        if target.is_json() {
            for object in &page.objects {
                output::line(out, object)?;
            }
        } else {
            for line in &page.lines {
                writeln!(out, "{line}")?;
            }
            writeln!(out)?;
        }
        out.flush()?;
        left -= 1;
        if let Some(failure) = page.failure() {
            if left == 0 && !has_answers {
                return Err(failure);
            }
            if target.is_json() {
                eprintln!("grevy: {failure}");
            }
        } else if target.is_json() {
            for (server, why) in &page.missing {
                eprintln!("grevy: the statistics lack {server} ({why})");
            }
        }
        if left > 0 {
            thread::sleep(interval);
        }
    }
    Ok(Exit::Done)
}

fn show_live(
    next: &mut dyn FnMut() -> Page,
    servers: usize,
    interval: Duration,
) -> Result<Exit, Failure> {
    // Handles signals too, so that the terminal is restored in every case.
    let events = Events::new()?;
    let screen = Screen::open(events.sender())?;
    loop {
        let page = next();
        let mut lines = vec![
            format!(
                "grevy top   {} of {servers} servers serve clients   q quits",
                page.answers
            ),
            String::new(),
        ];
        lines.extend(page.lines);
        screen.show(&lines)?;
        if let Some(exit) = end(&events, interval) {
            return Ok(exit);
        }
    }
}

/// Waits for the next update. Returns an exit code if the user or a signal ends the display.
fn end(events: &Events, interval: Duration) -> Option<Exit> {
    let end = Instant::now() + interval;
    loop {
        match events.next(Some(end)) {
            Some(Event::Key(b'q' | b'Q')) => return Some(Exit::Done),
            Some(Event::Key(CTRL_C) | Event::Signal(_)) => return Some(Exit::Interrupted),
            Some(_) => {}
            None => return None,
        }
    }
}

/// Asks the servers, and compares the answers with the previous ones.
struct Watcher<'a> {
    before: Option<(Instant, Vec<Server>)>,
    look: &'a dyn Fn() -> Vec<Server>,
}

impl Watcher<'_> {
    /// Returns the next update as a table and as objects.
    fn page(&mut self) -> Page {
        let (servers, rates) = self.next();
        let objects = servers.iter().zip(&rates).map(|(server, rate)| {
            let mut object = server.json(lag(server, &servers));
            object["requestsPerSecond"] = (*rate).into();
            object
        });
        let answers = servers.iter().filter(|server| server.report.is_ok());
        Page {
            objects: objects.collect(),
            answers: answers.count(),
            lines: table::lines(&servers, Some(&rates)),
            // The lines and objects have the reasons.
            missing: Vec::new(),
        }
    }

    /// Returns the servers and their requests per second.
    fn next(&mut self) -> (Vec<Server>, Vec<Option<f64>>) {
        let servers = (self.look)();
        let now = Instant::now();
        let rates = match &self.before {
            None => vec![None; servers.len()],
            Some((then, before)) => {
                let seconds = (now - *then).as_secs_f64();
                let pairs = servers.iter().zip(before);
                pairs.map(|(new, old)| rate(old, new, seconds)).collect()
            }
        };
        self.before = Some((now, servers.clone()));
        (servers, rates)
    }
}

/// Requests per second. `None` if a report is missing, or if the server was restarted in between.
fn rate(old: &Server, new: &Server, seconds: f64) -> Option<f64> {
    let received = |server: &Server| server.report.as_ref().ok()?.received;
    let more = received(new)?.checked_sub(received(old)?)?;
    Some(more as f64 / seconds)
}
