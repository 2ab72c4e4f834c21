//! Copies all lists of one answer in slices.

use super::{Details, Listing, ROUNDS, SLICE};
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// Finding a parent takes as long as copying this many bytes.
const LOOKUP: usize = if cfg!(test) { 8 } else { 256 };

/// The lists that an answer will have, as far as they are copied.
#[derive(Debug, Default)]
pub struct Listings {
    /// The listings, each with its parent's path.
    lists: Vec<(String, Listing)>,
    /// The list at which this round goes on.
    next: usize,
    /// Bytes that this round has copied.
    copied: usize,
    rounds: u8,
}

impl Listings {
    /// Adds a list of the children at `parent`: of all names, or with `details`.
    pub fn push(&mut self, parent: String, details: Option<Details>) {
        self.lists.push((parent, Listing::with(details)));
    }

    /// Whether there is no list.
    pub fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// The parent's path and the details for each list.
    pub fn wanted(&self) -> impl Iterator<Item = (&str, Option<Details>)> {
        (self.lists.iter()).map(|(path, listing)| (&**path, listing.details))
    }

    /// Copies a slice of the lists. Returns whether a further slice would shorten the making of the answer.
    pub fn advance(&mut self, tree: &Tree) -> bool {
        let mut work = 0;
        while let Some((path, listing)) = self.lists.get_mut(self.next) {
            let before = listing.copied;
            let goes_on = tree.get(path).is_some_and(|it| listing.advance(&it));
            self.copied += listing.copied - before;
            work += listing.copied - before + LOOKUP;
            self.next += usize::from(!goes_on);
            if goes_on || work >= SLICE {
                return true;
            }
        }
        // The first lists may have changed while the last ones were copied.
        self.next = 0;
        self.rounds = self.rounds.saturating_add(1);
        core::mem::take(&mut self.copied) > SLICE && self.rounds < ROUNDS && self.lists.len() > 1
    }
}

/// Listings that wait for their place in an answer.
#[derive(Debug, Default)]
pub struct ListingStock(BTreeMap<(u32, Option<Details>), Vec<Listing>>);

impl ListingStock {
    /// Takes a listing that was made for this list.
    pub fn take(&mut self, parent: &Znode<'_>, details: Option<Details>) -> Option<Listing> {
        self.0.get_mut(&(parent.number(), details))?.pop()
    }

    /// Adds a listing, unless nothing of it is copied.
    pub fn put(&mut self, listing: Listing) {
        if let Some((_, parent)) = listing.source {
            let equal = self.0.entry((parent, listing.details)).or_default();
            equal.push(listing);
        }
    }
}

impl From<Listings> for ListingStock {
    fn from(listings: Listings) -> Self {
        listings.lists.into_iter().map(|(_, it)| it).collect()
    }
}

impl FromIterator<Listing> for ListingStock {
    fn from_iter<T: IntoIterator<Item = Listing>>(listings: T) -> Self {
        let mut stock = Self::default();
        listings.into_iter().for_each(|listing| stock.put(listing));
        stock
    }
}
