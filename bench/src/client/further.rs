//! The operations that [`Heavy`](super::Heavy) lacks, each with whatever can be large in it. Most take more
//! than one request to repeat.

use super::asker::Asker;
use super::heavy::{self, DATA, children, read_record, version_record};
use super::wire::{self, op};
use crate::failure::Result;
use std::sync::atomic::{AtomicU8, Ordering};

/// Lines of `zoo.cfg` without which Grevy refuses some of these operations.
pub const SETTINGS: &str = "extendedTypesEnabled=true\ngrevy.clickhouse=true\n";

const ALL_PERMISSIONS: i32 = 31;
/// The mode of addWatch for a whole subtree.
const RECURSIVE: i32 = 1;
/// The kind of watch in checkWatches and removeWatches that stands for all kinds.
const ANY_WATCH: i32 = 3;
/// The limit of ClickHouse Keeper's recursive operations that stands for none.
const NO_LIMIT: i32 = -1;

type Step = fn(&mut Asker) -> Result<()>;

/// A kind of large work.
#[derive(Debug)]
pub struct Further {
    pub(super) name: &'static str,
    /// Runs once in each session.
    pub(super) prepare: Step,
    pub(super) repeat: Step,
}

const fn kind(name: &'static str, prepare: Step, repeat: Step) -> Further {
    Further {
        name,
        prepare,
        repeat,
    }
}

/// ClickHouse's list of all children with their metadata and data.
pub const LIST_WITH_DATA: Further = kind("list with data", speak_as_clickhouse, list_with_data);

pub(super) static ALL: [Further; 14] = [
    kind("4 creates, delete", nothing, create_in_all_ways),
    kind("setACL", nothing, set_acl),
    kind("getACL", set_acl, get_acl),
    kind("exists, sync, create", nothing, name_a_deep_path),
    kind("add, remove a watch", nothing, watch_a_deep_path),
    kind("setWatches2", nothing, set_recursive_watches),
    kind("auth, whoAmI", nothing, authenticate),
    kind("ephemerals, closeSession", nothing, close_with_ephemerals),
    kind("multi with events", watch_children, set_children),
    kind("filteredList", speak_as_clickhouse, list_filtered),
    LIST_WITH_DATA,
    kind("listRecursive", speak_as_clickhouse, list_recursively),
    kind(
        "creates, removeRecursive",
        speak_as_clickhouse,
        remove_recursively,
    ),
    kind("multi of Keeper's", speak_as_clickhouse, write_if_possible),
];

#[expect(clippy::unnecessary_wraps, reason = "it is a step like the others")]
fn nothing(_: &mut Asker) -> Result<()> {
    Ok(())
}

fn create_in_all_ways(asker: &mut Asker) -> Result<()> {
    let (path, data) = (format!("{}/new", asker.own), vec![b'x'; asker.size * DATA]);
    for (code, mode) in [
        (op::CREATE, 0),
        (op::CREATE2, 0),
        (op::CREATE_CONTAINER, 4),
        (op::CREATE_TTL, 5),
    ] {
        asker.ask(code, |out| {
            wire::buffer(out, path.as_bytes());
            wire::buffer(out, &data);
            acl(out, 0, 0);
            wire::int(out, mode);
            if code == op::CREATE_TTL {
                out.extend_from_slice(&60_000i64.to_be_bytes());
            }
        })?;
        asker.ask(op::DELETE, |out| version_record(out, &path))?;
    }
    Ok(())
}

/// Appends a list of `others` addresses in the network numbered `network`. Only its last entry is for this client.
fn acl(out: &mut Vec<u8>, others: usize, network: u8) {
    wire::int(out, others as i32 + 1);
    let mut entry = |scheme: &str, id: &str| {
        wire::int(out, ALL_PERMISSIONS);
        wire::buffer(out, scheme.as_bytes());
        wire::buffer(out, id.as_bytes());
    };
    for number in 0..others {
        let [.., high, low] = number.to_be_bytes();
        entry("ip", &format!("10.{network}.{high}.{low}"));
    }
    entry("world", "anyone");
}

fn set_acl(asker: &mut Asker) -> Result<()> {
    static NETWORKS: AtomicU8 = AtomicU8::new(0);
    let (path, size) = (asker.own.clone(), asker.size);
    // A server keeps equal lists only once, so each list differs from the last ones of all clients.
    let network = NETWORKS.fetch_add(1, Ordering::Relaxed);
    asker.ask(op::SET_ACL, |out| {
        wire::buffer(out, path.as_bytes());
        acl(out, size, network);
        wire::int(out, heavy::ANY_VERSION);
    })
}

fn get_acl(asker: &mut Asker) -> Result<()> {
    let path = asker.own.clone();
    asker.ask(op::GET_ACL, |out| wire::buffer(out, path.as_bytes()))
}

/// Returns a path with as many names as fit into its size. No such znode exists.
fn deep_path(asker: &Asker) -> String {
    "/a".repeat(asker.size * DATA / 2)
}

