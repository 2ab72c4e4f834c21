//! Reads in the dialect of ClickHouse Keeper. Source: `KeeperStorageImpl.cpp` of ClickHouse.
//!
//! They look at many znodes for one request. So each has a limit for what it may look at or return,
//! and the tree is not locked for long.

use super::gap::SHARED_FACTOR;
use super::multi::{Results, sum_of_parts};
use super::{
    Aids, Caller, Failure, Gap, Gaps, LIST_ENTRY, STAT, VERY_LONG_LIST, check,
    expected_of_children, expected_of_one, list_children, readable, record,
};
use crate::config::NodeConfig;
use crate::connection::View;
use crate::dialect::{SpokenDialect, Told};
use crate::watches::Watches;
use grevy_proto::dialect::{FilteredList, Kind, ListWithStatAndData, Recursive, judge};
use grevy_proto::multi::MultiHeader;
use grevy_proto::reply::GetDataResponse;
use grevy_proto::request::{Check, Read};
use grevy_proto::{Decode, DecodeError, Encode, ErrorCode, OpCode, Reader, Stat};
use grevy_tree::permission::Checker;
use grevy_tree::watch::WatchMode;
use grevy_tree::{Columns, Details, ListRefusal, Listing, MayRead, RecursiveRules, Tree, Znode};

/// Refuses an answer that would be too long. ClickHouse ends its session upon `MarshallingError`.
const TOO_LONG: ErrorCode = ErrorCode::BadArguments;

/// Whether an operation is a read that only the dialect has.
pub fn is_read(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::FilteredList
            | OpCode::ListWithStatAndData
            | OpCode::ListRecursive
            | OpCode::Check
            | OpCode::CheckNotExists
            | OpCode::CheckStat
    )
}

/// Answers a read of what the server tells about itself.
pub(super) fn tell(caller: &mut Caller<'_>, told: Told) -> Result<(), Failure> {
    let data = match told {
        Told::Nothing => return Err(ErrorCode::NoNode.into()),
        Told::Other(data) => data,
        Told::Features(data) => {
            *caller.speaks = SpokenDialect::Keeper;
            data
        }
    };
    let stat = Stat {
        data_length: data.len() as i32,
        ..Stat::default()
    };
    let data = Some(&*data);
    GetDataResponse { data, stat }.encode(caller.output);
    Ok(())
}

/// Answers one of the reads that only the dialect has.
pub(super) fn answer<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    op: OpCode,
    reader: &mut Reader<'_>,
    view: View<'_, W>,
) -> Result<Option<Gap>, Failure> {
    match op {
        OpCode::FilteredList => {
            let request = FilteredList::decode(reader)?.into();
            list(caller, aids, &request, false, view)
        }
        OpCode::ListWithStatAndData => {
            let request = ListWithStatAndData::decode(reader)?;
            list(caller, aids, &request, true, view)
        }
        OpCode::ListRecursive => {
            let request = Recursive::decode(reader)?;
            list_recursive(caller, aids, &request, view)
        }
        _ => check_alone(caller, aids.checker, op, reader, view).map(|()| None),
    }
}

/// Returns the details that a list needs of each child; `None` if it has nothing but all names.
pub(super) fn details_of(
    request: &ListWithStatAndData<'_>,
    config: &NodeConfig,
) -> Option<Details> {
    let ephemeral = match request.list.kind {
        Kind::All => None,
        kind => Some(kind == Kind::Ephemeral),
    };
    (ephemeral.is_some() || request.stat || request.data).then_some(Details {
        ephemeral,
        stats: request.stat,
        data: request.data.then_some(config.output_limit * SHARED_FACTOR),
    })
}

/// Appends the children's names and the parent's metadata. With `has_columns`, the children's metadata and data follow.
fn list<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    request: &ListWithStatAndData<'_>,
    has_columns: bool,
    view: View<'_, W>,
) -> Result<Option<Gap>, Failure> {
    let parent = readable(caller, aids.checker, &request.list.path, view)?;
    let (mut gaps, mut columns, mut is_long) = (Gaps::default(), Columns::default(), false);
    if let Some(details) = details_of(request, view.config) {
        (columns, is_long) = copy_details(caller, aids, parent, details, view)?;
        gaps.list(columns.children, columns.names, is_long, caller.output);
    } else {
        let gap = list_children(parent, aids, caller.output);
        gaps.add(gap);
    }
    parent.stat().encode(caller.output);
    if has_columns {
        for (is_wanted, pieces) in [(request.stat, columns.stats), (request.data, columns.data)] {
            let count = if is_wanted { columns.children } else { 0 };
            gaps.list(count, pieces, is_long, caller.output);
        }
    }
    if request.list.watch {
        aids.watch(caller, &request.list.path, WatchMode::Child, view);
    }
    Ok(gaps.together())
}

