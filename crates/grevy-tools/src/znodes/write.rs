//! `grevy create`, `set` and `setAcl`.

use super::connection::{Target, znode_path};
use super::counters::{self, Parents};
use super::plan::Plan;
use super::steps::Hints;
use super::store::plan_parents;
use super::walk::{Want, users_own, walk};
use crate::exit::{ADD_PARENTS, At, Exit, Failure, parent};
use crate::input;
use crate::interrupt;
use crate::output;
use clap::Args;
use grevy_cli::acl;
use grevy_client::blocking::Client;
use grevy_client::{Acl, CreateOptions, ErrorCode};
use serde_json::json;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

/// Advice in error messages.
const HINTS: Hints = Hints {
    no_parent: ADD_PARENTS,
    go_on: "run it again to go on",
    tells_opened: false,
};

/// Options that give the data.
#[derive(Debug, Args)]
pub struct Data {
    /// The data as text; - reads standard input.
    #[arg(value_name = "DATA", conflicts_with_all = ["file", "literal"])]
    text: Option<String>,
    /// A file with the data; - for standard input.
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The data as text, without a special meaning for -.
    #[arg(
        long = "data",
        value_name = "DATA",
        allow_hyphen_values = true,
        conflicts_with = "file"
    )]
    literal: Option<String>,
}

impl Data {
    /// Fails if no data is given. For existing znodes, missing data is probably a mistake.
    fn require(&self) -> Result<(), Failure> {
        match self.text.is_some() || self.file.is_some() || self.literal.is_some() {
            true => Ok(()),
            false => Err(Failure::usage(
                "give DATA ('' empties the znode), or --file - to read standard input",
            )),
        }
    }

    fn read(&self) -> Result<Vec<u8>, Failure> {
        if self.text.as_deref() == Some("-") {
            return input::some_bytes();
        }
        match &self.file {
            Some(file) => input::bytes(file),
            None => {
                let text = self.literal.as_ref().or(self.text.as_ref());
                Ok(text.cloned().unwrap_or_default().into_bytes())
            }
        }
    }
}

/// Options of `grevy create`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy create /app/config --file config.json --parents
  grevy create /queue/item- work --sequential
  grevy create /app/secret x --acl \"digest:$(grevy digest bob):cdrwa\"

Prints the path of the new znode. Ephemeral znodes are not offered, because they would disappear
when this command ends: see lock, elect and semaphore, or `grevy zkcli`.")]
pub struct Create {
    /// The znode; --sequential adds a number to its name.
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    data: Data,
    /// Add a number to the name, which grows with each new znode.
    #[arg(long)]
    sequential: bool,
    /// Let the servers delete the znode some time after its last child is deleted.
    #[arg(long, conflicts_with_all = ["sequential", "ttl"])]
    container: bool,
    /// Let the servers delete the znode after this time without children and without new data.
    #[arg(long, value_name = "MS")]
    ttl: Option<i64>,
    /// Access control list; everybody gets all permissions if not given.
    #[arg(long, value_name = "SCHEME:ID:PERMS,…", value_parser = acl_list)]
    acl: Option<AclList>,
    /// Create missing parents, without data.
    #[arg(long, short)]
    parents: bool,
    #[command(flatten)]
    target: Target,
}

/// Creates the znode.
pub fn create(arguments: &Create, out: &mut dyn Write) -> Result<Exit, Failure> {
    let path = &arguments.path;
    let mut options = match (arguments.ttl, arguments.container) {
        (Some(ttl), _) => {
            // Servers refuse zero, as they refuse negative times.
            let ttl = u64::try_from(ttl).unwrap_or_default();
            CreateOptions::ttl(Duration::from_millis(ttl))
        }
        (None, true) => CreateOptions::container(),
        (None, false) => CreateOptions::persistent(),
    };
    if arguments.sequential {
        options = options.sequential();
    }
    let is_plain = options == CreateOptions::persistent();
    let acl = match &arguments.acl {
        Some(acl) => acl.list()?.to_vec(),
        None => vec![Acl::OPEN],
    };
    let data = arguments.data.read()?;
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    let created = if arguments.parents && is_plain {
        let mut plan = Plan::on(arguments.target.route());
        plan_parents(client, path, &mut plan)?;
        plan.create(path.clone(), Some(data), acl);
        let steps = plan.arrange(Parents::None)?;
        steps.carry_out(client, HINTS, &mut || {})?;
        path.clone()
    } else {
        let mut parents = Vec::new();
        let made = match arguments.parents {
            true => create_parents(client, path, &mut parents),
            false => Ok(()),
        };
        let options = options.with_acl(acl);
        let create = || match client.create(path, &data, &options).wait() {
            Err(error) if error.is(ErrorCode::NoNode) => Err(Failure::no_parent(path, ADD_PARENTS)),
            Err(error) if error.is(ErrorCode::NoAuth) => Err(Failure::closed(path, "create")),
            Err(error) if error.is(ErrorCode::NodeExists) && arguments.sequential => {
                Err(counters::taken(path))
            }
            created => created
                .map(|created| created.path)
                .map_err(|error| Failure::write(&error, path, data.len())),
        };
        let created = made.and_then(|()| create());
        if created.is_err() {
            // Best effort: somebody may use them by now.
            for parent in parents.into_iter().rev() {
                let _ = client.delete(parent, Some(0)).wait();
            }
        }
        created?
    };
    if arguments.sequential
        && let Some(Ok(number)) = created.strip_prefix(path.as_str()).map(str::parse)
    {
        counters::warn_of(parent(path), number);
    }
    match arguments.target.is_json() {
        true => output::line(out, &json!({"path": created}))?,
        false => writeln!(out, "{created}")?,
    }
    Ok(Exit::Done)
}

