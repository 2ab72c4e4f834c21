"""Bulk writers beside a voter that does not keep up."""

import contextlib
import itertools
import re
import socketserver
import threading

import pytest

from harness import records
from harness.disks import Shim
from harness.wire import Op
from test_narrow_links import VALUE, connected

PATIENT = {"syncLimit": "240"}


def write_until(writer, is_done, most, value=VALUE):
    """Sets the root, four times at once. Returns the number of writes."""
    for written in range(0, most, 4):
        if is_done():
            return written
        for _ in range(4):
            writer.send(Op.SET_DATA, records.set_data("/", value))
        assert [writer.receive().err for _ in range(4)] == [0] * 4
    pytest.fail(f"nothing has happened after {most} writes")


def test_a_leader_whose_disk_stands_still_makes_way_and_loses_nothing(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "grevy", "grevy", config=PATIENT)
    shim = Shim(tmp_path)
    ensemble[3].environment = shim.environment
    ensemble.start_led_by(3)
    with connected(ensemble.port(1)) as writer:
        shim.delay(600_000)
        writer.ok(Op.CREATE, records.create("/first"))
        ensemble.await_log(3, "has finished no write")
        assert re.search(r"zk_disk_stalled_ms\t\d{4}", ensemble[3].ask("mntr"))
        written = write_until(writer, lambda: ensemble.log_says(3, "wait for this server's disk"), most=400)
        ensemble.await_leader(among={1, 2})
        writer.ok(Op.SET_DATA, records.set_data("/", version=written))
    assert "has finished no write" in ensemble[3].ask("srvr")
    ensemble.kill(3)


def test_a_server_joins_although_the_snapshots_of_its_leader_stand_still(new_ensemble, tmp_path):
    ensemble = new_ensemble(*["grevy"] * 4, observers=[4], config={"snapCount": "20", "initLimit": "3000"})
    shim = Shim(tmp_path)
    ensemble[2].environment = shim.environment
    ensemble.start(1, 2)
    assert ensemble.await_leader() == 2
    ensemble.start(3)
    shim.hold_snapshots()
    with connected(ensemble.port(1)) as writer:
        for _ in range(40):
            writer.ok(Op.SET_DATA, records.set_data("/"))
    ensemble.start(4)
    ensemble.await_log(2, "has finished no write of a snapshot")
    assert "has finished no write" in ensemble[2].ask("srvr")
    shim.heal()
    assert ensemble.await_mode(2) == "follower"
    ensemble.await_same()


@pytest.mark.parametrize("java", ["java", "java 3.5.10"])
def test_large_writes_that_a_java_follower_forwards_together_keep_their_order(new_ensemble, java):
    ensemble = new_ensemble(java, "grevy", "grevy", config=PATIENT).start_led_by(3)
    with connected(ensemble.port(1)) as writer:
        xids = []
        for version in range(0, 20, 2):
            xids.append(writer.send(Op.SET_DATA, records.set_data("/", VALUE, version)))
            part = (Op.SET_DATA, records.set_data("/", VALUE, version + 1))
            xids.append(writer.send(Op.MULTI, records.multi([part])))
            xids.append(writer.send(Op.SYNC, records.path_only("/")))
        answers = [writer.receive() for _ in xids]
        assert [(it.xid, it.err) for it in answers] == [(xid, 0) for xid in xids]


class Behind(socketserver.BaseRequestHandler):
    """Answers `srvr` like a follower that applies one transaction between two questions."""

    def handle(self):
        assert self.request.recv(4) == b"srvr"
        answer = f"Zookeeper version: 3.9.5\nConnections: 1\nZxid: {next(self.server.zxids):#x}\nMode: follower\n"
        self.request.sendall(answer.encode())


def test_writers_wait_for_a_java_follower_that_says_it_is_behind(new_ensemble):
    ensemble = new_ensemble("java", "grevy", "grevy", config=PATIENT)
    with socketserver.TCPServer(("127.0.0.1", 0), Behind) as port, contextlib.ExitStack() as cleanup:
        threading.Thread(target=port.serve_forever, daemon=True).start()
        cleanup.callback(port.shutdown)
        # The leader takes the stand-in for the follower's client port.
        ensemble[3].config["server.1"] += f";127.0.0.1:{port.server_address[1]}"
        ensemble.start(2, 3).start()
        with connected(ensemble.port(3)) as writer:
            port.zxids = itertools.count(ensemble[3].zxid())
            write_until(writer, lambda: ensemble.log_says(3, "server 1 lags behind"), most=3000, value=bytes(50_000))
