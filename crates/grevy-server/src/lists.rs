//! Fetches lists of revoked certificates over HTTP. They are signed, so HTTPS is not needed.

use crate::sockets;
use std::io::{self, Read as _, Write as _};
use std::net::ToSocketAddrs as _;
use std::time::{Duration, Instant};

/// Time for a connection after the lookup of the name, and then for a whole answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The longest answer, in bytes.
const MAX_ANSWER: u64 = 16 << 20;

/// Asks for the file at an address.
///
/// # Errors
/// The reason why there is no file.
pub fn fetch(address: &str) -> Result<Vec<u8>, String> {
    let rest = address.strip_prefix("http://");
    let rest = rest.ok_or("the address does not begin with http://")?;
    let (host, path) = match rest.find('/') {
        Some(end) => rest.split_at(end),
        None => (rest, "/"),
    };
    if address.bytes().any(|byte| byte <= b' ') {
        return Err("the address has blanks or control characters".to_owned());
    }
    let answer = ask(host, path).map_err(|error| error.to_string())?;
    content(&answer)
}

fn ask(host: &str, path: &str) -> io::Result<Vec<u8>> {
    let has_port = host.rsplit(':').next().is_some_and(|port| {
        port.len() < host.len() && port.bytes().all(|byte| byte.is_ascii_digit())
    });
    let addresses = match has_port {
        true => host.to_socket_addrs(),
        false => (host.trim_matches(['[', ']']), 80).to_socket_addrs(),
    };
    let mut stream = sockets::connect(&addresses?.collect::<Vec<_>>(), PATIENCE)?;
    let end = Instant::now() + PATIENCE;
    let left = || match end.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Err(io::Error::from(io::ErrorKind::TimedOut)),
        left => Ok(left),
    };
    stream.set_write_timeout(Some(left()?))?;
    // Version 1.0 has no answers in pieces.
    let request = format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = Vec::new();
    let mut stream = stream.take(MAX_ANSWER);
    loop {
        stream.get_ref().set_read_timeout(Some(left()?))?;
        let mut part = [0; 8192];
        match stream.read(&mut part) {
            Ok(0) => return Ok(answer),
            Ok(count) => answer.extend_from_slice(&part[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Err(io::ErrorKind::TimedOut.into());
            }
            Err(error) => return Err(error),
        }
    }
}

/// The file in an answer.
fn content(answer: &[u8]) -> Result<Vec<u8>, String> {
    let end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    let end = end.ok_or("the answer is not HTTP, or was cut off")?;
    let head = String::from_utf8_lossy(&answer[..end]);
    let mut status = head.lines().next().unwrap_or_default().splitn(3, ' ');
    match status.nth(1) {
        Some("200") => Ok(answer[end + 4..].to_vec()),
        Some(status) => Err(format!(
            "the answer has the status {}",
            status.escape_debug()
        )),
        None => Err("the answer has no status".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_file_is_fetched_and_other_answers_are_reasons() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}/a.crl", listener.local_addr().unwrap());
        let answers = [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nlist", Ok(b"list".to_vec())),
            (
                "HTTP/1.1 302 Found\r\n\r\n",
                Err("the answer has the status 302"),
            ),
            ("nonsense", Err("the answer is not HTTP, or was cut off")),
        ];
        for (answer, expected) in answers {
            let asked = std::thread::scope(|scope| {
                let server = scope.spawn(|| {
                    let (mut stream, _) = listener.accept().unwrap();
                    let mut request = [0; 512];
                    let count = stream.read(&mut request).unwrap();
                    stream.write_all(answer.as_bytes()).unwrap();
                    String::from_utf8_lossy(&request[..count]).into_owned()
                });
                assert_eq!(fetch(&address), expected.map_err(str::to_owned));
                server.join().unwrap()
            });
            assert!(
                asked.starts_with("GET /a.crl HTTP/1.0\r\nHost: 127.0.0.1:"),
                "{asked}"
            );
        }
        drop(listener);
        fetch(&address).unwrap_err();
        fetch("ldap://127.0.0.1/").unwrap_err();
    }
}
