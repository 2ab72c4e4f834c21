//! Looks up the addresses of servers, and remembers them for an outage of the name servers.
//!
//! A client that loses its connection during such an outage would otherwise lose its session. An answer that a name is unknown
//! ends the memory, because another program may have got its address.

use crate::address::HostPort;
use grevy_proto::address::is_outage_of_name_servers;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::timeout;

/// Time that a lookup has before earlier addresses are used. The system waits five seconds for each name server that is down.
const PATIENCE: Duration = Duration::from_secs(2);
/// Time for a lookup while the one before has had no answer. An attempt to connect may have less time than the first limit.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);
/// Most names to remember.
const MOST: usize = 1024;

/// A host and a port.
type Name = (String, u16);

/// The result of a name's last successful lookup.
struct Known {
    addresses: Vec<SocketAddr>,
    /// The time that the next lookup has.
    patience: Duration,
}

static KNOWN: Mutex<BTreeMap<Name, Known>> = Mutex::new(BTreeMap::new());

/// Returns the addresses of a server.
pub(crate) async fn look_up(server: &HostPort) -> io::Result<Vec<SocketAddr>> {
    let name = (server.host.clone(), server.port);
    let lookup = tokio::net::lookup_host(name.clone());
    or_known(name, async { Ok(lookup.await?.collect()) }).await
}

async fn or_known(
    name: Name,
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    let earlier = known().get_mut(&name).map(|known| {
        let patience = std::mem::replace(&mut known.patience, SHORT_PATIENCE);
        (known.addresses.clone(), patience)
    });
    // A late answer serves the next attempt.
    let running = tokio::spawn(async move {
        let found = lookup.await;
        note(name, &found);
        found
    });
    let found = async { running.await.map_err(io::Error::other)? };
    let Some((earlier, patience)) = earlier else {
        return found.await;
    };
    match timeout(patience, found).await {
        Ok(found) if !is_outage(&found) => found,
        _ => Ok(earlier),
    }
}

fn is_outage(found: &io::Result<Vec<SocketAddr>>) -> bool {
    matches!(found, Err(error) if is_outage_of_name_servers(&error.to_string()))
}

fn note(name: Name, found: &io::Result<Vec<SocketAddr>>) {
    let mut known = known();
    match found {
        Ok(addresses) => {
            if known.len() >= MOST && !known.contains_key(&name) {
                known.pop_first();
            }
            let (addresses, patience) = (addresses.clone(), PATIENCE);
            known.insert(
                name,
                Known {
                    addresses,
                    patience,
                },
            );
        }
        Err(_) if is_outage(found) => {}
        Err(_) => drop(known.remove(&name)),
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
        or_known((host.into(), 1), ready(found)).await.ok()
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
    async fn a_slow_lookup_yields_earlier_addresses_and_serves_the_next_attempt() {
        let name = || ("slow".to_owned(), 1);
        after("slow", Ok(7)).await;
        let (answer, lookup) = tokio::sync::oneshot::channel();
        let found = or_known(name(), async { lookup.await.map_err(io::Error::other) });
        assert_eq!(found.await.unwrap(), at(7));
        answer.send(at(8)).unwrap();
        tokio::task::yield_now().await;
        assert_eq!(or_known(name(), pending()).await.unwrap(), at(8));
    }
}
