#![doc = include_str!("../README.md")]

pub mod backup;
pub mod bench;
pub mod config;
pub mod ensemble;
pub mod events;
pub mod exit;
pub mod files;
pub mod output;
pub mod recipes;
pub mod znodes;

mod input;
mod interrupt;
mod progress;
mod prompt;
mod replace;

use clap::Subcommand;
use exit::Failure;
use recipes::child::Ran;
use std::ffi::OsString;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

/// The tools, as subcommands of `grevy`.
#[derive(Debug, Subcommand)]
pub enum Tool {
    /// Show the content of snapshots and transaction logs.
    Inspect(files::inspect::Arguments),
    /// Check a server's files or its configuration, and whether it could start from them.
    Verify(files::verify::Arguments),
    /// Take a backup of a running ensemble, once or on a schedule.
    Backup(backup::take::Arguments),
    /// Bring a running ensemble back to a backup, as one step of all its servers.
    Restore(backup::restore::Arguments),
    /// Make a damaged transaction log readable again.
    Repair(files::repair::Arguments),
    /// Write a znode's data to standard output.
    Get(znodes::read::Get),
    /// Replace a znode's data.
    Set(znodes::write::Set),
    /// Create a znode.
    Create(znodes::write::Create),
    /// List a znode's children.
    Ls(znodes::list::Arguments),
    /// Show a znode's metadata, and whether it exists.
    Stat(znodes::read::StatOf),
    /// Show a znode's access control list.
    #[command(name = "getAcl", visible_alias = "get-acl")]
    GetAcl(znodes::read::GetAcl),
    /// Replace a znode's access control list.
    #[command(name = "setAcl", visible_alias = "set-acl")]
    SetAcl(znodes::write::SetAcl),
    /// Compute the password hash for access control lists.
    Digest(znodes::digest::Arguments),
    /// Delete znodes.
    #[command(alias = "delete")]
    Rm(znodes::remove::Arguments),
    /// Show a subtree as a tree.
    Tree(znodes::tree::Arguments),
    /// Search for znodes.
    Find(znodes::find::Arguments),
    /// Count znodes and bytes by subtree.
    Du(znodes::du::Arguments),
    /// Copy a znode or subtree.
    Cp(znodes::copy::Arguments),
    /// Move a subtree, as one transaction.
    Mv(znodes::rename::Arguments),
    /// Copy a subtree to another cluster, writing only the differences.
    Mirror(znodes::mirror::Arguments),
    /// Write a subtree as JSON.
    Export(znodes::export::Arguments),
    /// Write an exported subtree to a cluster.
    Import(znodes::import::Arguments),
    /// Show the servers of an ensemble: roles, zxids, lag, sessions, watches, latency.
    Status(ensemble::status::Arguments),
    /// Show the servers of an ensemble live.
    Top(ensemble::top::Arguments),
    /// Show the configuration of an ensemble: members, roles and addresses.
    Members(ensemble::configuration::Arguments),
    /// Tell whether a server may stop now, so that a quorum stays.
    MayStop(ensemble::may_stop::Arguments),
    /// Add, change or remove members of an ensemble.
    Reconfig(ensemble::reconfig::Arguments),
    /// Wait until a server has caught up with its leader.
    Sync(znodes::session::Sync),
    /// Show the identities that this client has for the servers.
    #[command(name = "whoami")]
    WhoAmI(znodes::session::WhoAmI),
    /// Measure the speed of a server or ensemble.
    Bench(bench::Arguments),
    /// Show, set and delete size limits of subtrees.
    Quota(znodes::quota::Arguments),
    /// Copy a subtree to local files, edit them, and apply the changes.
    Config(config::Arguments),
    /// Run a command while holding a lock.
    Lock(recipes::lock::Arguments),
    /// Run a command while this process is the elected leader.
    Elect(recipes::elect::Arguments),
    /// Run a command, but at most N at a time.
    Semaphore(recipes::semaphore::Arguments),
    /// Run a command, or print a line, for each change of a znode or subtree.
    Watch(recipes::watch::Arguments),
}

impl Tool {
    /// The `zoo.cfg` that is to be checked, which needs the code of the server.
    pub fn configuration(&self) -> Option<&Path> {
        match self {
            Self::Verify(arguments) => arguments.configuration(),
            _ => None,
        }
    }
}

