"""Command-line options, and the servers that tests ask for."""

import shutil
import os
import re

import pytest

from harness.ensemble import Ensemble
from harness.evidence import describe
from harness.network import Network
from harness.paths import RUNS
from harness.server import KINDS, JavaServer


def pytest_addoption(parser):
    parser.addoption("--server", choices=sorted(KINDS), default="grevy", help="which server to test")
    parser.addoption("--seed", type=int, default=None, help="differential: run this one sequence")
    parser.addoption("--sequences", type=int, default=None, help="differential: how many sequences a profile")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    """Starts the lengthy tests first, so that no worker is left alone with one at the end.

    With `--dist worksteal`, each worker begins with an equal slice of the list, and steals from the end of others.
    """
    workers = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    if workers == 1:
        return
    lengthy = [item for item in items if item.get_closest_marker("lengthy")]
    ordered = [item for item in items if item not in lengthy]
    start = 0
    for worker in range(workers):
        ordered[start:start] = lengthy[worker::workers]
        start += (len(items) - start) // (workers - worker)
    items[:] = ordered


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    required = os.environ.get("INTEROP_REQUIRED")
    if report.skipped and required and re.search(required, str(report.longrepr)):
        report.outcome = "failed"
        report.longrepr = f"{report.longrepr}, and INTEROP_REQUIRED does not allow this"
    if report.failed:
        item.session.interop_failed = True
        item.interop_failed = True
        for launcher in getattr(item, "interop_launchers", []):
            report.sections.append(("servers' files kept in", str(launcher.folder)))
            # A server that replaces another one has its folder and its log.
            for server in {server.folder: server for server in launcher.servers}.values():
                report.sections.append((f"server {server.folder.name}", describe(server)))
    return report


class Launcher:
    """Makes the servers of one test, each in its own folder, and stops them at the end."""

    def __init__(self, folder, kind):
        self.folder = folder
        self.kind = kind
        self.servers = []

    def __call__(self, config=None, properties=None, *, kind=None, name=None, **more):
        """Returns a new server that is not yet started: of the kind under test, or of `kind`."""
        kind = kind or self.kind
        folder = self.folder / (name or f"{kind}-{len(self.servers) + 1}")
        server = KINDS[kind](folder, config, properties, **more)
        self.servers.append(server)
        return server

    def java(self, *args, **more) -> JavaServer:
        """Returns a new Java server, whichever kind is under test."""
        return self(*args, kind="java", **more)

    def end(self):
        for server in self.servers:
            if server.alive():
                server.kill()


def _launcher(request):
    name = re.sub(r"[^\w.-]+", "_", request.node.nodeid)[-120:]
    folder = RUNS / str(os.getpid()) / name
    # Two tests at a time may come in any order, so the servers of a module may be needed again after they were stopped.
    while folder.exists():
        folder = folder.with_name(f"{folder.name}-again")
    folder.mkdir(parents=True)
    launcher = Launcher(folder, request.config.getoption("--server"))
    launchers = getattr(request.node, "interop_launchers", [])
    request.node.interop_launchers = [*launchers, launcher]
    yield launcher
    launcher.end()
    failed = request.session.interop_failed if request.scope != "function" else request.node.interop_failed
    if not failed:
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def new_server(request):
    """Makes servers for one test. They are stopped after it, and their files are removed unless the test failed."""
    request.node.interop_failed = False
    yield from _launcher(request)


@pytest.fixture
def new_ensemble(new_server):
    """Makes ensembles for one test. They are stopped after it."""
    return lambda *kinds, **more: Ensemble(new_server, kinds, **more)


@pytest.fixture
def network():
    """Network links between the servers of one test's ensembles."""
    links = Network()
    yield links
    links.end()


@pytest.fixture(scope="module")
def new_module_server(request):
    """Like `new_server`, but for servers that all tests of a module share."""
    yield from _launcher(request)


@pytest.fixture(scope="module")
def server(new_module_server):
    """A running server of the kind under test. All tests of a module share it, so they must not stop it."""
    return new_module_server(name="shared", properties=SHARED_PROPERTIES).start()


SHARED_PROPERTIES = {
    "zookeeper.extendedTypesEnabled": "true",
    # The server deletes containers and expired TTL nodes at its next check. Check often, so that a test can wait
    # for it.
    "znode.container.checkIntervalMs": "500",
}


def pytest_sessionstart(session):
    session.interop_failed = False
