//! The files of Kerberos, and where they usually are.

use crate::conf::{Conf, Include};
use crate::keytab::Keytab;
use crate::login::{FileLocation, without_type};
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use std::env;
use std::io;
use std::path::{Path, PathBuf};

/// Most files that one `krb5.conf` may include, and the size of the largest.
const MAX_INCLUDES: usize = 100;
const MAX_LEN: usize = 4 << 20;

/// A file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileError {
    /// The file.
    pub path: PathBuf,
    /// The reason, with the step that helps.
    pub why: String,
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.why)
    }
}

impl core::error::Error for FileError {}

impl FileError {
    pub(super) fn new(path: &Path, why: impl ToString) -> Self {
        Self {
            path: path.to_owned(),
            why: why.to_string(),
        }
    }

    pub(super) fn io(path: &Path, error: &io::Error) -> Self {
        let why = match error.kind() {
            io::ErrorKind::NotFound => "the file is missing".to_string(),
            io::ErrorKind::PermissionDenied => {
                format!("{error}; give the file to the user that runs this program, with chown")
            }
            _ => error.to_string(),
        };
        Self::new(path, why)
    }
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the name of `krb5.conf`. `named`: the property `java.security.krb5.conf`.
pub fn conf_path(named: Option<&str>) -> PathBuf {
    let list = variable("KRB5_CONFIG");
    let first = list.as_deref().and_then(|list| list.split(':').next());
    named.or(first).unwrap_or("/etc/krb5.conf").into()
}

/// Reads `krb5.conf` and the files that it includes. `read` returns a file's bytes; `None`: the file
/// is missing.
///
/// # Errors
///
/// If a file cannot be read. `Ok(None)`: there is no `krb5.conf`.
pub fn read_conf(
    path: &Path,
    read: &dyn Fn(&Path) -> io::Result<Option<Vec<u8>>>,
) -> Result<Option<Conf>, FileError> {
    let mut conf = Conf::default();
    let mut files = ConfFiles { read, count: 0 };
    Ok(files.add(path, &mut conf)?.then_some(conf))
}

/// Reads the files of one configuration.
struct ConfFiles<'a> {
    read: &'a dyn Fn(&Path) -> io::Result<Option<Vec<u8>>>,
    count: usize,
}

impl ConfFiles<'_> {
    /// Adds a file's settings, and those of included files in their place. Returns whether the file exists.
    fn add(&mut self, path: &Path, conf: &mut Conf) -> Result<bool, FileError> {
        let Some(bytes) = (self.read)(path).map_err(|error| FileError::io(path, &error))? else {
            return Ok(false);
        };
        self.count += 1;
        if self.count > MAX_INCLUDES || bytes.len() > MAX_LEN {
            return Err(FileError::new(path, "too much is included"));
        }
        let text = String::from_utf8_lossy(&bytes);
        let mut included = Ok(());
        let added = conf.add_including(&text, &mut |conf, include| {
            if included.is_ok() {
                included = self.include(include, conf);
            }
        });
        included?;
        added.map_err(|error| FileError::new(path, error))?;
        Ok(true)
    }

    fn include(&mut self, include: Include<'_>, conf: &mut Conf) -> Result<(), FileError> {
        let paths = match include {
            Include::File(file) => Vec::from([file.into()]),
            Include::Folder(folder) => files_in(Path::new(folder)),
        };
        for path in paths {
            if !self.add(&path, conf)? {
                return Err(FileError::new(&path, "the file is missing"));
            }
        }
        Ok(())
    }
}

/// The files whose names MIT Kerberos accepts, in the order of their names.
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let is_included = |path: &PathBuf| {
        let name = path.file_name().map(|name| name.to_string_lossy());
        name.is_some_and(|name| {
            name.chars().all(is_plain) || (name.ends_with(".conf") && !name.starts_with('.'))
        })
    };
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    let mut files: Vec<_> = paths
        .filter(is_included)
        .filter(|path| path.is_file())
        .collect();
    files.sort();
    files
}

/// Returns the name of a keytab, by default the one that Java uses.
pub fn keytab_path(place: &FileLocation, conf: &Conf) -> PathBuf {
    match (place, &conf.keytab) {
        (FileLocation::Named(path), _) => path.into(),
        (FileLocation::Usual, Some(path)) => without_type(path).into(),
        (FileLocation::Usual, None) => {
            Path::new(&variable("HOME").unwrap_or_default()).join("krb5.keytab")
        }
    }
}

/// Reads a keytab.
///
/// # Errors
///
/// If the file is missing or is none.
pub fn read_keytab(path: &Path) -> Result<Keytab, FileError> {
    let bytes = std::fs::read(path).map_err(|error| FileError::io(path, &error))?;
    Keytab::parse(&bytes).map_err(|error| FileError::new(path, error))
}

/// Returns the name of a ticket cache, by default the one that `kinit` writes.
///
/// # Errors
///
/// If the cache is not in a file.
pub fn cache_path(place: &FileLocation, conf: &Conf) -> Result<PathBuf, FileError> {
    let user = rustix::process::getuid().as_raw().to_string();
    let name = match place {
        FileLocation::Named(path) => return Ok(path.into()),
        FileLocation::Usual => variable("KRB5CCNAME").or_else(|| conf.cache.clone()),
    };
    let name = name.unwrap_or_else(|| "/tmp/krb5cc_%{uid}".to_string());
    let name = name.replace("%{uid}", &user).replace("%{euid}", &user);
    match name.split_once(':') {
        Some(("FILE", path)) => Ok(path.into()),
        Some((kind, _)) if kind.bytes().all(|byte| byte.is_ascii_uppercase()) => {
            let why = "this ticket cache is not a file; run \"export \
                       KRB5CCNAME=FILE:/tmp/krb5cc_$(id -u)\" and kinit";
            Err(FileError::new(Path::new(&name), why))
        }
        _ => Ok(name.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(main: &str) -> Result<Option<Conf>, FileError> {
        read_conf(Path::new("/main"), &|path| {
            Ok(match path.to_str() {
                Some("/main") => Some(main.into()),
                Some("/more") => Some(b"[libdefaults]\ndefault_realm = MORE".into()),
                _ => None,
            })
        })
    }

    #[test]
    fn included_settings_count_where_their_file_is_named() {
        let own = "[libdefaults]\ndefault_realm = MAIN\n";
        for (text, expected) in [
            (format!("include /more\n{own}"), "MORE"),
            (format!("{own}include /more"), "MAIN"),
        ] {
            let conf = read(&text).unwrap().unwrap();
            assert_eq!(conf.default_realm.as_deref(), Some(expected));
        }
    }

    #[test]
    fn missing_and_endless_includes_are_refused() {
        let errors = ["include /gone", "include /main"].map(|text| read(text).unwrap_err());
        let expected = ["/gone: the file is missing", "/main: too much is included"];
        assert_eq!(errors.map(|error| error.to_string()), expected);
    }
}
