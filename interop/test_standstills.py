"""Sessions, elections and log lines when a server or a client stands still."""

import contextlib
import os
import re
import select
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from harness import records
from harness.contents import open_session
from harness.disks import Shim
from harness.ports import free_port
from harness.server import grevy_binary
from harness.waiting import wait_until
from harness.wire import Op, Wire, read_session
from test_ensemble_scenes import log_from_now

QUICK = {"tickTime": "400", "syncLimit": "5"}
THREE = ["grevy"] * 3
EXPIRED = "expired: nothing was heard of its client"


@contextlib.contextmanager
def frozen(server):
    server.pause()
    try:
        yield
    finally:
        server.resume()


def address_of(wire):
    return "{}:{}".format(*wire.sock.getsockname())


@pytest.mark.parametrize("woken", [3, 1], ids=["leader", "follower"])
def test_a_handshake_that_its_client_gave_up_leaves_the_newer_connection_alone(new_ensemble, woken):
    ensemble = new_ensemble(*THREE, config={"tickTime": "10000"}).start_led_by(3)
    with open_session(ensemble.port(2)) as client:
        with frozen(ensemble[woken]), Wire(ensemble.port(woken)) as given_up:
            given_up.send_frame(records.connect(session=client.session.id, password=client.session.password))
            # Handshakes become stale after a second.
            time.sleep(1.1)
            given_up.sock.shutdown(socket.SHUT_WR)
            ensemble.resume(woken)
            answers = given_up.receive_end()
        client.ok(Op.SET_DATA, records.set_data("/"))
        assert answers == []


def test_a_handshake_that_waited_for_a_frozen_server_is_answered(new_server):
    server = new_server(kind="grevy").start()
    with Wire(server.port) as first, Wire(server.port) as second:
        first.connect(timeout=40_000)
        with frozen(server):
            second.send_frame(records.connect(session=first.session.id, password=first.session.password))
            time.sleep(1.1)
        assert read_session(second.receive_frame()).id == first.session.id


@pytest.mark.alone
def test_a_handshake_that_comes_during_a_short_pause_saves_its_session(new_server):
    server = new_server(kind="grevy", config={"tickTime": "100"}).start()
    with Wire(server.port) as first:
        first.connect(timeout=700)
    with frozen(server):
        second = Wire(server.port)
        second.send_frame(records.connect(session=first.session.id, password=first.session.password))
        # The session is due meanwhile, and the pause is mostly too short to count as one.
        time.sleep(0.85)
    with second:
        assert read_session(second.receive_frame()).id == first.session.id


@pytest.mark.parametrize("running", [0.6, 0.2])
def test_a_server_that_keeps_pausing_ends_only_the_dead_session(new_server, running):
    server = new_server(kind="grevy", config={"tickTime": "1000"}).start()
    with Wire(server.port) as live, Wire(server.port) as dead:
        live.connect(timeout=4000)
        dead.connect(timeout=2000)
        for _ in range(round(7 / running)):
            with frozen(server):
                time.sleep(1.1)
            live.ok(Op.EXISTS, records.path_and_watch("/"))
            time.sleep(running)
            if EXPIRED in server.log_tail():
                break
        assert re.findall(f"{EXPIRED} at (\\S+)", server.log_tail()) == [address_of(dead)]


@pytest.mark.parametrize("is_killed", [False, True], ids=["frozen", "killed later"])
def test_an_unread_ping_does_not_double_the_timeout_of_a_frozen_client(new_server, is_killed):
    server = new_server(kind="grevy", config={"tickTime": "500"}).start()
    with Wire(server.port) as hung, Wire(server.port) as yardstick:
        hung.connect(timeout=6000)
        hung.ok(Op.CREATE, records.create("/value", bytes(1_000_000)))
        for _ in range(40):
            hung.send(Op.GET_DATA, records.path_and_watch("/value"))
        # Nothing tells when the server has stopped reading.
        time.sleep(0.5)
        hung.send(Op.PING, xid=records.Xid.PING)
        yardstick.connect(timeout=9000)
        address = address_of(hung)
        if is_killed:
            # Lets most of the timeout pass.
            time.sleep(4.5)
            hung.sock.close()
        first = wait_until(lambda: re.search(f"{EXPIRED} at (\\S+) for", server.log_tail()), "a session ends")
        assert first[1] == address


