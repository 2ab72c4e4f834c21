"""Runs the scripts of the Debian package and of the image in a folder, with stand-ins for the programs that they call."""

import re
import subprocess

import pytest

from harness.paths import REPOSITORY


def packaged(root, files, script, *arguments, **variables) -> str:
    """Runs a script of `packaging` with its folders below `root`. Stand-ins print their arguments."""
    folders = r"(?<=[ =(|:<>-])(?=/(?:conf|data|bitnami|opt|etc|var|usr|run/|tmp/|docker-))"
    source = REPOSITORY / "packaging" / script
    texts = {f"own/{file.name}": file.read_text() for file in source.parent.iterdir() if file.is_file()}
    for name in ["getent", "id", "install", "chown", "update-alternatives", "deb-systemd-helper", "zkServer.sh"]:
        texts[f"usr/share/zookeeper/bin/{name}"] = f'#!/bin/sh\necho {name} "$@" "$ZOOCFGDIR/$ZOOCFG" $JVMFLAGS\n'
    for name, text in (texts | files).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(re.sub(folders, str(root), text))
        (root / name).chmod(0o755)
    variables["PATH"] = f"{root}/usr/share/zookeeper/bin:/usr/bin:/bin"
    command = [root / "own" / source.name, *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=True, timeout=60).stdout


def test_the_package_leaves_data_whose_configuration_it_does_not_know(tmp_path):
    files = {"var/lib/zookeeper/version-2/log.1": "", "usr/lib/grevy/zoo.cfg": ""}
    assert "enable" not in packaged(tmp_path, files, "debian/postinst", "configure")
    assert not (tmp_path / "var/lib/grevy").exists()


def test_bitnamis_snapshots_are_found_for_logs_in_datalog_without_its_variables(tmp_path):
    files = {"bitnami/zookeeper/data/version-2/snapshot.0": "", "datalog/version-2/log.1": "", "conf/x": ""}
    packaged(tmp_path, files, "image/entrypoint", "true", ZOO_CFG_EXTRA="a=b")
    folders = f"dataDir={tmp_path}/bitnami/zookeeper/data\ndataLogDir={tmp_path}/datalog\n"
    assert (tmp_path / "conf/zoo.cfg").read_text().startswith(folders)


def test_bitnamis_logs_may_be_in_datalog(tmp_path):
    conf = "opt/bitnami/zookeeper/conf"
    files = {"bitnami/zookeeper/data/version-2/snapshot.0": "", "datalog/version-2/log.1": "", f"{conf}/x": ""}
    packaged(tmp_path, files, "image/entrypoint", "true", ZOO_SERVER_ID="1")
    assert f"dataLogDir={tmp_path}/datalog\n" in (tmp_path / conf / "zoo.cfg").read_text()


@pytest.mark.parametrize(
    "data, variables, line",
    [
        ("bitnami/zookeeper/data", "ZOO_SERVER_ID=1 ZOO_SERVERS=a:1:2,b:1:2 ZOOKEEPER_CLIENT_PORT=3", "server.2=b:1:2"),
        ("bitnami/zookeeper/data", "ALLOW_ANONYMOUS_LOGIN=yes ZOO_CFG_EXTRA=a=b", "clientPort=2181"),
        ("bitnami/zookeeper/data", "ALLOW_ANONYMOUS_LOGIN=yes ZOO_SERVERS=server.1=a:1:2", "\nserver.1=a:1:2"),
        ("var/lib/zookeeper/data", "ZOOKEEPER_CLIENT_PORT=3 ZOO_SERVERS=server.1=a:1:2", "server.1=a:1:2"),
        ("var/lib/zookeeper/data", "ZOOKEEPER_CLIENT_PORT=3 ZOO_CFG_EXTRA=a=b", "clientPort=3"),
        ("var/lib/zookeeper/data", "ZOO_MY_ID=1", "tickTime=2000"),
    ],
)
def test_data_of_other_images_is_found_whichever_variables_are_set(tmp_path, data, variables, line):
    files = {f"{folder}/x": "" for folder in ["conf", "etc/kafka", "opt/bitnami/zookeeper/conf", f"{data}/version-2"]}
    packaged(tmp_path, files, "image/entrypoint", "true", **dict(it.split("=", 1) for it in variables.split()))
    configurations = [*tmp_path.rglob("zoo.cfg"), *tmp_path.rglob("zookeeper.properties")]
    (written,) = {it.read_text() for it in configurations}
    assert f"dataDir={tmp_path}/{data}\n" in written and line in written


def test_the_image_runs_a_users_run_sh(tmp_path):
    files = {"conf/zoo.cfg": "", "my/run.sh": "#!/bin/sh\necho mine\n"}
    assert packaged(tmp_path, files, "image/entrypoint", tmp_path / "my/run.sh") == "mine\n"


