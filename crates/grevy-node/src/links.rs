//! Messages and connections between servers, as far as they concern more than one of the tree, the
//! sessions and the broadcast. Source: `LearnerHandler`, `Learner`, `Follower`, `Observer`.

use crate::clients::Clients;
use crate::forwarding::SyncOf;
use crate::link_delay::PROBE;
use crate::node::Node;
use crate::pace::REPORT;
use crate::relaying::MOVED;
use crate::request::{Asker, Request, named_path};
use crate::session_clock::Owner;
use crate::slow_watchers::Lease;
use crate::time::Now;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use grevy_proto::election::Notification;
use grevy_proto::quorum::{Packet, UNASKED};
use grevy_proto::{OpCode, ServerId, SessionId};
use grevy_tree::Tree;
use grevy_tree::prepare::Draft;
use grevy_zab::{LinkId, Part, StillNeeded};

// The election port.
impl Node {
    /// See [`Peer::go_on_without`](crate::Peer::go_on_without).
    ///
    /// # Errors
    /// If that would change nothing, or one of the servers is here.
    pub fn go_on_without(
        &mut self,
        now: Now,
        servers: &BTreeSet<ServerId>,
    ) -> Result<(), StillNeeded> {
        let done = self.peer.go_on_without(now.time, servers);
        self.follow_up(now);
        done
    }

    /// Handles a message from the election port.
    pub fn election_message(&mut self, now: Now, from: ServerId, message: &Notification) {
        self.note_election_message(from, message);
        self.peer.handle_notification(now.time, from, message);
        self.follow_up(now);
    }

    /// Reports whether the election connection to `server` is up. It is not if it broke or could
    /// not be made.
    pub fn election_peer(&mut self, now: Now, server: ServerId, connected: bool) {
        self.peer.handle_peer(now.time, server, connected);
        self.follow_up(now);
    }
}

// The quorum port.
impl Node {
    /// Handles a new connection to the quorum port.
    pub fn link_accepted(&mut self, now: Now, link: LinkId) {
        self.peer.link_accepted(now.time, link);
        self.follow_up(now);
    }

    /// Reports that the connection for [`Dial`](crate::PeerOutput::Dial) or
    /// [`DialMaster`](crate::PeerOutput::DialMaster) is up.
    pub fn link_dialled(&mut self, now: Now, link: LinkId) {
        self.peer.link_dialled(now.time, link);
        self.follow_up(now);
    }

    /// Reports that [`Dial`](crate::PeerOutput::Dial) or
    /// [`DialMaster`](crate::PeerOutput::DialMaster) failed.
    pub fn dial_failed(&mut self, now: Now, server: ServerId) {
        self.peer.dial_failed(now.time, server);
        self.follow_up(now);
    }

    /// Reports that there was no room for the leader's snapshot. [`Node::link_lost`] must follow.
    pub fn snapshot_without_room(&mut self, now: Now, link: LinkId) {
        self.peer.snapshot_without_room(now.time, link);
    }

    /// Reports that a connection has ended, or that its other end was silent for too long.
    pub fn link_lost(&mut self, now: Now, link: LinkId) {
        self.java_requests.forget(link);
        self.learner_lost(now, link);
        self.peer.link_lost(now.time, link);
        self.follow_up(now);
    }

    /// Reports that the other end has refused this server, and so ended the connection.
    pub fn link_refused(&mut self, now: Now, link: LinkId) {
        self.peer.link_refused(now.time, link);
        self.link_lost(now, link);
    }

    /// Handles packets from another server in order, as [`Node::link_packet`] does. Prefetches the znodes
    /// that forwarded requests name.
    pub fn link_packets(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        link: LinkId,
        packets: Vec<Packet>,
    ) {
        if packets.len() > 1 && self.peer.leads() {
            let paths = packets.iter().filter_map(|packet| match packet {
                Packet::Request(it) => named_path(OpCode::from_wire(it.op)?, &it.record),
                _ => None,
            });
            self.pending.warm(tree, paths);
        }
        for packet in packets {
            self.link_packet(now, tree, clients, link, packet);
        }
    }

    /// Reports that a long packet from another server is still arriving, or that a learner keeps taking its snapshot.
    pub fn link_flows(&mut self, now: Now, clients: &impl Clients, link: LinkId) {
        if self.failure.is_some() {
            return;
        }
        if self.peer.leader_link() == Some(link) {
            self.report_if_overdue(now, clients, link);
        } else {
            self.peer.link_flows(now.time, link);
            self.learner_is_busy(now, link);
        }
        self.follow_up(now);
    }

