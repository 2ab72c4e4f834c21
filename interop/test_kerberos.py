"""Kerberos with a real KDC: clients of Java, kazoo and Grevy, and mixed ensembles whose servers have tickets."""

import importlib.util
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from kazoo import exceptions as errors
from kazoo import security
from kazoo.security import ACL, Id

from conftest import Launcher
from harness.commands import run_grevy
from harness.ensemble import Ensemble
from harness.jars import server_classpath
from harness.java import run_java
from harness.kazoos import kazoo
from harness.kerberos import REALM, SERVICE, Kdc, is_installed
from harness.server import Server
from test_secure_ensembles import SASL, lose_leaders

pytestmark = pytest.mark.skipif(not is_installed(), reason="needs Debian's krb5-kdc, krb5-admin-server and krb5-user")

PROVIDER = {
    "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    "sessionRequireClientSASLAuth": "true",
}
LOGIN = "java.security.auth.login.config"
CONF = "java.security.krb5.conf"
SHELL_MAIN = "org.apache.zookeeper.ZooKeeperMain"
DENIED = 5
"""Exit code of Grevy's commands if the server refuses the client."""


@pytest.fixture(scope="module")
def kdc(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kdc]:
    kdc = Kdc(tmp_path_factory.mktemp("kdc"))
    yield kdc
    kdc.end()


@pytest.fixture(scope="module")
def users(kdc: Kdc) -> Path:
    """A keytab with the keys of bob, eve and a service."""
    return kdc.add("bob", "eve", "app/host1", file="users")


@pytest.fixture(scope="module")
def keytab(kdc: Kdc) -> Path:
    """A keytab with the key of the servers."""
    return kdc.add(SERVICE)


def start(launcher: Launcher, kdc: Kdc, keytab: Path, **more: str) -> Server:
    """Starts a server that serves only clients with a ticket."""
    server = launcher(config=PROVIDER, **more)
    jaas = server.folder / "jaas.conf"
    jaas.write_text(kdc.section("Server", f"{SERVICE}@{REALM}", keytab))
    server.properties |= {LOGIN: str(jaas), CONF: str(kdc.conf)}
    return server.start()


@pytest.fixture(scope="module")
def server(new_module_server: Launcher, kdc: Kdc, keytab: Path) -> Server:
    return start(new_module_server, kdc, keytab)


@pytest.fixture(scope="module")
def java_server(new_module_server: Launcher, kdc: Kdc, keytab: Path) -> Server:
    return start(new_module_server, kdc, keytab, kind="java", name="java")


@pytest.mark.parametrize("user", ["bob", "app/host1"])
def test_java_client(server: Server, kdc: Kdc, users: Path, user: str) -> None:
    jaas = server.folder / "client.conf"
    jaas.write_text(kdc.section("Client", f"{user}@{REALM}", users))
    path = f"/java-{user.replace('/', '-')}"
    commands = [f"create {path} secret auth::cdrwa", f"getAcl {path}", f"get {path}", "whoami", "quit"]
    done = run_java(
        SHELL_MAIN,
        "-server",
        f"localhost:{server.port}",
        classpath=server_classpath(),
        properties={LOGIN: str(jaas), CONF: str(kdc.conf)},
        input="\n".join(commands),
    )
    output = done.stdout + done.stderr
    for expected in (f"Created {path}", f"'sasl,'{user}@{REALM}", "\nsecret", f"sasl: {user}@{REALM}"):
        assert expected in output, output


