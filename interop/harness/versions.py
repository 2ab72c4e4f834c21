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
MACROS = ["clap_derive", "proc-macro2", "quote", "syn", "tokio-macros"]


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
    # Most crates from the registry are the same, and need not be compiled again.
    compiled = REPOSITORY / "target" / "debug"
    if compiled.exists():
        (target / "debug").mkdir(parents=True)
        for part in [".fingerprint", "build", "deps"]:
            subprocess.run(["cp", "-al", compiled / part, target / "debug"], check=True)
        # These would have the same names, and writing to them would change the originals.
        subprocess.run(["find", target, "-name", "*grevy*", "-prune", "-exec", "rm", "-rf", "{}", "+"], check=True)
    command = ["cargo", "build", "--quiet", "--locked", "--package", "grevy"]
    # The present profile does not optimise macros. With other settings, all crates that use them would be compiled again.
    command += [f"--config=profile.dev.package.{crate}.opt-level=0" for crate in MACROS]
    subprocess.run(command, cwd=source, check=True, env=os.environ | {"CARGO_TARGET_DIR": str(target)})
    shutil.copy(target / "debug" / "grevy", folder / "unfinished")
    (folder / "unfinished").rename(binary)
    shutil.rmtree(target)
    return binary
