//! The task behind a client. It owns the session's machine, and moves values between the machine,
//! the connection and the handles.

use crate::address::HostPort;
use crate::dns::Service;
use crate::link::{Event, Link, takes_writes};
use crate::machine::{
    Action, Failure, NodeEvent, Options, Request, Session, SessionState, Ticket, Time, WatchKind,
    WatcherId, WatcherType,
};
use crate::metrics::SharedMetrics;
use crate::pending::Pending;
use crate::security::Security;
use grevy_proto::{SessionId, Zxid};
use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, info, warn};

/// Largest number of commands that are taken before their requests are sent.
const BATCH: usize = 256;

/// A command from a handle.
pub(crate) enum Command {
    Request {
        request: Request,
        /// The watcher, and the channel for its events, if the request leaves a watch.
        events: Option<(WatcherId, UnboundedSender<News>)>,
        pending: Pending,
        /// Whether it is a read that must show all that was acknowledged before.
        is_latest: bool,
    },
    Auth {
        scheme: String,
        secret: Option<Vec<u8>>,
        pending: Pending,
    },
    Unwatch(WatcherId),
    Forget {
        which: WatcherType,
        path: String,
        reply: oneshot::Sender<Vec<WatchKind>>,
    },
    Leave,
    ChangeServer,
    Close,
}

/// An event in the life of a session, for its [listener](crate::Connector::listener).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SessionEvent {
    /// The state of the session has changed.
    State {
        /// The new state.
        state: SessionState,
        /// The session timeout; before there is a session, the requested one.
        timeout: Duration,
    },
    /// Each server was tried without success, for these reasons. The client keeps trying.
    Unreachable(Arc<str>),
    /// A znode that the listener watches has changed. Its path is the server's: the chroot does not
    /// apply.
    Node(NodeEvent),
}

pub(crate) type Listener = Arc<dyn Fn(&SessionEvent) + Send + Sync>;

/// A message to a watcher.
#[derive(Debug)]
pub(crate) enum News {
    Event(NodeEvent),
    Resumed,
    Reached(Zxid),
    End(Option<Failure>),
}

/// State of the session that handles can see.
#[derive(Debug, Clone)]
pub(crate) struct Status {
    pub state: SessionState,
    pub ticket: Option<Ticket>,
    pub timeout: Duration,
    /// Server that serves the session, or was tried last.
    pub server: Option<HostPort>,
    /// Reason why the last round of attempts failed; `None` while connected and at first.
    pub unreachable: Option<Arc<str>>,
}

/// Runs a session until it is over and no handle is left.
pub(crate) struct Driver {
    session: Session<Pending>,
    start: Instant,
    link: Link,
    security: Security,
    /// The task that keeps Kerberos tickets fresh. Dropping the set ends it.
    #[cfg(feature = "kerberos")]
    refreshing: tokio::task::JoinSet<()>,
    /// The DNS service that lists the servers, if the connection string names one.
    service: Option<Service>,
    probe: Option<Pin<Box<dyn Future<Output = bool> + Send>>>,
    watchers: HashMap<WatcherId, UnboundedSender<News>>,
    status: watch::Sender<Status>,
    listener: Option<Listener>,
    commands: UnboundedReceiver<Command>,
    metrics: SharedMetrics,
}

/// The handles' channels to the task.
pub(crate) struct Controls {
    /// Sends commands to the task.
    pub commands: UnboundedSender<Command>,
    pub status: watch::Receiver<Status>,
    pub metrics: SharedMetrics,
}

/// Event that woke the task.
enum Wake {
    Link(Outcome),
    Commands(usize),
    Probed(bool),
    Found(io::Result<Vec<HostPort>>),
    Timeout,
}

enum Outcome {
    Handled,
    Lost(String),
}

impl Driver {
    /// Also returns the controls for handles.
    pub fn new(
        options: Options,
        request_timeout: Option<Duration>,
        security: Security,
        seed: u64,
        listener: Option<Listener>,
    ) -> (Self, Controls) {
        let (sender, commands) = unbounded_channel();
        let service = Service::among(&options.servers, &security.transport);
        let mut session = Session::new(options, seed, Time(0));
        if let Some(limit) = request_timeout {
            session.limit_requests(limit);
        }
        #[cfg(feature = "sasl")]
        if let Some(credentials) = &security.sasl {
            session.log_in_as(credentials.clone());
        }
        #[cfg(feature = "kerberos")]
        if let Some(kerberos) = &security.kerberos {
            session.log_in_with(Arc::new(kerberos.clone()));
        }
        let (status, receiver) = watch::channel(Status {
            state: SessionState::Disconnected,
            ticket: session.ticket().cloned(),
            timeout: session.timeout(),
            server: None,
            unreachable: None,
        });
        let driver = Self {
            session,
            start: Instant::now(),
            link: Link::new(security.clone()),
            security,
            #[cfg(feature = "kerberos")]
            refreshing: tokio::task::JoinSet::new(),
            service,
            probe: None,
            watchers: HashMap::new(),
            status,
            listener,
            commands,
            metrics: SharedMetrics::default(),
        };
        let controls = Controls {
            commands: sender,
            status: receiver,
            metrics: driver.metrics.clone(),
        };
        (driver, controls)
    }

