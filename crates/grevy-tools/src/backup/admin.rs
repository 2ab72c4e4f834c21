//! Finds the admin servers of an ensemble, and the one that leads.

use super::admin_server::AdminServer;
use crate::ensemble::members;
use crate::exit::{Exit, Failure};
use crate::files::filter;
use crate::znodes::connection::{COMMON, Target, no_server};
use clap::Args;
use grevy_cli::address::ConnectString;
use grevy_client::Tcp;
use grevy_client::blocking::Thread;
use grevy_proto::{HostPort, Zxid};
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Time for followers to get what the leader had committed when a backup began.
const CATCHING_UP: Duration = Duration::from_secs(2);
/// Time that further servers have to answer once the leader is certain.
const GRACE: Duration = Duration::from_millis(500);
/// Most searches for a leader while a server is silent. The others replace a frozen leader after `syncLimit`.
const ROUNDS: usize = 3;

/// Options for the admin servers.
#[derive(Debug, Args)]
pub struct Admin {
    /// The servers' admin ports, if they are not at --admin-port of the ensemble's members.
    #[arg(
        long,
        env = "GREVY_ADMIN",
        value_name = "HOST:PORT[,HOST:PORT…]",
        help_heading = COMMON,
        display_order = 800
    )]
    admin: Option<String>,
    /// The port of all admin servers (admin.serverPort).
    #[arg(long = "admin-port", default_value_t = 8080, value_name = "PORT", help_heading = COMMON, display_order = 800)]
    pub port: u16,
    /// The servers and the output.
    #[command(flatten)]
    pub target: Target,
}

/// The part that a server plays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Leads, or runs alone.
    Leads,
    /// Follows, or has no leader.
    Other,
    /// Is no Grevy server.
    ZooKeeper,
}

impl Admin {
    /// Returns all admin servers. A name in `--admin` stands for one at each of its addresses.
    pub fn servers(&self) -> Result<Vec<AdminServer>, Failure> {
        let session = &self.target.session;
        let identity = session.identities()?.into_iter().next();
        let tls = session.tls()?;
        let patience = session.patience();
        let new = |name: &HostPort| {
            AdminServer::new(name.clone(), tls.clone(), identity.clone(), patience)
        };
        let names = self.addresses()?;
        if self.admin.is_none() {
            return names.iter().map(new).collect();
        }
        let mut servers = Vec::new();
        for (name, found) in names.iter().zip(look_up(&names, patience)?) {
            servers.extend(at_each(found, || new(name))?);
        }
        Ok(servers)
    }

    /// Returns the admin servers in `--admin`, if it is given.
    pub fn listed(&self) -> Result<Option<Vec<members::ServerAddress>>, Failure> {
        let Some(admin) = &self.admin else {
            return Ok(None);
        };
        let parsed = ConnectString::parse(admin);
        let parsed = parsed.map_err(|why| Failure::usage(format!("--admin {admin}: {why}")))?;
        let servers = parsed
            .listed()
            .map_err(|error| no_server(&error.to_string(), "--admin"))?
            .into_iter();
        let listed = servers.map(|address| members::ServerAddress { id: None, address });
        Ok(Some(listed.collect()))
    }

    fn addresses(&self) -> Result<Vec<HostPort>, Failure> {
        if let Some(listed) = self.listed()? {
            return Ok(listed.into_iter().map(|server| server.address).collect());
        }
        let members = members::find(&self.target, false)?.into_iter();
        let at_port = |member: members::ServerAddress| HostPort {
            port: self.port,
            ..member.address
        };
        let mut addresses: Vec<HostPort> = members.map(at_port).collect();
        addresses.dedup();
        Ok(addresses)
    }

