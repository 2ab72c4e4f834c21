//! Connections between servers on the quorum port: packets, timeouts, and snapshots that are sent.

use super::receive::Receiving;
use super::{Run, Server, Task};
use crate::checkers::{acks, local, p17, p25, p27, p28, p31};
use crate::history::Reported;
use crate::net::{End, LinkId, Received};
use crate::planted::Bug;
use crate::world::{Context, Event, Route};
use grevy_node::{Now, Time};
use grevy_proto::quorum::{AGE, Packet, SNAPSHOT_SIGNATURE};
use grevy_proto::{Encode, OpCode, ServerId, SessionId, Zxid};
use std::time::Duration;

/// `jute.maxbuffer`, with its extra size.
const FIELD_LIMIT: usize = 2 << 20;
/// Time until a port that did not answer is dialled again, in µs.
const DIAL_AGAIN: u64 = 100_000;
/// Times between two reads of a link, in µs. Packets pile up during the longer ones.
const BETWEEN_READS: [u64; 8] = [1, 1, 1, 1, 1, 200, 1_000, 5_000];

/// One end of a connection to another server.
pub struct QuorumLink {
    /// This server's end of the link.
    pub(super) end: End,
    /// Index of the other server.
    pub(super) other: usize,
    unread: Vec<u8>,
    /// Reports of sessions that are read only later.
    late_reports: Vec<u8>,
    unsent: Vec<u8>,
    /// A snapshot that is sent next but is still being written, and the packets behind it.
    awaited: Option<(Zxid, Vec<u8>)>,
    timeout: Option<Duration>,
    /// Time when something was last received, on this server's clock.
    heard: Time,
    /// Time before which the link's task reads nothing, on the world's clock.
    busy_until: Time,
    hanging_up: bool,
    /// A snapshot that is being received.
    pub(super) receiving: Option<Receiving>,
}

impl QuorumLink {
    /// Whether a snapshot's body has ended and its signature has arrived.
    pub(super) fn is_at_signature(&self) -> bool {
        let loaded = self.receiving.as_ref().is_some_and(Receiving::is_loaded);
        loaded && self.unread.len() >= SNAPSHOT_SIGNATURE.len() + 4
    }

    fn new(end: End, other: usize, now: Time) -> Self {
        Self {
            end,
            other,
            unread: Vec::new(),
            late_reports: Vec::new(),
            unsent: Vec::new(),
            awaited: None,
            timeout: None,
            heard: now,
            busy_until: Time(0),
            hanging_up: false,
            receiving: None,
        }
    }
}

/// An order to connect to another server's quorum port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dial {
    /// Number of the order in its process.
    pub(super) number: u64,
    /// Index of the other server.
    pub(super) leader: usize,
    /// Time at which to give up.
    pub(super) until: Time,
    /// Whether to dial the port for observers instead.
    pub(super) for_observers: bool,
}

pub(super) fn name_of(link: LinkId) -> grevy_zab::LinkId {
    grevy_zab::LinkId(link.0 as u32)
}

pub(super) fn link_of(link: grevy_zab::LinkId) -> LinkId {
    LinkId(link.0 as usize)
}

impl Server {
    /// Returns the server's links to other servers.
    pub fn quorum_links(&self) -> impl Iterator<Item = LinkId> {
        let run = self.run.as_ref();
        run.into_iter().flat_map(|run| run.quorum.keys().copied())
    }

    /// Dials another server, and repeats that until it answers or the time is over.
    pub(super) fn try_dial(&mut self, ctx: &mut Context, dial: Dial) {
        if self.run.as_ref().is_none_or(|run| run.dials != dial.number) {
            return;
        }
        let leader = dial.leader;
        let at = ctx.schedule.now();
        let is_there = ctx.is_up(leader) && !ctx.blocks.is_quorum_cut(self.index, leader);
        let now = self.now_of(ctx);
        if !is_there {
            if at.0 + DIAL_AGAIN < dial.until.0 {
                return self.schedule(ctx, DIAL_AGAIN, Task::Dial(dial));
            }
            ctx.counts.did("dials failed");
            let leader = ServerId(leader as i64 + 1);
            return self.with_node(ctx, |node, _, _| node.dial_failed(now, leader));
        }
        let link = ctx.network.open_between_servers(at);
        let route = Route::Servers {
            learner: (self.index, self.incarnation),
            leader: (leader, ctx.up[leader]),
            for_observers: dial.for_observers,
        };
        ctx.routes.insert(link, route);
        ctx.schedule.after_micros(1, Event::Accept(link));
        self.add_link(link, QuorumLink::new(End::Client, leader, now.time));
        self.with_node(ctx, |node, _, _| node.link_dialled(now, name_of(link)));
    }

