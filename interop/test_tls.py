"""Tests TLS on the client port: with kazoo, Java clients and the key stores that keytool and OpenSSL write."""

import os
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import CREATOR_ALL_ACL

from harness.certificates import Certificates
from harness.commands import run_grevy
from harness.jars import server_classpath
from harness.java import run_checks, run_java
from harness.kazoos import record_states
from harness.paths import REPOSITORY
from harness.ports import free_port
from harness.records import Op
from harness.server import Server, grevy_binary
from harness.waiting import wait_until
from harness.wire import Wire

PASSWORD = Certificates.password
SHARED_PROPERTIES = {"znode.container.checkIntervalMs": "500"}


class SecureWire(Wire):
    """A low-level client that uses TLS and shows a certificate."""

    def __init__(self, port: int, certificates: Certificates, name: str = "client") -> None:
        super().__init__(port)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.load_cert_chain(certificates.path(f"{name}.pem"), certificates.path(f"{name}.key"))
        self.sock = context.wrap_socket(self.sock)

    def server_certificate(self) -> bytes:
        certificate = self.sock.getpeercert(binary_form=True)
        assert certificate
        return certificate

    def ids(self) -> set[tuple[str, str]]:
        self.connect()
        (ids,) = self.ok(Op.WHO_AM_I)
        return {(scheme, user) for scheme, user in ids}


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))


def run(certificates: Certificates, command: str) -> None:
    """Runs a command in the folder of the certificates."""
    subprocess.run(command, shell=True, cwd=certificates.folder, check=True, capture_output=True)


def keytool(source: str, options: str) -> str:
    """Returns the command that has keytool write a PKCS12 store anew, into the file `store`."""
    passwords = f"-srcstorepass {PASSWORD} -deststorepass {PASSWORD}"
    return f"keytool -importkeystore -noprompt -srckeystore {source} {passwords} -destkeystore store {options}"


KEY_STORES = {
    "pkcs8": "cat server.key server.pem >store",
    "encrypted pkcs8": f"(openssl pkcs8 -topk8 -in server.key -passout pass:{PASSWORD}; cat server.pem) >store",
    "encrypted pkcs8 of version 1": f"(openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in server.key -passout pass:{PASSWORD};"
    " cat server.pem) >store",
    "pkcs1": "(openssl rsa -traditional -in server.key; openssl x509 -text -in server.pem) >store",
    "openssl's pkcs12": "cp server.p12 store",
    "openssl 1's pkcs12": f"openssl pkcs12 -export -legacy -inkey server.key -in server.pem -passout pass:{PASSWORD}"
    " -out store",
    "java 17's pkcs12": keytool("server.p12", "-deststoretype PKCS12"),
    "java 8's pkcs12": keytool("server.p12", "-deststoretype PKCS12 -J-Dkeystore.pkcs12.legacy"),
    "jks": keytool("server.p12", "-deststoretype JKS"),
}
"""Commands that write the server's certificate and key into the file `store`."""

EC = f"-keyalg EC -groupname secp256r1 -alias server -dname CN=ec -keystore store -storepass {PASSWORD}"
OTHER_KEY_STORES = {
    "sec1": "openssl ecparam -name prime256v1 -genkey -noout -out ec.key; "
    "openssl req -x509 -new -key ec.key -subj /CN=ec -out ec.pem; cat ec.key ec.pem >store",
    "java's ec key in pkcs12": f"keytool -genkeypair {EC} -storetype PKCS12",
    "java's ec key in jks": f"keytool -genkeypair {EC} -keypass {PASSWORD} -storetype JKS",
}
"""Commands that write another certificate and its key."""


def with_store(certificates: Certificates, port: int, **stores: str) -> dict[str, str]:
    """Returns the settings for a TLS port, with other stores."""
    config = certificates.server_config(port)
    for kind, name in stores.items():
        config[f"ssl.{kind}.location"] = certificates.path(name)
        config[f"ssl.{kind}.password"] = PASSWORD
    return config


@pytest.mark.parametrize("form", [*KEY_STORES, *OTHER_KEY_STORES])
def test_key_stores(new_server: Callable[..., Server], certificates: Certificates, form: str) -> None:
    Path(certificates.path("store")).unlink(missing_ok=True)
    run(certificates, (KEY_STORES | OTHER_KEY_STORES)[form])
    port = free_port()
    new_server(with_store(certificates, port, keyStore="store"), kind="grevy").start()
    with SecureWire(port, certificates) as wire:
        shown = wire.server_certificate()
        assert ("x509", "CN=client") in wire.ids()
    if form in KEY_STORES:
        pem = Path(certificates.path("server.pem")).read_text()
        assert shown == ssl.PEM_cert_to_DER_cert(pem)


