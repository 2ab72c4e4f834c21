//! Servers of an ensemble ask, stop and start at random, while leaders with other clocks take over.

use super::*;
use grevy_proto::Epoch;

const SERVERS: usize = 3;

/// SplitMix64, so that a seed repeats a run.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }
}

#[derive(Default)]
struct Server {
    /// Time of the last start, or of the next one.
    start: u64,
    asker: Option<Asker>,
    /// Time at which the server stops after a yes.
    stop: Option<u64>,
}

struct World {
    random: Random,
    /// The true time in ms.
    now: u64,
    leaders_clock: i64,
    zxid: Zxid,
    znode: Option<Seen>,
    servers: Vec<Server>,
    stops: u32,
    /// A planted bug: writes succeed whatever the version is.
    ignores_versions: bool,
}

impl World {
    fn new(seed: u64, ignores_versions: bool) -> Self {
        Self {
            random: Random(seed),
            now: 1_000_000,
            leaders_clock: 0,
            zxid: Zxid::new(Epoch(1), 0),
            znode: None,
            servers: (0..SERVERS).map(|_| Server::default()).collect(),
            stops: 0,
            ignores_versions,
        }
    }

    fn is_up(&self, server: usize) -> bool {
        self.servers[server].start <= self.now
    }

    fn write(&mut self) -> Moment {
        self.zxid = Zxid::new(self.zxid.epoch(), self.zxid.counter() + 1);
        let ms = i64::try_from(self.now).unwrap() + self.leaders_clock;
        Moment {
            ms,
            zxid: self.zxid,
        }
    }

    fn look(&self, asking: usize) -> Look {
        let up = (0..SERVERS).filter(|server| self.is_up(*server));
        let others = up.clone().filter(|server| *server != asking).count();
        let report = |server: usize| Report {
            zxid: Some(self.zxid),
            version: "3.9.5-grevy-1".to_owned(),
            uptime: Some(Duration::from_millis(self.now - self.servers[server].start)),
            ..Report::default()
        };
        Look {
            obstacle: (others <= SERVERS / 2).then(|| "too few".to_owned()),
            reports: up.map(|id| (ServerId(id as i64), report(id))).collect(),
        }
    }

    /// Does one step for a server that wants to stop.
    fn ask(&mut self, server: usize) {
        let now = Duration::from_millis(self.now);
        let id = ServerId(server as i64);
        let mut asker = self.servers[server]
            .asker
            .take()
            .unwrap_or_else(|| Asker::new(id));
        match asker.next() {
            Action::Read => asker.read(self.znode.clone()),
            Action::Time => asker.timed(self.write()),
            Action::Look => asker.looked(&self.look(server), now),
            Action::Write { text, version } => {
                let present = self.znode.as_ref().map(|seen| seen.version);
                let is_right = present == version || self.ignores_versions;
                let version = present.map_or(0, |version| version + 1);
                if is_right {
                    let written = self.write();
                    self.znode = Some(Seen {
                        text,
                        version,
                        written,
                    });
                }
                asker.written(is_right.then_some(version));
            }
            Action::Tell(answer) => {
                let wait = self.random.below(TO_STOP.as_millis() as u64);
                self.servers[server].stop = answer.ok().map(|()| self.now + wait);
                return;
            }
        }
        self.servers[server].asker = Some(asker);
    }

    /// Lets a short time pass. Returns false if too few servers are left.
    fn pass(&mut self) -> bool {
        self.now += self.random.below(300);
        for server in 0..SERVERS {
            if self.servers[server]
                .stop
                .is_some_and(|stop| stop <= self.now)
            {
                let start = self.now + 100 + self.random.below(40_000);
                self.servers[server] = Server {
                    start,
                    ..Server::default()
                };
                self.stops += 1;
            }
        }
        (0..SERVERS).filter(|server| self.is_up(*server)).count() > SERVERS / 2
    }

