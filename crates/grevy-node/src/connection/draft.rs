//! Very long answers, which the shell may draft in slices before it hands the request in.

use super::{Connection, View};
use crate::reads::{self, AnswerDraft, Drafted};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode as _, OpCode, Reader, SessionId};
use grevy_tree::Listing;

impl Connection {
    /// Begins a draft of the frame's answer if its [`expected`](Connection::expected_len) length is very long, unless a draft
    /// is [lent](Connection::lend_draft). Writes can be applied while the shell [advances](AnswerDraft::advance) the draft.
    pub fn begin_draft<W>(
        &self,
        frame: &[u8],
        expected: usize,
        view: View<'_, W>,
    ) -> Option<AnswerDraft> {
        let (op, record) = self.to_draft(frame, view)?;
        let request = || reads::DraftRequest {
            op,
            record: record.rest().into(),
            client: self.id,
            session: self.session().unwrap_or(SessionId::NONE),
            ids: self.ids.clone(),
            speaks: self.speaks,
            expected,
        };
        AnswerDraft::pays(op, expected).then(|| AnswerDraft::new(request()))
    }

    /// Lends a draft for the next answer, which makes the outdated parts again.
    /// Returns the rest of the draft before, which may take long to free.
    pub fn lend_draft(&mut self, draft: Option<Drafted>) -> Option<Drafted> {
        core::mem::replace(&mut self.drafted, draft.map(Box::new)).map(|rest| *rest)
    }

    /// Returns the parents' paths for the very long lists of names in the frame's answer, unless listings
    /// are [lent](Connection::lend_listings). A [draft](Connection::begin_draft) covers these lists and more.
    pub fn parents_to_list<W>(&self, frame: &[u8], view: View<'_, W>) -> Vec<String> {
        let parents = |(op, reader)| reads::parents_of_long_lists(op, reader, &self.ids, view);
        self.to_draft(frame, view).map_or(Vec::new(), parents)
    }

    /// Lends a draft that has nothing but these lists.
    pub fn lend_listings(&mut self, listings: Option<Vec<Listing>>) {
        self.lend_draft(listings.map(Drafted::of_lists));
    }

    /// Returns the operation and the record of a frame whose answer may be drafted now.
    fn to_draft<'f, W>(&self, frame: &'f [u8], view: View<'_, W>) -> Option<(OpCode, Reader<'f>)> {
        let mut reader = Reader::new(frame);
        let op = self.known(RequestHeader::decode(&mut reader).ok()?.op)?;
        (self.drafted.is_none() && self.is_authenticated(&view.config.auth)).then_some((op, reader))
    }
}
