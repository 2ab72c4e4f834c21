//! Hands out the log behind a transaction, for backups that can go back to any moment.

use super::Admin;
use super::facts::Query;
use super::reply;
use crate::inspect::server as inspect;
use crate::parts::Parts;
use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use grevy_proto::Zxid;
use grevy_storage::DiskError;
use std::time::{Duration, Instant};
use tracing::warn;

/// Most bytes of log in an answer, unless a single transaction is longer.
const MOST: u64 = 32 << 20;

/// The facts about a copy. Times are in ms since 1970.
struct Copied {
    /// When the transaction before the first one was decided, or the nearest earlier one that the log has.
    /// Tells a backup whether this is the history that it knows.
    after_time: Option<i64>,
    last: Zxid,
    /// Nothing is missing until then. `None`: the server has more.
    until: Option<i64>,
}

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
    let parts = admin.parts().clone();
    if let Some(seconds) = query.get("again") {
        let Ok(pause) = seconds.parse().map(Duration::from_secs) else {
            let text = "Name the seconds until the next copy, such as &again=60";
            return refuse(StatusCode::BAD_REQUEST, text);
        };
        let reprieve = &parts.storage.snapshots.reprieve;
        reprieve.expect_copy(pause, Instant::now());
    }
    let made = admin.0.log_copies.make(move || match copy(&parts, after) {
        Ok((log, copied)) => (log.into(), Ok(copied)),
        Err(refusal) => (Bytes::new(), Err(refusal)),
    });
    let (body, copied) = match made.await {
        Ok((body, Ok(copied))) => (body, copied),
        Ok((_, Err((status, text)))) => return refuse(status, &text),
        Err(why) => return refuse(StatusCode::SERVICE_UNAVAILABLE, why),
    };
    let mut response = body.into_response();
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    let facts = [
        ("last_zxid", Some(copied.last.to_string())),
        ("complete_until", copied.until.map(|ms| ms.to_string())),
        ("after_time", copied.after_time.map(|ms| ms.to_string())),
    ];
    for (name, value) in facts {
        if let Some(value) = value.and_then(|value| HeaderValue::from_str(&value).ok()) {
            headers.insert(name, value);
        }
    }
    response
}

/// Copies the log behind `after`.
fn copy(parts: &Parts, after: Zxid) -> Result<(Vec<u8>, Copied), (StatusCode, String)> {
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
    let failed = |error: DiskError| {
        warn!("the log requested through the admin server cannot be read: {error}");
        (StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    };
    let store = &parts.storage.store;
    let after_time = store.decided_at(after).map_err(failed)?;
    let Some(part) = store.copy_log(after, last, MOST).map_err(failed)? else {
        let text = format!("The log has no longer all transactions after {after}");
        return Err((StatusCode::GONE, text));
    };
    // A server that serves is at most this far behind its leader.
    let member = parts.config.member.as_ref();
    let behind = member.map_or(Duration::ZERO, |member| member.sync_limit);
    let seen = now.saturating_sub(i64::try_from(behind.as_millis()).unwrap_or(i64::MAX));
    let newest = part.time.or(after_time).unwrap_or(seen);
    let copied = Copied {
        after_time,
        last: part.last,
        until: (part.last == last).then_some(newest.max(seen)),
    };
    Ok((part.log, copied))
}

fn zxid(text: &str) -> Option<Zxid> {
    let hex = text.strip_prefix("0x")?;
    let value = u64::from_str_radix(hex, 16).ok()?;
    Some(Zxid(value.cast_signed()))
}
