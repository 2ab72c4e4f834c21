//! Restores the data of the whole ensemble from a snapshot in the request. Source: `RestoreCommand`,
//! which replaces the data of one server only.

mod origin;
mod upload;
mod wish;

use super::facts::Query;
use super::reply::{self, Facts};
use super::{Admin, apart};
use crate::inspect::ensemble;
use crate::parts::Parts;
use crate::storage::replaced;
use axum::body::Body;
use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use grevy_node::audit::{Audited, Change, Outcome};
use grevy_node::{RestoreError, Restored};
use grevy_proto::address::Bracketed;
use grevy_proto::restore::MAX_RESTORE;
use grevy_proto::{Id, SessionId, Zxid};
use grevy_tree::prepare::{Changed, Changes};
use grevy_tree::{Backup, Comparison, Tree};
use origin::Origin;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};
use upload::Loaded;
use wish::Wish;

/// Number of znodes to compare under one lock.
const AT_ONCE: u32 = 1000;
/// Longest time until a proposed restore has taken effect here.
const PATIENCE: Duration = Duration::from_secs(60);
/// Bytes that a restore leaves free for the next writes.
const SPARE: u64 = 1 << 20;
/// Interval between looks at a leader that may be lost.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The reason why nothing was restored: the answer's status and text.
struct Refusal(StatusCode, String);

impl From<RestoreError> for Refusal {
    fn from(error: RestoreError) -> Self {
        let status = match error {
            RestoreError::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
            // Clients may repeat the request after a moment.
            RestoreError::NewEpoch => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::CONFLICT,
        };
        Self(status, format!("Nothing has changed: {error}"))
    }
}

/// Restores a backup, even if the client hangs up meanwhile.
///
/// `has_tls`: whether the request came with TLS. `ids`: the identities of the client.
pub(super) async fn run(
    admin: &Admin,
    command: &'static str,
    (query, has_tls): (&str, bool),
    ids: Vec<Id>,
    body: Body,
) -> Response {
    let server = admin.parts().config.administration.server.as_ref();
    if !server.is_some_and(|server| server.restore) {
        let text = "Restores are turned off by admin.restore.enabled";
        return reply::error(StatusCode::SERVICE_UNAVAILABLE, command, text);
    }
    let wish = match Wish::parse(&Query::parse(query), ids) {
        Ok(wish) => wish,
        Err(why) => {
            let text = format!("Nothing has changed: {why}");
            return reply::error(StatusCode::BAD_REQUEST, command, text);
        }
    };
    if let Some(elsewhere) = elsewhere(admin, command, query, has_tls).await {
        return elsewhere;
    }
    let admin = admin.clone();
    let restoring = tokio::spawn(async move { run_alone(&admin, command, wish, body).await });
    restoring.await.unwrap_or_else(|_| {
        let text = "The server is stopping";
        reply::error(StatusCode::SERVICE_UNAVAILABLE, command, text)
    })
}

async fn run_alone(admin: &Admin, command: &str, wish: Wish, body: Body) -> Response {
    let parts = admin.parts();
    let refuse = |status, text: &str| reply::error(status, command, text);
    let Ok(_place) = admin.0.restoring.try_lock() else {
        return refuse(StatusCode::CONFLICT, "Another restore is under way");
    };
    // A restore of a part costs little, and a large one may need several.
    let is_limited = wish.is_whole() && !wish.only_asks;
    if is_limited && !admin.0.restores.allow(Instant::now()) {
        parts.metrics.restores_rate_limited.add(1);
        let text = "The last restore was too recent (admin.rateLimiterIntervalInMS)";
        return refuse(StatusCode::TOO_MANY_REQUESTS, text);
    }
    let begun = Instant::now();
    let outcome = restore(parts, wish, body).await;
    if is_limited && outcome.is_err() {
        // Nothing was restored, so the next try need not wait.
        admin.0.restores.forget();
    }
    match outcome {
        // The request is to be repeated soon.
        Err(Refusal(status, text)) if status == StatusCode::SERVICE_UNAVAILABLE => {
            refuse(status, &text)
        }
        Ok(facts) => {
            parts.metrics.restore_time.add(begun.elapsed());
            reply::facts(command, facts)
        }
        Err(Refusal(status, text)) => {
            parts.metrics.restore_errors.add(1);
            warn!("the restore requested through the admin server failed: {text}");
            refuse(status, &text)
        }
    }
}

