//! Requests that a server answers by itself, from its own state. Source: `FinalRequestProcessor`.

pub mod dialect;
mod draft;
mod gap;
mod long_lists;
mod multi;
pub(crate) mod set_watches;
mod wanted;

pub(crate) use draft::Request as DraftRequest;
pub use draft::{AnswerDraft, Drafted};
pub(crate) use gap::{Entries, Gap};
pub(crate) use long_lists::parents_of_long_lists;
pub use multi::has_lists;

use crate::auth;
use crate::connection::{ClientId, ConnectionStats, View};
use crate::dialect::SpokenDialect;
use crate::watches::Watches;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use gap::Gaps;
use grevy_proto::dialect::FEATURE_FLAGS;
use grevy_proto::multi::decode_read;
use grevy_proto::reply::{GetDataResponse, ReplyHeader};
use grevy_proto::request::{PathOnly, Read, WatchOf};
use grevy_proto::{Decode, DecodeError, Encode, ErrorCode, Id, OpCode, Reader, SessionId, Xid};
use grevy_tree::permission::Checker;
use grevy_tree::watch::{WatchMode, WatcherId, WatcherType};
use grevy_tree::{Details, EphemeralListing, ListPiece, Listing, Tree, Znode};

/// Whether [`answer`] handles the operation.
pub fn is_read(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::Ping
            | OpCode::Exists
            | OpCode::GetData
            | OpCode::GetAcl
            | OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::GetEphemerals
            | OpCode::GetAllChildrenNumber
            | OpCode::MultiRead
            | OpCode::SetWatches
            | OpCode::SetWatches2
            | OpCode::AddWatch
            | OpCode::CheckWatches
            | OpCode::RemoveWatches
            | OpCode::WhoAmI
    )
}

/// Short name of an operation, as the four-letter words and the admin server show it.
pub fn short_name(op: OpCode) -> &'static str {
    match op {
        OpCode::Ping => "PING",
        OpCode::CreateSession => "SESS",
        OpCode::CloseSession => "CLOS",
        OpCode::Create | OpCode::Create2 | OpCode::CreateTtl | OpCode::CreateContainer => "CREA",
        OpCode::CreateIfNotExists => "CREA",
        OpCode::Delete | OpCode::DeleteContainer => "DELE",
        OpCode::RemoveRecursive | OpCode::TryRemove => "DELE",
        OpCode::SetData => "SETD",
        OpCode::SetAcl => "SETA",
        OpCode::Multi => "MULT",
        OpCode::MultiRead => "MLTR",
        OpCode::Reconfig => "RECO",
        OpCode::Sync => "SYNC",
        OpCode::Check | OpCode::CheckNotExists | OpCode::CheckStat => "CHEC",
        OpCode::Exists => "EXIS",
        OpCode::GetData => "GETD",
        OpCode::GetAcl => "GETA",
        OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::FilteredList
        | OpCode::ListWithStatAndData
        | OpCode::ListRecursive => "GETC",
        OpCode::GetAllChildrenNumber => "GETACN",
        OpCode::GetEphemerals => "GETE",
        OpCode::SetWatches => "SETW",
        OpCode::SetWatches2 => "STW2",
        OpCode::AddWatch => "ADDW",
        OpCode::CheckWatches => "CHKW",
        OpCode::RemoveWatches => "REMW",
        OpCode::WhoAmI => "HOMI",
        _ => "NA",
    }
}

/// The client that asks, and the place for its answer.
pub struct Caller<'c> {
    /// The connection.
    pub id: ClientId,
    /// Its session.
    pub session: SessionId,
    /// Its identities.
    pub ids: &'c Arc<[Id]>,
    /// Its output buffer.
    pub output: &'c mut Vec<u8>,
    /// Counters, for events sent from here.
    pub stats: &'c mut ConnectionStats,
    /// How to speak with it.
    pub speaks: &'c mut SpokenDialect,
    /// Znodes looked at for this request, of which the answer need not tell.
    pub looked_at: usize,
}

/// Appends the answer to a read. Events that setWatches makes up for come first, then a frame with
/// the header and, on success, the record. Returns the code in the header.
pub fn answer<W: Watches>(
    caller: &mut Caller<'_>,
    op: OpCode,
    xid: Xid,
    reader: Reader<'_>,
    view: View<'_, W>,
) -> ErrorCode {
    let (code, gap) = answer_with_gap(caller, None, op, xid, reader, view);
    if let Some(gap) = gap {
        gap.copy_into(caller.output);
    }
    code
}