    /// Returns the admin servers, those first that have least to do: followers, unless these lag. Leaves out servers in read-only
    /// mode while another one answers, because their data may be old.
    pub fn quietest(&self) -> Result<Vec<AdminServer>, Failure> {
        let servers = self.servers()?;
        let answers = collect(&ask_together(&servers)?, servers.len());
        let rank = |(mut server, answer): (AdminServer, Option<Answer>)| {
            server.is_late = answer.is_none();
            let facts = answer.and_then(Result::ok);
            let rank = facts.as_ref().map_or(Rank::Silent, Rank::of);
            server.is_read_only = rank == Rank::ReadOnly;
            (rank, facts.as_ref().and_then(committed), server)
        };
        let all: Vec<_> = servers.into_iter().zip(answers).map(rank).collect();
        let leaders = all.iter().filter(|(rank, ..)| *rank == Rank::Busy);
        let needed = leaders.filter_map(|(_, zxid, _)| *zxid).max();
        let end = Instant::now() + CATCHING_UP;
        let judge = |(rank, has, server)| match rank {
            Rank::Quiet if has < needed && !catches_up(&server, needed, end) => {
                (Rank::Behind, server)
            }
            _ => (rank, server),
        };
        Ok(by_rank(all.into_iter().map(judge).collect()))
    }

    /// Finds the server that leads. A silent server may be a frozen leader, so the others are then asked again.
    pub fn leader(&self) -> Result<AdminServer, Failure> {
        let mut why = Vec::new();
        for _ in 0..ROUNDS {
            let (start, mut has_follower) = (Instant::now(), false);
            why.clear();
            let servers = self.servers()?;
            for (at, answer) in ask_together(&servers)? {
                let (server, role) = (&servers[at], answer.map(|facts| role_in(&facts)));
                has_follower |= matches!(role, Ok(Role::Other));
                why.push(match role {
                    Ok(Role::Leads) => return Ok(server.clone()),
                    Ok(Role::Other) => format!("{} does not lead", server.address),
                    Ok(Role::ZooKeeper) => format!(
                        "{} is a ZooKeeper server, which cannot restore an ensemble",
                        server.address
                    ),
                    Err(failure) => failure.message,
                });
            }
            if !has_follower || start.elapsed() < self.target.session.patience() {
                break;
            }
        }
        why.sort();
        let text = format!(
            "no admin server leads: {}. Check --server, --admin-port and --admin, and whether \
             there is a leader (`grevy status`)",
            why.join("; ")
        );
        Err(Failure::new(Exit::NoServer, text))
    }
}

/// Looks up all names at the same time. A name that is not found in time has no addresses.
fn look_up(names: &[HostPort], patience: Duration) -> Result<Vec<Vec<SocketAddr>>, Failure> {
    // The thread outlives the call, so that a late answer serves the next backup.
    static THREAD: LazyLock<std::io::Result<Thread>> = LazyLock::new(Thread::start);
    let thread = THREAD.as_ref().map_err(no_thread)?;
    let look_up = |HostPort { host, port }| {
        let name = grevy_client::HostPort {
            host: host.into(),
            port,
        };
        tokio::spawn(async move { timeout(patience, Tcp::look_up(&name)).await? })
    };
    Ok(thread.wait(async {
        let lookups: Vec<_> = names.iter().cloned().map(look_up).collect();
        let mut found = Vec::new();
        for lookup in lookups {
            found.push(lookup.await.ok().and_then(Result::ok).unwrap_or_default());
        }
        found
    }))
}

/// Returns a `new` server for each address of a name. Without addresses, one server remains, whose requests tell what is wrong.
/// One address each of IPv4 and IPv6 is one server, too.
fn at_each(
    mut found: Vec<SocketAddr>,
    new: impl Fn() -> Result<AdminServer, Failure>,
) -> Result<Vec<AdminServer>, Failure> {
    found.sort_unstable();
    found.dedup();
    if let [] | [SocketAddr::V4(_), SocketAddr::V6(_)] = found[..] {
        return Ok(vec![new()?]);
    }
    let at = |address: &SocketAddr| Ok(new()?.at(*address, found.len() > 1));
    found.iter().map(at).collect()
}

fn no_thread(error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot start a thread: {error}"))
}

/// A server's answer to the command `ensemble`.
type Answer = Result<Map<String, Value>, Failure>;

/// Asks all servers for their parts at the same time. The answers come as they arrive, each with its server's index.
fn ask_together(servers: &[AdminServer]) -> Result<Receiver<(usize, Answer)>, Failure> {
    let (answered, answers) = channel();
    for (at, server) in servers.iter().cloned().enumerate() {
        let answered = answered.clone();
        let ask = move || {
            let answer = server.facts("ensemble").map(|(_, facts)| facts);
            // The leader may have been found already.
            let _ = answered.send((at, answer));
        };
        let started = std::thread::Builder::new().spawn(ask);
        started.map_err(|error| no_thread(&error))?;
    }
    Ok(answers)
}