/// Returns the entries of a list with details, which needs the permission to read each child.
/// Also tells whether the entries should stay in their pieces.
fn copy_details<W>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    parent: Znode<'_>,
    details: Details,
    view: View<'_, W>,
) -> Result<(Columns, bool), ErrorCode> {
    caller.looked_at += parent.child_count();
    let drafted = aids.take_listing(&parent, Some(details));
    let was_drafted = drafted.is_some();
    let mut listing = drafted.unwrap_or_else(|| Listing::with(Some(details)));
    let may_read = |child: &Znode<'_>| check(caller, aids.checker, child, view).is_ok();
    let result = listing.complete(&parent, &may_read);
    let len = listing.encoded_len();
    let refusal = match result {
        Err(ListRefusal::UnreadableChild) => ErrorCode::NoAuth,
        Ok(()) if details.data.is_none_or(|most| len <= most) => {
            return Ok((listing.into_columns(), was_drafted || len >= VERY_LONG_LIST));
        }
        _ => TOO_LONG,
    };
    // A needless copy counts for the limit of a multiRead. A draft has counted its own already.
    if refusal == TOO_LONG || !was_drafted {
        caller.looked_at += len / LIST_ENTRY;
    }
    // The shell frees the draft after the tree is unlocked.
    if let Some(drafted) = aids.drafted.as_mut().filter(|_| was_drafted) {
        drafted.lists.put(listing);
    }
    Err(refusal)
}

/// Returns the rules for a recursive list of up to `most_paths` paths. `spent`: the work for the answer so far, in bytes.
pub(super) fn recursive_rules<'a>(
    most_paths: usize,
    spent: usize,
    may_read: MayRead<'a>,
    config: &NodeConfig,
) -> RecursiveRules<'a> {
    RecursiveRules {
        most_paths,
        most_work: config.output_limit.saturating_sub(spent),
        look: LIST_ENTRY,
        may_read,
    }
}

/// Lists the paths of the descendants, level by level. Leaves out those that may not be read, with
/// everything below them, and ends without a word at the limit that the client has set.
fn list_recursive<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    request: &Recursive<'_>,
    view: View<'_, W>,
) -> Result<Option<Gap>, Failure> {
    let (checker, ids) = (aids.checker, caller.ids);
    let top = readable(caller, checker, &request.path, view)?;
    let may_read = |znode: &Znode<'_>| view.config.may_read(checker, znode.access(), ids);
    let (start, mut gaps) = (caller.output.len(), Gaps::default());
    let spent = size_of::<i32>() + caller.work_since(start);
    let rules = recursive_rules(request.limit(), spent, &may_read, view.config);
    let drafted = aids.drafted.as_mut();
    let tally = match drafted.and_then(|it| it.next_recursive(&request.path)) {
        Some(listing) => {
            let (tally, pieces) = listing.finish(view.tree, top, &rules);
            gaps.list(tally.paths, pieces, !tally.is_refused, caller.output);
            tally
        }
        None => {
            0i32.encode(caller.output);
            let tally = rules.list(view.tree, top, caller.output);
            let count = i32::try_from(tally.paths).unwrap_or(i32::MAX);
            caller.output[start..start + 4].copy_from_slice(&count.to_be_bytes());
            tally
        }
    };
    caller.looked_at += tally.looked_at;
    if tally.is_refused {
        // The needless copy counts for the limit of a multiRead.
        caller.looked_at += tally.bytes / LIST_ENTRY;
        caller.output.truncate(start);
        return Err(TOO_LONG.into());
    }
    Ok(gaps.together())
}

/// Answers a check outside of a multi, which changes nothing.
fn check_alone<W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    op: OpCode,
    reader: &mut Reader<'_>,
    view: View<'_, W>,
) -> Result<(), Failure> {
    let Check { path, version } = Check::decode(reader)?;
    let expected = match op {
        OpCode::CheckStat => Some(Stat::decode(reader)?),
        _ => None,
    };
    let found = match view.tree.get(&path) {
        Some(znode) => {
            check(caller, checker, &znode, view)?;
            Some(znode.stat())
        }
        None => None,
    };
    Ok(judge(op, version, expected.as_ref(), found.as_ref())?)
}

