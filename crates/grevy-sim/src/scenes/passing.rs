//! Scenes of an ensemble that began empty, and whose clients write before the server with the data
//! comes. The ensemble must make way for that server, unless something is left of the writes.
//!
//! There are two histories in these scenes. Most checkers know only one, so the scenes check by
//! themselves.

use super::growth::{await_service, growing, leader, wake_clients};
use super::restored::INCOMPLETE;
use super::turmoil::shake;
use super::{restart, step_until, stop};
use crate::checkers::{check_by, p17};
use crate::operation::{CreateCall, CreateOp, Operation};
use crate::partition::{self, Block};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::{SET_ASIDE, Server};
use crate::world::World;
use grevy_tree::Tree;
use std::path::Path;
use std::time::Duration;

/// Index of the server that has data, and comes last.
const OLD: usize = 0;
/// A znode that only the old server has.
const OF_OLD: &str = "/busy/first";
/// An ephemeral znode that a client of the new servers holds.
const LOCK: &str = "/lock";
/// A znode that clients create while the old server is away.
const LASTING: &str = "/lasting";

/// A server that crashes during the change: its index, and the time since the old server's start.
pub type Crash = (usize, Duration);

/// Clients create znodes and delete them before the old server comes. All servers must take over the old
/// data, and keep copies of what they give up. One of them may crash meanwhile.
pub fn passing_data(seed: u64, crash: Option<Crash>, bug: Option<Bug>) -> Outcome {
    scene(seed, bug, |world| {
        begin(world);
        use_briefly(world);
        let number_seen = next_number(world, 1);
        restart(world, OLD);
        if let Some((server, after)) = crash {
            world.run_for(after);
            stop(world, server);
            world.run_for(Duration::from_millis(500));
            restart(world, server);
        }
        await_old_data(world);
        let is_copy = |path: &Path| path.starts_with(SET_ASIDE);
        for server in 1..3 {
            let files = world.servers[server].disk.files();
            if !files.iter().any(|(path, _)| is_copy(path)) {
                let what = format!("s{server} has given up its clients' writes without a copy");
                return world.ctx.history.violate("P33", what);
            }
        }
        if crash.is_none() && next_number(world, OLD) < number_seen {
            let what = "sequential znodes get numbers again that clients have seen".into();
            return world.ctx.history.violate("P21", what);
        }
        // Clients go on with new sessions, though they have seen later zxids.
        let path = |client| format!("/by-{client}");
        if !order_until(world, true, path, |path| create(&path, 0)) {
            let what = "not all clients can write any more".into();
            world.ctx.history.violate("L2", what);
        }
    })
}

/// The old server crashes during the change, and stays down for a while. If the new ones go on with their
/// history meanwhile, and clients write something that lasts, both histories must be kept.
pub fn change_broken_off(seed: u64, after: Duration) -> Outcome {
    scene(seed, None, |world| {
        begin(world);
        use_briefly(world);
        restart(world, OLD);
        world.run_for(after);
        stop(world, OLD);
        world.run_for(Duration::from_secs(5));
        order_all(world, |_| create(LASTING, 0));
        world.run_for(Duration::from_secs(1));
        let has_lasting = |world: &World| {
            leader(world).is_some_and(|server| world.servers[server].has_znode(LASTING))
        };
        let goes_on = has_lasting(world);
        restart(world, OLD);
        if !goes_on {
            return await_old_data(world);
        }
        world.run_for(Duration::from_secs(5));
        if !has_lasting(world) {
            let what = "what two of three servers acknowledged is gone".into();
            return world.ctx.history.violate("P32", what);
        }
        if !world.servers[OLD].has_znode(OF_OLD) {
            let what = "the old server has given up its data".into();
            world.ctx.history.violate("P32", what);
        }
    })
}

