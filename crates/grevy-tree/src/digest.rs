//! The tree's digest: the sum of a checksum for each znode. Source: `DigestCalculator`, `AdHash`.

use crate::short::copy;
use alloc::vec::Vec;
use crc32fast::Hasher;
use grevy_proto::StatPersisted;

/// Returns a znode's part of the digest: the CRC-32 of path (empty for the root), data and
/// metadata. Znodes below `/zookeeper` add 0, because servers may differ there.
pub(crate) fn node_digest(path: &str, data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
    match counts(path) {
        true => sum(path.as_bytes(), data, stat),
        false => 0,
    }
}

/// Appends the metadata as the checksum has them behind path and data. `stat`: as snapshots have them.
pub(crate) fn append_metadata(text: &mut Vec<u8>, stat: &[u8; META]) {
    // Only the place of the last number differs: that of `pzxid`.
    let (zxids, rest) = stat.split_at(16);
    let (rest, pzxid) = rest.split_at(META - 24);
    let mut meta = [0; META];
    meta[..16].copy_from_slice(zxids);
    meta[16..24].copy_from_slice(pzxid);
    meta[24..].copy_from_slice(rest);
    text.extend_from_slice(&meta);
}

/// The metadata in the order of the checksum, each number with its length in bytes.
#[inline]
fn fields(stat: &StatPersisted) -> [(i64, usize); 9] {
    [
        (stat.czxid.0, 8),
        (stat.mzxid.0, 8),
        (stat.pzxid.0, 8),
        (stat.ctime, 8),
        (stat.mtime, 8),
        (stat.version.into(), 4),
        (stat.cversion.into(), 4),
        (stat.aversion.into(), 4),
        (stat.ephemeral_owner, 8),
    ]
}

#[inline]
fn encoded(stat: &StatPersisted) -> [u8; META] {
    let (mut meta, mut at) = ([0; META], 0);
    for (number, len) in fields(stat) {
        meta[at..at + len].copy_from_slice(&number.to_be_bytes()[8 - len..]);
        at += len;
    }
    meta
}

/// Returns the same checksum for a path in any encoding.
pub(crate) fn sum(path: &[u8], data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
    let meta = encoded(stat);
    let data = data.unwrap_or_default();
    let (meta_at, end) = (path.len() + data.len(), path.len() + data.len() + META);
    let mut joined = [0; JOINED];
    match joined.get_mut(..end) {
        // Hashing one long piece takes half the time of three short ones.
        Some(joined) => {
            copy(path, joined);
            copy(data, &mut joined[path.len()..]);
            joined[meta_at..][..META].copy_from_slice(&meta);
            crc32fast::hash(joined)
        }
        None => {
            let mut crc = Hasher::new();
            crc.update(path);
            crc.update(data);
            crc.update(&meta);
            crc.finalize()
        }
    }
}

/// Whether the znode at `path` is part of the digest.
pub(crate) fn counts(path: impl AsRef<[u8]>) -> bool {
    !path.as_ref().starts_with(b"/zookeeper/")
}

/// Returns the bits of a znode's checksum that change with its metadata alone, whatever its data.
/// A changed bit flips the same bits of a CRC in any text, by its distance from the end.
/// Only valid for znodes that are part of the digest.
pub(crate) fn metadata_change(before: &StatPersisted, after: &StatPersisted) -> u32 {
    let (mut change, mut flips) = (0, &FLIPS[..]);
    for ((before, len), (after, _)) in fields(before).into_iter().zip(fields(after)) {
        // The first byte of the field becomes the lowest one.
        let mut bits = ((before ^ after).cast_unsigned() << (64 - 8 * len)).swap_bytes();
        while bits != 0 {
            change ^= flips[bits.trailing_zeros() as usize];
            bits &= bits - 1;
        }
        flips = &flips[8 * len..];
    }
    change
}

/// The bits of the checksum that each bit of the metadata flips. CRC-32 takes the lowest bit of a byte first.
static FLIPS: [u32; META * 8] = {
    const POLYNOMIAL: u32 = 0xedb8_8320;
    let mut flips = [POLYNOMIAL; META * 8];
    let mut bit = flips.len() - 1;
    while bit > 0 {
        flips[bit - 1] = (flips[bit] >> 1) ^ ((flips[bit] & 1) * POLYNOMIAL);
        bit -= 1;
    }
    flips
};

/// Length of the encoded metadata in bytes.
pub(crate) const META: usize = 60;
/// Buffer for path, data and metadata in bytes; most znodes fit.
const JOINED: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors() {
        let zero = StatPersisted::default();
        for (path, expected) in [
            ("", 68_323_592),
            ("/zookeeper", 1_303_661_912),
            ("/zookeeper/quota", 0),
        ] {
            assert_eq!(node_digest(path, Some(b""), &zero), expected, "{path}");
            assert_eq!(node_digest(path, None, &zero), expected, "{path}");
        }
    }

    #[test]
    fn metadata_changes_alone() {
        let before = StatPersisted {
            cversion: 5,
            ..StatPersisted::default()
        };
        let after = StatPersisted {
            cversion: 6,
            pzxid: grevy_proto::Zxid(77),
            ..before
        };
        for len in [0, 1, 100, 100_000] {
            let data = alloc::vec![7; len];
            let digest = |stat| node_digest("/a/b", Some(&data), stat);
            let expected = digest(&before) ^ digest(&after);
            assert_eq!(metadata_change(&before, &after), expected, "{len}");
        }
    }

    #[test]
    fn each_bit_of_the_metadata_flips_its_bits_of_the_checksum() {
        use grevy_proto::Decode as _;
        let zero = StatPersisted::default();
        let digest = |stat: &StatPersisted| node_digest("/a", Some(b"data"), stat);
        let single = (0..META * 8).map(|bit| {
            let mut bytes = [0; META];
            bytes[bit / 8] = 1 << (bit % 8);
            bytes
        });
        for bytes in single.chain([[0xff; META]]) {
            let stat = StatPersisted::from_bytes(&bytes).unwrap();
            let expected = digest(&zero) ^ digest(&stat);
            assert_eq!(metadata_change(&zero, &stat), expected, "{stat:?}");
        }
    }

    /// Short and long znodes have the checksum of the concatenated parts.
    #[test]
    fn lengths() {
        let stat = StatPersisted {
            version: 3,
            ephemeral_owner: -7,
            ..StatPersisted::default()
        };
        let mut meta = [0; META];
        meta[43] = 3;
        meta[52..].copy_from_slice(&(-7i64).to_be_bytes());
        for len in [0, 1, 60, JOINED - META - 3, JOINED - META - 2, JOINED, 1000] {
            let data = alloc::vec![0xa5; len];
            let whole = [b"/a", &data[..], &meta].concat();
            let expected = crc32fast::hash(&whole);
            assert_eq!(node_digest("/a", Some(&data), &stat), expected, "{len}");
        }
    }
}
