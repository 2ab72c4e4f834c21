//! Drafts of answers. The server makes them only for very long answers; here short ones can have one, too.

use crate::random::Random;
use crate::world::Context;
use grevy_node::reads::AnswerDraft;
use grevy_node::{Connection, View};
use grevy_tree::WatchTable;
use std::cell::RefCell;

/// An expected length in bytes for which a connection begins a draft.
const VERY_LONG: usize = 2_000_000;

/// The draft for the answer to a connection's next frame.
#[derive(Default)]
pub(super) struct AnswerDrafting {
    /// The draft, and whether it asks for another slice.
    draft: Option<(Box<AnswerDraft>, bool)>,
}

impl AnswerDrafting {
    /// Makes a slice of a draft, and returns the pause after it in µs. Without a further slice, lends the draft to the connection.
    pub fn advance(
        &mut self,
        ctx: &mut Context,
        random: &mut Random,
        connection: &mut Connection,
        frame: &[u8],
        view: View<'_, RefCell<WatchTable>>,
    ) -> Option<u64> {
        if ctx.options.draft_time == 0 || connection.session().is_none() {
            return None;
        }
        let (mut draft, goes_on) = self.draft.take().or_else(|| {
            let draft = connection.begin_draft(frame, VERY_LONG, view);
            let draft = draft.filter(|_| connection.outstanding() == 0)?;
            Some((Box::new(draft), true))
        })?;
        if !goes_on {
            connection.lend_draft(Some(draft.finish()));
            ctx.counts.did("answers from drafts");
            return None;
        }
        let goes_on = draft.advance(view);
        self.draft = Some((draft, goes_on));
        Some(1 + random.below(ctx.options.draft_time))
    }
}
