//! Reads the text of a setting as the kind of value that the table of keys asks for.

use std::fmt;
use std::time::Duration;

use super::keys::{JavaSource, Key, Kind, Unit};
use super::number;

/// A value of one of the kinds.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    Flag(bool),
    Int(i64),
    Float(f64),
    Interval(Duration),
    /// Also paths, secrets and choices.
    Text(String),
    /// Words without blanks around them; empty ones are left out.
    Words(Vec<String>),
}

/// An error in a key's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wrong {
    /// The problem, as a sentence about the key.
    fault: String,
    /// The remedy; may be empty.
    remedy: String,
}

impl Wrong {
    fn new(fault: String, remedy: impl Into<String>) -> Self {
        let remedy = remedy.into();
        Wrong { fault, remedy }
    }
}

impl fmt::Display for Wrong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.remedy.is_empty() {
            true => f.write_str(&self.fault),
            false => write!(f, "{}; {}", self.fault, self.remedy),
        }
    }
}

/// A value to use instead of a bad one, where ZooKeeper ignores the error.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Substitute {
    /// The value; `None` if the key counts as not set.
    pub value: Option<Value>,
    /// The problem, and the value that is used.
    pub text: String,
}

/// Reads a value. The error has the problem and the remedy.
pub(super) fn parse(key: &Key, text: &str) -> Result<Value, Wrong> {
    read(key, text).map_err(|wrong| match slip(text) {
        Some(remedy) => Wrong::new(wrong.fault, remedy),
        None => wrong,
    })
}

/// Recognises a comment or quotes in a value. Unlike shells, properties files keep both as text.
pub(super) fn slip(text: &str) -> Option<&'static str> {
    let is_quoted = |mark: char| text.len() > 1 && text.starts_with(mark) && text.ends_with(mark);
    if text.contains(" #") || text.contains("\t#") {
        Some("put the comment on a line of its own")
    } else if is_quoted('"') || is_quoted('\'') {
        Some("remove the quotes")
    } else {
        None
    }
}

fn read(key: &Key, text: &str) -> Result<Value, Wrong> {
    match key.kind {
        Kind::Flag => match text.to_ascii_lowercase().as_str() {
            "true" => Ok(Value::Flag(true)),
            "false" => Ok(Value::Flag(false)),
            _ => Err(neither(text, "true", "false")),
        },
        Kind::YesNo => match text {
            "yes" => Ok(Value::Flag(true)),
            "no" => Ok(Value::Flag(false)),
            _ => Err(neither(text, "yes", "no")),
        },
        Kind::Int { unit, min, max } => integer(key, unit, min, max, text).map(Value::Int),
        Kind::Float { min, max } => match text.parse::<f64>() {
            Ok(number) if (min..=max).contains(&number) => Ok(Value::Float(number)),
            _ => {
                let fault = format!("{} is not a number from {min} to {max}", quoted(text));
                Err(Wrong::new(fault, example(key)))
            }
        },
        Kind::Interval => number::hours_or_unit(text).map(Value::Interval).ok_or_else(|| {
            Wrong::new(
                format!("{} is not an interval", quoted(text)),
                "write a number of hours, or a number with ms, s, m, h or d, such as 1 or 30m; 0 \
                 for never",
            )
        }),
        Kind::Choice(choices) => match choices.iter().find(|c| c.eq_ignore_ascii_case(text)) {
            Some(choice) => Ok(Value::Text((*choice).to_owned())),
            None => {
                let known: Vec<_> = choices.iter().map(|c| quoted(c)).collect();
                let remedy = format!("write {}", known.join(" or "));
                Err(Wrong::new(format!("{} is not known", quoted(text)), remedy))
            }
        },
        Kind::Path if text.is_empty() => Err(Wrong::new("is empty".to_owned(), "write a path")),
        Kind::Path | Kind::Text | Kind::Secret => Ok(Value::Text(text.to_owned())),
        Kind::Words => {
            let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
            Ok(Value::Words(words.map(str::to_owned).collect()))
        }
    }
}

