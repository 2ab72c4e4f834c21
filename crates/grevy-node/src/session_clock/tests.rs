use super::*;
use crate::connection::Connection;
use alloc::vec;
use core::cell::RefCell;

const S: SessionId = SessionId(1);
const C: ClientId = ClientId(7);
const LINK: LinkId = LinkId(5);

fn ms(millis: u64) -> Time {
    Time(millis * 1000)
}

fn clock() -> SessionClock {
    let mut clock = SessionClock::new(Duration::from_millis(100));
    clock.open(S, Duration::from_millis(250), ms(1000));
    clock
}

#[test]
fn deadlines_are_rounded_up_to_ticks() {
    let clock = clock();
    assert_eq!(clock.next_deadline(), Some(ms(1300)));
    assert_eq!(clock.due(ms(1299), 9), vec![]);
    assert_eq!(clock.due(ms(1300), 9), vec![(S, None)]);
}

#[test]
fn unheard_sessions_end_a_few_at_a_time() {
    let mut clock = clock();
    clock.open(SessionId(2), Duration::from_millis(250), ms(1000));
    let clients = RefCell::new(BTreeMap::<ClientId, Connection>::new());
    assert_eq!(clock.end_unheard(ms(1300), 1, &clients), [(S, None)]);
    assert_eq!(clock.next_deadline(), Some(ms(1300)));
    assert_eq!(clock.end_unheard(ms(1300), 1, &clients).len(), 1);
    assert_eq!(clock.next_deadline(), None);
}

#[test]
fn hearing_moves_the_deadline_on_and_never_back() {
    let mut clock = clock();
    clock.heard(S, ms(1200));
    assert_eq!(clock.next_deadline(), Some(ms(1500)));
    clock.heard(S, ms(1100));
    assert_eq!(clock.next_deadline(), Some(ms(1500)));
}

#[test]
fn sessions_of_before_a_restart_last_for_their_timeout_and_no_longer() {
    let mut clock = clock();
    clock.restart([(S, Duration::from_millis(300))].into_iter(), ms(2001));
    assert_eq!(clock.next_deadline(), Some(ms(2301)));
}

#[test]
fn a_learner_that_is_late_with_its_report_is_waited_for() {
    let mut clock = clock();
    clock.touch(S, Duration::from_millis(250), LINK, ms(1000));
    let mut reports = BTreeMap::from([(LINK, ms(1000))]);
    clock.await_report(S, ms(1300), &reports);
    assert_eq!(clock.next_deadline(), Some(ms(1350)));
    reports.insert(LINK, ms(1340));
    clock.await_report(S, ms(1350), &reports);
    assert_eq!(clock.due(ms(1350), 9), vec![(S, None)], "it was not heard");
}

#[test]
fn a_learner_is_waited_for_no_longer_than_twice_the_timeout() {
    let mut clock = clock();
    clock.touch(S, Duration::from_millis(250), LINK, ms(1000));
    let reports = BTreeMap::from([(LINK, ms(1000))]);
    clock.await_report(S, ms(1500), &reports);
    assert_eq!(clock.due(ms(1500), 9), vec![(S, None)]);
    clock.await_report(S, ms(1499), &BTreeMap::new());
    assert_eq!(clock.due(ms(1499), 9), vec![(S, None)], "its link is gone");
}

/// Connections with the time at which each was heard. Notes which ones are asked.
struct Heard<'a>(&'a [(ClientId, Time)], RefCell<Vec<ClientId>>);

impl Clients for Heard<'_> {
    fn with<R>(&self, _: ClientId, _: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        None
    }

    fn heard(&self, client: ClientId) -> Option<Time> {
        self.1.borrow_mut().push(client);
        let heard = self.0.iter().find(|(id, _)| *id == client);
        heard.map(|(_, time)| *time)
    }
}

#[test]
fn of_many_due_sessions_only_the_first_are_asked_for() {
    let mut clock = SessionClock::new(Duration::from_millis(100));
    let timeout = Duration::from_millis(250);
    for id in 1..=5 {
        clock.open(SessionId(id.into()), timeout, ms(1000));
        clock.attach(SessionId(id.into()), ClientId(id), timeout, ms(1000));
    }
    let times = [1000, 1290, 1000, 1290, 1000];
    let times: Vec<_> = (1..).map(ClientId).zip(times.map(ms)).collect();
    for (asked, silent) in [(vec![1, 2, 3], vec![1, 3]), (vec![4, 5], vec![5])] {
        let clients = Heard(&times, RefCell::default());
        let unheard = clock.unheard(ms(1300), 3, &clients, &BTreeMap::new());
        let ids = |ids: Vec<u32>| ids.into_iter().map(ClientId).collect::<Vec<_>>();
        assert_eq!(clients.1.into_inner(), ids(asked));
        let ended: Vec<_> = unheard.iter().filter_map(|(_, client)| *client).collect();
        assert_eq!(ended, ids(silent));
        unheard.iter().for_each(|(id, _)| clock.start_closing(*id));
    }
    assert_eq!(clock.next_deadline(), Some(ms(1600)), "two live on");
}

