//! Prepares create, create2, createContainer and createTTL.

use super::pending::{PendingAcl, PendingZnode, has_limits};
use super::{Preparer, parent_of, validate};
use crate::ephemeral_type::{CONTAINER_OWNER, EphemeralType, MAX_TTL, ttl_owner};
use crate::quota::read_part;
use crate::tree::{USUAL_DEPTH, size};
use crate::watch::LONG_PATH;
use alloc::borrow::Cow;
use alloc::format;
use alloc::vec::Vec;
use grevy_proto::acl::perms;
use grevy_proto::path::above;
use grevy_proto::request::{Create, CreateMode};
use grevy_proto::txn::{CreateKind, CreateTxn, Txn};
use grevy_proto::{Acl, ErrorCode, OpCode, StatPersisted};

/// The number of characters that a sequential znode's name adds to the requested one.
const SEQUENCE_DIGITS: usize = 11;
/// Total [`size`] of a session's applied [long](LONG_PATH) ephemeral paths from which on further long ones are refused. The tree stores
/// each name once, but the end of the session needs all whole paths. They must exhaust neither the leader's memory nor `syncLimit`.
const LONG_EPHEMERAL_PATHS: usize = 64 << 20;
/// Total size of all of a session's applied ephemeral paths from which on any further one is refused.
const EPHEMERAL_PATHS: usize = 256 << 20;
/// Number of [deep levels](crate::Tree::deep_ephemeral_levels) from which on further deep paths are refused. Few in tests, which would take long.
const DEEP_LEVELS: usize = if cfg!(test) { 80_000 } else { 8_000_000 };

impl Preparer<'_> {
    /// Prepares a create. `ttl`: in ms; only createTTL has one.
    pub(super) fn create<'r>(
        &mut self,
        op: OpCode,
        request: Create<'r>,
        ttl: Option<i64>,
    ) -> Result<Txn<'r>, ErrorCode> {
        let mode = CreateMode::from_wire(request.flags).ok_or(ErrorCode::BadArguments)?;
        let kind = self.kind(op, mode, ttl)?;
        match mode.is_ephemeral() {
            true => self.context.ephemeral_state?,
            false => self.context.session_state?,
        }
        if mode.is_sequential() {
            let left = self.room.checked_sub(SEQUENCE_DIGITS);
            self.room = left.ok_or(ErrorCode::BadArguments)?;
        }
        let parent_path = parent_of(&request.path)?;
        let schemes = &self.context.config.schemes;
        let acl = schemes.fixup(request.acl, self.context.ids, &mut self.room)?;
        let parent_at = self.at(parent_path);
        let parent = self.find(parent_at)?;
        self.permit(&parent, perms::CREATE)?;
        let parent_stat = parent.stat();
        // The counter wraps around: -2147483648 follows 2147483647.
        let path = match mode.is_sequential() {
            true => Cow::Owned(format!("{}{:010}", request.path, parent_stat.cversion)),
            false => request.path.clone(),
        };
        validate(&path)?;
        let at = self.at(&path);
        if self.look(at).is_some() {
            return Err(ErrorCode::NodeExists);
        }
        if let EphemeralType::Ephemeral(_) = parent.kind(self.tree.config()) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        if mode.is_ephemeral() && self.has_too_many_ephemerals_for(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let data_len = request.data.map_or(0, <[u8]>::len);
        self.check_quota(&path, data_len as i64, 1)?;
        let count = parent_stat.cversion.wrapping_add(1);
        Ok(self.add(path, request.data, acl, kind, count))
    }

    fn has_too_many_ephemerals_for(&self, path: &str) -> bool {
        let session = self.context.session;
        self.tree.ephemeral_paths_len(session) >= EPHEMERAL_PATHS
            || size(path, None) > LONG_PATH as i64
                && self.tree.long_ephemeral_paths_len(session) >= LONG_EPHEMERAL_PATHS
            || self.tree.deep_ephemeral_levels(session) >= DEEP_LEVELS
                && path.matches('/').count() > USUAL_DEPTH
    }

    /// Records a new znode, whose parent exists, and updates the parent. `count`: the number of
    /// children that the parent has had by then.
    pub(super) fn add<'r>(
        &mut self,
        path: Cow<'r, str>,
        data: Option<&'r [u8]>,
        acl: Vec<Acl>,
        kind: CreateKind,
        count: i32,
    ) -> Txn<'r> {
        let context = self.context;
        self.count_children(above(&path), 1, Some(count));
        let data_len = data.map_or(0, <[u8]>::len);
        let stat = StatPersisted {
            czxid: context.zxid,
            mzxid: context.zxid,
            pzxid: context.zxid,
            ctime: context.time,
            mtime: context.time,
            ephemeral_owner: self.owner(kind),
            ..StatPersisted::default()
        };
        let znode = PendingZnode {
            stat,
            child_count: 0,
            acl: PendingAcl::new(&acl, self.tree),
            digest: self.digest_of(&path, data, &stat),
            data_len,
            data: has_limits(&path).then(|| read_part(data).into()),
        };
        self.write(self.at(&path), 0, Some(znode));
        self.add_usage(&path, data_len as i64, 1);
        Txn::Create(CreateTxn {
            path,
            data: data.map(Cow::Borrowed),
            acl,
            kind,
            parent_cversion: count,
        })
    }

    /// Chooses the transaction's kind: by the operation, and by the mode where the operation leaves
    /// it open. A mode that does not fit the operation is refused only if a time to live is
    /// involved.
    fn kind(
        &self,
        op: OpCode,
        mode: CreateMode,
        ttl: Option<i64>,
    ) -> Result<CreateKind, ErrorCode> {
        if mode.is_ttl() && !self.tree.config().extended_types {
            return Err(ErrorCode::Unimplemented);
        }
        let ttl = match (mode.is_ttl(), ttl) {
            (true, Some(ttl)) if (1..=MAX_TTL).contains(&ttl) => ttl,
            (false, None) => -1,
            _ => return Err(ErrorCode::BadArguments),
        };
        let ephemeral = mode.is_ephemeral();
        Ok(match op {
            OpCode::CreateTtl => CreateKind::Ttl(ttl),
            OpCode::CreateContainer => CreateKind::Container,
            OpCode::Create2 => CreateKind::Plain2 { ephemeral },
            _ => CreateKind::Plain { ephemeral },
        })
    }

    /// Returns the owner to store for a znode of this kind.
    fn owner(&self, kind: CreateKind) -> i64 {
        match kind {
            CreateKind::Plain { ephemeral } | CreateKind::Plain2 { ephemeral } => match ephemeral {
                true => self.context.session.0,
                false => 0,
            },
            CreateKind::Container => CONTAINER_OWNER,
            CreateKind::Ttl(ttl) => ttl_owner(ttl).unwrap_or(0),
        }
    }
}
