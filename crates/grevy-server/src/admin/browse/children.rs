//! The children of a znode, a page at a time.
//!
//! Children have no order in the tree. So each page looks at all of them, and keeps the first ones
//! behind the page before. It does so in slices, between which others get the tree. The work for one
//! answer is bounded, whatever the number of children.

use super::super::{Admin, reply};
use super::znode::metadata;
use super::{Refused, Visitor};
use crate::parts::Parts;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use grevy_proto::acl::perms;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::ops::Range;

/// Children to look at under one lock, and for one answer.
const SLICE: usize = 1000;
const MOST_SEARCHED: usize = 1_000_000;
/// Bytes of names after which others get the tree sooner.
const SLICE_BYTES: usize = 256 << 10;
/// Children in an answer: usually, and at most.
const USUAL: usize = 100;
const MOST: usize = 1000;
/// Bytes of names after which a page ends early.
const PAGE_BYTES: usize = 1 << 20;
/// Digits at the end of a sequential znode's name.
const DIGITS: usize = 10;

/// A wish for a page of children.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Wanted {
    /// The last name of the page before.
    after: Option<Key>,
    most: usize,
    /// Only names that contain this text, in any letter case.
    filter: String,
    /// Whether only sequential children are wanted, by their numbers.
    is_queue: bool,
}

/// The place of a child in a list: its number in a queue, otherwise 0, and its name.
type Key = (u32, String);

/// Sends a page of children.
pub(super) async fn list(
    State(admin): State<Admin>,
    visitor: Visitor,
) -> Result<Response, Refused> {
    let (path, wanted) = (visitor.path()?, Wanted::read(&visitor)?);
    let parts = admin.parts().clone();
    let answer = move || {
        Ok(reply::json(
            StatusCode::OK,
            &page(&parts, &visitor, &path, &wanted)?,
        ))
    };
    admin.0.desk.lists.run(answer).await
}

impl Wanted {
    fn read(visitor: &Visitor) -> Result<Self, Refused> {
        let text = |name| visitor.query.text(name).map_err(Refused::wrong);
        let is_queue = match text("order")?.as_deref() {
            None | Some("name") => false,
            Some("sequence") => true,
            Some(_) => return Err(Refused::wrong("order must be name or sequence")),
        };
        let most = match visitor.query.get("most") {
            None => Some(USUAL),
            Some(most) => most.parse().ok().filter(|most| (1..=MOST).contains(most)),
        };
        let wrong = || Refused::wrong(format!("most must be a number from 1 to {MOST}"));
        Ok(Self {
            after: text("after")?.map(|name| (place(&name, is_queue).unwrap_or(0), name)),
            most: most.ok_or_else(wrong)?,
            filter: text("filter")?.unwrap_or_default().to_lowercase(),
            is_queue,
        })
    }
}

/// The number at the end of a sequential znode's name.
fn number(name: &str) -> Option<u32> {
    let digits = name.get(name.len().checked_sub(DIGITS)?..)?;
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number)
}

/// The first part of a child's place in the list; `None` if the child does not belong there.
fn place(name: &str, is_queue: bool) -> Option<u32> {
    match is_queue {
        true => number(name),
        false => Some(0),
    }
}

/// A search for a page of children.
struct Search<'w> {
    wanted: &'w Wanted,
    /// The first names behind the page before. One more than wanted tells whether there is another page.
    found: BTreeSet<Key>,
    /// Bytes of these names.
    bytes: usize,
    /// Names that have been looked at, those that fit the filter, and those of sequential children.
    searched: usize,
    matching: usize,
    sequential: usize,
}

impl<'w> Search<'w> {
    fn new(wanted: &'w Wanted) -> Self {
        Self {
            wanted,
            found: BTreeSet::new(),
            bytes: 0,
            searched: 0,
            matching: 0,
            sequential: 0,
        }
    }

    /// Returns the places of the next children to look at, if others are left. Begins at the end, where
    /// new children are. `end`: the first place that has been looked at.
    fn next(&self, end: usize) -> Option<Range<usize>> {
        let left = MOST_SEARCHED.saturating_sub(self.searched);
        let slice = end.saturating_sub(SLICE.min(left))..end;
        (!slice.is_empty()).then_some(slice)
    }

    /// The names of the page.
    fn names(&self) -> Vec<&str> {
        let mut bytes = 0;
        let has_room = |name: &&str| {
            bytes += name.len();
            bytes - name.len() < PAGE_BYTES
        };
        let names = self.found.iter().map(|(_, name)| name.as_str());
        names.take(self.wanted.most).take_while(has_room).collect()
    }

