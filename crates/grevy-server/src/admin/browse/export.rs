//! Downloads of subtrees, as `grevy export` writes them, so that `grevy import` reads them.

use super::super::{Admin, apart_in, body};
use super::znode::{list, visible_acl};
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
use grevy_proto::Acl;
use grevy_tree::{EphemeralType, Tree, Znode};
use serde_json::{Map, Value};
use std::collections::{BTreeSet, btree_set};
use std::{io, iter};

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
    let mut walk = Walk::new(&parts, &path);
    let body = body::made_apart(iter::from_fn(move || {
        // The place is taken as long as the download lasts.
        let _ = &place;
        (!walk.is_over()).then(|| lines(&mut walk, &parts, &visitor))
    }));
    let headers = [
        (CONTENT_TYPE, "application/x-ndjson"),
        (CONTENT_DISPOSITION, "attachment; filename=\"export.jsonl\""),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, Body::new(body)).into_response())
}

/// Returns the lines of the next znodes.
fn lines(walk: &mut Walk, parts: &Parts, visitor: &Visitor) -> io::Result<Bytes> {
    let mut copies = Vec::new();
    let put = |znode: &Znode<'_>| {
        copies.push(Copied::of(parts, visitor, znode));
        copies.last().map_or(0, Copied::bytes)
    };
    let read = walk.advance(parts, visitor, put);
    read.map_err(|Refused(_, why)| io::Error::other(why))?;
    let text: String = copies.into_iter().map(Copied::into_line).collect();
    Ok(Bytes::from(text))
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
                Some(Step::List { end, names }) => {
                    let (count, len) = self.list(&tree, end, names);
                    (steps, bytes) = (steps + count, bytes + len);
                }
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

    /// Collects the names of some children, the last ones first. Returns their number and their bytes.
    fn list(&mut self, tree: &Tree, end: usize, mut names: BTreeSet<String>) -> (usize, usize) {
        let Some(znode) = tree.get(&self.path) else {
            return (0, 0);
        };
        let end = end.min(znode.child_count());
        let (mut start, mut bytes) = (end, 0);
        let mut children = znode.children_at(end.saturating_sub(SLICE)..end).rev();
        while bytes < LONG
            && let Some(child) = children.next()
        {
            names.insert(child.name().to_owned());
            (start, bytes) = (start - 1, bytes + child.name().len());
        }
        self.ahead.push(match start {
            0 => Step::Children {
                above: self.path.trim_end_matches('/').len(),
                names: names.into_iter(),
            },
            end => Step::List { end, names },
        });
        (end - start, bytes)
    }
}

/// A znode's copy, whose line is made after the tree is unlocked.
struct Copied {
    path: String,
    data: Option<Vec<u8>>,
    acl: Vec<Acl>,
    next_sequence: Option<u32>,
}

impl Copied {
    fn of(parts: &Parts, visitor: &Visitor, znode: &Znode<'_>) -> Self {
        let path = znode.path();
        // The number is needed only if creating the children does not lead to it.
        let next = znode.persisted().cversion.cast_unsigned();
        let is_other = u64::from(next) != znode.child_count() as u64;
        Self {
            next_sequence: (is_other || (path == "/" && next > 0)).then_some(next),
            path,
            data: znode.data().map(<[u8]>::to_vec),
            acl: visible_acl(parts, visitor, znode),
        }
    }

    fn bytes(&self) -> usize {
        let names: usize = self.acl.iter().map(|it| it.id.id.len()).sum();
        self.data.as_ref().map_or(0, Vec::len) + size_of_val(&*self.acl) + names
    }

    fn into_line(self) -> String {
        let mut object = Map::new();
        object.insert("path".to_owned(), self.path.into());
        match self.data.map(String::from_utf8) {
            None => object.insert("data".to_owned(), Value::Null),
            Some(Ok(text)) => object.insert("data".to_owned(), text.into()),
            Some(Err(other)) => object.insert(
                "dataBase64".to_owned(),
                BASE64.encode(other.as_bytes()).into(),
            ),
        };
        object.insert("acl".to_owned(), list(&self.acl));
        if let Some(next) = self.next_sequence {
            object.insert("nextSequence".to_owned(), next.into());
        }
        format!("{}\n", Value::Object(object))
    }
}
