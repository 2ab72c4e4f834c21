//! Keeps a [herd](super::herd) behind other connections when it goes on sending.
//!
//! Clients that wake up together often send several requests, one after another. Each connection is quiet, but a request
//! behind them all would wait for a tenth of a second. These connections therefore stay *members* of their herd, and take
//! turns in a line. Others, which were active before or wake up later, wait only for one round of members.
//!
//! A crowd may also build up slowly. Connections therefore become members, too, if many others had a turn in the same round.
//!
//! Any client can become a member by chance. Readers and writers have a line each, with lanes for different pauses
//! between requests. Such a client therefore waits only if it does the same as the herd, at about the same pace.

use grevy_node::ClientId;
use std::collections::VecDeque;
use std::task::Waker;
use std::time::{Duration, Instant};

/// Fewest turns for a line in each of the worker's [rounds](super::busy).
const AT_ONCE: usize = 32;
/// Turns for a line for each turn of another active connection.
const SHARE: usize = 4;
/// After this wait, a round has twice [`AT_ONCE`] turns, after twice as long three times as many, and so on.
const URGENCY: Duration = Duration::from_millis(200);
/// Connections wake up together if they are less than this far apart, on average.
const GAP: Duration = Duration::from_millis(1);
/// Connections that wake up at the same instant without becoming members.
const FIRST: u32 = 16;
/// Longest pause within the waking of one herd.
const PAUSE: Duration = Duration::from_millis(100);
/// A line of this length would keep others waiting for some milliseconds.
const LONG: usize = 256;
/// Turns for other active connections in a round beside a [`LONG`] line, after which further ones become members.
const BESIDE_LONG: usize = 32;
/// One round is counted after so many turns, even if no line needs a round.
const UNCOUNTED: usize = 2048;
/// The pauses between an answer and the next request at which further lanes begin.
const LANES: [Duration; 3] = [
    Duration::from_millis(4),
    Duration::from_millis(12),
    Duration::from_millis(36),
];
/// A herd ends after so long without new members and without a [`LONG`] line.
pub const CALM: Duration = Duration::from_secs(1);

/// The members of one worker's herd that have further requests.
#[derive(Debug, Default)]
pub(super) struct ActiveHerd {
    /// The lines of readers and of writers.
    lines: [Line; 2],
    /// Turns for other active connections while members waited in this round.
    passed: usize,
    /// Turns for other active connections since a count has begun or ended.
    others: usize,
    /// Whether these are the turns of a single round.
    counts_round: bool,
    /// The time by which all connections would have woken up, with a [`GAP`] between each two.
    all_awake: Option<Instant>,
    /// The time at which the herd ends if all stays calm. `None` if there is no herd.
    end: Option<Instant>,
}

#[derive(Debug, Default)]
struct Line {
    /// The members in each lane, with the times at which they came.
    lanes: [VecDeque<(ClientId, Waker, Instant)>; LANES.len() + 1],
    /// Turns in this round.
    turns: usize,
}

impl Line {
    fn len(&self) -> usize {
        self.lanes.iter().map(VecDeque::len).sum()
    }

    fn longest_wait(&self, now: Instant) -> Duration {
        let first = self.lanes.iter().filter_map(VecDeque::front);
        first
            .map(|(_, _, since)| now - *since)
            .max()
            .unwrap_or_default()
    }

    /// Takes the member for a `turn` of the round. The longest wait and the shortest lane alternate.
    fn take(&mut self, turn: usize) -> Option<(ClientId, Waker)> {
        let lanes = self.lanes.iter_mut().filter(|lane| !lane.is_empty());
        let lane = match turn % 2 {
            0 => lanes.min_by_key(|lane| lane.front().map(|(_, _, since)| *since)),
            _ => lanes.min_by_key(|lane| lane.len()),
        };
        lane?.pop_front().map(|(id, waker, _)| (id, waker))
    }
}

/// The behaviour of a member, which decides its line and its lane.
#[derive(Debug, Clone, Copy)]
pub(super) struct Habit {
    pub writes: bool,
    /// The time since its last request or answer.
    pub pause: Duration,
}

impl ActiveHerd {
    /// Counts a connection that wakes up. Returns whether the connection is a member.
    pub fn wake_up(&mut self, now: Instant) -> bool {
        let before = self.all_awake.unwrap_or(now).clamp(now, now + PAUSE);
        self.all_awake = Some(before + GAP);
        let is_member = before - now >= GAP * FIRST;
        if is_member {
            // A small group must not be taken for a part of the next herd.
            let calm = if before - now < PAUSE { PAUSE } else { CALM };
            self.end = self.end.max(Some(now + calm));
        }
        is_member
    }

    /// Whether former members are like all other connections.
    pub fn has_ended(&self) -> bool {
        self.end.is_none()
    }

    /// Gives a member its turn, or gives it a place in its line and returns `false`.
    pub fn enter(&mut self, id: ClientId, habit: Habit, now: Instant, waker: &Waker) -> bool {
        let line = &mut self.lines[usize::from(habit.writes)];
        let lane = LANES.partition_point(|it| *it <= habit.pause);
        let goes_on = line.len() == 0 && line.turns < AT_ONCE;
        match goes_on {
            true => line.turns += 1,
            false => line.lanes[lane].push_back((id, waker.clone(), now)),
        }
        goes_on
    }

