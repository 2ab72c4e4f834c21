//! Keeps listings until their place in an answer comes.

use super::{Details, Listing};
use crate::znode::Znode;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Listings by their parent's number and their details.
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
