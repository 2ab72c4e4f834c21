//! Collects the tasks that each transaction causes, so that many share the locks of the log, of the links and of the
//! metrics. Taken one by one, these locks cost a twentieth of a write in an ensemble.

use super::peers::Peers;
use crate::peers::quorum::Link;
use grevy_node::PeerOutput as Output;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;
use grevy_zab::{LinkId, LogEntry};
use std::sync::Arc;

/// Most tasks to collect. They stay in the processor's cache until they are carried out.
const MOST: usize = 512;

/// Entries for the log, and packets for other servers, each in their order.
#[derive(Debug, Default)]
pub struct Traffic {
    pub entries: Vec<LogEntry>,
    pub packets: Vec<(LinkId, Vec<Packet>)>,
    /// The zxid of the last ACK among the packets.
    pub acknowledged: Option<Zxid>,
    count: usize,
}

impl Traffic {
    /// Adds a task. Returns a task of another kind, which must not overtake the collected ones.
    #[inline]
    pub fn add(&mut self, output: Output) -> Option<Output> {
        match output {
            Output::Append { zxid, entry } => self.entries.push(LogEntry { zxid, bytes: entry }),
            Output::Send { link, packet } if is_frequent(&packet) => {
                if let Packet::Ack(zxid) = packet {
                    self.acknowledged = Some(zxid);
                }
                self.packets_for(link).push(packet);
            }
            other => return Some(other),
        }
        self.count += 1;
        None
    }

    /// Whether there is no task.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether the tasks should be carried out now.
    pub fn is_full(&self) -> bool {
        self.count >= MOST
    }

    /// Whether the only tasks are to send one COMMIT on each of some links.
    pub fn is_one_commit(&self) -> bool {
        let is_commit = |(_, packets): &(_, Vec<_>)| matches!(packets[..], [Packet::Commit(_)]);
        !self.is_empty() && self.entries.is_empty() && self.packets.iter().all(is_commit)
    }

    /// Moves the packets to the queues of their links, and adds these links to `touched`.
    pub fn queue_packets(&mut self, peers: &Peers, touched: &mut Vec<Arc<Link>>) {
        for (link, packets) in self.packets.drain(..) {
            peers.with(link, touched, |link| link.push_all(&packets));
        }
    }

    fn packets_for(&mut self, link: LinkId) -> &mut Vec<Packet> {
        let known = self.packets.iter().position(|(other, _)| *other == link);
        let place = known.unwrap_or_else(|| {
            self.packets.push((link, Vec::new()));
            self.packets.len() - 1
        });
        &mut self.packets[place].1
    }
}

/// Whether there is such a packet for each transaction.
fn is_frequent(packet: &Packet) -> bool {
    matches!(
        packet,
        Packet::Request(_)
            | Packet::Proposal { .. }
            | Packet::Ack(_)
            | Packet::Commit(_)
            | Packet::Inform { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(link: u32, packet: Packet) -> Output {
        let link = LinkId(link);
        Output::Send { link, packet }
    }

    #[test]
    fn packets_keep_their_order_for_each_link() {
        let mut traffic = Traffic::default();
        let [one, two] = [1, 2].map(|zxid| Packet::Commit(Zxid(zxid)));
        for (link, packet) in [(7, &one), (3, &one), (7, &two), (3, &Packet::Ack(Zxid(5)))] {
            assert_eq!(traffic.add(send(link, packet.clone())), None);
        }
        let expected = [
            (LinkId(7), vec![one.clone(), two]),
            (LinkId(3), vec![one, Packet::Ack(Zxid(5))]),
        ];
        assert_eq!(traffic.packets, expected);
        assert_eq!(traffic.acknowledged, Some(Zxid(5)));
    }

    #[test]
    fn a_commit_is_alone_only_without_any_other_task() {
        let commit = |link| send(link, Packet::Commit(Zxid(1)));
        let (zxid, entry) = (Zxid(2), Arc::<[u8]>::from([0]));
        let append = Output::Append { zxid, entry };
        for (tasks, is_alone) in [
            (vec![commit(1), commit(2)], true),
            (vec![], false),
            (vec![commit(1), commit(2), commit(1)], false),
            (vec![commit(1), send(2, Packet::Ack(zxid))], false),
            (vec![commit(1), append], false),
        ] {
            let mut traffic = Traffic::default();
            assert!(tasks.into_iter().all(|task| traffic.add(task).is_none()));
            assert_eq!(traffic.is_one_commit(), is_alone, "{traffic:?}");
        }
    }

    #[test]
    fn other_tasks_are_not_collected() {
        let mut traffic = Traffic::default();
        for output in [send(1, Packet::Sync), Output::Truncate { to: Zxid(1) }] {
            assert_eq!(traffic.add(output.clone()), Some(output));
        }
        assert!(traffic.is_empty());
    }
}
