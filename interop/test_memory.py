"""How much memory clients can make a server hold, and whether the system gets it back."""

import contextlib
import socket
import subprocess

import pytest

from harness import records
from harness.jute import int32
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op, Wire, frame, read_header
from test_packages import built
from test_robustness import Crowd, raise_file_limit

MIB = 1 << 20
EPHEMERAL = 1
NO_NODE = -101
ADD_WATCH = 106
PERSISTENT_RECURSIVE = 1
GET_VALUE = frame(int32(1) + int32(Op.GET_DATA) + records.path_and_watch("/value"))
GET_MEDIUM = frame(int32(1) + int32(Op.GET_DATA) + records.path_and_watch("/medium"))
SET_ROOT = frame(int32(1) + int32(Op.SET_DATA) + records.set_data("/", b""))


@pytest.fixture
def server(new_server, request, tmp_path):
    server = new_server()
    if server.kind == "java":
        pytest.skip("a JVM keeps its heap")
    if getattr(request, "param", "") == "packaged":
        subprocess.run(["tar", "-xzf", built("*linux-amd64.tar.gz"), "-C", tmp_path], check=True)
        [program] = tmp_path.glob("*/bin/grevy")
        server.binary = lambda: program
    raise_file_limit(1300)
    return server.start()


each_allocator = pytest.mark.parametrize("server", ["built", "packaged"], indirect=True)


