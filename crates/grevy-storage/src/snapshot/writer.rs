//! Writes a snapshot.

use super::Compression;
use super::growing::{Growth, Reporter};
use super::reader::{self, SnapshotError};
use super::snappy::{self, BlockWriter};
use super::trailer::{self, Trailers};
use crate::disk::{Disk, DiskError, DiskOp, File, OpenMode};
use crate::header;
use crate::names;
use crate::pace::PIECE;
use crate::recovery::Recover;
use flate2::write::GzEncoder;
use grevy_proto::Zxid;
use simd_adler32::Adler32;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes written at a time. The disk takes each at once, so that neither the last sync nor a sync of the
/// log meanwhile waits for a whole snapshot.
const CHUNK: usize = PIECE;
/// Bytes that the disk takes at a time if somebody waits for the snapshot.
const URGENT: u64 = 1 << 20;
/// Beginning of the names of unfinished snapshots; no Java server looks at them.
pub const UNFINISHED: &str = "grevy.snapshot.";

/// Writes a snapshot under a temporary name and renames it when it is whole and durable. An
/// unfinished one is removed by [`abort`](Self::abort), or at the next start. One that cannot be
/// begun, ended or renamed is removed at once, because a full disk needs the room.
pub struct SnapshotWriter {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    temporary: PathBuf,
    zxid: Zxid,
    compression: Compression,
    file: Box<dyn File>,
    output: Output,
    /// Over all uncompressed bytes.
    sum: Adler32,
    written: u64,
    /// Bytes that the disk has taken.
    settled: u64,
    /// Bytes that it takes at a time.
    step: u64,
    /// Tells those who read the file meanwhile how long it is.
    reporter: Reporter,
}

/// A snapshot that is whole and durable, but has no final name yet.
pub struct SealedSnapshot {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    temporary: PathBuf,
    path: PathBuf,
    zxid: Zxid,
    compression: Compression,
    bytes: u64,
}

impl SealedSnapshot {
    /// Hands the state in the file to `visitor`. The visitor's result is good only if this succeeds.
    pub fn read(&self, visitor: &mut dyn Recover) -> Result<(), SnapshotError> {
        visitor.begin(Some(self.zxid));
        if self.compression == Compression::None {
            visitor.snapshot_len(self.bytes);
        }
        let mut sink = |chunk: &[u8]| visitor.snapshot_chunk(chunk);
        reader::read(&*self.disk, &self.temporary, self.compression, &mut sink).map(drop)
    }

    /// Gives it its final name, durably.
    pub fn install(self) -> Result<SnapshotFile, DiskError> {
        let renamed = self.disk.rename(&self.temporary, &self.path);
        or_remove(&*self.disk, &self.temporary, renamed)?;
        self.disk.sync_dir(&self.dir)?;
        Ok(SnapshotFile {
            path: self.path,
            bytes: self.bytes,
        })
    }

    /// The directory for it, and the name that it gets there.
    pub(crate) fn place(&self) -> (&Path, &str) {
        let name = self.path.file_name().and_then(|name| name.to_str());
        (&self.dir, name.unwrap_or_default())
    }

    /// Removes it.
    pub fn discard(self) -> Result<(), DiskError> {
        self.disk.remove_gently(&self.temporary)
    }
}

/// A snapshot that has its final name and is durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotFile {
    /// Its path.
    pub path: PathBuf,
    /// Its size in bytes.
    pub bytes: u64,
}