def test_the_image_keeps_zoocfgdir_and_zoocfg(tmp_path):
    told = packaged(tmp_path, {"conf/zoo.cfg": ""}, "image/entrypoint", "zkServer.sh", ZOOCFGDIR="/my", ZOOCFG="a.cfg")
    assert told == "zkServer.sh /my/a.cfg\n"


def test_the_unit_takes_the_defaults_of_debian(tmp_path):
    files = {"etc/default/zookeeper": 'ZOOCFG=/my/a.cfg\nJAVA_OPTS=-Da=1\n[ -n "$DEBUG" ] && set -x\n'}
    told = packaged(tmp_path, files, "debian/start")
    assert "start-foreground /my/a.cfg " in told and "-Da=1" in told


def pod(root, grevy: str, name: str = "zk-1", curl: str = "", nc: str = "exit 1") -> str:
    """Runs a pod without data. `grevy`, `curl` and `nc` are the scripts of these programs' stand-ins."""
    programs = "usr/share/zookeeper/bin"
    files = {
        "tmp/replicas": "3",
        f"{programs}/hostname": f"#!/bin/sh\necho {name}\n",
        f"{programs}/getent": "#!/bin/sh\necho 127.0.0.1 STREAM\n",
        f"{programs}/curl": f"#!/bin/sh\n{curl}\n",
        f"{programs}/nc": f"#!/bin/sh\n{nc}\n",
        f"{programs}/grevy": f"#!/bin/sh\n{grevy}\n",
    }
    replicas = f"{root}/tmp/replicas"
    return packaged(root, files, "image/pod", GREVY_PEERS="peers", GREVY_ENSEMBLE="ready", GREVY_REPLICAS=replicas)


def test_a_pod_gives_slow_name_servers_more_time_and_tells_the_error(tmp_path):
    grevy = """[ "$1" = members ] || exit 0
        echo "$3" >>/tmp/timeouts
        if [ "$(wc -l </tmp/timeouts)" = 7 ]; then echo 'server.2=zk-1.peers:1:2:participant;3'; exit; fi
        if [ "$3" = 20000 ]; then echo "grevy: connection refused" >&2; else echo "grevy: no answer within $3 ms" >&2; fi
        exit 6"""
    told = pod(tmp_path, grevy)
    timeouts = [int(it) for it in (tmp_path / "tmp/timeouts").read_text().split()]
    assert timeouts == [2000, 4000, 8000, 16000, 20000, 2000, 4000]
    assert "to join it: no answer within 2000 ms\n" in told and "start-foreground" in told


@pytest.mark.parametrize(
    "shown, expected",
    [("", [2000, 2000, 2000]), ("0x100000005", [2000, 4000, 8000])],
    ids=["no other has data", "another has data"],
)
def test_the_first_pod_looks_for_data_at_short_intervals_until_it_sees_some(tmp_path, shown, expected):
    grevy = """[ "$1" = members ] || exit 0
        echo "$3" >>/tmp/timeouts
        if [ "$(wc -l </tmp/timeouts)" = 3 ]; then echo 'server.1=zk-0.peers:1:2:participant;3'; exit; fi
        echo "grevy: no answer within $3 ms" >&2
        exit 6"""
    pod(tmp_path, grevy, name="zk-0", curl=f"""echo '"last_zxid": "{shown}"'""")
    assert [int(it) for it in (tmp_path / "tmp/timeouts").read_text().split()] == expected


@pytest.mark.parametrize(
    "curl, nc, expected",
    [("exit 7", '[ "$5" = 3888 ]', True), ("exit 7", "exit 1", False), ("exit 56", "exit 0", False)],
    ids=["loads", "waits", "waits behind a proxy"],
)
def test_the_first_pod_takes_a_server_that_is_still_loading_for_one_with_data(tmp_path, curl, nc, expected):
    grevy = """[ "$1" = members ] || exit 0
        [ -e /tmp/asked ] || { touch /tmp/asked; exit 6; }
        echo 'server.1=zk-0.peers:1:2:participant;3'"""
    assert ("has the data of an ensemble" in pod(tmp_path, grevy, name="zk-0", curl=curl, nc=nc)) == expected


def test_a_pod_that_waits_for_an_ensemble_stops_at_once(tmp_path):
    grevy = """[ "$1" = members ] && [ ! -e /tmp/asked ] || { echo "$1" >>/tmp/asked; exit 6; }
        touch /tmp/asked
        "$(dirname "$0")/../../../../own/before-stop" 1
        kill "$PPID"
        exec >/dev/null 2>&1
        while [ -d "/proc/$PPID" ]; do sleep 0.1; done"""
    assert pod(tmp_path, grevy) == ""
    assert (tmp_path / "tmp/asked").read_text() == ""
