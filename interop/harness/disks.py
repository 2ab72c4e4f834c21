"""Disks that are soon full, slow, or broken."""

import contextlib
import os
import resource
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from .once import alone
from .paths import INTEROP, WORK


class Tmpfs:
    """A file system of one megabyte, or of `size`. Only root can mount it, so the test is skipped for other users."""

    reason = "No space left on device"
    preexec = None

    def __init__(self, folder: Path, size: str = "1m"):
        self.folder = folder
        self.size = size

    def __enter__(self):
        self.folder.mkdir(parents=True)
        mounted = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={self.size}", "tmpfs", self.folder], capture_output=True, text=True
        )
        if mounted.returncode != 0:
            pytest.skip(f"no tmpfs here: {mounted.stderr.strip()}")
        return self

    def fill(self) -> Path:
        """Takes all the room that is left. Returns the file that has it."""
        filler = self.folder / "filler"
        with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
            while True:
                file.write(bytes(4096))
        return filler

    def make_room(self):
        subprocess.run(["mount", "-o", "remount,size=16m", self.folder], check=True)

    def __exit__(self, *_):
        # Lazily, because after a failed test a server may still have files open there.
        subprocess.run(["umount", "--lazy", self.folder], check=True)


class Limit:
    """Limits the size of a process's files to half a megabyte (RLIMIT_FSIZE)."""

    reason = "File too large"

    def __init__(self, folder: Path):
        self.folder = folder

    def preexec(self):
        """Runs in the new process before the server program starts."""
        # Otherwise a write beyond the limit would kill the process instead of failing.
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (512 << 10, 512 << 10))

    def __enter__(self):
        os.makedirs(self.folder)
        return self

    def make_room(self):
        """Nothing to do: the next server runs without the limit."""

    def __exit__(self, *_):
        pass


def preloaded(name: str) -> Path:
    """Builds a library for LD_PRELOAD from its source in `c/`."""
    if shutil.which("cc") is None:
        pytest.skip("no C compiler")
    source, library = INTEROP / f"c/{name}.c", WORK / f"{name}.so"
    with alone(name):
        if not library.exists() or library.stat().st_mtime < source.stat().st_mtime:
            flags = ["-std=gnu23", "-Wall", "-Wextra", "-shared", "-fPIC", "-O1"]
            subprocess.run(["cc", *flags, source, "-o", library, "-ldl"], check=True)
    return library


class Shim:
    """Makes syncs slow or makes them fail, for a server that is started with this `environment`."""

    def __init__(self, folder: Path):
        folder.mkdir(parents=True, exist_ok=True)
        self._orders = folder / "disk"
        self.heal()
        self.environment = {"LD_PRELOAD": str(preloaded("disk_shim")), "DISK_SHIM": str(self._orders)}

    def delay(self, milliseconds: int):
        """Makes every sync take this much longer."""
        self._order(f"delay {milliseconds}")

    def delay_reads(self, milliseconds: int) -> None:
        """Makes every long read take this much longer, in files that are synced from now on."""
        self._order(f"reads {milliseconds}")

    def hold_snapshots(self) -> None:
        """Makes the syncs of snapshots wait until the disk is healed, as if dataDir had a disk of its own."""
        self._order("snapshots")

    def fail(self):
        """Makes every sync fail with EIO."""
        self._order("fail")

    def fail_without(self, path: Path) -> None:
        """Makes every sync fail with EIO as soon as this file is gone."""
        self._order(f"without {path}")

    def heal(self):
        self._order("")

    def _order(self, text: str):
        # Replace the file in one step, because the server may read it at any time.
        fresh = self._orders.with_suffix(".new")
        fresh.write_text(text)
        fresh.rename(self._orders)