    /// Returns whether a quorum stayed.
    fn run(&mut self) -> bool {
        for _ in 0..5_000 {
            let server = self.random.below(SERVERS as u64) as usize;
            match self.random.below(200) {
                0 => {
                    self.zxid = Zxid::new(Epoch(self.zxid.epoch().0 + 1), 0);
                    self.leaders_clock = 240_000 - self.random.below(480_000) as i64;
                }
                1..150 if self.is_up(server) && self.servers[server].stop.is_none() => {
                    self.ask(server)
                }
                _ => {}
            }
            if !self.pass() {
                return false;
            }
        }
        true
    }
}

#[test]
fn quorum_stays_while_all_servers_want_to_restart() {
    let mut stops = 0;
    for seed in 0..200 {
        let mut world = World::new(seed, false);
        assert!(
            world.run(),
            "seed {seed}: too few servers at {} ms",
            world.now
        );
        stops += world.stops;
    }
    assert!(stops > 2_000, "only {stops} restarts");
}

#[test]
fn lost_quorum_is_found_if_writes_ignore_versions() {
    assert!((0..200).any(|seed| !World::new(seed, true).run()));
}

/// Asks for server 2 while server 1 has leave. Its process ran for 100 s then.
fn ask_second(age_ms: i64, epoch: u32, first: Option<Report>) -> Action {
    let moment = |ms, epoch| Moment {
        ms,
        zxid: Zxid::new(Epoch(epoch), 5),
    };
    let grevy = |uptime| Report {
        version: "3.9.5-grevy-1".to_owned(),
        uptime: Some(Duration::from_secs(uptime)),
        ..Report::default()
    };
    let text = Leave::of(ServerId(1), Some(&grevy(100))).text();
    let mut asker = Asker::new(ServerId(2));
    asker.read(Some(Seen {
        text,
        version: 7,
        written: moment(1_000_000, 1),
    }));
    assert_eq!(asker.next(), Action::Time);
    asker.timed(moment(1_000_000 + age_ms, epoch));
    let reports = first
        .map(|report| (ServerId(1), report))
        .into_iter()
        .collect();
    asker.looked(
        &Look {
            obstacle: None,
            reports,
        },
        Duration::ZERO,
    );
    asker.next()
}

#[test]
fn leave_ends_when_its_server_is_back_or_by_time() {
    let report = |uptime, version: &str, counter| {
        Some(Report {
            zxid: Some(Zxid::new(Epoch(1), counter)),
            version: version.to_owned(),
            uptime: Some(Duration::from_secs(uptime)),
            ..Report::default()
        })
    };
    let takes = |action| matches!(action, Action::Write { text, version: Some(7) } if text.contains("\"server\":2"));
    // The server has not stopped yet, is down, or lacks transactions.
    assert!(!takes(ask_second(
        9_000,
        1,
        report(109, "3.9.5-grevy-1", 9)
    )));
    assert!(!takes(ask_second(9_000, 1, None)));
    assert!(!takes(ask_second(9_000, 1, report(3, "3.9.5-grevy-1", 4))));
    // The server is back, perhaps with other software.
    assert!(takes(ask_second(9_000, 1, report(3, "3.9.5-grevy-1", 5))));
    assert!(takes(ask_second(9_000, 2, report(3, "3.9.5-grevy-1", 5))));
    assert!(takes(ask_second(9_000, 1, report(500, "3.9.5-java", 5))));
    // Time counts by one leader's clock. After a change of the leader, only a long time does.
    assert!(takes(ask_second(30_000, 1, None)));
    assert!(!takes(ask_second(30_000, 2, None)));
    assert!(takes(ask_second(601_000, 2, None)));
}

#[test]
fn a_refusal_does_not_take_back_an_earlier_yes() {
    let mut asker = Asker::new(ServerId(1));
    asker.read(Some(Seen {
        text: Leave::of(ServerId(1), None).text(),
        version: 3,
        written: World::new(1, false).write(),
    }));
    asker.looked(&Look::default(), Duration::ZERO);
    asker.written(Some(4));
    let why = "server 2 lags".to_owned();
    let look = Look {
        obstacle: Some(why.clone()),
        ..Look::default()
    };
    asker.looked(&look, Duration::ZERO);
    assert_eq!(asker.next(), Action::Tell(Err(why)));
}
