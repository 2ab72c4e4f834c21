//! Servers for tests, driven by hand.

use crate::common::{Epochs, Timing};
use crate::election::{ElectionConfig, VoterStatus};
use crate::history::LogEntry;
use crate::limits::Limits;
use crate::membership::{EnsembleMembers, Memberships};
use crate::output::{LinkId, Output};
use crate::peer::{Peer, PeerConfig, Recovered};
use crate::time::Time;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::quorum::{LearnerInfo, Packet};
use grevy_proto::{Epoch, ServerId, Zxid};

const MEMBERS: &str = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn at(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(Epoch(epoch), counter)
}

/// Server `id` of three, in epoch 1, with the transactions after `base` up to `last` in memory.
pub(crate) fn member(id: i64, base: Zxid, last: Zxid) -> Peer {
    member_of(id, base, last, Epoch(1))
}

/// Server `id` of three, in this epoch.
pub(crate) fn member_of(id: i64, base: Zxid, last: Zxid, epoch: Epoch) -> Peer {
    let members = EnsembleMembers::parse(MEMBERS).unwrap();
    recovered(members, id, base, last, epoch, VoterStatus::Normal)
}

/// Server 1 of three that have agreed on their configuration.
pub(crate) fn agreed_member(base: Zxid, last: Zxid) -> Peer {
    let members = EnsembleMembers::parse(MEMBERS).unwrap();
    let agreed = EnsembleMembers {
        version: 0x1_0000_0001,
        ..members
    };
    recovered(agreed, 1, base, last, Epoch(1), VoterStatus::Normal)
}

/// Server 1, which leads epoch 2 as the only voter.
pub(crate) fn only_voter() -> Peer {
    let members = EnsembleMembers::parse("server.1=a:1:2").unwrap();
    let mut peer = recovered(
        members,
        1,
        at(1, 3),
        at(1, 7),
        Epoch(1),
        VoterStatus::Normal,
    );
    save(&mut peer);
    peer
}

/// Server 1 with a copy of its history, from which something may be missing.
pub(crate) fn incomplete(base: Zxid, last: Zxid) -> Peer {
    let members = EnsembleMembers::parse(MEMBERS).unwrap();
    recovered(members, 1, base, last, Epoch(1), VoterStatus::Empty)
}

/// Server 1, which knows only its epoch, and abstains.
pub(crate) fn empty_in(epoch: Epoch) -> Peer {
    let members = EnsembleMembers::parse(MEMBERS).unwrap();
    let zero = Zxid::ZERO;
    recovered(members, 1, zero, zero, epoch, VoterStatus::Abstaining)
}

/// Server 1 of so many, without any data.
pub(crate) fn empty_among(voters: i64) -> Peer {
    let (members, zero) = (members(voters), Zxid::ZERO);
    recovered(members, 1, zero, zero, Epoch(0), VoterStatus::Empty)
}

/// Server 1 of so many, in epoch 1.
pub(crate) fn member_among(voters: i64, base: Zxid, last: Zxid) -> Peer {
    recovered(
        members(voters),
        1,
        base,
        last,
        Epoch(1),
        VoterStatus::Normal,
    )
}

fn members(voters: i64) -> EnsembleMembers {
    let line = |id| alloc::format!("server.{id}=s{id}:1:2\n");
    EnsembleMembers::parse(&(1..=voters).map(line).collect::<String>()).unwrap()
}

fn recovered(
    members: EnsembleMembers,
    id: i64,
    base: Zxid,
    last: Zxid,
    epoch: Epoch,
    voter_status: VoterStatus,
) -> Peer {
    let config = PeerConfig {
        id: ServerId(id),
        timing: Timing {
            tick: SECOND,
            init: SECOND * 10,
            sync: SECOND * 5,
            connect: SECOND * 10,
        },
        limits: Limits::default(),
        election: ElectionConfig {
            min_interval: SECOND,
            max_interval: SECOND,
            finalize_wait: SECOND,
            begin_wait: SECOND,
            reconfig: false,
        },
        commit_log: 100,
        always_snapshot: false,
        read_log: true,
        reconfig: true,
    };
    let bytes = Arc::from([]);
    let entry = |zxid| LogEntry {
        zxid: Zxid(zxid),
        bytes: Arc::clone(&bytes),
    };
    let recovered = Recovered {
        last,
        epochs: Epochs {
            accepted: epoch,
            current: epoch,
        },
        recent: (base.0 + 1..=last.0).map(entry).collect(),
        voter_status,
    };
    Peer::member(config, Memberships::new(members), recovered, Time(0))
}

pub(crate) fn outputs(peer: &mut Peer) -> Vec<Output> {
    core::iter::from_fn(|| peer.poll()).collect()
}

pub(crate) fn warnings(outputs: &[Output]) -> Vec<String> {
    let warning = |output: &Output| match output {
        Output::Warning(text) => Some(text.clone()),
        _ => None,
    };
    outputs.iter().filter_map(warning).collect()
}

pub(crate) fn says(state: PeerState, leader: i64, zxid: Zxid) -> Notification {
    Notification {
        state,
        leader: ServerId(leader),
        zxid,
        round: 1,
        epoch: 1,
        version: 2,
        config: None,
    }
}

/// Server 1, which has promised epoch 2 to the leader behind `link`.
pub(crate) fn follower(base: Zxid, last: Zxid, leader: i64, link: LinkId) -> Peer {
    let mut peer = member(1, base, last);
    promise(&mut peer, leader, link);
    peer
}

/// Like [`follower`], but the leader was elected with a history that ends at `end`.
pub(crate) fn follower_ahead(base: Zxid, last: Zxid, end: Zxid, link: LinkId) -> Peer {
    let mut peer = member(1, base, last);
    promise_to_elected(&mut peer, (2, end), link, false);
    peer
}

