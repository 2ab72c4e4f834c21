//! P27: transactions that a server has acknowledged to its leader survive a power cut.

use crate::model::log_file;
use crate::server::{SET_ASIDE, log_name};
use crate::world::Context;
use grevy_proto::quorum::Packet;
use grevy_storage::testing::MemDisk;
use std::path::Path;

/// Checks that an acknowledged transaction is durable before the packet is sent.
pub fn sends(ctx: &mut Context, server: usize, disk: &MemDisk, packet: &Packet) {
    let Packet::Ack(zxid) = packet else {
        return;
    };
    let evidence = &ctx.history.ledger.servers[server];
    let acknowledged = match zxid.counter() {
        // An ACK of NEWLEADER covers all transactions before it.
        0 => evidence.known.range(..zxid.0).next_back().map(|(z, _)| *z),
        _ => Some(zxid.0),
    };
    ctx.counts.check("P27");
    let acknowledged = acknowledged.unwrap_or(0).max(evidence.base.min(zxid.0));
    if evidence.durable >= acknowledged && !ctx.counts.checked["P27"].is_multiple_of(4) {
        // The disk was checked when the server reported the sync. Repeat that only for some
        // packets.
        return;
    }
    if let Some(durable) = ends_before(disk, acknowledged) {
        let what = format!(
            "s{server} acknowledges {acknowledged:x}, but a power cut could leave {durable:x} as \
             its last transaction"
        );
        ctx.history.violate("P27", what);
    }
}

/// Returns the last zxid that the worst power cut would leave in logs and snapshots, if that comes before `zxid`.
pub(crate) fn ends_before(disk: &MemDisk, zxid: i64) -> Option<i64> {
    let mut last = -1;
    // The newest log nearly always decides.
    let has_it = disk.any_durable(|path, content| {
        last = last.max(last_in(path, content).unwrap_or(-1));
        last >= zxid
    });
    (!has_it).then_some(last)
}

fn last_in(path: &Path, content: &[u8]) -> Option<i64> {
    if path.starts_with(SET_ASIDE) {
        return None;
    }
    if let Some(zxid) = path.file_name()?.to_str()?.strip_prefix("snapshot.") {
        return i64::from_str_radix(zxid.split('.').next()?, 16).ok();
    }
    log_name(path)?;
    Some(log_file::records(content).0.last()?.zxid)
}
