//! A single node under test: frames in, frames out; the test controls time and disk.

use grevy_node::audit::{Answered, Audited};
use grevy_node::connection::OutputBuffer;
use grevy_node::missed::{Ask, Search};
use grevy_node::reads::AnswerDraft;
use grevy_node::{
    Action, ClientId, Clients, CloseReason, Connection, Exclusive, Node, NodeConfig, Now, Output,
    PeerOutput, Shell, Time, View,
};
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::jute::{Decode, Encode, Reader};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{Create, Delete, Read, RequestHeader, SetData};
use grevy_proto::{Acl, ErrorCode, OpCode, SessionId, Xid, Zxid};
use grevy_tree::watch::{WatchTable, WatcherId};
use grevy_tree::{Listing, Tree, TreeConfig};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

pub struct World {
    pub node: Node,
    pub tree: Tree,
    pub config: NodeConfig,
    watches: RefCell<WatchTable>,
    clients: RefCell<BTreeMap<ClientId, Connection>>,
    pub now: Now,
    /// All entries of the log.
    pub log: Vec<Arc<[u8]>>,
    /// Appended to the log and not durable yet.
    unsynced: Vec<Zxid>,
    /// Clients that wait for a search in the log.
    pub asks: Vec<Ask>,
    /// Frames that must be handed in again.
    pub later: Vec<(ClientId, Vec<u8>)>,
    next_client: u32,
    next_xid: i32,
    pub expired: Vec<SessionId>,
    pub snapshots: Vec<Zxid>,
    /// The last transactions of complete log files.
    pub ends: Vec<Zxid>,
    /// Connections whose output the node wanted sent at once, each with the number of connections
    /// that had output then.
    pub hurried: RefCell<Vec<(ClientId, usize)>>,
    /// How often others could read the tree while it had a part of a transaction.
    pub halves: usize,
    /// The states that others could read between two transactions that were applied together.
    pub wholes: Vec<Zxid>,
    /// The number of frames that all connections had got at each of these states, if a test asks for that.
    pub frames_at_wholes: Option<Vec<u64>>,
}

/// Gives the node the tree, and notes when others may read it.
struct Interrupted<'a> {
    tree: &'a mut Tree,
    halves: &'a mut usize,
    wholes: &'a mut Vec<Zxid>,
    frames_at_wholes: Option<&'a mut Vec<u64>>,
    clients: &'a RefCell<BTreeMap<ClientId, Connection>>,
}

impl Exclusive for Interrupted<'_> {
    fn tree(&mut self) -> &mut Tree {
        self.tree
    }

    fn apart<R>(&mut self, work: impl FnOnce() -> R) -> R {
        match self.tree.is_half_applied() {
            true => *self.halves += 1,
            false => {
                self.wholes.push(self.tree.last_zxid());
                if let Some(frames) = &mut self.frames_at_wholes {
                    frames.push(frames_so_far(self.clients));
                }
            }
        }
        work()
    }
}

fn frames_so_far(clients: &RefCell<BTreeMap<ClientId, Connection>>) -> u64 {
    clients.borrow().values().map(|it| it.stats().sent).sum()
}

/// Gives the node access to the connections, and records calls of `hurry`.
struct Connections<'a> {
    clients: &'a RefCell<BTreeMap<ClientId, Connection>>,
    hurried: &'a RefCell<Vec<(ClientId, usize)>>,
}

impl Clients for Connections<'_> {
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.clients.with(client, f)
    }

    fn hurry(&self, client: ClientId) {
        let mut clients = self.clients.borrow_mut();
        let outputs = clients.values_mut().map(Connection::buffer);
        let waiting = outputs.filter(|output| !output.is_empty()).count();
        self.hurried.borrow_mut().push((client, waiting));
    }
}

/// A frame that a client received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub xid: Xid,
    pub zxid: Zxid,
    pub err: ErrorCode,
    pub body: Vec<u8>,
}

