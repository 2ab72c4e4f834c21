use crate::Peer;
use crate::output::{LinkId, Output};
use crate::testing::{at, established, learner_info, outputs};
use crate::time::Time;
use alloc::vec::Vec;
use grevy_proto::quorum::{LearnerInfo, Packet};

/// The link of a follower that has asked for runs.
const RUNS: LinkId = LinkId(1);
const OTHER: LinkId = LinkId(3);

/// Returns a leader with two learners that serve.
fn leader(other: LearnerInfo) -> Peer {
    let mut peer = established(0);
    peer.handle_packet(Time(0), RUNS, Packet::TAKES_RUNS);
    peer.link_accepted(Time(0), OTHER);
    let accepted = Packet::AckEpoch {
        last_zxid: at(1, 7),
        current_epoch: None,
    };
    for packet in [Packet::LearnerInfo(other), accepted] {
        peer.handle_packet(Time(0), OTHER, packet);
    }
    peer.handle_packet(Time(0), OTHER, Packet::Ack(at(9, 0)));
    assert!(peer.serves_learner(OTHER));
    peer
}

fn propose(peer: &mut Peer, counters: impl IntoIterator<Item = u32>) {
    for zxid in counters.into_iter().map(|counter| at(9, counter)) {
        peer.propose(Time(0), zxid, [].into(), None).unwrap();
        peer.log_synced(Time(0), zxid);
    }
    outputs(peer);
}

/// Has a quorum acknowledge. Returns the packets for [`RUNS`] and for [`OTHER`].
fn acknowledge(peer: &mut Peer, counter: u32) -> [Vec<Packet>; 2] {
    peer.handle_packet(Time(0), RUNS, Packet::Ack(at(9, counter)));
    let outputs = outputs(peer);
    [RUNS, OTHER].map(|wanted| {
        let sent = outputs.iter().filter_map(|output| match output {
            Output::Send { link, packet } if *link == wanted => Some(packet.clone()),
            _ => None,
        });
        sent.collect()
    })
}

fn commit(counter: u32) -> Packet {
    Packet::Commit(at(9, counter))
}

#[test]
fn only_a_follower_that_has_asked_gets_one_commit_for_a_run() {
    let mut peer = leader(learner_info(3, 1));
    propose(&mut peer, 1..=4);
    let [runs, other] = acknowledge(&mut peer, 3);
    assert_eq!(runs, [commit(3)]);
    assert_eq!(other, [1, 2, 3].map(commit));
    assert_eq!(peer.committed(), at(9, 3));
    assert_eq!(acknowledge(&mut peer, 4), [[commit(4)], [commit(4)]]);
}

#[test]
fn an_observer_gets_each_transaction_of_a_run_even_if_it_asks_for_runs() {
    let mut peer = leader(LearnerInfo {
        observer: true,
        ..learner_info(4, 1)
    });
    peer.handle_packet(Time(0), OTHER, Packet::TAKES_RUNS);
    propose(&mut peer, 1..=3);
    let inform = |counter| Packet::Inform {
        zxid: at(9, counter),
        entry: [].into(),
    };
    let [_, other] = acknowledge(&mut peer, 3);
    assert_eq!(other, [1, 2, 3].map(inform));
}

#[test]
fn the_answer_to_a_sync_keeps_its_place_within_a_run() {
    let mut peer = leader(learner_info(3, 1));
    propose(&mut peer, 1..=2);
    peer.sync(Some(RUNS));
    propose(&mut peer, 3..=3);
    let [runs, _] = acknowledge(&mut peer, 3);
    assert_eq!(runs, [commit(1), commit(2), Packet::Sync, commit(3)]);
}
