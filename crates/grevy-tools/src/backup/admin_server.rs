//! Requests to one admin server.

use super::http::{Head, HttpServer, Request, Trouble};
use crate::exit::{Exit, Failure};
use grevy_client::Tls;
use grevy_proto::HostPort;
use serde_json::{Map, Value};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Largest JSON in an answer, in bytes.
const MAX_FACTS: usize = 16 << 20;
/// Longest time without any progress of a snapshot. A server may take a while to write one, or to
/// compare one with its data.
const PATIENCE: Duration = Duration::from_secs(900);
/// A short request that a server answers at once, unless it applies a restore.
const PROBE: &str = "/commands/ensemble";
/// Beginning of the message if no connection could be opened, so that nothing was sent.
pub const UNREACHED: &str = "cannot connect to the admin server";

/// A way to talk to one admin server. Clones share whether it answers.
#[derive(Clone)]
pub struct AdminServer {
    /// The server, as messages name it.
    pub address: String,
    /// The header `Host`.
    host: String,
    http: HttpServer,
    /// Time limit for small answers.
    patience: Duration,
    /// The header `Authorization`.
    identity: String,
    /// Whether the server has answered, and was not given up since.
    answers: Arc<AtomicBool>,
    /// Whether the servers were ranked without waiting for this one's answer.
    pub is_late: bool,
    /// Whether the server was in read-only mode when it was ranked.
    pub is_read_only: bool,
}

impl AdminServer {
    /// Prepares requests. `identity`: scheme and secret.
    pub fn new(
        address: HostPort,
        tls: Option<Tls>,
        identity: Option<(String, String)>,
        patience: Duration,
    ) -> Result<Self, Failure> {
        Ok(Self {
            http: HttpServer::new(&address.to_string(), tls, patience)?,
            address: address.to_string(),
            host: address.to_string(),
            patience,
            // Without an identity, the address must do.
            identity: match identity {
                Some((scheme, secret)) => format!("{scheme} {secret}"),
                None => "ip".to_owned(),
            },
            answers: Arc::default(),
            is_late: false,
            is_read_only: false,
        })
    }

    /// Sends all requests to one address. TLS and the header `Host` keep the name. Messages tell the address if the name `has_others`.
    pub fn at(mut self, address: SocketAddr, has_others: bool) -> Self {
        self.http = self.http.at(address);
        if has_others {
            self.address = format!("{} ({})", self.host, address.ip());
        }
        self
    }

    /// Whether the server has answered, and was not given up since.
    pub fn answers(&self) -> bool {
        self.answers.load(Ordering::Relaxed)
    }

    /// Asks for a command's facts. Returns the status with them.
    pub fn facts(&self, command: &str) -> Result<(u16, Map<String, Value>), Failure> {
        let mut answer = Vec::new();
        let nothing = (&mut io::empty() as _, 0);
        let head = self.exchange("GET", command, nothing, &mut answer, Wait::Short);
        let head = head.map_err(|trouble| self.failure(trouble))?;
        Ok((head.status, facts(&answer)))
    }

    /// Asks for a snapshot, or another large answer, and writes its body into `into`.
    pub fn get(&self, command: &str, into: &mut dyn Write) -> Result<Head, Failure> {
        let head = self.exchange("GET", command, (&mut io::empty(), 0), into, Wait::Probing);
        if matches!(head, Err(Trouble::Silent)) && self.answers.swap(false, Ordering::Relaxed) {
            eprintln!(
                "grevy: warning: the admin server at {} has stopped answering; the next server is asked, \
                 if there is one",
                self.address
            );
        }
        head.map_err(|trouble| self.failure(trouble))
    }

    /// Sends `len` bytes of `body` with a command, and returns the status and the facts.
    pub fn post(
        &self,
        command: &str,
        body: &mut dyn Read,
        len: u64,
    ) -> Result<(u16, Map<String, Value>), Failure> {
        let mut answer = Vec::new();
        let head = self.exchange("POST", command, (body, len), &mut answer, Wait::Long);
        let head = head.map_err(|trouble| self.failure(trouble))?;
        Ok((head.status, facts(&answer)))
    }

    fn exchange(
        &self,
        method: &str,
        command: &str,
        (body, len): (&mut dyn Read, u64),
        into: &mut dyn Write,
        wait: Wait,
    ) -> Result<Head, Trouble> {
        let (limit, probe) = match wait {
            Wait::Short => (self.patience, None),
            Wait::Long => (PATIENCE, None),
            Wait::Probing => (PATIENCE, Some(PROBE)),
        };
        let headers = [
            ("Authorization", self.identity.as_str()),
            ("Content-Type", "application/octet-stream"),
        ];
        let request = Request {
            method,
            target: &format!("/commands/{command}"),
            host: &self.host,
            headers: &headers,
            body,
            len,
            probe,
        };
        let head = self.http.exchange(request, into, limit)?;
        self.answers.store(true, Ordering::Relaxed);
        Ok(head)
    }

    fn failure(&self, trouble: Trouble) -> Failure {
        let at = &self.address;
        let text = match trouble {
            Trouble::Unreached(why) => format!("{UNREACHED} at {at}: {why}"),
            Trouble::Lost(why) => format!("the admin server at {at} fails: {why}"),
            Trouble::Silent => format!(
                "the admin server at {at} has stopped answering; check that server and its network"
            ),
        };
        Failure::new(Exit::NoServer, text)
    }
}

/// The time that a request gets.
#[derive(Clone, Copy)]
enum Wait {
    /// The time limit for small answers.
    Short,
    /// [`PATIENCE`].
    Long,
    /// [`PATIENCE`], as long as the server answers [`PROBE`].
    Probing,
}

/// Returns the servers in their order, but the silent ones last. Each of these costs a long wait.
pub fn silent_last(servers: &[AdminServer]) -> Vec<&AdminServer> {
    let (mut answering, silent): (Vec<_>, Vec<_>) = servers.iter().partition(|it| it.answers());
    answering.extend(silent);
    answering
}

fn facts(answer: &[u8]) -> Map<String, Value> {
    let answer = answer.get(..MAX_FACTS).unwrap_or(answer);
    match serde_json::from_slice(answer) {
        Ok(Value::Object(facts)) => facts,
        _ => Map::new(),
    }
}
