"""Starts and stops server processes, both Grevy and the Java server."""

import os
import signal
import subprocess
from pathlib import Path

from . import fourletter
from .jars import NEWEST, metrics_classpath, server_classpath
from .jvm import SERVER_MAIN, java
from .paths import REPOSITORY
from .ports import free_port
from .versions import released_binary
from .waiting import wait_for_servers, wait_until

DEFAULTS = {
    "tickTime": "2000",
    "initLimit": "10",
    "syncLimit": "5",
    "maxClientCnxns": "0",
    "admin.enableServer": "false",
    "4lw.commands.whitelist": "*",
}
"""The settings in every test server's zoo.cfg, unless a test changes them."""


class Server:
    """A standalone server. Its folder has `zoo.cfg`, `data/`, and one log for all its runs.

    `config` is added to DEFAULTS in zoo.cfg; the value None removes a key. `properties` become `-D` arguments. The
    port stays the same after a restart.
    """

    kind = "?"

    def __init__(self, folder: Path, config=None, properties=None, data: Path | None = None):
        self.folder = folder
        self.folder.mkdir(parents=True, exist_ok=True)
        self.data = data or folder / "data"
        self.log = folder / "server.log"
        self.port = free_port()
        self.properties = dict(properties or {})
        self.config = DEFAULTS | {"dataDir": str(self.data), "clientPort": str(self.port)} | (config or {})
        self.process = None
        self.preexec = None
        """Runs in the new process before the server program starts, for example to set limits."""
        self.environment = {}
        """Additional environment variables for the server process."""

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def command(self) -> list[str]:
        """Returns the command line, including the path of `zoo.cfg`."""
        raise NotImplementedError

    def write_config(self) -> Path:
        path = self.folder / "zoo.cfg"
        lines = [f"{key}={value}\n" for key, value in self.config.items() if value is not None]
        path.write_text("".join(lines))
        return path

    def spawn(self) -> subprocess.Popen:
        """Starts the process without waiting until it serves."""
        assert not self.alive(), f"{self} runs already"
        self.write_config()
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.folder,
                preexec_fn=self.preexec,
                env=os.environ | self.environment,
            )
        return self.process

    def start(self) -> "Server":
        """Starts the process and waits until it serves clients."""
        self.spawn()
        return self.wait()

    def wait(self) -> "Server":
        """Waits until the process serves clients."""
        wait_for_servers(self._serves_or_died, f"{self} serves", seconds=60)
        if not self.alive():
            raise RuntimeError(f"{self} ended with {self.process.returncode} at its start:\n{self.log_tail()}")
        return self

    def serves(self) -> bool:
        return fourletter.serves(self.port)

    def alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self, timeout: float = 20) -> int:
        """Stops the server with SIGTERM. Returns its exit code."""
        return self._end(signal.SIGTERM, timeout)

    def kill(self) -> int:
        """Kills the server with SIGKILL, so that it cannot write anything or close connections."""
        return self._end(signal.SIGKILL, 20)

    def restart(self) -> "Server":
        self.stop()
        return self.start()

    def pause(self) -> None:
        """Stops the process with SIGSTOP. Its sockets stay open. Returns once all its threads stand still."""
        self.process.send_signal(signal.SIGSTOP)
        if self.process.returncode is None:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def ask(self, word: str) -> str:
        return fourletter.ask(self.port, word)

    def zxid(self) -> int:
        """Returns the zxid of the last transaction that the server applied."""
        return int(fourletter.fields(self.ask("srvr"), ": ")["Zxid"], 16)

    def await_log(self, text: str) -> str:
        """Returns the whole log once it has the text. A line can come later than a client sees its cause."""
        wait_until(lambda: text in self.log.read_text(errors="replace"), f"{self} logs {text!r}")
        return self.log.read_text(errors="replace")

    def log_tail(self, lines: int = 40) -> str:
        if not self.log.exists():
            return "(no log)"
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])

    def _serves_or_died(self) -> bool:
        return not self.alive() or self.serves()

    def _end(self, how: signal.Signals, timeout: float) -> int:
        if self.alive():
            self.process.send_signal(how)
        try:
            return self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise

    def __repr__(self) -> str:
        return f"{self.kind} server on {self.address} ({self.folder})"


class JavaServer(Server):
    """The Java server of Apache ZooKeeper, version 3.5 or later."""

    kind = "java"

    def __init__(self, folder: Path, config=None, properties=None, data=None, version: str = NEWEST):
        super().__init__(folder, config, properties, data)
        self.version = version

    def command(self) -> list[str]:
        # Before Java 18, the encoding of paths in digests depends on the locale, which may be ASCII.
        defaults = {"org.slf4j.simpleLogger.defaultLogLevel": "info", "file.encoding": "UTF-8"}
        properties = defaults | self.properties
        defines = [f"-D{name}={value}" for name, value in properties.items()]
        classpath = server_classpath(self.version)
        if "prometheus" in self.config.get("metricsProvider.className", ""):
            classpath += f":{metrics_classpath()}"
        return [*java(classpath), *defines, SERVER_MAIN, str(self.folder / "zoo.cfg")]


class GrevyServer(Server):
    """Grevy: the binary in GREVY_BIN, or the one that `cargo build --release` makes."""

    kind = "grevy"

    def __init__(self, folder: Path, config=None, properties=None, data=None, version: str = ""):
        """The only version beside the present one is `released`."""
        super().__init__(folder, config, properties, data)
        self.binary = released_binary if version == "released" else grevy_binary

    def command(self) -> list[str]:
        defines = [f"-D{name}={value}" for name, value in self.properties.items()]
        return [str(self.binary()), "server", str(self.folder / "zoo.cfg"), *defines]


def grevy_binary() -> Path:
    binary = Path(os.environ.get("GREVY_BIN", REPOSITORY / "target" / "release" / "grevy"))
    if not binary.is_file():
        raise FileNotFoundError(f"no Grevy at {binary}: run 'cargo build --release', or set GREVY_BIN")
    return binary.resolve()


KINDS = {"java": JavaServer, "grevy": GrevyServer}
