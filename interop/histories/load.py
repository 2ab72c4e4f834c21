"""Runs clients on an ensemble, and checks everything they saw."""

import math
import re
import threading
import time

from harness.waiting import wait_until

from . import checker, clients
from .checker import Verdict
from .committed import check_disks, committed
from .disk import Archive, Disk, read_disk
from .history import Finding, History, Notified

JAVA_MAY = {"P8", "P15"}
"""Properties that Java servers may break: an old Java leader may answer a sync before it notices that there is a
new leader, and a Java server may send a newer event before an older reply.
"""

BUSY_SECONDS = 1.5
"""Seconds for which clients keep their full rate after `progress`. The fault that follows thus meets the whole load."""


class Load:
    """Runs clients on an ensemble, as a context manager. Call `judge` afterwards.

    Each client uses all servers, and skips those that are not running. While a test only waits for servers, the
    clients slow down and leave the processors to them. With `steady`, they keep their rate.
    """

    def __init__(self, ensemble, count=6, seed=0, steady=False, **options):
        self._steady = steady
        self.ensemble, self.history = ensemble, History()
        self.servers = {sid: (ensemble.port(sid), ensemble.kind(sid)) for sid in ensemble.ids}
        self.clients = [
            clients.Client(f"c{number}", self.servers, self.history, seed * 1000 + number, **options)
            for number in range(count)
        ]

        self._archives = {
            sid: Archive(server.data, server.folder / "archive") for sid, server in ensemble.servers.items()
        }
        self._ended = threading.Event()
        self._keeper = threading.Thread(target=self._keep_files, daemon=True)

    def __enter__(self):
        self._keeper.start()
        clients.prepare(self.ensemble.port(self.ensemble.await_leader()))
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        for client in self.clients:
            client.finish()
        for client in self.clients:
            client.join(30)
        self._ended.set()
        self._keeper.join()

    @property
    def acknowledged(self) -> int:
        return sum(client.acknowledged for client in self.clients)

    def progress(self, count: int = 150, seconds: float = 30):
        """Waits until `count` more requests have been answered."""
        self._replaced()
        self._slow_down_at(math.inf)
        enough = self.acknowledged + count
        wait_until(lambda: self.acknowledged >= enough or self._failure(), f"{count} more answers", seconds=seconds)
        assert not self._failure(), self._failure()
        if not self._steady:
            self._slow_down_at(time.monotonic() + BUSY_SECONDS)

    def has_seen(self, epochs: int, resumed: int, events: int) -> bool:
        """Returns true if the clients have seen so much that `judge` will count at least these numbers."""
        connections = list(self.history.connections)
        return (
            len({one.seen >> 32 for one in connections if one.seen}) >= epochs
            and sum(1 for one in connections if one.asked and one.session) >= resumed
            and sum(isinstance(entry, Notified) for one in connections for entry in one.entries) >= events
        )

    def judge(self, least: dict[str, int] | None = None, java_may=frozenset()) -> Verdict:
        """Waits until all servers have the same state. Fails if a guarantee was broken or too little happened."""
        excused = JAVA_MAY | set(java_may)
        assert not self._failure(), self._failure()
        self.ensemble.await_serving()
        last = self.ensemble.await_same()
        disks = {sid: self._disk(sid, last) for sid in self.ensemble.ids}
        whole = committed(disks, last)
        verdict = checker.check(self.history, whole.txns)
        verdict.findings += [*whole.wrong, *check_disks(disks, whole.txns)]
        verdict.findings += [Finding("P29", line) for line in self.ensemble.tree_differences()]
        java_led = {epoch for server in self.ensemble.servers.values() for epoch in _epochs_led(server)}
        for sid, server in self.ensemble.servers.items():
            lines = _digest_mismatches(server, java_led)
            verdict.findings += [Finding("P29", f"server {sid} says: {line}") for line in lines]
        assert not verdict.wrong(excused), verdict.report(excused)
        for what, count in {"writes": 300, "reads": 100, "sessions": len(self.clients), **(least or {})}.items():
            assert verdict.counts[what] >= count, f"too little has happened: {verdict.counts}"
        print(dict(verdict.counts), len(whole.dropped), "never committed")
        return verdict

    def _disk(self, sid: int, last: int) -> Disk:
        """Reads a server's files, after it has applied the transaction `last`."""
        server = self.ensemble[sid]

        def read() -> Disk | None:
            disk = read_disk(server.data, server.kind, self._archives[sid])
            return disk if disk.reaches(last) else None

        # A server applies what a quorum has logged, while its own log may still be behind.
        return wait_until(read, f"the files of {server} have the transaction {last:#x}")

    def _slow_down_at(self, moment: float):
        for client in self.clients:
            client.slow_from = moment

    def _keep_files(self):
        while not self._ended.wait(0.2):
            for archive in self._archives.values():
                archive.keep()

    def _failure(self):
        return next((client.failure for client in self.clients if client.failure), None)

    def _replaced(self):
        """Tells the clients the current kind of each server."""
        for sid in self.ensemble.ids:
            self.servers[sid] = (self.ensemble.port(sid), self.ensemble.kind(sid))


def _epochs_led(server) -> list[int]:
    """Returns the epochs in which a Java server was the leader."""
    log = server.log.read_text(errors="replace")
    return [int(zxid, 16) >> 32 for zxid in re.findall(r"setting last processed zxid: 0x([0-9a-f]+)", log)]


def _digest_mismatches(server, java_led: set[int]) -> list[str]:
    """Returns the log lines in which a Java server (3.6 or later) reports that its tree differs from the leader's.

    Lines from its main thread do not count: they are about a snapshot that was written while the tree changed, so
    its digest may be wrong. Nor do epochs with a Java leader: Java servers that are killed under load sometimes
    report differences although their trees are equal in the end. A Java server that has lost its leader applies the
    last transactions in two threads at once, so what it says between these two roles does not count either.
    """
    lines = server.log.read_text(errors="replace").splitlines() if server.kind == "java" else []
    found = []
    has_role = True
    for line in lines:
        if "CommitProcessor - Shutting down" in line:
            has_role = False
        elif re.search(r"QuorumPeer - (FOLLOWING|LEADING|OBSERVING)$", line):
            has_role = True
        said = re.search(r"digest mismatch on txn: -?\d+,-?\d+,(\d+),", line)
        if said and has_role and not line.startswith("[main]") and int(said[1]) >> 32 not in java_led:
            found.append(line)
    return found
