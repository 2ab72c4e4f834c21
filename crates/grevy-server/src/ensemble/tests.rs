//! Tests with a member that is driven by hand, and the log lines about it.

use super::flow::Flow;
use super::outlook::outlook;
use super::roles::Roles;
use crate::clients::map::{ClientAccess, ClientMap};
use crate::clock::Clock;
use crate::config::LoadSettings;
use crate::load::Load;
use crate::metrics::ServerMetrics;
use crate::stats::Stats;
use grevy_node::{EnsembleMembers, LinkId, Node, NodeConfig, Now, Output, PeerOutput, Time};
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::quorum::{LearnerInfo, Packet};
use grevy_proto::{Epoch, ServerId, Zxid};
use grevy_tree::{Tree, TreeConfig};
use grevy_zab::{ElectionConfig, Epochs, Memberships, PeerConfig, Recovered, Timing, VoterStatus};
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(500);

/// Server 3 of three voters; server 4 observes.
struct Member {
    node: Node,
    tree: Tree,
    now: Now,
    roles: Roles,
    metrics: ServerMetrics,
    /// The log lines so far.
    told: Vec<String>,
}

impl Member {
    fn new() -> Self {
        Self::of("")
    }

    /// Makes a member whose configuration has more lines.
    fn of(more: &str) -> Self {
        let tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        });
        let now = Now {
            time: Time(1_000_000),
            wall_ms: 1_700_000_000_000,
        };
        let config = NodeConfig {
            server_id: ServerId(3),
            tick: TICK,
            ..NodeConfig::default()
        };
        let peer = PeerConfig {
            id: ServerId(3),
            timing: Timing {
                tick: TICK,
                init: TICK * 10,
                sync: TICK * 5,
                connect: TICK * 10,
            },
            limits: grevy_zab::Limits {
                observer_masters: true,
                ..grevy_zab::Limits::default()
            },
            election: ElectionConfig {
                min_interval: TICK,
                max_interval: TICK * 10,
                finalize_wait: TICK,
                begin_wait: TICK,
                reconfig: false,
            },
            commit_log: 10,
            always_snapshot: false,
            read_log: false,
            reconfig: false,
        };
        let roles = ["participant", "participant", "participant", "observer"];
        let servers = roles.iter().enumerate();
        let text: String = servers
            .map(|(i, role)| format!("server.{}=zoo{0}:2888:3888:{role};2181\n", i + 1))
            .collect();
        let members = EnsembleMembers::parse(&(text + more)).expect("it is well-formed");
        let epochs = Epochs {
            accepted: Epoch(1),
            current: Epoch(1),
        };
        let recovered = Recovered {
            last: tree.last_zxid(),
            epochs,
            recent: Vec::new(),
            voter_status: VoterStatus::Normal,
        };
        let node = Node::member(
            config,
            peer,
            Memberships::new(members),
            recovered,
            &tree,
            now,
        );
        let mut member = Self {
            node,
            tree,
            now,
            roles: Roles::new(now.time),
            metrics: ServerMetrics::default(),
            told: Vec::new(),
        };
        member.settle();
        member
    }

    /// Carries out the node's outputs, on a disk that is never late.
    fn settle(&mut self) {
        while let Some(output) = self.node.poll() {
            let Output::Peer(output) = output else {
                continue;
            };
            let (peer, now) = (self.node.peer(), self.now);
            let line = self.roles.output(peer, &output, now.time, &self.metrics);
            self.told.extend(line.map(|line| line.text));
            match output {
                PeerOutput::SaveEpochs { accepted, current } => {
                    self.node.epochs_saved(now, accepted, current);
                }
                PeerOutput::Append { zxid, .. } => self.node.log_synced(now, zxid),
                _ => {}
            }
        }
        let gone = self.roles.learners.gone(self.node.peer());
        self.told.extend(gone.map(|line| line.text));
    }

    fn pass(&mut self, time: Duration) {
        self.now.time = self.now.time + time;
    }

    /// Passes on that server `from` votes for `leader`, or follows it.
    fn hear(&mut self, from: i64, state: PeerState, leader: i64) {
        let message = Notification {
            state,
            leader: ServerId(leader),
            zxid: Zxid(0),
            round: 1,
            epoch: 1,
            version: 2,
            config: None,
        };
        self.node
            .election_message(self.now, ServerId(from), &message);
        self.settle();
    }

    fn connected(&mut self, server: i64, connected: bool) {
        self.node
            .election_peer(self.now, ServerId(server), connected);
        self.settle();
    }

    fn receive(&mut self, link: u32, packet: Packet) {
        let (clients, stats, load) = (ClientMap::default(), Stats::default(), no_statistics());
        let clients = ClientAccess::new(&clients, &stats, &load, None);
        let link = LinkId(link);
        self.node
            .link_packet(self.now, &self.tree, &clients, link, packet);
        self.settle();
    }

    /// Server `id` connects, over a link of that number, and catches up.
    fn join(&mut self, id: i64, observer: bool) {
        let link = u32::try_from(id.abs()).expect("a small number");
        self.node.link_accepted(self.now, LinkId(link));
        self.catch_up(link, id, observer);
    }

    fn catch_up(&mut self, link: u32, id: i64, observer: bool) {
        let info = LearnerInfo {
            observer,
            accepted_epoch: Epoch(1),
            server: Some(ServerId(id)),
            config_version: 0,
            acknowledges: false,
            restores: false,
            least_epoch: Epoch(0),
        };
        self.receive(link, Packet::LearnerInfo(info));
        let current_epoch = Some(Epoch(1));
        let last_zxid = Zxid(0);
        let accepted = Packet::AckEpoch {
            last_zxid,
            current_epoch,
        };
        self.receive(link, accepted);
    }

    /// Lets the timers of two ticks ring, in which a leader counts its followers.
    fn check_quorum(&mut self) {
        let (clients, stats, load) = (ClientMap::default(), Stats::default(), no_statistics());
        for _ in 0..2 {
            self.pass(TICK);
            let clients = ClientAccess::new(&clients, &stats, &load, None);
            self.node.handle_timeout(self.now, &self.tree, &clients);
        }
        self.settle();
    }

    fn told(&mut self) -> Vec<String> {
        std::mem::take(&mut self.told)
    }

    /// Makes the member follow server 2, over link 1.
    fn follow(&mut self) {
        self.connected(1, true);
        self.hear(1, PeerState::Following, 2);
        self.hear(2, PeerState::Leading, 2);
        self.node.link_dialled(self.now, LinkId(1));
        self.pass(Duration::from_millis(20));
        self.receive(
            1,
            Packet::LeaderInfo {
                epoch: Epoch(2),
                history: 0,
                dialect: false,
                confirms: false,
            },
        );
        self.pass(Duration::from_millis(30));
        self.receive(1, Packet::Diff(Zxid(0)));
        let config = "".into();
        let zxid = Zxid::new(Epoch(2), 0);
        self.receive(1, Packet::NewLeader { zxid, config });
        self.receive(1, Packet::UpToDate);
    }

    /// Makes the member lead, with server 1 as a follower.
    fn lead(&mut self) {
        self.pass(Duration::from_millis(40));
        self.connected(1, true);
        self.connected(2, false);
        self.hear(1, PeerState::Looking, 3);
        self.join(1, false);
        self.pass(Duration::from_millis(60));
        self.receive(1, Packet::Ack(Zxid::new(Epoch(2), 0)));
    }
}

