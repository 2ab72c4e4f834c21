//! Tasks of clients' connections, like `Serve` in the server.

use super::answer_drafts::AnswerDrafting;
use super::drafts::Drafting;
use super::starved::Unread;
use super::{Run, Server, Task};
use crate::checkers::{l04, local, read_only};
use crate::history::{Attached, Heard};
use crate::net::{End, LinkId, Received};
use crate::planted::{Bug, Rewriter, without_limit};
use crate::workload;
use crate::world::{Context, Event};
use grevy_node::connection::{CloseReason, Connect};
use grevy_node::{Action, ClientId, Connection, Request, Service, Time, View};
use grevy_proto::connect::ConnectRequest;
use grevy_proto::{Encode, OpCode, SessionId, Zxid};
use grevy_tree::watch::WatcherId;
use std::net::{IpAddr, Ipv4Addr};

/// Longest frame before the handshake, in bytes.
const CONNECT_LIMIT: usize = 16 << 10;
/// `jute.maxbuffer`.
const FRAME_LIMIT: usize = 0xf_ffff;

/// A connection's socket.
pub struct Socket {
    pub(super) link: LinkId,
    /// Received bytes that are not handled yet.
    pub(super) unhandled: Vec<u8>,
    /// The handshake that waits for the node.
    connect: Option<Connect>,
    pub(super) requests: Vec<Request<'static>>,
    pub(super) drafting: Option<Box<Drafting>>,
    answer: AnswerDrafting,
    /// Whether [`Task::Submit`] is scheduled.
    submitting: bool,
    draining: bool,
    /// For a planted bug: changes the output.
    rewriter: Rewriter,
    changed: Vec<u8>,
    /// Whether the connection has a session.
    attached: bool,
    /// Whether the session began without a leader.
    read_only: bool,
    /// Bytes that did not fit into the last send.
    left: usize,
    /// Whether the task waits until the connection accepts frames again.
    parked: bool,
    pub(super) unread: Unread,
}

impl Socket {
    /// Whether the connection's task has something else to do than to handle requests.
    pub(super) fn is_busy(&self) -> bool {
        self.submitting || self.draining || self.connect.is_some()
    }

    /// Whether there are requests for the node. If so, [`Task::Submit`] must be scheduled.
    pub(super) fn submits(&mut self) -> bool {
        self.submitting |= !self.requests.is_empty();
        self.submitting
    }
}

