//! Connections of the quorum port, and the packets on them that are not about sessions.

use super::{MAX_PARKED, Peer, ROOM_PAUSE, Role, Unreachable, wait_after};
use crate::output::{LinkId, Output};
use crate::time::Time;
use alloc::format;
use alloc::string::String;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{ServerId, Zxid};

/// The server that has introduced itself with the first packet of a waiting connection.
fn introduced(first: &Option<Packet>) -> Option<ServerId> {
    match first {
        Some(Packet::LearnerInfo(info)) => info.server,
        _ => None,
    }
}

/// Number of quick ends without an answer that changed votes explain. A proxy without its server causes any number.
const CHANGED_VOTES: u32 = 7;

impl Peer {
    /// Handles a new connection to this server's quorum port.
    pub fn link_accepted(&mut self, now: Time, link: LinkId) {
        match &mut self.role {
            Role::Leading(leader) => leader.link_accepted(&mut self.common, now, link),
            Role::Learning(_) => self.common.hang_up(link, "this server does not lead"),
            Role::Retired => self.common.hang_up(link, "this server is about to end"),
            Role::Draining { .. } | Role::Looking(_) if self.parked.len() >= MAX_PARKED => {
                self.common.hang_up(link, "too many connections wait");
            }
            Role::Draining { .. } | Role::Looking(_) => {
                let timeout = self.common.timing.init;
                self.common.output(Output::LinkTimeout { link, timeout });
                self.parked.insert(link, None);
                self.send_away_late();
            }
        }
    }

    /// Ends the connections of learners that wait for this server to lead.
    pub(super) fn send_away(&mut self, why: &str) {
        self.sent_away.clear();
        while let Some((link, _)) = self.parked.pop_first() {
            self.common.hang_up(link, why);
        }
    }

    /// Ends connections of servers that have elected this one, while it votes for another one or is
    /// in a later round. They should look again at once, because the others may need this server for
    /// a quorum.
    pub(super) fn send_away_late(&mut self) {
        let Role::Looking(election) = &self.role else {
            return;
        };
        let votes_for_itself =
            election.proposal().leader == self.common.me && !election.has_withdrawn();
        let mut is_late =
            |server| election.is_followed_in_vain(server) && self.sent_away.insert(server);
        let common = &mut self.common;
        self.parked.retain(|link, first| {
            let stays = votes_for_itself && !introduced(first).is_some_and(&mut is_late);
            if !stays {
                common.hang_up(*link, "this server has not been elected");
            }
            stays
        });
    }

    /// Notes a message on the election port, which is newer than any waiting connection of its server.
    pub(super) fn hear_behind_link(&mut self, server: ServerId) {
        if self
            .parked
            .values()
            .any(|it| introduced(it) == Some(server))
        {
            self.sent_away.remove(&server);
        }
    }

    /// Reports that the connection for [`Output::Dial`] or [`Output::DialMaster`] is up.
    pub fn link_dialled(&mut self, now: Time, link: LinkId) {
        match &mut self.role {
            Role::Learning(learner) => learner.link_dialled(&mut self.common, link),
            _ => self.common.hang_up(
                link,
                "this server does not wait for this connection any more",
            ),
        }
        self.advance(now);
    }

    /// Reports that [`Output::Dial`] or [`Output::DialMaster`] failed.
    pub fn dial_failed(&mut self, now: Time, server: ServerId) {
        if let Role::Learning(learner) = &self.role
            && learner.waits_for(server)
        {
            let text = format!(
                "server {} cannot be reached on its {}",
                server.0,
                learner.port_name()
            );
            self.look_without(now, server, text);
        }
        self.advance(now);
    }

    /// Like [`Peer::link_lost`], if the other end has refused this server. With TLS 1.3, that shows only after dialling.
    pub fn link_refused(&mut self, now: Time, link: LinkId) {
        if let Role::Learning(learner) = &self.role
            && learner.link() == Some(link)
            && !learner.serves()
        {
            let (server, port) = (learner.dials(), learner.port_name());
            let text = format!("server {} refuses this server on its {port}", server.0);
            self.look_without(now, server, text);
        }
        self.link_lost(now, link);
    }

    /// Looks for a leader. Leaves `server` out if it has failed before.
    fn look_without(&mut self, now: Time, server: ServerId, why: String) {
        // No attempt takes longer unless this server has stood still, for which the leader is not to blame.
        let tried_for = (now - self.found_at).min(self.common.agreement() * 2);
        let pause = (tried_for
            + self
                .election
                .finalize_wait
                .max(wait_after(self.unanswered_joins)))
            * 2;
        let until = now + pause.min(self.common.timing.init);
        self.unreachable.failed(server, until);
        self.look(now, why);
    }

