//! Counts znodes and bytes of data in each subtree, down to a given depth.

use grevy_proto::path;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, Write};

/// Sums by subtree. Keeps only subtrees down to `depth` below `root`, to save memory.
#[derive(Debug)]
pub struct Sizes {
    root: String,
    depth: usize,
    /// Sums without the subtrees that are shown below each path.
    own: BTreeMap<String, Sum>,
}

/// Size of a subtree, including its top.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sum {
    /// Number of znodes.
    pub znodes: u64,
    /// Bytes of data in all of them.
    pub bytes: u64,
}

impl Sum {
    fn add(&mut self, other: Self) {
        self.znodes += other.znodes;
        self.bytes += other.bytes;
    }
}

impl Sizes {
    /// Starts to count the subtrees of `root`, including `root`.
    pub fn new(root: &str, depth: usize) -> Self {
        Self {
            root: root.to_owned(),
            depth,
            own: BTreeMap::new(),
        }
    }

    /// Adds a znode at or below the root.
    pub fn add(&mut self, znode: &str, bytes: u64) {
        let deepest = levels(&self.root).saturating_add(self.depth);
        let end = znode.match_indices('/').nth(deepest);
        let shown = end.map_or(znode, |(end, _)| &znode[..end.max(1)]);
        let sum = match self.own.get_mut(shown) {
            Some(sum) => sum,
            None => self.own.entry(shown.to_owned()).or_default(),
        };
        sum.add(Sum { znodes: 1, bytes });
    }

    /// Returns the sums by path.
    pub fn sums(&self) -> impl Iterator<Item = (&str, Sum)> {
        let own = self.own.iter().map(|(path, sum)| (path.as_str(), *sum));
        let mut open: BTreeMap<_, _> = own.collect();
        let mut sums = Vec::with_capacity(open.len());
        // Paths sort after their parents, so the last sum is always complete.
        while let Some((at, sum)) = open.pop_last() {
            if let Some((parent, _)) = path::split(at).filter(|_| at != self.root) {
                open.entry(parent).or_default().add(sum);
            }
            sums.push((at, sum));
        }
        sums.into_iter().rev()
    }

    /// Prints a table, or one JSON object per line.
    pub fn write(&self, out: &mut dyn Write, is_json: bool) -> io::Result<()> {
        if !is_json {
            writeln!(out, "{:>12} {:>15}  PATH", "ZNODES", "BYTES")?;
        }
        for (path, sum) in self.sums() {
            match is_json {
                true => crate::output::line(out, &json_of(path, sum))?,
                false => writeln!(out, "{:>12} {:>15}  {path}", sum.znodes, sum.bytes)?,
            }
        }
        Ok(())
    }
}

fn json_of(path: &str, sum: Sum) -> Value {
    json!({"path": path, "znodes": sum.znodes, "bytes": sum.bytes})
}

/// Returns the number of names in a path.
pub fn levels(path: &str) -> usize {
    match path {
        "/" => 0,
        path => path.matches('/').count(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_go_up_to_the_root_and_down_to_the_depth() {
        let mut sizes = Sizes::new("/a", 1);
        for (path, bytes) in [("/a", 1), ("/a/b", 10), ("/a/b/c", 100), ("/a/d", 1000)] {
            sizes.add(path, bytes);
        }
        let mut text = Vec::new();
        sizes.write(&mut text, false).unwrap();
        assert_eq!(
            String::from_utf8(text).unwrap(),
            "      ZNODES           BYTES  PATH\n\
             \x20          4            1111  /a\n\
             \x20          2             110  /a/b\n\
             \x20          1            1000  /a/d\n"
        );
    }

    #[test]
    fn ancestors_get_their_sums_only_at_the_end() {
        let mut sizes = Sizes::new("/", usize::MAX);
        for path in ["/a/b/c", "/a-b", "/a/b/d"] {
            sizes.add(path, 1);
        }
        // Visiting all ancestors for each znode would take cubic time in a deep chain.
        assert_eq!(sizes.own.len(), 3);
        let sums: Vec<_> = sizes.sums().map(|(path, sum)| (path, sum.znodes)).collect();
        let above = [("/", 3), ("/a", 2), ("/a-b", 1), ("/a/b", 2)];
        assert_eq!(sums, [&above[..], &[("/a/b/c", 1), ("/a/b/d", 1)]].concat());
    }

    #[test]
    fn depth_zero_sums_the_whole_tree() {
        let mut sizes = Sizes::new("/", 0);
        sizes.add("/", 0);
        // Work that grows with the square of the levels would take minutes.
        sizes.add(&"/x".repeat(500_000), 3);
        let sums: Vec<_> = sizes.sums().collect();
        let sum = Sum {
            znodes: 2,
            bytes: 3,
        };
        assert_eq!(sums, [("/", sum)]);
    }
}