IMPORT = f"keytool -importcert -noprompt -alias ca -file ca.pem -keystore trusted -storepass {PASSWORD}"


@pytest.mark.parametrize(
    "command",
    [
        f"{IMPORT} -storetype PKCS12",
        f"{IMPORT} -storetype PKCS12 -J-Dkeystore.pkcs12.legacy",
        f"{IMPORT} -storetype JKS",
        f"openssl pkcs12 -export -nokeys -in ca.pem -passout pass:{PASSWORD} -out trusted",
        "openssl x509 -in ca.pem -outform DER -out trusted",
    ],
)
def test_trust_stores(new_server: Callable[..., Server], certificates: Certificates, command: str) -> None:
    Path(certificates.path("trusted")).unlink(missing_ok=True)
    run(certificates, command)
    port = free_port()
    new_server(with_store(certificates, port, trustStore="trusted"), kind="grevy").start()
    with SecureWire(port, certificates) as wire:
        assert ("x509", "CN=client") in wire.ids()


SUBJECTS = [
    "/C=DE/ST=Berlin/L=Berlin/O=Org, Inc./OU=Ops+UID=u1/CN=client #1/emailAddress=a@b.c",
    "/DC=org/DC=example/CN= müller=x ",
    '/CN=a<b>;"c"\\\\d/serialNumber=12/title=Dr./street=Weg 1',
]


def test_ids_are_those_of_java(new_server: Callable[..., Server], certificates: Certificates) -> None:
    """Access control lists contain these texts, so that every character counts."""
    ports = {kind: free_port() for kind in ("grevy", "java")}
    for kind, port in ports.items():
        new_server(certificates.server_config(port), kind=kind).start()
    for number, subject in enumerate(SUBJECTS):
        certificates.issue(f"subject{number}", subject)
        seen = {}
        for kind, port in ports.items():
            with SecureWire(port, certificates, f"subject{number}") as wire:
                seen[kind] = wire.ids()
        assert seen["grevy"] == seen["java"]


def kazoo(port: int, certificates: Certificates) -> KazooClient:
    client = KazooClient(
        hosts=f"localhost:{port}",
        use_ssl=True,
        ca=certificates.path("ca.pem"),
        certfile=certificates.path("client.pem"),
        keyfile=certificates.path("client.key"),
    )
    client.start(timeout=30)
    return client


def test_kazoo_owns_what_it_creates(new_server: Callable[..., Server], certificates: Certificates) -> None:
    port = free_port()
    server = new_server(certificates.server_config(port)).start()
    client = kazoo(port, certificates)
    client.create("/mine", b"x" * 500_000, acl=CREATOR_ALL_ACL)
    (entry,), _ = client.get_acls("/mine")
    assert (entry.id.scheme, entry.id.id) == ("x509", "CN=client")
    assert client.get("/mine")[0] == b"x" * 500_000
    stranger = KazooClient(hosts=server.address)
    stranger.start(timeout=30)
    with pytest.raises(NoAuthError):
        stranger.get("/mine")
    for one in (client, stranger):
        one.stop()
        one.close()


def test_renewed_certificates_disturb_nobody(new_server: Callable[..., Server], certificates: Certificates) -> None:
    own = certificates.folder / "renewed.pem"

    def renew(number: int) -> bytes:
        certificates.issue(f"server{number}", f"/CN=server{number}")
        pem = Path(certificates.path(f"server{number}.pem")).read_text()
        new = certificates.folder / "new.pem"
        new.write_text(pem + Path(certificates.path(f"server{number}.key")).read_text())
        os.replace(new, own)
        return ssl.PEM_cert_to_DER_cert(pem)

    def shown() -> bytes:
        with SecureWire(port, certificates) as wire:
            return wire.server_certificate()

    first = renew(1)
    port = free_port()
    config = certificates.server_config(port) | {"ssl.keyStore.location": str(own), "ssl.keyStore.password": None}
    server = new_server(config, kind="grevy").start()
    client = kazoo(port, certificates)
    states = record_states(client)
    assert shown() == first
    second = renew(2)
    wait_until(lambda: shown() == second, "new connections get the new certificate")
    own.write_text("nonsense")
    wait_until(lambda: "go on with the former certificates" in server.log_tail(), "the broken file is told")
    assert shown() == second
    assert client.exists("/")
    assert not states
    client.stop()
    client.close()


