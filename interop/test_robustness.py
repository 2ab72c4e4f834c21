"""Heavy conditions: kill -9 under load, thousands of clients at once, and clients that disappear."""

import contextlib
import json
import os
import random
import resource
import selectors
import socket
import subprocess
import threading
import time
import urllib.request

import pytest

from harness import records
from harness.jute import int32
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Closed, Op, Wire, frame, read_header, read_session

WRITERS = 6
DEPTH = 20
"""Requests that a writer has in flight."""


class Writer(threading.Thread):
    """Creates znodes with several requests in flight, and counts the acknowledged ones."""

    def __init__(self, port: int, name: str):
        super().__init__()
        self.name = name
        self.sent = 0
        self.acknowledged = 0
        self._wire = Wire(port)
        self._wire.connect()

    def run(self):
        try:
            while True:
                while self.sent - self.acknowledged < DEPTH:
                    self._wire.send(Op.CREATE, records.create(self.path(self.sent), self.data(self.sent)))
                    self.sent += 1
                reply = self._wire.receive()
                assert reply.err == 0, reply
                self.acknowledged += 1
        except Closed:
            self._wire.close()

    def path(self, number: int) -> str:
        return f"/load/{self.name}-{number}"

    def data(self, number: int) -> bytes:
        return f"{self.name} {number} ".encode() * (1 + number % 50)


@pytest.mark.parametrize("seed", range(3))
def test_acknowledged_writes_survive_kill_under_load(new_server, seed):
    server = new_server(properties={"zookeeper.snapCount": "700"}).start()
    rng = random.Random(seed)
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, records.create("/load"))
    writers = []
    for round_ in range(4):
        begun = [Writer(server.port, f"{round_}-{number}") for number in range(WRITERS)]
        enough = rng.randrange(1500)
        for writer in begun:
            writer.start()
        wait_until(lambda: sum(writer.acknowledged for writer in begun) >= enough, "some writes are acknowledged")
        server.kill()
        for writer in begun:
            writer.join()
        writers += begun
        server.start()
        with Wire(server.port) as wire:
            wire.connect()
            (names,) = wire.ok(Op.GET_CHILDREN, records.path_and_watch("/load"))
            for writer in writers:
                there = sorted(int(name.rsplit("-", 1)[1]) for name in names if name.startswith(f"{writer.name}-"))
                # A client's requests take effect in order, so there must be no gaps.
                assert there == list(range(len(there)))
                assert writer.acknowledged <= len(there) <= writer.sent
                for number in there[-2:]:
                    data, _ = wire.ok(Op.GET_DATA, records.path_and_watch(writer.path(number)))
                    assert data == writer.data(number)


OTHER_USER = 64321
"""An unused user id."""

THREADS = 40

CROWD = {"grevy": 10_000, "java": 2000}
"""Number of clients. The Java server would take minutes for 10,000, and sessions would expire in the meantime."""


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_thousands_of_clients(new_server):
    server = new_server(config={"tickTime": "1000", "clientPortListenBacklog": "4096"})
    count = CROWD[server.kind]
    raise_file_limit(count + 300)
    server.start()
    crowd = Crowd(server.port)
    for number in range(count):
        crowd.add(number, frame(records.connect(timeout=20_000)))
    sessions = {read_session(payload).id for payload in crowd.receive_all()}
    assert len(sessions) == count and 0 not in sessions
    create = records.create("/crowd")
    with Wire(server.port) as wire:
        wire.connect()
        wire.ok(Op.CREATE, create)
        # All clients watch the same znode, and then write.
        watch = records.path_and_watch("/crowd", True)
        crowd.send_all(lambda number: frame(int32(1) + int32(Op.GET_CHILDREN) + watch))
        assert all(read_header(payload).err == 0 for payload in crowd.receive_all())
        wire.ok(Op.CREATE, records.create("/crowd/first"))
        assert all(read_header(payload).xid == -1 for payload in crowd.receive_all())
        crowd.send_all(
            lambda number: frame(int32(2) + int32(Op.CREATE) + records.create(f"/crowd/{number}", flags=1))
        )
        assert all(read_header(payload).err == 0 for payload in crowd.receive_all())
        (names,) = wire.ok(Op.GET_CHILDREN, records.path_and_watch("/crowd"))
        assert len(names) == count + 1
        # Half of the clients close their sessions. The others only disconnect, and their sessions expire.
        half = count // 2
        crowd.send_all(lambda number: frame(int32(3) + int32(Op.CLOSE_SESSION)) if number < half else None)
        crowd.close()

        def left():
            return len(wire.ok(Op.GET_CHILDREN, records.path_and_watch("/crowd"))[0])

        wait_until(lambda: left() <= count + 1 - half, "those who said good-bye are gone", seconds=60)
        wait_until(lambda: left() == 1, "the sessions of the others have expired", seconds=60)
    wait_until(lambda: connections(server) == 1, "no connection is left")


