//! Very long lists of children, which the shell may copy in slices before it hands the request in.

use super::{Connection, View};
use crate::reads;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode as _, Reader};
use grevy_tree::{Listing, ListingStock, Listings};

impl Connection {
    /// Returns the lists in the frame's answer if these are very long together, unless listings are [lent](Connection::lend).
    /// Writes can be applied while the shell [copies](Listings::advance) the lists.
    pub fn lists_to_copy<W>(&self, frame: &[u8], view: View<'_, W>) -> Listings {
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader).ok();
        match header.and_then(|header| self.known(header.op)) {
            Some(op) if self.listings.is_none() && self.is_authenticated(&view.config.auth) => {
                reads::long_lists(op, reader, &self.ids, view)
            }
            _ => Listings::default(),
        }
    }

    /// Lends copies for the lists of the next answer. Outdated parts are copied again for the answer.
    /// Returns the rest of the last loan, which may take long to free.
    pub fn lend(&mut self, listings: Option<ListingStock>) -> Option<ListingStock> {
        core::mem::replace(&mut self.listings, listings.map(Box::new)).map(|rest| *rest)
    }

    /// Returns the parents' paths for those [lists to copy](Connection::lists_to_copy) that have nothing but all names.
    pub fn parents_to_list<W>(&self, frame: &[u8], view: View<'_, W>) -> Vec<String> {
        let lists = self.lists_to_copy(frame, view);
        let of_names = lists.wanted().filter(|(_, details)| details.is_none());
        of_names.map(|(path, _)| path.into()).collect()
    }

    /// Like [`Connection::lend`], for single listings.
    pub fn lend_listings(&mut self, listings: Option<Vec<Listing>>) {
        self.lend(listings.map(ListingStock::from_iter));
    }
}
