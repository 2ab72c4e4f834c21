//! The copy of some children, encoded as a list has them.

use super::LOOK;
use crate::ephemeral_type::EphemeralType;
use crate::long_data::LongData;
use crate::znode::Znode;
use alloc::vec::Vec;
use core::mem::take;
use core::ops::Range;
use grevy_proto::Encode as _;

/// Bytes of a length in a list.
const LEN: usize = size_of::<i32>();
/// Bytes of a child's metadata in a list.
const STAT: usize = 68;

/// Tells whether the client may read a child. Details need that for each child, also for those that a filter leaves out.
pub type MayRead<'a> = &'a dyn Fn(&Znode<'_>) -> bool;

/// The content of a list that needs more of each child than its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Details {
    /// Whether the listed children are the ephemeral ones, or the others; `None` lists all.
    pub ephemeral: Option<bool>,
    /// Whether the list has each child's metadata.
    pub stats: bool,
    /// The most bytes for all children's data; `None` if the list has no data.
    pub data: Option<usize>,
}

impl Details {
    fn lists(&self, child: &Znode<'_>) -> bool {
        let is_ephemeral = || matches!(child.kind(), EphemeralType::Ephemeral(_));
        self.ephemeral.is_none_or(|wanted| wanted == is_ephemeral())
    }
}

/// A piece of a list.
#[derive(Debug)]
pub enum ListPiece {
    /// Encoded entries.
    Copied(Vec<u8>),
    /// Long data of one child. The piece before these ends with their length.
    Shared(LongData),
}

impl ListPiece {
    /// The piece's bytes.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Shared(data) => data.bytes(),
        }
    }
}

/// The entries for the children at some places.
#[derive(Debug, Default)]
pub(super) struct Part {
    /// The part's count of changes at the time of the copy; `None` without a copy.
    pub count: Option<u32>,
    /// Number of listed children.
    pub children: usize,
    pub names: Vec<u8>,
    pub stats: Vec<u8>,
    pub data: Vec<ListPiece>,
    /// Bytes of all pieces with data.
    pub data_len: usize,
    /// Whether one of the children may not be read. Then the part has no entries.
    pub is_refused: bool,
}

impl Part {
    /// Copies the children at these places. Returns the copy and the work for it, in bytes.
    pub fn copy(
        parent: &Znode<'_>,
        places: Range<usize>,
        details: Option<&Details>,
        may_read: MayRead<'_>,
    ) -> (Self, usize) {
        let Some(details) = details else {
            let part = Self {
                children: places.len(),
                names: parent.encoded_names(places),
                ..Self::default()
            };
            let work = part.names.len();
            return (part, work);
        };
        let (mut part, mut listed) = (Self::default(), Vec::with_capacity(places.len()));
        let mut work = places.len() * LOOK;
        for child in parent.children_loaded_ahead(places) {
            if !may_read(&child) {
                part.is_refused = true;
                return (part, work);
            }
            listed.extend(Some(child).filter(|child| details.lists(child)));
        }
        part.children = listed.len();
        let names = || listed.iter().map(Znode::name_bytes);
        part.names = Vec::with_capacity(names().map(|name| LEN + name.len()).sum());
        names().for_each(|name| Some(name).encode(&mut part.names));
        if details.stats {
            part.stats = Vec::with_capacity(listed.len() * STAT);
            (listed.iter()).for_each(|child| child.stat().encode(&mut part.stats));
        }
        if details.data.is_some() {
            work += part.copy_data(&listed);
        }
        work += part.names.len() + part.stats.len();
        (part, work)
    }

    /// Adds the children's data. Returns the number of bytes that were copied.
    fn copy_data(&mut self, children: &[Znode<'_>]) -> usize {
        let is_long = |child: &Znode<'_>| child.data_len() >= LongData::SHORTEST;
        let mut copied = 0;
        for run in children.split_inclusive(is_long) {
            let short = run.iter().filter(|child| !is_long(child));
            let len = run.len() * LEN + short.map(Znode::data_len).sum::<usize>();
            let mut bytes = Vec::with_capacity(len);
            for child in run {
                let Some(data) = is_long(child).then(|| child.long_data()).flatten() else {
                    child.data().encode(&mut bytes);
                    continue;
                };
                child.stat().data_length.encode(&mut bytes);
                self.push_data(ListPiece::Copied(take(&mut bytes)));
                self.push_data(ListPiece::Shared(data));
            }
            self.push_data(ListPiece::Copied(bytes));
            copied += len;
        }
        copied
    }

    fn push_data(&mut self, piece: ListPiece) {
        if !piece.bytes().is_empty() {
            self.data_len += piece.bytes().len();
            self.data.push(piece);
        }
    }
}
