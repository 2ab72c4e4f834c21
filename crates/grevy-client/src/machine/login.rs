//! Logging in with SASL on a new connection, before anything else is sent. Source:
//! `ZooKeeperSaslClient`.

use super::action::{Failure, SessionState};
use super::session::{Phase, Session, write};
use super::time::Time;
#[cfg(feature = "kerberos")]
use grevy_kerberos::{Answer, Initiator};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, Xid};
use grevy_sasl::digest_md5::{Proof, Response, Service, respond};
use std::fmt;
#[cfg(feature = "kerberos")]
use std::sync::Arc;

/// A user's name and password for SASL DIGEST-MD5.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The name.
    pub user: String,
    /// The password.
    pub password: String,
}

/// Keeps the password out of logs.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// The source of a session's Kerberos tickets.
#[cfg(feature = "kerberos")]
pub trait Tickets: fmt::Debug + Send + Sync {
    /// Begins to log in at a server. Returns the exchange and its first token. `None`: there is no
    /// ticket at hand.
    fn begin(&self, host: &str) -> Option<(Initiator, Vec<u8>)>;

    /// The server does not accept the ticket.
    fn forget(&self, host: &str);
}

/// The credentials of a session, and how far this connection's login is.
#[derive(Debug, Default)]
pub(super) struct Login {
    method: Option<Method>,
    under_way: Option<UnderWay>,
    /// Hosts that have refused a ticket since the last login. Their next tickets are fresh.
    #[cfg(feature = "kerberos")]
    refusing: Vec<String>,
    /// Whether a server has ever accepted a ticket of this session.
    #[cfg(feature = "kerberos")]
    was_accepted: bool,
}

#[derive(Debug)]
enum Method {
    Password(Credentials),
    #[cfg(feature = "kerberos")]
    Tickets(Arc<dyn Tickets>),
}

#[derive(Debug)]
struct UnderWay {
    /// Whether the server that granted the session is read-only.
    is_read_only: bool,
    exchange: Exchange,
}

#[derive(Debug)]
enum Exchange {
    /// The server is to send its challenge for the password.
    Asked,
    /// The response was sent. The server's last token must prove that it knows the password, too.
    Answered(Proof),
    #[cfg(feature = "kerberos")]
    Kerberos(Initiator),
}

impl Login {
    /// Whether the next message belongs to a login.
    pub fn is_under_way(&self) -> bool {
        self.under_way.is_some()
    }

    /// Forgets the login of the last connection.
    pub fn reset(&mut self) {
        self.under_way = None;
    }
}

impl<T> Session<T> {
    /// Makes the session log in with SASL on each new connection. Call this right after
    /// [`new`](Self::new).
    pub fn log_in_as(&mut self, credentials: Credentials) {
        self.login.method = Some(Method::Password(credentials));
    }

    /// Makes the session log in with Kerberos on each new connection. Call this right after
    /// [`new`](Self::new).
    #[cfg(feature = "kerberos")]
    pub fn log_in_with(&mut self, tickets: Arc<dyn Tickets>) {
        self.login.method = Some(Method::Tickets(tickets));
    }

    /// Begins to log in, if the session has credentials. The error says why that is not possible.
    pub(super) fn begin_login(&mut self, is_read_only: bool) -> Result<bool, String> {
        let (exchange, token) = match &self.login.method {
            None => return Ok(false),
            Some(Method::Password(_)) => (Exchange::Asked, Vec::new()),
            #[cfg(feature = "kerberos")]
            Some(Method::Tickets(tickets)) => {
                let begun = tickets.begin(self.host());
                let (exchange, token) = begun.ok_or("the Kerberos ticket has expired")?;
                (Exchange::Kerberos(exchange), token)
            }
        };
        self.login.under_way = Some(UnderWay {
            is_read_only,
            exchange,
        });
        self.send_token(&token);
        Ok(true)
    }

