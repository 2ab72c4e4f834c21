//! Requests that the last leader left unanswered.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason};
use crate::forwarding::{Kind, Waiting};
use crate::node::{Node, Queued};
use crate::outcome;
use crate::request::Asker;
use crate::time::Now;
use grevy_proto::txn::TxnEntry;
use grevy_proto::{Decode, SessionId};
use grevy_tree::Tree;

impl Node {
    /// Submits a request again that the last leader may have received, but that is not in the
    /// history taken over from the next one: it has had no effect.
    ///
    /// If it is among the proposed transactions, it is under way already.
    pub(crate) fn submit_again(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        mut waiting: Waiting,
    ) {
        if self.is_under_way(&waiting) {
            return self.forwarding.push(waiting);
        }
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
        if !self.peer.leads() {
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
        let heard = clients.with(client, |c| {
            c.close(CloseReason::RequestLost);
            c.heard()
        });
        if let Some(heard) = heard {
            // Ignores what the client has sent behind the lost request, too.
            self.client_closed(client, Some(session), heard);
        }
    }

    fn is_under_way(&self, waiting: &Waiting) -> bool {
        let request = &waiting.request;
        if !waiting.is_sent_as(request.xid) {
            return false;
        }
        self.queue.iter().any(|queued| match queued {
            Queued::Txn { header, entry, .. } => {
                header.session == request.session
                    && header.cxid == request.xid
                    && TxnEntry::from_bytes(entry)
                        .is_ok_and(|entry| outcome::is_possible(&entry.txn, request))
            }
            _ => false,
        })
    }
}
