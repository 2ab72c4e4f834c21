//! Leaders whose quorum port accepts connections, but does not answer.

use crate::output::{LinkId, Output, Part};
use crate::peer::Peer;
use crate::testing::{at, follower, member, outputs, save, says};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::election::PeerState;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId};

const LEADER: ServerId = ServerId(3);

fn dials(peer: &mut Peer) -> bool {
    outputs(peer)
        .iter()
        .any(|it| matches!(it, Output::Dial { .. }))
}

/// Tells of a Java leader with a follower.
fn tell_of_leader(peer: &mut Peer, now: Time) {
    for (from, state) in [
        (ServerId(2), PeerState::Following),
        (LEADER, PeerState::Leading),
    ] {
        peer.handle_peer(now, from, true);
        peer.handle_notification(now, from, &says(state, LEADER.0, at(1, 7)));
    }
}

#[test]
fn a_leader_whose_port_stays_silent_twice_is_left_out() {
    let (mut peer, mut now) = (member(1, at(1, 3), at(1, 7)), Time(0));
    for link in [1, 2].map(LinkId) {
        tell_of_leader(&mut peer, now);
        assert!(dials(&mut peer));
        peer.link_dialled(now, link);
        now = now + peer.common.agreement();
        peer.link_lost(now, link);
    }
    tell_of_leader(&mut peer, now);
    assert!(!dials(&mut peer));
}

#[test]
fn a_java_leader_whose_proxy_hangs_up_is_dialled_for_two_seconds() {
    let (mut peer, mut now) = (member(1, at(1, 3), at(1, 7)), Time(0));
    tell_of_leader(&mut peer, now);
    for link in (1..100).map(LinkId) {
        assert!(dials(&mut peer));
        peer.link_dialled(now, link);
        peer.link_lost(now, link);
        assert!(!dials(&mut peer), "there is a pause first");
        if matches!(peer.part(), Part::Looking { .. }) {
            break;
        }
        now = peer.next_timeout().unwrap();
        peer.handle_timeout(now);
    }
    assert_eq!(now - Time(0), Duration::from_secs(2));
}

/// Tells what a Grevy server does. `epochs`: the current one, and the last in which its process has served.
fn tell(peer: &mut Peer, now: Time, from: ServerId, state: PeerState, epochs: [u32; 2]) {
    let [current, served] = epochs;
    let mut message = says(state, from.0, at(1, 7));
    let summary = alloc::format!("version=0\n#history data {current} 5 0 -1 0 -\n#served {served}");
    message.config = Some(summary.into());
    peer.handle_notification(now, from, &message);
}

#[test]
fn a_leader_whose_data_does_not_arrive_twice_is_left_out_unless_it_serves() {
    for (served, is_dialled) in [(1, false), (2, true)] {
        let (mut peer, mut now) = (member(1, at(1, 3), at(1, 7)), Time(0));
        for link in [1, 2].map(LinkId) {
            tell_of_leader(&mut peer, now);
            tell(&mut peer, now, LEADER, PeerState::Leading, [2, served]);
            assert!(dials(&mut peer));
            peer.link_dialled(now, link);
            let info = Packet::LeaderInfo {
                epoch: Epoch(2),
                history: 0,
                dialect: true,
                confirms: true,
            };
            peer.handle_packet(now, link, info);
            save(&mut peer);
            now = now + peer.common.agreement();
            peer.link_lost(now, link);
        }
        tell_of_leader(&mut peer, now);
        assert_eq!(dials(&mut peer), is_dialled);
    }
}

#[test]
fn a_learner_leaves_the_open_connection_of_a_leader_that_has_restarted() {
    // The other messages are from before the election, and from a process that closes its connections by itself.
    for (epochs, leaves) in [([2, 0], true), ([1, 0], false), ([2, 2], false)] {
        let (link, now) = (LinkId(7), Time(0));
        let mut peer = follower(at(1, 3), at(1, 7), 2, link);
        peer.handle_packet(now, link, Packet::Diff(at(1, 7)));
        let (zxid, config) = (at(2, 0), "".into());
        peer.handle_packet(now, link, Packet::NewLeader { zxid, config });
        save(&mut peer);
        peer.handle_packet(now, link, Packet::UpToDate);
        let leader = peer.direct_leader().unwrap();
        tell(&mut peer, now, leader, PeerState::Looking, epochs);
        assert_eq!(peer.leader_link().is_none(), leaves, "{epochs:?}");
    }
}
