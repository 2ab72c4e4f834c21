//! `clickhouse`: measures what ClickHouse gains by `grevy.clickhouse`. It reads and drops the state of a
//! replicated table in both ways.

use super::{Bench, ready};
use crate::client::{Client, wire};
use crate::clock;
use crate::failure::Result;
use crate::report::Figure;
use crate::server::Kind;

const ROW: &str = "clickhouse";
/// Number of znodes in the table's state.
const PARTS: usize = 1000;
/// Number of deletions that ClickHouse puts into one multi.
const BATCH: usize = 100;
const ROUNDS: usize = 21;

pub fn measure(bench: &mut Bench<'_>, kind: Kind) -> Result<()> {
    let mut home = bench.launcher.home(kind, ROW, 1_000_000)?;
    home.add("grevy.clickhouse=true\njute.maxbuffer=8388608\n");
    let mut child = home.start()?;
    let mut client = ready(&mut child)?;
    client.ask("the flags", |out, xid| {
        wire::get(out, xid, b"/keeper/feature_flags", false);
    })?;
    let mut times: [Vec<u64>; 4] = Default::default();
    for _ in 0..ROUNDS {
        let steps: [fn(&mut Client) -> Result<()>; 4] =
            [read_at_once, read_each, drop_at_once, drop_in_batches];
        for (step, times) in steps.into_iter().zip(&mut times) {
            fill(&mut client)?;
            let start = clock::now();
            step(&mut client)?;
            times.push(clock::now() - start);
        }
    }
    let names = ["read with", "read without", "drop with", "drop without"];
    for (name, mut times) in names.into_iter().zip(times) {
        times.sort_unstable();
        let median = times[ROUNDS / 2] as f64 / 1e3;
        bench
            .report
            .add(kind, ROW, Figure::lower(name, "µs"), median);
    }
    child.stop()?;
    home.remove();
    Ok(())
}

fn path(part: usize) -> Vec<u8> {
    format!("/t/all_{part}_{part}_0").into_bytes()
}

/// Creates what is missing of the table's state.
fn fill(client: &mut Client) -> Result<()> {
    client.ensure("/t", b"")?;
    client.ask_all("create", PARTS, |out, xid, part| {
        wire::create(out, xid, &path(part), &[b'x'; 100]);
    })
}

fn read_at_once(client: &mut Client) -> Result<()> {
    client.ask("listWithStatAndData", |out, xid| {
        wire::frame(out, |out| {
            wire::header(out, xid, wire::op::LIST_WITH_STAT_AND_DATA);
            wire::buffer(out, b"/t");
            // No watch, all children, with Stat and data.
            out.extend_from_slice(&[0, 0, 1, 1]);
        });
    })
}

fn read_each(client: &mut Client) -> Result<()> {
    list(client)?;
    client.ask_all("getData", PARTS, |out, xid, part| {
        wire::get(out, xid, &path(part), false);
    })
}

fn list(client: &mut Client) -> Result<()> {
    client.ask("getChildren2", |out, xid| {
        wire::frame(out, |out| {
            wire::header(out, xid, wire::op::GET_CHILDREN2);
            wire::buffer(out, b"/t");
            out.push(0);
        });
    })
}

fn drop_at_once(client: &mut Client) -> Result<()> {
    client.ask("removeRecursive", |out, xid| {
        wire::frame(out, |out| {
            wire::header(out, xid, wire::op::REMOVE_RECURSIVE);
            wire::buffer(out, b"/t");
            out.extend_from_slice(&[0xff; 4]);
        });
    })
}

fn drop_in_batches(client: &mut Client) -> Result<()> {
    list(client)?;
    for first in (0..PARTS).step_by(BATCH) {
        client.ask("multi", |out, xid| {
            let start = wire::begin_multi(out, xid);
            for part in first..first + BATCH {
                wire::multi_header(out, wire::op::DELETE, false);
                delete_record(out, &path(part));
            }
            wire::end_multi(out, start);
        })?;
    }
    client.ask("delete", |out, xid| {
        wire::frame(out, |out| {
            wire::header(out, xid, wire::op::DELETE);
            delete_record(out, b"/t");
        });
    })
}

fn delete_record(out: &mut Vec<u8>, path: &[u8]) {
    wire::buffer(out, path);
    out.extend_from_slice(&(-1i32).to_be_bytes());
}
