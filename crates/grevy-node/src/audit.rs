//! Changes that clients ask a server for, for its audit log. Source: `AuditHelper`.
//!
//! A connection keeps each request for a change until the request is answered, because an error
//! does not name the znode. Nothing is kept while the audit log is off.

mod made;

use crate::reply::failure_of_multi;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::dialect::Recursive;
use grevy_proto::multi::{MultiHeader, MultiOp, MultiOps, decode_multi};
use grevy_proto::request::{Create, CreateMode, Delete, PathOnly, SetAcl, SetData};
use grevy_proto::{Acl, Decode, ErrorCode, Id, OpCode, Reader, SessionId, Stat};
pub(crate) use made::Made;

/// Listing a multi's changes takes long if its reply, or [what it has made](Made), has this many bytes.
const LONG: usize = 32 << 10;
/// Most requests for which an idle connection keeps room.
const IDLE_ROOM: usize = 32;

/// A change, and who asked for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audited {
    /// The session that asked for the change.
    pub session: SessionId,
    /// The client's identities; `None` for a change that the server made.
    pub ids: Option<Arc<[Id]>>,
    /// The change.
    pub change: Change,
    /// Whether the change was made.
    pub outcome: Outcome,
}

/// One or many changes whose outcome is known.
#[derive(Debug)]
pub enum Answered {
    /// One change.
    Change(Audited),
    /// The changes of a long multi.
    Multi(Box<LongMulti>),
}

/// A long multi with its reply. Listing its changes takes milliseconds, in which nobody should wait.
#[derive(Debug)]
pub struct LongMulti {
    request: OpenRequest,
    reply: Box<[u8]>,
}

impl Answered {
    /// Lists the changes.
    pub fn changes(self) -> Vec<Audited> {
        match self {
            Self::Change(change) => alloc::vec![change],
            Self::Multi(multi) => multi.changes(),
        }
    }
}

impl LongMulti {
    /// Lists the changes.
    pub fn changes(self) -> Vec<Audited> {
        let changes = self.request.changes(Some(&self.reply), Outcome::Failure);
        changes.collect()
    }

    /// Counts the changes, which is much quicker than listing them.
    pub fn count(&self) -> usize {
        if let Some(made) = self.request.made() {
            return made.count();
        }
        if failure_of_multi(&self.reply).is_some() {
            return 1;
        }
        let mut record = Reader::new(&self.request.record);
        let parts = MultiOps::new(&mut record).map_while(Result::ok);
        parts
            .filter(|part| !matches!(part, MultiOp::Check(_) | MultiOp::Read(..)))
            .count()
    }

    /// Returns about how many bytes of memory the multi takes until its changes are listed.
    pub fn memory(&self) -> usize {
        let (request, made) = (&self.request, self.request.made().map_or(0, Made::memory));
        request.record.len() + made + self.reply.len() + crate::auth::len(&request.ids)
    }
}

/// Result of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The change was made.
    Success,
    /// The change was refused.
    Failure,
    /// The outcome is not known: the client left before the answer, or a leader was lost.
    Invoked,
}

/// One change, as far as it is known.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Change {
    /// ZooKeeper's name of the operation.
    pub operation: &'static str,
    /// The path of the znode.
    pub path: Option<String>,
    /// The kind of a created znode.
    pub mode: Option<CreateMode>,
    /// The new access control list.
    pub acl: Option<Vec<Acl>>,
}

impl Change {
    fn of(operation: &'static str, path: &str) -> Self {
        Self {
            operation,
            path: Some(path.to_string()),
            ..Self::default()
        }
    }

    fn create(create: &Create<'_>, created: Option<&str>) -> Self {
        Self {
            mode: CreateMode::from_wire(create.flags),
            ..Self::of("create", created.unwrap_or(&create.path))
        }
    }

    /// An ephemeral znode that is deleted because its session has ended.
    pub fn ephemeral_deleted(path: &str) -> Self {
        Self::of("ephemeralZNodeDeletionOnSessionCloseOrExpire", path)
    }
}

/// A request for a change without an answer.
#[derive(Debug)]
struct OpenRequest {
    session: SessionId,
    ids: Arc<[Id]>,
    op: OpCode,
    record: Box<[u8]>,
    /// The changes by its transaction, if the reply does not tell them. Empty if there were none,
    /// `None` if it was refused.
    made: Option<Option<Made>>,
}

