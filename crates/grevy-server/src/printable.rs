//! Shows texts that clients have chosen in the server's logs.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

/// Longest value, in bytes. A client may send paths and lists of a megabyte.
pub const LONGEST: usize = 4096;
/// The end of a shortened value.
pub const SHORTENED: &str = "...(shortened)";
/// Most items of a list that a line names.
const NAMED: usize = 10;

/// A text whose control characters are escaped when it is shown, so that it cannot add a line or a
/// field.
#[derive(Debug, Clone, Copy)]
pub struct Printable<'t>(&'t str);

/// Escapes the control characters of a text.
pub fn printable(text: &str) -> Printable<'_> {
    Printable(text)
}

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in self.0.chars() {
            match c {
                // The line separators of Unicode end a line in some viewers.
                '\u{2028}' | '\u{2029}' => write!(f, "{}", c.escape_unicode())?,
                c if c.is_control() => write!(f, "{}", c.escape_default())?,
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

/// Shortens a value if it is too long.
pub fn shortened(value: &str) -> Cow<'_, str> {
    if value.len() <= LONGEST {
        return value.into();
    }
    let end = (0..=LONGEST).rev().find(|end| value.is_char_boundary(*end));
    let start = end.and_then(|end| value.get(..end)).unwrap_or_default();
    format!("{start}{SHORTENED}").into()
}

/// Names the first items of a list, and the number of the others. `None` if the list is empty.
pub fn first_of(items: impl ExactSizeIterator<Item = impl fmt::Display>) -> Option<String> {
    let more = items.len().saturating_sub(NAMED);
    let named = items
        .take(NAMED)
        .map(|item| shortened(&item.to_string()).into_owned());
    let named = named.reduce(|all, next| format!("{all}, {next}"))?;
    Some(match more {
        0 => named,
        _ => format!("{named} and {more} more"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_end_with_a_count() {
        assert_eq!(first_of(0..0), None);
        assert_eq!(first_of(0..2).unwrap(), "0, 1");
        assert!(first_of(0..1000).unwrap().ends_with(" 8, 9 and 990 more"));
    }

    #[test]
    fn control_characters_are_escaped() {
        let text = printable("/a\nb\t\u{1b}[31m\u{2028}é").to_string();
        assert_eq!(text, "/a\\nb\\t\\u{1b}[31m\\u{2028}é");
    }
}
