//! Decides what a write must become, given the state before it.

use super::acl::{self, Identity, permits};
use super::quota;
use super::tree::{Model, split};
use super::txn::{Change, Kind, LoggedTxn};
use crate::keeper::KeeperOp;
use crate::operation::{CreateCall, CreateOp, Operation};
use grevy_proto::ErrorCode;

/// Client and transaction of a request.
#[derive(Debug, Clone, Copy)]
pub struct Caller<'a> {
    /// The client's session.
    pub session: i64,
    /// Identities of the connection when the request was sent.
    pub ids: &'a [Identity],
    /// The zxid that the transaction gets.
    pub zxid: i64,
    /// The transaction's time, in ms.
    pub time: i64,
    /// The last transaction that the leader had applied. A quota refuses nothing until the leader
    /// has applied its usage znode, and thereby counted the usage.
    pub applied: i64,
}

impl Caller<'_> {
    /// Returns the entry of the log that a part of the caller's multi would have alone.
    pub(super) fn part_of_multi(self, change: Change) -> LoggedTxn {
        LoggedTxn {
            session: self.session,
            cxid: 0,
            zxid: self.zxid,
            time: self.time,
            op: 14,
            change,
            digest: None,
        }
    }
}

type Decision = Result<Change, ErrorCode>;

const BUILT_IN: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];

impl Model {
    /// Returns the change that the request must become in this state.
    pub fn decide(&self, operation: &Operation, caller: Caller<'_>) -> Change {
        let decision = match operation {
            Operation::Multi(parts) => Ok(self.decide_multi(parts, caller)),
            Operation::Keeper(KeeperOp::Write { parts, .. }) => {
                Ok(self.decide_keeper(parts, caller))
            }
            other => self.decide_one(other, caller),
        };
        decision.unwrap_or_else(|code| Change::Error(code.wire()))
    }

    pub(super) fn decide_one(&self, operation: &Operation, caller: Caller<'_>) -> Decision {
        match operation {
            Operation::Create(create) => self.decide_create(create, caller, false),
            Operation::Delete { path, version } => self.decide_delete(path, *version, caller),
            Operation::SetData {
                path,
                data,
                version,
            } => {
                let znode = self.writable(path, acl::WRITE, caller)?;
                let len = |data: &Option<Vec<u8>>| quota::len(data.as_deref()) as i64;
                if self.exceeds_quota(path, len(data) - len(&znode.data), 0, caller.applied) {
                    return Err(ErrorCode::QuotaExceeded);
                }
                Ok(Change::SetData {
                    path: path.clone(),
                    data: data.clone(),
                    version: next(znode.version, *version)?,
                })
            }
            Operation::SetAcl {
                path,
                acl: list,
                version,
            } => {
                self.check_session(caller)?;
                valid(path)?;
                let list = acl::fixed(list, caller.ids).ok_or(ErrorCode::InvalidAcl)?;
                let znode = self.writable(path, acl::ADMIN, caller)?;
                Ok(Change::SetAcl {
                    path: path.clone(),
                    acl: list,
                    version: next(znode.aversion, *version)?,
                })
            }
            Operation::Check { path, version } => {
                let znode = self.writable(path, acl::READ, caller)?;
                Ok(Change::Check {
                    path: path.clone(),
                    version: next(znode.version, *version)?,
                })
            }
            Operation::CloseSession if !self.sessions.contains_key(&caller.session) => {
                Err(ErrorCode::SessionExpired)
            }
            Operation::CloseSession => {
                Ok(Change::CloseSession(Some(self.ephemerals(caller.session))))
            }
            _ => Err(ErrorCode::Unimplemented),
        }
    }

    /// Returns the error with which a server in this state refuses the request before it passes it
    /// on (`enableEagerACLCheck`). `None`: the server passes it on.
    pub fn screen(&self, operation: &Operation, ids: &[Identity]) -> Option<ErrorCode> {
        let (path, perm, list) = match operation {
            Operation::Create(create)
                if matches!(create.op, CreateCall::Create | CreateCall::Create2) =>
            {
                (&create.path, acl::CREATE, Some(&create.acl))
            }
            Operation::Delete { path, .. } => (path, acl::DELETE, None),
            Operation::SetData { path, .. } => (path, acl::WRITE, None),
            Operation::SetAcl { path, acl, .. } => (path, acl::ADMIN, Some(acl)),
            _ => return None,
        };
        let path = match perm {
            acl::CREATE | acl::DELETE => {
                let has_parent = path.contains('/') && !path.contains('\0');
                if !has_parent || BUILT_IN.contains(&&**path) {
                    return None;
                }
                split(path).0
            }
            _ => path,
        };
        if list.is_some_and(|list| acl::fixed(list, ids).is_none()) {
            return Some(ErrorCode::InvalidAcl);
        }
        let znode = self.get(path)?;
        (!permits(&znode.acl, perm, ids)).then_some(ErrorCode::NoAuth)
    }

