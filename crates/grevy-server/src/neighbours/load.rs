//! The other servers' statistics about their load.
//!
//! Operators have to allow the words `load` and `slow`. So a server that refuses them is asked at its
//! admin port, where both are commands.

use super::{AdminPort, Among, Contact, LONGEST_LIST, Port, address, each};
use crate::parts::Parts;
use grevy_node::EnsembleMembers;
use grevy_proto::ServerId;
use grevy_proto::membership::Member;
use serde_json::Value;
use std::collections::BTreeMap;

/// The statistics of one server.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Told {
    /// The answer to the word `load`.
    pub load: Value,
    /// The answer to the word `slow`.
    pub slow: Value,
}

/// Asks all other members at the same time. An error tells why a server shows no statistics.
pub fn ask_all(
    parts: &Parts,
    membership: &EnsembleMembers,
    me: ServerId,
) -> BTreeMap<ServerId, Result<Told, String>> {
    each(membership, me, |among, member| {
        // ZooKeeper's servers log a warning about each word that they do not know.
        let neighbour = Contact::find(parts, among, member).and_then(|contact| contact.ask());
        if neighbour.is_ok_and(|neighbour| !neighbour.is_grevy) {
            return Err("a server of ZooKeeper has no statistics".to_owned());
        }
        let refusal = match by_words(parts, among, member) {
            Ok(told) => return Ok(told),
            Err(refusal) => refusal,
        };
        by_admin_port(parts, among, member).map_err(|why| format!("{refusal}; {why}"))
    })
}

fn by_words(parts: &Parts, among: Among<'_>, member: &Member) -> Result<Told, String> {
    let port = Port::find(address(parts, among, member)?)?;
    let ask = |word: &str| {
        let answer = port.exchange(word.as_bytes(), LONGEST_LIST);
        let answer = answer.map_err(|error| format!("{port}: {error}"))?;
        let refused = |_| match answer.contains("whitelist") {
            true => format!("{port} needs {word} in its 4lw.commands.whitelist"),
            false => format!("{port} has no statistics; only Grevy servers do"),
        };
        serde_json::from_str(&answer).map_err(refused)
    };
    Ok(Told {
        load: ask("load")?,
        slow: ask("slow")?,
    })
}

fn by_admin_port(parts: &Parts, among: Among<'_>, member: &Member) -> Result<Told, String> {
    let port = AdminPort::find(parts, among, member)?;
    let load = port.ask("load", "paths")?;
    let mut slow = port.ask("slow_requests", "slow_requests")?;
    Ok(Told {
        load,
        slow: slow["slow_requests"].take(),
    })
}