/// Converts content into bytes of the file, and collects them until there is a chunk.
enum Output {
    Plain(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    Snappy(Box<BlockWriter>, Vec<u8>),
}

impl SnapshotWriter {
    /// Begins a snapshot in `dir` of the state at exactly `zxid`.
    pub fn begin(
        disk: Arc<dyn Disk>,
        dir: &Path,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<Self, DiskError> {
        let temporary = dir.join(format!("{UNFINISHED}{:x}", zxid.0));
        Self::begin_at(disk, temporary, dir, zxid, compression)
    }

    /// Like [`begin`](Self::begin), for a snapshot that comes from the leader. This server's own
    /// one at the same zxid may be under way beside it.
    pub(crate) fn begin_received(
        disk: Arc<dyn Disk>,
        dir: &Path,
        zxid: Zxid,
        compression: Compression,
        number: u32,
    ) -> Result<Self, DiskError> {
        let temporary = dir.join(format!("{UNFINISHED}received.{number}"));
        let mut writer = Self::begin_at(disk, temporary, dir, zxid, compression)?;
        writer.hurry();
        Ok(writer)
    }

    /// Has the disk take larger pieces from here on, because somebody waits for the snapshot.
    pub fn hurry(&mut self) {
        self.step = URGENT;
    }

    /// Takes [`hurry`](Self::hurry) back.
    pub fn slow_down(&mut self) {
        self.step = CHUNK as u64;
    }

    fn begin_at(
        disk: Arc<dyn Disk>,
        temporary: PathBuf,
        dir: &Path,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<Self, DiskError> {
        let opened = disk.open(&temporary, OpenMode::Create);
        let file = or_remove(&*disk, &temporary, opened)?;
        let mut writer = Self {
            disk,
            dir: dir.into(),
            temporary,
            zxid,
            compression,
            file,
            output: Output::new(compression),
            sum: Adler32::new(),
            written: 0,
            settled: 0,
            step: CHUNK as u64,
            reporter: Reporter::new(),
        };
        writer.write(&header::snapshot_header())?;
        Ok(writer)
    }

    /// Appends to the body: sessions, ACL table and nodes with the `/` that ends them.
    pub fn write(&mut self, body: &[u8]) -> Result<(), DiskError> {
        self.sum.write(body);
        self.put(body)
    }

    /// Ends the body, makes the file durable and gives it its final name.
    pub fn finish(self, trailers: Trailers) -> Result<SnapshotFile, DiskError> {
        self.seal(trailers)?.install()
    }

    /// Ends the body and makes the file durable, under a name that no recovery looks at.
    pub fn seal(mut self, trailers: Trailers) -> Result<SealedSnapshot, DiskError> {
        let ended = self.end(trailers).inspect_err(|_| self.part_readers());
        or_remove(&*self.disk, &self.temporary, ended)?;
        Ok(SealedSnapshot {
            path: self.dir.join(names::snapshot(self.zxid, self.compression)),
            zxid: self.zxid,
            compression: self.compression,
            disk: self.disk,
            dir: self.dir,
            temporary: self.temporary,
            bytes: self.written,
        })
    }

    fn end(&mut self, trailers: Trailers) -> Result<(), DiskError> {
        let mut end = Vec::new();
        trailer::put(trailers, &mut self.sum, &mut end);
        self.put(&end)?;
        let ended = self.output.end();
        ended.map_err(|cause| DiskError::new(DiskOp::Write, &self.temporary, cause))?;
        self.write_out()?;
        self.reporter.ended(self.written);
        self.file.sync()
    }

    /// Gives up and removes what was written.
    pub fn abort(self) -> Result<(), DiskError> {
        self.part_readers();
        // The room of an open file would become free at once when it is closed.
        drop(self.file);
        self.disk.remove_gently(&self.temporary)
    }

    /// Fails those who read the unfinished file, and frees its room. A full disk cannot wait until they close it.
    fn part_readers(&self) {
        if self.reporter.give_up() {
            // After an error, the room becomes free when they do.
            let _ = self.file.set_len(0);
        }
    }

    /// Bytes of the file so far, compressed.
    pub fn bytes_written(&self) -> u64 {
        self.written
    }

    /// The unfinished file, and how far it is written.
    pub(crate) fn growing(&self) -> (PathBuf, Arc<Growth>) {
        (self.temporary.clone(), self.reporter.growth())
    }

    fn put(&mut self, content: &[u8]) -> Result<(), DiskError> {
        let taken = self.output.write(content);
        taken.map_err(|cause| DiskError::new(DiskOp::Write, &self.temporary, cause))?;
        if self.output.bytes().len() >= CHUNK {
            self.write_out()?;
        }
        Ok(())
    }

    fn write_out(&mut self) -> Result<(), DiskError> {
        let bytes = self.output.bytes();
        match self.file.write_at(bytes, self.written) {
            // Files that were deleted just now may still take the room.
            Err(error) if error.is_full() && self.disk.free_removed() => {
                self.file.write_at(bytes, self.written)?;
            }
            written => written?,
        }
        self.written += bytes.len() as u64;
        bytes.clear();
        self.reporter.grown(self.written);
        if self.written - self.settled >= self.step {
            self.file
                .settle(self.settled, self.written - self.settled)?;
            self.settled = self.written;
        }
        Ok(())
    }
}

impl Output {
    fn new(compression: Compression) -> Self {
        match compression {
            Compression::None => Self::Plain(Vec::new()),
            Compression::Gzip => {
                Self::Gzip(GzEncoder::new(Vec::new(), flate2::Compression::fast()))
            }
            Compression::Snappy => {
                Self::Snappy(Box::new(BlockWriter::new()), snappy::HEADER.to_vec())
            }
        }
    }

    fn write(&mut self, content: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(out) => out.extend_from_slice(content),
            Self::Gzip(encoder) => encoder.write_all(content)?,
            Self::Snappy(blocks, out) => blocks.write(content, out)?,
        }
        Ok(())
    }

    /// Ends the output with the bytes that must follow the last content.
    fn end(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(_) => Ok(()),
            Self::Gzip(encoder) => encoder.try_finish(),
            Self::Snappy(blocks, out) => Ok(blocks.flush(out)?),
        }
    }

    fn bytes(&mut self) -> &mut Vec<u8> {
        match self {
            Self::Plain(out) | Self::Snappy(_, out) => out,
            Self::Gzip(encoder) => encoder.get_mut(),
        }
    }
}

/// Removes the unfinished file if the last step has failed. If that fails too, the next start
/// removes it.
fn or_remove<T>(
    disk: &dyn Disk,
    temporary: &Path,
    done: Result<T, DiskError>,
) -> Result<T, DiskError> {
    if done.is_err() {
        let _ = disk.remove(temporary);
    }
    done
}

/// Whether a file of that name is a snapshot that Grevy did not finish.
pub(crate) fn is_leftover(name: &str) -> bool {
    name.starts_with(UNFINISHED)
}