def test_clients_leave_files_for_the_log(new_server):
    server = new_server(properties={"zookeeper.snapCount": "10"})
    server.preexec = lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
    if server.kind == "java":
        pytest.skip("a Java server has more files than that open, and lets clients have the rest")
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        crowd = [socket.create_connection(("127.0.0.1", server.port), timeout=60) for _ in range(150)]
        # In the meantime, the server starts several new log files.
        for number in range(50):
            wire.ok(Op.CREATE, records.create(f"/a{number}"))
        # The server closes connections that it cannot serve, so that the clients can try another server.
        assert crowd[-1].recv(1) == b""
        for sock in crowd:
            sock.close()
        wait_until(lambda: connections(server) == 2, "the others are gone")
        wire.ok(Op.CREATE, records.create("/b"))
    with Wire(server.port) as wire:
        wire.connect()


def with_http_ports(new_server, files: int):
    """Starts a server that may open so many files, with ports for the admin server and for Prometheus."""
    config = {
        "admin.enableServer": "true",
        "admin.serverPort": str(free_port()),
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpPort": str(free_port()),
    }
    server = new_server(kind="grevy", config=config, properties={"zookeeper.snapCount": "10"})
    server.preexec = lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    server.start()
    return server


def test_leaked_connections_at_all_ports_leave_files_for_the_log(new_server):
    server = with_http_ports(new_server, files=256)
    with Wire(server.port) as wire, contextlib.ExitStack() as stack:
        wire.connect()

        def leak(port, count):
            address = ("127.0.0.1", int(port))
            return [stack.enter_context(socket.create_connection(address, timeout=60)) for _ in range(count)]

        assert leak(server.port, 140)[-1].recv(1) == b""
        for key in ["admin.serverPort", "metricsProvider.httpPort"]:
            leak(server.config[key], 64)
        for number in range(500):
            wire.ok(Op.CREATE, records.create(f"/a{number}"))
    assert "Too many open files" not in server.log.read_text()


def test_the_limit_of_open_files_is_near_before_clients_are_refused(new_server):
    server = with_http_ports(new_server, files=256)
    url = f"http://127.0.0.1:{server.config['admin.serverPort']}/metrics"

    def is_near():
        with urllib.request.urlopen(url, timeout=10) as answer:
            return b'limit_is_near{key="open_files"} 1' in answer.read()

    assert not is_near()
    with contextlib.ExitStack() as stack:
        for _ in range(110):
            stack.enter_context(Wire(server.port)).connect()
        assert is_near()


def test_a_member_without_free_files_blames_neither_its_peers_nor_its_disk(new_ensemble):
    ensemble = new_ensemble("grevy", "grevy", "grevy", properties={"zookeeper.snapCount": "10"}).start_led_by(3)
    with Wire(ensemble.port(3)) as wire:
        wire.connect()
        resource.prlimit(ensemble[2].process.pid, resource.RLIMIT_NOFILE, (3, 3))
        for number in range(50):
            wire.ok(Op.CREATE, records.create(f"/a{number}"))
    ensemble[2].await_log("raise the limit of open files (LimitNOFILE, ulimit -n), and the server restarts by itself")
    resource.prlimit(ensemble[3].process.pid, resource.RLIMIT_NOFILE, (3, 3))
    ensemble.kill(1)
    ensemble[3].await_log("; on this server, raise the limit of open files")