@pytest.mark.skipif(importlib.util.find_spec("kerberos") is None, reason="needs the package kerberos")
def test_kazoo(server: Server, kdc: Kdc, users: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bobs = ACL(security.Permissions.ALL, Id("sasl", f"bob@{REALM}"))
    login = {"sasl_options": {"mechanism": "GSSAPI"}, "host": "localhost"}

    def log_in(user: str) -> None:
        for name, value in kdc.kinit(user, users).items():
            monkeypatch.setenv(name, value)

    log_in("bob")
    with kazoo(server, **login) as client:
        client.create("/kazoo", b"x", acl=security.CREATOR_ALL_ACL)
        assert client.get_acls("/kazoo")[0] == [bobs]
    log_in("eve")
    with kazoo(server, **login) as client, pytest.raises(errors.NoAuthError):
        client.get("/kazoo")


@pytest.mark.parametrize("kind", ["server", "java_server"])
def test_commands_of_grevy(kind: str, request: pytest.FixtureRequest, kdc: Kdc, users: Path) -> None:
    server: Server = request.getfixturevalue(kind)
    jaas = server.folder / "commands.conf"
    jaas.write_text(kdc.section("Client", "bob", users))
    ticket = kdc.kinit("bob", users)
    conf = {"KRB5_CONFIG": str(kdc.conf), "GREVY_SERVER": f"localhost:{server.port}"}
    keytab = conf | {"GREVY_PRINCIPAL": "bob"}
    for environment, arguments in [
        (conf, ["whoami", "--sasl", str(jaas)]),
        (conf | ticket, ["whoami", "--kerberos"]),
        (conf | ticket | {"GREVY_KERBEROS": "1"}, ["whoami"]),
        (keytab, ["whoami", "--keytab", str(users)]),
        (keytab, ["lock", "/lock-of-bob", "--keytab", str(users), "--", "echo", f"bob@{REALM}"]),
    ]:
        done = run_grevy(server, environment, *arguments)
        assert done.returncode == 0 and f"bob@{REALM}" in done.stdout, f"{arguments}: {done}"


def test_errors_say_what_to_do(server: Server, kdc: Kdc, users: Path) -> None:
    """Grevy's client has the ticket or the reason why there is none."""
    conf = {"KRB5_CONFIG": str(kdc.conf), "GREVY_SERVER": f"localhost:{server.port}"}
    old = kdc.add("old")
    kdc.renew_key("old")
    missing = {"KRB5CCNAME": f"FILE:{kdc.folder}/nothing"}
    by_address = {"GREVY_SERVER": server.address, "GREVY_PRINCIPAL": "bob"}
    silent = kdc.folder / "silent.conf"
    silent.write_text(f"[libdefaults]\ndefault_realm = {REALM}\n[realms]\n{REALM} = {{\nkdc = 127.0.0.1:1\n}}\n")
    for environment, arguments, expected in [
        (missing, ["--kerberos"], "get one with kinit"),
        ({}, ["--keytab", str(old)], f"the key of old@{REALM} in {old} is not the KDC's"),
        ({"GREVY_PRINCIPAL": "nobody"}, ["--keytab", str(users)], f"has no key of nobody@{REALM}"),
        (by_address, ["--keytab", str(users)], f"the KDC does not know the service zookeeper/127.0.0.1@{REALM}"),
        ({"KRB5_CONFIG": str(silent)}, ["--keytab", str(users)], "127.0.0.1:1: Connection refused"),
        ({}, [], "the server serves only clients that log in"),
    ]:
        # On a very busy machine, the short time may be over before the reason is known.
        for timeout in ("1500", "15000"):
            done = run_grevy(server, conf | environment, "whoami", "--timeout", timeout, *arguments)
            if expected in done.stderr:
                break
        assert done.returncode != 0 and expected in done.stderr, f"{arguments}: {done}"


def test_servers_with_tickets(new_ensemble: Callable[..., Ensemble], kdc: Kdc) -> None:
    keytab = kdc.add("zkquorum/127.0.0.1", "learner/127.0.0.1", "learner/elsewhere", file="quorum")
    good, bad = kdc.folder / "quorum.conf", kdc.folder / "outsider.conf"
    server = kdc.section("QuorumServer", f"zkquorum/127.0.0.1@{REALM}", keytab)
    good.write_text(server + kdc.section("QuorumLearner", f"learner/127.0.0.1@{REALM}", keytab))
    bad.write_text(server + kdc.section("QuorumLearner", f"learner/elsewhere@{REALM}", keytab))
    config = SASL | {"quorum.auth.kerberos.servicePrincipal": "zkquorum/_HOST"}
    properties = {LOGIN: str(good), CONF: str(kdc.conf)}
    ensemble = new_ensemble("java", "own", "own", config=config, properties=properties).start_led_by(3)
    lose_leaders(ensemble)
    # This one connects to both others, because it has the highest number.
    outsider = ensemble.ids[-1]
    ensemble.stop(outsider)
    ensemble[outsider].properties[LOGIN] = str(bad)
    ensemble.spawn(outsider)
    ensemble.await_log(2, "is no server of this ensemble")
    assert ensemble.mode(outsider) is None
