//! The mark: the point up to which the log is known to be durable, in a file beside the logs.
//!
//! A torn tail after a power cut and rot of acknowledged records look the same in a log. The mark
//! tells them apart. Records before it had been synced, so damage there is rot and must not be cut
//! away. Records behind it were never acknowledged, or only just.
//!
//! The file has two slots, written in turn after every commit, and below them one entry for each
//! complete log. If a crash or rot takes one slot, the other is left; an older mark is also true,
//! only less helpful. Slots are not synced with every commit, but when a file is begun, when the
//! caller is idle ([`Log::sync_mark`](crate::log::Log::sync_mark)) and at the end.
//!
//! | offset | bytes | content |
//! | --- | --- | --- |
//! | 0, 4096 | 44 | `GREVYMRK`, sequence number, log's zxid or -1, offset, last zxid, CRC-32 |
//! | 512, 4608 | 32 | `GREVYSRC`, file's inode and birth time, 1 after an orderly stop, CRC-32 |
//! | 1024, 5120 | 36 | `GREVYLOG`, log's zxid, that file's inode and birth time, CRC-32 |
//! | 8192 + 32 i | 32 | `GEND`, log's zxid, its end, last zxid, CRC-32 |
//!
//! Numbers are big-endian, checksums are of what precedes them. Zeros may follow the last entry.
//! A Java server overlooks the file: its name begins like none that it reads.
//!
//! Inodes and births distinguish the directory that the mark was made for from a copy. A copy may
//! have been made file by file while a server wrote; then its mark and logs are of different
//! moments. cp(1) writes a copied mark into the old file, so the log tells, too.

use crate::disk::{self, Disk, DiskError, File, FileId, OpenMode};
use crate::names;
use grevy_proto::{Encode, Reader, Zxid};
use std::path::Path;

/// The file's name, in the directory of the logs.
pub const MARK_FILE: &str = "grevy.durable";
pub(crate) const MARK_TEMPORARY: &str = "grevy.durable.new";

const SLOT_MAGIC: &[u8; 8] = b"GREVYMRK";
const SLOT_LEN: usize = 44;
const SLOT_STRIDE: usize = 4096;
/// Offset behind each slot, in a sector of its own.
const ORIGIN_AT: usize = 512;
const ORIGIN_MAGIC: &[u8; 8] = b"GREVYSRC";
const ORIGIN_LEN: usize = 32;
const LOG_AT: usize = 1024;
const LOG_MAGIC: &[u8; 8] = b"GREVYLOG";
const LOG_LEN: usize = 36;
const ENDS_START: usize = 2 * SLOT_STRIDE;
const END_MAGIC: &[u8; 4] = b"GEND";
const END_LEN: usize = 32;
/// The file grows by this many bytes, filled with zeros. The sync of a file that has grown waits for the file system's journal.
const GROWTH: usize = 4096;
/// Most bytes of the file that are read: room for some 130,000 entries.
const MAX_LEN: usize = 4 << 20;
/// Most entries that are kept in memory, in case the file is deleted.
const MAX_REMEMBERED: usize = 1000;

/// The point up to which the log is durable: all earlier files, and this one up to `offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The newest log, by the zxid in its name; `None`: there is none that matters.
    pub file: Option<Zxid>,
    /// The end of its last durable record; 0: nothing in it is known to be durable.
    pub offset: u64,
    /// The last durable transaction, in whichever file or snapshot.
    pub zxid: Zxid,
}

/// The end of a log that is no longer written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    /// The log, by the zxid in its name.
    pub file: Zxid,
    /// The end of its last record.
    pub offset: u64,
    /// That record's zxid.
    pub zxid: Zxid,
}

/// Result of reading a mark file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MarkFound {
    /// There is no such file.
    Missing,
    /// There is one, but neither slot is whole.
    Damaged,
    /// The newest mark, and the entries that are whole.
    Whole(Mark, Vec<End>),
}

/// The place where a mark file was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Here. Also if nothing tells: older versions and some file systems keep no identities.
    Here,
    /// Somewhere else: this one is a copy.
    Copied {
        /// Whether the server had stopped in order, so that all files beside it are of one moment.
        closed: bool,
    },
}

