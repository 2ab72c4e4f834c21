//! The shell around each node of a cluster: carries out its outputs, and plays its disk and its connections.

use super::*;

impl Cluster {
    /// Does everything that follows from a call of the server's node.
    pub(super) fn settle(&mut self, at: usize) {
        Called { cluster: self, at }.settle();
    }

    fn carry_out(&mut self, at: usize, output: Output) {
        if let Output::Peer(PeerOutput::Append { zxid, entry }) = &output
            && let Txn::SetData(set) = TxnEntry::from_bytes(entry).unwrap().txn
            && set.reconfig
        {
            assert!(
                self.run(at).last_seen >= zxid.0,
                "files come before the log"
            );
        }
        match output {
            Output::Peer(
                PeerOutput::Append { .. }
                | PeerOutput::SaveEpochs { .. }
                | PeerOutput::InstallSnapshot { .. },
            )
            | Output::Truncate { .. }
            | Output::Snapshot(_) => self.run(at).orders.push_back(output),
            Output::Peer(output) => self.carry_out_for_peer(at, output),
            Output::DropClients => {
                let run = self.run(at);
                for (id, mut client) in std::mem::take(&mut *run.clients.all.borrow_mut()) {
                    let sent = std::mem::take(client.output());
                    run.dropped.insert(id, sent);
                    run.node
                        .client_closed(id, client.last_session(), client.heard());
                }
            }
            Output::Service(_)
            | Output::Roll
            | Output::Stopped
            | Output::Restored(_)
            | Output::Audited(_)
            | Output::Expired(_) => {}
            Output::Broken(broken) => panic!("{broken}"),
        }
    }

    fn carry_out_for_peer(&mut self, at: usize, output: PeerOutput) {
        match output {
            PeerOutput::ReadLog { link, after, until } => {
                let log = &self.servers[at].disk.log;
                let found: Vec<LogEntry> = log
                    .iter()
                    .filter(|(zxid, _)| *zxid > after && *zxid <= until)
                    .map(|(zxid, bytes)| LogEntry {
                        zxid: *zxid,
                        bytes: bytes.clone(),
                    })
                    .collect();
                let whole = log.iter().any(|(zxid, _)| *zxid == after) && !found.is_empty();
                self.call(at, |node, now, _, _| {
                    node.log_read(now, link, whole.then_some(found));
                });
            }
            PeerOutput::Notify { to, message } => {
                let to = to.0 as usize - 1;
                if self.is_up(to) && !self.cut.contains(&(at, to)) {
                    let queue = self.channels.entry(Channel::Election(at, to)).or_default();
                    queue.clear();
                    queue.push_back(Message::Notification(message));
                }
            }
            PeerOutput::DialAll => {}
            PeerOutput::Dial { leader, .. } => self.dial(at, leader, Node::link_accepted),
            PeerOutput::DialMaster { master, .. } => self.dial(at, master, Node::observer_accepted),
            PeerOutput::Send { link, mut packet } => {
                if let Packet::LeaderInfo { dialect, .. } = &mut packet {
                    *dialect &= !self.lacks_dialect.contains(&at);
                }
                self.send(at, link, Message::Bytes(packet.to_bytes()));
            }
            PeerOutput::SendSnapshot { link, zxid } => {
                let body = self.servers[at].disk.snapshots[&zxid].clone();
                self.send(at, link, Message::Snapshot(zxid, body));
            }
            PeerOutput::Hangup { link, why } => {
                let id = self.servers[at].id.0;
                self.run(at).notes.push(format!("{id} hangs up: {why}"));
                self.send(at, link, Message::Closed);
                self.run(at).links.remove(&link);
            }
            PeerOutput::Became(part) => self.run(at).notes.push(format!("{part:?}")),
            PeerOutput::Note(note) | PeerOutput::Warning(note) => self.run(at).notes.push(note),
            PeerOutput::LinkTimeout { .. } => {}
            PeerOutput::Configured {
                committed,
                proposed,
            } => self.run(at).last_seen = proposed.unwrap_or(committed).version,
            other => panic!("the node does this itself: {other:?}"),
        }
    }

    fn dial(&mut self, at: usize, server: ServerId, accept: fn(&mut Node, Now, LinkId)) {
        let to = server.0 as usize - 1;
        if !self.is_up(to) || self.cut.contains(&(at, to)) || self.deaf.contains(&to) {
            self.call(at, |node, now, _, _| node.dial_failed(now, server));
            return;
        }
        let near = self.new_link();
        if self.refusing.contains(&to) {
            self.call(at, |node, now, _, _| node.link_dialled(now, near));
            return self.call(at, |node, now, _, _| node.link_refused(now, near));
        }
        let far = self.new_link();
        self.run(at).links.insert(near, (to, far));
        self.run(to).links.insert(far, (at, near));
        self.call(to, |node, now, _, _| accept(node, now, far));
        self.call(at, |node, now, _, _| node.link_dialled(now, near));
    }

    fn new_link(&mut self) -> LinkId {
        self.next_link += 1;
        LinkId(self.next_link)
    }

    fn send(&mut self, at: usize, link: LinkId, message: Message) {
        let Some((to, far)) = self.run(at).links.get(&link).copied() else {
            return;
        };
        self.channels
            .entry(Channel::Link(to, far))
            .or_default()
            .push_back(message);
    }