/// Sends the request on to the leader, if this server does not lead. The configuration does not tell
/// the port of the leader's admin server, which is usually the same. `has_tls`: whether the request
/// came with TLS.
async fn elsewhere(admin: &Admin, command: &str, query: &str, has_tls: bool) -> Option<Response> {
    let parts = admin.parts().clone();
    let report = apart(move || ensemble::report(&parts)).await?;
    if report.leader.is_some() {
        return None;
    }
    let leader = report.serving_leader()?;
    let hosts = report.leader_hosts();
    let host = Bracketed(hosts.split('|').next().unwrap_or_default()).to_string();
    let port = admin.parts().config.administration.server.as_ref()?;
    let scheme = if has_tls { "https" } else { "http" };
    let query = match query {
        "" => String::new(),
        query => format!("?{query}"),
    };
    let (port, path) = (port.listen.port, &admin.0.commands);
    let place = format!("{scheme}://{host}:{port}{path}/{command}{query}");
    let text = format!(
        "Only the leader restores backups. Send the snapshot to server {}, probably at {place}",
        leader.0
    );
    let mut response = reply::error(StatusCode::TEMPORARY_REDIRECT, command, text);
    if let Ok(place) = HeaderValue::from_str(&place) {
        response.headers_mut().insert(LOCATION, place);
    }
    Some(response)
}

async fn restore(parts: &Arc<Parts>, wish: Wish, body: Body) -> Result<Facts, Refusal> {
    let loaded = upload::load(parts, body).await?;
    let (here, ids) = (parts.clone(), wish.ids.clone());
    let done = apart(move || decide(&here, &wish, loaded)).await?;
    if let Some(zxid) = done.restored.zxid {
        if let Err(unknown) = outcome(parts, zxid).await {
            parts.metrics.restore_errors.add(1);
            let Refusal(_, text) = &unknown;
            warn!("the outcome of restoring {} is unknown: {text}", done.top);
            parts.audit_restore(&done.top, ids, Outcome::Invoked);
            return Err(unknown);
        }
        info!(
            "restored {} from the backup {}: {}",
            done.top,
            done.of,
            summary(&done.restored.changes)
        );
        parts.audit_restore(&done.top, ids, Outcome::Success);
    }
    Ok(done.facts())
}

/// A restore that is decided, and proposed if it was wanted.
struct Done {
    restored: Restored,
    /// Znodes whose next sequence number rises.
    counters: Changed,
    top: String,
    /// The zxid of the backup.
    of: Zxid,
    warning: Option<String>,
}

impl Done {
    fn facts(&self) -> Facts {
        let Changes {
            created,
            deleted,
            data,
            acl,
            kept,
        } = &self.restored.changes;
        let changed = |changed: &Changed| json!({ "count": changed.count, "first": changed.first });
        let facts = json!({
            "last_zxid": self.of.0,
            "zxid": self.restored.zxid.map(|zxid| zxid.to_string()),
            "created": changed(created),
            "deleted": changed(deleted),
            "data": changed(data),
            "acl": changed(acl),
            "kept": changed(kept),
            "counters": changed(&self.counters),
            "warning": self.warning,
        });
        match facts {
            Value::Object(facts) => facts,
            _ => Facts::new(),
        }
    }
}

/// Compares the tree with the backup, and decides the restore.
fn decide(parts: &Parts, wish: &Wish, loaded: Loaded) -> Result<Done, Refusal> {
    let Loaded {
        tree,
        zxid,
        warning,
    } = loaded;
    let origin = (!wish.is_foreign).then(|| Origin::of(&tree, zxid, parts.clock.now().wall_ms));
    if let Some(doubt) = origin.and_then(|it| it.doubt(&parts.tree.read_long().0)) {
        let text =
            format!("{doubt}. Nothing has changed. If this is right, add ?otherEnsemble=true");
        return Err(Refusal(StatusCode::CONFLICT, text));
    }
    let Some(backup) = Backup::new(tree, &wish.top) else {
        let text = format!(
            "Nothing has changed: the backup has no {}, or only one of a session",
            wish.top
        );
        return Err(Refusal(StatusCode::NOT_FOUND, text));
    };
    if !wish.only_asks {
        let now = parts.clock.now();
        parts
            .driver
            .with_node(|node, _| node.get_ahead_of(now, zxid))?;
    }
    let mut comparison: Comparison = parts
        .driver
        .with_node(|node, _| node.begin_restore_of(&wish.top))?;
    while comparison.advance(&parts.tree.read(), &backup, AT_ONCE) {
        // Deciding the transaction would take too long, and the node waits for that.
        if comparison.least_len() > MAX_RESTORE {
            return Err(RestoreError::TooLong.into());
        }
    }
    let log = &parts.config.storage.data_log_dir;
    let no_room = |why: String| {
        let text = format!("Nothing has changed: the disk at {} {why}", log.display());
        Refusal(StatusCode::INSUFFICIENT_STORAGE, text)
    };
    let free = replaced::free(log).filter(|_| !wish.only_asks);
    if let Some(why) = free.and_then(|free| lacks_room(free, comparison.least_len() as u64)) {
        return Err(no_room(why));
    }
    let (now, counters) = (parts.clock.now(), comparison.low_counters().clone());
    let restored = match wish.only_asks {
        true => {
            let dry_run = parts.driver.look_at_node(|node| node.begin_dry_run(now))?;
            dry_run.run(&backup, comparison, || parts.tree.read())?
        }
        false => {
            info!("restoring {}; other writes wait meanwhile", wish.top);
            // Versions and counters can make the transaction several times as long as the comparison tells.
            let room = free.unwrap_or(u64::MAX).saturating_sub(SPARE);
            let room = usize::try_from(room).unwrap_or(usize::MAX);
            let restored = parts.driver.with_node(|node, _| {
                let (tree, _long) = parts.tree.read_long();
                node.restore_within(now, &tree, &backup, comparison, room)
            });
            restored.map_err(|error| match free {
                Some(free) if error == RestoreError::TooLong && room < MAX_RESTORE => {
                    no_room(shortage(free, "more"))
                }
                _ => error.into(),
            })?
        }
    };
    let kinds = other_kinds(&restored.changes.kept, &backup, &parts.tree.read());
    let warning = warning
        .into_iter()
        .chain(kinds)
        .reduce(|a, b| format!("{a}; {b}"));
    Ok(Done {
        restored,
        counters,
        top: wish.top.clone(),
        of: zxid,
        warning,
    })
}