def memory(server, what: str) -> int:
    """In bytes: VmRSS is what the server has now, VmHWM the most that it ever had."""
    with open(f"/proc/{server.process.pid}/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith(f"{what}:"))


def await_free_memory(server, tree=0):
    wait_until(lambda: memory(server, "VmRSS") < tree + 64 * MIB, "the memory is free again")


def new_pages(server) -> int:
    """How often the system has handed the server a page of memory."""
    with open(f"/proc/{server.process.pid}/stat") as stat:
        return int(stat.read().split()[9])


def write_large_values(server, send):
    """Writes 1 MB from each of 200 clients, all at the same time. `send` gets the crowd and the request."""
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/value"))
    crowd = Crowd(server.port)
    for number in range(200):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    send(crowd, frame(int32(1) + int32(Op.SET_DATA) + records.set_data("/value", bytes(1_000_000))))
    assert all(read_header(payload).err == 0 for payload in crowd.receive_all())
    crowd.close()


@each_allocator
def test_memory_for_large_values_returns_to_the_system(server):
    write_large_values(server, lambda crowd, request: crowd.send_all(lambda number: request))
    await_free_memory(server)


@each_allocator
def test_large_values_that_follow_each_other_use_the_same_memory(server):
    write = records.set_data("/", bytes(1_000_000))
    with Wire(server.port) as wire:
        wire.connect()
        before = new_pages(server)
        for _ in range(100):
            wire.ok(Op.SET_DATA, write)
    assert (new_pages(server) - before) * 4096 < 100 * len(write)


@pytest.mark.timeout(300)
def test_large_writes_that_come_in_pieces_from_many_clients_all_succeed(server):
    write_large_values(server, lambda crowd, request: crowd.send_in_turns(request, 100_000))


@each_allocator
@pytest.mark.timeout(300)
@pytest.mark.parametrize("values", [0, 80], ids=["small tree", "large tree"])
def test_clients_that_do_not_read_their_events_hold_little_memory(server, values):
    with Wire(server.port) as wire:
        wire.connect()
        for number in range(values):
            wire.ok(Op.CREATE, records.create(f"/{number}", bytes(1_000_000)))
    crowd = Crowd(server.port)
    for number in range(1000):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    watch = frame(int32(1) + int32(ADD_WATCH) + records.path_only("/") + int32(PERSISTENT_RECURSIVE))
    crowd.send_all(lambda number: watch)
    assert all(read_header(payload).err == 0 for payload in crowd.receive_all())
    with Wire(server.port, timeout=60) as wire:
        wire.connect()
        path = "/" + "long" * 2000
        wire.ok(Op.CREATE, records.create(path))
        # 8 MB for each of the clients, of which sockets take some.
        for number in range(1000):
            wire.ok(Op.SET_DATA, records.set_data(path, b""))
            if number % 10 == 0:
                # Puts memory that stays in use between the buffers.
                wire.ok(Op.CREATE, records.create(f"/stays{number}", bytes(30_000)))
    assert memory(server, "VmHWM") < (values + 256) * MIB
    crowd.close()
    await_free_memory(server, tree=values * MIB)


@each_allocator
@pytest.mark.timeout(300)
@pytest.mark.parametrize(("length", "requests"), [(30, 60), (1000, 200)], ids=["short paths", "long paths"])
def test_the_memory_of_watches_returns_when_their_client_leaves(server, length, requests):
    count = 900_000 // (4 + length)
    with Wire(server.port) as other:
        other.connect()
        with Wire(server.port, timeout=60) as hoarder:
            hoarder.connect()
            for request in range(requests):
                paths = (f"/{request}-{number}".ljust(length, "x") for number in range(count))
                absent = int32(count) + b"".join(map(records.path_only, paths))
                hoarder.send(Op.SET_WATCHES, bytes(8) + int32(0) + absent + int32(0))
                assert hoarder.receive().err == 0
                # Puts memory that stays in use between the watches.
                other.ok(Op.CREATE, records.create(f"/stays{request}"))
                other.ok(Op.GET_DATA, records.path_and_watch(f"/stays{request}", True))
            assert memory(server, "VmRSS") > 128 * MIB
        await_free_memory(server)


@each_allocator
@pytest.mark.timeout(300)
def test_the_memory_of_ephemeral_znodes_returns_when_their_session_ends(server):
    with Wire(server.port) as other, Wire(server.port, timeout=60) as owner:
        other.connect()
        owner.connect()
        for batch in range(300):
            for number in range(100):
                owner.send(Op.CREATE, records.create(f"/{batch}-{number}", bytes(5000), flags=EPHEMERAL))
            assert all(owner.receive().err == 0 for _ in range(100))
            # Puts memory that stays in use between the znodes.
            other.ok(Op.CREATE, records.create(f"/stays{batch}", bytes(5000)))
        assert memory(server, "VmRSS") > 128 * MIB
        owner.ok(Op.CLOSE_SESSION)
        await_free_memory(server)


@each_allocator
def test_clients_that_do_not_read_their_answers_hold_bounded_memory(server):
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/value", bytes(1_000_000)))
        crowd = Crowd(server.port)
        for number in range(500):
            crowd.add(number, frame(records.connect()))
        crowd.receive_all()
        crowd.send_all(lambda number: GET_VALUE * 40)
        # Others are served meanwhile.
        for _ in range(100):
            wire.ok(Op.SET_DATA, records.set_data("/value", bytes(1_000_000)))
        assert memory(server, "VmHWM") < 256 * MIB
        crowd.close()
        await_free_memory(server)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("op", [Op.EXISTS, Op.SYNC, Op.PING], ids=lambda op: op.name)
def test_long_requests_behind_a_write_without_a_quorum_hold_bounded_memory(new_ensemble, op):
    ensemble = new_ensemble("grevy", "grevy", "grevy", config={"syncLimit": 1000}).start()
    leader = ensemble.await_leader()
    crowd = Crowd(ensemble.port(leader))
    for number in range(300):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    followers = [sid for sid in ensemble.ids if sid != leader]
    for sid in followers:
        ensemble.pause(sid)
    request = frame(int32(1) + int32(op) + records.path_and_watch("/" + "x" * 4000))
    crowd.send_in_turns(SET_ROOT + request * 2500, 100_000, patience=2)
    assert memory(ensemble[leader], "VmHWM") < 256 * MIB
    for sid in followers:
        ensemble.resume(sid)
    crowd.close()


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("clients", "op", "record", "each"),
    [
        (5000, Op.SET_DATA, records.set_data("/none", bytes(6000)), 15),
        (5000, Op.SET_DATA, records.set_data("/none", bytes(60_000)), 1),
        (400, Op.EXISTS, records.path_and_watch("/" + "x" * 1_000_000), 1),
    ],
    ids=["short writes", "medium writes", "long reads"],
)
def test_requests_that_have_to_wait_hold_bounded_memory_and_all_get_answers(new_ensemble, clients, op, record, each):
    raise_file_limit(clients + 300)
    config = {"syncLimit": 1000, "minSessionTimeout": 300_000, "maxSessionTimeout": 300_000}
    ensemble = new_ensemble("grevy", "grevy", config=config).start()
    leader = ensemble.await_leader()
    [follower] = set(ensemble.ids) - {leader}
    crowd = Crowd(ensemble.port(leader))
    for number in range(clients):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    crowd.shrink_sockets()
    ensemble.pause(follower)
    requests = SET_ROOT + frame(int32(1) + int32(op) + record) * each
    crowd.send_in_turns(requests, 100_000, patience=2, when_stuck=lambda: ensemble.resume(follower))
    ensemble.resume(follower)
    codes = [read_header(payload).err for payload in crowd.receive_all(each=1 + each)]
    assert codes == ([0] + [NO_NODE] * each) * clients
    assert memory(ensemble[leader], "VmHWM") < 256 * MIB
    crowd.close()


