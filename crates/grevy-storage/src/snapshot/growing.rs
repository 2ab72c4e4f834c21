//! Lets other threads read a snapshot while it is being written.

use super::reader::{self, Fed, SnapshotError};
use crate::disk::{DiskError, DiskOp, File};
use crate::recovery::Rejected;
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// How far a snapshot is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Length {
    /// The file has so many bytes, and more will come.
    SoFar(u64),
    /// The file has all its bytes.
    Whole(u64),
    /// The writer is gone, and the file will never be whole.
    GivenUp,
}

/// The length of a snapshot, as its readers see it.
#[derive(Debug)]
pub(crate) struct Growth {
    length: Mutex<Length>,
    changed: Condvar,
    /// Number of reads that are under way.
    readers: AtomicUsize,
}

/// The writer's end of a [`Growth`]. Dropping it before the file is whole fails all readers.
#[derive(Debug)]
pub(super) struct Reporter(Arc<Growth>);

impl Reporter {
    pub(super) fn new() -> Self {
        Self(Arc::new(Growth {
            length: Mutex::new(Length::SoFar(0)),
            changed: Condvar::new(),
            readers: AtomicUsize::new(0),
        }))
    }

    pub(super) fn growth(&self) -> Arc<Growth> {
        self.0.clone()
    }

    /// Reports that the first `bytes` may be read.
    pub(super) fn grown(&self, bytes: u64) {
        self.set(Length::SoFar(bytes));
    }

    /// Reports that the file ends after `bytes`.
    pub(super) fn ended(&self, bytes: u64) {
        self.set(Length::Whole(bytes));
    }

    /// Fails all readers. Returns whether there are any: these may keep the file open for a while.
    pub(super) fn give_up(&self) -> bool {
        self.set(Length::GivenUp);
        self.0.readers.load(Ordering::SeqCst) > 0
    }

    fn set(&self, length: Length) {
        *self.0.lock() = length;
        self.0.changed.notify_all();
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        if matches!(*self.0.lock(), Length::Whole(_)) {
            return;
        }
        self.set(Length::GivenUp);
    }
}

impl Growth {
    /// Whether the file will never be whole.
    pub(crate) fn is_given_up(&self) -> bool {
        *self.lock() == Length::GivenUp
    }

    /// Like [`reader::read`], for the file that grows. Waits for the writer whenever that is behind.
    pub(crate) fn read(
        &self,
        file: &dyn File,
        path: &Path,
        sink: &mut dyn FnMut(&[u8]) -> Result<Fed, Rejected>,
    ) -> Result<(), SnapshotError> {
        self.readers.fetch_add(1, Ordering::SeqCst);
        let mut tail = Tail {
            growth: self,
            file,
            path,
            at: 0,
            failed: None,
        };
        let read = reader::read_from(&mut tail, sink);
        self.readers.fetch_sub(1, Ordering::SeqCst);
        match tail.failed {
            Some(error) => Err(SnapshotError::Disk(error)),
            None => read.map(drop),
        }
    }

    /// Waits until there are bytes behind the first `read`, or until none can come.
    fn beyond(&self, read: u64) -> Length {
        let is_behind = |length: &mut Length| *length == Length::SoFar(read);
        let length = self.changed.wait_while(self.lock(), is_behind);
        *length.unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, Length> {
        self.length.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A growing file as a stream. It remembers its own error, which decoders would hide.
struct Tail<'a> {
    growth: &'a Growth,
    file: &'a dyn File,
    path: &'a Path,
    at: u64,
    failed: Option<DiskError>,
}

impl Tail<'_> {
    fn next(&self, buf: &mut [u8]) -> Result<usize, DiskError> {
        if let Length::SoFar(end) | Length::Whole(end) = self.growth.beyond(self.at) {
            let left = usize::try_from(end - self.at).unwrap_or(usize::MAX);
            let (buf, _) = buf.split_at_mut(left.min(buf.len()));
            let read = self.file.read_at(buf, self.at)?;
            // A writer that gives up meanwhile empties the file.
            if !self.growth.is_given_up() {
                return Ok(read);
            }
        }
        let cause = io::Error::other("the snapshot was given up before its end");
        Err(DiskError::new(DiskOp::Read, self.path, cause))
    }
}

impl Read for Tail<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self.next(buf) {
            Ok(read) => {
                self.at += read as u64;
                Ok(read)
            }
            Err(error) => {
                let kind = error.cause.kind();
                self.failed = Some(error);
                Err(kind.into())
            }
        }
    }
}