@pytest.mark.parametrize("is_local", [False, True])
def test_a_follower_names_the_address_of_its_expired_session(new_ensemble, is_local):
    ensemble = new_ensemble(*THREE, config=QUICK | {"localSessionsEnabled": str(is_local).lower()}).start()
    leader = ensemble.await_leader()
    ensemble.await_serving()
    follower = leader % 3 + 1
    with Wire(ensemble.port(follower)) as wire:
        wire.connect(timeout=2000)
        address = address_of(wire)
    ensemble.await_log(follower, f"{EXPIRED} at {address} for 2000 ms")
    if not is_local:
        ensemble.await_log(leader, f"{EXPIRED} at server {follower} for 2000 ms")


def test_a_stopping_server_logs_the_count_of_further_expired_sessions(new_server):
    server = new_server(kind="grevy", config={"tickTime": "500"}).start()
    for _ in range(15):
        with Wire(server.port) as wire:
            wire.connect(timeout=2000)
    wait_until(lambda: "zk_global_sessions\t0\n" in server.ask("mntr"), "all sessions end")
    server.stop()
    assert re.search(f" 5 more clients like these .* {EXPIRED} at 127.* for 2000 ms", server.log_tail())


def test_a_leader_that_stood_still_says_so_when_it_loses_its_followers(new_ensemble):
    ensemble = new_ensemble(*THREE, config=QUICK).start()
    leader = ensemble.await_leader()
    ensemble.await_serving()
    for sid in ensemble.ids:
        ensemble.await_log(sid, "without a leader")
    said = log_from_now(ensemble[leader])
    other = log_from_now(ensemble[leader % 3 + 1])
    with frozen(ensemble[leader]):
        wait_until(lambda: "without a leader" in other(), "the others go on")
    looks = wait_until(lambda: re.search("looking for a leader: .*\n", said()), "the leader gives up")
    assert looks[0].endswith("; this server stood still just before\n")


def test_a_server_that_stood_still_says_so_when_a_session_expires(new_server):
    server = new_server(config={"tickTime": "200"}).start()
    said = log_from_now(server)
    with Wire(server.port) as silent:
        silent.connect(timeout=4000)
        with frozen(server):
            time.sleep(1.5)
        line = wait_until(lambda: re.search("expired: .*\n", said()), "the session expires")
    assert line[0].endswith("; this server stood still just before\n")


def test_a_voter_that_has_promised_a_later_epoch_is_let_in(new_ensemble):
    ensemble = new_ensemble(*THREE, config={"tickTime": "2000"}).start()
    first = ensemble.await_leader()
    ensemble.await_serving()
    client = open_session(ensemble.port(first % 3 + 1))
    client.ok(Op.CREATE, records.create("/kept"))
    ensemble.await_same()
    ensemble.kill(first)
    ensemble.await_leader()
    # Two elections that fail in a row can leave such a promise.
    (ensemble[first].data / "version-2" / "acceptedEpoch").write_text("9")
    ensemble.spawn(first)
    ensemble.await_serving(*ensemble.ids)
    client.ok(Op.SET_DATA, records.set_data("/kept"))
    assert client.close_session().zxid >> 32 >= 10


def test_a_late_voter_takes_the_place_of_one_that_froze_while_it_got_the_data(new_ensemble, tmp_path):
    ensemble = new_ensemble(*THREE, config=QUICK | {"initLimit": "30000"}).start()
    late = ensemble.await_leader()
    ensemble.await_serving()
    ensemble.kill(late)
    # With equal histories the greater id leads.
    joiner, leader = sorted(set(ensemble.ids) - {late})
    open_session(ensemble.port(ensemble.await_leader())).close_session()
    ensemble.kill(joiner)
    ensemble.await_no_mode(leader)
    shim = Shim(tmp_path)
    ensemble[joiner].environment = shim.environment
    shim.delay(300)
    entered = ensemble[leader].data / "version-2" / "currentEpoch"
    before = entered.read_text()
    ensemble.spawn(joiner)
    wait_until(lambda: entered.read_text() != before, "the leader enters its epoch")
    with frozen(ensemble[joiner]):
        ensemble.spawn(late)
        ensemble.await_serving(late, leader)


