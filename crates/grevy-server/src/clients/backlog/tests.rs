use super::*;

const LIMIT: usize = 128 << 20;
const MOST: usize = 4 * LIMIT;
const SHORT: usize = LIMIT / 2;
const FULL: usize = LIMIT / 4 * 3;

fn at(millis: u64) -> Time {
    Time(millis * 1000)
}

/// Spreads output over several clients, so that none has an excess.
fn spread(backlog: &Backlog, bytes: usize) -> Vec<Held> {
    let mut helds = Vec::from_iter((0..bytes / USUAL).map(|_| Held::default()));
    (helds.iter_mut()).for_each(|held| held.output(backlog, USUAL, 0));
    helds
}

#[test]
fn shared_output_of_a_client_that_does_not_read_slows_down_no_writer() {
    let (backlog, mut held) = (Backlog::new(0), Held::default());
    let is_much = [(0, 900), (0, 1100), (1200, 1300)].map(|(progress, now)| {
        held.progress(at(progress));
        held.shared(&backlog, LIMIT);
        held.note_dormancy(&backlog, at(now));
        backlog.is_much(2 * SMALL)
    });
    assert_eq!(is_much, [true, false, true]);
}

#[test]
fn a_client_reads_only_once_it_has_made_room_in_its_full_socket() {
    let mut held = Held::default();
    held.socket_is_full(true, at(0));
    held.socket_is_full(false, at(5));
    assert!(!held.reads(at(5)));
    held.socket_is_full(true, at(10));
    assert_eq!([1000, 1020].map(|ms| held.reads(at(ms))), [true, false]);
    held.progress(at(1020));
    assert!(!held.reads(at(1020)), "sending is no reading");
}

#[test]
fn little_output_slows_writers_down_only_if_all_clients_together_have_much() {
    let (backlog, mut other) = (Backlog::default(), Held::default());
    let sizes = [SMALL, SMALL + 1, MUCH + 1];
    assert_eq!(sizes.map(|it| backlog.is_much(it)), [false, false, true]);
    other.output(&backlog, SHORT, 0);
    assert_eq!(sizes.map(|it| backlog.is_much(it)), [false, true, true]);
}

#[test]
fn shared_events_slow_writers_down_and_do_not_make_memory_short() {
    let (backlog, mut watcher) = (Backlog::default(), Held::default());
    watcher.shared(&backlog, LIMIT);
    assert!(backlog.is_much(SMALL + 1) && !backlog.is_short());
    watcher.shared(&backlog, 0);
    assert!(!backlog.is_much(SMALL + 1));
}

#[test]
fn clients_get_a_quarter_of_a_small_container() {
    let backlogs = [32, 128, 512, 2048].map(|mib| Backlog::new(mib << 20));
    let limits = backlogs
        .each_ref()
        .map(|it| (it.used().1 >> 20, it.most >> 20));
    assert_eq!(limits, [(16, 16), (32, 32), (128, 128), (128, 256)]);
    for (backlog, expected) in backlogs.iter().zip([true, true, false, false]) {
        Held::default().output(backlog, 25 << 20, 0);
        let must_wait = backlog.lacks_room(|| SHORT).is_some();
        assert_eq!([backlog.is_short(), must_wait], [expected; 2]);
    }
}

#[test]
fn long_answers_wait_sooner_while_other_uses_fill_the_bound() {
    let backlog = Backlog::new(0);
    let must_wait = |left| {
        backlog.fit_into(left);
        backlog.lacks_room(|| SHORT).is_some()
    };
    Held::default().output(&backlog, FULL / 4, 0);
    assert!(!must_wait(0));
    Held::default().output(&backlog, FULL / 4, 0);
    assert_eq!([SHORT, usize::MAX].map(must_wait), [true, false]);
}

#[test]
fn batches_of_answers_shrink_as_more_clients_share_short_memory() {
    let backlog = Backlog::new(0);
    let ends = || [SMALL / 2, SMALL, LARGE_OUTPUT + 1].map(|it| backlog.ends_batch(it));
    assert_eq!(ends(), [false; 3]);
    Held::default().output(&backlog, SHORT + 1, 0);
    assert_eq!(ends(), [false, false, true]);
    (0..2000).for_each(|_| Held::default().output(&backlog, 2 * SMALL, 0));
    assert_eq!(ends(), [false, true, true]);
}

#[test]
fn slow_readers_stay_until_memory_is_short() {
    let backlog = Backlog::new(0);
    let (mut idle, mut reading, mut modest) = (Held::default(), Held::default(), Held::default());
    let is_too_much = |held: &Held, millis| held.is_too_much(&backlog, at(millis), || false);
    idle.output(&backlog, SHORT - SMALL * 4, 0);
    modest.output(&backlog, SMALL + 1, 0);
    reading.progress(at(5000));
    assert!(!is_too_much(&idle, 5500));
    reading.output(&backlog, SHORT - SMALL, 0);
    assert!(is_too_much(&idle, 5500));
    assert!(!is_too_much(&reading, 5500));
    assert!(is_too_much(&reading, 7000));
    assert!(!is_too_much(&modest, 7000));
    // Memory is used up: a client without progress goes at once.
    modest.input(&backlog, SMALL * 8);
    assert!(is_too_much(&reading, 5500));
    assert!(!is_too_much(&reading, 5010));
    for held in [&mut idle, &mut reading, &mut modest] {
        held.output(&backlog, 0, 0);
        held.input(&backlog, 0);
    }
    assert_eq!(backlog.bytes.into_inner(), 0);
    assert_eq!(backlog.connections.into_inner(), 0);
}

