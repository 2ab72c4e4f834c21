//! Lines of the audit log, with ZooKeeper's fields in ZooKeeper's order. Source: `AuditEvent`,
//! `AuditHelper`.

use crate::printable::{LONGEST, printable, shortened};
use grevy_node::audit::{Audited, Outcome};
use grevy_node::auth::user_name;
use grevy_proto::request::CreateMode;
use grevy_proto::{Acl, Id};
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::fmt::Write as _;

/// Something that gets a line. Small, because the thread that made the change hands it over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A change.
    Change(Audited),
    /// A start or stop of the server.
    Server {
        operation: &'static str,
        result: &'static str,
    },
}

impl Event {
    /// Returns about how many bytes of memory the event takes, without the identities that `before` has, too.
    pub fn memory(&self, before: Option<&Self>) -> usize {
        let content = match self {
            Self::Change(Audited { change, ids, .. }) => {
                let len = |id: &Id| id.scheme.len() + id.id.len();
                let acl = change.acl.as_ref().map_or(0, |acl| {
                    let ids = acl.iter().map(|entry| len(&entry.id));
                    size_of::<Acl>() * acl.len() + ids.sum::<usize>()
                });
                // Most events share their identities, but each login makes a new list.
                let earlier = match before {
                    Some(Self::Change(before)) => before.ids.as_deref(),
                    _ => None,
                };
                let is_own = |ids: &&[Id]| earlier.is_none_or(|it| !std::ptr::eq(it, *ids));
                let ids = ids.as_deref().filter(is_own);
                let ids = ids.map_or(0, |ids| ids.iter().map(len).sum());
                change.path.as_ref().map_or(0, String::len) + acl + ids
            }
            Self::Server { .. } => 0,
        };
        size_of::<Self>() + content
    }
}

/// The fields of one line. Long values are shortened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fields<'a> {
    pub session: Option<String>,
    pub user: Option<Cow<'a, str>>,
    pub ip: Option<Cow<'a, str>>,
    pub operation: &'static str,
    pub znode: Option<Cow<'a, str>>,
    pub znode_type: Option<&'static str>,
    pub acl: Option<String>,
    pub result: &'static str,
}

impl<'a> Fields<'a> {
    /// The fields of an event. The server itself runs as `server_user`.
    pub fn of(event: &'a Event, server_user: &'a str) -> Self {
        match event {
            Event::Change(change) => Self::of_change(change, server_user),
            Event::Server { operation, result } => Self {
                session: None,
                user: Some(server_user.into()),
                ip: None,
                operation,
                znode: None,
                znode_type: None,
                acl: None,
                result,
            },
        }
    }

    fn of_change(audited: &'a Audited, server_user: &'a str) -> Self {
        let Audited {
            session,
            ids,
            change,
            outcome,
        } = audited;
        let ip = ids.as_ref().and_then(|ids| ids.first());
        Self {
            session: Some(format!("0x{:x}", session.0)),
            user: Some(match ids {
                Some(ids) => names(ids),
                None => shortened(server_user),
            }),
            ip: ip.map(|id| shortened(&id.id)),
            operation: change.operation,
            znode: change.path.as_deref().map(shortened),
            znode_type: change.mode.map(type_name),
            acl: change.acl.as_deref().map(acl_text),
            result: match outcome {
                Outcome::Success => "success",
                Outcome::Failure => "failure",
                Outcome::Invoked => "invoked",
            },
        }
    }

    fn pairs(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [
            ("session", self.session.as_deref()),
            ("user", self.user.as_deref()),
            ("ip", self.ip.as_deref()),
            ("operation", Some(self.operation)),
            ("znode", self.znode.as_deref()),
            ("znode_type", self.znode_type),
            ("acl", self.acl.as_deref()),
            ("result", Some(self.result)),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
    }

    /// The level at which ZooKeeper logs the line.
    pub fn level(&self) -> &'static str {
        match self.result {
            "failure" => "ERROR",
            _ => "INFO",
        }
    }

    /// Adds the fields as ZooKeeper writes them: `name=value`, separated by tabs. Control characters
    /// are escaped, so that no name can add a field or a line.
    pub fn write(&self, text: &mut String) {
        let mut separator = "";
        for (name, value) in self.pairs() {
            text.extend([separator, name, "="]);
            separator = "\t";
            if value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
                text.push_str(value);
                continue;
            }
            let _ = write!(text, "{}", printable(value));
        }
    }

    /// The fields as an object.
    pub fn json(&self) -> Map<String, Value> {
        self.pairs()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect()
    }
}

/// The names of a client's identities, separated by commas.
fn names(ids: &[Id]) -> Cow<'_, str> {
    // The address is the first identity, and the last name, as in ZooKeeper's example.
    let (first, others) = ids.split_at(ids.len().min(1));
    let mut names = others.iter().chain(first).map(user_name);
    let mut names = names.by_ref().filter(|name| !name.is_empty());
    let mut text = Cow::from(names.next().unwrap_or_default());
    for name in names {
        if text.len() > LONGEST {
            break;
        }
        let text = text.to_mut();
        text.push(',');
        text.push_str(name);
    }
    match text.len() > LONGEST {
        true => shortened(&text).into_owned().into(),
        false => text,
    }
}

