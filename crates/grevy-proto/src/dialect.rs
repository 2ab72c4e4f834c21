//! The operations that ClickHouse Keeper has beyond ZooKeeper's, and how its clients find them.
//! Sources: `ZooKeeperCommon.cpp`, `KeeperFeatureFlags.h`, `KeeperConstants.h` of ClickHouse.

use crate::code::ErrorCode;
use crate::jute::{Decode, DecodeError, Encode, Reader};
use crate::multi::{MultiHeader, MultiOp, decode_op};
use crate::op::OpCode;
use crate::request::{Check, Create, Delete};
use crate::stat::Stat;
use alloc::borrow::Cow;
use alloc::vec::Vec;

/// The path under which a Keeper tells its [`Feature`]s.
pub const FEATURE_FLAGS: &str = "/keeper/feature_flags";
/// The path under which a Keeper tells older clients how much of the dialect it speaks.
pub const API_VERSION: &str = "/keeper/api_version";
/// The path under which a Keeper tells the longest request that it takes.
pub const MAX_REQUEST_SIZE: &str = "/keeper/max_request_size";
/// The path under which a Keeper tells where it stands.
pub const AVAILABILITY_ZONE: &str = "/keeper/availability_zone";

/// Something that a server can do. The value is the number of its flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Feature {
    /// Lists of all children, or of one kind.
    FilteredList = 0,
    /// Several reads in one request, answered in Keeper's form.
    MultiRead = 1,
    /// The check that a znode does not exist.
    CheckNotExists = 2,
    /// The creation that leaves an existing znode alone.
    CreateIfNotExists = 3,
    /// The deletion of a znode with everything below it.
    RemoveRecursive = 4,
    /// Watches that reads within a multiRead set.
    MultiWatches = 5,
    /// The check of a Stat.
    CheckStat = 6,
    /// Persistent watches.
    PersistentWatches = 7,
    /// create2.
    CreateWithStats = 8,
    /// The deletion that leaves a znode alone if it cannot be deleted.
    TryRemove = 9,
    /// Lists with the Stat and the data of each child.
    ListWithStatAndData = 10,
    /// Lists of all descendants.
    ListRecursive = 11,
    /// createTTL.
    CreateTtl = 12,
    /// createContainer.
    CreateContainer = 13,
    /// The path [`MAX_REQUEST_SIZE`].
    MaxRequestSize = 14,
}

/// Returns the content of [`FEATURE_FLAGS`]: the first feature is the highest bit of the first byte.
pub fn feature_flags(features: impl IntoIterator<Item = Feature>) -> [u8; 2] {
    let flags = features
        .into_iter()
        .fold(0, |flags, feature| flags | 0x8000 >> feature as u8);
    u16::to_be_bytes(flags)
}

/// The children that a list is to have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// All.
    All = 0,
    /// Those that are not ephemeral.
    Lasting = 1,
    /// Those that are ephemeral.
    Ephemeral = 2,
}

impl Encode for Kind {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl Decode<'_> for Kind {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.take(1)? {
            [0] => Ok(Self::All),
            [1] => Ok(Self::Lasting),
            [2] => Ok(Self::Ephemeral),
            other => Err(DecodeError::UnknownValue(
                other.first().copied().unwrap_or_default().into(),
            )),
        }
    }
}

record! {
    /// Record of filteredList.
    pub struct FilteredList<'a> {
        /// The parent's path.
        pub path: Cow<'a, str>,
        /// Whether to watch the children.
        pub watch: bool,
        /// The children to list.
        pub kind: Kind,
    }
}

record! {
    /// Record of listWithStatAndData.
    pub struct ListWithStatAndData<'a> {
        /// The children to list.
        pub list: FilteredList<'a>,
        /// Whether to add their Stats.
        pub stat: bool,
        /// Whether to add their data.
        pub data: bool,
    }
}

