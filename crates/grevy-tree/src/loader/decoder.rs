//! Decodes bytes into batches.

use super::LoadError;
use super::batch::{Batch, Parent, Record};
use crate::digest;
use crate::index::PathHasher;
use crate::prefetch::{prefetch_room, prefetch_text};
use crate::short::are_equal;
use crate::tree::{TreeConfig, has_meaning};
use alloc::string::String;
use alloc::vec::Vec;
use crc32fast::Hasher;
use grevy_proto::{Acl, Decode, DecodeError, Reader, SessionId, StatPersisted};

/// Decodes a snapshot's body piece by piece, and computes hashes and digests, which need no tree.
pub struct BodyDecoder {
    part: Part,
    failed: bool,
    /// The start of a record whose end has not come yet.
    carry: Vec<u8>,
    /// How many bytes of the body came before `carry`.
    offset: u64,
    field_limit: usize,
    hasher: PathHasher,
    digest: bool,
    /// The path of the last znode's parent, because siblings come one after another.
    last_parent: Option<Vec<u8>>,
    /// The number of the list that is being read, and its entries so far.
    list: (i64, Vec<Acl>),
    /// The number of znodes so far.
    znodes: u64,
    /// The length of the body, if known; `None` after the number of znodes was estimated.
    len: Option<u64>,
}

/// The number of znodes is estimated after 1/`SAMPLE` of the body. The estimate is at most `SAMPLE`
/// times too high, even if the first znodes are the shortest.
const SAMPLE: u64 = 16;

/// Number of bytes by which the input is asked for ahead.
const INPUT_AHEAD: usize = 2048;

/// The length of what follows a znode's data, in bytes.
const FIXED: usize = 68;

/// Splits what follows a znode's data into the number of its list and its metadata.
fn split_fixed(fixed: &[u8; FIXED]) -> Option<(i64, &[u8; digest::META])> {
    let (acl, meta) = fixed.split_first_chunk()?;
    Some((i64::from_be_bytes(*acl), meta.first_chunk()?))
}

/// Computes the digests of znodes from their text. In a loop of its own, the processor works on several
/// at once, and need not wait for bytes that were just copied.
fn add_digests(records: &mut [Record], mut text: &[u8]) {
    let empty = Hasher::new();
    for record in records {
        let znode;
        (znode, text) = text.split_at(record.text_len());
        if digest::counts(&znode[..record.path_len as usize]) {
            let mut sum = empty.clone();
            sum.update(znode);
            record.digest = sum.finalize();
        }
    }
}

/// The next part of the body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    SessionCount,
    /// Session records; this many are left, at least one.
    Sessions(i32),
    AclCount,
    /// Access control lists; this many are left, at least one.
    Acls(i32),
    /// Entries of a list, of which this many are left, and so many further lists. A list may have megabytes.
    Entries {
        left: usize,
        lists: i32,
    },
    Znodes,
    End,
}

impl Part {
    fn sessions(left: i32) -> Self {
        if left > 0 {
            Self::Sessions(left)
        } else {
            Self::AclCount
        }
    }

    fn acls(left: i32) -> Self {
        if left > 0 {
            Self::Acls(left)
        } else {
            Self::Znodes
        }
    }
}

/// The result of feeding bytes to a [`BodyDecoder`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decoded {
    /// All bytes are used, and the body goes on.
    More,
    /// The batch is full; this many of the bytes are used.
    Full(usize),
    /// The batch is the last one: the body is complete or damaged. Building the batch reports the
    /// damage. This many of the bytes belong to the body.
    Last(usize),
}

impl BodyDecoder {
    /// Creates a decoder for a tree with this configuration.
    pub fn new(config: &TreeConfig) -> Self {
        Self {
            part: Part::SessionCount,
            failed: false,
            carry: Vec::new(),
            offset: 0,
            field_limit: usize::MAX,
            hasher: PathHasher::new(config.hash_seed),
            digest: config.digest,
            last_parent: None,
            list: (0, Vec::new()),
            znodes: 0,
            len: None,
        }
    }

