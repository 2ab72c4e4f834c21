//! The load of all servers together, as far as the visitor may see the paths.

use super::super::{Admin, reply};
use super::{Refused, Visitor};
use crate::inspect::{ensemble, load};
use crate::neighbours::load::{Told, ask_all};
use crate::parts::Parts;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use grevy_load::{LISTS, Row, SUMS, number};
use grevy_proto::ServerId;
use grevy_proto::acl::perms;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Most rows in each list of the answer.
const ROWS: usize = 50;

/// The statistics of the other servers, or the reasons why some show none.
pub(super) type Answers = BTreeMap<ServerId, Result<Told, String>>;

/// Adds up the statistics of all servers.
pub(super) async fn show(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let line = admin.0.desk.for_loads.clone();
    let answer = move || reply::json(StatusCode::OK, &Value::Object(together(&admin, &visitor)));
    Ok(line.run(answer).await)
}

fn together(admin: &Admin, visitor: &Visitor) -> Map<String, Value> {
    let parts = admin.parts();
    let report = ensemble::report(parts);
    let mut answers = Answers::new();
    if let Some(report) = &report {
        let ask = || ask_all(parts, &report.membership, report.id);
        answers.clone_from(&admin.0.desk.loads.get(ask));
    }
    let here = Told {
        load: load::traffic(parts).into(),
        slow: load::slow_requests(parts),
    };
    // A server that runs alone has no number.
    let id = report.map_or(ServerId(0), |report| report.id);
    answers.insert(id, Ok(here));

    let mut servers = Vec::new();
    let mut told = BTreeMap::new();
    for (ServerId(id), answer) in answers {
        match answer {
            Ok(mut answer) => {
                for (list, _) in LISTS {
                    hide(parts, visitor, answer.load.get_mut(list));
                }
                hide(parts, visitor, Some(&mut answer.slow));
                told.insert(id, answer);
                servers.push(json!({ "id": id }));
            }
            Err(why) => servers.push(json!({ "id": id, "missing": why })),
        }
    }
    let loads = || told.values().map(|told| &told.load);
    let total = SUMS.map(|name| {
        let parts = loads().filter_map(|load| load["total"].as_object());
        let sum: f64 = parts.map(|row| number(row, name)).sum();
        (name.to_owned(), Value::from(sum))
    });
    let mut facts = Map::new();
    facts.insert("isOn".to_owned(), parts.load.is_on().into());
    facts.insert("servers".to_owned(), servers.into());
    facts.insert("total".to_owned(), Row::from_iter(total).into());
    for (list, _) in LISTS {
        let rows = grevy_load::sum(loads(), list, ROWS);
        facts.insert(list.to_owned(), rows.into());
    }
    let slow = told.iter().map(|(id, told)| (Value::from(*id), &told.slow));
    let slow = grevy_load::slowest(slow, ROWS);
    facts.insert("slow_requests".to_owned(), slow.into());
    facts
}

/// Cuts the paths in a list of rows, so that they name nothing that the visitor could not list.
fn hide(parts: &Parts, visitor: &Visitor, rows: Option<&mut Value>) {
    let rows = rows.and_then(Value::as_array_mut).into_iter().flatten();
    for row in rows.filter_map(Value::as_object_mut) {
        let Some(path) = row.get("path").and_then(Value::as_str) else {
            continue;
        };
        if let Some(above) = secret_below(parts, visitor, path) {
            row.insert("path".to_owned(), above.into());
            row.insert("below".to_owned(), true.into());
        }
    }
}

/// Returns the first znode on the way to `path` whose children the visitor may not list. Children of a
/// deleted znode are secret, because nobody knows any more who might list them.
fn secret_below(parts: &Parts, visitor: &Visitor, path: &str) -> Option<String> {
    if path == "/" {
        return None;
    }
    let tree = parts.tree.read();
    let slashes = path.match_indices('/').map(|(at, _)| at);
    let mut above = slashes.map(|at| if at == 0 { "/" } else { &path[..at] });
    let is_secret = |above: &&str| {
        let znode = tree.get(above);
        !znode.is_some_and(|znode| visitor.may(parts, &znode, perms::READ))
    };
    above.find(is_secret).map(str::to_owned)
}
