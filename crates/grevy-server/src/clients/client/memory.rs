//! A client's part in the server's limits on memory: the line for writes ([intake]), and the
//! line for long answers and the share of unread output ([backlog]).
//!
//! [intake]: crate::clients::intake
//! [backlog]: crate::clients::backlog

use super::{Client, Wire};
use crate::clients::backlog::LARGE_OUTPUT;
use crate::clients::equal_output::{EqualOutput, may_shrink};
use crate::clients::intake::Intake;
use crate::clients::unsent::{has_window, unsent};
use crate::clients::{throng, trickle};
use grevy_node::Time;
use grevy_node::connection::{CloseReason, OutputBuffer};
use rustix::event::{PollFd, PollFlags, Timespec};
use std::sync::atomic::Ordering;
use std::time::Instant;

impl Wire {
    /// Whether output waits for the client, and has yet to be compared with that of others.
    fn awaits_merge(&mut self) -> bool {
        self.buffers.is_full && may_shrink(self.conn.buffer())
    }
}

impl Client {
    /// Whether the next request waits in line until others are answered.
    pub(super) fn is_in_line(&self) -> bool {
        self.is_in_line.load(Ordering::Acquire)
    }

    /// Whether the next request waits in one of the lines: for writes, or for long answers.
    pub(super) fn is_held_back(&self) -> bool {
        self.is_in_line() || self.waits_for_room.load(Ordering::Acquire)
    }

    /// Returns the bytes of all expected answers, if there is no room for these and a further one of so many `bytes`.
    /// A request that has left the line has room.
    #[inline]
    pub(super) fn lacks_room(&self, wire: &Wire, bytes: impl FnOnce() -> usize) -> Option<usize> {
        let all = || bytes() + wire.conn.bytes_expected();
        let lacking = self.shared.backlog.lacks_room(all);
        lacking.filter(|_| wire.room == 0)
    }

    /// Whether the next request must wait for room for its answer of so many `bytes`. If so, joins the
    /// line. One that has waited passes, and so may that of a quick client.
    pub(super) fn awaits_room(&self, wire: &Wire, bytes: impl FnOnce() -> usize) -> bool {
        let backlog = &self.shared.backlog;
        let Some(bytes) = self.lacks_room(wire, bytes) else {
            return false;
        };
        // An answer behind a write holds its room until that write is done.
        let is_quick = wire.download.is_quick_for(bytes) && wire.conn.outstanding() == 0;
        if is_quick && backlog.has_reserve_for(bytes) {
            return false;
        }
        // Begins first, because it may end at any moment.
        self.waits_for_room.store(true, Ordering::Relaxed);
        backlog.wait(self.id, bytes);
        true
    }