    pub async fn run(mut self) {
        let mut batch = Vec::new();
        let mut has_handles = true;
        let mut was_link = false;
        if self.service.is_none() {
            // Slow lookups would otherwise outlast one attempt after another.
            self.security.transport.expect(self.session.servers());
        }
        loop {
            self.act();
            if !has_handles && self.status.borrow().state.is_over() {
                return;
            }
            // The connection may never rest, so waiting commands take turns with it.
            let wake = match was_link && has_handles && self.has_commands() {
                true => Wake::Commands(self.commands.recv_many(&mut batch, BATCH).await),
                false => self.wait(&mut batch, has_handles).await,
            };
            was_link = matches!(wake, Wake::Link(_));
            let now = self.now();
            match wake {
                Wake::Link(Outcome::Handled) => self.session.ping_if_due(now),
                Wake::Link(Outcome::Lost(reason)) => self.session.handle_lost(&reason, now),
                // No handle is left.
                Wake::Commands(0) => {
                    has_handles = false;
                    self.session.handle_close(now);
                }
                Wake::Commands(_) => {
                    for command in batch.drain(..) {
                        self.command(command, now);
                    }
                }
                Wake::Probed(takes_writes) => {
                    self.probe = None;
                    self.session.handle_probed(takes_writes, now);
                }
                Wake::Found(Ok(servers)) => {
                    let has_new = servers
                        .iter()
                        .any(|it| !self.session.servers().contains(it));
                    self.session.handle_servers(servers, now);
                    if has_new {
                        self.prepare_for_other_servers();
                    }
                }
                Wake::Found(Err(error)) if self.session.needs_servers() => {
                    self.session.handle_lost(&error.to_string(), now);
                }
                Wake::Found(Err(error)) => {
                    warn!(%error, "cannot look for new servers");
                }
                Wake::Timeout => self.session.handle_timeout(now),
            }
        }
    }

    /// Whether a command waits, or the last handle is gone.
    fn has_commands(&self) -> bool {
        !self.commands.is_empty() || self.commands.is_closed()
    }

