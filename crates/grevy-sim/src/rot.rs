//! Damaged files. A server that starts on a damaged disk has all acknowledged transactions, or
//! refuses to start and names the damaged file (P30).

use crate::checkers::p31;
use crate::ensemble::is_enough;
use crate::evidence::Evidence;
use crate::history::Dump;
use crate::model::dump::dump_tree;
use crate::random::Random;
use crate::server::{Server, StartError};
use crate::world::Context;
use grevy_proto::ServerId;
use grevy_storage::OpenOptions;
use grevy_storage::testing::{MemDisk, SECTOR};
use std::path::PathBuf;

/// Damages copies of the server's disk, and recovers from each.
pub fn try_on_copies(server: &mut Server, random: &mut Random, ctx: &mut Context) {
    if !server.is_marked {
        // Another fault has already taken the mark that is needed to detect damage.
        return;
    }
    try_without_any_file(server, ctx);
    for _ in 0..3 {
        let disk = server.disk.fork();
        let Some((kind, path)) = damage(&disk, random) else {
            return;
        };
        ctx.counts.fault(kind);
        ctx.counts.check("P30");
        let what = format!("{kind} in {}", path.display());
        match server.open(ctx, &disk) {
            Ok(begun) => {
                let tree = begun.tree;
                let zxid = tree.last_zxid().0;
                let last = ctx.history.last();
                if zxid < last {
                    let lost = format!(
                        "after {what} the history ends at {zxid:x}, but {last:x} was applied"
                    );
                    ctx.history.violate("P30", lost);
                    return;
                }
                ctx.counts.did("recovered from damage");
                // The disk may also have transactions that were decided and not applied.
                if zxid == last {
                    ctx.history.dumps.push(Dump {
                        server: server.index,
                        zxid,
                        at: ctx.schedule.now(),
                        occasion: "damage at rest",
                        text: dump_tree(&tree),
                        digest: tree.digest(),
                    });
                }
            }
            Err(why) => {
                ctx.counts.did("refused damage");
                Rot { kind, path }.check_refusal(ctx, &why.to_string());
                if !ctx.history.violations.is_empty() {
                    return;
                }
            }
        }
    }
}

/// Checks that a server refuses to start in an emptied folder with `db.autocreate=false`. Only the
/// operator can tell such a folder from that of a new server.
fn try_without_any_file(server: &Server, ctx: &mut Context) {
    let disk = server.disk.fork();
    for (path, _) in disk.files() {
        disk.lose(&path);
    }
    ctx.counts.fault("emptied folder");
    ctx.counts.check("P30");
    let options = OpenOptions {
        create_db: false,
        ..Server::open_options(&ctx.options)
    };
    match server.open_with(ctx, &disk, options) {
        Err(StartError::Unknown) => ctx.counts.did("refused damage"),
        Err(why) => {
            let what = format!("in an emptied folder the server refuses for another reason: {why}");
            ctx.history.violate("P30", what);
        }
        Ok(_) => {
            let what = "the server starts as a new one in an emptied folder".to_owned();
            ctx.history.violate("P30", what);
        }
    }
}

/// Damage to a file on which a server is about to start.
#[derive(Debug, Clone)]
pub struct Rot {
    kind: &'static str,
    path: PathBuf,
}

impl Rot {
    /// Describes damage of this kind in a file.
    pub fn new(kind: &'static str, path: PathBuf) -> Self {
        Self { kind, path }
    }

    /// Checks that a refusal to start names the damaged file.
    pub fn check_refusal(&self, ctx: &mut Context, why: &str) {
        ctx.counts.check("P30");
        if why.contains("no space left") || why.contains("input/output error") {
            // The disk failed before the damage was found.
            return;
        }
        let name = self.path.file_name();
        let named = name.is_some_and(|name| why.contains(&*name.to_string_lossy()));
        // A missing file may show only by the data that should follow from it.
        if !named && self.kind != "file missing" && self.kind != "old sector comes back" {
            let what = format!(
                "after {} in {} the server refuses to start without naming the file: {why}",
                self.kind,
                self.path.display()
            );
            ctx.history.violate("P30", what);
        }
    }
}

