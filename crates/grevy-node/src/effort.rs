//! Tells by a write's record whether deciding and applying it takes long. Data costs little, because it is
//! only copied. Parts of a multi, entries of an access control list and paths are looked at one by one.

mod named;

use crate::auth;
use crate::request::Request;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::dialect::{Part, alone, decode_parts};
use grevy_proto::txn::TxnHeader;
use grevy_proto::{Decode as _, Id, OpCode, Reader, SessionId};
use grevy_tree::{ChangeKind, Tree, WatchTable};
use named::Named;

/// A write takes long from this effort on.
pub const LONG: usize = 64 << 10;
/// Effort under way from which on no further long write is begun.
pub const VERY_LONG: usize = 512 << 10;
/// A path in the end of a session causes as much work as a part of a multi that is this many times as long.
const BARE_PATH: usize = 3;
/// Effort for each znode that a write deletes, if the paths are not known. It equals that for a short path.
const UNNAMED: usize = 40;
/// Bytes of a path that take as long as deleting a znode with a short path.
const LONG_PATH: usize = 256;
/// The number of znodes that a deletion of a subtree counts for besides its own. It may look at all writes under way.
const SEARCH: usize = 50;
/// Levels of a deep path that take as long to delete as one more znode.
const LEVELS: usize = 20;
/// Weight of each byte in a write that is not long.
const BYTE: usize = 16;
/// Further weight of each byte in the parts of a multi, or in an access control list.
const PART: usize = 48;
/// Weight of a write without its bytes.
const WRITE: usize = 6 << 10;
/// Weight of an event for one watcher, without the bytes of its path.
pub(crate) const EVENT: usize = 1000;
/// With fewer persistent and recursive watches at a server, their events add little to the time of a write.
pub(crate) const FEW_WATCHES: usize = 8;
/// Most weight for the events of one write, and for the data that it frees.
const MOST_UNNAMED: u32 = 32 << 20;
/// Until a znode has had so many bytes of data, deletions free little.
const MUCH_DATA: usize = 16 << 10;
/// Most ephemeral znodes of a session by which the events of all are estimated.
const SAMPLE: usize = 64;
/// Bytes of their paths from which on fewer are taken.
const SAMPLE_BYTES: usize = 64 << 10;
/// The scheme `auth` in an entry of an access control list, with its length.
const AUTH: &[u8] = b"\0\0\0\x04auth";
/// Bytes of an entry of an access control list, without its identity.
const ENTRY: usize = 12;
/// Identities of fewer bytes add little to a list: an address, and two or three logins.
const FEW_LOGINS: usize = 256;
/// Checking identities of this many bytes takes as long as all other work for one part of a read.
const CHECKED: usize = 1 << 10;
/// Bytes of a transaction's header.
const HEADER: usize = 32;

/// Returns a request's share of all that a server has under way: at least its bytes, with `more` that go with the
/// record. Writes weigh more, by the time that later ones wait for them. Long writes take turns, and weigh
/// only their bytes or [`VERY_LONG`].
#[inline]
pub fn weight(op: OpCode, record: &[u8], more: usize) -> usize {
    let bytes = record.len() + more;
    match of_record(op, record) {
        _ if !op.is_change() => BYTE * record.len() + more,
        LONG.. => bytes.max(VERY_LONG),
        parts => by_time(bytes, parts),
    }
}

/// Returns the [`weight`] of the events that a write will cause for persistent and recursive watches, and for crowds
/// of others. Long writes are not searched, because they take turns anyway.
pub(crate) fn of_events(
    op: OpCode,
    record: &[u8],
    tree: &Tree,
    watches: &mut WatchTable,
    weighing: Weighing,
) -> u32 {
    let has_lasting = watches.lasting_count() >= FEW_WATCHES;
    if !has_lasting && !watches.may_have_crowd() {
        return 0;
    }
    let weight = named::sum(op, record, |change| {
        let Named { kind, path, .. } = change;
        let lasting = match has_lasting {
            true => watches.lasting_for(kind, path) * (1 + change.descendants(tree)),
            false => 0,
        };
        let above = match kind {
            ChangeKind::DataChanged => 0,
            ChangeKind::Created | ChangeKind::Deleted => weighing.events_above(path, watches),
        };
        (lasting + watches.crowd_for(kind, path) + above).saturating_mul(EVENT + path.len())
    });
    u32::try_from(weight).map_or(MOST_UNNAMED, |weight| weight.min(MOST_UNNAMED))
}

