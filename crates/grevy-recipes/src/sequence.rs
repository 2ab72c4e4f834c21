//! The order of contenders, which is that of the numbers at the end of their names.

/// Names of contenders' znodes, for locks that other clients use, too.
///
/// All participants in one lock must use the same layout, or understand that of the others:
///
/// | client | understands |
/// |---|---|
/// | this crate | both layouts, whichever it uses for itself |
/// | Curator | only its own |
/// | kazoo | its own; with `Lock(…, extra_lock_patterns=["-lock-"])`, also Curator's |
///
/// The layout also decides how a missing znode at the lock's path is created. A handle of kazoo fails once the servers have
/// removed that znode. If kazoo takes part in Curator's layout, create it as a persistent znode beforehand.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::{Layout, Lock};
///
/// let path = "/locks/printer";
/// let curator = Lock::new(&client, path).acquire().await?;
/// assert!(curator.path().contains("-lock-"));
/// // The other layout takes part in the same lock.
/// let kazoo = Lock::new(&client, path).with_layout(Layout::Kazoo);
/// assert!(kazoo.try_acquire().await?.is_none());
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Layout {
    /// Names as in Curator's recipes: `_c_<uuid>-lock-0000000001`. The lock's znode is a container.
    #[default]
    Curator,
    /// Names that kazoo's recipes look for: `_c_<uuid>-__lock__0000000001`. The lock's znode is persistent.
    Kazoo,
}

/// A contender: its number, and the name of its znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Contender {
    pub number: i64,
    pub name: String,
}

impl Contender {
    /// Whether the parent's counter had reached its end. ZooKeeper then repeats the last number, and Grevy goes on with negative ones.
    pub fn is_beyond_counter(&self) -> bool {
        self.number < 0 || self.number == i64::from(i32::MAX)
    }
}

/// Returns the contenders among `names`, whose number follows one of `markers`, in the order of these numbers.
pub(crate) fn contenders(names: Vec<String>, markers: &[&str]) -> Vec<Contender> {
    let mut contenders: Vec<_> = names
        .into_iter()
        .filter_map(|name| {
            let number = number(&name, markers)?;
            Some(Contender { number, name })
        })
        .collect();
    contenders.sort_by_key(|contender| contender.number);
    contenders
}

/// Returns the number of a sequential znode, if it follows one of `markers`. Servers write ten characters. After an
/// overflow of the counter, a minus sign is the first of these, or comes before ten digits.
pub(crate) fn number(name: &str, markers: &[&str]) -> Option<i64> {
    let digits_at = name.len().checked_sub(10)?;
    let (head, tail) = name.split_at_checked(digits_at)?;
    let digits = tail.strip_prefix('-').unwrap_or(tail);
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number: i64 = tail.parse().ok()?;
    if markers.iter().any(|marker| head.ends_with(marker)) {
        return Some(number);
    }
    let head = head.strip_suffix('-')?;
    let is_negative = number >= 0 && markers.iter().any(|marker| head.ends_with(marker));
    is_negative.then_some(-number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_follow_markers() {
        let markers = ["-lock-", "__lock__"];
        for (name, expected) in [
            ("_c_1-2-lock-0000000007", Some(7)),
            ("abc__lock__0000000012", Some(12)),
            ("_c_1-lock--2147483648", Some(-2_147_483_648)),
            ("abc__lock__-0000000001", Some(-1)),
            ("_c_1-lock-7", None),
            ("_c_1-read-0000000007", None),
            ("_c_1-lock-00000000x7", None),
            ("lock", None),
            ("\u{20ac}\u{20ac}\u{20ac}\u{20ac}", None),
        ] {
            assert_eq!(number(name, &markers), expected, "{name}");
        }
    }

    #[test]
    fn all_numbers_that_a_server_writes_are_understood() {
        for counter in [0, i32::MAX, i32::MIN, -1_000_000_000, -999_999_999, -1] {
            let found = number(&format!("x-lock-{counter:010}"), &["-lock-"]);
            assert_eq!(found, Some(counter.into()));
        }
    }

    #[test]
    fn other_znodes_are_not_contenders() {
        let names = ["x-lock-0000000009", "leases", "y__lock__0000000003"];
        let names = names.map(str::to_owned).to_vec();
        let order: Vec<_> = contenders(names, &["-lock-", "__lock__"])
            .into_iter()
            .map(|contender| contender.number)
            .collect();
        assert_eq!(order, [3, 9]);
    }
}
