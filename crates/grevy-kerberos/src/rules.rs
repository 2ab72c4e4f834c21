//! Rules from principals to the names that access control lists have (`auth_to_local`). Source:
//! `KerberosName`, `SaslServerCallbackHandler`.
//!
//! A rule replaces the first part of the name alone: from `bob/h@EX`, a rule that gives `robert`
//! makes `robert/h@EX`.

use crate::principal::Principal;
use crate::refusal::Refusal;
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use regex::bytes::{Captures, Regex, RegexBuilder};

/// Largest memory for one regular expression, in bytes.
const MAX_SIZE: usize = 1 << 20;

/// Rules from principals to names.
#[derive(Debug, Clone)]
pub struct Rules {
    text: String,
    rules: Vec<Rule>,
    default_realm: String,
    /// Whether the host stays in the name.
    pub keeps_host: bool,
    /// Whether the realm stays in the name.
    pub keeps_realm: bool,
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        let key = |it: &Self| (it.keeps_host, it.keeps_realm);
        (&self.text, &self.default_realm, key(self))
            == (&other.text, &other.default_realm, key(other))
    }
}

impl Eq for Rules {}

#[derive(Debug, Clone)]
enum Rule {
    /// Takes the first part of principals in the default realm.
    Default,
    /// Makes a text of the parts. If the text matches, replaces something in it.
    Format {
        /// Number of parts that the principal must have.
        parts: usize,
        format: Vec<Piece>,
        condition: Option<Regex>,
        change: Option<Change>,
    },
}

/// A piece of a rule's format.
#[derive(Debug, Clone)]
enum Piece {
    Text(String),
    /// A part of the principal; 0 is the realm.
    Part(usize),
}

#[derive(Debug, Clone)]
struct Change {
    from: Regex,
    to: String,
    is_global: bool,
}

/// Reason why rules cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleError {
    /// Here begins something that is no rule.
    Syntax(String),
    /// A regular expression is wrong, or needs too much memory.
    Expression(String),
    /// A format names a part that the principal does not have.
    Part(String),
}

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Syntax(text) => write!(
                f,
                "{text:?} is no rule; write DEFAULT, or RULE:[1:$1@$0](.*@REALM)s/@.*//"
            ),
            Self::Expression(text) => write!(
                f,
                "the regular expression {text:?} cannot be used; references back and looking \
                 ahead are not supported"
            ),
            Self::Part(text) => write!(
                f,
                "the format {text:?} must name parts that the principal has: $0 is the realm, $1 \
                 the first part"
            ),
        }
    }
}

impl core::error::Error for RuleError {}

impl Rules {
    /// Reads rules that are separated by blanks. Principals of the default realm may use the rule
    /// `DEFAULT`.
    ///
    /// # Errors
    ///
    /// If the text is no list of rules.
    pub fn parse(text: &str, default_realm: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (Rule::Default, after),
                None => Rule::parse(rest)?,
            };
            rules.push(rule);
            rest = after.trim_start();
        }
        Ok(Self {
            text: text.to_owned(),
            rules,
            default_realm: default_realm.to_owned(),
            keeps_host: true,
            keeps_realm: true,
        })
    }

    /// Returns the name that access control lists have for a client.
    ///
    /// # Errors
    ///
    /// If no rule covers the client.
    pub fn name(&self, client: &Principal) -> Result<String, Refusal> {
        let no_name = |why: String| Refusal::NoName {
            client: client.clone(),
            why,
        };
        let is_simple = |text: &String| !text.is_empty() && !text.contains(['/', '@']);
        let host = match &client.parts[..] {
            [_] => None,
            [_, host] => Some(host),
            _ => {
                return Err(no_name(
                    "ZooKeeper's names have one or two parts".to_owned(),
                ));
            }
        };
        if !client.parts.iter().chain([&client.realm]).all(is_simple) {
            let why = "ZooKeeper's names have no / or @ within a part";
            return Err(no_name(why.to_owned()));
        }
        let mut applied = self.rules.iter().map(|rule| self.apply(rule, client));
        let mut name = match applied.find_map(|name| name) {
            None => return Err(no_name("no rule covers it".to_owned())),
            Some(name) if is_simple(&name) => name,
            Some(name) => {
                let why =
                    format!("a rule makes {name:?} of it, and a name needs text without / or @");
                return Err(no_name(why));
            }
        };
        if let Some(host) = host.filter(|_| self.keeps_host) {
            name += "/";
            name += host;
        }
        if self.keeps_realm {
            name += "@";
            name += &client.realm;
        }
        Ok(name)
    }

    fn apply(&self, rule: &Rule, client: &Principal) -> Option<String> {
        let Rule::Format {
            parts,
            format,
            condition,
            change,
        } = rule
        else {
            let is_ours = client.realm == self.default_realm;
            return client.parts.first().filter(|_| is_ours).cloned();
        };
        if *parts != client.parts.len() {
            return None;
        }
        let text: String = format
            .iter()
            .map(|piece| match piece {
                Piece::Text(text) => &**text,
                Piece::Part(0) => &client.realm,
                Piece::Part(number) => client.parts.get(number - 1).map_or("", |part| part),
            })
            .collect();
        let matches = |condition: &Regex| condition.is_match(text.as_bytes());
        if !condition.as_ref().is_none_or(matches) {
            return None;
        }
        match change {
            // Half a letter may be left over, which makes no name.
            Some(change) => Some(String::from_utf8(change.apply(&text)).unwrap_or_default()),
            None => Some(text),
        }
    }
}

