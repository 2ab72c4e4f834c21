//! The commands by name, and their dispatch. Source: `Commands`.

use super::facts::{self, Query};
use super::http::Peer;
use super::reply::{self, Facts};
use super::tls::Shown;
use super::{
    Admin, apart, auth, ensemble, guard, page, restore, shed, snapshot, trace, transactions,
};
use crate::clients::word::NOT_SERVING;
use crate::parts::Parts;
use axum::Extension;
use axum::extract::{Request, State};
use axum::http::header::{ALLOW, AUTHORIZATION, CONTENT_TYPE};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use grevy_proto::Id;
use std::fmt::Write as _;
use std::net::IpAddr;

/// A command of the admin server.
#[derive(Debug, Clone, Copy)]
pub struct Command {
    /// The name in the URL.
    pub name: &'static str,
    /// Other names, mostly those of the four-letter words.
    pub aliases: &'static [&'static str],
    /// The help text.
    pub about: &'static str,
    /// Whether the command resets or sets something, although it needs no permission.
    is_reset: bool,
    run: Run,
}

#[derive(Debug, Clone, Copy)]
enum Run {
    /// Returns facts, if the server serves.
    Serving(fn(&Parts, &Query) -> Facts),
    /// Returns facts, even if the server does not serve.
    Always(fn(&Parts, &Query) -> Facts),
    /// Like [`Run::Always`], for facts that may take long to add up.
    Sum(fn(&Parts, &Query) -> Facts),
    /// Returns facts about all watches or ephemeral znodes, if the server serves.
    Report(fn(&Parts, &Query) -> Facts),
    /// Returns facts about all connections, if the server serves.
    Connections(fn(&Parts, &Query) -> Facts),
    Snapshot,
    Restore,
    Shed,
    Trace,
    Transactions,
}

impl Command {
    const fn serving(name: &'static str, run: fn(&Parts, &Query) -> Facts) -> Self {
        Self::new(name, Run::Serving(run))
    }

    const fn report(name: &'static str, run: fn(&Parts, &Query) -> Facts) -> Self {
        Self::new(name, Run::Report(run))
    }

    const fn always(name: &'static str, run: fn(&Parts, &Query) -> Facts) -> Self {
        Self::new(name, Run::Always(run))
    }

    const fn new(name: &'static str, run: Run) -> Self {
        Self {
            name,
            aliases: &[],
            about: "",
            is_reset: false,
            run,
        }
    }

    const fn also(mut self, aliases: &'static [&'static str]) -> Self {
        self.aliases = aliases;
        self
    }

    const fn about(mut self, about: &'static str) -> Self {
        self.about = about;
        self
    }

    const fn resets(mut self) -> Self {
        self.is_reset = true;
        self
    }

    /// Whether the command changes something, so that other web sites must not send it.
    pub fn changes(&self) -> bool {
        self.is_reset || self.needs_permission()
    }

    fn find(name: &str) -> Option<&'static Self> {
        let is_meant = |c: &&Self| c.name == name || c.aliases.contains(&name);
        COMMANDS.iter().find(is_meant)
    }

    /// The HTTP method that the command needs. Those that [change](Self::changes) something also take
    /// POST, and demand it of browsers.
    pub fn method(&self) -> Method {
        match self.run {
            Run::Restore | Run::Shed => Method::POST,
            _ => Method::GET,
        }
    }

    /// Whether the command needs an `Authorization` header with every permission on the root.
    pub fn needs_permission(&self) -> bool {
        matches!(
            self.run,
            Run::Snapshot | Run::Transactions | Run::Restore | Run::Shed
        )
    }

    /// Whether the command is refused while the server does not serve.
    pub fn needs_service(&self) -> bool {
        !matches!(self.run, Run::Always(_) | Run::Sum(_))
    }
}