    /// Accepts a link from another server.
    pub fn accept_learner(
        &mut self,
        ctx: &mut Context,
        link: LinkId,
        learner: usize,
        for_observers: bool,
    ) {
        let now = self.now_of(ctx);
        ctx.counts.did("quorum connections");
        self.add_link(link, QuorumLink::new(End::Server, learner, now.time));
        self.with_node(ctx, |node, _, _| match for_observers {
            true => node.observer_accepted(now, name_of(link)),
            false => node.link_accepted(now, name_of(link)),
        });
    }

    fn add_link(&mut self, link: LinkId, end: QuorumLink) {
        if let Some(run) = &mut self.run {
            run.quorum.insert(link, end);
        }
    }

    /// Sends a packet.
    pub(super) fn send(&mut self, ctx: &mut Context, link: grevy_zab::LinkId, packet: &Packet) {
        let at = ctx.schedule.now();
        let Some(run) = &mut self.run else { return };
        if ctx.options.bug == Some(Bug::ForgetsUpgrade) && local::upgrades(ctx, packet) {
            return;
        }
        let Some(end) = run.quorum.get_mut(&link_of(link)) else {
            return;
        };
        trace!(
            ctx.trace,
            at,
            "s{} sends s{} {}",
            self.index,
            end.other,
            line(packet)
        );
        packet.encode(match &mut end.awaited {
            Some((_, behind)) => behind,
            None => &mut end.unsent,
        });
        let other = end.other;
        p25::sends(ctx, self.index, &self.disk, packet);
        p27::sends(ctx, self.index, &self.disk, packet);
        let leads = run.node.peer().leads();
        // A follower passes the leader's packets on to its observers.
        if leads || run.node.peer().serves_observer(link) {
            p28::sends(ctx, self.index, packet);
        }
        acks::sends(ctx, self.index, link_of(link), leads, packet);
        if let Packet::Request(request) = packet {
            let epoch = run.node.peer().epoch().0;
            let forwarded = (self.incarnation, epoch, request.session.0, request.cxid.0);
            let first = ctx.history.ledger.forwarded.entry(forwarded);
            first.or_insert(ctx.history.reached);
        }
        if let Packet::Revalidated { session, valid } = packet {
            let (history, place) = (&mut ctx.history, (other, session.0));
            if *valid {
                history.reached += 1;
                history.granted.insert(place, history.reached);
            } else {
                // A local session resumes all the same, but not by an earlier answer.
                history.granted.remove(&place);
            }
        }
        if let Packet::Proposal { zxid, .. } = packet
            && ctx.options.bug == Some(Bug::BelievesAcks)
            && leads
        {
            run.believed.push((link, *zxid));
        }
        self.quorum_flush(ctx, link_of(link));
    }

    /// Plants [`Bug::BelievesAcks`].
    pub(super) fn believe_acks(&mut self, ctx: &mut Context) {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else { return };
        for (link, zxid) in std::mem::take(&mut run.believed) {
            let ack = Packet::Ack(zxid);
            run.node
                .link_packet(now, &run.tree, &run.connections, link, ack);
        }
    }

    /// Sends a snapshot's body after the queued packets. The simulator has no thread that could wait
    /// for a growing file, so it sends nothing before the snapshot's end.
    pub(super) fn send_snapshot(&mut self, ctx: &mut Context, link: grevy_zab::LinkId, zxid: Zxid) {
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.get_mut(&link_of(link)) else {
            return;
        };
        match run.snapshots.writes(zxid) {
            true => end.awaited = Some((zxid, Vec::new())),
            false => self.send_whole_snapshot(ctx, link_of(link), zxid, &[]),
        }
    }

    /// Goes on with the links that wait for the end of a snapshot. Breaks them unless it is `written`.
    pub(super) fn send_awaited_snapshots(&mut self, ctx: &mut Context, written: bool) {
        let Some(run) = &mut self.run else { return };
        let links = run.quorum.iter_mut();
        let awaited = links.filter_map(|(link, end)| Some((*link, end.awaited.take()?)));
        for (link, (zxid, behind)) in awaited.collect::<Vec<_>>() {
            match written {
                true => self.send_whole_snapshot(ctx, link, zxid, &behind),
                false => ctx.reset(link),
            }
        }
    }

