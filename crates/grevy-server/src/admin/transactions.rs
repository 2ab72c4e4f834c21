//! Hands out the log behind a transaction, for backups that can go back to any moment.

use super::facts::Query;
use super::reply;
use super::{Admin, apart};
use crate::inspect::server as inspect;
use crate::parts::Parts;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use grevy_proto::Zxid;
use grevy_storage::log::Part;
use std::time::Duration;
use tracing::warn;

/// Most bytes of log in an answer, unless a single transaction is longer.
const MOST: u64 = 32 << 20;

pub(super) async fn run(admin: &Admin, command: &str, query: &Query) -> Response {
    let refuse = |status, text: &str| reply::error(status, command, text);
    let server = admin.parts().config.administration.server.as_ref();
    if !server.is_some_and(|server| server.snapshot) {
        let text = "Snapshots and the log are turned off by admin.snapshot.enabled";
        return refuse(StatusCode::SERVICE_UNAVAILABLE, text);
    }
    let Some(after) = query.get("after").and_then(zxid) else {
        let text = "Name the transaction before the first one, such as ?after=0x100000c35";
        return refuse(StatusCode::BAD_REQUEST, text);
    };
    // Answers are held in memory, so one is made at a time.
    let turn = admin.0.copying.clone().lock_owned().await;
    let parts = admin.parts().clone();
    // The turn lasts until the copy is made, even if the client hangs up.
    let (_turn, copied) = apart(move || (turn, copy(&parts, after))).await;
    let (part, until) = match copied {
        Ok(found) => found,
        Err((status, text)) => return refuse(status, &text),
    };
    let mut response = Body::from(part.log).into_response();
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    let facts = [
        ("last_zxid", Some(part.last.to_string())),
        ("complete_until", until.map(|until| until.to_string())),
    ];
    for (name, value) in facts {
        if let Some(value) = value.and_then(|value| HeaderValue::from_str(&value).ok()) {
            headers.insert(name, value);
        }
    }
    response
}

/// Copies the log behind `after`. Also returns until when nothing is missing, in ms since 1970, if the
/// server has no more.
fn copy(parts: &Parts, after: Zxid) -> Result<(Part, Option<i64>), (StatusCode, String)> {
    let now = parts.clock.wall_ms();
    if inspect::is_read_only(parts) {
        let text =
            "This server has no leader, and may lack any number of transactions; ask another one";
        return Err((StatusCode::SERVICE_UNAVAILABLE, text.to_owned()));
    }
    let last = parts.tree.read().last_zxid();
    if after > last {
        let text = format!("This server has no transactions after {last} yet");
        return Err((StatusCode::CONFLICT, text));
    }
    let copied = parts.storage.store.copy_log(after, last, MOST);
    let copied = copied.map_err(|error| {
        warn!("the log requested through the admin server cannot be read: {error}");
        (StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    })?;
    let Some(part) = copied else {
        let text = format!("The log has no longer all transactions after {after}");
        return Err((StatusCode::GONE, text));
    };
    // A server that serves is at most this far behind its leader.
    let member = parts.config.member.as_ref();
    let behind = member.map_or(Duration::ZERO, |member| member.sync_limit);
    let seen = now.saturating_sub(i64::try_from(behind.as_millis()).unwrap_or(i64::MAX));
    let until = (part.last == last).then(|| part.time.unwrap_or(seen).max(seen));
    Ok((part, until))
}

fn zxid(text: &str) -> Option<Zxid> {
    let hex = text.strip_prefix("0x")?;
    let value = u64::from_str_radix(hex, 16).ok()?;
    Some(Zxid(value.cast_signed()))
}
