//! The text in the znodes of a quota. Each transaction below the quota reads it, so only [`StatsTrack`] copies names.

use super::{QuotaLimits, QuotaUsage};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt::{self, Write};

/// Longest part of a limits or usage znode's data that is read, in bytes. It is read with each
/// transaction below the quota. All four numbers need 125 bytes at most.
const LONGEST: usize = 256;

/// The numbers in a limits or usage znode's data, by name: `count=5,bytes=10`. Further numbers
/// follow as in `count=5,bytes=10=;byteHardLimit=20;countHardLimit=10`: the stray `=` hides them
/// from parsers of 3.4. Source: `StatsTrack`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatsTrack {
    values: BTreeMap<Box<str>, i64>,
}

impl StatsTrack {
    /// Key for the number of znodes.
    pub const COUNT: &str = "count";
    /// Key for the bytes of data.
    pub const BYTES: &str = "bytes";
    /// Key for the enforced limit on znodes.
    pub const COUNT_HARD: &str = "countHardLimit";
    /// Key for the enforced limit on bytes of data.
    pub const BYTES_HARD: &str = "byteHardLimit";

    /// Parses a znode's data. Clients may write anything there: entries that are not a name with a
    /// number are skipped, and so is everything after the first 256 bytes.
    pub fn parse(data: Option<&[u8]>) -> Self {
        let text = text(data);
        let values = entries(&text).map(|(key, value)| (key.into(), value));
        Self {
            values: values.collect(),
        }
    }

    /// Returns a number; -1 if it is missing.
    pub fn get(&self, key: &str) -> i64 {
        self.values.get(key).copied().unwrap_or(-1)
    }

    /// Sets a number.
    pub fn set(&mut self, key: &str, value: i64) {
        self.values.insert(key.into(), value);
    }
}

/// Writes count and bytes first, even if missing, then the others in order of their names.
impl fmt::Display for StatsTrack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, bytes) = (self.get(Self::COUNT), self.get(Self::BYTES));
        let all = self.values.iter().map(|(key, value)| (&**key, *value));
        let others = all.filter(|(key, _)| !matches!(*key, Self::COUNT | Self::BYTES));
        write(f, QuotaUsage { count, bytes }, others)
    }
}

/// Returns the part of a znode's data that is read.
pub(crate) fn read_part(data: Option<&[u8]>) -> &[u8] {
    let data = data.unwrap_or_default();
    &data[..data.len().min(LONGEST)]
}

/// Reads the data of a limits znode.
pub(crate) fn limits_in(data: Option<&[u8]>) -> QuotaLimits {
    let mut limits = QuotaLimits::default();
    for (key, value) in entries(&text(data)) {
        let limit = match key {
            StatsTrack::COUNT => &mut limits.count,
            StatsTrack::BYTES => &mut limits.bytes,
            StatsTrack::COUNT_HARD => &mut limits.count_hard,
            StatsTrack::BYTES_HARD => &mut limits.bytes_hard,
            _ => continue,
        };
        *limit = (value > -1).then_some(value);
    }
    limits
}

/// Reads the data of a usage znode.
pub(crate) fn usage_in(data: Option<&[u8]>) -> QuotaUsage {
    read_usage(&text(data), |_, _| {})
}

/// Adds to the numbers in the data of a usage znode. Returns the sums, and the new data.
pub(crate) fn added(data: Option<&[u8]>, count: i64, bytes: i64) -> (QuotaUsage, String) {
    let (text, mut others) = (text(data), BTreeMap::new());
    let before = read_usage(&text, |key, value| _ = others.insert(key, value));
    let usage = QuotaUsage {
        count: before.count.wrapping_add(count),
        bytes: before.bytes.wrapping_add(bytes),
    };
    let mut new = String::with_capacity(LONGEST);
    // A string takes any text.
    let _ = write(&mut new, usage, others.into_iter());
    (usage, new)
}

