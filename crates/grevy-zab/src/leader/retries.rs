//! Pauses between the snapshots for a server whose joins keep failing.
//!
//! Such a server may lack memory, or have a broken disk. Without pauses, the leader would write one snapshot after another,
//! and its clients would feel that for as long as nobody repairs the server.

use super::progress::Progress;
use super::{Leader, Mode};
use crate::common::Common;
use crate::learner::who_heals;
use crate::output::LinkId;
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::format;
use core::time::Duration;
use grevy_proto::ServerId;

/// Number of snapshots that a server gets without a pause.
const FREE: u32 = 3;
/// A pause takes so many times as long as the snapshot before.
const REST: u32 = 4;
const SHORTEST: Duration = Duration::from_secs(1);
/// The ensemble can lose one server less until a repaired voter has joined.
const LONGEST: Duration = Duration::from_secs(30);
/// Time behind a pause after which the failures are forgotten.
const MEMORY: Duration = Duration::from_secs(600);

/// The servers that have needed a snapshot, and have not joined since.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<ServerId, Attempts>);

#[derive(Debug)]
struct Attempts {
    count: u32,
    /// The beginning of the last one.
    began: Time,
    /// The end of the pause; `None` while the snapshot is being written.
    due: Option<Time>,
}

impl Retries {
    /// Notes that a learner gets a snapshot.
    pub fn begin(&mut self, learner: &Progress, now: Time) {
        self.0
            .retain(|_, it| it.due.is_none_or(|due| now < due + MEMORY));
        if let Some(server) = member(learner) {
            let attempts = Attempts {
                count: self.0.get(&server).map_or(1, |it| it.count + 1),
                began: now,
                due: None,
            };
            self.0.insert(server, attempts);
        }
    }

    /// Begins the pauses, because no snapshot for learners is being written any more.
    pub fn rest(&mut self, now: Time) {
        for attempts in self.0.values_mut() {
            let pause = ((now - attempts.began) * REST).clamp(SHORTEST, LONGEST);
            attempts.due.get_or_insert(now + pause);
        }
    }

    /// The servers that still need a snapshot, unless they have given up.
    pub fn servers(&self) -> impl Iterator<Item = ServerId> {
        self.0.keys().copied()
    }

    /// Forgets the failures of a learner that has joined.
    pub fn succeed(&mut self, learner: &Progress) {
        if let Some(server) = member(learner) {
            self.0.remove(&server);
        }
    }
}

fn member(learner: &Progress) -> Option<ServerId> {
    learner.server.map(|id| who_heals(id).unwrap_or(id))
}

impl Leader {
    /// Sends a learner away whose pause is not over, unless the quorum lacks that learner. Returns whether it did.
    pub(super) fn puts_off(&mut self, common: &mut Common, now: Time, link: LinkId) -> bool {
        let Some(server) = self.links.get(&link).and_then(member) else {
            return false;
        };
        let Some(&Attempts { count, due, .. }) = self.retries.0.get(&server) else {
            return false;
        };
        let can_wait = self.mode == Mode::Relays
            || common.members.proposed().is_none() && self.hears_quorum(common, now);
        // A leader whose disk hangs makes way only for a learner that waits.
        let is_stalled = common.snapshot_stall.exceeds(common.timing.sync);
        let pauses = count >= FREE && due.is_none_or(|due| now < due);
        if !pauses || !self.is_established() || !can_wait || is_stalled {
            return false;
        }
        let text = format!(
            "the last {count} attempts to send a snapshot to server {} have failed, so the next one \
             follows after a pause; look for the reason in the logs of both servers",
            server.0
        );
        self.hang_up(common, link, &text);
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::Peer;
    use crate::output::{LinkId, Output};
    use crate::testing::{at, established, introduce_from, outputs};
    use crate::time::Time;
    use core::time::Duration;
    use grevy_proto::Zxid;
    use grevy_proto::quorum::Packet;

    fn second(number: u32) -> Time {
        Time(0) + Duration::from_secs(number.into())
    }

    /// Lets the empty server 3 come. Returns its link if the leader orders a snapshot.
    fn come(peer: &mut Peer, seconds: u32) -> Option<LinkId> {
        let (now, link) = (second(seconds), LinkId(100 + seconds));
        introduce_from(peer, now, link, 3, 8);
        let accepted = Packet::AckEpoch {
            last_zxid: Zxid::ZERO,
            current_epoch: None,
        };
        peer.handle_packet(now, link, accepted);
        let is_ordered = outputs(peer).contains(&Output::TakeSnapshot);
        is_ordered.then_some(link)
    }

    /// Returns the seconds in which snapshots begin. Each takes two seconds, and the server then leaves.
    fn snapshots(peer: &mut Peer, has_follower: bool, succeeds: bool) -> alloc::vec::Vec<u32> {
        let mut running = None;
        let begins = |&seconds: &u32| {
            let now = second(seconds);
            if has_follower {
                peer.handle_packet(now, LinkId(1), Packet::Ack(at(9, 0)));
            }
            if let Some((link, _)) = running.take_if(|(_, end)| *end == seconds) {
                peer.snapshot_ready(now, true);
                if succeeds {
                    peer.handle_packet(now, link, Packet::Ack(at(9, 0)));
                }
                peer.link_lost(now, link);
            }
            let link = running.is_none().then(|| come(peer, seconds)).flatten();
            if let Some(link) = link {
                peer.snapshot_started(at(1, 7));
                running = Some((link, seconds + 2));
            }
            link.is_some()
        };
        (0..25).filter(begins).collect()
    }

    #[test]
    fn a_server_whose_joins_keep_failing_gets_a_fifth_of_the_time() {
        let begun = snapshots(&mut established(0), true, false);
        assert_eq!(begun, [0, 2, 4, 14, 24]);
    }

    #[test]
    fn a_server_whose_joins_succeed_never_waits() {
        assert_eq!(snapshots(&mut established(0), true, true).len(), 13);
    }

    #[test]
    fn a_server_that_the_quorum_needs_never_waits() {
        assert_eq!(snapshots(&mut established(0), false, false).len(), 13);
    }
}