/// Returns the answers of `count` servers in their order. Waits only [`GRACE`] for the rest once the leader is certain.
fn collect(arriving: &Receiver<(usize, Answer)>, count: usize) -> Vec<Option<Answer>> {
    let mut answers = vec![None; count];
    for (at, answer) in arriving {
        answers[at] = Some(answer);
        let facts: Vec<_> = answers.iter().flatten().flatten().collect();
        if has_certain_leader(&facts) {
            break;
        }
    }
    let end = Instant::now() + GRACE;
    while let Ok((at, answer)) =
        arriving.recv_timeout(end.saturating_duration_since(Instant::now()))
    {
        answers[at] = Some(answer);
    }
    answers
}

/// Whether a leader has answered, and most voters say that they are with it. No silent server can then be a newer leader.
/// A server that runs alone is its own leader.
fn has_certain_leader(answers: &[&Map<String, Value>]) -> bool {
    let number = |facts: &Map<String, Value>, key| facts.get(key).and_then(Value::as_u64);
    let term = |facts| number(facts, "leader_id").zip(number(facts, "epoch"));
    let votes = |facts: &Map<String, Value>| facts.get("voting") == Some(&Value::Bool(true));
    let mut leaders = answers
        .iter()
        .filter(|it| role_in(it) == Role::Leads && term(it).is_some());
    let is_alone = |facts: &&Map<String, Value>| facts.get("member") == Some(&Value::Bool(false));
    answers.iter().any(is_alone)
        || leaders.any(|leader| {
            let voters = answers
                .iter()
                .filter(|it| votes(it) && term(it) == term(leader));
            // A server may answer at several addresses.
            let ids: BTreeSet<_> = voters.filter_map(|it| number(it, "myid")).collect();
            number(leader, "quorum_size").is_some_and(|all| 2 * ids.len() as u64 > all)
        })
}

/// Whether a server was in read-only mode when it was ranked, or is so now.
pub fn may_be_read_only(server: &AdminServer) -> bool {
    let is_so_now = |(_, facts)| Rank::of(&facts) == Rank::ReadOnly;
    server.is_read_only || server.facts("ensemble").is_ok_and(is_so_now)
}

/// Whether a server answers, and is not in read-only mode.
pub fn takes_part(server: &AdminServer) -> bool {
    server
        .facts("ensemble")
        .is_ok_and(|(_, facts)| Rank::of(&facts) != Rank::ReadOnly)
}

/// Asks a server for its part.
pub fn role(server: &AdminServer) -> Result<Role, Failure> {
    Ok(role_in(&server.facts("ensemble")?.1))
}

/// The order in which backups ask servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Quiet,
    Busy,
    /// The server lacks writes that the leader has acknowledged.
    Behind,
    ReadOnly,
    Silent,
}

impl Rank {
    /// Ranks a server by its answer to the command `ensemble`.
    fn of(facts: &Map<String, Value>) -> Self {
        match role_in(facts) {
            _ if facts.get("read_only") == Some(&Value::Bool(true)) => Self::ReadOnly,
            Role::Other => Self::Quiet,
            Role::Leads | Role::ZooKeeper => Self::Busy,
        }
    }
}

fn committed(facts: &Map<String, Value>) -> Option<Zxid> {
    filter::zxid(facts.get("committed_zxid")?.as_str()?).ok()
}

/// Waits until a server has the `needed` transactions. Returns `false` if it still lacks them at `end`.
fn catches_up(server: &AdminServer, needed: Option<Zxid>, end: Instant) -> bool {
    while let Ok((_, facts)) = server.facts("ensemble") {
        if committed(&facts) >= needed {
            return true;
        }
        if Instant::now() >= end {
            break;
        }
        std::thread::sleep(CATCHING_UP / 20);
    }
    false
}

fn by_rank<T>(mut servers: Vec<(Rank, T)>) -> Vec<T> {
    if servers.iter().any(|(rank, _)| *rank < Rank::ReadOnly) {
        servers.retain(|(rank, _)| *rank != Rank::ReadOnly);
    }
    servers.sort_by_key(|(rank, _)| *rank);
    servers.into_iter().map(|(_, server)| server).collect()
}

