"""Servers and clients beside name servers that are down or slow."""

import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.disks import preloaded
from harness.ports import free_port
from harness.waiting import wait_until
from test_busy_network import own_network  # noqa: F401
from test_ensemble_scenes import log_from_now
from test_rolling_restarts import may_stop

ADDRESS = "10.0.0.1"


@pytest.fixture
def names(own_network, tmp_path):  # noqa: F811
    """The file that keeps the name servers up. Loopback addresses would never be remembered."""
    subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)
    file = tmp_path / "names"
    file.write_text(ADDRESS)
    return file


def with_names(names):
    return {"LD_PRELOAD": str(preloaded("names")), "NAMES": str(names)}


def test_a_quorum_forms_again_while_the_name_servers_are_down(names, new_server):
    lines = {f"server.{sid}": f"zk{sid}.test:{free_port()}:{free_port()}" for sid in (1, 2)}
    servers = []
    for sid in (1, 2):
        server = new_server(kind="grevy", config=lines | {"quorumListenOnAllIPs": "true"}, name=str(sid))
        server.data.mkdir(exist_ok=True)
        (server.data / "myid").write_text(str(sid))
        server.environment = with_names(names)
        server.spawn()
        servers.append(server)
    for server in servers:
        server.wait()
    names.unlink()
    servers[0].restart()


def test_a_name_with_both_kinds_of_addresses_is_served_at_both(names, new_server):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")
    # The system prefers the first address, and Java the second.
    names.write_text("::1 127.0.0.1")
    quorum, election, admin = free_port(), free_port(), free_port()
    config = {"server.1": f"zk.test:{quorum}:{election}", "standaloneEnabled": "false", "clientPortAddress": "zk.test"}
    config |= {"admin.enableServer": "true", "admin.serverAddress": "zk.test", "admin.serverPort": str(admin)}
    server = new_server(kind="grevy", config=config)
    server.data.mkdir(exist_ok=True)
    (server.data / "myid").write_text("1")
    server.environment = with_names(names)
    server.start()
    for host in ("::1", "127.0.0.1"):
        for port in (server.port, quorum, election):
            socket.create_connection((host, port)).close()
        with socket.create_connection((host, admin), timeout=20) as http:
            http.sendall(b"GET /health HTTP/1.0\r\n\r\n")
            assert b" 200 " in http.recv(100)


def test_a_server_takes_part_in_no_election_while_it_looks_up_its_admin_address(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "grevy", "grevy").start_led_by(3)
    for sid in ensemble.ids:
        ensemble.kill(sid)
    file = tmp_path / "names"
    os.mkfifo(file)
    ensemble[3].environment = with_names(file)
    ensemble[3].config |= {"admin.enableServer": "true", "admin.serverAddress": "zk3.test"}
    log = log_from_now(ensemble[3])
    ensemble[3].spawn()
    # The lookup lasts until the pipe is closed.
    with file.open("w"):
        ensemble[1].spawn()
        ensemble[2].spawn()
        wait_until(lambda: "leader" in (ensemble.mode(1), ensemble.mode(2)), "a leader among the others")
        assert "election connection" not in log()


def test_a_new_name_for_clients_leaves_their_port_open_until_it_is_found(names, new_server):
    port, peer = free_port(), f"{ADDRESS}:{free_port()}:{free_port()}"
    config = {"server.1": f"{peer};old.test:{port}", "standaloneEnabled": "false", "reconfigEnabled": "true"}
    server = new_server(kind="grevy", config=config | {"skipACL": "yes", "clientPort": None})
    server.data.mkdir(exist_ok=True)
    (server.data / "myid").write_text("1")
    server.environment = with_names(names)
    server.spawn()

    def succeeds(address, *command):
        return subprocess.run([server.binary(), *command, "--server", f"{address}:{port}"], check=False).returncode == 0

    wait_until(lambda: succeeds(ADDRESS, "ls", "/"), "the server serves")
    names.unlink()
    assert succeeds(ADDRESS, "reconfig", "--add", f"server.1={peer};new.test:{port}")
    server.await_log("cannot serve clients at new.test")
    assert succeeds(ADDRESS, "ls", "/")
    names.write_text("127.0.0.2")
    server.await_log(f"clients are now served at 127.0.0.2:{port}")
    assert succeeds("127.0.0.2", "ls", "/")


def test_an_answer_from_before_a_slow_lookup_lets_no_server_stop(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "grevy", "grevy", config={"admin.enableServer": "true"})
    files = {sid: tmp_path / f"names-{sid}" for sid in ensemble.ids}
    for sid, server in ensemble.servers.items():
        files[sid].write_text("127.0.0.1")
        server.environment = with_names(files[sid])
        server.config["admin.serverPort"] = str(free_port())
        for other, host in {1: "127.0.0.1", 2: "127.0.0.1", 3: "zk3.test"}.items():
            server.config[f"server.{other}"] += f";{host}:{ensemble.port(other)}"
        server.config["clientPort"] = server.config["clientPortAddress"] = None
    ensemble.start_led_by(3)
    assert may_stop(ensemble[1]) == (True, "")
    # A lookup now lasts until the address is written into the pipe.
    files[1].unlink()
    os.mkfifo(files[1])
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(may_stop, ensemble[1])
        with files[1].open("w") as lookup:
            assert ensemble.mode(2) == "follower"
            ensemble.kill(2)
            lookup.write("127.0.0.1")
        answer, reason = asked.result()
    assert not answer
    assert "server 2 does not serve" in reason, reason


def test_a_client_of_grevy_keeps_its_session_while_the_name_servers_are_down(names, new_server):
    server = new_server(kind="grevy").start()
    command = [server.binary(), "watch", "/a", "--server", f"zk.test:{server.port}"]
    with subprocess.Popen(command, env=os.environ | with_names(names)) as client:
        try:
            wait_until(lambda: "Total watches:1" in server.ask("wchs"), "the client watches")
            before = server.ask("wchc")
            names.unlink()
            server.restart()
            wait_until(lambda: server.ask("wchc") == before, "the same session watches again")
        finally:
            client.kill()


def test_an_admin_server_with_the_port_of_the_clients_does_not_stop_the_start(new_server):
    server = new_server(kind="grevy", config={"admin.enableServer": "true"})
    server.config["admin.serverPort"] = str(server.port)
    assert "starting without the admin server" in server.start().log_tail()