record! {
    /// Record of listRecursive and removeRecursive.
    pub struct Recursive<'a> {
        /// The path of the topmost znode.
        pub path: Cow<'a, str>,
        /// The most znodes to list or to delete; an unsigned number.
        pub limit: i32,
    }
}

impl<'a> From<FilteredList<'a>> for ListWithStatAndData<'a> {
    /// Asks for the same children, with neither metadata nor data.
    fn from(list: FilteredList<'a>) -> Self {
        let (stat, data) = (false, false);
        Self { list, stat, data }
    }
}

impl Recursive<'_> {
    /// The limit as a number of znodes.
    pub fn limit(&self) -> usize {
        self.limit.cast_unsigned() as usize
    }
}

record! {
    /// Record of checkStat.
    pub struct CheckStat<'a> {
        /// The znode's path.
        pub path: Cow<'a, str>,
        /// The expected version; -1 for any.
        pub version: i32,
        /// The expected Stat; -1 in a field for any value.
        pub stat: Stat,
    }
}

/// One part of a write in the dialect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part<'a> {
    /// An operation that ZooKeeper knows.
    Usual(MultiOp<'a>),
    /// checkNotExists.
    CheckNotExists(Check<'a>),
    /// createIfNotExists.
    CreateIfNotExists(Create<'a>),
    /// removeRecursive.
    RemoveRecursive(Recursive<'a>),
    /// checkStat.
    CheckStat(CheckStat<'a>),
    /// tryRemove.
    TryRemove(Delete<'a>),
}

impl Part<'_> {
    /// The path of the part's znode.
    pub fn path(&self) -> &str {
        match self {
            Self::Usual(op) => op.path(),
            Self::CheckNotExists(check) => &check.path,
            Self::CreateIfNotExists(create) => &create.path,
            Self::RemoveRecursive(request) => &request.path,
            Self::CheckStat(check) => &check.path,
            Self::TryRemove(delete) => &delete.path,
        }
    }
}

/// Decodes the parts of a multi in the dialect. It has no reads.
///
/// # Errors
/// If a part is malformed, or may not be in a multi.
pub fn decode_parts<'a>(reader: &mut Reader<'a>) -> Result<Vec<Part<'a>>, DecodeError> {
    core::iter::from_fn(|| decode_part(reader).transpose()).collect()
}

/// Decodes the next part of a multi in the dialect; `None` at the end.
///
/// # Errors
/// If the part is malformed, or may not be in a multi.
#[inline]
pub fn decode_part<'a>(reader: &mut Reader<'a>) -> Result<Option<Part<'a>>, DecodeError> {
    let header = MultiHeader::decode(reader)?;
    if header.done {
        return Ok(None);
    }
    Ok(Some(match OpCode::from_wire(header.op) {
        Some(OpCode::CheckNotExists) => Part::CheckNotExists(Decode::decode(reader)?),
        Some(OpCode::CreateIfNotExists) => Part::CreateIfNotExists(Decode::decode(reader)?),
        Some(OpCode::RemoveRecursive) => Part::RemoveRecursive(Decode::decode(reader)?),
        Some(OpCode::CheckStat) => Part::CheckStat(Decode::decode(reader)?),
        Some(OpCode::TryRemove) => Part::TryRemove(Decode::decode(reader)?),
        _ => match decode_op(header.op, reader)? {
            MultiOp::Read(..) => return Err(DecodeError::UnknownValue(header.op)),
            op => Part::Usual(op),
        },
    }))
}

/// Returns a request as the only part of a multi.
pub fn alone(op: OpCode, record: &[u8]) -> Vec<u8> {
    let mut multi = MultiHeader::result(op).to_bytes();
    multi.extend_from_slice(record);
    MultiHeader::END.encode(&mut multi);
    multi
}