def client_properties(certificates: Certificates) -> dict[str, str]:
    """Returns the properties with which a Java client uses TLS and shows a certificate."""
    store = certificates.path("client.p12")
    run(certificates, f"openssl pkcs12 -export -inkey client.key -in client.pem -passout pass:{PASSWORD} -out {store}")
    return {
        "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
        "zookeeper.client.secure": "true",
        "zookeeper.ssl.keyStore.location": store,
        "zookeeper.ssl.keyStore.password": PASSWORD,
        "zookeeper.ssl.trustStore.location": certificates.path("ca.pem"),
    }


@pytest.mark.parametrize("version", ["3.8.8", "3.9.7"])
def test_java_clients(new_server: Callable[..., Server], certificates: Certificates, version: str) -> None:
    """Up to version 3.8, they speak only TLS 1.2, and from 3.9 on only TLS 1.3."""
    port = free_port()
    new_server(certificates.server_config(port), kind="grevy").start()
    properties = client_properties(certificates)
    main, classpath = "org.apache.zookeeper.ZooKeeperMain", server_classpath(version)
    arguments = ["-server", f"localhost:{port}", "whoami"]
    done = run_java(main, *arguments, classpath=classpath, properties=properties)
    assert "x509: CN=client" in done.stdout + done.stderr


def test_curator(new_server: Callable[..., Server], certificates: Certificates) -> None:
    port = free_port()
    new_server(certificates.server_config(port) | {"extendedTypesEnabled": "true"}, SHARED_PROPERTIES).start()
    run_checks("CuratorChecks", port, properties=client_properties(certificates))


def test_renegotiation_is_refused(new_server: Callable[..., Server], certificates: Certificates) -> None:
    """A client could keep the server busy with it."""
    port = free_port()
    server = new_server(certificates.server_config(port)).start()
    command = ["openssl", "s_client", "-tls1_2", "-connect", f"localhost:{port}"]
    command += ["-cert", certificates.path("client.pem"), "-key", certificates.path("client.key")]
    done = subprocess.run(command, input="R\nruok\n", capture_output=True, check=False, text=True, timeout=60)
    assert "RENEGOTIATING" in done.stderr + done.stdout and done.returncode != 0, done
    assert "imok" not in done.stdout
    assert server.ask("ruok") == "imok"


def test_commands_of_grevy(new_server: Callable[..., Server], certificates: Certificates) -> None:
    run(
        certificates,
        f"openssl pkcs12 -export -inkey client.key -in client.pem -passout pass:{PASSWORD} -out commands.p12",
    )
    port = free_port()
    server = new_server(certificates.server_config(port)).start()
    address = f"localhost:{port}"
    ca = {"GREVY_SERVER": address, "GREVY_CA": certificates.path("ca.pem")}
    own = {"GREVY_CERT": certificates.path("commands.p12"), "GREVY_CERT_PASSWORD": PASSWORD}
    for arguments, expected in [
        (["whoami"], "x509:CN=client"),
        (["status"], "standalone"),
        (["zkcli", "-server", address, "whoami"], "x509: CN=client"),
    ]:
        done = run_grevy(server, ca | own, *arguments)
        assert done.returncode == 0 and expected in done.stdout, done
    for environment, expected in [
        (ca, "let this client show one"),
        (ca | own | {"GREVY_SERVER": server.address}, "turn TLS off in this client"),
        ({"GREVY_SERVER": address}, "see --tls"),
    ]:
        done = run_grevy(server, environment, "whoami")
        assert done.returncode == 6 and expected in done.stderr, done


def test_shell_script_takes_the_flags_of_java(new_server: Callable[..., Server], certificates: Certificates) -> None:
    port = free_port()
    new_server(certificates.server_config(port)).start()
    flags = f"""-Dzookeeper.client.secure=true
        -Dzookeeper.ssl.keyStore.location={certificates.path("server.p12")}
        -Dzookeeper.ssl.keyStore.password={PASSWORD}
        -Dzookeeper.ssl.trustStore.location={certificates.path("ca.pem")}"""
    (certificates.folder / "zoo.cfg").write_text(f"dataDir=data\nsecureClientPort={port}\n")
    variables = {"GREVY": str(grevy_binary()), "CLIENT_JVMFLAGS": flags, "ZOOCFGDIR": str(certificates.folder)}
    for script, arguments, expected in [
        ("zkCli.sh", ["-server", f"localhost:{port}", "whoami"], "x509: CN=server"),
        ("zkServer.sh", ["status"], "Mode: standalone"),
    ]:
        done = subprocess.run(
            [REPOSITORY / "bin" / script, *arguments],
            env=os.environ | variables,
            capture_output=True,
            check=False,
            text=True,
            timeout=60,
        )
        assert done.returncode == 0 and expected in done.stdout, done
