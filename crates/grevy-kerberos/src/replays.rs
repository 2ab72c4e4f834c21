//! Remembers logins, so that nobody can repeat one that was listened to.

use crate::principal::Principal;
use crate::refusal::Refusal;
use crate::time::Time;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::ToString as _;
use core::array;
use core::time::Duration;
use sha2::{Digest as _, Sha256};

/// Most logins that are remembered; they take about 20 MB.
const MAX_MARKS: usize = 1 << 18;
/// Most old logins that a new one makes the server forget. Forgetting all at once would keep other clients waiting.
const AT_ONCE: usize = 64;
/// A principal has at most this multiple of the room that is still free.
const TIMES_FREE: usize = 15;

/// A hash of a principal.
type Owner = [u8; 7];

/// A hash that tells one login from all others.
pub type Mark = [u8; 16];

/// The logins of the last minutes.
#[derive(Debug, Default)]
pub struct Replays {
    marks: BTreeSet<Mark>,
    /// In the order in which they came.
    times: VecDeque<(Time, Mark, Option<Owner>)>,
    /// Number of logins of each principal.
    counts: BTreeMap<Owner, usize>,
}

impl Replays {
    /// Remembers a login for `period`. After that, the time in the login is too old.
    ///
    /// # Errors
    ///
    /// If the login was there before, or if there are too many to remember.
    pub fn remember(&mut self, mark: Mark, now: Time, period: Duration) -> Result<(), Refusal> {
        self.add(None, mark, now, period)
    }

    /// Like [`Replays::remember`], but leaves room for other clients.
    ///
    /// # Errors
    ///
    /// If the login was there before, or if the client has too many.
    pub fn remember_of(
        &mut self,
        client: &Principal,
        mark: Mark,
        now: Time,
        period: Duration,
    ) -> Result<(), Refusal> {
        let hash = Sha256::digest(client.to_string());
        self.add(Some(array::from_fn(|at| hash[at])), mark, now, period)
    }

    fn add(
        &mut self,
        owner: Option<Owner>,
        mark: Mark,
        now: Time,
        period: Duration,
    ) -> Result<(), Refusal> {
        self.forget_old(now, period);
        if self.marks.contains(&mark) {
            return Err(Refusal::Repeated);
        }
        let own = owner.and_then(|owner| self.counts.get(&owner).copied());
        if own.unwrap_or(0) >= TIMES_FREE * (MAX_MARKS - self.marks.len()) {
            return Err(Refusal::TooMany);
        }
        self.marks.insert(mark);
        self.times.push_back((now, mark, owner));
        if let Some(owner) = owner {
            *self.counts.entry(owner).or_default() += 1;
        }
        Ok(())
    }

    fn forget_old(&mut self, now: Time, period: Duration) {
        let least = self.times.len().saturating_sub(AT_ONCE);
        while self.times.len() > least
            && let Some(&(time, old, owner)) = self.times.front()
            && now > time
            && now.distance(time) > period
        {
            self.marks.remove(&old);
            self.times.pop_front();
            if let Some(Entry::Occupied(mut count)) = owner.map(|owner| self.counts.entry(owner)) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_remembered_for_a_while() {
        let mut replays = Replays::default();
        let mut remember = |mark, seconds| {
            let period = Duration::from_secs(600);
            replays.remember([mark; 16], Time::from_seconds(seconds), period)
        };
        assert_eq!(remember(1, 1000), Ok(()));
        assert_eq!(remember(2, 1500), Ok(()));
        assert_eq!(remember(1, 1600), Err(Refusal::Repeated));
        assert_eq!(remember(1, 1601), Ok(()));
        assert_eq!(remember(2, 1601), Err(Refusal::Repeated));
    }

    #[test]
    fn a_client_that_logs_in_without_end_leaves_room_for_others() {
        let mut replays = Replays::default();
        let mut marks = (0_u128..).map(u128::to_be_bytes);
        let mut log_in = |name, seconds| {
            let (client, now) = (Principal::new([name], "EX"), Time::from_seconds(seconds));
            replays.remember_of(&client, marks.next().unwrap(), now, Duration::from_secs(9))
        };
        let accepted = (0..).take_while(|_| log_in("busy", 0).is_ok()).count();
        assert_eq!(accepted, MAX_MARKS / 16 * 15);
        assert_eq!(log_in("quiet", 9), Ok(()));
        assert_eq!(log_in("busy", 9), Err(Refusal::TooMany));
        assert_eq!(log_in("busy", 10), Ok(()));
    }

    #[test]
    fn memory_is_bounded() {
        let mut replays = Replays::default();
        let mut remember = |number: usize, seconds| {
            let mut mark = [0; 16];
            mark[..8].copy_from_slice(&number.to_be_bytes());
            replays.remember(mark, Time::from_seconds(seconds), Duration::from_secs(9))
        };
        for number in 0..MAX_MARKS {
            assert_eq!(remember(number, 0), Ok(()));
        }
        assert_eq!(remember(MAX_MARKS, 9), Err(Refusal::TooMany));
        assert_eq!(remember(MAX_MARKS, 10), Ok(()));
        assert_eq!(replays.marks.len(), MAX_MARKS + 1 - AT_ONCE);
    }
}
