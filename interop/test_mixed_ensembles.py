"""Grevy and Java servers in one ensemble, in all roles. They are killed, restarted and replaced while clients use
them.

With `--server java`, all are Java servers. This checks the tests themselves.
"""

import pytest

from harness import fourletter, records
from harness.contents import Contents, open_session
from harness.waiting import wait_until
from harness.wire import Op, Wire
from histories.disk import read_disk
from histories.load import Load

MIXES = {
    "follows java": (("own", "own", "java"), ()),
    "leads java": (("java", "java", "own"), ()),
    "observes java": (("java", "java", "java", "own"), (4,)),
    "is observed by java": (("own", "own", "own", "java"), (4,)),
    "is observed by its own": (("java", "java", "own", "own"), (4,)),
    "follows 3.6": (("own", "own", "java 3.6.4"), ()),
    "leads 3.6": (("java 3.6.4", "java 3.6.4", "own"), ()),
    "follows 3.5": (("own", "own", "java 3.5.10"), ()),
    "leads 3.5": (("java 3.5.10", "java 3.5.10", "own"), ()),
}


@pytest.mark.parametrize("mix", MIXES)
def test_servers_are_killed_and_restarted_under_load(new_ensemble, mix):
    kinds, observers = MIXES[mix]
    ensemble = new_ensemble(*kinds, observers=observers)
    ensemble.start_led_by(3)
    old = any("3.5" in kind or "3.6" in kind for kind in kinds)
    contents = Contents(ensemble.port(1), old=old)
    with Load(ensemble, old=old) as load:
        load.progress()
        for victim in [1, *observers, ensemble.await_leader(), ensemble.await_leader]:
            sid = victim() if callable(victim) else victim
            ensemble.kill(sid)
            ensemble.await_leader()
            load.progress()
            ensemble.start(sid)
            load.progress()
    # When an old Java server follows a new leader, it may write transactions to its log a second time.
    load.judge({"resumed": 6, "epochs": 3}, java_may={"P22"} if old else {})
    go_on_everywhere(ensemble, contents)


# The first run builds the released version.
@pytest.mark.timeout(900)
@pytest.mark.parametrize("former", ["java", pytest.param("grevy released", marks=pytest.mark.lengthy)])
def test_all_servers_are_replaced_one_by_one_and_back(new_ensemble, former):
    """Replaces servers with the kind under test, and then back. The leader is always the last one."""
    ensemble = new_ensemble(former, former, former).start_led_by(3)
    contents = Contents(ensemble.port(1))
    with Load(ensemble) as load:
        for kind in ["own", former]:
            leader = ensemble.await_leader()
            for sid in [*(sid for sid in ensemble.ids if sid != leader), leader]:
                load.progress()
                ensemble.replace(sid, kind)
                ensemble.await_leader()
                load.progress()
                ensemble.start(sid)
            load.progress()
    load.judge({"resumed": 6, "epochs": 3})
    go_on_everywhere(ensemble, contents)


@pytest.mark.parametrize("properties", [{}, {"zookeeper.snapshotSizeFactor": "-1"}], ids=["log", "snapshot"])
@pytest.mark.parametrize("behind, leader", [("own", "java"), ("java", "own"), ("own", "own")])
def test_server_that_is_far_behind_catches_up(new_ensemble, behind, leader, properties):
    """The leader's memory no longer has all the transactions that the other server missed."""
    ensemble = new_ensemble(behind, "own", leader, properties=properties).start_led_by(3)
    client = open_session(ensemble.port(3))
    create_many(client, "/before", 1500)
    ensemble.await_same()
    ensemble.kill(1)
    create_many(client, "/after", 700)
    client.ok(Op.DELETE, records.path_and_version("/before-7"))
    ensemble.start(1)
    ensemble.await_same()
    assert not ensemble.tree_differences()
    # Everything must be on disk, too.
    ensemble.kill(2, 3)
    ensemble.kill(1)
    ensemble.start()
    ensemble.await_same()
    assert not ensemble.tree_differences()


@pytest.mark.parametrize("behind", ["java", "own"])
def test_server_that_returns_under_load_gets_the_log_and_no_snapshot(new_ensemble, behind):
    """It has missed several slices of the log, and more is committed while the leader reads them."""
    # Lifts the limit for the log, which depends on the size of the snapshot.
    properties = {"zookeeper.snapshotSizeFactor": "0"}
    ensemble = new_ensemble(behind, "own", "own", properties=properties).start_led_by(3)
    client = open_session(ensemble.port(3))
    create_many(client, "/before", 1500)
    ensemble.await_same_on_disk()

    def snapshots_sent():
        return fourletter.fields(fourletter.ask(ensemble.port(3), "mntr"), "\t")["zk_snap_count"]

    before = snapshots_sent()
    ensemble.stop(1)
    create_many(client, "/after", 5000)
    with Load(ensemble, steady=True) as load:
        load.progress()
        ensemble.start(1)
        ensemble.await_serving()
        load.progress()
    assert snapshots_sent() == before
    ensemble.await_same()
    assert not ensemble.tree_differences()


