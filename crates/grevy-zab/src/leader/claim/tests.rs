use crate::common::Epochs;
use crate::output::{LinkId, Output, Part};
use crate::past::{Origin, Written};
use crate::peer::Peer;
use crate::testing::{
    at, elect, follower, introduce_from, introduce_grevy, member_of, outputs, save, says, warnings,
};
use crate::time::Time;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Server 2 of three, whose data is of epoch 9, elected by server 1.
fn of_epoch_9() -> Peer {
    let mut peer = member_of(2, at(9, 3), at(9, 7), Epoch(9));
    elect(&mut peer, 1);
    peer
}

fn promises(outputs: &[Output]) -> bool {
    outputs
        .iter()
        .any(|output| matches!(output, Output::SaveEpochs { .. }))
}

fn looks(outputs: &[Output]) -> bool {
    outputs
        .iter()
        .any(|output| matches!(output, Output::Became(Part::Looking { .. })))
}

#[test]
fn a_history_of_an_epoch_that_nobody_knows_of_does_not_lead() {
    let mut peer = of_epoch_9();
    introduce_from(&mut peer, Time(0), LinkId(1), 1, 4);
    let first = outputs(&mut peer);
    assert!(
        !promises(&first) && !looks(&first),
        "server 3 may know of it"
    );
    introduce_from(&mut peer, Time(0), LinkId(3), 3, 4);
    let second = outputs(&mut peer);
    assert!(looks(&second) && !promises(&second));
    let told = warnings(&second);
    assert!(
        told.iter().any(|text| text.contains("of epoch 9")),
        "{told:?}"
    );
    // From now on no server counts its vote, Java servers included.
    let votes: Vec<_> = second
        .iter()
        .filter_map(|output| match output {
            Output::Notify { message, .. } if message.state == PeerState::Looking => Some(message),
            _ => None,
        })
        .collect();
    assert!(!votes.is_empty());
    assert!(
        votes
            .iter()
            .all(|vote| vote.zxid == Zxid(-1) && vote.leader != ServerId(2))
    );
}

