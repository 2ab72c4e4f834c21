//! Requests with a time limit.

use super::*;

const LIMIT: Duration = Duration::from_secs(10);

/// Returns a driver whose requests have a time limit, before the first connection.
fn patient() -> Driver {
    let mut driver = Driver::new(&["a"], |_| ());
    driver.session.limit_requests(LIMIT);
    driver
}

/// Returns the failures of requests, after all that happens until then.
fn next_failures(driver: &mut Driver) -> Vec<(u32, Failure)> {
    loop {
        driver.pass_to_timeout();
        let mut failures = Vec::new();
        for action in driver.actions() {
            match action {
                Action::Reply(token, Err(failure)) => failures.push((token, failure)),
                Action::Connect(_) => {
                    driver.lose();
                }
                _ => {}
            }
        }
        if !failures.is_empty() {
            return failures;
        }
    }
}

#[test]
fn requests_wait_for_a_server_until_their_time_is_over() {
    let mut driver = patient();
    driver.request(OpCode::SetData, 1);
    driver.actions();
    driver.lose();
    let failures = next_failures(&mut driver);
    assert_eq!(driver.now, Time(10_000_000));
    let [(1, Failure::ConnectionLoss(reason))] = &failures[..] else {
        panic!("{failures:?}");
    };
    assert!(
        reason.contains("cannot connect to a:2181: reset"),
        "{reason}"
    );
}

#[test]
fn slow_servers_get_more_time_to_open_a_session() {
    let mut driver = Driver::new(&["a"], |_| ());
    assert_eq!(limits_of_attempts(&mut driver, 4), [2, 4, 6, 6]);
}

#[test]
fn lost_reads_are_sent_again_and_lost_writes_are_not() {
    let mut driver = patient();
    driver.connect(false);
    driver.request(OpCode::SetData, 1);
    driver.request(OpCode::GetData, 2);
    driver.watch(OpCode::Exists, WatchKind::Exists, "/a", 7, 3);
    driver.sent();
    let actions = driver.lose();
    assert!(
        matches!(
            &actions[..],
            [
                Action::State(SessionState::Disconnected),
                Action::Reply(1, Err(Failure::OutcomeUnknown(_))),
            ]
        ),
        "{actions:?}"
    );
    driver.connect(false);
    assert_eq!(
        driver.sent_ops(),
        [(4, OpCode::GetData), (5, OpCode::Exists)]
    );
    driver.reply(4, 1, 0);
    driver.reply(5, 1, 0);
    assert_eq!(
        driver.actions(),
        [
            Action::Reply(2, Ok(Vec::new())),
            Action::Reply(3, Ok(Vec::new()))
        ]
    );
}

#[test]
fn time_begins_again_with_each_answer() {
    let mut driver = patient();
    driver.connect(false);
    driver.request(OpCode::GetData, 1);
    driver.request(OpCode::GetData, 2);
    let later = driver.now + Duration::from_secs(3);
    assert_eq!(driver.session.end_of_patience(), Some(driver.now + LIMIT));
    driver.now = later;
    driver.reply(1, 1, 0);
    assert_eq!(driver.session.end_of_patience(), Some(later + LIMIT));
    // A part of a long answer counts, too.
    driver.now = later + Duration::from_secs(3);
    driver.receive(&[0, 0]);
    assert_eq!(driver.session.end_of_patience(), Some(driver.now + LIMIT));
}

#[test]
fn a_read_outlasts_several_connections_while_earlier_ones_are_answered() {
    let mut driver = patient();
    driver.connect(false);
    (1..=5).for_each(|token| driver.request(OpCode::GetData, token));
    for _ in 0..4 {
        let is_reply = |it: &Action<u32>| matches!(it, Action::Reply(..));
        driver.actions();
        driver.sent_ops();
        assert!(!driver.lose().iter().any(is_reply));
        driver.connect(false);
        let first = driver.sent_ops()[0].0;
        driver.now = driver.now + LIMIT / 2;
        driver.reply(first, 1, 0);
    }
}

