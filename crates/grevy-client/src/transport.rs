//! Streams of bytes to servers: over TCP, or in a way of the caller's choice.

use crate::address::HostPort;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Time that one address of a name has before the next one is tried, too.
const HEAD_START: Duration = Duration::from_millis(100);

/// A stream of bytes to a server. Every type that reads and writes bytes is one.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A stream that is being opened. It is dropped if opening takes too long.
pub type Opening = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send>>;

/// Servers that are being looked up.
pub type Finding = Pin<Box<dyn Future<Output = io::Result<Vec<HostPort>>> + Send>>;

/// A way to open streams to servers, for example through a proxy, over Unix sockets or in memory.
/// TLS, if it is set, runs over these streams.
///
/// This transport looks up names by its own rules:
///
/// ```
/// use grevy_client::{Connector, Error, HostPort, Opening, Stream, Tcp, Transport};
/// use std::io;
///
/// /// Forwards `zk-1`, `zk-2` and so on to ports of this machine.
/// #[derive(Debug)]
/// struct Forwarded;
///
/// impl Transport for Forwarded {
///     fn open(&self, server: &HostPort) -> Opening {
///         let number = server.host.strip_prefix("zk-").and_then(|n| n.parse::<u16>().ok());
///         match number {
///             Some(number) => Tcp.open(&HostPort {
///                 host: "127.0.0.1".to_owned(),
///                 port: 40_000 + number,
///             }),
///             None => Box::pin(async { Err(io::Error::other("no such server")) }),
///         }
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let connector = Connector::new("elsewhere:2181")?
///     .transport(Forwarded)
///     .connect_timeout(std::time::Duration::from_millis(50));
/// let error = connector.connect().await.unwrap_err();
/// assert!(error.to_string().contains("elsewhere:2181: no such server"), "{error}");
/// # Ok(())
/// # }
/// ```
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Starts to open a stream to a server. After an error, the client tries another server.
    fn open(&self, server: &HostPort) -> Opening;

    /// As [`open`](Self::open), for the next attempt with the same server: `attempt` grows by one
    /// each time. [`Tcp`] begins with another address each time, if the server's name has several.
    fn open_next(&self, server: &HostPort, attempt: usize) -> Opening {
        let _ = attempt;
        self.open(server)
    }

    /// As [`open_next`](Self::open_next), with what earlier attempts have reached. Sessions call this. A transport that
    /// passes its work on to [`Tcp`] should also pass this call on.
    fn open_in_turn(&self, server: &HostPort, turn: Turn) -> Opening {
        self.open_next(server, turn.attempt)
    }

    /// Tells of the servers that the client may need later. The client calls this in its runtime, at its start and each time it has connected.
    fn expect(&self, servers: &[HostPort]) {
        let _ = servers;
    }

    /// Looks up the servers of a DNS service, which `dns-srv://service` in a connection string names.
    /// The client does so at first, each minute, and when no server can be reached.
    ///
    /// Asks the system's name servers for SRV records, unless the transport has another way.
    fn find_servers(&self, service: &str) -> Finding {
        Box::pin(crate::dns::find(service.to_owned()))
    }
}

/// A session's place among the addresses of one server's name. Clones share the address that was reached last.
#[derive(Debug, Clone)]
pub struct Turn {
    attempt: usize,
    reached: Arc<Mutex<Option<SocketAddr>>>,
}

impl Turn {
    pub(crate) fn new(attempt: usize) -> Self {
        Self {
            attempt,
            reached: Arc::default(),
        }
    }

    /// Returns the turn for the next attempt.
    pub(crate) fn advance(&mut self) -> Self {
        self.attempt += 1;
        self.clone()
    }

    /// Ignores poisoning: no panic can leave the address half changed.
    fn reached(&self) -> MutexGuard<'_, Option<SocketAddr>> {
        self.reached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// TCP to the first address of the server's name that answers. The next address is tried after a
/// moment, so that one that does not answer costs no more than that. A session's next attempt begins behind
/// the address that it reached last, because a server may accept connections and not answer requests.
///
/// While the name servers give no answer, the addresses of the process's last lookup are used. For that, the names of all servers are
/// looked up a second after the client's start.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tcp;

impl Tcp {
    /// Returns the addresses of a server, as a connection finds them. Needs a tokio runtime.
    ///
    /// # Errors
    ///
    /// If the name is unknown, or the name servers fail and no earlier addresses are known.
    pub async fn look_up(server: &HostPort) -> io::Result<Vec<SocketAddr>> {
        crate::names::look_up(server).await
    }

    /// Returns a transport to the first of these addresses that answers. It looks up no name; TLS still checks the server's name.
    pub fn at(addresses: Vec<SocketAddr>) -> impl Transport {
        At(addresses)
    }
}

/// TCP to addresses that are known already.
#[derive(Debug)]
struct At(Vec<SocketAddr>);

impl Transport for At {
    fn open(&self, server: &HostPort) -> Opening {
        self.open_in_turn(server, Turn::new(random()))
    }

