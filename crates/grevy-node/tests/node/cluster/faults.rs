//! Faults of a cluster's servers, disks and connections, and orderly ends.

use super::*;

impl Cluster {
    /// Kills the server; what was not durable is lost.
    pub fn kill(&mut self, at: usize) {
        let Some(run) = self.servers[at].run.take() else {
            return;
        };
        for (link, (other, far)) in run.links {
            self.channels.remove(&Channel::Link(at, link));
            self.channels
                .entry(Channel::Link(other, far))
                .or_default()
                .push_back(Message::Closed);
        }
        self.channels.retain(
            |channel, _| !matches!(channel, Channel::Election(a, b) if *a == at || *b == at),
        );
        for other in (0..self.len()).filter(|other| *other != at) {
            if self.is_up(other) {
                let channel = Channel::Election(at, other);
                self.channels.insert(channel, [Message::Closed].into());
            }
        }
    }

    /// Tells the server to end in an orderly way.
    pub fn begin_stop(&mut self, at: usize) {
        self.call(at, |node, now, _, clients| {
            node.report_before_stop(now, clients);
            node.begin_stop(now);
        });
    }

    /// Makes all further writes of the server fail.
    pub fn fail_storage(&mut self, at: usize) {
        self.call(at, |node, now, _, _| {
            node.storage_failed(now, "the disk failed".into());
        });
    }

    /// Gives the server a tree with all logged transactions, as after a truncation that its files refuse.
    pub fn refuse_truncation(&mut self, at: usize) {
        let tree = rebuild_tree(&self.servers[at].disk);
        let last = tree.last_zxid();
        self.run(at).tree = tree;
        self.call(at, |node, now, _, _| {
            node.truncation_refused(now, last, "no way there");
        });
    }

    /// Tells the server for how long its snapshot has waited for the disk.
    pub fn report_snapshot_stall(&mut self, at: usize, lasted: Duration) {
        self.call(at, |node, _, _, _| node.snapshot_stalled(lasted));
    }

    /// Whether the server may end, and everything is on its disk and sent.
    pub fn is_stopped(&self, at: usize) -> bool {
        let run = self.servers[at].run.as_ref().unwrap();
        run.node.is_stopped() && run.orders.is_empty()
    }

    /// Stops the server without telling the others.
    pub fn hang(&mut self, at: usize) {
        self.servers[at].run = None;
    }

    /// Changes the server's state without a transaction.
    pub fn corrupt(&mut self, at: usize, path: &str) {
        self.has_wrong_digests |= self.leader() == Some(at);
        let run = self.run(at);
        run.corrupted += 1;
        let txn = Txn::Create(CreateTxn {
            path: path.into(),
            data: None,
            acl: vec![Acl::OPEN],
            kind: CreateKind::Plain { ephemeral: false },
            parent_cversion: -1,
        });
        let header = TxnHeader {
            session: SessionId::NONE,
            cxid: Xid(0),
            zxid: run.tree.last_zxid(),
            time: 0,
            op: txn.op().wire(),
        };
        run.tree.apply(&header, &txn, &mut |_| {});
    }

    /// Lets a corrupted server find its wrong state once more, under another leader.
    pub fn expect_another_mismatch(&mut self, at: usize) {
        self.run(at).corrupted += 1;
    }

    /// Makes the server `to` believe that `from` proposes this.
    pub fn forge_proposal(&mut self, from: usize, to: usize, zxid: Zxid, txn: &Txn<'_>) {
        let entry = forged_entry(zxid, txn).into();
        self.forge(from, to, &Packet::Proposal { zxid, entry });
    }

    /// Makes the server `to` believe that `from` has sent it a packet.
    pub fn forge(&mut self, from: usize, to: usize, packet: &Packet) {
        let mut links = self.run(to).links.iter();
        let (link, _) = links.find(|(_, (far, _))| *far == from).expect("a link");
        let channel = Channel::Link(to, *link);
        let queue = self.channels.entry(channel).or_default();
        queue.push_back(Message::Bytes(packet.to_bytes()));
    }

    /// Tells the server that a long packet is arriving on each of its links.
    pub fn flow(&mut self, at: usize) {
        for link in self.run(at).links.keys().copied().collect::<Vec<_>>() {
            self.call(at, |node, now, _, clients| {
                node.link_flows(now, clients, link)
            });
        }
    }

    /// Like [`Cluster::flow`], only for the links with the server `other`.
    pub fn flow_with(&mut self, at: usize, other: usize) {
        let links = self.run(at).links.iter();
        let links = links.filter_map(|(link, (far, _))| (*far == other).then_some(*link));
        for link in links.collect::<Vec<_>>() {
            self.call(at, |node, now, _, clients| {
                node.link_flows(now, clients, link)
            });
        }
    }

    pub(super) fn is_held_up(&self, channel: &Channel) -> bool {
        let Channel::Link(to, link) = channel else {
            return false;
        };
        let far = self.servers[*to]
            .run
            .as_ref()
            .and_then(|run| run.links.get(link));
        far.is_some_and(|(from, _)| self.held_up.contains(&(*from, *to)))
    }

    /// Empties the disk of a server that is not running.
    pub fn wipe(&mut self, at: usize) {
        assert!(!self.is_up(at));
        self.servers[at].disk = Disk::default();
    }

    /// Copies the disk of a server.
    pub fn copy_disk(&self, at: usize) -> Disk {
        self.servers[at].disk.clone()
    }

    /// Gives a server that is not running an earlier disk. Later transactions may then get the same zxids.
    pub fn put_back(&mut self, at: usize, disk: Disk) {
        assert!(!self.is_up(at));
        self.servers[at].disk = disk;
        self.applied.clear();
    }

    /// Cuts a server off from all others, or reconnects it. Connections across a cut end.
    pub fn isolate(&mut self, at: usize, cut: bool) {
        for other in (0..self.len()).filter(|other| *other != at) {
            for pair in [(at, other), (other, at)] {
                match cut {
                    true => self.cut.insert(pair),
                    false => self.cut.remove(&pair),
                };
            }
            if !self.is_up(at) || !self.is_up(other) {
                continue;
            }
            for (here, there) in [(at, other), (other, at)] {
                self.call(here, |node, now, _, _| {
                    node.election_peer(now, ServerId(there as i64 + 1), !cut);
                });
                let lost: Vec<LinkId> = self
                    .run(here)
                    .links
                    .iter()
                    .filter(|(_, (far, _))| *far == there)
                    .map(|(link, _)| *link)
                    .collect();
                for link in lost.into_iter().filter(|_| cut) {
                    self.run(here).links.remove(&link);
                    self.channels.remove(&Channel::Link(here, link));
                    self.call(here, |node, now, _, _| node.link_lost(now, link));
                }
            }
        }
    }
}
