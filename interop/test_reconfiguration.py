"""Changes the members of an ensemble while it serves clients."""

import contextlib
import re

import pytest
from kazoo.exceptions import ConnectionLoss

from harness import fourletter, records
from harness.contents import open_session
from harness.disks import Shim
from harness.kazoos import kazoo
from harness.trees import SUPER
from harness.waiting import wait_until
from harness.wire import Op
from histories.disk import read_disk

CONFIG = {"reconfigEnabled": "true", "standaloneEnabled": "false"}
MIXES = {
    "own": ("own", "own", "own", "own"),
    # Server 3 is the leader.
    "own of a java leader": ("own", "own", "java", "own"),
    "java of an own leader": ("java", "java", "own", "java"),
    "both": ("java", "own", "own", "own"),
}


@pytest.fixture(params=MIXES)
def ensemble(request, new_ensemble):
    """Four servers: 3 is the leader, 4 an observer."""
    ensemble = new_ensemble(*MIXES[request.param], observers=[4], config=CONFIG).start_led_by(3)
    ensemble.await_serving()
    return ensemble


def line(ensemble, sid: int, role: str) -> str:
    quorum, election = ensemble.quorum_port(sid), ensemble.election_port(sid)
    return f"server.{sid}=127.0.0.1:{quorum}:{election}:{role};127.0.0.1:{ensemble[sid].port}"


def members(text: str) -> dict[int, str]:
    """Returns the role of each server in a configuration."""
    return {int(sid): role for sid, role in re.findall(r"^server\.(\d+)=.*?:(participant|observer)", text, re.M)}


def reconfigure(ensemble, through: int, joining=None, leaving=None, new_members=None) -> dict[int, str]:
    """Changes the configuration, and returns the role of each server in the new one."""
    with kazoo(ensemble[through], auth_data=[("digest", SUPER.decode())]) as client:
        data, stat = client.reconfig(joining, leaving, new_members)
        text = data.decode()
        told, _ = client.get("/zookeeper/config")
        assert told.decode() == text
    version = int(text.rpartition("version=")[2], 16)
    assert version == stat.mzxid
    return members(text)


def synced_voters(ensemble) -> int:
    fields = fourletter.fields(fourletter.ask(ensemble[ensemble.await_leader()].port, "mntr"), "\t")
    return int(fields["zk_synced_followers"])


@pytest.mark.parametrize("through", [1, 3])
def test_observer_becomes_voter_and_observer_again(ensemble, through):
    assert ensemble.await_mode(4) == "observer"
    roles = reconfigure(ensemble, through, joining=line(ensemble, 4, "participant"))
    assert roles == dict.fromkeys([1, 2, 3, 4], "participant")
    wait_until(lambda: ensemble.mode(4) == "follower", "server 4 follows")
    wait_until(lambda: synced_voters(ensemble) == 3, "all follow")

    # Four voters need three for a quorum. So with one server down, server 4's vote is needed.
    ensemble.kill(1)
    with kazoo(ensemble[2]) as client:
        client.create("/with three of four")
    ensemble.start(1)
    ensemble.await_serving()

    roles = reconfigure(ensemble, through, joining=line(ensemble, 4, "observer"))
    assert roles == {1: "participant", 2: "participant", 3: "participant", 4: "observer"}
    wait_until(lambda: ensemble.mode(4) == "observer", "server 4 observes")
    ensemble.await_same()
    assert not ensemble.tree_differences()


def test_a_member_leaves_and_comes_back(ensemble):
    roles = reconfigure(ensemble, 3, leaving="1")
    assert roles == {2: "participant", 3: "participant", 4: "observer"}
    roles = reconfigure(ensemble, 2, joining=line(ensemble, 1, "participant"))
    assert roles == {1: "participant", 2: "participant", 3: "participant", 4: "observer"}
    wait_until(lambda: ensemble.mode(1) == "follower", "server 1 follows")
    wait_until(lambda: synced_voters(ensemble) == 2, "server 1 has a vote")
    ensemble.await_same()
    assert not ensemble.tree_differences()