    fn open_in_turn(&self, _: &HostPort, turn: Turn) -> Opening {
        Box::pin(dial(self.0.clone(), turn))
    }
}

impl Transport for Tcp {
    fn expect(&self, servers: &[HostPort]) {
        crate::names::look_up_ahead(servers);
    }

    fn open(&self, server: &HostPort) -> Opening {
        self.open_next(server, random())
    }

    fn open_next(&self, server: &HostPort, attempt: usize) -> Opening {
        self.open_in_turn(server, Turn::new(attempt))
    }

    fn open_in_turn(&self, server: &HostPort, turn: Turn) -> Opening {
        let server = server.clone();
        Box::pin(async move { dial(crate::names::look_up(&server).await?, turn).await })
    }
}

/// Returns a random number for the first attempt, so that no address always comes first.
pub(crate) fn random() -> usize {
    // Half of the range, so that later attempts cannot overflow.
    usize::try_from(RandomState::new().hash_one(0) >> 33).unwrap_or_default()
}

/// Connects to the first of the addresses that answers.
async fn dial(addresses: Vec<SocketAddr>, turn: Turn) -> io::Result<Box<dyn Stream>> {
    // Counting attempts is not enough: all dead addresses before a frozen server lead to that server.
    let start = match turn.reached().take() {
        Some(last) => addresses.iter().filter(|it| **it <= last).count(),
        None => turn.attempt,
    };
    let connect = |address| -> Attempt<_> {
        Box::pin(async move { Ok((address, TcpStream::connect(address).await?)) })
    };
    let (address, stream) = first(in_turn(addresses, start).into_iter().map(connect)).await?;
    *turn.reached() = Some(address);
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// Returns the addresses in the order for this attempt: each attempt begins one further. Name servers
/// may list addresses in another order each time.
fn in_turn<T: Ord>(mut addresses: Vec<T>, attempt: usize) -> Vec<T> {
    addresses.sort_unstable();
    let first = attempt.checked_rem(addresses.len()).unwrap_or_default();
    addresses.rotate_left(first);
    addresses
}

type Attempt<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Returns the first success. The next attempt begins when one fails, or has had its head start;
/// then they go on side by side. Source: RFC 8305.
async fn first<T>(mut attempts: impl Iterator<Item = Attempt<T>>) -> io::Result<T> {
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    let mut running = Vec::new();
    loop {
        running.extend(attempts.next());
        if running.is_empty() {
            return Err(failure);
        }
        let done = std::future::poll_fn(|context| poll_any(&mut running, context));
        match timeout(HEAD_START, done).await {
            Ok(Ok(success)) => return Ok(success),
            Ok(Err(error)) => failure = error,
            Err(_) => {}
        }
    }
}

/// Removes an attempt that has ended, and returns its result.
fn poll_any<T>(running: &mut Vec<Attempt<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
    let mut at = 0;
    while let Some(attempt) = running.get_mut(at) {
        if let Poll::Ready(result) = attempt.as_mut().poll(context) {
            drop(running.swap_remove(at));
            return Poll::Ready(result);
        }
        at += 1;
    }
    Poll::Pending
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[test]
    fn each_attempt_begins_with_another_address() {
        let lists = [(7, vec![1, 2, 3]), (8, vec![3, 1, 2]), (9, vec![2, 3, 1])];
        let order = lists.map(|(attempt, list)| in_turn(list, attempt));
        assert_eq!(order, [[2, 3, 1], [3, 1, 2], [1, 2, 3]]);
        assert!(in_turn(Vec::<u8>::new(), 5).is_empty());
    }

    #[tokio::test]
    async fn an_address_that_does_not_answer_does_not_hide_the_others() {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let attempts: [Attempt<u32>; 3] = [
            Box::pin(pending()),
            Box::pin(ready(Err(refused()))),
            Box::pin(ready(Ok(3))),
        ];
        assert_eq!(first(attempts.into_iter()).await.expect("one answers"), 3);
        let attempts: [Attempt<u32>; 1] = [Box::pin(ready(Err(refused())))];
        let error = first(attempts.into_iter()).await.expect_err("none answers");
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn dead_addresses_do_not_lead_back_to_the_server_reached_last() {
        let mut sockets = [(); 4].map(|()| {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            (socket.local_addr().unwrap(), socket)
        });
        sockets.sort_by_key(|(address, _)| *address);
        let addresses: Vec<_> = sockets.iter().map(|(address, _)| *address).collect();
        let [_dead, _also_dead, third, fourth] = sockets;
        let [third, fourth] = [third, fourth].map(|(_, socket)| socket.listen(8).unwrap());
        let mut turn = Turn::new(3);
        for expected in [&third, &fourth, &third, &fourth] {
            let _stream = dial(addresses.clone(), turn.advance()).await.unwrap();
            let accepted = timeout(Duration::from_secs(10), expected.accept()).await;
            assert!(accepted.is_ok(), "{expected:?} was not reached");
        }
    }
}