@pytest.mark.parametrize("more", [0, 20], ids=["at once", "later"])
@pytest.mark.parametrize("deposed, others", [("own", "java"), ("java", "own"), ("own", "own")])
def test_uncommitted_writes_of_old_leader_are_removed(new_ensemble, network, deposed, others, more):
    ensemble = new_ensemble(others, others, deposed, network=network).start_led_by(3)
    client = open_session(ensemble[3].port)
    create_many(client, "/before", 10)
    network.cut_one_way((3, 1), (3, 2))
    for number in range(5):
        client.send(Op.CREATE, records.create(f"/lost-{number}"))
    lost = ensemble[3].data
    wait_until(lambda: "/lost-4" in str(read_disk(lost, "").txns[-1].body), "the leader has logged what nobody else has")
    ensemble.kill(3)
    leader = ensemble.await_leader(among=[1, 2])
    network.heal()
    client = open_session(ensemble.port(leader))
    create_many(client, "/after", more)
    ensemble.start(3)
    create_many(client, "/later", 3)
    for _ in range(2):
        ensemble.await_same()
        assert not ensemble.tree_differences()
        (names,) = open_session(ensemble.port(3)).ok(Op.GET_CHILDREN, records.path_and_watch("/"))
        assert not [name for name in names if name.startswith("lost")]
        assert len([name for name in names if name.startswith("after")]) == more
        # Restart it: the writes must not come back from its disk either.
        ensemble.kill(3)
        ensemble.start(3)


def test_server_starts_on_a_log_in_which_a_java_follower_has_repeated_transactions(new_ensemble, network):
    """Older Java followers log a DIFF before UPTODATE, and apply it only afterwards."""
    ensemble = new_ensemble("java 3.7.2", "own", "java", network=network, config={"initLimit": "60"})
    ensemble.start_led_by(3)
    client = open_session(ensemble.port(3))
    create_many(client, "/before", 3)
    ensemble.await_same()
    ensemble.kill(1)
    create_many(client, "/missed", 3)

    def copies() -> int:
        return sum("/missed-2" in str(txn.body) for txn in read_disk(ensemble[1].data, "").txns)

    network.delay(2, (1, 3))
    ensemble.spawn(1)
    wait_until(lambda: copies() == 1, "server 1 has logged the DIFF", 60)
    # After a reset, a failed acknowledgement could make the follower load its log again.
    network.cut((1, 3))
    ensemble.await_log(1, "Read timed out")
    network.heal()
    wait_until(lambda: copies() == 2, "server 1 has logged the DIFF again", 60)
    ensemble.replace(1, "own")
    ensemble.start(1)
    create_many(client, "/after", 3)
    ensemble.await_same()
    assert not ensemble.tree_differences()


def test_client_of_a_new_java_leader_can_move_before_the_first_write(new_ensemble):
    ensemble = new_ensemble("grevy", "java", "grevy", config={"maxSessionTimeout": 120_000}).start_led_by(3)
    with Wire(ensemble.port(3)) as first:
        session = first.connect(timeout=120_000)
    ensemble.await_same()
    ensemble.kill(3)
    assert ensemble.await_leader(among=[1, 2]) == 2
    ensemble.await_serving(1, 2)

    def zxid_at(sid, seen):
        with Wire(ensemble.port(sid)) as wire:
            wire.connect(last_zxid=seen, session=session.id, password=session.password)
            return wire.call(Op.EXISTS, records.path_and_watch("/"))[0].zxid

    beginning = zxid_at(2, 0)
    assert beginning & 0xFFFFFFFF == 0
    assert zxid_at(1, beginning) <= beginning
    for ahead in (beginning + 1, beginning + (1 << 32)):
        with pytest.raises(ConnectionError):
            zxid_at(1, ahead)


