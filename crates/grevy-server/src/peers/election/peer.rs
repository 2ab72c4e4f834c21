//! The connection to one other server. Source: `QuorumCnxManager.handleConnection`.
//!
//! The server with the larger number dials and keeps the connection. The other one
//! dials only to be called back. Thus a server that has just started need not wait for the next
//! attempt of the others.

use super::flag::Flag;
use super::outbox::Outbox;
use super::pauses::{LONGEST, Pauses};
use super::rivals::Rivals;
use super::stream::{self, Connection};
use super::{Context, hello};
use crate::peers::connect::NoNameServer;
use crate::peers::{advice_after_dialling, reach, secure};
use crate::sockets;
use grevy_proto::HostPort;
use grevy_proto::ServerId;
use grevy_proto::address::Reach;
use parking_lot::Mutex;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::{info, warn};

/// Number of unanswered calls after which the log has a warning.
const UNANSWERED: u32 = 5;
/// A server that refuses this one ends the connection within this time.
const AT_ONCE: Duration = Duration::from_secs(1);
/// Time for an attempt to succeed after the other server has shown that it runs.
const GRACE: Duration = Duration::from_millis(500);
const REFUSED: &str = "that server ended it at once. If it refuses the certificate or password of \
                       this server, its log says so";

/// One other server, as its task and others see it.
#[derive(Debug)]
pub(super) struct Peer {
    server: ServerId,
    /// Messages for the server.
    pub(super) outbox: Outbox,
    contact: Mutex<Contact>,
    /// A new connection from the server, which may replace the present one.
    arrival: Mutex<Option<Connection>>,
    arrived: Notify,
    /// The server has called and wants to be called back.
    knocked: Flag,
    /// Asks the task to end a pause.
    hurried: Flag,
}

#[derive(Debug, Default)]
struct Contact {
    /// The server's addresses in the configuration; `None` if it is not in that.
    configured: Option<Vec<HostPort>>,
    /// The addresses that the server itself gave.
    told: Vec<HostPort>,
    /// The address from which it last asked to be called back.
    knocked_from: Option<SocketAddr>,
    /// The address from which it last called, or at which it last answered.
    seen: Option<IpAddr>,
    /// Whether it has asked to be called back, and was not called since.
    calls: bool,
    /// Whether to connect even if the server does not ask for it.
    wanted: bool,
}

impl Peer {
    pub(super) fn new(server: ServerId) -> Self {
        Self {
            server,
            outbox: Outbox::default(),
            contact: Mutex::default(),
            arrival: Mutex::default(),
            arrived: Notify::new(),
            knocked: Flag::default(),
            hurried: Flag::default(),
        }
    }

    /// Sets the addresses in the configuration, and whether a connection is wanted.
    pub(super) fn configure(&self, configured: Option<Vec<HostPort>>, wanted: bool) {
        let mut contact = self.contact.lock();
        let changed = contact.configured != configured || contact.wanted != wanted;
        // Another server may get the address that this one has left.
        if configured.is_some() && contact.configured != configured {
            contact.told.clear();
        }
        contact.configured = configured;
        contact.wanted = wanted;
        drop(contact);
        if changed {
            self.hurried.set();
        }
    }

    /// Whether the server is in the configuration.
    pub(super) fn is_member(&self) -> bool {
        self.contact.lock().configured.is_some()
    }

    /// Notes a call from a server with a larger number, whose connection is to be used.
    pub(super) fn arrive(&self, from: SocketAddr, connection: Connection) {
        self.contact.lock().seen = Some(from.ip());
        *self.arrival.lock() = Some(connection);
        self.arrived.notify_one();
    }

    /// Notes a call from a server with a smaller number, which is to be called back.
    pub(super) fn knock(&self, from: SocketAddr, told: Vec<HostPort>) {
        let mut contact = self.contact.lock();
        contact.knocked_from = Some(from);
        contact.calls = true;
        contact.seen = Some(from.ip());
        if !told.is_empty() {
            contact.told = told;
        }
        drop(contact);
        self.knocked.set();
    }

