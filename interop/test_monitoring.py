"""Metrics for Prometheus: its own tool reads them, and they have the names and labels of the Java server's."""

import json
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Callable
from pathlib import Path

import pytest

from harness import records
from harness.ensemble import Ensemble
from harness.once import alone
from harness.paths import REPOSITORY, WORK
from harness.ports import free_port
from harness.server import Server
from harness.wire import Op, Wire


@pytest.fixture(scope="module")
@alone("prometheus")
def promtool() -> Path:
    """Returns Prometheus' tool, from Debian's package if it is not installed."""
    if found := shutil.which("promtool"):
        return Path(found)
    folder = WORK / "prometheus"
    tool = folder / "usr/bin/promtool"
    if not tool.exists():
        folder.mkdir(parents=True, exist_ok=True)
        if shutil.which("apt-get") is None:
            pytest.skip("promtool is not installed")
        fetched = subprocess.run(["apt-get", "download", "prometheus"], cwd=folder, capture_output=True, check=False)
        packages = list(folder.glob("prometheus_*.deb"))
        if fetched.returncode != 0 or not packages:
            pytest.skip("promtool is not installed, and Debian's package cannot be fetched")
        subprocess.run(["dpkg", "-x", packages[0], folder], check=True)
    return tool


def test_the_leader_of_another_namespace_silences_no_alert(promtool: Path, tmp_path: Path) -> None:
    series = [("quorum_size", "staging"), ("leader_uptime", "staging"), ("quorum_size", "production")]
    alert = 'ALERTS{alertname="ZooKeeperNoLeader", alertstate="firing", job="zookeeper", namespace="production", severity="critical"}'
    case = {
        "interval": "1m",
        "input_series": [
            {"series": f'{name}{{job="zookeeper", namespace="{place}"}}', "values": "3x5"} for name, place in series
        ],
        "promql_expr_test": [{"expr": "ALERTS", "eval_time": "5m", "exp_samples": [{"labels": alert, "value": 1}]}],
    }
    file = tmp_path / "test.yml"
    file.write_text(json.dumps({"rule_files": [str(REPOSITORY / "monitoring/alerts.yml")], "tests": [case]}))
    done = subprocess.run([promtool, "test", "rules", file], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_alerts_are_valid(promtool: Path) -> None:
    alerts = REPOSITORY / "monitoring/alerts.yml"
    done = subprocess.run([promtool, "check", "rules", alerts], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_prometheus_understands_the_metrics(new_server: Callable[..., Server], promtool: Path) -> None:
    admin = free_port()
    server = new_server(config={"admin.enableServer": "true", "admin.serverPort": str(admin)}).start()
    if server.kind != "grevy":
        pytest.skip("the Java server has its metrics on another port")
    with urllib.request.urlopen(f"http://127.0.0.1:{admin}/metrics", timeout=10) as answer:
        metrics = answer.read()
    done = subprocess.run([promtool, "check", "metrics"], input=metrics, capture_output=True, check=False)
    # 3 means that names do not follow Prometheus' taste, such as ZooKeeper's counters without "_total".
    assert done.returncode in (0, 3), done.stderr.decode()


PROVIDER = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
LOCAL = ("jvm_", "process_")
"""Metrics of the process. The values of their labels name parts of the JVM."""

EXCEPTIONS = {
    "write_per_namespace": "Each server counts the writes of its own clients, so that the sum over all servers is right.",
}
"""Names that some Java servers of an ensemble have and ours lack, as regular expressions, with the reasons."""


def series(port: int) -> set[str]:
    """Returns all names in a server's metrics, with their labels."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as answer:
        lines = answer.read().decode().splitlines()
    # Java's client library ends each list of labels with a comma.
    names = {line.rsplit(" ", 1)[0].replace(",}", "}") for line in lines if line and not line.startswith("#")}
    return {re.sub(r'="[^"]*"', "", name) if name.startswith(LOCAL) else name for name in names}


def work(port: int) -> None:
    """Sends a few requests of each kind, so that metrics with a label have values."""
    with Wire(port) as client:
        client.connect(timeout=30_000)
        client.ok(Op.CREATE, records.create("/app", b"x"))
        client.ok(Op.CREATE, records.create("/zookeeper/quota/app"))
        limits = b"count=1000,bytes=100000"
        client.ok(Op.CREATE, records.create("/zookeeper/quota/app/zookeeper_limits", limits))
        client.ok(Op.CREATE, records.create("/zookeeper/quota/app/zookeeper_stats", b"count=1,bytes=1"))
        client.ok(Op.GET_DATA, records.path_and_watch("/app", True))
        client.ok(Op.SET_DATA, records.set_data("/app", b"y"))
        client.ok(Op.CREATE, records.create("/app/child"))
        client.ok(Op.GET_CHILDREN, records.path_and_watch("/app", True))
        client.ok(Op.DELETE, records.path_and_version("/app/child"))


@pytest.mark.parametrize("size", [1, 3])
def test_every_metric_of_the_java_server_is_there(new_server: Callable[..., Server], size: int) -> None:
    theirs, mine = (metrics_after_work(new_server, kind, size) for kind in ("java", new_server.kind))
    # A server that runs alone has everything.
    exceptions = EXCEPTIONS if size > 1 else {}
    for sid in theirs:
        missing = {name for name in theirs[sid] - mine[sid] if not any(re.match(known, name) for known in exceptions)}
        assert not missing, f"server {sid} of {size} lacks {', '.join(sorted(missing))}"


def metrics_after_work(new_server: Callable[..., Server], kind: str, size: int) -> dict[int, set[str]]:
    """Starts a server, or an ensemble led by server 2, and returns the names of each server's metrics."""

    def launch(*args: object, name: str, **more: object) -> Server:
        # Both ensembles are in the folder of one test.
        return new_server(*args, name=f"{kind}-{name}", **more)

    ports = {sid: free_port() for sid in range(1, size + 1)}
    configs = {
        sid: {"metricsProvider.className": PROVIDER, "metricsProvider.httpPort": str(port)}
        for sid, port in ports.items()
    }
    if size == 1:
        work(launch(configs[1], kind=kind, name="alone").start().port)
    else:
        ensemble = Ensemble(launch, [kind] * size)
        for sid in ensemble.ids:
            ensemble[sid].config |= configs[sid]
        ensemble.start_led_by(2)
        work(ensemble[1].port)
        ensemble.await_same()
    return {sid: series(port) for sid, port in ports.items()}