    fn send_whole_snapshot(&mut self, ctx: &mut Context, link: LinkId, zxid: Zxid, behind: &[u8]) {
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.get_mut(&link) else {
            return;
        };
        let unsent = &mut end.unsent;
        let read = run.store.follow_snapshot(zxid, FIELD_LIMIT, &mut |chunk| {
            unsent.extend_from_slice(chunk);
            Ok(())
        });
        SNAPSHOT_SIGNATURE.encode(unsent);
        unsent.extend_from_slice(behind);
        match read {
            Ok(()) => {
                ctx.counts.did("snapshots sent");
                self.quorum_flush(ctx, link);
            }
            Err(_) if self.power_is_off(ctx) => {}
            Err(error) => {
                if !self.faulted {
                    let what = format!("s{}: snapshot {zxid} cannot be sent: {error}", self.index);
                    ctx.history.violate("P26", what);
                }
                ctx.reset(link);
            }
        }
    }

    /// Closes a link after the queued packets are sent.
    pub(super) fn hang_up(&mut self, ctx: &mut Context, link: grevy_zab::LinkId) {
        let link = link_of(link);
        let Some(run) = &mut self.run else { return };
        if let Some(end) = run.quorum.get_mut(&link) {
            end.hanging_up = true;
            self.quorum_flush(ctx, link);
        }
    }

    pub(super) fn set_link_timeout(
        &mut self,
        ctx: &mut Context,
        link: grevy_zab::LinkId,
        timeout: Duration,
    ) {
        let link = link_of(link);
        let now = self.now_of(ctx).time;
        let Some(run) = &mut self.run else { return };
        if let Some(end) = run.quorum.get_mut(&link) {
            end.timeout = Some(timeout);
            end.heard = now;
            self.schedule(ctx, timeout.as_micros() as u64 + 1, Task::Silence(link));
        }
    }

    /// Closes a link whose other end has been silent for too long.
    pub(super) fn silence(&mut self, ctx: &mut Context, link: LinkId) {
        let now = self.now_of(ctx).time;
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.get_mut(&link) else {
            return;
        };
        let Some(timeout) = end.timeout else { return };
        let due = end.heard + timeout;
        if now >= due {
            trace!(
                ctx.trace,
                ctx.schedule.now(),
                "s{} link {} to s{} was silent for too long",
                self.index,
                link.0,
                end.other
            );
            ctx.counts.did("silent links");
            ctx.reset(link);
            return self.link_lost(ctx, link);
        }
        let delay = self.clock.world(due).0.saturating_sub(ctx.schedule.now().0);
        self.schedule(ctx, delay.max(1), Task::Silence(link));
    }

    fn link_lost(&mut self, ctx: &mut Context, link: LinkId) {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.remove(&link) else {
            return;
        };
        trace!(
            ctx.trace,
            ctx.schedule.now(),
            "s{} lost link {} to s{}",
            self.index,
            link.0,
            end.other
        );
        ctx.network.close(link, end.end);
        ctx.wake(link, end.end.other(), 300);
        if !end.hanging_up {
            self.with_node(ctx, |node, _, _| node.link_lost(now, name_of(link)));
        }
    }

    fn quorum_flush(&mut self, ctx: &mut Context, link: LinkId) {
        let now = ctx.schedule.now();
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.get_mut(&link) else {
            return;
        };
        let side = end.end;
        let (sent, due) = ctx.network.send(link, side, &end.unsent, now);
        end.unsent.drain(..sent);
        for at in due {
            ctx.schedule.at(at, Event::Arrive(link, side.other()));
        }
        if end.hanging_up && end.unsent.is_empty() {
            run.quorum.remove(&link);
            if let Some(at) = ctx.network.finish(link, side, now) {
                ctx.schedule.at(at, Event::Arrive(link, side.other()));
            }
            ctx.network.close(link, side);
        }
    }

    /// Runs one turn of a link's task: sends, reads once, and handles the whole packets.
    pub(super) fn quorum(&mut self, ctx: &mut Context, link: LinkId) {
        self.quorum_flush(ctx, link);
        let max = *self.random.pick(&[1 << 16, 1 << 16, 1 << 16, 1000, 50]);
        let now = self.now_of(ctx).time;
        let Some(run) = &mut self.run else { return };
        let Some(end) = run.quorum.get_mut(&link) else {
            return;
        };
        let at = ctx.schedule.now();
        if at < end.busy_until {
            return;
        }
        match ctx.network.receive(link, end.end, max) {
            Received::Nothing => {}
            Received::End | Received::Reset => self.link_lost(ctx, link),
            Received::Bytes(bytes) => {
                end.heard = now;
                if end.end == End::Client {
                    run.heard_leader = now;
                }
                if self
                    .late_reporter
                    .take_if(|(_, until)| at >= *until && !end.late_reports.is_empty())
                    .is_some()
                {
                    end.unread
                        .splice(..0, std::mem::take(&mut end.late_reports));
                }
                end.unread.extend_from_slice(&bytes);
                let mut pause = 1;
                if ctx.options.is_loaded {
                    pause = *self.random.pick(&BETWEEN_READS);
                    end.busy_until = Time(at.0 + pause);
                }
                // The other end has room to send more.
                ctx.wake(link, end.end.other(), 50);
                let mut batch = Vec::new();
                while self.handle_next(ctx, link, &mut batch) {}
                self.schedule(ctx, pause, Task::Quorum(link));
            }
        }
    }

