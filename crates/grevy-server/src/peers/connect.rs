//! Connects to another server, at the first of its addresses that answers.

use super::reach::Addresses;
use grevy_proto::HostPort;
use grevy_proto::address::is_outage_of_name_servers;
use socket2::{SockRef, TcpKeepalive};
use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Looks up the names, tries all addresses at once and keeps the first connection.
///
/// # Errors
/// The last error, with its address, if no address answers within `limit` after its lookup.
pub async fn connect(addresses: &[HostPort], limit: Duration) -> io::Result<TcpStream> {
    let tries = addresses.iter().map(|address| {
        let lookup = tokio::net::lookup_host((address.host.to_string(), address.port));
        connect_to(address.clone(), lookup, limit)
    });
    let stream = first_of(tries).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Time after which other addresses are tried beside the first ones.
const HEAD_START: Duration = Duration::from_millis(500);

/// Pause before another attempt at first addresses that have refused.
const AFTER_REFUSAL: Duration = Duration::from_millis(100);

/// Connects like [`connect`], and later also tries the less likely addresses.
///
/// # Errors
/// That of the first addresses, if no address answers within `limit`.
pub async fn connect_to_any(addresses: &Addresses, limit: Duration) -> io::Result<TcpStream> {
    let first = async |pause| {
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }
        connect(&addresses.first, limit).await
    };
    let then = async {
        tokio::time::sleep(HEAD_START).await;
        connect(&addresses.then, limit).await
    };
    let (mut attempt, mut then) = (pin!(first(None)), pin!(then));
    let (mut are_more, mut refusal) = (!addresses.then.is_empty(), None);
    loop {
        tokio::select! {
            biased;
            done = &mut attempt => match done {
                // A leader may open its port late, and the other addresses may be silent.
                Err(error) if are_more && error.kind() == io::ErrorKind::ConnectionRefused => {
                    refusal = Some(error);
                    attempt.set(first(Some(AFTER_REFUSAL)));
                }
                Err(error) if are_more => return then.await.map_err(|_| error),
                done => return done,
            },
            done = &mut then, if are_more => match (done, refusal.take()) {
                (Ok(stream), _) => return Ok(stream),
                (Err(_), Some(refusal)) => return Err(refusal),
                (Err(_), None) => are_more = false,
            },
        }
    }
}

/// A name got no answer from the name servers. Holds the whole message.
#[derive(Debug)]
pub(super) struct NoNameServer(String);

impl fmt::Display for NoNameServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NoNameServer {}

/// Number of the system's probes that may go unanswered.
const PROBES: u32 = 3;
/// Shortest limit that the system's probes allow: they are whole seconds apart.
pub(super) const SHORTEST_SILENCE: Duration = Duration::from_secs(6);
/// Longest limit that the system's probes allow: Linux sends the first one within 32,767 s.
const LONGEST_SILENCE: Duration = Duration::from_secs(2 * 32_767);

/// Has the system probe whether the machine at the other end still exists, for connections that may
/// be silent for long. Returns the time after which it counts as gone: `silence`, unless that is
/// too short or too long. On Linux, bytes that cannot be delivered for that time end the connection, too.
///
/// # Errors
/// If the system refuses.
pub fn probe(stream: &TcpStream, silence: Duration) -> io::Result<Duration> {
    let silence = silence.clamp(SHORTEST_SILENCE, LONGEST_SILENCE);
    // The system drops parts of seconds, and would give up before the other end does.
    let seconds = (silence + Duration::from_millis(999)).as_secs();
    let interval = (seconds / 2).div_ceil(PROBES.into());
    let probes = TcpKeepalive::new()
        .with_time(Duration::from_secs(seconds - interval * u64::from(PROBES)))
        .with_interval(Duration::from_secs(interval))
        .with_retries(PROBES);
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&probes)?;
    // No probes are sent while bytes wait for their acknowledgement.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(silence))?;
    Ok(silence)
}

/// Time for looking up a name. The system waits five seconds for each name server that is down, which is all of `cnxTimeout`.
const LOOKUP: Duration = Duration::from_secs(30);

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let done = tokio::time::timeout(limit, work).await;
    done.map_err(|_| io::ErrorKind::TimedOut)?
}

async fn connect_to(
    address: HostPort,
    lookup: impl Future<Output = io::Result<impl Iterator<Item = SocketAddr>>>,
    limit: Duration,
) -> io::Result<TcpStream> {
    let found = within(LOOKUP.max(limit), lookup).await;
    let found: Vec<SocketAddr> = found
        .map_err(|error| {
            let text = format!("{} cannot be looked up: {error}", address.host);
            match error.kind() == io::ErrorKind::TimedOut || is_outage_of_name_servers(&text) {
                true => io::Error::new(error.kind(), NoNameServer(text)),
                false => io::Error::new(error.kind(), text),
            }
        })?
        .collect();
    let connect = move |found: SocketAddr| {
        let address = address.clone();
        async move {
            let connected = within(limit, TcpStream::connect(found)).await;
            connected.map_err(|error| match found.to_string() == address.to_string() {
                true => at(&address.to_string(), &error),
                false => at(&format!("{address} ({found})"), &error),
            })
        }
    };
    first_of(found.into_iter().map(connect)).await
}

