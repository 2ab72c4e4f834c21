//! Long parts of an answer that are left out at first, so that nobody has to copy them with the tree locked.

use alloc::vec::Vec;
use grevy_proto::Encode as _;
use grevy_tree::{LongData, Znode};

/// Bytes of a length in an answer.
const LEN: usize = size_of::<i32>();

/// The part that an answer lacks.
pub(crate) struct Gap<'t> {
    /// Its place in the output.
    pub at: usize,
    pub content: LeftOut<'t>,
}

/// The content of a [`Gap`].
pub(crate) enum LeftOut<'t> {
    Data(LongData),
    /// The names of this znode's children, without their number.
    Names(Znode<'t>),
}

impl<'t> Gap<'t> {
    /// Appends the record of a getData without its data.
    #[cold]
    pub(super) fn of_data(znode: &Znode<'_>, data: LongData, output: &mut Vec<u8>) -> Self {
        let stat = znode.stat();
        stat.data_length.encode(output);
        let at = output.len();
        stat.encode(output);
        let content = LeftOut::Data(data);
        Self { at, content }
    }

    /// Appends a list of children without their names.
    #[cold]
    pub(super) fn of_names(parent: Znode<'t>, output: &mut Vec<u8>) -> Self {
        parent.stat().num_children.encode(output);
        Self {
            at: output.len(),
            content: LeftOut::Names(parent),
        }
    }

    /// Number of bytes that are left out.
    pub(super) fn len(&self) -> usize {
        match &self.content {
            LeftOut::Data(data) => data.bytes().len(),
            LeftOut::Names(parent) => parent.child_count() * LEN + parent.child_names_len(),
        }
    }

    /// Copies the content to its place.
    pub fn copy_into(self, output: &mut Vec<u8>) {
        let behind = output.split_off(self.at);
        output.reserve(self.len() + behind.len());
        match self.content {
            LeftOut::Data(data) => output.extend_from_slice(data.bytes()),
            LeftOut::Names(parent) => {
                // The list begins with its number again.
                output.truncate(self.at - LEN);
                parent.encode_children(output);
            }
        }
        output.extend_from_slice(&behind);
    }
}
