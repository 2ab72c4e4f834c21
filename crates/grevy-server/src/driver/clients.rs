//! Passes the requests of clients on to the node.

use super::Driver;
use super::long_requests::Work;
use super::patience::{self, PATIENCE};
use super::waiting::Message;
use crate::clients::Requests;
use grevy_node::connection::Connect;
use grevy_node::missed::Ask;
use grevy_node::{ClientId, Now, Request, Time};
use grevy_proto::SessionId;

impl Requests for Driver {
    fn open_session(&self, now: Now, ask: Connect) {
        self.pass_on(Message::Open(now, ask));
    }

    fn submit(&self, now: Now, client: ClientId, requests: Vec<Request<'_>>) -> bool {
        self.pass_on(Message::Submit(now, client, requests))
    }

    fn submit_patiently(&self, now: Now, client: ClientId, mut requests: Vec<Request<'_>>) {
        self.long_requests.note_submission();
        if let [request] = &requests[..]
            && let Some(draft) = self.draft(client, request)
        {
            return self.submit_drafted(client, requests.remove(0), draft);
        }
        let message = Message::Submit(now, client, requests);
        self.with_node(|node, clients| message.pass_on(self, node, clients));
    }

    fn look_back(&self, ask: Ask) {
        self.pass_on(Message::LookBack(ask));
    }

    fn client_closed(&self, client: ClientId, session: Option<SessionId>, heard: Time) {
        self.pass_on(Message::Closed(client, session, heard));
    }

    fn do_apart(&self, work: Work, is_write: bool, size: usize) {
        if is_write {
            self.clients.intake.long_write(self.clock.time());
        }
        self.long_requests.push(work, is_write, size);
    }
}

impl Driver {
    /// Passes a message on now, or later if the node is busy. Returns whether the node has the message.
    fn pass_on(&self, message: Message<'_>) -> bool {
        let free = match (&message, self.waiting.is_empty()) {
            // A sync or a refusal may be applied at once, and the worker would then wait for the long read.
            _ if self.long_requests.is_reading() => None,
            (_, true) => patience::lock(&self.node, PATIENCE),
            // Requests of the same client may wait before it.
            (Message::Closed(..), false) => None,
            // A client whose message waits sends no other, so this message overtakes none of its own.
            (_, false) => patience::lock(&self.node, PATIENCE / 4),
        };
        // A long read may have begun meanwhile.
        match free.filter(|_| !self.long_requests.is_reading()) {
            Some(node) => {
                self.with_locked(node, |node, clients| message.pass_on(self, node, clients));
                true
            }
            None => {
                self.waiting.push(message);
                false
            }
        }
    }
}