/// Creates missing parents one by one, for kinds of znodes that this client cannot create in a
/// transaction. Adds the created ones to `made`.
fn create_parents<'p>(
    client: &Client,
    path: &'p str,
    made: &mut Vec<&'p str>,
) -> Result<(), Failure> {
    let options = CreateOptions::persistent();
    for (at, _) in path.match_indices('/').skip(1) {
        let parent = &path[..at];
        match client.create(parent, b"", &options).wait() {
            Err(error) if error.is(ErrorCode::NodeExists) => {}
            // The client may not create this parent, which is fine if it exists.
            Err(error) if error.is(ErrorCode::NoAuth) => {
                let there = client.exists(parent).wait().at(parent)?;
                there.ok_or(error).at(parent)?;
            }
            created => {
                created.at(parent)?;
                made.push(parent);
            }
        }
    }
    Ok(())
}

/// Options of `grevy set`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy set /app/config --file config.json
  grevy set /app/config new --version 7
  date | grevy set /app/now -
  grevy set /app/flag ''                       no data
  grevy set /app/separator --data -            a dash

Without data, nothing is changed and the exit code is 2.")]
pub struct Set {
    /// The znode.
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    data: Data,
    /// Set the data only if it has this version.
    #[arg(long, short = 'v', default_value_t = -1, hide_default_value = true)]
    version: i32,
    /// Create the znode if it does not exist.
    #[arg(long, conflicts_with = "version")]
    create: bool,
    /// Ask the servers whether the change would succeed, without making it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Sets the data of a znode.
pub fn set(arguments: &Set, out: &mut dyn Write) -> Result<Exit, Failure> {
    let path = &arguments.path;
    arguments.data.require()?;
    let data = arguments.data.read()?;
    let bytes = data.len();
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    if arguments.dry_run {
        return would_set(arguments, client, data, out);
    }
    let failed = |error| Failure::write(&error, path, bytes);
    let set = client.set_data(path, &data, Some(arguments.version));
    let version = match set.wait() {
        Err(error) if error.is(ErrorCode::NoNode) && arguments.create => {
            let created = client.create(path, &data, &CreateOptions::persistent());
            created
                .wait()
                .map_err(|error| match error.is(ErrorCode::NoAuth) {
                    true => Failure::closed(path, "create"),
                    false => failed(error),
                })?;
            0
        }
        set => set.map_err(failed)?.version,
    };
    if arguments.target.is_json() {
        output::line(out, &json!({"path": path, "version": version}))?;
    }
    Ok(Exit::Done)
}

/// Fails if a znode has another version than the wanted one; -1 is any.
pub fn require_version(wanted: i32, now: Option<i32>, path: &str) -> Result<(), Failure> {
    match wanted == -1 || now.is_none_or(|now| now == wanted) {
        true => Ok(()),
        false => Err(Failure::refused(ErrorCode::BadVersion, path)),
    }
}

/// Tries the change and prints what it would do.
fn would_set(
    arguments: &Set,
    client: &Client,
    data: Vec<u8>,
    out: &mut dyn Write,
) -> Result<Exit, Failure> {
    let Set { path, version, .. } = arguments;
    let now = client.exists(path).wait().at(path)?;
    let (bytes, before) = (data.len(), now.as_ref().map(|stat| stat.data_length));
    if !arguments.create && now.is_none() {
        return Err(Failure::refused(ErrorCode::NoNode, path));
    }
    require_version(*version, now.as_ref().map(|stat| stat.version), path)?;
    let mut plan = Plan::on(arguments.target.route());
    match now.is_none() {
        true => plan.create(path.clone(), Some(data), vec![Acl::OPEN]),
        false => plan.set(path.clone(), Some(data), *version),
    }
    plan.arrange(Parents::None)?.try_out(client, HINTS)?;
    match (arguments.target.is_json(), before) {
        (true, _) => output::line(
            out,
            &json!({"path": path, "bytes": bytes, "bytesNow": before, "dryRun": true}),
        )?,
        (false, None) => writeln!(out, "{path} would be created with {bytes} bytes")?,
        (false, Some(now)) => writeln!(
            out,
            "{path}: {bytes} bytes would replace the present {now} bytes"
        )?,
    }
    Ok(Exit::Done)
}

/// Options of `grevy setAcl`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy setAcl /app \"world:anyone:r,digest:$(grevy digest bob):cdrwa\"
  grevy setAcl -R /app auth::cdrwa --auth digest:bob:secret

With -R /, ZooKeeper's own znodes keep their lists: /zookeeper and everything below it. The list of
/zookeeper/config decides who may see the servers and reconfigure them.")]
pub struct SetAcl {
    /// The znode.
    #[arg(value_parser = znode_path)]
    path: String,
    /// The new list; permissions are c(reate), d(elete), r(ead), w(rite), a(dmin).
    #[arg(value_name = "SCHEME:ID:PERMS,…", value_parser = acl_list)]
    acl: AclList,
    /// Replace the list only if it has this version.
    #[arg(long, short = 'v', default_value_t = -1, hide_default_value = true)]
    version: i32,
    /// Replace the lists of everything below it too. The servers are asked first whether all of
    /// them may be replaced.
    #[arg(long, short = 'R', conflicts_with = "version")]
    recursive: bool,
    /// Print the znodes whose lists would be replaced, and ask the servers whether that is allowed,
    /// without replacing any.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Replaces access control lists.
pub fn set_acl(arguments: &SetAcl, out: &mut dyn Write) -> Result<Exit, Failure> {
    let SetAcl {
        path, acl, version, ..
    } = arguments;
    let acl = acl.list()?;
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    let mut paths = vec![path.clone()];
    if arguments.dry_run {
        let now = client.get_acl(path).wait().at(path)?.1.aversion;
        require_version(*version, Some(now), path)?;
    }
    if arguments.recursive {
        interrupt::listen_for(HINTS.go_on)?;
        paths.clear();
        walk(client, path, Want::default(), &users_own, &mut |found| {
            paths.push(found.path);
            Ok(())
        })?;
    }
    let changed = paths.len();
    if arguments.recursive || arguments.dry_run {
        let mut plan = Plan::on(arguments.target.route());
        for path in &paths {
            plan.set_acl(path.clone(), acl.to_vec());
        }
        let steps = plan.arrange(Parents::None)?;
        match arguments.dry_run {
            true => steps.try_out(client, HINTS)?,
            false => steps.carry_out(client, HINTS, &mut || {})?,
        }
    } else {
        client.set_acl(path, acl, Some(*version)).wait().at(path)?;
    }
    match (arguments.target.is_json(), arguments.dry_run) {
        (true, false) => output::line(out, &json!({"path": path, "znodes": changed}))?,
        (true, true) => {
            output::line(
                out,
                &json!({"path": path, "znodes": changed, "dryRun": true}),
            )?;
        }
        (false, true) => paths.iter().try_for_each(|path| writeln!(out, "{path}"))?,
        (false, false) => {}
    }
    Ok(Exit::Done)
}

/// An access control list that was given as an argument.
#[derive(Debug, Clone)]
pub struct AclList(Vec<Acl>);

impl AclList {
    /// Returns the list. Fails if the list would lock somebody out, for example because it contains a
    /// password instead of a hash. The argument parser cannot check this, because its errors would
    /// show the password.
    pub fn list(&self) -> Result<&[Acl], Failure> {
        let checked = self.0.iter().try_for_each(acl::check);
        checked.map_err(Failure::usage)?;
        if self.0.iter().all(|entry| entry.perms == 0) {
            return Err(Failure::usage(
                "this ACL lets nobody do anything, and only the super user could change it again; \
                 add permissions, such as world:anyone:r",
            ));
        }
        Ok(&self.0)
    }
}

/// Parses an argument of the form `scheme:id:perms,…`.
pub fn acl_list(text: &str) -> Result<AclList, String> {
    let (mut list, mut complaints) = (Vec::new(), Vec::new());
    for entry in entries(text) {
        let (parsed, complained) = acl::parse_entry(&entry);
        list.extend(parsed);
        complaints.extend(complained);
    }
    match (complaints.first(), list.is_empty()) {
        (Some(complaint), _) => Err(complaint.clone()),
        (None, true) => Err("the list needs at least one entry, such as world:anyone:r".to_owned()),
        (None, false) => Ok(AclList(list)),
    }
}

/// Splits a list at its commas, but for those in the subject of a certificate: `x509:CN=bob,O=Example:r`.
fn entries(text: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for part in text.trim_end_matches(',').split(',') {
        let before = part.split(':').next().unwrap_or_default();
        let is_attribute = before.contains('=');
        match entries.last_mut() {
            Some(last) if is_attribute && last.starts_with("x509:") => {
                last.push(',');
                last.push_str(part);
            }
            _ => entries.push(part.to_owned()),
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_of_certificates_have_commas() {
        for (text, expected) in [
            (
                "world:anyone:r,auth::cdrwa,",
                &["world:anyone:r", "auth::cdrwa"][..],
            ),
            (
                "x509:CN=bob,O=Example,C=DE:r,world:anyone:r",
                &["x509:CN=bob,O=Example,C=DE:r", "world:anyone:r"],
            ),
            (
                "x509:CN=a:r,digest:b:h=:r",
                &["x509:CN=a:r", "digest:b:h=:r"],
            ),
        ] {
            assert_eq!(entries(text), expected);
        }
    }
}
