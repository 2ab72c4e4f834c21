//! `krb5.conf`, as far as clients and services need it.

use crate::encryption::Encryption;
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

/// Deepest nesting of braces.
const MAX_DEPTH: usize = 8;
/// The port of KDCs.
const PORT: u16 = 88;

/// The settings in `krb5.conf`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conf {
    /// The realm of principals without one.
    pub default_realm: Option<String>,
    /// The encryption types that tickets may have, the preferred one first.
    pub permitted: Vec<Encryption>,
    /// Largest difference between two clocks.
    pub skew: Duration,
    /// Largest request that is sent by UDP, in bytes.
    pub udp_limit: usize,
    /// The keytab if none is named.
    pub keytab: Option<String>,
    /// The ticket cache if none is named.
    pub cache: Option<String>,
    realms: BTreeMap<String, Vec<Kdc>>,
    domains: BTreeMap<String, String>,
    /// Names of the settings in `libdefaults` that a file has had.
    seen: BTreeSet<String>,
}

impl Default for Conf {
    fn default() -> Self {
        Self {
            default_realm: None,
            permitted: Encryption::ALL.to_vec(),
            skew: Duration::from_secs(300),
            udp_limit: 1465,
            keytab: None,
            cache: None,
            realms: BTreeMap::new(),
            domains: BTreeMap::new(),
            seen: BTreeSet::new(),
        }
    }
}

/// The address of a KDC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kdc {
    /// Its host name or IP address.
    pub host: String,
    /// Its port.
    pub port: u16,
}

impl fmt::Display for Kdc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// A further file or folder whose settings count, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Include<'a> {
    /// One file.
    File(&'a str),
    /// All files of a folder.
    Folder(&'a str),
}

impl<'a> Include<'a> {
    fn read(line: &'a str) -> Option<Self> {
        let (word, path) = line.split_once(char::is_whitespace)?;
        let path = path.trim();
        // Otherwise the line is a setting of this name.
        let is_path = path.starts_with('/');
        match word {
            "include" if is_path => Some(Self::File(path)),
            "includedir" if is_path => Some(Self::Folder(path)),
            _ => None,
        }
    }
}

/// Reason why a file cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfError {
    /// The line, counted from 1.
    pub line: usize,
    problem: &'static str,
}

impl fmt::Display for ConfError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.problem)
    }
}

impl core::error::Error for ConfError {}

impl Conf {
    /// Reads a file's text. Passes over settings that it does not know.
    ///
    /// # Errors
    ///
    /// If the text is no `krb5.conf`, or permits no encryption type that this crate has.
    pub fn parse(text: &str) -> Result<Self, ConfError> {
        let mut conf = Self::default();
        conf.add(text)?;
        Ok(conf)
    }

