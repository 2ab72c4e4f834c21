//! Reads the members of an ensemble: `server.N`, `group.N` and `weight.N` lines in `zoo.cfg` or in a
//! dynamic file. A bad line is reported, and does not affect the others.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::finding::{Origin, Report};
use super::member::Context;
use super::properties::{self, Property};
use super::reader::Reader;
use super::{doubts, garbled, unreadable};
use grevy_proto::membership::{Cause, EnsembleMembers, Line, Lines, parse_version};

/// The members as the configuration files have them.
pub(super) struct Found {
    /// The members in force.
    pub membership: EnsembleMembers,
    /// The latest proposed ones, if they were not in force yet.
    pub last_seen: Option<EnsembleMembers>,
    /// The file with the members, if they are not in the main file.
    pub dynamic_file: Option<PathBuf>,
}

/// Reads the members from the main file, or from the files that it names.
pub(super) fn read(reader: &mut Reader<'_>, context: &Context<'_>) -> Found {
    let multi_address = context.ensemble.multi_address;
    let mut lines = Vec::new();
    for family in ["server.N", "group.N", "weight.N"] {
        for (number, setting) in reader.family(family) {
            lines.push(Written {
                key: family.replace('N', &number),
                name: setting.name,
                value: setting.value,
                origin: setting.origin,
            });
        }
    }
    let version = reader.text("version").unwrap_or_default();
    let version = parse_version(&version).unwrap_or_else(|cause| {
        reader.error("version", cause.to_string());
        0
    });
    let whole = Origin::File(context.file.to_owned());
    let Some(dynamic) = reader.text("dynamicConfigFile") else {
        return Found {
            membership: combine(&lines, version, multi_address, &whole, reader.report),
            last_seen: None,
            dynamic_file: None,
        };
    };
    let dynamic = garbled::find_file(reader, context.files, "dynamicConfigFile", dynamic);
    for line in &lines {
        // A server takes such lines out of the main file, but cannot take them out of its arguments.
        let is_argument = matches!(line.origin, Origin::Argument(_));
        if is_argument && context.ensemble.reconfig && is_written_by_a_server(&dynamic) {
            reader.report.warn(&line.origin, "", outdated_by(&dynamic));
            continue;
        }
        let text = format!("must be in the dynamic configuration file {dynamic}, not here");
        reader.report.error(&line.origin, &line.name, text);
    }
    let membership = match context.files.read(Path::new(&dynamic)) {
        Ok(Some(bytes)) => {
            let version = version_of_file_name(&dynamic);
            let text = properties::decode(&bytes);
            read_dynamic(&dynamic, &text, Some(version), multi_address, reader.report)
        }
        Ok(None) => {
            reader.error(
                "dynamicConfigFile",
                format!("there is no file {dynamic}; write the server lines into it"),
            );
            Lines::default().into_membership(0)
        }
        Err(error) => {
            reader.error(
                "dynamicConfigFile",
                format!("{dynamic} cannot be read: {error}"),
            );
            Lines::default().into_membership(0)
        }
    };
    Found {
        // An operator has written lines without a version, perhaps because the proposed members are lost.
        last_seen: read_last_seen(reader, context).filter(|_| membership.version != 0),
        membership,
        dynamic_file: Some(PathBuf::from(dynamic)),
    }
}

/// The file with proposed members that were not in force yet.
pub(super) fn next_file(main: &str) -> String {
    format!("{main}.dynamic.next")
}

fn read_last_seen(reader: &mut Reader<'_>, context: &Context<'_>) -> Option<EnsembleMembers> {
    let next = next_file(context.file);
    match context.files.read(Path::new(&next)) {
        Ok(bytes) => bytes.map(|bytes| {
            let text = properties::decode(&bytes);
            let multi_address = context.ensemble.multi_address;
            read_dynamic(&next, &text, None, multi_address, reader.report)
        }),
        Err(error) => {
            let origin = Origin::File(next);
            reader.report.warn(&origin, "", unreadable(&error));
            None
        }
    }
}

