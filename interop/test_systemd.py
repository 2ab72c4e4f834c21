"""The Debian package under a real systemd."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.machines import Machine
from harness.waiting import wait_until
from test_packages import built

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root"),
    pytest.mark.skipif(not shutil.which("mmdebstrap"), reason="no mmdebstrap"),
    # The first run makes the system.
    pytest.mark.timeout(600),
    pytest.mark.lengthy,
]


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """A system with the package beside it, and with the configuration of a server that was installed by hand."""
    package = built("grevy_*_amd64.deb")
    os.chmod(tmp_path, 0o755)
    machine = Machine(tmp_path / "machine")
    shutil.copy(package, machine.root / "grevy.deb")
    conf = machine.root / "etc/zookeeper/conf"
    conf.mkdir(parents=True)
    (conf / "zoo.cfg").write_text("dataDir=/srv/zk\nclientPort=2181\nadmin.rateLimiterIntervalInMS=0\n")
    (conf / "environment").write_text('JAVA_OPTS="-Dzookeeper.4lw.commands.whitelist=*"\n')
    (conf / "java.env").write_text('export JVMFLAGS="-Xmx1g -Dzookeeper.admin.serverPort=8181"\n')
    (conf / "myid").write_text("7\n")
    (machine.root / "srv/zk").mkdir(parents=True)
    yield machine
    machine.end()


def test_the_service_starts_stops_and_comes_back(machine: Machine) -> None:
    machine.boot()
    run = machine.run

    def show(name: str) -> str:
        return run(f"systemctl show grevy --value --property={name}").strip()

    def await_restart(number: int) -> None:
        wait_until(lambda: (show("NRestarts"), show("ActiveState")) == (str(number), "active"), "it is back", 60, 0.2)
        assert run("grevy get /a") == "1"

    run("useradd --system zookeeper; chown -R zookeeper /srv/zk; dpkg -i /grevy.deb")
    # `Type=notify`: the command above has waited until the server serves.
    assert show("ActiveState") == "active", run("systemctl status grevy; journalctl --unit=grevy", check=False)
    run("grevy create /a 1")
    # All of the former configuration counts.
    told = run("exec 3<>/dev/tcp/127.0.0.1/2181; echo conf >&3; cat <&3")
    assert "dataDir=/srv/zk/version-2" in told, told
    assert run("cat /srv/zk/myid") == "7\n"
    run("mkdir /backups && grevy backup /backups --admin-port=8181 && ls /backups/snapshot.*")

    run("systemctl kill --signal=KILL grevy")
    await_restart(1)

    # A server that hangs is ended by the watchdog.
    run("mkdir -p /run/systemd/system/grevy.service.d")
    run("printf '[Service]\nWatchdogSec=8\nTimeoutAbortSec=1\n' >/run/systemd/system/grevy.service.d/test.conf")
    run("systemctl daemon-reload; systemctl restart grevy")
    assert show("NRestarts") == "0"
    run("systemctl kill --kill-whom=main --signal=STOP grevy")
    await_restart(1)

    run("systemctl stop grevy")
    assert (show("Result"), show("ExecMainStatus")) == ("success", "0")
