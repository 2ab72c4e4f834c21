//! Finds out whether a backup is of another ensemble.

use grevy_node::EnsembleMembers;
use grevy_proto::membership::PeerAddress;
use grevy_proto::{SessionId, Stat, Zxid};
use grevy_tree::Tree;
use std::collections::BTreeSet;

/// Most present znodes to compare, because writes wait meanwhile. Ephemeral ones are passed over, and do not count.
const MOST: usize = 1000;

/// A backup, and where its history ends.
pub(super) struct Origin<'a> {
    backup: &'a Tree,
    last: Zxid,
    /// The time of its last change of data, in ms since 1970.
    time: i64,
}

impl<'a> Origin<'a> {
    /// Looks at all znodes of a backup that ends at `last`. Times after `now` are those of a wrong clock.
    pub(super) fn of(backup: &'a Tree, last: Zxid, now: i64) -> Self {
        let stats = backup.znodes().map(|znode| znode.stat());
        let times = stats.filter(is_created).map(|stat| stat.mtime);
        let time = times.filter(|time| *time <= now).max().unwrap_or(i64::MIN);
        Self { backup, last, time }
    }

    /// Returns why the backup may be of another ensemble.
    pub(super) fn doubt(&self, present: &Tree) -> Option<&'static str> {
        let (theirs, ours) = (servers(self.backup), servers(present));
        if !theirs.is_empty() && !ours.is_empty() && theirs.is_disjoint(&ours) {
            return Some(
                "The backup is of another ensemble: its /zookeeper/config names none of these servers",
            );
        }
        self.has_other_znodes(present).then_some(
            "The backup has none of the znodes that are here, so it is of another ensemble, or this one has \
             lost its data",
        )
    }

    /// Whether the backup has none of the present znodes, although they cannot all have been created later.
    fn has_other_znodes(&self, present: &Tree) -> bool {
        let stats = present.znodes().map(|znode| (znode, znode.stat()));
        let mut lacks_some = false;
        for (znode, stat) in stats.filter(|(_, stat)| is_lasting(stat)).take(MOST) {
            // Creations in two histories may have the same zxid, but not the same time, too.
            let same = self.backup.get(&znode.path()).map(|same| same.stat());
            if same.is_some_and(|same| (same.czxid, same.ctime) == (stat.czxid, stat.ctime)) {
                return false;
            }
            lacks_some |= stat.czxid <= self.last || stat.ctime < self.time;
        }
        lacks_some || self.has_other_root(present)
    }

    /// Whether the root has only other children than in the backup, and has had too few for both.
    fn has_other_root(&self, present: &Tree) -> bool {
        let names = present
            .get("/")
            .into_iter()
            .flat_map(|root| root.children());
        let mut new = 0;
        for path in names.take(MOST).map(|name| format!("/{name}")) {
            if present.get(&path).is_some_and(|it| is_lasting(&it.stat())) {
                if self.backup.get(&path).is_some() {
                    return false;
                }
                new += 1;
            }
        }
        // Counters wrap around.
        new > 0 && present.root_count().wrapping_sub(self.backup.root_count()) < new
    }
}

/// Whether a client has created the znode.
fn is_created(stat: &Stat) -> bool {
    stat.czxid.0 > 0
}

/// Whether a client has created the znode, and it outlives the session.
fn is_lasting(stat: &Stat) -> bool {
    is_created(stat) && stat.ephemeral_owner == SessionId::NONE
}

/// The addresses in `/zookeeper/config`.
fn servers(tree: &Tree) -> BTreeSet<PeerAddress> {
    let text = tree.config_znode().map(|(_, text)| text.to_vec());
    let text = String::from_utf8(text.unwrap_or_default()).unwrap_or_default();
    let members = EnsembleMembers::parse(&text).ok();
    let members = members.into_iter().flat_map(|members| members.members);
    members.flat_map(|(_, member)| member.addresses).collect()
}
