//! A line in which small jobs go ahead of large ones, but not for ever (self-clocked fair queueing).
//!
//! Jobs of equal size keep their order. A large job lets small ones pass until each of their senders has had about as much.

use std::collections::BTreeMap;

/// Jobs that wait.
#[derive(Debug)]
pub struct FairLine<T> {
    /// The jobs by place, and then by their number.
    jobs: BTreeMap<(u64, u64), T>,
    /// The place of the job that was taken last.
    front: u64,
    joined: u64,
}

impl<T> Default for FairLine<T> {
    fn default() -> Self {
        Self {
            jobs: BTreeMap::new(),
            front: 0,
            joined: 0,
        }
    }
}

impl<T> FairLine<T> {
    /// Number of jobs.
    pub fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Whether no job waits.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Adds a job. Its place is as far behind the front as the job is large.
    pub fn push(&mut self, job: T, size: usize) {
        self.joined += 1;
        let place = self.front + size as u64;
        self.jobs.insert((place, self.joined), job);
    }

    /// Adds a job ahead of all that have a size.
    pub fn push_ahead(&mut self, job: T) {
        self.joined += 1;
        self.jobs.insert((0, self.joined), job);
    }

    /// Takes the next job.
    pub fn pop(&mut self) -> Option<T> {
        let ((place, _), job) = self.jobs.pop_first()?;
        self.front = if self.jobs.is_empty() {
            0
        } else {
            place.max(self.front)
        };
        Some(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smaller_jobs_go_first_and_equal_ones_in_their_order() {
        let mut line = FairLine::default();
        for (job, size) in [('a', 9), ('b', 9), ('c', 2), ('d', 9), ('e', 2)] {
            line.push(job, size);
        }
        let order: String = std::iter::from_fn(|| line.pop()).collect();
        assert_eq!(order, "ceabd");
    }

    #[test]
    fn a_large_job_waits_only_until_small_ones_have_had_as_much() {
        let mut line = FairLine::default();
        line.push("large", 100);
        let mut next = || {
            line.push("small", 10);
            line.pop()
        };
        assert_eq!((0..100).position(|_| next() == Some("large")), Some(9));
    }
}
