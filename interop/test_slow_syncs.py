"""One client that pipelines its requests, on a disk whose syncs are slow."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import records
from harness.disks import Shim
from harness.wire import Op
from test_narrow_links import connected

ROUNDS = 100
VALUE = bytes(500_000)
WRITE = (Op.SET_DATA, records.set_data("/"))
PIPELINES = {
    "lists between writes": [WRITE, (Op.GET_CHILDREN, records.path_and_watch("/large"))],
    "long values between writes": [WRITE, (Op.GET_DATA, records.path_and_watch("/large"))],
    "long writes": [(Op.SET_DATA, records.set_data("/large", VALUE))],
}


def pipeline(client, requests):
    with ThreadPoolExecutor() as pool:
        errors = pool.submit(lambda: {client.receive().err for _ in requests})
        for request in requests:
            client.send(*request)
        assert errors.result() == {0}


@pytest.mark.parametrize("name", PIPELINES)
def test_many_writes_share_a_sync(new_server, tmp_path, name):
    server, shim = new_server(kind="grevy"), Shim(tmp_path)
    server.environment = shim.environment
    with connected(server.start().port) as client:
        client.ok(Op.CREATE, records.create("/large", VALUE))
        pipeline(client, [(Op.CREATE, records.create(f"/large/{number}")) for number in range(6000)])
        shim.delay(300)
        for _ in range(2):
            client.ok(*WRITE)
        server.ask("srst")
        pipeline(client, PIPELINES[name] * ROUNDS)
        shim.heal()
    assert int(re.search(r"zk_max_sync_processor_batch_size\t(\d+)", server.ask("mntr"))[1]) > 10
