//! Makes planned changes in order: in one transaction, or in several. Before several transactions,
//! the servers are asked whether they would accept all of them.

use super::connection::{Route, join};
use super::counters::Forecast;
use super::narrow::{Narrowing, narrow, widen};
use super::transaction::{Node, Write, commit};
use super::trial;
use super::walk::WINDOW;
use crate::exit::{Exit, Failure, USUAL_MAX, parent};
use crate::files::filter::is_at_or_below;
use crate::interrupt;
use grevy_cli::keeper;
use grevy_client::blocking::{Client, pipelined};
use grevy_client::{Acl, Error, ErrorCode};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Instant;

/// Limits of each of several transactions. Small ones let the servers handle other clients in
/// between.
const BATCH_BYTES: usize = 256 << 10;
const BATCH_WRITES: usize = 2000;
/// Attempts at a transaction. Each attempt leaves out more optional steps that fail.
pub const ATTEMPTS: usize = 100;
/// Attempts after which one of several transactions is halved, if other clients keep deleting its znodes.
const BEFORE_HALVING: usize = 3;
/// Number of refused counters after which all optional counters are left out.
const MAX_REFUSED: usize = 10;
/// Name of the child that is created and deleted to raise a counter.
const COUNTING: &str = "~grevy";

/// A change that can be part of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Creates a znode.
    Create(String, Node),
    /// Replaces the data of a znode of the given version, or -1 for any.
    Set(String, Vec<u8>, i32),
    /// Deletes a znode of the given version, or -1 for any.
    Delete(String, i32),
    /// Creates and deletes this child repeatedly, to raise its parent's counter. With the number of
    /// times, and false if the step is optional: the parent's ACL may forbid it, and no child has a
    /// number.
    Count(String, u32, bool),
}

/// A change that cannot be part of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Late {
    /// Replaces an access control list.
    Acl(String, Vec<Acl>),
    /// Sets the data to null, which differs from empty data.
    Null(String),
}

/// Advice that a command gives in its error messages.
#[derive(Debug, Clone, Copy)]
pub struct Hints {
    /// Advice if a parent is missing.
    pub no_parent: &'static str,
    /// Advice if only some of the changes were made.
    pub go_on: &'static str,
    /// True if a warning is printed for existing znodes whose new ACL lets everybody do more.
    pub tells_opened: bool,
}

/// Planned changes in their order.
#[derive(Debug)]
pub struct Steps {
    list: Vec<Step>,
    late: Vec<Late>,
    /// Existing parents of new znodes that are open by default, each with such a child.
    opened: BTreeMap<String, String>,
    is_one: bool,
    /// True if znodes with new children, and their parents, are skipped.
    is_lenient: bool,
    /// True if even the only transaction may be halved, instead of failing after all attempts.
    is_divisible: bool,
    child: Node,
    route: Route,
}

/// Writes of a transaction, each with the index of its step.
pub type Batch<'a> = Vec<(usize, Write<'a>)>;

/// The outcome of a transaction that the servers do not refuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sent {
    Accepted,
    /// Other clients delete its znodes faster than it can be sent again. It had no effect.
    Overtaken,
}

/// The reaction to a failed attempt at a transaction.
pub(super) enum Next {
    Repeat,
    Halve,
    Fail,
}

impl Step {
    /// A step that raises the counter of `parent`.
    pub fn count(parent: &str, by: u32, is_needed: bool) -> Self {
        Self::Count(join(parent, COUNTING), by, is_needed)
    }

    /// The znode that is changed.
    pub fn path(&self) -> &str {
        match self {
            Self::Create(path, _)
            | Self::Set(path, ..)
            | Self::Delete(path, _)
            | Self::Count(path, ..) => path,
        }
    }

    /// Size in a request, in bytes, with some room for a chroot.
    pub fn weight(&self) -> usize {
        self.weight_on(Route::default())
    }

