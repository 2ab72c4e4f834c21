//! Where the sessions that hold ephemeral znodes have their clients.

use super::super::{Admin, reply};
use super::{Latest, Refused, Visitor};
use crate::inspect::ensemble;
use crate::neighbours;
use crate::parts::Parts;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use grevy_node::session_clock::Owner;
use grevy_proto::{ServerId, SessionId};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Most sessions in a question.
const MOST: usize = 1000;

/// The sessions at other servers, with the client's address.
pub(super) type Places = BTreeMap<SessionId, (ServerId, String)>;

/// Tells the address of each session in `?sessions=0x1,0x2`.
pub(super) async fn find(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let list = visitor.query.text("sessions").map_err(Refused::wrong)?;
    let list = list.unwrap_or_default();
    let read = |text: &str| {
        let id = u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()?;
        Some(SessionId(id.cast_signed()))
    };
    let sessions: Option<Vec<_>> = list.split(',').take(MOST).map(read).collect();
    let sessions = sessions.ok_or_else(|| Refused::wrong("Add ?sessions=0x1,0x2"))?;
    let line = admin.0.desk.for_owners.clone();
    let facts = line.run(move || {
        let known = &admin.0.desk.owners;
        let place = |session: &SessionId| {
            let place = here(admin.parts(), *session);
            let place = place.unwrap_or_else(|| elsewhere(admin.parts(), known, *session));
            (session.to_string(), place)
        };
        sessions.iter().map(place).collect::<Map<_, _>>()
    });
    Ok(reply::json(StatusCode::OK, &Value::Object(facts.await)))
}

/// The client's address, if it is connected to this server.
fn here(parts: &Parts, session: SessionId) -> Option<Value> {
    let client = parts.driver.look_at_node(|node| {
        let local = node.local_clock().client(session);
        local.or_else(|| node.clock().client(session))
    });
    let address = parts.serving.clients.peer(client?)?;
    Some(json!({ "address": address.to_string() }))
}

/// Asks the other servers. Even if they do not tell the address, a leader knows the server.
fn elsewhere(parts: &Parts, known: &Latest<Places>, session: SessionId) -> Value {
    let Some(report) = ensemble::report(parts) else {
        return json!({ "address": null });
    };
    let places = known.get(|| neighbours::sessions(parts, &report.membership, report.id));
    if let Some((server, address)) = places.get(&session) {
        return json!({ "address": address, "server": server.0 });
    }
    let owner = parts
        .driver
        .look_at_node(|node| node.clock().owner(session));
    match owner {
        Some(Owner::Learner(server)) => json!({ "address": null, "server": server.0 }),
        _ => json!({ "address": null }),
    }
}
