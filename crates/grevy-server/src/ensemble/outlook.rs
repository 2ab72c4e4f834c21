//! Describes in one sentence why a member does not serve, and for which servers it waits.

use grevy_node::{EnsembleMembers, Peer, Phase};
use grevy_proto::{ServerId, Zxid};
use std::collections::BTreeSet;

/// "server 2", "servers 1 and 2", "servers 1, 2 and 3", "nobody".
pub fn names<'a>(servers: impl IntoIterator<Item = &'a ServerId>) -> String {
    let numbers: Vec<String> = servers.into_iter().map(|id| id.0.to_string()).collect();
    match numbers.split_last() {
        None => "nobody".to_owned(),
        Some((only, [])) => format!("server {only}"),
        Some((last, others)) => format!("servers {} and {last}", others.join(", ")),
    }
}

/// "servers 1, 2 and 3", "servers 1, 2 and 3 (observing: server 4)".
pub fn members(membership: &EnsembleMembers) -> String {
    let voters = names(membership.quorum.voters());
    let all = membership.members.keys();
    let observers: Vec<&ServerId> = all.filter(|id| !membership.is_voter(**id)).collect();
    match observers.is_empty() {
        true => voters,
        false => format!("{voters} (observing: {})", names(observers)),
    }
}

/// Describes what a server waits for while it does not serve.
pub fn outlook(peer: &Peer) -> String {
    let (state, why) = state_and_why(peer);
    format!("{state}{why}")
}

/// Returns the reason and some advice, for a log line that already says that there is no leader.
pub fn without_leader(peer: &Peer, may_be_refused: bool) -> String {
    let why = state_and_why(peer).1;
    format!("{why}{}", step(peer, may_be_refused))
}

/// Advice for a server that fails to find a leader.
fn step(peer: &Peer, may_be_refused: bool) -> &'static str {
    if peer.is_rewriting() || peer.phase() != Phase::Election || !peer.members().is_quorum(|_| true)
    {
        return "";
    }
    let reports = peer.voter_reports();
    let is_away = |server: ServerId| {
        let mut reports = reports.iter();
        reports.any(|voter| voter.server == server && voter.connected == Some(false))
    };
    if !peer.members().is_quorum(|server| !is_away(server)) {
        match may_be_refused {
            true => {
                ". Start them, or correct their server.N lines here if they have moved. \
                 If they run, their logs say whether they refuse this server's certificate or password"
            }
            false => ". Start them, or correct their server.N lines here if they have moved",
        }
    } else if peer.waits_for().is_empty()
        && peer.abstains()
        && peer.parted().is_empty()
        && peer.weightless_holder().is_none()
    {
        ". This server may have lost data, and does not vote until a leader has sent it all data. \
         If it is new, create an empty file named initialize in its dataDir and start it again"
    } else {
        ""
    }
}

