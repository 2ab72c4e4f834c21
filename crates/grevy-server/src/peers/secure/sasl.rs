//! SASL between servers. Source: `SaslQuorumAuthLearner`, `SaslQuorumAuthServer`,
//! `QuorumAuthPacket`.

use super::{insecure, kerberos};
use crate::config::{Mechanism, PeerLogins, Proof, Secret};
use crate::kerberos::Gate;
use crate::wire::Wire;
use grevy_kerberos::system::{self, Keeper};
use grevy_sasl::digest_md5::{Acceptor, Refusal, Service, respond};
use grevy_sasl::{Nonce, Step};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The start of every packet.
const MAGIC: [u8; 8] = [0x5f, 0x24, 0x35, 0x01, 0x35, 0x01, 0xed, 0xcc];
/// Bytes before the token: the start, the status, and the token's length.
const HEAD: usize = 16;
/// Longest token, in bytes.
const MAX_TOKEN: usize = grevy_kerberos::MAX_TOKEN;
/// Where servers need not log in, one that does begins within this time. After that, it counts as one
/// that does not, because a server may keep an election connection silent for long.
const SILENCE: Duration = Duration::from_millis(500);

/// The status in a packet.
pub(super) const UNDER_WAY: i32 = 0;
pub(super) const DONE: i32 = 1;
pub(super) const FAILED: i32 = -1;

/// The settings, and what Kerberos needs beside them.
#[derive(Debug)]
pub struct Logins {
    pub(super) settings: PeerLogins,
    /// This server's keys, if others log in with Kerberos.
    pub(super) gate: Option<Arc<Gate>>,
    /// This server's tickets, if it logs in with Kerberos.
    pub(super) tickets: Option<Arc<Keeper>>,
}

impl From<PeerLogins> for Logins {
    fn from(settings: PeerLogins) -> Self {
        let gate = match &settings.accepts {
            Mechanism::Kerberos(kerberos) => Some(Arc::new(Gate::new(kerberos))),
            Mechanism::DigestMd5(_) => None,
        };
        let tickets = match settings.login.as_ref().map(|login| &login.proof) {
            Some(Proof::Tickets { options, conf, .. }) => {
                let login = system::Login::Options(options.clone());
                Some(Keeper::new(login, (**conf).clone()))
            }
            _ => None,
        };
        Self {
            settings,
            gate,
            tickets,
        }
    }
}

/// Gets what this server needs to log in at another one. Call this before connecting, because servers
/// wait only for a while on a connection.
pub async fn prepare(logins: &Logins, host: &str) -> io::Result<()> {
    let proof = logins.settings.login.as_ref().map(|login| &login.proof);
    match (proof, &logins.tickets) {
        (Some(Proof::Tickets { service, .. }), Some(tickets)) => {
            kerberos::ticket(tickets, service, host).await.map(drop)
        }
        _ => Ok(()),
    }
}

/// Has a ticket for a host fetched in the background, if this server logs in with tickets.
pub fn prepare_ahead(logins: &Logins, host: &str) {
    let proof = logins.settings.login.as_ref().map(|login| &login.proof);
    if let (Some(Proof::Tickets { service, .. }), Some(tickets)) = (proof, &logins.tickets) {
        kerberos::want(tickets, service, host);
    }
}

/// Returns an error if this server needs a ticket for a host, and has none.
pub fn missing_ticket(logins: &Logins, host: &str) -> Option<io::Error> {
    match &logins.settings.login.as_ref()?.proof {
        Proof::Tickets { service, .. } => {
            kerberos::missing(logins.tickets.as_ref()?, service, host)
        }
        Proof::Password { .. } => None,
    }
}

/// Logs in at another server, if the settings ask for it. `host`: the one in its server line.
pub async fn log_in(logins: &Logins, wire: &mut Wire, host: &str) -> io::Result<()> {
    let Some(login) = &logins.settings.login else {
        return Ok(());
    };
    let place = format!(
        "section {} of {}",
        login.section,
        logins.settings.file.display()
    );
    match (&login.proof, &logins.tickets) {
        (Proof::Password { user, password }, _) => {
            prove_password(wire, (user, password), &place).await
        }
        (Proof::Tickets { service, .. }, Some(tickets)) => {
            kerberos::log_in(wire, tickets, service, host).await
        }
        (Proof::Tickets { .. }, None) => Err(insecure("there is nobody to get tickets")),
    }
}

/// Logs in with a password. `place`: where it is in the JAAS file.
async fn prove_password(
    wire: &mut Wire,
    (user, password): (&str, &Secret),
    place: &str,
) -> io::Result<()> {
    send(wire, UNDER_WAY, b"").await?;
    let (status, challenge) = receive(wire).await?.ok_or_else(closed)?;
    if status != UNDER_WAY {
        return Err(insecure(
            "that server could not begin to authenticate; its log says why",
        ));
    }
    let credentials = (user, password.reveal());
    let response = respond(Service::SERVERS, credentials, &challenge, &nonce()?)
        .map_err(|error| insecure(format!("{error}; use the same mechanism at all servers")))?;
    send(wire, UNDER_WAY, &response.token).await?;
    match receive(wire).await? {
        Some((DONE, token)) if response.proof.accepts(&token) => Ok(()),
        Some((DONE, _)) => Err(insecure(format!(
            "that server does not know the password of user {user:?}, which is in \
             {place}; find out which program answers there"
        ))),
        None => Err(insecure(format!(
            "it was closed during the login of user {user:?}; that server may have stopped, and else its log says why"
        ))),
        Some(_) => Err(insecure(format!(
            "that server refuses user {user:?}; compare username and password in \
             {place} here with user_{user} in section QuorumServer of the JAAS file \
             there"
        ))),
    }
}

