"""The packages that `packaging/build` makes, installed and used."""

import filecmp
import os
import re
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from harness.certificates import Certificates
from harness.commands import kill_all
from harness.images import PACKAGES, Container, Image
from harness.paths import INTEROP
from harness.waiting import wait_until


def built(pattern: str) -> Path:
    """The newest package of a kind."""
    found = sorted(PACKAGES.glob(pattern), key=lambda file: file.stat().st_mtime)
    if not found:
        pytest.skip(f"no {pattern} in {PACKAGES}: run packaging/build")
    return found[-1]


needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts and network namespaces need root")


@needs_root
def test_the_program_needs_nothing_else(tmp_path):
    """In a root file system that has nothing but the program, a server serves."""
    tarball = built("*linux-amd64.tar.gz")
    assert tarball.stat().st_size < 8_000_000
    subprocess.run(["tar", "-xzf", tarball, "-C", tmp_path], check=True)
    [folder] = tmp_path.iterdir()
    program = folder / "bin" / "grevy"
    assert program.stat().st_size < 14 << 20
    empty = tmp_path / "empty"
    empty.mkdir()
    shutil.copy(program, empty)
    (empty / "zoo.cfg").write_text("dataDir=/data\nclientPort=0\nadmin.enableServer=false\n")
    chroot = [shutil.which("chroot") or "/usr/sbin/chroot", str(empty), "/grevy"]
    server = subprocess.Popen([*chroot, "server", "/zoo.cfg"], env={})
    try:
        port = wait_until((empty / "data/client.port").exists, "it serves") and (empty / "data/client.port").read_text()
        address = f"127.0.0.1:{port.strip()}"
        subprocess.run([*chroot, "create", "/a", "--server", address], env={}, check=True)
    finally:
        server.terminate()
        assert server.wait(30) == 0


@needs_root
def test_the_scripts_of_the_tarball_work_where_it_is_unpacked(tmp_path):
    subprocess.run(["tar", "-xzf", built("*linux-amd64.tar.gz"), "-C", tmp_path], check=True)
    [folder] = tmp_path.iterdir()
    (folder / "conf/zoo.cfg").write_text(f"dataDir={tmp_path}/data\nclientPort=0\nadmin.enableServer=false\n")
    script = [folder / "bin/zkServer.sh"]
    started = subprocess.run([*script, "start"], capture_output=True, text=True, check=False)
    assert "STARTED" in started.stdout, started.stderr
    assert "STOPPED" in subprocess.run([*script, "stop"], capture_output=True, text=True, check=False).stdout


# `.ci/run` builds these packages while the other tests wait, and has them only then.
@pytest.mark.alone
@pytest.mark.skipif(not shutil.which("qemu-aarch64"), reason="needs Debian's qemu-user")
def test_packages_for_arm64_have_a_program_that_serves(tmp_path):
    subprocess.run(["tar", "-xzf", built("*linux-arm64.tar.gz"), "-C", tmp_path], check=True)
    [folder] = tmp_path.iterdir()
    program = folder / "bin/grevy"
    package = built("*_arm64.deb")
    kind = subprocess.run(["dpkg-deb", "--field", package, "Architecture"], capture_output=True, text=True, check=True)
    assert kind.stdout == "arm64\n"
    subprocess.run(["dpkg-deb", "--extract", package, tmp_path / "system"], check=True)
    assert filecmp.cmp(tmp_path / "system/usr/bin/grevy", program, shallow=False)
    config = tmp_path / "zoo.cfg"
    config.write_text(f"dataDir={tmp_path}/data\nclientPort=0\nadmin.enableServer=false\n")
    server = subprocess.Popen(["qemu-aarch64", program, "server", config])
    try:
        client = [sys.executable, INTEROP / "smoke.py", tmp_path / "data/client.port"]
        subprocess.run(client, check=True)
    finally:
        server.terminate()
        assert server.wait(30) == 0


