//! Compares the state after each transaction with the leader's, by their digests.

use crate::node::Node;
use crate::time::{Now, Time};
use core::time::Duration;
use grevy_proto::txn::{DIGEST_VERSION, TxnDigest};
use grevy_proto::{Epoch, Zxid};
use grevy_tree::{Encoding, Tree};
use grevy_zab::Output as PeerOutput;

/// Least time between two series of repairs.
const SERIES_INTERVAL: Duration = Duration::from_secs(15 * 60);
/// Most repairs in a series. A server has as many folders for copies, so the first copy stays.
const LONGEST_SERIES: u8 = 3;

/// A learner's repairs: the replacements of its state because of a digest.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    /// Beginning of the last repair.
    last: Option<Time>,
    /// Number of repairs in the last series.
    series: u8,
    /// Whether a digest has agreed with the leader's since the last repair began.
    has_helped: bool,
    /// The epoch whose leader has sent the state here, since the last repair began. A follower's snapshot does not count.
    source: Option<Epoch>,
}

impl Repairs {
    /// Begins a repair under the leader of `epoch`, if one is due. Another server's snapshot may have been wrong itself.
    fn begin(&mut self, now: Time, epoch: Epoch) -> bool {
        let is_over = |last: Time| self.has_helped && now - last >= SERIES_INTERVAL;
        let series = match self.last.is_none_or(is_over) {
            true => 1,
            false if self.series < LONGEST_SERIES && self.source != Some(epoch) => self.series + 1,
            false => return false,
        };
        *self = Self {
            last: Some(now),
            series,
            ..Self::default()
        };
        true
    }
}

impl Node {
    /// Whether this server has left a leader whose digest differed, and no digest has agreed since. Either state may be the wrong one.
    pub fn differs_from_leader(&self) -> bool {
        self.repairs.last.is_some() && !self.repairs.has_helped
    }

    /// Notes who has sent the snapshot that is being installed.
    pub(crate) fn note_source_of_state(&mut self) {
        let is_leader = self.peer.learns_from_leader();
        self.repairs.source = is_leader.then(|| self.peer.epochs().accepted);
    }

    /// Compares the state's digest with the leader's. Returns whether applying can go on. After a
    /// mismatch, a learner first checks whether only the character set of the leader's paths may
    /// differ. If the data differs, it stops serving and has its state replaced by the leader's:
    /// it must not answer from wrong data (P29). [`Repairs`] limits how often that happens.
    pub(crate) fn compare_digest(
        &mut self,
        now: Now,
        zxid: Zxid,
        digest: Option<TxnDigest>,
        tree: &mut Tree,
    ) -> bool {
        let is_known = |digest: &TxnDigest| digest.version == DIGEST_VERSION;
        let Some(digest) = digest.filter(|digest| is_known(digest) && tree.config().digest) else {
            return true;
        };
        if self.peer.is_fuzzy_at(zxid) {
            return true;
        }
        if core::mem::replace(&mut self.compared, zxid.epoch()) != zxid.epoch() {
            tree.expect_other_digests();
        }
        if tree.agrees(digest.digest) {
            self.repairs.has_helped = true;
            return true;
        }
        // The digest is that of the epoch's leader. Grevy always uses UTF-8.
        let is_by_grevy = self.peer.epoch() == zxid.epoch()
            && (self.peer.leads() || self.peer.leader_tells_its_past());
        let explained = match is_by_grevy {
            true => None,
            false => tree.explain(digest.digest),
        };
        if let Some(Encoding::Known(charset)) = explained {
            let text = alloc::format!(
                "the leader computes digests over paths in {charset}, because its JVM has no UTF-8 \
                 locale; the data is the same. Start that JVM with -Dfile.encoding=UTF-8"
            );
            self.pass_on(PeerOutput::Warning(text));
            return true;
        }
        self.tally.digest_mismatches += 1;
        let why = alloc::format!(
            "digest mismatch after transaction {zxid}: {:x} here, {:x} at the leader",
            tree.digest(),
            digest.digest
        );
        if explained == Some(Encoding::Unknown) {
            self.pass_on(PeerOutput::Warning(alloc::format!(
                "{why}. Probably the data is the same, and the leader's JVM has no UTF-8 locale, because \
                 there are paths that are not ASCII. Start that JVM with -Dfile.encoding=UTF-8, and this \
                 server can compare everything again"
            )));
            return true;
        }
        // A former leader may have been left for its wrong data. The present one's first digest decides.
        let epoch = self.peer.epochs().accepted;
        let is_by_present = zxid.epoch() == epoch && !self.peer.leads();
        let has_differed = self.differs_from_leader();
        if !is_by_present || !self.repairs.begin(now.time, epoch) {
            if self.tally.digest_mismatches == 1 {
                self.note(why);
            }
            return true;
        }
        self.drop_clients();
        match has_differed {
            true => self.peer.distrust(now.time, &why),
            false => self.peer.dissent(now.time, &why),
        }
        self.follow_up(now);
        false
    }
}
