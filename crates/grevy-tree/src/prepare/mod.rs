//! Decides what a write request changes, on the leader, before it is proposed. Source:
//! `PrepRequestProcessor`.
//!
//! A request is checked against the tree and everything that is proposed but not yet applied
//! ([`Pending`]). It becomes a transaction that leaves nothing open. A refused write takes a zxid,
//! too. That way, the server that forwarded the request learns of the refusal in the order of
//! transactions.

mod counter;
mod create;
mod delete;
mod dialect;
mod doomed;
mod draft;
mod multi;
mod pending;
mod quota;
mod restore;
mod screen;
mod session;
mod update;
mod usage;

pub use draft::{Adopted, Draft};
pub use pending::Pending;
pub use restore::{Changed, Changes, Interrupted};

use crate::digest::{self, node_digest};
use crate::permission::{AccessList, Checker, Schemes};
use crate::tree::Tree;
use alloc::boxed::Box;
use core::cell::RefCell;
use draft::Seen;
use grevy_proto::dialect::decode_parts;
use grevy_proto::multi::decode_multi;
use grevy_proto::path::split_last;
use grevy_proto::request::{self, Reconfig};
use grevy_proto::txn::{Txn, TxnDigest, TxnHeader};
use grevy_proto::{Decode, ErrorCode, Id, OpCode, Reader, SessionId, StatPersisted, Xid, Zxid};
use pending::{Hashed, PendingZnode, View, is_quota};
use quota::RecentQuota;

/// Settings that hold for all requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrepareConfig {
    /// The schemes that access control lists may use.
    pub schemes: Schemes,
    /// Does not check permissions (`zookeeper.skipACL`).
    pub skip_acl: bool,
    /// Enforces the hard limits of quotas (`zookeeper.enforceQuota`).
    pub enforce_quota: bool,
    /// Allows clients to change the ensemble (`reconfigEnabled`).
    pub reconfig: bool,
    /// Lists a session's ephemeral znodes in the transaction that closes it
    /// (`zookeeper.closeSessionTxn.enabled`).
    pub close_session_paths: bool,
    /// The longest accepted request in bytes (`jute.maxbuffer`). Requests through another server
    /// may exceed it, since that server may have another limit.
    pub request_bytes: usize,
    /// The number of bytes that a transaction may be longer than its request, because of `auth` in
    /// lists, malformed UTF-8 and sequence numbers. Also limits the list of a session's ephemeral znodes. Together
    /// with the request and some 100 bytes, this must be less than each member accepts as one
    /// record (ZOOKEEPER-4306).
    pub expansion_bytes: usize,
}

impl Default for PrepareConfig {
    fn default() -> Self {
        Self {
            schemes: Schemes::default(),
            skip_acl: false,
            enforce_quota: false,
            reconfig: false,
            close_session_paths: true,
            request_bytes: 0xf_ffff,
            expansion_bytes: 512 * 1024,
        }
    }
}

impl PrepareConfig {
    /// Whether the list `acl` gives a client with `ids` one of the permissions `perm`.
    pub fn permits(&self, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        self.skip_acl || self.schemes.permits(acl, perm, ids)
    }

    /// Like [`PrepareConfig::permits`], for one of many checks with the same identities.
    #[inline]
    pub fn permits_by(&self, checker: &Checker, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        self.skip_acl || checker.permits(&self.schemes, acl, perm, ids)
    }
}

/// A write request as the client sent it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteRequest<'a> {
    /// The requested operation.
    pub op: OpCode,
    /// The encoded record. Bytes after its end are ignored.
    pub record: &'a [u8],
}

/// The sender of a request, and the transaction's values that are not in the request.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The settings for all requests.
    pub config: &'a PrepareConfig,
    /// The session; [`SessionId::NONE`] for the leader's reaper of containers.
    pub session: SessionId,
    /// The client's xid of the request.
    pub cxid: Xid,
    /// The zxid of the transaction.
    pub zxid: Zxid,
    /// The wall clock in ms since 1970.
    pub time: i64,
    /// The authenticated identities of the client's connection.
    pub ids: &'a [Id],
    /// `Err` if the session may not write: `SessionExpired`, `SessionMoved` or `UnknownSession`.
    pub session_state: Result<(), ErrorCode>,
    /// `Err` if the session may not own ephemeral znodes: one of the errors above, or
    /// `EphemeralOnLocalSession`.
    pub ephemeral_state: Result<(), ErrorCode>,
    /// Decides on a new configuration of the ensemble, without side effects; see [`Reconfigure`].
    /// `None` on a standalone server.
    pub reconfigure: Option<&'a Reconfigure<'a>>,
}

/// Returns the new data of `/zookeeper/config` for a reconfiguration. Errors: `ReconfigInProgress`,
/// `BadVersion`, `BadArguments`, `NewConfigNoQuorum`.
pub type Reconfigure<'a> = dyn Fn(&Reconfig<'_>) -> Result<Box<[u8]>, ErrorCode> + 'a;

