//! The order in which servers are tried. Source: `StaticHostProvider`.

use super::chance::Chance;
use crate::address::HostPort;

/// All servers in a random order, which is drawn once, so that clients spread evenly over them.
#[derive(Debug)]
pub struct Servers {
    ring: Vec<HostPort>,
    next: usize,
    /// Number of servers tried since one last accepted the session.
    tried: usize,
}

impl Servers {
    /// Puts the servers in a random order.
    pub fn new(mut servers: Vec<HostPort>, chance: &mut Chance) -> Self {
        chance.shuffle(&mut servers);
        Self {
            ring: servers,
            next: 0,
            tried: 0,
        }
    }

    /// Takes other servers in place of these. Returns whether they differ.
    pub fn replace(&mut self, servers: Vec<HostPort>, chance: &mut Chance) -> bool {
        let is_known = |server| self.ring.contains(server);
        let is_same = servers.len() == self.ring.len() && servers.iter().all(is_known);
        if servers.is_empty() || is_same {
            return false;
        }
        self.step_back();
        let present = self.ring.get(self.next).cloned();
        *self = Self::new(servers, chance);
        // The next attempt follows the loss of the present server, so that one comes last.
        if let Some(at) = self.ring.iter().position(|it| Some(it) == present.as_ref()) {
            self.next = (at + 1) % self.ring.len();
        }
        true
    }

    /// Returns all servers.
    pub fn all(&self) -> &[HostPort] {
        &self.ring
    }

    /// Returns the number of servers.
    pub fn len(&self) -> usize {
        self.ring.len()
    }

    /// Returns the next server; `None` only if there are no servers.
    pub fn next(&mut self) -> Option<HostPort> {
        let server = self.ring.get(self.next).cloned();
        self.next = (self.next + 1) % self.ring.len().max(1);
        self.tried += 1;
        server
    }

    /// Makes the last returned server the next one.
    pub fn step_back(&mut self) {
        let len = self.ring.len().max(1);
        self.next = (self.next + len - 1) % len;
    }

    /// Gives the last returned server another attempt in this round.
    #[cfg(feature = "kerberos")]
    pub fn repeat(&mut self) {
        self.step_back();
        self.tried = self.tried.saturating_sub(1);
    }

    /// Returns whether every server was tried without success. If so, a new round starts.
    pub fn round_ends(&mut self) -> bool {
        let ends = self.tried >= self.ring.len();
        if ends {
            self.tried = 0;
        }
        ends
    }

    /// Notes that a server accepted the session.
    pub fn found(&mut self) {
        self.tried = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_tries_each_server_once() {
        let all: Vec<HostPort> = (1..=3)
            .map(|port| HostPort {
                host: "h".to_owned(),
                port,
            })
            .collect();
        let mut servers = Servers::new(all.clone(), &mut Chance::new(7));
        let mut round = Vec::new();
        while !servers.round_ends() {
            round.extend(servers.next());
        }
        servers.step_back();
        assert_eq!(servers.next().as_ref(), round.last());
        round.sort_by_key(|server| server.port);
        assert_eq!(round, all);
    }
}
