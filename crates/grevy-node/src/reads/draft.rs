//! Drafts a very long answer in slices, while transactions are applied between these.
//!
//! A draft consists of long lists, and of *runs* of a multiRead's other parts. The tree's counts of changes tell
//! which of them are outdated. The answer makes those again, so it is that of one moment.

mod run;

pub(super) use run::Run;

use super::dialect::{expected_of_details, recursive_rules};
use super::wanted::{Content, Wanted};
use super::{Caller, LIST_ENTRY, VERY_LONG_LIST, expected_of_children, prefix_of};
use crate::config::NodeConfig;
use crate::connection::{ClientId, View};
use crate::dialect::SpokenDialect;
use crate::watches::Watches;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use grevy_proto::{Id, OpCode, Reader, SessionId};
use grevy_tree::permission::Checker;
use grevy_tree::{EphemeralListing, Listing, ListingStock, RecursiveListing, Tree, Znode};

/// Work from which on a run ends, in bytes. The same holds for a slice of the first round, and further rounds have longer ones.
const SLICE: usize = 256 << 10;
/// Most rounds through the whole draft. Znodes may change faster than they are copied.
const ROUNDS: u32 = 3;
/// Most parts in a run. One change outdates all of them.
const RUN: usize = 16;
/// Finding a znode takes as long as copying this many bytes.
const LOOKUP: usize = 256;
/// A list is kept out of runs from this expected length on: 1,000 children.
const LONG_LIST: usize = 50_000;

/// A read, and the client that asks.
#[derive(Debug)]
pub(crate) struct Request {
    pub op: OpCode,
    pub record: Box<[u8]>,
    pub client: ClientId,
    pub session: SessionId,
    pub ids: Arc<[Id]>,
    pub speaks: SpokenDialect,
    /// The estimated length of the answer, in bytes.
    pub expected: usize,
}

/// A very long answer, as far as it is made ahead.
#[derive(Debug)]
pub struct AnswerDraft {
    request: Request,
    /// Bytes of the request's record that are divided into sections.
    planned: usize,
    sections: Vec<Section>,
    /// The section at which this round goes on.
    next: usize,
    /// The share of the sections before that one in the limit for an answer, in bytes.
    before: usize,
    /// Bytes that this round has copied.
    copied: usize,
    rounds: u32,
}

#[derive(Debug)]
enum Section {
    /// A long list, and its parent's path.
    List(Listing, String),
    /// A long recursive list, the path of its top, and its limit for paths.
    Recursive(Box<RecursiveListing>, String, usize),
    Ephemerals(Box<EphemeralListing>),
    Run(Run),
}

/// A finished draft, from which the answer takes what is still right.
#[derive(Debug, Default)]
pub struct Drafted {
    pub(super) lists: ListingStock,
    pub(super) ephemerals: Option<EphemeralListing>,
    /// Recursive lists by their top's path, each with the number of those that are taken.
    recursive: BTreeMap<String, (Vec<RecursiveListing>, usize)>,
    runs: Vec<Run>,
    request: Option<Request>,
}

impl AnswerDraft {
    /// Whether an answer of this expected length is worth a draft.
    pub(crate) fn pays(op: OpCode, expected: usize) -> bool {
        let is_list = matches!(
            op,
            OpCode::GetChildren
                | OpCode::GetChildren2
                | OpCode::FilteredList
                | OpCode::ListWithStatAndData
                | OpCode::ListRecursive
                | OpCode::GetEphemerals
        );
        (is_list || op == OpCode::MultiRead) && expected >= VERY_LONG_LIST
    }

    pub(crate) fn new(request: Request) -> Self {
        let prefix = match request.op {
            OpCode::GetEphemerals => prefix_of(&mut Reader::new(&request.record)).ok(),
            _ => None,
        };
        let ephemerals = prefix.map(|it| Box::new(EphemeralListing::new(request.session, &it)));
        Self {
            sections: Vec::from_iter(ephemerals.map(Section::Ephemerals)),
            request,
            planned: 0,
            next: 0,
            before: 0,
            copied: 0,
            rounds: 0,
        }
    }