@pytest.mark.alone
@pytest.mark.skipif(os.getuid() != 0, reason="takes another user, who has no other threads")
def test_server_works_without_new_threads(new_server):
    server = new_server(config={"admin.enableServer": "true", "admin.serverPort": str(free_port())})
    if server.kind == "java":
        pytest.skip("a Java server has many more threads")
    server.data.mkdir(parents=True)
    for path in (server.folder, server.data):
        os.chown(path, OTHER_USER, -1)

    def become():
        resource.setrlimit(resource.RLIMIT_NPROC, (THREADS, THREADS))
        os.setuid(OTHER_USER)

    server.preexec = become
    server.start()
    url = f"http://127.0.0.1:{server.config['admin.serverPort']}/commands/monitor"
    # Long enough for idle threads to end.
    time.sleep(11)
    used = len(os.listdir(f"/proc/{server.process.pid}/task"))
    others = [subprocess.Popen(["sleep", "60"], preexec_fn=become) for _ in range(THREADS - used)]
    try:
        with urllib.request.urlopen(url, timeout=10) as answer:
            assert answer.status == 200
        with Wire(server.port) as wire:
            wire.connect()
            for number in range(30):
                wire.ok(Op.CREATE, records.create(f"/a{number}", bytes(1_000_000)))
        # Two downloads that nobody reads.
        export = url.replace("commands/monitor", "api/export?path=/")
        with (
            urllib.request.urlopen(export, timeout=10),
            urllib.request.urlopen(export, timeout=10),
            urllib.request.urlopen(url.replace("monitor", "dirs"), timeout=10) as answer,
        ):
            assert json.load(answer)["logdir_size"] > 0
    finally:
        for other in others:
            other.kill()
            other.wait()


def connections(server) -> int:
    text = server.ask("srvr")
    return int(text.split("Connections: ")[1].split("\n")[0])


def raise_file_limit(count: int):
    """Raises the limit for this process and the servers that it starts."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < count:
        pytest.skip(f"only {hard} files can be open at once")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, count), hard))


class Crowd:
    """Many connections that are used at the same time."""

    def __init__(self, port: int):
        self._port = port
        self._socks = {}
        self._received = {}

    def add(self, number: int, first: bytes):
        sock = socket.create_connection(("127.0.0.1", self._port), timeout=60)
        sock.sendall(first)
        self._socks[number] = sock
        self._received[number] = b""

    def sockets(self):
        return self._socks.values()

    def shrink_sockets(self):
        """Makes sending wait for the server after little data."""
        for sock in self._socks.values():
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100_000)

    def send_all(self, make):
        for number, sock in self._socks.items():
            data = make(number)
            if data is not None:
                sock.sendall(data)

    def send_in_turns(self, data: bytes, piece: int, patience: float | None = None, when_stuck=None):
        """Sends the data on all connections, one piece after the other wherever a socket takes it.

        With `patience`, gives up when no socket has taken anything for so many seconds, or calls `when_stuck`.
        """
        with selectors.DefaultSelector() as selector:
            for sock in self._socks.values():
                selector.register(sock, selectors.EVENT_WRITE, 0)
            while selector.get_map():
                ready = selector.select(patience or 60)
                if patience and not ready:
                    if not when_stuck:
                        return
                    when_stuck()
                for key, _ in ready:
                    sent = key.data + key.fileobj.send(data[key.data : key.data + piece])
                    if sent < len(data):
                        selector.modify(key.fileobj, selectors.EVENT_WRITE, sent)
                    else:
                        selector.unregister(key.fileobj)

    def receive_all(self, seconds: float = 120, each: int = 1) -> list[bytes]:
        """Returns the next frames, `each` from one connection after the other."""
        end = time.monotonic() + seconds
        frames = {number: [] for number in self._socks}
        with selectors.DefaultSelector() as selector:
            for number, sock in self._socks.items():
                if not self._take(number, frames[number], each):
                    selector.register(sock, selectors.EVENT_READ, number)
            while selector.get_map():
                assert time.monotonic() < end, f"{len(selector.get_map())} are still without an answer"
                for key, _ in selector.select(1):
                    piece = key.fileobj.recv(1 << 20)
                    assert piece, "the server has closed a connection"
                    self._received[key.data] += piece
                    if self._take(key.data, frames[key.data], each):
                        selector.unregister(key.fileobj)
        return [payload for taken in frames.values() for payload in taken]

    def close(self):
        for sock in self._socks.values():
            sock.close()
        self._socks = {}

    def _take(self, number: int, frames: list, count: int) -> bool:
        """Moves whole frames to `frames`. Returns whether there are `count` of them now."""
        while len(frames) < count:
            data = self._received[number]
            size = int.from_bytes(data[:4], "big")
            if len(data) < 4 or len(data) < 4 + size:
                return False
            frames.append(data[4 : 4 + size])
            self._received[number] = data[4 + size :]
        return True
