//! Settings that only a member of an ensemble has, and the question whether this server is one.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::clients::Clients;
use super::endpoint::Listen;
use super::ensemble::EnsembleSettings;
use super::finding::Origin;
use super::members;
use super::properties;
use super::reader::Reader;
use super::value::quoted;
use super::{Files, unreadable};
use grevy_proto::address::Reach;
use grevy_proto::membership::{Cause, EnsembleMembers, Member, Role};
use grevy_proto::{HostPort, ServerId};

/// Settings of a server that is a member of an ensemble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSettings {
    /// This server's number; it has a line in `membership`, or in `last_seen` while it is being added.
    pub my_id: ServerId,
    /// Its role, according to that line.
    pub role: Role,
    /// All members.
    pub membership: EnsembleMembers,
    /// Members that were proposed before the server stopped (`<dynamic file>.next`).
    pub last_seen: Option<EnsembleMembers>,
    /// The main configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// The file with the server lines, if they are not in the main file.
    pub dynamic_file: Option<PathBuf>,
    /// Time for a server to connect to a leader and catch up.
    pub init_limit: Duration,
    /// Time for which a server may be silent.
    pub sync_limit: Duration,
    /// Time for connecting to the leader.
    pub connect_limit: Duration,
}

/// Other parts of the configuration on which these settings depend.
pub(super) struct Context<'a> {
    /// The main file's name; empty if there is none.
    pub file: &'a str,
    pub files: &'a dyn Files,
    pub ensemble: &'a EnsembleSettings,
    pub tick: Duration,
    pub my_id: Option<i64>,
    pub my_id_file: &'a Path,
    pub data_dir: &'a Path,
    pub extended_types: bool,
}

impl MemberSettings {
    /// Finds out whether this server is in an ensemble (`QuorumPeerConfig.isDistributed`), and
    /// checks the settings that it then needs. May set `clients` to the address in this server's
    /// line.
    pub(super) fn read(
        reader: &mut Reader<'_>,
        context: &Context<'_>,
        clients: &mut Clients,
    ) -> Option<Self> {
        let limits = Limits::read(reader, context.tick);
        let role = reader
            .text("peerType")
            .and_then(|role| Role::parse(&role).ok())
            .unwrap_or_default();
        let errors = reader.report.errors.len();
        let found = members::read(reader, context);
        let (dynamic_file, membership) = (found.dynamic_file, found.membership);
        // A list that could not be read in full causes no further complaints, which might be wrong.
        let is_whole = reader.report.errors.len() == errors;
        if !is_distributed(reader, &membership, context.ensemble.standalone, is_whole) {
            if dynamic_file.is_some() && membership.members.is_empty() && is_whole {
                match is_of_ensemble(context) {
                    // A copy of the file may have failed. Alone, the server would take writes that the
                    // others do not have.
                    true => reader.error(
                        "dynamicConfigFile",
                        format!(
                            "names no server, but the data in {} is an ensemble's; copy the server \
                             lines from another server, or remove this line to run the server alone",
                            context.data_dir.display()
                        ),
                    ),
                    false => {
                        let text = "names no server, so this server runs alone";
                        reader.warn("dynamicConfigFile", text);
                    }
                }
            }
            if let Some(my_id) = context.my_id {
                adopt_client_port(reader, &membership, ServerId(my_id), clients);
            }
            return None;
        }
        if is_whole {
            warn_of_numbers(reader, &membership);
        }
        check_ids(reader, &membership, context.extended_types);
        let (init_limit, sync_limit) = (limits.init(reader), limits.sync(reader));
        let my_id = my_id(reader, context)?;
        let naming = naming(my_id, &membership, found.last_seen.as_ref());
        adopt_client_port(reader, naming, my_id, clients);
        let Some(mine) = naming.members.get(&my_id) else {
            if is_whole {
                complain_of_absence(reader, context.my_id_file, my_id, dynamic_file.as_deref());
            }
            return None;
        };
        warn_of_own_line(reader, my_id, mine, role, clients);
        if let Some(proposed) = &found.last_seen
            && proposed.quorum.voters().is_empty()
        {
            let next = Origin::File(members::next_file(context.file));
            let text = Cause::NoParticipants.to_string();
            reader.report.error(&next, "server.N", text);
        }
        Some(Self {
            file: (!context.file.is_empty()).then(|| context.file.into()),
            my_id,
            role: mine.role,
            last_seen: found.last_seen,
            dynamic_file,
            init_limit: init_limit?,
            sync_limit: sync_limit?,
            connect_limit: limits.connect.or(init_limit)?,
            membership,
        })
    }

