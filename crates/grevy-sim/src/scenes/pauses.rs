//! Scenes in which leaders hand over in good order. Clients of the remaining servers notice no more
//! than a pause.

use super::options;
use crate::history::{Conversation, Frame};
use crate::operation::Operation;
use crate::options::Options;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::world::{Route, World};
use grevy_node::Time;
use grevy_proto::ErrorCode;
use std::time::Duration;

/// Longest time that a server may take to serve again.
const PATIENCE: Duration = Duration::from_secs(20);

/// Returns options with clients that send many requests and wait long for answers.
fn patient(seed: u64, observers: usize) -> Options {
    let mut options = options(seed, None);
    // Requests wait for up to two ticks without a leader, and an election may take a fraction of a
    // second.
    options.tick = Duration::from_secs(1);
    options.timeout_ticks = 10;
    options.think = 20_000;
    options.requests = 3_000;
    options.clients = 6;
    options.output_limit = 16 << 20;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.observers = observers;
    }
    options
}

/// A period in which a server did not serve: the server, begin and end.
type Absence = (usize, Time, Time);

/// Restarts all servers one after the other, while clients send requests. With the planted bug, the
/// servers are killed instead.
pub fn rolling_restart(seed: u64, bug: Option<Bug>) -> Outcome {
    let options = Options {
        bug,
        ..patient(seed, seed as usize % 2)
    };
    play(options, |world| {
        // Keep links fast, so that the last messages of a stopping server arrive before it is back.
        world.ctx.network.calm_down();
        world.run_for(Duration::from_secs(3));
        let mut absences = Vec::new();
        for server in 0..world.servers.len() {
            await_request(world, server);
            let from = world.ctx.schedule.now();
            match bug {
                Some(Bug::EndsWithoutAWord) => world.servers[server].kill(&mut world.ctx),
                _ => world.servers[server].order_stop(&mut world.ctx),
            }
            world.run_for(Duration::from_millis(1));
            let end = world.ctx.schedule.now() + PATIENCE;
            while !world.servers[server].serves() && world.ctx.schedule.now() < end {
                world.run_for(Duration::from_millis(50));
            }
            absences.push((server, from, world.ctx.schedule.now()));
            world.run_for(Duration::from_millis(500));
        }
        judge(world, &absences);
        world.end();
    })
}

/// Runs until a server has a request under way, or for a second.
fn await_request(world: &mut World, server: usize) {
    let end = world.ctx.schedule.now() + Duration::from_secs(1);
    let is_idle = |world: &World| {
        world.servers[server]
            .node()
            .is_none_or(|it| it.outstanding() == 0)
    };
    while is_idle(world) && world.ctx.schedule.now() < end {
        world.run_for(Duration::from_micros(100));
    }
}

/// Uses up the numbers of several epochs. Each lasts long enough for a follower behind a slow link to
/// catch up: its clients would rightly be sent away if it were behind for good.
pub fn counter_runs_out(seed: u64) -> Outcome {
    let mut options = patient(seed, 0);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.last_counter = 300;
    }
    play(options, |world| {
        world.ctx.network.widen();
        world.run_for(Duration::from_secs(12));
        judge(world, &[]);
        world.end();
    })
}

/// Checks that no session's connection ended, and no request failed for lack of a leader, except on
/// servers that were being restarted.
fn judge(world: &mut World, absences: &[Absence]) {
    let mut found = Vec::new();
    let served = |conversation: &&Conversation| conversation.session().is_some();
    // Such an answer may be out of date, so the server ends the connection instead.
    let in_vain = &world.ctx.history.searched_in_vain;
    for conversation in world.ctx.history.connections.iter().filter(served) {
        let server = match world.ctx.routes.get(&conversation.link) {
            Some(Route::Client { server, .. }) => *server,
            _ => continue,
        };
        let was_away = |at: Time| {
            let mut own = absences.iter().filter(|(away, ..)| *away == server);
            own.any(|(_, from, until)| (*from..=*until).contains(&at))
        };
        if let Some(at) = conversation.closed
            && !is_finished(conversation)
            && !was_away(at)
            && !(absences.is_empty() && ends_at_sync(conversation))
            && !in_vain.contains(&conversation.link)
        {
            found.push(format!(
                "a connection of client {} to s{server} ended at {} µs; restarts: {absences:?}",
                conversation.client, at.0
            ));
        }
        for (at, frame) in &conversation.received {
            let Frame::Reply { xid, err, .. } = frame else {
                continue;
            };
            let failed = *err == ErrorCode::ConnectionLoss.wire() && !was_away(*at);
            let mut sent = conversation.sent.iter();
            let Some(sent) = sent.find(|sent| failed && sent.xid == *xid) else {
                continue;
            };
            // A leader that steps down cannot confirm pending syncs.
            if !absences.is_empty() || !matches!(sent.operation, Operation::Sync(_)) {
                found.push(format!(
                    "request {sent:?} of client {} failed at s{server} for lack of a leader",
                    conversation.client
                ));
            }
        }
    }
    found.extend(unanswered(world, absences));
    world.ctx.counts.check("L2");
    for what in found {
        world.ctx.history.violate("L2", what);
    }
}

/// Returns requests that reached a server and were never answered.
fn unanswered(world: &World, absences: &[Absence]) -> Vec<String> {
    let history = &world.ctx.history;
    let mut found = Vec::new();
    for heard in history.heard.iter().filter(|heard| heard.xid > 0) {
        let mut conversations = history.connections.iter();
        let Some(conversation) = conversations.find(|c| c.link == heard.link) else {
            continue;
        };
        // Requests on open connections may still be answered.
        if conversation.closed.is_none()
            || is_finished(conversation)
            || absences.is_empty() && ends_at_sync(conversation)
        {
            continue;
        }
        if !is_answered(conversation, heard.xid) {
            found.push(format!(
                "request {} of client {} reached a server and was never answered",
                heard.xid, conversation.client
            ));
        }
    }
    found
}

/// Whether the first unanswered request is a sync before a read. A leader that steps down cannot confirm a sync, and ends the
/// connection rather than answer the read.
fn ends_at_sync(conversation: &Conversation) -> bool {
    let mut requests = conversation.sent.iter().filter(|sent| sent.xid > 0);
    let first = requests.find(|sent| !is_answered(conversation, sent.xid));
    let operations = [first, requests.next()].map(|sent| sent.map(|it| &it.operation));
    matches!(
        operations,
        [Some(Operation::Sync(_)), Some(Operation::Read { .. })]
    )
}

fn is_answered(conversation: &Conversation, request: i32) -> bool {
    let mut received = conversation.received.iter();
    received.any(|(_, frame)| matches!(frame, Frame::Reply { xid, .. } if *xid == request))
}

/// Whether the client has closed the session.
fn is_finished(conversation: &Conversation) -> bool {
    let mut sent = conversation.sent.iter();
    sent.any(|sent| sent.operation == Operation::CloseSession)
}