@pytest.mark.timeout(300)
def test_long_logins_hold_bounded_memory_and_leave_room_for_ordinary_ones(new_server):
    raise_file_limit(5300)
    server = new_server(config={"minSessionTimeout": 300_000, "maxSessionTimeout": 300_000}, kind="grevy").start()

    def logs_in(wire, user):
        try:
            wire.send(Op.AUTH, records.auth("digest", user + b":secret"))
            wire.send(Op.PING)
            return [wire.receive().err for _ in range(2)] == [0, 0]
        except ConnectionError:
            return False

    def newcomer_logs_in(user):
        with Wire(server.port) as wire:
            wire.connect()
            return logs_in(wire, user)

    long = b"u" * 60_000
    with contextlib.ExitStack() as stack:
        crowd = []
        for _ in range(5000):
            crowd.append(stack.enter_context(Wire(server.port)))
            crowd[-1].send_frame(records.connect())
        for wire in crowd:
            wire.receive_frame()
        assert {logs_in(wire, long) for wire in crowd} == {True, False}
        assert memory(server, "VmHWM") < 256 * MIB
        assert newcomer_logs_in(b"alice")
    wait_until(lambda: newcomer_logs_in(long), "long logins have room again")


def test_idle_connections_keep_no_room_for_their_earlier_requests(server):
    crowd = Crowd(server.port)
    for number in range(1200):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    crowd.send_all(lambda number: SET_ROOT + GET_VALUE * 999)
    crowd.receive_all(each=1000)
    await_free_memory(server)
    crowd.close()


def test_clients_of_the_admin_server_that_do_not_read_hold_bounded_memory(new_server):
    port = free_port()
    server = new_server(config={"admin.enableServer": "true", "admin.serverPort": str(port)})
    if server.kind == "java":
        pytest.skip("a JVM keeps its heap")
    with Wire(server.start().port) as wire:
        wire.connect()
        for batch in range(100):
            for number in range(100):
                wire.send(Op.CREATE, records.create(f"/{batch}-{number}".ljust(1000, "x"), flags=EPHEMERAL))
            assert all(wire.receive().err == 0 for _ in range(100))
        crowd = [socket.create_connection(("127.0.0.1", port), timeout=60) for _ in range(50)]
        for sock in crowd:
            sock.sendall(b"GET /commands/dump HTTP/1.1\r\nHost: localhost\r\n\r\n")
        statuses = {sock.recv(12, socket.MSG_WAITALL) for sock in crowd}
        assert memory(server, "VmHWM") < 256 * MIB
        assert statuses == {b"HTTP/1.1 200", b"HTTP/1.1 503"}
        for sock in crowd:
            sock.close()


def ask_for_large_values_at_once(server, count, requests):
    """Returns a crowd whose requests the server finds all at the same time."""
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/value", bytes(1_000_000)))
        wire.ok(Op.CREATE, records.create("/medium", bytes(60_000)))
    crowd = Crowd(server.port)
    for number in range(count):
        crowd.add(number, frame(records.connect()))
    crowd.receive_all()
    server.pause()
    crowd.send_all(lambda number: requests)
    server.resume()
    return crowd


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "requests",
    [GET_VALUE * 8, (SET_ROOT + GET_VALUE) * 8, (SET_ROOT + GET_MEDIUM * 17) * 8],
    ids=["alone", "behind a write", "many behind a write"],
)
def test_burst_of_long_answers_waits_for_room_and_readers_get_theirs(server, requests):
    crowd = ask_for_large_values_at_once(server, 600, requests)
    with Wire(server.port, timeout=120) as wire:
        wire.connect()
        for _ in range(20):
            assert len(wire.ok(Op.GET_DATA, records.path_and_watch("/value"))[0]) == 1_000_000
    assert memory(server, "VmHWM") < 256 * MIB
    crowd.close()


@pytest.mark.timeout(300)
def test_all_readers_get_their_long_answers_after_a_burst(server):
    crowd = ask_for_large_values_at_once(server, 300, SET_ROOT + GET_VALUE)
    answers = crowd.receive_all(each=2)
    assert [len(payload) > 1_000_000 for payload in answers] == [False, True] * 300
    crowd.close()


def test_too_long_requests_behind_unanswered_writes_end_the_connection(server):
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/value"))
    write = frame(int32(1) + int32(Op.SET_DATA) + records.set_data("/value", bytes(1_000_000)))
    # Whether the last request has to wait is a matter of chance.
    for _ in range(10):
        with Wire(server.port, timeout=5) as wire:
            wire.connect()
            wire.send_raw(write * 8 + int32(5_000_000))
            wire.receive_end()
            assert wire.sock.recv(1) == b"", "the server has ended the stream"
