//! Leaders whose quorum port accepts connections, but does not answer.

use crate::output::{LinkId, Output, Part};
use crate::peer::Peer;
use crate::testing::{at, member, outputs, save, says};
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
fn a_long_standstill_of_this_server_does_not_leave_the_leader_out_for_as_long() {
    let (mut peer, mut now) = (member(1, at(1, 3), at(1, 7)), Time(0));
    peer.common.timing.init = Duration::from_hours(10);
    for (link, minutes) in [(1, 1), (2, 60)] {
        tell_of_leader(&mut peer, now);
        assert!(dials(&mut peer));
        peer.link_dialled(now, LinkId(link));
        now = now + Duration::from_mins(minutes);
        peer.link_lost(now, LinkId(link));
    }
    now = now + Duration::from_mins(2);
    peer.handle_timeout(now);
    tell_of_leader(&mut peer, now);
    assert!(dials(&mut peer));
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

/// Tells that the leader is a Grevy server, which has last `served` in this epoch.
fn tell_of_service(peer: &mut Peer, now: Time, served: u32) {
    let mut message = says(PeerState::Leading, LEADER.0, at(1, 7));
    let summary = alloc::format!("version=0\n#history data 2 5 0 -1 0 -\n#served {served}");
    message.config = Some(summary.into());
    peer.handle_notification(now, LEADER, &message);
}

#[test]
fn a_leader_whose_data_does_not_arrive_twice_is_left_out_unless_it_serves() {
    for (served, is_dialled) in [(1, false), (2, true)] {
        let (mut peer, mut now) = (member(1, at(1, 3), at(1, 7)), Time(0));
        for link in [1, 2].map(LinkId) {
            tell_of_leader(&mut peer, now);
            tell_of_service(&mut peer, now, served);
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