/// Whether an ensemble can do without the disk of one member: the others are a quorum, are undamaged, and all have a history.
pub(crate) fn may_lose_disk(servers: &[Server], at: usize, ctx: &Context) -> bool {
    let Some(membership) = ctx.history.membership.clone() else {
        return false;
    };
    let evidence = &ctx.history.ledger.servers;
    // The others must be a quorum without this server, in each configuration that may come into
    // force.
    let is_whole = |id: ServerId| {
        let other = &servers[id.0 as usize - 1];
        other.index != at && !is_struck(other, ctx)
    };
    let last = ctx.history.last();
    let proposed = ctx.history.ledger.proposed.range(last + 1..);
    let proposed = proposed.filter_map(|(_, entry)| p31::brought_by(entry));
    let others_are_enough = std::iter::once(membership)
        .chain(proposed)
        .all(|membership| is_enough(&membership, is_whole));
    let others = evidence.iter().enumerate();
    let have_history = others
        .filter(|(other, _)| *other != at)
        .all(|(_, e)| e.durable > 0 && e.current > 0);
    others_are_enough && have_history
}

/// Damages or empties the disk of an ensemble's member, if the others can do without that disk.
pub fn strike(servers: &mut [Server], at: usize, random: &mut Random, ctx: &mut Context) {
    if !may_lose_disk(servers, at, ctx) {
        return;
    }
    let server = &mut servers[at];
    if random.one_in(3) {
        server.kill(ctx);
        return server.empty_disk(ctx);
    }
    if !server.is_marked || !server.is_up() {
        return;
    }
    server.kill(ctx);
    if let Some((kind, path)) = damage(&server.disk, random) {
        ctx.counts.fault(kind);
        trace!(
            ctx.trace,
            ctx.schedule.now(),
            "s{at} {kind} in {}",
            path.display()
        );
        server.mark_rotten(kind, path);
    }
}

/// Whether the server's disk was damaged or emptied, and the server has not got over that yet.
pub(crate) fn is_struck(server: &Server, ctx: &Context) -> bool {
    server.rot.is_some() || ctx.history.ledger.servers[server.index].is_damaged
}

/// A copy of a server's files, made while the server may have been writing.
pub(crate) struct DiskCopy {
    disk: MemDisk,
    evidence: Evidence,
}

impl DiskCopy {
    /// `None` if no server could cope with the copy: its files are damaged, those of an only voter, or marked as new by `initialize`.
    pub fn of(server: &Server, ctx: &Context) -> Option<Self> {
        let peer = server.node()?.peer();
        let is_unfit =
            is_struck(server, ctx) || peer.keeps_own_data() || peer.epochs().current.0 == 0;
        (!is_unfit).then(|| Self {
            disk: server.disk.copied(),
            evidence: ctx.history.ledger.servers[server.index].clone(),
        })
    }

    /// Kills the server, and replaces its files by this copy.
    pub fn put_back(self, server: &mut Server, ctx: &mut Context) {
        trace!(
            ctx.trace,
            ctx.schedule.now(),
            "s{} copy put back",
            server.index
        );
        ctx.counts.fault("copy put back");
        server.kill(ctx);
        (server.disk, server.rot) = (self.disk, None);
        ctx.history
            .ledger
            .disk_replaced(server.index, self.evidence);
    }
}

fn damage(disk: &MemDisk, random: &mut Random) -> Option<(&'static str, PathBuf)> {
    let files: Vec<(PathBuf, u64)> = disk
        .files()
        .into_iter()
        .filter(|(_, len)| *len > 0)
        .collect();
    if files.is_empty() {
        return None;
    }
    let (path, len) = random.pick(&files).clone();
    let len = len as usize;
    let sectors = len.div_ceil(SECTOR);
    let kind = match random.below(6) {
        0 | 1 => {
            disk.flip_bit(&path, random.index(len * 8));
            "bit flip"
        }
        2 => {
            disk.zero_sector(&path, random.index(sectors));
            "sector zeroed"
        }
        3 => {
            let at = random.index(len);
            disk.rot(&path, |bytes| bytes.truncate(at));
            "file truncated"
        }
        4 => {
            // A sector with valid bytes lands in the wrong place.
            let (from, to) = (random.index(sectors), random.index(sectors));
            disk.rot(&path, |bytes| {
                let sector: Vec<u8> = bytes.chunks(SECTOR).nth(from).unwrap_or_default().to_vec();
                if let Some(target) = bytes.chunks_mut(SECTOR).nth(to) {
                    let n = target.len().min(sector.len());
                    target[..n].copy_from_slice(&sector[..n]);
                }
            });
            "misdirected write"
        }
        _ => {
            disk.lose(&path);
            "file missing"
        }
    };
    Some((kind, path))
}
