//! `grevy reconfig`: changes the members of an ensemble.

use super::configuration::show;
use crate::exit::{Exit, Failure};
use crate::files::filter::zxid;
use crate::input;
use crate::znodes::connection::Target;
use clap::Args;
use grevy_cli::{keeper, membership};
use grevy_client::{Error, ErrorCode, Zxid};
use grevy_proto::membership::Cause;
use std::io::Write;
use std::path::{Path, PathBuf};

/// The znode that holds the configuration.
const CONFIG: &str = "/zookeeper/config";

/// Options of `grevy reconfig`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy reconfig --add 'server.4=zk4:2888:3888:observer;2181'
  grevy reconfig --remove 2,3
  grevy reconfig --file members.cfg --if-version 0x100000000

All servers need reconfigEnabled=true in zoo.cfg. You need the permission to write
/zookeeper/config, which by default only the super user has
(DigestAuthenticationProvider.superDigest). Start a new server before you add it. The new
configuration is printed, as by `grevy members`.")]
#[group(id = "change", required = true, multiple = true, args = ["add", "remove", "members", "file"])]
pub struct Arguments {
    /// Servers to add or change: server.N=host:port:port[:role][;[host:]port],…
    #[arg(long, value_name = "SERVER,…", conflicts_with_all = ["members", "file"])]
    add: Option<String>,
    /// Numbers of the servers to remove.
    #[arg(long, value_name = "N,…", conflicts_with_all = ["members", "file"])]
    remove: Option<String>,
    /// The complete new list of servers, which replaces the present one.
    #[arg(long, value_name = "SERVER,…", conflicts_with = "file")]
    members: Option<String>,
    /// A file with the complete new list of servers, one per line; - for standard input.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Change the configuration only if it has this version.
    #[arg(long, value_name = "ZXID", value_parser = zxid)]
    if_version: Option<Zxid>,
    #[command(flatten)]
    target: Target,
}

/// Changes the configuration.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let members = match &arguments.file {
        Some(file) => Some(read(file)?),
        None => arguments.members.clone(),
    };
    let version = arguments.if_version.map(|version| version.0);
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    let changed = match &members {
        Some(members) => client.reconfig_members(&[members], version),
        None => {
            let add: Vec<_> = arguments.add.as_deref().into_iter().collect();
            let remove: Vec<_> = arguments.remove.as_deref().into_iter().collect();
            client.reconfig(&add, &remove, version)
        }
    };
    let (data, _) = changed.wait().map_err(|error| failure(&error))?;
    show(&data, arguments.target.is_json(), out)
}

/// Explains why the servers refused the change, and what would allow it.
fn failure(error: &Error) -> Failure {
    let (exit, text) = match ErrorCode::from_wire(keeper::code(error)) {
        Some(ErrorCode::ReconfigDisabled) => (
            Exit::Refused,
            "the servers do not allow changes of the configuration; set reconfigEnabled=true in \
             the zoo.cfg of all servers, and restart them one after another",
        ),
        Some(ErrorCode::NoAuth) => (
            Exit::Denied,
            "permission denied; by default only the super user may change it: set \
             DigestAuthenticationProvider.superDigest in the zoo.cfg of all servers, and add \
             --auth digest:super:password",
        ),
        Some(ErrorCode::BadArguments) => (
            Exit::Refused,
            "the new configuration is not valid; write servers as \
             server.N=host:port:port[:role];[host:]port, give no address to two servers, and keep \
             at least two voters (one with standaloneEnabled=false)",
        ),
        Some(ErrorCode::NewConfigNoQuorum) => (
            Exit::Refused,
            "too few of the new voters are up to date to form a quorum; start the new servers, \
             wait until they serve clients, and try again; if the ensemble has Java servers or observerMasterPort, \
             remove an observer before you add it as a participant",
        ),
        Some(ErrorCode::ReconfigInProgress) => (
            Exit::Conflict,
            "another change of the configuration is in progress; try again",
        ),
        _ => return Failure::request(error, CONFIG),
    };
    Failure::new(exit, format!("{CONFIG}: {text}"))
}

fn read(file: &Path) -> Result<String, Failure> {
    let (_, text) = input::text(Some(file))?;
    membership::normalize(&text).map_err(|mistake| {
        let exit = match mistake.cause {
            // The servers would refuse these lists, and give the same exit code.
            Cause::NoParticipants | Cause::InNoGroup(_) | Cause::InManyGroups(_) => Exit::Refused,
            _ => Exit::Usage,
        };
        Failure::new(exit, format!("{}: {mistake}", file.display()))
    })
}
