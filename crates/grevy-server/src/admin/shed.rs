//! Closes a share of the connections, so that clients move to other servers. Source:
//! `ShedConnectionsCommand` of 3.10.

use super::{apart, reply};
use crate::parts::Parts;
use axum::body::{Body, to_bytes};
use axum::http::StatusCode;
use axum::response::Response;
use serde_json::{Value, json};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tracing::info;

/// Largest size of the request's body in bytes.
const BODY_LIMIT: usize = 4 << 10;
/// Longest time until the body has arrived.
const BODY_PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn run(parts: &Arc<Parts>, command: &str, body: Body) -> Response {
    let percentage = match percentage(body).await {
        Ok(percentage) => percentage,
        Err(text) => return reply::error(StatusCode::BAD_REQUEST, command, text),
    };
    let parts = parts.clone();
    let ended = apart(move || shed(&parts, percentage)).await;
    info!("closed {ended} connections on request of the admin command shed_connections");
    let facts = json!({ "connections_shed": ended, "percentage_requested": percentage });
    match facts {
        Value::Object(facts) => reply::facts(command, facts),
        _ => reply::facts(command, reply::Facts::new()),
    }
}

async fn percentage(body: Body) -> Result<usize, String> {
    let body = tokio::time::timeout(BODY_PATIENCE, to_bytes(body, BODY_LIMIT)).await;
    let body = body.map_err(|_| "The request body did not arrive in time")?;
    let body = body.map_err(|_| format!("The request body is longer than {BODY_LIMIT} bytes"))?;
    if body.is_empty() {
        return Err("Request body is required".to_owned());
    }
    let request: Value = serde_json::from_slice(&body)
        .map_err(|error| format!("Invalid JSON or failed to read request body: {error}"))?;
    let field = request
        .get("percentage")
        .ok_or("Missing required field: percentage")?;
    let percentage = field.as_u64().filter(|percentage| *percentage <= 100);
    let percentage = percentage.ok_or("Percentage must be between 0 and 100")?;
    Ok(percentage as usize)
}

/// Closes connections at even distances in the order of their age. Spares local sessions, which no
/// other server knows.
fn shed(parts: &Parts, percentage: usize) -> usize {
    let mut clients = parts.serving.clients.all();
    let local: Vec<_> = parts.driver.look_at_node(|node| {
        let served = node.local_clock().served();
        served.map(|(_, client, _)| client).collect()
    });
    // The set is built without the node's lock.
    let local: HashSet<_> = local.into_iter().collect();
    clients.retain(|client| !local.contains(&client.id()));
    let is_chosen = |n: usize| (n + 1) * percentage / 100 > n * percentage / 100;
    let chosen = clients.iter().enumerate().filter(|(n, _)| is_chosen(*n));
    chosen.map(|(_, client)| client.abort()).count()
}
