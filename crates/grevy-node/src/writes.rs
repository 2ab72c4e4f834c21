//! Writes: a leader decides and proposes them, a learner forwards them to the leader.

use crate::config::NodeConfig;
use crate::connection::ClientId;
use crate::forwarding::{Kind, Waiting};
use crate::node::{Node, Queued, millis};
use crate::output::{Output, Service};
use crate::request::{Asker, Request};
use crate::restoring::LAST_CHOSEN_EPOCH;
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::address::Reach;
use grevy_proto::election::MAX_MESSAGE;
use grevy_proto::membership::Member;
use grevy_proto::request::{PathOnly, Reconfig};
use grevy_proto::txn::{Txn, TxnDigest, TxnHeader, encode_entry};
use grevy_proto::{Decode, Epoch, ErrorCode, HostPort, OpCode, Reader, ServerId, SessionId, Zxid};
use grevy_tree::Tree;
use grevy_tree::prepare::{Context, Draft, check_readable};
use grevy_zab::{EnsembleMembers, MembershipError, Peer};

/// Largest encoding buffer to keep for reuse, in bytes. New memory takes longer than the encoding.
const KEPT: usize = 2 << 20;

impl Node {
    /// Submits a client's requests in order, as [`Node::submit`] does. Prefetches the znodes that
    /// they name.
    pub fn submit_all(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        requests: Vec<Request<'_>>,
    ) {
        if requests.len() > 1 && self.peer.leads() {
            self.pending
                .warm(tree, requests.iter().filter_map(Request::path));
        }
        for request in requests {
            self.submit(now, tree, client, request);
        }
    }

    /// Submits a client's request: a write, or something that must wait for writes.
    pub fn submit(&mut self, now: Now, tree: &Tree, client: ClientId, request: Request<'_>) {
        self.submit_with(now, tree, client, request, None);
    }

    /// Submits a request, which may have a draft.
    pub(crate) fn submit_with(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        request: Request<'_>,
        draft: Option<&mut Draft>,
    ) {
        let session = request.session;
        if self.service == Service::ReadOnly {
            return self.submit_read_only(client, session, request.op);
        }
        // Ignores requests from a connection whose session has moved (P20).
        if self.failure.is_some() || self.serving(session) != Some(client) {
            return;
        }
        if self.lacks_dialect(request.op) {
            // Later requests must not pass while the connection's end waits in the queue (P1).
            self.client_closed(client, Some(session), now.time);
            return self.queue.push_back(Queued::Lost { session, client });
        }
        // A request behind the end of its session takes no effect (P18).
        if self.local.closing.contains(&session) {
            return;
        }
        if request.op == OpCode::CloseSession && self.local.clock.knows(session) {
            return self.close_local(client, request);
        }
        if let Err(code) = self.admit(now, tree, client, &request) {
            return self.refuse(client, request, code);
        }
        match self.decides_writes() {
            true => self.submit_here(now, tree, client, &request, draft),
            false => {
                self.crowd_by_request(now.time, tree, &request);
                self.forward(tree, client, request);
            }
        }
        self.follow_up(now);
    }

    /// Checks permissions early, and makes the session a global one if the request needs that.
    ///
    /// # Errors
    /// The code to refuse the request with.
    pub(crate) fn admit(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        request: &Request<'_>,
    ) -> Result<(), ErrorCode> {
        self.screen_here(tree, request)?;
        self.upgrade(now, tree, client, request)
    }

    /// Refuses a request when its turn comes.
    pub(crate) fn refuse(&mut self, client: ClientId, request: Request<'_>, code: ErrorCode) {
        match self.decides_writes() {
            true => self.queue.push_back(Queued::Refused { client, code }),
            false => {
                let waiting = Waiting::new(client, request, Kind::Refusal(code));
                self.forwarding.push(waiting);
            }
        }
    }

    fn submit_here(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        request: &Request<'_>,
        draft: Option<&mut Draft>,
    ) {
        match request.op {
            OpCode::Sync => match PathOnly::decode(&mut Reader::new(&request.record)) {
                Ok(request) => self.sync(client, request.path.into()),
                Err(_) => self.queue.push_back(Queued::Refused {
                    client,
                    code: ErrorCode::MarshallingError,
                }),
            },
            _ => self.decide_by(now, tree, Asker::Client(client), request, draft),
        }
    }

