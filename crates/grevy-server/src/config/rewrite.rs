//! Texts of the configuration files that a running ensemble rewrites. Source:
//! `QuorumPeerConfig.writeDynamicConfig`, `editStaticConfig`.

use super::properties;
use grevy_proto::membership::EnsembleMembers;
use std::collections::BTreeSet;

/// The members in the form of a dynamic file. The file's name has the version. Only the file of a
/// proposed configuration (`zoo.cfg.dynamic.next`) has a line for that.
pub fn dynamic_text(membership: &EnsembleMembers, with_version: bool) -> String {
    let text = membership.to_string();
    let mut lines: Vec<&str> = text.lines().collect();
    lines.retain(|line| with_version || !line.starts_with("version="));
    lines.sort_unstable();
    lines.join("\n")
}

/// Settings that move from the main file to the lines about the members.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Moved {
    /// The address for clients.
    pub client: bool,
    /// The address at which others reach this server. It replaces `0.0.0.0` in the server's line,
    /// and the main file then says that the server listens at every address.
    pub every_address: bool,
}

/// The key in the main file that makes a member listen at every address.
const EVERYWHERE: &str = "quorumListenOnAllIPs";

/// The main file without the settings that are now in `dynamic`, and with a line that refers to
/// that file. The rest stays as it was, including comments. The Java server keeps only keys and
/// values. `secureClientPort` stays, because the settings for TLS are there, too.
pub fn static_text(text: &str, dynamic: &str, moved: Moved) -> String {
    let (entries, _) = properties::parse(text);
    let goes = |key: &str| {
        [
            "server.",
            "group",
            "weight",
            "dynamicConfigFile",
            "peerType",
        ]
        .iter()
        .any(|prefix| key.starts_with(prefix))
            || moved.client && matches!(key, "clientPort" | "clientPortAddress")
            || moved.every_address && key == EVERYWHERE
    };
    let going: BTreeSet<usize> = entries
        .iter()
        .filter(|entry| goes(&entry.key))
        .map(|entry| entry.line)
        .collect();
    let mut kept = String::new();
    let mut is_going = false;
    let mut is_continued = false;
    for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        if !is_continued {
            is_going = going.contains(&(index + 1));
        }
        is_continued =
            properties::is_continued(line) && (is_continued || is_entry(&entries, index + 1));
        if !is_going {
            kept.push_str(line);
            kept.push('\n');
        }
    }
    let kept = kept.trim_end();
    let newline = match kept {
        "" => "",
        // A blank line ends the last entry, which would otherwise go on in the added lines.
        _ if properties::is_continued(kept) => "\n\n",
        _ => "\n",
    };
    let everywhere = match moved.every_address {
        true => format!("{EVERYWHERE}=true\n"),
        false => String::new(),
    };
    format!("{kept}{newline}{everywhere}dynamicConfigFile={dynamic}\n")
}

/// Whether an entry begins on this line. A comment is never continued.
fn is_entry(entries: &[properties::Property], line: usize) -> bool {
    entries
        .binary_search_by_key(&line, |entry| entry.line)
        .is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dynamic_files() {
        let text = "version=2a\nserver.2=b:1:2;2181\nserver.10=c:1:2:observer\nserver.1=a:1:2\n\
                    group.1=1:2\nweight.2=3";
        let membership = EnsembleMembers::parse(text).unwrap();
        assert_eq!(
            dynamic_text(&membership, false),
            "group.1=1:2\nserver.10=c:1:2:observer\nserver.1=a:1:2:participant\n\
             server.2=b:1:2:participant;0.0.0.0:2181\nweight.1=1\nweight.2=3"
        );
        let with_version = dynamic_text(&membership, true);
        assert!(
            with_version.contains("\nversion=2a\nweight.1=1\n"),
            "{with_version}"
        );
    }

    #[test]
    fn the_backlog_stays_when_the_client_port_moves() {
        let moved = Moved {
            client: true,
            ..Moved::default()
        };
        let text = static_text("clientPort=1\nclientPortListenBacklog=77\n", "d", moved);
        assert_eq!(text, "clientPortListenBacklog=77\ndynamicConfigFile=d\n");
    }

    #[test]
    fn a_backslash_at_the_end_does_not_swallow_the_dynamic_file() {
        for end in ["\\", "\\\n", "\\ \n", "\\\n\nserver.1=a:1:2\n"] {
            let text = static_text(&format!("a=b,\\\n  c,{end}"), "d", Moved::default());
            let (entries, _) = properties::parse(&text);
            let entries: Vec<_> = entries.iter().map(|it| (&*it.key, &*it.value)).collect();
            assert_eq!(entries, [("a", "b,c,"), ("dynamicConfigFile", "d")]);
            assert_eq!(static_text(&text, "d", Moved::default()), text);
        }
    }

    #[test]
    fn main_files() {
        let before = "# the ensemble\\\ntickTime=2000\nserver.1=a:1:2\nserver.2 = b:\\\n   1:2\n\
                      clientPort=2181\n\nclientPortAddress : x\nsecureClientPort=1\n\
                      dynamicConfigFile=old\npeerType=observer\ndataDir=C:\\\\data\n\n";
        let client = Moved {
            client: true,
            ..Moved::default()
        };
        for (moved, kept) in [
            (
                Moved::default(),
                "clientPort=2181\n\nclientPortAddress : x\nsecureClientPort=1\n",
            ),
            (client, "\nsecureClientPort=1\n"),
        ] {
            assert_eq!(
                static_text(before, "/conf/zoo.cfg.dynamic.2a", moved),
                format!(
                    "# the ensemble\\\ntickTime=2000\n{kept}dataDir=C:\\\\data\n\
                     dynamicConfigFile=/conf/zoo.cfg.dynamic.2a\n"
                )
            );
        }
        assert_eq!(static_text("", "d", client), "dynamicConfigFile=d\n");
        let once = static_text(before, "d", client);
        assert_eq!(static_text(&once, "d", client), once);
        let everywhere = Moved {
            every_address: true,
            ..Moved::default()
        };
        let before = "quorumListenOnAllIPs=false\ntickTime=5\nserver.1=0.0.0.0:1:2\n";
        let after = "tickTime=5\nquorumListenOnAllIPs=true\ndynamicConfigFile=d\n";
        assert_eq!(static_text(before, "d", everywhere), after);
        assert_eq!(static_text(after, "d", everywhere), after);
    }
}