    /// Makes a slice of the draft. Returns whether a further slice would shorten the making of the answer.
    pub fn advance<W: Watches>(&mut self, view: View<'_, W>) -> bool {
        // Fewer changes fit between longer slices, so a further round can catch up with busy writers.
        let end = self.copied + (SLICE << (2 * self.rounds.min(ROUNDS - 1)));
        let checker = Checker::for_one_client();
        while self.copied < end {
            if self.next == self.sections.len() {
                match self.plan(&checker, view) {
                    true => continue,
                    false => return self.end_round(),
                }
            }
            // A longer answer is mostly refused, and no draft may take more memory or time.
            if self.before > view.config.output_limit {
                return false;
            }
            let may_read = |it: &Znode<'_>| self.request.may_read(&checker, it, view.config);
            self.before += match &mut self.sections[self.next] {
                Section::Run(run) => {
                    let Some(work) = run.renew(&self.request, &checker, view) else {
                        return false;
                    };
                    self.copied += work;
                    run.made.as_ref().map_or(0, |made| made.weight())
                }
                Section::List(listing, path) => {
                    let (parent, before) = (view.tree.get(path), listing.copied());
                    let goes_on = parent.is_some_and(|it| listing.advance_for(&it, &may_read));
                    self.copied += listing.copied() - before;
                    if goes_on {
                        return true;
                    }
                    let looked_at = parent.filter(|_| listing.details().is_some());
                    let looked_at = looked_at.map_or(0, |it| it.child_count());
                    listing.encoded_len() + looked_at * LIST_ENTRY
                }
                Section::Recursive(listing, path, most) => {
                    let rules = recursive_rules(*most, self.before, &may_read, view.config);
                    if let Some(top) = view.tree.get(path) {
                        let slice = listing.advance(view.tree, top, &rules, end - self.copied);
                        self.copied += slice.work;
                        if !slice.ends_round {
                            return true;
                        }
                    }
                    rules.work(&listing.tally())
                }
                Section::Ephemerals(listing) => {
                    let slice = listing.advance(view.tree, end - self.copied);
                    self.copied += slice.work;
                    if !slice.ends_round {
                        return true;
                    }
                    0
                }
            };
            self.next += 1;
        }
        true
    }

    /// Returns whether another round pays. The first sections may have changed while the last ones were made.
    fn end_round(&mut self) -> bool {
        (self.next, self.before) = (0, 0);
        self.rounds += 1;
        // A list of children has made rounds of its own, and a run is made in one slice.
        let is_settled = matches!(
            self.sections[..],
            [] | [Section::List(..) | Section::Run(_)]
        );
        take(&mut self.copied) > SLICE && self.rounds < ROUNDS && !is_settled
    }

    /// Divides the next few parts into sections. Returns `false` if no part is left.
    fn plan<W>(&mut self, checker: &Checker, view: View<'_, W>) -> bool {
        let Request { op, record, .. } = &self.request;
        let mut reader = Reader::new(&record[self.planned..]);
        let mut next = || {
            let wanted = match op {
                OpCode::MultiRead => Wanted::next_part(&mut reader, view.config),
                _ => Wanted::decode(*op, &mut reader, view.config),
            };
            let wanted = wanted.filter(|it| self.request.may_have(it));
            Some((wanted?, record.len() - reader.rest().len()))
        };
        let most = match op {
            OpCode::MultiRead => RUN,
            _ => usize::from(self.planned == 0),
        };
        let parts: Vec<_> = core::iter::from_fn(&mut next).take(most).collect();
        let paths = parts.iter().map(|(wanted, _)| wanted.path.as_bytes());
        view.tree.warm(paths);
        // The expected length of the last section, if that is a run with room for more parts.
        let mut open = None;
        for (wanted, end) in &parts {
            let start = core::mem::replace(&mut self.planned, *end);
            let znode = view.tree.get(&wanted.path);
            let len = znode.map_or(0, |it| expected(wanted.content, it, view.tree));
            match wanted.content {
                _ if wanted.lists() && len >= LONG_LIST || *op == OpCode::ListRecursive => {
                    open = None;
                    self.copied += LOOKUP;
                    if znode.is_some_and(|it| self.request.may_read(checker, &it, view.config)) {
                        self.sections.extend(Section::of_list(wanted));
                    }
                }
                _ if !self.request.fits_run(wanted) => {
                    open = None;
                    self.copied += LOOKUP;
                }
                _ => {
                    match (open, self.sections.last_mut()) {
                        (Some(_), Some(Section::Run(run))) => run.parts.end = *end,
                        _ => {
                            let (parts, made) = (start..*end, None);
                            self.sections.push(Section::Run(Run { parts, made }));
                        }
                    }
                    open = Some(open.unwrap_or(0) + len).filter(|len| *len < SLICE);
                }
            }
        }
        !parts.is_empty()
    }

