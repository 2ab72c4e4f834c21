//! Questions to the admin servers of other members, for what the four-letter words there do not tell.

use super::addresses::elsewhere;
use super::port::Port;
use super::{Among, LONGEST_LIST};
use crate::config::AdminServer;
use crate::parts::Parts;
use grevy_proto::HostPort;
use grevy_proto::membership::Member;
use serde_json::Value;

/// The admin server of another member.
pub(super) struct AdminPort {
    port: Port,
    /// The path of its commands.
    commands: String,
}

impl AdminPort {
    /// Looks up the member's host.
    ///
    /// # Errors
    /// The reason why the member cannot be asked there.
    pub(super) fn find(parts: &Parts, among: Among<'_>, member: &Member) -> Result<Self, String> {
        let server = parts.config.administration.server.as_ref();
        let find = |member: &Member| admin_address(server, among.mine(), member);
        let (address, commands) = find(member)?;
        let address = among.unshared(address, |other| Some(find(other).ok()?.0))?;
        let address = elsewhere(address, server.map(|it| &it.listen))?;
        Ok(Self {
            port: Port::find(address)?,
            commands: commands.to_owned(),
        })
    }

    /// Returns the answer to an admin command, which must have this `key`.
    ///
    /// # Errors
    /// The reason why the server does not tell.
    pub(super) fn ask(&self, command: &str, key: &str) -> Result<Value, String> {
        let Self { port, commands } = self;
        let place = format!("{commands}/{command}");
        let request = format!("GET {place} HTTP/1.0\r\nHost: {port}\r\n\r\n");
        let answer = port.exchange(request.as_bytes(), LONGEST_LIST);
        let answer = answer.map_err(|error| format!("http://{port}{place}: {error}"))?;
        body(&answer)
            .filter(|facts| facts.get(key).is_some())
            .ok_or_else(|| format!("http://{port}{place} does not tell"))
    }
}

/// Returns the address of a member's admin server, and the path of its commands. Servers on other
/// hosts have the same settings for it as this one.
fn admin_address<'a>(
    server: Option<&'a AdminServer>,
    mine: Option<&Member>,
    member: &Member,
) -> Result<(HostPort, &'a str), String> {
    let server =
        server.ok_or("this server has no admin port, so that of the other is not known")?;
    if server.tls.as_ref().is_some_and(|tls| !tls.accepts_plain) {
        return Err("its admin port takes HTTPS alone".to_owned());
    }
    if server.listen.port == 0 {
        return Err(
            "each server has a free port for its admin server (admin.serverPort=0)".to_owned(),
        );
    }
    let host = |member: &Member| member.addresses.first().map(|at| at.host.clone());
    let other = host(member).filter(|other| mine.and_then(host).as_ref() != Some(other));
    let address = HostPort {
        host: other.ok_or("it shares this host, so its admin port is not known")?,
        port: server.listen.port,
    };
    Ok((address, &server.command_url))
}

/// Reads the JSON in the answer of an HTTP server.
fn body(answer: &str) -> Option<Value> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let is_success = head.split(' ').nth(1) == Some("200");
    serde_json::from_str(body).ok().filter(|_| is_success)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Listen;
    use serde_json::json;
    use std::time::Duration;

    #[test]
    fn only_successful_answers_are_read() {
        let answer = |status| format!("HTTP/1.0 {status}\r\nx: y\r\n\r\n{{\"paths\": []}}");
        assert_eq!(body(&answer("200 OK")), Some(json!({ "paths": [] })));
        assert_eq!(body(&answer("503 Service Unavailable")), None);
        assert_eq!(body("HTTP/1.0 200 OK\r\n\r\n<html>"), None);
        assert_eq!(body(""), None);
    }

    #[test]
    fn admin_ports_of_other_hosts_are_like_this_servers() {
        let server = AdminServer {
            listen: Listen {
                host: None,
                port: 8080,
            },
            idle_timeout: Duration::ZERO,
            command_url: "/commands".to_owned(),
            rate_limit_interval: Duration::ZERO,
            snapshot: true,
            restore: true,
            behind_proxy: false,
            tls: None,
            edits: false,
            data: true,
            hosts: Vec::new(),
        };
        let member = |host: &str| {
            let line = format!("{host}:2888:3888;2181");
            Member::parse(&line).expect("a member")
        };
        let find = |mine: &str, other: &str| {
            admin_address(Some(&server), Some(&member(mine)), &member(other))
                .map(|(address, commands)| format!("{address}{commands}"))
        };
        assert_eq!(find("zk1", "zk2").as_deref(), Ok("zk2:8080/commands"));
        assert!(find("zk1", "zk1").is_err());
        assert!(admin_address(None, None, &member("zk2")).is_err());
    }
}
