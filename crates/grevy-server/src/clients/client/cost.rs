//! Tells ahead of time how much work and memory a request takes. A short one may cause much of both.

use super::frames::{HEADER, PREFIX};
use crate::clients::busy::Handled;
use crate::clients::intake::Intake;
use grevy_node::{Connection, View, Watches, effort};
use grevy_proto::{OpCode, Reader};

/// Bytes of an answer that take as long as deciding the deletion of an ephemeral znode.
pub(super) const DELETION: usize = 2048;
/// Bytes of an answer that take as long as one byte of a list of paths to watch, or of an access control list.
pub(super) const LISTED: usize = 32;

/// The expected length of the answer to a request, in bytes.
pub(super) fn answer_len<W>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
) -> usize {
    conn.expected_len(op, Reader::new(record(frame)), view)
}

/// Whether the operation may look at many znodes and tell of few.
pub(super) fn searches(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::GetEphemerals | OpCode::FilteredList | OpCode::ListRecursive | OpCode::MultiRead
    )
}

/// Returns the work for the znodes, paths or identities that a request goes through one by one, in bytes of an answer.
#[inline]
pub(super) fn searched<W>(op: OpCode, frame: &[u8], conn: &Connection, view: View<'_, W>) -> usize {
    let lists = matches!(op, OpCode::GetChildren | OpCode::GetChildren2);
    match (op, conn.session()) {
        (OpCode::CloseSession, Some(session)) => {
            effort::ephemerals_of(session, view.tree) * DELETION
        }
        (OpCode::SetWatches | OpCode::SetWatches2, _) => frame.len() * LISTED,
        _ if lists || searches(op) => answer_len(op, frame, conn, view),
        _ if op.is_change() => effort::of_logins(op, record(frame), conn.ids()) * LISTED,
        _ => 0,
    }
}

/// Returns a worker's part in a request.
pub(super) fn forecast<W>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
) -> Handled {
    Handled {
        bytes: PREFIX + frame.len(),
        submitted: 0,
        answered: answer_len(op, frame, conn, view).max(searched(op, frame, conn, view)),
    }
}

/// Returns the weight of a request for the node.
pub(super) fn weight<W: Watches>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
    intake: &Intake,
) -> usize {
    let unnamed = conn.unnamed_weight(op, record(frame), view);
    weight_with(unnamed, op, frame, intake)
}

/// Like [`weight`], but looks for events only if the request may have to wait in line, and no write just before it
/// tells of them.
#[inline]
pub(super) fn likely_weight<W: Watches>(
    op: OpCode,
    frame: &[u8],
    conn: &Connection,
    view: View<'_, W>,
    intake: &Intake,
) -> usize {
    let is_unlike_last = conn.outstanding() == 0 || op == OpCode::CloseSession;
    match is_unlike_last && intake.is_crowded() {
        true => weight(op, frame, conn, view, intake),
        false => weight_with(conn.last_events_weight(), op, frame, intake),
    }
}

#[inline]
fn weight_with(unnamed: usize, op: OpCode, frame: &[u8], intake: &Intake) -> usize {
    let record = record(frame);
    intake.weigh(effort::weight(op, record, 0) + unnamed, record.len())
}

/// The part of a frame behind its header.
pub(super) fn record(frame: &[u8]) -> &[u8] {
    frame.get(HEADER..).unwrap_or_default()
}
