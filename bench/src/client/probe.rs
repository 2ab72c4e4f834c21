//! Measures when a starting server answers its first read.

use super::connection::{Connection, Operation};
use super::wire::Session;
use crate::clock::{self, MILLISECOND};
use crate::failure::{Failure, Result};
use std::net::SocketAddr;
use std::time::Duration;

/// Time before another connection attempt starts in parallel.
///
/// A starting Java server may accept a connection and never answer on it. Earlier attempts
/// continue, because the server may just be slow.
const ALONE: u64 = 50 * MILLISECOND;
const MOST_ATTEMPTS: usize = 200;

/// Connects repeatedly until a read of `path` is answered. Returns that time, as in [`clock::now`].
/// Checks for answers every `pause`. An error of `check` ends the wait.
pub fn first_read(
    server: SocketAddr,
    path: &str,
    pause: Duration,
    patience: Duration,
    mut check: impl FnMut() -> Result<()>,
) -> Result<u64> {
    let deadline = clock::now() + patience.as_nanos() as u64;
    let mut attempts: Vec<Connection> = Vec::new();
    let mut latest = 0;
    let mut scratch = vec![0; 4096];
    let mut refusal = None;
    loop {
        let now = clock::now();
        if now > deadline {
            let why = refusal.unwrap_or_else(|| Failure::new("no answer"));
            return Err(why.during(format!("no read within {patience:?}")));
        }
        if attempts.is_empty() || (now - latest > ALONE && attempts.len() < MOST_ATTEMPTS) {
            check()?;
            attempts.push(Connection::start(server, Session::NEW)?);
            latest = now;
        }
        let mut answered = None;
        attempts.retain_mut(|attempt| {
            let outcome = advance(attempt, path, &mut scratch);
            match outcome {
                Ok(at) => {
                    answered = answered.or(at);
                    true
                }
                Err(error) => {
                    refusal = Some(error);
                    false
                }
            }
        });
        if let Some(at) = answered {
            return Ok(at);
        }
        std::thread::sleep(pause);
    }
}

/// Advances one attempt. Returns the time at which its read was answered, if it was.
fn advance(attempt: &mut Connection, path: &str, scratch: &mut [u8]) -> Result<Option<u64>> {
    let (mut open, mut answered) = (false, None);
    attempt.flush()?;
    attempt.receive(scratch, |at, pending| match pending.operation {
        Operation::Connect => open = true,
        _ => answered = Some(at),
    })?;
    if open {
        attempt.probe(path.as_bytes());
        attempt.flush()?;
    }
    Ok(answered)
}
