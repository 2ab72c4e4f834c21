//! Very many requests at once. The work for one must not grow with their number.

use super::*;
use std::time::Instant;

const MANY: u32 = 100_000;

/// Runs a step for each request. All steps need a few seconds, or minutes if each one scans
/// the requests.
fn for_each_quickly(mut step: impl FnMut(u32)) {
    let begun = Instant::now();
    for number in 0..MANY {
        step(number);
        let is_quick = begun.elapsed() < Duration::from_secs(60);
        assert!(is_quick, "only {number} steps were made");
    }
}

fn watch_many(driver: &mut Driver, first: u32) {
    for number in first..first + MANY {
        let path = format!("/{number}");
        driver.watch(OpCode::GetData, WatchKind::Data, &path, number.into(), 0);
    }
}

#[test]
fn many_requests_run_out_of_time_quickly() {
    let mut driver = Driver::connected();
    driver.session.limit_requests(Duration::from_secs(1));
    for number in 0..MANY {
        driver.now = Time(number.into());
        driver.request(OpCode::GetData, number);
    }
    for_each_quickly(|number| {
        driver.pass_to_timeout();
        let actions = driver.actions();
        assert!(matches!(actions[..], [Action::Reply(token, Err(_))] if token == number));
    });
}

#[test]
fn many_watches_are_dropped_quickly_among_many_requests() {
    let mut driver = Driver::connected();
    watch_many(&mut driver, 0);
    for xid in 1..=MANY {
        driver.reply(xid.cast_signed(), 1, 0);
    }
    watch_many(&mut driver, MANY);
    driver.sent();
    for_each_quickly(|number| {
        // The first watch is registered, and the second one is under way.
        for watcher in [number, MANY + number] {
            let watcher = WatcherId(watcher.into());
            driver.session.handle_unwatch(watcher, driver.now);
        }
        assert!(matches!(
            driver.sent_ops()[..],
            [(_, OpCode::RemoveWatches)]
        ));
    });
}

#[test]
fn many_watchers_of_one_path_are_dropped_quickly_and_the_others_keep_their_order() {
    let mut watches = crate::machine::watches::Watches::default();
    let all = (0..3 * u64::from(MANY)).rev().map(WatcherId);
    for watcher in all.clone() {
        watches.register(watcher, WatchKind::Data, "/a", 0);
    }
    for_each_quickly(|number| {
        let watcher = u64::from(3 * number);
        assert_eq!(watches.remove(WatcherId(watcher)), None);
        assert_eq!(watches.remove(WatcherId(watcher + 1)), None);
    });
    let fired = watches.fire(EventType::NodeDeleted, "/a").into_iter();
    let left = all.filter(|watcher| watcher.0 % 3 == 2);
    assert!(fired.map(|(watcher, _)| watcher).eq(left));
}
