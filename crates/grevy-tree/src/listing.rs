//! Lists very many children in slices, while transactions are applied between these.
//!
//! The children of a znode fall into *parts* by their places. The tree counts the changes of each part, and a
//! [`Listing`] copies a part again if its count has moved. The result is the list at the time of the last slice.

mod ephemeral;
mod part;
mod recursive;
mod stock;
#[cfg(test)]
pub(crate) mod tests;

pub use ephemeral::EphemeralListing;
pub use part::{Details, ListPiece, MayRead};
pub use recursive::{RecursiveListing, RecursiveRules, RecursiveTally};
pub use stock::ListingStock;

use crate::change_counts::ChangeCounts;
use crate::znode::Znode;
use alloc::sync::Arc;
use alloc::vec::Vec;
use part::Part;

/// Bytes from which on a slice of the first round ends. Slices of each further round are four times as long.
const SLICE: usize = if cfg!(test) { 32 } else { 256 << 10 };
/// Most rounds through all parts. Children may change faster than they are copied.
const ROUNDS: u8 = 3;
/// Looking at a znode takes as long as copying this many bytes.
const LOOK: usize = 16;

/// The outcome of one slice of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListSlice {
    /// The work for the slice's copies, in bytes.
    pub work: usize,
    /// Whether the slice has reached the end of the list.
    pub ends_round: bool,
}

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
    /// Number of parts with a child that may not be read.
    refused: usize,
    /// The part at which this round goes on.
    next: usize,
    /// Bytes that were copied so far, and before this round.
    copied: usize,
    copied_before: usize,
    rounds: u8,
}

/// The reason why a list with details cannot be had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListRefusal {
    /// The client may not read one of the children.
    UnreadableChild,
    /// The children's data exceed [their limit](Details::data).
    TooMuchData,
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

    /// Copies a slice of a list without details. Returns whether a further slice would shorten [`Listing::finish`].
    pub fn advance(&mut self, parent: &Znode<'_>) -> bool {
        self.advance_for(parent, &|_| false)
    }

    /// Copies a slice of any list. Returns whether a further slice would shorten [`Listing::complete`].
    pub fn advance_for(&mut self, parent: &Znode<'_>, may_read: MayRead<'_>) -> bool {
        self.follow(parent);
        // Fewer changes fit between longer slices, so a further round can catch up with busy writers.
        let end = self.copied + (SLICE << (2 * self.rounds.min(ROUNDS - 1)));
        for part in self.next..self.parts.len() {
            if self.check().is_err() {
                return false;
            }
            if self.copied >= end {
                self.next = part;
                return true;
            }
            self.renew(part, parent, may_read);
        }
        self.next = 0;
        self.rounds = self.rounds.saturating_add(1);
        let before = core::mem::replace(&mut self.copied_before, self.copied);
        self.copied - before > SLICE && self.rounds < ROUNDS
    }

    /// Copies all that is missing or outdated. `may_read` must be that of all slices before.
    ///
    /// # Errors
    /// If the list cannot be had. Copying stops then.
    pub fn complete(
        &mut self,
        parent: &Znode<'_>,
        may_read: MayRead<'_>,
    ) -> Result<(), ListRefusal> {
        self.follow(parent);
        // Outdated parts must not cause a refusal.
        for part in 0..self.parts.len() {
            if self.parts[part].count != Some(self.count_of(part, parent)) {
                self.set_part(part, Part::default());
            }
        }
        for part in 0..self.parts.len() {
            self.check()?;
            self.renew(part, parent, may_read);
        }
        self.check()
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

    /// Returns the present names of a list without details in pieces, as [`Znode::encode_children`] has them behind their number.
    pub fn finish(mut self, parent: &Znode<'_>) -> impl Iterator<Item = Vec<u8>> + use<> {
        // Only details can be refused.
        let _ = self.complete(parent, &|_| false);
        self.parts.into_iter().map(|part| part.names)
    }

    /// Whether the copies are from this znode.
    pub fn is_of(&self, parent: &Znode<'_>) -> bool {
        let identity = &parent.changes().identity;
        let is_same =
            |(tree, number): &_| Arc::ptr_eq(tree, identity) && *number == parent.number();
        self.source.as_ref().is_some_and(is_same)
    }

    fn check(&self) -> Result<(), ListRefusal> {
        let most = self.details.and_then(|details| details.data);
        if self.refused > 0 {
            Err(ListRefusal::UnreadableChild)
        } else if most.is_some_and(|most| self.data_len > most) {
            Err(ListRefusal::TooMuchData)
        } else {
            Ok(())
        }
    }

    fn set_part(&mut self, part: usize, new: Part) {
        let old = &self.parts[part];
        self.data_len = self.data_len - old.data_len + new.data_len;
        self.refused = self.refused - usize::from(old.is_refused) + usize::from(new.is_refused);
        self.parts[part] = new;
    }

    /// Takes on the parent's number of parts. Drops the copies if these are from another znode.
    fn follow(&mut self, parent: &Znode<'_>) {
        if !self.is_of(parent) {
            let name = parent.child_names_len() / parent.child_count().max(1);
            let fitting = 1 << (SLICE / name.max(1)).max(1).ilog2();
            self.part_len = self.counted_together().min(fitting);
            self.source = Some((parent.changes().identity.clone(), parent.number()));
            (self.parts, self.data_len, self.refused) = (Vec::new(), 0, 0);
        }
        let parts = parent.child_count().div_ceil(self.part_len);
        (parts..self.parts.len()).for_each(|part| self.set_part(part, Part::default()));
        self.parts.resize_with(parts, Part::default);
    }

    /// Copies a part, unless its copy is still right.
    fn renew(&mut self, part: usize, parent: &Znode<'_>, may_read: MayRead<'_>) {
        let count = Some(self.count_of(part, parent));
        if count == self.parts[part].count {
            return;
        }
        let start = part * self.part_len;
        let places = start..parent.child_count().min(start + self.part_len);
        let (copy, work) = Part::copy(parent, places, self.details.as_ref(), may_read);
        self.copied += work;
        self.set_part(part, Part { count, ..copy });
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
