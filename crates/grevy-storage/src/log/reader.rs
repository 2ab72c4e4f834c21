//! Reads one log file, record by record, and says how it ends.

use super::record::{self, END_MARK, FRAME, MIN_ENTRY, PREFIX};
use super::repeats::Repeats;
use crate::disk::{Disk, DiskError, File, OpenMode};
use crate::header::{self, HEADER_LEN, LOG_MAGIC};
use grevy_proto::Zxid;
use std::fmt;
use std::path::{Path, PathBuf};

/// Bytes read at a time.
const CHUNK: usize = 1 << 20;

/// Walks through one file. Only the zxid of an entry is decoded.
pub struct LogReader {
    path: PathBuf,
    file: Box<dyn File>,
    len: u64,
    buf: Vec<u8>,
    /// Offset in the file at which `buf` begins.
    base: u64,
    /// Offset in `buf` at which the next record begins.
    pos: usize,
    /// Present if repeated records are left out.
    repeats: Option<Repeats>,
}

/// The next part of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// A whole record.
    Record(LogRecord<'a>),
    /// There are no more records.
    End(Ending),
}

/// A record whose frame and checksum are right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// The offset at which it begins in the file.
    pub offset: u64,
    /// The offset at which it ends, and the next one begins.
    pub end: u64,
    /// Its zxid.
    pub zxid: Zxid,
    /// Its content: a [`TxnEntry`](grevy_proto::txn::TxnEntry).
    pub entry: &'a [u8],
}

impl LogRecord<'_> {
    /// When it was decided, in ms since 1970.
    pub fn time(&self) -> Option<i64> {
        record::time(self.entry)
    }
}

/// The end of the records in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ending {
    /// The end of the last whole record.
    pub offset: u64,
    /// The flaw there; `None`: zeros or nothing follow.
    pub flaw: Option<Flaw>,
}

/// Reason why bytes are not a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// The file does not begin with a log's header.
    Header,
    /// The file ends inside the record.
    CutShort,
    /// The length is negative, or too small for any entry.
    Length(i32),
    /// The length is 0, as at the end, but bytes other than 0 follow.
    NotZeros,
    /// The byte after the entry is not the end mark.
    EndMark,
    /// The checksum does not match.
    Checksum,
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header => f.write_str("the file does not begin with the header of a log"),
            Self::CutShort => f.write_str("the file ends inside a record"),
            Self::Length(len) => write!(f, "a record claims a length of {len} bytes"),
            Self::NotZeros => f.write_str("the records seem to end, but not only zeros follow"),
            Self::EndMark => f.write_str("a record does not end with its end mark"),
            Self::Checksum => f.write_str("a record's checksum is wrong"),
        }
    }
}

