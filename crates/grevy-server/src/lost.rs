//! Lets the operator go on without servers that are lost for good.
//!
//! The command `grevy continue` and the server exchange two small files in `dataDir`. So the command
//! needs neither a leader nor a port, and whoever may use it could delete the data as well.

use crate::ensemble::names;
use crate::parts::Parts;
use grevy_node::{HistoryReport, Known, Peer, StillNeeded};
use grevy_proto::ServerId;
use std::collections::BTreeSet;
use std::fs;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{debug, warn};

/// The operator's file.
const REQUEST: &str = "grevy.continue";
/// The server's file.
const ANSWER: &str = "grevy.continued";
/// Interval at which the server looks for the operator's file, and the operator for the answer. One look
/// takes less than 0.2 ms of a processor, and no access to the disk.
const INTERVAL: Duration = Duration::from_millis(500);

/// A question or an order of the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Distinguishes this request from others.
    pub number: u64,
    /// The servers that are lost for good.
    pub servers: BTreeSet<ServerId>,
    /// Whether to go on. Otherwise, the server only tells what that would mean.
    pub is_confirmed: bool,
}

/// A server's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The number of the request.
    pub number: u64,
    /// Whether the server can go on, or does.
    pub is_possible: bool,
    /// The text for the operator.
    pub text: String,
}

impl Request {
    fn to_text(&self) -> String {
        let servers: Vec<String> = self.servers.iter().map(|id| id.0.to_string()).collect();
        let verb = if self.is_confirmed { "go on" } else { "tell" };
        format!("{}\n{verb}\n{}\n", self.number, servers.join(","))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let number = lines.next()?.parse().ok()?;
        let is_confirmed = match lines.next()? {
            "go on" => true,
            "tell" => false,
            _ => return None,
        };
        let servers = lines.next()?.split(',');
        let servers = servers.map(|id| id.parse().map(ServerId).ok());
        Some(Self {
            number,
            servers: servers.collect::<Option<_>>()?,
            is_confirmed,
        })
    }

    /// Hands the request to the server that uses `data_dir`, and waits for its answer. `None`: there
    /// is none in time.
    ///
    /// # Errors
    /// If the files cannot be written or read.
    pub fn send(&self, data_dir: &Path, patience: Duration) -> io::Result<Option<Answer>> {
        write(data_dir, REQUEST, &self.to_text())?;
        let end = Instant::now() + patience;
        let answer = loop {
            let answer = read(data_dir, ANSWER)?;
            let answer = answer.and_then(|text| Answer::parse(&text));
            let answer = answer.filter(|answer| answer.number == self.number);
            if answer.is_some() || Instant::now() >= end {
                break answer;
            }
            std::thread::sleep(INTERVAL / 5);
        };
        forget(data_dir)?;
        Ok(answer)
    }
}

impl Answer {
    fn to_text(&self) -> String {
        let word = if self.is_possible { "yes" } else { "no" };
        format!("{}\n{word}\n{}", self.number, self.text)
    }

    fn parse(text: &str) -> Option<Self> {
        let (number, rest) = text.split_once('\n')?;
        let (word, text) = rest.split_once('\n')?;
        Some(Self {
            number: number.parse().ok()?,
            is_possible: word == "yes",
            text: text.to_owned(),
        })
    }
}

