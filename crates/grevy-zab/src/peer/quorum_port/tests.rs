//! Leaders whose quorum port accepts connections, but does not answer.

use crate::output::{LinkId, Output, Part};
use crate::peer::Peer;
use crate::testing::{at, member, outputs, says};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::ServerId;
use grevy_proto::election::PeerState;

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
