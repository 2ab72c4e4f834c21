//! Writes `docs/configuration.md` from the table of keys, and tests that it is up to date.

use std::fmt::Write as _;
use std::path::Path;

use super::keys::{self, Key, Kind, Preset, SECTIONS, Support};

const HEAD: &str = "\
# Configuration

Grevy reads ZooKeeper's `zoo.cfg` and takes `-Dname=value` arguments:

    grevy server conf/zoo.cfg -DsnapCount=50000
    grevy server 2181 /var/lib/zookeeper            # port dataDir [tickTime] [maxClientCnxns]

A server that runs alone:

    dataDir=/var/lib/zookeeper
    clientPort=2181

One of three; each has its own number in the file `myid` in `dataDir`:

    dataDir=/var/lib/zookeeper
    clientPort=2181
    initLimit=10
    syncLimit=5
    server.1=zk1.example.org:2888:3888
    server.2=zk2.example.org:2888:3888
    server.3=zk3.example.org:2888:3888

- Every setting can stand in the file and after `-D`, with or without `zookeeper.` in front. Arguments win,
  except over the members that an ensemble with `reconfigEnabled` has written down.
- [`grevy server --check zoo.cfg`](command-line.md#a-server-before-its-start) shows whether a server would
  start.
- A server with a wrong setting does not start, and names all mistakes with file and line. Where ZooKeeper
  starts with a bad value, Grevy does so too, with the same effect and a warning.
- Unknown settings and options for a JVM are ignored with a warning.
- The file can be UTF-8, UTF-16 or ISO-8859-1, and numbers can be hexadecimal (`0xfffff`). ZooKeeper garbles
  the name of a `dataDir` with an accent; Grevy finds the data there, and logs where.

The tables show each setting with its default. Those that begin with `grevy.` are Grevy's own.

<!-- Written from the table of keys: UPDATE_DOCS=1 cargo test -p grevy-server --lib config::docs -->
";

/// Settings that do nothing here, as chapters: title and meaning.
const IDLE: [(&str, &str); 3] = [
    ("Without effect", "The server warns if one of these is set."),
    (
        "Not yet",
        "The server warns, and starts without these features.",
    ),
    (
        "Refused",
        "A server that should have one of these does not start, because somebody relies on that \
         protection.",
    ),
];

fn render() -> String {
    let mut text = HEAD.to_owned();
    for section in SECTIONS {
        let rows = rows(section.keys);
        if !rows.is_empty() {
            let _ = write!(text, "\n## {}\n\n", section.title);
            if !section.about.is_empty() {
                let _ = write!(text, "{}\n\n", section.about);
            }
            text += "| setting | meaning |\n| --- | --- |\n";
            for (names, about) in rows {
                let _ = writeln!(
                    text,
                    "| {} | {} |",
                    joined(names),
                    about.replace('|', "\\|")
                );
            }
        }
    }
    for (chapter, (title, meaning)) in IDLE.iter().enumerate() {
        let _ = write!(text, "\n## {title}\n\n{meaning}\n\n");
        for (reason, names) in idle(chapter) {
            let _ = writeln!(text, "- {reason}: {}", names.join(", "));
        }
    }
    text
}

/// The beginning of the key's name, up to a dot or the second underscore, if several keys have that
/// and all of them do nothing for the same reason.
fn whole_family(key: &Key) -> Option<&'static str> {
    let name = key.name;
    let end = name
        .find('.')
        .or_else(|| name.match_indices('_').nth(1).map(|(at, _)| at))?;
    let family = &name[..=end];
    let members: Vec<&Key> = keys::all()
        .filter(|other| other.name.starts_with(family))
        .collect();
    let is_whole = members.len() > 1 && members.iter().all(|other| other.support == key.support);
    is_whole.then_some(family)
}

/// A setting as a line of the file with its default, and words about that default.
type WithDefault = (String, String);