    /// Hands the collected packets to the node in one call. The node's outputs are carried out only afterwards.
    fn hand_over(&mut self, ctx: &mut Context, link: LinkId, batch: &mut Vec<Packet>) {
        let now = self.now_of(ctx);
        if batch.len() > 1 {
            ctx.counts.did("batches of packets");
        }
        self.with_node(ctx, |node, tree, connections| {
            node.link_packets(now, tree, connections, name_of(link), std::mem::take(batch));
        });
        self.take_held(ctx);
    }

    /// Handles the next packet or piece of a snapshot. Returns whether there may be more.
    /// Packets wait in `batch` until no further one can join them.
    fn handle_next(&mut self, ctx: &mut Context, link: LinkId, batch: &mut Vec<Packet>) -> bool {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else {
            return false;
        };
        let Run {
            quorum,
            store,
            node,
            tree,
            ..
        } = run;
        let Some(end) = quorum.get_mut(&link) else {
            return false;
        };
        if end.hanging_up {
            return false;
        }
        if let Some(receiving) = &mut end.receiving {
            let (progress, used) = receiving.feed(tree, &end.unread);
            end.unread.drain(..used);
            return self.received(ctx, link, progress);
        }
        let (mut packet, used) = match Packet::parse(&end.unread, FIELD_LIMIT) {
            Ok(Some(read)) => read,
            Ok(None) if !batch.is_empty() => {
                self.hand_over(ctx, link, batch);
                return true;
            }
            Ok(None) => {
                let overlooks = matches!(
                    ctx.options.bug,
                    Some(Bug::AwaitsWholePackets | Bug::OverlooksBusyLearners)
                );
                if !end.unread.is_empty() && !overlooks {
                    self.with_node(ctx, |node, _, connections| {
                        node.link_flows(now, connections, name_of(link))
                    });
                }
                return false;
            }
            Err(error) => {
                let what = format!(
                    "s{} cannot read what s{} sent: {error}",
                    self.index, end.other
                );
                ctx.history.violate("P23", what);
                return false;
            }
        };
        let other = end.other;
        let bytes = end.unread.drain(..used);
        let is_late = self
            .late_reporter
            .is_some_and(|(learner, _)| learner == other);
        if is_late && matches!(packet, Packet::Ping { heard: Some(_), .. }) {
            end.late_reports.extend(bytes);
            return true;
        }
        drop(bytes);
        ctx.counts.did("packets");
        if let Packet::LeaderInfo { confirms, .. } = &mut packet {
            *confirms &= !ctx.history.asks_nobody;
        }
        if let Packet::LearnerInfo(info) = &mut packet
            && self.has_java_learners
        {
            info.acknowledges = false;
            node.set_room_for_java_requests(1);
            ctx.counts.did("Java learners");
        }
        if packet == Packet::TAKES_RUNS && self.has_java_learners {
            return true;
        }
        if let Packet::Request(request) = &mut packet
            && request.op == OpCode::Sync.wire()
            && ctx.options.bug == Some(Bug::ForgetsRoutes)
        {
            request.session = SessionId::NONE;
        }
        if let Packet::Ping {
            heard: Some(heard), ..
        } = &mut packet
            && ctx.options.bug == Some(Bug::ForgetsAges)
        {
            heard.retain(|(session, _)| *session != AGE);
        }
        acks::receives(ctx, self.index, link, other, &packet);
        if let Packet::Snap(zxid) = packet {
            self.received += 1;
            let compression = ctx.options.compression;
            let number = self.received;
            match Receiving::begin(store, tree, zxid, number, compression) {
                Ok(receiving) => end.receiving = Some(receiving),
                Err(_) if self.power_is_off(ctx) => return false,
                Err(_) => {
                    ctx.reset(link);
                    self.link_lost(ctx, link);
                    return false;
                }
            }
        }
        if self.plant_in_packet(ctx, link, &packet) {
            return true;
        }
        let reports = p17::signs(&packet);
        let incarnation = self.incarnation;
        // The leader does not know other servers' local sessions, and refuses them.
        let is_known = |(session, _): &(i64, _)| {
            ctx.history.opening.contains(session) || !ctx.history.homes.contains_key(session)
        };
        let reports: Vec<_> = reports.into_iter().filter(is_known).collect();
        let reported = reports.into_iter().map(|(session, age)| Reported {
            at: now.time.before(age),
            session,
            incarnation,
        });
        ctx.history.reported.extend(reported);
        let ends_batch = !ctx.options.is_loaded || matches!(packet, Packet::Snap(_));
        batch.push(packet);
        if ends_batch {
            self.hand_over(ctx, link, batch);
        }
        true
    }
}

