//! Lists very many children in slices, while transactions are applied between these.
//!
//! The children of a znode fall into *parts* by their places. The tree counts the changes of each part, and a
//! [`Listing`] copies a part again if its count has moved. The result is the list at the time of the last slice.

mod part;
mod stock;
#[cfg(test)]
mod tests;

pub use part::{Details, ListPiece};
pub use stock::ListingStock;

use crate::change_counts::ChangeCounts;
use crate::permission::AccessList;
use crate::znode::Znode;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use part::Part;

/// Bytes from which on a slice of the first round ends. Slices of each further round are four times as long.
const SLICE: usize = if cfg!(test) { 32 } else { 256 << 10 };
/// Most rounds through all parts. Children may change faster than they are copied.
const ROUNDS: u8 = 3;

/// A list of a znode's children, as far as it is copied. The default one has all names and nothing else.
#[derive(Debug, Default)]
pub struct Listing {
    details: Option<Details>,
    /// The tree and the number of the znode that the copies are from.
    source: Option<(Arc<()>, u32)>,
    parts: Vec<Part>,
    /// Number of children in each part. With long names, several parts share one count of changes.
    part_len: usize,
    /// Bytes of the children's data in all parts.
    data_len: usize,
    /// The part at which this round goes on.
    next: usize,
    /// Bytes that were copied so far, and before this round.
    copied: usize,
    copied_before: usize,
    rounds: u8,
}

/// A whole list. Each column has one entry for each child, or none.
#[derive(Debug, Default)]
pub struct Columns {
    /// Number of listed children.
    pub children: usize,
    /// The children's names.
    pub names: Vec<ListPiece>,
    /// The children's metadata.
    pub stats: Vec<ListPiece>,
    /// The children's data.
    pub data: Vec<ListPiece>,
}

impl Listing {
    /// Begins a list with these details; `None` lists all names and nothing else.
    pub fn with(details: Option<Details>) -> Self {
        Self {
            details,
            ..Self::default()
        }
    }

    /// The details of the list; `None` if it has all names and nothing else.
    pub fn details(&self) -> Option<Details> {
        self.details
    }

    /// The work for all copies so far, in bytes.
    pub fn copied(&self) -> usize {
        self.copied
    }

    /// Copies a slice of the list. Returns whether a further slice would shorten [`Listing::complete`].
    pub fn advance(&mut self, parent: &Znode<'_>) -> bool {
        self.follow(parent);
        // Fewer changes fit between longer slices, so a further round can catch up with busy writers.
        let end = self.copied + (SLICE << (2 * self.rounds.min(ROUNDS - 1)));
        for part in self.next..self.parts.len() {
            if self.has_too_much_data() {
                return false;
            }
            if self.copied >= end {
                self.next = part;
                return true;
            }
            self.renew(part, parent);
        }
        self.next = 0;
        self.rounds = self.rounds.saturating_add(1);
        let before = core::mem::replace(&mut self.copied_before, self.copied);
        self.copied - before > SLICE && self.rounds < ROUNDS
    }

    /// Copies all that is missing or outdated. Stops and returns `false` if the data exceed [their limit](Details::data).
    pub fn complete(&mut self, parent: &Znode<'_>) -> bool {
        self.follow(parent);
        // Outdated data must not count towards the limit.
        for part in 0..self.parts.len() {
            if self.parts[part].count != Some(self.count_of(part, parent)) {
                self.data_len -= take(&mut self.parts[part]).data_len;
            }
        }
        for part in 0..self.parts.len() {
            if self.has_too_much_data() {
                break;
            }
            self.renew(part, parent);
        }
        !self.has_too_much_data()
    }

    /// Returns the access control lists of the children whose details were looked at; some more than once.
    /// Call it right after [`Listing::complete`], with the same state of the tree.
    pub fn access_lists<'t>(&self, parent: &Znode<'t>) -> impl Iterator<Item = &'t AccessList> {
        let numbers = self.parts.iter().flat_map(|part| &part.acls);
        numbers.map(|number| parent.access_list(*number))
    }

    /// Bytes of all entries that are copied.
    pub fn encoded_len(&self) -> usize {
        let others = self.parts.iter().map(|it| it.names.len() + it.stats.len());
        self.data_len + others.sum::<usize>()
    }

    /// Returns the entries of a [complete](Listing::complete) list, without the numbers before the columns.
    pub fn into_columns(self) -> Columns {
        let piece = |bytes: Vec<u8>| (!bytes.is_empty()).then_some(ListPiece::Copied(bytes));
        let mut columns = Columns::default();
        for part in self.parts {
            columns.children += part.children;
            columns.names.extend(piece(part.names));
            columns.stats.extend(piece(part.stats));
            columns.data.extend(part.data);
        }
        columns
    }

    /// Returns the present names in pieces, as [`Znode::encode_children`] has them behind their number.
    pub fn finish(mut self, parent: &Znode<'_>) -> impl Iterator<Item = Vec<u8>> + use<> {
        self.complete(parent);
        self.parts.into_iter().map(|part| part.names)
    }

    /// Whether the copies are from this znode.
    pub fn is_of(&self, parent: &Znode<'_>) -> bool {
        let identity = &parent.changes().identity;
        let is_same =
            |(tree, number): &_| Arc::ptr_eq(tree, identity) && *number == parent.number();
        self.source.as_ref().is_some_and(is_same)
    }

    fn has_too_much_data(&self) -> bool {
        let most = self.details.and_then(|details| details.data);
        most.is_some_and(|most| self.data_len > most)
    }

    /// Takes on the parent's number of parts. Drops the copies if these are from another znode.
    fn follow(&mut self, parent: &Znode<'_>) {
        if !self.is_of(parent) {
            let name = parent.child_names_len() / parent.child_count().max(1);
            let fitting = 1 << (SLICE / name.max(1)).max(1).ilog2();
            self.part_len = self.counted_together().min(fitting);
            self.source = Some((parent.changes().identity.clone(), parent.number()));
            (self.parts, self.data_len) = (Vec::new(), 0);
        }
        let parts = parent.child_count().div_ceil(self.part_len);
        let kept = parts.min(self.parts.len());
        let dropped = self.parts.drain(kept..).map(|part| part.data_len);
        self.data_len -= dropped.sum::<usize>();
        self.parts.resize_with(parts, Part::default);
    }

    /// Copies a part, unless its copy is still right.
    fn renew(&mut self, part: usize, parent: &Znode<'_>) {
        let count = Some(self.count_of(part, parent));
        if count == self.parts[part].count {
            return;
        }
        let start = part * self.part_len;
        let places = start..parent.child_count().min(start + self.part_len);
        let (copy, work) = Part::copy(parent, places, self.details.as_ref());
        self.copied += work;
        self.data_len = self.data_len - self.parts[part].data_len + copy.data_len;
        self.parts[part] = Part { count, ..copy };
    }

    /// Number of children that share a count of changes.
    fn counted_together(&self) -> usize {
        ChangeCounts::part_len(self.details.is_some())
    }

    fn count_of(&self, part: usize, parent: &Znode<'_>) -> u32 {
        let counted = part * self.part_len / self.counted_together();
        (parent.changes()).of_part(parent.number(), counted, self.details.is_some())
    }
}
