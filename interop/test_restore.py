"""Tests backups and restores of running servers, with clients that go on meanwhile."""

import json
from collections.abc import Callable
from pathlib import Path

from kazoo.protocol.states import ZnodeStat
from kazoo.recipe.cache import TreeCache
from kazoo.security import make_acl

from harness import records
from harness.commands import run_grevy
from harness.java import run_checks
from harness.kazoos import kazoo
from harness.ports import free_port
from harness.server import JavaServer, Server, grevy_binary
from harness.waiting import wait_until
from harness.wire import Op, Wire

NewServer = Callable[[dict[str, str]], Server]


def start(new_server: NewServer) -> tuple[Server, str]:
    """Starts a server with an admin port. Returns it with the option for that port."""
    port = free_port()
    config = {
        "admin.enableServer": "true",
        "admin.serverAddress": "127.0.0.1",
        "admin.serverPort": str(port),
        "admin.rateLimiterIntervalInMS": "0",
    }
    return new_server(config).start(), f"--admin-port={port}"


def run(server: Server, *arguments: str) -> str:
    done = run_grevy(server, {}, *arguments)
    assert done.returncode == 0, f"{arguments}: {done.stdout}\n{done.stderr}"
    return done.stdout


def back_up(server: Server, port: str, folder: Path) -> str:
    file: str = json.loads(run(server, "backup", str(folder), port, "--output", "json"))["file"]
    return file


def test_clients_see_restored_data_without_a_restart(new_server: NewServer, tmp_path: Path) -> None:
    server, port = start(new_server)
    with kazoo(server) as client:
        client.create("/app/config", b"old", makepath=True)
        client.create("/app/members/me", ephemeral=True, makepath=True)
        cache = TreeCache(client, "/app")
        cache.start()
        seen: list[bytes | None] = []

        @client.DataWatch("/app/config")  # type: ignore[untyped-decorator]
        def changed(data: bytes | None, stat: ZnodeStat | None) -> None:
            seen.append(data)

        file = back_up(server, port, tmp_path)
        session = client.client_id
        client.set("/app/config", b"new")
        client.create("/app/more")
        wait_until(lambda: cache.get_data("/app/more") is not None, "the cache has the new znode")
        client.delete("/app/config")
        run(server, "restore", file, port, "--yes")
        wait_until(lambda: seen[-1] == b"old" and len(seen) > 2, f"the watch sees the old data, not {seen}")
        wait_until(lambda: cache.get_data("/app/more") is None, "the new znode leaves the cache")
        wait_until(lambda: getattr(cache.get_data("/app/config"), "data", None) == b"old", "the cache has the old data")
        assert client.exists("/app/members/me") is not None
        assert client.client_id == session


def test_java_servers_start_from_the_files_after_a_restore(new_server: NewServer, tmp_path: Path) -> None:
    """The log has a transaction that a Java server cannot apply. It begins behind that one."""
    server, port = start(new_server)
    with kazoo(server) as client:
        client.create("/a", b"x")
        # Together, they are longer than what a Java server reads at once.
        long = [f"/long-{number}" for number in range(3)]
        for path in long:
            client.create(path, bytes(900_000))
        file = back_up(server, port, tmp_path)
        client.set_acls("/a", [make_acl("world", "anyone", read=True)])
        for path in long:
            client.delete(path)
        client.create("/b")
        zxid = client.get_children("/", include_data=True)[1].pzxid
    run(server, "restore", file, port, "--yes")
    snapshots = server.data / "version-2"

    def newest() -> int:
        return max(int(path.suffix[1:], 16) for path in snapshots.glob("snapshot.*"))

    wait_until(lambda: newest() > zxid, "a snapshot follows the restore")
    server.stop()
    java = JavaServer(tmp_path / "java", data=server.data)
    try:
        java.start()
        with kazoo(java) as client:
            assert client.get("/a")[0] == b"x"
            assert client.get_acls("/a")[0][0].perms == 31
            assert client.exists("/b") is None
            assert all(client.exists(path) for path in long)
    finally:
        java.kill()


def test_java_clients_and_caches_see_restored_data(new_server: NewServer, tmp_path: Path) -> None:
    server, port = start(new_server)
    run_checks("RestoreChecks", server.port, tmp_path, grevy_binary(), port)


def test_container_in_place_of_a_persistent_znode_gets_a_warning(new_server: NewServer, tmp_path: Path) -> None:
    server, port = start(new_server)
    with kazoo(server) as client:
        client.create("/app/child", makepath=True)
        file = back_up(server, port, tmp_path)
        client.delete("/app", recursive=True)
        with Wire(server.port) as wire:
            wire.connect()
            wire.ok(Op.CREATE_CONTAINER, records.create("/app", flags=4))
        client.create("/app/child")
        done = run_grevy(server, {}, "restore", file, port, "--yes")
        assert "the backup has /app as another kind of znode" in done.stderr, done.stdout + done.stderr
