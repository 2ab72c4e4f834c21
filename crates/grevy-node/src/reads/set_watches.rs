//! Registers the watches that a client had on an earlier connection.

use super::{AT_ONCE, Caller};
use crate::connection::{ClientId, ConnectionStats, View};
use crate::watches::Watches;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use grevy_proto::event::{EventType, encode_notification};
use grevy_proto::request::{SetWatches, SetWatches2};
use grevy_proto::{Decode as _, DecodeError, Id, OpCode, Reader, Zxid};
use grevy_tree::permission::Checker;
use grevy_tree::watch::{CatchUp, WatcherId};

/// Number of lists in a setWatches2. A setWatches has the first three.
pub(crate) const LISTS: usize = 5;

/// Decodes the record of a setWatches or a setWatches2.
pub(crate) fn decode<'r>(
    op: OpCode,
    reader: &mut Reader<'r>,
) -> Result<SetWatches2<'r>, DecodeError> {
    if op == OpCode::SetWatches2 {
        return SetWatches2::decode(reader);
    }
    SetWatches::decode(reader).map(|standard| SetWatches2 {
        standard,
        persistent: Vec::new(),
        persistent_recursive: Vec::new(),
    })
}

/// Returns a request's lists in the order of the wire.
pub(crate) fn lists<'a, 'r>(request: &'a SetWatches2<'r>) -> [&'a [Cow<'r, str>]; LISTS] {
    let SetWatches2 {
        standard,
        persistent,
        persistent_recursive,
    } = request;
    [
        &standard.data,
        &standard.exist,
        &standard.child,
        persistent,
        persistent_recursive,
    ]
}

/// Makes a request with these [`lists`].
pub(crate) fn of_lists(since: Zxid, lists: [Vec<Cow<'_, str>>; LISTS]) -> SetWatches2<'_> {
    let [data, exist, child, persistent, persistent_recursive] = lists;
    SetWatches2 {
        standard: SetWatches {
            relative_zxid: since,
            data,
            exist,
            child,
        },
        persistent,
        persistent_recursive,
    }
}

/// Registers the watches. Events that they missed are sent at once, with the zxid -1.
pub(super) fn answer<W: Watches>(
    caller: &mut Caller<'_>,
    request: &SetWatches2<'_>,
    view: View<'_, W>,
) {
    restore(caller.id, caller.ids, request, view, &mut |kind, path| {
        append_missed(Zxid(-1), kind, path, caller.output, caller.stats);
    });
}

/// Appends an event that a client has missed, and counts it.
pub(crate) fn append_missed(
    zxid: Zxid,
    kind: EventType,
    path: &str,
    out: &mut Vec<u8>,
    stats: &mut ConnectionStats,
) {
    let before = out.len();
    encode_notification(zxid, kind, path, out);
    stats.count_events(1, out.len() - before);
}

/// Registers the watches. Calls `miss` for each event that those which fire once
/// have missed.
pub(crate) fn restore<W: Watches>(
    client: ClientId,
    ids: &[Id],
    request: &SetWatches2<'_>,
    view: View<'_, W>,
    miss: &mut dyn FnMut(EventType, &str),
) {
    let checker = Checker::for_one_client();
    let mut look = |path: &str| {
        let znode = view.tree.get(path)?;
        let stat = znode.persisted();
        Some(CatchUp {
            mzxid: stat.mzxid,
            pzxid: stat.pzxid,
            readable: view.config.may_read(&checker, znode.access(), ids),
        })
    };
    for (kind, list) in lists(request).into_iter().enumerate() {
        // Others may use the table in between.
        for paths in list.chunks(AT_ONCE) {
            view.tree.warm(paths.iter().map(|path| path.as_bytes()));
            let mut lists = <[_; LISTS]>::default();
            lists[kind] = paths.to_vec();
            let part = of_lists(request.standard.relative_zxid, lists);
            view.watches.with(|table| {
                table.set_again(WatcherId(client.0), &part, &mut look, miss);
            });
        }
    }
}
