"""Servers and clients that need seconds for a large value."""

import socket
import time

import pytest

from harness import records
from harness.waiting import wait_until
from harness.wire import Op, Wire
from test_memory import EPHEMERAL, GET_VALUE, NO_NODE

VALUE = bytes(1_000_000)
CREATE_VALUE = records.create("/value", VALUE)


def connected(port, timeout=100_000):
    wire = Wire(port, timeout=60)
    wire.connect(timeout=timeout)
    return wire


def lacks(wire, path):
    return wire.call(Op.EXISTS, records.path_and_watch(path))[0].err == NO_NODE


def test_sessions_and_the_leader_outlast_a_write_that_takes_longer_than_the_sync_limit(new_ensemble, network):
    ensemble = new_ensemble("grevy", "grevy", "grevy", network=network).start_led_by(3)
    with connected(ensemble.port(3)) as writer, connected(ensemble.port(1), timeout=2000) as reader:
        network.narrow(150_000, (3, 1), (3, 2))
        writer.send(Op.CREATE, CREATE_VALUE)
        wait_until(lambda: not lacks(reader, "/value"), "the value has arrived")
        created = writer.receive()
        assert created.err == 0
        assert reader.call(Op.SET_DATA, records.set_data("/"))[0].zxid == created.zxid + 1


@pytest.mark.parametrize("java", ["java", "java 3.5.10"])
def test_sessions_last_while_the_pings_of_a_java_leader_wait_behind_a_write(new_ensemble, network, java):
    ensemble = new_ensemble("grevy", "grevy", java, network=network, config={"syncLimit": "60"}).start_led_by(3)
    with connected(ensemble.port(3)) as writer, connected(ensemble.port(1), timeout=3000) as reader:
        network.narrow(150_000, (3, 1))
        writer.send(Op.CREATE, CREATE_VALUE)
        wait_until(lambda: not lacks(reader, "/value"), "the value has arrived")
        reader.ok(Op.SET_DATA, records.set_data("/"))


@pytest.fixture
def server(new_server):
    server = new_server(config={"tickTime": "250", "maxSessionTimeout": "100000"})
    if server.kind == "java":
        pytest.skip("the Java server hears only requests")
    with connected(server.start().port) as wire:
        wire.ok(Op.CREATE, CREATE_VALUE)
    return server


def test_an_event_behind_a_download_leaves_the_session_its_whole_timeout(server):
    with connected(server.port) as other, connected(server.port, timeout=8000) as slow:
        slow.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        slow.ok(Op.CREATE, records.create("/lock", flags=EPHEMERAL))
        slow.send(Op.GET_DATA, records.path_and_watch("/value", True))
        left = int.from_bytes(slow.sock.recv(4), "big")
        other.ok(Op.SET_DATA, records.set_data("/value"))
        with connected(server.port, timeout=9000) as yardstick:
            yardstick.ok(Op.CREATE, records.create("/yardstick", flags=EPHEMERAL))
        while left and (piece := slow.sock.recv(min(left, 16 << 10))):
            left -= len(piece)
            # Sets the rate.
            time.sleep(0.1)
        wait_until(lambda: lacks(other, "/yardstick"), "a timeout has passed since the request")
        assert not lacks(other, "/lock")


def test_a_session_without_pings_lasts_as_long_as_its_download_goes_on(server):
    with connected(server.port) as other, connected(server.port, timeout=2000) as slow:
        slow.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        slow.ok(Op.CREATE, records.create("/lock", flags=EPHEMERAL))
        slow.send_raw(GET_VALUE * 2)
        for _ in range(80):
            assert slow.sock.recv(16 << 10)
            # Sets the rate.
            time.sleep(0.05)
        assert not lacks(other, "/lock")
        wait_until(lambda: lacks(other, "/lock"), "the session has expired")
