"""All servers of an ensemble must compute the same digests of their trees."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import records
from harness.contents import Contents, open_session
from harness.fourletter import ask, fields
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op
from histories.load import Load
from test_ensemble_operators import command_of

MIXES = {
    "leads": (("java", "java", "own", "own"), (4,)),
    "follows": (("java", "own", "java", "java"), (4,)),
    "leads 3.6": (("java 3.6.4", "java 3.6.4", "own"), ()),
    "follows 3.6": (("own", "own", "java 3.6.4"), ()),
}
EVERY = 128
"""Servers keep the digest of one in this many transactions."""


@pytest.mark.parametrize("mix", MIXES)
def test_digests_are_the_same(new_ensemble, mix):
    kinds, observers = MIXES[mix]
    old = any("3.6" in kind for kind in kinds)
    ensemble = new_ensemble(*kinds, observers=observers, properties={"zookeeper.digest.enabled": "true"})
    admin_ports = {sid: free_port() for sid in ensemble.ids}
    for sid, port in admin_ports.items():
        ensemble[sid].config |= {"admin.enableServer": "true", "admin.serverPort": str(port)}
    ensemble.start_led_by(3)
    contents = Contents(ensemble.port(1), old=old)
    for sid in ensemble.ids:
        contents.resume(ensemble.port(sid))
        contents.go_on()
    with Load(ensemble, old=old) as load:
        load.progress(600)
    load.judge()
    client = open_session(ensemble.port(1))
    for number in range(2 * EVERY):
        client.ok(Op.CREATE, records.create(f"/d-{number}", b"x" * number))
    ensemble.await_same()
    for sid in ensemble.ids:
        told = fields(ask(ensemble[sid].port, "mntr"), "\t")
        assert int(told["zk_digest_mismatches_count"]) == 0, sid
    same({sid: fields(ask(ensemble[sid].port, "hash"), ": ") for sid in ensemble.ids})
    if old:
        # The command is new in 3.7.
        return
    told = {sid: command_of(port, "hash")["digests"] for sid, port in admin_ports.items()}
    same({sid: {digest["zxid"]: digest["digest"] for digest in digests} for sid, digests in told.items()})


def test_a_java_snapshot_that_is_taken_during_writes_causes_no_mismatch(new_ensemble):
    ensemble = new_ensemble("grevy", "grevy", "java", properties={"zookeeper.digest.enabled": "true"})
    ensemble.start(2, 3)
    assert ensemble.await_leader() == 3
    paths = [f"/large-{number}" for number in range(40)]
    with open_session(ensemble.port(2)) as client, ThreadPoolExecutor() as pool:
        for path in paths:
            client.ok(Op.CREATE, records.create(path, bytes(900_000)))
        joined = pool.submit(lambda: (ensemble.start(1), wait_until(lambda: ensemble.mode(1), "server 1 serves")))
        while not joined.done():
            for path in paths:
                client.ok(Op.SET_ACL, records.set_acl(path))
        joined.result()
    ensemble.await_same()
    ensemble.await_log(1, "receiving the leader's snapshot")
    assert int(fields(ask(ensemble[1].port, "mntr"), "\t")["zk_digest_mismatches_count"]) == 0


def test_leader_with_ascii_locale_keeps_its_followers(new_ensemble):
    """Such a leader computes its digests with `?` for every letter that is not ASCII. The data are still the same."""
    ensemble = new_ensemble("own", "own", "java", properties={"zookeeper.digest.enabled": "true"})
    ensemble[3].properties |= {"file.encoding": "US-ASCII"}
    ensemble.start_led_by(3)
    client = open_session(ensemble.port(1))
    for path in ["/größe", "/größe/unten", "/ascii"]:
        client.ok(Op.CREATE, records.create(path, b"x"))
    client.ok(Op.DELETE, records.path_and_version("/größe/unten"))
    ensemble.await_same()
    for sid in [1, 2]:
        ensemble.await_log(sid, "digests over paths in US-ASCII")
        told = fields(ask(ensemble[sid].port, "mntr"), "\t")
        assert int(told["zk_digest_mismatches_count"]) == 0, sid
    # The server must also accept its data when it restarts.
    ensemble.stop(1)
    ensemble.start(1)
    ensemble.await_log(1, "last digest takes paths as US-ASCII")
    client.close()


def test_leader_with_east_asian_locale_keeps_its_followers(new_ensemble):
    """Grevy cannot compute such digests. It warns once, and still notices what goes wrong at ASCII paths."""
    ensemble = new_ensemble("own", "own", "java", properties={"zookeeper.digest.enabled": "true"})
    ensemble[3].properties |= {"file.encoding": "GBK"}
    ensemble.start_led_by(3)
    client = open_session(ensemble.port(1))
    for number in range(5):
        for path in [f"/\u8ba2\u5355{number}", f"/\u8ba2\u5355{number}/größe", f"/ascii{number}"]:
            client.ok(Op.CREATE, records.create(path, b"x"))
        client.ok(Op.DELETE, records.path_and_version(f"/\u8ba2\u5355{number}/größe"))
    ensemble.await_same()
    for sid in [1, 2]:
        ensemble.await_log(sid, "the leader's JVM has no UTF-8 locale")
        told = fields(ask(ensemble[sid].port, "mntr"), "\t")
        assert int(told["zk_digest_mismatches_count"]) == 1, sid
    # The first server has not closed the connection.
    client.ok(Op.CREATE, records.create("/end"))
    client.close()


def same(told: dict[int, dict]):
    """Checks digests by zxid: for every zxid that all servers have, the digests must be equal."""
    first, *others = told.values()
    shared = [zxid for zxid in first if all(zxid in digests for digests in others)]
    assert len(shared) >= 3, told
    for zxid in shared:
        assert len({digests[zxid] for digests in told.values()}) == 1, f"{zxid}: {told}"


def test_server_without_digests_does_no_harm(new_ensemble):
    """A Java server without digests is the leader, then a follower, then the leader again."""
    ensemble = new_ensemble("own", "own", "java")
    ensemble[3].properties = ensemble.properties | {"zookeeper.digest.enabled": "false"}
    ensemble.start_led_by(3)
    contents = Contents(ensemble.port(1))
    for victim in [3, 2, 1]:
        ensemble.stop(victim)
        ensemble.await_leader()
        ensemble.start(victim)
        wait_until(lambda: all(ensemble.mode(sid) for sid in ensemble.ids), "all serve")
        contents.resume(ensemble.port(victim))
        contents.go_on()
    ensemble.await_same()
    assert not ensemble.tree_differences()
    for sid in ensemble.ids:
        told = fields(ask(ensemble[sid].port, "mntr"), "\t")
        assert int(told["zk_digest_mismatches_count"]) == 0, sid
