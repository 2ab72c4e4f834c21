//! Live changes below a znode, as JSON objects, one a line.

use super::super::{Admin, body};
use super::own_client::OwnClient;
use super::{Refused, Visitor};
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use grevy_proto::event::EventType;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::WatchOf;
use grevy_proto::{Decode as _, Encode as _, ErrorCode, OpCode, Reader, Xid};
use serde_json::{Value, json};
use std::io;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, interval, sleep_until};

/// The kind of watch that hears of a whole subtree.
const RECURSIVE: i32 = 1;
/// Changes are collected for this time, and sent together.
const PAUSE: Duration = Duration::from_millis(250);
/// Most changes in a line; only the number of the others is sent.
const MOST: usize = 100;
/// Changes within a pause that are too many to watch, because each costs the server some work.
const TOO_MANY: usize = 1000;
/// Bytes of a path that count as one more change, for both limits.
const LONG_PATH: usize = 4096;
/// Longest time between two signs of life.
const BEAT: Duration = Duration::from_secs(3);

/// Sends changes until the visitor goes away.
pub(super) async fn follow(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let path = visitor.path()?;
    let Ok(place) = admin.0.desk.watchers.clone().try_acquire_owned() else {
        let text = "Too many pages show live changes; close one";
        return Err(Refused(StatusCode::TOO_MANY_REQUESTS, text.to_owned()));
    };
    let workers = &admin.0.desk.workers;
    let mut client = OwnClient::open(admin.parts(), workers, &visitor, true).await?;
    let watch = WatchOf {
        path: path.into(),
        kind: RECURSIVE,
    };
    let set = client
        .request(OpCode::AddWatch, |out| watch.encode(out))
        .await;
    if !matches!(set, Ok((ErrorCode::Ok, _))) {
        let text = "This server could not watch the znode; try again";
        return Err(Refused(StatusCode::SERVICE_UNAVAILABLE, text.to_owned()));
    }
    let (lines, body) = body::channel();
    tokio::spawn(pass_on(client, lines, place));
    let headers = [
        (CONTENT_TYPE, "application/x-ndjson"),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, Body::new(body)).into_response())
}

async fn pass_on(
    mut client: OwnClient,
    lines: Sender<io::Result<Bytes>>,
    place: OwnedSemaphorePermit,
) {
    let mut beat = interval(BEAT.min(client.timeout / 3));
    let mut changes: Vec<Value> = Vec::new();
    let (mut count, mut weight, mut due) = (0, 0, Instant::now());
    loop {
        tokio::select! {
            () = lines.closed() => break,
            _ = beat.tick() => {
                // The empty line finds out whether the visitor is still there.
                if client.ping().await.is_err() || !send(&lines, "\n".to_owned()).await {
                    break;
                }
            }
            () = sleep_until(due), if count > 0 => {
                let is_flood = std::mem::take(&mut weight) > TOO_MANY;
                let line = json!({
                    "changes": std::mem::take(&mut changes),
                    "count": std::mem::take(&mut count),
                    "isFlood": is_flood,
                });
                if !send(&lines, format!("{line}\n")).await || is_flood {
                    break;
                }
            }
            frame = client.next() => {
                let Ok(frame) = frame else { break };
                let Some(change) = event(&frame) else { continue };
                if count == 0 {
                    due = Instant::now() + PAUSE;
                }
                count += 1;
                if weight < MOST {
                    changes.push(change);
                }
                weight += 1 + frame.len() / LONG_PATH;
            }
        }
    }
    // Nobody waits for the rest.
    drop(lines);
    client.close().await;
    drop(place);
}

async fn send(lines: &Sender<io::Result<Bytes>>, line: String) -> bool {
    lines.send(Ok(line.into())).await.is_ok()
}

/// Reads an event; `None` if the frame is something else, or an event without a znode.
fn event(frame: &[u8]) -> Option<Value> {
    let mut reader = Reader::new(frame);
    let header = ReplyHeader::decode(&mut reader).ok()?;
    if header.xid != Xid::NOTIFICATION {
        return None;
    }
    let (kind, _state) = (reader.int().ok()?, reader.int().ok()?);
    let path = reader.string().ok()??;
    let change = [
        (EventType::NodeCreated, "created"),
        (EventType::NodeDeleted, "deleted"),
        (EventType::NodeDataChanged, "changed"),
    ];
    let (_, change) = change.iter().find(|(event, _)| *event as i32 == kind)?;
    Some(json!({ "change": change, "path": path }))
}
