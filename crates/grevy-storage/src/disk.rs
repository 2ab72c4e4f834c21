//! Everything that this crate asks of a disk, and the real one.
//!
//! Nothing else here touches `std::fs`, so a simulated disk with crashes, torn writes and rot can
//! replace the real one. The code above relies on these rules, and no more:
//!
//! - a write, a length or a new name may be lost, wholly or sector by sector and in any order,
//!   until [`File::sync`] (data and length) or [`Disk::sync_dir`] (names) returned success;
//! - a sync that failed says nothing about what it covered, and neither does a later one;
//! - a sector of 512 bytes is written wholly or not at all.

mod access;
mod real;

pub use access::pass_on;
pub use real::RealDisk;

use grevy_proto::Zxid;
use std::any::Any;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Logs are written in blocks of this many bytes: the unit of file systems, and no less than the
/// sector of any disk.
pub const BLOCK: usize = 4096;

/// Access to directories and files. Every method is one operation.
pub trait Disk: Send + Sync {
    /// The names in `dir`, in no particular order; directories are left out.
    fn list(&self, dir: &Path) -> Result<Vec<String>, DiskError>;

    /// Creates `dir` and its missing parents, durably. An existing directory is fine.
    fn create_dir(&self, dir: &Path) -> Result<(), DiskError>;

    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> Result<Box<dyn File>, DiskError>;

    /// Opens a file for writes in whole blocks. They begin at multiples of [`BLOCK`], in the file
    /// and in memory, and are synced before anything depends on them. They may bypass the system's
    /// page cache.
    fn open_blocks(&self, path: &Path, mode: OpenMode) -> Result<Box<dyn File>, DiskError> {
        self.open(path, mode)
    }

    /// Opens a file that is read once, from its beginning to its end.
    fn open_stream(&self, path: &Path) -> Result<Box<dyn File>, DiskError> {
        self.open(path, OpenMode::Read)
    }

    /// Gives `from` the name `to` in the same directory, and replaces any file of that name.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError>;

    /// Gives a file that is never written to again a second name, `to`, which nothing has. Returns
    /// whether it has it: not every disk can, nor between any two directories.
    fn link(&self, _from: &Path, _to: &Path) -> bool {
        false
    }

    /// Removes a file.
    fn remove(&self, path: &Path) -> Result<(), DiskError>;

    /// Removes a file whose room nobody waits for. The room of a large one may become free bit by bit, so
    /// that the log has the disk meanwhile.
    fn remove_gently(&self, path: &Path) -> Result<(), DiskError> {
        self.remove(path)
    }

    /// Frees at once what is left of files that were removed gently, because the disk is full. Returns
    /// whether anything was.
    fn free_removed(&self) -> bool {
        false
    }

    /// Makes creations, renames and removals in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> Result<(), DiskError>;

    /// Holds `dir` for this process alone until the lock is dropped. If another process holds it,
    /// the error is of kind [`io::ErrorKind::WouldBlock`] and names the process.
    fn lock(&self, dir: &Path) -> Result<Lock, DiskError>;

    /// Returns a function that tells what has become of the directory that is at `dir` now.
    fn watch_dir(&self, _dir: &Path) -> Result<DirWatch, DiskError> {
        Ok(Arc::new(|| Place::Here))
    }

    /// Whether [`sync_dir`](Self::sync_dir) does anything for `dir`. Some network volumes have no
    /// such operation, and it succeeds there all the same.
    fn syncs_dir(&self, _dir: &Path) -> Result<bool, DiskError> {
        Ok(true)
    }

    /// Whether a second thread should read ahead. A simulated disk says no, so that its operations
    /// have one order.
    fn reads_ahead(&self) -> bool {
        false
    }
}

/// Tells what has become of a directory. See [`Disk::watch_dir`].
pub type DirWatch = Arc<dyn Fn() -> Place + Send + Sync>;