/// Removes both files, so that no request takes effect later than it was meant to.
///
/// # Errors
/// If that fails.
pub fn forget(data_dir: &Path) -> io::Result<()> {
    for name in [REQUEST, ANSWER] {
        match fs::remove_file(data_dir.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn read(dir: &Path, name: &str) -> io::Result<Option<String>> {
    match fs::read_to_string(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Writes a file that nobody sees before it is whole.
fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let unfinished = dir.join(format!("{name}.new"));
    fs::write(&unfinished, text)?;
    // The server and the operator may be different users.
    #[cfg(unix)]
    fs::set_permissions(&unfinished, fs::Permissions::from_mode(0o644))?;
    fs::rename(unfinished, dir.join(name))
}

/// Answers requests for as long as the server runs.
pub async fn run(parts: Arc<Parts>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let parts = parts.clone();
        // A disk may hang, so a separate thread waits for it.
        let answered = tokio::task::spawn_blocking(move || answer(&parts)).await;
        if let Ok(Err(error)) = answered {
            debug!("cannot read or answer a request of grevy continue: {error}");
        }
    }
}

fn answer(parts: &Parts) -> io::Result<()> {
    let dir = &parts.config.storage.data_dir;
    let Some(text) = read(dir, REQUEST)? else {
        return Ok(());
    };
    // If the request cannot be removed, it must not be carried out again and again.
    fs::remove_file(dir.join(REQUEST))?;
    let Some(request) = Request::parse(&text) else {
        return Ok(());
    };
    let answer = match decide(parts, &request) {
        Ok(text) => (true, text),
        Err(needed) => (false, refusal(needed)),
    };
    let (is_possible, text) = answer;
    let answer = Answer {
        number: request.number,
        is_possible,
        text,
    };
    write(dir, ANSWER, &answer.to_text())
}

/// Goes on without the servers, if the operator has confirmed that. Returns what each server has.
fn decide(parts: &Parts, request: &Request) -> Result<String, StillNeeded> {
    let servers = &request.servers;
    let now = parts.clock.now();
    parts.driver.with_node(|node, _| {
        node.peer().can_go_on_without(servers)?;
        let view = view(node.peer(), servers);
        if request.is_confirmed {
            let lost = names(servers);
            warn!(
                "going on without {lost}, as the operator says (grevy continue); writes that only \
                 {lost} had are given up"
            );
            node.go_on_without(now, servers)?;
        }
        Ok(view)
    })
}

/// Tells what each server has, and what may be lost.
fn view(peer: &Peer, lost: &BTreeSet<ServerId>) -> String {
    let mut text = String::new();
    for HistoryReport { server, known } in peer.history_reports() {
        let has = match known {
            _ if lost.contains(&server) => "lost for good, as you say".to_owned(),
            Known::Nothing => "no data".to_owned(),
            Known::All(None) => "data".to_owned(),
            Known::All(Some(end)) => format!("data up to zxid {end}"),
            Known::Part(end) => format!("data up to zxid {end}, of which something may be missing"),
            Known::Unknown => "unknown, because it is not connected or does not tell".to_owned(),
        };
        let me = if server == peer.id() { " (asked)" } else { "" };
        text += &format!("server {}{me}: {has}\n", server.0);
    }
    let names = names(lost);
    text += &format!(
        "Going on gives up the writes that only {names} still had. Nobody can tell whether there are \
         any.\n"
    );
    text
}

fn refusal(needed: StillNeeded) -> String {
    match needed {
        StillNeeded::WaitsForNobody => {
            "this server does not wait for a lost one: it has a leader, or still votes. Use the \
             server that says in its log that it has no data or may lack some\n"
                .to_owned()
        }
        StillNeeded::HearsOfNoData => {
            "this server may have lost data, but no connected server tells of any: start one that has \
             data. ZooKeeper servers tell nothing. If all others are such servers, create an empty file \
             named initialize in this dataDir, and restart this server\n"
                .to_owned()
        }
        StillNeeded::IsHere(ServerId(id)) => {
            format!("server {id} is connected to this server, so it is not lost. To give up its data, stop that server first\n")
        }
        StillNeeded::AlsoWaitsFor(ServerId(id)) => format!(
            "this server also waits for server {id}: start that one, or name it, too, if it is lost \
             for good\n"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_they_are_written() {
        for is_confirmed in [true, false] {
            let request = Request {
                number: 7,
                servers: [ServerId(3), ServerId(4)].into(),
                is_confirmed,
            };
            assert_eq!(Request::parse(&request.to_text()), Some(request));
        }
        for text in ["", "7\ngo on\n", "7\ngo on\nx\n", "7\nperhaps\n3\n"] {
            assert_eq!(Request::parse(text), None, "{text:?}");
        }
        let answer = Answer {
            number: 7,
            is_possible: true,
            text: "two\nlines\n".to_owned(),
        };
        assert_eq!(Answer::parse(&answer.to_text()), Some(answer));
    }
}
