//! `grevy may-stop`: gives a server leave to stop.

mod leave;
mod znode;

use self::leave::{Action, Asker, Look};
use self::znode::Znode;
use super::members::{ServerAddress, name_all};
use super::server::Server;
use super::words::Words;
use crate::exit::{At, Exit, Failure};
use crate::output;
use crate::znodes::connection::Target;
use clap::Args;
use grevy_cli::membership::{client_addresses, secure_client_addresses, servers};
use grevy_proto::membership::{EnsembleMembers, Member};
use grevy_proto::{HostPort, ServerId};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

/// Options of `grevy may-stop`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy may-stop 2 --server zk1:2181,zk2:2181,zk3:2181
  grevy may-stop \"$(cat /var/lib/zookeeper/myid)\" --wait 300 && systemctl restart grevy

The answer is yes while the voters that stay are a quorum, serve clients and have all data. Otherwise,
a line on standard output tells which servers are missing or behind. The servers may also be
ZooKeeper's own.

With a yes, it is this server's turn: stop it within 20 seconds. No other server gets a yes until this
one is back with all data, or for 30 seconds. To know the answer without taking a turn, add --look.

Exit codes: 0 yes, 1 no, 6 no server can be reached.")]
pub struct Arguments {
    /// Number of the server that is to stop: its myid.
    #[arg(value_name = "N")]
    number: i64,
    /// Wait until the answer is yes, for at most this time.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    wait: u64,
    /// Only look: take no turn, and change nothing.
    #[arg(long)]
    look: bool,
    #[command(flatten)]
    target: Target,
}

/// Time for the servers to catch up with what is written now. A server that needs longer is behind.
const CATCHING_UP: Duration = Duration::from_secs(2);
/// Longest time for an answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pauses between two questions.
const SHORT_PAUSE: Duration = Duration::from_millis(50);
const PAUSE: Duration = Duration::from_millis(500);

/// Asks all servers, and prints who is missing or behind.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let end = Instant::now() + Duration::from_secs(arguments.wait);
    let server = ServerId(arguments.number);
    loop {
        let verdict = ask(arguments, server);
        let is_final = matches!(verdict, Ok(Verdict::Yes | Verdict::Never(_)));
        if is_final || Instant::now() >= end {
            return tell(arguments, verdict?, out);
        }
        thread::sleep(PAUSE);
    }
}

enum Verdict {
    Yes,
    /// With the reason.
    No(String),
    /// Waiting changes nothing.
    Never(String),
}

fn tell(arguments: &Arguments, verdict: Verdict, out: &mut dyn Write) -> Result<Exit, Failure> {
    let server = arguments.number;
    let (exit, reason) = match verdict {
        Verdict::Yes => (Exit::Done, None),
        Verdict::No(reason) | Verdict::Never(reason) => (Exit::Finding, Some(reason)),
    };
    match (arguments.target.is_json(), reason) {
        (true, reason) => {
            let may_stop = reason.is_none();
            output::line(
                out,
                &json!({ "id": server, "mayStop": may_stop, "reason": reason }),
            )?;
        }
        (false, None) => writeln!(out, "server {server} may stop")?,
        (false, Some(reason)) => writeln!(out, "server {server} must not stop: {reason}")?,
    }
    Ok(exit)
}

fn ask(arguments: &Arguments, server: ServerId) -> Result<Verdict, Failure> {
    let target = &arguments.target;
    let connection = target.connect()?;
    let (config, _) = connection
        .client
        .get_config()
        .wait()
        .at("/zookeeper/config")?;
    let config = String::from_utf8_lossy(&config).into_owned();
    if servers(&config).next().is_none() {
        let reason = "it runs alone, so nobody would serve its clients";
        return Ok(Verdict::Never(reason.to_owned()));
    }
    let membership = EnsembleMembers::parse(&config).map_err(|error| {
        Failure::new(
            Exit::Refused,
            format!("/zookeeper/config cannot be read: {error}"),
        )
    })?;
    if !membership.members.contains_key(&server) {
        let text = format!("no member has the number {}; see `grevy members`", server.0);
        return Err(Failure::usage(text));
    }
    if membership.quorum.voters().len() == 1 && membership.is_voter(server) {
        let reason = "it is the only voter, so nobody would serve its clients";
        return Ok(Verdict::Never(reason.to_owned()));
    }
    let mut members = addresses(target, &config)?;
    let read = |config: &str| addresses(target, config).unwrap_or_default();
    let unnamed = name_all(target, &mut members, read);
    // This machine's own server would answer in their place.
    members.retain(|member| !unnamed.contains(&member.id));
    let words = Words::new(&target.session, PATIENCE)?;
    let look = || compare(&membership, server, &members, &words);
    let answer = match arguments.look || !membership.is_voter(server) {
        true => look().obstacle.map_or(Ok(()), Err),
        false => take_turn(server, &Znode::open(target)?, look)?,
    };
    Ok(match answer {
        Ok(()) => Verdict::Yes,
        Err(reason) => Verdict::No(reason),
    })
}

/// Asks for the server's turn. Returns the reason against it, if there is one.
fn take_turn(
    server: ServerId,
    znode: &Znode,
    look: impl Fn() -> Look,
) -> Result<Result<(), String>, Failure> {
    let start = Instant::now();
    let mut asker = Asker::new(server);
    loop {
        match asker.next() {
            Action::Read => asker.read(znode.read()?),
            Action::Time => asker.timed(znode.time()?),
            Action::Look => asker.looked(&look(), start.elapsed()),
            Action::Write { text, version } => asker.written(znode.write(&text, version)?),
            Action::Tell(answer) => return Ok(answer),
        }
    }
}

