"""An operator changes the voters in each zoo.cfg, server by server. The old and the new quorum need not overlap."""

import pytest

from test_ensemble_scenes import CONFIG, names
from test_restored_members import write

THREE, FIVE = (1, 2, 3), (1, 2, 3, 4, 5)


@pytest.fixture
def ensemble(new_ensemble):
    return new_ensemble(*["grevy"] * 5, config=CONFIG)


def restart(ensemble, sid, servers):
    ensemble.stop(sid)
    ensemble.name_only(sid, servers)
    ensemble.spawn(sid)


def test_five_become_three_without_a_second_leader(ensemble):
    write(ensemble.start_led_by(5), 1, "/early")
    for sid in (1, 2):
        restart(ensemble, sid, THREE)
    for sid in (1, 2):
        ensemble.await_log(sid, "the zoo.cfg of server 3 names other voters")
    write(ensemble, 3, "/late")
    restart(ensemble, 3, THREE)
    ensemble.await_serving(*THREE)
    assert {"early-0", "late-0"} <= names(ensemble.port(1))


def test_three_become_five_without_a_second_leader(ensemble):
    for sid in THREE:
        ensemble.name_only(sid, THREE)
    for servers in (THREE, (4, 5)):
        ensemble.spawn(*servers)
        ensemble.await_serving(*servers)
        write(ensemble, servers[0], f"/early{servers[0]}")
    first = ensemble.await_leader()
    others = [sid for sid in THREE if sid != first]
    ensemble.kill(first)
    second = ensemble.await_leader(among=others)
    write(ensemble, second, "/late")
    ensemble.name_only(first, FIVE)
    ensemble.spawn(first)
    ensemble.await_serving(*FIVE)
    assert "late-0" in names(ensemble.port(first))
    for sid in others:
        restart(ensemble, sid, FIVE)
        ensemble.await_serving(*FIVE)
    assert all("late-0" in names(ensemble.port(sid)) for sid in FIVE)
