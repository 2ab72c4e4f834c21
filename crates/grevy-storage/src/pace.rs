//! Leaves the disk to others while large files are written or read that nobody waits for.
//!
//! The log shares its disk with snapshots and backups. A sync waits for everything that the disk
//! has taken before, and many disks of virtual machines allow only so many bytes a second. So such
//! work is done in small pieces, with a rest after each.

mod settle;

pub use settle::settle;

use std::thread;
use std::time::{Duration, Instant};

/// Bytes in a piece. Writing them takes the disk little longer than syncing a few transactions.
pub const PIECE: usize = 256 << 10;
/// Rest after a piece, as a multiple of the time that the piece took.
const REST: u32 = 2;
/// Longest rest, so that the work gets done even if the disk is slow.
const LONGEST: Duration = Duration::from_millis(10);

/// The pace of one large piece of work.
#[derive(Debug, Default)]
pub struct Pace {
    /// The end of the rest after the last piece.
    rests_until: Option<Instant>,
}

impl Pace {
    /// Does the next piece, once the rest after the last one is over.
    pub fn piece<T>(&mut self, work: impl FnOnce() -> T) -> T {
        self.rest();
        let begin = Instant::now();
        let done = work();
        let end = Instant::now();
        self.rests_until = Some(end + rest_after(end - begin));
        done
    }

    /// Ends a piece that was begun at `begin`, and rests.
    pub fn rest_since(begin: Instant) {
        thread::sleep(rest_after(begin.elapsed()));
    }

    /// Waits until the rest after the last piece is over.
    fn rest(&mut self) {
        if let Some(until) = self.rests_until.take() {
            thread::sleep(until.saturating_duration_since(Instant::now()));
        }
    }

    /// Leaves out the rest after the last piece, because somebody waits for the work.
    pub fn hurry(&mut self) {
        self.rests_until = None;
    }
}

/// Cuts work that goes on in small steps into pieces, and rests after each.
#[derive(Debug)]
pub(crate) struct Pieces {
    /// The end of all rests.
    hurries_from: Instant,
    began: Instant,
    bytes: usize,
}

impl Pieces {
    /// Begins work that goes on without rests once it has taken `patience`.
    pub(crate) fn new(patience: Duration) -> Self {
        let began = Instant::now();
        Self {
            hurries_from: began + patience,
            began,
            bytes: 0,
        }
    }

    /// Counts the bytes of a step, and rests if they complete a piece.
    pub(crate) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= PIECE && self.began < self.hurries_from {
            Pace::rest_since(self.began);
            (self.began, self.bytes) = (Instant::now(), 0);
        }
    }
}

fn rest_after(took: Duration) -> Duration {
    (took * REST).min(LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rests_follow_the_work_up_to_a_limit() {
        let ms = Duration::from_millis;
        let rests = [0, 1, 4, 100].map(|took| rest_after(ms(took)));
        assert_eq!(rests, [0, 2, 8, 10].map(ms));
    }

    #[test]
    fn steps_are_followed_by_a_rest_after_each_piece_while_there_is_time() {
        for (seconds, unrested) in [(3600, PIECE / 2), (0, 5 * PIECE / 2)] {
            let mut pieces = Pieces::new(Duration::from_secs(seconds));
            (0..5).for_each(|_| pieces.count(PIECE / 2));
            assert_eq!(pieces.bytes, unrested);
        }
    }

    #[test]
    fn a_rest_is_left_out_if_somebody_waits() {
        let mut pace = Pace {
            rests_until: Some(Instant::now() + Duration::from_secs(3600)),
        };
        pace.hurry();
        assert_eq!(pace.piece(|| 5), 5);
        assert!(pace.rests_until.is_some());
    }
}
