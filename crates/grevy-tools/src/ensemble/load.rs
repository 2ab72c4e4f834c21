//! The heaviest paths and clients, and the slowest requests, of all servers together.

use super::members::ServerAddress;
use super::server::NoReport;
use super::words::{self, Words};
use crate::backup::admin_server::AdminServer;
use crate::exit::{Exit, Failure};
use crate::output;
use grevy_client::Tls;
use grevy_load::{Row, SUMS, number};
use grevy_proto::HostPort;
use serde_json::Value;
use std::collections::HashSet;
use std::time::Duration;

/// Rows that are shown of each kind.
const ROWS: usize = 20;

/// A kind of statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// The heaviest paths and operations.
    Paths,
    /// The heaviest addresses and sessions.
    Clients,
    /// The slowest requests.
    Slow,
}

/// Statistics of all servers.
#[derive(Debug, Default, PartialEq)]
pub struct Page {
    /// Tables for people.
    pub lines: Vec<String>,
    /// The rows for programs.
    pub objects: Vec<Value>,
    /// The number of servers that answered.
    pub answers: usize,
    /// The servers without statistics, and the reasons.
    pub missing: Vec<(HostPort, NoReport)>,
}

impl Page {
    /// Returns the failure of a page without any statistics.
    pub fn failure(&self) -> Option<Failure> {
        if self.answers > 0 || self.missing.is_empty() {
            return None;
        }
        let is_up =
            |(_, why): &(_, NoReport)| matches!(why, NoReport::Refused(_) | NoReport::Unclear(_));
        let exit = match self.missing.iter().any(is_up) {
            true => Exit::Refused,
            false => Exit::NoServer,
        };
        let reasons = self.missing.iter();
        let reasons: Vec<_> = reasons.map(|(at, why)| format!("{at} ({why})")).collect();
        let text = format!("no server shows its statistics: {}", reasons.join(", "));
        Some(Failure::new(exit, text))
    }
}

/// The way to get statistics.
pub struct Source<'a> {
    /// The four-letter words. Without them, the members are the admin servers.
    pub words: Option<&'a Words>,
    /// The port of the admin servers, which answer if a word is refused.
    pub admin_port: u16,
    /// Settings for TLS, if the command uses it.
    pub tls: Option<Tls>,
    /// Time limit for an admin server.
    pub patience: Duration,
}

impl Source<'_> {
    /// Returns the answer of each member. The admin server of a host stands in for the first member there that refuses,
    /// unless another member there has answered and could be counted twice.
    fn ask_all(&self, members: &[ServerAddress], view: View) -> Vec<Result<Value, NoReport>> {
        let Some(words) = self.words else {
            return words::each(members, |member| self.ask_admin(&member.address, view));
        };
        let texts = words::each(members, |member| words.ask(&member.address, view.word()));
        let is_refused = |text: &Result<_, _>| matches!(text, Err(NoReport::Refused(_)));
        let refusing = members
            .iter()
            .zip(&texts)
            .filter(|(_, text)| is_refused(text));
        let answering = members.iter().zip(&texts).filter(|(_, text)| text.is_ok());
        let mut hosts: HashSet<_> = answering.map(|(member, _)| &member.address.host).collect();
        let first_ones = refusing.filter(|(member, _)| hosts.insert(&member.address.host));
        let first_ones: Vec<_> = first_ones.map(|(member, _)| member.clone()).collect();
        let of_admins = words::each(&first_ones, |member| {
            let admin = HostPort {
                port: self.admin_port,
                ..member.address.clone()
            };
            self.ask_admin(&admin, view)
        });
        let mut of_admins = first_ones.iter().zip(of_admins).peekable();
        let answer = |(member, text): (_, Result<String, _>)| match text {
            Err(NoReport::Refused(advice)) => match of_admins.next_if(|(first, _)| *first == member)
            {
                Some((_, answer)) => answer.map_err(|why| {
                    NoReport::Refused(format!(
                        "{advice}, or name its admin server with --admin-port or --admin ({why})"
                    ))
                }),
                None => Err(NoReport::Refused(format!(
                    "{advice}, or name all admin servers of its host with --admin"
                ))),
            },
            text => serde_json::from_str(&text?).map_err(|_| no_statistics()),
        };
        members.iter().zip(texts).map(answer).collect()
    }

    fn ask_admin(&self, address: &HostPort, view: View) -> Result<Value, NoReport> {
        // The port may take HTTP alone, even if the client port demands TLS. Nothing secret is sent.
        let ways = self.tls.iter().cloned().map(Some).chain([None]);
        let mut failure = None;
        for tls in ways {
            let server = AdminServer::new(address.clone(), tls, None, self.patience);
            match server.and_then(|server| server.facts(view.command())) {
                Ok((200, facts)) => return view.pick(facts).ok_or_else(no_statistics),
                Ok((status, _)) => {
                    let text = format!("{address} answers with HTTP status {status}");
                    return Err(NoReport::Unclear(text));
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let text = failure.map(|failure| failure.to_string());
        Err(NoReport::Down(text.unwrap_or_default()))
    }
}

fn no_statistics() -> NoReport {
    NoReport::Unclear("it has no such statistics; only Grevy servers do".to_owned())
}

impl View {
    /// The four-letter word for these statistics.
    fn word(self) -> &'static str {
        match self {
            Self::Slow => "slow",
            Self::Paths | Self::Clients => "load",
        }
    }

    /// The admin server's command for them.
    fn command(self) -> &'static str {
        match self {
            Self::Slow => "slow_requests",
            Self::Paths | Self::Clients => "load",
        }
    }

    /// Takes the part of the command's answer that the word answers with.
    fn pick(self, mut facts: Row) -> Option<Value> {
        match self {
            Self::Slow => facts.remove("slow_requests"),
            Self::Paths | Self::Clients => {
                let is_known = facts.contains_key("paths");
                is_known.then_some(Value::Object(facts))
            }
        }
    }
}

