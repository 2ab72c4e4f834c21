"""Persistent watches of unmodified clients, what they miss while there is no connection, and their writers."""

import contextlib
import threading

import pytest
from kazoo.client import KazooClient

from harness import records
from harness.java import run_checks
from harness.jute import int32
from harness.wire import Wire

ADD_WATCH = 106
PERSISTENT = 0


def test_missed_events_of_the_java_client(new_server):
    server = new_server({"grevy.tellMissedEvents": "true"}, kind="grevy")
    server.start()
    run_checks("ClientChecks", server.port, "missed")


def test_kazoo_stays_connected_while_its_writes_wait_for_slow_watchers(new_server):
    server = new_server({"forceSync": "no"}, kind="grevy").start()
    path = "/" + "p" * 20_000
    writer, changes, is_over = KazooClient(f"127.0.0.1:{server.port}", timeout=10), [], threading.Event()
    with contextlib.ExitStack() as stack:
        watchers = [stack.enter_context(Wire(server.port)) for _ in range(16)]
        for watcher in watchers:
            watcher.connect()
            watcher.send(ADD_WATCH, records.path_only(path) + int32(PERSISTENT))
            assert watcher.receive().err == 0

        def read_slowly():
            while not is_over.wait(0.1):
                for watcher in watchers:
                    with contextlib.suppress(OSError):
                        watcher.receive_frame()

        writer.start()
        stack.callback(writer.stop)
        writer.add_listener(changes.append)
        writer.create(path)
        reader = threading.Thread(target=read_slowly)
        reader.start()
        stack.callback(reader.join)
        stack.callback(is_over.set)
        # The sockets take the first batches. One of the next lasts for longer than kazoo waits for its ping.
        for _ in range(100):
            batch = [writer.set_async(path, b"") for _ in range(40)]
            if changes or not batch[-1].wait(7):
                break
        else:
            pytest.skip("the machine kept the watchers from reading, so nobody waited for them")
        assert not changes
        is_over.set()
        assert all(result.get(60) for result in batch)
