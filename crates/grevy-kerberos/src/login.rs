//! The options of Java's `Krb5LoginModule` in a JAAS file.

use alloc::borrow::ToOwned;
use alloc::string::String;

/// Where somebody's keys or tickets are.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LoginOptions {
    /// The principal. Without it, the ticket cache or the keytab says who it is.
    pub principal: Option<String>,
    /// The keytab, if it is to be used.
    pub keytab: Option<FileLocation>,
    /// The ticket cache, if it is to be used.
    pub cache: Option<FileLocation>,
}

/// A file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileLocation {
    /// The one that the environment or `krb5.conf` names.
    Usual,
    /// The one with this name.
    Named(String),
}

impl LoginOptions {
    /// Reads the options. `option` returns an option's value.
    ///
    /// # Errors
    ///
    /// If there is nothing to log in with. The text says what to add.
    pub fn read<'a>(option: impl Fn(&str) -> Option<&'a str>) -> Result<Self, &'static str> {
        let is_on = |name| option(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let file = |name| match option(name) {
            Some(value) if !value.is_empty() => FileLocation::Named(without_type(value).to_owned()),
            _ => FileLocation::Usual,
        };
        let options = Self {
            principal: option("principal")
                .filter(|name| !name.is_empty() && *name != "*")
                .map(str::to_owned),
            keytab: is_on("useKeyTab").then(|| file("keyTab")),
            cache: is_on("useTicketCache").then(|| file("ticketCache")),
        };
        match (&options.keytab, &options.cache) {
            (None, None) => {
                Err("needs useKeyTab=true with keyTab=\"FILE\", or useTicketCache=true")
            }
            _ => Ok(options),
        }
    }
}

/// Removes `FILE:` or `file:` from the start of a file's name.
pub(crate) fn without_type(name: &str) -> &str {
    match name.split_once(':') {
        Some((kind, path)) if kind.eq_ignore_ascii_case("file") => path,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_java_reads_them() {
        let read = |options: &[(&str, &'static str)]| {
            LoginOptions::read(|name| Some(options.iter().find(|(key, _)| *key == name)?.1))
        };
        let named = |name: &str| Some(FileLocation::Named(name.to_owned()));
        let expected = LoginOptions {
            principal: Some("zookeeper/zk1@EX".to_owned()),
            keytab: named("/etc/zk.keytab"),
            cache: None,
        };
        let options = [
            ("useKeyTab", "True"),
            ("keyTab", "/etc/zk.keytab"),
            ("storeKey", "true"),
            ("useTicketCache", "false"),
            ("principal", "zookeeper/zk1@EX"),
        ];
        assert_eq!(read(&options), Ok(expected));
        let expected = LoginOptions {
            principal: None,
            keytab: Some(FileLocation::Usual),
            cache: named("/tmp/x"),
        };
        let options = [
            ("useKeyTab", "true"),
            ("principal", "*"),
            ("useTicketCache", "true"),
            ("ticketCache", "FILE:/tmp/x"),
        ];
        assert_eq!(read(&options), Ok(expected));
        assert!(read(&[("keyTab", "/etc/zk.keytab")]).is_err());
    }

    #[test]
    fn the_type_before_a_name_is_removed_in_any_case() {
        let names = ["FILE:/a", "file:/a", "/a:b"].map(without_type);
        assert_eq!(names, ["/a", "/a", "/a:b"]);
    }
}