impl Frame {
    /// Describes the frame in short: `xid` or event type and path, and the error.
    pub fn short(&self) -> String {
        match self.xid {
            Xid::NOTIFICATION => {
                let mut reader = Reader::new(&self.body);
                let kind = reader.int().unwrap();
                reader.int().unwrap();
                let path = reader.string().unwrap().unwrap();
                format!("event {kind} {path} @{}", self.zxid)
            }
            Xid(xid) => format!("{xid} {} @{}", self.err.name(), self.zxid),
        }
    }
}

impl World {
    pub fn new() -> Self {
        Self::with(NodeConfig::default())
    }

    pub fn with(config: NodeConfig) -> Self {
        let tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        });
        let now = Now {
            time: Time(1_000_000),
            wall_ms: 1_700_000_000_000,
        };
        Self {
            node: Node::standalone(config.clone(), &tree, now),
            tree,
            config,
            watches: RefCell::new(WatchTable::new(1)),
            clients: RefCell::default(),
            now,
            log: Vec::new(),
            unsynced: Vec::new(),
            asks: Vec::new(),
            later: Vec::new(),
            next_client: 0,
            next_xid: 1,
            expired: Vec::new(),
            snapshots: Vec::new(),
            ends: Vec::new(),
            hurried: RefCell::default(),
            halves: 0,
            wholes: Vec::new(),
            frames_at_wholes: None,
        }
    }

    /// Accepts a connection that has not said anything.
    pub fn accept(&mut self) -> ClientId {
        let id = ClientId(self.next_client);
        self.next_client += 1;
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let connection = Connection::new(id, address, self.now.time);
        self.clients.borrow_mut().insert(id, connection);
        id
    }

    /// Opens a connection with a new session.
    pub fn connect(&mut self) -> (ClientId, SessionId) {
        self.connect_for(Duration::from_secs(10))
    }

    pub fn connect_for(&mut self, timeout: Duration) -> (ClientId, SessionId) {
        let client = self.accept();
        let response = self.handshake(client, SessionId::NONE, [0; 16], timeout);
        (client, response.expect("the server answers").session)
    }

    /// Asks for a session; `None`: the connection was closed without an answer.
    pub fn handshake(
        &mut self,
        client: ClientId,
        session: SessionId,
        password: [u8; 16],
        timeout: Duration,
    ) -> Option<ConnectResponse> {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout: timeout.as_millis() as i32,
            session,
            password: Some(&password),
            read_only: Some(false),
        };
        self.frame(client, &request.to_bytes());
        self.sync();
        let bytes = self.take_output(client);
        let body = bytes.get(4..)?;
        let mut reader = Reader::new(body);
        Some(ConnectResponse::decode(&mut reader).expect("a connect response"))
    }

    /// Hands a frame to the connection, and the resulting action to the node.
    pub fn frame(&mut self, client: ClientId, bytes: &[u8]) {
        let action = {
            let view = View {
                now: self.now.time,
                tree: &self.tree,
                watches: &self.watches,
                config: &self.config,
            };
            let handled = self.clients.with(client, |c| c.handle_frame(bytes, view));
            handled.unwrap_or(Action::None)
        };
        match action {
            Action::None => {}
            Action::Connect(ask) => {
                self.node
                    .open_session(self.now, &self.tree, &self.clients, ask);
            }
            Action::Submit(request) => {
                self.node.submit(self.now, &self.tree, client, request);
            }
            Action::LookBack(ask) => self.asks.push(ask),
            Action::Later => self.later.push((client, bytes.to_vec())),
            Action::Close(reason) => {
                self.clients.with(client, |c| c.close(reason));
            }
        }
        self.settle();
    }

    /// Searches the log for all clients that wait.
    pub fn look_back(&mut self) {
        let mut search = Search::new(std::mem::take(&mut self.asks), 1);
        for entry in &self.log {
            let header = grevy_proto::txn::check(entry).expect("a transaction");
            search.take(header.zxid, entry);
        }
        let view = View {
            now: self.now.time,
            tree: &self.tree,
            watches: &self.watches,
            config: &self.config,
        };
        for found in search.finish() {
            self.clients
                .with(found.client, |c| c.looked_back(found, view));
        }
    }

    /// Sends a request with the next number, and returns that number.
    pub fn send(&mut self, client: ClientId, op: OpCode, record: &impl Encode) -> i32 {
        let xid = self.next_xid;
        self.next_xid += 1;
        let mut bytes = RequestHeader {
            xid: Xid(xid),
            op: op.wire(),
        }
        .to_bytes();
        record.encode(&mut bytes);
        self.frame(client, &bytes);
        xid
    }

    pub fn create(&mut self, client: ClientId, path: &str, flags: i32) -> i32 {
        let record = Create {
            path: path.into(),
            data: Some(b"x"),
            acl: vec![Acl::OPEN],
            flags,
        };
        self.send(client, OpCode::Create, &record)
    }

    pub fn set(&mut self, client: ClientId, path: &str, data: &[u8]) -> i32 {
        let record = SetData {
            path: path.into(),
            data: Some(data),
            version: -1,
        };
        self.send(client, OpCode::SetData, &record)
    }

    pub fn delete(&mut self, client: ClientId, path: &str) -> i32 {
        let record = Delete {
            path: path.into(),
            version: -1,
        };
        self.send(client, OpCode::Delete, &record)
    }

    pub fn read(&mut self, client: ClientId, op: OpCode, path: &str, watch: bool) -> i32 {
        let path = path.into();
        self.send(client, op, &Read { path, watch })
    }

    /// Makes everything durable that was appended.
    pub fn sync(&mut self) {
        if let Some(&zxid) = self.unsynced.last() {
            self.unsynced.clear();
            self.node.log_synced(self.now, zxid);
        }
        self.settle();
    }

    /// Makes only the first entry durable.
    pub fn sync_one(&mut self) {
        let zxid = self.unsynced.remove(0);
        self.node.log_synced(self.now, zxid);
        self.settle();
    }

    /// Entries that are appended and not durable.
    pub fn unsynced(&self) -> &[Zxid] {
        &self.unsynced
    }

    /// Lets time pass; the node is woken whenever it asked for it.
    pub fn advance(&mut self, by: Duration) {
        let end = self.now.time + by;
        while let Some(at) = self.node.next_timeout().filter(|at| *at <= end) {
            self.set_time(at.max(self.now.time));
            self.node.handle_timeout_with_watches(
                self.now,
                &self.tree,
                &self.watches,
                &self.clients,
            );
            self.settle();
            self.sync();
        }
        self.set_time(end);
    }

    /// Lets time pass and wakes the node once; the disk does nothing.
    pub fn expire(&mut self, after: Duration) {
        self.set_time(self.now.time + after);
        self.node
            .handle_timeout_with_watches(self.now, &self.tree, &self.watches, &self.clients);
        self.settle();
    }

    fn set_time(&mut self, time: Time) {
        self.now.wall_ms += i64::try_from((time - self.now.time).as_millis()).unwrap();
        self.now.time = time;
    }

    /// Ends a connection, as if the client had gone.
    pub fn disconnect(&mut self, client: ClientId) {
        let connection = self.clients.borrow_mut().remove(&client);
        let connection = connection.expect("a connection");
        self.watches
            .borrow_mut()
            .remove_watcher(WatcherId(client.0));
        let session = connection.last_session();
        self.node.client_closed(client, session, connection.heard());
    }

    /// Why the connection is closing.
    pub fn closing(&self, client: ClientId) -> Option<CloseReason> {
        self.clients.with(client, |c| c.closing().cloned())?
    }

    /// Takes the client's changes for the audit log.
    pub fn audited(&mut self, client: ClientId) -> Vec<Audited> {
        let audited = self.clients.with(client, |c| c.take_audited());
        audited.expect("a connection")
    }

    pub fn answered_changes(&mut self, client: ClientId) -> Vec<Answered> {
        let answered = self.clients.with(client, |c| c.take_answered_changes());
        answered.expect("a connection")
    }

    /// Makes the connection's next frame wait for all answers. Returns whether it has to.
    pub fn wait_for_answers(&self, client: ClientId) -> bool {
        let waits = self.clients.with(client, |conn| conn.wait_for_answers());
        waits.expect("it is connected")
    }

    pub fn defer_long_answers(&self, client: ClientId) {
        self.clients.with(client, Connection::defer_long_answers);
    }

    pub fn widen_window(&self, client: ClientId, bytes: usize) {
        self.clients.with(client, |it| it.widen_window(bytes));
    }

    /// Whether the connection would be read from.
    pub fn is_receptive(&self, client: ClientId) -> bool {
        let receptive = self.clients.with(client, |c| c.is_receptive(&self.config));
        receptive.expect("a connection")
    }

    /// Bytes of the client's requests that the node has.
    pub fn weight_under_way(&self, client: ClientId) -> usize {
        self.clients.with(client, |c| c.weight_under_way()).unwrap()
    }

    pub fn would_resume(&self, client: ClientId) -> bool {
        self.clients.borrow()[&client].would_resume()
    }

    pub fn bytes_expected(&self, client: ClientId) -> usize {
        self.clients.with(client, |c| c.bytes_expected()).unwrap()
    }

    pub fn memory(&self, client: ClientId) -> usize {
        self.clients.with(client, |c| c.memory()).unwrap()
    }

    pub fn bytes_under_way(&self, client: ClientId) -> usize {
        let bytes = self.clients.with(client, |c| c.bytes_under_way());
        bytes.expect("a connection")
    }

    /// Answers the reads that waited for room, as if the client had read everything.
    pub fn answer_waiting(&mut self, client: ClientId) {
        self.clients.with(client, |c| c.answer_waiting(self.view()));
    }

    /// The znodes whose children's names a shell would copy ahead for this request.
    pub fn parents_to_list(
        &self,
        client: ClientId,
        op: OpCode,
        record: &impl Encode,
    ) -> Vec<String> {
        let frame = unsent_frame(op, record);
        let ask = |conn: &mut Connection| conn.parents_to_list(&frame, self.view());
        self.clients.with(client, ask).expect("it is connected")
    }

    /// Begins a draft of the answer to this request, if the answer is expected to have `expected` bytes or as many as estimated.
    pub fn begin_draft(
        &self,
        client: ClientId,
        op: OpCode,
        record: &impl Encode,
        expected: Option<usize>,
    ) -> Option<AnswerDraft> {
        let begin = |conn: &mut Connection| {
            conn.lend_draft(None);
            let estimated = conn.expected_len(op, Reader::new(&record.to_bytes()), self.view());
            let frame = unsent_frame(op, record);
            conn.begin_draft(&frame, expected.unwrap_or(estimated), self.view())
        };
        self.clients.with(client, begin).expect("it is connected")
    }

    /// Makes one slice of a draft. Returns whether another one pays.
    pub fn draft_slice(&self, draft: &mut AnswerDraft) -> bool {
        draft.advance(self.view())
    }

    pub fn lend_draft(&self, client: ClientId, draft: AnswerDraft) {
        self.clients
            .with(client, |c| c.lend_draft(Some(draft.finish())));
    }

    /// Drafts a very long answer like a shell, and lends the draft to the connection. Returns the number of slices.
    pub fn draft(&self, client: ClientId, op: OpCode, record: &impl Encode) -> usize {
        let draft = self.begin_draft(client, op, record, None);
        let (mut draft, mut slices) = (draft.expect("the answer is very long"), 1);
        while self.draft_slice(&mut draft) {
            slices += 1;
        }
        self.lend_draft(client, draft);
        slices
    }

    /// Sets a slice of the watches in a request that is yet to be sent. Returns whether there was such a slice.
    pub fn restore_watches_ahead(
        &self,
        client: ClientId,
        op: OpCode,
        record: &impl Encode,
    ) -> bool {
        let frame = unsent_frame(op, record);
        let restore = |conn: &mut Connection| conn.restore_watches_ahead(&frame, self.view());
        self.clients.with(client, restore).expect("it is connected")
    }

    /// Copies the children of these znodes, and lends them to the connection.
    pub fn lend_listings(&self, client: ClientId, parents: &[String]) {
        let copy = |path: &String| {
            let (parent, mut listing) = (self.tree.get(path).unwrap(), Listing::default());
            while listing.advance(&parent) {}
            listing
        };
        let listings = Some(parents.iter().map(copy).collect());
        self.clients.with(client, |c| c.lend_listings(listings));
    }

    fn view(&self) -> View<'_, RefCell<WatchTable>> {
        View {
            now: self.now.time,
            tree: &self.tree,
            watches: &self.watches,
            config: &self.config,
        }
    }

    /// The number of frames that all connections have got.
    pub fn frames_so_far(&self) -> u64 {
        frames_so_far(&self.clients)
    }

    /// Bytes of the client's output that are shared with others.
    pub fn shared_output(&self, client: ClientId) -> usize {
        self.with_output(client, |output| output.shared_len())
    }

    pub fn with_output<R>(&self, client: ClientId, f: impl FnOnce(&mut OutputBuffer) -> R) -> R {
        let result = self.clients.with(client, |c| f(c.buffer()));
        result.expect("a connection")
    }

    pub fn take_output(&mut self, client: ClientId) -> Vec<u8> {
        let output = self.clients.with(client, |c| std::mem::take(c.output()));
        output.expect("a connection")
    }

    /// The frames that the client has received since the last call.
    pub fn frames(&mut self, client: ClientId) -> Vec<Frame> {
        let bytes = self.take_output(client);
        let mut reader = Reader::new(&bytes);
        let mut frames = Vec::new();
        while !reader.is_empty() {
            let frame = reader.buffer().unwrap().unwrap();
            let mut reader = Reader::new(frame);
            let header = ReplyHeader::decode(&mut reader).unwrap();
            frames.push(Frame {
                xid: header.xid,
                zxid: header.zxid,
                err: ErrorCode::from_wire(header.err).unwrap(),
                body: reader.rest().to_vec(),
            });
        }
        frames
    }

    /// Returns what the client received, as short texts.
    pub fn received(&mut self, client: ClientId) -> Vec<String> {
        self.frames(client).iter().map(Frame::short).collect()
    }
}