/// Replaces this process by the command of lock, elect, semaphore or watch, if it was started for
/// that. `main` must call this first. Returns `None` if the process has another purpose, or an exit
/// code if the command cannot be run.
pub fn become_command(arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    let ran = recipes::bound::become_command(arguments)?;
    Some(ExitCode::from(report(ran)))
}

/// Runs a tool and returns its exit code.
pub fn run(tool: &Tool) -> ExitCode {
    let mut out = BufWriter::new(io::stdout());
    let result = dispatch(tool, &mut out).and_then(|exit| {
        out.flush()?;
        Ok(exit)
    });
    match result {
        Ok(exit_code) => ExitCode::from(exit_code),
        Err(failure) => {
            // Prints the results from before the failure. Errors are ignored, because the first
            // failure matters more.
            let _ = out.flush();
            match tool {
                _ if failure.message.is_empty() => {}
                // A watch handles signals itself, so none would end a wait for the reader.
                Tool::Watch(_) => output::say(failure.to_string()),
                _ => eprintln!("grevy: {failure}"),
            }
            ExitCode::from(failure.exit as u8)
        }
    }
}

fn dispatch(tool: &Tool, out: &mut dyn Write) -> Result<u8, Failure> {
    let exit = match tool {
        Tool::Lock(arguments) => return Ok(report(recipes::lock::run(arguments))),
        Tool::Elect(arguments) => return Ok(report(recipes::elect::run(arguments))),
        Tool::Semaphore(arguments) => return Ok(report(recipes::semaphore::run(arguments))),
        Tool::Watch(arguments) => return Ok(report(recipes::watch::run(arguments, out)?)),
        Tool::Inspect(arguments) => files::inspect::run(arguments, out),
        Tool::Verify(arguments) => files::verify::run(arguments, out),
        Tool::Backup(arguments) => backup::take::run(arguments, out),
        Tool::Restore(arguments) => backup::restore::run(arguments, out),
        Tool::Repair(arguments) => files::repair::run(arguments, out),
        Tool::Get(arguments) => znodes::read::get(arguments, out),
        Tool::Set(arguments) => znodes::write::set(arguments, out),
        Tool::Create(arguments) => znodes::write::create(arguments, out),
        Tool::Ls(arguments) => znodes::list::run(arguments, out),
        Tool::Stat(arguments) => znodes::read::stat(arguments, out),
        Tool::GetAcl(arguments) => znodes::read::get_acl(arguments, out),
        Tool::SetAcl(arguments) => znodes::write::set_acl(arguments, out),
        Tool::Digest(arguments) => znodes::digest::run(arguments, out),
        Tool::Rm(arguments) => znodes::remove::run(arguments, out),
        Tool::Tree(arguments) => znodes::tree::run(arguments, out),
        Tool::Find(arguments) => znodes::find::run(arguments, out),
        Tool::Du(arguments) => znodes::du::run(arguments, out),
        Tool::Cp(arguments) => znodes::copy::run(arguments, out),
        Tool::Mv(arguments) => znodes::rename::run(arguments, out),
        Tool::Mirror(arguments) => znodes::mirror::run(arguments, out),
        Tool::Export(arguments) => znodes::export::run(arguments, out),
        Tool::Import(arguments) => znodes::import::run(arguments, out),
        Tool::Status(arguments) => ensemble::status::run(arguments, out),
        Tool::Members(arguments) => ensemble::configuration::run(arguments, out),
        Tool::MayStop(arguments) => ensemble::may_stop::run(arguments, out),
        Tool::Reconfig(arguments) => ensemble::reconfig::run(arguments, out),
        Tool::Sync(arguments) => znodes::session::sync(arguments, out),
        Tool::WhoAmI(arguments) => znodes::session::who_am_i(arguments, out),
        Tool::Quota(arguments) => znodes::quota::run(arguments, out),
        Tool::Bench(arguments) => bench::run(arguments, out),
        Tool::Config(arguments) => config::run(arguments, out),
        Tool::Top(arguments) => ensemble::top::run(arguments, out),
    }?;
    Ok(exit as u8)
}

/// Prints the message of a command that ran another one, and returns its exit code.
fn report(ran: Ran) -> u8 {
    if let Some(message) = ran.message {
        output::say(message);
    }
    ran.exit_code
}