impl Server {
    /// Accepts a client's connection, or resets it if the server does not serve.
    pub fn accept(&mut self, ctx: &mut Context, link: LinkId, address: u8) {
        let now = self.now_of(ctx);
        let serving = self.not_serving().is_none();
        let open = |run: &&mut Run| serving && run.service != Service::Closed;
        let Some(run) = self.run.as_mut().filter(open) else {
            ctx.reset(link);
            return;
        };
        let id = ClientId(run.next_client);
        run.next_client += 1;
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, 0, address));
        let mut connection = Connection::new(id, address, now.time);
        connection.defer_long_answers();
        if id.0 % 2 == 1 {
            connection.widen_window(ctx.options.output_limit / 4);
        }
        if ctx.history.is_linearizable(link) && ctx.options.bug != Some(Bug::ForgetsToConfirm) {
            ctx.counts.did("connections with linearizable reads");
            connection.confirm_reads();
        }
        run.connections.borrow_mut().insert(id, connection);
        run.by_link.insert(link, id);
        run.sockets.insert(
            id,
            Socket {
                link,
                unhandled: Vec::new(),
                connect: None,
                requests: Vec::new(),
                drafting: None,
                answer: AnswerDrafting::default(),
                submitting: false,
                draining: false,
                rewriter: Rewriter::default(),
                changed: Vec::new(),
                attached: false,
                read_only: false,
                left: 0,
                parked: false,
                unread: Unread::default(),
            },
        );
        ctx.counts.did("connections accepted");
        self.schedule(ctx, 1, Task::Socket(link));
    }

    /// Runs one turn of a connection's task: sends, handles waiting frames, then reads once.
    pub(super) fn serve(&mut self, ctx: &mut Context, link: LinkId) {
        let Some(run) = &mut self.run else { return };
        let Some(&client) = run.by_link.get(&link) else {
            return;
        };
        if run.sockets[&client].submitting {
            // The task first hands its requests to the node.
            return;
        }
        if ctx.network.is_closed(link, End::Server) {
            return self.ended(ctx, client);
        }
        if !self.flush(ctx, client) {
            return;
        }
        if self.answer_waiting(ctx, client) {
            self.schedule(ctx, 1, Task::Socket(link));
            return;
        }
        let Some(run) = &mut self.run else { return };
        let Some(socket) = run.sockets.get_mut(&client) else {
            return;
        };
        let is_open = matches!(run.service, Service::Open | Service::ReadOnly);
        let is_new = || {
            run.connections
                .borrow()
                .get(&client)
                .is_some_and(|it| it.last_session().is_none())
        };
        let greets = ctx.options.is_loaded && run.service == Service::Paused && is_new();
        if !is_open && !greets && !socket.draining {
            return;
        }
        if !socket.unhandled.is_empty() && !socket.draining {
            let handled = self.handle_bytes(ctx, client);
            if handled {
                self.schedule(ctx, 1, Task::Socket(link));
                return;
            }
        }
        let Some(run) = &mut self.run else { return };
        let Some(socket) = run.sockets.get_mut(&client) else {
            return;
        };
        let receptive = run
            .connections
            .borrow()
            .get(&client)
            .is_some_and(|c| c.is_receptive(&self.node_config));
        socket.parked = !receptive && !socket.draining;
        if socket.parked {
            return;
        }
        let max = *self.random.pick(&[1 << 16, 1 << 16, 100, 7, 1]);
        match ctx.network.receive(link, End::Server, max) {
            Received::Nothing => {}
            Received::End | Received::Reset => self.ended(ctx, client),
            Received::Bytes(bytes) => {
                ctx.schedule.after_micros(1, Event::Client(link));
                if !socket.draining {
                    socket.unhandled.extend_from_slice(&bytes);
                    self.handle_bytes(ctx, client);
                }
                self.schedule(ctx, 1, Task::Socket(link));
            }
        }
    }

    /// Answers waiting reads, unless the server has no leader. Returns whether there were any.
    fn answer_waiting(&mut self, ctx: &Context, client: ClientId) -> bool {
        let now = self.now_of(ctx);
        let answers = |run: &&Run| {
            matches!(run.service, Service::Open | Service::ReadOnly) || run.node.is_stopping()
        };
        let Some(run) = self.run.as_ref().filter(answers) else {
            return false;
        };
        let view = View {
            now: now.time,
            tree: &run.tree,
            watches: &run.watches,
            config: &self.node_config,
        };
        let mut connections = run.connections.borrow_mut();
        let connection = connections.get_mut(&client);
        let Some(connection) = connection.filter(|c| c.has_waiting_reads()) else {
            return false;
        };
        connection.answer_waiting(view);
        true
    }

    /// Handles the whole frames among the received bytes. Returns whether there were any.
    fn handle_bytes(&mut self, ctx: &mut Context, client: ClientId) -> bool {
        let now = self.now_of(ctx);
        let bug = ctx.options.bug;
        let Some(run) = &mut self.run else {
            return false;
        };
        let Some(socket) = run.sockets.get_mut(&client) else {
            return false;
        };
        let link = socket.link;
        let bytes = std::mem::take(&mut socket.unhandled);
        let mut rest = &bytes[..];
        let mut too_long = false;
        let (mut look_back, mut pause) = (None, None);
        {
            let mut connections = run.connections.borrow_mut();
            let Some(connection) = connections.get_mut(&client) else {
                return false;
            };
            let view = View {
                now: now.time,
                tree: &run.tree,
                watches: &run.watches,
                config: &self.node_config,
            };
            if ctx.options.bug == Some(Bug::ReadsBeforeOldWrites) {
                connection.earlier_writes_applied(view);
            }
            while connection.is_receptive(&self.node_config) {
                let limit = match connection.session() {
                    Some(_) => FRAME_LIMIT,
                    None => CONNECT_LIMIT,
                };
                let before = rest;
                let frame = match split_frame(rest, limit) {
                    Ok(Some((frame, after))) => {
                        rest = after;
                        frame
                    }
                    Ok(None) => break,
                    Err(()) => {
                        too_long = true;
                        break;
                    }
                };
                pause = (socket.answer).advance(ctx, &mut self.random, connection, frame, view);
                if pause.is_some() {
                    rest = before;
                    break;
                }
                let session = connection.session();
                hear(ctx, self.incarnation, link, connection, frame, now.time);
                if bug == Some(Bug::ReadBeforeOwnWrite)
                    && connection.outstanding() > 0
                    && let Some(session) = session
                    && let Some((xid, stale)) = answer_early(session, frame, view)
                {
                    socket.rewriter.stale.insert(xid, stale);
                }
                if bug == Some(Bug::RepeatsReads)
                    && let Some((xid, path)) = register_read(frame)
                {
                    socket.rewriter.reads.insert(xid, path);
                }
                let changed;
                let frame: &[u8] = match bug {
                    Some(Bug::ForgetsLimits) => {
                        changed = without_limit(frame);
                        &changed
                    }
                    _ => frame,
                };
                let action = connection.handle_frame(frame, view);
                connection.lend_draft(None);
                match action {
                    Action::None => {}
                    Action::Submit(request) => socket.requests.push(request.into_owned()),
                    Action::Connect(mut ask) => {
                        ask.read_only |= bug == Some(Bug::ServesAnybodyReadOnly);
                        socket.connect = Some(ask);
                    }
                    Action::LookBack(ask) => look_back = Some(ask),
                    Action::Later => {
                        ctx.counts.did("questions that had to wait");
                        rest = before;
                        break;
                    }
                    Action::Close(reason) => connection.close(reason),
                }
            }
        }
        let handled = bytes.len() - rest.len();
        socket.unhandled = rest.to_vec();
        if let Some(pause) = pause {
            self.schedule(ctx, pause, Task::Socket(link));
        }
        if let Some(ask) = look_back {
            self.log_look_back(ctx, ask);
        }
        let Some(run) = &mut self.run else {
            return false;
        };
        let Some(socket) = run.sockets.get_mut(&client) else {
            return false;
        };
        let asks = socket.connect.is_some() || !socket.requests.is_empty();
        if asks {
            socket.submitting = true;
            // Another thread may run in between.
            let delay = match self.random.one_in(3) {
                true => self.random.below(300),
                false => 0,
            };
            self.schedule(ctx, delay, Task::Submit(client));
        }
        if too_long {
            ctx.reset(link);
            self.ended(ctx, client);
            return false;
        }
        self.flush(ctx, client);
        handled > 0
    }

    /// Hands a connection's requests to the node.
    pub(super) fn submit(&mut self, ctx: &mut Context, client: ClientId) {
        if self.advance_draft(ctx, client) {
            return;
        }
        self.submit_draft(ctx, client);
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else { return };
        let Some(socket) = run.sockets.get_mut(&client) else {
            return;
        };
        socket.submitting = false;
        let link = socket.link;
        let connect = socket.connect.take();
        let requests = std::mem::take(&mut socket.requests);
        self.with_node(ctx, |node, tree, connections| {
            if let Some(ask) = connect {
                node.open_session(now, tree, connections, ask);
            }
            node.submit_all(now, tree, client, requests);
        });
        self.schedule(ctx, 1, Task::Socket(link));
    }

    /// Sends the output of all connections.
    pub(super) fn flush_all(&mut self, ctx: &mut Context) {
        let Some(run) = &self.run else { return };
        let clients: Vec<ClientId> = run.sockets.keys().copied().collect();
        for client in clients {
            // Wake a task that waits for its connection to accept frames.
            if self.flush(ctx, client)
                && let Some(run) = &self.run
                && let Some(socket) = run.sockets.get(&client)
                && let connections = run.connections.borrow()
                && let Some(connection) = connections.get(&client)
                && !socket.submitting
                && (!socket.unhandled.is_empty() || socket.parked || connection.has_waiting_reads())
            {
                let link = socket.link;
                drop(connections);
                self.schedule(ctx, 1, Task::Socket(link));
            }
        }
    }

    /// Sends a connection's output, then closes the connection if it is to end. Returns whether all
    /// output was sent.
    fn flush(&mut self, ctx: &mut Context, client: ClientId) -> bool {
        let Some(run) = &mut self.run else {
            return false;
        };
        let Run {
            sockets,
            connections,
            node,
            heard_leader,
            leaderless,
            service,
            tree,
            ..
        } = run;
        let Some(socket) = sockets.get_mut(&client) else {
            return false;
        };
        if socket.draining {
            return true;
        }
        let mut connections = connections.borrow_mut();
        let Some(connection) = connections.get_mut(&client) else {
            return false;
        };
        let link = socket.link;
        if let Some(session) = connection.session().filter(|_| !socket.attached) {
            socket.attached = true;
            socket.read_only = *service == Service::ReadOnly;
            ctx.history.reached += 1;
            if socket.read_only {
                read_only::attached(ctx, self.index, self.incarnation, link, session.0);
            } else {
                local::attached(ctx, self.index, self.incarnation, session.0);
                // The leader's answer may be for several connections. Use the time of that answer.
                let granted = ctx.history.granted.get(&(self.index, session.0)).copied();
                let number = granted.filter(|_| !node.peer().leads());
                ctx.history.attached.push(Attached {
                    number: number.unwrap_or(ctx.history.reached),
                    session: session.0,
                    link,
                    epoch: node.peer().epoch().0.into(),
                });
            }
        }
        if let Some(bug) = ctx.options.bug {
            let output = std::mem::take(connection.output());
            if !output.is_empty() || socket.rewriter.holds() {
                let changed = socket.rewriter.rewrite(bug, &output);
                socket.changed.extend(changed);
            }
        }
        let is_open = connection.session().is_some();
        let output = match ctx.options.bug {
            Some(_) => &mut socket.changed,
            None => connection.output(),
        };
        let now = ctx.schedule.now();
        // The rest of an earlier send was checked then.
        let answers = output.len() > socket.left && is_open;
        if answers && socket.read_only {
            let still = *service == Service::ReadOnly;
            read_only::answers(ctx, self.index, still, tree.last_zxid().0);
        } else if answers && !node.peer().leads() {
            let leaderless = leaderless.filter(|_| !node.is_stopping());
            let now = self.clock.local(now);
            l04::answers(ctx, self.index, now, *heard_leader, leaderless);
        }
        let (sent, due) = ctx.network.send(link, End::Server, output, now);
        for at in due {
            ctx.schedule.at(at, Event::Arrive(link, End::Client));
        }
        output.drain(..sent);
        socket.left = output.len();
        if !output.is_empty() {
            return false;
        }
        let Some(reason) = connection.closing() else {
            return true;
        };
        trace!(ctx.trace, now, "link {} closing: {reason}", link.0);
        if socket.read_only && matches!(reason, CloseReason::SessionExpired(_)) {
            let silent = self.clock.local(now).0 - connection.heard().0;
            read_only::expired(ctx, self.index, silent, connection.timeout());
        }
        ctx.counts.did(match reason {
            CloseReason::SessionMoved(_) => "connections closed: moved",
            CloseReason::SessionExpired(_) => "connections closed: expired",
            CloseReason::SessionClosed(_) => "connections closed: closed",
            CloseReason::SessionRefused(_) => "connections closed: refused",
            CloseReason::ZxidAhead { .. } => "connections closed: zxid ahead",
            CloseReason::OutputLimit(_) => "connections closed: output limit",
            _ => "connections closed: other",
        });
        socket.draining = true;
        socket.unhandled = Vec::new();
        if let Some(at) = ctx.network.finish(link, End::Server, now) {
            ctx.schedule.at(at, Event::Arrive(link, End::Client));
        }
        drop(connections);
        self.schedule(ctx, 1_000_000, Task::Linger(link));
        self.schedule(ctx, 1, Task::Socket(link));
        true
    }

    /// Closes all clients' connections after their output is sent.
    pub(super) fn drop_clients(&mut self, ctx: &Context) {
        let Some(run) = &mut self.run else { return };
        for (client, connection) in run.connections.borrow_mut().iter_mut() {
            connection.close(CloseReason::NotServing);
            if ctx.options.is_loaded {
                run.node
                    .client_closed(*client, connection.last_session(), connection.heard());
            }
        }
    }

    /// Whether all output of the clients' connections is sent.
    pub(super) fn is_flushed(&self) -> bool {
        let run = self.run.as_ref();
        run.is_none_or(|run| run.sockets.values().all(|socket| socket.draining))
    }

    pub(super) fn linger(&mut self, ctx: &mut Context, link: LinkId) {
        let client = self.run.as_ref().and_then(|run| run.by_link.get(&link));
        if let Some(&client) = client {
            self.ended(ctx, client);
        }
    }

    /// Ends a connection's task.
    fn ended(&mut self, ctx: &mut Context, client: ClientId) {
        let Some(run) = &mut self.run else { return };
        let Some(socket) = run.sockets.remove(&client) else {
            return;
        };
        run.by_link.remove(&socket.link);
        let connection = run.connections.borrow_mut().remove(&client);
        run.watches.borrow_mut().remove_watcher(WatcherId(client.0));
        ctx.network.close(socket.link, End::Server);
        ctx.reset_later(socket.link);
        if let Some(connection) = connection {
            let (session, heard) = (connection.last_session(), connection.heard());
            self.with_node(ctx, |node, _, _| node.client_closed(client, session, heard));
        }
    }
}

