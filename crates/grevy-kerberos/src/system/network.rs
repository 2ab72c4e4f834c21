//! Requests to KDCs, by UDP and TCP.

use super::{now, seed};
use crate::conf::Conf;
use crate::conf::Kdc;
use crate::messages::Failure;
use crate::tickets::Kdcs;
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::Instant;

/// Time for all requests of one ticket, not counting lookups of names. A KDC that has answered always gets one try for the next request.
const PATIENCE: Duration = Duration::from_secs(10);

/// Time that a KDC has for its answer, before the next one is asked. Doubles with each round, up to
/// [`PATIENCE`].
const FIRST_WAIT: Duration = Duration::from_secs(1);

/// Time for which further tickets take the route of an earlier one. A server that starts needs a ticket for each other one.
const ROUTE_LIFE: Duration = Duration::from_secs(60);

/// Longest answer, in bytes.
const MAX_ANSWER: usize = 1 << 20;

/// The code of a KDC whose answer does not fit into a datagram.
const TOO_LONG: i64 = 52;

/// The code of a KDC that cannot serve at present, for example without its database. Another KDC may.
const UNAVAILABLE: i64 = 29;

/// The KDCs in `krb5.conf`, until a deadline.
pub struct Network<'a> {
    conf: &'a Conf,
    deadline: Instant,
    look_up: fn(&Kdc) -> io::Result<Vec<SocketAddr>>,
    routes: Routes,
}

/// The routes by realm.
pub(super) type Routes = BTreeMap<String, Route>;

/// The way to a realm's KDCs. A request begins with the address, protocol and wait of the last answer.
#[derive(Debug)]
pub(super) struct Route {
    found: Instant,
    kdcs: Vec<(Kdc, io::Result<Vec<SocketAddr>>)>,
    by_udp: bool,
    wait: Duration,
}

impl<'a> Network<'a> {
    /// Begins the time for one ticket.
    pub fn new(conf: &'a Conf) -> Self {
        Self {
            conf,
            deadline: Instant::now() + PATIENCE,
            look_up: |kdc| Ok((&*kdc.host, kdc.port).to_socket_addrs()?.collect()),
            routes: Routes::new(),
        }
    }

    /// Like [`Network::new`], with the routes of an earlier ticket.
    pub(super) fn along(conf: &'a Conf, mut routes: Routes) -> Self {
        routes.retain(|_, route| route.found.elapsed() < ROUTE_LIFE);
        Self {
            routes,
            ..Self::new(conf)
        }
    }

    pub(super) fn into_routes(self) -> Routes {
        self.routes
    }
}

impl Kdcs for Network<'_> {
    fn now(&self) -> Time {
        now()
    }

    fn seed(&mut self) -> [u8; 32] {
        seed()
    }

    fn ask(&mut self, realm: &str, request: &[u8]) -> Result<Vec<u8>, String> {
        let route = self.routes.entry(realm.into()).or_insert_with(|| {
            let start = Instant::now();
            let with_addresses = |kdc| {
                let addresses = (self.look_up)(&kdc);
                (kdc, addresses)
            };
            let kdcs = self.conf.kdcs(realm).into_iter();
            let kdcs = kdcs.map(with_addresses).collect();
            // Slow name servers must not use up the time of the KDCs.
            self.deadline += start.elapsed();
            Route {
                found: Instant::now(),
                kdcs,
                by_udp: true,
                wait: FIRST_WAIT,
            }
        });
        let kdcs = &mut route.kdcs;
        let mut failures = vec![String::new(); kdcs.len()];
        let mut wait = route.wait;
        let is_short = request.len() <= self.conf.udp_limit;
        let mut by_udp = is_short && route.by_udp;
        loop {
            let mut is_hopeless = true;
            for (kdc_index, (kdc, addresses)) in kdcs.iter_mut().enumerate() {
                let failure = &mut failures[kdc_index];
                let addresses = match addresses {
                    Ok(addresses) => addresses,
                    Err(error) => {
                        *failure = format!("{kdc}: {error}");
                        continue;
                    }
                };
                for (address_index, address) in addresses.iter().enumerate() {
                    let limit = self.deadline.min(Instant::now() + wait);
                    let answer = match by_udp {
                        true => ask_by_udp(*address, request, limit),
                        false => ask_by_tcp(*address, request, limit),
                    };
                    let answer = match answer {
                        Ok(answer) if by_udp && is_failure(&answer, TOO_LONG) => {
                            ask_by_tcp(*address, request, self.deadline)
                        }
                        answer => answer,
                    };
                    match answer {
                        Ok(answer) if is_failure(&answer, UNAVAILABLE) => {
                            *failure = format!("{kdc}: says that it is unavailable");
                        }
                        Ok(answer) => {
                            self.deadline = self.deadline.max(Instant::now() + wait);
                            addresses.rotate_left(address_index);
                            kdcs.rotate_left(kdc_index);
                            (route.by_udp, route.wait) = (by_udp, wait);
                            return Ok(answer);
                        }
                        Err(error) => {
                            is_hopeless &= !is_silence(&error);
                            *failure = format!("{kdc}: {}", describe(&error));
                        }
                    }
                }
            }
            // If each KDC failed at once, another round would hardly help.
            if (is_hopeless && !by_udp) || Instant::now() >= self.deadline {
                let advice = "correct kdc in the section [realms] of krb5.conf, or start the KDC";
                return Err(format!("{}; {advice}", failures.join(", ")));
            }
            by_udp = is_short && !by_udp;
            wait = (wait * 2).min(PATIENCE);
        }
    }
}

