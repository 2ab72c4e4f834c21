//! The line of TLS handshakes, and the threads that do their steps.
//!
//! A step takes milliseconds with an RSA key or a long list of revoked certificates. A worker would serve nobody meanwhile.
//! Thousands of clients may come at once, so their first steps wait in a [`HastyLine`].

use super::client::Client;
use super::hasty_line::HastyLine;
use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// Most later steps in a row while first ones wait. A client may send its last message in some pieces.
const LATER_IN_A_ROW: u8 = 4;

/// The steps that wait for a thread.
#[derive(Debug, Default)]
pub(super) struct Handshakes {
    line: Mutex<Line<Client>>,
    changed: Condvar,
}

impl Handshakes {
    /// Adds a step. `has_begun`: the server has answered this client before.
    pub fn push(&self, client: &Arc<Client>, has_begun: bool) {
        let client = Arc::downgrade(client);
        self.line.lock().push(client, has_begun, Instant::now());
        self.changed.notify_one();
    }

    /// Does steps until the line is over.
    fn serve(&self) {
        while let Some(client) = self.next() {
            client.shake_hands();
        }
    }

    fn next(&self) -> Option<Arc<Client>> {
        let mut line = self.line.lock();
        while !line.is_over {
            match line.pop(Instant::now()) {
                Some(client) => return Some(client),
                None => self.changed.wait(&mut line),
            }
        }
        None
    }
}

/// The threads that do the steps. They end with this value.
#[derive(Debug)]
pub(super) struct Threads {
    handshakes: Arc<Handshakes>,
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    /// Starts `count` threads.
    pub fn start(count: usize, handshakes: Arc<Handshakes>) -> io::Result<Self> {
        let handles = Vec::new();
        let mut threads = Self {
            handshakes,
            handles,
        };
        for _ in 0..count {
            let handshakes = threads.handshakes.clone();
            let thread = thread::Builder::new().name("handshakes".to_owned());
            threads
                .handles
                .push(thread.spawn(move || handshakes.serve())?);
        }
        Ok(threads)
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.handshakes.line.lock().is_over = true;
        self.handshakes.changed.notify_all();
        for handle in self.handles.drain(..) {
            let _ = handle.join();
        }
    }
}

/// Connections with a step to do. They may end while they wait.
#[derive(Debug)]
struct Line<T> {
    first: HastyLine<Weak<T>>,
    later: VecDeque<Weak<T>>,
    later_in_a_row: u8,
    is_over: bool,
}

impl<T> Default for Line<T> {
    fn default() -> Self {
        Self {
            first: HastyLine::default(),
            later: VecDeque::new(),
            later_in_a_row: 0,
            is_over: false,
        }
    }
}

impl<T> Line<T> {
    fn push(&mut self, client: Weak<T>, has_begun: bool, now: Instant) {
        match has_begun {
            true => self.later.push_back(client),
            false => self.first.push(client, now),
        }
    }

    fn pop(&mut self, now: Instant) -> Option<Arc<T>> {
        std::iter::from_fn(|| self.take(now)).find_map(|client| client.upgrade())
    }

    fn take(&mut self, now: Instant) -> Option<Weak<T>> {
        if (self.later_in_a_row < LATER_IN_A_ROW || self.first.is_empty())
            && let Some(client) = self.later.pop_front()
        {
            self.later_in_a_row = self.later_in_a_row.saturating_add(1);
            return Some(client);
        }
        self.later_in_a_row = 0;
        let first = self.first.pop(now, |client| client.strong_count() == 0);
        first.or_else(|| self.later.pop_front())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handshakes_that_have_begun_go_first_but_not_for_ever() {
        let (mut line, now) = (Line::default(), Instant::now());
        let steps: Vec<_> = "abABCDEFGHIJ".chars().map(Arc::new).collect();
        for step in &steps {
            line.push(Arc::downgrade(step), step.is_uppercase(), now);
        }
        let order: String = std::iter::from_fn(|| line.pop(now).as_deref().copied()).collect();
        assert_eq!(order, "ABCDaEFGHbIJ");
    }

    #[test]
    fn handshakes_that_have_begun_go_on_if_all_new_ones_have_ended() {
        let (mut line, now) = (Line::default(), Instant::now());
        line.push(Weak::new(), false, now);
        let steps: Vec<_> = "ABCDE".chars().map(Arc::new).collect();
        for step in &steps {
            line.push(Arc::downgrade(step), true, now);
        }
        let order: String = std::iter::from_fn(|| line.pop(now).as_deref().copied()).collect();
        assert_eq!(order, "ABCDE");
    }
}