#[test]
fn a_late_report_does_not_restore_the_timeout_of_a_session_that_has_moved() {
    let mut clock = clock();
    let (old, new) = (Duration::from_millis(250), Duration::from_secs(1));
    let home = LinkId(6);
    let reports = BTreeMap::from([(LINK, ms(1000)), (home, ms(1000))]);
    clock.reported(S, old, LINK, ms(1000), &reports);
    assert_eq!(clock.timeout(S), old);
    clock.move_to(S, ServerId(2), home, new, ms(1000));
    clock.reported(S, old, LINK, ms(1100), &reports);
    assert_eq!(clock.timeout(S), new);
    clock.attach(S, C, new, ms(1200));
    clock.reported(S, old, LINK, ms(2900), &reports);
    assert_eq!(clock.timeout(S), new);
    assert_eq!(clock.next_deadline(), Some(ms(3200)), "it is put off");
}

#[test]
fn a_session_that_two_learners_report_waits_for_either() {
    let (timeout, late) = (Duration::from_millis(250), LinkId(6));
    let reports = BTreeMap::from([(LINK, ms(1400)), (late, ms(1000))]);
    for links in [[LINK, late, LINK], [late, LINK, LINK]] {
        let mut clock = clock();
        for link in links {
            clock.reported(S, timeout, link, ms(1000), &reports);
        }
        clock.await_report(S, ms(1400), &reports);
        assert!(!clock.is_due(S, ms(1400)));
    }
}

#[test]
fn a_half_open_connection_with_a_shorter_timeout_does_not_shorten_the_wait_for_a_report() {
    let (old, new) = (Duration::from_millis(250), Duration::from_secs(1));
    let home = LinkId(6);
    let reports = BTreeMap::from([(LINK, ms(3000)), (home, ms(1000))]);
    for is_at_leader in [false, true] {
        let mut clock = clock();
        if is_at_leader {
            clock.attach(S, C, old, ms(1000));
            clock.restart([(S, old)].into_iter(), ms(1000));
        } else {
            clock.reported(S, old, LINK, ms(1000), &reports);
        }
        clock.reported(S, new, home, ms(1000), &reports);
        let is_due = [2100, 3000].map(|now| {
            clock.await_report(S, ms(now), &reports);
            clock.is_due(S, ms(now))
        });
        assert_eq!(is_due, [false, true], "{is_at_leader}");
    }
}

#[test]
fn a_session_ends_although_its_two_learners_are_late_in_turns() {
    let (mut clock, other) = (clock(), LinkId(6));
    let mut reports = BTreeMap::from([(LINK, ms(1000)), (other, ms(1000))]);
    for link in [LINK, other] {
        clock.reported(S, Duration::from_millis(250), link, ms(1000), &reports);
    }
    let is_due = [(other, 1400), (LINK, 1600)].map(|(link, now)| {
        reports.insert(link, ms(now));
        clock.await_report(S, ms(now), &reports);
        clock.is_due(S, ms(now))
    });
    assert_eq!(is_due, [false, true]);
}

#[test]
fn absences_of_the_service_give_one_full_timeout_in_each_silence() {
    let mut clock = clock();
    clock.attach(S, C, Duration::from_secs(1), ms(1000));
    for (now, heard, deadline) in [(1500, 1000, 2500), (2000, 1000, 2600), (2400, 2100, 3400)] {
        clock.go_on_after(Duration::from_millis(100), ms(now), &|_| Some(ms(heard)));
        assert_eq!(clock.next_deadline(), Some(ms(deadline)));
    }
}

#[test]
fn after_a_pause_of_the_server_sessions_have_another_tick() {
    let mut clock = clock();
    clock.open(SessionId(2), Duration::from_secs(10), ms(1000));
    clock.make_up_for(Duration::ZERO, ms(9050), &|_| None);
    assert_eq!(clock.due(ms(9199), 9), vec![]);
    assert_eq!(clock.due(ms(9200), 9), vec![(S, None)]);
    assert_eq!(
        clock.due(ms(11_100), 9).len(),
        2,
        "this one had time enough"
    );
}

#[test]
fn after_a_long_pause_sessions_have_the_time_until_their_next_ping() {
    let timeout = Duration::from_secs(9);
    // The pause begins at 10 s. A session that was last heard at 2 s had a second left then.
    for (opened, heard, pause, left) in [
        (9000, None, 60_000, 3200),
        (2000, Some(9000), 60_000, 3200),
        (2000, Some(9000), 2000, 2200),
        (2000, Some(2000), 60_000, 1200),
        (2000, None, 60_000, 1300),
    ] {
        let mut clock = SessionClock::new(Duration::from_millis(100));
        clock.open(S, timeout, ms(opened));
        clock.attach(S, C, timeout, ms(opened));
        let now = 10_000 + pause;
        clock.make_up_for(Duration::from_millis(pause), ms(now), &|_| heard.map(ms));
        let case = (opened, heard, pause);
        assert_eq!(clock.next_deadline(), Some(ms(now + left)), "{case:?}");
    }
}

