"""Special situations in ensembles: damaged or emptied disks, failing syncs, and unknown senders on the server ports."""

import contextlib
import re
import shutil
import socket
import time
from pathlib import Path

import pytest

from harness import logs, records
from harness.contents import open_session
from harness.disks import Shim, Tmpfs
from harness.ensemble import Ensemble
from harness.jute import int32, int64
from harness.peer import (
    ACK_EPOCH,
    FOLLOWER_INFO,
    LEADING,
    LOOKING,
    NEW_LEADER,
    OBSERVER_INFO,
    PROPOSAL,
    hello,
    learner_info,
    notification,
    packet,
    say,
)
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op
from histories.load import Load

CONFIG = {
    "tickTime": "400",
    "syncLimit": "5",
    "initLimit": "10",
    "snapCount": "100000",
    "maxSessionTimeout": "600000",
}


# A majority has acknowledged writes, but one of it loses them -------------------


@pytest.fixture
def laggard(new_ensemble):
    """Three stopped servers. Servers 2 and 3 have acknowledged twenty writes that server 1 does not have."""
    ensemble = new_ensemble("own", "own", "own", config=CONFIG).start_led_by(3)
    client = open_session(ensemble.port(3))
    create(client, "/before", 5)
    ensemble.await_same_on_disk()
    ensemble.kill(1)
    create(client, "/acknowledged", 20)
    ensemble.kill(3, 2)
    return ensemble


def zero_a_length(ensemble):
    """Sets the length of the first of those writes to 0 in server 3's log, so that the log seems to end there."""
    newest = logs.newest(ensemble[3].data)
    record = next(one for one in logs.read(newest) if b"/acknowledged-0" in one.entry)
    logs.overwrite(newest, record.offset + 8, bytes(4))


def empty_the_directory(ensemble):
    shutil.rmtree(ensemble[3].data / "version-2")


@pytest.mark.parametrize("damage", [zero_a_length, empty_the_directory])
def test_no_quorum_without_acknowledged_writes(laggard, damage):
    """Java servers 1 and 3 would continue without the acknowledged writes, which are then lost. Grevy must not."""
    ensemble = laggard
    damage(ensemble)
    said = log_from_now(ensemble[3])
    ensemble.spawn(1, 3)
    if ensemble.kind(3) == "java":
        ensemble.await_leader()
        ensemble.start()
        assert survivors(ensemble, 1) == 0
        return
    wait_until(lambda: not ensemble[3].alive() or "continue --without" in said(), "3 says that something is missing")
    assert not any(ensemble.mode(sid) for sid in (1, 3)), "they serve without what is missing"
    ensemble.start(2)
    ensemble.await_serving(1, 2)
    for sid in (1, 2):
        assert survivors(ensemble, sid) == 20
    if not ensemble[3].alive():
        assert str(ensemble[3].data) in ensemble[3].log_tail(), "it does not say what is damaged"
        # Without a backup, the log message says to delete the data, so that the server gets them from the others.
        shutil.rmtree(ensemble[3].data / "version-2")
        ensemble.start(3)
    ensemble.await_serving()
    ensemble.await_same()
    assert survivors(ensemble, 3) == 20
    assert not ensemble.tree_differences()


def survivors(ensemble, sid) -> int:
    client = open_session(ensemble.port(sid))
    client.ok(Op.SYNC, records.path_only("/"))
    (names,) = client.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    client.close_session()
    assert sum(name.startswith("before") for name in names) == 5
    return sum(name.startswith("acknowledged") for name in names)


def listens(port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), timeout=1).close()
    except OSError:
        return False
    return True


def create(client, prefix: str, count: int):
    for number in range(count):
        client.ok(Op.CREATE, records.create(f"{prefix}-{number}", b"some data"))


# Data that the others do not have ------------------------------------------------------------------


