//! Reads in the dialect of ClickHouse Keeper. Source: `KeeperStorageImpl.cpp` of ClickHouse.
//!
//! They look at many znodes for one request. So each has a limit for what it may look at or return,
//! and the tree is not locked for long.

use super::{
    Caller, Failure, Gap, Gaps, LIST_ENTRY, STAT, add_watch, check, expected_of_children,
    expected_of_one, list_children, readable, record,
};
use crate::connection::View;
use crate::dialect::{SpokenDialect, Told};
use crate::watches::Watches;
use alloc::vec::Vec;
use grevy_proto::dialect::{FilteredList, Kind, ListWithStatAndData, Recursive, judge};
use grevy_proto::multi::MultiHeader;
use grevy_proto::reply::GetDataResponse;
use grevy_proto::request::{Check, Read};
use grevy_proto::{Decode, DecodeError, Encode, ErrorCode, OpCode, Reader, Stat};
use grevy_tree::permission::Checker;
use grevy_tree::watch::WatchMode;
use grevy_tree::{EphemeralType, Znode};

/// A list with data may be this many times as long as the answers that are limited.
const LONG_LISTS: usize = 4;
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
pub(super) fn answer<'t, W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    op: OpCode,
    reader: &mut Reader<'_>,
    view: View<'t, W>,
) -> Result<Option<Gap<'t>>, Failure> {
    match op {
        OpCode::FilteredList => {
            let list = FilteredList::decode(reader)?;
            let (znode, children) = listed(caller, checker, &list, false, view)?;
            return Ok(encode_list(caller, znode, children.as_deref()));
        }
        OpCode::ListWithStatAndData => {
            let request = ListWithStatAndData::decode(reader)?;
            list_with_stat_and_data(caller, checker, &request, view)?;
        }
        OpCode::ListRecursive => {
            let request = Recursive::decode(reader)?;
            list_recursive(caller, checker, &request, view)?;
        }
        _ => check_alone(caller, checker, op, reader, view)?,
    }
    Ok(None)
}

/// Returns the znode and the children to list; `None`: all, of which nothing but the name is told.
/// Everything else needs the permission to read each child.
fn listed<'t, W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    list: &FilteredList<'_>,
    tells_more: bool,
    view: View<'t, W>,
) -> Result<(Znode<'t>, Option<Vec<Znode<'t>>>), ErrorCode> {
    let znode = readable(caller, checker, &list.path, view)?;
    let children = match list.kind {
        Kind::All if !tells_more => None,
        kind => {
            caller.looked_at += znode.child_count();
            let mut children = Vec::new();
            for child in znode.child_znodes() {
                check(caller, checker, &child, view)?;
                let is_ephemeral = matches!(child.kind(), EphemeralType::Ephemeral(_));
                if kind == Kind::All || is_ephemeral == (kind == Kind::Ephemeral) {
                    children.push(child);
                }
            }
            Some(children)
        }
    };
    if list.watch {
        add_watch(caller, &list.path, WatchMode::Child, view);
    }
    Ok((znode, children))
}

fn encode_list<'t>(
    caller: &mut Caller<'_>,
    znode: Znode<'t>,
    children: Option<&[Znode<'_>]>,
) -> Option<Gap<'t>> {
    let gap = match children {
        None => list_children(znode, caller.output),
        Some(children) => {
            encode_len(children.len(), caller.output);
            for child in children {
                child.name().encode(caller.output);
            }
            None
        }
    };
    znode.stat().encode(caller.output);
    gap
}

fn encode_len(len: usize, out: &mut Vec<u8>) {
    i32::try_from(len).unwrap_or(i32::MAX).encode(out);
}

fn list_with_stat_and_data<W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    request: &ListWithStatAndData<'_>,
    view: View<'_, W>,
) -> Result<(), Failure> {
    let ListWithStatAndData { list, stat, data } = request;
    let start = caller.output.len();
    let (znode, children) = listed(caller, checker, list, *stat || *data, view)?;
    if let Some(gap) = encode_list(caller, znode, children.as_deref()) {
        gap.copy_into(caller.output);
    }
    let children = children.unwrap_or_default();
    let with_stat = if *stat { &children[..] } else { &[] };
    encode_len(with_stat.len(), caller.output);
    for child in with_stat {
        child.stat().encode(caller.output);
    }
    let with_data = if *data { &children[..] } else { &[] };
    encode_len(with_data.len(), caller.output);
    let each = with_data.iter().map(|it| size_of::<i32>() + it.data_len());
    let len = each.sum();
    if len > 0 && caller.output.len() - start + len > view.config.output_limit * LONG_LISTS {
        // The rest of a multiRead is refused, too.
        caller.looked_at += len / LIST_ENTRY;
        return Err(TOO_LONG.into());
    }
    caller.output.reserve(len);
    for child in with_data {
        child.data().encode(caller.output);
    }
    Ok(())
}