/// Whether the mark file in `dir`, with this newest `mark`, and the log that it names are those that a
/// server wrote, or copies.
pub fn origin(disk: &dyn Disk, dir: &Path, mark: Mark) -> Result<Origin, DiskError> {
    let file = match disk.open(&dir.join(MARK_FILE), OpenMode::Read) {
        Err(error) if error.is_not_found() => return Ok(Origin::Here),
        other => other?,
    };
    let mut told = None;
    let mut log = None;
    for slot in [0, SLOT_STRIDE] {
        let mut block = [0; ORIGIN_LEN];
        file.read_at(&mut block, (slot + ORIGIN_AT) as u64)?;
        told = told.or_else(|| decode_origin(&block));
        let mut block = [0; LOG_LEN];
        file.read_at(&mut block, (slot + LOG_AT) as u64)?;
        log = log.or_else(|| decode_log(&block).filter(|(name, _)| mark.file == Some(*name)));
    }
    let Some((written, closed)) = told else {
        return Ok(Origin::Here);
    };
    let is_copy =
        |written, found: Option<FileId>| found.is_some_and(|found| !found.is_same(written));
    let is_copied = is_copy(written, file.id())
        || match log {
            Some((name, written)) => match disk.open(&dir.join(names::log(name)), OpenMode::Read) {
                Ok(log) => is_copy(written, log.id()),
                // Reading the log will show that.
                Err(error) if error.is_out_of_reach() => false,
                Err(error) => return Err(error),
            },
            None => false,
        };
    Ok(match is_copied {
        true => Origin::Copied { closed },
        false => Origin::Here,
    })
}

/// Reads the mark file in `dir`.
pub fn read(disk: &dyn Disk, dir: &Path) -> Result<MarkFound, DiskError> {
    let Some(bytes) = disk::read_small(disk, &dir.join(MARK_FILE), MAX_LEN)? else {
        return Ok(MarkFound::Missing);
    };
    let slots = [0, SLOT_STRIDE].map(|at| bytes.get(at..at + SLOT_LEN).and_then(decode_slot));
    let newest = slots
        .into_iter()
        .flatten()
        .max_by_key(|(sequence, _)| *sequence);
    let Some((_, mark)) = newest else {
        return Ok(MarkFound::Damaged);
    };
    let ends = bytes.get(ENDS_START..).unwrap_or_default();
    let ends = ends.as_chunks().0.iter().filter_map(decode_end);
    Ok(MarkFound::Whole(mark, ends.collect()))
}

/// The mark file of a log that is being written.
pub(crate) struct MarkFile {
    file: Box<dyn File>,
    id: Option<FileId>,
    sequence: u64,
    /// Number of entries for complete logs.
    ends: usize,
    /// The newest of them.
    newest_ends: Vec<End>,
    synced: bool,
    buf: Vec<u8>,
}

impl MarkFile {
    /// Writes a new mark file in place of any old one, durably. `log`: the identity of the log that the
    /// mark names.
    pub(crate) fn create(
        disk: &dyn Disk,
        dir: &Path,
        mark: Mark,
        log: Option<FileId>,
        ends: &[End],
    ) -> Result<Self, DiskError> {
        let mut id = None;
        disk::replace_file_with(disk, dir, MARK_FILE, MARK_TEMPORARY, &mut |file| {
            id = file.id();
            let mut content = Vec::new();
            for (slot, sequence) in (0..2).enumerate() {
                content.resize(slot * SLOT_STRIDE, 0);
                encode_slot(sequence, mark, &mut content);
                if let Some(id) = id {
                    content.resize(slot * SLOT_STRIDE + ORIGIN_AT, 0);
                    encode_origin(id, false, &mut content);
                }
                if let (Some(name), Some(id)) = (mark.file, log) {
                    content.resize(slot * SLOT_STRIDE + LOG_AT, 0);
                    encode_log(name, id, &mut content);
                }
            }
            content.resize(ENDS_START, 0);
            for end in ends {
                encode_end(*end, &mut content);
            }
            content.resize(content.len().next_multiple_of(GROWTH), 0);
            content
        })?;
        Ok(Self {
            file: disk.open(&dir.join(MARK_FILE), OpenMode::Write)?,
            id,
            sequence: 2,
            ends: ends.len(),
            newest_ends: ends.to_vec(),
            synced: true,
            buf: Vec::new(),
        })
    }

