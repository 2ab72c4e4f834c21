//! Multis: several operations in one request. A list of headers and records, closed by an end
//! header. Source: `MultiOperationRecord`, `MultiResponse`.

use crate::jute::{Decode, DecodeError, Encode, Reader};
use crate::op::OpCode;
use crate::request::{Check, Create, CreateTtl, Delete, Read, SetData};
use alloc::vec::Vec;

fixed_record! {
    /// The header of each operation and each result.
    pub struct MultiHeader {
        /// An operation code; -1 for an error result and for the end.
        pub op: i32,
        /// Whether this is the end header.
        pub done: bool,
        /// The error code in results; -1 in requests.
        pub err: i32,
    }
}

impl MultiHeader {
    /// The header that closes a list.
    pub const END: Self = Self {
        op: -1,
        done: true,
        err: -1,
    };

    /// The header of a successful operation's result.
    pub fn result(op: OpCode) -> Self {
        Self {
            op: op.wire(),
            done: false,
            err: 0,
        }
    }

    /// The header of an error result, whose record repeats `err`.
    pub fn error(err: i32) -> Self {
        Self {
            op: -1,
            done: false,
            err,
        }
    }
}

/// One operation of a multi or multiRead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MultiOp<'a> {
    /// create, create2 or createContainer.
    Create(OpCode, Create<'a>),
    /// createTTL.
    CreateTtl(CreateTtl<'a>),
    /// delete.
    Delete(Delete<'a>),
    /// setData.
    SetData(SetData<'a>),
    /// check.
    Check(Check<'a>),
    /// getData or getChildren.
    Read(OpCode, Read<'a>),
}

impl MultiOp<'_> {
    /// The path of the operation's znode.
    pub fn path(&self) -> &str {
        match self {
            Self::Create(_, create) | Self::CreateTtl(CreateTtl { create, .. }) => &create.path,
            Self::Delete(delete) => &delete.path,
            Self::SetData(set) => &set.path,
            Self::Check(check) => &check.path,
            Self::Read(_, read) => &read.path,
        }
    }
}

/// Number of operations to allocate memory for at the start.
const USUAL: usize = 16;

/// Decodes the operations of a multi (writes) or multiRead (reads); see [`MultiOps`].
pub fn decode_multi<'a>(reader: &mut Reader<'a>) -> Result<Vec<MultiOp<'a>>, DecodeError> {
    let mut ops = Vec::with_capacity(USUAL);
    for op in MultiOps::new(reader) {
        ops.push(op?);
    }
    Ok(ops)
}

/// Decodes the operations of a multi or multiRead one after another. There may be thousands, and
/// they need more memory than the request. Refuses lists that mix reads and writes or have other
/// operations, like `MultiOperationRecord`.
pub struct MultiOps<'r, 'a> {
    reader: &'r mut Reader<'a>,
    /// Whether the operations are reads, once there is one.
    are_reads: Option<bool>,
    is_over: bool,
}

impl<'r, 'a> MultiOps<'r, 'a> {
    /// Begins with the first header in `reader`.
    pub fn new(reader: &'r mut Reader<'a>) -> Self {
        Self {
            reader,
            are_reads: None,
            is_over: false,
        }
    }

    #[inline]
    fn decode_next(&mut self) -> Result<Option<MultiOp<'a>>, DecodeError> {
        let header = MultiHeader::decode(self.reader)?;
        if header.done {
            return Ok(None);
        }
        let op = decode_op(header.op, self.reader)?;
        let is_read = matches!(op, MultiOp::Read(..));
        match *self.are_reads.get_or_insert(is_read) == is_read {
            true => Ok(Some(op)),
            false => Err(DecodeError::UnknownValue(header.op)),
        }
    }
}

impl<'a> Iterator for MultiOps<'_, 'a> {
    type Item = Result<MultiOp<'a>, DecodeError>;

    /// Returns nothing more after an error.
    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let next = self.decode_next().transpose();
        self.is_over = !matches!(next, Some(Ok(_)));
        next
    }
}

