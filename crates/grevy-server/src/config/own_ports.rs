//! Checks that clients and the admin server have ports that this server does not use for other
//! servers.

use super::administration::Administration;
use super::clients::Clients;
use super::endpoint::Listen;
use super::ensemble::EnsembleSettings;
use super::member::MemberSettings;
use super::reader::Reader;
use grevy_proto::membership::Role;

/// Checks that clients and the admin server have ports of their own.
pub(super) fn check(
    reader: &mut Reader<'_>,
    member: &MemberSettings,
    ensemble: &EnsembleSettings,
    clients: &Clients,
    administration: &Administration,
) {
    let taken = taken(member, ensemble);
    let everywhere = ensemble.listen_on_every_address;
    let find = |listen: &Listen| {
        let clashes = |port: &&Taken<'_>| {
            // Two different names may mean the same machine; that is not known here.
            let same_host = listen.host.as_deref() == Some(port.host);
            let meet = everywhere || listen.is_every_address() || same_host;
            meet && port.number == listen.port
        };
        taken.iter().find(clashes).map(|port| port.what)
    };
    let id = member.my_id.0;
    if let Some(listen) = &clients.listen
        && let Some(what) = find(listen)
    {
        let text = format!(
            "port {} is also the {what} of server.{id}, which is this server; set another \
             clientPort",
            listen.port
        );
        reader.error("clientPort", text);
    }
    if let Some(listen) = &clients.linearizable_port()
        && let Some(what) = find(listen)
    {
        let text = format!(
            "port {} is also the {what} of server.{id}, which is this server; set another port",
            listen.port
        );
        reader.error("grevy.linearizableClientPort", text);
    }
    // The server also runs without its admin server.
    if let Some(server) = &administration.server
        && let Some(what) = find(&server.listen)
    {
        let text = format!(
            "port {} is also the {what} of server.{id}, which is this server; set another port, or \
             admin.enableServer=false",
            server.listen.port
        );
        reader.warn("admin.serverPort", text);
    }
}

/// A port that this server uses for other servers.
struct Taken<'a> {
    host: &'a str,
    number: u16,
    what: &'static str,
}

fn taken<'a>(member: &'a MemberSettings, ensemble: &EnsembleSettings) -> Vec<Taken<'a>> {
    let addresses = member.mine().map_or(&[][..], |line| &line.addresses);
    // Only voters serve observers.
    let observers = ensemble
        .observer_master_port
        .filter(|_| member.role == Role::Participant);
    let mut taken = Vec::new();
    for address in addresses {
        for (number, what) in [
            (Some(address.quorum_port), "quorum port"),
            (Some(address.election_port), "election port"),
            (observers, "observerMasterPort"),
        ] {
            let host = &*address.host;
            taken.extend(number.map(|number| Taken { host, number, what }));
        }
    }
    taken
}
