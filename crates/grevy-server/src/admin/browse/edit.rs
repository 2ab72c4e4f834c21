//! Changes of znodes, if `grevy.pageEdits` allows them.

use super::super::{Admin, apart, reply};
use super::own_client::OwnClient;
use super::{Refused, Visitor};
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use grevy_proto::request::{Create, Delete, SetData};
use grevy_proto::{Acl, Encode as _, ErrorCode, OpCode};
use serde_json::{Value, json};
use std::time::Duration;

/// Longest time until the request has arrived.
const PATIENCE: Duration = Duration::from_secs(30);

/// A wanted change.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Edit {
    Create { data: Vec<u8> },
    Set { data: Vec<u8>, version: i32 },
    Delete { version: i32 },
}

/// Makes a change.
pub(super) async fn change(
    State(admin): State<Admin>,
    visitor: Visitor,
    body: Body,
) -> Result<Response, Refused> {
    let parts = admin.parts();
    let server = parts.config.administration.server.as_ref();
    if !server.is_some_and(|server| server.edits) {
        let text =
            "Changes are turned off here. To allow them, set grevy.pageEdits=true in zoo.cfg";
        return Err(Refused(StatusCode::FORBIDDEN, text.to_owned()));
    }
    // Data grows by a third in base64.
    let limit = parts.config.limits.max_buffer as usize;
    let body = tokio::time::timeout(PATIENCE, to_bytes(body, limit * 2)).await;
    let body = body.map_err(|_| Refused::wrong("The request did not arrive in time"))?;
    let too_long = || {
        let text = "The data is longer than jute.maxbuffer allows";
        Refused(StatusCode::PAYLOAD_TOO_LARGE, text.to_owned())
    };
    let body = body.map_err(|_| too_long())?;
    let (path, edit) = read(&body).map_err(Refused::wrong)?;
    if let Edit::Create { data } | Edit::Set { data, .. } = &edit
        && path.len() + data.len() > limit
    {
        return Err(too_long());
    }
    let acl = match edit {
        Edit::Create { .. } => {
            let (here, parent) = (parts.clone(), parent_of(&path).to_owned());
            apart(move || {
                let tree = here.tree.read();
                tree.get(&parent).map(|parent| parent.acl().to_vec())
            })
            .await
            .ok_or_else(|| Refused::code(ErrorCode::NoNode, parent_of(&path)))?
        }
        _ => Vec::new(),
    };
    let mut client = OwnClient::open(parts, &admin.0.desk.workers, &visitor, false).await?;
    let made = send(&mut client, &path, edit, acl).await;
    let answer = match made {
        Ok(ErrorCode::Ok) => Ok(reply::json(StatusCode::OK, &json!({ "path": path }))),
        Ok(code) => Err(Refused::code(code, &path)),
        Err(error) => {
            let text =
                format!("Nobody knows whether {path} has changed: {error}. Look at it again");
            Err(Refused(StatusCode::SERVICE_UNAVAILABLE, text))
        }
    };
    // The visitor need not wait for that.
    tokio::spawn(client.close());
    answer
}

async fn send(
    client: &mut OwnClient,
    path: &str,
    edit: Edit,
    acl: Vec<Acl>,
) -> std::io::Result<ErrorCode> {
    let path = path.into();
    let answer = match edit {
        Edit::Create { data } => {
            let create = Create {
                path,
                data: Some(&data),
                acl,
                flags: 0,
            };
            client
                .request(OpCode::Create, |out| create.encode(out))
                .await
        }
        Edit::Set { data, version } => {
            let set = SetData {
                path,
                data: Some(&data),
                version,
            };
            client.request(OpCode::SetData, |out| set.encode(out)).await
        }
        Edit::Delete { version } => {
            let delete = Delete { path, version };
            client
                .request(OpCode::Delete, |out| delete.encode(out))
                .await
        }
    };
    answer.map(|(code, _)| code)
}

fn parent_of(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) | None => "/",
        Some((parent, _)) => parent,
    }
}

fn read(body: &[u8]) -> Result<(String, Edit), String> {
    let request: Value = serde_json::from_slice(body)
        .map_err(|error| format!("The request is not JSON: {error}"))?;
    let text = |name: &str| request.get(name).and_then(Value::as_str);
    let path = text("path").ok_or("path is missing")?.to_owned();
    let data = || {
        let data = text("dataBase64").ok_or("dataBase64 is missing")?;
        BASE64.decode(data).map_err(|_| "dataBase64 is not base64")
    };
    // A change without a version would overwrite what the visitor has never seen.
    let version = || {
        let version = request.get("version").and_then(Value::as_i64);
        let version = version.and_then(|version| i32::try_from(version).ok());
        version.ok_or("version must be that of the znode that you have seen")
    };
    let edit = match text("operation") {
        Some("create") => Edit::Create { data: data()? },
        Some("set") => Edit::Set {
            data: data()?,
            version: version()?,
        },
        Some("delete") => Edit::Delete {
            version: version()?,
        },
        _ => return Err("operation must be create, set or delete".to_owned()),
    };
    Ok((path, edit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_need_the_version_that_was_seen() {
        let set = Edit::Set {
            data: b"x".to_vec(),
            version: 3,
        };
        for (body, expected) in [
            (
                r#"{"operation":"set","path":"/a","dataBase64":"eA==","version":3}"#,
                Ok(("/a".to_owned(), set)),
            ),
            (
                r#"{"operation":"set","path":"/a","dataBase64":"eA=="}"#,
                Err("version must be that of the znode that you have seen"),
            ),
            (
                r#"{"operation":"set","path":"/a","dataBase64":"?","version":3}"#,
                Err("dataBase64 is not base64"),
            ),
            (
                r#"{"operation":"delete","path":"/a","version":"3"}"#,
                Err("version must be that of the znode that you have seen"),
            ),
            (r#"{"operation":"delete"}"#, Err("path is missing")),
            (
                r#"{"path":"/a"}"#,
                Err("operation must be create, set or delete"),
            ),
        ] {
            let expected = expected.map_err(str::to_owned);
            assert_eq!(read(body.as_bytes()), expected, "{body}");
        }
    }
}
