use super::{PAUSE, SLICE_BYTES};
use crate::Peer;
use crate::history::LogEntry;
use crate::output::{LinkId, Output};
use crate::testing::{at, established, introduce_from, learner_info, outputs};
use crate::time::Time;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

const LEARNER: LinkId = LinkId(3);

/// Has the leader commit `count` more transactions.
fn commit(peer: &mut Peer, count: u32) {
    for _ in 0..count {
        let zxid = at(9, 0).max(peer.last()).next();
        peer.propose(Time(0), zxid, [].into(), None).unwrap();
        peer.log_synced(Time(0), zxid);
        peer.handle_packet(Time(0), LinkId(1), Packet::Ack(zxid));
    }
}

/// Returns a leader with `count` transactions in its epoch, of which a learner has only the first. Also
/// returns those that the leader wants read from its files.
fn behind_by(count: u32) -> (Peer, Vec<LogEntry>) {
    let mut peer = established(0);
    commit(&mut peer, count);
    introduce_from(&mut peer, Time(0), LEARNER, 3, 9);
    let accepted = Packet::AckEpoch {
        last_zxid: at(9, 1),
        current_epoch: None,
    };
    peer.handle_packet(Time(0), LEARNER, accepted);
    let range = outputs(&mut peer).into_iter().find_map(|it| match it {
        Output::ReadLog { after, until, .. } => Some(after.0 + 1..=until.0),
        _ => None,
    });
    let entry = |zxid| LogEntry {
        zxid: Zxid(zxid),
        bytes: [].into(),
    };
    (peer, range.unwrap().map(entry).collect())
}

/// Returns the transactions that the learner was sent since the last call, and whether NEWLEADER was.
fn sent(peer: &mut Peer) -> (Vec<Zxid>, bool) {
    let (mut zxids, mut is_done) = (Vec::new(), false);
    for output in outputs(peer) {
        assert_ne!(output, Output::TakeSnapshot);
        match output {
            Output::Send { link, packet } if link == LEARNER => match packet {
                Packet::Proposal { zxid, .. } => zxids.push(zxid),
                Packet::NewLeader { .. } => is_done = true,
                _ => {}
            },
            _ => {}
        }
    }
    (zxids, is_done)
}

fn counted_from_2(zxids: &[Zxid], last: Zxid) -> bool {
    let expected = (2..=last.counter()).map(|counter| at(9, counter));
    zxids.iter().copied().eq(expected)
}

#[test]
fn commits_while_the_log_is_read_need_no_snapshot_and_no_longer_slice() {
    let (mut peer, entries) = behind_by(150);
    commit(&mut peer, 300);
    peer.log_read(Time(0), LEARNER, Some(entries));
    let slices = [1, 2, 3].map(|number| {
        let slice = sent(&mut peer);
        peer.handle_timeout(Time(0) + PAUSE * number);
        slice
    });
    let shapes = slices
        .each_ref()
        .map(|(zxids, is_done)| (zxids.len(), *is_done));
    assert_eq!(shapes, [(200, false), (200, false), (49, true)]);
    assert!(counted_from_2(&slices.map(|it| it.0).concat(), peer.last()));
}

#[test]
fn a_long_log_is_sent_in_slices_that_outrun_any_load() {
    const SLICE: usize = 200;
    for load in [0, 10, 1000] {
        let (mut peer, entries) = behind_by(2000);
        let mut now = Time(0);
        peer.log_read(now, LEARNER, Some(entries));
        let (mut all, mut is_done) = sent(&mut peer);
        let mut slices = 1;
        while !is_done {
            assert!(slices <= 2000 / SLICE, "load {load}");
            commit(&mut peer, load);
            assert_eq!(peer.next_timeout(), Some(now + PAUSE));
            now = now + PAUSE;
            peer.handle_timeout(now);
            let zxids;
            (zxids, is_done) = sent(&mut peer);
            assert!(zxids.len() <= SLICE + load as usize);
            all.extend(zxids);
            slices += 1;
        }
        assert!(counted_from_2(&all, peer.last()), "load {load}");
    }
}