    /// Size in a request that takes this route, in bytes. Never less than the exact size.
    pub(super) fn weight_on(&self, route: Route) -> usize {
        const FIXED: usize = 64;
        /// The part of `FIXED` that is room for a chroot.
        const ROOM: usize = 30;
        let path = self.path().len() + route.chroot.saturating_sub(ROOM);
        match self {
            Self::Create(_, node) => FIXED + path + self.data() + node.acl_size(),
            Self::Set(..) | Self::Delete(..) => FIXED + path + self.data(),
            Self::Count(_, by, _) => (2 * (FIXED + path)).saturating_mul(*by as usize),
        }
    }

    fn data(&self) -> usize {
        match self {
            Self::Create(_, node) => node.data.as_ref().map_or(0, Vec::len),
            Self::Set(_, data, _) => data.len(),
            Self::Delete(..) | Self::Count(..) => 0,
        }
    }
}

impl Steps {
    /// Makes a list of steps. `is_one` is true if they fit into one transaction.
    pub fn new(list: Vec<Step>, late: Vec<Late>, is_one: bool) -> Self {
        let child = Node {
            data: None,
            acl: vec![Acl::OPEN],
        };
        Self {
            list,
            late,
            opened: BTreeMap::new(),
            is_one,
            is_lenient: false,
            is_divisible: false,
            child,
            route: Route::default(),
        }
    }

    /// Adds existing parents of new znodes that are open by default, each with such a child.
    pub fn opening(self, opened: BTreeMap<String, String>) -> Self {
        Self { opened, ..self }
    }

    /// Sets the route that the requests take.
    pub(super) fn on(self, route: Route) -> Self {
        Self { route, ..self }
    }

    /// Splits the steps into several transactions, which skip znodes with new children. For
    /// deletions while other clients keep creating znodes.
    pub fn in_parts(self) -> Self {
        Self {
            is_one: false,
            is_lenient: true,
            ..self
        }
    }

    /// Allows several transactions if other clients delete znodes before each attempt at the only one.
    pub(super) fn divisible(self) -> Self {
        Self {
            is_divisible: true,
            ..self
        }
    }

    /// The steps that can be part of a transaction.
    pub fn list(&self) -> &[Step] {
        &self.list
    }

    /// The route that the requests take.
    pub(super) fn route(&self) -> Route {
        self.route
    }

    /// Number of steps.
    pub fn len(&self) -> u64 {
        (self.list.len() + self.late.len()) as u64
    }

    /// Returns true if there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if all steps are one transaction. Changes of existing access control lists come
    /// after it.
    pub fn is_one(&self) -> bool {
        self.is_one
    }

    /// Asks the servers whether they would accept all changes, without making any.
    pub fn try_out(&self, client: &Client, hints: Hints) -> Result<(), Failure> {
        self.prepare(client, hints, true).map(drop)
    }

    /// Asks the servers about changes, without making any. Asks about transactions only if `is_all`
    /// or if something has to be done before the first one. Returns that.
    fn prepare(
        &self,
        client: &Client,
        hints: Hints,
        is_all: bool,
    ) -> Result<Vec<Narrowing>, Failure> {
        trial::opened(client, &self.opened)?;
        let mut narrowings = trial::late(client, self.route, &self.late, &self.content(), hints)?;
        narrowings.sort_by_key(|one| one.first);
        if is_all || !narrowings.is_empty() {
            trial::steps(client, self, hints)?;
        }
        Ok(narrowings)
    }

    /// Finds the first step that gives a znode other data or new children, by the znode's path.
    fn content(&self) -> HashMap<&str, usize> {
        let mut first = HashMap::new();
        for (at, step) in self.list.iter().enumerate() {
            let path = match step {
                Step::Set(path, ..) => path,
                Step::Create(path, _) => parent(path),
                Step::Delete(..) | Step::Count(..) => continue,
            };
            first.entry(path).or_insert(at);
        }
        first
    }