    /// Starts a sync for a client of this leader.
    pub(crate) fn sync(&mut self, client: ClientId, path: Box<str>) {
        let number = self.begin_sync();
        self.queue.push_back(Queued::Sync {
            client,
            path,
            number,
        });
    }

    /// Asks a quorum to confirm this leader. Returns the number of released syncs at which the answer has come.
    pub(crate) fn begin_sync(&mut self) -> u64 {
        self.peer.sync(None);
        self.syncs += 1;
        self.syncs
    }

    /// Sends a request to the leader, now or when there is one. Refuses undecodable requests here,
    /// so that no leader gets them.
    fn forward(&mut self, tree: &Tree, client: ClientId, request: Request<'_>) {
        let kind = match request.op {
            OpCode::Sync => match PathOnly::decode(&mut Reader::new(&request.record)) {
                Ok(request) => Kind::Sync {
                    path: request.path.into(),
                },
                Err(_) => Kind::Refusal(ErrorCode::MarshallingError),
            },
            _ => match check_readable(&request.write()) {
                Ok(()) => Kind::Write,
                Err(code) => Kind::Refusal(code),
            },
        };
        self.send_or_hold(tree, Waiting::new(client, request, kind));
    }

    /// Sends a request to the leader, if there is one. Holds it back if its client may not make it,
    /// or if an earlier request of the session is held back.
    pub(crate) fn send_or_hold(&mut self, tree: &Tree, mut waiting: Waiting) {
        // An earlier leader may have received it.
        waiting.sent = None;
        waiting.suit_leader(self.peer.confirms_syncs());
        if self.service == Service::Open
            && let Some(link) = self.peer.leader_link()
            && !self.is_held(tree, &waiting)
            && let Some(packet) = waiting.packet()
        {
            waiting.sent = Some(self.peer.reached());
            self.peer.send(link, packet);
        }
        self.forwarding.push(waiting);
    }

    fn is_held(&self, tree: &Tree, waiting: &Waiting) -> bool {
        if !self.config.eager_acl_check {
            return false;
        }
        let screened = match waiting.kind {
            Kind::Write => self.screen(tree, &waiting.request),
            _ => Ok(()),
        };
        screened.is_err() || self.forwarding.holds(waiting.request.session)
    }

    /// Sends or refuses held-back requests of the session, because its oldest request is over.
    pub(crate) fn release_held(&mut self, now: Now, tree: &Tree, session: SessionId) {
        if self.service != Service::Open || !self.config.eager_acl_check {
            return;
        }
        let Some(link) = self.peer.leader_link() else {
            return;
        };
        let (config, pending) = (&self.config.prepare, &self.pending);
        let screen =
            |request: &Request<'_>| pending.screen(tree, &request.write(), config, &request.ids);
        let epoch = self.peer.reached();
        let packets = self.forwarding.release(session, epoch, screen);
        if packets.is_empty() {
            return;
        }
        for packet in packets {
            self.peer.send(link, packet);
        }
        self.follow_up(now);
    }

    /// Checks the permissions of a request early, if that is enabled.
    fn screen(&self, tree: &Tree, request: &Request<'_>) -> Result<(), ErrorCode> {
        match self.config.eager_acl_check && self.peer.is_member() {
            true => {
                let config = &self.config.prepare;
                self.pending
                    .screen(tree, &request.write(), config, &request.ids)
            }
            false => Ok(()),
        }
    }

    /// Checks permissions early at the leader, where all earlier requests are decided already.
    /// Requests of sessions that are not open pass: they are refused for that reason later.
    fn screen_here(&self, tree: &Tree, request: &Request<'_>) -> Result<(), ErrorCode> {
        let session = request.session;
        let is_open = || self.clock.is_open(session) || self.local.clock.is_open(session);
        match self.config.eager_acl_check && self.decides_writes() && is_open() {
            true => self.screen(tree, request),
            false => Ok(()),
        }
    }