fn no_statistics() -> Load {
    let settings = LoadSettings {
        is_on: false,
        slow: None,
    };
    Load::new(&settings, 0, Clock::new(), Arc::default())
}

#[test]
fn each_change_of_role_is_one_line() {
    let mut member = Member::new();
    member.lead();
    assert_eq!(
        member.told(),
        [
            "elected to lead, after 40 ms; waiting for a quorum to accept that",
            "sending server 1 the transactions that it misses, up to 0x0 (DIFF)",
            "leading in epoch 2; in sync: server 1; 100 ms without a leader",
            "server 1 is up to date and follows; 2 of 3 voters are in sync (server 1 and this one)",
        ]
    );
    member.pass(Duration::from_secs(1));
    member.node.link_lost(member.now, LinkId(1));
    member.settle();
    assert_eq!(
        member.told(),
        [
            "server 1 does not follow any more: its connection has ended; 1 of 3 voters are in \
             sync (only this one)"
        ]
    );
}

#[test]
fn reminders_without_a_quorum_become_rarer() {
    let mut member = Member::new();
    member.lead();
    member.told();
    member.pass(TICK * 20);
    member.check_quorum();
    assert_eq!(
        member.told(),
        ["looking for a leader: too few servers follow this leader; there are only 1"]
    );
    assert_eq!(
        member.metrics.looking.get(),
        1,
        "the start is counted by others"
    );
    let mut reminders = 0;
    for _ in 0..300 {
        member.pass(Duration::from_secs(1));
        let line = member.roles.remind(&member.node, member.now.time);
        reminders += line.into_iter().count();
    }
    assert_eq!(reminders, 8, "after 5, 10, 20, 40, 80, 140, 200 and 260 s");
}

