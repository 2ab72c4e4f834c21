//! Requests that take long. The worker hands them over to another thread, and serves its other
//! connections meanwhile. The connection itself is served again afterwards.

use super::cost::{DELETION, LISTED, answer_len, forecast, record};
use super::frames::{Asked, Most, PREFIX};
use super::serve::{State, give_way};
use super::{Client, Sent, Serve};
use crate::clients::word::Word;
use grevy_node::dialect::SpokenDialect;
use grevy_node::{CloseReason, Connection, Time, View, effort, reads};
use grevy_proto::dialect::alone;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode as _, OpCode, Reader, SessionId};
use grevy_tree::Tree;
use parking_lot::MutexGuard;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// A request of many parts takes long from this length on, in bytes.
const LONG: usize = effort::LONG;
/// Requests about a session's ephemeral znodes, and deletions of subtrees, take long from this number of znodes on.
const MANY_ZNODES: usize = 2_000;
/// Reads take long from this expected length of the answer on, in bytes.
const LONG_ANSWER: usize = 2_500_000;
/// Lists take long from this expected length on: 12,500 children. Their znodes may be scattered in memory.
const LONG_LIST: usize = LONG_ANSWER / 4;
/// Lists are not answered together with earlier writes from this expected length on: 5,000 children.
const LONG_BEHIND_WRITES: usize = LONG_ANSWER / 10;
/// A search among ephemeral znodes waits for earlier writes from this expected length on: 330 znodes.
const LONG_SEARCH: usize = 16 << 10;
/// Requests with this much work or more have the same place in line, so that none waits for many rounds of others.
const LAST: usize = LISTED << 20;

/// Whether handling a request takes so long that other clients might notice.
#[inline]
pub(super) fn takes_long<W>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
) -> bool {
    let answer = || answer_len(op, frame, conn, view);
    let names_many = || effort::of_reads(frame, conn.ids()) >= LONG;
    match op {
        OpCode::Ping | OpCode::Exists | OpCode::GetData | OpCode::SetData => false,
        _ if op.is_change() && effort::of_logins(op, record(frame), conn.ids()) >= LONG => true,
        OpCode::Multi | OpCode::RemoveRecursive if conn.speaks() == SpokenDialect::Keeper => {
            frame.len() >= LONG || removed_below(op, frame, view.tree) >= MANY_ZNODES
        }
        OpCode::SetWatches | OpCode::SetWatches2 => names_many(),
        // These hash a login, or each name of a path.
        OpCode::Auth | OpCode::AddWatch | OpCode::RemoveWatches => frame.len() >= LONG,
        OpCode::GetEphemerals | OpCode::CloseSession => {
            let session = conn.session().unwrap_or(SessionId::NONE);
            effort::ephemerals_of(session, view.tree) >= MANY_ZNODES
        }
        OpCode::MultiRead if names_many() => true,
        OpCode::MultiRead => match answer() {
            ..LONG_LIST => false,
            LONG_ANSWER.. => true,
            _ => reads::has_lists(record(frame), view.config),
        },
        OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::FilteredList
        | OpCode::ListWithStatAndData
        | OpCode::ListRecursive => answer() >= LONG_LIST,
        _ => frame.len() >= LONG && effort::of_record(op, record(frame)) >= LONG,
    }
}

/// Whether a read is too much work for the thread that applies the writes before it. That thread holds the tree exclusively.
#[inline]
pub(super) fn would_delay_writes<W>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
) -> bool {
    match op {
        // The writes may add znodes to search. A create is about as long as an entry of the answer.
        OpCode::GetEphemerals => {
            answer_len(op, frame, conn, view) + conn.bytes_under_way() >= LONG_SEARCH
        }
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::GetAcl | OpCode::FilteredList => {
            answer_len(op, frame, conn, view) >= LONG_BEHIND_WRITES
        }
        _ => false,
    }
}

/// Whether a read that [would delay writes](would_delay_writes) adds little to the time of a slow sync.
pub(super) fn fits_slow_sync<W>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
) -> bool {
    op != OpCode::GetEphemerals && answer_len(op, frame, conn, view) < LONG_LIST
}