    /// Ends the drafting.
    pub fn finish(self) -> Drafted {
        let mut drafted = Drafted {
            request: Some(self.request),
            ..Drafted::default()
        };
        for section in self.sections {
            match section {
                Section::List(listing, _) => drafted.lists.put(listing),
                Section::Recursive(listing, path, _) => {
                    drafted.recursive.entry(path).or_default().0.push(*listing);
                }
                Section::Ephemerals(listing) => drafted.ephemerals = Some(*listing),
                Section::Run(run) => drafted.runs.push(run),
            }
        }
        drafted
    }
}

impl Section {
    /// Begins the section for a read that lists znodes.
    fn of_list(wanted: &Wanted<'_>) -> Option<Self> {
        let path = String::from(&*wanted.path);
        match wanted.content {
            Content::Children(details) => Some(Self::List(Listing::with(details), path)),
            Content::Descendants(most) => Some(Self::Recursive(Box::default(), path, most)),
            Content::Data | Content::Metadata => None,
        }
    }
}

impl Request {
    fn may_read(&self, checker: &Checker, znode: &Znode<'_>, config: &NodeConfig) -> bool {
        config.may_read(checker, znode.access(), &self.ids)
    }

    /// Whether a part is well-formed in the client's dialect.
    fn may_have(&self, wanted: &Wanted<'_>) -> bool {
        self.op != OpCode::MultiRead
            || self.speaks == SpokenDialect::Keeper
            || matches!(wanted.op, OpCode::GetData | OpCode::GetChildren)
    }

    /// Whether a part has no effect but its result and its watch.
    fn fits_run(&self, wanted: &Wanted<'_>) -> bool {
        // ClickHouse's parts may read what the server tells about itself.
        let is_about_server =
            self.speaks == SpokenDialect::Keeper && wanted.path.starts_with("/keeper/");
        self.op == OpCode::MultiRead && !is_about_server
    }
}

/// Estimates the length of a part's result in bytes.
fn expected(content: Content, znode: Znode<'_>, tree: &Tree) -> usize {
    match content {
        Content::Data => znode.data_len(),
        Content::Children(None) => expected_of_children(znode),
        Content::Children(Some(details)) => expected_of_details(znode, details, tree),
        Content::Descendants(_) => znode.descendant_count() * LIST_ENTRY + znode.child_names_len(),
        Content::Metadata => 0,
    }
}

impl Drafted {
    /// Makes a draft of the lists without details. Others may have been copied with any permissions.
    pub(crate) fn of_lists(listings: Vec<Listing>) -> Self {
        let mut drafted = Self::default();
        let of_names = listings.into_iter().filter(|it| it.details().is_none());
        of_names.for_each(|it| drafted.lists.put(it));
        drafted
    }

    /// Returns the estimate that the draft began with, if the draft is for this request.
    pub(crate) fn expected(&self, op: OpCode, record: &[u8]) -> Option<usize> {
        let request = self.request.as_ref()?;
        (request.op == op && *request.record == *record).then_some(request.expected)
    }

    /// Whether the draft has been made with this caller's permissions and dialect, or needs neither.
    pub(super) fn is_for(&self, caller: &Caller<'_>) -> bool {
        let is_same =
            |it: &Request| Arc::ptr_eq(&it.ids, caller.ids) && it.speaks == *caller.speaks;
        self.request.as_ref().is_none_or(is_same)
    }

    /// Returns the next recursive list for this path. The list stays here, so that the shell frees its rest.
    pub(super) fn next_recursive(&mut self, path: &str) -> Option<&mut RecursiveListing> {
        let (listings, taken) = self.recursive.get_mut(path)?;
        *taken += 1;
        listings.get_mut(*taken - 1)
    }

    /// Takes the runs, if these were made for this multiRead.
    pub(super) fn take_runs(&mut self, record: &[u8]) -> Vec<Run> {
        match self.expected(OpCode::MultiRead, record) {
            Some(_) => take(&mut self.runs),
            None => Vec::new(),
        }
    }
}
