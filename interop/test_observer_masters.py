"""Observers that connect to followers (`observerMasterPort`), with Grevy and Java servers in both roles."""

import contextlib

import pytest

from harness import records
from harness.contents import Contents, open_session, resume_session
from harness.fourletter import ask, fields
from harness.ports import free_port
from harness.waiting import wait_until
from harness.wire import Op
from histories.load import Load
from test_mixed_ensembles import go_on_everywhere

MIXES = {
    "observes java": ("java", "java", "java", "own"),
    "is observed by java": ("own", "own", "own", "java"),
    "is observed by its own": ("own", "own", "java", "own"),
    "observes 3.6": ("java 3.6.4", "java 3.6.4", "java 3.6.4", "own"),
    "is observed by 3.6": ("own", "own", "own", "java 3.6.4"),
}


@pytest.fixture(params=MIXES)
def observed(request, new_ensemble):
    """Three voters with server 3 as the leader, and an observer that connects only to followers."""
    config = {"observerMasterPort": str(free_port())}
    return new_ensemble(*MIXES[request.param], observers={4}, config=config, hosts=True).start_led_by(3)


def master(ensemble) -> int:
    """Returns the server that the observer is connected to, as soon as there is one."""
    port = ensemble[4].port
    return int(wait_until(lambda: fields(ask(port, "mntr"), "\t")["zk_observer_master_id"], "it has a master"))


def test_observer_connects_to_a_follower(observed):
    assert master(observed) in {1, 2}
    contents = Contents(observed.port(4), old=True)
    client = open_session(observed.port(4))
    for number in range(20):
        client.ok(Op.CREATE, records.create(f"/o-{number}"))
        client.ok(Op.SYNC, records.path_only("/"))
    # Resume the session on the follower, on the leader, and again on the observer.
    for sid in [master(observed), 3, 4]:
        client.close()
        client = resume_session(observed.port(sid), client.session)
        client.ok(Op.SET_DATA, records.set_data("/o-1", b"%d" % sid))
    client.close_session()
    go_on_everywhere(observed, contents)


def test_observer_switches_to_another_follower(observed):
    with Load(observed, old=True) as load:
        load.progress()
        first = master(observed)
        observed.kill(first)
        wait_until(lambda: observed.mode(4) == "observer" and master(observed) != first, "it has another master")
        load.progress()
        observed.start(first)
        load.progress()
        observed.kill(3)
        observed.await_leader(among=[1, 2])
        wait_until(lambda: observed.mode(4) == "observer", "it observes the next one")
        observed.start(3)
        load.progress()
    load.judge(java_may={"P22"})


@pytest.mark.parametrize("observed", ["is observed by java"], indirect=True)
def test_a_java_observer_serves_others_after_a_write_of_a_session_that_has_left(observed):
    with open_session(observed.port(4)) as old, resume_session(observed.port(master(observed)), old.session):
        old.send(Op.CREATE, records.create("/late"))
        with contextlib.suppress(OSError):
            old.receive()
        wait_until(lambda: observed.mode(4) == "observer", "it observes")
        with open_session(observed.port(4)) as other:
            other.ok(Op.CREATE, records.create("/late"))


@pytest.mark.parametrize("voters", ["own own own", "java java own", "own own java"])
def test_local_sessions_write_before_and_after_their_observer_has_changed_the_master(new_ensemble, voters):
    config = {"observerMasterPort": str(free_port()), "localSessionsEnabled": "true"}
    ensemble = new_ensemble(*voters.split(), "own", observers={4}, config=config, hosts=True).start_led_by(3)

    def write_and_resume(path):
        with open_session(ensemble.port(4)) as client:
            client.ok(Op.CREATE, records.create(path))
        with resume_session(ensemble.port(4), client.session) as client:
            client.ok(Op.SYNC, records.path_only(path))
            client.ok(Op.SET_DATA, records.set_data(path, b"resumed"))

    write_and_resume("/before")
    first = master(ensemble)
    ensemble.kill(first)
    wait_until(lambda: master(ensemble) != first and ensemble.mode(4) == "observer", "it has another master")
    write_and_resume("/after")
