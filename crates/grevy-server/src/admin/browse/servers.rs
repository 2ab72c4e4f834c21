//! The other servers of the ensemble, as they answer now.

use super::super::{Admin, reply};
use super::{Refused, Visitor};
use crate::inspect::ensemble;
use crate::neighbours::{Among, address, ask_all};
use crate::parts::Parts;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use grevy_proto::membership::Role;
use serde_json::{Value, json};

/// Lists all members: the role and the lag of each that answers, and the reason why another does not.
pub(super) async fn list(State(admin): State<Admin>, _: Visitor) -> Result<Response, Refused> {
    let parts = admin.parts().clone();
    let servers = admin.0.desk.for_servers.run(move || servers(&parts)).await;
    Ok(reply::json(StatusCode::OK, &json!({ "servers": servers })))
}

fn servers(parts: &Parts) -> Vec<Value> {
    let Some(report) = ensemble::report(parts) else {
        return Vec::new();
    };
    let mut answers = ask_all(parts, &report.membership, report.id);
    let here = parts.tree.read().last_zxid();
    let others = answers.values().flatten().map(|answer| answer.zxid);
    let newest = others.fold(here, Ord::max);
    let among = Among {
        membership: &report.membership,
        me: report.id,
    };
    let members = report.membership.members.iter();
    let member = members.map(|(id, member)| {
        let host = member
            .addresses
            .first()
            .map(|address| address.host.to_string());
        let votes = report.membership.is_voter(*id);
        let mut facts = json!({
            "id": id.0,
            "host": host,
            "votes": votes && member.role == Role::Participant,
            "isThis": *id == report.id,
        });
        let answer = match *id == report.id {
            true => Ok((report.peer_state(), here, parts.serving.clients.len())),
            false => match answers.remove(id) {
                // The question itself is a connection.
                Some(Ok(it)) => Ok((it.mode, it.zxid, it.connections.saturating_sub(1))),
                Some(Err(why)) => Err(why),
                None => Err("it was not asked".to_owned()),
            },
        };
        match answer {
            Ok((mode, zxid, connections)) => {
                facts["mode"] = mode.into();
                facts["zxid"] = zxid.to_string().into();
                let is_near = zxid.epoch() == newest.epoch();
                facts["behind"] = is_near.then_some(newest.0 - zxid.0).into();
                facts["connections"] = connections.into();
            }
            // A server that cannot be asked may be well.
            Err(why) => {
                let is_asked = address(parts, among, member).is_ok();
                facts[if is_asked { "missing" } else { "unknown" }] = why.into();
            }
        }
        facts
    });
    member.collect()
}
