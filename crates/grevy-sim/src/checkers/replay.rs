//! One pass over the committed history. At every zxid, the replies and events that clients got with
//! that zxid are compared with the model's state.

use super::{Case, identities, local, p04, p09, p16, p29, read_only, restored, screened};
use crate::answer::Answer;
use crate::history::{Conversation, Frame};
use crate::model::acl::Identity;
use crate::model::decide::Caller;
use crate::model::watch::{Event, Watches};
use crate::operation::Operation;
use grevy_proto::Xid;
use std::collections::{BTreeMap, VecDeque};

/// A connection during the replay.
pub struct Reader<'a> {
    /// Number of the link.
    pub link: usize,
    /// The connection's session.
    pub session: i64,
    /// Identities that are confirmed by auth replies so far.
    pub ids: Vec<Identity>,
    /// Watches that are set on this connection.
    pub watches: Watches,
    /// Events that the connection must still get for the changes so far.
    pub owed: VecDeque<p16::OwedEvent>,
    /// Whether the server had no leader.
    is_read_only: bool,
    /// Events with zxid -1 since the last reply.
    pub missed: Vec<Event>,
    /// Earlier events that the server sends because the client has missed them.
    pub told: Vec<(i64, Event)>,
    conversation: &'a Conversation,
    /// Frames, each with the zxid at which to check it.
    frames: VecDeque<(i64, &'a Frame)>,
    /// Requests by number. Special numbers have several, in order; those with a reply are removed.
    requests: BTreeMap<i32, VecDeque<usize>>,
}

/// A reply with its request.
pub struct Reply<'a> {
    /// Number of the request.
    pub xid: i32,
    /// The zxid in the header.
    pub zxid: i64,
    /// The error code in the header.
    pub err: i32,
    /// The record behind the header.
    pub body: &'a [u8],
    /// The operation that was requested.
    pub operation: &'a Operation,
}

/// Replays the committed history, and runs the checkers that need the state at each zxid.
pub fn check(case: &mut Case<'_>) {
    let history = case.history;
    let mut state = history.state.clone();
    state.local = history.homes.keys().copied().collect();
    let mut readers: Vec<Reader<'_>> = history.connections.iter().filter_map(Reader::new).collect();
    readers.retain(|reader| !reader.is_read_only);
    let spells = read_only::by_fork(history);
    let mut dumps: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    for (at, dump) in history.dumps.iter().enumerate() {
        dumps.entry(dump.zxid).or_default().push(at);
    }
    let mut answers = BTreeMap::new();
    // The states at the zxids of backups that were restored.
    let mut backups = BTreeMap::new();
    let entries = std::mem::take(&mut case.entries);
    let mut steps = vec![None];
    steps.extend(entries.iter().map(Some));
    for entry in steps {
        if let Some(entry) = entry {
            p09::check(case, entry, &state);
            let before = restored::is_restore(entry).then(|| state.clone());
            let (answer, triggers) = match state.apply(entry) {
                Ok(applied) => applied,
                Err(what) => {
                    let what = format!("{}: {what}", super::describe(entry));
                    case.violate("P9", what);
                    break;
                }
            };
            p29::check_digest(case, entry, &state);
            if let Some(before) = before
                && let Some(restore) = history.restores.get(&entry.zxid)
                && let Some(backup) = backups.get(&restore.of)
            {
                restored::check(case, entry, backup, &before, &state);
            }
            let key = (entry.session, entry.cxid);
            let asked = case.requests.get(&key);
            let asked = asked.map(|&(at, place)| &history.connections[at].sent[place].operation);
            let answer = match asked {
                // The change does not tell what the client has asked for.
                Some(Operation::Keeper(request)) => request.answer(&entry.change, answer),
                _ => answer,
            };
            answers.insert(key, (entry.zxid, answer));
            for reader in readers.iter_mut().filter(|r| !r.frames.is_empty()) {
                for trigger in &triggers {
                    p16::trigger(reader, entry.zxid, trigger);
                }
            }
            let triggers = triggers.into_iter();
            case.triggers
                .extend(triggers.map(|trigger| (entry.zxid, trigger)));
        }
        if history.restores.values().any(|r| r.of == state.zxid) {
            backups.insert(state.zxid, state.clone());
        }
        screened::settle(case, &state);
        for &at in spells.get(&state.zxid).into_iter().flatten() {
            read_only::check_spell(case, &history.read_only[at], &state);
        }
        for &at in dumps.get(&state.zxid).into_iter().flatten() {
            p29::check_dump(case, &history.dumps[at], &state);
        }
        for reader in &mut readers {
            while reader.frames.front().is_some_and(|(z, _)| *z <= state.zxid)
                && let Some((_, frame)) = reader.frames.pop_front()
            {
                judge(case, reader, frame, &state, &answers);
                if !case.violations.is_empty() {
                    case.entries = entries;
                    return;
                }
            }
        }
        readers.retain(|reader| !reader.frames.is_empty());
    }
    case.entries = entries;
    screened::end(case);
}

/// Checks the frames of a connection whose server's state did not change.
pub fn check_still(case: &mut Case<'_>, conversation: &Conversation, state: &crate::model::Model) {
    let Some(mut reader) = Reader::new(conversation) else {
        return;
    };
    while let Some((zxid, frame)) = reader.frames.pop_front() {
        // Events that the client has missed have earlier zxids, and so have the frames before them.
        let is_reply = matches!(frame, Frame::Reply { xid, .. } if *xid != Xid::AUTH.0);
        if zxid > state.zxid || (is_reply && zxid < state.zxid) {
            let (link, end) = (reader.link, state.zxid);
            let what = format!("link {link}: {frame:?}, but the server's history ends at {end:x}");
            return case.violate("P11", what);
        }
        judge(case, &mut reader, frame, state, &Answers::new());
    }
}

