"""A server that finds far more processors than this machine has."""

import contextlib
import os
import resource
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import records
from harness.disks import preloaded
from harness.wire import Op, Wire
from test_memory import MIB, await_free_memory, memory
from test_narrow_links import connected
from test_robustness import raise_file_limit

MULTI_READ = 22


def with_many_processors(server):
    server.environment = {"LD_PRELOAD": str(preloaded("processors")), "PROCESSORS": "128"}
    threads = os.listdir(f"/proc/{server.start().process.pid}/task")
    if len(threads) < 20:
        pytest.skip("a container's limits or a static program hide the processors")
    return server


def skip_frame(wire):
    """Returns the length of the next frame. Keeping it would stop the other reading threads for too long."""
    with wire.sock.makefile("rb") as stream:
        length = int.from_bytes(stream.read(4), "big")
        return sum(len(stream.read(min(length - at, 1 << 16))) for at in range(0, length, 1 << 16))


@pytest.mark.alone
def test_long_reads_at_the_same_time_hold_bounded_memory_and_all_get_answers(new_server):
    server = with_many_processors(new_server(kind="grevy"))
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(40) as pool:
        readers = [stack.enter_context(connected(server.port)) for _ in range(40)]
        readers[0].ok(Op.CREATE, records.create("/value", bytes(1_000_000)))
        server.pause()
        for reader in readers:
            reader.send(MULTI_READ, records.multi([(Op.GET_DATA, records.path_and_watch("/value"))] * 15))
        lengths = pool.map(skip_frame, readers)
        server.resume()
        assert min(lengths) > 15_000_000
    assert memory(server, "VmHWM") < 256 * MIB


def test_workers_and_clients_leave_files_for_the_log(new_server):
    raise_file_limit(1400)
    server = new_server(kind="grevy", properties={"zookeeper.snapCount": "10"})
    server.preexec = lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))
    with Wire(with_many_processors(server).port) as wire, contextlib.ExitStack() as stack:
        wire.connect()
        for _ in range(1024):
            stack.enter_context(socket.create_connection(("127.0.0.1", server.port), timeout=60))
        for number in range(50):
            wire.ok(Op.CREATE, records.create(f"/{number}"))


def test_idle_workers_keep_little_memory_for_replies(new_server):
    server = with_many_processors(new_server(kind="grevy"))
    with connected(server.port) as writer:
        writer.ok(Op.CREATE, records.create("/value", bytes(1_000_000)))
    for _ in range(500):
        with connected(server.port) as reader:
            reader.ok(Op.GET_DATA, records.path_and_watch("/value"))
    await_free_memory(server)
