//! The API behind the page: the tree as JSON, for its visitors. `docs/browsing.md` describes it.
//!
//! A visitor has the identities that a client at the same address and with the same password has, and
//! sees what such a client may read. Long lists are read in slices, so that the tree is never locked
//! for long. Changes and watches go through a connection of their own, like those of any client.

mod changes;
mod children;
mod edit;
mod export;
mod load;
mod own_client;
mod owners;
mod servers;
mod znode;

use super::facts::Query;
use super::http::Peer;
use super::line::Line;
use super::tls::Shown;
use super::{Admin, apart, auth, guard, reply};
use crate::clients::workers::Accepted;
use crate::open_files::OpenFiles;
use crate::parts::Parts;
use axum::Router;
use axum::extract::{FromRequestParts, State};
use axum::http::header::AUTHORIZATION;
use axum::http::{StatusCode, request};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use grevy_node::auth::user_name;
use grevy_proto::acl::perms;
use grevy_proto::{ErrorCode, Id};
use grevy_tree::{Tree, Znode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::UnboundedSender;

/// Long lists that may be read at the same time.
const LISTS: usize = 2;
/// Znodes that may be shown at the same time.
const ZNODES: usize = 1;
/// Visitors for whom other servers are asked at the same time. These mostly wait for the answers.
const ASKING: usize = 8;
/// Downloads of subtrees at the same time.
const EXPORTS: usize = 2;
/// Time for which the answers of other servers are used again.
const FRESH: Duration = Duration::from_secs(5);
/// Visitors that may hear of changes at the same time. Each takes a connection of the admin server, and all take a third at most.
const WATCHERS: usize = 16;

/// The state that the handlers share.
pub(super) struct Desk {
    /// The threads that serve clients.
    workers: Vec<UnboundedSender<Accepted>>,
    lists: Line,
    znodes: Line,
    /// The lines for the state of the servers, for the places of sessions, and for the load. A silent server holds each of these up.
    for_servers: Line,
    for_owners: Line,
    for_loads: Line,
    exports: Arc<Semaphore>,
    watchers: Arc<Semaphore>,
    /// The sessions at other servers.
    owners: Latest<owners::Places>,
    /// The statistics of other servers.
    loads: Latest<load::Answers>,
}

impl Desk {
    /// `workers`: the threads that serve clients.
    pub(super) fn new(workers: Vec<UnboundedSender<Accepted>>) -> Self {
        Self {
            workers,
            lists: Line::new(LISTS),
            znodes: Line::new(ZNODES),
            for_servers: Line::new(ASKING),
            for_owners: Line::new(ASKING),
            // All visitors wait for the same answers anyway.
            for_loads: Line::new(1),
            exports: Arc::new(Semaphore::new(EXPORTS)),
            watchers: Arc::new(Semaphore::new(
                WATCHERS.min(OpenFiles::allowed().at_each_port() / 3),
            )),
            owners: Latest::default(),
            loads: Latest::default(),
        }
    }
}

/// The routes of the API.
pub(super) fn routes() -> Router<Admin> {
    Router::new()
        .route("/api/visitor", get(visitor))
        .route("/api/znode", get(znode::show))
        .route("/api/data", get(znode::data))
        .route("/api/children", get(children::list))
        .route("/api/owners", get(owners::find))
        .route("/api/changes", get(changes::follow))
        .route("/api/export", get(export::download))
        .route("/api/servers", get(servers::list))
        .route("/api/load", get(load::show))
        .route("/api/edit", post(edit::change))
}

/// Keeps the last answers of other servers for a while, so that many visitors cost them no more than one.
struct Latest<T>(Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Default for Latest<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Latest<T> {
    /// Returns the last answers, or asks again.
    fn get(&self, ask: impl FnOnce() -> T) -> Arc<T> {
        let mut known = self.0.lock();
        let fresh = known.as_ref().filter(|(at, _)| at.elapsed() < FRESH);
        if let Some((_, told)) = fresh {
            return told.clone();
        }
        let told = Arc::new(ask());
        *known = Some((Instant::now(), told.clone()));
        told
    }
}

/// A refused request: the status, and the text in the key `error`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Refused(StatusCode, String);

impl Refused {
    fn wrong(text: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, text.into())
    }

    /// Explains the code with which clients are refused.
    fn code(code: ErrorCode, path: &str) -> Self {
        let (status, text) = match code {
            ErrorCode::NoNode => (StatusCode::NOT_FOUND, format!("{path} does not exist")),
            ErrorCode::NoAuth => (
                StatusCode::FORBIDDEN,
                format!(
                    "The access control list of {path} does not allow you this. Sign in as a user \
                     whom it allows"
                ),
            ),
            ErrorCode::BadVersion => (
                StatusCode::CONFLICT,
                format!("{path} was changed by somebody else meanwhile"),
            ),
            ErrorCode::NodeExists => (StatusCode::CONFLICT, format!("{path} exists already")),
            ErrorCode::NotEmpty => (StatusCode::CONFLICT, format!("{path} has children")),
            ErrorCode::NoChildrenForEphemerals => (
                StatusCode::CONFLICT,
                format!("{path} cannot be created: ephemeral znodes have no children"),
            ),
            code => (
                StatusCode::BAD_REQUEST,
                format!("{path}: the server refused with {}", code.name()),
            ),
        };
        Self(status, text)
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        reply::json(self.0, &json!({ "error": self.1 }))
    }
}

/// The sender of a request, and what is asked.
struct Visitor {
    ids: Arc<[Id]>,
    address: SocketAddr,
    query: Query,
}

impl FromRequestParts<Admin> for Visitor {
    type Rejection = Refused;

    async fn from_request_parts(
        request: &mut request::Parts,
        admin: &Admin,
    ) -> Result<Self, Refused> {
        let refuse = |refusal: guard::Refusal| {
            let (status, text) = refusal.answer();
            Refused(status, text)
        };
        guard::check(admin, &request.headers)
            .await
            .map_err(refuse)?;
        let parts = admin.parts().clone();
        if let Some(why) = apart(move || parts.driver.not_serving()).await {
            let text = format!("This server does not serve: {why}");
            return Err(Refused(StatusCode::SERVICE_UNAVAILABLE, text));
        }
        let Some(Peer(address)) = request.extensions.get().copied() else {
            return Err(Refused::wrong("The connection has no address"));
        };
        let header = request.headers.get(AUTHORIZATION);
        let header = header.map(|value| value.as_bytes().to_vec());
        let shown = request.extensions.get::<Shown>().cloned();
        let told = auth::address(admin.parts(), &request.headers, address.ip());
        let parts = admin.parts().clone();
        // Checking a certificate against a long revocation list takes many milliseconds.
        let ids =
            apart(move || auth::visitor(&parts, header.as_deref(), told, shown.as_ref())).await;
        let ids = ids.map_err(|denied| {
            let text = match denied {
                auth::Denied::Missing => "This server serves only users who sign in",
                auth::Denied::NotProven => {
                    "This server serves only clients with a certificate, and users who sign in with \
                     a SASL password"
                }
                _ => "This server does not know the user or the password",
            };
            Refused(StatusCode::UNAUTHORIZED, text.to_owned())
        })?;
        Ok(Self {
            ids,
            address,
            query: Query::parse(request.uri.query().unwrap_or_default()),
        })
    }
}

impl Visitor {
    /// The path that is asked for.
    fn path(&self) -> Result<String, Refused> {
        let path = self.query.path("path").map_err(Refused::wrong)?;
        path.ok_or_else(|| Refused::wrong("Add ?path=/a"))
    }

    fn may(&self, parts: &Parts, znode: &Znode<'_>, perm: i32) -> bool {
        parts.node_config.permits(znode.access(), perm, &self.ids)
    }

    /// Finds a znode that the visitor may read.
    fn read<'t>(&self, parts: &Parts, tree: &'t Tree, path: &str) -> Result<Znode<'t>, Refused> {
        let found = tree.get(path).ok_or(ErrorCode::NoNode);
        let readable = found.and_then(|znode| match self.may(parts, &znode, perms::READ) {
            true => Ok(znode),
            false => Err(ErrorCode::NoAuth),
        });
        readable.map_err(|code| Refused::code(code, path))
    }
}

/// Whether visitors may see the data of znodes.
fn shows_data(parts: &Parts) -> bool {
    let server = parts.config.administration.server.as_ref();
    server.is_none_or(|server| server.data)
}

/// Refuses a download of data if the page shows none.
fn check_data(parts: &Parts) -> Result<(), Refused> {
    match shows_data(parts) {
        true => Ok(()),
        false => {
            let text = "This page shows no data of znodes. To allow it, remove grevy.pageData=false \
                        from zoo.cfg";
            Err(Refused(StatusCode::FORBIDDEN, text.to_owned()))
        }
    }
}

/// Tells a visitor who it is, and what the page may show and change.
async fn visitor(State(admin): State<Admin>, visitor: Visitor) -> Response {
    let server = admin.parts().config.administration.server.as_ref();
    let shown = |id: &Id| Value::from(format!("{}:{}", id.scheme, user_name(id)));
    let facts = json!({
        "identities": visitor.ids.iter().map(shown).collect::<Vec<_>>(),
        "edits": server.is_some_and(|server| server.edits),
        "data": shows_data(admin.parts()),
    });
    reply::json(StatusCode::OK, &facts)
}
