//! Summaries of histories, this server's own and those of others, and what follows from them.

use super::{Peer, Role};
use crate::election::VoterStatus;
use crate::past::{Holds, Lost, Origin, Past, Voters, Written, differ};
use crate::time::Time;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{Epoch, ServerId, Zxid};

/// Reason why a server does not go on without others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StillNeeded {
    /// It has a leader, or all its data.
    WaitsForNobody,
    /// It may have lost something, and no connected server tells of any data.
    HearsOfNoData,
    /// This server is connected, and so not lost.
    IsHere(ServerId),
    /// It also waits for this server.
    AlsoWaitsFor(ServerId),
}

/// The history of a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryReport {
    /// Its number.
    pub server: ServerId,
    /// Its history, as far as it is known.
    pub known: Known,
}

/// The part of a history that a server has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Known {
    /// The server is not connected, or does not tell.
    Unknown,
    /// The server has no data.
    Nothing,
    /// The server has all data that it ever had, up to this transaction if it tells that.
    All(Option<Zxid>),
    /// The server may have lost something. This is its last transaction.
    Part(Zxid),
}

impl Peer {
    /// Number and voters of the history. They have to be durable before the epochs that
    /// [`Output::SaveEpochs`](crate::Output::SaveEpochs) tells.
    pub fn origin(&self) -> Origin {
        self.common.origin()
    }

    /// Tells what is left of what clients have written into the history.
    pub fn written(&self) -> Written {
        self.common.written
    }

    /// Sets what is left of what clients have written into the history.
    pub fn set_written(&mut self, written: Written) {
        self.common.written = written;
    }

    /// Whether this server has data that it accepted while it ran alone. A leader whose history
    /// does not include that data has another history, and neither replaces the other.
    pub fn keeps_own_data(&self) -> bool {
        self.common.keeps_own_data()
    }

    /// Takes no part, because the leader's history does not include the data of this server.
    pub fn keep_out(&mut self, now: Time) {
        self.common.is_kept_out = true;
        self.voter_status = VoterStatus::Refuted;
        self.common.warn(
            "this server has data, and its ensemble has other data, which does not include it and \
             would take its place: this server keeps all its files and takes no part. To give up what it has, stop it, move the folder version-2 out of its dataDir and dataLogDir, and start \
             it again. To keep it, start it alone, by a zoo.cfg without server lines, save the znodes \
             with `grevy export`, and add them to the ensemble with `grevy import`",
        );
        self.look(now, "its ensemble has other data".into());
        self.advance(now);
    }

    /// Voters that this server has to hear before it can vote. It is empty, and together with them
    /// it may have acknowledged transactions that nobody else has.
    pub fn waits_for(&self) -> BTreeSet<ServerId> {
        match &self.role {
            Role::Looking(election) => election.waits_for(),
            _ => BTreeSet::new(),
        }
    }

    /// The voter without weight that has the longest history, if the others may have lost acknowledged writes.
    /// There is no leader then.
    pub fn weightless_holder(&self) -> Option<ServerId> {
        match &self.role {
            Role::Looking(election) => election.weightless_holder(),
            _ => None,
        }
    }

    /// The voters that ran alone or were given up, and may lack acknowledged writes. Known only during an election.
    pub fn parted(&self) -> BTreeSet<ServerId> {
        match &self.role {
            Role::Looking(election) => election.parted(),
            _ => BTreeSet::new(),
        }
    }

    /// Goes on without `servers`, because the operator says that they are lost for good. Until this
    /// server has a leader, they count as if they had come back without any data.
    ///
    /// # Errors
    /// If that would change nothing, or one of them is here.
    pub fn go_on_without(
        &mut self,
        now: Time,
        servers: &BTreeSet<ServerId>,
    ) -> Result<(), StillNeeded> {
        self.can_go_on_without(servers)?;
        let number = self.common.random();
        let lost = servers.iter().map(|server| (*server, number));
        self.common.leaving = Lost(lost.collect());
        if let Role::Looking(election) = &mut self.role {
            election.go_on_without(now, servers.clone());
        }
        self.advance(now);
        Ok(())
    }

    /// Whether [`Peer::go_on_without`] would help.
    ///
    /// # Errors
    /// If not.
    pub fn can_go_on_without(&self, servers: &BTreeSet<ServerId>) -> Result<(), StillNeeded> {
        let waits_for = self.waits_for();
        let is_here = |server: &&ServerId| self.common.connected.get(server) == Some(&true);
        if waits_for.is_empty() {
            let looks = matches!(self.role, Role::Looking(_));
            return Err(match looks && self.abstains() {
                true => StillNeeded::HearsOfNoData,
                false => StillNeeded::WaitsForNobody,
            });
        }
        if let Some(server) = servers.iter().find(is_here) {
            return Err(StillNeeded::IsHere(*server));
        }
        match waits_for.difference(servers).next() {
            Some(server) => Err(StillNeeded::AlsoWaitsFor(*server)),
            None => Ok(()),
        }
    }

