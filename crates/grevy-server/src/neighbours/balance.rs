//! Lets clients move to servers that have fewer, for example after a rolling restart, when the server
//! that was restarted last has none.
//!
//! A server with too many clients closes connections on which nothing is under way. The clients
//! connect to another server, and their sessions go on. Each server decides for itself, by what the
//! others answer to `srvr`.

mod trial;

use super::{Neighbour, ask_all};
use crate::clients::shared::Shared;
use crate::inspect::ensemble;
use crate::parts::Parts;
use grevy_node::{CloseReason, Now};
use grevy_proto::SessionId;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::info;
use trial::Trial;

/// The pause between two looks while all is even.
const PAUSE: Duration = Duration::from_secs(5);
/// The pause between two steps.
const STEP: Duration = Duration::from_secs(1);
/// For this long, all servers must have served. Clients still come back after a restart.
const CALM: Duration = Duration::from_secs(8);
/// Time without a request or an answer after which no further request of a client is expected soon.
const QUIET: Duration = Duration::from_secs(1);
/// A share of the connections may move in each step: one of so many.
const SLOWNESS: usize = 30;
/// Most sessions to remember because they were moved.
const MOST_MOVED: usize = 100_000;

/// Watches the balance until the task is dropped.
pub async fn run(parts: Arc<Parts>) {
    let settings = &parts.config.ensemble;
    // A local session ends when its client connects elsewhere. A leader without clients is never even.
    if parts.driver.is_alone()
        || !settings.balance_clients
        || settings.local_sessions
        || !settings.leader_serves
    {
        return;
    }
    let mut balance = Balance::default();
    loop {
        let pause = match balance.is_moving() {
            true => STEP,
            false => PAUSE,
        };
        tokio::time::sleep(pause).await;
        let parts = parts.clone();
        // Other servers may answer late, and a look at all connections takes milliseconds.
        let advanced = tokio::task::spawn_blocking(move || {
            balance.advance(&parts);
            balance
        });
        let Ok(next) = advanced.await else { return };
        balance = next;
    }
}

/// Returns the number of connections of each other server, if all members serve and none is
/// ZooKeeper's.
fn look(parts: &Parts) -> Option<Vec<usize>> {
    let report = ensemble::report(parts)?;
    report.serving_leader()?;
    if report.proposed.is_some() || parts.storage.is_stopping() {
        return None;
    }
    let answers = ask_all(parts, &report.membership, report.id).into_values();
    let count = |answer: Result<Neighbour, String>| {
        let answer = answer.ok().filter(|answer| answer.is_grevy)?;
        // The question itself is a connection.
        Some(answer.connections.saturating_sub(1))
    };
    answers.map(count).collect()
}

/// The progress towards an even number of connections.
#[derive(Debug, Default)]
struct Balance {
    /// Since when all servers have served.
    calm_since: Option<Instant>,
    /// When this server began to move clients, in ms since 1970.
    moving_since: Option<i64>,
    /// Sessions that were moved. If one comes back, its client may know no other server.
    moved: HashSet<SessionId>,
    trial: Option<Trial>,
}

impl Balance {
    fn is_moving(&self) -> bool {
        self.moving_since.is_some()
    }

    /// Asks the other servers, and moves some clients if these have fewer.
    fn advance(&mut self, parts: &Parts) {
        let (others, serving) = (look(parts), &parts.serving);
        let excess = self.step(Instant::now(), serving.clients.len(), others.as_deref());
        if excess > 0 {
            self.shed(serving, excess);
        } else if let Some(trial) = &mut self.trial {
            trial.look_for_end(|it| serving.tree.glance().sessions().contains(it));
        }
    }

    /// Returns how many connections to close now. `others`: the number of connections of each other
    /// server, if all is well.
    fn step(&mut self, now: Instant, own: usize, others: Option<&[usize]>) -> usize {
        let Some(others) = others.filter(|others| !others.is_empty()) else {
            self.calm_since = None;
            self.stop();
            return 0;
        };
        let calm_since = *self.calm_since.get_or_insert(now);
        if now.saturating_duration_since(calm_since) < CALM {
            return 0;
        }
        let total = own + others.iter().sum::<usize>();
        let mean = total / (others.len() + 1);
        let least = others.iter().copied().min().unwrap_or(own);
        let excess = own.saturating_sub(mean.max(1));
        // Begins late and ends early, so that a few clients more or less move nobody.
        let is_uneven = match self.is_moving() {
            true => own * 10 > mean * 11,
            false => own * 2 > least * 3 && own > least + 2,
        };
        if excess == 0 || !is_uneven {
            self.stop();
            return 0;
        }
        let trial = self.trial.get_or_insert_with(|| Trial::new(now, least));
        let allowed = trial.allow(now, least, total);
        excess.min((own / SLOWNESS).max(1)).min(allowed)
    }