    /// The line of this server.
    pub fn mine(&self) -> Option<&Member> {
        let naming = naming(self.my_id, &self.membership, self.last_seen.as_ref());
        naming.members.get(&self.my_id)
    }

    /// Whether this server's own line tells it to listen at every address (`0.0.0.0`).
    pub fn listens_everywhere(&self) -> bool {
        let mut addresses = self.mine().into_iter().flat_map(|mine| &mine.addresses);
        addresses.any(|address| Reach::of(&address.host) == Reach::Nowhere)
    }
}

/// Returns the list that should have the line of server `me`. The others may need a server that has only seen the proposal to add it.
fn naming<'a>(
    me: ServerId,
    in_force: &'a EnsembleMembers,
    proposed: Option<&'a EnsembleMembers>,
) -> &'a EnsembleMembers {
    let is_missing = !in_force.members.contains_key(&me);
    let proposed = proposed.filter(|it| is_missing && it.version > in_force.version);
    proposed.unwrap_or(in_force)
}

/// Whether several servers had to agree on the data. Without a readable note on that, only a leader's
/// epoch shows it.
fn is_of_ensemble(context: &Context<'_>) -> bool {
    let [origin, epoch] = ["grevy.origin", "currentEpoch"].map(|name| {
        let path = context.data_dir.join("version-2").join(name);
        let content = context.files.read(&path).ok().flatten();
        String::from_utf8(content.unwrap_or_default()).unwrap_or_default()
    });
    let mut lines = epoch.lines();
    let epoch = lines.next().and_then(|epoch| epoch.trim().parse().ok());
    let had_leader = epoch.is_some_and(|epoch: i64| epoch > 0);
    // A Java server writes only one line, and does not update the note.
    let is_outdated = had_leader && lines.next().is_none();
    match grevy_zab::Origin::from_files(origin.lines().next(), None).voters {
        Some(voters) if !is_outdated => voters.servers().len() > 1,
        _ => had_leader,
    }
}

/// Warns if this server's own line has a role other than `peerType` says, or a port for TLS that is
/// not open.
fn warn_of_own_line(
    reader: &mut Reader<'_>,
    my_id: ServerId,
    mine: &Member,
    role: Role,
    clients: &Clients,
) {
    let name = format!("server.{}", my_id.0);
    if mine.role != role {
        let text = format!("{name} says {}, which is used", mine.role);
        if reader.is_set("peerType") {
            reader.warn("peerType", format!("is {role}, but {text}"));
        } else {
            let text = format!("is not set, which means {role}, but {text}");
            reader.warn("peerType", text);
        }
    }
    let open = clients.secure_port().map(|listen| listen.port);
    if let Some(secure) = &mine.secure_client
        && open != Some(secure.port)
    {
        let text = format!(
            "has {secure} for clients with TLS, which opens no port; set secureClientPort={}",
            secure.port
        );
        reader.warn(&name, text);
    }
}

/// Reports that a limit is missing or zero.
fn complain(reader: &mut Reader<'_>, name: &str, example: u32) {
    let what = match reader.is_set(name) {
        true => "must be at least 1",
        false => "is not set",
    };
    let text = format!("{what}; an ensemble needs it, for example {name}={example}");
    reader.error(name, text);
}

