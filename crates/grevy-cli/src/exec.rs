//! Runs the commands. Source: the `exec` methods in `org.apache.zookeeper.cli`.

use crate::acl;
use crate::command::{Command, DataFormat};
use crate::console::Console;
use crate::error::CliError;
use crate::format;
use crate::keeper;
use crate::membership;
use crate::path;
use crate::quota;
use crate::shell::Session;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use grevy_client::blocking::{Client, pipelined};
use grevy_client::{Acl, AddWatchMode, Error, ErrorCode, OpCode, Stat, Transaction, WatcherType};
use grevy_proto::request::{Create, CreateMode, CreateTtl, Delete, WatchOf};
use grevy_proto::{Encode, Reader};
use std::cell::Cell;
use std::ops::ControlFlow;
use std::slice::Chunks;
use std::time::{Duration, Instant};

/// Output of `version`: the compatible ZooKeeper release, and this program's version.
const VERSION: &str = concat!("3.9.5-grevy-", env!("CARGO_PKG_VERSION"));

/// Time that `sync` waits.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of batches that `deleteall` keeps in flight.
const BATCHES_IN_FLIGHT: usize = 10;

/// Number of requests for single znodes that a command on a subtree sends ahead.
const WINDOW: usize = 128;

/// Runs a command.
pub fn run(command: &Command, session: &Session, console: &dyn Console) -> Result<(), CliError> {
    let client = &session.client;
    let reader = |watch: bool| reader(client, watch);
    let out = |text: &str| console.out(text);
    let show = |wanted: bool, stat: &Stat| {
        if wanted {
            out(&format::stat(stat));
        }
    };
    match command {
        Command::AddWatch { path, mode } => {
            check(path)?;
            add_watch(session, path, *mode).at(path)
        }
        Command::AddAuth { scheme, auth } => {
            // The answer is not needed, because a refusal ends the session.
            drop(client.add_identity(scheme, auth.as_deref().map(str::as_bytes)));
            Ok(())
        }
        Command::Close => {
            session.close();
            Ok(())
        }
        Command::Config {
            client: as_client,
            watch,
            stat,
        } => {
            let config = reader(*watch).get_config().wait();
            let (data, config_stat) = config.at("/zookeeper/config")?;
            let text = String::from_utf8_lossy(&data).into_owned();
            let text = match as_client {
                true => membership::client_string(&text),
                false => text,
            };
            out(&format!("{text}\n"));
            show(*stat, &config_stat);
            Ok(())
        }
        Command::Create {
            path,
            data,
            acl,
            mode,
            ttl,
        } => {
            let record = Create {
                path: path.as_str().into(),
                data: data.as_ref().map(String::as_bytes),
                acl: acl.clone(),
                flags: *mode as i32,
            };
            create(session, console, path, record, *ttl)
        }
        Command::Delete { path, version } => {
            check(path)?;
            delete(client, path, *version).at(path)
        }
        Command::DeleteAll { path, batch } => delete_all(session, path, *batch),
        Command::DelQuota { path, limit } => quota::delete(client, console, path, *limit),
        Command::Get {
            path,
            stat,
            watch,
            format,
        } => {
            check(path)?;
            let read = reader(*watch).get_data_or_null(path).wait();
            let (data, node_stat) = read.at(path)?;
            out(&data_as(*format, &data.unwrap_or_else(|| b"null".to_vec())));
            show(*stat, &node_stat);
            Ok(())
        }
        Command::GetAcl { path, stat } => {
            check(path)?;
            let (list, node_stat) = client.get_acl(path).wait().at(path)?;
            for entry in &list {
                out(&format!("{}\n", acl::show(entry)));
            }
            show(*stat, &node_stat);
            Ok(())
        }
        Command::GetAllChildrenNumber { path } => {
            check(path)?;
            let number = client.get_all_children_number(path).wait().at(path)?;
            out(&format!("{number}\n"));
            Ok(())
        }
        Command::GetEphemerals { prefix } => {
            check(prefix)?;
            out(&format::list(&client.get_ephemerals(prefix).wait().at("")?));
            Ok(())
        }
        Command::ListQuota { path } => quota::list(client, console, path),
        Command::Ls {
            path,
            stat,
            watch,
            recursive,
        } => {
            check(path)?;
            if *recursive {
                return list_below(client, console, path, *watch);
            }
            let read = reader(*watch).get_children(path).wait();
            let (mut children, node_stat) = read.at(path)?;
            children.sort_unstable();
            out(&format::list(&children));
            show(*stat, &node_stat);
            Ok(())
        }
        Command::Reconfig {
            joining,
            leaving,
            members,
            version,
            stat,
        } => {
            let joining: Vec<_> = joining.as_deref().into_iter().collect();
            let leaving: Vec<_> = leaving.as_deref().into_iter().collect();
            let changed = match members {
                Some(members) => client.reconfig_members(&[members], Some(*version)),
                None => client.reconfig(&joining, &leaving, Some(*version)),
            };
            let (data, config_stat) = changed.wait().at("")?;
            let text = String::from_utf8_lossy(&data);
            out(&format!("Committed new configuration:\n{text}\n"));
            show(*stat, &config_stat);
            Ok(())
        }
        Command::RemoveWatches { path, which, local } => {
            check(path)?;
            remove_watches(session, path, *which, *local)
        }
        Command::Set {
            path,
            data,
            version,
            stat,
        } => {
            check(path)?;
            let set = client.set_data(path, data, Some(*version)).wait();
            let node_stat = set.at(path)?;
            show(*stat, &node_stat);
            Ok(())
        }
        Command::SetAcl {
            path,
            acl,
            version,
            stat,
            recursive,
        } => {
            check(path)?;
            if *recursive {
                return set_acl_below(client, console, path, acl, *version);
            }
            let node_stat = set_acl(client, path, acl, *version)?;
            show(*stat, &node_stat);
            Ok(())
        }
        Command::SetQuota { path, limit, value } => {
            quota::set(client, console, path, *limit, value)
        }
        Command::Stat { path, watch } => {
            check(path)?;
            let stat = reader(*watch).exists(path).wait().at(path)?;
            let stat = stat.ok_or_else(|| CliError::refused(ErrorCode::NoNode, path))?;
            out(&format::stat(&stat));
            Ok(())
        }
        Command::Sync { path } => sync(client, console, path),
        Command::Version => {
            out(&format!("ZooKeeper CLI version: {VERSION}\n"));
            Ok(())
        }
        Command::WhoAmI => {
            let users = client.who_am_i().wait().at("")?;
            out("Auth scheme: User\n");
            for grevy_client::Identity { scheme, user } in users {
                out(&format!("{scheme}: {user}\n"));
            }
            Ok(())
        }
    }
}

