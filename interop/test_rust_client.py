"""Tests grevy-client with Grevy and with all versions of the Java server: standalone, in an ensemble, and with TLS."""

import subprocess

import pytest

from harness.certificates import Certificates
from harness.examples import example
from harness.jars import VERSIONS
from harness.ports import free_port

PROPERTIES = {"zookeeper.extendedTypesEnabled": "true"}


@pytest.fixture(scope="module")
def program() -> str:
    """Builds the `checks` example of grevy-client and returns its path."""
    return str(example("checks"))


def run(program, restart, address, version, *files):
    """Runs the checks. Calls `restart` when they ask for it."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    process = subprocess.Popen([program, address, version, *files], text=True, **pipes)
    try:
        if process.stdout.readline() == "restart\n":
            restart()
        output, errors = process.communicate("\n", timeout=60)
        assert (process.returncode, output) == (0, "done\n"), errors
    finally:
        process.kill()


@pytest.mark.parametrize("version", VERSIONS)
def test_java_servers(new_server, program, version):
    server = new_server.java(None, PROPERTIES, version=version).start()
    run(program, server.restart, server.address, version)


def test_server(new_server, program):
    server = new_server(None, PROPERTIES).start()
    run(program, server.restart, server.address, "3.9")


@pytest.mark.parametrize("version", ["3.5.10", "3.9.7"])
def test_tls(new_server, program, version, tmp_path):
    certificates = Certificates(tmp_path)
    port = free_port()
    server = new_server.java(certificates.server_config(port), PROPERTIES, version=version).start()
    files = [certificates.path(name) for name in ("ca.pem", "client.pem", "client.key")]
    run(program, server.restart, f"localhost:{port}", version, *files)


def test_tls_with_grevy(new_server, program, tmp_path):
    certificates = Certificates(tmp_path)
    port = free_port()
    server = new_server(certificates.server_config(port), PROPERTIES, kind="grevy").start()
    files = [certificates.path(name) for name in ("ca.pem", "client.pem", "client.key")]
    run(program, server.restart, f"localhost:{port}", "3.9", *files)


def test_ensemble(new_server, program):
    members = {f"server.{n}": f"127.0.0.1:{free_port()}:{free_port()}" for n in (1, 2, 3)}
    servers = [new_server.java(members, PROPERTIES) for _ in members]
    for number, server in enumerate(servers, 1):
        server.data.mkdir()
        (server.data / "myid").write_text(str(number))
        server.spawn()
    for server in servers:
        server.wait()

    def lose_the_client_s_server():
        """Kills the client's server. The session must continue on one of the others, which are a quorum."""
        (its,) = [server for server in servers if "sid=0x" in server.ask("cons")]
        its.kill()

    addresses = ",".join(server.address for server in servers)
    run(program, lose_the_client_s_server, addresses, "3.9")
