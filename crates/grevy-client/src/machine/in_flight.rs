//! Requests that were sent, and are not answered yet. No operation scans them, because there may be
//! very many.

use super::patience::Asked;
use super::request::Effect;
use grevy_proto::Xid;
use grevy_proto::watch::{WatchKind, WatcherType};
use std::collections::{HashMap, VecDeque};

/// Sent requests, in the order in which answers must come. The machine's own requests have no
/// token, nor have those whose time is over.
#[derive(Debug)]
pub(super) struct InFlight<T> {
    requests: VecDeque<(Xid, Asked<T>)>,
    /// Number of requests before the first one with a token.
    unawaited: usize,
    /// Number of requests that set a watch, by path and [`WatchKind`].
    watching: HashMap<String, [usize; WatchKind::ALL.len()]>,
}

impl<T> InFlight<T> {
    pub fn new() -> Self {
        Self {
            requests: VecDeque::new(),
            unawaited: 0,
            watching: HashMap::new(),
        }
    }

    /// Adds a request that was just sent.
    pub fn push(&mut self, xid: Xid, asked: Asked<T>) {
        if let Effect::Watch { kind, path, .. } = &asked.request.effect {
            self.watching.entry(path.clone()).or_default()[*kind as usize] += 1;
        }
        self.requests.push_back((xid, asked));
        self.skip_unawaited();
    }

    /// Removes the oldest request, if it has this number.
    pub fn answer(&mut self, xid: Xid) -> Option<Asked<T>> {
        self.requests.front().filter(|(oldest, _)| *oldest == xid)?;
        let (_, asked) = self.requests.pop_front()?;
        self.unawaited = self.unawaited.saturating_sub(1);
        self.skip_unawaited();
        if let Effect::Watch { kind, path, .. } = &asked.request.effect
            && let Some(counts) = self.watching.get_mut(path)
        {
            counts[*kind as usize] -= 1;
            if counts.iter().all(|count| *count == 0) {
                self.watching.remove(path);
            }
        }
        Some(asked)
    }

    /// Removes all requests, and returns them in their order.
    pub fn take_all(&mut self) -> impl Iterator<Item = Asked<T>> + use<T> {
        let all = std::mem::replace(self, Self::new());
        all.requests.into_iter().map(|(_, asked)| asked)
    }

    /// Returns the oldest request with a token.
    pub fn oldest_awaited(&self) -> Option<&Asked<T>> {
        self.requests.get(self.unawaited).map(|(_, asked)| asked)
    }

    /// Takes the oldest token, and tells whether its request is a write. The request stays until
    /// its answer comes.
    pub fn give_up_oldest(&mut self) -> Option<(T, bool)> {
        let (_, asked) = self.requests.get_mut(self.unawaited)?;
        let given_up = (asked.token.take()?, asked.request.is_write());
        self.skip_unawaited();
        Some(given_up)
    }

    /// Whether a request sets a watch on exactly this path, of a kind that `which` includes.
    pub fn is_watched(&self, path: &str, which: WatcherType) -> bool {
        self.watching.get(path).is_some_and(|counts| {
            let mut kinds = WatchKind::ALL.into_iter();
            kinds.any(|kind| which.includes(kind) && counts[kind as usize] > 0)
        })
    }

    fn skip_unawaited(&mut self) {
        let rest = self.requests.range(self.unawaited..);
        self.unawaited += rest.take_while(|(_, asked)| asked.token.is_none()).count();
    }
}