impl LogReader {
    /// Opens the log `path`. Entries may have any length: if checksum and end mark are right, they
    /// were written and perhaps acknowledged, whatever the present limit is.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Self, DiskError> {
        let file = disk.open(path, OpenMode::Read)?;
        let len = file.len()?;
        Ok(Self {
            path: path.into(),
            file,
            len,
            buf: Vec::new(),
            base: 0,
            pos: 0,
            repeats: None,
        })
    }

    /// Like [`LogReader::open`], but leaves out the records that a Java follower has logged a second time.
    pub fn without_repeats(disk: &dyn Disk, path: &Path) -> Result<Self, DiskError> {
        let repeats = Some(Repeats::default());
        Self::open(disk, path).map(|reader| Self { repeats, ..reader })
    }

    /// Returns the highest transaction that the repeats behind it have not reached. The second leader may
    /// not have had that transaction.
    pub(crate) fn abandoned(&self) -> Option<Zxid> {
        self.repeats.as_ref()?.abandoned
    }

    /// The file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its length in bytes when it was opened, with the zeros.
    pub fn file_len(&self) -> u64 {
        self.len
    }

    /// Offset of the next record.
    pub fn offset(&self) -> u64 {
        self.base + self.pos as u64
    }

    /// Goes on at `offset` if the record of `zxid` begins there, or else at the start of the file.
    pub(super) fn skip_to(&mut self, offset: u64, zxid: Zxid) -> Result<(), DiskError> {
        (self.buf, self.base, self.pos) = (Vec::new(), offset, 0);
        if !(self.fill(PREFIX)? && self.frame()?.is_ok_and(|(found, _)| found == zxid)) {
            (self.buf, self.base, self.pos) = (Vec::new(), 0, 0);
        }
        Ok(())
    }

    /// Reads the next record. After a [`Step::End`], the same end is returned again.
    pub fn read(&mut self) -> Result<Step<'_>, DiskError> {
        if self.offset() == 0
            && let Some(ending) = self.read_header()?
        {
            return Ok(Step::End(ending));
        }
        let flaw = loop {
            if !self.fill(PREFIX)? {
                break (!self.rest_is_zeros()?).then_some(Flaw::CutShort);
            }
            let (zxid, len) = match self.frame()? {
                Ok(frame) => frame,
                Err(flaw) => break flaw,
            };
            let (offset, start) = (self.offset(), self.pos + PREFIX);
            self.pos += len + FRAME;
            if !self
                .repeats
                .as_mut()
                .is_some_and(|it| it.note(zxid, offset))
            {
                return Ok(Step::Record(LogRecord {
                    offset,
                    end: self.offset(),
                    zxid,
                    entry: self.buf.get(start..start + len).unwrap_or_default(),
                }));
            }
        };
        // Repeats at the end do not count, so that the file's records end with the highest zxid.
        let repeats = self.repeats.as_mut().and_then(Repeats::end);
        let offset = repeats.unwrap_or(self.offset());
        Ok(Step::End(Ending { offset, flaw }))
    }

    /// For tools: returns the record here although its checksum is wrong, if its length and end
    /// mark are right. Reading goes on behind it.
    pub fn read_flawed(&mut self) -> Result<Option<LogRecord<'_>>, DiskError> {
        match self.read()? {
            Step::End(Ending {
                flaw: Some(Flaw::Checksum),
                ..
            }) => {}
            _ => return Ok(None),
        }
        let here = self.buf.get(self.pos..).unwrap_or_default();
        let len = record::prefix(here).map_or(0, |(_, len)| len);
        let len = usize::try_from(len).unwrap_or(0);
        let (offset, start) = (self.offset(), self.pos + PREFIX);
        self.pos += len + FRAME;
        let entry = self.buf.get(start..start + len).unwrap_or_default();
        Ok(record::zxid(entry).map(|zxid| LogRecord {
            offset,
            end: self.offset(),
            zxid,
            entry,
        }))
    }

    /// For tools: returns the offset of an intact record with a zxid above `after`, behind the
    /// place where reading ended.
    pub fn intact_behind(&mut self, after: Zxid) -> Result<Option<u64>, DiskError> {
        let rest = self.rest()?;
        let behind = record::find_intact(&rest, after);
        Ok(behind.map(|behind| self.offset() + behind as u64))
    }

    /// Whether the bytes where reading ended look like a record that was only partly written: the
    /// file ends within it, or whole sectors are zeros. Rot leaves the rest of a record in place.
    pub(crate) fn is_half_written(&mut self) -> Result<bool, DiskError> {
        const SECTOR: u64 = 512;
        let rest = self.rest()?;
        let claimed = record::prefix(&rest).and_then(|(_, len)| usize::try_from(len).ok());
        let len = claimed
            .filter(|len| *len >= MIN_ENTRY)
            .map(|len| len + FRAME);
        let Some(bytes) = len.and_then(|len| rest.get(..len)) else {
            // No valid length says how far the record reaches. The next intact record ends it.
            let intact = record::find_intact(&rest, Zxid(i64::MIN));
            let gap = rest.get(..intact.unwrap_or(rest.len())).unwrap_or(&rest);
            return Ok(intact.is_none() || gap.iter().take(PREFIX).all(|byte| *byte == 0));
        };
        let first = (self.offset().next_multiple_of(SECTOR) - self.offset()) as usize;
        let sectors = bytes.get(first..).unwrap_or_default();
        Ok(sectors.chunks(SECTOR as usize).any(is_zero))
    }

    /// Returns the number of bytes behind the last record, without the zeros at the end of the file.
    pub(crate) fn bytes_behind(&self) -> Result<u64, DiskError> {
        let start = self.offset();
        let (mut at, mut end) = (start, start);
        let mut chunk = vec![0; CHUNK];
        loop {
            let read = self.file.read_at(&mut chunk, at)?;
            if read == 0 {
                return Ok(end - start);
            }
            let bytes = chunk.get(..read).unwrap_or_default();
            if !is_zero(bytes) {
                let last = bytes.iter().rposition(|byte| *byte != 0);
                end = at + last.map_or(0, |last| last as u64 + 1);
            }
            at += read as u64;
        }
    }

    /// Reads everything behind the last record.
    fn rest(&mut self) -> Result<Vec<u8>, DiskError> {
        let start = self.offset();
        let mut rest = Vec::new();
        let mut at = start;
        while at < self.len {
            let n = usize::try_from(self.len - at).map_or(CHUNK, |left| left.min(CHUNK));
            let old = rest.len();
            rest.resize(old + n, 0);
            let read = self.file.read_at(&mut rest[old..], at)?;
            rest.truncate(old + read);
            if read == 0 {
                break;
            }
            at += read as u64;
        }
        Ok(rest)
    }

    fn read_header(&mut self) -> Result<Option<Ending>, DiskError> {
        let whole = self.fill(HEADER_LEN)?;
        if whole && header::has_magic(&self.buf, LOG_MAGIC) {
            self.pos = HEADER_LEN;
            return Ok(None);
        }
        let flaw = match whole {
            true => Flaw::Header,
            false => Flaw::CutShort,
        };
        Ok(Some(Ending {
            offset: 0,
            flaw: Some(flaw),
        }))
    }

    /// Checks the record at the current offset. Returns its zxid and the length of its entry.
    /// `Err(None)` is the end.
    fn frame(&mut self) -> Result<Result<(Zxid, usize), Option<Flaw>>, DiskError> {
        let Some((sum, len)) = self.buf.get(self.pos..).and_then(record::prefix) else {
            return Ok(Err(Some(Flaw::CutShort)));
        };
        if len == 0 {
            return Ok(Err(match self.rest_is_zeros()? {
                true => None,
                false => Some(Flaw::NotZeros),
            }));
        }
        let entry_len = match usize::try_from(len) {
            Ok(entry_len) if entry_len >= MIN_ENTRY => entry_len,
            _ => return Ok(Err(Some(Flaw::Length(len)))),
        };
        if let Some(flaw) = self.doubt(entry_len)? {
            return Ok(Err(Some(flaw)));
        }
        if !self.fill(entry_len + FRAME)? {
            return Ok(Err(Some(Flaw::CutShort)));
        }
        let start = self.pos + PREFIX;
        let entry = self.buf.get(start..start + entry_len).unwrap_or_default();
        if self.buf.get(start + entry_len) != Some(&END_MARK) {
            return Ok(Err(Some(Flaw::EndMark)));
        }
        if record::checksum(entry) != sum {
            return Ok(Err(Some(Flaw::Checksum)));
        }
        Ok(match record::zxid(entry) {
            Some(zxid) => Ok((zxid, entry_len)),
            None => Err(Some(Flaw::Length(len))),
        })
    }

    /// Returns why a record of that length cannot be here, as far as that shows without reading it.
    /// So a length that damage has made up takes no memory.
    fn doubt(&self, entry_len: usize) -> Result<Option<Flaw>, DiskError> {
        let end = self.offset() + (entry_len + FRAME) as u64;
        if end > self.len {
            return Ok(Some(Flaw::CutShort));
        }
        if entry_len <= CHUNK {
            return Ok(None);
        }
        let mut mark = [0];
        Ok(match self.file.read_at(&mut mark, end - 1)? {
            0 => Some(Flaw::CutShort),
            _ => (mark != [END_MARK]).then_some(Flaw::EndMark),
        })
    }

    /// Reads `n` bytes from the current offset into the buffer; `false` if the file ends before.
    fn fill(&mut self, n: usize) -> Result<bool, DiskError> {
        while self.buf.len() - self.pos < n {
            self.buf.drain(..self.pos);
            self.base += self.pos as u64;
            self.pos = 0;
            let at = self.base + self.buf.len() as u64;
            let left = usize::try_from(self.len.saturating_sub(at)).unwrap_or(usize::MAX);
            let more = left.min(CHUNK.max(n));
            let old = self.buf.len();
            self.buf.resize(old + more, 0);
            let read = self.file.read_at(&mut self.buf[old..], at)?;
            self.buf.truncate(old + read);
            if read == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn rest_is_zeros(&self) -> Result<bool, DiskError> {
        if !is_zero(self.buf.get(self.pos..).unwrap_or_default()) {
            return Ok(false);
        }
        let mut at = self.base + self.buf.len() as u64;
        let mut chunk = vec![0; CHUNK];
        loop {
            let read = self.file.read_at(&mut chunk, at)?;
            if read == 0 {
                return Ok(true);
            }
            if !is_zero(chunk.get(..read).unwrap_or_default()) {
                return Ok(false);
            }
            at += read as u64;
        }
    }
}

/// Works in blocks without a branch inside, which the compiler turns into vector instructions.
fn is_zero(bytes: &[u8]) -> bool {
    let zero = |block: &[u8]| block.iter().fold(0, |all, byte| all | byte) == 0;
    bytes.chunks(256).all(zero)
}
