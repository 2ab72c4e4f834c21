//! Tests of a session against a scripted server: requests on the wire, and actions.

use super::request::Effect;
use super::*;
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::event::{EventType, encode_notification};
use grevy_proto::frames::Frames;
use grevy_proto::jute::frame;
use grevy_proto::reply::{ReplyHeader, encode_reply};
use grevy_proto::request::{PathOnly, RequestHeader, SetWatches2, WatchOf};
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, SessionId, Xid, Zxid};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(6);

/// A session, and the time that its driver passes in.
struct Driver {
    session: Session<u32>,
    now: Time,
}

impl Driver {
    fn new(servers: &[&str], edit: impl FnOnce(&mut Options)) -> Self {
        let servers = servers
            .iter()
            .map(|server| server.parse().expect("an address"));
        let mut options = Options::new(servers.collect());
        options.session_timeout = TIMEOUT;
        edit(&mut options);
        Self {
            session: Session::new(options, 1, Time(0)),
            now: Time(0),
        }
    }

    /// Returns a driver whose session is connected to the only server.
    fn connected() -> Self {
        let mut driver = Self::new(&["a"], |_| ());
        driver.connect(false);
        driver
    }

    /// Carries out the session's actions until it is connected. The session must ask for a
    /// connection.
    fn connect(&mut self, read_only: bool) -> Vec<Action<u32>> {
        let mut actions = self.actions();
        while !actions
            .iter()
            .any(|action| matches!(action, Action::Connect(_)))
        {
            self.pass_to_timeout();
            actions.extend(self.actions());
        }
        self.session.handle_opened();
        self.sent();
        self.receive(&accept(read_only));
        self.actions()
    }

    fn actions(&mut self) -> Vec<Action<u32>> {
        std::iter::from_fn(|| self.session.poll_action()).collect()
    }

    fn pass_to_timeout(&mut self) {
        self.now = self.session.next_timeout().expect("something is due");
        self.session.handle_timeout(self.now);
    }

    fn receive(&mut self, bytes: &[u8]) {
        self.session.handle_received(bytes, self.now);
    }

    fn lose(&mut self) -> Vec<Action<u32>> {
        self.session.handle_lost("reset", self.now);
        self.actions()
    }

    fn request(&mut self, op: OpCode, token: u32) {
        self.request_with(op, token, Effect::None);
    }

    fn watch(&mut self, op: OpCode, kind: WatchKind, path: &str, watcher: u64, token: u32) {
        let effect = Effect::Watch {
            kind,
            path: path.to_owned(),
            watcher: WatcherId(watcher),
        };
        self.request_with(op, token, effect);
    }

    fn request_with(&mut self, op: OpCode, token: u32, effect: Effect) {
        let body = PathOnly { path: "/a".into() }.to_bytes();
        let request = Request { op, body, effect };
        self.session.handle_request(request, token, self.now);
    }

    /// Returns the payloads of the frames to send.
    fn sent(&mut self) -> Vec<Vec<u8>> {
        let bytes = self.session.poll_transmit().unwrap_or_default();
        let mut frames = Frames::default();
        frames.push(&bytes);
        std::iter::from_fn(|| frames.next(usize::MAX).expect("whole frames")).collect()
    }

    fn sent_ops(&mut self) -> Vec<(i32, OpCode)> {
        self.sent().iter().map(|frame| head(frame).0).collect()
    }

    fn reply(&mut self, xid: i32, zxid: i64, code: i32) {
        let header = ReplyHeader {
            xid: Xid(xid),
            zxid: Zxid(zxid),
            err: code,
        };
        let mut bytes = Vec::new();
        encode_reply(header, &mut bytes, |_| ());
        self.receive(&bytes);
    }

    fn event(&mut self, kind: EventType, path: &str) {
        let mut bytes = Vec::new();
        encode_notification(Zxid(-1), kind, path, &mut bytes);
        self.receive(&bytes);
    }
}

fn head(frame: &[u8]) -> ((i32, OpCode), &[u8]) {
    let mut reader = Reader::new(frame);
    let header = RequestHeader::decode(&mut reader).expect("a header");
    let op = OpCode::from_wire(header.op).expect("a known operation");
    ((header.xid.0, op), reader.rest())
}

