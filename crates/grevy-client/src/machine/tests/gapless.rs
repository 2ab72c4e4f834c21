//! Watches that ask what they have missed.

use super::super::question;
use super::*;
use grevy_proto::missed::{FROM_NOW, Missed, MissedEvent, QUESTION};

const WATCHER: WatcherId = WatcherId(1);

impl Driver {
    /// Adds a recursive watch on the root; the server answers at transaction 4.
    fn follow(since: Zxid) -> (Self, i32) {
        let mut driver = Self::connected();
        let xid = driver.add("/", WATCHER, since);
        (driver, xid)
    }

    /// Sends a question for a new watch. Returns its number.
    fn add(&mut self, path: &str, watcher: WatcherId, since: Zxid) -> i32 {
        let kind = WatchKind::PersistentRecursive;
        let request = Request {
            op: OpCode::SetWatches2,
            body: question([(kind, path)], since),
            effect: Effect::Watch {
                kind,
                path: path.to_owned(),
                watcher,
            },
        };
        self.session.handle_request(request, 1, self.now);
        self.sent_ops()[0].0
    }

    fn told(&mut self, xid: i32, zxid: i64, events: Option<&[(i64, &str)]>) -> Vec<Action<u32>> {
        self.tell(xid, zxid, events);
        self.actions()
    }

    fn tell(&mut self, xid: i32, zxid: i64, events: Option<&[(i64, &str)]>) {
        let event = |(zxid, path): &(i64, &str)| MissedEvent {
            zxid: Zxid(*zxid),
            kind: EventType::NodeCreated as i32,
            path: (*path).to_owned().into(),
        };
        let missed = Missed {
            is_known: events.is_some(),
            events: events.unwrap_or_default().iter().map(event).collect(),
        };
        let header = ReplyHeader::ok(Xid(xid), Zxid(zxid));
        let mut bytes = Vec::new();
        encode_reply(header, &mut bytes, |out| missed.encode(out));
        self.receive(&bytes);
    }

    fn event_of(&mut self, zxid: i64, path: &str) {
        let mut bytes = Vec::new();
        encode_notification(Zxid(zxid), EventType::NodeCreated, path, &mut bytes);
        self.receive(&bytes);
    }

    /// Connects again. Returns the number of the question, and the transaction that it names.
    fn ask_again(&mut self) -> (i32, Zxid) {
        self.lose();
        self.connect(false);
        let sent = self.sent();
        let ((xid, op), record) = head(&sent[0]);
        assert_eq!((sent.len(), op), (1, OpCode::SetWatches2));
        assert!(record.ends_with(&QUESTION));
        let mut reader = Reader::new(record);
        let request = SetWatches2::decode(&mut reader).expect("a setWatches2");
        assert_eq!(request.persistent_recursive, ["/"]);
        (xid, request.standard.relative_zxid)
    }
}

/// The events and gaps that the watcher hears of.
fn heard(actions: &[Action<u32>]) -> Vec<String> {
    let heard = actions.iter().filter_map(|action| match action {
        Action::Event(WATCHER, event) => {
            Some(format!("{} {}", event.zxid.map_or(0, |z| z.0), event.path))
        }
        Action::Resumed(WATCHER) => Some("gap".to_owned()),
        _ => None,
    });
    heard.collect()
}

#[test]
fn events_of_a_transaction_that_was_cut_off_come_once() {
    let (mut driver, xid) = Driver::follow(FROM_NOW);
    let actions = driver.told(xid, 4, None);
    assert_eq!(heard(&actions), [""; 0]);
    driver.event_of(6, "/a");
    assert_eq!(heard(&driver.actions()), ["6 /a"]);
    for _ in 0..2 {
        let (_, since) = driver.ask_again();
        assert_eq!(since, Zxid(5));
        // Another watch of the session may get these before the answer.
        driver.event_of(7, "/c");
        assert_eq!(heard(&driver.actions()), [""; 0]);
    }
    let (xid, _) = driver.ask_again();
    let actions = driver.told(xid, 8, Some(&[(6, "/a"), (6, "/b"), (7, "/c")]));
    assert_eq!(heard(&actions), ["6 /b", "7 /c"]);
    assert_eq!(driver.ask_again().1, Zxid(8));
}

#[test]
fn positions_come_after_their_events_and_before_the_answer() {
    let (mut driver, xid) = Driver::follow(Zxid(2));
    driver.tell(xid, 4, Some(&[(3, "/a"), (4, "/b")]));
    // An event of a later transaction is there already.
    driver.event_of(5, "/c");
    for _ in 0..2 {
        assert_eq!(driver.session.poll_reached(), None);
        let action = driver.session.poll_action();
        assert!(matches!(action, Some(Action::Event(WATCHER, _))));
    }
    assert_eq!(driver.session.poll_reached(), Some((WATCHER, Zxid(4))));
    assert_eq!(driver.session.poll_reached(), None);
    let answer = driver.session.poll_action();
    assert!(matches!(answer, Some(Action::Reply(1, Ok(_)))));
    assert_eq!(heard(&driver.actions()), ["5 /c"]);
}

