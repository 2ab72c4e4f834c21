//! Runs an ensemble of three servers.

use super::{Child, Home, Kind, Launcher, Target};
use crate::clock;
use crate::failure::{Failure, Result};
use rustix::process::{Pid, Signal};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

/// The floor's server for clients.
const FLOOR: usize = 0;

/// Number of voters in an ensemble.
pub const MEMBERS: usize = 3;

/// Ports for the servers. Below the range that the kernel uses for outgoing connections, which
/// could otherwise take the port of a stopped server.
const PORTS: std::ops::Range<u16> = 20_000..32_000;

/// The role that a server reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Leader,
    Other,
}

/// The servers of an ensemble, numbered from 0. Each one may be stopped.
pub struct Ensemble {
    members: Vec<Member>,
}

struct Member {
    home: Home,
    address: SocketAddr,
    /// The port where all reads are linearizable. Only Grevy has one.
    linearizable: SocketAddr,
    child: Option<Child>,
}

impl Member {
    /// Returns the server's role, or `None` if it does not serve clients. The floor does not report
    /// a role, so its first server counts as leader.
    fn mode(&self, at: usize) -> Option<Mode> {
        match (self.home.kind, at) {
            (Kind::Echo, FLOOR) => TcpStream::connect(self.address).ok().map(|_| Mode::Leader),
            (Kind::Echo, _) => Some(Mode::Other),
            _ => mode(self.address),
        }
    }
}

impl Ensemble {
    /// Prepares an ensemble without data. No server is started yet.
    pub fn new(launcher: &Launcher, kind: Kind, name: &str) -> Result<Ensemble> {
        let ports = free_ports(4 * MEMBERS)?;
        let lines: String = ports
            .chunks(4)
            .enumerate()
            .map(|(at, ports)| format!("server.{}=127.0.0.1:{}:{}\n", at + 1, ports[0], ports[1]))
            .collect();
        let address = |at: usize| SocketAddr::from((Ipv4Addr::LOCALHOST, ports[4 * at + 2]));
        let mut members = Vec::new();
        for at in 0..MEMBERS {
            let mut home = launcher.home(kind, &format!("{name}-{}", at + 1), 100_000)?;
            home.extra = format!("initLimit=10\nsyncLimit=5\n{lines}");
            let linearizable = ports[4 * at + 3];
            if kind == Kind::Grevy {
                home.extra += &format!("grevy.linearizableClientPort={linearizable}\n");
            }
            std::fs::write(home.data.join("myid"), format!("{}\n", at + 1))?;
            home.mirrors = match at {
                FLOOR => Some((1..MEMBERS).map(address).collect()),
                _ => None,
            };
            members.push(Member {
                home,
                address: address(at),
                linearizable: SocketAddr::from((Ipv4Addr::LOCALHOST, linearizable)),
                child: None,
            });
        }
        Ok(Ensemble { members })
    }

    /// Has the servers take snapshots only for each other, from their next start on.
    pub fn without_routine_snapshots(mut self) -> Self {
        for member in &mut self.members {
            member.home.set_snap_count(i32::MAX as u64);
        }
        self
    }

    /// Adds lines to the configuration of all servers, from their next start on.
    pub fn add(&mut self, lines: &str) {
        for member in &mut self.members {
            member.home.add(lines);
        }
    }

    /// Starts one server, without waiting until it serves clients.
    pub fn start(&mut self, member: usize) -> Result<()> {
        let one = &mut self.members[member];
        one.child = Some(one.home.start_at(one.address)?);
        Ok(())
    }

    /// Starts all servers and waits until they serve clients.
    pub fn start_all(&mut self) -> Result<()> {
        for member in 0..MEMBERS {
            self.start(member)?;
        }
        self.await_serving(&[0, 1, 2])
    }

