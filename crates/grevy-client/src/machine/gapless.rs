//! Persistent watches without gaps: after a reconnect, the server is asked what they have missed.
//!
//! Events carry their transactions since ZooKeeper 3.9. A connection may end between two events of one
//! transaction, so those of the newest one are remembered, and dropped when they come again.

use super::action::{Action, NodeEvent};
use super::request::{Effect, Request};
use super::session::Session;
use super::time::Time;
use super::watches::WatcherId;
use grevy_proto::event::EventType;
use grevy_proto::missed::{FROM_NOW, Missed, QUESTION};
use grevy_proto::request::{SetWatches, SetWatches2};
use grevy_proto::watch::WatchKind;
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, Zxid};
use std::collections::BTreeMap;

/// Most bytes of paths in one question. Servers take requests of up to 1 MiB by default.
const MOST_PATHS: usize = 512 << 10;

/// How far the session's events have come.
#[derive(Debug, Default)]
pub(super) struct Heard {
    /// All events up to this transaction have come.
    until: Zxid,
    /// The newest transaction, and how often each of its events has come so far.
    newest: Zxid,
    events: BTreeMap<(i32, String), usize>,
    /// Number of questions about missing events that the server has not answered.
    unanswered: usize,
    /// The state in the answer to the last ping.
    pinged: Zxid,
    /// Whether an event without its transaction has come since the last reply. Such an event would come again.
    is_vague: bool,
}

/// A watcher without gaps that has all events up to a transaction.
#[derive(Debug)]
pub(super) struct Reached {
    /// Number of actions that the driver takes before.
    after: usize,
    watcher: WatcherId,
    zxid: Zxid,
}

impl Heard {
    /// Notes an event of a transaction.
    pub(super) fn event(&mut self, zxid: Zxid, kind: EventType, path: &str) {
        if self.is_behind() || zxid <= self.until {
            return;
        }
        if zxid > self.newest {
            self.until = self.until.max(Zxid(zxid.0 - 1));
            self.newest = zxid;
            self.events.clear();
        }
        *self
            .events
            .entry((kind as i32, path.to_owned()))
            .or_default() += 1;
    }

    /// Notes a reply: all events up to its state came before.
    pub(super) fn reply(&mut self, zxid: Zxid) {
        self.is_vague &= self.is_behind();
        self.advance(zxid);
    }

    /// Notes the answer to a ping, so that a quiet session does not ask for hours of the log. The state counts
    /// only from the next ping on, because the next server may be slightly behind.
    pub(super) fn ping(&mut self, zxid: Zxid) {
        if !self.is_behind() {
            let earlier = std::mem::replace(&mut self.pinged, zxid);
            self.advance(earlier);
        }
    }

    /// Notes an event from a server before ZooKeeper 3.9.
    pub(super) fn event_without_zxid(&mut self) {
        self.is_vague = true;
    }

    fn advance(&mut self, zxid: Zxid) {
        if !self.is_behind() && zxid >= self.newest && zxid > self.until {
            self.until = zxid;
            self.events.clear();
        }
    }

    /// Whether watches without gaps wait for what they have missed.
    pub(super) fn is_behind(&self) -> bool {
        self.unanswered > 0
    }

    /// Whether the event came on the last connection already. Forgets it then.
    fn take(&mut self, zxid: Zxid, kind: EventType, path: &str) -> bool {
        if zxid != self.newest {
            return false;
        }
        let count = self.events.get_mut(&(kind as i32, path.to_owned()));
        count
            .filter(|count| **count > 0)
            .map(|count| *count -= 1)
            .is_some()
    }
}

/// Encodes the request that sets persistent watches, and asks what they have missed `since`.
pub(crate) fn question<'a>(
    watches: impl IntoIterator<Item = (WatchKind, &'a str)>,
    since: Zxid,
) -> Vec<u8> {
    let mut request = SetWatches2 {
        standard: SetWatches {
            relative_zxid: since,
            data: Vec::new(),
            exist: Vec::new(),
            child: Vec::new(),
        },
        persistent: Vec::new(),
        persistent_recursive: Vec::new(),
    };
    for (kind, path) in watches {
        match kind {
            WatchKind::PersistentRecursive => request.persistent_recursive.push(path.into()),
            _ => request.persistent.push(path.into()),
        }
    }
    let mut body = request.to_bytes();
    body.extend_from_slice(&QUESTION);
    body
}

