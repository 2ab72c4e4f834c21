//! Sessions: when they expire, and which znodes go with them.

use super::watches::{COPIES, LISTED};
use crate::budget::Budget;
use crate::parts::Parts;
use grevy_node::session_clock::SessionClock;
use grevy_node::{Now, Time};
use grevy_proto::SessionId;
use grevy_tree::Tree;
use std::collections::BTreeSet;
use std::fmt;

/// Most ephemeral znodes that are copied with the tree locked.
const AT_ONCE: usize = if cfg!(debug_assertions) { 2 } else { 1024 };
/// A path counts as one more znode for each this many bytes.
const LONG_PATH: usize = 256;

/// Sessions that expire together unless they are heard of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiry {
    /// The time of that, by the server's clock.
    pub at: Time,
    /// Time of the expiry in ms since 1970.
    pub wall_ms: i64,
    /// Ids of the sessions, ascending.
    pub sessions: Vec<SessionId>,
}

/// When local sessions expire, and how many there are; `None` if this server has none
/// (`localSessionsEnabled`).
pub fn local(parts: &Parts) -> Option<(Vec<Expiry>, usize)> {
    let now = parts.clock.now();
    parts.driver.look_at_node(|node| {
        let clock = node.local_clock();
        node.has_local_sessions()
            .then(|| (expiries(clock, now), clock.len()))
    })
}

fn expiries(clock: &SessionClock, now: Now) -> Vec<Expiry> {
    let expiry = |(at, sessions): (Time, &BTreeSet<SessionId>)| Expiry {
        at,
        wall_ms: wall_ms(at, now),
        sessions: sessions.iter().copied().collect(),
    };
    clock.deadlines().map(expiry).collect()
}

/// The sessions, as far as this server keeps track of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tracked {
    /// On a server that lets sessions expire: the sessions by time of expiry, and their number.
    Expiring(Vec<Expiry>, usize),
    /// On a learner: all sessions, with their timeouts in ms.
    Known(Vec<(SessionId, i32)>),
}

/// The sessions now.
pub fn tracked(parts: &Parts) -> Tracked {
    let now = parts.clock.now();
    let expiring = parts.driver.look_at_node(|node| {
        if !node.peer().leads() {
            return None;
        }
        let clock = node.clock();
        Some(Tracked::Expiring(expiries(clock, now), clock.len()))
    });
    expiring.unwrap_or_else(|| {
        let tree = parts.tree.read();
        Tracked::Known(tree.sessions().iter().collect())
    })
}

/// The refusal of a list of ephemeral znodes that would need so many bytes of memory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooLong(u64);

impl fmt::Display for TooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Listing the ephemeral znodes needs about {} MiB, more than a quarter of the server's memory. Count them instead, with mntr.",
            self.0 >> 20
        )
    }
}

/// Like [`ephemerals`], unless the list needs too much memory. The tree stores names, and the list repeats their parents.
pub(crate) fn ephemerals_if_room(parts: &Parts) -> Result<Vec<(SessionId, Vec<String>)>, TooLong> {
    check_room(&parts.tree.read(), Budget::default().watches() as u64)?;
    Ok(ephemerals(parts))
}

fn check_room(tree: &Tree, room: u64) -> Result<(), TooLong> {
    let needed =
        COPIES * tree.all_ephemeral_paths_len() as u64 + LISTED * tree.ephemerals_count() as u64;
    match needed > room {
        true => Err(TooLong(needed)),
        false => Ok(()),
    }
}

/// The ephemeral znodes of each session that has any, ascending.
pub fn ephemerals(parts: &Parts) -> Vec<(SessionId, Vec<String>)> {
    let mut all: Vec<(SessionId, Vec<String>)> = Vec::new();
    let mut next = (SessionId(i64::MIN), 0);
    // Others have their turn with the tree after some znodes.
    loop {
        let tree = parts.tree.read();
        let mut znodes = tree.all_ephemerals(next);
        let mut count = 0;
        while count < AT_ONCE {
            let Some((session, znode)) = znodes.next() else {
                return all;
            };
            let path = znode.path();
            count += 1 + path.len() / LONG_PATH;
            next = (session, znode.number() + 1);
            match all.last_mut().filter(|(last, _)| *last == session) {
                Some((_, paths)) => paths.push(path),
                None => all.push((session, vec![path])),
            }
        }
    }
}

/// Converts a time of the server's clock to one of the wall clock.
pub fn wall_ms(at: Time, now: Now) -> i64 {
    let ahead = i64::try_from(at.millis()).unwrap_or(i64::MAX);
    let passed = i64::try_from(now.time.millis()).unwrap_or(i64::MAX);
    now.wall_ms.saturating_add(ahead - passed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_tree::{create, tree_of};

    #[test]
    fn ephemeral_znodes_count_with_their_whole_paths() {
        let parent = format!("/{}", "p".repeat(100_000));
        let mut tree = tree_of(&[(&parent, b"")]);
        (0..10).for_each(|number| create(&mut tree, &format!("{parent}/{number}"), b"", true));
        assert_eq!(check_room(&tree, 4 << 20), Ok(()));
        let refusal = check_room(&tree, 1 << 20).unwrap_err().to_string();
        assert!(refusal.contains("about 2 MiB"), "{refusal}");
    }
}