/// Reads a usage, and gives all further numbers to `other`.
fn read_usage<'a>(text: &'a str, mut other: impl FnMut(&'a str, i64)) -> QuotaUsage {
    let (mut count, mut bytes) = (-1, -1);
    for (key, value) in entries(text) {
        match key {
            StatsTrack::COUNT => count = value,
            StatsTrack::BYTES => bytes = value,
            _ => other(key, value),
        }
    }
    QuotaUsage { count, bytes }
}

fn text(data: Option<&[u8]>) -> Cow<'_, str> {
    let data = read_part(data);
    // The strict check is several times as fast.
    str::from_utf8(data).map_or_else(|_| String::from_utf8_lossy(data), Cow::Borrowed)
}

/// Returns the names with their numbers. The last of equal names counts.
fn entries(text: &str) -> impl Iterator<Item = (&str, i64)> {
    let mut start = 0;
    // Searching for characters takes several times as long in such short texts.
    let pairs = text.as_bytes().split(|byte| matches!(byte, b',' | b';'));
    pairs.filter_map(move |pair| {
        let at = start;
        start += pair.len() + 1;
        let mut lengths = pair.split(|byte| *byte == b'=').map(<[u8]>::len);
        let (key, value) = (lengths.next()?, lengths.next()?);
        let value = match &text[at + key + 1..][..value] {
            "" => -1,
            value => value.parse().ok()?,
        };
        Some((&text[at..at + key], value))
    })
}

fn write<'a>(
    out: &mut impl Write,
    usage: QuotaUsage,
    others: impl Iterator<Item = (&'a str, i64)>,
) -> fmt::Result {
    write!(out, "count={},bytes={}", usage.count, usage.bytes)?;
    for (n, (key, value)) in others.enumerate() {
        if n == 0 {
            out.write_char('=')?;
        }
        write!(out, ";{key}={value}")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use proptest::prelude::*;

    #[test]
    fn texts() {
        for (text, written) in [
            ("", "count=-1,bytes=-1"),
            ("count=5,bytes=10", "count=5,bytes=10"),
            ("bytes=10,count=5", "count=5,bytes=10"),
            ("count=,bytes=10", "count=-1,bytes=10"),
            (
                "count=1,bytes=2=;countHardLimit=10;byteHardLimit=20",
                "count=1,bytes=2=;byteHardLimit=20;countHardLimit=10",
            ),
            ("count=1;;bytes=2,", "count=1,bytes=2"),
            ("count=x,bytes=2", "count=-1,bytes=2"),
            ("nonsense", "count=-1,bytes=-1"),
            ("zebra=1", "count=-1,bytes=-1=;zebra=1"),
        ] {
            let track = StatsTrack::parse(Some(text.as_bytes()));
            assert_eq!(track.to_string(), written, "{text}");
        }
        assert_eq!(StatsTrack::parse(None), StatsTrack::default());
        assert_eq!(
            StatsTrack::parse(Some(b"\xff=\xff,count=3")).get("count"),
            3
        );
    }

    proptest! {
        #[test]
        fn all_ways_to_read_a_text_agree(
            text in "((count|bytes|countHardLimit|byteHardLimit|é|a|)=?(-?[0-9]{1,20}|é|)=?[,;]?){0,30}",
            (count, bytes) in any::<(i64, i64)>(),
        ) {
            let data = Some(text.as_bytes());
            let mut track = StatsTrack::parse(data);
            let limit = |key| Some(track.get(key)).filter(|limit| *limit > -1);
            let limits = QuotaLimits {
                count: limit(StatsTrack::COUNT),
                bytes: limit(StatsTrack::BYTES),
                count_hard: limit(StatsTrack::COUNT_HARD),
                bytes_hard: limit(StatsTrack::BYTES_HARD),
            };
            prop_assert_eq!(limits_in(data), limits);
            prop_assert_eq!(usage_in(data), added(data, 0, 0).0);
            for (key, more) in [(StatsTrack::COUNT, count), (StatsTrack::BYTES, bytes)] {
                track.set(key, track.get(key).wrapping_add(more));
            }
            prop_assert_eq!(added(data, count, bytes).1, track.to_string());
        }
    }
}
