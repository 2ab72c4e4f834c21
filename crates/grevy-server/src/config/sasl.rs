//! SASL for clients: the JAAS file, and the accounts in it.

use std::path::PathBuf;

use grevy_sasl::digest_md5::{Accounts, Service};
use grevy_sasl::jaas::{Jaas, Section};

use super::kerberos::{Kerberos, KerberosSettings};
use super::reader::Reader;
use super::value::quoted;
use super::{Files, properties, unreadable};

/// The key for the JAAS file.
pub(super) const FILE: &str = "java.security.auth.login.config";
const SUPER_PASSWORD: &str = "SASLAuthenticationProvider.superPassword";

/// How clients authenticate with SASL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sasl {
    /// The way in which they prove who they are.
    pub mechanism: Mechanism,
    /// Names of users who may do everything.
    pub super_users: Vec<String>,
    /// Whether clients that failed may go on without SASL.
    pub failed_clients_stay: bool,
}

/// The way in which clients prove who they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mechanism {
    /// By passwords of these accounts.
    DigestMd5(Accounts),
    /// By tickets of Kerberos, which these keys open.
    Kerberos(Box<Kerberos>),
}

/// Everything by which somebody could log in.
#[derive(Clone, Copy)]
pub(super) struct Logins<'a> {
    pub jaas: Option<&'a JaasFile>,
    pub kerberos: &'a KerberosSettings,
    pub files: &'a dyn Files,
}

/// A JAAS file that was read.
#[derive(Debug)]
pub(super) struct JaasFile {
    pub path: PathBuf,
    pub content: Jaas,
}

impl JaasFile {
    /// Reads the file that the settings name. Reports an error if that fails.
    pub fn read(reader: &mut Reader<'_>, files: &dyn Files) -> Option<Self> {
        let value = reader.filled(FILE)?;
        // The JVM takes a second `=` in `-Dname==file`, and URLs.
        let name = value.trim_start_matches('=');
        let name = name.strip_prefix("file://").unwrap_or(name);
        let path = PathBuf::from(name.strip_prefix("file:").unwrap_or(name));
        let problem = match files.read(&path) {
            Ok(Some(bytes)) => {
                let text = properties::decode(&bytes);
                match Jaas::parse(&text, &|name| reader.property(name)) {
                    Ok(content) => return Some(Self { path, content }),
                    Err(error) => error.to_string(),
                }
            }
            Ok(None) if !is_wanted(reader) => {
                let text = format!(
                    "{}: the file is missing, so no client can authenticate with SASL; nothing in the \
                     settings asks for SASL, so the server starts",
                    path.display()
                );
                reader.warn(FILE, text);
                return None;
            }
            Ok(None) => "the file is missing".to_owned(),
            Err(error) => unreadable(&error),
        };
        reader.error(FILE, format!("{}: {problem}", path.display()));
        None
    }

    /// Reads the accounts of clients in a section. `super_password` replaces that of the user `super`.
    fn accounts(
        &self,
        reader: &mut Reader<'_>,
        section: &Section,
        super_password: Option<&str>,
    ) -> Accounts {
        let (path, name) = (self.path.display(), &section.name);
        let mut accounts: Vec<_> = section.accounts().collect();
        if accounts.is_empty() {
            reader.warn(
                FILE,
                format!(
                    "{path}: section {} has no accounts; add them as user_NAME=\"password\"",
                    quoted(name)
                ),
            );
        }
        if let Some(password) = super_password {
            if accounts.iter().any(|(user, _)| *user == "super") {
                accounts.retain(|(user, _)| *user != "super");
                accounts.push(("super", password));
            } else {
                reader.warn(
                    SUPER_PASSWORD,
                    format!("has no effect, because {path} has no option user_super"),
                );
            }
        }
        self.leave_out_open(reader, name, &mut accounts);
        Accounts::new(Service::CLIENTS, accounts)
    }

