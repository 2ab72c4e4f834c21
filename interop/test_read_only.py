"""Read-only mode: a server without a quorum serves reads to clients that allow it."""

import pytest
from kazoo.client import KazooClient, KazooState, KeeperState
from kazoo.exceptions import NotReadOnlyCallError

from harness import records
from harness.contents import open_session
from harness.fourletter import ask
from harness.waiting import wait_until
from harness.wire import Closed, Op, Wire

MIXES = {"own": ("own", "java", "java"), "own of both": ("own", "own", "java"), "java": ("java", "own", "own")}
READ_ONLY = {"readonlymode.enabled": "true"}
# Without this, a Java server accepts no new clients in read-only mode.
LOCAL = {"localSessionsEnabled": "true"}


@pytest.fixture(params=MIXES)
def ensemble(request, new_ensemble):
    """Three servers with server 3 as the leader, and some data."""
    ensemble = new_ensemble(*MIXES[request.param], config=LOCAL, properties=READ_ONLY).start_led_by(3)
    await_quorum(ensemble)
    with open_session(ensemble.port(2)) as client:
        client.ok(Op.CREATE, records.create("/before", b"kept"))
    ensemble.await_same_on_disk()
    return ensemble


def await_quorum(ensemble):
    """Waits until no server is read-only, as one is during a slow election."""
    wait_until(lambda: all(ensemble.mode(sid) in ("leader", "follower") for sid in ensemble.ids), "all accept writes")


def bring_back(ensemble):
    ensemble.start(2, 3)
    wait_until(lambda: ensemble.mode(1) == "follower", "server 1 follows again")


def agree(ensemble):
    await_quorum(ensemble)
    with open_session(ensemble.port(2)) as client:
        # Make a transaction, because local sessions make none.
        client.ok(Op.SET_DATA, records.set_data("/before", b"kept"))
    ensemble.await_same()
    assert not ensemble.tree_differences()


def leave_alone(ensemble):
    ensemble.kill(2, 3)
    wait_until(lambda: ask(ensemble[1].port, "isro") == "ro", "server 1 is read-only")


def test_only_reads_are_served(ensemble):
    leave_alone(ensemble)
    assert ensemble.await_mode(1) == "read-only"
    before = ensemble[1].zxid()
    client = Wire(ensemble.port(1))
    granted = client.connect(read_only=True)
    assert granted.id != 0 and granted.read_only is True
    data, _ = client.ok(Op.GET_DATA, records.path_and_watch("/before"))
    assert data == b"kept"
    (names,) = client.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    assert "before" in names
    for op, record in [
        (Op.CREATE, records.create("/after")),
        (Op.DELETE, records.path_and_version("/before")),
        (Op.SET_DATA, records.set_data("/before", b"changed")),
        (Op.SET_ACL, records.set_acl("/before")),
        (Op.MULTI, records.multi([(Op.CREATE, records.create("/after"))])),
        (Op.SYNC, records.path_only("/")),
    ]:
        assert client.call(op, record)[0].err == -119, op
    client.close_session()
    with Wire(ensemble.port(1)) as demanding:
        demanding.send_frame(records.connect(read_only=False))
        with pytest.raises(Closed):
            demanding.receive_frame()
    assert ensemble[1].zxid() == before
    # The zxids from read-only mode must not appear in the ensemble's history.
    bring_back(ensemble)
    agree(ensemble)
    ensemble.kill(*ensemble.ids)
    ensemble.start()
    agree(ensemble)


def test_kazoo_goes_to_read_only_and_back(ensemble):
    client = KazooClient(hosts=f"127.0.0.1:{ensemble.port(1)}", read_only=True, timeout=10)
    states = []
    client.add_listener(states.append)
    leave_alone(ensemble)
    client.start(timeout=30)
    try:
        assert client.client_state == KeeperState.CONNECTED_RO
        assert client.get("/before")[0] == b"kept"
        with pytest.raises(NotReadOnlyCallError):
            client.create("/after")
        bring_back(ensemble)
        wait_until(lambda: client.client_state == KeeperState.CONNECTED, "it can write", seconds=60)
        client.retry(client.create, "/after", b"")
        assert KazooState.CONNECTED in states
    finally:
        client.stop()
        client.close()
    agree(ensemble)


def test_kazoo_with_a_session_of_before_reads_on(ensemble):
    client = KazooClient(hosts=f"127.0.0.1:{ensemble.port(1)}", read_only=True, timeout=10)
    client.start(timeout=30)
    try:
        leave_alone(ensemble)
        wait_until(lambda: client.client_state == KeeperState.CONNECTED_RO, "it reads again", seconds=60)
        assert client.get("/before")[0] == b"kept"
        bring_back(ensemble)
        wait_until(lambda: client.client_state == KeeperState.CONNECTED, "it can write", seconds=60)
        client.retry(client.create, "/after", b"")
    finally:
        client.stop()
        client.close()
    agree(ensemble)


def test_writes_that_never_found_a_quorum_delay_no_refusal(new_ensemble):
    ensemble = new_ensemble("grevy", "grevy", "grevy", properties=READ_ONLY).start_led_by(3)
    await_quorum(ensemble)
    large = records.set_data("/", bytes(800_000))
    with open_session(ensemble.port(3)) as writer:
        ensemble.pause(1)
        ensemble.pause(2)
        for _ in range(3):
            writer.send(Op.SET_DATA, large)
        wait_until(lambda: ensemble[3].ask("isro") == "ro", "server 3 is read-only")
    with Wire(ensemble.port(3)) as client:
        client.connect(read_only=True)
        assert client.call(Op.SET_DATA, large)[0].err == -119
    ensemble.kill(1, 2)