/// Divides watches into parts, each short enough for one question.
fn parts<'w, 'a>(mut watches: &'w [(WatchKind, &'a str)]) -> Vec<&'w [(WatchKind, &'a str)]> {
    let mut parts = Vec::new();
    while !watches.is_empty() {
        let mut len = 0;
        let fits = watches.iter().take_while(|(_, path)| {
            len += path.len() + 4;
            len <= MOST_PATHS
        });
        let (part, rest) = watches.split_at(fits.count().max(1));
        parts.push(part);
        watches = rest;
    }
    parts
}

impl<T> Session<T> {
    /// Returns a watcher without gaps, and the transaction up to which it has all events now. The
    /// driver asks before each action, and after the last one.
    pub(crate) fn poll_reached(&mut self) -> Option<(WatcherId, Zxid)> {
        if self.reached.front()?.after != self.taken {
            return None;
        }
        let reached = self.reached.pop_front()?;
        Some((reached.watcher, reached.zxid))
    }

    /// Sets the watches without gaps again on a new connection.
    pub(super) fn ask_for_missed(&mut self, now: Time) {
        // Answers to earlier questions were lost with their connection.
        self.heard.unanswered = 0;
        let watches: Vec<_> = self.watches.gapless().collect();
        if watches.is_empty() {
            return;
        }
        let parts = parts(&watches);
        // The answers to several questions would not be in order. A server that is asked about the
        // future sets the watches, and knows nothing.
        let since = match parts.len() {
            1 if !self.heard.is_vague => self.heard.until,
            _ => FROM_NOW,
        };
        let questions: Vec<_> = parts
            .into_iter()
            .map(|part| question(part.iter().copied(), since))
            .collect();
        self.heard.unanswered = questions.len();
        for body in questions {
            let request = Request {
                op: OpCode::SetWatches2,
                body,
                effect: Effect::None,
            };
            self.send_own(request, now);
        }
    }

    /// Handles the answer to a question. `record`: empty from a server that does not know questions.
    pub(super) fn told_missed(&mut self, request: &Request, code: i32, zxid: Zxid, record: &[u8]) {
        let new = match &request.effect {
            Effect::Watch { watcher, .. } => Some(*watcher),
            _ => None,
        };
        if code != ErrorCode::Ok.wire() && new.is_some() {
            // There is no watch.
            return;
        }
        if new.is_none() {
            self.heard.unanswered = self.heard.unanswered.saturating_sub(1);
            if self.heard.is_behind() {
                return;
            }
        }
        let missed = Missed::decode(&mut Reader::new(record)).ok();
        let missed = missed.filter(|missed| missed.is_known);
        let since = Reader::new(&request.body).long().map(Zxid);
        let is_unknown = missed.is_none() && (new.is_none() || since != Ok(FROM_NOW));
        for event in missed.into_iter().flat_map(|missed| missed.events) {
            let Some(kind) = EventType::from_wire(event.kind) else {
                continue;
            };
            let watchers = match new {
                Some(watcher) => vec![watcher],
                None if self.heard.take(event.zxid, kind, &event.path) => continue,
                None => self.watches.gapless_at(kind, &event.path),
            };
            for watcher in watchers {
                let event = NodeEvent {
                    kind,
                    path: event.path.clone().into_owned(),
                    zxid: Some(event.zxid),
                };
                self.actions.push_back(Action::Event(watcher, event));
            }
        }
        let watchers = match new {
            Some(watcher) => vec![watcher],
            None => {
                self.heard = Heard {
                    until: zxid,
                    newest: zxid,
                    ..Heard::default()
                };
                self.watches.all_gapless()
            }
        };
        for watcher in watchers {
            if is_unknown {
                self.actions.push_back(Action::Resumed(watcher));
            }
            self.reached.push_back(Reached {
                after: self.taken.wrapping_add(self.actions.len()),
                watcher,
                zxid,
            });
        }
    }
}