    /// Handles the server's next token. The error says why the connection must end.
    pub(super) fn handle_token(&mut self, bytes: &[u8], now: Time) -> Result<(), String> {
        let unreadable = |error| format!("the server sent a message that cannot be read: {error}");
        let mut reader = Reader::new(bytes);
        let header = ReplyHeader::decode(&mut reader).map_err(unreadable)?;
        let Some(under_way) = self.login.under_way.take() else {
            return Ok(());
        };
        match ErrorCode::from_wire(header.err) {
            Some(ErrorCode::Ok) => {}
            Some(ErrorCode::AuthFailed | ErrorCode::SessionClosedRequireSaslAuth) => {
                #[cfg(feature = "kerberos")]
                if self.replace_ticket() {
                    return Err("the server refuses the Kerberos ticket; its log says why".into());
                }
                self.refuse();
                return Ok(());
            }
            _ => return Err(format!("the login failed with code {}", header.err)),
        }
        let is_read_only = under_way.is_read_only;
        let (exchange, answer) = match (under_way.exchange, reader.buffer().map_err(unreadable)?) {
            #[cfg(feature = "kerberos")]
            (Exchange::Kerberos(mut exchange), token) => {
                let answer = exchange.step(token).map_err(|error| error.to_string())?;
                let Answer::Send(answer) = answer else {
                    self.login.refusing.clear();
                    self.login.was_accepted = true;
                    self.serve(is_read_only, now);
                    return Ok(());
                };
                (Exchange::Kerberos(exchange), answer)
            }
            // Without a token, the server does not offer SASL, or let a failed client stay.
            (_, None) => {
                self.refuse();
                return Ok(());
            }
            (Exchange::Answered(proof), Some(token)) => {
                match proof.accepts(token) {
                    true => self.serve(is_read_only, now),
                    false => self.refuse(),
                }
                return Ok(());
            }
            (Exchange::Asked, Some(challenge)) => match self.respond(challenge) {
                Some(response) => (Exchange::Answered(response.proof), response.token),
                None => {
                    self.refuse();
                    return Ok(());
                }
            },
        };
        self.login.under_way = Some(UnderWay {
            is_read_only,
            exchange,
        });
        self.send_token(&answer);
        Ok(())
    }

    /// Answers a challenge for the password.
    fn respond(&mut self, challenge: &[u8]) -> Option<Response> {
        let mut nonce = [0; 30];
        for bytes in nonce.chunks_mut(8) {
            let random = self.chance.any().to_be_bytes();
            bytes.copy_from_slice(&random[..bytes.len()]);
        }
        match &self.login.method {
            Some(Method::Password(Credentials { user, password })) => {
                respond(Service::CLIENTS, (user, password), challenge, &nonce).ok()
            }
            _ => None,
        }
    }

    /// The host of the server to which the session is connecting.
    #[cfg(feature = "kerberos")]
    fn host(&self) -> &str {
        match &self.phase {
            Phase::Opening { server, .. } => &server.host,
            _ => "",
        }
    }

    /// Forgets a refused ticket, which may be older than the server's keys. Returns whether to try a fresh one.
    #[cfg(feature = "kerberos")]
    fn replace_ticket(&mut self) -> bool {
        let Some(Method::Tickets(tickets)) = &self.login.method else {
            return false;
        };
        let host = self.host().to_owned();
        tickets.forget(&host);
        if self.login.refusing.contains(&host) {
            return false;
        }
        self.login.refusing.push(host);
        // Programs may give up after the first round, so that round must settle the login.
        if !self.login.was_accepted {
            self.servers.repeat();
        }
        true
    }

    fn refuse(&mut self) {
        self.end(SessionState::AuthFailed, &Failure::AuthFailed);
    }

    fn send_token(&mut self, token: &[u8]) {
        debug_assert!(matches!(self.phase, Phase::Opening { .. }));
        let xid = Xid(self.next_xid);
        self.next_xid = self.next_xid.checked_add(1).unwrap_or(1);
        write(&mut self.output, xid, OpCode::Sasl, |out| {
            Some(token).encode(out);
        });
    }
}
