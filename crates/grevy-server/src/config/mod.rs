//! The configuration of a server: `zoo.cfg` and `-D` arguments, as ZooKeeper takes them, read into
//! a typed and checked [`Config`].
//!
//! Texts become settings, for which [`keys`] has the table. `-D` arguments override the file, and
//! each part of [`Config`] reads its own settings. All errors are reported at once, with file and
//! line. Only [`OnDisk`] touches files.

mod access;
mod administration;
mod arguments;
mod clients;
#[cfg(test)]
mod docs;
mod doubts;
mod endpoint;
mod ensemble;
mod finding;
mod garbled;
mod kerberos;
pub mod keys;
mod limits;
mod member;
mod members;
mod number;
mod own_ports;
mod peer_security;
pub mod properties;
mod reader;
pub mod rewrite;
mod sasl;
mod settings;
mod storage;
mod suggest;
#[cfg(test)]
mod tests;
mod tls;
mod value;

use std::io;
use std::path::Path;

pub use access::{Access, EnsembleNames, Secret};
pub use administration::{
    AdminServer, AdminTls, Administration, AuditFormat, AuditSettings, FourLetterWords,
    LoadSettings, Metrics, PrometheusPorts,
};
pub use arguments::Arguments;
pub use clients::{Clients, NodeTypes, Timing};
pub use endpoint::Listen;
pub use ensemble::EnsembleSettings;
pub use finding::{ConfigError, Finding, Origin};
pub use kerberos::Kerberos;
pub use limits::Limits;
pub use member::MemberSettings;
pub use peer_security::{Login, PeerLogins, PeerSecurity, PeerTls, Proof};
pub use sasl::{Mechanism, Sasl};
pub use storage::{SnapshotCompression, Storage};
pub use tls::Secure;

use finding::Report;
use kerberos::KerberosSettings;
use reader::Reader;
use sasl::{JaasFile, Logins};
use settings::Settings;

/// The configuration of a server.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The client port.
    pub clients: Clients,
    /// Ticks and session timeouts.
    pub timing: Timing,
    /// Container and TTL nodes.
    pub node_types: NodeTypes,
    /// Directories and files of the data.
    pub storage: Storage,
    /// Limits on the load.
    pub limits: Limits,
    /// Authentication and permissions.
    pub access: Access,
    /// Interfaces for operators.
    pub administration: Administration,
    /// This server's number, if it has one. A standalone server may have one, too.
    pub my_id: Option<i64>,
    /// Settings of ensembles.
    pub ensemble: EnsembleSettings,
    /// Settings of a member; `None` if this server runs standalone.
    pub member: Option<MemberSettings>,
    /// Security of the ports for other servers.
    pub peer_security: PeerSecurity,
}

/// A configuration the server can start with.
#[derive(Debug, Clone, PartialEq)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Warnings for the operator.
    pub warnings: Vec<Finding>,
    /// The text of the configuration file; empty if there was none. The admin server shows it.
    pub initial_text: String,
}

/// The files to which a configuration refers.
pub trait Files {
    /// Whether the path exists and is not a directory.
    fn is_no_directory(&self, path: &Path) -> bool;

    /// The bytes of a file; `None` if there is no such file.
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>>;

    /// Whether a data directory has snapshots or transaction logs.
    fn holds_data(&self, directory: &Path) -> bool {
        let _ = directory;
        false
    }
}

/// The files of this machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct OnDisk;

impl Files for OnDisk {
    fn is_no_directory(&self, path: &Path) -> bool {
        std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_dir())
    }

    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        match std::fs::read(path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn holds_data(&self, directory: &Path) -> bool {
        let is_data = |entry: io::Result<std::fs::DirEntry>| {
            let name = entry.map(|entry| entry.file_name()).unwrap_or_default();
            let name = name.to_string_lossy();
            name.starts_with("snapshot") || name.starts_with("log.")
        };
        std::fs::read_dir(directory.join("version-2")).is_ok_and(|mut entries| entries.any(is_data))
    }
}

/// Reads the configuration for the server's arguments, with `-D` arguments anywhere. The others are
/// one file (`QuorumPeerMain`), or `port dataDir [tickTime] [maxClientCnxns]`
/// (`ZooKeeperServerMain`).
pub fn load(arguments: &Arguments, files: &dyn Files) -> Result<Loaded, ConfigError> {
    let arguments = &with_files_of_arguments(arguments, files)?;
    let mut report = Report::default();
    let mut settings = Settings::default();
    let mut file = String::new();
    let mut initial_text = String::new();
    match arguments.rest.as_slice() {
        [path] => {
            file.clone_from(path);
            match files.read(Path::new(path)) {
                Ok(Some(bytes)) => {
                    initial_text = properties::decode(&bytes).into_owned();
                    settings.add_file(path, &initial_text, &mut report);
                }
                // The argument is a port alone.
                Ok(None) if path.parse::<u16>().is_ok() => return Err(unusable(path, USAGE)),
                Ok(None) => return Err(unusable(path, MISSING)),
                Err(error) => return Err(unusable(path, &unreadable(&error))),
            }
        }
        [port, data_dir, more @ ..] if more.len() <= 2 => {
            add_direct(&mut settings, port, data_dir, more);
        }
        [] => return Err(unusable("", USAGE)),
        [first, ..] => return Err(unusable(first, USAGE)),
    }
    settings.add_arguments(arguments, &mut report);
    settings.report_support(&mut report);
    let whole = Origin::File(if file.is_empty() {
        "arguments".to_owned()
    } else {
        file.clone()
    });
    let mut reader = Reader::new(&settings, &mut report, whole);
    let config = Config::read(&mut reader, &file, files);
    if report.errors.is_empty() {
        Ok(Loaded {
            config,
            warnings: report.warnings,
            initial_text,
        })
    } else {
        Err(ConfigError {
            errors: report.errors,
            warnings: report.warnings,
        })
    }
}

