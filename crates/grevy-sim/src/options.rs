//! Options of a run, all drawn from its seed.

use crate::ensemble::Ensemble;
use crate::planted::Bug;
use crate::random::Random;
use grevy_storage::Compression;
use std::time::Duration;

/// The first seed whose servers' threads may fall behind. Tests repeat old faults by lower seeds, which must keep their meaning.
const FIRST_LOADED: u64 = 10_000_000;

/// All options of a run.
#[derive(Debug, Clone, PartialEq)]
pub struct Options {
    /// The seed from which the run is drawn.
    pub seed: u64,
    /// Simulated time with faults and requests.
    pub duration: Duration,
    /// Number of clients.
    pub clients: usize,
    /// `tickTime`.
    pub tick: Duration,
    /// Timeouts that clients ask for, in ticks.
    pub timeout_ticks: u64,
    /// Mean time between a client's bursts of requests, in µs.
    pub think: u64,
    /// The most requests in a burst.
    pub depth: u64,
    /// Requests of all clients together, after which they send nothing new.
    pub requests: u64,
    /// `snapCount`.
    pub snap_count: u64,
    /// Size at which a new log begins, in bytes.
    pub log_size: Option<u64>,
    /// Zeros written ahead in a log, in bytes.
    pub preallocate: u32,
    /// Most bytes of a log that is prepared before it is begun.
    pub prepare: u32,
    /// Mean time of a sync, in µs.
    pub sync_time: u64,
    /// Znodes in one slice of a snapshot.
    pub slice: usize,
    /// Whether TTL znodes are enabled.
    pub extended_types: bool,
    /// Whether servers compute digests.
    pub digest: bool,
    /// The zxid with which the data begin.
    pub first_zxid: i64,
    /// Children that `/busy` has had before the run.
    pub first_sequence: i32,
    /// Unanswered requests after which a server stops reading from a connection.
    pub max_pending: usize,
    /// Bytes of waiting output after which an event closes the connection.
    pub output_limit: usize,
    /// Mean time between faults, in ms of simulated time.
    pub fault_every: u64,
    /// Kinds of faults that may happen.
    pub faults: Faults,
    /// The ensemble; `None` for a server that runs alone.
    pub ensemble: Option<Ensemble>,
    /// Whether clients send nothing but requests on registers, which the search judges. Those that
    /// ask for linearizable reads send nothing else, because a read waits behind a write.
    pub only_registers: bool,
    /// Whether the checkers use zxids. If not, only the search judges the answers.
    pub believes_zxids: bool,
    /// Compression of snapshots.
    pub compression: Compression,
    /// Use of quotas.
    pub quotas: Quotas,
    /// Whether servers tell all clients that come back what they have missed.
    pub tells_missed_events: bool,
    /// Whether half of the clients speak the dialect of ClickHouse Keeper.
    pub speaks_keeper: bool,
    /// Longest time for each step of a draft, in µs; 0 for no drafts.
    pub draft_time: u64,
    /// Whether the shell's threads race as in a server under load. Packets come in batches, timers are overtaken, and handshakes reach a node without a leader.
    pub is_loaded: bool,
    /// Mean number of bursts after which a client moves, closes its session, or is replaced; 0 for patient clients.
    pub restless: u64,
    /// The planted bug that the checkers must find.
    pub bug: Option<Bug>,
    /// Whether to print the trace.
    pub print: bool,
}

/// Use of quotas in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quotas {
    /// No client sets a quota.
    None,
    /// Usage is counted, and limits are not enforced.
    Counted,
    /// Usage is counted, and hard limits are enforced.
    Enforced,
}

/// Kinds of faults in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Faults {
    /// Power cuts, at any moment and at any disk operation.
    pub power: bool,
    /// Processes that are killed (`kill -9`).
    pub kill: bool,
    /// Failing writes and syncs, short writes, full disks.
    pub disk: bool,
    /// Damaged files. A server alone tries them on copies of its disk.
    pub rot: bool,
    /// Resets, half-open connections, and clients that vanish, do not read, or connect twice.
    pub network: bool,
    /// Jumps of the wall clock and late timers. In an ensemble also clocks that run fast or slow,
    /// or jump ahead.
    pub clock: bool,
    /// Partitions of an ensemble, in one or both directions.
    pub partition: bool,
    /// Servers of an ensemble that pause for a while.
    pub pause: bool,
}

impl Faults {
    /// No faults.
    pub const NONE: Self = Self {
        power: false,
        kill: false,
        disk: false,
        rot: false,
        network: false,
        clock: false,
        partition: false,
        pause: false,
    };
}

impl Options {
    /// Returns the number of servers.
    pub fn servers(&self) -> usize {
        self.ensemble.as_ref().map_or(1, Ensemble::len)
    }