/// Asks all servers, and adds up their answers.
pub fn ask(members: &[ServerAddress], source: &Source<'_>, view: View) -> Page {
    let answers = source.ask_all(members, view);
    let mut read = Vec::new();
    let mut missing = Vec::new();
    for (member, answer) in members.iter().zip(answers) {
        match answer {
            Ok(answer) => read.push((member.address.to_string(), answer)),
            Err(why) => missing.push((member.address.clone(), why)),
        }
    }
    let mut page = page(&read, view);
    if !missing.is_empty() {
        page.lines.push(String::new());
        let lines = missing.iter().map(|(at, why)| format!("{at}  {why}"));
        page.lines.extend(lines);
    }
    page.missing = missing;
    page
}

fn page(answers: &[(String, Value)], view: View) -> Page {
    let sum = |list| grevy_load::sum(answers.iter().map(|(_, answer)| answer), list, ROWS);
    let tables = match view {
        View::Paths => vec![
            table("PATH", &sum("paths"), place),
            table("OPERATION", &sum("operations"), operation),
        ],
        View::Clients => vec![
            table("ADDRESS", &sum("addresses"), address),
            table("SESSION", &sum("sessions"), session),
        ],
        View::Slow => vec![slow(answers)],
    };
    let mut page = Page {
        answers: answers.len(),
        ..Page::default()
    };
    for (lines, objects) in tables {
        if !page.lines.is_empty() {
            page.lines.push(String::new());
        }
        page.lines.extend(lines);
        page.objects.extend(objects);
    }
    page
}

/// The text of a value. Control characters are escaped, because clients choose paths.
fn text(row: &Row, name: &str) -> String {
    let text = row.get(name).and_then(Value::as_str).unwrap_or("-");
    let escape = |c: char| match c.is_control() {
        true => c.escape_default().collect::<String>(),
        false => c.to_string(),
    };
    text.chars().map(escape).collect()
}

/// The path of a row; `/a/*` for everything below `/a`.
fn path(row: &Row) -> String {
    let path = text(row, "path");
    match row.get("below").and_then(Value::as_bool) {
        Some(true) => format!("{}/*", path.trim_end_matches('/')),
        _ => path,
    }
}

/// The name of a row, and where most of its requests belong.
fn place(row: &Row) -> [String; 2] {
    let (operation, address) = (text(row, "operation"), text(row, "address"));
    [path(row), format!("{operation} by {address}")]
}
fn operation(row: &Row) -> [String; 2] {
    let address = text(row, "address");
    let about = match row.contains_key("path") {
        true => format!("{} by {address}", path(row)),
        false => format!("by {address}"),
    };
    [text(row, "operation"), about]
}
fn address(row: &Row) -> [String; 2] {
    [text(row, "address"), action(row)]
}
fn session(row: &Row) -> [String; 2] {
    let name = format!("{} at {}", text(row, "session"), text(row, "address"));
    [name, action(row)]
}

/// The operation of most requests, and the path if they name one.
fn action(row: &Row) -> String {
    match row.contains_key("path") {
        true => format!("{} {}", text(row, "operation"), path(row)),
        false => text(row, "operation"),
    }
}