fn name_a_deep_path(asker: &mut Asker) -> Result<()> {
    let path = deep_path(asker);
    asker.ask_for_missing(op::EXISTS, |out| read_record(out, &path))?;
    asker.ask(op::SYNC, |out| wire::buffer(out, path.as_bytes()))?;
    asker.ask_for_missing(op::CREATE, |out| {
        wire::create_record(out, path.as_bytes(), b"", false);
    })
}

fn watch_a_deep_path(asker: &mut Asker) -> Result<()> {
    let path = deep_path(asker);
    for (code, kind) in [
        (op::ADD_WATCH, RECURSIVE),
        (op::CHECK_WATCHES, ANY_WATCH),
        (op::REMOVE_WATCHES, ANY_WATCH),
    ] {
        asker.ask(code, |out| path_and_number(out, &path, kind))?;
    }
    Ok(())
}

fn set_recursive_watches(asker: &mut Asker) -> Result<()> {
    let (parent, size) = (asker.own.clone(), asker.size);
    asker.ask(op::SET_WATCHES_2, |out| {
        out.extend_from_slice(&i64::MAX.to_be_bytes());
        // No watches that fire once, and no persistent ones for a single znode.
        out.extend_from_slice(&[0; 16]);
        wire::int(out, size as i32);
        children(&parent, 0..size).for_each(|path| wire::buffer(out, path.as_bytes()));
    })
}

fn authenticate(asker: &mut Asker) -> Result<()> {
    let login = format!("user:{}", "x".repeat(asker.size * DATA));
    asker.ask(op::AUTH, |out| {
        wire::int(out, 0);
        wire::buffer(out, b"digest");
        wire::buffer(out, login.as_bytes());
    })?;
    asker.ask(op::WHO_AM_I, |_| {})
}

fn close_with_ephemerals(asker: &mut Asker) -> Result<()> {
    heavy::create_children(&mut asker.client, &asker.own, asker.size, true)?;
    asker.ask(op::CLOSE, |_| {})?;
    asker.reconnect()
}

fn watch_children(asker: &mut Asker) -> Result<()> {
    let parent = heavy::parent(asker.size);
    asker.ask(op::ADD_WATCH, |out| {
        path_and_number(out, &parent, RECURSIVE);
    })
}

fn set_children(asker: &mut Asker) -> Result<()> {
    super::Heavy::MultiSet.ask(&mut asker.client, asker.size)
}

/// Asks for the flags, by which the server knows a client of ClickHouse Keeper.
fn speak_as_clickhouse(asker: &mut Asker) -> Result<()> {
    asker.ask(op::GET_DATA, |out| {
        read_record(out, "/keeper/feature_flags");
    })
}

fn list_filtered(asker: &mut Asker) -> Result<()> {
    const PERSISTENT_ONLY: u8 = 1;
    let parent = heavy::parent(asker.size);
    asker.ask(op::FILTERED_LIST, |out| {
        read_record(out, &parent);
        out.push(PERSISTENT_ONLY);
    })
}

fn list_with_data(asker: &mut Asker) -> Result<()> {
    let parent = heavy::parent(asker.size);
    asker.ask(op::LIST_WITH_STAT_AND_DATA, |out| {
        read_record(out, &parent);
        // All children, with Stat and data.
        out.extend_from_slice(&[0, 1, 1]);
    })
}

fn list_recursively(asker: &mut Asker) -> Result<()> {
    let parent = heavy::parent(asker.size);
    asker.ask(op::LIST_RECURSIVE, |out| {
        path_and_number(out, &parent, NO_LIMIT);
    })
}

fn remove_recursively(asker: &mut Asker) -> Result<()> {
    let parent = format!("{}/t", asker.own);
    asker.client.ensure(&parent, b"")?;
    heavy::create_children(&mut asker.client, &parent, asker.size, false)?;
    asker.ask(op::REMOVE_RECURSIVE, |out| {
        path_and_number(out, &parent, NO_LIMIT);
    })
}

fn write_if_possible(asker: &mut Asker) -> Result<()> {
    /// Bytes of a Stat.
    const STAT: usize = 68;
    // The four parts for a znode take seven times as many bytes as the size allows for one.
    let (parent, count) = (asker.own.clone(), asker.size.div_ceil(7));
    asker.ask(op::MULTI, |out| {
        for path in children(&parent, 0..count) {
            wire::multi_header(out, op::CHECK_NOT_EXISTS, false);
            version_record(out, &path);
            wire::multi_header(out, op::CREATE_IF_NOT_EXISTS, false);
            wire::create_record(out, path.as_bytes(), b"", false);
            wire::multi_header(out, op::CHECK_STAT, false);
            version_record(out, &path);
            // Each field may have any value.
            out.extend_from_slice(&[0xff; STAT]);
            wire::multi_header(out, op::TRY_REMOVE, false);
            version_record(out, &path);
        }
        wire::multi_header(out, -1, true);
    })
}

fn path_and_number(out: &mut Vec<u8>, path: &str, number: i32) {
    wire::buffer(out, path.as_bytes());
    wire::int(out, number);
}
