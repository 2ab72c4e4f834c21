//! Finds the servers of an ensemble, in the connection string or in the ensemble's configuration.

use crate::exit::{Exit, Failure};
use crate::znodes::connection::{SERVER, Target, no_server};
use grevy_cli::address::ConnectString;
use grevy_cli::membership::{self, client_addresses, secure_client_addresses};
use grevy_client::Error;
use grevy_proto::address::Reach;
use grevy_proto::{HostPort, ServerId};
use std::collections::HashSet;

/// A server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerAddress {
    /// Number in the ensemble, if known.
    pub id: Option<i64>,
    /// Address for clients.
    pub address: HostPort,
}

/// Returns the servers in `/zookeeper/config`, or else those in the connection string. A standalone
/// server has no configuration there, and servers without a quorum do not serve it. `listed_only`:
/// use the connection string only.
pub fn find(target: &Target, listed_only: bool) -> Result<Vec<ServerAddress>, Failure> {
    search(target, listed_only).map(|found| found.servers)
}

/// Like [`find`], but says on stderr if the ensemble has more members.
pub fn find_to_show(target: &Target, listed_only: bool) -> Result<Vec<ServerAddress>, Failure> {
    search_to_show(target, listed_only).map(|found| found.servers)
}

/// Like [`find_to_show`], with more about the search.
pub(super) fn search_to_show(target: &Target, listed_only: bool) -> Result<Found, Failure> {
    let found = search(target, listed_only)?;
    let (shown, all) = (found.servers.len(), found.members);
    if shown < all {
        eprintln!(
            "grevy: showing {shown} of {all} servers, because /zookeeper/config lacks the client port of \
             some servers; name all servers in --server, and add --listed"
        );
    }
    Ok(found)
}

/// The result of a search for an ensemble's servers.
#[derive(Default)]
pub(super) struct Found {
    pub servers: Vec<ServerAddress>,
    /// The number of configured members; 0 if the configuration is unknown.
    members: usize,
    /// Whether no server has opened a session for reading the configuration.
    pub lacks_session: bool,
}

fn search(target: &Target, listed_only: bool) -> Result<Found, Failure> {
    let server = &target.session.server;
    let connect = ConnectString::parse(server)
        .map_err(|why| Failure::usage(format!("--server {server}: {why}")))?;
    let servers = connect
        .listed()
        .map_err(|error| no_server(&error.to_string(), SERVER))?;
    let port = match target.session.tls()? {
        Some(_) => servers.first().map(|server| server.port),
        None => None,
    };
    let listed = servers
        .into_iter()
        .map(|address| ServerAddress { id: None, address })
        .collect();
    let mut found = Found {
        servers: listed,
        ..Found::default()
    };
    if listed_only {
        return Ok(found);
    }
    match configuration(target) {
        // If no server accepts a session, the callers ask each listed server for its status, which
        // explains more than this failure.
        Err(failure) if failure.exit == Exit::NoServer => found.lacks_session = true,
        config => {
            let config = config?;
            let mut configured = members(&config, port);
            name_all(target, &mut configured, |config| members(config, port));
            if !configured.is_empty() {
                found.servers = configured;
            }
            found.members = membership::servers(&config).count();
        }
    }
    Ok(found)
}

/// Replaces hosts that lead only to the machine that uses them. A server's own line may have `0.0.0.0` or `localhost`, and
/// the other servers then know its name. `read` finds the members in a configuration. Returns the numbers of those that are left with such a host.
pub(super) fn name_all(
    target: &Target,
    members: &mut [ServerAddress],
    read: impl Fn(&str) -> Vec<ServerAddress>,
) -> Vec<Option<i64>> {
    let has_name = |address: &HostPort| Reach::of(&address.host) == Reach::Network;
    let named = members
        .iter()
        .map(|it| &it.address)
        .filter(|it| has_name(it));
    let named: Vec<String> = named.map(HostPort::to_string).collect();
    // Such a host stands for the server whose configuration was read, and that may be on this machine.
    let is_from_here = || {
        let listed = ConnectString::parse(&target.session.server).ok();
        let listed = listed.and_then(|it| it.listed().ok());
        listed.is_some_and(|all| !all.iter().any(has_name))
    };
    if named.is_empty() || named.len() == members.len() || is_from_here() {
        return Vec::new();
    }
    let other = target.session.connect_at_once_to(&named.join(",")).ok();
    let config = other.and_then(|it| it.client.get_config().wait().ok());
    let known = config.map_or_else(Vec::new, |(data, _)| read(&String::from_utf8_lossy(&data)));
    for member in members.iter_mut().filter(|it| !has_name(&it.address)) {
        if let Some(known) = known
            .iter()
            .find(|it| it.id == member.id && has_name(&it.address))
        {
            member.address = known.address.clone();
        }
    }
    let unnamed = members.iter().filter(|it| !has_name(&it.address));
    unnamed.map(|it| it.id).collect()
}

/// Returns the text of `/zookeeper/config`; an empty one if that cannot be read.
fn configuration(target: &Target) -> Result<String, Failure> {
    let connection = target.connect_at_once()?;
    match connection.client.get_config().wait() {
        Ok((data, _)) => Ok(String::from_utf8_lossy(&data).into_owned()),
        // Servers report wrong identities only after the session is open.
        Err(error @ Error::AuthFailed { .. }) => Err(Failure::request(&error, "")),
        // The client may lack the permission to read it, and servers before 3.5 have no
        // configuration.
        Err(error) => {
            let failure = Failure::request(&error, "/zookeeper/config");
            eprintln!("grevy: {failure}; showing only the servers in --server");
            Ok(String::new())
        }
    }
}

/// Returns nothing if the configuration does not tell the addresses for TLS apart. `secure_port`: the usual port for
/// TLS, if that is used.
fn members(config: &str, secure_port: Option<u16>) -> Vec<ServerAddress> {
    let addresses = match secure_port {
        None => client_addresses(config),
        Some(port) => secure_client_addresses(config, port),
    };
    let places: HashSet<_> = addresses
        .iter()
        .map(|(_, address)| address.to_string())
        .collect();
    if secure_port.is_some() && places.len() < addresses.len() {
        return Vec::new();
    }
    let mut members: Vec<_> = addresses
        .into_iter()
        .map(|(ServerId(id), address)| ServerAddress {
            id: Some(id),
            address,
        })
        .collect();
    members.sort_by_key(|member| member.id);
    members
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_from_the_configuration() {
        let config = "server.2=b:1:2:participant;0.0.0.0:2182\nserver.1=a:1:2;[::1]:5\nversion=0";
        let found = |config, secure_port| -> Vec<_> {
            let members = members(config, secure_port).into_iter();
            members
                .map(|member| (member.id, member.address.to_string()))
                .collect()
        };
        let expected = |addresses: [&str; 2]| {
            [
                (Some(1), addresses[0].to_owned()),
                (Some(2), addresses[1].to_owned()),
            ]
        };
        assert_eq!(found(config, None), expected(["[::1]:5", "b:2182"]));
        assert_eq!(found(config, Some(7)), expected(["a:7", "b:7"]));
        let one_host = config.replace("=b:", "=a:");
        assert_eq!(found(&one_host, Some(7)), []);
        assert_eq!(found("", None), []);
    }
}
