//! Very long lists of children, whose names the shell may copy in slices before it hands the request in.

use super::{Connection, View};
use crate::reads;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode as _, Reader};
use grevy_tree::{Listing, Znode};

/// Names that were copied for the next answer.
#[derive(Debug)]
pub(super) struct Lent(Vec<Listing>);

impl Lent {
    /// Takes the copy of a parent's children.
    pub(super) fn take(&mut self, parent: &Znode<'_>) -> Option<Listing> {
        let at = self.0.iter().position(|it| it.is_of(parent))?;
        Some(self.0.swap_remove(at))
    }
}

impl Connection {
    /// Returns the parents' paths for the very long lists of names in the frame's answer, unless listings
    /// are [lent](Connection::lend_listings). Writes can be applied while the shell [copies](Listing::advance) these names.
    pub fn parents_to_list<W>(&self, frame: &[u8], view: View<'_, W>) -> Vec<String> {
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader).ok();
        match header.and_then(|header| self.known(header.op)) {
            Some(op) if self.listings.is_none() && self.is_authenticated(&view.config.auth) => {
                reads::parents_of_long_lists(op, reader, &self.ids, view)
            }
            _ => Vec::new(),
        }
    }

    /// Lends names for the very long lists of the next answer. Outdated names are copied again for the answer.
    pub fn lend_listings(&mut self, listings: Option<Vec<Listing>>) {
        self.listings = listings.map(|listings| Box::new(Lent(listings)));
    }
}
