"""Runs Java programs that use a server as clients."""

import subprocess

from .jars import programs_classpath
from .jvm import java


def run_java(
    main: str,
    *arguments,
    timeout: float = 120,
    classpath: str | None = None,
    input: str = "",
    properties: dict[str, str] | None = None,
):
    """Runs a Java program to its end. Returns the finished process with its output."""
    command = [*java(classpath or programs_classpath()), "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    command += [f"-D{name}={value}" for name, value in (properties or {}).items()]
    command += [main, *map(str, arguments)]
    return subprocess.run(command, input=input, capture_output=True, text=True, timeout=timeout)


def run_checks(main: str, *arguments, timeout: float = 120, properties: dict[str, str] | None = None):
    """Runs a program that uses `Checks.java`. All its checks must pass, and there must be at least one."""
    done = run_java(main, *arguments, timeout=timeout, properties=properties)
    failed = [line for line in done.stdout.splitlines() if line.startswith("FAILED")]
    assert not failed, "\n".join(failed)
    output = f"{done.stdout[-4000:]}\n{done.stderr[-4000:]}"
    assert done.returncode == 0, f"{main} ended with {done.returncode}:\n{output}"
    summary = done.stdout.splitlines()[-1]
    assert int(summary.split()[0]) > 0, summary
