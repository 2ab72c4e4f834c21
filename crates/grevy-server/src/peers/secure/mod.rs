//! Security between servers: TLS, and SASL behind it.

mod kerberos;
mod sasl;
#[cfg(test)]
pub(super) mod tests;
mod tls;

pub use tls::explain_end;

use super::roster::{Roster, RosterEntry};
use crate::certificates;
use crate::config::PeerSecurity;
use crate::wire::Wire;
use grevy_proto::ServerId;
use grevy_proto::address::Reach;
use grevy_tls::Tls;
use parking_lot::RwLock;
use sasl::Logins;
use std::fmt;
use std::io;
use std::sync::Arc;
use tls::Encryption;
use tokio::net::TcpStream;

/// Checks who other servers are, and encrypts connections with them. The default does neither.
#[derive(Debug, Default)]
pub struct Security {
    encryption: Option<Encryption>,
    logins: Option<Logins>,
    /// The hosts in the server lines.
    hosts: RwLock<Arc<[Box<str>]>>,
}

impl Security {
    /// Uses TLS and SASL as configured, and reads the certificates.
    ///
    /// # Errors
    /// If a file or setting of TLS cannot be used.
    pub fn load(config: &PeerSecurity) -> Result<Self, grevy_tls::Error> {
        let encryption = match &config.tls {
            Some(config) => Some(Encryption::load(config.clone())?),
            None => None,
        };
        Ok(Self {
            encryption,
            logins: config.logins.clone().map(Logins::from),
            hosts: RwLock::default(),
        })
    }

    /// The certificates, if some connections use TLS.
    pub fn tls(&self) -> Option<Arc<Tls>> {
        self.encryption.as_ref().map(|it| it.tls.clone())
    }

    /// Finds out whether others may refuse this server because its certificate is for other hosts than
    /// its own server line has. Returns a warning for the operator.
    pub fn doubt_about_own_name(&self, me: ServerId, line: &RosterEntry) -> Option<String> {
        let encryption = self.encryption.as_ref()?;
        let mut hosts = line.election.iter().map(|at| &*at.host);
        // Some operators write 0.0.0.0 into the own line. The other servers have the name.
        let host = hosts.find(|host| Reach::of(host) != Reach::Nowhere)?;
        let own = encryption.own_for_other_hosts(&line.election)?;
        Some(format!(
            "other servers may refuse this one: its certificate in {} is for {}, but the line \
             server.{} has the host {host}; give this server a certificate for that host",
            own.path.display(),
            tls::list_of_hosts(&own.hosts()),
            me.0,
        ))
    }

    /// Whether other servers may refuse this one because of its certificate or password.
    pub fn is_on(&self) -> bool {
        self.encryption.is_some() || self.logins.is_some()
    }

    /// Takes up renewed certificates and keys, and renews tickets, until the task is dropped.
    pub async fn keep_fresh(self: Arc<Self>) {
        let certificates = async {
            if let Some(encryption) = &self.encryption {
                let security = self.clone();
                let renew = move |tls: &Tls| tls.renew_for_peers(&security.expected_hosts());
                certificates::keep_fresh_with(encryption.tls.clone(), "other servers", renew).await;
            }
        };
        let keys = async {
            if let Some(gate) = self.logins.as_ref().and_then(|logins| logins.gate.clone()) {
                gate.keep_fresh().await;
            }
        };
        let tickets = async {
            if let Some(tickets) = self
                .logins
                .as_ref()
                .and_then(|logins| logins.tickets.clone())
            {
                kerberos::keep_fresh(tickets).await;
            }
        };
        tokio::join!(certificates, keys, tickets);
    }

    /// The hosts of which other servers expect one in the own certificate. Empty if any may do.
    fn expected_hosts(&self) -> Arc<[Box<str>]> {
        let hosts = self.hosts.read().clone();
        // Only the other servers have this one's name if its own line says 0.0.0.0.
        let are_known = hosts.iter().all(|host| Reach::of(host) != Reach::Nowhere);
        match &self.encryption {
            Some(encryption) if are_known && encryption.checks_hosts() => hosts,
            _ => Arc::default(),
        }
    }

    /// Follows a new configuration.
    pub fn configure(&self, roster: &Roster) {
        let mut hosts: Vec<Box<str>> = Vec::new();
        for (_, member) in roster.iter() {
            for address in member.election.iter().chain(&member.quorum) {
                if !hosts.contains(&address.host) {
                    hosts.push(address.host.clone());
                }
            }
        }
        *self.hosts.write() = hosts.into();
    }

