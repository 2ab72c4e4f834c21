//! P29: the server's state at a zxid equals the model's, in memory and after recovery, down to each
//! Stat. The digest is equal, too.

use super::Case;
use crate::history::Dump;
use crate::model::Model;
use crate::model::txn::{Change, LoggedTxn};
use crate::workload::CONFIG;

/// Compares a server's state with the model's.
pub fn check_dump(case: &mut Case<'_>, dump: &Dump, state: &Model) {
    case.counts.check("P29");
    let ensemble = case.history.membership.is_some();
    let (expected, found) = match ensemble {
        true => (without_config(&state.dump()), without_config(&dump.text)),
        false => (state.dump(), dump.text.clone()),
    };
    if found != expected {
        let (mine, theirs) = differ(&expected, &found);
        let what = format!(
            "at {:x} ({}, {} µs) s{} has\n  {theirs}\nbut must have\n  {mine}",
            dump.zxid, dump.occasion, dump.at.0, dump.server
        );
        return case.violate("P29", what);
    }
    if case.digest && dump.digest != state.digest() {
        let what = format!(
            "at {:x} ({}) the server's digest is {}, but must be {}",
            dump.zxid,
            dump.occasion,
            dump.digest,
            state.digest()
        );
        case.violate("P29", what);
    }
}

/// Compares a transaction's digest with that of the state after it.
pub fn check_digest(case: &mut Case<'_>, entry: &LoggedTxn, state: &Model) {
    let spoiled_after = case.history.spoiled_after;
    if spoiled_after.is_some_and(|zxid| entry.zxid > zxid) {
        return;
    }
    let expected = match entry.change {
        Change::Error(_) => None,
        _ if !case.digest => None,
        _ => Some(state.digest()),
    };
    case.counts.check("P29 digest");
    if entry.digest != expected {
        let what = format!(
            "{}: the digest is {:?}, but must be {expected:?}",
            super::describe(entry),
            entry.digest
        );
        case.violate("P29", what);
    }
}

/// Removes the configuration: each server sets it by itself, with its own time.
fn without_config(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.starts_with(CONFIG));
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Returns the first lines in which two texts differ.
fn differ<'a>(mine: &'a str, theirs: &'a str) -> (&'a str, &'a str) {
    let (mut mine, mut theirs) = (mine.lines(), theirs.lines());
    loop {
        match (mine.next(), theirs.next()) {
            (Some(a), Some(b)) if a == b => {}
            (a, b) => return (a.unwrap_or("nothing"), b.unwrap_or("nothing")),
        }
    }
}
