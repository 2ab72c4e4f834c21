//! Tells the answers in a connection's output from its events.
//!
//! Unsent answers keep a client's next requests waiting. Events must not: a busy writer may add them as quickly as they leave.

/// Counts the bytes of answers in an output, from whose front others remove what is sent.
#[derive(Debug, Default)]
pub(super) struct UnsentAnswers {
    /// Bytes of answers in the output when the last one was added, or more.
    answers: usize,
    /// Bytes of the events that were added since.
    events_behind: usize,
}

impl UnsentAnswers {
    /// Returns how many of the `len` bytes in the output are answers at most.
    #[inline]
    pub fn among(&self, len: usize) -> usize {
        self.answers.min(len.saturating_sub(self.events_behind))
    }

    /// Notes that an answer has made the output grow from `before` to `after` bytes.
    #[inline]
    pub fn add(&mut self, before: usize, after: usize) {
        self.answers = self.among(before) + (after - before);
        self.events_behind = 0;
    }

    /// Notes that events of so many bytes were added.
    #[inline]
    pub fn add_events(&mut self, bytes: usize) {
        self.events_behind = self.events_behind.saturating_add(bytes);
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
            [50, 50, 10, 0]
        );
        unsent.add(100, 107);
        assert_eq!(unsent.among(107), 7);
    }
}
