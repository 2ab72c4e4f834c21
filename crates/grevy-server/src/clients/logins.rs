//! Limits the memory for the logins of all connections together.
//!
//! Each connection has room of its own, which suffices for about thirty ordinary logins. Only further ones need the
//! room that all share. Newcomers can therefore always log in.

use super::socket_memory::add_within;
use grevy_proto::Id;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes of logins that each connection may have in any case.
const OWN: usize = 4 << 10;
/// Memory of an identity besides its names, in bytes.
const IDENTITY: usize = 64;

/// The room that all connections share.
#[derive(Debug)]
pub struct Logins {
    room: usize,
    bytes: AtomicUsize,
}

impl Logins {
    /// Begins with so many bytes of `room`.
    pub fn within(room: usize) -> Self {
        Self {
            room,
            bytes: AtomicUsize::new(0),
        }
    }

    /// Counts a connection's identities. `counted`: its bytes in the shared room.
    /// Returns `false` if further bytes have no room; these are not counted.
    pub fn count(&self, counted: &mut usize, ids: &[Id]) -> bool {
        let each = ids
            .iter()
            .map(|id| IDENTITY + id.scheme.len() + id.id.len());
        let more = each.sum::<usize>().saturating_sub(OWN + *counted);
        let has_room = add_within(&self.bytes, more, self.room);
        if has_room {
            *counted += more;
        }
        has_room
    }

    /// The bytes in the shared room.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Gives back the room of a connection that has ended.
    pub fn end(&self, counted: &mut usize) {
        self.bytes
            .fetch_sub(std::mem::take(counted), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_room_refuses_only_long_logins_until_a_connection_ends() {
        let logins = Logins::within(10_000);
        let long = [Id::new("digest", "u".repeat(14_000))];
        let ordinary = vec![Id::new("digest", "u".repeat(60)); 30];
        let (mut first, mut second) = (0, 0);
        assert!(logins.count(&mut first, &long));
        assert!(!logins.count(&mut second, &long));
        assert!(logins.count(&mut first, &long));
        assert!(logins.count(&mut 0, &ordinary));
        logins.end(&mut first);
        assert!(logins.count(&mut second, &long));
    }
}