impl Context<'_> {
    /// Returns the header for the transaction that the request became.
    pub fn header(&self, txn: &Txn<'_>) -> TxnHeader {
        TxnHeader {
            session: self.session,
            cxid: self.cxid,
            zxid: self.zxid,
            time: self.time,
            op: txn.op().wire(),
        }
    }
}

/// The transaction that a request became.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prepared<'r> {
    /// The transaction. For a refused request [`Txn::Error`], or a [`Txn::Multi`] that contains
    /// one.
    pub txn: Txn<'r>,
    /// The tree's digest after the transaction. `None` for [`Txn::Error`] and if digests are off.
    pub digest: Option<TxnDigest>,
}

impl Prepared<'_> {
    /// Copies everything that is borrowed from the request.
    pub fn into_owned(self) -> Prepared<'static> {
        Prepared {
            txn: self.txn.into_owned(),
            digest: self.digest,
        }
    }
}

impl Pending {
    /// Decides on a request. `context.zxid` must be greater than in all earlier calls. Since `self`
    /// was new or cleared, `tree` must have changed only by transactions decided here, up to the
    /// zxid last passed to [`Pending::applied`].
    ///
    /// # Errors
    /// `MarshallingError`: the record cannot be decoded. There is no transaction, and the zxid
    /// remains free.
    pub fn prepare<'r>(
        &mut self,
        tree: &Tree,
        request: &WriteRequest<'r>,
        context: &Context<'_>,
    ) -> Result<Prepared<'r>, ErrorCode> {
        let room = context.config.expansion_bytes;
        let txn = Preparer::new(self, tree, context, room).decide(request);
        // A malformed multi takes a zxid, as in ZooKeeper.
        if txn == Err(ErrorCode::MarshallingError) && request.op != OpCode::Multi {
            return Err(ErrorCode::MarshallingError);
        }
        let digest = match txn {
            Err(_) => None,
            Ok(_) => self.txn_digest(tree),
        };
        let txn = txn.unwrap_or_else(|code| Txn::Error(code.wire()));
        Ok(Prepared { txn, digest })
    }
}

/// Checks whether the record of a write can be decoded.
///
/// # Errors
/// `MarshallingError` if not.
pub fn check_readable(request: &WriteRequest<'_>) -> Result<(), ErrorCode> {
    let record = request.record;
    match request.op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer => {
            decode::<request::Create<'_>>(record).map(drop)
        }
        OpCode::CreateTtl => decode::<request::CreateTtl<'_>>(record).map(drop),
        OpCode::Delete => decode::<request::Delete<'_>>(record).map(drop),
        OpCode::DeleteContainer => decode::<request::PathOnly<'_>>(record).map(drop),
        OpCode::SetData => decode::<request::SetData<'_>>(record).map(drop),
        OpCode::SetAcl => decode::<request::SetAcl<'_>>(record).map(drop),
        OpCode::Reconfig => decode::<Reconfig<'_>>(record).map(drop),
        OpCode::Multi => decode_multi(&mut Reader::new(record))
            .map(drop)
            .map_err(|_| ErrorCode::MarshallingError),
        OpCode::DialectMulti => decode_parts(&mut Reader::new(record))
            .map(drop)
            .map_err(|_| ErrorCode::MarshallingError),
        OpCode::CreateSession => decode::<i32>(record).map(drop),
        _ => Ok(()),
    }
}

fn decode<'a, T: Decode<'a>>(record: &'a [u8]) -> Result<T, ErrorCode> {
    T::decode(&mut Reader::new(record)).map_err(|_| ErrorCode::MarshallingError)
}

/// A request that is being turned into a transaction.
struct Preparer<'a> {
    pending: &'a mut Pending,
    tree: &'a Tree,
    context: &'a Context<'a>,
    /// The number of bytes that the transaction may still grow by.
    room: usize,
    checker: Checker,
    recent_quota: RecentQuota,
    /// Present while a [`Draft`] is made.
    seen: Option<RefCell<Seen>>,
}

impl<'a> Preparer<'a> {
    fn new(
        pending: &'a mut Pending,
        tree: &'a Tree,
        context: &'a Context<'a>,
        room: usize,
    ) -> Self {
        Self {
            pending,
            tree,
            context,
            room,
            checker: Checker::for_one_client(),
            recent_quota: RecentQuota::default(),
            seen: None,
        }
    }