def test_a_quorum_does_not_wait_for_a_java_leader_that_froze_during_a_join(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "grevy", "java", config=QUICK | {"initLimit": "30000"}).start_led_by(3)
    ensemble.kill(1, 2)
    ensemble.await_no_mode(3)
    shim = Shim(tmp_path)
    ensemble[1].environment = shim.environment
    shim.delay(300)
    promised = ensemble[1].data / "version-2" / "acceptedEpoch"
    before = promised.read_text()
    ensemble.spawn(1)
    wait_until(lambda: promised.read_text() != before, "the learner promises the next epoch")
    with frozen(ensemble[3]):
        ensemble.spawn(2)
        ensemble.await_serving(1, 2)


def test_a_java_server_with_short_ticks_is_left_time_to_end_its_election(new_ensemble):
    ensemble = new_ensemble("java", "grevy", "grevy", config={"tickTime": "200", "syncLimit": "10"}).start_led_by(3)
    open_session(ensemble.port(3)).close_session()
    ensemble.await_same()
    ensemble.kill(3)
    ensemble.await_leader(among=[1, 2])
    ensemble.await_serving(1, 2)


def test_a_terminal_that_nobody_reads_does_not_keep_a_server_from_stopping(new_server):
    server = new_server(kind="grevy", config={"snapCount": "4", "preAllocSize": "64", "forceSync": "no"})
    reader, terminal = os.openpty()
    with open(reader, "rb"), open(terminal, "wb"):
        server.preexec = lambda: os.dup2(terminal, 2)
        with Wire(server.start().port) as client:
            client.connect()
            # Each snapshot makes a line.
            end = time.monotonic() + 60
            while select.select([], [terminal], [], 0.01)[1]:
                assert time.monotonic() < end, "the terminal does not fill up"
                client.ok(Op.SET_DATA, records.set_data("/"))
        assert server.stop() == 0


@pytest.mark.skipif(os.geteuid() != 0, reason="a namespace for process ids needs root")
def test_the_first_process_of_a_container_ends_by_sigterm_during_its_start(tmp_path):
    config = tmp_path / "zoo.cfg"
    os.mkfifo(config)
    with subprocess.Popen(["unshare", "--pid", "--fork", "--kill-child", grevy_binary(), "server", config]) as outer:
        try:
            # The server stands still while it reads this file.
            with config.open("w"):
                os.kill(int(Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text()), signal.SIGTERM)
                assert outer.wait(10) == 128 + signal.SIGTERM
        finally:
            outer.kill()


def test_an_observer_that_stood_still_keeps_its_follower(new_ensemble):
    config = {"observerMasterPort": str(free_port()), "tickTime": "1000", "syncLimit": "30"}
    ensemble = new_ensemble(*THREE, "grevy", observers={4}, config=config, hosts=True).start_led_by(3)
    with open_session(ensemble.port(4)) as client:
        ensemble.await_same()
        with frozen(ensemble[4]):
            # An observer leaves a follower that is silent for one and a half ticks.
            time.sleep(2)
        client.ok(Op.SET_DATA, records.set_data("/"))
    assert not ensemble.log_says(4, "nothing was heard for")


def test_an_audit_log_on_a_terminal_that_nobody_reads_does_not_keep_a_server_from_stopping(new_server):
    server = new_server(kind="grevy", config={"audit.enable": "true", "forceSync": "no"})
    reader, terminal = os.openpty()
    with open(reader, "rb"), open(terminal, "wb"):
        server.preexec = lambda: os.dup2(terminal, 2)
        with Wire(server.start().port) as client:
            client.connect()
            # A long line blocks although the terminal has room for its beginning.
            for number in range(100):
                client.ok(Op.CREATE, records.create(f"/{number}" + "x" * 3000))
        server.process.terminate()
        assert server.process.wait(30) == 0


def test_sessions_of_refused_logins_do_not_hide_another_one_in_the_log(new_server):
    server = new_server(kind="grevy", config={"tickTime": "100"}).start()
    for _ in range(20):
        with Wire(server.port) as refused:
            refused.connect(timeout=500)
            refused.send(Op.AUTH, records.auth("unknown", b"secret"), xid=-4)
            refused.receive_end()
    with Wire(server.port) as silent:
        silent.connect(timeout=1000)
        wait_until(lambda: f"{EXPIRED} at {address_of(silent)} " in server.log_tail(), "the line of the silent client")
    assert "this server had refused its login" in server.log_tail()
