//! Places for znodes, in chunks that never move. An empty chunk gives its memory back.

use super::Node;
use crate::prefetch::prefetch_room;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// Marks a vacant place, instead of a parent.
const VACANT: u32 = u32::MAX - 1;
/// Ends a chunk's list of vacant places.
const NO_PLACE: u32 = u32::MAX;
/// Number of places in a chunk.
const CHUNK: usize = 1024;

/// The places of all znodes. An id is the number of a place.
#[derive(Default)]
pub(super) struct Places {
    chunks: Vec<Chunk>,
    /// The chunks that are not full. New znodes fill the first one, so that the later ones can become empty.
    with_room: BTreeSet<usize>,
    /// The chunk that became empty last. It keeps its memory for a znode that comes and goes.
    spare: usize,
    live: usize,
    end: u32,
}

struct Chunk {
    nodes: Vec<Node>,
    /// The first vacant place among the nodes. Each names the next one.
    vacant: u32,
    live: u32,
}

impl Chunk {
    const EMPTY: Self = Self {
        nodes: Vec::new(),
        vacant: NO_PLACE,
        live: 0,
    };

    /// Adds a znode to a chunk with room, and returns its place there.
    fn add(&mut self, node: Node) -> usize {
        self.live += 1;
        let place = self.vacant as usize;
        if let Some(vacant) = self.nodes.get_mut(place) {
            self.vacant = core::mem::replace(vacant, node).place;
            return place;
        }
        let place = self.nodes.len();
        self.nodes.reserve_exact(CHUNK - place);
        self.nodes.push(node);
        prefetch_room(&mut self.nodes);
        place
    }
}

impl Places {
    /// The number of znodes.
    pub(super) fn len(&self) -> usize {
        self.live
    }

    /// The upper bound of all ids that were ever assigned.
    pub(super) fn end(&self) -> u32 {
        self.end
    }

    /// The memory of all places, in bytes.
    pub(super) fn memory(&self) -> usize {
        let places = self.chunks.iter().map(|chunk| chunk.nodes.capacity());
        places.sum::<usize>() * size_of::<Node>()
    }

    /// Whether there is a znode with this id.
    pub(super) fn contains(&self, id: u32) -> bool {
        let chunk = self.chunks.get(id as usize / CHUNK);
        let node = chunk.and_then(|chunk| chunk.nodes.get(id as usize % CHUNK));
        node.is_some_and(|node| node.parent != VACANT)
    }

    /// The place behind `id`, and the first one behind the last. A chunk without memory counts as one place.
    pub(super) fn after(&self, id: u32) -> u32 {
        let (number, place) = (id as usize / CHUNK, id as usize % CHUNK);
        match place + 1 < self.chunks[number].nodes.len() {
            true => id + 1,
            false => ((number + 1) % self.chunks.len() * CHUNK) as u32,
        }
    }

    /// Returns a znode, which must exist.
    #[inline]
    pub(super) fn get(&self, id: u32) -> &Node {
        &self.chunks[id as usize / CHUNK].nodes[id as usize % CHUNK]
    }

    /// Returns a znode for changing.
    #[inline]
    pub(super) fn get_mut(&mut self, id: u32) -> &mut Node {
        &mut self.chunks[id as usize / CHUNK].nodes[id as usize % CHUNK]
    }

    /// Adds a znode, and returns its id.
    #[inline]
    pub(super) fn add(&mut self, node: Node) -> u32 {
        let number = self.with_room.first().copied().unwrap_or_else(|| {
            self.with_room.insert(self.chunks.len());
            self.chunks.push(Chunk::EMPTY);
            self.chunks.len() - 1
        });
        let chunk = &mut self.chunks[number];
        let id = (number * CHUNK + chunk.add(node)) as u32;
        if chunk.live as usize == CHUNK {
            self.with_room.pop_first();
        }
        self.live += 1;
        self.end = self.end.max(id + 1);
        id
    }

    /// Removes a znode.
    pub(super) fn remove(&mut self, id: u32) {
        let (number, place) = (id as usize / CHUNK, id as usize % CHUNK);
        let chunk = &mut self.chunks[number];
        if chunk.live as usize == CHUNK {
            self.with_room.insert(number);
        }
        let node = &mut chunk.nodes[place];
        node.extra = None;
        node.parent = VACANT;
        node.place = core::mem::replace(&mut chunk.vacant, place as u32);
        chunk.live -= 1;
        self.live -= 1;
        if chunk.live == 0 && self.spare != number {
            let before = &mut self.chunks[core::mem::replace(&mut self.spare, number)];
            if before.live == 0 {
                *before = Chunk::EMPTY;
            }
        }
    }
}
