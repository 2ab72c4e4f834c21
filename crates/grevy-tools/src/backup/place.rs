//! A place with backups: a folder, or a part of a bucket in an S3-compatible store.

use super::scratch::Scratch;
use super::store::Store;
use crate::exit::Failure;
use crate::interrupt;
use grevy_storage::{Disk, RealDisk};
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The beginning of an address in a store.
pub const SCHEME: &str = "s3://";

/// Files and directories to remove if a signal ends this process. A backup and a copy of the log may both have some.
/// Their names repeat, so the set stays small.
static UNFINISHED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A file in a place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// Its name in its folder.
    pub name: String,
    /// Its length in bytes.
    pub bytes: u64,
    /// When it was written.
    pub written: Timestamp,
}

/// A place with backups.
pub enum Place {
    /// A folder.
    Folder(PathBuf),
    /// A store, and the directory for files on their way.
    Store(Box<Store>, Scratch),
}

/// Removes a file, and waits until its room is free. A server may be writing to the same disk.
pub fn remove(path: &Path) -> Result<(), Failure> {
    let removed = RealDisk.remove_gently(path);
    RealDisk.wait_for_room();
    removed.map_err(|error| Failure::file(path, "delete", &error.cause))
}

/// Ignores poisoning: no panic can leave the set half changed.
fn unfinished_paths() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    UNFINISHED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Removes the paths that [`Place::tidy_at_end`] has noted.
pub fn tidy() {
    for path in unfinished_paths().iter() {
        // Ignores errors, because the process ends.
        let _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
    }
}

impl Place {
    /// Opens a folder, or `s3://BUCKET/PREFIX`.
    pub fn open(address: &str) -> Result<Self, Failure> {
        if let Some(rest) = address.strip_prefix(SCHEME) {
            let store = Box::new(Store::open(rest)?);
            return Ok(Self::Store(store, Scratch::new()?));
        }
        match Path::new(address).is_dir() {
            true => Ok(Self::Folder(address.into())),
            false => Err(Failure::usage(format!(
                "{address} is no directory; check the path, or create it for a first backup"
            ))),
        }
    }

    /// Returns the address of a file, for people.
    pub fn show(&self, name: &str) -> String {
        match self {
            Self::Folder(folder) => folder.join(name).display().to_string(),
            Self::Store(store, _) => store.show(name),
        }
    }

    /// The directory in which new files are written, each with the name that it will have in the place.
    /// They count only after [`publish`](Self::publish).
    pub fn desk(&self) -> &Path {
        match self {
            Self::Folder(folder) => folder,
            Self::Store(_, scratch) => scratch.path(),
        }
    }

    /// Adds a file that was finished on the desk.
    pub fn publish(&self, name: &str) -> Result<(), Failure> {
        let Self::Store(store, scratch) = self else {
            return Ok(());
        };
        let path = scratch.path().join(name);
        store.put(name, &path)?;
        remove(&path)
    }

    /// Returns the path of a file that can be read. A store's file is copied.
    pub fn local(&self, name: &str) -> Result<PathBuf, Failure> {
        match self {
            Self::Folder(folder) => Ok(folder.join(name)),
            Self::Store(store, scratch) => {
                let path = scratch.path().join(name.replace('/', "."));
                store.get(name, &path)?;
                Ok(path)
            }
        }
    }

    /// Ends the use of a path that [`local`](Self::local) returned, to save room.
    pub fn release(&self, path: &Path) {
        if let Self::Store(..) = self {
            // Ignores errors: the whole directory is removed at the end.
            let _ = remove(path);
        }
    }

    /// Lists the files in a folder of the place; the place itself has the name "".
    pub fn list(&self, folder: &str) -> Result<Vec<Item>, Failure> {
        let directory = match self {
            Self::Folder(directory) => directory.join(folder),
            Self::Store(store, _) => return store.list(folder),
        };
        let failed = |error: io::Error| Failure::file(&directory, "read", &error);
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !folder.is_empty() => {
                return Ok(Vec::new());
            }
            entries => entries.map_err(failed)?,
        };
        let mut items = Vec::new();
        for entry in entries {
            let entry = entry.map_err(failed)?;
            // A piece that the list lacks would make the log behind it look useless, so its link counts even without the file.
            let metadata = match fs::metadata(entry.path()).or_else(|_| entry.metadata()) {
                // Another process may delete old backups meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                found => found.map_err(|error| Failure::file(&entry.path(), "read", &error))?,
            };
            if (metadata.is_file() || (metadata.is_symlink() && !folder.is_empty()))
                && let Ok(name) = entry.file_name().into_string()
            {
                items.push(Item {
                    name,
                    bytes: metadata.len(),
                    written: metadata
                        .modified()
                        .map_err(failed)?
                        .try_into()
                        .unwrap_or_default(),
                });
            }
        }
        Ok(items)
    }

    /// Deletes a file.
    pub fn delete(&self, name: &str) -> Result<(), Failure> {
        match self {
            Self::Folder(folder) => remove(&folder.join(name)),
            Self::Store(store, _) => store.delete(name),
        }
    }

    /// Removes files that this process makes, and `unfinished`, if a signal ends it.
    pub fn tidy_at_end(&self, unfinished: Option<PathBuf>) -> Result<(), Failure> {
        let scratch = match self {
            Self::Folder(_) => None,
            Self::Store(_, scratch) => Some(scratch.path().to_owned()),
        };
        unfinished_paths().extend(unfinished.into_iter().chain(scratch));
        interrupt::listen(tidy)
    }
}