fn accept(read_only: bool) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame(&mut bytes, |out| {
        ConnectResponse::accept(SessionId(0x55), 6000).encode(out);
        read_only.encode(out);
    });
    bytes
}

fn refuse() -> Vec<u8> {
    let mut bytes = Vec::new();
    frame(&mut bytes, |out| {
        ConnectResponse::refuse().encode(out);
        false.encode(out);
    });
    bytes
}

#[test]
fn requests_wait_for_a_server_and_are_answered_in_order() {
    let mut driver = Driver::new(&["a"], |_| ());
    driver.request(OpCode::Create2, 1);
    driver.request(OpCode::GetData, 2);
    assert_eq!(
        driver.connect(false),
        [Action::State(SessionState::Connected)]
    );
    assert_eq!(
        driver.sent_ops(),
        [(1, OpCode::Create2), (2, OpCode::GetData)]
    );
    driver.reply(1, 10, 0);
    driver.reply(2, 10, -101);
    assert_eq!(
        driver.actions(),
        [
            Action::Reply(1, Ok(Vec::new())),
            Action::Reply(2, Err(Failure::Server(-101))),
        ]
    );
}

#[test]
fn lost_writes_have_an_unknown_outcome_and_lost_reads_do_not() {
    let mut driver = Driver::connected();
    driver.request(OpCode::SetData, 1);
    driver.request(OpCode::GetData, 2);
    driver.sent();
    let actions = driver.lose();
    assert!(
        matches!(
            &actions[..],
            [
                Action::State(SessionState::Disconnected),
                Action::Reply(1, Err(Failure::OutcomeUnknown(_))),
                Action::Reply(2, Err(Failure::ConnectionLoss(_))),
            ]
        ),
        "{actions:?}"
    );
    // None of the requests is sent again.
    driver.connect(false);
    assert_eq!(driver.sent_ops(), []);
}

#[test]
fn waiting_ends_when_every_server_was_tried() {
    let mut driver = Driver::new(&["a", "b"], |_| ());
    driver.request(OpCode::SetData, 1);
    driver.actions();
    let after_the_first = driver.lose();
    assert_eq!(after_the_first, []);
    driver.pass_to_timeout();
    driver.actions();
    // The second server does not even answer.
    driver.pass_to_timeout();
    let actions = driver.actions();
    let [
        Action::Disconnect,
        Action::Unreachable(reason),
        Action::Reply(1, Err(Failure::ConnectionLoss(_))),
    ] = &actions[..]
    else {
        panic!("{actions:?}");
    };
    assert!(reason.contains("reset") && reason.contains("no answer in time"));
}

#[test]
fn a_silent_server_leaves_time_for_other_attempts() {
    for (servers, patience) in [(&["a"][..], 2_000_000), (&["a", "b", "c", "d"], 1_500_000)] {
        let mut driver = Driver::new(servers, |_| ());
        driver.session.handle_opened();
        driver.pass_to_timeout();
        assert_eq!(driver.now, Time(patience));
    }
}

#[test]
fn a_session_moves_with_its_identities_and_watches() {
    let mut driver = Driver::connected();
    driver
        .session
        .handle_auth("digest".to_owned(), b"u:p".to_vec(), 9, driver.now);
    driver.watch(OpCode::GetData, WatchKind::Data, "/d", 1, 1);
    driver.watch(OpCode::AddWatch, WatchKind::Persistent, "/p", 2, 2);
    driver.sent();
    driver.reply(Xid::AUTH.0, 0, 0);
    driver.reply(1, 7, 0);
    driver.reply(2, 8, 0);
    assert_eq!(driver.actions().len(), 3);
    driver.lose();
    driver.pass_to_timeout();
    driver.session.handle_opened();
    let hello = driver.sent();
    let hello = ConnectRequest::from_bytes(&hello[0]).expect("a connect request");
    assert_eq!(
        (hello.session, hello.last_zxid_seen),
        (SessionId(0x55), Zxid(8))
    );
    assert_eq!(hello.password, Some(&SessionId(0x55).password()[..]));
    driver.receive(&accept(false));
    let sent = driver.sent();
    let ops: Vec<_> = sent.iter().map(|frame| head(frame).0).collect();
    assert_eq!(ops, [(-4, OpCode::Auth), (-8, OpCode::SetWatches2)]);
    let again = SetWatches2::from_bytes(head(&sent[1]).1).expect("watches");
    assert_eq!(again.standard.relative_zxid, Zxid(8));
    assert_eq!(
        (again.standard.data, again.persistent),
        (vec!["/d".into()], vec!["/p".into()])
    );
    let actions = driver.actions();
    assert!(
        actions.contains(&Action::Resumed(WatcherId(2))),
        "{actions:?}"
    );
}