/// Otherwise it would keep transactions with the same zxids, of whatever ensemble.
#[test]
fn a_refuted_server_follows_nobody() {
    let mut peer = of_epoch_9();
    introduce_from(&mut peer, Time(0), LinkId(1), 1, 4);
    introduce_from(&mut peer, Time(0), LinkId(3), 3, 4);
    assert!(looks(&outputs(&mut peer)));
    let mut now = Time(0);
    for _ in 0..3 {
        for (from, state) in [(1, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(now, ServerId(from), &says(state, 3, at(4, 7)));
        }
        let outputs = outputs(&mut peer);
        let dials = |output: &Output| matches!(output, Output::Dial { .. });
        assert!(!outputs.iter().any(dials) && peer.is_refuted());
        now = peer.next_timeout().expect("it looks again");
        peer.handle_timeout(now);
    }
}

#[test]
fn an_absent_voter_does_not_refute_an_epoch() {
    // Server 3 has promised it, or has promised nothing yet.
    for epoch in [9, 0] {
        let mut peer = of_epoch_9();
        introduce_from(&mut peer, Time(0), LinkId(1), 1, 4);
        assert!(!promises(&outputs(&mut peer)));
        introduce_from(&mut peer, Time(0), LinkId(3), 3, epoch);
        assert!(promises(&outputs(&mut peer)), "{epoch}");
    }
}

/// Server 1 does not know the epoch, and server 3 does not come, connected or not. Returns when
/// this server goes on all the same.
fn promised_in_doubt(is_connected: bool) -> (Peer, Time) {
    let mut peer = of_epoch_9();
    peer.handle_peer(Time(0), ServerId(3), is_connected);
    introduce_from(&mut peer, Time(0), LinkId(1), 1, 4);
    let mut now = Time(0);
    while !promises(&outputs(&mut peer)) {
        now = peer.next_timeout().unwrap();
        assert!(now <= Time(0) + Duration::from_secs(5));
        peer.handle_timeout(now);
    }
    (peer, now)
}

#[test]
fn a_voter_that_is_not_connected_is_waited_for_three_seconds() {
    let (_, now) = promised_in_doubt(false);
    assert_eq!(now, Time(0) + Duration::from_secs(3));
    let (_, now) = promised_in_doubt(true);
    assert_eq!(now, Time(0) + Duration::from_secs(5));
}

/// Server 1 was away when epoch 2 began, and server 3, which led in it, is gone.
#[test]
fn a_server_that_has_served_in_its_epoch_leads_at_once() {
    let mut peer = follower(at(1, 3), at(1, 7), 3, LinkId(3));
    for packet in [
        Packet::Diff(at(1, 7)),
        Packet::NewLeader {
            zxid: at(2, 0),
            config: "".into(),
        },
    ] {
        peer.handle_packet(Time(0), LinkId(3), packet);
    }
    save(&mut peer);
    peer.handle_packet(Time(0), LinkId(3), Packet::UpToDate);
    peer.link_lost(Time(0), LinkId(3));
    elect(&mut peer, 2);
    introduce_from(&mut peer, Time(0), LinkId(2), 2, 1);
    assert!(promises(&outputs(&mut peer)));
}

#[test]
fn nobody_is_waited_for_when_nothing_is_in_doubt() {
    for epoch in [9, 10, 0] {
        let mut peer = of_epoch_9();
        introduce_from(&mut peer, Time(0), LinkId(1), 1, epoch);
        assert!(promises(&outputs(&mut peer)), "{epoch}");
    }
}

/// Waits until the leader looks again, and has the others elect it.
fn elect_again(peer: &mut Peer, now: &mut Time) {
    let vote = loop {
        *now = peer.next_timeout().unwrap();
        peer.handle_timeout(*now);
        let vote = outputs(peer).into_iter().find_map(|output| match output {
            Output::Notify { message, .. } => Some(message),
            _ => None,
        });
        if let Some(vote) = vote {
            break vote;
        }
    };
    let vote = Notification {
        config: None,
        ..vote
    };
    for server in [1, 3] {
        peer.handle_notification(*now, ServerId(server), &vote);
    }
    let is_elected = |output: &Output| matches!(output, Output::Became(Part::PreparingToLead));
    assert!(outputs(peer).iter().any(is_elected));
}

/// Promises that this server has obtained say nothing about its own data.
#[test]
fn promises_to_the_leader_itself_are_no_evidence() {
    let (mut peer, mut now) = promised_in_doubt(false);
    let (accepted, current) = (Epoch(10), Epoch(9));
    peer.epochs_saved(now, Epochs { accepted, current });
    // Nobody follows in time. Then it is elected again, and the third server is there.
    elect_again(&mut peer, &mut now);
    introduce_from(&mut peer, now, LinkId(2), 1, 10);
    introduce_from(&mut peer, now, LinkId(3), 3, 4);
    let last = outputs(&mut peer);
    assert!(looks(&last) && !promises(&last) && peer.is_refuted());
}

/// Has a follower tell of its history.
fn tell(peer: &mut Peer, now: Time, server: i64, history: &str) {
    let config = alloc::format!("version=0\n#history {history}");
    let message = Notification {
        config: Some(config.into()),
        ..says(PeerState::Following, 2, at(9, 7))
    };
    peer.handle_notification(now, ServerId(server), &message);
}

/// Servers 1 and 3 had begun anew. When this server claims to lead once more, clients have written there.
#[test]
fn voters_that_were_blank_object_once_they_have_data() {
    for (holds, expected) in [("sessions", true), ("data", false)] {
        let mut peer = of_epoch_9();
        let mut now = Time(0);
        peer.set_written(Written::Data);
        for (is_first, holds) in [(true, "sessions"), (false, holds)] {
            if !is_first {
                elect_again(&mut peer, &mut now);
            }
            for server in [1, 3] {
                let run = peer.common.run;
                let history = alloc::format!("{holds} 1 {server} {run} 4294967297 77 1:2:3/2");
                peer.handle_peer(now, ServerId(server), true);
                tell(&mut peer, now, server, &history);
            }
            for (link, server) in [(1, 1), (3, 3)] {
                let link = LinkId(if is_first { link } else { 10 + link });
                introduce_grevy(&mut peer, now, link, server, 1);
            }
            let told = outputs(&mut peer);
            assert_eq!(promises(&told), is_first || expected, "{holds}");
            let (accepted, current) = (Epoch(10), Epoch(9));
            peer.epochs_saved(now, Epochs { accepted, current });
        }
        assert_eq!(peer.is_refuted(), !expected, "{holds}");
    }
}

/// Servers 1 and 3 were emptied, and have begun anew in epoch 1. Server 3 introduces itself before its
/// history is heard.
#[test]
fn the_last_copy_leads_though_a_history_is_told_late() {
    for (third, expected) in [
        (Some("sessions 1 8 0 4294967297 77 1:2:3/2"), true),
        // Its clients have written.
        (Some("data 1 8 0 4294967297 77 1:2:3/2"), false),
        (None, false),
    ] {
        let mut peer = of_epoch_9();
        peer.set_written(Written::Data);
        peer.handle_peer(Time(0), ServerId(3), true);
        tell(
            &mut peer,
            Time(0),
            1,
            "sessions 1 7 0 4294967297 77 1:2:3/2",
        );
        for (link, server) in [(LinkId(1), 1), (LinkId(3), 3)] {
            introduce_grevy(&mut peer, Time(0), link, server, 1);
        }
        let early = outputs(&mut peer);
        assert!(!promises(&early) && !looks(&early), "{third:?}");
        if let Some(history) = third {
            tell(&mut peer, Time(0), 3, history);
        }
        let mut later = outputs(&mut peer);
        while !promises(&later) && !looks(&later) {
            let now = peer.next_timeout().unwrap();
            assert!(now <= Time(0) + Duration::from_secs(6), "{third:?}");
            peer.handle_timeout(now);
            later = outputs(&mut peer);
        }
        assert_eq!(promises(&later), expected, "{third:?}");
        assert_eq!(peer.is_refuted(), !expected, "{third:?}");
    }
}

/// Server 1 has missed the epoch. Server 3 was restored from a copy without transactions, and doubts it only after hearing others.
#[test]
fn a_restored_copy_does_not_object_though_its_summary_comes_late() {
    for earlier in [None, Some("sessions 2 8 0 0 77 1:2:3/2")] {
        let mut peer = of_epoch_9();
        let run = peer.common.run;
        let lagging = alloc::format!("data 3 7 {run} 12884901889 77 1:2:3/2");
        tell(&mut peer, Time(0), 1, &lagging);
        if let Some(history) = earlier {
            tell(&mut peer, Time(0), 3, history);
        }
        introduce_grevy(&mut peer, Time(0), LinkId(1), 1, 3);
        introduce_grevy(&mut peer, Time(0), LinkId(3), 3, 2);
        let restored = alloc::format!("remains 0 8 {run} 0 77 1:2:3/2");
        tell(&mut peer, Time(0), 3, &restored);
        assert!(!peer.is_refuted(), "{earlier:?}");
        peer.handle_timeout(peer.next_timeout().unwrap());
        assert!(promises(&outputs(&mut peer)), "{earlier:?}");
    }
}

#[test]
fn two_of_three_voters_may_have_missed_an_epoch_of_five() {
    for (own, others, is_refuted) in [
        ("0 1:2:3:4:5/3", "0 1:2:3:4:5/3", false),
        ("0 1:2:3:4:5/3", "0 1:2:3/2", true),
        ("0 1:2:3:4/3", "0 1:2:3:4/3", true),
    ] {
        let mut peer = of_epoch_9();
        let origin: Origin = own.parse().unwrap();
        (peer.common.number, peer.common.voters) = (origin.number, origin.voters);
        let lagging = alloc::format!("data 3 7 {} 12884901889 {others}", peer.common.run);
        for (link, server) in [(LinkId(1), 1), (LinkId(3), 3)] {
            tell(&mut peer, Time(0), server, &lagging);
            introduce_grevy(&mut peer, Time(0), link, server, 3);
        }
        assert_eq!(peer.is_refuted(), is_refuted, "{own}, {others}");
        assert_eq!(promises(&outputs(&mut peer)), !is_refuted);
    }
}