/// Payload of a frame, and the bytes behind the frame.
type Split<'a> = (&'a [u8], &'a [u8]);

/// Notes for the checkers that a frame has reached a server.
pub(super) fn hear(
    ctx: &mut Context,
    incarnation: u32,
    link: LinkId,
    connection: &Connection,
    frame: &[u8],
    at: Time,
) {
    let session = connection.session();
    ctx.history.reached += 1;
    ctx.history.heard.push(Heard {
        number: ctx.history.reached,
        at,
        link,
        session: session.map_or(0, |session| session.0),
        xid: match (session, frame) {
            (Some(_), [a, b, c, d, ..]) => i32::from_be_bytes([*a, *b, *c, *d]),
            _ => 0,
        },
        incarnation,
    });
}

/// Splits off the first whole frame. Fails if the frame is too long.
pub(super) fn split_frame(bytes: &[u8], limit: usize) -> Result<Option<Split<'_>>, ()> {
    let Some((prefix, rest)) = bytes.split_at_checked(4) else {
        return Ok(None);
    };
    let len = i32::from_be_bytes([prefix[0], prefix[1], prefix[2], prefix[3]]);
    match usize::try_from(len) {
        Ok(len) if len <= limit => Ok(rest.split_at_checked(len)),
        _ => Err(()),
    }
}

