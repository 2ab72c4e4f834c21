//! Requests whose work grows with their size, up to the largest that a server accepts by default.

use super::Client;
use super::wire::{self, op};
use crate::failure::Result;

/// The largest size of a request. Requests of this size have up to 1 MiB.
pub const LARGEST: usize = 25_000;
/// Bytes of data for each unit of size.
pub(super) const DATA: usize = 40;
/// Number of znodes that one preparing transaction creates.
const CHUNK: usize = 5_000;
pub(super) const ANY_VERSION: i32 = -1;

/// Kinds of requests that can be large, or that can have large answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heavy {
    GetData,
    SetData,
    GetChildren,
    GetChildren2,
    CountChildren,
    GetEphemerals,
    SetWatches,
    MultiCheck,
    MultiSet,
    /// Creates znodes and deletes them again.
    MultiCreate,
    MultiGet,
}

impl Heavy {
    pub const ALL: [Heavy; 11] = [
        Heavy::GetData,
        Heavy::SetData,
        Heavy::GetChildren,
        Heavy::GetChildren2,
        Heavy::CountChildren,
        Heavy::GetEphemerals,
        Heavy::SetWatches,
        Heavy::MultiCheck,
        Heavy::MultiSet,
        Heavy::MultiCreate,
        Heavy::MultiGet,
    ];

    /// The name in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Heavy::GetData => "getData",
            Heavy::SetData => "setData",
            Heavy::GetChildren => "getChildren",
            Heavy::GetChildren2 => "getChildren2",
            Heavy::CountChildren => "getAllChildrenNumber",
            Heavy::GetEphemerals => "getEphemerals",
            Heavy::SetWatches => "setWatches",
            Heavy::MultiCheck => "multi: check",
            Heavy::MultiSet => "multi: setData",
            Heavy::MultiCreate => "multi: create, delete",
            Heavy::MultiGet => "multi: getData",
        }
    }

    /// Creates what only the session of `client` can have, below its `own` znode.
    pub(super) fn prepare_session(self, client: &mut Client, own: &str, size: usize) -> Result<()> {
        match self {
            Heavy::GetEphemerals => create_children(client, own, size, true),
            _ => Ok(()),
        }
    }

    /// Sends a request of `size`, and waits for the answer.
    pub(super) fn ask(self, client: &mut Client, size: usize) -> Result<()> {
        client.ask(self.name(), |out, xid| self.write(out, xid, size))
    }

    /// Appends a request of `size` with the given `xid`.
    pub(super) fn write(self, out: &mut Vec<u8>, xid: i32, size: usize) {
        let parent = parent(size);
        let paths = || children(&parent, 0..size);
        wire::frame(out, |out| match self {
            Heavy::GetData => {
                wire::header(out, xid, op::GET_DATA);
                read_record(out, &data_path(size));
            }
            Heavy::SetData => {
                wire::header(out, xid, op::SET_DATA);
                wire::set_record(out, data_path(size).as_bytes(), &vec![b'y'; size * DATA]);
            }
            Heavy::GetChildren => {
                wire::header(out, xid, op::GET_CHILDREN);
                read_record(out, &parent);
            }
            Heavy::GetChildren2 => {
                wire::header(out, xid, op::GET_CHILDREN2);
                read_record(out, &parent);
            }
            Heavy::CountChildren => {
                wire::header(out, xid, op::COUNT_CHILDREN);
                wire::buffer(out, parent.as_bytes());
            }
            Heavy::GetEphemerals => {
                wire::header(out, xid, op::GET_EPHEMERALS);
                wire::buffer(out, b"/");
            }
            Heavy::SetWatches => {
                wire::header(out, xid, op::SET_WATCHES);
                // Nothing has changed since this zxid, so no event comes.
                out.extend_from_slice(&i64::MAX.to_be_bytes());
                out.extend_from_slice(&(size as u32).to_be_bytes());
                paths().for_each(|path| wire::buffer(out, path.as_bytes()));
                // Neither watches for existence nor for children.
                out.extend_from_slice(&[0; 8]);
            }
            Heavy::MultiCheck => multi(out, xid, op::MULTI, |out| {
                for path in paths() {
                    wire::multi_header(out, op::CHECK, false);
                    version_record(out, &path);
                }
            }),
            Heavy::MultiSet => multi(out, xid, op::MULTI, |out| {
                paths().for_each(|path| wire::set_in_multi(out, path.as_bytes(), b"z"));
            }),
            Heavy::MultiCreate => multi(out, xid, op::MULTI, |out| {
                // A pair of requests takes three times as many bytes as the others.
                for path in paths().take(size.div_ceil(3)) {
                    let path = path + "new";
                    wire::multi_header(out, op::CREATE, false);
                    wire::create_record(out, path.as_bytes(), b"", false);
                    wire::multi_header(out, op::DELETE, false);
                    version_record(out, &path);
                }
            }),
            Heavy::MultiGet => multi(out, xid, op::MULTI_READ, |out| {
                for path in paths() {
                    wire::multi_header(out, op::GET_DATA, false);
                    read_record(out, &path);
                }
            }),
        });
    }
}

/// Creates the znodes that requests of `size` read and write.
pub fn prepare(client: &mut Client, size: usize) -> Result<()> {
    client.ensure(&data_path(size), &vec![b'x'; size * DATA])?;
    prepare_children(client, size)
}

/// Creates only the znode with `size` children.
pub fn prepare_children(client: &mut Client, size: usize) -> Result<()> {
    client.ensure(&parent(size), b"")?;
    create_children(client, &parent(size), size, false)
}

pub(super) fn create_children(
    client: &mut Client,
    parent: &str,
    count: usize,
    ephemeral: bool,
) -> Result<()> {
    for first in (0..count).step_by(CHUNK) {
        client.ask("creating znodes", |out, xid| {
            wire::frame(out, |out| {
                multi(out, xid, op::MULTI, |out| {
                    for path in children(parent, first..count.min(first + CHUNK)) {
                        wire::multi_header(out, op::CREATE, false);
                        wire::create_record(out, path.as_bytes(), b"", ephemeral);
                    }
                });
            });
        })?;
    }
    Ok(())
}

fn data_path(size: usize) -> String {
    format!("/d{size}")
}

pub(super) fn parent(size: usize) -> String {
    format!("/n{size}")
}

pub(super) fn children(
    parent: &str,
    numbers: std::ops::Range<usize>,
) -> impl Iterator<Item = String> {
    numbers.map(move |number| format!("{parent}/{number:05}"))
}

fn multi(out: &mut Vec<u8>, xid: i32, code: i32, fill: impl FnOnce(&mut Vec<u8>)) {
    wire::header(out, xid, code);
    fill(out);
    wire::multi_header(out, -1, true);
}

/// A path, and that no watch is wanted.
pub(super) fn read_record(out: &mut Vec<u8>, path: &str) {
    wire::buffer(out, path.as_bytes());
    out.push(0);
}

pub(super) fn version_record(out: &mut Vec<u8>, path: &str) {
    wire::buffer(out, path.as_bytes());
    out.extend_from_slice(&ANY_VERSION.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_requests_are_accepted_by_default() {
        /// The default of `jute.maxbuffer`.
        const LIMIT: usize = 0xfffff;
        for heavy in Heavy::ALL {
            let mut out = Vec::new();
            heavy.write(&mut out, 1, LARGEST);
            assert!(out.len() <= LIMIT, "{}: {} bytes", heavy.name(), out.len());
        }
    }
}
