//! Addresses that other machines cannot use. A server's own line may say `0.0.0.0`, which tells it
//! to listen at every address. Other servers would take that over with the configuration, and could
//! not find the server. So an address never replaces one that leads further.

use alloc::vec::Vec;
use grevy_proto::address::Reach;
use grevy_proto::membership::{EnsembleMembers, Member, PeerAddress};

/// How far the best address of a member leads.
fn reach(member: &Member) -> Option<Reach> {
    let hosts = member.addresses.iter().map(|address| &*address.host);
    hosts.map(Reach::of).max()
}

/// Combines the ports of a member with the hosts of `other`.
fn at_hosts_of(member: &Member, other: &Member) -> Vec<PeerAddress> {
    let first = member.addresses.first();
    let hosts = other.addresses.iter().map(|address| &address.host);
    let mut addresses: Vec<PeerAddress> = hosts
        .enumerate()
        .filter_map(|(i, host)| {
            let ports = member.addresses.get(i).or(first)?;
            let host = host.clone();
            Some(PeerAddress {
                host,
                ..ports.clone()
            })
        })
        .collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

/// Members whose hosts are replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replace {
    /// Those whose hosts lead nowhere.
    Nowhere,
    /// Those whose hosts lead less far.
    Worse,
    /// Those whose hosts lead no further. Both memberships come from servers' own files, and a file may
    /// have a name or an address that only its own machine knows.
    Equal,
}

/// Returns the `told` membership with hosts of `known` for these members; `None` if that changes nothing.
pub fn with_hosts_of(
    told: &EnsembleMembers,
    known: &EnsembleMembers,
    replace: Replace,
) -> Option<EnsembleMembers> {
    let mut better: Option<EnsembleMembers> = None;
    for (server, member) in &told.members {
        let Some(other) = known.members.get(server) else {
            continue;
        };
        let (here, there) = (reach(member), reach(other));
        let is_replaced = match replace {
            Replace::Nowhere => here < there && here == Some(Reach::Nowhere),
            Replace::Worse => here < there,
            Replace::Equal => here <= there && at_hosts_of(member, other) != member.addresses,
        };
        if !is_replaced {
            continue;
        }
        let members = &mut better.get_or_insert_with(|| told.clone()).members;
        if let Some(changed) = members.get_mut(server) {
            changed.addresses = at_hosts_of(member, other);
        }
    }
    better
}

/// Whether a member has no address that leads anywhere.
pub fn has_unreachable(membership: &EnsembleMembers) -> bool {
    let mut members = membership.members.values();
    members.any(|member| reach(member) == Some(Reach::Nowhere))
}

/// Whether any server has the same address in both memberships.
pub fn share_an_address(one: &EnsembleMembers, other: &EnsembleMembers) -> bool {
    one.members.iter().any(|(server, member)| {
        let mut theirs = other
            .members
            .get(server)
            .into_iter()
            .flat_map(|it| &it.addresses);
        theirs.any(|it| Reach::of(&it.host) != Reach::Nowhere && member.addresses.contains(it))
    })
}