impl Rule {
    /// Reads `RULE:[n:format](regex)s/from/to/g`. The two last parts may be missing. Also returns the
    /// text behind the rule.
    fn parse(text: &str) -> Result<(Self, &str), RuleError> {
        let wrong = || RuleError::Syntax(text.to_owned());
        let head = text.strip_prefix("RULE:[").ok_or_else(wrong)?;
        let (number, rest) = head.split_once(':').ok_or_else(wrong)?;
        let (format, mut rest) = rest.split_once(']').ok_or_else(wrong)?;
        let parts = number.parse().map_err(|_| wrong())?;
        let mut condition = None;
        if let Some((expression, after)) =
            rest.strip_prefix('(').and_then(|rest| rest.split_once(')'))
        {
            let whole = format!("^(?:{})$", unquote(expression));
            condition = Some(regex(&whole, expression)?);
            rest = after;
        }
        let mut change = None;
        if let Some(parts) = rest.strip_prefix("s/") {
            let (from, after) = parts.split_once('/').ok_or_else(wrong)?;
            let (to, after) = after.split_once('/').ok_or_else(wrong)?;
            rest = after.strip_prefix('g').unwrap_or(after);
            change = Some(Change {
                from: regex(&unquote(from), from)?,
                to: to.to_owned(),
                is_global: rest.len() < after.len(),
            });
        }
        let is_rule = rest.starts_with("RULE:") || rest.starts_with("DEFAULT");
        if !rest.is_empty() && !rest.starts_with(char::is_whitespace) && !is_rule {
            return Err(wrong());
        }
        let rule = Self::Format {
            parts,
            format: pieces(format, parts)?,
            condition,
            change,
        };
        Ok((rule, rest))
    }
}

/// Reads a format such as `$1@$0`.
fn pieces(format: &str, parts: usize) -> Result<Vec<Piece>, RuleError> {
    let wrong = || RuleError::Part(format.to_owned());
    let mut texts = format.split('$');
    let mut pieces = Vec::from([Piece::Text(texts.next().unwrap_or_default().to_owned())]);
    for text in texts {
        let after = text.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = &text[..text.len() - after.len()];
        let number: usize = number.parse().map_err(|_| wrong())?;
        if number > parts {
            return Err(wrong());
        }
        pieces.extend([Piece::Part(number), Piece::Text(after.to_owned())]);
    }
    Ok(pieces)
}

/// Escapes the text between Java's `\Q` and `\E`, which the library does not know.
fn unquote(mut expression: &str) -> String {
    let mut plain = String::new();
    while let Some((before, after)) = expression.split_once('\\') {
        plain.push_str(before);
        if let Some(quoted) = after.strip_prefix('Q') {
            let (quoted, rest) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            plain.push_str(&regex::escape(quoted));
            expression = rest;
        } else {
            let mut rest = after.chars();
            plain.push('\\');
            plain.extend(rest.next());
            expression = rest.as_str();
        }
    }
    plain + expression
}

/// `shown`: the expression as the operator wrote it.
fn regex(expression: &str, shown: &str) -> Result<Regex, RuleError> {
    // Java's classes, such as \w, have only ASCII characters.
    let mut builder = RegexBuilder::new(expression);
    let regex = builder.unicode(false).size_limit(MAX_SIZE).build();
    regex.map_err(|_| RuleError::Expression(shown.to_owned()))
}

impl Change {
    fn apply(&self, text: &str) -> Vec<u8> {
        let limit = if self.is_global { 0 } else { 1 };
        let replace = |found: &Captures<'_>| self.replacement(found);
        self.from
            .replacen(text.as_bytes(), limit, replace)
            .into_owned()
    }

