use crate::output::{LinkId, Output};
use crate::past::{Holds, Past, Written};
use crate::testing::{
    at, elected, established, introduce, introduce_from, introduce_grevy, outputs, save, warnings,
};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

const SECOND: Duration = Duration::from_secs(1);

fn hung_up(outputs: &[Output]) -> Option<LinkId> {
    outputs.iter().find_map(|output| match output {
        Output::Hangup { link, .. } => Some(*link),
        _ => None,
    })
}

#[test]
fn two_servers_of_one_number_do_not_take_each_others_place_for_ever() {
    let mut peer = elected(at(1, 3), at(1, 7));
    let mut now = Time(0);
    introduce(&mut peer, now, LinkId(0), 3);
    // The server has lost its connection, and the leader does not know.
    for link in 1..=3 {
        outputs(&mut peer);
        introduce(&mut peer, now, LinkId(link), 3);
        let outputs = outputs(&mut peer);
        assert_eq!(hung_up(&outputs), Some(LinkId(link - 1)));
        assert_eq!(warnings(&outputs), [] as [&str; 0]);
    }
    let mut told = 0;
    for link in 4..124 {
        now = now + SECOND;
        introduce(&mut peer, now, LinkId(link), 3);
        let outputs = outputs(&mut peer);
        assert_eq!(hung_up(&outputs), Some(LinkId(link)), "the first stays");
        for warning in warnings(&outputs) {
            told += 1;
            assert!(
                warning.contains("do two servers have the id 3?"),
                "{warning}"
            );
        }
    }
    assert_eq!(told, 2, "once a minute");
    // Without another connection, the next one is let in.
    peer.link_lost(now, LinkId(3));
    outputs(&mut peer);
    introduce(&mut peer, now, LinkId(200), 3);
    assert_eq!(hung_up(&outputs(&mut peer)), None);
}

#[test]
fn returns_that_are_hours_apart_do_not_add_up_whatever_the_init_limit() {
    let mut peer = established(0);
    peer.common.timing.init = 60_000 * SECOND;
    introduce_from(&mut peer, Time(0), LinkId(10), 3, 9);
    for hours in 1..=5 {
        outputs(&mut peer);
        introduce_from(
            &mut peer,
            Time(0) + hours * 3600 * SECOND,
            LinkId(10 + hours),
            3,
            9,
        );
        assert_eq!(hung_up(&outputs(&mut peer)), Some(LinkId(9 + hours)));
    }
}

#[test]
fn strangers_are_let_in_and_named() {
    for (server, expected) in [(1, 0), (3, 0), (9, 1), (-1001, 0)] {
        let mut peer = elected(at(1, 3), at(1, 7));
        let mut told = 0;
        for link in 0..3 {
            introduce(&mut peer, Time(0), LinkId(link), server);
            let outputs = outputs(&mut peer);
            for warning in warnings(&outputs) {
                told += 1;
                for guess in ["about to be added", "was it removed", "belong elsewhere"] {
                    assert!(warning.contains(guess), "{warning}");
                }
            }
            assert_ne!(hung_up(&outputs), Some(LinkId(link)));
            peer.link_lost(Time(0), LinkId(link));
        }
        assert_eq!(told, expected, "server {server}");
    }
}

/// Checks the epoch of server 2 after server 1 has come behind another server.
#[test]
fn the_next_epoch_is_one_that_all_members_can_follow() {
    let last = Epoch::MAX;
    let before_last = Epoch(last.0 - 1);
    for (server, accepted, expected) in [
        (3, Epoch(5), Epoch(6)),
        (3, before_last, last),
        // Nobody could lead after that, and later epochs would be negative.
        (3, last, Epoch(2)),
        (3, Epoch(u32::MAX), Epoch(2)),
        // Not in the configuration.
        (9, Epoch(5), Epoch(2)),
    ] {
        let mut peer = elected(at(1, 3), at(1, 7));
        let link = LinkId(3);
        introduce_from(&mut peer, Time(0), link, server, accepted.0);
        let mut told = save(&mut peer);
        assert_eq!(hung_up(&told).is_some(), accepted >= last, "{accepted:?}");
        introduce(&mut peer, Time(0), LinkId(1), 1);
        told.extend(save(&mut peer));
        let told = told.iter().find_map(|output| match output {
            Output::Send {
                packet: Packet::LeaderInfo { epoch, .. },
                ..
            } => Some(*epoch),
            _ => None,
        });
        assert_eq!(told, Some(expected), "{server} {accepted:?}");
    }
}