/// Reports that the list of servers has no line for this server.
fn complain_of_absence(
    reader: &mut Reader<'_>,
    my_id_file: &Path,
    ServerId(my_id): ServerId,
    dynamic_file: Option<&Path>,
) {
    let name = format!("server.{my_id}");
    let file = my_id_file.display();
    let text =
        format!("is not in the list of servers, but {file} says that this is server {my_id}");
    match dynamic_file {
        None => reader.error(
            &name,
            format!(
                "{text}; put the right number into that file, or add the line here and at all other \
                 servers"
            ),
        ),
        // The server itself writes this file when the ensemble changes.
        Some(dynamic) => reader.report.error(
            &Origin::File(dynamic.display().to_string()),
            &name,
            format!(
                "{text}. If a reconfiguration removed this server, leave it stopped. To add it \
                 again: write the current list of servers into this file (zkCli.sh config prints \
                 it at any other server), add this server's line, start the server, and add it \
                 with a reconfiguration"
            ),
        ),
    }
}

/// The time limits; `None` if a limit is not set.
struct Limits {
    init: Option<Duration>,
    sync: Option<Duration>,
    connect: Option<Duration>,
}

impl Limits {
    fn read(reader: &mut Reader<'_>, tick: Duration) -> Self {
        let mut ticks = |name| reader.limit(name).map(|ticks| tick.saturating_mul(ticks));
        Limits {
            init: ticks("initLimit"),
            sync: ticks("syncLimit"),
            connect: ticks("connectToLearnerMasterLimit"),
        }
    }

    fn init(&self, reader: &mut Reader<'_>) -> Option<Duration> {
        if self.init.is_none() {
            complain(reader, "initLimit", 10);
        }
        self.init
    }

    fn sync(&self, reader: &mut Reader<'_>) -> Option<Duration> {
        if self.sync.is_none() {
            complain(reader, "syncLimit", 5);
        }
        self.sync
    }
}

/// The server's number. Reports an error if there is none.
fn my_id(reader: &mut Reader<'_>, context: &Context<'_>) -> Option<ServerId> {
    let text = match context.my_id {
        Some(id) if id >= 0 => return Some(ServerId(id)),
        Some(id) => {
            format!("serverid {id} is not valid; write the N of this server's server.N line")
        }
        None if context.files.is_no_directory(context.data_dir) => {
            let text = format!(
                "{} is a file, but must be a directory",
                context.data_dir.display()
            );
            reader.error("dataDir", text);
            return None;
        }
        None => "myid file is missing; write this server's number into it, the N of its server.N"
            .to_owned(),
    };
    let file = Origin::File(context.my_id_file.display().to_string());
    // Errors in the file's content have been reported already.
    if !reader
        .report
        .errors
        .iter()
        .any(|error| error.origin == file)
    {
        reader.report.error(&file, "", text);
    }
    None
}

/// Reads the server's number. May return one that is not valid: a standalone server needs none, and
/// Java servers then do not check it.
pub(super) fn read_my_id(path: &Path, files: &dyn Files, reader: &mut Reader<'_>) -> Option<i64> {
    let origin = Origin::File(path.display().to_string());
    let bytes = match files.read(path) {
        Ok(bytes) => bytes?,
        Err(error) => {
            reader.report.error(&origin, "", unreadable(&error));
            return None;
        }
    };
    let text = properties::decode(&bytes);
    let first = text.trim_start().lines().next().unwrap_or_default().trim();
    match first.parse() {
        Ok(id) => Some(id),
        Err(_) => {
            let text = format!(
                "serverid {} is not a number; write the N of this server's server.N line",
                quoted(first)
            );
            reader.report.error(&origin, "", text);
            None
        }
    }
}

