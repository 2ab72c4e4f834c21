//! Read-only mode: a server without a leader serves only clients that accept this (L4). It answers
//! reads from its own history, which does not change meanwhile and may be undone later (P4, P11,
//! P29). It refuses all other requests (P10). No other server learns of its sessions, and it serves
//! no earlier sessions except its own local ones (P18, P20).

use super::replay::{Reply, check_still};
use super::{Case, p29};
use crate::history::{Dump, History};
use crate::model::Model;
use crate::model::txn::LoggedTxn;
use crate::net::LinkId;
use crate::operation::Operation;
use crate::world::Context;
use grevy_proto::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// A period in which a server served without a leader.
#[derive(Debug)]
pub struct ReadOnlyPeriod {
    /// The server, and its state.
    state: Dump,
    /// Transactions that were not known to be committed when the period began.
    open: Vec<(i64, Arc<[u8]>)>,
    /// Connections that had a session.
    links: BTreeSet<LinkId>,
    /// Sessions of these connections.
    sessions: BTreeSet<i64>,
}

/// Records that a server begins to serve without a leader.
pub fn begins(ctx: &mut Context, state: Dump) {
    ctx.counts.did("read-only times");
    let history = &mut ctx.history;
    let evidence = &history.ledger.servers[state.server];
    // The memory may still have a history that is being truncated or replaced on the disk.
    let known = match &evidence.replaced {
        Some(replaced) => &replaced.known,
        None => &evidence.known,
    };
    let open = known.range(..=state.zxid).map(|(z, e)| (*z, e.clone()));
    let open = open.filter(|(zxid, _)| history.entry(*zxid).is_none());
    let spell = ReadOnlyPeriod {
        open: open.collect(),
        state,
        links: BTreeSet::new(),
        sessions: BTreeSet::new(),
    };
    history.read_only.push(spell);
}

/// Returns the newest such period of a server.
fn spell_of(ctx: &mut Context, server: usize) -> Option<&mut ReadOnlyPeriod> {
    let mut spells = ctx.history.read_only.iter_mut();
    spells.rfind(|spell| spell.state.server == server)
}

/// Checks a session that a connection gets from a server without a leader.
pub fn attached(ctx: &mut Context, server: usize, incarnation: u32, link: LinkId, session: i64) {
    ctx.counts.check("P20 read-only");
    let is_own_local = ctx.history.homes.get(&session) == Some(&incarnation)
        && !ctx.history.opening.contains(&session);
    let is_of_others =
        ctx.history.opening.contains(&session) || ctx.history.homes.contains_key(&session);
    let Some(spell) = spell_of(ctx, server) else {
        return;
    };
    spell.links.insert(link);
    if is_own_local {
        return ctx.counts.did("local sessions resumed without a leader");
    }
    let is_new = spell.sessions.insert(session);
    let spells = ctx.history.read_only.iter();
    let homes = spells.filter(|spell| spell.sessions.contains(&session));
    if is_of_others || homes.count() > 1 {
        let what =
            format!("s{server} serves session {session:x} of another server without a leader");
        return ctx.history.violate("P20", what);
    }
    ctx.counts.did(match is_new {
        true => "read-only sessions",
        false => "read-only sessions resumed",
    });
}

/// Checks an answer to such a session. `still`: the server still serves without a leader.
pub fn answers(ctx: &mut Context, server: usize, still: bool, zxid: i64) {
    ctx.counts.check("L4 read-only");
    let Some(begun) = spell_of(ctx, server).map(|spell| spell.state.zxid) else {
        return;
    };
    if !still || zxid != begun {
        let what = format!(
            "s{server} answers a session that began without a leader, at {zxid:x}, not {begun:x}"
        );
        ctx.history.violate("L4", what);
    }
}

/// Checks that such a session expired only after its timeout. `silent` is in µs.
pub fn expired(ctx: &mut Context, server: usize, silent: u64, timeout: Duration) {
    ctx.counts.check("P17 read-only");
    if u128::from(silent) < timeout.as_micros() {
        let what = format!(
            "s{server}: a read-only session with a timeout of {timeout:?} expired after {silent} µs"
        );
        ctx.history.violate("P17", what);
    }
}