    /// Makes the changes, and calls `step` after each.
    pub fn carry_out(
        &self,
        client: &Client,
        hints: Hints,
        step: &mut dyn FnMut(),
    ) -> Result<(), Failure> {
        let narrowings = self
            .prepare(client, hints, !self.is_one)
            .map_err(interrupt::before_changes)?;
        let (mut from, mut left_out) = (Position::default(), HashSet::new());
        let mut forecast = Forecast::of(self.list.iter().map(|step| match step {
            Step::Count(_, by, _) => *by,
            _ => 0,
        }));
        let (mut is_tried, mut narrowed) = (!self.is_one, 0);
        while from.at < self.list.len() {
            let (start, done) = (from, from.at);
            let batch = self.batch(&mut from, false);
            let upto = narrowings.partition_point(|one| one.first < from.at);
            let (before, now) = (narrowed, upto.max(narrowed));
            narrowed = now;
            let stopped = |failure: Failure, written: usize| {
                let failure = self.stopped(failure, done, hints);
                widen(client, &narrowings[..now], written, failure)
            };
            interrupt::check()
                .and_then(|()| narrow(client, &narrowings[before..now]))
                .map_err(|failure| stopped(failure, done))?;
            let is_count = |at: usize| matches!(self.list[at], Step::Count(..));
            let counted = batch.iter().filter(|(at, _)| is_count(*at)).count() / 2;
            let begun = Instant::now();
            let sent = self.send(client, &batch, hints, &mut left_out);
            let sent = sent.map_err(|failure| match failure.exit {
                // The servers may have written all of it.
                Exit::SessionLost => stopped(failure, from.at),
                _ => stopped(failure, done),
            })?;
            if sent == Sent::Overtaken {
                // One transaction becomes several, which need a trial.
                if !std::mem::replace(&mut is_tried, true) {
                    trial::steps(client, self, hints).map_err(|failure| stopped(failure, done))?;
                }
                from = start.halved(&batch);
                continue;
            }
            forecast.tell(counted, begun.elapsed());
            let made = (done..from.at).filter(|at| !left_out.contains(at));
            made.for_each(|_| step());
        }
        self.finish(client, hints, step)
    }

    /// Makes the changes that come after all transactions.
    fn finish(&self, client: &Client, hints: Hints, step: &mut dyn FnMut()) -> Result<(), Failure> {
        let requests = self.late.iter().map(|late| match late {
            Late::Acl(path, acl) => (path, client.set_acl(path, acl, None)),
            Late::Null(path) => (path, client.clear_data(path, None)),
        });
        let stopped = |failure, done| self.stopped(failure, self.list.len() + done, hints);
        for (done, (path, made)) in pipelined(requests, WINDOW).enumerate() {
            match made {
                Err(error) if !error.is(ErrorCode::NoNode) => {
                    return Err(stopped(Failure::request(&error, path), done));
                }
                _ => step(),
            }
            if done + 1 < self.late.len() {
                interrupt::check().map_err(|failure| stopped(failure, done + 1))?;
            }
        }
        Ok(())
    }

    /// Adds to a failure how much was done, and how to go on.
    fn stopped(&self, failure: Failure, done: usize, hints: Hints) -> Failure {
        let total = self.list.len() + self.late.len();
        let text = match (done, failure.exit) {
            (0, Exit::Denied | Exit::Interrupted) => format!("{failure}; nothing was changed"),
            (0, _) => return failure,
            _ => format!("{failure}; {done} of {total} done, {}", hints.go_on),
        };
        Failure::new(failure.exit, text)
    }

