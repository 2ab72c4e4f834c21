//! Output of the shell.

use crate::spool::Spool;
use rustyline::ExternalPrinter;
use std::io::{self, Write};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// Prints text unchanged. Callers add the line breaks.
pub trait Console: Send + Sync {
    /// Prints results, which scripts read.
    fn out(&self, text: &str);
    /// Prints errors, and the paths of created znodes.
    fn err(&self, text: &str);
    /// Prints an event. May be called at any time and from any thread.
    fn event(&self, text: &str) {
        self.out(text);
    }
}

/// Longest wait for events that a line editor has to print. It may take the next one only when it reads a line again.
const FOR_EDITOR: Duration = Duration::from_millis(100);

/// Prints above the line that is being edited.
type Printer = Mutex<Box<dyn ExternalPrinter + Send>>;

/// The process's own streams.
pub struct Standard {
    printer: Arc<OnceLock<Printer>>,
    events: Option<Spool>,
}

impl Default for Standard {
    fn default() -> Self {
        let printer = Arc::new(OnceLock::new());
        let own = Arc::clone(&printer);
        let events = Spool::start(move |text| print_event(own.get(), text));
        Self { printer, events }
    }
}

impl Standard {
    /// Prints later events through the line editor. Earlier ones come before its first prompt.
    pub fn print_events_with(&self, printer: Box<dyn ExternalPrinter + Send>) {
        self.drain();
        self.printer.get_or_init(|| Mutex::new(printer));
    }

    /// Waits until the events so far are printed, or until the line editor holds them up.
    pub fn flush(&self) {
        match (&self.events, self.printer.get()) {
            (Some(events), Some(_)) => events.flush(FOR_EDITOR),
            _ => self.drain(),
        }
    }

    /// Waits until the events so far are printed. Must not be called while there is a line editor.
    pub fn drain(&self) {
        if let Some(events) = &self.events {
            events.drain();
        }
    }
}

/// Ignores write errors, as Java's streams do: a closed stream has no reader.
impl Console for Standard {
    fn out(&self, text: &str) {
        self.flush();
        print(text);
    }

    fn err(&self, text: &str) {
        self.flush();
        let _ = io::stderr().lock().write_all(text.as_bytes());
    }

    fn event(&self, text: &str) {
        match &self.events {
            Some(events) => events.add(text),
            None => print_event(self.printer.get(), text),
        }
    }
}

fn print(text: &str) {
    let mut stdout = io::stdout().lock();
    let _ = stdout.write_all(text.as_bytes());
    let _ = stdout.flush();
}

fn print_event(printer: Option<&Printer>, text: &str) {
    let Some(printer) = printer else {
        return print(text);
    };
    let mut printer = printer.lock().unwrap_or_else(PoisonError::into_inner);
    drop(printer.print(text.to_owned()));
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Records the output for tests.
    #[derive(Default)]
    pub struct Recorder {
        out: Mutex<String>,
        err: Mutex<String>,
    }

    impl Recorder {
        /// Returns the output to stdout and stderr since the last call.
        pub fn take(&self) -> (String, String) {
            let take = |text: &Mutex<String>| std::mem::take(&mut *text.lock().unwrap());
            (take(&self.out), take(&self.err))
        }
    }

    impl Console for Recorder {
        fn out(&self, text: &str) {
            self.out.lock().unwrap().push_str(text);
        }

        fn err(&self, text: &str) {
            self.err.lock().unwrap().push_str(text);
        }
    }

    impl ExternalPrinter for &Recorder {
        fn print(&mut self, text: String) -> rustyline::Result<()> {
            self.out(&format!("[{text}]"));
            Ok(())
        }
    }

    #[test]
    fn the_line_editor_gets_no_event_from_before_its_start() {
        let (console, editor): (_, &Recorder) = (Standard::default(), Box::leak(Box::default()));
        // The lock keeps the events waiting.
        let stdout = io::stdout().lock();
        (0..10_000).for_each(|_| console.event(""));
        drop(stdout);
        console.print_events_with(Box::new(editor));
        console.event("later");
        console.drain();
        assert_eq!(editor.take().0, "[later]");
    }
}