/// Like [`answer`], but leaves out long data, and the entries of very long lists.
/// Uses what is `drafted`, as far as that is still right.
#[inline]
pub(crate) fn answer_with_gap<W: Watches>(
    caller: &mut Caller<'_>,
    drafted: Option<&mut Drafted>,
    op: OpCode,
    xid: Xid,
    mut reader: Reader<'_>,
    view: View<'_, W>,
) -> (ErrorCode, Option<Gap>) {
    let result = match op {
        OpCode::SetWatches | OpCode::SetWatches2 => set_watches::decode(op, &mut reader)
            .map(|request| set_watches::answer(caller, &request, view)),
        _ => Ok(()),
    };
    let start = caller.output.len();
    0i32.encode(caller.output);
    ReplyHeader::ok(xid, view.tree.last_zxid()).encode(caller.output);
    let record_start = caller.output.len();
    let result = match result {
        Ok(()) if op == OpCode::Ping => Ok(None),
        Ok(()) => {
            let checker = &Checker::for_one_client();
            let drafted = drafted.filter(|it| it.is_for(caller));
            record(
                caller,
                &mut Aids {
                    checker,
                    drafted,
                    watches: None,
                },
                op,
                &mut reader,
                view,
            )
        }
        Err(error) => Err(error.into()),
    };
    let (code, gap) = match result {
        Ok(gap) => (ErrorCode::Ok, gap),
        Err(Failure(code)) => {
            // The header ends with the code.
            caller.output.truncate(record_start - size_of::<i32>());
            code.wire().encode(caller.output);
            (code, None)
        }
    };
    let left_out = gap.as_ref().map_or(0, Gap::len);
    let len = i32::try_from(caller.output.len() + left_out - start - 4).unwrap_or(i32::MAX);
    caller.output[start..start + 4].copy_from_slice(&len.to_be_bytes());
    (code, gap)
}

/// Whether a read has the same answer as before a transaction of which `tree` has a part. Says no to
/// reads that concern several znodes or set watches without looking at a znode.
pub fn sees_no_change(op: OpCode, mut reader: Reader<'_>, tree: &Tree) -> bool {
    match op {
        OpCode::Ping | OpCode::WhoAmI => true,
        OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => {
            Read::decode(&mut reader).is_ok_and(|read| tree.is_untouched_at(&read.path))
        }
        OpCode::GetAcl => {
            PathOnly::decode(&mut reader).is_ok_and(|read| tree.is_untouched_at(&read.path))
        }
        _ => false,
    }
}

/// Estimates the length of a read's answer in bytes, rather too high than too low. Assumes that
/// only the client itself changes the data meanwhile. `own`: longest data that it may set before.
pub fn expected_len<W>(
    op: OpCode,
    mut reader: Reader<'_>,
    session: SessionId,
    own: usize,
    view: View<'_, W>,
) -> usize {
    let len = reader.rest().len();
    match op {
        OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => {
            let read = Read::decode(&mut reader);
            read.map_or(0, |read| expected_of_one(op, &read, own, view))
        }
        OpCode::GetAcl => {
            let path = PathOnly::decode(&mut reader);
            let znode = path.ok().and_then(|request| view.tree.get(&request.path));
            let list = znode.map(|znode| znode.access());
            list.map_or(0, |list| expected_of_list(list.len(), list.names_len())) + own
        }
        OpCode::GetEphemerals => {
            let count = view.tree.ephemerals_count_of(session);
            expected_of_list(count, view.tree.ephemeral_paths_len(session))
        }
        OpCode::MultiRead => multi::sum_of_parts(reader, view, |reader| {
            let (op, read) = decode_read(reader).ok()??;
            Some(expected_of_one(op, &read, own, view))
        }),
        // Events that the client has missed.
        OpCode::SetWatches | OpCode::SetWatches2 => len * 2,
        _ => STAT,
    }
}

/// Number of znodes that are loaded together for a request about many.
const AT_ONCE: usize = 64;

/// Approximate length of a reply with metadata, and of an entry of a list, in bytes.
const STAT: usize = 100;
const LIST_ENTRY: usize = 50;
/// Estimates look up no data in a tree whose longest ones have at most so many bytes.
const SMALL_DATA: usize = 1024;
/// Expected length from which on an answer is made in pieces: 40,000 children.
const VERY_LONG_LIST: usize = 2_000_000;

fn expected_of_one<W>(op: OpCode, read: &Read<'_>, own: usize, view: View<'_, W>) -> usize {
    // Most trees have only small znodes, which need no lookup here.
    let longest = view.tree.longest_data().max(own);
    if op == OpCode::GetData && longest <= SMALL_DATA {
        return STAT + longest;
    }
    let Read { path, .. } = read;
    match op {
        OpCode::GetData => STAT + view.tree.at_most(path, |it| it.data_len()).max(own),
        _ => STAT + view.tree.at_most(path, expected_of_children) + own,
    }
}

