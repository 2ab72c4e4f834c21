"""Runs the pods of the Helm chart in network namespaces. This module plays Kubernetes' part: names, probes, hooks,
volumes that stay, and addresses that do not."""

import base64
import ctypes
import http.client
import itertools
import os
import re
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from .commands import kill_all
from .images import Container, Image
from .paths import REPOSITORY
from .waiting import wait_until

CHART = REPOSITORY / "packaging" / "chart"
CLONE_NEWNET = 0x40000000


def render(*values: str, file: Path | None = None, release: str = "zookeeper") -> list[dict[str, Any]]:
    """The objects that Helm makes of the chart. `file`: has more values."""
    settings = [word for value in values for word in ("--set", value)]
    settings += ["--values", str(file)] if file else []
    command = ["helm", "template", release, str(CHART), "--is-upgrade", *settings]
    made = subprocess.run(command, capture_output=True, check=True, text=True).stdout
    return [found for found in yaml.safe_load_all(made) if found]


def _ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True)


@dataclass
class Pod:
    """A running pod."""

    container: Container
    process: subprocess.Popen[bytes]
    address: str
    is_ready: bool = False


class Cluster:
    """A StatefulSet with its services."""

    def __init__(self, folder: Path, image: Image, *values: str) -> None:
        self.folder, self.image = folder, image
        self.pods: dict[int, Pod] = {}
        self.hub = f"gv{os.getpid()}"
        self.objects = render(*values)
        self.domain = self.find("StatefulSet", "zookeeper")["metadata"]["namespace"] + ".svc.cluster.local"
        self.spec = self.find("StatefulSet", "zookeeper")["spec"]["template"]["spec"]["containers"][0]
        self.addresses = itertools.count(2)
        self.hosts = folder / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        self.names = {f"/etc/{name}": folder / name for name in ["hosts", "nsswitch.conf", "resolv.conf"]}
        # No name server listens there.
        self.names["/etc/resolv.conf"].write_text("nameserver 127.0.0.1\n")
        _ip("netns", "add", self.hub)
        _ip("-n", self.hub, "link", "set", "lo", "up")
        _ip("-n", self.hub, "link", "add", "hub", "type", "bridge")
        _ip("-n", self.hub, "address", "add", "10.77.0.1/16", "dev", "hub")
        _ip("-n", self.hub, "link", "set", "hub", "up")
        self.ends = threading.Event()
        self.lock = threading.Lock()
        self.set_dns(answers=True)
        self.prober = threading.Thread(target=self._probe)
        self.prober.start()

    def find(self, kind: str, name: str) -> dict[str, Any]:
        """An object of the chart."""
        matches = (o for o in self.objects if o["kind"] == kind and o["metadata"]["name"] == name)
        return next(matches)

    def variables(self, spec: dict[str, Any]) -> dict[str, str]:
        """The environment of a container in the chart."""

        def value(variable: dict[str, Any]) -> str:
            if "value" in variable:
                return str(variable["value"])
            key = variable["valueFrom"]["secretKeyRef"]
            secret = self.find("Secret", key["name"])["data"][key["key"]]
            return base64.b64decode(secret).decode()

        found: dict[str, str] = {}
        for variable in spec["env"]:
            # Variables may name earlier ones.
            found[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda name: found[name[1]], value(variable))
        return found

    def start(self, number: int) -> None:
        """Starts a pod with a new address. Its volume stays the same."""
        network = f"{self.hub}-{number}"
        address = next(self.addresses)
        address_text = f"10.77.{address // 200}.{address % 200 + 2}"
        _ip("netns", "add", network)
        _ip("-n", self.hub, "link", "add", f"pod{number}", "type", "veth", "peer", "name", "eth0", "netns", network)
        _ip("-n", self.hub, "link", "set", f"pod{number}", "master", "hub", "up")
        _ip("-n", network, "address", "add", f"{address_text}/16", "dev", "eth0")
        _ip("-n", network, "link", "set", "eth0", "up")
        _ip("-n", network, "link", "set", "lo", "up")
        home = self.folder / f"zookeeper-{number}"
        release = home / "release"
        volumes = self.names | {"/opt/grevy/release": release}
        for name, inside in [("data", "/bitnami/zookeeper"), ("tmp", "/tmp")]:
            volumes[inside] = home / name
            volumes[inside].mkdir(parents=True, exist_ok=True)
            volumes[inside].chmod(0o777)
        release.mkdir(exist_ok=True)
        for key, text in self.find("ConfigMap", "zookeeper-release")["data"].items():
            (release / key).write_text(text)
        security = self.spec["securityContext"]
        container = Container(
            self.image,
            self.folder,
            name=f"zookeeper-{number}",
            user=f"{security['runAsUser']}:{security['runAsGroup']}",
            network=network,
            variables=self.variables(self.spec),
            volumes=volumes,
            read_only=security["readOnlyRootFilesystem"],
        )
        log = (home / "log").open("ab")
        process = container.start(self.spec["command"], stdout=log, stderr=log)
        with self.lock:
            self.pods[number] = Pod(container, process, address_text)
            self._write_hosts()

    def stop(self, *numbers: int) -> None:
        """Stops pods at the same time, as Kubernetes does: first the hook, then the signal."""
        hook = self.spec["lifecycle"]["preStop"]["exec"]["command"]
        hooks = [self.pods[number].container.popen(hook) for number in numbers]
        for waiting in hooks:
            waiting.wait(90)
        with self.lock:
            pods = {number: self.pods.pop(number) for number in numbers}
            self._write_hosts()
        for pod in pods.values():
            pod.process.terminate()
        for number, pod in pods.items():
            code = pod.process.wait(30)
            kill_all(pod.process)
            assert code == 0, f"zookeeper-{number} ended with {code}"
            self.disconnect(number)

    def kill(self, *numbers: int) -> None:
        """Ends pods without their hook, as when their machines fail."""
        for number in numbers:
            with self.lock:
                pod = self.pods.pop(number)
                self._write_hosts()
            kill_all(pod.process)
            self.disconnect(number)

    def set_dns(self, *, answers: bool) -> None:
        """Lets every lookup fail, or work. A DNS that works also tells that a name does not exist."""
        with self.lock:
            self.has_dns = answers
            # Lookups fail first and work last, so that none finds a name missing in between.
            if not answers:
                self.names["/etc/nsswitch.conf"].write_text("hosts: files dns\n")
            self._write_hosts()
            if answers:
                self.names["/etc/nsswitch.conf"].write_text("hosts: files\n")

    def disconnect(self, number: int) -> None:
        """Removes the network of a pod that has ended, so that the pod can start again."""
        # The kernel removes the link later than the namespace, unless it is told to do so now.
        _ip("-n", self.hub, "link", "delete", f"pod{number}")
        _ip("netns", "delete", f"{self.hub}-{number}")

    def run_job(self, name: str) -> None:
        """Runs a job of the chart to its end."""
        spec = self.find("Job", name)["spec"]["template"]["spec"]["containers"][0]
        ran = self.client(name, self.variables(spec)).run(*spec["command"])
        assert ran.returncode == 0, ran.stdout + ran.stderr

    def client(self, name: str = "client", variables: dict[str, str] | None = None) -> Container:
        """A container beside the pods."""
        volumes = dict(self.names)
        more = {"GREVY_SERVER": f"zookeeper.{self.domain}:2181"} | (variables or {})
        return Container(self.image, self.folder, name=name, network=self.hub, variables=more, volumes=volumes)

    def voters(self) -> int:
        """The number of servers with a vote."""
        return self.client("looker").run("grevy", "members").stdout.count(":participant")

    def await_ready(self, *numbers: int) -> None:
        """Waits until the readiness probes of pods succeed."""
        wait_until(lambda: all(self.pods[number].is_ready for number in numbers), f"{numbers} are ready", 60)

    def end(self) -> None:
        """Ends everything at once."""
        self.ends.set()
        self.prober.join()
        for number, pod in self.pods.items():
            kill_all(pod.process)
            # A test that failed may have removed this network.
            subprocess.run(["ip", "netns", "delete", f"{self.hub}-{number}"], check=False)
        _ip("netns", "delete", self.hub)

    def _write_hosts(self) -> None:
        lines = ["127.0.0.1 localhost"]
        for number, pod in self.pods.items() if self.has_dns else []:
            lines.append(f"{pod.address} zookeeper-{number}.zookeeper-headless.{self.domain} zookeeper-headless.{self.domain}")
            if pod.is_ready:
                lines.append(f"{pod.address} zookeeper.{self.domain} zookeeper")
        # Containers see this very file, so it is not replaced. Readers never see an empty one.
        text = "\n".join(lines) + "\n"
        size = self.hosts.stat().st_size
        with self.hosts.open("r+") as file:
            file.write(text.ljust(size, "\n"))

    def _probe(self) -> None:
        """Asks each pod whether it is ready, from within the cluster's network."""
        with open(f"/run/netns/{self.hub}") as network:
            # The other threads stay where they are.
            failed = ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET)
            assert not failed, os.strerror(ctypes.get_errno())
        probe = self.spec["readinessProbe"]["httpGet"]["path"]
        while not self.ends.wait(0.2):
            for pod in list(self.pods.values()):
                connection = http.client.HTTPConnection(pod.address, 8080, timeout=2)
                try:
                    connection.request("GET", probe)
                    is_ready = connection.getresponse().status == 200
                except OSError:
                    is_ready = False
                finally:
                    connection.close()
                if is_ready != pod.is_ready:
                    with self.lock:
                        pod.is_ready = is_ready
                        self._write_hosts()
