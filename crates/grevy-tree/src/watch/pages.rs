//! Stores watched paths by number.
//!
//! A client may set millions of watches and leave. Allocators keep the memory of small blocks, so paths share large
//! ones: pages. A new path goes to the first page with room, and an empty page is freed. Large watchers have
//! pages of their own, so that the few paths of others do not keep these.

use super::LONG_PATH;
use super::watches::Watches;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

/// Number of paths in a page. About 8 KiB of a freed page stay with the process, and tidying one copies up to 2 MiB.
pub(super) const PAGE: usize = 2048;
/// Least room for the paths of a page, in bytes.
const TEXT: usize = 32 * PAGE;
/// Bytes of removed paths that a page may keep, besides half as many as its present paths have.
const SLACK: usize = TEXT / 2;

/// The number of a watched path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PathId(pub(super) u32);

impl PathId {
    /// The number of the page, and the place there.
    fn split(self) -> (usize, usize) {
        (self.0 as usize / PAGE, self.0 as usize % PAGE)
    }
}

/// The size of the watcher that adds a path.
#[derive(Debug, Clone, Copy)]
pub(super) enum Owner {
    Small,
    /// The watcher has a page's worth of paths already.
    Large,
}

/// The facts about a watched path.
#[derive(Default)]
pub(super) struct Entry {
    pub(super) watches: Watches,
    /// The number of recursive watches.
    pub(super) recursive: u32,
    /// The hash under which the index has the path.
    pub(super) hash: u32,
    /// The path's place in the text of the page. Empty for a long path.
    start: u32,
    len: u16,
    is_long: bool,
}

impl Entry {
    fn range(&self) -> Range<usize> {
        self.start as usize..self.start as usize + usize::from(self.len)
    }
}

struct Page {
    owner: Owner,
    entries: Box<[Entry]>,
    /// One bit for each entry in use.
    used: [u64; PAGE / 64],
    /// The number of these.
    len: usize,
    /// The paths, one after another.
    text: String,
    /// Bytes of removed paths in the text.
    waste: usize,
}

impl Page {
    fn new() -> Box<Self> {
        Box::new(Self {
            owner: Owner::Small,
            entries: (0..PAGE).map(|_| Entry::default()).collect(),
            used: [0; PAGE / 64],
            len: 0,
            text: String::with_capacity(TEXT),
            waste: 0,
        })
    }

    fn first_free(&self) -> Option<usize> {
        let word = self.used.iter().position(|word| *word != u64::MAX)?;
        Some(word * 64 + self.used[word].trailing_ones() as usize)
    }

    /// Leaves the removed paths out of the text, if they are more than a third of it.
    fn tidy(&mut self) {
        let needed = self.text.len() - self.waste;
        if self.waste <= needed / 2 + SLACK {
            return;
        }
        let mut text = String::with_capacity(needed.max(TEXT));
        for entry in &mut self.entries {
            let path = &self.text[entry.range()];
            // An unused entry stays at the start, which each later text has.
            entry.start = if path.is_empty() {
                0
            } else {
                text.len() as u32
            };
            text.push_str(path);
        }
        (self.text, self.waste) = (text, 0);
    }
}

/// Paths with their entries, by number.
#[derive(Default)]
pub(super) struct Pages {
    pages: Vec<Option<Box<Page>>>,
    /// The pages that are not full, for each kind of [`Owner`].
    with_room: [BTreeSet<usize>; 2],
    /// The numbers without a page.
    missing: BTreeSet<usize>,
    /// An empty page, so that a path that comes and goes does not cost a new one each time.
    spare: Option<Box<Page>>,
    /// The [long](LONG_PATH) paths. Tidying a page would take long with them.
    long: BTreeMap<PathId, Box<str>>,
    len: usize,
    text_len: usize,
}

impl Pages {
    /// Adds a path without watches.
    pub(super) fn insert(&mut self, path: &str, hash: u32, owner: Owner) -> PathId {
        let with_room = &mut self.with_room[owner as usize];
        let number = with_room.first().copied().unwrap_or_else(|| {
            let number = self.missing.pop_first().unwrap_or_else(|| {
                self.pages.push(None);
                self.pages.len() - 1
            });
            with_room.insert(number);
            number
        });
        let new = || self.spare.take().unwrap_or_else(Page::new);
        let page = self.pages[number].get_or_insert_with(new);
        page.owner = owner;
        let at = page.first_free().expect("the page has room");
        page.used[at / 64] |= 1 << (at % 64);
        let id = PathId((number * PAGE + at) as u32);
        let entry = &mut page.entries[at];
        (entry.hash, entry.is_long) = (hash, path.len() > LONG_PATH);
        if entry.is_long {
            self.long.insert(id, path.into());
        } else {
            (entry.start, entry.len) = (page.text.len() as u32, path.len() as u16);
            page.text.push_str(path);
        }
        page.len += 1;
        if page.len == PAGE {
            with_room.remove(&number);
        }
        self.len += 1;
        self.text_len += path.len();
        id
    }

