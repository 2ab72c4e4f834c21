//! The way in which a connection's last long answer has left the server.
//!
//! A client on a narrow link takes seconds for a long answer, and holds its memory meanwhile. Clients that are known to be
//! quick need not wait in line behind such clients. Kazoo sends no ping before an answer is complete, so a download is also a
//! sign of life.

use crate::clients::backlog::LARGE_OUTPUT;
use grevy_node::Time;
use std::time::Duration;

/// Answers that the socket takes within this time hardly hold memory.
const QUICK: Duration = Duration::from_millis(50);

/// A connection's last long answer, or several that were sent together.
#[derive(Debug, Default)]
pub(super) struct Download {
    /// Bytes of the answer; 0 if there has been none.
    len: u32,
    began: Time,
    /// Bytes that the socket has yet to take. Negative if the socket has taken so many later bytes.
    left: i64,
    /// The time at which the socket last took a part of the answer.
    moved: Time,
    /// The last time at which a part is known to have reached the client.
    pub delivered: Time,
}

impl Download {
    /// Notes that `unsent` bytes are about to be sent, of which so many are `answers`.
    #[inline]
    pub fn begin(&mut self, unsent: usize, answers: usize, now: impl FnOnce() -> Time) {
        if answers > LARGE_OUTPUT && self.left <= 0 {
            *self = Self {
                len: u32::try_from(answers).unwrap_or(u32::MAX),
                began: now(),
                left: unsent as i64,
                ..*self
            };
        }
    }

    /// Notes that the socket has taken so many bytes.
    #[inline]
    pub fn sent(&mut self, bytes: usize, now: impl FnOnce() -> Time) {
        if self.left > 0 && bytes > 0 {
            self.moved = now();
        }
        self.left -= bytes as i64;
    }

    /// Whether an answer of so many bytes is likely to leave quickly. A far shorter one may only have fitted into the socket.
    pub fn is_quick_for(&self, bytes: usize) -> bool {
        self.left <= 0 && self.moved - self.began <= QUICK && bytes / 4 <= self.len as usize
    }

    /// The last time at which the answer showed that the client is alive.
    pub fn last_sign(&self) -> Time {
        self.moved.max(self.delivered)
    }

    /// Whether nothing behind the answer has reached the client. `in_socket` returns the bytes that are not acknowledged.
    pub fn is_last_delivered(&self, in_socket: impl FnOnce() -> Option<u32>) -> bool {
        self.len > 0 && in_socket().is_some_and(|bytes| self.left + i64::from(bytes) >= 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state after answers of so many KB, which each left in two halves within so many ms.
    fn after(answers: &[(usize, u64)]) -> Download {
        let mut download = Download::default();
        for &(kb, millis) in answers {
            for (unsent, now) in [(kb * 1000, Time(0)), (kb * 500, Time(millis * 1000))] {
                download.begin(unsent, unsent, || now);
                download.sent(kb * 500, || now);
            }
        }
        download
    }

    #[test]
    fn only_the_last_long_answer_tells_whether_a_client_is_quick() {
        let is_quick = |answers| after(answers).is_quick_for(1_000_000);
        assert!(is_quick(&[(900, 4000), (900, 10), (1, 4000)]));
        assert!(!is_quick(&[(900, 10), (900, 4000), (1, 0)]));
        assert!(!is_quick(&[(100, 0)]) && !is_quick(&[]));
    }

    #[test]
    fn events_that_arrive_behind_a_long_answer_are_no_part_of_the_download() {
        let mut download = after(&[(900, 10)]);
        assert!(download.is_last_delivered(|| Some(0)));
        download.sent(100, || Time(99_000));
        assert_eq!(download.moved, Time(10_000));
        let is_last = [5000, 50, 0].map(|bytes| download.is_last_delivered(|| Some(bytes)));
        assert_eq!(is_last, [true, false, false]);
        assert!(!after(&[(9, 10)]).is_last_delivered(|| Some(9000)));
    }
}