/// All commands, in alphabetical order.
pub const COMMANDS: &[Command] = &[
    Command::serving("configuration", facts::configuration)
        .also(&["conf", "config"])
        .about("The main settings."),
    Command::serving("connection_stat_reset", facts::connection_stat_reset)
        .resets()
        .also(&["crst"])
        .about("Resets the counters of all connections."),
    Command::new("connections", Run::Connections(facts::connections))
        .also(&["cons"])
        .about("All connections with their sessions and counters; with `?most=100`, the busiest."),
    Command::serving("dirs", facts::dirs).about("The size of snapshots and logs, in bytes."),
    Command::report("dump", facts::dump).about(
        "The sessions by expiry time (the server's clock in ms), and their ephemeral znodes.",
    ),
    Command::always("ensemble", ensemble::ensemble)
        .about("The ensemble as this server sees it, with or without a leader. Only in Grevy."),
    Command::always("environment", facts::environment)
        .also(&["env", "envi"])
        .about("Version, system, user and memory."),
    Command::always("get_trace_mask", facts::get_trace_mask)
        .also(&["gtmk"])
        .about("ZooKeeper's trace mask, which has no effect."),
    Command::serving("hash", facts::hash)
        .about("Digests of the tree, one for every 128 zxids; the newest 1024."),
    Command::serving("initial_configuration", facts::initial_configuration)
        .also(&["icfg"])
        .about("The configuration file with masked secrets."),
    Command::serving("is_read_only", facts::is_read_only)
        .also(&["isro"])
        .about("Whether the server has no leader and accepts only read-only clients."),
    Command::serving("last_snapshot", facts::last_snapshot)
        .also(&["lsnp"])
        .about("The newest snapshot: zxid in hex, time in s since 1970."),
    Command::serving("leader", ensemble::leader)
        .also(&["lead"])
        .about("The leader's id and host; an error on a standalone server."),
    Command::always("limits", facts::limits)
        .about("Limits with their use, and which of them come near. Only in Grevy."),
    Command::new("load", Run::Sum(facts::load)).about(
        "The heaviest paths, sessions, addresses and operations of the last minute. Only in Grevy.",
    ),
    Command::new("monitor", Run::Sum(facts::monitor))
        .also(&["mntr"])
        .about("All metrics."),
    Command::serving("observer_connection_stat_reset", ensemble::reset_observers)
        .resets()
        .also(&["orst"])
        .about("Resets the packet counters of the observers connected to this server."),
    Command::serving("observers", ensemble::observers)
        .also(&["obsr"])
        .about("The observers connected to this leader or follower, with their traffic."),
    Command::new("restore", Run::Restore)
        .also(&["rest"])
        .about("Makes the data of the whole ensemble that of the snapshot in the request."),
    Command::serving("ruok", facts::nothing)
        .about("No error if the server serves; otherwise status 503 and the reason."),
    Command::serving("server_stats", facts::server_stats)
        .also(&["srvr"])
        .about("A summary of the server."),
    Command::always("set_trace_mask", facts::set_trace_mask)
        .resets()
        .also(&["stmk"])
        .about("Sets the trace mask to `?traceMask=<number>`."),
    Command::new("shed_connections", Run::Shed)
        .also(&["shed"])
        .about("Closes a share of the connections: `{\"percentage\": 10}`. Clients reconnect."),
    Command::always("slow_requests", facts::slow_requests)
        .also(&["slow"])
        .about("The slowest requests of the last ten minutes. Only in Grevy."),
    Command::new("snapshot", Run::Snapshot)
        .also(&["snap"])
        .about("Takes a snapshot and sends it, unless `?streaming=false`."),
    Command::serving("stat_reset", facts::stat_reset)
        .resets()
        .also(&["srst"])
        .about("Resets the server's counters."),
    Command::new("stats", Run::Connections(facts::stats))
        .also(&["stat"])
        .about("Same as `server_stats`, with the connections."),
    Command::always("system_properties", facts::system_properties)
        .also(&["sysp"])
        .about("Java's system properties: those of the system and of the configuration file."),
    Command::new("trace", Run::Trace)
        .about("Shows requests as they are answered: `?path=/a` or `?session=0x1`. Only in Grevy."),
    Command::new("transactions", Run::Transactions)
        .about("The log behind a transaction, for backups: `?after=0x100000c35`. Only in Grevy."),
    Command::serving("voting_view", ensemble::voting_view)
        .about("The voters with their addresses; empty on a standalone server."),
    Command::report("watch_summary", facts::watch_summary)
        .also(&["wchs"])
        .about("The number of data watches."),
    Command::report("watches", facts::watches)
        .also(&["wchc"])
        .about("The paths that each session watches."),
    Command::report("watches_by_path", facts::watches_by_path)
        .also(&["wchp"])
        .about("The sessions that watch each path."),
    Command::always("zabstate", ensemble::zabstate)
        .about("The server's state in the protocol; empty on a standalone server."),
];

