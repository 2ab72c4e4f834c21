//! Parser of a snapshot's body, item by item, for tools and tests. A server's own loader may store
//! the items in better ways.
//! Source: `SerializeUtils.deserializeSnapshot`, `DataTree.deserialize`.

use super::Fed;
use crate::recovery::Rejected;
use grevy_proto::{Acl, Decode, DecodeError, Reader, SessionId, StatPersisted};
use std::borrow::Cow;

/// An item of a body. They come in this order: sessions, lists, nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item<'a> {
    /// A session that was open.
    Session {
        /// Its id.
        id: SessionId,
        /// Its timeout in ms.
        timeout: i32,
    },
    /// An access control list.
    Acl {
        /// The id by which nodes refer to it in this file.
        id: i64,
        /// The list.
        list: Vec<Acl>,
    },
    /// A node; parents come before their children.
    Node {
        /// Its path; empty for the root.
        path: Cow<'a, str>,
        /// Its data.
        data: Option<&'a [u8]>,
        /// Its list, or -1 for everybody.
        acl: i64,
        /// Its metadata.
        stat: StatPersisted,
    },
}

/// Takes a body in pieces and returns its items. For [`read`](super::read).
#[derive(Debug, Default)]
pub struct BodyParser {
    state: State,
    /// The beginning of an item whose end has not come yet.
    held: Vec<u8>,
    list: Unfinished,
    /// Most bytes of one item; 0: [`DEFAULT_MAX_ITEM`].
    max_item: usize,
}

/// The access control list that is being read. It may have megabytes, which must not be parsed again with each piece.
#[derive(Debug, Default)]
struct Unfinished {
    id: i64,
    entries: Vec<Acl>,
    bytes: usize,
}

/// Longer than any node that a default Java server reads back: two fields of twice
/// `jute.maxbuffer` each.
pub const DEFAULT_MAX_ITEM: usize = 8 << 20;

#[derive(Debug, Clone, Copy, Default)]
enum State {
    #[default]
    SessionCount,
    Sessions(usize),
    AclCount,
    Acls(usize),
    /// Entries of a list, and the number of further lists.
    Entries(usize, usize),
    Nodes,
    Done,
}

impl BodyParser {
    /// A parser of items of up to `max_item` bytes.
    pub fn new(max_item: usize) -> Self {
        Self {
            max_item,
            ..Self::default()
        }
    }

    /// Takes the next bytes, and hands on every item that ends in them.
    pub fn feed(
        &mut self,
        chunk: &[u8],
        item: &mut dyn FnMut(Item<'_>) -> Result<(), Rejected>,
    ) -> Result<Fed, Rejected> {
        if self.held.is_empty() {
            let left = self.parse(chunk, item)?;
            let used = chunk.len() - left.len();
            if let State::Done = self.state {
                return Ok(Fed::Done(used));
            }
            self.held.extend_from_slice(left);
        } else {
            let before = self.held.len();
            let mut held = std::mem::take(&mut self.held);
            held.extend_from_slice(chunk);
            let left = self.parse(&held, item)?.len();
            if let State::Done = self.state {
                return Ok(Fed::Done(held.len() - left - before));
            }
            held.drain(..held.len() - left);
            self.held = held;
        }
        let limit = match self.max_item {
            0 => DEFAULT_MAX_ITEM,
            limit => limit,
        };
        match self.held.len() + self.list.bytes > limit {
            true => Err(Rejected(format!("an item is longer than {limit} bytes"))),
            false => Ok(Fed::More),
        }
    }

    /// Parses whole items; returns the remaining bytes.
    fn parse<'a>(
        &mut self,
        bytes: &'a [u8],
        item: &mut dyn FnMut(Item<'_>) -> Result<(), Rejected>,
    ) -> Result<&'a [u8], Rejected> {
        let mut reader = Reader::new(bytes);
        loop {
            if let State::Done = self.state {
                return Ok(reader.rest());
            }
            let mut attempt = reader;
            match self.state.next(&mut attempt, &mut self.list) {
                Ok((state, found)) => {
                    self.state = state;
                    reader = attempt;
                    if let Some(found) = found {
                        item(found)?;
                    }
                }
                Err(DecodeError::Truncated { .. }) => return Ok(reader.rest()),
                Err(error) => return Err(Rejected(error.to_string())),
            }
        }
    }
}

impl State {
    fn next<'a>(
        self,
        reader: &mut Reader<'a>,
        list: &mut Unfinished,
    ) -> Result<(Self, Option<Item<'a>>), DecodeError> {
        Ok(match self {
            Self::SessionCount => (Self::Sessions(count(reader)?), None),
            Self::Sessions(0) => (Self::AclCount, None),
            Self::Sessions(left) => {
                let id = SessionId(reader.long()?);
                let timeout = reader.int()?;
                (
                    Self::Sessions(left - 1),
                    Some(Item::Session { id, timeout }),
                )
            }
            Self::AclCount => (Self::Acls(count(reader)?), None),
            Self::Acls(0) => (Self::Nodes, None),
            Self::Acls(left) => {
                list.id = reader.long()?;
                let entries = reader.vector_len()?.unwrap_or(0);
                (Self::Entries(entries, left - 1), None)
            }
            Self::Entries(0, lists) => {
                let Unfinished { id, entries, .. } = std::mem::take(list);
                (Self::Acls(lists), Some(Item::Acl { id, list: entries }))
            }
            Self::Entries(left, lists) => {
                let before = reader.rest().len();
                list.entries.push(Acl::decode(reader)?);
                list.bytes += before - reader.rest().len();
                (Self::Entries(left - 1, lists), None)
            }
            Self::Nodes => {
                let path = Cow::decode(reader)?;
                if path == "/" {
                    return Ok((Self::Done, None));
                }
                let node = Item::Node {
                    path,
                    data: reader.buffer()?,
                    acl: reader.long()?,
                    stat: Decode::decode(reader)?,
                };
                (Self::Nodes, Some(node))
            }
            Self::Done => (Self::Done, None),
        })
    }
}

fn count(reader: &mut Reader<'_>) -> Result<usize, DecodeError> {
    let count = reader.int()?;
    usize::try_from(count).map_err(|_| DecodeError::NegativeLength(count))
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::Encode as _;

    #[test]
    fn a_list_in_pieces_comes_whole_and_counts_as_one_item_for_the_limit() {
        let list = vec![Acl::OPEN; 100];
        let counts = [0, 1].map(|count: i32| count.to_bytes()).concat();
        let body = [counts, 7i64.to_bytes(), list.to_bytes(), "/".to_bytes()].concat();
        for (limit, is_accepted) in [(body.len(), true), (body.len() / 2, false)] {
            let (mut parser, mut lists) = (BodyParser::new(limit), 0);
            let mut see = |item: Item<'_>| {
                let (id, list) = (7, list.clone());
                assert_eq!(item, Item::Acl { id, list });
                lists += 1;
                Ok(())
            };
            let mut pieces = body.chunks(10);
            let is_read = pieces.all(|piece| parser.feed(piece, &mut see).is_ok());
            assert_eq!((is_read, lists == 1), (is_accepted, is_accepted));
        }
    }
}
