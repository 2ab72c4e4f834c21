//! Bounds the memory of changes that wait for a slow command, or for a reader that hangs.
//!
//! Changes beyond the limit are left out. One `reconnected` stands for all of them, and is reported after the last one has happened.

use grevy_client::Notice;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Most bytes of changes that wait. These are about two million with short paths.
const LIMIT: usize = 256 << 20;
/// Bytes that a waiting change takes without its path.
const CHANGE: usize = 100;

/// The amount that waits. The task that receives changes shares it with the thread that reports them.
#[derive(Debug, Clone, Default)]
pub struct Backlog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    bytes: usize,
    /// Whether a notice waits that stands for changes that were left out.
    has_gap: bool,
}

impl Backlog {
    /// Returns the notice to pass on in the place of this one, if any.
    pub fn admit(&self, notice: Notice) -> Option<Notice> {
        let mut state = self.state();
        match &notice {
            Notice::Event(event) if state.bytes < LIMIT => state.bytes += CHANGE + event.path.len(),
            _ if state.has_gap => return None,
            Notice::Event(_) => {
                state.has_gap = true;
                return Some(Notice::Resumed);
            }
            Notice::Resumed => {}
        }
        Some(notice)
    }

    /// Notes that an admitted notice is about to be reported.
    pub fn release(&self, notice: &Notice) {
        let mut state = self.state();
        match notice {
            Notice::Event(event) => state.bytes -= CHANGE + event.path.len(),
            Notice::Resumed => state.has_gap = false,
        }
    }

    /// Ignores poisoning: no panic can leave the state half changed.
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_client::{EventType, NodeEvent};

    fn change(len: usize) -> Notice {
        Notice::Event(NodeEvent {
            kind: EventType::NodeDataChanged,
            path: "x".repeat(len),
            zxid: None,
        })
    }

    fn full() -> Backlog {
        let backlog = Backlog::default();
        backlog.state().bytes = LIMIT - 1;
        assert_eq!(backlog.admit(change(5)), Some(change(5)));
        backlog
    }

    #[test]
    fn changes_beyond_the_limit_become_one_gap_until_there_is_room() {
        let backlog = full();
        assert_eq!(backlog.admit(change(1)), Some(Notice::Resumed));
        assert_eq!(backlog.admit(change(2)), None);
        backlog.release(&change(5));
        assert_eq!(backlog.admit(change(3)), Some(change(3)));
    }

    #[test]
    fn a_change_that_is_left_out_after_a_reported_gap_makes_another_one() {
        let backlog = full();
        assert_eq!(backlog.admit(change(1)), Some(Notice::Resumed));
        backlog.release(&Notice::Resumed);
        assert_eq!(backlog.admit(change(2)), Some(Notice::Resumed));
    }
}
