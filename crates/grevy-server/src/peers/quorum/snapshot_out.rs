//! Sends a snapshot to a learner. Source: `LearnerHandler.run`, `SerializeUtils.serializeSnapshot`.

use grevy_proto::quorum::SNAPSHOT_SIGNATURE;
use grevy_proto::{Encode, Zxid};
use grevy_storage::{Rejected, Store};
use std::io;
use tokio::sync::mpsc::{Receiver, channel};

/// Chunks of up to 1 MiB to read ahead.
const AHEAD: usize = 2;

/// Reads the snapshot at `zxid` in its own thread, as fast as it is written. No item in it may be
/// longer than `max_item` bytes. A complete snapshot is followed by the signature, an incomplete one by an error.
///
/// # Errors
/// If no thread can be started.
pub(super) fn read(
    store: Store,
    zxid: Zxid,
    max_item: usize,
) -> io::Result<Receiver<io::Result<Vec<u8>>>> {
    let (chunks, received) = channel(AHEAD);
    std::thread::Builder::new()
        .name("send-snapshot".to_owned())
        .spawn(move || {
            let read = store.follow_snapshot(zxid, max_item, &mut |chunk| {
                let sent = chunks.blocking_send(Ok(chunk.to_vec()));
                sent.map_err(|_| Rejected("the connection to the learner has ended".to_owned()))
            });
            let last = match read {
                Ok(()) => Ok(SNAPSHOT_SIGNATURE.to_bytes()),
                Err(error) => Err(io::Error::other(format!(
                    "snapshot {zxid} cannot be sent, and the other server will ask again: {error}"
                ))),
            };
            // An error means that the link has ended.
            let _ = chunks.blocking_send(last);
        })?;
    Ok(received)
}
