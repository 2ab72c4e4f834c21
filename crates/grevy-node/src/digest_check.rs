//! Compares the state after each transaction with the leader's, by their digests.

use crate::node::Node;
use crate::time::{Now, Time};
use core::time::Duration;
use grevy_proto::Zxid;
use grevy_proto::txn::{DIGEST_VERSION, TxnDigest};
use grevy_tree::{Encoding, Tree};
use grevy_zab::Output as PeerOutput;

/// Least time between two replacements of a learner's state because of its digest.
const DISTRUST_INTERVAL: Duration = Duration::from_secs(15 * 60);

impl Node {
    /// Whether this server has left a leader whose digest differed, and no digest has agreed since. Either state may be the wrong one.
    pub fn differs_from_leader(&self) -> bool {
        self.distrusted.is_some() && !self.digests_agreed
    }

    /// Compares the state's digest with the leader's. Returns whether applying can go on. After a
    /// mismatch, a learner first checks whether only the character set of the leader's paths may
    /// differ. If the data differs, it stops serving and has its state replaced by the leader's:
    /// it must not answer from wrong data (P29). That happens at most once per `DISTRUST_INTERVAL`,
    /// and not again if it did not help.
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
            self.digests_agreed = true;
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
        let is_due = |last: Time| self.digests_agreed && now.time - last >= DISTRUST_INTERVAL;
        if self.peer.leads() || !self.distrusted.is_none_or(is_due) {
            if self.tally.digest_mismatches == 1 {
                self.note(why);
            }
            return true;
        }
        self.distrusted = Some(now.time);
        self.digests_agreed = false;
        self.drop_clients();
        self.peer.distrust(now.time, &why);
        self.follow_up(now);
        false
    }
}
