//! The world of one run: servers, clients, the network between them, and faults.

use crate::client::Client;
use crate::counts::Counts;
use crate::election::Wires;
use crate::history::History;
use crate::net::{End, LinkId, Network};
use crate::options::{Faults, Options};
use crate::partition::Blocks;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::server::{Server, Task};
use crate::trace::Trace;
use crate::{election, faults, partition, strangers};
use grevy_node::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// An event in the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Runs a step of a server, unless the server has restarted since.
    Server {
        /// Index of the server.
        server: usize,
        /// Run of the server.
        incarnation: u32,
        /// The step to run.
        task: Task,
    },
    /// Starts a server.
    Start(usize),
    /// Lets a server accept a connection.
    Accept(LinkId),
    /// Delivers bytes to an end of a link.
    Arrive(LinkId, End),
    /// Lets the client read its end of a link.
    Client(LinkId),
    /// Runs a client's turn.
    Wake(usize),
    /// Handles an event on the election ports.
    Election(election::Event),
    /// Injects a fault.
    Fault,
    /// Makes room on a server's disk again.
    Relief(usize),
    /// Ends a partition.
    Mend(u32),
}

/// The two ends of a link.
#[derive(Debug, Clone, Copy)]
pub enum Route {
    /// A client and a server.
    Client {
        /// Index of the client; `None` if no client reads the link any more.
        client: Option<usize>,
        /// Last byte of the client's IP address.
        address: u8,
        /// Index of the server.
        server: usize,
    },
    /// Two servers, with their runs.
    Servers {
        /// The server that dialled.
        learner: (usize, u32),
        /// The server that accepts.
        leader: (usize, u32),
        /// Whether the link uses the port for observers.
        for_observers: bool,
    },
}

/// State that all parts of a world share.
pub struct Context {
    /// Options of the run.
    pub options: Options,
    /// Future events.
    pub schedule: Schedule<Event>,
    /// The network.
    pub network: Network,
    /// The election connections.
    pub wires: Wires,
    /// Current partitions.
    pub blocks: Blocks,
    /// The trace.
    pub trace: Trace,
    /// The evidence for the checkers.
    pub history: History,
    /// Counts of events in the run.
    pub counts: Counts,
    /// The two ends of each link.
    pub routes: BTreeMap<LinkId, Route>,
    /// Links of intruders, with their index in the history and the unfinished frame.
    pub strangers: BTreeMap<LinkId, (usize, Vec<u8>)>,
    /// The run of each server; 0 while the server is down.
    pub up: Vec<u32>,
    /// Number of runs of all servers so far.
    pub incarnations: u32,
    /// Number of guests: clients that the caller runs, see [`Step::Guest`]. Their numbers follow
    /// those of the world's own clients.
    pub guests: usize,
}

/// Result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The world has handled an event.
    Done,
    /// The guest's end of this link may be ready to read or write.
    Guest(LinkId),
    /// There are no more events.
    End,
}

impl Context {
    /// Opens a link from a client to a server.
    pub fn dial(&mut self, client: Option<usize>, address: u8, server: usize) -> LinkId {
        let now = self.schedule.now();
        let link = self.network.open(now);
        let route = Route::Client {
            client,
            address,
            server,
        };
        self.routes.insert(link, route);
        if self.blocks.is_client_cut_off(client, server) {
            self.network.hold(link, End::Server);
            self.network.hold(link, End::Client);
        }
        self.schedule.after_micros(1, Event::Accept(link));
        link
    }

    /// Leaves the link open, although its client reads it no more.
    pub fn forget_owner(&mut self, link: LinkId) {
        if let Some(Route::Client { client, .. }) = self.routes.get_mut(&link) {
            *client = None;
        }
    }

    /// Breaks a link, and lets both ends notice.
    pub fn reset(&mut self, link: LinkId) {
        self.network.reset(link);
        self.reset_later(link);
        self.wake(link, End::Server, 300);
    }

    /// Lets the end that dialled notice that its link is closed.
    pub fn reset_later(&mut self, link: LinkId) {
        self.wake(link, End::Client, 300);
    }