@pytest.fixture
def container(tmp_path):
    """Makes containers in a network of their own. Their processes end with the test."""
    image = Image.unpack(built("*image-amd64.tar"))
    network = f"grevy-{os.getpid()}"
    subprocess.run(["ip", "netns", "add", network], check=True)
    subprocess.run(["ip", "-n", network, "link", "set", "lo", "up"], check=True)
    started: list[subprocess.Popen] = []

    def make(**more) -> tuple[Container, subprocess.Popen]:
        # Kubernetes calls the arguments of an image `args`, and `command` replaces the entrypoint.
        arguments, command = more.pop("arguments", []), more.pop("command", [])
        made = Container(image, tmp_path, network=network, **more)
        log = (tmp_path / "log").open("ab")
        started.append(made.start(command or image.command(arguments), stdout=log, stderr=log))
        return made, started[-1]

    yield make
    for process in started:
        kill_all(process)
    subprocess.run(["ip", "netns", "delete", network], check=True)


def await_ok(container: Container, port: int = 2181) -> None:
    """Waits until the server in a container is healthy."""
    word = f"echo ruok | nc -w 2 localhost {port}"
    wait_until(lambda: "imok" in container.run("bash", "-c", word).stdout, "it is healthy", interval=0.2)


def await_served(container: Container, port: int = 2181) -> None:
    """Waits until the server in a container serves. It may have no four-letter words."""
    command = ["grevy", "ls", "/", "--server", f"localhost:{port}"]
    wait_until(lambda: container.run(*command).returncode == 0, "it serves", interval=0.2)


@needs_root
def test_the_image_takes_the_place_of_the_official_one(container):
    made, server = container(
        variables={
            "ZOO_MY_ID": "7",
            "ZOO_SERVERS": "server.7=localhost:2888:3888;2181",
            "ZOO_4LW_COMMANDS_WHITELIST": "*",
            "ZOO_CFG_EXTRA": "snapCount=4711 minSessionTimeout=5000",
            "ZOO_LOG4J_PROP": "WARN,CONSOLE",
        }
    )
    await_ok(made)
    written = made.run("cat", "/conf/zoo.cfg", "/data/myid").stdout
    assert written.splitlines()[-1] == "7"
    for line in ["dataDir=/data", "dataLogDir=/datalog", "snapCount=4711", "server.7=localhost:2888:3888;2181"]:
        assert line in written, written
    # Manifests of others run these.
    assert "zookeeper" in made.run("./bin/zkCli.sh", "ls", "/").stdout
    assert "Mode: standalone" in made.run("zkServer.sh", "status").stdout
    assert "uid=1000(zookeeper) gid=1000(zookeeper)" in made.run("id", "zookeeper").stdout
    assert "Uid:\t1000" in Path(f"/proc/{server.pid}/status").read_text()
    server.terminate()
    assert server.wait(30) == 0


@needs_root
@pytest.mark.parametrize("stray", ["ZOOKEEPER_CLIENT_PORT=2181", "ALLOW_ANONYMOUS_LOGIN=yes", "ZOO_SERVER_ID=1"])
def test_variables_of_other_images_do_not_hide_data(container, tmp_path, stray):
    """The official image ignores them, so many compose files still have them."""
    volumes = {"/data": tmp_path / "data", "/datalog": tmp_path / "datalog"}
    for volume in volumes.values():
        volume.mkdir()
    made, server = container(name="old", volumes=volumes)
    await_served(made)
    made.run("grevy", "create", "/kept")
    server.terminate()
    assert server.wait(30) == 0
    made, server = container(name="new", volumes=volumes, variables=dict([stray.split("=")]))
    await_served(made)
    assert "kept" in made.run("grevy", "ls", "/").stdout
    server.terminate()
    assert server.wait(30) == 0
    # Its own variables count for more.
    servers = "server.2=localhost:2888:3888;2282"
    made, _ = container(name="member", variables={"ZOO_MY_ID": "2", "ZOO_SERVERS": servers} | dict([stray.split("=")]))
    await_served(made, 2282)