    /// Fills in `$1` and so on. A backslash takes the meaning from the next character.
    fn replacement(&self, found: &Captures<'_>) -> Vec<u8> {
        let mut filled = Vec::new();
        let mut rest = self.to.as_bytes();
        while let [first, after @ ..] = rest {
            rest = after;
            match (first, after) {
                (b'\\', [next, after @ ..]) => {
                    filled.push(*next);
                    rest = after;
                }
                (b'$', [digit @ b'0'..=b'9', after @ ..]) => {
                    let group = found.get(usize::from(digit - b'0'));
                    filled.extend(group.map_or(&b""[..], |group| group.as_bytes()));
                    rest = after;
                }
                _ => filled.push(*first),
            }
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use proptest::prelude::*;

    fn name(rules: &str, principal: &str) -> Option<String> {
        let rules = Rules::parse(rules, "EX").unwrap();
        rules.name(&Principal::parse(principal, None).unwrap()).ok()
    }

    #[test]
    fn host_and_realm_stay_unless_they_are_removed() {
        let client = Principal::new(["zkcli", "h1"], "EX");
        for (keeps_host, keeps_realm, expected) in [
            (true, true, "zkcli/h1@EX"),
            (false, true, "zkcli@EX"),
            (true, false, "zkcli/h1"),
            (false, false, "zkcli"),
        ] {
            let rules = Rules {
                keeps_host,
                keeps_realm,
                ..Rules::parse("DEFAULT", "EX").unwrap()
            };
            assert_eq!(rules.name(&client).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn the_first_rule_that_fits_counts() {
        for (rules, principal, expected) in [
            ("DEFAULT", "bob@EX", Some("bob@EX")),
            ("DEFAULT", "bob@OTHER", None),
            ("", "bob@EX", None),
            ("RULE:[1:$1]", "bob@OTHER", Some("bob@OTHER")),
            ("RULE:[1:$1] DEFAULT", "bob/h@EX", Some("bob/h@EX")),
            ("RULE:[2:$1-$2]", "bob/h@EX", Some("bob-h/h@EX")),
            (
                "RULE:[1:$1@$0](.*@OTHER)s/@.*//\nDEFAULT",
                "eve@OTHER",
                Some("eve@OTHER"),
            ),
            ("RULE:[1:$1@$0](OTHER)s/@.*//", "eve@OTHER", None),
            ("RULE:[1:$1]s/a/b/", "anna@EX", Some("bnna@EX")),
            ("RULE:[1:$1]s/a/b/g", "anna@EX", Some("bnnb@EX")),
            ("RULE:[1:$1]s/(.)n*/$1\\$/", "anna@EX", Some("a$a@EX")),
            ("RULE:[1:$1](x)s/a/b/DEFAULT", "anna@EX", Some("anna@EX")),
            ("RULE:[1:$1](\\Qa.\\E.)s/\\Q.//", "a.b@EX", Some("ab@EX")),
            ("RULE:[1:$1](\\Qa.\\E.)", "axb@EX", None),
            // The result must be a plain name.
            ("RULE:[1:$1@$0]", "bob@EX", None),
            ("RULE:[1:$1]s/bob//", "bob@EX", None),
            ("DEFAULT", "a/b/c@EX", None),
            ("DEFAULT", "a\\/b@EX", None),
        ] {
            assert_eq!(
                name(rules, principal).as_deref(),
                expected,
                "{rules} {principal}"
            );
        }
    }

    #[test]
    fn broken_rules_are_refused() {
        for (rules, expected) in [
            ("nonsense", "is no rule"),
            ("RULE:[1:$1", "is no rule"),
            ("RULE:[x:$1]", "is no rule"),
            ("RULE:[1:$1]s/a/b", "is no rule"),
            ("RULE:[1:$1]x", "is no rule"),
            ("RULE:[1:$2]", "must name parts"),
            ("RULE:[1:$]", "must name parts"),
            ("RULE:[1:$1](a[)", "regular expression"),
            ("RULE:[1:$1]((?!a)b)", "regular expression"),
        ] {
            let error = Rules::parse(rules, "EX").expect_err(rules).to_string();
            assert!(error.contains(expected), "{rules}: {error}");
        }
    }

    proptest! {
        #[test]
        fn any_rules_are_read_or_refused(text in "(DEFAULT|RULE:\\[|[12]:|\\$[012]|\\]|\\(|\\)|s/|/|g|[a@. *]){0,20}") {
            if let Ok(rules) = Rules::parse(&text, "EX")
                && let Ok(name) = rules.name(&Principal::new(["a", "b"], "EX"))
            {
                prop_assert!(name.ends_with("/b@EX"));
            }
        }
    }
}