/// Adds the address to an error, because the system does not name it.
fn at(address: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{address}: {error}"))
}

/// Returns the first success, and ends the other attempts.
async fn first_of<T: Send + 'static>(
    tries: impl Iterator<Item = impl Future<Output = io::Result<T>> + Send + 'static>,
) -> io::Result<T> {
    let mut running: JoinSet<io::Result<T>> = tries.collect();
    let mut last = io::Error::other("the server has no address");
    while let Some(ended) = running.join_next().await {
        match ended.map_err(io::Error::other).flatten() {
            Ok(done) => return Ok(done),
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    fn address(text: &str) -> HostPort {
        text.parse().unwrap()
    }

    #[tokio::test]
    async fn less_likely_addresses_are_tried_after_the_first() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let somebody = address(&listener.local_addr().unwrap().to_string());
        let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
        let nobody = address(&nobody.unwrap().to_string());
        let limit = Duration::from_secs(60);
        let mut addresses = Addresses {
            first: vec![nobody.clone()],
            then: vec![somebody.clone()],
        };
        let stream = connect_to_any(&addresses, limit).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap().port(), somebody.port);
        addresses.then = vec![address("host.invalid:1")];
        let error = connect_to_any(&addresses, limit).await.unwrap_err();
        assert!(
            error.to_string().starts_with(&nobody.to_string()),
            "{error}"
        );
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_silent_second_address_does_not_delay_a_port_that_opens_late() {
        // Linux drops further attempts while the queue of a listener is full.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        SockRef::from(&silent).listen(0).unwrap();
        let _queued = std::net::TcpStream::connect(silent.local_addr().unwrap()).unwrap();
        let late = crate::sockets::open(([127, 0, 0, 1], 0).into(), false).unwrap();
        let place = late.local_addr().unwrap().as_socket().unwrap();
        let addresses = Addresses {
            first: vec![address(&place.to_string())],
            then: vec![address(&silent.local_addr().unwrap().to_string())],
        };
        let open = async {
            tokio::time::sleep(HEAD_START).await;
            late.listen(1).unwrap();
        };
        let (stream, ()) = tokio::join!(connect_to_any(&addresses, LOOKUP), open);
        assert_eq!(stream.unwrap().peer_addr().unwrap(), place);
    }

    #[tokio::test]
    async fn an_unknown_name_is_no_outage_of_the_name_servers() {
        for (error, expected) in [
            (
                io::Error::other("Temporary failure in name resolution"),
                true,
            ),
            (io::ErrorKind::TimedOut.into(), true),
            (io::Error::other("Name or service not known"), false),
        ] {
            let lookup = async { Err::<std::iter::Empty<_>, _>(error) };
            let error = connect_to(address("zk1:1"), lookup, LOOKUP)
                .await
                .unwrap_err();
            assert_eq!(error.get_ref().unwrap().is::<NoNameServer>(), expected);
        }
    }

    #[tokio::test]
    async fn probes_are_accepted_for_any_sync_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap());
        let stream = stream.await.unwrap();
        for (seconds, expected) in [(1, 6), (10, 10), (90_000, 65_534)] {
            let silence = probe(&stream, Duration::from_secs(seconds)).unwrap();
            assert_eq!(silence.as_secs(), expected);
            let socket = SockRef::from(&stream);
            let probing = socket.tcp_keepalive_interval().unwrap() * PROBES;
            assert_eq!(socket.tcp_keepalive_time().unwrap() + probing, silence);
            #[cfg(target_os = "linux")]
            assert_eq!(socket.tcp_user_timeout().unwrap(), Some(silence));
        }
    }

    #[tokio::test]
    async fn the_address_that_answers() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
        let nobody = address(&nobody.unwrap().to_string());
        let limit = Duration::from_secs(60);
        let both = [nobody.clone(), address(&format!("localhost:{port}"))];
        let stream = connect(&both, limit).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap().port(), port);
        let refused = connect(&both[..1], limit).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        let text = refused.to_string();
        assert!(text.starts_with(&format!("{nobody}: ")), "{text}");
        // A name is logged with its address.
        let named = address(&format!("localhost:{}", nobody.port));
        let text = connect(&[named], limit).await.unwrap_err().to_string();
        let found = format!("localhost:{} (127.0.0.1:{0}): ", nobody.port);
        let found_v6 = format!("localhost:{} ([::1]:{0}): ", nobody.port);
        let told = text.starts_with(&found) || text.starts_with(&found_v6);
        assert!(told, "{text}");
        assert!(connect(&[], limit).await.is_err());
        let unknown = connect(&[address("host.invalid:1")], limit).await;
        let text = unknown.unwrap_err().to_string();
        assert!(
            text.starts_with("host.invalid cannot be looked up"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn a_lookup_that_takes_longer_than_the_limit_still_connects() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let found = listener.local_addr().unwrap();
        let limit = Duration::from_millis(500);
        let lookup = async {
            tokio::time::sleep(limit * 11 / 10).await;
            Ok([found].into_iter())
        };
        let (host, port) = ("zk1".into(), found.port());
        let stream = connect_to(HostPort { host, port }, lookup, limit).await;
        assert_eq!(stream.unwrap().peer_addr().unwrap(), found);
    }
}