fn expected_of_children(znode: Znode<'_>) -> usize {
    expected_of_list(znode.child_count(), znode.child_names_len())
}

/// Estimates the length of a list whose entries have `text` bytes in all. Short entries take longer than their bytes.
fn expected_of_list(entries: usize, text: usize) -> usize {
    (entries * LIST_ENTRY).max(entries * size_of::<i32>() + text)
}

/// Work that the parts of one answer share, or that was done ahead for them.
struct Aids<'a> {
    checker: &'a Checker,
    drafted: Option<&'a mut Drafted>,
    /// In a draft: the watches that are to be set with the answer.
    watches: Option<Vec<(String, WatchMode)>>,
}

impl Aids<'_> {
    fn watch<W: Watches>(
        &mut self,
        caller: &Caller<'_>,
        path: &str,
        mode: WatchMode,
        view: View<'_, W>,
    ) {
        match &mut self.watches {
            Some(later) => later.push((path.into(), mode)),
            None => add_watch(caller, path, mode, view),
        }
    }

    /// Takes the draft's copy of a list.
    fn take_listing(&mut self, parent: &Znode<'_>, details: Option<Details>) -> Option<Listing> {
        self.drafted.as_mut()?.lists.take(parent, details)
    }
}

/// Error code of a read that is answered without a record.
struct Failure(ErrorCode);

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Self {
        Self(code)
    }
}
impl From<DecodeError> for Failure {
    fn from(_: DecodeError) -> Self {
        Self(ErrorCode::MarshallingError)
    }
}

fn record<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    op: OpCode,
    reader: &mut Reader<'_>,
    view: View<'_, W>,
) -> Result<Option<Gap>, Failure> {
    let checker = aids.checker;
    match op {
        OpCode::Exists => {
            let Read { path, watch } = Read::decode(reader)?;
            if path.contains('\0') {
                return Err(ErrorCode::BadArguments.into());
            }
            let znode = match view.tree.get(&path) {
                Some(znode) => {
                    check(caller, checker, &znode, view)?;
                    Some(znode)
                }
                None => None,
            };
            if watch {
                aids.watch(caller, &path, WatchMode::Data, view);
            }
            let znode = znode.ok_or(ErrorCode::NoNode)?;
            znode.stat().encode(caller.output);
        }
        OpCode::GetData => {
            let Read { path, watch } = Read::decode(reader)?;
            let told = view.config.dialect.as_ref().and_then(|it| it.told(&path));
            if let Some(told) = told {
                return dialect::tell(caller, told).map(|()| None);
            }
            let znode = readable(caller, checker, &path, view)?;
            if path == FEATURE_FLAGS {
                *caller.speaks = SpokenDialect::Misunderstood;
            }
            if watch {
                aids.watch(caller, &path, WatchMode::Data, view);
            }
            return Ok(get_data(&znode, caller.output));
        }
        OpCode::GetChildren | OpCode::GetChildren2 => {
            let Read { path, watch } = Read::decode(reader)?;
            let znode = readable(caller, checker, &path, view)?;
            if watch {
                aids.watch(caller, &path, WatchMode::Child, view);
            }
            let gap = list_children(znode, aids, caller.output);
            if op == OpCode::GetChildren2 {
                znode.stat().encode(caller.output);
            }
            return Ok(gap);
        }
        OpCode::GetAcl => {
            let PathOnly { path } = PathOnly::decode(reader)?;
            let znode = view.tree.get(&path).ok_or(ErrorCode::NoNode)?;
            let acl = match view.config.prepare.skip_acl {
                true => Cow::Borrowed(znode.acl()),
                false => {
                    let schemes = &view.config.prepare.schemes;
                    let visible = schemes.visible(znode.access(), caller.ids);
                    visible.ok_or(ErrorCode::NoAuth)?
                }
            };
            acl.encode(caller.output);
            znode.stat().encode(caller.output);
        }
        OpCode::GetAllChildrenNumber => {
            let PathOnly { path } = PathOnly::decode(reader)?;
            let znode = readable(caller, checker, &path, view)?;
            let count = i32::try_from(znode.descendant_count()).unwrap_or(i32::MAX);
            count.encode(caller.output);
        }
        OpCode::GetEphemerals => {
            return Ok(get_ephemerals(caller, aids, &prefix_of(reader)?, view.tree));
        }
        OpCode::MultiRead => return multi::answer(caller, aids, reader, view),
        op if dialect::is_read(op) => return dialect::answer(caller, aids, op, reader, view),
        OpCode::AddWatch => {
            let WatchOf { path, kind } = WatchOf::decode(reader)?;
            let mode = WatchMode::from_wire(kind).ok_or(ErrorCode::MarshallingError)?;
            add_watch(caller, &path, mode, view);
            0i32.encode(caller.output);
        }
        OpCode::CheckWatches | OpCode::RemoveWatches => {
            let WatchOf { path, kind } = WatchOf::decode(reader)?;
            let kind = WatcherType::from_wire(kind).ok_or(ErrorCode::MarshallingError)?;
            let watcher = WatcherId(caller.id.0);
            let found = view.watches.with(|table| match op {
                OpCode::CheckWatches => table.contains(watcher, &path, kind),
                _ => table.remove(watcher, &path, kind),
            });
            if !found {
                return Err(ErrorCode::NoWatcher.into());
            }
        }
        OpCode::WhoAmI => {
            let len = i32::try_from(caller.ids.len()).unwrap_or(i32::MAX);
            len.encode(caller.output);
            for id in caller.ids.iter() {
                id.scheme.encode(caller.output);
                auth::user_name(id).encode(caller.output);
            }
        }
        // Set watches have no record.
        _ => {}
    }
    Ok(None)
}