fn role_in(facts: &Map<String, Value>) -> Role {
    let state = facts.get("state").and_then(Value::as_str);
    match facts.get("member") {
        Some(Value::Bool(false)) => Role::Leads,
        Some(_) if state.is_some_and(|state| state.starts_with("leading")) => Role::Leads,
        Some(_) => Role::Other,
        None => Role::ZooKeeper,
    }
}

/// Explains a refusal by an admin server.
pub fn refusal(server: &AdminServer, status: u16, facts: &Map<String, Value>) -> Failure {
    let exit = match status {
        401 | 403 => Exit::Denied,
        404 => Exit::NoNode,
        409 | 429 => Exit::Conflict,
        503 => Exit::NoServer,
        _ => Exit::Refused,
    };
    let error = facts.get("error").and_then(Value::as_str);
    let error = error.unwrap_or("no reason given");
    let hint = match exit {
        Exit::Denied => {
            "; this needs every permission on the root: add --auth digest:user:password"
        }
        _ => "",
    };
    Failure::new(exit, format!("{}: {error}{hint}", server.address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    #[test]
    fn a_read_only_server_is_asked_only_if_no_other_answers() {
        let ranked = |state: &'static str| {
            let facts = json!({ "member": true, "state": state, "read_only": state == "looking" });
            (Rank::of(facts.as_object().unwrap()), state)
        };
        let all = ["looking", "leading", "following"].map(ranked);
        assert_eq!(by_rank(all.to_vec()), ["following", "leading"]);
        let alone = vec![(Rank::Silent, "down"), ranked("looking")];
        assert_eq!(by_rank(alone), ["looking", "down"]);
    }

    #[test]
    fn a_name_stands_for_a_server_at_each_address_and_stays_in_the_requests() {
        let [named, one, other] = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let name: HostPort = named.local_addr().unwrap().to_string().parse().unwrap();
        let mut found = [one, other].map(|listener| {
            let address = listener.local_addr().unwrap();
            std::thread::spawn(move || {
                let (client, _) = listener.accept().unwrap();
                let lines = BufReader::new(&client).lines().map(Result::unwrap);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                let facts = json!({ "port": address.port(), "host": head[1] });
                write!(&client, "HTTP/1.1 200 OK\r\n\r\n{facts}").unwrap();
            });
            address
        });
        found.sort_unstable();
        let new = || AdminServer::new(name.clone(), None, None, Duration::from_secs(10));
        let servers = at_each(found.to_vec(), new).unwrap();
        assert_eq!(servers.len(), 2);
        for (server, address) in servers.iter().zip(found) {
            let expected = json!({ "port": address.port(), "host": format!("Host: {name}") });
            assert_eq!(Value::Object(server.facts("ensemble").unwrap().1), expected);
        }
    }

    #[test]
    fn a_name_with_one_address_of_each_family_is_one_server() {
        let new = || AdminServer::new("zk:1".parse().unwrap(), None, None, GRACE);
        let found = ["[::1]:1", "127.0.0.1:1"].map(|it| it.parse().unwrap());
        assert_eq!(at_each(found.to_vec(), new).unwrap().len(), 1);
    }

    #[test]
    fn no_other_answer_is_awaited_behind_that_of_a_standalone_server() {
        let facts = json!({ "member": false });
        assert!(has_certain_leader(&[facts.as_object().unwrap()]));
    }

    #[test]
    fn a_leader_is_certain_only_with_most_voters_of_its_epoch() {
        let facts = |id: u8, state: &str, epoch: u8| {
            json!({
                "member": true, "myid": id, "state": state, "voting": state != "observing",
                "leader_id": 1, "epoch": epoch, "quorum_size": 3,
            })
        };
        let leader = || facts(1, "leading", 2);
        for (answers, expected) in [
            ([leader(), facts(2, "following", 2)], true),
            ([leader(), facts(2, "following", 3)], false),
            ([leader(), facts(4, "observing", 2)], false),
            ([leader(), leader()], false),
            ([facts(3, "following", 2), facts(2, "following", 2)], false),
        ] {
            let facts = answers.each_ref().map(|it| it.as_object().unwrap());
            assert_eq!(has_certain_leader(&facts), expected, "{answers:?}");
        }
    }
}