type Answers = BTreeMap<(i64, i32), (i64, Answer)>;

fn judge(
    case: &mut Case<'_>,
    reader: &mut Reader<'_>,
    frame: &Frame,
    state: &crate::model::Model,
    answers: &Answers,
) {
    match frame {
        Frame::Event { zxid, kind, path } => {
            let (kind, path) = (*kind, path.clone());
            p16::event(case, reader, *zxid, Event { kind, path });
        }
        Frame::Reply {
            xid,
            zxid,
            err,
            body,
        } => {
            let Some(place) = reader.requests.get_mut(xid).and_then(VecDeque::pop_front) else {
                return;
            };
            let conversation = reader.conversation;
            let reply = Reply {
                xid: *xid,
                zxid: *zxid,
                err: *err,
                body,
                operation: &conversation.sent[place].operation,
            };
            if let Operation::Auth(user) = reply.operation {
                super::add_user(&mut reader.ids, user);
                return;
            }
            p16::reply(case, reader, &reply, state);
            if reader.is_read_only
                && let Some(expected) = read_only::expected(reply.operation)
            {
                return read_only::check_refusal(case, reader.link, &reply, expected);
            }
            match reply.operation.is_write() {
                true => check_write(case, reader, &reply, place, state, answers),
                false => p04::check(case, reader, &reply, state),
            }
        }
        Frame::Connected { .. } | Frame::Unreadable(_) => {}
    }
}

/// P10: the history has each acknowledged write, with the effect that the reply says. P3: the
/// reply's zxid covers the write.
fn check_write(
    case: &mut Case<'_>,
    reader: &Reader<'_>,
    reply: &Reply<'_>,
    place: usize,
    state: &crate::model::Model,
    answers: &Answers,
) {
    case.counts.check("P10");
    let answer = Answer::decode(reply.operation, reply.err, reply.body);
    let at = format!(
        "link {}, request {} {:?} at {:x}",
        reader.link, reply.xid, reply.operation, reply.zxid
    );
    match answers.get(&(reader.session, reply.xid)) {
        Some((_, expected)) if answer.as_ref() == Ok(expected) => {}
        Some((zxid, expected)) => {
            let what = format!("{at}: the answer is {answer:?}, but {zxid:x} did {expected:?}");
            case.violate("P10", what);
        }
        None if local::is_answered(reply.operation, reader.session, state, reply.err) => {
            case.counts.check("P10 local");
        }
        // Some refusals have no transaction. Check that the refusal was right.
        None => {
            let ids = identities(reader.conversation, place);
            let caller = Caller {
                session: reader.session,
                ids: &ids,
                zxid: reply.zxid,
                time: 0,
                applied: reply.zxid,
            };
            if screened::is_refused(case, reply.err)
                && state
                    .screen(reply.operation, &ids)
                    .is_some_and(|code| code.wire() == reply.err)
            {
                case.counts.check("P10 screened");
            } else if reply.err == 0 || !p09::is_refused(reply.operation, caller, state, reply.err)
            {
                case.violate(
                    "P10",
                    format!("{at}: answered {answer:?}, but there is no such transaction"),
                );
            }
        }
    }
}

impl<'a> Reader<'a> {
    /// Returns `None` if the connection got no session.
    fn new(conversation: &'a Conversation) -> Option<Self> {
        let session = conversation.session()?;
        let mut requests: BTreeMap<i32, VecDeque<usize>> = BTreeMap::new();
        for (place, sent) in conversation.sent.iter().enumerate() {
            requests.entry(sent.xid).or_default().push_back(place);
        }
        Some(Self {
            link: conversation.link.0,
            session,
            ids: identities(conversation, 0),
            watches: Watches::default(),
            owed: VecDeque::new(),
            missed: Vec::new(),
            told: Vec::new(),
            is_read_only: conversation.is_read_only(),
            frames: frames(conversation),
            conversation,
            requests,
        })
    }

    /// Whether it leads to the port where all reads are linearizable.
    pub fn is_linearizable(&self) -> bool {
        self.conversation.is_linearizable
    }

    /// Returns the identities after the auth replies that come next in the stream. A change may
    /// have come before or after these.
    pub fn ids_soon(&self) -> Vec<Identity> {
        let mut ids = self.ids.clone();
        let mut auths = self.requests.get(&Xid::AUTH.0).into_iter().flatten();
        for (_, frame) in &self.frames {
            match frame {
                Frame::Reply { xid, .. } if *xid == Xid::AUTH.0 => {
                    let sent = auths.next().map(|&place| &self.conversation.sent[place]);
                    if let Some(Operation::Auth(user)) = sent.map(|sent| &sent.operation) {
                        super::add_user(&mut ids, user);
                    }
                }
                Frame::Event { zxid: -1, .. } => {}
                _ => break,
            }
        }
        ids
    }
}

/// Frames without a zxid are checked with the next frame that has one. Frames behind the last zxid
/// are left out.
fn frames(conversation: &Conversation) -> VecDeque<(i64, &Frame)> {
    let mut frames = VecDeque::new();
    let mut next = None;
    for (_, frame) in conversation.received.iter().rev() {
        match frame {
            Frame::Reply { xid, zxid, .. } if *xid != Xid::AUTH.0 => next = Some(*zxid),
            Frame::Event { zxid, .. } if *zxid != -1 => next = Some(*zxid),
            _ => {}
        }
        if let Some(zxid) = next {
            frames.push_front((zxid, frame));
        }
    }
    frames
}