#[test]
fn a_reader_may_pause_for_ten_seconds_while_nobody_waits_for_its_room() {
    let (backlog, mut pausing) = (Backlog::new(0), Held::default());
    pausing.output(&backlog, SHORT, 0);
    Held::default().output(&backlog, SMALL + 1, 0);
    let must_go = |millis| pausing.is_too_much(&backlog, at(millis), || false);
    assert_eq!([9900, 10_100].map(must_go), [false, true]);
    Held::default().output(&backlog, FULL - SHORT, 0);
    assert_eq!([900, 1100].map(must_go), [false, true]);
}

#[test]
fn readers_may_pause_although_very_long_answers_exceed_the_limit() {
    let (backlog, mut helds) = (Backlog::new(u64::MAX), <[Held; 3]>::default());
    for (held, bytes) in helds.iter_mut().zip([LIMIT / 2, LIMIT, LIMIT / 4]) {
        held.output(&backlog, bytes, 0);
    }
    let must_go = |ms| {
        helds
            .each_ref()
            .map(|it| it.is_too_much(&backlog, at(ms), || false))
    };
    assert_eq!([9000, 11_000].map(must_go), [[false; 3], [true; 3]]);
    assert_eq!(backlog.lacks_room(|| LIMIT), Some(LIMIT));
    backlog.wait(ClientId(1), LIMIT);
    assert_eq!(
        [200, 900, 1100].map(must_go),
        [[false; 3], [false, false, true], [true; 3]]
    );
    helds.iter_mut().for_each(|it| it.output(&backlog, 0, 0));
    let many = spread(&backlog, LIMIT + USUAL);
    assert!(many[0].is_too_much(&backlog, at(30), || false));
}

#[test]
fn a_very_long_answer_shortens_pauses_on_a_small_machine() {
    let (backlog, mut held) = (Backlog::new(1 << 30), Held::default());
    for (mib, ms) in [(90, 10_000), (100, 1000), (200, 300), (230, 20)] {
        held.output(&backlog, mib << 20, 0);
        let must_go = [ms, ms + 1].map(|ms| held.is_too_much(&backlog, at(ms), || false));
        assert_eq!(must_go, [false, true], "{mib} MiB");
    }
}

#[test]
fn long_answers_wait_in_line_until_there_is_room() {
    let backlog = Backlog::new(0);
    let must_wait = |bytes| backlog.lacks_room(|| bytes).is_some();
    let (mut stuck, mut writing) = (spread(&backlog, FULL), Held::default());
    // Requests are limited in other ways.
    writing.input(&backlog, SHORT);
    assert!(!must_wait(SHORT));
    writing.input(&backlog, 0);
    writing.output(&backlog, 0, SMALL + 1);
    assert!(must_wait(SHORT));
    assert!(!must_wait(1 << 20), "one client does not hold up all");
    assert!(!stuck[0].is_too_much(&backlog, at(500), || false));
    backlog.wait(ClientId(2), SHORT);
    assert_eq!(backlog.let_in(), None);
    assert!(stuck[0].is_too_much(&backlog, at(500), || false));
    stuck.iter_mut().for_each(|it| it.output(&backlog, 0, 0));
    // Nobody overtakes those in line.
    assert!(must_wait(SHORT));
    backlog.wait(ClientId(1), FULL);
    assert_eq!(backlog.let_in(), Some((ClientId(2), SHORT)));
    assert_eq!(backlog.let_in(), Some((ClientId(1), FULL)));
    assert!(!must_wait(SHORT));
}

#[test]
fn a_full_socket_that_drains_by_a_step_shows_progress() {
    let backlog = Backlog::new(0);
    let mut slow = Held::default();
    slow.output(&backlog, FULL + 1, 0);
    backlog.wait(ClientId(1), SHORT);
    for (millis, unsent, is_progress) in [
        (1000, 100 * STEP, false),
        (2000, 100 * STEP, false),
        (3000, 99 * STEP + 1, false),
        (4000, 99 * STEP, true),
        (5000, 99 * STEP, false),
    ] {
        assert_eq!(slow.unsent(unsent, at(millis)), is_progress, "at {millis}");
        let must_go = slow.is_too_much(&backlog, at(millis + 250), || false);
        assert_eq!(must_go, !is_progress, "at {millis}");
    }
}

