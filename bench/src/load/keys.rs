//! Names the znodes of the load: `/bench/d00012/n000012345`, with 1000 znodes per directory.

use crate::client::{Client, Pool};
use crate::failure::Result;
use std::time::Duration;

/// Number of znodes in a directory.
const FANOUT: u64 = 1000;
const TEMPLATE: &[u8; 24] = b"/bench/d00000/n000000000";
/// Time limit for opening sessions.
const PATIENCE: Duration = Duration::from_secs(60);
const ROOT: &str = "/bench";

/// Makes paths from numbers, in a reused buffer.
#[derive(Clone)]
pub struct KeyPath([u8; 24]);

impl Default for KeyPath {
    fn default() -> KeyPath {
        KeyPath(*TEMPLATE)
    }
}

impl KeyPath {
    /// Returns the path of znode `number`.
    #[inline]
    pub fn of(&mut self, number: u64) -> &[u8; 24] {
        digits(&mut self.0[8..13], number / FANOUT);
        digits(&mut self.0[15..24], number);
        &self.0
    }
}

/// Returns the path of znode `number` as text.
pub fn key(number: u64) -> String {
    String::from_utf8_lossy(KeyPath::default().of(number)).into_owned()
}

/// Creates the directories for `count` znodes.
pub fn make_directories(client: &mut Client, count: u64) -> Result<()> {
    client.ensure(ROOT, b"")?;
    for directory in 0..count.div_ceil(FANOUT) {
        client.ensure(&format!("{ROOT}/d{directory:05}"), b"")?;
    }
    Ok(())
}

/// Opens `count` sessions, a few at a time.
pub fn open(server: std::net::SocketAddr, count: usize) -> Result<Pool> {
    Pool::open(server, count, 16, PATIENCE)?.whole()
}

/// Fills `into` with the decimal digits of `number`, with leading zeros.
#[inline]
pub fn digits(into: &mut [u8], mut number: u64) {
    for place in into.iter_mut().rev() {
        *place = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_become_paths() {
        let cases = [
            (0, "/bench/d00000/n000000000"),
            (999, "/bench/d00000/n000000999"),
            (12_345, "/bench/d00012/n000012345"),
            (99_999_999, "/bench/d99999/n099999999"),
        ];
        for (number, expected) in cases {
            assert_eq!(key(number), expected);
        }
    }
}
