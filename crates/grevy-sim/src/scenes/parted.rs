//! A server comes back with a history that has parted from its ensemble's. Nothing that the ensemble has acknowledged since may be lost.

use super::growth::{await_service, leader};
use super::turmoil::shake;
use super::{empty, options, restart, shuffled, step_until, stop};
use crate::options::Options;
use crate::planted::Bug;
use crate::run::{Outcome, play};
use crate::scene::encoded;
use crate::server::save_origin;
use crate::world::World;
use grevy_proto::txn::{CreateKind, CreateTxn, Txn};
use grevy_proto::{Acl, Epoch, Zxid};
use grevy_zab::{Origin, Peer};
use std::error::Error;
use std::time::Duration;

/// The cause of a server's own transactions.
#[derive(Clone, Copy)]
enum Cause {
    RanAlone,
    /// The server shared these only with servers that have lost their disks.
    GivenUp,
}

/// A member runs alone by mistake. Among five voters, another one lags meanwhile.
pub fn member_ran_alone(seed: u64, bug: Option<Bug>) -> Outcome {
    play(draw(seed, bug), |world| {
        let order = shuffled(world);
        go_on(world);
        come_back(world, &order, Cause::RanAlone);
    })
}

/// The operator gives up a server, because others have lost their disks. That server may have entered later epochs with these.
pub fn lost_server_returns(seed: u64, bug: Option<Bug>) -> Outcome {
    play(draw(seed, bug), |world| {
        let order = shuffled(world);
        go_on(world);
        // The checkers allow no loss, so all servers get all acknowledged writes.
        world.clients.iter_mut().for_each(|it| it.quiet = true);
        world.run_for(Duration::from_secs(6));
        order.iter().for_each(|at| stop(world, *at));
        let (lost, emptied) = (world.servers[order[0]].id(), &order[1..=order.len() / 2]);
        emptied.iter().for_each(|at| empty(world, *at));
        order[1..].iter().for_each(|at| restart(world, *at));
        for _ in 0..20 {
            for &at in emptied {
                let node = world.servers[at].node();
                if node.is_some_and(|it| it.peer().waits_for() == [lost].into()) {
                    world.servers[at].go_on_without(&mut world.ctx, lost);
                }
            }
            step_until(world, Duration::from_secs(1), |it| leader(it).is_some());
        }
        emptied.iter().for_each(|at| await_service(world, *at));
        world.clients.iter_mut().for_each(|it| it.quiet = false);
        come_back(world, &order, Cause::GivenUp);
    })
}

/// Returns options for three or five voters, whose clients keep writing.
fn draw(seed: u64, bug: Option<Bug>) -> Options {
    let mut options = options(seed, bug);
    options.requests = u64::MAX;
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.voters = if seed.is_multiple_of(3) { 5 } else { 3 };
    }
    options
}

/// Lets the ensemble go on without the first server of `order`. Then the second may lose its disk, and all meet again amid faults.
fn come_back(world: &mut World, order: &[usize], cause: Cause) {
    let (parted, damaged) = (order[0], order[1]);
    let copy = world.servers[damaged].disk.copied();
    stop(world, parted);
    order.iter().skip(4).for_each(|at| stop(world, *at));
    go_on(world);
    world.clients.iter_mut().for_each(|it| it.quiet = true);
    for &server in &order[1..] {
        if !world.random.one_in(4) {
            stop(world, server);
        }
    }
    if let Err(error) = write_own(world, parted, cause) {
        let what = format!("s{parted} cannot write its own transactions: {error}");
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
    shake(world);
    world.heal();
    world.run_for(Duration::from_secs(3));
    // The operator does what the logs say.
    empty(world, parted);
    restart(world, parted);
    world.end();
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

/// Adds transactions to the files of a stopped server. The log ends before, at or behind that of the others.
fn write_own(world: &mut World, at: usize, cause: Cause) -> Result<(), Box<dyn Error>> {
    let server = &world.servers[at];
    let opened = server.open(&world.ctx, &server.disk);
    let mut found = opened.map_err(|error| error.to_string())?;
    let (epochs, mut last) = (&mut found.opened.epochs, found.tree.last_zxid());
    match cause {
        Cause::RanAlone => {
            let departure = Origin::from_files(epochs.origin(), epochs.departure())
                .departure_if_alone(epochs.current(), last)
                .filter(|_| world.ctx.options.bug != Some(Bug::ForgetsDeparture));
            let origin = Peer::standalone(server.id(), last).origin();
            save_origin(epochs, &origin.with_departure(departure))?;
        }
        Cause::GivenUp => {
            let epoch = Epoch(epochs.accepted().0 + world.random.below(3) as u32);
            epochs.set_accepted(epoch)?;
            epochs.set_current(epoch)?;
            last = last.max(Zxid::new(epoch, 0));
        }
    }
    let missed = (world.ctx.history.last() - last.0).clamp(1, 200);
    for _ in 0..[1, missed, missed + 50][world.random.below(3) as usize] {
        last = last.next();
        found.opened.log.append(last, &creation(last))?;
    }
    found.opened.log.commit()?;
    let evidence = &mut world.ctx.history.ledger.servers[at];
    (evidence.base, evidence.durable) = (last.0, last.0);
    evidence.has_parted = true;
    Ok(())
}

/// Returns the entry of a transaction that creates a znode.
fn creation(zxid: Zxid) -> Vec<u8> {
    let txn = Txn::Create(CreateTxn {
        path: format!("/own-{zxid}").into(),
        data: None,
        acl: vec![Acl::OPEN],
        kind: CreateKind::Plain { ephemeral: false },
        parent_cversion: -1,
    });
    encoded(zxid, &txn).1
}
