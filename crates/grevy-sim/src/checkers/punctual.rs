//! P17 and L3 from the clients' side: a session ends neither before its timeout, nor much later.
//!
//! Silence begins with the client's last word, whatever servers have heard. Only scenes can use this checker:
//! all clocks must agree, and live clients must be able to reach a server.

use crate::history::{Conversation, Expired, History};
use crate::world::Context;
use grevy_node::Time;
use std::time::Duration;

/// Checks that no session has ended while its client spoke. The last words of the `unheard` sessions may have reached no leader.
pub(crate) fn none_ends_early(ctx: &mut Context, unheard: &[i64]) {
    ctx.counts.check("P17 by clients");
    for Expired { at, session, .. } in ctx.history.expired.clone() {
        let silence = at - last_word(&ctx.history, session, at);
        if silence < timeout(ctx) && !unheard.contains(&session) {
            let what = format!("session {session:x} ended {silence:?} after its client spoke");
            ctx.history.violate("P17", what);
        }
    }
}

/// Checks that no session has ended while its client waited for the answer to a handshake. Such a client cannot speak.
pub(crate) fn none_ends_while_resuming(ctx: &mut Context) {
    for Expired { at, session, .. } in ctx.history.expired.clone() {
        let waits = |it: &Conversation| {
            let answered = it.received.first().map(|(answered, _)| *answered);
            let mut ends = answered.into_iter().chain(it.closed);
            it.asked.session == session && it.opened < at && ends.all(|end| end >= at)
        };
        if ctx.history.connections.iter().any(waits) {
            let what = format!("session {session:x} ended while its client waited to resume it");
            ctx.history.violate("P17", what);
        }
    }
}

/// Checks that the session of a dead client has ended, at most `slack` late. A new leader begins the timeout anew.
pub(crate) fn ends_on_time(ctx: &mut Context, session: i64, slack: Duration) {
    ctx.counts.check("L3 by clients");
    let history = &ctx.history;
    let Some(end) = history.expired.iter().find(|it| it.session == session) else {
        let what = format!("session {session:x} outlives its client");
        return ctx.history.violate("L3", what);
    };
    let mut since = last_word(history, session, end.at);
    if history.opening.contains(&session) {
        since = since.max(end.started);
    }
    let late = end.at - (since + timeout(ctx));
    if late > slack {
        let what = format!("session {session:x} ended {late:?} late");
        ctx.history.violate("L3", what);
    }
}

fn timeout(ctx: &Context) -> Duration {
    ctx.options.tick * ctx.options.timeout_ticks as u32
}

/// The last time up to `until` at which the session's client sent a request or a handshake.
fn last_word(history: &History, session: i64, until: Time) -> Time {
    let all = history.connections.iter();
    let own = all.filter(|it| it.session().unwrap_or(it.asked.session) == session);
    let words = own.flat_map(|it| it.sent.iter().map(|sent| sent.at).chain([it.opened]));
    words.filter(|at| *at <= until).max().unwrap_or_default()
}
