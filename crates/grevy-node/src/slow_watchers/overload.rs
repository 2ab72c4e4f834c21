//! The writers at other servers whose events this server cannot send in time.
//!
//! A server [weighs](crate::effort) its own clients' writes by their events. Writes of other servers' clients come
//! without that limit, and the quorum does not wait for the server. Without a brake, its backlog would grow without end.

use super::{MOST_HELD, largest};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use grevy_proto::SessionId;

/// Sending so many events takes about as long as a beat.
const EVENTS_IN_BEAT: usize = 1 << 16;
/// The server has caught up after so many beats with fewer events. One beat may come between two batches.
const CALM_BEATS: u8 = 2;
/// Writers are forgotten after so many calm beats. Until then, all wait again as soon as one of them causes too much.
const MEMORY: u8 = 50;
/// A writer goes on if another one has caused this many times as many events.
const MINOR: u64 = 16;
/// Most writers that are counted. Counting begins anew after that, if possible only for those that are not held back.
const MOST_WRITERS: usize = 16 * MOST_HELD;

/// The events of other servers' clients in the last moments.
#[derive(Debug, Default)]
pub(super) struct Overload {
    writers: BTreeMap<SessionId, Writer>,
    /// Events since the last beat.
    events: usize,
    /// Work for all events since the last beat, in short ones. `None` unless that beat has left all large writers held back.
    work: Option<usize>,
    /// Number of requests to hold writers back.
    requests: u64,
    /// Beats since the last one with too many events.
    calm_beats: u8,
}

#[derive(Debug, Default)]
struct Writer {
    /// Number of the writer's events. The number is halved whenever the server has caught up.
    events: u64,
    /// The events are from more than one write. Holding a writer back gains nothing otherwise.
    is_repeated: bool,
    /// The number of the last request to hold the writer back, while it is held back.
    held: Option<u64>,
}

/// The result of a beat.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The server is behind, and these sessions have to wait.
    Hold(Vec<SessionId>),
    /// These sessions may go on.
    Release(Vec<SessionId>),
}

impl Overload {
    pub fn is_empty(&self) -> bool {
        self.writers.is_empty()
    }

    /// Whether there were more events since the last beat than can be sent in a beat.
    fn is_behind(&self) -> bool {
        self.events >= EVENTS_IN_BEAT
    }

    /// Whether writers must be held back now. The request is repeated only after the work of a beat, because each beat
    /// ends the collecting of events.
    pub fn is_overdue(&self) -> bool {
        self.is_behind() && self.work.is_none_or(|work| work >= EVENTS_IN_BEAT)
    }

    /// Counts work that was done for events, in short ones.
    pub fn worked(&mut self, more: usize) {
        self.work = self.work.map(|work| work + more);
    }

    /// Counts the events of one write.
    pub fn count(&mut self, session: SessionId, events: usize) {
        if self.writers.len() >= MOST_WRITERS {
            self.writers.retain(|_, writer| writer.held.is_some());
            if self.writers.len() > MOST_WRITERS - MOST_HELD {
                self.writers.clear();
            }
        }
        let writer = self.writers.entry(session).or_default();
        writer.is_repeated = writer.events > 0;
        writer.events += events as u64;
        self.events += events;
    }

    /// Decides which writers wait or go on.
    pub fn beat(&mut self) -> Verdict {
        let is_behind = self.is_behind();
        self.events = 0;
        self.work = None;
        if is_behind {
            self.calm_beats = 0;
            return Verdict::Hold(self.hold_largest());
        }
        self.calm_beats += 1;
        let mut released = Vec::new();
        if self.calm_beats == CALM_BEATS {
            self.writers.retain(|session, writer| {
                let was_held = writer.held.take().is_some();
                released.extend(was_held.then_some(*session));
                writer.events /= 2;
                was_held
            });
        }
        if self.calm_beats >= MEMORY || self.writers.is_empty() {
            *self = Self::default();
        }
        Verdict::Release(released)
    }

