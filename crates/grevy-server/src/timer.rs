//! The node's timeouts, and the time limits of connections.

use crate::clients::client::Client;
use crate::clients::shared::Shared;
use crate::clients::watch_limit::WatchLimit;
use crate::clock::Suspensions;
use crate::driver::Driver;
use crate::metrics::process;
use grevy_node::unread_handshakes::LONG_WAIT;
use grevy_node::{Now, Time};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tracing::warn;

/// Interval between checks of the connections' time limits.
const BEAT: Duration = Duration::from_millis(250);
/// Most checks in a row that spare connections without a session, because of pauses. These take a second of running.
const SPARING_ROUNDS: u32 = 40;
/// Wait of a handshake from which on the log has a warning.
const SLOW_HANDSHAKE: Duration = Duration::from_secs(1);

/// Notices a pause of the whole process. Clients and other servers are then heard before any
/// session expires.
fn notice_pause(driver: &Driver, now: Now) {
    if let Some(pause) = driver.pulse.beat(now.time) {
        make_up_for(driver, now, pause);
    }
}

fn make_up_for(driver: &Driver, now: Now, pause: Duration) {
    warn!(
        "this server stood still for {} ms: its process was stopped, or its machine is \
         suspended or overloaded at times. Sessions get more time to be heard",
        pause.as_millis()
    );
    driver.with_node(|node, port| node.stood_still_for(now, pause, port));
}

/// Gives sessions back the time `since` their recovery, in which no client could be heard. A name lookup or a disk may have been slow.
pub(crate) fn allow_for_start(driver: &Driver, since: Time) {
    /// Time until the first clients have connected.
    const CONNECTING: Duration = Duration::from_millis(50);
    let lost = driver.clock.time() - since + CONNECTING.min(driver.node_config.tick / 4);
    driver.with_node(|node, _| node.allow_for_start(lost));
}

/// Wakes the node at its deadlines, until the server stops.
pub async fn run(driver: Arc<Driver>) {
    loop {
        if driver.is_alone() {
            set_alarm(&driver);
        }
        driver.alarm.ring(&driver.clock).await;
        let now = driver.clock.now();
        notice_pause(&driver, now);
        let caught_up = driver.pulse.caught_up_at();
        driver.with_node(|node, port| {
            node.spare_sessions_until(caught_up);
            if node.next_timeout().is_some_and(|at| at <= now.time) {
                let (tree, _long) = driver.tree.read_long();
                // The wait for the locks may have been long.
                node.redo_outdated_search(driver.clock.now(), port);
                node.handle_timeout_with_watches(now, &tree, &*driver.watches, port);
            }
        });
        // More may be due at once. Newcomers are accepted in between.
        tokio::task::yield_now().await;
    }
}

/// Sets the next wake-up of a server that runs alone, whose node does not announce each deadline.
/// Sessions expire on ticks. A wake-up at each tick never misses a new one. The time to look for
/// expired znodes is known beforehand.
fn set_alarm(driver: &Driver) {
    let tick = u64::try_from(driver.node_config.tick.as_micros()).unwrap_or(u64::MAX);
    let next = Time((driver.clock.time().0 / tick + 1) * tick);
    driver.look_at_node(|node| {
        let at = node.next_timeout().map_or(next, |known| known.min(next));
        driver.alarm.set(Some(at));
    });
}

/// Tells the node of handshakes that wait unread, until the server stops.
pub(crate) async fn watch_handshakes(driver: Arc<Driver>) {
    tokio::join!(look_at_handshakes(&driver), tell_of_late_steps(&driver));
}

async fn tell_of_late_steps(driver: &Driver) {
    loop {
        driver.clients.unread.late_step.notified().await;
        let now = driver.clock.now();
        driver.with_node(|node, _| node.handshakes_wait(now));
        tokio::time::sleep(LONG_WAIT).await;
    }
}

async fn look_at_handshakes(driver: &Driver) {
    let mut is_told = false;
    loop {
        tokio::time::sleep(LONG_WAIT).await;
        let began = driver.clock.time();
        let oldest = driver.clients.oldest_unread().await;
        let waited = oldest.map_or(Duration::ZERO, |since| began - since);
        if waited < LONG_WAIT {
            is_told = false;
            continue;
        }
        let now = driver.clock.now();
        driver.with_node(|node, _| node.handshakes_wait(now));
        // A pause of the whole process has a line of its own.
        let is_remarkable =
            waited >= SLOW_HANDSHAKE && !driver.pulse.has_stood_still(now.time, waited);
        if is_remarkable && !std::mem::replace(&mut is_told, true) {
            warn!(
                "new connections have waited {} ms for this server to read their handshakes. Silent sessions \
                 may end late meanwhile. Check the load of this machine, and how many clients connect",
                waited.as_millis()
            );
        }
    }
}

/// Number of connections after which the thread's other tasks have their turn. More turns would delay the pulse.
const AT_ONCE: usize = 2048;

/// Ends connections that start no session in time, those that linger, and those that take too much memory.
/// Sums up log lines about refused and closed connections.
pub async fn enforce_deadlines(driver: Arc<Driver>, shared: Arc<Shared>) {
    driver.pulse.beat(shared.clock.time());
    let mut watch_limit = WatchLimit::new(process::memory_limit());
    let mut spared = 0;
    let mut suspensions = Suspensions::new();
    loop {
        let are_watches_near = watch_limit.note_growth(&shared);
        // A pause counts from the last beat. Between many pauses, sessions must not get the time back in which the server ran.
        let may_pause = driver.pulse.has_just_stood_still(shared.clock.time());
        match may_pause || are_watches_near || shared.backlog.needs_care() {
            true => tokio::time::sleep(BEAT / 10).await,
            false => drop(tokio::time::timeout(BEAT, shared.backlog.line_forms()).await),
        }
        notice_pause(&driver, shared.clock.now());
        if let Some(pause) = suspensions.look() {
            driver.pulse.resume(shared.clock.time());
            make_up_for(&driver, shared.clock.now(), pause);
        }
        let now = Instant::now().into_std();
        // After a pause, handshakes may wait in their sockets.
        if driver.pulse.has_just_stood_still(shared.clock.time()) && spared < SPARING_ROUNDS {
            spared += 1;
        } else {
            spared = 0;
            let expired = shared.newcomers.enforce(now, Client::lacks_session);
            shared.metrics.sessionless_connections_expired.add(expired);
        }
        shared.lingering.enforce(now, |_| true);
        shared.clients.make_room().await;
        // Those who were let in may have left without asking for anything.
        shared.clients.let_in();
        let time = shared.clock.time();
        shared.backlog.pass_over_slow(time);
        shared.clients.wake_due(time);
        shared.load.tick();
        shared.refusals.sum_up(now);
        shared.farewells.sum_up(now);
        watch_limit.enforce(&shared);
        if shared.backlog.is_short() {
            let enforce = |client: &Client| {
                if !client.is_paused() {
                    client.enforce_share(&mut client.wire());
                }
            };
            shared.clients.visit(AT_ONCE, enforce).await;
        }
        while let Some((id, bytes)) = shared.backlog.let_in() {
            if let Some(client) = shared.clients.get(id) {
                client.give_room(bytes);
            }
        }
    }
}
