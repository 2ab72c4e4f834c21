"""Servers that may use only 256 MiB, beside clients and other servers that would fill more."""

import contextlib
import functools
import shutil
import socket

import pytest

from harness import fourletter, records
from harness.certificates import Certificates
from harness.disks import Shim
from harness.jute import int32
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op, frame, read_header
from test_memory import MIB, memory
from test_narrow_links import VALUE, connected
from test_robustness import raise_file_limit
from test_socket_memory import PATIENT, crowd_of, in_sockets

SMALL = {"GREVY_MEMORY": "256M"}
SET_LARGE = records.set_data("/", VALUE)
BEYOND = "all clients together occupy more than"


def request(op, record):
    return frame(int32(1) + int32(op) + record)


@pytest.fixture
def server(new_server):
    raise_file_limit(2300)
    server = new_server(kind="grevy", config=PATIENT)
    server.environment = SMALL
    return server.start()


def small_ensemble(new_ensemble, observers=(), disks=None):
    config = PATIENT | {"syncLimit": "240"}
    ensemble = new_ensemble(*["grevy"] * (3 + len(observers)), observers=observers, config=config)
    for sid in ensemble.ids:
        ensemble[sid].environment = SMALL | (disks or {}).get(sid, {})
    return ensemble.start_led_by(2)


def write_large_values(port, count):
    """Returns the last zxid."""
    with connected(port) as wire:
        replies = [wire.call(Op.SET_DATA, SET_LARGE)[0] for _ in range(count)]
    assert {reply.err for reply in replies} == {0}
    return replies[-1].zxid


def await_zxid(ensemble, zxid):
    servers = ensemble.servers.values()
    wait_until(lambda: all(it.serves() and it.zxid() >= zxid for it in servers), "all have caught up", seconds=90)


def offer(crowd, data):
    """Sends as much as each socket takes, unless the server has closed it."""
    for sock in crowd.sockets():
        with contextlib.suppress(ConnectionError):
            sock.send(data)


def percent_of_bound(server):
    return int(fourletter.fields(server.ask("mntr"), "\t")["zk_client_memory_limit_used_percent"])


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_sockets_of_clients_that_do_not_read_stay_within_the_bound(server):
    get = records.path_and_watch("/value")
    with connected(server.port) as reader, crowd_of(50, server.port) as idle:
        reader.ok(Op.CREATE, records.create("/value", bytes(4000)))
        with crowd_of(1500, server.port) as crowd:
            for sock in crowd.sockets():
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            # Single requests fill the output, so that the server itself holds too little for its other limits.
            for count in [1] * 70 + [5000]:
                offer(crowd, request(Op.GET_DATA, get) * count)
                reader.ok(Op.GET_DATA, get)
            server.await_log(BEYOND)
            wait_until(lambda: sum(in_sockets(server.port)) < 128 * MIB, "the sockets are within the bound")
            wait_until(lambda: 50 < percent_of_bound(server) <= 100, "only as many have gone as needed")
            idle.send_all(lambda number: request(Op.GET_DATA, get))
            assert {read_header(payload).err for payload in idle.receive_all()} == {0}
            with connected(server.port) as newcomer:
                assert newcomer.ok(Op.GET_DATA, get) == reader.ok(Op.GET_DATA, get)
        wait_until(lambda: percent_of_bound(server) == 0, "the memory is free")


def test_clients_keep_no_buffer_of_a_large_write_while_their_answers_wait(server):
    gets = request(Op.GET_DATA, records.path_and_watch("/value")) * 12
    with connected(server.port) as other, crowd_of(8, server.port) as crowd:
        other.ok(Op.CREATE, records.create("/value", VALUE))
        for sock in crowd.sockets():
            sock.settimeout(60)
            sock.sendall(request(Op.SET_DATA, SET_LARGE) + gets)
            assert sock.recv(1, socket.MSG_PEEK)

        def counted():
            return int(fourletter.fields(server.ask("mntr"), "\t")["zk_unread_answers_memory_used_bytes"])

        wait_until(lambda: counted() < 4 * MIB, "only the value waits, which all share")
        assert sum(len(payload) > len(VALUE) for payload in crowd.receive_all(each=13)) == 8 * 12


def test_long_unfinished_tls_handshakes_stay_within_the_bound(new_server, tmp_path):
    raise_file_limit(2300)
    port = free_port()
    config = PATIENT | Certificates(tmp_path).server_config(port) | {"nio.sessionlessCnxnTimeout": "600000"}
    server = new_server(kind="grevy", config=config)
    server.environment = {"GREVY_MEMORY": "128M"}
    server.start()
    # Four records with most of a ClientHello of 64 KB.
    parts = [b"\x01\x00\xfd\x00" + bytes(14_996), *[bytes(15_000)] * 3]
    hello = b"".join(b"\x16\x03\x01" + len(part).to_bytes(2, "big") + part for part in parts)
    with contextlib.ExitStack() as stack:
        slow = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
        slow.sendall(hello[:500])
        for _ in range(1500):
            stack.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(hello)
        server.await_log("has not finished its TLS handshake")
        wait_until(lambda: 50 < percent_of_bound(server) <= 100, "only as many have gone as needed")
        slow.setblocking(False)
        with pytest.raises(BlockingIOError):
            slow.recv(1)