    /// Waits for the next event. Data from the connection comes before timeouts: after a long sleep
    /// of this process, the server may well have answered. Commands come last, because they may
    /// never end.
    async fn wait(&mut self, batch: &mut Vec<Command>, has_handles: bool) -> Wake {
        let deadline = self.session.next_timeout();
        let timeout = async {
            match deadline {
                Some(at) => {
                    tokio::time::sleep_until(self.start + Duration::from_micros(at.0)).await
                }
                None => std::future::pending().await,
            }
        };
        let probe = async {
            match &mut self.probe {
                Some(probe) => probe.await,
                None => std::future::pending().await,
            }
        };
        let is_over = self.status.borrow().state.is_over();
        let service = self.service.as_mut().filter(|_| !is_over);
        let found = async {
            match service {
                Some(service) => service.found().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            event = self.link.event() => {
                let now = Time(elapsed(self.start));
                Wake::Link(match event {
                    Event::Opened => {
                        self.session.handle_opened();
                        Outcome::Handled
                    }
                    Event::Received(bytes) => {
                        self.session.handle_received(bytes, now);
                        Outcome::Handled
                    }
                    Event::Lost(reason) => Outcome::Lost(reason),
                })
            }
            takes_writes = probe => Wake::Probed(takes_writes),
            found = found => Wake::Found(found),
            () = timeout => Wake::Timeout,
            count = self.commands.recv_many(batch, BATCH), if has_handles => Wake::Commands(count),
        }
    }

    fn command(&mut self, command: Command, now: Time) {
        match command {
            Command::Request {
                request,
                events,
                pending,
                is_latest,
            } => {
                self.metrics.change(|metrics| metrics.requests += 1);
                self.watchers.extend(events);
                match is_latest {
                    true => self.session.handle_latest(request, pending, now),
                    false => self.session.handle_request(request, pending, now),
                }
            }
            Command::Auth {
                scheme,
                secret,
                pending,
            } => {
                self.metrics.change(|metrics| metrics.requests += 1);
                match secret {
                    Some(secret) => self.session.handle_auth(scheme, secret, pending, now),
                    None => self
                        .session
                        .handle_auth_without_secret(scheme, pending, now),
                }
            }
            Command::Forget { which, path, reply } => {
                // The caller may have stopped waiting.
                drop(reply.send(self.session.handle_forget(which, &path)));
            }
            Command::Leave => self.session.handle_leave(),
            Command::ChangeServer => self.session.handle_change_server(now),
            Command::Unwatch(watcher) => {
                self.watchers.remove(&watcher);
                self.session.handle_unwatch(watcher, now);
            }
            Command::Close => self.session.handle_close(now),
        }
    }

    /// Carries out the actions of the machine.
    fn act(&mut self) {
        loop {
            while let Some((watcher, zxid)) = self.session.poll_reached() {
                self.tell(watcher, News::Reached(zxid));
            }
            let Some(action) = self.session.poll_action() else {
                break;
            };
            match action {
                Action::Connect(server) => {
                    debug!(%server, "connecting");
                    self.status.send_if_modified(|status| {
                        status.server = Some(server.clone());
                        // Nobody waits for this.
                        false
                    });
                    match (server.service(), &mut self.service) {
                        (Some(_), Some(service)) => service.look_now(),
                        _ => self.link.open(server),
                    }
                }
                Action::Disconnect => self.link.close(),
                Action::Probe(server) => {
                    let security = self.security.clone();
                    self.probe = Some(Box::pin(takes_writes(server, security)));
                }
                Action::Reply(pending, outcome) => {
                    let time = pending.asked.elapsed();
                    self.metrics.change(|metrics| metrics.count(&outcome, time));
                    pending.answer(outcome);
                }
                Action::Event(WatcherId::LISTENER, event) => {
                    self.tell_listener(&SessionEvent::Node(event));
                }
                Action::Event(watcher, event) => {
                    self.metrics.change(|metrics| metrics.events += 1);
                    self.tell(watcher, News::Event(event));
                }
                Action::Resumed(watcher) => self.tell(watcher, News::Resumed),
                Action::Unwatched(watcher, why) => {
                    self.tell(watcher, News::End(why));
                    self.watchers.remove(&watcher);
                }
                Action::State(state) => {
                    let ticket = self.session.ticket().cloned();
                    let timeout = self.session.timeout();
                    let server = self.session.server().cloned();
                    if state.is_connected() {
                        self.metrics.change(|metrics| metrics.connections += 1);
                    }
                    self.prepare_for_other_servers();
                    trace(state, ticket.as_ref(), timeout);
                    self.tell_listener(&SessionEvent::State { state, timeout });
                    self.status.send_modify(|status| {
                        status.state = state;
                        status.ticket = ticket;
                        status.timeout = timeout;
                        if server.is_some() {
                            status.server = server;
                        }
                        if state.is_connected() {
                            status.unreachable = None;
                        }
                    });
                }
                Action::Unreachable(reason) => {
                    warn!(%reason, "no server can be reached, trying again");
                    self.metrics.change(|metrics| metrics.unreachable += 1);
                    if let Some(service) = &mut self.service {
                        service.look_for_others();
                    }
                    self.tell_listener(&SessionEvent::Unreachable(reason.clone()));
                    self.status
                        .send_modify(|status| status.unreachable = Some(reason));
                }
            }
        }
        if let Some(bytes) = self.session.poll_transmit() {
            self.link.send(bytes);
        }
    }

    /// Has the names of all servers looked up, and keeps their Kerberos tickets fresh, but only while the session is connected.
    fn prepare_for_other_servers(&mut self) {
        if self.session.server().is_some() {
            self.security.transport.expect(self.session.servers());
        }
        #[cfg(feature = "kerberos")]
        if let Some(kerberos) = &self.security.kerberos {
            self.refreshing = tokio::task::JoinSet::new();
            if self.session.server().is_some() {
                let servers = self.session.servers().to_vec();
                self.refreshing.spawn(kerberos.clone().keep_fresh(servers));
            }
        }
    }

    fn tell_listener(&self, event: &SessionEvent) {
        if let Some(listener) = &self.listener {
            listener(event);
        }
    }

    /// Sends a message to a watcher, which may have stopped listening.
    fn tell(&self, watcher: WatcherId, news: News) {
        if let Some(sender) = self.watchers.get(&watcher) {
            drop(sender.send(news));
        }
    }

    fn now(&self) -> Time {
        Time(elapsed(self.start))
    }
}

/// Closes the session if the runtime ends before it, as when `main` returns. The last requests and
/// the end of the session are sent as far as the connection accepts them at once.
impl Drop for Driver {
    fn drop(&mut self) {
        if self.status.borrow().state.is_over() {
            return;
        }
        let now = self.now();
        while let Ok(command) = self.commands.try_recv() {
            self.command(command, now);
        }
        self.session.handle_close(now);
        if let Some(bytes) = self.session.poll_transmit() {
            self.link.send(bytes);
            self.link.write_last();
        }
    }
}

/// Logs a change of the session's state, for operators.
fn trace(state: SessionState, ticket: Option<&Ticket>, timeout: Duration) {
    let session = ticket.map_or(SessionId::NONE, |ticket| ticket.id);
    match state {
        SessionState::Connected | SessionState::ConnectedReadOnly => {
            info!(%session, ?timeout, "ZooKeeper session {state}");
        }
        SessionState::Closed => info!(%session, "ZooKeeper session {state}"),
        SessionState::Disconnected | SessionState::Expired | SessionState::AuthFailed => {
            warn!(%session, ?timeout, "ZooKeeper session {state}");
        }
    }
}

fn elapsed(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