/// Lists the paths of the descendants, level by level. Leaves out those that may not be read, with
/// everything below them, and ends without a word at the limit that the client has set.
fn list_recursive<W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    request: &Recursive<'_>,
    view: View<'_, W>,
) -> Result<(), Failure> {
    let top = readable(caller, checker, &request.path, view)?;
    let start = caller.output.len();
    encode_len(0, caller.output);
    // The znodes whose children follow, each with the place of its path in the answer.
    let mut found: Vec<(Znode<'_>, usize, usize)> = Vec::new();
    let mut next = 0;
    let top_path = request.path.strip_suffix('/').unwrap_or(&request.path);
    let (mut parent, mut place) = (top, None);
    'all: loop {
        for child in parent.child_znodes() {
            if found.len() >= request.limit() {
                break 'all;
            }
            caller.looked_at += 1;
            if caller.work_since(start) > view.config.output_limit {
                return Err(TOO_LONG.into());
            }
            if check(caller, checker, &child, view).is_err() {
                continue;
            }
            let (name, out) = (child.name(), &mut *caller.output);
            let parent_len = match place {
                Some((_, len)) => len,
                None => top_path.len(),
            };
            let len = parent_len + 1 + name.len();
            encode_len(len, out);
            let at = out.len();
            match place {
                Some((from, len)) => out.extend_from_within(from..from + len),
                None => out.extend_from_slice(top_path.as_bytes()),
            }
            out.push(b'/');
            out.extend_from_slice(name.as_bytes());
            found.push((child, at, len));
        }
        let Some(&(znode, at, len)) = found.get(next) else {
            break;
        };
        (parent, place) = (znode, Some((at, len)));
        next += 1;
    }
    let count = i32::try_from(found.len()).unwrap_or(i32::MAX);
    caller.output[start..start + 4].copy_from_slice(&count.to_be_bytes());
    Ok(())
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

/// Answers several reads from one state. Each sets its watch. One that fails is answered with its own
/// operation and its error alone, where ZooKeeper sends the operation -1 and the error twice.
pub(super) fn multi_read<'t, W: Watches>(
    caller: &mut Caller<'_>,
    checker: &Checker,
    reader: &mut Reader<'_>,
    view: View<'t, W>,
) -> Result<Option<Gap<'t>>, Failure> {
    let (start, mut gaps) = (caller.output.len(), Gaps::default());
    loop {
        let header = MultiHeader::decode(reader)?;
        if header.done {
            MultiHeader::END.encode(caller.output);
            return Ok(gaps.together());
        }
        let op = OpCode::from_wire(header.op).filter(|op| is_part(*op));
        let op = op.ok_or(ErrorCode::MarshallingError)?;
        // A short request can name a large znode many times.
        if caller.work_since(start) + gaps.len > view.config.output_limit {
            return Err(TOO_LONG.into());
        }
        let shown = match op {
            // As Keeper answers them.
            OpCode::FilteredList => OpCode::GetChildren2,
            op => op,
        };
        let at = caller.output.len();
        MultiHeader::result(shown).encode(caller.output);
        match record(caller, checker, op, reader, view) {
            Ok(gap) => gaps.add(gap, caller.output),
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
    }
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
    fn work_since(&self, start: usize) -> usize {
        self.output.len() - start + self.looked_at * LIST_ENTRY
    }
}

/// Estimates the length of an answer in bytes, like [`super::expected_len`].
pub fn expected_len<W>(op: OpCode, mut reader: Reader<'_>, own: usize, view: View<'_, W>) -> usize {
    if op != OpCode::MultiRead {
        return expected_of_part(op, &mut reader, own, view).unwrap_or(0);
    }
    let mut sum = 0usize;
    while let Ok(header) = MultiHeader::decode(&mut reader)
        && let Some(op) = OpCode::from_wire(header.op).filter(|op| is_part(*op))
        && let Ok(part) = expected_of_part(op, &mut reader, own, view)
    {
        sum = sum.saturating_add(part);
    }
    sum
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
            let data = match request.data {
                true => view.tree.longest_data(),
                false => 0,
            };
            let most = view.tree.get(&request.list.path).map_or(0, |znode| {
                let data = znode
                    .child_count()
                    .saturating_mul(data)
                    .min(znode.descendant_data_len());
                let others = data.saturating_add(znode.child_count() * STAT);
                others.saturating_add(expected_of_children(znode))
            });
            STAT + own + most.min(view.config.output_limit)
        }
        OpCode::ListRecursive => {
            let request = Recursive::decode(reader)?;
            let top = view.tree.get(&request.path);
            let below = top.map_or(0, |top| top.descendant_count());
            let longest = view.tree.longest_path() + size_of::<i32>();
            let each = longest.max(request.path.len() + LIST_ENTRY);
            let told = below.min(request.limit()).saturating_mul(each);
            // Znodes that may not be read take time, too, and do not count towards the client's limit.
            let searched = (below * LIST_ENTRY).min(view.config.output_high_water);
            STAT + own + told.min(view.config.output_limit) + searched
        }
        _ => STAT,
    })
}