/// Estimates the work for a long request, in bytes of an answer. This decides its place in line.
pub(super) fn work<W>(op: OpCode, frame: &[u8], conn: &Connection, view: View<'_, W>) -> u32 {
    let unnamed = match op {
        // The worker must not go through the parts of a long frame.
        _ if frame.len() >= LONG => 0,
        OpCode::Multi | OpCode::RemoveRecursive if conn.speaks() == SpokenDialect::Keeper => {
            removed_below(op, frame, view.tree).saturating_mul(DELETION)
        }
        _ => forecast(op, frame, conn, view).answered,
    };
    (frame.len() * LISTED).max(unnamed).min(LAST) as u32
}

/// Counts the znodes that a write in the dialect would delete without naming them.
fn removed_below(op: OpCode, frame: &[u8], tree: &Tree) -> usize {
    let record = record(frame);
    match op {
        OpCode::Multi => effort::removed_below(record, tree),
        _ => effort::removed_below(&alone(op, record), tree),
    }
}

/// Whether the first frame among received bytes is a closeSession.
fn begins_with_close(bytes: &[u8]) -> bool {
    let mut frame = Reader::new(bytes.get(PREFIX..).unwrap_or_default());
    RequestHeader::decode(&mut frame).is_ok_and(|it| it.op == OpCode::CloseSession.wire())
}

impl Serve {
    /// Hands the received bytes over to the thread for long requests.
    pub(super) fn hand_over(&mut self, is_write: bool) {
        self.account();
        self.count_received();
        let Some(bytes) = self.unhandled.take() else {
            return;
        };
        self.is_away = true;
        let mut wire = self.client.wire();
        wire.is_away = true;
        wire.handed = Some(bytes);
        let size = wire.long_work as usize;
        drop(wire);
        self.client.expect_look();
        self.client.pause();
        // A connection that ends meanwhile must not keep its socket.
        let client = Arc::downgrade(&self.client);
        let since = self.client.shared.clock.time();
        let work = Box::new(move || {
            if let Some(client) = client.upgrade() {
                client.handle_apart(since);
            }
        });
        self.client.shared.node.do_apart(work, is_write, size);
    }

    /// Has another thread answer a four-letter word.
    pub(super) fn ask_apart(&mut self, word: Word) {
        self.state = State::Asked;
        self.client.shared.clients.unread.forget(self.client.id);
        self.client.pause();
        let answering = &self.client.shared.answering;
        answering.ask(&self.client, word);
    }

    /// Whether the received bytes are still with the other thread. Takes them back if not.
    pub(super) fn is_still_away(&mut self) -> bool {
        if !self.is_away {
            return false;
        }
        self.is_away = self.client.is_paused();
        if !self.is_away {
            let handed = self.client.wire().handed.take();
            if let Some(mut bytes) = handed.filter(|_| self.state != State::Draining) {
                // A look for pings may have received more meanwhile.
                bytes.extend(self.unhandled.iter().flat_map(|more| more.iter()));
                self.unhandled = Some(bytes);
            }
            self.account();
        }
        self.is_away
    }

    /// Sends events and replies that come while the received bytes are with the other thread. The task
    /// meets an error again when it gets them back: one of the requests may be the last one.
    /// Returns the reason if the connection is closing, and has sent its last output.
    pub(super) fn send_away(&self, cx: &mut Context<'_>) -> Option<CloseReason> {
        loop {
            let Some(mut wire) = self.client.wire_soon() else {
                // The thread for long requests sends its own output. The node's thread may leave the sending to this task.
                if !self.client.at_work.is_locked() {
                    let _ = give_way::<()>(cx);
                }
                return None;
            };
            match self.client.send(&mut wire).ok()? {
                Sent::All => return wire.conn.closing().cloned(),
                Sent::Some => drop(wire),
                Sent::Share => {
                    let _ = give_way::<()>(cx);
                    return None;
                }
            }
            if !matches!(self.client.socket.poll_write_ready(cx), Poll::Ready(Ok(()))) {
                return None;
            }
        }
    }
}

impl Client {
    /// Answers a four-letter word, unless the connection has ended. Its task sends the answer.
    pub(in crate::clients) fn answer_word(&self, word: Word) {
        let is_over = self.wire().is_over;
        if !is_over && let Some(words) = self.shared.words.upgrade() {
            let answer = words.answer(word, self.peer);
            *self.wire().conn.output() = answer.into_bytes();
            self.cut_output();
        }
        self.resume();
    }