    /// Handles a packet from another server.
    pub fn link_packet(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        link: LinkId,
        packet: Packet,
    ) {
        if self.failure.is_some() {
            return;
        }
        self.release_before(now, tree, link, &packet);
        let from_leader = self.peer.leader_link() == Some(link);
        let from_learner = self.takes_requests_from(link);
        match packet {
            Packet::Request(request) => {
                self.peer.heard(now.time, link);
                if from_learner && self.peer.serves_java(link) {
                    self.java_request(now, tree, link, request);
                } else if from_learner {
                    self.hold_or_handle(now, tree, link, Request::from(*request));
                } else if self.relays_for(link) {
                    self.relay_request(now, link, request);
                }
            }
            Packet::Revalidate {
                session: PROBE,
                timeout: timeout @ ..0,
            } if from_learner => self.answer_probe(link, timeout),
            Packet::Revalidate { session, timeout } => {
                self.peer.heard(now.time, link);
                if from_learner && session == REPORT && timeout < 0 {
                    self.progress_reported(now, link, timeout);
                } else if from_learner && session == SessionId::NONE {
                    self.turn_message(now, tree, link, timeout);
                } else if from_learner {
                    self.tally.revalidations += 1;
                    self.revalidate(now, clients, link, session, timeout);
                } else if self.relays_for(link) {
                    self.relay_revalidation(clients, link, session, timeout);
                } else if from_leader && timeout == MOVED {
                    self.cut_off_present(clients, session);
                } else if from_leader {
                    self.hold_own_writer(now, clients, session, Lease::from_flag(timeout != 0));
                }
            }
            Packet::Ping { heard: None, zxid } => {
                if from_leader {
                    self.answer_ping(now, clients, zxid);
                }
            }
            Packet::Ping {
                heard: Some(heard),
                zxid,
            } => {
                match zxid {
                    UNASKED => self.peer.link_flows(now.time, link),
                    _ => self.peer.ping_answered(now.time, link),
                }
                if self.peer.serves_learner(link) {
                    self.sessions_heard(now, link, &heard);
                } else if self.peer.serves_observer(link) {
                    self.relay_heard(now, link, &heard);
                }
            }
            Packet::Revalidated { session, valid } => {
                if from_leader && session == SessionId::NONE {
                    self.turns.answered();
                } else if from_leader {
                    self.session_judged(now, clients, session, valid);
                } else if from_learner {
                    let lease = Lease::from_flag(valid);
                    if lease == Lease::Long {
                        self.learner_is_busy(now, link);
                    }
                    self.hold_writer(now, clients, session, lease);
                }
            }
            Packet::Sync => {
                if from_leader {
                    self.sync_answered();
                }
            }
            packet => {
                if from_leader {
                    self.tally.receive(&packet, &self.peer);
                    self.link_delay.count(&packet);
                } else if matches!(packet, Packet::Ack(_)) {
                    // A Java follower reports only when the ping has arrived behind all proposals.
                    self.learner_is_busy(now, link);
                }
                self.peer.handle_packet(now.time, link, packet);
            }
        }
        if self.peer.leader_link() == Some(link) {
            self.report_if_overdue(now, clients, link);
            self.probe(now.time, link);
            self.ask_plain_leader(link);
        }
        self.follow_up(now);
    }

    /// Whether a learner of this leader is at the link. A stopping leader accepts nothing: learners ask the next one again.
    pub(crate) fn takes_requests_from(&self, link: LinkId) -> bool {
        self.peer.serves_learner(link) && !self.is_stopping()
    }

    /// Whether this server leads an ensemble, or is connected to a leader that is no Java server.
    pub(crate) fn has_grevy_leader(&self) -> bool {
        match *self.peer.part() {
            Part::Leading { .. } => self.peer.is_member(),
            Part::Following { leader, .. } | Part::Observing { leader, .. } => {
                self.peer.confirms_syncs() && self.peer.master() == Some(leader)
            }
            _ => false,
        }
    }

    /// Handles the leader's answer to the oldest sync: everything before it is committed.
    fn sync_answered(&mut self) {
        match self.forwarding.sync_answered() {
            Some(SyncOf::Observer(link)) => self.peer.send(link, Packet::Sync),
            Some(own) => {
                let after = self.peer.committed();
                self.answered_syncs.push_back((after, own));
            }
            None => {}
        }
    }

    /// Handles a request that a learner forwards for its client. During a hand-over, the learner keeps it for the successor.
    /// A write in this server's log alone would make this server unable to follow that one.
    pub(crate) fn handle_request(
        &mut self,
        now: Now,
        tree: &Tree,
        link: LinkId,
        request: &Request<'_>,
        draft: Option<&mut Draft>,
    ) {
        if self.peer.hands_over() {
            return;
        }
        let learner = self.learner(link);
        if request.op == OpCode::Sync {
            self.routes.note_sync(request, learner);
            return self.peer.sync(Some(link));
        }
        // A Java master would wait for ever for the transaction of a dropped request.
        if self.is_on_old_route(request, learner) {
            return self.decide(now, tree, Asker::Learner { has_session: false }, request);
        }
        let owner = Owner::Learner(learner);
        let is_new = request.op == OpCode::CreateSession;
        let has_session = is_new || self.clock.admit(request.session, owner);
        self.decide_by(now, tree, Asker::Learner { has_session }, request, draft);
        if is_new {
            self.reports.entry(link).or_insert(now.time);
            self.clock.expect_reports(request.session, link);
            // An upgraded session must not go to a write that is still on an old route.
            if self.routes.learner_of(request.session).is_some() {
                self.clock.admit(request.session, owner);
            }
        } else {
            // Reports may wait behind requests. A learner that hangs soon forwards only new sessions.
            self.learner_is_busy(now, link);
        }
    }
}
