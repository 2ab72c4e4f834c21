"""A small Debian system that runs systemd, in namespaces of its own."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from .commands import kill_all
from .images import PACKAGES
from .once import alone
from .paths import WORK
from .waiting import wait_until

SYSTEM = WORK / "systemd.tar"
# The layer with Debian's files, which `packaging/build image` keeps.
BASE = PACKAGES / ".base-amd64.tar"

# Arguments: archive of the system, folder for it, name. systemd gets a control group without others above it.
BOOT = r"""
mount --make-rprivate /
mkdir -p "$2/groups" "$2/root"
mount -t cgroup2 cgroup2 "$2/groups"
mkdir "$2/groups/$3"
echo $$ >"$2/groups/$3/cgroup.procs"
exec unshare --cgroup --mount --pid --fork --kill-child --net --uts --ipc sh -ec '
    root=$2/root
    mount --bind "$root" "$root"
    mount -t proc proc "$root/proc"
    # The settings of the kernel belong to the machine outside.
    mount --bind "$root/proc/sys" "$root/proc/sys"
    mount -o remount,bind,ro "$root/proc/sys"
    mount -t sysfs sysfs "$root/sys"
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
    mount -t tmpfs -o mode=755 tmpfs "$root/run"
    mount -t tmpfs -o mode=755 tmpfs "$root/dev"
    for file in null zero full random urandom tty; do
        touch "$root/dev/$file"
        mount --bind "/dev/$file" "$root/dev/$file"
    done
    mkdir "$root/dev/shm"
    ln -s /proc/self/fd "$root/dev/fd"
    ln -s pts/ptmx "$root/dev/ptmx"
    ip link set lo up
    hostname "$3"
    cd "$root"
    mkdir -p outside
    pivot_root . outside
    umount --lazy /outside
    exec /usr/bin/env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
        setpriv --bounding-set=-sys_boot,-sys_module,-sys_rawio,-sys_time,-syslog,-mknod \
        /lib/systemd/systemd --system --show-status=false
' boot "$@"
"""


# Arguments: folder, name. Removes the control groups, which outlive their processes.
TIDY = r"""
mount --make-rprivate /
mount -t cgroup2 cgroup2 "$1/groups"
find "$1/groups/$2" -depth -type d -exec rmdir {} +
"""


def _foundation() -> list[str]:
    """Returns mmdebstrap's options for all but systemd. Unpacking the image's layer is quicker than installing."""
    if not BASE.exists():
        return ["--variant=minbase"]
    return [
        "--variant=custom",
        f'--setup-hook=tar -xf {shlex.quote(str(BASE))} -C "$1" --exclude=./dev --exclude=./etc/apt',
        # This user belongs to the image.
        '--customize-hook=chroot "$1" userdel zookeeper',
    ]


class Machine:
    """A running system."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.root = folder / "root"
        self.root.mkdir(parents=True)
        subprocess.run(["tar", "-xf", self._system(), "-C", self.root], check=True)
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        self.process: subprocess.Popen[bytes] | None = None
        self.name = f"grevy-{os.getpid()}"

    @staticmethod
    @alone("system")
    def _system() -> Path:
        """Makes the archive of the system, once."""
        if not SYSTEM.exists():
            sources = Path("/etc/apt/sources.list.d/debian.sources")
            sources = sources if sources.exists() else Path("/etc/apt/sources.list")
            release = Path("/etc/os-release").read_text().split("VERSION_CODENAME=")[1].split()[0]
            made = SYSTEM.with_suffix(".new")
            options = ["--quiet", "--format=tar", "--include=systemd,procps", *_foundation()]
            options += ["--dpkgopt=force-unsafe-io", "--dpkgopt=path-exclude=/usr/share/doc/*"]
            command = ["mmdebstrap", *options, release, str(made), str(sources)]
            ran = subprocess.run(command, capture_output=True, text=True, check=False)
            if ran.returncode != 0:
                pytest.skip(f"no Debian system could be made: {ran.stderr.strip()}")
            made.rename(SYSTEM)
        return SYSTEM

    def boot(self) -> None:
        """Starts systemd, and waits until it has started everything."""
        log = (self.folder / "log").open("wb")
        command = ["unshare", "--mount", "sh", "-ec", BOOT, "boot", str(SYSTEM), str(self.folder), self.name]
        outer = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        self.process = subprocess.Popen(command, env=outer, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        wait_until(self._is_up, "the system has started", 60, 0.2)

    def _is_up(self) -> bool:
        assert self.process
        if self.process.poll() is not None:
            pytest.skip("systemd cannot run here: " + (self.folder / "log").read_text().strip())
        state = self.run("systemctl is-system-running", check=False).strip()
        return state in ("running", "degraded")

    def run(self, script: str, *, check: bool = True) -> str:
        """Runs a script inside, and returns all that it prints."""
        first = self._first()
        if not first:
            return ""
        enter = [shutil.which("nsenter") or "nsenter", f"--target={first}", "--all", "--root", "--wd"]
        variables = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"]
        command = [*enter, *variables, "bash", "-ec", f"exec 2>&1; {script}"]
        ran = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
        assert not check or ran.returncode == 0, f"{script}: {ran.returncode}\n{ran.stdout}{ran.stderr}"
        return ran.stdout

    def _first(self) -> str:
        """The process id of systemd, seen from outside."""
        assert self.process
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        first = children.read_text().split()
        return first[0] if first and "systemd" in Path(f"/proc/{first[0]}/comm").read_text() else ""

    def end(self) -> None:
        """Ends all processes at once, and removes the system."""
        if self.process:
            kill_all(self.process)
            # Ignores failures: empty groups harm nobody.
            tidy = ["unshare", "--mount", "sh", "-ec", TIDY, "tidy", str(self.folder), self.name]
            subprocess.run(tidy, capture_output=True, check=False)
        shutil.rmtree(self.root)