/// Decides check, checkNotExists and checkStat for a znode with the Stat `found`.
///
/// # Errors
/// The code to refuse the request with.
pub fn judge(
    op: OpCode,
    version: i32,
    expected: Option<&Stat>,
    found: Option<&Stat>,
) -> Result<(), ErrorCode> {
    let fits = |stat: &Stat| version == -1 || version == stat.version;
    match (op, found) {
        (OpCode::CheckNotExists, Some(stat)) if fits(stat) => Err(ErrorCode::NodeExists),
        (OpCode::CheckNotExists, _) => Ok(()),
        (_, None) => Err(ErrorCode::NoNode),
        (_, Some(stat)) => match fits(stat) && expected.is_none_or(|it| agrees(stat, it)) {
            true => Ok(()),
            false => Err(ErrorCode::BadVersion),
        },
    }
}

/// Whether a znode has the expected Stat.
fn agrees(stat: &Stat, expected: &Stat) -> bool {
    let longs = |stat: &Stat| {
        let Stat { ctime, mtime, .. } = *stat;
        let owner = stat.ephemeral_owner.0;
        [
            stat.czxid.0,
            stat.mzxid.0,
            stat.pzxid.0,
            ctime,
            mtime,
            owner,
        ]
    };
    let ints = |stat: &Stat| {
        [
            stat.version,
            stat.cversion,
            stat.aversion,
            stat.data_length,
            stat.num_children,
        ]
        .map(i64::from)
    };
    let fits = |(is, expected): (i64, i64)| expected == -1 || expected == is;
    let pairs = longs(stat).into_iter().zip(longs(expected));
    pairs
        .chain(ints(stat).into_iter().zip(ints(expected)))
        .all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{SessionId, Zxid};

    #[test]
    fn flags_have_the_bits_that_clickhouse_reads() {
        assert_eq!(feature_flags([]), [0, 0]);
        assert_eq!(feature_flags([Feature::FilteredList]), [0x80, 0]);
        let few = [Feature::PersistentWatches, Feature::CreateWithStats];
        assert_eq!(feature_flags(few), [0x01, 0x80]);
        assert_eq!(feature_flags([Feature::MaxRequestSize]), [0, 0x02]);
    }

    #[test]
    fn requests_have_the_bytes_that_clickhouse_sends() {
        let list = FilteredList {
            path: "/a".into(),
            watch: true,
            kind: Kind::Ephemeral,
        };
        assert_eq!(list.to_bytes(), b"\0\0\0\x02/a\x01\x02");
        let more = ListWithStatAndData {
            list,
            stat: true,
            data: false,
        };
        assert_eq!(more.to_bytes(), b"\0\0\0\x02/a\x01\x02\x01\0");
        assert_eq!(ListWithStatAndData::from_bytes(&more.to_bytes()), Ok(more));
        let recursive = Recursive::from_bytes(b"\0\0\0\x02/a\xff\xff\xff\xff");
        assert_eq!(recursive.map(|it| it.limit()), Ok(u32::MAX as usize));
        let unknown = FilteredList::from_bytes(b"\0\0\0\x02/a\0\x03");
        assert_eq!(unknown, Err(DecodeError::UnknownValue(3)));
    }

    #[test]
    fn each_field_of_an_expected_stat_counts_unless_it_is_minus_one() {
        let any = Stat {
            czxid: Zxid(-1),
            mzxid: Zxid(-1),
            ctime: -1,
            mtime: -1,
            version: -1,
            cversion: -1,
            aversion: -1,
            ephemeral_owner: SessionId(-1),
            data_length: -1,
            num_children: -1,
            pzxid: Zxid(-1),
        };
        let is = Stat::default();
        assert!(agrees(&is, &any));
        assert!(agrees(&is, &is));
        let bytes = any.to_bytes();
        // The last byte of each field.
        for at in [7, 15, 23, 31, 35, 39, 43, 51, 55, 59, 67] {
            let mut bytes = bytes.clone();
            bytes[at] = 7;
            let other = Stat::from_bytes(&bytes).expect("a Stat");
            assert!(!agrees(&is, &other), "byte {at}");
        }
    }
}
