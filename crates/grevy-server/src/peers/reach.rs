//! Finds addresses for a server whose configured address may be useless here. That is so for `0.0.0.0`,
//! and for `127.0.0.1` if the server is on another machine. The address from which it called
//! replaces them. Other addresses, too, may lead to the server only from its own machine: a
//! container's name, or its address behind a bridge. Then the address from which it called comes
//! second.

use grevy_proto::HostPort;
use grevy_proto::address::Reach;
use std::net::IpAddr;

/// Addresses of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Addresses {
    /// The addresses to try first, all at once.
    pub first: Vec<HostPort>,
    /// The addresses to try if none of the first ones answers soon.
    pub then: Vec<HostPort>,
}

impl From<Vec<HostPort>> for Addresses {
    fn from(first: Vec<HostPort>) -> Self {
        let then = Vec::new();
        Self { first, then }
    }
}

/// The addresses to try for a server. `configured`: those in the configuration. `seen`: the address
/// from which it last called, or at which it answered. `own`: the addresses of this server's own port of the same kind.
pub fn addresses(configured: &[HostPort], seen: Option<IpAddr>, own: &[HostPort]) -> Addresses {
    let seen = seen.filter(|seen| !seen.is_loopback());
    let mut addresses = Addresses::default();
    let add = |list: &mut Vec<HostPort>, address: HostPort| {
        if !list.contains(&address) {
            list.push(address);
        }
    };
    for address in configured {
        // Behind bridges, several machines may have the same address.
        let leads_here = Reach::of(&address.host) < Reach::Network || own.contains(address);
        let called_from = seen.map(|seen| HostPort {
            host: seen.to_string().into(),
            port: address.port,
        });
        let Some(called_from) = called_from else {
            add(&mut addresses.first, address.clone());
            continue;
        };
        if !leads_here {
            add(&mut addresses.first, address.clone());
            add(&mut addresses.then, called_from);
            continue;
        }
        add(&mut addresses.first, called_from);
        // The other server may be on this machine after all, but not at this server's own port.
        if own.iter().all(|own| own.port != address.port) {
            add(&mut addresses.first, address.clone());
        }
    }
    let Addresses { first, then } = &mut addresses;
    then.retain(|address| !first.contains(address));
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_of_the_last_call_replaces_a_useless_one() {
        let elsewhere = Some("10.0.0.7");
        for (configured, seen, expected) in [
            ("10.0.0.7:3888", elsewhere, &["10.0.0.7:3888"][..]),
            ("zoo1:3888", None, &["zoo1:3888"]),
            // Only the server's own machine may know its name.
            ("zoo1:3888", elsewhere, &["zoo1:3888", "then 10.0.0.7:3888"]),
            // This server has the same address on its own bridge.
            ("zoo2:3888", elsewhere, &["10.0.0.7:3888"]),
            ("0.0.0.0:3888", elsewhere, &["10.0.0.7:3888"]),
            ("[::]:3888", Some("fd00::7"), &["[fd00::7]:3888"]),
            ("127.0.0.1:3888", elsewhere, &["10.0.0.7:3888"]),
            (
                "127.0.0.1:3889",
                elsewhere,
                &["10.0.0.7:3889", "127.0.0.1:3889"],
            ),
            ("127.0.0.1:3889", Some("127.0.0.1"), &["127.0.0.1:3889"]),
            ("0.0.0.0:3889", None, &["0.0.0.0:3889"]),
        ] {
            let parse = |text: &str| text.parse::<HostPort>().unwrap();
            let seen = seen.map(|seen| seen.parse().unwrap());
            let addresses = addresses(&[parse(configured)], seen, &[parse("zoo2:3888")]);
            let mut told: Vec<String> = addresses.first.iter().map(HostPort::to_string).collect();
            told.extend(
                addresses
                    .then
                    .iter()
                    .map(|address| format!("then {address}")),
            );
            assert_eq!(told, expected, "{configured} {seen:?}");
        }
    }
}
