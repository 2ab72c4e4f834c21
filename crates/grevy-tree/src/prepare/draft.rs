//! Decides a long write ahead of its turn, while other writes go on.
//!
//! A [`Draft`] needs only the tree. Meanwhile, [`Pending`] notes what other writes change. If the draft has looked at
//! none of these znodes before their change, deciding the write again would give the same result. [`Pending::adopt`] then only fills in the zxid
//! and the time. Any doubt makes the draft void, and the write is decided as usual.

use super::pending::{Hashed, Pending, is_quota};
use super::{Context, PrepareConfig, Preparer, WriteRequest, multi};
use crate::digest::{self, metadata_change};
use crate::tree::Tree;
use alloc::vec::Vec;
use core::cell::RefCell;
use foldhash::fast::FixedState;
use grevy_proto::txn::{TxnDigest, TxnHeader};
use grevy_proto::{Encode, ErrorCode, Id, OpCode, SessionId, StatPersisted, Xid, Zxid};
use hashbrown::HashMap;

/// Stands for the zxid that a draft does not know yet. No transaction gets this one.
pub(super) const UNKNOWN: Zxid = Zxid(i64::MAX - 1);
/// Most znodes that others may change beside a draft. Small in tests, so that they reach the limit.
const MOST_CHANGES: usize = if cfg!(test) { 8 } else { 1 << 14 };
/// Most znodes for which room is made ahead. A request with more may well be refused early.
const MOST_ROOM: usize = 100_000;

/// A write that is decided from the tree alone. Begins with [`Pending::begin_draft`].
pub struct Draft {
    /// The request's session and number.
    request: (SessionId, Xid),
    ephemeral_state: Result<(), ErrorCode>,
    /// The draft's changes. After the adoption, the tables that these have replaced.
    own: Pending,
    decided: Option<Decided>,
    is_adopted: bool,
}

/// The result of a draft.
struct Decided {
    op: OpCode,
    /// The encoded transaction, without its header and its digest.
    body: Vec<u8>,
    /// The transaction's change of the tree's digest, with the zxid [`UNKNOWN`].
    digest_change: i64,
    /// The hashes of the paths that were looked up.
    seen: Vec<u32>,
    /// The last transaction in the tree at that time.
    base: Zxid,
}

/// The transaction of an adopted draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adopted<'d> {
    /// The header.
    pub header: TxnHeader,
    body: &'d [u8],
    digest: Option<TxnDigest>,
}

/// Everything that a draft's result depends on.
#[derive(Default)]
pub(super) struct Seen {
    /// The hashes of the paths that were looked up.
    hashes: Vec<u32>,
    /// Whether the result may depend on more than these znodes, or on the zxid and the time.
    pub(super) is_unsure: bool,
}

/// The changes that the tree may lack when a draft reads it.
pub(super) struct Meanwhile {
    /// The session and number of the draft's request.
    request: (SessionId, Xid),
    /// The last transaction for each hash of a changed path.
    hashes: HashMap<u32, Zxid, FixedState>,
    /// The last transaction that has changed a znode which the draft's session owns afterwards.
    own_ephemeral: Zxid,
}

/// Puts the zxid and the time into the znodes of a draft.
pub(super) struct Stamp {
    pub(super) zxid: Zxid,
    time: i64,
    /// The bits of a znode's checksum that change with `czxid`, `mzxid` and `pzxid`, and with their times.
    flips: [u32; 3],
}

impl Pending {
    /// Begins a draft for the request with this session and number. An earlier draft becomes void.
    /// Returns `None` if too many changes are not applied yet.
    ///
    /// `ephemeral_state`: as in [`Context`]. The session must be open.
    pub fn begin_draft(
        &mut self,
        tree: &Tree,
        request: (SessionId, Xid),
        ephemeral_state: Result<(), ErrorCode>,
    ) -> Option<Draft> {
        let mut meanwhile = Meanwhile {
            request,
            hashes: HashMap::with_hasher(FixedState::with_seed(tree.config().hash_seed)),
            own_ephemeral: Zxid::ZERO,
        };
        let note = |(at, zxid, owner)| meanwhile.note(at, zxid, owner);
        let has_room = self.unapplied(tree).all(note);
        self.meanwhile = has_room.then_some(meanwhile);
        has_room.then(|| Draft {
            request,
            ephemeral_state,
            own: Self::default(),
            decided: None,
            is_adopted: false,
        })
    }

    /// Whether changes are noted for a draft.
    pub fn has_draft(&self) -> bool {
        self.meanwhile.is_some()
    }

    /// Stops noting changes for the draft of this request, which will not be adopted.
    pub fn end_draft(&mut self, request: (SessionId, Xid)) {
        self.meanwhile.take_if(|it| it.request == request);
    }

    /// Takes the draft's result in the place of [`Pending::prepare`]. `context` must be for the draft's request.
    /// Returns `None` if the draft is void; nothing is decided then.
    pub fn adopt<'d>(
        &mut self,
        tree: &Tree,
        draft: &'d mut Draft,
        context: &Context<'_>,
    ) -> Option<Adopted<'d>> {
        let request = (context.session, context.cxid);
        let meanwhile = self.meanwhile.take_if(|it| it.request == request)?;
        let decided = draft.decided.as_ref().filter(|_| !draft.is_adopted)?;
        let is_same_request = draft.request == request
            && context.session_state.is_ok()
            && context.ephemeral_state == draft.ephemeral_state;
        // A comparison with a backup must hear of each path.
        if !is_same_request || self.touched.is_some() || meanwhile.affects(decided) {
            return None;
        }
        let stamp = Stamp::new(tree, context.zxid, context.time);
        self.take_over(tree, &mut draft.own, decided.digest_change, &stamp);
        draft.is_adopted = true;
        Some(Adopted {
            header: TxnHeader {
                session: context.session,
                cxid: context.cxid,
                zxid: context.zxid,
                time: context.time,
                op: decided.op.wire(),
            },
            body: &decided.body,
            digest: self.txn_digest(tree),
        })
    }
}