fn type_name(mode: CreateMode) -> &'static str {
    match mode {
        CreateMode::Persistent => "persistent",
        CreateMode::Ephemeral => "ephemeral",
        CreateMode::PersistentSequential => "persistent_sequential",
        CreateMode::EphemeralSequential => "ephemeral_sequential",
        CreateMode::Container => "container",
        CreateMode::PersistentWithTtl => "persistent_with_ttl",
        CreateMode::PersistentSequentialWithTtl => "persistent_sequential_with_ttl",
    }
}

/// Writes an access control list as ZooKeeper does, but without the hashes of passwords.
fn acl_text(acl: &[Acl]) -> String {
    const LETTERS: [(i32, char); 5] = [(4, 'c'), (8, 'd'), (1, 'r'), (2, 'w'), (16, 'a')];
    let mut text = String::new();
    for entry in acl {
        if text.len() > LONGEST {
            break;
        }
        let id = match &*entry.id.scheme {
            "digest" => format!("{}:x", user_name(&entry.id)),
            _ => entry.id.id.to_string(),
        };
        _ = write!(text, "{}:{id}:", entry.id.scheme);
        let granted = LETTERS.iter().filter(|(bit, _)| entry.perms & bit != 0);
        text.extend(granted.map(|(_, letter)| letter));
    }
    shortened(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::printable::SHORTENED;
    use grevy_node::audit::Change;
    use grevy_proto::SessionId;

    fn text(event: &Event, server_user: &str) -> String {
        let mut text = String::new();
        Fields::of(event, server_user).write(&mut text);
        text
    }

    fn audited(change: Change) -> Audited {
        let ids = [
            Id::new("ip", "127.0.0.1"),
            Id::new("digest", "bob:hash"),
            Id::new("super", ""),
            Id::new("digest", "eve:hash"),
        ];
        Audited {
            session: SessionId(0x1000_01e3_fbf0_0000),
            ids: Some(ids.into()),
            change,
            outcome: Outcome::Success,
        }
    }

    #[test]
    fn changes_have_the_fields_of_zookeeper() {
        let created = Change {
            operation: "create",
            path: Some("/a".into()),
            mode: Some(CreateMode::Persistent),
            acl: None,
        };
        let restricted = Change {
            operation: "setAcl",
            path: Some("/a".into()),
            mode: None,
            acl: Some(vec![
                Acl {
                    perms: 1,
                    id: Id::new("world", "anyone"),
                },
                Acl {
                    perms: 31,
                    id: Id::new("digest", "bob:hash"),
                },
            ]),
        };
        let who = "session=0x100001e3fbf00000\tuser=bob,eve,127.0.0.1\tip=127.0.0.1\t";
        for (change, rest) in [
            (
                created,
                "operation=create\tznode=/a\tznode_type=persistent\tresult=success",
            ),
            (
                restricted,
                "operation=setAcl\tznode=/a\tacl=world:anyone:rdigest:bob:x:cdrwa\tresult=success",
            ),
        ] {
            let event = Event::Change(audited(change));
            assert_eq!(text(&event, "root"), format!("{who}{rest}"));
        }
    }

    #[test]
    fn changes_of_the_server_name_its_user() {
        let deleted = Audited {
            ids: None,
            ..audited(Change::ephemeral_deleted("/e"))
        };
        assert_eq!(
            text(&Event::Change(deleted), "zookeeper"),
            "session=0x100001e3fbf00000\tuser=zookeeper\t\
             operation=ephemeralZNodeDeletionOnSessionCloseOrExpire\tznode=/e\tresult=success"
        );
    }

    #[test]
    fn long_values_are_shortened_and_marked() {
        let entry = Acl {
            perms: 1,
            id: Id::new("world", "anyone"),
        };
        // Each character has two bytes.
        for (characters, is_shortened) in [(LONGEST / 2 - 1, false), (LONGEST / 2, true)] {
            let change = Change {
                operation: "setAcl",
                path: Some(format!("/{}", "\u{e9}".repeat(characters))),
                mode: None,
                acl: Some(vec![entry.clone(); 10_000]),
            };
            let event = Event::Change(audited(change));
            let fields = Fields::of(&event, "root");
            let znode = fields.znode.as_deref().unwrap();
            assert_eq!(znode.ends_with(SHORTENED), is_shortened, "{characters}");
            assert!(fields.acl.as_deref().unwrap().ends_with(SHORTENED));
            assert!(event.memory(None) > 10_000 * size_of::<Acl>());
        }
    }

    #[test]
    fn names_with_control_characters_add_no_line_or_field() {
        let stop = Event::Server {
            operation: "serverStop",
            result: "a",
        };
        let text = text(&stop, "x\nuser=root\toperation=\u{2028}\u{85}");
        assert_eq!(text.matches('\t').count(), 2, "{text}");
        assert!(
            !text.contains(|c: char| c != '\t' && c.is_control()),
            "{text}"
        );
        assert!(!text.contains('\u{2028}'), "{text}");
    }
}
