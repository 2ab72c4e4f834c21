//! Reads from a request's query which part of a backup is wanted, and how.
//!
//! Without any parameter, a restore reverts all data. A mistyped one must therefore not count as missing.

use crate::admin::facts::Query;
use grevy_proto::Id;
use std::sync::Arc;

/// Parameters that limit a restore, each with the beginnings of names that probably mean the same.
const LIMITING: [(&str, &[&str]); 2] = [("dryRun", &["dry"]), ("subtree", &["sub", "path"])];

/// The part of a backup that is wanted, and how.
pub(super) struct Wish {
    /// The path of the subtree; `/` for everything.
    pub top: String,
    /// Whether only to tell what would change.
    pub only_asks: bool,
    /// Whether a backup of another ensemble is welcome.
    pub is_foreign: bool,
    /// The identities of the one who asks.
    pub ids: Arc<[Id]>,
}

impl Wish {
    /// Reads the query. The error says what to write instead.
    pub fn parse(query: &Query, ids: Vec<Id>) -> Result<Self, String> {
        query.names().try_for_each(check_spelling)?;
        let top = query.text("subtree")?.unwrap_or_else(|| "/".to_owned());
        if top.is_empty() {
            return Err("subtree is empty; name a znode, or / for everything".to_owned());
        }
        Ok(Self {
            top,
            only_asks: flag(query, "dryRun").ok_or("dryRun must be true or false")?,
            is_foreign: flag(query, "otherEnsemble") == Some(true),
            ids: ids.into(),
        })
    }

    pub fn is_whole(&self) -> bool {
        self.top.trim_matches('/').is_empty()
    }
}

/// Returns `None` if the value is unclear.
fn flag(query: &Query, name: &str) -> Option<bool> {
    match &*query.get(name).unwrap_or("false").to_ascii_lowercase() {
        "" | "true" => Some(true),
        "false" | "no" | "0" => Some(false),
        _ => None,
    }
}

fn check_spelling(name: &str) -> Result<(), String> {
    let plain = name.trim_start_matches(['-', '?']).to_ascii_lowercase();
    for (meant, beginnings) in LIMITING {
        if name != meant && beginnings.iter().any(|it| plain.starts_with(it)) {
            return Err(format!("the parameter {name} is unknown; write {meant}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str) -> Result<Wish, String> {
        Wish::parse(&Query::parse(query), Vec::new())
    }

    #[test]
    fn paths_are_decoded() {
        for (text, expected) in [
            ("/app", "/app"),
            ("%2Fapp%2fx", "/app/x"),
            ("/a%20b%", "/a b%"),
            ("/%zz", "/%zz"),
            ("/%C3%A4", "/ä"),
        ] {
            assert_eq!(parse(&format!("subtree={text}")).unwrap().top, expected);
        }
    }

    #[test]
    fn parameters_that_mean_something_else_are_ignored() {
        let wish = parse("dryRun=FALSE&reason=test&otherEnsemble").unwrap();
        assert!(wish.is_whole() && wish.is_foreign && !wish.only_asks);
    }
}