    /// Whether members wait.
    pub fn needs_round(&self) -> bool {
        self.lines.iter().any(|line| line.len() > 0)
    }

    fn has_long_line(&self) -> bool {
        self.lines.iter().any(|line| line.len() >= LONG)
    }

    /// Counts a turn of another active connection. Returns whether that connection becomes a member.
    pub fn was_passed(&mut self, now: impl FnOnce() -> Instant) -> bool {
        self.others += 1;
        let most = if self.has_long_line() {
            BESIDE_LONG
        } else {
            LONG
        };
        let joins = self.counts_round && self.others > most;
        match joins {
            true => self.end = self.end.max(Some(now() + CALM)),
            false => self.passed += usize::from(self.needs_round()),
        }
        joins
    }

    /// Whether a crowd may have built up since the last round.
    pub fn needs_count(&self) -> bool {
        self.others >= UNCOUNTED
    }

    /// Begins to count the turns that the next round has to wait for.
    pub fn begin_count(&mut self) {
        (self.others, self.counts_round) = (0, true);
    }

    /// Takes the members of the next round: at `least` so many from each line.
    pub fn begin_round(
        &mut self,
        least: usize,
        now: Instant,
    ) -> impl Iterator<Item = (ClientId, Waker)> {
        (self.others, self.counts_round) = (0, false);
        self.end = match self.has_long_line() {
            true => Some(now + CALM),
            false => self.end.filter(|end| now < *end),
        };
        let least = least.max(SHARE * std::mem::take(&mut self.passed));
        self.lines.iter_mut().flat_map(move |line| {
            let urgency = line.longest_wait(now).div_duration_f32(URGENCY) as usize;
            line.turns = least.max(AT_ONCE * (1 + urgency)).min(line.len());
            (0..line.turns).filter_map(|turn| line.take(turn))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: Habit = Habit {
        writes: true,
        pause: Duration::ZERO,
    };

    /// Returns a herd of which each member has a further request, and the time at which all have woken up.
    fn active(size: u32) -> (ActiveHerd, Instant) {
        let (mut herd, now) = (ActiveHerd::default(), Instant::now());
        for id in 0..size {
            assert_eq!(herd.wake_up(now), id >= FIRST);
            assert_eq!(
                herd.enter(ClientId(id), WRITER, now, Waker::noop()),
                id < 32
            );
        }
        (herd, now)
    }

    #[test]
    fn connections_that_wake_up_one_by_one_are_no_members() {
        let (mut herd, since) = active(5000);
        assert!(!(0..1000).any(|n| herd.wake_up(since + PAUSE + GAP * n)));
    }

    #[test]
    fn members_take_turns_in_their_order() {
        let (mut herd, since) = active(100);
        for expected in [32..64, 64..96, 96..100] {
            assert!(herd.begin_round(0, since).map(|(id, _)| id.0).eq(expected));
        }
        assert!(!herd.needs_round());
    }

    #[test]
    fn rounds_grow_with_the_turns_of_others_and_with_the_wait() {
        let (mut herd, since) = active(1000);
        assert!(!(0..100).any(|_| herd.was_passed(|| since)));
        let rounds =
            [since, since, since + URGENCY * 2].map(|now| herd.begin_round(0, now).count());
        assert_eq!(rounds, [400, 32, 96]);
        assert_eq!(herd.begin_round(100, since).count(), 100);
    }

    #[test]
    fn a_herd_ends_unless_its_line_is_long() {
        for (size, time, has_ended) in [
            (50, PAUSE, true),
            (200, PAUSE, false),
            (200, CALM, true),
            (1000, CALM, false),
        ] {
            let (mut herd, since) = active(size);
            herd.begin_round(0, since + time).for_each(drop);
            assert_eq!(herd.has_ended(), has_ended, "{size} after {time:?}");
        }
    }

    #[test]
    fn a_member_that_reads_does_not_wait_for_those_that_write() {
        let (mut herd, since) = active(1000);
        let reader = Habit {
            writes: false,
            ..WRITER
        };
        assert!(herd.enter(ClientId(1000), reader, since, Waker::noop()));
    }

    #[test]
    fn members_with_other_pauses_get_every_second_turn() {
        let (mut herd, since) = active(1000);
        let slower = Habit {
            pause: LANES[0],
            ..WRITER
        };
        for id in 1000..1100 {
            assert!(!herd.enter(ClientId(id), slower, since + GAP, Waker::noop()));
        }
        let round: Vec<_> = herd
            .begin_round(0, since + GAP)
            .map(|(id, _)| id.0)
            .collect();
        assert_eq!(round[..4], [32, 1000, 33, 1001]);
    }

    #[test]
    fn only_the_turns_of_a_single_round_make_members() {
        for (size, spared) in [(0, LONG), (1000, BESIDE_LONG)] {
            let (mut herd, since) = active(size);
            assert!(!(0..UNCOUNTED).any(|_| herd.was_passed(|| since)));
            assert!(herd.needs_count());
            herd.begin_count();
            assert_eq!(
                (0..1000).position(|_| herd.was_passed(|| since)),
                Some(spared)
            );
            assert!(!herd.has_ended());
        }
    }
}