/// Warns of the first znodes that are `kept` as another kind than in the backup.
fn other_kinds(kept: &Changed, backup: &Backup, tree: &Tree) -> Option<String> {
    let paths = kept.first.iter().map(|path| &**path);
    let paths: Vec<_> = paths
        .filter(|it| backup.has_as_other_kind(tree, it))
        .collect();
    (!paths.is_empty()).then(|| {
        format!(
            "the backup has {} as another kind of znode, and a znode with children keeps its kind. A container or TTL \
             znode is deleted with its restored data once it is empty; restore again then",
            paths.join(", ")
        )
    })
}

/// Explains that a log with so many free bytes cannot take a restore of at least `len` bytes. The leader
/// would stop serving in the middle of it.
fn lacks_room(free: u64, len: u64) -> Option<String> {
    let needed = len + len / 2 + SPARE;
    (free < needed).then(|| shortage(free, &format!("up to {}", (needed >> 20) + 1)))
}

fn shortage(free: u64, needed: &str) -> String {
    format!(
        "has {} MiB free, and the changes need {needed}. Make room on every server, or restore smaller subtrees",
        free >> 20
    )
}

/// Waits until a restore has taken effect here. If the leader is lost before, another one may still
/// have the transaction, or nobody has. This server may then get the restored data in a snapshot,
/// which does not tell.
async fn outcome(parts: &Arc<Parts>, zxid: Zxid) -> Result<(), Refusal> {
    let mut restored = parts.driver.restored.subscribe();
    let is_lost = async {
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end {
            tokio::time::sleep(LOOK_EVERY).await;
            let here = parts.clone();
            let last = apart(move || here.tree.read().last_zxid()).await;
            if last.epoch() > zxid.epoch() {
                return;
            }
        }
    };
    if is_restored(&mut restored, zxid, is_lost).await {
        return Ok(());
    }
    let text = "the leader was lost while the backup was being restored. All servers have restored it, or \
                none has. See with dryRun=true what differs now, before you restore it again: that \
                reverts what clients have written since";
    Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, text.to_owned()))
}

/// Whether the restore `zxid` takes effect before its leader `is_lost`. A later restore tells nothing about this one.
async fn is_restored(
    last: &mut watch::Receiver<Zxid>,
    zxid: Zxid,
    is_lost: impl Future<Output = ()>,
) -> bool {
    tokio::select! {
        biased;
        last = last.wait_for(|last| *last >= zxid) => last.is_ok_and(|last| *last == zxid),
        () = is_lost => false,
    }
}

fn summary(changes: &Changes) -> String {
    format!(
        "{} znodes created, {} deleted, {} with other data, {} with another access control list",
        changes.created.count, changes.deleted.count, changes.data.count, changes.acl.count
    )
}

impl Parts {
    /// Adds a line to the audit log, if there is one.
    fn audit_restore(&self, top: &str, ids: Arc<[Id]>, outcome: Outcome) {
        if let Some(audit) = &self.driver.audit {
            audit.changes(vec![Audited {
                session: SessionId::NONE,
                ids: Some(ids),
                change: Change {
                    operation: "restore",
                    path: Some(top.to_owned()),
                    ..Change::default()
                },
                outcome,
            }]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_later_restore_of_another_leader_is_not_taken_for_this_one() {
        let (own, other) = (Zxid(0x1_0000_000a), Zxid(0x2_0000_0001));
        for (last, expected) in [(own, true), (other, false)] {
            let (_sender, mut last) = watch::channel(last);
            let is_lost = std::future::pending();
            assert_eq!(is_restored(&mut last, own, is_lost).await, expected);
        }
    }

    #[test]
    fn restores_without_room_are_refused() {
        assert_eq!(lacks_room(3 << 20, 1000), None);
        assert_eq!(lacks_room(40 << 20, 14 << 20), None);
        let why = lacks_room(3 << 20, 14 << 20).expect("it lacks room");
        assert!(
            why.starts_with("has 3 MiB free, and the changes need up to 23."),
            "{why}"
        );
    }
}