    /// Sets the longest field that is accepted, in bytes (`jute.maxbuffer`). The default is no
    /// limit.
    #[must_use]
    pub fn field_limit(mut self, limit: usize) -> Self {
        self.field_limit = limit;
        self
    }

    /// Sets the approximate length of the body in bytes, so that memory can be reserved at once.
    pub fn expect(&mut self, len: u64) {
        self.len = Some(len);
    }

    /// Decodes the next bytes, however the input is cut, and appends the records to `batch`. Build
    /// a full batch, or pass another one, before the next call. After [`Decoded::Last`] nothing is
    /// read.
    pub fn feed(&mut self, chunk: &[u8], batch: &mut Batch) -> Decoded {
        if self.failed {
            return Decoded::Last(0);
        }
        let (znodes, text) = (batch.znodes.len(), batch.text.len());
        let decoded = self.read(chunk, batch);
        if self.digest {
            add_digests(&mut batch.znodes[znodes..], &batch.text[text..]);
        }
        decoded.unwrap_or_else(|error| {
            self.failed = true;
            batch.end = Some(Err(error));
            Decoded::Last(0)
        })
    }

    /// Whether the end of the body was read.
    pub(super) fn is_done(&self) -> bool {
        self.part == Part::End
    }

    /// The number of bytes that were read.
    pub(super) fn offset(&self) -> u64 {
        self.offset + self.carry.len() as u64
    }

    fn read(&mut self, chunk: &[u8], batch: &mut Batch) -> Result<Decoded, LoadError> {
        let mut used = 0;
        // Complete a record that was cut with as few bytes as possible, doubling them each time.
        // The records after it are read in place.
        while !self.carry.is_empty() {
            let old = self.carry.len();
            let more = chunk[used..].len().min(old.max(64));
            if more == 0 {
                return Ok(Decoded::More);
            }
            let mut carry = core::mem::take(&mut self.carry);
            carry.extend_from_slice(&chunk[used..used + more]);
            match self.record(&mut Reader::new(&carry), batch)? {
                Some(len) => {
                    self.offset += len as u64;
                    used += len - old;
                }
                None => {
                    self.carry = carry;
                    used += more;
                }
            }
        }
        let mut reader = Reader::new(&chunk[used..]);
        while self.part != Part::End {
            if batch.is_full() {
                self.estimate(batch);
                return Ok(Decoded::Full(used));
            }
            match self.record(&mut reader, batch)? {
                Some(len) => {
                    self.offset += len as u64;
                    used += len;
                }
                None => {
                    self.carry.extend_from_slice(reader.rest());
                    return Ok(Decoded::More);
                }
            }
        }
        Ok(Decoded::Last(used))
    }

    fn estimate(&mut self, batch: &mut Batch) {
        if let Some(len) = self.len
            && self.offset >= len / SAMPLE
        {
            self.len = None;
            let znodes = u128::from(self.znodes) * u128::from(len) / u128::from(self.offset.max(1));
            batch.expected = usize::try_from(znodes).ok();
        }
    }

    /// Reads one record and returns its length. If the record is cut, reads nothing and returns
    /// `None`.
    fn record(
        &mut self,
        reader: &mut Reader<'_>,
        batch: &mut Batch,
    ) -> Result<Option<usize>, LoadError> {
        let mut ahead = *reader;
        let result = match self.part {
            Part::SessionCount => ahead.int().map(|count| self.part = Part::sessions(count)),
            Part::Sessions(left) => self.session(left, &mut ahead, batch),
            Part::AclCount => ahead.int().map(|count| self.part = Part::acls(count)),
            Part::Acls(left) => self.acl(left, &mut ahead, batch),
            Part::Entries { left, lists } => Acl::decode(&mut ahead).map(|entry| {
                self.list.1.push(entry);
                self.expect_entries(left - 1, lists, batch);
            }),
            Part::Znodes => self.znode(&mut ahead, batch),
            Part::End => Ok(()),
        };
        let offset = self.offset;
        match result {
            Ok(()) => {
                let len = reader.rest().len() - ahead.rest().len();
                *reader = ahead;
                Ok(Some(len))
            }
            Err(DecodeError::Truncated { needed, .. }) if needed > self.field_limit => {
                Err(LoadError::TooLong {
                    offset,
                    len: needed,
                    limit: self.field_limit,
                })
            }
            Err(DecodeError::Truncated { .. }) => Ok(None),
            Err(error) => Err(LoadError::Field { offset, error }),
        }
    }

