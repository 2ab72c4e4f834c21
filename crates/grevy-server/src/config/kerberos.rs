//! Kerberos: `krb5.conf`, and the keytabs that a JAAS file names.

use std::path::PathBuf;

use grevy_kerberos::system::{conf_path, keytab_path, read_conf};
use grevy_kerberos::{Conf, Keytab, LoginOptions, Principal, Rules, Service};
use grevy_sasl::jaas::Section;

use super::reader::Reader;
use super::sasl::JaasFile;
use super::value::quoted;
use super::{Files, unreadable};

const CONF: &str = "java.security.krb5.conf";
const REALM: &str = "java.security.krb5.realm";
const KDC: &str = "java.security.krb5.kdc";
const RULES: &str = "security.auth_to_local";

/// The keys by which this server proves itself to those who have a ticket for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kerberos {
    /// The keytab.
    pub keytab: PathBuf,
    /// The keys in it, and what tickets must be like.
    pub service: Service,
    /// Rules from principals to names.
    pub rules: Rules,
}

/// The settings, which have an effect only if the JAAS file asks for Kerberos.
#[derive(Debug)]
pub(super) struct KerberosSettings {
    conf: Option<String>,
    /// A realm and its KDCs, instead of those in the file.
    realm: (Option<String>, Option<String>),
    needs_conf: bool,
    rules: String,
    keeps_host: bool,
    keeps_realm: bool,
}

impl KerberosSettings {
    pub fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            conf: reader.filled(CONF),
            realm: (reader.filled(REALM), reader.filled(KDC)),
            needs_conf: reader.flag("requireKerberosConfig"),
            rules: reader.text(RULES).unwrap_or_default(),
            keeps_host: !reader.flag("kerberos.removeHostFromPrincipal"),
            keeps_realm: !reader.flag("kerberos.removeRealmFromPrincipal"),
        }
    }

    /// Reads `krb5.conf`. Reports an error if that fails.
    pub fn conf(&self, reader: &mut Reader<'_>, files: &dyn Files) -> Option<Conf> {
        let path = conf_path(self.conf.as_deref());
        let found = read_conf(&path, &|path| files.read(path));
        let may_be_missing = self.conf.is_none() || self.realm.0.is_some();
        let mut conf = match found {
            Ok(Some(conf)) => conf,
            // Java, too, goes on with its defaults.
            Ok(None) if may_be_missing && !self.needs_conf => Conf::default(),
            Ok(None) => {
                reader.error(CONF, format!("{}: the file is missing", path.display()));
                return None;
            }
            Err(error) => {
                reader.error(CONF, error.to_string());
                return None;
            }
        };
        match &self.realm {
            (Some(realm), Some(kdcs)) => conf.overrule(realm, kdcs),
            (Some(_), None) => reader.error(REALM, format!("needs {KDC}, too")),
            (None, Some(_)) => reader.error(KDC, format!("needs {REALM}, too")),
            (None, None) => {}
        }
        Some(conf)
    }

    /// Reads the keys for a section of the JAAS file. Reports an error if there are none.
    pub fn acceptor(
        &self,
        reader: &mut Reader<'_>,
        files: &dyn Files,
        jaas: &JaasFile,
        section: &Section,
    ) -> Option<Kerberos> {
        let conf = self.conf(reader, files)?;
        let found = options(section).and_then(|options| Keys::find(&options, &conf, files));
        let Keys {
            path,
            keytab,
            principal,
        } = found
            .map_err(|why| complain(reader, jaas, section, &why))
            .ok()?;
        let owner = principal.as_ref().or(keytab.principals().first().copied());
        let realm = conf.default_realm.as_deref();
        let realm = realm.or(owner.map(|owner| &*owner.realm));
        let rules = Rules::parse(&self.rules, realm.unwrap_or_default());
        let rules = rules.map_err(|error| reader.error(RULES, error.to_string()));
        let mut rules = rules.ok()?;
        (rules.keeps_host, rules.keeps_realm) = (self.keeps_host, self.keeps_realm);
        Some(Kerberos {
            service: Service {
                file: path.display().to_string(),
                keytab,
                principal,
                permitted: conf.permitted,
                skew: conf.skew,
            },
            keytab: path,
            rules,
        })
    }

    /// Reads how this server gets tickets. Reports an error if there is no way.
    pub fn initiator(
        &self,
        reader: &mut Reader<'_>,
        files: &dyn Files,
        jaas: &JaasFile,
        section: &Section,
    ) -> Option<(LoginOptions, Conf)> {
        let conf = self.conf(reader, files)?;
        let found = options(section).and_then(|options| {
            if options.cache.is_none() {
                Keys::find(&options, &conf, files)?;
            }
            Ok(options)
        });
        match found {
            Ok(options) => Some((options, conf)),
            Err(why) => {
                complain(reader, jaas, section, &why);
                None
            }
        }
    }
}