#[test]
fn learner_logs_its_leader() {
    let mut member = Member::new();
    member.follow();
    assert_eq!(
        member.told(),
        [
            "server 2 is elected, after 0 ms; joining it",
            "following server 2 in epoch 2; 50 ms without a leader",
        ]
    );
    let metrics = &member.metrics;
    for (times, expected) in [
        (&metrics.election_time, 0),
        (&metrics.follower_sync_time, 30),
        (&metrics.unavailable_time, 50),
    ] {
        assert_eq!((times.read().count(), times.read().sum()), (1, expected));
    }
    assert_eq!(metrics.leader_unavailable_time.read().count(), 0);
}

#[test]
fn a_server_that_lacks_data_is_told_by_its_name_and_may_go() {
    let mut member = Member::new();
    member.lead();
    member.told();
    member.join(-1007, true);
    member.receive(1007, Packet::Ack(Zxid::new(Epoch(2), 0)));
    member.node.link_lost(member.now, LinkId(1007));
    member.settle();
    assert_eq!(
        member.told(),
        [
            "sending server 7 (which lacks data) the transactions that it misses, up to 0x0 (DIFF)",
            "server 7 (which lacks data) has all data now, and may join",
        ]
    );
}

#[test]
fn a_follower_tells_its_observers_and_no_voters() {
    let mut member = Member::new();
    member.follow();
    member.told();
    member.node.observer_accepted(member.now, LinkId(4));
    member.catch_up(4, 4, true);
    member.receive(4, Packet::Ack(Zxid::new(Epoch(2), 0)));
    member.node.link_lost(member.now, LinkId(4));
    member.settle();
    assert_eq!(
        member.told(),
        [
            "sending observer 4 the transactions that it misses, up to 0x0 (DIFF)",
            "observer 4 is up to date and follows",
            "observer 4 does not follow any more: its connection has ended",
        ]
    );
}

#[test]
fn a_reminder_says_once_that_there_is_no_leader() {
    for (more, expected) in [
        (
            "",
            "6 s without a leader: too few servers for a quorum can be reached; it waits for \
             servers 1 and 2. Start them, or correct their server.N lines here if they have moved",
        ),
        (
            "group.1=1:2:3\nweight.1=0\nweight.2=0\nweight.3=0\n",
            "6 s without a leader: all servers of its configuration together make no quorum, \
             because their weight is 0; give the servers that are to vote a weight above 0",
        ),
    ] {
        let mut member = Member::of(more);
        member.connected(1, false);
        member.connected(2, false);
        member.pass(Duration::from_secs(6));
        let line = member.roles.remind(&member.node, member.now.time);
        assert_eq!(line.map(|line| line.text).as_deref(), Some(expected));
    }
}

#[test]
fn a_reminder_says_that_missing_servers_may_refuse_a_certificate() {
    let mut member = Member::new();
    member.roles.may_be_refused = true;
    member.connected(1, false);
    member.connected(2, false);
    member.pass(Duration::from_secs(6));
    let line = member.roles.remind(&member.node, member.now.time).unwrap();
    let advice =
        "If they run, their logs say whether they refuse this server's certificate or password";
    assert!(line.text.ends_with(advice), "{}", line.text);
}

#[test]
fn a_reminder_tells_of_the_servers_own_pause() {
    let mut member = Member::new();
    member.connected(1, false);
    member.roles.pauses.pulse.beat(member.now.time);
    member.pass(Duration::from_secs(8));
    let line = member.roles.remind(&member.node, member.now.time).unwrap();
    assert!(line.text.ends_with("; this server stood still just before"));
}

