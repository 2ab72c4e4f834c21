//! Wins back memory from the output of clients: the loans of [sockets](super::socket_memory), and [equal output](super::equal_output).

use super::equal_output::EqualOutput;
use super::shared::Shared;
use grevy_node::ClientId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time between two collections of loans.
const CALM: Duration = Duration::from_millis(250);
/// Pause between two looks at all connections while these have much output.
const CROWDED: Duration = Duration::from_millis(25);

/// Runs until the server stops.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (backlog, clients) = (&shared.backlog, &shared.clients);
    let mut equal = EqualOutput::within(backlog.used().1 / 4);
    loop {
        let end = Instant::now() + CALM;
        while backlog.has_much_output() && Instant::now() < end {
            for client in clients.all() {
                if client.merge_output(&mut equal) {
                    tokio::task::yield_now().await;
                }
            }
            sleep(CROWDED).await;
        }
        tokio::time::sleep_until(end).await;
        equal.free_unused();
        let still_owes = |id: &ClientId| clients.get(*id).is_some_and(|it| it.repay());
        backlog.sockets.collect(shared.clock.time(), still_owes);
    }
}