/// Returns a client whose reads leave watches, if that is wanted. Their events are printed.
fn reader(client: &Client, watch: bool) -> grevy_client::Client {
    match watch {
        true => client.listening(),
        false => grevy_client::Client::clone(client),
    }
}

fn data_as(format: DataFormat, data: &[u8]) -> String {
    match format {
        DataFormat::Plain => format!("{}\n", String::from_utf8_lossy(data)),
        DataFormat::Base64 => format!("{}\n", BASE64.encode(data)),
        DataFormat::HexDump => format::hex_dump(data),
    }
}

fn list_below(
    client: &Client,
    console: &dyn Console,
    path: &str,
    watch: bool,
) -> Result<(), CliError> {
    visit(client, path, watch, &mut |path| {
        console.out(&format!("{path}\n"));
        ControlFlow::Continue(())
    })
}

/// Sets a persistent watch, whose events are printed.
fn add_watch(session: &Session, path: &str, mode: AddWatchMode) -> Result<(), Error> {
    let path = session.server_path(path);
    let watch = WatchOf {
        path: path.as_str().into(),
        kind: mode as i32,
    };
    let (client, record) = (&session.client, watch.to_bytes());
    let answer = client.send_and_listen(OpCode::AddWatch, record, mode.kind(), &path);
    answer.wait().map(drop)
}

/// Removes watches. `is_local`: removes them from this client even if the server does not know them
/// or cannot be reached.
fn remove_watches(
    session: &Session,
    path: &str,
    which: WatcherType,
    is_local: bool,
) -> Result<(), CliError> {
    let server_path = session.server_path(path);
    let watch = WatchOf {
        path: server_path.as_str().into(),
        kind: which as i32,
    };
    let client = &session.client;
    let answer = client.send(OpCode::RemoveWatches, watch.to_bytes()).wait();
    if !is_local {
        answer.clone().at(path)?;
    }
    let removed = client.wait(client.forget_watches(which, &server_path));
    if !removed.is_empty() {
        session.watcher.removed(&removed, path);
        return Ok(());
    }
    answer.at(path)?;
    Err(CliError::refused(ErrorCode::NoWatcher, path))
}