/// The options of the module for Kerberos in a section.
fn options(section: &Section) -> Result<LoginOptions, String> {
    let mut modules = section.modules.iter();
    let module = modules.find(|module| module.class.ends_with("Krb5LoginModule"));
    let module = module.ok_or("there is no Krb5LoginModule")?;
    LoginOptions::read(|name| module.option(name)).map_err(str::to_owned)
}

fn complain(reader: &mut Reader<'_>, jaas: &JaasFile, section: &Section, why: &str) {
    let name = quoted(&section.name);
    let text = format!("{}: section {name}: {why}", jaas.path.display());
    reader.error(super::sasl::FILE, text);
}

struct Keys {
    path: PathBuf,
    keytab: Keytab,
    principal: Option<Principal>,
}

impl Keys {
    /// Finds the keys that a section names. The error says what is wrong, and what helps.
    fn find(options: &LoginOptions, conf: &Conf, files: &dyn Files) -> Result<Self, String> {
        let place = options
            .keytab
            .as_ref()
            .ok_or("a server proves itself by its keys; add useKeyTab=true and keyTab=\"FILE\"")?;
        let path = keytab_path(place, conf);
        let file = path.display();
        let bytes = match files.read(&path) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Err(format!("{file}: the keytab is missing")),
            Err(error) => return Err(format!("{file}: {}", unreadable(&error))),
        };
        let keytab = Keytab::parse(&bytes).map_err(|error| format!("{file}: {error}"))?;
        let principal = match &options.principal {
            Some(name) => {
                let realm = conf.default_realm.as_deref();
                let principal = Principal::parse(name, realm);
                Some(principal.map_err(|error| format!("principal {} {error}", quoted(name)))?)
            }
            None => None,
        };
        let is_ours = |owner: &Principal| principal.as_ref().is_none_or(|own| own.is_like(owner));
        let mut own = keytab
            .entries
            .iter()
            .filter(|it| is_ours(&it.principal))
            .peekable();
        if own.peek().is_none() {
            let others: Vec<_> = keytab
                .principals()
                .iter()
                .map(ToString::to_string)
                .collect();
            let others = match others.is_empty() {
                true => "is empty".to_owned(),
                false => format!("has only keys of {}", others.join(", ")),
            };
            let wanted = options
                .principal
                .as_deref()
                .unwrap_or("the server's principal");
            return Err(format!(
                "{file} {others}; export the key of {wanted} with \"ktadd -k {file} {wanted}\" in \
                 kadmin, or correct the principal"
            ));
        }
        let is_usable = |key: grevy_kerberos::Key| conf.permitted.contains(&key.kind());
        if !own.any(|entry| entry.key.is_some_and(is_usable)) {
            return Err(format!(
                "{file} has only keys with encryption types that are not permitted; give the \
                 principal a new key with AES, and export it again"
            ));
        }
        Ok(Self {
            path,
            keytab,
            principal,
        })
    }
}
