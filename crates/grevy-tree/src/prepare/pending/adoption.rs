//! Merges the records of a [draft](crate::prepare::Draft) with those of the writes before it.

use super::{Hashed, Pending, Written, owner};
use crate::prefetch::prefetch;
use crate::prepare::draft::Stamp;
use crate::tree::Tree;
use core::mem::swap;
use grevy_proto::{SessionId, Zxid};

/// Number of records by which later ones are asked for ahead.
const AHEAD: usize = 8;

impl Pending {
    /// The znodes with changes that are not applied, each with its last transaction and its future owner. Some may come twice.
    pub(in crate::prepare) fn unapplied<'a>(
        &'a self,
        tree: &'a Tree,
    ) -> impl Iterator<Item = (Hashed<'a>, Zxid, Option<SessionId>)> {
        self.order.iter().map(|written| {
            let record = &self.records[written.place];
            let at = Hashed::new(tree, record.path());
            (at, record.zxid, owner(tree.config(), record.znode.as_ref()))
        })
    }

    /// Makes the records of `draft` those of the newest transaction. No unsettled record here may have one of their paths.
    ///
    /// The two swap their tables, and only the unsettled records are copied back. Settled ones equal the tree, and are not needed.
    pub(in crate::prepare) fn take_over(
        &mut self,
        tree: &Tree,
        draft: &mut Self,
        digest_change: i64,
        stamp: &Stamp,
    ) {
        let digest_change = digest_change.wrapping_add(draft.stamp_all(stamp));
        self.digest = self.digest(tree).wrapping_add(digest_change);
        swap(&mut self.records, &mut draft.records);
        swap(&mut self.order, &mut draft.order);
        swap(&mut self.ephemerals, &mut draft.ephemerals);
        for written in draft.order.iter().rev() {
            let earlier = &draft.records[written.place];
            let Hashed { path, hash } = Hashed::new(tree, earlier.path());
            let place = self.records.find(hash, path).unwrap_or_else(|| {
                let place = self.records.add(hash, path);
                let record = &mut self.records[place];
                (record.zxid, record.znode) = (earlier.zxid, earlier.znode.clone());
                self.set_owner(place, None, owner(tree.config(), earlier.znode.as_ref()));
                place
            });
            self.order.push_front(Written { place, ..*written });
        }
    }

    /// Gives a draft's records their zxid and time. Returns the change of the tree's digest.
    fn stamp_all(&mut self, stamp: &Stamp) -> i64 {
        let mut change = 0i64;
        let order = self.order.make_contiguous();
        for at in 0..order.len() {
            if let Some(later) = order.get(at + AHEAD) {
                prefetch(&self.records[later.place]);
            }
            order[at].zxid = stamp.zxid;
            let record = &mut self.records[order[at].place];
            record.zxid = stamp.zxid;
            if let Some(znode) = &mut record.znode {
                let before = znode.digest;
                znode.digest ^= stamp.fill_in(&mut znode.stat);
                change = change.wrapping_add(i64::from(znode.digest) - i64::from(before));
            }
        }
        change
    }
}