/// Answers the next part of a multiRead, and sets its watch. Returns `false` if there is none. A part that fails is answered with its own
/// operation and its error alone, where ZooKeeper sends the operation -1 and the error twice.
pub(super) fn add_part<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    reader: &mut Reader<'_>,
    results: &mut Results,
    view: View<'_, W>,
) -> Result<bool, Failure> {
    let header = MultiHeader::decode(reader)?;
    if header.done {
        return Ok(false);
    }
    let op = OpCode::from_wire(header.op).filter(|op| is_part(*op));
    let op = op.ok_or(ErrorCode::MarshallingError)?;
    // A short request can name a large znode many times.
    if results.work(caller) > view.config.output_limit {
        return Err(TOO_LONG.into());
    }
    let shown = match op {
        // As Keeper answers them.
        OpCode::FilteredList => OpCode::GetChildren2,
        op => op,
    };
    let at = caller.output.len();
    MultiHeader::result(shown).encode(caller.output);
    match record(caller, aids, op, reader, view) {
        Ok(gap) => results.gaps.add(gap),
        Err(Failure(ErrorCode::MarshallingError)) => {
            return Err(ErrorCode::MarshallingError.into());
        }
        Err(Failure(code)) => {
            // An answer that has turned out too long was work all the same.
            caller.looked_at += (caller.output.len() - at) / LIST_ENTRY;
            caller.output.truncate(at);
            let header = MultiHeader {
                op: shown.wire(),
                done: false,
                err: code.wire(),
            };
            header.encode(caller.output);
        }
    }
    Ok(true)
}

fn is_part(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::GetData
            | OpCode::Exists
            | OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::FilteredList
            | OpCode::ListWithStatAndData
            | OpCode::ListRecursive
    )
}

impl Caller<'_> {
    /// The work for the answer since its length was `start`, in bytes. Looking at a znode without
    /// telling of it takes as long as telling its name.
    pub(super) fn work_since(&self, start: usize) -> usize {
        self.output.len() - start + self.looked_at * LIST_ENTRY
    }
}

/// Estimates the length of an answer in bytes, like [`super::expected_len`].
pub fn expected_len<W>(op: OpCode, mut reader: Reader<'_>, own: usize, view: View<'_, W>) -> usize {
    if op != OpCode::MultiRead {
        return expected_of_part(op, &mut reader, own, view).unwrap_or(0);
    }
    sum_of_parts(reader, view, |reader| {
        let header = MultiHeader::decode(reader).ok()?;
        let op = OpCode::from_wire(header.op).filter(|op| is_part(*op))?;
        expected_of_part(op, reader, own, view).ok()
    })
}

fn expected_of_part<W>(
    op: OpCode,
    reader: &mut Reader<'_>,
    own: usize,
    view: View<'_, W>,
) -> Result<usize, DecodeError> {
    let names = |path: &str| view.tree.get(path).map_or(0, expected_of_children);
    Ok(match op {
        OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => {
            expected_of_one(op, &Read::decode(reader)?, own, view)
        }
        OpCode::Exists => Read::decode(reader).map(|_| STAT)?,
        OpCode::FilteredList => STAT + names(&FilteredList::decode(reader)?.path) + own,
        OpCode::ListWithStatAndData => {
            let request = ListWithStatAndData::decode(reader)?;
            let details = details_of(&request, view.config);
            let most = match (view.tree.get(&request.list.path), details) {
                (Some(parent), Some(details)) => expected_of_details(parent, details, view.tree),
                (parent, _) => parent.map_or(0, expected_of_children),
            };
            STAT + own + most.min(view.config.output_limit)
        }
        OpCode::ListRecursive => {
            let request = Recursive::decode(reader)?;
            let top = view.tree.get(&request.path);
            let below = top.map_or(0, |top| top.descendant_count());
            let count = below.min(request.limit());
            let longest = view.tree.longest_paths(count);
            let told = (longest.saturating_add(count * size_of::<i32>()))
                .max(count.saturating_mul(request.path.len() + LIST_ENTRY));
            // Znodes that may not be read take time, too, and do not count towards the client's limit.
            let searched = (below * LIST_ENTRY).min(view.config.output_high_water);
            STAT + own + told.min(view.config.output_limit) + searched
        }
        _ => STAT,
    })
}

/// Estimates the length of a list with details, rather too high than too low.
pub(super) fn expected_of_details(parent: Znode<'_>, details: Details, tree: &Tree) -> usize {
    let count = parent.child_count();
    let stats = count * STAT * usize::from(details.stats || details.data.is_some());
    let data = details.data.map_or(0, |_| tree.longest_data());
    let data = count.saturating_mul(data).min(parent.descendant_data_len());
    data.saturating_add(stats + expected_of_children(parent))
}