/// The value that ZooKeeper uses instead of a bad one. Source: `Integer.getInteger`,
/// `Boolean.parseBoolean`, and comparisons with a single word.
///
/// # Errors
/// If ZooKeeper refuses to start with such a value, or does not know the key.
pub(super) fn instead(key: &Key, wrong: Wrong) -> Result<Substitute, Wrong> {
    /// ZooKeeper refuses other words than true and false here only from 3.7 on. Flags for TLS and SASL stay strict.
    const ONCE_LENIENT: [&str; 4] = [
        "localSessionsEnabled",
        "localSessionsUpgradingEnabled",
        "quorumListenOnAllIPs",
        "syncEnabled",
    ];
    // Providers of metrics read their own settings as Java programs read properties.
    let is_lenient = key.name.starts_with("metricsProvider.") && key.kind == Kind::Flag
        || ONCE_LENIENT.contains(&key.name);
    if (key.java_source == JavaSource::Cfg && !is_lenient) || key.name.starts_with("grevy.") {
        return Err(wrong);
    }
    let default = key.default.value();
    let taken = match key.kind {
        // Only the word "false" turns the admin server off.
        Kind::Flag if key.name == "admin.enableServer" => default,
        Kind::Flag => Some("false"),
        _ => default,
    };
    let value = taken.and_then(|taken| parse(key, taken).ok());
    let fault = wrong.fault;
    let text = match taken {
        Some("") | None => format!("{fault}; the default is used, as in ZooKeeper"),
        Some(taken) => format!("{fault}; {taken} is used, as in ZooKeeper"),
    };
    Ok(Substitute { value, text })
}

/// Whether a text is a value of the key's kind.
#[cfg(test)]
pub(super) fn check(key: &Key, text: &str) -> Result<(), String> {
    parse(key, text)
        .map(|_| ())
        .map_err(|wrong| wrong.to_string())
}

/// A value for messages: in quotes, shortened, and with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    const SHOWN: usize = 80;
    if text.chars().count() <= SHOWN {
        format!("{text:?}")
    } else {
        format!("{:?}…", text.chars().take(SHOWN).collect::<String>())
    }
}

fn neither(text: &str, one: &str, other: &str) -> Wrong {
    let fault = format!("{} is neither {one} nor {other}", quoted(text));
    Wrong::new(fault, "write one of them")
}

fn integer(key: &Key, unit: Unit, min: i64, max: i64, text: &str) -> Result<i64, Wrong> {
    let read = match key.java_source {
        JavaSource::Cfg => number::decimal,
        JavaSource::Property | JavaSource::Bare => number::decode,
    };
    let of_what = match unit.word() {
        "" => String::new(),
        word => format!(" ({word})"),
    };
    let fault = match read(text) {
        None => format!("{} is not a whole number{of_what}", quoted(text)),
        Some(number) if number < min => {
            format!("{number}{of_what} is too small; the least is {min}")
        }
        Some(number) if number > max => {
            format!("{number}{of_what} is too large; the most is {max}")
        }
        Some(number) => return Ok(number),
    };
    Err(Wrong::new(fault, example(key)))
}