    /// Whether somebody has deleted the file.
    pub(crate) fn is_deleted(&self) -> bool {
        self.file.is_deleted()
    }

    /// Moves the mark. Not synced: see [`Self::sync`].
    pub(crate) fn set(&mut self, mark: Mark) -> Result<(), DiskError> {
        self.buf.clear();
        encode_slot(self.sequence, mark, &mut self.buf);
        let slot = self.sequence % 2 * SLOT_STRIDE as u64;
        self.file.write_at(&self.buf, slot)?;
        self.sequence += 1;
        self.synced = false;
        Ok(())
    }

    /// Notes durably that a new log begins, before anything is written to it, and where the
    /// previous one ends. From then on, a log newer than the mark's was written by another server.
    pub(crate) fn begin_file(&mut self, mark: Mark, before: Option<End>) -> Result<(), DiskError> {
        if let Some(end) = before {
            self.buf.clear();
            encode_end(end, &mut self.buf);
            let at = ENDS_START + self.ends * END_LEN;
            if at.is_multiple_of(GROWTH) {
                self.buf.resize(GROWTH, 0);
            }
            self.file.write_at(&self.buf, at as u64)?;
        }
        // Both slots, so that the loss of one does not bring back the older file.
        self.set(mark)?;
        self.set(mark)?;
        self.sync()?;
        self.ends += usize::from(before.is_some());
        self.newest_ends.extend(before);
        let spare = self.newest_ends.len().saturating_sub(MAX_REMEMBERED);
        self.newest_ends.drain(..spare);
        Ok(())
    }

    /// Writes the file anew with `mark` and the newest ends, if one more end would be beyond the part that is read.
    pub(crate) fn make_room(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        mark: Mark,
    ) -> Result<(), DiskError> {
        if ENDS_START + (self.ends + 1) * END_LEN > MAX_LEN {
            *self = Self::create(disk, dir, mark, None, &self.newest_ends)?;
        }
        Ok(())
    }

    /// Notes the identity of the log that was begun. Not synced: without it, less is known.
    pub(crate) fn note_log(&mut self, name: Zxid, id: Option<FileId>) -> Result<(), DiskError> {
        let Some(id) = id else {
            return Ok(());
        };
        self.buf.clear();
        encode_log(name, id, &mut self.buf);
        for slot in [0, SLOT_STRIDE] {
            self.file.write_at(&self.buf, (slot + LOG_AT) as u64)?;
        }
        self.synced = false;
        Ok(())
    }

    /// The ends of the newest complete logs. They are known even after the file was deleted.
    pub(crate) fn newest_ends(&self) -> &[End] {
        &self.newest_ends
    }

    /// Notes that nothing is written any more, and makes the mark durable.
    pub(crate) fn close(&mut self) -> Result<(), DiskError> {
        if let Some(id) = self.id {
            self.buf.clear();
            encode_origin(id, true, &mut self.buf);
            for slot in [0, SLOT_STRIDE] {
                self.file.write_at(&self.buf, (slot + ORIGIN_AT) as u64)?;
            }
            self.synced = false;
        }
        self.sync()
    }

    /// Makes the mark durable, if it is not.
    pub(crate) fn sync(&mut self) -> Result<(), DiskError> {
        if !self.synced {
            self.file.sync()?;
            self.synced = true;
        }
        Ok(())
    }
}

fn encode_slot(sequence: u64, mark: Mark, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(SLOT_MAGIC);
    out.extend_from_slice(&sequence.to_be_bytes());
    mark.file.unwrap_or(Zxid(-1)).encode(out);
    out.extend_from_slice(&mark.offset.to_be_bytes());
    mark.zxid.encode(out);
    put_crc(start, out);
}

fn encode_origin(id: FileId, closed: bool, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(ORIGIN_MAGIC);
    out.extend_from_slice(&id.inode.to_be_bytes());
    out.extend_from_slice(&id.born.to_be_bytes());
    out.extend_from_slice(&u32::from(closed).to_be_bytes());
    put_crc(start, out);
}

fn encode_log(name: Zxid, id: FileId, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(LOG_MAGIC);
    name.encode(out);
    out.extend_from_slice(&id.inode.to_be_bytes());
    out.extend_from_slice(&id.born.to_be_bytes());
    put_crc(start, out);
}

