use super::*;
use core::time::Duration;
use grevy_proto::election::Notification;

const MEMBERS: &str = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";

fn start(id: i64) -> Peer {
    start_in(id, MEMBERS, Limits::default())
}

fn start_in(id: i64, members: &str, limits: Limits) -> Peer {
    let second = Duration::from_secs(1);
    let config = PeerConfig {
        id: ServerId(id),
        timing: Timing {
            tick: second,
            init: second * 10,
            sync: second * 5,
            connect: second * 10,
        },
        limits,
        election: ElectionConfig {
            min_interval: second,
            max_interval: second,
            finalize_wait: second,
            begin_wait: second,
            reconfig: false,
        },
        commit_log: 10,
        always_snapshot: false,
        read_log: true,
        reconfig: false,
    };
    let recovered = Recovered {
        last: Zxid(0),
        epochs: Epochs::default(),
        recent: Vec::new(),
        voter_status: VoterStatus::Empty,
    };
    let members = Memberships::new(EnsembleMembers::parse(members).unwrap());
    Peer::member(config, members, recovered, Time(0))
}

fn says(state: PeerState, leader: i64) -> Notification {
    Notification {
        state,
        leader: ServerId(leader),
        zxid: Zxid(0),
        round: 1,
        epoch: 0,
        version: 2,
        config: None,
    }
}

fn outputs(peer: &mut Peer) -> Vec<Output> {
    core::iter::from_fn(|| peer.poll()).collect()
}

/// Server 2, which server 1 has elected while nobody knew of server 3.
fn elected() -> Peer {
    elected_with(Limits::default())
}

fn elected_with(limits: Limits) -> Peer {
    let mut peer = start_in(2, MEMBERS, limits);
    peer.handle_peer(Time(0), ServerId(1), true);
    peer.handle_peer(Time(0), ServerId(3), false);
    peer.handle_notification(Time(0), ServerId(1), &says(PeerState::Looking, 2));
    peer
}

#[test]
fn an_elected_server_tells_all_voters() {
    let outputs = outputs(&mut elected());
    assert!(outputs.contains(&Output::Became(Part::PreparingToLead)));
    for voter in [1, 3] {
        let told = outputs.iter().any(|output| {
            matches!(output, Output::Notify { to, message }
                if *to == ServerId(voter) && message.state == PeerState::Leading)
        });
        assert!(told, "server {voter}");
    }
}

#[test]
fn an_elected_server_that_nobody_can_follow_gives_way_at_once() {
    let mut peer = elected();
    outputs(&mut peer);
    peer.handle_notification(Time(1), ServerId(3), &says(PeerState::Leading, 3));
    let one_is_left = outputs(&mut peer);
    assert!(!one_is_left.iter().any(|o| matches!(o, Output::Became(_))));
    peer.handle_notification(Time(1), ServerId(1), &says(PeerState::Following, 3));
    let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
    assert!(outputs(&mut peer).iter().any(looks));
}

#[test]
fn an_elected_server_that_an_elector_leaves_gives_way_at_once() {
    let mut peer = elected();
    outputs(&mut peer);
    let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
    // A message of this round may be an old one.
    peer.handle_notification(Time(1), ServerId(1), &says(PeerState::Looking, 1));
    assert!(!outputs(&mut peer).iter().any(looks));
    let later = Notification {
        round: 2,
        ..says(PeerState::Looking, 1)
    };
    peer.handle_notification(Time(1), ServerId(1), &later);
    assert!(outputs(&mut peer).iter().any(looks));
    // The server remembers what it was told while it led.
    assert_eq!(peer.round, 2);
}

#[test]
fn an_elector_that_looks_in_the_same_round_makes_its_leader_give_way_after_the_epoch_wait() {
    let wait = Duration::from_millis(200);
    for (epoch_wait, after, expected) in [
        (None, wait, false),
        (Some(wait), wait / 2, false),
        (Some(wait), wait, true),
    ] {
        let mut peer = elected_with(Limits {
            epoch_wait,
            ..Limits::default()
        });
        outputs(&mut peer);
        peer.handle_notification(Time(0) + after, ServerId(1), &says(PeerState::Looking, 1));
        let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
        assert_eq!(outputs(&mut peer).iter().any(looks), expected);
    }
}

