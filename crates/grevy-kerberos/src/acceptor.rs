//! The service's side of a login.
//!
//! | sent by | token |
//! | --- | --- |
//! | client | its ticket, and a proof that it knows the key in the ticket |
//! | service, if the client asks for it | a proof that the service can read the ticket |
//! | client, after that | empty |
//! | service | offers not to encrypt |
//! | client | agrees |
//! | service | nothing |

use crate::crypto::Key;
use crate::encryption::{self, Encryption};
use crate::gss::{self, Context, Side};
use crate::keytab::{Entry, Keytab};
use crate::messages::{
    Authenticator, Login, Proof, Sealed, Ticket, TicketPart, usage, write_reply,
};
use crate::principal::Principal;
use crate::random::Random;
use crate::refusal::Refusal;
use crate::replays::Mark;
use crate::time::Time;
use crate::{MAX_TOKEN, der};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use sha2::{Digest as _, Sha256};

/// Largest number of keys that are tried on one ticket.
const MAX_TRIES: usize = 8;

/// The offer after both sides know each other: no encryption, and tokens of up to 64 KiB.
const OFFER: [u8; 4] = [NO_LAYER, 1, 0, 0];
const NO_LAYER: u8 = 1;

/// The type of the checksum that GSSAPI puts into authenticators, the place of its flags, and the
/// flag of clients that want a proof of the service.
const GSS_CHECKSUM: i64 = 0x8003;
const GSS_FLAGS: usize = 20;
const GSS_MUTUAL: u8 = 2;

/// Everything around a service.
pub trait Host: fmt::Debug + Send + Sync {
    /// The present.
    fn now(&self) -> Time;

    /// The service's keys and settings.
    fn service(&self) -> Arc<Service>;

    /// Remembers a login; see [`Replays`](crate::Replays).
    ///
    /// # Errors
    ///
    /// If the login was there before, or if there are too many to remember.
    fn remember(&self, mark: Mark, now: Time) -> Result<(), Refusal>;

    /// Like [`Host::remember`], for a host that gives each client a share of its memory.
    ///
    /// # Errors
    ///
    /// If the login was there before, or if the client has too many.
    fn remember_of(&self, _client: &Principal, mark: Mark, now: Time) -> Result<(), Refusal> {
        self.remember(mark, now)
    }
}

/// A service's keys and settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// The keytab's name, for messages.
    pub file: String,
    /// The keys.
    pub keytab: Keytab,
    /// The only principal for which tickets are accepted; `None`: all in the keytab.
    pub principal: Option<Principal>,
    /// The encryption types that tickets may have.
    pub permitted: Vec<Encryption>,
    /// Largest difference between two clocks.
    pub skew: Duration,
}

/// Result of a client's token that was in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Send this token and wait for the next one.
    Continue(Vec<u8>),
    /// Send no token. The client has proven who it is.
    Done {
        /// The proven name.
        client: Principal,
        /// The name under which the client wants to act. Nobody has proven it.
        acts_as: String,
    },
}

/// One client's login.
pub struct Acceptor {
    random: Random,
    state: State,
}

enum State {
    New,
    /// The service has proven itself.
    Proven(Box<Agreed>),
    Offered(Box<Agreed>),
    Over,
}

/// A client that is known.
struct Agreed {
    client: Principal,
    context: Context,
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Acceptor")
    }
}

impl Acceptor {
    /// Starts an exchange. `seed`: bytes that nobody can guess, and that are used only once.
    pub fn new(seed: &[u8]) -> Self {
        Self {
            random: Random::new(seed),
            state: State::New,
        }
    }

    /// Handles the client's next token.
    ///
    /// # Errors
    ///
    /// If the client is not accepted. The exchange is over then.
    pub fn step(&mut self, token: &[u8], host: &dyn Host) -> Result<Step, Refusal> {
        if token.len() > MAX_TOKEN {
            self.state = State::Over;
            return Err(Refusal::Malformed);
        }
        match core::mem::replace(&mut self.state, State::Over) {
            State::New => self.begin(token, host),
            State::Proven(agreed) if token.is_empty() => Ok(self.offer(agreed)),
            State::Proven(_) => Err(Refusal::Malformed),
            State::Offered(agreed) => agreed.finish(token),
            State::Over => Err(Refusal::Over),
        }
    }