fn encode_end(end: End, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(END_MAGIC);
    end.file.encode(out);
    out.extend_from_slice(&end.offset.to_be_bytes());
    end.zxid.encode(out);
    put_crc(start, out);
}

fn put_crc(start: usize, out: &mut Vec<u8>) {
    let crc = crc32fast::hash(out.get(start..).unwrap_or_default());
    out.extend_from_slice(&crc.to_be_bytes());
}

fn decode_slot(slot: &[u8]) -> Option<(u64, Mark)> {
    let mut reader = checked(slot, SLOT_MAGIC)?;
    let sequence = reader.long().ok()?.cast_unsigned();
    let file = Zxid(reader.long().ok()?);
    let mark = Mark {
        file: (file != Zxid(-1)).then_some(file),
        offset: reader.long().ok()?.cast_unsigned(),
        zxid: Zxid(reader.long().ok()?),
    };
    Some((sequence, mark))
}

fn decode_origin(origin: &[u8]) -> Option<(FileId, bool)> {
    let mut reader = checked(origin, ORIGIN_MAGIC)?;
    let id = FileId {
        inode: reader.long().ok()?.cast_unsigned(),
        born: reader.long().ok()?.cast_unsigned(),
    };
    Some((id, reader.int().ok()? != 0))
}

fn decode_log(log: &[u8]) -> Option<(Zxid, FileId)> {
    let mut reader = checked(log, LOG_MAGIC)?;
    let name = Zxid(reader.long().ok()?);
    let id = FileId {
        inode: reader.long().ok()?.cast_unsigned(),
        born: reader.long().ok()?.cast_unsigned(),
    };
    Some((name, id))
}

fn decode_end(end: &[u8; END_LEN]) -> Option<End> {
    let mut reader = checked(end, END_MAGIC)?;
    Some(End {
        file: Zxid(reader.long().ok()?),
        offset: reader.long().ok()?.cast_unsigned(),
        zxid: Zxid(reader.long().ok()?),
    })
}

