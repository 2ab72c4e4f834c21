//! Kerberos between servers, in the packets of SASL. Source: `SaslQuorumServerCallbackHandler`,
//! `SecurityUtils`.

use super::insecure;
use super::sasl::{DONE, FAILED, UNDER_WAY, closed, ended, receive, send, send_none};
use crate::kerberos::Gate;
use crate::wire::Wire;
use grevy_kerberos::system::{self, Keeper, KeeperError};
use grevy_kerberos::{Acceptor, Answer, Credential, Initiator, Principal, Step};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tracing::warn;

/// Gets a ticket for another server, unless there is one. `service`: the setting for its principal.
/// `host`: the one in its server line.
pub async fn ticket(
    tickets: &Arc<Keeper>,
    service: &str,
    host: &str,
) -> io::Result<(Principal, Arc<Credential>)> {
    let service = principal(tickets, service, host).map_err(|error| insecure(error.to_string()))?;
    let (keeper, wanted) = (tickets.clone(), service.clone());
    // The KDC may take its time.
    let ticket = tokio::task::spawn_blocking(move || keeper.ticket(&wanted)).await;
    let ticket = ticket.map_err(io::Error::other)?.map_err(|error| {
        insecure(format!(
            "this server has no Kerberos ticket for {service}: {error}"
        ))
    })?;
    Ok((service, ticket))
}

/// Has the ticket for a host fetched with the next renewal.
pub fn want(tickets: &Keeper, service: &str, host: &str) {
    // A connection to that host reports a bad name.
    if let Ok(service) = principal(tickets, service, host) {
        tickets.want(&service);
    }
}

/// Returns an error that names the KDCs, unless the ticket for a host has arrived.
pub fn missing(tickets: &Keeper, service: &str, host: &str) -> Option<io::Error> {
    let service = principal(tickets, service, host).ok()?;
    if tickets.known(&service).is_some() {
        return None;
    }
    let kdcs = tickets.conf().kdcs(&service.realm);
    let kdcs: Vec<_> = kdcs.iter().map(ToString::to_string).collect();
    Some(insecure(format!(
        "this server has no Kerberos ticket for {service}: no KDC ({}) has given one in time; \
         check the KDC, and kdc in krb5.conf",
        kdcs.join(", ")
    )))
}

/// Logs in at another server. `service`: the setting for its principal. `host`: the one in its
/// server line.
pub async fn log_in(
    wire: &mut Wire,
    tickets: &Arc<Keeper>,
    service: &str,
    host: &str,
) -> io::Result<()> {
    let (service, ticket) = ticket(tickets, service, host).await?;
    let (mut exchange, mut token) = Initiator::new(&ticket, system::now(), &system::seed());
    let mut has_answered = false;
    loop {
        send(wire, UNDER_WAY, &token).await?;
        let answer = receive(wire).await?;
        let (status, answer) = answer.ok_or_else(if has_answered { ended } else { closed })?;
        has_answered = true;
        if status == FAILED {
            // The other server may have new keys. If not, this ticket may be the only one until a KDC answers again.
            tickets.replace(&service);
            let client = &ticket.client;
            return Err(insecure(format!(
                "that server refuses the Kerberos ticket of {client} for {service}; its log says why"
            )));
        }
        match exchange.step(Some(&answer)) {
            Ok(Answer::Send(next)) if status == UNDER_WAY => token = next,
            Ok(Answer::Done) if status == DONE => return Ok(()),
            Ok(_) => {
                return Err(insecure(
                    "it ended the login too early; find out what answers there",
                ));
            }
            Err(distrust) => return Err(insecure(distrust.to_string())),
        }
    }
}

/// Pause between looks at the tickets.
const PAUSE: Duration = Duration::from_secs(60);

/// Renews tickets long before they expire, until the task is dropped. So the ensemble finds a new
/// leader even if no KDC answers at that moment.
pub async fn keep_fresh(tickets: Arc<Keeper>) {
    let mut reported = None;
    loop {
        tokio::time::sleep(PAUSE).await;
        let keeper = tickets.clone();
        let Ok(renewal) = tokio::task::spawn_blocking(move || keeper.refresh()).await else {
            return;
        };
        let failure = renewal.err().map(|error| error.to_string());
        if let Some(why) = failure.as_ref().filter(|_| failure != reported) {
            warn!(
                "this server's Kerberos tickets for other servers cannot be renewed: {why}. Check the \
                 KDC: without a valid ticket, this server cannot join a new leader"
            );
        }
        reported = failure;
    }
}

/// The principal of another server.
fn principal(tickets: &Keeper, setting: &str, host: &str) -> Result<Principal, KeeperError> {
    let (name, realm) = match setting.split_once('@') {
        Some((name, realm)) => (name, Some(realm)),
        None => (setting, None),
    };
    let (service, instance) = name.split_once('/').unwrap_or((name, "_HOST"));
    let host = if instance == "_HOST" { host } else { instance };
    let mut principal = tickets.service(service, host)?;
    if let Some(realm) = realm {
        realm.clone_into(&mut principal.realm);
    }
    Ok(principal)
}

/// Lets another server log in. Its principal must have a host in `hosts`, because everybody in the
/// realm can get a ticket.
pub async fn accept(wire: &mut Wire, gate: &Gate, hosts: &[Box<str>]) -> io::Result<()> {
    let mut acceptor = Acceptor::new(&system::seed());
    loop {
        let (_, token) = receive(wire).await?.ok_or_else(ended)?;
        let judged = match acceptor.step(&token, gate) {
            Ok(Step::Continue(answer)) => {
                send(wire, UNDER_WAY, &answer).await?;
                continue;
            }
            Ok(Step::Done { client, acts_as }) => judge(&client, &acts_as, gate, hosts),
            Err(refusal) => Err(refusal.to_string()),
        };
        return match judged {
            Ok(()) => send_none(wire, DONE).await,
            Err(why) => {
                // The other end also notices that the connection ends.
                let _ = send(wire, FAILED, b"").await;
                Err(insecure(why))
            }
        };
    }
}

/// Whether a client is a server of this ensemble.
fn judge(client: &Principal, acts_as: &str, gate: &Gate, hosts: &[Box<str>]) -> Result<(), String> {
    if !acts_as.is_empty() && acts_as != client.to_string() {
        return Err(format!(
            "{client} wants to act as {acts_as:?}, which no server does"
        ));
    }
    let is_known = |host: &String| hosts.iter().any(|known| known.eq_ignore_ascii_case(host));
    let is_server = matches!(&client.parts[..], [_, host] if is_known(host));
    if !is_server {
        return Err(format!(
            "{client} is no server of this ensemble: its principal must be NAME/HOST, with a host \
             that is in a server.N line here ({})",
            hosts.join(", ")
        ));
    }
    if !gate.is_of_realm(&client.realm) {
        return Err(format!("{client} is of another realm than this server"));
    }
    Ok(())
}