    /// Decides a write and proposes the resulting transaction.
    pub(crate) fn decide(&mut self, now: Now, tree: &Tree, asker: Asker, request: &Request<'_>) {
        if self.peer.is_exhausted() {
            self.peer
                .step_down(now.time, "the zxids of this epoch are used up");
        }
        // The server may have stepped down for a request just before this one.
        if !self.peer.leads() {
            return self.decide_later(asker, request);
        }
        let zxid = self.peer.next_zxid();
        let (session_state, ephemeral_state) = self.session_states(asker, request);
        let Self {
            config,
            peer,
            pending,
            ..
        } = self;
        let reconfigure =
            |change: &Reconfig<'_>| reconfigured(peer, config, tree, change, zxid, now.time);
        let context = Context {
            config: &config.prepare,
            session: request.session,
            cxid: request.xid,
            zxid,
            time: now.wall_ms,
            ids: &request.ids,
            session_state,
            ephemeral_state,
            reconfigure: match peer.is_member() {
                true => Some(&reconfigure),
                false => None,
            },
        };
        // A session ends only once (P18), however often its end is requested.
        let prepared = match (request.op, session_state) {
            (OpCode::CloseSession, Err(ErrorCode::SessionExpired)) => {
                Err(ErrorCode::SessionExpired)
            }
            // Any other outcome could pass for that of a request on the session's new connection.
            (_, Err(ErrorCode::SessionMoved)) => Err(ErrorCode::SessionMoved),
            _ => pending.prepare(tree, &request.write(), &context),
        };
        let header = prepared.as_ref().ok().map(|p| context.header(&p.txn));
        let origin = asker.origin(request.op);
        match (prepared, header) {
            (Ok(prepared), _) if needs_later_epoch(peer, &prepared.txn, zxid) => {
                let why = "the configuration files are newer than the data, so a change needs a later epoch";
                let Epoch(last) = Zxid(peer.members().committed().version).epoch();
                peer.begin_epoch(now.time, Epoch(last + 1), why);
                self.decide_later(asker, request);
            }
            (Ok(prepared), Some(header)) => {
                match prepared.txn {
                    Txn::CloseSession(_) => self.clock.start_closing(request.session),
                    // The session's next request may come before this one is committed.
                    Txn::CreateSession(timeout) if !self.clock.knows(request.session) => {
                        self.clock.open(request.session, millis(timeout), now.time);
                    }
                    _ => {}
                }
                self.noted
                    .decided(request.op, &request.record, &prepared.txn);
                self.propose(now, header, &prepared.txn, prepared.digest, origin);
            }
            (Err(code), _) => match origin {
                Some((client, _)) => self.queue.push_back(Queued::Refused { client, code }),
                // The server that forwarded the request waits for a transaction.
                None => {
                    let txn = Txn::Error(code.wire());
                    let header = TxnHeader {
                        session: request.session,
                        cxid: request.xid,
                        zxid,
                        time: now.wall_ms,
                        op: txn.op().wire(),
                    };
                    self.propose(now, header, &txn, None, None);
                }
            },
            (Ok(_), None) => {}
        }
    }

    /// Keeps a client's request for the next leader. Learners keep their own.
    fn decide_later(&mut self, asker: Asker, request: &Request<'_>) {
        if let Asker::Client(client) = asker {
            let waiting = Waiting::new(client, request.clone(), Kind::Write);
            self.forwarding.push(waiting);
        }
    }

    pub(crate) fn propose(
        &mut self,
        now: Now,
        header: TxnHeader,
        txn: &Txn<'_>,
        digest: Option<TxnDigest>,
        origin: Option<(ClientId, OpCode)>,
    ) {
        let entry = self.entry_of(|out| encode_entry(&header, txn, digest, out));
        // A configuration in it is readable: this server has just written it.
        let configuration = configuration(txn).unwrap_or_default().map(Arc::new);
        self.propose_entry(now, header, entry, configuration, origin);
    }

