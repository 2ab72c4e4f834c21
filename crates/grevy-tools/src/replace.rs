//! Replaces a file as a whole, or not at all.

use grevy_storage::disk::pass_on;
use grevy_storage::pace::settle;
use grevy_storage::{Disk as _, RealDisk};
use std::fs::{self, File, TryLockError};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// New content for a file. Stored in a temporary file until [`finish`](Self::finish) replaces the
/// old file. If dropped before, the old file stays as it was.
pub struct Replacement {
    file: BufWriter<File>,
    /// The temporary file and the file to replace. `None` if the content is written directly.
    places: Option<(PathBuf, PathBuf)>,
}

impl Replacement {
    /// Starts without content. Devices and pipes are written directly, because they cannot be
    /// replaced.
    pub fn of(path: &Path) -> io::Result<Self> {
        // Follows a link, so that the link itself is not replaced.
        let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let old = fs::metadata(&target).ok();
        if old.as_ref().is_some_and(|old| !old.is_file()) {
            return Ok(Self {
                file: BufWriter::new(File::options().write(true).open(&target)?),
                places: None,
            });
        }
        if old.is_some() {
            // Fails if the user may not write the old file.
            drop(File::options().write(true).open(&target)?);
        }
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        let temporary = target.with_file_name(format!(".{name}.grevy-{}", std::process::id()));
        // A new file may be read by whom the user's umask lets.
        let mode = if old.is_some() { 0o600 } else { 0o666 };
        let file = BufWriter::new(create(&temporary, mode)?);
        let replacement = Self {
            file,
            places: Some((temporary, target)),
        };
        if let Some(old) = old {
            pass_on(&old, replacement.file.get_ref())?;
        }
        Ok(replacement)
    }

    /// Returns the temporary file, to delete it if this process has to end at once.
    pub fn temporary(&self) -> Option<PathBuf> {
        self.places.as_ref().map(|(temporary, _)| temporary.clone())
    }

    /// Has the disk take `len` bytes from `offset` on, which leaves less to do to [`finish`](Self::finish).
    pub fn settle(&mut self, offset: u64, len: u64) -> io::Result<()> {
        self.file.flush()?;
        match self.places {
            Some(_) => settle(self.file.get_ref(), offset, len),
            None => Ok(()),
        }
    }

    /// Makes the content durable, and gives the file another name in the same directory.
    pub fn finish_as(mut self, path: &Path) -> io::Result<()> {
        if let Some((_, target)) = &mut self.places {
            path.clone_into(target);
        }
        self.finish()
    }

    /// Replaces the old file, and makes content and name durable.
    pub fn finish(mut self) -> io::Result<()> {
        self.file.flush()?;
        if let Some((temporary, target)) = &self.places {
            self.file.get_ref().sync_all()?;
            fs::rename(temporary, target)?;
            let folder = target.parent().filter(|it| !it.as_os_str().is_empty());
            let synced = sync_names(folder.unwrap_or(Path::new(".")));
            self.places = None;
            return synced;
        }
        Ok(())
    }
}

/// Makes the names in a folder durable, unless the user may only write there.
fn sync_names(folder: &Path) -> io::Result<()> {
    match RealDisk.sync_dir(folder) {
        Err(error) if error.is_denied() => Ok(()),
        synced => synced.map_err(io::Error::other),
    }
}

/// Creates a temporary file, and locks it. In a container, process ids repeat, so a process that was
/// killed may have left a file of the same name.
fn create(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(mode);
    let file = match options.open(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let left = File::options().write(true).open(path)?;
            if let Err(TryLockError::WouldBlock) = left.try_lock() {
                let text = "another process is writing it now";
                return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
            }
            fs::remove_file(path)?;
            options.open(path)?
        }
        file => file?,
    };
    // Some file systems have no locks.
    let _ = file.try_lock();
    Ok(file)
}

impl Write for Replacement {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if let Some((temporary, _)) = &self.places {
            // Ignores errors: the caller already reports why the file was not finished.
            let _ = fs::remove_file(temporary);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::env;

    #[test]
    fn old_file_stays_until_the_new_one_is_finished() {
        let dir = env::temp_dir().join(format!("grevy-replace-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a directory for the test");
        let path = dir.join("file");
        fs::write(&path, "old").expect("a file for the test");
        let content = || fs::read_to_string(&path).expect("it is there");
        let files = || fs::read_dir(&dir).expect("it is there").count();
        let mut given_up = Replacement::of(&path).expect("it can be written");
        given_up.write_all(b"new").expect("there is room");
        assert_eq!((content().as_str(), files()), ("old", 2));
        drop(given_up);
        assert_eq!((content().as_str(), files()), ("old", 1));
        let mut finished = Replacement::of(&path).expect("it can be written");
        finished.write_all(b"new").expect("there is room");
        finished.finish().expect("it can be renamed");
        assert_eq!((content().as_str(), files()), ("new", 1));
        fs::remove_dir_all(&dir).expect("it can be removed");
    }

    #[test]
    fn files_that_killed_processes_left_are_replaced() {
        let dir = env::temp_dir().join(format!("grevy-replace-left-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a directory for the test");
        let path = dir.join("file");
        let first = Replacement::of(&path).expect("it can be written");
        let left = first.temporary().expect("it has one");
        let why = Replacement::of(&path).err().expect("it is being written");
        assert_eq!(why.to_string(), "another process is writing it now");
        drop(first);
        fs::write(&left, "a part").expect("a file for the test");
        let mut second = Replacement::of(&path).expect("nobody is writing it");
        second.write_all(b"new").expect("there is room");
        second.finish().expect("it can be renamed");
        assert_eq!(fs::read_to_string(&path).expect("it is there"), "new");
        fs::remove_dir_all(&dir).expect("it can be removed");
    }
}