#[test]
fn a_server_that_answers_only_pings_is_given_up() {
    let mut driver = patient();
    driver.connect(false);
    driver.request(OpCode::SetData, 1);
    driver.request(OpCode::GetData, 2);
    let failures = loop {
        driver.pass_to_timeout();
        let pings = driver.sent_ops();
        for _ in pings.iter().filter(|(_, op)| *op == OpCode::Ping) {
            driver.reply(Xid::PING.0, 0, 0);
        }
        let actions = driver.actions();
        if !actions.is_empty() {
            break actions;
        }
    };
    let [
        Action::Reply(1, Err(Failure::OutcomeUnknown(reason))),
        Action::Reply(2, Err(Failure::ConnectionLoss(_))),
    ] = &failures[..]
    else {
        panic!("{failures:?}");
    };
    assert!(reason.starts_with("a:2181: no answer within 10000 ms"));
    // The late answers belong to nobody, and do not disturb later requests.
    driver.request(OpCode::GetData, 3);
    for xid in 1..=3 {
        driver.reply(xid, 1, 0);
    }
    assert_eq!(driver.actions(), [Action::Reply(3, Ok(Vec::new()))]);
}

/// Returns the seconds that the next attempts get, if none of them is answered.
fn limits_of_attempts(driver: &mut Driver, count: usize) -> Vec<u64> {
    let mut limits = Vec::new();
    while limits.len() < count {
        let actions = driver.actions();
        let begun = driver.now;
        driver.pass_to_timeout();
        if matches!(actions.last(), Some(Action::Connect(_))) {
            limits.push(driver.now.since(begun).as_secs());
        }
    }
    limits
}

#[test]
fn slow_servers_get_more_time_once_the_session_timeout_has_passed() {
    let mut driver = Driver::connected();
    for _ in 0..2 {
        driver.lose();
        assert_eq!(limits_of_attempts(&mut driver, 6), [2, 2, 2, 4, 6, 6]);
        driver.connect(false);
    }
}

#[test]
fn refused_attempts_do_not_give_a_silent_server_more_time() {
    let mut driver = Driver::connected();
    driver.lose();
    while driver.now.since(Time(0)) < TIMEOUT * 3 {
        driver.pass_to_timeout();
        driver.lose();
    }
    assert_eq!(limits_of_attempts(&mut driver, 1), [2]);
}

/// The next leader gives the session one timeout. Long attempts at dead hosts would use that up.
#[test]
fn only_open_connections_get_more_time_after_a_server_without_a_leader_has_closed_one() {
    let mut driver = Driver::connected();
    driver.lose();
    assert_eq!(limits_of_attempts(&mut driver, 5), [2, 2, 2, 4, 6]);
    let open = |driver: &mut Driver| {
        while !matches!(driver.actions().last(), Some(Action::Connect(_))) {
            driver.pass_to_timeout();
        }
        driver.session.handle_opened();
    };
    open(&mut driver);
    driver.lose();
    assert_eq!(limits_of_attempts(&mut driver, 3), [2, 2, 2]);
    open(&mut driver);
    assert_eq!(driver.session.next_timeout(), Some(driver.now + TIMEOUT));
    let limits = limits_of_attempts(&mut driver, 16);
    assert_eq!(limits.iter().filter(|limit| **limit > 2).count(), 1);
}

#[test]
fn attempts_are_short_again_after_a_read_only_server_has_served() {
    let mut driver = Driver::new(&["a"], |options| options.can_be_read_only = true);
    limits_of_attempts(&mut driver, 3);
    driver.connect(true);
    driver.session.handle_lost("reset", driver.now);
    assert_eq!(limits_of_attempts(&mut driver, 2), [2, 4]);
}

#[test]
fn the_longest_duration_is_accepted_as_session_timeout() {
    let mut driver = Driver::new(&["a"], |options| options.session_timeout = Duration::MAX);
    driver.connect(false);
    assert_eq!(driver.session.timeout(), TIMEOUT);
}
