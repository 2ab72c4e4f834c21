"""Ensembles of Grevy and Java servers, each in its own process."""


from . import fourletter, logs
from .network import Network
from .ports import free_port
from .trees import SUPER_DIGEST, Changed, differences, walk
from .waiting import wait_for_servers, wait_until
from .wire import Wire

CONFIG = {
    "tickTime": "500",
    "initLimit": "20",
    "syncLimit": "8",
    "maxSessionTimeout": "600000",
    "snapCount": "1000",
    "preAllocSize": "256",
    # The checks need all files, so nothing may be purged.
    "autopurge.purgeInterval": "0",
}
"""The settings in every server's zoo.cfg, unless a test changes them."""

PROPERTIES = {
    "zookeeper.DigestAuthenticationProvider.superDigest": SUPER_DIGEST,
    "zookeeper.extendedTypesEnabled": "true",
}


class Ensemble:
    """Servers with the ids 1, 2, …, one for each entry of `kinds`: "grevy", "grevy released", "java", "java VERSION", or
    "own" for the kind under test.

    `launcher` makes the servers (see conftest.py). The servers in `observers` do not vote. With `network`, servers
    and clients connect over its links; the clients' end is named "client". A server that is replaced keeps its
    files, ports and log. `data` maps server ids to data directories outside the server's folder. With `hosts`, each
    server has its own loopback address for the others, so that all of them can use the same port.
    """

    def __init__(
        self, launcher, kinds, *, observers=(), config=None, properties=None, network=None, data=None, hosts=False
    ):
        self._launcher = launcher
        self.config = CONFIG | (config or {})
        self.properties = PROPERTIES | (properties or {})
        self.observers = set(observers)
        self.network: Network | None = network
        self._data = data or {}
        self._hosts = hosts
        ids = range(1, len(kinds) + 1)
        self._ports = {sid: (free_port(), free_port()) for sid in ids}
        self._views = {sid: self._view(sid) for sid in ids}
        self._client_ports = {}
        self.servers = {}
        for sid, kind in zip(ids, kinds):
            self._make(sid, kind)

    @property
    def ids(self) -> list[int]:
        return list(self.servers)

    def __getitem__(self, sid: int):
        return self.servers[sid]

    def port(self, sid: int) -> int:
        """Returns the port on which clients reach a server."""
        return self._client_ports[sid]

    def kind(self, sid: int) -> str:
        return self.servers[sid].kind

    def election_port(self, sid: int) -> int:
        return self._ports[sid][1]

    def quorum_port(self, sid: int) -> int:
        return self._ports[sid][0]

    # Starting and ending

    def start(self, *ids: int) -> "Ensemble":
        """Starts servers and waits until they serve. Without ids, it starts all that are not running."""
        ids = self.spawn(*ids)
        for sid in ids:
            self.servers[sid].wait()
        return self

    def spawn(self, *ids: int) -> list[int]:
        """Like `start`, but does not wait. Returns the ids of the servers it started."""
        ids = list(ids) or [sid for sid in self.ids if not self.servers[sid].alive()]
        for sid in ids:
            (self.servers[sid].data / "myid").write_text(f"{sid}\n")
            self.servers[sid].spawn()
        return ids

    def start_led_by(self, leader: int) -> "Ensemble":
        """Starts a new ensemble with this leader. It must form a majority with the voters that have lower ids."""
        lower = [sid for sid in self.ids if sid < leader and sid not in self.observers]
        first = [leader, *lower[: self.majority() - 1]]
        assert len(first) == self.majority(), f"{leader} has too few voters below it"
        self.start(*first)
        assert self.await_leader() == leader
        return self.start()

    def stop(self, sid: int):
        """Shuts a server down properly. On a slow disk this takes long, because it waits for several syncs."""
        self.servers[sid].stop(timeout=60)

    def kill(self, *ids: int):
        for sid in ids:
            self.servers[sid].kill()

    def pause(self, sid: int):
        self.servers[sid].pause()

    def resume(self, sid: int):
        self.servers[sid].resume()

    def name_only(self, sid: int, servers: tuple[int, ...]) -> None:
        """Gives one server's zoo.cfg only the lines of `servers`, from its next start on."""
        self[sid].config |= self._views[sid]
        for other in set(self.ids) - set(servers):
            del self[sid].config[f"server.{other}"]

    def replace(self, sid: int, kind: str):
        """Shuts a server down. Makes one of another kind for the same files, but does not start it."""
        if self.servers[sid].alive():
            self.stop(sid)
        self._make(sid, kind)

    # Facts about the servers

    def majority(self) -> int:
        return (len(self.ids) - len(self.observers)) // 2 + 1

    def mode(self, sid: int) -> str | None:
        """Returns leader, follower or observer, or None if the server does not serve or does not answer."""
        try:
            return self.fields(sid).get("Mode")
        except OSError:
            return None

    def await_mode(self, sid: int) -> str:
        """Returns the mode of a server as soon as it answers with one."""
        return wait_for_servers(lambda: self.mode(sid), f"server {sid} of {self} serves")

    def await_no_mode(self, sid: int) -> None:
        """Waits until a server says that it does not serve, or has ended. A late answer does not count."""

        def has_stopped() -> bool:
            try:
                return "Mode" not in self.fields(sid)
            except OSError:
                return not self.servers[sid].alive()

        wait_until(has_stopped, f"server {sid} of {self} stops serving")

    def fields(self, sid: int) -> dict[str, str]:
        """Returns the fields of a server's `srvr` answer."""
        return fourletter.fields(fourletter.ask(self.servers[sid].port, "srvr", timeout=1), ": ")

    def leader(self) -> int | None:
        """Returns the server that says it is the leader, or None if there is not exactly one."""
        leaders = [sid for sid in self.ids if self.mode(sid) == "leader"]
        return leaders[0] if len(leaders) == 1 else None

    def await_leader(self, seconds: float = 30, among=None) -> int:
        """Waits until there is a leader (one of `among`, if given) and returns its id."""

        def found():
            leader = self.leader()
            return leader if among is None or leader in among else None

        return wait_for_servers(found, f"{self} has a leader", seconds=seconds)

    def await_serving(self, *ids: int, seconds: float = 30):
        """Waits until the given servers (default: all) serve and the ensemble has a leader."""
        ids = ids or self.ids
        wait_for_servers(lambda: all(self.mode(sid) for sid in ids), f"{list(ids)} of {self} serve", seconds=seconds)
        self.await_leader(seconds)

    def await_same(self, *ids: int, seconds: float = 30) -> int:
        """Waits until the given servers (default: all) have applied the same transactions. Returns the last zxid.

        It first makes a transaction, because before the first one of an epoch the leader reports a newer zxid than
        its followers.
        """
        ids = ids or self.ids

        def transaction():
            # After a reconfiguration, a Java server closes its client port for a moment.
            try:
                with Wire(self.servers[ids[0]].port) as client:
                    client.connect()
                    client.close_session()
                    return True
            except OSError:
                return False

        wait_until(transaction, f"{ids[0]} of {self} opens a session", seconds=seconds)

        def same():
            try:
                zxids = {int(self.fields(sid)["Zxid"], 16) for sid in ids}
            except (OSError, KeyError):
                return None
            return zxids if len(zxids) == 1 else None

        (zxid,) = wait_until(same, f"{list(ids)} of {self} have the same zxid", seconds=seconds)
        return zxid

    def tree_differences(self) -> list[str]:
        """Reads the whole tree from every server and returns the differences.

        The trees are not read at the same moment, and a session may end in between. So only a difference that is
        still there after several attempts counts.
        """
        for _ in range(3):
            if not (lines := self._tree_differences()):
                break
            self.await_same()
        return lines

    def _tree_differences(self) -> list[str]:
        try:
            trees = {sid: walk(server.port) for sid, server in self.servers.items()}
        except Changed as changed:
            return [str(changed)]
        for tree in trees.values():
            # The addresses in it may differ from server to server.
            tree.pop("/zookeeper/config")
        first, *others = self.ids
        return [f"{sid} and {first}: {line}" for sid in others for line in differences(trees[first], trees[sid])]

    def await_same_on_disk(self) -> None:
        """Like `await_same`, before a kill. A server outside the quorum may apply a transaction before logging it."""
        zxid = self.await_same()
        folders = [server.data for server in self.servers.values()]
        wait_for_servers(lambda: all(logs.reaches(data, zxid) for data in folders), f"{self} has logged {zxid:#x}")

    def log_says(self, sid: int, text: str) -> bool:
        return text in self.servers[sid].log.read_text(errors="replace")

    def await_log(self, sid: int, text: str) -> str:
        return self.servers[sid].await_log(text)

    def __repr__(self) -> str:
        return "ensemble of " + ", ".join(f"{sid} {server.kind}" for sid, server in self.servers.items())

    # Making them

    def _view(self, sid: int) -> dict[str, str]:
        """Returns the `server.N` lines for one server's zoo.cfg. They have the addresses of its links to the others."""
        lines = {}
        for other, (quorum, election) in self._ports.items():
            if self.network is not None and other != sid:
                quorum = self.network.route(sid, other, quorum)
                election = self.network.route(sid, other, election, election=True)
            role = "observer" if other in self.observers else "participant"
            host = f"127.0.0.{10 + other if self._hosts else 1}"
            lines[f"server.{other}"] = f"{host}:{quorum}:{election}:{role}"
        if sid in self.observers:
            lines["peerType"] = "observer"
        return lines

    def _make(self, sid: int, kind: str):
        kind, _, version = (self._launcher.kind if kind == "own" else kind).partition(" ")
        more = {"version": version} if version else {}
        more |= {"data": self._data[sid]} if sid in self._data else {}
        server = self._launcher(self.config | self._views[sid], self.properties, kind=kind, name=str(sid), **more)
        before = self.servers.get(sid)
        if before is not None:
            server.port = before.port
            server.config["clientPort"] = str(server.port)
        elif self.network is not None:
            self._client_ports[sid] = self.network.route("client", sid, server.port)
        else:
            self._client_ports[sid] = server.port
        server.data.mkdir(parents=True, exist_ok=True)
        self.servers[sid] = server
