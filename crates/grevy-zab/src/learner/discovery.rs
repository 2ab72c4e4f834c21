//! A learner introduces itself, and accepts or refuses the leader's epoch.

use super::{Learner, LearnerKind, Phase, nobody};
use crate::common::{Common, Epochs, RoleEnded};
use crate::output::LinkId;
use crate::past::{Holds, Past, Voters, Written, differ};
use alloc::format;
use grevy_proto::quorum::{LearnerInfo, Packet};
use grevy_proto::{Epoch, Zxid};

impl Learner {
    pub fn link_dialled(&mut self, common: &mut Common, link: LinkId) {
        if self.phase != Phase::Dialling {
            common.hang_up(
                link,
                "this server does not wait for this connection any more",
            );
            return;
        }
        self.link = Some(link);
        self.phase = Phase::Introduced;
        self.limit_silence(common);
        let heals = self.kind == LearnerKind::Healing;
        let info = LearnerInfo {
            observer: self.kind != LearnerKind::Follower,
            accepted_epoch: match heals {
                true => Epoch(0),
                false => common.epochs.accepted,
            },
            server: Some(match heals {
                true => nobody(common.me),
                false => common.me,
            }),
            config_version: common.members.committed().version,
            acknowledges: true,
            restores: true,
            least_epoch: common.least_epoch,
        };
        common.send(link, Packet::LearnerInfo(info));
    }

    /// Refuses a leader of another history if something is left here that clients have written.
    pub(super) fn compare_histories(
        &mut self,
        common: &mut Common,
        epoch: Epoch,
        number: u64,
    ) -> Result<(), RoleEnded> {
        self.history = number;
        let told = common.pasts.get(&self.leader);
        let leaves_out = |past: &Past| past.origin.lost.leaves_out(common.me, &common.lost);
        self.brought_data = self.kind != LearnerKind::Healing && common.is_written();
        // This server may have taken up the vote from others. Only the leader's word keeps it out for good.
        let is_unheard = told.is_none() && common.may_be_grevy(self.leader);
        if self.brought_data && is_unheard && common.pasts.values().any(leaves_out) {
            return Err(RoleEnded("the ensemble may have gone on without this server, and the leader has not told yet".into()));
        }
        if self.brought_data && told.is_some_and(leaves_out) {
            return Err(given_up(common));
        }
        // A backup has no number. A leader without any write makes way once it hears of the backup.
        let is_blank = told.is_some_and(|it| it.is_blank() && it.has_served_in(epoch));
        let is_backup = self.kind == LearnerKind::Healing
            && common.number == 0
            && common.written == Written::Data;
        if is_backup && is_blank && number != 0 {
            return Err(RoleEnded(
                "this server has restored data, and the leader has none; start all voters".into(),
            ));
        }
        if !differ(common.number, number) {
            return Ok(());
        }
        if common.written != Written::Data {
            common.makes_way = true;
            return Ok(());
        }
        // A leader without data makes way once it hears of the data here. It knows what is left only
        // once it serves, and then tells the epoch that it serves in.
        let serves = self.advertised.0 >= i64::from(epoch.0);
        common.is_kept_out = serves
            && told.is_some_and(|past| past.holds == Holds::Data && past.origin.number == number);
        Err(RoleEnded("the leader has another history".into()))
    }

    /// Accepts the epoch, or refuses a leader that comes too late.
    pub(super) fn promise(&mut self, common: &mut Common, epoch: Epoch) -> Result<(), RoleEnded> {
        if epoch > Epoch::MAX {
            return Err(RoleEnded(format!(
                "the leader's epoch {} is above the last possible one; its data is invalid",
                epoch.0
            )));
        }
        self.epoch = epoch;
        if self.kind == LearnerKind::Healing {
            // The epochs on this server's disk never go back.
            let current = common.epochs.current.max(common.history.last().epoch());
            if epoch < current {
                return Err(RoleEnded(format!(
                    "the leader's epoch {} is older than {}, which this server has been in",
                    epoch.0, current.0
                )));
            }
            // A healing server promises nothing before it has the history.
            self.accept(common, None);
            return Ok(());
        }
        let accepted = common.epochs.accepted;
        if epoch < accepted {
            return Err(RoleEnded(format!(
                "the leader's epoch {} is older than {}, which this server has accepted",
                epoch.0, accepted.0
            )));
        }
        if epoch == accepted {
            self.accept(common, None);
            return Ok(());
        }
        self.phase = Phase::Promising;
        self.note_voters(common);
        common.save(Epochs {
            accepted: epoch,
            ..common.ordered
        });
        Ok(())
    }

    /// Notes who had to agree on the leader's history, if this server has nothing yet. After a
    /// restart it then knows that there is a history, and does not begin anew with other empty
    /// servers.
    fn note_voters(&self, common: &mut Common) {
        let told = common.pasts.get(&self.leader);
        // A leader that makes way has been elected with zxid 0.
        let (_, voted) = self.advertised;
        let zxid = voted.max(told.and_then(|past| past.end).unwrap_or(voted));
        if !common.has_nothing() || zxid <= Zxid::ZERO {
            return;
        }
        let told = told.and_then(|past| past.origin.clone().with_departure(None).voters);
        let told = told.filter(|voters| !voters.have_handed_over());
        let voters = told.unwrap_or_else(|| Voters::of(&common.members));
        common.voters = Some(match self.emptied {
            true => voters,
            false => voters.without(common.me),
        });
    }

    pub(super) fn accept(&mut self, common: &mut Common, current_epoch: Option<Epoch>) {
        // Data that was written while this server ran alone may differ from the leader's in spite of
        // equal zxids. So the server asks for a snapshot.
        let is_in_doubt = common.distrusted || common.keeps_own_data();
        let understates = is_in_doubt && self.may_understate(common, current_epoch);
        let last_zxid = match common.makes_way || understates {
            true => Zxid::ZERO,
            false => common.durable.max(Zxid::ZERO),
        };
        let current_epoch = current_epoch.map(|epoch| match common.makes_way {
            true => Epoch(0),
            // Only what is left of the history counts.
            false if self.emptied => epoch.min(last_zxid.epoch()),
            false => epoch,
        });
        self.phase = Phase::Promised;
        self.said = last_zxid;
        self.send(
            common,
            Packet::AckEpoch {
                last_zxid,
                current_epoch,
            },
        );
    }

    /// Whether this server may claim to have nothing, so that the leader sends a snapshot. The claim
    /// must not make the leader miss a transaction. That is safe if the leader does not count this
    /// server, or was elected with a history that is at least as long.
    fn may_understate(&self, common: &Common, current_epoch: Option<Epoch>) -> bool {
        current_epoch.is_none_or(|epoch| self.advertised >= (i64::from(epoch.0), common.durable))
    }
}

/// Keeps this server out, because the operator has let its ensemble go on without it.
pub(super) fn given_up(common: &mut Common) -> RoleEnded {
    common.is_kept_out = true;
    RoleEnded("the ensemble has gone on without this server".into())
}