    /// Handles a packet, except requests and messages about sessions.
    pub fn handle_packet(&mut self, now: Time, link: LinkId, packet: Packet) {
        if let Some(first) = self.parked_observers.get_mut(&link) {
            first.get_or_insert(packet);
            return;
        }
        if let (Role::Learning(learner), Packet::LeaderInfo { epoch, .. }) = (&self.role, &packet)
            && learner.link() == Some(link)
            && self.stays_ahead_of(now, *epoch)
        {
            return self.keep_out(now);
        }
        let result = match &mut self.role {
            Role::Leading(leader) => {
                leader.handle_packet(&mut self.common, now, link, packet);
                leader.limit_kept_history(&mut self.common);
                leader.check_unwritten(&self.common)
            }
            Role::Learning(learner) if learner.link() == Some(link) => {
                let activated = match &packet {
                    Packet::CommitAndActivate { zxid, leader }
                    | Packet::InformAndActivate { zxid, leader, .. } => Some((*zxid, *leader)),
                    _ => None,
                };
                let before = self.common.history.committed();
                let was_serving = learner.serves();
                let result = learner.handle_packet(&mut self.common, packet);
                let begins_to_serve = !was_serving && learner.serves();
                if let Some(relay) = &mut self.relay
                    && was_serving
                {
                    relay.relay_commits(&mut self.common, before, activated);
                }
                if let (Ok(()), Some((zxid, leader))) = (&result, activated) {
                    self.activated(now, zxid, leader);
                }
                if begins_to_serve {
                    self.unreachable = Unreachable::default();
                    self.suit_configuration(now);
                }
                result
            }
            Role::Draining { .. } | Role::Looking(_) => {
                if let Some(first) = self.parked.get_mut(&link) {
                    first.get_or_insert(packet);
                }
                Ok(())
            }
            Role::Learning(_) => {
                if let Some(relay) = &mut self.relay {
                    relay.handle_packet(&mut self.common, now, link, packet);
                }
                Ok(())
            }
            Role::Retired => Ok(()),
        };
        self.judge(now, result);
        self.advance(now);
    }

    /// Reports that there was no room for the leader's snapshot. The connection must end. This server
    /// then takes part in elections, but for a while does not join this leader again.
    pub fn snapshot_without_room(&mut self, now: Time, link: LinkId) {
        if let Role::Learning(learner) = &self.role
            && learner.link() == Some(link)
        {
            self.put_off = Some((self.vote.leader, now + ROOM_PAUSE));
        }
    }

    /// Reports that a connection has ended.
    pub fn link_lost(&mut self, now: Time, link: LinkId) {
        self.parked.remove(&link);
        self.parked_observers.remove(&link);
        match &mut self.role {
            Role::Leading(leader) => {
                leader.check_if_silent(&self.common, now);
                leader.link_lost(&mut self.common, link);
            }
            Role::Learning(learner) if learner.link() == Some(link) => {
                // A quick end is no failure: the other server may have changed its vote.
                let has_failed =
                    !learner.serves() && now - self.found_at >= self.common.agreement() / 2;
                let (server, port) = (learner.dials(), learner.port_name());
                if has_failed && learner.is_unanswered() {
                    let text = format!("server {} has not answered on its {port}", server.0);
                    self.look_without(now, server, text);
                } else if has_failed && learner.has_waited_in_vain(&self.common) {
                    let text = format!(
                        "server {} was elected, but has not begun to serve; it may hang. If this repeats, check that large packets pass (MTU)",
                        server.0
                    );
                    self.look_without(now, server, text);
                } else if learner.plan_redial(&mut self.common, now, self.found_at) {
                    // The leader gets another attempt.
                } else if learner.is_unanswered()
                    && self.is_elector
                    && self.unanswered_joins >= CHANGED_VOTES
                {
                    let text = format!(
                        "server {} keeps closing connections to its {port} without an answer. Check its log, and any proxy before that port",
                        server.0
                    );
                    self.look_without(now, server, text);
                } else {
                    self.unreachable = Unreachable::default();
                    let why = match server {
                        server if server == learner.leader => {
                            "the connection to the leader ended".into()
                        }
                        ServerId(master) => format!("the connection to follower {master} ended"),
                    };
                    self.look(now, why);
                }
            }
            _ => {
                if let Some(relay) = &mut self.relay {
                    relay.link_lost(&mut self.common, link);
                }
            }
        }
        self.advance(now);
    }

    /// Notes that a learner answered a ping.
    pub fn ping_answered(&mut self, now: Time, link: LinkId) {
        if let Some((serving, common)) = self.serving() {
            serving.heard(common, now, link);
            serving.ping_answered(common, now, link);
        }
    }

    /// Notes that a learner sent a request, or a question about a session.
    pub fn heard(&mut self, now: Time, link: LinkId) {
        if let Some((serving, common)) = self.serving() {
            serving.heard(common, now, link);
            serving.count_request(link);
        }
    }

    /// Notes that data flows between this server and a learner, whose answers may wait behind that data.
    pub fn link_flows(&mut self, now: Time, link: LinkId) {
        if let Some((serving, common)) = self.serving() {
            serving.link_flows(common, now, link);
        }
    }

    /// The time between two pings of a leader that has this server's settings.
    pub fn ping_interval(&self) -> Duration {
        self.common.ping_interval()
    }

    /// The silence after which a server with these settings gives up another one.
    pub fn longest_silence(&self) -> Duration {
        self.common.silence()
    }

    /// Answers a ping of the leader's.
    pub fn answer_ping(&mut self, answer: Packet) {
        if let Role::Learning(learner) = &self.role {
            learner.answer_ping(&mut self.common, answer);
        }
    }

    /// Sends a packet that only the caller needs to understand.
    pub fn send(&mut self, link: LinkId, packet: Packet) {
        self.common.send(link, packet);
    }

    /// Refuses the leader's transaction `zxid`: nothing from it on is taken over. Must be called
    /// right after [`Output::Append`], before anything else.
    pub fn refuse(&mut self, now: Time, zxid: Zxid, why: &str) {
        self.common.history.truncate(Zxid(zxid.0 - 1));
        let goes = |output: &Output| matches!(output, Output::Append { zxid: z, .. } if *z >= zxid);
        self.common.outputs.retain(|output| !goes(output));
        self.look(
            now,
            format!("transaction {zxid} of the leader cannot be accepted: {why}"),
        );
        self.advance(now);
    }
}

#[cfg(test)]
mod tests;