/// `syncLimit` is five seconds, and `initLimit` ten.
#[test]
fn an_elected_server_that_nobody_joins_waits_longer_each_time() {
    let (mut peer, mut now) = (elected(), Time(0));
    let waits = [(); 3].map(|()| {
        let began = now;
        while matches!(peer.role, Role::Leading(_)) {
            now = peer.next_timeout().unwrap();
            peer.handle_timeout(now);
        }
        let vote = Notification {
            round: peer.round,
            ..says(PeerState::Looking, 2)
        };
        peer.handle_notification(now, ServerId(1), &vote);
        (now - began).as_millis()
    });
    assert_eq!(waits, [7_500, 10_000, 10_000]);
}

#[test]
fn a_follower_remembers_who_looked_before_it() {
    for (since, connected, expected) in [(5, true, true), (6, true, false), (5, false, false)] {
        let mut peer = start(1);
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(Time(0), ServerId(from), &says(state, 3));
        }
        let vote = Notification {
            round: 2,
            ..says(PeerState::Looking, 2)
        };
        peer.handle_notification(Time(0), ServerId(2), &vote);
        peer.handle_peer(Time(0), ServerId(2), connected);
        let now = Time(0) + Duration::from_secs(since);
        peer.handle_peer(now, ServerId(3), false);
        peer.dial_failed(now, ServerId(3));
        let elects = |output: &Output| matches!(output, Output::Dial { leader, .. } if *leader == ServerId(2));
        let outputs = outputs(&mut peer);
        assert_eq!(
            outputs.iter().any(elects),
            expected,
            "{since} s, {connected}"
        );
    }
}

#[test]
fn a_grevy_leader_that_is_gone_before_it_was_reached_is_not_waited_for() {
    for (lost, expected) in [(3, true), (2, false)] {
        let mut peer = start(1);
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_peer(Time(0), ServerId(from), true);
            peer.handle_notification(Time(0), ServerId(from), &says(state, 3));
        }
        let dials = |output: &Output| matches!(output, Output::Dial { leader, .. } if *leader == ServerId(3));
        assert!(outputs(&mut peer).iter().any(dials));
        peer.common.java_voters.clear();
        peer.handle_peer(Time(1), ServerId(lost), false);
        let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
        assert_eq!(outputs(&mut peer).iter().any(looks), expected, "{lost}");
    }
}

#[test]
fn a_failed_join_names_the_port() {
    let mut members = String::from("server.1=a:1:2:observer");
    for line in MEMBERS.lines().skip(1) {
        members.push_str(&format!("\n{line}"));
    }
    for (observer_masters, dialled, expected) in [
        (false, 3, "server 3 cannot be reached on its quorum port"),
        (
            true,
            2,
            "server 2 cannot be reached on its port for observers",
        ),
    ] {
        let limits = Limits {
            observer_masters,
            ..Limits::default()
        };
        let mut peer = start_in(1, &members, limits);
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(Time(0), ServerId(from), &says(state, 3));
        }
        peer.dial_failed(Time(0), ServerId(dialled));
        let why = outputs(&mut peer)
            .into_iter()
            .find_map(|output| match output {
                Output::Became(Part::Looking { why }) => Some(why),
                _ => None,
            });
        assert_eq!(why.as_deref(), Some(expected));
    }
}

#[test]
fn learners_of_a_server_that_votes_for_another_are_sent_away() {
    for comes_first in [true, false] {
        let mut peer = start(1);
        let link = LinkId(1);
        if comes_first {
            peer.link_accepted(Time(0), link);
        }
        peer.handle_peer(Time(0), ServerId(2), true);
        let waits =
            |outputs: &[Output]| !outputs.iter().any(|o| matches!(o, Output::Hangup { .. }));
        assert!(waits(&outputs(&mut peer)));
        let mut better = says(PeerState::Looking, 3);
        better.round = 5;
        peer.handle_notification(Time(0), ServerId(2), &better);
        if !comes_first {
            peer.link_accepted(Time(0), link);
        }
        assert!(!waits(&outputs(&mut peer)));
    }
}

