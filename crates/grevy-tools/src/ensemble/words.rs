//! Sends four-letter words to servers.

use super::members::ServerAddress;
use super::server::NoReport;
use crate::exit::Failure;
use crate::znodes::connection::Session;
use grevy_client::blocking::Thread;
use grevy_client::{Connector, Tcp, Tls};
use grevy_proto::HostPort;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

/// The way to ask servers.
pub struct Words {
    timeout: Duration,
    tls: Option<Tls>,
}

impl Words {
    /// Asks with the options of a session. No answer may take longer than `timeout`, which begins after the lookup of the name.
    pub fn new(session: &Session, timeout: Duration) -> Result<Self, Failure> {
        Ok(Self {
            timeout,
            tls: session.tls()?,
        })
    }

    /// Asks without TLS.
    pub fn without_tls(timeout: Duration) -> Self {
        Self { timeout, tls: None }
    }

    /// Sends a word to a server and returns the answer.
    pub fn ask(&self, server: &HostPort, word: &str) -> Result<String, NoReport> {
        // Looks up the name first, so that slow name servers do not make a server count as down.
        let found = (&*server.host, server.port)
            .to_socket_addrs()
            .map_err(|error| NoReport::Down(format!("cannot look up {}: {error}", server.host)))?;
        let answer = self
            .exchange(server, found.collect(), word)
            .map_err(|error| NoReport::Down(reason(&error)))?;
        match answer.contains("is not executed because it is not in the whitelist") {
            true => Err(NoReport::Refused(format!(
                "add {word} to 4lw.commands.whitelist in its zoo.cfg"
            ))),
            false => Ok(answer),
        }
    }

    /// Sends a word to all servers at the same time. Returns their answers in the same order.
    pub fn ask_all(&self, members: &[ServerAddress], word: &str) -> Vec<Result<String, NoReport>> {
        each(members, |member| self.ask(&member.address, word))
    }

    fn exchange(
        &self,
        server: &HostPort,
        found: Vec<SocketAddr>,
        word: &str,
    ) -> io::Result<String> {
        let connector = Connector::new(&server.to_string()).map_err(io::Error::other)?;
        let mut connector = connector.transport(Tcp::at(found));
        if let Some(tls) = &self.tls {
            connector = connector.tls(tls.clone());
        }
        let end = Instant::now() + self.timeout;
        let answer = Thread::start()?.wait_until(end, connector.ask(word));
        answer.unwrap_or_else(|| Err(ErrorKind::TimedOut.into()))
    }
}

/// Asks all servers at the same time. Returns their answers in the same order.
pub fn each<T: Send>(
    members: &[ServerAddress],
    ask: impl Fn(&ServerAddress) -> Result<T, NoReport> + Sync,
) -> Vec<Result<T, NoReport>> {
    let ask = &ask;
    std::thread::scope(|scope| {
        let asked: Vec<_> = members
            .iter()
            .map(|member| scope.spawn(move || ask(member)))
            .collect();
        let crashed = |_| Err(NoReport::Unclear("the request crashed".to_owned()));
        let answers = asked.into_iter().map(|thread| thread.join());
        answers
            .map(|answer| answer.unwrap_or_else(crashed))
            .collect()
    })
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        ErrorKind::TimedOut => "no answer in time".to_owned(),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    #[test]
    fn a_word_goes_to_the_address_found_before() {
        let [named, found] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let server = named.local_addr().unwrap().to_string().parse().unwrap();
        let addresses = vec![found.local_addr().unwrap()];
        std::thread::spawn(move || {
            let (mut client, _) = found.accept().unwrap();
            client.read_exact(&mut [0; 4]).unwrap();
            client.write_all(b"imok").unwrap();
        });
        let words = Words::without_tls(Duration::from_secs(10));
        assert_eq!(words.exchange(&server, addresses, "ruok").unwrap(), "imok");
    }
}