/// Reads a file that holds only the members (`dynamicConfigFile`). `version` comes from the file's
/// name; only `zoo.cfg.dynamic.next` has it in a line.
pub(super) fn read_dynamic(
    file: &str,
    text: &str,
    version: Option<i64>,
    multi_address: bool,
    report: &mut Report,
) -> EnsembleMembers {
    let whole = Origin::File(file.to_owned());
    let at = |line| Origin::Line {
        file: file.to_owned(),
        line,
    };
    let (entries, bad) = properties::parse(text);
    for bad in bad {
        let text = format!("{} is not a character", bad.escape);
        report.error(&at(bad.line), "", text);
    }
    // If two lines have the same key, the later one wins.
    let mut lines: BTreeMap<String, Written> = BTreeMap::new();
    let mut written_version = 0;
    for Property { key, value, line } in entries {
        if key == "version" {
            match (version, parse_version(&value)) {
                (Some(_), _) => report.error(
                    &at(line),
                    &key,
                    "must not be in this file; the version is the end of the file's name",
                ),
                (None, Ok(version)) => written_version = version,
                (None, Err(cause)) => report.error(&at(line), &key, cause.to_string()),
            }
            continue;
        }
        let line = Written {
            key: key.clone(),
            name: key.clone(),
            value,
            origin: at(line),
        };
        lines.insert(key, line);
    }
    let lines: Vec<Written> = lines.into_values().collect();
    let version = version.unwrap_or(written_version);
    combine(&lines, version, multi_address, &whole, report)
}

/// The version at the end of a dynamic file's name, in hexadecimal; 0 if the name has none
/// (`QuorumPeerConfig.getVersionFromFilename`).
fn version_of_file_name(name: &str) -> i64 {
    let suffix = name.rsplit_once('.').map(|(_, suffix)| suffix);
    suffix.and_then(|s| parse_version(s).ok()).unwrap_or(0)
}

/// Whether a dynamic file has the name that a server gives it after a change of the members.
pub(super) fn is_written_by_a_server(name: &str) -> bool {
    name.contains(".dynamic.") && version_of_file_name(name) > 0
}

/// The warning about an argument that names members, beside a dynamic file that a server has written.
pub(super) fn outdated_by(dynamic: &str) -> String {
    format!(
        "is ignored, because the ensemble keeps its present members in {dynamic}; remove this argument"
    )
}

/// One line about the members, not parsed yet.
#[derive(Debug, Clone)]
struct Written {
    /// The key, such as `server.1`.
    key: String,
    /// The key as the operator wrote it.
    name: String,
    value: String,
    origin: Origin,
}

impl Written {
    fn parse(&self, multi_address: bool) -> Result<Line, String> {
        let line = Line::parse(&self.key, &self.value).map_err(|cause| cause.to_string())?;
        if let Line::Server(_, member) = &line {
            member.check().map_err(|cause| cause.to_string())?;
            if member.addresses.len() > 1 && !multi_address {
                return Err(
                    "has several addresses, but multiAddress.enabled is not true; set it, or name \
                     one address"
                        .to_owned(),
                );
            }
        }
        Ok(line)
    }
}

