"""The memory that the system keeps for a server's sockets, and clients that read only after a long time."""

import contextlib
import random
import socket
from pathlib import Path

import pytest

from harness import records
from harness.jute import int32
from harness.waiting import wait_until
from harness.wire import Op, frame
from test_memory import ADD_WATCH, GET_VALUE, MIB, PERSISTENT_RECURSIVE, memory
from test_narrow_links import connected
from test_robustness import Crowd, raise_file_limit

PATIENT = {"minSessionTimeout": 300_000, "maxSessionTimeout": 300_000}


@pytest.fixture
def server(new_server):
    raise_file_limit(1300)
    return new_server(kind="grevy", config=PATIENT).start()


@contextlib.contextmanager
def crowd_of(count, port):
    with contextlib.closing(Crowd(port)) as crowd:
        for number in range(count):
            crowd.add(number, frame(records.connect()))
        crowd.receive_all()
        yield crowd


def in_sockets(port):
    """Returns the bytes of output and of input in all sockets with this local port."""
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    queues = {row[2]: row[4].split(":") for row in rows if row[1].endswith(f":{port:04X}")}
    return [sum(int(queue[side], 16) for queue in queues.values()) for side in (0, 1)]


def await_no_loans(server):
    wait_until(lambda: "zk_sockets_memory_used_bytes\t0\n" in server.ask("mntr"), "the sockets' room is free")


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_watchers_that_read_nothing_cost_little_with_their_sockets_and_get_all_events_later(server):
    path = "/" + "long" * 50
    with crowd_of(1000, server.port) as crowd, connected(server.port) as writer:
        writer.ok(Op.CREATE, records.create(path))
        watch = frame(int32(1) + int32(ADD_WATCH) + records.path_only("/") + int32(PERSISTENT_RECURSIVE))
        crowd.send_all(lambda number: watch)
        crowd.receive_all()
        for _ in range(2000):
            writer.ok(Op.SET_DATA, records.set_data(path))
        assert memory(server, "VmHWM") + sum(in_sockets(server.port)) < 256 * MIB
        streams = {read(sock, 2000 * (32 + len(path))) for sock in crowd.sockets()}
        assert [stream.count(path.encode()) for stream in streams] == [2000]
        await_no_loans(server)


def read(sock, length):
    sock.settimeout(60)
    with sock.makefile("rb") as stream:
        return stream.read(length)


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_clients_that_read_the_same_large_value_late_all_get_it(server):
    value = random.Random(1).randbytes(1_000_000)
    with crowd_of(900, server.port) as crowd, connected(server.port) as other:
        other.ok(Op.CREATE, records.create("/value", value))
        crowd.send_all(lambda number: GET_VALUE)
        assert other.ok(Op.GET_DATA, records.path_and_watch("/value"))[0] == value
        assert memory(server, "VmHWM") < 256 * MIB
        assert sum(in_sockets(server.port)) < 600 * MIB
        assert all(read(sock, 24 + len(value))[24:] == value for sock in crowd.sockets())
    await_no_loans(server)


def test_reads_behind_the_writes_of_pausing_clients_take_no_room_from_others(new_server):
    server = new_server(kind="grevy", config=PATIENT)
    server.environment = {"GREVY_MEMORY": "1G"}
    value = bytes(1_000_000)
    write = frame(int32(1) + int32(Op.SET_DATA) + records.set_data("/"))
    with crowd_of(200, server.start().port) as crowd, connected(server.port) as other:
        other.ok(Op.CREATE, records.create("/value", value))
        for sock in crowd.sockets():
            sock.sendall((write + GET_VALUE) * 4)
            other.ok(Op.SET_DATA, records.set_data("/"))
        with connected(server.port) as newcomer:
            assert newcomer.ok(Op.GET_DATA, records.path_and_watch("/value"))[0] == value
        length = 4 * (88 + 92 + len(value))
        assert all(len(read(sock, length)) == length for sock in crowd.sockets())


def value_of(number):
    return random.Random(number).randbytes(1_000_000)


def get_of(number):
    return frame(int32(1) + int32(Op.GET_DATA) + records.path_and_watch(f"/{number}"))


@contextlib.contextmanager
def pausing_readers(server, writer, count):
    """Yields the sockets of clients whose answers have begun, each with a value of its own."""
    for number in range(count):
        writer.ok(Op.CREATE, records.create(f"/{number}", value_of(number)))
    with crowd_of(count, server.port) as crowd:
        sockets = list(crowd.sockets())
        for number, sock in enumerate(sockets):
            sock.settimeout(120)
            # Several answers exceed the largest room of a socket.
            sock.sendall(get_of(number) * 8)
        assert all(sock.recv(1, socket.MSG_PEEK) for sock in sockets)
        yield sockets


@pytest.mark.timeout(300)
def test_clients_that_read_different_large_values_late_all_get_them(server):
    with connected(server.port) as writer, pausing_readers(server, writer, 400) as sockets:
        for number, sock in enumerate(sockets):
            value = value_of(number)
            assert read(sock, 8 * (24 + len(value) + 68)).count(value) == 8, f"client {number}"
        assert memory(server, "VmHWM") < (400 + 64) * MIB


@pytest.mark.timeout(300)
def test_clients_that_do_not_read_keep_few_deleted_values_in_memory(server):
    with connected(server.port) as writer, pausing_readers(server, writer, 400):
        for number in range(400):
            writer.ok(Op.DELETE, records.path_only(f"/{number}") + int32(-1))
        wait_until(lambda: memory(server, "VmRSS") < 160 * MIB, "most values are free")
