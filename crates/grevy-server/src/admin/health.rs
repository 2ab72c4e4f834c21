//! Health checks: an HTTP status with the reason.

use super::{Admin, apart, reply};
use crate::neighbours::stop::{self, Obstacle};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde_json::json;

/// Handles `/health`. Answers 503 if the server cannot serve until it is restarted. A server
/// without a leader is healthy, because restarting it would not help.
pub(super) async fn health(State(admin): State<Admin>) -> Response {
    answer(apart(move || admin.parts().driver.broken()).await, "well")
}

/// Handles `/ready`. Answers 503 if the server does not serve or is about to stop.
pub(super) async fn ready(State(admin): State<Admin>) -> Response {
    let why = apart(move || {
        let parts = admin.parts();
        match parts.serving.is_parting() || parts.storage.is_stopping() {
            true => Some("the server is stopping".to_owned()),
            false => parts.driver.not_serving(),
        }
    });
    answer(why.await, "serving")
}

/// Handles `/may-stop`. Answers 503 if too few servers would be left without this one.
pub(super) async fn may_stop(State(admin): State<Admin>) -> Response {
    let parts = admin.parts().clone();
    match admin.0.may_stop.run(move || stop::may_stop(&parts)).await {
        Ok(()) => reply::json(StatusCode::OK, &json!({ "mayStop": true })),
        Err(obstacle) => {
            let (missing, behind) = match &obstacle {
                Obstacle::TooFew { missing, behind } => (
                    missing.keys().map(|id| id.0).collect(),
                    behind.iter().map(|id| id.0).collect(),
                ),
                _ => (Vec::new(), Vec::new()),
            };
            let reason = obstacle.to_string();
            reply::json(
                StatusCode::SERVICE_UNAVAILABLE,
                &json!({ "mayStop": false, "reason": reason, "missing": missing, "behind": behind }),
            )
        }
    }
}

fn answer(why_not: Option<String>, status: &str) -> Response {
    match why_not {
        None => reply::json(StatusCode::OK, &json!({ "status": status })),
        Some(reason) => reply::json(
            StatusCode::SERVICE_UNAVAILABLE,
            &json!({ "status": "not serving", "reason": reason }),
        ),
    }
}