/// The changes that one connection has asked for.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    asked: VecDeque<OpenRequest>,
    answered: Vec<Answered>,
}

impl Audit {
    /// Keeps a request if it is for a change.
    pub(crate) fn ask(&mut self, session: SessionId, ids: &Arc<[Id]>, op: OpCode, record: &[u8]) {
        if op.is_change() {
            self.asked.push_back(OpenRequest {
                session,
                ids: ids.clone(),
                op,
                record: record.into(),
                made: None,
            });
        }
    }

    /// Notes the changes that the oldest request has led to; `None` if it was refused.
    pub(crate) fn made(&mut self, changes: Option<Made>) {
        if let Some(asked) = self.asked.front_mut() {
            asked.made = Some(changes);
        }
    }

    /// Notes the answer to the oldest request, which was for `op`. `reply` is the answer's record.
    pub(crate) fn answer(&mut self, op: OpCode, code: ErrorCode, reply: &[u8]) {
        if op.is_change()
            && let Some(asked) = self.asked.pop_front()
        {
            if self.asked.is_empty() && self.asked.capacity() > IDLE_ROOM {
                self.asked = VecDeque::new();
            }
            // The list may wait long in a queue, and mostly has one entry. The first push would make room for four.
            if self.answered.is_empty() {
                self.answered.reserve_exact(1);
            }
            if asked.is_long(reply) {
                let (request, reply) = (asked, reply.into());
                let multi = Box::new(LongMulti { request, reply });
                return self.answered.push(Answered::Multi(multi));
            }
            let reply = (code == ErrorCode::Ok).then_some(reply);
            let otherwise = match code {
                ErrorCode::ConnectionLoss => Outcome::Invoked,
                _ => Outcome::Failure,
            };
            let changes = asked.changes(reply, otherwise);
            self.answered.extend(changes.map(Answered::Change));
        }
    }

    /// Takes the changes whose outcome is known.
    pub(crate) fn take(&mut self) -> Vec<Answered> {
        core::mem::take(&mut self.answered)
    }

    /// Takes all changes, because the client has left.
    pub(crate) fn take_all(self) -> Vec<Audited> {
        let answered = self.answered.into_iter().flat_map(Answered::changes);
        let asked = self.asked.into_iter();
        let open = asked.flat_map(|asked| asked.changes(None, Outcome::Invoked));
        answered.chain(open).collect()
    }
}

impl OpenRequest {
    fn made(&self) -> Option<&Made> {
        self.made.as_ref()?.as_ref()
    }

    /// Whether listing the changes takes long.
    fn is_long(&self, reply: &[u8]) -> bool {
        match self.made {
            Some(_) => self.made().is_some_and(|made| made.memory() >= LONG),
            None => self.op == OpCode::Multi && reply.len() >= LONG,
        }
    }

    /// Returns the changes of this request. Without a `reply`, they have the outcome `otherwise`.
    fn changes(
        mut self,
        reply: Option<&[u8]>,
        otherwise: Outcome,
    ) -> impl Iterator<Item = Audited> + use<> {
        let (made, otherwise) = match self.made.take() {
            Some(made) => (Some(made), Outcome::Failure),
            None => (None, otherwise),
        };
        let done = match (self.op, reply) {
            _ if made.is_some() => made.flatten().map(|made| made.list()),
            (OpCode::Multi, Some(reply)) => {
                let mut reader = Reader::new(&self.record);
                let parts = decode_multi(&mut reader).unwrap_or_default();
                changes_of_multi(&parts, reply)
            }
            (_, Some(reply)) => Some(alloc::vec![self.change(Some(reply))]),
            (_, None) => None,
        };
        let (changes, outcome) = match done {
            Some(changes) => (changes, Outcome::Success),
            None => (alloc::vec![self.change(None)], otherwise),
        };
        let Self { session, ids, .. } = self;
        changes.into_iter().map(move |change| Audited {
            session,
            ids: Some(ids.clone()),
            change,
            outcome,
        })
    }

