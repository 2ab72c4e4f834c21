//! The other servers of the ensemble, as they tell their clients. Every server answers the word
//! `srvr`, whatever its version, and also ZooKeeper's own.

mod addresses;
mod admin_port;
pub mod balance;
pub mod load;
mod port;
pub(crate) mod progress;
pub mod stop;

use crate::parts::Parts;
pub use addresses::{Among, address};
use admin_port::AdminPort;
use grevy_node::EnsembleMembers;
use grevy_proto::membership::Member;
use grevy_proto::{ServerId, SessionId, Zxid};
use port::Port;
use serde_json::Value;
use std::collections::BTreeMap;
use std::thread;

/// Longest answer that is read, in bytes: that to `srvr`, and that to `cons`.
const LONGEST: u64 = 4096;
const LONGEST_LIST: u64 = 16 << 20;

/// Another server that serves clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Neighbour {
    /// The last transaction that it has applied.
    pub zxid: Zxid,
    /// Open client connections, with that of the question.
    pub connections: usize,
    /// Whether it runs Grevy.
    pub is_grevy: bool,
    /// Its role: leader, follower or observer.
    pub mode: String,
}

/// Asks all other members at the same time. An error tells why a server did not answer.
pub fn ask_all(
    parts: &Parts,
    membership: &EnsembleMembers,
    me: ServerId,
) -> BTreeMap<ServerId, Result<Neighbour, String>> {
    Contacts::find(parts, membership, me).ask()
}

/// The ways to all other members. All names are looked up before any server is asked, so that no answer
/// grows old beside a slow lookup.
struct Contacts(BTreeMap<ServerId, Result<Contact, String>>);

impl Contacts {
    fn find(parts: &Parts, membership: &EnsembleMembers, me: ServerId) -> Self {
        let find = |among: Among<'_>, member: &_| Contact::find(parts, among, member);
        Self(each(membership, me, find))
    }

    fn ask(&self) -> BTreeMap<ServerId, Result<Neighbour, String>> {
        at_once(self.0.iter(), |contact| contact.as_ref()?.ask())
    }
}

/// The port at which a member tells how it is.
enum Contact {
    Clients(Port),
    /// With the reason why the port for clients is not known. Perhaps all clients have to use TLS.
    Admin(AdminPort, String),
}

impl Contact {
    fn find(parts: &Parts, among: Among<'_>, member: &Member) -> Result<Self, String> {
        match address(parts, among, member) {
            Ok(address) => Port::find(address).map(Self::Clients),
            Err(unknown) => match AdminPort::find(parts, among, member) {
                Ok(port) => Ok(Self::Admin(port, unknown)),
                Err(why) => Err(format!("{unknown}; {why}")),
            },
        }
    }

    fn ask(&self) -> Result<Neighbour, String> {
        match self {
            Self::Clients(port) => ask_at(port),
            Self::Admin(port, unknown) => {
                let facts = port.ask("server_stats", "server_stats");
                let facts = facts.map_err(|why| format!("{unknown}; {why}"))?;
                described(&facts).ok_or_else(|| "it has no leader".to_owned())
            }
        }
    }
}

fn ask_at(port: &Port) -> Result<Neighbour, String> {
    let answer = port.exchange(b"srvr", LONGEST);
    let answer = answer.map_err(|error| format!("{port}: {error}"))?;
    if answer.contains("\nDisk stalled ms: ") {
        return Err("its disk stands still".to_owned());
    }
    parse(&answer).ok_or_else(|| {
        let lines = answer.lines().map(str::trim).collect::<Vec<_>>();
        format!("{port}: {}", lines.join(": "))
    })
}

/// The sessions of clients that are connected to other servers, with the server and the client's
/// address. Asks the admin port where the word `cons` is refused (`4lw.commands.whitelist`).
pub fn sessions(
    parts: &Parts,
    membership: &EnsembleMembers,
    me: ServerId,
) -> BTreeMap<SessionId, (ServerId, String)> {
    let lists = each(membership, me, |among, member| {
        let port = address(parts, among, member).and_then(Port::find);
        let list = port.map(|port| port.exchange(b"cons", LONGEST_LIST));
        match list {
            // The list has at least the connection of the question.
            Ok(Ok(list)) if list.trim_start().starts_with('/') => {
                Ok(list.lines().filter_map(client).collect())
            }
            _ => AdminPort::find(parts, among, member)?
                .ask("connections", "connections")
                .map(|facts| clients(&facts)),
        }
    });
    let lists = lists
        .into_iter()
        .filter_map(|(id, list)| Some((id, list.ok()?)));
    let found = lists.flat_map(|(id, list): (_, Vec<_>)| {
        let clients = list.into_iter();
        clients.map(move |(session, address)| (session, (id, address)))
    });
    found.collect()
}

/// Reads the answer to the admin command `connections`.
fn clients(facts: &Value) -> Vec<(SessionId, String)> {
    let lists = ["connections", "secure_connections"].map(|key| facts[key].as_array());
    let client = |connection: &Value| {
        let session = connection["session_id"].as_i64().filter(|id| *id != 0)?;
        let address = connection["remote_socket_address"].as_str()?;
        let address = address.trim_start_matches('/').to_owned();
        Some((SessionId(session), address))
    };
    lists
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(client)
        .collect()
}

/// Reads a line such as ` /10.0.0.7:40112[1](queued=0,recved=5,sent=5,sid=0x1,lop=PING,…)`.
fn client(line: &str) -> Option<(SessionId, String)> {
    let (address, rest) = line.trim_start().strip_prefix('/')?.rsplit_once("](")?;
    let address = address.rsplit_once('[')?.0;
    let session = rest
        .split(',')
        .find_map(|field| field.strip_prefix("sid=0x"))?;
    let session = u64::from_str_radix(session, 16).ok()?;
    Some((SessionId(session.cast_signed()), address.to_owned()))
}