    fn session(
        &mut self,
        left: i32,
        reader: &mut Reader<'_>,
        batch: &mut Batch,
    ) -> Result<(), DecodeError> {
        let session = SessionId::decode(reader)?;
        batch.sessions.push((session, reader.int()?));
        self.part = Part::sessions(left - 1);
        Ok(())
    }

    fn acl(
        &mut self,
        left: i32,
        reader: &mut Reader<'_>,
        batch: &mut Batch,
    ) -> Result<(), DecodeError> {
        let id = reader.long()?;
        let entries = reader.vector_len()?.ok_or(DecodeError::Null)?;
        if entries > self.field_limit {
            return Err(DecodeError::Truncated {
                needed: entries,
                left: reader.rest().len(),
            });
        }
        self.list.0 = id;
        self.expect_entries(entries, left - 1, batch);
        Ok(())
    }

    /// Goes on with the entries that are `left`, or hands the whole list over.
    fn expect_entries(&mut self, left: usize, lists: i32, batch: &mut Batch) {
        self.part = Part::Entries { left, lists };
        if left == 0 {
            batch.acls.push(core::mem::take(&mut self.list));
            self.part = Part::acls(lists);
        }
    }

    fn znode(&mut self, reader: &mut Reader<'_>, batch: &mut Batch) -> Result<(), DecodeError> {
        // Each length tells where the next one is, and the disk or another processor has written them.
        prefetch_text(reader.rest(), INPUT_AHEAD);
        let path = reader.buffer()?.ok_or(DecodeError::Null)?;
        // Replaces malformed UTF-8, like the Java decoder. Looking for ASCII takes a fraction of that time.
        let text = (!path.is_ascii()).then(|| String::from_utf8_lossy(path));
        let path = text.as_deref().map_or(path, str::as_bytes);
        if path == b"/" {
            batch.end = Some(Ok(()));
            self.part = Part::End;
            return Ok(());
        }
        let data = reader.buffer()?;
        let Some((acl, meta)) = reader.rest().first_chunk::<FIXED>().and_then(split_fixed) else {
            // No field is too long, so the limit does not matter.
            return Err(DecodeError::Truncated { needed: 1, left: 0 });
        };
        reader.take(FIXED)?;
        let stat = StatPersisted::decode(&mut Reader::new(meta))?;
        // The limit was only checked for fields that were cut; check complete fields here.
        let longest = path.len().max(data.unwrap_or_default().len());
        if longest > self.field_limit {
            return Err(DecodeError::Truncated {
                needed: longest,
                left: longest,
            });
        }
        let (parent, name_len) = match path.iter().rev().position(|byte| *byte == b'/') {
            Some(name_len @ 1..) => (self.parent(&path[..path.len() - name_len - 1]), name_len),
            _ => (Parent::Other(0), 0),
        };
        let bytes = data.unwrap_or_default();
        self.znodes += 1;
        batch.text.extend_from_slice(path);
        batch.text.extend_from_slice(bytes);
        digest::append_metadata(&mut batch.text, meta);
        prefetch_room(&mut batch.text);
        prefetch_room(&mut batch.znodes);
        batch.znodes.push(Record {
            path_len: path.len() as u32,
            name_len: name_len as u32,
            data_len: bytes.len() as u32,
            is_null: data.is_none(),
            has_meaning: has_meaning(path),
            parent,
            hash: self.hasher.hash(path),
            digest: 0,
            acl,
            stat,
        });
        Ok(())
    }

    /// Compares the parent's path with that of the znode before.
    fn parent(&mut self, path: &[u8]) -> Parent {
        if (self.last_parent.as_deref()).is_some_and(|last| are_equal(last, path)) {
            return Parent::Same;
        }
        let last = self.last_parent.get_or_insert_default();
        last.clear();
        last.extend_from_slice(path);
        Parent::Other(self.hasher.hash(path))
    }
}
