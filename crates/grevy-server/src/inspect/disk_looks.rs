//! Looks at a disk that may hang. Reports are needed most at such a time, and then tell the last known values.

use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Longest wait for a look, from its start.
const PATIENCE: Duration = Duration::from_millis(500);

/// One kind of look, at any directory. Each directory has one look under way at most.
pub(super) struct Looks<T> {
    look: fn(&Path) -> T,
    known: Mutex<BTreeMap<PathBuf, Known<T>>>,
    changed: Condvar,
}

#[derive(Default)]
struct Known<T> {
    last: T,
    /// The start of the look that is under way.
    began: Option<Instant>,
}

impl<T: Copy + Default + Send> Looks<T> {
    /// Prepares for calls of `look`.
    pub const fn new(look: fn(&Path) -> T) -> Self {
        Self {
            look,
            known: Mutex::new(BTreeMap::new()),
            changed: Condvar::new(),
        }
    }

    /// Returns the result of a new look. If the look takes long, returns the last result, or else the default.
    pub fn at(&'static self, directory: &Path) -> T {
        let mut known = self.known.lock();
        let own = known.entry(directory.to_owned()).or_default();
        if own.began.is_none() {
            own.began = self.begin(directory.to_owned());
        }
        let Some(began) = own.began else {
            // Without a thread, old values could hide a full disk for good.
            drop(known);
            return (self.look)(directory);
        };
        let goes_on =
            |known: &mut BTreeMap<PathBuf, Known<T>>| known[directory].began == Some(began);
        self.changed
            .wait_while_until(&mut known, goes_on, began + PATIENCE);
        known[directory].last
    }

    /// Starts a look, and returns the time; `None` if the system refuses a thread.
    fn begin(&'static self, directory: PathBuf) -> Option<Instant> {
        let look = move || {
            let last = (self.look)(&directory);
            self.known
                .lock()
                .insert(directory, Known { last, began: None });
            self.changed.notify_all();
        };
        let thread = std::thread::Builder::new().name("disk-look".to_owned());
        thread.spawn(look).ok().map(|_| Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[test]
    fn a_hanging_disk_gets_one_look_and_reports_get_the_last_value() {
        static DISK: Mutex<()> = Mutex::new(());
        static BEGUN: AtomicU32 = AtomicU32::new(0);
        static LOOKS: Looks<u32> = Looks::new(|_| {
            let number = BEGUN.fetch_add(1, Ordering::SeqCst) + 1;
            drop(DISK.lock());
            number
        });
        let look = || LOOKS.at(Path::new("/data"));
        let after = |last| std::iter::repeat_with(look).find(|it| *it != last).unwrap();
        let first = after(0);
        let hanging = DISK.lock();
        assert_eq!([look(), look(), look()], [first; 3]);
        assert!(BEGUN.load(Ordering::SeqCst) <= first + 1);
        drop(hanging);
        assert!(after(first) > first);
    }
}
