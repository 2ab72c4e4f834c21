"""Many clients that read or write large values through one link, which loses packets because it is full."""

import ctypes
import os
import select
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness import records
from harness.jute import int32
from harness.pods import CLONE_NEWNET
from harness.waiting import wait_until
from harness.wire import Op, Wire, frame, read_header
from test_memory import GET_VALUE, MIB, memory
from test_robustness import Crowd, raise_file_limit

CLIENTS = 500
# Number of values that fill the room for answers. Equal answers are stored once, and would not.
DIFFERENT = 250
LINK = ["dev", "lo", "root", "tbf", "rate", "1gbit", "burst", "64k"]
VALUE = bytes(1_000_000)
SET_VALUE = frame(int32(1) + int32(Op.SET_DATA) + records.set_data("/value", VALUE))


@pytest.fixture
def own_network():
    """Moves this thread, and the processes that it starts, into a network of their own."""
    if not (shutil.which("ip") and shutil.which("tc")):
        pytest.skip("needs ip and tc, from Debian's iproute2")
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as before:
        if libc.unshare(CLONE_NEWNET) != 0:
            pytest.skip(f"no network namespace could be made: {os.strerror(ctypes.get_errno())}")
        try:
            subprocess.run(["ip", "link", "set", "lo", "up", "mtu", "1500"], check=True)
            yield
        finally:
            assert libc.setns(before.fileno(), CLONE_NEWNET) == 0


@pytest.fixture
def server(own_network, new_server):
    server = new_server(config={"maxSessionTimeout": "200000"})
    if server.kind == "java":
        pytest.skip("a JVM keeps its heap")
    raise_file_limit(CLIENTS + 300)
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/value", VALUE))
    return server


@pytest.fixture
def crowd(server):
    """Clients that have their sessions. From then on, the link carries 1 Gbit a second."""
    crowd = Crowd(server.port)
    for number in range(CLIENTS):
        crowd.add(number, frame(records.connect(timeout=200_000)))
    crowd.receive_all()
    limit = ["tc", "qdisc", "add", *LINK, "limit", "1m"]
    limited = subprocess.run(limit, capture_output=True, text=True, check=False)
    if limited.returncode != 0:
        pytest.skip(f"this system cannot limit a link: {limited.stderr.strip()}")
    yield crowd
    crowd.close()


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_all_readers_get_a_large_value(server, crowd):
    crowd.send_all(lambda number: GET_VALUE)
    assert all(len(payload) > len(VALUE) for payload in crowd.receive_all())
    assert memory(server, "VmHWM") < 256 * MIB


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_all_writers_store_large_values(server, crowd):
    crowd.send_in_turns(SET_VALUE * 2, 100_000)
    assert all(read_header(payload).err == 0 for payload in crowd.receive_all(each=2))
    assert memory(server, "VmHWM") < 256 * MIB


@pytest.fixture
def quick(server):
    """A client that has read the value while the link was free. It has also stored the values for the crowd."""
    with Wire(server.port, timeout=100) as wire:
        wire.connect(timeout=200_000)
        for number in range(DIFFERENT):
            wire.ok(Op.CREATE, records.create(f"/{number}", os.urandom(len(VALUE))))
        for _ in range(5):
            wire.ok(Op.GET_DATA, records.path_and_watch("/value"))
        yield wire


@pytest.fixture
def wide_windows(own_network):
    """Lets later sockets receive whole answers. The crowd would count as not reading if its one thread stood still."""
    Path("/proc/sys/net/ipv4/tcp_rmem").write_text("4096 4194304 6291456")


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_a_quick_reader_passes_those_who_wait_for_room(server, quick, wide_windows, crowd):
    def answers():
        return int(server.ask("srvr").split("Sent:")[1].split()[0])

    # A long queue loses no packets, which would delay single requests by seconds.
    subprocess.run(["tc", "qdisc", "change", *LINK, "limit", "500m"], check=True)
    # The server's sockets must not take whole answers.
    Path("/proc/sys/net/ipv4/tcp_wmem").write_text("4096 16384 32768")
    before = answers()
    get = int32(1) + int32(Op.GET_DATA)
    crowd.send_all(lambda number: frame(get + records.path_and_watch(f"/{number % DIFFERENT}")))
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(crowd.receive_all)
        wait_until(lambda: answers() - before > 110, "answers have filled the room")
        quick.send_raw(GET_VALUE)
        select.select([quick.sock], [], [], 100)
        assert answers() - before < CLIENTS * 0.9
        assert len(quick.receive_frame()) > len(VALUE)
        assert all(len(payload) > len(VALUE) for payload in reading.result())
