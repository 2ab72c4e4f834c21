//! Looks up the addresses of servers, and remembers them for an outage of the name servers.
//!
//! A client that loses its connection during such an outage would otherwise lose its session. An answer that a name is unknown
//! ends the memory, because another program may have got that name's address. Some name servers report an unknown name
//! like an outage, so the same holds for a name that fails while others are found.

use crate::address::HostPort;
use grevy_proto::address::is_outage_of_name_servers;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time that a lookup has before earlier addresses are used. The system waits five seconds for each name server that is down.
const PATIENCE: Duration = Duration::from_secs(1);
/// Time for a lookup while an earlier one has had no answer, or the name's last answer was late. An attempt to connect may have only half a second.
const SHORT_PATIENCE: Duration = Duration::from_millis(200);
/// Time before names are looked up ahead. A program that ends at once must not wait for these lookups.
const LATER: Duration = Duration::from_secs(1);
/// Number of other names that are looked up to tell an outage from an unknown name.
const WITNESSES: usize = 4;
/// Most names to remember.
const MOST: usize = 1024;

/// A host and a port.
type Name = (String, u16);

/// The result of a successful lookup.
#[derive(Clone)]
struct Known {
    addresses: Vec<SocketAddr>,
    /// Whether the lookup took [`PATIENCE`] or longer, so that waiting for the next one is probably in vain.
    was_late: bool,
}

/// The result of each name's last successful lookup.
static KNOWN: Mutex<BTreeMap<Name, Known>> = Mutex::new(BTreeMap::new());
/// Whether a lookup has begun since the name servers last answered.
static IS_UNANSWERED: AtomicBool = AtomicBool::new(false);

/// Returns the addresses of a server.
pub(crate) async fn look_up(server: &HostPort) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = server.host.parse() {
        return Ok(vec![SocketAddr::new(address, server.port)]);
    }
    let name = (server.host.clone(), server.port);
    let others = async { is_any_found(witnesses(&name).into_iter().map(resolve)).await };
    or_known(name.clone(), resolve(name.clone()), others).await
}

async fn resolve(name: Name) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host(name).await?.collect())
}

/// Returns the known names that are most like this one. These probably belong to the same ensemble.
fn witnesses((host, _): &Name) -> Vec<Name> {
    let shared = |other: &str| {
        host.bytes()
            .zip(other.bytes())
            .take_while(|(a, b)| a == b)
            .count()
    };
    let mut others: Vec<_> = known().keys().filter(|it| it.0 != *host).cloned().collect();
    others.sort_by_cached_key(|(other, _)| Reverse(shared(other)));
    others.truncate(WITNESSES);
    others
}

/// Whether one of these lookups succeeds soon. Names of this machine are found without name servers, and do not count.
async fn is_any_found<F>(lookups: impl Iterator<Item = F>) -> bool
where
    F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
{
    let mut running: JoinSet<_> = lookups.collect();
    let is_found = async {
        while let Some(ended) = running.join_next().await {
            if matches!(ended, Ok(Ok(found)) if found.iter().any(|it| !it.ip().is_loopback())) {
                return true;
            }
        }
        false
    };
    timeout(SHORT_PATIENCE, is_found).await.unwrap_or(false)
}

/// Looks up those of the `servers` in the background whose addresses are not known yet.
pub(crate) fn look_up_ahead(servers: &[HostPort]) {
    let is_new = |it: &HostPort| {
        it.host.parse::<IpAddr>().is_err() && !known().contains_key(&(it.host.clone(), it.port))
    };
    for server in servers.iter().filter(|it| is_new(it)) {
        let server = server.clone();
        tokio::spawn(async move {
            tokio::time::sleep(LATER).await;
            if is_new(&server) {
                // An attempt to connect reports a bad name.
                drop(look_up(&server).await);
            }
        });
    }
}

/// Returns the result of the `lookup`, or earlier addresses during an outage. `are_others_found` runs only after a quick failure.
async fn or_known(
    name: Name,
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    are_others_found: impl Future<Output = bool>,
) -> io::Result<Vec<SocketAddr>> {
    let earlier = known().get(&name).cloned();
    let was_late = earlier.as_ref().is_some_and(|it| it.was_late);
    let patience = match IS_UNANSWERED.swap(true, Ordering::Relaxed) || was_late {
        true => SHORT_PATIENCE,
        false => PATIENCE,
    };
    // A late answer serves the next attempt.
    let looked_up = name.clone();
    let running = tokio::spawn(async move {
        let begun = Instant::now();
        let found = lookup.await;
        note(looked_up, &found, begun.elapsed());
        found
    });
    let found = async { running.await.map_err(io::Error::other)? };
    let Some(earlier) = earlier else {
        return found.await;
    };
    match timeout(patience, found).await {
        Ok(found) if !is_outage(&found) => found,
        Ok(failure) if are_others_found.await => {
            known().remove(&name);
            failure
        }
        _ => Ok(earlier.addresses),
    }
}