def test_data_that_the_others_do_not_have_can_be_had_from_its_copy(new_ensemble, new_server, tmp_path):
    """Two of three servers are restored from a backup, and clients write to them, before the third comes back."""
    ensemble = new_ensemble("own", "own", "own", config=CONFIG).start_led_by(3)
    if ensemble.kind(3) == "java":
        pytest.skip("a Java server deletes what its leader does not have")
    create(open_session(ensemble.port(3)), "/early", 1)
    ensemble.await_same()
    ensemble.kill(1, 2, 3)
    for sid in (1, 2):
        shutil.copytree(ensemble[sid].data / "version-2", tmp_path / str(sid))
    ensemble.start(1, 2, 3)
    create(open_session(ensemble.port(3)), "/old", 5)
    ensemble.await_same_on_disk()
    ensemble.kill(1, 2, 3)
    for sid in (1, 2):
        shutil.rmtree(ensemble[sid].data / "version-2")
        shutil.copytree(tmp_path / str(sid), ensemble[sid].data / "version-2")
        # Without this, the two wait for the third, which may have acknowledged more with them.
        ensemble[sid].config["grevy.acceptLostMark"] = "true"
    # The restored servers must not be in the third one's epoch when clients write.
    for _ in range(2):
        ensemble.start(1, 2).kill(1, 2)
    ensemble.start(1, 2)
    create(open_session(ensemble.port(1)), "/new", 5)
    ensemble.start(3)
    ensemble.await_same()
    assert names(ensemble.port(3)) == {"early-0"} | {f"new-{number}" for number in range(5)}

    # The command that the log names, but for the port.
    said = re.search(r"export from it, run: grevy server 2182 (\S+)", ensemble.await_log(3, "export from it"))
    assert said, ensemble[3].log_tail()
    copy = new_server(CONFIG, data=Path(said[1])).start()
    assert names(copy.port) == {"early-0"} | {f"old-{number}" for number in range(5)}


def names(port: int) -> set[str]:
    (children,) = open_session(port).ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    return set(children) - {"zookeeper"}


# Disks that fail in the middle of work ------------------------------------------------------------


@pytest.mark.parametrize("who", ["follower", "leader"])
def test_server_with_failed_sync_stops_serving(new_ensemble, who, tmp_path):
    ensemble = new_ensemble("own", "own", "own", config=CONFIG)
    failing = 3 if who == "leader" else 1
    shim = Shim(tmp_path)
    ensemble[failing].environment = shim.environment
    ensemble.start_led_by(3)
    with Load(ensemble) as load:
        load.progress()
        shim.fail()
        wait_until(lambda: ensemble.mode(failing) is None, f"{failing} has given up")
        ensemble.await_leader(among={1, 2, 3} - {failing})
        load.progress()
        # The last good server and the failed one are no quorum, so no write may succeed.
        ensemble.kill(other := ({1, 2} - {failing}).pop())
        rest = ({1, 2, 3} - {failing, other}).pop()
        wait_until(lambda: ensemble.mode(rest) is None, f"{rest} has seen that it is alone")
        assert ensemble.mode(failing) is None
        shim.heal()
        ensemble.start(other)
        ensemble.await_serving(rest, other)
        load.progress()
        if ensemble[failing].alive():
            ensemble.stop(failing)
        if ensemble.kind(failing) == "java":
            # A Java server may have continued to write its log after the failure, so that records are missing in
            # it. It would not start with that log, so delete it.
            shutil.rmtree(ensemble[failing].data / "version-2")
            shutil.rmtree(ensemble[failing].folder / "archive")
        ensemble.start()
        load.progress()
    ensemble.await_log(failing, "Input/output error")
    load.judge()


def test_server_with_full_disk_rejoins_when_there_is_room(new_ensemble, new_server):
    with Tmpfs(new_server.folder / "disk") as full:
        ensemble = new_ensemble("own", "own", "own", config=CONFIG, data={1: full.folder / "data"})
        ensemble.start_led_by(3)
        with Load(ensemble, steady=True) as load:
            client = open_session(ensemble.port(3))
            for number in range(12):
                client.ok(Op.CREATE, records.create(f"/large-{number}", bytes(100_000)))
            ensemble.await_no_mode(1)
            ensemble.await_log(1, full.reason)
            load.progress(400)
            full.make_room()
            if ensemble.kind(1) == "java":
                # The Java server has exited and must be started again.
                ensemble.start(1)
            ensemble.await_serving(1)
            load.progress()
        load.judge()
        ensemble.kill(1, 2, 3)