#[test]
fn watches_that_old_servers_know_are_set_with_the_old_request() {
    let mut driver = Driver::connected();
    driver.watch(OpCode::GetChildren2, WatchKind::Child, "/c", 1, 1);
    driver.reply(1, 7, 0);
    driver.lose();
    driver.connect(false);
    assert_eq!(driver.sent_ops(), [(-8, OpCode::SetWatches)]);
}

#[test]
fn expiry_ends_everything() {
    let mut driver = Driver::connected();
    driver.watch(OpCode::GetData, WatchKind::Data, "/d", 1, 1);
    driver.reply(1, 7, 0);
    driver.lose();
    driver.request(OpCode::GetData, 2);
    driver.pass_to_timeout();
    driver.session.handle_opened();
    driver.actions();
    driver.receive(&refuse());
    assert_eq!(
        driver.actions(),
        [
            Action::State(SessionState::Expired),
            Action::Reply(2, Err(Failure::SessionExpired)),
            Action::Unwatched(WatcherId(1), Some(Failure::SessionExpired)),
            Action::Disconnect,
        ]
    );
    driver.request(OpCode::GetData, 3);
    assert_eq!(
        driver.actions(),
        [Action::Reply(3, Err(Failure::SessionExpired))]
    );
    assert_eq!(driver.session.next_timeout(), None);
}

#[test]
fn an_answer_that_tells_of_expiry_ends_the_session() {
    let mut driver = Driver::connected();
    driver.request(OpCode::SetData, 1);
    driver.request(OpCode::SetData, 2);
    driver.reply(1, 0, ErrorCode::SessionExpired.wire());
    assert_eq!(
        driver.actions(),
        [
            Action::State(SessionState::Expired),
            Action::Reply(1, Err(Failure::SessionExpired)),
            Action::Reply(2, Err(Failure::SessionExpired)),
            Action::Disconnect,
        ]
    );
}

#[test]
fn one_watch_at_the_server_serves_all_watchers_here() {
    let mut driver = Driver::connected();
    driver.watch(OpCode::GetData, WatchKind::Data, "/d", 1, 1);
    driver.watch(OpCode::Exists, WatchKind::Exists, "/d", 2, 2);
    driver.reply(1, 7, 0);
    driver.reply(2, 7, 0);
    driver.actions();
    driver.event(EventType::NodeDataChanged, "/d");
    let told: Vec<_> = driver
        .actions()
        .into_iter()
        .filter_map(|action| match action {
            Action::Event(watcher, event) => Some((watcher.0, event.kind)),
            _ => None,
        })
        .collect();
    let kind = EventType::NodeDataChanged;
    assert_eq!(told, [(1, kind), (2, kind)]);
}

