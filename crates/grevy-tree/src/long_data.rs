//! Long data of a znode, which can be sent without a copy and without holding the tree.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::sync::atomic::{AtomicBool, Ordering};

/// A znode's data as they were when they were read. Later transactions do not change them.
#[derive(Debug)]
pub struct LongData {
    string: Arc<SharedString>,
    /// Length of the znode's name, which comes first in the string.
    start: usize,
}

#[derive(Debug)]
struct SharedString {
    bytes: Box<[u8]>,
    is_outdated: AtomicBool,
}

impl LongData {
    /// Fewest bytes of long data. Shorter data are quicker to copy.
    pub const SHORTEST: usize = 32 << 10;

    /// The data.
    pub fn bytes(&self) -> &[u8] {
        &self.string.bytes[self.start..]
    }

    /// Whether the tree has given these data up, so that only readers keep their memory.
    pub fn is_outdated(&self) -> bool {
        self.string.is_outdated.load(Ordering::Relaxed)
    }

    /// The memory of the data in bytes, divided among all who read them now.
    pub fn share_of_memory(&self) -> usize {
        let readers = Arc::strong_count(&self.string) - usize::from(!self.is_outdated());
        self.string.bytes.len() / readers.max(1)
    }
}

/// A long name with data, as the tree owns it. Dropping it makes the data outdated.
pub(crate) struct LongString(Arc<SharedString>);

impl LongString {
    pub fn new(bytes: Box<[u8]>) -> Self {
        let is_outdated = AtomicBool::new(false);
        Self(Arc::new(SharedString { bytes, is_outdated }))
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// The bytes, unless somebody still reads them.
    pub fn bytes_mut(&mut self) -> Option<&mut [u8]> {
        Arc::get_mut(&mut self.0).map(|string| &mut *string.bytes)
    }

    /// Shares the bytes from `start` on.
    pub fn share(&self, start: usize) -> LongData {
        let string = self.0.clone();
        LongData { string, start }
    }
}

impl Drop for LongString {
    fn drop(&mut self) {
        self.0.is_outdated.store(true, Ordering::Relaxed);
    }
}
