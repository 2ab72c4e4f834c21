"""Command lines for Java programs that start with little work. Tests start hundreds of them."""

import functools
import hashlib
import shutil
import subprocess
import tempfile
import warnings
from pathlib import Path

from . import fourletter, records
from .jars import server_classpath
from .once import alone
from .paths import WORK
from .ports import free_port
from .records import Op
from .waiting import wait_until
from .wire import Wire

SERVER_MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"

_FLAGS = [
    # Test machines have few cores, and most programs run for seconds. Better machine code would not pay for itself.
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:CICompilerCount=1",
    "-XX:-UsePerfData",
    # Skips the verification of classes. Unlike `-noverify`, this prints no warning.
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    # Skips the system's certificate authorities, which servers read at every start. Tests bring their own.
    "-Djavax.net.ssl.trustStore=NONE",
]


def java(classpath: str, heap: str = "256m") -> list[str]:
    """Returns the start of a command line. Properties, the main class and its arguments follow."""
    # An archive fits every class path that begins with its own. Only the newest server starts often enough to have one.
    newest = server_classpath()
    sharing = _sharing(newest if classpath.startswith(newest) else "")
    return ["java", f"-Xmx{heap}", *_FLAGS, *sharing, "-cp", classpath]


def prepare() -> None:
    """Makes the archives ahead of the tests."""
    for classpath in [server_classpath(), ""]:
        java(classpath)


@functools.cache
@alone("archives")
def _sharing(classpath: str) -> list[str]:
    """Returns the flags for an archive of parsed classes, from the JDK and from `classpath`. Makes it once."""
    # Java ignores an archive if one of these files has changed.
    files = [Path(shutil.which("java") or "java").resolve(), *map(Path, server_classpath().split(":"))]
    state = repr([(file, file.stat().st_mtime_ns) for file in files])
    folder = WORK / "archives" / hashlib.sha256(state.encode()).hexdigest()[:16]
    archive = folder / ("server.jsa" if classpath else "jdk.jsa")
    if not archive.exists():
        folder.mkdir(parents=True, exist_ok=True)
        try:
            _dump(classpath, archive)
        except (OSError, subprocess.SubprocessError) as error:
            warnings.warn(f"Java starts more slowly, without an archive of classes: {error}", stacklevel=1)
            return []
    return [f"-XX:SharedArchiveFile={archive}"]


def _dump(classpath: str, archive: Path) -> None:
    """Archives those classes of a running server that the JDK or `classpath` has."""
    classes = archive.with_name("classes")
    if not classes.exists():
        classes.write_text(_classes_of_a_server())
    unfinished = archive.with_suffix(".new")
    command = ["java", *_FLAGS, "-Xshare:dump", f"-XX:SharedClassListFile={classes}"]
    command += [f"-XX:SharedArchiveFile={unfinished}", *(["-cp", classpath] if classpath else [])]
    subprocess.run(command, cwd=archive.parent, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    unfinished.rename(archive)


def _classes_of_a_server() -> str:
    """Runs an ensemble of one server with a client, and returns the list of the classes that it has loaded."""
    with tempfile.TemporaryDirectory() as name:
        folder, port = Path(name), free_port()
        (folder / "myid").write_text("1\n")
        (folder / "zoo.cfg").write_text(
            f"dataDir={folder}\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\nadmin.enableServer=false\n"
            f"server.1=127.0.0.1:{free_port()}:{free_port()};127.0.0.1:{port}\n"
        )
        command = ["java", *_FLAGS, "-XX:DumpLoadedClassList=classes", "-cp", server_classpath(), SERVER_MAIN]
        quiet = subprocess.DEVNULL
        with subprocess.Popen([*command, "zoo.cfg"], cwd=folder, stdin=quiet, stdout=quiet, stderr=quiet) as server:
            try:
                wait_until(lambda: fourletter.serves(port), "the server serves", seconds=60)
                with Wire(port) as client:
                    client.connect()
                    client.call(Op.CREATE, records.create("/a"))
                    client.call(Op.GET_DATA, records.path_and_watch("/a", True))
                    client.call(Op.SET_DATA, records.set_data("/a", b""))
                    client.close_session()
            finally:
                server.kill()
        # Drops the last line, which may be incomplete.
        return (folder / "classes").read_text().rpartition("\n")[0] + "\n"
