//! TLS for clients.

use grevy_tls::{ClientAuth, Password, Role, Settings, Store};

use super::endpoint::{Listen, client_host};
use super::reader::Reader;

/// TLS for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secure {
    /// The address for TLS alone (`secureClientPort`).
    pub listen: Option<Listen>,
    /// Whether the client port takes TLS beside plain connections (`client.portUnification`).
    pub is_unified: bool,
    /// The stores, protocols and so on.
    pub settings: Settings,
    /// Whether a client's certificate must be for the address that it connects from.
    pub checks_clients: bool,
    /// The certificate subject that may do everything.
    pub super_user: Option<String>,
}

impl Secure {
    /// Reads the settings. `None`: clients cannot use TLS. `plain`: the value of `clientPort`.
    pub(super) fn read(reader: &mut Reader<'_>, plain: Option<u16>) -> Option<Self> {
        let host = client_host(reader, "secureClientPortAddress");
        let port = reader.port("secureClientPort");
        if port.is_none() && reader.is_set("secureClientPortAddress") {
            reader.error(
                "secureClientPortAddress",
                "is set, but secureClientPort is not set; add a line secureClientPort=2281",
            );
        }
        let checks_hosts = reader.flag("ssl.hostnameVerification");
        let checks_clients = reader.flag("ssl.clientHostnameVerification");
        let mut secure = Self {
            checks_clients: checks_hosts && checks_clients,
            listen: port.map(|port| Listen { host, port }),
            is_unified: reader.flag("client.portUnification"),
            settings: read_settings(reader, "ssl.", Role::Server),
            super_user: reader.filled("X509AuthenticationProvider.superUser"),
        };
        // If both ports are 0, that can only mean any free ones.
        if port == Some(0) && plain != Some(0) && secure.settings.key_store.is_none() {
            reader.warn(
                "secureClientPort",
                "0 is ignored without a certificate, as in ZooKeeper up to 3.8; remove the line",
            );
            secure.listen = None;
        }
        let cause = match (&secure.listen, secure.is_unified) {
            (Some(_), _) => "secureClientPort",
            (None, true) if secure.settings.key_store.is_none() => {
                reader.warn(
                    "client.portUnification",
                    "has no effect without a certificate for this server; name the file with its key in \
                     ssl.keyStore.location",
                );
                return None;
            }
            (None, true) => "client.portUnification",
            (None, false) => return None,
        };
        if secure.settings.key_store.is_none() {
            reader.error(
                cause,
                "needs a certificate for this server; name the file with its key in \
                 ssl.keyStore.location",
            );
        }
        if secure.settings.trust_store.is_none() && secure.settings.client_auth != ClientAuth::None
        {
            reader.error(
                cause,
                "needs to know whose certificates to accept from clients; name a file in \
                 ssl.trustStore.location, or set ssl.clientAuth=none if clients need none",
            );
        }
        Some(secure)
    }
}

/// Reads the settings whose names begin with `prefix`: `ssl.` for clients, `ssl.quorum.` between
/// servers.
pub(super) fn read_settings(reader: &mut Reader<'_>, prefix: &str, role: Role) -> Settings {
    let name = |end: &str| format!("{prefix}{end}");
    let list = |reader: &mut Reader<'_>, end| reader.words(&name(end)).filter(|it| !it.is_empty());
    Settings {
        key_store: read_store(reader, &name("keyStore")),
        trust_store: read_store(reader, &name("trustStore")),
        protocol: reader.text(&name("protocol")),
        enabled_protocols: list(reader, "enabledProtocols"),
        cipher_suites: list(reader, "ciphersuites"),
        client_auth: match reader.text(&name("clientAuth")).as_deref() {
            Some("none") => ClientAuth::None,
            Some("want") => ClientAuth::Want,
            _ => ClientAuth::Need,
        },
        checks_revocation: reader.flag(&name("crl")),
        ..Settings::new(role)
    }
}

/// Reads the settings of a store, whose names begin with `name`.
pub(super) fn read_store(reader: &mut Reader<'_>, name: &str) -> Option<Store> {
    let path = reader.text(&format!("{name}.location"));
    let text = reader.text(&format!("{name}.password"));
    let file = reader.text(&format!("{name}.passwordPath"));
    let password = match file {
        Some(file) => Password::File(file.into()),
        None => Password::Text(text.unwrap_or_default()),
    };
    path.map(|path| Store {
        path: path.into(),
        password,
    })
}