/// Whether there is a leader, unless the reason says that already, and the reason.
fn state_and_why(peer: &Peer) -> (&'static str, String) {
    const NONE: &str = "it has no leader: ";
    const NONE_YET: &str = "it has no leader yet: ";

    if peer.is_kept_out() {
        let why = "it has data, and its ensemble has other data; it takes no part in the ensemble, \
                   and its log says how to go on";
        return ("", why.to_owned());
    }
    if peer.is_refuted() {
        let why = "its data is from another ensemble, so it takes no part in this one; stop it, \
                   and give it the right data directory, or move version-2 out of this one; if it is the \
                   newest of several restored copies, its log says how to go on with it";
        return ("", why.to_owned());
    }
    if peer.is_rewriting() {
        let why = "it takes over a leader's history, and reads and writes its own files for that";
        return ("", why.to_owned());
    }
    let voters = peer.voter_reports();
    let named = |wanted: &dyn Fn(&grevy_node::VoterReport) -> bool| -> Vec<ServerId> {
        let wanted = voters.iter().filter(|voter| wanted(voter));
        wanted.map(|voter| voter.server).collect()
    };
    let candidate = peer.candidate();
    let without = named(&|voter| voter.supports != candidate || candidate.is_none());
    match (peer.phase(), candidate) {
        (Phase::Election, _) => {
            let unreachable = named(&|voter| voter.connected == Some(false));
            if !peer.members().is_quorum(|_| true) {
                let why = "all servers of its configuration together make no quorum, because their \
                           weight is 0; give the servers that are to vote a weight above 0";
                return (NONE, why.to_owned());
            }
            let can_be_reached =
                |server: ServerId| server == peer.id() || !unreachable.contains(&server);
            if !peer.members().is_quorum(can_be_reached) {
                let servers = names(&unreachable);
                let why =
                    format!("too few servers for a quorum can be reached; it waits for {servers}");
                return (NONE, why);
            }
            let parted = peer.parted();
            if !parted.is_empty() {
                return (NONE, dispute(&parted, &unreachable));
            }
            let rivals = peer.rivals();
            if !rivals.is_empty() {
                return (NONE, other_voters(&rivals));
            }
            if peer.has_withdrawn() {
                return (NONE, withdrawn(&unreachable));
            }
            if let Some(ServerId(holder)) = peer.weightless_holder() {
                let why = format!(
                    "server {holder} has the newest data, and cannot lead because its weight is 0. Give it a weight \
                     in the files of all servers, or empty it to give up the writes that only it has"
                );
                return (NONE, why);
            }
            let missing = peer.waits_for();
            if !missing.is_empty() {
                return (NONE, lost(peer, &missing, &unreachable));
            }
            let abstaining = named(&|voter| voter.abstains);
            let votes = |server: ServerId| can_be_reached(server) && !abstaining.contains(&server);
            if !unreachable.is_empty() && !peer.members().is_quorum(votes) {
                let (lost, away) = (names(&abstaining), names(&unreachable));
                let why = format!(
                    "it waits for {away}, because {lost} may have lost data and will not vote until \
                     then. Start {away}. If {away} cannot come back, run in the dataDir of {lost}: {}",
                    command(&unreachable)
                );
                return (NONE, why);
            }
            let mut chosen = voters
                .iter()
                .filter(|it| it.connected == Some(true))
                .filter_map(|it| it.supports);
            if let Some(ServerId(chosen)) = chosen.find(|it| unreachable.contains(it)) {
                let why = format!(
                    "others have chosen server {chosen}, which it cannot reach; if this lasts, check the network between the two"
                );
                return (NONE_YET, why);
            }
            let say = if without.len() == 1 { "says" } else { "say" };
            let awaited = format!("waits for what {} {say}", names(&without));
            let mut why = match candidate {
                Some(ServerId(candidate)) if without.is_empty() => {
                    format!(
                        "all have chosen server {candidate}, but in different rounds of the election"
                    )
                }
                Some(ServerId(candidate)) => {
                    format!("it votes for server {candidate}, and {awaited}")
                }
                None => format!("it {awaited}"),
            };
            if !unreachable.is_empty() {
                why += &format!("; {} cannot be reached", names(&unreachable));
            }
            (NONE_YET, why)
        }
        (phase, Some(leader)) if leader == peer.id() => {
            let servers = names(&without);
            let why =
                format!("it is elected to lead, and waits for {servers} to accept that ({phase})");
            ("", why)
        }
        (phase, leader) => {
            let mut why = format!("it joins {}, its leader ({phase})", names(leader.as_ref()));
            if let Some(ServerId(master)) = peer.master().filter(|it| Some(*it) != leader) {
                why += &format!(", through server {master}");
            }
            ("", why)
        }
    }
}

