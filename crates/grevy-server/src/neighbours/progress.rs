//! Asks Java followers how far they are, while this server leads busy writers.
//!
//! A Java follower acknowledges transactions far sooner than it applies them, and keeps the rest in its heap. No packet
//! between servers tells of that queue. The word `srvr` does, and so the leader can slow busy writers down in time.

use super::{Among, Port, address, ask_at};
use crate::parts::Parts;
use grevy_proto::{ServerId, Zxid};
use grevy_zab::LinkId;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tracing::info;

/// Least time between two questions to one follower.
const INTERVAL: Duration = Duration::from_millis(100);
/// Time between two looks for new followers, and after a question without an answer.
const REST: Duration = Duration::from_secs(1);

/// Asks the followers that may lag, until the server stops. A silent one keeps no other waiting.
pub(crate) async fn run(parts: Arc<Parts>) {
    let (mut tasks, mut known) = (JoinSet::new(), Vec::new());
    while !parts.driver.is_alone() {
        let followers = parts.driver.look_at_node(|it| it.peer().java_followers());
        if followers != known {
            tasks.shutdown().await;
            for &(link, server) in &followers {
                tasks.spawn(watch(parts.clone(), link, server));
            }
            known = followers;
        }
        sleep(REST).await;
    }
}

/// Passes one follower's progress on to the node, until the task is dropped.
async fn watch(parts: Arc<Parts>, link: LinkId, server: ServerId) {
    let driver = &parts.driver;
    let mut has_complained = false;
    loop {
        sleep(INTERVAL).await;
        if !driver.look_at_node(|node| node.java_follower_may_lag(driver.clock.time(), link)) {
            continue;
        }
        let parts = parts.clone();
        match spawn_blocking(move || ask(&parts, server)).await {
            Ok(Ok(applied)) => {
                let now = driver.clock.now();
                driver.with_node(|node, _| node.java_follower_applied(now, link, applied));
            }
            Ok(Err(why)) if !std::mem::replace(&mut has_complained, true) => info!(
                "cannot ask server {} whether it keeps up with the writes: {why}; if it falls behind, \
                 make sure that this server knows and reaches its port for clients",
                server.0
            ),
            _ => sleep(REST).await,
        }
    }
}

/// Returns the last transaction that a server has applied.
fn ask(parts: &Parts, server: ServerId) -> Result<Zxid, String> {
    let (me, membership) = parts.driver.look_at_node(|node| {
        let membership = node.peer().members().committed().clone();
        (node.config().server_id, membership)
    });
    let membership = &membership;
    let member = membership.members.get(&server);
    let member = member.ok_or("it is no member yet")?;
    let port = Port::find(address(parts, Among { membership, me }, member)?)?;
    ask_at(&port).map(|neighbour| neighbour.zxid)
}