fn is_failure(answer: &[u8], code: i64) -> bool {
    Failure::read(answer).is_ok_and(|failure| failure.code == code)
}

fn describe(error: &io::Error) -> String {
    match is_silence(error) {
        true => "no answer in time".into(),
        false => format!("{error}"),
    }
}

fn is_silence(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut
    )
}

/// Returns the time until the limit, which must not be over.
fn left(limit: Instant) -> io::Result<Duration> {
    let left = limit.saturating_duration_since(Instant::now());
    match left.is_zero() {
        true => Err(io::ErrorKind::TimedOut.into()),
        false => Ok(left),
    }
}

fn ask_by_udp(kdc: SocketAddr, request: &[u8], limit: Instant) -> io::Result<Vec<u8>> {
    let any = match kdc {
        SocketAddr::V4(_) => "0.0.0.0:0",
        SocketAddr::V6(_) => "[::]:0",
    };
    let socket = UdpSocket::bind(any)?;
    socket.connect(kdc)?;
    socket.send(request)?;
    socket.set_read_timeout(Some(left(limit)?))?;
    let mut answer = vec![0; 1 << 16];
    let len = socket.recv(&mut answer)?;
    answer.truncate(len);
    Ok(answer)
}

fn ask_by_tcp(kdc: SocketAddr, request: &[u8], limit: Instant) -> io::Result<Vec<u8>> {
    let mut socket = TcpStream::connect_timeout(&kdc, left(limit)?)?;
    let len = u32::try_from(request.len()).map_err(io::Error::other)?;
    socket.set_write_timeout(Some(left(limit)?))?;
    socket.write_all(&[&len.to_be_bytes(), request].concat())?;
    let mut answer = Vec::new();
    let mut buffer = vec![0; 1 << 12];
    loop {
        if let Some((len, rest)) = answer.split_first_chunk() {
            let len = u32::from_be_bytes(*len) as usize;
            if len > MAX_ANSWER {
                return Err(io::Error::other("the answer is too long"));
            }
            if rest.len() >= len {
                return Ok(rest[..len].to_vec());
            }
        }
        socket.set_read_timeout(Some(left(limit)?))?;
        match socket.read(&mut buffer)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            len => answer.extend_from_slice(&buffer[..len]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use core::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    #[test]
    fn a_name_is_looked_up_once_and_takes_no_time_from_the_kdc() {
        static LOOKUPS: AtomicUsize = AtomicUsize::new(0);
        let conf = Conf::default();
        let mut network = Network::new(&conf);
        network.look_up = |_| {
            LOOKUPS.fetch_add(1, SeqCst);
            Ok(vec![testing::listen(testing::Kdc::new("EX", now()))?])
        };
        let deadline = network.deadline;
        for _ in 0..3 {
            network.ask("EX", b"request").expect("an answer");
        }
        assert_eq!(LOOKUPS.load(SeqCst), 1);
        assert!(network.deadline > deadline);
    }

    #[test]
    fn an_answer_leaves_the_next_request_time_for_one_try() {
        let conf = Conf::default();
        let mut network = Network::new(&conf);
        network.look_up = |_| Ok(vec![testing::listen(testing::Kdc::new("EX", now()))?]);
        network.ask("EX", b"request").expect("an answer");
        let (start, slow) = (Instant::now(), PATIENCE * 2);
        network.routes.get_mut("EX").expect("a route").wait = slow;
        network.ask("EX", b"request").expect("an answer");
        assert!(network.deadline >= start + slow);
    }

    /// The system refuses this address at once: it belongs to an interface, which is not named.
    #[test]
    fn a_kdc_without_a_route_is_given_up_at_once() {
        let conf = "[realms]\nEXAMPLE = {\n kdc = [fe80::1]:88\n}\n";
        let conf = Conf::parse(conf).expect("good");
        let deadline = Instant::now() + PATIENCE;
        let mut network = Network::new(&conf);
        let error = network.ask("EXAMPLE", b"request").expect_err("no route");
        assert!(error.contains("fe80::1"), "{error}");
        assert!(Instant::now() < deadline);
    }
}
