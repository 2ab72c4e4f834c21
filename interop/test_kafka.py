"""Tests with Kafka brokers that keep their metadata in the server under test."""

import pytest
from kazoo.exceptions import NoNodeError

from harness.kafka import Broker, User, controller
from harness.kazoos import kazoo
from harness.waiting import wait_until

MESSAGES = 100_000


@pytest.fixture
def cluster(new_server):
    cluster = Cluster(new_server)
    yield cluster
    cluster.end()


class Cluster:
    """A server, Kafka brokers that use it, and a client of the brokers."""

    def __init__(self, launcher):
        self.server = launcher().start()
        self.folder = launcher.folder
        self.brokers = []
        self.user = None

    def start(self, count: int):
        for number in range(count):
            self.brokers.append(Broker(self.folder / f"broker-{number}", number, self.server).spawn())
        for broker in self.brokers:
            broker.wait()
        self.user = User(*self.brokers)

    def await_partitions(self, described: str, why: str):
        """Waits for these partitions. A broker that has just registered reports no topics yet (KAFKA-15161)."""
        wait_until(lambda: self.user.tries("describe") == f"ok {described}", why, seconds=60, interval=0.5)

    def ephemerals(self) -> dict[str, int]:
        """Returns the sessions that own the nodes of the brokers and of the controller."""
        with kazoo(self.server) as client:
            paths = [f"/brokers/ids/{name}" for name in client.get_children("/brokers/ids")] + ["/controller"]
            return {path: client.exists(path).owner_session_id for path in paths}

    def end(self):
        for broker in self.brokers:
            broker.kill()
        if self.user is not None:
            self.user.end()


@pytest.mark.timeout(400)
def test_one_broker(cluster):
    cluster.start(1)
    server, (broker,), user = cluster.server, cluster.brokers, cluster.user
    user("create", "first", 3, 1)
    assert user("produce", "first", 0, MESSAGES) == str(MESSAGES)
    assert int(user("consume", "first", MESSAGES)) >= MESSAGES

    # The broker restarts.
    broker.stop()
    with kazoo(server) as client:
        with pytest.raises(NoNodeError):
            client.get("/brokers/ids/0")
    broker.start()
    cluster.await_partitions("{first=3/3}", "it leads its partitions again")
    user("consume", "first", MESSAGES)

    # The server restarts. The broker's session must survive.
    before = cluster.ephemerals()
    server.kill()
    server.start()
    user("create", "second", 2, 1)
    assert cluster.ephemerals() == before
    assert user("produce", "second", 0, 1000) == "1000"
    user("consume", "second", 1000)

    # Add partitions and use them.
    user("partitions", "second", 5)
    assert user("describe") == "{first=3/3, second=5/5}"
    assert user("produce", "second", 1000, 1000) == "1000"
    user("consume", "second", 2000)
    with kazoo(server) as client:
        assert sorted(client.get_children("/brokers/topics/second/partitions")) == list("01234")


@pytest.mark.timeout(400)
def test_the_controller_dies(cluster):
    cluster.start(2)
    server, user = cluster.server, cluster.user
    # The controller learns of a broker some time after its znode is there.
    wait_until(lambda: user.tries("create", "shared", 4, 2).startswith("ok"), "both brokers are known", 60, 0.5)
    cluster.await_partitions("{shared=4/8}", "both brokers have all partitions")
    assert user("produce", "shared", 0, 1000) == "1000"

    first = controller(server)
    dead, living = cluster.brokers[first], cluster.brokers[1 - first]
    dead.kill()
    wait_until(lambda: controller(server) == living.number, "the other takes over", seconds=60, interval=0.2)
    with kazoo(server) as client:
        assert client.get_children("/brokers/ids") == [str(living.number)]
    cluster.await_partitions("{shared=4/4}", "it leads all partitions")
    user("create", "meanwhile", 2, 1)
    assert user("produce", "shared", 1000, 1000) == "1000"
    user("consume", "shared", 2000)

    dead.start()
    whole = "{meanwhile=2/2, shared=4/8}"
    cluster.await_partitions(whole, "both brokers have all partitions again")
    user("consume", "shared", 2000)
    # The metadata must also be in the server's files.
    server.kill()
    server.start()
    cluster.await_partitions(whole, "the metadata is intact")
    with kazoo(server) as client:
        assert sorted(client.get_children("/brokers/topics")) == ["meanwhile", "shared"]
