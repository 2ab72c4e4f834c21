//! The threads that answer four-letter words.
//!
//! A word may wait for the node, or list a million watches. A worker would serve none of its other
//! connections meanwhile. Each kind of word has a thread of its own, so that health checks do not wait
//! for long reports, or for a disk that hangs.

use super::client::Client;
use super::hasty_line::HastyLine;
use super::word::{Cost, Word};
use parking_lot::Mutex;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use tracing::warn;

/// The threads. Each starts with its first word.
#[derive(Debug, Default)]
pub struct Answering {
    short: Mutex<Option<Thread>>,
    connections: Mutex<Option<Thread>>,
    files: Mutex<Option<Thread>>,
    long: Mutex<Option<Thread>>,
}

#[derive(Debug)]
struct Thread {
    /// Connections end after their time limit, and must not keep their sockets while the thread hangs.
    asked: Sender<(Asked, Instant)>,
    handle: JoinHandle<()>,
}

type Asked = (Weak<Client>, Word);

/// Answers words until nobody can ask any more.
fn answer_all(words: &Receiver<(Asked, Instant)>) {
    let mut line = HastyLine::default();
    while let Ok((asked, came)) = words.recv() {
        line.push(asked, came);
        while let Some((client, word)) = line.pop(Instant::now(), |(it, _)| it.strong_count() == 0)
        {
            if let Some(client) = client.upgrade() {
                client.answer_word(word);
            }
            words
                .try_iter()
                .for_each(|(asked, came)| line.push(asked, came));
        }
    }
}

impl Thread {
    fn start(name: &str) -> io::Result<Self> {
        let (asked, words) = mpsc::channel();
        let handle = thread::Builder::new().name(name.to_owned());
        let handle = handle.spawn(move || answer_all(&words))?;
        Ok(Self { asked, handle })
    }
}

impl Answering {
    /// Has a word answered. The word waits in a [`HastyLine`] for its thread.
    pub(super) fn ask(&self, client: &Arc<Client>, word: Word) {
        let (mut thread, name) = match word.cost() {
            Cost::Short => (self.short.lock(), "words"),
            Cost::Connections => (self.connections.lock(), "list-words"),
            Cost::Files => (self.files.lock(), "file-words"),
            Cost::Long => (self.long.lock(), "long-words"),
        };
        if thread.is_none() {
            let tell = |error: &io::Error| {
                warn!("cannot start the thread {name}: {error}; check the limit of processes");
            };
            *thread = Thread::start(name).inspect_err(tell).ok();
        }
        let asked = (Arc::downgrade(client), word);
        match &*thread {
            // Sending cannot fail: the thread ends only after this sender is gone.
            Some(thread) => drop(thread.asked.send((asked, Instant::now()))),
            None => client.answer_word(word),
        }
    }

    /// Ends the threads. Call this after the workers have ended, so that no word is left to answer.
    pub fn stop(&self) {
        let threads = [&self.short, &self.connections, &self.files, &self.long];
        let threads = threads.map(|thread| thread.lock().take());
        for Thread { asked, handle } in threads.into_iter().flatten() {
            drop(asked);
            let _ = handle.join();
        }
    }
}
