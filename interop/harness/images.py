"""Runs commands in the container image that `packaging/build image` made, without a container engine."""

import json
import os
import shutil
import subprocess
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .commands import kill_all
from .once import alone
from .paths import REPOSITORY, WORK
from .waiting import wait_until

PACKAGES = REPOSITORY / "target" / "packages"

# Arguments: root, folder for changes, user, host name, then pairs of a folder outside and one inside, `--`, and the command. The command
# replaces the shell, so it gets signals itself.
ENTER = r"""
lower=$1 own=$2 user=$3 name=$4; shift 4
mount --make-rprivate /
mkdir -p "$own/upper" "$own/work" "$own/root"
root=$own/root
mount -t overlay -o "lowerdir=$lower,upperdir=$own/upper,workdir=$own/work" overlay "$root"
while [ "$1" != -- ]; do
    [ ! -d "$1" ] || mkdir -p "$root$2"
    [ ! -f "$1" ] || touch "$root$2"
    mount --bind "$1" "$root$2"
    shift 2
done
shift
mount --rbind /proc "$root/proc"
mount --rbind /dev "$root/dev"
hostname "$name"
[ -z "$READ_ONLY" ] || mount -o remount,ro "$root"
cd "$root"
exec chroot --userspec="$user" "$root" "$@"
"""


@dataclass
class Image:
    """The unpacked root file system of an image, and its configuration."""

    root: Path
    config: dict[str, Any]

    @classmethod
    @alone("image")
    def unpack(cls, file: Path) -> Image:
        """Unpacks an image, unless that was done before."""
        root = WORK / "images" / f"{file.stem}-{file.stat().st_mtime_ns}"
        with tarfile.open(file) as tar:

            def read(name: str) -> bytes:
                found = tar.extractfile(name)
                assert found, name
                return found.read()

            def blob(descriptor: dict[str, Any]) -> str:
                return "blobs/" + str(descriptor["digest"]).replace(":", "/")

            index = json.loads(read("index.json"))
            manifest = json.loads(read(blob(index["manifests"][0])))
            config = json.loads(read(blob(manifest["config"])))["config"]
            if not root.exists():
                shutil.rmtree(root.parent, ignore_errors=True)
                unfinished = root.with_suffix(".new")
                unfinished.mkdir(parents=True)
                for layer in manifest["layers"]:
                    subprocess.run(["tar", "-xz", "-C", unfinished], input=read(blob(layer)), check=True)
                unfinished.rename(root)
        return cls(root, config)

    def command(self, given: Sequence[str]) -> list[str]:
        """The command of a container that was started with these arguments."""
        return [*self.config["Entrypoint"], *(given or self.config["Cmd"])]


@dataclass
class Container:
    """A way to run commands in an image: with volumes, variables, a user and a network of its own."""

    image: Image
    folder: Path
    name: str = "host"
    user: str = "0:0"
    network: str | None = None
    variables: Mapping[str, str] = field(default_factory=dict)
    read_only: bool = False
    volumes: dict[str, Path] = field(default_factory=dict)
    """Folders and files outside, by their place inside."""

    main: subprocess.Popen[bytes] | None = None
    """The first process. Later ones join it, and see the same files."""

    def popen(self, command: Sequence[str], **more: Any) -> subprocess.Popen[bytes]:
        """Starts a command, in a process group of its own."""
        own = self.folder / self.name
        own_variables = dict(pair.split("=", 1) for pair in self.image.config["Env"])
        variables = own_variables | dict(self.variables)
        inner = [f"{name}={value}" for name, value in variables.items()]
        change = ["/usr/bin/env", f"--chdir={self.image.config['WorkingDir']}", "-i", *inner]
        if self.main and self.main.poll() is None:
            join = ["nsenter", f"--target={self.main.pid}", "--mount", "--uts", "--net"]
            whole = [*join, "chroot", f"--userspec={self.user}", str(own / "root"), *change, *command]
        else:
            into = ["ip", "netns", "exec", self.network] if self.network else []
            place = [str(self.image.root), str(own), self.user, self.name, *self._mounts(own)]
            whole = [*into, "unshare", "--mount", "--uts", "sh", "-ec", ENTER, "enter", *place, "--", *change, *command]
        # The tools outside are found by the outer PATH.
        outer = {
            "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin",
            "READ_ONLY": "yes" if self.read_only else "",
        }
        return subprocess.Popen(whole, env=outer, stdin=subprocess.DEVNULL, start_new_session=True, **more)

    def start(self, command: Sequence[str], **more: Any) -> subprocess.Popen[bytes]:
        """Starts the first process."""
        main = self.popen(command, **more)
        # Before that, it is still on its way into the image.
        inside = Path(f"/proc/{main.pid}/root/opt/grevy")
        wait_until(lambda: inside.exists() or main.poll() is not None, "the container starts")
        self.main = main
        return main

    def _mounts(self, own: Path) -> list[str]:
        mounts: list[str] = []
        for inside in self.image.config["Volumes"]:
            # Each container has its own.
            volume = own / "volumes" / inside.strip("/")
            volume.mkdir(parents=True, exist_ok=True)
            volume.chmod(0o1777)
            mounts += [str(volume), inside]
        hosts = own / "hosts"
        hosts.write_text(f"127.0.0.1 localhost {self.name}\n")
        for inside, outside in ({"/etc/hosts": hosts} | self.volumes).items():
            mounts += [str(outside), inside]
        return mounts

    def run(self, *command: str, seconds: float = 60) -> subprocess.CompletedProcess[str]:
        """Runs a command to its end."""
        process = self.popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        try:
            out, err = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            kill_all(process)
            out, err = process.communicate()
        return subprocess.CompletedProcess(command, process.returncode, out.decode(), err.decode())
