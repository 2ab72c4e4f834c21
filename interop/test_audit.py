"""The audit log has the lines that ZooKeeper's has."""

import json
import re

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.security import make_acl

from harness import records
from harness.wire import Op, Wire

AUDIT = {"audit.enable": "true"}
READ_ONLY = make_acl("world", "anyone", read=True)


def change_everything(server) -> None:
    """Makes one change of each kind, and some that are refused."""
    client = KazooClient(server.address, auth_data=[("digest", "bob:secret")])
    client.start()
    client.create("/a", b"x")
    client.create("/a/s-", sequence=True)
    client.create("/a/e", ephemeral=True)
    client.set("/a", b"y")
    client.set_acls("/a", [READ_ONLY, make_acl("ip", "127.0.0.1", all=True)])
    with client.transaction() as multi:
        multi.create("/m")
        multi.check("/m", 0)
        multi.set_data("/m", b"z")
        multi.delete("/m")
    refused = [
        lambda: client.create("/a"),
        lambda: client.create("/no/parent"),
        lambda: client.set("/a", b"", version=7),
        lambda: client.set_acls("/none", [READ_ONLY]),
        lambda: client.delete("/a"),
    ]
    for attempt in refused:
        with pytest.raises(KazooException):
            attempt()
    multi = client.transaction()
    multi.create("/m")
    multi.delete("/none")
    assert any(isinstance(result, Exception) for result in multi.commit())
    client.delete("/a/s-0000000000")
    client.stop()
    client.close()


def audited(server) -> list[dict[str, str]]:
    """Returns the fields of each line, with names for what differs between runs."""
    lines = [line for line in server.log.read_text().splitlines() if "operation=" in line]
    audited = []
    for line in lines:
        text = line[re.search(r"(session|user)=", line).start() :]
        fields = dict(field.split("=", 1) for field in text.split("\t"))
        if "session" in fields:
            assert re.fullmatch("0x[0-9a-f]+", fields["session"])
            fields["session"] = "a session"
        # ZooKeeper lists the names in no fixed order.
        fields["user"] = ",".join(sorted(fields["user"].split(",")))
        audited.append(fields)
    return audited


def test_lines_are_those_of_zookeeper(new_server):
    lines = {}
    for kind in ("java", "grevy"):
        server = new_server(properties={f"zookeeper.{name}": value for name, value in AUDIT.items()}, kind=kind)
        server.start().await_log("operation=serverStart")
        change_everything(server)
        server.stop()
        lines[kind] = audited(server)
    assert lines["grevy"] == lines["java"]
    assert [line["operation"] for line in lines["grevy"]].count("create") == 6


def test_changes_of_clients_that_leave_are_written(new_server):
    server = new_server(AUDIT | {"grevy.auditFormat": "json", "grevy.auditFile": "audit.log"})
    if server.kind == "java":
        pytest.skip("the format and the file are Grevy's own")
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        for number in range(1000):
            wire.send(Op.CREATE, records.create(f"/left-{number}"))
    server.stop()
    lines = [json.loads(line) for line in (server.folder / "audit.log").read_text().splitlines()]
    written = {line["znode"] for line in lines if line["operation"] == "create"}
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        (names,) = wire.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
    assert {f"/{name}" for name in names if name.startswith("left-")} <= written
    assert lines[-1]["operation"] == "serverStop"


def test_the_level_of_the_log_hides_no_audited_change(new_server):
    server = new_server(kind="grevy", config=AUDIT)
    server.environment = {"GREVY_LOG": "error"}
    change_everything(server.start())
    server.stop()
    assert any(line["operation"] == "setData" and line["result"] == "success" for line in audited(server))
    assert "stopping" not in server.log.read_text()


@pytest.mark.parametrize("level", ["", "warning"])
def test_an_empty_or_unknown_level_of_the_log_hides_no_line(new_server, level):
    server = new_server(kind="grevy")
    server.environment = {"GREVY_LOG": level}
    server.start().stop()
    log = server.log.read_text()
    assert "stopping" in log
    assert ("GREVY_LOG=" in log) == bool(level)
