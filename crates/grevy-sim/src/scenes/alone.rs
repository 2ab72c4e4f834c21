//! A member runs alone by mistake, and comes back. Nothing that its ensemble has acknowledged meanwhile may be lost.

use super::growth::await_service;
use super::{options, restart, step_until, stop};
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::server::save_origin;
use crate::world::World;
use grevy_proto::txn::{CreateKind, CreateTxn, Txn, TxnHeader, encode_entry};
use grevy_proto::{Acl, SessionId, Xid, Zxid};
use grevy_zab::{Origin, Peer};
use std::error::Error;
use std::time::Duration;

/// Runs the scene with three or five voters. Some of the others lag or stop, one may lose its disk, and all come back in any order.
pub fn member_ran_alone(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut options = options(seed, bug);
    let voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    options.requests = u64::MAX;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = voters;
    }
    play(options, |world| {
        let order = shuffled(world);
        let (alone, damaged) = (order[0], order[1]);
        go_on(world);
        let copy = world.servers[damaged].disk.copied();
        stop(world, alone);
        for &lagging in &order[4.min(voters)..] {
            stop(world, lagging);
        }
        go_on(world);
        world.clients.iter_mut().for_each(|it| it.quiet = true);
        for &server in &order[1..] {
            if !world.random.one_in(4) {
                stop(world, server);
            }
        }
        if let Err(error) = write_alone(world, alone) {
            let what = format!("s{alone} cannot run alone: {error}");
            return world.ctx.history.violate("P30", what);
        }
        match world.random.below(3) {
            0 => empty(world, damaged),
            1 => {
                stop(world, damaged);
                world.servers[damaged].disk = copy;
            }
            _ => {}
        }
        for server in shuffled(world) {
            restart(world, server);
            let millis = world.random.below(2) * world.random.below(3_000);
            world.run_for(Duration::from_millis(millis));
        }
        world.run_for(Duration::from_secs(3));
        // The operator does what the logs say.
        empty(world, alone);
        restart(world, alone);
        await_service(world, alone);
        world.end();
    })
}

/// Returns all servers in a random order.
fn shuffled(world: &mut World) -> Vec<usize> {
    let mut servers: Vec<usize> = (0..world.servers.len()).collect();
    servers.sort_by_cached_key(|_| world.random.any());
    servers
}

/// Waits until the ensemble has committed more than can be under way now.
fn go_on(world: &mut World) {
    for _ in 0..40 {
        let before = world.ctx.history.last();
        step_until(world, Duration::from_secs(20), |it| {
            it.ctx.history.last() > before
        });
    }
}

fn empty(world: &mut World, server: usize) {
    stop(world, server);
    world.servers[server].empty_disk(&mut world.ctx);
}

/// Leaves the files of a stopped server as a standalone run does. The log ends before, at or behind that of the others.
fn write_alone(world: &mut World, at: usize) -> Result<(), Box<dyn Error>> {
    let server = &world.servers[at];
    let opened = server.open(&world.ctx, &server.disk);
    let mut found = opened.map_err(|error| error.to_string())?;
    let (epochs, mut last) = (&mut found.opened.epochs, found.tree.last_zxid());
    let departure = Origin::from_files(epochs.origin(), epochs.departure())
        .departure_if_alone(epochs.current(), last)
        .filter(|_| world.ctx.options.bug != Some(Bug::ForgetsDeparture));
    let origin = Peer::standalone(server.id(), last).origin();
    save_origin(epochs, &origin.with_departure(departure))?;
    let missed = (world.ctx.history.last() - last.0).clamp(1, 200);
    for _ in 0..[1, missed, missed + 50][world.random.below(3) as usize] {
        last = last.next();
        found.opened.log.append(last, &creation(last))?;
    }
    found.opened.log.commit()?;
    let evidence = &mut world.ctx.history.ledger.servers[at];
    (evidence.base, evidence.durable) = (last.0, last.0);
    evidence.ran_alone = true;
    Ok(())
}

/// Returns the entry of a transaction that creates a znode.
fn creation(zxid: Zxid) -> Vec<u8> {
    let txn = Txn::Create(CreateTxn {
        path: format!("/alone-{zxid}").into(),
        data: None,
        acl: vec![Acl::OPEN],
        kind: CreateKind::Plain { ephemeral: false },
        parent_cversion: -1,
    });
    let header = TxnHeader {
        session: SessionId(1),
        cxid: Xid(1),
        zxid,
        time: 0,
        op: txn.op().wire(),
    };
    let mut entry = Vec::new();
    encode_entry(&header, &txn, None, &mut entry);
    entry
}
