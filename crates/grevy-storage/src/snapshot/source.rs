//! The uncompressed bytes of a snapshot file, in order.

use super::Compression;
use super::snappy;
use crate::disk::{Disk, DiskError, File};
use crate::pace::{self, Pace};
use flate2::read::GzDecoder;
use std::io::{self, Read};
use std::path::Path;
use std::sync::mpsc;
use std::thread;

/// Bytes that are read at a time from the disk.
const CHUNK: usize = 1 << 20;
/// Bytes that are read at a time from memory. They stay in the processor's cache until they are decoded.
/// Loading a tree takes a tenth less processor time than with a [`CHUNK`] at a time from another thread.
const PIECE: usize = 1 << 16;
/// File size from which on another thread reads ahead.
const AHEAD_FROM: u64 = 4 << 20;
/// Most chunks that it may be ahead.
const AHEAD: usize = 4;

/// Reason why no more bytes come.
pub(super) enum SourceError {
    Disk(DiskError),
    /// The compressed stream is damaged.
    Stream(String),
}

/// Hands the content of `path` to `take`, chunk by chunk, until `take` fails.
pub(super) fn for_each_chunk<E: From<SourceError>>(
    disk: &dyn Disk,
    path: &Path,
    compression: Compression,
    take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let source = Source::open(disk, path, compression)?;
    let may_read_ahead = disk.reads_ahead() && source.file_len >= AHEAD_FROM;
    read_all(source, may_read_ahead, take)
}

fn read_all<E: From<SourceError>>(
    mut source: Source,
    mut may_read_ahead: bool,
    mut take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut piece = Vec::new();
    loop {
        if may_read_ahead && !source.is_at_hand() {
            if read_ahead(&mut source, &mut take)? {
                return Ok(());
            }
            may_read_ahead = false;
        }
        if !source.read(&mut piece, PIECE)? {
            return Ok(());
        }
        take(&piece)?;
    }
}

/// Has another thread read the rest. Returns `false` if the system refuses that thread.
fn read_ahead<E: From<SourceError>>(
    source: &mut Source,
    take: &mut impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<bool, E> {
    thread::scope(|scope| {
        let (full_tx, full_rx) = mpsc::sync_channel(AHEAD);
        let (empty_tx, empty_rx) = mpsc::channel::<Vec<u8>>();
        let started = thread::Builder::new().spawn_scoped(scope, move || {
            loop {
                let mut chunk = empty_rx.try_recv().unwrap_or_default();
                let (item, last) = match source.read(&mut chunk, CHUNK) {
                    Ok(true) => (Ok(chunk), false),
                    Ok(false) => return,
                    Err(error) => (Err(error), true),
                };
                // An error means that the other side needs no more.
                if full_tx.send(item).is_err() || last {
                    return;
                }
            }
        });
        for item in full_rx {
            let chunk = item?;
            take(&chunk)?;
            // The reader may have come to the end already.
            let _ = empty_tx.send(chunk);
        }
        Ok(started.is_ok())
    })
}

/// Like [`for_each_chunk`], for work that nobody waits for: rests after each chunk, unless
/// `is_urgent` says that somebody does.
pub(super) fn for_each_chunk_slowly<E: From<SourceError>>(
    disk: &dyn Disk,
    path: &Path,
    compression: Compression,
    is_urgent: &dyn Fn() -> bool,
    mut take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut source = Source::open(disk, path, compression)?;
    let mut pace = Pace::default();
    let mut chunk = Vec::new();
    loop {
        if is_urgent() {
            pace.hurry();
        }
        let more = pace.piece(|| match source.read(&mut chunk, pace::PIECE)? {
            true => take(&chunk).map(|()| true),
            false => Ok::<_, E>(false),
        });
        if !more? {
            return Ok(());
        }
    }
}

/// Hands the content of a snapshot that is no file to `take`, chunk by chunk. Its first bytes tell
/// the compression.
pub(super) fn for_each_chunk_of<E: From<SourceError>>(
    mut input: impl Read,
    mut take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let damaged = |error: io::Error| SourceError::Stream(error.to_string());
    let mut start = Vec::new();
    let len = snappy::HEADER.len() as u64;
    let read = input.by_ref().take(len).read_to_end(&mut start);
    read.map_err(damaged)?;
    let compression = Compression::of_start(&start).unwrap_or_default();
    let mut stream = Stream::new(start.chain(input), compression);
    let mut chunk = Vec::new();
    loop {
        stream.read(&mut chunk, PIECE).map_err(damaged)?;
        if chunk.is_empty() {
            return Ok(());
        }
        take(&chunk)?;
    }
}

struct Source {
    file_len: u64,
    stream: Stream<FileReader>,
}

enum Stream<R> {
    Plain(R),
    Gzip(Box<GzDecoder<R>>),
    Snappy { input: R, begun: bool },
}

impl<R: Read> Stream<R> {
    fn new(input: R, compression: Compression) -> Self {
        match compression {
            Compression::None => Self::Plain(input),
            Compression::Gzip => Self::Gzip(Box::new(GzDecoder::new(input))),
            Compression::Snappy => Self::Snappy {
                input,
                begun: false,
            },
        }
    }

    /// Fills `chunk` with the next bytes, about `len`; with none at the end.
    fn read(&mut self, chunk: &mut Vec<u8>, len: usize) -> io::Result<()> {
        match self {
            Self::Plain(input) => fill(input, chunk, len),
            Self::Gzip(gzip) => fill(gzip, chunk, len),
            Self::Snappy { input, begun } => unsnap(input, begun, chunk, len),
        }
    }

    fn input(&mut self) -> &mut R {
        match self {
            Self::Plain(input) | Self::Snappy { input, .. } => input,
            Self::Gzip(gzip) => gzip.get_mut(),
        }
    }
}

impl Source {
    /// Opens a file. The compression in its name counts only if the first bytes tell none.
    fn open(disk: &dyn Disk, path: &Path, named: Compression) -> Result<Self, SourceError> {
        let file = disk.open_stream(path).map_err(SourceError::Disk)?;
        let file_len = file.len().map_err(SourceError::Disk)?;
        let found = Compression::of_file(&*file).map_err(SourceError::Disk)?;
        let compression = found.unwrap_or(named);
        let file = FileReader {
            file,
            at: 0,
            failed: None,
        };
        Ok(Self {
            file_len,
            stream: Stream::new(file, compression),
        })
    }

    /// Whether the next bytes need neither the disk nor much work.
    fn is_at_hand(&self) -> bool {
        match &self.stream {
            Stream::Plain(input) => input.file.is_at_hand(),
            Stream::Gzip(_) | Stream::Snappy { .. } => false,
        }
    }

    /// Fills `chunk` with the next bytes, about `len`; `false` at the end.
    fn read(&mut self, chunk: &mut Vec<u8>, len: usize) -> Result<bool, SourceError> {
        let read = self.stream.read(chunk, len);
        match (read, self.stream.input().failed.take()) {
            (Ok(()), _) => Ok(!chunk.is_empty()),
            (Err(_), Some(error)) => Err(SourceError::Disk(error)),
            (Err(error), None) => Err(SourceError::Stream(error.to_string())),
        }
    }
}

fn fill(from: &mut impl Read, chunk: &mut Vec<u8>, len: usize) -> io::Result<()> {
    chunk.resize(len, 0);
    let mut filled = 0;
    while let Some(rest @ [_, ..]) = chunk.get_mut(filled..) {
        match from.read(rest)? {
            0 => break,
            n => filled += n,
        }
    }
    chunk.truncate(filled);
    Ok(())
}

/// Reads blocks until there are `enough` bytes.
fn unsnap(
    file: &mut impl Read,
    begun: &mut bool,
    chunk: &mut Vec<u8>,
    enough: usize,
) -> io::Result<()> {
    let damaged = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what);
    chunk.clear();
    if !*begun {
        let mut header = [0; snappy::HEADER.len()];
        file.read_exact(&mut header)?;
        if header != snappy::HEADER {
            return Err(damaged("not the header of a snappy-java stream"));
        }
        *begun = true;
    }
    let mut block = Vec::new();
    while chunk.len() < enough {
        let mut prefix = [0; 4];
        match file.read(&mut prefix)? {
            0 => break,
            4 => {}
            n => file.read_exact(prefix.get_mut(n..).unwrap_or_default())?,
        }
        let len = snappy::block_len(prefix).ok_or_else(|| damaged("a block's length is wrong"))?;
        block.clear();
        let read = file.by_ref().take(len as u64).read_to_end(&mut block)?;
        if read < len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        snappy::read_block(&block, chunk)?;
    }
    Ok(())
}