    /// The change of a request that is no multi, or a multi as a whole.
    fn change(&self, reply: Option<&[u8]>) -> Change {
        let mut reader = Reader::new(&self.record);
        let reader = &mut reader;
        let only = |operation| Change {
            operation,
            ..Change::default()
        };
        // A record that cannot be decoded is refused, and has no path to name.
        match self.op {
            OpCode::Delete | OpCode::TryRemove => Delete::decode(reader)
                .map_or_else(|_| only("delete"), |it| Change::of("delete", &it.path)),
            OpCode::DeleteContainer => PathOnly::decode(reader)
                .map_or_else(|_| only("delete"), |it| Change::of("delete", &it.path)),
            OpCode::SetData => SetData::decode(reader)
                .map_or_else(|_| only("setData"), |it| Change::of("setData", &it.path)),
            OpCode::SetAcl => SetAcl::decode(reader).map_or_else(
                |_| only("setAcl"),
                |it| Change {
                    acl: Some(it.acl),
                    ..Change::of("setAcl", &it.path)
                },
            ),
            OpCode::RemoveRecursive => Recursive::decode(reader)
                .map_or_else(|_| only("delete"), |it| Change::of("delete", &it.path)),
            OpCode::Multi => only("multiOperation"),
            OpCode::Reconfig => match reply {
                Some(_) => Change::of("reconfig", "/zookeeper/config"),
                None => only("reconfig"),
            },
            _ => {
                let created = reply.and_then(|reply| Reader::new(reply).string().ok()?);
                Create::decode(reader).map_or_else(
                    |_| only("create"),
                    |it| Change::create(&it, created.as_deref()),
                )
            }
        }
    }
}

/// The changes of a multi; `None` if the multi was refused.
fn changes_of_multi(parts: &[MultiOp<'_>], reply: &[u8]) -> Option<Vec<Change>> {
    if failure_of_multi(reply).is_some() {
        return None;
    }
    let mut reader = Reader::new(reply);
    let mut changes = Vec::new();
    for part in parts {
        let header = MultiHeader::decode(&mut reader).ok()?;
        let op = OpCode::from_wire(header.op)?;
        match part {
            MultiOp::Create(_, create)
            | MultiOp::CreateTtl(grevy_proto::request::CreateTtl { create, .. }) => {
                let created = reader.string().ok()?;
                if op != OpCode::Create {
                    Stat::decode(&mut reader).ok()?;
                }
                changes.push(Change::create(create, created.as_deref()));
            }
            MultiOp::Delete(delete) => changes.push(Change::of("delete", &delete.path)),
            MultiOp::SetData(set) => {
                Stat::decode(&mut reader).ok()?;
                changes.push(Change::of("setData", &set.path));
            }
            MultiOp::Check(_) | MultiOp::Read(..) => {}
        }
    }
    Some(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::Encode as _;
    use grevy_proto::multi::encode_multi;
    use grevy_proto::request::Check;

    #[test]
    fn a_long_multi_counts_as_many_changes_as_it_lists() {
        let (path, version) = (|| "/a".into(), -1);
        let pair = |_| {
            let (delete, check) = (
                Delete {
                    path: path(),
                    version,
                },
                Check {
                    path: path(),
                    version,
                },
            );
            [MultiOp::Delete(delete), MultiOp::Check(check)]
        };
        let mut record = Vec::new();
        encode_multi(&(0..2000).flat_map(pair).collect::<Vec<_>>(), &mut record);
        let done = [OpCode::Delete, OpCode::Check].map(|op| MultiHeader::result(op).to_bytes());
        let failed = [MultiHeader::error(0).to_bytes(), 0i32.to_bytes()].concat();
        for (reply, expected) in [(done.concat().repeat(2000), 2000), (failed.repeat(4000), 1)] {
            let mut audit = Audit::default();
            audit.ask(SessionId(1), &Arc::default(), OpCode::Multi, &record);
            audit.answer(OpCode::Multi, ErrorCode::Ok, &reply);
            let Some(Answered::Multi(multi)) = audit.take().pop() else {
                panic!("the multi is long");
            };
            assert_eq!([multi.count(), multi.changes().len()], [expected; 2]);
        }
    }

    #[test]
    fn a_burst_of_writes_leaves_no_room_behind() {
        let (mut audit, ids) = (Audit::default(), Arc::default());
        for _ in 0..1000 {
            audit.ask(SessionId(1), &ids, OpCode::Delete, &[]);
        }
        for _ in 0..1000 {
            audit.answer(OpCode::Delete, ErrorCode::Ok, &[]);
        }
        assert_eq!(audit.take().len(), 1000);
        assert_eq!(audit.asked.capacity(), 0);
    }
}