    /// Leaves out accounts that anybody could use, and warns about them. Templates write such
    /// accounts when a variable has no value.
    pub fn leave_out_open(
        &self,
        reader: &mut Reader<'_>,
        section: &str,
        accounts: &mut Vec<(&str, &str)>,
    ) {
        accounts.retain(|(user, password)| {
            let missing = match (user.is_empty(), password.is_empty()) {
                (false, false) => return true,
                (true, _) => "name",
                (false, true) => "password",
            };
            let text = format!(
                "{}: section {}: user_{user} has no {missing}, so nobody can use that account; add \
                 the {missing}, or remove the option",
                self.path.display(),
                quoted(section)
            );
            reader.warn(FILE, text);
            false
        });
    }

    /// Says that a section is missing, and which ones there are. `key` can name another.
    pub fn lacks(&self, name: &str, key: &str) -> String {
        let names: Vec<_> = self.content.names().collect();
        let others = match names.is_empty() {
            true => String::new(),
            false => format!(", only {}", names.join(", ")),
        };
        format!(
            "{} has no section {}{others}; add the section with the accounts, or name another in {key}",
            self.path.display(),
            quoted(name)
        )
    }
}

impl Sasl {
    /// Reads the accounts. `asked_for`: whether the settings name the provider for SASL. Returns
    /// `None` if clients cannot authenticate with SASL.
    pub(super) fn read(
        reader: &mut Reader<'_>,
        logins: Logins<'_>,
        asked_for: bool,
    ) -> Option<Self> {
        let name = reader.text("sasl.serverconfig").unwrap_or_default();
        let super_users = super_users(reader);
        let super_password = reader.filled(SUPER_PASSWORD);
        let failed_clients_stay = reader.flag("allowSaslFailedClients");
        let Some(file) = logins.jaas else {
            if asked_for && !reader.is_set(FILE) {
                reader.warn(
                    FILE,
                    "is not set, so no client can authenticate with SASL; name the JAAS file with \
                     the accounts",
                );
            }
            if !super_users.is_empty() {
                reader.warn(
                    "superUser",
                    "has no effect, because no client can authenticate with SASL",
                );
            }
            return None;
        };
        let path = file.path.display();
        let Some(section) = file.content.section(&name) else {
            // The file may be there for other servers, or for clients on the same machine. Some
            // harnesses write an empty one, to say that there is no SASL.
            let is_empty = file.content.names().next().is_none();
            let is_wanted = asked_for || reader.is_set("sasl.serverconfig");
            if is_wanted && is_empty {
                reader.warn(
                    FILE,
                    format!("{path} is empty, so no client can authenticate with SASL"),
                );
            } else if is_wanted {
                reader.error(FILE, file.lacks(&name, "sasl.serverconfig"));
            }
            return None;
        };
        let mechanism = match section.is_kerberos() {
            true => {
                let Logins {
                    kerberos, files, ..
                } = logins;
                let kerberos = kerberos.acceptor(reader, files, file, section)?;
                Mechanism::Kerberos(Box::new(kerberos))
            }
            false => {
                let accounts = file.accounts(reader, section, super_password.as_deref());
                Mechanism::DigestMd5(accounts)
            }
        };
        if !asked_for {
            reader.warn(
                FILE,
                "clients can authenticate, but access control lists cannot name them; add \
                 authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            );
        }
        Some(Sasl {
            mechanism,
            super_users,
            failed_clients_stay,
        })
    }
}

/// Whether a setting asks for SASL. Many name the JAAS file for all Java programs of a machine, and
/// never write one.
fn is_wanted(reader: &mut Reader<'_>) -> bool {
    let mut providers = reader.family("authProvider.*").into_iter();
    providers.any(|(_, setting)| setting.value.ends_with("SASLAuthenticationProvider"))
        || reader.is_set("sasl.serverconfig")
        || reader.flag("quorum.auth.enableSasl")
}

/// The names in `superUser` and `superUser.*`.
fn super_users(reader: &mut Reader<'_>) -> Vec<String> {
    let first = reader.text("superUser");
    let more = reader.family("superUser.*").into_iter();
    first
        .into_iter()
        .chain(more.map(|(_, setting)| setting.value))
        .filter(|name| !name.is_empty())
        .collect()
}