    /// Gets ready to follow each other voter, even if no KDC answers at that time. This server may never have called a new voter.
    pub(super) fn prepare_to_follow(&self, roster: &Roster, me: ServerId) {
        let Some(logins) = &self.logins else { return };
        let voters = roster.iter().filter(|(id, it)| it.votes && *id != me);
        for address in voters.filter_map(|(_, it)| it.quorum.first()) {
            if Reach::of(&address.host) != Reach::Nowhere {
                sasl::prepare_ahead(logins, &address.host);
            }
        }
    }

    /// Prepares a connection that this server has made.
    ///
    /// # Errors
    /// If it breaks, or the other end is not trusted.
    pub async fn dialled(&self, stream: TcpStream) -> io::Result<Wire> {
        let mut wire = Wire::from(stream);
        if let Some(encryption) = &self.encryption {
            let hosts = self.hosts.read().clone();
            encryption.dialled(&mut wire, &hosts).await?;
        }
        Ok(wire)
    }

    /// Prepares a connection that another server has made.
    ///
    /// # Errors
    /// If it breaks, or the other end is not trusted.
    pub async fn accepted(&self, stream: TcpStream) -> io::Result<Wire> {
        let mut wire = Wire::from(stream);
        if let Some(encryption) = &self.encryption {
            let hosts = self.hosts.read().clone();
            encryption.accepted(&mut wire, &hosts).await?;
        }
        Ok(wire)
    }

    /// Gets what this server needs to log in at a host. Call this before connecting.
    ///
    /// # Errors
    /// If this server cannot log in.
    pub async fn prepare(&self, host: &str) -> io::Result<()> {
        match &self.logins {
            Some(logins) => sasl::prepare(logins, host).await,
            None => Ok(()),
        }
    }

    /// Reason why the time to connect to a host ran out. Names the KDC if the ticket is still missing.
    pub(super) fn timed_out(&self, host: &str) -> io::Error {
        let missing = self
            .logins
            .as_ref()
            .and_then(|logins| sasl::missing_ticket(logins, host));
        missing.unwrap_or_else(|| io::ErrorKind::TimedOut.into())
    }

    /// Logs in at the other end, if this server should. `host`: the one in the other's server line.
    ///
    /// # Errors
    /// If the connection breaks, or the other end does not accept this server.
    pub async fn log_in(&self, wire: &mut Wire, host: &str) -> io::Result<()> {
        match &self.logins {
            Some(logins) => sasl::log_in(logins, wire, host).await,
            None => Ok(()),
        }
    }

    /// Reason why a connection ends whose server is not known after the time in the setting `limit`.
    pub fn too_late(&self, limit: &str) -> io::Error {
        let has_to_log_in = self
            .logins
            .as_ref()
            .is_some_and(|it| it.settings.is_required);
        io::Error::other(match has_to_log_in {
            false => format!("the server did not identify itself in time ({limit})"),
            true => format!(
                "the server did not identify itself and authenticate in time ({limit}); is \
                 quorum.auth.learnerRequireSasl=true set there?"
            ),
        })
    }

    /// Lets the other end log in. Returns without that if it need not.
    ///
    /// # Errors
    /// If the connection breaks, or the other end is not accepted.
    pub async fn accept_login(&self, wire: &mut Wire) -> io::Result<()> {
        match &self.logins {
            Some(logins) => {
                let hosts = self.hosts.read().clone();
                sasl::accept_login(logins, wire, &hosts).await
            }
            None => Ok(()),
        }
    }
}

/// Reason why a connection is not used, with the step that helps.
#[derive(Debug)]
struct Insecure(String);

impl fmt::Display for Insecure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Insecure {}

/// The reason may contain names from the other end, so it is kept on one line.
fn insecure(why: impl Into<String>) -> io::Error {
    let mut line = String::new();
    for c in why.into().chars() {
        match c {
            '"' | '\'' | '\\' => line.push(c),
            _ => line.extend(c.escape_debug()),
        }
    }
    io::Error::other(Insecure(line))
}

/// Whether the error says what to do about TLS or SASL, so that advice about addresses would
/// mislead.
pub fn is_insecure(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|it| it.is::<Insecure>())
}
