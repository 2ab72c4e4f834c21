"""Tests clients that authenticate with SASL DIGEST-MD5: kazoo, Java's client of two versions, and Grevy's commands."""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from kazoo import exceptions as errors
from kazoo import security
from kazoo.client import KazooClient
from kazoo.protocol.states import KeeperState
from kazoo.security import ACL, Id

from conftest import Launcher
from harness import records
from harness.commands import run_grevy
from harness.ensemble import Ensemble
from harness.jars import server_classpath
from harness.java import run_java
from harness.kazoos import kazoo
from harness.paths import REPOSITORY
from harness.server import Server, grevy_binary
from harness.waiting import wait_until
from harness.wire import Op, Wire

SHELL_MAIN = "org.apache.zookeeper.ZooKeeperMain"
PROVIDER = {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
ACCOUNTS = {"super": "adminsecret", "bob": 'b"o\\b secret', "eve": "evesecret", "zoë": "pässword"}
BOBS = ACL(security.Permissions.ALL, Id("sasl", "bob"))
SESSION_CLOSED_REQUIRE_SASL_AUTH = -124
DENIED = 5
"""Exit code of Grevy's commands if the server refuses the client."""
LOGIN = "java.security.auth.login.config"


def quoted(text: str) -> str:
    """Writes a value for a JAAS file."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def write_jaas(path: Path, section: str, options: dict[str, str]) -> Path:
    """Writes a JAAS file with one section."""
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    values = "\n  ".join(f"{quoted(name)}={quoted(value)}" for name, value in options.items())
    path.write_text(f"// Written by a test.\n{section} {{\n  {module}\n  {values};\n}};\n", encoding="utf-8")
    return path


def add_accounts(server: Server) -> None:
    """Gives a server that is not yet started the JAAS file with the accounts."""
    accounts = {f"user_{user}": password for user, password in ACCOUNTS.items()}
    server.properties[LOGIN] = str(write_jaas(server.folder / "jaas.conf", "Server", accounts))
    if server.kind == "java":
        # Java servers of 3.9 do not use DIGEST-MD5 in FIPS mode.
        server.properties["zookeeper.fips-mode"] = "false"


def sasl_server(launcher: Launcher, name: str, config: dict[str, str]) -> Server:
    """Starts a server with the accounts."""
    server = launcher(config=PROVIDER | config, name=name)
    add_accounts(server)
    return server.start()


@pytest.fixture(scope="module")
def open_server(new_module_server: Launcher) -> Server:
    """A server that also serves clients without SASL."""
    return sasl_server(new_module_server, "open", {"superUser": "super"})


@pytest.fixture(scope="module")
def strict_server(new_module_server: Launcher) -> Server:
    """A server that serves nobody without SASL."""
    return sasl_server(new_module_server, "strict", {"sessionRequireClientSASLAuth": "true"})


def login(user: str, password: str | None = None) -> dict[str, dict[str, str]]:
    """Returns the arguments by which kazoo authenticates."""
    password = ACCOUNTS[user] if password is None else password
    return {"sasl_options": {"mechanism": "DIGEST-MD5", "username": user, "password": password}}


@pytest.fixture
def bob(open_server: Server) -> Iterator[KazooClient]:
    with kazoo(open_server, **login("bob")) as client:
        yield client


def test_lists_for_sasl_users_admit_only_them(open_server: Server, bob: KazooClient) -> None:
    bob.create("/named", b"1", acl=[BOBS])
    bob.create("/creator", b"2", acl=security.CREATOR_ALL_ACL)
    for path in ("/named", "/creator"):
        assert bob.get_acls(path)[0] == [BOBS]
        assert bob.get(path)[0] in (b"1", b"2")
        for others in ({}, login("eve")):
            with kazoo(open_server, **others) as other, pytest.raises(errors.NoAuthError):
                other.get(path)
        with kazoo(open_server, **login("super")) as root:
            assert root.get(path)[0] in (b"1", b"2")
            root.delete(path)


@pytest.mark.parametrize(("user", "password"), [("bob", "wrong"), ("nobody", "secret")])
def test_wrong_credentials_are_refused(open_server: Server, user: str, password: str) -> None:
    client = KazooClient(hosts=open_server.address, **login(user, password))
    states: list[str] = []
    client.add_listener(lambda _: states.append(client.client_state))
    client.start_async()
    wait_until(lambda: KeeperState.AUTH_FAILED in states, "the login is refused")
    client.stop()
    client.close()


def test_required_authentication(strict_server: Server) -> None:
    with kazoo(strict_server, **login("eve")) as client:
        client.create("/strict", b"x")
        assert client.get("/strict")[0] == b"x"
    with Wire(strict_server.port) as stranger:
        stranger.connect()
        reply, _ = stranger.call(Op.GET_DATA, records.path_and_watch("/strict"))
        assert reply.err == SESSION_CLOSED_REQUIRE_SASL_AUTH
        assert stranger.receive_end() == []


@pytest.mark.parametrize("kinds", [("own", "own", "java"), ("java", "own", "own")], ids=["java leads", "java follows"])
def test_identities_hold_in_the_whole_ensemble(new_ensemble: Callable[..., Ensemble], kinds: tuple[str, ...]) -> None:
    ensemble = new_ensemble(*kinds, config=PROVIDER)
    for sid in ensemble.ids:
        add_accounts(ensemble[sid])
    ensemble.start_led_by(3)
    for sid in ensemble.ids:
        with kazoo(ensemble[sid], **login("bob")) as client:
            client.create(f"/by-{sid}", b"x", acl=security.CREATOR_ALL_ACL)
    for sid in ensemble.ids:
        with kazoo(ensemble[sid], **login("bob")) as client, kazoo(ensemble[sid], **login("eve")) as other:
            for path in (f"/by-{creator}" for creator in ensemble.ids):
                client.sync(path)
                assert client.get_acls(path)[0] == [BOBS]
                client.set(path, b"y")
                with pytest.raises(errors.NoAuthError):
                    other.set(path, b"z")


def java_shell(server: Server, version: str, user: str, password: str, commands: list[str]) -> str:
    """Runs commands in the shell of Java's client. Returns its output."""
    credentials = {"username": user, "password": password}
    jaas = write_jaas(server.folder / f"client-{version}.conf", "Client", credentials)
    properties = {LOGIN: str(jaas), "zookeeper.fips-mode": "false", "file.encoding": "UTF-8"}
    done = run_java(
        SHELL_MAIN,
        "-server",
        server.address,
        "-timeout",
        "5000",
        classpath=server_classpath(version),
        properties=properties,
        input="".join(f"{command}\n" for command in [*commands, "quit"]),
    )
    return done.stdout + done.stderr


@pytest.mark.parametrize("version", ["3.8.8", "3.9.7"])
def test_java_client(strict_server: Server, version: str) -> None:
    for user in ("bob", "zoë"):
        path = f"/java-{version}-{user}"
        commands = [f"create {path} secret auth::cdrwa", f"getAcl {path}", f"get {path}", "whoami"]
        output = java_shell(strict_server, version, user, ACCOUNTS[user], commands)
        for expected in (f"Created {path}", f"'sasl,'{user}", "\nsecret", f"sasl: {user}"):
            assert expected in output, output
    output = java_shell(strict_server, version, "bob", "wrong", ["get /"])
    assert "AuthFailed" in output or "AUTH_FAILED" in output, output


def test_commands_of_grevy(strict_server: Server) -> None:
    credentials = {"username": "bob", "password": ACCOUNTS["bob"]}
    jaas = str(write_jaas(strict_server.folder / "commands.conf", "Client", credentials))
    pair = {"GREVY_SASL": f"bob:{ACCOUNTS['bob']}"}
    for environment, arguments in [
        (pair, ["whoami"]),
        ({"GREVY_SASL_FILE": jaas}, ["whoami"]),
        ({}, ["whoami", "--sasl", jaas]),
        ({}, ["zkcli", "-server", strict_server.address, "-sasl", jaas, "whoami"]),
        (pair, ["lock", "/lock-of-bob", "--", "echo", "sasl", "bob"]),
    ]:
        done = run_grevy(strict_server, environment, *arguments)
        assert done.returncode == 0, f"{arguments}: {done}"
        assert "sasl" in done.stdout and "bob" in done.stdout, f"{arguments}: {done}"
    for environment in ({}, {"GREVY_SASL": "bob:wrong"}, {"GREVY_SASL": "nobody:secret"}):
        done = run_grevy(strict_server, environment, "whoami")
        assert done.returncode == DENIED, f"{environment}: {done}"


@pytest.mark.parametrize(
    ("variable", "section"), [("CLIENT_JVMFLAGS", "Client"), ("JAVA_TOOL_OPTIONS", "ZkClient")]
)
def test_shell_script_takes_the_jaas_file_of_java(strict_server: Server, variable: str, section: str) -> None:
    credentials = {"username": "eve", "password": ACCOUNTS["eve"]}
    jaas = write_jaas(strict_server.folder / f"{section}.conf", section, credentials)
    flags = f"-Xmx1g -D{LOGIN}={jaas} -Dzookeeper.sasl.clientconfig={section}"
    done = subprocess.run(
        [REPOSITORY / "bin" / "zkCli.sh", "-server", strict_server.address, "whoami"],
        env=os.environ | {"GREVY": str(grevy_binary()), variable: flags},
        capture_output=True,
        check=False,
        text=True,
        timeout=60,
    )
    assert "sasl: eve" in done.stdout, done
