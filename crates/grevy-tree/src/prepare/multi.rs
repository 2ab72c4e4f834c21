//! Prepares multis: several operations under one zxid, each based on the ones before it.

use super::Preparer;
use crate::warm::parents_of;
use alloc::vec::Vec;
use grevy_proto::multi::{MultiOp, MultiOps};
use grevy_proto::request::{CreateMode, CreateTtl};
use grevy_proto::txn::Txn;
use grevy_proto::{ErrorCode, OpCode, Reader};

/// Number of operations that are decoded, and whose znodes are loaded, before they are prepared.
const AT_ONCE: usize = 64;
/// Bytes of the shortest operation with its header.
const SHORTEST: usize = 17;

impl Preparer<'_> {
    /// Prepares all operations. If one fails, the multi changes nothing, and the transaction names
    /// the error and the operation.
    pub(super) fn multi<'r>(&mut self, record: &'r [u8]) -> Result<Txn<'r>, ErrorCode> {
        self.pending.begin_undo();
        let txns = self.parts(record);
        if txns.is_err() {
            self.pending.roll_back(self.tree);
        }
        self.pending.keep();
        txns.map(Txn::Multi)
    }

    /// Decodes and prepares the operations. A malformed one invalidates the whole request, also behind one that failed.
    fn parts<'r>(&mut self, record: &'r [u8]) -> Result<Vec<Txn<'r>>, ErrorCode> {
        let most = record.len() / SHORTEST;
        let (mut txns, mut next) = (Vec::new(), Vec::with_capacity(most.min(AT_ONCE)));
        let mut failed = false;
        let mut reader = Reader::new(record);
        loop {
            for op in MultiOps::new(&mut reader).take(AT_ONCE) {
                let op = op.map_err(|_| ErrorCode::MarshallingError)?;
                check_shape(&op)?;
                next.push(op);
            }
            let is_last = next.len() < AT_ONCE;
            let needs_parent =
                |op: &&MultiOp<'_>| !matches!(op, MultiOp::SetData(_) | MultiOp::Check(_));
            let parents = || parents_of(next.iter().filter(needs_parent).map(MultiOp::path));
            if txns.is_empty() {
                // The other operations are mostly as long as the first ones, and have as many parents.
                let each = (record.len() - reader.rest().len()) / next.len().max(1);
                let count = record.len().div_ceil(each.max(SHORTEST));
                txns.reserve_exact(count);
                self.expect_znodes(count + count * parents().count() / AT_ONCE);
            }
            let paths = next.iter().map(|op| op.path().as_bytes());
            self.pending.warm(self.tree, paths);
            self.pending.warm(self.tree, parents());
            for op in next.drain(..) {
                if failed {
                    txns.push(Txn::Error(ErrorCode::RuntimeInconsistency.wire()));
                    continue;
                }
                let txn = self.part(op).unwrap_or_else(|code| {
                    self.pending.roll_back(self.tree);
                    failed = true;
                    Txn::Error(code.wire())
                });
                txns.push(txn);
            }
            if is_last {
                return Ok(txns);
            }
        }
    }

    pub(super) fn part<'r>(&mut self, op: MultiOp<'r>) -> Result<Txn<'r>, ErrorCode> {
        match op {
            // Inside a multi, create may also ask for a container, and createTTL for any kind of
            // znode.
            MultiOp::Create(op, create) => match CreateMode::from_wire(create.flags) {
                Some(CreateMode::Container) => self.create(OpCode::CreateContainer, create, None),
                _ => self.create(op, create, None),
            },
            MultiOp::CreateTtl(CreateTtl { create, ttl }) => {
                match CreateMode::from_wire(create.flags) {
                    Some(mode) if mode.is_ttl() => {
                        self.create(OpCode::CreateTtl, create, Some(ttl))
                    }
                    Some(CreateMode::Container) => {
                        self.create(OpCode::CreateContainer, create, None)
                    }
                    _ => self.create(OpCode::Create, create, None),
                }
            }
            MultiOp::Delete(delete) => self.delete(&delete),
            MultiOp::SetData(set) => self.set_data(&set),
            MultiOp::Check(check) => self.check(&check),
            MultiOp::Read(..) => Err(ErrorCode::MarshallingError),
        }
    }
}

/// Checks for mistakes that invalidate the whole request rather than one operation. Source:
/// `MultiOperationRecord.deserialize`.
pub(super) fn check_shape(op: &MultiOp<'_>) -> Result<(), ErrorCode> {
    let is_good = match op {
        MultiOp::Create(_, create) => {
            CreateMode::from_wire(create.flags).is_some_and(|mode| !mode.is_ttl())
        }
        MultiOp::Read(..) => false,
        _ => true,
    };
    match is_good {
        true => Ok(()),
        false => Err(ErrorCode::MarshallingError),
    }
}