#[test]
fn a_quiet_watch_asks_from_the_ping_before_the_last_one() {
    let (mut driver, xid) = Driver::follow(FROM_NOW);
    driver.told(xid, 4, None);
    for zxid in [500, 700, 900] {
        driver.reply(Xid::PING.0, zxid, 0);
    }
    assert_eq!(driver.ask_again().1, Zxid(700));
    // The server has not told the missed events yet.
    for zxid in [950, 990] {
        driver.reply(Xid::PING.0, zxid, 0);
    }
    assert_eq!(driver.ask_again().1, Zxid(700));
}

#[test]
fn events_without_their_transaction_leave_a_gap_and_do_not_come_again() {
    let (mut driver, xid) = Driver::follow(FROM_NOW);
    driver.told(xid, 4, None);
    driver.event_of(-1, "/a");
    assert_eq!(heard(&driver.actions()), ["0 /a"]);
    let (xid, since) = driver.ask_again();
    assert_eq!(since, FROM_NOW);
    assert_eq!(heard(&driver.told(xid, 9, None)), ["gap"]);
    assert_eq!(driver.ask_again().1, Zxid(9));
}

#[test]
fn servers_that_do_not_know_leave_a_gap() {
    for does_understand in [true, false] {
        let (mut driver, xid) = Driver::follow(Zxid(2));
        let gap = match does_understand {
            true => driver.told(xid, 4, None),
            false => {
                driver.reply(xid, 4, 0);
                driver.actions()
            }
        };
        assert_eq!(heard(&gap), ["gap"]);
        let (xid, since) = driver.ask_again();
        assert_eq!(since, Zxid(4));
        driver.reply(xid, 9, 0);
        assert_eq!(heard(&driver.actions()), ["gap"]);
        driver.event_of(10, "/a");
        assert_eq!(heard(&driver.actions()), ["10 /a"]);
    }
}

#[test]
fn watches_with_long_paths_are_set_again_in_parts_and_leave_one_gap() {
    const LIMIT: usize = 1 << 20;
    let mut driver = Driver::connected();
    let paths = ["/a", "/b", "/c"].map(|path| path.to_owned() + &"x".repeat(LIMIT / 3));
    for (path, watcher) in paths.iter().zip(1..) {
        let xid = driver.add(path, WatcherId(watcher), FROM_NOW);
        driver.told(xid, 4, None);
    }
    driver.lose();
    driver.connect(false);
    let sent = driver.sent();
    assert!(sent.iter().all(|frame| frame.len() < LIMIT));
    let mut set = Vec::new();
    for frame in &sent {
        assert_eq!(heard(&driver.actions()), [""; 0]);
        let ((xid, _), record) = head(frame);
        let request = SetWatches2::decode(&mut Reader::new(record)).expect("a setWatches2");
        assert_eq!(request.standard.relative_zxid, FROM_NOW);
        set.extend(request.persistent_recursive);
        driver.tell(xid, 9, None);
    }
    assert_eq!(set, paths);
    assert_eq!(heard(&driver.actions()), ["gap"]);
    driver.event_of(10, &paths[0]);
    assert_eq!(heard(&driver.actions()).len(), 1);
}

#[test]
fn a_question_that_was_cut_off_silences_no_later_watch() {
    let (mut driver, xid) = Driver::follow(FROM_NOW);
    driver.told(xid, 4, None);
    driver.ask_again();
    driver.lose();
    driver.session.handle_unwatch(WATCHER, driver.now);
    driver.connect(false);
    driver.sent();
    let xid = driver.add("/", WATCHER, FROM_NOW);
    driver.told(xid, 4, None);
    driver.event_of(5, "/a");
    assert_eq!(heard(&driver.actions()), ["5 /a"]);
}

#[test]
fn a_read_that_keeps_losing_its_connection_fails_although_questions_are_answered() {
    let limit = Duration::from_secs(10);
    let (mut driver, xid) = Driver::follow(FROM_NOW);
    driver.session.limit_requests(limit);
    driver.told(xid, 4, None);
    driver.request(OpCode::GetData, 2);
    let start = driver.now;
    let is_failure = |it: &Action<u32>| matches!(it, Action::Reply(2, Err(_)));
    while !driver.lose().iter().any(is_failure) {
        assert!(driver.now < start + limit, "the read is repeated for ever");
        driver.connect(false);
        let question = driver.sent_ops()[0].0;
        driver.now = driver.now + Duration::from_secs(1);
        driver.told(question, 4, Some(&[]));
    }
    assert!(driver.now >= start + limit);
}