/// Replaces arguments such as `@/etc/zookeeper/jvm.options` by the content of those files.
fn with_files_of_arguments(
    arguments: &Arguments,
    files: &dyn Files,
) -> Result<Arguments, ConfigError> {
    let mut all = arguments.clone();
    all.rest.clear();
    for argument in &arguments.rest {
        let Some(path) = argument.strip_prefix('@') else {
            all.rest.push(argument.clone());
            continue;
        };
        let text = match files.read(Path::new(path)) {
            Ok(Some(bytes)) => properties::decode(&bytes).into_owned(),
            Ok(None) => return Err(unusable(argument, MISSING)),
            Err(error) => return Err(unusable(argument, &unreadable(&error))),
        };
        let more = Arguments::parse(arguments::words_of_file(&text));
        // Arguments on the command line override those in the file.
        all.properties.splice(0..0, more.properties);
        all.java.extend(more.java);
        all.rest.extend(more.rest);
        all.unknown.extend(more.unknown);
    }
    Ok(all)
}

const MISSING: &str = "file is missing";
const USAGE: &str =
    "write one configuration file, or port dataDir [tickTime] [maxClientCnxns], after the command";

/// Takes settings from arguments. In this form, ZooKeeper limits connections only if an argument
/// says so.
fn add_direct(settings: &mut Settings, port: &str, data_dir: &str, more: &[String]) {
    let names = ["clientPort", "dataDir", "tickTime", "maxClientCnxns"];
    settings.put(
        "maxClientCnxns",
        "0",
        Origin::Argument("by default".to_owned()),
    );
    let values = [port, data_dir]
        .into_iter()
        .chain(more.iter().map(String::as_str));
    for (name, value) in names.into_iter().zip(values) {
        settings.put(name, value, Origin::Argument(format!("argument {name}")));
    }
}

/// Describes why a file cannot be read, with the step that helps.
fn unreadable(error: &io::Error) -> String {
    let step = match error.kind() {
        io::ErrorKind::PermissionDenied => "; give it to the user that runs the server, with chown",
        io::ErrorKind::IsADirectory => "; name the file in it",
        _ => "",
    };
    format!("cannot be read: {error}{step}")
}

fn unusable(file: &str, text: &str) -> ConfigError {
    let origin = Origin::File(if file.is_empty() { "arguments" } else { file }.to_owned());
    let error = Finding {
        origin,
        key: String::new(),
        text: text.to_owned(),
    };
    ConfigError {
        errors: vec![error],
        warnings: Vec::new(),
    }
}

impl Config {
    fn read(reader: &mut Reader<'_>, file: &str, files: &dyn Files) -> Self {
        let mut clients = Clients::read(reader);
        let timing = Timing::read(reader);
        let node_types = NodeTypes::read(reader);
        let storage = Storage::read(reader, files);
        let limits = Limits::read(reader);
        let jaas = JaasFile::read(reader, files);
        let kerberos = KerberosSettings::read(reader);
        let logins = Logins {
            jaas: jaas.as_ref(),
            kerberos: &kerberos,
            files,
        };
        let access = Access::read(reader, logins, clients.secure.is_some());
        let administration = Administration::read(reader);
        let ensemble = EnsembleSettings::read(reader);
        let errors = reader.report.errors.len();
        let my_id_file = storage.my_id_file();
        let my_id = match reader.is_set("dataDir") {
            true => member::read_my_id(&my_id_file, files, reader),
            false => None,
        };
        let context = member::Context {
            file,
            files,
            ensemble: &ensemble,
            tick: timing.tick,
            my_id,
            my_id_file: &my_id_file,
            data_dir: &storage.data_dir,
            extended_types: node_types.extended_types,
        };
        let member = MemberSettings::read(reader, &context, &mut clients);
        clients.warn_of_any_port(reader);
        let peer_security = PeerSecurity::read(reader, logins, member.is_some());
        if let Some(member) = &member {
            own_ports::check(reader, member, &ensemble, &clients, &administration);
        }
        // This server's line may have the client port, unless the line could not be read.
        let is_understood = reader.report.errors.len() == errors;
        let is_served = clients.listen.is_some() || clients.secure_port().is_some();
        if is_understood && !is_served && !reader.is_set("clientPort") {
            reader.warn(
                "clientPort",
                "is not set, so no client can connect; add a line clientPort=2181",
            );
        }
        Config {
            clients,
            timing,
            node_types,
            storage,
            limits,
            access,
            administration,
            my_id: my_id.filter(|&id| id >= 0),
            ensemble,
            member,
            peer_security,
        }
    }
}
