//! Asks servers whether they would accept changes, without making any.
//!
//! Each request ends with a check that always fails. If the changes before it are not allowed, the
//! request fails with their error instead.

use super::connection::{Route, join};
use super::narrow::{Narrowing, between};
use super::plan::MAX_BYTES;
use super::steps::{Batch, Hints, Late, Next, Position, Sent, Step, Steps};
use super::transaction::{Node, Write, commit};
use super::walk::WINDOW;
use crate::exit::{At, Exit, Failure, USUAL_MAX, parent};
use crate::interrupt;
use grevy_client::blocking::Client;
use grevy_client::{Acl, Error, ErrorCode, perms};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Instant;

/// No znode has this version.
const NO_VERSION: i32 = i32::MIN;
/// A check that always fails: the root exists, but never has this version.
const NEVER: Write<'static> = Write::Check("/", NO_VERSION);

/// Tries the steps, transaction by transaction.
pub fn steps(client: &Client, steps: &Steps, hints: Hints) -> Result<(), Failure> {
    let relatives = Relatives::of(steps.list());
    let mut from = Position::default();
    while from.at < steps.list().len() {
        interrupt::check()?;
        let (start, first) = (from, from.at);
        let batch = steps.batch(&mut from, true);
        // Deletions of znodes whose children an earlier transaction deletes. In a trial, these
        // children still exist.
        let full = relatives.full(&batch, first);
        let (alone, together): (Batch<'_>, Batch<'_>) =
            batch.into_iter().partition(|(at, _)| full.contains(at));
        let stage = relatives.stage(steps, &together, first);
        if one(client, steps, &stage, &together, hints)? == Sent::Overtaken {
            from = start.halved(&together);
            continue;
        }
        for delete in alone {
            match one(client, steps, &Stage::default(), &[delete], hints) {
                // Servers check for children last, so everything else is allowed.
                Err(Refusal { error, .. }) if error.is(ErrorCode::NotEmpty) => {}
                tried => drop(tried?),
            }
        }
    }
    Ok(())
}

/// A change that the servers would refuse.
struct Refusal {
    error: Error,
    failure: Failure,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        refusal.failure
    }
}

