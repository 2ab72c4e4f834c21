//! The paths that have a quota.

use super::limits_of;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// The number of the root's level.
const ROOT: u64 = 0;

/// The paths that have a quota, which is a limits znode. Each has a note of type `T`.
#[derive(Debug, Default)]
pub(crate) struct Quotas<T = ()> {
    paths: BTreeSet<Box<str>>,
    /// These paths as a tree of names: the levels below each level that has any. Nested maps would need a deep stack.
    below: BTreeMap<u64, BTreeMap<Box<str>, Level<T>>>,
    /// The number of the newest level.
    newest: u64,
}

/// A path with a quota, or an ancestor of one.
#[derive(Debug)]
struct Level<T> {
    number: u64,
    quota: Option<T>,
}

/// A level that a path passes.
struct Step<'p, T> {
    /// The number of the level above.
    above: u64,
    name: &'p str,
    /// The place in the path where the name ends.
    end: usize,
    quota: Option<T>,
}

impl<T: Copy> Quotas<T> {
    /// Records a new znode.
    pub(crate) fn created(&mut self, path: &str, note: T) {
        let Some(subject) = limits_of(path) else {
            return;
        };
        self.paths.insert(subject.into());
        let mut above = ROOT;
        for (name, end) in names(subject) {
            let siblings = self.below.entry(above).or_default();
            let level = siblings.entry(name.into()).or_insert_with(|| {
                self.newest += 1;
                Level {
                    number: self.newest,
                    quota: None,
                }
            });
            if end == subject.len() {
                level.quota = Some(note);
            }
            above = level.number;
        }
    }

    /// Records that a znode was deleted.
    pub(crate) fn deleted(&mut self, path: &str) {
        let Some(subject) = limits_of(path).filter(|subject| self.paths.remove(*subject)) else {
            return;
        };
        let line: Vec<_> = self.line(subject).collect();
        for Step {
            above, name, end, ..
        } in line.into_iter().rev()
        {
            let Some(mut siblings) = self.below.remove(&above) else {
                return;
            };
            if let Some(level) = siblings.get_mut(name) {
                level.quota.take_if(|_| end == subject.len());
                if level.quota.is_none() && !self.below.contains_key(&level.number) {
                    siblings.remove(name);
                }
            }
            if !siblings.is_empty() {
                self.below.insert(above, siblings);
                return;
            }
        }
    }

    /// Returns the longest of these paths that is `path` or its ancestor. Looks at each name of `path` once at most.
    pub(crate) fn nearest<'p>(&self, path: &'p str) -> Option<&'p str> {
        // Most servers have no quotas.
        if self.paths.is_empty() {
            return None;
        }
        path.get(..self.along(path).last()?.0)
    }

    /// Returns the length and the note of each of these paths that is `path` or its ancestor, from the top.
    pub(crate) fn along(&self, path: &str) -> impl Iterator<Item = (usize, T)> {
        self.line(path)
            .filter_map(|step| Some((step.end, step.quota?)))
    }

    /// Returns all paths.
    pub(crate) fn paths(&self) -> &BTreeSet<Box<str>> {
        &self.paths
    }

    /// Returns the levels along a path, from the top.
    fn line<'p>(&self, path: &'p str) -> impl Iterator<Item = Step<'p, T>> {
        names(path).scan(ROOT, |above, (name, end)| {
            let level = self.below.get(above)?.get(name)?;
            Some(Step {
                above: core::mem::replace(above, level.number),
                name,
                end,
                quota: level.quota,
            })
        })
    }
}

/// Returns the names in a path, each with the place of its end.
fn names(path: &str) -> impl Iterator<Item = (&str, usize)> {
    let mut end = 0;
    // Searching for a character takes three times as long if the names are short.
    let names = path.as_bytes().split(|byte| *byte == b'/').skip(1);
    names.map(move |name| {
        end += 1 + name.len();
        (path.get(end - name.len()..end).unwrap_or_default(), end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quota::{LIMITS, QUOTA};
    use alloc::format;
    use proptest::prelude::*;

    #[test]
    fn the_nearest_ancestor_counts() {
        let mut quotas = Quotas::default();
        assert_eq!(quotas.nearest("/a"), None);
        for path in ["/a", "/a/b/c"] {
            quotas.created(&format!("{QUOTA}{path}{LIMITS}"), ());
        }
        for (path, expected) in [
            ("/a", Some("/a")),
            ("/a/b", Some("/a")),
            ("/a/b/c", Some("/a/b/c")),
            ("/a/b/c/d", Some("/a/b/c")),
            ("/ab", None),
            ("/", None),
            ("", None),
        ] {
            assert_eq!(quotas.nearest(path), expected, "{path}");
        }
        // Add paths that sort next to each other but are not related.
        for path in ["/a/b-c", "/a/b/c/d/e", "/a/b/ca"] {
            quotas.created(&format!("{QUOTA}{path}{LIMITS}"), ());
        }
        for (path, expected) in [
            ("/a/b/x", Some("/a")),
            ("/a/b/d/x", Some("/a")),
            ("/a/b/c/d/f/g", Some("/a/b/c")),
            ("/a/b/c/d/e/f", Some("/a/b/c/d/e")),
            ("/a/b/c/d/ef", Some("/a/b/c")),
            ("/a/b/cab", Some("/a")),
            ("/a/é", Some("/a")),
            ("/b", None),
        ] {
            assert_eq!(quotas.nearest(path), expected, "{path}");
        }
        quotas.deleted(&format!("{QUOTA}/a/b/c{LIMITS}"));
        assert_eq!(quotas.nearest("/a/b/c"), Some("/a"));
    }

    proptest! {
        #[test]
        fn the_nearest_path_is_found_after_any_changes_and_nothing_is_left_over(
            changes in prop::collection::vec(("(/(a|b|a-)){1,4}", any::<bool>()), 0..60),
            probes in prop::collection::vec("(/(a|b|a-)){0,5}", 20),
        ) {
            let (mut quotas, mut expected) = (Quotas::default(), BTreeSet::new());
            for (path, is_created) in &changes {
                let limits = format!("{QUOTA}{path}{LIMITS}");
                if *is_created {
                    quotas.created(&limits, ());
                    expected.insert(path.as_str());
                } else {
                    quotas.deleted(&limits);
                    expected.remove(path.as_str());
                }
                for probe in &probes {
                    let is_above = |path: &&str| format!("{probe}/").starts_with(&format!("{path}/"));
                    prop_assert_eq!(quotas.nearest(probe), expected.iter().copied().rfind(is_above));
                }
            }
            for path in expected {
                quotas.deleted(&format!("{QUOTA}{path}{LIMITS}"));
            }
            prop_assert!(quotas.paths.is_empty() && quotas.below.is_empty());
        }
    }
}
