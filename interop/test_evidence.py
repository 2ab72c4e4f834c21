"""The description of servers in the report of a failed test."""

from harness.evidence import describe


def test_a_description_has_the_state_of_the_process_and_the_log_without_noise(new_server):
    server = new_server(kind="grevy")
    assert describe(server) == f"{server} was never started"
    server.start()
    assert describe(server).startswith(f"{server} runs")
    server.kill()
    with server.log.open("a") as log:
        log.write("the cause\n" + "\tat a.frame.of(TheStack.java:1)\n" * 100)
    state, *_, last = describe(server).splitlines()
    assert (state, last) == (f"{server} has ended with -9", "the cause")
