//! The file `.grevy.json`, in which `config get` records the files that it wrote to a folder. The
//! next `get` uses the record to tell apart files of deleted znodes and files that people made or
//! edited.

use crate::exit::Failure;
use crate::replace::Replacement;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, Value, json};
use sha1::Digest;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

/// Name of the record. No znode's file may have this name.
pub const NAME: &str = ".grevy.json";

/// Names of the written files in the folder, each with a hash of its content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Baseline {
    path: String,
    files: Map<String, Value>,
    /// True while `config get` changes the folder, and if that failed.
    is_unfinished: bool,
}

impl Baseline {
    /// An empty record for the subtree at `path`.
    pub fn new(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            ..Self::default()
        }
    }

    /// The record to write before the folder is changed to the subtree at `path`.
    pub fn unfinished(&self, path: &str) -> Self {
        Self {
            path: path.to_owned(),
            files: self.files.clone(),
            is_unfinished: true,
        }
    }

    /// The subtree that this is the record of.
    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// Returns true if this is the record of the subtree at `path`.
    pub fn is_of(&self, path: &str) -> bool {
        self.path == path
    }

    /// Returns true if files of znodes may be missing.
    pub fn is_unfinished(&self) -> bool {
        self.is_unfinished
    }

    /// Reads the record from `folder`. Returns `None` if there is none.
    pub fn read(folder: &Path) -> Result<Option<Self>, Failure> {
        let file = folder.join(NAME);
        let text = match fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Failure::file(&file, "read", &error)),
        };
        let damaged = || {
            let file = file.display();
            Failure::usage(format!(
                "{file} is damaged; it lists the files that grevy config get wrote; delete it, and \
                 all files there count as your own"
            ))
        };
        let value: Value = serde_json::from_str(&text).map_err(|_| damaged())?;
        let files = value.get("files").and_then(Value::as_object);
        Ok(Some(Self {
            path: value["path"].as_str().ok_or_else(damaged)?.to_owned(),
            files: files.ok_or_else(damaged)?.clone(),
            is_unfinished: value["unfinished"] == true,
        }))
    }

    /// Writes the record to `folder`.
    pub fn write(&self, folder: &Path) -> Result<(), Failure> {
        let file = folder.join(NAME);
        let mut value = json!({"path": self.path, "files": self.files});
        if self.is_unfinished {
            value["unfinished"] = true.into();
        }
        let text = format!("{value:#}\n");
        let written = Replacement::of(&file).and_then(|mut replacement| {
            replacement.write_all(text.as_bytes())?;
            replacement.finish()
        });
        written.map_err(|error| Failure::file(&file, "write", &error))
    }

    /// Records the data of a file.
    pub fn note(&mut self, name: &str, data: &[u8]) {
        self.files.insert(name.to_owned(), hash(data).into());
    }

    /// Returns true if this file, or one in a folder of this name, was written.
    pub fn knows(&self, name: &str) -> bool {
        let is_below = |file: &String| {
            let rest = file.strip_prefix(name);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        self.files.keys().any(is_below)
    }

    /// Returns true if a file still has the data that was written.
    pub fn is_unchanged(&self, name: &str, data: &[u8]) -> bool {
        self.files
            .get(name)
            .is_some_and(|known| *known == hash(data))
    }

    /// The names of all files.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }
}

/// Returns a hash of a file's content, as text.
pub fn hash(data: &[u8]) -> String {
    BASE64.encode(sha1::Sha1::digest(data))
}
