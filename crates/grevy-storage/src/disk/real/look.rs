//! Looks at directories without changing anything there.

use super::{LOCK_FILE, RealDisk, is_unsupported};
use crate::disk::{DiskError, DiskOp, Lock};
use rustix::fs::{Access, access};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

impl RealDisk {
    /// Returns the id of the process that holds `dir` ([`Disk::lock`](crate::Disk::lock)), or an
    /// empty text if the id is not known. `None`: nobody holds it.
    pub fn holder(&self, dir: &Path) -> Result<Option<String>, DiskError> {
        Ok(self.keep_servers_out(dir)?.err())
    }

    /// Keeps servers from taking `dir` until the lock is dropped, or returns its [holder](Self::holder).
    /// Creates no file, so a directory that no server has ever taken stays open.
    pub fn keep_servers_out(&self, dir: &Path) -> Result<Result<Lock, String>, DiskError> {
        let path = dir.join(LOCK_FILE);
        let fail = |cause| DiskError::new(DiskOp::Lock, dir, cause);
        let file = match fs::File::open(&path) {
            Ok(file) => file,
            Err(cause)
                if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return Ok(Ok(Lock::unsupported()));
            }
            Err(cause) => return Err(fail(cause)),
        };
        match file.try_lock_shared() {
            Ok(()) => Ok(Ok(Lock::new(file))),
            Err(fs::TryLockError::WouldBlock) => {
                let holder = fs::read_to_string(&path).unwrap_or_default();
                Ok(Err(holder.trim().to_owned()))
            }
            Err(fs::TryLockError::Error(cause)) if is_unsupported(&cause) => {
                Ok(Ok(Lock::unsupported()))
            }
            Err(fs::TryLockError::Error(cause)) => Err(fail(cause)),
        }
    }

    /// Checks that this process may write to `dir`, or create it if it is missing and `create` is
    /// true.
    pub fn check_access(&self, dir: &Path, create: bool) -> Result<(), DiskError> {
        let existing = dir.ancestors().find(|dir| dir.symlink_metadata().is_ok());
        // A relative path may begin in the current directory.
        let existing = match existing {
            Some(existing) if !existing.as_os_str().is_empty() => existing,
            _ => Path::new("."),
        };
        if !create && let Err(cause) = fs::read_dir(dir) {
            return Err(DiskError::new(DiskOp::List, dir, cause));
        }
        let (op, cause) = if !existing.is_dir() {
            (DiskOp::CreateDir, Some(ErrorKind::NotADirectory.into()))
        } else {
            let may = access(existing, Access::WRITE_OK | Access::EXEC_OK);
            (DiskOp::Create, may.err().map(io::Error::from))
        };
        match cause {
            Some(cause) => Err(DiskError::new(op, existing, cause)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Disk as _;

    #[test]
    fn a_look_names_the_process_that_holds_a_directory() {
        let dir = std::env::temp_dir().join(format!("grevy-look-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a directory for the test");
        assert_eq!(RealDisk.holder(&dir).expect("readable"), None);
        assert_eq!(fs::read_dir(&dir).expect("readable").count(), 0);
        let lock = RealDisk.lock(&dir).expect("nobody has it");
        let holder = RealDisk.holder(&dir).expect("readable");
        assert_eq!(holder, Some(std::process::id().to_string()));
        drop(lock);
        assert_eq!(RealDisk.holder(&dir).expect("readable"), None);
        let kept = RealDisk.keep_servers_out(&dir).expect("readable");
        assert!(kept.is_ok() && RealDisk.lock(&dir).is_err());
        let missing = dir.join("a/b");
        assert!(RealDisk.check_access(&missing, true).is_ok());
        assert!(
            RealDisk
                .check_access(&missing, false)
                .is_err_and(|error| error.is_not_found())
        );
        let below_a_file = dir.join(LOCK_FILE).join("a");
        let error = RealDisk
            .check_access(&below_a_file, true)
            .expect_err("it is a file");
        assert_eq!(error.cause.kind(), ErrorKind::NotADirectory);
        fs::remove_dir_all(dir).expect("an own directory");
    }
}