/// The state of a directory that a server uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// It is where it was.
    Here,
    /// It was deleted, and nothing has taken its place.
    Deleted,
    /// It was moved or replaced, its volume is missing, or the disk does not tell.
    Elsewhere,
}

/// An open file.
pub trait File: Send {
    /// Its length in bytes.
    fn len(&self) -> Result<u64, DiskError>;

    /// Whether it has no bytes.
    fn is_empty(&self) -> Result<bool, DiskError> {
        Ok(self.len()? == 0)
    }

    /// Reads at `offset` until `buf` is full or the file ends. Returns the number of bytes.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError>;

    /// Whether the next bytes are probably in memory, so that reading them does not wait for the disk.
    fn is_at_hand(&self) -> bool {
        false
    }

    /// Writes all of `data` at `offset`; a gap before it reads as zeros.
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), DiskError>;

    /// Cuts or extends (with zeros) to `len` bytes.
    fn set_len(&self, len: u64) -> Result<(), DiskError>;

    /// Makes data and length durable (`fdatasync`).
    fn sync(&self) -> Result<(), DiskError>;

    /// Whether the file has lost its name, so that the next start will not find it.
    fn is_deleted(&self) -> bool {
        false
    }

    /// Has the disk take `len` bytes that were written at `offset`, so that a later
    /// [`sync`](Self::sync) has little to do. Spares other files' syncs.
    fn settle(&self, _offset: u64, _len: u64) -> Result<(), DiskError> {
        self.sync()
    }

    /// The file's identity, which no copy of it has. `None`: the file system does not tell.
    fn id(&self) -> Option<FileId> {
        None
    }
}

/// The identity of a file. Names may change and contents grow; a copy is another file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileId {
    /// Its number in the file system.
    pub inode: u64,
    /// The time of its creation in ns since 1970, because numbers are reused; 0 if the file system
    /// does not keep it.
    pub born: u64,
}

impl FileId {
    /// Whether both are of one file, as far as they tell. A birth that is not known says nothing.
    pub fn is_same(self, other: Self) -> bool {
        let births_agree = self.born == other.born || self.born == 0 || other.born == 0;
        self.inode == other.inode && births_agree
    }
}

/// How to open a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// For reading; it must exist.
    Read,
    /// For reading and writing; it must exist.
    Write,
    /// For reading and writing; empty, new or not.
    Create,
}

/// Holds a directory until dropped; see [`Disk::lock`].
pub struct Lock(Option<Box<dyn Any + Send + Sync>>);

impl Lock {
    /// A lock that lasts as long as `guard`.
    pub fn new(guard: impl Any + Send + Sync) -> Self {
        Self(Some(Box::new(guard)))
    }

    /// No lock, because the file system has none.
    pub fn unsupported() -> Self {
        Self(None)
    }

    /// Whether other processes are kept out.
    pub fn is_held(&self) -> bool {
        self.0.is_some()
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Lock")
    }
}

/// An operation that failed.
#[derive(Debug, Clone)]
pub struct DiskError {
    /// The operation.
    pub op: DiskOp,
    /// The file or directory.
    pub path: PathBuf,
    /// The system's error.
    pub cause: Arc<io::Error>,
}

/// Names of operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DiskOp {
    /// [`Disk::list`]
    List,
    /// [`Disk::create_dir`]
    CreateDir,
    /// [`Disk::open`] of an existing file
    Open,
    /// [`Disk::open`] of a new or emptied file
    Create,
    /// [`Disk::rename`]
    Rename,
    /// [`Disk::remove`]
    Remove,
    /// [`Disk::sync_dir`]
    SyncDir,
    /// [`Disk::lock`]
    Lock,
    /// [`File::len`]
    Len,
    /// [`File::read_at`]
    Read,
    /// [`File::write_at`]
    Write,
    /// [`File::set_len`]
    SetLen,
    /// [`File::sync`]
    Sync,
}

impl DiskError {
    /// Creates the error for an operation on `path` that failed for `cause`.
    pub fn new(op: DiskOp, path: impl Into<PathBuf>, cause: io::Error) -> Self {
        Self {
            op,
            path: path.into(),
            cause: Arc::new(cause),
        }
    }