/// Answers a read from the present state, for the planted bug [`Bug::ReadBeforeOwnWrite`].
fn answer_early(
    session: SessionId,
    frame: &[u8],
    view: View<'_, std::cell::RefCell<grevy_tree::WatchTable>>,
) -> Option<(i32, Vec<u8>)> {
    let op = i32::from_be_bytes(frame.get(4..8)?.try_into().ok()?);
    if op != OpCode::GetData.wire() && op != OpCode::GetChildren2.wire() {
        return None;
    }
    let mut scratch = Connection::new(
        ClientId(u32::MAX),
        IpAddr::V4(Ipv4Addr::LOCALHOST),
        view.now,
    );
    let connect = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: Zxid(0),
        timeout: 0,
        session,
        password: None,
        read_only: None,
    };
    scratch.handle_frame(&connect.to_bytes(), view);
    scratch.session_opened(session, view.now);
    scratch.output().clear();
    let mut frame = frame.to_vec();
    // Do not set the watch.
    *frame.last_mut()? = 0;
    scratch.handle_frame(&frame, view);
    let xid = i32::from_be_bytes(frame.get(..4)?.try_into().ok()?);
    Some((xid, std::mem::take(scratch.output())))
}

/// Returns the request number and path if the frame reads a register's data.
fn register_read(frame: &[u8]) -> Option<(i32, Vec<u8>)> {
    let xid = i32::from_be_bytes(frame.get(..4)?.try_into().ok()?);
    let op = i32::from_be_bytes(frame.get(4..8)?.try_into().ok()?);
    let path = frame.get(12..frame.len().checked_sub(1)?)?;
    let text = std::str::from_utf8(path).ok()?;
    (op == OpCode::GetData.wire() && workload::is_register(text)).then(|| (xid, path.to_vec()))
}
