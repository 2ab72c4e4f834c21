//! Options that choose the znodes and transactions to show.

use clap::Args;
use grevy_proto::txn::{Txn, TxnEntry};
use grevy_proto::{SessionId, Zxid};

/// Conditions that must all be met.
#[derive(Debug, Clone, Default, Args)]
pub struct Filter {
    /// Show only this znode and everything below it.
    #[arg(long, value_name = "PATH", value_parser = subtree)]
    pub path: Option<String>,
    /// Show only transactions from this zxid on; in a snapshot, znodes last changed at or after it.
    #[arg(long, value_name = "ZXID", value_parser = zxid)]
    pub from: Option<Zxid>,
    /// Show only transactions up to this zxid; in a snapshot, znodes last changed at or before it.
    #[arg(long, value_name = "ZXID", value_parser = zxid)]
    pub to: Option<Zxid>,
    /// Show only this session's transactions; in a snapshot, its ephemeral znodes.
    #[arg(long, value_name = "ID", value_parser = session)]
    pub session: Option<SessionId>,
}

/// Parses the path of a subtree, which may end with a slash.
fn subtree(text: &str) -> Result<String, &'static str> {
    let names = text.strip_prefix('/').ok_or("a path must begin with /")?;
    Ok(format!("/{}", names.trim_end_matches('/')))
}

/// Parses a zxid: hexadecimal with `0x`, or decimal.
pub fn zxid(text: &str) -> Result<Zxid, String> {
    number(text).map(Zxid)
}

/// Parses a session id: hexadecimal with `0x`, or decimal.
pub fn session(text: &str) -> Result<SessionId, String> {
    number(text).map(SessionId)
}

fn number(text: &str) -> Result<i64, String> {
    match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).map(u64::cast_signed),
        None => text.parse(),
    }
    .map_err(|_| format!("{text} is not a number; write it like 0x1f or 31"))
}

impl Filter {
    /// Returns true if a znode is to be shown.
    pub fn takes_znode(&self, path: &str, mzxid: Zxid, owner: i64) -> bool {
        self.takes_path(path)
            && self.takes_zxid(mzxid)
            && self.session.is_none_or(|session| session.0 == owner)
    }

    /// Returns true if a transaction is to be shown.
    pub fn takes_txn(&self, entry: &TxnEntry) -> bool {
        self.takes_zxid(entry.header.zxid)
            && self
                .session
                .is_none_or(|session| session == entry.header.session)
            && (self.path.is_none() || self.touches(&entry.txn))
    }

    /// Returns true if a zxid is in the range.
    pub fn takes_zxid(&self, zxid: Zxid) -> bool {
        self.from.is_none_or(|from| zxid >= from) && self.to.is_none_or(|to| zxid <= to)
    }

    fn touches(&self, txn: &Txn) -> bool {
        match txn {
            Txn::Create(create) => self.takes_path(&create.path),
            Txn::Delete(delete) => self.takes_path(&delete.path),
            Txn::SetData(set) => self.takes_path(&set.path),
            Txn::SetAcl(set) => self.takes_path(&set.path),
            Txn::Check(check) => self.takes_path(&check.path),
            Txn::Multi(txns) => txns.iter().any(|txn| self.touches(txn)),
            Txn::CloseSession(Some(paths)) => paths.iter().any(|path| self.takes_path(path)),
            Txn::Error(_) | Txn::CreateSession(_) | Txn::CloseSession(None) => false,
        }
    }

    fn takes_path(&self, path: &str) -> bool {
        self.path
            .as_deref()
            .is_none_or(|root| is_at_or_below(root, path))
    }
}

/// Returns true if `path` is `root` or below it.
pub fn is_at_or_below(root: &str, path: &str) -> bool {
    match path.strip_prefix(root) {
        Some(rest) => root == "/" || rest.is_empty() || rest.starts_with('/'),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_decimal_or_hexadecimal() {
        for (text, expected) in [
            ("0x1f", Ok(31)),
            ("31", Ok(31)),
            ("0xffffffffffffffff", Ok(-1)),
            ("-1", Ok(-1)),
            (
                "1f",
                Err("1f is not a number; write it like 0x1f or 31".to_owned()),
            ),
        ] {
            assert_eq!(number(text), expected, "{text}");
        }
    }

    #[test]
    fn subtrees_contain_their_top_and_descendants() {
        for (root, path, expected) in [
            ("/", "/a", true),
            ("/", "/", true),
            ("/a", "/a", true),
            ("/a", "/a/b", true),
            ("/a", "/ab", false),
            ("/a/b", "/a", false),
        ] {
            assert_eq!(is_at_or_below(root, path), expected, "{root} {path}");
        }
    }

    #[test]
    fn filter_requires_all_conditions() {
        let filter = Filter {
            path: Some("/a".to_owned()),
            from: Some(Zxid(2)),
            to: Some(Zxid(4)),
            session: Some(SessionId(7)),
        };
        for (path, zxid, owner, expected) in [
            ("/a/b", 2, 7, true),
            ("/a", 4, 7, true),
            ("/b", 3, 7, false),
            ("/a", 1, 7, false),
            ("/a", 5, 7, false),
            ("/a", 3, 8, false),
        ] {
            assert_eq!(filter.takes_znode(path, Zxid(zxid), owner), expected);
        }
        assert!(Filter::default().takes_znode("/x", Zxid(0), 0));
    }
}