/// The state of a request that is weighed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Weighing {
    /// The request may have to wait, and is weighed again later.
    Ahead,
    /// The request goes to the node. It [claims](WatchTable::claim_crowd_above) the crowds that watch the children of parents.
    Accepted,
}

impl Weighing {
    /// Counts the events for a crowd that watches the parent's children. A crowd that is claimed already counts as 1, so that
    /// the client's next writes are looked at, too.
    fn events_above(self, path: &str, watches: &mut WatchTable) -> usize {
        let crowd = (self == Self::Accepted).then(|| watches.claim_crowd_above(path));
        crowd.flatten().map_or(0, |count| count.max(1))
    }
}

/// Returns the most bytes that a write adds to lists of znodes. Long multis are not searched, because few are under way at once.
#[inline]
pub(crate) fn of_new_names(op: OpCode, record: &[u8]) -> u32 {
    /// Bytes for the length of a name, and for a sequence number.
    const BESIDE_NAME: usize = 16;
    let bytes = match op {
        OpCode::SetData => 0,
        _ => named::sum(op, record, |change| match change.kind {
            ChangeKind::Created => change.path.len() + BESIDE_NAME,
            ChangeKind::DataChanged | ChangeKind::Deleted => 0,
        }),
    };
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// Returns the [`weight`] of the data that a write's deletions free. Long writes are not searched.
#[inline]
pub(crate) fn of_freed(op: OpCode, record: &[u8], tree: &Tree) -> usize {
    if tree.longest_data() < MUCH_DATA {
        return 0;
    }
    let bytes = named::sum(op, record, |change| change.freed(tree));
    bytes.min(MOST_UNNAMED as usize)
}

/// Estimates the bytes of data that the end of a session frees, if that can be much.
pub(crate) fn freed_by_end(session: SessionId, tree: &Tree) -> usize {
    if tree.longest_data() < MUCH_DATA {
        return 0;
    }
    let step = sample_step(tree.ephemerals_count_of(session), 0);
    let sample = tree.sample_of_ephemerals(session, step);
    let bytes: usize = sample.map(|it| it.data_len()).sum();
    bytes.saturating_mul(step)
}

/// Estimates the number of events that the decided deletion of a znode causes for persistent and recursive watches, and for crowds of others.
pub(crate) fn events_of_deletion(path: &str, watches: &mut WatchTable) -> usize {
    events_at(path, watches) + Weighing::Accepted.events_above(path, watches)
}

/// Like [`events_of_deletion`], without the events that siblings share.
fn events_at(path: &str, watches: &WatchTable) -> usize {
    watches.lasting_for(ChangeKind::Deleted, path) + watches.crowd_for(ChangeKind::Deleted, path)
}

/// Counts a session's ephemeral znodes by the work of deleting them: very long or deep paths count as several znodes.
pub fn ephemerals_of(session: SessionId, tree: &Tree) -> usize {
    let by_len = tree.ephemeral_paths_len(session) / LONG_PATH;
    tree.ephemerals_count_of(session).max(by_len) + tree.deep_ephemeral_levels(session) / LEVELS
}

/// Returns the [`weight`] of deleting a session's ephemeral znodes, with their data and their
/// [events](of_last_events). Very many znodes weigh no more than a write that is not long, because they take turns.
pub(crate) fn of_end(
    session: SessionId,
    tree: &Tree,
    watches: &mut WatchTable,
    weighing: Weighing,
) -> usize {
    let znodes = LONG.min(ephemerals_of(session, tree) * UNNAMED);
    let events = of_last_events(session, tree, watches, weighing);
    let unnamed = events.saturating_add(freed_by_end(session, tree));
    (BYTE + PART) * znodes + unnamed.min(MOST_UNNAMED as usize)
}

/// Estimates the [`weight`] of the events that the end of a session causes for persistent and recursive watches,
/// and for crowds of others.
pub(crate) fn of_last_events(
    session: SessionId,
    tree: &Tree,
    watches: &mut WatchTable,
    weighing: Weighing,
) -> usize {
    if watches.lasting_count() == 0 && !watches.may_have_crowd() {
        return 0;
    }
    let step = sample_step(
        tree.ephemerals_count_of(session),
        tree.ephemeral_paths_len(session),
    );
    let paths = tree.sample_of_ephemerals(session, step).map(|it| it.path());
    let of_deletion = |path: String| {
        let above = weighing.events_above(&path, watches);
        let events = events_at(&path, watches).saturating_mul(step) + above;
        events.saturating_mul(EVENT + path.len())
    };
    paths.map(of_deletion).fold(0, usize::saturating_add)
}

/// Returns the number of znodes for which one stands in the sample. `bytes`: the length of all paths.
fn sample_step(znodes: usize, bytes: usize) -> usize {
    let by_bytes = znodes.min(bytes / SAMPLE_BYTES);
    znodes.div_ceil(SAMPLE).max(by_bytes).max(1)
}

/// Returns the [`weight`] of a log entry by the time that it takes, even if it is long.
pub(crate) fn cost(header: &TxnHeader, entry: &[u8]) -> usize {
    let record = entry.get(HEADER..).unwrap_or_default();
    let parts = OpCode::from_wire(header.op).map_or(0, |op| of_record(op, record));
    by_time(record.len(), parts)
}

/// Returns the [`cost`] of a write with so many bytes, and with this [effort](of_record) for its parts.
pub(crate) fn by_time(bytes: usize, parts: usize) -> usize {
    WRITE + BYTE * bytes + PART * parts
}

/// Returns the effort for a request or a transaction with this record, in bytes of a multi that takes equally long.
#[inline]
pub fn of_record(op: OpCode, record: &[u8]) -> usize {
    match op {
        OpCode::Multi | OpCode::DialectMulti | OpCode::SetAcl | OpCode::Reconfig => record.len(),
        // Only the transaction lists the paths, and only with `closeSessionTxn.enabled`.
        OpCode::CloseSession => record.len() * BARE_PATH,
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::CreateIfNotExists => behind_data(record).map_or(0, <[u8]>::len),
        _ => 0,
    }
}

/// Returns the effort that a write has beyond [its record's](of_record), because each entry with the scheme `auth`
/// stands for all of the client's identities. Long writes are not searched.
#[inline]
pub fn of_logins(op: OpCode, record: &[u8], ids: &[Id]) -> usize {
    let each = ids.len() * ENTRY + auth::len(ids);
    if each < FEW_LOGINS || op == OpCode::CloseSession {
        return 0;
    }
    let lists = match of_record(op, record) {
        LONG.. => return 0,
        len => &record[record.len() - len..],
    };
    let entries = lists.windows(AUTH.len()).filter(|bytes| *bytes == AUTH);
    (entries.count() * each).min(VERY_LONG)
}

/// Returns the effort for a read that names many znodes. Each may need a check of all the client's identities.
pub fn of_reads(request: &[u8], ids: &[Id]) -> usize {
    request.len().saturating_mul(1 + auth::len(ids) / CHECKED)
}

/// Returns the [`weight`] of the entries that a client's identities [add](of_logins) to a write.
#[inline]
pub(crate) fn weight_of_logins(op: OpCode, record: &[u8], ids: &[Id]) -> usize {
    (BYTE + PART) * of_logins(op, record, ids).min(LONG)
}

/// Returns the effort for an entry of the log if that takes long, and otherwise 0.
#[inline]
pub fn of_long_entry(entry: &[u8]) -> usize {
    if entry.len() * BARE_PATH < LONG {
        return 0;
    }
    let mut reader = Reader::new(entry);
    let header = TxnHeader::decode(&mut reader).ok();
    let op = header.and_then(|header| OpCode::from_wire(header.op));
    let effort = op.map(|op| of_record(op, reader.rest()));
    effort.filter(|effort| *effort >= LONG).unwrap_or(0)
}

/// Returns the effort for the end of a session with so many ephemeral znodes if that takes long, and otherwise 0.
pub(crate) fn of_long_end(ephemerals: usize) -> usize {
    let effort = ephemerals * UNNAMED;
    if effort >= LONG { effort } else { 0 }
}

/// Returns the effort for the znodes that a request would delete without naming them.
pub(crate) fn of_unnamed(request: &Request<'_>, tree: &Tree) -> usize {
    let znodes = match request.op {
        OpCode::CloseSession => ephemerals_of(request.session, tree),
        OpCode::DialectMulti => removed_below(&request.record, tree),
        _ => 0,
    };
    znodes.saturating_mul(UNNAMED)
}

/// Counts the znodes that a multi in the dialect of ClickHouse Keeper would delete without naming them.
pub fn removed_below(record: &[u8], tree: &Tree) -> usize {
    subtrees(record, tree).sum()
}

/// Returns the [`weight`] of the searches for subtrees in a write of the dialect. A refused deletion takes as long.
pub(crate) fn of_subtrees(op: OpCode, record: &[u8], tree: &Tree) -> usize {
    let of_multi = |record: &[u8]| subtrees(record, tree).map(|below| below + SEARCH).sum();
    let znodes: usize = match op {
        OpCode::Multi if record.len() < LONG => of_multi(record),
        OpCode::RemoveRecursive => of_multi(&alone(op, record)),
        _ => 0,
    };
    (BYTE + PART) * LONG.min(znodes * UNNAMED)
}

/// Returns the number of znodes below each subtree that a multi of the dialect would delete.
fn subtrees(record: &[u8], tree: &Tree) -> impl Iterator<Item = usize> {
    // Text never has the last byte of this operation, so few multis need to be decoded.
    let [.., mark] = OpCode::RemoveRecursive.wire().to_be_bytes();
    let parts = match record.contains(&mark) {
        true => decode_parts(&mut Reader::new(record)).unwrap_or_default(),
        false => Vec::new(),
    };
    parts.into_iter().filter_map(|part| match part {
        Part::RemoveRecursive(request) => {
            let all = tree.at_most(&request.path, |top| top.descendant_count());
            Some(all.min(request.limit()))
        }
        _ => None,
    })
}

/// Returns the rest of a create's record, which begins with the access control list.
fn behind_data(record: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader::new(record);
    for _path_and_data in 0..2 {
        reader.buffer().ok()?;
    }
    Some(reader.rest())
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{format, vec};
    use grevy_proto::request::Create;
    use grevy_proto::{Acl, Encode as _};

    #[test]
    fn a_sample_of_ephemeral_znodes_has_few_long_paths() {
        let taken = |znodes: usize, len| znodes.div_ceil(sample_step(znodes, znodes * len));
        assert_eq!([taken(10, 100), taken(6400, 100)], [10, SAMPLE]);
        assert_eq!([taken(64, 1 << 20), taken(6400, 8 << 10)], [1, 8]);
    }

    #[test]
    fn entries_with_auth_count_with_all_identities_and_data_does_not() {
        let id = |scheme: &'static str, id: String| Id {
            scheme: scheme.into(),
            id: id.into(),
        };
        let logins = (0..10).map(|number| id("digest", format!("{number:032}")));
        let logins: vec::Vec<_> = logins.collect();
        let auth = Acl {
            perms: 1,
            id: id("auth", String::new()),
        };
        let create = Create {
            path: "/a".into(),
            data: Some(AUTH),
            acl: vec![auth.clone(), Acl::OPEN, auth],
            flags: 0,
        };
        let effort = |op, ids| of_logins(op, &create.to_bytes(), ids);
        assert_eq!(effort(OpCode::Create, &logins), 2 * 10 * 50);
        assert_eq!(effort(OpCode::Create, &logins[..2]), 0);
        assert_eq!(effort(OpCode::SetData, &logins), 0);
    }
}
