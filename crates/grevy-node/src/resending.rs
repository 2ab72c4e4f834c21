//! Requests that the last leader left unanswered.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason};
use crate::forwarding::{Kind, Waiting};
use crate::node::{Node, Queued};
use crate::outcome;
use crate::request::Asker;
use crate::time::Now;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::txn::{TxnEntry, TxnHeader};
use grevy_proto::{Decode, OpCode, SessionId};
use grevy_tree::Tree;

impl Node {
    /// Submits the requests again that have waited for this leader, as far as their connections go on.
    pub(crate) fn submit_all_again(&mut self, now: Now, tree: &Tree, clients: &impl Clients) {
        let mut proposed = Proposed::of(&self.queue);
        let all = self.forwarding.take_all();
        self.announce_route();
        for mut waiting in all {
            if clients.with(waiting.client, |c| c.closing().is_some()) != Some(false) {
                let (session, client) = (waiting.request.session, waiting.client);
                if self.serving(session) == Some(client) {
                    self.ignore_later_requests(clients, session, client);
                }
                continue;
            }
            match proposed.take_outcome_of(&waiting) {
                true => {
                    waiting.was_kept = true;
                    self.forwarding.push(waiting);
                }
                false => self.submit_again(now, tree, clients, waiting),
            }
        }
    }

    /// Submits a request again that the last leader may have received, but that is not in the
    /// history taken over from the next one: it has had no effect.
    fn submit_again(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        mut waiting: Waiting,
    ) {
        let client = waiting.client;
        if self.lacks_dialect(waiting.request.op) {
            return self.lose_request(clients, waiting.request.session, client);
        }
        if matches!(waiting.kind, Kind::Write) {
            // With the same leader, the first copy may still be on its way.
            if waiting.sent == Some(self.peer.reached()) {
                return self.lose_request(clients, waiting.request.session, client);
            }
            if let Err(code) = self.admit(now, tree, client, &waiting.request) {
                return self.refuse(client, waiting.request, code);
            }
        }
        if !self.decides_writes() {
            return self.send_or_hold(tree, waiting);
        }
        waiting.suit_leader(self.peer.confirms_syncs());
        match waiting.kind {
            Kind::Write => self.decide(now, tree, Asker::Client(client), &waiting.request),
            Kind::Sync { path } => self.sync(client, path),
            Kind::Refusal(code) => self.queue.push_back(Queued::Refused { client, code }),
            Kind::LocalClose => {
                let session = waiting.request.session;
                self.queue.push_back(Queued::LocalClose { client, session });
            }
        }
    }

    /// Ends a connection that has lost a request. Answering that and going on would break promises:
    /// requests take effect in order, and a lost one is the last of its connection (P1).
    pub(crate) fn lose_request(
        &mut self,
        clients: &impl Clients,
        session: SessionId,
        client: ClientId,
    ) {
        clients.with(client, |c| c.close(CloseReason::RequestLost));
        self.ignore_later_requests(clients, session, client);
    }

    /// Takes nothing more from a connection whose request was dropped. Another thread may still hold later ones (P1).
    fn ignore_later_requests(
        &mut self,
        clients: &impl Clients,
        session: SessionId,
        client: ClientId,
    ) {
        let heard = clients.heard(client).unwrap_or_default();
        self.client_closed(client, Some(session), heard);
    }
}

/// The transactions that are proposed and not applied, in the order of their sessions and request numbers. Searching
/// the node's queue for each of many requests would take seconds.
pub(crate) struct Proposed {
    txns: Vec<(TxnHeader, Arc<[u8]>)>,
    /// For the first place of a session and request number, the place behind the last outcome that was taken.
    taken: BTreeMap<usize, usize>,
}

impl Proposed {
    pub(crate) fn of(queue: &VecDeque<Queued>) -> Self {
        let txns = queue.iter().filter_map(|queued| match queued {
            Queued::Txn { header, entry, .. } => Some((*header, entry.clone())),
            _ => None,
        });
        let mut txns: Vec<_> = txns.collect();
        txns.sort_by_key(|(header, _)| (header.session, header.cxid.0));
        let taken = BTreeMap::new();
        Self { txns, taken }
    }

    /// Whether one of the transactions opens the session.
    pub(crate) fn opens(&self, session: SessionId) -> bool {
        let from = self
            .txns
            .partition_point(|(header, _)| header.session < session);
        let headers = self.txns[from..].iter().map(|(header, _)| header);
        let mut own = headers.take_while(|header| header.session == session);
        own.any(|header| header.op == OpCode::CreateSession.wire())
    }

    /// Takes the next transaction that may be the outcome of a request that was sent. Returns whether there is one.
    /// A client may give many requests the same number. Their outcomes are in the same order.
    fn take_outcome_of(&mut self, waiting: &Waiting) -> bool {
        let request = &waiting.request;
        if !waiting.is_sent_as(request.xid) {
            return false;
        }
        let key = |header: &TxnHeader| (header.session, header.cxid.0);
        let wanted = (request.session, request.xid.0);
        let first = self
            .txns
            .partition_point(|(header, _)| key(header) < wanted);
        let from = self.taken.get(&first).copied().unwrap_or(first);
        let mut alike = self.txns[from..]
            .iter()
            .take_while(|(header, _)| key(header) == wanted);
        let found = alike.position(|(_, entry)| {
            TxnEntry::from_bytes(entry).is_ok_and(|it| outcome::is_possible(&it.txn, request))
        });
        if let Some(at) = found {
            self.taken.insert(first, from + at + 1);
        }
        found.is_some()
    }
}