def test_java_server_that_rejoins_an_idle_leader_does_not_replay_its_uncommitted_writes(new_ensemble, network):
    ensemble = new_ensemble("own", "own", "java", network=network).start_led_by(3)
    client = open_session(ensemble[3].port)
    create_many(client, "/before", 10)
    network.cut_one_way((3, 1), (3, 2))
    client.send(Op.CREATE, records.create("/lost"))
    lost = ensemble[3].data
    wait_until(lambda: "/lost" in str(read_disk(lost, "").txns[-1].body), "the leader has logged what nobody else has")
    ensemble.kill(3)
    leader = ensemble.await_leader(among=[1, 2])
    network.heal()
    # No client writes meanwhile, so the leader's snapshot is older than the end of this server's log.
    ensemble.start(3)
    create_many(open_session(ensemble.port(leader)), "/later", 3)
    ensemble.await_same()
    ensemble.kill(3)
    ensemble.start(3)
    (names,) = open_session(ensemble.port(3)).ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    assert "lost" not in names
    assert not ensemble.tree_differences()


@pytest.mark.parametrize("kinds", [("java", "own", "own"), ("own", "java", "java")], ids=["own", "java"])
def test_weights(new_ensemble, kinds):
    """Server 3 has a higher weight than the two others together. So it is a quorum alone, and the others are not."""
    weights = {"group.1": "1:2:3", "weight.1": "1", "weight.2": "1", "weight.3": "3"}
    ensemble = new_ensemble(*kinds, config=weights).start()
    with Load(ensemble) as load:
        load.progress()
        ensemble.kill(1, 2)
        ensemble.await_leader(among=[3])
        load.progress()
        ensemble.start(1, 2)
        load.progress()
        ensemble.kill(3)
        wait_until(lambda: not any(ensemble.mode(sid) for sid in (1, 2)), "the two others do not serve")
        ensemble.start()
        load.progress()
    load.judge()


GROUPED = {
    "own in each": ("own", "java", "java 3.6.4", "own", "own"),
    "java in each": ("java", "own", "java", "java 3.6.4", "own"),
}


@pytest.mark.parametrize("kinds", GROUPED)
def test_groups(new_ensemble, kinds):
    """A quorum needs two of three groups. Server 2 is enough for the first group; the second needs both servers."""
    groups = {"group.1": "1:2", "group.2": "3:4", "group.3": "5", "weight.2": "3"}
    weights = {f"weight.{sid}": "1" for sid in (1, 3, 4, 5)}
    ensemble = new_ensemble(*GROUPED[kinds], config=groups | weights).start()
    with Load(ensemble, old=True) as load:
        load.progress()
        for victims, suffices in [((1, 3), True), ((5,), True), ((2,), True), ((2, 5), False), ((4, 2), False)]:
            ensemble.kill(*victims)
            if suffices:
                ensemble.await_leader()
                load.progress()
            else:
                left = [sid for sid in ensemble.ids if sid not in victims]
                wait_until(lambda: not any(ensemble.mode(sid) for sid in left), f"{left} are no quorum")
            ensemble.start()
            ensemble.await_leader()
            load.progress()
    load.judge(java_may={"P22"})


@pytest.mark.parametrize("leader", ["java", "own"])
def test_linearizable_reads_with_each_leader(new_ensemble, leader):
    """A leader of ZooKeeper's own confirms nothing. Then an empty transaction proves that it still leads."""
    config = {"grevy.linearizableReads": "true", "4lw.commands.whitelist": "*"}
    ensemble = new_ensemble("own", leader, leader, config=config).start_led_by(3)
    told = fourletter.fields(fourletter.ask(ensemble[1].port, "mntr"), "\t")
    is_confirmed = told["zk_sync_is_linearizable"] == "1"
    assert is_confirmed == (ensemble.kind(3) != "java")
    client = open_session(ensemble.port(1))
    client.ok(Op.CREATE, records.create("/a"))
    before = ensemble[1].zxid()
    client.ok(Op.GET_DATA, records.path_and_watch("/a"))
    assert ensemble[1].zxid() == before + (not is_confirmed)


def create_many(client, prefix, count):
    for number in range(count):
        client.send(Op.CREATE, records.create(f"{prefix}-{number}", b"x" * 100))
    for _ in range(count):
        assert client.receive().err == 0


def go_on_everywhere(ensemble, contents):
    """Uses the earlier sessions and data on each server."""
    ensemble.await_serving()
    for sid in ensemble.ids:
        contents.resume(ensemble.port(sid))
        contents.go_on()
    ensemble.await_same()
    assert not ensemble.tree_differences()
    contents.owner.close_session()
    ensemble.await_same()
    for sid in ensemble.ids:
        client = open_session(ensemble.port(sid))
        (names,) = client.ok(Op.GET_CHILDREN, records.path_and_watch("/e"))
        client.close_session()
        assert names == [], f"ephemeral nodes on {sid} have outlived their session"
