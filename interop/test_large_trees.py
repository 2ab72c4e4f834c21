"""Servers whose memory has no room for a second tree."""

import http.client
import random
import re
import shutil
import subprocess
import urllib.request

import pytest

from harness import fourletter, records
from harness.commands import run_grevy
from harness.disks import Shim
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op
from test_memory import memory
from test_narrow_links import connected, lacks
from test_packages import built
from test_restore import back_up
from test_small_memory import write_large_values

COUNT = 20_000
AT_ONCE = 100
VALUE = bytes(range(250)) * 20
TREE = COUNT * len(VALUE)
FREED = "freeing the tree"


def ensemble_of(new_ensemble, granted, third="grevy", network=None, compression="", init_limit=240):
    """Returns servers that send snapshots instead of their logs. Servers 1 and 2 are `granted` so much memory."""
    properties = {"zookeeper.snapshotSizeFactor": "-1", "zookeeper.snapshot.compression.method": compression}
    config = {"initLimit": str(init_limit), "syncLimit": "240", "maxSessionTimeout": "100000"}
    if third == "java":
        # The harness's small value does not suit a Java server with this much data.
        config["preAllocSize"] = "65536"
    ensemble = new_ensemble("grevy", "grevy", third, config=config, properties=properties, network=network)
    for sid in (1, 2):
        ensemble[sid].environment = {"GREVY_MEMORY": granted}
    return ensemble


