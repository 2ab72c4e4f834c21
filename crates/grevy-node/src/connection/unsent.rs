//! Tells the answers in a connection's output from its events.
//!
//! Unsent answers keep a client's next requests waiting. Events must not: a busy writer may add them as quickly as they leave.

/// Counts the bytes of answers in an output, from whose front others remove what is sent.
#[derive(Debug, Default)]
pub(super) struct UnsentAnswers {
    /// Earlier answers. These get no more, so that their count ends although further answers keep coming.
    older: Answers,
    newer: Answers,
    /// Bytes of the last answer.
    last: usize,
}

/// Some answers, with events between them.
#[derive(Debug, Default)]
struct Answers {
    /// Bytes of these answers in the output when the last one was added, or more.
    bytes: usize,
    /// Bytes of output that were added since.
    behind: usize,
}

impl Answers {
    #[inline]
    fn among(&self, len: usize) -> usize {
        self.bytes.min(len.saturating_sub(self.behind))
    }
}

impl UnsentAnswers {
    /// Returns how many of the `len` bytes in the output are answers at most.
    #[inline]
    pub fn among(&self, len: usize) -> usize {
        self.older.among(len) + self.newer.among(len)
    }

    /// Returns how many of the `len` bytes in the output are events at most.
    #[inline]
    pub fn events_among(&self, len: usize) -> usize {
        len - len.saturating_sub(self.newer.behind).min(self.last)
    }

    /// Notes that an answer has made the output grow from `before` to `after` bytes.
    #[inline]
    pub fn add(&mut self, before: usize, after: usize) {
        if self.older.among(before) == 0 {
            self.older = core::mem::take(&mut self.newer);
        }
        self.last = after - before;
        self.older.behind = self.older.behind.saturating_add(self.last);
        self.newer = Answers {
            bytes: self.newer.among(before) + self.last,
            behind: 0,
        };
    }

    /// Notes that events of so many bytes were added.
    #[inline]
    pub fn add_events(&mut self, bytes: usize) {
        self.older.behind = self.older.behind.saturating_add(bytes);
        self.newer.behind = self.newer.behind.saturating_add(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_count_until_only_later_events_are_left() {
        let mut unsent = UnsentAnswers::default();
        unsent.add_events(1000);
        assert_eq!(unsent.among(1000), 0);
        unsent.add(1000, 1030);
        unsent.add_events(500);
        unsent.add(1530, 1550);
        unsent.add_events(200);
        assert_eq!(
            [1750, 250, 210, 200].map(|len| unsent.among(len)),
            [50, 20, 10, 0]
        );
        unsent.add(100, 107);
        assert_eq!(unsent.among(107), 7);
    }

    #[test]
    fn answers_of_a_watcher_that_keeps_lagging_do_not_add_up() {
        let mut unsent = UnsentAnswers::default();
        for _ in 0..70 {
            unsent.add(1_000_000, 1_001_000);
            unsent.add_events(200_000);
        }
        assert!((4000..=10_000).contains(&unsent.among(1_000_000)));
    }
}