/// Creates a znode with the requests that Java's program uses, which older servers know, too.
fn create(
    session: &Session,
    console: &dyn Console,
    path: &str,
    mut create: Create<'_>,
    ttl: i64,
) -> Result<(), CliError> {
    let mode = CreateMode::from_wire(create.flags);
    // A sequential path may end with a slash, because the server adds a number.
    match mode.is_some_and(CreateMode::is_sequential) {
        true => check(&format!("{path}1"))?,
        false => check(path)?,
    }
    if create.acl.is_empty() {
        let invalid = ErrorCode::InvalidAcl.wire();
        console.err(&format!("{}\n", keeper::code_message(invalid, "")));
        return Err(CliError::empty_acl());
    }
    create.path = session.server_path(path).into();
    let (op, record) = match mode {
        Some(mode) if mode.is_ttl() => (OpCode::CreateTtl, CreateTtl { create, ttl }.to_bytes()),
        Some(CreateMode::Container) => (OpCode::CreateContainer, create.to_bytes()),
        _ => (OpCode::Create, create.to_bytes()),
    };
    match session.client.send(op, record).wait() {
        Ok(record) => {
            // All these answers begin with the path.
            let created = Reader::new(&record).string().ok().flatten();
            let created = created.unwrap_or_default();
            let created = path::strip(&session.chroot, &created);
            console.err(&format!("Created {created}\n"));
            Ok(())
        }
        Err(error) => {
            if error.is(ErrorCode::InvalidAcl) {
                console.err(&format!("{}\n", keeper::message(&error, path)));
            }
            if error.is(ErrorCode::EphemeralOnLocalSession) {
                console.err("Unable to create ephemeral node on a local session\n");
            }
            Err(CliError::request(&error, path))
        }
    }
}

/// Deletes a znode of the given version, or -1 for any.
fn delete(client: &Client, path: &str, version: i32) -> Result<(), Error> {
    match path {
        // With a chroot, the client's root must not be deleted either, so the server's root is sent,
        // which it refuses.
        "/" => {
            let path = path.into();
            let record = Delete { path, version }.to_bytes();
            client.send(OpCode::Delete, record).wait().map(drop)
        }
        _ => client.delete(path, Some(version)).wait(),
    }
}

/// Deletes a subtree, children before their parents: the reverse of the order in which they are
/// found.
fn delete_all(session: &Session, path: &str, batch: i32) -> Result<(), CliError> {
    let client = &session.client;
    check(path)?;
    let mut tree = subtree(client, path)?;
    // Nobody can delete this znode, and most others would be gone before its turn.
    if session.server_path(path) == "/" && tree.iter().any(|path| path == "/zookeeper/config") {
        return Err(CliError::new(
            "Failed to delete some node(s) in the subtree! The root cannot be deleted, so nothing was. Name one of its children.",
        ));
    }
    tree.reverse();
    let Some(batch) = usize::try_from(batch).ok().filter(|batch| *batch > 0) else {
        for path in &tree {
            unless_gone(delete(client, path, -1)).at(path)?;
        }
        return Ok(());
    };
    // Java's program prints this too, but returns 0, which hides the failure from scripts.
    let failure = |_| CliError::new("Failed to delete some node(s) in the subtree!");
    delete_batches(client, tree.chunks(batch)).map_err(failure)
}

/// Lists a subtree level by level. Skips znodes that are deleted in the meantime, except the first.
fn subtree(client: &Client, top: &str) -> Result<Vec<String>, CliError> {
    let (mut tree, mut level) = (Vec::new(), vec![top.to_owned()]);
    while !level.is_empty() {
        let requests = std::mem::take(&mut level).into_iter().map(|path| {
            let listed = client.get_children(&path);
            (path, listed)
        });
        for (path, listed) in pipelined(requests, WINDOW) {
            let (children, _) = match listed {
                Err(error) if error.is(ErrorCode::NoNode) && path != top => continue,
                listed => listed.at(&path)?,
            };
            level.extend(children.iter().map(|child| join(&path, child)));
            tree.push(path);
        }
    }
    Ok(tree)
}

/// Deletes each batch in one transaction, or znode by znode if one of its znodes is already gone.
fn delete_batches(client: &Client, mut batches: Chunks<'_, String>) -> Result<(), Error> {
    while batches.len() > 0 {
        let is_whole = Cell::new(true);
        let requests = std::iter::from_fn(|| {
            let paths = is_whole.get().then(|| batches.next())??;
            let mut deletions = Transaction::new();
            for path in paths {
                deletions.delete(path, None);
            }
            Some((paths, client.multi(deletions)))
        });
        let (mut first, mut left) = (Ok(()), Vec::new());
        for (paths, deleted) in pipelined(requests, BATCHES_IN_FLIGHT) {
            if let Err(error) = deleted {
                is_whole.set(false);
                first = first.and(Err(error));
                left.extend(paths);
            }
        }
        // Later batches may have failed only because of the first one.
        unless_gone(first)?;
        let requests = left.iter().map(|path| ((), client.delete(path, None)));
        pipelined(requests, WINDOW).try_for_each(|((), deleted)| unless_gone(deleted))?;
    }
    Ok(())
}

