//! Long parts of an answer that are left out at first, so that nobody has to copy them with the tree locked.

use alloc::vec::Vec;
use grevy_proto::Encode as _;
use grevy_tree::{ListPiece, LongData, Znode};

/// The parts that an answer lacks.
pub(crate) enum Gap {
    /// Data, and their place in the output.
    Data { at: usize, data: LongData },
    /// Entries of lists and drafted results, in the order of their places.
    Lists(Vec<Entries>),
}

/// The entries of a list, without their number.
pub(crate) struct Entries {
    /// Their place in the output.
    pub at: usize,
    pub pieces: Vec<ListPiece>,
}

impl Gap {
    /// Appends the record of a getData without its data.
    #[cold]
    pub(super) fn of_data(znode: &Znode<'_>, data: LongData, output: &mut Vec<u8>) -> Self {
        let stat = znode.stat();
        stat.data_length.encode(output);
        let at = output.len();
        stat.encode(output);
        Self::Data { at, data }
    }

    /// Number of bytes that are left out.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Data { data, .. } => data.bytes().len(),
            Self::Lists(lists) => lists.iter().map(|it| len_of(&it.pieces)).sum(),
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
                for Entries { at, pieces } in lists {
                    output.extend_from_slice(&behind[done..at - first]);
                    done = at - first;
                    append(&pieces, output);
                }
            }
        }
        output.extend_from_slice(&behind[done..]);
    }
}

/// The gaps in an answer with several lists or parts.
#[derive(Default)]
pub(super) struct Gaps {
    lists: Vec<Entries>,
    /// Number of bytes that are left out.
    pub len: usize,
}

impl Gaps {
    /// Adds the gap of the last part. Data are copied at once.
    pub fn add(&mut self, gap: Option<Gap>, output: &mut Vec<u8>) {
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

    /// Appends a list of `count` entries. Leaves the entries out if `is_long`.
    pub fn list(&mut self, count: usize, pieces: Vec<ListPiece>, is_long: bool, out: &mut Vec<u8>) {
        i32::try_from(count).unwrap_or(i32::MAX).encode(out);
        if is_long && count > 0 {
            self.len += len_of(&pieces);
            let at = out.len();
            self.lists.push(Entries { at, pieces });
        } else {
            append(&pieces, out);
        }
    }

    /// Leaves out bytes that belong at the end of the output.
    pub fn leave_out(&mut self, bytes: Vec<u8>, output: &[u8]) {
        self.len += bytes.len();
        let (at, piece) = (output.len(), ListPiece::Copied(bytes));
        match self.lists.last_mut().filter(|last| last.at == at) {
            Some(last) => last.pieces.push(piece),
            None => {
                let pieces = alloc::vec![piece];
                self.lists.push(Entries { at, pieces });
            }
        }
    }

    pub fn together(self) -> Option<Gap> {
        (!self.lists.is_empty()).then_some(Gap::Lists(self.lists))
    }
}

fn len_of(pieces: &[ListPiece]) -> usize {
    pieces.iter().map(|piece| piece.bytes().len()).sum()
}

fn append(pieces: &[ListPiece], output: &mut Vec<u8>) {
    output.reserve(len_of(pieces));
    (pieces.iter()).for_each(|piece| output.extend_from_slice(piece.bytes()));
}
