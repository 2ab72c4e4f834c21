//! One busy writer, and many clients that watch its znode. No write takes long, but its events do.

use super::Client;
use super::wire::{self, op};
use crate::failure::Result;
use std::net::SocketAddr;
use std::time::Duration;

/// The name in tables.
pub const NAME: &str = "watched sets";
/// Number of clients that watch one writer.
const WATCHERS: usize = 300;
/// Sets that the writer sends at once.
const DEPTH: usize = 500;
/// The mode of addWatch for a persistent watch.
const PERSISTENT: i32 = 0;
/// Longest wait for an answer or event.
const PATIENCE: Duration = Duration::from_secs(60);

/// Sets the znode `path` until `is_over`. The watchers read the events of one round while the server does the next.
pub fn run(server: SocketAddr, path: &str, is_over: impl Fn() -> bool) -> Result<()> {
    let mut writer = Client::connect(server, PATIENCE)?;
    writer.ensure(path, b"")?;
    let watchers = (0..WATCHERS).map(|_| watch(server, path));
    let mut watchers = watchers.collect::<Result<Vec<_>>>()?;
    let set = |out: &mut Vec<u8>, xid, _| wire::set(out, xid, path.as_bytes(), b"");
    writer.send_all(DEPTH, set)?;
    while !is_over() {
        writer.receive_all(NAME, DEPTH)?;
        writer.send_all(DEPTH, set)?;
        for watcher in &mut watchers {
            // A ping keeps the session alive.
            watcher.send_all(1, |out, _, _| wire::ping(out))?;
        }
        for watcher in &mut watchers {
            watcher.receive_all(NAME, DEPTH + 1)?;
        }
    }
    writer.receive_all(NAME, DEPTH)
}

/// Opens a session with a persistent watch on `path`.
fn watch(server: SocketAddr, path: &str) -> Result<Client> {
    let mut client = Client::connect(server, PATIENCE)?;
    client.ask("addWatch", |out, xid| {
        wire::frame(out, |out| {
            wire::header(out, xid, op::ADD_WATCH);
            wire::buffer(out, path.as_bytes());
            wire::int(out, PERSISTENT);
        });
    })?;
    Ok(client)
}