/// Whether the server lines make an ensemble (`QuorumPeerConfig.parseDynamicConfig`). A single
/// server line with `standaloneEnabled` makes a standalone server, which HBase relies on.
fn is_distributed(
    reader: &mut Reader<'_>,
    membership: &EnsembleMembers,
    standalone: bool,
    is_whole: bool,
) -> bool {
    let voters = membership.quorum.voters().len();
    let observers = membership.members.len() - voters;
    if !is_whole {
        return voters > 1;
    }
    match voters {
        0 if !standalone => {
            reader.error(
                "standaloneEnabled",
                "is false, so the ensemble needs at least one participant; add server lines",
            );
        }
        0 if observers > 0 => {
            reader.error(
                "server.N",
                "an ensemble needs participants, not only observers; add participants",
            );
        }
        0 => {}
        1 if standalone && observers > 0 => {
            reader.error(
                "server.N",
                "observers need a quorum of participants; add participants, or set \
                 standaloneEnabled=false",
            );
        }
        1 if standalone => {
            reader.warn(
                "server.N",
                "only one server is named, so this one runs standalone",
            );
        }
        _ => return true,
    }
    false
}

fn warn_of_numbers(reader: &mut Reader<'_>, membership: &EnsembleMembers) {
    let voters = membership.quorum.voters().len();
    if voters <= 2 {
        reader.warn(
            "server.N",
            "no failure of a server will be tolerated; that takes at least 3 servers",
        );
    } else if voters.is_multiple_of(2) {
        reader.warn(
            "server.N",
            format!(
                "{voters} servers tolerate no more failures than {}; an odd number is better",
                voters - 1
            ),
        );
    }
}

/// A session id begins with one byte for its server; with extended types, 255 has another meaning.
fn check_ids(reader: &mut Reader<'_>, membership: &EnsembleMembers, extended_types: bool) {
    for &ServerId(id) in membership.members.keys() {
        let name = format!("server.{id}");
        if extended_types && id > 254 {
            reader.error(
                &name,
                "the number must be 254 or less with extendedTypesEnabled=true",
            );
        } else if id > 255 {
            reader.warn(&name, "numbers above 255 do not fit into a session id; sessions of two servers could get the same id");
        }
    }
}

/// Takes the client address from this server's line, if that has one. It must not contradict
/// `clientPort` (`QuorumPeerConfig.setupClientPort`).
fn adopt_client_port(
    reader: &mut Reader<'_>,
    membership: &EnsembleMembers,
    my_id: ServerId,
    clients: &mut Clients,
) {
    let mine = membership.members.get(&my_id);
    let Some(line) = mine.and_then(|mine| mine.client.as_ref()) else {
        return;
    };
    let ServerId(id) = my_id;
    match &clients.listen {
        // Up to ZooKeeper 3.8, port 0 means that none is set.
        Some(own) if own.port == 0 && line.port != 0 => reader.warn(
            "clientPort",
            format!("0 is ignored, because the line server.{id} has the port {}; remove clientPort", line.port),
        ),
        Some(own) if !agree(own, line) => reader.error(
            "clientPort",
            format!("the clients' address {own} differs from {line} in the line server.{id}; make them the same, or remove clientPort"),
        ),
        Some(own) if line.is_wildcard() && !own.is_every_address() => reader.warn(
            "clientPortAddress",
            format!("is ignored, so this server listens at every address; end the line server.{id} with ;{own}"),
        ),
        _ => {}
    }
    clients.listen = Some(Listen {
        host: Some(line.host.clone().into()),
        port: line.port,
    });
}

/// Whether both addresses may be the same. A name agrees with any address, because it cannot be
/// compared here.
fn agree(own: &Listen, line: &HostPort) -> bool {
    let address = |host: &str| host.parse::<IpAddr>().ok();
    let hosts_agree = own.is_every_address()
        || match (own.host.as_deref().and_then(address), address(&line.host)) {
            (Some(own), Some(line)) => own == line,
            _ => true,
        };
    hosts_agree && own.port == line.port
}