/// Tries a transaction, after creating the parents that an earlier transaction creates.
fn one(
    client: &Client,
    steps: &Steps,
    stage: &Stage<'_>,
    batch: &[(usize, Write<'_>)],
    hints: Hints,
) -> Result<Sent, Refusal> {
    let Some(&(first, _)) = batch.first() else {
        return Ok(Sent::Accepted);
    };
    let parents = stage.parents.iter();
    let parents = parents.map(|(path, node)| (None, Write::Create(path, node)));
    let changes = batch.iter().map(|(at, write)| {
        let moved = stage.moved.get(write.path());
        (Some(*at), moved.map_or(write.clone(), |to| write.at(to)))
    });
    let mut all: Vec<_> = parents.chain(changes).chain([(None, NEVER)]).collect();
    let (node, data);
    if let Some(resized) = resized(batch, &all, steps.route()) {
        match &mut all[stage.parents.len()].1 {
            Write::Create(_, real) => {
                node = with_data(real, Some(resized));
                *real = &node;
            }
            Write::SetData(_, real, _) => {
                data = resized;
                *real = &data;
            }
            Write::Delete(..) | Write::Check(..) => {}
        }
    }
    let mut left_out = HashSet::new();
    let is_large = batch
        .iter()
        .any(|(_, write)| write.data().len() > USUAL_MAX);
    // Servers refuse a request that is too large by closing the connection, each time.
    let repeats = if is_large { 1 } else { usize::MAX };
    for attempt in 1.. {
        let writes: Vec<_> = all.iter().map(|(_, write)| write.clone()).collect();
        let send = || commit(client, &writes).map_err(|(_, error)| error);
        let (at, error) = match repeated(steps.route(), repeats, send) {
            // Only the final check failed, so the servers would accept all changes before it.
            Err(Error::Transaction { index, .. }) if index + 1 == all.len() => break,
            Err(error @ Error::Transaction { index, .. }) => (index, error),
            Err(error) => (0, error),
            Ok(()) => {
                let code = ErrorCode::SystemError;
                let error = Error::Transaction { index: 0, code };
                let text = "the server made the changes of a trial, which it should have refused; \
                            check the znodes";
                let failure = Failure::new(Exit::Refused, text);
                return Err(Refusal { error, failure });
            }
        };
        // An answer without the index of a write is about the whole request.
        let (place, write) = all.get(at).unwrap_or(&all[0]);
        let next =
            place.map(|at| steps.recover(client, batch, (at, &error), attempt, &mut left_out));
        match next {
            Some(Next::Repeat) => {
                all.retain(|(place, _)| place.is_none_or(|place| !left_out.contains(&place)));
                continue;
            }
            Some(Next::Halve) => return Ok(Sent::Overtaken),
            Some(Next::Fail) | None => {}
        }
        let failure = match (place, &error) {
            (None, Error::Transaction { .. }) => Failure::request(&error, write.path()),
            (place, _) => steps.failure(place.unwrap_or(first), &error, hints),
        };
        let failure = match is_large && failure.exit == Exit::Refused {
            true => failure,
            false => unanswered(&error, steps.list()[first].path()).unwrap_or(failure),
        };
        return Err(Refusal { error, failure });
    }
    Ok(Sent::Accepted)
}

/// Sends a trial, and repeats it after a lost connection until the time is over. That is safe,
/// because a trial has no effect. Each request waits for a new connection by itself.
fn repeated<T>(route: Route, most: usize, send: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    let begun = Instant::now();
    for _ in 0..most {
        match send() {
            Err(Error::OutcomeUnknown { .. }) if begun.elapsed() < route.patience => {}
            answer => return answer,
        }
    }
    send()
}

/// Describes a trial that got no answer. Returns `None` for other errors.
fn unanswered(error: &Error, path: &str) -> Option<Failure> {
    let (Error::OutcomeUnknown { reason, .. } | Error::ConnectionLoss { reason, .. }) = error
    else {
        return None;
    };
    let text = format!(
        "{path}: {reason}; nothing was changed in this trial; check the servers and their logs, \
         then run the command again"
    );
    Some(Failure::new(Exit::NoServer, text))
}

/// Returns other data for the trial of a single large write. The trial is then as large as the real
/// request, so servers refuse the size of both or of neither.
fn resized(
    batch: &[(usize, Write<'_>)],
    trial: &[(Option<usize>, Write<'_>)],
    route: Route,
) -> Option<Vec<u8>> {
    let [(_, write)] = batch else {
        return None;
    };
    let real = write.size(route);
    let tried: usize = trial.iter().map(|(_, write)| write.size(route)).sum();
    (real.max(tried) > MAX_BYTES).then(|| {
        let mut data = write.data().to_vec();
        data.resize((data.len() + real.max(MAX_BYTES)).saturating_sub(tried), 0);
        data
    })
}

fn with_data(node: &Node, data: Option<Vec<u8>>) -> Node {
    let acl = node.acl.clone();
    Node { data, acl }
}

/// Tries changes that cannot be part of a transaction. The permission to replace a list depends
/// only on the old and the new list, so each pair is tried once. Returns the lists that have to be
/// narrower while `content` is written: the first such step for each path.
pub(super) fn late(
    client: &Client,
    route: Route,
    late: &[Late],
    content: &HashMap<&str, usize>,
    hints: Hints,
) -> Result<Vec<Narrowing>, Failure> {
    let lists = late.iter().filter_map(|late| match late {
        Late::Acl(path, acl) => Some((path, acl)),
        Late::Null(_) => None,
    });
    let lists: Vec<(&String, &Vec<Acl>)> = lists.collect();
    let mut tried: HashSet<(Vec<String>, Vec<String>)> = HashSet::new();
    let (mut opened, mut narrowings) = (Vec::new(), Vec::new());
    let key = |acl: &[Acl]| acl.iter().map(grevy_cli::acl::entry).collect::<Vec<_>>();
    for some in lists.chunks(WINDOW) {
        interrupt::check()?;
        let asked: Vec<_> = some.iter().map(|(path, _)| client.get_acl(path)).collect();
        for (&(path, acl), asked) in some.iter().zip(asked) {
            let now = match asked.wait() {
                Err(error) if error.is(ErrorCode::NoNode) => continue,
                now => now.at(path)?.0,
            };
            if world(acl) & !world(&now) != 0 {
                opened.push(path.as_str());
            }
            let first = content.get(path.as_str());
            narrowings.extend(first.and_then(|first| {
                Some(Narrowing {
                    path: path.clone(),
                    first: *first,
                    between: between(&now, acl)?,
                    before: now.clone(),
                })
            }));
            if !tried.insert((key(&now), key(acl))) {
                continue;
            }
            let send = || client.set_acl(path, acl, Some(NO_VERSION)).wait();
            match repeated(route, usize::MAX, send) {
                Err(error) if error.is(ErrorCode::BadVersion) => {}
                Err(error) => return Err(refused(&error, path)),
                Ok(_) => {
                    return Err(Failure::new(
                        Exit::Refused,
                        format!(
                            "{path}: the server changed the ACL in a trial, which it should have \
                             refused; check it with grevy getAcl"
                        ),
                    ));
                }
            }
        }
    }
    if let (true, Some(first)) = (hints.tells_opened, opened.first()) {
        eprintln!(
            "grevy: warning: the new ACL of {} existing znodes, such as {first}, gives everybody \
             more permissions than before",
            opened.len()
        );
    }
    Ok(narrowings)
}

/// Warns of new znodes that everybody may read or change although their existing parent is protected.
/// ZooKeeper does not pass access control lists on to children.
pub fn opened(client: &Client, opened: &BTreeMap<String, String>) -> Result<(), Failure> {
    let parents: Vec<_> = opened.iter().collect();
    for some in parents.chunks(WINDOW) {
        interrupt::check()?;
        let asked = some.iter().map(|(parent, _)| client.get_acl(parent));
        let asked: Vec<_> = asked.collect();
        for ((parent, child), asked) in some.iter().zip(asked) {
            let allowed = match asked.wait() {
                Ok((acl, _)) => world(&acl),
                Err(error) if error.is(ErrorCode::NoAuth) => 0,
                Err(_) => perms::ALL,
            };
            let verbs = [(perms::READ, "read"), (perms::WRITE, "change")];
            let denied = verbs.into_iter().find(|(perm, _)| allowed & perm == 0);
            if let Some((_, verb)) = denied {
                eprintln!(
                    "grevy: everybody may {verb} new znodes such as {child}, although {parent} is \
                     protected; use grevy setAcl to protect them too"
                );
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Returns all permissions that everybody has.
fn world(acl: &[Acl]) -> i32 {
    let open = acl.iter().filter(|entry| entry.id == Acl::OPEN.id);
    open.fold(0, |all, entry| all | entry.perms)
}

fn refused(error: &Error, path: &str) -> Failure {
    match error.is(ErrorCode::NoAuth) {
        true => Failure::new(
            Exit::Denied,
            format!(
                "{path}: you may not change its ACL, so nothing was changed; use --auth scheme:id \
                 with an identity that has the permission a there"
            ),
        ),
        false => unanswered(error, path).unwrap_or_else(|| Failure::request(error, path)),
    }
}

/// Replaces the effect of earlier transactions in the trial of a later one.
#[derive(Default)]
struct Stage<'a> {
    /// Znodes to create first, without their data.
    parents: Vec<(String, Node)>,
    /// Shorter paths for the trial, by the real paths.
    moved: HashMap<&'a str, String>,
}

impl Stage<'_> {
    /// Returns the path of a znode below the place that its parent has in the trial.
    fn place(&self, path: &str) -> String {
        match (self.moved.get(parent(path)), path.rsplit_once('/')) {
            (Some(above), Some((_, name))) => join(above, name),
            _ => path.to_owned(),
        }
    }
}

/// Finds steps that depend on each other.
struct Relatives<'a> {
    /// For each step, the step that creates the parent of its znode.
    above: Vec<Option<usize>>,
    /// First step that deletes a child, by the parent's path.
    emptied: HashMap<&'a str, usize>,
}

impl<'a> Relatives<'a> {
    fn of(list: &'a [Step]) -> Self {
        let (mut created, mut emptied) = (HashMap::new(), HashMap::new());
        let mut above = Vec::with_capacity(list.len());
        for (at, step) in list.iter().enumerate() {
            above.push(created.get(parent(step.path())).copied());
            match step {
                Step::Create(path, _) => drop(created.insert(path.as_str(), at)),
                Step::Delete(path, _) => drop(emptied.entry(parent(path)).or_insert(at)),
                Step::Set(..) | Step::Count(..) => {}
            }
        }
        Self { above, emptied }
    }

    /// Finds deletions in the transaction from `first` on whose znodes still have descendants in a
    /// trial, because an earlier transaction deletes these.
    fn full(&self, batch: &Batch<'_>, first: usize) -> HashSet<usize> {
        let mut full = HashSet::new();
        let mut parents = HashSet::new();
        for (at, write) in batch {
            if let Write::Delete(path, _) = write
                && (parents.contains(path)
                    || self.emptied.get(path).is_some_and(|&child| child < first))
            {
                full.insert(*at);
                parents.insert(parent(path));
            }
        }
        full
    }

    /// Finds the ancestors that the transactions before `first` create.
    ///
    /// If they do not fit into the request, only the direct parents stay, and move up to shorter
    /// paths. Permissions depend only on the parent, and earlier trials have covered the ancestors.
    fn stage(&self, steps: &'a Steps, batch: &Batch<'a>, first: usize) -> Stage<'a> {
        let earlier = |at: usize| self.above[at].filter(|&above| above < first);
        let direct: BTreeSet<_> = batch.iter().filter_map(|(at, _)| earlier(*at)).collect();
        let mut all = direct.clone();
        for &at in &direct {
            let mut next = earlier(at);
            while let Some(at) = next.filter(|&at| all.insert(at)) {
                next = earlier(at);
            }
        }
        let ancestors = all.iter().filter_map(|&at| match &steps.list()[at] {
            Step::Create(path, node) => Some((at, path, node)),
            _ => None,
        });
        let bare = |write: &Write<'_>| write.size(steps.route()) - write.data().len();
        let before = ancestors.clone();
        let before = before.map(|(_, path, node)| bare(&Write::Create(path, node)));
        let own = batch.iter().map(|(_, write)| match batch.len() {
            // The data of a single write is cut to fit.
            1 => bare(write),
            _ => write.size(steps.route()),
        });
        let fits = before.chain(own).sum::<usize>() <= MAX_BYTES;
        let (mut stage, mut free) = (Stage::default(), None);
        // Subtrees are created one after another, so these ancestors are a single chain.
        for (at, path, node) in ancestors {
            let place = free.take().unwrap_or_else(|| stage.place(path));
            if !fits && !direct.contains(&at) {
                free = Some(place);
                continue;
            }
            if place != *path {
                stage.moved.insert(path, place.clone());
            }
            stage.parents.push((place, with_data(node, None)));
        }
        if !stage.moved.is_empty() {
            for (_, write) in batch {
                stage.moved.insert(write.path(), stage.place(write.path()));
            }
        }
        stage
    }
}
