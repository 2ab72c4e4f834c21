//! Live traces: shows the requests for one subtree or of one session as they are answered.
//!
//! A trace ends by itself. While there is one, the server looks at every request, which takes a little
//! more time. Requests are left out if the reader is slower than the clients.

use grevy_proto::SessionId;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// Most traces at a time.
const MAX_TRACES: usize = 4;
/// Requests that may wait for the reader.
const AHEAD: usize = 1000;

/// The requests that a trace shows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Those for this znode and all below it.
    pub path: Option<String>,
    /// Those of this session.
    pub session: Option<SessionId>,
}

impl Filter {
    /// Whether a request belongs to the trace.
    fn fits(&self, path: Option<&str>, session: SessionId) -> bool {
        let is_there = self.path.as_deref().is_none_or(|wanted| {
            let rest = path.and_then(|path| path.strip_prefix(wanted.trim_end_matches('/')));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        });
        is_there && self.session.is_none_or(|wanted| wanted == session)
    }
}

#[derive(Debug)]
struct Trace {
    filter: Filter,
    lines: Sender<String>,
    /// Lines until the end.
    left: usize,
}

/// The traces that are running.
#[derive(Debug, Default)]
pub struct Traces {
    count: AtomicUsize,
    traces: Mutex<Vec<Trace>>,
}

impl Traces {
    /// Whether there is a trace, so that every request has to be looked at.
    pub fn are_any(&self) -> bool {
        self.count.load(Relaxed) > 0
    }

    /// Begins a trace of at most `lines` requests. It ends when the receiver is dropped. `None`: there
    /// are too many already.
    pub fn begin(&self, filter: Filter, lines: usize) -> Option<Receiver<String>> {
        let mut traces = self.traces.lock();
        traces.retain(|trace| !trace.lines.is_closed());
        if traces.len() >= MAX_TRACES {
            return None;
        }
        let (sender, receiver) = channel(AHEAD);
        traces.push(Trace {
            filter,
            lines: sender,
            left: lines.max(1),
        });
        self.count.store(traces.len(), Relaxed);
        Some(receiver)
    }

    /// Shows a request to the traces that it belongs to.
    pub fn show(&self, path: Option<&str>, session: SessionId, line: impl Fn() -> String) {
        let mut traces = self.traces.lock();
        for trace in traces.iter_mut() {
            if trace.filter.fits(path, session)
                && let Ok(room) = trace.lines.try_reserve()
            {
                room.send(line());
                trace.left -= 1;
            }
        }
        self.drop_ended(&mut traces);
    }

    /// Notices traces whose readers have gone.
    pub fn tidy(&self) {
        if self.are_any() {
            self.drop_ended(&mut self.traces.lock());
        }
    }

    fn drop_ended(&self, traces: &mut Vec<Trace>) {
        traces.retain(|trace| trace.left > 0 && !trace.lines.is_closed());
        self.count.store(traces.len(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: SessionId = SessionId(7);

    #[test]
    fn filters_choose_subtrees_and_sessions() {
        let fits = |wanted: &str, session, path| {
            let path_wanted = Some(wanted.to_owned()).filter(|wanted| !wanted.is_empty());
            let filter = Filter {
                path: path_wanted,
                session,
            };
            filter.fits(path, S)
        };
        assert!(fits("/a", None, Some("/a")) && fits("/a", None, Some("/a/b")));
        assert!(!fits("/a", None, Some("/ab")) && !fits("/a", None, Some("/")));
        assert!(fits("/", None, Some("/a")) && !fits("/", None, None));
        assert!(fits("", Some(S), None) && !fits("", Some(SessionId(8)), None));
    }

    #[test]
    fn traces_end_by_themselves() {
        let traces = Traces::default();
        let filter = Filter::default();
        let mut few = traces.begin(filter.clone(), 2).expect("there is room");
        let show = || traces.show(Some("/a"), S, || "x".to_owned());
        show();
        assert!(traces.are_any());
        show();
        show();
        assert!(!traces.are_any());
        assert_eq!(few.blocking_recv(), Some("x".to_owned()));
        assert_eq!(few.blocking_recv(), Some("x".to_owned()));
        assert_eq!(few.blocking_recv(), None);
        let all: Vec<_> = (0..MAX_TRACES)
            .map(|_| traces.begin(filter.clone(), 9))
            .collect();
        assert!(all.iter().all(Option::is_some) && traces.begin(filter, 9).is_none());
        drop(all);
        traces.tidy();
        assert!(!traces.are_any());
    }
}