# Unknown senders ----------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def settled(new_module_server):
    """The ensemble for the tests with unknown senders."""
    # A busy machine must not be a reason for an election.
    config = CONFIG | {"syncLimit": "15", "initLimit": "20"}
    ensemble = Ensemble(new_module_server, ("own", "own", "own"), config=config).start_led_by(3)
    client = open_session(ensemble.port(1))
    create(client, "/before", 5)
    client.close_session()
    return ensemble


@pytest.fixture
def unharmed(settled):
    """The ensemble. After the test, it must still work and have the same leader and epoch."""
    assert settled.await_leader() == 3
    epoch = settled.await_same() >> 32
    clients = [open_session(settled.port(sid)) for sid in settled.ids]
    yield settled
    for client in clients:
        client.ok(Op.CREATE, records.create("/goes-on"))
        client.ok(Op.DELETE, records.path_and_version("/goes-on"))
        client.close_session()
    assert settled.await_leader() == 3
    assert settled.await_same() >> 32 == epoch
    assert not settled.tree_differences()


HUGE = (1 << 31) - 1
EPOCH = 1 << 32

ELECTION_GARBAGE = {
    "garbage": b"GET / HTTP/1.1\r\n\r\n" * 3,
    "negative": int64(-7) + bytes(40),
    "long address": int64(-65536) + int64(9) + int32(HUGE) + bytes(100),
    "no address": int64(-65536) + int64(9) + int32(0) + bytes(100),
    "negative address": int64(-65536) + int64(9) + int32(-5) + bytes(100),
    "huge message": hello(9, b"127.0.0.1:1") + int32(HUGE) + bytes(100),
    "negative message": hello(9, b"127.0.0.1:1") + int32(-1) + bytes(100),
    "address without port": hello(9, b"nowhere") + int32(HUGE),
}

QUORUM_GARBAGE = {
    "garbage": b"GET / HTTP/1.1\r\n\r\n" * 3,
    "no learner": packet(PROPOSAL, EPOCH, b"something"),
    "leader's packet": packet(NEW_LEADER, EPOCH << 8),
    "huge data": int32(FOLLOWER_INFO) + int64(0) + int32(HUGE) + bytes(100),
    "negative data": int32(FOLLOWER_INFO) + int64(0) + int32(-2) + bytes(100),
    "many identities": int32(FOLLOWER_INFO) + int64(0) + int32(-1) + int32(HUGE) + bytes(100),
    "newer configuration": packet(FOLLOWER_INFO, 0, learner_info(2, 1 << 40)),
    "huge after info": packet(FOLLOWER_INFO, 0, learner_info(9)) + int32(ACK_EPOCH) + int64(0) + int32(HUGE),
}


def memory(ensemble) -> int:
    """Returns the memory use of all servers in bytes."""
    total = 0
    for server in ensemble.servers.values():
        lines = open(f"/proc/{server.process.pid}/status").read()
        total += int(lines.split("VmRSS:")[1].split()[0]) * 1024
    return total


@pytest.mark.parametrize("case", ELECTION_GARBAGE)
def test_garbage_at_the_election_port(unharmed, case):
    refused(unharmed, [unharmed.election_port(sid) for sid in unharmed.ids], ELECTION_GARBAGE[case])


@pytest.mark.parametrize("case", QUORUM_GARBAGE)
def test_garbage_at_the_quorum_port(unharmed, case):
    refused(unharmed, [unharmed.quorum_port(3)], QUORUM_GARBAGE[case])


def refused(ensemble, ports, data):
    """Sends data to the ports. The servers must close the connection, log the reason and use little memory."""
    before = memory(ensemble)
    said = [log_from_now(server) for server in ensemble.servers.values()]
    for port in ports:
        for _ in range(2):
            say(port, data)
    assert memory(ensemble) - before < 50 << 20
    if ensemble.kind(1) == "grevy":
        wait_until(lambda: any("127.0.0.1:" in lines() for lines in said), "a log names the sender")


def test_truncated_frames(unharmed):
    """The connection ends in the middle of a message."""
    for whole, port in [
        (hello(2, b"127.0.0.1:1") + notification(LOOKING, 2, 0, 1, 0), unharmed.election_port(3)),
        (packet(FOLLOWER_INFO, 0, learner_info(9)), unharmed.quorum_port(3)),
    ]:
        for length in range(0, len(whole), 5):
            # The server may wait for the rest.
            with contextlib.suppress(TimeoutError):
                say(port, whole[:length], timeout=0.01)


