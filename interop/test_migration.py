"""Runs the commands of the page that leads from ZooKeeper to Grevy and back, as they stand there."""

import os
import re
import shutil
import subprocess
import threading
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NodeExistsError

from harness.jars import server_classpath
from harness.jvm import java
from harness.kazoos import kazoo
from harness.paths import REPOSITORY
from harness.server import grevy_binary
from harness.waiting import wait_until

PAGE = REPOSITORY / "docs" / "migration.md"

# Starts and stops a Java server as ZooKeeper's own script does, which no registry has.
OLD_SCRIPT = r"""#!/bin/bash
data=$(sed -n 's/^dataDir=//p' "$ZOOCFGDIR/zoo.cfg")
pid=$data/zookeeper_server.pid
case $1 in
    start)
        nohup {java} org.apache.zookeeper.server.quorum.QuorumPeerMain "$ZOOCFGDIR/zoo.cfg" \
            >>"$ZOOCFGDIR/server.log" 2>&1 </dev/null &
        echo -n $! >"$pid"
        ;;
    stop)
        kill "$(cat "$pid")"
        while kill -0 "$(cat "$pid")" 2>/dev/null; do sleep 0.1; done
        rm "$pid"
        ;;
esac
"""


def commands(heading: str) -> str:
    """The commands in a section of the page."""
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    blocks = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    # The first commands name the folders, which are others here.
    return "".join(block for block in blocks if "/opt/" not in block)


def install(folder: Path) -> dict[str, str]:
    """Makes the folders of both programs."""
    old, new = folder / "old" / "bin", folder / "new" / "bin"
    old.mkdir(parents=True)
    shutil.copytree(REPOSITORY / "bin", new)
    (new / "grevy").symlink_to(grevy_binary())
    script = old / "zkServer.sh"
    command = " ".join([*java(server_classpath()), "-Djute.maxbuffer=2000000"])
    script.write_text(OLD_SCRIPT.replace("{java}", command))
    script.chmod(0o755)
    return {"OLD": str(old.parent), "NEW": str(new.parent), "ZOO_LOG_DIR": str(folder)}


@pytest.mark.timeout(400)
def test_the_page_leads_to_grevy_and_back(new_ensemble, tmp_path):
    ensemble = new_ensemble("java", "java", "java")
    folders = install(tmp_path)
    for sid in ensemble.ids:
        # Usually, the servers are on different hosts and have the same port.
        for other in ensemble.ids:
            ensemble[sid].config[f"server.{other}"] += f";{ensemble.port(other)}"
        ensemble[sid].write_config()
        (ensemble[sid].data / "myid").write_text(f"{sid}\n")

    def run(sid: int, text: str) -> str:
        own = {"ZOOCFGDIR": str(ensemble[sid].folder), "GREVY_SERVER": servers}
        environment = os.environ | folders | own
        command = ["bash", "-ec", text]
        ran = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return ran.stdout

    servers = ",".join(ensemble[sid].address for sid in ensemble.ids)
    written, ends = [], threading.Event()

    def write() -> None:
        client = KazooClient(servers, timeout=20.0, connection_retry={"max_tries": -1, "max_delay": 1})
        client.start(60)
        while not ends.wait(0.01):
            path = f"/written-{len(written)}"
            try:
                client.retry(client.create, path)
            except NodeExistsError:
                pass
            written.append(path)
        client.stop()

    writer = threading.Thread(target=write, daemon=True)
    try:
        for sid in ensemble.ids:
            run(sid, '"$OLD/bin/zkServer.sh" start')
        leader = ensemble.await_leader(90)
        ensemble.await_serving(seconds=90)
        writer.start()
        checked = run(leader, commands("Before the first server"))
        assert "carry    -Djute.maxbuffer=2000000" in checked, checked
        order = re.search(r"order +replace server (.*)", checked)
        assert order and order[1].endswith(f"then {leader}"), checked
        for step, version in [("Replace a server", "grevy"), ("Go back", "3.9")]:
            for sid in map(int, re.findall(r"\d+", order[1])):
                before = len(written)
                run(sid, commands(step))
                wait_until(lambda before=before: len(written) > before, "the client goes on", 30)
                wait_until(lambda sid=sid: ensemble.mode(sid), f"server {sid} serves", 60)
                assert version in ensemble[sid].ask("srvr").splitlines()[0]
        ends.set()
        writer.join()
        ensemble.await_same()
        assert not ensemble.tree_differences()
        with kazoo(ensemble[leader]) as client:
            assert not set(written) - {f"/{name}" for name in client.get_children("/")}
    finally:
        ends.set()
        for sid in ensemble.ids:
            # Both scripts keep the process id at the same place.
            if (ensemble[sid].data / "zookeeper_server.pid").exists():
                run(sid, '"$OLD/bin/zkServer.sh" stop')
