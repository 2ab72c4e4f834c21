//! `fleet` and `ens-fleet`: measure the longest waits of ordinary clients while thousands of others all do the same.

use super::ordinary::{self, GETS, RARE_GETS, SETS};
use super::{Bench, ready};
use crate::client::{Client, Fleet};
use crate::clock::{self, SECOND};
use crate::failure::{Failure, Result};
use crate::report::Figure;
use crate::server::{Ensemble, Kind, Target};
use rustix::process::Signal;
use std::sync::OnceLock;
use std::time::Duration;

/// Shortens the wait for the expiry, and lets the Java server queue enough connections.
const SETTINGS: &str = "maxSessionTimeout=20000\nclientPortListenBacklog=4096\n";
/// Time in which the ordinary clients connect, before a scene begins.
const LEAD: Duration = Duration::from_millis(500);
/// Nanoseconds for which the measurement goes on after a scene, because the server may still clean up.
const AFTERMATH: u64 = 3 * SECOND / 2;

type Scene = fn(&mut Fleet) -> Result<()>;

/// The life of a fleet. Each scene needs the ones before.
const SCENES: [(&str, Scene); 12] = [
    ("nothing", |_| Ok(())),
    ("all connect", Fleet::connect),
    ("all set a watch", Fleet::watch),
    ("all get its event", Fleet::notify),
    ("all create a znode", Fleet::register),
    ("all read ten times", Fleet::read_on),
    ("all write ten times", Fleet::write_on),
    ("all lose their connections", Fleet::disconnect),
    ("all come back", Fleet::come_back),
    ("all close their sessions", Fleet::close),
    ("all start again", Fleet::start),
    ("all expire", Fleet::expire),
];

/// Measures a single server.
pub fn measure(bench: &mut Bench<'_>, kind: Kind) -> Result<()> {
    let mut home = bench.launcher.home(kind, "fleet", 1_000_000)?;
    home.add(SETTINGS);
    let mut child = home.start()?;
    drop(ready(&mut child)?);
    Stage::new(bench, kind, "fleet", child.target)?.play_all()?;
    child.stop()?;
    home.remove();
    Ok(())
}

/// Measures a follower, which has the fleet and the ordinary clients.
pub fn measure_ensemble(bench: &mut Bench<'_>, kind: Kind, row: &'static str) -> Result<()> {
    let mut ensemble = Ensemble::new(bench.launcher, kind, "fleet")?.without_routine_snapshots();
    ensemble.add(SETTINGS);
    ensemble.start_all()?;
    let leader = ensemble.leader()?;
    let follower = ensemble.target(ensemble.others(leader)[0]);
    let mut stage = Stage::new(bench, kind, row, follower)?;
    let mut fleet = stage.play_all()?;
    // The Java server would disconnect the ordinary clients.
    if kind == Kind::Grevy {
        fleet.start()?;
        let mut writer = Client::connect(follower.address, Duration::from_secs(60))?;
        stage.play("the leader dies", || {
            ensemble.signal(leader, Signal::KILL)?;
            writer.set("/", b"").map(drop)
        })?;
    }
    drop(fleet);
    ensemble.remove()
}

/// The server on which the scenes play, and the place of their figures.
struct Stage<'a, 'b> {
    bench: &'a mut Bench<'b>,
    kind: Kind,
    row: &'static str,
    target: Target,
}

impl<'a, 'b> Stage<'a, 'b> {
    fn new(
        bench: &'a mut Bench<'b>,
        kind: Kind,
        row: &'static str,
        target: Target,
    ) -> Result<Self> {
        ordinary::prepare(&target)?;
        Ok(Self {
            bench,
            kind,
            row,
            target,
        })
    }

    fn play_all(&mut self) -> Result<Fleet> {
        let mut fleet = Fleet::new(self.target.address, self.bench.settings.sessions)?;
        for (name, scene) in SCENES {
            self.play(name, || scene(&mut fleet))?;
        }
        Ok(fleet)
    }

    /// Reports the longest get and set during a scene, and the time that the scene takes.
    fn play(&mut self, name: &'static str, scene: impl FnOnce() -> Result<()>) -> Result<()> {
        let begin = clock::now() + LEAD.as_nanos() as u64;
        let (target, over) = (self.target, OnceLock::new());
        let done = |now| over.get().is_some_and(|end| now > end + AFTERMATH);
        let ([get, set, rare], end) = std::thread::scope(|scope| -> Result<_> {
            let waits =
                scope.spawn(|| ordinary::waits(&target, [GETS, SETS, RARE_GETS], 1.0, begin, done));
            std::thread::sleep(LEAD);
            let played = scene();
            let end = *over.get_or_init(clock::now);
            played?;
            let crashed = |_| Failure::new("the thread of the ordinary clients crashed");
            Ok((waits.join().map_err(crashed)??, end))
        })?;
        for (unit, value) in [
            ("ms, longest get", get),
            ("ms, longest set", set),
            ("ms, longest rare get", rare),
            ("s in all", (end - begin) as f64 / SECOND as f64),
        ] {
            let figure = Figure::lower(name, unit);
            self.bench.report.add(self.kind, self.row, figure, value);
        }
        Ok(())
    }
}