/// A client holds a lock while the new servers restart, and the old one comes. The old server must not lead before the lock is free.
pub fn held_lock(seed: u64) -> Outcome {
    scene(seed, None, |world| {
        begin(world);
        let holder = 0;
        world.clients[holder].order(&mut world.ctx, create(LOCK, 1));
        await_lock(world, true);
        let session = world.clients[holder].session();
        (1..3).for_each(|server| stop(world, server));
        (1..3).for_each(|server| restart(world, server));
        world.run_for(Duration::from_millis(500));
        restart(world, OLD);
        for _ in 0..400 {
            world.run_for(Duration::from_millis(10));
            let is_free = |server: usize| !world.servers[server].has_znode(LOCK);
            // The client may take too long to come back.
            let has_expired =
                (world.ctx.history.expired.iter()).any(|it| Some(it.session) == session);
            let lives = world.clients[holder].session() == session && !has_expired;
            if lives && leader(world).is_some_and(is_free) {
                let what = "a lock is free although its session is alive".into();
                return world.ctx.history.violate("P19", what);
            }
        }
        if leader(world).is_none() {
            let what = "the new servers do not go on".into();
            return world.ctx.history.violate("L1", what);
        }
        let path = LOCK.to_owned();
        let delete = Operation::Delete { path, version: -1 };
        world.clients[holder].order(&mut world.ctx, delete);
        await_lock(world, false);
        // A server that was refused is judged anew when it starts.
        stop(world, OLD);
        restart(world, OLD);
        await_old_data(world);
    })
}

/// The new servers hear the old one, but cannot reach the port where it would lead. They must go on for
/// most of the time, and make way once they can.
pub fn unreachable_heir(seed: u64) -> Outcome {
    const SECONDS: u32 = 40;
    scene(seed, None, |world| {
        begin(world);
        use_briefly(world);
        let mut block = Block::default();
        for new in [1, 2] {
            block.quorum.extend([(OLD, new), (new, OLD)]);
        }
        partition::begin(&mut world.ctx, block, u64::from(SECONDS) * 1_000_000);
        restart(world, OLD);
        let mut served = 0;
        for _ in 0..SECONDS * 10 {
            world.run_for(Duration::from_millis(100));
            served += u32::from(leader(world).is_some());
        }
        if served < SECONDS * 8 {
            let what = format!(
                "there was a leader for {served} of {} moments",
                SECONDS * 10
            );
            return world.ctx.history.violate("L1", what);
        }
        // The pauses between attempts grow.
        world.run_for(Duration::from_secs(SECONDS.into()));
        await_old_data(world);
    })
}

/// The old server stands still as soon as the others have heard it. They must go on without it after a
/// while, and keep what clients write then.
pub fn heir_that_stands_still(seed: u64) -> Outcome {
    scene(seed, None, |world| {
        begin(world);
        use_briefly(world);
        restart(world, OLD);
        for _ in 0..1000 {
            world.run_for(Duration::from_millis(1));
            if leader(world).is_none() {
                break;
            }
        }
        world.servers[OLD].pause(&mut world.ctx, 120_000_000);
        world.run_for(Duration::from_secs(30));
        if leader(world).is_none() {
            let what = "the new servers wait for one that stands still".into();
            return world.ctx.history.violate("L1", what);
        }
        order_all(world, |_| create(LASTING, 0));
        world.run_for(Duration::from_secs(100));
        let (old, new) = (&world.servers[OLD], &world.servers[1]);
        if !old.has_znode(OF_OLD) || !new.has_znode(LASTING) {
            let what = "one of two histories with data is gone".into();
            world.ctx.history.violate("P32", what);
        }
    })
}

/// The old server is restored from a copy that may lack something. Its data must win unless clients have left a znode, and
/// must stay in any case. With every other seed, faults may keep the others from making way.
pub fn restored_heir(seed: u64, bug: Option<Bug>) -> Outcome {
    scene(seed, bug, |world| {
        begin(world);
        match seed % 3 {
            0 => {}
            1 => use_briefly(world),
            _ => _ = order_until(world, true, |_| LASTING.into(), |path| create(&path, 0)),
        }
        let has_lasting = |world: &World| world.servers[1..].iter().all(|it| it.has_znode(LASTING));
        let was_written = has_lasting(world);
        world.servers[OLD].disk.put(INCOMPLETE, b"");
        restart(world, OLD);
        if seed.is_multiple_of(2) {
            shake(world);
            world.heal();
        } else if !was_written {
            await_old_data(world);
        }
        world.run_for(Duration::from_secs(30));
        if !world.servers[OLD].has_znode(OF_OLD) || has_lasting(world) != was_written {
            let what = "a restored copy has replaced other data, or was replaced".into();
            world.ctx.history.violate("P32", what);
        } else if leader(world).is_none() {
            let what = "there is no leader beside a restored copy".into();
            world.ctx.history.violate("L1", what);
        }
    })
}