#[test]
fn the_server_is_told_when_nobody_watches_any_more() {
    let removal = |driver: &mut Driver| {
        let sent = driver.sent();
        sent.iter()
            .filter(|frame| head(frame).0.1 == OpCode::RemoveWatches)
            .map(|frame| WatchOf::from_bytes(head(frame).1).expect("a watch").kind)
            .collect::<Vec<_>>()
    };
    // Without other watches on the path, the client removes `Any`, which all servers know.
    let mut driver = Driver::connected();
    driver.watch(OpCode::AddWatch, WatchKind::Persistent, "/p", 1, 1);
    driver.reply(1, 7, 0);
    driver.session.handle_unwatch(WatcherId(1), driver.now);
    assert_eq!(removal(&mut driver), [WatcherType::Any as i32]);
    // A registration of the same kind under way keeps the watch. One of another kind keeps only its
    // own.
    for (kind, op, expected) in [
        (WatchKind::Data, OpCode::GetData, vec![]),
        (
            WatchKind::Child,
            OpCode::GetChildren2,
            vec![WatcherType::Data as i32],
        ),
    ] {
        let mut driver = Driver::connected();
        driver.watch(OpCode::GetData, WatchKind::Data, "/d", 1, 1);
        driver.reply(1, 7, 0);
        driver.watch(op, kind, "/d", 2, 2);
        driver.session.handle_unwatch(WatcherId(1), driver.now);
        assert_eq!(removal(&mut driver), expected);
    }
    // The watcher is dropped before it is registered.
    let mut driver = Driver::connected();
    driver.watch(OpCode::GetData, WatchKind::Data, "/d", 1, 1);
    driver.session.handle_unwatch(WatcherId(1), driver.now);
    assert_eq!(removal(&mut driver), []);
    driver.reply(1, 7, 0);
    assert_eq!(removal(&mut driver), [WatcherType::Any as i32]);
}

#[test]
fn silence_is_answered_with_pings_and_then_with_another_server() {
    let mut driver = Driver::connected();
    driver.pass_to_timeout();
    assert_eq!(driver.now, Time(2_000_000));
    assert_eq!(driver.sent_ops(), [(-2, OpCode::Ping)]);
    driver.reply(Xid::PING.0, 0, 0);
    driver.pass_to_timeout();
    assert_eq!(driver.now, Time(4_000_000));
    assert_eq!(driver.sent_ops(), [(-2, OpCode::Ping)]);
    driver.pass_to_timeout();
    assert_eq!(driver.now, Time(6_000_000));
    let actions = driver.actions();
    assert_eq!(
        actions,
        [
            Action::Disconnect,
            Action::State(SessionState::Disconnected)
        ]
    );
}

#[test]
fn a_session_that_keeps_sending_pings_while_it_gets_no_answer() {
    let mut driver = Driver::connected();
    for second in 1..20 {
        driver.now = Time(second * 1_000_000);
        driver.request(OpCode::Exists, 1);
        driver.session.handle_timeout(driver.now);
        let has_pinged = driver.sent_ops().contains(&(-2, OpCode::Ping));
        assert_eq!(has_pinged, second % 2 == 0, "after {second} s");
        if has_pinged {
            driver.reply(Xid::PING.0, 0, 0);
        }
    }
    assert_eq!(driver.actions(), []);
}

#[test]
fn a_read_only_server_serves_until_a_better_one_is_found() {
    let mut driver = Driver::new(&["a", "b"], |options| options.can_be_read_only = true);
    let actions = driver.connect(true);
    assert_eq!(actions, [Action::State(SessionState::ConnectedReadOnly)]);
    driver.pass_to_timeout();
    let actions = driver.actions();
    let [Action::Probe(better)] = &actions[..] else {
        panic!("{actions:?}");
    };
    driver.session.handle_probed(true, driver.now);
    assert_eq!(
        driver.actions(),
        [
            Action::Disconnect,
            Action::State(SessionState::Disconnected),
            Action::Connect(better.clone()),
        ]
    );
    driver.session.handle_opened();
    let hello = driver.sent();
    let hello = ConnectRequest::from_bytes(&hello[0]).expect("a connect request");
    assert_eq!(
        hello.session,
        SessionId::NONE,
        "the others do not know that session"
    );
}