    /// Returns the entry that `encode` writes.
    pub(crate) fn entry_of(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> Arc<[u8]> {
        let mut buffer = core::mem::take(&mut self.encoded);
        encode(&mut buffer);
        let entry = buffer.as_slice().into();
        self.keep_buffer(buffer);
        entry
    }

    /// Takes the encoding buffer back, for the next transaction or long reply.
    pub(crate) fn keep_buffer(&mut self, mut buffer: Vec<u8>) {
        buffer.clear();
        buffer.shrink_to(KEPT);
        self.encoded = buffer;
    }

    /// Proposes an encoded transaction.
    pub(crate) fn propose_entry(
        &mut self,
        now: Now,
        header: TxnHeader,
        entry: Arc<[u8]>,
        configuration: Option<Arc<EnsembleMembers>>,
        origin: Option<(ClientId, OpCode)>,
    ) {
        self.bytes_until_snapshot = self.bytes_until_snapshot.saturating_sub(entry.len() as u64);
        self.note_written(&header);
        self.queued = header.zxid;
        self.tally.proposed += 1;
        self.queue.push_back(Queued::Txn {
            header,
            entry: entry.clone(),
            origin,
        });
        let proposed = self
            .peer
            .propose(now.time, header.zxid, entry, configuration);
        if let Err(broken) = proposed {
            self.outputs.push_back(Output::Broken(broken.into()));
        }
    }
}

/// Whether a server would refuse to start with this line, whatever its own settings are. With TTL znodes, sessions of server 255 would pass for such znodes.
fn prevents_start(id: ServerId, member: &Member, tree: &Tree) -> bool {
    let is_taken = |client: &HostPort| {
        let is_everywhere = Reach::of(&client.host) == Reach::Nowhere;
        member.addresses.iter().any(|own| {
            [own.quorum_port, own.election_port].contains(&client.port)
                && (is_everywhere || own.host == client.host)
        })
    };
    tree.config().extended_types && id.0 > 254 || member.client.as_ref().is_some_and(is_taken)
}

/// Returns the content of `/zookeeper/config` after a reconfiguration. Source:
/// `PrepRequestProcessor`, case reconfig.
fn reconfigured(
    peer: &Peer,
    config: &NodeConfig,
    tree: &Tree,
    request: &Reconfig<'_>,
    zxid: Zxid,
    now: Time,
) -> Result<Box<[u8]>, ErrorCode> {
    let members = peer.members();
    if members.proposed().is_some() {
        return Err(ErrorCode::ReconfigInProgress);
    }
    let committed = members.committed();
    if request.config_id != -1 && request.config_id != committed.version {
        return Err(ErrorCode::BadVersion);
    }
    let next = committed
        .reconfigure(
            request.joining.0.as_deref(),
            request.leaving.0.as_deref(),
            request.members.0.as_deref(),
            if config.may_shrink_to_one { 1 } else { 2 },
        )
        .map_err(|error| error.code())?
        .with_version(zxid.0);
    let text = next.to_string();
    // Each vote carries the configuration. Nobody could be elected if votes were too long to be read.
    let is_too_long = text.len() > MAX_MESSAGE / 2;
    if is_too_long || next.has_several_addresses() && !config.several_addresses {
        return Err(ErrorCode::BadArguments);
    }
    let is_new = |(id, member): &(&ServerId, &Member)| committed.members.get(id) != Some(member);
    let mut changed = next.members.iter().filter(is_new);
    if changed.any(|(id, member)| prevents_start(*id, member, tree)) {
        return Err(ErrorCode::BadArguments);
    }
    // A quorum of the new configuration must be in sync already. A voter that has just fallen silent may never acknowledge the change.
    if !next
        .quorum
        .is_quorum(|server| peer.is_in_sync(server) && peer.hears(server, now))
    {
        return Err(ErrorCode::NewConfigNoQuorum);
    }
    // All servers would ignore a lower version.
    if next.version <= committed.version {
        return Err(ErrorCode::ReconfigInProgress);
    }
    Ok(text.into_bytes().into())
}

/// Whether `txn` refuses a change of the members that a later epoch would allow. That happens after older data was put back.
fn needs_later_epoch(peer: &Peer, txn: &Txn<'_>, zxid: Zxid) -> bool {
    let version = || Zxid(peer.members().committed().version);
    matches!(txn, Txn::Error(code) if *code == ErrorCode::ReconfigInProgress.wire())
        && zxid <= version()
        && version().epoch() < LAST_CHOSEN_EPOCH
}

/// Returns the configuration in a transaction, if it is a reconfiguration.
///
/// # Errors
/// The configuration cannot be parsed.
pub(crate) fn configuration(txn: &Txn<'_>) -> Result<Option<EnsembleMembers>, MembershipError> {
    match txn {
        Txn::SetData(set) if set.reconfig => {
            let text = String::from_utf8_lossy(set.data.as_deref().unwrap_or_default());
            EnsembleMembers::parse(&text).map(Some)
        }
        _ => Ok(None),
    }
}