    /// Whether the server has asked to hold this session back, and has not caught up since.
    pub fn holds(&self, session: SessionId) -> bool {
        let writer = self.writers.get(&session);
        writer.is_some_and(|writer| writer.held.is_some())
    }

    /// Returns the writers with a large share. If these are too many for one beat, they take turns.
    fn hold_largest(&mut self) -> Vec<SessionId> {
        let most = self.writers.values().map(|it| it.events).max();
        let is_major = |it: &Writer| it.is_repeated && Some(it.events * MINOR) > most;
        let major: Vec<_> = self
            .writers
            .iter_mut()
            .filter(|it| is_major(it.1))
            .collect();
        let free = major.iter().filter(|it| it.1.held.is_none()).count();
        self.work = (free <= MOST_HELD).then_some(0);
        self.requests += 1;
        let hold = |(session, writer): (&SessionId, &mut Writer)| {
            writer.held = Some(self.requests);
            *session
        };
        let major = largest(major, |it| (Reverse(it.1.held), it.1.events, *it.0));
        major.into_iter().map(hold).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    /// Counts so many writes of each session, with a thousand events each.
    fn after(writes: &[usize]) -> Overload {
        let mut overload = Overload::default();
        for (session, writes) in (0..).map(SessionId).zip(writes) {
            (0..*writes).for_each(|_| overload.count(session, 1000));
        }
        overload
    }

    #[test]
    fn only_writers_with_a_large_share_of_too_many_events_are_held_back() {
        assert_eq!(after(&[60]).beat(), Verdict::Release(vec![]));
        assert_eq!(after(&[1; 100]).beat(), Verdict::Hold(vec![]));
        let held = vec![SessionId(0), SessionId(2)];
        assert_eq!(after(&[100, 5, 20]).beat(), Verdict::Hold(held));
    }

    #[test]
    fn a_hold_is_asked_for_at_once_and_again_after_the_work_of_a_beat() {
        let mut overload = after(&[100]);
        assert!(overload.is_overdue());
        overload.beat();
        overload.count(SessionId(0), 10 * EVENTS_IN_BEAT);
        overload.worked(EVENTS_IN_BEAT - 1);
        assert!(!overload.is_overdue());
        overload.worked(1);
        assert!(overload.is_overdue());
    }

    #[test]
    fn more_writers_than_one_beat_takes_are_all_held_back_in_turns() {
        let mut overload = after(&[2; 3 * MOST_HELD]);
        let mut held = alloc::collections::BTreeSet::new();
        while overload.is_overdue() {
            let Verdict::Hold(sessions) = overload.beat() else {
                panic!("the server is behind");
            };
            assert!(sessions.into_iter().all(|session| held.insert(session)));
            (0..70).for_each(|session| overload.count(SessionId(session), 1000));
        }
        assert_eq!(held.len(), 3 * MOST_HELD);
    }

    #[test]
    fn writers_go_on_after_two_calm_beats() {
        let mut overload = after(&[100, 5]);
        overload.beat();
        let released = [vec![], vec![SessionId(0)]].map(Verdict::Release);
        assert_eq!([overload.beat(), overload.beat()], released);
        (CALM_BEATS..MEMORY).for_each(|_| drop(overload.beat()));
        assert!(overload.is_empty());
    }

    #[test]
    fn all_recent_writers_wait_again_when_one_causes_too_many_events() {
        let mut overload = after(&[100, 100]);
        (0..=CALM_BEATS).for_each(|_| drop(overload.beat()));
        overload.count(SessionId(0), EVENTS_IN_BEAT);
        let both = vec![SessionId(0), SessionId(1)];
        assert_eq!(overload.beat(), Verdict::Hold(both));
    }

    #[test]
    fn a_lasting_overload_by_ever_new_sessions_takes_limited_memory() {
        assert!(after(&[2; 10_000]).writers.len() <= MOST_WRITERS);
    }
}