def test_all_members_at_once(ensemble):
    new_members = ",".join([line(ensemble, 1, "observer"), *(line(ensemble, sid, "participant") for sid in (2, 3, 4))])
    # A new voter must already follow the leader.
    reconfigure(ensemble, 3, joining=line(ensemble, 4, "participant"))
    wait_until(lambda: ensemble.mode(4) == "follower", "server 4 follows")
    roles = reconfigure(ensemble, 3, new_members=new_members)
    assert roles == {1: "observer", 2: "participant", 3: "participant", 4: "participant"}
    wait_until(lambda: ensemble.mode(1) == "observer", "server 1 observes")
    ensemble.await_same()
    assert not ensemble.tree_differences()


def test_the_leader_leaves(ensemble):
    with kazoo(ensemble[2]) as client:
        client.create("/before")
    # A Java server closes client connections when the leader changes.
    with contextlib.suppress(ConnectionLoss):
        reconfigure(ensemble, 2, leaving="3")
    leader = ensemble.await_leader(among=[1, 2])
    with kazoo(ensemble[leader]) as client:
        told, _ = client.get("/zookeeper/config")
        assert members(told.decode()) == {1: "participant", 2: "participant", 4: "observer"}
        client.create("/after")
        assert {"before", "after"} <= set(client.get_children("/"))


def test_follower_with_a_busy_disk_joins_the_java_successor_of_a_java_leader(new_ensemble, tmp_path):
    ensemble = new_ensemble("grevy", "java", "java", config=CONFIG | {"initLimit": "600"})
    shim = Shim(tmp_path)
    ensemble[1].environment = shim.environment
    ensemble.start_led_by(3).await_serving()
    writer = open_session(ensemble.port(3))
    with kazoo(ensemble[2], auth_data=[("digest", SUPER.decode())]) as client:
        shim.delay(1000)
        client.reconfig_async(None, "3", None, -1)
        logs = ensemble[1].data
        wait_until(lambda: read_disk(logs, "").txns[-1].type == Op.RECONFIG, "server 1 has written the change")
        # Server 2 acknowledges this write first, and therefore becomes the successor.
        writer.send(Op.CREATE, records.create("/behind"))
        assert ensemble.await_leader(among=[1, 2]) == 2


@pytest.mark.parametrize("kinds", [("own", "own"), ("java", "own"), ("own", "java")], ids=" and ".join)
def test_new_server_becomes_second_voter(new_ensemble, kinds):
    """The first server is alone in its configuration. The second one is an observer in its own configuration file."""
    ensemble = new_ensemble(*kinds, config=CONFIG)
    first, second = (ensemble[sid].config for sid in (1, 2))
    for config in (first, second):
        config["server.1"] = line(ensemble, 1, "participant").partition("=")[2]
        # The port is already in the `server.N` line.
        config["clientPort"] = None
    first["server.2"] = None
    second["server.2"] = line(ensemble, 2, "observer").partition("=")[2]
    second["peerType"] = "observer"
    ensemble.start()
    wait_until(lambda: ensemble.mode(2) == "follower", "server 2 waits as a follower")
    roles = reconfigure(ensemble, 1, joining=line(ensemble, 2, "participant"))
    assert roles == {1: "participant", 2: "participant"}
    wait_until(lambda: synced_voters(ensemble) == 1, "server 2 has a vote")
    ensemble.await_same()
    assert not ensemble.tree_differences()


@pytest.mark.parametrize("kinds", [("own", "own"), ("java", "own"), ("own", "java")], ids=" and ".join)
def test_removed_server_becomes_second_voter_again(new_ensemble, kinds):
    ensemble = new_ensemble(*kinds, config=CONFIG).start()
    leader = ensemble.await_leader()
    other = 3 - leader
    assert reconfigure(ensemble, leader, leaving=str(other)) == {leader: "participant"}
    wait_until(lambda: ensemble.mode(other) == "follower", "the removed server follows")
    roles = reconfigure(ensemble, leader, joining=line(ensemble, other, "participant"))
    assert roles == {1: "participant", 2: "participant"}
    wait_until(lambda: synced_voters(ensemble) == 1, "it has a vote")
    ensemble.await_same()
    assert not ensemble.tree_differences()