    /// Adds the settings of a further file. Returns the files and folders that it includes.
    ///
    /// # Errors
    ///
    /// As [`parse`](Self::parse).
    pub fn add<'a>(&mut self, text: &'a str) -> Result<Vec<Include<'a>>, ConfError> {
        let mut includes = Vec::new();
        self.add_including(text, &mut |_, include| includes.push(include))?;
        Ok(includes)
    }

    /// Adds the settings of a further file. Calls `include` where a file or folder is included.
    pub(crate) fn add_including<'a>(
        &mut self,
        text: &'a str,
        include: &mut dyn FnMut(&mut Self, Include<'a>),
    ) -> Result<(), ConfError> {
        let mut section = "";
        let mut path: Vec<&str> = Vec::new();
        // The name of the last setting, if its value may be a { on the next line.
        let mut unfinished = None;
        for (at, line) in text.lines().enumerate() {
            let error = |problem| ConfError {
                line: at + 1,
                problem,
            };
            let line = line.trim();
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            let opened = unfinished.take().filter(|_| line == "{");
            if let Some(name) = line.strip_prefix('[') {
                let name = name.split_once(']');
                section = name.ok_or_else(|| error("a section needs ]"))?.0.trim();
                path.clear();
                continue;
            }
            if line.starts_with('}') {
                path.pop().ok_or_else(|| error("} without {"))?;
                continue;
            }
            if let Some(further) = Include::read(line) {
                include(self, further);
                continue;
            }
            let setting = opened.map(|name| (name, line));
            let Some((name, value)) = setting.or(line.split_once('=')) else {
                // Such as "module FILE", which is for MIT's own programs.
                match section.is_empty() {
                    true => continue,
                    false => return Err(error("expected name = value")),
                }
            };
            let (name, value) = (name.trim(), value.trim());
            if value == "{" {
                if path.len() == MAX_DEPTH {
                    return Err(error("too many { within each other"));
                }
                path.push(name);
                continue;
            }
            if value.is_empty() {
                unfinished = Some(name);
                continue;
            }
            let value = value.trim_matches('"');
            self.set(section, &path, name, value).map_err(error)?;
        }
        Ok(())
    }

    /// Sets a value. If a setting has two, the first counts. A number that cannot be read leaves the default, as in Java.
    fn set(
        &mut self,
        section: &str,
        path: &[&str],
        name: &str,
        value: &str,
    ) -> Result<(), &'static str> {
        let text = || Some(value.to_owned());
        match (section, path, name) {
            ("libdefaults", [], _) if !self.seen.insert(name.to_owned()) => {}
            ("libdefaults", [], "default_realm") => self.default_realm = text(),
            ("libdefaults", [], "default_keytab_name") => self.keytab = text(),
            ("libdefaults", [], "default_ccache_name") => self.cache = text(),
            ("libdefaults", [], "permitted_enctypes") => {
                self.permitted = Encryption::list(value);
                if self.permitted.is_empty() {
                    return Err("permitted_enctypes has only types that are too weak; add aes");
                }
            }
            ("libdefaults", [], "clockskew") => self.skew = period(value).unwrap_or(self.skew),
            ("libdefaults", [], "udp_preference_limit") => {
                self.udp_limit = value.parse().unwrap_or(self.udp_limit);
            }
            ("realms", [realm], "kdc") => {
                let kdcs = self.realms.entry((*realm).to_owned()).or_default();
                let words = value.split_whitespace();
                let addresses = words.take_while(|word| !word.starts_with('#'));
                // Proxies over HTTPS are for MIT's own programs.
                for address in addresses.filter(|address| !address.contains("://")) {
                    kdcs.push(kdc(address).ok_or("kdc needs a host, such as kdc.example.com:88")?);
                }
            }
            ("domain_realm", [], domain) => {
                let domain = domain.to_ascii_lowercase();
                self.domains.entry(domain).or_insert(value.to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    /// Sets realm and KDCs, as Java's properties `java.security.krb5.realm` and
    /// `java.security.krb5.kdc` do. KDCs are separated by colons.
    pub fn overrule(&mut self, realm: &str, kdcs: &str) {
        let kdcs = kdcs.split(':').filter(|host| !host.is_empty());
        let kdcs = kdcs.filter_map(kdc).collect();
        self.realms.insert(realm.to_owned(), kdcs);
        self.default_realm = Some(realm.to_owned());
    }

    /// The KDCs of a realm. If none is named, the realm's name as a host: in directories of Windows,
    /// it leads to all KDCs.
    pub fn kdcs(&self, realm: &str) -> Vec<Kdc> {
        match self.realms.get(realm) {
            Some(kdcs) if !kdcs.is_empty() => kdcs.clone(),
            _ => kdc(&realm.to_ascii_lowercase()).into_iter().collect(),
        }
    }

    /// The realm of a host, by its name or by the domains that it is in.
    pub fn realm_of(&self, host: &str) -> Option<&str> {
        let host = host.to_ascii_lowercase();
        let mut name = &*host;
        loop {
            if let Some(realm) = self.domains.get(name) {
                return Some(realm);
            }
            // The next longer domain, with the point before it and without.
            name = match name.strip_prefix('.') {
                Some(name) => name,
                None => &name[name.find('.')?..],
            };
        }
    }
}

fn kdc(address: &str) -> Option<Kdc> {
    let address = address.strip_prefix("tcp/").unwrap_or(address);
    let address = address.strip_prefix("udp/").unwrap_or(address);
    let (host, port) = match address.strip_prefix('[') {
        Some(rest) => {
            let (host, port) = rest.split_once(']')?;
            (host, port.strip_prefix(':'))
        }
        None => match address.split_once(':') {
            Some((host, port)) if !port.contains(':') => (host, Some(port)),
            _ => (address, None),
        },
    };
    Some(Kdc {
        host: (!host.is_empty()).then(|| host.to_owned())?,
        port: match port {
            Some(port) => port.parse().ok()?,
            None => PORT,
        },
    })
}

/// Reads a number of seconds, or a number with a unit, such as `5m`.
fn period(text: &str) -> Option<Duration> {
    let (number, seconds) = match text.as_bytes().last()? {
        b's' => (&text[..text.len() - 1], 1),
        b'm' => (&text[..text.len() - 1], 60),
        b'h' => (&text[..text.len() - 1], 3600),
        _ => (text, 1),
    };
    let number: u32 = number.trim().parse().ok()?;
    Some(Duration::from_secs(u64::from(number) * seconds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use proptest::prelude::*;

    const FILE: &str = r#"
# Written by a test.
module /usr/lib/krb5/plugins/x.so
[libdefaults]
    default_realm = EXAMPLE.COM
    default_realm = OTHER
    clockskew = 2m
    permitted_enctypes = aes128-cts rc4-hmac
    default_keytab_name = "/etc/zk.keytab"
[realms]
    EXAMPLE.COM = {
        kdc = kdc1.example.com
        kdc = [::1]:1088
        kdc = tcp/kdc3.example.com:89 10.0.0.1
        auth_to_local_names = {
            kdc = x
        }
        admin_server = kdc1.example.com
    }
[domain_realm]
    .lab.example.com = LAB
    example.com = EXAMPLE.COM
    host.lab.example.com = HOST
"#;

    #[test]
    fn settings_are_found() {
        let conf = Conf::parse(FILE).unwrap();
        assert_eq!(conf.default_realm.as_deref(), Some("EXAMPLE.COM"));
        assert_eq!(conf.skew, Duration::from_secs(120));
        assert_eq!(conf.permitted, [Encryption::Aes128Sha1]);
        assert_eq!(conf.keytab.as_deref(), Some("/etc/zk.keytab"));
        let kdcs = |realm| -> Vec<String> {
            let kdcs = conf.kdcs(realm);
            kdcs.iter().map(ToString::to_string).collect()
        };
        let expected = [
            "kdc1.example.com:88",
            "[::1]:1088",
            "kdc3.example.com:89",
            "10.0.0.1:88",
        ];
        assert_eq!(kdcs("EXAMPLE.COM"), expected);
        assert_eq!(kdcs("AD.EXAMPLE.COM"), ["ad.example.com:88"]);
        for (host, expected) in [
            ("zk1.example.com", Some("EXAMPLE.COM")),
            ("zk1.Lab.Example.com", Some("LAB")),
            ("host.lab.example.com", Some("HOST")),
            ("a.b.lab.example.com", Some("LAB")),
            ("lab.example.com", Some("EXAMPLE.COM")),
            ("example.org", None),
            ("localhost", None),
        ] {
            assert_eq!(conf.realm_of(host), expected, "{host}");
        }
    }

    #[test]
    fn files_that_java_reads_are_read() {
        let text = "[libdefaults]\nclockskew = 60 # strict\nudp_preference_limit = 1 # tcp\n\
                    permitted_enctypes = 18 17\npermitted_enctypes = rc4-hmac\n\
                    [realms]\nEX =\n{\nkdc = https://proxy/KdcProxy\nkdc = a # first\n}";
        let (conf, default) = (Conf::parse(text).unwrap(), Conf::default());
        assert_eq!(conf.skew, default.skew);
        assert_eq!(conf.udp_limit, default.udp_limit);
        let expected = [Encryption::Aes256Sha1, Encryption::Aes128Sha1];
        assert_eq!(conf.permitted, expected);
        assert_eq!(conf.kdcs("EX"), [kdc("a").unwrap()]);
    }

    #[test]
    fn included_files_are_named() {
        let mut conf = Conf::default();
        let text = "includedir /etc/krb5.conf.d/\ninclude /a b\n[realms]\nincludes = x";
        let expected = [Include::Folder("/etc/krb5.conf.d/"), Include::File("/a b")];
        assert_eq!(conf.add(text).unwrap(), expected);
    }

    #[test]
    fn properties_overrule_the_file() {
        let mut conf = Conf::parse(FILE).unwrap();
        conf.overrule("EX", "a:b");
        assert_eq!(conf.default_realm.as_deref(), Some("EX"));
        assert_eq!(conf.kdcs("EX").len(), 2);
    }

    #[test]
    fn broken_files_are_refused_with_the_line() {
        for (text, expected) in [
            ("[libdefaults", "line 1: a section needs ]"),
            ("[realms]\n}", "line 2: } without {"),
            ("[realms]\nnonsense", "line 2: expected name = value"),
            (
                "[libdefaults]\npermitted_enctypes = rc4-hmac",
                "line 2: permitted_enctypes has only types that are too weak; add aes",
            ),
            (
                "[realms]\nEX = {\nkdc = :88",
                "line 3: kdc needs a host, such as kdc.example.com:88",
            ),
        ] {
            let error = Conf::parse(text).expect_err(text);
            assert_eq!(error.to_string(), expected);
        }
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(
            text in "(\\[realms\\]|\\[domain_realm\\]|\\[|\\]|\n|= |\\{|\\}|kdc|[a:.]|\\PC){0,60}", host in "[a.]{0,9}"
        ) {
            if let Ok(conf) = Conf::parse(&text) {
                let _ = (conf.realm_of(&host), conf.kdcs(&host));
            }
        }
    }
}