#[test]
fn a_leader_takes_a_later_epoch_for_a_voter_whose_other_history_makes_way() {
    for (written, holds, steps_down) in [
        (Written::Data, Holds::Sessions, true),
        (Written::Data, Holds::Traces, true),
        (Written::Data, Holds::Data, false),
        (Written::Nothing, Holds::Sessions, false),
        // The voter has drawn its number in a failed attempt to lead.
        (Written::Nothing, Holds::Nothing, true),
    ] {
        let mut peer = established(0);
        peer.set_written(written);
        let mut past = Past::default();
        (past.holds, past.epoch, past.run) = (holds, 2, 7);
        (past.origin.number, peer.common.number) = (98, 99);
        peer.common.pasts.insert(ServerId(3), past);
        introduce_grevy(&mut peer, Time(0), LinkId(10), 3, 11);
        peer.handle_timeout(Time(0) + peer.common.timing.tick);
        assert_eq!(!peer.leads(), steps_down, "{written:?} {holds:?}");
    }
}

#[test]
fn a_leader_takes_a_later_epoch_for_its_former_follower_but_not_for_a_longer_history() {
    for (later_epochs, further_txns, steps_down) in [(0, 0, true), (0, 1, false), (1, 0, false)] {
        let mut peer = established(0);
        let mut past = Past::default();
        (past.holds, past.run) = (Holds::Data, 7);
        past.epoch = i64::from(peer.epoch().0) + later_epochs;
        past.end = Some(Zxid(peer.last().0 + further_txns));
        peer.common.pasts.insert(ServerId(3), past);
        introduce_grevy(&mut peer, Time(0), LinkId(10), 3, 11);
        peer.handle_timeout(Time(0) + peer.common.timing.tick);
        assert_eq!(!peer.leads(), steps_down, "{later_epochs} {further_txns}");
    }
}

#[test]
fn a_silent_join_does_not_keep_its_server_out() {
    let mut peer = established(0);
    peer.common.timing.init = SECOND * 3600;
    for link in 10..=13 {
        introduce_grevy(&mut peer, Time(0), LinkId(link), 3, 1);
    }
    // A join may be silent for 12.5 s.
    for (second, link, ended) in [(12, 14, 14), (13, 15, 13), (14, 16, 16)] {
        outputs(&mut peer);
        introduce_grevy(&mut peer, Time(0) + SECOND * second, LinkId(link), 3, 1);
        assert_eq!(hung_up(&outputs(&mut peer)), Some(LinkId(ended)));
    }
}

#[test]
fn a_snapshot_that_stands_still_does_not_keep_its_server_out() {
    let mut peer = established(0);
    peer.common.timing.init = SECOND * 3600;
    for link in 10..=13 {
        introduce_grevy(&mut peer, Time(0), LinkId(link), 3, 1);
    }
    let has_nothing = Packet::AckEpoch {
        last_zxid: at(0, 0),
        current_epoch: Some(Epoch(0)),
    };
    peer.handle_packet(Time(0), LinkId(13), has_nothing);
    for (second, link, ended) in [(19, 14, 14), (21, 15, 13)] {
        outputs(&mut peer);
        introduce_grevy(&mut peer, Time(0) + SECOND * second, LinkId(link), 3, 1);
        assert_eq!(
            hung_up(&outputs(&mut peer)),
            Some(LinkId(ended)),
            "at {second} s"
        );
    }
}