/// Decodes the next operation of a multiRead, faster than [`MultiOps`]; `None` at the end. Refuses writes.
#[inline]
pub fn decode_read<'a>(reader: &mut Reader<'a>) -> Result<Option<(OpCode, Read<'a>)>, DecodeError> {
    let header = MultiHeader::decode(reader)?;
    match OpCode::from_wire(header.op) {
        _ if header.done => Ok(None),
        Some(op @ (OpCode::GetData | OpCode::GetChildren)) => Ok(Some((op, Read::decode(reader)?))),
        _ => Err(DecodeError::UnknownValue(header.op)),
    }
}

/// Decodes an operation without its header. `op`: the code in the header.
#[inline]
pub(crate) fn decode_op<'a>(op: i32, reader: &mut Reader<'a>) -> Result<MultiOp<'a>, DecodeError> {
    let op = OpCode::from_wire(op).ok_or(DecodeError::UnknownValue(op))?;
    Ok(match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer => {
            MultiOp::Create(op, Create::decode(reader)?)
        }
        OpCode::CreateTtl => MultiOp::CreateTtl(CreateTtl::decode(reader)?),
        OpCode::Delete => MultiOp::Delete(Delete::decode(reader)?),
        OpCode::SetData => MultiOp::SetData(SetData::decode(reader)?),
        OpCode::Check => MultiOp::Check(Check::decode(reader)?),
        OpCode::GetData | OpCode::GetChildren => MultiOp::Read(op, Read::decode(reader)?),
        _ => return Err(DecodeError::UnknownValue(op.wire())),
    })
}

/// Appends the record of a request with these operations.
pub fn encode_multi(ops: &[MultiOp<'_>], out: &mut Vec<u8>) {
    for op in ops {
        let (code, record): (OpCode, &dyn Encode) = match op {
            MultiOp::Create(code, record) => (*code, record),
            MultiOp::CreateTtl(record) => (OpCode::CreateTtl, record),
            MultiOp::Delete(record) => (OpCode::Delete, record),
            MultiOp::SetData(record) => (OpCode::SetData, record),
            MultiOp::Check(record) => (OpCode::Check, record),
            MultiOp::Read(code, record) => (*code, record),
        };
        MultiHeader {
            op: code.wire(),
            done: false,
            err: -1,
        }
        .encode(out);
        record.encode(out);
    }
    MultiHeader::END.encode(out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_write_among_reads_is_refused() {
        let read = Read {
            path: "/a".into(),
            watch: false,
        };
        let delete = MultiOp::Delete(Delete {
            path: "/a".into(),
            version: -1,
        });
        let mut bytes = Vec::new();
        let first = MultiOp::Read(OpCode::GetChildren, read.clone());
        encode_multi(&[first, delete], &mut bytes);
        let mut reader = Reader::new(&bytes);
        let expected = Some((OpCode::GetChildren, read));
        assert_eq!(decode_read(&mut reader), Ok(expected));
        let refusal = DecodeError::UnknownValue(OpCode::Delete.wire());
        assert_eq!(decode_read(&mut reader), Err(refusal));
    }

    #[test]
    fn reads_and_writes_do_not_mix() {
        let delete = MultiOp::Delete(Delete {
            path: "/a".into(),
            version: -1,
        });
        let read = MultiOp::Read(
            OpCode::GetData,
            Read {
                path: "/a".into(),
                watch: false,
            },
        );
        for (ops, good) in [
            (vec![], true),
            (vec![delete.clone(), delete.clone()], true),
            (vec![read.clone(), read.clone()], true),
            (vec![delete.clone(), read.clone()], false),
            (vec![read, delete], false),
        ] {
            let mut bytes = Vec::new();
            encode_multi(&ops, &mut bytes);
            let decoded = decode_multi(&mut Reader::new(&bytes));
            assert_eq!(decoded.ok(), good.then_some(ops));
        }
    }
}
