//! Long parts of an answer that are left out at first, so that nobody has to copy them with the tree locked.

use alloc::vec::Vec;
use grevy_proto::Encode as _;
use grevy_tree::{LongData, Znode};

/// Bytes of a length in an answer.
const LEN: usize = size_of::<i32>();

/// The parts that an answer lacks.
pub(crate) enum Gap<'t> {
    /// Data, and their place in the output.
    Data { at: usize, data: LongData },
    /// Names of children, in the order of their places.
    Lists(Vec<Names<'t>>),
}

/// The names of a znode's children, without their number.
pub(crate) struct Names<'t> {
    /// Their place in the output.
    pub at: usize,
    pub parent: Znode<'t>,
}

impl<'t> Gap<'t> {
    /// Appends the record of a getData without its data.
    #[cold]
    pub(super) fn of_data(znode: &Znode<'_>, data: LongData, output: &mut Vec<u8>) -> Self {
        let stat = znode.stat();
        stat.data_length.encode(output);
        let at = output.len();
        stat.encode(output);
        Self::Data { at, data }
    }

    /// Appends a list of children without their names.
    #[cold]
    pub(super) fn of_names(parent: Znode<'t>, output: &mut Vec<u8>) -> Self {
        parent.stat().num_children.encode(output);
        let at = output.len();
        Self::Lists(alloc::vec![Names { at, parent }])
    }

    /// Number of bytes that are left out.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Data { data, .. } => data.bytes().len(),
            Self::Lists(lists) => lists.iter().map(|it| names_len(it.parent)).sum(),
        }
    }

    /// Copies the content to its places.
    pub fn copy_into(self, output: &mut Vec<u8>) {
        let first = match &self {
            Self::Data { at, .. } => *at,
            Self::Lists(lists) => lists.first().map_or(output.len(), |it| it.at),
        };
        let (behind, mut done) = (output.split_off(first), 0);
        output.reserve(self.len() + behind.len());
        match self {
            Self::Data { data, .. } => output.extend_from_slice(data.bytes()),
            Self::Lists(lists) => {
                for Names { at, parent } in lists {
                    output.extend_from_slice(&behind[done..at - first]);
                    done = at - first;
                    // The list begins with its number again.
                    output.truncate(output.len() - LEN);
                    parent.encode_children(output);
                }
            }
        }
        output.extend_from_slice(&behind[done..]);
    }
}

/// The gaps in the parts of a multiRead.
#[derive(Default)]
pub(super) struct Gaps<'t> {
    lists: Vec<Names<'t>>,
    /// Number of bytes that are left out.
    pub len: usize,
}

impl<'t> Gaps<'t> {
    /// Adds the gap of the last part. Data are copied at once.
    pub fn add(&mut self, gap: Option<Gap<'t>>, output: &mut Vec<u8>) {
        let len = gap.as_ref().map_or(0, Gap::len);
        match gap {
            Some(Gap::Lists(lists)) => {
                self.len += len;
                self.lists.extend(lists);
            }
            Some(data) => data.copy_into(output),
            None => {}
        }
    }

    pub fn together(self) -> Option<Gap<'t>> {
        (!self.lists.is_empty()).then_some(Gap::Lists(self.lists))
    }
}

/// Returns the bytes of all children's names in a list.
pub(super) fn names_len(parent: Znode<'_>) -> usize {
    parent.child_count() * LEN + parent.child_names_len()
}
