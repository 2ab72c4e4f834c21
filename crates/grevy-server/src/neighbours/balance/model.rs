//! Tests of three servers' plans with modelled clients, over many seeds.

use super::plan::{Clients, Plan};
use grevy_proto::SessionId;
use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};
use std::cell::RefCell;
use std::time::{Duration, Instant};

/// The way in which a client chooses its next server.
#[derive(Debug, Clone, Copy)]
enum Habit {
    /// Takes any other server.
    Java,
    /// Shuffles its list after each round, so it comes back to the same server once in nine times.
    Kazoo,
    /// Knows only one server.
    Pinned,
    /// Chooses like kazoo, but its packets for the last server are dropped. It loses its session there.
    Firewalled,
}

#[derive(Debug)]
struct Client {
    /// `None`: the session has ended.
    server: Option<usize>,
    accepted_ms: i64,
    moves: usize,
}

struct World {
    habit: Habit,
    /// Percentage of looks at a server that count a passing connection, such as another server's question.
    passing: u32,
    ms: i64,
    clients: RefCell<Vec<Client>>,
    rng: RefCell<TestRng>,
}

impl World {
    fn new(habit: Habit, counts: [usize; 3], passing: u32, seed: u64) -> Self {
        let servers = (0..3).flat_map(|server| std::iter::repeat_n(server, counts[server]));
        let clients = servers.map(|server| Client {
            server: Some(server),
            accepted_ms: 0,
            moves: 0,
        });
        let seed = seed.to_le_bytes().repeat(4);
        Self {
            habit,
            passing,
            ms: 0,
            clients: RefCell::new(clients.collect()),
            rng: RefCell::new(TestRng::from_seed(RngAlgorithm::ChaCha, &seed)),
        }
    }

    fn below(&self, bound: u32) -> u32 {
        self.rng.borrow_mut().next_u32() % bound
    }

    fn clients_of(&self, server: Option<usize>) -> usize {
        let clients = self.clients.borrow();
        clients.iter().filter(|it| it.server == server).count()
    }

    fn is_even(&self) -> bool {
        let mut counts = [0, 1, 2].map(|server| self.clients_of(Some(server)));
        counts.sort_unstable();
        counts[2] <= 2 * counts[0]
    }

    fn next_server(&self, left: usize) -> Option<usize> {
        let other = (left + 1 + self.below(2) as usize) % 3;
        let shuffled = if self.below(9) == 0 { left } else { other };
        match self.habit {
            Habit::Java => Some(other),
            Habit::Kazoo => Some(shuffled),
            Habit::Pinned => Some(left),
            Habit::Firewalled => Some(shuffled).filter(|server| *server < 2),
        }
    }

    /// Lets the servers follow their plans for this long.
    fn run(mut self, seconds: i64) -> Self {
        let start = Instant::now();
        let mut plans: [Plan; 3] = Default::default();
        let mut due = [(); 3].map(|()| i64::from(self.below(5000)));
        while let Some(id) = (0..3).min_by_key(|id| due[*id])
            && due[id] < seconds * 1000
        {
            self.ms = due[id];
            let server = |step| Server(&self, (id + step) % 3);
            let others = [server(1).count(), server(2).count()];
            let now = start + Duration::from_millis(self.ms as u64);
            plans[id].advance(now, Some(&others), &server(0));
            due[id] += plans[id].pause().as_millis() as i64;
        }
        self
    }
}

struct Server<'a>(&'a World, usize);

impl Clients for Server<'_> {
    fn count(&self) -> usize {
        let Self(world, id) = *self;
        world.clients_of(Some(id)) + usize::from(world.below(100) < world.passing)
    }

    fn wall_ms(&self) -> i64 {
        self.0.ms
    }

    fn lives(&self, session: SessionId) -> bool {
        self.0.clients.borrow()[session.0 as usize].server.is_some()
    }

    fn close(
        &self,
        count: usize,
        before_ms: i64,
        may: impl Fn(SessionId) -> bool,
    ) -> Vec<SessionId> {
        let Self(world, id) = *self;
        let mut clients = world.clients.borrow_mut();
        let sessions = (0..).map(SessionId).zip(clients.iter_mut());
        let chosen = sessions.filter(|(session, client)| {
            let is_old = client.accepted_ms < before_ms.min(world.ms);
            client.server == Some(id) && is_old && may(*session)
        });
        let moved = chosen.take(count).map(|(session, client)| {
            *client = Client {
                server: world.next_server(id),
                accepted_ms: world.ms,
                moves: client.moves + 1,
            };
            session
        });
        moved.collect()
    }
}

/// Returns in how many of `runs` a server has more than twice the clients of another after a minute.
fn uneven(habit: Habit, counts: [usize; 3], passing: u32, runs: u64) -> usize {
    let worlds = (0..runs).map(|seed| World::new(habit, counts, passing, seed).run(60));
    worlds.filter(|world| !world.is_even()).count()
}

#[test]
fn no_server_has_twice_the_share_of_another_after_a_minute() {
    for counts in [
        [50, 50, 0],
        [5000, 5000, 0],
        [107, 86, 1],
        [300, 0, 0],
        [10, 2, 0],
    ] {
        assert_eq!(uneven(Habit::Java, counts, 0, 3), 0, "{counts:?}");
    }
}

#[test]
fn passing_connections_and_returning_clients_rarely_delay_the_balance() {
    for passing in [0, 1, 10] {
        let uneven = uneven(Habit::Kazoo, [20, 10, 0], passing, 500);
        assert!(uneven <= 1, "{uneven} of 500 runs with {passing} %");
    }
}

#[test]
fn an_unreachable_server_costs_few_sessions() {
    let worlds = (0..100).map(|seed| World::new(Habit::Firewalled, [100, 50, 0], 10, seed));
    let lost: usize = worlds.map(|world| world.run(300).clients_of(None)).sum();
    assert!((100..300).contains(&lost), "{lost} in 100 runs");
}

#[test]
fn a_client_that_knows_one_server_is_moved_once() {
    let world = World::new(Habit::Pinned, [100, 50, 0], 1, 1).run(1200);
    let most = world.clients.borrow().iter().map(|it| it.moves).max();
    assert_eq!(most, Some(1));
}

#[test]
fn later_clients_stay_if_nobody_knows_the_emptiest_server() {
    let mut world = World::new(Habit::Pinned, [100, 50, 0], 0, 1);
    world.clients.get_mut()[0].accepted_ms = 300_000;
    assert_eq!(world.run(600).clients.borrow()[0].moves, 0);
}

#[test]
fn later_clients_stay_at_a_server_slightly_above_the_mean() {
    let mut world = World::new(Habit::Pinned, [108, 57, 0], 0, 1);
    world.clients.get_mut()[108].accepted_ms = 300_000;
    assert_eq!(world.run(600).clients.borrow()[108].moves, 0);
}
