//! Very long lists of children, whose names the shell may copy in slices before it hands the request in.

use super::{Connection, View};
use crate::reads;
use alloc::boxed::Box;
use alloc::string::String;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode as _, Reader};
use grevy_tree::Listing;

impl Connection {
    /// Returns the parent's path if the frame would be answered with a very long list of names, and no listing
    /// is [lent](Connection::lend_listing). Writes can be applied while the shell [copies](Listing::advance) these names.
    pub fn parent_to_list<W>(&self, frame: &[u8], view: View<'_, W>) -> Option<String> {
        if self.listing.is_some() || !self.is_authenticated(&view.config.auth) {
            return None;
        }
        let mut reader = Reader::new(frame);
        let op = self.known(RequestHeader::decode(&mut reader).ok()?.op)?;
        reads::parent_of_long_list(op, reader, &self.ids, view)
    }

    /// Lends names for the next very long list. Outdated names are copied again for the answer.
    pub fn lend_listing(&mut self, listing: Option<Listing>) {
        self.listing = listing.map(Box::new);
    }
}