impl Shell for World {
    fn node(&mut self) -> Option<&mut Node> {
        Some(&mut self.node)
    }

    fn apply_committed(&mut self) {
        let connections = Connections {
            clients: &self.clients,
            hurried: &self.hurried,
        };
        let mut access = Interrupted {
            tree: &mut self.tree,
            halves: &mut self.halves,
            wholes: &mut self.wholes,
            frames_at_wholes: self.frames_at_wholes.as_mut(),
            clients: &self.clients,
        };
        self.node
            .apply_committed(self.now, &mut access, &self.watches, &connections);
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Peer(PeerOutput::Append { zxid, entry }) => {
                self.unsynced.push(zxid);
                self.log.push(entry);
            }
            Output::Roll => self.ends.extend(self.unsynced.last()),
            Output::Snapshot(info) => self.snapshots.push(info.zxid),
            Output::Expired(session) => self.expired.push(session),
            Output::Broken(broken) => panic!("{broken}"),
            Output::Service(_) | Output::Restored(_) => {}
            other => panic!("a server that runs alone asks for {other:?}"),
        }
    }
}

fn unsent_frame(op: OpCode, record: &impl Encode) -> Vec<u8> {
    let (xid, op) = (Xid(1), op.wire());
    [RequestHeader { xid, op }.to_bytes(), record.to_bytes()].concat()
}