/// The number that the next sequential znode below `/` would get at a server.
fn next_number(world: &World, server: usize) -> i32 {
    world.servers[server].tree().map_or(0, Tree::root_count)
}

/// Plays a scene that checks by itself.
fn scene(seed: u64, bug: Option<Bug>, run: impl FnOnce(&mut World)) -> Outcome {
    let mut options = growing(seed);
    options.bug = bug;
    options.believes_zxids = false;
    // Clients that lose their sessions also lose their ephemeral znodes.
    options.timeout_ticks = 20;
    play(options, |world| {
        world.ctx.history.is_split = true;
        world
            .clients
            .iter_mut()
            .for_each(|client| client.quiet = true);
        run(world);
        let ctx = &mut world.ctx;
        let digest = ctx.options.digest;
        let found = check_by(&[p17::check], &mut ctx.history, digest, &mut ctx.counts);
        ctx.history.violations.extend(found);
        // The search for an order of all requests does not know that one history was given up.
        ctx.history.connections.clear();
    })
}

/// Lets the new servers begin without the old one.
fn begin(world: &mut World) {
    world.servers[OLD].stays_down = true;
    world.run_for(Duration::from_secs(3));
    wake_clients(world);
    world.run_for(Duration::from_secs(2));
    if leader(world).is_none() {
        let what = "the new servers have no leader".into();
        world.ctx.history.violate("L1", what);
    }
}

/// Runs until both new servers have the lock's znode, or (`exists` is false) neither has it.
fn await_lock(world: &mut World, exists: bool) {
    let is_so = |it: &World| {
        it.servers[1..]
            .iter()
            .all(|it| it.has_znode(LOCK) == exists)
    };
    step_until(world, Duration::from_secs(10), is_so);
    world.run_for(Duration::from_millis(500));
}

/// Has each client create two znodes, one of them ephemeral, and delete them.
fn use_briefly(world: &mut World) {
    for flags in [0, 1] {
        let path = |client| format!("/probe-{client}-{flags}");
        let delete = |path| Operation::Delete { path, version: -1 };
        let has_created = order_until(world, true, path, |path| create(&path, flags));
        if !has_created || !order_until(world, false, path, delete) {
            let what = "the new servers do not serve all clients".into();
            return world.ctx.history.violate("L2", what);
        }
    }
}

/// Has each client send an operation on its own znode, again and again, until all servers that run have
/// all these znodes, or (`exist` is false) none has any. Returns whether that happens.
pub(super) fn order_until(
    world: &mut World,
    exist: bool,
    path: impl Fn(usize) -> String,
    operation: impl Fn(String) -> Operation,
) -> bool {
    for _ in 0..40 {
        order_all(world, |client| operation(path(client)));
        world.run_for(Duration::from_millis(500));
        let up = world.servers.iter().filter(|server| server.is_up());
        let is_done = |server: &Server| {
            (0..world.clients.len()).all(|client| server.has_znode(&path(client)) == exist)
        };
        if up.into_iter().all(is_done) {
            return true;
        }
    }
    false
}

fn order_all(world: &mut World, operation: impl Fn(usize) -> Operation) {
    for client in 0..world.clients.len() {
        world.clients[client].order(&mut world.ctx, operation(client));
    }
}

/// Waits until all servers have the old server's data.
fn await_old_data(world: &mut World) {
    await_service(world, OLD);
    for _ in 0..200 {
        if world.servers.iter().all(|server| server.has_znode(OF_OLD)) {
            return;
        }
        world.run_for(Duration::from_millis(100));
    }
    let what = "not all servers have the old data".into();
    world.ctx.history.violate("P32", what);
}

pub(super) fn create(path: &str, flags: i32) -> Operation {
    Operation::Create(CreateOp {
        op: CreateCall::Create,
        path: path.to_owned(),
        data: None,
        acl: vec![(31, "world".to_owned(), "anyone".to_owned())],
        flags,
        ttl: 0,
    })
}