/// A follower's second connection may have overtaken its vote in the present round.
#[test]
fn a_follower_of_an_earlier_round_is_sent_away_again_only_if_it_repeats_that_round() {
    let mut peer = start(1);
    let mut outdated = says(PeerState::Following, 1);
    outdated.round = 0;
    let hangs_up = |peer: &mut Peer| {
        outputs(peer)
            .iter()
            .any(|it| matches!(it, Output::Hangup { .. }))
    };
    for (link, expected) in [(1, true), (2, false)] {
        peer.handle_notification(Time(0), ServerId(2), &outdated);
        crate::testing::introduce(&mut peer, Time(0), LinkId(link), 2);
        assert_eq!(hangs_up(&mut peer), expected);
    }
    peer.handle_notification(Time(0), ServerId(2), &outdated);
    assert!(hangs_up(&mut peer));
}

#[test]
fn failed_joins_are_repeated_ever_more_seldom() {
    let expected = [0, 0, 10, 20, 40, 80, 160, 320, 640, 1000, 1000, 1000];
    assert_eq!(pauses_after_failed_joins(&mut start(1)), expected);
    let members = alloc::format!("{MEMBERS}\nserver.4=d:1:2:observer");
    let limits = Limits {
        observer_election_delay: Duration::ZERO,
        ..Limits::default()
    };
    let mut observer = start_in(4, &members, limits);
    assert_eq!(pauses_after_failed_joins(&mut observer), expected);
}

/// Has a server that was often sent away hear the votes of all others. Returns whether it has dialled after these times, in ms.
fn dials_after_votes(mut peer: Peer, shuns: bool, times: [u64; 2]) -> [bool; 2] {
    let seconds = pauses_after_failed_joins(&mut peer).iter().sum::<u128>() as u64 / 1000 + 1;
    let now = Time(0) + Duration::from_secs(seconds);
    if shuns && let Role::Looking(election) = &mut peer.role {
        election.shun(ServerId(2), now + Duration::from_millis(400));
    }
    let mut vote = says(PeerState::Looking, 3);
    vote.round = peer.round;
    for from in [2, 3] {
        peer.handle_notification(now, ServerId(from), &vote);
    }
    let dials = |output: &Output| matches!(output, Output::Dial { .. });
    times.map(|ms| {
        peer.handle_timeout(now + Duration::from_millis(ms));
        outputs(&mut peer).iter().any(dials)
    })
}

#[test]
fn a_server_that_was_often_sent_away_waits_for_slow_votes() {
    assert_eq!(
        dials_after_votes(start(1), false, [3100, 3200]),
        [false, true]
    );
}

#[test]
fn the_wait_for_slow_votes_ends_at_half_of_the_init_limit() {
    let mut peer = start(1);
    peer.common.timing.init = Duration::from_secs(3);
    assert_eq!(dials_after_votes(peer, false, [1400, 1500]), [false, true]);
}

#[test]
fn a_server_that_leaves_a_candidate_out_does_not_wait_for_slow_votes() {
    assert_eq!(dials_after_votes(start(1), true, [0, 3200]), [true, false]);
}

/// Returns the pauses between twelve attempts, in ms.
fn pauses_after_failed_joins(peer: &mut Peer) -> Vec<u128> {
    let mut now = Time(0);
    let mut pauses = Vec::new();
    for _ in 0..12 {
        // Both others have a leader that sends this server away.
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(now, ServerId(from), &says(state, 3));
        }
        let dials = |output: &Output| matches!(output, Output::Dial { .. });
        assert!(outputs(peer).iter().any(dials));
        peer.link_dialled(now, LinkId(1));
        peer.link_lost(now, LinkId(1));
        let next = peer.next_timeout().unwrap();
        let is_paused = !matches!(peer.role, Role::Looking(_));
        pauses.push(if is_paused {
            (next - now).as_millis()
        } else {
            0
        });
        if is_paused {
            now = next;
            peer.handle_timeout(now);
        }
    }
    pauses
}