    /// Draws the run of a seed: mostly an ensemble, sometimes a server alone.
    pub fn draw(seed: u64) -> Self {
        let drawn = match seed % 4 {
            0 => Self::alone(seed),
            _ => Self::ensemble(seed),
        };
        // The checkers do not know which requests in the dialect become no transaction.
        let is_simple = |it: &Ensemble| !it.eager_acl_check && !it.local_sessions;
        let is_known = drawn.ensemble.as_ref().is_none_or(is_simple);
        Self {
            speaks_keeper: is_known && Random::new(seed ^ 0xd1a1ec7).one_in(3),
            draft_time: *Random::new(seed ^ 0xd4af7).pick(&[0, 0, 0, 1_000, 10_000]),
            ..drawn
        }
    }

    /// Draws a run of an ensemble.
    pub fn ensemble(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0xe25e);
        let r = &mut random;
        let alone = Self::alone(seed);
        let tick = *r.pick(&[100, 200, 500]);
        let quiet = alone.faults == Faults::NONE;
        Self {
            ensemble: Some(Ensemble::draw(r)),
            tick: Duration::from_millis(tick),
            duration: Duration::from_millis(r.between(15_000, 60_000)),
            timeout_ticks: *r.pick(&[4, 4, 10, 20]),
            think: alone.think * 3,
            sync_time: *r.pick(&[50, 500, 500, 5_000, 20_000]),
            // Each leader begins a new epoch, so `last_counter` brings the end of an epoch near,
            // not this zxid.
            first_zxid: *r.pick(&[0, 0, (7 << 32) + 5]),
            fault_every: *r.pick(&[500, 1_000, 3_000, 10_000]),
            is_loaded: seed >= FIRST_LOADED && !Random::new(seed ^ 0xba7c4).one_in(4),
            faults: Faults {
                partition: !quiet && r.percent(70),
                pause: !quiet && r.percent(40),
                ..alone.faults
            },
            ..alone
        }
    }

    /// Draws a run of a server alone.
    pub fn alone(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let r = &mut random;
        let mut faults = Faults {
            power: r.percent(70),
            kill: r.percent(60),
            disk: r.percent(50),
            rot: r.percent(50),
            network: r.percent(80),
            clock: r.percent(50),
            ..Faults::NONE
        };
        if r.one_in(15) {
            faults = Faults::NONE;
        }
        let near_wrap = (1 << 32) - 1 - r.between(5, 300) as i64;
        let duration = r.between(4_000, 20_000);
        let clients = r.between(2, 8);
        let depth = *r.pick(&[1, 3, 3, 20]);
        let requests = *r.pick(&[300, 1_000, 1_000, 3_000]);
        // Spread the requests over the run, or send them early and stay idle.
        let hurry = *r.pick(&[1, 1, 2, 20]);
        let think = duration * 1000 * clients * (depth + 1) / 2 / requests / hurry;
        Self {
            seed,
            duration: Duration::from_millis(duration),
            clients: clients as usize,
            tick: Duration::from_millis(*r.pick(&[50, 200, 200, 1000])),
            timeout_ticks: *r.pick(&[2, 2, 4, 20]),
            think,
            depth,
            requests,
            snap_count: *r.pick(&[7, 7, 30, 500]),
            log_size: *r.pick(&[None, None, Some(300), Some(2_000)]),
            preallocate: *r.pick(&[0, 100, 4096, 16 << 10]),
            prepare: *Random::new(seed ^ 0x9e47).pick(&[4096, 0, 20 << 10, 64 << 10]),
            sync_time: *r.pick(&[50, 500, 500, 5_000, 50_000]),
            slice: *r.pick(&[1, 3, 20, 1000]),
            extended_types: r.percent(80),
            digest: r.percent(90),
            first_zxid: match r.weighted(&[6, 2, 2]) {
                0 => 0,
                1 => near_wrap,
                _ => near_wrap + (7 << 32),
            },
            first_sequence: match r.one_in(4) {
                true => i32::MAX - 1 - r.below(20) as i32,
                false => 0,
            },
            max_pending: *r.pick(&[1000, 1000, 4, 1]),
            // Larger than the answer to any single request except multiRead, which is refused if
            // too large.
            output_limit: *r.pick(&[16 << 20, 64 << 10]),
            fault_every: *r.pick(&[200, 700, 2_000]),
            faults,
            ensemble: None,
            only_registers: false,
            believes_zxids: true,
            compression: *r.pick(&[
                Compression::None,
                Compression::None,
                Compression::Gzip,
                Compression::Snappy,
            ]),
            // Drawn from a separate generator, so that older seeds keep their meaning.
            quotas: *Random::new(seed ^ 0x900a).pick(&[
                Quotas::None,
                Quotas::None,
                Quotas::Counted,
                Quotas::Enforced,
                Quotas::Enforced,
            ]),
            tells_missed_events: Random::new(seed ^ 0x3155ed).one_in(3),
            speaks_keeper: false,
            draft_time: 0,
            is_loaded: false,
            restless: 0,
            bug: None,
            print: false,
        }
    }
}
