//! Faults that hit a whole server: crashes, power cuts, and failed or full disks.

use super::{Server, Task};
use crate::election;
use crate::net::LinkId;
use crate::partition;
use crate::rot::Rot;
use crate::world::{Context, Event};
use grevy_proto::ServerId;
use grevy_storage::room;

/// Interval at which a server with a failed disk tries the disk, in µs.
const ROOM_INTERVAL: u64 = 1_000_000;

impl Server {
    /// Ends the process, with its connections and files. `silently`: the other ends are not told.
    pub fn stop(&mut self, ctx: &mut Context, silently: bool) {
        let Some(run) = self.run.take() else {
            return;
        };
        ctx.up[self.index] = 0;
        self.paused_until = None;
        let links = run.by_link.into_keys().chain(run.quorum.into_keys());
        for link in links {
            match silently || partition::hides_end(ctx, link, self.index) {
                true => ctx.network.kill(link),
                false => ctx.reset(link),
            }
        }
        election::stopped(ctx, self.index, silently);
    }

    /// Tells the node that a write or sync failed, and disconnects all clients.
    pub(super) fn storage_failed(&mut self, ctx: &mut Context, why: String) {
        if self.power_is_off(ctx) {
            return;
        }
        let at = ctx.schedule.now();
        trace!(ctx.trace, at, "s{} storage failed: {why}", self.index);
        if !self.faulted {
            ctx.history
                .violate("P27", format!("the storage failed without a fault: {why}"));
        }
        ctx.counts.did("storage failures");
        self.is_marked = false;
        let now = self.now(ctx.schedule.now());
        self.with_node(ctx, |node, _, _| node.storage_failed(now, why));
        let clients: Vec<LinkId> = match &self.run {
            Some(run) => run.by_link.keys().copied().collect(),
            None => return,
        };
        for link in clients {
            ctx.reset(link);
            self.schedule(ctx, 1, Task::Socket(link));
        }
        self.schedule(ctx, ROOM_INTERVAL, Task::TryDisk);
    }

    /// Restarts the server once the disk takes writes again, like `Shared::storage_returned` in the
    /// server.
    pub(super) fn try_disk(&mut self, ctx: &mut Context) {
        let checked = room::check(&self.disk, &Self::dirs());
        if self.power_is_off(ctx) {
            return;
        }
        match checked {
            Ok(()) => {
                ctx.counts.did("starts after storage failures");
                self.kill(ctx);
            }
            Err(_) => self.schedule(ctx, ROOM_INTERVAL, Task::TryDisk),
        }
    }

    /// Carries out an arranged power cut if its disk operation has come. Returns whether it did.
    pub(crate) fn power_is_off(&mut self, ctx: &mut Context) -> bool {
        match self.crash_at {
            Some(at) if self.disk.ops() >= at => {
                ctx.counts.fault("power cut at a disk operation");
                self.cut_power(ctx);
                true
            }
            _ => false,
        }
    }

    /// Cancels arranged faults of disk and clock. A pause keeps its length, because events put off
    /// by the pause are scheduled for its end.
    pub fn heal(&mut self) {
        self.crash_at = None;
        self.clock.stopped_at = None;
        self.disk.heal();
    }

    /// Leaves room for this many more bytes on the disk.
    pub fn leave_room(&mut self, room: u64) {
        let used: u64 = self.disk.files().iter().map(|(_, len)| len).sum();
        self.disk.set_capacity(Some(used + room));
        self.faulted = true;
    }

    /// Makes room on the disk again.
    pub fn relieve(&mut self) {
        self.disk.set_capacity(None);
    }

    /// Empties the disk, as if it were replaced and nobody had restored the data.
    pub fn empty_disk(&mut self, ctx: &mut Context) {
        let at = ctx.schedule.now();
        trace!(ctx.trace, at, "s{} disk emptied", self.index);
        ctx.counts.fault("emptied disk");
        self.disk.lose_all();
        self.rot = None;
        ctx.history.ledger.emptied(self.index);
    }

    /// Tells the server that another one is lost for good, as its operator does.
    pub fn go_on_without(&mut self, ctx: &mut Context, lost: ServerId) {
        let now = self.now_of(ctx);
        let servers = [lost].into();
        self.with_node(ctx, |node, _, _| {
            // The server may have a leader by now.
            let _ = node.go_on_without(now, &servers);
        });
    }

    /// Notes that a file on the disk is damaged.
    pub fn mark_rotten(&mut self, kind: &'static str, path: std::path::PathBuf) {
        self.rot = Some(Rot::new(kind, path));
        self.faulted = true;
    }

    /// Cuts the machine's power. The server starts again after a while.
    pub fn cut_power(&mut self, ctx: &mut Context) {
        let at = ctx.schedule.now();
        trace!(ctx.trace, at, "s{} power cut", self.index);
        self.crash_at = None;
        self.is_marked = false;
        self.stop(ctx, true);
        self.disk.crash(self.random.any());
        ctx.schedule.after_micros(
            self.random.between(1_000, 500_000),
            Event::Start(self.index),
        );
    }

    /// Kills the process. The machine keeps running, and the server starts again after a while.
    pub fn kill(&mut self, ctx: &mut Context) {
        let at = ctx.schedule.now();
        trace!(ctx.trace, at, "s{} kill", self.index);
        self.crash_at = None;
        self.stop(ctx, false);
        self.disk.kill();
        ctx.schedule.after_micros(
            self.random.between(1_000, 500_000),
            Event::Start(self.index),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::options::{Faults, Options};
    use crate::run::play;
    use crate::server::Server;
    use grevy_storage::Disk as _;
    use std::time::Duration;

    #[test]
    fn a_power_cut_that_nobody_has_noticed_is_carried_out_when_all_is_healed() {
        let options = Options {
            faults: Faults::NONE,
            ..Options::alone(1)
        };
        let outcome = play(options, |world| {
            world.run_for(Duration::from_secs(1));
            let server = &mut world.servers[0];
            server.crash_at = Some(server.disk.ops());
            server.disk.crash_at(server.disk.ops());
            assert!(server.disk.sync_dir(&Server::dirs().data).is_err());
            world.end();
        });
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}
