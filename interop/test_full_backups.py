"""Backups and restores on disks that are full."""

import json
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.commands import run_grevy
from harness.disks import Tmpfs
from harness.kazoos import kazoo
from harness.ports import free_port
from harness.server import Server

NewServer = Callable[[dict[str, str]], Server]


@pytest.mark.parametrize("log", [[], ["--no-log"]], ids=["with the log", "without the log"])
def test_full_disk_spoils_no_backup(new_server: NewServer, tmp_path: Path, log: list[str]) -> None:
    """The message names the disk, nothing half stays, and older backups are as before."""
    config = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": str(free_port())}
    server = new_server(config | {"admin.rateLimiterIntervalInMS": "0"}).start()
    port = f"--admin-port={config['admin.serverPort']}"
    with Tmpfs(tmp_path / "backups") as disk, kazoo(server) as client:
        folder = str(disk.folder)

        def files() -> dict[str, bytes]:
            found = (file for file in disk.folder.rglob("*") if file.is_file())
            return {str(file): file.read_bytes() for file in found}

        client.create("/a", b"old")
        # Old backups must stay even if they are to be replaced.
        command = ["backup", folder, port, "--keep=1", *log]
        first = run_grevy(server, {}, *command)
        assert first.returncode == 0, first.stderr
        before = files()
        for number in range(5):
            client.create(f"/a/{number}", os.urandom(400_000))
        failed = run_grevy(server, {}, *command)
        assert failed.returncode == 2, failed.stdout + failed.stderr
        assert folder in failed.stderr and "No space left on device" in failed.stderr, failed.stderr
        assert "make room" in failed.stderr, failed.stderr
        assert files() == before
        [backup] = [file for file in before if "/snapshot." in file]
        dry = run_grevy(server, {}, "restore", backup, port, "--dry-run")
        assert dry.returncode == 0 and "5 znodes would be deleted" in dry.stdout, dry.stdout + dry.stderr
        disk.make_room()
        after = run_grevy(server, {}, *command)
        assert after.returncode == 0, after.stderr
        assert "deleted" in after.stdout


def test_restore_without_room_for_its_versions_is_refused(new_server: NewServer, tmp_path: Path) -> None:
    """Each znode comes back by a create and a set, so the changes take twice as much as the paths: 20 MB."""
    config = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": str(free_port())}
    port = f"--admin-port={config['admin.serverPort']}"
    with Tmpfs(tmp_path / "logs", "200m") as disk:
        more = {"admin.rateLimiterIntervalInMS": "0", "dataLogDir": str(disk.folder / "logs"), "preAllocSize": "64"}
        server = new_server(config | more).start()
        with kazoo(server) as client:
            paths = [f"/{number:020000}" for number in range(500)]
            for path in paths:
                client.set(client.create(path), b"x")
            made = run_grevy(server, {}, "backup", str(tmp_path), port, "--no-log", "--output", "json")
            assert made.returncode == 0, made.stderr
            for path in paths:
                client.delete(path)
            filler = disk.fill()
            os.truncate(filler, filler.stat().st_size - 18_000_000)
            refused = run_grevy(server, {}, "restore", json.loads(made.stdout)["file"], port, "--yes")
            assert refused.returncode != 0 and "the changes need more" in refused.stderr, refused.stderr
            client.create("/after")
        server.kill()
