"""Rolling restarts that ask before each step whether the server may stop, as an orchestrator does."""

import contextlib
import json
import socket
import subprocess
import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, ConnectionLoss

from harness.commands import run_grevy
from harness.disks import Shim
from harness.examples import example
from harness.fourletter import fields
from harness.ports import free_port
from harness.waiting import wait_until


@pytest.fixture
def ensemble(new_ensemble):
    """Three servers that know each other's ports for clients, with admin servers."""
    ensemble = new_ensemble("own", "own", "own", config={"admin.enableServer": "true"})
    for sid in ensemble.ids:
        config = ensemble[sid].config
        config["admin.serverPort"] = str(free_port())
        for other in ensemble.ids:
            config[f"server.{other}"] += f";{ensemble.port(other)}"
    return ensemble.start()


def may_stop(server) -> tuple[bool, str]:
    """Asks over HTTP."""
    address = f"http://127.0.0.1:{server.config['admin.serverPort']}/may-stop"
    try:
        with urllib.request.urlopen(address, timeout=10) as answer:
            return json.load(answer)["mayStop"], ""
    except urllib.error.HTTPError as refusal:
        assert refusal.code == 503
        told = json.load(refusal)
        return told["mayStop"], told["reason"]


def test_questions_that_are_given_up_beside_a_frozen_server_leave_few_threads(ensemble):
    leader = ensemble.await_leader()
    server = ensemble[leader]
    if server.kind == "java":
        pytest.skip("a Java server is not asked whether it may stop")
    frozen = next(sid for sid in ensemble.ids if sid != leader)
    threads = Path(f"/proc/{server.process.pid}/task")
    before = len(list(threads.iterdir()))
    ensemble.pause(frozen)
    for _ in range(100):
        with socket.create_connection(("127.0.0.1", int(server.config["admin.serverPort"]))) as sock:
            sock.settimeout(0.01)
            sock.sendall(b"GET /may-stop HTTP/1.1\r\nHost: localhost\r\n\r\n")
            with contextlib.suppress(TimeoutError):
                sock.recv(1)
    assert not may_stop(server)[0]
    assert len(list(threads.iterdir())) < before + 10


def test_a_server_does_not_answer_for_others_whose_lines_have_its_address_for_clients(new_ensemble):
    ensemble = new_ensemble("own", "own", "own", config={"admin.enableServer": "true"})
    for sid in ensemble.ids:
        config = ensemble[sid].config
        config["admin.serverPort"] = str(free_port())
        for other in ensemble.ids:
            config[f"server.{other}"] += f";{ensemble.port(sid)}"
    leader = ensemble.start().await_leader()
    follower, gone = (sid for sid in ensemble.ids if sid != leader)
    if ensemble[follower].kind == "java":
        pytest.skip("a Java server is not asked whether it may stop")
    ensemble.stop(gone)
    allowed, reason = may_stop(ensemble[follower])
    assert not allowed
    assert "same address" in reason


def test_a_server_may_stop_only_while_the_others_are_a_quorum(ensemble):
    leader = ensemble.await_leader()
    follower, gone = (sid for sid in ensemble.ids if sid != leader)
    for sid in ensemble.ids:
        assert may_stop(ensemble[sid]) == (True, "")
        asked = run_grevy(ensemble[leader], {}, "may-stop", str(sid), "--look")
        assert (asked.returncode, asked.stdout) == (0, f"server {sid} may stop\n")
    ensemble.stop(gone)
    wait_until(lambda: not may_stop(ensemble[leader])[0], "the leader must go on")
    for sid in (leader, follower):
        answer, reason = may_stop(ensemble[sid])
        assert not answer
        assert f"server {gone} does not serve" in reason, reason
        asked = run_grevy(ensemble[leader], {}, "may-stop", str(sid))
        assert asked.returncode == 1
        assert f"server {gone} is down" in asked.stdout, asked.stdout
    # The one that is gone is needed by nobody.
    assert run_grevy(ensemble[leader], {}, "may-stop", str(gone)).returncode == 0


def test_an_idle_leader_must_not_stop_beside_a_frozen_follower(ensemble):
    leader = ensemble.await_leader()
    frozen = next(sid for sid in ensemble.ids if sid != leader)
    ensemble.await_same()
    ensemble.pause(frozen)
    try:
        answer, reason = may_stop(ensemble[leader])
    finally:
        ensemble.resume(frozen)
    assert not answer
    assert f"server {frozen} does not serve" in reason, reason
    wait_until(lambda: may_stop(ensemble[leader])[0], "the leader may stop again")


def test_packets_that_were_under_way_do_not_let_a_leader_stop(new_ensemble, network):
    config = {"admin.enableServer": "true", "syncLimit": "100"}
    ensemble = new_ensemble("grevy", "grevy", "grevy", config=config, network=network)
    for server in ensemble.servers.values():
        server.config["admin.serverPort"] = str(free_port())
    leader = ensemble.start().await_leader()
    lost = leader % 3 + 1
    network.delay(1, (lost, leader))
    ensemble.await_same(leader, lost)
    network.cut_one_way((leader, lost))
    answer, reason = may_stop(ensemble[leader])
    assert not answer
    assert f"server {lost} does not serve (it does not answer)" in reason, reason
    network.heal()
    wait_until(lambda: may_stop(ensemble[leader])[0], "the leader may stop again")