    /// Ends a pause, so that the task dials at once if there is no connection.
    pub(super) fn hurry(&self) {
        self.hurried.set();
    }

    /// The address from which the server last called, or at which it last answered.
    pub(super) fn seen(&self) -> Option<IpAddr> {
        self.contact.lock().seen
    }

    /// Whether the server was last seen at this address, and has its port.
    pub(super) fn is_at(&self, address: &HostPort) -> bool {
        let contact = self.contact.lock();
        let mut own = contact.configured.iter().flatten().chain(&contact.told);
        contact
            .seen
            .is_some_and(|seen| address.host.parse() == Ok(seen))
            && own.any(|own| own.port == address.port)
    }

    fn is_wanted(&self) -> bool {
        self.contact.lock().wanted
    }

    /// Keeps the connection for as long as it is wanted.
    pub(super) async fn run(&self, context: &Context) {
        match context.settings.me > self.server {
            true => self.call(context).await,
            false => self.be_called(context).await,
        }
    }

    /// Runs on the server with the larger number.
    async fn call(&self, context: &Context) {
        let mut pauses = Pauses::default();
        let mut rivals = Rivals::default();
        loop {
            match self.dial_anew_if_called(context).await {
                Ok(connection) => {
                    if self
                        .serve(context, connection, &mut rivals, pauses.taken() > 0)
                        .await
                    {
                        pauses.reset();
                    }
                }
                Err(error) => self.unreachable(context, &mut pauses, &error),
            }
            if !self.is_wanted() {
                return;
            }
            self.pause(pauses.next()).await;
        }
    }

    /// Dials, and begins anew once if the server calls meanwhile. It may have come back at another address, while the
    /// old one answers nothing until the time limit.
    async fn dial_anew_if_called(&self, context: &Context) -> io::Result<Connection> {
        self.knocked.clear();
        let called = async {
            self.knocked.taken().await;
            // The request stays open if the first attempt ends in time.
            self.knocked.set();
            tokio::time::sleep(GRACE).await;
        };
        tokio::select! {
            biased;
            dialled = self.dial(context) => return dialled,
            () = called => self.knocked.clear(),
        }
        self.dial(context).await
    }

    /// Runs on the server with the smaller number.
    async fn be_called(&self, context: &Context) {
        let mut pauses = Pauses::default();
        let mut rivals = Rivals::default();
        let mut pause = Duration::ZERO;
        let mut unanswered = 0;
        loop {
            tokio::select! {
                biased;
                connection = self.arrival() => {
                    unanswered = 0;
                    if self.serve(context, connection, &mut rivals, pauses.taken() > 0).await {
                        pauses.reset();
                    }
                    if !self.is_member() && self.arrival.lock().is_none() {
                        return;
                    }
                }
                called = self.ask_for_call(context, pause) => match called {
                    // The other server knows now that it should call. This connection is not used.
                    Some(Ok(_)) => unanswered += 1,
                    Some(Err(error)) => self.unreachable(context, &mut pauses, &error),
                    None => return,
                }
            }
            if unanswered == UNANSWERED {
                let own = context.own_addresses.read().clone();
                let own: Vec<String> = own.iter().map(HostPort::to_string).collect();
                warn!(
                    "server {} was called {unanswered} times and has not called back; check that \
                     it can connect to {}, the election address of this server. Look for a \
                     firewall, and for that name beside 127.0.1.1 in /etc/hosts{}",
                    self.server.0,
                    own.join(" or "),
                    match context.security.is_on() {
                        true => ". If it refuses this server, its log says why",
                        false => "",
                    }
                );
            }
            pause = pauses.next();
        }
    }

    /// Dials after a pause, as soon as a connection is wanted. Returns `None` if the server is no member.
    async fn ask_for_call(
        &self,
        context: &Context,
        pause: Duration,
    ) -> Option<io::Result<Connection>> {
        self.pause(pause).await;
        while !self.is_wanted() {
            if !self.is_member() {
                return None;
            }
            self.hurried.taken().await;
        }
        Some(self.dial(context).await)
    }