/// The other server has ended the connection at the first token.
pub(super) fn closed() -> io::Error {
    insecure(
        "it was closed when this server began to authenticate; every server needs \
         quorum.auth.enableSasl=true before one has quorum.auth.learnerRequireSasl=true",
    )
}

/// Lets another server log in. One that does not begin to is accepted unless the settings ask for
/// it. `hosts`: those in the server lines.
pub async fn accept_login(logins: &Logins, wire: &mut Wire, hosts: &[Box<str>]) -> io::Result<()> {
    let settings = &logins.settings;
    let first = wire.peek(MAGIC.len());
    let first = match settings.is_required {
        // The caller has a time limit for the whole introduction.
        true => Some(first.await),
        false => tokio::time::timeout(SILENCE, first).await.ok(),
    };
    // Two servers may connect to each other at once, and then drop one connection.
    if matches!(first, Some(Ok([]))) && settings.is_required {
        return Err(ended());
    }
    if !first.is_some_and(|first| first.is_ok_and(|first| first.starts_with(&MAGIC))) {
        return match settings.is_required {
            false => Ok(()),
            true => Err(insecure(
                "it does not authenticate, but quorum.auth.serverRequireSasl=true asks for it; \
                 set quorum.auth.learnerRequireSasl=true at that server",
            )),
        };
    }
    let accounts = match (&settings.accepts, &logins.gate) {
        (Mechanism::DigestMd5(accounts), _) => accounts,
        (Mechanism::Kerberos(_), Some(gate)) => return kerberos::accept(wire, gate, hosts).await,
        (Mechanism::Kerberos(_), None) => return Err(insecure("this server has no keys")),
    };
    let mut acceptor = Acceptor::new(&nonce()?);
    loop {
        let (_, token) = receive(wire).await?.ok_or_else(ended)?;
        match acceptor.step(&token, accounts) {
            Ok(Step::Continue(challenge)) => send(wire, UNDER_WAY, &challenge).await?,
            Ok(Step::Done { token, .. }) => return send(wire, DONE, &token).await,
            Err(refusal) => {
                // The other end also notices that the connection ends.
                let _ = send(wire, FAILED, b"").await;
                return Err(explain(settings, &refusal));
            }
        }
    }
}

/// The other server has ended the connection before it was known.
pub(super) fn ended() -> io::Error {
    insecure("it ended before that server had authenticated; its log says why")
}

/// Names the place to look at.
fn explain(logins: &PeerLogins, refusal: &Refusal) -> io::Error {
    let (file, section) = (logins.file.display(), &logins.section);
    let step = match refusal {
        Refusal::WrongPassword(user) => format!(
            "make user_{user} in section {section} of {file} here equal to the password in \
             section QuorumLearner of the JAAS file there"
        ),
        Refusal::UnknownUser(user) => format!(
            "add user_{}=\"password\" to section {section} of {file} here, or correct the username \
             in section QuorumLearner of the JAAS file there",
            user.escape_debug()
        ),
        _ => "use DIGEST-MD5 at all servers".to_owned(),
    };
    insecure(format!("{refusal}; {step}"))
}

pub(super) async fn send(wire: &Wire, status: i32, token: &[u8]) -> io::Result<()> {
    let length = (token.len() as u32).to_be_bytes();
    let packet = [&MAGIC, &status.to_be_bytes()[..], &length, token].concat();
    wire.writer.write_all(&packet).await
}

/// Sends a packet without a token, whose length is -1.
pub(super) async fn send_none(wire: &Wire, status: i32) -> io::Result<()> {
    let packet = [&MAGIC, &status.to_be_bytes()[..], &[0xff; 4]].concat();
    wire.writer.write_all(&packet).await
}

/// Receives a status and a token. `None`: the other end has closed the connection.
pub(super) async fn receive(wire: &mut Wire) -> io::Result<Option<(i32, Vec<u8>)>> {
    let head = match wire.peek(HEAD).await {
        Ok(head) => head,
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(None),
        Err(error) => return Err(error),
    };
    let Some(head) = head.first_chunk::<HEAD>() else {
        return Ok(None);
    };
    let [start @ .., s0, s1, s2, s3, l0, l1, l2, l3] = *head;
    let length = i32::from_be_bytes([l0, l1, l2, l3]);
    // A missing token has the length -1.
    let length = usize::try_from(length.max(0)).unwrap_or(usize::MAX);
    if start != MAGIC || length > MAX_TOKEN {
        return Err(insecure(
            "it sends something else than SASL; use the same settings quorum.auth.* at all servers",
        ));
    }
    let whole = HEAD + length;
    if wire.peek(whole).await?.len() < whole {
        return Ok(None);
    }
    let token = wire.take(whole).split_off(HEAD);
    Ok(Some((i32::from_be_bytes([s0, s1, s2, s3]), token)))
}

fn nonce() -> io::Result<Nonce> {
    let mut nonce = [0; 30];
    getrandom::fill(&mut nonce).map_err(io::Error::other)?;
    Ok(nonce)
}