#[test]
fn a_busy_network_gets_ten_seconds_while_the_limit_holds() {
    let backlog = Backlog::new(u64::MAX);
    let (mut reading, mut sending) = (Held::default(), Held::default());
    reading.output(&backlog, SMALL + 1, 0);
    sending.input(&backlog, SHORT);
    let may_stay = |millis| {
        let must_go = sending.is_too_much(&backlog, at(millis), || false);
        [reading.may_lag(&backlog, at(millis)), !must_go]
    };
    assert_eq!([10_000, 10_001].map(may_stay), [[true; 2], [false; 2]]);
    spread(&backlog, LIMIT);
    assert_eq!(may_stay(2000), [false, true]);
    Held::default().input(&backlog, SHORT);
    assert_eq!(may_stay(2000), [false; 2]);
}

#[test]
fn stalled_writers_do_not_shorten_the_time_of_readers() {
    let backlog = Backlog::new(u64::MAX);
    let reading = &spread(&backlog, SHORT)[0];
    Held::default().input(&backlog, LIMIT);
    assert!(!reading.is_too_much(&backlog, at(500), || false));
    spread(&backlog, SHORT);
    Held::default().output(&backlog, SMALL + 1, 0);
    assert!(reading.is_too_much(&backlog, at(500), || false));
}

#[test]
fn full_rooms_for_answers_and_for_writes_end_no_steady_client_in_a_small_container() {
    let backlog = Backlog::new(1 << 30);
    let (mut reading, mut sending) = (Held::default(), Held::default());
    reading.output(&backlog, FULL, 0);
    sending.input(&backlog, FULL);
    for held in [&reading, &sending] {
        assert!(!held.is_too_much(&backlog, at(100), || false));
        assert!(!held.is_too_much(&backlog, at(5000), || true));
        assert!(held.is_too_much(&backlog, at(500), || false));
    }
    Held::default().input(&backlog, SHORT);
    assert!(sending.is_too_much(&backlog, at(100), || true));
}

#[test]
fn paused_senders_go_before_a_small_container_is_exhausted() {
    let (backlog, mut paused) = (Backlog::new(1 << 30), Held::default());
    paused.input(&backlog, FULL + 1);
    let must_go = |millis| paused.is_too_much(&backlog, at(millis), || false);
    assert_eq!([900, 1100].map(must_go), [false, true]);
}

#[test]
fn many_reads_behind_stalled_writes_make_further_ones_wait() {
    let backlog = Backlog::new(0);
    for _ in 0..100 {
        Held::default().output(&backlog, 0, 1 << 20);
    }
    assert_eq!(backlog.lacks_room(|| 1 << 20), Some(1 << 20));
    assert_eq!(backlog.lacks_room(|| LARGE_OUTPUT), None);
}

#[test]
fn answers_that_are_not_made_yet_disconnect_nobody() {
    let backlog = Backlog::new(0);
    let (mut slow, mut writing) = (Held::default(), Held::default());
    slow.output(&backlog, SHORT, 0);
    writing.output(&backlog, 0, 10 * MOST);
    for held in [&slow, &writing] {
        assert!(!held.is_too_much(&backlog, at(5000), || false));
    }
}

#[test]
fn clients_that_wait_for_the_server_stay_until_much_more_is_taken_up() {
    let backlog = Backlog::new(u64::MAX);
    let (mut sending, mut others) = (Held::default(), Held::default());
    sending.input(&backlog, MOST - SMALL * 8);
    others.input(&backlog, SMALL * 8);
    assert!(!sending.is_too_much(&backlog, at(5000), || true));
    assert!(sending.is_too_much(&backlog, at(5000), || false));
    // A request that comes over a network may pause for a moment.
    assert!(!sending.is_too_much(&backlog, at(500), || false));
    others.input(&backlog, MOST);
    assert!(sending.is_too_much(&backlog, at(500), || true));
    assert_eq!(Backlog::new(1 << 30).most, LIMIT);
    assert_eq!(Backlog::new(2 << 30).most, 2 * LIMIT);
}

#[test]
fn a_large_jute_maxbuffer_raises_the_limit_as_far_as_there_is_memory() {
    let limit = |(gib, mib): (u64, usize)| Backlog::with_max_buffer(gib << 30, mib << 20).limit;
    let limits = [(16, 1), (16, 10), (16, 100), (2, 100), (1, 100), (0, 100)].map(limit);
    assert_eq!(limits.map(|it| it >> 20), [128, 320, 384, 192, 128, 128]);
}

#[test]
fn windows_grow_only_until_all_connections_together_have_used_the_amount() {
    let backlog = Backlog::default();
    let granted = |backlog: &Backlog| [4, 32].map(|mib| backlog.extra_window(mib << 20) >> 20);
    assert_eq!(granted(&backlog), [4, 12]);
    Held::default().output(&backlog, 2 << 20, 0);
    Held::default().output(&backlog, 0, 2 << 20);
    assert_eq!(granted(&backlog), [0, 12]);
    assert_eq!(granted(&Backlog::new(64 << 20)), [2, 2]);
}
