//! Answers of commands: JSON objects with the keys `command` and `error`. Source:
//! `CommandResponse`, `JsonOutputter`.

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value};

/// The result of a command.
pub(super) type Facts = Map<String, Value>;

/// The answer of a command that was executed. The facts may have an `error`.
pub(super) fn facts(command: &str, facts: Facts) -> Response {
    json_text(StatusCode::OK, text_of_facts(command, facts))
}

/// Returns the body of the answer of a command that was executed.
pub(super) fn text_of_facts(command: &str, mut facts: Facts) -> String {
    facts.insert("command".to_owned(), command.into());
    facts.entry("error").or_insert(Value::Null);
    text(&Value::Object(facts))
}

/// The answer of a command that was refused or failed.
pub(super) fn error(status: StatusCode, command: &str, error: impl Into<String>) -> Response {
    let mut facts = Facts::new();
    facts.insert("command".to_owned(), command.into());
    facts.insert("error".to_owned(), Value::String(error.into()));
    json(status, &Value::Object(facts))
}

/// Returns a JSON value as a response.
pub(super) fn json(status: StatusCode, value: &Value) -> Response {
    json_text(status, text(value))
}

fn text(value: &Value) -> String {
    // `{:#}` writes each key on its own line.
    format!("{value:#}\n")
}

/// Returns a response with a body that is JSON.
pub(super) fn json_text(status: StatusCode, text: impl Into<Body>) -> Response {
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static("application/json")),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    ];
    (status, headers, text.into()).into_response()
}