    /// Cuts very long output into pieces, so that the worker need not copy it. A write with an event for this
    /// client waits for one piece at most.
    fn cut_output(&self) {
        loop {
            let mut wire = self.wire();
            if wire.is_over || !wire.conn.buffer().cut_piece() {
                return;
            }
            let sent = wire.sent;
            wire.sent -= wire.conn.buffer().drop_pieces(sent);
            MutexGuard::unlock_fair(wire);
        }
    }

    /// Handles the first frame. Sets very many watches in slices, and drafts a very long answer first, so that writes go on.
    fn handle_long<'b>(&self, bytes: &'b [u8], since: Time) -> Asked<'b> {
        let handle = |spent| self.handle_frames(bytes, since, Most::OneLong { spent });
        let began = self.shared.clock.time();
        let mut asked = handle(Duration::ZERO);
        while asked.is_sliced {
            asked = handle(self.shared.clock.time() - began);
        }
        let Some(mut draft) = asked.draft.take() else {
            return asked;
        };
        let mut make_slice = || {
            let (tree, _long) = self.shared.tree.read_long();
            draft.advance(self.view(began, &tree))
        };
        while make_slice() {}
        let drafted = draft.finish();
        self.wire().conn.lend_draft(Some(drafted));
        let asked = handle(self.shared.clock.time() - began);
        // The leader, a parent or the permission may be gone by now. No lock is held while the rest is freed.
        let rest = self.wire().conn.lend_draft(None);
        drop(rest);
        asked
    }

    /// Handles the first of the received requests, which has waited since `since`. Returns the rest to
    /// the connection's task.
    fn handle_apart(&self, since: Time) {
        let at_work = self.at_work.lock();
        let mut bytes = self.wire().handed.take().unwrap_or_default();
        let waits_since = self.in_crowd_since(&self.wire()).unwrap_or(since);
        // The end of a session is still wanted after its client has left.
        if begins_with_close(&bytes) || !self.drops_stale(waits_since) {
            let asked = self.handle_long(&bytes, since);
            let handled = asked.handled;
            self.pass_on(asked, self.shared.clock.time(), true);
            bytes.drain(..handled);
            self.cut_output();
        }
        let is_over = {
            let mut wire = self.wire();
            wire.is_away = false;
            // The client is not to blame for the wait.
            wire.held.progress(self.shared.clock.time());
            wire.is_incomplete = !bytes.is_empty();
            match wire.is_over || bytes.is_empty() {
                true => wire.held.input(&self.shared.backlog, 0),
                false => wire.handed = Some(bytes),
            }
            wire.is_over
        };
        if !is_over {
            self.send_now();
        }
        drop(at_work);
        self.resume();
    }
}

#[cfg(test)]
mod tests {
    use super::super::frames::HEADER;
    use super::*;
    use crate::test_tree::tree_of;
    use grevy_node::{ClientId, NodeConfig};
    use grevy_proto::dialect::Recursive;
    use grevy_proto::multi::{MultiOp, encode_multi};
    use grevy_proto::request::{Create, Read};
    use grevy_proto::{Acl, Encode as _, Id};
    use grevy_tree::WatchTable;
    use std::cell::RefCell;
    use std::net::{IpAddr, Ipv4Addr};

    #[test]
    fn deletions_of_subtrees_count_up_to_their_limit_alone_and_in_a_multi() {
        let tree = tree_of(&["/a", "/a/b", "/a/b/c", "/a/d"].map(|path| (path, &[][..])));
        for (path, limit, expected) in [("/a", -1, 3), ("/a", 2, 2), ("/a/b", 9, 1), ("/x", 9, 0)] {
            let path = path.into();
            let (op, record) = (
                OpCode::RemoveRecursive,
                Recursive { path, limit }.to_bytes(),
            );
            for (op, record) in [(OpCode::Multi, alone(op, &record)), (op, record)] {
                let frame = [&[0; HEADER], &*record].concat();
                assert_eq!(removed_below(op, &frame, &tree), expected, "{op:?}");
            }
        }
    }

    fn is_long(op: OpCode, record: &[u8], tree: &Tree) -> bool {
        is_long_with(0, op, record, tree)
    }

    fn is_long_with(logins: usize, op: OpCode, record: &[u8], tree: &Tree) -> bool {
        judge(takes_long, logins, op, record, tree)
    }

