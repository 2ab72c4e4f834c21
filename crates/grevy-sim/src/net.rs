//! Connections between clients and servers, and between servers. They may be slow, stop for a
//! while, cut data anywhere, break at any byte, or stay half-open.
//!
//! Bytes arrive in order. After a reset, bytes that have not arrived are lost. The behaviour of
//! each link is drawn at random.

use crate::random::Random;
use grevy_node::Time;
use std::collections::VecDeque;

/// Mean delays of calm links, in µs.
const CALM: [u64; 2] = [200, 200];
/// The widest window of a link, in bytes.
const WIDEST: usize = 64 << 10;
/// Time that one byte takes on a narrow link, in µs.
const NARROW_BYTE: u64 = 300_000;

/// Number of a link, never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub usize);

/// End of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum End {
    /// The end that opened the link.
    Client,
    /// The end that accepted the link.
    Server,
}

impl End {
    /// Returns the opposite end.
    pub fn other(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

/// Behaviour of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkStyle {
    /// Mean delays towards the server and towards the client, in µs.
    pub delay: [u64; 2],
    /// How writes are cut into pieces.
    pub cut: Cut,
    /// Bytes that a writer can send before the reader reads.
    pub window: usize,
}

/// How writes are cut into pieces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// A write arrives in one piece.
    Whole,
    /// A write arrives in pieces of random length.
    Pieces,
    /// A write arrives in very small pieces.
    Bytes,
}

impl LinkStyle {
    /// Draws the behaviour of a client's link, mostly a good one.
    pub fn draw(random: &mut Random) -> Self {
        let mean = *random.pick(&[100, 300, 300, 2_000, 2_000, 50_000]);
        let back = match random.one_in(4) {
            true => mean * 10,
            false => mean,
        };
        Self {
            delay: [mean, back],
            cut: [Cut::Whole, Cut::Pieces, Cut::Bytes][random.weighted(&[6, 5, 1])],
            window: *random.pick(&[WIDEST, WIDEST, 4 << 10, 700]),
        }
    }
}

impl LinkStyle {
    /// Draws the behaviour of a link between servers, which are mostly close to each other.
    pub fn draw_between_servers(random: &mut Random) -> Self {
        let mean = *random.pick(&[100, 100, 500, 500, 2_000, 10_000]);
        let back = match random.one_in(6) {
            true => mean * 10,
            false => mean,
        };
        Self {
            delay: [mean, back],
            cut: [Cut::Whole, Cut::Pieces, Cut::Bytes][random.weighted(&[8, 4, 1])],
            window: *random.pick(&[WIDEST, WIDEST, 4 << 10]),
        }
    }
}

/// Result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Received {
    /// Nothing has arrived.
    Nothing,
    /// At least one byte.
    Bytes(Vec<u8>),
    /// The other end has finished writing.
    End,
    /// The link is broken.
    Reset,
}

/// Data on their way to one end.
#[derive(Debug, Default)]
struct Direction {
    in_flight: VecDeque<Packet>,
    arrived: VecDeque<u8>,
    end_sent: bool,
    end_arrived: bool,
    last_at: Time,
    /// Whether nothing gets through for now. The sender's kernel keeps trying.
    held: bool,
    /// Packets that became due while nothing got through.
    overdue: usize,
    /// Until this time, bytes arrive one by one; see [`Network::narrow`].
    narrow_until: Time,
}

#[derive(Debug)]
enum Packet {
    Bytes(Vec<u8>),
    End,
}

#[derive(Debug)]
struct Link {
    style: LinkStyle,
    to_server: Direction,
    to_client: Direction,
    /// Whether each end has closed the link or knows that it is broken.
    closed: [bool; 2],
    /// Whether nothing arrives any more, without notice to the ends.
    dead: bool,
    random: Random,
}

/// All links of a run, open and closed.
#[derive(Debug)]
pub struct Network {
    links: Vec<Link>,
    random: Random,
    calm: bool,
    /// Whether links between servers have the widest window.
    wide: bool,
}

impl Network {
    /// Makes a network without links.
    pub fn new(random: Random) -> Self {
        Self {
            links: Vec::new(),
            random,
            calm: false,
            wide: false,
        }
    }

    /// Makes all links fast from now on.
    pub fn calm_down(&mut self) {
        self.calm = true;
        for link in &mut self.links {
            link.style.delay = CALM;
        }
    }

    /// Gives new links between servers the widest window. They keep their delays, but even the slowest
    /// one then carries the clients' writes.
    pub fn widen(&mut self) {
        self.wide = true;
    }

