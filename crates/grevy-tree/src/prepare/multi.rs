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
            if txns.is_empty() {
                let (parts, parents) = extrapolate(&next, record, reader);
                txns.reserve_exact(parts);
                self.expect_znodes(parts + parents);
            }
            let paths = next.iter().map(|op| op.path().as_bytes());
            self.pending.warm(self.tree, paths);
            self.pending.warm(self.tree, changed_parents(&next));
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

/// Estimates the number of znodes that a multi changes.
pub(super) fn expected_znodes(record: &[u8]) -> usize {
    let mut reader = Reader::new(record);
    let first = MultiOps::new(&mut reader)
        .take(AT_ONCE)
        .map_while(Result::ok);
    let first: Vec<_> = first.collect();
    let (parts, parents) = extrapolate(&first, record, reader);
    match first.iter().all(|op| matches!(op, MultiOp::Check(_))) {
        true => 0,
        false => parts + parents,
    }
}

/// Estimates the number of a multi's operations, and of the parents that these change. The other operations
/// mostly resemble the `first` ones. `behind`: the rest of the record.
fn extrapolate(first: &[MultiOp<'_>], record: &[u8], behind: Reader<'_>) -> (usize, usize) {
    let each = (record.len() - behind.rest().len()) / first.len().max(1);
    let parts = record.len().div_ceil(each.max(SHORTEST));
    match first.len() {
        AT_ONCE => (parts, parts * changed_parents(first).count() / AT_ONCE),
        _ => (parts, 0),
    }
}

/// Returns the paths of the parents that these operations change.
fn changed_parents<'a>(ops: &'a [MultiOp<'_>]) -> impl Iterator<Item = &'a [u8]> {
    let moves_child = |op: &&MultiOp<'_>| !matches!(op, MultiOp::SetData(_) | MultiOp::Check(_));
    parents_of(ops.iter().filter(moves_child).map(MultiOp::path))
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
