"""Members that are restored from files, beside servers with other data."""

import shutil
import subprocess

import pytest

from harness import logs
from harness.contents import open_session
from harness.ports import free_port
from harness.waiting import wait_until
from test_ensemble_scenes import CONFIG, create, names
from test_restore import back_up

KEEPS_OUT = "this server has data, and its ensemble has other data"


@pytest.fixture
def ensemble(new_ensemble):
    """Three servers that all have `/early-0`."""
    ensemble = new_ensemble("grevy", "grevy", "grevy", config=CONFIG)
    ensemble[1].config |= {"admin.enableServer": "true", "admin.serverPort": str(free_port())}
    write(ensemble.start_led_by(3), 1, "/early")
    ensemble.await_same_on_disk()
    return ensemble


@pytest.fixture
def backup(ensemble, tmp_path):
    """A folder with only a snapshot."""
    file = back_up(ensemble[1], f"--admin-port={ensemble[1].config['admin.serverPort']}", tmp_path)
    folder = tmp_path / "backup"
    folder.mkdir()
    shutil.copy(file, folder)
    return folder


def write(ensemble, sid, prefix):
    with open_session(ensemble.port(sid)) as client:
        create(client, prefix, 1)


def files(server):
    return server.data / "version-2"


def put_back(folder, server):
    shutil.rmtree(files(server))
    shutil.copytree(folder, files(server))


def begin_anew_without_first(ensemble):
    for sid in (2, 3):
        shutil.rmtree(files(ensemble[sid]))
    ensemble.start(2, 3)


def test_a_restored_and_a_lagging_server_wait_for_the_third(ensemble, backup):
    ensemble.kill(2)
    write(ensemble, 1, "/acknowledged")
    ensemble.kill(1, 3)
    put_back(backup, ensemble[1])
    ensemble.spawn(1, 2)
    ensemble.await_log(1, "grevy continue")
    ensemble.start(3).await_same()
    assert names(ensemble.port(1)) == {"early-0", "acknowledged-0"}


def test_an_ensemble_with_only_sessions_makes_way_for_a_shorter_backup(ensemble, backup):
    ensemble.kill(1, 2, 3)
    put_back(backup, ensemble[1])
    begin_anew_without_first(ensemble)
    for _ in range(10):
        ensemble.await_same(2, 3)
    ensemble.start(1).await_same()
    assert names(ensemble.port(2)) == {"early-0"}


def test_a_backup_beats_a_server_with_only_sessions_after_the_third_is_given_up(ensemble, backup):
    ensemble.kill(1, 2, 3)
    put_back(backup, ensemble[1])
    begin_anew_without_first(ensemble)
    ensemble.kill(2, 3)
    ensemble.start(2, 3).kill(2, 3)
    ensemble.spawn(1, 2)
    ensemble.await_log(1, "grevy continue")
    command = [ensemble[1].binary(), "continue", "--without", "3", "--yes", ensemble[1].data]
    wait_until(lambda: subprocess.run(command, timeout=60, check=False).returncode == 0, "server 1 goes on")
    ensemble.await_same(1, 2)
    assert names(ensemble.port(2)) == {"early-0"}


def test_a_restored_copy_keeps_out_of_a_new_ensemble_with_data(ensemble, tmp_path):
    ensemble.kill(1, 2, 3)
    put_back(shutil.copytree(files(ensemble[1]), tmp_path / "copy"), ensemble[1])
    begin_anew_without_first(ensemble)
    write(ensemble, 2, "/new")
    ensemble.spawn(1)
    ensemble.await_log(1, KEEPS_OUT)


def test_a_server_that_votes_without_its_logs_beats_no_longer_history(ensemble):
    ensemble.kill(1, 2, 3)
    ensemble.start(1, 3).kill(1, 3)
    logs.newest(ensemble[1].data).unlink()
    ensemble[1].config["grevy.acceptLostMark"] = "true"
    ensemble.start(1, 2).await_same(1, 2)
    assert names(ensemble.port(1)) == {"early-0"}


def test_a_server_that_was_forgotten_in_a_restore_keeps_out(ensemble, tmp_path):
    for sid in (1, 2):
        ensemble.stop(sid)
        shutil.copytree(files(ensemble[sid]), tmp_path / f"copy-{sid}")
    ensemble.kill(3)
    for _ in range(5):
        ensemble.start(1, 2, 3).kill(1, 2, 3)
    for sid in (1, 2):
        put_back(tmp_path / f"copy-{sid}", ensemble[sid])
    write(ensemble.start(1, 2), 1, "/new")
    ensemble.spawn(3)
    ensemble.await_log(3, KEEPS_OUT)
    wait_until(lambda: "takes no part" in ensemble[3].ask("srvr"), "server 3 explains its state")
    assert names(ensemble.port(1)) == {"early-0", "new-0"}
