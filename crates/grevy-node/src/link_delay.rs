//! The time for which packets between servers wait behind other packets.
//!
//! The time of a write does not tell a narrow link from a far server or a slow disk. Yet only on a narrow link do fewer writes
//! under way help others. Each learner therefore sends probes, which the leader answers at once. The *delay* is a probe's round trip,
//! without the round trip of an empty link. Learners tell their delay with the next probe.
//!
//! The delay only holds back requests that no node has yet. No guarantee depends on it.

use crate::node::Node;
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::membership::Quorum;
use grevy_proto::quorum::Packet;
use grevy_proto::{ServerId, SessionId};
use grevy_zab::LinkId;

/// The session in the REVALIDATE that is a probe. Earlier versions answer that the session is not open.
pub(crate) const PROBE: SessionId = SessionId(-3);
/// A link counts as empty if fewer bytes of transactions arrive between a probe and its answer.
const FEW_BYTES: usize = 64 << 10;
/// Least time from one probe to the next.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
/// Least time from one probe to the next if few bytes have arrived meanwhile.
const CALM_INTERVAL: Duration = Duration::from_secs(2);
/// Delay from which on the log tells of it.
const NOTICED: Duration = Duration::from_secs(1);
/// Least time between two such lines.
const REMINDER: Duration = Duration::from_secs(60);

/// The delay at one server, under its present leader.
#[derive(Debug, Default)]
pub(crate) struct LinkDelay {
    delay: Duration,
    probe: Probe,
    /// Bytes of the transactions that have arrived since the last probe was sent.
    bytes: usize,
    /// The last two round trips of the empty link, or shorter ones since. A single slow one changes nothing.
    empty: Option<[Duration; 2]>,
    /// The delay that each learner of this leader has told last.
    told: BTreeMap<LinkId, Duration>,
    /// The log says nothing about the delay before this time.
    quiet_until: Time,
}

/// A learner's last probe, with the time when it was sent.
#[derive(Debug, Default, Clone, Copy)]
enum Probe {
    #[default]
    Unsent,
    Sent(Time),
    Answered(Time),
    /// This server has stood still while the probe was under way.
    Spoiled,
    /// The leader is of an earlier version, and gets no further probes.
    Refused,
}

impl LinkDelay {
    /// Counts a packet from the leader.
    pub fn count(&mut self, packet: &Packet) {
        if let Packet::Proposal { entry, .. } | Packet::Inform { entry, .. } = packet {
            self.bytes = self.bytes.saturating_add(entry.len());
        }
    }

    /// Whether the leader has shown that it knows probes. Such a leader also knows unasked reports.
    pub fn is_understood(&self) -> bool {
        self.empty.is_some() && !matches!(self.probe, Probe::Refused)
    }

    fn is_probe_due(&self, now: Time) -> bool {
        match self.probe {
            Probe::Unsent => true,
            Probe::Answered(sent) if self.bytes < FEW_BYTES => now >= sent + CALM_INTERVAL,
            Probe::Answered(sent) => now >= sent + BUSY_INTERVAL,
            Probe::Sent(_) | Probe::Spoiled | Probe::Refused => false,
        }
    }

    /// Takes the delay from the round trip of the last probe.
    fn measure(&mut self, trip: Duration) {
        let [older, newer] = self.empty.unwrap_or([trip; 2]);
        let is_empty = self.bytes < FEW_BYTES;
        (self.empty, self.delay) = match is_empty || trip < older.min(newer) {
            true => (Some([newer, trip]), Duration::ZERO),
            false => (Some([older, newer]), trip - older.min(newer)),
        };
    }
}

/// Returns the least delay within which a quorum stays, or the longest one if these voters are no quorum.
fn delay_of_quorum(quorum: &Quorum, mut delays: Vec<(Duration, ServerId)>) -> Duration {
    delays.sort_unstable();
    let is_enough = |count: &usize| {
        quorum.is_quorum(|voter| delays[..*count].iter().any(|(_, it)| *it == voter))
    };
    delays.truncate((1..delays.len()).find(is_enough).unwrap_or(delays.len()));
    delays.pop().map_or(Duration::ZERO, |(delay, _)| delay)
}

impl Node {
    /// The time for which this server's writes have lately waited behind other packets between servers. Distance and disks
    /// do not count. Zero under a Java leader, and at observers behind followers.
    pub fn link_delay(&self) -> Duration {
        self.link_delay.delay
    }

    /// Reports that this server has just stood still. The answer to a probe that is under way then says nothing about the link.
    pub fn spoil_probe(&mut self) {
        if let Probe::Sent(_) = self.link_delay.probe {
            self.link_delay.probe = Probe::Spoiled;
        }
    }