    /// Whether the disk is full, or the user's quota is used up.
    pub fn is_full(&self) -> bool {
        matches!(
            self.cause.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        )
    }

    /// Whether the file or directory is not there.
    pub fn is_not_found(&self) -> bool {
        self.cause.kind() == io::ErrorKind::NotFound
    }

    /// Whether this process may not do that.
    pub fn is_denied(&self) -> bool {
        self.cause.kind() == io::ErrorKind::PermissionDenied
    }

    /// Whether the file is a link to nowhere, or may not be read, although its directory lists it.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        self.is_not_found() || self.is_denied()
    }
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.op {
            DiskOp::List => "list",
            DiskOp::CreateDir => "create directory",
            DiskOp::Open => "open",
            DiskOp::Create => "create",
            DiskOp::Rename => "rename",
            DiskOp::Remove => "remove",
            DiskOp::SyncDir => "sync directory",
            DiskOp::Lock => "lock",
            DiskOp::Len => "get the length of",
            DiskOp::Read => "read",
            DiskOp::Write => "write",
            DiskOp::SetLen => "set the length of",
            DiskOp::Sync => "sync",
        };
        write!(f, "cannot {what} {}: {}", self.path.display(), self.cause)
    }
}

impl std::error::Error for DiskError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&*self.cause)
    }
}

/// Replaces `dir`/`name` by `content`. After a crash either the old or the new file is there; once
/// this has returned, the new one is, durably. `temporary` is a name in `dir` that no reader looks
/// at.
pub(crate) fn replace_file(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    temporary: &str,
    content: &[u8],
) -> Result<(), DiskError> {
    replace_file_with(disk, dir, name, temporary, &mut |_| content.to_vec())
}

/// Like [`replace_file`], with a content that depends on the new file.
pub(crate) fn replace_file_with(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    temporary: &str,
    content: &mut dyn FnMut(&dyn File) -> Vec<u8>,
) -> Result<(), DiskError> {
    let temporary = dir.join(temporary);
    let file = disk.open(&temporary, OpenMode::Create)?;
    file.write_at(&content(&*file), 0)?;
    file.sync()?;
    drop(file);
    disk.rename(&temporary, &dir.join(name))?;
    disk.sync_dir(dir)
}

/// Returns the first `limit` bytes of a file; `None` if it does not exist.
pub(crate) fn read_small(
    disk: &dyn Disk,
    path: &Path,
    limit: usize,
) -> Result<Option<Vec<u8>>, DiskError> {
    let file = match disk.open(path, OpenMode::Read) {
        Ok(file) => file,
        Err(error) if error.is_not_found() => return Ok(None),
        Err(error) => return Err(error),
    };
    let len = usize::try_from(file.len()?).unwrap_or(limit).min(limit);
    let mut content = vec![0; len];
    let read = file.read_at(&mut content, 0)?;
    content.truncate(read);
    Ok(Some(content))
}

/// Reads a note with one zxid, such as `0x2a`; `None` if there is no such file. Any other content counts as `damaged`.
pub(crate) fn read_zxid(
    disk: &dyn Disk,
    path: &Path,
    damaged: Zxid,
) -> Result<Option<Zxid>, DiskError> {
    const MAX_LEN: usize = 64;
    Ok(read_small(disk, path, MAX_LEN)?.map(|content| {
        let content = String::from_utf8_lossy(&content);
        let hex = content.trim().strip_prefix("0x");
        let zxid = hex.and_then(|hex| i64::from_str_radix(hex, 16).ok());
        zxid.map_or(damaged, Zxid)
    }))
}

/// Removes a file durably, if there is one.
pub(crate) fn remove_file(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), DiskError> {
    match disk.remove(&dir.join(name)) {
        Err(error) if !error.is_not_found() => Err(error),
        _ => disk.sync_dir(dir),
    }
}