impl Draft {
    /// Whether the draft has become a transaction.
    pub fn is_adopted(&self) -> bool {
        self.is_adopted
    }

    /// Gets the memory for the request's changes from the system, so that [`Draft::decide`] need not wait for that.
    /// Needs no tree, and only affects speed. `unnamed`: number of znodes that the request changes without naming them.
    pub fn make_room(&mut self, request: &WriteRequest<'_>, unnamed: usize) {
        let named = match request.op {
            OpCode::Multi => multi::expected_znodes(request.record),
            _ => 0,
        };
        self.own.make_room((named + unnamed).min(MOST_ROOM));
    }

    /// Decides the request for which the draft was begun. `tree` must be the leader's, at any time since then.
    pub fn decide(
        &mut self,
        tree: &Tree,
        request: &WriteRequest<'_>,
        config: &PrepareConfig,
        ids: &[Id],
    ) {
        // A first decision keeps the room that was made for it.
        if self.decided.take().is_some() || !self.own.is_empty() {
            self.own = Pending::default();
        }
        // These operations need the members of the ensemble, or the time.
        let needs_more = matches!(request.op, OpCode::Reconfig | OpCode::DeleteContainer);
        if needs_more || tree.is_half_applied() {
            return;
        }
        let context = Context {
            config,
            session: self.request.0,
            cxid: self.request.1,
            zxid: UNKNOWN,
            time: 0,
            ids,
            session_state: Ok(()),
            ephemeral_state: self.ephemeral_state,
            reconfigure: None,
        };
        let mut preparer = Preparer::new(&mut self.own, tree, &context, config.expansion_bytes);
        preparer.seen = Some(RefCell::default());
        let txn = preparer.decide(request);
        let seen = preparer.seen.map(RefCell::into_inner);
        if let (Ok(txn), Some(seen)) = (txn, seen.filter(|seen| !seen.is_unsure)) {
            let mut body = Vec::with_capacity(request.record.len());
            txn.encode_body(&mut body);
            self.decided = Some(Decided {
                op: txn.op(),
                body,
                digest_change: self.own.digest(tree).wrapping_sub(tree.digest()),
                seen: seen.hashes,
                base: tree.last_zxid(),
            });
        }
    }
}

impl Encode for Adopted<'_> {
    /// Appends the whole entry for the log.
    fn encode(&self, out: &mut Vec<u8>) {
        self.header.encode(out);
        out.extend_from_slice(self.body);
        self.digest.iter().for_each(|digest| digest.encode(out));
    }
}

impl Seen {
    /// Notes that a path is looked up.
    pub(super) fn note(&mut self, at: Hashed<'_>) {
        // The server's own znodes also change without a transaction.
        self.is_unsure |= !digest::counts(at.path());
        self.hashes.push(at.hash());
    }
}

impl Meanwhile {
    /// Notes a change of a znode by the transaction `zxid`, with its owner afterwards. Returns `false` if no draft can be trusted any more.
    pub(super) fn note(&mut self, at: Hashed<'_>, zxid: Zxid, owner: Option<SessionId>) -> bool {
        if owner == Some(self.request.0) {
            self.own_ephemeral = self.own_ephemeral.max(zxid);
        }
        let last = self.hashes.entry(at.hash()).or_default();
        *last = zxid.max(*last);
        // A new quota may cover znodes of the draft.
        !is_quota(at.path()) && self.hashes.len() <= MOST_CHANGES
    }

    /// Whether the changes may lead to another result.
    fn affects(&self, decided: &Decided) -> bool {
        let is_unseen = |zxid: &Zxid| *zxid > decided.base;
        let has_changed = |hash| self.hashes.get(hash).is_some_and(is_unseen);
        // The end of a session also deletes znodes that the draft could not know.
        decided.op == OpCode::CloseSession && is_unseen(&self.own_ephemeral)
            || decided.seen.iter().any(has_changed)
    }
}

impl Stamp {
    fn new(tree: &Tree, zxid: Zxid, time: i64) -> Self {
        let mut stamp = Self {
            zxid,
            time,
            flips: [0; 3],
        };
        if tree.config().digest {
            stamp.flips = [0, 1, 2].map(|which| {
                let mut before = StatPersisted::default();
                *[&mut before.czxid, &mut before.mzxid, &mut before.pzxid][which] = UNKNOWN;
                let mut after = before;
                stamp.fill_in(&mut after);
                metadata_change(&before, &after)
            });
        }
        stamp
    }

    /// Replaces each [`UNKNOWN`] zxid and its time. Returns the bits of the znode's checksum that change.
    #[inline]
    pub(super) fn fill_in(&self, stat: &mut StatPersisted) -> u32 {
        let mut flips = 0;
        if stat.czxid == UNKNOWN {
            (stat.czxid, stat.ctime) = (self.zxid, self.time);
            flips ^= self.flips[0];
        }
        if stat.mzxid == UNKNOWN {
            (stat.mzxid, stat.mtime) = (self.zxid, self.time);
            flips ^= self.flips[1];
        }
        if stat.pzxid == UNKNOWN {
            stat.pzxid = self.zxid;
            flips ^= self.flips[2];
        }
        flips
    }
}