#[test]
fn an_elected_server_whose_port_keeps_closing_is_left_out() {
    let (mut peer, mut now) = (start(1), Time(0));
    let mut attempts = 0;
    while peer.unreachable.left_out(now).is_none() {
        attempts += 1;
        assert!(attempts < 12, "the server is elected again and again");
        while !matches!(peer.role, Role::Learning(_)) {
            let mut vote = says(PeerState::Looking, 3);
            vote.round = peer.round;
            for from in [2, 3] {
                peer.handle_notification(now, ServerId(from), &vote);
            }
            if !matches!(peer.role, Role::Learning(_)) {
                now = peer.next_timeout().unwrap();
                peer.handle_timeout(now);
            }
        }
        peer.link_dialled(now, LinkId(1));
        peer.link_lost(now, LinkId(1));
    }
    assert_eq!(attempts, 9);
}

/// Perhaps nobody can reach the server, though all hear it: the others do without it for a while.
#[test]
fn a_leader_that_cannot_be_reached_twice_is_left_out_for_a_while() {
    let mut peer = start(1);
    let dials = |output: &Output| matches!(output, Output::Dial { .. });
    let votes = |output: &Output| match output {
        Output::Notify { message, .. } => Some(message.leader),
        _ => None,
    };
    let second = Duration::from_secs(1);
    let mut now = Time(0);
    for reached in [false, true, false, false] {
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(now, ServerId(from), &says(state, 3));
        }
        assert!(outputs(&mut peer).iter().any(dials));
        now = now + second;
        match reached {
            true => {
                peer.link_dialled(now, LinkId(1));
                peer.link_lost(now, LinkId(1));
            }
            false => peer.dial_failed(now, ServerId(3)),
        }
        if let (Some(next), false) = (peer.next_timeout(), matches!(peer.role, Role::Looking(_))) {
            now = next;
            peer.handle_timeout(now);
        }
    }
    let (_, until) = peer.unreachable.left_out(now).unwrap();
    assert!(until > now + second * 3);
    outputs(&mut peer);
    for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
        peer.handle_notification(now, ServerId(from), &says(state, 3));
    }
    let mut vote = says(PeerState::Looking, 3);
    vote.round = 20;
    peer.handle_notification(now, ServerId(3), &vote);
    let said = outputs(&mut peer);
    assert!(!said.iter().any(dials));
    assert_eq!(said.iter().filter_map(votes).next_back(), Some(ServerId(1)));

    while let Some(next) = peer.next_timeout().filter(|next| *next <= until) {
        peer.handle_timeout(next);
    }
    let said = outputs(&mut peer);
    assert_eq!(said.iter().filter_map(votes).next_back(), Some(ServerId(3)));
}

/// Lets a server with `initLimit` of hours dial its leader in vain, ten times. Returns the longest time without an attempt.
fn longest_exclusion(meanwhile: impl Fn(&mut Peer, Time)) -> Duration {
    let mut peer = start(1);
    let hours = Duration::from_secs(60_000);
    (peer.common.timing.init, peer.common.timing.connect) = (hours, hours);
    let (mut now, mut longest) = (Time(0), Duration::ZERO);
    for _ in 0..10 {
        let since = now;
        let timeout = loop {
            meanwhile(&mut peer, now);
            let mut vote = says(PeerState::Looking, 3);
            vote.round = peer.round + 1;
            vote.config = Some(format!("version=0\n{}", peer.past().line()).into());
            peer.handle_notification(now, ServerId(3), &vote);
            now = now + Duration::from_secs(1);
            peer.handle_timeout(now);
            if let Some(Output::Dial { timeout, .. }) = outputs(&mut peer)
                .iter()
                .find(|it| matches!(it, Output::Dial { .. }))
            {
                break *timeout;
            }
            assert!(now - since < hours);
        };
        longest = longest.max(now - since);
        now = now + timeout;
        peer.handle_peer(now, ServerId(2), true);
        peer.dial_failed(now, ServerId(3));
    }
    longest
}

