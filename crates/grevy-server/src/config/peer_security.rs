//! TLS and SASL between servers.

use std::path::PathBuf;

use grevy_kerberos::{Conf, LoginOptions};
use grevy_sasl::digest_md5::{Accounts, Service};
use grevy_sasl::jaas::Section;
use grevy_tls::{ClientAuth, Role, Settings};

use super::access::Secret;
use super::reader::Reader;
use super::sasl::{JaasFile, Logins, Mechanism};
use super::tls::read_settings;
use super::value::quoted;

const ENABLED: &str = "quorum.auth.enableSasl";
const FOR_LEARNERS: &str = "quorum.auth.learnerRequireSasl";
const FOR_SERVERS: &str = "quorum.auth.serverRequireSasl";
const OWN_SECTION: &str = "quorum.auth.learner.saslLoginContext";
const SERVICE: &str = "quorum.auth.kerberos.servicePrincipal";
const OTHERS_SECTION: &str = "quorum.auth.server.saslLoginContext";

/// Security of the ports for other servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PeerSecurity {
    /// TLS; `None` if no connection uses it.
    pub tls: Option<PeerTls>,
    /// SASL; `None` if servers do not authenticate with it.
    pub logins: Option<PeerLogins>,
}

/// TLS between servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerTls {
    /// Whether this server uses TLS when it connects (`sslQuorum`).
    pub dials: bool,
    /// Whether others may connect without TLS.
    pub accepts_plain: bool,
    /// Whether servers that this one connects to need a certificate for a host in a server line.
    pub checks_servers: bool,
    /// Whether servers that connect need one.
    pub checks_callers: bool,
    /// The stores, protocols and so on.
    pub settings: Settings,
}

/// SASL between servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerLogins {
    /// The JAAS file, for messages.
    pub file: PathBuf,
    /// How this server authenticates when it connects; `None` if it does not.
    pub login: Option<Login>,
    /// The section with the accounts or the keytab.
    pub section: String,
    /// The way in which servers that connect prove who they are.
    pub accepts: Mechanism,
    /// Whether others must authenticate when they connect.
    pub is_required: bool,
}

/// The way in which this server proves to others who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The section of the JAAS file.
    pub section: String,
    /// The proof.
    pub proof: Proof,
}

/// A server's proof of who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// A name with its password.
    Password {
        /// The name.
        user: String,
        /// The password.
        password: Secret,
    },
    /// Tickets of Kerberos.
    Tickets {
        /// The way to get them.
        options: LoginOptions,
        /// The settings in `krb5.conf`.
        conf: Box<Conf>,
        /// The principal of the other servers. `_HOST` stands for the host in their server line.
        service: String,
    },
}

impl PeerSecurity {
    /// Reads the settings. Without an ensemble, they have no effect.
    pub(super) fn read(reader: &mut Reader<'_>, logins: Logins<'_>, is_in_ensemble: bool) -> Self {
        let tls = PeerTls::read(reader, is_in_ensemble);
        let logins = PeerLogins::read(reader, logins, is_in_ensemble);
        match is_in_ensemble {
            true => Self { tls, logins },
            false => Self::default(),
        }
    }
}

impl PeerTls {
    fn read(reader: &mut Reader<'_>, is_in_ensemble: bool) -> Option<Self> {
        let dials = reader.flag("sslQuorum");
        let is_unified = reader.flag("portUnification");
        let checks_servers = reader.flag("ssl.quorum.hostnameVerification");
        let checks_callers = reader.flag("ssl.quorum.clientHostnameVerification");
        let tls = Self {
            dials,
            accepts_plain: is_unified,
            checks_servers,
            checks_callers: checks_servers && checks_callers,
            settings: Settings {
                // The ensemble may change while the server runs, so names are checked apart.
                checks_hosts: false,
                ..read_settings(reader, "ssl.quorum.", Role::Peer)
            },
        };
        let cause = match (dials, is_unified) {
            (true, _) => "sslQuorum",
            (false, true) => "portUnification",
            (false, false) => return None,
        };
        if !is_in_ensemble {
            return None;
        }
        if tls.settings.key_store.is_none() && !dials {
            reader.warn(
                cause,
                "has no effect without a certificate for this server; name the file with its key in \
                 ssl.quorum.keyStore.location, or write client.portUnification if clients are meant",
            );
            return None;
        }
        if tls.settings.key_store.is_none() {
            reader.error(
                cause,
                "needs a certificate for this server; name the file with its key in \
                 ssl.quorum.keyStore.location",
            );
        }
        if tls.settings.trust_store.is_none() {
            reader.error(
                cause,
                "needs to know whose certificates to accept from other servers; name a file in \
                 ssl.quorum.trustStore.location",
            );
        }
        if tls.settings.client_auth != ClientAuth::Need {
            reader.warn(
                "ssl.quorum.clientAuth",
                "lets servers without a certificate connect, so anybody who reaches the ports can \
                 join the ensemble; remove the setting",
            );
        }
        Some(tls)
    }
}

