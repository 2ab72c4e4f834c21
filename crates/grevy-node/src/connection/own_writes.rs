//! Tells how much a client's writes under way may add to the answer of a read behind them.

use crate::effort;
use crate::request::named_path;
use grevy_proto::{Id, OpCode};

/// Writes of up to this many bytes count for every read. Looking at their paths would cost more than it saves.
const SHORT: usize = 1024;

/// A summary of writes. Each length is that of the longest one, in bytes.
#[derive(Debug, Default)]
pub(super) struct OwnWrites {
    /// Bytes that may show in any answer: all but the long values of single writes.
    anywhere: usize,
    /// Bytes of these values.
    value: usize,
    /// Bytes that the client's logins add to access control lists.
    logins: usize,
    /// The [`bit`] of each path with such a value.
    paths: u64,
}

impl OwnWrites {
    /// Adds a write of a client with these identities.
    #[inline]
    pub fn add(&mut self, op: OpCode, record: &[u8], ids: &[Id]) {
        let mut anywhere = record.len();
        if record.len() > SHORT
            && let Some(path) = named_path(op, record)
        {
            anywhere = anywhere.min(path.len() + effort::of_record(op, record));
            self.value = self.value.max(record.len());
            self.paths |= bit(path);
        }
        self.anywhere = self.anywhere.max(anywhere);
        self.logins = self.logins.max(effort::of_logins(op, record, ids));
    }

    /// Returns the most bytes that one of the writes adds to the answer for a znode of this read.
    #[inline]
    pub fn shown_by(&self, op: OpCode, record: &[u8]) -> usize {
        let shows_value = match op {
            OpCode::GetAcl => return self.anywhere + self.logins,
            _ if self.paths == 0 => false,
            OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList => false,
            OpCode::GetData => named_path(op, record).is_some_and(|it| self.paths & bit(it) != 0),
            _ => true,
        };
        self.anywhere.max(if shows_value { self.value } else { 0 })
    }
}

/// Returns one of 64 bits for a path. Digits and signs do not count, because a sequential create appends a number.
fn bit(path: &[u8]) -> u64 {
    let counted = path
        .iter()
        .take(SHORT)
        .filter(|it| !it.is_ascii_digit() && **it != b'-');
    1 << (counted.map(|it| u32::from(*it)).sum::<u32>() % u64::BITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequential_znode_has_the_bit_of_its_create() {
        for path in ["/q/job0000000007", "/q/job-2147483648"] {
            assert_eq!(bit(path.as_bytes()), bit(b"/q/job"));
        }
    }
}
