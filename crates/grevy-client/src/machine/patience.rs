//! A time limit for requests. Within the limit, a request waits for a server that restarts, and a
//! read whose connection was lost is sent again.

use super::action::{Action, Failure};
use super::request::Request;
use super::session::{Phase, Session};
use super::time::Time;
use std::sync::Arc;
use std::time::Duration;

/// A request that is not answered yet.
#[derive(Debug)]
pub(super) struct Asked<T> {
    pub request: Request,
    /// Token for the answer; `None` if nobody waits for it.
    pub token: Option<T>,
    /// Time of the call.
    pub at: Time,
    /// Whether a sync must go ahead of it on the same connection.
    pub is_latest: bool,
    /// The time at which its first connection was lost.
    pub first_lost: Option<Time>,
}

/// The time limit, and when it began for the oldest request.
#[derive(Debug)]
pub(super) struct Patience {
    /// Time for each request. `None`: a request fails when each server was tried once or the
    /// connection is lost.
    limit: Option<Duration>,
    /// Last time that an answer, or a part of one, arrived. Requests wait behind each other, so
    /// their time begins again.
    answered_at: Time,
    /// Last time that a request of the application got its answer.
    served_at: Time,
    /// Reasons why the last round of attempts failed; `None` while a server serves the session.
    pub unreachable: Option<Arc<str>>,
}

impl Patience {
    pub fn new(now: Time) -> Self {
        Self {
            limit: None,
            answered_at: now,
            served_at: now,
            unreachable: None,
        }
    }

    /// Notes that the server is answering.
    pub fn answered(&mut self, now: Time) {
        self.answered_at = now;
    }

    /// Notes that a request of the application has got its answer.
    pub fn served(&mut self, now: Time) {
        self.served_at = now;
    }

    pub fn is_limited(&self) -> bool {
        self.limit.is_some()
    }
}

impl<T> Session<T> {
    /// Gives each request this much time, counted from the last answer. Within that time, requests
    /// wait for a server, and reads are sent again on the next connection. Call this right after
    /// [`new`](Self::new).
    pub fn limit_requests(&mut self, limit: Duration) {
        self.patience.limit = Some(limit);
    }

    /// Notes that a request has lost its connection. Returns whether the request waits for the next one.
    ///
    /// The request may itself be the reason for each loss. Answers to the client's own requests on the new connections must not
    /// renew its time for ever.
    pub(super) fn can_ask_again(&self, asked: &mut Asked<T>, now: Time) -> bool {
        let since = (*asked.first_lost.get_or_insert(now)).max(self.patience.served_at);
        self.patience.limit.is_some_and(|it| now < since + it)
            && !self.is_closing
            && asked.token.is_some()
            && !asked.request.is_write()
    }

    /// Returns the time when the oldest request fails.
    pub(super) fn end_of_patience(&self) -> Option<Time> {
        let limit = self.patience.limit?;
        let oldest = self.in_flight.oldest_awaited().or(self.waiting.front())?;
        Some(oldest.at.max(self.patience.answered_at) + limit)
    }

    /// Fails the requests whose time is over. The server may still carry out those that were sent.
    pub(super) fn give_up(&mut self, now: Time) {
        while self.end_of_patience().is_some_and(|end| now >= end) {
            let reason = self.reason_for_no_answer();
            match self.in_flight.give_up_oldest() {
                Some((token, is_write)) => {
                    let failure = match is_write {
                        true => Failure::OutcomeUnknown(reason),
                        false => Failure::ConnectionLoss(reason),
                    };
                    self.actions.push_back(Action::Reply(token, Err(failure)));
                }
                None => {
                    if let Some(asked) = self.waiting.pop_front() {
                        self.fail(asked, Failure::ConnectionLoss(reason));
                    }
                }
            }
        }
    }

    fn reason_for_no_answer(&self) -> Arc<str> {
        if let Some(reason) = &self.patience.unreachable {
            return reason.clone();
        }
        let limit = self.patience.limit.unwrap_or_default().as_millis();
        let reason = match &self.phase {
            Phase::Serving(serving) => format!(
                "{}: no answer within {limit} ms; the server may have lost its quorum, or be \
                 overloaded",
                serving.server
            ),
            _ if !self.failures.is_empty() => self.failures.join("; "),
            Phase::Opening { server, .. } => format!("{server}: no answer within {limit} ms"),
            _ => format!("no server has answered within {limit} ms"),
        };
        reason.into()
    }
}