fn example(key: &Key) -> String {
    match key.default.value() {
        Some(value) => format!("the default is {value}"),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::keys::find;
    use super::*;

    #[test]
    fn values() {
        let words = |words: &[&str]| Value::Words(words.iter().map(|w| w.to_string()).collect());
        let cases = [
            ("tickTime", "2000", Value::Int(2000)),
            ("jute.maxbuffer", "0xfffff", Value::Int(1_048_575)),
            ("clientPort", "0", Value::Int(0)),
            ("standaloneEnabled", "TRUE", Value::Flag(true)),
            ("standaloneEnabled", "False", Value::Flag(false)),
            ("forceSync", "no", Value::Flag(false)),
            ("snapshotSizeFactor", "-1", Value::Float(-1.0)),
            (
                "autopurge.purgeInterval",
                "24",
                Value::Interval(Duration::from_secs(86_400)),
            ),
            ("peerType", "Observer", Value::Text("observer".into())),
            ("dataDir", "/data", Value::Text("/data".into())),
            (
                "4lw.commands.whitelist",
                " stat, ruok ,,",
                words(&["stat", "ruok"]),
            ),
        ];
        for (key, text, expected) in cases {
            assert_eq!(
                parse(find(key).unwrap(), text),
                Ok(expected),
                "{key}={text}"
            );
        }
    }

    #[test]
    fn errors_name_the_problem_and_the_remedy() {
        let cases = [
            (
                "tickTime",
                "abc",
                "\"abc\" is not a whole number (milliseconds); the default is 3000",
            ),
            (
                "tickTime",
                "0x10",
                "\"0x10\" is not a whole number (milliseconds); the default is 3000",
            ),
            (
                "tickTime",
                "0",
                "0 (milliseconds) is too small; the least is 1; the default is 3000",
            ),
            (
                "clientPort",
                "65536",
                "65536 (port) is too large; the most is 65535",
            ),
            ("clientPort", "", "\"\" is not a whole number (port)"),
            (
                "tickTime",
                "2000 # ms",
                "\"2000 # ms\" is not a whole number (milliseconds); put the comment on a line of its own",
            ),
            (
                "clientPort",
                "\"2181\"",
                "\"\\\"2181\\\"\" is not a whole number (port); remove the quotes",
            ),
            (
                "standaloneEnabled",
                "yes",
                "\"yes\" is neither true nor false; write one of them",
            ),
            (
                "forceSync",
                "false",
                "\"false\" is neither yes nor no; write one of them",
            ),
            (
                "snapshotSizeFactor",
                "NaN",
                "\"NaN\" is not a number from -1000000000 to 1; the default is 0.33",
            ),
            (
                "peerType",
                "learner",
                "\"learner\" is not known; write \"participant\" or \"observer\"",
            ),
            ("dataDir", "", "is empty; write a path"),
        ];
        for (key, text, expected) in cases {
            assert_eq!(
                check(find(key).unwrap(), text),
                Err(expected.to_owned()),
                "{key}={text}"
            );
        }
    }

    #[test]
    fn bad_values_of_properties_are_replaced_as_in_java() {
        let cases = [
            (
                "skipACL",
                "true",
                "\"true\" is neither yes nor no; no is used, as in ZooKeeper",
                Some(Value::Flag(false)),
            ),
            (
                "forceSync",
                "false",
                "\"false\" is neither yes nor no; yes is used, as in ZooKeeper",
                Some(Value::Flag(true)),
            ),
            (
                "digest.enabled",
                "yes",
                "\"yes\" is neither true nor false; false is used, as in ZooKeeper",
                Some(Value::Flag(false)),
            ),
            (
                "admin.enableServer",
                "no",
                "\"no\" is neither true nor false; true is used, as in ZooKeeper",
                Some(Value::Flag(true)),
            ),
            (
                "snapCount",
                "100k",
                "\"100k\" is not a whole number; 100000 is used, as in ZooKeeper",
                Some(Value::Int(100_000)),
            ),
            (
                "jute.maxbuffer",
                "0",
                "0 (bytes) is too small; the least is 1; 1048575 is used, as in ZooKeeper",
                Some(Value::Int(1_048_575)),
            ),
            (
                "jute.maxbuffer.extrasize",
                "x",
                "\"x\" is not a whole number (bytes); the default is used, as in ZooKeeper",
                None,
            ),
            (
                "snapshot.compression.method",
                "zstd",
                "\"zstd\" is not known; the default is used, as in ZooKeeper",
                Some(Value::Text(String::new())),
            ),
        ];
        for (key, text, expected, value) in cases {
            let key = find(key).unwrap();
            let wrong = parse(key, text).unwrap_err();
            let expected = Substitute {
                value,
                text: expected.to_owned(),
            };
            assert_eq!(instead(key, wrong), Ok(expected), "{text}");
        }
        for (key, text) in [
            ("tickTime", "abc"),
            ("standaloneEnabled", "yes"),
            ("grevy.acceptLostMark", "yes"),
        ] {
            let key = find(key).unwrap();
            let wrong = parse(key, text).unwrap_err();
            assert_eq!(instead(key, wrong.clone()), Err(wrong), "{text}");
        }
    }

    #[test]
    fn long_values_are_cut() {
        assert_eq!(quoted(&"x".repeat(1000)).chars().count(), 83);
    }
}
