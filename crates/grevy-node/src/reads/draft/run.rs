//! The results for some parts of a multiRead, made ahead of the answer.

use super::{LOOKUP, Request};
use crate::connection::{ConnectionStats, View};
use crate::reads::multi::Results;
use crate::reads::wanted::{Content, Wanted};
use crate::reads::{Aids, Caller, LIST_ENTRY};
use crate::watches::Watches;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use grevy_proto::Reader;
use grevy_tree::permission::Checker;
use grevy_tree::{ListPiece, Reach, WatchMode, Witness};

/// Short parts that follow each other.
#[derive(Debug)]
pub(in crate::reads) struct Run {
    /// Their place in the request's record.
    pub parts: Range<usize>,
    pub made: Option<Made>,
}

/// The results of a run in one state of the tree.
#[derive(Debug)]
pub(in crate::reads) struct Made {
    pub pieces: Vec<ListPiece>,
    /// The share of these results in the limit for an answer, in bytes.
    pub work: usize,
    /// The watches that the parts set.
    pub watches: Vec<(String, WatchMode)>,
    pub witness: Witness,
}

impl Made {
    /// The share of these results in the limit for a draft, in bytes. The witness for a short result may be long.
    pub fn weight(&self) -> usize {
        self.work.max(self.witness.looked_at() * LIST_ENTRY)
    }
}

impl Run {
    /// Makes the results, unless these are still right. Returns the work in bytes; `None` if the parts are refused.
    pub(super) fn renew<W: Watches>(
        &mut self,
        request: &Request,
        checker: &Checker,
        view: View<'_, W>,
    ) -> Option<usize> {
        if (self.made.as_ref()).is_some_and(|it| it.witness.holds(view.tree)) {
            return Some(0);
        }
        self.made = None;
        let mut reader = Reader::new(&request.record[self.parts.clone()]);
        let (mut witness, mut lookups, mut ahead) = (Witness::of(view.tree), 0, reader);
        while let Some(Wanted { path, content, .. }) = Wanted::next_part(&mut ahead, view.config) {
            let reach = match content {
                Content::Children(Some(_)) => Reach::Children,
                Content::Descendants(_) => Reach::Descendants,
                Content::Children(None) | Content::Data | Content::Metadata => Reach::Znode,
            };
            witness.add(view.tree, &path, reach);
            lookups += LOOKUP;
        }
        let (mut bytes, mut speaks) = (Vec::new(), request.speaks);
        let mut caller = Caller {
            id: request.client,
            session: request.session,
            ids: &request.ids,
            output: &mut bytes,
            stats: &mut ConnectionStats::default(),
            speaks: &mut speaks,
            looked_at: 0,
        };
        let mut results = Results::begin(&caller);
        let mut aids = Aids {
            checker,
            drafted: None,
            watches: Some(Vec::new()),
        };
        let added = results.add_parts(&mut caller, &mut aids, &mut reader, Some(0), view);
        added.ok()?;
        let made = self.made.insert(Made {
            work: results.work(&caller),
            pieces: results.gaps.into_pieces(&bytes),
            watches: aids.watches.unwrap_or_default(),
            witness,
        });
        Some(made.weight() + lookups)
    }
}
