//! Runs a command, and controls all processes that it starts.
//!
//! On Linux, this process adopts processes whose parents have ended (`PR_SET_CHILD_SUBREAPER`). So
//! signals reach all of them, in any process group or session. On other systems, signals reach only
//! the command itself.

use super::child::{NotRun, is_in_foreground};
use super::processes::descendants;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// Pause between two rounds of SIGKILL. The next round ends processes that were started during the
/// last one.
const AGAIN: Duration = Duration::from_millis(20);

/// A running command. There can be only one job per process, because it waits for all children.
pub struct Job {
    main: Pid,
    ends: UnboundedReceiver<End>,
    /// The command's exit status, if it has ended.
    status: Option<ExitStatus>,
}

enum End {
    /// The command itself ended.
    Main(ExitStatus),
    /// All processes that it started have ended too.
    All,
}

impl Job {
    /// Starts `command`. Error messages call it `words`.
    pub fn start(command: &mut Command, words: &[String]) -> Result<Self, NotRun> {
        // If this fails, processes whose parents have ended cannot be found.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        let child = command
            .spawn()
            .map_err(|error| NotRun::because(words, &error))?;
        let main = Pid::from_child(&child);
        let (sender, ends) = unbounded_channel();
        std::thread::Builder::new()
            .name("job".to_owned())
            .spawn(move || collect(main, &sender))
            .map_err(|error| {
                // Without the thread, nobody would notice the end of the command.
                let _ = kill_process(main, Signal::KILL);
                NotRun::because(words, &error)
            })?;
        Ok(Self {
            main,
            ends,
            status: None,
        })
    }

    /// Waits for the end of the command, but not for other processes that it started. May be
    /// cancelled.
    pub async fn ended(&mut self) -> ExitStatus {
        loop {
            if let Some(status) = self.status {
                return status;
            }
            self.next_end().await;
        }
    }

    /// Passes on a signal: to all processes if it asks them to end, otherwise only to the command.
    /// Returns true if processes were asked to end.
    pub fn pass_on(&self, signal: Signal) -> bool {
        let asks_to_end = matches!(signal, Signal::INT | Signal::TERM);
        match asks_to_end {
            _ if is_from_keys(signal) => {}
            true => self.send_to_all(signal),
            false => self.send(signal),
        }
        asks_to_end
    }

    /// Sends a signal only to the command itself.
    pub fn send(&self, signal: Signal) {
        if self.status.is_none() {
            // Fails if the command has ended already.
            let _ = kill_process(self.main, signal);
        }
    }

    /// Ends all remaining processes: with SIGTERM now, and with SIGKILL at `until`.
    pub async fn end(&mut self, until: Instant) {
        self.send_to_all(Signal::TERM);
        // Wakes up stopped processes, so that they can handle SIGTERM.
        self.send_to_all(Signal::CONT);
        let mut kill_at = until;
        loop {
            tokio::select! {
                biased;
                is_over = self.next_end() => if is_over {
                    return;
                },
                () = sleep_until(kill_at) => {
                    self.send_to_all(Signal::KILL);
                    kill_at = Instant::now() + AGAIN;
                }
            }
        }
    }

    fn send_to_all(&self, signal: Signal) {
        let all = descendants();
        if all.is_empty() {
            return self.send(signal);
        }
        for pid in all {
            // Fails if the process has ended already.
            let _ = kill_process(pid, signal);
        }
    }

    /// Waits for the next end. Returns true if no process is left.
    async fn next_end(&mut self) -> bool {
        match self.ends.recv().await {
            Some(End::Main(status)) => {
                self.status = Some(status);
                false
            }
            Some(End::All) | None => true,
        }
    }
}

/// Returns true if a signal probably comes from a terminal's keys. The terminal sends such signals
/// to all processes in its foreground.
pub fn is_from_keys(signal: Signal) -> bool {
    matches!(signal, Signal::INT | Signal::QUIT) && is_in_foreground()
}

/// Waits until all children, including adopted ones, have ended.
fn collect(main: Pid, ends: &UnboundedSender<End>) {
    loop {
        let end = match wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid == main => {
                End::Main(ExitStatus::from_raw(status.as_raw()))
            }
            Ok(_) | Err(Errno::INTR) => continue,
            Err(_) => End::All,
        };
        let is_all = matches!(end, End::All);
        // Sending fails only when this process is about to end.
        if ends.send(end).is_err() || is_all {
            return;
        }
    }
}