/// Has server 1 find the leader and promise epoch 2 to it over `link`. Returns the outputs.
pub(crate) fn promise(peer: &mut Peer, leader: i64, link: LinkId) -> Vec<Output> {
    promise_to(peer, leader, link, false)
}

/// Like [`promise`], to a leader that may show itself as a Grevy server.
pub(crate) fn promise_to(
    peer: &mut Peer,
    leader: i64,
    link: LinkId,
    is_grevy: bool,
) -> Vec<Output> {
    promise_to_elected(peer, (leader, peer.last()), link, is_grevy)
}

/// Like [`promise_to`], with the end of the history that the leader was elected with.
fn promise_to_elected(
    peer: &mut Peer,
    (leader, last): (i64, Zxid),
    link: LinkId,
    is_grevy: bool,
) -> Vec<Output> {
    let mut now = Time(0);
    if let Some(next) = peer.next_timeout() {
        now = next;
        peer.handle_timeout(now);
    }
    for (from, state) in [(2, PeerState::Following), (3, PeerState::Following)] {
        let state = match from == leader {
            true => PeerState::Leading,
            false => state,
        };
        peer.handle_notification(now, ServerId(from), &says(state, leader, last));
    }
    peer.link_dialled(now, link);
    peer.handle_packet(
        now,
        link,
        Packet::LeaderInfo {
            epoch: Epoch(2),
            history: 0,
            dialect: false,
            confirms: is_grevy,
        },
    );
    save(peer)
}

/// Server 2, elected by server 1, and waiting for the epochs of others.
pub(crate) fn elected(base: Zxid, last: Zxid) -> Peer {
    let mut peer = member(2, base, last);
    elect(&mut peer, 1);
    peer
}

/// Has server `by` elect this server; nobody hears of the third.
pub(crate) fn elect(peer: &mut Peer, by: i64) {
    let (me, last) = (peer.id(), peer.last());
    for server in (1..=3).map(ServerId).filter(|server| *server != me) {
        peer.handle_peer(Time(0), server, server.0 == by);
    }
    let outputs = outputs(peer);
    let vote = outputs.iter().rev().find_map(|output| match output {
        Output::Notify { message, .. } => Some(message.clone()),
        _ => None,
    });
    let mut vote = vote.unwrap_or(says(PeerState::Looking, me.0, last));
    vote.leader = me;
    vote.config = None;
    peer.handle_notification(Time(0), ServerId(by), &vote);
    self::outputs(peer);
}

/// Introduces a server over `link`.
pub(crate) fn introduce(peer: &mut Peer, now: Time, link: LinkId, server: i64) {
    introduce_from(peer, now, link, server, 1);
}

/// Introduces a ZooKeeper server that has accepted this epoch.
pub(crate) fn introduce_from(peer: &mut Peer, now: Time, link: LinkId, server: i64, epoch: u32) {
    let info = learner_info(server, epoch);
    peer.link_accepted(now, link);
    peer.handle_packet(now, link, Packet::LearnerInfo(info));
}

/// Introduces a Grevy server that has accepted this epoch.
pub(crate) fn introduce_grevy(peer: &mut Peer, now: Time, link: LinkId, server: i64, epoch: u32) {
    let info = LearnerInfo {
        acknowledges: true,
        ..learner_info(server, epoch)
    };
    peer.link_accepted(now, link);
    peer.handle_packet(now, link, Packet::LearnerInfo(info));
}

pub(crate) fn learner_info(server: i64, epoch: u32) -> LearnerInfo {
    LearnerInfo {
        observer: false,
        accepted_epoch: Epoch(epoch),
        server: Some(ServerId(server)),
        config_version: 0,
        acknowledges: false,
        restores: false,
        least_epoch: Epoch(0),
    }
}

/// Makes promises durable. Returns all other outputs.
pub(crate) fn save(peer: &mut Peer) -> Vec<Output> {
    let mut others = Vec::new();
    while let Some(output) = peer.poll() {
        match output {
            Output::SaveEpochs { accepted, current } => {
                peer.epochs_saved(Time(0), Epochs { accepted, current });
            }
            other => others.push(other),
        }
    }
    others
}

/// Has the leader wait for a quorum to take over its history.
pub(crate) fn leader(peer: Peer) -> Peer {
    leader_after(peer, Epoch(8))
}

/// Establishes the leader in the epoch after the one that its supporter has accepted.
pub(crate) fn leader_after(mut peer: Peer, Epoch(accepted): Epoch) -> Peer {
    let (last_zxid, link) = (peer.last(), LinkId(1));
    let supporter = if peer.id().0 == 1 { 2 } else { 1 };
    introduce_from(&mut peer, Time(0), link, supporter, accepted);
    save(&mut peer);
    let accepted = Packet::AckEpoch {
        last_zxid,
        current_epoch: Some(Epoch(1)),
    };
    peer.handle_packet(Time(0), link, accepted);
    save(&mut peer);
    peer
}

/// Server 2, established in epoch 9 by server 1, which is behind link 1. The leader has proposed so
/// many transactions.
pub(crate) fn established(proposals: u32) -> Peer {
    let mut peer = leader(elected(at(1, 3), at(1, 7)));
    let zxid = at(9, 0);
    peer.handle_packet(Time(0), LinkId(1), Packet::Ack(zxid));
    for counter in 1..=proposals {
        let zxid = at(9, counter);
        peer.propose(Time(0), zxid, [].into(), None).unwrap();
    }
    outputs(&mut peer);
    peer
}