    async fn pause(&self, pause: Duration) {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = self.knocked.taken() => {}
            () = self.hurried.taken() => {}
        }
    }

    async fn arrival(&self) -> Connection {
        loop {
            if let Some(connection) = self.arrival.lock().take() {
                return connection;
            }
            self.arrived.notified().await;
        }
    }

    /// Connects and identifies this server. Looks up names each time.
    async fn dial(&self, context: &Context) -> io::Result<Connection> {
        let (configured, told, calls) = {
            let mut contact = self.contact.lock();
            let calls = std::mem::take(&mut contact.calls);
            (contact.configured.clone(), contact.told.clone(), calls)
        };
        let first = configured.as_ref().unwrap_or(&told);
        match self.dial_at(context, first, None, calls).await {
            // The other server's configuration may be newer than the one here.
            Err(error) if !told.is_empty() && told != *first => {
                let dialled = self.dial_at(context, &told, first.first(), calls).await;
                dialled.map_err(|other| more_telling(error, other))
            }
            other => other,
        }
    }

    /// `configured` names the other server for logins if that server only gave `0.0.0.0`.
    async fn dial_at(
        &self,
        context: &Context,
        given: &[HostPort],
        configured: Option<&HostPort>,
        calls: bool,
    ) -> io::Result<Connection> {
        let own = context.own_addresses.read().clone();
        let mut addresses = reach::addresses(given, self.seen(), &own);
        // Another server may have taken over the address from which this one called. That address is the last resort.
        let mut remembered = match calls {
            true => Vec::new(),
            false => std::mem::take(&mut addresses.then),
        };
        // Some name servers answer for a stopped container as in an outage. Its successor's votes would count twice.
        remembered.retain(|address| !context.has_other_at(self.server, address));
        // An address that the server gave long ago may belong to a successor, too.
        if configured.is_some() && !calls {
            let is_taken = |address: &HostPort| context.has_other_at(self.server, address);
            addresses.first.retain(|address| !is_taken(address));
        }
        let is_nameless = given.iter().all(|it| Reach::of(&it.host) == Reach::Nowhere);
        let named = configured.filter(|_| is_nameless);
        let host = named.or(addresses.first.first()).map_or("", |it| &it.host);
        let connection = match hello::dial(context, host, &addresses).await {
            Err(error) if has_cause::<NoNameServer>(&error) && !remembered.is_empty() => {
                let dialled = hello::dial(context, host, &remembered.into()).await;
                dialled.map_err(|other| more_telling(error, other))
            }
            other => other,
        }?;
        // The name servers may be down when this server needs the quorum port there.
        if let Some(address) = connection.wire.address {
            self.contact.lock().seen = Some(address.ip());
        }
        Ok(connection)
    }

    /// Uses the connection, and those that replace it, until one ends. Returns whether the last one
    /// was good: it brought a message, and did not end at once. `is_retry`: the one before was not.
    async fn serve(
        &self,
        context: &Context,
        mut connection: Connection,
        rivals: &mut Rivals,
        is_retry: bool,
    ) -> bool {
        let server = self.server;
        loop {
            let since = Instant::now();
            let was_heard = AtomicBool::new(false);
            let address = connection.wire.address;
            let machine = address.map(|address| address.ip());
            let address = name(address);
            // A server that does not trust this one ends each connection, and needs no line for each.
            let is_doubtful = is_retry && context.security.is_on();
            let tell = || info!("election connection with server {} at {address}", server.0);
            if !is_doubtful {
                tell();
            }
            context.events.election_peer(server, true);
            let take = |incoming| match incoming {
                Ok(message) => {
                    if !was_heard.swap(true, Ordering::Relaxed) && is_doubtful {
                        tell();
                    }
                    context.events.election_message(server, message);
                }
                Err(error) => context.complaints.warn(format_args!(
                    "ignoring a message from server {} at {address}: {error}",
                    server.0
                )),
            };
            tokio::select! {
                biased;
                (next, from) = self.replacement(context, rivals, &was_heard) => {
                    if rivals.replace(Instant::now()) {
                        warn!(
                            "server {0} keeps connecting from {from} while its connection at \
                             {address} is alive: do two servers have the id {0}?",
                            server.0
                        );
                    }
                    connection = next;
                }
                error = stream::exchange(&mut connection, &self.outbox, take) => {
                    context.events.election_peer(server, false);
                    let what = format!("election connection with server {} at {address} ended", server.0);
                    let was_heard = was_heard.load(Ordering::Relaxed);
                    let is_refused = !was_heard && since.elapsed() < AT_ONCE && context.security.is_on();
                    let refused = is_refused.then(|| REFUSED.to_owned());
                    match (secure::explain_end(&error).or(refused), machine) {
                        (Some(why), Some(machine)) => context.complaints.unusable(machine, what, why),
                        _ => info!("{what}: {error}"),
                    }
                    return was_heard && since.elapsed() >= LONGEST;
                }
            }
        }
    }

    /// Waits for a connection that replaces the present one, and returns it with its address.
    /// Either the other server has lost the present one, or two servers have the same number.
    async fn replacement(
        &self,
        context: &Context,
        rivals: &Rivals,
        was_heard: &AtomicBool,
    ) -> (Connection, String) {
        if let Some(end) = rivals.turn_ends() {
            tokio::time::sleep_until(end).await;
        }
        // Servers that start together call each other. The first request may be older than the
        // present connection. A server without a connection asks again.
        let mut may_have_crossed = true;
        loop {
            tokio::select! {
                connection = self.arrival() => {
                    let from = name(connection.wire.address);
                    return (connection, from);
                }
                () = self.knocked.taken() => {}
            }
            if may_have_crossed && !was_heard.load(Ordering::Relaxed) {
                may_have_crossed = false;
                self.contact.lock().calls = false;
                continue;
            }
            match self.dial(context).await {
                Ok(connection) => return (connection, name(self.contact.lock().knocked_from)),
                Err(error) => context.complaints.warn(format_args!(
                    "server {} asked to be called and cannot be reached: {error}",
                    self.server.0
                )),
            }
        }
    }

    fn unreachable(&self, context: &Context, pauses: &mut Pauses, error: &io::Error) {
        let now = Instant::now().into_std();
        let is_due = match crate::open_files::are_used_up() {
            true => pauses.takes_own_line(now),
            false => pauses.takes_line(now),
        };
        if is_due {
            let guess = "is it running, and is that address right?";
            let advice = advice_after_dialling(error, &*context.events, guess);
            warn!(
                "cannot reach the election port of server {}: {error}{advice}",
                self.server.0
            );
        }
        if !is_there(error) {
            pauses.shorten();
            context.events.election_peer(self.server, false);
        }
    }
}

/// Whether a server counts as running despite this error. Empty servers wait for one that loads its data, as they do without a
/// handshake. A server whose certificate or login fails is there, too, and may have data.
fn is_there(error: &io::Error) -> bool {
    secure::is_insecure(error) || has_cause::<hello::Unanswered>(error)
}

fn has_cause<Cause: std::error::Error + 'static>(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Cause>())
}

/// Chooses the error to report: that of the `configured` address, unless the server has answered only at the `other` one.
fn more_telling(configured: io::Error, other: io::Error) -> io::Error {
    match is_there(&other) && !is_there(&configured) {
        true => other,
        false => configured,
    }
}

fn name(address: Option<SocketAddr>) -> String {
    address.map_or("?".to_owned(), |address| {
        sockets::canonical(address).to_string()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_logged_in_their_usual_form() {
        for (address, expected) in [
            ("[::ffff:127.0.0.1]:3888", "127.0.0.1:3888"),
            ("10.0.0.1:3888", "10.0.0.1:3888"),
            ("[::1]:3888", "[::1]:3888"),
        ] {
            assert_eq!(name(Some(address.parse().unwrap())), expected);
        }
    }
}
