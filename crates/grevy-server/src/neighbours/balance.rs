//! Lets clients move to servers that have fewer, for example after a rolling restart, when the server
//! that was restarted last has none.
//!
//! A server with too many clients closes connections on which nothing is under way. The clients
//! connect to another server, and their sessions go on. Each server decides for itself, by what the
//! others answer to `srvr`.

#[cfg(test)]
mod model;
mod plan;
mod trial;

use super::{Neighbour, ask_all};
use crate::clients::shared::Shared;
use crate::inspect::ensemble;
use crate::parts::Parts;
use grevy_node::CloseReason;
use grevy_proto::SessionId;
use plan::{Clients, Plan};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time without a request or an answer after which no further request of a client is expected soon.
const QUIET: Duration = Duration::from_secs(1);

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
    let mut plan = Plan::default();
    loop {
        tokio::time::sleep(plan.pause()).await;
        let parts = parts.clone();
        // Other servers may answer late, and a look at all connections takes milliseconds.
        let advanced = tokio::task::spawn_blocking(move || {
            let others = look(&parts);
            plan.advance(Instant::now(), others.as_deref(), &*parts.serving);
            plan
        });
        let Ok(next) = advanced.await else { return };
        plan = next;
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

impl Clients for Shared {
    fn count(&self) -> usize {
        self.clients.len()
    }

    fn wall_ms(&self) -> i64 {
        self.clock.now().wall_ms
    }

    fn lives(&self, session: SessionId) -> bool {
        self.tree.glance().sessions().contains(session)
    }

    /// Sessions with ephemeral znodes go last, because they have the most to lose.
    fn close(
        &self,
        count: usize,
        before_ms: i64,
        may: impl Fn(SessionId) -> bool,
    ) -> Vec<SessionId> {
        let time = self.clock.now().time;
        let mut clients = self.clients.all();
        clients.retain(|client| client.established_ms() < before_ms);
        let turns = [false, true].map(|owns| clients.iter().map(move |client| (client, owns)));
        let closed = turns.into_iter().flatten().filter_map(|(client, owns)| {
            let session = client.movable_session()?;
            let has_znodes = || self.tree.glance().ephemerals_count_of(session) > 0;
            if !may(session) || has_znodes() != owns {
                return None;
            }
            client.close_if_idle(time, QUIET, CloseReason::Balanced, |it| it == session)
        });
        closed.take(count).collect()
    }
}