@needs_root
def test_the_first_znodes_belong_to_bitnamis_users(container):
    variables = {"ZOO_ENABLE_AUTH": "yes", "ZOO_SERVER_USERS": "ann,bob", "ZOO_SERVER_PASSWORDS": "one,two"}
    made, _ = container(variables=variables)
    await_ok(made)

    def lists() -> set[str]:
        ann = ["env", "GREVY_SASL=ann:one", "grevy"]
        return {made.run(*ann, "getAcl", path).stdout for path in ["/", "/zookeeper", "/zookeeper/quota"]}

    wait_until(lambda: all("sasl" in found for found in lists()), "they have lists", interval=0.2)
    [found] = lists()
    assert "sasl:ann:" in found and "sasl:bob:" in found and "world" not in found
    assert made.run("grevy", "create", "/a").returncode == 5
    assert made.run("env", "GREVY_SASL=bob:two", "grevy", "create", "/a").returncode == 0


@needs_root
def test_the_image_takes_bitnamis_variables(container, tmp_path):
    volume = tmp_path / "volume"
    volume.mkdir(mode=0o777)
    volume.chmod(0o777)
    password = tmp_path / "password"
    password.write_text("secret")
    certificates = tmp_path / "certificates"
    Certificates(certificates)
    for file in certificates.iterdir():
        file.chmod(0o644)
    made, _ = container(
        user="1001:0",
        arguments=["/opt/bitnami/scripts/zookeeper/run.sh"],
        volumes={"/bitnami/zookeeper": volume, "/run/password": password, "/certificates": certificates},
        variables={
            "ALLOW_ANONYMOUS_LOGIN": "yes",
            "ZOO_SERVER_ID": "3",
            "ZOO_PORT_NUMBER": "2281",
            "ZOO_TICK_TIME": "1500",
            "ZOO_CFG_jute_maxbuffer": "2000000",
            "ZOO_ENABLE_AUTH": "yes",
            "ZOO_SERVER_USERS": "ann,bob",
            "ZOO_SERVER_PASSWORDS": "one,two",
            "ZOO_CLIENT_USER": "ann",
            "ZOO_CLIENT_PASSWORD_FILE": "/run/password",
            "ZOO_TLS_CLIENT_ENABLE": "true",
            "ZOO_TLS_CLIENT_KEYSTORE_FILE": "/certificates/server.p12",
            "ZOO_TLS_CLIENT_KEYSTORE_PASSWORD": "secret",
            "ZOO_TLS_CLIENT_TRUSTSTORE_FILE": "/certificates/ca.pem",
        },
    )
    await_ok(made, 2281)
    # Manifests of others have these as probes.
    assert "Mode: standalone" in made.run("zkServer.sh", "status").stdout
    assert made.run("curl", "--fail", "localhost:8080/commands/ruok").returncode == 0
    assert made.run("/opt/bitnami/scripts/zookeeper/healthcheck.sh").returncode == 0
    conf = "/opt/bitnami/zookeeper/conf"
    written = made.run("cat", f"{conf}/zoo.cfg", f"{conf}/zoo_jaas.conf").stdout
    for line in ["tickTime=1500", "jute.maxbuffer=2000000", 'user_bob="two"', 'password="secret"']:
        assert line in written, written
    assert (volume / "data/myid").read_text() == "3\n"
    assert (volume / "data/version-2").exists()


@needs_root
def test_the_data_goes_to_a_volume_at_bitnamis_place(container, tmp_path):
    """Elsewhere, it would be lost with the container."""
    volume = tmp_path / "volume"
    volume.mkdir()
    os.chown(volume, 1001, 0)
    made, _ = container(user="1001:0", volumes={"/bitnami/zookeeper": volume})
    await_ok(made)
    assert (volume / "data/version-2").exists()


