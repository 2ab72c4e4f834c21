//! The state of a znode that ends `grevy watch`, even if the znode has it before the watch starts.

use super::Change;
use crate::exit::{At, Failure};
use crate::files::filter::zxid;
use clap::{Args, ValueEnum};
use grevy_client::blocking::Client;
use grevy_proto::{Stat, Zxid};

/// `--once`, `--until` and `--since`.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Goal {
    /// End after the first change. Without -r, a znode that exists already counts as created.
    #[arg(long)]
    pub once: bool,
    /// End when the znode is in this state, immediately if it is now; ignore other changes.
    #[arg(long, value_enum, value_name = "STATE", conflicts_with = "recursive")]
    until: Option<State>,
    /// With --until created, changed or children: count only changes by transactions after this
    /// one, including past changes. Take the zxid from `grevy stat` or GREVY_ZXID.
    #[arg(long, value_name = "ZXID", value_parser = zxid, requires = "until")]
    since: Option<Zxid>,
}

/// States to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    /// The znode exists.
    Created,
    /// The znode does not exist.
    Deleted,
    /// The znode has new data; without --since, newer than at the start.
    Changed,
    /// Children were created or deleted; without --since, after the start.
    Children,
}

impl Goal {
    /// Returns true if some change ends the watch.
    pub fn ends(self) -> bool {
        self.once || self.until.is_some()
    }

    /// Reads the znode after its watch is set for the first time. Returns a change if the goal is
    /// already reached.
    pub fn begin(
        &mut self,
        client: &Client,
        path: &str,
        recursive: bool,
    ) -> Result<Option<Change>, Failure> {
        if !self.ends() || recursive {
            return Ok(None);
        }
        let stat = client.exists(path).wait().at(path)?;
        if self.since.is_none() {
            self.since = match self.until {
                Some(State::Changed) => stat.map(|stat| stat.mzxid),
                Some(State::Children) => stat.map(|stat| stat.pzxid),
                _ => None,
            };
        }
        Ok(self.reached(stat.as_ref(), path))
    }

    /// Reads the znode again after changes may have been missed.
    pub fn look(self, client: &Client, path: &str) -> Result<Option<Change>, Failure> {
        let stat = client.exists(path).wait().at(path)?;
        Ok(self.reached(stat.as_ref(), path))
    }

    /// Returns true if this change is reported.
    pub fn takes(self, change: &Change) -> bool {
        let later = self.since.is_none_or(|since| change.zxid > since.0) || change.zxid < 0;
        match (self.until, change.kind) {
            (None, _) | (Some(State::Deleted), "deleted") => true,
            (Some(State::Created), "created")
            | (Some(State::Changed), "created" | "changed")
            | (Some(State::Children), "children") => later,
            _ => false,
        }
    }

    /// Returns the change that led to the wanted state, if the znode is in that state.
    fn reached(self, stat: Option<&Stat>, path: &str) -> Option<Change> {
        let (kind, at) = match (self.until.unwrap_or(State::Created), stat) {
            (State::Deleted, None) => ("deleted", Zxid(-1)),
            (State::Created, Some(stat)) => ("created", stat.czxid),
            (State::Changed, Some(stat)) => ("changed", stat.mzxid),
            // A new znode has the zxid of its creation there.
            (State::Children, Some(stat)) if stat.pzxid != stat.czxid || stat.cversion != 0 => {
                ("children", stat.pzxid)
            }
            _ => return None,
        };
        let is_new = kind == "deleted" || self.since.is_none_or(|since| at > since);
        is_new.then(|| Change {
            kind,
            path: path.to_owned(),
            zxid: at.0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_znode_has_changed_children_only_if_it_got_some() {
        let goal = Goal {
            until: Some(State::Children),
            ..Goal::default()
        };
        let reached = [0, 1].map(|cversion| {
            let stat = Stat {
                czxid: Zxid(3),
                pzxid: Zxid(3),
                cversion,
                ..Stat::default()
            };
            goal.reached(Some(&stat), "/w").is_some()
        });
        assert_eq!(reached, [false, true]);
    }

    #[test]
    fn existing_state_reaches_the_goal_unless_older_than_since() {
        let stat = Stat {
            czxid: Zxid(3),
            mzxid: Zxid(5),
            pzxid: Zxid(7),
            ..Stat::default()
        };
        for (until, since, stat, expected) in [
            (None, None, Some(&stat), Some(("created", 3))),
            (None, None, None, None),
            (
                Some(State::Created),
                None,
                Some(&stat),
                Some(("created", 3)),
            ),
            (Some(State::Created), Some(3), Some(&stat), None),
            (Some(State::Deleted), None, Some(&stat), None),
            (Some(State::Deleted), None, None, Some(("deleted", -1))),
            (
                Some(State::Changed),
                Some(4),
                Some(&stat),
                Some(("changed", 5)),
            ),
            (Some(State::Changed), Some(5), Some(&stat), None),
            (Some(State::Changed), Some(5), None, None),
            (
                Some(State::Children),
                Some(6),
                Some(&stat),
                Some(("children", 7)),
            ),
            (Some(State::Children), Some(7), Some(&stat), None),
        ] {
            let since = since.map(Zxid);
            let goal = Goal {
                once: until.is_none(),
                until,
                since,
            };
            let reached = goal.reached(stat, "/w");
            let reached = reached.map(|change| (change.kind, change.zxid));
            assert_eq!(reached, expected, "{until:?} {since:?}");
        }
    }
}