/// Returns the address of each member for clients. Those that the configuration lacks are taken from
/// the other lines, with the port of `--server`.
fn addresses(target: &Target, config: &str) -> Result<Vec<ServerAddress>, Failure> {
    let server = &target.session.server;
    let port = server
        .split([',', '/'])
        .next()
        .and_then(|first| first.rsplit(':').next());
    let port = port.and_then(|port| port.parse().ok()).unwrap_or(2181);
    let found: BTreeMap<ServerId, HostPort> = match target.session.tls()? {
        Some(_) => secure_client_addresses(config, port).into_iter().collect(),
        None => client_addresses(config).into_iter().collect(),
    };
    let address = |(id, member): (ServerId, Member)| {
        let guess = || {
            let host = member.addresses.first()?.host.clone();
            Some(HostPort { host, port })
        };
        let address = found.get(&id).cloned().or_else(guess)?;
        let id = Some(id.0);
        Some(ServerAddress { id, address })
    };
    let members: Vec<ServerAddress> = servers(config).filter_map(address).collect();
    let places: BTreeSet<String> = members.iter().map(|m| m.address.to_string()).collect();
    match places.len() == members.len() {
        true => Ok(members),
        // Without this, one server would answer for several.
        false => Err(Failure::usage(
            "several servers have the same host, and the configuration lacks their ports for clients; \
             add the ports to the server lines in zoo.cfg: server.1=host:2888:3888;2181",
        )),
    }
}

/// Whether a server says that its disk stands still. A leader's zxid goes on without that disk.
fn is_stalled(member: &ServerAddress, words: &Words) -> bool {
    let answer = words.ask(&member.address, "srvr");
    answer.is_ok_and(|answer| answer.contains("\nDisk stalled ms: "))
}

/// Asks all servers whether the others can do without `server`.
fn compare(
    membership: &EnsembleMembers,
    server: ServerId,
    members: &[ServerAddress],
    words: &Words,
) -> Look {
    let is_unnamed = |id: &&ServerId| members.iter().all(|it| it.id != Some(id.0));
    let unnamed = membership.members.keys().filter(is_unnamed);
    let why = "known only by an address for its own machine (there, use --server localhost:PORT)";
    let mut missing: BTreeMap<_, _> = unnamed.map(|id| (*id, why.to_owned())).collect();
    let (mut members, mut first) = (members.to_vec(), None);
    loop {
        let mut reports = BTreeMap::new();
        for asked in Server::ask_all(&members, words) {
            let id = ServerId(asked.member.id.unwrap_or_default());
            match asked.report {
                Ok(_) if is_stalled(&asked.member, words) => {
                    missing.insert(id, "waiting for a disk that stands still".to_owned());
                }
                Ok(report) if report.mode != "read-only" => {
                    reports.insert(id, report);
                }
                Ok(report) => _ = missing.insert(id, report.mode),
                Err(why) => _ = missing.insert(id, why.to_string()),
            }
        }
        let newest = reports.values().filter_map(|report| report.zxid).max();
        // A frozen server makes the first round long, and is not asked again.
        let (goal, end) = *first.get_or_insert((newest, Instant::now() + CATCHING_UP));
        let is_ready = |id: ServerId| reports.get(&id).is_some_and(|report| report.zxid >= goal);
        let Err(unready) = membership.can_spare(server, is_ready) else {
            let obstacle = None;
            return Look { obstacle, reports };
        };
        let is_behind = unready.iter().any(|id| reports.contains_key(id));
        if is_behind && Instant::now() < end {
            members.retain(|it| reports.contains_key(&ServerId(it.id.unwrap_or_default())));
            thread::sleep(SHORT_PAUSE);
            continue;
        }
        let reasons = unready.iter().map(|id| match missing.get(id) {
            Some(why) => format!("; server {} is {why}", id.0),
            None => format!("; server {} is behind", id.0),
        });
        let reasons: String = reasons.collect();
        let obstacle = Some(format!("too few voters would be left{reasons}"));
        return Look { obstacle, reports };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;
    use std::net::TcpListener;

    /// Starts a server that tells these zxids, one for each look at it and the last one for ever. Without any, it is frozen.
    fn server(id: i64, zxids: &'static [u32]) -> ServerAddress {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string().parse().unwrap();
        thread::spawn(move || {
            let (mut looks, mut unanswered) = (0, Vec::new());
            for mut stream in listener.incoming().flatten() {
                let (Some(zxid), mut word) = (zxids.get(looks).or(zxids.last()), [0; 4]) else {
                    unanswered.push(stream);
                    continue;
                };
                stream.read_exact(&mut word).unwrap();
                match &word {
                    b"mntr" => looks += 1,
                    _ => write!(stream, "Zxid: {zxid:#x}\nMode: follower\n").unwrap(),
                }
            }
        });
        let id = Some(id);
        ServerAddress { id, address }
    }

    #[test]
    fn a_voter_without_a_usable_address_counts_as_missing() {
        let config = "server.1=0.0.0.0:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
        let membership = EnsembleMembers::parse(config).unwrap();
        let (members, words) = (
            [server(2, &[7]), server(3, &[7])],
            Words::without_tls(PATIENCE),
        );
        let obstacle = |id| compare(&membership, ServerId(id), &members, &words).obstacle;
        assert_eq!(obstacle(1), None);
        assert!(obstacle(2).is_some_and(|it| it.contains("server 1 is known only by an address")));
    }

    #[test]
    fn a_frozen_server_leaves_the_others_their_time_to_catch_up() {
        let config = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
        let membership = EnsembleMembers::parse(config).unwrap();
        let members = [server(1, &[]), server(2, &[7]), server(3, &[6, 7])];
        let words = Words::without_tls(PATIENCE);
        let look = compare(&membership, ServerId(1), &members, &words);
        assert_eq!(look.obstacle, None);
    }
}