    /// Removes a path. Its number may be given to another one.
    pub(super) fn remove(&mut self, id: PathId) {
        self.len -= 1;
        self.text_len -= self.path(id).len();
        let (number, at) = id.split();
        let page = self.pages[number].as_mut().expect("the path is stored");
        let with_room = &mut self.with_room[page.owner as usize];
        if page.len == PAGE {
            with_room.insert(number);
        }
        page.len -= 1;
        page.used[at / 64] &= !(1 << (at % 64));
        let entry = core::mem::take(&mut page.entries[at]);
        page.waste += usize::from(entry.len);
        if entry.is_long {
            self.long.remove(&id);
        }
        page.tidy();
        if page.len == 0 {
            with_room.remove(&number);
            self.missing.insert(number);
            self.spare = self.pages[number].take();
        }
    }

    /// The path with this number, which must be in use.
    pub(super) fn path(&self, id: PathId) -> &str {
        let (page, entry) = self.find(id).expect("the path is stored");
        match entry.is_long {
            true => &self.long[&id],
            false => &page.text[entry.range()],
        }
    }

    /// The entry with this number. One that is not in use is missing, or has no watches.
    pub(super) fn get(&self, id: PathId) -> Option<&Entry> {
        self.find(id).map(|(_, entry)| entry)
    }

    /// The entry with this number, which must be in use.
    pub(super) fn entry(&self, id: PathId) -> &Entry {
        self.get(id).expect("the path is stored")
    }

    /// The entry with this number, which must be in use.
    pub(super) fn entry_mut(&mut self, id: PathId) -> &mut Entry {
        let (number, at) = id.split();
        let page = self.pages[number].as_mut().expect("the path is stored");
        &mut page.entries[at]
    }

    fn find(&self, id: PathId) -> Option<(&Page, &Entry)> {
        let (number, at) = id.split();
        let page = self.pages.get(number)?.as_deref()?;
        Some((page, &page.entries[at]))
    }

    /// A number above all that are in use.
    pub(super) fn end(&self) -> usize {
        self.pages.len() * PAGE
    }

    /// The number of paths.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Bytes of all paths.
    pub(super) fn text_len(&self) -> usize {
        self.text_len
    }

    /// The memory of all pages, in bytes.
    #[cfg(test)]
    pub(super) fn allocated(&self) -> usize {
        let of_page = |page: &Page| size_of_val(&*page.entries) + page.text.capacity();
        let all = self.pages.iter().chain([&self.spare]).flatten();
        all.map(|page| of_page(page)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use proptest::prelude::*;

    #[test]
    fn the_memory_of_removed_paths_is_freed_between_others() {
        let mut pages = Pages::default();
        let insert = |number| pages.insert(&format!("/{number:01000}"), 0, Owner::Small);
        let ids: Vec<_> = (0..20 * PAGE).map(insert).collect();
        assert!(pages.allocated() > 40_000_000);
        let kept = [ids[0], ids[10 * PAGE]];
        let others = ids.iter().filter(|id| !kept.contains(id));
        others.for_each(|id| pages.remove(*id));
        assert!(pages.allocated() < 700_000, "{}", pages.allocated());
        assert_eq!(pages.path(kept[1]), format!("/{:01000}", 10 * PAGE));
        assert_eq!(pages.insert("/next", 0, Owner::Small), PathId(1));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn paths_stay_as_they_were_inserted(
            steps in prop::collection::vec((0..5_u8, 0..2 * LONG_PATH), 0..12_000),
        ) {
            let (mut pages, mut model) = (Pages::default(), Vec::new());
            for (step, (choice, len)) in steps.into_iter().enumerate() {
                // Fills more than a page, and then empties it.
                if choice < if step < 5000 { 4 } else { 1 } {
                    let path = format!("é{step}").repeat(len / 6);
                    let owner = [Owner::Small, Owner::Large][usize::from(len % 8 > 0)];
                    model.push((pages.insert(&path, 0, owner), path));
                } else if !model.is_empty() {
                    let (id, path) = model.swap_remove(len % model.len());
                    prop_assert_eq!(pages.path(id), path);
                    pages.remove(id);
                }
            }
            prop_assert!(model.iter().all(|(id, path)| pages.path(*id) == path));
            let text: usize = model.iter().map(|(_, path)| path.len()).sum();
            prop_assert_eq!((pages.len(), pages.text_len()), (model.len(), text));
        }
    }
}
