"""Class paths for Java programs. Maven downloads the jars once, as listed in the poms in `interop/java`.

Tests ask for what they need. `python -m harness.jars` gets everything ahead of them.
"""

import functools
import hashlib
import shutil
import subprocess

from .once import alone
from .paths import INTEROP, WORK

VERSIONS = ["3.5.10", "3.6.4", "3.7.2", "3.8.8", "3.9.7"]
"""The last release of each line of ZooKeeper servers."""

NEWEST = VERSIONS[-1]
"""The release for tests that name none."""

REFERENCE = "3.9.5"
"""The release whose answers Grevy gives. Later ones refuse a few requests that this one serves."""

_JAVA = INTEROP / "java"


@functools.cache
def server_classpath(version: str = NEWEST) -> str:
    """Returns the class path of this version of the ZooKeeper server."""
    # ZooKeeper 3.9 and later use slf4j 2, which finds its logging backend in a different way than slf4j 1.
    slf4j = "2.0.13" if version.startswith("3.9") else "1.7.36"
    return _fetch("server", f"server-{version}", f"-Dzookeeper.version={version}", f"-Dslf4j.version={slf4j}")


@functools.cache
def metrics_classpath() -> str:
    """Returns what a server of the newest version needs beside its class path to have metrics for Prometheus."""
    return _fetch("metrics", "metrics")


@functools.cache
def kafka_classpath() -> str:
    """Returns the class path of Kafka's broker and command-line tools."""
    return _fetch("kafka", "kafka")


@functools.cache
def programs_classpath() -> str:
    """Compiles the programs in `interop/java/src`. Returns their class path, with ZooKeeper's client and Curator."""
    return _compile("src", _fetch("clients", "clients"), "classes")


@functools.cache
def kafka_programs_classpath() -> str:
    """Compiles the programs in `interop/java/kafka` and returns their class path, with Kafka."""
    return _compile("kafka", kafka_classpath(), "kafka-classes")


@alone("jars")
def _compile(folder: str, libraries: str, target: str) -> str:
    sources = sorted(_JAVA.glob(f"{folder}/*.java"))
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources) + libraries.encode()).hexdigest()
    classes = WORK / target
    stamp = classes / "stamp"
    if not stamp.exists() or stamp.read_text() != digest:
        shutil.rmtree(classes, ignore_errors=True)
        classes.mkdir(parents=True)
        compiler = ["javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC"]
        compiler += ["--source", "25", "-Xlint:deprecation,rawtypes,unchecked", "-d", classes, "-cp", libraries]
        subprocess.run([*compiler, *sources], check=True)
        stamp.write_text(digest)
    return f"{classes}:{libraries}"


@alone("jars")
def _fetch(pom: str, folder: str, *properties: str) -> str:
    """Copies the dependencies of a pom to `.work/jars/<folder>`, unless that was done for the same pom before."""
    pom_file = _JAVA / pom / "pom.xml"
    target = WORK / "jars" / folder
    stamp = target / "stamp"
    wanted = hashlib.sha256(pom_file.read_bytes() + repr(properties).encode()).hexdigest()
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.rmtree(target, ignore_errors=True)
        command = ["mvn", "-B", "-q", "-f", pom_file, *properties]
        command += ["dependency:copy-dependencies", f"-DoutputDirectory={target}"]
        subprocess.run(command, check=True, stdin=subprocess.DEVNULL)
        stamp.write_text(wanted)
    return ":".join(str(path) for path in sorted(target.glob("*.jar")))


if __name__ == "__main__":
    from .jvm import prepare

    for one in [*VERSIONS, REFERENCE]:
        server_classpath(one)
    metrics_classpath()
    programs_classpath()
    kafka_programs_classpath()
    prepare()