/// Returns the bytes between magic and checksum, if both are right.
fn checked<'a>(bytes: &'a [u8], magic: &[u8]) -> Option<Reader<'a>> {
    let (content, crc) = bytes.split_last_chunk::<4>()?;
    let rest = content.strip_prefix(magic)?;
    (crc32fast::hash(content) == u32::from_be_bytes(*crc)).then(|| Reader::new(rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::MemDisk;

    const DIR: &str = "/log";

    fn mark(file: i64, offset: u64, zxid: i64) -> Mark {
        Mark {
            file: Some(Zxid(file)),
            offset,
            zxid: Zxid(zxid),
        }
    }

    fn end(file: i64) -> End {
        End {
            file: Zxid(file),
            offset: 99,
            zxid: Zxid(file + 1),
        }
    }

    fn scene() -> (MemDisk, MarkFile) {
        let disk = MemDisk::new();
        let dir = Path::new(DIR);
        disk.create_dir(dir).unwrap();
        assert_eq!(read(&disk, dir).unwrap(), MarkFound::Missing);
        let file = MarkFile::create(&disk, dir, mark(1, 16, 0), None, &[end(-7)]).unwrap();
        (disk, file)
    }

    fn found(disk: &MemDisk) -> MarkFound {
        read(disk, Path::new(DIR)).unwrap()
    }

    #[test]
    fn the_newest_ends_are_read_after_more_logs_than_the_file_has_room_for() {
        let (disk, dir) = (scene().0, Path::new(DIR));
        let room = ((MAX_LEN - ENDS_START) / END_LEN) as i64;
        let ends: Vec<_> = (1..room).map(end).collect();
        let mut file = MarkFile::create(&disk, dir, mark(room, 0, room), None, &ends).unwrap();
        for closed in room..room + 3 {
            let begun = mark(closed + 1, 0, closed + 1);
            file.begin_file(begun, Some(end(closed))).unwrap();
            file.make_room(&disk, dir, begun).unwrap();
            let MarkFound::Whole(found, ends) = found(&disk) else {
                panic!("the mark is not whole");
            };
            assert_eq!((found, ends.last()), (begun, Some(&end(closed))));
        }
    }

    #[test]
    fn the_file_grows_for_few_of_many_logs_and_keeps_all_their_ends() {
        let (disk, mut file) = scene();
        let len = || disk.content(Path::new(DIR).join(MARK_FILE)).unwrap().len();
        let mut lens = vec![len()];
        for closed in 1..300 {
            let begun = mark(closed + 1, 0, closed + 1);
            file.begin_file(begun, Some(end(closed))).unwrap();
            lens.push(len());
        }
        lens.dedup();
        assert_eq!(lens.len(), 3);
        disk.crash(1);
        let ends = [-7].into_iter().chain(1..300).map(end).collect();
        assert_eq!(found(&disk), MarkFound::Whole(mark(300, 0, 300), ends));
    }

    #[test]
    fn the_newest_mark_counts_and_ends_add_up() {
        let (disk, mut file) = scene();
        assert_eq!(
            found(&disk),
            MarkFound::Whole(mark(1, 16, 0), vec![end(-7)])
        );
        for i in 1..5 {
            file.set(mark(1, 16 + i, i as i64)).unwrap();
            assert_eq!(
                found(&disk),
                MarkFound::Whole(mark(1, 16 + i, i as i64), vec![end(-7)])
            );
        }
        file.begin_file(mark(5, 0, 4), Some(end(1))).unwrap();
        file.begin_file(mark(9, 0, 8), Some(end(5))).unwrap();
        disk.crash(1);
        assert_eq!(
            found(&disk),
            MarkFound::Whole(mark(9, 0, 8), vec![end(-7), end(1), end(5)])
        );
    }

    #[test]
    fn a_copy_is_told_from_the_file_that_was_written() {
        let (disk, mut file) = scene();
        let dir = Path::new(DIR);
        let of = |disk: &MemDisk| origin(disk, dir, mark(1, 16, 0)).unwrap();
        let copied = |closed| Origin::Copied { closed };
        assert_eq!((of(&disk), of(&disk.fork())), (Origin::Here, Origin::Here));
        file.set(mark(1, 40, 1)).unwrap();
        assert_eq!(of(&disk.copied()), copied(false));
        file.close().unwrap();
        disk.crash(1);
        assert_eq!(
            (of(&disk), of(&disk.copied())),
            (Origin::Here, copied(true))
        );
        assert_eq!(
            found(&disk),
            MarkFound::Whole(mark(1, 40, 1), vec![end(-7)])
        );
        disk.lose(dir.join(MARK_FILE));
        assert_eq!(of(&disk), Origin::Here);
    }

    #[test]
    fn a_mark_beside_another_log_is_a_copy() {
        let (disk, mut file) = scene();
        let dir = Path::new(DIR);
        let of = |disk: &MemDisk| origin(disk, dir, mark(1, 16, 0)).unwrap();
        disk.put(dir.join("log.1"), b"");
        let log = disk.open(&dir.join("log.1"), OpenMode::Read).unwrap();
        file.note_log(Zxid(1), log.id()).unwrap();
        assert_eq!(of(&disk), Origin::Here);
        disk.put(dir.join("log.1"), b"");
        assert_eq!(of(&disk), Origin::Copied { closed: false });
        disk.lose(dir.join("log.1"));
        assert_eq!(of(&disk), Origin::Here, "that is damage");
    }

    #[test]
    fn a_crash_leaves_some_mark_that_was_true() {
        for seed in 0..100 {
            let (disk, mut file) = scene();
            for i in 1..6 {
                file.set(mark(1, 16 + i, i as i64)).unwrap();
            }
            disk.crash(seed);
            let MarkFound::Whole(found, _) = found(&disk) else {
                panic!("no mark left");
            };
            assert!(found.offset <= 21 && found.zxid.0 as u64 == found.offset - 16);
        }
    }

    #[test]
    fn no_flipped_bit_makes_another_mark() {
        let (disk, mut file) = scene();
        file.set(mark(1, 40, 1)).unwrap();
        file.sync().unwrap();
        let path = Path::new(DIR).join(MARK_FILE);
        let before = (mark(1, 16, 0), mark(1, 40, 1));
        for bit in 0..disk.content(&path).unwrap().len() * 8 {
            let rotten = disk.fork();
            rotten.flip_bit(&path, bit);
            let MarkFound::Whole(found, ends) = found(&rotten) else {
                panic!("bit {bit}: no mark left");
            };
            assert!(found == before.0 || found == before.1, "bit {bit}");
            assert!(ends.is_empty() || ends == [end(-7)], "bit {bit}");
        }
    }
}