    /// Reports on the histories of all voters, as far as they are known here.
    pub fn history_reports(&self) -> Vec<HistoryReport> {
        let own = self.past();
        let known = |server: &ServerId| match server == &self.common.me {
            true => Some(&own),
            false => self.common.pasts.get(server),
        };
        let voters = self.common.members.voters().into_iter();
        voters
            .map(|server| HistoryReport {
                server,
                known: known(&server).map_or(Known::Unknown, |past| match past.holds {
                    Holds::Nothing => Known::Nothing,
                    Holds::Sessions | Holds::Traces | Holds::Data => Known::All(past.end),
                    Holds::Remains => past.end.map_or(Known::Unknown, Known::Part),
                }),
            })
            .collect()
    }

    /// Notes which servers this leader goes on without, as its `electors` were told by the operator.
    pub(super) fn leave_out(&mut self, electors: &BTreeSet<ServerId>) {
        let common = &mut self.common;
        let told = electors
            .iter()
            .filter_map(|server| common.pasts.get(server));
        // The others only tell what is in their histories.
        let told = told.filter(|past| matches!(past.holds, Holds::Nothing | Holds::Remains));
        let told = told.flat_map(|past| past.origin.lost.0.clone());
        let is_away = |server: &ServerId| {
            !common.pasts.contains_key(server) && common.connected.get(server) != Some(&true)
        };
        let lost: Vec<_> = told.filter(|(server, _)| is_away(server)).collect();
        common.leaving.0.extend(lost);
    }

    /// Loads what the storage knows. Transactions of epoch 0 are of a server that ran alone: every
    /// ensemble begins with a later epoch.
    pub(super) fn recall(&mut self, origin: Origin, written: Written) {
        let common = &mut self.common;
        let last = common.history.last();
        let ran_alone =
            last > Zxid::ZERO && last.epoch() == Epoch(0) && common.epochs.current == Epoch(0);
        // Data of a server that ran alone may have been moved here from a server with another id.
        let was_moved = |voters: &Voters| voters.is_one() && !voters.contains(common.me);
        common.number = match origin.number {
            0 if ran_alone => Origin::BEGUN_ALONE,
            known => known,
        };
        common.voters = match origin.voters {
            Some(voters) if !(ran_alone && was_moved(&voters)) => Some(voters),
            None if !ran_alone => None,
            _ => Some(Voters::alone(common.me)),
        };
        if !common.has_nothing() {
            common.lost = origin.lost;
        }
        common.kept = common.origin();
        common.written = written;
    }

    /// Returns whether this server may vote, by what the storage says and what is known of the
    /// history.
    pub(super) fn recovered_status(&self, found: VoterStatus) -> VoterStatus {
        let common = &self.common;
        let has_nothing = common.has_nothing();
        match found {
            // The server may have begun with nothing just now, and been started again.
            VoterStatus::Normal if has_nothing && common.epochs.accepted == Epoch(0) => {
                VoterStatus::Empty
            }
            // A leader was about to give this server back what it may have lost.
            VoterStatus::Normal if has_nothing && !self.is_new() => VoterStatus::Abstaining,
            other => other,
        }
    }

    /// Whether this server never had a say in the history that it knows of.
    pub(super) fn is_new(&self) -> bool {
        let voters = self.common.voters.as_ref();
        !voters.is_some_and(|voters| voters.contains(self.common.me))
    }

    /// Whether the voters of the history are known, and this server was none of them. Restored files tell only the voters of their time.
    pub(super) fn never_had_a_say(&self) -> bool {
        let voters = self.common.voters.as_ref();
        self.common.has_nothing() && voters.is_some_and(|voters| !voters.contains(self.common.me))
    }

    /// Whether this server's history gives way to its leader's, as nothing is left that clients have
    /// written.
    pub fn makes_way(&self) -> bool {
        self.common.makes_way
    }

    /// Returns what clients may have seen of another history, which others had when this leader was elected:
    /// later zxids than those here, and sequential znodes below `/` with numbers up to this one.
    pub fn seen_elsewhere(&self) -> Option<i32> {
        self.seen_elsewhere
    }

    /// Compares the histories of the others with the one here; see [`Peer::seen_elsewhere`].
    pub(super) fn look_elsewhere(&self) -> Option<i32> {
        let common = &self.common;
        let last = Some(common.history.last());
        let pasts = common.pasts.values();
        let others = pasts.filter(|past| differ(past.origin.number, common.number));
        let others = others.filter(|past| past.end > last || past.created > 0);
        others.map(|past| past.created).max()
    }