impl Server {
    /// Applies planted bugs of learners and leaders to a packet. Returns whether the packet is
    /// done.
    fn plant_in_packet(&mut self, ctx: &mut Context, link: LinkId, packet: &Packet) -> bool {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else {
            return false;
        };
        let asks_nobody = ctx.history.asks_nobody || ctx.options.bug == Some(Bug::TrustsItself);
        let peer = run.node.peer();
        if asks_nobody
            && let Packet::Request(request) = packet
            && request.op == OpCode::Sync.wire()
            && peer.serves_learner(name_of(link))
            && peer.committed() == peer.last()
        {
            self.send(ctx, name_of(link), &Packet::Sync);
            return true;
        }
        let from = run.quorum.get(&link).map(|end| end.other);
        let is_late = self.late_reporter.is_some_and(|(it, _)| from == Some(it));
        match (ctx.options.bug, packet) {
            (Some(Bug::SyncsHistoryLate), Packet::NewLeader { .. }) => {
                let last = run.node.peer().last();
                run.node.log_synced(now, last);
            }
            (Some(bug @ (Bug::CountsTwice | Bug::CountsTheRemoved)), Packet::Ack(zxid))
                if zxid.counter() > 0 =>
            {
                let is_removed = from.is_some_and(|from| p31::has_no_vote(&ctx.history, from));
                if bug == Bug::CountsTheRemoved && !is_removed {
                    return false;
                }
                // Count the acknowledgement for another server as well.
                let leads = |end: &QuorumLink| end.end == End::Server;
                let mut others = run.quorum.iter().filter(|(_, end)| leads(end));
                if let Some((other, _)) = others.find(|(other, _)| **other != link) {
                    let (other, ack) = (name_of(*other), packet.clone());
                    let Run {
                        node,
                        tree,
                        connections,
                        ..
                    } = run;
                    node.link_packet(now, tree, &*connections, other, ack);
                }
            }
            (Some(Bug::OverlooksBusyLearners), Packet::Ack(_)) if is_late => {
                // An acknowledgement of long ago is no sign of life.
                let (long_ago, ack) = (
                    Now {
                        time: Time(0),
                        ..now
                    },
                    packet.clone(),
                );
                self.with_node(ctx, |node, tree, connections| {
                    node.link_packet(long_ago, tree, connections, name_of(link), ack);
                });
                return true;
            }
            (Some(Bug::RelaysEarly), Packet::Proposal { zxid, entry }) => {
                let serves = |end: &QuorumLink| end.end == End::Server;
                let links = run.quorum.iter().filter(|(_, end)| serves(end));
                let observers = links.map(|(link, _)| name_of(*link));
                let observers = observers.filter(|link| run.node.peer().serves_observer(*link));
                for observer in observers.collect::<Vec<_>>() {
                    let inform = Packet::Inform {
                        zxid: *zxid,
                        entry: entry.clone(),
                    };
                    self.send(ctx, observer, &inform);
                }
            }
            (Some(Bug::AnswersSyncsEarly), Packet::Request(request))
                if request.op == OpCode::Sync.wire()
                    && run.node.peer().serves_learner(name_of(link)) =>
            {
                self.send(ctx, name_of(link), &Packet::Sync);
                return true;
            }
            (Some(Bug::StealsSessions), Packet::Request(request)) => {
                let packet = Packet::Revalidate {
                    session: request.session,
                    timeout: 1000,
                };
                run.node
                    .link_packet(now, &run.tree, &run.connections, name_of(link), packet);
            }
            _ => {}
        }
        false
    }
}

/// Describes a packet in one line.
fn line(packet: &Packet) -> String {
    match packet {
        Packet::Proposal { zxid, .. } => format!("PROPOSAL {zxid}"),
        Packet::Inform { zxid, .. } => format!("INFORM {zxid}"),
        Packet::Request(request) => format!("REQUEST {} {}", request.session, request.cxid.0),
        other => format!("{other:?}"),
    }
}
