//! Finds the addresses at which other members can be asked.

use crate::config::Listen;
use crate::parts::Parts;
use grevy_node::EnsembleMembers;
use grevy_proto::address::Reach;
use grevy_proto::membership::Member;
use grevy_proto::{HostPort, ServerId};

/// This server among the members of its ensemble.
#[derive(Clone, Copy)]
pub struct Among<'a> {
    /// All members.
    pub membership: &'a EnsembleMembers,
    /// This server's number.
    pub me: ServerId,
}

impl<'a> Among<'a> {
    /// Returns this server's own member.
    pub(super) fn mine(self) -> Option<&'a Member> {
        self.membership.members.get(&self.me)
    }

    /// Refuses an `address` that `find` gives for several members, because one server would answer for all of them.
    pub(super) fn unshared(
        self,
        address: HostPort,
        find: impl Fn(&Member) -> Option<HostPort>,
    ) -> Result<HostPort, String> {
        let all = self.membership.members.values().filter_map(find);
        match all.filter(|other| *other == address).count() {
            0 | 1 => Ok(address),
            _ => Err(format!("another server has the same address, {address}")),
        }
    }
}

/// Returns the address at which a member serves clients. Without one in the configuration, servers on
/// other hosts have the same port as this one.
///
/// # Errors
/// The reason why nobody can tell.
pub fn address(parts: &Parts, among: Among<'_>, member: &Member) -> Result<HostPort, String> {
    let find = |member: &Member| client_address(parts, among.mine(), member);
    let address = among.unshared(find(member)?, |other| find(other).ok())?;
    elsewhere(address, parts.serving.client_port.wanted().as_ref())
}

/// Refuses another member's `address` if it leads to this server's `own` port of the same kind.
pub(super) fn elsewhere(address: HostPort, own: Option<&Listen>) -> Result<HostPort, String> {
    match own.is_some_and(|own| leads_to(&address, own)) {
        true => Err(format!("its address, {address}, leads to this server")),
        false => Ok(address),
    }
}

/// Whether a connection from this machine to `address` would reach the `own` port.
fn leads_to(address: &HostPort, own: &Listen) -> bool {
    let is_here = match own.is_every_address() {
        true => Reach::of(&address.host) < Reach::Network,
        false => own.host.as_deref() == Some(&*address.host),
    };
    is_here && address.port == own.port
}

fn client_address(
    parts: &Parts,
    mine: Option<&Member>,
    member: &Member,
) -> Result<HostPort, String> {
    let host_of = |member: &Member| member.addresses.first().map(|at| at.host.clone());
    let host = || host_of(member);
    let mut address = match &member.client {
        Some(client) => client.clone(),
        None if mine.and_then(host_of) == host() => {
            return Err("its line in the configuration lacks the port for clients".to_owned());
        }
        None => {
            let own = parts.serving.client_port.wanted();
            let own = own.ok_or("its port for clients without TLS is not known")?;
            let host = host().ok_or("its address is not known")?;
            HostPort {
                host,
                port: own.port,
            }
        }
    };
    if address.is_wildcard() {
        address.host = host().ok_or("its address is not known")?;
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_the_own_port_is_recognised() {
        for (address, own, expected) in [
            ("127.0.0.1:2181", None, true),
            ("127.0.0.1:2182", None, false),
            ("zoo2:2181", None, false),
            ("127.0.0.1:2181", Some("127.0.0.1"), true),
            ("127.0.0.2:2181", Some("127.0.0.1"), false),
        ] {
            let (host, port) = (own.map(str::to_owned), 2181);
            let found = leads_to(&address.parse().unwrap(), &Listen { host, port });
            assert_eq!(found, expected, "{address} {own:?}");
        }
    }
}