/// Handles a request below the commands' path.
pub(super) async fn handle(
    State(admin): State<Admin>,
    Extension(peer): Extension<Peer>,
    shown: Option<Extension<Shown>>,
    request: Request,
) -> Response {
    let methods = [Method::GET, Method::HEAD, Method::POST];
    if !methods.contains(request.method()) {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    }
    let path = request.uri().path();
    let name = match path.strip_prefix(&admin.0.commands) {
        Some("" | "/") => return links(&admin),
        Some(rest) if rest.starts_with('/') => rest[1..].to_owned(),
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let Some(command) = Command::find(&name) else {
        let text = format!("Unknown command: {name}");
        return reply::error(StatusCode::OK, &name, text);
    };
    let header = request.headers().get(AUTHORIZATION);
    let header = header.map(|value| value.as_bytes().to_vec());
    let who = Who {
        header,
        address: auth::address(admin.parts(), request.headers(), peer.0.ip()),
        shown: shown.map(|Extension(shown)| shown),
    };
    if command.changes()
        && let Err(refusal) = guard::check_change(&admin, request.method(), request.headers()).await
    {
        let (status, text) = refusal.answer();
        return reply::error(status, command.name, text);
    }
    match check(&admin, command, request.method().clone(), who).await {
        Ok(ids) => run(&admin, command, request, ids).await,
        Err(refusal) => refusal,
    }
}

/// Everything that tells who asks.
struct Who {
    /// The header `Authorization`.
    header: Option<Vec<u8>>,
    address: Option<IpAddr>,
    shown: Option<Shown>,
}

/// Refuses requests with a wrong method, without permission, or while the server does not serve.
/// Returns the identities of the client, if the command needs permission.
async fn check(
    admin: &Admin,
    command: &'static Command,
    method: Method,
    who: Who,
) -> Result<Vec<Id>, Response> {
    let expected = command.method();
    let is_fit = method == expected
        || (method == Method::HEAD && expected == Method::GET)
        || (method == Method::POST && command.changes());
    if !is_fit {
        let status = StatusCode::METHOD_NOT_ALLOWED;
        let mut refusal = reply::error(status, command.name, format!("Use the method {expected}"));
        if let Ok(allowed) = expected.as_str().parse() {
            refusal.headers_mut().insert(ALLOW, allowed);
        }
        return Err(refusal);
    }
    let parts = admin.parts().clone();
    let (why_not, ids) = apart(move || {
        let why_not = parts
            .driver
            .not_serving()
            .filter(|_| command.needs_service());
        let ids = match command.needs_permission() {
            true => {
                let header = who.header.as_deref();
                auth::authorize(&parts, header, who.address, who.shown.as_ref())
            }
            false => Ok(Vec::new()),
        };
        (why_not, ids)
    })
    .await;
    // Answer 503. Java answers 200, which misleads probes that only look at the status.
    if let Some(why) = why_not {
        let text = format!("{NOT_SERVING}: {why}");
        return Err(reply::error(
            StatusCode::SERVICE_UNAVAILABLE,
            command.name,
            text,
        ));
    }
    ids.map_err(|denied| {
        let (status, text) = denied.answer();
        reply::error(status, command.name, text)
    })
}

async fn run(admin: &Admin, command: &'static Command, request: Request, ids: Vec<Id>) -> Response {
    let query = Query::parse(request.uri().query().unwrap_or_default());
    match command.run {
        Run::Serving(look_up) | Run::Always(look_up) => {
            let parts = admin.parts().clone();
            apart(move || reply::facts(command.name, look_up(&parts, &query))).await
        }
        Run::Sum(look_up) => {
            let parts = admin.parts().clone();
            let answer = move || reply::facts(command.name, look_up(&parts, &query));
            admin.0.sums.run(answer).await
        }
        Run::Report(look_up) | Run::Connections(look_up) => {
            // Monitoring asks for the connections, and must not wait for a report on a million watches.
            let line = match command.run {
                Run::Report(_) => &admin.0.reports,
                _ => &admin.0.connection_reports,
            };
            let parts = admin.parts().clone();
            let look_up = move || look_up(&parts, &query);
            line.answer(command.name, look_up).await
        }
        Run::Snapshot => snapshot::run(admin, command.name, &query).await,
        Run::Restore => {
            let has_tls = request.extensions().get::<Shown>().is_some();
            let query = request.uri().query().unwrap_or_default().to_owned();
            let body = request.into_body();
            restore::run(admin, command.name, (&query, has_tls), ids, body).await
        }
        Run::Transactions => transactions::run(admin, command.name, &query).await,
        Run::Trace => trace::run(admin.parts(), command.name, &query),
        Run::Shed => shed::run(admin.parts(), command.name, request.into_body()).await,
    }
}

/// Returns a page with a link to each command.
fn links(admin: &Admin) -> Response {
    let mut page = String::new();
    for command in COMMANDS {
        let (name, base) = (command.name, page::escape(&admin.0.commands));
        let _ = writeln!(page, "<a href=\"{base}/{name}\">{name}</a>\n<br/>");
    }
    ([(CONTENT_TYPE, "text/html; charset=utf-8")], page).into_response()
}
