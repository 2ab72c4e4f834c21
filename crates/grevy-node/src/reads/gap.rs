//! Long parts of an answer that are left out at first, so that nobody has to copy them with the tree locked.

use alloc::vec::Vec;
use grevy_proto::Encode as _;
use grevy_tree::{ListPiece, LongData, Znode};

/// An answer with long data may be this many times as long as one with copies, because the data stay in the tree.
pub(super) const SHARED_FACTOR: usize = 4;

/// The parts that an answer lacks.
pub(crate) enum Gap {
    /// Data, and their place in the output.
    Data { at: usize, data: LongData },
    /// Entries of lists and the results of a multiRead, in the order of their places.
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
    pub fn len(&self) -> usize {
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
    /// The share of the left-out bytes in the limit for an answer.
    pub work: usize,
}

impl Gaps {
    /// Adds the gap of the last part.
    pub fn add(&mut self, gap: Option<Gap>) {
        let len = gap.as_ref().map_or(0, Gap::len);
        match gap {
            Some(Gap::Lists(lists)) => {
                self.work += len;
                self.lists.extend(lists);
            }
            Some(Gap::Data { at, data }) => {
                self.leave_out([ListPiece::Shared(data)], len / SHARED_FACTOR, at);
            }
            None => {}
        }
    }

    /// Appends a list of `count` entries. Leaves the entries out if `is_long`.
    pub fn list(&mut self, count: usize, pieces: Vec<ListPiece>, is_long: bool, out: &mut Vec<u8>) {
        i32::try_from(count).unwrap_or(i32::MAX).encode(out);
        if is_long && count > 0 {
            self.work += len_of(&pieces);
            let at = out.len();
            self.lists.push(Entries { at, pieces });
        } else {
            append(&pieces, out);
        }
    }

    /// Leaves out pieces that belong to the place `at`, behind all others. `work`: their share in the limit for an answer.
    pub fn leave_out(
        &mut self,
        pieces: impl IntoIterator<Item = ListPiece>,
        work: usize,
        at: usize,
    ) {
        self.work += work;
        match self.lists.last_mut().filter(|last| last.at == at) {
            Some(last) => last.pieces.extend(pieces),
            None => {
                let pieces = pieces.into_iter().collect();
                self.lists.push(Entries { at, pieces });
            }
        }
    }

    /// Returns the `output` and the content of its gaps, in order.
    pub fn into_pieces(self, output: &[u8]) -> Vec<ListPiece> {
        let (mut all, mut done) = (Vec::new(), 0);
        for Entries { at, pieces } in self.lists {
            all.push(ListPiece::Copied(output[done..at].to_vec()));
            all.extend(pieces);
            done = at;
        }
        all.push(ListPiece::Copied(output[done..].to_vec()));
        all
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