    /// Sends the leader a probe if one is due. The timeout is the bitwise complement of the delay in µs.
    pub(crate) fn probe(&mut self, now: Time, leader: LinkId) {
        if !self.link_delay.is_probe_due(now) || !self.has_grevy_leader() {
            return;
        }
        (self.link_delay.probe, self.link_delay.bytes) = (Probe::Sent(now), 0);
        let micros = i32::try_from(self.link_delay().as_micros()).unwrap_or(i32::MAX);
        let (session, timeout) = (PROBE, !micros);
        self.peer
            .send(leader, Packet::Revalidate { session, timeout });
    }

    /// Answers a learner's probe: a REVALIDATE for [`PROBE`] with a negative timeout.
    pub(crate) fn answer_probe(&mut self, link: LinkId, timeout: i32) {
        let (session, valid) = (PROBE, true);
        self.peer.send(link, Packet::Revalidated { session, valid });
        let delay = Duration::from_micros((!timeout).cast_unsigned().into());
        self.link_delay.told.insert(link, delay);
        self.sum_up_delays();
    }

    /// Sets a leader's delay to that of the quickest followers that complete a quorum. Followers without probes count as quick.
    pub(crate) fn sum_up_delays(&mut self) {
        let (told, members) = (&mut self.link_delay.told, self.peer.members().committed());
        told.retain(|link, _| self.peer.serves_learner(*link));
        let learners = self.peer.learners().into_iter();
        let followers = learners.filter(|(_, server, _)| members.is_voter(*server));
        let delay = |link| told.get(&link).copied().unwrap_or_default();
        let delays = followers.map(|(link, server, _)| (delay(link), server));
        let delays = delays.chain([(Duration::ZERO, self.peer.id())]).collect();
        self.link_delay.delay = delay_of_quorum(&members.quorum, delays);
    }

    /// Handles the leader's answer to a probe.
    pub(crate) fn probe_answered(&mut self, now: Time, is_understood: bool) {
        let link = &mut self.link_delay;
        let next = match link.probe {
            Probe::Sent(sent) => {
                link.measure(now - sent);
                Probe::Answered(sent)
            }
            Probe::Spoiled => {
                link.delay = Duration::ZERO;
                Probe::Answered(now)
            }
            _ => return,
        };
        link.probe = if is_understood { next } else { Probe::Refused };
        if link.delay >= NOTICED && now >= link.quiet_until {
            link.quiet_until = now + REMINDER;
            let (millis, kib) = (link.delay.as_millis(), link.bytes >> 10);
            self.note(format!(
                "the leader's answer waited {millis} ms behind {kib} KiB of transactions, and writes at this \
                 server wait as long; if that goes on, check the network to the leader and the processors of both"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_of_a_quorum_goes_by_weights() {
        let servers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\ngroup.1=1:2:3\n";
        for (weight, expected) in [("", 20), ("weight.1=3", 0), ("weight.2=0", 30)] {
            let members = crate::EnsembleMembers::parse(&format!("{servers}{weight}")).unwrap();
            let delays = [(30, 3), (20, 2), (0, 1)];
            let delays = delays.map(|(millis, id)| (Duration::from_millis(millis), ServerId(id)));
            let delay = delay_of_quorum(&members.quorum, delays.into());
            assert_eq!(delay.as_millis(), expected, "{weight}");
        }
    }

    /// Returns the delays after probes with these round trips in ms, each behind so many KiB.
    fn delays<const N: usize>(probes: [(u64, usize); N]) -> [u128; N] {
        let mut link = LinkDelay::default();
        probes.map(|(millis, kib)| {
            link.bytes = kib << 10;
            link.measure(Duration::from_millis(millis));
            link.delay.as_millis()
        })
    }

    #[test]
    fn distance_is_no_delay_however_much_is_under_way() {
        assert_eq!(delays([(80, 0), (80, 5000), (300, 5000)]), [0, 0, 220]);
    }

    #[test]
    fn a_longer_way_counts_as_distance_from_the_second_probe_of_an_empty_link() {
        let probes = [(1, 0), (80, 0), (90, 500), (80, 0), (90, 500)];
        assert_eq!(delays(probes), [0, 0, 89, 0, 10]);
    }

    #[test]
    fn a_link_that_was_never_empty_is_measured_against_its_quickest_probe() {
        assert_eq!(delays([(500, 900), (200, 300), (500, 900)]), [0, 0, 300]);
    }
}
