"""Describes the servers of a failed test, for readers of a report who cannot get at the servers' files."""

import re
from pathlib import Path

from .server import Server

LINES = 30
"""Number of log lines in the description of one server."""
LINE_LENGTH = 220

# Java servers log their stacks, their settings in each new role, and every attempt of a client or of `srvr`.
_NOISE = re.compile(
    r"^\s+at |Processing srvr command|Close of session|ZooKeeperServer not running|Committing global session"
    r"|RequestPathMetricsCollector|ResponseCache|AuthenticationHelper|environment:"
)
_JAVA_PADDING = re.compile(r"\(plain=.*?\)\(secure=.*?\)|org\.apache\.zookeeper\.(server\.)?")


def describe(server: Server) -> str:
    """Returns the state of a server's process, and the last lines of its log that tell something."""
    log = server.log.read_text(errors="replace") if server.log.exists() else ""
    lines = [line for line in log.splitlines() if not _NOISE.search(line)]
    last = [_JAVA_PADDING.sub("", line)[:LINE_LENGTH] for line in lines[-LINES:]]
    return "\n".join([f"{server} {_state(server)}", *last])


def _state(server: Server) -> str:
    if server.process is None:
        return "was never started"
    if not server.alive():
        return f"has ended with {server.process.returncode}"
    waiting = _threads_that_wait_for_io(server.process.pid)
    return f"runs; these threads wait for the disk: {', '.join(waiting)}" if waiting else "runs"


def _threads_that_wait_for_io(pid: int) -> list[str]:
    names = []
    for stat in Path(f"/proc/{pid}/task").glob("*/stat"):
        try:
            found = re.match(r"\d+ \((.*)\) D ", stat.read_text())
        except OSError:
            # The thread has just ended.
            continue
        if found:
            names.append(found[1])
    return names
