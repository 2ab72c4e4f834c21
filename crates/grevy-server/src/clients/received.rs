//! Limits the requests that are received and not handled yet.
//!
//! A connection takes up to 64 KiB from its socket before it knows whether these requests must wait. Thousands of busy
//! clients would fill the memory that way. Once the room is used up, connections take little more than their next
//! request, and need a [pass](super::uploads) unless that is short. All else stays in the sockets.

use super::uploads::{Kind, LONG, Upload};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes that each connection may hold in any case.
const OWN: usize = 16 << 10;
/// Bytes behind the next request that a connection receives while the room is used up.
const SIP: usize = 4 << 10;
/// Most bytes that a connection holds in order to find its pings.
const AHEAD: usize = 1 << 20;

/// The buffers of all connections.
#[derive(Debug)]
pub struct Received {
    room: usize,
    bytes: AtomicUsize,
}

impl Received {
    /// Begins with so many bytes of `room`.
    pub fn within(room: usize) -> Self {
        Self {
            room,
            bytes: AtomicUsize::new(0),
        }
    }

    /// Counts a buffer whose size has changed.
    pub fn resize(&self, before: usize, after: usize) {
        self.bytes
            .fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
    }

    /// The most bytes that a connection may receive at once. `missing` tells how many its next request lacks.
    #[inline]
    pub fn most(&self, missing: impl FnOnce() -> usize) -> usize {
        match self.exceeds(self.room) {
            true => missing() + SIP,
            false => usize::MAX,
        }
    }

    /// Whether the rest of this request may be received only with a pass.
    pub fn needs_pass(&self, kind: Kind, upload: Upload) -> bool {
        kind == Kind::Write && upload.len >= LONG || upload.len > OWN && self.exceeds(self.room)
    }

    /// Whether a buffer with this `capacity` may be filled up to `len` bytes in order to find pings.
    pub fn has_room_ahead(&self, len: usize, capacity: usize) -> bool {
        len <= capacity.max(OWN) || len <= AHEAD && !self.exceeds(self.room / 4)
    }

    fn exceeds(&self, bytes: usize) -> bool {
        self.bytes.load(Ordering::Relaxed) > bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: usize = 16 << 20;

    #[test]
    fn connections_take_less_only_while_the_room_is_used_up() {
        let all = Received::within(ROOM);
        let passes = |kind| {
            [OWN, OWN + 1, LONG].map(|len| all.needs_pass(kind, Upload { len, received: 20 }))
        };
        all.resize(0, ROOM + 1);
        assert_eq!(all.most(|| 100), 100 + SIP);
        assert_eq!(Kind::ALL.map(passes), [[false, true, true]; 2]);
        all.resize(ROOM + 1, ROOM);
        assert_eq!(all.most(|| 100), usize::MAX);
        assert_eq!(passes(Kind::Read), [false; 3]);
        assert_eq!(passes(Kind::Write), [false, false, true]);
    }

    #[test]
    fn looks_for_pings_leave_most_of_the_room_to_others() {
        let all = Received::within(ROOM);
        assert!(all.has_room_ahead(AHEAD, 0) && !all.has_room_ahead(AHEAD + 1, 0));
        all.resize(0, ROOM / 2);
        assert!(all.has_room_ahead(OWN, 0) && !all.has_room_ahead(OWN + 1, 0));
        assert!(all.has_room_ahead(2 * AHEAD, 2 * AHEAD));
    }
}
