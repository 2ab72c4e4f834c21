//! A line in which small jobs go ahead of large ones, but not for ever (fair queueing).
//!
//! Jobs of equal size keep their order. A job lets smaller ones pass until these have had its size once for each other job in line.
//! In a crowd of large jobs, that doubles the longest wait at most.

use std::collections::BTreeMap;

/// Jobs that wait.
#[derive(Debug)]
pub struct FairLine<T> {
    /// The jobs by place, and then by their number. Each has its size.
    jobs: BTreeMap<(u64, u64), (T, usize)>,
    /// The work that each sender would have got done if all shared the time evenly.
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

    /// The jobs in their order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.jobs.values().map(|(job, _)| job)
    }

    /// Adds a job. Its place is as far behind the front as the job is large.
    pub fn push(&mut self, job: T, size: usize) {
        self.joined += 1;
        let place = self.front + size as u64;
        self.jobs.insert((place, self.joined), (job, size));
    }

    /// Adds a job ahead of all that have a size.
    pub fn push_ahead(&mut self, job: T) {
        self.joined += 1;
        self.jobs.insert((0, self.joined), (job, 0));
    }

    /// Removes the jobs that do not stay.
    pub fn retain(&mut self, mut stays: impl FnMut(&T) -> bool) {
        self.jobs.retain(|_, (job, _)| stays(job));
    }

    /// Takes the next job.
    pub fn pop(&mut self) -> Option<T> {
        let ((place, _), (job, size)) = self.jobs.pop_first()?;
        // A leap to the job's place would put all later jobs behind a crowd that has come together.
        self.front = match self.jobs.len() {
            0 => 0,
            others => place.clamp(self.front, self.front + size.div_ceil(others) as u64),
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
    fn a_small_job_waits_only_for_its_share_of_a_crowd_of_large_ones() {
        for before in [1, 50, 99, 100, 150, 10_001] {
            let mut line = FairLine::default();
            (0..100).for_each(|_| line.push("large", 100_000));
            let next = |line: &mut FairLine<_>| {
                let job = line.pop();
                line.push("large", 100_000);
                job
            };
            (0..before).for_each(|_| _ = next(&mut line));
            line.push("small", 5000);
            assert!((0..7).any(|_| next(&mut line) == Some("small")), "{before}");
        }
    }

    #[test]
    fn endless_small_jobs_leave_a_crowd_of_large_ones_half_of_the_time() {
        let mut line = FairLine::default();
        (0..100).for_each(|_| line.push(100_000, 100_000));
        line.push(5000, 5000);
        let (mut small, mut large) = (0, 0);
        while large < 500 * 100_000
            && let Some(size) = line.pop()
        {
            line.push(size, size);
            match size {
                5000 => small += size,
                _ => large += size,
            }
            assert!(small <= large + 100 * 100_000, "{small} and {large}");
        }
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
