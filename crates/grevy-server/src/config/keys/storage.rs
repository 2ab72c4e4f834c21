//! Keys for the transaction log, the snapshots and their upkeep.

use super::{Kind::*, Preset::*, Support::*, *};

keys! {
    "dataDir" Cfg, Path, Unset, Supported, "Directory of the snapshots and of `myid`; required";
    "dataLogDir" Cfg, Path, Derived("`dataDir`"), Supported, "Directory of the log; a disk of its own makes writes faster";
    "autopurge.purgeInterval" Cfg, Interval, Ours("1", "0"), Supported, "Longest time between [deletions of old files](operations.md#backups-and-old-files); `30m` and `1d` work, too; 0: never";
    "autopurge.snapRetainCount" Cfg, count(INT_MIN), Value("3"), Supported, "Snapshots to keep, with their logs; at least 3";
    "snapCount" Property, count(INT_MIN), Value("100000"), Supported, "Most transactions between snapshots, at least 2; a random number from half of this up";
    "snapSizeLimitInKb" Property, kilobytes(i64::MIN), Value("4194304"), Supported, "Log size at which a snapshot is due; 0: no limit";
    "txnLogSizeLimitInKb" Property, kilobytes(i64::MIN), Value("-1"), Supported, "Size at which a new log file begins; -1: only with a snapshot";
    "preAllocSize" Property, kilobytes(0), Value("65536"), Supported, "Most space to reserve for a log ahead; more than 65536 counts as 65536, and less than 4096 as at most 256";
    "forceSync" Property, YesNo, Value("yes"), Supported, "`no` acknowledges writes that are not on the disk yet, and can lose them";
    "fsync.warningthresholdms" Property, ms(0), Value("1000"), Supported, "Logs slower syncs";
    "snapshot.compression.method" Property, Choice(&["", "gz", "snappy"]), Value(""), Supported, "Compression of new snapshots: `gz` or `snappy`";
    "snapshot.trust.empty" Property, Flag, Value("false"), Supported, "Accepts a log without a snapshot, as after an upgrade from 3.4";
    "grevy.acceptLostMark" Property, Flag, Value("false"), Supported, "For one start: takes the log for complete, whatever `grevy.durable` beside it says, and lets a member vote with it";
    "grevy.cutUnmarkedTail" Property, Flag, Value("false"), Supported, "For one start: drops the log from its first damaged record on";
    "grevy.setAsideLimitKb" Property, kilobytes(0), Value("10485760"), InEnsemble, "Limit for copies of [replaced data](ensembles.md#data-that-the-leader-does-not-have); 0: no copies";
    "datadir.autocreate" Property, Flag, Value("true"), Supported, "Creates missing data directories";
    "db.autocreate" Property, Flag, Value("true"), Supported, "Lets a server without data begin with an empty tree; `false`: only with a file `initialize`";
    "digest.enabled" Property, Flag, Value("true"), Supported, "Logs a digest of the data with each transaction, and compares it";
    "serializeLastProcessedZxid.enabled" Property, Flag, Value("true"), Supported, "Ends snapshots with their last zxid";
    "closeSessionTxn.enabled" Property, Flag, Value("true"), Supported, "Lists the deleted znodes in the transaction that closes a session";
    "commitLogCount" Property, count(INT_MIN), Value("500"), InEnsemble, "Transactions to keep in memory for learners; at least 500";
    "snapshotSizeFactor" Property, Float { min: -1e9, max: 1.0 }, Value("0.33"), InEnsemble, "Most log to send to a learner, as a share of the snapshot, within 4 to 64 MiB; 64 MiB for a follower that returns without a restart, and a part of that for such an observer; less below 1 GiB of memory; negative: none";
}