def least_that_is_large(new_ensemble, **options):
    """Returns servers led by 3, with a tenth of the tree and the least memory."""
    ensemble = ensemble_of(new_ensemble, "32M", **options).start_led_by(3)
    fill(ensemble[3].port, COUNT // 10)
    ensemble.await_same()
    return ensemble


def write_each(port, numbers, part):
    with connected(port) as wire:
        for first in range(0, len(numbers), AT_ONCE):
            wire.ok(Op.MULTI, records.multi(part(f"/{it}") for it in numbers[first : first + AT_ONCE]))


def fill(port, count):
    write_each(port, range(count), lambda path: (Op.CREATE, records.create(path, VALUE)))


def write_more_than_the_leader_remembers(ensemble):
    with connected(ensemble[3].port) as wire:
        for number in range(700):
            wire.send(Op.CREATE, records.create(f"/missed{number}"))
        assert {wire.receive().err for _ in range(700)} == {0}


@pytest.fixture(params=["built", "packaged"])
def large(request, new_ensemble, tmp_path):
    ensemble = ensemble_of(new_ensemble, "192M", third="java" if request.param == "beside java" else "grevy")
    if request.param == "packaged":
        subprocess.run(["tar", "-xzf", built("*linux-amd64.tar.gz"), "-C", tmp_path], check=True)
        [program] = tmp_path.glob("*/bin/grevy")
        ensemble[1].binary = ensemble[2].binary = lambda: program
    fill(ensemble.start_led_by(2).port(2), COUNT)
    ensemble.await_same()
    return ensemble


def test_a_snapshot_replaces_a_large_tree_without_memory_for_both(large):
    large.stop(1)
    write_more_than_the_leader_remembers(large)
    large.start(1).await_same()
    large.await_log(1, FREED)
    assert memory(large[1], "VmHWM") < 1.8 * TREE
    assert not (large[1].data / "set-aside").exists()
    with connected(large.port(1)) as wire:
        assert not lacks(wire, "/missed699") and not lacks(wire, f"/{COUNT - 1}")


@pytest.mark.parametrize("large, how", [("built", "A copy is kept"), ("beside java", "taking back")], indirect=["large"])
def test_a_killed_leader_takes_back_its_last_write_without_memory_for_two_trees(large, how):
    with connected(large.port(2)) as wire:
        # With equal logs, server 3 wins the next election. Opening the session is a transaction, too.
        large.await_same_on_disk()
        large.pause(1)
        large.pause(3)
        wire.send(Op.CREATE, records.create("/never-agreed"))
        logs = (large[2].data / "version-2").glob
        wait_until(lambda: any(b"/never-agreed" in it.read_bytes() for it in logs("log.*")), "the write is logged")
        large.kill(1, 2, 3)
    large.start(1, 3).start(2).await_same()
    large.await_log(2, how)
    large.await_log(2, FREED)
    assert memory(large[2], "VmHWM") < 1.8 * TREE
    with connected(large.port(2)) as wire:
        assert lacks(wire, "/never-agreed") and not lacks(wire, f"/{COUNT - 1}")


@pytest.mark.parametrize("leader, compression", [("java", ""), ("grevy", "gz"), ("grevy", "snappy")])
def test_a_snapshot_that_is_loaded_from_its_file_has_the_leaders_tree(new_ensemble, leader, compression):
    ensemble = least_that_is_large(new_ensemble, third=leader, compression=compression)
    ensemble.stop(1)
    write_more_than_the_leader_remembers(ensemble)
    ensemble.start(1).await_same()
    ensemble.await_log(1, FREED)
    assert ensemble.tree_differences() == []
    ensemble.kill(1)
    ensemble.start(1).await_same()
    assert not ensemble.log_says(1, "digest mismatch")


def test_a_snapshot_that_cannot_be_loaded_leaves_the_files_as_they_were(new_ensemble, network):
    ensemble = least_that_is_large(new_ensemble, network=network)
    ensemble.stop(1)
    write_more_than_the_leader_remembers(ensemble)
    folder = ensemble[1].data / "version-2"
    network.narrow(300_000, (3, 1))
    ensemble.spawn(1)
    [arriving] = wait_until(
        lambda: [it for it in folder.glob("grevy.snapshot.received.*") if it.stat().st_size], "a snapshot arrives"
    )
    with arriving.open("r+b") as file:
        file.write(b"rot")
    network.narrow(100_000_000, (3, 1))
    ensemble.await_log(1, "cannot load the leader's snapshot")
    # A server that ends writes a missing snapshot anew, but must not write one of the freed tree.
    [snapshot] = folder.glob("snapshot.*")
    moved = shutil.move(snapshot, folder.parent)
    ensemble[1].process.terminate()
    ensemble[1].process.wait(60)
    assert list(folder.glob("snapshot.*")) == []
    shutil.move(moved, snapshot)
    ensemble.start(1).await_same()
    ensemble.await_log(1, f"recovered {COUNT // 10 + 5} znodes")


@pytest.fixture
def slow_disk(tmp_path):
    return Shim(tmp_path / "shim")


@pytest.fixture
def loading(new_ensemble, slow_disk):
    """Returns servers of which the first has begun a load that takes longer than `initLimit`."""
    ensemble = least_that_is_large(new_ensemble, init_limit=10)
    ensemble.stop(1)
    write_more_than_the_leader_remembers(ensemble)
    ensemble[1].environment |= slow_disk.environment
    slow_disk.delay_reads(800)
    ensemble.spawn(1)
    ensemble.await_log(1, FREED)
    return ensemble


def test_a_leader_waits_for_a_load_that_advances(loading):
    loading.await_serving(1, seconds=60)

    def join_ms():
        since = loading[1].log.read_text().partition(FREED)[2]
        return re.findall(r"following server .* (\d+) ms without a leader", since)[0]

    if int(wait_until(join_ms, "server 1 tells how long it took to join")) < 6000:
        pytest.skip("the snapshot came from the page cache, where reads cannot be slowed down")
    loading.await_log(1, "s without a leader: it takes over")
    assert not loading.log_says(3, "nothing was heard for")


def test_a_leader_does_not_wait_for_a_load_that_hangs(loading, slow_disk):
    slow_disk.delay_reads(200_000)
    loading.await_log(3, "nothing was heard for")
    loading.await_log(1, "it takes over a leader's history")
    loading.kill(1)


def test_a_server_that_stops_during_a_load_keeps_its_files_and_joins_later(loading, slow_disk):
    with connected(loading[3].port) as wire:
        wire.ok(Op.CREATE, records.create("/behind-the-snapshot"))
    loading[1].process.terminate()
    assert loading[1].process.wait(60) == 0
    loading.await_log(1, "gave up loading the leader's snapshot")
    slow_disk.heal()
    loading.start(1).await_same()
    assert loading.tree_differences() == []


def test_a_download_fails_if_the_tree_is_replaced_meanwhile(new_ensemble, network):
    ensemble, admin = ensemble_of(new_ensemble, "32M", network=network), free_port()
    ensemble[1].config |= {"admin.enableServer": "true", "admin.serverPort": str(admin)}
    fill(ensemble.start_led_by(3)[3].port, COUNT // 5)
    ensemble.await_same()
    with urllib.request.urlopen(f"http://127.0.0.1:{admin}/api/export?path=/", timeout=60) as download:
        network.isolate(1, 2, 3, how="sever")
        write_more_than_the_leader_remembers(ensemble)
        network.heal()
        ensemble.await_log(1, FREED)
        with pytest.raises(http.client.IncompleteRead):
            download.read()


def test_a_frozen_follower_gets_only_the_memory_that_the_leaders_tree_leaves(new_ensemble):
    ensemble = ensemble_of(new_ensemble, "384M").start_led_by(2)
    fill(ensemble.port(2), 2 * COUNT)
    ensemble.await_same()
    ensemble.pause(1)
    write_large_values(ensemble.port(2), 90)
    ensemble.resume(1)
    ensemble.await_log(2, "the other end does not read")


@pytest.fixture
def server(new_server):
    config = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "maxSessionTimeout": "100000"}
    server = new_server(kind="grevy", config=config, properties={"zookeeper.snapCount": "1000"})
    server.environment = {"GREVY_MEMORY": "192M"}
    return server.start()


def test_deletions_during_a_snapshot_take_no_second_tree(server):
    files = (server.data / "version-2").glob
    paths = [f"/{number}" for number in range(100)]
    with connected(server.port) as wire:
        for path in paths:
            wire.ok(Op.CREATE, records.create(path, VALUE * (COUNT // 100)))
        while not any(files("grevy.snapshot.*")):
            wire.ok(Op.SET_DATA, records.set_data("/"))
        wire.ok(Op.MULTI, records.multi((Op.DELETE, records.path_and_version(path)) for path in paths))
    wait_until(lambda: not any(files("grevy.snapshot.*")), "the snapshot is complete")
    assert memory(server, "VmHWM") < 1.6 * TREE
    assert max(file.stat().st_size for file in files("snapshot.*")) > TREE


def test_values_that_grow_after_a_restart_take_no_second_tree(server):
    fill(server.port, COUNT)
    server.stop()
    numbers = random.Random(1).sample(range(COUNT), COUNT)
    write_each(server.start().port, numbers, lambda path: (Op.SET_DATA, records.set_data(path, VALUE + bytes(100))))
    assert memory(server, "VmHWM") < 1.9 * TREE


def test_a_restore_without_room_for_the_backup_is_refused(server, tmp_path):
    fill(server.port, COUNT + COUNT // 2)
    port = f"--admin-port={server.config['admin.serverPort']}"
    done = run_grevy(server, {}, "restore", back_up(server, port, tmp_path), port, "--yes")
    assert done.returncode != 0 and "Give the servers more memory, or restore offline" in done.stderr
    assert memory(server, "VmHWM") < 2.5 * TREE


def test_access_control_lists_count_as_memory_of_the_tree(server):
    def tree_bytes():
        return int(fourletter.fields(server.ask("mntr"), "\t")["zk_tree_memory_used_bytes"])

    with connected(server.port) as wire:
        wire.ok(Op.CREATE, records.create("/a", acl=[records.Acl(31, "digest", f"{1:900000}:x")]))
        with_list = tree_bytes()
        wire.ok(Op.DELETE, records.path_and_version("/a"))
    assert with_list - tree_bytes() > 900_000
