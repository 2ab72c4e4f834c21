//! Downloads of subtrees, as `grevy export` writes them, so that `grevy import` reads them.

use super::super::{Admin, apart_in, body};
use super::znode::list;
use super::{Refused, Visitor, check_data};
use crate::parts::Parts;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use grevy_tree::{EphemeralType, Tree, Znode};
use serde_json::{Map, Value};
use std::collections::{BTreeSet, btree_set};
use std::io;

/// Znodes, and about how many bytes, to read under one lock.
const SLICE: usize = 500;
const LONG: usize = 64 << 10;

/// Sends a subtree. Changes meanwhile may or may not be included.
pub(super) async fn download(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let path = visitor.path()?;
    check_data(admin.parts())?;
    let Ok(place) = admin.0.desk.exports.clone().try_acquire_owned() else {
        let text = "Other downloads are under way; try again later";
        return Err(Refused(StatusCode::TOO_MANY_REQUESTS, text.to_owned()));
    };
    let parts = admin.parts().clone();
    // A download must not end in the middle at a znode that the visitor may not read.
    let (place, checked) = apart_in(place, move || {
        let mut walk = Walk::new(&parts, &path);
        while !walk.is_over() {
            walk.advance(&parts, &visitor, |_| 0)?;
        }
        Ok::<_, Refused>((parts, visitor, path))
    })
    .await;
    let (parts, visitor, path) = checked?;
    let (lines, body) = body::channel();
    tokio::task::spawn_blocking(move || {
        let mut walk = Walk::new(&parts, &path);
        while !walk.is_over() {
            let mut text = String::new();
            let put = |znode: &Znode<'_>| {
                let before = text.len();
                text += &line(&parts, &visitor, znode);
                text.len() - before
            };
            let read = walk.advance(&parts, &visitor, put);
            let piece = match read {
                Ok(()) => Ok(Bytes::from(text)),
                Err(Refused(_, why)) => Err(io::Error::other(why)),
            };
            let is_last = piece.is_err();
            if lines.blocking_send(piece).is_err() || is_last {
                break;
            }
        }
        drop(place);
    });
    let headers = [
        (CONTENT_TYPE, "application/x-ndjson"),
        (CONTENT_DISPOSITION, "attachment; filename=\"export.jsonl\""),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, Body::new(body)).into_response())
}

/// A walk through a subtree, parents before children, in the order of names. Ephemeral znodes and
/// `/zookeeper` are left out.
struct Walk {
    /// The next steps; the last one comes first.
    ahead: Vec<Step>,
    /// The path of the latest znode. The paths of all steps are its beginnings, and take no memory of their own.
    path: String,
    /// The tree in which the walk began. Another tree has its children in other places.
    generation: u64,
}

enum Step {
    Znode,
    /// Collect the names of the children before place `end`.
    List {
        end: usize,
        names: BTreeSet<String>,
    },
    Children {
        /// The length of the parent's path; 0 for the root.
        above: usize,
        names: btree_set::IntoIter<String>,
    },
}

impl Walk {
    fn new(parts: &Parts, path: &str) -> Self {
        Self {
            generation: parts.tree.generation(),
            ahead: vec![Step::Znode],
            path: path.to_owned(),
        }
    }

    fn is_over(&self) -> bool {
        self.ahead.is_empty()
    }

    /// Visits some znodes. `visit` returns the length of what it has made of a znode.
    fn advance(
        &mut self,
        parts: &Parts,
        visitor: &Visitor,
        mut visit: impl FnMut(&Znode<'_>) -> usize,
    ) -> Result<(), Refused> {
        let Some(tree) = parts.tree.read_same(self.generation) else {
            let text = "This server is taking over its leader's data; start the download again";
            return Err(Refused(StatusCode::SERVICE_UNAVAILABLE, text.to_owned()));
        };
        let (mut steps, mut bytes) = (0, 0);
        while steps < SLICE && bytes < LONG {
            steps += 1;
            bytes += self.path.len();
            match self.ahead.pop() {
                None => break,
                Some(Step::List { end, names }) => steps += self.list(&tree, end, names),
                Some(Step::Children { above, mut names }) => {
                    if let Some(name) = names.next() {
                        self.path.truncate(above);
                        self.path.extend(["/", &name]);
                        self.ahead.push(Step::Children { above, names });
                        if self.path != "/zookeeper" {
                            self.ahead.push(Step::Znode);
                        }
                    }
                }
                Some(Step::Znode) => {
                    // It may have been deleted since it was listed. The first one must exist.
                    if !self.ahead.is_empty() && tree.get(&self.path).is_none() {
                        continue;
                    }
                    let znode = visitor.read(parts, &tree, &self.path)?;
                    if matches!(znode.kind(), EphemeralType::Ephemeral(_)) {
                        continue;
                    }
                    bytes += visit(&znode);
                    self.ahead.push(Step::List {
                        end: usize::MAX,
                        names: BTreeSet::new(),
                    });
                }
            }
        }
        Ok(())
    }

    /// Collects the names of some children, the last ones first. Returns their number.
    fn list(&mut self, tree: &Tree, end: usize, mut names: BTreeSet<String>) -> usize {
        let Some(znode) = tree.get(&self.path) else {
            return 0;
        };
        let end = end.min(znode.child_count());
        let start = end.saturating_sub(SLICE);
        names.extend(znode.children_at(start..end).map(|it| it.name().to_owned()));
        self.ahead.push(match start {
            0 => Step::Children {
                above: self.path.trim_end_matches('/').len(),
                names: names.into_iter(),
            },
            end => Step::List { end, names },
        });
        end - start
    }
}

fn line(parts: &Parts, visitor: &Visitor, znode: &Znode<'_>) -> String {
    let mut object = Map::new();
    object.insert("path".to_owned(), znode.path().into());
    match znode.data().map(|data| (data, str::from_utf8(data))) {
        None => object.insert("data".to_owned(), Value::Null),
        Some((_, Ok(text))) => object.insert("data".to_owned(), text.into()),
        Some((data, Err(_))) => object.insert("dataBase64".to_owned(), BASE64.encode(data).into()),
    };
    let acl = parts
        .node_config
        .prepare
        .schemes
        .visible(znode.access(), &visitor.ids);
    object.insert("acl".to_owned(), list(&acl.unwrap_or_default()));
    // The number is needed only if creating the children does not lead to it.
    let next = znode.persisted().cversion.cast_unsigned();
    let is_other = u64::from(next) != znode.child_count() as u64;
    if is_other || (znode.path() == "/" && next > 0) {
        object.insert("nextSequence".to_owned(), next.into());
    }
    format!("{}\n", Value::Object(object))
}
