//! P28, as seen by the leader: when COMMIT or INFORM leaves, a quorum of voters has acknowledged
//! the transaction to this leader since it began to lead. `p28` checks what these voters have on
//! their disks. If the leader counted a server without a vote, P31 is broken.

use super::p31;
use crate::net::LinkId;
use crate::world::Context;
use grevy_proto::ServerId;
use grevy_proto::quorum::Packet;
use std::collections::{BTreeMap, BTreeSet};

/// Packets that a leader has sent and received since it began to lead.
#[derive(Debug, Default)]
pub struct Acks {
    /// The last zxid sent on each link.
    sent: BTreeMap<LinkId, i64>,
    /// The last zxid sent on each link before NEWLEADER.
    synchronised: BTreeMap<LinkId, i64>,
    /// The last zxid that each server has acknowledged.
    acknowledged: BTreeMap<usize, i64>,
    /// The links on which the server has sent as a leader.
    led: BTreeSet<LinkId>,
}

/// Begins a new record for a server that is about to lead.
pub fn begins(ctx: &mut Context, server: usize) {
    ctx.history.ledger.acks.insert(server, Acks::default());
}

/// Records an ACK that a leader, or a server about to lead, has received.
pub fn receives(ctx: &mut Context, server: usize, link: LinkId, from: usize, packet: &Packet) {
    let (Packet::Ack(zxid), Some(acks)) = (packet, ctx.history.ledger.acks.get_mut(&server)) else {
        return;
    };
    let upto = match zxid.counter() {
        0 => acks.synchronised.get(&link).copied().unwrap_or(0),
        _ => zxid.0,
    };
    let acknowledged = acks.acknowledged.entry(from).or_insert(upto);
    *acknowledged = upto.max(*acknowledged);
}

/// Checks a packet that a server sends. Ignores each COMMIT before the server leads, because
/// learners ignore a COMMIT before UPTODATE.
pub fn sends(ctx: &mut Context, server: usize, link: LinkId, leads: bool, packet: &Packet) {
    let Some(acks) = ctx.history.ledger.acks.get_mut(&server) else {
        return;
    };
    if leads {
        acks.led.insert(link);
    }
    // A leader that hands over leads no more when its last commit leaves.
    let leads = acks.led.contains(&link);
    let committed = match packet {
        Packet::Snap(zxid) | Packet::Trunc(zxid) | Packet::Diff(zxid) => {
            acks.sent.insert(link, zxid.0);
            return;
        }
        Packet::Proposal { zxid, .. } => {
            let sent = acks.sent.entry(link).or_insert(zxid.0);
            *sent = zxid.0.max(*sent);
            return;
        }
        Packet::NewLeader { .. } => {
            let sent = acks.sent.get(&link).copied().unwrap_or(0);
            acks.synchronised.insert(link, sent);
            return;
        }
        Packet::Commit(zxid) | Packet::CommitAndActivate { zxid, .. } => zxid.0,
        _ => return,
    };
    let last = ctx.history.last();
    let decided = &mut ctx.history.ledger.decided;
    decided.retain(|zxid| *zxid > last);
    // A successor may repeat the commit of a hand-over before any server has applied the transaction.
    if !leads || committed <= last || decided.contains(&committed) {
        return;
    }
    let ledger = &ctx.history.ledger;
    let acks = &ledger.acks[&server];
    let mut told_by = acks.acknowledged.iter();
    let counts_for_nothing = |(other, upto): (&usize, &i64)| {
        *upto >= committed && p31::has_no_vote(&ctx.history, *other)
    };
    let property = match told_by.any(counts_for_nothing) {
        true => "P31",
        false => "P28",
    };
    ctx.counts.check(property);
    let told = |id: ServerId| {
        let other = id.0 as usize - 1;
        let upto = match other == server {
            true => ledger.servers[server].durable,
            false => acks.acknowledged.get(&other).copied().unwrap_or(i64::MIN),
        };
        upto >= committed
    };
    if p31::is_committed(&ctx.history, server, committed, told) {
        ctx.history.ledger.decided.insert(committed);
    } else {
        let what = format!(
            "s{server} calls {committed:x} committed, but no quorum has acknowledged it to this \
             server: {:x?}",
            acks.acknowledged
        );
        ctx.history.violate(property, what);
    }
}