    /// Whether an answer of so many bytes need not wait for room.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        self.shared.backlog.lacks_room(|| bytes).is_none()
    }

    /// Reserves room for an answer that takes long to make, because other threads may begin theirs meanwhile. Returns `false`
    /// if the request has joined the line instead.
    pub(super) fn takes_room(&self, wire: &mut Wire, bytes: usize) -> bool {
        if self.awaits_room(wire, || bytes) {
            return false;
        }
        wire.room = bytes;
        self.account(wire);
        true
    }

    /// Bytes by which a slow disk [widens](grevy_node::Connection::widen_window) the connection's window at present.
    #[inline]
    pub(super) fn extra_window(&self) -> usize {
        let wanted = self.shared.clients.intake.extra_window();
        self.shared.backlog.extra_window(wanted)
    }

    /// Reserves so many bytes for the answer that has waited for room, and lets its request go on.
    pub fn give_room(&self, bytes: usize) {
        let mut wire = self.wire();
        if wire.conn.closing().is_none() {
            wire.room = bytes;
            self.account(&mut wire);
        }
        drop(wire);
        self.waits_for_room.store(false, Ordering::Release);
        self.wake();
    }

    /// Lets the request go on that has waited in line, with the room that is reserved for it. Returns
    /// `false` if the client no longer waits.
    pub fn let_in(&self) -> bool {
        let has_waited = self.is_in_line.swap(false, Ordering::AcqRel);
        if has_waited {
            self.wake();
        }
        has_waited
    }

    /// Whether a write of so many weighted bytes must wait in line. One that has waited passes, unless it is [stale](super::stale).
    /// `received` estimates the number of writes that have come with this one.
    pub(super) fn joins_line(
        &self,
        wire: &mut Wire,
        bytes: usize,
        received: impl FnOnce() -> usize,
    ) -> bool {
        let intake = &self.shared.clients.intake;
        if self
            .in_crowd_since(wire)
            .is_some_and(|since| self.drops_stale(since))
        {
            return true;
        }
        if wire.has_joined() {
            return self.is_in_line();
        }
        let all = wire.weigh_under_way(intake) + bytes;
        if Intake::is_light(all) && !intake.is_clogged() {
            return self.joins_throng(wire, received);
        }
        if !intake.is_full_for(all) {
            return false;
        }
        // Begins first, because it may end at any moment.
        self.is_in_line.store(true, Ordering::Relaxed);
        wire.joined = self.shared.clock.time();
        let due = wire.upload.map_or(wire.joined, |(_, since)| since)
            + trickle::patience(wire.conn.timeout());
        let waits = intake.wait_until(self.id, bytes, due);
        match waits {
            true => wire.next_write = bytes,
            false => self.is_in_line.store(false, Ordering::Relaxed),
        }
        waits
    }

    /// Whether a light write must wait, because very many clients have some under way. If so, joins their line.
    #[inline]
    fn joins_throng(&self, wire: &mut Wire, received: impl FnOnce() -> usize) -> bool {
        if let Some(left) = wire.turn.checked_sub(1) {
            wire.turn = left;
            return false;
        }
        // Writes that never wait for the intake must not keep it full.
        wire.is_busy = false;
        let throng = &self.shared.clients.intake.throng;
        if !throng.is_full_for(wire.conn.writes_under_way() + 1) {
            return false;
        }
        // Begins first, because it may end at any moment.
        self.is_in_line.store(true, Ordering::Relaxed);
        wire.joined = self.shared.clock.time();
        let due = Instant::now() + trickle::patience(wire.conn.timeout());
        wire.has_place = throng.wait(self.id, wire.conn.writes_under_way() + received(), due);
        if !wire.has_place {
            self.is_in_line.store(false, Ordering::Relaxed);
        }
        wire.has_place
    }

    /// Reserves room for a write that another thread will handle.
    pub(super) fn reserve(&self, wire: &mut Wire, bytes: usize) {
        if wire.next_write == 0 {
            self.shared.clients.intake.reserve(bytes);
            wire.joined = self.shared.clock.time();
            wire.next_write = bytes;
        }
    }

    /// Gives up the pass and the room of the next write, which has to wait for earlier answers. A place in line stays.
    /// Returns whether others may now be let in.
    pub(super) fn release_write(&self, wire: &mut Wire) -> bool {
        self.end_upload(wire);
        let has_room = wire.has_joined() && !self.is_in_line();
        if has_room {
            self.leave_line(wire);
        }
        has_room
    }

    /// Leaves the lines for writes, or gives back the room reserved for the next write.
    #[inline]
    pub fn leave_line(&self, wire: &mut Wire) {
        self.end_upload(wire);
        if !wire.has_joined() {
            return;
        }
        let bytes = std::mem::take(&mut wire.next_write);
        let had_place = std::mem::take(&mut wire.has_place);
        // Clients that were taken out of a line have room.
        if !self.is_in_line.swap(false, Ordering::AcqRel) {
            let intake = &self.shared.clients.intake;
            wire.turn = throng::TURN - 1;
            wire.is_busy = !had_place;
            intake.give_back(bytes);
            if had_place {
                intake.throng.give_back();
            }
        }
    }

    /// Counts the memory of output that waits for the client.
    pub fn account(&self, wire: &mut Wire) {
        // Room is reserved by an answer's length. Larger buffers would take the admitted clients beyond the limit.
        if self.shared.backlog.is_short() {
            wire.conn.buffer().fit_tail();
        }
        let encrypted = wire.tls.as_ref().map_or(0, |tls| tls.held());
        let bytes = match wire.has_output() {
            true => wire.conn.buffer().memory() + encrypted,
            false => 0,
        };
        if wire.buffers.is_full && wire.conn.buffer().has_data() && !wire.awaits_recount {
            wire.awaits_recount = true;
            self.shared.backlog.ask_for_recount(self.id);
        }
        let had_output = wire.held.has_output();
        self.hold_output(wire, bytes);
        // Output behind a full socket shrinks by merging, and its new growth is no sign of life.
        if wire.held.has_output() && !had_output && !wire.buffers.is_full {
            wire.held.progress(self.shared.clock.time());
        }
    }

    /// Counts so many bytes of output, and the answers that are still to be made.
    pub(super) fn hold_output(&self, wire: &mut Wire, bytes: usize) {
        // Other threads may still try to send when the task has ended.
        if !wire.is_over {
            let (unread, expected) = wire.weigh_reads();
            wire.held
                .output(&self.shared.backlog, bytes + unread, expected + wire.room);
            let shared = wire.conn.buffer().shared_len();
            wire.held.shared(&self.shared.backlog, shared);
        }
    }

    /// Counts long answers at once: other connections may have their turn before these are sent.
    pub(super) fn account_long(&self, wire: &mut Wire) {
        if wire.conn.buffer().len().max(wire.conn.bytes_expected()) > LARGE_OUTPUT {
            self.account(wire);
        }
    }

    /// Ends the connection if memory is short and its client takes up more than its share. Clients that
    /// wait for the server or the network are left alone.
    pub fn enforce_share(&self, wire: &mut Wire) {
        let backlog = &self.shared.backlog;
        if !backlog.is_short() || self.is_paused() || self.aborted.load(Ordering::Relaxed) {
            return;
        }
        let has_output = wire.has_output();
        if wire.conn.closing().is_some() && !has_output {
            return;
        }
        if wire.awaits_merge() && !backlog.has_too_much_output() {
            return;
        }
        let mut must_go = self.takes_too_much(wire);
        // Ending the connection would not free the data that the tree still has.
        if must_go && wire.conn.buffer().has_data() {
            wire.conn.buffer().waive_data();
            self.account(wire);
            must_go = self.takes_too_much(wire);
        }
        if must_go {
            self.cut_off(wire);
        }
    }

    /// Ends the connection at once, and frees its output.
    fn cut_off(&self, wire: &mut Wire) {
        let reason = CloseReason::OutputLimit(wire.held.bytes());
        match wire.has_output() {
            true => self.tell_closing(&reason),
            false => self.tell_unfinished(&reason, wire.held.bytes()),
        }
        wire.conn.close(reason);
        *wire.conn.buffer() = OutputBuffer::default();
        wire.sent = 0;
        self.hold_output(wire, 0);
        // Others must not be cut off for a buffer that the task is about to free.
        wire.held.input(&self.shared.backlog, 0);
        self.abort();
    }

    /// Whether the client takes up more than its share, and has long made no progress by its own fault.
    fn takes_too_much(&self, wire: &mut Wire) -> bool {
        let (has_output, now) = (wire.has_output(), self.shared.clock.time());
        let is_served_late = || match has_output {
            true => self.would_take_more(wire, now),
            false => {
                wire.parked || self.awaits_turn.load(Ordering::Relaxed) || self.has_unreceived()
            }
        };
        wire.held
            .is_too_much(&self.shared.backlog, now, is_served_late)
            && !(has_output && self.look_at_socket(wire))
    }

    /// Counts the long data in the output anew, and ends the connection if that is too much now.
    pub(in crate::clients) fn recount_data(&self) {
        let Some(wire) = &mut self.wire.try_lock() else {
            return self.shared.backlog.ask_for_recount(self.id);
        };
        wire.awaits_recount = false;
        if !wire.conn.buffer().has_data() {
            return;
        }
        wire.conn.buffer().recount_data();
        self.account(wire);
        // Others have got the room of waived data, and must not be cut off for these.
        match self.shared.backlog.has_too_much_output() && wire.conn.buffer().has_lapsed_waiver() {
            true => self.cut_off(wire),
            false => self.enforce_share(wire),
        }
    }

    /// Shares waiting output that other connections have, too. Returns whether there was any to compare.
    pub(in crate::clients) fn merge_output(&self, equal: &mut EqualOutput) -> bool {
        let Some(wire) = &mut self.wire.try_lock() else {
            return false;
        };
        if wire.buffers.is_full {
            wire.held
                .note_dormancy(&self.shared.backlog, self.shared.clock.time());
        }
        if !wire.awaits_merge() {
            return false;
        }
        equal.merge(wire.conn.buffer());
        let sent = wire.sent;
        wire.sent -= wire.conn.buffer().drop_pieces(sent);
        self.account(wire);
        self.enforce_share(wire);
        true
    }

    /// Gives back the room that the socket no longer needs, and notes the progress of a download. Returns whether a loan may remain.
    pub(in crate::clients) fn repay(&self) -> bool {
        let Some(mut wire) = self.wire.try_lock() else {
            return true;
        };
        self.note_download(&mut wire);
        wire.buffers
            .repay(&self.shared.backlog.sockets, &self.socket)
    }

    /// Gives back the room of the socket at the connection's end.
    pub(in crate::clients) fn end_buffers(&self, wire: &mut Wire) {
        let (sockets, now) = (&self.shared.backlog.sockets, self.shared.clock.time());
        wire.buffers.end(sockets, &self.socket, now);
    }

    /// Counts the memory of the connection's logins after a new one. Closes the connection if these have no room.
    pub(super) fn count_logins(&self, wire: &mut Wire) {
        let logins = &self.shared.backlog.logins;
        if !logins.count(&mut wire.logins, wire.conn.ids()) {
            wire.conn.close_for_ids();
        }
    }

    /// Whether much output waits although the client reads. The client, the network or this server is too slow.
    pub fn lags(&self) -> bool {
        let Some(mut wire) = self.wire_soon() else {
            return false;
        };
        let waiting = wire.unsent() + wire.conn.held_events();
        if !self.shared.backlog.is_much(waiting) {
            return false;
        }
        let now = self.shared.clock.time();
        self.would_take_more(&wire, now) || {
            self.look_at_socket(&mut wire);
            wire.held.reads(now)
        }
    }

    /// Whether the client reads, and its unsent output is events with few answers among them. Its requests must not wait
    /// for the end of these events, which may never come.
    pub(super) fn only_lags(&self, wire: &mut Wire) -> bool {
        wire.has_unsent_events()
            && wire.conn.unsent_answers() <= LARGE_OUTPUT
            && wire.held.reads(self.shared.clock.time())
    }

    /// Whether the output waits for the server or the network, and not for the client.
    fn would_take_more(&self, wire: &Wire, now: Time) -> bool {
        let backlog = &self.shared.backlog;
        self.takes_more() || wire.held.may_lag(backlog, now) && has_window(&self.socket)
    }

    fn tell_unfinished(&self, reason: &CloseReason, bytes: usize) {
        let line = format_args!(
            "closing connection: memory for clients is short, and an unfinished request takes up {bytes} bytes peer={}",
            self.peer
        );
        self.shared.farewells.tell(reason, line);
    }

    /// Notes how much waits in the full socket. Returns whether the client has read from there.
    pub(super) fn look_at_socket(&self, wire: &mut Wire) -> bool {
        unsent(&self.socket).is_some_and(|bytes| wire.held.unsent(bytes, self.shared.clock.time()))
    }

    /// Whether the socket has room for more output. A connection that was reset has none.
    pub(super) fn takes_more(&self) -> bool {
        let mut socket = [PollFd::new(&self.socket, PollFlags::OUT)];
        let polled = rustix::event::poll(&mut socket, Some(&Timespec::default()));
        polled.is_ok() && socket[0].revents() == PollFlags::OUT
    }

    /// Whether the client has sent something that the server has not received and counted yet.
    fn has_unreceived(&self) -> bool {
        // Asks the socket first: the task may empty it at any moment.
        self.unreceived() > 0 || self.is_receiving.load(Ordering::Acquire)
    }
}