@needs_root
def test_the_image_takes_confluents_variables(container, tmp_path):
    """Confluent's chart runs the start script in place of the entrypoint."""
    volume = tmp_path / "volume"
    volume.mkdir()
    made, _ = container(
        volumes={"/var/lib/zookeeper/data": volume},
        command=["/etc/confluent/docker/run"],
        variables={
            "ZOOKEEPER_CLIENT_PORT": "22181",
            "ZOOKEEPER_SERVER_ID": "1",
            "ZOOKEEPER_SNAP_COUNT": "5000",
            "ZOOKEEPER_AUTOPURGE_SNAP_RETAIN_COUNT": "5",
            "ZOOKEEPER_ADMIN_ENABLE_SERVER": "false",
            "KAFKA_OPTS": "-Dzookeeper.4lw.commands.whitelist=* -Xmx1g",
        },
    )
    await_ok(made, 22181)
    written = made.run("cat", "/etc/kafka/zookeeper.properties").stdout
    for line in ["snapCount=5000", "autopurge.snapRetainCount=5", "admin.enableServer=false"]:
        assert line in written, written
    assert "Mode: standalone" in made.run("zkServer.sh", "status").stdout
    assert made.run("zookeeper-shell", "localhost:22181", "create", "/a").returncode == 0
    # The log has no volume of its own here.
    assert list(volume.glob("version-2/log.*"))
    assert made.run("cub", "zk-ready", "localhost:22181", "10").returncode == 0
    assert made.run("cub", "zk-ready", "localhost:22182", "1").returncode == 1


@pytest.fixture
def packages(tmp_path):
    """A folder with Debian's own packages, and Grevy's."""
    folder = tmp_path / "packages"
    folder.mkdir()
    subprocess.run(["apt-get", "download", "-qq", "zookeeper", "adduser"], cwd=folder, check=True)
    shutil.copy(built("grevy_*_amd64.deb"), folder / "grevy.deb")
    return folder


def run_in(made: Container, script: str) -> str:
    """Runs a script beside the packages, and returns all that it prints."""
    ran = made.run("bash", "-ec", f"exec 2>&1; cd /packages; export DEBIAN_FRONTEND=noninteractive; {script}")
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


@needs_root
def test_the_debian_package_does_not_guess_which_configuration_was_in_use(container, packages):
    """With a wrong one, a server may start alone and with empty data."""
    made, _ = container(arguments=["sleep", "600"], volumes={"/packages": packages})
    run_in(made, "dpkg -i --force-depends adduser*.deb zookeeper*.deb")
    run_in(made, "cp -r /etc/zookeeper/conf_example /etc/zookeeper/mine")
    run_in(made, "echo dataDir=/var/lib/zookeeper >/etc/zookeeper/mine/zoo.cfg; echo 5 >/etc/zookeeper/mine/myid")
    told = run_in(made, "dpkg -i grevy.deb")
    assert "/etc/zookeeper/mine/zoo.cfg" in told and "/etc/zookeeper/conf_example/zoo.cfg" in told
    run_in(made, "test ! -e /etc/zookeeper/conf")
    run_in(made, "cp -rL /etc/zookeeper/mine/. /etc/zookeeper/grevy; dpkg-reconfigure grevy")
    assert run_in(made, "cat /etc/zookeeper/conf/zoo.cfg /var/lib/grevy/myid") == "dataDir=/var/lib/grevy\n5\n"
    # Back to ZooKeeper, with another configuration, and to Grevy again.
    run_in(made, "dpkg --remove grevy; dpkg -i --force-depends zookeeper*.deb")
    run_in(made, "echo dataDir=/data >/etc/zookeeper/conf_example/zoo.cfg")
    assert "/etc/zookeeper/conf_example/zoo.cfg" in run_in(made, "dpkg -i grevy.deb")
    run_in(made, "touch /etc/zookeeper/grevy/zoo.cfg; dpkg-reconfigure grevy")
    assert run_in(made, "cat /etc/zookeeper/conf/zoo.cfg /var/lib/grevy/myid") == "dataDir=/var/lib/grevy\n5\n"