def test_access_control_lists_of_deleted_znodes_take_little_memory(server):
    with connected(server.port) as wire:
        for number in range(80):
            wire.ok(Op.CREATE, records.create("/a", acl=[records.Acl(31, "digest", f"{number:900000}:x")]))
            wire.ok(Op.DELETE, records.path_and_version("/a"))
    assert memory(server, "VmHWM") < 72 * MIB


def test_a_report_on_more_watches_than_fit_into_memory_is_refused(server):
    with connected(server.port) as wire:
        for batch in range(30):
            paths = b"".join(records.path_only(f"/{batch}-{number:0990}") for number in range(900))
            wire.send(Op.SET_WATCHES, bytes(8) + int32(0) + int32(900) + paths + int32(0))
            assert wire.receive().err == 0
        for word in ["wchp", "wchc"]:
            assert server.ask(word)[:200].endswith("Count them instead, with wchs.\n")
        assert "27000" in server.ask("wchs")


def test_a_size_without_its_unit_is_ignored_with_a_warning(new_server):
    server = new_server(kind="grevy")
    server.environment = {"GREVY_MEMORY": "512"}
    server.start().stop()
    assert server.log_tail().count('ignoring GREVY_MEMORY="512"') == 1


def test_idle_connections_count_with_their_sockets(server):
    with crowd_of(2000, server.port):
        wait_until(lambda: percent_of_bound(server) >= 7, "each connection counts with 5 KB")


def test_the_queue_of_a_frozen_follower_shrinks_the_bound_for_clients(new_ensemble):
    raise_file_limit(2300)
    ensemble = small_ensemble(new_ensemble)
    leader = ensemble[2]
    with crowd_of(2000, ensemble.port(2)):
        wait_until(lambda: percent_of_bound(leader) >= 7, "the connections count")
        alone = percent_of_bound(leader)
        ensemble.pause(3)
        write_large_values(ensemble.port(1), 60)
        wait_until(lambda: percent_of_bound(leader) > alone, "the same clients have a larger share")
        ensemble.resume(3)
        wait_until(lambda: percent_of_bound(leader) <= alone, "the queue is sent")


@pytest.mark.timeout(300)
def test_frozen_learners_take_little_of_the_leaders_memory_and_catch_up_later(new_ensemble):
    ensemble = small_ensemble(new_ensemble, observers=[4, 5, 6])
    frozen = [3, 4, 5, 6]
    for sid in frozen:
        ensemble.pause(sid)
    zxid = write_large_values(ensemble.port(1), 150)
    for sid in frozen:
        ensemble.resume(sid)
    await_zxid(ensemble, zxid)
    assert memory(ensemble[2], "VmHWM") < 160 * MIB


@pytest.mark.timeout(300)
def test_an_observer_whose_disk_hangs_leaves_before_its_memory_is_full(new_ensemble, tmp_path):
    disk = Shim(tmp_path / "shim")
    ensemble = small_ensemble(new_ensemble, observers=[4], disks={4: disk.environment})
    disk.delay(200_000)
    write_large_values(ensemble.port(1), 150)
    wait_until(lambda: "more than 64 MiB of transactions wait" in ensemble[4].log_tail(), "the observer has left")
    assert memory(ensemble[4], "VmHWM") < 128 * MIB
    ensemble.kill(4)


@pytest.mark.alone
@pytest.mark.timeout(300)
@pytest.mark.parametrize("disk", ["kept", "emptied"])
def test_a_voter_behind_a_slower_link_joins_beside_a_bulk_writer(new_ensemble, network, disk):
    ensemble = small_ensemble(functools.partial(new_ensemble, network=network))
    ensemble.kill(1)
    if disk == "emptied":
        shutil.rmtree(ensemble[1].data / "version-2")
    with connected(ensemble.port(2)) as wire:
        for number in range(60):
            wire.ok(Op.CREATE, records.create(f"/{number}", VALUE))
        network.narrow(20_000_000, (2, 1))
        ensemble.spawn(1)
        for _ in range(100):
            for _ in range(10):
                wire.ok(Op.SET_DATA, SET_LARGE)
            if ensemble[1].serves():
                return
    pytest.fail("the voter has not joined while 1 GB was written")