/// Appends the list of a znode's children. Leaves out the names if these were copied ahead, or are very many.
fn list_children(parent: Znode<'_>, aids: &mut Aids<'_>, output: &mut Vec<u8>) -> Option<Gap> {
    let drafted = aids.take_listing(&parent, None);
    if drafted.is_none() && expected_of_children(parent) < VERY_LONG_LIST {
        parent.encode_children(output);
        return None;
    }
    let names = drafted.unwrap_or_default().finish(&parent);
    let (names, mut gaps) = (names.map(ListPiece::Copied).collect(), Gaps::default());
    gaps.list(parent.child_count(), names, true, output);
    gaps.together()
}

/// Appends a znode's data and metadata. Leaves out long data.
#[inline]
fn get_data(znode: &Znode<'_>, output: &mut Vec<u8>) -> Option<Gap> {
    if let Some(data) = znode.long_data() {
        return Some(Gap::of_data(znode, data, output));
    }
    let (data, stat) = (znode.data(), znode.stat());
    GetDataResponse { data, stat }.encode(output);
    None
}

/// Returns the znode at `path`, if it exists and the caller may read it.
#[inline]
fn readable<'t, W>(
    caller: &Caller<'_>,
    checker: &Checker,
    path: &str,
    view: View<'t, W>,
) -> Result<Znode<'t>, ErrorCode> {
    let znode = view.tree.get(path).ok_or(ErrorCode::NoNode)?;
    check(caller, checker, &znode, view)?;
    Ok(znode)
}

#[inline]
fn check<W>(
    caller: &Caller<'_>,
    checker: &Checker,
    znode: &Znode<'_>,
    view: View<'_, W>,
) -> Result<(), ErrorCode> {
    match view.config.may_read(checker, znode.access(), caller.ids) {
        true => Ok(()),
        false => Err(ErrorCode::NoAuth),
    }
}

fn add_watch<W: Watches>(caller: &Caller<'_>, path: &str, mode: WatchMode, view: View<'_, W>) {
    let watcher = WatcherId(caller.id.0);
    view.watches.with(|table| table.add(watcher, path, mode));
}

/// Decodes the text with which the paths for a getEphemerals begin.
fn prefix_of<'r>(reader: &mut Reader<'r>) -> Result<Cow<'r, str>, DecodeError> {
    let prefix = reader.string()?.filter(|it| !matches!(it.trim(), "" | "/"));
    Ok(prefix.unwrap_or_default())
}

/// Lists the session's ephemeral znodes whose paths begin with a prefix.
fn get_ephemerals(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    prefix: &str,
    tree: &Tree,
) -> Option<Gap> {
    let is_wanted = |it: &mut EphemeralListing| it.is_for(caller.session, prefix);
    let drafted = (aids.drafted.as_mut()).and_then(|it| it.ephemerals.take_if(is_wanted));
    let (is_long, mut gaps) = (drafted.is_some(), Gaps::default());
    let listing = drafted.unwrap_or_else(|| EphemeralListing::new(caller.session, prefix));
    let (count, pieces) = listing.finish(tree);
    gaps.list(count, pieces, is_long, caller.output);
    gaps.together()
}