def test_no_follower_may_stop_beside_a_leader_whose_disk_stands_still(ensemble, tmp_path):
    shim = Shim(tmp_path)
    for sid in ensemble.ids:
        ensemble.kill(sid)
    ensemble[3].environment = shim.environment
    ensemble.start_led_by(3)
    shim.delay(600_000)
    assert run_grevy(ensemble[1], {}, "may-stop", "3", "--look").returncode == 0
    ensemble.await_log(3, "has finished no write")
    assert "its disk stands still" in may_stop(ensemble[1])[1]
    asked = run_grevy(ensemble[1], {}, "may-stop", "1", "--look")
    assert (asked.returncode, "server 3 is waiting for a disk" in asked.stdout) == (1, True), asked
    assert run_grevy(ensemble[1], {}, "may-stop", "3", "--look").returncode == 0
    ensemble.kill(3)


def test_only_one_server_at_a_time_gets_leave_to_stop(ensemble):
    """All ask at once. The next one has its turn when the first is back."""
    ensemble.await_leader()

    def ask(sid: int, *more: str) -> subprocess.CompletedProcess[str]:
        return run_grevy(ensemble[sid], {}, "may-stop", str(sid), *more)

    with ThreadPoolExecutor() as pool:
        answers = dict(zip(ensemble.ids, pool.map(ask, ensemble.ids), strict=True))
    assert sorted(answer.returncode for answer in answers.values()) == [0, 1, 1], answers
    [first] = [sid for sid, answer in answers.items() if answer.returncode == 0]
    others = [sid for sid in ensemble.ids if sid != first]
    for sid in others:
        assert f"it is the turn of server {first}" in ask(sid).stdout
        # Programs that only look are told about the quorum alone.
        assert may_stop(ensemble[sid]) == (True, "")
    ensemble.stop(first)
    assert ask(others[0]).returncode == 1
    ensemble.start(first)
    assert ask(others[0], "--wait=45").returncode == 0
    assert ask(others[1]).returncode == 1


class Writer:
    """Sets a znode's data. Each request names the version that it replaces. So it can be repeated if
    its answer got lost, and takes effect once."""

    def __init__(self, client: KazooClient, path: str) -> None:
        self.client, self.path = client, path
        self.version = 0
        client.create(path)

    def write(self) -> None:
        is_repeated = False
        while True:
            try:
                self.client.set(self.path, b"x" * 100, self.version)
            except ConnectionLoss:
                is_repeated = True
                continue
            except BadVersionError:
                if not is_repeated:
                    raise
            self.version += 1
            return


def restart(ensemble, sid: int) -> None:
    """Restarts a server as soon as the others can do without it."""
    asked = run_grevy(ensemble[sid], {}, "may-stop", str(sid), "--wait=45")
    assert asked.returncode == 0, asked.stdout + asked.stderr
    ensemble.stop(sid)
    ensemble.start(sid)


@pytest.mark.alone
@pytest.mark.timeout(400)
def test_ten_rolling_restarts_fail_no_request(ensemble):
    """Rust clients write without pause, and repeat nothing."""
    ensemble.await_leader()
    servers = ",".join(ensemble[sid].address for sid in ensemble.ids)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([example("writers"), servers, "30"], text=True, **pipes) as writers:
        try:
            assert writers.stdout.readline() == "writing\n"
            for _ in range(10):
                for sid in ensemble.ids:
                    restart(ensemble, sid)
            output, errors = writers.communicate(timeout=60)
        finally:
            writers.kill()
    assert writers.returncode == 0, errors
    assert int(output) > 3000


@pytest.mark.timeout(400)
def test_kazoo_goes_on_through_ten_rolling_restarts(ensemble, request):
    """Clients write all the time, and repeat what kazoo fails with a connection. Afterwards, connections even out."""
    ensemble.await_leader()
    servers = ",".join(ensemble[sid].address for sid in ensemble.ids)
    clients = []
    ends = threading.Event()
    for _ in range(30):
        client = KazooClient(servers, timeout=30.0, connection_retry={"max_tries": -1, "max_delay": 1})
        # Without this, a failed test would leave threads that wait for ever.
        request.addfinalizer(client.stop)
        client.start(30)
        clients.append(client)
    request.addfinalizer(ends.set)
    sessions = [client.client_id[0] for client in clients]
    writers = [Writer(client, f"/{number}") for number, client in enumerate(clients[:6])]

    def write(writer: Writer) -> None:
        # Without a pause, the writers would take a whole processor from the servers.
        while not ends.wait(0.01):
            writer.write()

    # Any other failure ends the thread, and is seen in the result.
    pool = ThreadPoolExecutor()
    running = [pool.submit(write, writer) for writer in writers]

    def go_on(before: list[int]) -> bool:
        """Whether all have written since then, or one has failed."""
        written = (writer.version > old for writer, old in zip(writers, before, strict=True))
        return all(written) or any(thread.done() for thread in running)

    for _ in range(10):
        for sid in ensemble.ids:
            restart(ensemble, sid)
            # One answer may be from before the restart.
            before = [writer.version + 1 for writer in writers]
            wait_until(lambda before=before: go_on(before), "all clients go on")
    ends.set()
    for writer, result in zip(writers, running, strict=True):
        result.result()
        _, stat = writer.client.retry(writer.client.get, writer.path)
        assert stat.version == writer.version, "a request was lost, or took effect twice"

    def counts() -> list[int]:
        return [int(fields(ensemble[sid].ask("srvr"), ": ")["Connections"]) - 1 for sid in ensemble.ids]

    wait_until(lambda: max(counts()) <= 2 * min(counts()), "no server has twice the clients of another", 60, 1)
    for client, session in zip(clients, sessions, strict=True):
        assert wait_until(lambda client=client: client.client_id, "the client is connected")[0] == session