#[test]
fn a_connection_ends_when_the_server_breaks_the_protocol() {
    for bytes in [
        &[0xff, 0xff, 0xff, 0xff][..],
        &[0x7f, 0, 0, 0],
        &[0, 0, 0, 2, 1, 2],
        &[0, 0, 0, 16, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    ] {
        let mut driver = Driver::connected();
        driver.receive(bytes);
        let actions = driver.actions();
        assert_eq!(
            actions,
            [
                Action::Disconnect,
                Action::State(SessionState::Disconnected)
            ]
        );
    }
}

#[test]
fn a_list_of_millions_of_names_is_received() {
    let mut driver = Driver::connected();
    driver.request(OpCode::GetChildren2, 1);
    driver.sent();
    let (xid, zxid, len) = (Xid(1), Zxid(1), 70 << 20);
    let mut bytes = Vec::new();
    encode_reply(ReplyHeader { xid, zxid, err: 0 }, &mut bytes, |out| {
        out.extend_from_slice(&vec![0; len]);
    });
    driver.receive(&bytes);
    let actions = driver.actions();
    assert!(matches!(&actions[..], [Action::Reply(1, Ok(record))] if record.len() == len));
}

#[test]
fn a_refused_identity_ends_the_session() {
    let mut driver = Driver::connected();
    driver
        .session
        .handle_auth("digest".to_owned(), b"u".to_vec(), 9, driver.now);
    driver.reply(Xid::AUTH.0, 0, ErrorCode::AuthFailed.wire());
    assert_eq!(
        driver.actions(),
        [
            Action::State(SessionState::AuthFailed),
            Action::Reply(9, Err(Failure::AuthFailed)),
            Action::Disconnect,
        ]
    );
}

#[test]
fn a_write_that_was_sent_before_a_refused_identity_may_have_happened() {
    let mut driver = Driver::connected();
    driver.request(OpCode::SetData, 1);
    driver.request(OpCode::GetData, 2);
    driver.reply(Xid::AUTH.0, 0, ErrorCode::AuthFailed.wire());
    let actions = driver.actions();
    assert!(
        matches!(
            &actions[..],
            [
                Action::State(SessionState::AuthFailed),
                Action::Reply(1, Err(Failure::OutcomeUnknown(_))),
                Action::Reply(2, Err(Failure::AuthFailed)),
                Action::Disconnect,
            ]
        ),
        "{actions:?}"
    );
}

#[test]
fn closing_comes_after_earlier_requests() {
    let mut driver = Driver::connected();
    driver.request(OpCode::SetData, 1);
    driver.session.handle_close(driver.now);
    driver.request(OpCode::SetData, 2);
    assert_eq!(
        driver.sent_ops(),
        [(1, OpCode::SetData), (2, OpCode::CloseSession)]
    );
    driver.reply(1, 7, 0);
    driver.reply(2, 8, 0);
    assert_eq!(
        driver.actions(),
        [
            Action::Reply(2, Err(Failure::Closed)),
            Action::Reply(1, Ok(Vec::new())),
            Action::State(SessionState::Closed),
            Action::Disconnect,
        ]
    );
}

#[test]
fn a_session_expires_when_the_servers_have_lost_their_data() {
    let mut driver = Driver::connected();
    driver.request(OpCode::Exists, 1);
    driver.reply(1, 0x20, 0);
    driver.lose();
    let lost_at = driver.now;
    let mut seen = Vec::new();
    for _ in 0..100 {
        driver.pass_to_timeout();
        if !driver
            .actions()
            .iter()
            .any(|action| matches!(action, Action::Connect(_)))
        {
            continue;
        }
        driver.session.handle_opened();
        let frames = driver.sent();
        let request = ConnectRequest::decode(&mut Reader::new(&frames[0])).expect("a request");
        seen.push(request.last_zxid_seen);
        if request.last_zxid_seen == Zxid::ZERO {
            break;
        }
        // The server is behind that transaction, and ends the connection.
        driver.lose();
    }
    assert!(driver.now.since(lost_at) > TIMEOUT * 2);
    assert!(seen.len() > 2 && seen[0] == Zxid(0x20), "{seen:?}");
    // A server that knows the session is asked again, with the newest transaction seen.
    let mut knows = driver;
    knows.receive(&accept(false));
    let actions = knows.actions();
    assert!(
        matches!(actions[..], [Action::Disconnect, Action::Connect(_)]),
        "{actions:?}"
    );
    knows.session.handle_opened();
    let frames = knows.sent();
    let request = ConnectRequest::decode(&mut Reader::new(&frames[0])).expect("a request");
    assert_eq!(request.last_zxid_seen, Zxid(0x20));
    // That server is still behind. The next question goes to a server that has lost its data.
    knows.lose();
    knows.pass_to_timeout();
    knows.actions();
    knows.session.handle_opened();
    knows.sent();
    knows.receive(&refuse());
    assert!(
        knows
            .actions()
            .contains(&Action::State(SessionState::Expired))
    );
}

/// Loses the connection for 20 timeouts. Server `a` is behind the client and knows the session; the others are down.
/// Returns the times at which the client has asked `a` as if it had seen nothing.
fn questions_to_a_server_that_is_behind(servers: &[&str]) -> Vec<Time> {
    let mut driver = Driver::new(servers, |_| ());
    driver.connect(false);
    driver.request(OpCode::Exists, 1);
    driver.reply(1, 0x20, 0);
    driver.lose();
    let (end, mut asked) = (driver.now + TIMEOUT * 20, Vec::new());
    while driver.now < end {
        let dialled = driver
            .actions()
            .into_iter()
            .find_map(|action| match action {
                Action::Connect(server) => Some(server),
                _ => None,
            });
        match dialled {
            None => driver.pass_to_timeout(),
            Some(server) if server != "a".parse().expect("an address") => _ = driver.lose(),
            Some(_) => {
                driver.session.handle_opened();
                let sent = driver.sent();
                let request = ConnectRequest::decode(&mut Reader::new(&sent[0]));
                if request.expect("a request").last_zxid_seen == Zxid::ZERO {
                    asked.push(driver.now);
                    driver.receive(&accept(false));
                } else {
                    driver.lose();
                }
            }
        }
    }
    asked
}

#[test]
fn questions_leave_a_session_that_no_server_serves_time_to_expire() {
    let asked = questions_to_a_server_that_is_behind(&["a"]);
    let is_long_pause = |pair: &[Time]| pair[1].since(pair[0]) > TIMEOUT * 2;
    assert!(asked.windows(2).take(3).any(is_long_pause), "{asked:?}");
}

#[test]
fn a_dead_address_does_not_take_the_questions_of_a_live_one() {
    assert!(!questions_to_a_server_that_is_behind(&["a", "b"]).is_empty());
}

#[test]
fn a_client_that_servers_keep_turning_away_still_offers_to_be_read_only() {
    let mut driver = Driver::new(&["a"], |options| options.can_be_read_only = true);
    driver.connect(false);
    let (overdue, mut offers) = (driver.now + TIMEOUT * 3, Vec::new());
    while offers.len() < 4 {
        driver.lose();
        driver.pass_to_timeout();
        driver.session.handle_opened();
        let sent = driver.sent();
        let request = ConnectRequest::decode(&mut Reader::new(&sent[0])).expect("a request");
        offers.extend(request.read_only.filter(|_| driver.now > overdue));
    }
    assert!(
        offers.contains(&true) && offers.contains(&false),
        "{offers:?}"
    );
}

#[test]
fn watches_that_a_busy_server_passes_over_are_restored_on_another_connection() {
    let mut driver = Driver::connected();
    driver.watch(OpCode::GetData, WatchKind::Data, "/a", 7, 0);
    driver.reply(1, 0x20, 0);
    driver.lose();
    driver.connect(false);
    let restoring = driver.sent();
    assert_eq!(head(&restoring[0]).0.0, Xid::SET_WATCHES.0);
    driver.reply(Xid::SET_WATCHES.0, 0x30, ErrorCode::ThrottledOp.wire());
    assert!(driver.actions().contains(&Action::Disconnect));
    driver.connect(false);
    assert_eq!(driver.sent(), restoring);
}

#[test]
fn pauses_leave_time_for_the_session() {
    let mut driver = Driver::connected();
    driver.lose();
    for _ in 0..20 {
        let before = driver.now;
        driver.pass_to_timeout();
        assert!(driver.now.since(before) <= TIMEOUT / 4);
        driver.actions();
        driver.lose();
    }
}

#[test]
fn the_listener_hears_of_each_event_once() {
    let mut driver = Driver::connected();
    let listener = WatcherId::LISTENER;
    for (xid, op, kind) in [
        (1, OpCode::GetData, WatchKind::Data),
        (2, OpCode::GetData, WatchKind::Data),
        (3, OpCode::GetChildren2, WatchKind::Child),
        (4, OpCode::AddWatch, WatchKind::Persistent),
    ] {
        driver.watch(op, kind, "/a", listener.0, 0);
        driver.reply(xid, 1, 0);
    }
    driver.actions();
    driver.event(EventType::NodeDeleted, "/a");
    let heard = |action: &Action<u32>| matches!(action, Action::Event(id, _) if *id == listener);
    assert_eq!(driver.actions().iter().filter(|a| heard(a)).count(), 1);
    let forgotten = driver.session.handle_forget(WatcherType::Any, "/a");
    assert_eq!(forgotten, [WatchKind::Persistent]);
    driver.event(EventType::NodeCreated, "/a");
    assert_eq!(driver.actions(), []);
}

mod gapless;
mod latest;
#[cfg(feature = "sasl")]
mod login;
mod many;
mod patience;

#[test]
fn servers_of_a_dns_service_are_tried_from_the_next_attempt_on() {
    let connect: crate::ConnectString = "dns-srv://zk".parse().expect("a connection string");
    let server = |text: &str| text.parse::<crate::HostPort>().expect("an address");
    let mut driver = Driver::new(&["a"], |options| options.servers = connect.servers.clone());
    let service = connect.servers[0].clone();
    assert_eq!(driver.actions(), [Action::Connect(service)]);
    assert!(driver.session.needs_servers());
    driver.session.handle_servers(vec![server("b")], driver.now);
    assert_eq!(driver.actions(), [Action::Connect(server("b"))]);
    driver.session.handle_opened();
    driver.receive(&accept(false));
    driver.actions();
    for servers in [vec![server("c")], vec![]] {
        driver.session.handle_servers(servers, driver.now);
        assert_eq!(driver.actions(), []);
    }
    driver.lose();
    driver.pass_to_timeout();
    assert_eq!(driver.actions(), [Action::Connect(server("c"))]);
}

#[test]
fn the_present_server_is_not_tried_next_after_the_list_has_changed() {
    for last in ["d", "e", "f", "g", "h", "i", "j", "k"] {
        let server = |text: &str| text.parse::<crate::HostPort>().expect("an address");
        let mut driver = Driver::connected();
        for servers in [["a", "b", "c"], [last, "b", "a"]] {
            let servers = servers.map(server).to_vec();
            driver.session.handle_servers(servers, driver.now);
            driver.lose();
            driver.pass_to_timeout();
            assert_ne!(driver.actions(), [Action::Connect(server("a"))]);
            driver.session.handle_servers(vec![server("a")], driver.now);
            driver.lose();
            driver.connect(false);
        }
    }
}

#[test]
fn parts_of_events_do_not_use_up_the_time_for_finding_another_server() {
    let mut event = Vec::new();
    encode_notification(Zxid(-1), EventType::NodeDataChanged, "/a", &mut event);
    for cut in 1..event.len() {
        let mut driver = Driver::connected();
        driver.now = driver.now + Duration::from_secs(1);
        driver.receive(&event[..cut]);
        while !driver.actions().contains(&Action::Disconnect) {
            driver.pass_to_timeout();
        }
        assert_eq!(driver.now, Time(0) + Duration::from_secs(4), "{cut}");
    }
}

#[test]
fn events_do_not_use_up_the_time_for_finding_another_server() {
    for (events, left_at) in [(1, 4), (10, 12)] {
        let mut driver = Driver::connected();
        for _ in 0..events {
            driver.now = driver.now + Duration::from_secs(1);
            driver.session.handle_timeout(driver.now);
            driver.event(EventType::NodeDataChanged, "/a");
        }
        while !driver.actions().contains(&Action::Disconnect) {
            driver.pass_to_timeout();
        }
        assert_eq!(driver.now, Time(0) + Duration::from_secs(left_at));
    }
}