    /// Does the oldest task of the disk; appends are done together.
    pub(super) fn disk_step(&mut self, at: usize) {
        let Some(order) = self.run(at).orders.pop_front() else {
            return;
        };
        match order {
            Output::Peer(PeerOutput::Append { zxid, entry }) => {
                let mut batch = vec![(zxid, entry)];
                while let Some(Output::Peer(PeerOutput::Append { .. })) =
                    self.run(at).orders.front()
                {
                    if let Some(Output::Peer(PeerOutput::Append { zxid, entry })) =
                        self.run(at).orders.pop_front()
                    {
                        batch.push((zxid, entry));
                    }
                }
                let last = batch.last().map_or(zxid, |(zxid, _)| *zxid);
                self.servers[at].disk.log.extend(batch);
                self.call(at, |node, now, _, _| node.log_synced(now, last));
            }
            Output::Peer(PeerOutput::SaveEpochs { accepted, current }) => {
                let epochs = &mut self.servers[at].disk.epochs;
                assert!(
                    accepted >= epochs.accepted && current >= epochs.current,
                    "P25"
                );
                *epochs = Epochs { accepted, current };
                let node = self.servers[at].run.as_ref().map(|run| &run.node);
                let origin = node.map(|node| node.peer().origin());
                self.servers[at].disk.origin = origin.unwrap_or_default();
                self.call(at, |node, now, _, _| {
                    node.epochs_saved(now, accepted, current);
                });
            }
            Output::Truncate { to, rebuild } => {
                let disk = &mut self.servers[at].disk;
                disk.log.retain(|(zxid, _)| *zxid <= to);
                disk.snapshots.retain(|zxid, _| *zxid <= to);
                if rebuild {
                    let tree = rebuild_tree(disk);
                    assert_eq!(tree.last_zxid(), to);
                    self.run(at).tree = tree;
                }
                self.call(at, |node, now, _, _| node.truncated(now, to));
            }
            Output::Peer(PeerOutput::InstallSnapshot { zxid, kept }) => {
                let (got, body, tree) = self.run(at).received.take().expect("a snapshot");
                assert_eq!(got, zxid);
                let disk = &mut self.servers[at].disk;
                disk.snapshots = BTreeMap::from([(zxid, body)]);
                let has = |zxid: &Zxid| kept.iter().any(|entry| entry.zxid == *zxid);
                disk.log.retain(|(zxid, _)| has(zxid));
                assert_eq!(disk.log.len(), kept.len());
                self.run(at).tree = tree;
                self.call(at, |node, now, tree, _| node.snapshot_installed(now, tree));
            }
            Output::Snapshot(_) if self.full.contains(&at) => {
                self.run(at).tree.abandon_snapshot();
                self.call(at, |node, now, _, _| node.snapshot_done(now, false));
            }
            Output::Snapshot(info) => {
                let mut body = Vec::new();
                while self.run(at).tree.snapshot_slice(3, &mut body) {}
                self.servers[at].disk.snapshots.insert(info.zxid, body);
                self.call(at, |node, now, _, _| node.snapshot_done(now, true));
            }
            other => panic!("no order: {other:?}"),
        }
    }

    pub(super) fn deliver(&mut self, channel: &Channel) {
        let Some(queue) = self.channels.get_mut(channel) else {
            return;
        };
        let Some(message) = queue.pop_front() else {
            return;
        };
        if queue.is_empty() {
            self.channels.remove(channel);
        }
        match (channel, message) {
            (Channel::Election(from, to), Message::Notification(message)) => {
                let from = ServerId(*from as i64 + 1);
                let bytes = message.to_message();
                let message = Notification::decode(&bytes[4..]).unwrap();
                self.call(*to, |node, now, _, _| {
                    node.election_message(now, from, &message);
                });
            }
            (Channel::Election(from, to), Message::Closed) => {
                let from = ServerId(*from as i64 + 1);
                self.call(*to, |node, now, _, _| node.election_peer(now, from, false));
            }
            (Channel::Link(at, link), Message::Bytes(bytes)) => {
                let (mut packet, len) = Packet::parse(&bytes, 1 << 20).unwrap().unwrap();
                assert_eq!(len, bytes.len());
                if let Packet::LeaderInfo { confirms, .. } = &mut packet {
                    *confirms &= !self.leaders_are_java;
                }
                if let Packet::LearnerInfo(info) = &mut packet
                    && self.learners_are_java
                {
                    (info.acknowledges, info.restores) = (false, false);
                }
                self.call(*at, |node, now, tree, clients| {
                    node.link_packet(now, tree, clients, *link, packet);
                });
            }
            (Channel::Link(at, link), Message::Snapshot(zxid, body)) => {
                let tree = load(zxid, &body);
                self.run(*at).received = Some((zxid, body, tree));
                self.call(*at, |node, now, _, _| {
                    node.snapshot_received(now, *link, zxid);
                });
            }
            (Channel::Link(at, link), Message::Closed) if self.is_up(*at) => {
                self.run(*at).links.remove(link);
                self.call(*at, |node, now, _, _| node.link_lost(now, *link));
            }
            _ => {}
        }
    }
}

/// A server whose node was called.
struct Called<'a> {
    cluster: &'a mut Cluster,
    at: usize,
}

impl Shell for Called<'_> {
    fn node(&mut self) -> Option<&mut Node> {
        let run = self.cluster.servers[self.at].run.as_mut();
        run.map(|run| &mut run.node)
    }

    fn apply_committed(&mut self) {
        let now = self.cluster.now;
        let run = self.cluster.run(self.at);
        let before = run.tree.last_zxid();
        run.node
            .apply_committed(now, &mut run.tree, &run.watches, &run.clients);
        assert!(run.tree.last_zxid() >= before);
        let expected = u64::from(run.corrupted);
        let is_expected = run.node.digest_mismatches() <= expected;
        assert!(
            is_expected || self.cluster.has_wrong_digests,
            "digests differ"
        );
    }

    fn carry_out(&mut self, output: Output) {
        self.cluster.carry_out(self.at, output);
    }
}