#[test]
fn a_leader_without_a_quorum_does_not_count_its_observer() {
    let mut member = Member::new();
    member.lead();
    member.pass(TICK * 20);
    member.join(4, true);
    member.told();
    member.check_quorum();
    let expected = "looking for a leader: too few servers follow this leader; there are only 1";
    assert_eq!(member.told().last().map(String::as_str), Some(expected));
}

#[test]
fn server_with_failed_storage_logs_no_reminder() {
    let mut member = Member::new();
    member.connected(1, true);
    member.connected(2, true);
    member.node.storage_failed(member.now, "full".to_owned());
    member.pass(Duration::from_secs(6));
    let line = member.roles.remind(&member.node, member.now.time);
    assert_eq!(line.map(|line| line.text), None);
}

#[test]
fn outlook_names_the_servers_that_are_missing() {
    let mut member = Member::new();
    let says = |member: &Member, expected: &str| {
        assert_eq!(outlook(member.node.peer()), expected);
    };
    says(
        &member,
        "it has no leader yet: it votes for server 3, and waits for what servers 1 and 2 say",
    );
    member.connected(1, false);
    member.connected(2, false);
    says(
        &member,
        "it has no leader: too few servers for a quorum can be reached; it waits for servers 1 \
         and 2",
    );
    member.connected(1, true);
    says(
        &member,
        "it has no leader yet: it votes for server 3, and waits for what servers 1 and 2 say; \
         server 2 cannot be reached",
    );
    member.hear(1, PeerState::Looking, 3);
    says(
        &member,
        "it is elected to lead, and waits for servers 1 and 2 to accept that (discovery)",
    );
    member.join(1, false);
    says(
        &member,
        "it is elected to lead, and waits for servers 1 and 2 to accept that (synchronization)",
    );
    let mut member = Member::new();
    member.hear(1, PeerState::Following, 2);
    member.hear(2, PeerState::Leading, 2);
    says(&member, "it joins server 2, its leader (discovery)");
}

#[test]
fn outlook_names_a_leader_that_only_others_reach() {
    let mut member = Member::new();
    member.connected(1, true);
    member.connected(2, false);
    member.hear(1, PeerState::Following, 2);
    let said = outlook(member.node.peer());
    assert!(said.contains("server 2, which it cannot reach"), "{said}");
}

#[test]
fn latencies_of_proposals_are_measured() {
    let mut member = Member::new();
    member.lead();
    let mut flow = Flow::default();
    for (number, ms) in [(1, 0), (2, 2)] {
        member.pass(Duration::from_millis(ms));
        flow.proposed(
            Zxid::new(Epoch(2), number),
            100 * number as usize,
            member.now.time,
        );
    }
    assert_eq!(
        (flow.sizes.last, flow.sizes.min, flow.sizes.max),
        (200, 100, 200)
    );
    member.pass(Duration::from_millis(3));
    flow.advance(member.node.peer(), member.now.time, &member.metrics);
    assert!(
        member.metrics.ack_latency.read().is_empty(),
        "nobody has any"
    );
    assert!(flow.is_under_way());

    let mut learner = Flow::default();
    let proposals = [(Zxid(7), 1000), (Zxid(8), 1010), (Zxid(9), 1030)];
    learner.received(proposals, 1040, &member.metrics);
    learner.acknowledged(Zxid(8), 1050, &member.metrics);
    learner.acknowledged(Zxid(8), 1060, &member.metrics);
    let told = |times: &crate::metrics::Times| (times.read().count(), times.read().sum());
    assert_eq!(told(&member.metrics.proposal_latency), (3, 80));
    assert_eq!(told(&member.metrics.ack_creation_latency), (2, 90));
    learner.acknowledged(Zxid(9), 1060, &member.metrics);
    assert!(!learner.is_under_way());
    // Proposals from before are not measured.
    learner.acknowledged(Zxid(5), 1060, &member.metrics);
    learner.received([(Zxid(40), 2000)], 1000, &member.metrics);
    assert_eq!(
        told(&member.metrics.proposal_latency).0,
        3,
        "by that clock it is not made yet"
    );
}
