"""Runs Grevy's commands as clients of a server, and ends commands of any kind."""

import contextlib
import os
import signal
import subprocess
from typing import Any

from harness.server import Server, grevy_binary


def run_grevy(server: Server, environment: dict[str, str], *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs a command of Grevy as a client of the server."""
    environment = os.environ | {"GREVY_SERVER": server.address} | environment
    command = [str(grevy_binary()), *arguments]
    return subprocess.run(command, env=environment, capture_output=True, check=False, text=True, timeout=60)


def kill_all(process: subprocess.Popen[Any]) -> None:
    """Kills a command and all that it started. The command must have a process group of its own."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
