//! The epochs with which a server starts.

use super::history::History;
use super::survey::{Recovery, Survey};
use super::{Note, RecoveryError, Start};
use crate::epochs::{self, EpochFile, Stored};
use grevy_proto::{Epoch, Zxid};

impl Recovery<'_> {
    /// Reads the promised epochs and checks that they fit the history. Returns the accepted and the
    /// current epoch.
    ///
    /// If the leader of a later epoch than `currentEpoch` sent the history, a crash came in
    /// between: the history is made durable first, then the epoch. If the promise for that epoch
    /// exists, `currentEpoch` is raised now; a Java server refuses instead (ZOOKEEPER-1653).
    /// Without that promise, a leader was replacing a lost history of this member. A server that
    /// runs alone makes no promises, and may have counted into the next epoch.
    pub(super) fn check_epochs(
        &self,
        survey: &mut Survey,
        history: &History,
        start: &Start,
    ) -> Result<(Epoch, Epoch), RecoveryError> {
        if survey.begins_anew {
            // The promises to leaders stand, but no leader's history is left.
            let stored = [survey.accepted.take(), survey.current.take()];
            let promised = stored.into_iter().flatten().map(|stored| stored.epoch);
            survey.lost_epochs.clear();
            return Ok((promised.max().unwrap_or(Epoch(0)), Epoch(0)));
        }
        let reached = start.zxid().max(Zxid::ZERO).epoch();
        if is_current_cut_short(survey) {
            let path = self.snapshots.join(EpochFile::Current.name());
            let why = format!(
                "{} has no checksum, and its epoch is too low",
                path.display()
            );
            survey.lost_epochs.push((EpochFile::Current, why));
            survey.current = None;
        }
        let mut current = survey.current.map_or(reached, |stored| stored.epoch);
        let mut accepted = match survey.accepted {
            Some(stored) => stored.epoch,
            None => reached.max(current),
        };
        if reached > current {
            let unfinished = epochs::read_unfinished(&**self.disk, self.snapshots)?;
            let unfinished = unfinished.map(|stored| stored.epoch);
            let counted = history.replayed.counted_into == Some(reached);
            current = match unfinished.filter(|&epoch| epoch >= reached) {
                Some(epoch) => epoch,
                None if accepted < reached && self.options.member && !counted => {
                    return Ok((accepted.max(current), current));
                }
                None => reached,
            };
            survey.notes.push(Note::EpochRaised { epoch: current });
            survey.current = None;
            accepted = accepted.max(reached);
        }
        if accepted < current {
            if survey.accepted.is_some() && self.options.member {
                let why = format!(
                    "in {} acceptedEpoch is {}, less than currentEpoch, which is {}",
                    self.snapshots.display(),
                    accepted.0,
                    current.0
                );
                survey.lost_epochs.push((EpochFile::Accepted, why));
            }
            survey.accepted = None;
            accepted = current;
        }
        for (file, why) in std::mem::take(&mut survey.lost_epochs) {
            let epoch = match file {
                EpochFile::Accepted => accepted,
                EpochFile::Current => current,
            };
            survey.incomplete |= self.options.member;
            survey.notes.push(Note::EpochLost { why, epoch });
        }
        Ok((accepted, current))
    }
}

impl Survey {
    /// Whether a Java server has written `currentEpoch` since Grevy last ran, as a member of an ensemble.
    pub(super) fn has_java_epoch(&self) -> bool {
        let is_by_java = |file: Stored| file.marked.is_none() && file.epoch > Epoch(0);
        self.current.is_some_and(is_by_java) && !is_current_cut_short(self)
    }
}

/// Whether `currentEpoch` has lost its end, with digits of its number. Such a file looks like a Java server's. That server would have
/// written `acceptedEpoch`, too, or else entered that very epoch.
fn is_current_cut_short(survey: &Survey) -> bool {
    let both = survey.accepted.zip(survey.current);
    both.is_some_and(|(accepted, current)| {
        accepted.marked == Some(true) && current.marked.is_none() && current.epoch < accepted.epoch
    })
}
