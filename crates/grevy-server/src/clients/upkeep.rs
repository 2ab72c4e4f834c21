//! Wins back memory from the output of clients: the loans of [sockets](super::socket_memory), [equal output](super::equal_output),
//! and outdated data of znodes.

use super::equal_output::EqualOutput;
use super::shared::Shared;
use grevy_node::ClientId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Time between two collections of loans.
const CALM: Duration = Duration::from_millis(250);
/// Pause between two looks at the output while clients take up memory.
const CROWDED: Duration = Duration::from_millis(25);
/// Pause for each connection after a look in vain. That keeps such looks cheap beside many connections.
const REST: Duration = Duration::from_micros(5);

/// Runs until the server stops.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (backlog, clients) = (&shared.backlog, &shared.clients);
    let room = backlog.used().1 / 4;
    let mut equal = EqualOutput::within(room);
    // Events for 1,000 clients can take 100 MiB within one calm period. Looks therefore go on after a merge has left nothing.
    let mut watchful_until = Instant::now();
    loop {
        let end = Instant::now() + CALM;
        while Instant::now() < end {
            if backlog.used().0 > 0 {
                watchful_until = Instant::now() + CALM;
            }
            let pause = if backlog.has_much_output() {
                merge_all(&shared, &mut equal).await
            } else if Instant::now() < watchful_until {
                CROWDED
            } else {
                CALM
            };
            sleep_until(end.min(Instant::now() + pause)).await;
        }
        equal.free_unused();
        let used = room - equal.room();
        backlog.bound.equal_output.store(used, Ordering::Relaxed);
        let with_data = backlog.take_recounts().into_iter();
        for client in with_data.filter_map(|id| clients.get(id)) {
            client.recount_data();
        }
        let still_owes = |id: &ClientId| clients.get(*id).is_some_and(|it| it.repay());
        backlog.sockets.collect(shared.clock.time(), still_owes);
    }
}

/// Looks at the output of all connections. Returns the pause before the next look.
async fn merge_all(shared: &Shared, equal: &mut EqualOutput) -> Duration {
    let (mut has_compared, mut rest) = (false, Duration::ZERO);
    for client in shared.clients.all_for_later() {
        rest += REST;
        if client.upgrade().is_some_and(|it| it.merge_output(equal)) {
            has_compared = true;
            tokio::task::yield_now().await;
        }
    }
    match has_compared {
        true => CROWDED,
        false => rest.clamp(CROWDED, CALM),
    }
}
