//! One znode: its data, metadata and access control list.

use super::super::{Admin, reply};
use super::{Refused, Visitor, check_data, shows_data};
use crate::parts::Parts;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use grevy_proto::Acl;
use grevy_proto::acl::perms;
use grevy_tree::{EphemeralType, Znode};
use serde_json::{Map, Value, json};

/// Most bytes of data in an answer. The page offers longer data as a download.
const MOST_DATA: usize = 1 << 20;

/// Shows a znode.
pub(super) async fn show(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let path = visitor.path()?;
    let parts = admin.parts().clone();
    let answer = move || {
        let facts = whole(&parts, &visitor, &path)?;
        Ok(reply::json(StatusCode::OK, &Value::Object(facts)))
    };
    admin.0.desk.znodes.run(answer).await
}

/// Sends the data as it is.
pub(super) async fn data(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let path = visitor.path()?;
    check_data(admin.parts())?;
    let parts = admin.parts().clone();
    let data = admin.0.desk.znodes.run(move || {
        let tree = parts.tree.read();
        let znode = visitor.read(&parts, &tree, &path)?;
        Ok(znode.data().unwrap_or_default().to_vec())
    });
    let headers = [
        (CONTENT_TYPE, "application/octet-stream"),
        // A browser must not show it as a page of this server.
        (CONTENT_DISPOSITION, "attachment"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, data.await?).into_response())
}

fn whole(parts: &Parts, visitor: &Visitor, path: &str) -> Result<Map<String, Value>, Refused> {
    let (mut facts, acl, data, len) = {
        let tree = parts.tree.read();
        let znode = visitor.read(parts, &tree, path)?;
        let data = znode.data().filter(|_| shows_data(parts));
        let shown = data.map(|data| data[..data.len().min(MOST_DATA)].to_vec());
        let mut facts = metadata(&znode);
        let acl = visible_acl(parts, visitor, &znode);
        let bits = [
            perms::CREATE,
            perms::DELETE,
            perms::READ,
            perms::WRITE,
            perms::ADMIN,
        ];
        let held = bits
            .into_iter()
            .filter(|bit| visitor.may(parts, &znode, *bit));
        facts.insert("path".to_owned(), znode.path().into());
        facts.insert("descendants".to_owned(), znode.descendant_count().into());
        facts.insert("may".to_owned(), perms::letters(held.sum()).into());
        (facts, acl, shown, data.map_or(0, <[u8]>::len))
    };
    facts.insert("acl".to_owned(), list(&acl));
    facts.insert("isComplete".to_owned(), (len <= MOST_DATA).into());
    let data = data.map(|data| BASE64.encode(data));
    facts.insert("dataBase64".to_owned(), data.into());
    Ok(facts)
}

/// Copies the access control list, as far as the visitor may see it.
pub(super) fn visible_acl(parts: &Parts, visitor: &Visitor, znode: &Znode<'_>) -> Vec<Acl> {
    let schemes = &parts.node_config.prepare.schemes;
    let acl = schemes.visible(znode.access(), &visitor.ids);
    acl.unwrap_or_default().into_owned()
}

/// Writes an access control list as texts such as `world:anyone:cdrwa`.
pub(super) fn list(acl: &[Acl]) -> Value {
    acl.iter().map(Acl::to_string).collect::<Vec<_>>().into()
}

/// The metadata of a znode, with the keys that the command line uses.
pub(super) fn metadata(znode: &Znode<'_>) -> Map<String, Value> {
    let stat = znode.stat();
    let (kind, owner, ttl) = match znode.kind() {
        EphemeralType::Persistent => ("persistent", None, None),
        EphemeralType::Ephemeral(session) => ("ephemeral", Some(session.to_string()), None),
        EphemeralType::Container => ("container", None, None),
        EphemeralType::Ttl(ttl) => ("ttl", None, Some(ttl)),
    };
    let facts = json!({
        "kind": kind,
        "ephemeralOwner": owner,
        "ttl": ttl,
        "czxid": stat.czxid.to_string(),
        "mzxid": stat.mzxid.to_string(),
        "pzxid": stat.pzxid.to_string(),
        "ctime": stat.ctime,
        "mtime": stat.mtime,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "dataLength": stat.data_length,
        "numChildren": stat.num_children,
    });
    match facts {
        Value::Object(facts) => facts,
        _ => Map::new(),
    }
}