#[test]
fn a_closing_session_has_no_deadline_and_cannot_be_resumed() {
    let mut clock = clock();
    clock.start_closing(S);
    assert_eq!(clock.next_deadline(), None);
    assert!(!clock.is_open(S));
    assert_eq!(clock.attach(S, C, Duration::from_secs(1), ms(1100)), None);
}

#[test]
fn a_session_has_one_connection() {
    let mut clock = clock();
    let second = Duration::from_secs(1);
    assert_eq!(clock.attach(S, C, second, ms(1000)), Some(None));
    assert_eq!(
        clock.attach(S, ClientId(8), second, ms(1000)),
        Some(Some(C))
    );
    clock.detach(S, C, ms(5000));
    assert_eq!(clock.client(S), Some(ClientId(8)));
    assert_eq!(clock.next_deadline(), Some(ms(2100)));
    assert_eq!(clock.remove(S), Some(ClientId(8)));
    assert!(clock.is_empty());
    assert_eq!(clock.next_deadline(), None);
}

#[test]
fn a_session_stays_at_home_until_it_moves() {
    let mut clock = clock();
    let second = Duration::from_secs(1);
    let (two, three) = (Owner::Learner(ServerId(2)), Owner::Learner(ServerId(3)));
    clock.attach(S, C, second, ms(1000));
    clock.detach(S, C, ms(1000));
    assert!(
        !clock.admit(S, two),
        "it was sent before the session came here"
    );
    assert_eq!(
        clock.move_to(S, ServerId(2), LINK, second, ms(1000)),
        Some(None)
    );
    assert!(clock.admit(S, two));
    assert!(!clock.admit(S, three));
    // A new leader does not know where the session belongs.
    clock.restart([(S, second)].into_iter(), ms(2000));
    assert!(clock.admit(S, three));
    assert!(!clock.admit(S, two));
}

#[test]
fn repeated_pauses_keep_only_a_session_that_is_heard() {
    let (timeout, pause) = (Duration::from_secs(10), Duration::from_secs(2));
    for (is_heard, expected) in [(false, Some(20_000)), (true, None)] {
        let mut clock = SessionClock::new(Duration::from_secs(2));
        clock.open(S, timeout, ms(0));
        // The server runs for two seconds between its pauses.
        let ends = (2000..200_000).step_by(4000).find_map(|woke| {
            clock.make_up_for(pause, ms(woke), &|_| None);
            if is_heard && woke % 3 == 0 {
                clock.heard(S, ms(woke + 1000));
            }
            clock.next_deadline().filter(|at| *at <= ms(woke + 2000))
        });
        assert_eq!(ends, expected.map(ms));
    }
}

#[test]
fn a_restart_adds_new_sessions_and_keeps_connections_only_for_open_ones() {
    let mut clock = SessionClock::new(Duration::from_millis(100));
    let [told, stored] = [250, 400].map(Duration::from_millis);
    for id in [2, 4, 6, 8] {
        clock.open(SessionId(id), told, ms(0));
    }
    clock.attach(SessionId(2), ClientId(2), told, ms(0));
    clock.attach(SessionId(4), ClientId(4), told, ms(0));
    clock.start_closing(SessionId(6));
    let open = [9, 1, 4, 5, 6].map(|id| (SessionId(id), stored));
    let gone = clock.restart(open.into_iter(), ms(1000));
    assert_eq!(gone, [(SessionId(2), ClientId(2))]);
    assert_eq!(clock.due(ms(1399), 9), [(SessionId(4), Some(ClientId(4)))]);
    assert_eq!(
        clock.due(ms(1400), 9)[1..],
        [1, 5, 6, 9].map(|id| (SessionId(id), None))
    );
    assert!(clock.len() == 5 && clock.is_open(SessionId(6)));
}

#[test]
fn a_session_that_two_learners_report_gets_more_time_if_either_is_lost() {
    let (timeout, links) = (Duration::from_millis(900), [LINK, LinkId(6)]);
    let reports = BTreeMap::from(links.map(|link| (link, ms(1000))));
    for lost in links {
        let mut clock = clock();
        for link in links {
            clock.reported(S, timeout, link, ms(1000), &reports);
        }
        clock.allow_for_lost_report(lost, ms(1200));
        assert_eq!(clock.next_deadline(), Some(ms(2150)));
    }
}

#[test]
fn time_for_unread_handshakes_is_no_sign_of_a_ping_that_a_lost_learner_has_answered() {
    let at = |seconds| Time(0) + Duration::from_secs(seconds);
    let (session, link, timeout) = (SessionId(1), LinkId(1), Duration::from_secs(6));
    let mut clock = SessionClock::new(Duration::from_secs(2));
    clock.open(session, timeout, at(0));
    clock.touch(session, timeout, link, at(0));
    clock.sparing.last_until(at(20));
    let clients = core::cell::RefCell::new(BTreeMap::new());
    assert!(
        clock
            .unheard(at(8), 1, &clients, &BTreeMap::new())
            .is_empty()
    );
    clock.allow_for_lost_report(link, at(11));
    assert_eq!(clock.next_deadline(), Some(at(14)));
}
