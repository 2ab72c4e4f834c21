//! Tells what a read, or each part of a multiRead, asks for.

use super::dialect::details_of;
use crate::config::NodeConfig;
use alloc::borrow::Cow;
use grevy_proto::dialect::{FilteredList, ListWithStatAndData, Recursive};
use grevy_proto::multi::MultiHeader;
use grevy_proto::request::Read;
use grevy_proto::{Decode as _, OpCode, Reader};
use grevy_tree::Details;

/// One read of one path.
pub(super) struct Wanted<'r> {
    pub op: OpCode,
    pub path: Cow<'r, str>,
    pub content: Content,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Metadata,
    Data,
    /// A list of the children: of all names, or with details.
    Children(Option<Details>),
    /// A recursive list of at most so many paths.
    Descendants(usize),
}

impl<'r> Wanted<'r> {
    /// Decodes the record of a read; `None` if it is malformed, or cannot be a part of a multiRead.
    pub fn decode(op: OpCode, reader: &mut Reader<'r>, config: &NodeConfig) -> Option<Self> {
        let of_list = |request: ListWithStatAndData<'r>| Self {
            op,
            content: Content::Children(details_of(&request, config)),
            path: request.list.path,
        };
        let of_read = |content| move |Read { path, .. }| Self { op, path, content };
        let wanted = match op {
            OpCode::Exists => Read::decode(reader).map(of_read(Content::Metadata)),
            OpCode::GetData => Read::decode(reader).map(of_read(Content::Data)),
            OpCode::GetChildren | OpCode::GetChildren2 => {
                Read::decode(reader).map(of_read(Content::Children(None)))
            }
            OpCode::FilteredList => FilteredList::decode(reader).map(|it| of_list(it.into())),
            OpCode::ListWithStatAndData => ListWithStatAndData::decode(reader).map(of_list),
            OpCode::ListRecursive => Recursive::decode(reader).map(|it| Self {
                op,
                content: Content::Descendants(it.limit()),
                path: it.path,
            }),
            _ => return None,
        };
        wanted.ok()
    }

    /// Whether the read goes through children.
    pub fn lists(&self) -> bool {
        matches!(self.content, Content::Children(_) | Content::Descendants(_))
    }

    /// Decodes the next part of a multiRead; `None` at the end, and at a malformed part.
    pub fn next_part(reader: &mut Reader<'r>, config: &NodeConfig) -> Option<Self> {
        let header = MultiHeader::decode(reader).ok().filter(|it| !it.done)?;
        Self::decode(OpCode::from_wire(header.op)?, reader, config)
    }
}
