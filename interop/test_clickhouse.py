"""ClickHouse's own engine, with its state in Grevy, with and without the dialect of ClickHouse Keeper."""

from collections.abc import Callable

import pytest

from harness import records
from harness.clickhouse import ClickHouse
from harness.ensemble import Ensemble
from harness.fourletter import ask, fields
from harness.jute import boolean, int32, string
from harness.records import Op
from harness.server import Server
from harness.wire import Wire

READS = {"FILTERED_LIST", "MULTI_READ", "MULTI_WATCHES", "LIST_WITH_STAT_AND_DATA", "GET_CHILDREN_RECURSIVE"}
WRITES = {"CHECK_NOT_EXISTS", "CREATE_IF_NOT_EXISTS", "REMOVE_RECURSIVE", "CHECK_STAT", "TRY_REMOVE"}
QUERIES = [
    ("CREATE TABLE m (k String, v UInt32) ENGINE = KeeperMap('/m') PRIMARY KEY k", ""),
    ("INSERT INTO m VALUES ('a', 1), ('b', 2), ('c', 3)", ""),
    ("DELETE FROM m WHERE k = 'a'", ""),
    # Some of these znodes are missing.
    ("SELECT k, v FROM m WHERE k IN ('a', 'b', 'z') ORDER BY k", "b\t2\n"),
    ("SELECT sum(v) FROM m", "5\n"),
    ("DROP TABLE m SYNC", ""),
    ("CREATE TABLE r (x UInt32) ENGINE = ReplicatedMergeTree('/tables/r', 'one') ORDER BY x", ""),
    ("DROP TABLE r SYNC", ""),
    ("SELECT generateSerialID('s')", "0\n"),
    ("SELECT generateSerialID('s')", "1\n"),
]
TRANSACTION = [
    ("CREATE TABLE t (x UInt32) ENGINE = MergeTree ORDER BY x", ""),
    ("BEGIN TRANSACTION", ""),
    ("INSERT INTO t VALUES (1)", ""),
    ("ROLLBACK", ""),
    ("SELECT count() FROM t", "0\n"),
]
# Znodes in which ClickHouse keeps that, with their children.
STATE = {"/clickhouse/series": ["s"]}
TRANSACTION_STATE = {"/clickhouse/txn": ["invalid_tids", "log", "replicas", "tables"]}


@pytest.mark.timeout(120)
@pytest.mark.parametrize("dialect", [True, False])
def test_clickhouse_keeps_its_state_in_the_server(new_server: Callable[..., Server], dialect: bool) -> None:
    properties = {"grevy.clickhouse": str(dialect).lower(), "jute.maxbuffer": "8388608"}
    server = new_server(properties=properties).start()
    clickhouse = ClickHouse(server.port, server.folder / "clickhouse")
    is_keeper = dialect and server.kind == "grevy"
    results = clickhouse.run(*[query for query, _ in QUERIES + TRANSACTION])
    assert results[: len(QUERIES)] == [expected for _, expected in QUERIES]
    if is_keeper:
        assert results[len(QUERIES) :] == [expected for _, expected in TRANSACTION]
    else:
        assert "Transactions require Keeper" in results[len(QUERIES) + 1]
    with Wire(server.port) as wire:
        wire.connect()
        for path, expected in (STATE | TRANSACTION_STATE if is_keeper else STATE).items():
            (names,) = wire.ok(Op.GET_CHILDREN, records.path_and_watch(path))
            assert sorted(names) == expected
    found = clickhouse.features() & (READS | WRITES)
    assert found == (READS | WRITES if is_keeper else set())


CREATE_IF_NOT_EXISTS = 502
REMOVE_RECURSIVE = 503
TRY_REMOVE = 505


def flags(wire: Wire) -> bytes:
    """Reads the flags as ClickHouse does, and so makes the server speak Keeper's dialect."""
    wire.send(Op.GET_DATA, string("/keeper/feature_flags") + boolean(False))
    reply = wire.receive()
    assert reply.err == 0
    return bytes(reply.body[4:6])


def part(op: int, record: bytes) -> bytes:
    return int32(op) + boolean(False) + int32(-1) + record


@pytest.mark.timeout(170)
def test_java_servers_follow_the_writes_and_lead_without_them(new_ensemble: Callable[..., Ensemble]) -> None:
    ensemble = new_ensemble("java", "grevy", "java", properties={"grevy.clickhouse": "true"})
    ensemble.start_led_by(2)
    assert fields(ask(ensemble.port(2), "mntr"), "\t")["zk_followers"] == "2"
    with Wire(ensemble.port(2)) as wire:
        wire.connect()
        assert flags(wire) == b"\xf7\xfe"
        everything = int32(-1)
        multi = [
            part(REMOVE_RECURSIVE, string("/a") + everything),
            part(CREATE_IF_NOT_EXISTS, records.create("/b")),
            part(TRY_REMOVE, string("/none") + int32(-1)),
            int32(-1) + boolean(True) + int32(-1),
        ]
        for op, record in [
            (CREATE_IF_NOT_EXISTS, records.create("/a")),
            (CREATE_IF_NOT_EXISTS, records.create("/a")),
            (CREATE_IF_NOT_EXISTS, records.create("/a/x")),
            (Op.MULTI, b"".join(multi)),
            (TRY_REMOVE, string("/b") + int32(7)),
            (CREATE_IF_NOT_EXISTS, records.create("/c")),
            (REMOVE_RECURSIVE, string("/c") + everything),
        ]:
            wire.send(op, record)
            assert wire.receive().err == 0
    # A Java server starts from its log, and may lead next.
    ensemble.kill(1, 2)
    ensemble.await_no_mode(3)
    ensemble.start().await_serving()
    for sid in ensemble.ids:
        with Wire(ensemble.port(sid)) as wire:
            wire.connect()
            wire.ok(Op.SYNC, string("/"))
            (names,) = wire.ok(Op.GET_CHILDREN, records.path_and_watch("/"))
            assert sorted(names) == ["b", "zookeeper"]
    leads = ensemble.await_leader() == 2
    with Wire(ensemble.port(2)) as wire:
        wire.connect()
        assert flags(wire) == (b"\xf7\xfe" if leads else b"\xc5\xbe")