def test_vote_from_unknown_server_is_ignored(unharmed):
    """A server that is in no configuration says that it wants to be the leader, and then that it is."""
    for state in (LOOKING, LEADING):
        for sid in unharmed.ids:
            vote = notification(state, 9, EPOCH << 8, 1 << 20, 1 << 9)
            with contextlib.suppress(TimeoutError):
                say(unharmed.election_port(sid), hello(9, b"127.0.0.1:1") + vote * 20, timeout=1)


def test_learner_with_higher_epoch_does_not_depose_leader(unharmed):
    """A learner with a higher epoch and zxid than the leader must not make the leader step down."""
    for kind in (FOLLOWER_INFO, OBSERVER_INFO):
        data = packet(kind, EPOCH << 8, learner_info(9)) + packet(ACK_EPOCH, (EPOCH << 8) + 7, int32(1 << 8))
        with contextlib.suppress(TimeoutError):
            say(unharmed.quorum_port(3), data, timeout=3)


@pytest.mark.parametrize("sid", [9, 2], ids=["unknown", "twice"])
@pytest.mark.parametrize("epoch", [0, 1 << 8])
def test_server_of_another_ensemble_does_no_harm(unharmed, new_server, sid, epoch):
    """By mistake, another ensemble's server has these servers in its configuration. It has its own data and id."""
    stranger = new_server(CONFIG, name="stranger").start()
    create(open_session(stranger.port), "/of-the-other", 5)
    stranger.stop()
    if epoch:
        for name in ("acceptedEpoch", "currentEpoch"):
            (stranger.data / "version-2" / name).write_text(str(epoch))
    (stranger.data / "myid").write_text(f"{sid}\n")
    for other in unharmed.ids:
        ports = f"{unharmed.quorum_port(other)}:{unharmed.election_port(other)}"
        stranger.config[f"server.{other}"] = f"127.0.0.1:{ports}:participant"
    stranger.config[f"server.{sid}"] = f"127.0.0.1:{free_port()}:{free_port()}:participant"
    stranger.spawn()
    # Wait for several rounds of an election.
    time.sleep(4)
    client = open_session(unharmed.port(2))
    (names,) = client.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    client.close_session()
    assert not [name for name in names if name.startswith("of-the-other")]
    if stranger.alive():
        stranger.kill()


@pytest.mark.parametrize("beside", ["own", "java"])
@pytest.mark.parametrize("writes", [2, 60], ids=["few", "many"])
def test_data_of_another_ensemble_is_not_used(new_ensemble, network, tmp_path, writes, beside):
    """Server 3 starts with another ensemble's data, which have a higher epoch. The ensemble must not use them."""
    # Server 3 waits for the others' objections for `syncLimit` or half of `initLimit`: here 20 s.
    config = CONFIG | {"initLimit": "100", "syncLimit": "50"}
    ensemble = new_ensemble("own", beside, "own", config=config, network=network).start_led_by(2)
    create(open_session(ensemble.port(3)), "/of-the-other", writes)
    ensemble.await_same_on_disk()
    ensemble.kill(*ensemble.ids)
    shutil.move(ensemble[3].data / "version-2", tmp_path / "of-the-other")
    for name in ("acceptedEpoch", "currentEpoch"):
        (tmp_path / "of-the-other" / name).write_text("256")
    for sid in (1, 2):
        shutil.rmtree(ensemble[sid].data / "version-2")
    # Start a new ensemble without these data.
    ensemble.start_led_by(2)
    create(open_session(ensemble.port(1)), "/acknowledged", 20)
    ensemble.await_same()
    ensemble.kill(*ensemble.ids)
    shutil.rmtree(ensemble[3].data / "version-2")
    shutil.move(tmp_path / "of-the-other", ensemble[3].data / "version-2")
    # However slowly they start, no two of them must elect a leader before server 3 can hear from both others.
    network.cut((1, 2), (1, 3), (2, 3))
    said = {sid: log_from_now(ensemble[sid]) for sid in ensemble.ids}
    ensemble.spawn()
    for sid in ensemble.ids:
        wait_until(lambda sid=sid: listens(ensemble.election_port(sid)), f"the election port of server {sid}")
    network.heal((1, 3), (2, 3))

    def has_met_both():
        # Grevy servers compare their histories before they elect. Among them, nobody votes for server 3.
        met = all("election connection with server 3" in said[sid]() for sid in (1, 2))
        return met or "takes no part" in said[3]()

    wait_until(has_met_both, "server 3 has met the others")
    network.heal()
    ensemble.await_leader(among=(1, 2))
    ensemble.await_serving(1, 2)
    client = open_session(ensemble.port(1))
    create(client, "/after", 5)
    (names,) = client.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    client.close_session()
    found = {kind: sum(name.startswith(kind) for name in names) for kind in ("acknowledged", "after", "of-the-other")}
    assert found == {"acknowledged": 20, "after": 5, "of-the-other": 0}
    # Server 3 decides only once it has heard that the leader serves.
    wait_until(lambda: "takes no part" in said[3](), "it says so, and why")
    assert ensemble.mode(3) not in ("leader", "follower"), "it is kept out"
    assert "taking back" not in said[3]() and "installed the leader" not in said[3](), "its data is left alone"


