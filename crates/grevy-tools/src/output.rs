//! Formats results: as text for people, or as JSON for programs, one object per line.

use crate::znodes::connection::COMMON;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::{Args, ValueEnum};
use grevy_cli::acl;
use grevy_proto::{Acl, SessionId, StatPersisted};
use grevy_tree::EphemeralType;
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use std::io::{self, Write};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Args)]
pub struct Output {
    /// Output format: text for people, or JSON, one object per line.
    #[arg(
        long,
        value_name = "FORMAT",
        value_enum,
        default_value_t,
        help_heading = COMMON,
        display_order = 900
    )]
    output: Format,
}

/// Output formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Format {
    /// Text for people.
    #[default]
    Text,
    /// JSON for programs.
    Json,
}

impl Output {
    /// Returns true if the output is JSON.
    pub fn is_json(self) -> bool {
        self.output == Format::Json
    }
}

/// Prints a JSON object on one line.
pub fn line(out: &mut dyn Write, value: &Value) -> io::Result<()> {
    writeln!(out, "{value}")
}

/// Adds a znode's data to an object: as `data` if it is text, else as `dataBase64`. Null stays
/// null.
pub fn put_data(object: &mut Map<String, Value>, data: Option<&[u8]>) {
    match data.map(|data| (data, std::str::from_utf8(data))) {
        None => object.insert("data".to_owned(), Value::Null),
        Some((_, Ok(text))) => object.insert("data".to_owned(), text.into()),
        Some((data, Err(_))) => object.insert("dataBase64".to_owned(), BASE64.encode(data).into()),
    };
}

/// Reads the data that [`put_data`] added.
pub fn take_data(object: &Map<String, Value>) -> Result<Option<Vec<u8>>, String> {
    let wrong = |key: &str, value: &Value| {
        let kind = match value {
            Value::Number(_) => "a number",
            Value::Bool(_) => "true or false",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
            Value::Null | Value::String(_) => "null",
        };
        Err(format!("{key} is {kind}; it must be a string or null"))
    };
    match (object.get("data"), object.get("dataBase64")) {
        (Some(_), Some(_)) => Err("data and dataBase64 cannot be used together".to_owned()),
        (None | Some(Value::Null), None) | (None, Some(Value::Null)) => Ok(None),
        (Some(Value::String(text)), None) => Ok(Some(text.clone().into_bytes())),
        (None, Some(Value::String(text))) => BASE64
            .decode(text)
            .map(Some)
            .map_err(|error| format!("dataBase64 is not base64: {error}")),
        (Some(value), None) => wrong("data", value),
        (None, Some(value)) => wrong("dataBase64", value),
    }
}

/// Formats data as one line of text: quoted, or in base64 if it is not UTF-8.
pub fn data_text(data: Option<&[u8]>) -> String {
    match data.map(|data| (data, std::str::from_utf8(data))) {
        None => "null".to_owned(),
        Some((_, Ok(text))) => format!("{text:?}"),
        Some((data, Err(_))) => format!("base64:{}", BASE64.encode(data)),
    }
}

/// Formats an access control list as `scheme:id:perms,…`.
pub fn acl_text(list: &[Acl]) -> String {
    let entries: Vec<_> = list.iter().map(acl::entry).collect();
    entries.join(",")
}

/// Formats an access control list as a JSON array of `scheme:id:perms`.
pub fn acl_json(list: &[Acl]) -> Value {
    list.iter().map(acl::entry).collect::<Vec<_>>().into()
}

/// Formats a time in ms since 1970 as RFC 3339 in UTC.
pub fn time(ms: i64) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(time) => format!("{time:.3}"),
        // The time is after the year 9999.
        Err(_) => format!("{ms} ms"),
    }
}

/// Names the kind of a znode, from its ephemeral owner.
pub fn kind(owner: i64) -> String {
    match EphemeralType::of(owner, true, false) {
        EphemeralType::Persistent => "-".to_owned(),
        EphemeralType::Ephemeral(session) => format!("ephemeral {session}"),
        EphemeralType::Container => "container".to_owned(),
        EphemeralType::Ttl(ttl) => format!("ttl {ttl} ms"),
    }
}

/// Adds the fields of a stored Stat.
pub fn put_stat(object: &mut Map<String, Value>, stat: &StatPersisted) {
    let fields = [
        ("czxid", json!(stat.czxid.to_string())),
        ("mzxid", json!(stat.mzxid.to_string())),
        ("pzxid", json!(stat.pzxid.to_string())),
        ("ctime", json!(stat.ctime)),
        ("mtime", json!(stat.mtime)),
        ("version", json!(stat.version)),
        ("cversion", json!(stat.cversion)),
        ("aversion", json!(stat.aversion)),
        (
            "ephemeralOwner",
            json!(SessionId(stat.ephemeral_owner).to_string()),
        ),
    ];
    object.extend(fields.map(|(name, value)| (name.to_owned(), value)));
}

/// Prints a message on standard error if that is possible, but does not wait for a stopped terminal or a full pipe. A session's
/// thread has to ping, and a failed `eprintln!` would end the process. The result's sender is dropped when the message is done with.
pub(crate) fn say_apart(text: String) -> Receiver<()> {
    /// Number of waiting messages from which on further ones are left out.
    const MOST_WAITING: usize = 8;
    /// Has a clone for each waiting message.
    static WAITING: LazyLock<Arc<()>> = LazyLock::new(Arc::default);
    let (done, is_done) = channel();
    if Arc::strong_count(&WAITING) <= MOST_WAITING {
        let place = WAITING.clone();
        // Without a thread, the message is left out.
        drop(std::thread::Builder::new().spawn(move || {
            let _ = writeln!(io::stderr(), "grevy: {text}");
            drop((place, done));
        }));
    }
    is_done
}

/// Like [`say_apart`], but waits a second at most for the message to be printed. A reader that hangs must not keep a
/// command running, a lock held, or signals unanswered.
pub(crate) fn say(text: String) {
    let _ = say_apart(text).recv_timeout(Duration::from_secs(1));
}