@needs_root
def test_the_way_back_gives_zookeeper_the_configuration(container, packages):
    made, _ = container(arguments=["sleep", "600"], volumes={"/packages": packages})
    run_in(made, "dpkg -i grevy.deb")
    told = run_in(made, "dpkg --remove grevy; dpkg -i --force-depends adduser*.deb zookeeper*.deb")
    run_in(made, told.split("run: ")[1].splitlines()[0])
    assert run_in(made, "grep ^dataDir /etc/zookeeper/conf/zoo.cfg") == "dataDir=/var/lib/grevy\n"


@needs_root
def test_the_debian_package_takes_over_what_is_there(container, packages, tmp_path):
    """Debian's own package is replaced, and purged later. Its configuration and data live on."""
    place = tmp_path / "notify"
    place.mkdir()
    place.chmod(0o777)
    variables = {"NOTIFY_SOCKET": "/notify/socket"}
    # The entrypoint of the image has no part in this.
    made, _ = container(arguments=["sleep", "600"], volumes={"/packages": packages, "/notify": place}, variables=variables)

    def run(script: str) -> str:
        return run_in(made, script)

    # The image has the user already, which Debian's package would make.
    run("dpkg -i --force-depends adduser*.deb zookeeper*.deb")
    run(
        "sed -i s,/tmp/zookeeper,/var/lib/zookeeper, /etc/zookeeper/conf/zoo.cfg;"
        "echo maxClientCnxns=77 >>/etc/zookeeper/conf/zoo.cfg;"
        "mkdir -p /var/lib/zookeeper/version-2; echo 5 >/var/lib/zookeeper/myid"
    )
    run("dpkg -i grevy.deb")
    assert "maxClientCnxns=77" in run("cat /etc/zookeeper/conf/zoo.cfg")
    run("dpkg --purge zookeeper")
    assert run("cat /var/lib/grevy/myid") == "5\n"

    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    manager.bind(str(place / "socket"))
    manager.settimeout(30)
    (place / "socket").chmod(0o777)
    server = made.popen(["/usr/lib/grevy/start"])
    try:
        while b"READY=1" not in manager.recv(4096):
            pass
        assert "dataDir=/var/lib/grevy" in run("cat /etc/zookeeper/conf/zoo.cfg")
        run("grevy create /a")
    finally:
        server.terminate()
        assert server.wait(30) == 0
    run("dpkg --remove grevy")
    assert run("ls /var/lib/grevy/version-2 | grep -c ^log") == "1\n"
    run("dpkg -i grevy.deb && dpkg --purge grevy")
    assert "maxClientCnxns=77" in run("cat /etc/zookeeper/grevy/zoo.cfg")


def test_the_unit_is_valid_and_hardened(tmp_path):
    """systemd accepts every line, and finds the service well protected."""
    if not shutil.which("systemd-analyze"):
        pytest.skip("no systemd-analyze")
    subprocess.run(["dpkg-deb", "-x", built("grevy_*_amd64.deb"), tmp_path], check=True)
    unit = tmp_path / "lib/systemd/system/grevy.service"
    # The program is not installed on this machine.
    unit.write_text(unit.read_text().replace("/usr/lib/grevy/start", "/bin/true"))
    checked = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True, check=False)
    assert "grevy.service" not in checked.stderr, checked.stderr
    command = ["systemd-analyze", "security", "--offline=true", "--no-pager", unit]
    told = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    exposure = re.search(r"exposure level for grevy.service: ([0-9.]+)", told)
    assert exposure and float(exposure[1]) < 3, told