    fn stop(&mut self) {
        (self.moving_since, self.trial) = (None, None);
    }

    /// Closes up to `count` connections on which nothing is under way. Each client is moved once. Sessions
    /// with ephemeral znodes go last, because they have the most to lose.
    fn shed(&mut self, serving: &Shared, count: usize) {
        let Now { time, wall_ms } = serving.clock.now();
        if self.moving_since.is_none() {
            info!("other servers have fewer clients; some move there (grevy.balanceClients)");
        }
        // Clients that came later may have been moved here by another server.
        let since = *self.moving_since.get_or_insert(wall_ms);
        if self.moved.len() > MOST_MOVED {
            self.moved.clear();
        }
        let mut clients = serving.clients.all();
        clients.retain(|client| client.established_ms() < since);
        let turns = [false, true].map(|owns| clients.iter().map(move |client| (client, owns)));
        let closed = turns.into_iter().flatten().filter_map(|(client, owns)| {
            let session = client.movable_session()?;
            let has_znodes = || serving.tree.glance().ephemerals_count_of(session) > 0;
            if self.moved.contains(&session) || has_znodes() != owns {
                return None;
            }
            client.close_if_idle(time, QUIET, CloseReason::Balanced, |it| it == session)
        });
        let closed: Vec<SessionId> = closed.take(count).collect();
        self.moved.extend(&closed);
        if let Some(trial) = &mut self.trial {
            trial.sent(&closed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three servers after a rolling restart, with clients that go to any of the others. Returns the
    /// most and the fewest clients after a minute.
    fn after_a_minute(mut clients: [usize; 3]) -> (usize, usize) {
        let start = Instant::now();
        let mut balances: [Balance; 3] = Default::default();
        let mut turn = 0;
        for second in 0..60 {
            for server in 0..3 {
                let others = [clients[(server + 1) % 3], clients[(server + 2) % 3]];
                let balance = &mut balances[server];
                if !balance.is_moving() && second % PAUSE.as_secs() != 0 {
                    continue;
                }
                let now = start + Duration::from_secs(second);
                let moving = balance.step(now, clients[server], Some(&others));
                if moving > 0 {
                    balance.moving_since.get_or_insert(0);
                }
                clients[server] -= moving;
                for _ in 0..moving {
                    turn += 1;
                    clients[(server + 1 + turn % 2) % 3] += 1;
                }
            }
        }
        (
            clients.into_iter().max().unwrap_or(0),
            clients.into_iter().min().unwrap_or(0),
        )
    }

    #[test]
    fn no_server_has_twice_the_share_of_another_after_a_minute() {
        for clients in [
            [50, 50, 0],
            [5000, 5000, 0],
            [107, 86, 1],
            [300, 0, 0],
            [10, 2, 0],
        ] {
            let (most, fewest) = after_a_minute(clients);
            assert!(most <= 2 * fewest, "{clients:?}: {most} {fewest}");
        }
    }

    #[test]
    fn nobody_moves_while_all_is_even_or_something_is_wrong() {
        let start = Instant::now();
        let later = start + CALM * 2;
        let step = |own, others: Option<&[usize]>| {
            let mut balance = Balance::default();
            balance.step(start, own, Some(&[0, 0]));
            balance.step(later, own, others)
        };
        assert!(step(90, Some(&[0, 90])) > 0);
        for (own, others) in [
            (90, None),
            (90, Some(&[][..])),
            (90, Some(&[80, 70])),
            (3, Some(&[1, 2])),
            (0, Some(&[90, 90])),
        ] {
            assert_eq!(step(own, others), 0, "{own} {others:?}");
        }
        // After trouble, all servers must serve for a while again.
        let mut balance = Balance::default();
        balance.step(start, 90, Some(&[0, 90]));
        balance.step(later, 90, None);
        assert_eq!(balance.step(later, 90, Some(&[0, 90])), 0);
    }
}