    /// Lets only a few bytes reach `end` in each second, up to the time `until`. Even a ping then takes seconds.
    pub fn narrow(&mut self, id: LinkId, end: End, until: Time) {
        self.links[id.0].direction(end).narrow_until = until;
    }

    /// Opens a link from a client.
    pub fn open(&mut self, now: Time) -> LinkId {
        self.open_like(now, LinkStyle::draw)
    }

    /// Opens a link from one server to another.
    pub fn open_between_servers(&mut self, now: Time) -> LinkId {
        let link = self.open_like(now, LinkStyle::draw_between_servers);
        if self.wide {
            self.links[link.0].style.window = WIDEST;
        }
        link
    }

    fn open_like(&mut self, now: Time, style: fn(&mut Random) -> LinkStyle) -> LinkId {
        let mut random = self.random.fork();
        let mut style = style(&mut random);
        if self.calm {
            style.delay = CALM;
        }
        let direction = || Direction {
            last_at: now,
            ..Direction::default()
        };
        self.links.push(Link {
            style,
            to_server: direction(),
            to_client: direction(),
            closed: [false; 2],
            dead: false,
            random,
        });
        LinkId(self.links.len() - 1)
    }

    /// Returns the behaviour of a link.
    pub fn style(&self, id: LinkId) -> LinkStyle {
        self.links[id.0].style
    }

    /// Writes as many bytes as there is room for. Returns their number, and the times at which to
    /// call [`Network::arrive`] for the other end.
    pub fn send(&mut self, id: LinkId, from: End, bytes: &[u8], now: Time) -> (usize, Vec<Time>) {
        let link = &mut self.links[id.0];
        if link.closed[from as usize] {
            return (0, Vec::new());
        }
        let room = link.room(from);
        let is_narrow = now < link.direction(from.other()).narrow_until;
        let taken = bytes.len().min(room);
        let mut rest = &bytes[..taken];
        let mut due = Vec::new();
        while !rest.is_empty() {
            let len = match link.style.cut {
                _ if is_narrow => 1,
                Cut::Whole => rest.len(),
                // Cut long writes into larger pieces, to keep the number of events small.
                Cut::Pieces => 1 + link.random.index(rest.len().min(200)).max(rest.len() / 8),
                Cut::Bytes => 1.max(rest.len() / 64),
            };
            let (piece, after) = rest.split_at(len.min(rest.len()));
            rest = after;
            due.extend(link.put(from, Packet::Bytes(piece.to_vec()), now));
        }
        (taken, due)
    }

    /// Ends the writing at `from`. Returns when the other end learns of it.
    pub fn finish(&mut self, id: LinkId, from: End, now: Time) -> Option<Time> {
        let link = &mut self.links[id.0];
        let direction = link.direction(from.other());
        if direction.end_sent {
            return None;
        }
        direction.end_sent = true;
        link.put(from, Packet::End, now)
    }

    /// Delivers the next packet to `end`. Returns whether there is something new to read.
    pub fn arrive(&mut self, id: LinkId, end: End) -> bool {
        let link = &mut self.links[id.0];
        if link.dead {
            return false;
        }
        let direction = link.direction(end);
        if direction.held {
            direction.overdue += 1;
            return false;
        }
        match direction.in_flight.pop_front() {
            Some(Packet::Bytes(bytes)) => direction.arrived.extend(bytes),
            Some(Packet::End) => direction.end_arrived = true,
            None => return false,
        }
        !link.closed[end as usize]
    }

    /// Reads up to `max` bytes at `end`.
    pub fn receive(&mut self, id: LinkId, end: End, max: usize) -> Received {
        let link = &mut self.links[id.0];
        if link.closed[end as usize] {
            return Received::Reset;
        }
        let direction = link.direction(end);
        let len = direction.arrived.len().min(max);
        if len > 0 {
            return Received::Bytes(direction.arrived.drain(..len).collect());
        }
        match direction.end_arrived {
            true => Received::End,
            false => Received::Nothing,
        }
    }

    /// Breaks the link. Data under way are lost, and both ends notice at their next look.
    pub fn reset(&mut self, id: LinkId) {
        let link = &mut self.links[id.0];
        link.closed = [true; 2];
        link.dead = true;
        link.to_client = Direction::default();
        link.to_server = Direction::default();
    }

    /// Closes `end`, which reads and writes nothing more. Data that it has written still arrive.
    pub fn close(&mut self, id: LinkId, end: End) {
        let link = &mut self.links[id.0];
        link.closed[end as usize] = true;
        link.direction(end).arrived.clear();
    }