fn table(heading: &str, rows: &[Row], name: fn(&Row) -> [String; 2]) -> (Vec<String>, Vec<Value>) {
    let headings = [heading, "REQ/S", "KB/S", "MS/S", "MOSTLY"];
    let cells = rows.iter().map(|row| {
        let [name, mostly] = name(row);
        let [requests, bytes, ms] = SUMS.map(|name| number(row, name));
        let numbers = [requests, bytes / 1024.0, ms].map(|number| format!("{number:.1}"));
        let [requests, kilobytes, ms] = numbers;
        vec![name, requests, kilobytes, ms, mostly]
    });
    let lines = aligned(&headings, cells.collect(), &[0, 4]);
    (lines, rows.iter().cloned().map(Value::Object).collect())
}

/// The slowest requests of all servers, the slowest first.
fn slow(answers: &[(String, Value)]) -> (Vec<String>, Vec<Value>) {
    let answers = answers.iter();
    let answers = answers.map(|(server, answer)| (Value::from(server.as_str()), answer));
    let rows = grevy_load::slowest(answers, ROWS);
    let headings = [
        "TIME",
        "MS",
        "QUEUE",
        "DISK",
        "QUORUM",
        "REPLY",
        "OPERATION",
        "PATH",
        "CLIENT",
        "SERVER",
    ];
    let cells = rows.iter().map(|row| {
        let time = row.get("time_ms").and_then(Value::as_i64).unwrap_or(0);
        let times = ["ms", "queue_ms", "disk_ms", "quorum_ms", "reply_ms"];
        let times = times.map(|name| format!("{:.0}", number(row, name)));
        let texts = ["operation", "path", "client", "server"].map(|name| text(row, name));
        [vec![output::time(time)], times.into(), texts.into()].concat()
    });
    let lines = aligned(&headings, cells.collect(), &[0, 6, 7, 8, 9]);
    (lines, rows.into_iter().map(Value::Object).collect())
}

/// Aligns the columns in `left` to the left, and the others to the right.
fn aligned(headings: &[&str], cells: Vec<Vec<String>>, left: &[usize]) -> Vec<String> {
    let headings = headings.iter().map(|&heading| heading.to_owned()).collect();
    let rows: Vec<Vec<String>> = [vec![headings], cells].concat();
    let columns = rows[0].len();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..columns).filter_map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).enumerate();
        let cells = cells.map(|(column, (cell, &width))| match left.contains(&column) {
            true => format!("{cell:<width$}"),
            false => format!("{cell:>width$}"),
        });
        let cells: Vec<String> = cells.collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn answer(server: &str, requests: f64, address: &str) -> (String, Value) {
        let path = |path, below, requests: f64| {
            json!({
                "path": path, "below": below, "requests_per_second": requests,
                "bytes_per_second": 1024.0, "ms_per_second": 0.5, "operation": "getData",
                "address": address,
            })
        };
        let paths = [path("/a", false, 1.0), path("/jobs", true, requests)];
        (
            server.to_owned(),
            json!({ "paths": paths, "operations": [] }),
        )
    }

    #[test]
    fn rows_of_all_servers_add_up() {
        let answers = [
            answer("a:1", 10.0, "10.0.0.1"),
            answer("b:1", 90.0, "10.0.0.2"),
        ];
        let page = page(&answers, View::Paths);
        assert_eq!(
            page.lines,
            [
                "PATH     REQ/S  KB/S  MS/S  MOSTLY",
                "/jobs/*  100.0   2.0   1.0  getData by 10.0.0.2",
                "/a         2.0   2.0   1.0  getData by 10.0.0.1",
                "",
                "OPERATION  REQ/S  KB/S  MS/S  MOSTLY",
            ]
        );
        assert_eq!(page.objects[0]["requests_per_second"], json!(100.0));
    }

    #[test]
    fn slowest_requests_come_first_and_add_no_lines() {
        let row = |ms, path| {
            json!([{
                "time_ms": 0, "ms": ms, "queue_ms": 1.0, "disk_ms": ms, "quorum_ms": 0,
                "reply_ms": 0, "operation": "setData", "path": path, "client": "10.0.0.1:5",
            }])
        };
        let answers = [
            ("a:1".to_owned(), row(20.0, "/a\nb")),
            ("b:1".to_owned(), row(30.4, "/c")),
        ];
        let page = page(&answers, View::Slow);
        assert_eq!(page.lines.len(), 3);
        assert!(
            page.lines[1].contains("  30      1    30"),
            "{:#?}",
            page.lines
        );
        assert!(
            page.lines[2].ends_with("setData    /a\\nb  10.0.0.1:5  a:1"),
            "{:#?}",
            page.lines
        );
    }
}
