"""Runs programs in Rust and Java that use recipes such as locks, as told by commands."""

import contextlib
import os
import queue
import subprocess
import threading
from pathlib import Path

from .examples import example
from .jars import programs_classpath
from .jvm import java

PATIENCE = 60


class Participant:
    """A running program. It answers each command when it is done."""

    def __init__(self, name: str, command: list[str]):
        self.name = name
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1
        )
        self._answers = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def ask(self, *words) -> str:
        """Sends a command and waits for the answer."""
        self.tell(*words)
        return self.answer()

    def tell(self, *words):
        """Sends a command without waiting for the answer."""
        self.process.stdin.write(" ".join(map(str, words)) + "\n")

    def answer(self) -> str:
        """Waits for the answer to the oldest command that has none yet."""
        answer = self._answers.get(timeout=PATIENCE)
        assert answer is not None, f"{self.name} ended with {self.process.wait()}"
        return answer

    def is_waiting(self) -> bool:
        """Returns true if the last command has no answer yet."""
        return self._answers.empty()

    def kill(self):
        """Kills the program, so that it cannot release anything. Its session has to expire."""
        self.process.kill()
        self.process.wait()

    def _read(self):
        for line in self.process.stdout:
            self._answers.put(line.rstrip("\n"))
        self._answers.put(None)


@contextlib.contextmanager
def participant(server, kind: str, chroot: str = ""):
    """Starts a program: `rust` (names its nodes like Curator), `rust-kazoo` (names them like kazoo) or `curator`."""
    command = {
        "rust": lambda: [_rust_program(), server.address + chroot],
        "rust-kazoo": lambda: [_rust_program(), server.address + chroot, "--kazoo"],
        "curator": lambda: _java_program(server.address + chroot),
    }[kind]()
    running = Participant(kind, command)
    try:
        yield running
    finally:
        running.process.stdin.close()
        try:
            running.process.wait(10)
        except subprocess.TimeoutExpired:
            running.kill()


def _rust_program() -> str:
    """Returns the path of the example program of grevy-recipes. Builds it unless GREVY_PARTICIPANT has the path."""
    if named := os.environ.get("GREVY_PARTICIPANT"):
        return str(Path(named).resolve())
    return str(example("participant"))


def _java_program(address: str) -> list[str]:
    logging = "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"
    return [*java(programs_classpath()), logging, "Participant", address]