    type Rule = fn(OpCode, &[u8], &Connection, View<'_, RefCell<WatchTable>>) -> bool;

    fn judge(rule: Rule, logins: usize, op: OpCode, record: &[u8], tree: &Tree) -> bool {
        let mut conn = Connection::new(ClientId(1), IpAddr::V4(Ipv4Addr::LOCALHOST), Time(0));
        conn.identify((0..logins).map(|number| Id::new("digest", format!("{number:040}"))));
        let (watches, config) = (RefCell::new(WatchTable::new(1)), NodeConfig::default());
        let view = View {
            now: Time(0),
            tree,
            watches: &watches,
            config: &config,
        };
        let frame = [&[0; HEADER], record].concat();
        rule(op, &frame, &conn, view)
    }

    #[test]
    fn a_create_takes_long_if_its_list_is_long_but_not_for_its_data() {
        let data = vec![b'x'; 1_000_000];
        for (entries, expected) in [(1, false), (10_000, true)] {
            let create = Create {
                path: "/a".into(),
                data: Some(&data),
                acl: vec![Acl::OPEN; entries],
                flags: 0,
            };
            let is_long = is_long(OpCode::Create2, &create.to_bytes(), &tree_of(&[]));
            assert_eq!(is_long, expected, "{entries} entries");
        }
    }

    #[test]
    fn logins_and_persistent_watches_take_long_if_they_are_long() {
        let tree = tree_of(&[]);
        for op in [OpCode::Auth, OpCode::AddWatch, OpCode::RemoveWatches] {
            let found = [1000, LONG].map(|len| is_long(op, &vec![0; len], &tree));
            assert_eq!(found, [false, true], "{op:?}");
        }
    }

    #[test]
    fn reads_of_many_znodes_take_long_sooner_with_many_logins() {
        let (tree, record) = (tree_of(&[]), vec![0; LONG / 8]);
        for op in [OpCode::SetWatches, OpCode::SetWatches2, OpCode::MultiRead] {
            let found = [3, 250].map(|logins| is_long_with(logins, op, &record, &tree));
            assert_eq!(found, [false, true], "{op:?}");
        }
    }

    #[test]
    fn a_short_request_takes_long_if_its_answer_is_long() {
        let tree = tree_of(&[("/a", &vec![b'x'; 1_000_000])]);
        for (count, expected) in [(0, false), (2, false), (3, true)] {
            let read = || Read {
                path: "/a".into(),
                watch: false,
            };
            let reads: Vec<_> = (0..count)
                .map(|_| MultiOp::Read(OpCode::GetData, read()))
                .collect();
            let mut record = Vec::new();
            encode_multi(&reads, &mut record);
            let is_long = is_long(OpCode::MultiRead, &record, &tree);
            assert_eq!(is_long, expected, "{count} reads");
        }
    }

    #[test]
    fn many_short_lists_take_long_like_one_long_list() {
        let paths: Vec<_> = (0..1000).map(|number| format!("/{number}")).collect();
        let znodes: Vec<_> = paths.iter().map(|path| (&**path, &[][..])).collect();
        let tree = tree_of(&znodes);
        for (count, expected) in [(12, false), (13, true)] {
            let (path, watch) = ("/".into(), false);
            let list = MultiOp::Read(OpCode::GetChildren, Read { path, watch });
            let mut record = Vec::new();
            encode_multi(&vec![list; count], &mut record);
            assert_eq!(is_long(OpCode::MultiRead, &record, &tree), expected);
        }
    }

    #[test]
    fn only_lists_of_thousands_of_children_would_delay_writes() {
        let paths: Vec<_> = (0..5000).map(|number| format!("/{number}")).collect();
        let znodes: Vec<_> = paths.iter().map(|path| (&**path, &[][..])).collect();
        let record = Read {
            path: "/".into(),
            watch: false,
        }
        .to_bytes();
        for (count, op, expected) in [
            (500, OpCode::GetChildren, false),
            (5000, OpCode::GetChildren, true),
            (5000, OpCode::GetData, false),
        ] {
            let tree = tree_of(&znodes[..count]);
            assert_eq!(judge(would_delay_writes, 0, op, &record, &tree), expected);
        }
    }

    #[test]
    fn a_search_among_few_ephemeral_znodes_would_not_delay_writes() {
        let (op, tree) = (OpCode::GetEphemerals, tree_of(&[]));
        assert!(!judge(would_delay_writes, 0, op, &"/".to_bytes(), &tree));
    }
}
