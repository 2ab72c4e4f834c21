//! Turns texts into settings: finds the key for each name, and chooses among several values.

use std::collections::BTreeMap;

use super::arguments::Arguments;
use super::finding::{FOR_JAVA, Origin, Report};
use super::keys::{self, JavaSource, Key, Kind, Support};
use super::suggest::nearest;
use super::value::{self, quoted};
use super::{members, properties};
use crate::user;

/// One setting as the operator wrote it.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    pub key: &'static Key,
    /// The name as the operator wrote it.
    pub name: String,
    pub value: String,
    pub origin: Origin,
}

/// The settings in force, after all sources are read.
#[derive(Debug, Default)]
pub(super) struct Settings {
    /// Settings by the name in the table.
    single: BTreeMap<&'static str, Setting>,
    /// Members of families, by the family's name and the member's: `("server.N", "1")`.
    members: BTreeMap<(&'static str, String), Setting>,
    /// All `-D` arguments. A JAAS file may refer to them.
    properties: BTreeMap<String, String>,
}

/// The key or the member of a family for which a name stands.
enum Meaning {
    Single(&'static Key),
    Member(&'static Key, String),
}

/// Explains that a property with a bad value is ignored, if ZooKeeper reads its key only from the file.
fn overlooked(meaning: &Meaning, name: &str, value: &str) -> Option<String> {
    let Meaning::Single(key) = meaning else {
        return None;
    };
    let is_unread = key.java_source == JavaSource::Cfg && name.starts_with("zookeeper.");
    let wrong = value::parse(key, value).err().filter(|_| is_unread)?;
    Some(format!("is ignored, as in ZooKeeper: {wrong}"))
}

impl Settings {
    /// Adds the settings of a file. The later of two values wins, as in Java.
    pub fn add_file(&mut self, file: &str, text: &str, report: &mut Report) {
        let (entries, bad) = properties::parse(text);
        for bad in bad {
            let origin = Origin::Line {
                file: file.to_owned(),
                line: bad.line,
            };
            let text = format!(
                "{} is not a character; write \\u and four hex digits, or \\\\u for the text",
                bad.escape
            );
            report.error(&origin, "", text);
        }
        for entry in entries {
            let origin = Origin::Line {
                file: file.to_owned(),
                line: entry.line,
            };
            if entry.key.is_empty() {
                report.warn(
                    &origin,
                    "",
                    "a value without a key is ignored; write key=value",
                );
                continue;
            }
            match meaning(&entry.key) {
                Some(meaning) => {
                    remark_on_source(&meaning, &entry.key, &origin, report);
                    self.add(meaning, &entry.key, entry.value, origin, report);
                }
                None => report.warn(&origin, &entry.key, unknown_in_file(&entry.key)),
            }
        }
    }

    /// Adds the `-D` arguments, which override the file. In ZooKeeper, a property in the file
    /// overrides the command line, so a difference causes a warning.
    pub fn add_arguments(&mut self, arguments: &Arguments, report: &mut Report) {
        let mut foreign = arguments.java.clone();
        let mut properties: Vec<_> = arguments.properties.iter().collect();
        // The effect of this setting depends on `reconfigEnabled`.
        properties.sort_by_key(|(name, _)| name.ends_with("dynamicConfigFile"));
        for (name, value) in properties {
            self.properties.insert(name.clone(), value.clone());
            let origin = Origin::Argument(format!("-D{name}"));
            match meaning(name).filter(|meaning| !is_of_another_program(meaning, name)) {
                Some(meaning) => {
                    match overlooked(&meaning, name, value).or_else(|| self.outdated(&meaning)) {
                        Some(text) => report.warn(&origin, "", text),
                        None => self.add(meaning, name, value.clone(), origin, report),
                    }
                }
                None if name.starts_with("zookeeper.") => {
                    report.warn(&origin, "", unknown_in_file(name));
                }
                None => foreign.push(format!("-D{name}")),
            }
        }
        if !foreign.is_empty() {
            let origin = Origin::Argument(foreign.join(" "));
            report.warn(&origin, "", FOR_JAVA);
        }
        for argument in &arguments.unknown {
            let origin = Origin::Argument(argument.clone());
            report.error(
                &origin,
                "",
                "is not an argument of the server; write -Dname=value for a setting",
            );
        }
    }

    /// Returns a warning if an argument would replace the dynamic file that a server has named in the main file.
    /// The server would forget committed changes of the members.
    fn outdated(&self, meaning: &Meaning) -> Option<String> {
        let reconfig = self.get("reconfigEnabled")?;
        let written = self.get("dynamicConfigFile").filter(|setting| {
            matches!(meaning, Meaning::Single(key) if key.name == setting.key.name)
                && same(reconfig.key, &reconfig.value, "true")
                && matches!(setting.origin, Origin::Line { .. })
                && members::is_written_by_a_server(&setting.value)
        });
        written.map(|setting| members::outdated_by(&setting.value))
    }

    /// Adds a setting that comes neither from a file nor from `-D`.
    pub fn put(&mut self, name: &str, value: &str, origin: Origin) {
        if let Some(key) = keys::find(name) {
            let setting = Setting {
                key,
                name: name.to_owned(),
                value: value.to_owned(),
                origin,
            };
            self.single.insert(key.name, setting);
        }
    }

    pub fn get(&self, name: &str) -> Option<&Setting> {
        self.single.get(name)
    }

    /// The value of a Java property: from a `-D` argument, or one that every JVM has.
    pub fn property(&self, name: &str) -> Option<String> {
        let given = self.properties.get(name).cloned();
        given.or_else(|| user::java_property(name))
    }

    /// The members of a family, by name.
    pub fn family(&self, family: &str) -> impl Iterator<Item = (&str, &Setting)> {
        self.members
            .iter()
            .filter(move |((name, _), _)| *name == family)
            .map(|((_, member), setting)| (member.as_str(), setting))
    }

    /// Reports every setting that has no effect, with the reason. Refuses those without which the
    /// server would break a promise. Settings with the default value are passed over.
    pub fn report_support(&self, report: &mut Report) {
        for setting in self.single.values().chain(self.members.values()) {
            let Setting {
                key,
                name,
                value,
                origin,
            } = setting;
            let is_default = key
                .default
                .value()
                .is_some_and(|default| same(key, default, value));
            match key.support {
                Support::Supported | Support::InEnsemble => {}
                _ if is_default => {}
                Support::Accepted(why) => {
                    report.warn(origin, name, format!("has no effect: {why}"))
                }
                Support::NotYet(what) => report.warn(
                    origin,
                    name,
                    format!("has no effect: this version of Grevy does not support {what}"),
                ),
                Support::Refused(harmless, what) => {
                    if harmless.iter().any(|harmless| same(key, harmless, value)) {
                        continue;
                    }
                    let is_harmless = |instead: &value::Substitute| {
                        let mut harmless = harmless.iter();
                        harmless.any(|text| value::parse(key, text).ok() == instead.value)
                    };
                    let instead = value::parse(key, value).err().and_then(|wrong| {
                        let instead = value::instead(key, wrong).ok();
                        instead.filter(is_harmless)
                    });
                    match instead {
                        Some(instead) => report.warn(origin, name, instead.text),
                        None if self.is_for_unused_tls(key) => report.warn(
                            origin,
                            name,
                            "has no effect: without a key store, TLS is off".to_owned(),
                        ),
                        None => report.error(
                            origin,
                            name,
                            format!(
                                "this version of Grevy does not support {what}; remove the \
                                 setting, or stay with ZooKeeper where you need it"
                            ),
                        ),
                    }
                }
            }
        }
    }

    /// Whether a key is for the TLS of clients or of servers, and that side has no key store.
    fn is_for_unused_tls(&self, key: &Key) -> bool {
        let side = ["ssl.quorum.", "ssl."]
            .into_iter()
            .find(|it| key.name.starts_with(it));
        side.is_some_and(|side| self.get(&format!("{side}keyStore.location")).is_none())
    }

    fn add(
        &mut self,
        meaning: Meaning,
        name: &str,
        value: String,
        origin: Origin,
        report: &mut Report,
    ) {
        let setting = |key| Setting {
            key,
            name: name.to_owned(),
            value,
            origin: origin.clone(),
        };
        let (before, now) = match meaning {
            Meaning::Single(key) => {
                let now = setting(key);
                (self.single.insert(key.name, now.clone()), now)
            }
            Meaning::Member(family, member) => {
                let now = setting(family);
                (self.members.insert((family.name, member), now.clone()), now)
            }
        };
        let Some(before) = before.filter(|before| before.value != now.value) else {
            return;
        };
        let text = match (&before.origin, &now.origin) {
            (Origin::Line { .. }, Origin::Argument(_)) => format!(
                "overrides {}, where it is {}; in ZooKeeper, the file would win",
                before.origin,
                shown(&before)
            ),
            _ => format!(
                "overrides {}, where it is {}",
                before.origin,
                shown(&before)
            ),
        };
        report.warn(
            &now.origin,
            if name_in_origin(&now) { "" } else { name },
            text,
        );
    }
}

/// A setting's value for messages, without secrets.
pub(super) fn shown(setting: &Setting) -> String {
    match setting.key.kind {
        Kind::Secret => "a secret".to_owned(),
        _ => quoted(&setting.value),
    }
}

/// Whether the origin contains the name.
fn name_in_origin(setting: &Setting) -> bool {
    matches!(setting.origin, Origin::Argument(_))
}

/// Whether two texts are the same value.
fn same(key: &Key, left: &str, right: &str) -> bool {
    match (value::parse(key, left), value::parse(key, right)) {
        (Ok(left), Ok(right)) => left == right,
        _ => false,
    }
}

/// Finds the key for a name. The name may begin with `zookeeper.`, even twice, as in old files.
fn meaning(name: &str) -> Option<Meaning> {
    let mut short = name;
    while let Some(rest) = short.strip_prefix("zookeeper.") {
        short = rest;
    }
    if let Some(key) = keys::find(short) {
        return Some(Meaning::Single(key));
    }
    keys::find_family(short).map(|(family, member)| Meaning::Member(family, member.to_owned()))
}

/// Whether an argument only looks like a setting. Other Java programs and agents take
/// `-Dserver.port`, `-Dgroup.id` and `-Dversion`.
fn is_of_another_program(meaning: &Meaning, name: &str) -> bool {
    match meaning {
        _ if name.starts_with("zookeeper.") => false,
        Meaning::Single(key) => key.name == "version",
        Meaning::Member(family, member) => {
            family.name.ends_with(".N") && member.parse::<i64>().is_err()
        }
    }
}

/// Warns if ZooKeeper would ignore a setting that Grevy takes from a file.
fn remark_on_source(meaning: &Meaning, name: &str, origin: &Origin, report: &mut Report) {
    let (Meaning::Single(key) | Meaning::Member(key, _)) = meaning;
    if name.starts_with("zookeeper.") {
        report.warn(
            origin,
            name,
            format!(
                "is read as {}; ZooKeeper would not find it under this name in a file",
                key.name
            ),
        );
    } else if key.java_source == JavaSource::Bare {
        report.warn(
            origin,
            name,
            format!(
                "has an effect here; ZooKeeper takes it from the command line only, as -D{name}=…"
            ),
        );
    }
}

fn unknown_in_file(name: &str) -> String {
    let short = name.trim_start_matches("zookeeper.");
    if let Some(meant) = server_meant(short) {
        return format!("is unknown and has no effect; did you mean {meant}?");
    }
    let known = keys::all()
        .filter(|key| !key.is_family())
        .map(|key| key.name);
    match nearest(short, known) {
        Some(meant) => format!("is unknown and has no effect; did you mean {meant}?"),
        None => "is unknown and has no effect; ZooKeeper does not know it either".to_owned(),
    }
}

/// Guesses `server.4` from `server4`, `server_4` or `Server.4`.
fn server_meant(name: &str) -> Option<String> {
    let lower = name.to_lowercase();
    let rest = lower.strip_prefix("server")?;
    let number = rest.strip_prefix(['.', '-', '_']).unwrap_or(rest);
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| format!("server.{number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, arguments: &[&str]) -> (Settings, Report) {
        let (mut settings, mut report) = (Settings::default(), Report::default());
        settings.add_file("zoo.cfg", text, &mut report);
        settings.add_arguments(&Arguments::parse(arguments.iter().copied()), &mut report);
        settings.report_support(&mut report);
        (settings, report)
    }

    fn lines(findings: &[super::super::Finding]) -> Vec<String> {
        findings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn names_and_precedence() {
        let (settings, report) = read(
            "tickTime=2000\nsnapCount=10\nserver.1=a:1:2\nserver.2=b:1:2\nauthProvider.1=x",
            &[
                "-Dzookeeper.snapCount=20",
                "-Djute.maxbuffer=1",
                "-DtickTime=2000",
            ],
        );
        let value = |name: &str| settings.get(name).map(|s| s.value.as_str());
        assert_eq!(value("tickTime"), Some("2000"));
        assert_eq!(value("snapCount"), Some("20"));
        assert_eq!(value("jute.maxbuffer"), Some("1"));
        assert_eq!(value("dataDir"), None);
        let servers: Vec<_> = settings
            .family("server.N")
            .map(|(n, s)| (n, s.value.as_str()))
            .collect();
        assert_eq!(servers, [("1", "a:1:2"), ("2", "b:1:2")]);
        assert_eq!(settings.family("authProvider.*").count(), 1);
        assert_eq!(lines(&report.errors), [] as [&str; 0]);
        assert_eq!(
            lines(&report.warnings),
            [
                "-Dzookeeper.snapCount: overrides zoo.cfg:2, where it is \"10\"; in ZooKeeper, the file would win"
            ]
        );
    }

    #[test]
    fn warnings() {
        let cases: &[(&str, &[&str], &str)] = &[
            (
                "tickTime=1\ntickTime=2",
                &[],
                "zoo.cfg:2: tickTime: overrides zoo.cfg:1, where it is \"1\"",
            ),
            (
                "ticktime=1",
                &[],
                "zoo.cfg:1: ticktime: is unknown and has no effect; did you mean tickTime?",
            ),
            (
                "server4=d:2888:3888",
                &[],
                "zoo.cfg:1: server4: is unknown and has no effect; did you mean server.4?",
            ),
            (
                "Server_4=d:2888:3888",
                &[],
                "zoo.cfg:1: Server_4: is unknown and has no effect; did you mean server.4?",
            ),
            (
                "my.key=1",
                &[],
                "zoo.cfg:1: my.key: is unknown and has no effect; ZooKeeper does not know it either",
            ),
            (
                "zookeeper.snapCount=5",
                &[],
                "zoo.cfg:1: zookeeper.snapCount: is read as snapCount; ZooKeeper would not find it under this name in a file",
            ),
            (
                "jute.maxbuffer=5",
                &[],
                "zoo.cfg:1: jute.maxbuffer: has an effect here; ZooKeeper takes it from the command line only, as -Djute.maxbuffer=…",
            ),
            (
                "=5",
                &[],
                "zoo.cfg:1: a value without a key is ignored; write key=value",
            ),
            (
                "",
                &["-Dzookeeper.snapcount=5"],
                "-Dzookeeper.snapcount: is unknown and has no effect; did you mean snapCount?",
            ),
            (
                "",
                &[
                    "-Xmx1g",
                    "-Dcom.sun.management.jmxremote",
                    "-Dserver.port=80",
                    "-Dversion=x",
                ],
                "-Xmx1g -Dcom.sun.management.jmxremote -Dserver.port -Dversion: options for a Java program are ignored; Grevy is not one, and needs no heap size",
            ),
            (
                "nio.numWorkerThreads=4",
                &[],
                "zoo.cfg:1: nio.numWorkerThreads: has no effect: Grevy has no such threads, queues or caches",
            ),
            (
                "server.realm=EXAMPLE.ORG",
                &[],
                "zoo.cfg:1: server.realm: has no effect: clients read it, not servers",
            ),
            (
                "ssl.quorum.ocsp=true\nssl.keyStore.location=a",
                &[],
                "zoo.cfg:1: ssl.quorum.ocsp: has no effect: without a key store, TLS is off",
            ),
            (
                "ssl.ocsp=no",
                &[],
                "zoo.cfg:1: ssl.ocsp: \"no\" is neither true nor false; false is used, as in ZooKeeper",
            ),
        ];
        for (text, arguments, expected) in cases {
            let (_, report) = read(text, arguments);
            assert_eq!(
                (lines(&report.warnings), report.errors.len()),
                (vec![expected.to_string()], 0)
            );
        }
    }

    #[test]
    fn errors() {
        let refused = "this version of Grevy does not support TLS; remove the setting, or stay with ZooKeeper where you need it";
        let cases: &[(&str, &[&str], String)] = &[
            ("a=\\u12", &[], "zoo.cfg:1: \\u12 is not a character; write \\u and four hex digits, or \\\\u for the text".into()),
            ("", &["--port"], "--port: is not an argument of the server; write -Dname=value for a setting".into()),
            ("ssl.ocsp=TRUE\nssl.keyStore.location=a", &[], format!("zoo.cfg:1: ssl.ocsp: {}", refused.replace("TLS", "OCSP, for which each handshake waits for the authority (ssl.crl=true and ssl.quorum.crl=true use revocation lists instead)"))),
        ];
        for (text, arguments, expected) in cases {
            let (_, report) = read(text, arguments);
            assert_eq!(
                (lines(&report.errors), report.warnings.len()),
                (vec![expected.clone()], 0)
            );
        }
    }

    #[test]
    fn settings_with_the_default_value_cause_no_warning() {
        let text = "sslQuorum=FALSE\nportUnification=false\nnio.shutdownTimeout=5000\nfips-mode=true\nelectionAlg=3";
        let (_, report) = read(text, &[]);
        assert_eq!(
            (lines(&report.errors), lines(&report.warnings)),
            (vec![], vec![])
        );
    }

    #[test]
    fn secrets_are_not_shown() {
        let key = "DigestAuthenticationProvider.superDigest";
        let (_, report) = read(&format!("{key}=super:x\n{key}=super:y"), &[]);
        assert_eq!(
            lines(&report.warnings),
            [format!(
                "zoo.cfg:2: {key}: overrides zoo.cfg:1, where it is a secret"
            )]
        );
    }
}