#[test]
fn an_unreachable_leader_is_left_out_for_minutes_at_most() {
    let longest = longest_exclusion(|_, _| {});
    assert!((60..130).contains(&longest.as_secs()), "{longest:?}");
}

#[test]
fn an_unreachable_leader_is_not_left_out_if_the_others_are_no_quorum() {
    let longest = longest_exclusion(|peer, now| peer.handle_peer(now, ServerId(2), false));
    assert!(longest.as_secs() < 10, "{longest:?}");
}

/// A server that no configuration names is a follower already. It goes on if it gets a vote, and
/// joins anew to observe.
#[test]
fn a_server_without_a_role_takes_the_one_that_it_gets() {
    use crate::testing::{at, follower, save};

    const LINK: LinkId = LinkId(7);
    let without = "server.2=b:1:2\nserver.3=c:1:2";
    for (line, joins_anew) in [
        ("server.1=a:1:2:observer", true),
        ("server.1=a:1:2:participant", false),
        ("server.4=d:1:2:observer", false),
    ] {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        let config = format!("{without}\nversion=100000001").into();
        let zxid = at(2, 0);
        peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        save(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        outputs(&mut peer);
        peer.handle_notification(Time(0), ServerId(2), &says(PeerState::Looking, 2));
        let said = outputs(&mut peer);
        let follows = |output: &Output| match output {
            Output::Notify { message, .. } => message.state == PeerState::Following,
            _ => false,
        };
        assert!(said.iter().any(follows), "its vote may be needed: {said:?}");
        let (zxid, entry) = (at(2, 1), [].into());
        peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid, entry });
        let next = format!("{without}\n{line}\nversion=200000001");
        let next = EnsembleMembers::parse(&next).unwrap();
        peer.configuration_proposed(Time(0), next.into());
        outputs(&mut peer);
        let leader = ServerId(2);
        peer.handle_packet(Time(0), LINK, Packet::CommitAndActivate { zxid, leader });
        let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
        assert_eq!(outputs(&mut peer).iter().any(looks), joins_anew, "{line}");
    }
}

/// The leader would send all of its snapshot again at once. Its followers may need this server's vote
/// meanwhile.
#[test]
fn a_server_without_room_for_a_snapshot_votes_but_puts_its_leader_off() {
    let dials = |peer: &mut Peer| {
        let outputs = outputs(peer).into_iter();
        let mut dialled = outputs.filter_map(|output| match output {
            Output::Dial { leader, .. } => Some(leader.0),
            _ => None,
        });
        dialled.next()
    };
    let hear_of_leader = |peer: &mut Peer, now| {
        for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
            peer.handle_notification(now, ServerId(from), &says(state, 3));
        }
    };
    for needs_vote in [true, false] {
        let mut peer = start(1);
        hear_of_leader(&mut peer, Time(0));
        assert_eq!(dials(&mut peer), Some(3));
        peer.link_dialled(Time(0), LinkId(1));
        peer.snapshot_without_room(Time(0), LinkId(1));
        peer.link_lost(Time(0), LinkId(1));
        hear_of_leader(&mut peer, Time(0));
        assert_eq!(dials(&mut peer), None);
        if needs_vote {
            peer.handle_peer(Time(0), ServerId(3), false);
            let vote = Notification {
                round: 5,
                ..says(PeerState::Looking, 2)
            };
            peer.handle_notification(Time(0), ServerId(2), &vote);
            assert_eq!(dials(&mut peer), Some(2));
            continue;
        }
        let until = Time(0) + ROOM_PAUSE;
        while let Some(next) = peer.next_timeout().filter(|next| *next < until) {
            peer.handle_timeout(next);
            assert_eq!(dials(&mut peer), None);
        }
        peer.handle_timeout(until);
        assert_eq!(dials(&mut peer), Some(3));
    }
}
