//! Addresses to listen on.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use grevy_proto::address::Bracketed;

use super::reader::Reader;

/// An address to listen on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    /// The host, by name or address; `None` for every address of this machine.
    pub host: Option<String>,
    /// The port; 0 lets the system choose one.
    pub port: u16,
}

impl Listen {
    /// Whether this means every address of this machine: no host, `0.0.0.0` or `::`, between which
    /// ZooKeeper makes no difference.
    pub fn is_every_address(&self) -> bool {
        match &self.host {
            None => true,
            Some(host) => host
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_unspecified()),
        }
    }
}

impl fmt::Display for Listen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = self.host.as_deref().unwrap_or("0.0.0.0");
        write!(f, "{}:{}", Bracketed(host), self.port)
    }
}

/// Reads the address of a port for clients from the setting `key`.
pub(super) fn client_host(reader: &mut Reader<'_>, key: &str) -> Option<String> {
    let host = host_alone(reader.text(key)?);
    if host.is_none() {
        reader.warn(
            key,
            "is empty, so this server listens at every address, and ZooKeeper only at 127.0.0.1; write an address",
        );
    }
    host
}

/// Reads a host that is a setting of its own. As in Java, an IPv6 address may have brackets. It may
/// also name an interface (`%eth0`). Only link-local addresses need that, and systems refuse it for
/// others, so it is removed there.
pub(super) fn host_alone(text: String) -> Option<String> {
    let inside = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let host = inside.unwrap_or(&text);
    let (address, interface) = host.split_once('%').unwrap_or((host, ""));
    let host = match address.parse::<Ipv6Addr>() {
        Ok(known) if !interface.is_empty() && !known.is_unicast_link_local() => address,
        Ok(_) => host,
        Err(_) => &text,
    };
    (!host.is_empty()).then(|| host.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_without_a_port_are_read_as_in_java() {
        for (text, host) in [
            ("", None),
            ("a.example", Some("a.example")),
            ("127.0.0.1", Some("127.0.0.1")),
            ("::1", Some("::1")),
            ("[::1]", Some("::1")),
            ("::1%lo", Some("::1")),
            ("[2001:db8::1%eth0]", Some("2001:db8::1")),
            ("fe80::1%eth0", Some("fe80::1%eth0")),
            ("[fe80::1%eth0]", Some("fe80::1%eth0")),
            ("[a.example]", Some("[a.example]")),
            ("a%b", Some("a%b")),
        ] {
            assert_eq!(host_alone(text.to_owned()).as_deref(), host, "{text}");
        }
    }

    #[test]
    fn every_address_has_several_names() {
        for (host, every) in [
            (None, true),
            (Some("0.0.0.0"), true),
            (Some("::"), true),
            (Some("::1"), false),
            (Some("a"), false),
        ] {
            let listen = Listen {
                host: host.map(str::to_owned),
                port: 1,
            };
            assert_eq!(listen.is_every_address(), every, "{listen}");
        }
    }
}
