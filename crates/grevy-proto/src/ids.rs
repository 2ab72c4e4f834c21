//! Numeric ids: zxids, epochs, servers, sessions and requests.

use crate::fixed::Fixed;
use crate::jute::{Decode, DecodeError, Encode, Reader};
use alloc::vec::Vec;
use core::fmt;

macro_rules! id {
    ($(#[$meta:meta])* $name:ident($repr:ty)) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $repr);

        impl Fixed for $name {
            const LEN: usize = <$repr>::LEN;

            #[inline]
            fn put(self, place: &mut [u8]) {
                self.0.put(place);
            }
        }
        impl Encode for $name {
            #[inline]
            fn encode(&self, out: &mut Vec<u8>) {
                self.0.encode(out);
            }
        }
        impl Decode<'_> for $name {
            #[inline]
            fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Decode::decode(reader).map(Self)
            }
        }
    };
}

id! {
    /// A transaction's id: the leader's epoch in the high 32 bits, a counter in the low 32. Signed,
    /// so that -1 ("no history") comes before all others.
    Zxid(i64)
}
id! {
    /// A server's id in its ensemble (`myid`), from 0 to 254.
    ServerId(i64)
}
id! {
    /// A session's id. The high byte is the id of the server that created the session.
    SessionId(i64)
}
id! {
    /// A client's id for one of its requests (called cxid in logs). Some negative ids have a
    /// special meaning.
    Xid(i32)
}

/// A leader's term of office.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Epoch(pub u32);

impl Epoch {
    /// The last possible epoch: zxids of later ones would be negative.
    pub const MAX: Self = Self(i32::MAX.cast_unsigned());

    /// The next epoch; `None` after the last.
    pub fn next(self) -> Option<Self> {
        (self < Self::MAX).then(|| Self(self.0 + 1))
    }
}

impl Zxid {
    /// The zxid before all transactions.
    pub const ZERO: Self = Self(0);

    /// The zxid of the `counter`-th transaction in `epoch`.
    pub fn new(epoch: Epoch, counter: u32) -> Self {
        Self(((u64::from(epoch.0) << 32) | u64::from(counter)).cast_signed())
    }

    /// The epoch of the leader that proposed the transaction.
    pub fn epoch(self) -> Epoch {
        Epoch((self.0.cast_unsigned() >> 32) as u32)
    }

    /// The position of the transaction in its epoch, from 1.
    pub fn counter(self) -> u32 {
        self.0 as u32
    }

    /// The next zxid of the same epoch; after the last one, the first of the next epoch.
    pub fn next(self) -> Self {
        match self.counter() {
            u32::MAX => Self::new(Epoch(self.epoch().0.wrapping_add(1)), 1),
            _ => Self(self.0.wrapping_add(1)),
        }
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:x}", self.0)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:x}", self.0)
    }
}

impl SessionId {
    /// No session: a client sends this to open a new one.
    pub const NONE: Self = Self(0);

    /// Computes the password that resumes this session. As in Java servers, these are the first 16
    /// bytes of `java.util.Random` with the seed id XOR 0xB3415C00. Sessions can therefore move
    /// between Java and Grevy servers. Source: `ZooKeeperServer.generatePasswd`.
    pub fn password(self) -> [u8; 16] {
        const MULTIPLIER: u64 = 0x5_DEEC_E66D;
        const MASK: u64 = (1 << 48) - 1;
        let mut seed = (self.0.cast_unsigned() ^ 0xB341_5C00 ^ MULTIPLIER) & MASK;
        let mut password = [0; 16];
        for word in password.as_chunks_mut().0 {
            seed = seed.wrapping_mul(MULTIPLIER).wrapping_add(0xB) & MASK;
            *word = ((seed >> 16) as u32).to_le_bytes();
        }
        password
    }
}

impl Xid {
    /// Marks a watch event.
    pub const NOTIFICATION: Self = Self(-1);
    /// Marks a ping and its reply.
    pub const PING: Self = Self(-2);
    /// Marks an authentication packet and its reply.
    pub const AUTH: Self = Self(-4);
    /// Marks the request that restores watches after a reconnect.
    pub const SET_WATCHES: Self = Self(-8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxid_parts() {
        let zxid = Zxid::new(Epoch(3), 5);
        assert_eq!(zxid, Zxid(0x3_0000_0005));
        assert_eq!((zxid.epoch(), zxid.counter()), (Epoch(3), 5));
        assert_eq!(zxid.next(), Zxid(0x3_0000_0006));
        assert_eq!(Zxid(0x3_ffff_ffff).next(), Zxid(0x4_0000_0001));
        assert!(Zxid(-1) < Zxid::ZERO);
    }

    /// Compares with bytes that a JVM computed.
    #[test]
    fn password_is_javas_random() {
        for (id, expected) in PASSWORDS {
            assert_eq!(SessionId(*id).password(), *expected, "session {id:#x}");
        }
    }

    const PASSWORDS: &[(i64, [u8; 16])] = include!("../testdata/passwords.in");
}