/// Checks who was served without a leader, and that no other server knows the sessions.
pub fn check(case: &mut Case<'_>) {
    let mut found = Vec::new();
    let spells = &case.history.read_only;
    let sessions = spells.iter().flat_map(|spell| &spell.sessions);
    let sessions: BTreeSet<i64> = sessions.copied().collect();
    for conversation in &case.history.connections {
        let link = conversation.link;
        let is_told = conversation.is_read_only();
        let served = spells.iter().any(|spell| spell.links.contains(&link));
        let session = conversation.session();
        // The port for linearizable reads needs a leader, whatever its clients accept.
        let accepts = conversation.asked.read_only && !conversation.is_linearizable;
        if served && !accepts {
            let what = format!(
                "link {} is served without a leader, but does not accept this",
                link.0
            );
            found.push(("L4", what));
        }
        if let Some(session) = session.filter(|s| !served && sessions.contains(s)) {
            let what = format!(
                "link {}: {session:x}, which began without a leader, is served by others",
                link.0
            );
            found.push(("P20", what));
        }
        if session.is_some() && served != is_told {
            let what = format!(
                "link {}: served without a leader: {served}, told: {is_told}",
                link.0
            );
            found.push(("L4", what));
        }
    }
    for (zxid, entry) in &case.history.ledger.proposed {
        let session = entry.first_chunk().map(|bytes| i64::from_be_bytes(*bytes));
        if session.is_some_and(|session| sessions.contains(&session)) {
            let what = format!("{zxid:x} belongs to a session that began without a leader");
            found.push(("P18", what));
        }
    }
    for (property, what) in found {
        case.violate(property, what);
    }
}

/// Returns the periods without a leader, by the last zxid that the server's history shares with the
/// committed one.
pub fn by_fork(history: &History) -> BTreeMap<i64, Vec<usize>> {
    let mut forks: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    for (at, spell) in history.read_only.iter().enumerate() {
        let lost = lost(history, spell).next();
        let most = lost.map_or(spell.state.zxid, |(zxid, _)| zxid - 1);
        let common = history.committed.partition_point(|c| c.zxid <= most);
        let fork = match common.checked_sub(1) {
            Some(last) => history.committed[last].zxid,
            None => history.base,
        };
        forks.entry(fork).or_default().push(at);
    }
    forks
}

/// Returns the transactions that a server had in this period and that were never committed.
fn lost<'a>(
    history: &'a History,
    spell: &'a ReadOnlyPeriod,
) -> impl Iterator<Item = (i64, &'a Arc<[u8]>)> {
    let open = spell.open.iter().map(|(zxid, entry)| (*zxid, entry));
    open.filter(|(zxid, entry)| history.entry(*zxid) != Some(entry))
}

/// Checks the state and answers of such a period. `fork` is the state at its last committed zxid.
pub fn check_spell(case: &mut Case<'_>, spell: &ReadOnlyPeriod, fork: &Model) {
    let history = case.history;
    // A server whose disk was emptied also lacks the data with which the run began.
    let mut state = match spell.state.zxid < history.base {
        true => Model::new(fork.extended_types),
        false => fork.clone(),
    };
    let mut taken_back = Vec::new();
    for (zxid, entry) in lost(history, spell) {
        let applied = LoggedTxn::decode(entry).map(|entry| state.apply(&entry));
        let Some(Ok((_, triggers))) = applied else {
            let what = format!("{zxid:x}, which was never committed, cannot be applied");
            return case.violate("P9", what);
        };
        taken_back.extend(triggers.into_iter().map(|trigger| (zxid, trigger)));
        case.counts.check("P4 taken back");
    }
    if state.zxid != spell.state.zxid {
        let (server, zxid) = (spell.state.server, spell.state.zxid);
        let what = format!("s{server} serves {zxid:x} without a leader, but its log never had it");
        return case.violate("P12", what);
    }
    p29::check_dump(case, &spell.state, &state);
    // Clients of this server may also have missed the changes that were never committed.
    let committed = case.triggers.len();
    case.triggers.extend(taken_back);
    let served = history.connections.iter();
    for conversation in served.filter(|c| spell.links.contains(&c.link)) {
        case.counts.check("P4 read-only");
        check_still(case, conversation, &state);
    }
    case.triggers.truncate(committed);
}

/// Returns the answer that a request must get from a server without a leader; `None` for reads.
pub fn expected(operation: &Operation) -> Option<ErrorCode> {
    match operation {
        Operation::CloseSession => Some(ErrorCode::Ok),
        Operation::Sync(_) | Operation::Reconfig { .. } => Some(ErrorCode::NotReadOnly),
        other => other.is_write().then_some(ErrorCode::NotReadOnly),
    }
}

/// Checks the answer to a request that is not a read.
pub fn check_refusal(case: &mut Case<'_>, link: usize, reply: &Reply<'_>, expected: ErrorCode) {
    case.counts.check("P10 read-only");
    if reply.err != expected.wire() || !reply.body.is_empty() {
        let what = format!(
            "link {link}, request {} {:?}: answered with {} without a leader",
            reply.xid, reply.operation, reply.err
        );
        case.violate("P10", what);
    }
}