/// Takes the deletion of a znode that is already gone for a success.
fn unless_gone(deleted: Result<(), Error>) -> Result<(), Error> {
    match deleted {
        Err(error) if error.is(ErrorCode::NoNode) => Ok(()),
        deleted => deleted,
    }
}

fn set_acl(client: &Client, path: &str, acl: &[Acl], version: i32) -> Result<Stat, CliError> {
    match acl {
        [] => Err(CliError::empty_acl()),
        acl => client.set_acl(path, acl, Some(version)).wait().at(path),
    }
}

/// Sets the lists of a subtree. Prints each failure and goes on. In contrast to Java's program, any
/// failure makes the command fail.
fn set_acl_below(
    client: &Client,
    console: &dyn Console,
    path: &str,
    acl: &[Acl],
    version: i32,
) -> Result<(), CliError> {
    let mut is_whole = true;
    visit(client, path, false, &mut |path| {
        let result = match acl {
            [] => Err(keeper::code_message(ErrorCode::InvalidAcl.wire(), "")),
            acl => {
                let set = client.set_acl(path, acl, Some(version)).wait();
                set.map_err(|error| keeper::message(&error, path))
            }
        };
        if let Err(message) = result {
            // No line break follows, as in Java's program.
            console.out(&message);
            is_whole = false;
        }
        ControlFlow::Continue(())
    })?;
    match is_whole {
        true => Ok(()),
        false => Err(CliError::new(
            "Failed to set the ACL of some node(s) in the subtree!",
        )),
    }
}

fn sync(client: &Client, console: &dyn Console, path: &str) -> Result<(), CliError> {
    check(path)?;
    match client.wait_until(Instant::now() + SYNC_TIMEOUT, client.sync(path)) {
        Some(Ok(_)) => console.out("Sync is OK\n"),
        Some(Err(error)) => {
            console.out(&format!("Sync has failed. rc={}\n", keeper::code(&error)));
            if let Some(detail) = keeper::detail(&error) {
                console.err(&format!("{detail}\n"));
            }
        }
        None => {
            return Err(CliError::new(format!(
                "no answer within {} s; check whether the server is connected to its ensemble",
                SYNC_TIMEOUT.as_secs()
            )));
        }
    }
    Ok(())
}

/// Visits a znode and everything below it: all children of a znode, then their children in turn.
/// Skips znodes that are deleted in the meantime, except the first.
pub fn visit(
    client: &Client,
    path: &str,
    watch: bool,
    see: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> Result<(), CliError> {
    let reader = reader(client, watch);
    reader.get_data(path).wait().at(path)?;
    if see(path).is_break() {
        return Ok(());
    }
    let mut stack = vec![(path.to_owned(), None)];
    loop {
        // Asks ahead for the znodes whose turn comes next.
        for (path, listed) in stack.iter_mut().rev().take(WINDOW) {
            listed.get_or_insert_with(|| reader.get_children(path));
        }
        let Some((parent, Some(listed))) = stack.pop() else {
            return Ok(());
        };
        let mut children = match listed.wait() {
            Err(error) if error.is(ErrorCode::NoNode) => continue,
            children => children.at(&parent)?.0,
        };
        children.sort_unstable();
        let children: Vec<_> = children.iter().map(|child| join(&parent, child)).collect();
        for child in &children {
            if see(child).is_break() {
                return Ok(());
            }
        }
        stack.extend(children.into_iter().rev().map(|child| (child, None)));
    }
}

/// Checks a path before it is sent.
pub fn check(path: &str) -> Result<(), CliError> {
    path::check(path).map_err(CliError::new)
}

/// Adds the path of a request to its error.
pub trait At<T> {
    /// Converts the error. `path` is empty for requests without a path.
    fn at(self, path: &str) -> Result<T, CliError>;
}

impl<T> At<T> for Result<T, Error> {
    fn at(self, path: &str) -> Result<T, CliError> {
        self.map_err(|error| CliError::request(&error, path))
    }
}

fn join(parent: &str, child: &str) -> String {
    match parent {
        "/" => format!("/{child}"),
        _ => format!("{parent}/{child}"),
    }
}

#[cfg(test)]
mod tests;