    /// Returns the summary of this server's history.
    pub(super) fn past(&self) -> Past {
        let common = &self.common;
        let takes_part = self.voter_status != VoterStatus::Refuted;
        Past {
            holds: match () {
                () if !takes_part => Holds::Remains,
                () if common.has_nothing() => Holds::Nothing,
                () if self.may_lack() => Holds::Remains,
                () => match common.written {
                    Written::Nothing => Holds::Sessions,
                    // Others may have written since this process last served.
                    Written::Traces { .. } if common.may_make_way() => Holds::Traces,
                    Written::Traces { .. } | Written::Data => Holds::Data,
                },
            },
            created: match common.written {
                Written::Traces { created } => created,
                _ => 0,
            },
            epoch: match self.may_lack() {
                true => self.candidate_epoch(),
                false => i64::from(self.epoch().0),
            },
            end: takes_part.then(|| common.history.last().max(Zxid::ZERO)),
            origin: Origin {
                number: common.number,
                voters: match common.knows_newer_voters() {
                    true => Some(Voters::of(&common.members)),
                    false => common.voters.clone(),
                },
                lost: common.all_lost(),
            },
            run: common.run,
            to: 0,
            served_in: common.served_in,
            is_restored: takes_part && self.may_lack() && common.written == Written::Data,
        }
    }

    /// Whether transactions may be missing that this server had acknowledged. One without any may
    /// vote at first, but not by its history if it has one.
    fn may_lack(&self) -> bool {
        match self.voter_status {
            VoterStatus::Abstaining | VoterStatus::Refuted => true,
            VoterStatus::Empty => self.common.history.last() > Zxid::ZERO,
            VoterStatus::Normal | VoterStatus::New => false,
        }
    }

    /// The epoch by which this server's history is compared with others. If its end may be missing,
    /// only the transactions count that are there.
    pub(super) fn candidate_epoch(&self) -> i64 {
        let common = &self.common;
        let reached = common.history.last().max(Zxid::ZERO).epoch();
        let current = common.epochs.current;
        i64::from(match self.may_lack() {
            true => current.min(reached).0,
            false => current.0,
        })
    }

    /// Tells the operator if this server goes on with a history of which something may be missing.
    pub(super) fn warn_of_remains(&mut self, leader: ServerId, end: Zxid) {
        let told = match leader == self.common.me {
            true => Some(self.past()),
            false => self.common.pasts.get(&leader).cloned(),
        };
        if told.is_some_and(|past| past.holds == Holds::Remains) {
            self.common.warn(format!(
                "no server is sure to have everything that was acknowledged, as after a restore from \
                 copies; the ensemble goes on with the longest history, that of server {}, which ends \
                 at zxid {end}",
                leader.0
            ));
        }
    }

    /// Handles the summary of the history of `from`. If nothing is left here that clients have written,
    /// and `from` has data that cannot come from here, this leader makes way for it.
    pub(super) fn hear_past(&mut self, now: Time, from: ServerId, message: &Notification) {
        let own = self.past();
        let common = &mut self.common;
        let before = common.pasts.remove(&from);
        let is_first = before.is_none();
        let past = Past::heard(from, message, before);
        match past.as_ref().is_none_or(|past| past.run == 0) && common.is_voter(from) {
            true => common.java_voters.insert(from),
            false => common.java_voters.remove(&from),
        };
        let Some(past) = past else {
            return;
        };
        if is_first && own.went_on_without(&past) && matches!(self.role, Role::Looking(_)) {
            common.warn(format!(
                "server {0} has run alone, and lacks transactions of this server. If no leader is found, decide whose data \
                 stays. To keep the ensemble's, empty server {0}. To keep the data of server {0}, empty all others. To empty a \
                 server, stop it, move version-2 out of its dataDir and dataLogDir, and start it",
                from.0
            ));
        }
        let accepted = i64::from(common.epochs.accepted.0);
        let is_strange = past.outdoes(common.me, &own)
            || (past.is_written() && past.epoch > accepted)
            // Nobody else can have added anything in the epoch of this leader.
            || (past.epoch >= accepted && past.outgrows(&own));
        let makes_way = is_strange && own.is_blank() || own.gives_way_to(&past);
        common.pasts.insert(from, past);
        let may_lead = common.members.committed().quorum.weight(from) > 0;
        let looks = message.state == PeerState::Looking && common.is_voter(from) && may_lead;
        if let Role::Leading(_) = self.role
            && looks
            && makes_way
            && self.ways.begin(now)
        {
            let text = format!(
                "server {} has data, and nothing is left here that clients have written",
                from.0
            );
            self.look(now, text);
        }
    }
}

#[cfg(test)]
mod tests;