def log_from_now(server):
    """Returns a function that returns what the server has logged since this call."""
    start = server.log.stat().st_size
    return lambda: server.log.read_bytes()[start:].decode(errors="replace")


def test_a_follower_that_stood_still_says_so_when_it_loses_its_leader(new_ensemble):
    ensemble = new_ensemble("grevy", "grevy", "grevy").start()
    leader = ensemble.await_leader()
    frozen = next(sid for sid in ensemble.ids if sid != leader)
    said = {sid: log_from_now(ensemble[sid]) for sid in ensemble.ids}
    ensemble.pause(frozen)
    try:
        wait_until(lambda: f"server {frozen} does not follow" in said[leader](), "the leader drops the follower")
    finally:
        ensemble.resume(frozen)
    ended = wait_until(lambda: re.search("quorum connection with .* ended: .*\n", said[frozen]()), "the link ends")
    assert ended[0].endswith("; this server stood still meanwhile\n")
    ensemble.await_serving()


@pytest.mark.parametrize(("memory", "observers"), [("256M", []), ("4G", []), ("4G", [4])])
def test_a_survivor_far_behind_a_small_tree_keeps_its_clients(new_ensemble, memory, observers):
    """The learner lacks more than its socket holds, and more than the new leader has in memory."""
    ensemble = new_ensemble(*["grevy"] * (3 + len(observers)), observers=observers, config=CONFIG | {"tickTime": "10000"})
    for server in ensemble.servers.values():
        server.environment = {"GREVY_MEMORY": memory}
    leader = ensemble.start().await_leader()
    ensemble.await_serving()
    late = next(sid for sid in observers or ensemble.ids if sid != leader)
    writer, held = (open_session(ensemble.port(sid)) for sid in (leader, late))
    create(writer, "/node", 1)
    ensemble.await_same()
    ensemble.pause(late)
    try:
        for data in [bytes(80_000)] * 500 + [b"last"] * 600:
            writer.ok(Op.SET_DATA, records.set_data("/node-0", data))
        ensemble.kill(leader)
    finally:
        ensemble.resume(late)
    held.ok(Op.SET_DATA, records.set_data("/node-0", b"held", version=1100))


def test_a_failed_installation_does_not_bring_the_replaced_data_back(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "grevy", "grevy", properties={"zookeeper.forceSnapshotSync": "true"})
    shim = Shim(tmp_path)
    ensemble[1].environment = shim.environment
    ensemble.start_led_by(3)
    ensemble.stop(1)
    open_session(ensemble.port(3)).close()
    (replaced,) = (ensemble[1].data / "version-2").glob("snapshot.*")
    shim.fail_without(replaced)
    ensemble[1].spawn()
    ensemble.await_log(1, "Input/output error")
    shim.heal()
    ensemble.stop(1)
    assert not ensemble.log_says(1, "was deleted") and not replaced.exists()
    ensemble.start(1)
    ensemble.await_serving(1)