    fn begin(&mut self, token: &[u8], host: &dyn Host) -> Result<Step, Refusal> {
        let login = match gss::unframe(token) {
            Some((gss::LOGIN, message)) => Login::read(message).map_err(malformed)?,
            Some(_) => return Err(Refusal::Malformed),
            None => return Err(Refusal::NoKerberos),
        };
        let (now, service) = (host.now(), host.service());
        let ticket = service.open(&login.ticket)?;
        let session = ticket.check(&login.ticket.service, &service, now)?;
        let proof = &login.authenticator;
        let plain = session.decrypt(usage::LOGIN, &proof.cipher);
        let plain = plain.ok_or(Refusal::Malformed)?;
        let proof = Authenticator::read(&plain).map_err(malformed)?;
        let client = ticket.client;
        if proof.client != client {
            return Err(Refusal::Malformed);
        }
        if proof.time.distance(now) > service.skew {
            return Err(Refusal::Clocks {
                client,
                theirs: proof.time,
                ours: now,
            });
        }
        let flags = match &proof.checksum {
            Some((GSS_CHECKSUM, sum)) => sum.get(GSS_FLAGS).copied(),
            _ => None,
        };
        let flags = flags.ok_or(Refusal::Malformed)?;
        let is_mutual = login.options & Login::MUTUAL != 0 || flags & GSS_MUTUAL != 0;
        let clients_key = proof.key.unwrap_or(session);
        let context = |key, is_services_key, sequence| Context {
            key,
            is_services_key,
            sequence,
            side: Side::Service,
        };
        if !is_mutual {
            let hash: [u8; 32] = Sha256::digest(&login.authenticator.cipher).into();
            host.remember_of(&client, core::array::from_fn(|at| hash[at]), now)?;
            let context = context(clients_key, false, proof.sequence);
            return Ok(self.offer(Box::new(Agreed { client, context })));
        }
        // Repeating this login does not give away the new key, so it need not be remembered.
        let new_key = Key::random(clients_key.kind(), self.random.draw());
        let sequence = u32::from_be_bytes(self.random.draw()) >> 2;
        let answer = Proof {
            time: proof.time,
            key: Some(new_key),
            sequence,
        };
        let answer = answer.write();
        let random = &mut self.random;
        let sealed = Sealed::new(&session, usage::LOGIN_REPLY, None, &answer, random);
        let context = context(new_key, true, sequence);
        self.state = State::Proven(Box::new(Agreed { client, context }));
        let reply = write_reply(&sealed);
        Ok(Step::Continue(gss::frame(gss::REPLY, &reply)))
    }

    fn offer(&mut self, agreed: Box<Agreed>) -> Step {
        let token = agreed.context.wrap(&OFFER);
        self.state = State::Offered(agreed);
        Step::Continue(token)
    }
}

impl Agreed {
    fn finish(self, token: &[u8]) -> Result<Step, Refusal> {
        let choice = self.context.unwrap(token).ok_or(Refusal::Malformed)?;
        let [layer, _, _, _, name @ ..] = &choice[..] else {
            return Err(Refusal::Malformed);
        };
        if *layer != NO_LAYER {
            return Err(Refusal::Layer(self.client));
        }
        let acts_as = String::from_utf8(name.to_vec()).map_err(|_| Refusal::Malformed)?;
        Ok(Step::Done {
            client: self.client,
            acts_as,
        })
    }
}

impl Service {
    /// Decrypts a ticket.
    fn open(&self, ticket: &Ticket) -> Result<TicketPart, Refusal> {
        let Ticket { service, part } = ticket;
        let is_ours = |entry: &&Entry| {
            let only = self.principal.as_ref();
            entry.principal.is_like(service) && only.is_none_or(|only| only.is_like(service))
        };
        let own: Vec<&Entry> = self.keytab.entries.iter().filter(is_ours).collect();
        if own.is_empty() {
            let known = match &self.principal {
                Some(only) => Vec::from([only.clone()]),
                None => self.keytab.principals().into_iter().cloned().collect(),
            };
            return Err(Refusal::OtherService {
                asked: service.clone(),
                known,
                file: self.file.clone(),
            });
        }
        let kind = encryption::name(part.kind);
        let number = Encryption::from_number(part.kind);
        if !number.is_some_and(|number| self.permitted.contains(&number)) {
            return Err(Refusal::WeakTicket {
                service: service.clone(),
                kind,
            });
        }
        let mut fitting: Vec<(u32, &Key)> = own
            .iter()
            .filter(|entry| entry.kind == part.kind)
            .filter_map(|entry| Some((entry.version, entry.key.as_ref()?)))
            .collect();
        // The right version first, then the newest. Some files have only the last byte of it.
        fitting.sort_by_key(|(version, _)| (Some(*version) != part.version, u32::MAX - version));
        let mut tries = fitting.iter().take(MAX_TRIES);
        let plain = tries.find_map(|(_, key)| key.decrypt(usage::TICKET, &part.cipher));
        match plain {
            Some(plain) => TicketPart::read(&plain).map_err(malformed),
            None => Err(Refusal::NoKey {
                service: service.clone(),
                kind,
                asked: part.version,
                newest: fitting.iter().map(|(version, _)| *version).max(),
                file: self.file.clone(),
            }),
        }
    }
}

impl TicketPart {
    /// Checks whether the ticket is good now, and returns its key.
    fn check(&self, of: &Principal, service: &Service, now: Time) -> Result<Key, Refusal> {
        let client = || self.client.clone();
        let is_early = self.start > now && self.start.distance(now) > service.skew;
        if is_early || self.flags & Self::INVALID != 0 {
            return Err(Refusal::NotYetValid(client()));
        }
        if now > self.end && now.distance(self.end) > service.skew {
            return Err(Refusal::Expired(client(), self.end));
        }
        if self.is_transited && self.flags & Self::TRANSIT_CHECKED == 0 {
            return Err(Refusal::Untrusted(client()));
        }
        if self.client.is_anonymous() {
            return Err(Refusal::Anonymous);
        }
        let key = self
            .key
            .filter(|key| service.permitted.contains(&key.kind()));
        key.ok_or_else(|| Refusal::WeakTicket {
            service: of.clone(),
            kind: "a session key of another type",
        })
    }
}

fn malformed(_: der::Malformed) -> Refusal {
    Refusal::Malformed
}