/// A file as a stream. It remembers its own error, which decoders would hide.
struct FileReader {
    file: Box<dyn File>,
    at: u64,
    failed: Option<DiskError>,
}

impl Read for FileReader {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self.file.read_at(buf, self.at) {
            Ok(n) => {
                self.at += n as u64;
                Ok(n)
            }
            Err(error) => {
                let kind = error.cause.kind();
                self.failed = Some(error);
                Err(kind.into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file whose first part is in memory.
    struct Partly {
        content: Vec<u8>,
        at_hand: usize,
        read: std::cell::Cell<usize>,
    }

    impl File for Partly {
        fn len(&self) -> Result<u64, DiskError> {
            Ok(self.content.len() as u64)
        }

        fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
            let rest = &self.content[self.content.len().min(offset as usize)..];
            let len = rest.len().min(buf.len());
            buf[..len].copy_from_slice(&rest[..len]);
            self.read.set(offset as usize + len);
            Ok(len)
        }

        fn write_at(&self, _: &[u8], _: u64) -> Result<(), DiskError> {
            unreachable!("the file is only read")
        }

        fn set_len(&self, _: u64) -> Result<(), DiskError> {
            unreachable!("the file is only read")
        }

        fn sync(&self) -> Result<(), DiskError> {
            unreachable!("the file is only read")
        }

        fn is_at_hand(&self) -> bool {
            self.read.get() < self.at_hand
        }
    }

    #[test]
    fn a_file_is_read_completely_wherever_its_part_in_memory_ends() {
        let content: Vec<u8> = (0..2 * CHUNK + 77).map(|n| (n / 5) as u8).collect();
        for at_hand in [0, 1, CHUNK + 5, usize::MAX] {
            let file = FileReader {
                file: Box::new(Partly {
                    content: content.clone(),
                    at_hand,
                    read: std::cell::Cell::new(0),
                }),
                at: 0,
                failed: None,
            };
            let source = Source {
                file_len: content.len() as u64,
                stream: Stream::new(file, Compression::None),
            };
            let (mut read, mut first) = (Vec::new(), None);
            let done = read_all(source, true, |chunk| {
                first.get_or_insert(chunk.len());
                read.extend_from_slice(chunk);
                Ok::<_, SourceError>(())
            });
            assert!(done.is_ok() && read == content, "{at_hand}");
            assert_eq!(first, Some(if at_hand == 0 { CHUNK } else { PIECE }));
        }
    }
}
