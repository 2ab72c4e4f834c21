//! Decides when clients move, how many, and which.

use super::trial::Trial;
use grevy_proto::SessionId;
use std::collections::HashSet;
use std::time::{Duration, Instant};
use tracing::info;

/// The pause between two looks while all is even.
const PAUSE: Duration = Duration::from_secs(5);
/// The pause between two steps.
const STEP: Duration = Duration::from_secs(1);
/// For this long, all servers must have served. Clients still come back after a restart.
const CALM: Duration = Duration::from_secs(8);
/// A share of the connections may move in each step: one of so many.
const SLOWNESS: usize = 30;
/// Time after the first move, in ms, for which new connections may move, too. Other servers send some here by chance.
/// Later ones stay, because the ensemble never gets even if no client knows the emptiest server.
const LATE_MS: i64 = 60_000;
/// Most sessions to remember because they were moved.
const MOST_MOVED: usize = 100_000;

/// The connections of one server.
pub(super) trait Clients {
    /// Returns the number of connections, also of those without a session.
    fn count(&self) -> usize;
    /// Returns the time by which connections are dated, in ms since 1970.
    fn wall_ms(&self) -> i64;
    /// Whether the session is open at any server.
    fn lives(&self, session: SessionId) -> bool;
    /// Closes up to `count` idle connections that were accepted before that time, and whose sessions `may` move.
    fn close(
        &self,
        count: usize,
        before_ms: i64,
        may: impl Fn(SessionId) -> bool,
    ) -> Vec<SessionId>;
}

/// The progress towards an even number of connections.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Since when all servers have served.
    calm_since: Option<Instant>,
    /// When this server began to move clients, in ms since 1970.
    moving_since: Option<i64>,
    /// Sessions that were moved. If one comes back, its client may know no other server.
    moved: HashSet<SessionId>,
    /// The number of all servers' connections at the last look.
    total: usize,
    trial: Option<Trial>,
}

impl Plan {
    /// Returns the time until the next call of [`Self::advance`].
    pub fn pause(&self) -> Duration {
        match self.is_moving() {
            true => STEP,
            false => PAUSE,
        }
    }

    /// Moves some clients if other servers have fewer. `others`: the number of connections of each other
    /// server, if all is well.
    pub fn advance(&mut self, now: Instant, others: Option<&[usize]>, clients: &impl Clients) {
        let excess = self.step(now, clients.count(), others);
        if excess > 0 {
            self.shed(clients, excess);
        } else if let Some(trial) = &mut self.trial {
            trial.look_for_end(|it| clients.lives(it));
        }
    }

    fn is_moving(&self) -> bool {
        self.moving_since.is_some()
    }

    /// Returns how many connections to close now.
    fn step(&mut self, now: Instant, own: usize, others: Option<&[usize]>) -> usize {
        let Some(others) = others.filter(|others| !others.is_empty()) else {
            self.calm_since = None;
            self.stop();
            return 0;
        };
        let total = own + others.iter().sum::<usize>();
        let earlier = std::mem::replace(&mut self.total, total);
        let calm_since = *self.calm_since.get_or_insert(now);
        if now.saturating_duration_since(calm_since) < CALM {
            return 0;
        }
        let mean = total / (others.len() + 1);
        let least = others.iter().copied().min().unwrap_or(own);
        let excess = own.saturating_sub(mean.max(1));
        // Begins late and ends early, so that a few clients more or less move nobody.
        let begins = own * 2 > least * 3 && own > least + 2;
        // An end while it would begin again would forget the trial and the time of the first move.
        let goes_on = self.is_moving() && own * 10 > mean * 11;
        if excess == 0 || !(begins || goes_on) {
            self.stop();
            return 0;
        }
        // One connection more than at the last look may be a passing one.
        let lasting = total - usize::from(total > earlier);
        let trial = self
            .trial
            .get_or_insert_with(|| Trial::new(now, least, lasting));
        let allowed = trial.allow(now, least, total);
        excess.min((own / SLOWNESS).max(1)).min(allowed)
    }

    fn stop(&mut self) {
        (self.moving_since, self.trial) = (None, None);
    }

    /// Closes up to `count` connections. This server moves each client once.
    fn shed(&mut self, clients: &impl Clients, count: usize) {
        if self.moving_since.is_none() {
            info!("other servers have fewer clients; some move there (grevy.balanceClients)");
        }
        let since = *self.moving_since.get_or_insert(clients.wall_ms());
        if self.moved.len() > MOST_MOVED {
            self.moved.clear();
        }
        let closed = clients.close(count, since + LATE_MS, |it| !self.moved.contains(&it));
        self.moved.extend(&closed);
        if let Some(trial) = &mut self.trial {
            trial.sent(&closed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_moves_while_all_is_even_or_something_is_wrong() {
        let start = Instant::now();
        let later = start + CALM * 2;
        let step = |own, others: Option<&[usize]>| {
            let mut plan = Plan::default();
            plan.step(start, own, Some(&[0, 0]));
            plan.step(later, own, others)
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
        let mut plan = Plan::default();
        plan.step(start, 90, Some(&[0, 90]));
        plan.step(later, 90, None);
        assert_eq!(plan.step(later, 90, Some(&[0, 90])), 0);
    }
}
