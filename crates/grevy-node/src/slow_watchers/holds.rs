//! The connections of this server that are held back for their watch events.
//!
//! A hold ends step by step. Otherwise, a writer would send thousands of writes before a server could ask again.

use super::BEAT;
use crate::clients::Clients;
use crate::connection::{ClientId, Connection};
use crate::time::Time;
use alloc::collections::BTreeMap;
use core::time::Duration;

/// A writer that is held back gets one write through in this time, or in a quarter of its session's timeout.
/// These replies keep it from leaving if its pings are too far behind its writes to be found.
const LONGEST: Duration = Duration::from_secs(1);
/// Writes that pass in the first beat after a hold. The number grows by a quarter with each beat.
const FIRST_STEP: u16 = 4;
/// A connection is free once more writes would pass in a beat.
const LAST_STEP: u16 = 4096;

/// The time for which a request holds a writer back. A later request replaces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lease {
    /// Somewhat more than two beats.
    Short,
    /// A second, because the server that asks is too busy to ask again soon.
    Long,
}

impl Lease {
    /// Reads the flag in a packet.
    pub fn from_flag(is_long: bool) -> Self {
        if is_long { Self::Long } else { Self::Short }
    }
}

/// The holds.
#[derive(Debug, Default)]
pub(super) struct Holds(BTreeMap<ClientId, Hold>);

#[derive(Debug, Clone, Copy)]
struct Hold {
    /// The time of the next step, unless a server asks again.
    until: Time,
    /// Writes that pass at the next step.
    step: u16,
    /// The time at which one write passes in any case. `None` while the hold is ending.
    next_write: Option<Time>,
}

impl Holds {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Begins or prolongs the hold on a connection.
    pub fn hold(&mut self, now: Time, client: ClientId, lease: Lease, clients: &impl Clients) {
        let hold = self.0.entry(client).or_insert(Hold {
            until: now,
            step: FIRST_STEP,
            next_write: None,
        });
        (hold.until, hold.step) = match lease {
            Lease::Short => (now + Duration::from_millis(25), hold.step),
            Lease::Long => (now + Duration::from_secs(1), FIRST_STEP),
        };
        if hold.next_write.is_none() {
            // One of the last steps was too large.
            hold.step = FIRST_STEP.max(hold.step / 2);
            hold.next_write = Some(let_one_pass(now, client, clients));
            clients.hurry(client);
        }
    }

    /// Takes the next step for the holds that are ending. Lets one write of those pass that have waited long.
    pub fn loosen(&mut self, now: Time, clients: &impl Clients) {
        self.0.retain(|&client, hold| {
            let is_over = now >= hold.until && hold.step > LAST_STEP;
            if is_over {
                clients.with(client, Connection::release);
            } else if now >= hold.until {
                clients.with(client, |connection| connection.hold_after(hold.step));
                *hold = Hold {
                    until: now + BEAT,
                    step: hold.step + hold.step / 4,
                    next_write: None,
                };
            } else if hold.next_write.is_some_and(|due| now >= due) {
                hold.next_write = Some(let_one_pass(now, client, clients));
            } else {
                return true;
            }
            clients.hurry(client);
            !is_over
        });
    }
}

/// Lets a connection go on up to its next write. Returns the time at which a further write must pass.
fn let_one_pass(now: Time, client: ClientId, clients: &impl Clients) -> Time {
    let timeout = clients.with(client, |connection| {
        connection.hold_after(1);
        connection.timeout()
    });
    now + timeout.map_or(LONGEST, |timeout| LONGEST.min(timeout / 4))
}