    fn decide<'r>(&mut self, request: &WriteRequest<'r>) -> Result<Txn<'r>, ErrorCode> {
        if request.record.len() > self.context.config.request_bytes {
            return Err(ErrorCode::BadArguments);
        }
        self.pending.begin(self.tree);
        let record = request.record;
        match request.op {
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer => {
                self.create(request.op, decode(record)?, None)
            }
            OpCode::CreateTtl => {
                let request::CreateTtl { create, ttl } = decode(record)?;
                self.create(request.op, create, Some(ttl))
            }
            OpCode::Delete => self.delete(&decode(record)?),
            OpCode::DeleteContainer => self.delete_container(&decode(record)?),
            OpCode::SetData => self.set_data(&decode(record)?),
            OpCode::SetAcl => self.set_acl(decode(record)?),
            OpCode::Reconfig => self.reconfig(&decode(record)?),
            OpCode::Multi => self.multi(record),
            OpCode::DialectMulti => self.dialect(record),
            OpCode::CreateSession => decode(record).map(Txn::CreateSession),
            OpCode::CloseSession => self.close_session(),
            // Refuse reads, and check, which is only valid in a multi.
            _ => Err(ErrorCode::Unimplemented),
        }
    }

    /// Hashes a path. Each znode that a request reads or changes passes here, except those of quotas.
    fn at<'p>(&self, path: &'p str) -> Hashed<'p> {
        let at = Hashed::new(self.tree, path);
        if let Some(seen) = &self.seen {
            seen.borrow_mut().note(at);
        }
        at
    }

    /// Makes room in a draft for so many znodes. The leader's own tables keep their room from one write to the next.
    fn expect_znodes(&mut self, count: usize) {
        if self.seen.is_some() {
            self.pending.reserve(count);
        }
    }

    /// Makes a draft void, because its result depends on more than the znodes that it has looked up.
    fn spoil_draft(&self) {
        if let Some(seen) = &self.seen {
            seen.borrow_mut().is_unsure = true;
        }
    }

    /// Finds a znode as it will be once everything proposed so far is applied.
    fn look(&self, at: Hashed<'_>) -> Option<View<'_>> {
        self.pending.look(self.tree, at)
    }

    fn find(&self, at: Hashed<'_>) -> Result<View<'_>, ErrorCode> {
        self.look(at).ok_or(ErrorCode::NoNode)
    }

    fn permit(&self, znode: &View<'_>, perm: i32) -> Result<(), ErrorCode> {
        let Context { config, ids, .. } = self.context;
        match config.permits_by(&self.checker, znode.access(), perm, ids) {
            true => Ok(()),
            false => Err(ErrorCode::NoAuth),
        }
    }
}

// Helpers for operations that write.
impl Preparer<'_> {
    fn write(&mut self, at: Hashed<'_>, old_digest: u32, znode: Option<PendingZnode>) {
        let zxid = self.context.zxid;
        self.recent_quota.is_outdated |= is_quota(at.path());
        self.pending.write(self.tree, at, zxid, old_digest, znode);
    }

    /// Records that a znode gets `more` children, or loses some. `created`: its new `cversion`, if that changes.
    fn count_children(&mut self, path: &str, more: isize, created: Option<i32>) {
        let (at, zxid, counts) = (self.at(path), self.context.zxid, self.counts(path));
        self.pending.update_family(self.tree, at, zxid, |znode| {
            znode.child_count = znode.child_count.saturating_add_signed(more);
            znode.update_stat(counts, |stat| {
                stat.cversion = created.unwrap_or(stat.cversion);
                stat.pzxid = zxid;
            });
        });
    }

    /// Whether the tree's digest includes the znode.
    fn counts(&self, path: &str) -> bool {
        self.tree.config().digest && digest::counts(path)
    }

    /// Returns the znode's part of the tree's digest.
    fn digest_of(&self, path: &str, data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
        match (self.counts(path), path) {
            (false, _) => 0,
            (true, "/") => node_digest("", data, stat),
            (true, _) => node_digest(path, data, stat),
        }
    }
}

/// Returns the parent's path. The path may not have been validated yet.
fn parent_of(path: &str) -> Result<&str, ErrorCode> {
    // Paths are short. Setting up `contains` takes longer than this loop.
    let has_null = path.bytes().fold(false, |found, byte| found | (byte == 0));
    match split_last(path) {
        Some((parent, _)) if !has_null => Ok(parent),
        _ => Err(ErrorCode::BadArguments),
    }
}

fn validate(path: &str) -> Result<(), ErrorCode> {
    grevy_proto::path::validate(path).map_err(|_| ErrorCode::BadArguments)
}

/// Returns the version after `current`. Refuses unless `expected` is `current` or -1, which means
/// any.
fn next_version(current: i32, expected: i32) -> Result<i32, ErrorCode> {
    match expected == -1 || expected == current {
        true => Ok(version_after(current)),
        false => Err(ErrorCode::BadVersion),
    }
}

/// Counts a version up, and skips -1. Clients that had read -1 would write without a condition (ZOOKEEPER-4743).
fn version_after(current: i32) -> i32 {
    match current.wrapping_add(1) {
        -1 => 0,
        next => next,
    }
}

#[cfg(test)]
mod tests;