    /// Lets the owner of a link's end look at the link after `micros`.
    pub fn wake(&mut self, link: LinkId, end: End, micros: u64) {
        let event = match (self.routes.get(&link), end) {
            (Some(Route::Client { .. }) | None, End::Client) => Event::Client(link),
            (Some(Route::Client { server, .. }), End::Server) => Event::Server {
                server: *server,
                incarnation: self.up[*server],
                task: Task::Socket(link),
            },
            (
                Some(Route::Servers {
                    learner, leader, ..
                }),
                end,
            ) => {
                let (server, incarnation) = match end {
                    End::Client => *learner,
                    End::Server => *leader,
                };
                Event::Server {
                    server,
                    incarnation,
                    task: Task::Quorum(link),
                }
            }
            (None, End::Server) => return,
        };
        self.schedule.after_micros(micros, event);
    }

    /// Whether a process runs on this server.
    pub fn is_up(&self, server: usize) -> bool {
        self.up[server] != 0
    }
}

/// The whole simulated world.
pub struct World {
    /// State that all parts share.
    pub ctx: Context,
    /// The servers.
    pub servers: Vec<Server>,
    /// The clients.
    pub clients: Vec<Client>,
    /// Generator for faults.
    pub random: Random,
}

impl World {
    /// Makes a world in which nothing has happened yet.
    pub fn new(options: Options) -> Self {
        let mut random = Random::new(options.seed ^ 0xabcd);
        let number = options.servers();
        let servers = (0..number).map(|at| Server::new(at, &options, random.fork()));
        let servers: Vec<Server> = servers.collect();
        let clients = (0..options.clients).map(|n| Client::new(n, random.fork()));
        let mut clients: Vec<Client> = clients.collect();
        if options.ensemble.as_ref().is_some_and(|e| e.changes) {
            clients.push(Client::operator(clients.len(), random.fork()));
        }
        let mut world = Self {
            ctx: Context {
                schedule: Schedule::new(),
                network: Network::new(random.fork()),
                wires: Wires::new(random.fork()),
                blocks: Blocks::default(),
                trace: Trace::new(options.print),
                history: History::new(&options),
                counts: Counts::default(),
                routes: BTreeMap::new(),
                strangers: BTreeMap::new(),
                up: vec![0; number],
                incarnations: 0,
                guests: 0,
                options,
            },
            servers,
            clients,
            random,
        };
        for server in &mut world.servers {
            server.prepare_disk(&mut world.ctx);
            let at = Time(1000 + server.index as u64 * world.random.below(50_000));
            world.ctx.schedule.at(at, Event::Start(server.index));
        }
        for number in 0..world.clients.len() {
            let at = Time(1000 + world.random.below(100_000));
            world.ctx.schedule.at(at, Event::Wake(number));
        }
        world.ctx.schedule.at(Time(100_000), Event::Fault);
        world
    }

    /// Runs the world for a time with faults, then without faults, until all must have recovered.
    pub fn run(&mut self) {
        let end = Time(0) + self.ctx.options.duration;
        self.run_until(end);
        self.end();
    }

    /// Runs the world for this time.
    pub fn run_for(&mut self, time: Duration) {
        self.run_until(self.ctx.schedule.now() + time);
    }

    /// Ends all faults, and checks that everything recovers.
    pub fn end(&mut self) {
        self.heal();
        self.run_for(self.patience());
        crate::checkers::liveness::check(self);
        self.finish();
    }

    /// Returns the time in which everything must recover.
    pub fn patience(&self) -> Duration {
        let options = &self.ctx.options;
        let timeout = options.tick * options.timeout_ticks as u32;
        let patience = (timeout + options.tick) * 4 + Duration::from_secs(12);
        match &options.ensemble {
            None => patience,
            // L1, twice: the first leader may be one that is about to be stopped.
            Some(e) => patience + (Duration::from_secs(4) + options.tick * e.init_ticks) * 4,
        }
    }