/// Puts a question to all other members at the same time.
fn each<T: Send>(
    membership: &EnsembleMembers,
    me: ServerId,
    ask: impl Fn(Among<'_>, &Member) -> Result<T, String> + Sync,
) -> BTreeMap<ServerId, Result<T, String>> {
    let others = membership.members.iter().filter(|(id, _)| **id != me);
    at_once(others, |member| ask(Among { membership, me }, member))
}

/// Runs `ask` for each server on a thread of its own.
fn at_once<'a, S: Sync + 'a, T: Send>(
    servers: impl Iterator<Item = (&'a ServerId, &'a S)>,
    ask: impl Fn(&S) -> Result<T, String> + Sync,
) -> BTreeMap<ServerId, Result<T, String>> {
    let ask = &ask;
    thread::scope(|scope| {
        let start = |server| thread::Builder::new().spawn_scoped(scope, move || ask(server));
        let asked: Vec<_> = servers.map(|(id, server)| (*id, start(server))).collect();
        let answers = asked.into_iter().map(|(id, thread)| {
            let crashed = |_| Err("the question crashed".to_owned());
            let answer = match thread {
                Ok(thread) => thread.join().unwrap_or_else(crashed),
                Err(error) => Err(format!(
                    "no thread can be started to ask it: {error}; raise the limit of processes"
                )),
            };
            (id, answer)
        });
        answers.collect()
    })
}

/// Reads the answer of a server that serves.
fn parse(answer: &str) -> Option<Neighbour> {
    let field = |name: &str| {
        let mut lines = answer.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    };
    let mode = field("Mode")?;
    let zxid = field("Zxid")?.strip_prefix("0x")?;
    matches!(mode, "leader" | "follower" | "observer").then_some(())?;
    Some(Neighbour {
        zxid: Zxid(i64::from_str_radix(zxid, 16).ok()?),
        connections: field("Connections")?.parse().ok()?,
        is_grevy: field("Zookeeper version")?.contains("-grevy-"),
        mode: mode.to_owned(),
    })
}

/// Reads the answer to the admin command `server_stats` of a server that serves.
fn described(facts: &Value) -> Option<Neighbour> {
    let stats = &facts["server_stats"];
    let mode = stats["server_state"].as_str()?;
    matches!(mode, "leader" | "follower" | "observer").then_some(())?;
    Some(Neighbour {
        zxid: Zxid(stats["last_processed_zxid"].as_i64()?),
        connections: stats["num_alive_client_connections"].as_u64()? as usize,
        is_grevy: facts["version"].as_str()?.contains("-grevy-"),
        mode: mode.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_in_lists_of_connections_are_read() {
        let line = " /10.0.0.7:40112[1](queued=0,recved=5,sent=5,sid=0x1f,lop=PING,est=1)";
        let expected = Some((SessionId(31), "10.0.0.7:40112".to_owned()));
        assert_eq!(client(line), expected);
        let line = " /[0:0:0:0:0:0:0:1]:40112[1](queued=0,recved=5,sent=5,sid=0x1f,lop=PING)";
        let expected = Some((SessionId(31), "[0:0:0:0:0:0:0:1]:40112".to_owned()));
        assert_eq!(client(line), expected);
        // The question itself has no session.
        assert_eq!(
            client(" /10.0.0.7:40113[0](queued=0,recved=1,sent=0)"),
            None
        );
    }

    #[test]
    fn servers_whose_clients_must_use_tls_are_known_by_their_admin_port() {
        let facts = |state: &str| {
            serde_json::json!({
                "version": "3.9.5-grevy-0.1.0",
                "server_stats": {
                    "last_processed_zxid": 5,
                    "num_alive_client_connections": 7,
                    "server_state": state,
                },
            })
        };
        let expected = Neighbour {
            zxid: Zxid(5),
            connections: 7,
            is_grevy: true,
            mode: "follower".to_owned(),
        };
        assert_eq!(described(&facts("follower")), Some(expected));
        assert_eq!(described(&facts("looking")), None);
        assert_eq!(described(&Value::Null), None);
    }

    #[test]
    fn sessions_in_answers_of_admin_servers_are_read() {
        let facts = serde_json::json!({
            "connections": [
                { "session_id": 31, "remote_socket_address": "10.0.0.7:40112" },
                { "session_id": 0, "remote_socket_address": "10.0.0.7:40113" },
            ],
            "secure_connections": [
                // As a server of ZooKeeper writes it.
                { "session_id": -2, "remote_socket_address": "/10.0.0.8:5" },
            ],
        });
        let expected = [(31, "10.0.0.7:40112"), (-2, "10.0.0.8:5")];
        let expected = expected.map(|(id, address)| (SessionId(id), address.to_owned()));
        assert_eq!(clients(&facts), expected);
        assert_eq!(clients(&Value::Null), []);
    }

    #[test]
    fn answers_of_servers_that_serve_are_read() {
        let answer = "Zookeeper version: 3.9.5-abc, built on 2026-01-01 00:00 UTC\nConnections: 12\n\
                      Zxid: 0x200000005\nMode: follower\nNode count: 9\n";
        let expected = Neighbour {
            zxid: Zxid(0x2_0000_0005),
            connections: 12,
            is_grevy: false,
            mode: "follower".to_owned(),
        };
        assert_eq!(parse(answer), Some(expected));
        for other in ["looking", "standalone", "read-only"] {
            assert_eq!(parse(&answer.replace("follower", other)), None, "{other}");
        }
        assert_eq!(
            parse("This ZooKeeper instance is not currently serving requests"),
            None
        );
    }
}