/// Says how to go on after the histories of some members have `parted` from the ensemble's.
fn dispute(parted: &BTreeSet<ServerId>, unreachable: &[ServerId]) -> String {
    let parted = names(parted);
    let first = match unreachable {
        [] => "Decide".to_owned(),
        away => format!("Start {}. If there is still no leader, decide", names(away)),
    };
    format!(
        "the ensemble went on while {parted} ran alone or counted as lost, so their data differs. {first} whose data stays. To keep the \
         ensemble's, empty {parted}. Otherwise empty all servers but the one with the right data. To empty a server, \
         stop it, move version-2 out of its dataDir and dataLogDir, and start it"
    )
}

/// Says how to go on beside `rivals`, whose files name other voters.
fn other_voters(rivals: &BTreeSet<ServerId>) -> String {
    let rivals = names(rivals);
    format!(
        "the zoo.cfg of {rivals} names other voters, which may have a leader and newer writes. Stop any removed servers. \
         Then restart the others whose server lines are outdated. If {rivals} cannot come back, restart this server, which gives up those writes"
    )
}

/// Says why a server is no candidate.
fn withdrawn(unreachable: &[ServerId]) -> String {
    let start = match unreachable {
        [] => String::new(),
        servers => format!("start {}, or ", names(servers)),
    };
    format!(
        "it lets others lead, because too few voters reach it; {start}check the network for its quorum port and its election port"
    )
}

/// Says for whom a server waits that may have lost data, and how to go on with or without them.
fn lost(peer: &Peer, missing: &BTreeSet<ServerId>, unreachable: &[ServerId]) -> String {
    let servers = names(missing);
    let away = || missing.iter().filter(|it| unreachable.contains(it));
    let start = match away().next() {
        Some(_) => format!(" Start {}.", names(away())),
        None => String::new(),
    };
    let me = peer.id().0;
    let has = match peer.last() > Zxid::ZERO {
        true => "may lack data",
        false => "has no data",
    };
    // The command is refused for a server that is connected.
    let voters = peer.voter_reports();
    let mut here = voters.iter().filter(|it| it.connected == Some(true));
    let give_up = match here.any(|it| missing.contains(&it.server)) {
        true => String::new(),
        false => format!(
            " If {servers} cannot come back, run in the dataDir of server {me}: {}",
            command(missing)
        ),
    };
    let is_java = |it: &grevy_node::VoterReport| {
        it.connected == Some(true)
            && it.supports.is_some()
            && peer.grevy_neighbours().all(|other| other != it.server)
    };
    let beside_java = match peer.last() > Zxid::ZERO && voters.iter().any(is_java) {
        true => {
            " Java servers and Grevy 0.1.0 do not tell what they have. If none has newer data, start this server once with grevy.acceptLostMark=true."
        }
        false => "",
    };
    format!(
        "it {has}, and waits for {servers}, which may have writes that server {me} has lost. Until \
         then, server {me} does not vote.{start}{beside_java}{give_up}"
    )
}

/// The command with which the operator gives up `servers`.
fn command<'a>(servers: impl IntoIterator<Item = &'a ServerId>) -> String {
    let numbers: Vec<String> = servers.into_iter().map(|id| id.0.to_string()).collect();
    format!("grevy continue --without {}", numbers.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observers_are_named_apart() {
        let voters = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
        let observers = "server.4=d:1:2:observer\nserver.5=e:1:2:observer\n";
        for (text, expected) in [
            (voters.to_owned(), "servers 1, 2 and 3"),
            (
                format!("{voters}{observers}"),
                "servers 1, 2 and 3 (observing: servers 4 and 5)",
            ),
        ] {
            assert_eq!(members(&EnsembleMembers::parse(&text).unwrap()), expected);
        }
    }

    #[test]
    fn servers_are_named_in_words() {
        for (servers, expected) in [
            (&[][..], "nobody"),
            (&[7], "server 7"),
            (&[1, 3], "servers 1 and 3"),
            (&[1, 2, 3], "servers 1, 2 and 3"),
        ] {
            let servers: Vec<ServerId> = servers.iter().copied().map(ServerId).collect();
            assert_eq!(names(&servers), expected);
        }
    }
}
