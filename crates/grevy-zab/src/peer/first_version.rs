//! Two versions of an ensemble's first configuration.
//!
//! The first configuration gets its version from the epoch of a leader, without a transaction. If leaders fail early, two of them may
//! each put a version in force. A leader refuses learners with a later version than its own, so these would stay out.

use super::Peer;
use crate::common::RoleEnded;
use crate::membership::EnsembleMembers;
use alloc::format;
use alloc::sync::Arc;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{ServerId, Zxid};

impl Peer {
    /// Gives this leader's configuration the version of its epoch, if a server without a leader has a later first version.
    /// The role then ends, because the other servers hear of a configuration only in an election.
    pub(super) fn outbid_version(
        &mut self,
        from: ServerId,
        said: &Notification,
    ) -> Result<(), RoleEnded> {
        if !self.leads() || !self.common.reconfig || said.state != PeerState::Looking {
            return Ok(());
        }
        let version = Zxid::new(self.epoch(), 0).0;
        let members = &self.common.members;
        let is_between = |told: EnsembleMembers| {
            members.is_first_with_later_version(&told) && told.version < version
        };
        let told = said.config.as_deref().map(EnsembleMembers::parse);
        if !told.is_some_and(|told| told.is_ok_and(is_between)) {
            return Ok(());
        }
        let renewed = EnsembleMembers::clone(members.committed()).with_version(version);
        self.common.activate(Some(Arc::new(renewed)));
        Err(RoleEnded(format!(
            "server {} has a later version of the same configuration, and cannot follow; all servers now get version {version:x}",
            from.0
        )))
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{established, says};
    use crate::time::Time;
    use alloc::format;
    use grevy_proto::ServerId;
    use grevy_proto::election::PeerState;

    #[test]
    fn a_leader_outbids_only_a_later_first_version_of_its_own_voters() {
        // The leader has version 300000000, and epoch 9.
        for (voters, told, expected) in [
            (3, 0x5_0000_0000, 0x9_0000_0000),
            (3, 0x3_0000_0000, 0x3_0000_0000),
            (3, 0x5_0000_0001, 0x3_0000_0000),
            (3, 0xa_0000_0000_i64, 0x3_0000_0000),
            (4, 0x5_0000_0000, 0x3_0000_0000),
        ] {
            let mut peer = established(0);
            let own = (**peer.members().committed()).clone();
            peer.common.members = crate::Memberships::new(own.with_version(0x3_0000_0000));
            let lines = (1..=voters).map(|id| format!("server.{id}=s{id}:1:2\n"));
            let text = lines.fold(format!("version={told:x}\n"), |all, line| all + &line);
            let mut vote = says(PeerState::Looking, 3, peer.last());
            vote.config = Some(text.into());
            peer.handle_notification(Time(0), ServerId(3), &vote);
            assert_eq!(peer.members().committed().version, expected, "{told:x}");
            assert_eq!(peer.leads(), expected == 0x3_0000_0000, "{told:x}");
        }
    }
}