#[test]
fn observers_that_catch_up_together_share_one_slice_and_a_voter_has_its_own() {
    let (mut peer, entries) = behind_by(2000);
    let observers = (10..30).map(LinkId);
    for link in observers.clone() {
        let mut info = learner_info(link.0.into(), 9);
        info.observer = true;
        peer.link_accepted(Time(0), link);
        peer.handle_packet(Time(0), link, Packet::LearnerInfo(info));
        let (last_zxid, current_epoch) = (at(9, 1), None);
        peer.handle_packet(
            Time(0),
            link,
            Packet::AckEpoch {
                last_zxid,
                current_epoch,
            },
        );
    }
    for link in observers.chain([LEARNER]) {
        peer.log_read(Time(0), link, Some(entries.clone()));
    }
    outputs(&mut peer);
    peer.handle_timeout(Time(0) + PAUSE);
    let mut counts = [0, 0];
    for output in outputs(&mut peer) {
        if let Output::Send {
            link,
            packet: Packet::Proposal { .. },
        } = output
        {
            counts[usize::from(link == LEARNER)] += 1;
        }
    }
    assert_eq!(counts, [200, 200]);
}

#[test]
fn the_history_is_not_kept_for_a_learner_that_is_gone() {
    let (mut peer, entries) = behind_by(2000);
    peer.log_read(Time(0), LEARNER, Some(entries));
    peer.link_lost(Time(0), LEARNER);
    commit(&mut peer, 1000);
    peer.handle_timeout(Time(0) + PAUSE);
    outputs(&mut peer);
    introduce_from(&mut peer, Time(0), LinkId(4), 3, 9);
    let accepted = Packet::AckEpoch {
        last_zxid: at(9, 2500),
        current_epoch: None,
    };
    peer.handle_packet(Time(0), LinkId(4), accepted);
    let is_read = |output: &Output| matches!(output, Output::ReadLog { .. });
    assert!(outputs(&mut peer).iter().any(is_read));
}

#[test]
fn many_transactions_for_a_learner_that_is_gone_are_freed_with_the_surplus() {
    for is_gone_early in [false, true] {
        let (mut peer, entries) = behind_by(20_000);
        let last_read = Arc::downgrade(&entries[entries.len() - 1].bytes);
        if is_gone_early {
            peer.link_lost(Time(0), LEARNER);
        }
        peer.log_read(Time(0), LEARNER, Some(entries));
        peer.link_lost(Time(0), LEARNER);
        assert_eq!(last_read.strong_count(), 1, "{is_gone_early}");
        drop(peer.take_surplus());
        assert_eq!(last_read.strong_count(), 0);
    }
}

#[test]
fn a_long_history_that_was_kept_for_a_lost_learner_is_freed_with_the_surplus() {
    // The later transactions are more than the kept ones, or fewer.
    for uncommitted in [0, 30_000] {
        let (mut peer, _) = behind_by(2000);
        commit(&mut peer, 20_000);
        for _ in 0..uncommitted {
            let zxid = peer.last().next();
            peer.propose(Time(0), zxid, [].into(), None).unwrap();
        }
        outputs(&mut peer);
        let kept = peer.common.history.between(at(9, 2000), peer.last()).next();
        let kept = Arc::downgrade(&kept.unwrap().bytes);
        peer.link_lost(Time(0), LEARNER);
        peer.log_read(Time(0), LEARNER, None);
        let history = &peer.common.history;
        let base = at(9, 22_000 - history.limit() as u32);
        assert_eq!(history.base(), base);
        let left = history.between(Zxid::ZERO, history.last());
        assert!(left.map(|it| it.zxid.0).eq(base.0 + 1..=history.last().0));
        assert_eq!(kept.strong_count(), 1);
        drop(peer.take_surplus());
        assert_eq!(kept.strong_count(), 0);
    }
}

#[test]
fn large_transactions_from_memory_are_sent_in_slices() {
    let mut peer = established(0);
    commit(&mut peer, 1);
    for counter in 2..=4 {
        let (zxid, entry) = (at(9, counter), alloc::vec![0; SLICE_BYTES]);
        peer.propose(Time(0), zxid, entry.into(), None).unwrap();
        peer.log_synced(Time(0), zxid);
        peer.handle_packet(Time(0), LinkId(1), Packet::Ack(zxid));
    }
    introduce_from(&mut peer, Time(0), LEARNER, 3, 9);
    let accepted = Packet::AckEpoch {
        last_zxid: at(9, 1),
        current_epoch: None,
    };
    peer.handle_packet(Time(0), LEARNER, accepted);
    for (slice, counter) in (1..).zip(2..=4) {
        assert_eq!(sent(&mut peer), ([at(9, counter)].into(), counter == 4));
        peer.handle_timeout(Time(0) + PAUSE * slice);
    }
}
