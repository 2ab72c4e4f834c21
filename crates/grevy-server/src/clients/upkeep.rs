//! Wins back memory from the output of clients: the loans of [sockets](super::socket_memory), [equal output](super::equal_output),
//! and outdated data of znodes.

use super::equal_output::EqualOutput;
use super::shared::Shared;
use grevy_node::ClientId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time between two collections of loans.
const CALM: Duration = Duration::from_millis(250);
/// Pause between two looks at all connections while these get more output to compare.
const CROWDED: Duration = Duration::from_millis(25);

/// Runs until the server stops.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (backlog, clients) = (&shared.backlog, &shared.clients);
    let room = backlog.used().1 / 4;
    let mut equal = EqualOutput::within(room);
    loop {
        let end = Instant::now() + CALM;
        while backlog.has_much_output()
            && Instant::now() < end
            && merge_all(&shared, &mut equal).await
        {
            sleep(CROWDED).await;
        }
        tokio::time::sleep_until(end).await;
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

/// Looks at the output of all connections. Returns whether there was any to compare.
async fn merge_all(shared: &Shared, equal: &mut EqualOutput) -> bool {
    let mut has_compared = false;
    for client in shared.clients.all() {
        if client.merge_output(equal) {
            has_compared = true;
            tokio::task::yield_now().await;
        }
    }
    has_compared
}
