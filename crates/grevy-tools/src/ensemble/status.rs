//! `grevy status`.

use super::members;
use super::server::{Report, Server, lag};
use super::table;
use super::words::Words;
use crate::exit::{Exit, Failure};
use crate::output;
use crate::znodes::connection::Target;
use clap::Args;
use std::io::Write;

/// Options of `grevy status`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy status --server zk1:2181
  grevy status --server zk1:2181,zk2:2181 --listed --output json

Shows the servers that /zookeeper/config lists. If it is empty or cannot be read, shows the servers
in --server. The values come from the four-letter words srvr and mntr; sessions and watches are
shown only for servers that allow mntr (4lw.commands.whitelist). LAG is the number of transactions
that a server is behind the one furthest ahead. A server that runs but does not serve clients, for
example because it has no leader, shows the reason.

The exit code is 1 if some servers do not serve clients, and 6 if none does. Without --listed, a
read-only server also gives 1.")]
pub struct Arguments {
    /// Ask only the servers in --server.
    #[arg(long)]
    listed: bool,
    #[command(flatten)]
    target: Target,
}

/// Asks all servers and prints a table.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let found = members::search_to_show(&arguments.target, arguments.listed)?;
    let session = &arguments.target.session;
    let words = Words::new(session, session.patience())?;
    let servers = Server::ask_all(&found.servers, &words);
    if arguments.target.is_json() {
        for server in &servers {
            output::line(out, &server.json(lag(server, &servers)))?;
        }
    } else {
        for line in table::lines(&servers, None) {
            writeln!(out, "{line}")?;
        }
    }
    let reports = servers
        .iter()
        .filter_map(|server| server.report.as_ref().ok());
    let is_read_only = |report: &Report| report.mode == "read-only";
    // Without a quorum, the other members cannot be found. With --listed, the question is only about these servers.
    let lacks_quorum = !arguments.listed && reports.clone().any(is_read_only);
    if found.lacks_session && reports.clone().any(|report| !is_read_only(report)) {
        eprintln!(
            "grevy: warning: no session could be opened, so only the servers in --server are shown; the leader \
             may be frozen, or the servers full (maxCnxns, maxClientCnxns)"
        );
    }
    match reports.count() {
        0 => Err(Failure::new(
            Exit::NoServer,
            "no server serves clients; check --server, and whether the servers run and have a \
             quorum; if their ports expect TLS, add --tls",
        )),
        serving if serving < servers.len() || lacks_quorum => Ok(Exit::Finding),
        _ => Ok(Exit::Done),
    }
}
