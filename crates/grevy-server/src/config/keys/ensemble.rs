//! Keys for servers that form an ensemble.

use super::{Kind::*, Preset::*, Support::*, *};

keys! {
    "server.N" Cfg, Text, Unset, InEnsemble, "A member: `host:quorumPort:electionPort[:participant|observer][;[clientHost:]clientPort]`; [several addresses](ensembles.md#several-addresses-for-each-server) joined by `|`";
    "group.N" Cfg, Text, Unset, InEnsemble, "Hierarchical quorums: ids of a group joined by `:`, and the weight of a server. Unlike in ZooKeeper, each id needs a `server.N` line, and an observer in a group needs the weight 0";
    "weight.N" Cfg, count(0), Value("1"), InEnsemble, "Hierarchical quorums: ids of a group joined by `:`, and the weight of a server. Unlike in ZooKeeper, each id needs a `server.N` line, and an observer in a group needs the weight 0";
    "initLimit" Cfg, int(Unit::Ticks, INT_MIN), Unset, InEnsemble, "Time to connect to a leader and catch up; required. A snapshot may take longer while it makes progress";
    "syncLimit" Cfg, int(Unit::Ticks, INT_MIN), Unset, InEnsemble, "Time for which a server may be silent; required";
    "connectToLearnerMasterLimit" Cfg, int(Unit::Ticks, INT_MIN), Value("0"), InEnsemble, "Longest time to connect to the leader; 0: `initLimit`. A Grevy leader gets at most a minute, or 1.5 `syncLimit` if that is longer";
    "standaloneEnabled" Cfg, Flag, Value("true"), InEnsemble, "Runs a single member as a standalone server; `false`: as an ensemble that can grow";
    "reconfigEnabled" Cfg, Flag, Value("false"), InEnsemble, "Allows [changes of the ensemble](ensembles.md#add-and-remove-servers) while it runs";
    "dynamicConfigFile" Cfg, Path, Unset, InEnsemble, "File with the server lines, and their version, in hexadecimal; servers write both";
    "version" Cfg, Text, Value("0"), InEnsemble, "File with the server lines, and their version, in hexadecimal; servers write both";
    "peerType" Cfg, Choice(&["participant", "observer"]), Value("participant"), InEnsemble, "`observer`: has no vote; a server line that differs wins";
    "electionAlg" Cfg, count(INT_MIN), Value("3"), Refused(&["3"], "election algorithms other than 3, which are gone from ZooKeeper too"), "The election algorithm.";
    "quorumListenOnAllIPs" Cfg, Flag, Value("false"), InEnsemble, "Listens for other servers on [every address](ensembles.md#listen-at-every-address)";
    "localSessionsEnabled" Cfg, Flag, Value("false"), InEnsemble, "Begins sessions as [local ones](ensembles.md#local-sessions), and makes them global when they need it";
    "localSessionsUpgradingEnabled" Cfg, Flag, Value("false"), InEnsemble, "Begins sessions as [local ones](ensembles.md#local-sessions), and makes them global when they need it";
    "syncEnabled" Cfg, Flag, Value("true"), ALWAYS, "Whether an observer keeps a log and snapshots.";
    "observer.syncEnabled" Property, Flag, Derived("`syncEnabled`"), ALWAYS, "The same; overrides `syncEnabled`.";
    "observerMasterPort" Cfg, Int { unit: Unit::Port, min: INT_MIN, max: 65535 }, Value("0"), InEnsemble, "Port for [observers behind followers](ensembles.md#observers-behind-followers); 0: none";
    "observerMaster.sizeLimit" Property, bytes(1), Value("33554432"), Accepted("commitLogCount limits this at followers, too"), "How many bytes of committed proposals a follower keeps for observers.";
    "multiAddress.enabled" Cfg, Flag, Value("false"), InEnsemble, "Allows several addresses in a server line";
    "multiAddress.reachabilityCheckEnabled" Cfg, Flag, Value("true"), Accepted("all addresses are tried at once"), "Whether a reachable one of them is looked for.";
    "multiAddress.reachabilityCheckTimeoutMs" Cfg, ms(1), Value("1000"), Accepted("all addresses are tried at once"), "How long that may take.";
    "oraclePath" Cfg, Path, Unset, NotYet("asking an oracle"), "A file that breaks ties in an ensemble of two.";
    "readonlymode.enabled" Bare, Flag, Value("false"), InEnsemble, "Serves [reads without a quorum](ensembles.md#read-only-mode)";
    "electionPortBindRetry" Property, count(0), Value("3"), InEnsemble, "Attempts to open the election port; 0: no limit";
    "cnxTimeout" Property, ms(1), Value("5000"), InEnsemble, "Time to connect to another server after its name is found, and to read from its election port; -1 or 0: `syncLimit`";
    "quorumCnxnTimeoutMs" Property, ms(-1), Value("-1"), InEnsemble, "Time to connect to another server after its name is found, and to read from its election port; -1 or 0: `syncLimit`";
    "tcpKeepAlive" Property, Flag, Value("false"), ALWAYS, "Whether connections of the election port use TCP keep-alive.";
    "fastleader.minNotificationInterval" Property, ms(1), Value("200"), InEnsemble, "First and longest pause before a notification is repeated. Observers stop doubling it at 500 ms";
    "fastleader.maxNotificationInterval" Property, ms(1), Value("60000"), InEnsemble, "First and longest pause before a notification is repeated. Observers stop doubling it at 500 ms";
    "leaderServes" Property, YesNo, Value("yes"), InEnsemble, "`no`: [a leader without clients](ensembles.md#a-leader-without-clients)";
    "leader.maxTimeToWaitForEpoch" Property, ms(-1), Value("-1"), InEnsemble, "Time to wait for a quorum's epochs while an elector looks again; -1: `initLimit` at most";
    "leaderConnectDelayDuringRetryMs" Property, ms(0), Value("100"), InEnsemble, "Pause between attempts to connect to the leader";
    "leader.maxConcurrentSnapSyncs" Property, count(1), Value("10"), InEnsemble, "Most observers that are sent a snapshot, or transactions, at a time";
    "leader.maxConcurrentDiffSyncs" Property, count(1), Value("100"), InEnsemble, "Most observers that are sent a snapshot, or transactions, at a time";
    "leader.maxConcurrentSnapshots" Property, count(1), Unset, Accepted("ZooKeeper 3.6 replaced it by leader.maxConcurrentSnapSyncs"), "How many learners are sent a snapshot at a time.";
    "leader.maxConcurrentSnapshotTimeout" Property, count(0), Unset, Accepted("ZooKeeper 3.6 removed it"), "How long a learner waits for its turn.";
    "forceSnapshotSync" Property, Flag, Value("false"), InEnsemble, "Always sends learners a snapshot; for tests";
    "observer.reconnectDelayMs" Property, ms(0), Value("0"), InEnsemble, "Longest pause of an observer that all followers refused, or that lost its leader";
    "observer.election.DelayMs" Property, ms(0), Value("200"), InEnsemble, "Longest pause of an observer that all followers refused, or that lost its leader";
    "grevy.balanceClients" Property, Flag, Value("true"), InEnsemble, "Moves idle clients to [servers that have fewer](ensembles.md#stop-and-restart-servers)";
    "grevy.peerTimeoutMs" Property, ms(0), Value("0"), InEnsemble, "[Notices lost servers earlier](ensembles.md#notice-lost-servers-earlier) than `syncLimit`; 0: off";
}