    /// Waits until these servers serve clients and one of them is the leader.
    pub fn await_serving(&mut self, members: &[usize]) -> Result<()> {
        let deadline = clock::now() + 120 * clock::SECOND;
        loop {
            let modes: Vec<Option<Mode>> = members
                .iter()
                .map(|&at| self.members[at].mode(at))
                .collect();
            if modes.iter().all(Option::is_some) && modes.contains(&Some(Mode::Leader)) {
                return Ok(());
            }
            for &member in members {
                if let Some(child) = &mut self.members[member].child {
                    child.check()?;
                }
            }
            if clock::now() > deadline {
                return Err(Failure::new("the ensemble did not serve within 120 s"));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Returns the leader.
    pub fn leader(&self) -> Result<usize> {
        (0..MEMBERS)
            .find(|&at| self.members[at].mode(at) == Some(Mode::Leader))
            .ok_or_else(|| Failure::new("the ensemble has no leader"))
    }

    /// Returns all servers except one.
    pub fn others(&self, member: usize) -> Vec<usize> {
        (0..MEMBERS).filter(|&at| at != member).collect()
    }

    /// Returns a server as target for the load. Its processor time includes that of the other
    /// servers.
    pub fn target(&self, member: usize) -> Target {
        let pid = |at: usize| self.members[at].child.as_ref()?.target.pid;
        let mut others = self.others(member).into_iter().map(pid);
        Target {
            address: self.members[member].address,
            pid: pid(member),
            others: [others.next().flatten(), others.next().flatten()],
        }
    }

    /// Returns a server's port for linearizable reads as target for the load.
    pub fn linearizable(&self, member: usize) -> Target {
        Target {
            address: self.members[member].linearizable,
            ..self.target(member)
        }
    }

    /// Returns the time at which a server was started, as in [`clock::now`]. Fails if the server
    /// has ended.
    pub fn started(&mut self, member: usize) -> Result<u64> {
        let child = self.members[member].child.as_mut();
        let child = child.ok_or_else(|| Failure::new("this server was never started"))?;
        child.check()?;
        Ok(child.started)
    }

    /// Returns true if a server's process has ended.
    pub fn has_ended(&mut self, member: usize) -> Result<bool> {
        match &mut self.members[member].child {
            Some(child) => child.has_ended(),
            None => Ok(true),
        }
    }

    /// Sends a signal without waiting for its effect.
    pub fn signal(&mut self, member: usize, signal: Signal) -> Result<()> {
        let pid = self
            .target(member)
            .pid
            .and_then(|pid| Pid::from_raw(pid as i32));
        let pid = pid.ok_or_else(|| Failure::new("this server is not running"))?;
        Ok(rustix::process::kill_process(pid, signal)?)
    }

    /// Stops a server, waits for its end, and starts it again.
    pub fn restart(&mut self, member: usize) -> Result<()> {
        if let Some(child) = self.members[member].child.take() {
            child.stop()?;
        }
        self.start(member)
    }

    /// Stops a server and deletes its snapshots and logs.
    pub fn empty(&mut self, member: usize) -> Result<()> {
        let one = &mut self.members[member];
        if let Some(child) = one.child.take() {
            child.stop()?;
            std::fs::remove_dir_all(one.home.data.join("version-2"))?;
        }
        Ok(())
    }

    /// Stops all servers and deletes their data.
    pub fn remove(self) -> Result<()> {
        for member in self.members {
            if let Some(child) = member.child {
                child.stop()?;
            }
            member.home.remove();
        }
        Ok(())
    }
}

/// Asks a server for its role with `srvr`. Returns `None` if it does not serve clients.
fn mode(address: SocketAddr) -> Option<Mode> {
    const PATIENCE: Duration = Duration::from_millis(500);
    let mut socket = TcpStream::connect_timeout(&address, PATIENCE).ok()?;
    socket.set_read_timeout(Some(PATIENCE)).ok()?;
    socket.write_all(b"srvr").ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;
    mode_of(&answer)
}

fn mode_of(answer: &str) -> Option<Mode> {
    let mode = answer
        .lines()
        .find_map(|line| line.strip_prefix("Mode: "))?;
    Some(match mode {
        "leader" => Mode::Leader,
        _ => Mode::Other,
    })
}

fn free_ports(count: usize) -> Result<Vec<u16>> {
    let first = PORTS.start + (std::process::id() % 500 * 20) as u16;
    let free: Vec<u16> = (first..PORTS.end)
        .filter(|&port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
        .take(count)
        .collect();
    if free.len() < count {
        return Err(Failure::new(format!(
            "there are not {count} free ports from {first} on"
        )));
    }
    Ok(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_is_read_from_srvr() {
        let answer =
            |mode| format!("Zookeeper version: 3.9.5\nZxid: 0x1\nMode: {mode}\nNode count: 5\n");
        assert_eq!(mode_of(&answer("leader")), Some(Mode::Leader));
        assert_eq!(mode_of(&answer("follower")), Some(Mode::Other));
        assert_eq!(
            mode_of("This ZooKeeper instance is not currently serving requests\n"),
            None
        );
    }

    #[test]
    fn ports_are_different_and_free() {
        let ports = free_ports(12).unwrap();
        assert_eq!(ports.len(), 12);
        assert!(ports.windows(2).all(|pair| pair[0] < pair[1]));
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }
}