fn is_outage(found: &io::Result<Vec<SocketAddr>>) -> bool {
    matches!(found, Err(error) if is_outage_of_name_servers(&error.to_string()))
}

fn note(name: Name, found: &io::Result<Vec<SocketAddr>>, took: Duration) {
    if is_outage(found) {
        return;
    }
    IS_UNANSWERED.store(false, Ordering::Relaxed);
    let mut known = known();
    known.remove(&name);
    if let Ok(addresses) = found {
        if known.len() >= MOST {
            known.pop_first();
        }
        let (addresses, was_late) = (addresses.clone(), took >= PATIENCE);
        known.insert(
            name,
            Known {
                addresses,
                was_late,
            },
        );
    }
}

/// Ignores poisoning: no panic can leave the map half changed.
fn known() -> MutexGuard<'static, BTreeMap<Name, Known>> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    const OUTAGE: &str = "Temporary failure in name resolution";

    fn at(port: u16) -> Vec<SocketAddr> {
        vec![([127, 0, 0, 1], port).into()]
    }

    async fn after(host: &str, found: Result<u16, &str>) -> Option<Vec<SocketAddr>> {
        let found = found.map(at).map_err(io::Error::other);
        or_known((host.into(), 1), ready(found), ready(false))
            .await
            .ok()
    }

    #[tokio::test]
    async fn earlier_addresses_outlast_an_outage_but_not_an_unknown_name() {
        assert_eq!(after("gone", Err(OUTAGE)).await, None);
        after("gone", Ok(7)).await;
        assert_eq!(after("gone", Err(OUTAGE)).await, Some(at(7)));
        assert_eq!(after("gone", Err("Name or service not known")).await, None);
        assert_eq!(after("gone", Err(OUTAGE)).await, None);
    }

    #[tokio::test]
    async fn a_name_that_fails_while_others_are_found_is_forgotten() {
        after("stopped", Ok(7)).await;
        let failure = ready(Err(io::Error::other(OUTAGE)));
        let found = or_known(("stopped".into(), 1), failure, ready(true)).await;
        assert_eq!(found.ok(), None);
        assert_eq!(after("stopped", Err(OUTAGE)).await, None);
    }

    #[tokio::test]
    async fn only_the_address_of_another_machine_shows_that_name_servers_answer() {
        let (failure, elsewhere) = (Err(OUTAGE), Ok(vec![([192, 0, 2, 1], 1).into()]));
        for (last, expected) in [(Ok(at(7)), false), (elsewhere, true)] {
            let results = [failure.clone(), last].into_iter();
            let lookups = results.map(|it| ready(it.map_err(io::Error::other)));
            assert_eq!(is_any_found(lookups).await, expected);
        }
    }

    #[tokio::test]
    async fn servers_that_were_never_used_become_known() {
        let (host, port) = ("localhost".to_owned(), 7);
        let name = (host.clone(), port);
        look_up_ahead(&[HostPort { host, port }]);
        let is_known = async {
            while !known().contains_key(&name) {
                tokio::time::sleep(LATER / 10).await;
            }
        };
        timeout(60 * LATER, is_known).await.unwrap();
    }

    #[tokio::test]
    async fn a_slow_lookup_yields_earlier_addresses_and_serves_the_next_attempt() {
        let name = || ("slow".to_owned(), 1);
        after("slow", Ok(7)).await;
        let (answer, lookup) = tokio::sync::oneshot::channel();
        let found = or_known(
            name(),
            async { lookup.await.map_err(io::Error::other) },
            ready(true),
        );
        assert_eq!(found.await.unwrap(), at(7));
        answer.send(at(8)).unwrap();
        tokio::task::yield_now().await;
        assert_eq!(
            or_known(name(), pending(), ready(true)).await.unwrap(),
            at(8)
        );
    }

    #[tokio::test]
    async fn a_name_whose_last_answer_was_late_is_not_awaited_long() {
        let name = || ("late".to_owned(), 1);
        let late = async {
            tokio::time::sleep(PATIENCE).await;
            Ok(at(7))
        };
        or_known(name(), late, ready(true)).await.unwrap();
        assert!(known()[&name()].was_late);
        tokio::select! {
            biased;
            found = or_known(name(), pending(), ready(true)) => assert_eq!(found.unwrap(), at(7)),
            () = async { tokio::time::sleep(PATIENCE / 2).await } => panic!("the lookup is awaited"),
        }
        // A quick answer still finds a server that has moved.
        assert_eq!(after("late", Ok(8)).await, Some(at(8)));
    }
}