    /// Cuts the link in both directions without notice to the ends, like a cut cable or a machine
    /// without power.
    pub fn kill(&mut self, id: LinkId) {
        self.links[id.0].dead = true;
    }

    /// Holds back all data to `end`. Nothing is lost, and nobody is told.
    pub fn hold(&mut self, id: LinkId, end: End) {
        self.links[id.0].direction(end).held = true;
    }

    /// Lets data through to `end` again. Returns how often to call [`Network::arrive`] for them.
    pub fn release(&mut self, id: LinkId, end: End) -> usize {
        let direction = self.links[id.0].direction(end);
        direction.held = false;
        std::mem::take(&mut direction.overdue)
    }

    /// Whether `end` has closed the link or knows that it is broken.
    pub fn is_closed(&self, id: LinkId, end: End) -> bool {
        self.links[id.0].closed[end as usize]
    }
}

impl Link {
    fn direction(&mut self, to: End) -> &mut Direction {
        match to {
            End::Client => &mut self.to_client,
            End::Server => &mut self.to_server,
        }
    }

    fn room(&mut self, from: End) -> usize {
        let window = self.style.window;
        let direction = self.direction(from.other());
        if direction.end_sent {
            return 0;
        }
        let flying = direction.in_flight.iter().map(|packet| match packet {
            Packet::Bytes(bytes) => bytes.len(),
            Packet::End => 0,
        });
        let waiting = flying.sum::<usize>() + direction.arrived.len();
        window.saturating_sub(waiting)
    }

    fn put(&mut self, from: End, packet: Packet, now: Time) -> Option<Time> {
        if self.dead {
            // The packet only fills the sender's buffer.
            self.direction(from.other()).in_flight.push_back(packet);
            return None;
        }
        let mean = match from {
            End::Client => self.style.delay[0],
            End::Server => self.style.delay[1],
        };
        let delay = self.random.around(mean).clamp(10, 2_000_000);
        let direction = self.direction(from.other());
        let at = Time(now.0 + delay).max(direction.last_at);
        let at = at.max(Time(at.0 + NARROW_BYTE).min(direction.narrow_until));
        direction.last_at = at;
        direction.in_flight.push_back(packet);
        if direction.held {
            direction.overdue += 1;
            return None;
        }
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(cut: Cut) -> (Network, LinkId) {
        let mut network = Network::new(Random::new(3));
        let id = network.open(Time(0));
        network.links[id.0].style = LinkStyle {
            delay: [100, 100],
            cut,
            window: 300,
        };
        (network, id)
    }

    #[test]
    fn bytes_arrive_in_order_however_they_are_cut() {
        for cut in [Cut::Whole, Cut::Pieces, Cut::Bytes] {
            let (mut network, id) = network(cut);
            let text: Vec<u8> = (0..200).collect();
            let (taken, due) = network.send(id, End::Client, &text, Time(0));
            assert_eq!(taken, 200);
            assert!(due.is_sorted());
            let mut got = Vec::new();
            for _ in due {
                assert!(network.arrive(id, End::Server));
                if let Received::Bytes(bytes) = network.receive(id, End::Server, 7) {
                    got.extend(bytes);
                }
            }
            while let Received::Bytes(bytes) = network.receive(id, End::Server, 1000) {
                got.extend(bytes);
            }
            assert_eq!(got, text);
        }
    }

    #[test]
    fn a_window_fills_and_a_reset_loses_data_under_way() {
        let (mut network, id) = network(Cut::Whole);
        assert_eq!(network.send(id, End::Server, &[1; 500], Time(0)).0, 300);
        assert_eq!(network.send(id, End::Server, &[1; 500], Time(0)).0, 0);
        assert!(network.arrive(id, End::Client));
        assert_eq!(
            network.receive(id, End::Client, 100),
            Received::Bytes(vec![1; 100])
        );
        assert_eq!(network.send(id, End::Server, &[1; 500], Time(0)).0, 100);
        network.reset(id);
        assert!(!network.arrive(id, End::Client));
        assert_eq!(network.receive(id, End::Client, 100), Received::Reset);
    }

    #[test]
    fn the_end_comes_after_the_bytes() {
        let (mut network, id) = network(Cut::Whole);
        network.send(id, End::Server, b"bye", Time(0));
        assert!(network.finish(id, End::Server, Time(0)).is_some());
        assert_eq!(network.finish(id, End::Server, Time(0)), None);
        network.arrive(id, End::Client);
        network.arrive(id, End::Client);
        let read = |network: &mut Network| network.receive(id, End::Client, 100);
        assert_eq!(read(&mut network), Received::Bytes(b"bye".to_vec()));
        assert_eq!(read(&mut network), Received::End);
    }
}