    fn run_until(&mut self, end: Time) {
        while self.ctx.schedule.now() < end && self.ctx.history.violations.is_empty() {
            if self.step() == Step::End {
                return;
            }
        }
    }

    /// Handles the next event.
    pub fn step(&mut self) -> Step {
        match self.ctx.schedule.pop() {
            Some(event) => self.handle(event),
            None => Step::End,
        }
    }

    /// Ends all faults, and lets clients send nothing new.
    pub fn heal(&mut self) {
        trace!(self.ctx.trace, self.ctx.schedule.now(), "all is healed");
        self.ctx.options.faults = Faults::NONE;
        for server in &mut self.servers {
            // The power may have failed at an operation whose error nobody looks at.
            if server.is_up() {
                server.power_is_off(&mut self.ctx);
            }
            server.heal();
            if std::mem::take(&mut server.stays_down) {
                self.ctx
                    .schedule
                    .after_micros(1, Event::Start(server.index));
            }
        }
        partition::mend_all(&mut self.ctx);
        self.ctx.network.calm_down();
        self.clients.iter_mut().for_each(Client::calm_down);
    }

    /// Records the state of all servers, and restarts them to check their disks.
    pub fn finish(&mut self) {
        self.ctx.counts.simulated = Duration::from_micros(self.ctx.schedule.now().0);
        for server in &mut self.servers {
            server.last_look(&mut self.ctx);
            server.kill(&mut self.ctx);
        }
        for server in &mut self.servers {
            if self.ctx.history.violations.is_empty() {
                server.start(&mut self.ctx);
            }
        }
    }

    fn handle(&mut self, event: Event) -> Step {
        let Self {
            ctx,
            servers,
            clients,
            ..
        } = self;
        match event {
            Event::Server {
                server,
                incarnation,
                task,
            } => {
                if incarnation == 0 || incarnation != ctx.up[server] {
                    return Step::Done;
                }
                match servers[server].paused_until {
                    Some(until) if until > ctx.schedule.now() => ctx.schedule.at(until, event),
                    _ => servers[server].handle(ctx, task),
                }
            }
            Event::Start(server) => servers[server].start(ctx),
            Event::Accept(link) => self.accept(link),
            Event::Arrive(link, end) => {
                if ctx.network.arrive(link, end) {
                    ctx.wake(link, end, 0);
                }
            }
            Event::Client(link) => return self.client_reads(link),
            Event::Wake(number) => {
                if let Some(client) = clients.get_mut(number) {
                    client.wake(ctx);
                    if let Some(link) = client.link() {
                        client.readable(ctx, link);
                    }
                }
            }
            Event::Election(event) => election::handle(ctx, servers, event),
            Event::Fault => faults::inject(self),
            Event::Relief(server) => servers[server].relieve(),
            Event::Mend(number) => partition::mend(ctx, number),
        }
        Step::Done
    }

    fn accept(&mut self, link: LinkId) {
        let Self { ctx, servers, .. } = self;
        let Some(route) = ctx.routes.get(&link).copied() else {
            return;
        };
        let server = match route {
            Route::Client { server, .. } => server,
            Route::Servers { leader, .. } => leader.0,
        };
        if let Some(until) = servers[server].paused_until
            && until > ctx.schedule.now()
        {
            return ctx.schedule.at(until, Event::Accept(link));
        }
        match route {
            Route::Client { address, .. } => servers[server].accept(ctx, link, address),
            Route::Servers {
                learner,
                leader,
                for_observers,
            } => match ctx.up[server] == leader.1 {
                true => servers[server].accept_learner(ctx, link, learner.0, for_observers),
                false => ctx.reset(link),
            },
        }
    }

    fn client_reads(&mut self, link: LinkId) -> Step {
        let owner = match self.ctx.routes.get(&link) {
            Some(Route::Client { client, .. }) => *client,
            _ => None,
        };
        match owner {
            Some(number) => match self.clients.get_mut(number) {
                Some(client) => client.readable(&mut self.ctx, link),
                None => return Step::Guest(link),
            },
            None => strangers::readable(&mut self.ctx, link),
        }
        Step::Done
    }
}
