//! A client that came back, and asks what its persistent watches have missed.
//!
//! Until the log has told that, the connection accepts no frame, and keeps new events back: the client
//! gets everything in the order in which it happened.

use super::notebook::Answered;
use super::{Action, Connection, OutputBuffer, View};
use crate::config::NodeConfig;
use crate::missed::{Ask, Found, PastEvent};
use crate::reads::set_watches;
use crate::time::Time;
use crate::watches::Watches;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::event::EventType;
use grevy_proto::missed::{Missed, MissedEvent, QUESTION};
use grevy_proto::reply::{ReplyHeader, encode_reply};
use grevy_proto::request::SetWatches2;
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, Xid, Zxid};
use grevy_tree::permission::Checker;
use grevy_tree::watch::WatchMode;

/// Bytes of memory for each byte of a request while it waits, if its paths are short.
const DECODED: usize = 4;

/// The request that waits for the log.
#[derive(Debug)]
pub(super) struct LookingBack {
    xid: Xid,
    /// The last transaction before the watches were set again.
    zxid: Zxid,
    since: Zxid,
    received: Time,
    len: usize,
    /// Whether the client understands the answer. Others get events only.
    is_asked: bool,
    /// Events of watches that fire once, and would have fired meanwhile.
    fired: Vec<(EventType, Box<str>)>,
    /// Frames of events that have come since.
    pub held: OutputBuffer,
}

impl LookingBack {
    /// Bytes of memory that the connection alone takes up for its question, and for the events that it keeps back.
    pub(super) fn memory(&self) -> usize {
        self.len * DECODED + self.held.memory()
    }
}

/// Decodes a setWatches2 that asks what its persistent watches have missed. Also returns whether the
/// client itself asks for that. `None`: the request is an ordinary one.
pub(super) fn parse<'f>(record: &'f [u8], config: &NodeConfig) -> Option<(SetWatches2<'f>, bool)> {
    let may_ask = record.ends_with(&QUESTION);
    if !may_ask && !config.tells_missed_events {
        return None;
    }
    let mut reader = Reader::new(record);
    let request = SetWatches2::decode(&mut reader).ok()?;
    let is_asked = reader.rest() == QUESTION;
    let is_persistent = !request.persistent.is_empty() || !request.persistent_recursive.is_empty();
    (is_asked || config.tells_missed_events && is_persistent).then_some((request, is_asked))
}

impl Connection {
    /// Sets the watches, and asks the log if anything has happened since.
    pub(super) fn look_back<W: Watches>(
        &mut self,
        xid: Xid,
        (request, is_asked): (SetWatches2<'_>, bool),
        len: usize,
        view: View<'_, W>,
    ) -> Action<'static> {
        let since = request.standard.relative_zxid;
        let until = view.tree.last_zxid();
        let mut fired = Vec::new();
        set_watches::restore(self.id, &self.ids, &request, view, &mut |kind, path| {
            fired.push((kind, path.into()));
        });
        if self.limit_long_paths(len, view) {
            return Action::None;
        }
        self.looking_back = Some(Box::new(LookingBack {
            xid,
            zxid: until,
            since,
            received: view.now,
            len,
            is_asked,
            fired,
            held: OutputBuffer::default(),
        }));
        // A search for such a client would only take the time of others.
        if since >= until || !view.tree.hindsight().reaches(since) {
            let nothing = (since == until).then(Vec::new);
            self.tell_missed(nothing, view);
            return Action::None;
        }
        let of = |paths: Vec<Cow<'_, str>>, mode| {
            let each = paths.into_iter().map(move |path| (path.into(), mode));
            each.collect::<Vec<(Box<str>, WatchMode)>>()
        };
        let mut watches = of(request.persistent, WatchMode::Persistent);
        let recursive = WatchMode::PersistentRecursive;
        watches.extend(of(request.persistent_recursive, recursive));
        Action::LookBack(Ask {
            client: self.id,
            since,
            until,
            watches,
            room: view.config.output_high_water,
        })
    }

    /// Takes the answer to [`Action::LookBack`]. Tells the client what it has missed, and answers the
    /// request.
    pub fn looked_back<W: Watches>(&mut self, found: Found, view: View<'_, W>) {
        self.tell_missed(found.events, view);
    }

    fn tell_missed<W: Watches>(&mut self, events: Option<Vec<Arc<PastEvent>>>, view: View<'_, W>) {
        let Some(back) = self.looking_back.take() else {
            // The connection is closing.
            return;
        };
        let hindsight = view.tree.hindsight();
        let events = events.filter(|_| hindsight.reaches(back.since));
        let is_known = events.is_some();
        let mut events = events.unwrap_or_default();
        let checker = Checker::for_one_client();
        events.retain(|event| {
            let (list, parent_list) = hindsight.lists(event.zxid, event.number);
            let list = match event.kind {
                EventType::NodeChildrenChanged => parent_list,
                _ => list,
            };
            view.config.may_read(&checker, list, &self.ids)
        });
        let before = self.output.len();
        // A client also counts an event of a persistent watch for its other watches.
        let sent = events
            .iter()
            .filter(|_| !back.is_asked && !back.fired.is_empty());
        let sent: BTreeSet<_> = sent.map(|it| (it.kind as i32, &*it.path)).collect();
        for (kind, path) in &back.fired {
            if !sent.contains(&(*kind as i32, &**path)) {
                self.append_event(Zxid(-1), *kind, path);
            }
        }
        if !back.is_asked {
            for event in &events {
                self.append_event(event.zxid, event.kind, &event.path);
            }
        }
        let events_len = self.output.len() - before + back.held.len();
        let header = ReplyHeader::ok(back.xid, back.zxid);
        encode_reply(header, self.output.tail(), |out| {
            if back.is_asked {
                let event = |event: &'_ Arc<PastEvent>| MissedEvent {
                    zxid: event.zxid,
                    kind: event.kind as i32,
                    path: Cow::Owned(event.path.as_ref().into()),
                };
                let events = events.iter().map(event).collect();
                Missed { is_known, events }.encode(out);
            }
        });
        let op = OpCode::SetWatches2;
        self.stats
            .count_reply(op, back.xid, back.zxid, back.received, view.now);
        let answered = Answered {
            op,
            xid: back.xid,
            code: ErrorCode::Ok,
            zxid: back.zxid,
            received: back.received,
            answered: view.now,
            request: back.len,
            answer: self.output.len() - before,
        };
        self.note(answered, 0);
        self.answers.add(before, self.output.len());
        self.answers.add_events(back.held.len());
        self.output.append(back.held);
        self.events = self.events.min(before) + events_len;
    }

    fn append_event(&mut self, zxid: Zxid, kind: EventType, path: &str) {
        set_watches::append_missed(zxid, kind, path, self.output.tail(), &mut self.stats);
    }
}