/// Combines the lines, and reports mistakes and doubtful settings.
fn combine(
    written: &[Written],
    version: i64,
    multi_address: bool,
    whole: &Origin,
    report: &mut Report,
) -> EnsembleMembers {
    let mut lines = Lines::default();
    let mut is_whole = true;
    for line in written {
        let added = line
            .parse(multi_address)
            .and_then(|parsed| lines.add(parsed).map_err(|cause| cause.to_string()));
        if let Err(text) = added {
            report.error(&line.origin, &line.name, text);
            is_whole = false;
        }
    }
    let membership = lines.into_membership(version);
    // Mistakes between lines may come from one that is missing.
    if is_whole {
        for mistake in membership.mistakes() {
            // Without participants, the server may be one that runs alone.
            if mistake.cause != Cause::NoParticipants {
                report.error(whole, &mistake.key, mistake.cause.to_string());
            }
        }
    }
    doubts::warn(&membership, whole, report);
    membership
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> (EnsembleMembers, Vec<String>) {
        let mut report = Report::default();
        let ensemble = read_dynamic("d", text, Some(0x2a), false, &mut report);
        assert!(report.warnings.is_empty());
        (
            ensemble,
            report.errors.iter().map(ToString::to_string).collect(),
        )
    }

    #[test]
    fn members_are_read_whatever_their_order() {
        let (membership, errors) = check(
            "weight.2=3\nserver.10=c:1:2:observer\nserver.2=b:1:2;2181\nserver.1=a:1:2\n\
             group.1=1:2",
        );
        assert!(errors.is_empty(), "{errors:?}");
        assert_eq!(
            membership.to_string(),
            "server.1=a:1:2:participant\nserver.2=b:1:2:participant;0.0.0.0:2181\n\
             server.10=c:1:2:observer\ngroup.1=1:2\nweight.1=1\nweight.2=3\nversion=2a"
        );
    }

    #[test]
    fn errors() {
        let cases = [
            (
                "server.x=a:1:2",
                "d:1: server.x: has no number after the dot; write server.N",
            ),
            (
                "server.-1=a:1:2",
                "d:1: server.-1: has no number after the dot; write server.N",
            ),
            (
                "server.1=a:1:2\nserver.01=b:1:2",
                "d:1: server.1: defines server 1 a second time; use each number once",
            ),
            (
                "clientPort=1",
                "d:1: clientPort: does not belong here: this file holds server, group and weight lines only",
            ),
            (
                "version=1",
                "d:1: version: must not be in this file; the version is the end of the file's name",
            ),
            (
                "server.1=a:1:2\ngroup.1=1:1",
                "d:2: group.1: server 1 is in several groups; it can be in one",
            ),
            (
                "server.1=a:1:2\ngroup.1=1\ngroup.2=1",
                "d:3: group.2: server 1 is in several groups; it can be in one",
            ),
            (
                "server.1=a:1:2\nserver.2=b:1:2\ngroup.1=1",
                "d: server.2: server 2 is not in a group; name it in a group line, or remove all of them",
            ),
            (
                "server.1=a:1:2\ngroup.1=1:7",
                "d: group.1: has server 7, which has no server.7 line; add the line, or remove the server here",
            ),
            (
                "server.1=a:1:2\ngroup.1=x\n",
                "d:2: group.1: \"x\" is not a server's number; write numbers joined by colons",
            ),
            (
                "server.1=a:1:2\ngroup.1=1\nweight.1=-1",
                "d:3: weight.1: \"-1\" is not a weight; write a whole number, 0 or more",
            ),
            (
                "groups=1",
                "d:1: groups: has no number after the dot; write group.N",
            ),
            ("a=\\u1", "d:1: \\u1 is not a character"),
        ];
        for (text, expected) in cases {
            let (_, errors) = check(text);
            assert_eq!(errors.first().map(String::as_str), Some(expected), "{text}");
        }
    }

    #[test]
    fn observers_with_a_weight_are_refused() {
        let servers = "server.1=a:1:2\nserver.2=b:1:2:observer\ngroup.1=1:2";
        assert_eq!(check(servers).1.len(), 1);
        assert_eq!(check(&format!("{servers}\nweight.2=0")).1.len(), 0);
    }

    #[test]
    fn versions_of_file_names() {
        let cases = [
            ("/conf/zoo.cfg.dynamic.100000000", 0x1_0000_0000),
            ("zoo.cfg.dynamic.1001", 0x1001),
            ("zoo.cfg.dynamic", 0),
            ("dynamic", 0),
            ("zoo.cfg.dynamic.", 0),
        ];
        for (name, version) in cases {
            assert_eq!(version_of_file_name(name), version, "{name}");
        }
    }

    #[test]
    fn next_file_has_its_version_in_a_line() {
        let mut report = Report::default();
        let text = "server.1=a:1:2\nversion=ff";
        let ensemble = read_dynamic("d", text, None, false, &mut report);
        assert_eq!((ensemble.version, report.errors.len()), (255, 0));
    }
}
