//! Answers a multiRead: each part with a result of its own, all from one state.

use super::draft::Run;
use super::gap::{Gap, Gaps};
use super::wanted::{Content, Wanted};
use super::{
    AT_ONCE, Aids, Caller, Failure, SMALL_DATA, dialect, get_data, list_children, readable,
};
use crate::config::NodeConfig;
use crate::connection::View;
use crate::dialect::SpokenDialect;
use crate::watches::Watches;
use alloc::vec::Vec;
use grevy_proto::multi::{MultiHeader, decode_read};
use grevy_proto::{Encode as _, ErrorCode, OpCode, Reader};
use grevy_tree::Tree;

/// Length of a request from which on loading its znodes ahead shortens an estimate, in bytes.
const MANY_PARTS: usize = 4096;

/// The results of the parts so far.
pub(super) struct Results {
    /// Their place in the output.
    start: usize,
    pub gaps: Gaps,
}

impl Results {
    pub fn begin(caller: &Caller<'_>) -> Self {
        Self {
            start: caller.output.len(),
            gaps: Gaps::default(),
        }
    }

    /// The work for the results, in bytes.
    pub fn work(&self, caller: &Caller<'_>) -> usize {
        caller.work_since(self.start) + self.gaps.work
    }

    /// Answers the next parts, up to the end or until only `left` bytes of the request are left.
    pub fn add_parts<W: Watches>(
        &mut self,
        caller: &mut Caller<'_>,
        aids: &mut Aids<'_>,
        reader: &mut Reader<'_>,
        left: Option<usize>,
        view: View<'_, W>,
    ) -> Result<(), Failure> {
        let goes_on = |reader: &Reader<'_>| left.is_none_or(|left| reader.rest().len() > left);
        let mut group = Vec::new();
        while goes_on(reader) {
            if *caller.speaks == SpokenDialect::Keeper {
                let mut ahead = *reader;
                let next =
                    || goes_on(&ahead).then(|| Wanted::next_part(&mut ahead, view.config))?;
                let parts: Vec<_> = core::iter::from_fn(next).take(AT_ONCE).collect();
                warm(view.tree, parts.iter().map(|it| (&*it.path, it.lists())));
                // The end, or a malformed part, is not among the parts.
                for _ in 0..parts.len().max(1) {
                    if !dialect::add_part(caller, aids, reader, self, view)? {
                        return Ok(());
                    }
                }
                continue;
            }
            let mut is_last = false;
            while group.len() < AT_ONCE && !is_last && goes_on(reader) {
                let read = decode_read(reader)?;
                is_last = read.is_none();
                group.extend(read);
            }
            let lists = |op: &OpCode| *op == OpCode::GetChildren;
            warm(
                view.tree,
                group.iter().map(|(op, read)| (&*read.path, lists(op))),
            );
            for (op, read) in group.drain(..) {
                // A short request can name a long znode many times.
                if self.work(caller) > view.config.output_limit {
                    return Err(ErrorCode::MarshallingError.into());
                }
                let gap = answer_part(caller, aids, op, &read.path, view);
                self.gaps.add(gap);
            }
            if is_last {
                break;
            }
        }
        Ok(())
    }
}

/// Brings the znodes at these paths into the processor's cache. Each path says whether its children are listed.
fn warm<'p>(tree: &Tree, paths: impl Iterator<Item = (&'p str, bool)> + Clone) {
    tree.warm(paths.clone().map(|(path, _)| path.as_bytes()));
    let listed = paths.filter(|(_, lists)| *lists);
    let parents: Vec<_> = listed.filter_map(|(path, _)| tree.get(path)).collect();
    tree.warm_children(parents.into_iter());
}

/// Whether a part of the multiRead with this record lists znodes, which may be scattered in memory.
pub fn has_lists(record: &[u8], config: &NodeConfig) -> bool {
    let mut reader = Reader::new(record);
    core::iter::from_fn(|| Wanted::next_part(&mut reader, config)).any(|part| part.lists())
}

/// Answers all parts. Takes the results of a draft, as far as these are still right.
pub(super) fn answer<W: Watches>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    reader: &mut Reader<'_>,
    view: View<'_, W>,
) -> Result<Option<Gap>, Failure> {
    let (record, mut results) = (reader.rest(), Results::begin(caller));
    let drafted = aids.drafted.as_mut();
    let runs = drafted.map_or(Vec::new(), |it| it.take_runs(record));
    for Run { parts, made } in runs {
        let Some(made) = made.filter(|made| made.witness.holds(view.tree)) else {
            continue;
        };
        results.add_parts(caller, aids, reader, Some(record.len() - parts.start), view)?;
        // Near the limit, only single parts tell whether the answer is refused.
        if results.work(caller) + made.work <= view.config.output_limit {
            reader.take(parts.len())?;
            for (path, mode) in &made.watches {
                aids.watch(caller, path, *mode, view);
            }
            let at = caller.output.len();
            results.gaps.leave_out(made.pieces, made.work, at);
        }
    }
    results.add_parts(caller, aids, reader, None, view)?;
    MultiHeader::END.encode(caller.output);
    Ok(results.gaps.together())
}

/// Appends the result of one part, as ZooKeeper has it.
fn answer_part<W>(
    caller: &mut Caller<'_>,
    aids: &mut Aids<'_>,
    op: OpCode,
    path: &str,
    view: View<'_, W>,
) -> Option<Gap> {
    match readable(caller, aids.checker, path, view) {
        Ok(znode) => {
            MultiHeader::result(op).encode(caller.output);
            match op {
                OpCode::GetData => get_data(&znode, caller.output),
                _ => list_children(znode, aids, caller.output),
            }
        }
        Err(code) => {
            MultiHeader::error(code.wire()).encode(caller.output);
            code.wire().encode(caller.output);
            None
        }
    }
}

/// Adds up the estimates that `of_next` returns for the parts, and loads the znodes that these look up ahead.
pub(super) fn sum_of_parts<'r, W>(
    mut reader: Reader<'r>,
    view: View<'_, W>,
    mut of_next: impl FnMut(&mut Reader<'r>) -> Option<usize>,
) -> usize {
    let is_looked_up =
        |it: &Wanted<'_>| it.content != Content::Data || view.tree.longest_data() > SMALL_DATA;
    let (mut sum, mut group) = (0usize, Vec::new());
    loop {
        if reader.rest().len() >= MANY_PARTS {
            let mut ahead = reader;
            let parts = core::iter::from_fn(|| Wanted::next_part(&mut ahead, view.config));
            group.extend(parts.take(AT_ONCE).take_while(is_looked_up));
            view.tree.warm(group.iter().map(|it| it.path.as_bytes()));
            group.clear();
        }
        for _ in 0..AT_ONCE {
            match of_next(&mut reader) {
                Some(part) => sum = sum.saturating_add(part),
                None => return sum,
            }
        }
    }
}
