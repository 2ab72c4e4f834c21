//! Observes a member of an ensemble, for the log and the metrics: its roles, its learners, and the
//! latency of proposals. It has no influence on the node.
//!
//! It sees the node's outputs, and runs under the node's lock. A server that runs alone does not
//! use it.

mod flow;
mod learners;
mod outlook;
mod roles;
#[cfg(test)]
mod tests;

pub use flow::ProposalSizes;
pub use outlook::{names, outlook};

use crate::metrics::ServerMetrics;
use crate::pulse::Pulse;
use flow::Flow;
use grevy_node::{Node, Now, PeerOutput as Output, Time};
use grevy_proto::quorum::Packet;
use grevy_proto::txn::TxnHeader;
use grevy_proto::{Decode, Reader, Zxid};
use parking_lot::Mutex;
use roles::{Line, OwnPauses, Roles};
use std::time::Duration;
use tracing::{info, warn};

/// The observer of a member; see the module.
#[derive(Debug)]
pub struct EnsembleWatch(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    roles: Roles,
    flow: Flow,
}

/// The present state, with its duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Durations {
    /// Time for which the server has had its present part.
    pub in_part: Duration,
    /// Time for which it has led; `None` if it does not lead.
    pub leading: Option<Duration>,
    /// The reason why it last looked for a leader.
    pub why: String,
    /// Sizes of this leader's proposals.
    pub proposals: ProposalSizes,
}

impl EnsembleWatch {
    /// Starts with a server that begins to look for a leader.
    pub fn new(now: Time) -> Self {
        Self(Mutex::new(Inner {
            roles: Roles::new(now),
            flow: Flow::default(),
        }))
    }

    /// Lets the lines about lost servers name pauses of this one.
    pub(crate) fn with_pulse(mut self, pulse: Pulse, tick: Duration) -> Self {
        self.0.get_mut().roles.pauses = OwnPauses { pulse, tick };
        self
    }

    /// Lets the lines about missing servers say that these may refuse this server's certificate or password.
    pub(crate) fn expect_refusals(&self) {
        self.0.lock().roles.may_be_refused = true;
    }

    /// Notes an output of the node before it is carried out. Returns whether the log has a line
    /// about it already. The driver notes entries and ACKs in bulk instead, with
    /// [`EnsembleWatch::appended`] and [`EnsembleWatch::acknowledged`].
    pub fn output(&self, node: &Node, output: &Output, now: Now, metrics: &ServerMetrics) -> bool {
        let peer = node.peer();
        if !peer.is_member() || !is_of_interest(output) {
            return false;
        }
        match output {
            Output::Append { zxid, entry } => {
                self.appended(node, [(*zxid, &**entry)], now, metrics)
            }
            Output::Send {
                packet: Packet::Ack(zxid),
                ..
            } => self.acknowledged(*zxid, now, metrics),
            _ => {
                let mut inner = self.0.lock();
                if let Output::Became(_) = output {
                    inner.flow.end();
                }
                let line = inner.roles.output(peer, output, now.time, metrics);
                let is_told = line.is_some();
                line.into_iter().for_each(tell);
                return is_told;
            }
        }
        false
    }

    /// Notes the entries that the node gives to its log.
    pub fn appended<'a>(
        &self,
        node: &Node,
        entries: impl IntoIterator<Item = (Zxid, &'a [u8])>,
        now: Now,
        metrics: &ServerMetrics,
    ) {
        let peer = node.peer();
        if !peer.is_member() {
            return;
        }
        let flow = &mut self.0.lock().flow;
        if peer.leads() {
            for (zxid, entry) in entries {
                flow.proposed(zxid, entry.len(), now.time);
            }
        } else if peer.leader_link().is_some() {
            let made = entries.into_iter().filter_map(|(zxid, entry)| {
                let header = TxnHeader::decode(&mut Reader::new(entry)).ok()?;
                Some((zxid, header.time))
            });
            flow.received(made, now.wall_ms, metrics);
        }
    }

    /// Notes that this learner acknowledges everything up to `zxid`.
    pub fn acknowledged(&self, zxid: Zxid, now: Now, metrics: &ServerMetrics) {
        self.0.lock().flow.acknowledged(zxid, now.wall_ms, metrics);
    }

    /// Notes that the node was called and that its outputs are carried out.
    pub fn settled(&self, node: &Node, now: Time, metrics: &ServerMetrics) {
        let peer = node.peer();
        if !peer.is_member() {
            return;
        }
        let mut inner = self.0.lock();
        let Inner { roles, flow } = &mut *inner;
        if peer.serves_observers()
            && let Some(mut line) = roles.learners.gone(peer)
        {
            roles.pauses.admit(&mut line.text, now);
            tell(line);
        }
        if !peer.leads() {
            if roles.unavailable_since.is_some() {
                roles.remind(node, now).into_iter().for_each(tell);
            }
            return;
        }
        if flow.is_under_way() {
            flow.advance(peer, now, metrics);
        }
    }

    /// The present state, with its duration.
    pub fn since(&self, now: Time) -> Durations {
        let inner = self.0.lock();
        let roles = &inner.roles;
        Durations {
            in_part: now - roles.since,
            leading: roles.leading_since.map(|since| now - since),
            why: roles.why.clone(),
            proposals: inner.flow.sizes,
        }
    }
}

/// Whether the output is worth noting. Most packets that a leader sends are not worth a lock.
fn is_of_interest(output: &Output) -> bool {
    match output {
        Output::Send { packet, .. } => matches!(
            packet,
            Packet::Ack(_)
                | Packet::AckEpoch { .. }
                | Packet::Diff(_)
                | Packet::Trunc(_)
                | Packet::Snap(_)
                | Packet::UpToDate
        ),
        Output::Append { .. }
        | Output::Became(_)
        | Output::Hangup { .. }
        | Output::Configured { .. } => true,
        _ => false,
    }
}

fn tell(line: Line) {
    match line.is_warning {
        true => warn!("{}", line.text),
        false => info!("{}", line.text),
    }
}