impl PeerLogins {
    fn read(reader: &mut Reader<'_>, logins: Logins<'_>, is_in_ensemble: bool) -> Option<Self> {
        let is_enabled = reader.flag(ENABLED);
        let logs_in = reader.flag(FOR_LEARNERS);
        let is_required = reader.flag(FOR_SERVERS);
        let own = reader.text(OWN_SECTION).unwrap_or_default();
        let others = reader.text(OTHERS_SECTION).unwrap_or_default();
        let service = reader.text(SERVICE).unwrap_or_default();
        if !is_in_ensemble {
            return None;
        }
        for (setting, is_set, needed, is_there) in [
            (FOR_LEARNERS, logs_in, ENABLED, is_enabled),
            (FOR_SERVERS, is_required, FOR_LEARNERS, logs_in),
        ] {
            if is_set && !is_there {
                reader.error(setting, format!("needs {needed}=true"));
            }
        }
        if !is_enabled {
            return None;
        }
        let Some(file) = logins.jaas else {
            if !reader.is_set(super::sasl::FILE) {
                reader.error(
                    ENABLED,
                    "needs a JAAS file with the accounts of the servers; name it with \
                     -Djava.security.auth.login.config=FILE",
                );
            }
            return None;
        };
        let login = match logs_in {
            true => Some(login(reader, logins, file, own, service)?),
            false => None,
        };
        let theirs = section(reader, file, OTHERS_SECTION, &others)?;
        if theirs.is_kerberos() {
            let Logins {
                kerberos, files, ..
            } = logins;
            let kerberos = kerberos.acceptor(reader, files, file, theirs)?;
            return Some(Self {
                file: file.path.clone(),
                login,
                section: others,
                accepts: Mechanism::Kerberos(Box::new(kerberos)),
                is_required,
            });
        }
        let mut accounts: Vec<_> = theirs.accounts().collect();
        file.leave_out_open(reader, &others, &mut accounts);
        if accounts.is_empty() {
            let text = format!(
                "section {} of {} has no accounts; add them as user_NAME=\"password\"",
                quoted(&others),
                file.path.display()
            );
            reader.error(OTHERS_SECTION, text);
        }
        Some(Self {
            file: file.path.clone(),
            login,
            section: others,
            accepts: Mechanism::DigestMd5(Accounts::new(Service::SERVERS, accounts)),
            is_required,
        })
    }
}

/// The proof of this server. `service`: the principal of the others.
fn login(
    reader: &mut Reader<'_>,
    logins: Logins<'_>,
    file: &JaasFile,
    name: String,
    service: String,
) -> Option<Login> {
    let section = section(reader, file, OWN_SECTION, &name)?;
    if section.is_kerberos() {
        let Logins {
            kerberos, files, ..
        } = logins;
        let (options, conf) = kerberos.initiator(reader, files, file, section)?;
        let conf = Box::new(conf);
        return Some(Login {
            section: name,
            proof: Proof::Tickets {
                options,
                conf,
                service,
            },
        });
    }
    let Some((user, password)) = section.credentials() else {
        let text = format!(
            "section {} of {} has no username and password; add both",
            quoted(&name),
            file.path.display()
        );
        reader.error(OWN_SECTION, text);
        return None;
    };
    Some(Login {
        proof: Proof::Password {
            user: user.to_owned(),
            password: Secret::new(password),
        },
        section: name,
    })
}

/// Finds a section, and reports if it is missing.
fn section<'a>(
    reader: &mut Reader<'_>,
    file: &'a JaasFile,
    key: &str,
    name: &str,
) -> Option<&'a Section> {
    let section = file.content.section(name);
    if section.is_none() {
        reader.error(key, file.lacks(name, key));
    }
    section
}