    fn look_at(&mut self, name: &str) {
        let Wanted {
            after,
            most,
            filter,
            is_queue,
        } = self.wanted;
        self.searched += 1;
        self.sequential += usize::from(number(name).is_some());
        let is_wanted = filter.is_empty() || name.to_lowercase().contains(filter);
        let Some(place) = place(name, *is_queue).filter(|_| is_wanted) else {
            return;
        };
        self.matching += 1;
        let key = (place, name);
        let is_behind = |(at, last): &Key| key > (*at, last);
        let is_before = |(at, last): &Key| key < (*at, last);
        let found = &mut self.found;
        if after.as_ref().is_none_or(is_behind)
            && (found.len() <= *most || found.last().is_some_and(is_before))
        {
            self.bytes += usize::from(found.insert((place, name.to_owned()))) * name.len();
            while self.has_too_many()
                && let Some((_, last)) = self.found.pop_last()
            {
                self.bytes -= last.len();
            }
        }
    }

    /// Whether neither of the last two names is on the page.
    fn has_too_many(&self) -> bool {
        let last_two = self.found.iter().rev().take(2).map(|(_, name)| name.len());
        self.found.len() > self.wanted.most + 1
            || self.bytes - last_two.sum::<usize>() >= PAGE_BYTES
    }
}

fn page(parts: &Parts, visitor: &Visitor, path: &str, wanted: &Wanted) -> Result<Value, Refused> {
    let mut search = Search::new(wanted);
    let mut end = usize::MAX;
    let total = loop {
        let tree = parts.tree.read();
        let znode = visitor.read(parts, &tree, path)?;
        let total = znode.child_count();
        let Some(slice) = search.next(end.min(total)) else {
            break total;
        };
        end = slice.end;
        let mut bytes = 0;
        for name in znode.children_at(slice).rev().map(|child| child.name()) {
            search.look_at(name);
            (end, bytes) = (end - 1, bytes + name.len());
            if bytes >= SLICE_BYTES {
                break;
            }
        }
    };
    let names = search.names();
    let has_more = search.found.len() > names.len();
    let mut children = Vec::new();
    for names in names.chunks(USUAL) {
        let tree = parts.tree.read();
        children.extend(names.iter().map(|name| {
            let child = tree.get(&format!("{}/{name}", path.trim_end_matches('/')));
            // As for clients, whoever may list the children may not always look at them.
            let readable = child.filter(|child| visitor.may(parts, child, perms::READ));
            let mut facts = Map::new();
            facts.insert("name".to_owned(), (*name).into());
            facts.extend(readable.iter().flat_map(metadata));
            Value::Object(facts)
        }));
    }
    Ok(json!({
        "total": total,
        "searched": search.searched,
        "matching": search.matching,
        "sequential": search.sequential,
        "hasMore": has_more,
        "children": children,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_sequential_znodes_are_found() {
        for (name, expected) in [
            ("lock-0000000012", Some(12)),
            ("0000000000", Some(0)),
            ("lock-2147483647", Some(2_147_483_647)),
            ("lock-000000001", None),
            ("lock-00000000+1", None),
            ("ä000000001", None),
            ("", None),
        ] {
            assert_eq!(number(name), expected, "{name}");
        }
    }

    #[test]
    fn a_page_of_long_names_ends_early() {
        let wanted = Wanted {
            after: None,
            most: MOST,
            filter: String::new(),
            is_queue: false,
        };
        for (len, expected) in [(10, 9), (PAGE_BYTES / 4, 4), (2 * PAGE_BYTES, 1)] {
            let mut search = Search::new(&wanted);
            (0..9).for_each(|n| search.look_at(&n.to_string().repeat(len)));
            assert_eq!(search.names().len(), expected, "{len}");
            assert_eq!(search.found.len(), 9.min(expected + 1), "{len}");
        }
    }

    #[test]
    fn work_for_one_answer_is_bounded() {
        let wanted = Wanted {
            after: None,
            most: 3,
            filter: "7".to_owned(),
            is_queue: false,
        };
        for (total, searched) in [(0, 0), (2500, 2500), (5_000_000, MOST_SEARCHED)] {
            let mut search = Search::new(&wanted);
            let mut end = total;
            while let Some(slice) = search.next(end) {
                end = slice.start;
                slice.for_each(|n| search.look_at(&format!("n{n:07}")));
            }
            assert_eq!(search.searched, searched, "{total}");
            assert!(search.found.len() <= wanted.most + 1, "{total}");
        }
    }
}