    pub(super) fn decide_create(
        &self,
        create: &CreateOp,
        caller: Caller<'_>,
        in_multi: bool,
    ) -> Decision {
        let flags = create.flags;
        if !(0..=6).contains(&flags) {
            return Err(ErrorCode::BadArguments);
        }
        let is_ttl = flags == 5 || flags == 6;
        let (is_ephemeral, is_sequential) = (flags == 1 || flags == 3, [2, 3, 6].contains(&flags));
        let mut call = create.op;
        let mut ttl = (call == CreateCall::Ttl).then_some(create.ttl);
        if in_multi {
            if call == CreateCall::Ttl && !is_ttl {
                (call, ttl) = (CreateCall::Create, None);
            }
            if flags == 4 {
                (call, ttl) = (CreateCall::Container, None);
            }
        }
        if is_ttl && !self.extended_types {
            return Err(ErrorCode::Unimplemented);
        }
        match (is_ttl, ttl) {
            (true, Some(1..=0xff_ffff_ffff)) | (false, None) => {}
            _ => return Err(ErrorCode::BadArguments),
        }
        self.check_session(caller)?;
        if is_ephemeral && self.is_local(caller.session) {
            return Err(ErrorCode::EphemeralOnLocalSession);
        }
        if !create.path.contains('/') || create.path.contains('\0') {
            return Err(ErrorCode::BadArguments);
        }
        let list = acl::fixed(&create.acl, caller.ids).ok_or(ErrorCode::InvalidAcl)?;
        let parent_path = split(&create.path).0;
        let parent = self.get(parent_path).ok_or(ErrorCode::NoNode)?;
        if !permits(&parent.acl, acl::CREATE, caller.ids) {
            return Err(ErrorCode::NoAuth);
        }
        let path = match is_sequential {
            true => format!("{}{:010}", create.path, parent.creates),
            false => create.path.clone(),
        };
        valid(&path)?;
        if self.get(&path).is_some() {
            return Err(ErrorCode::NodeExists);
        }
        if parent.kind == Kind::Ephemeral {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        let len = quota::len(create.data.as_deref()) as i64;
        if self.exceeds_quota(&path, len, 1, caller.applied) {
            return Err(ErrorCode::QuotaExceeded);
        }
        let plain = match is_ephemeral {
            true => Kind::Ephemeral,
            false => Kind::Persistent,
        };
        let (op, kind) = match call {
            CreateCall::Create => (1, plain),
            CreateCall::Create2 => (15, plain),
            CreateCall::Container => (19, Kind::Container),
            CreateCall::Ttl => (21, Kind::Ttl(create.ttl)),
        };
        Ok(Change::Create {
            op,
            path,
            data: create.data.clone(),
            acl: list,
            kind,
            parent_cversion: parent.creates.wrapping_add(1),
        })
    }

    pub(super) fn decide_delete(&self, path: &str, version: i32, caller: Caller<'_>) -> Decision {
        self.check_session(caller)?;
        if !path.contains('/') || path.contains('\0') || BUILT_IN.contains(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let parent = self.get(split(path).0).ok_or(ErrorCode::NoNode)?;
        if !permits(&parent.acl, acl::DELETE, caller.ids) {
            return Err(ErrorCode::NoAuth);
        }
        let znode = self.get(path).ok_or(ErrorCode::NoNode)?;
        next(znode.version, version)?;
        if !znode.children.is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        Ok(Change::Delete {
            path: path.to_owned(),
            container: false,
        })
    }

    /// Decides each part in the state that the earlier parts lead to. If a part fails, none takes
    /// effect.
    fn decide_multi(&self, parts: &[Operation], caller: Caller<'_>) -> Change {
        let mut state = self.clone();
        let mut changes = Vec::new();
        let mut failed = false;
        for part in parts {
            if failed {
                changes.push(Change::Error(ErrorCode::RuntimeInconsistency.wire()));
                continue;
            }
            let decision = match part {
                Operation::Create(create) => state.decide_create(create, caller, true),
                other => state.decide_one(other, caller),
            };
            let change = decision.unwrap_or_else(|code| Change::Error(code.wire()));
            let entry = caller.part_of_multi(change.clone());
            failed = matches!(change, Change::Error(_)) || state.apply(&entry).is_err();
            changes.push(change);
        }
        Change::Multi(changes)
    }

    fn writable(
        &self,
        path: &str,
        perm: i32,
        caller: Caller<'_>,
    ) -> Result<&super::tree::Znode, ErrorCode> {
        self.check_session(caller)?;
        valid(path)?;
        let znode = self.get(path).ok_or(ErrorCode::NoNode)?;
        match permits(&znode.acl, perm, caller.ids) {
            true => Ok(znode),
            false => Err(ErrorCode::NoAuth),
        }
    }

    pub(super) fn check_session(&self, caller: Caller<'_>) -> Result<(), ErrorCode> {
        match self.sessions.contains_key(&caller.session) || self.is_local(caller.session) {
            true => Ok(()),
            false => Err(ErrorCode::SessionExpired),
        }
    }
}

pub(super) fn valid(path: &str) -> Result<(), ErrorCode> {
    let names_ok = |path: &str| {
        path.split('/')
            .skip(1)
            .all(|name| !["", ".", ".."].contains(&name) && !name.chars().any(char::is_control))
    };
    match path.starts_with('/') && (path == "/" || names_ok(path)) {
        true => Ok(()),
        false => Err(ErrorCode::BadArguments),
    }
}

fn next(current: i32, expected: i32) -> Result<i32, ErrorCode> {
    match expected == -1 || expected == current {
        true if current == -2 => Ok(0),
        true => Ok(current.wrapping_add(1)),
        false => Err(ErrorCode::BadVersion),
    }
}