/// The settings that work. Those with the same meaning share a row.
fn rows(keys: &[Key]) -> Vec<(Vec<WithDefault>, &str)> {
    let mut rows: Vec<(Vec<WithDefault>, &str)> = Vec::new();
    for key in keys {
        if !matches!(key.support, Support::Supported | Support::InEnsemble) {
            continue;
        }
        match rows.iter_mut().find(|(_, about)| *about == key.about) {
            Some((settings, _)) => settings.push(with_default(key)),
            None => rows.push((vec![with_default(key)], key.about)),
        }
    }
    rows
}

/// Joins the settings of a row. Words that all of them share come once, at the end.
fn joined(settings: Vec<WithDefault>) -> String {
    let shared = settings[0].1.clone();
    let is_shared = settings.iter().all(|(_, words)| *words == shared);
    let settings: Vec<String> = settings
        .into_iter()
        .map(|(setting, words)| if is_shared { setting } else { setting + &words })
        .collect();
    settings.join(", ") + if is_shared { &shared } else { "" }
}

/// The settings of a chapter of [`IDLE`], by reason, in the order of the table.
fn idle(chapter: usize) -> Vec<(&'static str, Vec<String>)> {
    let mut reasons: Vec<(&str, Vec<String>)> = Vec::new();
    for key in SECTIONS.iter().flat_map(|section| section.keys) {
        let (its_chapter, reason) = match key.support {
            Support::Supported | Support::InEnsemble => continue,
            Support::Accepted(why) => (0, why),
            Support::NotYet(what) => (1, what),
            Support::Refused(_, what) => (2, what),
        };
        if its_chapter != chapter {
            continue;
        }
        let name = match whole_family(key) {
            Some(family) => format!("`{family}*`"),
            None => format!("`{}`", key.name),
        };
        match reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) if names.contains(&name) => {}
            Some((_, names)) => names.push(name),
            None => reasons.push((reason, vec![name])),
        }
    }
    reasons
}

fn with_default(key: &Key) -> WithDefault {
    let unit = match key.kind {
        Kind::Int { unit, .. } => unit.symbol(),
        Kind::Interval => "h",
        _ => "",
    };
    let name = key.name;
    let (setting, words) = match key.default {
        Preset::Unset if !unit.is_empty() => (format!("`{name}`"), format!("(in {unit})")),
        Preset::Unset | Preset::Value("") => (format!("`{name}`"), String::new()),
        Preset::Value(value) => (format!("`{name}={value}`"), unit.to_owned()),
        Preset::Ours(ours, zookeeper) => {
            let words = format!("{unit} (ZooKeeper: {zookeeper})");
            (format!("`{name}={ours}`"), words.trim().to_owned())
        }
        Preset::Derived(words) => (format!("`{name}`"), format!("({words})")),
    };
    match words.is_empty() {
        true => (setting, words),
        false => (setting, format!(" {words}")),
    }
}

#[test]
fn documentation_matches_the_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
    let expected = render();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::create_dir_all(path.parent().expect("it has one")).expect("docs can be created");
        std::fs::write(&path, &expected).expect("docs can be written");
    }
    let actual = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        actual == expected,
        "docs/configuration.md is not what the table of keys says; run\n  \
         UPDATE_DOCS=1 cargo test -p grevy-server --lib config::docs"
    );
}

#[test]
fn the_worked_files_start_without_a_warning() {
    let (alone, three) = HEAD.split_once("One of three").expect("both are there");
    for text in [alone, three] {
        let lines = text.lines().filter_map(|line| line.strip_prefix("    "));
        let file: Vec<&str> = lines.filter(|line| !line.starts_with("grevy ")).collect();
        assert!(file.len() >= 2, "{file:?}");
        let myid = [("/var/lib/zookeeper/myid", "2\n")];
        let loaded = super::tests::load_with(&file.join("\n"), &myid, &[]);
        let loaded = loaded.unwrap_or_else(|error| panic!("{file:?}\n{error}"));
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
}
