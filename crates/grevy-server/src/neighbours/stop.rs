//! Whether this server may stop now: only while a quorum of up-to-date voters stays without it.

use super::Contacts;
use crate::ensemble::names;
use crate::inspect::ensemble::{self, EnsembleReport};
use crate::parts::Parts;
use grevy_node::Phase;
use grevy_proto::{ServerId, Zxid};
use grevy_zab::LinkId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

/// Time for the others to catch up with what is written now. A server that needs longer is behind.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two looks.
const PAUSE: Duration = Duration::from_millis(50);
/// The reason why a follower does not count yet.
const SILENT: &str = "it does not answer";

/// The numbers of the unanswered pings on each link.
type Pings = BTreeMap<LinkId, Range<u64>>;
/// The last transaction of each other server that serves, or the reason why a server does not.
type Progress = BTreeMap<ServerId, Result<Zxid, String>>;

/// A reason why the server should go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// It has no other server.
    Alone,
    /// The members of the ensemble are about to change.
    Changing,
    /// Too few voters would be left.
    TooFew {
        /// Voters that do not serve, with the reason.
        missing: BTreeMap<ServerId, String>,
        /// Voters that serve, but lack transactions.
        behind: BTreeSet<ServerId>,
    },
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missing, behind) = match self {
            Self::Alone => return f.write_str("no other server could take over its clients"),
            Self::Changing => return f.write_str("the members of the ensemble are being changed"),
            Self::TooFew { missing, behind } => (missing, behind),
        };
        f.write_str("too few voters would be left")?;
        for (server, why) in missing {
            write!(f, "; server {} does not serve ({why})", server.0)?;
        }
        match behind.is_empty() {
            true => Ok(()),
            false => write!(f, "; behind: {}", names(behind)),
        }
    }
}

/// Finds out whether this server may stop. Takes up to some seconds, if others are behind.
///
/// # Errors
/// The reason why it may not.
pub fn may_stop(parts: &Parts) -> Result<(), Obstacle> {
    let mut end = Instant::now() + PATIENCE;
    let (mut goal, mut contacts) = (None, None);
    let asked = ask_learners(parts);
    loop {
        let report = ensemble::report(parts).ok_or(Obstacle::Alone)?;
        if report.proposed.is_some() {
            return Err(Obstacle::Changing);
        }
        let others = match (&report.leader, &contacts) {
            (Some(_), _) => learners(parts, &report, &asked),
            (None, Some(contacts)) => answers(contacts),
            // Lookups can take long, so the report is made anew afterwards.
            (None, None) => {
                contacts = Some(Contacts::find(parts, &report.membership, report.id));
                end = Instant::now() + PATIENCE;
                continue;
            }
        };
        let zxids = others.values().filter_map(|zxid| zxid.as_ref().ok());
        let goal = *goal.get_or_insert_with(|| zxids.copied().fold(report.last, Zxid::max));
        let is_ready = |id: ServerId| matches!(others.get(&id), Some(Ok(zxid)) if *zxid >= goal);
        let Err(unready) = report.membership.can_spare(report.id, is_ready) else {
            return Ok(());
        };
        if report.quorum_size < 2 {
            return Err(Obstacle::Alone);
        }
        let (mut missing, mut behind) = (BTreeMap::new(), BTreeSet::new());
        for id in unready {
            match others.get(&id) {
                Some(Ok(_)) => _ = behind.insert(id),
                Some(Err(why)) => _ = missing.insert(id, why.clone()),
                None => _ = missing.insert(id, "not connected".to_owned()),
            }
        }
        let may_change = !behind.is_empty() || missing.values().any(|why| why == SILENT);
        if !may_change || Instant::now() >= end {
            return Err(Obstacle::TooFew { missing, behind });
        }
        thread::sleep(PAUSE);
    }
}

/// Pings the learners of a leader. Returns the pings that are open then.
fn ask_learners(parts: &Parts) -> Pings {
    let now = parts.clock.now();
    parts.driver.with_node(|node, _| {
        node.ping_learners(now);
        node.peer().open_pings()
    })
}

/// Asks the other servers at their ports.
fn answers(contacts: &Contacts) -> Progress {
    let answers = contacts.ask().into_iter();
    let zxids = answers.map(|(id, answer)| (id, answer.map(|neighbour| neighbour.zxid)));
    zxids.collect()
}

/// Returns what a leader knows of its learners.
fn learners(parts: &Parts, report: &EnsembleReport, asked: &Pings) -> Progress {
    // A leader knows what its followers have acknowledged. Without writes, that also holds for a frozen one.
    // Only the answer to the new ping counts, because other packets may have been under way for long.
    let open = parts.driver.look_at_node(|node| node.peer().open_pings());
    let learners = report.learners.iter().filter_map(|learner| {
        let link = &learner.report.link;
        let needed = asked.get(link).map_or(0, |asked| asked.end);
        let is_silent = open.get(link).is_none_or(|open| open.start < needed);
        let zxid = match learner.report.phase {
            Phase::Broadcast if is_silent => Err(SILENT.to_owned()),
            Phase::Broadcast => Ok(learner.report.acked),
            phase => Err(format!("{phase}")),
        };
        Some((learner.report.server?, zxid))
    });
    learners.collect()
}
