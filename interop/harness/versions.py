"""Builds an earlier version of Grevy, to run it beside the present one."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from .once import alone
from .paths import REPOSITORY, WORK

# The commands, formats and protocols of this commit keep working.
RELEASED = "78ef0f6"
# The profile of that commit optimises dependencies, which takes much longer than the test that uses the program.
QUICK = ['profile.dev.package."*".opt-level=0', "profile.dev.debug=false", "build.incremental=false"]


@alone("released")
def released_binary() -> Path:
    """The program of the released commit. It is built once, and without optimisation."""
    folder = WORK / f"grevy-{RELEASED}"
    binary = folder / "grevy"
    if binary.exists():
        return binary
    source, target = folder / "source", folder / "target"
    shutil.rmtree(folder, ignore_errors=True)
    source.mkdir(parents=True)
    archive = subprocess.run(["git", "archive", RELEASED], cwd=REPOSITORY, capture_output=True, check=False)
    if archive.returncode != 0:
        pytest.skip(f"this repository lacks the commit {RELEASED}")
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    command = ["cargo", "build", "--quiet", "--locked", "--package", "grevy", *(f"--config={one}" for one in QUICK)]
    subprocess.run(command, cwd=source, check=True, env=os.environ | {"CARGO_TARGET_DIR": str(target)})
    shutil.copy(target / "debug" / "grevy", folder / "unfinished")
    (folder / "unfinished").rename(binary)
    shutil.rmtree(target)
    return binary