    /// Returns the next transaction. A trial creates a single child for each counter, to see
    /// whether that is allowed.
    pub fn batch<'a>(&'a self, from: &mut Position, is_trial: bool) -> Batch<'a> {
        let (most_bytes, most_writes) = match self.is_one {
            true => (usize::MAX, usize::MAX),
            false => (BATCH_BYTES, BATCH_WRITES),
        };
        let most_writes = from.most.unwrap_or(usize::MAX).min(most_writes);
        from.most = from.most.and_then(|most| most.checked_mul(2));
        let (mut batch, mut bytes) = (Batch::new(), 0);
        while let Some(step) = self.list.get(from.at) {
            let weight = match step {
                Step::Count(path, ..) => Step::Count(path.clone(), 1, false).weight_on(self.route),
                step => step.weight_on(self.route),
            };
            if !batch.is_empty() && (bytes + weight > most_bytes || batch.len() >= most_writes) {
                break;
            }
            bytes += weight;
            self.write(from.at, &mut batch);
            from.counted += 1;
            if is_trial || !matches!(step, Step::Count(_, by, _) if from.counted < *by) {
                (from.at, from.counted) = (from.at + 1, 0);
            }
        }
        batch
    }

    /// Adds the writes of a step to a transaction. For a counter, adds the writes for one child.
    fn write<'a>(&'a self, at: usize, batch: &mut Batch<'a>) {
        match &self.list[at] {
            Step::Create(path, node) => batch.push((at, Write::Create(path, node))),
            Step::Set(path, data, version) => {
                batch.push((at, Write::SetData(path, data, *version)));
            }
            Step::Delete(path, version) => batch.push((at, Write::Delete(path, *version))),
            Step::Count(path, ..) => {
                batch.push((at, Write::Create(path, &self.child)));
                batch.push((at, Write::Delete(path, -1)));
            }
        }
    }

    /// Sends a transaction, without the steps in `left_out`. Adds optional steps that fail to
    /// `left_out`.
    fn send(
        &self,
        client: &Client,
        batch: &Batch<'_>,
        hints: Hints,
        left_out: &mut HashSet<usize>,
    ) -> Result<Sent, Failure> {
        for attempt in 1.. {
            let (places, writes): (Vec<_>, Vec<_>) = batch
                .iter()
                .filter(|(at, _)| !left_out.contains(at))
                .cloned()
                .unzip();
            if writes.is_empty() {
                break;
            }
            let Err((at, error)) = commit(client, &writes) else {
                break;
            };
            let place = places.get(at).copied().unwrap_or(batch[0].0);
            match self.recover(client, batch, (place, &error), attempt, left_out) {
                Next::Repeat => {}
                Next::Halve => return Ok(Sent::Overtaken),
                Next::Fail => return Err(self.failure(place, &error, hints)),
            }
        }
        Ok(Sent::Accepted)
    }

    /// Decides how to go on after a step of a transaction has failed, and adds to `left_out`.
    pub(super) fn recover(
        &self,
        client: &Client,
        batch: &[(usize, Write<'_>)],
        (at, error): (usize, &Error),
        attempt: usize,
        left_out: &mut HashSet<usize>,
    ) -> Next {
        if !self.leave_out(at, error, left_out) {
            return Next::Fail;
        }
        if error.is(ErrorCode::NoNode) {
            let halves = match self.is_one && batch.len() >= self.list.len() {
                // Users count on all or nothing.
                true => self.is_divisible && attempt >= ATTEMPTS,
                false => attempt >= BEFORE_HALVING,
            };
            if halves && batch.len() > 1 {
                return Next::Halve;
            }
            // Servers name only the first znode that is gone.
            left_out.extend(self.gone(client, batch, left_out));
        }
        match attempt < ATTEMPTS {
            true => Next::Repeat,
            false => Next::Fail,
        }
    }

    /// Finds more deletions of any version whose znodes are already gone.
    fn gone(
        &self,
        client: &Client,
        batch: &[(usize, Write<'_>)],
        known: &HashSet<usize>,
    ) -> Vec<usize> {
        let requests = batch.iter().filter_map(|&(at, _)| match &self.list[at] {
            Step::Delete(path, -1) if !known.contains(&at) => Some((at, client.exists(path))),
            _ => None,
        });
        pipelined(requests, WINDOW)
            // The next attempt reports a lost connection.
            .take_while(|(_, stat)| matches!(stat, Ok(_) | Err(Error::Server { .. })))
            .filter_map(|(at, stat)| matches!(stat, Ok(None)).then_some(at))
            .collect()
    }

    /// Leaves out a failed step if it is optional: a counter, or the deletion of a znode that is
    /// already gone. Returns false if the step is needed.
    pub fn leave_out(&self, at: usize, error: &Error, left_out: &mut HashSet<usize>) -> bool {
        let is_optional = |step: &Step| matches!(step, Step::Count(_, _, false));
        let may_go = match &self.list[at] {
            Step::Delete(path, -1) if self.is_lenient && error.is(ErrorCode::NotEmpty) => {
                let above = self.list.iter().enumerate().skip(at);
                let above = above.filter(|(_, step)| is_at_or_below(step.path(), path));
                left_out.extend(above.map(|(at, _)| at));
                true
            }
            Step::Delete(_, -1) => error.is(ErrorCode::NoNode),
            step => is_optional(step) && error.is(ErrorCode::NoAuth),
        };
        if !may_go {
            return false;
        }
        left_out.insert(at);
        let refused = left_out.iter().filter(|at| is_optional(&self.list[**at]));
        if refused.count() == MAX_REFUSED {
            let all = self.list.iter().enumerate();
            left_out.extend(all.filter(|(_, step)| is_optional(step)).map(|(at, _)| at));
        }
        true
    }

    /// Describes why a step failed.
    pub fn failure(&self, at: usize, error: &Error, hints: Hints) -> Failure {
        let step = &self.list[at];
        let path = step.path();
        let above = parent(path);
        let meanwhile = || {
            let text = format!(
                "{path} was changed by another client in the meantime; run the command again"
            );
            Failure::new(Exit::Conflict, text)
        };
        match (step, ErrorCode::from_wire(keeper::code(error))) {
            (Step::Create(..), Some(ErrorCode::NoNode)) => {
                Failure::no_parent(path, hints.no_parent)
            }
            (Step::Count(..), Some(ErrorCode::NoAuth)) => Failure::new(
                Exit::Denied,
                format!(
                    "{above}: continuing its sequence numbers needs the permissions c and d there; \
                     use --auth scheme:id with an identity that has them, or add --counters none"
                ),
            ),
            (Step::Create(..) | Step::Delete(..), Some(ErrorCode::NoAuth)) => {
                let word = match step {
                    Step::Create(..) => "create",
                    _ => "delete",
                };
                Failure::closed(path, word)
            }
            (Step::Delete(..), Some(ErrorCode::NotEmpty)) => Failure::new(
                Exit::Conflict,
                format!(
                    "{path} has children that this command does not delete: new ones (run the \
                     command again) or ephemeral ones"
                ),
            ),
            (Step::Set(..) | Step::Delete(..), Some(ErrorCode::BadVersion | ErrorCode::NoNode)) => {
                meanwhile()
            }
            _ => {
                // Servers close the connection if a request is too large, without naming a write.
                // The largest data is the likely cause.
                let largest = self.list.iter().max_by_key(|step| step.data());
                match (error, largest) {
                    (Error::OutcomeUnknown { .. }, Some(step)) if step.data() > USUAL_MAX => {
                        Failure::write(error, step.path(), step.data())
                    }
                    _ => Failure::write(error, path, step.data()),
                }
            }
        }
    }
}

/// Position in the list of steps.
#[derive(Debug, Clone, Copy, Default)]
pub struct Position {
    /// The next step.
    pub at: usize,
    /// Number of children that this step has already created, if it raises a counter.
    counted: u32,
    /// Most writes of the next transaction, after one was halved. Doubles with each transaction.
    most: Option<usize>,
}

impl Position {
    /// Limits the transaction at this position to half of `batch`.
    pub(super) fn halved(self, batch: &[(usize, Write<'_>)]) -> Self {
        let most = Some(batch.len() / 2);
        Self { most, ..self }
    }
}
