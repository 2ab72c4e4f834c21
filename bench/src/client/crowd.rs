//! Many clients that each keep some requests in flight. No request takes long, but all together do.

use super::wire::{self, op};
use super::{Client, Heavy, LARGEST};
use crate::failure::Result;
use std::net::SocketAddr;
use std::time::Duration;

/// Number of connections of one crowd.
const CLIENTS: usize = 30;
/// Number of connections of one crowd that sends in bursts.
const IN_BURSTS: usize = 100;
/// Number of connections of one crowd in which each has only some requests in flight.
const MANY: usize = 1000;
/// Time between two bursts.
const CALM: Duration = Duration::from_millis(500);
/// Size of an ordinary request.
const SHORT: usize = 2;
/// Longest wait for an answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// The requests of a crowd.
#[derive(Clone, Copy, Debug)]
pub struct Crowd {
    /// The name in tables.
    pub name: &'static str,
    request: Heavy,
    /// Size of each request, for which the znodes of [`prepare`](super::prepare) must exist.
    pub size: usize,
    /// Requests that each client sends at once.
    depth: usize,
    /// Number of connections.
    clients: usize,
    /// Whether all clients are quiet for a while, and then send at the same time.
    bursts: bool,
    /// Whether the first request of each batch is a sync instead.
    syncs: bool,
}

impl Crowd {
    pub const ALL: [Crowd; 8] = [
        Crowd::of("crowd: gets", Heavy::GetData, SHORT, 2000),
        Crowd::of("crowd: large gets", Heavy::GetData, LARGEST, 1),
        Crowd::of("crowd: sets", Heavy::SetData, SHORT, 500),
        Crowd::of("crowd: large sets", Heavy::SetData, LARGEST, 1),
        Crowd::of("crowd: multis", Heavy::MultiSet, 1000, 4),
        Crowd {
            clients: MANY,
            ..Crowd::of("crowd: many with some sets", Heavy::SetData, SHORT, 25)
        },
        Crowd {
            clients: IN_BURSTS,
            bursts: true,
            ..Crowd::of("crowd: bursts of watches", Heavy::SetWatches, 1000, 4)
        },
        Crowd {
            clients: MANY / 10,
            syncs: true,
            ..Crowd::of("crowd: syncs and lists", Heavy::GetChildren, 4000, 2)
        },
    ];

    const fn of(name: &'static str, request: Heavy, size: usize, depth: usize) -> Crowd {
        Crowd {
            name,
            request,
            size,
            depth,
            clients: CLIENTS,
            bursts: false,
            syncs: false,
        }
    }

    /// Sends requests until `is_over`. Each client sends its next ones when it has all answers.
    pub fn run(self, server: SocketAddr, is_over: impl Fn() -> bool) -> Result<()> {
        let send = |client: &mut Client| {
            client.send_all(self.depth, |out, xid, number| match number {
                0 if self.syncs => wire::frame(out, |out| {
                    wire::header(out, xid, op::SYNC);
                    wire::buffer(out, b"/");
                }),
                _ => self.request.write(out, xid, self.size),
            })
        };
        let clients = (0..self.clients).map(|_| Client::connect(server, PATIENCE));
        let mut clients = clients.collect::<Result<Vec<_>>>()?;
        clients.iter_mut().try_for_each(send)?;
        while !is_over() {
            for client in &mut clients {
                client.receive_all(self.name, self.depth)?;
                match self.bursts {
                    true => Heavy::GetData.ask(client, SHORT)?,
                    false => send(client)?,
                }
            }
            if self.bursts {
                std::thread::sleep(CALM);
                clients.iter_mut().try_for_each(send)?;
            }
        }
        let mut clients = clients.iter_mut();
        clients.try_for_each(|client| client.receive_all(self.name, self.depth))
    }
}
